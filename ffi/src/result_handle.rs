//! The object behind a result's handle: a queue of rows, which a query fills as it is read.

use arrow_array::builder::StringBuilder;
use arrow_array::{Array, ArrayRef, StructArray};
use parking_lot::{Condvar, Mutex};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;
use wellhead::sql::{Notice, Output};
use wellhead::streams::expr::{Bound, col};
use wellhead::streams::logical::SqlType;
use wellhead::streams::{Chunk, Field, Format, Type};
use wellhead_base::{Code, Error, Result};

/// A query pauses while this many rows are unread.
const UNREAD_ROWS_MAX: usize = 16 << 10;

pub struct QueryResult {
    is_plain: bool,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    columns: Vec<(String, SqlType)>,
    unread: VecDeque<Chunk>,
    unread_rows: usize,
    /// The statement's outcome, without its rows.
    end: Option<Result<Output>>,
    buffers_all: bool,
    is_abandoned: bool,
    /// The connection is closed, so readers stop waiting for the query thread.
    is_interrupted: bool,
}

impl State {
    fn is_full(&self) -> bool {
        self.unread_rows >= UNREAD_ROWS_MAX
    }

    fn is_running(&self) -> bool {
        self.end.is_none() && !self.is_interrupted
    }

    fn outcome(&self) -> Result<&Output> {
        match &self.end {
            Some(end) => end.as_ref().map_err(Clone::clone),
            None => Err(Error::new(Code::INTR, "the connection was closed during the query")),
        }
    }

    fn take_rows(&mut self, part: &mut Output) {
        if self.columns.is_empty() {
            self.columns = columns_of(part);
        }
        for chunk in part.chunks.drain(..).filter(|chunk| !chunk.is_empty()) {
            self.unread_rows += chunk.len();
            self.unread.push_back(chunk);
        }
    }
}

impl QueryResult {
    pub(crate) fn new(is_plain: bool) -> QueryResult {
        QueryResult { is_plain, state: Mutex::default(), changed: Condvar::new() }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_all();
    }

    pub(crate) fn add(&self, mut part: Output) -> Result<()> {
        self.change(|state| state.take_rows(&mut part));
        self.changed.wait_while(&mut self.state.lock(), |state| {
            state.is_full() && state.is_running() && !state.buffers_all && !state.is_abandoned
        });
        Ok(())
    }

    pub(crate) fn finish(&self, mut outcome: Result<Output>) {
        self.change(|state| {
            if let Ok(output) = &mut outcome {
                state.take_rows(output);
            }
            state.end = Some(outcome);
        });
    }

    pub(crate) fn is_wanted(&self) -> bool {
        !self.state.lock().is_abandoned
    }

    pub(crate) fn buffer_all(&self) {
        self.change(|state| state.buffers_all = true);
    }

    pub(crate) fn interrupt(&self) {
        self.change(|state| state.is_interrupted = true);
    }

    /// Ends the query, and waits until it has released its connection.
    pub(crate) fn close(&self) {
        self.change(|state| state.is_abandoned = true);
        self.changed.wait_while(&mut self.state.lock(), |state| state.is_running());
    }

    /// A query that fails within its first rows has no result.
    pub(crate) fn wait_for_start(&self) -> Result<()> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.is_running() && !state.is_full());
        if state.is_running() { Ok(()) } else { state.outcome().map(drop) }
    }

    /// Returns None after the last row.
    pub(crate) fn next(&self) -> Result<Option<StructArray>> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.is_running() && state.unread.is_empty());
        let Some(chunk) = state.unread.pop_front() else { return state.outcome().map(|_| None) };
        state.unread_rows -= chunk.len();
        let columns = state.columns.clone();
        drop(state);
        self.changed.notify_all();

        let mut members = Vec::new();
        for (at, (name, ty)) in columns.iter().enumerate() {
            let values =
                if self.is_plain { plain(&chunk, at, ty)? } else { ty.export(&chunk.columns[at])? };
            let field = arrow_schema::Field::new(name, values.data_type().clone(), true);
            members.push((Arc::new(field), values));
        }
        Ok(Some(StructArray::from(members)))
    }

    pub(crate) fn summary(&self) -> Value {
        let state = self.state.lock();
        summary(&state.columns, state.outcome().unwrap_or(&Output::default()))
    }
}

pub(crate) fn columns_of(output: &Output) -> Vec<(String, SqlType)> {
    let fields = output.chunks.first().map_or(&[][..], |chunk| chunk.schema.fields());
    fields.iter().map(|field| field.name.clone()).zip(output.types.iter().cloned()).collect()
}

/// All of a result but its rows.
pub(crate) fn summary(columns: &[(String, SqlType)], output: &Output) -> Value {
    let column =
        |(name, ty): &(String, SqlType)| json!({"name": name, "type": ty.widened().to_string()});
    json!({
        "message": output.message,
        "warnings": Notice::lines(&output.warnings),
        "row_count": output.row_count,
        "columns": columns.iter().map(column).collect::<Vec<_>>(),
    })
}

/// A column in the types of `WH_RESULT_PLAIN`.
fn plain(chunk: &Chunk, at: usize, ty: &SqlType) -> Result<ArrayRef> {
    let field = &chunk.schema.fields()[at];
    match field.ty {
        Type::Decimal { .. } | Type::Numeric => {
            Bound::new(&col(&field.name).cast(Type::String), &chunk.schema)?.eval(chunk)
        }
        Type::List(_) | Type::Struct(_) | Type::Map(..) => {
            let (ty, values) = ty.printable(&chunk.columns[at])?;
            json_texts(ty, values)
        }
        _ => Ok(chunk.columns[at].clone()),
    }
}

fn json_texts(ty: Type, values: ArrayRef) -> Result<ArrayRef> {
    let mut objects = Vec::new();
    let mut ends = Vec::new();
    let columns = std::slice::from_ref(&values);
    Format::Json.encoder(&[Field::new("v", ty)])?.encode(columns, &mut objects, &mut ends)?;

    let mut texts = StringBuilder::new();
    let mut start = 0;
    for (row, end) in ends.into_iter().enumerate() {
        let object = String::from_utf8_lossy(&objects[start..end]);
        let value = object.strip_prefix(r#"{"v":"#).and_then(|rest| rest.strip_suffix('}'));
        assert!(value.is_some() || values.is_null(row), "each row is an object with one member");
        texts.append_option(value.filter(|_| values.is_valid(row)));
        start = end;
    }
    Ok(Arc::new(texts.finish()))
}
