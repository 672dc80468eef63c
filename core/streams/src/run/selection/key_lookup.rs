//! Reads some keys of a partition through its key index, merged into offset order.
//!
//! A lookup ends at the last stable offset, like a scan. If the index becomes unavailable, the rest
//! of the partition is scanned.

use std::ops::Range;
use std::time::Duration;
use wellhead_client::{Admin, RecordSet, TopicPartition};

/// False after any error, which a scan then reports if it concerns the log.
pub fn has_key_index(admin: &Admin, tp: &TopicPartition, timeout: Duration) -> bool {
    matches!(admin.read_key(&tp.topic, tp.partition, &[], 0..0, timeout), Ok(Some(_)))
}

pub struct KeyLookup {
    tp: TopicPartition,
    cursors: Vec<KeyCursor>,
}

struct KeyCursor {
    key: Vec<u8>,
    /// What is left of its last page, and where the next one begins.
    buffered: Vec<RecordSet>,
    next_offset: i64,
}

impl KeyLookup {
    pub fn new(tp: TopicPartition, mut keys: Vec<Vec<u8>>) -> KeyLookup {
        keys.sort_unstable();
        keys.dedup();
        let cursor = |key| KeyCursor { key, buffered: Vec::new(), next_offset: 0 };
        KeyLookup { tp, cursors: keys.into_iter().map(cursor).collect() }
    }

    /// Returns the committed records of a prefix of `unread`, which it removes. The range must end
    /// at or before the last stable offset. None: it is empty, or the caller has to scan it because
    /// the index is unavailable.
    pub fn next(
        &mut self,
        admin: &Admin,
        unread: &mut Range<i64>,
        timeout: Duration,
    ) -> Option<Vec<RecordSet>> {
        if unread.is_empty() {
            return None;
        }
        let (topic, partition) = (&self.tp.topic, self.tp.partition);
        for cursor in self.cursors.iter_mut().filter(|c| c.next_offset <= unread.start) {
            let page = admin
                .read_key(topic, partition, &cursor.key, unread.clone(), timeout)
                .inspect_err(|e| tracing::info!("scanning {} without its key index: {e}", self.tp))
                .ok()??;
            cursor.next_offset = if page.done { unread.end } else { page.next_offset };
            cursor.buffered = page.records;
        }
        unread.start = self.cursors.iter().map(|c| c.next_offset).fold(unread.end, i64::min);
        let mut ready = Vec::new();
        for set in self.cursors.iter_mut().flat_map(|cursor| &mut cursor.buffered) {
            let within = set.offsets().partition_point(|offset| *offset < unread.start);
            ready.push(set.slice(0..within));
            *set = set.slice(within..set.len());
        }
        let mut records: Vec<_> = ready.iter().flat_map(RecordSet::iter).collect();
        records.sort_by_key(|record| record.offset);
        Some(ready.first().map_or_default(|set| set.gather(&records)))
    }
}
