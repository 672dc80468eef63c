//! Pull queries as of a time. A node has only the latest rows, so the client reads the topic.

use super::protocol::needs_local_engine;
use super::script::parse_script;
use super::{Client, StatementResult};
use crate::bounded::StreamsEngine;
use crate::{Engine, Parameter};
use serde_json::Value;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_sql::syntax::{Query, Statement};
use wellhead_streams::{Chunk, Type};
use wellhead_streams_sql::one_off_query;

impl Client {
    /// Like [`Client::get`], for the rows as of a time in epoch milliseconds. It reads the table's
    /// topic, and fails if compaction or retention may have removed those rows.
    pub fn get_as_of(
        &self,
        table: &str,
        key: &[Value],
        time_ms: i64,
        timeout: Duration,
    ) -> Result<StatementResult> {
        let catalog = self.catalog(None, timeout)?;
        let columns = catalog.find(table)?.2.key_fields();
        if key.len() > columns.len() {
            let why = format!("{table} has {} key column(s), not {}", columns.len(), key.len());
            return Err(Error::invalid_arg(why));
        }
        let mut conditions = vec!["true".to_owned()];
        for (column, value) in columns.iter().zip(key) {
            let parameter = match (&column.ty, value) {
                (Type::Bytes, Value::String(text)) => Parameter::parse("bytes", text),
                (Type::Decimal { .. }, Value::String(text)) => Parameter::parse("decimal", text),
                (Type::Timestamp, Value::Number(ms)) => {
                    Parameter::parse("timestamp", &ms.to_string())
                }
                _ => Parameter::from_json(value),
            };
            let operator = if value.is_null() { "IS" } else { "=" };
            conditions.push(format!(
                "{} {operator} {}",
                quoted(&column.name),
                parameter?.literal(false)
            ));
        }
        let (table, filter) = (quoted(table), conditions.join(" AND "));
        let text = format!("SELECT * FROM {table} FOR SYSTEM_TIME AS OF {time_ms} WHERE {filter}");
        match parse_script(&text)?.pop().map(|parsed| parsed.statement) {
            Some(Statement::OneOff { query, .. }) => self.pull_as_of(&query, timeout),
            _ => unreachable!("a SELECT without EMIT is a one-off query"),
        }
    }

    pub(super) fn pull_as_of(&self, query: &Query, timeout: Duration) -> Result<StatementResult> {
        let query = &one_off_query(query, false)?;
        let (started, catalog) = (Instant::now(), self.catalog(None, timeout)?);
        let is_stored = |name: &str| catalog.find(name).is_ok_and(|found| found.0.source.is_some());
        if !query.relations().iter().all(|relation| is_stored(&relation.name)) {
            return Err(needs_local_engine("a pull query reads a table of the cluster's catalog"));
        }
        let lag = self.prepare_read(&query.topics(&catalog), timeout / 2);
        let (admin, properties) = (self.admin.clone(), Vec::new());
        let engine = StreamsEngine { admin, properties, timeout, has_memory_limit: false };
        let (mut result, mut is_late) = (engine.execute(query, &catalog)?, false);
        // A table's rows come in one batch.
        let columns = result.next(&mut || {
            is_late = started.elapsed() > timeout;
            !is_late
        })?;
        if is_late {
            return Err(Error::new(Code::TIMED_OUT, "timed out reading the table's history"));
        }
        let columns = columns.unwrap_or_else(|| Chunk::empty(&result.schema()).columns);
        let times = vec![0; columns.first().map_or(0, |column| column.len())];
        Ok(StatementResult {
            message: lag.into_iter().chain(result.warnings()).collect::<Vec<_>>().join("\n"),
            rows: Some(Chunk::new(result.schema(), columns, times)),
            types: result.types(),
            is_notable: false,
        })
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
