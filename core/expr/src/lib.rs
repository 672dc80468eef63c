//! Column types, row batches and vectorized SQL expressions over Arrow.
//!
//! This crate does no I/O. Record formats, file readers and both query engines build on it.
//! Applications use it through `wellhead::streams`. Hidden items are not a stable API.

pub mod calendar;
pub mod chunk;
#[doc(hidden)]
pub mod decimal;
#[doc(hidden)]
pub mod decode;
pub mod expr;
#[doc(hidden)]
pub mod failures;
pub mod headers;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod logical;
#[doc(hidden)]
pub mod notice;
pub mod numeric;
pub mod postgres;
mod spelling;
#[doc(hidden)]
pub mod sql;
pub mod types;

#[doc(inline)]
pub use decimal::Decimal;
pub use types::{Field, Schema, Type};
