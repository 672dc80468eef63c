//! Keeps the default retention from the tables that a script has declared, or else reports it.
//! Tells the readers of a table if its topic has lost records already.

use crate::namespace::Namespace;
use crate::scope::Scope;
use crate::topics::Topics;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::props::purpose::Purpose;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::plan::SourceKind;

/// A declaration succeeds without a broker, so it does not wait long for one.
const LOOKUP_TIMEOUT_MAX: Duration = Duration::from_secs(2);

impl Namespace {
    /// Gives the topics of a script's tables their purpose. Returns a warning for each topic whose
    /// retention still applies.
    #[doc(hidden)]
    pub fn protect_tables(&self, script: &[Parsed]) -> Vec<String> {
        let Topics { admin, timeout, .. } = &self.topics;
        let declare = |topic| admin.declare_purpose(topic, Purpose::Table, *timeout);
        self.table_topics(script).into_iter().filter_map(declare).collect()
    }

    /// Only the warnings, for a front end that promises not to change the cluster.
    #[doc(hidden)]
    pub fn table_warnings(&self, script: &[Parsed]) -> Vec<String> {
        let Topics { admin, timeout, .. } = &self.topics;
        let check = |topic| admin.check_retention(topic, Purpose::Table, *timeout);
        self.table_topics(script).into_iter().filter_map(check).collect()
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

    /// The existing topics of the tables that the script has added to this namespace.
    fn table_topics(&self, script: &[Parsed]) -> BTreeSet<&str> {
        let names = script.iter().filter_map(|parsed| declared_name(&parsed.statement));
        let sources = names.filter_map(|name| self.declared.find(name).ok()?.0.source.as_ref());
        let tables = sources.filter(|source| source.kind != SourceKind::Stream);

        let timeout = self.topics.timeout.min(LOOKUP_TIMEOUT_MAX);
        let topics = Topics { timeout, ..self.topics.clone() };
        let found = tables.map_while(|table| Some((table, topics.find(&table.topic).ok()?)));
        found.filter_map(|(table, topic)| topic.map(|_| table.topic.as_str())).collect()
    }
}

fn declared_name(statement: &Statement) -> Option<&str> {
    match statement.body() {
        Statement::Create { name, .. } => Some(name),
        _ => None,
    }
}
