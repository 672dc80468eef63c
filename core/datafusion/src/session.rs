//! Adapts the built-in DataFusion to the interface of SQL sessions.

use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::Schema;
use wellhead_query::cache::ScanCache;
use wellhead_query::output::SqlType;
use wellhead_session::{Engine, EngineOptions, Notice, ResultStream};
use wellhead_streams_sql::memory::MemoryLimit;
use wellhead_streams_sql::{Catalog, OneOffQuery};

/// Makes it the engine of all sessions in this process.
pub fn register() {
    wellhead_session::set_engine_factory(|options| start(options).map(Some));
}

/// Each engine has its own threads, so a forked child can start one.
pub fn start(options: &EngineOptions<'_>) -> Result<Box<dyn Engine>> {
    let &EngineOptions { client, timeout, memory_limit, cache } = options;
    let bytes = memory_limit.map_or_else(MemoryLimit::detect, Ok)?.bytes();
    let engine = crate::Engine::with_memory_limit(client, timeout, bytes)?;
    Ok(Box::new(DataFusion(engine.with_cache(ScanCache::detect(cache, client)?))))
}

struct DataFusion(crate::Engine);

impl Engine for DataFusion {
    fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        self.0.explain(q, catalog)
    }
    fn execute<'a>(
        &'a self,
        q: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>> {
        Ok(Box::new(RunningQuery(self.0.execute(q, catalog)?, q)))
    }
}

struct RunningQuery<'a>(crate::QueryResult, &'a OneOffQuery);

impl ResultStream for RunningQuery<'_> {
    fn schema(&self) -> Arc<Schema> {
        self.0.schema().clone()
    }
    fn types(&self) -> Vec<SqlType> {
        self.0.types().to_vec()
    }
    fn next(&mut self, keep_waiting: &mut dyn FnMut() -> bool) -> Result<Option<Vec<ArrayRef>>> {
        self.0.next(self.1, keep_waiting)
    }
    fn warnings(&self) -> Vec<Notice> {
        self.0.warnings().notices()
    }
    fn unreadable(&self) -> Option<String> {
        self.0.warnings().all().first().map(ToString::to_string)
    }
    fn failure(&self) -> Option<Error> {
        self.0.warnings().failures().iter().next().map(|failure| failure.to_error())
    }
}
