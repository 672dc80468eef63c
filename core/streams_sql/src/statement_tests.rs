//! The operators that statements become, their refusals and limits, and views in the catalog.
//! `core/datafusion/tests/queries/clauses.txt` checks their rows in both engines.

use super::{Catalog, QueryResult, Session, run_json};
use crate::parse_one;
use crate::plan::{NodeOp, Plan};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

const SOURCES: &str = "
    CREATE TABLE s (k string, n int, at timestamp, tags list<string>,
        WATERMARK FOR at AS at - INTERVAL '2' SECOND) WITH ('connector' = 'kafka');
    CREATE STREAM u (k string KEY, n int, at timestamp, clock AS PROCTIME())
        WITH (timestamp = 'at');
    CREATE TABLE t (k string, n int, tags list<string>, PRIMARY KEY (k) NOT ENFORCED);
    CREATE TABLE minutes (window_start timestamp KEY, n int);
    CREATE VIEW ranked AS SELECT k, n, row_number() OVER (PARTITION BY k ORDER BY n) AS r FROM s;";

/// Lines of `statement | result`: its stateful operators, or `!` and a part of its refusal. `^`
/// marks the position that the refusal reports.
fn cases() -> Vec<(String, String)> {
    let text = include_str!("../../streams/vectors/statements.txt").replace("\n  ", " ");
    text.lines()
        .filter_map(|line| line.split_once(" | "))
        .map(|(a, b)| (a.into(), b.into()))
        .collect()
}

fn session() -> Session {
    let mut session = Session::new();
    session.run(SOURCES).unwrap();
    session
}

fn stateful_operators(plan: &Plan) -> String {
    let ms = |ms: Option<i64>| ms.map_or("-".to_owned(), |ms| ms.to_string());
    let words = plan.nodes.iter().filter_map(|node| {
        Some(match &node.op {
            NodeOp::Join(j) => format!("join({},{},{})", j.before_ms, j.after_ms, ms(j.grace_ms)),
            NodeOp::UnboundedJoin(j) => format!("unbounded({})", ms(j.ttl_ms)),
            NodeOp::Aggregate(a) if a.window.is_some() => {
                format!("window({},{:?})", a.grace_ms, a.emit)
            }
            NodeOp::Rank(r) => format!("rank({})", ms(r.limit.map(i64::from))),
            NodeOp::Over(o) => format!("over({})", ms(o.ttl_ms)),
            op @ (NodeOp::Aggregate(_) | NodeOp::ProcessingTime { column: None }) => {
                op.word().to_owned()
            }
            _ => return None,
        })
    });
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_statement_is_planned_or_refused_at_its_position() {
    let (before, mut wrong) = (session(), Vec::new());
    for (marked, want) in cases() {
        let (mut session, text) = (before.clone(), marked.replace('^', ""));
        let got = session.run(&text).map(|_| stateful_operators(session.plan()));
        let right = match (&got, want.strip_prefix('!')) {
            (Err(e), Some(part)) => {
                assert!(session.plan().nodes.is_empty(), "{text}");
                assert!(session.catalog().entries().eq(before.catalog().entries()), "{text}");
                let (why, at) = e.message().split_once("(line 1, column ").unwrap_or_default();
                let column = marked.find('^').unwrap_or(0) + 1;
                why.contains(part) && at.split([',', ')']).next() == Some(&column.to_string())
            }
            (Ok(got), None) => *got == want,
            _ => false,
        };
        if !right {
            wrong.push(format!("{marked}\n  {got:?}, expected {want}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_cross_product_gets_its_keys_from_where() {
    for rest in [
        "t b WHERE (a.n = b.n AND a.k > 'x') OR (b.k > 'y' AND b.n = a.n)",
        "t b WHERE NOT (a.n <> b.n OR a.k < b.k)",
        "t b, t c WHERE a.n = c.n AND b.n = c.n",
    ] {
        for first in ["t", "s"] {
            let mut session = session();
            session.run(&format!("SELECT count(*) FROM {first} a, {rest}")).unwrap();
            let checked = session.plan().check().unwrap();
            let mut joins = checked.nodes.iter().filter(|node| node.inputs.len() == 2);
            assert!(joins.all(|node| node.located != Some(0)), "{first} a, {rest}");
        }
    }
}

#[test]
fn mutated_statements_do_not_panic() {
    let spaced = |text: &str| {
        text.replace('^', "").replace('(', " ( ").replace(')', " ) ").replace(',', " , ")
    };
    let texts: Vec<String> = cases().iter().map(|(text, _)| spaced(text)).collect();
    let words: Vec<&str> = texts.iter().flat_map(|text| text.split_whitespace()).collect();
    let (session, mut draws) = (session(), 0u64);
    let mut below = |n: usize| {
        draws += 1;
        (wellhead_base::fnv::hash(&[&draws.to_le_bytes()]) >> 16) as usize % n
    };
    let rounds = wellhead_base::testing::rounds(1500);
    for text in texts.iter().cycle().take(rounds) {
        let mut mutant: Vec<&str> = text.split_whitespace().collect();
        let at = below(mutant.len());
        match below(4) {
            0 => drop(mutant.drain(at..mutant.len().min(at + 1 + below(6)))),
            1 => mutant.insert(at, words[below(words.len())]),
            2 => mutant[at] = mutant[below(mutant.len())],
            _ => mutant[at] = words[below(words.len())],
        }
        let mut session = session.clone();
        assert!(session.run(&mutant.join(" ")).is_ok() || session.plan().nodes.is_empty());
    }
}

#[test]
fn expansion_and_nesting_are_bounded() {
    let doubling = |i| format!("v{} AS (SELECT n FROM v{i} UNION ALL SELECT n FROM v{i})", i + 1);
    let chain = |i| format!("v{} AS (SELECT n FROM v{i})", i + 1);
    let steps: [(&dyn Fn(usize) -> String, _, _); 2] =
        [(&doubling, 12, "at most 200"), (&chain, 60, "more than 32 deep")];
    for (step, last, limit) in steps {
        let all: Vec<_> =
            ["v0 AS (SELECT n FROM s)".to_owned()].into_iter().chain((0..last).map(step)).collect();
        for script in [
            format!("WITH {} SELECT * FROM v{last}", all.join(", ")),
            format!("CREATE VIEW {}", all.join("; CREATE VIEW ")),
        ] {
            let e = session().run(&script).unwrap_err();
            assert!(e.message().contains(limit), "{e}");
        }
    }
    let nested = |open: &str, close: &str, n| {
        format!("SELECT * FROM {}s{}", open.repeat(n), close.repeat(n))
    };
    let joins: Vec<String> = (0..65).map(|i| format!("JOIN t t{i} USING (k)")).collect();
    let e = session().run(&format!("SELECT 1 FROM s {}", joins.join(" "))).unwrap_err();
    assert!(e.message().contains("at most 64 joins"), "{e}");
    session().run(&nested("(SELECT * FROM ", ")", 12)).unwrap();
    let e = session().run(&nested("(SELECT * FROM ", ")", 13)).unwrap_err();
    assert!(e.message().contains("nested more than 12 deep"), "{e}");
    let e = session().run(&nested("TUMBLE((SELECT * FROM ", "), at, '1s')", 500)).unwrap_err();
    assert!(e.message().contains("nested more than"), "{e}");
}

#[test]
fn definitions_survive_export_and_the_bindings() {
    let query = "SELECT r, clock FROM ranked JOIN u USING (k) WHERE r = 1";
    let mut want = session();
    want.run(query).unwrap();

    let (mut imported, mut plan, statement) =
        (Catalog::new(), Plan::default(), parse_one(query).unwrap());
    for name in ["ranked", "u", "s"] {
        imported.import(session().catalog().export(name).unwrap()).unwrap();
    }
    assert_eq!(Vec::from_iter(crate::reads(&imported, &statement)), ["ranked", "s", "u"]);
    imported.execute(&mut plan, &statement).unwrap();
    assert_eq!(plan, *want.plan());

    let run = |catalog: &str, text| -> serde_json::Value {
        run_json(r#"{"nodes":[]}"#, catalog, text).unwrap().parse().unwrap()
    };
    let second = run(&run("", SOURCES)["catalog"].to_string(), query);
    assert_eq!(Plan::from_json(&second["plan"].to_string()).unwrap(), *want.plan());
}

#[test]
fn a_view_is_described_replaced_and_dropped() {
    let script = "CREATE OR REPLACE VIEW ranked AS SELECT n * 1.5 AS x, k AS id FROM t;
        DROP STREAM s; DESCRIBE ranked; DROP VIEW ranked; DROP TABLE t";
    let columns = vec![("x".into(), "decimal(23,1)".into()), ("id".into(), "string KEY".into())];
    assert_eq!(session().run(script).unwrap()[2], QueryResult::Rows(columns));
}

/// The records of `out` as `key value`, for input of topic, key, value and timestamp.
fn output(script: &str, input: &[(&str, &str, &str, i64)]) -> Vec<String> {
    let mut session = session();
    session.run(script).unwrap();
    let mut driver = TestDriver::new(session.plan(), Functions::default()).unwrap();
    for (topic, key, value, time) in input {
        driver.pipe(topic, Some(key.as_bytes()), Some(value.as_bytes()), *time).unwrap();
    }
    driver.advance_time(1_000_000).unwrap();
    let text = |bytes: Option<Vec<u8>>| String::from_utf8(bytes.unwrap_or_default()).unwrap();
    driver
        .read_all("out")
        .into_iter()
        .map(|r| format!("{} {}", text(r.key), text(r.value)))
        .collect()
}

#[test]
fn results_have_the_expected_keys() {
    let input = [("u", "a", r#"{"n":7,"at":5}"#, 0)];
    for (select, want) in [
        ("k, n + 1 AS m FROM u PARTITION BY n + 1", r#"8 {"m":8,"k":"a"}"#),
        ("n AS k, k AS n FROM u PARTITION BY u.n", r#"7 {"k":7,"n":"a"}"#),
        ("b.k FROM u a JOIN u b ON a.k = left(b.k, 1)", r#"a {"k":"a"}"#),
        ("k FROM u PARTITION BY n", r#"7 {"n":7,"k":"a"}"#),
        ("k, n FROM u PARTITION BY NULL", r#" {"k":"a","n":7}"#),
        ("k, n FROM u UNION ALL SELECT k, n FROM u WHERE n < 0", r#"a {"k":"a","n":7}"#),
        ("k, n FROM u UNION ALL SELECT k, n FROM s", r#" {"k":"a","n":7}"#),
    ] {
        assert_eq!(output(&format!("CREATE STREAM out AS SELECT {select}"), &input), [want]);
    }
    let insert = "CREATE STREAM out (id int KEY, x float); INSERT INTO out SELECT n, n * 2 FROM u";
    assert_eq!(output(insert, &input), [r#"7 {"x":14.0}"#]);
}

#[test]
fn a_temporal_join_reads_the_version_of_the_event_time() {
    let script = "CREATE STREAM out AS SELECT t.n AS n
        FROM s JOIN t FOR SYSTEM_TIME AS OF s.at ON s.k = t.k";
    let input = [
        ("t", "a", r#"{"n":1}"#, 100),
        ("t", "a", r#"{"n":2}"#, 300),
        ("s", "", r#"{"k":"a","at":200}"#, 400),
    ];
    assert_eq!(output(script, &input), [r#"a {"k":"a","n":1}"#]);
}

#[test]
fn a_csv_result_is_read_and_inserted_into_in_its_own_layout() {
    let mut session = session();
    session.run("CREATE STREAM c WITH (format = 'csv') AS SELECT k, n FROM u").unwrap();
    // The node of a plain copy is the source of another topic.
    let mut copied = self::session();
    copied.run("CREATE TABLE c WITH (format = 'csv') AS SELECT * FROM t").unwrap();
    let loaded = Catalog::load(copied.plan(), vec![copied.catalog().find("c").unwrap().0.clone()]);
    assert!(loaded.unwrap().find("c").unwrap().0.repeats_key());
    let (mut catalog, mut plan) = (session.catalog().clone(), Plan::default());
    catalog.detach();
    let script = "CREATE STREAM out AS SELECT * FROM c; INSERT INTO c SELECT k, n FROM s";
    super::run(&mut catalog, &mut plan, script).unwrap();
    let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
    driver.pipe("s", None, Some(br#"{"k":"a","n":7,"at":5}"#), 5).unwrap();
    assert_eq!(driver.read_all("c")[0].value.as_deref().unwrap(), b"a,7");
    driver.pipe("c", Some(b"a"), Some(b"a,7"), 5).unwrap();
    assert_eq!(driver.read_all("out")[0].value.as_deref().unwrap(), br#"{"k":"a","n":7}"#);
}
