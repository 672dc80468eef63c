//! Loads for the event store: conditional appends, and reads of one key among many.

use super::generate::{delivered, send};
use super::number;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use wellhead_client::aio::AsyncEventStore;
use wellhead_client::event_store::{EventStore, Expected, NewEvent};
use wellhead_client::{Producer, ProducerRecord};
use wellhead_streams::{Error, Result};

const EVENTS_PER_KEY: i64 = 20;
const READS: i64 = 100;

fn open(bootstrap: &str, topic: &str) -> Result<EventStore> {
    EventStore::open(topic, [("bootstrap.servers", bootstrap)])
}

/// Each writer awaits one append at a time, and starts a new key after `per_key` events.
pub fn append(
    bootstrap: &str,
    run: &str,
    writers: &str,
    per_key: &str,
    seconds: &str,
) -> Result<()> {
    let store = AsyncEventStore::from(open(bootstrap, "events")?);
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("no driver fails");
    let (start, mut tasks) = (Instant::now(), JoinSet::new());
    let end = start + Duration::from_secs(number(seconds)? as u64);
    for writer in 0..number(writers)? {
        let task = write(store.clone(), format!("{run}-{writer}"), number(per_key)?, end);
        tasks.spawn_on(task, runtime.handle());
    }
    let appends = runtime.block_on(tasks.join_all()).into_iter().sum::<Result<i64>>()?;
    println!("{}", json!({"appends_per_s": appends as f64 / start.elapsed().as_secs_f64()}));
    Ok(())
}

async fn write(store: AsyncEventStore, name: String, per_key: i64, end: Instant) -> Result<i64> {
    let (mut count, mut expected) = (0, Expected::New);
    while Instant::now() < end {
        let key = format!("{name}-{}", count / per_key);
        let events = [NewEvent::new(&[b'x'; 100])];
        let version = store.append(key.as_bytes(), &events, expected).await?;
        count += 1;
        expected = if count % per_key == 0 { Expected::New } else { Expected::Version(version) };
    }
    Ok(count)
}

/// Writes the keys in turn, so that each one's events are spread over the whole log.
pub fn fill(bootstrap: &str, topic: &str, events: &str, batch: &str, codec: &str) -> Result<()> {
    open(bootstrap, topic)?;
    let producer = Producer::new([
        ("bootstrap.servers", bootstrap),
        ("linger.ms", "100"),
        ("batch.size", batch),
        ("batch.num.messages", "1000000"),
        ("queue.buffering.max.messages", "1000000"),
        ("compression.type", codec),
    ])?;
    let events = number(events)?;
    for event in 0..events {
        let key = (event % (events / EVENTS_PER_KEY)).to_string();
        let value = format!("{{\"amount\":{}}}", event % 997);
        send(&producer, &ProducerRecord::to(topic).key(key.as_bytes()).value(value.as_bytes()))?;
    }
    delivered(&producer)
}

/// Reads keys that are scattered over the key space, and that differ in each `round`.
pub fn read(bootstrap: &str, topic: &str, events: &str, round: &str) -> Result<()> {
    let (store, keys) = (open(bootstrap, topic)?, number(events)? / EVENTS_PER_KEY);
    let mut times_ms = Vec::new();
    for read in (number(round)? * READS..).take(READS as usize) {
        let (key, start) = ((read * 2_654_435_761 % keys).to_string(), Instant::now());
        let found = store.read(key.as_bytes())?.events.len();
        times_ms.push(start.elapsed().as_secs_f64() * 1000.0);
        if found as i64 != EVENTS_PER_KEY {
            return Err(Error::invalid_arg(format!("key {key} has {found} events")));
        }
    }
    times_ms.sort_by(f64::total_cmp);
    println!("{}", json!({"p50_ms": times_ms[times_ms.len() / 2]}));
    Ok(())
}
