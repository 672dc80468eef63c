//! How records come to the caller: one by one, as a list, as a batch of columns; to a thread that
//! waits, and to an event loop that does not. Owns: the order of looking, running callbacks and
//! waiting.
//!
//! Invariant: records are taken from the engine in the moment in which they are returned.

use super::Consumer;
use super::events::{self, Note};
use crate::arrow::Part;
use crate::batch::Batch;
use crate::errors;
use crate::message::Message;
use crate::wait::{self, Slices, lock};
use pyo3::prelude::*;
use pyo3::types::PyList;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead::{Done, Event, Ready};
use wellhead_base::Error;

/// Who waits when there is nothing.
enum Wait {
    /// This thread, with the GIL released.
    Here(Slices),
    /// An event loop, at the consumer's descriptor.
    Loop,
}

impl Wait {
    fn seconds(timeout: Option<f64>) -> Self {
        Self::Here(Slices::new(wait::seconds(timeout)))
    }
}

enum Found {
    Records,
    Note(Box<Note>),
    /// The time is over, the consumer was closed, or a coroutine has to answer a rebalance first.
    Nothing,
}

impl Consumer {
    /// Whether records may be given out.
    fn gives(&self) -> bool {
        !self.answering.load(Ordering::Relaxed) && self.open()
    }

    /// Asks the engine, first without letting go of the GIL, as there is often something; then as
    /// long as `wait` says. None: the time is over, or the consumer was closed.
    fn ask<T>(
        &self,
        py: Python<'_>,
        wait: &Wait,
        ask: impl Fn(&wellhead::Consumer, Duration) -> Result<Option<T>, Error> + Sync,
    ) -> PyResult<Option<T>>
    where
        T: Send,
    {
        let engine = self.engine()?;
        if let Some(found) = ask(engine, Duration::ZERO).map_err(|e| errors::raise(&e))? {
            return Ok(Some(found));
        }
        self.serve_log(py)?;
        self.serve_stats(py)?;
        let Wait::Here(slices) = wait else { return Ok(None) };
        while let Some(slice) = slices.next(py)? {
            let found = py.detach(|| ask(engine, slice));
            if !self.open() {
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
    fn look(slf: &Bound<'_, Self>, records: usize, wait: &Wait) -> PyResult<Found> {
        let (me, py) = (slf.get(), slf.py());
        while me.gives() {
            let ready = me.ask(py, wait, |engine, slice| {
                Ok(Some(engine.ready(records, slice)?).filter(|r| *r != Ready::No))
            })?;
            match ready {
                None => break,
                Some(Ready::Records) => return Ok(Found::Records),
                Some(_) => {
                    let event = me.engine()?.next_event().map_err(|e| errors::raise(&e))?;
                    if let Some(event) = event
                        && let Some(note) = me.handle_event(slf, event)?
                    {
                        return Ok(Found::Note(Box::new(note)));
                    }
                }
            }
        }
        Ok(Found::Nothing)
    }

    /// The next message that `poll()` took on loan before.
    #[inline]
    fn lent(&self) -> Option<Message> {
        let mut held = lock(&self.loan);
        let loan = held.as_ref()?;
        let next = loan.take(1);
        if next.is_empty() {
            *held = None;
            return None;
        }
        Some(Message::read(loan.records().clone(), next.start))
    }

    /// The next message, or what stands in its place.
    fn next(slf: &Bound<'_, Self>, wait: &Wait) -> PyResult<Option<Note>> {
        let (me, py) = (slf.get(), slf.py());
        while me.gives() {
            if let Some(message) = me.lent() {
                return Ok(Some(Note { message, error: None }));
            }
            let found = me.ask(py, wait, |engine, slice| {
                let (mut events, loan) = engine.poll_loan(slice)?;
                Ok(match (events.pop(), loan) {
                    (None, None) => None,
                    found => Some(found),
                })
            })?;
            let Some((event, loan)) = found else { break };
            if loan.is_some() {
                *lock(&me.loan) = loan;
            }
            if let Some(event) = event
                && let Some(note) = me.handle_event(slf, event)?
            {
                return Ok(Some(note));
            }
        }
        Ok(None)
    }

    /// Everything that is there, at most `max`, as messages.
    fn take<'py>(&self, py: Python<'py>, max: usize) -> PyResult<Bound<'py, PyList>> {
        let mut out: Vec<Message> = Vec::new();
        if self.gives() {
            for event in self.engine()?.take(max, Done::Back).map_err(|e| errors::raise(&e))? {
                match event {
                    Event::Records(set) => {
                        let set = Arc::new(set);
                        out.extend((0..set.len()).map(|i| Message::read(set.clone(), i)));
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
        if self.gives() {
            for event in
                self.engine()?.take(max_rows, Done::Asked).map_err(|e| errors::raise(&e))?
            {
                // Columns have no place for the end of a partition.
                if let Event::Records(set) = event {
                    parts.push(Part { from: 0, to: set.len(), set: Arc::new(set) });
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
    fn pass_or_raise(&self, py: Python<'_>, e: &Error) -> PyResult<()> {
        if events::passes(e) { self.tell(py, e) } else { Err(errors::raise(e)) }
    }
}

pub fn poll(slf: &Bound<'_, Consumer>, timeout: f64) -> PyResult<Option<Message>> {
    let me = slf.get();
    me.engine()?;
    me.serve_stats(slf.py())?;
    if me.gives()
        && let Some(message) = me.lent()
    {
        return Ok(Some(message));
    }
    Ok(Consumer::next(slf, &Wait::seconds(Some(timeout)))?.map(|note| note.message))
}

pub fn next_now(slf: &Bound<'_, Consumer>) -> PyResult<Option<Message>> {
    let (me, py) = (slf.get(), slf.py());
    if me.gives()
        && let Some(message) = me.lent()
    {
        return Ok(Some(message));
    }
    while let Some(note) = Consumer::next(slf, &Wait::Loop)? {
        match (note.error, note.message.error(py)) {
            (Some(e), _) => me.pass_or_raise(py, &e)?,
            (None, Some(end)) => return Err(errors::KafkaException::new_err((end.unbind(),))),
            (None, None) => return Ok(Some(note.message)),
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
    let wait = Wait::seconds(Some(timeout));
    loop {
        if let Some(found) = consumed(slf, max, &wait, true)? {
            return Ok(found);
        }
    }
}

pub fn consume_now<'py>(
    slf: &Bound<'py, Consumer>,
    max: usize,
    over: bool,
) -> PyResult<Option<Bound<'py, PyList>>> {
    slf.get().engine()?;
    consumed(slf, max, &Wait::Loop, over)
}

/// `max` messages, or with `over` what is there when `wait` ends; an error comes alone. None: not
/// yet.
fn consumed<'py>(
    slf: &Bound<'py, Consumer>,
    max: usize,
    wait: &Wait,
    over: bool,
) -> PyResult<Option<Bound<'py, PyList>>> {
    let (me, py) = (slf.get(), slf.py());
    if max == 0 {
        return Ok(Some(PyList::empty(py)));
    }
    match Consumer::look(slf, max, wait)? {
        Found::Note(note) => PyList::new(py, [note.message]).map(Some),
        // They may have gone since: then there will be others.
        Found::Records => Ok(Some(me.take(py, max)?).filter(|l| !l.is_empty())),
        Found::Nothing if over && !me.answering.load(Ordering::Relaxed) => {
            me.take(py, max).map(Some)
        }
        Found::Nothing => Ok(None),
    }
}

/// Whether so many records for a batch are there.
fn some(slf: &Bound<'_, Consumer>, records: usize, wait: &Wait) -> PyResult<bool> {
    loop {
        match Consumer::look(slf, records, wait)? {
            Found::Records => return Ok(true),
            Found::Nothing => return Ok(false),
            Found::Note(note) => {
                if let Some(e) = note.error {
                    slf.get().pass_or_raise(slf.py(), &e)?;
                }
            }
        }
    }
}

pub fn some_now(slf: &Bound<'_, Consumer>, records: usize) -> PyResult<bool> {
    some(slf, records, &Wait::Loop)
}

pub fn batch_now(
    slf: &Bound<'_, Consumer>,
    max_rows: usize,
    over: bool,
) -> PyResult<Option<Batch>> {
    if some(slf, max_rows, &Wait::Loop)? || over {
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
    let first = Wait::seconds(timeout);
    while some(slf, 1, &first)? {
        some(slf, max_rows, &Wait::seconds(Some(linger)))?;
        if let Some(batch) = me.take_batch(max_rows)? {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}
