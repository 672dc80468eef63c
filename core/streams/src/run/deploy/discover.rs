//! Discovers an application's topics, offsets and recorded plan, and samples its sources' keys.

use super::Deployer;
use super::target::ObservedState;
use crate::run::commit_log::recover_positions;
use crate::run::manifest::{self, CommittedOffsets, ManifestHistory, MisplacedRecord};
use crate::run::placement::{self, KeyReader, SampledKey, is_blank};
use crate::run::ranges::{Connection, OffsetRanges, partition_of, partitions_of};
use crate::run::{sink_ownership, topics};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::{KeyGroup, MARKER};
use wellhead_streams_plan::Checked;

/// How many records of a partition are sampled at each position.
const SAMPLE: i64 = 500;

/// Samples the keys of a source at its start, its end, the committed offset and each suspect.
pub fn sample(
    connection: Connection<'_>,
    (plan, group, at): (&Checked, &KeyGroup, usize),
    partitions: i32,
    committed: &CommittedOffsets,
    suspects: &[MisplacedRecord],
) -> Result<Vec<SampledKey>> {
    let source = placement::source(plan, at);
    let mut passes: Vec<OffsetRanges> = Vec::new();
    for (tp, extent) in connection.extents(partitions_of(&source.topic, partitions))? {
        let suspects = suspects.iter().filter(|s| (&*s.0, s.1) == (&*tp.topic, tp.partition));
        let mut starts: Vec<i64> = suspects.map(|s| s.2).collect();
        starts.extend([extent.start, extent.end - SAMPLE]);
        starts.extend(committed.get(&tp).map(|o| o.offset - SAMPLE / 2));
        starts.sort_unstable();
        let mut pass = 0;
        for start in starts.into_iter().map(|start| start.max(extent.start)) {
            let last = passes.get(pass).and_then(|ranges| ranges.get(&tp));
            pass += usize::from(last.is_some_and(|range| start > range.end));
            passes.resize(passes.len().max(pass + 1), OffsetRanges::new());
            passes[pass].entry(tp.clone()).or_insert(start..start).end =
                extent.end.min(start + SAMPLE);
        }
    }

    let (mut reader, mut keys) = (KeyReader::new(source, group)?, Vec::new());
    for &(ref topic, partition, offset) in suspects {
        if *topic == source.topic && offset == placement::STORED_EMPTY_KEY {
            keys.push(SampledKey { key: Vec::new(), partition, consumed: true, is_blank: true });
        }
    }
    for ranges in passes {
        connection.read(ranges, |set| {
            let consumed = committed.get(&partition_of(set)).map_or(0..0, super::consumed);
            reader.read(set, 1, |(offset, raw), key| {
                let consumed = consumed.contains(&offset);
                // Such a record was in its partition, or an earlier release skipped it.
                if !(consumed && raw.is_none()) {
                    let (key, partition, is_blank) = (key.to_vec(), set.partition, is_blank(raw));
                    keys.push(SampledKey { key, partition, consumed, is_blank });
                }
            })
        })?;
    }
    Ok(keys)
}

impl Deployer<'_> {
    pub(super) fn discover(&self) -> Result<ObservedState> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        let counts = topics::sources(cluster, self.program, self.config)?;
        // Offsets first: the plan and the topics that they name are created before them.
        let group = self.connection.group_offsets(application)?;
        let mut committed = self.commits.borrow_mut().resolve(self.connection, &group)?;
        let has_plan = manifest::committed_generation(&committed).is_some();
        let plan_topic = has_plan.then(|| manifest::partition(application).topic.to_string());
        let mut named: BTreeSet<String> = counts.keys().cloned().collect();
        named.extend(self.program.sources().map(|(_, source)| source.topic.clone()));
        named.extend(sink_ownership::sinks(self.program).into_iter().map(str::to_owned));
        named.extend(committed.keys().map(|tp| tp.topic.to_string()));
        let mut topics = topics::existing_of(cluster, application, &named)?;
        self.await_topics(&mut topics, &named, plan_topic.as_slice())?;

        let history = match topics.get(&*manifest::partition(application).topic) {
            Some(_) => match ManifestHistory::read(self.connection, application) {
                Err(e) if topics::is_refusal(&e) && !has_plan => ManifestHistory::default(),
                history => history?,
            },
            None => ManifestHistory::default(),
        };
        let active =
            history.active(application, &committed, &self.connection.cluster.front_end())?;

        // An earlier release has converted the state since the last commit record.
        let generation = manifest::committed_generation(&committed).unwrap_or(0);
        let was_rolled_back = group.is_empty()
            && !committed.is_empty()
            && active.as_ref().is_some_and(|active| active.generation > generation);
        if was_rolled_back {
            committed.clear();
        }

        let mut suspects = self.suspects.to_vec();
        suspects.extend(active.iter().flat_map(|a| history.suspects_after(a.offset)).cloned());
        let recorded = active.as_ref().map_or_default(|a| history.recorded(a));
        let known = named.len();
        named.extend(recorded.sinks.keys().chain(recorded.sink_ids.keys()).cloned());
        if named.len() > known {
            topics = topics::existing_of(cluster, application, &named)?;
        }
        self.await_topics(&mut topics, &named, &recorded.topics(application))?;
        let sinks: Vec<_> = recorded.sink_ids.keys().cloned().collect();
        self.await_topics(&mut topics, &named, &sinks)?;
        let mut observed = ObservedState {
            counts,
            topics,
            group,
            committed,
            plan_end: history.end(),
            active,
            recorded,
            suspects,
            was_rolled_back,
            has_new_version: false,
            deleted_sinks: Vec::new(),
        };
        observed.check_spellings(self.program)?;
        self.find_deleted_sinks(&mut observed)?;
        if observed.active.is_none() {
            observed.recorded = self.legacy_manifest(&observed)?;
        }

        let options = observed.recorded.options(application);
        let changelogs = observed.recorded.stores.keys().flat_map(|store| {
            let topic = options.changelog_topic(store);
            partitions_of(&topic, observed.topics.get(&topic).copied().unwrap_or(0))
        });
        recover_positions(self.connection, &mut observed.committed, changelogs.collect())?;
        Ok(observed)
    }

    /// Marks the sinks that have lost their tables' rows as outdated.
    fn find_deleted_sinks(&self, observed: &mut ObservedState) -> Result<()> {
        let ObservedState { recorded, topics: existing, deleted_sinks, .. } = observed;
        let names = recorded.sink_ids.keys().filter(|topic| existing.contains_key(*topic));
        let ids = topics::ids(self.connection.cluster, names.cloned().collect_btree())?;
        for (topic, id) in std::mem::replace(&mut recorded.sink_ids, ids) {
            if recorded.sink_ids.get(&topic) != Some(&id) {
                recorded.sinks.insert(topic.clone(), manifest::OUTDATED.to_owned());
                deleted_sinks.push(topic);
            }
        }
        Ok(())
    }

    /// A broker may not know a new topic yet, so one counts as deleted only after a while.
    fn await_topics(
        &self,
        topics: &mut BTreeMap<String, i32>,
        named: &BTreeSet<String>,
        expected: &[String],
    ) -> Result<()> {
        for _ in 0..10 {
            if expected.iter().all(|topic| topics.contains_key(topic)) {
                break;
            }
            std::thread::sleep(std::time::Duration::from_millis(200));
            *topics =
                topics::existing_of(self.connection.cluster, &self.config.application, named)?;
        }
        Ok(())
    }

    /// One of these repartition topics that has rows which were not processed.
    pub(super) fn rows_in_flight(
        &self,
        observed: &ObservedState,
        topics: &[String],
    ) -> Result<Option<String>> {
        let count = |topic: &String| observed.topics.get(topic).copied().unwrap_or(0);
        let partitions: Vec<TopicPartition> =
            topics.iter().flat_map(|topic| partitions_of(topic, count(topic))).collect();
        let (mut ranges, mut found) = (self.connection.log_extents(partitions)?, None);
        for (tp, range) in &mut ranges {
            range.start = observed.committed.get(tp).map_or(0, |o| o.offset).max(range.start);
        }
        self.connection.read(ranges, |set| {
            if set.values().flatten().any(|value| value.first() != Some(&MARKER)) {
                found = Some(set.topic.to_string());
            }
            Ok(())
        })?;
        Ok(found)
    }
}
