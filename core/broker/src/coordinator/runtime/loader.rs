//! Replays a partition of an internal topic (Kafka's `CoordinatorLoader`).

use super::machine::LogEntry;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_log::{LogError, PartitionLog, ReadError, ReadUpTo};
use wellhead_record::{BatchRef, Batches, ControlType};

type Sink<'a> = &'a mut dyn FnMut(LogEntry<'_>) -> Result<(), String>;

/// Passes the entries from `next` on to `sink`, and advances `next` past each accepted batch.
/// Fails on an I/O error or an error of `sink`. Blocks on the disk.
pub(super) fn replay(
    log: &PartitionLog,
    next: &mut i64,
    up_to: ReadUpTo,
    read_bytes: usize,
    sink: Sink<'_>,
) -> Result<(), String> {
    let offsets = log.offsets().map_err(|e| e.to_string())?;
    let end =
        if matches!(up_to, ReadUpTo::LogEnd) { offsets.log_end } else { offsets.high_watermark };
    *next = offsets.log_start.max(*next);
    let mut scratch = Vec::new();
    while *next < end {
        let offset = *next;
        let mut reason = "no batch begins there".to_owned();
        let bytes = match log.read(offset, read_bytes, up_to, true) {
            Ok(slice) => slice.to_bytes().map_err(|e| e.to_string())?,
            Err(ReadError::Log(e @ LogError::Corrupt { .. })) => {
                reason = e.to_string();
                bytes::Bytes::new()
            }
            Err(e) => return Err(e.to_string()),
        };
        for batch in Batches::new(&bytes) {
            let Ok(batch) = batch.inspect_err(|e| reason = e.to_string()) else { break };
            replay_batch(&batch, offset, &mut scratch, sink)?;
            *next = (batch.last_offset() + 1).max(*next);
        }
        if *next == offset {
            let resume = readable_after(log, offset, end);
            debug_assert!(resume > offset, "the replay is stuck at offset {offset}");
            sink(LogEntry::Unreadable { offset, records: resume - offset, reason: &reason })?;
            *next = resume;
        }
    }
    Ok(())
}

/// Skips intact records below `from`, and control records other than transaction markers.
fn replay_batch(
    batch: &BatchRef<'_>,
    from: i64,
    scratch: &mut Vec<u8>,
    sink: Sink<'_>,
) -> Result<(), String> {
    let checksum = batch.verify_crc().map_err(|e| e.to_string());
    let (offset, mut left) = (batch.base_offset(), i64::from(batch.record_count()));
    let producer_id = batch.producer_id();

    let error = 'decode: {
        if (batch.is_control() && checksum.is_err()) || left <= 0 {
            break 'decode checksum.err();
        }
        let records = match batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX) {
            Ok(records) => records,
            Err(e) => break 'decode Some(e.to_string()),
        };

        for record in records {
            match record {
                Err(e) => break 'decode Some(e.to_string()),
                Ok(record) if checksum.is_err() => sink(LogEntry::Corrupt(record))?,
                Ok(record) if record.offset < from => {}
                Ok(record) if batch.is_control() => match ControlType::parse(record.key) {
                    Ok(ControlType::Commit) => {
                        sink(LogEntry::Marker { producer_id, commit: true })?;
                    }
                    Ok(ControlType::Abort) => {
                        sink(LogEntry::Marker { producer_id, commit: false })?;
                    }
                    Ok(_) => {}
                    Err(e) => break 'decode Some(e.to_string()),
                },
                Ok(record) if batch.is_transactional() => {
                    sink(LogEntry::Transactional { producer_id, record })?;
                }
                Ok(record) => sink(LogEntry::Record(record))?,
            }
            left -= 1;
        }
        None
    };

    let Some(reason) = &error else { return Ok(()) };
    sink(LogEntry::Unreadable { offset, records: left.max(1), reason })
}

/// The first readable offset after `bad`, or `end`. Only the offset index leads past a corrupt
/// batch header, so this is an exponential search followed by a binary search.
fn readable_after(log: &PartitionLog, bad: i64, end: i64) -> i64 {
    let begins = |offset: i64| -> Option<i64> {
        let bytes = log.read(offset, 1, ReadUpTo::LogEnd, true).ok()?.to_bytes().ok()?;
        let batch = Batches::new(&bytes).next()?.ok()?;
        (batch.base_offset() > bad && batch.last_offset() >= offset).then_some(batch.base_offset())
    };
    let (mut unreadable, mut step) = (bad, 1);
    let mut found = loop {
        let at = bad.saturating_add(step).min(end - 1);
        match begins(at) {
            Some(_) => break at,
            None if at == end - 1 => return end,
            None => (unreadable, step) = (at, step * 2),
        }
    };
    while found - unreadable > 1 {
        let middle = unreadable + (found - unreadable) / 2;
        match begins(middle) {
            Some(_) => found = middle,
            None => unreadable = middle,
        }
    }
    begins(found).unwrap_or(found)
}
