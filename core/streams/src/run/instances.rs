//! What a cluster must know of a plan to run it as several instances.

use super::placement::without_self_joins;
use super::table_sinks::{has_dead_letters, sink_nodes};
use wellhead_streams_engine::engine;
use wellhead_streams_plan::{Checked, Kind, NodeKind, NodeOp};

/// Why several instances could give other results than one, with the remedy.
pub fn timing_dependence(plan: &Checked) -> Option<&'static str> {
    engine::timing_dependence(&without_self_joins(plan))
}

/// Whether `new` can take over while the repartition topics of `old` still hold rows. A rebuild
/// reads those rows from the sources again, but emits no events for them.
pub fn accepts_rows_in_flight(old: &Checked, new: &Checked, is_rebuild: bool) -> bool {
    let emits_events =
        |at: usize| new.nodes[at].shape == Kind::Stream && !has_dead_letters(new, at);
    let may_repartition = old.nodes.iter().any(|node| {
        node.store.is_some() && node.shape != Kind::Global
            || matches!(node.kind, NodeKind::Move { .. })
    });
    match (may_repartition, is_rebuild) {
        (false, _) => true,
        (true, true) => !sink_nodes(new).any(|(at, _)| emits_events(at)),
        (true, false) => row_layouts(old) == row_layouts(new),
    }
}

/// A source counts too, because a deployment repartitions one whose keys are misplaced.
fn row_layouts(plan: &Checked) -> Vec<(String, String)> {
    let plan = without_self_joins(plan);
    let layouts = plan.nodes.iter().filter_map(|node| match &node.kind {
        NodeKind::Move { topic, .. } => Some((topic.clone(), node.schema.to_string())),
        NodeKind::Plan(NodeOp::Source(s)) => Some((s.topic.clone(), node.schema.to_string())),
        _ => None,
    });
    layouts.collect()
}
