//! Indexed groups and hot join keys through crashes, standbys and changes of the budget. The
//! reference is a run of the same input in memory and without faults.

use super::statements::{checked, record};
use super::{ALL, Guarantee, NONE, SCENARIO, Scenario, SimApplication, World, each_seed};
use std::collections::BTreeSet;
use std::rc::Rc;
use wellhead_base::env::Rng;
use wellhead_streams_engine::state::spill::{FAULT, Fault};

const HOUR_MS: i64 = 3_600_000;
/// Five such values start a journal.
const WIDE: &str = "repeat(CAST(v + 1000 AS string), 210)";
const COLUMNS: &str = "count(DISTINCT WIDE) AS n, substr(mode(WIDE), 1, 4) AS m";
/// The kind of the input, and the query.
const QUERIES: [(&str, &str); 4] = [
    ("TABLE", "TABLE out AS SELECT g, COLUMNS, substr(max(WIDE), 1, 4) AS x FROM a GROUP BY g"),
    ("STREAM", "TABLE out AS SELECT g, COLUMNS FROM a GROUP BY g, TUMBLE('1 day') GRACE '1 day'"),
    ("STREAM", "TABLE out AS SELECT g, COLUMNS FROM a GROUP BY g, SESSION('1 hour') GRACE '1 day'"),
    (
        "STREAM",
        "STREAM out AS SELECT a.k AS x, a.v AS y, b.v AS z FROM a JOIN b WITHIN 1 DAY ON a.g = b.g",
    ),
];

fn results(seed: u64, scenario: Scenario) -> BTreeSet<(String, String)> {
    let (kind, query) = QUERIES[seed as usize % QUERIES.len()];
    let query = query.replace("COLUMNS", COLUMNS).replace("WIDE", WIDE);
    let plan = checked(&format!(
        "CREATE {kind} a (k string KEY, g string, v int) WITH (topic = 'in');
         CREATE STREAM b (k string KEY, g string, v int) WITH (topic = 'other'); CREATE {query}"
    ));
    let (world, mut rng) = (Rc::new(World::new(seed, scenario.faults)), Rng::seeded(seed));
    let application = SimApplication::new(world, plan, 0, scenario, None);
    // Later rows connect the sessions of earlier ones.
    for (phase, hour) in [1, 3, 5, 2, 4].into_iter().enumerate() {
        for topic in ["in"; 8].into_iter().chain(["other"]) {
            let (key, group) = (format!("k{}", rng.below(15)), rng.below(10) / 9);
            application.write(topic, record(&key, group, rng.below(40) as i64, hour * HOUR_MS));
        }
        if scenario.state_max_bytes.is_none() {
            continue;
        }
        application.churn();
        if phase == 3 {
            // The last process reads the journals into memory, or into a new index.
            application.settle();
            application.stop_all();
            let has_budget = application.world.below(2) == 0;
            let client = &mut application.config.borrow_mut().client;
            client.retain(|(name, _)| has_budget || name != "state.max.bytes");
        }
    }
    application.settle();
    if query.starts_with("TABLE") {
        return application.sink_rows().into_iter().collect();
    }
    let values = application.committed("out").into_iter().filter_map(|r| r.value);
    let mut rows: Vec<_> = values.map(|value| String::from_utf8(value).unwrap()).collect();
    rows.sort();
    rows.dedup_by(|a, b| a == b && scenario.guarantee == Guarantee::AtLeastOnce);
    rows.into_iter().zip((0..).map(|n: u32| n.to_string())).collect()
}

fn with_reference(seed: u64) -> [BTreeSet<(String, String)>; 2] {
    let guarantee = [Guarantee::ExactlyOnce, Guarantee::AtLeastOnce][seed as usize % 2];
    let calm = Scenario { guarantee, faults: NONE, processes: 1, ..SCENARIO };
    let (processes, standbys) = (1 + seed as usize % 3, seed as usize / 2 % 2);
    let faulty =
        Scenario { faults: ALL, processes, standbys, state_max_bytes: Some(4_000), ..calm };
    [faulty, calm].map(|scenario| results(seed, scenario))
}

#[test]
fn large_groups_are_exact_despite_crashes() {
    each_seed(4, |seed| {
        let [got, want] = with_reference(seed);
        assert!(!want.is_empty());
        assert_eq!(got, want);
    });
}

#[test]
fn a_temporal_join_finds_each_version_despite_crashes() {
    const VERSIONS: i64 = 60;
    let plan = checked(
        "CREATE STREAM a (k string KEY, g string, v int) WITH (topic = 'in');
         CREATE TABLE t (k string KEY, g string, v int) WITH (topic = 'other');
         CREATE STREAM out AS SELECT a.v AS x, t.v AS y FROM a JOIN t GRACE '1 day' ON a.k = t.k",
    );
    each_seed(2, |seed| {
        let (processes, standbys) = (1 + seed as usize % 3, seed as usize / 2 % 2);
        let (guarantee, state_max_bytes) = (Guarantee::ExactlyOnce, Some(2_000));
        let scenario =
            Scenario { guarantee, faults: ALL, processes, standbys, state_max_bytes, ..SCENARIO };
        let world = Rc::new(World::new(seed, ALL));
        let application = SimApplication::new(world, plan.clone(), 0, scenario, None);
        // The second half lies between the versions of the first.
        for half in 0..2 {
            for v in (half..VERSIONS).step_by(2) {
                application.write("other", record("k", 0, v, HOUR_MS + 10 * v));
                application.write("in", record("k", 0, v, HOUR_MS + 10 * v + 5));
            }
            application.churn();
        }
        application.settle();
        application.write("in", record("k", 0, 0, 48 * HOUR_MS));
        application.churn();
        for _ in 0..3 {
            application.settle();
            application.world.clock.advance(10_000);
        }
        let rows = application.committed("out").into_iter().filter_map(|r| r.value);
        let want = (0..VERSIONS).map(|v| format!(r#"{{"k":"k","x":{v},"y":{v}}}"#));
        assert_eq!(
            rows.map(|r| String::from_utf8(r).unwrap()).collect::<Vec<_>>(),
            want.collect::<Vec<_>>()
        );
    });
}

#[test]
fn the_simulation_finds_a_row_that_only_the_index_has() {
    FAULT.set(Some(Fault::IndexedRowUnlogged));
    assert!((0..20).map(with_reference).any(|[got, want]| got != want));
}
