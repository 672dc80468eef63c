//! Groups that are larger than the budget.

use super::equivalence::{Changelogs, budget, commit, restore};
use super::memory::{is_isolated, peak_during};
use crate::build::Builder;
use crate::limits::PAST_MS;
use crate::state::lsm::IO_BYTES;
use crate::state::spill::MemoryBudget;
use crate::test_topologies::Topology;
use crate::{Code, Keys, Result, TestDriver};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::env::Rng;

struct Query {
    driver: TestDriver,
    node: usize,
    logs: Changelogs,
    /// The last value of each key of the sink.
    sink: BTreeMap<Option<Vec<u8>>, String>,
}

impl Query {
    fn new(kind: &str, select: &str, budget: Option<&Arc<MemoryBudget>>) -> Query {
        let (builder, mut topology) = (Builder::new(), Topology::new("count", 1));
        let columns = "k string KEY, g int, s string, i int, f float, d decimal(30, 2)";
        let result = builder.sql(&format!("CREATE {kind} a ({columns}); {select}")).unwrap();
        let table = result.table().unwrap();
        table.to("out");
        topology.plan = builder.plan().unwrap();
        let (logs, sink) = Default::default();
        Query { driver: topology.driver(budget), node: table.node(), logs, sink }
    }

    /// An empty value is a tombstone.
    fn pipe(&mut self, rows: &[(u64, String)], time: i64) -> Result<()> {
        let keys: Vec<_> = rows.iter().map(|(key, _)| key.to_string()).collect();
        let values = rows.iter().map(|(_, value)| Some(value.as_bytes()).filter(|v| !v.is_empty()));
        let records = keys.iter().zip(values).map(|(key, v)| (Some(key.as_bytes()), v, time));
        self.driver.pipe_batch("a", 0, &records.collect::<Vec<_>>())?;
        for record in self.driver.read_all("out") {
            match record.value {
                Some(value) => self.sink.insert(record.key, String::from_utf8(value).unwrap()),
                None => self.sink.remove(&record.key),
            };
        }
        Ok(())
    }

    fn commit(&mut self) {
        commit(&mut self.driver, &mut self.logs);
    }

    fn logged_bytes(&self) -> usize {
        self.logs.values().flat_map(BTreeMap::values).map(Vec::len).sum()
    }
}

fn random_row(rng: &mut Rng) -> String {
    let (g, i) = (rng.below(20) / 19, rng.below(2000) as i64 - 1000);
    let (f, d) = (i as f64 / 4.0, i * 1_234_567_890_123_457);
    match rng.below(30) {
        0 => format!(r#"{{"g":{g}}}"#),
        _ => format!(r#"{{"g":{g},"s":"{i}","i":{i},"f":{f},"d":{d}.25}}"#),
    }
}

/// Runs a query with and without a budget. Halfway, each continues from the other's changelog: the
/// one without a budget reads and writes journals as release 0.3 does.
fn compare(kind: &str, select: &str, seed: u64) -> Query {
    let ((budget, _dir), mut rng) = (budget(100_000), Rng::seeded(seed));
    let [mut want, mut got] = [None, Some(&budget)].map(|b| Query::new(kind, select, b));
    for step in 0..8 {
        let keys = if step == 0 { 0..620 } else { step * 70..step * 70 + 80 };
        let rows: Vec<_> = keys.map(|key| (key, random_row(&mut rng))).collect();
        for query in [&mut want, &mut got] {
            query.pipe(&rows, if step == 7 { PAST_MS * 3 / 2 } else { 1 }).unwrap();
            query.commit();
        }
        match step {
            2 => restore(&mut got.driver, &Changelogs::new()),
            5 => {
                std::mem::swap(&mut want.logs, &mut got.logs);
                restore(&mut want.driver, &want.logs);
                restore(&mut got.driver, &got.logs);
            }
            _ => {}
        }
        assert_eq!(got.sink, want.sink, "{select}: seed {seed}, step {step}");
        let [a, b] = [&mut got, &mut want].map(|q| q.driver.find(q.node, &Keys::all()).unwrap());
        assert_eq!(a.columns, b.columns, "{select}: seed {seed}, step {step}");
    }
    assert!(budget.has_spilled() && !got.sink.is_empty());
    got
}

fn seeds() -> std::ops::Range<u64> {
    wellhead_base::testing::seeds(0..1)
}

#[test]
fn aggregates_of_a_stream_equal_those_in_memory() {
    let columns = "count(DISTINCT i) a, avg(DISTINCT f) b, quantile(f, 0.9) c, median(d) e";
    for (seed, rest) in seeds().flat_map(|s| [(s, ""), (s, ", TUMBLE('1 day') EMIT FINAL")]) {
        compare("STREAM", &format!("SELECT g, {columns} FROM a GROUP BY g{rest}"), seed);
    }
}

#[test]
fn aggregates_of_a_table_equal_those_in_memory_and_their_journals_shrink() {
    let select = "SELECT g, count(DISTINCT s) a, sum(DISTINCT i) b, min(f) c, max(s) e, \
                  arg_max(s, i) h, topk(i, 3) j, quantile(d, 0.5) l, quantile_disc(i, 0.1) m \
                  FROM a GROUP BY g";
    for seed in seeds() {
        let mut query = compare("TABLE", select, seed);
        let (before, deleted) = (query.logged_bytes(), |key| (key, String::new()));
        query.pipe(&(20..620).map(deleted).collect::<Vec<_>>(), 1).unwrap();
        query.commit();
        // Each of the journals may keep 4 KiB of cancelled rows.
        let after = query.logged_bytes();
        assert!(after < 8 * 4096 && before > 3 * 8 * 4096, "{before}, {after}");
        query.pipe(&(0..20).map(deleted).collect::<Vec<_>>(), 1).unwrap();
        query.commit();
        // Only the last journal id remains.
        assert_eq!((query.sink.len(), query.logged_bytes()), (0, 8));
    }
}

#[test]
fn sessions_merge_on_disk_as_in_memory() {
    let select = "SELECT g, count(DISTINCT s) a, sum(DISTINCT i) b, quantile(f, 0.9) c, \
                  median(d) e, mode(i) m FROM a GROUP BY g, SESSION('1h') GRACE '1 day'";
    for seed in seeds() {
        let ((budget, _dir), mut rng) = (budget(100_000), Rng::seeded(seed));
        let [mut want, mut got] = [None, Some(&budget)].map(|b| Query::new("STREAM", select, b));
        let mut rows =
            |count| (0..count).map(|key| (key, random_row(&mut rng))).collect::<Vec<_>>();
        for hour in [3, 7] {
            want.pipe(&rows(620), hour * 3_600_000).unwrap();
            want.commit();
        }
        (got.logs, got.sink) = (want.logs.clone(), want.sink.clone());
        restore(&mut got.driver, &got.logs);
        // A large session meets a small one on each side, then a large one.
        for (step, hour) in [1, 2, 5, 4, 6, 6].into_iter().enumerate() {
            let rows = rows(3);
            if step > 3 {
                restore(&mut want.driver, &got.logs);
            }
            for query in [&mut want, &mut got] {
                query.pipe(&rows, hour * 3_600_000).unwrap();
                query.commit();
            }
            assert!(budget.has_spilled());
            assert_eq!(got.sink, want.sink, "seed {seed}, hour {hour}");
        }
    }
}

#[test]
fn sessions_and_modes_may_exceed_the_budget() {
    if !is_isolated() {
        return;
    }
    let (budget, _dir) = budget(1 << 20);
    let select =
        "SELECT g, count(DISTINCT s) n, mode(s) m FROM a GROUP BY g, SESSION('1s') GRACE '1h'";
    let mut query = Query::new("STREAM", select, Some(&budget));
    let ((), peak) = peak_during(|| {
        let batches = (0..50).map(|n| (n * 40..n * 40 + 40, 1000 + n as i64 % 2 * 2000));
        for (ids, time) in batches.chain([(7..8, 2000)]) {
            query.pipe(&users(ids, 1), time).unwrap();
            query.driver.engine().drain(&mut |_, _, _, _| {});
        }
    });
    let mode = users(7..8, 1)[0].1.replace(r#"{"g":0,"s""#, r#""n":2000,"m""#);
    assert!(query.sink.len() == 1 && query.sink.values().all(|row| row.ends_with(&mode)));
    assert!(peak < 1 << 20, "{peak}");
}

#[test]
fn sliding_windows_keep_no_sets_for_distinct_aggregates() {
    let select = |columns| format!("SELECT g, {columns} FROM a GROUP BY g, SLIDE('1s') GRACE '1s'");
    let columns = [
        "count(DISTINCT i) n, sum(DISTINCT i) t",
        "cardinality(histogram(i)) n, CAST(array_sum(collect_set(i)) AS int) t",
    ];
    let [mut got, mut want] = columns.map(|columns| Query::new("STREAM", &select(columns), None));
    let mut rng = Rng::seeded(1);
    for n in 0..80 {
        let row = [(0, format!(r#"{{"g":0,"i":{}}}"#, rng.below(40)))];
        let time = 5000 + n * 20 - 10 * rng.below(50) as i64;
        for query in [&mut got, &mut want] {
            query.pipe(&row, time).unwrap();
        }
        if n == 50 {
            restore(&mut got.driver, &Changelogs::new());
        }
    }
    assert_eq!(got.sink, want.sink);
    let [bytes, with_sets] = [got, want].map(|mut query| query.driver.engine().state_bytes());
    assert!(bytes < with_sets / 4, "{bytes}, {with_sets}");
}

/// Rows with distinct strings of 500 bytes, in scattered order.
fn users(ids: std::ops::Range<u64>, groups: u64) -> Vec<(u64, String)> {
    let user = |id: u64| format!("{:020}", id.wrapping_mul(0x9e37_79b9_7f4a_7c15)).repeat(25);
    ids.map(|id| (id, format!(r#"{{"g":{},"s":"{}"}}"#, id % groups, user(id)))).collect()
}

fn io_bytes() -> usize {
    IO_BYTES.with(|[read, written]| read.take() + written.take())
}

#[test]
fn a_distinct_count_beyond_the_budget_takes_bounded_memory_and_work() {
    if !is_isolated() {
        return;
    }
    let (budget, _dir) = budget(1 << 20);
    let select = "SELECT count(DISTINCT s) n FROM a GROUP BY TUMBLE('1 day')";
    let (mut query, mut logged) = (Query::new("STREAM", select, Some(&budget)), 0);
    let ((), peak) = peak_during(|| {
        for first in (0..6000).step_by(40) {
            query.pipe(&users(first..first + 45, 1), 1).unwrap();
            query.driver.engine().drain(&mut |_, _, _, v| logged += v.map_or(0, <[u8]>::len));
        }
    });
    let (state_bytes, io) = (6005 * 500, io_bytes());
    assert!(query.sink.values().next().unwrap().contains(r#""n":6005"#), "{:?}", query.sink);
    assert!(peak < 1 << 20 && logged < state_bytes / 4 * 5, "{peak}, {logged}");
    assert!(io < 40 * state_bytes, "{io}");

    // Later writes remove the expired window from the disk.
    query.pipe(&users(0..2500, 1), 5 * PAST_MS).unwrap();
    query.commit();
    let ((task, store), mut stored) = (query.logs.keys().next().unwrap(), 0);
    query.driver.engine().scan(*task, store, &mut |_, value| stored += value.len()).unwrap();
    assert!((2500 * 500..2600 * 500).contains(&stored), "{stored}");
}

/// Release 0.2 stored hashes, which release 0.3 kept at the end of a journal's checkpoint.
#[test]
fn an_inherited_hash_counts_once() {
    let ((budget, _dir), select) = (budget(100), "SELECT count(DISTINCT s) n FROM a");
    let mut old = Query::new("STREAM", "SELECT approx_count_distinct(s) n FROM a", None);
    old.pipe(&users(0..10, 1), 1).unwrap();
    old.commit();
    let mut query = Query::new("STREAM", select, Some(&budget));
    query.pipe(&users(0..1, 1), 1).unwrap();
    query.commit();
    *query.logs.values_mut().next().unwrap() = old.logs.pop_first().unwrap().1;
    for ids in [10..30, 0..5, 3..8] {
        restore(&mut query.driver, &query.logs);
        query.pipe(&users(ids, 1), 1).unwrap();
        query.commit();
        assert_eq!(query.sink.values().next().unwrap(), r#"{"n":30}"#);
    }
}

const COLLECT: &str = "SELECT g, cardinality(collect_set(s)) n FROM a GROUP BY g";

#[test]
fn a_group_without_an_index_stays_in_memory_until_it_fails() {
    let (budget, _dir) = budget(1 << 20);
    let mut query = Query::new("STREAM", COLLECT, Some(&budget));
    query.pipe(&users(0..800, 800), 1).unwrap();
    assert!(budget.has_spilled());
    io_bytes();
    let error = (0..2000).find_map(|id| query.pipe(&users(id..id + 1, 1), 1).err()).unwrap();
    assert!(
        error.code == Code::CRIT_SYS_RESOURCE && error.message().contains(r#"{"g":0}"#),
        "{error}"
    );
    let io = io_bytes();
    assert!(io < 8 << 20, "{io}");
}

#[test]
fn large_groups_that_evict_each_other_fail() {
    let (budget, _dir) = budget(1 << 20);
    let mut query = Query::new("STREAM", COLLECT, Some(&budget));
    let row = |g: u64, s: &str| (0, format!(r#"{{"g":{},"s":"{s}"}}"#, g % 8));
    for n in 0..8 * 4 {
        query.pipe(&[row(n / 4, &(n % 4).to_string().repeat(25_000))], 1).unwrap();
    }
    let error = query.pipe(&(0..1000).map(|g| row(g, "")).collect::<Vec<_>>(), 1).unwrap_err();
    assert!(error.message().contains("its large keys do not fit into memory together"), "{error}");
}
