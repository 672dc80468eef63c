//! Binds the queries of `vectors/`, and checks the limits.

use crate::plan::{BoundQuery, TableOptions};
use crate::{
    Catalog, Mode, Relation, RelationKind, SqlType, bind, parse_definition, parse_query,
    with_large_stack,
};
use wellhead_base::{Error, Result};

struct Shop(Mode);

impl Catalog for Shop {
    fn relation(&self, name: &str, _: &TableOptions) -> Result<Relation> {
        let (kind, key_len, columns, definition) = match name {
            "s" => (RelationKind::Stream, 0, "k string; n int; at timestamp", None),
            "t" => (RelationKind::Table, 1, "k string; m int", None),
            "w" => {
                (RelationKind::Stream, 0, "d date; j json; l list<struct<x: int, y: date>>", None)
            }
            "z" => (RelationKind::Stream, 0, "placed timestamp; wall timestamp", None),
            "c" => (RelationKind::Stream, 0, "n int", Some("SELECT n, n * 2 AS twice FROM c")),
            "v" => (RelationKind::View, 0, "", Some("SELECT k, sum(n) FROM s GROUP BY 1")),
            "broken" => (RelationKind::View, 0, "", Some("SELECT x FROM s")),
            "endless" => (RelationKind::View, 0, "", Some("SELECT * FROM endless")),
            "a.csv" => (RelationKind::External, 0, "k string; user.age int", None),
            _ => return Err(Error::invalid_arg(format!("there is no stream or table {name}"))),
        };
        let columns = columns.split("; ").filter_map(|column| column.split_once(' '));
        let columns =
            columns.map(|(name, ty)| (name.into(), SqlType::parse(ty).unwrap())).collect();
        let definition = definition.map(str::to_owned);
        let instants = vec!["placed".to_owned()];
        let name = name.to_owned();
        Ok(Relation { name, kind, columns, key_len, instants, listed: None, definition })
    }

    fn evaluates_rows_once(&self) -> bool {
        self.0 == Mode::OneOff
    }
}

fn bound(text: &str, mode: Mode) -> Result<BoundQuery> {
    with_large_stack(|| bind(&parse_query(text)?, &Shop(mode), mode))
}

/// Binds the text of a stored classic view.
fn bound_classic(text: &str, mode: Mode) -> Result<BoundQuery> {
    with_large_stack(|| bind(&parse_definition(text)?, &Shop(mode), mode))
}

fn vector(name: &str) -> String {
    std::fs::read_to_string(format!("{}/vectors/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn cases(name: &str) -> Vec<Vec<String>> {
    let text = vector(name).replace("\n  ", " ");
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split(" | ").map(str::to_owned).collect()).collect()
}

#[test]
fn a_query_has_its_columns_or_is_refused_at_its_position() {
    check_columns("binding.txt", bound);
}

#[test]
fn a_stored_classic_view_keeps_its_columns() {
    check_columns("classic_views.txt", bound_classic);
}

fn check_columns(file: &str, bound: fn(&str, Mode) -> Result<BoundQuery>) {
    let mut wrong = Vec::new();
    for case in cases(file) {
        for (mode, want) in [(Mode::Continuous, &case[1]), (Mode::OneOff, &case[case.len() - 1])] {
            let got = bound(&case[0].replace('^', ""), mode).map(|plan| {
                let columns = plan.query.output.iter().map(|id| &plan.columns[*id]);
                columns.map(|c| format!("{} {}", c.name, c.ty)).collect::<Vec<_>>().join(", ")
            });
            let is_right = match (&got, want.strip_prefix('!')) {
                (Err(e), Some(part)) => {
                    let (why, at) = e.message().split_once("(line 1, column ").unwrap_or_default();
                    let column = case[0].find('^').unwrap_or(0) + 1;
                    why.contains(part) && at.split([',', ')']).next() == Some(&column.to_string())
                }
                (got, _) => got.as_ref() == Ok(want),
            };
            wrong.extend((!is_right).then(|| format!("{}\n  {mode:?}: {got:?}", case[0])));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_query_has_its_plan() {
    let (all, mut wrong) = (vector("plans.txt"), Vec::new());
    for (text, want) in all.split("\n\n").skip(1).map(|case| case.split_once("\n----").unwrap()) {
        let got = bound(text, Mode::OneOff).map_or_else(|e| e.to_string(), |plan| plan.to_string());
        wrong.extend((got != want.trim()).then(|| format!("{text}\n----\n{got}\n")));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn at_time_zone_in_a_classic_view_converts_an_instant_to_local_time_and_back() {
    let (local, instant) = ("from_utc_timestamp", "to_utc_timestamp");
    for (time, from, function) in [
        ("placed", "z", local),
        ("_timestamp", "z", local),
        ("now()", "z", local),
        ("wall::timestamptz", "z", local),
        ("TIMESTAMP WITH TIME ZONE '2024-01-01 10:00Z'", "z", local),
        ("wall AT TIME ZONE 'UTC'", "z", local),
        ("(placed + INTERVAL '1 month')", "z", local),
        ("coalesce(placed, wall)", "z", local),
        ("(CASE WHEN true THEN placed END)", "z", local),
        ("max(placed)", "z", local),
        ("p", "(SELECT date_trunc('hour', placed) AS p FROM z GROUP BY 1)", local),
        ("placed", "(FROM z UNION ALL FROM z)", local),
        ("(SELECT max(placed) FROM z)", "z", local),
        ("lag(placed) OVER (ORDER BY wall)", "z", local),
        ("p", "(VALUES (TIMESTAMPTZ '2024-01-01 10:00Z')) AS v (p)", local),
        ("unnest([placed])", "z", local),
        ("p", "z, UNNEST([placed]) AS u (p)", local),
        ("(array_agg(placed))[0]", "z", local),
        ("window_start", "z GROUP BY TUMBLE(placed, INTERVAL '1 hour')", local),
        ("window_end", "TUMBLE(z, placed, INTERVAL '1 hour')", local),
        ("placed AT TIME ZONE 'UTC'", "z", instant),
        ("date_trunc('day', placed AT TIME ZONE 'Asia/Tokyo')", "z", instant),
        ("TIMESTAMP '2024-01-01T10:00:00Z'", "z", instant),
        ("wall::date", "z", instant),
        ("placed::timestamp", "z", instant),
        ("TIMESTAMP '2024-01-01 10:00'", "z", instant),
        ("wall", "z", instant),
    ] {
        for mode in [Mode::Continuous, Mode::OneOff] {
            let text = format!("SELECT {time} AT TIME ZONE 'Asia/Tokyo' FROM {from}");
            let plan = bound_classic(&text, mode).unwrap();
            let crate::plan::Body::Select(select) = &plan.query.body else { panic!("{text}") };
            let value = select.items.last().unwrap().expr.to_string();
            assert!(value.starts_with(function), "{text}: {plan}");
        }
    }
}

#[test]
fn a_volatile_with_query_can_be_used_only_once() {
    let twice = "WITH r AS (SELECT random() AS x) FROM r UNION ALL FROM r";
    let refused = bound(twice, Mode::OneOff).unwrap_err();
    assert!(refused.message().contains("WITH query r would run again"), "{refused}");
    for once in [
        "WITH r AS (SELECT random()), u AS (FROM r) FROM u",
        "WITH r AS (FROM s) SELECT random() FROM r, r AS q",
    ] {
        assert_eq!(bound(once, Mode::OneOff).unwrap().warnings, [""; 0], "{once}");
    }
}

#[test]
fn relations_are_listed_in_the_scope_of_with() {
    for (text, want) in [
        ("WITH s AS (FROM s), u AS (FROM S, later), later AS (FROM u) FROM later", "s later"),
        ("SELECT (WITH x AS (SELECT 1) FROM x) FROM x WHERE 1 IN (SELECT 1 FROM y)", "x y"),
        ("WITH RECURSIVE r AS (SELECT 1 FROM a UNION SELECT 1 FROM r) FROM r", "a"),
        ("SELECT * FROM read_csv('a'), b.csv, 'c', range(3), TUMBLE(d, at, '1s')", "a b.csv c d"),
        ("COPY 'a.csv' (x) TO 'b.csv'", "a.csv"),
        ("SELECT 1 FROM a JOIN b FOR SYSTEM_TIME AS OF (SELECT 1 FROM c) ON true", "a b c"),
    ] {
        let names: Vec<_> =
            parse_query(text).unwrap().relations.into_iter().map(|r| r.name).collect();
        assert_eq!(names.join(" "), want, "{text}");
    }
}

#[test]
fn depth_and_expansion_are_bounded() {
    let chain = |step: &str, n: usize| {
        let steps =
            (0..n).map(|i| format!("v{} AS ({})", i + 1, step.replace('?', &format!("v{i}"))));
        format!("WITH v0 AS (SELECT 1 n), {} FROM v{n}", steps.collect::<Vec<_>>().join(", "))
    };
    for (text, part) in [
        (chain("FROM ?", 300), "more than 255 deep"),
        (chain("SELECT a.n FROM ? a, ? b", 30), "at most 10000"),
        (chain("SELECT *, * FROM ?", 30), "at most 32768 columns"),
        (format!("SELECT 1{}", " EXCEPT SELECT 1".repeat(300)), "more than 255 deep"),
        (format!("SELECT 1 FROM s GROUP BY CUBE (n{})", ", n".repeat(70)), "4096 grouping sets"),
        ("FROM endless".to_owned(), "at most 200 times"),
    ] {
        let e = bound(&text, Mode::OneOff).unwrap_err();
        assert!(e.message().contains(part), "{part}: {e}");
    }
    let sum = format!("SELECT n{} FROM s", " + n".repeat(1_990));
    bound(&sum, Mode::OneOff).unwrap();
    assert!(bound(&sum, Mode::Continuous).unwrap_err().message().contains("more than 64 deep"));
}

#[test]
fn mutated_queries_do_not_panic() {
    let spaced = |text: &str| {
        text.replace('^', "").replace('(', " ( ").replace(')', " ) ").replace(',', " , ")
    };
    let texts: Vec<String> = cases("binding.txt").iter().map(|case| spaced(&case[0])).collect();
    let words: Vec<&str> = texts.iter().flat_map(|text| text.split_whitespace()).collect();
    let mut draws = 0u64;
    let mut below = |n: usize| {
        draws += 1;
        (wellhead_base::fnv::hash(&[&draws.to_le_bytes()]) >> 16) as usize % n
    };
    let rounds = wellhead_base::testing::rounds(1000);
    for text in texts.iter().cycle().take(rounds) {
        let mut mutant: Vec<&str> = text.split_whitespace().collect();
        let at = below(mutant.len());
        match below(4) {
            0 => drop(mutant.drain(at..mutant.len().min(at + 1 + below(4)))),
            1 => mutant.insert(at, words[below(words.len())]),
            2 => mutant[at] = mutant[below(mutant.len())],
            _ => mutant[at] = words[below(words.len())],
        }
        let (text, mode) = (mutant.join(" "), [Mode::Continuous, Mode::OneOff][below(2)]);
        // Each item's expression has the type of its column.
        if let Ok(BoundQuery { query, columns, .. }) = bound(&text, mode)
            && let crate::plan::Body::Select(select) = query.body
        {
            for item in select.items.iter().filter(|i| !i.expr.to_string().contains("proctime")) {
                assert_eq!(
                    columns.type_of(&item.expr),
                    Ok(columns[item.id].ty.physical()),
                    "{text}"
                );
            }
        }
    }
}
