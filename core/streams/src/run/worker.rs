//! The program's thread: poll, process, write, commit; and what a rebalance asks for.

mod commit;
mod inputs;
mod onlooker;
mod rebalance;

use super::changelog::Writer;
use super::deploy::{Deployer, Deployment, Start};
use super::ending::stopped;
use super::input::{input_of, pause_waiting};
use super::manifest::{Committed, Suspect};
use super::placement::{Monitor, without_self_joins};
use super::port::{Cluster, Consumer, ends};
use super::ranges::{Connection, partitions_of};
use super::{Ask, Config, Former, Metrics, State, Status, Told, former, topics};
use crate::engine::{Engine, Options, TaskId};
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
/// Other processes see repartitioned rows only after a commit, so it comes this soon.
const EXCHANGE_COMMIT_MS: i64 = 100;
/// How long a start waits for the members of an earlier generation to leave, and how often it
/// looks.
const MEMBERS_WAIT_MS: i64 = 120_000;
const MEMBERS_POLL: Duration = Duration::from_millis(200);

pub struct Worker {
    cluster: Box<dyn Cluster>,
    /// The plan as it was written, and with the repartitions that its deployment adds.
    program: Checked,
    plan: Arc<Checked>,
    functions: Functions,
    config: Config,
    options: Options,
    inbox: Receiver<Ask>,
    status: Arc<Status>,
    clock: Arc<dyn Clock>,
    suspects: Vec<Suspect>,
    /// Since when the start waits for other members to leave.
    waiting_since: Option<i64>,
    /// An earlier deployment of this process became outdated.
    restarted: bool,
}

/// Somebody who waits until the program has processed what there was.
struct Behind {
    /// The stamp that the engine must complete. None until partitions are assigned.
    stamp: Option<i64>,
    /// The offsets that the group must commit, for a member without partitions.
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
    kept: Option<Committed>,
    /// The last commit that succeeded.
    last_commit: Committed,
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
    deployment: Deployment,
    monitors: BTreeMap<String, Monitor>,
    /// Follows the plan topic.
    plan_reader: Option<Box<dyn Consumer>>,
    /// The deployment is outdated: the member leaves its group and starts again.
    pub restarts: bool,
    /// The tasks' new epochs are not committed yet, so nothing may be processed.
    taking_over: bool,
    /// Where each source partition was first read; -1 if that is not known.
    first_offsets: BTreeMap<TopicPartition, i64>,
    started_ms: i64,
    idle_ms: i64,
    probed_ms: i64,
    probe_failed: bool,
    warned_of_partial_table: bool,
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
    /// The assigned partitions of repartition topics, or of sources.
    fn inputs(&self, repartitions: bool) -> Vec<TopicPartition> {
        self.assigned
            .iter()
            .filter(|tp| self.move_topics.contains(&*tp.topic) == repartitions)
            .cloned()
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
        let (program, suspects, waiting_since) = (without_self_joins(&plan), Vec::new(), None);
        Worker {
            cluster,
            program,
            plan,
            functions,
            config,
            options,
            inbox,
            status,
            clock,
            suspects,
            waiting_since,
            restarted: false,
        }
    }

    pub fn run(mut self) -> Result<()> {
        match self.run_deployments() {
            Err(e) if self.ended_early(&e) => Ok(()),
            end => end,
        }
    }

    fn run_deployments(&mut self) -> Result<()> {
        let mut waiters: Vec<Behind> = Vec::new();
        loop {
            let Some(mut r) = self.begin()? else {
                std::thread::sleep(MEMBERS_POLL);
                continue;
            };
            r.behind =
                waiters.into_iter().map(|b| Behind { stamp: None, ends: None, ..b }).collect();
            r.said = self.status.told.lock().clone();
            r.engine.report().merge(&r.said);
            let end = ops::unwound(|| {
                while !self.turn(&mut r)? {}
                Ok(())
            });
            self.tell(&mut r, true);
            *self.status.told.lock() = std::mem::take(&mut r.said);
            // A member that fails or panics leaves its group too, so that others take over at once.
            end.and(r.close())?;
            if !r.restarts || self.status.ending.asked() {
                return Ok(());
            }
            self.status.set(State::Restoring);
            (waiters, self.restarted) = (r.behind, true);
        }
    }

    fn connection(&self) -> Connection<'_> {
        Connection { cluster: &*self.cluster, clock: &self.clock, ending: &self.status.ending }
    }

    fn deployer(&self) -> Deployer<'_> {
        let Worker { program, functions, config, suspects, .. } = self;
        Deployer { connection: self.connection(), program, functions, config, suspects }
    }

    /// None while other members use state that has to change.
    fn deploy(&mut self, writer: &mut Writer) -> Result<Option<(Deployment, Engine)>> {
        let members = loop {
            if self.status.ending.asked() {
                return Err(stopped());
            }
            match self.deployer().start(writer, self.waiting_since.is_some())? {
                Start::Ready(deployment, engine) => {
                    (self.suspects, self.waiting_since) = (Vec::new(), None);
                    return Ok(Some((deployment, engine)));
                }
                Start::Again => self.waiting_since = None,
                Start::Wait(members) => break members,
            }
        };
        let text = format!(
            "{}: its state must be converted, but {members} process(es) still run the previous \
             plan. They have to stop first",
            self.config.application
        );
        match self.waiting_since {
            Some(since) if self.clock.mono_ms() - since > MEMBERS_WAIT_MS => {
                return Err(Error::new(Code::NON_EMPTY_GROUP, text));
            }
            Some(_) => {}
            None => {
                // After a new key placement the other members leave by themselves.
                if self.restarted {
                    tracing::info!("{text}");
                } else {
                    tracing::warn!("{text}");
                }
                self.waiting_since = Some(self.clock.mono_ms());
            }
        }
        Ok(None)
    }

    /// Whether an error only says that the program was told to end before it ran, or while its
    /// state came back: nothing is lost.
    pub fn ended_early(&self, e: &Error) -> bool {
        self.status.ending.asked() && e.code == Code::DESTROY
    }

    /// Prepares topics, state, clients and global tables. None: call it again later.
    pub fn begin(&mut self) -> Result<Option<Running>> {
        if self.config.former != Former::Joined {
            // A statement that cannot run replaces nothing.
            topics::sources(&*self.cluster, &self.plan, &self.config)?;
            former::make_room(self.connection(), &self.plan, &self.config)?;
        }
        let producer = self.cluster.producer(self.options.partitioner.name())?;
        let mut writer = Writer::new(producer, self.clock.clone(), self.status.ending.clone());
        let Some((deployment, engine)) = self.deploy(&mut writer)? else { return Ok(None) };
        (self.plan, self.options) = (deployment.plan.clone(), deployment.options.clone());
        let counts = deployment.counts.clone();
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
            all.extend(partitions_of(&topic, count));
        }
        let now = self.clock.mono_ms();
        let mut running = Running {
            engine,
            consumer: self.cluster.member(&self.config.application)?,
            globals: None,
            writer,
            topic_ids,
            assigned: BTreeSet::new(),
            all,
            move_topics,
            positions: BTreeMap::new(),
            draining: None,
            repair: Vec::new(),
            kept: None,
            last_commit: Committed::new(),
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
            monitors: Monitor::all(&self.plan, &deployment.manifest.sources)?,
            deployment,
            plan_reader: None,
            restarts: false,
            taking_over: false,
            first_offsets: BTreeMap::new(),
            started_ms: now,
            idle_ms: now,
            probed_ms: now,
            probe_failed: false,
            warned_of_partial_table: false,
            onlooks: false,
            onlooker: None,
            asked_ms: now,
            said: Told::default(),
        };
        self.globals(&mut running, &counts)?;
        let topics: BTreeSet<String> = running.all.iter().map(|t| t.topic.to_string()).collect();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        running.consumer.subscribe(&topics)?;
        Ok(Some(running))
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
        let mut rebalanced = false;
        for e in events {
            let rebalances = matches!(e, Event::Assign(_) | Event::Revoke { .. });
            // What was fetched before a rebalance is fetched again.
            let stale = rebalanced && matches!(e, Event::Records(_) | Event::PartitionEof { .. });
            if !r.restarts && !stale {
                self.event(r, e)?;
            }
            rebalanced |= rebalances;
        }
        self.watch_plan(r)?;
        self.take_over(r)?;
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
        let since = now - r.committed_ms;
        if r.dirty && since >= self.config.commit_interval_ms
            || since >= EXCHANGE_COMMIT_MS && r.engine.has_news()
        {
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
                    m.watermarks = r.engine.watermarks();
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
                Ask::CatchUp(to) => r.behind.push(Behind { stamp: None, ends: None, to }),
            }
        }
        if self.status.ending.asked() || r.restarts {
            self.commit(r)?;
            self.snapshots(r)?;
            return Ok(true);
        }
        Ok(false)
    }

    fn event(&mut self, r: &mut Running, e: Event) -> Result<()> {
        match e {
            Event::Records(set) => self.feed(r, &set)?,
            Event::Assign(list) => self.assign(r, &list)?,
            Event::Revoke { lost, .. } => self.revoke(r, lost)?,
            Event::Error(e) if ends(&e) => return Err(e),
            Event::Error(e) => tracing::warn!("{}: {}", self.config.application, e.message()),
            // Also where the last offsets are no records, but the marks of a transaction.
            Event::PartitionEof { topic, partition, offset } => {
                r.engine.set_position(&topic, partition, offset);
                self.check_gap(r, &TopicPartition::new(topic, partition), offset)?;
            }
            Event::Committed { .. } => {}
        }
        Ok(())
    }

    /// Works on what was fed and sends what comes of it.
    fn process(&mut self, r: &mut Running) -> Result<()> {
        if r.taking_over || r.assigned.is_empty() {
            return r.writer.poll();
        }
        let now = self.clock.wall_ms();
        if self.probe(r) {
            r.engine.advance_idle(now)?;
        }
        r.engine.turn(false, Some(now))?;
        r.dirty |= r.engine.take_progress();
        if r.draining.is_none() {
            pause_waiting(&r.engine, &*r.consumer, &r.assigned, &mut r.held)?;
        }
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

    /// Answers those who waited until the program has processed what there was when they asked.
    fn caught_up(&mut self, r: &mut Running) -> Result<()> {
        // Whoever waits for a program that ends is told so by its end.
        if r.onlooks && !r.behind.is_empty() && !self.status.ending.asked() {
            return self.others_caught_up(r);
        }
        if r.behind.is_empty()
            || r.assigned.is_empty()
            || r.draining.is_some()
            || r.taking_over
            || r.restarts
            || self.status.ending.asked()
        {
            return Ok(());
        }
        // The group notices new partitions only with its next metadata refresh.
        if r.behind.iter().any(|b| b.stamp.is_none()) && self.sources_grew(r)? {
            r.restarts = true;
            return Ok(());
        }
        for waiter in r.behind.iter_mut().filter(|b| b.stamp.is_none()) {
            waiter.stamp = Some(r.engine.request_progress(self.clock.wall_ms()));
            r.eager = true;
        }
        let done = |b: &Behind| b.stamp.is_some_and(|stamp| r.engine.is_complete(stamp));
        let (ready, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut r.behind).into_iter().partition(done);
        r.behind = rest;
        if ready.is_empty() {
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
