//! Lowers window functions and QUALIFY: one node per distinct PARTITION BY and ORDER BY.
//!
//! A stream in time order gets an `Over` node and stays a stream. Any other window gets a `Rank`
//! node, whose result is a table. A bound on a rank in QUALIFY becomes the last node's limit.

use super::scope::unique;
use super::source::ORIGIN_COLUMNS;
use super::{Context, Relation, checked};
use crate::expr::{Expr, Scalar, col};
use crate::plan::properties::{time_attribute, window_bound};
use crate::plan::{
    Agg, Emit, Frame, NodeOp, Over, OverFunction, Plan, Rank, RankFunction, TimeAttribute,
};
use crate::sql::window_call::{WindowCall, replace};
use wellhead_base::{Error, Result};

/// Adds the window functions of `items` and `qualify` as columns, makes `items` read them, and
/// applies `qualify`.
pub(super) fn lower(
    plan: &mut Plan,
    at: Relation,
    items: &mut [(String, Expr)],
    qualify: Option<Expr>,
    cx: Context,
) -> Result<Relation> {
    let mut lowering = Lowering { plan, at, items, qualify, cx };
    lowering.project()?;
    for stage in lowering.stages()? {
        lowering.add(&stage)?;
    }
    let Lowering { plan, mut at, qualify, .. } = lowering;
    if let Some(when) = qualify {
        at.push(plan, NodeOp::Filter { when })?;
    }
    Ok(at)
}

struct Lowering<'a> {
    plan: &'a mut Plan,
    at: Relation,
    items: &'a mut [(String, Expr)],
    qualify: Option<Expr>,
    cx: Context,
}

/// The calls that one node computes. They have the same partition and order.
struct Stage {
    calls: Vec<WindowCall>,
    /// The bound on the first call, which is then a ranking function.
    limit: Option<u32>,
}

/// What a window's partition and order mean for the current rows.
#[derive(Clone, Copy, PartialEq)]
enum Strategy {
    /// A stream in ascending time, or in no order.
    InOrder(Option<TimeAttribute>),
    /// Partitions that end with a time window.
    Windowed,
    Ranked,
}

impl Lowering<'_> {
    fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.items.iter().map(|(_, e)| e).chain(&self.qualify)
    }

    fn substitute(&mut self, old: &Expr, column: &str) {
        for e in self.items.iter_mut().map(|(_, e)| e).chain(&mut self.qualify) {
            replace(e, old, &col(column));
        }
    }

    /// Drops the columns that need not be stored, and copies the metadata that a store would lose.
    fn project(&mut self) -> Result<()> {
        let schema = self.at.schema.clone();
        let names = schema.value_fields().iter().map(|field| field.name.as_str());
        let time = (!self.at.table).then_some("_timestamp");
        let metadata = ORIGIN_COLUMNS.into_iter().chain(time).filter(|n| schema.index(n).is_none());
        let mut columns = Vec::new();
        for name in names.chain(metadata) {
            if self.exprs().any(|e| e.columns().contains(name)) {
                let copy = schema.index(name).is_none().then(|| self.unused(format!("_row{name}")));
                let copy = copy.unwrap_or_else(|| name.to_owned());
                self.substitute(&col(name), &copy);
                columns.push((copy, col(name)));
            }
        }
        self.at.push(self.plan, NodeOp::Select { columns, keep: false })
    }

    fn stages(&self) -> Result<Vec<Stage>> {
        let calls: Vec<WindowCall> = self.exprs().flat_map(WindowCall::all_in).collect();
        let limited = calls.iter().filter(|call| rank_function(call).is_some()).find_map(|call| {
            let bound = upper_bound(self.qualify.as_ref()?, &call.clone().into_expr())?;
            let limit = u32::try_from(bound.max(1)).ok()?;
            Some(Stage { calls: vec![call.clone()], limit: Some(limit) })
        });
        let mut stages: Vec<Stage> = limited.into_iter().collect();
        for call in calls {
            if WindowCall::all_in(&call.clone().into_expr()).len() > 1 {
                return Err(Error::invalid_arg(
                    "window functions cannot be nested: use a subquery",
                ));
            }
            // A function that reads later rows must also see those beyond the limit.
            let reads_ahead = match function(&call) {
                OverFunction::Lag { offset, .. } => offset < 0,
                OverFunction::Aggregate { frame, .. } => !matches!(frame, Frame::Rows { .. }),
                _ => false,
            };
            let fits = |stage: &&mut Stage| {
                (&stage.calls[0].partition, &stage.calls[0].order) == (&call.partition, &call.order)
                    && !(reads_ahead && stage.limit.is_some())
            };
            match stages.iter_mut().find(fits) {
                Some(stage) if stage.calls.contains(&call) => {}
                Some(stage) => stage.calls.push(call),
                None => stages.push(Stage { calls: vec![call], limit: None }),
            }
        }
        stages.sort_by_cached_key(|stage| {
            let in_order = matches!(self.strategy(&stage.calls[0]), Ok(Strategy::InOrder(_)));
            (stage.limit.is_some(), !in_order)
        });
        Ok(stages)
    }

    fn strategy(&self, window: &WindowCall) -> Result<Strategy> {
        let (checked, at) = checked(self.plan, self.at.node)?;
        let nodes = &checked.nodes;
        let is_bound = |e: &Expr| matches!(e, Expr::Col(c) if window_bound(nodes, at, c).is_some());
        let first = window.order.first();
        let time = first.filter(|k| !k.descending).and_then(|k| time_attribute(nodes, at, &k.expr));
        Ok(if window.partition.iter().any(is_bound) {
            Strategy::Windowed
        } else if !self.at.table && (first.is_none() || time.is_some()) {
            Strategy::InOrder(time)
        } else {
            Strategy::Ranked
        })
    }

    fn add(&mut self, stage: &Stage) -> Result<()> {
        let window = &stage.calls[0];
        let strategy = self.strategy(window)?;
        if strategy == Strategy::Ranked && !self.at.table && stage.limit.is_none() {
            return Err(Error::invalid_arg(format!(
                "OVER (ORDER BY {}) is not supported on a stream, because each row could change \
                 all earlier results: order by the event time (_timestamp), bound the rank with \
                 QUALIFY row_number() OVER (...) <= n, or partition by window_start",
                window.order[0]
            )));
        }
        let by = self.partition_columns(&window.partition)?;
        let mut columns = Vec::new();
        for call in &stage.calls {
            let expr = call.clone().into_expr();
            let name = self.name_for(&expr, format!("_window{}", columns.len()));
            self.substitute(&expr, &name);
            columns.push((name, function(call)));
        }
        let (order, ttl_ms) = (window.order.clone(), self.cx.ttl_ms);
        let grace_ms = if self.at.table { 0 } else { self.at.grace_ms };
        let ranking = rank_function(window);
        let wants_table = self.cx.creates_table && stage.limit.is_some();
        if let (Strategy::InOrder(time), false) = (strategy, wants_table) {
            let limit = stage.limit.filter(|_| ranking == Some(RankFunction::RowNumber));
            return self.add_over(Over { by, order, columns, limit, ttl_ms, grace_ms }, time);
        }
        // As in Flink, the rows of a window table function are ranked when their window closes.
        let emit_final = match (self.cx.emit, strategy == Strategy::Windowed) {
            (None, windowed) => windowed && !self.at.table,
            (Some(emit), windowed) => emit == Emit::Final && (windowed || !self.at.table),
        };
        let column = ranking.map(|_| columns.remove(0).0);
        let (function, limit) = (ranking.unwrap_or_default(), stage.limit);
        let rank =
            Rank { by, order, function, limit, column, columns, ttl_ms, grace_ms, emit_final };
        self.at.time = None;
        self.at.push(self.plan, NodeOp::Rank(rank))
    }

    fn add_over(&mut self, mut over: Over, time: Option<TimeAttribute>) -> Result<()> {
        let has_interval = over.columns.iter().any(|(_, function)| {
            matches!(
                function,
                OverFunction::Aggregate { frame: Frame::Range { preceding_ms: Some(_) }, .. }
            )
        });
        if time == Some(TimeAttribute::Processing) && (has_interval || over.order.len() > 1) {
            self.at.push(self.plan, NodeOp::ProcessingTime { column: None })?;
            (over.order[0].expr, over.grace_ms) = (col("_timestamp"), 0);
            (self.at.time, self.at.grace_ms) = (None, 0);
        } else if time == Some(TimeAttribute::Processing) {
            over.order.clear();
        }
        // In a deduplication the row number is a constant, which needs no state.
        let constant = (over.limit == Some(1)).then(|| over.columns.remove(0).0);
        self.at.push(self.plan, NodeOp::Over(over))?;
        let Some(name) = constant else { return Ok(()) };
        self.at.push(self.plan, NodeOp::Select { columns: vec![(name, 1.into())], keep: true })
    }

    /// The columns of a PARTITION BY. They may become the key, so they take their selected names.
    fn partition_columns(&mut self, partition: &[Expr]) -> Result<Vec<String>> {
        let mut by = Vec::new();
        for e in partition.iter().filter(|e| !matches!(e, Expr::Lit(_))) {
            let name = match e {
                Expr::Col(name) if self.items.contains(&(name.clone(), e.clone())) => name.clone(),
                _ => self.name_for(e, format!("_by{}", by.len())),
            };
            if self.at.schema.index(&name).is_none() {
                let columns = vec![(name.clone(), e.clone())];
                self.at.push(self.plan, NodeOp::Select { columns, keep: true })?;
                self.items.iter_mut().filter(|i| i.0 == name).for_each(|item| item.1 = col(&name));
            }
            by.extend((!by.contains(&name)).then_some(name));
        }
        Ok(by)
    }

    /// The name under which the query selects an expression, if it is free. Otherwise a hidden one.
    fn name_for(&self, e: &Expr, hidden: String) -> String {
        let mut names = self.items.iter().filter(|item| item.1 == *e).map(|item| &item.0);
        let free = names.find(|name| self.at.schema.index(name).is_none());
        free.cloned().unwrap_or_else(|| self.unused(hidden))
    }

    fn unused(&self, name: String) -> String {
        unique(name, |n| self.at.schema.index(n).is_some() || self.items.iter().any(|i| i.0 == n))
    }
}

fn rank_function(call: &WindowCall) -> Option<RankFunction> {
    match function(call) {
        OverFunction::RowNumber => Some(RankFunction::RowNumber),
        OverFunction::Rank => Some(RankFunction::Rank),
        OverFunction::DenseRank => Some(RankFunction::DenseRank),
        _ => None,
    }
}

fn function(call: &WindowCall) -> OverFunction {
    match (call.function.as_str(), &call.args[..]) {
        ("row_number", _) => OverFunction::RowNumber,
        ("rank", _) => OverFunction::Rank,
        ("dense_rank", _) => OverFunction::DenseRank,
        ("lag", [expr, Expr::Lit(Scalar::Int(offset)), default @ ..]) => OverFunction::Lag {
            expr: expr.clone(),
            offset: *offset,
            default: default.first().cloned(),
        },
        (name, args) => {
            let (param, reduce) = match (crate::agg::is_percentile(name), args.get(1)) {
                (true, Some(Expr::Lit(Scalar::Float(x)))) => (Some(*x), None),
                (true, Some(Expr::Lit(Scalar::Int(n)))) => (Some(*n as f64), None),
                (_, second) => (None, second.cloned()),
            };
            let agg = Agg { function: name.to_owned(), arg: args.first().cloned(), param, reduce };
            OverFunction::Aggregate { agg, frame: call.frame }
        }
    }
}

/// The greatest value of `rank` for which the condition can hold.
fn upper_bound(condition: &Expr, rank: &Expr) -> Option<i64> {
    let int = |e: &Expr| if let Expr::Lit(Scalar::Int(n)) = e { Some(*n) } else { None };
    let greatest = |bounds: Option<Vec<i64>>| bounds?.into_iter().max();
    let Expr::Call { name, args } = condition else { return None };
    match (name.as_str(), &args[..]) {
        ("and", parts) => parts.iter().filter_map(|part| upper_bound(part, rank)).min(),
        ("or", parts) => greatest(parts.iter().map(|part| upper_bound(part, rank)).collect()),
        ("in", [e, values @ ..]) if e == rank => greatest(values.iter().map(int).collect()),
        ("=" | "<=", [e, n]) | ("=" | ">=", [n, e]) | ("between", [e, _, n]) if e == rank => int(n),
        ("<", [e, n]) | (">", [n, e]) if e == rank => int(n)?.checked_sub(1),
        _ => None,
    }
}
