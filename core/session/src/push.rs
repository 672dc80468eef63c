//! Push queries (`SELECT ... EMIT`). They run on the caller's thread, and leave nothing behind.

use crate::deletions::DeletionMonitor;
use crate::topics::Topics;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Schema;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_sql::syntax::{self, Statement};
use wellhead_streams::run::{DroppedRecords, Query, Until};
use wellhead_streams_sql::{Catalog, Executed, QueryResult, execute};

pub struct PushQuery {
    query: Query,
    until: Until,
    types: Vec<SqlType>,
    /// The select list and its fields' indexes. A live table has none: updates need the whole key.
    projection: Option<(Arc<Schema>, Vec<usize>)>,
    select_list: Vec<usize>,
    /// The rows that LIMIT still allows.
    remaining: usize,
    deletions: DeletionMonitor,
    requires_sources: bool,
}

impl PushQuery {
    pub fn open(
        select: &syntax::Query,
        catalog: &Catalog,
        properties: &[(String, String)],
        until: Until,
        topics: &Topics,
    ) -> Result<PushQuery> {
        let (mut select, mut catalog) = (select.clone(), catalog.clone());
        let limit = select.annotations.row_limit.take();
        let remaining = limit.and_then(|n| n.try_into().ok()).unwrap_or(usize::MAX);
        let Executed { plan, result, warnings } =
            execute(&mut catalog, &Statement::Select(select))?;
        let QueryResult::Query(node) = result else {
            unreachable!("a SELECT has a node");
        };
        let query = Query::open(&plan, node, properties, until, topics.timeout)?;
        let checked = plan.check()?;
        let live = checked.sources().filter(|(_, s)| until == Until::Dropped && !s.from_latest);
        let sources: Vec<_> = live.map(|(_, source)| source.topic.as_str()).collect();
        let mut deletions = DeletionMonitor::new(topics, &sources);
        deletions.warnings.extend(warnings);
        let listed = catalog.result_fields().filter(|_| until == Until::Now || !query.is_table());
        let projection = listed.map(|names| projection(query.schema(), names)).transpose()?;
        let schema = projection.as_ref().map_or(query.schema(), |(schema, _)| schema);
        let types = schema.fields().iter().map(|f| catalog.result_type(node, f)).collect();
        let select_list = match catalog.table_fields(schema) {
            Some(names) => self::projection(schema, &names)?.1,
            None => (0..schema.len()).collect(),
        };
        Ok(PushQuery {
            query,
            until,
            types,
            projection,
            select_list,
            remaining,
            deletions,
            requires_sources: false,
        })
    }

    /// The indexes of the columns to display.
    pub fn select_list(&self) -> &[usize] {
        &self.select_list
    }

    pub fn schema(&self) -> &Arc<Schema> {
        self.projection.as_ref().map_or(self.query.schema(), |(schema, _)| schema)
    }
    pub fn types(&self) -> &[SqlType] {
        &self.types
    }
    pub fn is_table(&self) -> bool {
        self.query.is_table() && self.projection.is_none()
    }
    pub fn dropped_records(&self) -> DroppedRecords {
        self.query.dropped_records()
    }
    /// About the statement, and the sources whose records were replaced or deleted since it began.
    pub fn warnings(&self) -> &[String] {
        &self.deletions.warnings
    }
    /// Those, and the dropped records.
    pub fn all_warnings(&self) -> Vec<String> {
        let dropped = self.dropped_records();
        let dropped = dropped.entries().iter().map(ToString::to_string);
        self.warnings().iter().cloned().chain(dropped).collect()
    }
    pub(crate) fn add_warnings(&mut self, warnings: &[Notice]) {
        self.deletions.warnings.extend(Notice::lines(warnings));
    }
    /// Makes it fail once a source is deleted, instead of waiting for a new one.
    pub(crate) fn require_sources(&mut self) {
        self.requires_sources = true;
    }
    /// Ends the query after at most this many further rows.
    pub fn limit(&mut self, rows: usize) {
        self.remaining = self.remaining.min(rows);
    }

    /// Waits up to `wait` for rows, and returns None after the last. With `Until::Now`, a table's
    /// rows are final only at the end, so it waits for that while `keep_waiting` returns true.
    pub fn next(
        &mut self,
        wait: Duration,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Option<Vec<Chunk>>> {
        if self.remaining == 0 {
            return Ok(None);
        } else if self.until == Until::Now && self.query.is_table() {
            let rows = self.query.finish(std::mem::take(&mut self.remaining), keep_waiting)?;
            return Ok(rows.map(|rows| vec![self.project(rows)]));
        }
        self.deletions.poll();
        if let Some(topic) = self.deletions.missing.as_ref().filter(|_| self.requires_sources) {
            let why = format!("{topic} was dropped while this subscription read it");
            return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, why));
        }
        let mut chunks = self.query.next(wait)?;
        for chunk in chunks.iter_mut().flatten() {
            *chunk = self.project(chunk.slice(0, chunk.len().min(self.remaining)));
            self.remaining -= chunk.len();
        }
        Ok(chunks)
    }

    fn project(&self, rows: Chunk) -> Chunk {
        let Some((schema, indexes)) = &self.projection else { return rows };
        rows.replace(schema.clone(), indexes.iter().map(|at| rows.columns[*at].clone()).collect())
    }
}

fn projection(all: &Schema, names: &[String]) -> Result<(Arc<Schema>, Vec<usize>)> {
    let indexes = names.iter().map(|name| all.find(name)).collect::<Result<Vec<_>>>()?;
    let fields = indexes.iter().map(|at| all.fields()[*at].clone()).collect();
    Ok((Schema::new(fields, 0)?, indexes))
}
