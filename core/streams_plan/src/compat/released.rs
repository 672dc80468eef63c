//! The released plan types. They are exhaustive, so they must not change.

use crate::expr::Expr;
use crate::format::Format;
use crate::types::{Field, Schema};
use crate::{
    Aggregate, Edge, How, Join, Kind, NodeId, Over, Rank, Sink, Source, StoreSpec, Subtopology,
    UnboundedJoin, Unnest, Window,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The logical plan (topology), which all language bindings and SQL build.
///
/// As JSON it is `{"nodes":[{"op":{"source":{...}},"inputs":[]}, ...]}`. A node's inputs are the
/// indexes of earlier nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    pub nodes: Vec<Node>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Node {
    pub op: NodeOp,
    #[serde(default)]
    pub inputs: Vec<NodeId>,
    /// Names the node's store and internal topics. The default is a hash of its definition. SQL
    /// appends a suffix from `#sql:` on, without which the node has the rules of release 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeOp {
    /// Records of a topic.
    Source(Source),
    /// The input source's undecodable records, with their raw key, raw value and the reason.
    DeadLetters,
    /// The rows that reached the input aggregation or join after their window had closed.
    Late,
    Filter {
        when: Expr,
    },
    /// Computes value columns. With `keep`, they are added to the existing ones or replace them by
    /// name.
    Select {
        columns: Vec<(String, Expr)>,
        #[serde(default)]
        keep: bool,
    },
    /// Replaces the key. Value columns are kept, unless a key column has the same name.
    SelectKey {
        columns: Vec<(String, Expr)>,
    },
    /// Emits one row per element of a list column. Rows with an empty or null list are dropped.
    Explode {
        column: String,
    },
    /// Calls a function with batches of key columns, value columns and `_timestamp`. It returns
    /// `fields` and, if the row count changes, also the key columns and `_timestamp`.
    Map {
        function: String,
        fields: Vec<Field>,
    },
    /// A function with state per key and timers.
    Process {
        function: String,
        fields: Vec<Field>,
    },
    /// Calls a function with every batch, for its side effects.
    Foreach {
        function: String,
    },
    /// The rows of all inputs, which have the same columns.
    Merge,
    Aggregate(Aggregate),
    /// The stream's latest row per key.
    ToTable,
    /// The table's changes as a stream: a row per new value, and a tombstone per deleted key.
    ToStream,
    Join(Join),
    /// Repartitions by key. The planner inserts the repartitions that joins and aggregations need.
    Repartition {
        #[serde(default)]
        partitions: Option<i32>,
    },
    Sink(Sink),
    Rank(Rank),
    Over(Over),
    UnboundedJoin(UnboundedJoin),
    Unnest(Unnest),
    /// Adds the value columns `window_start` and `window_end`. Hopping windows repeat each row.
    AssignWindows {
        window: Window,
    },
    /// Replaces the rows' event time by the wall clock, or adds the wall clock as `column`.
    ProcessingTime {
        #[serde(default)]
        column: Option<String>,
    },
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

/// The physical plan: nodes with their schemas, stores and subtopologies.
#[derive(Clone, Debug)]
pub struct Checked {
    pub plan: Plan,
    pub nodes: Vec<CheckedNode>,
    pub subtopologies: Vec<Subtopology>,
    /// For each node of the logical plan, the checked node that produces its output.
    pub of_plan: Vec<usize>,
}
