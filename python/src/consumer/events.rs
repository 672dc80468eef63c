//! What a consumer tells its program, and asks it, on the way to the next record: rebalances,
//! outcomes of commits, errors, ends of partitions. Owns: the callbacks. They run inside `poll`,
//! `consume` and the like, on the caller's thread.
//!
//! A rebalance callback that calls neither assign nor unassign (nor their incremental forms) leaves
//! the default to us.

use super::Consumer;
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

/// A message in place of a record: an error, or the end of a partition.
pub struct PolledMessage {
    pub message: Message,
    /// None for the end of a partition.
    pub error: Option<Error>,
}

/// Errors that only say that something on the way does not work at the moment; the client goes on
/// by itself.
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

/// Errors after which the next records may come without anybody doing anything: they do not end an
/// iteration. The topic may be made, a leader or coordinator found, and a member that was too slow
/// joins again.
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

/// An error, as a message that says where it is.
fn error_message(py: Python<'_>, e: &Error) -> PyResult<Message> {
    let place = e.place();
    Ok(Message::from_fields(OwnedFields {
        topic: place.map(|p| PyString::new(py, &p.topic).into_any().unbind()),
        // What concerns the whole topic has partition 0, as confluent-kafka's: programs print it
        // with %d.
        partition: place.map(|p| p.partition.max(0)),
        offset: place.map(|p| p.offset).filter(|o| *o >= 0),
        error: Some(errors::to_kafka_error(py, e)?.into_any()),
        timestamp: NO_TIMESTAMP,
        ..OwnedFields::default()
    }))
}

impl Consumer {
    /// Runs the callbacks that an event is for, or makes a message of it.
    pub(super) fn handle_event(
        &self,
        slf: &Bound<'_, Self>,
        event: Event,
    ) -> PyResult<Option<PolledMessage>> {
        let py = slf.py();
        match event {
            Event::Records(_) => Ok(None), // comes by itself only out of `take`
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

    /// An error that ends nothing: to `error_cb`, else to the log.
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
            Some(callback) => callback.call1(py, (slf, types::list(py, partitions)?)).map(|_| ()),
            None => Ok(()),
        };
        // Also when the callback raised: the group waits for an answer.
        if !self.rebalance_deferred.load(Ordering::Relaxed) {
            self.apply_default_assignment(py, revoke, partitions)?;
        }
        called
    }

    /// The default answer to a rebalance, unless the program gave one.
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
