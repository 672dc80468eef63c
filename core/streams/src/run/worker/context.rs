//! The application and its cluster, which every part of the worker reads.

use crate::run::commit_log::{CommitLog, recover_positions};
use crate::run::dead_letters::DeadLetterQueue;
use crate::run::deploy::{Deployer, Deployment};
use crate::run::manifest::{CommittedOffsets, MisplacedRecord};
use crate::run::placement::without_self_joins;
use crate::run::port::{Cluster, is_fatal};
use crate::run::ranges::Connection;
use crate::run::restore::{StateRestorer, StoreToRestore};
use crate::run::settings::Settings;
use crate::run::transactions::is_permanent;
use crate::run::{Config, SharedStatus};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::Clock;
use wellhead_base::{Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Engine, EngineOptions, TaskId, net_change_topics};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_plan::Checked;

/// It outlives the worker's deployments.
pub struct Context {
    pub cluster: Rc<dyn Cluster>,
    pub clock: Arc<dyn Clock>,
    pub status: Arc<SharedStatus>,
    pub config: Config,
    pub settings: Settings,
    pub functions: Functions,
    pub plan: Arc<Checked>,
    pub options: EngineOptions,
    /// The sinks that get only the last change of each key in a step.
    pub net_change_topics: BTreeSet<String>,
    pub commit_log: RefCell<CommitLog>,
    pub dead_letters: Rc<DeadLetterQueue>,
    /// The error came from an operator or a user function, whatever its code.
    pub is_operator_error: Cell<bool>,
    /// The plan as written. `plan` also has the repartitions that the deployment adds.
    declared_plan: Checked,
    /// Misplaced records, and the committed offsets that compaction may have passed.
    suspects: Vec<MisplacedRecord>,
    /// Changelog positions that compaction may have passed. A table then uses its source.
    unusable: Vec<TopicPartitionOffset>,
    /// Planted bugs, which the simulation must find.
    #[cfg(test)]
    pub snapshot_before_commit: bool,
    #[cfg(test)]
    pub standby_reads_past_commit: bool,
}

impl Context {
    pub fn new(
        cluster: Box<dyn Cluster>,
        clock: Arc<dyn Clock>,
        plan: Arc<Checked>,
        functions: Functions,
        mut config: Config,
        status: Arc<SharedStatus>,
    ) -> Context {
        let options = EngineOptions::new(config.application.clone());
        let declared_plan = without_self_joins(&plan);
        let mut settings =
            Settings::parse(&config.client).expect("`App::start` has validated them");
        if let Some(bytes) = settings.state_max_bytes {
            // Even an empty record takes a value in every column.
            let columns =
                plan.sources().map(|(at, _)| plan.nodes[at].schema.len()).fold(1, usize::max);
            config.poll_records = config.poll_records.min((bytes / 16 / (8 * columns)).max(64));
        }

        let (cluster, shutdown) = (Rc::<dyn Cluster>::from(cluster), status.shutdown.clone());
        let skipped = Arc::make_mut(&mut settings.dead_letters.skipped);
        skipped.front_end = cluster.front_end();
        skipped.oversized = match cluster.supervision() {
            Some(node) => Some(node.oversized.clone()),
            None => (!settings.fixed_identity).then(Arc::default),
        };

        let is_pipeline = cluster.supervision().is_some_and(|node| node.is_pipeline);
        Context {
            net_change_topics: if is_pipeline { net_change_topics(&plan) } else { BTreeSet::new() },
            dead_letters: DeadLetterQueue::new(
                cluster.clone(),
                clock.clone(),
                shutdown,
                &declared_plan,
                &config,
                &settings,
            ),
            commit_log: RefCell::new(CommitLog::new(&config.application)),
            is_operator_error: Cell::new(false),
            unusable: Vec::new(),
            cluster,
            declared_plan,
            settings,
            plan,
            functions,
            config,
            options,
            status,
            clock,
            suspects: Vec::new(),
            #[cfg(test)]
            snapshot_before_commit: false,
            #[cfg(test)]
            standby_reads_past_commit: false,
        }
    }

    pub fn connection(&self) -> Connection<'_> {
        Connection { cluster: &*self.cluster, clock: &self.clock, shutdown: &self.status.shutdown }
    }

    pub fn deployer(&self) -> Deployer<'_> {
        let Context { declared_plan, functions, config, suspects, .. } = self;
        Deployer {
            connection: self.connection(),
            program: declared_plan,
            functions,
            config,
            suspects,
            commits: &self.commit_log,
            dead_letters: &self.dead_letters,
            is_operator_error: &self.is_operator_error,
        }
    }

    /// The partitions' high watermarks. Committed records may lie beyond the last stable offset.
    pub fn end_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        Ok(partitions
            .iter()
            .cloned()
            .zip(self.cluster.list_offsets(partitions, OffsetSpec::Latest, false)?)
            .collect_btree())
    }

    /// Whether a consumer error fails the application. With a fixed identity, a supervisor restarts
    /// it and reports the error, so it does not wait for a missing ACL.
    pub fn fails_on(&self, e: &Error) -> bool {
        is_fatal(e) || (self.settings.fixed_identity && is_permanent(e))
    }

    /// Leaves a record for the deployer to examine.
    pub fn add_suspect(&mut self, suspect: MisplacedRecord) {
        self.suspects.push(suspect);
    }

    pub fn clear_suspects(&mut self) {
        self.suspects.clear();
    }

    /// Keeps later deployments from restoring at these changelog positions.
    pub fn reject_compacted(&mut self, positions: Vec<TopicPartitionOffset>) {
        self.suspects
            .extend(positions.iter().map(|o| (o.topic.to_string(), o.partition, o.offset)));
        self.unusable.extend(positions);
    }

    /// The group's offsets, with those that have expired. `stores` are not located yet.
    pub fn resolve_commit(
        &self,
        group: &CommittedOffsets,
        stores: &[StoreToRestore],
    ) -> Result<CommittedOffsets> {
        let mut committed = self.commit_log.borrow_mut().resolve(self.connection(), group)?;
        for tp in stores.iter().filter(|s| s.table.is_some()).map(StoreToRestore::changelog) {
            if committed.get(&tp).is_some_and(|o| self.unusable.contains(&tp.at(o.offset))) {
                committed.remove(&tp);
            }
        }
        let own = stores.iter().filter(|s| s.table.is_none() && s.spec.source.is_none());
        recover_positions(
            self.connection(),
            &mut committed,
            own.map(StoreToRestore::changelog).collect(),
        )?;
        Ok(committed)
    }

    pub fn stores_to_restore<'a>(
        &self,
        engine: &Engine,
        deployment: &Deployment,
        tasks: impl IntoIterator<Item = &'a TaskId>,
    ) -> Vec<StoreToRestore> {
        StoreToRestore::all(
            engine,
            &self.options,
            &deployment.tables,
            &mut tasks.into_iter().copied(),
        )
    }

    pub fn restorer<'a>(&'a self, topic_ids: &'a BTreeMap<String, String>) -> StateRestorer<'a> {
        StateRestorer {
            connection: self.connection(),
            application: &self.config.application,
            state_dir: self.config.state_dir.as_deref(),
            topic_ids,
        }
    }
}
