//! Warns if retention applies to the topic of a temporary table, which cannot give it a purpose.
//! Tells the readers of a table if its topic has lost records already.

use crate::namespace::Namespace;
use crate::scope::Scope;
use crate::topics::Topics;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::props::purpose::Purpose;
use wellhead_sql::syntax::Statement;
use wellhead_streams_plan::{Source, SourceKind};

/// A read does not depend on the answer, so it does not wait long for one.
const LOOKUP_TIMEOUT_MAX: Duration = Duration::from_secs(2);

impl Namespace {
    /// A warning if retention deletes the rows of a table that has this source.
    pub(crate) fn retention_warning(&self, source: &Source) -> Option<String> {
        let Topics { admin, timeout, .. } = &self.topics;
        let is_table = source.kind != SourceKind::Stream;
        is_table.then(|| admin.check_retention(&source.topic, Purpose::Table, *timeout))?
    }

    /// A warning for each table that the statement reads from a topic that has lost records.
    pub(crate) fn expired_row_warnings(&self, statement: &Statement, scope: &Scope) -> Vec<String> {
        if statement.query().is_none() {
            return Vec::new();
        }
        let entries = scope.relations.iter().filter_map(|r| scope.catalog.find(&r.name).ok());
        let sources = entries.filter_map(|(entry, ..)| entry.source.as_ref());
        let tables = sources.filter(|source| source.kind != SourceKind::Stream);
        let topics: BTreeSet<&str> = tables.map(|table| table.topic.as_str()).collect();

        let timeout = self.topics.timeout.min(LOOKUP_TIMEOUT_MAX);
        let check = |topic| self.topics.admin.check_log_start(topic, timeout);
        topics.into_iter().filter_map(check).collect()
    }
}
