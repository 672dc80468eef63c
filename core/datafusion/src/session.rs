//! Adapts the built-in DataFusion to the interface of SQL sessions.

use std::sync::Arc;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_query::cache::ScanCache;
use wellhead_query::output::SqlType;
use wellhead_session::{Engine, ResultStream};
use wellhead_streams::Schema;
use wellhead_streams::array::ArrayRef;
use wellhead_streams::sql::memory::MemoryLimit;
use wellhead_streams::sql::{Catalog, OneOffQuery};

/// Makes it the engine of all sessions in this process.
pub fn register() {
    wellhead_session::set_engine_factory(Box::new(|client, timeout| {
        Ok(Some(Box::new(DataFusion { client: client.to_vec(), timeout, ..Default::default() })))
    }));
}

#[derive(Default)]
struct DataFusion {
    client: Vec<(String, String)>,
    timeout: Duration,
    memory_bytes: Option<usize>,
    cache: Option<bool>,
    engine: Option<crate::Engine>,
}

impl DataFusion {
    fn engine(&self) -> &crate::Engine {
        self.engine.as_ref().expect("`start` precedes the first query")
    }
}

impl Engine for DataFusion {
    fn set_memory_limit(&mut self, bytes: usize) -> Result<()> {
        self.memory_bytes = Some(bytes);
        Ok(())
    }
    fn set_cache(&mut self, enabled: bool) {
        self.cache = Some(enabled);
    }
    fn start(&mut self) -> Result<()> {
        let bytes = match self.memory_bytes {
            Some(bytes) => bytes,
            None => MemoryLimit::detect()?.bytes(),
        };
        let engine = crate::Engine::with_memory_limit(&self.client, self.timeout, bytes)?
            .with_cache(ScanCache::detect(self.cache, &self.client)?);
        self.engine = Some(engine);
        Ok(())
    }
    fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        self.engine().explain(q, catalog)
    }
    fn execute<'a>(
        &'a self,
        q: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>> {
        Ok(Box::new(RunningQuery(self.engine().execute(q, catalog)?, q)))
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
    fn warnings(&self) -> Vec<String> {
        self.0.warnings().lines()
    }
    fn unreadable(&self) -> Option<String> {
        self.0.warnings().all().first().map(ToString::to_string)
    }
    fn failure(&self) -> Option<String> {
        self.0.warnings().failures().iter().next().map(|failure| failure.as_error())
    }
}
