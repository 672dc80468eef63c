//! Stores the schemas of an application's sinks, so that queries need no declaration of them.

use super::port::Cluster;
use super::table_sinks::sink_nodes;
use crate::Format;
use crate::topic_schema::{Column, TopicSchema};
use wellhead_base::{Code, Result};
use wellhead_streams_engine::engine::short_name;
use wellhead_streams_plan::{self as plan, Checked, CheckedNode, Kind, Sink};

/// The application does not depend on the schemas, so a failure is only logged.
pub fn store(cluster: &dyn Cluster, plan: &Checked, application: &str) {
    for (at, sink) in sink_nodes(plan) {
        // The application has serialized these values itself, so inference finds more.
        if sink.format == Format::Raw {
            continue;
        }
        let is_shared = sink_nodes(plan).any(|(other, s)| other != at && s.topic == sink.topic);
        let stored = schema(&plan.nodes[at], sink).and_then(|mut schema| {
            schema.writer = (!is_shared).then(|| short_name(application));
            cluster.store_schema(&sink.topic, schema)
        });
        match stored {
            Ok(notices) => notices.iter().for_each(|notice| tracing::info!("{notice}")),
            Err(e) if matches!(e.code, Code::UNSUPPORTED_FEATURE | Code::DESTROY) => {
                tracing::info!("{}", e.message());
            }
            Err(e) => tracing::warn!("{}", e.message()),
        }
    }
}

fn schema(node: &CheckedNode, sink: &Sink) -> Result<TopicSchema> {
    let columns = |indexes: Vec<usize>| {
        let fields = indexes.into_iter().map(|i| &node.schema.fields()[i]);
        fields.map(|f| Column::new(&f.name, (&f.ty).into())).collect()
    };
    let (key, value) = plan::sink_columns(sink, &node.schema)?;
    let mut schema = TopicSchema::new(sink.format.clone(), columns(value));
    let has_one_row = node.shape == Kind::Table && key.is_empty() && node.schema.key_len() == 0;
    schema.is_table = has_one_row || node.writes_table(sink);
    if !key.is_empty() {
        schema.key = columns(key);
        let fields: Vec<_> = schema.key.iter().map(Column::field).collect();
        schema.key_format = plan::sink_key_format(sink, &fields);
    }
    Ok(schema)
}
