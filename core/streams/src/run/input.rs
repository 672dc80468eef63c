//! Converts fetched records to engine input, and applies backpressure.

use super::port::Consumer;
use crate::engine::{Engine, InputBatch};
use crate::headers::Headers;
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_client::{RecordSet, TopicPartition};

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
    let full: BTreeSet<TopicPartition> = engine
        .waiting()
        .filter(|(_, _, rows)| *rows > RESUME_ROWS)
        .map(|(topic, partition, rows)| (TopicPartition::new(topic, partition), rows))
        .filter(|(tp, rows)| paused.contains(tp) || *rows >= PAUSE_ROWS && assigned.contains(tp))
        .map(|(tp, _)| tp)
        .collect();
    if full != *paused {
        consumer.pause(&full.difference(paused).cloned().collect::<Vec<_>>())?;
        consumer.resume(&paused.difference(&full).cloned().collect::<Vec<_>>())?;
        *paused = full;
    }
    Ok(())
}

/// Calls `f` with the first `n` records of a set.
pub(super) fn with_input_batch<R>(
    set: &RecordSet,
    n: usize,
    f: impl FnOnce(&InputBatch<'_>) -> R,
) -> R {
    let (mut keys, mut values) = (Vec::with_capacity(n), Vec::with_capacity(n));
    let (mut times, mut offsets) = (Vec::with_capacity(n), Vec::with_capacity(n));
    for r in set.iter().take(n) {
        keys.push(r.key);
        values.push(r.value);
        times.push(r.timestamp);
        offsets.push(r.offset);
    }
    let headers =
        if set.has_headers() { Headers::of(set.iter().take(n).map(|r| r.headers())) } else { None };
    f(&InputBatch {
        keys: &keys,
        values: &values,
        times: &times,
        offsets: &offsets,
        headers: headers.as_ref(),
    })
}
