//! The locked part of an append: fence and producer checks, offset assignment and the write.

use super::LogState;
use crate::append::{self, AppendInfo, AppendOrigin, AppendResult, PreparedAppend, PreparedBatch};
use crate::config::LogConfig;
use crate::disk_full::{append_error, write_class};
use crate::error::{AppendError, LogError, is_full, is_resource_exhausted};
use crate::producers::SequenceCheck;
use crate::segment::Segment;
use crate::sync::{PendingNotify, SegmentWrite, Syncer};
use std::io;
use std::sync::Arc;
use wellhead_base::Code;

impl LogState {
    /// Writes prepared batches. Unless they are duplicates, the caller must call [`Syncer::notify`]
    /// after unlocking.
    pub(crate) fn append(
        &mut self,
        syncer: &Arc<Syncer>,
        config: &LogConfig,
        info: AppendInfo,
        bytes: &mut [u8],
        prepared: &mut PreparedAppend,
    ) -> Result<(AppendResult, Option<PendingNotify>), AppendError> {
        let p = syncer.folder();
        self.check_fence(info.leader_epoch)?;
        if info.origin.is_client()
            && let SequenceCheck::Duplicate { base_offset, last_offset, timestamp } =
                self.producers.check_sequences(prepared.batches.iter().map(|b| &b.header))?
        {
            let first = AppendResult {
                base_offset,
                last_offset,
                log_append_time: if config.log_append_time { timestamp } else { -1 },
                log_start_offset: syncer.view().log_start,
                duplicate: true,
                leader_epoch: self.epochs.epoch_at(last_offset),
            };
            return Ok((first, None));
        }
        self.check_transactions(&prepared.batches, info.origin)?;
        let next = append::assign_offsets(bytes, &mut prepared.batches, self.end, &info)?;
        let first = prepared.batches[0].header.base_offset;
        debug_assert_eq!(self.end, syncer.view().end.offset, "readers see the current log end");
        debug_assert!(
            first == self.end || info.origin == AppendOrigin::Replication,
            "a leader leaves no offset gap"
        );
        let (segment, mut segments) = self
            .segment_for(syncer, config, &info, prepared, next)
            .map_err(|e| append_error(e, info.origin))?;
        if segment.base == self.end
            && let Some(list) = segments.take()
        {
            // Publish the new segment even if the write fails. Otherwise a smaller batch could go
            // to the previous segment and overlap the new file's base offset.
            syncer.begin_segment(list, segment.base);
        }
        let has_erasure = prepared.batches.iter().any(|b| b.header.is_erasure());
        let erasures = has_erasure.then(|| self.prepare_erasures(syncer, bytes, next));
        let erasures = erasures.transpose().map_err(|e| append_error(e, info.origin))?;

        let at = segment.size();
        syncer.will_write();
        let mut attempt = || write(syncer, &segment, bytes, at);
        attempt()
            .or_else(|e| p.store.space.retry(write_class(p.topic(), info.origin), e, &mut attempt))
            .map_err(|e| append_error(e, info.origin))?;
        let mut pos = at;
        for b in &prepared.batches {
            segment.add_batch(&*p.store.disk, config.index_interval_bytes, pos, &b.header);
            pos += b.header.len;
            self.producers.update(&b.header);
            if let Some(marker) = b.marker {
                let ended = self.producers.open_transaction(b.header.producer_id);
                syncer.on_marker(b.header.base_offset, self.producers.first_open_offset(), ended);
                if let Some(aborted) = self.producers.end_transaction(&b.header, marker) {
                    segment.aborted.append(&*p.store.disk, aborted);
                }
                if !matches!(info.origin, AppendOrigin::Marker { v2: true, .. }) {
                    self.producers.invalidate_guards(b.header.producer_id);
                }
            }
            self.epochs_dirty |= self.epochs.assign(b.header.leader_epoch, b.header.base_offset);
        }
        debug_assert_eq!(pos, at + bytes.len() as u64);
        segment.set_size(pos);
        segment.set_written(info.now_ms);
        self.end = next;
        if let Some(pending) = erasures {
            syncer.set_pending_erasures(pending);
        }

        let written = SegmentWrite {
            segment: &segment,
            segments,
            at,
            bytes,
            batches: &prepared.batches,
            next,
            first_open: self.producers.first_open_offset(),
        };
        let published = syncer.publish(written, config, info.now_ms);
        let appended = AppendResult {
            base_offset: first,
            last_offset: next - 1,
            log_append_time: prepared.log_append_time,
            log_start_offset: published.log_start,
            duplicate: false,
            leader_epoch: prepared
                .batches
                .last()
                .map_or(info.leader_epoch, |b| b.header.leader_epoch),
        };
        Ok((appended, Some(published)))
    }

    /// Checks transactional batches and markers. A follower accepts what its leader accepted.
    fn check_transactions(
        &self,
        batches: &[PreparedBatch],
        origin: AppendOrigin,
    ) -> Result<(), AppendError> {
        for PreparedBatch { header, marker, at } in
            batches.iter().filter(|b| b.header.is_transactional())
        {
            match (origin, *marker) {
                (AppendOrigin::Replication, _) => {}
                (AppendOrigin::Marker { v2, only_if_open_at }, Some(marker)) => {
                    self.producers.check_marker(header, marker, v2, only_if_open_at)?;
                }
                (
                    AppendOrigin::TransactionalClient { guard, .. }
                    | AppendOrigin::TransactionalCoordinator { guard },
                    None,
                ) => {
                    guard.map_or(Ok(()), |guard| self.check_fence(guard.leader_epoch))?;
                    self.producers.check_transactional(header, guard)?;
                    if let (AppendOrigin::TransactionalClient { v2, .. }, 0) = (origin, at) {
                        self.producers.check_first_sequence(header, v2)?;
                    }
                }
                _ => {
                    let message = "a transactional batch needs a producer with a transactional.id";
                    return Err(AppendError::new(Code::INVALID_TXN_STATE, message));
                }
            }
        }
        Ok(())
    }
}

/// Writes at the segment's end, and rolls back on failure. Lack of space or resources is retriable;
/// any other error takes the directory offline.
fn write(
    syncer: &Arc<Syncer>,
    segment: &Arc<Segment>,
    bytes: &[u8],
    at: u64,
) -> Result<(), LogError> {
    let store = &syncer.folder().store;
    let file = segment.log.open()?;
    if segment.log.is_read_only() {
        return Err(LogError::io(
            "writing",
            segment.log.path(),
            io::ErrorKind::PermissionDenied.into(),
        ));
    }
    let Err(e) = file.write_all_at(bytes, at) else {
        store.space.probe();
        return Ok(());
    };
    let full = is_full(&e);
    let again = full || is_resource_exhausted(&e);
    let e = LogError::io("writing", segment.log.path(), e);
    if full {
        store.space.mark_full(&e);
    }
    match file.set_len(at) {
        Ok(()) if again => {
            syncer.on_failed_write(segment, at);
            Err(e)
        }
        Ok(()) => Err(store.go_offline(&e)),
        Err(cut) => {
            let cut = LogError::io("truncating a failed write of", segment.log.path(), cut);
            Err(store.go_offline(&cut))
        }
    }
}
