//! The record of which plan an application's state belongs to, in `<application>-streams-plan`.
//!
//! A *generation* is a set of internal topics that fit together. It is proposed by a record, whose
//! offset is its number, and takes effect when the group's offsets are committed with that number.
//! Later records amend it with what needs no agreement, each naming the record that it replaces.

use super::ranges::Connection;
use super::settings::StateVersion;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_record::partitioner::Partitioner;
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_engine::engine::{Checkpoint, EngineOptions};
use wellhead_streams_engine::evolve::StoreLayout;

pub const TOPIC_SUFFIX: &str = "-streams-plan";
const VERSION: u32 = 1;
/// In a commit's metadata: the generation, and the offset at which a source was first read.
pub const GENERATION: &str = "plan";
pub const FIRST_OFFSET: &str = "from";
/// For a windowed changelog: the least by which its stream time was behind the wall clock.
pub const EVENT_TIME_LAG: &str = "lag";
/// In a proposal: the generation that it proposes.
pub const NEW_GENERATION: i64 = -1;
/// Replaces the definition of a sink that may have the rows of several.
pub const OUTDATED: &str = "outdated";
/// Replaces the partition in a suspect that names a sink to reconcile.
pub const WHOLE_SINK: i32 = -1;

pub type CommittedOffsets = BTreeMap<TopicPartition, TopicPartitionOffset>;

pub fn checkpoint(committed: &TopicPartitionOffset) -> Checkpoint {
    Checkpoint::parse(committed.metadata.as_deref())
}

/// How much longer than by stream time the records of a windowed changelog may have aged.
pub fn stall_ms(committed: &TopicPartitionOffset, wall_ms: i64) -> Option<i64> {
    let checkpoint = checkpoint(committed);
    let lag = wall_ms.saturating_sub(checkpoint.get("time")?);
    Some(lag.saturating_sub(checkpoint.get(EVENT_TIME_LAG)?))
}

pub fn committed_generation(committed: &CommittedOffsets) -> Option<i64> {
    committed.values().filter_map(|o| checkpoint(o).get(GENERATION)).max()
}

pub fn partition(application: &str) -> TopicPartition {
    TopicPartition::new(format!("{application}{TOPIC_SUFFIX}"), 0)
}

/// How an internal topic is partitioned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Partitioning {
    pub partitions: i32,
    /// None where keys stay in the partitions that their producers chose.
    pub partitioner: Option<String>,
    pub key_encoding: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InternalTopic<T> {
    /// The generation that created the topic.
    pub generation: i64,
    pub spread: Partitioning,
    pub layout: T,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Placement {
    /// The partition count of the state that the source feeds. The topic may have grown since.
    pub partitions: i32,
    /// None for a custom partitioner.
    pub partitioner: Option<String>,
    pub repartitioned: bool,
}

/// A record that was not in the expected partition: topic, partition and offset.
pub type MisplacedRecord = (String, i32, i64);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    pub topology: String,
    pub stores: BTreeMap<String, InternalTopic<StoreLayout>>,
    /// The layout of a repartition is its columns.
    pub repartitions: BTreeMap<String, InternalTopic<String>>,
    pub sources: BTreeMap<String, Placement>,
    /// By topic: the definition with which its tables' rows were written, or `OUTDATED`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sinks: BTreeMap<String, String>,
    /// The sink topics that have rows from input which the state lacks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub partial_state: BTreeMap<String, PartialState>,
    /// The topic ids of the tables' sinks. One that was created again has to be refilled.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sink_ids: BTreeMap<String, String>,
    /// By source topic: the generation that has replayed its table into a new changelog.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub source_tables: BTreeMap<String, i64>,
    #[serde(default, skip_serializing_if = "StateVersion::is_empty")]
    pub state_version: StateVersion,
}

/// What a table's state may lack, compared with its sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PartialState {
    /// Whole rows.
    Keys,
    /// Also a part of the input of the rows that it has, as in a total.
    Values,
}

impl Manifest {
    pub fn options(&self, application: &str) -> EngineOptions {
        let stores = self.stores.iter().map(|(name, s)| (name.clone(), s.generation));
        let moves = self.repartitions.iter().map(|(name, m)| (name.clone(), m.generation));
        let partitioners = self.repartitions.iter().filter_map(|(name, m)| {
            Some((name.clone(), Partitioner::parse(m.spread.partitioner.as_deref()?)?))
        });
        let lacking = self.stores.iter().filter(|(_, store)| store.layout.lacks_null_group());
        EngineOptions {
            stores_without_null_group: lacking.map(|(name, _)| name.clone()).collect_btree(),
            generations: stores.chain(moves).collect_btree(),
            partitioners: partitioners.collect_btree(),
            ..EngineOptions::new(application)
        }
    }

    pub fn topics(&self, application: &str) -> Vec<String> {
        let options = self.options(application);
        let changelogs = self.stores.keys().map(|name| options.changelog_topic(name));
        changelogs
            .chain(self.repartitions.keys().map(|name| options.repartition_topic(name)))
            .collect()
    }

    pub fn assign_generation(&mut self, generation: i64) {
        let stores = self.stores.values_mut().map(|s| &mut s.generation);
        let all = stores.chain(self.repartitions.values_mut().map(|m| &mut m.generation));
        let all = all.chain(self.source_tables.values_mut());
        all.filter(|g| **g == NEW_GENERATION).for_each(|g| *g = generation);
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ManifestEntry {
    version: u32,
    /// The generation that it amends, and the offset of the entry that it replaces.
    amends: Option<(i64, i64)>,
    /// Lets running members find the reason for a proposal.
    suspects: Vec<MisplacedRecord>,
    /// False before release 0.6.0, in whose programs some strings had another meaning.
    #[serde(default)]
    has_postgres_strings: bool,
    pub manifest: Manifest,
}

impl ManifestEntry {
    pub fn proposal(manifest: &Manifest, suspects: &[MisplacedRecord]) -> ManifestEntry {
        ManifestEntry {
            version: VERSION,
            amends: None,
            suspects: suspects.to_vec(),
            has_postgres_strings: true,
            manifest: manifest.clone(),
        }
    }

    pub fn amendment(manifest: &Manifest, generation: i64, replaces: i64) -> ManifestEntry {
        ManifestEntry {
            amends: Some((generation, replaces)),
            ..ManifestEntry::proposal(manifest, &[])
        }
    }
}

pub struct ActiveManifest {
    pub generation: i64,
    pub offset: i64,
    pub has_postgres_strings: bool,
    pub manifest: Manifest,
}

/// The plan topic's entries by offset.
#[derive(Default)]
pub struct ManifestHistory(pub BTreeMap<i64, ManifestEntry>);

impl ManifestHistory {
    pub fn read(connection: Connection<'_>, application: &str) -> Result<ManifestHistory> {
        let mut history = ManifestHistory::default();
        connection.read(connection.extents([partition(application)])?, |set| {
            for record in set.iter() {
                let entry =
                    serde_json::from_slice::<ManifestEntry>(record.value.unwrap_or_default());
                let mut entry = entry.ok().filter(|e| e.version == VERSION).ok_or_else(|| {
                    let text = format!(
                        "offset {} of {} is corrupt or from a later version of Wellhead. {}",
                        record.offset,
                        set.topic,
                        connection.cluster.front_end().start_over(&format!(
                            "Use that version, or run `wellhead streams reset {application}`"
                        ))
                    );
                    Error::new(Code::BAD_MSG, text)
                })?;
                entry.manifest.assign_generation(record.offset);
                history.0.insert(record.offset, entry);
            }
            Ok(())
        })?;
        Ok(history)
    }

    pub fn end(&self) -> i64 {
        self.0.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    /// The manifest that belongs to these offsets. An amendment proves that its generation took
    /// effect, also after another tool has replaced the offsets.
    pub fn active(
        &self,
        application: &str,
        committed: &CommittedOffsets,
        front_end: &FrontEnd,
    ) -> Result<Option<ActiveManifest>> {
        let amended = self.0.values().filter_map(|entry| Some(entry.amends?.0)).max();
        let generation = committed_generation(committed).max(amended).unwrap_or(0);
        let mut offset = generation;
        for (at, entry) in &self.0 {
            if entry.amends == Some((generation, offset)) {
                offset = *at;
            }
        }
        match self.0.get(&offset) {
            Some(entry) => {
                let (has_postgres_strings, manifest) =
                    (entry.has_postgres_strings, entry.manifest.clone());
                Ok(Some(ActiveManifest { generation, offset, has_postgres_strings, manifest }))
            }
            None if generation == 0 && self.0.is_empty() => Ok(None),
            None => Err(Error::new(
                Code::STATE,
                format!(
                    "{application}{TOPIC_SUFFIX} has lost the plan of the application's state. {}",
                    front_end.start_over(&format!(
                        "Run `wellhead streams reset {application}` to start again"
                    ))
                ),
            )),
        }
    }

    /// The active manifest. A conversion that did not finish may have written to its sinks.
    pub fn recorded(&self, active: &ActiveManifest) -> Manifest {
        let mut recorded = active.manifest.clone();
        let proposals = self.0.range(active.offset + 1..).filter(|(_, e)| e.amends.is_none());
        for (topic, proposed) in proposals.flat_map(|(_, entry)| &entry.manifest.sinks) {
            if let Some(definition) = recorded.sinks.get_mut(topic).filter(|d| *d != proposed) {
                OUTDATED.clone_into(definition);
            }
        }
        recorded
    }

    pub fn suspects_after(&self, offset: i64) -> impl Iterator<Item = &MisplacedRecord> {
        self.0.range(offset + 1..).flat_map(|(_, entry)| &entry.suspects)
    }
}
