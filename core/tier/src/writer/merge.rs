//! Merges the small chunks that a slow partition gets at each interval, since a reader needs two
//! requests for each. An upload takes their records from the log again, along with the new ones.

use super::{Writer, WriterSettings};
use crate::arrival::Arrival;
use crate::chunk::Footer;
use crate::manifest::{Entry, Manifest, ObjectId};
use wellhead_base::Result;

/// Bounds what an upload sends again.
const MERGED_BYTES_MAX: u64 = 1 << 20;
/// A chunk expires as a whole, so it spans at most this time, and this part of the retention.
const SPAN_MAX_MS: i64 = 86_400_000;
const RETENTION_DIVISOR: i64 = 16;

/// The chunks that an upload has taken out of its manifest.
#[derive(Default)]
pub(super) struct Merged {
    pub objects: Vec<ObjectId>,
    pub arrivals: Vec<Arrival>,
}

impl Writer {
    /// Unlists the last chunks of `next`, if enough of them are small and still in the log.
    pub(super) async fn unlist_small(
        &self,
        next: &mut Manifest,
        settings: &WriterSettings,
    ) -> Result<Merged> {
        let first = next.entries.len() - self.count_small(&next.entries, settings);
        let (small, store) = (&next.entries[first..], &self.archive.store);
        // The last entry must remain a chunk.
        let follows_page = first.checked_sub(1).is_some_and(|before| next.entries[before].is_page);
        let small = &small[usize::from(follows_page).min(small.len())..];
        if settings.keeps_local || small.len() < (store.limits.page_chunks / 8).max(2) {
            return Ok(Merged::default());
        }

        let mut footers = Vec::new();
        for chunk in small {
            let name = self.archive.object_name(chunk.object);
            let bytes = store.get(&name, Some(chunk.index.clone())).await?;
            // A lost chunk is left to its repair.
            match bytes.and_then(|bytes| Footer::decode(&name, &bytes, chunk.bytes).ok()) {
                Some(footer) => footers.push(footer),
                None => return Ok(Merged::default()),
            }
        }

        let (start, objects) = (small[0].offsets.start, small.iter().map(|c| c.object).collect());
        while next.end > start {
            next.trim_end(start);
        }
        next.open = footers[0].open.clone();
        Ok(Merged { objects, arrivals: footers.into_iter().flat_map(|f| f.arrivals).collect() })
    }

    /// How many of the last entries may become one chunk.
    fn count_small(&self, entries: &[Entry], settings: &WriterSettings) -> usize {
        let (config, log_start) = (self.log.config(), self.log.log_start_offset());
        let share = |limit: i64| if limit < 0 { i64::MAX } else { limit / RETENTION_DIVISOR };
        let span_ms = SPAN_MAX_MS.min(share(config.retention_ms));
        let bytes_max = MERGED_BYTES_MAX
            .min(settings.chunk_bytes / 2)
            .min(share(config.retention_bytes) as u64);
        let (now_ms, last_ms) =
            (self.clock.wall_ms(), entries.last().map_or(0, |last| last.newest_ms));

        let mut total = 0;
        let is_small = |entry: &&Entry| {
            // A chunk that is much larger than the later ones is not worth its second upload.
            let is_worthwhile = entry.bytes <= (4 * total).max(bytes_max / 4);
            total += entry.bytes;
            is_worthwhile
                && total <= bytes_max
                && !entry.is_page
                && entry.last_crc.is_some()
                && entry.offsets.start >= log_start
                && entry.arrived_ms.is_some_and(|ms| now_ms.saturating_sub(ms) <= span_ms)
                && last_ms.abs_diff(entry.newest_ms) <= span_ms as u64
        };
        // The first chunk may begin before the archive does.
        entries.iter().skip(1).rev().take_while(is_small).count()
    }
}
