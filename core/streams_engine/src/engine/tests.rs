//! Watermarks within one engine, and the records between two. `run::sim` tests whole groups.

use super::{Checkpoint, Engine, EngineOptions, InputBatch, RepartitionMode, TaskId};
use crate::build::Builder;
use crate::driver::{InputRecord, TestDriver};
use crate::ops::Functions;
use crate::plan::Plan;
use crate::state::rows::{self, Layout, Rows};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::env::Rng;

fn plan(statement: &str) -> Plan {
    let builder = Builder::new();
    let sources =
        ["a", "b", "c"].map(|name| format!("CREATE STREAM {name} (k string KEY, v int);"));
    builder.sql(&(sources.concat() + statement)).expect("valid SQL");
    builder.plan().expect("a plan")
}

fn row(time: i64) -> InputRecord<'static> {
    (Some(b"k"), Some(br#"{"v":1}"#), time)
}

#[test]
fn a_second_join_waits_for_what_the_first_holds_back() {
    let plan = plan(
        "CREATE STREAM out AS SELECT c.v FROM a LEFT JOIN b WITHIN '10s' ON a.k = b.k
         JOIN c WITHIN '100ms' ON a.k = c.k",
    );
    let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
    for time in (0..10).map(|second| second * 1000) {
        ["a", "c"].iter().for_each(|topic| driver.pipe_batch(topic, 0, &[row(time)]).unwrap());
    }
    driver.pipe_batch("c", 0, &[row(15_000), row(100_000)]).unwrap();
    assert_eq!((driver.read_all("out").len(), driver.counters().late), (10, 0));
}

#[test]
fn a_self_join_does_not_depend_on_the_batch_size() {
    let plan = plan("CREATE STREAM out AS SELECT x.v FROM a x JOIN a y WITHIN '1s' ON x.k = y.k");
    let rows: Vec<InputRecord<'_>> = (0..20).map(|second| row(second * 1000)).collect();
    for size in [1, 7, 20] {
        let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
        rows.chunks(size).for_each(|batch| driver.pipe_batch("a", 0, batch).unwrap());
        assert_eq!(driver.read_all("out").len(), 20 * 3 - 2, "batches of {size}");
    }
}

#[test]
fn a_quiet_partition_follows_the_others_after_a_delay() {
    let plan =
        plan("CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY k, TUMBLE('1s') EMIT FINAL");
    let partitions = BTreeMap::from([("a".to_owned(), 2)]);
    let mut driver = TestDriver::with_partitions(&plan, Functions::default(), &partitions).unwrap();
    driver.pipe_batch("a", 0, &[row(100)]).unwrap();
    for (wait, closed) in [(4_999, 0), (1, 1)] {
        driver.pipe_batch("a", 1, &[row(9_000)]).unwrap();
        driver.advance_wall(wait).unwrap();
        assert_eq!(driver.read_all("out").len(), closed);
    }
}

/// The one sending task or the one receiving task of a count.
fn half(subtopology: usize, moves: RepartitionMode) -> Engine {
    let plan = plan("CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY v, TUMBLE('1s')");
    let (plan, counts) = (Arc::new(plan.check().unwrap()), BTreeMap::from([("a".to_owned(), 1)]));
    let mut engine =
        Engine::new(plan, Functions::default(), EngineOptions::new("t"), &counts, moves).unwrap();
    engine.open(TaskId { subtopology, partition: 0 }).unwrap();
    engine.set_repartition_mode(moves);
    engine
}

fn feed(
    engine: &mut Engine,
    topic: &str,
    offset: i64,
    record: InputRecord<'_>,
) -> crate::Result<()> {
    feed_partition(engine, (topic, 0, offset), record, 0)
}

fn feed_partition(
    engine: &mut Engine,
    (topic, partition, offset): (&str, i32, i64),
    (key, value, time): InputRecord<'_>,
    now_ms: i64,
) -> crate::Result<()> {
    let input = InputBatch {
        keys: &[key],
        values: &[value],
        times: &[time],
        offsets: &[offset],
        headers: None,
    };
    engine.feed(topic, partition, &input, now_ms)?;
    engine.set_position(topic, partition, offset + 1);
    engine.step(false, None)
}

/// A sender's records for one row and one commit, with the row in a record of this kind.
fn sent(kind: u8) -> (Arc<str>, Vec<Vec<u8>>) {
    let mut sender = half(0, RepartitionMode::Topics);
    feed(&mut sender, "a", 0, row(500)).unwrap();
    sender.prepare_commit();
    sender.finish_commit();
    let batches = sender.take_outputs();
    let mut values: Vec<_> = batches.iter().map(|batch| batch.value(0).unwrap().to_vec()).collect();
    assert_eq!(values.iter().map(|value| value[0]).collect::<Vec<_>>(), [4, 3]);

    let repartition = sender.shared.repartitions.values().next().unwrap();
    let (header, Some(chunk)) = repartition.read(&values[0]).unwrap() else { panic!("no rows") };
    let types: Vec<_> = chunk.schema.fields().iter().map(|field| field.ty.clone()).collect();
    let mut row = Rows::default();
    rows::encode(&types, &chunk.columns, 1, Layout::Plain, &mut row);
    match kind {
        // Releases 0.1 and 0.2: an insert and its row, without a marker.
        1 => values = vec![[&[1, 0], row.get(0)].concat()],
        // Releases 0.3 and 0.4: no origin, then an insert, its time, no offset and no headers.
        2 => {
            let out = &mut values[0];
            out.clear();
            header.write(2, out);
            out.extend([0, 0, 0]);
            out.extend([500, -1].map(i64::to_be_bytes).as_flattened());
            out.extend([0, row.get(0).len() as u8]);
            out.extend(row.get(0));
        }
        _ => {}
    }
    (repartition.topic.clone(), values)
}

#[test]
fn rows_of_each_release_are_read_and_count_with_their_marker_if_they_have_one() {
    for (kind, counted) in [(4, &[0, 1][..]), (2, &[0, 1]), (1, &[1])] {
        let (topic, values) = sent(kind);
        let (mut receiver, mut results) = (half(1, RepartitionMode::Topics), Vec::new());
        for (offset, value) in (0..).zip(&values) {
            feed(&mut receiver, &topic, offset, (None, Some(value), 500)).unwrap();
            results.push(receiver.take_outputs());
        }

        assert_eq!(results.iter().map(Vec::len).collect::<Vec<_>>(), counted, "kind {kind}");
        let result = br#"{"v":1,"window_start":0,"window_end":1000,"n":1}"#;
        assert_eq!(results.pop().unwrap()[0].value(0), Some(&result[..]));
        assert_eq!(receiver.watermarks().into_values().collect::<Vec<_>>(), [500]);
    }
}

/// A sender's hold falls and rises again. It commits, and dies before it writes the markers.
#[test]
fn a_successor_announces_the_lowest_hold_of_the_last_commit() {
    let mut sender = half(0, RepartitionMode::Topics);
    sender.take_over(1);
    feed(&mut sender, "a", 0, row(500)).unwrap();
    sender.tasks.values_mut().for_each(|task| task.time.set_lowest_hold(100));
    sender.prepare_commit();
    let metadata = sender.checkpoint("a", 0, 1).to_string();

    let mut successor = half(0, RepartitionMode::Topics);
    successor.resume("a", 0, 1, &Checkpoint::parse(Some(&metadata)));
    successor.take_over(10);
    let [marker] = &successor.take_outputs()[..] else { panic!("expected one marker") };
    let repartition = successor.shared.repartitions.values().next().unwrap();
    let (header, _) = repartition.read(marker.value(0).unwrap()).unwrap();
    assert_eq!(header.hold.upstream, 100);
}

/// Two processes start to list end offsets at the same time. A write to both partitions lands
/// between the responses, so the process that saw an empty partition is not caught up with it.
#[test]
fn rows_written_during_a_probe_wait_for_the_other_senders() {
    let plan = plan("CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY v, TUMBLE('1s')");
    let (plan, counts) = (Arc::new(plan.check().unwrap()), BTreeMap::from([("a".to_owned(), 2)]));

    let open = |subtopology: usize, partitions: &[i32]| {
        let (options, mode) = (EngineOptions::new("t"), RepartitionMode::Topics);
        let mut engine =
            Engine::new(plan.clone(), Functions::default(), options, &counts, mode).unwrap();
        for &partition in partitions {
            engine.open(TaskId { subtopology, partition }).unwrap();
        }
        engine.set_repartition_mode(mode);
        engine
    };

    let (mut senders, mut receiver) = ([open(0, &[0]), open(0, &[1])], open(1, &[0, 1]));
    let mut offsets = 0..;
    // (partition, start of the probe, listed end offset, event time of the row that is read next)
    for (partition, now_ms, end, time) in [
        (1, 10, 0, None),
        (0, 10, 1, Some(5_000)),
        (1, 20, 1, Some(500)),
        (0, 30, 1, None),
        (1, 30, 1, None),
    ] {
        let sender = &mut senders[partition as usize];
        sender.request_progress(now_ms);
        sender.probed(now_ms, [("a", partition, end)].into_iter());
        if let Some(time) = time {
            feed_partition(sender, ("a", partition, 0), row(time), now_ms + 5).unwrap();
        }
        sender.prepare_commit();
        sender.finish_commit();
        for (batch, offset) in sender.take_outputs().iter().zip(&mut offsets) {
            let at = (&*batch.topic, batch.partition, offset);
            feed_partition(&mut receiver, at, (None, batch.value(0), batch.times[0]), now_ms + 5)
                .unwrap();
        }
    }

    let results: usize = receiver.take_outputs().iter().map(|batch| batch.times.len()).sum();
    assert_eq!((results, receiver.counters().late), (2, 0));
}

#[test]
fn a_damaged_repartition_record_is_an_error_and_no_panic() {
    let (mut rng, mut errors) = (Rng::seeded(1), 0);
    for kind in [4, 2].repeat(10) {
        let (topic, values) = sent(kind);
        let mut receiver = half(1, RepartitionMode::Topics);
        for (offset, mut value) in (0..100).zip(values.into_iter().cycle()) {
            let at = rng.below(value.len() as u64) as usize;
            if rng.below(2) == 0 {
                value.truncate(at);
            } else {
                value[at] = rng.below(256) as u8;
            }
            if let Err(e) = feed(&mut receiver, &topic, offset, (None, Some(&value), 1)) {
                assert!(e.message().contains(&format!("offset {offset} of {topic}")), "{e}");
                errors += 1;
            }
        }
    }
    assert!(errors > 500, "{errors}");
}
