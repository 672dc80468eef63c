//! Plans a one-off query for the streams engine, where DataFusion is not installed.

use super::{Catalog, CatalogObject};
use crate::backend::{self, Context, NO_INPUT};
use crate::expr::{Expr, PROCTIME, Scalar, call, col, lit};
use crate::plan::PastTable;
use crate::plan::limits::WINDOW_MS_MAX;
use crate::plan::{Emit, NodeId, NodeOp, Plan, SourceKind};
use crate::{Format, Schema, Type};
use crate::{Kind, OneOffQuery};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_sql::plan::{
    Body, BoundQuery, ColumnId, Distinct, Naming, SortKey, Source, arguments, rewrite,
};
use wellhead_sql::syntax::{Column, Statement};
use wellhead_sql::{Mode, SqlType, bind, rules, with_large_stack};

/// Separates the name of a table or topic from the number of its past version.
const AS_OF: &str = "__as_of_";

/// A plan whose final rows, once sorted, sliced and projected, are a one-off query's result.
#[non_exhaustive]
pub struct BoundedPlan {
    pub plan: Plan,
    pub node: NodeId,
    /// False if its only source is a placeholder without records.
    pub reads_topics: bool,
    pub past_tables: Vec<PastTable>,
    /// The name, type and field of each result column.
    pub columns: Vec<(String, SqlType, String)>,
    pub order_by: Vec<SortKey>,
    pub offset: u64,
    pub limit: Option<u64>,
    pub warnings: Vec<String>,
}

impl Catalog {
    /// Fails with `NOT_IMPLEMENTED` for a valid query that the streams engine cannot answer.
    #[doc(hidden)]
    pub fn plan_bounded(&self, query: &OneOffQuery, now_ms: i64) -> Result<BoundedPlan> {
        with_large_stack(|| {
            let mut bound = bind(&query.into(), self, Mode::OneOff)?;
            let now =
                |e: &Expr| arguments(e, PROCTIME).map(|_| Expr::Lit(Scalar::Timestamp(now_ms)));
            bound.query.visit_expressions(&mut |e| rewrite(e, &mut |part| now(part)));
            rules::choose_order(&mut bound);
            let mut catalog = self.clone();
            let past_tables = catalog.add_past_tables(&mut bound)?;
            let mut catalog = catalog.for_bounded_reads(rules::bounded(&mut bound))?;
            catalog.accept_unread_values(&bound);
            catalog.plan_unordered(&mut bound, past_tables).map_err(|e| {
                e.wrapped(Code::NOT_IMPLEMENTED, bound.columns.name_in_error(&e).to_string())
            })
        })
    }

    /// Gives each scan as of a time a table and a topic name of its own.
    fn add_past_tables(&mut self, bound: &mut BoundQuery) -> Result<Vec<PastTable>> {
        let (mut tables, mut topic_columns) = (Vec::new(), Vec::new());
        bound.query.visit_inputs(&mut |item| {
            topic_columns.extend(item.metadata.iter().filter(|m| m.0 == "_topic").map(|m| m.1));
            let Source::Scan(scan) = &mut item.source else { return Ok(()) };
            let Some(time_ms) = scan.as_of_ms()? else { return Ok(()) };
            let mut copy = CatalogObject::clone(&self.objects[self.object(&scan.name)?]);
            let Some(source) = &mut copy.entry.source else { return Ok(()) };
            let mut table = PastTable::new(source.clone(), time_ms);
            let suffix = format!("{AS_OF}{}", tables.len());
            let names = [&mut scan.name, &mut copy.entry.name, &mut source.topic, &mut table.alias];
            let sink = copy.entry.sink.as_mut().map(|sink| &mut sink.topic);
            names.into_iter().chain(sink).for_each(|name| name.push_str(&suffix));
            scan.as_of = None;
            tables.push(table);
            self.add(copy);
            Ok(())
        })?;
        let real_topic = &mut |e: &Expr| {
            ColumnId::of(e).filter(|id| !tables.is_empty() && topic_columns.contains(id))?;
            Some(call("split_part", [e.clone(), lit(AS_OF), lit(1)]))
        };
        bound.query.visit_expressions(&mut |e| rewrite(e, real_topic));
        Ok(tables)
    }

    /// A copy that can plan a query of constants.
    pub(super) fn with_placeholder_source(&self) -> Result<Catalog> {
        let mut catalog = self.clone();
        let placeholder = Statement::Create {
            kind: Kind::Stream,
            name: NO_INPUT.to_owned(),
            if_not_exists: false,
            columns: vec![Column::new("unused".to_owned(), SqlType::Int, false)],
            with: Vec::new(),
        };
        catalog.execute_in(&mut Plan::default(), &placeholder).map(|_| catalog)
    }

    /// As in a DataFusion scan, a JSON field that the query does not read may have any type.
    fn accept_unread_values(&mut self, bound: &BoundQuery) {
        let Ok(read) = rules::scanned_columns(bound.clone()) else { return };
        for CatalogObject { entry, schema, .. } in self.objects.iter_mut().map(Arc::make_mut) {
            let (Some(source), Some(read)) = (&mut entry.source, read.get(&entry.name)) else {
                continue;
            };
            if *source.format.declared() != Format::Json {
                continue;
            }
            let time = source.time_expr(schema);
            for (field, at) in source.fields.iter_mut().zip(source.key.len()..) {
                if !read.contains(&at) && time.iter().all(|e| !e.columns().contains(&*field.name)) {
                    field.ty = Type::Json;
                }
            }
            let fields = [&source.key[..], &source.fields].concat();
            *schema = Schema::new(fields, source.key.len()).expect("the names are unchanged");
        }
    }

    fn for_bounded_reads(&self, uses_time: bool) -> Result<Catalog> {
        let mut catalog = self.with_placeholder_source()?;
        for object in catalog.objects.iter_mut().map(Arc::make_mut) {
            let Some(source) = &mut object.entry.source else { continue };
            // A source drops the rows that lack their event time.
            source.time.take_if(|_| !uses_time);
            if source.kind == SourceKind::Global {
                (source.kind, object.kind) = (SourceKind::Table, Kind::Table);
            }
        }
        Ok(catalog)
    }

    fn plan_unordered(
        &mut self,
        bound: &mut BoundQuery,
        past_tables: Vec<PastTable>,
    ) -> Result<BoundedPlan> {
        let query = &mut bound.query;
        let (visible, mut order_by) = (query.output.clone(), query.order_by.clone());
        let (offset, limit) = (std::mem::take(&mut query.offset), query.limit.take());
        if let Body::Select(select) = &mut query.body {
            query.order_by.retain(|_| matches!(select.distinct, Distinct::On(_)));
            for item in select.items.iter_mut().filter(|item| item.naming == Naming::Hidden) {
                (item.naming, bound.columns[item.id].name) =
                    (Naming::Alias, format!("_sort{}", item.id.0));
                query.output.push(item.id);
            }
        }

        let (mut plan, grace_ms, emit) =
            (Plan::default(), Some(WINDOW_MS_MAX), Some(Emit::Changes));
        let cx = Context { bounded: true, nested: true, grace_ms, emit, ..Context::default() };
        let rows = backend::query(&mut plan, self, bound, cx)?;
        let mut operators = plan.nodes.iter().map(|node| &node.op);
        // Its last windows would never close.
        if operators.clone().any(|op| matches!(op, NodeOp::Aggregate(a) if a.emit == Emit::Final)) {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "a window over windows is not supported",
            ));
        }

        let field = |id: ColumnId| {
            let at = bound.query.output.iter().position(|column| *column == id);
            at.and_then(|at| rows.outputs[at].clone()).expect("a nested query has all its columns")
        };
        for key in &mut order_by {
            rewrite(&mut key.expr, &mut |e| ColumnId::of(e).map(|id| col(field(id))));
        }
        let column = |id| (bound.columns[id].name.clone(), bound.columns[id].ty.clone(), field(id));
        let columns = visible.into_iter().map(column).collect();

        let reads_topics =
            operators.any(|op| matches!(op, NodeOp::Source(s) if s.topic != NO_INPUT));
        let mut node = rows.node;
        if !reads_topics {
            // The caller looks the rows up, so they need a store.
            for op in [NodeOp::ToStream, NodeOp::ToTable] {
                node = plan.push_standard(op, vec![node]);
            }
        } else if !plan.follows_sql(node) {
            // A table keeps the row of its null key only for a reader in SQL.
            node = plan.push_standard(NodeOp::Filter { when: lit(true) }, vec![node]);
        }
        let warnings = bound.warnings.clone();
        Ok(BoundedPlan {
            plan,
            node,
            reads_topics,
            past_tables,
            columns,
            order_by,
            offset,
            limit,
            warnings,
        })
    }
}
