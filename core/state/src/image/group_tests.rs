//! Group configs and the gate of the group protocols.

use super::*;

fn broker_with(properties: &[(&'static str, &str)]) -> MetadataImage {
    MetadataImage::new(ImageSettings {
        cluster_id: "c".into(),
        node_id: 1,
        default_partitions: 1,
        default_replication_factor: Some(1),
        is_min_isr_configured: true,
        groups: GroupDefaults::new(properties.iter().copied()),
    })
}

/// Sets `NAME=VALUE`.
fn set(image: &mut MetadataImage, resource: Resource, config: &str) -> Result<(), Error> {
    let (name, value) = config.split_once('=').unwrap();
    let configs =
        vec![AlterConfig { name: name.into(), op: AlterOp::Set, value: Some(value.into()) }];
    let mut decision =
        image.incremental_alter_configs(&[AlterResource { resource, configs }], false);
    decision.records.iter().for_each(|record| image.replay(record).unwrap());
    decision.response.remove(0).result
}

fn group() -> Resource {
    Resource::Group("g".into())
}

fn register(image: &mut MetadataImage, id: i32, features: Vec<FeatureRange>) {
    let broker = Broker {
        id,
        incarnation: TopicId::ZERO,
        epoch: 0,
        endpoints: Vec::new(),
        features,
        rack: None,
        fenced: false,
        stopping: false,
        directories: Vec::new(),
    };
    image.replay(&Record::Broker(broker)).unwrap();
}

#[test]
fn a_group_config_overrides_the_broker_and_is_clamped_to_later_bounds() {
    let mut image = broker_with(&[("group.share.delivery.count.limit", "3")]);
    set(&mut image, group(), "share.delivery.count.limit=9").unwrap();
    assert_eq!(image.group_settings("g").share.delivery_count_limit, 9);
    assert_eq!(image.group_settings("other").share.delivery_count_limit, 3);
    set(&mut image, Resource::Broker("1".into()), "group.share.assignment.interval.ms=7").unwrap();
    assert_eq!(image.group_settings("g").share.session.assignment_interval_ms, 7);

    let stricter = broker_with(&[("group.share.max.delivery.count.limit", "6")]);
    let mut restarted =
        MetadataImage::restore(stricter.settings().clone(), &image.snapshot()).unwrap();
    assert_eq!(restarted, image);
    assert_eq!(restarted.group_settings("g").share.delivery_count_limit, 6);
    // The stale value does not block other changes.
    set(&mut restarted, group(), "share.isolation.level=read_committed").unwrap();

    for record in image.alter_configs(&[(group(), Vec::new())], false).records {
        image.replay(&record).unwrap();
    }
    assert_eq!(image.configured_groups().count(), 0);
}

#[test]
fn invalid_group_configs_are_rejected_with_the_rule() {
    let mut image = broker_with(&[]);
    for (config, rule) in [
        ("retention.ms=1", "Unknown group config"),
        ("consumer.session.timeout.ms=60001", "group.consumer.max.session.timeout.ms"),
        ("share.heartbeat.interval.ms=1", "group.share.min.heartbeat.interval.ms"),
        ("streams.session.timeout.ms=1000", "greater than streams.heartbeat.interval.ms"),
        ("streams.num.standby.replicas=3", "group.streams.max.standby.replicas"),
        ("share.auto.offset.reset=none", "by_duration"),
        ("errors.deadletterqueue.topic.name=jobs", "start with \"dlq.\""),
        ("errors.deadletterqueue.topic.name=__consumer_offsets", "not start with __"),
    ] {
        let error = set(&mut image, group(), config).unwrap_err();
        assert!(error.code == Code::INVALID_CONFIG && error.message().contains(rule), "{error}");
    }
    assert_eq!(image.configured_groups().count(), 0);
}

#[test]
fn offset_reset_durations_are_iso_8601() {
    let parse = |text: &str| ShareOffsetReset::parse(&format!("by_duration:{text}"));
    for (text, ms) in [("PT0S", 0), ("pt1.5s", 1_500), ("P1DT1H1M1S", 90_061_000)] {
        assert_eq!(parse(text), Some(ShareOffsetReset::ByDuration(ms)));
    }
    for text in ["", "P", "PT", "P1DT", "-PT1S", "PT-1S", "P1M", "PT1S1H", "P99999999999999999D"] {
        assert_eq!(parse(text), None, "{text}");
    }
    let mut rng = wellhead_base::env::Rng::seeded(1);
    let parts = ["T", "D", "H", "M", "S", ".", "7", "999999999", "é", "-"];
    for _ in 0..5_000 {
        let text: String = (0..rng.below(7)).map(|_| parts[rng.below(10) as usize]).collect();
        assert!(matches!(
            parse(&format!("P{text}")),
            None | Some(ShareOffsetReset::ByDuration(0..))
        ));
    }
}

#[test]
fn a_dead_letter_topic_must_opt_in() {
    let mut image = broker_with(&[]);
    let look_up = |image: &MetadataImage| {
        image.dead_letter_topic("dlq.a").map(|t| t.is_some()).map_err(|e| e.code)
    };
    assert_eq!(look_up(&image), Err(Code::UNKNOWN_TOPIC_OR_PARTITION));
    let create = "errors.deadletterqueue.auto.create.topics.enable=true";
    set(&mut image, Resource::Broker(String::new()), create).unwrap();
    assert_eq!(look_up(&image), Ok(false));
    image.replay(&Record::Topic { name: "dlq.a".into(), id: TopicId([1; 16]) }).unwrap();
    assert_eq!(look_up(&image), Err(Code::INVALID_CONFIG));
    set(&mut image, Resource::Topic("dlq.a".into()), &format!("{DEAD_LETTER_OPT_IN}=true"))
        .unwrap();
    assert_eq!(look_up(&image), Ok(true));
}

#[test]
fn group_protocols_follow_the_finalized_features_beside_kafka() {
    let kafka = vec![FeatureRange { feature: "share.version".into(), min: 0, max: 1 }];
    let enabled =
        |image: &MetadataImage| GroupProtocol::ALL.map(|p| image.check_group_protocol(p).is_ok());
    let mut image = broker_with(&[]);
    (1..=2).for_each(|id| register(&mut image, id, levels()));
    assert_eq!(enabled(&image), [true; 3]);
    set(&mut image, group(), "share.auto.offset.reset=earliest").unwrap();

    register(&mut image, 3, kafka);
    assert_eq!(enabled(&image), [false; 3]);
    image.replay(&Record::Feature { name: "share.version".into(), level: 1 }).unwrap();
    assert_eq!(enabled(&image), [false, true, false]);

    let classic_only = broker_with(&[("group.coordinator.rebalance.protocols", "classic")]);
    assert_eq!(enabled(&classic_only), [false, true, false]);
}

#[test]
fn an_operator_switches_a_protocol_off_and_on() {
    let mut image = broker_with(&[]);
    for (level, upgrade) in [(0, UpgradeType::Downgrade), (1, UpgradeType::Upgrade)] {
        let decision = image.update_features(
            &[FeatureUpdate { name: "group.version".into(), level, upgrade }],
            false,
        );
        decision.records.iter().for_each(|record| image.replay(record).unwrap());
        assert_eq!(image.check_group_protocol(GroupProtocol::Consumer).is_ok(), level == 1);
    }
}

#[test]
fn only_harmless_security_properties_are_accepted_without_effect() {
    let alter = |config| set(&mut broker_with(&[]), Resource::Broker("1".into()), config);
    alter("sasl.kerberos.min.time.before.relogin=58000").unwrap();
    alter("sasl.login.refresh.window.factor=0.7").unwrap();
    assert_eq!(alter("ssl.provider=FIPS").unwrap_err().code, Code::INVALID_REQUEST);
}

#[test]
fn a_queue_has_wider_bounds_unless_the_operator_has_set_them() {
    let accepts = |image: &mut MetadataImage| {
        [1, 25, 1001].map(|limit| {
            set(image, group(), &format!("share.delivery.count.limit={limit}")).is_ok()
                && image.group_settings("g").share.delivery_count_limit == limit
        })
    };
    let mut image = broker_with(&[]);
    assert_eq!(accepts(&mut image), [false; 3]);
    set(&mut image, group(), "wellhead.queue.topics=t").unwrap();
    assert_eq!(accepts(&mut image), [true, true, false]);
    let mut strict = broker_with(&[("group.share.max.delivery.count.limit", "10")]);
    set(&mut strict, group(), "wellhead.queue.topics=t").unwrap();
    assert_eq!(accepts(&mut strict), [true, false, false]);
}
