//! A topic's schema, as its writers store it (`store`) or as its records suggest (`inference`).
//! `json_fields` infers the fields of JSON objects, also for files, and `widen` combines schemas.
//! `outliers` keeps a rare value from deciding its column's type. `captured` reads a table's
//! columns from the schemas in Debezium's JSON.

mod captured;
mod inference;
mod json_fields;
mod outliers;
mod schema;
mod store;
#[cfg(test)]
mod tests;
mod widen;

#[doc(hidden)]
pub use captured::CapturedTable;
pub use inference::Inference;
pub(crate) use json_fields::is_outlier;
pub use json_fields::{EXACT_INT_MAX, JsonField, JsonFields};
pub use schema::{Column, TopicSchema};
pub use store::{Types, fetch, replace, store};
pub use wellhead_expr::logical::SqlType;
#[doc(hidden)]
pub use widen::common_type;
