//! Chooses the rule version of a statement: the oldest that can plan it, so that an application
//! finds its stores again. A later one replaces a deficient plan if no state can be lost.
//!
//! | statement | gets version 2 although version 1 could plan it |
//! |---|---|
//! | a materialized view, or a query of a result that the releases with only version 1 refused | always |
//! | a new stored query | to remove a cross product or the lookup of a subquery in CREATE TABLE, and for a FULL JOIN of two aggregates |
//! | a query that reads only tables | to remove such a cross product or lookup, if the result keeps its key and columns |
//!
//! In the first two cases, a lookup below an aggregate also becomes a regular join.
//!
//! This choice is frozen, because it decides what a statement means: the kind of each join, and the
//! names and key of the result. What only makes a plan cheaper belongs in `optimizer`.

use super::queries::QueryPlanner;
use super::relation::{checked, upstream};
use super::{Context, Relation};
use crate::plan::{self, NodeKind, NodeOp, Plan, SourceKind};
use crate::{Catalog, Kind};
use wellhead_base::{Error, Result};
use wellhead_sql::plan::{Body, BoundQuery, Distinct};
use wellhead_sql::rules::{self, RuleVersion, SUBQUERY};

/// Adds the query's nodes to the plan. On error, the plan and the catalog are unchanged.
pub(crate) fn query(
    plan: &mut Plan,
    catalog: &mut Catalog,
    bound: &BoundQuery,
    cx: Context,
) -> Result<Relation> {
    let with = |version| Candidate::new(plan, catalog, bound, Context { version, ..cx });
    let released =
        (!cx.bounded && !cx.avoids_lookups).then(|| with(RuleVersion::V1).ok()).flatten();
    let is_new = cx.is_new || released.as_ref().is_none_or(|old| !old.is_released(cx));
    let mut chosen = match released.filter(|old| old.rows.table || !cx.creates_table()) {
        Some(old) if cx.is_new => with(RuleVersion::V2).unwrap_or(old),
        Some(old) if old.deficiencies == 0 => old,
        Some(old) => match with(RuleVersion::V2) {
            Ok(new) if new.replaces(&old) => new.with_columns_of(&old),
            _ => old,
        },
        None => with(RuleVersion::V2)?,
    };

    let lacks_key = is_new && cx.target == Some(Kind::Table) && chosen.rows.is_key(plan::ROW_ID);
    let keyed = lacks_key.then(|| rules::with_result_key(bound)).flatten();
    let bound = keyed.as_ref().unwrap_or(bound);
    if keyed.is_some() {
        let cx = Context { version: RuleVersion::V2, ..cx };
        chosen = Candidate::new(plan, catalog, bound, cx).unwrap_or(chosen);
    }

    if (catalog.plans_once || cx.is_new) && cx.target == Some(Kind::Table) && chosen.can_revise()? {
        let cx = Context { version: RuleVersion::V2, avoids_lookups: true, ..cx };
        if let Ok(new) = Candidate::new(plan, catalog, bound, cx)
            && new.lookups < chosen.lookups
            && new.rows.schema == chosen.rows.schema
        {
            chosen = new;
        }
    }

    if is_new {
        chosen.rows.is_new = true;
        chosen.rows.listed =
            Some(chosen.rows.columns().into_iter().map(|(_, field)| field).collect());
    }
    (*plan, *catalog) = (chosen.plan, chosen.catalog);
    Ok(chosen.rows)
}

struct Candidate {
    plan: Plan,
    catalog: Catalog,
    rows: Relation,
    /// The number of cross products, of a table's subqueries that are only looked up, and of full
    /// joins that have one key for two null groups.
    deficiencies: usize,
    /// All sources are tables, from which state can be rebuilt.
    reads_tables: bool,
    /// The number of stream-table joins that do not revise their results.
    lookups: usize,
}

impl Candidate {
    fn new(plan: &Plan, catalog: &Catalog, written: &BoundQuery, cx: Context) -> Result<Candidate> {
        let (mut plan, mut catalog, mut bound) = (plan.clone(), catalog.clone(), written.clone());
        rules::continuous(&mut bound, cx.version)?;
        catalog.rule_version = cx.version;
        let rows = QueryPlanner::new(&mut plan, &mut catalog, &bound).query(&bound.query, cx)?;

        let sorts = !written.query.order_by.is_empty()
            && written.query.limit.is_none()
            && !matches!(&written.query.body, Body::Select(s)
                if matches!(s.distinct, Distinct::On(_)));
        if sorts && !rows.table && !cx.nested && cx.target.is_none() {
            return Err(written.query.limit_position.annotate(&Error::invalid_arg(
                "ORDER BY is not supported in a continuous query whose result is a stream: add \
                 LIMIT for a Top-N, or sort in a query without EMIT",
            )));
        }

        let (checked, _) = checked(&plan, rows.node)?;
        let retracts = cx.target == Some(Kind::Table) && !rows.windowed;
        let is_grouped = |input: usize| {
            let mut nodes = checked.ancestors([input]).into_iter().map(|at| &checked.nodes[at]);
            nodes.any(|node| matches!(node.kind, NodeKind::Plan(NodeOp::Aggregate(_))))
        };
        let plans_once = catalog.plans_once;
        let deficient = checked.nodes.iter().filter(|node| match &node.kind {
            NodeKind::Plan(NodeOp::UnboundedJoin(_)) => node.located == Some(0),
            NodeKind::Plan(NodeOp::Join(join)) if retracts && join.prefix.starts_with(SUBQUERY) => {
                node.shape == plan::Kind::Stream && node.store.is_none()
            }
            NodeKind::Plan(NodeOp::Join(join)) if plans_once && join.how == plan::How::Outer => {
                node.shape == plan::Kind::Table && node.inputs.iter().all(|i| is_grouped(i.node))
            }
            _ => false,
        });

        let reads_tables = checked.sources().all(|(_, source)| source.kind == SourceKind::Table);
        let lookups = checked.nodes.iter().filter(|node| {
            matches!(node.kind, NodeKind::Plan(NodeOp::Join(_)))
                && node.shape == plan::Kind::Stream
                && node.store.is_none()
        });
        Ok(Candidate {
            plan,
            catalog,
            rows,
            lookups: lookups.count(),
            deficiencies: deficient.count(),
            reads_tables,
        })
    }

    /// Whether regular joins could replace its lookups: nothing depends on the time or the order of
    /// the stream's rows.
    fn can_revise(&self) -> Result<bool> {
        const ORDERED: [&str; 4] = ["first", "last", "collect", "string_agg"];
        if self.lookups == 0 {
            return Ok(false);
        }
        let plan = checked(&self.plan, self.rows.node)?.0.plan;
        let uses_time = plan.nodes.iter().any(|node| match &node.op {
            NodeOp::Aggregate(a) => {
                a.window.is_some()
                    || a.columns
                        .iter()
                        .any(|(_, g)| ORDERED.iter().any(|f| g.function.starts_with(f)))
            }
            op => matches!(op, NodeOp::Over(_) | NodeOp::ToTable | NodeOp::ProcessingTime { .. }),
        });
        let aggregates = plan.nodes.iter().any(|node| matches!(node.op, NodeOp::Aggregate(_)));
        Ok(aggregates && !uses_time && !plan.to_released().to_json().contains("\"_timestamp\""))
    }

    /// Whether release 0.3.0 ran the statement of this plan of version 1.
    fn is_released(&self, cx: Context) -> bool {
        (self.rows.table || !cx.creates_table())
            && !upstream(&self.plan, self.rows.node).0.has_new_operators()
    }

    /// Keeps the order of the replaced plan's columns, and hides the key columns that it lacked.
    fn with_columns_of(mut self, old: &Candidate) -> Candidate {
        if self.rows.schema != old.rows.schema {
            let mut listed: Vec<_> =
                old.rows.schema.fields().iter().map(|f| f.name.clone()).collect();
            listed.retain(|name| self.rows.schema.index(name).is_some());
            let selected = self.rows.columns().into_iter().map(|(_, field)| field);
            listed.extend(selected.filter(|field| old.rows.schema.index(field).is_none()));
            self.rows.listed = Some(listed);
        }
        self
    }

    fn replaces(&self, old: &Candidate) -> bool {
        let is_equivalent = old.reads_tables && self.rows.schema == old.rows.schema;
        self.deficiencies < old.deficiencies
            && self.rows.table == old.rows.table
            && (self.catalog.plans_once || is_equivalent)
    }
}
