//! Reports corruption in the offsets topic.
//!
//! Only the last record of each key counts, so a load skips corrupt records and serves all groups.
//! A key whose last record is corrupt keeps its previous value.

use std::collections::HashMap;
use std::fmt::Write;
use wellhead_state::group::{GroupRecord, decode};

/// How many lost keys the log message lists.
const NAMED_MAX: usize = 10;

/// The corrupt records that a load skipped.
#[derive(Default)]
pub(super) struct Damage {
    first: Option<i64>,
    records: i64,
    /// The offset of each corrupt record that no later one has replaced, by key.
    lost: HashMap<Vec<u8>, i64>,
    /// Records with an unreadable key.
    unknown: i64,
}

impl Damage {
    pub fn corrupt(&mut self, offset: i64, key: &[u8]) {
        self.first.get_or_insert(offset);
        self.records += 1;
        self.lost.insert(key.to_owned(), offset);
    }
    pub fn unreadable(&mut self, offset: i64, records: i64) {
        self.first.get_or_insert(offset);
        self.records += records;
        self.unknown += records;
    }
    pub fn replaced(&mut self, key: &[u8]) {
        if !self.lost.is_empty() {
            self.lost.remove(key);
        }
    }

    /// None if nothing was corrupt.
    pub fn summary(&self) -> Option<String> {
        let first = self.first?;
        let mut message =
            format!("{} record(s) cannot be read, the first at offset {first}; ", self.records);
        if self.lost.is_empty() && self.unknown == 0 {
            message.push_str("later ones replaced them all, and nothing is lost");
            return Some(message);
        }
        let mut lost: Vec<(&i64, String)> =
            self.lost.iter().map(|(key, offset)| (offset, describe_key(key))).collect();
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

fn describe_key(key: &[u8]) -> String {
    match decode(key, None) {
        Ok(GroupRecord::Offset { group, topic, partition, .. }) => {
            format!("the offset of group {group} in {topic}-{partition}")
        }
        Ok(GroupRecord::Group { group, .. } | GroupRecord::Membership { group, .. }) => {
            format!("the members of group {group}")
        }
        _ => "a record of another kind".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::group::machine::GroupMachine;
    use crate::coordinator::runtime::{LogEntry, RuntimeConfig, Shard, ShardEnv, StateMachine};
    use crate::partition::Partition;
    use std::path::Path;
    use std::sync::Arc;
    use wellhead_base::TopicId;
    use wellhead_base::env::ManualClock;
    use wellhead_log::{
        AppendInfo, AppendOrigin, CommitMode, LogConfig, LogDir, LogDirOptions, PartitionLog,
        real_disk,
    };
    use wellhead_record::{BatchBuilder, BatchRef, BuilderOptions, HEADER_LEN, NO_HEADERS};
    use wellhead_state::group::Now;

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
    fn load(commits: &[(&str, i64)], damaged: &[usize], at: usize) -> Shard<GroupMachine> {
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
        // Damages the log while it is open; damage found on opening is handled by the log itself.
        let (_open, log) = logs(dir.path());
        log.load().unwrap();
        let path = dir.path().join("__consumer_offsets-0/00000000000000000000.log");
        let mut bytes = std::fs::read(&path).unwrap();
        for i in damaged {
            bytes[begins[*i] + at] ^= 1;
        }
        std::fs::write(&path, bytes).unwrap();
        let env =
            ShardEnv::new(Arc::default(), RuntimeConfig::default(), Arc::new(ManualClock::at(1)));
        let shard = Shard::new(Arc::new(Partition::new(log, 0)), env, 1);
        assert!(shard.begin_load());
        shard.load();
        shard
    }
    fn committed(groups: &Shard<GroupMachine>, group: &str) -> Option<i64> {
        groups.inspect(|m| m.groups.fetch(group, "t", TopicId::ZERO, 0).map(|c| c.offset))
    }

    #[test]
    fn corruption_loses_only_the_latest_record_of_a_key() {
        let commits: Vec<(&str, i64)> =
            (0..60).map(|i| (["g", "h", "i"][i % 3], i as i64)).collect();
        let all = |groups: &Shard<GroupMachine>| ["g", "h", "i"].map(|g| committed(groups, g));
        assert_eq!(all(&load(&commits, &[], 0)), [Some(57), Some(58), Some(59)]);
        // A record, and a header after which batches can only be found through the index.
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
    fn a_lost_marker_does_not_let_the_next_one_commit_its_offsets() {
        let (now, producer_id) = (Now { mono_ms: 0, wall_ms: 0 }, 7);
        for (lost, expected) in [(false, Some(5)), (true, None)] {
            let mut machine = GroupMachine::new(&Arc::default(), 0, 1);
            let (bytes, mut scratch) = (commit("g", 5), Vec::new());
            let batch = BatchRef::parse(&bytes).unwrap();
            let record = batch.records(&mut scratch, 1024).unwrap().next().unwrap().unwrap();
            machine.replay(now, LogEntry::Transactional { producer_id, record }).unwrap();
            if lost {
                machine
                    .replay(now, LogEntry::Unreadable { offset: 1, records: 1, reason: "" })
                    .unwrap();
            }
            assert_eq!(machine.groups.is_unstable("g", "t", 0), !lost);
            machine.replay(now, LogEntry::Marker { producer_id, commit: true }).unwrap();
            assert_eq!(
                machine.groups.fetch("g", "t", TopicId::ZERO, 0).map(|c| c.offset),
                expected
            );
        }
    }

    #[test]
    fn lost_keys_are_listed_and_counted() {
        let key = |group: &str| [&[0, 1][..], &text(group), &text("t"), &[0; 4]].concat();
        let mut damage = Damage::default();
        assert_eq!(damage.summary(), None);
        damage.corrupt(4, &key("g"));
        damage.corrupt(5, &key("h"));
        damage.replaced(&key("g"));
        let message = damage.summary().unwrap();
        assert!(
            message.contains("2 record(s)")
                && message.contains("offset 4")
                && message.contains("lost: 1 (the offset of group h in t-0)"),
            "{message}"
        );
        damage.replaced(&key("h"));
        assert!(damage.summary().unwrap().contains("nothing is lost"));
        damage.unreadable(9, 3);
        assert!(damage.summary().unwrap().contains("up to 3 with an unreadable key"));
    }
}
