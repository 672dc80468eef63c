//! The dead letters that wait for a replay, in the compacted `<application>-streams-dead-letters`.
//!
//! A record's key is the letter's id, and its value an [`Entry`]. A large letter is truncated
//! there, and the slices of its JSON precede it under the keys `ID#0`, `ID#1` and so on.
//!
//! The key `losses` is no letter. It marks a `state.version` that has dropped something which no
//! replay brings back. Earlier releases skip it, because its value is not an entry.

use super::Produce;
use crate::run::manifest::Manifest;
use crate::run::ranges::{Connection, OffsetRanges};
use crate::run::settings::letter_store_topic;
use crate::run::{Config, topics};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_client::admin::NewTopic;
use wellhead_client::{ProducerRecord, TopicPartition};
use wellhead_streams_engine::dead_letters::{DeadLetter, digest};
use wellhead_streams_engine::state::sorted::SortedStore;
use wellhead_streams_engine::state::spill::MemoryBudget;
use wellhead_streams_engine::state::{Store, rows};
use wellhead_streams_plan::{Checked, SourceKind};

const LOSSES_KEY: &str = "losses";
const REMOVAL_BATCH_IDS: usize = if cfg!(test) { 2 } else { 1_000 };
const PART_BYTES: usize = if cfg!(test) { 1 << 10 } else { 512 << 10 };

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    #[serde(skip)]
    pub id: String,
    pub letter: DeadLetter,
    /// It can be replayed while its table or source has this version. None: never.
    pub version: Option<String>,
    /// Of the sink; -1: the producer chooses.
    pub partition: i32,
    /// The value of `dead.letter.replay` when it last failed.
    pub replay: String,
    pub parts: usize,
}

/// `Entry::version` for an input record. It changes with the topic's id, and when state is rebuilt,
/// which reads all records again. None for a table, whose old record would replace a newer one.
pub fn source_version(
    plan: &Checked,
    manifest: &Manifest,
    application: &str,
    topic: &str,
    topic_id: &str,
) -> Option<String> {
    plan.sources().find(|(_, s)| s.topic == topic && s.kind == SourceKind::Stream)?;
    let options = manifest.options(application);
    let changelogs: Vec<_> = manifest.stores.keys().map(|s| options.changelog_topic(s)).collect();
    Some(digest(format!("{topic_id} {}", changelogs.join(" ")).as_bytes()))
}

pub fn state_version(config: &Config) -> &str {
    let property = config.client.iter().rfind(|(name, _)| name == "state.version");
    property.map_or("", |(_, value)| value)
}

pub struct LetterStore {
    topic: NewTopic,
    exists: bool,
    /// By id: the offset, or -1 if it was written since the load, the number of parts, the cause.
    index: SortedStore,
    /// Only under a memory budget, where the index can spill.
    keeps_causes: bool,
    pub len: u64,
    /// What was loaded, if an entry has another value of `dead.letter.replay`.
    pub due: Option<OffsetRanges>,
    replay: String,
    /// The value of `LOSSES_KEY` that marks the current state.
    loss_mark: String,
    pub has_losses: bool,
}

impl LetterStore {
    pub fn load(
        connection: Connection<'_>,
        config: &Config,
        replay: &str,
        budget: Option<&Arc<MemoryBudget>>,
    ) -> Result<LetterStore> {
        Self::read(connection, config, replay, budget, Self::extents(connection, config, false)?)
    }

    /// It is empty if the topic does not exist. `stable`: it ends before any open transaction.
    pub fn extents(
        connection: Connection<'_>,
        config: &Config,
        stable: bool,
    ) -> Result<OffsetRanges> {
        let name = letter_store_topic(&config.application);
        let found = topics::existing_among(connection.cluster, std::iter::once(&name))?;
        connection.list_extents(found.keys().map(|t| TopicPartition::new(&**t, 0)), stable)
    }

    pub fn read(
        connection: Connection<'_>,
        config: &Config,
        replay: &str,
        budget: Option<&Arc<MemoryBudget>>,
        ranges: OffsetRanges,
    ) -> Result<LetterStore> {
        let topic = topics::dead_letter_store(config, letter_store_topic(&config.application));
        let (mut index, exists) = (SortedStore::default(), !ranges.is_empty());
        budget.inspect(|budget| _ = index.set_budget(budget, "of the dead letters"));
        let mut store = LetterStore {
            topic,
            exists,
            index,
            keeps_causes: budget.is_some(),
            len: 0,
            due: None,
            replay: replay.into(),
            loss_mark: format!("state.version={}", state_version(config)),
            has_losses: false,
        };
        let mut is_due = false;
        connection.read(ranges.clone(), |set| {
            for record in set.iter() {
                let Some(id) = record.key.filter(|key| !key.contains(&b'#')) else { continue };
                if id == LOSSES_KEY.as_bytes() {
                    store.has_losses = record.value == Some(store.loss_mark.as_bytes());
                    continue;
                }
                let entry = record.value.and_then(|v| serde_json::from_slice::<Entry>(v).ok());
                is_due |= entry.as_ref().is_some_and(|entry| entry.replay != replay);
                store.set(id, entry.as_ref().map(|entry| (record.offset, entry)))?;
            }
            Ok(())
        })?;
        store.due = (is_due && store.len > 0 && !replay.is_empty()).then_some(ranges);
        Ok(store)
    }

    /// The offset of a letter, and the number of its parts.
    pub fn get(&self, id: &[u8]) -> Result<Option<(i64, usize)>> {
        let Some(value) = self.index.get(id)? else { return Ok(None) };
        let from = &mut &value[..];
        Ok(Some((rows::take_u64(from)? as i64, rows::take_u64(from)? as usize)))
    }

    /// The record and the cause of one letter.
    pub fn cause(&self) -> Result<Option<String>> {
        let mut cause = None;
        if self.keeps_causes && self.len > 0 {
            self.index.scan_from(&[], &[], &mut |_, value| {
                cause = value
                    .get(2 * size_of::<i64>()..)
                    .map(|text| String::from_utf8_lossy(text).into());
                Ok(false)
            })?;
        }
        Ok(cause)
    }

    fn set(&mut self, id: &[u8], to: Option<(i64, &Entry)>) -> Result<()> {
        self.len = self.len + u64::from(to.is_some()) - u64::from(self.get(id)?.is_some());
        let value = to.map(|(offset, entry)| {
            let mut value = [offset, entry.parts as i64].map(i64::to_be_bytes).concat();
            if self.keeps_causes {
                value.extend(entry.letter.to_string().bytes());
            }
            value
        });
        self.index.apply(id, value.as_deref())
    }

    /// The first record creates the topic. `cause` begins the message of a failure.
    fn create_topic(&mut self, connection: Connection<'_>, cause: &dyn Display) -> Result<()> {
        if !self.exists {
            topics::create(connection.cluster, std::slice::from_ref(&self.topic)).map_err(|e| {
                let topic = &self.topic.name;
                let advice =
                    format!("To keep such records, allow CREATE, READ and WRITE on {topic}");
                Error::new(e.code, format!("{cause}. {advice} ({})", e.message()))
            })?;
            self.exists = true;
        }
        Ok(())
    }

    pub fn mark_losses(&mut self, connection: Connection<'_>, out: &mut Produce<'_>) -> Result<()> {
        self.create_topic(connection, &"records were dropped")?;
        self.write(LOSSES_KEY, Some(self.loss_mark.as_bytes()), out)?;
        self.has_losses = true;
        Ok(())
    }

    /// Adds or replaces a letter.
    pub fn put(
        &mut self,
        connection: Connection<'_>,
        mut entry: Entry,
        out: &mut Produce<'_>,
    ) -> Result<()> {
        self.create_topic(connection, &entry.letter)?;
        let large = Some(entry.letter.to_json()).filter(|json| json.len() > PART_BYTES);
        if large.is_some() {
            entry.letter = entry.letter.truncated();
        }
        entry.parts = self.write_parts(&entry.id, &large.unwrap_or_default(), out)?;
        entry.replay.clone_from(&self.replay);
        let value = serde_json::to_vec(&entry).expect("an entry is plain data");
        self.write(&entry.id, Some(&value), out)?;
        self.set(entry.id.as_bytes(), Some((-1, &entry)))
    }

    pub fn remove(&mut self, id: &str, out: &mut Produce<'_>) -> Result<()> {
        if self.get(id.as_bytes())?.is_none() {
            return Ok(());
        }
        self.write_parts(id, &[], out)?;
        self.write(id, None, out)?;
        self.set(id.as_bytes(), None)
    }

    pub fn remove_if(
        &mut self,
        test: &dyn Fn(&str) -> Result<bool>,
        out: &mut Produce<'_>,
    ) -> Result<()> {
        let mut from = Vec::new();
        loop {
            let mut ids = Vec::new();
            self.index.scan_from(&[], &from, &mut |id, _| {
                ids.push(id.to_vec());
                Ok(ids.len() < REMOVAL_BATCH_IDS)
            })?;
            let Some(last) = ids.last() else { return Ok(()) };
            from = [&last[..], &[0]].concat();
            for id in ids.iter().filter_map(|id| str::from_utf8(id).ok()) {
                if test(id)? {
                    self.remove(id, out)?;
                }
            }
        }
    }

    /// Deletes the parts that no entry followed, because a process without transactions crashed.
    pub fn remove_orphans(&self, rest: EntryAssembler, out: &mut Produce<'_>) -> Result<()> {
        for (id, json) in rest.0 {
            let used = self.get(id.as_bytes())?.map_or(0, |(_, parts)| parts);
            for index in used..json.len().div_ceil(PART_BYTES) {
                self.write(&format!("{id}#{index}"), None, out)?;
            }
        }
        Ok(())
    }

    /// Also deletes the surplus parts of the previous letter with this id.
    fn write_parts(&self, id: &str, json: &[u8], out: &mut Produce<'_>) -> Result<usize> {
        let mut parts = json.chunks(PART_BYTES);
        let (count, before) = (parts.len(), self.get(id.as_bytes())?.map_or(0, |(_, n)| n));
        for index in 0..count.max(before) {
            self.write(&format!("{id}#{index}"), parts.next(), out)?;
        }
        Ok(count)
    }

    fn write(&self, key: &str, value: Option<&[u8]>, out: &mut Produce<'_>) -> Result<()> {
        let record = ProducerRecord::to(&self.topic.name).key(key.as_bytes());
        out(&[ProducerRecord { partition: 0, value, ..record }])
    }
}

/// Turns the topic's records back into whole entries.
#[derive(Default)]
pub struct EntryAssembler(BTreeMap<String, Vec<u8>>);

impl EntryAssembler {
    /// An entry that has been replaced may have lost its parts to compaction, and is then None.
    pub fn push(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) -> Option<Entry> {
        let (key, value) = (std::str::from_utf8(key?).ok()?, value?);
        if let Some((id, index)) = key.split_once('#') {
            let json = self.0.entry(id.to_owned()).or_default();
            json.truncate(if index == "0" { 0 } else { usize::MAX });
            json.extend(value);
            return None;
        }
        let (json, mut entry) = (self.0.remove(key), serde_json::from_slice::<Entry>(value).ok()?);
        if entry.parts > 0 {
            entry.letter = serde_json::from_slice(&json?).ok()?;
        }
        Some(Entry { id: key.to_owned(), ..entry })
    }
}
