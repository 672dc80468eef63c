//! Adds queries to the plan: CREATE ... AS, and the nodes of the relations that they read.

use super::columns::{self, WithRankingKeys};
use super::{Catalog, CatalogObject, Entry, pitfalls};
use crate::backend::{self, Context, Relation};
use crate::expr::{Expr, call, col};
use crate::format::Format;
use crate::logical_types::LogicalTypes;
use crate::options::OptionReader;
use crate::plan::{NodeId, NodeOp, Plan, Sink};
use crate::statement::reject_limit;
use crate::types::{Field, Type};
use crate::{Kind, Options};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_sql::plan::{Body, BoundQuery, ColumnId};
use wellhead_sql::syntax::{Query, option};
use wellhead_sql::typing::{SUM_TYPE, Typed, postgres};
use wellhead_sql::{Mode, SqlType, with_large_stack};

/// The rows of a query, and what SQL knows of their fields beyond the physical types.
pub(super) struct PlannedQuery {
    pub rows: Relation,
    pub types: LogicalTypes,
    pub instants: Vec<String>,
}

impl Catalog {
    pub(super) fn create_as(
        &mut self,
        plan: &mut Plan,
        kind: Kind,
        name: &str,
        with: &Options,
        q: &Query,
    ) -> Result<CatalogObject> {
        let registry = self.registry.clone();
        let mut o = OptionReader::new(with, registry.as_deref());
        let topic = o.text("topic")?.unwrap_or_else(|| name.to_owned());
        let format = o.value_format(&topic)?.unwrap_or(Format::Json).for_sink()?;
        let key_format = o.key_format(&topic)?.map(Format::for_sink).transpose()?;
        let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
        let grace_ms = o.duration("grace")?;
        let is_view = o.bool(option::MATERIALIZED)?.unwrap_or(false);
        let history_ms = o.history_ms(kind)?;
        o.suggest(self.query_options);
        o.finish()?;
        if !is_view {
            reject_limit(q)?;
        }

        let has_int_sums = !matches!(format, Format::Json | Format::Csv { .. });
        let cx =
            Context { grace_ms, target: Some(kind), is_view, has_int_sums, ..Context::default() };
        let PlannedQuery { rows: mut r, types, instants } = self.plan_query(plan, q, cx)?;
        let kind = if is_view && !r.table { Kind::Stream } else { kind };
        match (kind, r.table) {
            (Kind::Stream, true) => r.node = plan.push(NodeOp::ToStream, vec![r.node]),
            (Kind::Table, false) => {
                return Err(Error::invalid_arg(format!(
                    "{name} would be a stream: use CREATE STREAM, or GROUP BY the table's key"
                )));
            }
            _ => {}
        }

        let selected = r.columns();
        let is_selected = |name: &str| selected.iter().any(|(_, field)| field == name);
        let columns = plan.columns_for_sink(&format, &r.schema, &is_selected);
        let sink = Sink { topic, format, key_format, columns, key: None, partitions };
        plan.push_sink(sink.clone(), r.node, history_ms);
        plan.check()?;
        self.warnings.extend(pitfalls::unwritten_columns(name, &sink, &r));

        let entry = Entry {
            name: name.to_owned(),
            node: Some(r.node),
            source: None,
            sink: Some(sink),
            grace_ms: grace_ms.unwrap_or(r.grace_ms),
        };
        let time = self.time_of(plan, r.node).or(r.time);
        Ok(CatalogObject {
            time,
            types,
            instants,
            materialized: is_view,
            listed: r.listed,
            is_new: true,
            ..CatalogObject::new(entry, kind, r.schema)
        })
    }

    /// Adds a query to the plan, and its warnings to those of the statement.
    pub(super) fn plan_query(
        &mut self,
        plan: &mut Plan,
        q: &Query,
        cx: Context,
    ) -> Result<PlannedQuery> {
        assert!(q.annotations.postgres.is_some(), "a classic statement is never planned");
        let mut bound = self.bind(q, cx.has_int_sums || self.is_application)?;
        // The reader of any other query applies its LIMIT.
        if q.written_row_limit().is_some() && !cx.is_view {
            bound.query.limit = None;
        }
        let inputs = self.with_view_inputs(q.relations.iter().map(|r| &r.name));
        let is_postgres_view = |name: &String| {
            self.definition_of(name).is_some_and(|view| wellhead_sql::is_postgres(view.text))
        };
        // Each reader of a plain view decides what the clock means.
        if cx.describes && inputs.iter().any(is_postgres_view) {
            bound = backend::clock::freeze(&bound);
        }
        let clock = self.clock_use(&bound, cx);
        let mut rows = with_large_stack(|| self.plan_with_clock(plan, &bound, cx, clock))
            .map_err(|e| locate(q, bound.columns.name_in_error(&e)))?;
        if cx.target.is_some() {
            count_unstorable(plan, &mut rows)?;
        }
        self.warnings.extend(with_large_stack(|| Ok(pitfalls::of_query(&bound, plan, &rows, cx)))?);
        let (types, instants) =
            (columns::result_types(&bound, &rows), columns::result_instants(&bound, &rows));
        if self.is_application && !cx.describes {
            use_builder_types(plan, &mut rows)?;
        }
        Ok(PlannedQuery { rows, types, instants })
    }

    fn bind(&self, q: &Query, has_int_sums: bool) -> Result<BoundQuery> {
        let bind = || {
            let mut bound = wellhead_sql::bind(
                q,
                &WithRankingKeys { catalog: self, has_int_sums },
                Mode::Continuous,
            )?;
            if has_int_sums {
                select_int_sums(&mut bound);
            }
            wellhead_sql::rules::inherit_order(&mut bound, false);
            Ok(bound)
        };
        with_large_stack(bind).map_err(|e| locate(q, e))
    }

    /// A stream or table as a node of the plan.
    pub(crate) fn relation(&mut self, plan: &mut Plan, name: &str) -> Result<Relation> {
        let at = self.object(name)?;
        if self.objects[at].entry.node.is_none() {
            let CatalogObject { entry, types, .. } = Arc::make_mut(&mut self.objects[at]);
            let source = entry.source.clone().expect("what is made by a query has its node");
            let same =
                plan.nodes.iter().position(|n| matches!(&n.op, NodeOp::Source(s) if *s == source));
            let dates = columns::date_columns(&source, types);
            entry.node = Some(same.unwrap_or_else(|| plan.push_source(source, &dates)));
            self.newly_read.push(at);
        }
        let o = &self.objects[at];
        let rows = o.with_inserted_rows(plan)?;
        let node = plan.push_scan(rows);
        let schema =
            if o.entry.repeats_key() { backend::output(plan, node)?.0 } else { o.schema.clone() };
        Ok(Relation {
            table: o.kind != Kind::Stream,
            global: o.kind == Kind::GlobalTable,
            time: self.time_of(plan, node),
            grace_ms: o.entry.grace_ms,
            ..Relation::stream(node, schema)
        })
    }

    /// The event time column of a node's rows, if there is one.
    pub(super) fn time_of(&self, plan: &Plan, node: NodeId) -> Option<String> {
        let n = plan.nodes.get(node)?;
        let input = || n.inputs.first().and_then(|i| self.time_of(plan, *i));
        match &n.op {
            NodeOp::Source(s) => s
                .time
                .clone()
                .or_else(|| self.objects.iter().find(|o| o.entry.node == Some(node))?.time.clone()),
            NodeOp::Join(_) if backend::output(plan, *n.inputs.get(1)?).ok()?.1 => input(),
            NodeOp::Filter { .. }
            | NodeOp::Marker
            | NodeOp::Foreach { .. }
            | NodeOp::Repartition { .. }
            | NodeOp::ToStream
            | NodeOp::ToTable
            | NodeOp::Explode { .. } => input(),
            NodeOp::Select { columns, keep } => {
                let time = input()?;
                match columns.iter().find(|(_, e)| *e == Expr::Col(time.clone())) {
                    Some((name, _)) => Some(name.clone()),
                    None => (*keep && !columns.iter().any(|(n, _)| *n == time)).then_some(time),
                }
            }
            NodeOp::SelectKey { columns } => {
                let time = input()?;
                match columns.iter().find(|(_, e)| *e == Expr::Col(time.clone())) {
                    Some((name, _)) => Some(name.clone()),
                    None => Some(time),
                }
            }
            NodeOp::Merge => {
                let mut times = n.inputs.iter().map(|i| self.time_of(plan, *i));
                let first = times.next()??;
                times.all(|t| t.as_ref() == Some(&first)).then_some(first)
            }
            _ => None,
        }
    }
}

/// Makes an int of each item that is nothing but a sum of `bigint`.
fn select_int_sums(bound: &mut BoundQuery) {
    let Body::Select(select) = &mut bound.query.body else { return };
    for item in &mut select.items {
        if let Expr::Cast { expr: sum, .. } = &item.expr
            && bound.columns[item.id].ty == SUM_TYPE
            && ColumnId::of(sum).is_some_and(|id| bound.columns[id].ty == SqlType::Int)
        {
            item.expr = Expr::clone(sum);
            bound.columns[item.id].ty = SqlType::Int;
        }
    }
}

/// Removes the position from an error in a query that the user has not written.
fn locate(query: &Query, e: Error) -> Error {
    if query.annotations.is_generated { e.without_position() } else { e }
}

/// The builders of an application have timestamps in milliseconds, and decimals with one scale. A
/// key keeps its type, since rounding it could merge rows.
fn use_builder_types(plan: &mut Plan, rows: &mut Relation) -> Result<()> {
    let is_finer = |field: &&Field| matches!(field.ty, Type::Micros { .. } | Type::Numeric);
    let convert = |Field { name, ty }: &Field| {
        (name.clone(), postgres::to_engine(Typed::new(col(name), ty.into())).expr)
    };
    let columns: Vec<_> = rows.schema.value_fields().iter().filter(is_finer).map(convert).collect();
    if columns.is_empty() {
        Ok(())
    } else {
        rows.push(plan, NodeOp::Select { columns, keep: true })
    }
}

/// JSON stores NaN, the infinities and JSON's own null as null. They count as failed values.
fn count_unstorable(plan: &mut Plan, rows: &mut Relation) -> Result<()> {
    let checked = |field: &Field| {
        let function = match field.ty {
            Type::Float => "_pg_store_float",
            Type::Json => "_pg_store_json",
            _ => return None,
        };
        Some((field.name.clone(), call(function, [field.name.as_str().into(), col(&field.name)])))
    };
    let columns: Vec<_> =
        rows.schema.fields()[rows.schema.key_len()..].iter().filter_map(checked).collect();
    if columns.is_empty() {
        Ok(())
    } else {
        rows.push(plan, NodeOp::Select { columns, keep: true })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_table_without_a_key_keeps_its_time_column() {
        let fields = [crate::Field::new("ts", crate::Type::Timestamp)];
        let source =
            serde_json::json!({"topic": "t", "kind": "table", "fields": fields, "time": "ts"});
        let mut plan = crate::plan::Plan::default();
        let source = plan.push_source(serde_json::from_value(source).unwrap(), &[]);
        let scan = plan.push_scan(source);

        assert_ne!(scan, source);
        assert_eq!(crate::Catalog::default().time_of(&plan, scan).as_deref(), Some("ts"));
    }
}
