//! Plans the conditions of a result that follows the clock.
//!
//! [`follow`] marks the calls of `now()`. The rules move a marked call as they move a constant, and
//! [`filter`] makes a clock filter of each comparison with one. A call that is left over anywhere
//! else fails the plan's check.

use super::Relation;
use crate::expr::{Expr, PROCTIME, Scalar, call, col, lit};
use crate::plan::{ClockFilter, Comparison, NodeOp, Plan};
use crate::types::{Schema, Type};
use wellhead_base::Result;
use wellhead_expr::calendar::DAY_MS;
use wellhead_sql::plan::{Body, BoundQuery, Query, arguments, conjunction, conjuncts, rewrite};

/// A change of a zone's offset sets its local time back by less than this.
const ZONE_SETBACK_MS: i64 = 3 * 3_600_000;
/// One month before each of 28 to 31 March is 28 February.
const MONTH_SETBACK_MS: i64 = 4 * DAY_MS;

/// The functions that rise with one argument: its index, and their setback.
const RISING: [(&[&str], usize, i64); 5] = [
    (&["_pg_micros", "_pg_millis", "_pg_timestamp_text", "_pg_instant_text", "floor"], 0, 0),
    (&["_pg_date_bin"], 1, 0),
    (&["_pg_to_local", "_pg_to_instant"], 0, ZONE_SETBACK_MS),
    (&["date_trunc", "_pg_date_trunc"], 1, ZONE_SETBACK_MS),
    (&["_pg_add_interval"], 0, MONTH_SETBACK_MS),
];

/// The query with its calls of `now()` marked.
pub(crate) fn follow(bound: &BoundQuery) -> BoundQuery {
    with_clock(bound, &call(PROCTIME, [lit(true)]))
}

/// The query as it is at one moment.
pub(crate) fn freeze(bound: &BoundQuery) -> BoundQuery {
    with_clock(bound, &lit(Scalar::Timestamp(0)))
}

fn with_clock(bound: &BoundQuery, clock: &Expr) -> BoundQuery {
    let mut copy = bound.clone();
    copy.query.visit_expressions(&mut |e| *e = with_time(e, clock));
    restore_lookups(&mut copy.query, clock);
    copy
}

/// `FOR SYSTEM_TIME AS OF PROCTIME()` asks for a lookup, and keeps its call.
fn restore_lookups(query: &mut Query, clock: &Expr) {
    if let Body::Select(select) = &mut query.body {
        let times = select.joins.iter_mut().flat_map(|join| &mut join.as_of);
        times.filter(|time| *time == clock).for_each(|time| *time = call(PROCTIME, []));
    }
    query.children_mut().into_iter().for_each(|child| restore_lookups(child, clock));
}

fn with_time(e: &Expr, time: &Expr) -> Expr {
    let mut copy = e.clone();
    rewrite(&mut copy, &mut |part| arguments(part, PROCTIME).map(|_| time.clone()));
    copy
}

pub(super) fn is_followed(e: &Expr) -> bool {
    has_call(e, |args| !args.is_empty())
}

/// Whether it reads the time at which each row arrives.
pub(super) fn is_sampled(e: &Expr) -> bool {
    has_call(e, <[Expr]>::is_empty)
}

fn has_call(e: &Expr, is_wanted: fn(&[Expr]) -> bool) -> bool {
    let mut found = false;
    e.walk(&mut |part| found |= arguments(part, PROCTIME).is_some_and(is_wanted));
    found
}

/// Applies a condition, whose conjuncts may follow the clock.
pub(super) fn filter(plan: &mut Plan, rows: &mut Relation, when: Expr) -> Result<()> {
    if !is_followed(&when) {
        return rows.push(plan, NodeOp::Filter { when });
    }

    let (mut plain, mut timed) = (Vec::new(), Vec::new());
    for part in conjuncts(&when).into_iter().flat_map(without_between) {
        match clock_filter(&part, &rows.schema) {
            Some(filter) => timed.push(filter),
            None => plain.push(part),
        }
    }
    if let Some(when) = conjunction(plain) {
        rows.push(plan, NodeOp::Filter { when })?;
    }

    // Old rows are dropped before a second filter would store them.
    timed.sort_by_key(|filter| filter.comparison.passes_lower_values());
    for filter in timed {
        rows.push(plan, NodeOp::ClockFilter(filter))?;
    }
    (rows.time, rows.derived) = (None, true);
    rows.window_times.clear();
    Ok(())
}

fn without_between(e: &Expr) -> Vec<Expr> {
    match arguments(e, "between") {
        Some([value, low, high]) if is_followed(e) => {
            vec![
                call(">=", [value.clone(), low.clone()]),
                call("<=", [value.clone(), high.clone()]),
            ]
        }
        _ => vec![e.clone()],
    }
}

/// None unless the condition is one comparison with the clock, or that OR some others.
fn clock_filter(condition: &Expr, schema: &Schema) -> Option<ClockFilter> {
    let branches = disjuncts(condition).into_iter();
    let (timed, exempt): (Vec<&Expr>, Vec<&Expr>) = branches.partition(|e| is_followed(e));
    let [timed] = timed[..] else { return None };
    let (mut value, comparison, mut bound) = separated(timed)?;

    let type_of = |e: &Expr| with_time(e, &lit(Scalar::Timestamp(0))).ty(schema).ok();
    if type_of(&value)? != type_of(&bound)? {
        let common = type_of(&call("coalesce", [value.clone(), bound.clone()]))?;
        (value, bound) = (value.cast(common.clone()), bound.cast(common));
    }
    Some(ClockFilter {
        value,
        comparison,
        setback_ms: setback_ms(&bound),
        bound: with_time(&bound, &col(ClockFilter::NOW)),
        exempt: exempt.into_iter().cloned().reduce(|a, b| call("or", [a, b])),
    })
}

fn disjuncts(e: &Expr) -> Vec<&Expr> {
    arguments(e, "or").map_or_else(|| vec![e], |args| args.iter().flat_map(disjuncts).collect())
}

/// A comparison whose left side reads no clock, and whose right side reads no column.
fn separated(e: &Expr) -> Option<(Expr, Comparison, Expr)> {
    let (mut left, mut comparison, mut right) = operands(e)?;
    if is_followed(left) {
        (left, comparison, right) = (right, comparison.swapped(), left);
    }
    let is_bound = |e: &Expr| is_followed(e) && e.columns().is_empty();
    if is_followed(left) {
        return None;
    } else if is_bound(right) {
        return Some((left.clone(), comparison, right.clone()));
    }

    // An age, as in `now() - created < limit`, or the time that remains.
    match arguments(right, "-")? {
        [clock, time] if is_bound(clock) && !is_followed(time) => {
            Some((call("+", [time.clone(), left.clone()]), comparison, clock.clone()))
        }
        [time, clock] if is_bound(clock) && !is_followed(time) => {
            Some((call("-", [time.clone(), left.clone()]), comparison.swapped(), clock.clone()))
        }
        _ => None,
    }
}

fn operands(e: &Expr) -> Option<(&Expr, Comparison, &Expr)> {
    if let Some([negated]) = arguments(e, "not") {
        let (left, comparison, right) = operands(negated)?;
        let opposite = match comparison {
            Comparison::Less => Comparison::AtLeast,
            Comparison::AtMost => Comparison::Greater,
            Comparison::AtLeast => Comparison::Less,
            Comparison::Greater => Comparison::AtMost,
            Comparison::Equal => return None,
        };
        return Some((left, opposite, right));
    }
    Comparison::ALL.into_iter().find_map(|comparison| match arguments(e, comparison.symbol())? {
        [left, right] => Some((left, comparison, right)),
        _ => None,
    })
}

/// See [`ClockFilter::setback_ms`]. None for any function that is not known to rise with the clock.
fn setback_ms(bound: &Expr) -> Option<i64> {
    let (name, args) = match bound {
        Expr::Cast { expr, to } if *to != Type::String => return setback_ms(expr),
        Expr::Call { name, .. } if name == PROCTIME => return Some(0),
        Expr::Call { name, args } => (name.as_str(), &args[..]),
        _ => return None,
    };
    let mut timed = args.iter().enumerate().filter(|(_, arg)| is_followed(arg));
    let (Some((index, inner)), None) = (timed.next(), timed.next()) else { return None };

    let is_positive = |e: &Expr| match e {
        Expr::Lit(Scalar::Int(n)) => *n > 0,
        Expr::Lit(Scalar::Decimal(n)) => n.units() > 0,
        _ => false,
    };
    let own_ms = match (name, index, args) {
        ("+", ..) | ("-", 0, [_, _]) => 0,
        ("*" | "/" | "div", 0, [_, factor]) if is_positive(factor) => 0,
        ("_pg_extract", 1, [unit, ..]) if *unit == lit("epoch") => 0,
        _ => RISING.iter().find(|(names, at, _)| names.contains(&name) && *at == index)?.2,
    };
    Some(setback_ms(inner)? + own_ms)
}
