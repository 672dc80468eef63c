//! Statements that a program constructs or edits, and logical types in the catalog.

use super::{Item, Query, QueryPositions, Statement, parse_one};
use crate::expr::col;
use crate::plan::Emit;
use crate::plan::released::Plan;
use crate::{Catalog, QueryResult, Session, run_json};

const SOURCES: &str = "
    CREATE STREAM s (k string, n int, d date); CREATE STREAM u (k string, n int, d date);
    CREATE STREAM spans (t time, i interval, ms interval day to second, n int);";

fn session(script: &str) -> Session {
    let mut session = Session::new();
    session.run(&format!("{SOURCES} {script}")).unwrap_or_else(|e| panic!("{script}: {e}"));
    session
}

fn edited(text: &str, edit: fn(&mut Query)) -> wellhead_base::Result<Plan> {
    let Statement::Select(mut q) = parse_one(text)? else { panic!("{text} is no query") };
    edit(&mut q);
    let mut session = session("");
    session.execute(&Statement::Select(q)).map(|_| session.plan().clone())
}

#[test]
fn an_edited_query_has_the_plan_of_the_edited_text() {
    let same = |text, edit: fn(&mut Query), want| {
        assert_eq!(edited(text, edit).as_ref(), Ok(session(want).plan()), "{want}");
    };
    let text = "SELECT a.k, sum(b.n) FROM s a JOIN u b WITHIN '1s' ON a.k = b.k \
                GROUP BY 1, TUMBLE(PROCTIME(), '1s') HAVING count(*) > 1 EMIT FINAL";
    same(text, |q| q.places = QueryPositions::default(), text);
    same("SELECT n FROM s LIMIT 3", |q| q.limit = None, "SELECT n FROM s");
    same(
        "SELECT DISTINCT k FROM s -- all\nSTATE TTL '1s'",
        |q| {
            q.items.push(Item::Expr { expr: col("n"), name: None });
            (q.from.name, q.filter) = ("u".to_owned(), Some(col("n").gt(1)));
        },
        "SELECT DISTINCT k, n FROM u WHERE n > 1 STATE TTL '1s'",
    );
    same(
        "SELECT n FROM s WHERE d + INTERVAL '1' DAY > DATE '2024-01-01' - 1",
        |q| q.filter = q.filter.take().map(|e| e.and(col("n").gt(1))),
        "SELECT n FROM s WHERE d + INTERVAL '1' DAY > DATE '2024-01-01' - 1 AND n > 1",
    );
    same(
        "WITH x AS (SELECT n FROM u) SELECT n FROM s WHERE n IN (SELECT n FROM x)",
        |q| q.filter = q.filter.take().map(|e| e.and(col("n").gt(1))),
        "WITH x AS (SELECT n FROM u) SELECT n FROM s WHERE n IN (SELECT n FROM x) AND n > 1",
    );
    same(
        "SELECT count(*) FROM s WINDOW TUMBLING (SIZE 1 SECOND) WHERE n > 1",
        |q| (q.group_by, q.emit) = (vec![col("k")], Some(Emit::Final)),
        "SELECT count(*) FROM s WHERE n > 1 GROUP BY k, TUMBLE('1s') EMIT FINAL",
    );
    same(
        "SELECT n FROM s UNION ALL SELECT n FROM u EMIT CHANGES",
        |q| q.filter = Some(col("n").gt(1)),
        "SELECT * FROM (SELECT n FROM s UNION ALL SELECT n FROM u) WHERE n > 1",
    );
}

#[test]
fn an_edited_input_keeps_what_the_fields_omit() {
    let same = |text: &str, edit: fn(&mut Query), old, new| {
        let want = text.replace(old, new);
        assert_eq!(edited(text, edit).as_ref(), Ok(session(&want).plan()), "{want}");
    };
    for text in [
        "SELECT a.n FROM s a RIGHT JOIN (SELECT n FROM u) b TTL '1s' ON a.n < b.n",
        "SELECT e FROM s , UNNEST([n, 1]) t (e)",
        "SELECT n FROM TABLE(TUMBLE(TABLE s , DESCRIPTOR(_timestamp), INTERVAL '1' SECOND))",
    ] {
        same(text, |q| q.from.name = "u".to_owned(), " s ", " u ");
    }
    let join = "JOIN u b WITHIN '1s' ON a.k = b.k AND b.n > 1";
    let text = &format!("SELECT a.n FROM s a {join}");
    same(text, |q| q.joins[0].with.name = "s".to_owned(), " u ", " s ");
    same(text, |q| q.joins[0].within = Some((2000, 2000)), "1s", "2s");
    same(text, |q| q.joins[0].how = crate::plan::How::Left, "JOIN", "LEFT JOIN");
    same(text, |q| q.joins[0].on = vec![(col("a.n"), col("b.n"))], ".k", ".n");
    same(text, |q| q.joins.clear(), join, "");
    let add = |q: &mut Query| {
        q.joins.push(q.joins[0].clone());
        (q.joins[1].with.alias, q.joins[1].on[0].1) = (Some("c".to_owned()), col("c.k"));
    };
    same(text, add, "> 1", "> 1 JOIN u c WITHIN '1s' ON a.k = c.k");
}

#[test]
fn the_rules_of_sql_take_no_node_and_survive_a_name() {
    use crate::plan::JsonText;
    let mut plan = session("SELECT k, count(*) FROM s GROUP BY k").plan().clone();
    assert_eq!(plan.nodes.len(), 2);
    crate::plan::Plan::edit(&mut plan, |plan| plan.nodes[1].name = Some("counts".to_owned()));
    let checked = plan.check().unwrap();
    assert_eq!(
        crate::plan::Checked::from(&checked).rules(checked.of_plan[1]),
        crate::plan::Rules::Standard
    );
    assert_eq!(checked.nodes[checked.of_plan[1]].store.as_ref().unwrap().name, "counts");
    let stored = plan.to_json_text();
    assert!(stored.contains("requires_wellhead_0_4"));
    assert_eq!(Plan::from_json_text(&stored).unwrap(), plan);
}

#[test]
fn a_declaration_of_an_earlier_release_regains_its_dates() {
    let exported = |text| session(text).catalog().export("x").unwrap().to_string();
    let (text, old) = ("CREATE OR REPLACE STREAM x (d DATE)", "CREATE STREAM x (d timestamp)");
    assert_eq!(Catalog::restore_types(&exported(old), text), Some(exported(text)));
    assert_eq!(Catalog::restore_types(&exported(old), old), None);
}

#[test]
fn logical_types_survive_queries_export_and_the_bindings() {
    let script = "CREATE TABLE v AS SELECT max(d + 1) AS next FROM s GROUP BY d";
    let want = [("d", "date KEY"), ("next", "date")].map(|(n, ty)| (n.to_owned(), ty.to_owned()));
    let want = QueryResult::Rows(want.to_vec());
    let (mut detached, mut imported) = (session(script).catalog().clone(), Catalog::new());
    detached.detach();
    imported.import(detached.export("v").unwrap()).unwrap();
    let describe = parse_one("DESCRIBE v").unwrap();
    assert_eq!(imported.execute(&mut Plan::default(), &describe).unwrap(), want);

    let run = |plan: &str, catalog: &str, text: &str| -> serde_json::Value {
        run_json(plan, catalog, text).unwrap().parse().unwrap()
    };
    let first = run(r#"{"nodes":[]}"#, "", &format!("{SOURCES} {script}"));
    let second = run(&first["plan"].to_string(), &first["catalog"].to_string(), "DESCRIBE v");
    assert_eq!(second["answers"][0], serde_json::to_value(want).unwrap());

    let declaration = parse_one("CREATE STREAM x (d DATE)").unwrap();
    assert_eq!(format!("{declaration}"), "CREATE STREAM x (d date)");
    assert_eq!(format!("{declaration:#}"), "CREATE STREAM x (d timestamp)");
}

#[test]
fn a_materialized_view_of_a_stream_is_dropped_by_that_name() {
    let mut catalog = session("CREATE MATERIALIZED VIEW v AS SELECT n FROM s").catalog().clone();
    catalog.detach();
    assert_eq!(catalog.find("v").unwrap().1, crate::Kind::Stream);
    let mut run = |text| catalog.execute(&mut Plan::default(), &parse_one(text).unwrap());
    run("DROP MATERIALIZED VIEW v").unwrap();
    assert!(run("DROP MATERIALIZED VIEW u").unwrap_err().message().contains("DROP STREAM u"));
}

#[test]
fn an_inserted_date_loses_its_time_of_day() {
    let rows = [vec!["k".into(), 1.into(), "1970-01-02 10:00".into()]];
    let record = session("").catalog().encode_rows("s", None, &rows).unwrap().remove(0);
    assert_eq!(record.value.unwrap(), br#"{"k":"k","n":1,"d":86400000}"#);
}

#[test]
fn inserted_values_take_the_logical_types_of_their_columns() {
    let session = session("INSERT INTO spans SELECT k t, INTERVAL '1' DAY i, n ms, n FROM s");
    let insert = |row: &str| {
        let statement = parse_one(&format!("INSERT INTO spans VALUES ({row})")).unwrap();
        let Statement::Values { rows, .. } = statement else { panic!("VALUES") };
        match session.catalog().encode_rows("spans", None, &rows) {
            Ok(mut records) => String::from_utf8(records.remove(0).value.unwrap()).unwrap(),
            Err(e) => e.message().to_owned(),
        }
    };
    for (row, want) in [
        ("'09:30', INTERVAL '1' DAY, '2 seconds', 1", r#""t":"09:30:00","i":"1 day","ms":2000"#),
        ("NULL, CAST(NULL AS interval), 1, DATE '2024-01-31' - DATE '2024-01-01'", r#""n":30"#),
        ("'noon', NULL, NULL, 1", "is not a valid value for the column t"),
        ("NULL, NULL, NULL, coalesce(1 % 0, 1)", "is not a valid value for the column n"),
    ] {
        assert!(insert(row).contains(want), "{row}: {}", insert(row));
    }
}
