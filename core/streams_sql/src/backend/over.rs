//! Plans window functions: one node per distinct PARTITION BY and ORDER BY.
//!
//! A stream in time order gets an `Over` node and stays a stream. Any other window gets a `Rank`
//! node, whose result is a table. A bound on a rank in QUALIFY becomes the last node's limit.

use super::block::Results;
use super::relation::{checked, unique};
use super::source::ORIGIN_COLUMNS;
use super::window_functions::WindowCall;
use super::{Context, Relation};
use crate::Kind;
use crate::expr::{Expr, Scalar, col};
use crate::plan::properties::{time_attribute, window_bound};
use crate::plan::{
    Emit, Frame, NodeOp, Over, OverFunction, Plan, Rank, RankFunction, TimeAttribute,
};
use wellhead_base::{Error, Result, SqlState};

/// Adds the window functions as fields, and makes `results` read them.
pub(super) fn plan(
    plan: &mut Plan,
    at: Relation,
    results: &mut Results,
    cx: Context,
) -> Result<Relation> {
    let mut planner = OverPlanner { plan, at, results, cx };
    planner.project()?;
    for stage in planner.stages() {
        planner.add(&stage)?;
    }
    planner.results.windows.clear();
    Ok(Relation { derived: true, ..planner.at })
}

/// The other fields, if the key has a rank or a partition that the query does not select.
pub(crate) fn without_ranking_key(schema: &crate::Schema) -> Option<Vec<String>> {
    let is_generated = |name: &str| {
        let number = name.strip_prefix("_window").or(name.strip_prefix("_by"));
        number.is_some_and(|n| n.trim_end_matches('_').parse::<u32>().is_ok())
    };
    let key = schema.key_fields().iter().filter(|field| !is_generated(&field.name));
    let names: Vec<_> = key.chain(schema.value_fields()).map(|field| field.name.clone()).collect();
    (names.len() < schema.len()).then_some(names)
}

struct OverPlanner<'a> {
    plan: &'a mut Plan,
    at: Relation,
    results: &'a mut Results,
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

impl OverPlanner<'_> {
    /// Drops the columns that need not be stored, and copies the metadata that a store would lose.
    fn project(&mut self) -> Result<()> {
        let schema = self.at.schema.clone();
        let names = schema.value_fields().iter().map(|field| field.name.as_str());
        let time = (!self.at.table).then_some("_timestamp");
        let metadata = ORIGIN_COLUMNS.into_iter().chain(time).filter(|n| schema.index(n).is_none());
        let mut columns = Vec::new();
        for name in names.chain(metadata) {
            if self.results.reads(name) {
                let copy = schema.index(name).is_none().then(|| self.unused(format!("_row{name}")));
                let copy = copy.unwrap_or_else(|| name.to_owned());
                self.results.rename(name, &copy);
                columns.push((copy, col(name)));
            }
        }
        self.at.push(self.plan, NodeOp::Select { columns, keep: false })
    }

    fn stages(&self) -> Vec<Stage> {
        let calls = self.results.windows.clone();
        let limited = calls.iter().filter(|call| rank_function(call).is_some()).find_map(|call| {
            let bound = upper_bound(self.results.qualify.as_ref()?, &col(&call.placeholder))?;
            let limit = u32::try_from(bound.max(1)).ok()?;
            Some(Stage { calls: vec![call.clone()], limit: Some(limit) })
        });
        let mut stages: Vec<Stage> = limited.into_iter().collect();
        for call in calls {
            // A function that reads later rows must also see those beyond the limit.
            let reads_ahead = !call.is_streamable()
                || matches!(
                    call.function,
                    OverFunction::Aggregate { frame: Frame::Range { .. }, .. }
                );
            let fits = |stage: &&mut Stage| {
                stage.calls[0].has_window_of(&call) && !(reads_ahead && stage.limit.is_some())
            };
            match stages.iter_mut().find(fits) {
                Some(stage) if stage.calls[0].placeholder == call.placeholder => {}
                Some(stage) => stage.calls.push(call),
                None => stages.push(Stage { calls: vec![call], limit: None }),
            }
        }
        stages.sort_by_cached_key(|stage| {
            let in_order = matches!(self.strategy(stage), Ok(Strategy::InOrder(_)));
            (stage.limit.is_some(), !in_order)
        });
        stages
    }

    fn strategy(&self, stage: &Stage) -> Result<Strategy> {
        let window = &stage.calls[0];
        let streams =
            !self.at.table && !self.cx.bounded && stage.calls.iter().all(WindowCall::is_streamable);
        let (checked, at) = checked(self.plan, self.at.node)?;
        let nodes = &checked.nodes;
        let is_bound = |e: &Expr| matches!(e, Expr::Col(c) if window_bound(nodes, at, c).is_some());
        let first = window.order.first();
        let time = first.filter(|k| !k.descending).and_then(|k| time_attribute(nodes, at, &k.expr));
        Ok(if window.partition.iter().any(is_bound) {
            Strategy::Windowed
        } else if streams && (first.is_none() || time.is_some()) {
            Strategy::InOrder(time)
        } else {
            Strategy::Ranked
        })
    }

    fn add(&mut self, stage: &Stage) -> Result<()> {
        let window = &stage.calls[0];
        let strategy = self.strategy(stage)?;
        let revises = strategy == Strategy::Ranked && !self.at.table && stage.limit.is_none();
        if revises && self.cx.target == Some(Kind::Stream) {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "this OVER is not supported in a stream, because it revises earlier results: \
                 use a materialized view, order by the event time with a frame that ends at the \
                 current row, bound the rank with QUALIFY, or partition by window_start",
            ));
        }

        let by = self.partition_columns(&window.partition)?;
        let mut columns = Vec::new();
        for call in &stage.calls {
            let expr = col(&call.placeholder);
            let name = self.name_for(&expr, format!("_window{}", columns.len()));
            self.results.rename(&call.placeholder, &name);
            columns.push((name, call.function.clone()));
        }

        let (order, ttl_ms) = (window.order.clone(), self.cx.ttl_ms);
        let grace_ms = if self.at.table { 0 } else { self.at.grace_ms };
        let ranking = rank_function(window);
        let wants_table = self.cx.creates_table() && stage.limit.is_some();
        if let (Strategy::InOrder(time), false) = (strategy, wants_table) {
            let limit = stage.limit.filter(|_| ranking == Some(RankFunction::RowNumber));
            return self.add_over(Over { by, order, columns, limit, ttl_ms, grace_ms }, time);
        }

        // As in Flink, the rows of a window table function are ranked when their window closes.
        let emit_final = match (self.cx.emit, strategy == Strategy::Windowed) {
            (None, windowed) => windowed && !self.at.table,
            (Some(emit), windowed) => emit == Emit::Final && (windowed || !self.at.table),
        };
        columns
            .iter_mut()
            .zip(&stage.calls)
            .for_each(|(column, call)| column.1 = call.for_ranking());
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
                Expr::Col(name) if self.results.items.contains(&(name.clone(), e.clone())) => {
                    name.clone()
                }
                _ => self.name_for(e, format!("_by{}", by.len())),
            };
            if self.at.schema.index(&name).is_none() {
                let columns = vec![(name.clone(), e.clone())];
                self.at.push(self.plan, NodeOp::Select { columns, keep: true })?;
                self.results
                    .items
                    .iter_mut()
                    .filter(|i| i.0 == name)
                    .for_each(|item| item.1 = col(&name));
            }
            by.extend((!by.contains(&name)).then_some(name));
        }
        Ok(by)
    }

    /// The name under which the query selects an expression, if it is free. Otherwise a hidden one.
    fn name_for(&self, e: &Expr, hidden: String) -> String {
        let mut names = self.results.items.iter().filter(|item| item.1 == *e).map(|item| &item.0);
        let free = names.find(|name| self.at.schema.index(name).is_none());
        free.cloned().unwrap_or_else(|| self.unused(hidden))
    }

    fn unused(&self, name: String) -> String {
        unique(name, |n| {
            self.at.schema.index(n).is_some() || self.results.items.iter().any(|i| i.0 == n)
        })
    }
}

fn rank_function(call: &WindowCall) -> Option<RankFunction> {
    match call.function {
        OverFunction::RowNumber => Some(RankFunction::RowNumber),
        OverFunction::Rank => Some(RankFunction::Rank),
        OverFunction::DenseRank => Some(RankFunction::DenseRank),
        _ => None,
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
