//! The physical plan: nodes with their schemas, stores and subtopologies. `check` creates it.

use super::{How, NodeId, NodeOp, Plan, Rules, Window};
use crate::expr::Expr;
use crate::format::Format;
use crate::types::Schema;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Error, Result};

/// The kind of a node's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Stream,
    Table,
    Global,
}

/// An output of a node. Port 0 has the rows, and port 1 the side output (dead letters, late rows).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge {
    pub node: usize,
    pub port: usize,
}

/// An operator of the logical plan, or one that the planner inserted.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeKind {
    Plan(NodeOp),
    /// Stores the latest row per key for lookups, and adds the old value to each change.
    Materialize,
    /// A repartition by the first `by` key columns, through a topic or in memory. It begins a
    /// subtopology.
    Move {
        by: usize,
        topic: String,
        key_format: Format,
        partitions: Option<i32>,
    },
    /// The left side of a foreign-key join. It sends subscriptions to `ForeignRight`.
    ForeignLeft {
        on: Vec<Expr>,
    },
    /// Stores subscriptions (input 0) and responds with rows of the right table (input 1).
    ForeignRight {
        how: How,
    },
    /// Drops stale responses and emits the join's changes. `left` is the `ForeignLeft` node.
    ForeignResolve {
        left: usize,
        how: How,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSpec {
    /// Unique in the plan; the changelog topic is `<application>-<name>-changelog`.
    pub name: String,
    /// For a table source, the topic that serves as its changelog.
    pub source: Option<String>,
    /// How long entries are needed, in stream time. None: forever.
    pub retention_ms: Option<i64>,
}

#[derive(Clone, Debug)]
pub struct CheckedNode {
    pub kind: NodeKind,
    pub inputs: Vec<Edge>,
    pub schema: Arc<Schema>,
    pub shape: Kind,
    /// The number of leading key columns by which rows are partitioned. None: not partitioned by
    /// key.
    pub located: Option<usize>,
    /// The key's window columns are the last two.
    pub window: Option<Window>,
    pub subtopology: usize,
    pub store: Option<StoreSpec>,
    /// The node of the logical plan that it was derived from.
    pub origin: NodeId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Nodes in topological order.
    pub nodes: Vec<usize>,
    /// Source topics, without global ones.
    pub sources: BTreeSet<String>,
    /// The repartitions that feed it.
    pub moves: BTreeSet<String>,
    /// Topics whose partition counts must be equal, since they are joined.
    pub copartitioned: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub struct Checked {
    pub plan: Plan,
    pub nodes: Vec<CheckedNode>,
    pub subtopologies: Vec<Subtopology>,
    /// For each node of the logical plan, the checked node that produces its output.
    pub of_plan: Vec<usize>,
}

/// Names of the columns that a window adds to the key.
pub const WINDOW_START: &str = "window_start";
pub const WINDOW_END: &str = "window_end";
const RECORD_METADATA: [&str; 4] = ["_topic", "_partition", "_offset", "_headers"];

impl CheckedNode {
    /// Whether the sink writes a table under its full key, which makes compaction safe.
    pub fn writes_table(&self, sink: &super::Sink) -> bool {
        let key = self.schema.key_fields();
        self.shape == Kind::Table
            && !key.is_empty()
            && sink.key.as_ref().is_none_or(|names| key.iter().all(|f| names.contains(&f.name)))
    }
}

impl Checked {
    /// How many partitions each subtopology has, given those of the source topics.
    pub fn partitions(&self, counts: &BTreeMap<String, i32>) -> Result<Vec<i32>> {
        let mut out = vec![0; self.subtopologies.len()];
        for (i, s) in self.subtopologies.iter().enumerate() {
            let mut seen: Option<(&str, i32)> = None;
            for topic in &s.sources {
                let n = *counts.get(topic).ok_or_else(|| {
                    Error::invalid_arg(format!("the topic {topic} does not exist"))
                })?;
                if s.copartitioned.contains(topic) {
                    if let Some((other, m)) = seen.filter(|(_, m)| *m != n) {
                        return Err(Error::invalid_arg(format!(
                            "{other} has {m} partitions and {topic} has {n}: joined topics \
                             need the same partition count (repartition one of them)"
                        )));
                    }
                    seen = Some((topic, n));
                }
                out[i] = out[i].max(n);
            }
        }
        // A subtopology without sources takes the largest upstream count. A chain of repartitions
        // needs one pass per link.
        for _ in 0..self.subtopologies.len() {
            for n in &self.nodes {
                if let NodeKind::Move { partitions, .. } = &n.kind
                    && self.subtopologies[n.subtopology].sources.is_empty()
                {
                    let from = out[self.nodes[n.inputs[0].node].subtopology];
                    out[n.subtopology] = out[n.subtopology].max(partitions.unwrap_or(from));
                }
            }
        }
        Ok(out)
    }
    /// These nodes, and all whose rows reach them.
    pub fn ancestors(&self, of: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        let mut out: BTreeSet<usize> = of.into_iter().collect_btree();
        for (at, node) in self.nodes.iter().enumerate().rev() {
            if out.contains(&at) {
                out.extend(node.inputs.iter().map(|edge| edge.node));
            }
        }
        out
    }

    /// All topics that the plan reads.
    pub fn sources(&self) -> impl Iterator<Item = (usize, &super::Source)> {
        self.nodes.iter().enumerate().filter_map(|(i, n)| match &n.kind {
            NodeKind::Plan(NodeOp::Source(s)) => Some((i, s)),
            _ => None,
        })
    }

    pub fn has_strict_source(&self, at: usize) -> bool {
        self.sources().any(|(n, source)| source.strict && self.ancestors([at]).contains(&n))
    }

    /// The node whose rows a sink writes. `to_stream` does not change the records.
    pub fn sink_input(&self, sink: usize) -> usize {
        let input = self.nodes[sink].inputs[0].node;
        match self.nodes[input].kind {
            NodeKind::Plan(NodeOp::ToStream) => self.nodes[input].inputs[0].node,
            _ => input,
        }
    }

    /// Whether a table's rows depend on their records' metadata, which no store keeps.
    pub fn reads_record_metadata(&self, table: usize) -> bool {
        let node = &self.nodes[table];
        let reads = |e: &Expr| RECORD_METADATA.iter().any(|name| e.columns().contains(*name));
        let own = match &node.kind {
            NodeKind::Plan(NodeOp::Filter { when }) => reads(when),
            NodeKind::Plan(NodeOp::Select { columns, .. }) => columns.iter().any(|(_, e)| reads(e)),
            _ => false,
        };
        own || node.store.is_none()
            && node.inputs.iter().any(|i| self.reads_record_metadata(i.node))
    }

    /// Whether a lookup asks for processing time.
    pub fn is_proctime(&self, join: usize) -> bool {
        self.plan.nodes[self.nodes[join].origin].is_proctime
    }

    /// The timestamp columns that a source truncates to their dates.
    pub fn date_columns(&self, source: usize) -> Vec<usize> {
        let node = &self.nodes[source];
        let indexes = self.plan.nodes[node.origin].date_columns.iter().copied();
        let type_of = |at: usize| node.schema.fields().get(at).map(|field| &field.ty);
        indexes.filter(|at| type_of(*at) == Some(&crate::types::Type::Timestamp)).collect()
    }

    /// The rules of a physical node. A table source, and a materialization that the checker
    /// inserted, have those of their readers.
    pub fn rules(&self, at: usize) -> Rules {
        let node = &self.nodes[at];
        let serves_readers = node.shape == Kind::Table
            && matches!(node.kind, NodeKind::Materialize | NodeKind::Plan(NodeOp::Source(_)))
            && !matches!(self.plan.nodes[node.origin].op, NodeOp::ToTable);
        if serves_readers && self.plan.feeds_sql(node.origin) {
            return Rules::Standard;
        }
        self.plan.rules(node.origin)
    }
}
