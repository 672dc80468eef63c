//! Restores: what an archive has up to a time, its copy, and its download into a log.

mod batches;
mod catch_up;
mod copy;
mod download;
mod extent;
mod snapshots;

pub use batches::{RecordEdit, RecordEditor};
pub use catch_up::CatchUp;
pub use copy::CopyTarget;
pub use extent::Extent;
pub use snapshots::Snapshots;

use crate::archive::Archive;
use crate::chunk::{Block, Footer};
use crate::codec::{damaged, unavailable};
use crate::manifest::{Entry, Manifest};
use crate::store::Store;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Result, TopicId};
use wellhead_record::crc32c;

/// One failed request must not end a copy of several hours.
const RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(2), Duration::from_secs(10)];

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

    fn chunk_path(&self, chunk: &Entry) -> String {
        self.store.path(&self.object_name(chunk.object))
    }

    async fn read_range(&self, chunk: &Entry, range: Range<u64>) -> Result<Bytes> {
        let name = self.object_name(chunk.object);
        match retry(|| self.store.get(&name, Some(range.clone()))).await? {
            Some(bytes) if bytes.len() as u64 == range.end - range.start => Ok(bytes),
            Some(_) => Err(damaged(&self.chunk_path(chunk), "it is too short")),
            None => Err(unavailable(format!(
                "the object {} with the offsets from {} to {} is missing. Put it back",
                self.chunk_path(chunk),
                chunk.offsets.start,
                chunk.offsets.end
            ))),
        }
    }

    /// A chunk's verified batches, and its footer.
    async fn read_chunk(&self, chunk: &Entry) -> Result<(Bytes, Footer)> {
        let mut batches = self.read_range(chunk, 0..chunk.index.end).await?;
        let (path, start) = (self.chunk_path(chunk), chunk.index.start);
        let len = chunk.bytes.min(start);
        let verify = move || {
            let footer = Footer::decode(&path, &batches.split_off(start as usize), len)?;
            // A copy builds its own key table.
            batches.truncate(len as usize);
            for block @ Block { bytes: at, .. } in &footer.blocks {
                verify_block(&path, block, &batches[at.start as usize..at.end as usize])?;
            }
            Ok((batches, footer))
        };
        self.store.blocking(verify).await
    }
}

fn verify_block(path: &str, block: &Block, bytes: &[u8]) -> Result<()> {
    if crc32c(bytes) == block.crc {
        return Ok(());
    }
    Err(damaged(path, &format!("the checksum before offset {} does not match", block.end)))
}

async fn retry<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    for pause in RETRY_PAUSES {
        match request().await {
            Ok(value) => return Ok(value),
            Err(_) => tokio::time::sleep(pause).await,
        }
    }
    request().await
}
