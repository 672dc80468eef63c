//! Chooses the operator of a join, and splits its condition into keys, time bounds and a residual.

use super::scope::{Demand, Scope, rewrite, unique, without_coalesce};
use super::{Block, Relation, checked};
use crate::expr::{Expr, Scalar, call, case, col};
use crate::plan::{How, NodeOp, Plan, TimeAttribute};
use crate::sql::extensions::{
    JoinKind, PROCTIME, TableRef, arguments, calls, conjunction, conjuncts,
};
use crate::types::Schema;
use std::ops::Range;
use wellhead_base::{Error, Result};

/// The join number `nth` of a query.
#[derive(Clone, Copy)]
pub(super) struct JoinClause<'a> {
    pub block: &'a Block,
    pub nth: usize,
    pub join: &'a crate::sql::Join,
    pub table: &'a TableRef,
}

/// An input of a join, and its columns in the scope.
pub(super) struct Side {
    pub rows: Relation,
    pub columns: Range<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    /// Looks up the right table by its key. With a grace period, as of the left row's event time.
    Lookup { grace_ms: Option<i64> },
    /// Two streams whose event times are close.
    Interval { before_ms: i64, after_ms: i64 },
    /// Stores both sides (Flink's regular join).
    Unbounded { ttl_ms: Option<i64> },
}

/// An equality between the sides.
pub(super) struct JoinKey {
    /// The operands, over the fields of their sides.
    pub left: Expr,
    pub right: Expr,
    written: Expr,
}

pub(super) struct JoinPlanner<'a> {
    pub clause: JoinClause<'a>,
    pub left: Side,
    pub right: Side,
    pub keys: Vec<JoinKey>,
    /// The conjuncts that neither the keys nor the time bounds enforce, as they are written.
    pub residual: Vec<Expr>,
}

impl JoinPlanner<'_> {
    pub fn choose(&mut self, plan: &mut Plan, scope: &Scope<'_>) -> Result<Strategy> {
        let JoinClause { join, table, .. } = self.clause;
        let name = join.with.qualifier();
        let filters = self.filters(scope);
        self.split_condition(&filters, scope)?;
        let temporal = table.as_of.is_some()
            || self.right.rows.global
            || (join.grace_ms.is_some() && self.right.rows.table && !self.left.rows.table);
        if temporal || join.within.is_some() {
            self.left.rows.stream_if_finalized(plan)?;
        }
        if join.within.is_some() {
            self.right.rows.stream_if_finalized(plan)?;
        }
        let streams = !self.left.rows.table && !self.right.rows.table;
        if join.within.is_some() && !streams {
            return Err(Error::invalid_arg(format!(
                "WITHIN is for two streams, and one side of the join with {name} is a table"
            )));
        }
        let mut strategy = if temporal {
            self.temporal(plan, scope)?
        } else if streams {
            self.of_streams(plan, &filters, scope)?
        } else if table.ttl_ms.is_none() && self.can_look_up(plan)? && self.use_table_key() {
            Strategy::Lookup { grace_ms: join.grace_ms }
        } else {
            Strategy::Unbounded { ttl_ms: None }
        };
        if let Strategy::Unbounded { ttl_ms } = &mut strategy {
            *ttl_ms = table.ttl_ms.or(*ttl_ms).or(self.clause.block.cx.ttl_ms);
            scope.demands.borrow_mut().insert(Demand::StandardNames);
            // What WHERE removes need not be stored.
            self.left.filter(plan, &mut filters.clone(), scope)?;
            self.right.filter(plan, &mut filters.clone(), scope)?;
        } else if table.ttl_ms.is_some() {
            return Err(Error::invalid_arg(format!(
                "TTL is for a join without time bounds, which the join with {name} is not"
            )));
        }
        Ok(strategy)
    }

    /// The conjuncts of WHERE that can be applied at this join too.
    fn filters(&self, scope: &Scope<'_>) -> Vec<Expr> {
        let JoinClause { block, nth, join, .. } = self.clause;
        if join.how != How::Inner || block.q.joins[nth..].iter().any(|j| j.how == How::Outer) {
            return Vec::new();
        }
        let all = block.q.filter.iter().flat_map(conjuncts);
        all.filter(|e| reads_only(e, &scope.all(), scope) && !calls(e, PROCTIME)).cloned().collect()
    }

    fn split_condition(&mut self, filters: &[Expr], scope: &Scope<'_>) -> Result<()> {
        let JoinClause { join, table, .. } = self.clause;
        self.residual.clone_from(&table.residual);
        for (a, b) in &join.on {
            match self.key(a, b, scope)? {
                Some(key) => self.keys.push(key),
                None => self.residual.push(a.clone().eq(b.clone())),
            }
        }
        if self.keys.is_empty() {
            for e in filters {
                if let Some([a, b]) = arguments(e, "=")
                    && !a.columns().is_empty()
                    && !b.columns().is_empty()
                {
                    self.keys.extend(self.key(a, b, scope)?);
                }
            }
        }
        Ok(())
    }

    /// None unless each operand reads one of the sides.
    fn key(&self, a: &Expr, b: &Expr, scope: &Scope<'_>) -> Result<Option<JoinKey>> {
        let (left, right) = (&self.left.columns, &self.right.columns);
        let reads = |e: &Expr, side| e.columns().iter().all(|c| scope.find(c, side).is_ok());
        let (l, r) = match (reads(a, left) && reads(b, right), reads(b, left) && reads(a, right)) {
            (true, swapped) if !swapped || b.columns().is_empty() => (a, b),
            (false, true) => (b, a),
            _ => return Ok(None),
        };
        // USING leaves the left column unqualified.
        let qualified = |e: &Expr, side| {
            rewrite(e, &mut |e| {
                let Expr::Col(name) = e else { return Ok(None) };
                Ok(scope
                    .find(name, side)?
                    .map(|c| col(format!("{}.{}", scope.columns[c].stream, scope.columns[c].name))))
            })
        };
        Ok(Some(JoinKey {
            left: scope.resolve_among(l, left)?,
            right: scope.resolve_among(r, right)?,
            written: qualified(l, left)?.eq(qualified(r, right)?),
        }))
    }

    /// A join that can only be a lookup.
    fn temporal(&mut self, plan: &Plan, scope: &Scope<'_>) -> Result<Strategy> {
        let JoinClause { join, table, .. } = self.clause;
        let (name, global) = (join.with.qualifier(), self.right.rows.global);
        let fail = |why: String| Err(Error::invalid_arg(why));
        if self.left.rows.table && global {
            return fail(format!(
                "only a stream can be joined with the global table {name}: declare it as a TABLE"
            ));
        } else if self.left.rows.table || !self.right.rows.table {
            return fail(format!(
                "FOR SYSTEM_TIME AS OF needs a stream on the left, and {name} to be a table with a \
                 PRIMARY KEY"
            ));
        } else if join.how == How::Outer {
            return fail(format!("a lookup in the table {name} must be JOIN or LEFT JOIN"));
        } else if !self.use_table_key() {
            return fail(format!(
                "{name} is a table and must be joined by its whole key: {}",
                self.right.rows.schema
            ));
        }
        let Some(time) = &table.as_of else {
            return Ok(Strategy::Lookup { grace_ms: join.grace_ms });
        };
        let column =
            if let Expr::Col(time) = time { scope.find(time, &self.left.columns)? } else { None };
        let is_event_time =
            column.map_or(*time == col("_timestamp"), |c| scope.columns[c].time_lag_ms == Some(0));
        let clocks = self.left.rows.time_fields(plan, TimeAttribute::Processing)?;
        let is_clock = arguments(time, PROCTIME).is_some()
            || clocks
                .iter()
                .flat_map(|f| scope.held_by(f, &self.left.columns))
                .any(|c| Some(c) == column);
        if is_clock && join.grace_ms.is_none() {
            Ok(Strategy::Lookup { grace_ms: None })
        } else if is_event_time && !global {
            Ok(Strategy::Lookup { grace_ms: Some(self.grace_ms()) })
        } else {
            fail(format!(
                "FOR SYSTEM_TIME AS OF {time} is not supported: use PROCTIME() without GRACE or, \
                 unless the table is global, the stream's event time"
            ))
        }
    }

    pub fn grace_ms(&self) -> i64 {
        self.clause.join.grace_ms.unwrap_or(self.left.rows.grace_ms.max(self.right.rows.grace_ms))
    }

    /// Whether a join by the right table's key gives the result that the statement means.
    fn can_look_up(&self, plan: &Plan) -> Result<bool> {
        let (left, right, how) = (&self.left.rows, &self.right.rows, self.clause.join.how);
        if !left.table || !right.table {
            // A stream's rows must also meet what a subquery computes after them.
            return Ok(right.table && !right.derived && how != How::Outer);
        }
        if how == How::Outer {
            let pairs = key_of(&left.schema).into_iter().zip(key_of(&right.schema));
            let matched = pairs.filter(|(l, r)| {
                self.keys.iter().any(|k| without_coalesce(&k.left) == l && k.right == *r)
            });
            let counts = [matched.count(), left.schema.key_len(), right.schema.key_len()];
            if !self.residual.is_empty() || counts != [self.keys.len(); 3] {
                return Ok(false);
            }
        }
        if !self.clause.block.reads_query() && !left.derived {
            return Ok(true);
        }
        // The table-table join keeps windows forever, and needs inputs that change one at a time.
        let mut topics = Vec::new();
        for side in [left, right] {
            let (checked, at) = checked(plan, side.node)?;
            let by_key = checked.nodes[at].located == Some(side.schema.key_len().max(1));
            let own: Vec<String> = checked.sources().map(|(_, s)| s.topic.clone()).collect();
            if side.windowed || !by_key || own.iter().any(|topic| topics.contains(topic)) {
                return Ok(false);
            }
            topics = own;
        }
        Ok(true)
    }

    /// Orders the keys as the right table does, if they cover its key. Others become residual.
    fn use_table_key(&mut self) -> bool {
        let key = key_of(&self.right.rows.schema);
        if !key.iter().all(|k| self.keys.iter().any(|pair| pair.right == *k)) {
            return false;
        }
        for (i, k) in key.iter().enumerate() {
            let at =
                self.keys.iter().position(|pair| pair.right == *k).expect("it was found above");
            self.keys.swap(i, at);
        }
        self.residual.extend(self.keys.drain(key.len()..).map(|pair| pair.written));
        true
    }

    fn of_streams(
        &mut self,
        plan: &mut Plan,
        filters: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Strategy> {
        let JoinClause { join, table, .. } = self.clause;
        if join.within.is_none() {
            let constant =
                |k: &mut JoinKey| k.left.columns().is_empty() || k.right.columns().is_empty();
            self.residual.extend(self.keys.extract_if(.., constant).map(|k| k.written));
        }
        // A side whose unmatched rows are dropped can be filtered first.
        if join.how != How::Outer {
            self.right.filter(plan, &mut self.residual, scope)?;
        }
        if join.how == How::Inner || table.kind == JoinKind::Right {
            self.left.filter(plan, &mut self.residual, scope)?;
        }
        let fits = |residual: &[Expr]| {
            !self.keys.is_empty() && (join.how == How::Inner || residual.is_empty())
        };
        if let Some((before_ms, after_ms)) = join.within {
            if fits(&self.residual) {
                return Ok(Strategy::Interval { before_ms, after_ms });
            }
            return Err(Error::invalid_arg(
                "WITHIN is not supported without an equality, or in an outer join with further \
                 conditions: write ON ... AND b.time BETWEEN a.time - ... AND a.time + ...",
            ));
        }
        let ranges = self.residual.iter().chain(filters).filter_map(|e| self.time_range(e, scope));
        let (low, high) =
            ranges.fold((i64::MIN, i64::MAX), |(low, high), r| (low.max(r.low), high.min(r.high)));
        let (before_ms, after_ms) = (low.saturating_neg().max(0), high.max(0));
        if before_ms.max(after_ms) > crate::limits::WINDOW_MS_MAX {
            return Ok(Strategy::Unbounded { ttl_ms: None });
        }
        let enforced = |e: &&Expr| {
            self.time_range(e, scope).is_some_and(|r| r.exact && r.low <= 0 && r.high >= 0)
        };
        let rest: Vec<Expr> = self.residual.iter().filter(|e| !enforced(e)).cloned().collect();
        if !fits(&rest) {
            return Ok(Strategy::Unbounded {
                ttl_ms: Some((before_ms.max(after_ms) + 1).saturating_add(self.grace_ms())),
            });
        }
        self.residual = rest;
        if self.keys.len() > 1 {
            self.separate_null_keys(plan)?;
        }
        Ok(Strategy::Interval { before_ms, after_ms })
    }

    /// The interval join would match a null with a null in a key of several columns.
    fn separate_null_keys(&mut self, plan: &mut Plan) -> Result<()> {
        let has_null = |side: fn(&JoinKey) -> &Expr| {
            call("or", self.keys.iter().map(|k| side(k).clone().is_null()))
        };
        let (left, right) = (has_null(|k| &k.left), has_null(|k| &k.right));
        if self.clause.join.how != How::Outer {
            return self.right.rows.push(plan, NodeOp::Filter { when: right.not() });
        }
        // Both sides keep such rows, so a further key column tells them apart.
        let marker = |null: Expr, side: i64| case().when(null, side).otherwise(0);
        let field = unique("_null_key".to_owned(), |n| self.right.rows.schema.index(n).is_some());
        self.right.rows.push(
            plan,
            NodeOp::Select { columns: vec![(field.clone(), marker(right, 2))], keep: true },
        )?;
        self.keys.push(JoinKey { left: marker(left, 1), right: col(field), written: true.into() });
        Ok(())
    }

    /// What a condition implies for the right row's event time minus the left row's.
    fn time_range(&self, e: &Expr, scope: &Scope<'_>) -> Option<TimeRange> {
        let Expr::Call { name, args } = e else { return None };
        let at_most = |a, b, margin_ms| self.at_most(a, b, margin_ms, scope);
        match (name.as_str(), &args[..]) {
            ("between", [e, low, high]) => {
                let (a, b) = (at_most(low, e, 0)?, at_most(e, high, 0)?);
                Some(TimeRange {
                    low: a.low.max(b.low),
                    high: a.high.min(b.high),
                    exact: a.exact && b.exact,
                })
            }
            ("<=", [a, b]) | (">=", [b, a]) => at_most(a, b, 0),
            ("<", [a, b]) | (">", [b, a]) => at_most(a, b, 1),
            _ => None,
        }
    }

    /// The range of `a + margin_ms <= b`.
    fn at_most(&self, a: &Expr, b: &Expr, margin_ms: i64, scope: &Scope<'_>) -> Option<TimeRange> {
        let (mut open, mut columns, mut constant) = (vec![(a, 1), (b, -1)], Vec::new(), margin_ms);
        while let Some((e, sign)) = open.pop() {
            match e {
                Expr::Lit(Scalar::Int(ms)) => {
                    constant = constant.checked_add(ms.checked_mul(sign)?)?;
                }
                Expr::Call { name, args } if args.len() == 2 && (name == "+" || name == "-") => {
                    open.extend([
                        (&args[0], sign),
                        (&args[1], if name == "+" { sign } else { -sign }),
                    ]);
                }
                column => columns.push((scope.column_of(column)?, sign)),
            }
        }
        columns.sort_unstable();
        let [(left, left_sign), (right, sign)] = columns[..] else { return None };
        let lag_ms = scope.columns[left].time_lag_ms?;
        let spans_sides = self.left.columns.contains(&left) && self.right.columns.contains(&right);
        if !spans_sides || left_sign == sign || scope.columns[right].time_lag_ms != Some(0) {
            return None;
        }
        let (low, high) = if sign > 0 {
            (i64::MIN, constant.checked_neg()?)
        } else {
            (constant.saturating_sub(lag_ms), i64::MAX)
        };
        Some(TimeRange { low, high, exact: lag_ms == 0 })
    }
}

/// Inclusive bounds in milliseconds.
struct TimeRange {
    low: i64,
    high: i64,
    /// The range also implies its condition.
    exact: bool,
}

impl Side {
    /// Applies and removes the conditions that read only this side.
    fn filter(
        &mut self,
        plan: &mut Plan,
        conditions: &mut Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<()> {
        let own = conditions
            .extract_if(.., |e| !e.columns().is_empty() && reads_only(e, &self.columns, scope));
        let Some(own) = conjunction(own.collect()) else { return Ok(()) };
        self.rows.push(plan, NodeOp::Filter { when: scope.resolve(&own)? })
    }
}

fn reads_only(e: &Expr, columns: &Range<usize>, scope: &Scope<'_>) -> bool {
    e.columns().iter().all(|c| scope.column_of(&col(*c)).is_some_and(|c| columns.contains(&c)))
}

pub(super) fn key_of(s: &Schema) -> Vec<Expr> {
    s.key_fields().iter().map(|f| col(&f.name)).collect()
}
