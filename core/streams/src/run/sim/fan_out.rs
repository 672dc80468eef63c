//! Large fan-outs on a cluster that accepts records slowly.

use super::cluster::Faults;
use super::log::SimRecord;
use super::{ALL, Guarantee, NONE, SCENARIO, Scenario, SimApplication, World, each_seed};
use crate::build::Builder;
use crate::run::pacing::TransactionTimeout;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::advice::SKIP_ADVICE;
use wellhead_streams_plan::Checked;

mod large_windows;

const TIMEOUT_MS: i64 = 2_000;
/// One transaction has time for 100 rows of output.
const BYTES_PER_MS: u64 = 100;
const PADDING_BYTES: u64 = 2_000;

const JOIN: &str = "STREAM out AS SELECT a.v AS x, b.v AS y, PAD
                    FROM a JOIN b WITHIN 1 HOUR ON a.g = b.g";
const UNNEST: &str = "STREAM out AS SELECT v, i, PAD FROM a, generate_series(1, v) AS u(i)";

/// `PAD` is a wide column. The second topic is the stream `b` or the table `t`.
fn plan(query: &str) -> Arc<Checked> {
    let builder = Builder::new();
    let query = query.replace("PAD", &format!("repeat('x', {PADDING_BYTES}) AS pad"));
    let script = format!(
        "CREATE STREAM a (k string KEY, g string, v int) WITH (topic = 'in');
         CREATE STREAM b (k string KEY, g string, v int) WITH (topic = 'other');
         CREATE TABLE t (k string PRIMARY KEY, g string, v int) WITH (topic = 'other');
         CREATE {query}"
    );
    builder.sql(&script).unwrap();
    Arc::new(builder.plan().unwrap().check().unwrap())
}

fn throttled(query: &str, seed: u64, faults: Faults, timeout_max_ms: i64) -> Rc<SimApplication> {
    let mut world = World::new(seed, faults);
    world.transaction_timeout = TransactionTimeout::new(TIMEOUT_MS, timeout_max_ms);
    world.write_rate.set(Some(BYTES_PER_MS));
    let scenario = Scenario {
        guarantee: Guarantee::ExactlyOnce,
        faults,
        processes: if faults.crashes > 0 { 1 + seed as usize % 3 } else { 1 },
        state_max_bytes: (seed % 2 == 1).then_some(4 << 20),
        ..SCENARIO
    };
    let application = SimApplication::new(Rc::new(world), plan(query), 0, scenario, None);
    application.config.borrow_mut().poll_records = 1000;
    application
}

impl SimApplication {
    /// Rows of one group, all with the same timestamp.
    fn append_values(&self, topic: &str, values: Range<i64>, time: i64) {
        for v in values {
            let record = super::statements::record(&format!("k{v}"), 0, v, time);
            let partitioner = wellhead_record::partitioner::Partitioner::Consistent;
            let key = record.key.as_deref().unwrap();
            let partition =
                wellhead_streams_engine::engine::partition_of(partitioner, key, super::PARTITIONS);
            self.world.append(&TopicPartition::new(topic, partition), record);
        }
    }

    #[track_caller]
    fn assert_distinct_rows(&self, count: usize) {
        self.churn();
        self.settle();
        let rows = self.committed("out");
        let distinct: BTreeSet<_> = rows.iter().map(|r| (&r.key, &r.value)).collect();
        assert_eq!((rows.len(), distinct.len()), (count, count));
    }

    /// Runs a process until it fails, and follows the advice in its error, which it returns.
    pub(super) fn skip_failing_record(&self, code: Code) -> String {
        let mut process = self.process();
        let error = (0..1000).find_map(|_| process.turn().err()).unwrap();
        assert_eq!(error.code, code, "{error}");
        process.running.unwrap().close().unwrap();
        let (_, name) = error.message().split_once(SKIP_ADVICE).expect("it names a record");
        self.set_property("dead.letter.skip", name);
        error.message().to_owned()
    }

    fn padded_table_rows(&self) -> usize {
        self.settle();
        let rows = self.committed("out").into_iter().map(|r| (r.key, r.value));
        let rows: BTreeMap<_, _> = rows.collect();
        rows.values().flatten().filter(|row| row.len() as u64 > PADDING_BYTES).count()
    }
}

#[test]
fn a_large_batch_commits_in_parts_within_a_fixed_timeout() {
    each_seed(2, |seed| {
        let application = throttled(JOIN, seed, NONE, TIMEOUT_MS);
        application.append_values("in", 0..10, 1000);
        application.append_values("other", 0..80, 2000);
        application.assert_distinct_rows(800);
        let written = application.world.written_bytes.get();
        assert!(written < 800 * PADDING_BYTES * 3 / 2, "{written} bytes were written");
    });
}

#[test]
fn fan_outs_are_written_once_despite_crashes() {
    let hopping = "STREAM out AS SELECT window_start, v, PAD FROM
        TABLE(HOP(TABLE a, DESCRIPTOR(_timestamp), INTERVAL '1' SECOND, INTERVAL '15' SECOND))";
    // The filter is pushed down with the UNNEST, so the queues hold several rows per record.
    let pushed_down =
        "STREAM out AS SELECT v, i, count(*) OVER (PARTITION BY g ORDER BY _timestamp)
        AS n, PAD FROM a, generate_series(1, v) AS u(i) WHERE i > 1";
    each_seed(8, |seed| {
        let cases = [(JOIN, 400), (UNNEST, 210), (hopping, 315), (pushed_down, 190)];
        let (query, rows) = cases[seed as usize / 2 % 4];
        let application = throttled(query, seed, ALL, i64::MAX);
        application.append_values("in", 1..21, 100_000);
        application.append_values("other", 0..20, 100_000);
        application.churn();
        application.settle();
        let last = 2 * i64::from(query == pushed_down);
        application.append_values("in", last..last + 1, 100_000_000);
        application.settle();
        application.world.clock.advance(10_000);
        application.assert_distinct_rows(rows);
    });
}

#[test]
fn what_one_row_causes_gets_a_longer_transaction() {
    let peers = "STREAM out AS SELECT v, count(*) OVER (ORDER BY _timestamp) AS n, PAD FROM a";
    let update = "TABLE out AS SELECT s.v, t.v AS w, PAD
                  FROM (SELECT v, max(g) AS g FROM a GROUP BY v) s JOIN t ON s.g = t.k";
    each_seed(3, |seed| {
        let (query, topic) = [(JOIN, "other"), (peers, "in"), (update, "other")][seed as usize % 3];
        let application = throttled(query, seed, NONE, i64::MAX);
        application.append_values("in", 0..200, 1000);
        application.settle();
        application.append_values(topic, 0..1, 1_000_000);
        application.settle();
        application.world.clock.advance(10_000);
        application.assert_distinct_rows(200);
        assert_eq!(application.world.transaction_timeout.ms(), 4 * TIMEOUT_MS);
    });
}

#[test]
fn a_row_that_fits_no_transaction_fails_the_application() {
    let application = throttled(UNNEST, 0, NONE, TIMEOUT_MS);
    application.append_values("in", 300..301, 1000);
    let mut process = application.process();
    let error = (0..1000).find_map(|_| process.turn().err()).unwrap();
    assert_eq!(error.code, Code::INVALID_TRANSACTION_TIMEOUT, "{error}");
    assert!(application.world.written_bytes.get() < 300 * PADDING_BYTES);
}

#[test]
fn a_row_that_fits_no_transaction_is_named_and_can_be_skipped_and_replayed() {
    each_seed(2, |seed| {
        let application = throttled(UNNEST, seed, NONE, TIMEOUT_MS);
        for values in [1..4, 300..301, 4..7] {
            application.append_values("in", values, 1000);
        }
        application.skip_failing_record(Code::INVALID_TRANSACTION_TIMEOUT);
        application.assert_distinct_rows(21);
        assert_eq!(application.committed("program-streams-dead-letters").len(), 1);
        let letters = || application.live_records("program-streams-dead-letters").len();
        application.replay("in vain");
        application.assert_distinct_rows(21);
        assert_eq!(letters(), 1);
        application.world.write_rate.set(None);
        application.replay("without a quota");
        application.assert_distinct_rows(321);
        assert_eq!(letters(), 0);
    });
}

#[test]
fn a_backlog_recomputes_each_partition_a_few_times() {
    const ROWS: i64 = 600;
    let query = "TABLE out AS SELECT v, sum(octet_length(w)) OVER (PARTITION BY v % 3 ORDER BY v)
                 AS s FROM (SELECT v, repeat('x', 500) AS w FROM a)";
    let application = throttled(query, 1, NONE, i64::MAX);
    application.world.write_rate.set(None);
    // Each row precedes the earlier ones, so it changes all their sums.
    (0..ROWS).rev().for_each(|v| application.append_values("in", v..v + 1, 1000));
    application.settle();
    let (rows, written) = (application.sink_rows(), application.committed("out").len() as i64);
    assert_eq!(rows.len() as i64, ROWS);
    assert!(rows.values().any(|row| row.contains(r#""v":599,"s":100000"#)), "{rows:?}");
    // Each simulated fetch returns a random part of the backlog, and recomputes the partitions.
    // That gives 14 updates per row; it is 42 if a full call ends at the next partition.
    assert!(written < 20 * ROWS, "{written}");
}

/// Queries that emit a row for each row of `a`, an hour after it.
const BUFFERING: [&str; 6] = [
    "TABLE out AS SELECT k, count(*) AS n, PAD FROM a GROUP BY k, TUMBLE('1s') GRACE '1h'
     EMIT FINAL",
    "TABLE out AS SELECT v, count(*) AS n, PAD FROM a GROUP BY v, SESSION('1h') EMIT FINAL",
    "TABLE out AS SELECT v, count(*) AS n, PAD FROM a GROUP BY v, SLIDE('1s') GRACE '1h'
     EMIT FINAL",
    "STREAM out AS SELECT a.v, PAD FROM a LEFT JOIN b WITHIN 1 HOUR ON a.k = b.k",
    "STREAM out AS SELECT a.v, PAD FROM a LEFT JOIN t GRACE '1h' ON a.k = t.k",
    "TABLE out AS SELECT m, count(*) AS n, PAD FROM
       (SELECT a.v % 2 AS m FROM a LEFT JOIN b WITHIN 1 HOUR ON a.k = b.k)
     GROUP BY m, TUMBLE('1s') EMIT FINAL",
];

/// The results take several transactions. A row closes them, at once or when its hold ends.
#[test]
fn a_watermark_that_rises_far_closes_its_windows_in_parts() {
    each_seed(6, |seed| {
        let faults = if seed % 5 < 2 { NONE } else { ALL };
        let application =
            throttled(BUFFERING[(seed + seed / 6) as usize % 6], seed, faults, TIMEOUT_MS);
        if application.kind.state_max_bytes.is_some() {
            application.set_property("state.max.bytes", "40000");
        }
        (0..150).for_each(|v| application.append_values("in", v..v + 1, 10_000 + v * 1000));
        application.settle();
        application.world.clock.advance(10_000);
        application.append_values("in", 150..151, 100_000_000);
        for _ in 0..2 {
            application.churn();
            application.world.clock.advance(10_000);
        }
        // After a restart, partitions are live again for a while.
        for _ in 0..2 {
            application.settle();
            application.world.clock.advance(10_000);
        }
        application.settle();
        application.assert_distinct_rows(150);
    });
}

#[test]
fn a_rebuild_extends_its_transaction_or_leaves_no_topics() {
    for timeout_max_ms in [i64::MAX, TIMEOUT_MS] {
        let query = "TABLE out AS SELECT k, count(*) AS n FROM a GROUP BY k";
        let application = throttled(query, 0, NONE, timeout_max_ms);
        application.append_values("in", 0..200, 1000);
        application.settle();
        application.stop_all();
        let partitions = || application.world.topics.borrow().len();
        let before = partitions();
        application.plan.replace(plan(&query.replace(" FROM", ", sum(v) AS s, PAD FROM")));
        if timeout_max_ms == TIMEOUT_MS {
            let error = application.process().turn().unwrap_err();
            assert_eq!((error.code, partitions()), (Code::INVALID_TRANSACTION_TIMEOUT, before));
        } else {
            assert_eq!(application.padded_table_rows(), 200);
            assert_eq!(partitions(), before + super::PARTITIONS as usize, "one new changelog");
        }
    }
}

#[test]
fn a_dead_letter_beyond_the_commit_is_not_repeated() {
    let builder = Builder::new();
    let rows = builder.stream(crate::build::Source::json("in", &[("v", crate::Type::String)]));
    rows.to("out");
    rows.dead_letters().to("dead");
    let application = throttled(UNNEST, 0, NONE, TIMEOUT_MS);
    application.plan.replace(Arc::new(builder.plan().unwrap().check().unwrap()));
    for n in 0..40 {
        let padding = "x".repeat(10 * PADDING_BYTES as usize);
        for value in [format!(r#"{{"v":"{n}{padding}"}}"#), "unreadable".to_owned()] {
            let record = SimRecord { key: None, value: Some(value.into()), time: 1000 };
            application.world.append(&TopicPartition::new("in", 0), record);
        }
    }
    application.start();
    assert!((0..1000).any(|_| application.turn() && application.committed("out").len() > 10));
    application.stop_all();
    application.assert_distinct_rows(40);
    assert_eq!(application.committed("dead").len(), 40);
}
