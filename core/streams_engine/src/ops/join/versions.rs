//! The recent versions of a temporal join's table rows (Kafka Streams' versioned store, KIP-889).
//!
//! Under a memory budget, a key with very many versions moves its older ones to *segments*, which
//! are paged one at a time. A call that needs a segment that is on disk returns its id instead.
//!
//! Release 0.3 cannot read segments. So until the store spills, only a key beyond an eighth of the
//! budget gets them.

use crate::state::OnKey;
use crate::state::rows::{self, put_bytes, put_optional, take_bytes, take_i64, take_u64};
use std::collections::{BTreeSet, HashMap, HashSet};
use wellhead_base::Result;

/// The first byte of the changelog key of a table key's versions, and of a segment.
pub(crate) const KEY_ENTRY: u8 = 1;
pub(crate) const SEGMENT_ENTRY: u8 = 3;
/// Takes the place of a version's presence byte, before the id of a segment.
pub(crate) const SEGMENT_TAG: u8 = 2;
/// The memory of a version beside its row.
const VERSION_BYTES: usize = 112;

/// A table row and the time from which it is valid. None is a deletion.
type Version = (i64, Option<Vec<u8>>);

/// The id of a segment that is not in memory.
pub(super) struct Unloaded(pub u64);

/// In the order of their times.
#[derive(Default)]
struct VersionList {
    all: Vec<Version>,
    bytes: usize,
}

#[derive(Default)]
struct KeyVersions {
    /// The first time and the id of each segment. They precede `latest`, which is never empty.
    segments: Vec<(i64, u64)>,
    latest: VersionList,
}

#[derive(Default)]
pub(super) struct TableVersions {
    keys: HashMap<Vec<u8>, KeyVersions>,
    segments: HashMap<u64, VersionList>,
    /// The time and key of each latest version and each segment, for expiry.
    recent: BTreeSet<(i64, Vec<u8>)>,
    dirty_keys: HashSet<Vec<u8>>,
    dirty_segments: BTreeSet<u64>,
    /// None: the store is not paged.
    pub limits: Option<VersionLimits>,
}

#[derive(Clone, Copy)]
pub(super) struct VersionLimits {
    /// The size at which a key gets segments.
    pub key_bytes_max: usize,
    pub segment_bytes: usize,
}

impl TableVersions {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains_key(key)
    }

    /// The row of a key at a time. None if the key has no versions.
    pub fn row_at(&self, key: &[u8], time: i64) -> Option<Result<Option<&[u8]>, Unloaded>> {
        let versions = self.keys.get(key)?;
        let list = match versions.segment_at(time).map(|at| versions.segments[at].1) {
            Some(id) => self.segments.get(&id).ok_or(Unloaded(id)),
            None => Ok(&versions.latest),
        };
        Some(list.map(|list| list.all[..list.count_until(time)].last()?.1.as_deref()))
    }

    /// Adds a version. `last_id` numbers new segments.
    pub fn insert(
        &mut self,
        key: &[u8],
        (time, row): (i64, Option<&[u8]>),
        last_id: &mut u64,
    ) -> Result<(), Unloaded> {
        let versions = self.keys.entry(key.to_vec()).or_default();
        let at = versions.segment_at(time);
        let list = match at.map(|at| versions.segments[at].1) {
            Some(id) => self.segments.get_mut(&id).ok_or(Unloaded(id))?,
            None => &mut versions.latest,
        };
        list.insert((time, row.map(<[u8]>::to_vec)));
        let bytes = list.bytes;
        if let Some((first, id)) = at.map(|at| &mut versions.segments[at]) {
            *first = time.min(*first);
            self.dirty_segments.insert(*id);
        }
        self.dirty_keys.insert(key.to_vec());
        if let Some(VersionLimits { key_bytes_max, segment_bytes }) = self.limits
            && bytes > if versions.segments.is_empty() { key_bytes_max } else { 2 * segment_bytes }
        {
            self.split(key, at, segment_bytes, last_id);
        }
        Ok(())
    }

    /// Has `pop_expired` return the key once the horizon reaches the time of a new version.
    pub fn watch(&mut self, key: &[u8], time: i64) {
        if self.keys[key].segment_at(time).is_none() {
            self.recent.insert((time, key.to_vec()));
        }
    }

    /// A key that may have versions to `prune`.
    pub fn pop_expired(&mut self, horizon: i64) -> Option<Vec<u8>> {
        self.recent.first().filter(|(time, _)| *time <= horizon)?;
        self.recent.pop_first().map(|(_, key)| key)
    }

    /// Drops a key's versions that were replaced before the horizon. `current` is the table's row.
    pub fn prune(&mut self, key: &[u8], horizon: i64, current: Option<&[u8]>) {
        let Some(versions) = self.keys.get_mut(key) else { return };
        self.dirty_keys.insert(key.to_vec());
        let first_needed = versions.segment_at(horizon).unwrap_or(versions.segments.len());
        for (_, id) in versions.segments.drain(..first_needed) {
            self.segments.remove(&id);
            self.dirty_segments.insert(id);
        }
        let latest = &mut versions.latest;
        latest.remove_first(latest.count_until(horizon).saturating_sub(1));
        // Keep the last version only if it differs from the table, as after out-of-order updates.
        if let [(from, row)] = &latest.all[..]
            && *from <= horizon
            && row.as_deref() == current
        {
            self.keys.remove(key);
        }
    }

    /// Moves all but the end of a segment, or of the latest versions, to new segments.
    fn split(&mut self, key: &[u8], at: Option<usize>, segment_bytes: usize, last_id: &mut u64) {
        let versions = self.keys.get_mut(key).expect("the key has versions");
        let list = match at {
            Some(at) => self.segments.get_mut(&versions.segments[at].1).expect("it is loaded"),
            None => &mut versions.latest,
        };
        let mut parts = Vec::new();
        for version in std::mem::take(list).all {
            if list.bytes > segment_bytes {
                parts.push(std::mem::take(list));
            }
            self.recent.remove(&(version.0, key.to_vec()));
            list.insert(version);
        }
        let watched = list.all.iter().take(if at.is_some() { 1 } else { usize::MAX });
        self.recent.extend(watched.map(|(time, _)| (*time, key.to_vec())));
        if let Some(at) = at {
            versions.segments[at].0 = list.all[0].0;
        }
        for (index, part) in (at.unwrap_or(versions.segments.len())..).zip(parts) {
            *last_id += 1;
            versions.segments.insert(index, (part.all[0].0, *last_id));
            self.recent.insert((part.all[0].0, key.to_vec()));
            self.dirty_segments.insert(*last_id);
            self.segments.insert(*last_id, part);
        }
    }

    pub fn drain(&mut self, each: &mut OnKey<'_>) {
        for id in std::mem::take(&mut self.dirty_segments) {
            each(&segment_key(id), self.segments.get(&id).map(|list| list.encode(&[])).as_deref());
        }
        for key in std::mem::take(&mut self.dirty_keys) {
            let value = self.keys.get(&key).map(|v| v.latest.encode(&v.segments));
            each(&[&[KEY_ENTRY][..], &key].concat(), value.as_deref());
        }
    }

    pub fn restore_key(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        for time in self.keys.remove(key).iter().flat_map(KeyVersions::times) {
            self.recent.remove(&(time, key.to_vec()));
        }
        if let Some(versions) = value.map(KeyVersions::decode).transpose()? {
            self.recent.extend(versions.times().map(|time| (time, key.to_vec())));
            self.keys.insert(key.to_vec(), versions);
        }
        Ok(())
    }

    pub fn restore_segment(&mut self, id: u64, value: Option<&[u8]>) -> Result<()> {
        match value {
            Some(value) => self.segments.insert(id, KeyVersions::decode(value)?.latest),
            None => self.segments.remove(&id),
        };
        Ok(())
    }

    pub fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        for (id, list) in &self.segments {
            each(&segment_key(*id), &list.encode(&[]));
        }
        for (key, versions) in &self.keys {
            each(&[&[KEY_ENTRY][..], key].concat(), &versions.latest.encode(&versions.segments));
        }
    }

    pub fn clear(&mut self) {
        *self = TableVersions { limits: self.limits, ..TableVersions::default() };
    }

    pub fn bytes(&self) -> usize {
        let of_key = |(key, versions): (&Vec<u8>, &KeyVersions)| {
            key.len() * 2 + 256 + versions.segments.len() * VERSION_BYTES + versions.latest.bytes
        };
        self.keys.iter().map(of_key).sum::<usize>()
            + self.segments.values().map(|list| list.bytes).sum::<usize>()
            + (self.dirty_keys.len() + self.dirty_segments.len()) * 80
    }
}

impl KeyVersions {
    /// The index of the segment to which a time belongs. None: it belongs to `latest`.
    fn segment_at(&self, time: i64) -> Option<usize> {
        let is_earlier = !self.segments.is_empty() && time < self.latest.all[0].0;
        is_earlier.then(|| self.segments.partition_point(|(first, _)| *first <= time).max(1) - 1)
    }

    fn times(&self) -> impl Iterator<Item = i64> {
        let firsts = self.segments.iter().map(|(time, _)| *time);
        firsts.chain(self.latest.all.iter().map(|(time, _)| *time))
    }

    fn decode(mut from: &[u8]) -> Result<KeyVersions> {
        let mut versions = KeyVersions::default();
        while !from.is_empty() {
            let time = take_i64(&mut from)?;
            if let Some(rest) = from.strip_prefix(&[SEGMENT_TAG]) {
                from = rest;
                versions.segments.push((time, take_u64(&mut take_bytes(&mut from)?)?));
            } else {
                versions.latest.insert((time, rows::take_optional(&mut from)?.map(Vec::from)));
            }
        }
        if versions.latest.all.is_empty() { Err(rows::corrupt_row()) } else { Ok(versions) }
    }
}

impl VersionList {
    fn count_until(&self, time: i64) -> usize {
        self.all.partition_point(|(from, _)| *from <= time)
    }

    fn insert(&mut self, version: Version) {
        self.bytes += version_bytes(&version);
        self.all.insert(self.count_until(version.0), version);
    }

    fn remove_first(&mut self, count: usize) {
        self.bytes -= self.all.drain(..count).map(|version| version_bytes(&version)).sum::<usize>();
    }

    fn encode(&self, segments: &[(i64, u64)]) -> Vec<u8> {
        let mut out = Vec::new();
        for (time, id) in segments {
            out.extend_from_slice(&time.to_be_bytes());
            out.push(SEGMENT_TAG);
            put_bytes(&mut out, &id.to_be_bytes());
        }
        for (time, row) in &self.all {
            out.extend_from_slice(&time.to_be_bytes());
            put_optional(&mut out, row.as_deref());
        }
        out
    }
}

pub(super) fn segment_key(id: u64) -> Vec<u8> {
    [&[SEGMENT_ENTRY][..], &id.to_be_bytes()].concat()
}

fn version_bytes((_, row): &Version) -> usize {
    row.as_ref().map_or(0, Vec::len) + VERSION_BYTES
}
