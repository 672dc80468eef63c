//! Recognizes an append that the application repeats, by the ids of its events.
//!
//! A conditional append can only have been stored directly after its expected version. So after a
//! conflict, one read of that many events decides whether the conflict is with the append itself.
//! Headers and timestamps are not compared, because a retry has its own trace and time.

use super::Shared;
use super::append::{Expected, NewEvent};
use super::read::{self, ReadOptions, RecordedEvent};
use super::routing::Call;
use super::version::Version;
use bytes::Bytes;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// The events of an append in which the caller gave at least one id.
pub(super) struct IdentifiedEvents(Vec<Event>);

struct Event {
    id: Option<String>,
    event_type: Option<String>,
    value: Option<Vec<u8>>,
}

impl IdentifiedEvents {
    pub fn of(events: &[NewEvent<'_>]) -> Result<Option<Self>> {
        if events.iter().all(|event| event.id.is_none()) {
            return Ok(None);
        }
        let mut seen = HashSet::new();
        if let Some(id) = events.iter().filter_map(|event| event.id).find(|id| !seen.insert(*id)) {
            let reason = format!("two events of the append have the id {id:?}; give each its own");
            return Err(Error::invalid_arg(reason));
        }
        let copy = |event: &NewEvent<'_>| Event {
            id: event.id.map(str::to_owned),
            event_type: event.event_type.map(str::to_owned),
            value: event.value.map(Vec::from),
        };
        Ok(Some(Self(events.iter().map(copy).collect())))
    }

    /// Returns the version of the append's first execution, or else its error.
    pub async fn resolve_conflict(
        &self,
        store: Arc<Shared>,
        call: Call,
        key: Bytes,
        expected: Expected,
        conflict: Error,
    ) -> Result<Version> {
        let topic = store.router.topic.clone();
        let after = if let Expected::Version(version) = expected { Some(version) } else { None };
        let options = ReadOptions::default().after(after).limit(self.0.len());
        let stored = match read::run(store, call, key, options).await {
            Ok(stored) => stored,
            // The key was erased, so no earlier execution is left.
            Err(e) if e.code == Code::STALE_VERSION => return Err(conflict),
            Err(e) => {
                let is_denied = e.code == Code::TOPIC_AUTHORIZATION_FAILED;
                let reason = format!(
                    "the key of topic {topic} has changed, and reading it to see whether these \
                     events are the change has failed: {}",
                    if is_denied { "an append with ids needs the ACL Read" } else { e.message() }
                );
                let code = if is_denied { e.code } else { Code::APPEND_OUTCOME_UNKNOWN };
                return Err(Error::new(code, reason));
            }
        };

        let mut pairs = self.0.iter().zip(&stored.events);
        if pairs.len() == self.0.len() && pairs.all(|(event, stored)| event.is(stored)) {
            return Ok(stored.version);
        }
        // A conflict would make the caller read and append again, and so store the id twice.
        let ids: HashSet<_> = self.0.iter().filter_map(|event| event.id.as_deref()).collect();
        match stored.events.iter().filter_map(RecordedEvent::id).find(|id| ids.contains(id)) {
            Some(id) => Err(Error::new(
                Code::DUPLICATE_RESOURCE,
                format!(
                    "nothing was appended to topic {topic}: the key already has an event with the \
                     id {id:?}, from an append with other events or contents. Repeat that append \
                     unchanged, or use new ids"
                ),
            )),
            None => Err(conflict),
        }
    }
}

impl Event {
    fn is(&self, stored: &RecordedEvent) -> bool {
        let agrees = |given: &Option<String>, stored| given.is_none() || given.as_deref() == stored;
        agrees(&self.id, stored.id())
            && agrees(&self.event_type, stored.event_type())
            && self.value == stored.value
    }
}
