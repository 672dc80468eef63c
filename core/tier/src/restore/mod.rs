//! Restores: the restore points, the part of an archive that a restore takes, its verification, its
//! copy, and its download into a log.

mod batches;
mod catch_up;
mod copy;
mod download;
mod extent;
mod points;
mod snapshots;
mod verify;

pub use batches::{RecordEdit, RecordEditor};
pub use catch_up::CatchUp;
pub use copy::CopyTarget;
pub use extent::{Extent, Goal};
pub use points::{PartitionCut, Points, RestorePoint, TopicCut};
pub use snapshots::Snapshots;
pub use verify::Damage;

use crate::archive::Archive;
use crate::chunk::{Block, Footer};
use crate::codec::{Intact, damaged};
use crate::manifest::{Entry, Manifest};
use crate::store::Store;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Result, TopicId};
use wellhead_record::crc32c;

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(8);
/// For a download into a log, which its caller repeats.
const RETRY_LIMIT: Duration = Duration::from_secs(12);
const OUTAGE_MAX: Duration = Duration::from_secs(300);

impl Archive {
    /// The manifest of the first partition, which describes the topic. None if there is none.
    pub async fn find(store: &Arc<Store>, id: TopicId) -> Result<Option<Arc<Manifest>>> {
        let archive = Archive::unobserved(store, id, 0);
        if archive.manifest_numbers().await?.is_empty() {
            return Ok(None);
        }
        archive.load().await.map(Some)
    }

    /// The number of partitions that have a folder.
    pub async fn count_partitions(store: &Store, id: TopicId) -> Result<usize> {
        let names = store.list(&id.to_string()).await?;
        Ok(names.iter().filter(|name| name.parse::<u32>().is_ok()).count())
    }

    /// An archive for which no reader waits.
    pub fn unobserved(store: &Arc<Store>, id: TopicId, partition: i32) -> Arc<Archive> {
        Archive::new(store.clone(), id, partition, Arc::new(|| ()))
    }

    /// The chunks that overlap `offsets`, cut to them.
    async fn chunks_within(&self, manifest: &Manifest, offsets: Range<i64>) -> Result<Vec<Entry>> {
        let overlaps = |e: &Entry| e.offsets.start < offsets.end && offsets.start < e.offsets.end;
        let mut chunks = Vec::new();
        for entry in manifest.entries.iter().filter(|entry| overlaps(entry)) {
            if entry.is_page {
                chunks.extend(self.get_page(entry).await?.into_iter().filter(overlaps));
            } else {
                chunks.push(entry.clone());
            }
        }
        for Entry { offsets: own, .. } in &mut chunks {
            *own = own.start.max(offsets.start)..own.end.min(offsets.end);
        }
        chunks.retain(|chunk| !chunk.offsets.is_empty());
        Ok(chunks)
    }

    /// A chunk's verified batches, and its footer.
    async fn read_chunk(&self, chunk: &Entry) -> Result<(Bytes, Footer)> {
        retry(RETRY_LIMIT, || self.try_read_chunk(chunk)).await?
    }

    pub(crate) async fn try_read_chunk(&self, chunk: &Entry) -> Result<Intact<(Bytes, Footer)>> {
        let (name, path) = (self.object_name(chunk.object), self.chunk_path(chunk));
        let mut batches = match self.store.get(&name, Some(0..chunk.index.end)).await? {
            Some(bytes) if bytes.len() as u64 == chunk.index.end => bytes,
            Some(_) => return Ok(Err(damaged(&path, "it is too short"))),
            None => return Ok(Err(self.missing(chunk))),
        };
        let (start, len) = (chunk.index.start, chunk.bytes.min(chunk.index.start));
        let verify = move || {
            let footer = Footer::decode(&path, &batches.split_off(start as usize), len)?;
            // A copy builds its own key table.
            batches.truncate(len as usize);
            for Block { bytes: at, crc, end, .. } in &footer.blocks {
                if crc32c(&batches[at.start as usize..at.end as usize]) != *crc {
                    let reason = format!("the checksum before offset {end} does not match");
                    return Err(damaged(&path, &reason));
                }
            }
            Ok((batches, footer))
        };
        self.store.blocking(move || Ok(verify())).await
    }
}

/// Repeats a request of a restore, which an outage of some minutes must not end.
async fn patiently<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    retry(OUTAGE_MAX, request).await
}

/// Repeats a request until its pauses add up to `limit`.
async fn retry<T, F: Future<Output = Result<T>>>(
    limit: Duration,
    request: impl Fn() -> F,
) -> Result<T> {
    let (mut pause, mut waited) = (RETRY_PAUSE_MIN, Duration::ZERO);
    loop {
        match request().await {
            Err(error) if waited < limit => {
                if waited < RETRY_LIMIT && waited + pause >= RETRY_LIMIT {
                    tracing::warn!("a download from the bucket or a restore waits: {error}");
                }
                tokio::time::sleep(pause).await;
            }
            result => return result,
        }
        (waited, pause) = (waited + pause, (pause * 4).min(RETRY_PAUSE_MAX));
    }
}
