//! The native base of `wellhead.Producer`.
//!
//! A record with a delivery callback carries a token that indexes a slab of callbacks and payloads.
//! Callbacks run in report order on the caller's thread, inside `poll`, `flush` and `close`. If one
//! raises, the remaining reports wait for the next call.

use crate::callbacks;
use crate::errors;
use crate::message::{self, BytesArg, Message, OwnedFields};
use crate::wait::{self, ForkGuard, InterruptibleWait, lock};
use crate::{admin, log, stats::StatsCallback, types};
use pyo3::exceptions::{PyRuntimeError, PyTypeError};
use pyo3::gc::{PyTraverseError, PyVisit};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyInt, PyList, PyString, PyTuple};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use wellhead::{DeliveryReport, GroupMetadata, Mark, ProducerRecord};
use wellhead_base::{Code, Error};

/// Reports (one per batch) taken from the engine at a time.
const REPORTS_MAX: usize = 256;
/// While flushing, reports are served at least this often.
const FLUSH_SLICE: Duration = Duration::from_millis(50);

/// The callback and payload for one record's delivery report.
struct PendingDelivery {
    callback: Py<PyAny>,
    topic: Py<PyString>,
    /// The key and value bytes as they were sent.
    key: Option<Py<PyAny>>,
    value: Option<Py<PyAny>>,
}

/// Pending deliveries by token. Token 0 means that the record has no callback.
#[derive(Default)]
struct DeliverySlab {
    slots: Vec<Option<PendingDelivery>>,
    free: Vec<u32>,
}

impl DeliverySlab {
    fn put(&mut self, slot: PendingDelivery) -> u64 {
        if let Some(i) = self.free.pop() {
            self.slots[i as usize] = Some(slot);
            return u64::from(i) + 1;
        }
        self.slots.push(Some(slot));
        self.slots.len() as u64
    }
    fn take(&mut self, token: u64) -> Option<PendingDelivery> {
        let i = usize::try_from(token.checked_sub(1)?).ok()?;
        let slot = self.slots.get_mut(i)?.take()?;
        self.free.push(i as u32);
        Some(slot)
    }
}

struct Inner {
    engine: ForkGuard<wellhead::Producer>,
    /// Whether delivery reports are enabled, by a default callback or any per-record one.
    reports: AtomicBool,
    stats: Option<StatsCallback>,
    client_log: log::ClientLog,
    /// The number of threads in `flush`, which must detect callbacks that produce.
    flushing: AtomicUsize,
}

thread_local! {
    /// Set when a callback produces a record during this thread's flush.
    static PRODUCED: Cell<bool> = const { Cell::new(false) };
}

/// Marks the records that a flush waits for: all that were sent before it.
#[pyclass(frozen)]
struct Flush {
    mark: Mark,
    _guard: Box<dyn Send + Sync>,
}

#[pyclass(name = "_Producer", module = "wellhead._wellhead", subclass, frozen)]
pub struct Producer {
    inner: OnceLock<Inner>,
    closed: AtomicBool,
    on_delivery: Mutex<Option<Py<PyAny>>>,
    error_cb: Mutex<Option<Py<PyAny>>>,
    logger: Mutex<Option<Py<PyAny>>>,
    slab: Mutex<DeliverySlab>,
    waiting: Mutex<VecDeque<(Arc<DeliveryReport>, usize)>>,
}

impl Producer {
    fn inner(&self) -> PyResult<&Inner> {
        let inner = self.inner.get().ok_or_else(|| {
            errors::closed("Producer has been closed: its __init__() was not called")
        })?;
        inner.engine.check("Producer")?;
        if self.closed.load(Ordering::Relaxed) {
            return Err(errors::closed("Producer has been closed"));
        }
        Ok(inner)
    }

    /// Runs a transactional call with the GIL released. `wellhead/_transaction.py` keeps each wait
    /// short, and repeats the call.
    fn transaction_step(
        &self,
        py: Python<'_>,
        timeout: f64,
        call: impl FnOnce(&wellhead::Producer, Duration) -> Result<(), Error> + Send,
    ) -> PyResult<()> {
        let engine = self.inner()?.engine.get();
        let result = py.detach(|| call(engine, wait::seconds(Some(timeout))));
        result.map_err(|e| errors::raise_transactional(py, &e))
    }

    /// The next reported record that has a callback.
    fn next_report(&self) -> Option<(PendingDelivery, Arc<DeliveryReport>, usize)> {
        let mut waiting = lock(&self.waiting);
        let mut slab = lock(&self.slab);
        while let Some((report, next)) = waiting.front_mut() {
            while *next < report.tokens.len() {
                let i = *next;
                *next += 1;
                if let Some(slot) = slab.take(report.tokens[i]) {
                    return Some((slot, report.clone(), i));
                }
            }
            waiting.pop_front();
        }
        None
    }

    /// Runs the callbacks of the fetched reports, and returns their number.
    fn serve(&self, py: Python<'_>) -> PyResult<usize> {
        let mut served = 0;
        while let Some((slot, report, i)) = self.next_report() {
            served += 1;
            let error = report.error.as_ref().map(|e| errors::to_kafka_error(py, e)).transpose()?;
            let known = report.base_offset >= 0 && report.error.is_none();
            let message = Message::from_fields(OwnedFields {
                topic: Some(slot.topic.into_any()),
                partition: (report.partition >= 0).then_some(report.partition),
                offset: known.then_some(report.base_offset + i as i64),
                key: slot.key,
                value: slot.value,
                headers: None, // as confluent-kafka's reports
                error: error.as_ref().map(|e| e.clone_ref(py).into_any()),
                timestamp: report
                    .timestamps
                    .get(i)
                    .map_or((0, -1), |t| (report.timestamp_type as i32, *t)),
                latency: Some(report.latency.as_secs_f64()),
                leader_epoch: (report.leader_epoch >= 0).then_some(report.leader_epoch),
                delivery_count: None,
            });
            callbacks::call(slot.callback.bind(py), "on_delivery", (error, message))?;
        }
        Ok(served)
    }

    /// Reports that wait for their callback.
    fn unserved(&self) -> usize {
        lock(&self.waiting)
            .iter()
            .map(|(r, next)| r.tokens[*next..].iter().filter(|t| **t != 0).count())
            .sum()
    }

    /// Frees the callbacks and payloads of the records that succeeded without a report.
    fn release_unreported(&self, inner: &Inner) {
        for token in inner.engine.get().take_unreported_tokens().unwrap_or_default() {
            let slot = lock(&self.slab).take(token);
            drop(slot); // outside the lock: a destructor may call back
        }
    }

    fn fetch(&self, reports: Vec<DeliveryReport>) {
        if !reports.is_empty() {
            lock(&self.waiting).extend(reports.into_iter().map(|r| (Arc::new(r), 0)));
        }
    }

    fn serve_stats(&self, py: Python<'_>, inner: &Inner) -> PyResult<usize> {
        let Some(stats) = &inner.stats else { return Ok(0) };
        let engine = inner.engine.get();
        stats.serve(py, |wall_ms| engine.stats_json(wall_ms), || engine.take_throttled())
    }

    /// Passes client-level errors to `error_cb`, and returns their number. If the callback raises,
    /// the remaining errors are logged.
    fn serve_errors(&self, py: Python<'_>, inner: &Inner) -> PyResult<usize> {
        let Some(callback) = lock(&self.error_cb).as_ref().map(|c| c.clone_ref(py)) else {
            return Ok(0);
        };
        let errors = inner.engine.get().take_connection_errors();
        let mut raised = Ok(errors.len());
        for e in &errors {
            if raised.is_ok() {
                raised =
                    callback.call1(py, (errors::to_kafka_error(py, e)?,)).map(|_| errors.len());
            } else {
                let logger = lock(&self.logger).as_ref().map(|l| l.clone_ref(py));
                log::warn(py, logger.as_ref(), e.message())?;
            }
        }
        raised
    }

    /// One record. `Ok(Err(..))`: the engine refused it.
    #[allow(clippy::too_many_arguments)]
    fn send<'py>(
        &self,
        inner: &Inner,
        topic: &Bound<'py, PyString>,
        value: Option<&Bound<'py, PyAny>>,
        key: Option<&Bound<'py, PyAny>>,
        partition: i32,
        callback: Option<&Bound<'py, PyAny>>,
        timestamp: i64,
        headers: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Result<(), Error>> {
        let py = topic.py();
        let name = topic.to_cow()?;
        let (mut value_data, mut key_data) = (None, None);
        let value_bytes = message::bytes_of(value, &mut value_data)?;
        let key_bytes = message::bytes_of(key, &mut key_data)?;
        let header_data = message::headers(headers)?;
        let borrowed: Vec<(&str, Option<&[u8]>)> = header_data
            .iter()
            .map(|(n, v)| (n.as_str(), v.as_ref().map(BytesArg::as_slice)))
            .collect();

        let callback = match callback {
            Some(c) => Some(c.clone().unbind()),
            None if !inner.reports.load(Ordering::Relaxed) => None,
            None => lock(&self.on_delivery).as_ref().map(|c| c.clone_ref(py)),
        };
        let token = match callback {
            None => 0,
            Some(callback) => {
                if !inner.reports.swap(true, Ordering::Relaxed) {
                    inner.engine.get().set_reports(true);
                }
                self.release_unreported(inner);
                lock(&self.slab).put(PendingDelivery {
                    callback,
                    topic: topic.clone().unbind(),
                    key: message::report_bytes(py, key, key_bytes),
                    value: message::report_bytes(py, value, value_bytes),
                })
            }
        };

        let sent = inner.engine.get().send(&ProducerRecord {
            topic: &name,
            partition,
            key: key_bytes,
            value: value_bytes,
            headers: &borrowed,
            timestamp_ms: timestamp,
            token,
        });

        if inner.flushing.load(Ordering::Relaxed) > 0 {
            PRODUCED.set(true);
        }
        if sent.is_err() && token != 0 {
            let slot = lock(&self.slab).take(token);
            drop(slot); // outside the lock: a destructor may call back
        }
        Ok(sent)
    }
}

#[pymethods]
impl Producer {
    #[new]
    #[pyo3(signature = (*_args, **_kwargs))]
    fn new(_args: &Bound<'_, PyTuple>, _kwargs: Option<&Bound<'_, PyDict>>) -> Self {
        Self {
            inner: OnceLock::new(),
            closed: AtomicBool::new(false),
            on_delivery: Mutex::default(),
            error_cb: Mutex::default(),
            logger: Mutex::default(),
            slab: Mutex::default(),
            waiting: Mutex::default(),
        }
    }

    /// Makes the engine's producer; called by `__init__`.
    #[pyo3(
        signature = (
            pairs, on_delivery = None, stats_cb = None, stats_interval_ms = 0, logger = None,
            error_cb = None
        )
    )]
    fn _open(
        &self,
        pairs: Vec<(String, String)>,
        on_delivery: Option<Py<PyAny>>,
        stats_cb: Option<Py<PyAny>>,
        stats_interval_ms: u64,
        logger: Option<Py<PyAny>>,
        error_cb: Option<Py<PyAny>>,
    ) -> PyResult<()> {
        let engine = log::create_client(logger.as_ref(), || wellhead::Producer::new(pairs))?;
        let reports = on_delivery.is_some();
        engine.set_reports(reports);
        *lock(&self.on_delivery) = on_delivery;
        if error_cb.is_some() {
            engine.watch_connection_errors(true);
        }
        *lock(&self.error_cb) = error_cb;
        *lock(&self.logger) = logger;
        let voice = log::ClientLog::register(engine.log_context());
        let inner = Inner {
            client_log: voice,
            engine: ForkGuard::new(engine),
            reports: AtomicBool::new(reports),
            stats: StatsCallback::new(stats_cb, stats_interval_ms),
            flushing: AtomicUsize::new(0),
        };
        self.inner
            .set(inner)
            .map_err(|_| PyRuntimeError::new_err("Producer.__init__() was called twice"))
    }

    /// Queues a record and returns immediately. The delivery callback runs in a later `poll()` or
    /// `flush()`. Raises BufferError if the queue is full: call `poll()` and retry.
    #[pyo3(
        signature = (
            topic, value = None, key = None, partition = -1, callback = None, on_delivery = None,
            timestamp = 0, headers = None
        ),
        text_signature = "($self, topic, value=None, key=None, partition=-1, callback=None, \
                          on_delivery=None, timestamp=0, headers=None)"
    )]
    #[allow(clippy::too_many_arguments)]
    fn produce<'py>(
        &self,
        topic: &Bound<'py, PyString>,
        value: Option<Bound<'py, PyAny>>,
        key: Option<Bound<'py, PyAny>>,
        partition: i32,
        callback: Option<Bound<'py, PyAny>>,
        on_delivery: Option<Bound<'py, PyAny>>,
        timestamp: i64,
        headers: Option<Bound<'py, PyAny>>,
    ) -> PyResult<()> {
        let inner = self.inner()?;
        let callback = on_delivery.or(callback);
        if let Some(callback) = &callback {
            if !callback.is_callable() {
                return Err(PyTypeError::new_err("callback must be callable"));
            }
            callbacks::require_sync(callback, "on_delivery")?;
        }
        match self.send(
            inner,
            topic,
            value.as_ref(),
            key.as_ref(),
            partition,
            callback.as_ref(),
            timestamp,
            headers.as_ref(),
        )? {
            Ok(()) => Ok(()),
            Err(e) if e.code == Code::QUEUE_FULL => Err(errors::queue_full()),
            // Another thread closed it since we looked.
            Err(e) if e.code == Code::STATE && self.closed.load(Ordering::Relaxed) => {
                Err(errors::closed("Producer has been closed"))
            }
            Err(e) => Err(errors::raise_with(&e, "Unable to produce message")),
        }
    }

    /// Queues a list of dicts with the keys value, key, headers, timestamp, partition and callback.
    /// Returns the number queued. A rejected dict gets its KafkaError under `_error`. A malformed
    /// list raises TypeError before anything is queued.
    #[pyo3(
        signature = (topic, messages, partition = -1, callback = None, on_delivery = None),
        text_signature = "($self, topic, messages, partition=-1, callback=None, on_delivery=None)"
    )]
    fn produce_batch<'py>(
        &self,
        topic: &Bound<'py, PyString>,
        messages: &Bound<'py, PyAny>,
        partition: i32,
        callback: Option<Bound<'py, PyAny>>,
        on_delivery: Option<Bound<'py, PyAny>>,
    ) -> PyResult<usize> {
        let inner = self.inner()?;
        let py = topic.py();
        let default = on_delivery.or(callback);
        let messages = messages
            .cast::<PyList>()
            .map_err(|_| PyTypeError::new_err("messages must be a list of dicts"))?;
        check_batch(messages)?;
        default.iter().try_for_each(|c| callbacks::require_sync(c, "on_delivery"))?;

        let mut queued = 0;
        for item in messages.iter() {
            let d = item
                .cast::<PyDict>()
                .map_err(|_| PyTypeError::new_err("messages must be a list of dicts"))?;
            let get = |name: &str| -> PyResult<Option<Bound<'py, PyAny>>> {
                Ok(d.get_item(name)?.filter(|v| !v.is_none()))
            };
            let (value, key, headers) = (get("value")?, get("key")?, get("headers")?);
            let own = match get("callback")? {
                Some(c) => Some(c),
                None => get("on_delivery")?,
            };
            let timestamp = get("timestamp")?.map_or(Ok(0), |t| t.extract())?;
            let partition = get("partition")?.map_or(Ok(partition), |p| p.extract())?;
            let cb = own.as_ref().or(default.as_ref());

            match self.send(
                inner,
                topic,
                value.as_ref(),
                key.as_ref(),
                partition,
                cb,
                timestamp,
                headers.as_ref(),
            )? {
                Ok(()) => queued += 1,
                Err(e) => {
                    inner.engine.get().fail_batch(&e);
                    d.set_item("_error", errors::to_kafka_error(py, &e)?)?;
                }
            }
        }
        Ok(queued)
    }

    /// Runs delivery callbacks, waiting up to `timeout` seconds (negative: forever) for the first.
    /// Returns the number of callbacks that ran.
    #[pyo3(signature = (timeout = -1.0), text_signature = "($self, timeout=-1.0)")]
    fn poll(&self, py: Python<'_>, timeout: f64) -> PyResult<usize> {
        let inner = self.inner()?;
        inner.client_log.serve(py, &self.logger)?;
        let mut served =
            self.serve(py)? + self.serve_errors(py, inner)? + self.serve_stats(py, inner)?;
        if inner.reports.load(Ordering::Relaxed) {
            self.fetch(inner.engine.get().poll_reports(REPORTS_MAX, Duration::ZERO));
            served += self.serve(py)?;
        }
        if served > 0 || timeout == 0.0 {
            return Ok(served);
        }
        let slices = InterruptibleWait::new(wait::seconds(Some(timeout)));
        while let Some(slice) = slices.next(py)? {
            let engine = inner.engine.get();
            let reports = py.detach(|| engine.poll_reports(REPORTS_MAX, slice));
            self.fetch(reports);
            inner.client_log.serve(py, &self.logger)?;
            served =
                self.serve(py)? + self.serve_errors(py, inner)? + self.serve_stats(py, inner)?;
            if served > 0 || self.closed.load(Ordering::Relaxed) {
                break;
            }
        }
        Ok(served)
    }

    /// Waits up to `timeout` seconds (negative: forever) until all queued records are delivered or
    /// have failed, and their callbacks have run. Returns the number still pending.
    #[pyo3(signature = (timeout = -1.0), text_signature = "($self, timeout=-1.0)")]
    fn flush(&self, py: Python<'_>, timeout: f64) -> PyResult<usize> {
        let inner = self.inner()?;
        self.flush_for(py, inner, wait::seconds(Some(timeout)))
    }

    /// One non-blocking flush step for an event loop. Returns the marker to pass to the next step,
    /// and the number of pending records.
    #[pyo3(signature = (begun = None))]
    fn _flush_now(&self, py: Python<'_>, begun: Option<Py<Flush>>) -> PyResult<(Py<Flush>, usize)> {
        let inner = self.inner()?;
        let engine = inner.engine.get();
        let begin = || Flush { mark: engine.mark(), _guard: Box::new(engine.begin_flush()) };
        let begun = begun.map_or_else(|| Py::new(py, begin()), Ok)?;

        let mark = begun.get().mark;
        let mut left = self.flush_step(py, inner, mark, Duration::ZERO)?;
        // The step may have taken the last reports after it counted, and no event would follow.
        if left > 0 && engine.flush_to(mark, Duration::ZERO) == 0 {
            left = self.flush_step(py, inner, mark, Duration::ZERO)?;
        }
        Ok((begun, left))
    }

    /// Overrides delivery.report.only.error. Returns whether it was set.
    fn _report_successes(&self) -> PyResult<bool> {
        Ok(self.inner()?.engine.get().report_successes())
    }

    /// Discards queued records and, with `in_flight`, unacknowledged ones. Their delivery reports
    /// have the error _PURGE_QUEUE or _PURGE_INFLIGHT.
    #[pyo3(signature = (in_queue = true, in_flight = true, blocking = true))]
    fn purge(&self, in_queue: bool, in_flight: bool, blocking: bool) -> PyResult<()> {
        let _ = blocking;
        self.inner()?.engine.get().purge(in_queue, in_flight);
        Ok(())
    }

    /// Discards the records that were never sent. Their reports have the error _PURGE_QUEUE.
    fn _purge_unsent(&self) -> PyResult<()> {
        self.inner()?.engine.get().purge_unsent();
        Ok(())
    }

    /// transaction.timeout.ms in seconds, or 0 without a transactional.id.
    fn _transaction_timeout(&self) -> PyResult<f64> {
        Ok(self.inner()?.engine.get().transaction_timeout().unwrap_or_default().as_secs_f64())
    }
    /// Begins a transaction. A transactional producer accepts records only inside one.
    fn begin_transaction(&self, py: Python<'_>) -> PyResult<()> {
        self.transaction_step(py, 0.0, |engine, _| engine.begin_transaction())
    }
    fn _init_transactions(&self, py: Python<'_>, timeout: f64) -> PyResult<()> {
        self.transaction_step(py, timeout, wellhead::Producer::init_transactions)
    }
    fn _commit_transaction(&self, py: Python<'_>, timeout: f64) -> PyResult<()> {
        self.transaction_step(py, timeout, wellhead::Producer::commit_transaction)
    }
    fn _abort_transaction(&self, py: Python<'_>, timeout: f64) -> PyResult<()> {
        self.transaction_step(py, timeout, wellhead::Producer::abort_transaction)
    }
    fn _detach_transaction(&self) -> PyResult<()> {
        self.inner()?.engine.get().detach_transaction();
        Ok(())
    }
    fn _send_offsets(
        &self,
        positions: &Bound<'_, PyAny>,
        group: &Bound<'_, PyAny>,
        timeout: f64,
    ) -> PyResult<()> {
        self.inner()?;
        let offsets = types::extract_offsets(positions)?;
        let (group_id, generation_id, member_id, group_instance_id) =
            group.extract().map_err(|_| {
                PyTypeError::new_err("group_metadata must come from consumer_group_metadata()")
            })?;
        let group = GroupMetadata { group_id, generation_id, member_id, group_instance_id };
        self.transaction_step(positions.py(), timeout, |engine, timeout| {
            engine.send_offsets_to_transaction(&offsets, &group, timeout)
        })
    }

    /// Sets the SASL credentials for new connections.
    fn _set_credentials(&self, user: &str, password: &str) -> PyResult<()> {
        self.inner()?.engine.get().set_credentials(user, password);
        Ok(())
    }
    /// Sets the OAuth token for new connections. `expires` is in Unix seconds.
    fn _set_token(
        &self,
        value: String,
        expires: f64,
        extensions: Vec<(String, String)>,
    ) -> PyResult<()> {
        let token = wellhead::Token { value, expires_ms: (expires * 1000.0) as i64, extensions };
        self.inner()?.engine.get().set_token(token).map_err(|e| errors::raise(&e))
    }

    /// Flushes and closes the producer. Returns whether the flush finished within `timeout`.
    #[pyo3(signature = (timeout = -1.0), text_signature = "($self, timeout=-1.0)")]
    fn close(&self, py: Python<'_>, timeout: f64) -> PyResult<bool> {
        let Some(inner) = self.inner.get() else { return Ok(true) };
        inner.engine.check("Producer")?;
        if self.closed.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let left = self.flush_for(py, inner, wait::seconds(Some(timeout)))?;
        if !self.closed.swap(true, Ordering::SeqCst) {
            let engine = inner.engine.get().clone();
            wait::run(py, move || engine.close(Duration::ZERO))?;
            if left > 0 {
                // Closing failed the undelivered records, so their callbacks are due.
                self.fetch(inner.engine.get().poll_reports(usize::MAX, Duration::ZERO));
                self.serve(py)?;
            }
        }
        Ok(left == 0)
    }

    /// Closes after an application exception. Flushing stops after `patience` seconds without
    /// progress, so that an unreachable cluster does not hide the exception.
    fn _leave(&self, py: Python<'_>, patience: f64) -> PyResult<()> {
        let Some(inner) = self
            .inner
            .get()
            .filter(|i| i.engine.in_owning_process() && !self.closed.load(Ordering::Relaxed))
        else {
            return Ok(());
        };
        let mut left = inner.engine.get().outstanding() + self.unserved();
        loop {
            let now = self.flush_for(py, inner, wait::seconds(Some(patience)))?;
            if now == 0 || now >= left {
                left = now;
                break;
            }
            left = now;
        }
        if left > 0 {
            let logger = lock(&self.logger).as_ref().map(|l| l.clone_ref(py));
            let text = format!(
                "the with block raised an exception, and {left} records were not delivered: \
                 no delivery completed for {patience} s"
            );
            log::warn(py, logger.as_ref(), &text)?;
        }
        self.close(py, 0.0).map(drop)
    }

    fn _metadata(
        &self,
        py: Python<'_>,
        topic: Option<String>,
        timeout: f64,
    ) -> PyResult<Py<PyAny>> {
        if self.inner.get().is_none() || self.closed.load(Ordering::Relaxed) {
            return Err(errors::closed(errors::HANDLE_CLOSED));
        }
        let engine = self.inner()?.engine.get().clone();
        let timeout = wait::seconds(Some(timeout));
        let m = wait::run_result(py, "Failed to get metadata", move || {
            engine.metadata(topic.as_deref(), timeout)
        })?;
        admin::metadata_to_py(py, &m)
    }

    fn _admin(&self, py: Python<'_>) -> PyResult<Py<admin::Admin>> {
        admin::Admin::from_engine(py, self.inner()?.engine.get().admin())
    }

    /// The file descriptor that is readable while reports wait.
    fn _event_fd(&self) -> PyResult<i32> {
        Ok(self.inner()?.engine.get().event_fd())
    }

    fn _closed(&self) -> bool {
        self.inner.get().is_none() || self.closed.load(Ordering::Relaxed)
    }

    /// Records queued or in flight, and reports whose callbacks have not run.
    fn __len__(&self) -> usize {
        match self.inner() {
            Ok(inner) => {
                let waiting = if inner.reports.load(Ordering::Relaxed) {
                    inner.engine.get().reports_waiting()
                } else {
                    0
                };
                inner.engine.get().outstanding() + waiting + self.unserved()
            }
            Err(_) => 0,
        }
    }
    fn __bool__(&self) -> bool {
        true
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        if let Ok(cb) = self.on_delivery.try_lock() {
            visit.call(cb.as_ref())?;
        }
        if let Ok(cb) = self.error_cb.try_lock() {
            visit.call(cb.as_ref())?;
        }
        if let Ok(logger) = self.logger.try_lock() {
            visit.call(logger.as_ref())?;
        }
        if let Ok(slab) = self.slab.try_lock() {
            for slot in slab.slots.iter().flatten() {
                visit.call(&slot.callback)?;
            }
        }
        if let Some(Inner { stats: Some(stats), .. }) = self.inner.get() {
            stats.traverse(&visit)?;
        }
        Ok(())
    }
    fn __clear__(&self) {
        let callback = (lock(&self.on_delivery).take(), lock(&self.error_cb).take());
        let slots = std::mem::take(&mut *lock(&self.slab));
        if let Some(Inner { stats: Some(stats), .. }) = self.inner.get() {
            stats.clear();
        }
        drop((callback, slots.slots));
    }
}

/// Validates every item before the first is queued.
fn check_batch(messages: &Bound<'_, PyList>) -> PyResult<()> {
    for (i, item) in messages.iter().enumerate() {
        let wrong = |what: &str| PyTypeError::new_err(format!("Message {what}"));
        let d =
            item.cast::<PyDict>().map_err(|_| wrong(&format!("at index {i} must be a dict")))?;
        for name in ["value", "key"] {
            let field = d.get_item(name)?.filter(|v| !v.is_none());
            if field.is_some_and(|f| !message::is_bytes_like(&f)) {
                return Err(wrong(&format!("{name} at index {i} must be bytes or str")));
            }
        }
        for name in [pyo3::intern!(d.py(), "callback"), pyo3::intern!(d.py(), "on_delivery")] {
            if let Some(callback) = d.get_item(name)?.filter(|v| !v.is_none()) {
                callbacks::require_sync(&callback, "on_delivery")?;
            }
        }
        for name in ["partition", "timestamp"] {
            if d.get_item(name)?.is_some_and(|v| !v.is_none() && !v.is_instance_of::<PyInt>()) {
                return Err(wrong(&format!("{name} at index {i} must be int")));
            }
        }
    }
    Ok(())
}

impl Producer {
    /// Marks this object closed at exit, and returns the core producer to flush and close.
    pub fn take_for_shutdown(&self) -> Option<wellhead::Producer> {
        let inner = self.inner.get().filter(|i| i.engine.in_owning_process())?;
        (!self.closed.swap(true, Ordering::SeqCst)).then(|| inner.engine.get().clone())
    }

    /// Waits for all earlier records and for those that their callbacks produce, but not for later
    /// records of other threads. Returns the number still pending.
    fn flush_for(&self, py: Python<'_>, inner: &Inner, timeout: Duration) -> PyResult<usize> {
        inner.flushing.fetch_add(1, Ordering::Relaxed);
        let left = self.flush_marked(py, inner, timeout);
        inner.flushing.fetch_sub(1, Ordering::Relaxed);
        left
    }

    /// Sends lingering batches, waits up to `wait` for the records before `mark`, and runs due
    /// callbacks. Returns the number still pending.
    fn flush_step(
        &self,
        py: Python<'_>,
        inner: &Inner,
        mark: Mark,
        wait: Duration,
    ) -> PyResult<usize> {
        let engine = inner.engine.get();
        let left = py.detach(|| engine.flush_to(mark, wait));
        if inner.reports.load(Ordering::Relaxed) {
            self.fetch(engine.poll_reports(usize::MAX, Duration::ZERO));
        }
        self.serve(py)?;
        self.serve_errors(py, inner)?;
        inner.client_log.serve(py, &self.logger)?;
        Ok(left)
    }

    fn flush_marked(&self, py: Python<'_>, inner: &Inner, timeout: Duration) -> PyResult<usize> {
        let engine = inner.engine.get();
        let mut mark = engine.mark();
        let slices = InterruptibleWait::new(timeout);
        loop {
            let slice = slices.next(py)?;
            PRODUCED.set(false);
            let left =
                self.flush_step(py, inner, mark, slice.unwrap_or_default().min(FLUSH_SLICE))?;
            let more = PRODUCED.get();
            if more {
                mark = engine.mark();
            }
            if (left == 0 && !more) || slice.is_none() || self.closed.load(Ordering::Relaxed) {
                return Ok(if left == 0 && !more {
                    0
                } else {
                    engine.outstanding() + self.unserved()
                });
            }
        }
    }
}
