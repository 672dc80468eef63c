//! Released names that have been replaced.

use super::{EncodedRecord, Entry, OneOffQuery, Position, QueryPositions, Statement};
use crate::{Expr, Result, Schema};
use std::sync::Arc;

#[deprecated(since = "0.3.0", note = "use `Position`")]
pub type Place = Position;
#[deprecated(since = "0.3.0", note = "use `QueryPositions`")]
pub type Places = QueryPositions;
#[deprecated(since = "0.3.0", note = "use `OneOffQuery`")]
pub type Question = OneOffQuery;
#[deprecated(since = "0.3.0", note = "use `EncodedRecord`")]
pub type Written = EncodedRecord;

#[deprecated(since = "0.3.0", note = "use `is_complete`")]
pub fn ended(text: &str) -> bool {
    super::is_complete(text)
}

#[deprecated(since = "0.3.0", note = "use `parse_with_positions`")]
pub fn parse_placed(text: &str) -> Result<Vec<(Statement, Position)>> {
    super::parse_with_positions(text)
}

#[deprecated(since = "0.3.0", note = "use `encode_rows`")]
pub fn rows_of(
    entry: &Entry,
    schema: &Arc<Schema>,
    columns: Option<&[String]>,
    rows: &[Vec<Expr>],
) -> Result<Vec<EncodedRecord>> {
    super::encode_rows(entry, schema, columns, rows)
}
