//! The operations of all writers, and the check that they are linearizable.
//!
//! The final log gives the order of each account's events, so no search is needed. Every operation
//! bounds the instant at which one event took effect, and these instants must be able to ascend.

use crate::world::Step;
use std::collections::BTreeMap;
use std::ops::Range;

/// Unique in a run, and positive.
pub type EventId = i64;
/// Orders the invocations and responses of all writers.
pub type Time = u64;

#[derive(Debug)]
pub enum Call {
    /// Returned all events after a known one, or from the beginning.
    ReadAfter {
        known: Option<EventId>,
        events: Vec<EventId>,
    },
    ReadLast {
        count: usize,
        events: Vec<EventId>,
    },
    Append {
        predecessor: Option<EventId>,
        events: Vec<EventId>,
        outcome: Outcome,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Acknowledged,
    Conflict,
    /// Another error, by which the broker promised that it wrote nothing.
    Rejected,
    Unknown,
}

#[derive(Debug)]
struct Operation {
    account: u8,
    time: Range<Time>,
    call: Call,
}

#[derive(Default)]
pub struct History {
    operations: Vec<Operation>,
    now: Time,
}

/// What an operation proves about the number of its account's events.
struct Observation {
    at_most_when_invoked: usize,
    at_least_when_completed: usize,
}

impl History {
    /// Never returns a value twice.
    pub fn tick(&mut self) -> Time {
        self.now += 1;
        self.now
    }

    pub fn record(&mut self, account: u8, invoked: Time, call: Call) {
        let time = invoked..self.tick();
        self.operations.push(Operation { account, time, call });
    }

    /// `events` are those of the account in the final log.
    pub fn check(&self, account: u8, events: &[EventId]) -> Step {
        let chain = Chain { events, lengths: events.iter().copied().zip(1..).collect() };
        if chain.lengths.len() < events.len() {
            return Err(format!("E-ONCE the log has an event twice: {events:?}"));
        }
        let mut observed = Vec::new();
        for operation in self.operations.iter().filter(|o| o.account == account) {
            let observation = chain.observe(&operation.call);
            observed.push((operation, observation.map_err(|e| format!("{e}: {operation:?}"))?));
        }
        // The operations are in the order of their responses.
        let mut longest: Vec<(&Operation, usize)> = Vec::new();
        for (operation, observation) in observed {
            let completed = longest.partition_point(|(o, _)| o.time.end < operation.time.start);
            if let Some((earlier, length)) = longest[..completed].last()
                && *length > observation.at_most_when_invoked
            {
                return Err(format!("E-LINEAR {operation:?} contradicts the earlier {earlier:?}"));
            }
            if longest.last().is_none_or(|l| l.1 < observation.at_least_when_completed) {
                longest.push((operation, observation.at_least_when_completed));
            }
        }
        Ok(())
    }
}

struct Chain<'a> {
    events: &'a [EventId],
    /// The length of the chain up to and including each event.
    lengths: BTreeMap<EventId, usize>,
}

impl Chain<'_> {
    fn length_at(&self, event: Option<EventId>) -> Result<usize, &'static str> {
        let length = event.map_or(Some(0), |event| self.lengths.get(&event).copied());
        length.ok_or("E-READ a writer saw an event that the log lacks")
    }

    fn observe(&self, call: &Call) -> Result<Observation, &'static str> {
        let (returned, events) = match call {
            Call::Append { predecessor, events, outcome } => {
                return self.observe_append(self.length_at(*predecessor)?, events, *outcome);
            }
            Call::ReadAfter { known, events } => {
                let start = self.length_at(*known)?;
                (start..start + events.len(), events)
            }
            Call::ReadLast { count, events } => {
                let end = self.length_at(events.last().copied())?;
                (end.saturating_sub(*count)..end, events)
            }
        };
        if self.events.get(returned.clone()) != Some(events) {
            return Err("E-READ a read differs from the log");
        }
        Ok(Observation {
            at_most_when_invoked: returned.end,
            at_least_when_completed: returned.end,
        })
    }

    fn observe_append(
        &self,
        expected: usize,
        events: &[EventId],
        outcome: Outcome,
    ) -> Result<Observation, &'static str> {
        let is_stored = events.iter().any(|event| self.lengths.contains_key(event));
        if is_stored && !self.events[expected..].starts_with(events) {
            return Err("E-CHAIN an append does not directly follow the event that its writer saw");
        }
        let (at_most_when_invoked, at_least_when_completed) = match (outcome, is_stored) {
            (Outcome::Acknowledged, true) => (expected, expected + events.len()),
            (Outcome::Unknown, true) => (expected, 0),
            (_, true) => return Err("E-ONCE a rejected append is in the log"),
            (Outcome::Acknowledged, false) => return Err("E-ONCE an acknowledged append is lost"),
            (Outcome::Conflict, false) if expected == self.events.len() => {
                return Err("E-LINEAR a conflict has no cause");
            }
            (Outcome::Conflict, false) => (usize::MAX, expected + 1),
            (_, false) => (usize::MAX, 0),
        };
        Ok(Observation { at_most_when_invoked, at_least_when_completed })
    }
}
