//! Metadata commands: their responses, their records, and replay to an identical image.

use super::*;
use wellhead_base::Code;
use wellhead_base::env::Rng;

pub(super) fn settings() -> ImageSettings {
    ImageSettings {
        cluster_id: "c".into(),
        node_id: 1,
        default_partitions: 3,
        default_replication_factor: Some(1),
        is_min_isr_configured: true,
        groups: GroupDefaults::default(),
    }
}
fn topic(name: &str, partitions: i32) -> NewTopic {
    NewTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: -1,
        ..NewTopic::default()
    }
}

/// An image with the records it lived through, as bytes.
struct World {
    image: MetadataImage,
    log: Vec<Vec<u8>>,
    rng: Rng,
}
impl World {
    fn new(seed: u64) -> Self {
        Self { image: MetadataImage::new(settings()), log: Vec::new(), rng: Rng::seeded(seed) }
    }
    fn apply<R>(&mut self, decision: Decision<R>) -> R {
        for r in &decision.records {
            self.image.replay(r).unwrap();
        }
        self.log.extend(encode_records(&decision.records));
        decision.response
    }
    fn create(&mut self, topics: Vec<NewTopic>) -> Vec<Result<TopicCreated, (Code, String)>> {
        let d =
            self.image.create_topics(&CreateTopics { topics, validate_only: false }, &mut self.rng);
        self.apply(d)
            .into_iter()
            .map(|t| t.result.map_err(|e| (e.code, e.message().to_owned())))
            .collect()
    }
    /// The image that a restart would read.
    fn replayed(&self) -> MetadataImage {
        let mut image = MetadataImage::new(settings());
        for v in &self.log {
            let MetadataEntry::Record(r) = decode(v).unwrap() else { panic!("a record") };
            image.replay(&r).unwrap();
        }
        image
    }
    fn check(&self) {
        assert_eq!(self.replayed(), self.image);
        assert_eq!(MetadataImage::restore(settings(), &self.image.snapshot()).unwrap(), self.image);
    }
}

#[test]
fn create_returns_kafkas_error_messages() {
    let mut w = World::new(1);
    assert_eq!(w.create(vec![topic("a", -1)])[0].as_ref().unwrap().num_partitions, 3);
    w.create(vec![topic("x.y", 1)])[0].as_ref().unwrap();

    let cases: Vec<(NewTopic, Code, &str)> = vec![
        (topic("a", 1), Code::TOPIC_ALREADY_EXISTS, "Topic 'a' already exists."),
        (
            topic("", 1),
            Code::INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: the empty string is not allowed",
        ),
        (
            topic("..", 1),
            Code::INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: '.' or '..' is not allowed",
        ),
        (
            topic("a b", 1),
            Code::INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: 'a b' contains one or more characters other than ASCII \
             alphanumerics, '.', '_' and '-'",
        ),
        (
            topic("x_y", 1),
            Code::INVALID_TOPIC_EXCEPTION,
            "Topic 'x_y' collides with existing topic: x.y",
        ),
        (
            topic("b", 0),
            Code::INVALID_PARTITIONS,
            "Number of partitions was set to an invalid non-positive value.",
        ),
        (
            topic("b", 10_000),
            Code::POLICY_VIOLATION,
            "Excessively large number of partitions per request: its topics, configs and \
             partitions total 10001, and the limit is 10000. Use several requests.",
        ),
        (
            NewTopic { replication_factor: 0, ..topic("b", 1) },
            Code::INVALID_REPLICATION_FACTOR,
            "Replication factor must be larger than 0, or -1 to use the default value.",
        ),
        (
            NewTopic { replication_factor: 3, ..topic("b", 1) },
            Code::INVALID_REPLICATION_FACTOR,
            "Unable to replicate the partition 3 time(s): The target replication factor of 3 \
             cannot be reached because only 1 broker(s) are registered.",
        ),
        (
            NewTopic { assignments: vec![(0, vec![2])], ..topic("b", -1) },
            Code::INVALID_REPLICA_ASSIGNMENT,
            "The manual partition assignment includes broker 2, but no such broker is registered.",
        ),
        (
            NewTopic { assignments: vec![(1, vec![1])], ..topic("b", -1) },
            Code::INVALID_REPLICA_ASSIGNMENT,
            "partitions should be a consecutive 0-based integer sequence",
        ),
        (
            NewTopic { assignments: vec![(0, vec![1])], ..topic("b", 1) },
            Code::INVALID_REQUEST,
            "A manual partition assignment was specified, but numPartitions was not set to -1.",
        ),
        (
            NewTopic { configs: vec![("no.such".into(), Some("1".into()))], ..topic("b", 1) },
            Code::INVALID_CONFIG,
            "Unknown topic config name: no.such",
        ),
        (
            NewTopic { configs: vec![("no.such".into(), None)], ..topic("b", 1) },
            Code::INVALID_CONFIG,
            "Null value not supported for topic configs: no.such",
        ),
        (
            topic(METADATA_TOPIC, 1),
            Code::INVALID_REQUEST,
            "Creation of internal topic __cluster_metadata is prohibited.",
        ),
    ];

    for (new, code, message) in cases {
        let before = w.image.clone();
        assert_eq!(w.create(vec![new.clone()])[0], Err((code, message.to_owned())), "{new:?}");
        assert_eq!(w.image, before);
    }

    assert_eq!(
        w.create(vec![topic("d", 1), topic("d", 1)]),
        vec![Err((Code::INVALID_REQUEST, "Duplicate topic name.".to_owned()))]
    );
    w.check();
}

/// Kafka's limit: the records that one request brings into the metadata log.
#[test]
fn a_request_over_the_total_limit_is_rejected_entirely() {
    let mut w = World::new(9);
    let r = w.create(vec![topic("c", 0), topic("a", 6_000), topic("b", 6_000)]);
    let codes: Vec<Code> = r.into_iter().map(|t| t.unwrap_err().0).collect();
    assert_eq!(codes, [Code::INVALID_PARTITIONS, Code::POLICY_VIOLATION, Code::POLICY_VIOLATION]);
    assert!(w.image.topics().next().is_none());
    assert!(w.create(vec![topic("a", 9_999)])[0].is_ok());
    assert_eq!(
        w.create(vec![topic("b", i32::MAX)])[0].as_ref().unwrap_err().0,
        Code::POLICY_VIOLATION
    );
    let grow = [GrowTopic { name: "a".into(), count: 20_000, assignments: None }];
    let refused = w.image.create_partitions(&grow, false);
    assert!(
        refused.records.is_empty()
            && refused.response[0].result.as_ref().unwrap_err().message().contains("10001 more")
    );
}

/// One of the two may be a slip for another topic.
#[test]
fn a_topic_that_a_request_names_twice_stays() {
    let mut w = World::new(10);
    let id = w.create(vec![topic("a", 1), topic("b", 1)])[0].as_ref().unwrap().id;
    let by_name = |name: &str| DeleteTopic { name: Some(name.into()), id: TopicId::ZERO };
    let by_id = DeleteTopic { name: None, id };
    for twice in [
        [by_name("a"), by_name("a")],
        [by_id.clone(), by_id.clone()],
        [by_name("a"), by_id.clone()],
        [by_id, by_name("a")],
    ] {
        let d = w.image.delete_topics(&twice);
        assert!(d.records.is_empty() && d.response.len() == 1, "{:?}", d.response);
        assert_eq!(d.response[0].result.as_ref().unwrap_err().code, Code::INVALID_REQUEST);
    }
    let d = w.image.delete_topics(&[
        by_name("a"),
        by_name("b"),
        by_name("a"),
        by_name("no"),
        by_name("no"),
        by_name("a"),
    ]);
    let answers: Vec<_> =
        w.apply(d).into_iter().map(|t| (t.name.unwrap(), t.result.is_ok())).collect();
    assert_eq!(answers, [("a".into(), false), ("b".into(), true), ("no".into(), false)]);
    assert!(w.image.topic("a").is_some() && w.image.topic("b").is_none());
}

#[test]
fn colliding_topics_in_one_request_are_not_both_created() {
    let mut w = World::new(2);
    let r = w.create(vec![topic("p.q", 1), topic("p_q", 1)]);
    assert!(r[0].is_ok());
    assert_eq!(r[1].as_ref().unwrap_err().0, Code::INVALID_TOPIC_EXCEPTION);
}

#[test]
fn errors_fit_a_response_for_any_client_supplied_name() {
    let w = World::new(8);
    let long = "é".repeat(16_000);
    let d = w.image.create_topics(
        &CreateTopics { topics: vec![topic(&long, 1)], validate_only: false },
        &mut Rng::seeded(8),
    );
    let mut errors = vec![d.response[0].result.clone().unwrap_err()];
    let with_config = NewTopic { configs: vec![(long.clone(), Some("1".into()))], ..topic("t", 1) };
    let d = w.image.create_topics(
        &CreateTopics { topics: vec![with_config], validate_only: false },
        &mut Rng::seeded(8),
    );
    errors.push(d.response[0].result.clone().unwrap_err());
    let d = w.image.alter_configs(
        &[(Resource::Topic(long.clone()), vec![(long.clone(), None), (long, None)])],
        false,
    );
    errors.push(d.response[0].result.clone().unwrap_err());
    for e in errors {
        assert!(e.message().len() < 5_000 && e.message().ends_with("..."), "{}", e.message().len());
    }
}

#[test]
fn validate_only_makes_nothing() {
    let w = World::new(3);
    let d = w.image.create_topics(
        &CreateTopics { topics: vec![topic("v", 4)], validate_only: true },
        &mut Rng::seeded(3),
    );
    assert!(d.records.is_empty());
    let created = d.response[0].result.as_ref().unwrap();
    assert_eq!((created.num_partitions, created.id), (4, TopicId::ZERO));
}

#[test]
fn a_topic_is_expanded_and_deleted_by_name_or_id() {
    let mut w = World::new(4);
    let id = w.create(vec![topic("g", 2), topic("h", 1)])[0].as_ref().unwrap().id;
    let grow = |w: &mut World, count| {
        let d = w
            .image
            .create_partitions(&[GrowTopic { name: "g".into(), count, assignments: None }], false);
        w.apply(d).remove(0).result.map_err(|e| e.message().to_owned())
    };
    assert_eq!(grow(&mut w, 2), Err("Topic already has 2 partition(s).".into()));
    assert_eq!(
        grow(&mut w, 1),
        Err("The topic g currently has 2 partition(s); 1 would not be an increase.".into())
    );
    assert_eq!(grow(&mut w, 5), Ok(()));
    assert_eq!((w.image.topic("g").unwrap().partitions.len(), w.image.partition_count()), (5, 6));
    w.check();

    let asked = [
        DeleteTopic { name: None, id },
        DeleteTopic { name: Some("nope".into()), id: TopicId::ZERO },
        DeleteTopic { name: Some("g".into()), id },
        DeleteTopic { name: None, id: TopicId::METADATA },
        DeleteTopic { name: None, id: TopicId::ZERO },
    ];
    let d = w.image.delete_topics(&asked);
    let codes: Vec<Code> =
        w.apply(d).into_iter().map(|r| r.result.err().map_or(Code::NONE, |e| e.code)).collect();
    assert_eq!(
        codes,
        [
            Code::NONE,
            Code::UNKNOWN_TOPIC_OR_PARTITION,
            Code::INVALID_REQUEST,
            Code::UNKNOWN_TOPIC_ID,
            Code::INVALID_REQUEST
        ]
    );
    assert!(w.image.topic("g").is_none() && w.image.topic_by_id(id).is_none());
    // The name is free again and is another topic.
    assert_ne!(w.create(vec![topic("g", 1)])[0].as_ref().unwrap().id, id);
    w.check();
}

#[test]
fn configs_are_checked_and_changed_one_by_one_or_all() {
    let mut w = World::new(5);
    w.create(vec![topic("t", 1)]);
    let t = Resource::Topic("t".into());
    let change = |w: &mut World, resource: &Resource, name: &str, op, value: Option<&str>| {
        let c = AlterConfig { name: name.into(), op, value: value.map(str::to_owned) };
        let d = w.image.incremental_alter_configs(
            &[AlterResource { resource: resource.clone(), configs: vec![c] }],
            false,
        );
        w.apply(d).remove(0).result.map_err(|e| (e.code, e.message().to_owned()))
    };
    assert_eq!(change(&mut w, &t, "retention.ms", AlterOp::Set, Some("1000")), Ok(()));
    assert_eq!(w.image.topic("t").unwrap().configs["retention.ms"], "1000");
    assert_eq!(
        change(&mut w, &t, "retention.ms", AlterOp::Set, Some("x")),
        Err((
            Code::INVALID_CONFIG,
            "Invalid value x for configuration retention.ms: Not a number of type LONG".into()
        ))
    );
    assert_eq!(
        change(&mut w, &t, "retention.ms", AlterOp::Append, Some("1")).unwrap_err().0,
        Code::INVALID_CONFIG
    );
    assert_eq!(change(&mut w, &t, "cleanup.policy", AlterOp::Append, Some("compact")), Ok(()));
    assert_eq!(w.image.topic("t").unwrap().configs["cleanup.policy"], "delete,compact");
    assert_eq!(change(&mut w, &t, "cleanup.policy", AlterOp::Subtract, Some("delete")), Ok(()));
    assert_eq!(w.image.topic("t").unwrap().configs["cleanup.policy"], "compact");
    assert_eq!(change(&mut w, &t, "retention.ms", AlterOp::Delete, None), Ok(()));
    assert!(!w.image.topic("t").unwrap().configs.contains_key("retention.ms"));
    assert_eq!(
        change(&mut w, &t, "retention.ms", AlterOp::Set, None).unwrap_err().0,
        Code::INVALID_REQUEST
    );
    let nope = Resource::Topic("nope".into());
    assert_eq!(
        change(&mut w, &nope, "retention.ms", AlterOp::Set, Some("1")).unwrap_err(),
        (Code::UNKNOWN_TOPIC_OR_PARTITION, "The topic 'nope' does not exist.".into())
    );
    w.check();

    let d = w.image.alter_configs(
        &[(t.clone(), vec![("segment.bytes".into(), Some("1048576".into()))])],
        false,
    );
    assert!(w.apply(d)[0].result.is_ok());
    assert_eq!(w.image.topic("t").unwrap().configs.keys().collect::<Vec<_>>(), ["segment.bytes"]);
    let two = [(t.clone(), vec![]), (t.clone(), vec![])];
    let d = w.image.alter_configs(&two, false);
    assert_eq!(d.response.len(), 1);
    assert_eq!(d.response[0].result.as_ref().unwrap_err().code, Code::INVALID_REQUEST);
    w.check();

    let other = Resource::Broker("7".into());
    assert_eq!(
        change(&mut w, &other, "log.retention.ms", AlterOp::Set, Some("1")).unwrap_err().0,
        Code::INVALID_REQUEST
    );
    w.check();
}

#[test]
fn producer_ids_are_allocated_in_unique_blocks() {
    let mut w = World::new(6);
    for i in 0..3 {
        let d = w.image.allocate_producer_ids();
        assert_eq!(w.apply(d), Ok((i * PRODUCER_ID_BLOCK, PRODUCER_ID_BLOCK)));
    }
    w.check();
    assert!(
        w.image
            .clone()
            .replay(&Record::ProducerIds { broker: 1, broker_epoch: -1, next: 5 })
            .is_err()
    );
}

#[test]
fn any_history_replays_to_the_same_image() {
    for seed in 0..40 {
        let mut w = World::new(seed);
        let mut rng = Rng::seeded(seed ^ 0xabcd);
        for _ in 0..60 {
            let name = ["a", "b.c", "b_c", "d", "e_f"][rng.below(5) as usize];
            match rng.below(5) {
                0 | 1 => drop(w.create(vec![topic(name, 1 + rng.below(4) as i32)])),
                2 => {
                    let d = w.image.delete_topics(&[DeleteTopic {
                        name: Some(name.into()),
                        id: TopicId::ZERO,
                    }]);
                    w.apply(d);
                }
                3 => {
                    let d = w.image.create_partitions(
                        &[GrowTopic {
                            name: name.into(),
                            count: 1 + rng.below(9) as i32,
                            assignments: None,
                        }],
                        false,
                    );
                    w.apply(d);
                }
                _ => {
                    let d = w.image.allocate_producer_ids();
                    w.apply(d).unwrap();
                }
            }
        }
        println!("seed {seed}");
        w.check();
    }
}

#[test]
fn damaged_values_are_errors_and_never_panic() {
    let good =
        encode_records(&[Record::Topic { name: "t".into(), id: TopicId([9; 16]) }]).remove(0);
    for n in 0..good.len() {
        assert!(decode(&good[..n]).is_err(), "{n}");
    }
    let mut rng = Rng::seeded(7);
    for _ in 0..2000 {
        let mut v = good.clone();
        let at = rng.below(v.len() as u64) as usize;
        v[at] ^= 1 << rng.below(8);
        let _ = decode(&v);
    }
    let mut newer = good.clone();
    newer[1] = 99;
    assert!(decode(&newer).is_err());
}

/// The frame is KRaft's, as Kafka's own controller writes it: frame version 1, type 2, version 0,
/// compact name, id, no tags.
#[test]
fn the_frame_is_krafts() {
    let v = encode_records(&[Record::Topic { name: "foo".into(), id: TopicId([3; 16]) }]).remove(0);
    let mut want = vec![1, 2, 0, 4, b'f', b'o', b'o'];
    want.extend([3; 16]);
    want.push(0);
    assert_eq!(v, want);
}

/// Records that only a Kafka controller writes, built with the wire encoder.
fn kafkas(
    records: impl IntoIterator<Item = wellhead_wire::records::MetadataRecord>,
) -> Vec<Vec<u8>> {
    let value = |m: wellhead_wire::records::MetadataRecord| {
        let mut w = wellhead_wire::Writer::with_capacity(64);
        w.uvarint(1);
        w.uvarint(m.api_key() as u32);
        w.uvarint(m.version_max() as u32);
        m.encode_body(&mut w, m.version_max()).unwrap();
        w.as_slice().to_vec()
    };
    records.into_iter().map(value).collect()
}

fn replay(values: &[Vec<u8>]) -> Result<MetadataImage, String> {
    let mut replay = ImageLoader::new(MetadataImage::new(settings()));
    for v in values {
        replay.value(v).map_err(|e| e.to_string())?;
    }
    replay.finish().map_err(|e| e.to_string())
}

#[test]
fn kafkas_own_metadata_makes_an_image() {
    use wellhead_wire::records::*;
    let id = |n: u8| TopicId([n; 16]);
    let topic = |n: u8| TopicRecord { name: format!("t{n}"), topic_id: id(n) };
    let partition = |n: u8, replicas: &[i32]| PartitionRecord {
        topic_id: id(n),
        partition_id: 0,
        replicas: replicas.to_vec(),
        isr: replicas.to_vec(),
        leader: 1,
        leader_epoch: 4,
        ..PartitionRecord::default()
    };
    let change = |leader: i32, isr: Option<Vec<i32>>| PartitionChangeRecord {
        topic_id: id(1),
        partition_id: 0,
        leader,
        isr,
        ..PartitionChangeRecord::default()
    };
    let log: Vec<MetadataRecord> = vec![
        BeginTransactionRecord::default().into(),
        FeatureLevelRecord { name: "metadata.version".into(), feature_level: 29 }.into(),
        EndTransactionRecord::default().into(),
        RegisterControllerRecord::default().into(),
        RegisterBrokerRecord { broker_id: 1, ..Default::default() }.into(),
        ConfigRecord {
            resource_type: 16,
            resource_name: "metrics".into(),
            name: "interval.ms".into(),
            value: Some("1".into()),
        }
        .into(),
        BeginTransactionRecord::default().into(),
        topic(1).into(),
        partition(1, &[1]).into(),
        EndTransactionRecord::default().into(),
        BeginTransactionRecord::default().into(),
        topic(2).into(),
        AbortTransactionRecord::default().into(),
        // The broker stops, leaving no leader, then returns and stops again. A change without a
        // leader does not bump the epoch.
        change(-1, None).into(),
        change(1, None).into(),
        change(-2, Some(vec![1])).into(),
        change(-1, Some(Vec::new())).into(),
        entry(9, 2).into(),
        RemoveAccessControlEntryRecord { id: id(9) }.into(),
        BeginTransactionRecord::default().into(),
        topic(3).into(),
    ];
    let image = replay(&kafkas(log.clone())).unwrap();
    assert_eq!(image.topics().map(|t| t.name.to_string()).collect::<Vec<_>>(), ["t1"]);
    let p = image.partition("t1", 0).unwrap();
    // 4, three changes of the leader, and we.
    assert_eq!((p.leader, p.leader_epoch, &*p.isr, &*p.replicas), (1, 8, &[1][..], &[1][..]));
    assert_eq!(replay(&kafkas(log.clone())).unwrap(), image, "every start comes to the same");
    assert_eq!(
        replay(&encode_records(&image.snapshot())).unwrap(),
        image,
        "also from our own snapshot"
    );
    let feature = Record::Feature { name: "metadata.version".into(), level: 29 };
    assert!(
        image.snapshot().starts_with(&[feature]) && image.first_record().is_none(),
        "Kafka's own level stays"
    );
    assert!(MetadataImage::new(settings()).first_record().is_some());

    for (more, why) in [
        (vec![MetadataRecord::from(entry(9, 99))], "access control lists of an unsupported type"),
        (
            vec![
                UserScramCredentialRecord { name: "u".into(), mechanism: 9, ..Default::default() }
                    .into(),
            ],
            "SCRAM users with an unsupported mechanism",
        ),
        (
            vec![EndTransactionRecord::default().into(), partition(3, &[1, 2]).into()],
            "partition 0 of topic t3 has its replicas on the nodes [1, 2]",
        ),
    ] {
        let error_text = replay(&kafkas(log.iter().cloned().chain(more))).unwrap_err();
        assert!(error_text.contains(why), "{error_text}");
    }
}

/// An access control entry of Kafka's.
fn entry(n: u8, resource_type: i8) -> wellhead_wire::records::AccessControlEntryRecord {
    let (principal, host, resource_name) = ("User:ann".into(), "*".into(), "t".into());
    let id = TopicId([n; 16]);
    wellhead_wire::records::AccessControlEntryRecord {
        id,
        resource_type,
        resource_name,
        pattern_type: 3,
        principal,
        host,
        operation: 3,
        permission_type: 3,
    }
}

/// Principals that Kafka denied are still denied.
#[test]
fn kafkas_users_entries_and_quotas_are_in_force() {
    use wellhead_auth::acl::{Kind, Operation};
    use wellhead_auth::scram::{Credential, Mechanism};
    use wellhead_wire::records::client_quota_record::EntityData;
    use wellhead_wire::records::*;

    let c = Credential::from_password(Mechanism::Sha256, "pw", b"salt", 4096);
    let user = UserScramCredentialRecord {
        name: "ann".into(),
        mechanism: 1,
        salt: c.salt.clone().into(),
        stored_key: c.stored_key.clone().into(),
        server_key: c.server_key.clone().into(),
        iterations: 4096,
    };
    let quota = |name: Option<&str>, value: f64, remove: bool| {
        let entity =
            vec![EntityData { entity_type: "user".into(), entity_name: name.map(str::to_owned) }];
        MetadataRecord::from(ClientQuotaRecord {
            entity,
            key: "producer_byte_rate".into(),
            value,
            remove,
        })
    };

    let log = vec![
        entry(1, 2).into(),
        entry(2, 2).into(),
        RemoveAccessControlEntryRecord { id: TopicId([2; 16]) }.into(),
        user.into(),
    ];
    let quotas = vec![
        quota(None, 10.0, false),
        quota(Some("ann"), 20.0, false),
        quota(Some("bob"), 1.0, false),
        quota(Some("bob"), 0.0, true),
    ];

    let image = replay(&kafkas(log.into_iter().chain(quotas))).unwrap();
    let may = |who: &str| {
        image.acls().authorize(
            &wellhead_auth::Principal::user(who),
            "h",
            Operation::Read,
            Kind::Topic,
            "t",
            false,
        )
    };
    assert!(may("ann") && !may("bob"));

    assert!(
        image
            .credential(Mechanism::Sha256, "ann")
            .unwrap()
            .verify_password(Mechanism::Sha256, "pw")
            && image.credential(Mechanism::Sha512, "ann").is_none()
    );
    let rate = |user: &str| image.quota_of("producer_byte_rate", user, "c").map(|q| q.1);
    assert_eq!((rate("ann"), rate("bob")), (Some(20.0), Some(10.0)));
    assert_eq!(replay(&encode_records(&image.snapshot())).unwrap(), image);
}

/// Which of a node's data directories holds a partition: from Kafka's records, through ours, and
/// not where there is one directory.
#[test]
fn the_directory_of_a_partition_is_kept() {
    use wellhead_wire::records::*;
    let id = |n: u8| TopicId([n; 16]);
    let partition = |partition_id: i32, directory: Option<u8>| PartitionRecord {
        topic_id: id(1),
        partition_id,
        replicas: vec![1],
        isr: vec![1],
        leader: 1,
        directories: directory.map(id).into_iter().collect(),
        ..PartitionRecord::default()
    };
    let unassigned = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    let log: Vec<MetadataRecord> = vec![
        RegisterBrokerRecord { broker_id: 1, log_dirs: vec![id(8)], ..Default::default() }.into(),
        RegisterBrokerRecord { broker_id: 1, log_dirs: vec![id(6), id(7)], ..Default::default() }
            .into(),
        TopicRecord { name: "t".into(), topic_id: id(1) }.into(),
        partition(0, Some(6)).into(),
        partition(1, None).into(),
        PartitionRecord { directories: vec![unassigned], ..partition(2, None) }.into(),
        partition(3, Some(6)).into(),
        PartitionChangeRecord {
            topic_id: id(1),
            partition_id: 3,
            directories: Some(vec![id(7)]),
            ..Default::default()
        }
        .into(),
    ];

    let mut read = ImageLoader::new(MetadataImage::new(settings()));
    for value in kafkas(log) {
        read.value(&value).unwrap();
    }
    assert_eq!(
        read.directories().iter().copied().collect::<Vec<_>>(),
        [id(6), id(7)],
        "the last start counts"
    );

    let image = read.finish().unwrap();
    let directories = |image: &MetadataImage| {
        image.topic("t").unwrap().partitions.iter().map(|p| p.directory_of(1)).collect::<Vec<_>>()
    };
    assert_eq!(directories(&image), [id(6), TopicId::ZERO, TopicId::ZERO, id(7)]);
    let mut ours = replay(&encode_records(&image.snapshot())).unwrap();
    assert_eq!(ours, image);

    let change = Record::PartitionChange(PartitionChange {
        topic: id(1),
        partition: 1,
        directories: Some(vec![id(7)]),
        ..PartitionChange::default()
    });
    for value in encode_records(&[change]) {
        let Ok(MetadataEntry::Record(r)) = decode(&value) else { panic!("no record") };
        ours.replay(&r).unwrap();
    }
    assert_eq!(directories(&ours), [id(6), id(7), TopicId::ZERO, id(7)]);
    assert_eq!(
        ours.partition("t", 1).unwrap().leader_epoch,
        image.partition("t", 1).unwrap().leader_epoch
    );
}

/// Kafka's readers end with an error where a partition has more replicas than directories.
#[test]
fn a_replica_change_has_one_directory_per_replica() {
    use wellhead_wire::records::PartitionChangeRecord;
    let change = |replicas: Option<Vec<i32>>| PartitionChange {
        topic: TopicId([1; 16]),
        replicas,
        ..PartitionChange::default()
    };
    for (replicas, directories) in [(Some(vec![1, 2, 3]), Some(3)), (None, None)] {
        let value = encode_records(&[Record::PartitionChange(change(replicas))]).remove(0);
        let mut r = wellhead_wire::Reader::from_slice(&value);
        let [_, _, version] = [r.uvarint().unwrap(), r.uvarint().unwrap(), r.uvarint().unwrap()];
        let record = PartitionChangeRecord::decode(&mut r, version as i16).unwrap();
        assert_eq!(record.directories.map(|d| d.len()), directories);
    }
}

/// A directory of an older Kafka: its level is reported, can be raised to ours, and is never
/// lowered.
#[test]
fn an_older_metadata_version_can_be_raised() {
    let mut w = World::new(1);
    w.apply(Decision {
        records: vec![Record::Feature { name: "metadata.version".into(), level: 27 }],
        response: (),
    });
    let level = |w: &World| {
        w.image.features()[..1].iter().map(|f| (f.min, f.level, f.max)).collect::<Vec<_>>()
    };
    assert_eq!(level(&w), [(27, 27, 30)]);
    let update =
        |level, upgrade| [FeatureUpdate { name: "metadata.version".into(), level, upgrade }];
    let refused = |w: &mut World, u: &[FeatureUpdate]| {
        let d = w.image.update_features(u, false);
        assert!(d.records.is_empty());
        w.apply(d).unwrap_err().message().to_owned()
    };
    assert!(
        refused(&mut w, &update(26, UpgradeType::Downgrade))
            .contains("only supports versions 27-30")
    );
    assert!(refused(&mut w, &update(29, UpgradeType::Downgrade)).contains("newer version"));
    let d = w.image.update_features(&update(29, UpgradeType::Upgrade), true);
    assert!(d.records.is_empty() && d.response.is_ok(), "only asked whether");
    let d = w.image.update_features(&update(29, UpgradeType::Upgrade), false);
    w.apply(d).unwrap();
    assert_eq!(level(&w), [(29, 29, 30)]);
    assert!(
        refused(&mut w, &update(28, UpgradeType::Upgrade)).contains("only supports versions 29-30")
    );
    w.check();
}

/// A standalone node's records match the released version byte for byte, without the cluster's
/// additions.
#[test]
fn a_standalone_node_writes_the_released_format() {
    let mut w = World::new(11);
    let id = w.create(vec![topic("t", 1)])[0].as_ref().unwrap().id;
    let ids = |head: [u8; 3]| -> Vec<u8> { head.into_iter().chain([0; 4]).chain(id.0).collect() };
    let mut partition = ids([1, 3, 2]);
    // Replicas and ISR, no removing or adding replicas, leader, both epochs, no directories, no
    // tags.
    partition
        .extend([2, 0, 0, 0, 1, 2, 0, 0, 0, 1, 1, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0]);
    assert_eq!(w.log[1], partition);
    let directory = TopicId([7; 16]);
    let change = Record::PartitionChange(PartitionChange {
        topic: id,
        partition: 0,
        directories: Some(vec![directory]),
        ..PartitionChange::default()
    });
    let mut bytes = ids([1, 5, 2]);
    bytes.extend([1, 8, 17, 2]);
    bytes.extend(directory.0);
    assert_eq!(encode_records(&[change]), [bytes]);
}

/// A standalone node omits the Kafka controller's election state from its image and snapshots.
#[test]
fn registrations_count_in_a_cluster_alone() {
    use wellhead_wire::records::*;
    let id = TopicId([1; 16]);
    let partition = PartitionRecord {
        topic_id: id,
        partition_id: 0,
        replicas: vec![1],
        leader: -1,
        eligible_leader_replicas: Some(vec![1]),
        last_known_elr: Some(vec![1]),
        leader_recovery_state: 1,
        ..PartitionRecord::default()
    };
    let log: Vec<MetadataRecord> = vec![
        RegisterBrokerRecord {
            broker_id: 1,
            broker_epoch: 4,
            rack: Some("r".into()),
            ..Default::default()
        }
        .into(),
        BrokerRegistrationChangeRecord {
            broker_id: 1,
            broker_epoch: 4,
            fenced: -1,
            ..Default::default()
        }
        .into(),
        TopicRecord { name: "t".into(), topic_id: id }.into(),
        partition.into(),
    ];

    let read = |mut replay: ImageLoader, more: Vec<MetadataRecord>| {
        for value in kafkas(log.iter().cloned().chain(more)) {
            replay.value(&value).unwrap();
        }
        replay.finish().unwrap()
    };

    let alone = read(ImageLoader::new(MetadataImage::new(settings())), Vec::new());
    let plain = Partition {
        replicas: [1].into(),
        isr: [1].into(),
        leader: 1,
        leader_epoch: 0,
        partition_epoch: 0,
        ..Partition::default()
    };
    assert_eq!((alone.partition("t", 0).unwrap(), alone.nodes().len()), (&plain, 0));

    let member = read(ImageLoader::for_cluster(MetadataImage::new(settings())), Vec::new());
    let p = member.partition("t", 0).unwrap();
    assert_eq!(
        (p.leader, &p.eligible[..], &p.last_known[..], p.recovering),
        (-1, &[1][..], &[1][..], true)
    );
    assert!(member.active(1) && member.node(1).unwrap().rack.as_deref() == Some("r"));
    assert_eq!(MetadataImage::restore(settings(), &member.snapshot()).unwrap(), member);

    // The older records for the same.
    let fence = FenceBrokerRecord { id: 1, epoch: 4 };
    let fenced = read(
        ImageLoader::for_cluster(MetadataImage::new(settings())),
        vec![fence.into(), ClearElrRecord::default().into()],
    );
    assert!(
        fenced.node(1).unwrap().fenced && fenced.partition("t", 0).unwrap().eligible.is_empty()
    );

    let gone = UnregisterBrokerRecord { broker_id: 1, broker_epoch: 4 };
    assert!(
        read(ImageLoader::for_cluster(MetadataImage::new(settings())), vec![gone.into()])
            .is_standalone()
    );
    let mut again = member.clone();
    assert!(
        again.replay(&Record::RemoveBroker { id: 1, epoch: 3 }).is_err()
            && again.replay(&Record::RemoveBroker { id: 1, epoch: 4 }).is_ok()
    );
}

#[test]
fn names_must_differ_by_more_than_case_where_the_disk_ignores_it() {
    let mut w = World::new(1);
    w.create(vec![topic("Orders", 1)]);
    let names = [
        "orders",
        "Orders",
        "new",
        "NEW",
        "__Consumer_Offsets",
        "__CLUSTER_METADATA",
        "wellhead-journal",
    ];
    let command =
        CreateTopics { topics: names.map(|name| topic(name, 1)).into(), validate_only: true };
    let (ok, exists, invalid) =
        (Code::NO_ERROR, Code::TOPIC_ALREADY_EXISTS, Code::INVALID_TOPIC_EXCEPTION);
    for (ignores_case, twin) in [(true, invalid), (false, ok)] {
        let created = w.image.create_topics_on(ignores_case, &command, &mut w.rng).response;
        let codes: Vec<Code> =
            created.iter().map(|t| t.result.as_ref().map_or_else(|e| e.code, |_| ok)).collect();
        assert_eq!(codes, [twin, exists, ok, twin, twin, twin, invalid]);
    }
}
