//! Tests of whole topologies in the test driver: basic operators, windows, late rows and names.

use crate::build::*;
use crate::driver::{Record, TestDriver};
use crate::engine::{Engine, EngineOptions, InputBatch, RepartitionMode, TaskId};
use crate::ops::Functions;
use crate::plan::Plan;
use crate::plan::{Emit, How};
use crate::types::Type;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const MS: fn(u64) -> Duration = Duration::from_millis;

fn driver(plan: &Plan) -> TestDriver {
    TestDriver::new(plan, Functions::default()).expect("a driver")
}
fn pipe(d: &mut TestDriver, topic: &str, value: &str, t: i64) {
    d.pipe(topic, None, Some(value.as_bytes()), t).expect("it is processed");
}
fn text(r: &Record) -> String {
    let s = |b: &Option<Vec<u8>>| {
        b.as_ref().map_or("null".to_owned(), |b| String::from_utf8_lossy(b).into_owned())
    };
    format!("{}: {} @{}", s(&r.key), s(&r.value), r.timestamp)
}
fn texts(d: &mut TestDriver, topic: &str) -> Vec<String> {
    d.read_all(topic).iter().map(text).collect()
}
fn clicks(b: &Builder) -> Stream {
    b.stream(
        Source::json(
            "clicks",
            &[("user", Type::String), ("n", Type::Int), ("ts", Type::Timestamp)],
        )
        .time("ts"),
    )
}
fn click(d: &mut TestDriver, user: &str, n: i64, t: i64) {
    pipe(d, "clicks", &format!("{{\"user\":\"{user}\",\"n\":{n},\"ts\":{t}}}"), t);
}

#[test]
fn rows_are_filtered_and_columns_made() {
    let b = Builder::new();
    clicks(&b)
        .filter("n > 1")
        .select([("who", "upper(user)"), ("twice", "n * 2")])
        .to(To::topic("out"));
    let mut d = driver(&b.plan().expect("a plan"));
    click(&mut d, "a", 1, 10);
    click(&mut d, "b", 2, 20);
    assert_eq!(texts(&mut d, "out"), ["null: {\"who\":\"B\",\"twice\":4} @20"]);
}

#[test]
fn each_row_goes_to_the_first_branch_that_holds_and_merged_streams_to_one() {
    let b = Builder::new();
    let all = clicks(&b);
    let parts = all.branch(["n > 10", "n > 5"]);
    parts[0].to("large");
    parts[1].to("middle");
    parts[0].merge(&parts[1]).select([("n", "n")]).to("both");
    let mut d = driver(&b.plan().expect("a plan"));
    for (i, n) in [3, 7, 12].into_iter().enumerate() {
        click(&mut d, "a", n, i as i64 + 1);
    }
    assert_eq!((d.read_all("large").len(), d.read_all("middle").len()), (1, 1));
    assert_eq!(texts(&mut d, "both"), ["null: {\"n\":7} @2", "null: {\"n\":12} @3"]);
}

#[test]
fn a_count_gives_each_change_or_each_row() {
    for (emit, want) in [(Emit::Changes, vec![2, 1]), (Emit::Every, vec![1, 2, 1])] {
        let b = Builder::new();
        clicks(&b).group_by(&["user"]).emit(emit).agg(&[count("n")]).to("out");
        let mut d = driver(&b.plan().expect("a plan"));
        let v = |u: &str| format!("{{\"user\":\"{u}\",\"n\":1,\"ts\":5}}").into_bytes();
        let (a, c) = (v("a"), v("c"));
        d.pipe_batch("clicks", 0, &[(None, Some(&a), 5), (None, Some(&a), 5), (None, Some(&c), 5)])
            .expect("it is processed");
        let got: Vec<i64> = d
            .read_all("out")
            .iter()
            .map(|r| {
                serde_json::from_slice::<serde_json::Value>(r.value.as_ref().expect("a value"))
                    .expect("JSON")["n"]
                    .as_i64()
                    .expect("n")
            })
            .collect();
        assert_eq!(got, want, "{emit:?}");
    }
}

/// Windows of 10 ms with a grace of 5: a row is late when its window's end and grace are not after
/// stream time.
#[test]
fn tumbling_windows_close_after_their_grace_and_emit_late_rows() {
    let b = Builder::new();
    let t = clicks(&b)
        .group_by(&["user"])
        .window(tumbling(MS(10)))
        .grace(MS(5))
        .emit(Emit::Final)
        .agg(&[count("c"), sum("s", "n")]);
    t.to("out");
    t.late().to("late");
    let mut d = driver(&b.plan().expect("a plan"));
    click(&mut d, "a", 1, 3);
    click(&mut d, "a", 2, 9);
    click(&mut d, "a", 4, 14);
    assert!(d.read("out").is_none(), "stream time 14: the window [0, 10) is open until 15");
    click(&mut d, "a", 8, 5);
    click(&mut d, "b", 1, 15);
    assert_eq!(
        texts(&mut d, "out"),
        ["{\"user\":\"a\",\"window_start\":0,\"window_end\":10}: \
          {\"user\":\"a\",\"window_start\":0,\"window_end\":10,\"c\":3,\"s\":11} @9"]
    );
    click(&mut d, "a", 16, 9);
    assert_eq!(texts(&mut d, "late"), ["a: {\"user\":\"a\",\"n\":16,\"ts\":9} @9"]);
    assert_eq!(d.counters().late, 1);
    d.advance_time(100).expect("time goes on");
    assert_eq!(d.read_all("out").len(), 2, "both windows from 10 on");
    assert!(d.read("out").is_none());
}

#[test]
fn a_row_is_in_every_hopping_window_over_it() {
    let b = Builder::new();
    clicks(&b)
        .group_by(&["user"])
        .window(hop(MS(10), MS(4)))
        .emit(Emit::Final)
        .agg(&[sum("s", "n")])
        .to("out");
    let mut d = driver(&b.plan().expect("a plan"));
    click(&mut d, "a", 1, 1);
    click(&mut d, "a", 2, 9);
    d.advance_time(1000).expect("time goes on");
    let got: Vec<(i64, i64)> = d
        .read_all("out")
        .iter()
        .map(|r| {
            let v: serde_json::Value =
                serde_json::from_slice(r.value.as_ref().expect("a value")).expect("JSON");
            (v["window_start"].as_i64().expect("start"), v["s"].as_i64().expect("s"))
        })
        .collect();
    assert_eq!(got, [(0, 3), (4, 2), (8, 2)]);
}

#[test]
fn unreadable_records_are_dead_lettered_with_a_reason() {
    let b = Builder::new();
    let s = clicks(&b);
    s.to("out");
    s.dead_letters().to("dead");
    let mut d = driver(&b.plan().expect("a plan"));
    pipe(&mut d, "clicks", "{\"user\":", 1);
    pipe(&mut d, "clicks", "{\"user\":\"a\",\"n\":\"many\",\"ts\":5}", 2);
    pipe(&mut d, "clicks", "{\"user\":\"a\",\"n\":1}", 3);
    click(&mut d, "a", 1, 4);
    assert_eq!(d.read_all("out").len(), 1);
    let dead = texts(&mut d, "dead");
    assert_eq!(dead.len(), 3);
    assert!(dead[1].contains('n') && dead[2].contains("event time"), "{dead:?}");
    assert_eq!(d.counters().dead, 3);
}

#[test]
fn dropped_records_are_reported_with_the_first_of_each_kind() {
    let b = Builder::new();
    clicks(&b).group_by(&["user"]).window(tumbling(MS(10))).agg(&[count("c")]).to("out");
    let plan = b.plan().expect("a plan");
    let mut d = driver(&plan);
    click(&mut d, "a", 1, 3);
    pipe(&mut d, "clicks", "{\"user\":", 1);
    pipe(&mut d, "clicks", "{\"user\":null,\"n\":1,\"ts\":4}", 1);
    click(&mut d, "a", 1, 5_000);
    click(&mut d, "a", 1, 2);
    click(&mut d, "a", 1, 1);
    let dropped = d.dropped_records();
    let lines: Vec<String> = dropped.entries().iter().map(ToString::to_string).collect();
    assert_eq!(lines.len(), 3, "{dropped}");
    assert!(
        lines[0].starts_with("1 row of clicks was dropped as invalid: partition 0, offset 1: "),
        "{dropped}"
    );
    assert_eq!(lines[1], "1 row of clicks was skipped: partition 0, offset 2: it has no key");
    let late = "2 rows of clicks were dropped as late; the first: partition 0, offset 4: \
                it is 4 seconds older than a row before it, and its window was closed";
    assert_eq!(lines[2], late);
}

#[test]
fn a_strict_source_stops_at_what_it_cannot_read() {
    let b = Builder::new();
    b.stream(Source::json("in", &[("n", Type::Int)]).strict()).to("out");
    let mut d = driver(&b.plan().expect("a plan"));
    let e = d.pipe("in", None, Some(b"nonsense"), 1).expect_err("it stops");
    assert!(e.message().contains("in-0 at offset 0"), "{e}");
}

#[test]
fn a_table_keeps_the_latest_row_and_its_groups_follow_the_changes() {
    let b = Builder::new();
    let users = b.table(Source::json("users", &[("city", Type::String)]).key("id", Type::String));
    let cities = users.group_by(&["city"]).agg(&[count("n")]);
    cities.to("cities");
    let mut d = driver(&b.plan().expect("a plan"));
    let mut put = |k: &str, v: Option<&str>, t| {
        let v = v.map(|c| format!("{{\"city\":\"{c}\"}}").into_bytes());
        d.pipe("users", Some(k.as_bytes()), v.as_deref(), t).expect("it is processed");
        texts(&mut d, "cities")
    };
    assert_eq!(put("1", Some("Rome"), 1), ["Rome: {\"city\":\"Rome\",\"n\":1} @1"]);
    assert_eq!(put("2", Some("Rome"), 2), ["Rome: {\"city\":\"Rome\",\"n\":2} @2"]);
    let mut moved = put("1", Some("Oslo"), 3);
    moved.sort();
    assert_eq!(
        moved,
        ["Oslo: {\"city\":\"Oslo\",\"n\":1} @3", "Rome: {\"city\":\"Rome\",\"n\":1} @3"]
    );
    assert_eq!(put("2", None, 4), ["Rome: null @4"], "a group without rows goes");
    assert_eq!(put("2", None, 5), Vec::<String>::new());
}

/// A new group that changes twice before its first result must not emit a retraction.
#[test]
fn a_group_retracts_only_emitted_results() {
    for (emit, windowed) in [(Emit::Changes, false), (Emit::Changes, true), (Emit::Final, true)] {
        let b = Builder::new();
        let mut grouped = clicks(&b).group_by(&["user"]).emit(emit);
        if windowed {
            grouped = grouped.window(tumbling(MS(100)));
        }
        let per_user = grouped.agg(&[max("most", "n")]);
        per_user
            .select([("all", "1"), ("most", "most")])
            .group_by(&["all"])
            .agg(&[count("users"), sum("total", "most")])
            .to("out");

        let plan = Arc::new(b.plan().expect("a plan").check().expect("it is right"));
        let counts = BTreeMap::from([("clicks".to_owned(), 1)]);
        let mut e = Engine::new(
            plan,
            Functions::default(),
            EngineOptions::new("test"),
            &counts,
            RepartitionMode::Local,
        )
        .expect("an engine");
        for subtopology in 0..e.partitions().len() {
            e.open(TaskId { subtopology, partition: 0 }).expect("a task");
        }

        let feed = |e: &mut Engine, user: &str, n: i64, at: i64| {
            let value = format!("{{\"user\":\"{user}\",\"n\":{n},\"ts\":{at}}}");
            let input = InputBatch {
                keys: &[None],
                values: &[Some(value.as_bytes())],
                times: &[at],
                offsets: &[at],
                headers: None,
            };
            e.feed("clicks", 0, &input, 0).expect("it is fed");
        };

        // Each of these is a chunk, and both users are new in this round.
        for (user, n, at) in [("a", 1, 1), ("b", 5, 2), ("a", 3, 3), ("b", 2, 4)] {
            feed(&mut e, user, n, at);
        }
        e.run(true).expect("it runs");
        e.flush().expect("a round");
        feed(&mut e, "a", 4, 5);
        e.run(true).expect("it runs");
        e.flush().expect("a round");
        e.advance(1_000).expect("windows close");
        e.flush().expect("a round");

        let last = e.take_outputs().pop().expect("a result");
        let value =
            String::from_utf8_lossy(last.value(last.len() - 1).expect("a value")).into_owned();
        assert_eq!(value, r#"{"all":1,"users":2,"total":9}"#, "emit {emit:?}, windowed {windowed}");
    }
}

/// A table that reaches a join by two paths must update it by the shorter one first. Otherwise the
/// join sees a row whose change it has not processed, and retracts a result that it never emitted.
#[test]
fn a_table_joined_with_a_derived_table_retracts_its_own_results() {
    let b = Builder::new();
    let t = b.table(Source::json("t", &[("n", Type::Int)]).key("k", Type::String));
    let other = b.table(Source::json("other", &[("x", Type::Int)]).key("k", Type::String));
    let sums = |joined: &Table, columns: [(&str, &str); 2], to: &str| {
        let [(a, left), (b, right)] = columns;
        joined
            .select([("all", "1"), (a, left), (b, right)])
            .group_by(&["all"])
            .agg(&[count("rows"), sum("a", a), sum("b", b)])
            .to(to);
    };

    let derived = t.select([("m", "n * 2")]);
    sums(&t.join(&derived, How::Inner), [("n", "n"), ("m", "m")], "both");
    sums(
        &t.select([("p", "n * 3")]).join(&derived, How::Outer),
        [("p", "p"), ("m", "m")],
        "derived",
    );
    let first = t.select([("one", "n")]).join(&other, How::Left).select([("one", "one")]);
    sums(&first.join(&t, How::Inner), [("one", "one"), ("n", "n")], "again");

    let mut d = driver(&b.plan().expect("a plan"));
    let mut table: BTreeMap<&str, i64> = BTreeMap::new();
    for (i, (k, n)) in [
        ("a", Some(1)),
        ("a", Some(5)),
        ("b", Some(2)),
        ("a", Some(3)),
        ("b", None),
        ("b", Some(7)),
        ("a", Some(4)),
    ]
    .into_iter()
    .enumerate()
    {
        let value = n.map(|n| format!(r#"{{"n":{n}}}"#).into_bytes());
        d.pipe("t", Some(k.as_bytes()), value.as_deref(), i as i64).expect("it is processed");
        match n {
            Some(n) => drop(table.insert(k, n)),
            None => drop(table.remove(k)),
        }

        let (rows, total) = (table.len(), table.values().sum::<i64>());
        for (to, a, b) in
            [("both", total, total * 2), ("derived", total * 3, total * 2), ("again", total, total)]
        {
            let last = d.read_all(to).pop().unwrap_or_else(|| panic!("step {i}: nothing in {to}"));
            let value = String::from_utf8_lossy(&last.value.expect("a value")).into_owned();
            assert_eq!(
                value,
                format!(r#"{{"all":1,"rows":{rows},"a":{a},"b":{b}}}"#),
                "step {i}: {to}"
            );
        }
    }
}

#[test]
fn a_filtered_table_emits_tombstones() {
    let b = Builder::new();
    b.table(Source::json("t", &[("n", Type::Int)]).key("k", Type::String))
        .filter("n > 5")
        .to("out");
    let mut d = driver(&b.plan().expect("a plan"));
    for (n, t) in [(1, 1), (9, 2), (7, 3), (2, 4), (3, 5)] {
        d.pipe("t", Some(b"a"), Some(format!("{{\"n\":{n}}}").as_bytes()), t)
            .expect("it is processed");
    }
    assert_eq!(
        texts(&mut d, "out"),
        ["a: {\"k\":\"a\",\"n\":9} @2", "a: {\"k\":\"a\",\"n\":7} @3", "a: null @4"]
    );
}

/// The same input over several partitions gives the same counts, and a restart in between changes
/// nothing.
#[test]
fn rows_move_to_the_partition_of_their_group_and_state_survives_a_restart() {
    let b = Builder::new();
    let counts = clicks(&b).group_by(&["user"]).agg(&[count("c"), sum("s", "n")]);
    counts.to("out");
    let plan = b.plan().expect("a plan");
    let partitions: BTreeMap<String, i32> = [("clicks".to_owned(), 4)].into();
    let mut d =
        TestDriver::with_partitions(&plan, Functions::default(), &partitions).expect("a driver");
    let mut want: BTreeMap<String, i64> = BTreeMap::new();
    for i in 0..200i64 {
        let user = format!("u{}", i % 7);
        let v = format!("{{\"user\":\"{user}\",\"n\":{i},\"ts\":{i}}}");
        d.pipe_batch("clicks", (i % 4) as i32, &[(None, Some(v.as_bytes()), i)])
            .expect("it is processed");
        *want.entry(user).or_default() += i;
        if i % 37 == 0 {
            d.restart(&plan, Functions::default()).expect("it comes back");
        }
    }
    use arrow_array::{Array, cast::AsArray, types::Int64Type};
    let t = d.table(counts.node()).expect("the table");
    let (users, sums) = (
        t.column("user").expect("user").as_string::<i32>().clone(),
        t.column("s").expect("s").as_primitive::<Int64Type>().clone(),
    );
    let got: BTreeMap<String, i64> =
        (0..users.len()).map(|i| (users.value(i).to_owned(), sums.value(i))).collect();
    assert_eq!(got, want);
}

/// A backlog: the records of one partition are there before those of the others, and each has all
/// of the event time. Where they meet behind a move most rows were late.
#[test]
fn partitions_of_a_backlog_stay_together_in_event_time() {
    for (grace, order) in [(1_000, [0, 1, 2]), (0, [2, 0, 1])] {
        let b = Builder::new();
        clicks(&b)
            .group_by(&["user"])
            .window(tumbling(MS(10_000)))
            .grace(MS(grace))
            .emit(Emit::Final)
            .agg(&[count("c")])
            .to("out");

        let plan = Arc::new(b.plan().expect("a plan").check().expect("it is right"));
        let counts = BTreeMap::from([("clicks".to_owned(), 3)]);
        let mut e = Engine::new(
            plan,
            Functions::default(),
            EngineOptions::new("test"),
            &counts,
            RepartitionMode::Local,
        )
        .expect("an engine");
        for subtopology in 0..e.partitions().len() {
            for partition in 0..3 {
                e.open(TaskId { subtopology, partition }).expect("a task");
            }
        }
        for partition in order {
            e.set_has_unread("clicks", partition, true).expect("it is known");
        }

        let mut worked_off = 0;
        for partition in order {
            let rows: Vec<(Vec<u8>, i64)> = (0..2_000)
                .map(|i| (i * 3 + i64::from(partition)) * 100)
                .map(|at| {
                    (format!(r#"{{"user":"u{}","n":1,"ts":{at}}}"#, at / 100 % 10).into_bytes(), at)
                })
                .collect();
            let values: Vec<Option<&[u8]>> = rows.iter().map(|(v, _)| Some(v.as_slice())).collect();
            let times: Vec<i64> = rows.iter().map(|(_, at)| *at).collect();
            let offsets: Vec<i64> = (0..2_000).collect();
            let keys = vec![None; 2_000];
            let input = InputBatch {
                keys: &keys,
                values: &values,
                times: &times,
                offsets: &offsets,
                headers: None,
            };

            assert_eq!(
                worked_off, 0,
                "while another partition is not there yet, none is worked off"
            );
            e.feed("clicks", partition, &input, 0).expect("it is fed");
            e.set_has_unread("clicks", partition, false).expect("it is known");
            e.run(false).expect("it runs");
            worked_off = 2_000
                - e.waiting()
                    .find(|(t, p, _)| (*t, *p) == ("clicks", partition))
                    .map_or(0, |(_, _, rows)| rows);
        }

        assert!(e.is_idle(), "all is worked off");
        e.advance(1_000_000).expect("windows close");
        e.flush().expect("a round");
        let mut counted = 0;
        for out in e.take_outputs() {
            for i in 0..out.len() {
                let value: serde_json::Value =
                    serde_json::from_slice(out.value(i).expect("a value")).expect("JSON");
                counted += value["c"].as_i64().expect("a number");
            }
        }
        assert_eq!((counted, e.counters().late), (6_000, 0), "grace {grace}");
    }
}

#[test]
fn idle_input_lets_windows_close_by_the_wall_clock() {
    let b = Builder::new();
    let s = b.stream(Source::json("in", &[("k", Type::String)]).idle_after(MS(1000)));
    s.group_by(&["k"]).window(tumbling(MS(100))).emit(Emit::Final).agg(&[count("n")]).to("out");
    let mut d = driver(&b.plan().expect("a plan"));
    pipe(&mut d, "in", "{\"k\":\"a\"}", 50);
    d.advance_wall(999).expect("time goes on");
    assert!(d.read("out").is_none());
    d.advance_wall(1).expect("time goes on");
    assert_eq!(d.read_all("out").len(), 1);
}

#[test]
fn mistakes_are_found_before_anything_runs() {
    type Mistake = Box<dyn Fn(&Builder)>;
    let cases: Vec<(&str, Mistake)> = vec![
        ("did you mean \"user\"", Box::new(|b| clicks(b).filter("usr = 'a'").to("out"))),
        ("needs a condition", Box::new(|b| clicks(b).filter("n + 1").to("out"))),
        (
            "needs a window",
            Box::new(|b| {
                clicks(b).group_by(&["user"]).emit(Emit::Final).agg(&[count("n")]).to("out");
            }),
        ),
        ("did you mean", Box::new(|b| clicks(b).group_by(&["uzer"]).agg(&[count("n")]).to("out"))),
        (
            "needs a number",
            Box::new(|b| clicks(b).group_by(&["user"]).agg(&[sum("s", "user")]).to("out")),
        ),
        (
            "must advance by",
            Box::new(|b| {
                clicks(b)
                    .group_by(&["user"])
                    .window(hop(MS(10), MS(20)))
                    .agg(&[count("n")])
                    .to("out");
            }),
        ),
        ("not a valid topic name", Box::new(|b| clicks(b).to("out/side"))),
        ("read twice", Box::new(|b| clicks(b).merge(&clicks(b)).to("out"))),
        ("needs a key", Box::new(|b| clicks(b).to_table().to("out"))),
        ("must be a list", Box::new(|b| clicks(b).explode("n").to("out"))),
        (
            "two columns named",
            Box::new(|b| {
                b.stream(Source::json("x", &[("a", Type::Int), ("a", Type::Int)])).to("out");
            }),
        ),
        (
            "joined with itself",
            Box::new(|b| {
                let t = b.table(Source::json("t", &[("n", Type::Int)]).key("k", Type::String));
                t.join(&t, How::Inner).to("out");
            }),
        ),
        ("reads no topic", Box::new(|_| {})),
    ];

    for (want, make) in cases {
        let b = Builder::new();
        make(&b);
        let e = b.plan().expect_err(want);
        assert!(e.message().contains(want), "\"{}\" says nothing of \"{want}\"", e.message());
    }
}

#[test]
fn a_filter_more_keeps_every_name_and_another_key_does_not() {
    let plan = |filter: bool, by: &str| {
        let b = Builder::new();
        let mut s = clicks(&b);
        if filter {
            s = s.filter("n > 0");
        }
        s.group_by(&[by]).agg(&[count("c")]).to("out");
        b.plan().expect("a plan").check().expect("it is sound")
    };
    let (plain, filtered, other) = (plan(false, "user"), plan(true, "user"), plan(false, "n"));
    let d = filtered.diff(&plain);
    assert_eq!(
        (d.kept.len(), d.added.len(), d.orphaned.len(), d.changed.len()),
        (2, 0, 0, 0),
        "{d:?}"
    );
    let d = other.diff(&plain);
    assert_eq!((d.kept.len(), d.added.len(), d.orphaned.len()), (0, 2, 2), "{d:?}");
    let text = filtered.describe();
    assert!(
        text.contains("Sub-topology 1")
            && text.contains("aggregate by user")
            && text.contains("stream clicks"),
        "{text}"
    );
}

#[test]
fn a_plan_is_the_same_after_json() {
    let b = Builder::new();
    let t = clicks(&b)
        .filter("n > 1 and user like 'a%'")
        .group_by(&["user"])
        .window(hop(MS(10), MS(5)))
        .agg(&[count("c"), mean("m", "n")]);
    t.to("out");
    let plan = b.plan().expect("a plan");
    assert_eq!(Plan::from_json(&plan.to_json()).expect("it is read"), plan);
    assert!(Plan::from_json("{\"nodes\":[{\"op\":{\"fliter\":{}}}]}").is_err());
}

#[test]
fn a_length_of_time_is_kept_or_refused() {
    let odd = Duration::from_micros(1500);
    let rows = || {
        let b = Builder::new();
        let s = b.stream(Source::json("in", &[("a", Type::Int)]));
        (b, s)
    };
    for window in [tumbling(odd), session(odd), hop(Duration::from_secs(1), odd)] {
        let (b, s) = rows();
        s.group_by(&["a"]).window(window).agg(&[count("n")]).to("out");
        let e = b.plan().expect_err("no whole milliseconds");
        assert!(e.message().contains("whole number of milliseconds"), "{}", e.message());
    }
    let (b, s) = rows();
    s.group_by(&["a"]).window(tumbling(Duration::from_millis(2))).grace(odd).agg(&[count("n")]);
    assert!(b.plan().unwrap_err().message().contains("whole number of milliseconds"));
    let (b, s) = rows();
    s.group_by(&["a"]).window(tumbling(Duration::from_millis(2))).grace(odd / 2).agg(&[count("n")]);
    assert!(b.plan().is_err());
    assert!(
        crate::expr::parse_duration("1.5 ms").is_err()
            && crate::expr::parse_duration("0.1 s").expect("100 ms") == 100
    );
}
