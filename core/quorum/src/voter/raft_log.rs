//! openraft's log storage: the partition `__cluster_quorum-0`, with one entry per batch. An entry's
//! index is its offset, and its term is the leader epoch. The vote is in `state_file`.
//!
//! An entry is reported as flushed only once the high watermark has passed it. Entries up to
//! `PersistentState::purged` are ignored even if still on disk. openraft serializes all writes.

use super::codec::{Payload, Reader, TERM_MAX, Writer};
use super::reserve::DiskReserve;
use super::state_file::StateFile;
use super::types::{Entry, LogId, Types, Vote, log_id};
use crate::QUORUM_TOPIC;
use crate::blocking::Blocking;
use bytes::Bytes;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Weak};
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Clock;
use wellhead_base::limits::{QUORUM_BATCH_BYTES_MAX, QUORUM_ENTRIES_MAX, QUORUM_SEND_BYTES};
use wellhead_log::{
    AppendInfo, AppendOrigin, CleanupPolicy, LogConfig, LogDir, LogError, PartitionLog, ReadUpTo,
};
use wellhead_record::{BatchBuilder, BatchRef, Batches, BuilderOptions, NO_HEADERS};

/// Random ids have their version in them, so that no topic gets this one.
const QUORUM_ID: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]);
/// Read at a time.
const READ_BYTES: usize = 1024 * 1024;
const SEGMENT_BYTES: u64 = 64 * 1024 * 1024;

/// A shared handle to the Raft log.
#[derive(Clone)]
pub(crate) struct RaftLog {
    shared: Arc<Shared>,
}

struct Shared {
    log: Arc<PartitionLog>,
    state_file: Arc<StateFile>,
    clock: Arc<dyn Clock>,
    blocking: Blocking,
    reserve: Arc<DiskReserve>,
    /// Unflushed appends: end offset, monotonic start time and callback.
    waiting: Mutex<VecDeque<(i64, i64, IOFlushed<Types>)>>,
}

pub(crate) fn io(e: LogError) -> io::Error {
    io::Error::other(e)
}

/// Loads the partition log. Blocks on the disk.
pub(crate) fn open_log(dir: &LogDir) -> io::Result<Arc<PartitionLog>> {
    let config = LogConfig {
        segment_bytes: SEGMENT_BYTES,
        segment_ms: i64::MAX,
        retention_ms: -1,
        cleanup: CleanupPolicy { delete: false, compact: false },
        ..LogConfig::default()
    };
    let log = dir.partition(QUORUM_TOPIC, 0, QUORUM_ID, config).map_err(io)?;
    log.load().map_err(io)?;
    Ok(log)
}

impl RaftLog {
    /// Blocks on the disk.
    pub fn open(
        dir: &LogDir,
        state_file: Arc<StateFile>,
        clock: Arc<dyn Clock>,
        blocking: Blocking,
        reserve: Arc<DiskReserve>,
    ) -> io::Result<Self> {
        let log = open_log(dir)?;
        let shared = Arc::new(Shared {
            log,
            state_file,
            clock,
            blocking,
            reserve,
            waiting: Mutex::default(),
        });
        if let Some(purged) = shared.state_file.get().purged {
            shared.drop_below(&purged)?;
        }
        let hook: Weak<Shared> = Arc::downgrade(&shared);
        shared.log.set_on_advance(Arc::new(move || {
            if let Some(shared) = hook.upgrade() {
                shared.complete_flushes();
            }
        }));
        Ok(Self { shared })
    }

    /// The monotonic time of the oldest unflushed append.
    pub fn oldest_unflushed_ms(&self) -> Option<i64> {
        self.shared.waiting.lock().front().map(|w| w.1)
    }

    /// Entries from index `from` on, below `to`, until they come to `bytes_max`; at least one if
    /// there is one. Blocks on the disk.
    pub fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.shared.read(from, to, bytes_max)
    }

    /// Whether this very entry is here and durable under this vote, which is the latest; so that a
    /// leader of that vote may count on it.
    pub async fn holds(&self, id: LogId, vote: Vote) -> io::Result<bool> {
        self.run(move |s| {
            let there =
                s.read(id.index, id.index + 1, usize::MAX)?.pop().is_some_and(|e| e.log_id == id);
            Ok(there
                && s.state_file.vote() == Some(vote)
                && s.log.high_watermark() > id.index as i64)
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        f: impl FnOnce(&Shared) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let shared = self.shared.clone();
        self.shared.blocking.run(move || f(&shared)).await
    }
    /// Like `run`, but retries while the disk is full.
    async fn write<T: Send + 'static>(
        &self,
        f: impl Fn(&Shared) -> io::Result<T> + Send + Clone + 'static,
    ) -> io::Result<T> {
        loop {
            match self.run(f.clone()).await {
                Err(e) if self.shared.reserve.should_retry(&e).await => {}
                done => {
                    self.shared.reserve.on_write();
                    return done;
                }
            }
        }
    }
}

impl Shared {
    /// Completes the callbacks of durable appends, or of all appends if the log has failed.
    fn complete_flushes(&self) {
        let failed = self.log.failed();
        let durable = self.log.high_watermark();
        let mut waiting = self.waiting.lock();
        while let Some((end, _, flushed)) =
            waiting.pop_front_if(|(end, ..)| failed.is_some() || *end <= durable)
        {
            flushed.io_completed(match &failed {
                Some(e) if end > durable => Err(io(e.clone())),
                _ => Ok(()),
            });
        }
    }

    /// The index that the first entry has, if there is one.
    fn first(&self) -> u64 {
        self.state_file.get().purged.map_or(0, |p| p.index + 1)
    }

    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let end = self.log.offsets().map_err(io)?.log_end as u64;
        let (mut at, to) = (from.max(self.first()), to.min(end));
        let (mut entries, mut used) = (Vec::new(), 0);
        while at < to && used < bytes_max {
            let slice = self.log.read(at as i64, READ_BYTES.min(bytes_max), ReadUpTo::LogEnd, true);
            let bytes = slice.map_err(io::Error::other)?.to_bytes().map_err(io)?;
            let before = at;
            for batch in Batches::new(&bytes) {
                let batch = batch.map_err(io::Error::other)?;
                if batch.base_offset() as u64 != at
                    || at >= to
                    || (used > 0 && used + batch.len() > bytes_max)
                {
                    break;
                }
                entries.push(decode(&batch, &bytes)?);
                (at, used) = (at + 1, used + batch.len());
            }
            if at == before {
                if used > 0 {
                    break;
                }
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("{}: there is no entry {at}", self.log.path().display()),
                ));
            }
        }
        Ok(entries)
    }

    /// Makes the log begin behind `purged`, also when it ends before.
    fn drop_below(&self, purged: &LogId) -> io::Result<()> {
        begin_at(
            &self.log,
            purged.index as i64 + 1,
            purged.leader_id.term as i32,
            self.clock.wall_ms(),
        )
        .map_err(io)
    }

    /// Appends the entries and returns the new log end.
    fn append(&self, entries: &[Entry]) -> io::Result<i64> {
        let now = self.clock.wall_ms();
        let mut bytes = Vec::new();
        let mut epoch = 0;
        for entry in entries {
            if entry.log_id.leader_id.term > TERM_MAX {
                return Err(io::Error::other("the cluster's Raft terms are exhausted"));
            }
            epoch = entry.log_id.leader_id.term as i32;
            encode(entry, now, &mut bytes)?;
        }
        let info =
            AppendInfo { leader_epoch: epoch, origin: AppendOrigin::Replication, now_ms: now };
        let appended = self.log.append(&mut bytes, info).map_err(io::Error::other)?;
        self.reserve.fill();
        Ok(appended.last_offset + 1)
    }

    /// Calls `flushed` once the log is durable up to `end`.
    fn await_flush(&self, end: i64, flushed: IOFlushed<Types>) {
        if bugs::on(Bug::EntryBeforeDurable) {
            return flushed.io_completed(Ok(()));
        }
        self.waiting.lock().push_back((end, self.clock.mono_ms(), flushed));
        // It may have become durable before it stood in the queue.
        self.complete_flushes();
    }
}

/// Durably moves a log's start to `at`. A shorter log first gets a filler record at `at - 1`,
/// because offsets continue from the last record.
pub(crate) fn begin_at(
    log: &PartitionLog,
    at: i64,
    epoch: i32,
    now_ms: i64,
) -> Result<(), LogError> {
    let offsets = log.offsets()?;
    if offsets.log_start >= at && offsets.log_end >= at {
        return Ok(());
    }
    if offsets.log_end < at {
        let options = BuilderOptions {
            base_offset: at - 1,
            leader_epoch: epoch,
            ..BuilderOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        let filler = builder.append(now_ms, None, None, NO_HEADERS).and_then(|_| builder.finish());
        let mut filler = filler.map_err(|e| LogError::Invalid(e.to_string().into()))?;
        let info = AppendInfo { leader_epoch: epoch, origin: AppendOrigin::Replication, now_ms };
        log.append(&mut filler, info).map_err(|e| LogError::Invalid(e.message.into()))?;
    }
    log.flush()?;
    log.delete_records(at).map(|_| ())
}

fn encode(entry: &Entry, now_ms: i64, out: &mut Vec<u8>) -> io::Result<()> {
    let mut value = Writer::default();
    value.payload(&entry.payload);
    let mut builder = BatchBuilder::new(BuilderOptions {
        base_offset: entry.log_id.index as i64,
        leader_epoch: entry.log_id.leader_id.term as i32,
        ..BuilderOptions::default()
    });
    builder.append(now_ms, None, Some(&value.out), NO_HEADERS).map_err(io::Error::other)?;
    builder.finish_into(out).map_err(io::Error::other)
}

/// `bytes` is what the batch borrows from, so that a value is shared and not copied.
pub(crate) fn decode(batch: &BatchRef<'_>, bytes: &Bytes) -> io::Result<Entry> {
    batch.verify_crc().map_err(io::Error::other)?;
    let mut scratch = Vec::new();
    // An entry's own bound, and its frame.
    let mut records = batch
        .records(&mut scratch, QUORUM_BATCH_BYTES_MAX + READ_BYTES)
        .map_err(io::Error::other)?;
    let record = records
        .next()
        .ok_or_else(|| io::Error::other("an entry has no record"))?
        .map_err(io::Error::other)?;
    let value = bytes.slice_ref(record.value.unwrap_or_default());
    let mut reader = Reader::new(value);
    let payload: Payload = reader.payload()?;
    reader.end()?;
    Ok(Entry { log_id: log_id(batch.leader_epoch() as u64, batch.base_offset() as u64), payload })
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(n) => *n,
            Bound::Excluded(n) => n + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(n) => n + 1,
            Bound::Excluded(n) => *n,
            Bound::Unbounded => u64::MAX,
        };
        self.run(move |s| s.read(from, to, usize::MAX)).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let end = end.min(start.saturating_add(QUORUM_ENTRIES_MAX as u64));
        self.run(move |s| s.read(start, end, QUORUM_SEND_BYTES)).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.state_file.vote())
    }
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.run(|s| {
            let last_purged_log_id = s.state_file.get().purged;
            let end = s.log.offsets().map_err(io)?.log_end as u64;
            let last = if end > s.first() {
                s.read(end - 1, end, usize::MAX)?.pop().map(|e| e.log_id)
            } else {
                None
            };
            Ok(LogState { last_purged_log_id, last_log_id: last.or(last_purged_log_id) })
        })
        .await
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.write(move |s| s.state_file.change(|k| k.vote = Some(vote))).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Arc<[Entry]> = entries.into_iter().collect();
        let end = self.write(move |s| s.append(&entries)).await?;
        self.shared.await_flush(end, callback);
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        self.run(move |s| {
            // Complete the pending flush callbacks before their entries are removed.
            s.log.flush().map_err(io)?;
            s.complete_flushes();
            s.log.truncate_to(last_log_id.map_or(0, |l| l.index as i64 + 1)).map_err(io)
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.run(move |s| {
            let kept = s.state_file.get();
            if kept.base.is_none_or(|b| b.last.index < log_id.index) {
                return Err(io::Error::other(format!(
                    "cannot purge entries up to {log_id}: no snapshot covers them"
                )));
            }
            if kept.purged.is_none_or(|p| p.index < log_id.index) {
                // The state file goes first: purged entries may remain on disk, but live ones must
                // not be missing.
                s.state_file.change(|k| k.purged = Some(log_id))?;
            }
            s.drop_below(&log_id)
        })
        .await
    }
}
