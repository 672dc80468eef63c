//! The released interface of operators, which names the released plan. The engine does not use it.

use crate::chunk::Chunk;
use crate::dropped::DroppedRecords;
use crate::keys::KeyRange;
use crate::ops::paging::Pageable;
use crate::ops::{self, Counters, Functions, Readers, SharedLookahead, SkippedRows};
use crate::plan::Aggregate;
use crate::plan::released::{Checked, CheckedNode};
use crate::state::{Store, TableStore};
use crate::types::Schema;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::Result;

pub mod aggregate {
    pub use super::Adapter as GroupBy;
}

/// See [`ops::Cx`].
pub struct Cx<'a> {
    pub tables: &'a mut HashMap<usize, TableStore>,
    pub globals: &'a HashMap<usize, TableStore>,
    pub out: Vec<(usize, Chunk)>,
    pub counters: &'a mut Counters,
    pub told: &'a mut DroppedRecords,
    pub at: (&'a Checked, usize),
}

impl Cx<'_> {
    fn with<T>(&mut self, call: impl FnOnce(&mut ops::Cx<'_>) -> T) -> T {
        let Cx { tables, globals, out, counters, told, at: (plan, node) } = self;
        let at = (&(*plan).into(), *node);
        let mut cx = ops::Cx { tables, globals, out: Vec::new(), counters, told, at };
        let result = call(&mut cx);
        out.append(&mut cx.out);
        result
    }
    pub fn skip(&mut self, chunk: &Chunk, rows: SkippedRows, why: &str) {
        self.with(|cx| cx.skip(chunk, rows, why));
    }
    pub fn late(&mut self, rows: &Chunk, stream_time: i64) {
        self.with(|cx| cx.late(rows, stream_time));
    }
    pub fn partly_late(&mut self, rows: &Chunk, stream_time: i64) {
        self.with(|cx| cx.partly_late(rows, stream_time));
    }
    pub fn emit(&mut self, chunk: Chunk) {
        self.out.extend((!chunk.is_empty()).then_some((0, chunk)));
    }
    pub fn emit_late(&mut self, chunk: Chunk) {
        self.out.extend((!chunk.is_empty()).then_some((1, chunk)));
    }
}

/// See [`ops::Operator`].
pub trait Operator: Send {
    fn process(&mut self, port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let rows = chunk.len();
        let used = self.process_some(port, chunk, usize::MAX, cx)?;
        debug_assert_eq!(used, rows, "this operator needs `process_some`");
        Ok(())
    }
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        _bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let rows = chunk.len();
        self.process(port, chunk, cx).map(|()| rows)
    }
    fn round(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn emit_if_empty(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn pending_results(&self) -> usize {
        0
    }
    fn output_bytes_max(&self) -> Option<usize> {
        None
    }
    fn advance(&mut self, _time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn closing_time(&mut self, _results: usize, _until: i64) -> Result<Option<i64>> {
        Ok(None)
    }
    fn set_hold(&mut self, _time: i64) {}
    fn set_lookahead(&mut self, _lookahead: &SharedLookahead) {}
    fn advance_standby(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.advance(time, cx)
    }
    fn wall(&mut self, _now_ms: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn resume(&mut self, _cx: &mut Cx<'_>) -> Result<bool> {
        Ok(false)
    }
    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        None
    }
    fn store(&mut self) -> Option<&mut dyn Store> {
        None
    }
    fn find(&self, _keys: &KeyRange) -> Result<Option<Chunk>> {
        Ok(None)
    }
    fn find_in(&self, _table: &TableStore, _keys: &KeyRange) -> Result<Option<Chunk>> {
        Ok(None)
    }
}

/// See [`ops::build`].
pub fn build(
    at: usize,
    plan: &Checked,
    functions: &Functions,
    before: bool,
) -> Result<Box<dyn Operator>> {
    Ok(Box::new(Adapter(ops::build(at, &plan.into(), functions, before)?)))
}

/// One of the engine's operators behind the released interface.
pub struct Adapter(Box<dyn ops::Operator>);

impl Adapter {
    /// An aggregation by key, with or without fixed windows.
    pub fn new(
        node: &CheckedNode,
        spec: &Aggregate,
        input: &Arc<Schema>,
        table: bool,
        readers: Readers,
    ) -> Result<Adapter> {
        let group_by = ops::aggregate::GroupBy::new(&node.into(), spec, input, table, readers)?;
        Ok(Adapter(Box::new(group_by)))
    }
}

impl Operator for Adapter {
    fn process(&mut self, port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.process(port, chunk, cx))
    }
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        cx.with(|cx| self.0.process_some(port, chunk, bytes_max, cx))
    }
    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.round(cx))
    }
    fn emit_if_empty(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.emit_if_empty(cx))
    }
    fn pending_results(&self) -> usize {
        self.0.pending_results()
    }
    fn output_bytes_max(&self) -> Option<usize> {
        self.0.output_bytes_max()
    }
    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.advance(time, cx))
    }
    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        self.0.closing_time(results, until)
    }
    fn set_hold(&mut self, time: i64) {
        self.0.set_hold(time);
    }
    fn set_lookahead(&mut self, lookahead: &SharedLookahead) {
        self.0.set_lookahead(lookahead);
    }
    fn advance_standby(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.advance_standby(time, cx))
    }
    fn wall(&mut self, now_ms: i64, cx: &mut Cx<'_>) -> Result<()> {
        cx.with(|cx| self.0.wall(now_ms, cx))
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        cx.with(|cx| self.0.resume(cx))
    }
    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        self.0.into_pageable()
    }
    fn store(&mut self) -> Option<&mut dyn Store> {
        self.0.store()
    }
    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        self.0.find(keys)
    }
    fn find_in(&self, table: &TableStore, keys: &KeyRange) -> Result<Option<Chunk>> {
        self.0.find_in(table, keys)
    }
}

impl Operator for ops::Materialize {
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        cx.with(|cx| ops::Operator::process_some(self, port, chunk, bytes_max, cx))
    }
}
