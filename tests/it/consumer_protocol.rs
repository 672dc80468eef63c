//! The consumer with `group.protocol=consumer` (KIP-848).

use crate::embedded::WAIT;
use crate::group_fixture::{Fixture, POLL, until};
use wellhead::{Code, Consumer, Error, Event, Producer, TopicPartition, TopicPartitionOffset};

/// A consumer with rebalance events, and all that it has seen.
struct Member {
    consumer: Consumer,
    records: Vec<(i32, i64)>,
    revoked: usize,
    lost: usize,
    errors: Vec<Error>,
}

impl Member {
    fn join(f: &Fixture, more: &[(&str, &str)]) -> Member {
        let properties = f
            .properties(more)
            .set("group.protocol", "consumer")
            .set("auto.offset.reset", "earliest")
            .set("auto.commit.interval.ms", 3_600_000);
        let consumer = Consumer::new(properties).unwrap();
        consumer.set_rebalance_events(true);
        consumer.subscribe(&[f.name]).unwrap();
        Member { consumer, records: Vec::new(), revoked: 0, lost: 0, errors: Vec::new() }
    }
    fn poll(&mut self) -> &Self {
        for event in self.consumer.poll(500, POLL).unwrap() {
            match event {
                Event::Records(set) => {
                    self.records.extend(set.iter().map(|r| (set.partition, r.offset)));
                }
                Event::Assign(partitions) => self.consumer.incremental_assign(&partitions).unwrap(),
                Event::Revoke { partitions, lost } => {
                    *(if lost { &mut self.lost } else { &mut self.revoked }) += partitions.len();
                    let partitions: Vec<_> =
                        partitions.iter().map(TopicPartitionOffset::tp).collect();
                    self.consumer.incremental_unassign(&partitions).unwrap();
                }
                Event::Error(e) | Event::Committed { error: Some(e), .. } => self.errors.push(e),
                _ => {}
            }
        }
        self
    }
    #[track_caller]
    fn read(&mut self, total: usize) {
        until(|| (self.poll().records.len() >= total).then_some(()));
    }
    fn fatal_error(mut self) -> Error {
        until(|| self.poll().consumer.fatal_error())
    }
}

/// Polls until each member has this many partitions.
#[track_caller]
fn settle<const N: usize>(mut members: [&mut Member; N], each: usize) {
    until(|| {
        (members.each_mut().map(|m| m.poll().consumer.assignment().len()) == [each; N])
            .then_some(())
    });
}

#[test]
fn partitions_move_with_their_offsets() {
    for assignor in ["uniform", "range"] {
        let f = Fixture::new(assignor, 4, &[]);
        let join = || Member::join(&f, &[("group.remote.assignor", assignor)]);
        f.produce(0..4);
        let mut a = join();
        a.read(4);
        assert_eq!(a.consumer.rebalance_protocol(), "COOPERATIVE");
        let mut b = join();
        settle([&mut a, &mut b], 2);
        f.produce(0..4);
        a.read(6);
        // librdkafka #5541: the revocation and its commit must precede the leave.
        a.consumer.unsubscribe().unwrap();
        settle([&mut a], 0);
        f.produce(0..4);
        b.read(6);
        b.consumer.close(WAIT).unwrap();
        a.consumer.subscribe(&[f.name]).unwrap();
        f.produce(0..4);
        a.read(10);
        let mut all = [a.records, b.records].concat();
        all.sort_unstable();
        assert_eq!(all, (0..4).flat_map(|p| (0..4).map(move |o| (p, o))).collect::<Vec<_>>());
        assert_eq!((a.revoked, a.lost, a.errors, b.errors), (4, 0, vec![], vec![]));
    }
}

#[test]
fn a_member_joins_a_thousand_partitions_without_pausing_the_others() {
    let f = Fixture::new("thousand", 1_000, &[]);
    let [mut a, mut b, mut c, mut slow] = [(); 4].map(|()| Member::join(&f, &[]));
    settle([&mut a, &mut b, &mut c, &mut slow], 250);
    let revoked = a.revoked;
    // `slow` does not poll, which would stall a classic rebalance for everybody.
    let mut new = Member::join(&f, &[]);
    settle([&mut a, &mut b, &mut c], 200);
    settle([&mut new], 150);
    for member in [&mut a, &mut new] {
        f.produce([member.consumer.assignment()[0].partition]);
        member.read(1);
        member.consumer.commit_all(None, WAIT).unwrap();
    }
    settle([&mut slow, &mut new], 200);
    assert_eq!((a.revoked - revoked, a.lost), (50, 0));
}

/// franz-go 1.21.6: an assignment may name a topic id before the client's metadata has it.
#[test]
fn new_and_recreated_topics_are_assigned() {
    let f = Fixture::new("recreated", 1, &[]);
    let mut a = Member::join(&f, &[]);
    f.produce([0]);
    a.read(1);
    a.consumer.commit_all(None, WAIT).unwrap();
    f.admin.delete_topics(&[f.name], WAIT).unwrap();
    f.create_topic(f.name, 2, &[]);
    settle([&mut a], 2);
    f.produce([0]);
    a.read(2);
    a.consumer.subscribe(&["^recreated-"]).unwrap();
    settle([&mut a], 0);
    f.create_topic("recreated-later", 3, &[]);
    settle([&mut a], 3);
}

#[test]
fn a_static_member_keeps_its_partitions_and_a_duplicate_is_rejected() {
    let f = Fixture::new("static", 2, &[]);
    let join = |id| Member::join(&f, &[("group.instance.id", id)]);
    let (mut a, mut b) = (join("a"), join("b"));
    settle([&mut a, &mut b], 1);
    let before = (a.consumer.assignment(), b.revoked);
    assert_eq!(join("a").fatal_error().code, Code::UNRELEASED_INSTANCE_ID);
    a.consumer.close(WAIT).unwrap();
    let mut a = join("a");
    settle([&mut a, &mut b], 1);
    assert_eq!((a.consumer.assignment(), b.revoked), before);

    let e = Member::join(&f, &[("group.remote.assignor", "nonsense")]).fatal_error();
    assert!(e.code == Code::UNSUPPORTED_ASSIGNOR && e.message().contains("nonsense"), "{e}");

    f.admin.remove_members(f.name, &[&a.consumer.member_id()], WAIT).unwrap().remove(0).1.unwrap();
    until(|| (a.poll().lost == 1).then_some(()));
    settle([&mut a, &mut b], 1);
}

#[test]
fn a_member_that_stops_polling_is_fenced_and_rejoins() {
    let f = Fixture::new("stalled", 2, &[]);
    let manual = ("enable.auto.commit", "false");
    let mut a = Member::join(&f, &[("max.poll.interval.ms", "1500"), manual]);
    f.produce(0..2);
    a.read(2);
    let stale = a.consumer.group_metadata().unwrap();
    let mut b = Member::join(&f, &[manual]);
    b.read(2);
    assert_eq!(a.consumer.commit_all(None, WAIT).unwrap_err().code, Code::UNKNOWN_MEMBER_ID);

    let producer = Producer::new(f.properties(&[("transactional.id", f.name)])).unwrap();
    let tp = TopicPartition::new(f.name, 0);
    let commit = |group| {
        producer.transaction(WAIT, |p| p.send_offsets_to_transaction(&[tp.at(1)], &group, WAIT))
    };
    assert!(commit(stale).unwrap_err().txn_requires_abort());
    commit(b.consumer.group_metadata().unwrap()).unwrap();
    assert_eq!(b.consumer.committed(&[tp], WAIT).unwrap()[0].offset, 1);

    settle([&mut a, &mut b], 1);
    assert!(a.lost > 0 && a.errors.iter().any(|e| e.code == Code::MAX_POLL_EXCEEDED));
}
