//! The native part of `wellhead.ShareConsumer`. Polls use a zero timeout: the Python layer waits
//! for the event descriptor, and runs the callbacks.

use crate::errors::{self, KafkaError};
use crate::log::ClientLog;
use crate::message::{Message, ShareDelivery};
use crate::wait::{self, ForkGuard};
use pyo3::exceptions::PyValueError;
use pyo3::import_exception;
use pyo3::prelude::*;
use std::sync::{Arc, Mutex};
use wellhead::{AcknowledgeType, Job, ShareBatch, ShareEvent};
use wellhead_base::{Code, Error, Result};

import_exception!(wellhead._errors, IllegalStateException);

type OptionalError = Option<Py<KafkaError>>;
/// Records, acknowledgement results as (topic, partition, offsets, error), and errors.
pub type Events = (Vec<Message>, Vec<(String, i32, Vec<i64>, OptionalError)>, Vec<Py<KafkaError>>);

#[pyclass(name = "_ShareConsumer", module = "wellhead._wellhead", frozen)]
pub struct ShareConsumer {
    engine: ForkGuard<wellhead::ShareConsumer>,
    log: ClientLog,
}

impl ShareConsumer {
    /// Runs a non-blocking call on the open consumer.
    pub fn call<T>(&self, call: impl FnOnce(&wellhead::ShareConsumer) -> Result<T>) -> PyResult<T> {
        self.engine.check("ShareConsumer")?;
        if self.engine.get().is_closed() {
            crate::exit::park_if_exiting();
            return Err(IllegalStateException::new_err("Share consumer closed"));
        }
        call(self.engine.get()).map_err(|e| exception(&e))
    }

    pub fn messages(&self, batch: &ShareBatch, job: Option<Job>) -> impl Iterator<Item = Message> {
        let set = Arc::new(batch.records().clone());
        let delivery = Arc::new(ShareDelivery {
            consumer: self.engine.get().log_context(),
            batch_id: batch.id(),
            count: batch.delivery_count(),
            job,
        });
        (0..set.len()).map(move |i| {
            let mut message = Message::fetched(set.clone(), i);
            message.delivery = Some(delivery.clone());
            message
        })
    }

    pub fn convert(&self, py: Python<'_>, events: Vec<ShareEvent>) -> PyResult<Events> {
        let (mut messages, mut results, mut failures) = Events::default();
        for event in events {
            match event {
                ShareEvent::Records(batch) => messages.extend(self.messages(&batch, None)),
                ShareEvent::Acknowledged(r) => {
                    let offsets = r.offsets.into_iter().flatten().collect();
                    results.push((r.topic.to_string(), r.partition, offsets, error(py, r.error)?));
                }
                ShareEvent::Error(e) => failures.push(errors::to_kafka_error(py, &e)?),
            }
        }
        Ok((messages, results, failures))
    }
}

#[pymethods]
impl ShareConsumer {
    #[new]
    fn new(pairs: Vec<(String, String)>, logger: Option<Py<PyAny>>) -> PyResult<Self> {
        let engine =
            crate::log::create_client(logger.as_ref(), || wellhead::ShareConsumer::new(pairs))?;
        Ok(Self { log: ClientLog::register(engine.log_context()), engine: ForkGuard::new(engine) })
    }
    fn subscribe(&self, topics: Vec<String>) -> PyResult<()> {
        self.call(|c| c.subscribe(&topics.iter().map(String::as_str).collect::<Vec<_>>()))
    }
    fn subscription(&self) -> PyResult<Vec<String>> {
        self.call(|c| Ok(c.subscription()))
    }
    fn poll(&self, py: Python<'_>, max_records: usize) -> PyResult<Events> {
        let events = self.call(|c| py.detach(|| c.poll(max_records, std::time::Duration::ZERO)))?;
        self.convert(py, events)
    }
    fn take_poll_grace(&self) -> PyResult<f64> {
        self.call(|c| Ok(c.take_poll_grace()?.as_secs_f64()))
    }
    fn take_events(&self, py: Python<'_>) -> PyResult<Events> {
        self.engine.check("ShareConsumer")?;
        self.convert(py, self.engine.get().take_events())
    }
    fn forward_logs(&self, py: Python<'_>, logger: Py<PyAny>) -> PyResult<()> {
        self.log.serve(py, &Mutex::new(Some(logger)))
    }
    fn acknowledge(&self, message: &Message, kind: i8, reason: Option<String>) -> PyResult<()> {
        let (kind, offset) = (acknowledge_type(kind)?, message.offset()?);
        self.call(|c| match (&message.delivery, offset) {
            (Some(delivery), Some(offset)) if delivery.consumer == c.log_context() => {
                c.acknowledge(delivery.batch_id, [(offset, kind)], reason.as_deref())
            }
            _ => Err(Error::invalid_arg("this consumer did not return the message")),
        })
    }
    fn acknowledge_offset(
        &self,
        topic: String,
        partition: i32,
        offset: i64,
        kind: i8,
    ) -> PyResult<()> {
        let kind = acknowledge_type(kind)?;
        self.call(|c| c.acknowledge_offset(&topic, partition, offset, kind, None))
    }
    fn release_unprocessed(&self, message: &Message) -> PyResult<()> {
        let (Some(delivery), Some(offset)) = (&message.delivery, message.offset()?) else {
            return Ok(());
        };
        self.call(|c| c.release_unprocessed(delivery.batch_id, offset))
    }
    fn release_unacknowledged(&self) -> PyResult<()> {
        self.call(wellhead::ShareConsumer::release_unacknowledged)
    }
    fn commit(&self, py: Python<'_>, timeout: f64) -> PyResult<Vec<(String, i32, OptionalError)>> {
        let engine = self.call(|c| Ok(c.clone()))?;
        let rows = wait::run_result(py, "", move || engine.commit(wait::seconds(Some(timeout))))?;
        rows.into_iter()
            .map(|(tp, result)| Ok((tp.topic.to_string(), tp.partition, error(py, result.err())?)))
            .collect()
    }
    fn commit_async(&self) -> PyResult<()> {
        self.call(wellhead::ShareConsumer::commit_async)
    }
    fn set_acknowledgement_events(&self, wanted: bool) -> PyResult<()> {
        self.call(|c| {
            c.set_acknowledgement_events(wanted);
            Ok(())
        })
    }
    fn lock_timeout(&self) -> PyResult<Option<f64>> {
        self.call(|c| Ok(c.lock_timeout().map(|t| t.as_secs_f64())))
    }
    fn is_explicit(&self) -> bool {
        self.engine.get().is_explicit()
    }
    fn event_fd(&self) -> i32 {
        self.engine.get().event_fd()
    }
    fn set_credentials(&self, user: String, password: String) -> PyResult<()> {
        self.call(|c| {
            c.set_credentials(&user, &password);
            Ok(())
        })
    }
    fn set_token(
        &self,
        value: String,
        expires: f64,
        extensions: Vec<(String, String)>,
    ) -> PyResult<()> {
        let expires_ms = (expires * 1000.0) as i64;
        self.call(|c| c.set_token(wellhead::Token { value, expires_ms, extensions }))
    }
    fn closed(&self) -> bool {
        !self.engine.in_owning_process() || self.engine.get().is_closed()
    }
    fn close(&self, py: Python<'_>, timeout: f64) -> PyResult<()> {
        if self.closed() {
            return Ok(());
        }
        let engine = self.engine.get().clone();
        wait::run_result(py, "", move || engine.close(wait::seconds(Some(timeout))))
    }
}

pub fn exception(e: &Error) -> PyErr {
    match e.code {
        Code::STATE => IllegalStateException::new_err(e.message().to_owned()),
        Code::INVALID_ARG => PyValueError::new_err(e.message().to_owned()),
        _ => errors::raise(e),
    }
}

fn acknowledge_type(id: i8) -> PyResult<AcknowledgeType> {
    AcknowledgeType::from_id(id)
        .ok_or_else(|| PyValueError::new_err(format!("{id} is not an AcknowledgeType")))
}

fn error(py: Python<'_>, e: Option<Error>) -> PyResult<OptionalError> {
    e.map(|e| errors::to_kafka_error(py, &e)).transpose()
}
