//! Validates rankings, OVER windows, unbounded joins and clock filters, and derives their output
//! schemas.

use super::Checker;
use super::joins::{check_key_types, joined_schema};
use crate::agg;
use crate::expr::{Expr, call, col};
use crate::limits::WINDOW_MS_MAX;
use crate::properties::{Lifetime, is_append_only, is_final, lifetime, time_attribute};
use crate::types::{Field, Schema, Type};
use crate::{
    CheckedNode, ClockFilter, Edge, Frame, How, Kind, Matches, NodeId, NodeKind, NodeOp, OrderBy,
    Over, OverFunction, POSITION, ROW_ID, Rank, Rules, TimeAttribute, UnboundedJoin,
};
use std::sync::Arc;
use wellhead_base::{Error, Result};

impl Checker<'_> {
    pub(super) fn rank(&mut self, id: NodeId, input: usize, rank: &Rank) -> Result<usize> {
        check_options(rank.limit, rank.ttl_ms, rank.grace_ms)?;
        let input = self.partition_by(id, input, &rank.by)?;
        let from = self.nodes[input].clone();
        check_order(&rank.order, &from.schema, is_append_only(&self.nodes, input))?;

        let mut fields = from.schema.key_fields().to_vec();
        let mut column = rank.column.as_ref().map(|name| Field::new(name, Type::Int));
        if !rank.is_single_row() {
            let position = Field::new(unused_name(POSITION, &from.schema), Type::Int);
            fields.push(column.take_if(|_| rank.rank_is_key()).unwrap_or(position));
        }
        let key = fields.len();
        fields.extend(from.schema.value_fields().iter().cloned().chain(column));

        for (name, function) in &rank.columns {
            if let OverFunction::Aggregate {
                frame: Frame::Range { preceding_ms: Some(_) }, ..
            } = function
            {
                return Err(range_needs_time());
            }
            check_function(function, &rank.order, &from.schema)?;
            fields.push(Field::new(name, function.result_type(&from.schema)?));
        }

        let at = self.add_relational(id, &[input], Schema::new(fields, key)?, Kind::Table);
        if let Some(Lifetime::Window { .. }) = lifetime(&self.nodes, at) {
            let emit_final = rank.emit_final || is_final(&self.nodes, input);
            self.nodes[at].kind = NodeKind::Plan(NodeOp::Rank(Rank { emit_final, ..rank.clone() }));
        } else if rank.emit_final {
            return Err(Error::invalid_arg(
                "emit final needs a window: partition by window_start or window_end of tumbling \
                 or hopping windows",
            ));
        } else if rank.limit.is_none()
            && from.shape == Kind::Stream
            && self.plan.rules(id) != Rules::Standard
        {
            return Err(Error::invalid_arg(
                "ranking a stream needs a limit, or a partition by window_start or window_end: \
                 otherwise each row could change all earlier results",
            ));
        }
        Ok(at)
    }

    pub(super) fn over(&mut self, id: NodeId, input: usize, over: &Over) -> Result<usize> {
        let from = self.nodes[input].clone();
        Self::require_stream(&from)?;
        check_options(over.limit, over.ttl_ms, over.grace_ms)?;
        check_order(&over.order, &from.schema, true)?;
        if let Some(first) = over.order.first()
            && (first.descending
                || time_attribute(&self.nodes, input, &first.expr) != Some(TimeAttribute::Event))
        {
            return Err(Error::invalid_arg(format!(
                "an OVER window on a stream must be ordered by ascending event time, not by {first}"
            )));
        }

        let mut fields = from.schema.fields().to_vec();
        for (name, function) in &over.columns {
            match function {
                OverFunction::Lag { offset: ..0, .. }
                | OverFunction::Aggregate { frame: Frame::Partition, .. } => {
                    return Err(Error::invalid_arg(
                        "LEAD and frames beyond the current row are not supported on a stream, \
                         whose later rows may never come: use LAG, or partition by a window",
                    ));
                }
                OverFunction::Aggregate {
                    frame: Frame::Range { preceding_ms: Some(ms) }, ..
                } => {
                    check_duration("a RANGE frame", *ms, 0)?;
                    over.order.first().ok_or_else(range_needs_time)?;
                }
                _ if !function.is_incremental() => {
                    return Err(Error::invalid_arg(format!(
                        "the window function \"{name}\" reads its whole partition: use a ranking"
                    )));
                }
                _ => {}
            }
            fields.push(Field::new(name, function.result_type(&from.schema)?));
        }

        let input = self.partition_by(id, input, &over.by)?;
        let schema = Schema::new(fields, from.schema.key_len())?;
        let at = self.add_relational(id, &[input], schema, Kind::Stream);
        if self.nodes[input].schema != from.schema {
            // The operator restores the original key.
            self.nodes[at].located = None;
        }
        Ok(at)
    }

    pub(super) fn unbounded_join(
        &mut self,
        id: NodeId,
        mut sides: [usize; 2],
        join: &UnboundedJoin,
    ) -> Result<usize> {
        check_options(None, join.ttl_ms, join.grace_ms)?;
        let [left, right] = sides.map(|side| self.nodes[side].clone());
        if right.shape == Kind::Global {
            return Err(Error::invalid_arg(
                "a global table can only be looked up by its key: declare it as a table",
            ));
        }
        let by = left.schema.key_len();
        if by > 0 || right.schema.key_len() > 0 {
            check_key_types(&left, &right)?;
        }

        if let Some(condition) = &join.condition {
            let pair = joined_schema(&left.schema, &right.schema, &join.prefix, false)?;
            check_stored(condition, &pair, false)?;
            let ty = condition.ty(&pair)?;
            if ty != Type::Bool {
                return Err(Error::invalid_arg(format!(
                    "a join needs a condition, but \"{condition}\" is of type {ty}"
                )));
            }
        }
        let matches = self.plan.nodes[id].join_rules.matches.clone();
        check_matches(&matches, join, [&left.schema, &right.schema])?;

        // One side stays in its partitions if it can, and the other adopts its key format.
        let stays = usize::from(left.located != Some(by) && right.located == Some(by));
        sides[stays] = self.ensure_partitioned(id, sides[stays], by)?;
        let (format, other) = (self.key_format(sides[stays]), sides[1 - stays]);
        if self.nodes[other].located != Some(by) || self.key_format(other) != format {
            sides[1 - stays] = self.repartition(id, other, by, None, Some(format))?;
        }

        let schema =
            joined_schema(&left.schema, &right.schema, &join.prefix, self.reads_sides(id))?;
        if join.how == How::Inner
            && matches == Matches::All
            && sides.iter().all(|side| is_append_only(&self.nodes, *side))
        {
            return Ok(self.add_relational(id, &sides, schema, Kind::Stream));
        }

        let mut fields = schema.fields().to_vec();
        fields.insert(by, Field::new(unused_name(ROW_ID, &schema), Type::String));
        Ok(self.add_relational(id, &sides, Schema::new(fields, by + 1)?, Kind::Table))
    }

    /// Its rows stay in their tasks, because a row's result depends on no other row.
    pub(super) fn clock_filter(
        &mut self,
        id: NodeId,
        input: usize,
        filter: &ClockFilter,
    ) -> Result<usize> {
        let (schema, shape) = (self.nodes[input].schema.clone(), self.nodes[input].shape);
        check_duration("the setback of a bound", filter.setback_ms.unwrap_or(0), 0)?;
        let value = OrderBy { expr: filter.value.clone(), descending: false, nulls_first: true };
        check_order(&[value], &schema, shape == Kind::Stream)?;
        let exempt = filter.exempt.as_ref().map(|e| e.ty(&schema)).transpose()?;
        if filter.value.ty(&schema)? != filter.bound.ty(&ClockFilter::clock_schema())?
            || exempt.is_some_and(|ty| ty != Type::Bool)
        {
            return Err(Error::invalid_arg(format!("the types of \"{filter}\" do not match")));
        }

        let (mut fields, mut key_len) = (schema.fields().to_vec(), schema.key_len());
        if shape == Kind::Stream {
            fields.insert(key_len, Field::new(unused_name(ROW_ID, &schema), Type::String));
            key_len += 1;
        }
        Ok(self.add_relational(id, &[input], Schema::new(fields, key_len)?, Kind::Table))
    }

    /// Makes `by` the key and repartitions by it. The columns of the old key become values.
    fn partition_by(&mut self, id: NodeId, mut input: usize, by: &[String]) -> Result<usize> {
        let old = self.nodes[input].schema.clone();
        if !old.key_fields().iter().map(|f| &f.name).eq(by) {
            let key = by.iter().map(|name| old.find(name).map(|_| (name.clone(), col(name))));
            input = self.select_key(id, input, &key.collect::<Result<Vec<_>>>()?)?;
            let mut fields = self.nodes[input].schema.key_fields().to_vec();
            fields.extend(old.fields().iter().filter(|f| !by.contains(&f.name)).cloned());
            self.nodes[input].schema = Schema::new(fields, by.len())?;
        }
        self.ensure_partitioned(id, input, by.len())
    }

    fn add_relational(
        &mut self,
        id: NodeId,
        inputs: &[usize],
        schema: Arc<Schema>,
        shape: Kind,
    ) -> usize {
        let op = self.plan.nodes[id].op.clone();
        // Expired entries get tombstones, so the changelog needs no retention.
        let store = Some(self.store(id, op.word(), None));
        self.add(CheckedNode {
            kind: NodeKind::Plan(op),
            inputs: inputs.iter().map(|node| Edge { node: *node, port: 0 }).collect(),
            schema,
            shape,
            located: self.nodes[inputs[0]].located,
            window: None,
            subtopology: 0,
            store,
            origin: id,
        })
    }
}

impl OverFunction {
    #[doc(hidden)]
    pub fn result_type(&self, input: &Schema) -> Result<Type> {
        self.expressions().into_iter().try_for_each(|e| check_stored(e, input, true))?;
        match self {
            OverFunction::RowNumber | OverFunction::Rank | OverFunction::DenseRank => Ok(Type::Int),
            OverFunction::Ntile { .. } => Ok(Type::Int),
            OverFunction::PercentRank | OverFunction::CumeDist => Ok(Type::Float),
            OverFunction::Framed { agg, .. } => agg::result_type(agg, input, true),
            OverFunction::NthValue { expr, .. } | OverFunction::Lag { expr, default: None, .. } => {
                expr.ty(input)
            }
            OverFunction::Lag { expr, default: Some(default), .. } => {
                call("coalesce", [expr.clone(), default.clone()]).ty(input)
            }
            OverFunction::Aggregate { agg, frame } => agg::result_type(agg, input, frame.slides()),
        }
    }
}

fn check_function(function: &OverFunction, order: &[OrderBy], input: &Schema) -> Result<()> {
    match function {
        OverFunction::Ntile { buckets: 0 } | OverFunction::NthValue { n: 0, .. } => {
            Err(Error::invalid_arg("ntile() and nth_value() need a number of at least 1"))
        }
        OverFunction::Framed { frame, .. } | OverFunction::NthValue { frame, .. } => {
            frame.values().try_for_each(|bound| match order {
                [key] => call("coalesce", [key.expr.clone(), bound.clone()]).ty(input).map(drop),
                _ => Err(Error::invalid_arg("RANGE with an offset needs exactly one sort key")),
            })
        }
        _ => Ok(()),
    }
}

fn check_matches(matches: &Matches, join: &UnboundedJoin, inputs: [&Schema; 2]) -> Result<()> {
    let fault = match matches {
        Matches::Exists if join.how != How::Left => "a mark join must be a left join",
        Matches::AsOf { left, right, .. } => {
            let ty =
                |side: usize, name| inputs[side].find(name).map(|at| &inputs[side].fields()[at].ty);
            if join.how == How::Outer || join.condition.is_some() || join.ttl_ms.is_some() {
                "an ASOF JOIN must be inner or left, with one inequality and no TTL"
            } else if ty(0, left)? != ty(1, right)? {
                "the inequality of an ASOF JOIN must compare values of one type: add a CAST"
            } else {
                return Ok(());
            }
        }
        _ => return Ok(()),
    };
    Err(Error::invalid_arg(fault))
}

fn check_options(limit: Option<u32>, ttl_ms: Option<i64>, grace_ms: i64) -> Result<()> {
    if limit == Some(0) {
        return Err(Error::invalid_arg("the limit must be at least 1: ranks begin at 1"));
    }
    check_duration("a state TTL", ttl_ms.unwrap_or(1), 1)?;
    check_duration("a grace period", grace_ms, 0)
}

fn check_duration(what: &str, ms: i64, min_ms: i64) -> Result<()> {
    if (min_ms..=WINDOW_MS_MAX).contains(&ms) {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "{what} must be {min_ms} to {WINDOW_MS_MAX} whole milliseconds"
    )))
}

fn check_order(order: &[OrderBy], input: &Schema, append_only: bool) -> Result<()> {
    for OrderBy { expr, .. } in order {
        // A retraction has the time of the change, and would not find its row.
        check_stored(expr, input, append_only)?;
        if let ty @ (Type::List(_) | Type::Map(..) | Type::Struct(_)) = expr.ty(input)? {
            return Err(Error::invalid_arg(format!(
                "\"{expr}\" is of type {ty}, which has no order: order by one of its elements"
            )));
        }
    }
    Ok(())
}

/// Rejects the metadata columns that a stored row no longer has.
fn check_stored(e: &Expr, input: &Schema, has_time: bool) -> Result<()> {
    let lost = |name: &&str| match *name {
        "_timestamp" | crate::headers::COLUMN => !has_time,
        name => ["_topic", "_partition", "_offset"].contains(&name),
    };
    match e.columns().into_iter().filter(|name| input.index(name).is_none()).find(lost) {
        Some(name) => Err(Error::invalid_arg(format!(
            "{name} is not available here: copy it to a column where the topic is read"
        ))),
        None => Ok(()),
    }
}

fn range_needs_time() -> Error {
    Error::invalid_arg("a RANGE frame with an interval needs a stream in time order: use ROWS")
}

fn unused_name(name: &str, schema: &Schema) -> String {
    if schema.index(name).is_none() {
        name.to_owned()
    } else {
        unused_name(&format!("{name}_"), schema)
    }
}
