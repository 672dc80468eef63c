//! Damaged replicas, elections by logs, agreed defaults and the feature level.
use super::upgrade::left_by;
use super::*;
use crate::image::{ReplicationRules, declared_defaults, levels, levels_under_kafka};
use crate::replica::{Repair, RepairInput, RepairStep, damaged_leader_resigns};

/// Restarts a broker with these features.
pub(super) fn start_with(
    c: &mut Cluster,
    id: i32,
    previous_epoch: i64,
    features: Vec<FeatureRange>,
) -> Result<i64, Code> {
    if c.image.node(id).is_some() {
        c.die(id);
    }
    let new = BrokerRegistration {
        cluster_id: "c".into(),
        id,
        incarnation: TopicId([c.offset as u8 + 100; 16]),
        endpoints: Vec::new(),
        features,
        rack: None,
        directories: Vec::new(),
        previous_epoch,
    };
    let epoch = c.run(|c, at, image| c.register(at, image, new)).map_err(|e| e.code)?;
    c.beat(id, false);
    Ok(epoch)
}

pub(super) fn start(c: &mut Cluster, id: i32) {
    start_with(c, id, -1, levels()).unwrap();
}

fn upgraded(configs: &[(&str, &str)]) -> Cluster {
    let mut c = Cluster::of(3);
    (1..=3).for_each(|id| start(&mut c, id));
    c.topic("t", &[1, 2, 3], configs);
    c
}

/// All brokers are down, and only the third is eligible.
fn stopped() -> Cluster {
    let mut c = upgraded(&[]);
    (1..=3).for_each(|id| c.die(id));
    assert_eq!(c.state("t"), (-1, vec![], vec![3]));
    c
}

fn topic_id(c: &Cluster) -> TopicId {
    c.image.topic("t").unwrap().id
}

/// Returns the leader after the report.
fn report(c: &mut Cluster, id: i32, high_watermark: i64, end: i64, epochs: &[(i32, i64)]) -> i32 {
    let log = LogReport {
        topic: topic_id(c),
        partition: 0,
        leader_epoch: c.p("t").leader_epoch,
        end,
        high_watermark,
        epochs: epochs.to_vec(),
        verified: false,
        damaged: false,
    };
    let sender = (id, c.image.node(id).unwrap().epoch);
    c.run(|c, at, image| c.report_replicas(at, image, sender, &[], vec![log])).unwrap();
    c.p("t").leader
}

fn damage(c: &mut Cluster, id: i32, readable: bool) -> bool {
    let report = DamageReport { topic: topic_id(c), partition: 0, readable };
    let epoch = c.image.node(id).unwrap().epoch;
    let mut send = |epoch| {
        c.run(|c, at, image| c.report_replicas(at, image, (id, epoch), &[report], Vec::new()))
    };
    assert_eq!(send(epoch + 1).unwrap_err().code, Code::STALE_BROKER_EPOCH);
    send(epoch).unwrap().released[0]
}

#[test]
fn a_damaged_replica_leaves_the_isr_and_the_elr_unless_it_is_the_last_readable_one() {
    let mut c = upgraded(TWO);
    assert!(damage(&mut c, 3, true));
    assert_eq!((c.state("t"), c.p("t").leader_epoch), ((1, vec![1, 2], vec![]), 1));
    assert!(damage(&mut c, 1, true));
    assert_eq!(c.state("t"), (2, vec![2], vec![]));
    assert!(!damage(&mut c, 2, true));
    assert!(damage(&mut c, 2, false));
    assert_eq!(c.state("t"), (-1, vec![], vec![]));
}

#[test]
fn a_log_that_extends_the_eligible_one_wins_cleanly() {
    let mut c = stopped();
    (1..=3).for_each(|id| start(&mut c, id));
    assert_eq!(report(&mut c, 3, 5, 5, &[(0, 0)]), -1);
    assert_eq!(report(&mut c, 1, 0, 8, &[(0, 0)]), -1);
    assert_eq!(report(&mut c, 2, 0, 9, &[(0, 0), (1, 8)]), 2);
    assert_eq!(c.image.unclean_epoch(topic_id(&c), 0), -1);
}

#[test]
fn a_divergent_log_wins_only_with_committed_records() {
    for (high_watermark, winner) in [(4, 3), (9, 2)] {
        let mut c = stopped();
        (1..=3).for_each(|id| start(&mut c, id));
        report(&mut c, 1, 0, 2, &[(0, 0)]);
        report(&mut c, 2, high_watermark, 9, &[(0, 0), (1, 4)]);
        assert_eq!(report(&mut c, 3, 4, 6, &[(0, 0)]), winner);
    }
}

#[test]
fn an_election_needs_an_eligible_replica_and_waits_for_the_others_for_a_bounded_time() {
    let mut c = stopped();
    start(&mut c, 2);
    report(&mut c, 2, 4, 4, &[(0, 0)]);
    c.now += 100 * SESSION_MS;
    assert_eq!(report(&mut c, 2, 4, 4, &[(0, 0)]), -1);
    assert_eq!(c.controller.best_replica(&c.image, topic_id(&c), 0), Some(2));
    start(&mut c, 3);
    assert_eq!(report(&mut c, 3, 5, 5, &[(0, 0)]), -1);
    c.now += 2 * SESSION_MS;
    assert_eq!(report(&mut c, 3, 5, 5, &[(0, 0)]), 3);
}

#[test]
fn after_a_restore_of_the_only_eligible_replica_all_logs_are_compared() {
    let mut c = stopped();
    start_with(&mut c, 3, 0, levels()).unwrap();
    start(&mut c, 1);
    report(&mut c, 3, 5, 5, &[(0, 0)]);
    report(&mut c, 1, 7, 7, &[(0, 0)]);
    c.now += 100 * SESSION_MS;
    assert_eq!(report(&mut c, 1, 7, 7, &[(0, 0)]), -1);
    start(&mut c, 2);
    assert_eq!(report(&mut c, 2, 7, 9, &[(0, 0)]), 2);
    let restored = MetadataImage::restore(c.image.settings().clone(), &c.image.snapshot()).unwrap();
    assert_eq!(restored.unclean_epoch(topic_id(&c), 0), c.p("t").leader_epoch);
}

#[test]
fn the_safest_defaults_apply_once_all_nodes_are_upgraded() {
    let rules = |min_isr, page_cache, unclean| ReplicationRules { min_isr, page_cache, unclean };
    let mut c = Cluster::of(2);
    c.topic("t", &[1, 2], &[]);
    let mut declare = |id, own| {
        let features = levels().into_iter().chain(declared_defaults(own)).collect();
        start_with(&mut c, id, -1, features).unwrap();
        (c.image.feature_level(), c.image.rules(c.image.topic("t").unwrap()))
    };
    assert_eq!(declare(1, rules(2, true, true)), (0, rules(1, false, false)));
    assert_eq!(declare(2, rules(1, true, false)), (5, rules(2, true, false)));
    assert_eq!(declare(2, rules(1, false, true)), (5, rules(2, false, true)));
    assert_eq!(c.register(3, 3, -1), Err(Code::UNSUPPORTED_VERSION));
}

fn transaction_version(c: &Cluster) -> Option<i16> {
    let level =
        c.image.features().iter().find(|f| f.name == "transaction.version").map(|f| f.level);
    assert_eq!(level.is_some(), c.image.transactions_enabled());
    level
}

/// What one of Apache Kafka's brokers registers.
pub(super) fn kafka_levels() -> Vec<FeatureRange> {
    let mut levels = levels_under_kafka();
    levels.retain(|l| l.feature != "wellhead.version" && l.max < i16::MAX);
    levels
}

#[test]
fn transactions_follow_what_the_brokers_of_kafka_support() {
    let mut c = Cluster::of(0);
    assert_eq!(transaction_version(&c), Some(2));
    let mut kafka = kafka_levels();
    kafka.retain(|l| l.feature != "transaction.version");
    start_with(&mut c, 1, -1, kafka.clone()).unwrap();
    start(&mut c, 2);
    assert_eq!(transaction_version(&c), None);
    start(&mut c, 1);
    assert_eq!(transaction_version(&c), Some(2));

    kafka.push(FeatureRange::apache_kafka_marker());
    start_with(&mut c, 3, -1, kafka).unwrap();
    assert_eq!(transaction_version(&c), Some(0));
}

#[test]
fn the_transaction_log_is_always_synced() {
    let mut c = Cluster::of(1);
    start(&mut c, 1);
    c.topic("__transaction_state", &[1], &[("wellhead.durability", "page-cache")]);
    assert!(!c.image.rules(c.image.topic("__transaction_state").unwrap()).page_cache);
}

#[test]
fn a_sole_replica_waits_for_its_own_disk() {
    let mut c = Cluster::of(2);
    let restart = |c: &mut Cluster, directory: u8| {
        c.die(2);
        c.register_with(2, directory, -1, &[directory]).unwrap();
        c.beat(2, false);
    };
    restart(&mut c, 7);
    c.topic("t", &[2], &[]);
    for (directory, leader) in [(8, -1), (9, -1), (7, 2)] {
        restart(&mut c, directory);
        assert_eq!(c.p("t").leader, leader);
    }
}

#[test]
fn a_session_shorter_than_two_ticks_expires() {
    let mut c = Cluster::of(2);
    c.controller = Controller::new(0, 400, &c.image);
    for _ in 0..2 {
        c.now += 250;
        c.beat(1, false);
        c.run(Controller::on_time);
    }
    assert_eq!((c.image.active(1), c.image.active(2)), (true, false));
}

#[test]
fn a_repair_begins_only_when_no_election_counts_on_the_replica() {
    use RepairStep::{Begin, Report, Wait};
    let mut c = upgraded(TWO);
    let in_sync = c.p("t").clone();
    assert!(damage(&mut c, 3, true));
    let removed = c.p("t").clone();
    let input = RepairInput {
        now_ms: 0,
        node_id: 3,
        partition: &removed,
        metadata_offset: 7,
        controller_takes_reports: true,
        log_loads: true,
        lag_ms: 100,
    };
    let mut repair = Repair::new(0, None);
    assert_eq!(repair.step(&input), Report);
    repair.on_released(7);
    assert_eq!(repair.step(&RepairInput { metadata_offset: 6, ..input }), Wait);
    assert_eq!(repair.step(&input), Begin);
    repair.on_started(0);
    assert_eq!(repair.step(&input), Wait);
    assert_eq!(repair.step(&RepairInput { partition: &in_sync, ..input }), Report);

    let input = RepairInput { controller_takes_reports: false, now_ms: 101, ..input };
    let step = |input| Repair::new(0, None).step(&input);
    assert_eq!(step(input), Begin);
    assert_eq!(step(RepairInput { now_ms: 100, ..input }), Wait);
    assert_eq!(step(RepairInput { now_ms: 0, log_loads: false, ..input }), Begin);
    assert_eq!(step(RepairInput { partition: &in_sync, ..input }), Wait);
    assert!(damaged_leader_resigns(&in_sync, 2, true));
    assert!(!damaged_leader_resigns(&removed, 2, true));
    assert!(damaged_leader_resigns(&removed, 2, false));
}

#[test]
fn the_catalog_needs_a_cluster_without_kafka_and_a_topic_of_its_own() {
    use crate::image::CATALOG_TOPIC;
    let mut c = left_by(0);
    start_with(&mut c, 2, -1, kafka_levels()).unwrap();
    assert!(c.image.check_catalog_supported().unwrap_err().message().contains("node 2"));
    // An earlier release lets a client create the topic.
    let id = TopicId::from_random([7; 16]);
    c.image.replay(&Record::Topic { name: CATALOG_TOPIC.into(), id }).unwrap();
    (1..=3).for_each(|id| start(&mut c, id));
    assert!(c.image.catalog().is_none());
    assert!(c.image.check_catalog_supported().unwrap_err().message().contains("delete it"));
    let deletion = c.image.delete_topics(&[crate::image::DeleteTopic { name: None, id }]);
    c.image.replay(&deletion.records[0]).unwrap();
    c.image.check_catalog_supported().unwrap();
    c.topic(CATALOG_TOPIC, &[1], &[]);
    assert!(c.image.catalog().is_some());
}
