//! PostgreSQL's values, for the dialect `postgres`: their text forms and their arithmetic.
//!
//! A time is a number of microseconds since 1970. A local time is represented like an instant, as
//! the one at which a UTC clock shows it. `expr::functions::postgres` makes kernels of all this.

pub mod identifier;
pub mod interval;
pub(crate) mod json;
mod named_month;
pub(crate) mod number_template;
pub mod pattern;
pub mod text;
pub mod time_template;
pub mod timestamp;
pub mod zone;

pub use text::is_canonical_uuid;

/// PostgreSQL's output of a `jsonb`. None if the text is not JSON.
pub fn print_json(text: &str) -> Option<String> {
    Some(json::Json::parse(text)?.to_json(json::Layout::Line))
}

#[cfg(test)]
mod tests;
