//! The causes and positions of syntax errors, and the bounds of the parser.

use crate::{Session, expr, is_complete, parse_one, plan};
use wellhead_base::Result;
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_sql::syntax::{Action, NewRows, Parsed, Statement};

fn parse(script: &str) -> Result<Vec<Parsed>> {
    parse_script(script, Grammar::Application)
}

/// The error of a script, over streams that have every column that these tests name.
fn refusal(text: &str) -> String {
    let mut session = Session::new();
    for name in ["a", "b", "orders"] {
        let columns = "x int, y int, at timestamp, who string, a string, b string";
        session.run(&format!("CREATE STREAM {name} ({columns})")).unwrap();
    }
    session.run(text).map_or_else(|e| e.message().to_owned(), |_| "accepted".to_owned())
}

#[test]
fn empty_statements_are_skipped() {
    assert_eq!(
        parse("; CREATE STREAM a (x int);; SELECT * FROM a; -- the end\n").unwrap().len(),
        2
    );
    assert!(parse("  -- nothing").unwrap().is_empty());
}

#[test]
fn syntax_errors_have_causes_and_positions() {
    let rows: &[(&str, &[&str])] = &[
        ("SELCT * FROM a", &["did you mean SELECT?", "line 1, column 1"]),
        ("SELECT * FORM a", &["expected FROM", "column 10", "\"FORM a\""]),
        ("SELECT * FROM", &["expected the name of a stream or table", "at the end"]),
        (
            "CREATE STREAM s AS SELECT * FROM 'a.csv'",
            &["a file is read by a SELECT without EMIT", "`wellhead load a.csv`", "column 34"],
        ),
        ("PRINT a", &["PRINT is not supported: SELECT * FROM name"]),
        ("SELECT * FROM a b c", &["expected the end of the statement", "\"c\""]),
        ("SELECT lowr(x) FROM a", &["did you mean lower?", "column 8"]),
        ("SELECT * FROM (SELECT 1)", &["expected FROM", "column 16"]),
        ("SELECT x FROM a ORDER BY x", &["ORDER BY is not supported in a continuous query"]),
        (
            "SELECT x FROM a WHERE x > 1 LIMIT y",
            &["LIMIT takes a whole number", "line 1, column 35"],
        ),
        ("INSERT INTO s VALUES (1)", &["VALUES needs a connection", "column 15"]),
        ("INSERT INTO s (a) SELECT a FROM t", &["name them there with AS"]),
        ("EXPLAIN DROP TABLE t", &["expected SELECT"]),
        ("SELECT x FROM a WHERE count(*) > 1", &["count() is an aggregate", "HAVING"]),
        ("SELECT sum(max(x)) FROM a", &["max(x) is an aggregate inside"]),
        ("SELECT sum(x, y) FROM a", &["sum takes 1 argument(s), not 2"]),
        ("SELECT median(DISTINCT x) FROM a", &["DISTINCT is only supported with count"]),
        ("SELECT sum(*) FROM a", &["* is not a valid argument of sum"]),
        ("SELECT quantile(x, y) FROM a", &["constant from 0 to 1"]),
        ("SELECT x FROM a GROUP BY x, TUMBLE('10')", &["takes a duration", "column 36"]),
        ("SELECT x FROM a GROUP BY x, TUMBLE('10 fortnights')", &["\"fortnights\" is not a unit"]),
        ("SELECT x FROM a GROUP BY x, HOP('10s')", &["two lengths"]),
        ("SELECT x FROM a GROUP BY x, TUMBLE('1s'), HOP('2s', '1s')", &["one window"]),
        ("SELECT x FROM a GROUP BY x EMIT LATER", &["FINAL, CHANGES or EVERY"]),
        ("SELECT x FROM a JOIN b WITHIN '10s'", &["expected ON"]),
        ("SELECT x FROM a JOIN a ON a.x = a.y", &["called a", "alias"]),
        ("CREATE STREAM s (a int, a int)", &["two columns named \"a\"", "column 25"]),
        ("CREATE STREAM s (a cash)", &["cash", "is not a type"]),
        ("CREATE STREAM s (a money)", &["money is not supported: use numeric"]),
        ("CREATE STREAM s (a int", &["expected )", "at the end"]),
        ("CREATE STREAM s", &["the columns of s in parentheses, or AS SELECT"]),
        ("CREATE GLOBAL TABLE t (a int)", &["a table needs a key", "KEY"]),
        ("CREATE STREAM s (a int) WITH (topic=b)", &["the option topic must be a constant"]),
        ("CREATE STREAM s (a int) WITH (topic='b', TOPIC='c')", &["given twice"]),
        ("CREATE STREAM s (a int) AS SELECT * FROM t", &["omit the column list"]),
        ("CREATE INDEX i ON a (x)", &["expected STREAM or TABLE after CREATE"]),
        ("SHOW THINGS", &["STREAMS, TABLES, TOPICS or QUERIES"]),
        ("INSERT bids SELECT 1", &["expected INTO"]),
        ("SELECT 'open FROM a", &["Unterminated"]),
        ("SHOW STREAMS;\nSELECT 'open", &["Unterminated", "line 2"]),
        (
            "SELECT x FROM a;\nSELECT y FROM a ORDER BY y EMIT CHANGES",
            &["ORDER BY is not supported", "line 2, column 17"],
        ),
        ("SELECT x FROM a\nJOIN a ON a.x = a.y", &["alias", "line 2, column 6"]),
        ("SELECT x FROM a\nJOIN b ON unnest(x)", &["only allowed in", "line 2, column 11"]),
        ("SELECT x FROM a\nWHERE count(*) > 1", &["HAVING", "line 2, column 7"]),
        ("SELECT x FROM a GROUP BY x,\n  sum(y)", &["cannot be grouped by", "line 2, column 3"]),
        (
            "CREATE TABLE t (id int UNIQUE)",
            &["the constraint UNIQUE is not supported", "column 24"],
        ),
        ("CREATE TABLE t (id int, PRIMARY KEY (ident))", &["no column ident", "column 38"]),
        ("CREATE MATERIALIZED VIEW v (x int)", &["expected )", "column 31"]),
        ("UPDATE t SET x = 1", &["UPDATE is not supported", "only a connection changes rows"]),
        ("DELETE FROM t", &["DELETE is not supported"]),
        ("BEGIN", &["no transactions"]),
    ];

    let mut wrong = Vec::new();
    for (text, parts) in rows {
        let message = refusal(text);
        if parts.iter().any(|p| !message.contains(p)) {
            wrong.push(format!("{text}: \"{message}\" does not say {parts:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// An unsupported expression is reported at its start: on the second line, after two spaces.
#[test]
fn every_expression_has_a_position() {
    let mut wrong = Vec::new();
    for e in [
        "at AT TIME ZONE 'Europe/Bern'",
        "(SELECT 1) ^ who",
        "(WITH t AS (SELECT 1) SELECT 1) ^ who",
        "(SELECT 1 UNION SELECT 2) ^ who",
        "[1, 2] ^ who",
        "[] ^ who",
        "ARRAY[1] ^ who",
        "(1, 2) ^ who",
        "EXISTS (SELECT 1) ^ who",
        "NOT EXISTS (SELECT 1) ^ who",
        "x IN (SELECT 1, 2)",
        "x + 1 IN (SELECT 1, 2)",
        "x COLLATE y",
        "OVERLAY(a PLACING b FROM 1) ^ who",
        "random()",
        "x IS NORMALIZED",
        "x = ANY (y)",
        "x = ALL (y)",
        "$1",
        "x LIKE y ESCAPE '!'",
        "x LIKE 'a!' ESCAPE '!'",
        "CAST(x AS money)",
        "CAST(CAST(x AS int) AS money)",
        "x::money",
        "lowr(x)",
        "x ^ who",
        "(x) ^ who",
        "- x ^ who",
        "INTERVAL '1 month' ^ who",
        "DATE 'noon'",
        "TIMESTAMP 'noon'",
        "a.lower(x)",
        "ntile(2) OVER () ^ who",
        "median(DISTINCT x)",
        "EXTRACT(fortnight FROM x) ^ who",
        "TRIM(BOTH 'x' FROM y) ^ who",
        "CEIL(x TO DAY)",
        "99999999999999999999e999",
        "X'abc'",
    ] {
        let text = format!("SELECT 1,\n  {e} AS x FROM orders EMIT CHANGES");
        let message = refusal(&text);
        if !message.replace(')', ",").contains("(line 2, column 3,") {
            wrong.push(format!("{e}: {message}"));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn rows_and_lists_have_any_length_and_expressions_are_bounded() {
    let rows = "(1, 'x'),".repeat(20_000);
    let insert = format!("INSERT INTO t VALUES {}", rows.trim_end_matches(','));
    let Statement::Change(change) =
        parse_script(&insert, Grammar::Cluster).unwrap().remove(0).statement
    else {
        panic!("INSERT")
    };
    let Action::Insert { rows: NewRows::Values(rows), .. } = &*change.action else {
        panic!("VALUES")
    };
    assert_eq!(rows.len(), 20_000);
    parse_one(&format!("SELECT x FROM a WHERE x IN ({}1) EMIT CHANGES", "2, ".repeat(20_000)))
        .unwrap();
    // Excessive nesting of any kind is rejected with its position.
    let chain = |n: usize| format!("a{}", " + a".repeat(n));
    for e in [
        chain(2000),
        format!("f({}) + f({})", chain(1000), chain(2000)),
        format!("({}{}", format!("{} + (", chain(600)).repeat(5), ")".repeat(6)),
    ] {
        let message =
            parse(&format!("SHOW TABLES;\nSELECT {e} FROM t")).unwrap_err().message().to_owned();
        assert!(
            message.contains("at most 4000 tokens") && message.contains("(line 2, column"),
            "{message}"
        );
    }
}

#[test]
fn a_prompt_waits_for_the_end() {
    for (text, want) in [
        ("SELECT 1", false),
        ("SELECT 1;", true),
        ("SELECT ';'", false),
        ("SELECT 'it''s;' ;  ", true),
        ("SELECT $$;$$", false),
        ("SELECT \"a;b\"\nFROM t", false),
        ("SELECT \"a;", false),
        ("SELECT 1; -- done", true),
        ("SELECT 1 -- not; yet", false),
        ("SELECT 1 /* ; */", false),
        ("SELECT 1; /* so */", true),
        ("SELECT 1; /* so", false),
        ("SELECT 'open;", false),
        ("SHOW TOPICS; SELECT 1", false),
    ] {
        assert_eq!(is_complete(text), want, "{text}");
    }
}

proptest::proptest! {
    #[test]
    fn no_text_panics(
        words in proptest::collection::vec(
            "SELECT|FROM|CREATE|STREAM|TABLE|AS|WITH|GROUP|BY|JOIN|ON|WITHIN|EMIT|FINAL|TUMBLE|\
             \\(|\\)|,|\\*|=|a|b|'1s'|1|\\.|;|é|\"",
            0..12,
        ),
    ) {
        let _ = parse(&words.join(" "));
    }
}

/// `clauses` rejects aggregate clauses in any call whose name is in the scalar function table.
#[test]
fn scalar_and_aggregate_names_are_disjoint() {
    for function in expr::functions::all() {
        for name in function.aliases.iter().chain([&function.name]) {
            assert_eq!(plan::agg::resolve_name(name), None);
        }
    }
}
