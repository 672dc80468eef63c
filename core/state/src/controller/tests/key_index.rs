//! The rules of `wellhead.key.index` and `wellhead.key.partitioner`.

use super::recovery::{kafka_levels, start, start_with};
use super::*;
use crate::image::{GrowTopic, NewConfigs, Resource};

const INDEX: (&str, &str) = ("wellhead.key.index", "true");
const MURMUR2: (&str, &str) = ("wellhead.key.partitioner", "murmur2");
const PAGE_CACHE: (&str, &str) = ("wellhead.durability", "page-cache");
const INVALID: Result<(), Code> = Err(Code::INVALID_CONFIG);

fn owned(configs: &[(&str, &str)]) -> NewConfigs {
    configs.iter().map(|(name, value)| ((*name).into(), Some((*value).into()))).collect()
}

fn create(c: &mut Cluster, name: &str, configs: &[(&str, &str)]) -> Result<(), Code> {
    let topics = vec![NewTopic {
        name: name.into(),
        num_partitions: 2,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: owned(configs),
    }];
    let command = CreateTopics { topics, validate_only: false };
    let mut created = c.run(|_, _, image| image.create_topics(&command, &mut Rng::seeded(1)));
    created.remove(0).result.map(drop).map_err(|e| e.code)
}

fn replace(c: &mut Cluster, resource: Resource, configs: &[(&str, &str)]) -> Result<(), Code> {
    let mut altered =
        c.run(|_, _, image| image.alter_configs(&[(resource, owned(configs))], false));
    altered.remove(0).result.map_err(|e| e.code)
}

fn topic(name: &str) -> Resource {
    Resource::Topic(name.into())
}

#[test]
fn a_partitioner_fixes_itself_the_partition_count_and_the_durability() {
    let mut c = Cluster::of(0);
    assert_eq!(create(&mut c, "t", &[MURMUR2, PAGE_CACHE]), INVALID);
    create(&mut c, "t", &[MURMUR2]).unwrap();
    create(&mut c, "plain", &[INDEX, PAGE_CACHE]).unwrap();
    assert_eq!(replace(&mut c, topic("plain"), &[MURMUR2]), INVALID);
    let count = ("wellhead.key.partitions", "3");
    for configs in [&[][..], &[(MURMUR2.0, "fnv1a")], &[MURMUR2, PAGE_CACHE], &[MURMUR2, count]] {
        assert_eq!(replace(&mut c, topic("t"), configs), INVALID, "{configs:?}");
    }
    replace(&mut c, topic("t"), &[MURMUR2, INDEX]).unwrap();
    replace(&mut c, Resource::Broker(String::new()), &[PAGE_CACHE]).unwrap();
    assert!(!c.image.rules(c.image.topic("t").unwrap()).page_cache);
    let grow = |name: &str| GrowTopic { name: name.into(), count: 3, assignments: None };
    let grown = c.image.create_partitions(&[grow("t"), grow("plain")], true).response;
    let codes: Vec<_> = grown.into_iter().map(|t| t.result.map_err(|e| e.code)).collect();
    assert_eq!(codes, [Err(Code::INVALID_PARTITIONS), Ok(())]);
}

#[test]
fn partitions_from_an_earlier_release_invalidate_the_partitioner() {
    let mut c = Cluster::of(0);
    create(&mut c, "t", &[INDEX, MURMUR2]).unwrap();
    let before = c.image.topic("t").unwrap().clone();
    assert_eq!(before.key_partitioner(), Some("murmur2"));
    let state = before.partitions[0].clone();
    c.image.replay(&Record::Partition { topic: before.id, partition: 2, state }).unwrap();
    assert_eq!(c.image.topic("t").unwrap().key_partitioner(), None);
}

#[test]
fn both_settings_wait_until_the_brokers_of_kafka_are_replaced() {
    let mut c = Cluster::of(0);
    for id in 1..=3 {
        start_with(&mut c, id, -1, kafka_levels()).unwrap();
    }
    create(&mut c, "plain", &[(INDEX.0, "false"), (MURMUR2.0, "none")]).unwrap();
    let enable = |c: &mut Cluster| {
        [create(c, "t", &[INDEX]), create(c, "u", &[MURMUR2]), replace(c, topic("plain"), &[INDEX])]
    };
    for id in 1..=3 {
        assert_eq!(enable(&mut c), [INVALID; 3]);
        start(&mut c, id);
    }
    assert_eq!(enable(&mut c), [Ok(()); 3]);
}
