//! Uploads the log's stable, durable batches.

use super::merge::Merged;
use super::{Writer, WriterSettings, log_error};
use crate::arrival::{Arrival, Window, misdated};
use crate::chunk::{ChunkContext, NewChunk};
use crate::codec::unavailable;
use crate::manifest::{Aborted, Manifest};
use std::ops::Range;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{LogError, PartitionLog, ReadSlice, ReadUpTo};
use wellhead_record::Batches;

/// A compacted log's archive is not rewritten for less than this fraction of a chunk.
const REWRITE_GAIN_DIVISOR: u64 = 32;
/// Room for a usual footer, so that appending it moves no batch.
const FOOTER_BYTES: usize = 32 << 10;

impl Writer {
    /// Whether the next upload replaces all chunks. No tombstone may expire until it has ended.
    pub fn rewrites(&self, settings: &WriterSettings) -> bool {
        let Some(current) = &self.current else { return false };
        let has_erased_values = self.log.cleaner_offset() > current.cleaned_to.max(current.start)
            && self.log.log_start_offset() <= current.start
            && !current.is_empty();
        if !settings.keeps_local {
            // The topic was compacted, and readers are about to get its records from the archive.
            return has_erased_values;
        }
        self.needs_rewrite
            || has_erased_values && self.log.config().max_compaction_lag_ms != i64::MAX
            || !current.is_empty() && self.log.log_start_offset() > current.end
            || self.log.config().cleanup.compact
                && current.bytes()
                    > 2 * self.log.size_bytes() + settings.chunk_bytes / REWRITE_GAIN_DIVISOR
    }

    /// Commits the next chunk, if the log has stable batches beyond the archive. With `rewrite`,
    /// commits the whole log in place of all chunks. If the log deletes the records meanwhile,
    /// nothing is committed, and the next upload begins at the log's new start.
    pub async fn upload(&mut self, settings: &WriterSettings, rewrite: bool) -> Result<()> {
        match self.try_upload(settings, rewrite).await {
            Err(error) if error.code == Code::OFFSET_OUT_OF_RANGE && settings.keeps_local => Ok(()),
            result => result,
        }
    }

    async fn try_upload(&mut self, settings: &WriterSettings, rewrite: bool) -> Result<()> {
        let current = self.claim(settings).await?;
        let (mut next, offsets) =
            (Manifest::clone(&current), self.log.offsets().map_err(log_error)?);
        // A new leader's last stable offset may be behind its predecessor's.
        if offsets.last_stable < next.end {
            return Ok(());
        }
        if rewrite || next.is_empty() && next.end < offsets.log_start {
            next.restart_at(offsets.log_start);
            next.cleaned_to = self.log.cleaner_offset();
        } else if next.end < offsets.log_start {
            if settings.keeps_local {
                // The start has risen since the caller decided against a rewrite.
                return Ok(());
            }
            self.check_gap(next.end..offsets.log_start, settings)?;
        }

        let has_more = next.end < offsets.last_stable;
        let merged = if has_more {
            self.unlist_small(&mut next, settings).await?
        } else {
            Merged::default()
        };
        let (needs_sweep, within) =
            (std::mem::replace(&mut self.needs_sweep, true), offsets.log_start..i64::MAX);
        while self.add_chunk(&mut next, within.clone(), &merged.arrivals, settings).await?
            && next.end < if rewrite { offsets.last_stable } else { current.end }
        {}
        if !rewrite && next.end < current.end {
            return Err(unavailable("the log no longer has the records of its archive".to_owned()));
        }
        let erased = self.erase(&mut next, current.end).await;
        if erased.is_err() {
            self.repair(settings).await?;
        }
        let erased = erased?;
        self.needs_sweep = needs_sweep || rewrite;
        if next == *current {
            return Ok(());
        }
        if settings.keeps_local && next.end >= offsets.last_stable {
            // Only a sweep finds the chunks of a page that goes entirely.
            let unlisted = self.unlist_below(&mut next, offsets.log_start).await?;
            self.needs_sweep |= !unlisted.is_empty();
        }
        self.has_erased |= erased.is_some();
        let committed = self.commit(next, settings).await?;
        if rewrite {
            self.needs_rewrite = false;
            self.losses.clear();
        }
        // A failed deletion is repeated after the next restore point, and the store reports it.
        let unlisted = [merged.objects, erased.unwrap_or_default()].concat();
        if !unlisted.is_empty() {
            let _ = self.discard(unlisted, committed.number).await;
        }
        Ok(())
    }

    fn check_gap(&self, Range { start, end }: Range<i64>, settings: &WriterSettings) -> Result<()> {
        let gap = format!(
            "offsets {start} to {end} are neither in {} nor in the log",
            self.archive.path()
        );
        if !settings.allows_unclean {
            return Err(unavailable(format!(
                "{gap}. To continue without them, set unclean.leader.election.enable=true on the \
                 topic until uploads resume"
            )));
        }
        tracing::error!(topic = self.log.topic(), "{gap}; consumers will skip them");
        Ok(())
    }

    /// Uploads a chunk with batches from `within`, and lists it in `next`. Returns false if there
    /// is nothing to upload. `arrivals` are those of batches that were uploaded before.
    pub(super) async fn add_chunk(
        &mut self,
        next: &mut Manifest,
        within: Range<i64>,
        arrivals: &[Arrival],
        settings: &WriterSettings,
    ) -> Result<bool> {
        let (from, max_bytes) = (next.end.max(within.start), settings.chunk_bytes as usize);
        let store = self.archive.store.clone();
        let (slice, limit) =
            self.read_log(from, move |log| stable_slice(log, from, max_bytes)).await?;
        let limit = limit.min(within.end);
        if slice.is_empty() {
            return Ok(false);
        }
        let _memory = store.reserve_upload(slice.len()).await;
        let context = ChunkContext {
            object: self.new_object(next),
            start: next.end,
            open: next.open.clone(),
            block_bytes: store.limits.block_bytes,
            has_key_table: self.log.config().key_index && !settings.keeps_local,
            now_ms: self.clock.wall_ms(),
            arrivals: arrivals.to_vec(),
        };
        let windows = {
            let mut arrivals = self.arrivals.lock();
            arrivals.observe(self.log.log_end_offset(), context.now_ms, 0);
            arrivals.windows(next.entries.last().and_then(|last| last.arrived_ms))
        };
        let build = move |log: &_| build_chunk(log, context, &slice, limit, &windows);
        let chunk = self.read_log(from, build).await?;
        let Some(NewChunk { content, mut entry, epochs, open, data_end, has_gaps }) = chunk else {
            return Ok(false);
        };

        if has_gaps && self.log.config().cleanup.compact {
            let end = self.log.compaction_end().max(self.inherited_end);
            next.compacted_to = next.compacted_to.max(end);
        }
        if self.log.config().retains_from_arrival {
            entry.newest_ms = entry.newest_ms.max(self.clock.wall_ms());
        }
        self.archive.create_object(entry.object, content).await?;
        next.push(entry, &epochs);
        (next.open, next.data_end) = (open, data_end.or(next.data_end));
        Ok(true)
    }

    /// A read that fails because the log has deleted offset `from` gives `OFFSET_OUT_OF_RANGE`.
    async fn read_log<T: Send + 'static>(
        &self,
        from: i64,
        read: impl FnOnce(&PartitionLog) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.with_log(read).await.map_err(|error| {
            let is_deleted = self.log.log_start_offset() > from;
            if is_deleted { Error::new(Code::OFFSET_OUT_OF_RANGE, error.message()) } else { error }
        })
    }
}

/// The next batches, and the offset below which they are durable.
fn stable_slice(log: &PartitionLog, from: i64, max_bytes: usize) -> Result<(ReadSlice, i64)> {
    let up_to =
        if bugs::on(Bug::UploadPassesLso) { ReadUpTo::HighWatermark } else { ReadUpTo::LastStable };
    let slice = log.read(from, max_bytes, up_to, true).map_err(|e| unavailable(e.to_string()))?;
    if bugs::on(Bug::UploadPassesDurable) {
        return Ok((slice, i64::MAX));
    }
    // Under `page-cache`, records are visible before they are durable.
    if log.ends().map_err(log_error)?.durable < slice.last_stable {
        log.flush().map_err(log_error)?;
    }
    Ok((slice, log.ends().map_err(log_error)?.durable))
}

fn build_chunk(
    log: &PartitionLog,
    mut context: ChunkContext,
    slice: &ReadSlice,
    limit: i64,
    windows: &[Window],
) -> Result<Option<NewChunk>> {
    let mut batches = Vec::with_capacity(slice.len() as usize + FOOTER_BYTES);
    slice.append_to(&mut batches).map_err(log_error)?;
    let known_end = context.arrivals.last().map_or(0, |arrival| arrival.offsets.end);
    let later =
        Batches::new(&batches).map_while(Result::ok).filter(|b| b.base_offset() >= known_end);
    context.arrivals.extend(misdated(later, windows));
    let aborted_within = |offsets: Range<i64>| {
        let all = slice.aborted.iter().zip(&slice.abort_markers);
        all.map(|(&(producer_id, first), &last)| Aborted { producer_id, first, last })
            .filter(|a| a.first < offsets.end)
            .filter(|a| a.last < offsets.end || !bugs::on(Bug::ChunkOmitsLaterAborts))
            .collect()
    };
    context.build(batches, limit, &aborted_within).map_err(|e| {
        let error = LogError::Corrupt {
            path: log.path().to_owned(),
            what: format!("after offset {}: {e}", slice.base_offset).into(),
        };
        log.report(&error);
        log_error(error)
    })
}
