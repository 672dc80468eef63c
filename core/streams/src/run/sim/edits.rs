//! Edits as a cluster applies them: `state.version` changes only where `evolve::edit` asks for it.

use super::sinks::{query, stream_query};
use super::statements::{checked, program, record};
use super::{ALL, Faults, INPUTS, NONE, each_seed};
use std::cell::Cell;
use std::rc::Rc;
use wellhead_base::env::Clock;
use wellhead_streams_engine::evolve::edit::StateChange;

const OF_STREAMS: [&str; 7] = [
    "g, sum(v) AS n FROM a GROUP BY g",
    "g, sum(v) * 2 AS twice FROM a GROUP BY g",
    "g, sum(v) AS n FROM a WHERE v > 4 GROUP BY g",
    "g, sum(v) AS n FROM a WHERE v > 99 GROUP BY g",
    "g, sum(v) AS n FROM b GROUP BY g",
    "count(*) AS n FROM a GROUP BY k, TUMBLE('1s')",
    "count(*) AS total FROM a GROUP BY k, TUMBLE('1s')",
];
const OF_TABLES: [&str; 5] = [
    "k, v FROM a",
    "k, g FROM a WHERE v > 4",
    "id AS k, v FROM b",
    "a.k, a.v + b.v AS n FROM a JOIN b ON a.k = b.id",
    "a.k, a.v - b.v AS n FROM a JOIN b ON a.g = b.id",
];

#[test]
fn a_table_equals_a_fresh_run_after_edits_of_it_and_of_its_input() {
    each_seed(8, |seed| {
        let all = [&OF_STREAMS.map(stream_query)[..], &OF_TABLES.map(query)];
        let (all, edited) = (all[seed as usize % 2], program(seed, &query("* FROM a"), 2, ALL));
        let (world, mut input, mut version) = (&edited.world, Vec::new(), Vec::new());
        let mut at = world.below(all.len() as u64) as usize;
        for round in 0..4 {
            at = (at + world.below(3) as usize) % all.len();
            let (sql, new) = (&all[at], checked(&all[at]));
            let mut change = StateChange::between(&edited.plan.replace(new.clone()), &new);
            // The query that writes the input is edited, and fills it again.
            if world.below(4) == 0 {
                world.expire("in");
                input.retain(|(topic, _)| *topic != "in");
                change.new_sources.insert("in".to_owned());
            }
            version.extend(change.replay_reason.map(|_| round.to_string()));
            version.extend(change.new_sources.iter().map(|topic| format!("{topic}={round}")));
            edited.config.borrow_mut().client.push(("state.version".into(), version.join(" ")));
            for i in 0..world.below(16) as usize {
                let (key, time) = (format!("k{}", world.below(6)), round * 500_000_000 + i as i64);
                let row = record(&key, world.below(6), world.below(10) as i64, time);
                edited.write(INPUTS[i % 2], row.clone());
                input.push((INPUTS[i % 2], row));
            }
            edited.churn();
            edited.run_sql(sql);
            let fresh = program(0, sql, 1, NONE);
            input.iter().for_each(|(topic, row)| fresh.write(topic, row.clone()));
            fresh.settle();
            assert_eq!(edited.sink_rows(), fresh.sink_rows(), "{sql}, version {version:?}");
        }
    });
}

#[test]
fn compaction_during_a_rebuild_publishes_no_partial_count() {
    let sql = |count| query(&format!("g, {count} AS n FROM a GROUP BY g"));
    // The cleaner runs at a later call in each round, until the rebuild is over before it.
    for delay in (0..).step_by(60) {
        let program = program(0, &sql("count(*)"), 1, NONE);
        let world = &program.world;
        world.configure("in", &[("cleanup.policy".into(), "compact".into())]);
        (0..9).for_each(|key| program.write("in", record(&format!("k{key}"), 0, 0, 1)));
        program.run_sql(&sql("count(*)"));
        let (before, calls) = (program.committed("out").len(), Rc::new(Cell::new(0)));
        let (other, counted) = (Rc::downgrade(&program), calls.clone());
        world.other.replace(Some(Rc::new(move || {
            let is_due = counted.replace(counted.get() + 1) == delay;
            let Some(program) = other.upgrade().filter(|_| is_due) else { return };
            (0..5).for_each(|key| program.write("in", record(&format!("k{key}"), 0, 1, 2)));
            program.world.roll_segments("in");
            let now_ms = program.world.clock.wall_ms();
            program.world.topics.borrow_mut().values_mut().for_each(|log| log.clean(now_ms));
        })));
        world.faults.set(Faults { stalls: 10_000, ..NONE });
        program.plan.replace(checked(&sql("count(v) + 1")));
        program.start();
        assert!((0..10).any(|_| program.turn() && program.committed("out").len() > before));
        let published = String::from_utf8(program.committed("out")[before].value.clone().unwrap());
        assert!(published.unwrap().contains(r#""n":10"#), "delay {delay}");
        if calls.get() < delay {
            break;
        }
    }
}
