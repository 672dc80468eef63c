//! The native base of `wellhead.Consumer`. `read` delivers records, and `events` runs callbacks.
//!
//! The core client owns all records, positions and commits. This layer buffers nothing across a
//! wait or a callback, so an interrupt, a seek or a close cannot lose records.

mod events;
mod read;

use crate::batch::Batch;
use crate::callbacks;
use crate::errors;
use crate::handle::ConsumerHandle;
use crate::message::Message;
use crate::stats::StatsCallback;
use crate::types;
use crate::wait::{self, ForkGuard, Seconds, lock};
use crate::{admin, log};
use events::Callbacks;
use pyo3::exceptions::{PyRuntimeError, PyTypeError, PyValueError};
use pyo3::gc::{PyTraverseError, PyVisit};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyString, PyTuple};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use wellhead::{BorrowedBatch, Event, TopicPartitionOffset};
use wellhead_base::Code;

/// The most messages one `consume()` may ask for.
const CONSUME_MAX: i64 = 1_000_000;
/// How long `close()` waits for the final commit and for leaving the group.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

#[pyclass(name = "_Consumer", module = "wellhead._wellhead", subclass, frozen)]
pub struct Consumer {
    handle: OnceLock<Arc<ConsumerHandle>>,
    stats: OnceLock<Option<StatsCallback>>,
    callbacks: Mutex<Callbacks>,
    logger: Mutex<Option<Py<PyAny>>>,
    client_log: OnceLock<log::ClientLog>,
    /// The batch that `poll()` returns record by record. The core client tracks the position in it,
    /// and invalidates it on a seek or a revocation.
    borrowed: Mutex<Option<BorrowedBatch>>,
    /// Set by `assign`, `unassign` and their incremental forms.
    rebalance_handled: AtomicBool,
    /// An async rebalance callback is running. No records are delivered until it finishes.
    rebalance_deferred: AtomicBool,
    /// The assignment changes only inside `poll()`, even without rebalance callbacks.
    rebalance_in_poll: AtomicBool,
    /// The missing address was logged once. Like confluent-kafka, do not also return an error
    /// message for every connection attempt.
    no_bootstrap_servers: AtomicBool,
    /// `close()` has begun, so a second call from another thread or a callback does nothing.
    closing: AtomicBool,
}

fn callable(o: Option<Bound<'_, PyAny>>, name: &str) -> PyResult<Option<Py<PyAny>>> {
    match o {
        Some(o) if !o.is_callable() => {
            Err(PyTypeError::new_err(format!("{name} expects a callable")))
        }
        Some(o) => callbacks::require_sync(&o, name).map(|()| Some(o.unbind())),
        None => Ok(None),
    }
}

impl Consumer {
    fn handle(&self) -> PyResult<&Arc<ConsumerHandle>> {
        self.handle
            .get()
            .ok_or_else(|| errors::closed("Consumer closed: its __init__() was not called"))
    }
    fn engine(&self) -> PyResult<&wellhead::Consumer> {
        self.handle()?.engine()
    }
    fn is_open(&self) -> bool {
        self.handle.get().is_some_and(|h| !h.closed.load(Ordering::Relaxed))
    }

    fn serve_stats(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(Some(stats)) = self.stats.get() {
            let engine = self.engine()?;
            let json = |wall_ms| engine.stats().json("consumer", wall_ms);
            stats.serve(py, json, || engine.take_throttled())?;
        }
        Ok(())
    }

    /// The offsets passed to `commit` or `store_offsets`. `None` means the stored offsets.
    fn offsets_argument(
        py: Python<'_>,
        message: Option<Bound<'_, PyAny>>,
        offsets: Option<Bound<'_, PyAny>>,
        verb: &str,
    ) -> PyResult<Option<Vec<TopicPartitionOffset>>> {
        match (message, offsets) {
            (Some(_), Some(_)) => {
                Err(PyValueError::new_err("message and offsets are mutually exclusive"))
            }
            (None, None) => Ok(None),
            (None, Some(offsets)) => Ok(Some(types::extract_offsets(&offsets)?)),
            (Some(message), None) => {
                let message = message
                    .cast::<Message>()
                    .map_err(|_| PyTypeError::new_err("expected Message"))?;
                match message.borrow().commit_offset(py)? {
                    Ok(t) => Ok(Some(vec![t])),
                    Err(why) => Err(errors::raise_code(
                        Code::INVALID_ARG,
                        &format!("Cannot {verb} offsets for message with error: '{why}'"),
                    )),
                }
            }
        }
    }
}

#[pymethods]
impl Consumer {
    #[new]
    #[pyo3(signature = (*_args, **_kwargs))]
    fn new(_args: &Bound<'_, PyTuple>, _kwargs: Option<&Bound<'_, PyDict>>) -> Self {
        Self {
            handle: OnceLock::new(),
            stats: OnceLock::new(),
            callbacks: Mutex::default(),
            logger: Mutex::default(),
            client_log: OnceLock::new(),
            borrowed: Mutex::default(),
            rebalance_handled: AtomicBool::new(false),
            rebalance_deferred: AtomicBool::new(false),
            rebalance_in_poll: AtomicBool::new(false),
            no_bootstrap_servers: AtomicBool::new(false),
            closing: AtomicBool::new(false),
        }
    }

    /// Makes the engine's consumer; called by `__init__`.
    #[pyo3(
        signature = (
            pairs, on_commit = None, error_cb = None, stats_cb = None, stats_interval_ms = 0,
            logger = None
        )
    )]
    fn _open(
        &self,
        pairs: Vec<(String, String)>,
        on_commit: Option<Py<PyAny>>,
        error_cb: Option<Py<PyAny>>,
        stats_cb: Option<Py<PyAny>>,
        stats_interval_ms: u64,
        logger: Option<Py<PyAny>>,
    ) -> PyResult<()> {
        let address = |(name, value): &(String, String)| {
            ["bootstrap.servers", "metadata.broker.list"].contains(&name.as_str())
                && !value.is_empty()
        };
        self.no_bootstrap_servers.store(!pairs.iter().any(address), Ordering::Relaxed);
        let engine = log::create_client(logger.as_ref(), || wellhead::Consumer::new(pairs))?;
        {
            let mut c = lock(&self.callbacks);
            c.on_commit = on_commit;
            c.error = error_cb;
        }
        *lock(&self.logger) = logger;
        let _ = self.client_log.set(log::ClientLog::register(engine.log_context()));
        let _ = self.stats.set(StatsCallback::new(stats_cb, stats_interval_ms));
        let handle = Arc::new(ConsumerHandle {
            engine: ForkGuard::new(engine),
            closed: AtomicBool::new(false),
        });
        self.handle
            .set(handle)
            .map_err(|_| PyRuntimeError::new_err("Consumer.__init__() was called twice"))
    }

    /// Subscribes to these topics, replacing any earlier subscription. A name that starts with ^ is
    /// a regular expression. The rebalance callbacks take (consumer, partitions) and run inside
    /// `poll()`, `consume()` or `close()`.
    #[pyo3(signature = (topics, on_assign = None, on_revoke = None, on_lost = None))]
    fn subscribe(
        &self,
        py: Python<'_>,
        topics: &Bound<'_, PyAny>,
        on_assign: Option<Bound<'_, PyAny>>,
        on_revoke: Option<Bound<'_, PyAny>>,
        on_lost: Option<Bound<'_, PyAny>>,
    ) -> PyResult<()> {
        let engine = self.engine()?;
        let wrong = || PyTypeError::new_err("expected list of topic unicode strings");
        if topics.is_instance_of::<PyString>() {
            return Err(wrong());
        }
        let topics: Vec<String> = topics.extract().map_err(|_| wrong())?;
        if topics.is_empty() {
            return Err(errors::raise_code(
                Code::INVALID_ARG,
                "Failed to set subscription: no topics were given (unsubscribe() leaves the group)",
            ));
        }
        let wanted = on_assign.is_some() || on_revoke.is_some() || on_lost.is_some();
        {
            let (a, r, l) = (
                callable(on_assign, "on_assign")?,
                callable(on_revoke, "on_revoke")?,
                callable(on_lost, "on_lost")?,
            );
            let mut c = lock(&self.callbacks);
            let former = (c.on_assign.take(), c.on_revoke.take(), c.on_lost.take());
            (c.on_assign, c.on_revoke, c.on_lost) = (a, r, l);
            drop(c);
            drop(former);
        }
        engine.set_rebalance_events(wanted || self.rebalance_in_poll.load(Ordering::Relaxed));
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        py.detach(|| engine.subscribe(&names))
            .map_err(|e| errors::raise_with(&e, "Failed to set subscription"))
    }
    /// Leaves the group.
    fn unsubscribe(&self, py: Python<'_>) -> PyResult<()> {
        let engine = self.engine()?;
        py.detach(|| engine.unsubscribe())
            .map_err(|e| errors::raise_with(&e, "Failed to remove subscription"))
    }
    /// The subscribed topics.
    fn subscription(&self) -> PyResult<Vec<String>> {
        Ok(self.engine()?.subscription())
    }

    /// Replaces the assignment with these partitions. An offset may be OFFSET_BEGINNING,
    /// OFFSET_END, OFFSET_STORED or a number.
    fn assign(&self, py: Python<'_>, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        let engine = self.engine()?;
        let partitions = types::extract_offsets(partitions)?;
        self.rebalance_handled.store(true, Ordering::Relaxed);
        py.detach(|| engine.assign(&partitions))
            .map_err(|e| errors::raise_with(&e, "Failed to set assignment"))
    }
    /// Clears the assignment.
    fn unassign(&self, py: Python<'_>) -> PyResult<()> {
        let engine = self.engine()?;
        self.rebalance_handled.store(true, Ordering::Relaxed);
        py.detach(|| engine.unassign())
            .map_err(|e| errors::raise_with(&e, "Failed to remove assignment"))
    }
    /// Adds these partitions to the assignment.
    fn incremental_assign(&self, py: Python<'_>, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        let engine = self.engine()?;
        let partitions = types::extract_offsets(partitions)?;
        self.rebalance_handled.store(true, Ordering::Relaxed);
        py.detach(|| engine.incremental_assign(&partitions))
            .map_err(|e| errors::raise_with(&e, "Failed to incremental assign"))
    }
    /// Removes these partitions from the assignment.
    fn incremental_unassign(&self, py: Python<'_>, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        let engine = self.engine()?;
        let partitions = types::partitions(partitions)?;
        self.rebalance_handled.store(true, Ordering::Relaxed);
        py.detach(|| engine.incremental_unassign(&partitions))
            .map_err(|e| errors::raise_with(&e, "Failed to incremental unassign"))
    }
    /// The assigned partitions.
    fn assignment<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let list: Vec<_> =
            self.engine()?.assignment().iter().map(|t| t.at(wellhead::OFFSET_INVALID)).collect();
        types::list(py, &list)
    }
    /// Whether the partitions were taken away without a chance to commit.
    fn assignment_lost(&self) -> PyResult<bool> {
        Ok(self.engine()?.assignment_lost())
    }
    /// `NONE`, `EAGER` or `COOPERATIVE`.
    fn rebalance_protocol(&self) -> PyResult<&'static str> {
        Ok(self.engine()?.rebalance_protocol())
    }
    /// Defers the current rebalance to a coroutine, which calls `_answer` when it finishes.
    fn _defer(&self) {
        self.rebalance_deferred.store(true, Ordering::Relaxed);
    }
    /// Completes a deferred rebalance, with the default assignment unless the callback set one.
    fn _answer(&self, py: Python<'_>, revoke: bool, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        self.rebalance_deferred.store(false, Ordering::Relaxed);
        let partitions = types::extract_offsets(partitions)?;
        self.apply_default_assignment(py, revoke, &partitions)
    }

    /// Returns the next message, or None after `timeout` seconds (negative: no timeout). Check the
    /// message's `error()` before using it.
    #[pyo3(signature = (timeout = Seconds(-1.0)), text_signature = "($self, timeout=-1.0)")]
    fn poll(slf: &Bound<'_, Self>, timeout: Seconds) -> PyResult<Option<Message>> {
        read::poll(slf, timeout.0)
    }
    /// Returns `num_messages` messages, or fewer after `timeout` seconds (negative: no timeout).
    #[pyo3(
        signature = (num_messages = 1, timeout = -1.0),
        text_signature = "($self, num_messages=1, timeout=-1.0)"
    )]
    fn consume<'py>(
        slf: &Bound<'py, Self>,
        num_messages: i64,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        read::consume(slf, check_num_messages(num_messages)?, timeout)
    }
    /// Up to `max_rows` records as a batch of columns. Waits up to `timeout` seconds (None: for
    /// ever) for the first, then up to `linger` seconds for more; None when there was none.
    #[pyo3(signature = (max_rows = 32768, timeout = None, linger = 0.1))]
    fn _next_batch(
        slf: &Bound<'_, Self>,
        max_rows: usize,
        timeout: Option<f64>,
        linger: f64,
    ) -> PyResult<Option<Batch>> {
        if max_rows == 0 {
            return Err(PyValueError::new_err("max_rows must be at least 1"));
        }
        read::next_batch(slf, max_rows, timeout, linger)
    }

    // Non-blocking calls for an event loop that watches the descriptor. `None` means not ready.

    /// Returns `num_messages` messages, or all available ones if the timeout is `over`.
    fn _consume_now<'py>(
        slf: &Bound<'py, Self>,
        num_messages: i64,
        over: bool,
    ) -> PyResult<Option<Bound<'py, PyList>>> {
        read::consume_now(slf, check_num_messages(num_messages)?, over)
    }
    /// The next message for an iterator; `None` also if the consumer is closed. Transient errors
    /// are reported, and others are raised.
    fn _next_now(slf: &Bound<'_, Self>) -> PyResult<Option<Message>> {
        read::next_now(slf)
    }
    /// True when there are records for a batch.
    fn _some_now(slf: &Bound<'_, Self>) -> PyResult<Option<bool>> {
        Ok(read::has_records_now(slf, 1)?.then_some(true))
    }
    /// Returns `max_rows` records, or all available ones if the timeout is `over`.
    fn _batch_now(slf: &Bound<'_, Self>, max_rows: usize, over: bool) -> PyResult<Option<Batch>> {
        read::batch_now(slf, max_rows, over)
    }

    /// Commits `message`'s offset + 1, or `offsets`, or by default the stored offsets. An
    /// asynchronous commit returns None and reports to `on_commit`. A synchronous one waits, and
    /// raises if the commit fails for any partition.
    #[pyo3(
        signature = (message = None, offsets = None, asynchronous = true, timeout = -1.0),
        text_signature = "($self, message=None, offsets=None, asynchronous=True, timeout=-1.0)"
    )]
    fn commit<'py>(
        &self,
        py: Python<'py>,
        message: Option<Bound<'py, PyAny>>,
        offsets: Option<Bound<'py, PyAny>>,
        asynchronous: bool,
        timeout: f64,
    ) -> PyResult<Option<Bound<'py, PyList>>> {
        let engine = self.engine()?;
        let chosen = Self::offsets_argument(py, message, offsets, "commit")?;
        if asynchronous {
            let asked = py.detach(|| engine.commit_async_with_event(chosen.as_deref()));
            return asked.map(|()| None).map_err(|e| errors::raise_with(&e, "Commit failed"));
        }
        let (engine, timeout) = (engine.clone(), wait::seconds(Some(timeout)));
        let done = wait::run_result(py, "Commit failed", move || {
            engine.commit_all(chosen.as_deref(), timeout)
        })?;
        Ok(Some(types::list(py, &done)?))
    }
    /// Stores `message`'s offset + 1, or `offsets`, for the next commit. Unless
    /// enable.auto.offset.store is false, the next returned message overwrites the stored offset.
    #[pyo3(signature = (message = None, offsets = None))]
    fn store_offsets(
        &self,
        py: Python<'_>,
        message: Option<Bound<'_, PyAny>>,
        offsets: Option<Bound<'_, PyAny>>,
    ) -> PyResult<()> {
        let engine = self.engine()?;
        let Some(chosen) = Self::offsets_argument(py, message, offsets, "store")? else {
            return Err(PyValueError::new_err("expected either message or offsets"));
        };
        engine.store_offsets(&chosen).map_err(|e| errors::raise_with(&e, "StoreOffsets failed"))
    }
    /// Returns the group's committed offsets for these partitions.
    #[pyo3(
        signature = (partitions, timeout = -1.0),
        text_signature = "($self, partitions, timeout=-1.0)"
    )]
    fn committed<'py>(
        &self,
        py: Python<'py>,
        partitions: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (engine, timeout) = (self.engine()?.clone(), wait::seconds(Some(timeout)));
        let partitions = types::partitions(partitions)?;
        let list = wait::run_result(py, "Failed to get committed offsets", move || {
            engine.committed(&partitions, timeout)
        })?;
        types::list(py, &list)
    }
    /// For each partition the offset after the last message that was returned; OFFSET_INVALID
    /// before the first.
    fn position<'py>(
        &self,
        py: Python<'py>,
        partitions: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyList>> {
        let engine = self.engine()?;
        types::list(py, &engine.position(&types::partitions(partitions)?))
    }
    /// Moves the position of this partition to its `offset`.
    #[pyo3(signature = (partition, timeout = 30.0))]
    fn seek(&self, py: Python<'_>, partition: &Bound<'_, PyAny>, timeout: f64) -> PyResult<()> {
        let (engine, timeout) = (self.engine()?.clone(), wait::seconds(Some(timeout)));
        let t = types::extract_offset(partition)?;
        let doing = format!("Failed to seek to offset {}", t.offset);
        wait::run_result(py, &doing, move || engine.seek(&t.tp(), t.offset, timeout))
    }
    /// Stops consuming these partitions until `resume()`.
    fn pause(&self, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        self.engine()?
            .pause(&types::partitions(partitions)?)
            .map_err(|e| errors::raise_with(&e, "Failed to pause partitions"))
    }
    /// Resumes fetching from paused partitions.
    fn resume(&self, partitions: &Bound<'_, PyAny>) -> PyResult<()> {
        self.engine()?
            .resume(&types::partitions(partitions)?)
            .map_err(|e| errors::raise_with(&e, "Failed to resume partitions"))
    }
    /// Returns a partition's (low, high) watermarks. With `cached`, uses the last fetch response
    /// instead of querying the broker.
    #[pyo3(
        signature = (partition, timeout = -1.0, cached = false),
        text_signature = "($self, partition, timeout=-1.0, cached=False)"
    )]
    fn get_watermark_offsets(
        &self,
        py: Python<'_>,
        partition: &Bound<'_, PyAny>,
        timeout: f64,
        cached: bool,
    ) -> PyResult<(i64, i64)> {
        let engine = self.engine()?;
        let t = types::extract_offset(partition)?.tp();
        if cached {
            return Ok(engine.cached_watermarks(&t));
        }
        let (engine, timeout) = (engine.clone(), wait::seconds(Some(timeout)));
        wait::run_result(py, "Failed to get watermark offsets", move || {
            engine.query_watermarks(&t, timeout)
        })
    }
    /// For each partition the first offset whose timestamp is at or after its `offset`
    /// (milliseconds).
    #[pyo3(
        signature = (partitions, timeout = -1.0),
        text_signature = "($self, partitions, timeout=-1.0)"
    )]
    fn offsets_for_times<'py>(
        &self,
        py: Python<'py>,
        partitions: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (engine, timeout) = (self.engine()?.clone(), wait::seconds(Some(timeout)));
        let times = types::extract_offsets(partitions)?;
        let list = wait::run_result(py, "Failed to get offsets", move || {
            engine.offsets_for_times(&times, timeout)
        })?;
        types::list(py, &list)
    }
    /// The member ID assigned by the group coordinator, or None.
    fn memberid(&self) -> PyResult<Option<String>> {
        Ok(Some(self.engine()?.member_id()).filter(|m| !m.is_empty()))
    }
    /// Makes rebalances wait for `poll()`, so that they do not interrupt a transaction.
    fn _rebalance_in_poll(&self) -> PyResult<()> {
        if !self.rebalance_in_poll.swap(true, Ordering::Relaxed) {
            self.engine()?.set_rebalance_events(true);
        }
        Ok(())
    }
    fn _check_rewindable(&self) -> PyResult<()> {
        self.engine()?.check_rewindable().map_err(|e| errors::raise(&e))
    }
    fn _rewind(&self) -> PyResult<()> {
        self.engine()?.rewind();
        Ok(())
    }
    /// (group, generation, member, instance), or None.
    fn _group_metadata(&self) -> PyResult<Option<(String, i32, String, Option<String>)>> {
        Ok(self
            .engine()?
            .group_metadata()
            .map(|g| (g.group_id, g.generation_id, g.member_id, g.group_instance_id)))
    }
    fn _metadata(
        &self,
        py: Python<'_>,
        topic: Option<String>,
        timeout: f64,
    ) -> PyResult<Py<PyAny>> {
        if !self.is_open() {
            return Err(errors::closed(errors::HANDLE_CLOSED));
        }
        let (engine, timeout) = (self.engine()?.clone(), wait::seconds(Some(timeout)));
        let m = wait::run_result(py, "Failed to get metadata", move || {
            engine.metadata(topic.as_deref(), timeout)
        })?;
        admin::metadata_to_py(py, &m)
    }
    fn _admin(&self, py: Python<'_>) -> PyResult<Py<admin::Admin>> {
        admin::Admin::from_engine(py, self.engine()?.admin())
    }
    /// The file descriptor that is readable while events wait.
    fn _event_fd(&self) -> PyResult<i32> {
        Ok(self.engine()?.event_fd())
    }
    fn _closed(&self) -> bool {
        !self.is_open()
    }

    /// Sets the SASL credentials for new connections.
    fn _set_credentials(&self, user: &str, password: &str) -> PyResult<()> {
        self.engine()?.set_credentials(user, password);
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
        self.engine()?.set_token(token).map_err(|e| errors::raise(&e))
    }

    /// Calls `on_revoke`, commits offsets (with enable.auto.commit), leaves the group and closes
    /// the consumer.
    fn close(slf: &Bound<'_, Self>) -> PyResult<()> {
        let (me, py) = (slf.get(), slf.py());
        if !me.claim_close()? {
            return Ok(());
        }
        let called = me.revoke_on_close(slf);
        me.close_engine(py, CLOSE_TIMEOUT)?;
        me.serve_final_commits(slf)?;
        called
    }
    /// Marks the records from `consume()` as unprocessed after an exception, so that closing does
    /// not commit them.
    fn _work_failed(&self) -> PyResult<()> {
        self.engine()?.work_failed();
        Ok(())
    }
    /// The first part of `close()`, for an event loop: calls `on_revoke`. `_end` and `_last`
    /// follow.
    fn _begin_close(slf: &Bound<'_, Self>) -> PyResult<()> {
        if slf.get().claim_close()? { slf.get().revoke_on_close(slf) } else { Ok(()) }
    }
    /// Closes the client without running callbacks, which is safe during interpreter shutdown.
    fn _end(&self, py: Python<'_>, timeout: f64) -> PyResult<()> {
        self.close_engine(py, wait::seconds(Some(timeout)))
    }
    /// Runs the remaining commit callbacks of a closed consumer.
    fn _last(slf: &Bound<'_, Self>) -> PyResult<()> {
        slf.get().serve_final_commits(slf)
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        if let Ok(c) = self.callbacks.try_lock() {
            for cb in [&c.on_assign, &c.on_revoke, &c.on_lost, &c.on_commit, &c.error] {
                visit.call(cb.as_ref())?;
            }
        }
        if let Ok(logger) = self.logger.try_lock() {
            visit.call(logger.as_ref())?;
        }
        match self.stats.get() {
            Some(Some(stats)) => stats.traverse(&visit),
            _ => Ok(()),
        }
    }
    fn __clear__(&self) {
        let callbacks = std::mem::take(&mut *lock(&self.callbacks));
        drop(callbacks);
        if let Some(Some(stats)) = self.stats.get() {
            stats.clear();
        }
    }
}

fn check_num_messages(num_messages: i64) -> PyResult<usize> {
    if (0..=CONSUME_MAX).contains(&num_messages) {
        return Ok(num_messages as usize);
    }
    Err(PyValueError::new_err("num_messages must be between 0 and 1000000 (1M)"))
}

impl Consumer {
    /// Returns true for the one caller that should close the consumer.
    fn claim_close(&self) -> PyResult<bool> {
        let Some(handle) = self.handle.get() else { return Ok(false) };
        handle.engine.check("Consumer")?;
        Ok(!handle.closed.load(Ordering::SeqCst) && !self.closing.swap(true, Ordering::SeqCst))
    }
    /// Calls `on_revoke` for the current assignment.
    fn revoke_on_close(&self, slf: &Bound<'_, Self>) -> PyResult<()> {
        let engine = self.engine()?;
        let Some(callback) =
            lock(&self.callbacks).on_revoke.as_ref().map(|c| c.clone_ref(slf.py()))
        else {
            return Ok(());
        };
        engine.set_rebalance_events(false);
        let held: Vec<_> =
            engine.assignment().iter().map(|t| t.at(wellhead::OFFSET_INVALID)).collect();
        if held.is_empty() || engine.subscription().is_empty() {
            return Ok(());
        }
        callbacks::call(callback.bind(slf.py()), "on_revoke", (slf, types::list(slf.py(), &held)?))
    }
    /// Marks this object closed at exit, and returns the core consumer for the caller to close.
    pub fn take_for_shutdown(&self) -> Option<wellhead::Consumer> {
        let handle = self.handle.get().filter(|h| h.engine.in_owning_process())?;
        (!handle.closed.swap(true, Ordering::SeqCst)).then(|| handle.engine.get().clone())
    }

    /// Forwards this consumer's queued log lines to its logger.
    fn serve_log(&self, py: Python<'_>) -> PyResult<()> {
        self.client_log.get().map_or(Ok(()), |voice| voice.serve(py, &self.logger))
    }

    fn close_engine(&self, py: Python<'_>, timeout: Duration) -> PyResult<()> {
        let Some(handle) = self.handle.get() else { return Ok(()) };
        if !handle.engine.in_owning_process() || handle.closed.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        lock(&self.borrowed).take();
        let engine = handle.engine.get().clone();
        wait::run_result(py, "Failed to close", move || engine.close(timeout))
    }
    /// Reports the commits that completed during the close, and discards other events.
    fn serve_final_commits(&self, slf: &Bound<'_, Self>) -> PyResult<()> {
        let Some(handle) = self.handle.get().filter(|h| h.engine.in_owning_process()) else {
            return Ok(());
        };
        for event in handle.engine.get().last_events() {
            if matches!(event, Event::Committed { .. }) {
                self.handle_event(slf, event)?;
            }
        }
        Ok(())
    }
}
