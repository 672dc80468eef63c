//! Plans a query, and then makes that plan cheaper.
//!
//! An optimization keeps the result and its names, and a lookup stays a lookup. It may change
//! stores and internal topics, so an application records its [`OptimizerVersion`], and keeps it
//! through upgrades and edits. The output of a released version never changes: add a version
//! instead. An application's name is always the hash of its plan of version 0.
//!
//! Version 0 has no optimizations beyond the rewrite rules. It is for programs, which plan before
//! they connect. In version 1, a foreign-key join of tables below an aggregate becomes a regular
//! join, which filters and prunes both sides first, and repartitions once instead of twice.
//!
//! These are left alone:
//!
//! - A stream. An edit that reads another column continues its joins, also after their input has
//!   expired. That edit of an aggregate replays the sources anyway.
//! - Windows and interval joins. Their late rows become dead letters with all of their columns.
//! - A result that depends on the ids or the order of joined rows. Both follow from their hashes.

use super::queries::plan_query;
use super::relation::checked;
use super::{Context, OptimizerVersion, Relation};
use crate::plan::{self, Checked, NodeKind, NodeOp, Plan, SourceKind};
use crate::{Catalog, Kind};
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_sql::plan::BoundQuery;

/// Adds the query's nodes to the plan. On error, the plan and the catalog are unchanged.
pub(crate) fn query(
    plan: &mut Plan,
    catalog: &mut Catalog,
    bound: &BoundQuery,
    cx: Context,
) -> Result<Relation> {
    if catalog.optimizer < OptimizerVersion::CHEAPER_JOINS || cx.target != Some(Kind::Table) {
        return plan_query(plan, catalog, bound, cx);
    }
    let (mut new_plan, mut new_catalog) = (plan.clone(), catalog.clone());
    let rows = plan_query(plan, catalog, bound, cx)?;
    let may_optimize = rows.table
        && !has_windows(plan)
        && checked(plan, rows.node).is_ok_and(|(was, _)| may_replace_foreign_key_joins(&was));
    if !may_optimize {
        return Ok(rows);
    }

    // The planner derives names from the fields that it sees, so its result has to be compared.
    let cx = Context { avoids_foreign_keys: true, ..cx };
    if let Ok(new) = plan_query(&mut new_plan, &mut new_catalog, bound, cx)
        && (&new.schema, &new.outputs, &new.time) == (&rows.schema, &rows.outputs, &rows.time)
        && checked(&new_plan, new.node).is_ok()
    {
        (*plan, *catalog) = (new_plan, new_catalog);
        return Ok(Relation { node: new.node, ..rows });
    }
    Ok(rows)
}

fn has_windows(plan: &Plan) -> bool {
    plan.nodes.iter().any(|node| match &node.op {
        NodeOp::Aggregate(aggregate) => aggregate.window.is_some(),
        op => matches!(op, NodeOp::AssignWindows { .. }),
    })
}

fn may_replace_foreign_key_joins(plan: &Checked) -> bool {
    let is_join = |at: &usize| matches!(plan.nodes[*at].kind, NodeKind::ForeignResolve { .. });
    let joins: BTreeSet<usize> = (0..plan.nodes.len()).filter(is_join).collect();
    // Another set of columns rebuilds a regular join of tables, so that must need no history.
    let reads_tables = plan.sources().all(|(_, source)| source.kind == SourceKind::Table);
    !joins.is_empty() && reads_tables && end_in_commutative_aggregates(plan, joins)
}

/// Whether all rows of these nodes end in aggregates that depend on neither their ids nor their
/// order.
fn end_in_commutative_aggregates(plan: &Checked, mut reached: BTreeSet<usize>) -> bool {
    const COMMUTATIVE: [&str; 6] = ["count", "count_distinct", "sum", "mean", "min", "max"];
    for (at, node) in plan.nodes.iter().enumerate() {
        if !node.inputs.iter().any(|input| reached.contains(&input.node)) {
            continue;
        }
        let NodeKind::Plan(op) = &node.kind else {
            reached.insert(at);
            continue;
        };
        match op {
            NodeOp::Aggregate(aggregate)
                if node.schema.index(plan::ROW_ID).is_none()
                    && aggregate
                        .columns
                        .iter()
                        .all(|(_, a)| COMMUTATIVE.contains(&&*a.function)) => {}
            NodeOp::Filter { .. }
            | NodeOp::Select { .. }
            | NodeOp::SelectKey { .. }
            | NodeOp::Join(_)
            | NodeOp::UnboundedJoin(_) => drop(reached.insert(at)),
            _ => return false,
        }
    }
    reached.is_disjoint(&plan.leaves())
}

#[cfg(test)]
mod tests {
    use super::OptimizerVersion;
    use crate::nested_tests::values;
    use crate::plan::Plan;
    use crate::{Session, execute_optimized, parse_one};
    use std::collections::BTreeMap;
    use wellhead_base::env::Rng;
    use wellhead_streams_engine::driver::TestDriver;
    use wellhead_streams_engine::evolve::describe;
    use wellhead_streams_engine::ops::Functions;

    const SOURCES: &str = "CREATE STREAM o (cid string, n int, note string);
        CREATE TABLE c (id string KEY, city string); CREATE STREAM p (id string, city string);
        CREATE TABLE t (id string KEY, cid string, n int)";

    /// The plans of version 0 and of the newest version.
    fn plans(kind: &str, query: &str) -> [Plan; 2] {
        let mut session = Session::new();
        session.run(SOURCES).unwrap();
        let text = format!("CREATE {kind} out AS SELECT {query}");
        let create = parse_one(&text).unwrap();
        [OptimizerVersion::default(), OptimizerVersion::NEWEST].map(|version| {
            execute_optimized(&mut session.catalog().clone(), &create, version).unwrap().plan
        })
    }

    #[test]
    fn a_lookup_stays_a_lookup() {
        for join in ["JOIN", "LEFT JOIN"] {
            let query = format!(
                "city, sum(n) AS n FROM o {join} c FOR SYSTEM_TIME AS OF PROCTIME() ON cid = id
                 GROUP BY city"
            );
            let [plain, optimized] = plans("TABLE", &query);
            assert_eq!(plain, optimized);

            let mut driver = TestDriver::new(&optimized, Functions::default()).unwrap();
            for (city, n) in [("Oslo", 5), ("Rome", 10)] {
                let customer = format!(r#"{{"city":"{city}"}}"#);
                let order = format!(r#"{{"cid":"a","n":{n},"note":"x"}}"#);
                driver.pipe("c", Some(b"a"), Some(customer.as_bytes()), n).unwrap();
                driver.pipe("o", None, Some(order.as_bytes()), n + 1).unwrap();
            }
            let rows = values(&mut driver);
            assert_eq!([&rows[0]["n"], &rows[1]["n"]], [5, 10]);
        }
    }

    #[test]
    fn an_aggregate_stores_only_the_columns_that_it_reads_of_a_regular_join() {
        for join in ["JOIN", "LEFT JOIN"] {
            let query = format!("cid, sum(n) AS n FROM o {join} p ON cid = id GROUP BY cid");
            let [plain, optimized] = plans("TABLE", &query);
            assert_eq!(plain, optimized);
            let layouts = describe(&plain.check().unwrap());
            assert!(layouts.iter().all(|store| !store.to_string().contains("note")), "{query}");

            let mut driver = TestDriver::new(&plain, Functions::default()).unwrap();
            // Both pairs of rows are equal without their unread columns.
            for other in ["x", "y"] {
                let order = format!(r#"{{"cid":"a","n":5,"note":"{other}"}}"#);
                let place = format!(r#"{{"id":"a","city":"{other}"}}"#);
                driver.pipe("o", None, Some(order.as_bytes()), 1).unwrap();
                driver.pipe("p", None, Some(place.as_bytes()), 1).unwrap();
            }
            assert_eq!(values(&mut driver).as_array().unwrap().last().unwrap()["n"], 20);
        }
    }

    #[test]
    fn an_aggregate_of_a_foreign_key_join_has_the_same_rows_with_a_regular_join() {
        for (join, filter) in [("JOIN", "WHERE city <> '0'"), ("LEFT JOIN", "")] {
            let query =
                format!("city, sum(n) AS n FROM t {join} c ON cid = c.id {filter} GROUP BY 1");
            let plans = plans("MATERIALIZED VIEW", &query);
            let is_regular = plans.each_ref().map(|plan| plan.to_json().contains("unbounded_join"));
            assert_eq!(is_regular, [false, true], "{query}");

            let [plain, regular] = plans.map(|plan| {
                let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
                let (mut rng, mut rows, mut states) = (Rng::seeded(1), BTreeMap::new(), Vec::new());
                for time in 0..300 {
                    let [topic, key, other, n] = [2, 6, 7, 5].map(|n| rng.below(n));
                    let cid = if other == 6 { "null".to_owned() } else { format!("\"{other}\"") };
                    let row = format!(r#"{{"cid":{cid},"n":{n},"city":"{}"}}"#, other % 3);
                    let (topic, value) =
                        (["t", "c"][topic as usize], (n > 0).then_some(row.as_bytes()));
                    driver.pipe(topic, Some(key.to_string().as_bytes()), value, time).unwrap();
                    rows.extend(driver.read_all("out").into_iter().map(|r| (r.key, r.value)));
                    rows.retain(|_, value| value.is_some());
                    states.push(rows.clone());
                }
                (states, format!("{:?}", driver.dropped_records()))
            });
            assert!(plain.0.iter().any(|rows| rows.len() > 1));
            assert_eq!(plain, regular, "{query}");
        }
    }

    #[test]
    fn streams_windows_and_order_dependent_results_keep_their_foreign_key_joins() {
        for (kind, query) in [
            ("STREAM", "city, sum(n) FROM t JOIN c ON cid = c.id GROUP BY city"),
            ("MATERIALIZED VIEW", "t.id, city FROM t JOIN c ON cid = c.id"),
            ("TABLE", "city, collect(n) FROM t JOIN c ON cid = c.id GROUP BY city"),
            ("TABLE", "p.id, sum(n) FROM t JOIN p ON cid = p.id GROUP BY p.id"),
            ("TABLE", "city, sum(n) FROM o JOIN p WITHIN '1s' ON cid = id GROUP BY city"),
        ] {
            let [plain, optimized] = plans(kind, query);
            assert_eq!(plain, optimized, "{query}");
        }
    }
}
