//! Job queues: the share groups whose configs name the topics that they consume.

use std::collections::BTreeMap;

pub const QUEUE_TOPICS: &str = "wellhead.queue.topics";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// Clients of release 0.3 set all of these on a queue, but not [`QUEUE_TOPICS`].
const IMPLICIT_QUEUE_CONFIGS: [&str; 6] = [
    "errors.deadletterqueue.copy.record.enable",
    DEAD_LETTER_TOPIC,
    "share.auto.offset.reset",
    "share.isolation.level",
    "wellhead.share.delay.header",
    "wellhead.share.retry.backoff.ms",
];

type Configs = BTreeMap<String, String>;

pub(super) fn is_queue(configs: &Configs) -> bool {
    match configs.get(QUEUE_TOPICS) {
        Some(topics) => !topics.is_empty(),
        None => IMPLICIT_QUEUE_CONFIGS.iter().all(|name| configs.contains_key(*name)),
    }
}
