//! Converts fetched records to engine input, and applies backpressure.

use super::port::Consumer;
use super::writer::COMMIT_HEADER;
use crate::headers::Headers;
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_client::{Event, RecordSet, TopicPartition};
use wellhead_streams_engine::engine::{DecodedBatch, Engine, InputBatch};
use wellhead_streams_plan::INPUT_TIME_HEADER;

/// A partition is paused when this many of its rows wait for other partitions, and resumed at the
/// lower number.
const PAUSE_ROWS: usize = 100_000;
const RESUME_ROWS: usize = 20_000;

/// Bounds the rows that wait in memory.
pub(super) fn pause_waiting(
    engine: &Engine,
    consumer: &dyn Consumer,
    assigned: &BTreeSet<TopicPartition>,
    paused: &mut BTreeSet<TopicPartition>,
) -> Result<()> {
    paused.retain(|tp| assigned.contains(tp));
    let full = full_partitions(engine, assigned, paused);
    set_paused(consumer, paused, full)
}

/// The partitions of which too many rows wait.
pub(super) fn full_partitions(
    engine: &Engine,
    assigned: &BTreeSet<TopicPartition>,
    paused: &BTreeSet<TopicPartition>,
) -> BTreeSet<TopicPartition> {
    engine
        .waiting()
        .filter(|(_, _, rows)| *rows > RESUME_ROWS)
        .map(|(topic, partition, rows)| (TopicPartition::new(topic, partition), rows))
        .filter(|(tp, rows)| paused.contains(tp) || *rows >= PAUSE_ROWS && assigned.contains(tp))
        .map(|(tp, _)| tp)
        .collect()
}

pub(super) fn set_paused(
    consumer: &dyn Consumer,
    paused: &mut BTreeSet<TopicPartition>,
    full: BTreeSet<TopicPartition>,
) -> Result<()> {
    if full != *paused {
        consumer.pause(&full.difference(paused).cloned().collect::<Vec<_>>())?;
        consumer.resume(&paused.difference(&full).cloned().collect::<Vec<_>>())?;
        *paused = full;
    }
    Ok(())
}

/// Decodes the records of a poll in parallel, if that pays off. Returns one entry per event.
pub(super) fn decode_ahead(
    engine: &mut Engine,
    events: &[Event],
) -> Vec<Option<Result<DecodedBatch>>> {
    let sets = events.iter().map(|e| if let Event::Records(set) = e { Some(set) } else { None });
    let fetched: Vec<&RecordSet> = sets.clone().flatten().collect();
    let batches: Vec<_> =
        fetched.iter().map(|set| (&*set.topic, set.partition, set.len())).collect();
    let decoded = engine.decode_ahead(&batches, |reader, index| {
        let set = fetched[index];
        with_input_batch(set, set.len(), |input| reader.read(&set.topic, set.partition, input))
    });
    let mut decoded = decoded.into_iter();
    sets.map(|set| set.and_then(|_| decoded.next()?)).collect()
}

pub(super) fn feed_set(engine: &mut Engine, set: &RecordSet, now_ms: i64) -> Result<()> {
    with_input_batch(set, set.len(), |input| engine.feed(&set.topic, set.partition, input, now_ms))
}

/// Calls `f` with the first `n` records of a set.
pub(super) fn with_input_batch<R>(
    set: &RecordSet,
    n: usize,
    f: impl FnOnce(&InputBatch<'_>) -> R,
) -> R {
    let set = set.slice(0..n);
    let (keys, values): (Vec<_>, Vec<_>) = (set.keys().collect(), set.values().collect());
    let is_internal = |name: &str| matches!(name, COMMIT_HEADER | INPUT_TIME_HEADER);
    let headers = set.iter().map(|r| r.headers().filter(|(name, _)| !is_internal(name)));
    let headers = if set.has_headers() { Headers::of(headers) } else { None };
    f(&InputBatch {
        keys: &keys,
        values: &values,
        times: set.timestamps(),
        offsets: set.offsets(),
        headers: headers.as_ref(),
    })
}
