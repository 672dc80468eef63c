//! Delivers records as messages, lists or Arrow batches, to blocking callers and event loops.
//!
//! Invariant: records are taken from the core client only at the moment they are returned.

use super::Consumer;
use super::events::{self, PolledMessage};
use crate::arrow::RecordRange;
use crate::batch::Batch;
use crate::errors;
use crate::message::Message;
use crate::wait::{self, InterruptibleWait, lock};
use pyo3::prelude::*;
use pyo3::types::PyList;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead::{Done, Event, Ready};
use wellhead_base::Error;

/// How to wait when no records are available.
enum WaitMode {
    /// Block this thread, with the GIL released.
    Blocking(InterruptibleWait),
    /// Return at once; an event loop watches the consumer's descriptor.
    EventLoop,
}

impl WaitMode {
    fn seconds(timeout: Option<f64>) -> Self {
        Self::Blocking(InterruptibleWait::new(wait::seconds(timeout)))
    }
}

enum Readiness {
    Records,
    Message(Box<PolledMessage>),
    /// The wait timed out, the consumer is closed, or an async rebalance callback is running.
    Nothing,
}

impl Consumer {
    fn can_deliver(&self) -> bool {
        !self.rebalance_deferred.load(Ordering::Relaxed) && self.is_open()
    }

    /// Polls once while holding the GIL, since data is often ready, and then waits according to
    /// `wait`. Returns `None` on timeout or close.
    fn poll_engine<T>(
        &self,
        py: Python<'_>,
        wait: &WaitMode,
        attempt: impl Fn(&wellhead::Consumer, Duration) -> Result<Option<T>, Error> + Sync,
    ) -> PyResult<Option<T>>
    where
        T: Send,
    {
        let engine = self.engine()?;
        if let Some(found) = attempt(engine, Duration::ZERO).map_err(|e| errors::raise(&e))? {
            return Ok(Some(found));
        }
        self.serve_log(py)?;
        self.serve_stats(py)?;
        let WaitMode::Blocking(slices) = wait else { return Ok(None) };
        while let Some(slice) = slices.next(py)? {
            let found = py.detach(|| attempt(engine, slice));
            if !self.is_open() {
                return Ok(None);
            }
            if let Some(found) = found.map_err(|e| errors::raise(&e))? {
                return Ok(Some(found));
            }
            self.serve_log(py)?;
            self.serve_stats(py)?;
        }
        Ok(None)
    }

    /// Waits until `records` records are available, handling the events that precede them.
    fn wait_for_records(
        slf: &Bound<'_, Self>,
        records: usize,
        wait: &WaitMode,
    ) -> PyResult<Readiness> {
        let (me, py) = (slf.get(), slf.py());
        while me.can_deliver() {
            let ready = me.poll_engine(py, wait, |engine, slice| {
                Ok(Some(engine.ready(records, slice)?).filter(|r| *r != Ready::No))
            })?;
            match ready {
                None => break,
                Some(Ready::Records) => return Ok(Readiness::Records),
                Some(_) => {
                    let event = me.engine()?.next_event().map_err(|e| errors::raise(&e))?;
                    if let Some(event) = event
                        && let Some(polled) = me.handle_event(slf, event)?
                    {
                        return Ok(Readiness::Message(Box::new(polled)));
                    }
                }
            }
        }
        Ok(Readiness::Nothing)
    }

    /// The next message of the borrowed batch.
    #[inline]
    fn next_borrowed(&self) -> Option<Message> {
        let mut held = lock(&self.borrowed);
        let borrowed = held.as_ref()?;
        let next = borrowed.take(1);
        if next.is_empty() {
            *held = None;
            return None;
        }
        Some(Message::fetched(borrowed.records().clone(), next.start))
    }

    /// The next record, error or partition EOF.
    fn next(slf: &Bound<'_, Self>, wait: &WaitMode) -> PyResult<Option<PolledMessage>> {
        let (me, py) = (slf.get(), slf.py());
        while me.can_deliver() {
            if let Some(message) = me.next_borrowed() {
                return Ok(Some(PolledMessage { message, error: None }));
            }
            let found = me.poll_engine(py, wait, |engine, slice| {
                let (mut events, borrowed) = engine.poll_borrowed(slice)?;
                Ok(match (events.pop(), borrowed) {
                    (None, None) => None,
                    found => Some(found),
                })
            })?;
            let Some((event, borrowed)) = found else { break };
            if borrowed.is_some() {
                *lock(&me.borrowed) = borrowed;
            }
            if let Some(event) = event
                && let Some(polled) = me.handle_event(slf, event)?
            {
                return Ok(Some(polled));
            }
        }
        Ok(None)
    }

    /// Takes up to `max` available records as messages.
    fn take<'py>(&self, py: Python<'py>, max: usize) -> PyResult<Bound<'py, PyList>> {
        let mut out: Vec<Message> = Vec::new();
        if self.can_deliver() {
            for event in self.engine()?.take(max, Done::Back).map_err(|e| errors::raise(&e))? {
                match event {
                    Event::Records(set) => {
                        let set = Arc::new(set);
                        out.extend((0..set.len()).map(|i| Message::fetched(set.clone(), i)));
                    }
                    Event::PartitionEof { topic, partition, offset } => {
                        out.push(events::end_of_partition(py, &topic, partition, offset)?);
                    }
                    _ => {}
                }
            }
        }
        PyList::new(py, out)
    }

    /// Takes up to `max_rows` available records as a batch.
    fn take_batch(&self, max_rows: usize) -> PyResult<Option<Batch>> {
        let mut parts = Vec::new();
        if self.can_deliver() {
            for event in
                self.engine()?.take(max_rows, Done::Asked).map_err(|e| errors::raise(&e))?
            {
                // A batch cannot represent a partition EOF.
                if let Event::Records(set) = event {
                    parts.push(RecordRange { from: 0, to: set.len(), set: Arc::new(set) });
                }
            }
        }
        if parts.is_empty() {
            Ok(None)
        } else {
            Ok(Some(Batch::new(parts, Some(self.handle()?.clone()))))
        }
    }

    /// Reports a transient error, and raises any other.
    fn report_or_raise(&self, py: Python<'_>, e: &Error) -> PyResult<()> {
        if events::is_transient(e) { self.report_error(py, e) } else { Err(errors::raise(e)) }
    }
}

pub fn poll(slf: &Bound<'_, Consumer>, timeout: f64) -> PyResult<Option<Message>> {
    let me = slf.get();
    me.engine()?;
    me.serve_stats(slf.py())?;
    if me.can_deliver()
        && let Some(message) = me.next_borrowed()
    {
        return Ok(Some(message));
    }
    Ok(Consumer::next(slf, &WaitMode::seconds(Some(timeout)))?.map(|polled| polled.message))
}

pub fn next_now(slf: &Bound<'_, Consumer>) -> PyResult<Option<Message>> {
    let (me, py) = (slf.get(), slf.py());
    if me.can_deliver()
        && let Some(message) = me.next_borrowed()
    {
        return Ok(Some(message));
    }
    while let Some(polled) = Consumer::next(slf, &WaitMode::EventLoop)? {
        match (polled.error, polled.message.error(py)) {
            (Some(e), _) => me.report_or_raise(py, &e)?,
            (None, Some(end)) => return Err(errors::KafkaException::new_err((end.unbind(),))),
            (None, None) => return Ok(Some(polled.message)),
        }
    }
    Ok(None)
}

pub fn consume<'py>(
    slf: &Bound<'py, Consumer>,
    max: usize,
    timeout: f64,
) -> PyResult<Bound<'py, PyList>> {
    let (me, py) = (slf.get(), slf.py());
    me.engine()?;
    me.serve_stats(py)?;
    let wait = WaitMode::seconds(Some(timeout));
    loop {
        if let Some(found) = try_consume(slf, max, &wait, true)? {
            return Ok(found);
        }
    }
}

pub fn consume_now<'py>(
    slf: &Bound<'py, Consumer>,
    max: usize,
    timed_out: bool,
) -> PyResult<Option<Bound<'py, PyList>>> {
    slf.get().engine()?;
    try_consume(slf, max, &WaitMode::EventLoop, timed_out)
}

/// Returns `max` messages or, with `timed_out`, those available after `wait`. An error is returned
/// on its own. `None` means not ready.
fn try_consume<'py>(
    slf: &Bound<'py, Consumer>,
    max: usize,
    wait: &WaitMode,
    timed_out: bool,
) -> PyResult<Option<Bound<'py, PyList>>> {
    let (me, py) = (slf.get(), slf.py());
    if max == 0 {
        return Ok(Some(PyList::empty(py)));
    }
    match Consumer::wait_for_records(slf, max, wait)? {
        Readiness::Message(polled) => PyList::new(py, [polled.message]).map(Some),
        // The records may have been discarded in the meantime; then keep waiting.
        Readiness::Records => Ok(Some(me.take(py, max)?).filter(|l| !l.is_empty())),
        Readiness::Nothing if timed_out && !me.rebalance_deferred.load(Ordering::Relaxed) => {
            me.take(py, max).map(Some)
        }
        Readiness::Nothing => Ok(None),
    }
}

/// Whether at least `records` records are available.
fn has_records(slf: &Bound<'_, Consumer>, records: usize, wait: &WaitMode) -> PyResult<bool> {
    loop {
        match Consumer::wait_for_records(slf, records, wait)? {
            Readiness::Records => return Ok(true),
            Readiness::Nothing => return Ok(false),
            Readiness::Message(polled) => {
                if let Some(e) = polled.error {
                    slf.get().report_or_raise(slf.py(), &e)?;
                }
            }
        }
    }
}

pub fn has_records_now(slf: &Bound<'_, Consumer>, records: usize) -> PyResult<bool> {
    has_records(slf, records, &WaitMode::EventLoop)
}

pub fn batch_now(
    slf: &Bound<'_, Consumer>,
    max_rows: usize,
    timed_out: bool,
) -> PyResult<Option<Batch>> {
    if has_records(slf, max_rows, &WaitMode::EventLoop)? || timed_out {
        slf.get().take_batch(max_rows)
    } else {
        Ok(None)
    }
}

pub fn next_batch(
    slf: &Bound<'_, Consumer>,
    max_rows: usize,
    timeout: Option<f64>,
    linger: f64,
) -> PyResult<Option<Batch>> {
    let me = slf.get();
    me.engine()?;
    me.serve_stats(slf.py())?;
    let first = WaitMode::seconds(timeout);
    while has_records(slf, 1, &first)? {
        has_records(slf, max_rows, &WaitMode::seconds(Some(linger)))?;
        if let Some(batch) = me.take_batch(max_rows)? {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}
