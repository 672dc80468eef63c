//! Warnings about continuous queries whose result differs from that of the same one-off query.

use crate::Kind;
use crate::backend::{self, Context, Relation};
use crate::expr::{Expr, PROCTIME};
use crate::plan::{NodeOp, Plan, Sink, sink_columns};
use wellhead_sql::plan::{Body, BoundQuery, Distinct, arguments};

/// The binder's warnings, and those about the clock, lookups and ORDER BY.
pub(super) fn of_query(
    bound: &BoundQuery,
    plan: &Plan,
    rows: &Relation,
    cx: Context,
) -> Vec<String> {
    let (mut warnings, mut copy) = (bound.warnings.clone(), bound.clone());
    let is_maintained = rows.table && !rows.windowed || cx.target == Some(Kind::Table);

    let mut compares_clock = false;
    copy.query.visit_expressions(&mut |e| e.walk(&mut |part| compares_clock |= compares_now(part)));
    let (own, _) = backend::upstream(plan, rows.node);
    let samples_clock = own.nodes.iter().any(|n| matches!(n.op, NodeOp::ProcessingTime { .. }));
    if compares_clock && samples_clock && is_maintained && cx.target != Some(Kind::Stream) {
        warnings.push(
            "a comparison with now() is made once, when a row arrives, so no row leaves the result \
             as time passes. Create a materialized view through a connection, or compare with \
             now() where the result is read"
                .to_owned(),
        );
    }

    if looks_up_aggregate(&own) {
        warnings.push(
            "the join looks up an aggregate of the same query, whose changes the rows of a backlog \
             miss: store the aggregate as a query of its own"
                .to_owned(),
        );
    }

    let has_rank =
        matches!(&copy.query.body, Body::Select(s) if matches!(s.distinct, Distinct::On(_)));
    let sorts = !copy.query.order_by.is_empty() && copy.query.limit.is_none() && !has_rank;
    if sorts && cx.target.is_some() {
        warnings.push(
            "ORDER BY without LIMIT has no effect on a stored result: sort where it is read"
                .to_owned(),
        );
    }
    warnings
}

fn compares_now(e: &Expr) -> bool {
    let mut found = false;
    if ["=", "<", "<=", ">", ">=", "between"].iter().any(|name| arguments(e, name).is_some()) {
        e.walk(&mut |part| found |= arguments(part, PROCTIME).is_some());
    }
    found
}

/// Whether a stream looks up a table that an aggregate of the same plan computes. That emits its
/// rows at the end of a step, after the stream's rows of that step have been joined.
pub(super) fn looks_up_aggregate(plan: &Plan) -> bool {
    let is_table = |node| backend::output(plan, node).is_ok_and(|(_, is_table)| is_table);
    let mut aggregates = Vec::new();
    plan.nodes.iter().any(|node| {
        let has_aggregate = node.inputs.iter().any(|input| aggregates[*input]);
        aggregates.push(has_aggregate || matches!(node.op, NodeOp::Aggregate(_)));
        matches!((&node.op, &node.inputs[..]), (NodeOp::Join(_), &[left, right])
            if aggregates[right] && !is_table(left) && is_table(right))
    })
}

/// About the selected columns that a record has neither in its key nor in its value.
pub(super) fn unwritten_columns(name: &str, sink: &Sink, rows: &Relation) -> Option<String> {
    let (key, value) = sink_columns(sink, &rows.schema).ok()?;
    let is_written = |field: &str| {
        ["_timestamp", "_headers"].contains(&field)
            || rows.schema.index(field).is_none_or(|at| key.contains(&at) || value.contains(&at))
    };
    let fields = rows.columns().into_iter().map(|(_, field)| field);
    let omitted: Vec<String> = fields.filter(|field| !is_written(field)).collect();
    (!omitted.is_empty()).then(|| {
        format!(
            "{name} omits {}, because Wellhead reserves that name: give the column an alias",
            omitted.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::{Catalog, execute};
    use wellhead_sql::parse::{Grammar, parse_script};

    const SOURCES: &str = "CREATE STREAM o (cid string, _id int, n int, at timestamptz);
        CREATE TABLE c (id string KEY, city string);
        CREATE VIEW best AS SELECT cid, sum(n) AS n FROM o GROUP BY cid ORDER BY n DESC";

    fn warnings(statement: &str) -> Vec<String> {
        let (mut catalog, mut warnings) = (Catalog::new(), Vec::new());
        catalog.is_application = true;
        for parsed in
            parse_script(&format!("{SOURCES}; {statement}"), Grammar::Application).unwrap()
        {
            warnings = execute(&mut catalog, &parsed.statement).unwrap().warnings;
            catalog.detach();
        }
        warnings
    }

    #[test]
    fn a_result_that_differs_from_its_query_gets_one_warning() {
        let (view, stream) = ("CREATE MATERIALIZED VIEW r AS", "CREATE STREAM r AS");
        for (create, query, part) in [
            ("", "count(*) FROM o WHERE at > now() - INTERVAL '1 hour'", "now() is made once"),
            ("", "sum(n) FROM o WHERE CAST(at AS date) = current_date", "now() is made once"),
            (stream, "n FROM o WHERE at > now() - INTERVAL '1 hour'", ""),
            (view, "cid, max(PROCTIME()) AS seen FROM o GROUP BY cid", ""),
            (view, "n, city FROM o JOIN c FOR SYSTEM_TIME AS OF PROCTIME() ON cid = id", ""),
            (
                stream,
                "b.n FROM o JOIN best FOR SYSTEM_TIME AS OF PROCTIME() b USING (cid)",
                "an aggregate",
            ),
            (view, "* FROM best ORDER BY n DESC LIMIT 3", ""),
            (view, "id FROM c ORDER BY city", "no effect on a stored result"),
            (stream, "* FROM o", ""),
            (stream, "n, _offset FROM o", "r omits _offset,"),
            (stream, "n, _offset AS position FROM o", ""),
        ] {
            let found = warnings(&format!("{create} SELECT {query}"));
            assert_eq!(found.len(), usize::from(!part.is_empty()), "{query}: {found:?}");
            assert!(found.iter().all(|warning| warning.contains(part)), "{query}: {found:?}");
        }
    }

    #[test]
    fn a_definition_of_release_0_4_gets_its_time_zones_from_its_statement() {
        let (text, mut catalog) = ("CREATE STREAM s (a timestamptz, b timestamp)", Catalog::new());
        execute(&mut catalog, &crate::parse_one(text).unwrap()).unwrap();
        let mut old = catalog.export("s").unwrap();
        old.as_object_mut().unwrap().retain(|key, _| key != "instants" && key != "declaration");
        let mut new = old.clone();
        new["instants"] = ["a"].into();

        let restored = Catalog::restore_types(&old.to_string(), text).unwrap();
        assert_eq!(restored.parse::<serde_json::Value>().unwrap(), new);
        assert_eq!(Catalog::restore_types(&restored, text), None);
    }
}
