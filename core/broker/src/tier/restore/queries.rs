//! Decides which stored queries continue from the restore point.
//!
//! A query continues if the point has its state and its results. Any other one is rebuilt from its
//! input, and so is a query whose input is thereby written again from its beginning. State that
//! cannot be computed again is kept, even if the results are incomplete.
//!
//! An input is *lost* if it is restored empty, and no query writes all of it again. Its readers'
//! offsets say so, and a reader stops instead of replacing its restored rows by a replay.

use super::super::role::Role;
use super::notes::some_of;
use super::plan::RestoredTopic;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_base::ids::{QUERY_PREFIX, query_application};
use wellhead_tier::restore::Extent;

/// The stored queries and sinks, by the id of their application.
#[derive(Clone, Default)]
pub(super) struct Queries(BTreeMap<String, Query>);

#[derive(Clone)]
struct Query {
    /// Of its object in the catalog.
    id: u64,
    name: String,
    is_sink: bool,
    reads: BTreeSet<String>,
    /// Without its internal topics and dead letters.
    results: BTreeSet<String>,
    /// Its result is a table, which is filled again from the rebuilt state.
    is_table: bool,
    is_rebuilt: bool,
    /// It reads its input from the beginning, since its stream is restored empty.
    starts_over: bool,
    /// The lost inputs on which its restored state or results depend.
    lost_inputs: BTreeSet<String>,
}

/// What a restore needs of `pipelines::catalog::Object`.
#[derive(Deserialize)]
struct Object {
    id: u64,
    name: String,
    relation: Option<Relation>,
    job: Job,
}

#[derive(Deserialize)]
struct Relation {
    topic: Option<String>,
    is_stream: bool,
}

#[derive(Deserialize)]
struct Job {
    #[serde(alias = "adopted_work")]
    work: Value,
    reads: BTreeSet<String>,
    writes: BTreeSet<String>,
    adoption: Option<Adoption>,
}

#[derive(Deserialize)]
struct Adoption {
    application: String,
    by: u64,
}

impl Queries {
    /// A record that cannot be decoded is left to the catalog.
    pub async fn read(catalog: impl Iterator<Item = &Extent>) -> Result<Queries> {
        let mut objects = BTreeMap::new();
        for extent in catalog.collect::<Vec<_>>() {
            let mut visit = |key: &[u8], value: Option<&[u8]>| {
                let object = value.filter(|_| key.starts_with(b"object/"));
                objects.insert(key.to_vec(), object.and_then(|v| serde_json::from_slice(v).ok()));
            };
            extent.for_each_record(&mut visit).await?;
        }
        Ok(Queries(objects.into_values().flatten().map(Query::of).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, application: &str) -> bool {
        self.0.contains_key(application)
    }

    /// The application of the query or sink with this id.
    pub fn application(&self, id: u64) -> Option<&str> {
        self.0.iter().find(|(_, query)| query.id == id).map(|(application, _)| &**application)
    }

    pub fn is_rebuilt(&self, application: &str) -> bool {
        self.0.get(application).is_some_and(|query| query.is_rebuilt)
    }

    pub fn starts_over(&self, application: &str) -> bool {
        self.0.get(application).is_some_and(|query| query.starts_over)
    }

    /// Whether what is restored of a query was computed from records that this topic will lack.
    pub fn has_lost(&self, application: &str, topic: &str) -> bool {
        self.0.get(application).is_some_and(|query| query.lost_inputs.contains(topic))
    }

    /// Whether a topic has the state of a query that is rebuilt, or that no longer exists.
    pub fn discards(&self, topic: &str) -> bool {
        match self.0.iter().find(|(application, _)| is_state_of(topic, application)) {
            Some((_, query)) => query.is_rebuilt,
            None => topic.starts_with(QUERY_PREFIX) && Role::of(topic) != Role::Source,
        }
    }

    /// Returns notes on the queries that do not continue, and on the inputs that the others lose.
    pub fn choose_rebuilt(&mut self, topics: &[RestoredTopic], has_point: bool) -> Vec<String> {
        let topics: BTreeMap<&str, &RestoredTopic> =
            topics.iter().map(|t| (&*t.topic.name, t)).collect();
        let is_empty = |name: &str| topics.get(name).is_some_and(|t| t.source_archive.is_none());
        let is_exact =
            |name: &str| topics.get(name).is_none_or(|t| t.extents.iter().all(Extent::is_exact));
        let has_expired = |name: &str| {
            topics.get(name).is_some_and(|t| t.extents.iter().any(|e| e.offsets.start > 0))
        };
        let omits_erasure = |name: &&String| {
            topics.get(name.as_str()).is_some_and(|t| t.extents.iter().any(|e| e.omits_erasure))
        };
        let is_gone =
            |name: &str| has_expired(name) || is_empty(name) && self.writers(name).next().is_none();
        let needs_expired = self.needing_expired_input(&is_gone, &is_empty);

        let (mut lost, mut notes) = (BTreeMap::new(), Vec::new());
        for (application, query) in self.0.iter().filter(|(_, query)| !query.is_sink) {
            let lacks_state =
                topics.keys().any(|name| is_state_of(name, application) && !is_exact(name));
            let lacks_result = |name: &&String| is_empty(name) || query.is_table && !is_exact(name);
            let reason = match query.results.iter().find(lacks_result) {
                _ if !has_point => "there is no restore point".to_owned(),
                _ if lacks_state => "the restore point lacks its state".to_owned(),
                Some(result) if needs_expired.contains(application) => {
                    notes.push(format!(
                        "{} keeps its state, but {result} may lack earlier rows.",
                        query.name
                    ));
                    continue;
                }
                Some(result) => format!("the restore point lacks {result}"),
                // No marker would make the query delete the rows of that key.
                None => match query.reads.iter().find(omits_erasure) {
                    Some(store) if query.is_table && !needs_expired.contains(application) => {
                        format!("a key of {store} was erased later")
                    }
                    Some(store) => {
                        notes.push(format!(
                            "{} may have data of keys that were erased from {store} later: erase \
                             them again.",
                            query.name
                        ));
                        continue;
                    }
                    None => continue,
                },
            };
            lost.insert(application.clone(), reason);
        }
        while let Some((application, input)) = self.next_reader_of_rewritten(&lost, &is_empty) {
            lost.insert(application, format!("{input} is written again"));
        }

        let lost_inputs = self.lost_inputs(&lost, &has_expired, &is_empty);
        for (application, query) in &mut self.0 {
            let has_results = query.results.iter().any(|name| !is_empty(name));
            if !query.is_sink && (has_results || !lost.contains_key(application)) {
                query.lost_inputs = &query.reads & &lost_inputs;
            }
            let Some(reason) = lost.get(application) else {
                let inputs = query.reads.iter().filter(|name| is_empty(name)).cloned();
                notes.extend(some_of(inputs).map(|names| {
                    format!("{} needs {names}, which is restored empty.", query.name)
                }));
                continue;
            };
            query.is_rebuilt = true;
            query.starts_over = !query.is_table
                && !query.results.is_empty()
                && query.results.iter().all(|name| is_empty(name));

            if let Some(inputs) = some_of(query.lost_inputs.iter().cloned()) {
                notes.push(format!(
                    "{} must be rebuilt, since {reason}. If its results depend on the lost records \
                     of {inputs}, it keeps them and fails.",
                    query.name
                ));
                continue;
            }
            notes.push(
                match some_of(query.reads.iter().filter(|name| has_expired(name)).cloned()) {
                    Some(inputs) => format!(
                        "{} must be rebuilt, since {reason}. That fails if it needs the expired \
                     records of {inputs}.",
                        query.name
                    ),
                    None => format!("{} is rebuilt from its input, since {reason}.", query.name),
                },
            );
        }
        notes
    }

    fn writers(&self, topic: &str) -> impl Iterator<Item = (&String, &Query)> {
        self.0.iter().filter(move |(_, query)| query.results.contains(topic))
    }

    /// The empty inputs that the `rebuilt` queries do not write again from all of their own input.
    fn lost_inputs(
        &self,
        rebuilt: &BTreeMap<String, String>,
        has_expired: &dyn Fn(&str) -> bool,
        is_empty: &dyn Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        let mut lost = BTreeSet::<String>::new();
        loop {
            let is_partial = |(application, writer): (&String, &Query)| {
                !rebuilt.contains_key(application)
                    || writer.reads.iter().any(|name| has_expired(name) || lost.contains(name))
            };
            let next = self.0.values().flat_map(|query| &query.reads).find(|name| {
                is_empty(name)
                    && !lost.contains(*name)
                    && (self.writers(name).next().is_none() || self.writers(name).any(is_partial))
            });
            let Some(name) = next else { return lost };
            lost.insert(name.clone());
        }
    }

    /// The queries whose rebuild, or that of a query below them, would need records that are gone.
    fn needing_expired_input(
        &self,
        is_gone: &dyn Fn(&str) -> bool,
        is_empty: &dyn Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        let mut found = BTreeSet::<String>::new();
        loop {
            let is_needed = |name: &String| {
                is_empty(name) && found.iter().any(|id| self.0[id].reads.contains(name))
            };
            let next = self.0.iter().find(|(application, query)| {
                !query.is_sink
                    && !found.contains(*application)
                    && (query.reads.iter().any(|name| is_gone(name))
                        || query.results.iter().any(is_needed))
            });
            let Some((application, _)) = next else { return found };
            found.insert(application.clone());
        }
    }

    /// A query that is not `lost` yet, and its input that a lost one fills from the beginning.
    fn next_reader_of_rewritten(
        &self,
        lost: &BTreeMap<String, String>,
        is_empty: &dyn Fn(&str) -> bool,
    ) -> Option<(String, String)> {
        let results = lost.keys().flat_map(|application| &self.0[application].results);
        let rewritten: BTreeSet<&String> = results.filter(|name| is_empty(name)).collect();
        let mut others =
            self.0.iter().filter(|(id, query)| !query.is_sink && !lost.contains_key(*id));
        others.find_map(|(application, query)| {
            let input = query.reads.iter().find(|name| rewritten.contains(name))?;
            Some((application.clone(), input.clone()))
        })
    }

    /// Each query or sink with what it needs of the `untiered` topics.
    pub fn needs<'a>(
        &'a self,
        untiered: &'a BTreeSet<&str>,
    ) -> impl Iterator<Item = (&'a str, Vec<String>)> {
        self.0.iter().map(|(application, query)| {
            let named =
                query.reads.union(&query.results).filter(|name| untiered.contains(name.as_str()));
            let mut needs: Vec<String> = named.cloned().collect();
            if untiered.iter().any(|name| is_state_of(name, application)) {
                needs.push(format!("its state ({application}-*)"));
            }
            (query.name.as_str(), needs)
        })
    }
}

impl Query {
    fn of(Object { id, name, relation, job }: Object) -> (String, Query) {
        let is_table = relation.as_ref().is_some_and(|relation| !relation.is_stream);
        let results = match relation.and_then(|relation| relation.topic) {
            Some(own) => [own].into(),
            None => {
                job.writes.into_iter().filter(|topic| !topic.starts_with(QUERY_PREFIX)).collect()
            }
        };
        let (is_sink, reads) = (job.work.get("query").is_none(), job.reads);
        let query = Query {
            id,
            name,
            is_sink,
            reads,
            results,
            is_table,
            is_rebuilt: false,
            starts_over: false,
            lost_inputs: BTreeSet::new(),
        };
        let adopted = job.adoption.filter(|adoption| adoption.by == id);
        (adopted.map_or_else(|| query_application(id), |a| a.application), query)
    }
}

/// An application's id is also the name of its group, and the prefix of its internal topics.
fn is_state_of(topic: &str, application: &str) -> bool {
    let rest = topic.strip_prefix(application);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        && Role::of(topic) != Role::Source
}
