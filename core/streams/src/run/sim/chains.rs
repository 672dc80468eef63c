//! Chains of applications give the result of one, and live input gives that of a backlog.

use super::cluster::{Faults, IDS_PER_APPLICATION, World};
use super::log::SimRecord;
use super::statements::{Input, backlog, checked, record};
use super::{ALL, Guarantee, NONE, PARTITIONS, SCENARIO, Scenario, SimApplication, each_seed};
use std::collections::BTreeMap;
use std::rc::Rc;
use wellhead_base::env::{Clock, Rng};
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::Consistent;
use wellhead_streams_engine::engine::partition_of;

mod replays;
mod rescaling;
mod split_keys;
mod wall_clock;

const RELATIONS: &str = "
    CREATE STREAM a (k string KEY, g string, v int) WITH (topic = 'in');
    CREATE STREAM b (k string KEY, g string, v int) WITH (topic = 'other');
    CREATE TABLE t (k string KEY, g string, v int) WITH (topic = 'other');
    CREATE STREAM m (k string KEY, g string, v int);
    CREATE STREAM n (k string KEY, g string, v int);";
const COPY: &str = "INSERT INTO m SELECT k, g, v FROM a";
const COPY_B: &str = "INSERT INTO m SELECT k, g, v FROM b";
const UNION: &str = "(SELECT k, g, v FROM a UNION ALL SELECT k, g, v FROM b)";

fn sums(from: &str) -> String {
    format!(
        "CREATE TABLE out AS SELECT g, sum(v) AS s FROM {from}
         GROUP BY g, TUMBLE('2s') EMIT FINAL"
    )
}

/// Applications in one cluster. The last one writes `out`.
struct Chain {
    world: Rc<World>,
    links: Vec<Rc<SimApplication>>,
}

impl Chain {
    fn new(seed: u64, statements: &[&str], kind: Scenario) -> Chain {
        let world = Rc::new(World::new(seed, NONE));
        ["m", "n", "d"].iter().for_each(|topic| world.add_topic(topic, PARTITIONS));
        let link = |(nth, sql): (usize, &&str)| {
            let plan = checked(&format!("{RELATIONS} {sql}"));
            let link = SimApplication::new(world.clone(), plan, 0, kind, None);
            link.config.borrow_mut().application = format!("chain-{nth}");
            link.started.set(nth * IDS_PER_APPLICATION);
            link
        };
        let links: Vec<_> = statements.iter().enumerate().map(link).collect();
        let weak: Vec<_> = links.iter().map(Rc::downgrade).collect();
        *world.other.borrow_mut() = Some(Rc::new(move || {
            let nth = weak[0].upgrade().unwrap().world.below(weak.len() as u64);
            weak[nth as usize].upgrade().unwrap().turn();
        }));
        Chain { world, links }
    }

    /// One process each, without faults.
    fn calm(statements: &[&str]) -> Chain {
        Chain::new(0, statements, scenario(1, NONE))
    }

    /// Runs some applications for about that long.
    fn run(&self, links: &[usize], duration_ms: i64) {
        let end_ms = self.world.clock.mono_ms() + duration_ms;
        while self.world.clock.mono_ms() < end_ms {
            for link in links.iter().map(|nth| &self.links[*nth]) {
                (link.alive()..1).for_each(|_| link.start());
                link.turn();
            }
            self.world.clock.advance(10);
        }
    }

    /// Runs some applications until they are idle. Returns the last value of each key of a table
    /// `out`, or all values of a stream.
    fn settle(&self, links: &[usize]) -> Vec<String> {
        self.world.faults.set(NONE);
        self.world.deliver_late();
        let mut calm = 0;
        for _ in 0..100 {
            let before = self.world.trace();
            self.run(links, 1_000);
            calm = if self.world.trace() == before { calm + 1 } else { 0 };
            if calm == 3 {
                return self.output();
            }
            self.world.clock.advance(calm * 2_000);
        }
        panic!("the chain does not become idle");
    }

    fn output(&self) -> Vec<String> {
        let mut records = self.links[0].committed("out");
        let configs = self
            .world
            .topics
            .borrow()
            .get(&TopicPartition::new("out", 0))
            .map(|l| l.configs.clone());
        if configs.iter().flatten().any(|(_, value)| value == "compact") {
            let latest: BTreeMap<_, _> = records.into_iter().map(|r| (r.key.clone(), r)).collect();
            records = latest.into_values().collect();
        }
        let mut values: Vec<_> =
            records.into_iter().filter_map(|r| String::from_utf8(r.value?).ok()).collect();
        values.sort();
        values
    }

    fn append(&self, input: &Input) {
        self.links[0].append(input);
    }

    /// Enough for the first application to start and to process a record.
    fn take_turns(&self) {
        (0..25).for_each(|_| self.run(&[0], 1));
    }

    fn warnings(&self, nth: usize) -> String {
        let processes = self.links[nth].processes.borrow();
        processes.values().flatten().flat_map(|p| p.worker.timing_warnings()).collect()
    }

    fn edit(&self, nth: usize, sql: &str) {
        self.links[nth].stop_all();
        self.links[nth].plan.replace(checked(&format!("{RELATIONS} {sql}")));
    }
}

fn scenario(processes: usize, faults: Faults) -> Scenario {
    Scenario { processes, faults, guarantee: Guarantee::ExactlyOnce, ..SCENARIO }
}

/// Ordered rows of both inputs. Each has its own value.
fn rows(seed: u64, phase: usize) -> Input {
    let input = backlog(&mut Rng::seeded(seed), phase, [Some(Consistent); 2], false);
    let numbered = |(tp, r): (TopicPartition, SimRecord)| {
        (tp, SimRecord { key: r.key, ..record("", r.time as u64 / 100 % 4, r.time, r.time) })
    };
    input.into_iter().map(numbered).collect()
}

fn row(topic: &str, key: &str, value: i64, time: i64) -> (TopicPartition, SimRecord) {
    let partition = partition_of(Consistent, key.as_bytes(), PARTITIONS);
    (TopicPartition::new(topic, partition), record(key, 0, value, time))
}

fn over_backlog(sql: &str, input: &Input) -> Vec<String> {
    let single = Chain::calm(&[sql]);
    single.append(input);
    let output = single.settle(&[0]);
    assert!(!output.is_empty(), "{sql}");
    output
}

/// Runs a chain over a backlog while its processes fail. With odd seeds, each link has several.
fn through_kills(
    statements: &[&str],
    input: &Input,
    seed: u64,
    guarantee: Guarantee,
) -> Vec<String> {
    let state_max_bytes = (cfg!(feature = "spill") && seed % 8 == 6).then_some(4000);
    let kind = Scenario { guarantee, state_max_bytes, ..scenario(1 + seed as usize % 2, ALL) };
    let chain = Chain::new(seed, statements, kind);
    chain.append(input);
    for link in &chain.links {
        link.start();
        link.turn();
    }
    for _ in 0..2 * statements.len() {
        chain.links[chain.world.below(statements.len() as u64) as usize].churn();
    }
    chain.settle(&(0..statements.len()).collect::<Vec<_>>())
}

fn compare(statements: &[&str], single: &str) {
    each_seed(2, |seed| {
        let input = rows(seed, 0);
        let output = through_kills(statements, &input, seed, Guarantee::ExactlyOnce);
        assert_eq!(output, over_backlog(single, &input));
    });
}

#[test]
fn a_filter_and_a_new_key_before_a_window() {
    // The discarded rows close the last windows.
    let filter = format!("{COPY} WHERE v < 13000");
    let rekey = "INSERT INTO n SELECT g AS k, g, v FROM m";
    compare(&[&filter, rekey, &sums("n")], &sums("a WHERE v < 13000"));
}

#[test]
fn two_writers_of_one_topic() {
    compare(&[COPY, COPY_B, &sums("m")], &sums(UNION));
}

#[test]
fn a_diamond_into_an_interval_join() {
    let join = |l, r| {
        format!(
            "CREATE STREAM out AS SELECT l.v, r.v AS w
             FROM {l} l JOIN {r} r WITHIN '500ms' ON l.g = r.g"
        )
    };
    let rekey = "INSERT INTO n SELECT g AS k, g, v FROM a";
    compare(&[COPY, rekey, &join("m", "n")], &join("a", "a"));
}

#[test]
fn final_windows_as_the_input_of_longer_ones() {
    let inner =
        "CREATE TABLE d AS SELECT g, sum(v) AS v FROM a GROUP BY g, TUMBLE('500ms') EMIT FINAL";
    let outer = format!("CREATE STREAM d (g string, v int); {}", sums("d"));
    compare(&[inner, &outer], &sums("a"));
}

#[test]
fn a_lookup_of_a_derived_stream_in_a_derived_table() {
    let table = "CREATE TABLE d AS SELECT k, g, v FROM t";
    let sink = "CREATE STREAM out (v int, w int); INSERT INTO out SELECT s.v, r.v AS w FROM";
    let join = format!(
        "CREATE TABLE d (k string KEY, v int);
         {sink} m s JOIN d FOR SYSTEM_TIME AS OF PROCTIME() r ON s.k = r.k"
    );
    let rekey = "INSERT INTO m SELECT g AS k, g, v FROM a";
    compare(
        &[rekey, table, &join],
        &format!("{sink} a s JOIN t FOR SYSTEM_TIME AS OF PROCTIME() r ON s.g = r.k"),
    );
}

#[test]
fn repeated_output_of_an_at_least_once_writer_is_not_late() {
    let distinct = |from| sums(from).replace("sum(v)", "count(DISTINCT v)");
    let rekey = "INSERT INTO m SELECT g AS k, g, v FROM a";
    each_seed(2, |seed| {
        let input = rows(seed, 0);
        let output = through_kills(&[rekey, &distinct("m")], &input, seed, Guarantee::AtLeastOnce);
        assert_eq!(output, over_backlog(&distinct("a"), &input));
    });
}

#[test]
fn a_later_reader_and_its_rebuild_follow_the_history() {
    let input = [rows(1, 0), rows(1, 1)].concat();
    let chain = Chain::calm(&[COPY, COPY_B, &sums("m")]);
    chain.links.iter().for_each(|link| link.config.borrow_mut().poll_records = 4);
    chain.links.iter().for_each(|link| link.config.borrow_mut().commit_interval_ms = 0);
    chain.append(&input);
    chain.settle(&[0, 1]);
    chain.links[..2].iter().for_each(|link| link.stop_all());
    chain.world.clock.advance(30 * 86_400_000);
    while chain.output().is_empty() {
        chain.run(&[2], 1);
    }
    let expected = over_backlog(&sums(UNION), &input);
    assert!(chain.output().len() < expected.len() / 2, "windows close within the backlog");
    assert_eq!(chain.settle(&[2]), expected);

    let edited = |from| sums(from).replace("sum(v)", "count(*) AS c, sum(v)");
    chain.edit(2, &edited("m"));
    assert_eq!(chain.settle(&[2]), over_backlog(&edited(UNION), &input));

    // One writer is dropped, and its claims with it.
    let edited = |from| sums(from).replace("sum(v)", "max(v) AS top, sum(v)");
    chain.edit(2, &edited("m"));
    chain.world.topics.borrow_mut().retain(|tp, _| !tp.topic.starts_with("chain-1"));
    assert_eq!(chain.settle(&[2]), over_backlog(&edited(UNION), &input));
}

#[test]
fn a_stopped_writer_holds_the_watermark_until_its_timeout() {
    let chain = Chain::calm(&[COPY, COPY_B, &sums("m")]);
    chain.run(&[0, 1, 2], 500);
    chain.links[1].stop_all();
    chain.append(&rows(2, 0));
    assert!(chain.settle(&[0, 2]).is_empty());
    let expected = over_backlog(&sums(UNION), &rows(2, 0));
    assert_eq!(chain.settle(&[0, 1, 2]), expected);

    chain.links[1].stop_all();
    chain.append(&rows(2, 1));
    assert_eq!(chain.settle(&[0, 2]), expected);
    chain.world.clock.advance(60_000);
    assert!(chain.settle(&[0, 2]).len() > expected.len());
    assert!(chain.warnings(2).contains("chain-1, which has not committed"));
}

#[test]
fn idle_writers_cycles_and_recreated_topics_hold_nothing_back() {
    let feedback = format!("{}; INSERT INTO n SELECT k, g, v FROM m WHERE v < 0", sums("m"));
    let chain = Chain::calm(&[COPY, "INSERT INTO m SELECT k, g, v FROM n", &feedback]);
    chain.append(&rows(3, 0));
    chain.settle(&[0, 1, 2]);
    assert!(chain.warnings(2).contains("chain-1, which is in a cycle"));
    // A plain producer writes the topic too.
    let plain = |phase| -> Input {
        let own = rows(3, phase).into_iter().filter(|(tp, _)| *tp.topic == *"in");
        own.map(|(tp, record)| (TopicPartition::new("m", tp.partition), record)).collect()
    };
    for phase in 1..3 {
        chain.append(&plain(phase));
        let all: Input = (0..=phase).flat_map(|phase| rows(3, phase)).collect();
        assert_eq!(chain.settle(&[0, 1, 2]), over_backlog(&sums("a"), &all));
        chain.world.recreate_topic("m");
    }
}

#[test]
fn a_live_input_that_trails_is_not_late() {
    let statements = [
        "CREATE STREAM out AS SELECT a.v, b.v AS w FROM a LEFT JOIN b WITHIN '1s' ON a.k = b.k",
        "CREATE STREAM out AS SELECT v, lag(v) OVER (PARTITION BY g ORDER BY _timestamp) AS w
         FROM a",
        "CREATE STREAM out AS SELECT a.v, t.v AS w
         FROM a JOIN t FOR SYSTEM_TIME AS OF _timestamp ON a.k = t.k",
    ];
    for sql in statements {
        let live = Chain::calm(&[sql]);
        live.run(&[0], 500);
        for phase in 0..2 {
            let mut input = rows(4, phase);
            input.sort_by_key(|(tp, _)| tp.clone());
            for partition in input.chunk_by(|a, b| a.0 == b.0) {
                live.append(&partition.to_vec());
                live.run(&[0], 300);
            }
            live.settle(&[0]);
        }
        assert_eq!(live.output(), over_backlog(sql, &[rows(4, 0), rows(4, 1)].concat()), "{sql}");
    }
}

#[test]
fn a_lookup_finds_the_same_rows_live_in_a_backlog_and_in_a_rebuild() {
    let query = |more| {
        format!(
            "CREATE STREAM e (k string KEY, v timestamp) WITH (topic = 'in', timestamp = 'v');
             CREATE TABLE out AS SELECT e.k, sum(t.v) AS s {more} FROM e
             JOIN t FOR SYSTEM_TIME AS OF PROCTIME() ON e.k = t.k GROUP BY e.k"
        )
    };
    let input = vec![
        row("other", "loaded", 7, 1000),
        row("other", "updated", 1, 1001),
        // A load of history gives the record its event time.
        row("in", "loaded", 1, 1),
        row("in", "updated", 2, 1002),
        row("in", "missing", 3, 1003),
        row("other", "updated", 10, 1004),
        row("other", "missing", 100, 1005),
        row("in", "updated", 4, 1006),
    ];
    let live = Chain::calm(&[&query("")]);
    for record in &input {
        live.append(&vec![record.clone()]);
        live.run(&[0], 500);
    }
    let expected = [r#"{"k":"loaded","s":7}"#, r#"{"k":"updated","s":11}"#];
    assert_eq!(live.settle(&[0]), expected);
    assert_eq!(over_backlog(&query(""), &input), expected);
    live.edit(0, &query(", count(*) AS c"));
    assert_eq!(
        live.settle(&[0]),
        [r#"{"k":"loaded","s":7,"c":1}"#, r#"{"k":"updated","s":11,"c":2}"#]
    );
}

#[test]
fn a_lookup_waits_for_an_aggregate_that_backfills() {
    let table = "CREATE TABLE d AS SELECT k, count(*) AS v FROM a GROUP BY k";
    let join = "CREATE TABLE d (k string KEY, v int);
        CREATE STREAM out AS SELECT a.v
        FROM a JOIN d FOR SYSTEM_TIME AS OF PROCTIME() ON a.k = d.k";
    each_seed(2, |seed| {
        let output = through_kills(&[table, join], &rows(seed, 0), seed, Guarantee::ExactlyOnce);
        assert_eq!(output.len(), 60);
    });
}

const LOOKUP: &str = "CREATE STREAM out AS SELECT a.v, t.v AS w
    FROM a LEFT JOIN t FOR SYSTEM_TIME AS OF PROCTIME() /* implicit */ ON a.k = t.k";

/// Runs a query while the records are written, with a restart before one of them.
fn run_live(sql: &str, input: &Input, restart_at: usize) -> Chain {
    let live = Chain::calm(&[sql]);
    for (nth, record) in input.iter().enumerate() {
        if nth == restart_at {
            live.links[0].stop_all();
        }
        live.append(&vec![record.clone()]);
        live.take_turns();
    }
    live
}

#[test]
fn a_live_lookup_equals_its_backlog_or_warns() {
    let timed = format!(
        "CREATE STREAM e (k string KEY, v timestamp) WITH (topic = 'in', timestamp = 'v'); {}",
        LOOKUP.replace("FROM a", "FROM e a")
    );
    each_seed(24, |seed| {
        let (world, is_ordered) = (World::new(seed, NONE), seed % 3 == 0);
        let draw = |nth: i64| {
            let is_table = nth < 5 && (world.below(2) == 0 || is_ordered && nth == 0);
            let is_backdated = !is_ordered && world.below(3) == 0;
            let time = 10_000 * if is_backdated { world.below(9) as i64 } else { nth + 4 };
            let key = ["x", "y"][world.below(2) as usize];
            let (tp, mut record) = row(if is_table { "other" } else { "in" }, key, nth, time);
            record.value.take_if(|_| is_table && world.below(4) == 0);
            (tp, record)
        };
        let (input, sql) = ((0..6).map(draw).collect(), [LOOKUP, &timed][seed as usize % 2]);
        let live = run_live(sql, &input, world.below(12) as usize);
        let (output, warnings) = (live.settle(&[0]), live.warnings(0));
        assert!(!is_ordered || !warnings.contains("out of timestamp order"), "{warnings}");
        if !warnings.contains("out of timestamp order") {
            assert_eq!(output, over_backlog(sql, &input), "{input:?}");
        }
    });
}

#[test]
fn a_table_that_is_out_of_order_gives_its_last_written_version_or_a_warning() {
    let input = |stream_time| -> Input {
        let versions = (1..).zip([10_000, 60_000, 20_000]).map(|(v, t)| row("other", "x", v, t));
        versions.chain([row("in", "x", 0, stream_time)]).collect()
    };
    assert_eq!(over_backlog(LOOKUP, &input(0)), [r#"{"k":"x","v":0,"w":3}"#]);
    assert!(run_live(LOOKUP, &input(40_000), 2).warnings(0).contains("out of timestamp order"));
}

#[test]
fn only_a_change_of_a_backdated_rows_key_is_counted_and_proctime_accepts_it() {
    let table = |key, time| row("other", key, time, time);
    let input =
        vec![table("x", 20_000), row("in", "x", 1, 1), table("y", 30_000), table("x", 40_000)];
    let live = run_live(LOOKUP, &input, usize::MAX);
    live.links[0].stop_all();
    live.take_turns();
    assert!(live.warnings(0).ends_with("(records: 1)"), "{}", live.warnings(0));
    let explicit = LOOKUP.replace(super::statements::IMPLICIT, "");
    assert_eq!(run_live(&explicit, &input, usize::MAX).warnings(0), "");
}

#[test]
fn a_backlog_warns_where_timestamps_do_not_give_the_version() {
    let chain = Chain::calm(&[LOOKUP]);
    let versions = [("y", 10_000), ("x", 10_000), ("x", 30_000)];
    chain.append(&versions.map(|(key, time)| row("other", key, time, time)).into());
    chain.append(&vec![row("in", "y", 1, 1), row("in", "x", 2, 20_000)]);
    chain.world.set_config("other", "cleanup.policy", "compact");
    chain.world.roll_segments("other");
    chain.world.topics.borrow_mut().get_mut(&row("other", "x", 0, 0).0).unwrap().clean(40_000);
    chain.run(&[0], 500);
    for cause in ["no newer than the table's last change", "compaction may have removed"] {
        assert!(chain.warnings(0).contains(cause), "{}", chain.warnings(0));
    }
}

#[test]
fn a_lookup_stops_waiting_for_a_source_that_its_writer_no_longer_reads() {
    let table = |from| format!("CREATE TABLE d AS SELECT k, count(*) AS v FROM {from} GROUP BY k");
    let join = "CREATE TABLE d (k string KEY, v int);
        CREATE STREAM out AS SELECT m.v
        FROM m LEFT JOIN d FOR SYSTEM_TIME AS OF PROCTIME() /* implicit */ ON m.k = d.k";
    let chain = Chain::calm(&[&table(UNION), COPY_B, join]);
    chain.run(&[0, 1, 2], 500);
    chain.edit(0, &table("a"));
    chain.append(&vec![row("other", "x", 1, 1)]);
    assert!(chain.settle(&[1, 2]).is_empty());
    assert_eq!(chain.settle(&[0, 1, 2]).len(), 1);
    chain.append(&vec![row("in", "x", 1, 2)]);
    chain.settle(&[0, 1, 2]);
    assert!(chain.warnings(2).contains("the lookup in d may give other rows"));
}

/// Starts a query while the brokers do not know its new topics for that long.
fn with_lagging_brokers(lag_ms: i64) -> Vec<String> {
    let chain = Chain::calm(&[&sums("a")]);
    chain.world.lags_until_ms.set(chain.world.clock.mono_ms() + lag_ms);
    chain.append(&rows(0, 0));
    chain.run(&[0], lag_ms);
    chain.settle(&[0])
}

#[test]
fn a_start_waits_until_the_brokers_know_its_new_topics() {
    assert_eq!(with_lagging_brokers(2_000), over_backlog(&sums("a"), &rows(0, 0)));
}

#[test]
#[should_panic(expected = "Unknown topic or partition")]
fn a_topic_that_stays_unknown_fails_the_start() {
    with_lagging_brokers(20_000);
}
