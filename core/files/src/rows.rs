//! The interface that every file format implements: columns, and rows in batches.

use crate::findings::{Finding, UnreadableRows};
use crate::losses::Losses;
use arrow_array::ArrayRef;
use std::io::BufRead;
use wellhead_base::{Error, Result};
use wellhead_expr::logical::SqlType;
use wellhead_expr::types::nearest;
use wellhead_expr::{Field, Type};
use wellhead_formats::topic_schema::TopicSchema;

/// A text in UTF-8, from its first byte on.
pub type Text = Box<dyn BufRead + Send>;

/// A column of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    pub field: Field,
    /// The timestamp column has dates without a time of day.
    pub date: bool,
}
impl Column {
    pub fn new(name: &str, ty: Type) -> Column {
        Column { field: Field::new(name, ty), date: false }
    }
    #[doc(hidden)]
    pub fn sql_type(&self) -> SqlType {
        let is_date = self.date && self.field.ty == Type::Timestamp;
        if is_date { SqlType::Date } else { (&self.field.ty).into() }
    }
}

/// The index of a column, or an error that lists the columns.
pub fn column<'a>(names: impl Iterator<Item = &'a str>, name: &str) -> Result<usize> {
    let names: Vec<&str> = names.collect();
    names.iter().position(|n| *n == name).ok_or_else(|| {
        let near = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
        let some: Vec<&str> = names.iter().copied().take(20).collect();
        let more = if names.len() > some.len() { ", ..." } else { "" };
        Error::invalid_arg(format!(
            "there is no column \"{name}\" among {}{more}{near}",
            some.join(", ")
        ))
    })
}

/// The rows of a format.
pub trait RowSource: Send {
    /// Selects these columns, in this order. Called before the first batch.
    fn project(&mut self, columns: &[usize]) -> Result<()>;
    /// The next rows, at most so many: their number and the wanted columns. None at the end.
    fn next(
        &mut self,
        rows: usize,
        unreadable: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>>;
    /// The findings about the part of the file that has been read.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }
    /// Adds what the source knows beyond the physical types of all its columns.
    fn refine(&self, _schema: &mut TopicSchema) {}
    /// Whether the source's own type says that the times of a column are instants.
    fn has_zone(&self, _column: usize) -> bool {
        false
    }
    /// Whether a timestamp column may have digits below a millisecond. It is asked by a query.
    fn is_precise(&self, _column: usize) -> bool {
        false
    }
    /// None if it has neither times nor numbers.
    fn losses(&mut self) -> Option<&mut Losses> {
        None
    }
    /// None unless inference has read all rows.
    fn survey(&self) -> Option<Survey> {
        None
    }
    /// The texts of the last batch's rows, where the file has them as JSON.
    fn texts(&self) -> Option<&Texts> {
        None
    }
}

/// What inference has proved of all rows, so that a check need not read them again.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The text ends well, and each row has valid syntax and encoding.
    pub is_well_formed: bool,
    pub row_bytes_max: usize,
    /// The columns with a value that may not fit its type or the target.
    pub doubtful_columns: Vec<usize>,
}

/// The result of opening a source in some format.
pub struct OpenedSource {
    pub columns: Vec<Column>,
    pub found: Vec<Finding>,
    pub rows: Box<dyn RowSource>,
}
impl OpenedSource {
    pub fn empty(columns: Vec<Column>) -> OpenedSource {
        OpenedSource {
            columns,
            found: vec![Finding::sure("rows", "none, the file is empty", "file_format")],
            rows: Box::new(EmptySource),
        }
    }
}
struct EmptySource;
impl RowSource for EmptySource {
    fn project(&mut self, _: &[usize]) -> Result<()> {
        Ok(())
    }
    fn next(&mut self, _: usize, _: &mut UnreadableRows) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        Ok(None)
    }
}

/// The texts of a batch's rows.
#[derive(Default)]
pub struct Texts {
    pub(crate) bytes: Vec<u8>,
    pub(crate) ends: Vec<usize>,
}
impl Texts {
    pub fn len(&self) -> usize {
        self.ends.len()
    }
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }
    pub fn get(&self, row: usize) -> &[u8] {
        let from = if row == 0 { 0 } else { self.ends[row - 1] };
        self.bytes[from..self.ends[row]].trim_ascii()
    }
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }
    /// Replaces the rows for which `change` has another text. Returns whether there were any.
    pub(crate) fn rewrite(
        &mut self,
        mut change: impl FnMut(usize, &[u8]) -> Option<Vec<u8>>,
    ) -> bool {
        let (mut new, mut is_changed) = (Texts::default(), false);
        for row in 0..self.len() {
            let changed = change(row, self.get(row));
            is_changed |= changed.is_some();
            new.bytes.extend_from_slice(changed.as_deref().unwrap_or(self.get(row)));
            new.ends.push(new.bytes.len());
        }
        *self = new;
        is_changed
    }
    /// Removes the given rows, whose indexes must be ascending.
    pub(crate) fn without(&mut self, rows: &[usize]) {
        let (mut bytes, mut ends) =
            (Vec::with_capacity(self.bytes.len()), Vec::with_capacity(self.ends.len()));
        for row in (0..self.len()).filter(|r| rows.binary_search(r).is_err()) {
            bytes.extend_from_slice(self.get(row));
            ends.push(bytes.len());
        }
        (self.bytes, self.ends) = (bytes, ends);
    }
}
