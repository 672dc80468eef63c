//! Stores the schemas of an application's sinks, so that queries need no declaration of them.

use super::port::Cluster;
use crate::Format;
use crate::plan::{self, Checked, CheckedNode, Kind, NodeKind, NodeOp, Sink};
use crate::topic_schema::{Column, TopicSchema};
use wellhead_base::{Code, Result};

/// The application does not depend on the schemas, so a failure is only logged.
pub fn store(cluster: &dyn Cluster, plan: &Checked) {
    for node in &plan.nodes {
        let NodeKind::Plan(NodeOp::Sink(sink)) = &node.kind else { continue };
        // The application has serialized these values itself, so inference finds more.
        if sink.format == Format::Raw {
            continue;
        }
        match schema(node, sink).and_then(|schema| cluster.store_schema(&sink.topic, schema)) {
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
