//! Prints the result of one statement, and then its warnings.

use super::print::{self, Rows};
use crate::fail::{CommandResult, Failure};
use crate::stderr::note;
use wellhead::Result;
use wellhead::streams::expr::{Bound, col};
use wellhead::streams::logical::SqlType;
use wellhead::streams::{Chunk, Schema, Type};
use wellhead_session::{Notice, RowSink};
use wellhead_sql::Postgres;
use wellhead_sql::typing::Typed;

pub struct Terminal<'a> {
    json: bool,
    /// Returns false after Ctrl-C.
    keep_waiting: &'a dyn Fn() -> bool,
    rows: Option<Rows>,
    types: Vec<SqlType>,
    is_live: bool,
    /// Whether a signal has stopped the query.
    pub is_interrupted: bool,
    warnings: Vec<String>,
    /// It stops the query. It is kept apart from the query's error, because it has an exit code.
    failure: Option<Failure>,
}

impl<'a> Terminal<'a> {
    pub fn new(json: bool, keep_waiting: &'a dyn Fn() -> bool) -> Terminal<'a> {
        let (rows, types, is_live, is_interrupted, warnings, failure) = Default::default();
        Terminal { json, keep_waiting, rows, types, is_live, is_interrupted, warnings, failure }
    }

    pub fn finish(self) -> CommandResult {
        self.failure.map_or(Ok(()), Err)?;
        self.rows.filter(|_| !self.is_live).map_or(Ok(()), Rows::finish)?;
        self.warnings.iter().for_each(note);
        Ok(())
    }

    fn record(&mut self, outcome: CommandResult) {
        self.failure = self.failure.take().or(outcome.err());
    }
}

impl RowSink for Terminal<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let chunk = &times_as_text(chunk, &self.types)?;
        let rows = match &mut self.rows {
            Some(rows) => rows,
            none => none.insert(Rows::new(&chunk.schema, self.json)?),
        };
        let printed = rows.add(chunk);
        self.record(printed);
        Ok(())
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.record(print::plan(self.json, &text));
        Ok(())
    }

    fn warnings(&mut self, warnings: Vec<Notice>) {
        self.warnings = Notice::lines(&warnings);
    }

    fn wants_more(&mut self) -> bool {
        let flushed = self.rows.as_mut().filter(|_| self.is_live).map_or(Ok(()), Rows::flush);
        self.record(flushed);
        self.is_interrupted |= !(self.keep_waiting)();
        !self.is_interrupted && self.failure.is_none()
    }

    fn set_live(&mut self, _is_table: bool) {
        self.is_live = true;
    }

    fn set_types(&mut self, types: &[SqlType]) {
        types.clone_into(&mut self.types);
    }

    fn listing(&mut self, titles: [&str; 2], rows: Vec<(String, String)>) -> Result<()> {
        let [first, second] = titles.map(str::to_uppercase);
        let rows: Vec<_> = rows.into_iter().map(|(name, detail)| vec![name, detail]).collect();
        self.record(print::list(self.json, &[&first, &second], &rows));
        Ok(())
    }
}

/// Converts dates and times in milliseconds to ISO 8601, the form of those in microseconds.
fn times_as_text(chunk: &Chunk, types: &[SqlType]) -> Result<Chunk> {
    let (mut fields, mut columns) = (chunk.schema.fields().to_vec(), chunk.columns.clone());
    let as_text = |ty: &SqlType| (*ty == SqlType::Timestamp).then_some(Type::String);
    for (at, field) in fields.iter_mut().enumerate() {
        let (column, ty) = (col(&field.name), SqlType::from(&field.ty).lower(&as_text));
        let convert = |from, to| Postgres::default().convert(Typed::new(column.clone(), from), to);
        let text = match (&field.ty, types.get(at)) {
            (unchanged, _) if *unchanged == ty => continue,
            (Type::Timestamp, Some(SqlType::Date)) => {
                convert(SqlType::Date, &SqlType::String)?.expr
            }
            (Type::Timestamp, _) => {
                column.clone().cast(Type::Micros { is_instant: true }).cast(Type::String)
            }
            // An array, a struct or a map with times.
            _ => column.cast(ty.clone()),
        };
        columns[at] = Bound::new(&text, &chunk.schema)?.eval(chunk)?;
        field.ty = ty;
    }
    Ok(chunk.replace(Schema::new(fields, chunk.schema.key_len())?, columns))
}
