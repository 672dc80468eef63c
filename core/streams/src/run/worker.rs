//! The program's thread: poll, process, write, commit; and what a rebalance asks for.

mod commit;
mod onlooker;
mod rebalance;

use super::changelog::Writer;
use super::ending::stopped;
use super::input::input_of;
use super::port::{Cluster, Consumer, ends};
use super::{Ask, Config, Former, Metrics, Status, Told, former, topics};
use crate::engine::{Engine, Moves, Options, TaskId};
use crate::ops::{self, Functions};
use crate::plan::{Checked, Kind, NodeKind};
use crossbeam_channel::{Receiver, Sender};
use onlooker::Onlooker;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, OFFSET_BEGINNING, TopicPartition, TopicPartitionOffset};

/// How long the thread waits for records at most before it looks at its clock and its questions.
const POLL: Duration = Duration::from_millis(20);
/// Rows that wait for others, which are known to exist, wait no longer than this for a broker that
/// sends none.
const HOLD_MS: i64 = 5_000;
/// A partition whose rows wait for those of others is not read further from this many on, until it
/// is down to the other.
const HELD_ROWS_MAX: usize = 100_000;
const HELD_ROWS_MIN: usize = 20_000;

pub struct Worker {
    cluster: Box<dyn Cluster>,
    plan: Arc<Checked>,
    functions: Functions,
    config: Config,
    options: Options,
    inbox: Receiver<Ask>,
    status: Arc<Status>,
    clock: Arc<dyn Clock>,
}

/// Somebody who waits until the program has processed what there was.
struct Behind {
    /// None until partitions are assigned and their ends are known.
    ends: Option<BTreeMap<TopicPartition, i64>>,
    to: Sender<Result<()>>,
}

/// What there is once the topics are known.
pub struct Running {
    pub engine: Engine,
    consumer: Box<dyn Consumer>,
    globals: Option<Box<dyn Consumer>>,
    writer: Writer,
    topic_ids: BTreeMap<String, String>,
    assigned: BTreeSet<TopicPartition>,
    /// Every partition that the program reads, over all its processes.
    all: BTreeSet<TopicPartition>,
    move_topics: BTreeSet<String>,
    /// The next offset of each partition to be fed.
    positions: BTreeMap<TopicPartition, i64>,
    /// Move topics have to be read to these ends before rows move in memory.
    draining: Option<BTreeMap<TopicPartition, i64>>,
    repair: Vec<(TaskId, String, Vec<u8>)>,
    /// What this process committed when its partitions were taken: tasks that come back to it, with
    /// nobody's commit in between, go on with the state they have. None: the last commit did not go
    /// through, or there was none.
    kept: Option<BTreeMap<TopicPartition, i64>>,
    committed_ms: i64,
    snapshot_ms: i64,
    purged_ms: i64,
    /// When records last came.
    fed_ms: i64,
    /// Partitions that are paused, since too many of their rows wait for others.
    held: BTreeSet<TopicPartition>,
    /// Up to where rows of the repartition topics were deleted.
    purged: BTreeMap<TopicPartition, i64>,
    dirty: bool,
    /// The last poll brought something, so that the next one does not wait.
    eager: bool,
    metrics: Metrics,
    behind: Vec<Behind>,
    /// What the metadata of committed inputs says.
    mark: Option<String>,
    /// The partitions of source topics.
    counts: BTreeMap<String, i32>,
    /// The group gave it nothing: others do the work.
    onlooks: bool,
    onlooker: Option<Onlooker>,
    /// When the group was last asked how far it has come.
    asked_ms: i64,
    /// What the log was told of rows that are in no answer.
    said: Told,
}

impl Running {
    /// Where each input goes on: at its first record that is not worked on.
    fn input_offsets(&self) -> Vec<TopicPartitionOffset> {
        let mine = self.positions.iter().filter(|(tp, _)| self.assigned.contains(tp));
        mine.map(|(tp, next)| {
            tp.at(self.engine.first_waiting(&tp.topic, tp.partition).unwrap_or(*next))
        })
        .collect()
    }
    /// Others have all partitions.
    #[cfg(test)]
    pub fn onlooks(&self) -> bool {
        self.onlooks
    }
    /// Leaves the group.
    pub fn close(&self) -> Result<()> {
        let left = self.consumer.close();
        self.writer.close();
        left
    }
    fn close_tasks(&mut self, stays: impl Fn(TaskId) -> bool) {
        let gone: Vec<TaskId> = self.engine.tasks().filter(|id| !stays(*id)).collect();
        for id in gone {
            self.engine.close(id);
        }
    }
}

impl Worker {
    pub fn new(
        cluster: Box<dyn Cluster>,
        clock: Arc<dyn Clock>,
        plan: Arc<Checked>,
        functions: Functions,
        config: Config,
        inbox: Receiver<Ask>,
        status: Arc<Status>,
    ) -> Worker {
        let options = Options::new(config.application.clone());
        Worker { cluster, plan, functions, config, options, inbox, status, clock }
    }

    pub fn run(mut self) -> Result<()> {
        let mut r = match self.begin() {
            Ok(r) => r,
            Err(e) if self.ended_early(&e) => return Ok(()),
            Err(e) => return Err(e),
        };
        let end = ops::unwound(|| {
            while !self.turn(&mut r)? {}
            Ok(())
        });
        self.tell(&mut r, true);
        *self.status.told.lock() = std::mem::take(&mut r.said);
        // Whoever fails leaves its group too, by an error or a panic, so that others take over at
        // once.
        match end.and(r.close()) {
            Err(e) if self.ended_early(&e) => Ok(()),
            end => end,
        }
    }
    /// Whether an error only says that the program was told to end before it ran, or while its
    /// state came back: nothing is lost.
    pub fn ended_early(&self, e: &Error) -> bool {
        self.status.ending.asked() && e.code == Code::DESTROY
    }

    /// Topics, clients and globals.
    pub fn begin(&mut self) -> Result<Running> {
        let counts = topics::sources(&*self.cluster, &self.plan, &self.config)?;
        let engine = Engine::new(
            self.plan.clone(),
            self.functions.clone(),
            self.options.clone(),
            &counts,
            Moves::Topics,
        )?;
        former::make_room(&*self.cluster, &self.plan, &self.config)?;
        topics::internal(
            &*self.cluster,
            &self.plan,
            &self.options,
            engine.partitions(),
            &self.config,
        )?;
        let topic_ids: BTreeMap<String, String> =
            self.cluster.topics()?.into_iter().map(|t| (t.name, t.id)).collect();
        let into =
            former::sinks(&self.plan).into_iter().filter(|_| self.config.former != Former::Joined);
        let mark = former::mark(&into.filter_map(|t| topic_ids.get(t).cloned()).collect());
        let mut all = BTreeSet::new();
        let mut move_topics = BTreeSet::new();
        for n in &self.plan.nodes {
            let (topic, count) = match &n.kind {
                NodeKind::Move { topic, .. } => {
                    let topic = self.options.move_topic(topic);
                    move_topics.insert(topic.clone());
                    (topic, engine.partitions()[n.subtopology])
                }
                NodeKind::Plan(crate::plan::NodeOp::Source(s)) if n.shape != Kind::Global => {
                    (s.topic.clone(), counts[&s.topic])
                }
                _ => continue,
            };
            all.extend((0..count).map(|p| TopicPartition::new(topic.as_str(), p)));
        }
        let now = self.clock.mono_ms();
        let mut running = Running {
            engine,
            consumer: self.cluster.member(&self.config.application)?,
            globals: None,
            writer: Writer::new(
                self.cluster.producer(self.options.partitioner.name())?,
                self.clock.clone(),
                self.status.ending.clone(),
            ),
            topic_ids,
            assigned: BTreeSet::new(),
            all,
            move_topics,
            positions: BTreeMap::new(),
            draining: None,
            repair: Vec::new(),
            kept: None,
            committed_ms: now,
            snapshot_ms: now,
            purged_ms: now,
            fed_ms: now,
            held: BTreeSet::new(),
            purged: BTreeMap::new(),
            dirty: false,
            eager: true,
            metrics: Metrics::default(),
            behind: Vec::new(),
            mark,
            counts: counts.clone(),
            onlooks: false,
            onlooker: None,
            asked_ms: now,
            said: Told::default(),
        };
        self.globals(&mut running, &counts)?;
        let topics: BTreeSet<String> = running.all.iter().map(|t| t.topic.to_string()).collect();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        running.consumer.subscribe(&topics)?;
        Ok(running)
    }

    /// Global tables are read to their ends before anything that looks them up.
    fn globals(&self, r: &mut Running, counts: &BTreeMap<String, i32>) -> Result<()> {
        let mut tps: Vec<TopicPartition> = Vec::new();
        for (at, s) in self.plan.sources() {
            if self.plan.nodes[at].shape == Kind::Global {
                tps.extend((0..counts[&s.topic]).map(|p| TopicPartition::new(s.topic.as_str(), p)));
            }
        }
        if tps.is_empty() {
            return Ok(());
        }
        let mut left = self.ends(&tps)?;
        left.retain(|_, end| *end > 0);
        let consumer = self.cluster.reader()?;
        consumer.assign(&tps.iter().map(|t| t.at(OFFSET_BEGINNING)).collect::<Vec<_>>())?;
        while !left.is_empty() {
            for e in consumer.poll(self.config.poll_records, POLL)? {
                match e {
                    Event::Records(set) => {
                        let now = self.clock.wall_ms();
                        input_of(&set, set.len(), |i| {
                            r.engine.feed(&set.topic, set.partition, i, now)
                        })?;
                        let tp = TopicPartition::new(set.topic.clone(), set.partition);
                        if left.get(&tp).is_some_and(|end| set.last_offset() + 1 >= *end) {
                            left.remove(&tp);
                        }
                    }
                    Event::PartitionEof { topic, partition, .. } => {
                        left.remove(&TopicPartition::new(topic, partition));
                    }
                    Event::Error(e) if ends(&e) => return Err(e),
                    Event::Error(e) => {
                        tracing::warn!("while global tables are read: {}", e.message());
                    }
                    _ => {}
                }
            }
            if self.status.ending.asked() {
                return Err(stopped());
            }
        }
        r.globals = Some(consumer);
        Ok(())
    }

    /// Where the partitions end now, before the first open transaction.
    fn ends(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, i64>> {
        Ok(partitions
            .iter()
            .cloned()
            .zip(self.cluster.offsets(partitions, OffsetSpec::Latest, true)?)
            .collect())
    }

    /// One round: what came is processed and written, what is due is committed, what was asked is
    /// answered. True at the end, when everything is committed.
    pub fn turn(&mut self, r: &mut Running) -> Result<bool> {
        let wait = if r.eager { Duration::ZERO } else { POLL };
        let events = r.consumer.poll(self.config.poll_records, wait)?;
        r.eager = !events.is_empty();
        for e in events {
            self.event(r, e)?;
        }
        if let Some(g) = &r.globals {
            let events = g.poll(self.config.poll_records, Duration::ZERO)?;
            for e in events {
                if let Event::Records(set) = e {
                    input_of(&set, set.len(), |i| {
                        r.engine.feed(&set.topic, set.partition, i, self.clock.wall_ms())
                    })?;
                }
            }
        }
        self.process(r)?;
        self.drained(r)?;
        self.caught_up(r)?;
        let now = self.clock.mono_ms();
        if r.dirty && now - r.committed_ms >= self.config.commit_interval_ms {
            self.tell(r, false);
            self.commit(r)?;
        }
        if self.config.state_dir.is_some()
            && now - r.snapshot_ms >= self.config.snapshot_interval_ms
            && r.dirty
        {
            self.commit(r)?;
            self.snapshots(r)?;
        }
        while let Ok(ask) = self.inbox.try_recv() {
            match ask {
                Ask::Find(node, keys, to) => {
                    let _ = to.send(self.find(r, node, &keys));
                }
                Ask::Metrics(to) => {
                    let mut m = r.metrics.clone();
                    m.counters = r.engine.counters();
                    m.tasks = r.engine.tasks().count();
                    m.state_bytes = r.engine.state_bytes();
                    let _ = to.send(m);
                }
                Ask::Told(to) => {
                    let _ = to.send(r.engine.told());
                }
                Ask::Commit(to) => {
                    let done = self.commit(r);
                    let _ = to.send(done.clone().and_then(|refused| refused.map_or(Ok(()), Err)));
                    done?;
                }
                Ask::CatchUp(to) => r.behind.push(Behind { ends: None, to }),
            }
        }
        if self.status.ending.asked() {
            self.commit(r)?;
            self.snapshots(r)?;
            return Ok(true);
        }
        Ok(false)
    }

    fn event(&mut self, r: &mut Running, e: Event) -> Result<()> {
        match e {
            Event::Records(set) => {
                let tp = TopicPartition::new(set.topic.clone(), set.partition);
                // What was fetched before a rebalance may still be in the queue.
                if r.assigned.contains(&tp)
                    && r.positions.get(&tp).is_none_or(|next| set.first_offset() >= *next)
                {
                    let now = self.clock.wall_ms();
                    input_of(&set, set.len(), |i| {
                        r.engine.feed(&set.topic, set.partition, i, now)
                    })?;
                    let next = set.last_offset() + 1;
                    let (_, end) = r.consumer.cached_watermarks(&tp);
                    r.engine.expect_more(&tp.topic, tp.partition, next < end)?;
                    r.positions.insert(tp, next);
                    r.fed_ms = self.clock.mono_ms();
                    r.dirty = true;
                }
            }
            Event::Assign(list) => self.assign(r, &list)?,
            Event::Revoke { lost, .. } => self.revoke(r, lost)?,
            Event::Error(e) if ends(&e) => return Err(e),
            Event::Error(e) => tracing::warn!("{}: {}", self.config.application, e.message()),
            // Also where the last offsets are no records, but the marks of a transaction.
            Event::PartitionEof { topic, partition, .. } => {
                if r.assigned.contains(&TopicPartition::new(topic.clone(), partition)) {
                    r.engine.expect_more(&topic, partition, false)?;
                }
            }
            Event::Committed { .. } => {}
        }
        Ok(())
    }

    /// Works on what was fed and sends what comes of it.
    fn process(&mut self, r: &mut Running) -> Result<()> {
        let silent = !r.engine.is_idle() && self.clock.mono_ms() - r.fed_ms > HOLD_MS;
        r.engine.turn(silent, Some(self.clock.wall_ms()))?;
        Self::hold(r)?;
        for b in r.engine.take_outputs() {
            r.writer.write(&b)?;
            r.dirty = true;
        }
        r.writer.poll()
    }

    /// The first row of each kind that is in no answer is in the log, too, and at the end how many
    /// there were; what a program asked for is not.
    fn tell(&self, r: &mut Running, ends: bool) {
        let told = r.engine.told();
        for e in told
            .lost()
            .filter(|e| if ends { !r.said.entries().contains(e) } else { !r.said.has(e) })
        {
            tracing::warn!("{}: {e}", self.config.application);
        }
        r.said = told;
    }

    /// Bounds the rows that wait in memory for rows of other partitions.
    fn hold(r: &mut Running) -> Result<()> {
        if r.draining.is_some() || (r.held.is_empty() && r.engine.is_idle()) {
            return Ok(());
        }
        let waiting: BTreeMap<TopicPartition, usize> =
            r.engine.waiting().map(|(t, p, rows)| (TopicPartition::new(t, p), rows)).collect();
        let full = |(tp, rows): (&TopicPartition, &usize)| {
            (*rows >= HELD_ROWS_MAX && r.assigned.contains(tp) && !r.held.contains(tp))
                .then(|| tp.clone())
        };
        let pause: Vec<TopicPartition> = waiting.iter().filter_map(full).collect();
        let resume: Vec<TopicPartition> = r
            .held
            .iter()
            .filter(|tp| waiting.get(tp).is_none_or(|rows| *rows <= HELD_ROWS_MIN))
            .cloned()
            .collect();
        if !pause.is_empty() {
            r.consumer.pause(&pause)?;
        }
        if !resume.is_empty() {
            r.consumer.resume(&resume)?;
            r.held.retain(|tp| !resume.contains(tp));
        }
        r.held.extend(pause);
        Ok(())
    }

    /// Answers those who waited until the program has processed what there was when they asked.
    fn caught_up(&mut self, r: &mut Running) -> Result<()> {
        // Whoever waits for a program that ends is told so by its end.
        if r.onlooks && !r.behind.is_empty() && !self.status.ending.asked() {
            return self.others_caught_up(r);
        }
        if r.behind.is_empty()
            || r.assigned.is_empty()
            || r.draining.is_some()
            || self.status.ending.asked()
        {
            return Ok(());
        }
        let assigned: Vec<TopicPartition> = r.assigned.iter().cloned().collect();
        if r.behind.iter().any(|b| b.ends.is_none()) {
            let found = self.ends(&assigned)?;
            r.behind
                .iter_mut()
                .filter(|b| b.ends.is_none())
                .for_each(|b| b.ends = Some(found.clone()));
        }
        // Behind the last record may be markers, which the consumer passes over and nobody is told
        // of.
        let at: BTreeMap<TopicPartition, i64> =
            r.consumer.position(&assigned).into_iter().map(|o| (o.tp(), o.offset)).collect();
        let reached = |tp: &TopicPartition, end: i64| {
            let next = r.positions.get(tp).copied().max(at.get(tp).copied()).unwrap_or(0);
            end <= 0
                || next >= end
                || !r.assigned.contains(tp)
                || r.consumer.cached_watermarks(tp).0 >= end
        };
        let done = |b: &Behind| {
            b.ends.as_ref().is_some_and(|e| e.iter().all(|(tp, end)| reached(tp, *end)))
        };
        let (ready, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut r.behind).into_iter().partition(done);
        r.behind = rest;
        if ready.is_empty() {
            return Ok(());
        }
        if !r.engine.is_idle() {
            r.behind.extend(ready);
            return Ok(());
        }
        let outcome = match self.commit(r) {
            // A refused commit is no answer yet: what is assigned next tells what is left to wait
            // for.
            Ok(Some(_)) => {
                r.behind.extend(ready);
                return Ok(());
            }
            Ok(None) => Ok(()),
            Err(e) => Err(e),
        };
        for b in ready {
            let _ = b.to.send(outcome.clone());
        }
        outcome
    }
}
