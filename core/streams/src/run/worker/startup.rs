//! Starts a deployment: waits for a conversion, and creates the clients and the worker's state.

use super::active_tasks::ActiveTasks;
use super::assignment::Assignment;
use super::deployed_topics::DeployedTopics;
use super::drops::Drops;
use super::{Worker, WorkerState};
use crate::run::writer::RecordWriter;
use crate::run::{ExistingOutput, Supervision, sink_ownership, topics};
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;

impl Worker {
    /// Prepares topics, state, clients and global tables. None: call it again later.
    pub fn initialize(&mut self) -> Result<Option<WorkerState>> {
        self.connect()?;
        let Some(active) = self.deploy()? else { return Ok(None) };
        let mut r = WorkerState::new(&self.cx, active);
        r.event_time.register(&self.cx, &mut r.active)?;
        r.globals.load(&self.cx, &mut r.active.engine, &r.active.topics.deployment().counts)?;
        r.drops = Drops::new(&r.active.engine);

        let topics: BTreeSet<&str> =
            r.active.assignment.all_partitions().iter().map(|tp| &*tp.topic).collect_btree();
        if let Some(assignor) = r.replicas.assignor() {
            r.active.consumer.set_assignor(assignor.clone());
        }
        r.active.consumer.subscribe(&topics.into_iter().collect::<Vec<_>>())?;
        *self.cx.status.waker.lock() = Some(r.active.consumer.waker());
        self.outages.on_started();
        Ok(Some(r))
    }

    /// Reaches the cluster, and displaces the application's predecessors.
    fn connect(&mut self) -> Result<()> {
        // An instance that was frozen during an edit must not deploy its old plan again.
        self.cx.cluster.supervision().map_or(Ok(()), Supervision::confirm_assignment)?;
        // Early, because an open transaction would block the reads below.
        self.cx.cluster.fence_predecessor();
        self.cx.cluster.find_brokers()?;
        self.outages.on_connected();
        self.outages.remove_abandoned_member(&self.cx)?;

        if self.cx.config.former != ExistingOutput::Joined {
            // A statement that cannot run replaces nothing.
            topics::sources(&*self.cx.cluster, &self.cx.plan, &self.cx.config)?;
            sink_ownership::claim_sinks(self.cx.connection(), &self.cx.plan, &self.cx.config)?;
        }
        Ok(())
    }

    /// None while other members use state that has to change.
    fn deploy(&mut self) -> Result<Option<ActiveTasks>> {
        let producer = self.cx.cluster.producer(self.cx.options.partitioner.name())?;
        let mut writer =
            RecordWriter::new(producer, self.cx.clock.clone(), self.cx.status.shutdown.clone())
                .with_dead_letters(&self.cx.dead_letters);
        self.cx.dead_letters.create_topic()?;
        let Some((deployment, mut engine)) = self.conversion.deploy(&mut self.cx, &mut writer)?
        else {
            return Ok(None);
        };

        let allowance = self.cx.cluster.supervision().and_then(|node| node.extra_threads.clone());
        engine.set_threads(self.cx.settings.threads(), allowance);
        (self.cx.plan, self.cx.options) = (deployment.plan.clone(), deployment.options.clone());
        if self.cx.settings.fixed_identity {
            // Its supervisor has moved on by then, and a successor repeats the batch.
            engine.cancel_on(self.cx.status.abandoned.clone());
        } else {
            engine.expect_peers();
        }

        let mut plan_writer = None;
        if self.cx.config.is_exactly_once() {
            plan_writer = Some(writer);
            writer = self.cx.deployer().transactional_writer()?;
        }
        Ok(Some(ActiveTasks {
            assignment: Assignment::new(&self.cx, &engine, &deployment.counts),
            topics: DeployedTopics::new(&self.cx, deployment)?,
            consumer: self.cx.cluster.group_consumer(&self.cx.config.application)?,
            engine,
            writer,
            plan_writer,
            dirty: false,
            needs_restart: false,
            eager: true,
        }))
    }
}
