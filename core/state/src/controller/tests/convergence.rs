//! Decommissioning, refills and the return of leadership.

use super::*;
use crate::controller::reconcile::ReconcilePolicy;
use crate::image::GrowTopic;
use wellhead_base::props::purpose::Purpose;

const POLICY: ReconcilePolicy = ReconcilePolicy {
    is_internal: |name| name == "internal",
    internal_factor: 3,
    transactions_factor: None,
    share_state_factor: None,
    return_leaders: true,
};

impl Cluster {
    /// Raises the feature level; the brokers of these tests cannot register after that.
    fn upgraded(&self) -> MetadataImage {
        let mut image = self.image.clone();
        image.replay(&Record::Feature { name: "wellhead.version".into(), level: 1 }).unwrap();
        image
    }
    fn set_state(&mut self, key: &str, value: &str) -> Result<(), Code> {
        let change = AlterConfig { name: key.into(), op: AlterOp::Set, value: Some(value.into()) };
        let resource = Resource::Broker(MetadataImage::CONTROLLER_STATE.into());
        let request = [AlterResource { resource, configs: vec![change] }];
        let decision = self.upgraded().incremental_alter_configs(&request, false);
        self.run(|_, _, _| decision).remove(0).result.map_err(|e| e.code)
    }
    fn decommission(&mut self, id: i32) {
        self.set_state(&format!("node/{id}/decommissioning"), "true").unwrap();
    }
    fn step(&mut self, policy: ReconcilePolicy) {
        self.run(|c, at, image| Decision {
            records: c.reconcile(at, image, &policy),
            response: (),
        });
    }
    /// All replicas on active brokers join the ISR.
    fn catch_up(&mut self, topic: &str) {
        let mut isr = self.p(topic).replicas.to_vec();
        isr.retain(|id| self.image.active(*id));
        let result = self.alter(self.p(topic).leader, self.ask(topic, &isr));
        assert!(matches!(result, Ok(_) | Err(Code::NEW_LEADER_ELECTED)), "{result:?}");
    }
    /// The sorted replicas after a new controller has converged.
    fn converge(&mut self, topic: &str) -> Vec<i32> {
        self.controller = Controller::new(self.now, SESSION_MS, &self.image);
        self.step(POLICY);
        self.catch_up(topic);
        self.step(POLICY);
        let mut replicas = self.p(topic).replicas.to_vec();
        replicas.sort_unstable();
        replicas
    }
}

#[test]
fn a_partition_gets_its_factor_back_unless_it_was_reassigned() {
    let mut c = Cluster::of(3);
    for topic in ["kept", "lowered"] {
        c.topic(topic, &[1, 2, 3], &[]);
    }
    c.die(3);
    c.decommission(3);
    assert_eq!(c.converge("kept"), [1, 2]);
    c.run(|c, _, image| c.remove(image, 3)).unwrap();
    assert!(!c.image.decommissioning(3));
    c.reassign("lowered", Some(&[1, 2])).unwrap();
    let rebalance =
        [PartitionReassignment { topic: "kept".into(), partition: 0, replicas: Some(vec![2, 1]) }];
    c.run(|c, _, image| c.reassign(image, &rebalance, true)).remove(0).unwrap();
    let grow = [GrowTopic { name: "kept".into(), count: 2, assignments: None }];
    c.run(|_, _, image| image.create_partitions(&grow, false)).remove(0).result.unwrap();

    c.join(4, 4, -1).unwrap();
    assert_eq!((c.converge("kept"), c.converge("lowered")), (vec![1, 2, 4], vec![1, 2]));
    assert_eq!(c.image.partition("kept", 1).unwrap().adding, [4]);
    assert_eq!(c.image.remembered_factor(c.image.topic("kept").unwrap().id, 0), None);
}

#[test]
fn a_drain_is_redirected_when_its_target_leaves_too() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1], &[]);
    c.decommission(1);
    c.step(POLICY);
    assert_eq!(c.p("t").adding, [2]);
    c.die(2);
    c.decommission(2);
    assert_eq!(c.converge("t"), [3]);
    assert_eq!(c.reassign("t", Some(&[1])), Err(Code::INVALID_REPLICA_ASSIGNMENT));
}

#[test]
fn a_drain_keeps_good_replicas_while_their_replacement_is_down() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2], &[]);
    c.die(3);
    c.decommission(2);
    assert_eq!(c.converge("t"), [1, 2]);
    c.join(3, 33, -1).unwrap();
    assert_eq!(c.converge("t"), [1, 3]);
}

#[test]
fn only_decommissioning_can_be_set_and_never_for_the_last_node() {
    let mut c = Cluster::of(2);
    assert!(c.image.describe_desired_state().is_err(), "not before the upgrade");
    c.decommission(1);
    for (key, value, code) in [
        ("node/2/decommissioning", "true", Code::INVALID_REQUEST),
        ("node/9/decommissioning", "true", Code::BROKER_ID_NOT_REGISTERED),
        ("node/1/decommissioning", "maybe", Code::INVALID_CONFIG),
        ("node/01/decommissioning", "true", Code::INVALID_CONFIG),
        ("topic/1/0/replication.factor", "9", Code::INVALID_CONFIG),
    ] {
        assert_eq!(c.set_state(key, value), Err(code), "{key}={value}");
    }
}

#[test]
fn internal_topics_grow_into_other_racks() {
    let mut c = Cluster::of(4);
    c.topic("internal", &[2], &[]);
    c.topic("other", &[2], &[]);
    c.die(1);
    c.step(ReconcilePolicy { internal_factor: 2, ..POLICY });
    assert_eq!(c.p("internal").adding, [3]);
    assert_eq!((c.converge("internal"), c.converge("other")), (vec![2, 3, 4], vec![2]));
}

#[test]
fn the_transaction_topic_grows_to_its_own_factor_if_it_has_one() {
    for (transactions_factor, added) in [(None, 2), (Some(2), 1), (Some(1), 0)] {
        let mut c = Cluster::of(4);
        c.topic("__transaction_state", &[2], &[]);
        c.step(ReconcilePolicy {
            is_internal: crate::image::is_internal,
            transactions_factor,
            ..POLICY
        });
        assert_eq!(c.p("__transaction_state").adding.len(), added);
    }
}

#[test]
fn leadership_returns_promptly_and_backs_off_from_a_flapping_node() {
    let mut c = Cluster::of(2);
    c.topic("t", &[1, 2], &[]);
    let seconds_until_return = |c: &mut Cluster, life, policy| {
        c.die(1);
        c.step(policy);
        c.join(1, life, -1).unwrap();
        c.catch_up("t");
        (0..600).find(|_| {
            c.now += 1_000;
            c.step(policy);
            c.p("t").leader == 1
        })
    };
    let flapping = [11, 12, 13].map(|life| seconds_until_return(&mut c, life, POLICY));
    assert_eq!(flapping, [Some(1), Some(2), Some(4)]);
    c.now += 60_000;
    c.step(POLICY);
    assert_eq!(seconds_until_return(&mut c, 14, POLICY), Some(1));
    assert_eq!(
        seconds_until_return(&mut c, 15, ReconcilePolicy { return_leaders: false, ..POLICY }),
        None
    );
}

#[test]
fn a_balanced_cluster_notices_the_next_failover() {
    let mut c = Cluster::of(2);
    c.topic("t", &[1, 2], &[]);
    c.step(POLICY);
    c.die(1);
    c.join(1, 11, -1).unwrap();
    c.catch_up("t");
    for leader in [2, 1] {
        c.step(POLICY);
        assert_eq!(c.p("t").leader, leader);
        c.now += 1_000;
    }
}

#[test]
fn leaders_stay_for_a_while_after_a_full_restart() {
    let mut c = Cluster::of(2);
    c.topic("t", &[1, 2], &[]);
    (1..=2).for_each(|id| c.die(id));
    c.join(2, 12, -1).unwrap();
    c.join(1, 11, -1).unwrap();
    c.catch_up("t");
    for (elapsed_ms, leader) in [(0, 2), (14_999, 2), (1, 1)] {
        c.now += elapsed_ms;
        c.step(POLICY);
        assert_eq!(c.p("t").leader, leader);
    }
}

#[test]
fn application_state_gains_replicas_once_as_a_node_grows_into_a_cluster() {
    let (mut c, topics) = (Cluster::of(0), ["app-sum-changelog", "app-streams-plan", "orders"]);
    recovery::start(&mut c, 1);
    for topic in topics {
        c.topic(topic, &[1], &[]);
    }
    (2..=4).for_each(|id| recovery::start(&mut c, id));
    assert_eq!(topics.map(|topic| c.converge(topic).len()), [3, 3, 1]);
    c.reassign(topics[0], Some(&[1])).unwrap();
    recovery::start(&mut c, 2);
    assert_eq!(c.converge(topics[0]), [1]);
}

#[test]
fn topics_with_a_purpose_gain_replicas_as_nodes_join() {
    let mut c = Cluster::of(0);
    recovery::start(&mut c, 1);
    c.topic("store", &[1], &[("wellhead.key.partitioner", "consistent")]);
    c.topic("table", &[1], &[]);
    c.topic("exempt", &[1], &[("wellhead.purpose", "none")]);
    for topic in ["table", "exempt"] {
        c.run(|_, _, image| image.declare_purpose(topic, Purpose::Table)).unwrap();
    }

    (2..=4).for_each(|id| recovery::start(&mut c, id));
    let topics = ["store", "table", "exempt"];
    assert_eq!(topics.map(|topic| c.converge(topic).len()), [3, 3, 1]);
    assert_eq!(topics.map(|topic| c.image.rules(c.image.topic(topic).unwrap()).min_isr), [2, 1, 1]);
}

#[test]
fn only_managed_topics_gain_replicas_without_a_new_node() {
    let (mut c, topics) = (Cluster::of(4), ["wellhead-query-1-a", "result", "table"]);
    for topic in topics {
        c.topic(topic, &[1], &[]);
    }
    c.run(|_, _, image| image.declare_purpose("result", Purpose::Managed)).unwrap();
    c.run(|_, _, image| image.declare_purpose("table", Purpose::Table)).unwrap();
    assert_eq!(topics.map(|topic| c.converge(topic).len()), [3, 3, 1]);
}

#[test]
fn three_replicas_of_the_transaction_topic_need_two_in_sync_unless_configured() {
    let topic = crate::image::TRANSACTIONS_TOPIC;
    for (replicas, configs, expected) in [
        (&[1, 2, 3][..], &[][..], 2),
        (&[1, 2], &[], 1),
        (&[1, 2, 3], &[("min.insync.replicas", "1")], 1),
    ] {
        let mut c = Cluster::of(3);
        c.topic(topic, replicas, configs);
        c.step(POLICY);
        assert_eq!(c.image.rules(c.image.topic(topic).unwrap()).min_isr, expected);
    }
}

impl Cluster {
    fn create(&mut self, name: &str, replication_factor: i16) {
        let new = NewTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor,
            ..NewTopic::default()
        };
        let command = CreateTopics { topics: vec![new], validate_only: false };
        let mut rng = Rng::seeded(self.offset as u64);
        self.run(|_, _, image| image.create_topics(&command, &mut rng)).remove(0).result.unwrap();
    }

    /// The replicas and `min.insync.replicas` at which a topic comes to rest.
    fn durability(&mut self, topic: &str) -> (usize, usize) {
        self.converge(topic);
        (self.converge(topic).len(), self.image.rules(self.image.topic(topic).unwrap()).min_isr)
    }
}

#[test]
fn a_topic_without_a_factor_ends_with_the_default_whenever_it_was_created() {
    for (factor, is_min_isr_configured, expected) in
        [(None, false, (3, 2)), (None, true, (3, 1)), (Some(1), false, (1, 1))]
    {
        let mut c = Cluster::with_defaults(factor, is_min_isr_configured);
        for id in 1..=4 {
            recovery::start(&mut c, id);
            c.create(&format!("on{id}"), -1);
            c.create(&format!("single{id}"), 1);
        }
        for id in 1..=4 {
            assert_eq!(c.durability(&format!("on{id}")), expected, "{factor:?} on {id} nodes");
            assert_eq!(c.durability(&format!("single{id}")), (1, 1));
            assert_eq!(c.image.factor_mark(c.image.topic(&format!("on{id}")).unwrap().id), None);
        }
    }
}

#[test]
fn a_topic_of_an_earlier_release_grows_to_a_configured_factor() {
    let mut c = Cluster::with_defaults(Some(4), false);
    recovery::start(&mut c, 1);
    c.create("t", 1);
    c.image.replay(&Record::factor_mark(c.image.topic("t").unwrap().id, None)).unwrap();
    (2..=5).for_each(|id| recovery::start(&mut c, id));
    assert_eq!(c.durability("t"), (4, 2));
}

#[test]
fn an_explicit_factor_keeps_kafkas_min_isr_and_a_reassignment_ends_growth() {
    let mut c = Cluster::with_defaults(None, false);
    (1..=2).for_each(|id| recovery::start(&mut c, id));
    c.create("lowered", -1);
    c.reassign("lowered", Some(&[c.p("lowered").leader])).unwrap();
    recovery::start(&mut c, 3);
    c.create("explicit", 3);
    assert_eq!(["lowered", "explicit"].map(|topic| c.durability(topic)), [(1, 1), (3, 1)]);
}
