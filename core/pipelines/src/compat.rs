//! Reads the records of earlier releases.

use crate::catalog::{Job, Object, Relation, Work};
use wellhead_streams::sql::Catalog;

impl Object {
    /// Whether its plan is from a statement that can no longer be compiled.
    pub(crate) fn has_classic_query(&self) -> bool {
        self.job.is_some() && !self.is_sink() && !wellhead_sql::is_postgres(&self.statement)
    }

    /// The stored object as this release would have written it.
    pub(crate) fn upgraded(mut self) -> Object {
        // A Parquet path records its layout, which release 0.5.0 let a sink choose.
        if let Some(Job { work: Work::Sink { options, .. }, .. }) = &mut self.job {
            options.retain(|(name, _)| name != "layout");
        }
        self.with_dates()
    }

    /// Release 0.3.0 stored a DATE column as a timestamp, and 0.4.0 a `timestamptz`.
    fn with_dates(mut self) -> Object {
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

#[cfg(test)]
mod tests {
    use crate::catalog::{Catalog, Object, ObjectId, Work};
    use serde_json::json;
    use wellhead_broker::extension::Identity;

    #[test]
    fn a_stored_sink_loses_only_its_option_layout() {
        let mut stored = json!(Object::new(ObjectId(1), "lake".into(), Identity::node()));
        let options = [["path", "a"], ["layout", "0.3"]];
        stored["job"] = json!({
            "work": {"sink": {"source": "{}", "options": options, "destination": "d"}},
            "reads": [], "writes": [], "memory_bytes": 1,
        });

        let record = (format!("object/{}", ObjectId(1)), Some(stored.to_string()));
        let catalog = Catalog::from_records(&[record]);
        let job = catalog.get(ObjectId(1)).unwrap().job.as_ref().unwrap();
        let Work::Sink { options, .. } = &job.work else { panic!("{job:?}") };
        assert_eq!(options, &[("path".to_owned(), "a".to_owned())]);
    }
}
