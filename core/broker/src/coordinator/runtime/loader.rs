//! From a partition of the offsets topic to its groups. Owns: what becomes of records that cannot
//! be read.
//!
//! Of each group and each committed offset the last record counts. So damage costs no more than
//! what nothing later replaced: the load goes past it, says what is lost and how much, and serves
//! all the others. What is lost is as it was before the damaged record.

use std::collections::HashMap;
use std::fmt::Write;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_log::{LogError, PartitionLog, ReadError, ReadUpTo};
use wellhead_record::{BatchRef, Batches};
use wellhead_state::group::{GroupConfig, GroupMetadataManager, GroupRecord, Now, decode};

/// How many lost keys the log message lists.
const NAMED_MAX: usize = 10;

/// Reads the log from its start to its end, which comes with the groups. An error is one of the
/// disk, and may pass.
pub(super) fn read(
    log: &PartitionLog,
    config: GroupConfig,
    now: Now,
    bytes_at_once: usize,
) -> Result<(GroupMetadataManager, i64), String> {
    let mut groups = GroupMetadataManager::new(config);
    let mut damage = Damage::default();
    let offsets = log.offsets().map_err(|e| e.to_string())?;
    let mut next = offsets.log_start;
    let mut scratch = Vec::new();
    while next < offsets.log_end {
        let before = next;
        let mut reason = "no batch begins there".to_owned();
        let bytes = match log.read(next, bytes_at_once, ReadUpTo::LogEnd, true) {
            Ok(slice) => slice.to_bytes().map_err(|e| e.to_string())?,
            Err(ReadError::Log(e @ LogError::Corrupt { .. })) => {
                reason = e.to_string();
                bytes::Bytes::new()
            }
            Err(e) => return Err(e.to_string()),
        };
        for batch in Batches::new(&bytes) {
            let batch = match batch {
                Ok(b) => b,
                Err(e) => {
                    reason = e.to_string();
                    break;
                }
            };
            next = next.max(batch.last_offset() + 1);
            if batch.is_control() {
                continue;
            }
            let sound = batch.verify_crc().is_ok();
            if let Err(unread) = each(&batch, &mut scratch, |offset, key, value| {
                if !sound {
                    damage.lose(offset, key);
                    return;
                }
                damage.replaced(key);
                match decode(key, value) {
                    Ok(entry) => groups.replay(now, entry),
                    // One record of a newer form must not take the others with it.
                    Err(e) => tracing::warn!(
                        partition = log.partition(),
                        offset,
                        "a record of the offsets topic cannot be read: {e}"
                    ),
                }
            }) {
                damage.unread(batch.base_offset(), unread);
            }
        }
        if next == before {
            next = readable_after(log, next, offsets.log_end);
            tracing::warn!(
                partition = log.partition(),
                "the offsets topic cannot be read from offset {before} to {next}: {reason}"
            );
            damage.unread(before, next - before);
        }
    }
    if let Some(message) = damage.say() {
        tracing::error!(partition = log.partition(), "the offsets topic is damaged: {message}");
    }
    Ok((groups, offsets.log_end))
}

/// Hands out the records that have a key. The error is how many could not be read.
fn each(
    batch: &BatchRef<'_>,
    scratch: &mut Vec<u8>,
    mut f: impl FnMut(i64, &[u8], Option<&[u8]>),
) -> Result<(), i64> {
    let count = i64::from(batch.record_count());
    let records = batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX).map_err(|_| count)?;
    for (i, record) in records.enumerate() {
        let record = record.map_err(|_| (count - i as i64).max(1))?;
        if let Some(key) = record.key {
            f(record.offset, key, record.value);
        }
    }
    Ok(())
}

/// The next offset behind `bad` from which the log can be read, or its end. The index leads behind
/// damage, an entry at a time: some offset behind it is found in growing steps, and then the first.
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

/// The corrupt records that a load skipped.
#[derive(Default)]
struct Damage {
    first: Option<i64>,
    records: i64,
    /// The offset of each corrupt record that no later one has replaced, by key.
    lost: HashMap<Vec<u8>, i64>,
    /// Records with an unreadable key.
    unknown: i64,
}

impl Damage {
    fn lose(&mut self, offset: i64, key: &[u8]) {
        self.first.get_or_insert(offset);
        self.records += 1;
        self.lost.insert(key.to_owned(), offset);
    }
    fn unread(&mut self, offset: i64, records: i64) {
        self.first.get_or_insert(offset);
        self.records += records;
        self.unknown += records;
    }
    fn replaced(&mut self, key: &[u8]) {
        if !self.lost.is_empty() {
            self.lost.remove(key);
        }
    }

    /// None if nothing was corrupt.
    fn say(&self) -> Option<String> {
        let first = self.first?;
        let mut message =
            format!("{} record(s) cannot be read, the first at offset {first}; ", self.records);
        if self.lost.is_empty() && self.unknown == 0 {
            message.push_str("later ones replaced them all, and nothing is lost");
            return Some(message);
        }
        let mut lost: Vec<(&i64, String)> =
            self.lost.iter().map(|(key, offset)| (offset, about(key))).collect();
        lost.sort_unstable();
        let names: Vec<&str> = lost.iter().take(NAMED_MAX).map(|l| &*l.1).collect();
        let _ = write!(message, "lost: {}", lost.len());
        if !names.is_empty() {
            let _ = write!(
                message,
                " ({}{})",
                names.join("; "),
                if lost.len() > NAMED_MAX { "; ..." } else { "" }
            );
        }
        if self.unknown > 0 {
            let _ = write!(message, ", and up to {} with an unreadable key", self.unknown);
        }
        message.push_str(
            ". The previous commits apply: consumers read some records again, or fall back to \
             auto.offset.reset",
        );
        Some(message)
    }
}

fn about(key: &[u8]) -> String {
    match decode(key, None) {
        Ok(GroupRecord::Offset { group, topic, partition, .. }) => {
            format!("the offset of group {group} in {topic}-{partition}")
        }
        Ok(GroupRecord::Group { group, .. }) => format!("the members of group {group}"),
        _ => "a record of another kind".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use std::sync::Arc;
    use wellhead_base::TopicId;
    use wellhead_base::env::ManualClock;
    use wellhead_log::{
        AppendInfo, AppendOrigin, CommitMode, LogConfig, LogDir, LogDirOptions, real_disk,
    };
    use wellhead_record::{BatchBuilder, BuilderOptions, HEADER_LEN, NO_HEADERS};

    fn text(s: &str) -> Vec<u8> {
        [&(s.len() as i16).to_be_bytes()[..], s.as_bytes()].concat()
    }
    /// A commit as `__consumer_offsets` has it: key of version 1, value of version 3.
    fn commit(group: &str, offset: i64) -> Vec<u8> {
        let key = [&[0, 1][..], &text(group), &text("t"), &[0; 4]].concat();
        let value = [&[0, 3][..], &offset.to_be_bytes(), &[0xff; 4], &text(""), &[0; 8]].concat();
        let mut b = BatchBuilder::new(BuilderOptions::default());
        b.append(1, Some(&key), Some(&value), NO_HEADERS).unwrap();
        b.finish().unwrap()
    }

    fn logs(dir: &Path) -> (LogDir, Arc<PartitionLog>) {
        let options = LogDirOptions { commit: CommitMode::Manual, ..LogDirOptions::default() };
        let logs =
            LogDir::open(dir, real_disk(), Arc::new(ManualClock::at(1_000_000)), options).unwrap();
        let config = LogConfig { index_interval_bytes: 200, ..LogConfig::default() };
        let log = logs.partition("__consumer_offsets", 0, TopicId([7; 16]), config).unwrap();
        (logs, log)
    }

    /// Writes the commits, damages a byte of these batches (`at` is counted from the batch's
    /// beginning), and loads.
    fn load(commits: &[(&str, i64)], damaged: &[usize], at: usize) -> GroupMetadataManager {
        let dir = tempfile::tempdir().unwrap();
        let (open, log) = logs(dir.path());
        let mut begins = Vec::new();
        let mut end = 0;
        for (group, offset) in commits {
            let mut batch = commit(group, *offset);
            begins.push(end);
            end += batch.len();
            log.append(
                &mut batch,
                AppendInfo { leader_epoch: 0, origin: AppendOrigin::Coordinator, now_ms: 5 },
            )
            .unwrap();
        }
        open.commit_now().unwrap();
        open.close().unwrap();
        // Damage that comes while the log is open: what it finds when it is opened is its own
        // matter.
        let (_open, log) = logs(dir.path());
        log.load().unwrap();
        let path = dir.path().join("__consumer_offsets-0/00000000000000000000.log");
        let mut bytes = std::fs::read(&path).unwrap();
        for i in damaged {
            bytes[begins[*i] + at] ^= 1;
        }
        std::fs::write(&path, bytes).unwrap();
        read(&log, GroupConfig::default(), Now { mono_ms: 1, wall_ms: 1 }, 1 << 20).unwrap().0
    }
    fn committed(groups: &GroupMetadataManager, group: &str) -> Option<i64> {
        groups.fetch(group, "t", TopicId::ZERO, 0).map(|c| c.offset)
    }

    #[test]
    fn damage_costs_what_nothing_later_replaced() {
        let commits: Vec<(&str, i64)> =
            (0..60).map(|i| (["g", "h", "i"][i % 3], i as i64)).collect();
        let all = |groups: &GroupMetadataManager| ["g", "h", "i"].map(|g| committed(groups, g));
        assert_eq!(all(&load(&commits, &[], 0)), [Some(57), Some(58), Some(59)]);
        // A record, and a header behind which nothing can be found but by the index.
        for at in [HEADER_LEN + 9, 8, 16] {
            assert_eq!(all(&load(&commits, &[0], at)), [Some(57), Some(58), Some(59)], "at {at}");
        }
        assert_eq!(
            all(&load(&commits, &[20, 21, 40], HEADER_LEN + 9)),
            [Some(57), Some(58), Some(59)]
        );
        assert_eq!(
            all(&load(&commits, &[58], HEADER_LEN + 9)),
            [Some(57), Some(55), Some(59)],
            "the commit before stands"
        );
    }

    #[test]
    fn what_is_lost_is_named_with_its_count() {
        let key = |group: &str| [&[0, 1][..], &text(group), &text("t"), &[0; 4]].concat();
        let mut damage = Damage::default();
        assert_eq!(damage.say(), None);
        damage.lose(4, &key("g"));
        damage.lose(5, &key("h"));
        damage.replaced(&key("g"));
        let message = damage.say().unwrap();
        assert!(
            message.contains("2 record(s)")
                && message.contains("offset 4")
                && message.contains("lost are 1 (the offset of group h in t-0)"),
            "{message}"
        );
        damage.replaced(&key("h"));
        assert!(damage.say().unwrap().contains("nothing is lost"));
        damage.unread(9, 3);
        assert!(damage.say().unwrap().contains("up to 3 that do not tell"));
    }
}
