//! How records come to the caller: one by one, as a list, as a batch of columns; to a thread that
//! waits, and to an event loop that does not. Owns: the order of looking, running callbacks and
//! waiting.
//!
//! Invariant: records are taken from the engine in the moment in which they are returned.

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

/// Who waits when there is nothing.
enum WaitMode {
    /// This thread, with the GIL released.
    Blocking(InterruptibleWait),
    /// An event loop, at the consumer's descriptor.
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
    /// The time is over, the consumer was closed, or a coroutine has to answer a rebalance first.
    Nothing,
}

impl Consumer {
    /// Whether records may be given out.
    fn can_deliver(&self) -> bool {
        !self.rebalance_deferred.load(Ordering::Relaxed) && self.is_open()
    }

    /// Asks the engine, first without letting go of the GIL, as there is often something; then as
    /// long as `wait` says. None: the time is over, or the consumer was closed.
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

    /// Looks until `records` are there, and runs the callbacks of what comes before them.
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

    /// The next message that `poll()` took on loan before.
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

    /// The next message, or what stands in its place.
    fn next(slf: &Bound<'_, Self>, wait: &WaitMode) -> PyResult<Option<PolledMessage>> {
        let (me, py) = (slf.get(), slf.py());
        while me.can_deliver() {
            if let Some(message) = me.next_borrowed() {
                return Ok(Some(PolledMessage { message, error: None }));
            }
            let found = me.poll_engine(py, wait, |engine, slice| {
                let (mut events, borrowed) = engine.poll_loan(slice)?;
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

    /// Everything that is there, at most `max`, as messages.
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

    /// Everything that is there, at most `max_rows`, as columns.
    fn take_batch(&self, max_rows: usize) -> PyResult<Option<Batch>> {
        let mut parts = Vec::new();
        if self.can_deliver() {
            for event in
                self.engine()?.take(max_rows, Done::Asked).map_err(|e| errors::raise(&e))?
            {
                // Columns have no place for the end of a partition.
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

    /// An error in an iteration: one that passes is told, and others end it.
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

/// `max` messages, or with `over` what is there when `wait` ends; an error comes alone. None: not
/// yet.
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
        // They may have gone since: then there will be others.
        Readiness::Records => Ok(Some(me.take(py, max)?).filter(|l| !l.is_empty())),
        Readiness::Nothing if timed_out && !me.rebalance_deferred.load(Ordering::Relaxed) => {
            me.take(py, max).map(Some)
        }
        Readiness::Nothing => Ok(None),
    }
}

/// Whether so many records for a batch are there.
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
