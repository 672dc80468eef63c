//! The items of FROM, and their joins.

use super::{ColumnId, Query};
use crate::Position;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use wellhead_base::{Error, Result};
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, Expr};
use wellhead_expr::types::{Schema, Type};

/// The columns of a record's metadata, which `*` omits.
pub const METADATA: [&str; 5] = ["_timestamp", "_topic", "_partition", "_offset", "_headers"];

/// The options of `FROM 'orders.csv' WITH (name = value, ...)`.
pub type TableOptions = Vec<(String, String)>;

#[derive(Clone, Debug)]
pub struct FromItem {
    pub source: Source,
    /// The alias, the name as it was written, `unnest`, or `subquery` and its index in FROM.
    pub qualifier: String,
    /// A new id for each column of the source, in its order, named as the block sees it.
    pub columns: Vec<ColumnId>,
    /// Those of [`METADATA`] that no column hides, read or not. A subquery has those of its rows;
    /// a back end refuses to read what they lack.
    pub metadata: Vec<(&'static str, ColumnId)>,
    pub window: Option<WindowTable>,
    pub position: Position,
}

#[derive(Clone, Debug)]
pub enum Source {
    Scan(Scan),
    /// A subquery, a join in parentheses, or one use of a WITH query. With LATERAL it may read
    /// the items before it.
    Query(Box<Query>),
    /// One use of a view, or of a declaration with computed columns. The positions inside it refer
    /// to its own text.
    Definition {
        name: String,
        is_view: bool,
        query: Box<Query>,
    },
    /// Its columns are each list's element, then the ordinality. The lists advance together, and
    /// may read the items before it.
    Unnest {
        lists: Vec<Expr>,
        ordinality: bool,
        /// If not empty: the members of the only list's struct, each a column in its place.
        members: Vec<String>,
    },
    /// The rows that the last step of a recursive query added.
    WorkTable(usize),
}

/// A stream, table, file or data frame.
#[derive(Clone, Debug)]
pub struct Scan {
    /// As the catalog spells it.
    pub name: String,
    pub options: TableOptions,
    pub is_table: bool,
    /// How many of the first columns are the record key.
    pub key_len: usize,
    /// The constant of FOR SYSTEM_TIME AS OF.
    pub as_of: Option<Expr>,
}

impl Scan {
    /// Evaluates `as_of`, in which the back end has replaced `now()`.
    pub fn as_of_ms(&self) -> Result<Option<i64>> {
        let Some(time) = &self.as_of else { return Ok(None) };
        let row = Chunk::new(Schema::new(Vec::new(), 0)?, Vec::new(), vec![0]);
        let value = Bound::new(&time.clone().cast(Type::Int), &row.schema)?.eval(&row)?;
        let invalid =
            || Error::invalid_arg("FOR SYSTEM_TIME AS OF needs a timestamp, but it is null");
        let time_ms = value.as_primitive::<Int64Type>().iter().next();
        time_ms.filter(Option::is_some).ok_or_else(invalid)
    }
}

/// A window table function (Flink's windowing TVF) around an item of FROM.
#[derive(Clone, Debug)]
pub struct WindowTable {
    pub kind: WindowTableKind,
    /// A column or the metadata of the item.
    pub time: ColumnId,
    /// The size, the gap of a session, or the largest size of cumulating windows.
    pub size_ms: i64,
    /// The slide of HOP or the step of CUMULATE; otherwise the size.
    pub step_ms: i64,
    pub partition_by: Vec<ColumnId>,
    /// `window_start`, `window_end` and `window_time`, which hide the item's own. If a block
    /// groups by one that determines the others, those that it reads are keys too.
    pub bounds: [ColumnId; 3],
    pub position: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowTableKind {
    Tumble,
    Hop,
    Cumulate,
    Session,
}

/// Joins an item with all items before it.
#[derive(Clone, Debug)]
pub struct Join {
    pub kind: JoinKind,
    pub right: FromItem,
    /// The conjuncts of ON, or the equalities of USING and NATURAL.
    pub on: Vec<Expr>,
    /// ASOF JOIN: `left >= right`, or with `>`, `<=` or `<`. Of the right rows that satisfy this
    /// and `on`, only the nearest matches. The kind is `Inner` or `Left`.
    pub nearest: Option<Expr>,
    /// How many milliseconds the right row may precede and follow the left row.
    pub within: Option<(i64, i64)>,
    pub grace_ms: Option<i64>,
    pub ttl_ms: Option<i64>,
    /// The time of a temporal join.
    pub as_of: Option<Expr>,
}

impl Join {
    pub fn new(kind: JoinKind, right: FromItem, on: Vec<Expr>) -> Join {
        let (nearest, within, grace_ms, ttl_ms, as_of) = Default::default();
        Join { kind, right, on, nearest, within, grace_ms, ttl_ms, as_of }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// The left rows that have a match. The binder swaps the sides of RIGHT SEMI JOIN.
    Semi,
    /// The left rows that have none.
    Anti,
}
