//! Starts a deployment: waits for a conversion, and creates the clients and the worker's state.

use super::commit::CommitState;
use super::dead_letters::DropState;
use super::global_tables::GlobalProgress;
use super::inputs::{InputState, InputTimes};
use super::phase::Phase;
use super::progress::ProgressState;
use super::{AuditState, ReplicaState, TransactionState, Worker, WorkerState};
use crate::run::commit_log::CommitLog;
use crate::run::deploy::{Deployment, StartOutcome};
use crate::run::placement::PlacementMonitor;
use crate::run::ranges::partitions_of;
use crate::run::shutdown::stopped;
use crate::run::writer::RecordWriter;
use crate::run::{ExistingOutput, Metrics, Supervision, commit_log, sink_ownership, topics};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::compat::Case;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::dead_letters::total_dropped;
use wellhead_streams_engine::engine::Engine;
use wellhead_streams_plan::{Kind, NodeKind};

/// How long startup waits for the members of an earlier generation to leave.
const MEMBERS_WAIT_MS: i64 = 120_000;

impl Worker {
    /// Prepares topics, state, clients and global tables. None: call it again later.
    pub fn initialize(&mut self) -> Result<Option<WorkerState>> {
        // An instance that was frozen during an edit must not deploy its old plan again.
        self.cluster.supervision().map_or(Ok(()), Supervision::confirm_assignment)?;
        // Early, because an open transaction would block the reads below.
        self.cluster.fence_predecessor();
        // Also finds the brokers, through which the clients below connect.
        self.cluster.topics(None)?;
        self.outage.has_connected = true;
        self.remove_abandoned_member()?;
        if !self.outage.has_started
            && self.cluster.supervision().is_none()
            && Case::DeletedGroups.is_restored()
        {
            self.start_over_without_group()?;
        }
        if self.config.former != ExistingOutput::Joined {
            // A statement that cannot run replaces nothing.
            topics::sources(&*self.cluster, &self.plan, &self.config)?;
            sink_ownership::claim_sinks(self.connection(), &self.plan, &self.config)?;
        }
        let producer = self.cluster.producer(self.options.partitioner.name())?;
        let mut writer =
            RecordWriter::new(producer, self.clock.clone(), self.status.shutdown.clone())
                .with_dead_letters(&self.dead_letters);
        self.dead_letters.create_topic()?;
        let Some((deployment, mut engine)) = self.deploy(&mut writer)? else { return Ok(None) };
        let allowance = self.cluster.supervision().and_then(|node| node.extra_threads.clone());
        engine.set_threads(self.settings.threads(), allowance);
        (self.plan, self.options) = (deployment.plan.clone(), deployment.options.clone());
        if self.settings.fixed_identity {
            // Its supervisor has moved on by then, and a successor repeats the batch.
            engine.cancel_on(self.status.abandoned.clone());
        } else {
            engine.expect_peers();
        }
        let mut plan_writer = None;
        if self.config.is_exactly_once() {
            plan_writer = Some(writer);
            writer = self.deployer().transactional_writer()?;
        }
        let counts = deployment.counts.clone();
        let mut topics: BTreeSet<String> = counts.keys().cloned().collect_btree();
        topics.extend(deployment.manifest.topics(&self.config.application));
        topics.extend(self.options.changelogs.values().cloned());
        topics.extend(sink_ownership::sinks(&self.plan).into_iter().map(str::to_owned));
        if self.commits.borrow().is_writable() {
            topics.insert(format!("{}{}", self.config.application, commit_log::TOPIC_SUFFIX));
        }
        let topic_ids = topics::ids(&*self.cluster, topics.clone())?;
        let into = sink_ownership::sinks(&self.plan)
            .into_iter()
            .filter(|_| self.config.former != ExistingOutput::Joined);
        let sink_ids = sink_ownership::encode_sink_ids(
            &into.filter_map(|t| topic_ids.get(t).cloned()).collect_btree(),
        );
        let mut all_partitions = BTreeSet::new();
        let mut repartition_topics = BTreeSet::new();
        for n in &self.plan.nodes {
            let (topic, count) = match &n.kind {
                NodeKind::Move { topic, .. } => {
                    let topic = self.options.repartition_topic(topic);
                    repartition_topics.insert(topic.clone());
                    (topic, engine.partitions()[n.subtopology])
                }
                NodeKind::Plan(wellhead_streams_plan::NodeOp::Source(s))
                    if n.shape != Kind::Global =>
                {
                    (s.topic.clone(), counts[&s.topic])
                }
                _ => continue,
            };
            all_partitions.extend(partitions_of(&topic, count));
        }
        let now = self.clock.mono_ms();
        let stateful = self.plan.nodes.iter().any(|n| n.store.is_some() && n.shape != Kind::Global);
        let replicas = ReplicaState::new(if stateful { self.settings.standby_replicas } else { 0 });
        let mut running = WorkerState {
            phase: if self.settings.fixed_identity { Phase::Inheriting } else { Phase::Joining },
            needs_restart: false,
            engine,
            consumer: self.cluster.group_consumer(&self.config.application)?,
            globals: None,
            writer,
            plan_writer,
            plan_reader: None,
            monitors: PlacementMonitor::all(&self.plan, &deployment.manifest.sources)?,
            deployment,
            topics,
            topic_ids,
            sink_ids,
            all_partitions,
            repartition_topics,
            assigned: BTreeSet::new(),
            input: InputState::default(),
            audit: AuditState::default(),
            progress: ProgressState::default(),
            repair: Vec::new(),
            windows_due_ms: now,
            dirty: false,
            commits: CommitState::new(now),
            transaction: TransactionState::default(),
            times: InputTimes::new(now),
            probe_failed: false,
            eager: true,
            global_positions: BTreeMap::new(),
            global_progress: GlobalProgress::default(),
            replicas,
            catch_up_waiters: Vec::new(),
            caught_up_ms: i64::MIN,
            drops: DropState::default(),
            metrics: Metrics::default(),
        };
        self.register(&mut running)?;
        self.load_global_tables(&mut running, &counts)?;
        running.drops.at_start = total_dropped(&running.engine.dropped_records());
        let topics: BTreeSet<String> =
            running.all_partitions.iter().map(|t| t.topic.to_string()).collect_btree();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        if let Some(assignor) = &running.replicas.assignor {
            running.consumer.set_assignor(assignor.clone());
        }
        running.consumer.subscribe(&topics)?;
        *self.status.waker.lock() = Some(running.consumer.waker());
        self.outage.has_started = true;
        Ok(Some(running))
    }

    /// Deletes the commit records if the group is gone, so that nothing restores its offsets.
    fn start_over_without_group(&self) -> Result<()> {
        let (connection, application) = (self.connection(), &self.config.application);
        // The group is read last, because another process may make its first commit meanwhile.
        let recorded: Vec<_> = CommitLog::load(connection, application)?.into_keys().collect();
        if recorded.is_empty()
            || !self.cluster.members(application)?.is_empty()
            || !self.cluster.group_offsets(application)?.is_empty()
        {
            return Ok(());
        }

        // A process may have died while the markers of its first transaction were being written.
        self.cluster.await_stable_offsets(application, &recorded)?;
        if !self.cluster.group_offsets(application)?.is_empty() {
            return Ok(());
        }

        tracing::warn!(
            "{application} starts over, because its group was deleted or has expired and \
             WELLHEAD_COMPAT is 0.3"
        );
        CommitLog::clear(connection, application)
    }

    /// None while other members use state that has to change.
    fn deploy(&mut self, writer: &mut RecordWriter) -> Result<Option<(Deployment, Engine)>> {
        let members = loop {
            if self.status.shutdown.is_requested() {
                return Err(stopped());
            }
            match self.deployer().start(writer, self.waiting_since.is_some())? {
                StartOutcome::Ready(deployment, engine) => {
                    (self.suspects, self.waiting_since) = (Vec::new(), None);
                    return Ok(Some((deployment, engine)));
                }
                StartOutcome::Retry => self.waiting_since = None,
                StartOutcome::Wait(members) => {
                    if !self.cluster.remove_predecessor(&self.config.application)? {
                        break members;
                    }
                }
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
}
