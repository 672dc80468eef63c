//! Finds the conditions that a topic scan can apply before it parses a value, and the offset
//! ranges that they imply. A scan without those gets the conditions of `skipping` instead. A
//! condition is copied down, and stays in its place too.

use super::Translator;
use crate::decode::EarlyFilter;
use crate::input::TopicScan;
use crate::scan::Range;
use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, col};
use wellhead_expr::failures::FailureScope;
use wellhead_sql::plan::{
    ColumnId, Distinct, FromItem, JoinKind, Query, Select, WindowTableKind, arguments, conjunction,
    conjuncts, is_volatile, rewrite,
};
use wellhead_streams::run::selection::KeySet;

/// A condition that grows beyond this many nodes by substitution is not pushed further.
const NODES_MAX: usize = 100_000;

/// The conditions on a block's joined rows. `pushed` reads its items, and its metadata by name.
pub fn conditions(query: &Query, select: &Select, mut pushed: Vec<Expr>) -> Vec<Expr> {
    let depends_on_other_rows = query.limit.is_some()
        || query.offset > 0
        || !select.windows.is_empty()
        || matches!(select.distinct, Distinct::On(_));
    if depends_on_other_rows {
        pushed.clear();
    }
    let items: Vec<_> = select.items.iter().map(|item| (item.id, item.expr.clone())).collect();
    let mut all = substitute(&pushed, &items);
    if let Some(group_by) = &select.group_by {
        let keys: Vec<_> = group_by.keys.iter().map(|key| (key.id, key.expr.clone())).collect();
        all = if group_by.sets.is_none() { substitute(&all, &keys) } else { Vec::new() };
    }
    all.extend(select.filter.iter().flat_map(|filter| conjuncts(&filter.expr)).cloned());
    let metadata = select.from.iter().flat_map(|first| &first.metadata);
    for (name, id) in metadata.filter(|(name, _)| select.joins.is_empty() || *name != "_timestamp")
    {
        let by_name = col(*name);
        all.iter_mut().for_each(|e| rewrite(e, &mut |part| (*part == by_name).then(|| id.expr())));
    }
    all
}

pub fn substitute(conditions: &[Expr], definitions: &[(ColumnId, Expr)]) -> Vec<Expr> {
    let one = |condition: &Expr| {
        let (mut e, mut nodes) = (condition.clone(), 0);
        rewrite(&mut e, &mut |part| {
            let id = ColumnId::of(part).filter(|_| nodes < NODES_MAX)?;
            let (_, definition) = definitions.iter().find(|(defined, _)| *defined == id)?;
            definition.walk(&mut |_| nodes += 1);
            Some(definition.clone())
        });
        (nodes < NODES_MAX).then_some(e)
    };
    conditions.iter().filter_map(one).collect()
}

/// The conditions on an item of FROM, as conditions on its query.
pub fn into_subquery(conditions: &[Expr], item: &FromItem, query: &Query) -> Vec<Expr> {
    let columns = item.columns.iter().copied().zip(query.output.iter().map(|id| id.expr()));
    let metadata = item.metadata.iter().map(|(name, id)| (*id, col(*name)));
    substitute(conditions, &columns.chain(metadata).collect::<Vec<_>>())
}

impl Translator<'_> {
    /// The conditions without which a row of the `nth` item of FROM cannot affect the result.
    pub fn conditions_of(&self, select: &Select, nth: usize, conditions: &[Expr]) -> Vec<Expr> {
        let item = select.inputs().nth(nth).expect("it is an item of the block");
        let own_join = nth.checked_sub(1).map(|at| &select.joins[at]);
        if select.joins.iter().any(|join| matches!(join.kind, JoinKind::Right | JoinKind::Full))
            || own_join.is_some_and(|join| join.nearest.is_some())
            || item.window.as_ref().is_some_and(|w| w.kind == WindowTableKind::Session)
        {
            return Vec::new();
        }
        let all: Vec<Expr> = match own_join {
            Some(join) if join.kind != JoinKind::Inner => join.on.clone(),
            _ => {
                let inner = select.joins.iter().filter(|join| join.kind == JoinKind::Inner);
                conditions.iter().chain(inner.flat_map(|join| &join.on)).cloned().collect()
            }
        };
        let is_own = |id| item.columns.contains(&id) || item.metadata.iter().any(|m| m.1 == id);
        // A condition on one side of a join key holds for the other.
        let equal_column = |e: &Expr| {
            let [a, b] = arguments(e, "=")? else { return None };
            let (a, b) = (ColumnId::of(a)?, ColumnId::of(b)?);
            let (own, other) = if is_own(a) { (a, b) } else { (b, a) };
            let ty = &self.columns[own].ty;
            let is_identical =
                *ty == self.columns[other].ty && matches!(ty.physical(), Type::Int | Type::String);
            (is_identical && is_own(own) && !is_own(other)).then(|| (other, own.expr()))
        };
        let keys: Vec<_> = all.iter().filter_map(equal_column).collect();
        let others: Vec<_> = all.into_iter().filter(|e| equal_column(e).is_none()).collect();
        let mut own = substitute(&others, &keys);
        own.retain(|e| {
            let columns = e.columns();
            let reads_item = columns.iter().all(|name| ColumnId::parse(name).is_some_and(is_own));
            reads_item && !is_volatile(e) && !columns.is_empty()
        });
        own
    }

    /// `fields` has the index of each column in the topic.
    pub fn push_into_scan(
        &self,
        scan: &mut TopicScan,
        fields: &[(ColumnId, usize)],
        mut conditions: Vec<Expr>,
    ) -> Result<()> {
        let topic = scan.topic.clone();
        let early = |id: ColumnId| {
            let (_, at) = fields.iter().find(|(column, _)| *column == id)?;
            topic.is_known_before_parsing(*at).then_some(*at)
        };
        let is_early = |e: &Expr| ColumnId::all_in(e).into_iter().all(|id| early(id).is_some());
        // Statistics describe all records of a chunk, and an early filter parses only some.
        if !conditions.iter().any(is_early) {
            Arc::make_mut(&mut scan.topic).time_conditions =
                self.time_conditions(&topic, fields, &conditions);
            return Ok(());
        }

        conditions.retain(is_early);
        for condition in &conditions {
            if let [id] = ColumnId::all_in(condition)[..]
                && let Some(at) = early(id).filter(|at| *at >= topic.declared())
                && let Some(intervals) = self.intervals(condition, id)
            {
                narrow(&mut scan.range, &topic.fields()[at].name, &intervals);
            }
        }
        let Some(all) = conjunction(conditions) else { return Ok(()) };
        if let Some((key, _)) = fields.iter().find(|(_, at)| *at == 0) {
            Arc::make_mut(&mut scan.topic).selection.keys =
                KeySet::of(&topic.source, &key.expr(), &all);
        }
        let columns = ColumnId::all_in(&all).into_iter().filter_map(early).collect();
        let test = self.compile(&all.cast(Type::Bool))?;
        let wanted = move |rows: &RecordBatch| {
            let scope = FailureScope::enter();
            let mask = test.eval(rows.columns())?.as_boolean().clone();
            // The query must see the rows whose values fail, to count them.
            Ok(if scope.take().is_empty() { mask } else { vec![true; mask.len()].into() })
        };
        scan.filter = Some(EarlyFilter { columns, wanted: Arc::new(wanted) });
        Ok(())
    }

    /// The closed intervals to which a condition confines its only column.
    pub fn intervals(&self, condition: &Expr, id: ColumnId) -> Option<Vec<(i64, i64)>> {
        let Expr::Call { name, args } = condition else { return None };
        if name == "or" {
            let parts: Option<Vec<_>> = args.iter().map(|e| self.intervals(e, id)).collect();
            return Some(parts?.concat());
        }
        let at = args.iter().position(|e| ColumnId::of(e) == Some(id))?;
        let number = |e: &Expr| {
            let is_whole =
                matches!(self.type_of(e), Ok(Type::Int | Type::Timestamp | Type::String));
            let e = Some(e.clone()).filter(|e| is_whole && e.columns().is_empty())?;
            let int = self.compile(&e.cast(self.columns[id].ty.physical()).cast(Type::Int)).ok()?;
            int.eval(&[]).ok()?.as_primitive::<Int64Type>().iter().next()?
        };
        let numbers: Vec<_> =
            args[..at].iter().chain(&args[at + 1..]).map(number).collect::<Option<_>>()?;
        Some(match (name.as_str(), at, &numbers[..]) {
            ("=", ..) | ("in", 0, _) => numbers.iter().map(|n| (*n, *n)).collect(),
            (">=", 0, [n]) | ("<=", 1, [n]) => vec![(*n, i64::MAX)],
            ("<=", 0, [n]) | (">=", 1, [n]) => vec![(i64::MIN, *n)],
            (">", 0, [n]) | ("<", 1, [n]) => vec![(n.saturating_add(1), i64::MAX)],
            ("<", 0, [n]) | (">", 1, [n]) => vec![(i64::MIN, n.saturating_sub(1))],
            ("between", 0, [low, high]) => vec![(*low, *high)],
            _ => return None,
        })
    }
}

fn narrow(range: &mut Range, column: &str, intervals: &[(i64, i64)]) {
    let low = intervals.iter().map(|(low, _)| *low).min().unwrap_or(i64::MIN);
    let high = intervals.iter().map(|(_, high)| *high).max().unwrap_or(i64::MAX);
    match column {
        "_offset" => {
            range.offsets = (range.offsets.0.max(low), range.offsets.1.min(high.saturating_add(1)));
        }
        // A time has no upper bound in a log: a later record may be older.
        "_timestamp" if low > 0 => range.since_ms = range.since_ms.max(Some(low)),
        "_partition" if intervals.iter().all(|(low, high)| low == high) => {
            let listed = intervals.iter().filter_map(|(n, _)| i32::try_from(*n).ok());
            let is_kept = |p: &i32| range.partitions.as_ref().is_none_or(|all| all.contains(p));
            range.partitions = Some(listed.filter(is_kept).collect());
        }
        _ => {}
    }
}
