//! Transient queries. They run on the caller's thread, without a consumer group or internal topics.
//!
//! Partitions are merged in event-time order, as in an application. State is in memory and starts
//! empty, so each query reads its topics once.

use super::client_config::ClientConfig;
use super::deploy::sample;
use super::placement::{self, PlacementConstraints, SourceSample};
use super::port::{Cluster, Consumer, KafkaCluster, is_fatal};
use super::ranges::{Connection, partitions_of};
use super::record_filter::RecordFilters;
use super::settings::Settings;
use super::shutdown::{ShutdownSignal, ShutdownTrigger, shutdown_channel};
use super::upstream::{Upstream, WarningLog};
use super::{Config, DroppedRecords, topics};
use crate::chunk::{Chunk, Op};
use crate::format::InputCheck;
use crate::types::{Schema, Type};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::bounded_read::await_open_transactions;
use wellhead_client::{Event, TopicPartition};
use wellhead_expr::limits::{LimitScope, check_result};
use wellhead_streams_engine::engine::drive::{self, Step};
use wellhead_streams_engine::engine::{
    Engine, EngineOptions, RepartitionMode, StepLimit, key_groups,
};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_engine::state::rows::{self, Layout, Rows};
use wellhead_streams_engine::state::spill::{MemoryBudget, chunk_bytes};
use wellhead_streams_plan::{Checked, Kind, NodeId, NodeOp, Plan};

/// The name of the `foreach` function that collects the output.
const OUTPUT_FUNCTION: &str = "wellhead query";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// Stop at the end offsets that the topics have when the query starts.
    Now,
    /// Run until the query is dropped.
    Dropped,
}

/// A transient query over topics, which the caller polls for rows.
pub struct Query {
    schema: Arc<Schema>,
    table: bool,
    engine: Engine,
    filters: RecordFilters,
    consumer: Box<dyn Consumer + Send + Sync>,
    upstream: Upstream,
    /// Reads the commit topics of `upstream`.
    writer_logs: Option<Box<dyn Consumer + Send + Sync>>,
    awaited_writer: Option<String>,
    warnings: WarningLog,
    poll_records: usize,
    budget_bytes: Option<usize>,
    rows: Arc<Mutex<Results>>,
    /// Partitions of global tables, which are loaded before all others.
    globals: HashSet<TopicPartition>,
    /// End offsets still to reach: those of global tables, and with `Until::Now` all others.
    remaining: HashMap<TopicPartition, i64>,
    waiting: Vec<TopicPartition>,
    until: Until,
    clock: Arc<dyn Clock>,
    cluster: KafkaCluster,
    partitions: Vec<TopicPartition>,
    shutdown: ShutdownSignal,
    _shutdown_trigger: ShutdownTrigger,
    _deferred_warnings: Vec<Box<dyn Send + Sync>>,
    ended: bool,
}

/// Attaches `OUTPUT_FUNCTION` to a node. Returns the plan, and the node's kind and schema.
pub(super) fn with_output(plan: &Plan, node: NodeId) -> Result<(Arc<Checked>, Kind, Arc<Schema>)> {
    let mut plan = plan.clone();
    let (shape, schema) = {
        let checked = plan.check()?;
        checked.log_warnings();
        let at = *checked
            .of_plan
            .get(node)
            .ok_or_else(|| Error::invalid_arg(format!("the plan has no node {node}")))?;
        (checked.nodes[at].shape, checked.nodes[at].schema.clone())
    };
    let from = match shape {
        Kind::Stream => node,
        Kind::Table => plan.push(NodeOp::ToStream, vec![node]),
        Kind::Global => {
            return Err(Error::invalid_arg(
                "a global table cannot be queried by itself: join a stream with it",
            ));
        }
    };
    plan.push(NodeOp::Foreach { function: OUTPUT_FUNCTION.to_owned() }, vec![from]);
    Ok((Arc::new(plan.check()?), shape, schema))
}

fn query_config(client: &[(String, String)]) -> Result<Config> {
    let (own, client): (Vec<_>, Vec<_>) =
        client.iter().cloned().partition(|(name, _)| name == "max.timestamp.ahead.ms");
    let id = ("application.id".to_owned(), "query".to_owned());
    Ok(Config { client, ..Config::from_pairs(own.into_iter().chain([id]))? })
}

/// All partitions, those of global tables, and those that are read from their ends.
fn source_partitions(
    checked: &Checked,
    counts: &BTreeMap<String, i32>,
    until: Until,
) -> (Vec<TopicPartition>, HashSet<TopicPartition>, BTreeSet<TopicPartition>) {
    let (mut all, mut globals, mut latest) = (Vec::new(), HashSet::new(), BTreeSet::new());
    for (at, s) in checked.sources() {
        for p in 0..counts[&s.topic] {
            let tp = TopicPartition::new(s.topic.as_str(), p);
            if checked.nodes[at].shape == Kind::Global {
                globals.insert(tp.clone());
            } else if s.from_latest && until == Until::Dropped {
                latest.insert(tp.clone());
            }
            all.push(tp);
        }
    }
    (all, globals, latest)
}

fn await_transactions(
    cluster: &KafkaCluster,
    checked: &Checked,
    counts: &BTreeMap<String, i32>,
    timeout: Duration,
) -> Result<()> {
    for (_, s) in checked.sources() {
        let tps: Vec<_> = partitions_of(&s.topic, counts[&s.topic]).collect();
        let ends = |committed| cluster.list_offsets(&tps, OffsetSpec::Latest, committed);
        if let Some(warning) = await_open_transactions(&tps, &ends, s.strict, timeout)? {
            tracing::warn!("{warning}");
        }
    }
    Ok(())
}

/// Adds the repartitions that copartitioning needs. Sources that are joined or may have a null
/// group always get one, which is cheap in memory. Others do if a sampled key has two partitions.
fn copartitioned(
    connection: Connection<'_>,
    plan: &Checked,
    counts: &BTreeMap<String, i32>,
) -> Result<Checked> {
    let mut chosen = BTreeSet::new();
    for group in key_groups(plan) {
        let sources = group.sources.iter().map(|at| placement::source(plan, *at));
        let partitions = sources.clone().map(|s| counts[&s.topic]).max().unwrap_or(1);
        let moves = match group.sources[..] {
            _ if partitions == 1 => false,
            [at] if group.repartitions.is_empty() && !group.groups_nulls => {
                let keys =
                    sample(connection, (plan, &group, at), partitions, &BTreeMap::new(), &[])?;
                let evidence = [SourceSample {
                    source: placement::source(plan, at),
                    partitions,
                    recorded: None,
                    keys,
                    consumed: 0,
                }];
                let needs = PlacementConstraints {
                    partitions,
                    partitioner: None,
                    has_state: false,
                    joined: false,
                };
                placement::decide(&group, &evidence, &needs).repartitioned[0]
            }
            _ => true,
        };
        chosen.extend(sources.filter(|_| moves).map(|s| s.topic.as_str()));
    }
    Ok(placement::repartitioned(plan, |topic| chosen.contains(topic)))
}

/// The rows since the last poll, and their size if there is a memory budget.
#[derive(Default)]
pub(super) struct Results {
    pub chunks: Vec<Chunk>,
    bytes: usize,
}

/// An engine with all tasks, whose output goes to `out`.
pub(super) fn engine(
    checked: &Arc<Checked>,
    counts: &BTreeMap<String, i32>,
    out: Arc<Mutex<Results>>,
    budget_bytes: Option<usize>,
    timestamp_ahead_ms: Option<i64>,
) -> Result<Engine> {
    let mut functions = Functions::default();
    functions.chunks.insert(
        OUTPUT_FUNCTION.to_owned(),
        Arc::new(move |c: &Chunk| {
            let mut out = out.lock();
            out.chunks.push(c.clone());
            out.bytes += budget_bytes.map_or(0, |_| chunk_bytes(c));
            check_result("the result of one poll", out.bytes)
        }),
    );
    let mut engine = Engine::new(
        checked.clone(),
        functions,
        EngineOptions {
            closed_results_max: 0,
            budget: budget_bytes.map(|bytes| MemoryBudget::new(bytes, None)),
            timestamp_ahead_ms,
            ..EngineOptions::new("query")
        },
        counts,
        RepartitionMode::Local,
    )?;
    engine.open_all()?;
    Ok(engine)
}

impl Query {
    /// Starts a query for the rows of a node. `client` holds the connection properties. Fails if a
    /// source topic does not exist. With `state.max.bytes`, the query fails beyond that budget.
    pub fn open(
        plan: &Plan,
        node: NodeId,
        client: &[(String, String)],
        until: Until,
        timeout: Duration,
    ) -> Result<Query> {
        let (checked, shape, schema) = with_output(plan, node)?;
        let config = query_config(client)?;
        let client = &config.client;
        let (trigger, shutdown) = shutdown_channel();
        let budget_bytes = Settings::parse(client)?.state_max_bytes;
        let clients = ClientConfig::new(client)?;
        let poll_records = config.poll_records.min(clients.poll_records_max);
        let cluster = KafkaCluster::new(clients, timeout, shutdown.clone())?;
        let counts = topics::sources(&cluster, &checked, &config)?;

        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let connection = Connection { cluster: &cluster, clock: &clock, shutdown: &shutdown };
        let checked = Arc::new(copartitioned(connection, &checked, &counts)?);
        let rows: Arc<Mutex<Results>> = Arc::default();
        let mut engine =
            engine(&checked, &counts, rows.clone(), budget_bytes, Some(config.timestamp_ahead_ms))?;

        let (all, globals, latest) = source_partitions(&checked, &counts, until);
        if until == Until::Now {
            await_transactions(&cluster, &checked, &counts, timeout)?;
        }
        let mut remaining = HashMap::new();
        let (extents, mut offsets) = (connection.extents(all.iter().cloned())?, Vec::new());
        for (tp, extent) in &extents {
            let first = if latest.contains(tp) { extent.end } else { extent.start };
            engine.set_position(&tp.topic, tp.partition, first);
            offsets.push(tp.at(first));
            if !extent.is_empty() && (until == Until::Now || globals.contains(tp)) {
                remaining.insert(tp.clone(), extent.end);
            }
        }

        // A query that keeps running waits for open transactions, whose rows would be late.
        let extents = if until == Until::Now {
            extents
        } else {
            connection.log_extents(all.iter().cloned())?
        };
        engine.probed(
            clock.wall_ms(),
            extents.iter().map(|(tp, extent)| (&*tp.topic, tp.partition, extent.end)),
        );
        let upstream = match until {
            Until::Now => Upstream::for_history(connection, &mut engine, &config)?,
            Until::Dropped => Upstream::new(&engine, &config, None),
        };

        let consumer = cluster.new_standalone_consumer()?;
        consumer.assign(&offsets)?;
        let mut waiting = Vec::new();
        if remaining.keys().any(|t| globals.contains(t)) {
            waiting = all.iter().filter(|t| !globals.contains(t)).cloned().collect();
            consumer.pause(&waiting)?;
        }

        let bounded = checked.sources().filter(|_| until == Until::Now);
        Ok(Query {
            schema,
            table: shape == Kind::Table,
            engine,
            filters: RecordFilters::default(),
            consumer,
            upstream,
            writer_logs: None,
            awaited_writer: None,
            warnings: WarningLog::default(),
            shutdown,
            poll_records,
            budget_bytes,
            rows,
            globals,
            remaining,
            waiting,
            until,
            clock,
            cluster,
            partitions: all,
            _shutdown_trigger: trigger,
            _deferred_warnings: bounded.map(|(_, s)| InputCheck::logged(s).defer()).collect(),
            ended: false,
        })
    }

    /// Skips the records that its `plan` excludes by their key or position. They then advance no
    /// watermark, and are not reported if their values are unreadable.
    #[doc(hidden)]
    pub fn filter_before_parsing(&mut self, plan: &Plan) -> Result<()> {
        RecordFilters::new(plan).map(|filters| self.filters = filters)
    }

    /// Waits up to `wait` for rows; the result may be empty. Returns None after the end of an
    /// `Until::Now` query. Rows with `Op::Delete` are tombstones.
    pub fn next(&mut self, wait: Duration) -> Result<Option<Vec<Chunk>>> {
        if self.ended {
            return Ok(None);
        }
        let wait = wait.min(self.upstream.poll_timeout(self.clock.wall_ms()));
        let has_backlog = self.engine.has_backlog();
        let events =
            if has_backlog { Vec::new() } else { self.consumer.poll(self.poll_records, wait)? };
        for e in self.follow_writers(events)? {
            match e {
                Event::Records(set) => {
                    let tp = TopicPartition::new(set.topic.clone(), set.partition);
                    self.filters.feed(&mut self.engine, &tp, &set, self.clock.wall_ms())?;
                    let next = set.last_offset() + 1;
                    self.engine.set_position(&tp.topic, tp.partition, next);
                    if self.remaining.get(&tp).is_some_and(|end| next >= *end) {
                        self.remaining.remove(&tp);
                    }
                }
                // Transaction markers and compaction can leave the last offsets without records.
                Event::PartitionEof { topic, partition, offset } => {
                    self.engine.set_position(&topic, partition, offset);
                    let tp = TopicPartition::new(topic, partition);
                    self.remaining.remove(&tp);
                }
                Event::Error(e) if is_fatal(&e) => return Err(e),
                Event::Error(e) => tracing::warn!("{}", e.message()),
                Event::Assign(_) | Event::Revoke { .. } | Event::Committed { .. } => {}
            }
        }
        if !self.waiting.is_empty() && !self.remaining.keys().any(|t| self.globals.contains(t)) {
            self.consumer.resume(&std::mem::take(&mut self.waiting))?;
        }

        self.process()?;
        if self.until == Until::Dropped {
            self.warnings.update(&"", self.upstream.warnings(&self.engine));
        }
        Ok(Some(std::mem::take(&mut *self.rows.lock()).chunks))
    }

    fn process(&mut self) -> Result<()> {
        // The caller can be interrupted only between two calls.
        let limit = self.engine.has_joins().then(|| StepLimit {
            clock: self.clock.clone(),
            write_bytes: usize::MAX,
            is_minimal: false,
            may_suspend: false,
        });
        let now_ms = (self.until == Until::Dropped).then(|| self.clock.wall_ms());
        let advances_idle = now_ms.is_some_and(|now_ms| self.probe(now_ms));
        let is_read = self.until == Until::Now && self.remaining.is_empty();
        if limit.is_some() || !is_read {
            drive::step(&mut self.engine, Step { limit, timeout: None, now_ms, advances_idle })?;
        }

        self.ended = is_read && !self.engine.has_backlog();
        if self.ended {
            drive::finish(&mut self.engine, &|engine| self.upstream.finish(engine))?;
        }
        Ok(())
    }

    /// Lists the end offsets if the engine needs them. Returns whether it has received them.
    fn probe(&mut self, now_ms: i64) -> bool {
        if !self.engine.needs_probe() && !self.engine.has_idle_partitions(now_ms) {
            return false;
        }
        let ends = self.cluster.probe(&self.partitions);
        self.engine.suspend(ends.is_err());
        match &ends {
            Ok(ends) => {
                let ends = self.partitions.iter().zip(ends);
                self.engine.probed(now_ms, ends.map(|(tp, end)| (&*tp.topic, tp.partition, *end)));
            }
            Err(e) => tracing::warn!("the query is waiting for end offsets: {}", e.message()),
        }
        ends.is_ok()
    }

    /// Updates the holds of the sources' writers. Returns the events that need not wait for them.
    fn follow_writers(&mut self, events: Vec<Event>) -> Result<Vec<Event>> {
        let Query { upstream, engine, consumer, cluster, clock, shutdown, writer_logs, .. } = self;
        let connection = Connection { cluster, clock, shutdown };
        if let Some(offsets) = upstream.take_assignment() {
            writer_logs.insert(cluster.new_standalone_consumer()?).assign(&offsets)?;
        }
        upstream.poll(connection, engine, writer_logs.as_deref().map(|logs| logs as _))?;
        let mut passed = upstream.release(connection, engine, &**consumer, &BTreeSet::new())?;
        for event in events {
            upstream.observe(connection, engine, &event)?;
            passed.extend(upstream.admit(event, &**consumer)?);
        }
        let status = upstream.status(engine, clock.wall_ms());
        if std::mem::replace(&mut self.awaited_writer, status) != self.awaited_writer {
            self.awaited_writer.iter().for_each(|status| tracing::warn!("{status}"));
        }
        Ok(passed)
    }

    /// Counts and examples of the records that were unreadable, late or skipped so far.
    pub fn dropped_records(&self) -> DroppedRecords {
        self.engine.dropped_records()
    }
    /// The columns of the rows.
    pub fn schema(&self) -> &Arc<Schema> {
        &self.schema
    }
    /// Whether the rows are a table's changes, where a later row replaces an earlier one by key.
    pub fn is_table(&self) -> bool {
        self.table
    }

    /// Runs an `Until::Now` query to its end. Returns up to `limit` rows: a table's final rows
    /// sorted by key, or a stream's rows in order. Returns None if `should_continue`, which is
    /// polled regularly, returns false.
    pub fn into_result(
        mut self,
        limit: usize,
        should_continue: impl FnMut() -> bool,
    ) -> Result<Option<Chunk>> {
        self.finish(limit, should_continue)
    }
    /// Like `into_result`, but keeps the query for `dropped_records`.
    pub fn finish(
        &mut self,
        limit: usize,
        mut should_continue: impl FnMut() -> bool,
    ) -> Result<Option<Chunk>> {
        let mut result = ResultBuilder::new(&self.schema, self.table);
        let _limits = LimitScope::enter(self.budget_bytes.map(|bytes| bytes / 4), None);
        while let Some(chunks) = self.next(Duration::from_millis(100))? {
            if !should_continue() {
                return Ok(None);
            }
            result.add(chunks)?;
            if !self.table && result.rows >= limit {
                break;
            }
        }
        let all = result.finish()?;
        Ok(Some(if all.len() > limit { all.slice(0, limit) } else { all }))
    }
}

/// Collects a stream's rows in order, or a table's final rows.
pub(super) struct ResultBuilder {
    schema: Arc<Schema>,
    table: Option<LatestRows>,
    stream: Vec<Chunk>,
    rows: usize,
    bytes: usize,
}
impl ResultBuilder {
    pub fn new(schema: &Arc<Schema>, is_table: bool) -> ResultBuilder {
        let table = is_table.then(|| LatestRows::new(schema));
        ResultBuilder { schema: schema.clone(), table, stream: Vec::new(), rows: 0, bytes: 0 }
    }
    pub fn add(&mut self, chunks: Vec<Chunk>) -> Result<()> {
        if let Some(table) = &mut self.table {
            return chunks.into_iter().try_for_each(|chunk| table.apply(chunk));
        }
        self.rows += chunks.iter().map(Chunk::len).sum::<usize>();
        self.bytes += chunks.iter().map(chunk_bytes).sum::<usize>();
        self.stream.extend(chunks);
        check_result("the result", self.bytes)
    }
    pub fn finish(self) -> Result<Chunk> {
        match self.table {
            Some(table) => table.finish(),
            None => Ok(Chunk::concat(&self.stream)?.unwrap_or_else(|| Chunk::empty(&self.schema))),
        }
    }
}

/// The latest row of each key.
struct LatestRows {
    schema: Arc<Schema>,
    key: Vec<Type>,
    chunks: Vec<Chunk>,
    rows: usize,
    bytes: usize,
    /// Maps encoded keys to (chunk, row).
    latest: BTreeMap<Vec<u8>, (usize, usize)>,
}
impl LatestRows {
    fn new(schema: &Arc<Schema>) -> LatestRows {
        let key = schema.key_fields().iter().map(|f| f.ty.clone()).collect();
        LatestRows {
            schema: schema.clone(),
            key,
            chunks: Vec::new(),
            rows: 0,
            bytes: 0,
            latest: BTreeMap::new(),
        }
    }
    fn apply(&mut self, c: Chunk) -> Result<()> {
        let mut keys = Rows::default();
        rows::encode(&self.key, c.key_columns(), c.len(), Layout::Ordered, &mut keys);
        for (i, key) in keys.iter().enumerate() {
            match c.op(i) {
                Op::Insert | Op::After => {
                    self.latest.insert(key.to_vec(), (self.chunks.len(), i));
                }
                Op::Delete => {
                    self.latest.remove(key);
                }
                Op::Before => {}
            }
        }
        self.rows += c.len();
        self.bytes += chunk_bytes(&c);
        self.chunks.push(c);
        // Compact, so that replaced rows take at most about as much memory as live ones.
        if self.rows > 2 * self.latest.len() + 100_000 || self.check_size().is_err() {
            let whole = self.to_chunk()?;
            self.rows = whole.len();
            self.bytes = chunk_bytes(&whole);
            self.latest.values_mut().enumerate().for_each(|(i, at)| *at = (0, i));
            self.chunks = vec![whole];
        }
        self.check_size()
    }
    fn check_size(&self) -> Result<()> {
        const INDEX_ENTRY_BYTES: usize = 96;
        check_result("the result", self.bytes + self.latest.len() * INDEX_ENTRY_BYTES)
    }
    fn to_chunk(&self) -> Result<Chunk> {
        if self.chunks.is_empty() {
            return Ok(Chunk::empty(&self.schema));
        }
        let pick: Vec<(usize, usize)> = self.latest.values().copied().collect();
        let columns = (0..self.schema.len())
            .map(|i| {
                rows::interleave(
                    &self.chunks.iter().map(|c| &c.columns[i]).collect::<Vec<_>>(),
                    &pick,
                )
            })
            .collect::<Result<Vec<_>>>()?;
        let times: Vec<i64> = pick.iter().map(|(c, i)| self.chunks[*c].times[*i]).collect();
        Ok(Chunk::new(self.schema.clone(), columns, times))
    }
    fn finish(self) -> Result<Chunk> {
        self.to_chunk()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Field;
    use arrow_array::cast::AsArray;
    use arrow_array::types::Int64Type;
    use arrow_array::{ArrayRef, Int64Array, StringArray};

    #[test]
    fn the_latest_row_of_a_key_is_kept_and_others_do_not_pile_up() {
        let schema =
            Schema::new(vec![Field::new("k", Type::String), Field::new("v", Type::Int)], 1)
                .unwrap();
        let chunk = |keys: Vec<String>, values: Vec<i64>, ops: Vec<Op>| {
            let times: Vec<i64> = values.clone();
            let columns: Vec<ArrayRef> =
                vec![Arc::new(StringArray::from(keys)), Arc::new(Int64Array::from(values))];
            Chunk::new(schema.clone(), columns, times).with_ops(Some(ops.into()))
        };

        let mut latest = LatestRows::new(&schema);
        latest
            .apply(chunk(
                vec!["b".into(), "a".into(), "c".into()],
                vec![1, 2, 3],
                vec![Op::Insert; 3],
            ))
            .unwrap();
        latest
            .apply(chunk(
                vec!["b".into(), "b".into(), "c".into()],
                vec![1, 4, 3],
                vec![Op::Before, Op::After, Op::Delete],
            ))
            .unwrap();

        for round in 0..300 {
            let n = 1000;
            let keys = (0..n).map(|i| format!("k{:02}", i % 50)).collect();
            latest
                .apply(chunk(
                    keys,
                    (0..n).map(|i| round * n + i).collect(),
                    vec![Op::Insert; n as usize],
                ))
                .unwrap();
        }

        assert!(latest.rows <= 2 * 52 + 101_000, "{}", latest.rows);
        let whole = latest.finish().unwrap();
        let keys: Vec<&str> = whole.columns[0].as_string::<i32>().iter().flatten().collect();
        assert_eq!((whole.len(), &keys[..3]), (52, &["a", "b", "k00"][..]));
        let values = whole.columns[1].as_primitive::<Int64Type>().values();
        assert_eq!((values[0], values[1], values[2], values[51]), (2, 4, 299_950, 299_999));
        assert_eq!(LatestRows::new(&schema).finish().unwrap().len(), 0);
    }
}
