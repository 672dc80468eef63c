//! The registry of user-defined functions, which a plan refers to by name. `udf` calls them.

use super::process::{ProcessFn, Processor};
use crate::chunk::Chunk;
use arrow_array::{ArrayRef, RecordBatch};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// The error type of a user function. `?` converts any error to it.
pub type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Transforms a batch, which has the key columns, the value columns and `_timestamp`.
pub type MapFn = Arc<dyn Fn(&RecordBatch) -> Result<RecordBatch> + Send + Sync>;
/// Consumes a batch for its side effects.
pub type ForeachFn = Arc<dyn Fn(&RecordBatch) -> Result<()> + Send + Sync>;

/// Consumes a chunk, which includes each row's kind of change.
pub type ChunkFn = Arc<dyn Fn(&Chunk) -> Result<()> + Send + Sync>;

/// User-defined functions by name.
#[derive(Clone, Default)]
pub struct Functions {
    pub map: HashMap<String, MapFn>,
    pub foreach: HashMap<String, ForeachFn>,
    /// `foreach` functions that the library itself registers.
    pub chunks: HashMap<String, ChunkFn>,
    /// Processor factories, each called once per task.
    pub process: HashMap<String, ProcessFn>,
}

impl Functions {
    /// Registers a function for `map`. An error from it fails the application.
    ///
    /// ```
    /// # mod wellhead_streams {
    /// #     pub mod arrow { pub use {arrow_arith, arrow_array}; }
    /// #     pub use wellhead_streams_engine::ops;
    /// # }
    /// use wellhead_streams::arrow::{arrow_arith, arrow_array};
    /// use wellhead_streams::ops::Functions;
    ///
    /// let functions = Functions::default().with_map("double", |rows| {
    ///     let n = rows.column_by_name("n").ok_or("there is no column n")?;
    ///     let twice = arrow_arith::numeric::add(n, n)?;
    ///     Ok(arrow_array::RecordBatch::try_from_iter([("n", twice)])?)
    /// });
    /// ```
    #[must_use]
    pub fn with_map(
        mut self,
        name: &str,
        f: impl Fn(&RecordBatch) -> Result<RecordBatch, AnyError> + Send + Sync + 'static,
    ) -> Functions {
        self.map.insert(name.to_owned(), Arc::new(move |rows| f(rows).map_err(into_error)));
        self
    }
    /// Implements a scalar function that `Builder::declare_function` declares for SQL. `f` gets a
    /// column per argument, nulls included, and the row count, and returns a value per row.
    ///
    /// It must be deterministic, because a table calls it again to retract a row. Inside CASE it is
    /// called for the rows of every branch. An error or a panic fails the application.
    #[must_use]
    pub fn with_scalar(
        self,
        name: &str,
        f: impl Fn(&[ArrayRef], usize) -> Result<ArrayRef, AnyError> + Send + Sync + 'static,
    ) -> Functions {
        self.with_map(name, move |args| {
            Ok(RecordBatch::try_from_iter([("value", f(args.columns(), args.num_rows())?)])?)
        })
    }
    /// Registers a function for `foreach`.
    #[must_use]
    pub fn with_foreach(
        mut self,
        name: &str,
        f: impl Fn(&RecordBatch) -> Result<(), AnyError> + Send + Sync + 'static,
    ) -> Functions {
        self.foreach.insert(name.to_owned(), Arc::new(move |rows| f(rows).map_err(into_error)));
        self
    }
    /// Registers a factory for `process`. It is called once per task.
    #[must_use]
    pub fn with_process<P: Processor + 'static>(
        mut self,
        name: &str,
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> Functions {
        let make: ProcessFn = Arc::new(move || Box::new(make()));
        self.process.insert(name.to_owned(), make);
        self
    }
}

fn into_error(e: AnyError) -> Error {
    match e.downcast::<Error>() {
        Ok(e) => *e,
        Err(e) => Error::new(Code::FAIL, e.to_string()),
    }
}
