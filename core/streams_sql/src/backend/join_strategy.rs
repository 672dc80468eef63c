//! Chooses the operator of a join, and splits its condition into keys, time bounds and a residual.

use super::block::Block;
use super::relation::checked;
use super::scope::{Scope, stored_uuid, without_coalesce};
use super::{Relation, clock};
use crate::expr::{Expr, PROCTIME, call, case, col, lit};
use crate::plan::{How, Matches, NodeOp, Plan, TimeAttribute};
use crate::types::Schema;
use std::ops::Range;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{Join, JoinKind, Located, arguments, conjuncts};
use wellhead_sql::rules::{is_movable, null_safe_operands};

/// The join number `nth` of a query.
#[derive(Clone, Copy)]
pub(super) struct JoinClause<'a> {
    pub block: &'a Block<'a>,
    pub nth: usize,
    pub join: &'a Join,
    /// What remains of WHERE.
    pub filter: Option<&'a Located>,
}

impl JoinClause<'_> {
    /// The operator's kind. A filter follows it for the kinds that it lacks.
    pub fn how(self) -> How {
        match self.join.kind {
            JoinKind::Inner => How::Inner,
            JoinKind::Left | JoinKind::Semi | JoinKind::Anti => How::Left,
            JoinKind::Right | JoinKind::Full => How::Outer,
        }
    }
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
    /// A null matches a null.
    pub null_safe: bool,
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
        let join = self.clause.join;
        let name = &join.right.qualifier;
        let filters = self.filters(scope);
        self.split_condition(&filters, scope)?;

        let temporal = join.as_of.is_some()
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

        let cx = self.clause.block.cx;
        let is_timed = temporal || join.within.is_some();
        if is_timed {
            self.residual.extend(self.keys.extract_if(.., |k| k.null_safe).map(|k| k.written));
        }
        let must_store = join.nearest.is_some()
            || (join.kind == JoinKind::Semi && !temporal)
            || (!is_timed && join.on.iter().any(clock::is_followed))
            || self.keys.iter().any(|k| k.null_safe);
        if must_store && is_timed {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "WITHIN, a lookup or a global table is not supported in an ASOF or SEMI JOIN: join \
                 a stream or table, with any time bounds in ON",
            ));
        }

        let mut strategy = if temporal {
            self.temporal(plan, scope)?
        } else if must_store || (cx.bounded && !is_timed) {
            Strategy::Unbounded { ttl_ms: None }
        } else if streams {
            self.of_streams(plan, &filters, scope)?
        } else if join.ttl_ms.is_none() && self.can_look_up(plan)? && self.use_table_key() {
            Strategy::Lookup { grace_ms: join.grace_ms }
        } else {
            Strategy::Unbounded { ttl_ms: None }
        };

        if let Strategy::Unbounded { ttl_ms } = &mut strategy {
            *ttl_ms = join.ttl_ms.or(*ttl_ms).or(self.clause.block.cx.ttl_ms);
            // What WHERE removes need not be stored.
            self.left.filter(plan, &mut filters.clone(), scope)?;
            self.right.filter(plan, &mut filters.clone(), scope)?;
        } else if join.ttl_ms.is_some() {
            return Err(Error::invalid_arg(format!(
                "TTL is for a join without time bounds, which the join with {name} is not"
            )));
        }

        if matches!(strategy, Strategy::Unbounded { .. }) {
            self.demote_constant_keys();
            self.filter_sides(plan, scope)?;
        } else if join.kind == JoinKind::Inner {
            self.left.filter(plan, &mut self.residual, scope)?;
        }
        Ok(strategy)
    }

    /// Which matches a regular join emits. For ASOF JOIN, adds the compared values as fields.
    pub fn matches(&mut self, plan: &mut Plan, scope: &Scope<'_>) -> Result<Matches> {
        let join = self.clause.join;
        let Some(Expr::Call { name, args }) = &join.nearest else {
            let marks = matches!(join.kind, JoinKind::Semi | JoinKind::Anti);
            return Ok(if marks { Matches::Exists } else { Matches::All });
        };
        if !self.residual.is_empty() {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "ASOF JOIN is only supported with equalities and one inequality: move further \
                 conditions to WHERE or to a subquery",
            ));
        }
        Ok(Matches::AsOf {
            left: self.left.rows.add_field(plan, "_asof_left", scope.resolve(&args[0])?)?,
            right: self.right.rows.add_field(plan, "_asof_right", scope.resolve(&args[1])?)?,
            earlier: name.starts_with('>'),
            strict: !name.ends_with('='),
        })
    }

    fn demote_constant_keys(&mut self) {
        let constant =
            |k: &mut JoinKey| k.left.columns().is_empty() || k.right.columns().is_empty();
        self.residual.extend(self.keys.extract_if(.., constant).map(|k| k.written));
    }

    /// A side whose unmatched rows are dropped can be filtered first.
    fn filter_sides(&mut self, plan: &mut Plan, scope: &Scope<'_>) -> Result<()> {
        if self.clause.how() != How::Outer {
            self.right.filter(plan, &mut self.residual, scope)?;
        }
        if matches!(self.clause.join.kind, JoinKind::Inner | JoinKind::Right | JoinKind::Semi) {
            self.left.filter(plan, &mut self.residual, scope)?;
        }
        Ok(())
    }

    /// The conjuncts of WHERE that can be applied at this join too.
    fn filters(&self, scope: &Scope<'_>) -> Vec<Expr> {
        let JoinClause { block, nth, join, filter } = self.clause;
        if join.kind != JoinKind::Inner || join.nearest.is_some() || block.pads_left_side(nth) {
            return Vec::new();
        }
        let all = filter.into_iter().flat_map(|filter| conjuncts(&filter.expr));
        // A second clock filter would store the rows again.
        let repeatable = all.filter(|e| is_movable(e) && !clock::is_followed(e));
        repeatable.filter(|e| scope.reads_only(e, &scope.all())).cloned().collect()
    }

    fn split_condition(&mut self, filters: &[Expr], scope: &Scope<'_>) -> Result<()> {
        let mut on: Vec<&Expr> = self.clause.join.on.iter().filter(|e| **e != lit(true)).collect();
        on.sort_by_key(|e| arguments(e, "=").is_some());
        for e in on {
            let key = match (arguments(e, "="), null_safe_operands(e)) {
                (Some([a, b]), _) => self.key(a, b, scope)?,
                (_, Some([a, b])) => self.key(a, b, scope)?.map(|key| JoinKey {
                    null_safe: true,
                    written: e.clone(),
                    ..key
                }),
                _ => None,
            };
            match key {
                Some(key) => self.keys.push(key),
                None => self.residual.push(e.clone()),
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
        let reads = |e: &Expr, side| scope.reads_only(e, side);
        let (l, r) = match (reads(a, left) && reads(b, right), reads(b, left) && reads(a, right)) {
            (true, swapped) if !swapped || b.columns().is_empty() => (a, b),
            (false, true) => (b, a),
            _ => return Ok(None),
        };
        if clock::is_followed(l) || clock::is_followed(r) {
            return Ok(None);
        }
        let type_of = |e| scope.declared.type_of(e).ok();
        if type_of(l) != type_of(r) {
            return Ok(None);
        }
        let (left, right) = (scope.resolve(l)?, scope.resolve(r)?);
        Ok(Some(JoinKey { left, right, null_safe: false, written: l.clone().eq(r.clone()) }))
    }

    /// A join that can only be a lookup.
    fn temporal(&mut self, plan: &Plan, scope: &Scope<'_>) -> Result<Strategy> {
        let join = self.clause.join;
        let (name, global) = (&join.right.qualifier, self.right.rows.global);
        let key = key_of(&self.right.rows.schema);
        for pair in &mut self.keys {
            if let Some(stored) = stored_uuid(&pair.right).filter(|e| key.contains(e)) {
                pair.right = stored.clone();
            }
        }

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
        } else if self.clause.how() == How::Outer {
            return fail(format!("a lookup in the table {name} must be JOIN or LEFT JOIN"));
        } else if !self.use_table_key() {
            return fail(format!(
                "{name} is a table and must be joined by its whole key: {}",
                self.right.rows.schema
            ));
        }

        let Some(time) = &join.as_of else {
            return Ok(Strategy::Lookup { grace_ms: join.grace_ms });
        };
        let column = scope.column_of(time).filter(|column| self.left.columns.contains(column));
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
            let qualified =
                |c: usize| col(format!("{}.{}", scope.columns[c].stream, scope.columns[c].name));
            let time = column.map_or_else(|| scope.declared.named(time), qualified);
            fail(format!(
                "FOR SYSTEM_TIME AS OF {time} is not supported: use PROCTIME() without GRACE or, \
                 unless the table is global, the stream's event time"
            ))
        }
    }

    pub fn grace_ms(&self) -> i64 {
        self.clause.join.grace_ms.unwrap_or(self.left.rows.grace_ms.max(self.right.rows.grace_ms))
    }

    /// Whether a join of two tables by the right one's key gives the statement's result.
    fn can_look_up(&self, plan: &Plan) -> Result<bool> {
        let (left, right, how) = (&self.left.rows, &self.right.rows, self.clause.how());
        // A stream's rows must also meet the table's later rows.
        if !left.table || !right.table || left.schema.key_len() + right.schema.key_len() == 0 {
            return Ok(false);
        }
        // Equal keys with a null do not match, and would need two rows for one key.
        if how == How::Outer {
            return Ok(false);
        }
        let pairs = key_of(&left.schema).into_iter().zip(key_of(&right.schema));
        let matched = pairs.filter(|(l, r)| {
            self.keys.iter().any(|k| without_coalesce(&k.left) == l && k.right == *r)
        });
        let counts = [matched.count(), left.schema.key_len(), right.schema.key_len()];
        if self.clause.block.cx.avoids_foreign_keys && counts != [counts[0]; 3] {
            return Ok(false);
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
        let join = self.clause.join;
        if join.within.is_none() {
            self.demote_constant_keys();
        }
        self.filter_sides(plan, scope)?;

        let fits = |residual: &[Expr]| {
            !self.keys.is_empty() && (self.clause.how() == How::Inner || residual.is_empty())
        };
        if let Some((before_ms, after_ms)) = join.within {
            if fits(&self.residual) {
                return Ok(Strategy::Interval { before_ms, after_ms });
            }
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "WITHIN is not supported without an equality, or in an outer join with further \
                 conditions: write ON ... AND b.time BETWEEN a.time - ... AND a.time + ...",
            ));
        }

        let ranges = self.residual.iter().chain(filters).filter_map(|e| self.time_range(e, scope));
        let (low, high) =
            ranges.fold((i64::MIN, i64::MAX), |(low, high), r| (low.max(r.low), high.min(r.high)));
        let (before_ms, after_ms) = (low.saturating_neg().max(0), high.max(0));
        if before_ms.max(after_ms) > crate::plan::limits::WINDOW_MS_MAX {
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

    /// The interval join of release 0.3.0 matched a null with a null in a key of several columns.
    fn separate_null_keys(&mut self, plan: &mut Plan) -> Result<()> {
        let has_null = |side: fn(&JoinKey) -> &Expr| {
            call("or", self.keys.iter().map(|k| side(k).clone().is_null()))
        };
        let (left, right) = (has_null(|k| &k.left), has_null(|k| &k.right));
        if self.clause.how() != How::Outer {
            return self.right.rows.push(plan, NodeOp::Filter { when: right.not() });
        }
        // Both sides keep such rows, so a further key column tells them apart.
        let marker = |null: Expr, side: i64| case().when(null, side).otherwise(0);
        let field = self.right.rows.add_field(plan, "_null_key", marker(right, 2))?;
        self.keys.push(JoinKey {
            left: marker(left, 1),
            right: col(field),
            null_safe: false,
            written: true.into(),
        });
        Ok(())
    }
}

impl Side {
    /// Applies and removes the conditions that read only this side.
    fn filter(
        &mut self,
        plan: &mut Plan,
        conditions: &mut Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<()> {
        scope.filter(plan, &mut self.rows, &self.columns, conditions)
    }
}

pub(super) fn key_of(s: &Schema) -> Vec<Expr> {
    s.key_fields().iter().map(|f| col(&f.name)).collect()
}
