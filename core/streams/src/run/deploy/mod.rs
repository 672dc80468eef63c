//! Application startup: compares the topology with the recorded plan, and migrates or rebuilds
//! state.
//!
//! Internal topics change only while the group has no members. A change writes new topics and then
//! commits once, so a crash at any point leaves the old generation intact. It is deleted only when
//! a stored query was rebuilt from its sources, or has had no input.
//! docs/guides/state.md describes it for users.

mod attempts;
mod compacted;
mod convert;
mod discover;
mod joined_tables;
mod letters;
mod partial;
mod reconcile;
mod replay;
mod restored;
mod seeds;
mod sink_diff;
pub(super) mod target;
mod version;

pub use discover::sample;
pub use joined_tables::{has_lost_records, is_joined_table, reordered_table, replay_caveat};

use super::commit_log::{CommitLog, lost_history};
use super::commit_metadata::consumed;
use super::dead_letters::DeadLetterQueue;
use super::manifest::{
    self, FIRST_OFFSET, Manifest, ManifestEntry, ManifestHistory, MisplacedRecord, NEW_GENERATION,
    OUTDATED, checkpoint,
};
use super::ranges::{Connection, partitions_of};
use super::settings::Settings;
use super::source_table::SourceTable;
use super::table_sinks::{has_dead_letters, sink_nodes};
use super::writer::RecordWriter;
use super::{Config, Rebuild, Supervision, topics};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use target::{ObservedState, TargetState};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartitionOffset;
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_engine::engine::{Engine, EngineOptions, RepartitionMode};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_engine::state::spill::{DiskBudget, MemoryBudget};
use wellhead_streams_plan::{Checked, Kind, NodeKind, NodeOp, Source, SourceKind};

/// The physical plan and the topics with which an application runs.
pub struct Deployment {
    pub plan: Arc<Checked>,
    pub options: EngineOptions,
    pub manifest: Manifest,
    /// None if the application records no plan.
    pub generation: Option<i64>,
    /// The end of the plan topic when this was decided.
    pub plan_end: i64,
    /// The partitions of the source topics.
    pub counts: BTreeMap<String, i32>,
    /// The source tables that have a changelog.
    pub tables: Vec<SourceTable>,
}

pub enum StartOutcome {
    Ready(Deployment, Engine),
    /// The recorded plan has changed meanwhile.
    Retry,
    /// The state must change, and this many members still use it.
    Wait(usize),
}

pub struct Deployer<'a> {
    pub connection: Connection<'a>,
    pub program: &'a Checked,
    pub functions: &'a Functions,
    pub config: &'a Config,
    pub suspects: &'a [MisplacedRecord],
    pub commits: &'a RefCell<CommitLog>,
    pub dead_letters: &'a Rc<DeadLetterQueue>,
    /// Set if an operator or a user function has failed, which no retry corrects.
    pub is_operator_error: &'a Cell<bool>,
}

/// Why the records before a committed offset cannot all be read again.
pub fn missing_records(
    source: &Source,
    committed: &TopicPartitionOffset,
    extent: &Range<i64>,
) -> Option<String> {
    let (tp, range) = (committed.tp(), consumed(committed));
    if source.from_latest && checkpoint(committed).get(FIRST_OFFSET).is_none_or(|first| first < 0) {
        return Some(format!("the offset at which the application began to read {tp} is unknown"));
    }
    (extent.start > range.start || extent.end < range.end).then(|| {
        format!("{tp} no longer has all of the offsets {} to {}", range.start, range.end - 1)
    })
}

pub(super) fn store_node(plan: &Checked, name: &str) -> usize {
    let at = plan.nodes.iter().position(|n| n.store.as_ref().is_some_and(|s| s.name == name));
    at.expect("the store is one of this plan")
}

/// Whether a node emits events, which a rebuild must not repeat, and not the rows of a table.
fn emits_events(plan: &Checked, at: usize) -> bool {
    match plan.nodes[at].kind {
        NodeKind::Plan(NodeOp::Sink(_)) => plan.nodes[at].shape == Kind::Stream,
        NodeKind::Plan(NodeOp::Foreach { .. }) => true,
        _ => false,
    }
}

/// The sources of which a store needs every record. Of other tables it needs the current rows.
pub(super) fn history_sources<'a>(
    plan: &'a Checked,
    store: &str,
) -> impl Iterator<Item = &'a Source> + use<'a> {
    let above = plan.history_of([store_node(plan, store)].into());
    plan.sources()
        .filter(move |(at, s)| above.contains(at) && s.kind != SourceKind::Global)
        .map(|(_, s)| s)
}

/// Whether a rebuild of all stores needs every record of a source.
pub fn needs_history(plan: &Checked, source: &Source) -> bool {
    let mut stores = plan.nodes.iter().filter_map(|node| node.store.as_ref());
    source.kind == SourceKind::Stream
        || is_joined_table(plan, &source.topic)
        || stores.any(|store| history_sources(plan, &store.name).any(|needed| needed == source))
}

impl Deployer<'_> {
    fn target(&self, observed: &ObservedState) -> Result<TargetState> {
        let node = self.connection.cluster.supervision();
        TargetState::new(self.program, self.config, node, observed, &mut |group, at| {
            let partitions = observed.counts[&super::placement::source(self.program, at).topic];
            let source = (self.program, group, at);
            sample(self.connection, source, partitions, &observed.committed, &observed.suspects)
        })
    }

    fn options(&self, manifest: &Manifest) -> EngineOptions {
        let timestamp_ahead_ms = Some(self.config.timestamp_ahead_ms);
        let dir = self.config.state_dir.as_ref().map(|dir| dir.join(&self.config.application));
        let settings = Settings::parse(&self.config.client).unwrap_or_default();
        let node = self.connection.cluster.supervision();
        let disk = DiskBudget {
            max_bytes: settings.disk_max_bytes,
            guard: node.map(|node| node.disk.clone()),
            front_end: self.connection.cluster.front_end(),
        };
        let pool = node.and_then(|node| node.memory_pool.clone());
        let budget =
            settings.state_max_bytes.map(|max| MemoryBudget::with_pool(max, dir, disk, pool));
        if let (Some(budget), Some(guard)) = (&budget, node.and_then(|n| n.growth_guard.clone())) {
            budget.set_guard(guard);
        }
        EngineOptions {
            timestamp_ahead_ms,
            budget,
            rejections: self
                .dead_letters
                .settings
                .policy(self.connection.cluster.supervision().is_some()),
            ..manifest.options(&self.config.application)
        }
    }

    pub fn transactional_writer(&self) -> Result<RecordWriter> {
        let Connection { cluster, clock, shutdown } = self.connection;
        let EngineOptions { application, partitioner, .. } =
            EngineOptions::new(&self.config.application);
        let (producer, transactions) =
            cluster.transactional_producer(&application, partitioner.name())?;
        cluster.supervision().map_or(Ok(()), Supervision::confirm_assignment)?;
        Ok(RecordWriter::new(producer, clock.clone(), shutdown.clone())
            .with_dead_letters(self.dead_letters)
            .with_transactions(transactions))
    }

    /// Rejects a rebuild that would write records to a stream sink a second time.
    fn check_repeated_output(&self, plan: &Checked, cause: &str) -> Result<()> {
        let has_events = |at: usize| emits_events(plan, at) && !has_dead_letters(plan, at);
        if !self.config.is_exactly_once() || !sink_nodes(plan).any(|(at, _)| has_events(at)) {
            return Ok(());
        }
        let text = format!(
            "the state of {} must be rebuilt, which would repeat output because {cause}. The \
             state is unchanged. {}",
            self.config.application,
            self.connection.cluster.front_end().start_over(
                "After an edit, run one process of the previous topology until it has caught up. \
                 To accept duplicates, start once with processing.guarantee=at_least_once"
            )
        );
        Err(Error::new(Code::STATE, text))
    }

    fn append(&self, writer: &mut RecordWriter, entry: &ManifestEntry) -> Result<i64> {
        let value = serde_json::to_vec(entry).expect("a manifest is plain data");
        writer.append(&manifest::partition(&self.config.application), &value)
    }

    /// Like `append`, but fails without READ on the topic, which shows only once it has a record.
    fn append_first(&self, writer: &mut RecordWriter, entry: &ManifestEntry) -> Result<i64> {
        let read = || ManifestHistory::read(self.connection, &self.config.application);
        read()?;
        let offset = self.append(writer, entry)?;
        read().map(|_| offset)
    }

    /// Checks a running deployment against the cluster. False: the worker must restart.
    pub fn refresh(&self, writer: &mut RecordWriter, running: &mut Deployment) -> Result<bool> {
        let observed = self.discover()?;
        let Some(active) = &observed.active else { return Ok(observed.counts == running.counts) };
        let mut target = self.target(&observed)?;
        target.manifest.sinks.clone_from(&observed.recorded.sinks);
        if Some(active.generation) != running.generation
            || observed.counts != running.counts
            || target.needs_new_generation(&observed.recorded)
        {
            return Ok(false);
        }
        if !self.suspects.is_empty() && target.manifest.sources != active.manifest.sources {
            self.append(
                writer,
                &ManifestEntry::amendment(&target.manifest, active.generation, active.offset),
            )?;
        }
        (running.manifest, running.plan_end) = (target.manifest, observed.plan_end);
        Ok(true)
    }

    /// One attempt to start. `waiting`: an earlier attempt has asked the members to leave.
    pub fn start(&self, writer: &mut RecordWriter, waiting: bool) -> Result<StartOutcome> {
        let application = &self.config.application;
        let mut observed = self.discover()?;
        self.check_state_version(&mut observed)?;
        let mut target = self.target(&observed)?;
        self.check_expired_offsets(&observed, &target)?;
        self.check_offsets(&observed, &mut target)?;
        self.commits.borrow_mut().open(self.connection, self.config, writer)?;
        let is_optional = !target.needs_new_generation(&observed.recorded);
        self.check_compaction(&observed, &mut target)?;

        let edited = target.edited_sinks(&observed);
        // A rolling restart with such an edit must not wait for the other members.
        if !edited.is_empty()
            && (target.needs_new_generation(&observed.recorded) || self.is_alone()?)
        {
            target.outdated_sinks.extend(edited);
        }
        if observed.group.is_empty() && !observed.committed.is_empty() {
            let text = "has no group offsets, and resumes from its commit record";
            if self.connection.cluster.supervision().is_some() {
                tracing::info!("{application} {text}");
            } else {
                tracing::warn!(
                    "{application} {text}. To start over instead, stop it and run `wellhead \
                     streams reset {application}`"
                );
            }
        }

        if !target.needs_new_generation(&observed.recorded) {
            return self.continue_with(writer, observed, target);
        }
        // The second: the rebuilt tables do not fit into `transaction.timeout.ms`.
        let rejections = [Code::STATE, Code::INVALID_TRANSACTION_TIMEOUT];
        match self.start_generation(writer, &observed, target, waiting) {
            Err(e) if is_optional && (rejections.contains(&e.code) || topics::is_refusal(&e)) => {
                tracing::warn!("{application} continues with state that may be incomplete: {e}");
                writer.untrack_changelogs();
                let observed = self.discover()?;
                let target = self.target(&observed)?;
                if target.needs_new_generation(&observed.recorded) {
                    return Ok(StartOutcome::Retry);
                }
                self.continue_with(writer, observed, target)
            }
            outcome => outcome,
        }
    }

    /// Whether the group has no members, apart from one that this process replaces.
    fn is_alone(&self) -> Result<bool> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        Ok(cluster.members(application)?.is_empty()
            || cluster.remove_predecessor(application)? && cluster.members(application)?.is_empty())
    }

    /// Proposes the target, and converts the state once the group is empty.
    fn start_generation(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        mut target: TargetState,
        waiting: bool,
    ) -> Result<StartOutcome> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        self.check_restored_rows(observed, &target)?;
        self.check_rebuilds(observed, &target)?;
        let members = cluster.members(application)?.len();
        let repeats = members == 0 && self.widen_rebuild(observed, &mut target)?;
        self.record_partial_state(observed, &mut target)?;
        for table in SourceTable::all(&target.plan, &target.manifest, application, &observed.counts)
        {
            if target.replayed().contains(&table.node) {
                target.manifest.source_tables.insert(table.source.to_string(), NEW_GENERATION);
            }
        }

        if observed.active.is_none() {
            topics::create(cluster, &[topics::plan_topic(self.config)])?;
            self.append_first(writer, &ManifestEntry::proposal(&observed.recorded, &[]))?;
        }
        if members > 0 && waiting {
            return Ok(StartOutcome::Wait(members));
        }
        let generation =
            self.append(writer, &ManifestEntry::proposal(&target.manifest, self.suspects))?;
        if members > 0 {
            return Ok(StartOutcome::Wait(members));
        }

        target.manifest.assign_generation(generation);
        let converted = self.convert(writer, observed, &target, generation, repeats);
        self.clean_up_attempt(observed, generation, &converted);
        if converted? {
            self.append(
                writer,
                &ManifestEntry::amendment(&target.manifest, generation, generation),
            )?;
            self.report(observed, &target);
        }
        Ok(StartOutcome::Retry)
    }

    /// Creates missing topics and records the manifest, within the active generation.
    fn continue_with(
        &self,
        writer: &mut RecordWriter,
        observed: ObservedState,
        mut target: TargetState,
    ) -> Result<StartOutcome> {
        self.record_partial_state(&observed, &mut target)?;
        let edited = target.edited_sinks(&observed);
        let TargetState { plan, mut manifest, .. } = target;
        for topic in edited {
            tracing::warn!(
                "{}: {topic} differs from its table until one process runs alone",
                self.config.application
            );
            manifest.sinks.insert(topic, OUTDATED.to_owned());
        }

        let tables = self.create_table_changelogs(&plan, &manifest, &observed)?;
        let (mut plan, mut options) = (plan, self.options(&manifest));
        tables.iter().for_each(|table| table.attach(&mut plan, &mut options));
        let plan = Arc::new(plan);
        let engine = Engine::new(
            plan.clone(),
            self.functions.clone(),
            options.clone(),
            &observed.counts,
            RepartitionMode::Local,
        )?;

        let records = observed.active.is_some()
            || !options.generations.is_empty()
            || !manifest.sinks.is_empty()
            || !manifest.state_version.is_empty()
            || manifest.sources.values().any(|source| source.partitions > 1);
        let mut generation = records.then(|| observed.active.as_ref().map_or(0, |a| a.generation));
        let create = |records| {
            topics::create_missing(self.connection.cluster, &engine, &options, self.config, records)
        };
        let created = create(records).and_then(|()| self.record_sink_ids(&mut manifest));
        let entry = match &observed.active {
            Some(active) if active.manifest == manifest => None,
            Some(active) => {
                Some(ManifestEntry::amendment(&manifest, active.generation, active.offset))
            }
            None => records.then(|| ManifestEntry::proposal(&manifest, &[])),
        };

        let mut plan_end = observed.plan_end;
        let record = |entry| match observed.active {
            Some(_) => self.append(writer, &entry),
            None => self.append_first(writer, &entry),
        };
        match created.and_then(|()| entry.map(record).transpose()) {
            Ok(Some(offset)) if offset != plan_end => return Ok(StartOutcome::Retry),
            Ok(appended) => plan_end += i64::from(appended.is_some()),
            Err(e) if topics::is_refusal(&e) && observed.active.is_none() => {
                create(false)?;
                generation = None;
                tracing::warn!(
                    "the plan is not recorded, so changed types and misplaced keys will not be \
                     corrected: {}",
                    topics::describe_refusal(
                        &e,
                        &manifest::partition(&self.config.application).topic
                    )
                );
            }
            Err(e) => return Err(e),
        }

        self.check_commit_replicas();
        let counts = observed.counts;
        Ok(StartOutcome::Ready(
            Deployment { plan, options, manifest, generation, plan_end, counts, tables },
            engine,
        ))
    }

    fn check_commit_replicas(&self) {
        let topic = topics::commit_topic(self.config).name;
        if self.config.replication < 1
            && self.commits.borrow().is_writable()
            && self.connection.cluster.lacks_replicas(&topic)
        {
            tracing::warn!(
                "{topic} has one replica, so {} stops while that broker is down. Add replicas to \
                 its internal topics, and set replication.factor=3",
                self.config.application
            );
        }
    }

    fn record_sink_ids(&self, manifest: &mut Manifest) -> Result<()> {
        let Manifest { sinks, sink_ids, .. } = manifest;
        sink_ids.retain(|topic, _| sinks.contains_key(topic));
        let new = sinks.keys().filter(|topic| !sink_ids.contains_key(*topic));
        let ids = topics::ids(self.connection.cluster, new.cloned().collect_btree())?;
        sink_ids.extend(ids);
        Ok(())
    }

    /// Returns no tables if the application has only the ACLs that earlier releases needed.
    fn create_table_changelogs(
        &self,
        plan: &Checked,
        manifest: &Manifest,
        observed: &ObservedState,
    ) -> Result<Vec<SourceTable>> {
        #[cfg(test)]
        if super::planted::Bug::PrefixWithoutProof.is_planted() {
            return Ok(Vec::new());
        }
        let mut tables =
            SourceTable::all(plan, manifest, &self.config.application, &observed.counts);
        tables.retain(|_| self.commits.borrow().is_writable());
        let partitions = plan.partitions(&observed.counts)?;
        let missing = tables.iter().filter(|t| !observed.topics.contains_key(&*t.changelog));
        let missing = missing.map(|table| {
            let count = partitions[plan.nodes[table.node].subtopology];
            topics::changelog_topic(self.config, table.changelog.to_string(), count, None)
        });
        match topics::create(self.connection.cluster, &missing.collect::<Vec<_>>()) {
            Err(e) if topics::is_refusal(&e) => {
                tracing::warn!(
                    "tables are restored from their sources, which may be compacted: {e}"
                );
                Ok(Vec::new())
            }
            created => created.map(|()| tables),
        }
    }

    /// Finds offsets that were moved or deleted from outside.
    fn check_offsets(&self, observed: &ObservedState, target: &mut TargetState) -> Result<()> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        let moved: BTreeSet<&str> =
            observed.inputs().filter(|o| observed.is_foreign(o)).map(|o| &*o.topic).collect_btree();
        let deleted = observed.active.is_some() && observed.committed.is_empty();
        // A member of an earlier release commits without a generation.
        if moved.is_empty() && !deleted || !cluster.members(application)?.is_empty() {
            return Ok(());
        }

        let topics = observed.recorded.topics(application);
        let partitions =
            topics.iter().flat_map(|t| partitions_of(t, *observed.topics.get(t).unwrap_or(&0)));
        let mut internal = self.connection.extents(partitions)?;
        internal.retain(|_, extent| !extent.is_empty());
        if internal.is_empty() {
            return Ok(());
        }

        let rewound = target.rewound(observed);
        // A reset of the whole group does not reach the offsets that have expired.
        let sources = observed.counts.iter().flat_map(|(topic, n)| partitions_of(topic, *n));
        let sources_at_start = self.connection.extents(sources)?.iter().all(|(tp, extent)| {
            observed.committed.get(tp).is_none_or(|o| o.offset <= extent.start)
        });
        let offsets = if sources_at_start { &observed.group } else { &observed.committed };
        let at_start = internal.iter().all(|(tp, extent)| {
            offsets.get(tp).is_none_or(|o| observed.is_foreign(o) && o.offset <= extent.start)
        });

        if deleted {
            target.rebuild_all("the group's offsets were deleted or have expired");
        } else if at_start {
            target.rebuild_all("the group's offsets were reset");
        } else {
            for store in target.downstream_stores(&rewound) {
                target.rebuild(&store, "the offsets of its input were reset");
            }
            for topic in moved.iter().filter(|topic| !rewound.iter().any(|t| t == **topic)) {
                tracing::warn!(
                    "{application}: the offsets of {topic} were changed from outside, so its state \
                     may count records twice or miss some. `wellhead streams reset {application}` \
                     resets offsets and state together"
                );
            }
        }
        Ok(())
    }

    /// Why the records that a store was computed from cannot be read again.
    fn missing_history(
        &self,
        observed: &ObservedState,
        plan: &Checked,
        store: &str,
    ) -> Result<Option<String>> {
        for source in history_sources(plan, store) {
            let mut inputs = observed.inputs().filter(|o| *o.topic == source.topic);
            if let Some(reason) = inputs.find_map(lost_history) {
                return Ok(Some(reason));
            }
            let partitions = partitions_of(&source.topic, observed.counts[&source.topic]);
            for (tp, extent) in self.connection.extents(partitions)? {
                let Some(committed) = observed.committed.get(&tp) else { continue };
                let range = consumed(committed);
                if range.is_empty()
                    || observed.is_foreign(committed)
                        && range.end == extent.start
                        && self.was_reset(observed)
                {
                    continue;
                }
                if let Some(reason) = missing_records(source, committed, &extent) {
                    return Ok(Some(reason));
                }
            }
        }
        Ok(None)
    }

    /// Whether the offsets of the changelogs were reset too, so that there is no state to lose.
    fn was_reset(&self, observed: &ObservedState) -> bool {
        let prefix = format!("{}-", self.config.application);
        let own = |topic: &str| topic.starts_with(&prefix) && topic.ends_with("-changelog");
        let mut changelogs = observed.committed.values().filter(|o| own(&o.topic)).peekable();
        changelogs.peek().is_some() && changelogs.all(|o| o.offset == 0)
    }

    fn rebuild_error(
        &self,
        observed: &ObservedState,
        (store, reason): (&String, &String),
        obstacle: &str,
    ) -> Error {
        let (application, front_end) =
            (&self.config.application, self.connection.cluster.front_end());
        // As after a restore without its internal topics.
        let has_lost_state = observed.has_state()
            && observed.recorded.stores.is_empty()
            && observed.active.is_none();
        let advise =
            if has_lost_state { FrontEnd::keep_results } else { FrontEnd::rebuild_partially };
        let text = format!(
            "the store {store} of {application} must be rebuilt from its source topics: \
             {reason}. But {obstacle}. The state is unchanged. {}",
            advise(
                &front_end,
                &format!(
                    "Run the previous topology, set state.rebuild=partial to rebuild from the \
                 remaining records, run `wellhead streams reset {application}`, or use another \
                 application.id"
                )
            )
        );
        Error::new(Code::STATE, text)
    }

    fn check_rebuilds(&self, observed: &ObservedState, target: &TargetState) -> Result<()> {
        for rebuild in
            target.rebuilds.iter().filter(|_| observed.has_state() || observed.committed.is_empty())
        {
            let obstacle = match self.config.rebuild {
                Rebuild::Auto => {
                    self.missing_history(observed, &target.replay_plan(), rebuild.0)?
                }
                Rebuild::Never => Some("state.rebuild is never".to_owned()),
                Rebuild::Partial => None,
            };
            obstacle
                .map_or(Ok(()), |obstacle| Err(self.rebuild_error(observed, rebuild, &obstacle)))?;
        }
        Ok(())
    }

    /// Adds the stores that misplaced keys or abandoned repartition topics make wrong. Returns
    /// whether events must be emitted again, as some of them would be lost otherwise.
    fn widen_rebuild(&self, observed: &ObservedState, target: &mut TargetState) -> Result<bool> {
        let application = &self.config.application;
        let edited = observed.recorded.sources == target.manifest.sources;
        for topic in target.misplaced.clone() {
            let stores = target.downstream_stores(std::slice::from_ref(&topic));
            let mut possible = self.config.rebuild != Rebuild::Never;
            for store in &stores {
                possible &= self.missing_history(observed, &target.plan, store)?.is_none();
                for source in history_sources(&target.plan, store) {
                    possible &= !self.connection.cleanup_policy(&source.topic)?.compacts;
                }
            }
            // State that was right until the topic grew must not become wrong.
            if possible || observed.counts[&topic] > target.manifest.sources[&topic].partitions {
                let reason = format!("{topic} is not partitioned by its key");
                stores.iter().for_each(|store| target.rebuild(store, &reason));
                self.check_source_tables(observed, target)?;
            }
        }

        let options = observed.recorded.options(application);
        let kept =
            target.manifest.repartitions.iter().filter(|(_, m)| m.generation != NEW_GENERATION);
        let kept: BTreeSet<String> =
            kept.map(|(name, _)| options.repartition_topic(name)).collect_btree();
        let mut old: BTreeSet<String> = observed
            .recorded
            .repartitions
            .keys()
            .map(|name| options.repartition_topic(name))
            .collect_btree();
        if observed.recorded.topology.is_empty() {
            let committed = observed.committed.keys().map(|tp| tp.topic.to_string());
            old.extend(
                committed.filter(|t| t.starts_with(application) && t.ends_with("-repartition")),
            );
        }
        let abandoned: Vec<String> =
            old.difference(&kept).filter(|_| observed.has_state()).cloned().collect();

        let mut repeats = false;
        if let Some(topic) = self.rows_in_flight(observed, &abandoned)? {
            let plan = &target.plan;
            let above = plan.ancestors((0..plan.nodes.len()).filter(|at| emits_events(plan, *at)));
            repeats = above.iter().any(|at| matches!(plan.nodes[*at].kind, NodeKind::Move { .. }));
            if repeats && edited {
                let text = format!(
                    "{topic} holds rows of the previous topology that this one cannot process. {}",
                    self.connection.cluster.front_end().start_over(&format!(
                        "Run one process of the previous topology until it has caught up, or run \
                         `wellhead streams reset {application}`"
                    ))
                );
                return Err(Error::new(Code::STATE, text));
            }
            if repeats {
                self.check_repeated_output(plan, &format!("{topic} holds unprocessed rows"))?;
            }
            target.has_rows_in_flight = true;
            target.extend_rebuild(&format!(
                "{topic} holds rows that the previous plan had not processed"
            ));
        }

        self.check_rebuilds(observed, target)?;
        Ok(repeats)
    }

    fn report(&self, observed: &ObservedState, target: &TargetState) {
        let application = &self.config.application;
        for (topic, _) in target.manifest.sources.iter().filter(|(_, s)| s.repartitioned) {
            tracing::info!(
                "{application}: {topic} is repartitioned, so that equal keys share a partition"
            );
        }
        for topic in &target.misplaced {
            tracing::warn!(
                "{application}: records of {topic} were not in the partitions of their keys, so \
                 earlier results may be incomplete. The topic is repartitioned from now on"
            );
        }

        for topic in observed.deleted_sinks.iter().filter(|t| target.outdated_sinks.contains(*t)) {
            tracing::warn!(
                "{application}: {topic} was deleted, and is refilled from the state. Rows that no \
                 store has, such as evicted or final windows, are missing from it"
            );
        }
        for (store, migration) in &target.migrations {
            tracing::info!("{application}: migrated the store {} to {store}", migration.from());
        }

        let lost_offsets =
            observed.committed.is_empty() || observed.inputs().any(|o| observed.is_foreign(o));
        if !observed.has_state() && !lost_offsets {
            return;
        }
        if !self.has_had_input(observed) {
            if self.connection.cluster.supervision().is_some() {
                self.retire_topics(observed, target, true);
            }
            return;
        }
        for (store, reason) in
            target.rebuilds.iter().filter(|(store, _)| !target.is_source_table(store))
        {
            if self.is_backfill(target) {
                tracing::info!("{application}: the store {store} was backfilled");
            } else if observed.has_state() {
                tracing::warn!(
                    "{application}: the store {store} was rebuilt from its sources: {reason}"
                );
            } else {
                tracing::warn!(
                    "{application}: the store {store} starts empty, and will hold only what the \
                     sources still have: {reason}"
                );
            }
        }
        self.retire_topics(observed, target, self.is_backfill(target));
    }

    /// False if the offsets are missing only because the sources have had no record to commit.
    fn has_had_input(&self, observed: &ObservedState) -> bool {
        let options = observed.recorded.options(&self.config.application);
        let is_unwritten = |store: &String| {
            let changelog = options.changelog_topic(store);
            observed.topics.get(&changelog).is_some_and(|count| {
                let extents = self.connection.log_extents(partitions_of(&changelog, *count));
                extents.is_ok_and(|extents| extents.values().all(|extent| extent.end == 0))
            })
        };
        !observed.committed.is_empty() || !observed.recorded.stores.keys().all(is_unwritten)
    }

    /// Whether a statement or a replaced source has made a stored query start over.
    fn is_backfill(&self, target: &TargetState) -> bool {
        target.replays_all && self.connection.cluster.supervision().is_some()
    }

    /// Deletes or names the previous generation's topics. A backfill may recur daily, and empty
    /// topics have nothing to verify.
    fn retire_topics(&self, observed: &ObservedState, target: &TargetState, deletes: bool) {
        let application = &self.config.application;
        let [used, mut unused] = [&target.manifest, &observed.recorded].map(|manifest| {
            let tables = SourceTable::all(&target.plan, manifest, application, &observed.counts);
            let mut topics = manifest.topics(application);
            topics.extend(tables.iter().map(|table| table.changelog.to_string()));
            topics
        });
        unused.retain(|topic| !used.contains(topic) && observed.topics.contains_key(topic));
        if deletes {
            unused.retain(|topic| self.connection.cluster.delete_topic(topic).is_err());
        }
        if !unused.is_empty() {
            tracing::warn!(
                "{application} no longer uses {}; delete them once you have verified the results",
                unused.join(", ")
            );
        }
    }
}
