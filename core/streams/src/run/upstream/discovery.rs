//! Finds the applications that write a reader's sources, directly or through others.
//!
//! Every commit record names its application's topics, so the last records of the visible commit
//! topics give the whole graph. Stored queries are also known before their first start.

use super::StoredWriter;
use super::log_reader::{self, RecordBuffer, log_of};
use super::writer::{Output, Writer};
use crate::run::port::{Cluster, TopicInfo};
use crate::run::ranges::Connection;
use crate::run::topics::{self, COMMITS_SUFFIX, TopicIds};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use wellhead_base::Result;

/// So many offsets at the end of a commit topic almost always include a commit.
const TAIL_OFFSETS: i64 = 16;

type Topics = BTreeMap<String, TopicInfo>;

/// The topics of any application.
#[derive(Default)]
struct Outline {
    /// The id of its commit topic, and the offset up to which that was examined.
    log: (String, i64),
    sources: BTreeSet<String>,
    sinks: TopicIds,
    /// The reader may not read its commit topic.
    is_forbidden: bool,
}

#[derive(Default)]
pub struct WriterGraph {
    /// The reader, and the topics whose writers it follows.
    pub application: String,
    pub topics: Vec<String>,
    sinks: BTreeSet<String>,
    /// The ids of `topics`.
    pub ids: TopicIds,
    pub stored: Arc<[StoredWriter]>,
    /// Each by application.
    outlines: BTreeMap<String, Outline>,
    pub writers: BTreeMap<String, Writer>,
    /// The partition counts and ids of the writers' visible sources.
    pub partitions: BTreeMap<String, i32>,
    source_ids: TopicIds,
    /// The writers that are not followed, because the reader's output reaches them.
    pub cyclic: Vec<String>,
    /// Rises when the writers or their sources change.
    pub version: u64,
    /// Another scan should follow soon.
    pub is_stale: bool,
    /// The last scan could not examine an application, which may be a writer.
    pub is_partial: bool,
}

impl WriterGraph {
    pub fn new(application: &str, topics: Vec<String>, sinks: BTreeSet<String>) -> WriterGraph {
        WriterGraph { application: application.to_owned(), topics, sinks, ..WriterGraph::default() }
    }

    /// Updates the set of writers, and reads their commit topics to the end.
    pub fn scan(&mut self, connection: Connection<'_>) -> Result<()> {
        let topics =
            connection.cluster.topics(self.related_topics(connection.cluster))?.into_iter();
        let topics: Topics = topics.map(|topic| (topic.name.clone(), topic)).collect();
        let id_of = |name: &String| Some((name.clone(), topics.get(name)?.id.clone()));
        let ids = self.topics.iter().filter_map(id_of).collect();
        if std::mem::replace(&mut self.ids, ids) != self.ids {
            self.writers.clear();
        }
        self.outline_programs(connection, &topics)?;
        for stored in self.stored.iter().filter(|stored| stored.application != self.application) {
            let sinks: TopicIds = stored.writes.iter().filter_map(id_of).collect();
            if sinks.is_empty() && !self.writers.contains_key(&stored.application) {
                continue;
            }
            let outline = Outline { sources: stored.reads.clone(), sinks, ..Outline::default() };
            self.outlines.insert(stored.application.clone(), outline);
        }
        self.select_writers(&topics);
        self.read_writers(connection)?;
        for writer in self.writers.values_mut() {
            let is_visible = writer.sources().all(|source| topics.contains_key(source));
            writer.has_hidden_source = !is_visible;
        }
        let ids = self.writers.values().flat_map(Writer::sources).filter_map(id_of).collect();
        self.version += u64::from(std::mem::replace(&mut self.source_ids, ids) != self.source_ids);
        self.partitions =
            self.source_ids.keys().map(|name| (name.clone(), topics[name].partitions)).collect();
        self.is_stale =
            self.is_partial || self.writers.values().any(|w| w.log_id.is_none() && !w.is_gone);
        Ok(())
    }

    /// The topics of the reader and of its writers. None if a program may be among the writers,
    /// since only its commit topic tells what it reads.
    fn related_topics(&self, cluster: &dyn Cluster) -> Option<Vec<String>> {
        let stored: HashSet<&str> = self.stored.iter().map(|query| &*query.application).collect();
        let is_of_program = |topic: &str| {
            let application = topic.strip_suffix(COMMITS_SUFFIX);
            application.is_some_and(|name| name != self.application && !stored.contains(name))
        };
        if !topics::names(cluster, &is_of_program)?.is_empty() {
            return None;
        }

        let mut related: BTreeSet<String> = self.topics.iter().cloned().collect();
        related.extend(self.writers.values().flat_map(Writer::sources).cloned());
        let mut others: Vec<&StoredWriter> = self.stored.iter().collect();
        while let Some(at) = others.iter().position(|query| !query.writes.is_disjoint(&related)) {
            let query = others.swap_remove(at);
            related.extend(query.reads.iter().cloned());
            related.insert(log_of(&query.application).topic.to_string());
        }
        Some(related.into_iter().collect())
    }

    /// Outlines the applications that are not in the catalog, by their last records.
    pub fn outline_programs(&mut self, connection: Connection<'_>, topics: &Topics) -> Result<()> {
        let log_id = |application: &str| topics.get(&*log_of(application).topic).map(|t| &t.id);
        self.outlines.retain(|application, outline| log_id(application) == Some(&outline.log.0));
        let all = topics.keys().filter_map(|topic| topic.strip_suffix(COMMITS_SUFFIX));
        let mut programs: Vec<String> = all.map(str::to_owned).collect();
        let stored: BTreeSet<&String> = self.stored.iter().map(|s| &s.application).collect();
        programs.retain(|program| *program != self.application && !stored.contains(program));

        let mut ends = log_reader::ends(connection, &programs);
        for length in [TAIL_OFFSETS, i64::MAX] {
            let range = |(program, end): (&String, &i64)| {
                let examined = self.outlines.get(program).map_or(0, |outline| outline.log.1);
                (program.clone(), (end - length).max(examined)..*end)
            };
            let ranges = ends.iter().map(range).collect();
            let mut unresolved = BTreeMap::new();
            for (program, mut buffer) in log_reader::read(connection, ranges)? {
                let (records, end) = (buffer.take(), ends[&program]);
                if records.is_empty() && length < end && buffer.is_allowed != Some(false) {
                    unresolved.insert(program, end);
                    continue;
                }
                let log = (log_id(&program).cloned().unwrap_or_default(), end);
                let outline = self.outlines.entry(program).or_default();
                outline.log = log;
                outline.is_forbidden = buffer.is_allowed.map_or(outline.is_forbidden, |is| !is);
                for (mut record, _) in records {
                    let Some(progress) = record.progress else { continue };
                    record.topic_ids.retain(|topic, _| progress.sinks.contains_key(topic));
                    (outline.sources, outline.sinks) = (progress.sources, record.topic_ids);
                }
            }
            ends = unresolved;
        }

        for outline in self.outlines.values_mut() {
            // The topic was recreated, or the records were mirrored from another cluster.
            outline.sinks.retain(|name, id| topics.get(name).is_none_or(|topic| topic.id == *id));
        }
        self.is_partial = programs.iter().any(|program| !self.outlines.contains_key(program));
        Ok(())
    }

    fn select_writers(&mut self, topics: &Topics) {
        let all = self.upstream_of(&mut self.topics.iter());
        // In a cycle, each application would wait for the other.
        let (mut selected, cyclic): (Vec<_>, _) = all.into_iter().partition(|application| {
            let above = self.with_upstream(application);
            above.iter().all(|other| self.outlines[other].sources.is_disjoint(&self.sinks))
        });
        self.cyclic = cyclic;
        selected.retain(|application| !self.outlines[application].is_forbidden);
        // The claims of a former writer still cover its unprocessed records.
        for (_, writer) in self.writers.iter_mut().filter(|(a, _)| !selected.contains(a)) {
            self.version += u64::from(writer.log_id.take().is_some());
            (writer.is_gone, writer.stored) = (true, None);
        }
        for application in selected {
            let log_id = topics.get(&*log_of(&application).topic).map(|topic| topic.id.clone());
            let writer = self.writers.entry(application.clone()).or_default();
            if writer.log_id != log_id {
                *writer = Writer::default();
                (writer.log_id, self.version) = (log_id, self.version + 1);
            }
            writer.stored = self.stored.iter().find(|s| s.application == application).cloned();
            let sinks = &self.outlines[&application].sinks;
            for topic in self.topics.iter().filter(|topic| sinks.contains_key(*topic)) {
                writer.outputs.entry(topic.clone()).or_default();
            }
        }
    }

    fn read_writers(&mut self, connection: Connection<'_>) -> Result<()> {
        let followed: Vec<String> = self.followed().map(|(a, _)| a.clone()).collect();
        let ends = log_reader::ends(connection, &followed);
        let ranges = ends.iter().map(|(a, end)| (a.clone(), self.writers[a].next_offset..*end));
        for (application, mut buffer) in log_reader::read(connection, ranges.collect())? {
            self.apply(&application, &mut buffer, ends[&application], connection.clock.wall_ms());
        }
        Ok(())
    }

    /// Applies the records of a writer's commit topic before the offset `next`.
    pub fn apply(&mut self, application: &str, buffer: &mut RecordBuffer, next: i64, now_ms: i64) {
        let Some(writer) = self.writers.get_mut(application) else { return };
        for (record, time_ms) in buffer.take() {
            // The writer's clock dates only the records that were there at first.
            let time_ms = if writer.next_offset == 0 { time_ms.min(now_ms) } else { now_ms };
            writer.apply(record, &self.ids, time_ms);
        }
        writer.next_offset = writer.next_offset.max(next);
    }

    pub fn output(&mut self, application: &str, topic: &str) -> &mut Output {
        let output = self.writers.get_mut(application).and_then(|w| w.outputs.get_mut(topic));
        output.expect("the application writes the topic")
    }

    /// Whether an application, or one upstream of it, may write only the last of a key's changes.
    pub fn coalesces(&self, application: &str) -> bool {
        let all = self.with_upstream(application);
        let mut writers = all.iter().filter_map(|other| self.writers.get(other));
        writers.any(|writer| writer.progress.as_ref().is_none_or(|progress| progress.coalesces))
    }

    /// The applications whose commit topics are visible but not readable. Any may be a writer.
    pub fn forbidden(&self) -> impl Iterator<Item = &String> {
        self.outlines.iter().filter(|(_, outline)| outline.is_forbidden).map(|(name, _)| name)
    }

    /// The writers that have a commit topic.
    pub fn followed(&self) -> impl Iterator<Item = (&String, &Writer)> {
        self.writers.iter().filter(|(_, writer)| writer.log_id.is_some())
    }

    /// The applications whose rows reach these topics. Each follows those that it reads.
    pub fn upstream_of(&self, topics: &mut dyn Iterator<Item = &String>) -> Vec<String> {
        let topics: BTreeSet<String> = topics.cloned().collect();
        let mut unvisited: Vec<_> = self.outlines.iter().collect();
        let (mut path, mut ordered) = (Vec::<(&String, &Outline)>::new(), Vec::new());
        loop {
            let read = path.last().map_or(&topics, |(_, outline)| &outline.sources);
            match unvisited.iter().position(|(_, o)| o.sinks.keys().any(|t| read.contains(t))) {
                Some(at) => path.push(unvisited.swap_remove(at)),
                None if path.is_empty() => return ordered,
                None => ordered.extend(path.pop().map(|(application, _)| application.clone())),
            }
        }
    }

    /// Like `upstream_of`, for an application's sources and then itself.
    pub fn with_upstream(&self, application: &str) -> Vec<String> {
        let Some(outline) = self.outlines.get(application) else { return Vec::new() };
        let mut all = self.upstream_of(&mut outline.sources.iter());
        all.push(application.to_owned());
        all
    }
}
