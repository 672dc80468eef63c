//! How a front end receives a statement's result.

use arrow_array::{ArrayRef, StringArray};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_expr::{Field, Schema, Type};

/// Receives the result of a statement while it runs.
pub trait RowSink {
    /// Is called at least once for a query, so that an empty result has columns.
    fn rows(&mut self, chunk: &Chunk) -> Result<()>;
    /// A result that is text, such as a plan.
    fn message(&mut self, text: String) -> Result<()>;
    /// What the user must see beside the result. Each call replaces the earlier warnings.
    fn warnings(&mut self, warnings: Vec<Notice>);
    /// Is polled while a query runs. False stops it.
    fn wants_more(&mut self) -> bool {
        true
    }
    /// Announces that the rows will not end. Those of a table replace earlier ones by key.
    fn set_live(&mut self, _is_table: bool) {}
    /// Announces which columns of live rows to display. The others only identify a table's row.
    #[doc(hidden)]
    fn set_select_list(&mut self, _indexes: &[usize]) {}
    /// Announces the SQL type of each column, if they are known.
    #[doc(hidden)]
    fn set_types(&mut self, _types: &[SqlType]) {}
    /// The result of SHOW or DESCRIBE. By default it becomes two columns of text.
    fn listing(&mut self, titles: [&str; 2], rows: Vec<(String, String)>) -> Result<()> {
        let fields = titles.map(|title| Field::new(title, Type::String)).to_vec();
        let times = vec![0; rows.len()];
        let (names, details): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        let columns = [names, details].map(|texts| Arc::new(StringArray::from(texts)) as ArrayRef);
        self.rows(&Chunk::new(Schema::new(fields, 0)?, columns.to_vec(), times))
    }
}

/// A result in memory, or a part of one that is streamed.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Output {
    pub chunks: Vec<Chunk>,
    pub message: String,
    pub warnings: Vec<Notice>,
    /// The SQL type of each column.
    pub types: Vec<SqlType>,
    /// How many rows the statement has returned or inserted.
    pub row_count: Option<u64>,
    /// The message reports an edit or a query that does not run. Even a quiet script prints it.
    #[doc(hidden)]
    pub is_notable: bool,
}

impl Output {
    /// Passes its physical rows to a sink that prints them.
    #[doc(hidden)]
    pub fn replay(&self, sink: &mut dyn RowSink) -> Result<()> {
        sink.set_types(&self.types);
        self.chunks.iter().try_for_each(|rows| {
            sink.rows(&crate::session::printable(rows.clone(), &self.types, false)?)
        })
    }
}

impl RowSink for Output {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        self.chunks.push(chunk.clone());
        Ok(())
    }
    fn message(&mut self, text: String) -> Result<()> {
        self.message = text;
        Ok(())
    }
    fn warnings(&mut self, warnings: Vec<Notice>) {
        self.warnings = warnings;
    }
}
