//! The builder's ranking, deduplication, OVER windows and unbounded joins.

use super::{Column, IntoExpr, Node, Stream, Table, ms};
use crate::expr::{Expr, col};
use crate::plan::{
    Frame, How, NodeOp, OrderBy, Over, OverFunction, Rank, RankFunction, UnboundedJoin, Window,
};
use std::time::Duration;
use wellhead_base::Result;

/// A sort key of a ranking. Nulls rank last.
pub struct Sort {
    expr: Result<Expr>,
    descending: bool,
}

/// The smallest value ranks first.
pub fn asc(expr: impl IntoExpr) -> Sort {
    Sort { expr: expr.into_expr(), descending: false }
}

/// The greatest value ranks first.
pub fn desc(expr: impl IntoExpr) -> Sort {
    Sort { expr: expr.into_expr(), descending: true }
}

impl Stream {
    /// Orders the rows of each partition `by` for a Top-N. Without sort keys, the latest arrival is
    /// first.
    pub fn rank(&self, by: &[&str], order: impl IntoIterator<Item = Sort>) -> Ranking {
        Ranking::new(&self.0, by, order)
    }

    /// Keeps the first row to arrive for each value of `by`. After `ttl` of event time the value
    /// counts as new again.
    pub fn deduplicate(&self, by: &[&str], ttl: Option<Duration>) -> Stream {
        let over = Over { by: names(by), limit: Some(1), ttl_ms: ttl.map(ms), ..Over::default() };
        Stream(self.0.then(NodeOp::Over(over)))
    }

    /// An OVER window: computes columns from the earlier rows of each partition, in event-time
    /// order.
    pub fn over(&self, by: &[&str]) -> OverWindow {
        let time = OrderBy { expr: col("_timestamp"), descending: false, nulls_first: false };
        let spec = Over { by: names(by), order: vec![time], ..Over::default() };
        OverWindow { from: self.0.clone(), spec, frame: Frame::Rows { preceding: None } }
    }

    /// An inner join by key without a window. With `ttl`, rows match only if their event times
    /// differ by at most that much; without it, all rows are kept forever.
    pub fn join_unbounded(&self, right: &Stream, ttl: Option<Duration>) -> Stream {
        Stream(self.unbounded_join(right, How::Inner, ttl))
    }

    /// Like [`Self::join_unbounded`], for a left or outer join. An unmatched row is emitted at once
    /// and deleted by its first match, so the result is a table.
    pub fn outer_join_unbounded(&self, right: &Stream, how: How, ttl: Option<Duration>) -> Table {
        if how == How::Inner {
            let text = "an inner join of two streams is a stream: use join_unbounded";
            self.0.builder.record_error::<()>(Err(wellhead_base::Error::invalid_arg(text)));
        }
        Table(self.unbounded_join(right, how, ttl))
    }

    /// Adds the columns `window_start` and `window_end`. Hopping windows repeat each row.
    pub fn assign_windows(&self, window: Window) -> Stream {
        Stream(self.0.then(NodeOp::AssignWindows { window }))
    }

    /// Replaces the event time by the wall clock. Later windows close by it, also without input.
    pub fn processing_time(&self) -> Stream {
        Stream(self.0.then(NodeOp::ProcessingTime { column: None }))
    }

    fn unbounded_join(&self, right: &Stream, how: How, ttl: Option<Duration>) -> Node {
        let join = UnboundedJoin { how, ttl_ms: ttl.map(ms), ..UnboundedJoin::default() };
        self.0.builder.push(NodeOp::UnboundedJoin(join), vec![self.0.id, right.0.id])
    }
}

impl Table {
    /// Orders the rows of each partition `by` for a Top-N.
    pub fn rank(&self, by: &[&str], order: impl IntoIterator<Item = Sort>) -> Ranking {
        Ranking::new(&self.0, by, order)
    }
}

/// Partitioned and ordered rows, ready for [`Ranking::top`].
pub struct Ranking {
    from: Node,
    spec: Rank,
}

impl Ranking {
    fn new(from: &Node, by: &[&str], order: impl IntoIterator<Item = Sort>) -> Ranking {
        let order = order.into_iter().filter_map(|Sort { expr, descending }| {
            Some(OrderBy { expr: from.builder.record_error(expr)?, descending, nulls_first: false })
        });
        let spec = Rank { by: names(by), order: order.collect(), ..Rank::default() };
        Ranking { from: from.clone(), spec }
    }
    /// How ties are ranked. The default is `RowNumber`.
    pub fn function(mut self, function: RankFunction) -> Ranking {
        self.spec.function = function;
        self
    }
    /// Adds the rank as a column.
    pub fn column(mut self, name: &str) -> Ranking {
        self.spec.column = Some(name.to_owned());
        self
    }
    /// Forgets a partition after this much event time without a row.
    pub fn ttl(mut self, ttl: Duration) -> Ranking {
        self.spec.ttl_ms = Some(ms(ttl));
        self
    }
    /// How long a window of [`Stream::assign_windows`] accepts rows after its end.
    pub fn grace(mut self, grace: Duration) -> Ranking {
        self.spec.grace_ms = ms(grace);
        self
    }
    /// Emits each window's rows once, when it closes.
    pub fn emit_final(mut self) -> Ranking {
        self.spec.emit_final = true;
        self
    }
    /// The rows up to rank `n`, keyed by partition and position.
    pub fn top(self, n: u32) -> Table {
        Table(self.from.then(NodeOp::Rank(Rank { limit: Some(n), ..self.spec })))
    }
}

/// An OVER window, ready for [`OverWindow::agg`]. By default its frame has all rows so far.
pub struct OverWindow {
    from: Node,
    spec: Over,
    frame: Frame,
}

impl OverWindow {
    /// The frame is the current row and this many before it.
    pub fn rows(mut self, preceding: u32) -> OverWindow {
        self.frame = Frame::Rows { preceding: Some(preceding) };
        self
    }
    /// The frame is the rows from this long before the current row's time through that time.
    pub fn range(mut self, preceding: Duration) -> OverWindow {
        self.frame = Frame::Range { preceding_ms: Some(ms(preceding)) };
        self
    }
    /// How long rows wait for earlier ones.
    pub fn grace(mut self, grace: Duration) -> OverWindow {
        self.spec.grace_ms = ms(grace);
        self
    }
    /// Starts a partition again after this much event time without a row.
    pub fn ttl(mut self, ttl: Duration) -> OverWindow {
        self.spec.ttl_ms = Some(ms(ttl));
        self
    }
    /// Adds the row's number in its partition, from 1.
    pub fn row_number(mut self, name: &str) -> OverWindow {
        self.spec.columns.push((name.to_owned(), OverFunction::RowNumber));
        self
    }
    /// Adds the value `offset` rows earlier, or null.
    pub fn lag(mut self, name: &str, of: impl IntoExpr, offset: u32) -> OverWindow {
        let lag =
            OverFunction::Lag { expr: self.from.expr(of), offset: offset.into(), default: None };
        self.spec.columns.push((name.to_owned(), lag));
        self
    }
    /// Adds these aggregates of the frame, if any, and returns the stream.
    pub fn agg(mut self, columns: &[Column]) -> Stream {
        for column in columns {
            let (agg, frame) = (column.to_agg(&self.from.builder), self.frame);
            self.spec.columns.push((column.name.clone(), OverFunction::Aggregate { agg, frame }));
        }
        Stream(self.from.then(NodeOp::Over(self.spec)))
    }
}

fn names(columns: &[&str]) -> Vec<String> {
    columns.iter().map(|name| (*name).to_owned()).collect()
}
