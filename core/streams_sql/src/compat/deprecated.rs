//! Released names that have been replaced.

use super::{QueryPositions, Statement};
use crate::{EncodedRecord, Entry, OneOffQuery, Position};
use crate::{Expr, Result, Schema};
use sqlparser::ast::TableFactor;
use std::sync::Arc;
use wellhead_sql::plan::WindowTableKind;
use wellhead_sql::syntax::{WindowTableCall, table_position};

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
    crate::is_complete(text)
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
    crate::encode_rows(entry, schema, columns, rows)
}

/// A window table function (Flink's windowing TVF).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowTable {
    pub function: WindowFunction,
    pub time: String,
    /// The size, the gap of a session, or the largest size of cumulating windows.
    pub size_ms: i64,
    /// The slide of HOP or the step of CUMULATE; otherwise the size.
    pub step_ms: i64,
    pub partition_by: Vec<String>,
    pub position: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowFunction {
    Tumble,
    Hop,
    Cumulate,
    Session,
}

impl WindowTable {
    /// The function that an item of FROM calls, and its input.
    pub fn of(table: &TableFactor) -> Option<(WindowTable, &TableFactor)> {
        let (WindowTableCall { kind, time, size_ms, step_ms, partition_by }, input) =
            WindowTableCall::of(table)?;
        let function = match kind {
            WindowTableKind::Tumble => WindowFunction::Tumble,
            WindowTableKind::Hop => WindowFunction::Hop,
            WindowTableKind::Cumulate => WindowFunction::Cumulate,
            WindowTableKind::Session => WindowFunction::Session,
        };
        let position = table_position(table);
        Some((WindowTable { function, time, size_ms, step_ms, partition_by, position }, input))
    }
}
