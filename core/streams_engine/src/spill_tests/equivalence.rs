//! A budget changes no result.

use crate::driver::Record;
use crate::engine::TaskId;
use crate::limits::PAST_MS;
use crate::search_steps;
use crate::state::Store;
use crate::state::sorted::SortedStore;
use crate::state::spill::MemoryBudget;
use crate::test_topologies::{NAMES, Topology, value};
use crate::{Code, Keys, TestDriver};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::env::Rng;

/// Compacted, by task and store.
pub type Changelogs = BTreeMap<(TaskId, String), BTreeMap<Vec<u8>, Vec<u8>>>;

pub fn budget(bytes: usize) -> (Arc<MemoryBudget>, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    (MemoryBudget::new(bytes, Some(dir.path().to_owned())), dir)
}

pub fn commit(driver: &mut TestDriver, logs: &mut Changelogs) {
    driver.engine().drain(&mut |task, store, key, value| {
        let log = logs.entry((task, store.name.clone())).or_default();
        match value {
            Some(value) => log.insert(key.to_vec(), value.to_vec()),
            None => log.remove(key),
        };
    });
    driver.engine().check_state().unwrap();
}

/// Empties each store and restores it from its changelog, or else from a snapshot.
pub fn restore(driver: &mut TestDriver, logs: &Changelogs) {
    let engine = driver.engine();
    for task in engine.tasks().collect::<Vec<_>>() {
        for spec in engine.stores(task) {
            let (store, mut snapshot) = (engine.store(task, &spec.name).unwrap(), BTreeMap::new());
            store.scan(&mut |key, value| drop(snapshot.insert(key.to_vec(), value.to_vec())));
            store.reset_to((store.time(), store.retained_since()));
            for (key, value) in logs.get(&(task, spec.name)).unwrap_or(&snapshot) {
                store.apply(key, Some(value)).unwrap();
            }
        }
    }
}

fn compare(name: &str, seed: u64) {
    let (topology, mut rng) = (Topology::new(name, 40), Rng::seeded(seed));
    let (budget, _dir) =
        budget([if name == "regroup" { 4000 } else { 12_000 }, 100, 30_000][seed as usize % 3]);
    let mut drivers = [topology.driver(None), topology.driver(Some(&budget))];
    let (topics, mut logs, mut now) = (topology.topics(), Changelogs::new(), 1000);
    let mut spilled = false;
    let context = format!("{name}, seed {seed}");

    for step in (0..if seed == 0 { 12 } else { 30 }).rev() {
        let mut records = Vec::new();
        for _ in 0..=rng.below(14) {
            now += [0, 0, 1, 2, 9][rng.below(5) as usize] + 150 * i64::from(rng.below(50) == 0);
            let time = now - if rng.below(6) == 0 { rng.below(60) as i64 } else { 0 };
            // Long values start journals.
            let text = rng.below(100).to_string().repeat(if rng.below(12) == 0 { 2100 } else { 1 });
            let value = (rng.below(8) > 0).then(|| value(rng.below(16), &text));
            records.push((format!("k{}", rng.below(16)), value, time));
        }
        let records: Vec<_> = records
            .iter()
            .map(|(k, v, time)| (Some(k.as_bytes()), v.as_deref().map(str::as_bytes), *time))
            .collect();

        let topic = &topics[rng.below(topics.len() as u64) as usize];
        now += if step == 0 { 500 } else { PAST_MS * i64::from(rng.below(25) == 0) };
        let [mut want, mut got] = drivers.each_mut().map(|driver| {
            driver.pipe_batch(topic, 0, &records).expect(&context);
            if step % 4 == 0 {
                driver.advance_time(now).expect(&context);
            }
            driver.read_all("out")
        });

        // Only records of different keys at one deadline may change places.
        if name == "streams" {
            let times = |all: &[Record]| all.iter().map(|r| r.timestamp).collect::<Vec<_>>();
            assert_eq!(times(&got), times(&want), "{context}");
            for records in [&mut want, &mut got] {
                records.sort_by_key(|r| r.key.clone());
            }
        }
        assert!(!topology.exact_output || got == want, "{context}, step {step}: the output");
        if let Some(table) = topology.table {
            let key = format!("k{}", rng.below(16));
            let keys = [Keys::all(), Keys::of([&*key]), Keys::range([key], ["k7"]).limit(3)];
            let [want, got] =
                drivers.each_mut().map(|d| d.find(table, &keys[step % 3]).expect(&context).columns);
            assert!(got == want, "{context}, step {step}: {:?}", keys[step % 3]);
        }

        spilled |= budget.has_spilled();
        let action = rng.below(6);
        if action < 3 {
            commit(&mut drivers[1], &mut logs);
        }
        match action {
            0 => restore(&mut drivers[1], &logs),
            1 => restore(&mut drivers[1], &Changelogs::new()),
            _ => {}
        }
    }

    assert_eq!(drivers[1].counters().late, drivers[0].counters().late, "{context}");
    assert!(spilled || seed > 1, "{context}: nothing has spilled");
}

#[test]
fn outputs_queries_and_restores_equal_those_without_a_budget() {
    let seeds = wellhead_base::testing::seeds(0..1);
    let runs = seeds.flat_map(|seed| NAMES.map(|name| (name, seed)));
    // In this run, a skipped row has a time beyond the next deadline.
    let runs = runs.chain([("hopping", 2)]);
    let failed: Vec<_> = runs
        .filter(|(name, seed)| std::panic::catch_unwind(|| compare(name, *seed)).is_err())
        .collect();
    assert_eq!(failed, []);
}

#[test]
fn expired_windows_and_their_journals_leave_the_disk() {
    let (budget, _dir) = budget(20_000);
    let mut driver = Topology::new("tumbling", 40).driver(Some(&budget));
    let row = value(0, &"x".repeat(5000));
    for day in 0..40 {
        driver.pipe("a", Some(b"k"), Some(row.as_bytes()), day * PAST_MS).unwrap();
        commit(&mut driver, &mut Changelogs::new());
    }
    let task = driver.engine().tasks().next().unwrap();
    let store = driver.engine().stores(task).remove(0).name;
    assert!(budget.has_spilled() && driver.changelog(&store).unwrap().len() < 30);
}

#[test]
fn a_filter_pages_through_its_spilled_input() {
    let ((budget, _dir), topology) = (budget(100_000), Topology::new("filter", 40));
    let mut driver = topology.driver(Some(&budget));
    let rows: Vec<_> =
        (0..1100).map(|i| (format!("{i:04}"), value(if i < 1020 { 0 } else { 5 }, ""))).collect();
    let records: Vec<_> =
        rows.iter().map(|(k, v)| (Some(k.as_bytes()), Some(v.as_bytes()), 0)).collect();
    driver.pipe_batch("a", 0, &records).unwrap();
    assert!(budget.has_spilled());
    assert_eq!(driver.table(topology.table.unwrap()).unwrap().len(), 80);
}

#[test]
fn a_store_that_cannot_spill_fails_with_its_name_and_the_budget() {
    let fill = |name: &str, budget: &Arc<MemoryBudget>, keys: i64| {
        let mut driver = Topology::new(name, 1000).driver(Some(budget));
        let row = value(0, &"x".repeat(20_000));
        let pipe = |i: i64| {
            driver.pipe("a", Some(format!("k{}", i % keys).as_bytes()), Some(row.as_bytes()), i)
        };
        let error = (0..20).try_for_each(pipe).expect_err(name);
        let task = driver.engine().tasks().next().unwrap();
        let store = driver.engine().stores(task).remove(0).name;
        assert_eq!(error.code, Code::CRIT_SYS_RESOURCE);
        let start = format!("store {store} exceeds the memory budget (state.max.bytes=100000)");
        assert!(error.message().starts_with(&start), "{error}");
        error.message().to_owned()
    };
    for name in ["table", "count", "process", "rank"] {
        assert!(fill(name, &MemoryBudget::new(100_000, None), 20).contains("state.dir is not set"));
    }
    assert!(fill("journal", &budget(100_000).0, 1).contains("a single key"));
}

/// Each entry counts as 1,000 bytes.
fn sorted_store(budget: &Arc<MemoryBudget>, keys: u32) -> SortedStore {
    let mut store = SortedStore::default();
    store.set_budget(budget, "store");
    (0..keys).for_each(|key| store.apply(&key.to_be_bytes(), Some(&[0; 848])).unwrap());
    store
}

#[test]
fn an_idle_store_yields_its_memory_to_a_starved_one() {
    let (budget, _dir) = budget(400_000);
    let mut idle = [125, 65, 35, 18].map(|keys| sorted_store(&budget, keys));
    idle[0].drain(&mut |_, _| {});
    assert!(!budget.has_spilled(), "state that fits stays in memory");
    let _busy = sorted_store(&budget, 20);
    idle[0].drain(&mut |_, _| {});
    assert_eq!(idle[0].bytes(), 0);
    assert!(idle[0].get(&[0; 4]).unwrap().is_some());
}

#[test]
fn emptying_a_spilled_queue_takes_linear_time() {
    let (budget, _dir) = budget(400_000);
    let mut store = sorted_store(&budget, 300);
    let steps = search_steps::count_during(|| {
        for expected in (0..300u32).map(u32::to_be_bytes) {
            let mut first = Vec::new();
            store
                .scan_from(&[], &[], &mut |key, _| {
                    first = key.to_vec();
                    Ok(false)
                })
                .unwrap();
            assert_eq!(first, expected);
            store.remove(&first);
        }
    });
    assert!((300..3000).contains(&steps), "{steps}");
}

#[test]
fn fan_out_spills_or_fails() {
    let run = |name: &str, budget: &Arc<MemoryBudget>, left_keys: i64| {
        let topology = Topology::new(name, 1000);
        let (mut driver, row) = (topology.driver(Some(budget)), value(0, &"x".repeat(1000)));
        for (topic, keys) in topology.topics().iter().zip([left_keys, 1]) {
            let keys: Vec<_> = (0..50).map(|i| format!("k{}", i % keys)).collect();
            let records: Vec<_> = keys
                .iter()
                .zip(5000..)
                .map(|(k, time)| (Some(k.as_bytes()), Some(row.as_bytes()), time))
                .collect();
            driver.pipe_batch(topic, 0, &records).map_err(|e| e.code)?;
        }
        Ok(driver.read_all("out").len())
    };
    assert_eq!(run("streams", &budget(1 << 20).0, 1), Ok(2500));
    assert_eq!(run("streams", &MemoryBudget::new(1 << 20, None), 1), Err(Code::CRIT_SYS_RESOURCE));
    assert_eq!(run("rekeyed-pairs", &budget(1 << 20).0, 1), Ok(1));
    assert_eq!(run("foreign", &budget(1 << 20).0, 50), Ok(2500));
    assert_eq!(
        run("rekeyed-pairs", &MemoryBudget::new(1 << 20, None), 1),
        Err(Code::CRIT_SYS_RESOURCE)
    );
    assert_eq!(run("sliding-collect", &budget(1 << 20).0, 1), Err(Code::CRIT_SYS_RESOURCE));
}

#[test]
fn large_arguments_of_small_rows_are_counted() {
    let (budget, _dir) = budget(1 << 20);
    let mut driver = Topology::new("long-max", 1).driver(Some(&budget));
    for key in 0..80 {
        let row = value(0, if key < 60 { "" } else { "x" });
        driver.pipe("a", Some(format!("k{key}").as_bytes()), Some(row.as_bytes()), 0).unwrap();
    }
    assert!(budget.has_spilled());
}
