//! Relations of SQL that are compositions of other operators: VALUES, and time windows of a table.

use super::{
    Agg, Aggregate, Emit, Frame, NodeId, NodeOp, OrderBy, OverFunction, Plan, Rank, Unnest,
    WINDOW_END, WINDOW_START, Window,
};
use crate::expr::{Expr, call, case, col, lit};
use crate::types::Type;
use wellhead_base::{Error, Result};

impl Plan {
    /// A table of constant rows, given by column, with the key `_ordinal`. It unnests the row of
    /// an aggregate of nothing. `anchor` is any node, and only gives that aggregate a task.
    pub fn push_values(&mut self, anchor: NodeId, columns: Vec<(String, Vec<Expr>)>) -> NodeId {
        let nothing = self.push(NodeOp::Filter { when: lit(false) }, vec![anchor]);
        let count = vec![("_rows".to_owned(), agg("count", None))];
        let count = Aggregate {
            by: Vec::new(),
            window: None,
            grace_ms: 0,
            columns: count,
            emit: Emit::Changes,
        };
        let row = self.push_required(NodeOp::Aggregate(count), vec![nothing]);
        let names = columns.iter().map(|(name, _)| name.clone()).collect();
        let lists = columns.into_iter().map(|(name, values)| (name, call("make_array", values)));
        let lists = self.push(NodeOp::Select { columns: lists.collect(), keep: false }, vec![row]);
        let unnest =
            Unnest { columns: names, ordinality: Some("_ordinal".to_owned()), outer: false };
        self.push(NodeOp::Unnest(unnest), vec![lists])
    }

    /// Adds `window_start` and `window_end` to the rows of a table that have a `time`. These
    /// windows never close. `by` partitions sessions.
    pub fn push_table_windows(
        &mut self,
        input: NodeId,
        time: &str,
        window: Window,
        by: &[String],
    ) -> Result<NodeId> {
        let span_ms = super::check::span(Some(window), 0)?;
        let mut at =
            self.push_standard(NodeOp::Filter { when: col(time).is_not_null() }, vec![input]);
        let time_ms = col(time).cast(Type::Int);
        let steps = match (window, window.grid()) {
            (_, Some((size_ms, advance_ms))) => fixed_windows(time_ms, size_ms, advance_ms),
            (Window::Session { .. }, _) => sessions(&time_ms, span_ms, by),
            _ => {
                return Err(Error::invalid_arg(
                    "SLIDE is not supported on a table: use HOP, or OVER with a RANGE frame",
                ));
            }
        };
        for step in steps {
            at = self.push_standard(step, vec![at]);
        }
        Ok(at)
    }
}

fn fixed_windows(time_ms: Expr, size_ms: i64, advance_ms: i64) -> Vec<NodeOp> {
    let bounds = |start: Expr| {
        let end = call("+", [start.clone(), lit(size_ms)]);
        with(&[
            (WINDOW_START, start.cast(Type::Timestamp)),
            (WINDOW_END, end.cast(Type::Timestamp)),
        ])
    };
    let remainder = |of: Expr| call("%", [of, lit(advance_ms)]);
    let offset = remainder(call("+", [remainder(time_ms.clone()), lit(advance_ms)]));
    let last = call("-", [time_ms.clone(), offset]);
    if size_ms == advance_ms {
        return vec![bounds(last)];
    }
    let starts =
        call("generate_series", [last, call("-", [time_ms, lit(size_ms - 1)]), lit(-advance_ms)]);
    let (columns, ordinality) = (vec![WINDOW_START.to_owned()], Some("_window_number".to_owned()));
    vec![
        with(&[(WINDOW_START, starts)]),
        NodeOp::Unnest(Unnest { columns, ordinality, outer: false }),
        bounds(col(WINDOW_START)),
    ]
}

/// A session starts at the latest row that follows a gap, and ends at its last row.
fn sessions(time_ms: &Expr, gap_ms: i64, by: &[String]) -> Vec<NodeOp> {
    let over = |by: &[String], name: &str, function| {
        let order = vec![OrderBy { expr: time_ms.clone(), descending: false, nulls_first: false }];
        let columns = vec![(name.to_owned(), function)];
        NodeOp::Rank(Rank { by: by.to_vec(), order, columns, ..Rank::default() })
    };
    let latest = |ms: Expr, frame| OverFunction::Aggregate {
        agg: agg("max", Some(ms.cast(Type::Timestamp))),
        frame,
    };
    let previous = OverFunction::Lag { expr: time_ms.clone(), offset: 1, default: None };
    let continues =
        call("<=", [call("-", [time_ms.clone(), col("_window_previous")]), lit(gap_ms)]);
    let start = case().when(continues, lit(crate::expr::Scalar::Null)).otherwise(time_ms.clone());
    vec![
        over(by, "_window_previous", previous),
        over(by, WINDOW_START, latest(start, Frame::Range { preceding_ms: None })),
        over(
            &[by, &[WINDOW_START.to_owned()]].concat(),
            WINDOW_END,
            latest(time_ms.clone(), Frame::Partition),
        ),
    ]
}

fn with(columns: &[(&str, Expr)]) -> NodeOp {
    let columns = columns.iter().map(|(name, e)| ((*name).to_owned(), e.clone())).collect();
    NodeOp::Select { columns, keep: true }
}

fn agg(function: &str, arg: Option<Expr>) -> Agg {
    Agg { function: function.to_owned(), arg, param: None, reduce: None }
}
