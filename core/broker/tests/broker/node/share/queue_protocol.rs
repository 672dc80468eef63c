//! The queue protocol on the wire, excerpts, and the formats of the delay header.

use super::*;
use wellhead_record::Codec;

const QUEUE: (&str, &str) = ("wellhead.queue.topics", "t");

impl Member {
    fn fetch_jobs(
        &mut self,
        max_records: i32,
        acks: &[(i64, i64, i8)],
        change: fn(&mut FetchPartition),
    ) -> PartitionData {
        let mut request = self.request(max_records, acks);
        request.queue_protocol = true;
        change(&mut request.topics[0].partitions[0]);
        let mut response = self.client.call(2, &request);
        assert!(response.queue_protocol, "{response:?}");
        let data = response.responses.remove(0).partitions.remove(0);
        assert_eq!((data.error_code, data.acknowledge_error_code), (0, 0), "{data:?}");
        data
    }
}

/// The offsets, the delivery count, and whether the job is a suspect.
fn jobs(data: &PartitionData) -> Vec<(RangeInclusive<i64>, i16, bool)> {
    let acquired = data.acquired_records.iter();
    acquired.map(|a| (a.first_offset..=a.last_offset, a.delivery_count, a.suspect)).collect()
}

#[test]
fn a_member_reclaims_its_jobs_after_a_restart_while_others_get_the_rest() {
    let (mut node, mut c, mut a) = queue(&[], &[EARLIEST, QUEUE]);
    c.produce("t", 0, &["v"; 4]);
    assert_eq!(jobs(&a.fetch_jobs(3, &[], |_| {})), [(0..=2, 1, false)]);
    node.restart(&[]);
    let mut b = Member::new(&node, "b");
    assert_eq!(jobs(&b.fetch_jobs(9, &[], |p| p.reclaim = true)), [(3..=3, 1, false)]);

    node.restart(&[]);
    let mut a = Member::new(&node, "a");
    a.fetch_jobs(0, &[], |_| {});
    let data = a.fetch_jobs(9, &[(0, 0, ACCEPT), (2, 3, RELEASE)], |p| {
        (p.reclaim, p.acknowledgement_batches[1].unprocessed) = (true, true);
    });
    assert_eq!(jobs(&data), [(1..=2, 1, false)]);
    let lost: Vec<_> = data.lost_records.iter().map(|l| (l.first_offset, l.finished)).collect();
    assert_eq!((lost, describe(&mut node.client()).start_offset), (vec![(3, false)], 1));
}

#[test]
fn a_suspect_passes_a_waiting_fetch_that_skips_it() {
    let (node, mut c, mut a) = queue(&[], &[EARLIEST, QUEUE]);
    c.produce("t", 0, &["v"; 2]);
    a.fetch_jobs(2, &[], |_| {});
    let [mut busy, mut idle] = ["busy", "idle"].map(|id| Member::new(&node, id));
    busy.send(9, |r| (r.queue_protocol, r.suspect_mode) = (true, 2));
    idle.send(9, |r| (r.queue_protocol, r.suspect_mode, r.max_wait_ms) = (true, 1, i32::MAX));
    assert_eq!(describe(&mut c).in_flight, 2);
    a.fetch_jobs(0, &[(0, 1, RELEASE)], |p| p.acknowledgement_batches[0].interrupted = true);
    assert_eq!(jobs(&idle.receive()), [(0..=0, 2, true)]);
    c.produce("t", 0, &["v"]);
    assert_eq!(jobs(&busy.receive()), [(2..=2, 1, false)]);
}

#[test]
fn a_partition_keeps_its_turn_while_its_jobs_are_acknowledged_but_not_for_ever() {
    let (_node, mut c, mut a) = queue(&[], &[EARLIEST, QUEUE]);
    let mut fetch = |partition_index, acks: &[_]| {
        let mut request = ShareFetchRequest { queue_protocol: true, ..a.request(1, acks) };
        request.topics[0].partitions[0].partition_index = partition_index;
        let all = a.client.call(2, &request).responses.remove(0).partitions;
        all.iter().find_map(|p| Some((p.partition_index, p.acquired_records.first()?.first_offset)))
    };
    for partition in 0..2 {
        c.produce("t", partition, &["v"]);
        assert_eq!(fetch(partition, &[]), Some((partition, 0)));
    }
    c.produce("t", 0, &["v"]);
    c.produce("t", 1, &["v"; 20]);
    for offset in 0..15 {
        assert_eq!(fetch(1, &[(offset, offset, ACCEPT)]), Some((1, offset + 1)));
    }
    assert_eq!(fetch(1, &[(15, 15, ACCEPT)]), Some((0, 1)));
}

#[test]
fn a_plain_share_group_ignores_the_queue_protocol() {
    let (_node, mut c, mut a) = queue(&[], &[EARLIEST]);
    c.produce("t", 0, &["v"]);
    a.fetch(1, &[]);
    let mut request = a.request(1, &[(0, 0, RELEASE)]);
    request.queue_protocol = true;
    request.topics[0].partitions[0].acknowledgement_batches[0].unprocessed = true;
    let response = a.client.call(2, &request);
    assert!(!response.queue_protocol);
    assert_eq!(jobs(&response.responses[0].partitions[0]), [(0..=0, 2, false)]);
}

#[test]
fn a_small_fetch_gets_only_its_records_of_large_batches() {
    let (_node, mut c, mut a) = queue(&[], &[EARLIEST]);
    let values: Vec<_> = (0..2_000u64).map(|n| n.pow(5).to_string()).collect();
    let values: Vec<_> = values.iter().map(String::as_str).collect();
    for (values, codec) in values.chunks(1_000).zip([Codec::Lz4, Codec::None]) {
        let batch = batch_at(1, values, BuilderOptions { codec, ..Default::default() });
        c.produce_with(9, "t", TopicId::ZERO, 0, -1, batch);
    }
    let all = c.fetch("t", 0, 0);
    for (count, sent) in [(1, 0..1), (2, 1..3), (995, 0..1_000), (4, 998..1_002)] {
        a.send(count, |_| {});
        assert_eq!(records(Some(&a.receive().records)), all[sent]);
    }
}

#[test]
fn a_delay_header_may_have_a_fraction_or_be_in_seconds() {
    let (node, mut c, mut a) = queue(&[], &[EARLIEST, ("wellhead.share.delay.header", "due")]);
    let now = node.broker.as_ref().unwrap().node().clock.wall_ms();
    let formats = |ms: i64| {
        let seconds = ms / 1_000;
        [format!("{ms}.25"), format!(" {seconds}"), format!("{seconds}.5"), format!("{ms:e}")]
    };
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    for due in [formats(now + 3_600_000), formats(now - 3_600_000)].concat() {
        builder.append(now, None, None, [(&b"due"[..], Some(due.as_bytes()))].into_iter()).unwrap();
    }
    c.produce_with(9, "t", TopicId::ZERO, 0, -1, builder.finish().unwrap());
    assert_eq!(a.fetch(9, &[]), [(4..=7, 1)]);
    let offsets = describe(&mut c);
    assert_eq!((offsets.waiting, offsets.warnings), (4, vec![]));
}
