//! Tests of creating, describing, altering and deleting topics.

use super::*;

#[test]
fn metadata_auto_creates_a_topic_when_allowed() {
    let node = Node::start(&[("num.partitions", "3")]);
    let mut c = node.client();
    let ask = |name: &str, allow| MetadataRequest {
        topics: Some(vec![metadata_request::MetadataRequestTopic {
            name: Some(name.into()),
            ..Default::default()
        }]),
        allow_auto_topic_creation: allow,
        ..Default::default()
    };
    let topic = |r: MetadataResponse| (Code(r.topics[0].error_code), r.topics[0].partitions.len());
    assert_eq!(topic(c.call(12, &ask("t", false))), (Code::UNKNOWN_TOPIC_OR_PARTITION, 0));
    assert_eq!(topic(c.call(12, &ask("t", true))), (Code::NONE, 3));
    assert_eq!(topic(c.call(12, &ask("bad name", true))), (Code::INVALID_TOPIC_EXCEPTION, 0));
    assert_eq!(topic(c.call(12, &ask("__consumer_offsets", true))), (Code::NONE, 50));
    let r = c.call(12, &ask("__consumer_offsets", true));
    assert!(r.topics[0].is_internal);
    assert_eq!((r.controller_id, r.brokers.len(), r.brokers[0].port), (1, 1, 0));
    let none = c.call(12, &MetadataRequest { topics: Some(Vec::new()), ..Default::default() });
    assert!(none.topics.is_empty());
    let strict = Node::start(&[("auto.create.topics.enable", "false")]);
    assert_eq!(
        topic(strict.client().call(12, &ask("t", true))),
        (Code::UNKNOWN_TOPIC_OR_PARTITION, 0)
    );
}

/// Java's admin client requests a topic id with the name "". That was treated as a name, so the
/// response had no id and the client threw.
#[test]
fn metadata_by_id_does_not_look_at_the_name() {
    let node = Node::start(&[]);
    let mut c = node.client();
    let id = c.create("t", 1, &[]);
    for name in [None, Some(String::new())] {
        let topics = [id, TopicId([9; 16])].map(|topic_id| {
            metadata_request::MetadataRequestTopic { topic_id, name: name.clone() }
        });
        let r = c.call(13, &MetadataRequest { topics: Some(topics.into()), ..Default::default() });
        assert_eq!(
            (r.topics[0].error_code, r.topics[0].name.as_deref(), r.topics[0].topic_id),
            (0, Some("t"), id)
        );
        assert_eq!(
            (Code(r.topics[1].error_code), r.topics[1].name.clone(), r.topics[1].topic_id),
            (Code::UNKNOWN_TOPIC_ID, None, TopicId([9; 16]))
        );
    }
}

#[test]
fn topics_are_described_page_by_page() {
    let node = Node::start(&[]);
    let mut c = node.client();
    for (name, partitions) in [("a", 3), ("b", 2), ("c", 4)] {
        c.create(name, partitions, &[]);
    }
    let mut request =
        DescribeTopicPartitionsRequest { response_partition_limit: 2, ..Default::default() };
    let mut seen = Vec::new();
    for page in 0.. {
        assert!(page < 10, "the cursor goes on");
        let r = c.call(0, &request);
        for t in &r.topics {
            seen.extend(
                t.partitions
                    .iter()
                    .map(|p| (t.name.clone().unwrap_or_default(), p.partition_index)),
            );
        }
        let Some(next) = r.next_cursor else { break };
        request.cursor = Some(describe_topic_partitions_request::Cursor {
            topic_name: next.topic_name,
            partition_index: next.partition_index,
        });
    }
    let want: Vec<(String, i32)> = [("a", 3), ("b", 2), ("c", 4)]
        .iter()
        .flat_map(|(n, p)| (0..*p).map(|i| ((*n).to_owned(), i)))
        .collect();
    assert_eq!(seen, want);
}

#[test]
fn configs_are_altered_described_and_in_effect() {
    let mut node = Node::start(&[("log.retention.hours", "5")]);
    let mut c = node.client();
    c.create("t", 1, &[("segment.ms", "60000")]);

    let resource = |configs| incremental_alter_configs_request::AlterConfigsResource {
        resource_type: 2,
        resource_name: "t".into(),
        configs,
    };
    let set = |name: &str, operation, value: Option<&str>| {
        incremental_alter_configs_request::AlterableConfig {
            name: name.into(),
            config_operation: operation,
            value: value.map(str::to_owned),
        }
    };
    let alter = |c: &mut Client, configs| {
        let r = c.call(
            1,
            &IncrementalAlterConfigsRequest {
                resources: vec![resource(configs)],
                validate_only: false,
            },
        );
        Code(r.responses[0].error_code)
    };

    assert_eq!(
        alter(
            &mut c,
            vec![
                set("max.message.bytes", 0, Some("100")),
                set("cleanup.policy", 2, Some("compact"))
            ]
        ),
        Code::NONE
    );
    assert_eq!(
        alter(&mut c, vec![set("max.message.bytes", 0, Some("many"))]),
        Code::INVALID_CONFIG
    );
    assert_eq!(Code(c.produce("t", 0, &[&"x".repeat(200)]).error_code), Code::MESSAGE_TOO_LARGE);

    drop(c);
    node.restart(&[("log.retention.hours", "5")]);
    let mut c = node.client();
    let describe = |c: &mut Client| {
        let resource = describe_configs_request::DescribeConfigsResource {
            resource_type: 2,
            resource_name: "t".into(),
            configuration_keys: None,
        };
        let r = c.call(
            4,
            &DescribeConfigsRequest {
                resources: vec![resource],
                include_synonyms: true,
                include_documentation: true,
            },
        );
        r.results[0]
            .configs
            .iter()
            .map(|x| (x.name.clone(), (x.value.clone().unwrap_or_default(), x.config_source)))
            .collect::<std::collections::BTreeMap<_, _>>()
    };

    let got = describe(&mut c);
    for (name, value, source) in [
        ("max.message.bytes", "100", 1),
        ("cleanup.policy", "delete,compact", 1),
        ("segment.ms", "60000", 1),
        ("retention.ms", "18000000", 4),
        ("segment.bytes", "1073741824", 5),
        ("wellhead.durability", "fsync", 5),
    ] {
        assert_eq!(got[name], (value.to_owned(), source), "{name}");
    }

    assert_eq!(alter(&mut c, vec![set("max.message.bytes", 1, None)]), Code::NONE);
    assert_eq!(describe(&mut c)["max.message.bytes"], ("1048588".into(), 5));
}

#[test]
fn a_deleted_topic_is_gone_and_its_name_may_live_again() {
    let node = Node::start(&[]);
    let mut c = node.client();
    let id = c.create("t", 1, &[]);
    c.produce("t", 0, &["old"]);
    let topics = vec![delete_topics_request::DeleteTopicState { name: None, topic_id: id }];
    let r = c.call(6, &DeleteTopicsRequest { topics, ..Default::default() });
    assert_eq!((r.responses[0].error_code, r.responses[0].name.as_deref()), (0, Some("t")));
    assert_eq!(Code(c.produce("t", 0, &["x"]).error_code), Code::UNKNOWN_TOPIC_OR_PARTITION);
    let again = c.create("t", 1, &[]);
    assert_ne!(id, again);
    assert_eq!(c.produce("t", 0, &["new"]).base_offset, 0);
    assert_eq!(c.fetch("t", 0, 0), [(0, "new".into())]);
}

#[test]
fn records_are_deleted_up_to_an_offset() {
    let node = Node::start(&[]);
    let mut c = node.client();
    c.create("t", 1, &[]);
    c.produce("t", 0, &["a", "b", "c"]);
    let mut delete = |offset| {
        let partitions =
            vec![delete_records_request::DeleteRecordsPartition { partition_index: 0, offset }];
        let topics =
            vec![delete_records_request::DeleteRecordsTopic { name: "t".into(), partitions }];
        let r = c.call(2, &DeleteRecordsRequest { topics, timeout_ms: 1000 });
        (Code(r.topics[0].partitions[0].error_code), r.topics[0].partitions[0].low_watermark)
    };
    assert_eq!(delete(2), (Code::NONE, 2));
    assert_eq!(delete(9).0, Code::OFFSET_OUT_OF_RANGE);
    assert_eq!(delete(-1), (Code::NONE, 3));
    assert_eq!(c.offset("t", -2), (0, 3, -1));
}

#[test]
fn many_partitions_are_one_command_and_no_files() {
    let mut node = Node::start(&[]);
    let mut c = node.client();
    c.create("many", 5000, &[]);
    assert!((0..5000).all(|p| !node.dir.path().join(format!("many-{p}")).exists()));
    c.produce("many", 4999, &["x"]);
    drop(c);
    node.restart(&[]);
    assert_eq!(node.client().fetch("many", 4999, 0), [(0, "x".into())]);
}

#[test]
fn a_snapshot_bounds_the_metadata_log_and_gives_the_same_cluster() {
    let properties = [
        ("metadata.log.max.record.bytes.between.snapshots", "3000"),
        ("metadata.log.segment.bytes", "1000"),
    ];
    let mut node = Node::start(&properties);
    let mut ids = std::collections::BTreeMap::new();
    for round in 0..3 {
        let mut c = node.client();
        for i in 0..30 {
            let name = format!("t{round}-{i}");
            ids.insert(name.clone(), c.create(&name, 1 + i % 3, &[("segment.ms", "60000")]));
        }

        for i in (0..30).step_by(2) {
            let name = format!("t{round}-{i}");
            let topics = vec![delete_topics_request::DeleteTopicState {
                name: None,
                topic_id: ids.remove(&name).unwrap(),
            }];
            assert_eq!(
                c.call(6, &DeleteTopicsRequest { topics, ..Default::default() }).responses[0]
                    .error_code,
                0
            );
        }

        drop(c);
        node.restart(&properties);
        let all = node.client().call(12, &MetadataRequest { topics: None, ..Default::default() });
        let got: std::collections::BTreeMap<String, TopicId> =
            all.topics.iter().map(|t| (t.name.clone().unwrap(), t.topic_id)).collect();
        assert_eq!(got, ids, "round {round}");
    }

    let names: Vec<String> = std::fs::read_dir(node.dir.path().join("__cluster_metadata-0"))
        .unwrap()
        .map(|e| e.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(names.iter().filter(|n| n.ends_with(".checkpoint")).count(), 1, "{names:?}");
    assert!(
        names
            .iter()
            .filter(|n| std::path::Path::new(n).extension().is_some_and(|e| e == "log"))
            .count()
            < 8,
        "what the snapshot covers is dropped: {names:?}"
    );

    // Kafka opens a snapshot by its header and footer, and a log that has at least one record.
    let dir = node.dir.path().join("__cluster_metadata-0");
    let snapshot =
        std::fs::read(dir.join(names.iter().find(|n| n.ends_with(".checkpoint")).unwrap()))
            .unwrap();
    let batches: Vec<BatchRef<'_>> = Batches::new(&snapshot).map(Result::unwrap).collect();
    let control: Vec<bool> = batches.iter().map(BatchRef::is_control).collect();
    assert!(
        control.len() > 2
            && control[0]
            && control[control.len() - 1]
            && control.iter().filter(|c| **c).count() == 2,
        "{control:?}"
    );
    assert!(
        batches.windows(2).all(|w| w[1].base_offset() == w[0].last_offset() + 1),
        "offsets go on without a gap"
    );

    let end = |name: &str| name.split(['.', '-']).next().unwrap().parse::<i64>().unwrap();
    let start =
        std::fs::read_to_string(node.dir.path().join("log-start-offset-checkpoint")).unwrap();
    let start: i64 = start
        .lines()
        .find_map(|l| l.strip_prefix("__cluster_metadata 0 "))
        .unwrap()
        .parse()
        .unwrap();
    assert!(
        names.iter().any(|n| n.ends_with(".checkpoint") && end(n) > start),
        "the log keeps a record of the snapshot's: {start} {names:?}"
    );
}
