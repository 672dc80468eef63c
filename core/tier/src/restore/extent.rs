//! Finds the part of a partition's archive that a restore takes.

use super::patiently;
use super::points::PartitionCut;
use super::verify::Damage;
use crate::archive::Archive;
use crate::arrival::arrival_ms;
use crate::chunk::{has_data, is_aborted, max_timestamp};
use crate::codec::{Intact, unavailable};
use crate::manifest::{Entry, Manifest};
use crate::store::Store;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Result, TopicId};
use wellhead_record::Batches;

/// What a restore wants of a partition. The default is the whole archive.
#[derive(Debug, Clone, Copy, Default)]
pub struct Goal {
    /// End before the first batch that arrived later. For a time before arrivals were recorded, the
    /// timestamps decide.
    pub until_ms: Option<i64>,
    /// The restore point. Its records are taken whatever `until_ms` says.
    pub cut: Option<PartitionCut>,
    /// Take nothing beyond the point. Otherwise end at the first later transaction, whose other
    /// partitions may be missing.
    pub ends_at_cut: bool,
    /// The records that were deleted after the point are needed too.
    pub needs_start: bool,
    /// Go on without what is missing or damaged.
    pub salvages: bool,
}

/// The records of one partition that are to be restored. The default has none.
#[derive(Default)]
pub struct Extent {
    pub(super) source: Option<(Arc<Archive>, Arc<Manifest>)>,
    pub offsets: Range<i64>,
    /// The highest leader epoch that the archive knows.
    pub leader_epoch: i32,
    /// It has what the partition had at the restore point.
    pub has_cut: bool,
    /// It would not, if the archive were compacted beyond this offset.
    pub(super) compaction_limit: i64,
    /// The archive has committed or undecided records after it.
    pub omits_records: bool,
    /// It lacks erased records, and ends before their marker.
    pub omits_erasure: bool,
    /// The timestamps, and not the arrivals, have decided where it ends.
    pub is_cut_by_timestamp: bool,
    /// What [`Self::verify`] has found. A copy that salvages leaves these offsets empty.
    pub damage: Vec<Damage>,
    pub(super) salvages: bool,
    /// The number of the archive's current manifest, when it was chosen.
    pub(super) current_number: Option<u64>,
    /// Chunks and pages, oldest first.
    parts: Vec<Part>,
}

struct Part {
    bytes: u64,
    max_timestamp: i64,
    /// The time from which retention counts.
    newest_ms: i64,
}

impl Extent {
    /// One without records.
    pub fn empty(has_cut: bool) -> Extent {
        Extent { has_cut, ..Extent::default() }
    }

    pub async fn of(store: &Arc<Store>, id: TopicId, partition: i32, goal: Goal) -> Result<Extent> {
        let archive = Archive::unobserved(store, id, partition);
        let (current, mut damage) = match patiently(|| archive.try_load()).await? {
            Ok(current) => (Some(current), None),
            Err(error) if goal.salvages => (older_manifest(&archive).await?, Some(error)),
            Err(error) => return Err(error),
        };

        let mut extent = match &current {
            Some(current) => Extent::within(&archive, current.clone(), goal).await?,
            None => Extent::default(),
        };
        // A rewrite or a purge has passed the point, whose own manifest may still exist.
        if let Some(cut) = goal.cut.filter(|_| !extent.has_cut)
            && let Some(Ok(pinned)) = patiently(|| archive.read_manifest(cut.manifest)).await?
        {
            let earlier = Extent::within(&archive, Arc::new(pinned), goal).await?;
            if earlier.has_cut {
                extent = Extent { leader_epoch: extent.leader_epoch, ..earlier };
            }
        }

        let last_erasure = current.as_ref().and_then(|manifest| manifest.last_erasure);
        extent.omits_erasure = last_erasure.is_some_and(|marker| marker >= extent.offsets.end);

        // An earlier manifest must not pass for the newest.
        let lacks_end = |cut: &PartitionCut| current.as_ref().is_some_and(|m| m.end < cut.end);
        if let Some(cut) = goal.cut.filter(|cut| !extent.has_cut && lacks_end(cut)) {
            let error = unavailable(format!(
                "the manifest {} of {}, with the offsets up to {}, is missing. Put it back",
                cut.manifest,
                archive.path(),
                cut.end
            ));
            if !goal.salvages {
                return Err(error);
            }
            damage.get_or_insert(error);
        }

        let end = extent.offsets.end;
        extent.current_number = current.as_ref().map(|current| current.number);
        extent.omits_records = current.is_some_and(|current| current.data_end > Some(end));
        extent.damage.extend(damage.map(|error| Damage { offsets: end..end, error }));
        Ok(extent)
    }

    async fn within(archive: &Arc<Archive>, manifest: Arc<Manifest>, goal: Goal) -> Result<Extent> {
        let is_cut_by_timestamp = goal.until_ms.is_some_and(|until_ms| {
            manifest.observed_since_ms.is_none_or(|since_ms| until_ms < since_ms)
        });
        let mut extent = Extent {
            source: Some((archive.clone(), manifest.clone())),
            offsets: manifest.start..manifest.end,
            leader_epoch: manifest.leader_epoch.max(manifest.epoch_of(i64::MAX)),
            is_cut_by_timestamp,
            salvages: goal.salvages,
            ..Extent::default()
        };

        let mut pending: Vec<Entry> = manifest.entries.iter().rev().cloned().collect();
        while let Some(entry) = pending.pop().filter(|e| e.offsets.start < extent.offsets.end) {
            if goal.ends_at_cut && goal.cut.is_some_and(|cut| cut.end <= entry.offsets.start) {
                extent.offsets.end = entry.offsets.start;
                break;
            }
            let examined = if extent.takes_whole(&entry, goal) {
                let Entry { bytes, max_timestamp, newest_ms, .. } = entry;
                extent.parts.push(Part { bytes, max_timestamp, newest_ms });
                Ok(())
            } else if entry.is_page {
                let chunks = patiently(|| archive.try_get_page(&entry)).await?;
                chunks.map(|chunks| pending.extend(chunks.into_iter().rev()))
            } else {
                extent.cut_chunk(archive, &entry, goal).await?
            };
            match examined {
                Ok(()) => {}
                // What it had beyond the point is unknown.
                Err(error) if goal.salvages => {
                    let end = goal.cut.map_or(0, |cut| cut.end).max(entry.offsets.start);
                    extent.offsets.end = end.min(extent.offsets.end);
                    extent.damage.push(Damage { offsets: end..end, error });
                }
                Err(error) => return Err(error),
            }
        }

        let unstable_from = goal.cut.and_then(|cut| cut.unstable_from);
        extent.compaction_limit = extent.offsets.end.min(unstable_from.unwrap_or(i64::MAX));
        // Release 0.4 records no points, so one that precedes its manifest is outdated.
        extent.has_cut = goal.cut.is_some_and(|cut| {
            cut.end <= extent.offsets.end
                && manifest.compacted_to <= extent.compaction_limit
                && (!goal.needs_start || manifest.start <= cut.start)
                && (manifest.observed_since_ms.is_some() || manifest.number <= cut.manifest)
        });
        Ok(extent)
    }

    fn takes_whole(&self, entry: &Entry, goal: Goal) -> bool {
        let arrived_ms = entry.arrived_ms.filter(|_| !self.is_cut_by_timestamp);
        let is_in_time =
            goal.until_ms.is_none_or(|ms| arrived_ms.unwrap_or(entry.max_timestamp) <= ms);
        match goal.cut {
            Some(cut) if entry.offsets.end <= cut.end => true,
            Some(_) => is_in_time && entry.is_plain && !goal.ends_at_cut,
            None => is_in_time,
        }
    }

    /// Takes a chunk's batches up to the first unwanted one, which then is the extent's end.
    async fn cut_chunk(
        &mut self,
        archive: &Archive,
        chunk: &Entry,
        goal: Goal,
    ) -> Result<Intact<()>> {
        let _memory = archive.store.reserve_upload(chunk.index.end).await;
        let (batches, footer) = match patiently(|| archive.try_read_chunk(chunk)).await? {
            Ok(content) => content,
            Err(damage) => return Ok(Err(damage)),
        };

        let (Range { start, end }, mut bytes, mut last_ms) = (chunk.offsets.clone(), 0, -1);
        let all = Batches::new(&batches).map_while(Result::ok);
        for batch in all.filter(|batch| batch.last_offset() >= start && batch.base_offset() < end) {
            let timestamp = if has_data(&batch) { max_timestamp(&batch) } else { -1 };
            let has_arrivals = chunk.arrived_ms.is_some() && !self.is_cut_by_timestamp;
            let ms = if has_arrivals { arrival_ms(&batch, &footer.arrivals) } else { timestamp };
            let is_in_time = goal.until_ms.is_none_or(|until_ms| ms <= until_ms);
            let is_wanted = match goal.cut {
                Some(cut) if batch.last_offset() < cut.end => true,
                Some(_) if goal.ends_at_cut => false,
                Some(_) if batch.is_transactional() => {
                    is_in_time && is_aborted(&batch, &footer.aborted)
                }
                _ => is_in_time,
            };
            if !is_wanted {
                // Compaction may have left a gap around the point.
                let at_cut = goal.cut.filter(|_| goal.ends_at_cut).map(|cut| cut.end);
                self.offsets.end = at_cut.unwrap_or(i64::MAX).min(batch.base_offset()).max(start);
                break;
            }
            (bytes, last_ms) = (bytes + batch.len() as u64, last_ms.max(timestamp));
        }

        // The retention of a query's output counts from its upload, not from its timestamps.
        let counts_from_upload = last_ms < 0 || chunk.newest_ms > chunk.max_timestamp;
        let newest_ms = if counts_from_upload { chunk.newest_ms } else { last_ms };
        self.parts.push(Part { bytes, max_timestamp: last_ms, newest_ms });
        Ok(Ok(()))
    }

    /// When its manifest was written.
    pub fn committed_ms(&self) -> Option<i64> {
        Some(self.source.as_ref()?.1.committed_ms)
    }

    /// When the archive's leaders began to record arrivals.
    pub fn observed_since_ms(&self) -> Option<i64> {
        self.source.as_ref()?.1.observed_since_ms
    }

    /// Whether it has all that the partition had at the restore point.
    pub fn is_exact(&self) -> bool {
        self.has_cut && (!self.salvages || self.damage.is_empty())
    }

    pub fn bytes(&self) -> u64 {
        self.parts.iter().fold(0, |sum, part| sum.saturating_add(part.bytes))
    }

    /// The largest timestamp of a record.
    pub fn last_ms(&self) -> Option<i64> {
        self.parts.iter().map(|part| part.max_timestamp).max().filter(|ms| *ms >= 0)
    }

    /// About how much retention deletes at once, if it keeps what is newer than `before_ms`, and
    /// at most `bytes_max`.
    pub fn expired_bytes(&self, before_ms: i64, bytes_max: u64) -> u64 {
        let (total, mut expired) = (self.bytes(), 0_u64);
        for part in &self.parts {
            let next = expired.saturating_add(part.bytes);
            if part.newest_ms >= before_ms && total - next < bytes_max {
                break;
            }
            expired = next;
        }
        expired
    }
}

/// The newest manifest that is intact.
async fn older_manifest(archive: &Archive) -> Result<Option<Arc<Manifest>>> {
    for number in patiently(|| archive.manifest_numbers()).await?.into_iter().rev() {
        if let Some(Ok(manifest)) = patiently(|| archive.read_manifest(number)).await? {
            return Ok(Some(Arc::new(manifest)));
        }
    }
    Ok(None)
}
