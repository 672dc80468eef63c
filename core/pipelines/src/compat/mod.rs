//! Reads the records of earlier releases.

mod text_times;

pub(crate) use text_times::with_text_times;

use crate::catalog::{Job, Object, Relation, Work};
use serde::{Deserialize, Serialize};
use wellhead_streams_sql::Catalog;

/// Which types a job's state and output have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Typing {
    /// Release 0.5.0 or an earlier one has compiled it.
    #[default]
    Release5,
    /// It was edited since. Its timestamps are still text, and so are the intervals and the JSON in
    /// its keys, so that its state or its files continue. Its variances and roots are floats.
    TextTimes,
    Current,
}

impl Typing {
    // Serde passes a reference.
    #[allow(clippy::trivially_copy_pass_by_ref)]
    pub(crate) fn is_release_5(&self) -> bool {
        *self == Typing::Release5
    }
}

impl Object {
    /// Whether its plan is from a statement that can no longer be compiled.
    pub(crate) fn has_classic_query(&self) -> bool {
        self.job.is_some() && !self.is_sink() && !wellhead_sql::is_postgres(&self.statement)
    }

    /// Whether compiling its statement again could give its results other types.
    pub(crate) fn has_earlier_types(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.typing.is_release_5())
    }

    /// The stored object as this release would have written it.
    pub(crate) fn upgraded(mut self) -> Object {
        // A Parquet path records its layout, which release 0.5.0 let a sink choose.
        if let Some(Job { work: Work::Sink { options, .. }, .. }) = &mut self.job {
            options.retain(|(name, _)| name != "layout");
        }

        let members = self.pipeline.iter_mut().flat_map(|pipeline| &mut pipeline.members);
        let relations = self.relation.iter_mut().chain(members.map(|member| &mut member.relation));
        for Relation { definition, .. } in relations {
            if let Some(typed) = Catalog::retype_text_times(definition) {
                *definition = typed;
            }
        }

        if let (Some(Relation { topic: Some(_), definition, .. }), None) =
            (&mut self.relation, &self.job)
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
