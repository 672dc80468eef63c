//! Makes data that was stored on a single node as durable as a larger cluster allows.

use crate::image::{
    AlterConfig, AlterOp, AlterResource, MetadataImage, Record, Resource, SHARE_STATE_TOPIC,
    TRANSACTIONS_TOPIC, Topic,
};
use wellhead_base::props::purpose::Purpose;

const REPLICAS: usize = 3;
const MIN_ISR: &str = "min.insync.replicas";

/// The replicas that a topic of stored statements always gets, as far as there are nodes.
pub(super) fn managed_factor(image: &MetadataImage, topic: &Topic) -> usize {
    let default = usize::try_from(image.settings().default_replication_factor).unwrap_or(0);
    if image.has_purpose(topic, Purpose::Managed) { default.max(REPLICAS) } else { 0 }
}

/// When the second or third node joins, gives another replica to the partitions that had one on
/// every node, if their topic has a purpose. This happens once, so an operator can undo it.
pub(super) fn replicate_on_join(next: &MetadataImage, before: &MetadataImage) -> Vec<Record> {
    let (nodes, mut records) = (next.nodes().len(), Vec::new());
    if nodes <= before.nodes().len() || nodes > REPLICAS || next.feature_level() == 0 {
        return records;
    }
    for topic in next.topics().filter(|topic| grows_on_join(next, topic)) {
        for (index, p) in (0..).zip(&topic.partitions) {
            let remembered = next.remembered_factor(topic.id, index).unwrap_or(0);
            if remembered.max(p.target().len()) == nodes - 1 {
                records.push(Record::replication_factor(topic.id, index, Some(nodes)));
            }
        }
    }
    records
}

fn grows_on_join(image: &MetadataImage, topic: &Topic) -> bool {
    let has_purpose = |purpose| image.has_purpose(topic, purpose);
    !has_purpose(Purpose::Managed)
        && (is_application_state(&topic.name) || Purpose::ALL.into_iter().any(has_purpose))
}

/// Kafka Streams declares no purposes, but names its topics as our applications do.
fn is_application_state(topic: &str) -> bool {
    let suffixes = ["-changelog", "-repartition", "-streams-plan", "-streams-commits"];
    topic == "wellhead-sql-queries" || suffixes.iter().any(|suffix| topic.ends_with(suffix))
}

/// Gives event stores and the transaction and share state topics a `min.insync.replicas` of 2, once
/// three replicas are in sync. It is a topic config, so that nodes of earlier releases agree.
pub(super) fn raise_min_isr(image: &MetadataImage) -> Vec<Record> {
    // Only a store with a partitioner: opening another topic must not make its producers fail.
    let topics = image.topics().filter(|topic| {
        matches!(&*topic.name, TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC)
            || topic.key_partitioner().is_some() && image.has_purpose(topic, Purpose::Events)
    });
    let changes: Vec<_> = topics
        .filter(|topic| !topic.configs.contains_key(MIN_ISR) && image.rules(topic).min_isr < 2)
        .filter(|topic| {
            topic.partitions.iter().all(|p| p.isr.len() >= REPLICAS && !p.reassigning())
        })
        .map(|topic| AlterResource {
            resource: Resource::Topic(topic.name.to_string()),
            configs: vec![AlterConfig {
                name: MIN_ISR.into(),
                op: AlterOp::Set,
                value: Some("2".into()),
            }],
        })
        .collect();
    image.incremental_alter_configs(&changes, false).records
}
