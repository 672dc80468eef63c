//! A shard over a real log, with time and durability moved by hand.

use super::shard::LOAD_WAIT_MS;
use super::*;
use wellhead_base::env::Clock;
use wellhead_state::group::{Reply, Token};

/// A shard over a log of its own, with a clock moved by hand and nobody to make appends durable but
/// the test.
struct Bench {
    _dir: tempfile::TempDir,
    logs: wellhead_log::LogDir,
    clock: Arc<wellhead_base::env::ManualClock>,
    shared: Shared,
    partition: Arc<crate::partition::Partition>,
    shard: Shard,
}

impl Bench {
    fn new() -> Self {
        use wellhead_log::{CommitMode, LogConfig, LogDir, LogDirOptions, real_disk};
        let dir = tempfile::tempdir().unwrap();
        let clock = Arc::new(wellhead_base::env::ManualClock::at(1_000_000));
        let options = LogDirOptions { commit: CommitMode::Manual, ..LogDirOptions::default() };
        let logs = LogDir::open(dir.path(), real_disk(), clock.clone(), options).unwrap();
        let log = logs
            .partition(OFFSETS_TOPIC, 0, wellhead_base::TopicId([7; 16]), LogConfig::default())
            .unwrap();
        let partition = Arc::new(crate::partition::Partition::new(log, 0));
        let shard = Shard::new(partition.clone(), clock.clone(), GroupConfig::default(), 1);
        Self { _dir: dir, logs, clock, shared: Shared::new(), partition, shard }
    }
    /// This node, 1, and node 2 have the partition from now on, and `leader` leads it in this
    /// epoch.
    fn led_by(&self, leader: i32, epoch: i32) {
        let both = vec![1, 2];
        let role = wellhead_state::image::PartitionRole {
            leader,
            leader_epoch: epoch,
            partition_epoch: epoch,
            replicas: both.clone(),
            isr: both,
            min_isr: 1,
            available: vec![(1, 1), (2, 1)],
            ..Default::default()
        };
        self.partition.assign(self.clock.mono_ms(), 1, role);
    }
    /// What an election of this node begins.
    fn elected(&mut self, epoch: i32) {
        self.led_by(1, epoch);
        self.shard.close();
        self.shard =
            Shard::new(self.partition.clone(), self.clock.clone(), GroupConfig::default(), 1);
        assert!(self.shard.begin_load(&self.shared));
        self.shard.load(&self.shared, 1 << 20);
    }
    /// Node 2 has all that is here.
    fn followed(&self, leader_epoch: i32, last_epoch: i32) {
        let offset = self.partition.log.offsets().unwrap().log_end;
        let fetch = wellhead_state::replica::ReplicaFetch {
            from: 2,
            broker_epoch: 1,
            leader_epoch,
            offset,
            last_epoch,
            log_start: 0,
        };
        self.partition.on_follower_fetch(self.clock.mono_ms(), &fetch).unwrap();
    }
    fn ask(&self) -> oneshot::Receiver<CoordinatorResult<()>> {
        let (sender, receiver) = oneshot::channel();
        self.shard.submit(&self.shared, read_op(sender, |_, _| ()));
        receiver
    }
    /// Commits an offset of a simple group; the answer comes when the log is asked to be durable.
    fn commit(&self, token: Token, offset: i64) -> oneshot::Receiver<CoordinatorResult<Reply>> {
        use wellhead_state::group::{NewOffset, OffsetCommit};
        let (sender, receiver) = oneshot::channel();
        let op: Op = Box::new(move |r| {
            let Ok(ready) = r else { return };
            ready.wait_for(token, sender);
            ready.with_groups(|groups, now, _, fx| {
                let topic_id = wellhead_base::TopicId::ZERO;
                let offsets = vec![NewOffset {
                    topic: "t".into(),
                    topic_id,
                    partition: 0,
                    offset,
                    leader_epoch: -1,
                    metadata: None,
                }];
                let commit = OffsetCommit {
                    group: "g",
                    generation: -1,
                    member_id: "",
                    instance_id: None,
                    retention_ms: -1,
                    version: 9,
                    offsets,
                };
                groups.commit(now, token, &commit, fx);
            });
        });
        self.shard.submit(&self.shared, op);
        receiver
    }
    fn committed(&self) -> Option<i64> {
        let (sender, mut receiver) = oneshot::channel();
        let id = wellhead_base::TopicId::ZERO;
        self.shard.submit(
            &self.shared,
            read_op(sender, move |groups, _| groups.fetch("g", "t", id, 0).map(|c| c.offset)),
        );
        receiver.try_recv().unwrap().unwrap()
    }
}

#[test]
fn a_request_waits_for_a_load_but_not_for_long() {
    let b = Bench::new();
    assert!(b.shard.begin_load(&b.shared) && !b.shard.begin_load(&b.shared));
    let mut early = b.ask();
    b.clock.advance(LOAD_WAIT_MS - 1);
    assert_eq!(b.shard.drive(&b.shared, false), Some(b.clock.mono_ms() + 1));
    assert!(early.try_recv().is_err());
    b.clock.advance(1);
    b.shard.drive(&b.shared, false);
    assert_eq!(early.try_recv(), Ok(Err(Code::COORDINATOR_LOAD_IN_PROGRESS)));
    assert_eq!(b.ask().try_recv(), Ok(Err(Code::COORDINATOR_LOAD_IN_PROGRESS)));
    b.shard.load(&b.shared, 1 << 20);
    assert_eq!(b.ask().try_recv(), Ok(Ok(())));
}

#[test]
fn those_who_waited_for_the_load_go_in_their_order() {
    let b = Bench::new();
    b.shard.begin_load(&b.shared);
    let mut first = b.commit(1, 10);
    let mut second = b.commit(2, 20);
    b.shard.load(&b.shared, 1 << 20);
    assert!(first.try_recv().is_err(), "not durable yet");
    b.logs.commit_now().unwrap();
    b.shard.drive(&b.shared, false);
    for r in [&mut first, &mut second] {
        assert_eq!(r.try_recv(), Ok(Ok(Reply::Commit(vec![Code::NONE]))));
    }
    assert_eq!(b.committed(), Some(20));
}

#[test]
fn a_commit_is_seen_and_acknowledged_when_it_is_durable_and_after_closing_nothing_is_appended() {
    let b = Bench::new();
    b.shard.begin_load(&b.shared);
    b.shard.load(&b.shared, 1 << 20);
    let mut first = b.commit(1, 10);
    b.shard.drive(&b.shared, false);
    assert!(first.try_recv().is_err() && b.committed().is_none() && !b.shard.is_idle(&b.shared));
    b.logs.commit_now().unwrap();
    assert!(b.shard.is_idle(&b.shared));
    assert_eq!(
        (first.try_recv(), b.committed()),
        (Ok(Ok(Reply::Commit(vec![Code::NONE]))), Some(10))
    );
    // The directory is gone under it: the commit fails and what was committed stays.
    b.logs.close().unwrap();
    let mut late = b.commit(2, 11);
    let Ok(Ok(Reply::Commit(codes))) = late.try_recv() else { panic!("not answered") };
    assert!(!codes[0].is_ok());
    assert_eq!(b.committed(), Some(10));
    b.shard.close();
    assert_eq!(b.ask().try_recv(), Ok(Err(Code::COORDINATOR_NOT_AVAILABLE)));
}

#[test]
fn what_another_leader_appends_is_no_acknowledgement_here() {
    let mut b = Bench::new();
    b.elected(1);
    let mut first = b.commit(1, 10);
    b.logs.commit_now().unwrap();
    b.shard.drive(&b.shared, false);
    assert!(first.try_recv().is_err(), "node 2 has not got it");
    b.followed(1, 1);
    b.shard.drive(&b.shared, false);
    assert_eq!(first.try_recv(), Ok(Ok(Reply::Commit(vec![Code::NONE]))));
    let mut late = b.commit(2, 11);
    b.led_by(2, 2);
    b.shard.drive(&b.shared, false);
    assert_eq!(late.try_recv(), Ok(Ok(Reply::Commit(vec![Code::NOT_COORDINATOR]))));
    assert_eq!(b.ask().try_recv(), Ok(Err(Code::NOT_COORDINATOR)));
}

#[test]
fn a_new_leader_answers_once_all_that_it_has_is_visible() {
    let mut b = Bench::new();
    b.elected(1);
    let mut first = b.commit(1, 10);
    b.logs.commit_now().unwrap();
    // Nobody was told that it is committed, and nobody is told that it is not.
    b.elected(3);
    assert!(matches!(first.try_recv(), Err(oneshot::error::TryRecvError::Closed)));
    let mut asks = b.ask();
    b.shard.drive(&b.shared, false);
    assert!(asks.try_recv().is_err());
    b.followed(3, 1);
    b.shard.drive(&b.shared, false);
    assert_eq!((asks.try_recv(), b.committed()), (Ok(Ok(())), Some(10)));
}
