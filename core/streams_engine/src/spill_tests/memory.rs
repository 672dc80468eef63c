//! Peak allocation with state at ten times the budget.

use crate::Keys;
use crate::engine::{Engine, InputBatch};
use crate::state::snapshot;
use crate::state::spill::MemoryBudget;
use crate::test_topologies::{Topology, value};
use peak_alloc::PeakAlloc;
use std::path::Path;
use std::process::Command;

#[global_allocator]
static ALLOCATED: PeakAlloc = PeakAlloc;

const BUDGET_BYTES: usize = 2 << 20;
/// A quarter is for the clients' buffers. The spill file and a snapshot also have a fixed cost.
const ENGINE_BYTES: usize = BUDGET_BYTES / 4 * 3 + (256 << 10);
const WINDOW_MS: i64 = 1_000_000;

/// The allocator counts all threads, so a test needs a process of its own. Unless this is that
/// process, it runs the current test there and returns false.
pub fn is_isolated() -> bool {
    if std::env::var_os("WELLHEAD_TEST_CHILD").is_some() {
        return true;
    }
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap(), "--nocapture"])
        .env("WELLHEAD_TEST_CHILD", "1")
        .output()
        .unwrap();
    eprint!("{}", String::from_utf8_lossy(&child.stderr));
    assert!(String::from_utf8_lossy(&child.stdout).contains(" 1 passed"));
    false
}

pub fn peak_during<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let base = ALLOCATED.current_usage();
    ALLOCATED.reset_peak_usage();
    (work(), ALLOCATED.peak_usage() - base)
}

#[test]
fn a_single_store_of_half_the_budget_does_not_spill() {
    let dir = tempfile::tempdir().unwrap();
    let budget = MemoryBudget::new(BUDGET_BYTES, Some(dir.path().to_owned()));
    let builder = crate::build::Builder::new();
    builder
        .sql("CREATE STREAM a (k string KEY, v int); SELECT k, count(*) FROM a GROUP BY k")
        .unwrap();
    let mut topology = Topology::new("count", 1);
    topology.plan = builder.plan().unwrap();
    let mut driver = topology.driver(Some(&budget));
    for keys in (0..12_000).map(|key| format!("{key:016}")).collect::<Vec<_>>().chunks(100) {
        let records = keys.iter().map(|key| (Some(key.as_bytes()), Some(&b"{}"[..]), 0));
        driver.pipe_batch("a", 0, &records.collect::<Vec<_>>()).unwrap();
    }
    assert!(driver.engine().state_bytes() > BUDGET_BYTES / 2 && !budget.has_spilled());
}

/// Includes more due timers than fit in memory (FLINK-10068).
#[test]
fn memory_stays_within_the_budget() {
    if !is_isolated() {
        return;
    }
    let names = ["tumbling", "process", "rank"].into_iter();
    let over: Vec<_> = names.filter(|name| peak_bytes(name, 3800) > ENGINE_BYTES).collect();
    assert!(over.is_empty(), "{over:?}");
}

fn peak_bytes(name: &str, value_bytes: usize) -> usize {
    let (topology, dir) = (Topology::new(name, WINDOW_MS), tempfile::tempdir().unwrap());
    let budget = MemoryBudget::new(BUDGET_BYTES, Some(dir.path().to_owned()));
    let (mut driver, topics) = (topology.driver(Some(&budget)), topology.topics());
    let (engine, text) = (driver.engine(), "x".repeat(value_bytes));
    // An entry needs at least 100 bytes beside its value.
    let rows = 10 * BUDGET_BYTES / (value_bytes + 100);

    let (base, mut peaks) = (ALLOCATED.current_usage(), Vec::new());
    ALLOCATED.reset_peak_usage();
    let mut measure = |phase: &'static str| {
        peaks.push((ALLOCATED.peak_usage() - base, phase));
        ALLOCATED.reset_peak_usage();
    };

    let batch_rows = rows.div_ceil(600);
    for (first, topic) in (0..rows).step_by(batch_rows).zip(topics.iter().cycle()) {
        let times: Vec<i64> = (first as i64..).take(batch_rows).collect();
        let records: Vec<_> =
            times.iter().map(|i| (format!("k{i}"), value(*i as u64, &text))).collect();
        let (keys, values): (Vec<_>, Vec<_>) =
            records.iter().map(|(k, v)| (Some(k.as_bytes()), Some(v.as_bytes()))).unzip();
        let input = InputBatch {
            keys: &keys,
            values: &values,
            times: &times,
            offsets: &times,
            headers: None,
        };
        engine.feed(topic, 0, &input, 0).unwrap();
        engine.step(true, None).unwrap();
        while engine.next_output().is_some() {}
    }
    measure("process");

    engine.drain(&mut |_, _, _, _| {});
    measure("commit");
    restart(engine, dir.path());
    measure("restart");
    if let Some(table) = topology.table {
        engine.find(table, &Keys::range(["k2"], ["k9"]).limit(5)).unwrap();
    }
    measure("query");

    engine.advance(3 * WINDOW_MS).unwrap();
    let emitted: usize = std::iter::from_fn(|| engine.next_output()).map(|batch| batch.len()).sum();
    measure("close");
    assert!(emitted >= rows || !["tumbling", "session", "streams", "process"].contains(&name));
    eprintln!("{name}: {peaks:?}");
    peaks.iter().max().unwrap().0
}

/// Writes each store to a snapshot, and restores it from there.
fn restart(engine: &mut Engine, dir: &Path) {
    let path = dir.join("snapshot");
    for task in engine.tasks().collect::<Vec<_>>() {
        for spec in engine.stores(task) {
            snapshot::write(&path, &snapshot::Header::default(), |each| {
                engine.scan(task, &spec.name, each)
            })
            .unwrap();
            let store = engine.store(task, &spec.name).unwrap();
            store.reset_to((store.time(), store.retained_since()));
            snapshot::read(&path)
                .unwrap()
                .unwrap()
                .entries(|key, value| store.apply(key, Some(value)))
                .unwrap();
        }
    }
}
