//! Topology descriptions and plan diffs. Manifests store the description, so its text is stable.

use super::names::window_text;
use super::properties::{Lifetime, is_append_only, lifetime};
use super::{Checked, Kind, Matches, NodeKind, NodeOp, Over, Rank};
use std::collections::BTreeMap;
use std::fmt::Write;

/// The stores and internal topics of two plans, compared by name. The application decides at its
/// start whether a store that was added or changed is migrated or rebuilt.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Diff {
    /// In both plans: their state is kept.
    pub kept: Vec<String>,
    /// Only in the new plan.
    pub added: Vec<String>,
    /// Only in the old plan.
    pub orphaned: Vec<String>,
    /// In both, but their columns differ.
    pub changed: Vec<String>,
}

impl Checked {
    /// Describes the subtopologies with their nodes, inputs, schemas and stores.
    pub fn describe(&self) -> String {
        let mut out = String::new();
        for (i, s) in self.subtopologies.iter().enumerate() {
            let _ = writeln!(out, "Sub-topology {i}");
            for n in &s.nodes {
                let node = &self.nodes[*n];
                let inputs: Vec<String> = node
                    .inputs
                    .iter()
                    .map(|e| {
                        if e.port == 0 { e.node.to_string() } else { format!("{} (aside)", e.node) }
                    })
                    .collect();
                let from = if inputs.is_empty() {
                    String::new()
                } else {
                    format!(" <- {}", inputs.join(", "))
                };
                let store = node.store.as_ref().map_or_default(|s| format!("  store {}", s.name));
                let _ = writeln!(out, "  {n:>3} {}{from}  {}{store}", self.label(*n), node.schema);
            }
        }
        let globals: Vec<usize> =
            (0..self.nodes.len()).filter(|n| self.nodes[*n].shape == Kind::Global).collect();
        if !globals.is_empty() {
            let _ = writeln!(out, "Global");
            for n in globals {
                let _ = writeln!(out, "  {n:>3} {}  {}", self.label(n), self.nodes[n].schema);
            }
        }
        out
    }

    /// Like [`Self::describe`], followed by what bounds the size of each store.
    pub fn explain(&self) -> String {
        let (mut out, mut heading) = (self.describe(), "State\n");
        for (at, node) in self.nodes.iter().enumerate() {
            let Some(store) = &node.store else { continue };
            let bound = match (lifetime(&self.nodes, at), store.retention_ms) {
                (Some(Lifetime::Window { .. }), _) => "ends with each window".to_owned(),
                (Some(Lifetime::Ttl { ttl_ms: ms }), _) | (_, Some(ms)) => {
                    format!("expires after {}", format_duration(ms))
                }
                _ if self.nodes[at].forgets_with_time() => {
                    "keeps each row until the clock has passed it".to_owned()
                }
                _ => format!("unbounded, {}", self.growth(at)),
            };
            let _ =
                writeln!(out, "{}  {at:>3} {}: {bound}", std::mem::take(&mut heading), store.name);
        }
        out
    }

    fn growth(&self, at: usize) -> &'static str {
        let appends = is_append_only(&self.nodes, self.nodes[at].inputs[0].node);
        match &self.nodes[at].kind {
            NodeKind::Plan(NodeOp::Rank(rank)) if !appends || rank.limit.is_none() => {
                "keeps every row of its input"
            }
            NodeKind::Plan(NodeOp::ClockFilter(_)) => "keeps every row of its input",
            NodeKind::Plan(NodeOp::Rank(_) | NodeOp::Over(_)) => {
                "grows with the number of partitions; a state TTL would bound it"
            }
            NodeKind::Plan(NodeOp::UnboundedJoin(_)) => {
                "keeps every row of both inputs; a state TTL would bound it"
            }
            _ => "grows with the number of keys",
        }
    }

    fn label(&self, n: usize) -> String {
        match &self.nodes[n].kind {
            NodeKind::Plan(op) => match op {
                NodeOp::Source(s) => format!("{} {}", op.word(), s.topic),
                NodeOp::Sink(s) => format!("sink {}", s.topic),
                NodeOp::Filter { when } => format!("filter {when}"),
                NodeOp::ClockFilter(filter) => format!("clock_filter {filter}"),
                NodeOp::Aggregate(a) => format!(
                    "aggregate by {} {}",
                    a.by.join(", "),
                    a.window.map_or_default(window_text)
                ),
                NodeOp::Map { function, .. }
                | NodeOp::Process { function, .. }
                | NodeOp::Foreach { function } => format!("{} {function}", op.word()),
                NodeOp::Rank(Rank { by, order, limit, .. })
                | NodeOp::Over(Over { by, order, limit, .. }) => {
                    let order: Vec<String> = order.iter().map(ToString::to_string).collect();
                    let (by, order) = (by.join(", "), order.join(", "));
                    let limit = limit.map_or_default(|n| format!(" limit {n}"));
                    format!("{} by ({by}) order ({order}){limit}", op.word())
                }
                NodeOp::UnboundedJoin(_) => {
                    match self.plan.nodes[self.nodes[n].origin].join_rules.matches.clone() {
                        Matches::All => op.word().to_owned(),
                        Matches::Exists => "mark_join".to_owned(),
                        Matches::AsOf { left, right, .. } => format!("asof_join {left}, {right}"),
                    }
                }
                op => op.word().to_owned(),
            },
            NodeKind::Materialize => "keep".to_owned(),
            NodeKind::Move { topic, .. } => format!("move {topic}"),
            NodeKind::ForeignLeft { .. } => "foreign key: wants".to_owned(),
            NodeKind::ForeignRight { .. } => "foreign key: answers".to_owned(),
            NodeKind::ForeignResolve { .. } => "foreign key: join".to_owned(),
        }
    }

    /// Every store and internal topic, with the columns that it holds.
    pub fn names(&self) -> BTreeMap<String, String> {
        let mut out = BTreeMap::new();
        for n in &self.nodes {
            if let Some(s) = n.store.as_ref().filter(|s| s.source.is_none()) {
                out.insert(s.name.clone(), n.schema.to_string());
            }
            if let NodeKind::Move { topic, .. } = &n.kind {
                out.insert(topic.clone(), n.schema.to_string());
            }
        }
        out
    }

    /// Compares this plan's stores and internal topics with those of `old`.
    pub fn diff(&self, old: &Checked) -> Diff {
        let (new, old) = (self.names(), old.names());
        let mut d = Diff::default();
        for (name, columns) in &new {
            match old.get(name) {
                None => d.added.push(name.clone()),
                Some(c) if c == columns => d.kept.push(name.clone()),
                Some(_) => d.changed.push(name.clone()),
            }
        }
        d.orphaned = old.keys().filter(|n| !new.contains_key(*n)).cloned().collect();
        d
    }
}

/// Formats a duration in the largest unit that fits into it at least twice.
pub fn format_duration(ms: i64) -> String {
    let units =
        [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1000, "seconds")];
    match units.iter().find(|(size, _)| ms / size >= 2) {
        Some((size, unit)) => format!("{} {unit}", ms / size),
        None => format!("{ms} ms"),
    }
}
