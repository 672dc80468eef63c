//! Declares what an application uses its topics for, so that the broker's default retention spares
//! the tables that it reads and the results that it writes.
//!
//! The streams of a program normally get no purpose, which would outlast the program. Retention
//! waits for its offsets instead, until it is reset. A broker without stored queries cannot read
//! those offsets, so only there the streams are declared as input.

use super::port::Cluster;
use super::table_sinks::sink_nodes;
use std::collections::BTreeSet;
use wellhead_base::props::purpose::Purpose;
use wellhead_streams_plan::{Checked, Kind, SourceKind};

pub fn declare(cluster: &dyn Cluster, plan: &Checked) {
    let mut uses = BTreeSet::new();
    let awaits_readers = cluster.supervision().is_some() || cluster.runs_stored_queries();
    for (_, source) in plan.sources() {
        if source.kind != SourceKind::Stream {
            uses.insert((&source.topic, Purpose::Table));
        } else if !awaits_readers {
            uses.insert((&source.topic, Purpose::Input));
        }
    }
    for (at, sink) in sink_nodes(plan) {
        uses.insert((&sink.topic, Purpose::Output));
        let node = &plan.nodes[at];
        let has_one_row = node.shape == Kind::Table && node.schema.key_len() == 0;
        if has_one_row || node.writes_table(sink) {
            uses.insert((&sink.topic, Purpose::Table));
        }
    }

    for (topic, purpose) in uses {
        if let Some(warning) = cluster.declare_purpose(topic, purpose) {
            tracing::warn!("{warning}");
        }
    }
}
