//! Reads and conditional writes by key, through the event store's index of a table's topic.

use crate::connection::interrupted;
use std::collections::HashMap;
use wellhead_base::{Code, Error, Result};
use wellhead_client::EventStore;
use wellhead_client::event_store::{History, NewEvent, ReadOptions};
use wellhead_streams_sql::EncodedRecord;

/// The requests that travel together.
const IN_FLIGHT_MAX: usize = 256;

/// The last record and the version of each of some keys.
pub struct Current(HashMap<Vec<u8>, History>);

impl Current {
    /// None if the table has no such row.
    pub fn value(&self, key: &[u8]) -> Option<&[u8]> {
        self.0[key].events.last()?.value.as_deref()
    }

    /// Whether a row is missing, or was written at or after the offset of its partition.
    pub fn has_changed_since(&self, offsets: &HashMap<i32, i64>) -> bool {
        let is_older = |history: &History| {
            history.events.last().is_some_and(|last| {
                last.value.is_some()
                    && offsets.get(&last.partition).is_some_and(|end| last.offset < *end)
            })
        };
        !self.0.values().all(is_older)
    }
}

pub fn read(
    store: &EventStore,
    keys: &[Vec<u8>],
    keep_waiting: &mut dyn FnMut() -> bool,
) -> Result<Current> {
    let mut current = HashMap::new();
    for keys in keys.chunks(IN_FLIGHT_MAX) {
        if !keep_waiting() {
            return Err(interrupted());
        }
        let reads = keys.iter().map(|key| store.start_read(key, ReadOptions::default().last(1)));
        for (key, read) in keys.iter().zip(reads.collect::<Result<Vec<_>>>()?) {
            current.insert(key.clone(), read.wait()?);
        }
    }
    Ok(Current(current))
}

#[derive(PartialEq, Eq)]
pub enum Written {
    All,
    /// Another writer came first, so the statement can start over.
    Nothing,
}

/// Writes each record if its key is unchanged. An error says how many are stored.
pub fn write(
    store: &EventStore,
    records: &[EncodedRecord],
    current: &Current,
    keep_waiting: &mut dyn FnMut() -> bool,
) -> Result<Written> {
    let (mut written, mut failure) = (0, None::<Error>);
    for records in records.chunks(IN_FLIGHT_MAX) {
        let start = |record: &EncodedRecord| {
            let key = record.key.as_deref().expect("a table's record has a key");
            let event = record.value.as_ref().map_or(NewEvent::default(), NewEvent::new);
            let event = event.timestamp_ms(record.timestamp.unwrap_or(0));
            store.start_append(key, &[event], (&current.0[key].version).into())
        };
        for append in records.iter().map(start).collect::<Vec<_>>() {
            match append.and_then(|append| append.wait()) {
                Ok(_) => written += 1,
                // Any other error says more than a conflict.
                Err(e) => {
                    failure =
                        failure.filter(|first| first.code != Code::VERSION_CONFLICT).or(Some(e));
                }
            }
        }
        failure = failure.or_else(|| (!keep_waiting()).then(interrupted));
        if failure.is_some() {
            break;
        }
    }

    match failure.filter(|_| written < records.len()) {
        None => Ok(Written::All),
        Some(e) if written == 0 && e.code == Code::VERSION_CONFLICT => Ok(Written::Nothing),
        Some(e) if written == 0 => Err(e),
        Some(e) => {
            let is_conflict = e.code == Code::VERSION_CONFLICT;
            let why = if is_conflict {
                "another writer has changed a row meanwhile"
            } else {
                e.message()
            };
            Err(e.reworded(format!("{why}. {written} of {} rows are written", records.len())))
        }
    }
}
