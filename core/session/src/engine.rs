//! The interface of the engine for one-off queries, which is optional.

use arrow_array::ArrayRef;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_expr::Schema;
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_streams_sql::memory::MemoryLimit;
use wellhead_streams_sql::{Catalog, OneOffQuery};

/// An engine for one-off queries.
pub trait Engine: Send + Sync {
    /// The query plan as text.
    fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String>;
    /// Starts a query. `catalog` declares the topics' columns.
    fn execute<'a>(
        &'a self,
        q: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>>;
}
/// The streamed result of a query.
pub trait ResultStream: Send {
    fn schema(&self) -> Arc<Schema>;
    /// The SQL types of the columns. In `schema`, a date is text.
    #[doc(hidden)]
    fn types(&self) -> Vec<SqlType> {
        self.schema().fields().iter().map(|field| SqlType::from(&field.ty)).collect()
    }
    /// The next batch, or `None` at the end. The callback is polled meanwhile, and false cancels
    /// the query.
    fn next(&mut self, go_on: &mut dyn FnMut() -> bool) -> Result<Option<Vec<ArrayRef>>>;
    /// The warnings, which are complete after the last batch.
    fn warnings(&self) -> Vec<Notice>;
    /// Describes the first value so far that is null because it could not be computed.
    #[doc(hidden)]
    fn failure(&self) -> Option<Error> {
        None
    }
    /// Describes the first record so far that was left out because it could not be read.
    #[doc(hidden)]
    fn unreadable(&self) -> Option<String> {
        None
    }
}

/// What an engine starts with.
pub struct EngineOptions<'a> {
    /// The properties of its clients.
    pub client: &'a [(String, String)],
    pub timeout: Duration,
    /// None leaves these two to the environment.
    pub memory_limit: Option<MemoryLimit>,
    pub cache: Option<bool>,
}

/// Starts an engine. None leaves the queries to the streams engine.
pub type EngineFactory = fn(&EngineOptions<'_>) -> Result<Option<Box<dyn Engine>>>;

static ENGINE_FACTORY: OnceLock<EngineFactory> = OnceLock::new();

/// A build that has DataFusion calls it at its start. Only the first call has an effect.
pub fn set_engine_factory(factory: EngineFactory) {
    let _ = ENGINE_FACTORY.set(factory);
}

/// Names the engine in an error, with the way to get it.
pub const MISSING_ENGINE: &str = "DataFusion, which this build lacks: use the wheel or the \
                                  standalone command, `make quick SQL=1`, or Rust's feature `sql`";

/// None in a build without DataFusion.
pub fn start(options: &EngineOptions<'_>) -> Result<Option<Box<dyn Engine>>> {
    ENGINE_FACTORY.get().map_or(Ok(None), |factory| factory(options))
}
