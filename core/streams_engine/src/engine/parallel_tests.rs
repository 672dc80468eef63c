//! Several threads give the results of one. `run::sim` adds commits, crashes and rebalances.

use super::fork_join::{self, ThreadLease};
use super::{Engine, EngineOptions, InputBatch, RepartitionMode, SPAWNED, ThreadAllowance};
use crate::build::{Builder, Source, count};
use crate::ops::{Functions, catch_panic};
use crate::spill_tests::memory::{is_isolated, peak_during};
use crate::state::spill::MemoryBudget;
use crate::test_topologies::{NAMES, Topology, value};
use crate::{Plan, Result, Type};
use std::collections::BTreeMap;
use std::sync::{Arc, Barrier};
use std::thread;
use wellhead_base::env::Rng;

const PARTITIONS: i32 = 4;

/// Keys, values and timestamps of one partition.
type Records = Vec<(String, Option<String>, i64)>;

fn open(plan: &Plan, functions: Functions, options: EngineOptions, threads: usize) -> Engine {
    let plan = Arc::new(plan.check().unwrap());
    let counts = plan.sources().map(|(_, s)| (s.topic.clone(), PARTITIONS)).collect();
    let mut engine =
        Engine::new(plan, functions, options, &counts, RepartitionMode::Local).unwrap();
    engine.open_all().unwrap();
    engine.set_threads(threads, None);
    engine
}

fn with_input<T>(records: &Records, f: impl FnOnce(&InputBatch<'_>) -> T) -> T {
    let keys: Vec<_> = records.iter().map(|r| Some(r.0.as_bytes())).collect();
    let values: Vec<_> = records.iter().map(|r| r.1.as_deref().map(str::as_bytes)).collect();
    let (offsets, times): (Vec<i64>, Vec<i64>) = (0..).zip(records.iter().map(|r| r.2)).unzip();
    f(&InputBatch { keys: &keys, values: &values, times: &times, offsets: &offsets, headers: None })
}

/// Processes one batch per partition, as the worker does. Returns how many threads it started.
fn poll(engine: &mut Engine, topic: &str, records: &[Records]) -> Result<usize> {
    SPAWNED.set(0);
    let batches: Vec<_> = (0..).zip(records).map(|(p, own)| (topic, p, own.len())).collect();
    let decoded = engine.decode_ahead(&batches, |reader, index| {
        with_input(&records[index], |input| reader.read(topic, index as i32, input))
    });
    for ((partition, own), decoded) in (0..).zip(records).zip(decoded) {
        if !decoded.map_or(Ok(false), |batch| {
            engine.feed_decoded(topic, partition, batch?, &InputBatch::default(), 0)
        })? {
            with_input(own, |input| engine.feed(topic, partition, input, 0))?;
        }
    }
    engine.step(false, Some(0)).map(|()| SPAWNED.get())
}

/// Valid records with distinct keys, in these numbers per partition.
fn records(counts: &[u64]) -> Vec<Records> {
    let record = |i| (format!("k{i}"), Some(value(i, "x")), 1);
    counts.iter().map(|count| (0..*count).map(record).collect()).collect()
}

/// Includes tombstones, malformed values, late rows and future timestamps.
fn random_records(rng: &mut Rng, partition: i32, now: i64) -> Records {
    let count = rng.below(14);
    let record = |_| {
        let value = match rng.below(12) {
            0 => None,
            1 => Some("{".to_owned()),
            text => Some(value(rng.below(16), &text.to_string())),
        };
        let time = if rng.below(60) == 0 { 1 << 40 } else { now + rng.below(50) as i64 };
        (format!("k{}", rng.below(4) as i32 * PARTITIONS + partition), value, time)
    };
    (0..count).map(record).collect()
}

/// Results that depended on the thread count: zonation-core#2, and swarm#74 with surplus threads.
#[test]
fn outputs_changelogs_watermarks_and_queries_equal_those_of_one_thread() {
    compare_with_one_thread(None);
}

#[test]
fn a_memory_budget_does_not_make_threads_change_any_result() {
    compare_with_one_thread(Some(64 << 20));
}

fn compare_with_one_thread(budget_bytes: Option<usize>) {
    for (seed, name) in (0..).zip(NAMES.into_iter().chain(["rekeyed-pairs"])) {
        let (topology, mut rng, mut spawned) = (Topology::new(name, 40), Rng::seeded(seed), 0);
        let options = || EngineOptions {
            timestamp_ahead_ms: Some(9000),
            budget: budget_bytes.map(|bytes| MemoryBudget::new(bytes, None)),
            ..EngineOptions::new("t")
        };
        let mut engines = [1, 2 + seed as usize % 5]
            .map(|threads| open(&topology.plan, topology.functions(), options(), threads));
        for (round, topic) in (0..8).zip(topology.topics().iter().cycle()) {
            let records: Vec<_> =
                (0..PARTITIONS).map(|p| random_records(&mut rng, p, 20 * round)).collect();
            let [want, got] = engines.each_mut().map(|engine| {
                spawned += poll(engine, topic, &records).unwrap();
                let mut changes = BTreeMap::new();
                engine.drain(&mut |id, store, key, value| {
                    changes.insert((id, store.name.clone(), key.to_vec()), value.map(Vec::from));
                });
                let table = topology.table.map(|node| engine.view(node).unwrap().columns);
                let time = (engine.watermarks(), engine.time.maxima().clone());
                let outputs = format!("{:?}", (engine.take_outputs(), engine.dropped_records()));
                (outputs, changes, table, time, engine.counters())
            });
            assert_eq!(got, want, "{name}, round {round}");
        }
        assert!(spawned > 0 && engines[1].counters().records_out > 0, "{name}");
    }
}

/// Workers without input that used a core (bytewax#220), and small batches that more workers made
/// slower (bytewax#405).
#[test]
fn threads_start_only_for_enough_rows_in_several_partitions() {
    let plan = Topology::new("count", 40).plan;
    let mut engine = open(&plan, Functions::default(), EngineOptions::new("t"), 3);
    // The phases are decoding, processing and flushing.
    for (counts, per_phase) in [(&[][..], 0), (&[50], 0), (&[50, 1], 0), (&[9, 9], 1), (&[9; 4], 2)]
    {
        assert_eq!(poll(&mut engine, "a", &records(counts)), Ok(3 * per_phase), "{counts:?}");
    }
}

#[test]
fn rows_that_wait_for_another_partition_start_no_thread() {
    let plan = Topology::new("lookup", 40).plan;
    let mut engine = open(&plan, Functions::default(), EngineOptions::new("t"), 3);
    (0..PARTITIONS).for_each(|partition| engine.set_has_unread("b", partition, true).unwrap());
    poll(&mut engine, "a", &records(&[9; 4])).unwrap();
    assert_eq!((poll(&mut engine, "a", &[]), engine.is_idle()), (Ok(0), false));
}

#[test]
fn a_small_memory_budget_keeps_one_thread() {
    let budget = Some(MemoryBudget::new(1 << 20, None));
    let options = EngineOptions { budget, ..EngineOptions::new("t") };
    let mut engine = open(&Topology::new("count", 40).plan, Functions::default(), options, 4);
    assert_eq!(poll(&mut engine, "a", &records(&[9; 4])), Ok(0));
}

#[test]
fn engines_share_the_threads_of_their_allowance() {
    let (plan, allowance) = (Topology::new("count", 40).plan, ThreadAllowance::new(2));
    let mut engine = open(&plan, Functions::default(), EngineOptions::new("t"), 1);
    engine.set_threads(4, Some(allowance.clone()));
    for (taken, per_phase) in [(0, 2), (1, 1), (5, 0), (0, 2)] {
        let _of_another_engine = ThreadLease::take(1 + taken, Some(&allowance));
        assert_eq!(poll(&mut engine, "a", &records(&[9; 4])), Ok(3 * per_phase), "{taken}");
    }
}

fn plan_of(query: &str) -> Plan {
    let builder = Builder::new();
    builder.sql(&format!("CREATE STREAM a (k string KEY, n int); CREATE {query}")).expect(query);
    builder.plan().unwrap()
}

/// Each partition's records have the values `n` from `first` on, and distinct keys.
fn numbered(first: i64, count: i64) -> Vec<Records> {
    let record = |p, n| (format!("{p}-{n}"), Some(format!("{{\"n\":{n}}}")), 1);
    (0..PARTITIONS).map(|p| (first..first + count).map(|n| record(p, n)).collect()).collect()
}

#[test]
fn large_results_outputs_and_state_stay_within_the_budget_on_four_threads() {
    const BUDGET_BYTES: usize = 16 << 20;
    if !is_isolated() {
        return;
    }

    let wide = "repeat(repeat(k, 100), 100)";
    for (query, rounds, rows) in [
        // Each row's intermediate results are near the limit of one.
        ("STREAM o AS SELECT k, octet_length(concat(HUGE, HUGE)) AS x FROM a", 1, 3),
        ("STREAM o AS SELECT k, WIDE AS x FROM a", 1, 100),
        // The stores begin to spill while the threads run.
        ("TABLE o AS SELECT k, octet_length(max(WIDE)) AS x FROM a GROUP BY k", 2, 80),
    ] {
        let plan = plan_of(&query.replace("HUGE", "repeat(WIDE, 30)").replace("WIDE", wide));
        let [(want, _, alone), (got, spawned, peak)] = [1, 4].map(|threads| {
            let dir = tempfile::tempdir().unwrap();
            let budget = MemoryBudget::new(BUDGET_BYTES, Some(dir.path().to_owned()));
            let options = EngineOptions { budget: Some(budget.clone()), ..EngineOptions::new("t") };
            let mut engine = open(&plan, Functions::default(), options, threads);
            let (mut written, mut spawned) = (Vec::new(), Vec::new());

            let ((), peak) = peak_during(|| {
                for round in 0..rounds {
                    spawned.push(poll(&mut engine, "a", &numbered(round * rows, rows)).unwrap());
                    while let Some(batch) = engine.next_output() {
                        written.extend((0..batch.len()).map(|i| {
                            let value = batch.value(i).unwrap();
                            let end = value[value.len().saturating_sub(20)..].to_vec();
                            (batch.key(i).unwrap().to_vec(), value.len(), end)
                        }));
                    }
                }
            });
            assert_eq!(budget.has_spilled(), query.starts_with("TABLE"), "{query}");
            if budget.has_spilled() {
                written.sort();
            }
            (written, spawned, peak)
        });

        assert_eq!(want.len() as i64, rounds * rows * i64::from(PARTITIONS), "{query}");
        assert!(got == want, "{query}");
        eprintln!("{peak} bytes, and {alone} on one thread: {query}");
        assert!(peak < BUDGET_BYTES.min(alone + BUDGET_BYTES / 4), "{query}");
        assert!(spawned[0] > 0 && spawned[1..].iter().all(|n| *n == 0), "{spawned:?}: {query}");
    }
}

#[test]
fn a_row_beyond_the_budget_is_rejected_once_also_by_a_filter_that_runs_ahead() {
    let plan = plan_of(
        "TABLE o AS SELECT k, count(*) AS c FROM a
         WHERE cardinality(_generate_series(1, n * n * n)) > 1 / n
         GROUP BY k, TUMBLE('1s')",
    );
    let [want, got] = [1, 4].map(|threads| {
        let mut options = EngineOptions::new("t");
        options.budget = Some(MemoryBudget::new(16 << 20, None));
        options.rejections.has_queue = true;
        let mut engine = open(&plan, Functions::default(), options, threads);
        let input: Vec<_> = numbered(0, 2).into_iter().zip(numbered(90, 1)).collect();
        let input: Vec<_> =
            input.into_iter().map(|(small, large)| [small, large].concat()).collect();
        assert_eq!(poll(&mut engine, "a", &input).unwrap() > 0, threads > 1);
        let rejected = engine.take_rejected();
        (rejected.records.len() + rejected.rows.len(), format!("{:?}", engine.dropped_records()))
    });
    assert_eq!((got.0, &got), (PARTITIONS as usize, &want));
}

#[test]
fn only_decoding_is_parallel_in_a_subtopology_with_a_user_function() {
    let caller = thread::current().id();
    let check_thread = move || assert_eq!(thread::current().id(), caller);
    let functions = Topology::new("process", 40)
        .functions()
        .with_foreach("visit", move |_| {
            check_thread();
            Ok(())
        })
        .with_scalar("same", move |args, _| {
            check_thread();
            Ok(args[0].clone())
        });
    let signature = crate::expr::udf::Signature::new("same", &[Type::String], Type::String);
    let call = || signature.call([crate::expr::col("v")]).unwrap();
    for case in 0..6 {
        let builder = Builder::new();
        let rows = builder.stream(Source::json("a", &[("v", Type::String)]).key("k", Type::String));
        match case {
            0 => rows.foreach("visit").to("out"),
            1 => rows.map("same", &[("value", Type::String)]).to("out"),
            2 => rows.process("timers", &[("n", Type::Int)]).to("out"),
            3 => rows.select([("v", call())]).to("out"),
            4 => rows.group_by(&["k"]).agg(&[crate::build::max("v", call())]).to("out"),
            _ => rows.group_by(&["k"]).agg(&[count("n")]).to_stream().foreach("visit").to("out"),
        }
        let mut engine =
            open(&builder.plan().unwrap(), functions.clone(), EngineOptions::new("t"), 2);
        assert_eq!(poll(&mut engine, "a", &records(&[9; 4])), Ok(1), "case {case}");
    }
}

#[test]
fn the_error_of_the_first_failing_partition_is_reported() {
    let builder = Builder::new();
    let statements = "CREATE STREAM a (v int) WITH (strict = true);
        CREATE STREAM out AS SELECT v * v AS square FROM a";
    builder.sql(statements).unwrap();
    for (values, message) in [
        (["1", "1", "?", "?"], "a-2 at offset 0"),
        (["1", "5000000000", "6000000000", "1"], "a-1 at offset 0"),
    ] {
        let records = values.map(|v| vec![(String::new(), Some(format!("{{\"v\":{v}}}")), 1); 9]);
        let mut engine =
            open(&builder.plan().unwrap(), Functions::default(), EngineOptions::new("t"), 4);
        let error = poll(&mut engine, "a", &records).unwrap_err();
        assert!(error.message().contains(message) && SPAWNED.get() > 0, "{error}");
    }
}

#[test]
fn jobs_run_concurrently_and_a_panic_reaches_the_caller() {
    let (caller, both_running) = (thread::current().id(), Barrier::new(2));
    let job = |()| {
        both_running.wait();
        assert!(thread::current().id() == caller, "in another thread");
    };
    let error = catch_panic(|| Ok(fork_join::map(2, vec![(); 2], job))).unwrap_err();
    assert_eq!(error.message(), "the application panicked: in another thread");
}
