//! The functions of a program's user, by the names that its plan has for them.
//!
//! Does not own: how they are called, and what is made of their results (`user`).

use super::process::{ProcessFn, Processor};
use crate::chunk::Chunk;
use arrow_array::RecordBatch;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// What a function may fail by: `?` makes it of any error, Arrow's among them.
pub type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// A user's function over a batch: gets the key and value columns and `_timestamp`.
pub type MapFn = Arc<dyn Fn(&RecordBatch) -> Result<RecordBatch> + Send + Sync>;
/// A user's function that is told of a batch.
pub type ForeachFn = Arc<dyn Fn(&RecordBatch) -> Result<()> + Send + Sync>;

/// Told of the rows as the engine has them, with what kind of change each is.
pub type ChunkFn = Arc<dyn Fn(&Chunk) -> Result<()> + Send + Sync>;

/// The user's functions by the names that the plan has for them.
#[derive(Clone, Default)]
pub struct Functions {
    pub map: HashMap<String, MapFn>,
    pub foreach: HashMap<String, ForeachFn>,
    /// The same for those of the library itself.
    pub chunks: HashMap<String, ChunkFn>,
    /// Makers of processors, each called once per task.
    pub process: HashMap<String, ProcessFn>,
}

impl Functions {
    /// A function over batches for `map`, by the name that the plan has for it. Any error will do,
    /// and ends the program.
    ///
    /// ```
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
    /// A function that is told of batches, for `foreach`.
    #[must_use]
    pub fn with_foreach(
        mut self,
        name: &str,
        f: impl Fn(&RecordBatch) -> Result<(), AnyError> + Send + Sync + 'static,
    ) -> Functions {
        self.foreach.insert(name.to_owned(), Arc::new(move |rows| f(rows).map_err(into_error)));
        self
    }
    /// A processor for `process`, which is made anew for each task.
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
