//! The store names of statements, and the history that their plans need.

use crate::Session;
use crate::build::Builder;
use crate::expr::{Expr, Scalar, col};
use crate::plan::{NodeOp, Plan};

const UNION: &str = "SELECT n FROM a UNION ALL SELECT n FROM b";

fn plan(query: &str) -> Plan {
    let builder = Builder::new();
    let inputs = "CREATE TABLE a (k int KEY, n int); CREATE TABLE b (k string KEY, n int);
                  CREATE STREAM s (k int KEY, n int)";
    builder.sql(&format!("{inputs}; CREATE {query}")).unwrap();
    builder.plan().unwrap()
}

fn history(plan: &Plan) -> String {
    let plan = plan.check().unwrap();
    let history = plan.history_of(plan.leaves());
    plan.sources().filter(|(at, _)| history.contains(at)).map(|(_, s)| &*s.topic).collect()
}

#[test]
fn set_operations_need_only_the_current_rows_of_tables() {
    for (query, topics) in [
        (UNION, ""),
        ("SELECT n FROM a EXCEPT SELECT n FROM b", ""),
        ("SELECT n, count(*) AS c FROM a GROUP BY ROLLUP (n)", ""),
        ("SELECT k, _offset AS o FROM a", ""),
        ("SELECT n FROM a UNION ALL SELECT n FROM s", "s"),
    ] {
        assert_eq!(history(&plan(&format!("TABLE t AS {query}"))), topics, "{query}");
    }
    assert_eq!(history(&plan(&format!("TABLE t AS {UNION}")).with_released_rules()), "");
    assert_eq!(history(&plan(&format!("STREAM t AS {UNION}"))), "ab");
}

#[test]
fn keys_that_collide_or_change_make_earlier_records_count() {
    let replace = |from: Expr, to: Expr| {
        let mut plan = plan(&format!("TABLE t AS {UNION}"));
        let mut selected = plan.nodes.iter_mut().flat_map(|node| match &mut node.op {
            NodeOp::Select { columns, .. } => &mut columns[..],
            _ => &mut [],
        });
        selected.find(|(name, e)| name.starts_with("_new__") && *e == from).unwrap().1 = to;
        history(&plan)
    };
    let number = |n| Expr::Lit(Scalar::Int(n));
    assert_eq!(replace(number(1), number(0)), "ab");
    assert_eq!(replace(col("k"), col("n")), "a");
    assert_eq!(replace(col("k"), number(7)), "a");
}

#[test]
fn stored_names_and_descriptions_do_not_change() {
    for (key, text, store) in [
        ("k, TUMBLE('1s')", "k Tumbling { size_ms: 1000 }", "97288ae492"),
        ("k, HOP('2s', '1s')", "k Hopping { size_ms: 2000, advance_ms: 1000 }", "4931dd48d8"),
        ("k, SLIDING('3s')", "k Sliding { size_ms: 3000 }", "6bb48a3170"),
        ("k, SESSION('4s')", "k Session { gap_ms: 4000 }", "6bf0f60bb6"),
        // The standard library spells the floats.
        ("n * 1e21 + 1e-7 + 2.0", "group0 ", "daee7cb7bc"),
    ] {
        let mut session = Session::new();
        session.run("CREATE STREAM s (k int KEY, n float)").unwrap();
        session
            .run(&format!("CREATE TABLE t AS SELECT count(*) AS c FROM s GROUP BY {key}"))
            .unwrap();
        let plan = session.plan().check().unwrap().describe();
        assert!(plan.contains(&format!("aggregate by {text} <-")), "{plan}");
        assert!(plan.contains(&format!("store aggregate-{store}")), "{plan}");
    }
}
