//! Tests of leaders and followers on real logs. The test acts as the network and the controller.

use super::*;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, ManualClock, Rng};
use wellhead_log::{
    AppendResult, CommitMode, LogConfig, LogDir, LogDirOptions, ReadUpTo, real_disk,
};
use wellhead_record::{BatchBuilder, Batches, BuilderOptions, NO_HEADERS};

const LAG_MS: i64 = 1_000;

struct Broker {
    id: i32,
    dir: tempfile::TempDir,
    clock: Arc<ManualClock>,
    open: Option<(LogDir, Partition)>,
}

impl Broker {
    fn new(id: i32, clock: &Arc<ManualClock>) -> Broker {
        let mut broker =
            Broker { id, dir: tempfile::tempdir().unwrap(), clock: clock.clone(), open: None };
        broker.start();
        broker
    }
    fn start(&mut self) {
        let options = LogDirOptions { commit: CommitMode::Manual, ..LogDirOptions::default() };
        let logs = LogDir::open(self.dir.path(), real_disk(), self.clock.clone(), options).unwrap();
        let config =
            LogConfig { segment_bytes: 2_000, index_interval_bytes: 100, ..LogConfig::default() };
        let log = logs.partition("t", 0, TopicId([7; 16]), config).unwrap();
        self.open = Some((logs, Partition::new(log, 0)));
    }
    /// Kills the process; written data survives.
    fn kill(&mut self) {
        self.open = None;
    }
    fn p(&self) -> &Partition {
        &self.open.as_ref().expect("it is up").1
    }
    fn sync(&self) {
        self.open.as_ref().expect("it is up").0.commit_now().unwrap();
    }
    fn produce(&self, value: &str) -> Result<AppendResult, AppendError> {
        let mut b = BatchBuilder::new(BuilderOptions::default());
        b.append(1, None, Some(value.as_bytes()), NO_HEADERS).unwrap();
        self.p().append(&mut b.finish().unwrap(), wellhead_log::AppendOrigin::Client, &*self.clock)
    }
    /// Offset, leader epoch and value of every record.
    fn records(&self) -> Vec<(i64, i32, String)> {
        let log = &self.p().log;
        let mut out = Vec::new();
        let mut next = log.log_start_offset();
        loop {
            let slice = log.read(next, 1 << 20, ReadUpTo::LogEnd, true).unwrap();
            if slice.is_empty() {
                return out;
            }
            for b in Batches::new(&slice.to_bytes().unwrap()) {
                let b = b.unwrap();
                for r in b.records(&mut Vec::new(), 1 << 20).unwrap() {
                    let r = r.unwrap();
                    out.push((
                        r.offset,
                        b.leader_epoch(),
                        String::from_utf8(r.value.unwrap().to_vec()).unwrap(),
                    ));
                }
                next = b.last_offset() + 1;
            }
        }
    }
}

/// Brokers 1, 2 and 3 with one partition, as the metadata log has it.
struct Cluster {
    clock: Arc<ManualClock>,
    brokers: Vec<Broker>,
    role: PartitionRole,
}

impl Cluster {
    fn new(isr: &[i32]) -> Cluster {
        let clock = Arc::new(ManualClock::at(1_000_000));
        let brokers = (1..=3).map(|id| Broker::new(id, &clock)).collect();
        let available = (1..=3).map(|id| (id, i64::from(id))).collect();
        let role = PartitionRole {
            leader: 1,
            leader_epoch: 1,
            partition_epoch: 1,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            min_isr: 2,
            available,
            ..PartitionRole::default()
        };
        let cluster = Cluster { clock, brokers, role };
        cluster.publish_roles();
        cluster
    }
    fn broker(&self, id: i32) -> &Broker {
        &self.brokers[id as usize - 1]
    }
    fn leader(&self) -> &Broker {
        self.broker(self.role.leader)
    }
    fn now(&self) -> i64 {
        self.clock.mono_ms()
    }
    /// Every live broker reads the metadata log.
    fn publish_roles(&self) {
        for b in self.brokers.iter().filter(|b| b.open.is_some()) {
            b.p().assign(self.now(), b.id, self.role.clone());
        }
    }
    fn change(&mut self, f: impl FnOnce(&mut PartitionRole)) {
        f(&mut self.role);
        self.role.partition_epoch += 1;
        self.publish_roles();
    }
    fn elect(&mut self, leader: i32) {
        self.change(|r| (r.leader, r.leader_epoch) = (leader, r.leader_epoch + 1));
    }
    /// One follower fetch with a byte limit. Returns false if no request was made.
    fn fetch(&self, id: i32, bytes: usize) -> bool {
        let follower = self.broker(id).p();
        let Some(ask) = follower.fetch_position() else { return false };
        let leader = self.broker(ask.leader).p();

        let (leader_epoch, offset, last_epoch, log_start) =
            (ask.leader_epoch, ask.offset, ask.last_epoch, ask.log_start);
        let fetch = ReplicaFetch {
            from: id,
            broker_epoch: i64::from(id),
            leader_epoch,
            offset,
            last_epoch,
            log_start,
        };
        let response =
            leader.on_follower_fetch(self.now(), &fetch).unwrap_or_else(|e| panic!("{ask:?}: {e}"));

        let offsets = leader.log.offsets().unwrap();
        let (mut records, diverges) = match response {
            LogMatch::Diverges(at) => (Vec::new(), Some(at)),
            // Out of range is answered without records.
            LogMatch::Matches => {
                let read = leader.log.read(ask.offset, bytes, ReadUpTo::LogEnd, true);
                (read.map_or(Vec::new(), |s| s.to_bytes().unwrap().to_vec()), None)
            }
        };

        let (leader_epoch, high_watermark, log_start) =
            (ask.leader_epoch, offsets.high_watermark, offsets.log_start);
        follower
            .on_leader_response(
                self.now(),
                LeaderResponse {
                    leader_epoch,
                    diverges,
                    high_watermark,
                    log_start,
                    records: &mut records,
                },
            )
            .unwrap();
        Partition::adopt_starts(&[follower]).remove(0).unwrap();
        true
    }
    /// All replicas sync and fetch until they have caught up.
    fn settle(&self) {
        for _ in 0..10 {
            for b in self.brokers.iter().filter(|b| b.open.is_some()) {
                b.sync();
                if b.id != self.role.leader {
                    self.fetch(b.id, 1 << 20);
                }
            }
        }
    }
    /// The leader proposes an ISR change, which is accepted.
    fn grow(&mut self) {
        if let Some(p) = self.leader().p().propose_isr(self.now(), LAG_MS) {
            assert_eq!(
                (p.leader_epoch, p.partition_epoch),
                (self.role.leader_epoch, self.role.partition_epoch)
            );
            self.change(|r| r.isr = p.isr.iter().map(|m| m.0).collect());
        }
    }
}

#[test]
fn a_record_is_acknowledged_when_the_isr_has_synced_it() {
    let c = Cluster::new(&[1, 2]);
    let a = c.leader().produce("a").unwrap();
    let acknowledged = || c.leader().p().acknowledged(a.last_offset, a.leader_epoch);
    assert_eq!(c.broker(2).produce("b").unwrap_err().code, Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        (c.leader().p().check_leader(), c.broker(3).p().check_leader()),
        (Ok(()), Err(Code::NOT_LEADER_OR_FOLLOWER))
    );
    c.leader().sync();
    assert_eq!(acknowledged(), None);
    assert!(c.fetch(2, 1_000) && c.fetch(3, 1_000));
    assert!(!c.fetch(2, 1_000), "it has not synced what it got");
    c.broker(2).sync();
    assert_eq!(acknowledged(), None, "the leader has not heard of it");
    assert!(c.fetch(2, 1_000));
    assert_eq!((acknowledged(), c.broker(2).p().log.high_watermark()), (Some(Ok(())), 1));
    assert_eq!(c.broker(3).p().log.high_watermark(), 0, "it has the leader's last reported value");
    // The ISR shrinks under a waiting request.
    let mut c = c;
    let b = c.leader().produce("b").unwrap();
    c.change(|r| r.isr = vec![1]);
    assert!(!c.leader().p().leader_state().has_min_isr());
    assert_eq!(
        c.leader().p().acknowledged(b.last_offset, b.leader_epoch),
        Some(Err(Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND))
    );
    c.elect(2);
    assert_eq!(
        c.broker(1).p().acknowledged(a.last_offset, a.leader_epoch),
        Some(Err(Code::NOT_LEADER_OR_FOLLOWER))
    );
}

#[tokio::test(start_paused = true)]
async fn waiters_wake_on_high_watermark_and_leader_changes() {
    use std::time::Duration;
    use tokio::time::Instant;
    let c = Cluster::new(&[1, 2]);
    for lost in [false, true] {
        let a = c.leader().produce("a").unwrap();
        let deadline = Instant::now() + Duration::from_secs(5);
        let waits = c.leader().p().wait_committed_in(a.last_offset, a.leader_epoch, deadline);
        tokio::pin!(waits);
        assert!(tokio::time::timeout(Duration::from_millis(1), &mut waits).await.is_err());
        if lost {
            // Of the role alone: the borrow of the cluster is the waiter's.
            let role =
                PartitionRole { leader: 2, leader_epoch: 2, partition_epoch: 9, ..c.role.clone() };
            c.leader().p().assign(c.now(), 1, role);
        } else {
            c.settle();
        }
        let want = if lost { Err(Code::NOT_LEADER_OR_FOLLOWER) } else { Ok(()) };
        assert_eq!((waits.await, Instant::now() < deadline), (want, true));
    }
}

#[test]
fn followers_truncate_to_the_new_leaders_log() {
    let mut c = Cluster::new(&[1, 2, 3]);
    for i in 0..40 {
        c.leader().produce(&format!("first {i}")).unwrap();
    }
    c.settle();
    // Broker 1 keeps writing alone, is replaced, and returns.
    for i in 0..60 {
        c.leader().produce(&format!("lost {i}")).unwrap();
    }
    c.elect(2);
    assert_eq!(c.leader().p().latest_offset(), Ok(40));
    for i in 0..30 {
        c.leader().produce(&format!("second {i}")).unwrap();
    }
    c.settle();
    let all = c.leader().records();
    assert_eq!((all.len(), all[39].1, all[40].1, all[40].2.as_str()), (70, 1, 2, "second 0"));
    assert!(c.brokers.iter().all(|b| b.records() == all && b.p().log.high_watermark() == 70));
    // An epoch in which nothing was written is one as well.
    c.elect(3);
    c.elect(1);
    c.settle();
    c.leader().produce("third").unwrap();
    c.settle();
    assert!(c.brokers.iter().all(|b| b.records().len() == 71 && b.records()[70].1 == 4));
}

#[test]
fn a_follower_forgets_diverged_batches_below_the_leaders_log_start() {
    for new_records in 1..=3 {
        let mut c = Cluster::new(&[1, 2, 3]);
        c.leader().produce("first").unwrap();
        c.settle();
        let options = BuilderOptions {
            producer_id: 7,
            producer_epoch: 0,
            base_sequence: 0,
            ..Default::default()
        };
        let mut lost = BatchBuilder::new(options);
        lost.append(1, None, Some(b"lost"), NO_HEADERS).unwrap();
        let origin = wellhead_log::AppendOrigin::Client;
        c.leader().p().append(&mut lost.finish().unwrap(), origin, &*c.clock).unwrap();
        c.leader().produce("also lost").unwrap();
        c.leader().sync();
        c.brokers[0].kill();
        c.change(|r| r.isr = vec![2, 3]);
        c.elect(2);
        for _ in 0..new_records {
            c.leader().produce("second").unwrap();
        }
        c.settle();
        assert_eq!(c.leader().p().log.delete_records(-1).unwrap(), 1 + new_records);
        c.brokers[0].start();
        c.publish_roles();
        c.settle();
        let log = &c.broker(1).p().log;
        assert_eq!(log.log_end_offset(), 1 + new_records);
        // As the next leader, it would acknowledge the producer's retry without storing it.
        assert!(log.active_producers().unwrap().is_empty(), "{new_records}");
    }
}

#[test]
fn a_leader_alone_after_a_restart_serves_what_was_visible() {
    let mut c = Cluster::new(&[1, 2]);
    c.leader().produce("a").unwrap();
    c.settle();
    c.leader().produce("b").unwrap();
    c.leader().sync();
    c.leader().open.as_ref().unwrap().0.checkpoint().unwrap();
    c.brokers[0].kill();
    c.brokers[1].kill();
    c.brokers[0].start();
    c.elect(1);
    let offsets = c.leader().p().log.offsets().unwrap();
    assert_eq!((offsets.high_watermark, offsets.log_end), (1, 2));
    assert_eq!(
        c.leader().p().latest_offset(),
        Err(Code::OFFSET_NOT_AVAILABLE),
        "more may have been visible"
    );
    c.brokers[1].start();
    c.publish_roles();
    c.settle();
    assert_eq!(c.leader().p().latest_offset(), Ok(2));
}

#[test]
fn a_new_replica_starts_at_the_leaders_log_start() {
    let mut c = Cluster::new(&[1, 2]);
    for i in 0..100 {
        c.leader().produce(&format!("{i}")).unwrap();
        if i % 10 == 0 {
            c.fetch(2, 1 << 20);
            c.broker(2).sync();
        }
    }
    c.leader().sync();
    while c.fetch(2, 1 << 20) && c.broker(2).p().log.log_end_offset() < 100 {
        c.broker(2).sync();
    }
    c.broker(2).sync();
    c.fetch(2, 1 << 20);
    assert_eq!(c.leader().p().log.delete_records(60).unwrap(), 60);
    c.grow();
    assert_eq!(c.role.isr, [1, 2], "broker 3 has nothing yet");
    c.settle();
    assert_eq!(c.broker(3).records(), c.leader().records());
    assert_eq!(c.broker(3).p().log.log_start_offset(), 60);
    assert_eq!(c.broker(2).p().log.log_start_offset(), 60, "what is deleted is deleted everywhere");
    c.grow();
    assert_eq!(c.role.isr, [1, 2, 3]);
}

#[test]
fn a_new_replica_accepts_a_batch_that_spans_the_log_start() {
    let mut c = Cluster::new(&[1, 2]);
    c.brokers[2].kill();
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    for v in ["a", "b", "c", "d"] {
        batch.append(1, None, Some(v.as_bytes()), NO_HEADERS).unwrap();
    }
    c.leader()
        .p()
        .append(&mut batch.finish().unwrap(), wellhead_log::AppendOrigin::Client, &*c.clock)
        .unwrap();
    c.settle();
    assert_eq!(c.leader().p().log.delete_records(2).unwrap(), 2);
    c.brokers[2].start();
    c.publish_roles();
    // The leader sends its log start offset with records, and not again until there are new ones.
    let newcomer = c.broker(3);
    while newcomer.p().log.log_end_offset() < 4 {
        newcomer.sync();
        assert!(c.fetch(3, 1 << 20));
    }
    newcomer.sync();
    assert_eq!(
        (newcomer.p().log.log_start_offset(), newcomer.p().fetch_position().map(|a| a.log_start)),
        (2, Some(2))
    );
    c.settle();
    c.grow();
    for id in 1..=3 {
        let log = &c.broker(id).p().log;
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (2, 4), "broker {id}");
    }
}

#[test]
fn one_replica_becomes_three_and_one_again() {
    let mut c = Cluster::new(&[1]);
    let alone = |r: &mut PartitionRole| (r.replicas, r.isr, r.min_isr) = (vec![1], vec![1], 1);
    c.change(alone);
    c.leader().produce("a").unwrap();
    c.leader().sync();
    assert_eq!(c.leader().p().log.high_watermark(), 1, "by itself");
    c.change(|r| r.replicas = vec![1, 2, 3]);
    assert_eq!(c.leader().p().latest_offset(), Ok(1), "what was visible stays so");
    c.settle();
    c.grow();
    assert_eq!(c.role.isr, [1, 2, 3]);
    c.leader().produce("b").unwrap();
    c.leader().sync();
    assert_eq!(c.leader().p().log.high_watermark(), 1);
    c.change(alone);
    assert_eq!(c.leader().p().log.high_watermark(), 2);
    c.leader().produce("c").unwrap();
    c.leader().sync();
    assert_eq!(c.leader().p().log.high_watermark(), 3);
}

#[test]
fn a_stale_role_is_ignored() {
    let mut c = Cluster::new(&[1, 2, 3]);
    let old = c.role.clone();
    c.elect(2);
    c.broker(1).p().assign(c.now(), 1, old);
    assert_eq!(c.broker(1).p().check_leader(), Err(Code::NOT_LEADER_OR_FOLLOWER));
    let response = LeaderResponse {
        leader_epoch: 1,
        diverges: Some(EpochEnd { epoch: 0, end: 0 }),
        high_watermark: 9,
        log_start: 50,
        records: &mut [],
    };
    c.broker(3).p().on_leader_response(c.now(), response).unwrap();
    assert_eq!(c.broker(3).p().log.log_end_offset(), 0);
    assert!(c.broker(3).p().fetch_position().is_some_and(|a| (a.leader, a.leader_epoch) == (2, 2)));
}

/// Under random elections, kills, slow disks and slow followers, acknowledged records keep their
/// offsets on every electable replica.
#[test]
fn acknowledged_records_survive_every_election() {
    let mut all_acknowledged = 0;
    for seed in 0..30 {
        let mut rng = Rng::seeded(seed);
        let mut c = Cluster::new(&[1, 2, 3]);
        let mut waiting: Vec<(AppendResult, String)> = Vec::new();
        let mut acknowledged: Vec<(i64, i32, String)> = Vec::new();

        for n in 0..400 {
            c.clock.advance(10);
            let any = 1 + rng.below(3) as i32;
            let up = |c: &Cluster, id: i32| c.broker(id).open.is_some();
            match rng.below(40) {
                0..=12 if up(&c, c.role.leader) => {
                    let value = format!("{n}");
                    waiting.push((c.leader().produce(&value).unwrap(), value));
                }
                13..=22 if up(&c, any) => c.broker(any).sync(),
                23..=34 if any != c.role.leader && up(&c, any) && up(&c, c.role.leader) => {
                    c.fetch(any, 1 + rng.below(400) as usize);
                }
                35 | 36 if up(&c, c.role.leader) => c.grow(),
                37 if up(&c, any) => {
                    // Fails over to another ISR member.
                    if rng.below(2) == 0 {
                        c.broker(any).open.as_ref().unwrap().0.checkpoint().unwrap();
                    }
                    let left: Vec<i32> =
                        c.role.isr.iter().copied().filter(|b| *b != any && up(&c, *b)).collect();
                    if left.len() < 2 {
                        continue;
                    }
                    c.brokers[any as usize - 1].kill();
                    c.change(|r| r.isr.retain(|b| *b != any));
                    if c.role.leader == any {
                        c.elect(left[rng.below(left.len() as u64) as usize]);
                    }
                }
                38 if !up(&c, any) => {
                    c.brokers[any as usize - 1].start();
                    c.publish_roles();
                }
                39 => {
                    let next = c.role.isr[rng.below(c.role.isr.len() as u64) as usize];
                    if up(&c, next) {
                        c.elect(next);
                    }
                }
                _ => {}
            }

            if !up(&c, c.role.leader) {
                continue;
            }
            waiting.retain(|(a, value)| {
                match c.leader().p().acknowledged(a.last_offset, a.leader_epoch) {
                    Some(Ok(())) => {
                        acknowledged.push((a.last_offset, a.leader_epoch, value.clone()));
                        false
                    }
                    _ => true,
                }
            });
        }

        for b in c.brokers.iter_mut().filter(|b| b.open.is_none()) {
            b.start();
        }
        c.elect(c.role.leader);
        c.settle();

        let all = c.leader().records();
        all_acknowledged += acknowledged.len();
        for a in &acknowledged {
            assert!(all.contains(a), "seed {seed}: {a:?} is lost");
        }
        for b in &c.brokers {
            assert_eq!(b.records(), all, "seed {seed}, broker {}", b.id);
        }
    }

    assert!(all_acknowledged > 500, "only {all_acknowledged} records were acknowledged");
}

/// A leader whose partition had just moved to other nodes answered from a log without files that
/// all epochs ended at its start, and its followers cut everything. The simulation of a whole
/// cluster found it.
#[test]
fn a_leader_without_a_log_causes_no_truncation() {
    let c = Cluster::new(&[1, 2, 3]);
    for value in ["a", "b"] {
        c.leader().produce(value).unwrap();
        c.settle();
    }
    let before = c.broker(2).records();
    assert_eq!(before.len(), 2);
    c.leader().p().log.delete().unwrap();
    let ask = c.broker(2).p().fetch_position().expect("it goes on asking");
    let fetch = ReplicaFetch {
        from: 2,
        broker_epoch: 2,
        leader_epoch: ask.leader_epoch,
        offset: ask.offset,
        last_epoch: ask.last_epoch,
        log_start: ask.log_start,
    };
    assert_eq!(
        c.leader().p().on_follower_fetch(c.now(), &fetch),
        Err(Code::UNKNOWN_TOPIC_OR_PARTITION)
    );
    assert_eq!(c.broker(2).records(), before);
}

#[test]
fn consumers_fetch_committed_records_from_followers() {
    let mut c = Cluster::new(&[1, 2]);
    let readable = |c: &Cluster| [1, 2, 3].map(|id| c.broker(id).p().readable_offset());
    let (leads, unknown) = (Err(Code::NOT_LEADER_OR_FOLLOWER), Err(Code::OFFSET_NOT_AVAILABLE));
    assert_eq!(readable(&c), [leads, unknown, unknown], "nobody has compared the logs");
    c.leader().produce("a").unwrap();
    c.settle();
    assert_eq!(readable(&c), [leads, Ok(1), Ok(1)]);
    let serves = |c: &Cluster, among: &[i32], offset| c.leader().p().select_replica(among, offset);
    assert_eq!(
        (serves(&c, &[3, 2], 1), serves(&c, &[2], 2)),
        (Some(2), None),
        "it is in sync, and has all before the offset"
    );
    assert_eq!(
        (serves(&c, &[3], 1), serves(&c, &[1], 1), c.broker(2).p().select_replica(&[1], 1)),
        (None, None, None)
    );
    // The new leader's log may have diverged.
    c.elect(2);
    assert_eq!(readable(&c), [unknown, leads, unknown]);
    c.settle();
    assert_eq!(readable(&c), [Ok(1), leads, Ok(1)]);
}

#[test]
fn a_deletion_counts_once_the_isr_has_it_on_disk() {
    let mut c = Cluster::new(&[1, 2, 3]);
    for value in ["a", "b", "c"] {
        c.leader().produce(value).unwrap();
    }
    c.settle();
    c.leader().p().log.delete_records(2).unwrap();
    for follower in [2, 2, 3, 3] {
        assert_eq!(c.leader().p().deleted_everywhere(2), Ok(false));
        c.fetch(follower, 1 << 20);
    }
    assert_eq!(c.leader().p().deleted_everywhere(2), Ok(true));
    c.brokers[1].kill();
    c.brokers[1].start();
    assert_eq!(c.broker(2).p().log.log_start_offset(), 2);
    c.change(|r| r.isr = vec![1]);
    assert_eq!(c.leader().p().deleted_everywhere(2), Ok(false), "an eligible replica may lag");
}

#[test]
fn a_page_cache_transaction_is_synced_by_the_isr_and_survives_failover() {
    let mut c = Cluster::new(&[1, 2]);
    for b in &c.brokers {
        let durability = wellhead_log::Durability::PageCache;
        b.p().log.set_config(LogConfig { durability, ..LogConfig::default() });
    }
    c.change(|r| r.page_cache = true);
    let mut batch = BatchBuilder::new(BuilderOptions { transactional: true, ..Default::default() });
    batch.set_producer(9, 0, 0);
    batch.append(1, None, None, NO_HEADERS).unwrap();
    let leader = c.leader().p();
    let guard = leader.log.verification_guard(9, 0, 0).unwrap();
    let origin = wellhead_log::AppendOrigin::TransactionalClient { guard, v2: true };
    c.leader().produce("before").unwrap();
    leader.append(&mut batch.finish().unwrap(), origin, &*c.clock).unwrap();
    c.leader().produce("after").unwrap();
    assert!(c.fetch(2, 1_000));
    assert!(!c.fetch(2, 1_000), "the follower has not synced");
    c.broker(2).sync();
    assert!(c.fetch(2, 1_000));
    assert_eq!(leader.log.high_watermark(), 1, "the leader has not synced");
    c.settle();

    let read = |b: &Broker| {
        let slice = b.p().log.read(0, 1 << 20, ReadUpTo::LastStable, true).unwrap();
        (slice.last_stable, slice.high_watermark, slice.aborted)
    };
    let abort = crate::partition::TxnMarker {
        producer_id: 9,
        producer_epoch: 1,
        coordinator_epoch: 0,
        commit: false,
        v2: true,
        only_if_open_at: None,
        decided_ms: None,
    };
    // The failover loses this marker, and the coordinator sends it again.
    leader.append_marker(&abort, &*c.clock).unwrap();
    c.elect(2);
    c.leader().produce("later").unwrap();
    c.settle();
    for b in &c.brokers {
        assert_eq!(read(b), (1, 4, vec![]));
    }
    c.leader().p().append_marker(&abort, &*c.clock).unwrap();
    c.settle();
    for b in &c.brokers {
        assert_eq!(read(b), (5, 5, vec![(9, 1)]));
    }
    c.change(|r| r.isr = vec![2]);
    let refused = c.leader().p().append_marker(&abort, &*c.clock).unwrap_err();
    assert_eq!(refused.code, Code::NOT_ENOUGH_REPLICAS);
}

/// Redpanda's report of June 2026 on diverging Kafka replicas.
#[test]
fn a_new_replica_starts_over_if_its_next_leader_may_have_expired_a_marker() {
    assert_eq!(distrusted_after_compaction(false), [None, None, Some(0)]);
}

#[test]
fn a_recent_marker_proves_that_a_replica_of_old_records_is_current() {
    assert_eq!(distrusted_after_compaction(true), [None; 3]);
}

fn distrusted_after_compaction(has_marker: bool) -> [Option<i64>; 3] {
    let mut c = Cluster::new(&[1, 2]);
    let cleanup = wellhead_log::CleanupPolicy { delete: false, compact: true };
    for b in &c.brokers {
        b.p().log.set_config(LogConfig {
            cleanup,
            segment_bytes: 100,
            delete_retention_ms: 10,
            ..LogConfig::default()
        });
    }

    if has_marker {
        let abort = crate::partition::TxnMarker {
            producer_id: 9,
            producer_epoch: 1,
            coordinator_epoch: 0,
            commit: false,
            v2: true,
            only_if_open_at: None,
            decided_ms: None,
        };
        c.leader().p().append_marker(&abort, &*c.clock).unwrap();
        assert!(c.fetch(2, 1) && c.fetch(3, 1));
        c.brokers.iter().for_each(Broker::sync);
    }

    for _ in 0..4 {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(1, Some(b"k"), Some(b"v"), NO_HEADERS).unwrap();
        c.leader()
            .p()
            .append(&mut batch.finish().unwrap(), wellhead_log::AppendOrigin::Client, &*c.clock)
            .unwrap();
    }
    for _ in 0..5 {
        assert!(c.fetch(2, 1));
        c.brokers.iter().for_each(Broker::sync);
    }

    assert_eq!(c.broker(2).p().log.compact(c.now()).unwrap().records_removed, 2);
    assert!(c.fetch(3, 1));
    c.elect(2);
    c.settle();

    let distrusted = |id| c.broker(id).p().log.defect().and_then(|d| d.distrust_from);
    [1, 2, 3].map(distrusted)
}

#[test]
fn a_lost_isr_expansion_is_retracted_when_its_replica_shuts_down() {
    let mut c = Cluster::new(&[1, 2]);
    c.settle();
    assert_eq!(c.leader().p().propose_isr(c.now(), LAG_MS).unwrap().isr.len(), 3);
    c.brokers[2].kill();
    c.role.available.retain(|(id, _)| *id != 3);
    c.publish_roles();
    c.leader().produce("a").unwrap();
    c.clock.advance(1_000);
    c.settle();
    assert_eq!(c.leader().p().log.high_watermark(), 0, "the controller may have added 3");
    c.grow();
    assert_eq!((&c.role.isr[..], c.leader().p().log.high_watermark()), (&[1, 2][..], 1));
}

#[test]
fn a_fetch_that_waits_for_the_lock_does_not_undo_the_leaders_sync() {
    let c = Cluster::new(&[1, 2]);
    let leader = c.leader().p();
    // The test runs the hook's part itself, while it holds the lock.
    leader.log.set_on_advance(Arc::new(|| {}));
    for end in 1..=20 {
        c.leader().produce("a").unwrap();
        assert!(c.fetch(2, 1_000));
        c.broker(2).sync();
        std::thread::scope(|scope| {
            let mut state = leader.replica_state.state.lock();
            scope.spawn(|| assert!(c.fetch(2, 1_000)));
            c.leader().sync();
            let Replica::Leader(machine) = &mut state.replica else { panic!("it leads") };
            machine.on_log_advanced(log_ends(&leader.log));
        });
        assert_eq!(leader.log.high_watermark(), end);
    }
}
