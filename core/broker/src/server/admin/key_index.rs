//! The metrics of key indexes and conditional appends.

use crate::node::Node;
use crate::node::extension::Metric;
use wellhead_log::PartitionLog;

pub(super) fn metrics(node: &Node) -> Vec<Metric> {
    let topics: Vec<_> =
        node.metadata.image().topics().filter(|topic| topic.has_key_index()).cloned().collect();
    let by_topic = |name, help, value: fn(&PartitionLog) -> u64| {
        let samples = topics.iter().map(|topic| {
            let indexes = 0..topic.partitions.len() as i32;
            let replicas = indexes.filter_map(|index| node.partitions.get(topic.id, index));
            let sum: u64 = replicas.map(|replica| value(&replica.log)).sum();
            (vec![("topic", topic.name.to_string())], sum as f64)
        });
        Metric { name, help, counter: false, samples: samples.collect() }
    };
    vec![
        by_topic("key_index_size_bytes", "Size of key index files", PartitionLog::key_index_bytes),
        by_topic(
            "key_index_lag_bytes",
            "Log bytes that are not indexed by key yet",
            PartitionLog::key_index_lag_bytes,
        ),
        Metric {
            name: "key_index_memory_bytes",
            help: "Memory of all key indexes",
            counter: false,
            samples: vec![(Vec::new(), node.key_index_memory.used_bytes() as f64)],
        },
        Metric {
            name: "append_conflicts",
            help: "Conditional appends that failed because their key had changed",
            counter: true,
            samples: vec![(Vec::new(), node.meters.append_conflicts.get() as f64)],
        },
    ]
}
