//! Reads the daily windows that Python wrote to `delays-per-day`, and checks them against the CSV.

use crate::{Anyhow, CARRIER, DEP_DELAY, Delays};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead::{Consumer, Event, OFFSET_BEGINNING, TopicPartition};

const TOPIC: &str = "delays-per-day";
const TIME_HOUR: usize = 18;
const TIMEOUT: Duration = Duration::from_secs(60);

/// By carrier and day (UTC).
type Windows = BTreeMap<(String, String), Delays>;

pub fn check(bootstrap: &str, csv_path: &str) -> Anyhow<()> {
    let mut expected = Windows::new();
    for row in csv::Reader::from_path(csv_path)?.records() {
        let row = row?;
        let day = row[TIME_HOUR].split('T').next().unwrap_or_default();
        expected.entry((row[CARRIER].to_owned(), day.to_owned())).or_default().add(&row[DEP_DELAY]);
    }
    let windows = read(bootstrap)?;

    let mut worst: Vec<_> = windows.iter().filter(|(_, d)| d.flights >= 50).collect();
    worst.sort_by(|a, b| b.1.mean().total_cmp(&a.1.mean()));
    println!("the worst days   carrier  flights  mean delay (min)");
    for ((carrier, day), delays) in worst.iter().take(5) {
        println!("{day:<15}  {carrier:<7}  {:>7}  {:>16.1}", delays.flights, delays.mean());
    }
    let mut keys = expected.keys().chain(windows.keys());
    if let Some(key) = keys.find(|key| windows.get(*key) != expected.get(*key)) {
        let (got, want) = (windows.get(key), expected.get(key));
        return Err(format!("the window {key:?} is {got:?}, and the CSV gives {want:?}").into());
    }
    let flights: u64 = windows.values().map(|d| d.flights).sum();
    println!("all {} windows, with {flights} flights, equal those of the CSV", windows.len());
    Ok(())
}

/// Reads the topic to its end. A later record of a window replaces the earlier ones.
fn read(bootstrap: &str) -> Anyhow<Windows> {
    let properties = [("bootstrap.servers", bootstrap), ("enable.partition.eof", "true")];
    let consumer = Consumer::new(properties)?;
    let metadata = consumer.metadata(Some(TOPIC), TIMEOUT)?;
    let partitions = metadata.topics.iter().flat_map(|t| &t.partitions);
    let mut unread: BTreeSet<i32> = partitions.map(|p| p.id).collect();
    let from_start = |&p: &i32| TopicPartition::new(TOPIC, p).at(OFFSET_BEGINNING);
    consumer.assign(&unread.iter().map(from_start).collect::<Vec<_>>())?;

    let mut windows = Windows::new();
    while !unread.is_empty() {
        let events = consumer.poll(100_000, TIMEOUT)?;
        if events.is_empty() {
            return Err(format!("partitions {unread:?} of {TOPIC} did not reach their end").into());
        }
        for event in events {
            match event {
                Event::Records(records) => {
                    for record in records.iter() {
                        let row = serde_json::from_slice(record.value.unwrap_or_default())?;
                        let (key, delays) = window(&row).ok_or(format!("not a window: {row}"))?;
                        windows.insert(key, delays);
                    }
                }
                Event::PartitionEof { partition, .. } => drop(unread.remove(&partition)),
                Event::Error(e) => return Err(e.into()),
                _ => {}
            }
        }
    }
    consumer.close(TIMEOUT)?;
    Ok(windows)
}

fn window(row: &Value) -> Option<((String, String), Delays)> {
    let start = chrono::DateTime::from_timestamp_millis(row["window_start"].as_i64()?)?;
    let delays = Delays {
        flights: row["flights"].as_u64()?,
        delayed: row["departed"].as_u64()?,
        // Null where every flight of the day was cancelled.
        minutes: row["minutes"].as_i64().unwrap_or(0),
    };
    Some(((row["carrier"].as_str()?.to_owned(), start.date_naive().to_string()), delays))
}
