//! Makes data that was stored on fewer nodes as durable as a larger cluster allows.

use crate::image::{
    FactorMark, MIN_ISR, MetadataImage, Record, Resource, SAFE_MIN_ISR, SAFE_REPLICAS,
    SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic,
};
use wellhead_base::props::purpose::Purpose;

/// The replicas that a topic is to gain, as far as there are nodes.
pub(super) fn minimum_factor(image: &MetadataImage, topic: &Topic) -> usize {
    let is_growing = image.factor_mark(topic.id) == Some(FactorMark::Growing);
    if is_growing || image.has_purpose(topic, Purpose::Managed) {
        full_factor(image, topic)
    } else {
        0
    }
}

/// When a node joins, marks the topics that had a replica on every node and should have more. This
/// happens once for each node, so an operator can undo it.
pub(super) fn replicate_on_join(next: &MetadataImage, before: &MetadataImage) -> Vec<Record> {
    let nodes = before.nodes().len();
    if next.nodes().len() <= nodes || next.feature_level() == 0 {
        return Vec::new();
    }

    let grows = |topic: &Topic| {
        let may_grow = match next.factor_mark(topic.id) {
            None => true,
            Some(FactorMark::Explicit) => is_depended_on(next, topic),
            Some(FactorMark::Growing) => false,
        };
        let remembered = next.remembered_factor(topic.id, 0).unwrap_or(0);
        may_grow
            && topic.factor().max(remembered) == nodes
            && nodes < full_factor(next, topic)
            && !crate::image::is_internal(&topic.name)
    };
    let growing = next.topics().filter(|topic| grows(topic));
    growing.map(|topic| Record::factor_mark(topic.id, Some(FactorMark::Growing))).collect()
}

/// Ends the growth of topics whose replicas are all in sync, and raises `min.insync.replicas` where
/// there are three. It becomes a topic config, so that nodes of earlier releases agree.
pub(super) fn settle(
    image: &MetadataImage,
    is_internal: fn(&str) -> bool,
) -> impl Iterator<Item = Vec<Record>> {
    let changes = image.topics().map(move |topic| {
        let in_sync = |replicas: usize| {
            topic.partitions.iter().all(|p| p.isr.len() >= replicas && !p.reassigning())
        };
        let has_grown = image.factor_mark(topic.id) == Some(FactorMark::Growing)
            && in_sync(full_factor(image, topic));

        let mut records = Vec::from_iter(has_grown.then(|| Record::factor_mark(topic.id, None)));
        let is_ours = || has_grown || is_internal(&topic.name) || is_application_data(image, topic);
        let is_raised = !topic.configs.contains_key(MIN_ISR)
            && in_sync(SAFE_REPLICAS)
            && (image.lacks_min_isr(&topic.configs) && is_ours()
                || needs_two_copies(image, topic) && image.rules(topic).min_isr < 2);
        records.extend(is_raised.then(|| Record::Config {
            resource: Resource::Topic(topic.name.to_string()),
            name: MIN_ISR.to_owned(),
            value: Some(SAFE_MIN_ISR.to_owned()),
        }));
        records
    });
    changes.filter(|records| !records.is_empty())
}

fn full_factor(image: &MetadataImage, topic: &Topic) -> usize {
    let minimum = if is_depended_on(image, topic) { SAFE_REPLICAS } else { 0 };
    image.wanted_factor().max(minimum)
}

fn is_depended_on(image: &MetadataImage, topic: &Topic) -> bool {
    is_application_state(&topic.name)
        || Purpose::ALL.into_iter().any(|purpose| image.has_purpose(topic, purpose))
}

/// Not every purpose counts, because reading another tool's topic must not make its producers fail.
fn is_application_data(image: &MetadataImage, topic: &Topic) -> bool {
    let written = [Purpose::Managed, Purpose::Queue, Purpose::History];
    is_application_state(&topic.name) || written.iter().any(|p| image.has_purpose(topic, *p))
}

/// Kafka Streams declares no purposes, but names its topics as our applications do.
fn is_application_state(topic: &str) -> bool {
    let suffixes = ["-changelog", "-repartition", "-streams-plan", "-streams-commits"];
    topic == "wellhead-sql-queries" || suffixes.iter().any(|suffix| topic.ends_with(suffix))
}

/// These topics overrule a cluster's `min.insync.replicas=1`, since one lost record breaks them.
fn needs_two_copies(image: &MetadataImage, topic: &Topic) -> bool {
    matches!(&*topic.name, TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC)
        || topic.key_partitioner().is_some() && image.has_purpose(topic, Purpose::Events)
}
