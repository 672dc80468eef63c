//! The metrics of tiered storage.

use crate::node::Node;
use crate::node::extension::Metric;
use crate::tier::TopicStatus;

pub(super) fn metrics(node: &Node) -> Vec<Metric> {
    let (tier, topics) = (&node.tier, node.tier.topic_statuses());
    if !tier.has_connection() && !tier.is_setup_failing() && topics.is_empty() {
        return Vec::new();
    }

    let by_topic = |name, help, value: fn(&TopicStatus) -> f64| {
        let samples = topics.iter().map(|(topic, s)| (vec![("topic", topic.clone())], value(s)));
        Metric { name, help, counter: false, samples: samples.collect() }
    };
    let gauge = |name, help, value: u64| Metric {
        name,
        help,
        counter: false,
        samples: vec![(Vec::new(), value as f64)],
    };
    let counter = |name, help, value| Metric { counter: true, ..gauge(name, help, value) };

    // Before the first point, its absence counts from when it was due.
    let point_age_ms = tier.point_status().map(|point| point.age_ms.unwrap_or(point.delay_ms));
    let totals = &tier.store.metrics;
    vec![
        Metric {
            name: "tier_restore_point_age_seconds",
            help: "Age of the newest restore point, on the controller",
            counter: false,
            samples: point_age_ms.map(|ms| (Vec::new(), ms as f64 / 1000.0)).into_iter().collect(),
        },
        by_topic("tier_upload_age_seconds", "Age of the oldest record that is not uploaded", |s| {
            s.upload_age_ms as f64 / 1000.0
        }),
        by_topic("tier_upload_interval_seconds", "The topic's wellhead.tier.interval.ms", |s| {
            s.interval_ms as f64 / 1000.0
        }),
        by_topic("tier_size_bytes", "Size of the records in the bucket", |s| {
            s.archived_bytes as f64
        }),
        by_topic("tier_partitions_failing", "Partitions that cannot use the bucket", |s| {
            s.failing_partitions as f64
        }),
        gauge(
            "tier_setup_failing",
            "1 if this controller cannot give a topic its archive",
            tier.is_setup_failing().into(),
        ),
        gauge(
            "tier_read_only",
            "1 while this node uploads nothing, because its bucket is read-only",
            tier.is_read_only().into(),
        ),
        gauge(
            "tier_cache_bytes",
            "Memory of downloaded records and indexes",
            tier.store.cached_bytes(),
        ),
        counter("tier_requests", "Requests to the bucket", totals.requests.get()),
        counter("tier_request_errors", "Requests to the bucket that failed", totals.errors.get()),
        counter("tier_uploaded_bytes", "Bytes written to the bucket", totals.uploaded_bytes.get()),
        counter(
            "tier_downloaded_bytes",
            "Bytes read from the bucket",
            totals.downloaded_bytes.get(),
        ),
        counter(
            "tier_objects_repaired",
            "Damaged or missing chunks whose records were uploaded again",
            totals.damaged_objects.get(),
        ),
    ]
}
