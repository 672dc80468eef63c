//! Handles consumer events: rebalances, commit results, errors and partition EOF. Callbacks run on
//! the caller's thread, inside `poll`, `consume` and similar calls.
//!
//! If a rebalance callback does not change the assignment itself, the default change is applied.

use super::Consumer;
use crate::callbacks;
use crate::message::{Message, OwnedFields};
use crate::wait::lock;
use crate::{errors, log, types};
use pyo3::prelude::*;
use pyo3::types::PyString;
use std::sync::atomic::Ordering;
use wellhead::{Event, TopicPartitionOffset};
use wellhead_base::{Code, Error};

/// The timestamp of a message that stands for an error: TIMESTAMP_NOT_AVAILABLE.
const NO_TIMESTAMP: (i32, i64) = (0, -1);

#[derive(Default)]
pub struct Callbacks {
    pub on_assign: Option<Py<PyAny>>,
    pub on_revoke: Option<Py<PyAny>>,
    pub on_lost: Option<Py<PyAny>>,
    pub on_commit: Option<Py<PyAny>>,
    pub error: Option<Py<PyAny>>,
}

/// A record, an error or a partition EOF, as a Python message.
pub struct PolledMessage {
    pub message: Message,
    /// `None` for a record or a partition EOF.
    pub error: Option<Error>,
}

/// Whether this is a connection error that the client retries automatically.
fn is_connection_error(e: &Error) -> bool {
    !e.fatal
        && matches!(
            e.code,
            Code::TRANSPORT
                | Code::ALL_BROKERS_DOWN
                | Code::RESOLVE
                | Code::TIMED_OUT
                | Code::AUTHENTICATION
                | Code::SSL
        )
}

/// Whether iteration should continue after this error: the topic may be created, a leader or
/// coordinator found, or a slow member may rejoin.
pub fn is_transient(e: &Error) -> bool {
    !e.fatal
        && (e.retriable()
            || matches!(e.code, Code::UNKNOWN_TOPIC_OR_PART | Code::MAX_POLL_EXCEEDED))
}

/// The end of a partition, as a message.
pub fn end_of_partition(
    py: Python<'_>,
    topic: &str,
    partition: i32,
    offset: i64,
) -> PyResult<Message> {
    let text =
        format!("Fetch reached end of partition at offset {offset} (HighwaterMark {offset})");
    Ok(Message::from_fields(OwnedFields {
        topic: Some(PyString::new(py, topic).into_any().unbind()),
        partition: Some(partition),
        offset: Some(offset),
        error: Some(errors::kafka_error_with_text(py, Code::PARTITION_EOF, Some(text))?.into_any()),
        timestamp: NO_TIMESTAMP,
        ..OwnedFields::default()
    }))
}

/// Wraps an error in a message with its topic, partition and offset.
fn error_message(py: Python<'_>, e: &Error) -> PyResult<Message> {
    let place = e.location();
    Ok(Message::from_fields(OwnedFields {
        topic: place.map(|p| PyString::new(py, &p.topic).into_any().unbind()),
        // Topic-level errors use partition 0, as in confluent-kafka: applications print it with %d.
        partition: place.map(|p| p.partition.max(0)),
        offset: place.map(|p| p.offset).filter(|o| *o >= 0),
        error: Some(errors::to_kafka_error(py, e)?.into_any()),
        timestamp: NO_TIMESTAMP,
        ..OwnedFields::default()
    }))
}

impl Consumer {
    /// Runs an event's callback, or converts the event to a message.
    pub(super) fn handle_event(
        &self,
        slf: &Bound<'_, Self>,
        event: Event,
    ) -> PyResult<Option<PolledMessage>> {
        let py = slf.py();
        match event {
            Event::Records(_) => Ok(None), // Only `take` returns these.
            Event::PartitionEof { topic, partition, offset } => Ok(Some(PolledMessage {
                message: end_of_partition(py, &topic, partition, offset)?,
                error: None,
            })),
            Event::Assign(partitions) => {
                self.rebalance(slf, false, false, &partitions).map(|()| None)
            }
            Event::Revoke { partitions, lost } => {
                self.rebalance(slf, true, lost, &partitions).map(|()| None)
            }
            Event::Committed { error, offsets } => {
                let callback = lock(&self.callbacks).on_commit.as_ref().map(|c| c.clone_ref(py));
                if let Some(callback) = callback {
                    let error =
                        error.as_ref().map(|e| errors::to_kafka_error(py, e)).transpose()?;
                    callback.call1(py, (error, types::list(py, &offsets)?))?;
                }
                Ok(None)
            }
            Event::Error(e)
                if e.code == Code::INVALID_ARG
                    && self.no_bootstrap_servers.load(Ordering::Relaxed) =>
            {
                Ok(None)
            }
            Event::Error(e) if is_connection_error(&e) => self.report_error(py, &e).map(|()| None),
            Event::Error(e) => {
                Ok(Some(PolledMessage { message: error_message(py, &e)?, error: Some(e) }))
            }
        }
    }

    /// Reports a non-fatal error to `error_cb`, or else to the log.
    pub(super) fn report_error(&self, py: Python<'_>, e: &Error) -> PyResult<()> {
        let callback = lock(&self.callbacks).error.as_ref().map(|c| c.clone_ref(py));
        if let Some(callback) = callback {
            return callback.call1(py, (errors::to_kafka_error(py, e)?,)).map(|_| ());
        }
        let logger = lock(&self.logger).as_ref().map(|l| l.clone_ref(py));
        log::warn(py, logger.as_ref(), e.message())
    }

    fn rebalance(
        &self,
        slf: &Bound<'_, Self>,
        revoke: bool,
        lost: bool,
        partitions: &[TopicPartitionOffset],
    ) -> PyResult<()> {
        let py = slf.py();
        let callback = {
            let c = lock(&self.callbacks);
            let chosen = match (revoke, lost) {
                (false, _) => &c.on_assign,
                (true, true) if c.on_lost.is_some() => &c.on_lost,
                (true, _) => &c.on_revoke,
            };
            chosen.as_ref().map(|c| c.clone_ref(py))
        };
        self.rebalance_handled.store(false, Ordering::Relaxed);
        let called = match callback {
            Some(callback) => {
                let args = (slf, types::list(py, partitions)?);
                callbacks::call(callback.bind(py), "a rebalance callback", args)
            }
            None => Ok(()),
        };
        // The rebalance must complete even if the callback raised.
        if !self.rebalance_deferred.load(Ordering::Relaxed) {
            self.apply_default_assignment(py, revoke, partitions)?;
        }
        called
    }

    /// Applies the rebalance, unless the application already has.
    pub(super) fn apply_default_assignment(
        &self,
        py: Python<'_>,
        revoke: bool,
        partitions: &[TopicPartitionOffset],
    ) -> PyResult<()> {
        if self.rebalance_handled.load(Ordering::Relaxed)
            || self.closing.load(Ordering::Relaxed)
            || !self.is_open()
        {
            return Ok(());
        }
        let engine = self.engine()?;
        let cooperative = engine.rebalance_protocol() == "COOPERATIVE";
        let done = py.detach(|| match (revoke, cooperative) {
            (false, false) => engine.assign(partitions),
            (false, true) => engine.incremental_assign(partitions),
            (true, false) => engine.unassign(),
            (true, true) => engine.incremental_unassign(
                &partitions.iter().map(TopicPartitionOffset::tp).collect::<Vec<_>>(),
            ),
        });
        done.map_err(|e| errors::raise(&e))
    }
}
