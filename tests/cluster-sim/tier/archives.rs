//! Checks each change of the bucket against the history. It parses the objects itself, so it also
//! pins their format.

use super::bucket::{Call, Event, Objects, Operation};
use super::history::{History, Kind, Partition, Record, decode};
use super::points::Point;
use crate::world::Step;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use wellhead_broker::Node;
use wellhead_record::Batches;

/// The default of `wellhead.tier.deleted.retention.ms`.
pub const DELETED_RETENTION_MS: i64 = 7 * 24 * 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct ObjectId {
    manifest: u64,
    nonce: u64,
}

#[derive(Debug, Clone, Deserialize)]
pub struct Entry {
    object: ObjectId,
    offsets: Range<i64>,
    pub bytes: u64,
    /// A chunk's footer, or a page's entries.
    index: Range<usize>,
    pub newest_ms: i64,
    #[serde(default)]
    is_page: bool,
}

#[derive(Default, Deserialize)]
struct Topic {
    id: String,
}

#[derive(Default, Deserialize)]
pub struct Manifest {
    pub number: u64,
    pub leader_epoch: i32,
    topic: Topic,
    pub start: i64,
    pub end: i64,
    entries: Vec<Entry>,
    kept: Vec<Range<u64>>,
    aborted: Vec<Aborted>,
}

#[derive(Deserialize)]
struct Aborted {
    producer_id: i64,
    first: i64,
    last: i64,
}

#[derive(Deserialize)]
struct Footer {
    aborted: Vec<Aborted>,
}

/// One partition's folder.
#[derive(Default)]
pub struct Archive {
    /// The highest so far.
    pub manifest: Manifest,
    /// With those of its pages.
    pub chunks: Vec<Entry>,
    folder: String,
    listed: BTreeSet<ObjectId>,
    /// The chunks that an unclean election has unlisted.
    diverged: BTreeSet<ObjectId>,
    pages: BTreeMap<ObjectId, Vec<Entry>>,
    /// The chunks that match the history in this generation, with their visible records.
    verified: BTreeMap<ObjectId, Vec<Record>>,
    generation: u32,
    /// The highest manifest whose writer may have had the previous generation's records.
    diverged_number: u64,
    /// When its chunks were last listed.
    swept_ms: i64,
}

#[derive(Default)]
pub struct Archives {
    by_folder: BTreeMap<String, Archive>,
    /// By topic id and partition.
    folders: BTreeMap<(String, i32), String>,
    pub marks: Vec<&'static str>,
}

/// What a check sees.
pub struct Scene<'a> {
    pub history: &'a History,
    pub nodes: &'a [Option<&'a Arc<Node>>],
    pub now_ms: i64,
}

impl Archives {
    pub fn of(&self, partition: &Partition) -> Option<&Archive> {
        let key = (partition.topic_id.to_string(), partition.name.1);
        self.by_folder.get(self.folders.get(&key)?)
    }

    /// The manifests so far may list records that the partition has just lost.
    pub fn note_divergence(&mut self, partition: &Partition) {
        let folder = self.of(partition).map(|archive| archive.folder.clone());
        if let Some(archive) = folder.and_then(|folder| self.by_folder.get_mut(&folder)) {
            archive.diverged_number = archive.manifest.number;
        }
    }

    pub fn on_event(&mut self, scene: &Scene, objects: &Objects, event: &Event) -> Step {
        let (Event::Sent(call) | Event::Applied(call)) = event;
        if let (Event::Applied(_), Operation::Create(content)) = (event, &call.operation)
            && call.name.contains("/points/")
        {
            self.marks.push("restore points");
            return parse::<Point>(content)?.check(scene.history);
        }

        let Some((folder, index, kind, name)) = split(&call.name) else { return Ok(()) };
        let archive = self.by_folder.entry(folder.to_owned()).or_default();
        let topic = archive.manifest.topic.id.clone();
        let partition = || {
            let mut all = scene.history.partitions.values();
            all.find(|p| p.name.1 == index && p.topic_id.to_string() == topic)
        };
        let checked = match (event, &call.operation, kind) {
            (Event::Sent(_), Operation::Create(_), "data") => {
                partition().map_or(Ok(()), |partition| check_durable(scene, partition, call))
            }
            (Event::Sent(_), ..) => Ok(()),
            (_, Operation::Create(content), "manifests") => {
                let next: Manifest = parse(content)?;
                if topic.is_empty() {
                    self.folders.insert((next.topic.id.clone(), index), folder.to_owned());
                    (archive.folder, archive.manifest) = (folder.to_owned(), next);
                    Ok(())
                } else if next.number > archive.manifest.number {
                    archive.commit(next, objects, partition(), &mut self.marks)
                } else {
                    self.marks.push("manifest numbers created again");
                    Ok(())
                }
            }
            (_, Operation::List, "data") => {
                archive.swept_ms = scene.now_ms;
                Ok(())
            }
            (_, Operation::Delete, _) => archive.check_deletion(scene.history, kind, name),
            _ => Ok(()),
        };
        checked.map_err(|e| {
            let owner = partition().map_or("a deleted topic".into(), |p| p.name.to_string());
            format!("{e} (machine {}, {owner}, {})", call.slot, call.name)
        })
    }

    /// An object of a deleted topic.
    pub fn remnant<'a>(&self, history: &History, objects: &'a Objects) -> Option<&'a String> {
        objects.keys().find(|name| {
            let archive = split(name).and_then(|(folder, ..)| self.by_folder.get(folder));
            archive.is_some_and(|a| history.deleted_topics.contains_key(&a.manifest.topic.id))
        })
    }
}

impl Archive {
    fn commit(
        &mut self,
        next: Manifest,
        objects: &Objects,
        partition: Option<&Partition>,
        marks: &mut Vec<&'static str>,
    ) -> Step {
        let previous = std::mem::replace(&mut self.manifest, next);
        if self.manifest.leader_epoch < previous.leader_epoch {
            return Err(format!(
                "R-FENCE leader epoch {} has committed after {}",
                self.manifest.leader_epoch, previous.leader_epoch
            ));
        }

        let previous_chunks = std::mem::take(&mut self.chunks);
        self.list(objects, marks)?;
        let Manifest { start, end, .. } = self.manifest;
        let follow = |at, chunk: &Entry| (chunk.offsets.start == at).then_some(chunk.offsets.end);
        if self.chunks.iter().try_fold(start, follow) != Some(end) {
            return Err(format!("R-ARCHIVE the chunks do not cover {start}..{end}"));
        }

        let Some(partition) = partition else { return Ok(()) };
        if std::mem::replace(&mut self.generation, partition.generation) != partition.generation {
            self.verified.clear();
        }
        if end < previous.end && previous.number == self.diverged_number {
            marks.push("archives cut after an unclean election");
            let cut = previous_chunks.iter().filter(|chunk| chunk.offsets.end > end);
            self.diverged.extend(cut.map(|chunk| chunk.object));
        }

        if !self.chunks.is_empty() && start > partition.deletable {
            return Err(format!(
                "R-KEEP the archive starts at {start}, but only {} may be deleted",
                partition.deletable
            ));
        }
        if !self.chunks.is_empty() && start < partition.deleted.0 {
            return Err(format!("R-GONE the archive starts at {start}: {:?}", partition.deleted));
        }

        for chunk in &self.chunks {
            if !self.verified.contains_key(&chunk.object) {
                let content = self.content(objects, chunk.object)?;
                let records = check_chunk(partition, chunk, content)
                    .map_err(|e| format!("R-ARCHIVE the chunk of {:?} has {e}", chunk.offsets))?;
                self.verified.insert(chunk.object, records);
            }
        }

        if !partition.policy.is_compacted {
            return Ok(());
        }
        if previous_chunks.last().is_some_and(|last| !self.listed.contains(&last.object)) {
            marks.push("compacted archives rewritten");
        }
        self.check_table(partition)
    }

    /// Finds the manifest's chunks, and checks that its new objects exist.
    fn list(&mut self, objects: &Objects, marks: &mut Vec<&'static str>) -> Step {
        let previous = std::mem::take(&mut self.listed);
        for entry in &self.manifest.entries {
            self.listed.insert(entry.object);
            if !entry.is_page {
                self.chunks.push(entry.clone());
                continue;
            }
            if !self.pages.contains_key(&entry.object) {
                marks.push("pages of chunks");
                let content = self.content(objects, entry.object)?;
                self.pages.insert(entry.object, parse(&content[entry.index.clone()])?);
            }
            self.chunks.extend_from_slice(&self.pages[&entry.object]);
        }
        self.listed.extend(self.chunks.iter().map(|chunk| chunk.object));
        self.listed.difference(&previous).try_for_each(|id| self.content(objects, *id).map(drop))
    }

    fn content<'a>(&self, objects: &'a Objects, id: ObjectId) -> Step<&'a [u8]> {
        let name = format!("{}/data/{:012}-{:016x}", self.folder, id.manifest, id.nonce);
        let object = objects.get(&name).ok_or(format!("R-LISTED {name} does not exist"))?;
        Ok(&object.content)
    }

    /// Each key that has not changed since the archive's end must have its last value there.
    fn check_table(&self, partition: &Partition) -> Step {
        let (mut archived, mut committed) = (BTreeMap::new(), BTreeMap::new());
        for chunk in &self.chunks {
            let records = self.verified[&chunk.object].iter();
            archived
                .extend(records.filter(|r| chunk.offsets.contains(&r.offset)).map(|r| (r.key, r)));
        }
        for batch in partition.batches.iter().filter(|batch| batch.kind != Kind::Aborted) {
            let is_decided = batch.kind != Kind::Open;
            committed.extend(batch.records.iter().map(|r| (r.key, is_decided.then_some(r))));
        }
        for last in committed.into_values().flatten() {
            let found = archived.get(&last.key).copied();
            if (partition.deletable..self.manifest.end).contains(&last.offset)
                && found.map_or(!last.is_tombstone, |found| found != last)
            {
                return Err(format!("R-TABLE the archive has {found:?} in place of {last:?}"));
            }
        }
        Ok(())
    }

    fn check_deletion(&self, history: &History, kind: &str, name: &str) -> Step {
        let is_needed = match kind {
            "manifests" => name.parse() == Ok(self.manifest.number),
            _ => object_id(name)
                .is_some_and(|id| self.listed.contains(&id) || self.diverged.contains(&id)),
        };
        let deleted_ms = history.deleted_topics.get(&self.manifest.topic.id);
        if is_needed && deleted_ms.is_none_or(|ms| history.wall_ms - ms < DELETED_RETENTION_MS) {
            return Err(format!(
                "R-LISTED an object of manifest {} is deleted",
                self.manifest.number
            ));
        }
        Ok(())
    }

    /// An object that nothing lists. A late write or a deposed leader's may follow the last sweep,
    /// and then stays until the next leader's.
    pub fn leak<'a>(&self, objects: &'a Objects, leader: usize) -> Option<&'a str> {
        let prefix = format!("{}/data/", self.folder);
        let all = objects.range(prefix.clone()..);
        let mut all = all.map_while(|(name, object)| Some((name.strip_prefix(&prefix)?, object)));
        let leak = all.find(|(name, object)| {
            let Some(id) = object_id(name) else { return true };
            let was_listed = self.verified.contains_key(&id) || self.pages.contains_key(&id);
            let was_missed = !was_listed
                && (object.created_ms >= self.swept_ms || id.manifest > self.manifest.number)
                && (object.is_late || object.slot != leader);
            !self.listed.contains(&id)
                && !self.manifest.kept.iter().any(|kept| kept.contains(&id.manifest))
                && !was_missed
        });
        leak.map(|(name, _)| name)
    }

    pub fn manifests(&self, objects: &Objects) -> usize {
        let prefix = format!("{}/manifests/", self.folder);
        objects.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix)).count()
    }
}

/// The offsets of the archive in `folder`, and its committed records, as of manifest `number`.
pub fn read(objects: &Objects, folder: &str, number: u64) -> Step<(Range<i64>, Vec<Record>)> {
    let name = format!("{folder}/manifests/{number:012}");
    let manifest = parse(&objects.get(&name).ok_or(format!("{name} does not exist"))?.content)?;
    let mut archive = Archive { folder: folder.to_owned(), manifest, ..Archive::default() };
    archive.list(objects, &mut Vec::new())?;

    let mut records = Vec::new();
    for chunk in &archive.chunks {
        let content = archive.content(objects, chunk.object)?;
        let footer: Footer = parse(&content[chunk.index.clone()])?;
        for batch in decode(&content[..chunk.bytes as usize])? {
            let mut aborted = footer.aborted.iter().chain(&archive.manifest.aborted);
            let includes = |a: &Aborted| {
                a.producer_id == batch.producer_id
                    && (a.first..=a.last).contains(&batch.offsets.start)
            };
            if batch.kind == Kind::Plain || !aborted.any(includes) {
                records.extend(batch.records.iter().filter(|r| chunk.offsets.contains(&r.offset)));
            }
        }
    }
    Ok((archive.manifest.start..archive.manifest.end, records))
}

/// The topic's id, the partition and the folder of each archive that a call creates.
pub fn created(call: &Call) -> Option<(String, i32, String)> {
    let (Operation::Create(content), (folder, index, "manifests", _)) =
        (&call.operation, split(&call.name)?)
    else {
        return None;
    };
    let manifest: Manifest = parse(content).ok()?;
    (manifest.number == 0).then(|| (manifest.topic.id, index, folder.to_owned()))
}

/// Returns the records that a `read_committed` consumer gets.
fn check_chunk(partition: &Partition, chunk: &Entry, content: &[u8]) -> Step<Vec<Record>> {
    let mut batches = decode(&content[..chunk.bytes as usize])?;
    let footer: Footer = parse(&content[chunk.index.clone()])?;
    batches.retain(|b| b.offsets.end > chunk.offsets.start && b.offsets.start < chunk.offsets.end);
    if !partition.policy.is_compacted {
        partition.compare(chunk.offsets.start, &batches)?;
        if batches.last().map(|batch| batch.offsets.end) < Some(chunk.offsets.end) {
            return Err("too few batches".into());
        }
    }
    let mut visible = Vec::new();
    for batch in batches.iter().filter(|batch| !batch.records.is_empty()) {
        // Compaction can remove a record in the step that commits it.
        let Some(known) = partition.within(batch.offsets.clone()).first() else { continue };
        let is_listed = footer.aborted.iter().any(|a| {
            a.producer_id == batch.producer_id && (a.first..a.last).contains(&batch.offsets.start)
        });
        if !known.agrees(is_listed)
            || batch.records.iter().any(|record| !known.records.contains(record))
        {
            return Err(format!("{batch:?}, listed as aborted: {is_listed}, for {known:?}"));
        }
        visible.extend(batch.records.iter().filter(|_| !is_listed));
    }
    Ok(visible)
}

/// A chunk's records must be durable on its writer's disk before it is sent.
fn check_durable(scene: &Scene, partition: &Partition, call: &Call) -> Step {
    let batches = call.chunk().into_iter().flat_map(|c| Batches::new(c).map_while(Result::ok));
    let Some(last) = batches.last().map(|batch| batch.last_offset()) else { return Ok(()) };
    let replica =
        scene.nodes[call.slot].and_then(|n| n.partitions.get(partition.topic_id, partition.name.1));
    match replica.filter(|r| r.leader_state().is_leader()).and_then(|r| r.log.ends().ok()) {
        Some(ends) if ends.durable <= last => {
            Err(format!("R-DURABLE offset {last} is uploaded, but the log has {ends:?}"))
        }
        _ => Ok(()),
    }
}

/// The partition's folder and index, the subfolder, and the name within it.
fn split(path: &str) -> Option<(&str, i32, &str, &str)> {
    let mut parts = path.splitn(5, '/');
    let (cluster, archive, index) = (parts.next()?, parts.next()?, parts.next()?);
    let folder = &path[..cluster.len() + archive.len() + index.len() + 2];
    Some((folder, index.parse().ok()?, parts.next()?, parts.next().unwrap_or_default()))
}

fn object_id(name: &str) -> Option<ObjectId> {
    let (manifest, nonce) = name.split_once('-')?;
    Some(ObjectId { manifest: manifest.parse().ok()?, nonce: u64::from_str_radix(nonce, 16).ok()? })
}

pub fn parse<T: DeserializeOwned>(content: &[u8]) -> Step<T> {
    let json = content.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default();
    serde_json::from_slice(json).map_err(|e| format!("R-ARCHIVE invalid JSON: {e}"))
}
