//! INSERT INTO ... SELECT, and how a program's queries see the inserted rows.
//!
//! A declared stream is read from its topic. A stream of CREATE ... AS is read from the node that
//! computes it, so its readers merge that node with the queries that insert into its topic.

use super::query::PlannedQuery;
use super::{Catalog, CatalogObject, QueryResult, article};
use crate::expr::{Expr, col};
use crate::logical_types::{LogicalTypes, type_of};
use crate::names::find;
use crate::plan::{NodeId, NodeOp, Plan, Sink};
use crate::statement::reject_limit;
use crate::types::{Field, Schema, Type};
use crate::{Kind, backend};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::SqlType;
use wellhead_sql::syntax::Query;
use wellhead_sql::typing::{self, Typed};

impl Catalog {
    pub(super) fn insert(
        &mut self,
        plan: &mut Plan,
        into: &str,
        query: &Query,
    ) -> Result<QueryResult> {
        reject_limit(query)?;
        let o = self.objects[self.object(into)?].clone();
        let Some(sink) = o.entry.sink.clone() else {
            return Err(Error::invalid_arg(format!(
                "cannot insert into {into}: it is computed by the application and has no topic"
            )));
        };
        if o.kind != Kind::Stream {
            return Err(Error::invalid_arg(format!(
                "{into} is {}; INSERT ... SELECT only writes to streams",
                article(o.kind)
            )));
        }
        self.check_has_no_rules(into)?;
        self.refuse_earlier_readers(&sink.topic, query)?;
        let has_int_sums = o
            .schema
            .fields()
            .iter()
            .all(|field| !matches!(field.ty, Type::Decimal { .. } | Type::Numeric));
        let cx = backend::Context {
            target: Some(Kind::Stream),
            has_int_sums,
            ..backend::Context::default()
        };
        let PlannedQuery { rows: mut r, types, .. } = self.plan_query(plan, query, cx)?;
        if r.table {
            r.node = plan.push(NodeOp::ToStream, vec![r.node]);
        }
        assign(plan, &mut r, &types, into, &o)?;
        let mut columns = names(o.schema.value_fields());
        if o.entry.repeats_key() {
            columns = names(o.schema.fields());
            let listed = sink.columns.as_deref().unwrap_or_default();
            columns.retain(|name| !name.starts_with('_') || listed.contains(name));
        }
        let key = (o.schema.key_len() > 0).then(|| names(o.schema.key_fields()));
        plan.push(NodeOp::Sink(Sink { columns: Some(columns), key, ..sink }), vec![r.node]);
        plan.check()?;
        if o.is_computed() {
            let at = self.object(into)?;
            Arc::make_mut(&mut self.objects[at]).entry.grace_ms = o.entry.grace_ms.max(r.grace_ms);
        }
        Ok(QueryResult::Done(format!("inserting into {into}")))
    }

    /// A node's inputs precede it, so an existing reader cannot be given another input.
    fn refuse_earlier_readers(&self, topic: &str, insert: &Query) -> Result<()> {
        for o in self.objects.iter().filter(|o| o.is_computed() && o.topic() == Some(topic)) {
            let name = o.entry.name.as_str();
            if o.queried
                || self.with_view_inputs(insert.relations.iter().map(|r| &r.name)).contains(name)
            {
                return Err(Error::invalid_arg(format!(
                    "a query of this program already reads {name} and would miss the inserted \
                     rows: put INSERT INTO before every query that reads {name}, or declare \
                     {name} with its columns and fill it by INSERT INTO alone"
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn mark_queried(&mut self, name: &str) {
        if let Some(at) = self.index_of(name).filter(|at| self.objects[*at].is_computed()) {
            Arc::make_mut(&mut self.objects[at]).queried = true;
        }
    }

    pub(crate) fn is_queried(&self, name: &str) -> bool {
        self.index_of(name).is_some_and(|at| self.objects[at].queried)
    }
}

impl CatalogObject {
    /// Whether queries read it from a node that fills its topic, and not from that topic.
    fn is_computed(&self) -> bool {
        let read_from = self.entry.source.as_ref().map(|s| s.topic.as_str());
        self.entry.node.is_some() && self.topic() != read_from
    }

    /// The node that has all of its rows.
    pub(super) fn with_inserted_rows(&self, plan: &mut Plan) -> Result<NodeId> {
        let node = self.entry.node.expect("an object that is read has a node");
        if self.kind != Kind::Stream || !self.is_computed() {
            return Ok(node);
        }
        let inserts = plan.nodes.iter().filter_map(|n| match &n.op {
            NodeOp::Sink(s) if Some(s.topic.as_str()) == self.topic() && s.columns.is_some() => {
                n.inputs.first().copied()
            }
            _ => None,
        });
        let mut inputs = vec![node];
        for insert in inserts.collect::<Vec<_>>() {
            inputs.push(self.conform(plan, insert)?);
        }
        Ok(if inputs.len() == 1 { node } else { plan.push(NodeOp::Merge, inputs) })
    }

    /// Gives inserted rows this stream's key and columns. The temporary names keep the rows' old
    /// key, and make the checker repartition: the sources need not be co-partitioned.
    fn conform(&self, plan: &mut Plan, mut node: NodeId) -> Result<NodeId> {
        let temporary = |f: &Field| format!("_inserted_{}", f.name);
        let restored =
            |fields: &[Field]| fields.iter().map(|f| (f.name.clone(), col(temporary(f)))).collect();
        let copies = self.schema.fields().iter().map(|f| (temporary(f), col(&f.name))).collect();
        for op in [
            NodeOp::Select { columns: copies, keep: false },
            NodeOp::SelectKey { columns: restored(self.schema.key_fields()) },
            NodeOp::Select { columns: restored(self.schema.value_fields()), keep: false },
        ] {
            node = plan.push(op, vec![node]);
        }
        if backend::output(plan, node).is_ok_and(|(schema, table)| schema == self.schema && !table)
        {
            return Ok(node);
        }
        Err(Error::invalid_arg(format!(
            "{} cannot be read: the program also writes rows with other columns to its topic",
            self.entry.name
        )))
    }
}

/// Gives a query's rows the columns of `target`: by name or, if names are missing, by position.
/// Numbers are converted as by an assignment.
fn assign(
    plan: &mut Plan,
    rows: &mut backend::Relation,
    types: &LogicalTypes,
    into: &str,
    object: &CatalogObject,
) -> Result<()> {
    let target = &object.schema;
    let selected: Vec<String> = rows.columns().into_iter().map(|(_, field)| field).collect();
    let index =
        |schema: &Schema, name: &str| find(name, schema.fields().iter().map(|f| f.name.as_str()));
    // A name in another position would be a mistake.
    let positional = selected.len() == target.len()
        && target.fields().iter().any(|f| index(&rows.schema, &f.name).is_none())
        && selected
            .iter()
            .enumerate()
            .all(|(i, name)| index(target, name).is_none_or(|at| at == i));

    let mut columns = Vec::new();
    for (i, f) in target.fields().iter().enumerate() {
        let name = if positional { &selected[i] } else { &f.name };
        let from = &rows.schema.fields()
            [index(&rows.schema, name).map_or_else(|| rows.schema.find(name), Ok)?];
        let to = type_of(&object.types, f);
        if type_of(types, from) != to
            && let Some(value) = to_temporal(&col(&from.name), &from.ty, &to)?
        {
            columns.push((f.name.clone(), value));
            continue;
        }

        let is_number = |ty: &Type| SqlType::from(ty).is_numeric();
        let converts = is_number(&from.ty)
            && is_number(&f.ty)
            && (f.ty != Type::Int || from.ty != Type::Float);
        if from.ty != f.ty && !converts {
            return Err(Error::sql(
                SqlState::DatatypeMismatch,
                format!(
                    "the column {} of {into} is {}, and the query gives {}",
                    f.name, f.ty, from.ty
                ),
            ));
        }
        let value = col(&from.name);
        columns
            .push((f.name.clone(), if from.ty == f.ty { value } else { value.cast(f.ty.clone()) }));
    }

    if columns.iter().all(|(name, value)| *value == col(name)) {
        return Ok(());
    }
    let (key, values) = columns.split_at(target.key_len());
    rows.reshape(plan, key, values)
}

/// Converts a value for a column of dates, times or intervals. A number is milliseconds.
fn to_temporal(e: &Expr, from: &Type, to: &SqlType) -> Result<Option<Expr>> {
    let from =
        if *from == Type::Int && *to != SqlType::Date { SqlType::Duration } else { from.into() };
    let applies =
        matches!(to, SqlType::Date | SqlType::Time | SqlType::Duration | SqlType::Interval)
            || matches!(to, SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval);
    applies.then(|| Ok(typing::cast(Typed::new(e.clone(), from), to)?.expr)).transpose()
}

fn names(fields: &[Field]) -> Vec<String> {
    fields.iter().map(|f| f.name.clone()).collect()
}
