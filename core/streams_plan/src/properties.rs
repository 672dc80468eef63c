//! Derived properties of checked nodes: whether rows are append-only, which columns are times or
//! window bounds, and how long state lives.

use super::{
    Checked, CheckedNode, Emit, Kind, NodeId, NodeKind, NodeOp, Plan, Rank, Source, WINDOW_END,
    WINDOW_START, Window,
};
use crate::expr::{Expr, col};
use crate::types::Schema;

/// The time that a column holds (Flink's time attribute).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeAttribute {
    Event,
    Processing,
}

/// When a ranking, an OVER window or an unbounded join drops its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lifetime {
    Unbounded,
    Ttl {
        ttl_ms: i64,
    },
    /// With the window that this key column of the inputs identifies.
    Window {
        column: usize,
        bound: WindowBound,
    },
}

/// A column that holds the start or the end of tumbling or hopping windows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowBound {
    pub size_ms: i64,
    pub advance_ms: i64,
    pub is_start: bool,
    /// The nearest nodes that assign or close these windows.
    pub producers: Vec<usize>,
}

impl CheckedNode {
    fn op(&self) -> Option<&NodeOp> {
        if let NodeKind::Plan(op) = &self.kind { Some(op) } else { None }
    }

    pub(crate) fn forgets_with_time(&self) -> bool {
        matches!(self.op(), Some(NodeOp::ClockFilter(filter)) if filter.setback_ms.is_some())
    }

    /// Whether it forwards rows of its first input at once, with their time and change type.
    fn forwards_rows(&self) -> bool {
        match &self.kind {
            NodeKind::Plan(NodeOp::Join(_)) => self.shape == Kind::Stream && self.store.is_none(),
            NodeKind::Plan(op) => matches!(
                op,
                NodeOp::Filter { .. }
                    | NodeOp::Select { .. }
                    | NodeOp::SelectKey { .. }
                    | NodeOp::Explode { .. }
                    | NodeOp::Unnest(_)
                    | NodeOp::Foreach { .. }
                    | NodeOp::AssignWindows { .. }
                    | NodeOp::ProcessingTime { column: Some(_) }
            ),
            kind => matches!(kind, NodeKind::Move { .. } | NodeKind::Materialize),
        }
    }

    /// A column as an expression over the node's input.
    pub(super) fn definition(&self, column: &str) -> Expr {
        match self.op() {
            Some(NodeOp::Select { columns, .. } | NodeOp::SelectKey { columns }) => {
                columns.iter().rfind(|(name, _)| name == column).map(|(_, e)| e.clone())
            }
            _ => None,
        }
        .unwrap_or_else(|| col(column))
    }
}

impl Source {
    /// The event time: a column, or else an expression in SQL.
    #[doc(hidden)]
    pub fn time_expr(&self, schema: &Schema) -> Option<Expr> {
        let text = self.time.as_deref()?;
        let parsed = schema.index(text).is_none().then(|| Expr::parse(text).ok()).flatten();
        Some(parsed.unwrap_or_else(|| col(text)))
    }
}

impl Plan {
    /// The time that a column of a node holds. None for any other column, or an invalid plan.
    pub fn time_attribute(&self, node: NodeId, column: &str) -> Option<TimeAttribute> {
        let checked = self.check().ok()?;
        time_attribute(&checked.nodes, *checked.of_plan.get(node)?, &col(column))
    }
}

impl Checked {
    /// The first input of a node as the logical plan has it, before the planner re-keyed it.
    pub fn declared_input(&self, at: usize) -> &CheckedNode {
        &self.nodes[self.of_plan[self.plan.nodes[self.nodes[at].origin].inputs[0]]]
    }
}

/// Whether the rows have processing time, and no window has been derived from it yet.
pub(super) fn follows_wall_clock(nodes: &[CheckedNode], at: usize) -> bool {
    match nodes[at].op() {
        Some(NodeOp::ProcessingTime { column: None }) => true,
        Some(NodeOp::AssignWindows { .. }) => false,
        _ => nodes[at].forwards_rows() && follows_wall_clock(nodes, nodes[at].inputs[0].node),
    }
}

/// Whether the rows are the final results of windows.
pub fn is_final(nodes: &[CheckedNode], at: usize) -> bool {
    match &nodes[at].kind {
        NodeKind::Plan(NodeOp::Aggregate(aggregate)) => aggregate.emit == Emit::Final,
        NodeKind::Plan(NodeOp::Rank(rank)) => rank.emit_final,
        _ => nodes[at].forwards_rows() && is_final(nodes, nodes[at].inputs[0].node),
    }
}

/// Whether no row is ever retracted.
pub fn is_append_only(nodes: &[CheckedNode], at: usize) -> bool {
    nodes[at].shape == Kind::Stream || is_final(nodes, at)
}

/// Whether a ranking orders a stream by time alone, so that arrival breaks its ties.
pub fn ranks_by_arrival(nodes: &[CheckedNode], at: usize, rank: &Rank) -> bool {
    let input = nodes[at].inputs[0].node;
    nodes[input].shape == Kind::Stream
        && rank.order.len() < 2
        && rank.order.first().is_none_or(|key| time_attribute(nodes, input, &key.expr).is_some())
}

pub fn time_attribute(nodes: &[CheckedNode], at: usize, e: &Expr) -> Option<TimeAttribute> {
    let node = &nodes[at];
    let below = match e {
        Expr::Col(name) if node.schema.index(name).is_none() => {
            return (name == "_timestamp").then_some(TimeAttribute::Event);
        }
        Expr::Col(name) => node.definition(name),
        _ if e.columns().iter().all(|c| node.definition(c) == col(*c)) => e.clone(),
        _ => return None,
    };
    let of_input = |i: usize| time_attribute(nodes, node.inputs[i].node, &below);
    match node.op() {
        Some(NodeOp::Source(source)) => {
            (source.time_expr(&node.schema)? == *e).then_some(TimeAttribute::Event)
        }
        Some(NodeOp::ProcessingTime { column: Some(name) }) if *e == col(name) => {
            Some(TimeAttribute::Processing)
        }
        Some(NodeOp::Merge) => {
            of_input(0).filter(|time| (1..node.inputs.len()).all(|i| of_input(i) == Some(*time)))
        }
        Some(NodeOp::Over(_)) => of_input(0),
        Some(NodeOp::Join(_)) if nodes[node.inputs[1].node].shape != node.shape => of_input(0),
        _ if node.forwards_rows() => of_input(0),
        _ => of_input(0).filter(|time| *time == TimeAttribute::Processing),
    }
}

/// The windows whose start or end a column holds.
pub fn window_bound(nodes: &[CheckedNode], at: usize, column: &str) -> Option<WindowBound> {
    let node = &nodes[at];
    let index = node.schema.index(column)?;
    let is_bound = [WINDOW_START, WINDOW_END].contains(&column);
    let of_input = || match node.definition(column) {
        Expr::Col(name) => window_bound(nodes, node.inputs[0].node, &name),
        _ => None,
    };
    let window = match node.op() {
        Some(NodeOp::Aggregate(aggregate)) if is_bound => aggregate.window?,
        Some(NodeOp::AssignWindows { window }) if is_bound => *window,
        Some(NodeOp::Rank(_) | NodeOp::UnboundedJoin(_)) if index < node.schema.key_len() => {
            let Lifetime::Window { .. } = lifetime(nodes, at)? else { return None };
            return Some(WindowBound { producers: vec![at], ..of_input()? });
        }
        op if node.forwards_rows() || op == Some(&NodeOp::ToStream) => return of_input(),
        _ => return None,
    };
    let (size_ms, advance_ms) = window.grid()?;
    Some(WindowBound { size_ms, advance_ms, is_start: column == WINDOW_START, producers: vec![at] })
}

/// None for a node that is not a ranking, an OVER window or an unbounded join.
pub fn lifetime(nodes: &[CheckedNode], at: usize) -> Option<Lifetime> {
    let node = &nodes[at];
    let of_ttl =
        |ttl: Option<i64>| ttl.map_or(Lifetime::Unbounded, |ttl_ms| Lifetime::Ttl { ttl_ms });
    let ttl_ms = match node.op()? {
        NodeOp::Over(over) => return Some(of_ttl(over.range_ms().or(over.ttl_ms))),
        NodeOp::Rank(rank) => rank.ttl_ms,
        NodeOp::UnboundedJoin(join) => join.ttl_ms,
        _ => return None,
    };
    let window = |column: usize| {
        let mut bounds = node.inputs.iter().map(|input| {
            window_bound(nodes, input.node, &nodes[input.node].schema.fields()[column].name)
        });
        let mut bound = bounds.next()??;
        for other in bounds {
            let same = |o: &WindowBound| (o.size_ms, o.is_start) == (bound.size_ms, bound.is_start);
            bound.producers.extend(other.filter(same)?.producers);
        }
        Some(Lifetime::Window { column, bound })
    };
    let key_len = nodes[node.inputs[0].node].schema.key_len();
    Some((0..key_len).find_map(window).unwrap_or_else(|| of_ttl(ttl_ms)))
}

impl Window {
    /// The size and the advance of tumbling and hopping windows.
    #[doc(hidden)]
    pub fn grid(self) -> Option<(i64, i64)> {
        match self {
            Window::Tumbling { size_ms } => Some((size_ms, size_ms)),
            Window::Hopping { size_ms, advance_ms } => Some((size_ms, advance_ms)),
            Window::Sliding { .. } | Window::Session { .. } => None,
        }
    }
}
