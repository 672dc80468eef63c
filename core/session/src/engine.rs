//! The interface of the engine for one-off queries, which is optional.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_streams::Schema;
use wellhead_streams::array::ArrayRef;
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::memory::MemoryLimit;
use wellhead_streams::sql::{Catalog, OneOffQuery};

/// An engine for one-off queries.
pub trait Engine: Send {
    /// Receives `--memory-limit`, before the first query.
    fn set_memory_limit(&mut self, _bytes: usize) -> Result<()> {
        Err(Error::invalid_arg("this SQL engine does not support --memory-limit"))
    }
    /// Receives `--cache`, before the first query.
    fn set_cache(&mut self, _enabled: bool) {}
    /// Called once, after the options above and before the first query.
    fn start(&mut self) -> Result<()> {
        Ok(())
    }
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
pub trait ResultStream {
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
    fn warnings(&self) -> Vec<String>;
    /// Describes the first value so far that is null because it could not be computed.
    #[doc(hidden)]
    fn failure(&self) -> Option<String> {
        None
    }
    /// Describes the first record so far that was left out because it could not be read.
    #[doc(hidden)]
    fn unreadable(&self) -> Option<String> {
        None
    }
}
/// Creates an engine from client properties; `None` if no engine is installed.
pub type EngineFactory =
    dyn Fn(&[(String, String)], Duration) -> Result<Option<Box<dyn Engine>>> + Send + Sync;

static ENGINE_FACTORY: OnceLock<Box<EngineFactory>> = OnceLock::new();

/// Sets the engine: the binary passes its built-in DataFusion, and the Python package its optional
/// one. Only the first call has an effect.
pub fn set_engine_factory(maker: Box<EngineFactory>) {
    let _ = ENGINE_FACTORY.set(maker);
}

static IS_LOST_IN_FORK: AtomicBool = AtomicBool::new(false);

/// For a factory that returns None because a fork has left its engine without threads.
#[doc(hidden)]
pub fn note_engine_lost_in_fork() {
    IS_LOST_IN_FORK.store(true, Relaxed);
}

/// Names the engine in an error, with the way to get it.
pub struct MissingEngine;

impl fmt::Display for MissingEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if IS_LOST_IN_FORK.load(Relaxed) {
            "DataFusion, which the parent process has used before a fork: run no query before the \
             fork, or start child processes with the 'spawn' method"
        } else {
            "DataFusion: `pip install wellhead[sql]`, or Rust's feature `sql`"
        })
    }
}

/// None if no engine is installed.
pub fn start(
    client: &[(String, String)],
    timeout: Duration,
    memory: Option<MemoryLimit>,
    cache: Option<bool>,
) -> Result<Option<Box<dyn Engine>>> {
    let Some(factory) = ENGINE_FACTORY.get() else { return Ok(None) };
    let Some(mut engine) = factory(client, timeout)? else { return Ok(None) };
    if let Some(memory) = memory {
        engine.set_memory_limit(memory.bytes())?;
    }
    if let Some(enabled) = cache {
        engine.set_cache(enabled);
    }
    engine.start()?;
    Ok(Some(engine))
}
