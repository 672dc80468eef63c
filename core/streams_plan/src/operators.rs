//! The operators of a logical plan, and their definitions.
//!
//! Plans are stored, so `stored` must encode each new operator, and each new field of
//! [`crate::Node`]. Otherwise an earlier release would ignore it, or it is lost.
//!
//! The compiler does not find every match that a new operator needs. Unless it is added to them:
//! - `forwards_rows` in `properties.rs` and SQL's `Catalog::time_of` lose its event time column.
//! - `NodeOp::durations` and `expressions` in `warnings.rs` leave its arguments unchecked.
//! - `check_node` allows it exactly one input.
//!
//! In the engine, the compiler asks whether it groups null keys and whether it depends on the order
//! of arrival. The engine's `ops/mod.rs` lists the defaults that apply at run time.

use crate::agg::Agg;
use crate::clock_filter::ClockFilter;
use crate::expr::Expr;
use crate::format::{FieldDefault, Format};
use crate::relational::{Over, Rank, UnboundedJoin, Unnest};
use crate::types::Field;
use serde::{Deserialize, Serialize};
use wellhead_sql::plan::{self as bound, TimeWindow};

/// Marks a duration that is not a whole number of milliseconds. Validation rejects it.
pub const FRACTIONAL_MS: i64 = i64::MIN;

/// Boolean columns that a Select directly after a join can read: whether the row has a left side,
/// and whether it has a right side.
pub const HAS_SIDE: [&str; 2] = ["_has_left", "_has_right"];
/// A SelectKey that only adds this prefix to key columns keeps the rows' partitioning.
pub const RENAMED_KEY: &str = "_key_";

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
    ClockFilter(ClockFilter),
    /// Passes its input on, and gives its readers [`crate::Rules::Standard`]. It has no physical
    /// node. It takes the node id in which the JSON stores its reader's options.
    #[serde(skip)]
    Marker,
    /// A node that a later version wrote. [`crate::Plan::check`] rejects it.
    #[serde(skip)]
    Unsupported {
        reason: String,
        /// Its operator and name as they were written.
        op: Box<NodeOp>,
        name: Option<String>,
    },
}

impl NodeOp {
    pub(crate) fn durations(&self) -> Vec<i64> {
        match self {
            NodeOp::Source(s) => s.idle_after_ms.into_iter().collect(),
            NodeOp::Join(j) => [j.before_ms, j.after_ms].into_iter().chain(j.grace_ms).collect(),
            NodeOp::Aggregate(a) => match a.window {
                None => vec![a.grace_ms],
                Some(Window::Tumbling { size_ms } | Window::Sliding { size_ms }) => {
                    vec![a.grace_ms, size_ms]
                }
                Some(Window::Hopping { size_ms, advance_ms }) => {
                    vec![a.grace_ms, size_ms, advance_ms]
                }
                Some(Window::Session { gap_ms }) => vec![a.grace_ms, gap_ms],
            },
            _ => Vec::new(),
        }
    }
    /// The operator's name. Store names are derived from it.
    pub fn word(&self) -> &'static str {
        match self {
            NodeOp::Source(s) => match s.kind {
                SourceKind::Stream => "stream",
                SourceKind::Table => "table",
                SourceKind::Global => "global",
            },
            NodeOp::DeadLetters => "dead_letters",
            NodeOp::Late => "late",
            NodeOp::Filter { .. } | NodeOp::Marker => "filter",
            NodeOp::Unsupported { .. } => "unsupported",
            NodeOp::Select { .. } => "select",
            NodeOp::SelectKey { .. } => "select_key",
            NodeOp::Explode { .. } => "explode",
            NodeOp::Map { .. } => "map",
            NodeOp::Process { .. } => "process",
            NodeOp::Foreach { .. } => "foreach",
            NodeOp::Merge => "merge",
            NodeOp::Aggregate(_) => "aggregate",
            NodeOp::ToTable => "to_table",
            NodeOp::ToStream => "to_stream",
            NodeOp::Join(_) => "join",
            NodeOp::Repartition { .. } => "repartition",
            NodeOp::Sink(_) => "sink",
            NodeOp::Unnest(_) => "unnest",
            NodeOp::Rank(_) => "rank",
            NodeOp::Over(_) => "over",
            NodeOp::UnboundedJoin(_) => "unbounded_join",
            NodeOp::AssignWindows { .. } => "assign_windows",
            NodeOp::ProcessingTime { .. } => "processing_time",
            NodeOp::ClockFilter(_) => "clock_filter",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SourceKind {
    #[default]
    Stream,
    /// The topic's latest record per key; a null value deletes.
    Table,
    /// A table that is replicated to every process.
    Global,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Source {
    pub topic: String,
    #[serde(default)]
    pub kind: SourceKind,
    /// The key's columns. With none the key's bytes are not read.
    #[serde(default)]
    pub key: Vec<Field>,
    #[serde(default = "text")]
    pub key_format: Format,
    /// The value's columns.
    pub fields: Vec<Field>,
    #[serde(default = "json")]
    pub format: Format,
    /// The column or SQL expression that is the event time (timestamp, or int in milliseconds).
    /// None: the record's own timestamp.
    #[serde(default)]
    pub time: Option<String>,
    /// After this wall-clock time without records, event time advances with the wall clock.
    #[serde(default)]
    pub idle_after_ms: Option<i64>,
    /// Starts at the end of the topic if there is no committed offset.
    #[serde(default)]
    pub from_latest: bool,
    /// An undecodable record fails the application instead of becoming a dead letter.
    #[serde(default)]
    pub strict: bool,
    /// The values of fields that a JSON record omits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub defaults: Vec<FieldDefault>,
}

impl Source {
    /// Whether it is a table without a key, whose last record is its only row.
    #[doc(hidden)]
    pub fn is_single_row(&self) -> bool {
        self.kind == SourceKind::Table && self.key.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sink {
    pub topic: String,
    #[serde(default = "json")]
    pub format: Format,
    /// None: text for one column, JSON for several.
    #[serde(default)]
    pub key_format: Option<Format>,
    /// None: all columns but those whose name begins with `_`. Builders list the user's own.
    #[serde(default)]
    pub columns: Option<Vec<String>>,
    /// The record's key; None: the rows' key.
    #[serde(default)]
    pub key: Option<Vec<String>>,
    /// The partition count if the topic is created. None: that of the input.
    #[serde(default)]
    pub partitions: Option<i32>,
}

/// A source that is read as of a time.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PastTable {
    /// The topic's name in the plan, which can read each name only once.
    pub alias: String,
    pub source: Source,
    pub time_ms: i64,
}

impl PastTable {
    pub fn new(source: Source, time_ms: i64) -> PastTable {
        PastTable { alias: source.topic.clone(), source, time_ms }
    }
}

fn text() -> Format {
    Format::Text
}
fn json() -> Format {
    Format::Json
}

/// A window definition. Tumbling and hopping windows are aligned to the Unix epoch and exclude
/// their end. Sessions and sliding windows include both ends, as in Kafka Streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Window {
    Tumbling { size_ms: i64 },
    Hopping { size_ms: i64, advance_ms: i64 },
    Sliding { size_ms: i64 },
    Session { gap_ms: i64 },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Emit {
    /// A row for every input row.
    Every,
    /// A row per changed key and chunk of input.
    #[default]
    Changes,
    /// One row when the window is closed.
    Final,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Aggregate {
    /// The grouping columns.
    pub by: Vec<String>,
    #[serde(default)]
    pub window: Option<Window>,
    #[serde(default)]
    pub grace_ms: i64,
    pub columns: Vec<(String, Agg)>,
    #[serde(default)]
    pub emit: Emit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum How {
    Inner,
    Left,
    Outer,
}

impl How {
    /// Whether the join emits a row, given which sides are present.
    #[inline]
    #[doc(hidden)]
    pub fn emits(self, left: bool, right: bool) -> bool {
        match self {
            How::Inner => left && right,
            How::Left => left,
            How::Outer => left || right,
        }
    }
    /// Whether unmatched rows of this side (0: left) are emitted.
    #[inline]
    #[doc(hidden)]
    pub fn emits_unmatched(self, side: usize) -> bool {
        self.emits(side == 0, side == 1)
    }
}

/// Joins the first input with the second. The inputs determine the kind: stream-stream,
/// stream-table, stream-global-table, table-table or foreign-key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Join {
    pub how: How,
    /// The left columns that are looked up: for a global table and for a foreign key. None: the
    /// key.
    #[serde(default)]
    pub on: Option<Vec<Expr>>,
    /// Stream-stream: how much earlier than the left row the right row may be.
    #[serde(default)]
    pub before_ms: i64,
    /// Stream-stream: how much later it may be.
    #[serde(default)]
    pub after_ms: i64,
    /// Stream-stream: how late a row may be. Stream-table: how long stream rows are buffered; None
    /// joins at once.
    #[serde(default)]
    pub grace_ms: Option<i64>,
    /// The prefix for right columns whose names collide with left ones.
    #[serde(default = "crate::relational::right_prefix")]
    pub prefix: String,
}

impl From<bound::Emit> for Emit {
    fn from(emit: bound::Emit) -> Emit {
        match emit {
            bound::Emit::Every => Emit::Every,
            bound::Emit::Changes => Emit::Changes,
            bound::Emit::Final => Emit::Final,
        }
    }
}

impl From<TimeWindow> for Window {
    fn from(window: TimeWindow) -> Window {
        match window {
            TimeWindow::Tumbling { size_ms } => Window::Tumbling { size_ms },
            TimeWindow::Hopping { size_ms, advance_ms } => Window::Hopping { size_ms, advance_ms },
            TimeWindow::Sliding { size_ms } => Window::Sliding { size_ms },
            TimeWindow::Session { gap_ms } => Window::Session { gap_ms },
        }
    }
}
