//! Downloads a restored archive into a replica's log. All replicas get the same batches.

use crate::archive::Archive;
use crate::codec::unavailable;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_log::PartitionLog;
use wellhead_record::Batches;

/// Smaller appends let the log roll at its segment size.
pub(super) const APPEND_BYTES: usize = 256 << 10;

impl Archive {
    /// Continues the log durably up to `end`. Nothing else may use the log meanwhile.
    pub async fn download_into(&self, log: &Arc<PartitionLog>, end: i64) -> Result<()> {
        let manifest = self.load().await?;
        if manifest.end < end {
            return Err(unavailable(format!("{} ends below offset {end}", self.path())));
        }
        // A leader's rewrite may lack the tombstones for records that an earlier attempt has got.
        let is_rewritten = manifest.entries.first().is_some_and(|first| first.object.manifest > 0);
        let (start, owned) = (manifest.start, log.clone());
        let prepare = move || {
            owned.set_first_offset(start);
            if is_rewritten || owned.offsets()?.log_end < start {
                owned.truncate_fully_and_start_at(start, 0)?;
            }
            Ok(owned.offsets()?.log_end)
        };
        let from = self.store.blocking(prepare).await?;
        // After a rewrite, the batch that ends at `end` may be gone, and a later one must follow.
        for chunk in self.chunks_within(&manifest, from..manifest.end).await? {
            if log.log_end_offset() >= end {
                break;
            }
            let _memory = self.store.reserve_upload(chunk.index.end).await;
            let ((batches, _), log) = (self.read_chunk(&chunk).await?, log.clone());
            self.store.blocking(move || append(&log, &batches, chunk.offsets)).await?;
        }
        let log = log.clone();
        let finish = move || {
            log.flush()?;
            Ok(PartitionLog::raise_starts(&[(&log, start)]).remove(0)?)
        };
        self.store.blocking(finish).await
    }
}

fn append(log: &PartitionLog, batches: &[u8], offsets: Range<i64>) -> Result<()> {
    let batches = Batches::new(batches).map_while(Result::ok);
    let mut batches = batches.filter(|batch| offsets.contains(&batch.last_offset())).peekable();
    let own = log.offsets()?;
    // The start may lie within the first batch.
    if let Some(first) = batches.peek().filter(|first| first.base_offset() < own.log_start) {
        log.truncate_fully_and_start_at(first.base_offset(), 0)?;
    }
    let mut pending = Vec::new();
    while let Some(batch) = batches.next() {
        pending.extend_from_slice(batch.bytes());
        if pending.len() >= APPEND_BYTES || batches.peek().is_none() {
            log.append_as_follower(&mut pending, 0)?;
            pending.clear();
        }
    }
    Ok(())
}
