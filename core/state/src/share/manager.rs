//! The share-partitions of one `__share_group_state` partition (Kafka's `ShareCoordinatorShard`).
//!
//! State changes when its record is queued, and every reply waits for the last queued record.
//! Merging an update is idempotent, so a leader can retry a write. A copy that arrives after a
//! later write is rejected.
//!
//! A new leader's read stores its leader epoch, which fences the previous leader. Altering or
//! deleting offsets changes the state epoch.
//!
//! When the partition has grown by 256 KiB and by the size of its last checkpoint, the coordinator
//! writes a snapshot of every state and deletes the earlier records.

use super::codec::{self, StateRecord};
use super::packed::PackedRanges;
use super::state_batch::StateBatch;
use super::stored::{SharePartitionKey, ShareState, Totals};
use crate::bugs::{self, Bug};
use crate::group::{KeyValue, Now};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wellhead_base::Code;

/// A checkpoint is due when the log has grown by this much, and by the last checkpoint's size.
const CHECKPOINT_BYTES_MIN: usize = 256 * 1024;

#[derive(Debug, Clone)]
pub enum StateRequest {
    /// Replaces the state. A `state_epoch` of -1 selects the next one.
    Initialize {
        state_epoch: i32,
        start_offset: i64,
    },
    /// Fences earlier leaders and creates missing state, unless `leader_epoch` is -1.
    Read {
        leader_epoch: i32,
    },
    Write(ShareState),
    Delete,
}

/// `T` identifies a request. Only the reply to a read has a state other than the default.
pub struct ShareStateManager<T> {
    pub replies: Vec<(T, Result<ShareState, Code>)>,
    entries: BTreeMap<SharePartitionKey, Entry>,
    /// Above the epochs of deleted states, whose leaders must not write to a recreated one.
    first_state_epoch: i32,
    queued: VecDeque<KeyValue>,
    /// The incomplete writes in log order, each with the replies that wait for it.
    pending: VecDeque<(SharePartitionKey, Vec<(T, ShareState)>)>,
    /// Keys whose last change may be missing from the log.
    unwritten: BTreeSet<SharePartitionKey>,
    checkpoint_bytes: usize,
    bytes_since_checkpoint: usize,
}

#[derive(Default)]
struct Entry {
    state: ShareState,
    snapshot_epoch: i32,
}

impl<T> Default for ShareStateManager<T> {
    fn default() -> Self {
        Self {
            replies: Vec::new(),
            entries: BTreeMap::new(),
            first_state_epoch: 0,
            queued: VecDeque::new(),
            pending: VecDeque::new(),
            unwritten: BTreeSet::new(),
            checkpoint_bytes: 0,
            bytes_since_checkpoint: 0,
        }
    }
}

impl<T> ShareStateManager<T> {
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        self.bytes_since_checkpoint += key.len() + value.map_or(0, <[u8]>::len);
        let Some((key, record)) = codec::decode(key, value).map_err(|e| e.to_string())? else {
            return Ok(());
        };
        let state = match record {
            StateRecord::Snapshot(value) => {
                let entry = self.entries.entry(key.clone()).or_default();
                // A crash may have cut off the continuation, so the earlier batches must stay.
                if !value.continued || value.state_epoch != entry.state.state_epoch {
                    entry.state = ShareState::default();
                }
                entry.snapshot_epoch = value.snapshot_epoch;
                ShareState::try_from(value)
            }
            StateRecord::Update(value) => ShareState::try_from(value),
            StateRecord::Tombstone => {
                self.remove(&key);
                return Ok(());
            }
        };
        self.entries.entry(key).or_default().merge(&state.map_err(|e| e.to_string())?);
        Ok(())
    }

    pub fn handle(&mut self, now: Now, key: &SharePartitionKey, token: T, request: StateRequest) {
        if self.unwritten.contains(key) {
            self.snapshot(now, key);
        }
        match self.apply(now, key, request) {
            Ok(state) => self.reply_when_durable(token, state),
            Err(code) => self.replies.push((token, Err(code))),
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &SharePartitionKey> {
        self.entries.keys()
    }

    pub fn needs_checkpoint(&self) -> bool {
        self.bytes_since_checkpoint > self.checkpoint_bytes.max(CHECKPOINT_BYTES_MIN)
    }

    /// Writes a snapshot of every state. After a successful reply, earlier records are obsolete.
    pub fn checkpoint(&mut self, now: Now, token: T) {
        self.bytes_since_checkpoint = 0;
        let keys: Vec<_> = self.keys().chain(&self.unwritten).cloned().collect();
        keys.iter().for_each(|key| self.snapshot(now, key));
        self.checkpoint_bytes = std::mem::take(&mut self.bytes_since_checkpoint);
        self.reply_when_durable(token, ShareState::default());
    }

    pub fn poll_write(&mut self) -> Option<KeyValue> {
        self.queued.pop_front()
    }

    /// Completes the oldest write. A failure also fails the later replies, which may depend on it.
    pub fn on_write_complete(&mut self, result: Result<(), Code>) {
        let Some((key, mut waiting)) = self.pending.pop_front() else { return };
        if result.is_err() {
            self.unwritten.insert(key);
            self.pending.iter_mut().for_each(|(_, later)| waiting.append(later));
        }
        let replies = waiting.into_iter().map(|(token, state)| (token, result.map(|()| state)));
        self.replies.extend(replies);
    }

    fn apply(
        &mut self,
        now: Now,
        key: &SharePartitionKey,
        request: StateRequest,
    ) -> Result<ShareState, Code> {
        match request {
            StateRequest::Initialize { mut state_epoch, start_offset } => {
                let exists = self.entries.contains_key(key);
                let entry = self.get_or_create(key);
                if state_epoch < 0 {
                    state_epoch = entry.state.state_epoch.saturating_add(1);
                } else if exists && state_epoch < entry.state.state_epoch {
                    return Err(Code::FENCED_STATE_EPOCH);
                }
                entry.state = ShareState {
                    state_epoch,
                    start_offset,
                    complete_count: 0,
                    ..Default::default()
                };
                self.snapshot(now, key);
            }

            StateRequest::Read { leader_epoch } => {
                if leader_epoch >= 0 {
                    let state = &mut self.get_or_create(key).state;
                    if leader_epoch < state.leader_epoch {
                        return Err(Code::FENCED_LEADER_EPOCH);
                    }
                    state.leader_epoch = leader_epoch;
                    // Also for an unchanged epoch: a deposed coordinator cannot commit this
                    // record, and so cannot return stale state.
                    self.snapshot(now, key);
                }
                return Ok(self.entries.get(key).map_or_default(|entry| entry.state.clone()));
            }

            StateRequest::Write(update) => self.update(key, update)?,
            StateRequest::Delete => {
                self.remove(key);
                self.snapshot(now, key);
            }
        }
        Ok(ShareState::default())
    }

    fn update(&mut self, key: &SharePartitionKey, mut update: ShareState) -> Result<(), Code> {
        let entry = self.entries.get_mut(key).ok_or(Code::FENCED_STATE_EPOCH)?;
        let stored = &entry.state;
        let is_stale = update.leader_epoch < stored.leader_epoch
            || (1..stored.sequence).contains(&update.sequence);
        if is_stale && !bugs::on(Bug::StaleShareWriteAccepted) {
            return Err(Code::FENCED_LEADER_EPOCH);
        }
        if update.state_epoch != stored.state_epoch {
            return Err(Code::FENCED_STATE_EPOCH);
        }
        // Kafka's replay takes the last start offset, not the highest.
        update.start_offset = update.start_offset.max(stored.start_offset);
        if update != (ShareState { batches: PackedRanges::default(), ..*stored }) {
            entry.merge(&update);
            let records = codec::records(&update, entry.snapshot_epoch, None);
            records.iter().for_each(|record| self.queue(key, record));
        }
        Ok(())
    }

    fn get_or_create(&mut self, key: &SharePartitionKey) -> &mut Entry {
        let state = ShareState { state_epoch: self.first_state_epoch, ..ShareState::default() };
        self.entries.entry(key.clone()).or_insert(Entry { state, ..Entry::default() })
    }

    fn remove(&mut self, key: &SharePartitionKey) {
        if let Some(Entry { state, .. }) = self.entries.remove(key) {
            self.first_state_epoch =
                state.state_epoch.saturating_add(1).max(self.first_state_epoch);
        }
    }

    /// Queues the key's whole state, or its tombstone.
    fn snapshot(&mut self, now: Now, key: &SharePartitionKey) {
        self.unwritten.remove(key);
        let Some(entry) = self.entries.get_mut(key) else {
            return self.queue(key, &StateRecord::Tombstone);
        };
        entry.snapshot_epoch = entry.snapshot_epoch.saturating_add(1);
        let records = codec::records(&entry.state, entry.snapshot_epoch, Some(now.wall_ms));
        records.iter().for_each(|record| self.queue(key, record));
    }

    fn queue(&mut self, key: &SharePartitionKey, record: &StateRecord) {
        let encoded = codec::encode(key, record);
        self.bytes_since_checkpoint +=
            encoded.0.len() + encoded.1.as_deref().map_or(0, <[u8]>::len);
        self.queued.push_back(encoded);
        self.pending.push_back((key.clone(), Vec::new()));
    }

    fn reply_when_durable(&mut self, token: T, state: ShareState) {
        match self.pending.back_mut() {
            Some((_, waiting)) => waiting.push((token, state)),
            None => self.replies.push((token, Ok(state))),
        }
    }
}

impl Entry {
    fn merge(&mut self, update: &ShareState) {
        let state = &mut self.state;
        state.state_epoch = state.state_epoch.max(update.state_epoch);
        state.leader_epoch = state.leader_epoch.max(update.leader_epoch);
        state.start_offset = state.start_offset.max(update.start_offset);
        state.complete_count = update.complete_count;
        state.totals = Totals {
            dead_lettered: state.totals.dead_lettered.max(update.totals.dead_lettered),
            discarded: state.totals.discarded.max(update.totals.discarded),
            lost: state.totals.lost.max(update.totals.lost),
        };
        state.sequence = state.sequence.max(update.sequence);
        state.scanned_offset = state.scanned_offset.max(update.scanned_offset);
        state.partition_count = state.partition_count.max(update.partition_count);
        let stays = match update.sequence {
            1.. => StateBatch::is_in_later_stage,
            _ => StateBatch::is_more_advanced,
        };
        state.batches.merge(&mut update.batches.iter(), stays);
        state.batches.clear(0..state.start_offset);
    }
}
