//! Unit tests of the leader and follower state machines.

use super::*;
use wellhead_base::Code;

/// Broker 1 leads 1, 2 and 3; each broker's epoch is ten times its id.
fn role(isr: &[i32], min_isr: usize) -> PartitionRole {
    PartitionRole {
        protected_from_epoch: None,
        leader: 1,
        leader_epoch: 5,
        partition_epoch: 7,
        replicas: vec![1, 2, 3],
        isr: isr.to_vec(),
        min_isr,
        available: vec![(1, 10), (2, 20), (3, 30)],
        ..PartitionRole::default()
    }
}
fn ends(appended: i64, durable: i64) -> ReplicaEnds {
    ReplicaEnds { appended, durable, unsynced_transaction: None }
}
/// A log of which all is of epoch 5.
fn all_of_five(_: i32) -> EpochEnd {
    EpochEnd { epoch: 5, end: 10_000 }
}
fn fetch(from: i32, offset: i64) -> ReplicaFetch {
    ReplicaFetch {
        from,
        broker_epoch: i64::from(from) * 10,
        leader_epoch: 5,
        offset,
        last_epoch: 5,
        log_start: 0,
    }
}

#[test]
fn the_watermark_waits_for_every_electable_replica() {
    let mut l = Leader::new(0, 1, role(&[1, 2], 2), ends(0, 0), 0);
    l.on_log_advanced(ends(10, 4));
    assert_eq!(l.watermark(), 0, "broker 2 has not said anything");
    l.fetch(1, &fetch(2, 8), all_of_five).unwrap();
    assert_eq!(l.watermark(), 4, "class fsync: the leader's own sync counts, too");
    l.on_log_advanced(ends(10, 10));
    assert_eq!((l.watermark(), l.acknowledged(8), l.acknowledged(9)), (8, true, false));
    // Broker 3 has nearly caught up, and counts from the time of the proposal.
    l.fetch(2, &fetch(3, 8), all_of_five).unwrap();
    let p = l.shrink_or_expand_isr(3, 1_000).unwrap();
    assert_eq!(
        p,
        IsrProposal { leader_epoch: 5, partition_epoch: 7, isr: vec![(1, 10), (2, 20), (3, 30)] }
    );
    l.fetch(4, &fetch(2, 10), all_of_five).unwrap();
    assert_eq!(l.watermark(), 8);
    // Refused: it counts until the ISR as it is has been confirmed.
    l.on_alter_partition_response(5, 7, Err(Code::INELIGIBLE_REPLICA));
    assert_eq!(
        (l.shrink_or_expand_isr(6, 1_000).unwrap().isr, l.watermark()),
        (vec![(1, 10), (2, 20)], 8)
    );
    l.assign(7, PartitionRole { partition_epoch: 8, ..role(&[1, 2], 2) });
    assert_eq!((l.watermark(), l.shrink_or_expand_isr(8, 1_000)), (10, None));
    // One alone is fewer than two.
    l.assign(9, PartitionRole { partition_epoch: 9, ..role(&[1], 2) });
    l.on_log_advanced(ends(12, 12));
    assert_eq!((l.watermark(), l.writable()), (10, Err(Code::NOT_ENOUGH_REPLICAS)));
    l.assign(9, PartitionRole { partition_epoch: 9, ..role(&[1], 1) });
    assert_eq!((l.watermark(), l.writable()), (12, Ok(())));
}

#[test]
fn a_page_cache_leader_counts_written_records() {
    let mut l =
        Leader::new(0, 1, PartitionRole { page_cache: true, ..role(&[1], 1) }, ends(3, 0), 0);
    l.on_log_advanced(ends(5, 0));
    assert_eq!(l.watermark(), 5);
}

#[test]
fn a_replica_joins_from_the_beginning_of_the_epoch_on() {
    // The new leader knows a watermark of 2; what it holds up to 6 may have been acknowledged.
    let mut l = Leader::new(0, 1, role(&[1, 2], 1), ends(6, 6), 2);
    assert_eq!(l.latest(), Err(Code::OFFSET_NOT_AVAILABLE));
    l.fetch(1, &fetch(3, 3), all_of_five).unwrap();
    assert_eq!(l.shrink_or_expand_isr(2, 1_000), None);
    l.fetch(3, &fetch(3, 6), all_of_five).unwrap();
    assert_eq!(l.shrink_or_expand_isr(4, 1_000).unwrap().isr.len(), 3);
    l.fetch(5, &fetch(2, 6), all_of_five).unwrap();
    assert_eq!(l.latest(), Ok(6));
}

#[test]
fn a_lagging_follower_shrinks_the_isr() {
    let mut l = Leader::new(0, 1, role(&[1, 2, 3], 1), ends(0, 0), 0);
    for now in [400, 800, 1_200] {
        l.on_log_advanced(ends(now, now));
        l.fetch(now, &fetch(2, now - 400), all_of_five).unwrap();
    }
    assert_eq!(l.shrink_or_expand_isr(1_000, 1_000), None);
    assert_eq!(
        l.shrink_or_expand_isr(1_300, 1_000).unwrap().isr,
        [(1, 10), (2, 20)],
        "broker 2 always has what was there at its last fetch"
    );
    assert_eq!(l.shrink_or_expand_isr(1_400, 1_000), None, "the answer is awaited");
    assert!(l.shrink_or_expand_isr(2_300, 1_000).is_some(), "and asked for again");
    // Reaching the watermark is not enough: a replica that would be removed immediately does not
    // join the ISR.
    l.assign(2_400, PartitionRole { partition_epoch: 8, ..role(&[1, 2], 2) });
    l.fetch(2_400, &fetch(2, 1_200), all_of_five).unwrap();
    l.on_log_advanced(ends(2_000, 2_000));
    l.fetch(2_450, &fetch(3, 1_200), all_of_five).unwrap();
    assert_eq!((l.watermark(), l.shrink_or_expand_isr(2_500, 1_000)), (1_200, None));
    l.fetch(2_550, &fetch(3, 2_000), all_of_five).unwrap();
    assert_eq!(l.shrink_or_expand_isr(2_600, 1_000).unwrap().isr.len(), 3);
}

#[test]
fn a_fetch_must_be_of_this_epoch_and_of_this_log() {
    let mut l = Leader::new(0, 1, role(&[1, 2], 1), ends(10, 10), 0);
    let refused = |l: &mut Leader, f: ReplicaFetch| {
        l.fetch(1, &f, |_| EpochEnd { epoch: 3, end: 6 }).unwrap_err()
    };
    assert_eq!(
        refused(&mut l, ReplicaFetch { leader_epoch: 4, ..fetch(2, 0) }),
        Code::FENCED_LEADER_EPOCH
    );
    assert_eq!(
        refused(&mut l, ReplicaFetch { leader_epoch: 6, ..fetch(2, 0) }),
        Code::UNKNOWN_LEADER_EPOCH
    );
    assert_eq!(refused(&mut l, fetch(9, 0)), Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        refused(&mut l, ReplicaFetch { last_epoch: -1, ..fetch(2, 11) }),
        Code::OFFSET_OUT_OF_RANGE
    );
    let parts = l
        .fetch(1, &ReplicaFetch { last_epoch: 4, ..fetch(2, 9) }, |_| EpochEnd { epoch: 3, end: 6 })
        .unwrap();
    assert_eq!(
        (parts, l.watermark()),
        (LogMatch::Diverges(EpochEnd { epoch: 3, end: 6 }), 0),
        "no acknowledgement"
    );
    l.fetch(2, &fetch(2, 6), all_of_five).unwrap();
    assert_eq!(
        refused(&mut l, ReplicaFetch { broker_epoch: 19, ..fetch(2, 9) }),
        Code::STALE_BROKER_EPOCH
    );
}

#[test]
fn a_follower_cuts_where_the_epochs_part() {
    let mut f = Follower::new(&role(&[1, 2], 1), 4);
    assert_eq!(
        (f.fetch_offset(ends(9, 8)), f.fetch_offset(ends(9, 9))),
        (None, Some(9)),
        "class fsync: not before its sync"
    );
    // Its epoch 3 ended at 7, the leader's at 8.
    let own = |_| EpochEnd { epoch: 3, end: 7 };
    let parts = |end| LogMatch::Diverges(EpochEnd { epoch: 3, end });
    assert_eq!(
        f.on_fetch_response(4, parts(8), ends(9, 9), own),
        FollowerStep::Ignore,
        "an answer of an earlier leader"
    );
    assert_eq!(f.on_fetch_response(5, parts(8), ends(9, 9), own), FollowerStep::Truncate(7));
    assert_eq!(f.on_fetch_response(5, parts(6), ends(9, 9), own), FollowerStep::Truncate(6));
    assert_eq!(f.on_fetch_response(5, parts(-1), ends(9, 9), own), FollowerStep::Ignore);
    assert_eq!(f.readable(), None, "it may still hold what the new leader does not");
    assert_eq!(f.on_fetch_response(5, LogMatch::Matches, ends(6, 6), own), FollowerStep::Append);
    assert_eq!(f.readable(), Some(4));
    f.appended(9, 8);
    assert_eq!(f.watermark(), 8);
    f.appended(5, 8);
    assert_eq!(f.watermark(), 8, "a new leader may know less");
}

#[test]
fn roles_follow_the_metadata_log() {
    let mut r = Replica::Idle { watermark: 3 };
    assert!(!r.assign(0, 2, role(&[1, 2], 1), ends(5, 5)));
    assert!(matches!(&r, Replica::Follower(f) if f.leader() == 1 && f.watermark() == 3));
    assert!(!r.assign(
        0,
        2,
        PartitionRole { leader: -1, leader_epoch: 6, ..role(&[], 1) },
        ends(5, 5)
    ));
    assert!(matches!(r, Replica::Idle { watermark: 3 }));
    let led = PartitionRole { leader: 2, leader_epoch: 7, ..role(&[2], 1) };
    assert!(r.assign(0, 2, led.clone(), ends(5, 5)), "the log notes the epoch");
    assert!(!r.assign(0, 2, PartitionRole { partition_epoch: 9, ..led }, ends(5, 5)));
    assert_eq!(r.watermark(), 5);
}

#[test]
fn a_reader_is_sent_to_the_replica_in_sync_that_has_the_most() {
    let mut l = Leader::new(0, 1, role(&[1, 2, 3], 1), ends(10, 10), 0);
    for (from, offset, log_start) in [(2, 8, 5), (3, 9, 0)] {
        l.fetch(1, &ReplicaFetch { log_start, ..fetch(from, offset) }, all_of_five).unwrap();
    }
    let serves = |l: &Leader, offset| l.preferred_read_replica(&[2, 3], offset);
    assert_eq!([serves(&l, 8), serves(&l, 9), serves(&l, 10)], [Some(3), Some(3), None]);
    assert_eq!(
        (l.preferred_read_replica(&[2], 6), l.preferred_read_replica(&[2], 4)),
        (Some(2), None),
        "what it has deleted it does not serve"
    );
    l.assign(2, PartitionRole { partition_epoch: 8, ..role(&[1, 2], 1) });
    assert_eq!([serves(&l, 8), serves(&l, 9)], [Some(2), None], "broker 3 may lag behind any time");
}

#[test]
fn committed_records_are_truncated_only_after_an_unclean_election() {
    // Epoch 3 has the offsets up to 4 here, and epoch 4 those up to 9.
    let own = |epoch| match epoch {
        ..=3 => EpochEnd { epoch, end: 4 },
        4 => EpochEnd { epoch, end: 9 },
        _ => EpochEnd { epoch: -1, end: -1 },
    };
    let step = |protected_from_epoch, end| {
        let mut f = Follower::new(&PartitionRole { protected_from_epoch, ..role(&[1], 1) }, 7);
        f.on_fetch_response(5, LogMatch::Diverges(EpochEnd { epoch: 4, end }), ends(9, 9), own)
    };
    assert_eq!(step(Some(-1), 7), FollowerStep::Truncate(7));
    assert_eq!(step(Some(-1), 6), FollowerStep::Refuse(6));
    assert_eq!(
        step(Some(4), 6),
        FollowerStep::Refuse(6),
        "its records are newer than that election"
    );
    assert_eq!(step(Some(5), 6), FollowerStep::Truncate(6));
    assert_eq!(step(None, 6), FollowerStep::Truncate(6));
}
