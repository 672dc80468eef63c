//! A task: the operators of one subtopology for one partition (Kafka Streams' `StreamTask`).
//!
//! A task offers an operator a part of a chunk. `Operator::process_some` may take fewer rows, and
//! `resume` continues within a row. The output of each call reaches a sink or a queue before the
//! next call, which bounds the rows in flight.

use super::ExecutionPlan;
use super::blame::StepDeadline;
use super::emission::{Emission, EmissionKind};
use super::event_time::hold::NEVER;
use super::event_time::{FutureBound, TaskTime, TimeMaxima};
use super::failed_row::OperatorCall;
use super::failed_values::{ArgumentGuard, FailurePolicy};
use super::inbox::Inbox;
use super::io::{DecodedBatch, InputBatch, SinkWriter, SourceReader};
use super::outputs::Outputs;
use super::rejections::{GuardedOperator, RowRejector};
use super::task_id::TaskId;
use crate::chunk::Chunk;
use crate::dead_letters::key_excerpt;
use crate::dropped::{DropReason, DroppedRecords, Example};
use crate::erasure::{self, Route};
use crate::ops::paging::PagedOperator;
use crate::ops::{self, Counters, Cx, Materialize, Operator, Readers, SkippedRows};
use crate::plan::{Checked, NodeKind, NodeOp, Rules, SourceKind, StoreSpec};
use crate::state::spill::{chunk_bytes, next_rows, value_bytes};
use crate::state::{Store, TableStore};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use std::collections::{BTreeMap, HashMap};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::limits;

/// What a changelog record takes beside its row.
pub(super) const CHANGE_BYTES: usize = 32;

/// The parts of the engine that a running task uses.
pub(super) struct TaskContext<'a> {
    pub shared: &'a ExecutionPlan,
    pub globals: &'a HashMap<usize, TableStore>,
    pub outputs: &'a mut Outputs,
    pub maxima: &'a mut TimeMaxima,
    pub now_ms: i64,
}

/// Receives a change of a store: the key, and the value or None for a tombstone.
pub(crate) type OnChange<'a> = dyn FnMut(&StoreSpec, &[u8], Option<&[u8]>) + 'a;

/// Counts undecodable records. They have the columns of `plan::dead_letter_fields`.
pub(super) fn record_unreadable(
    dropped: &mut DroppedRecords,
    topic: &str,
    read: &DecodedBatch,
    reason: DropReason,
) {
    let dead = &read.dead_letters;
    let number = |column: usize| dead.columns[column].as_primitive::<Int64Type>().value(0);
    dropped.add_kind(read.drop_kind, reason, topic, dead.len() as u64, || Example {
        partition: Some(number(4) as i32),
        offset: Some(number(5)),
        reason: dead.columns[1].as_string::<i32>().value(0).to_owned(),
        ..Example::default()
    });
}

pub(super) struct Task {
    pub id: TaskId,
    pub(super) operators: HashMap<usize, Box<dyn Operator>>,
    pub(super) readers: HashMap<usize, SourceReader>,
    sinks: HashMap<usize, SinkWriter>,
    guards: BTreeMap<usize, ArgumentGuard>,
    pub(super) tables: HashMap<usize, TableStore>,
    pub inbox: Inbox,
    pub time: TaskTime,
    /// Results are due that the step had no room for. See `closing`.
    pub is_closing: bool,
    /// By node.
    pub emissions: BTreeMap<usize, Emission>,
    pub counters: Counters,
    pub dropped_records: DroppedRecords,
    pub calls_user_functions: bool,
}

impl Task {
    pub fn new(id: TaskId, shared: &ExecutionPlan) -> Result<Task> {
        let mut t = Task {
            id,
            operators: HashMap::new(),
            readers: HashMap::new(),
            sinks: HashMap::new(),
            guards: BTreeMap::new(),
            tables: HashMap::new(),
            inbox: Inbox::default(),
            time: TaskTime::new(id, shared),
            is_closing: false,
            emissions: BTreeMap::new(),
            counters: Counters::default(),
            dropped_records: DroppedRecords::default(),
            calls_user_functions: false,
        };

        let past = shared.closed_results_max[id.subtopology];
        for at in &shared.plan.subtopologies[id.subtopology].nodes {
            let at = *at;
            let readers = Readers { before: shared.needs_old_values[at], past };
            let n = &shared.plan.nodes[at];
            let store = n.store.as_ref().map_or("", |store| &store.name);
            match &n.kind {
                NodeKind::Plan(NodeOp::Source(s)) => {
                    let mut reader =
                        SourceReader::new(s, &n.schema)?.with_dates(shared.plan.date_columns(at));
                    reader.skips_keyless =
                        !s.is_single_row() && shared.plan.rules(at) == Rules::Standard;
                    reader.policy = shared.rejections.policy.clone();
                    if s.key.is_empty() && s.kind == SourceKind::Stream {
                        reader.watch_undeclared_keys(&shared.plan, at);
                    }
                    t.readers.insert(at, reader);
                }
                NodeKind::Move { .. } | NodeKind::Plan(NodeOp::ProcessingTime { .. }) => {}
                NodeKind::Plan(NodeOp::Sink(s)) => {
                    t.sinks.insert(at, SinkWriter::new(s, &shared.plan, at, id.partition)?);
                }
                NodeKind::Materialize => {
                    let versions = shared.key_versions(at, id.partition);
                    let table = Materialize::of(&shared.plan, at).with_versions(versions);
                    t.operators.insert(at, Box::new(table));
                    t.tables.insert(at, shared.new_store(store));
                }
                NodeKind::ForeignLeft { .. } => {
                    // The task owns this table, because two operators share it.
                    t.add_operator(shared, at, store, readers)?;
                    t.tables.insert(at, shared.new_store(store));
                }
                _ => {
                    t.add_operator(shared, at, store, readers)?;
                }
            }
        }

        t.reset_inputs(shared);
        Ok(t)
    }

    /// Builds an operator, and puts its store under the memory budget if there is one.
    fn add_operator(
        &mut self,
        shared: &ExecutionPlan,
        at: usize,
        store: &str,
        readers: Readers,
    ) -> Result<()> {
        let (linked, node) = (ops::link(&shared.functions), &shared.plan.nodes[at]);
        let skips_nulls =
            shared.stores_without_null_group.contains(store) && node.schema.key_len() > 0;
        let rules = if skips_nulls { Rules::KafkaStreams } else { shared.plan.rules(at) };
        let build = || -> Result<_> {
            let mut operator =
                ops::build_operator(at, &shared.timing.plan, &shared.functions, readers, rules)?;
            operator.set_front_end(shared.front_end());
            Ok(operator)
        };

        let mut operator = build()?;
        operator.set_partition(self.id.partition);
        if let Some(budget) = &shared.budget
            && operator.store().is_some_and(|own| !own.set_budget(budget, store))
        {
            let instances = [operator, build()?]
                .map(|op| op.into_pageable().expect("every other store can be paged"));
            let input = &shared.plan.nodes[node.inputs[0].node].schema;
            let mut paged = PagedOperator::new(instances, input, budget, store)?;
            if shared.rejections.policy.has_queue {
                paged.limit_groups(RowRejector::of_groups(shared, node.inputs[0].node, at))?;
            }
            operator = Box::new(paged);
        }

        self.calls_user_functions |= linked.is_used()
            || matches!(
                node.kind,
                NodeKind::Plan(
                    NodeOp::Map { .. } | NodeOp::Foreach { .. } | NodeOp::Process { .. }
                )
            );
        if let Some(lookup) = shared.lookups.iter().find(|lookup| lookup.join == at) {
            operator.set_lookahead(&lookup.lookahead);
        }
        self.guards.extend(ArgumentGuard::new(shared, at)?.map(|guard| (at, guard)));
        self.operators.insert(at, GuardedOperator::wrap(operator, shared, at));
        Ok(())
    }

    /// Discards queued rows and the progress of sources and repartitions.
    pub fn reset_inputs(&mut self, shared: &ExecutionPlan) {
        self.inbox = Inbox::default();
        self.is_closing = false;
        self.time.reset_inputs(self.id, shared, &mut self.inbox);
    }

    /// Decodes records of a source. Those that cannot be read become dead letters.
    pub fn decode(
        &mut self,
        node: usize,
        topic: &str,
        input: &InputBatch<'_>,
        future: Option<FutureBound>,
    ) -> Result<DecodedBatch> {
        let reader = self.readers.get_mut(&node).ok_or_else(|| {
            Error::new(Code::STATE, format!("task {} does not read {topic}", self.id))
        })?;
        reader.future = future;
        reader.read(topic, self.id.partition, input)
    }

    /// Counts a batch's records and returns its rows.
    pub fn accept_decoded(
        &mut self,
        shared: &ExecutionPlan,
        node: usize,
        topic: &str,
        read: DecodedBatch,
    ) -> Chunk {
        self.counters.records_in += (read.rows.len() + read.dead_letters.len()) as u64;
        if let [first, ..] = read.keyless[..] {
            let (count, partition) = (read.keyless.len() as u64, Some(self.id.partition));
            self.counters.records_in += count;
            self.counters.skipped += count;
            self.dropped_records.add(DropReason::Skipped, topic, count, || Example {
                partition,
                offset: Some(first),
                line: None,
                reason: match read.rows.schema.key_len() {
                    0 => "it has a key, and the table has none",
                    _ => ops::NO_KEY,
                }
                .to_owned(),
            });
        }
        if !read.dead_letters.is_empty() {
            self.counters.dead += read.dead_letters.len() as u64;
            let taken =
                !shared.readers[node][1].is_empty() || shared.rejections.policy.keeps_unreadable;
            record_unreadable(
                &mut self.dropped_records,
                topic,
                &read,
                if taken { DropReason::DeadLetter } else { DropReason::Unreadable },
            );
            shared.rejections.add_unreadable(topic, self.id.partition, &read);
        }
        read.rows
    }

    /// Passes a node's output to its readers.
    pub fn forward(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        port: usize,
        chunk: Chunk,
    ) -> Result<()> {
        if env.shared.is_muted(node) {
            return Ok(());
        }
        self.forward_to_readers(env, node, port, chunk)
    }

    pub(super) fn forward_to_readers(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        port: usize,
        chunk: Chunk,
    ) -> Result<()> {
        let shared = env.shared;
        let readers = shared.readers[node][port].iter().filter(|(at, _)| !shared.is_seed(*at));

        // Branches may meet again, where no copy of a marker may follow the key's later rows.
        let mut rest = chunk;
        loop {
            let run = erasure::first_run_length(&rest);
            if run == rest.len() {
                return readers.clone().try_for_each(|r| self.pass(env, node, *r, rest.clone()));
            }
            let rows;
            (rows, rest) = rest.split_at(run);
            readers.clone().try_for_each(|reader| self.pass(env, node, *reader, rows.clone()))?;
        }
    }

    /// Passes all rows to one reader: in steps, if there is a memory budget.
    pub(super) fn pass(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        reader: (usize, usize),
        chunk: Chunk,
    ) -> Result<()> {
        let shared = env.shared;
        let chunk = match self.guards.get(&reader.0) {
            Some(guard) => guard.filter(&chunk, &mut self.dropped_records)?,
            None => chunk,
        };
        self.hold_rows(shared, reader, &chunk.times);
        if shared.budget.is_none() {
            let mut rest = chunk;
            while let used = self.offer(env, node, reader, rest.clone())?
                && used < rest.len()
            {
                rest = rest.split_at(used).1;
            }
            return Ok(());
        }

        let (mut from, mut rows_max) = (0, chunk.len());
        while from < chunk.len() {
            let rows = next_rows(&chunk, from, rows_max, shared.thread_step_bytes());
            let used = match limits::check_result("a row", chunk_bytes(&rows) / rows.len()) {
                Ok(()) => self.offer(env, node, reader, rows)?,
                Err(e) => self.reject_large_row(env, node, reader.0, &rows, &e).map(|()| 1)?,
            };
            (from, rows_max) = (from + used, 2 * used);
        }
        Ok(())
    }

    /// Makes a dead letter of a row of `node` that exceeds the budget, or fails with its key.
    fn reject_large_row(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        reader: usize,
        row: &Chunk,
        e: &Error,
    ) -> Result<()> {
        let rejector = RowRejector::new(env.shared, node, reader);
        if let Some(rejector) = rejector.filter(|r| r.handles(e) && row.len() == 1) {
            return rejector.reject_oversized(row, e, &mut self.dropped_records);
        }
        env.outputs.failed_row_at = Some(reader);
        let key = key_excerpt(row.schema.key_fields(), row.key_columns())?;
        Err(e.reworded(format!("for the key {key}, {}", e.message())))
    }

    /// Passes rows of `node` to one reader. Returns how many it took.
    fn offer(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        (reader, input): (usize, usize),
        rows: Chunk,
    ) -> Result<usize> {
        let (rows, route) = erasure::first_run(&env.shared.plan, (reader, input), rows);
        let (shared, mut used) = (env.shared, rows.len());
        match route {
            Route::Offer => {}
            Route::Bypass(markers) => {
                // The node may still be emitting the results of earlier rows.
                self.with_operator(env, reader, |_, cx| {
                    cx.emit(markers);
                    Ok(())
                })?;
                return Ok(used);
            }
            Route::End => return Ok(used),
        }

        match &shared.plan.nodes[reader].kind {
            NodeKind::Move { topic, .. } => {
                if let Some(budget) = &shared.budget {
                    budget.check_queues(topic)?;
                    env.outputs.cost.queued_bytes += chunk_bytes(&rows);
                }
                self.send(shared, node, reader, &rows)?;
            }
            NodeKind::Plan(NodeOp::ProcessingTime { .. }) => self.stamp(env, reader, rows)?,
            NodeKind::Plan(NodeOp::Sink(_)) => {
                let sink = self.sinks.get_mut(&reader).expect("the task has its sinks");
                self.counters.records_out += sink.write(&rows, env.outputs)?;
            }
            kind => {
                if matches!(kind, NodeKind::Materialize) && !self.emissions.is_empty() {
                    // The rows that a temporal join is emitting must not meet these changes.
                    for (join, _) in &shared.readers[reader][0] {
                        self.finish_emission(env, *join)?;
                    }
                }

                let entries = entries_per_row(&shared.plan, reader);
                let columns = rows.columns.iter().take_while(|_| entries > 0);
                let row_bytes = columns.map(|c| value_bytes(c)).sum::<usize>() / used.max(1);
                let is_strict = shared.failure_policies[reader] == FailurePolicy::Fail;
                self.call_operator(
                    env,
                    reader,
                    is_strict.then(|| rows.clone()).as_ref(),
                    |op, cx| {
                        op.process_some(input, rows, shared.thread_step_bytes(), cx)
                            .map(|count| used = count)
                    },
                )?;
                env.outputs.cost.write_bytes += used * entries * (row_bytes + CHANGE_BYTES);
            }
        }

        Ok(used)
    }

    /// Calls an operator and forwards its output.
    pub fn with_operator(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        act: impl FnOnce(&mut dyn Operator, &mut Cx<'_>) -> Result<()>,
    ) -> Result<()> {
        self.call_operator(env, node, None, act)
    }

    /// `input` has the rows among which an error looks for a failed value.
    fn call_operator(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        input: Option<&Chunk>,
        act: impl FnOnce(&mut dyn Operator, &mut Cx<'_>) -> Result<()>,
    ) -> Result<()> {
        if !self.emissions.is_empty() {
            self.finish_emission(env, node)?;
        }
        let mut act = Some(act);
        loop {
            let (output, unfinished) = self
                .invoke(env, node, input, |op, cx| act.take().map_or(Ok(()), |act| act(op, cx)))?;
            self.forward_output(env, node, output)?;
            if !unfinished {
                return Ok(());
            }
            if env.outputs.may_suspend
                && env.shared.emission_kind(node) == Some(EmissionKind::Timers)
            {
                self.emissions.insert(node, Emission::of_suspended_timers());
                return Ok(());
            }
        }
    }

    /// Calls `act` and `Operator::resume` once. Returns the output, and whether more will follow.
    pub(super) fn invoke(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        input: Option<&Chunk>,
        act: impl FnOnce(&mut dyn Operator, &mut Cx<'_>) -> Result<()>,
    ) -> Result<(Vec<(usize, Chunk)>, bool)> {
        let Some(op) = self.operators.get_mut(&node) else { return Ok((Vec::new(), false)) };
        limits::check_cancelled()?;
        env.outputs.deadline.as_ref().map_or(Ok(()), StepDeadline::check)?;
        env.shared.budget.as_ref().map_or(Ok(()), |budget| budget.check())?;
        let mut cx = Cx {
            tables: &mut self.tables,
            globals: env.globals,
            out: Vec::new(),
            counters: &mut self.counters,
            told: &mut self.dropped_records,
            at: (&env.shared.plan, node),
        };
        op.set_wall_clock(env.now_ms);
        let policy = env.shared.failure_policies[node];
        let failures = policy.begin();
        let acted = act(&mut **op, &mut cx);
        let unfinished = acted.and_then(|()| op.resume(&mut cx)).inspect_err(|_| {
            env.outputs.failed_row_at = env.shared.fails_by_row(node).then_some(node);
        })?;
        let call = OperatorCall { node, input, output: &cx.out };
        policy.finish(failures, env.shared, call, cx.told)?;
        Ok((cx.out, unfinished))
    }

    pub(super) fn forward_output(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
        output: Vec<(usize, Chunk)>,
    ) -> Result<()> {
        for (port, chunk) in output {
            if port == 0 && env.shared.timing.nodes[node].restamps {
                self.emit_timed(env, node, chunk, NEVER, &[])?;
            } else {
                self.forward(env, node, port, chunk)?;
            }
        }
        Ok(())
    }

    pub fn pending_results(&self) -> usize {
        self.operators.values().map(|op| op.pending_results()).sum()
    }

    /// Calls every operator in topological order, unless its last call is suspended.
    pub fn for_each_operator(
        &mut self,
        env: &mut TaskContext<'_>,
        act: impl Fn(&mut dyn Operator, &mut Cx<'_>) -> Result<()>,
    ) -> Result<()> {
        let nodes = &env.shared.plan.subtopologies[self.id.subtopology].nodes;
        for at in nodes {
            if !self.emissions.contains_key(at) {
                self.with_operator(env, *at, &act)?;
            }
        }
        Ok(())
    }

    pub fn drain(&mut self, shared: &ExecutionPlan, each: &mut OnChange<'_>) {
        for at in &shared.plan.subtopologies[self.id.subtopology].nodes {
            let Some(spec) = &shared.plan.nodes[*at].store else { continue };
            let store: Option<&mut dyn Store> = match self.tables.get_mut(at) {
                Some(t) => Some(t),
                None => self.operators.get_mut(at).and_then(|o| o.store()),
            };
            if let Some(s) = store {
                let kept = spec.source.is_none();
                s.drain(&mut |k, v| {
                    if kept {
                        each(spec, k, v);
                    }
                });
            }
        }
    }
    pub fn store(&mut self, shared: &ExecutionPlan, name: &str) -> Option<&mut dyn Store> {
        let at = shared.plan.subtopologies[self.id.subtopology]
            .nodes
            .iter()
            .find(|n| shared.plan.nodes[**n].store.as_ref().is_some_and(|s| s.name == name))?;
        match self.tables.get_mut(at) {
            Some(t) => Some(t),
            None => self.operators.get_mut(at)?.store(),
        }
    }
    pub fn restore_source(
        &mut self,
        shared: &ExecutionPlan,
        node: usize,
        topic: &str,
        input: &InputBatch<'_>,
    ) -> Result<()> {
        let reader = self.readers.get_mut(&node).ok_or_else(|| {
            Error::new(Code::STATE, format!("task {} does not read {topic}", self.id))
        })?;
        let rows = reader.read(topic, self.id.partition, input)?.rows;
        for (kept, _) in &shared.readers[node][0] {
            if let Some(table) = self.tables.get_mut(kept) {
                Materialize::of(&shared.plan, *kept).apply(
                    table,
                    &rows,
                    usize::MAX,
                    &mut SkippedRows::default(),
                )?;
                table.drain(&mut |_, _| {});
            }
        }
        Ok(())
    }
    pub fn state_bytes(&mut self, shared: &ExecutionPlan) -> usize {
        let mut n: usize = self.tables.values().map(TableStore::bytes).sum();
        for at in &shared.plan.subtopologies[self.id.subtopology].nodes {
            n += self.operators.get_mut(at).and_then(|o| o.store()).map_or(0, |s| s.bytes());
        }
        n
    }
}

/// About how many entries of a node's store one row changes.
fn entries_per_row(plan: &Checked, at: usize) -> usize {
    let node = &plan.nodes[at];
    let grid = match &node.kind {
        NodeKind::Plan(NodeOp::Aggregate(aggregate)) => aggregate.window.and_then(|w| w.grid()),
        _ => None,
    };
    grid.map_or(node.store.is_some().into(), |(size_ms, step_ms)| (size_ms / step_ms) as usize)
}
