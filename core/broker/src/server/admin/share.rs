//! The metrics of the share-partitions that this node has loaded.

use crate::node::Node;
use crate::node::extension::Metric;
use wellhead_state::share::ShareStats;

pub(super) fn metrics(node: &Node) -> Vec<Metric> {
    let mut partitions = Vec::new();
    for leader in node.shares.all_loaded() {
        let labels = vec![
            ("group", leader.key.group.to_string()),
            ("topic", leader.partition.log.topic().to_owned()),
            ("partition", leader.key.partition.to_string()),
        ];
        partitions.extend(leader.stats().map(|stats| (labels, stats)));
    }
    let gauge = |name, help, value: fn(&ShareStats) -> i64| {
        let samples = partitions.iter().map(|(labels, s)| (labels.clone(), value(s) as f64));
        Metric { name, help, counter: false, samples: samples.collect() }
    };
    let counter = |name, help, value| Metric { counter: true, ..gauge(name, help, value) };
    let samples = vec![(Vec::new(), node.shares.sessions.len() as f64)];
    vec![
        Metric { name: "share_sessions", help: "Open share sessions", counter: false, samples },
        gauge("share_lag_records", "Unfinished records", |s| s.lag),
        gauge("share_in_flight_records", "Records that a member has locked", |s| s.in_flight),
        gauge("share_waiting_records", "Records that are delayed or backing off", |s| s.waiting),
        gauge("share_pending_dead_letters", "Unwritten dead letters", |s| s.dead_letter_pending),
        counter("share_dead_letters", "Written dead letters", |s| s.totals.dead_lettered),
        counter("share_discarded_records", "Failed records without a dead letter", |s| {
            s.totals.discarded
        }),
        counter("share_lost_records", "Records that were deleted unfinished", |s| s.totals.lost),
    ]
}
