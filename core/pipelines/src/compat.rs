//! Reads the records of earlier releases.

use crate::catalog::{Object, Relation};
use wellhead_streams::sql::Catalog;

impl Object {
    /// Whether its plan is from a statement that can no longer be compiled.
    pub(crate) fn has_classic_query(&self) -> bool {
        self.job.is_some() && !self.is_sink() && !wellhead_sql::is_postgres(&self.statement)
    }

    /// Release 0.3.0 stored a DATE column as a timestamp, and 0.4.0 a `timestamptz`.
    pub(crate) fn with_dates(mut self) -> Object {
        if let (Some(Relation { topic: Some(_), definition, .. }), None) =
            (&mut self.relation, &self.job)
            && let text = self.statement.to_ascii_lowercase()
            && ["date", "tz", "zone"].iter().any(|word| text.contains(word))
            && let Some(typed) = Catalog::restore_types(definition, &self.statement)
        {
            *definition = typed;
        }
        self
    }
}
