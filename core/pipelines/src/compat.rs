//! Reads the records of earlier releases.

use crate::catalog::{Object, Relation};
use wellhead_streams::sql::Catalog;

impl Object {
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
