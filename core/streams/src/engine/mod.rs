//! The tasks of one process: records in, records out, changes of state, all as values. Pure: no
//! clock, no thread, no broker.
//!
//! Owns: which operator gets which chunk in which order, time across inputs, rows moving between
//! tasks, and what a commit consists of. Does not own: where records come from and go to (`run`,
//! `driver`).
//!
//! A caller feeds records, lets the engine take its `turn`, takes the outputs, and at a commit
//! drains the changes: at that point every record that was fed is in the state and in the outputs,
//! and nowhere else (the barrier). What a turn costs grows with the tasks that have something to
//! do, and not with those that there are.

mod find;
mod id;
mod io;
mod line;
mod task;

pub use id::TaskId;
pub use io::{Input, OutBatch, Outputs};

use crate::chunk::Chunk;
use crate::keys::Keys;
use crate::limits::PAST_RESULTS_MAX;
use crate::ops::{self, Counters, Functions, Materialize, NO_KEY, Passed};
use crate::plan::{self, Checked, Kind, NodeKind, NodeOp, StoreSpec};
use crate::state::{Store, TableStore};
use crate::told::{Fate, Told};
use io::MoveCodec;
pub(crate) use io::SourceReader;
use line::{Line, Standing};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use task::{IdleTime, Task};
use wellhead_base::{Code, Error, Result};
use wellhead_record::partitioner::Partitioner;

/// How rows move between subtopologies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moves {
    /// This process has every task: they go from task to task in memory.
    Local,
    /// Other processes have some: they go through a topic.
    Topics,
}

#[derive(Clone, Debug)]
pub struct Options {
    /// The start of internal topics' names.
    pub application: String,
    /// Which partition a moved row goes to; the producers of topics that are joined must use the
    /// same one.
    pub partitioner: Partitioner,
    /// So many results of closed windows each table keeps for those who ask; 0: nobody will.
    pub past_max: usize,
}
impl Options {
    pub fn new(application: impl Into<String>) -> Options {
        Options {
            application: application.into(),
            partitioner: Partitioner::ConsistentRandom,
            past_max: PAST_RESULTS_MAX,
        }
    }
    /// The topic of a move.
    pub fn move_topic(&self, name: &str) -> String {
        format!("{}-{name}-repartition", self.application)
    }
    /// The topic of a store's changes.
    pub fn changelog_topic(&self, store: &str) -> String {
        format!("{}-{store}-changelog", self.application)
    }
}

/// Subtopologies whose rows meet in windows or joins behind a move. Their tasks stay together in
/// event time: none gets further ahead of the others' next rows than `slack`, so that it makes no
/// row of theirs late.
pub(crate) struct Pace {
    peers: BTreeSet<usize>,
    /// The shortest grace behind them, milliseconds.
    slack: i64,
}

/// What does not change while the engine runs; tasks share it.
pub(crate) struct Shared {
    pub plan: Arc<Checked>,
    pub functions: Functions,
    pub partitions: Vec<i32>,
    /// Readers of a node's output: `[node][port]` to (node, input).
    pub readers: Vec<[Vec<(usize, usize)>; 2]>,
    /// Readers need to know what a change replaces.
    pub before: Vec<bool>,
    pub movers: HashMap<usize, MoveCodec>,
    /// Per subtopology: itself and those whose rows reach it.
    pub feeding: Vec<BTreeSet<usize>>,
    /// Per subtopology: with whom it goes on in event time.
    pub pace: Vec<Option<Pace>>,
    /// Per subtopology: it has processors, whose timers may be due without a row.
    pub timers: Vec<bool>,
    /// Per subtopology: how many results of closed windows a table keeps in one task.
    pub past: Vec<usize>,
    /// Some source's event time goes on by itself when it is idle.
    pub idles: bool,
}

/// Told of a change of a task's store: its key, and its value or None where it went.
pub type OnTaskChange<'a> = dyn FnMut(TaskId, &StoreSpec, &[u8], Option<&[u8]>) + 'a;

pub struct Engine {
    shared: Arc<Shared>,
    moves: Moves,
    tasks: BTreeMap<TaskId, Task>,
    globals: HashMap<usize, TableStore>,
    global_readers: HashMap<usize, SourceReader>,
    /// Source and move topics to their nodes.
    topics: HashMap<String, usize>,
    /// And back.
    names: HashMap<usize, String>,
    outputs: Outputs,
    line: Line,
    /// Tasks that worked on rows since their last round.
    stirred: BTreeSet<TaskId>,
    /// Of global tables, and of tasks that are closed.
    told: Told,
}

impl Engine {
    /// An engine without tasks. `counts` has the number of partitions of every source topic.
    pub fn new(
        plan: Arc<Checked>,
        functions: Functions,
        options: Options,
        counts: &BTreeMap<String, i32>,
        moves: Moves,
    ) -> Result<Engine> {
        let partitions = plan.partitions(counts)?;
        let mut readers: Vec<[Vec<(usize, usize)>; 2]> = vec![Default::default(); plan.nodes.len()];
        for (at, n) in plan.nodes.iter().enumerate() {
            for (input, e) in n.inputs.iter().enumerate() {
                readers[e.node][e.port].push((at, input));
            }
        }
        joins_first(&plan, &mut readers);
        let before = needs_before(&plan, &readers);
        let mut topics = HashMap::new();
        let mut movers = HashMap::new();
        let mut global_readers = HashMap::new();
        for (at, n) in plan.nodes.iter().enumerate() {
            match &n.kind {
                NodeKind::Plan(NodeOp::Source(s)) => {
                    topics.insert(s.topic.clone(), at);
                    if n.shape == Kind::Global {
                        global_readers.insert(at, SourceReader::new(s, &n.schema)?);
                    }
                }
                NodeKind::Move { topic, .. } => {
                    topics.insert(options.move_topic(topic), at);
                    movers.insert(at, MoveCodec::new(n, &options, partitions[n.subtopology])?);
                }
                _ => {}
            }
        }
        let feeding = feeding(&plan);
        let pace = pace(&plan, &feeding);
        let has_timers = |s: &plan::Subtopology| {
            s.nodes
                .iter()
                .any(|n| matches!(plan.nodes[*n].kind, NodeKind::Plan(NodeOp::Process { .. })))
        };
        let timers = plan.subtopologies.iter().map(has_timers).collect();
        let idles = plan.sources().any(|(_, s)| s.idle_after_ms.is_some());
        let past =
            partitions.iter().map(|n| options.past_max.div_ceil((*n).max(1) as usize)).collect();
        let line = Line::new(plan.subtopologies.len());
        let shared = Arc::new(Shared {
            plan,
            functions,
            partitions,
            readers,
            before,
            movers,
            feeding,
            pace,
            timers,
            past,
            idles,
        });
        Ok(Engine {
            shared,
            moves,
            tasks: BTreeMap::new(),
            globals: HashMap::new(),
            global_readers,
            names: topics.iter().map(|(topic, at)| (*at, topic.clone())).collect(),
            topics,
            outputs: Outputs::default(),
            line,
            stirred: BTreeSet::new(),
            told: Told::default(),
        })
    }

    pub fn plan(&self) -> &Checked {
        &self.shared.plan
    }
    /// How many partitions each subtopology has.
    pub fn partitions(&self) -> &[i32] {
        &self.shared.partitions
    }
    /// Only while every queue is empty (after `run`): rows that are on their way would be lost.
    pub fn set_moves(&mut self, moves: Moves) {
        assert!(self.is_idle(), "moves change at a barrier");
        self.moves = moves;
    }

    /// Makes a task with empty state. It must be restored before it is fed.
    pub fn open(&mut self, id: TaskId) -> Result<()> {
        if !self.tasks.contains_key(&id) {
            let t = Task::new(id, &self.shared)?;
            self.tasks.insert(id, t);
            // What comes back may be due.
            self.stirred.insert(id);
        }
        Ok(())
    }
    /// Drops a task with its state.
    pub fn close(&mut self, id: TaskId) {
        if let Some(t) = self.tasks.remove(&id) {
            self.line.note(id, t.noted, Standing::default());
            self.stirred.remove(&id);
            self.told.merge(&t.told);
        }
    }
    /// Right behind a commit: rows that still wait are forgotten, since they will be read again
    /// from what was committed; state stays.
    pub fn park(&mut self) {
        for (id, t) in &mut self.tasks {
            t.park();
            self.line.note(*id, std::mem::take(&mut t.noted), Standing::default());
        }
    }
    /// Takes note of a task whose queues changed.
    fn note(&mut self, id: TaskId) {
        if let Some(t) = self.tasks.get_mut(&id) {
            let is = t.standing();
            self.line.note(id, std::mem::replace(&mut t.noted, is), is);
        }
    }
    pub fn has(&self, id: TaskId) -> bool {
        self.tasks.contains_key(&id)
    }
    pub fn tasks(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.tasks.keys().copied()
    }
    /// The task that reads a partition of a source or move topic.
    pub fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let node = *self.topics.get(topic)?;
        let n = &self.shared.plan.nodes[node];
        (n.shape != Kind::Global).then_some(TaskId { subtopology: n.subtopology, partition })
    }
    fn node_of(&self, topic: &str) -> Result<usize> {
        self.topics.get(topic).copied().ok_or_else(|| {
            Error::new(Code::UNKNOWN_TOPIC_OR_PART, format!("the plan does not read {topic}"))
        })
    }
    fn task(&mut self, id: TaskId) -> Result<&mut Task> {
        self.tasks
            .get_mut(&id)
            .ok_or_else(|| Error::new(Code::STATE, format!("this process does not have task {id}")))
    }

    /// Records of a partition, in order. They wait in the task's queue for `run`. `now_ms` is the
    /// wall clock.
    pub fn feed(
        &mut self,
        topic: &str,
        partition: i32,
        input: &Input<'_>,
        now_ms: i64,
    ) -> Result<()> {
        let node = self.node_of(topic)?;
        if self.shared.plan.nodes[node].shape == Kind::Global {
            return self.feed_global(node, topic, partition, input);
        }
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        let shared = self.shared.clone();
        let fed = self.task(id)?.feed(&shared, node, topic, input, now_ms);
        self.note(id);
        fed
    }
    fn feed_global(
        &mut self,
        node: usize,
        topic: &str,
        partition: i32,
        input: &Input<'_>,
    ) -> Result<()> {
        let reader = self.global_readers.get_mut(&node).expect("global sources have a reader");
        let read = reader.read(topic, partition, input)?;
        if !read.dead.is_empty() {
            task::tell_dead(&mut self.told, topic, &read.dead, Fate::Unreadable);
        }
        let kept = self.shared.readers[node][0]
            .iter()
            .map(|(n, _)| *n)
            .find(|n| matches!(self.shared.plan.nodes[*n].kind, NodeKind::Materialize));
        let kept = kept.expect("a global source is kept");
        let table = self.globals.entry(kept).or_default();
        let mut skipped = Passed::default();
        Materialize::new(kept, &self.shared.plan.nodes[kept].schema).take(
            table,
            &read.rows,
            &mut skipped,
        )?;
        ops::tell(&mut self.told, Fate::Skipped, (&read.rows, skipped), topic, || {
            NO_KEY.to_owned()
        });
        // A global table comes back by reading its topic; its changes are nobody's.
        table.drain(&mut |_, _| {});
        Ok(())
    }
    /// More records of this partition are known to exist: others of the task wait for them, so that
    /// rows are taken by their time.
    pub fn expect_more(&mut self, topic: &str, partition: i32, more: bool) -> Result<()> {
        let node = self.node_of(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        if let Some(t) = self.tasks.get_mut(&id) {
            t.expect_more(node, more);
            self.note(id);
        }
        Ok(())
    }

    /// No row waits in any queue.
    pub fn is_idle(&self) -> bool {
        self.line.is_empty()
    }
    /// One turn, whoever has it: rows that were fed are worked on, then what gathered meanwhile is
    /// given, then what the wall clock (`now_ms`, where there is one) makes due. `force`: rows do
    /// not wait for others that are expected.
    pub fn turn(&mut self, force: bool, now_ms: Option<i64>) -> Result<()> {
        self.run(force)?;
        self.round()?;
        now_ms.map_or(Ok(()), |now| self.tick(now))
    }
    /// Works until nothing is left that could be worked on. `force`: rows do not wait for others
    /// that are expected (a barrier).
    ///
    /// The task whose next row is the earliest goes first, and where rows of several tasks meet
    /// behind a move it goes on no further than the others allow (`Pace`): a backlog of several
    /// partitions is worked off in the order of event time.
    pub fn run(&mut self, force: bool) -> Result<()> {
        let shared = self.shared.clone();
        while let Some(id) = self.line.next(&shared.pace, force) {
            let until = self.line.until(id, &shared.pace);
            let task = self.tasks.get_mut(&id).expect("a task in the line is there");
            let done = task.step(until, &shared, &self.globals, &mut self.outputs);
            self.stirred.insert(id);
            self.note(id);
            done?;
            self.deliver(id)?;
        }
        Ok(())
    }
    /// Rows that a task moved go to their tasks, or out.
    fn deliver(&mut self, from: TaskId) -> Result<()> {
        let moved = std::mem::take(&mut self.task(from)?.moved);
        let shared = self.shared.clone();
        for (node, chunk) in moved {
            let mover = &shared.movers[&node];
            match self.moves {
                Moves::Topics => mover.write(&chunk, &mut self.outputs)?,
                Moves::Local => {
                    for (partition, part) in mover.split(&chunk)? {
                        let id =
                            TaskId { subtopology: shared.plan.nodes[node].subtopology, partition };
                        self.task(id)?.push(node, part);
                        self.note(id);
                    }
                }
            }
        }
        Ok(())
    }
    /// Gives what gathered since the last round: changed results, closed windows. Call it when
    /// there is no more input for now.
    pub fn round(&mut self) -> Result<()> {
        self.stir_timers();
        // Upstream first; what reaches a task that had its round waits for the next one.
        let mut next = self.stirred.first().copied();
        while let Some(id) = next {
            self.stirred.remove(&id);
            self.act(id, |task, shared, globals, outputs| task.round(shared, globals, outputs))?;
            next = self.stirred.range((Bound::Excluded(id), Bound::Unbounded)).next().copied();
        }
        Ok(())
    }
    /// A processor sets its timers by itself: one may be due though no row came.
    fn stir_timers(&mut self) {
        if self.shared.timers.contains(&true) {
            self.stirred.extend(self.tasks.keys().filter(|id| self.shared.timers[id.subtopology]));
        }
    }
    /// The wall clock: timers on it, and event time of inputs that are idle.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        let shared = self.shared.clone();
        if shared.timers.contains(&true) {
            let ids: Vec<TaskId> =
                self.tasks.keys().copied().filter(|id| shared.timers[id.subtopology]).collect();
            for id in ids {
                self.act(id, |task, shared, globals, outputs| {
                    task.wall(now_ms, shared, globals, outputs)
                })?;
            }
        }
        if !shared.idles {
            return Ok(());
        }
        for (subtopology, feeding) in shared.feeding.iter().enumerate() {
            let Some(time) = self.idle_time(feeding, now_ms) else { continue };
            let ids: Vec<TaskId> =
                self.tasks.keys().copied().filter(|id| id.subtopology == subtopology).collect();
            for id in ids {
                self.act(id, |task, shared, globals, outputs| {
                    task.advance(time, shared, globals, outputs)
                })?;
            }
        }
        Ok(())
    }
    /// Event time goes on where every source that may be idle is, also behind moves; rows are late
    /// there otherwise.
    fn idle_time(&self, feeding: &BTreeSet<usize>, now_ms: i64) -> Option<i64> {
        if feeding.iter().any(|s| !self.line.is_idle(*s)) {
            return None;
        }
        let mut time: Option<i64> = None;
        for (_, t) in self.tasks.iter().filter(|(id, _)| feeding.contains(&id.subtopology)) {
            match t.idle_time(now_ms) {
                IdleTime::Busy => return None,
                IdleTime::Unknown => {}
                IdleTime::At(t) => time = Some(time.map_or(t, |x| x.min(t))),
            }
        }
        time
    }
    /// Event time is at least `time` in every task: windows before it close.
    pub fn advance(&mut self, time: i64) -> Result<()> {
        let ids: Vec<TaskId> = self.tasks.keys().copied().collect();
        ids.into_iter().try_for_each(|id| {
            self.act(id, |task, shared, globals, outputs| {
                task.advance(time, shared, globals, outputs)
            })
        })
    }
    /// Does something to a task, with what comes of it downstream.
    fn act(
        &mut self,
        id: TaskId,
        act: impl FnOnce(
            &mut Task,
            &Arc<Shared>,
            &HashMap<usize, TableStore>,
            &mut Outputs,
        ) -> Result<()>,
    ) -> Result<()> {
        let shared = self.shared.clone();
        let Some(task) = self.tasks.get_mut(&id) else { return Ok(()) };
        act(task, &shared, &self.globals, &mut self.outputs)?;
        self.deliver(id)?;
        self.run(false)
    }

    /// What is to be written, in order.
    pub fn take_outputs(&mut self) -> Vec<OutBatch> {
        self.outputs.take()
    }
    /// Every change of state since the last call, for the changelogs: (task, store, key, value or
    /// None where it went).
    pub fn drain(&mut self, each: &mut OnTaskChange<'_>) {
        let shared = self.shared.clone();
        for (id, task) in &mut self.tasks {
            task.drain(&shared, &mut |spec, key, value| each(*id, spec, key, value));
        }
    }
    /// The stores of a task.
    pub fn stores(&self, id: TaskId) -> Vec<StoreSpec> {
        self.shared.plan.subtopologies[id.subtopology]
            .nodes
            .iter()
            .filter_map(|n| self.shared.plan.nodes[*n].store.clone())
            .collect()
    }
    /// A store's stream time, for the commit.
    pub fn store_time(&mut self, id: TaskId, store: &str) -> Option<i64> {
        let shared = self.shared.clone();
        self.tasks.get_mut(&id)?.with_store(&shared, store, |s| s.time()).flatten()
    }
    /// Puts one change of a changelog or a snapshot back. `set_time` comes first.
    pub fn restore(
        &mut self,
        id: TaskId,
        store: &str,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let shared = self.shared.clone();
        let gone = || Error::new(Code::STATE, format!("task {id} has no store {store}"));
        self.task(id)?.with_store(&shared, store, |s| s.apply(key, value)).ok_or_else(gone)?
    }
    /// `since`: what `store_since` gave, None where an earlier release committed.
    pub fn set_time(
        &mut self,
        id: TaskId,
        store: &str,
        time: i64,
        since: Option<i64>,
    ) -> Result<()> {
        let shared = self.shared.clone();
        self.task(id)?.with_store(&shared, store, |s| {
            s.set_time(time);
            s.set_since(since);
        });
        Ok(())
    }
    /// From where on a store has its closed windows, for the commit.
    pub fn store_since(&mut self, id: TaskId, store: &str) -> Option<i64> {
        let shared = self.shared.clone();
        self.tasks.get_mut(&id)?.with_store(&shared, store, |s| s.since()).flatten()
    }
    pub fn clear_store(&mut self, id: TaskId, store: &str) {
        let shared = self.shared.clone();
        if let Some(t) = self.tasks.get_mut(&id) {
            t.with_store(&shared, store, |s| s.clear());
        }
    }
    /// The partitions of which rows were fed and are not worked on yet, and how many.
    pub fn waiting(&self) -> impl Iterator<Item = (&str, i32, usize)> {
        self.line.waiting().flat_map(move |id| {
            let rows = self.tasks[&id].waiting();
            rows.filter_map(move |(node, rows)| {
                Some((self.names.get(&node)?.as_str(), id.partition, rows))
            })
        })
    }
    /// Rows that were moved in memory wait in a queue.
    pub fn moves_wait(&self) -> bool {
        self.line.waiting().any(|id| self.tasks[&id].moves_wait(&self.shared))
    }
    /// The offset of the first record of a partition that is not processed yet, where one waits.
    pub fn first_waiting(&self, topic: &str, partition: i32) -> Option<i64> {
        let node = *self.topics.get(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        self.tasks.get(&id)?.first_waiting(node)
    }
    /// Everything in a store, for a snapshot.
    pub fn scan(
        &mut self,
        id: TaskId,
        store: &str,
        each: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        let shared = self.shared.clone();
        self.task(id)?.with_store(&shared, store, |s| s.scan(each));
        Ok(())
    }
    /// Records of a table's source topic go into its store without being processed: that topic is
    /// the changelog.
    pub fn restore_source(&mut self, topic: &str, partition: i32, input: &Input<'_>) -> Result<()> {
        let node = self.node_of(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        let shared = self.shared.clone();
        self.task(id)?.restore_source(&shared, node, topic, input)
    }

    /// What a table node holds in this process, over all its tasks, sorted by key. `node` is the
    /// plan's node.
    pub fn view(&mut self, node: usize) -> Result<Chunk> {
        self.find(node, &Keys::all())
    }
    /// The same of some keys.
    pub fn find(&mut self, node: usize, keys: &Keys) -> Result<Chunk> {
        let at = *self
            .shared
            .plan
            .of_plan
            .get(node)
            .ok_or_else(|| Error::invalid_arg(format!("the plan has no node {node}")))?;
        let shared = self.shared.clone();
        let n = &shared.plan.nodes[at];
        let no = || {
            Error::invalid_arg(format!(
                "node {node} ({}) keeps no table that could be asked",
                n.schema
            ))
        };
        if n.shape == Kind::Stream {
            return Err(no());
        }
        let range = keys.bind(&n.schema)?;
        if n.shape == Kind::Global {
            return find::in_table(
                &n.schema,
                self.globals.get(&at).unwrap_or(&TableStore::default()),
                &range,
            );
        }
        let mut parts = Vec::new();
        for (_, t) in self.tasks.iter_mut().filter(|(id, _)| id.subtopology == n.subtopology) {
            parts.push(t.find(&shared, &self.globals, at, &range)?.ok_or_else(no)?);
        }
        let all = Chunk::concat(&parts)?.unwrap_or_else(|| Chunk::empty(&n.schema));
        // Each part is sorted; a key is in one partition, so that a single part needs no more.
        if parts.iter().filter(|p| !p.is_empty()).count() < 2 { Ok(all) } else { range.cut(&all) }
    }
    /// Sums over this process's tasks.
    pub fn counters(&self) -> Counters {
        self.tasks.values().fold(Counters::default(), |a, t| a + t.counters)
    }
    /// What is in no answer, since the engine was made: also of tasks that are no longer here.
    pub fn told(&self) -> Told {
        let mut all = self.told.clone();
        self.tasks.values().for_each(|t| all.merge(&t.told));
        all
    }
    /// About how much memory state takes.
    pub fn state_bytes(&mut self) -> usize {
        let shared = self.shared.clone();
        self.tasks.values_mut().map(|t| t.state_bytes(&shared)).sum::<usize>()
            + self.globals.values().map(TableStore::bytes).sum::<usize>()
    }
}

fn feeding(plan: &Checked) -> Vec<BTreeSet<usize>> {
    let mut out: Vec<BTreeSet<usize>> =
        (0..plan.subtopologies.len()).map(|s| BTreeSet::from([s])).collect();
    // A chain of moves needs a pass for each link.
    for _ in 0..out.len() {
        for n in plan.nodes.iter().filter(|n| matches!(n.kind, NodeKind::Move { .. })) {
            let above = out[plan.nodes[n.inputs[0].node].subtopology].clone();
            out[n.subtopology].extend(above);
        }
    }
    out
}

fn pace(plan: &Checked, feeding: &[BTreeSet<usize>]) -> Vec<Option<Pace>> {
    let mut out: Vec<Option<Pace>> = (0..feeding.len()).map(|_| None).collect();
    for (behind, above) in feeding.iter().enumerate().filter(|(_, f)| f.len() > 1) {
        // What comes too late for these is lost to them, or meets something else. A count without
        // windows does not care.
        let graces =
            plan.nodes.iter().filter(|n| n.subtopology == behind).filter_map(|n| match &n.kind {
                NodeKind::Plan(NodeOp::Aggregate(a)) if a.window.is_some() => Some(a.grace_ms),
                NodeKind::Plan(NodeOp::Join(j))
                    if n.inputs.iter().any(|e| plan.nodes[e.node].shape == Kind::Stream) =>
                {
                    Some(j.grace_ms.unwrap_or(0))
                }
                NodeKind::Plan(NodeOp::Process { .. }) => Some(0),
                _ => None,
            });
        let Some(slack) = graces.min() else { continue };
        for s in above.iter().filter(|s| **s != behind) {
            let p = out[*s].get_or_insert_with(|| Pace { peers: BTreeSet::new(), slack });
            p.slack = p.slack.min(slack);
            p.peers.extend(above.iter().filter(|s| **s != behind));
        }
    }
    out
}

/// A join of two tables looks at what the other table has now, which must be what it was told of.
/// So a table's change goes to the joins that look it up before it goes on anywhere else, from
/// where it may reach the same join by its other side; and to the last of these joins first, since
/// one may lead to another.
fn joins_first(plan: &Checked, readers: &mut [[Vec<(usize, usize)>; 2]]) {
    let looks_up = |reader: usize| {
        let n = &plan.nodes[reader];
        matches!(n.kind, NodeKind::Plan(NodeOp::Join(_)))
            && n.inputs.iter().all(|e| plan.nodes[e.node].shape == Kind::Table)
    };
    for (at, ports) in readers.iter_mut().enumerate() {
        if plan.nodes[at].shape == Kind::Table {
            // Stable: the others stay in their order.
            ports[0].sort_by_key(
                |(reader, _)| if looks_up(*reader) { (0, usize::MAX - reader) } else { (1, 0) },
            );
        }
    }
}

/// Whether some reader of each node's changes must know what was before: aggregates of tables and
/// filters do; sinks, streams and kept tables do not (a kept table knows by itself).
fn needs_before(plan: &Checked, readers: &[[Vec<(usize, usize)>; 2]]) -> Vec<bool> {
    let mut out = vec![false; plan.nodes.len()];
    // Inputs come first in the order of nodes, so going backwards every reader is decided before
    // what it reads.
    for at in (0..plan.nodes.len()).rev() {
        out[at] = plan.nodes[at].shape == Kind::Table
            && readers[at][0].iter().any(|(r, _)| match &plan.nodes[*r].kind {
                NodeKind::Plan(op) => match op {
                    NodeOp::Sink(_) | NodeOp::ToStream | NodeOp::Foreach { .. } => false,
                    NodeOp::Select { .. } => out[*r],
                    _ => true,
                },
                NodeKind::Materialize => false,
                NodeKind::Move { .. } => true,
                _ => true,
            });
    }
    out
}
