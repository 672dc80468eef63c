//! Tests that closed windows of every kind are queryable, and are evicted whole, oldest first.

use crate::build::{Builder, Source, count, hop, session, sliding, tumbling};
use crate::driver::TestDriver;
use crate::engine::{Engine, EngineOptions, InputBatch, RepartitionMode, TaskId};
use crate::keys::Keys;
use crate::ops::Functions;
use crate::plan::Plan;
use crate::plan::{NodeId, Window};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const HOUR: i64 = 3_600_000;

fn plan(window: Window) -> (Plan, NodeId) {
    let b = Builder::new();
    let t = b
        .stream(Source::text("in").key("k", Type::String))
        .group_by(&["k"])
        .window(window)
        .agg(&[count("n")]);
    (b.plan().expect("a plan"), t.node())
}
/// (start, count) of each row in hours, sorted by key.
fn hours(rows: &crate::Chunk) -> Vec<(i64, i64)> {
    let starts = rows
        .column("window_start")
        .expect("a start")
        .as_primitive::<TimestampMillisecondType>()
        .values();
    let counts = rows.column("n").expect("a count").as_primitive::<Int64Type>().values();
    starts.iter().map(|s| s / HOUR).zip(counts.iter().copied()).collect()
}

/// A table for each hour had the last hour alone: a window went when it was closed.
#[test]
fn closed_windows_are_queryable() {
    let hour = Duration::from_secs(3600);
    let minute = Duration::from_secs(60);
    for window in [tumbling(hour), hop(hour, hour), session(minute), sliding(minute)] {
        let (p, table) = plan(window);
        let mut d = TestDriver::new(&p, Functions::default()).expect("a driver");
        for at in [0, 1, 2, 30] {
            for key in ["a", "b"] {
                d.pipe("in", Some(key.as_bytes()), Some(b"x"), at * HOUR + 10 * 60_000)
                    .expect("it is taken");
            }
        }
        // A day behind its end, and no longer.
        assert_eq!(hours(&d.find(table, &Keys::of(["a"])).expect("rows")), [(30, 1)], "{window:?}");

        let (p, table) = plan(window);
        let mut d = TestDriver::new(&p, Functions::default()).expect("a driver");
        for at in [0, 1, 2, 20] {
            for key in ["a", "b"] {
                d.pipe("in", Some(key.as_bytes()), Some(b"x"), at * HOUR + 10 * 60_000)
                    .expect("it is taken");
            }
        }

        let all = [(0, 1), (1, 1), (2, 1), (20, 1)];
        for restarts in 0..2 {
            assert_eq!(hours(&d.find(table, &Keys::of(["a"])).expect("rows")), all, "{window:?}");
            assert_eq!(d.table(table).expect("rows").len(), 8);
            let rows = d.table(table).expect("rows");
            let (start, end) = ("window_start", "window_end");
            let bound = |name: &str| {
                rows.column(name)
                    .expect("a bound")
                    .as_primitive::<TimestampMillisecondType>()
                    .value(1)
            };
            let one = [serde_json::json!("a"), bound(start).into(), bound(end).into()];
            assert_eq!(
                hours(&d.find(table, &Keys::of(one)).expect("a row")),
                [(1, 1)],
                "{window:?}: one key"
            );
            // Closed sliding windows are in memory alone.
            if restarts == 0 && matches!(window, Window::Sliding { .. }) {
                break;
            }
            d.restart(&p, Functions::default()).expect("it begins again");
        }
    }
}

/// An earlier release forgot a closed window before it wrote its last changes, so half of it may be
/// in the changelog.
#[test]
fn incomplete_windows_of_an_earlier_release_are_not_restored() {
    let (p, table) = plan(tumbling(Duration::from_secs(3600)));
    let mut d = TestDriver::new(&p, Functions::default()).expect("a driver");
    for at in 0..5 {
        d.pipe("in", Some(b"a"), Some(b"x"), at * HOUR).expect("it is taken");
    }
    let checked = Arc::new(p.check().expect("a sound plan"));
    for (since, kept) in
        [(Some(i64::MIN), vec![0, 1, 2, 3, 4]), (None, vec![3, 4]), (Some(HOUR), vec![1, 2, 3, 4])]
    {
        let counts = BTreeMap::from([("in".to_owned(), 1)]);
        let id = TaskId { subtopology: 0, partition: 0 };
        let mut e = Engine::new(
            checked.clone(),
            Functions::default(),
            EngineOptions::new("t"),
            &counts,
            RepartitionMode::Local,
        )
        .expect("an engine");
        e.open(id).expect("a task");
        let store = e.stores(id).remove(0).name;
        e.set_time(id, &store, 4 * HOUR, since).expect("a store");
        for (key, value) in d.changelog(&store).expect("its changes") {
            e.store(id, &store).unwrap().apply(&key, Some(&value)).expect("an entry");
        }
        assert_eq!(
            hours(&e.view(table).expect("rows")).iter().map(|h| h.0).collect::<Vec<_>>(),
            kept,
            "{since:?}"
        );
    }
}

/// Of more results than are kept the earliest windows go, whole, and not before they are in the
/// changelog.
#[test]
fn oldest_windows_are_evicted_over_capacity() {
    for window in [
        tumbling(Duration::from_secs(1)),
        session(Duration::from_millis(10)),
        sliding(Duration::from_millis(10)),
    ] {
        let (p, table) = plan(window);
        let counts = BTreeMap::from([("in".to_owned(), 1)]);
        let options = EngineOptions { closed_results_max: 30, ..EngineOptions::new("t") };
        let checked = Arc::new(p.check().expect("a sound plan"));
        let mut e =
            Engine::new(checked, Functions::default(), options, &counts, RepartitionMode::Local)
                .expect("an engine");
        e.open(TaskId { subtopology: 0, partition: 0 }).expect("a task");

        let mut rows = 0;
        for second in 0..100i64 {
            let keys: Vec<Vec<u8>> = (0..10).map(|k| format!("k{k}").into_bytes()).collect();
            let keys: Vec<Option<&[u8]>> = keys.iter().map(|k| Some(k.as_slice())).collect();
            let value: Option<&[u8]> = Some(b"x");
            let input = InputBatch {
                keys: &keys,
                values: &[value; 10],
                times: &[second * 1000; 10],
                offsets: &[second; 10],
                ..InputBatch::default()
            };
            e.feed("in", 0, &input, 0).expect("it is fed");
            e.step(true, None).expect("a turn");
            if second == 60 {
                rows = e.view(table).expect("rows").len();
            }
            if second >= 60 {
                e.drain(&mut |_, _, _, _| {});
            }
        }

        let kept = e.view(table).expect("rows");
        // Nothing was committed until then; closed sliding windows are in no changelog, so they
        // need not wait for it.
        assert!(rows == 610 || matches!(window, Window::Sliding { .. }), "{window:?}: {rows}");
        assert!(
            (40..=50).contains(&kept.len()) && kept.len().is_multiple_of(10),
            "{window:?}: {}",
            kept.len()
        );
    }
}
