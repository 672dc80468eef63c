//! The limits and edge cases that the simulation does not reach or cannot judge.

use super::AcknowledgeType::{Accept, Reject, Release, Renew};
use super::*;
use crate::group::Now;
use crate::image::{GroupSettings, ShareSettings};
use proptest::prelude::*;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, TopicId};
use wellhead_wire::messages::read_share_group_state_response::PartitionResult;

pub(super) fn key() -> SharePartitionKey {
    SharePartitionKey { group: "a:b".into(), topic: TopicId([7; 16]), partition: 3 }
}

pub(super) fn settings(change: impl FnOnce(&mut ShareSettings)) -> Arc<GroupSettings> {
    let mut settings = GroupSettings::default();
    change(&mut settings.share);
    Arc::new(settings)
}

pub(super) fn acknowledgements(offsets: Range<i64>, kind: AcknowledgeType) -> Acknowledgements {
    let mut all = Acknowledgements::default();
    all.push(
        offsets.start..=offsets.end - 1,
        &[kind as i8],
        None,
        AcknowledgeFlags::default(),
        true,
    )
    .unwrap();
    all
}

/// A share-partition with one member, and its coordinator.
pub(super) struct Queue {
    pub machine: SharePartition,
    settings: Arc<GroupSettings>,
    pub coordinator: ShareStateManager<()>,
    pub now: Now,
    pub holder: Holder,
    pub suspects: SuspectMode,
}

impl Queue {
    pub fn new(change: impl FnOnce(&mut ShareSettings)) -> Self {
        let (now, settings) = (Now { mono_ms: 0, wall_ms: 0 }, settings(change));
        let state = ShareState { start_offset: 0, leader_epoch: 0, ..ShareState::default() };
        let machine = SharePartition::new(now, settings.clone(), state);
        let mut queue = Self {
            machine,
            settings,
            coordinator: ShareStateManager::default(),
            now,
            holder: Holder { member: "m".into(), scope: LockScope::Session },
            suspects: SuspectMode::Run,
        };
        queue.call(StateRequest::Read { leader_epoch: 0 }).unwrap();
        queue
    }
    fn call(&mut self, request: StateRequest) -> Result<ShareState, Code> {
        self.coordinator.handle(self.now, &key(), (), request);
        while self.coordinator.poll_write().is_some() {
            self.coordinator.on_write_complete(Ok(()));
        }
        self.coordinator.replies.remove(0).1
    }
    pub fn flush(&mut self) {
        if let Some(update) = self.machine.poll_write() {
            self.call(StateRequest::Write(update)).unwrap();
            self.machine.on_write_durable();
        }
    }
    pub fn reload(&mut self) -> ShareState {
        self.flush();
        let state = self.call(StateRequest::Read { leader_epoch: 0 }).unwrap();
        let sent = ShareState::try_from(PartitionResult::from(&state)).unwrap();
        self.machine = SharePartition::new(self.now, self.settings.clone(), sent);
        state
    }
    pub fn pass(&mut self, ms: i64) {
        self.now = Now { mono_ms: self.now.mono_ms + ms, wall_ms: self.now.wall_ms + ms };
        self.machine.advance(self.now, &self.settings, 0);
    }
    pub fn fetch(&mut self, batch: Range<i64>) -> Vec<(Range<i64>, i16)> {
        let mut fetch = Acquisition {
            holder: self.holder.clone(),
            suspects: self.suspects,
            records_left: 500,
            strict: true,
            ..Default::default()
        };
        self.machine.acquire(self.now, &mut fetch, batch);
        fetch
            .acquired
            .iter()
            .map(|a| (a.first_offset..a.last_offset + 1, a.delivery_count))
            .collect()
    }
    pub fn acknowledge(&mut self, offsets: Range<i64>, kind: AcknowledgeType) -> Code {
        let result =
            self.machine.acknowledge(self.now, &self.holder, acknowledgements(offsets, kind));
        result.map_or_else(|e| e.code, |_| Code::NONE)
    }
}

#[test]
fn a_poison_record_does_not_take_its_batch_with_it() {
    let mut q = Queue::new(|_| {});
    while let Some((offsets, _)) = q.fetch(0..10).pop() {
        if offsets.contains(&4) {
            q.machine.release_member(q.now, "m", SessionEnd::Disconnected);
        } else {
            q.acknowledge(offsets, Accept);
        }
    }
    let stats = q.machine.stats(10);
    assert_eq!((stats.start_offset, stats.totals.discarded), (10, 1));
}

#[test]
fn stored_counts_end_a_record_that_crashes_its_leader() {
    let mut q = Queue::new(|_| {});
    for _ in 0..5 {
        let mut fetch = Acquisition { records_left: 1, store_counts: true, ..Default::default() };
        assert!(q.machine.acquire(q.now, &mut fetch, 0..2).is_some());
        q.reload();
        q.pass(0);
    }
    assert_eq!((q.fetch(0..2), q.machine.totals().discarded), (vec![(1..2, 5)], 1));
}

/// KAFKA-18494 and KAFKA-19808.
#[test]
fn gaps_in_the_stored_state_are_delivered() {
    let mut q = Queue::new(|_| {});
    q.fetch(0..10);
    q.acknowledge(2..4, Accept);
    q.acknowledge(6..7, Release);
    q.reload();
    assert_eq!(q.machine.stats(10).lag, 8);
    assert_eq!(q.fetch(0..10), [(0..2, 1), (4..6, 1), (6..7, 2), (7..10, 1)]);
}

/// KAFKA-18084 and KAFKA-19476.
#[test]
fn a_lock_does_not_expire_while_its_acknowledgement_is_written() {
    let mut q = Queue::new(|_| {});
    q.fetch(0..4);
    q.acknowledge(1..3, Accept);
    assert!(q.machine.poll_write().is_some());
    q.pass(30_000);
    assert_eq!(q.acknowledge(0..1, Accept), Code::INVALID_RECORD_STATE);
    assert_eq!(q.fetch(0..4), [(0..1, 2), (3..4, 2)]);
    assert_eq!(q.machine.poll_write(), None, "one write is in flight");
}

#[test]
fn the_back_off_doubles_up_to_its_maximum_and_continues_after_a_load() {
    let mut q = Queue::new(|s| (s.retry_backoff_ms, s.retry_backoff_max_ms) = (100, 300));
    for (count, backoff_ms) in [(1, 100), (2, 200), (3, 300), (4, 300)] {
        assert_eq!(q.fetch(0..1), [(0..1, count)]);
        q.acknowledge(0..1, Release);
        q.pass(backoff_ms - 1);
        assert_eq!(q.fetch(0..1), []);
        q.reload();
        assert_eq!(q.machine.next_deadline(q.now), Some(q.now.mono_ms + 1));
        q.pass(1);
    }
}

#[test]
fn waiting_records_are_no_locks_and_follow_the_header_and_the_log_start() {
    let mut q = Queue::new(|s| s.delay_header = Some("due".into()));
    let due: Vec<_> = (0..3_000).filter(|o| *o != 2_500).map(|o| (o, o + 1)).collect();
    q.machine.schedule(q.now, 0..3_000, &due);
    assert_eq!(q.fetch(0..3_000), [(2_500..2_501, 1)]);
    assert_eq!(q.machine.stats(0).waiting, 2_999);
    q.pass(2);
    assert_eq!(q.fetch(0..5), [(0..2, 1)]);
    q.machine.advance(q.now, &settings(|_| {}), 2_990);
    assert_eq!((q.fetch(0..3_000), q.machine.totals().lost), (vec![(2_990..3_000, 1)], 2_987));
}

#[test]
fn a_hanging_record_neither_blocks_the_queue_nor_grows_the_state() {
    let mut q = Queue::new(|s| s.record_locks_max = 2);
    q.fetch(0..1);
    for offset in 1..100 {
        assert_eq!(q.fetch(0..100), [(offset..offset + 1, 1)]);
        q.acknowledge(offset..offset + 1, [Accept, Reject][offset as usize % 2]);
    }
    let state = q.reload();
    assert_eq!(
        (state.start_offset, state.batches.iter().count(), state.complete_count),
        (0, 1, 99)
    );
}

#[test]
fn pending_dead_letters_hold_locks_and_wait_for_their_state() {
    let mut q = Queue::new(|s| {
        (s.record_locks_max, s.renew_enabled) = (2, false);
        s.dead_letter_topic = Some("dlq.t".into());
    });
    q.fetch(0..9);
    assert_eq!(q.acknowledge(0..2, Renew), Code::INVALID_RECORD_STATE);
    q.acknowledge(0..2, Reject);
    assert_eq!((q.fetch(0..9), q.machine.dead_letters().count()), (vec![], 0));
    q.reload();
    assert_eq!(q.machine.dead_letters().count(), 2);
    q.machine.on_archived(0, true);
    assert_eq!(q.fetch(0..9), [(2..3, 1)]);
}

#[test]
fn a_reset_or_a_deletion_fences_the_leader() {
    for request in
        [StateRequest::Delete, StateRequest::Initialize { state_epoch: -1, start_offset: 0 }]
    {
        let mut q = Queue::new(|_| {});
        let write = StateRequest::Write(q.machine.poll_write().unwrap());
        q.call(request).unwrap();
        assert_eq!(q.call(write.clone()), Err(Code::FENCED_STATE_EPOCH));
        q.call(StateRequest::Read { leader_epoch: 0 }).unwrap();
        assert_eq!(q.call(write), Err(Code::FENCED_STATE_EPOCH));
    }
    assert_eq!(SharePartitionKey::parse(&key().to_string()), Some(key()));
}

proptest! {
    #[test]
    fn arbitrary_packed_batches_are_rejected_or_round_trip(
        bytes in prop::collection::vec(prop_oneof![0..4u8, any::<u8>(), Just(0xff)], 0..24),
    ) {
        let message = PartitionResult { packed_batches: bytes.into(), ..Default::default() };
        if let Ok(state) = ShareState::try_from(message) {
            let again = ShareState::try_from(PartitionResult::from(&state)).unwrap();
            prop_assert_eq!(again.batches.offsets(), state.batches.offsets());
            prop_assert_eq!(again.end_offset(), state.end_offset());
        }
    }

    #[test]
    fn arbitrary_acknowledgements_apply_wholly_or_not_at_all(
        first in prop_oneof![-1..12i64, Just(i64::MIN), Just(i64::MAX - 1)],
        more in prop_oneof![-1..4i64, Just(i64::MAX)],
        types in prop::collection::vec(-1..6i8, 0..4),
    ) {
        let (mut q, mut all) = (Queue::new(|_| {}), Acknowledgements::default());
        q.fetch(0..10);
        let (reason, flags) = ("€".repeat(200), AcknowledgeFlags::default());
        let result = all
            .push(first..=first.saturating_add(more), &types, Some(&reason), flags, false)
            .and_then(|()| q.machine.acknowledge(q.now, &q.holder, all));
        let expected = result.map_or(0, |_| (first + more + 1).min(10) - first.min(10));
        prop_assert_eq!(10 - q.machine.stats(10).in_flight, expected);
    }
}
