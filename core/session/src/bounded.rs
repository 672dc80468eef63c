//! Runs one-off queries on the streams engine, where DataFusion is not installed.

use crate::engine::{Engine, ResultStream};
use crate::push::PushQuery;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_streams::array::ArrayRef;
use wellhead_streams::run::Until;
use wellhead_streams::sql::memory::MemoryLimit;
use wellhead_streams::sql::{self, Catalog, OneOffQuery, QueryResult, Statement};
use wellhead_streams::{Chunk, Plan, Schema};

pub struct StreamsEngine {
    properties: Vec<(String, String)>,
    timeout: Duration,
}

impl StreamsEngine {
    pub fn new(
        properties: Vec<(String, String)>,
        timeout: Duration,
        _: Option<MemoryLimit>,
    ) -> Self {
        StreamsEngine { properties, timeout }
    }
}

fn needs_extra() -> Error {
    Error::invalid_arg("this query needs DataFusion: `pip install wellhead[sql]` installs it")
}

impl Engine for StreamsEngine {
    fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        let explain = sql::parse_one(&q.text).map_err(|_| needs_extra())?;
        match catalog.clone().execute(&mut Plan::default(), &explain)? {
            QueryResult::Text(text) => Ok(text),
            _ => Err(needs_extra()),
        }
    }

    fn execute<'a>(
        &'a self,
        q: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>> {
        match sql::parse_one(&q.text) {
            Ok(Statement::Select(q)) if q.is_basic() => Ok(Box::new(PushQuery::open(
                &q,
                catalog,
                &self.properties,
                Until::Now,
                self.timeout,
            )?)),
            _ => Err(needs_extra()),
        }
    }
}

impl ResultStream for PushQuery {
    fn schema(&self) -> Arc<Schema> {
        self.schema().clone()
    }
    fn next(&mut self, keep_waiting: &mut dyn FnMut() -> bool) -> Result<Option<Vec<ArrayRef>>> {
        let Some(chunks) = self.next(Duration::from_millis(100), keep_waiting)? else {
            return Ok(None);
        };
        Ok(Some(
            Chunk::concat(&chunks)?
                .unwrap_or_else(|| Chunk::empty(PushQuery::schema(self)))
                .columns,
        ))
    }
    fn warnings(&self) -> Vec<String> {
        let note = "the streams engine follows event time: wellhead[sql] gives standard results";
        self.dropped_records()
            .entries()
            .iter()
            .map(ToString::to_string)
            .chain([note.into()])
            .collect()
    }
}
