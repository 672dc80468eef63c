//! Chooses the rule version of a statement: the oldest that can plan it, so that an application
//! finds its stores again. A later one replaces a deficient plan if no state can be lost.

use super::queries::QueryPlanner;
use super::relation::checked;
use super::{Context, Relation};
use crate::plan::{self, NodeKind, NodeOp, Plan, SourceKind};
use crate::sql::{Catalog, Kind};
use wellhead_base::{Error, Result};
use wellhead_sql::plan::{Body, BoundQuery, Distinct};
use wellhead_sql::rules::{self, RuleVersion, SUBQUERY};

/// Adds the query's nodes to the plan. On error, the plan and the catalog are unchanged.
pub(in crate::sql) fn query(
    plan: &mut Plan,
    catalog: &mut Catalog,
    bound: &BoundQuery,
    cx: Context,
) -> Result<Relation> {
    let with = |version| Candidate::new(plan, catalog, bound, Context { version, ..cx });
    let released = (!cx.bounded).then(|| with(RuleVersion::V1).ok()).flatten();
    let chosen = match released.filter(|old| old.rows.table || !cx.creates_table()) {
        Some(old) if old.deficiencies == 0 => old,
        Some(old) => with(RuleVersion::V2).ok().filter(|new| new.replaces(&old)).unwrap_or(old),
        None => with(RuleVersion::V2)?,
    };
    (*plan, *catalog) = (chosen.plan, chosen.catalog);
    Ok(chosen.rows)
}

struct Candidate {
    plan: Plan,
    catalog: Catalog,
    rows: Relation,
    /// The number of cross products, and of a table's subqueries that are only looked up.
    deficiencies: usize,
    /// All sources are tables, from which state can be rebuilt.
    reads_tables: bool,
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
        if sorts && !rows.table && !cx.nested {
            return Err(written.query.limit_position.annotate(&Error::invalid_arg(
                "ORDER BY is not supported in a continuous query whose result is a stream: add \
                 LIMIT for a Top-N, or sort in a query without EMIT",
            )));
        }
        let (checked, _) = checked(&plan, rows.node)?;
        let retracts = cx.target == Some(Kind::Table) && !rows.windowed;
        let deficient = checked.nodes.iter().filter(|node| match &node.kind {
            NodeKind::Plan(NodeOp::UnboundedJoin(_)) => node.located == Some(0),
            NodeKind::Plan(NodeOp::Join(join)) if retracts && join.prefix.starts_with(SUBQUERY) => {
                node.shape == plan::Kind::Stream && node.store.is_none()
            }
            _ => false,
        });
        let reads_tables = checked.sources().all(|(_, source)| source.kind == SourceKind::Table);
        Ok(Candidate { plan, catalog, rows, deficiencies: deficient.count(), reads_tables })
    }

    fn replaces(&self, old: &Candidate) -> bool {
        let is_equivalent = old.reads_tables && self.rows.schema == old.rows.schema;
        self.deficiencies < old.deficiencies
            && self.rows.table == old.rows.table
            && (self.catalog.plans_once || is_equivalent)
    }
}
