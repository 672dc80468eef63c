//! Plans a deployment: how keys are partitioned, and which stores continue, migrate or are rebuilt.
//! It does no I/O apart from the samples that it requests from its caller.

use super::{history_sources, store_node};
use crate::run::commit_log::{HISTORY_LOST, RECREATED, is_not_restored, version_of};
use crate::run::commit_metadata::consumed;
use crate::run::manifest::{
    ActiveManifest, CommittedOffsets, GENERATION, InternalTopic, Manifest, MisplacedRecord,
    NEW_GENERATION, Partitioning, Placement, WHOLE_SINK, checkpoint,
};
use crate::run::placement::{self, PlacementConstraints, SampledKey, SourceSample};
use crate::run::settings::Settings;
use crate::run::source_table::SourceTable;
use crate::run::table_sinks::{definitions, table_sinks};
use crate::run::{Config, Rebuild, Supervision};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_record::partitioner::Partitioner;
use wellhead_streams_engine::engine::{Checkpoint, KeyGroup, key_groups};
use wellhead_streams_engine::evolve::table_columns;
use wellhead_streams_engine::evolve::{self, MatchRules, Migration, StoreChange, StoreLayout};
use wellhead_streams_plan::{Checked, Kind, NodeKind, NodeOp, SourceKind};

pub struct ObservedState {
    /// The partitions of the sources, and of all topics that the plans and the offsets name.
    pub counts: BTreeMap<String, i32>,
    pub topics: BTreeMap<String, i32>,
    /// The group's offsets, and the same with those that have expired.
    pub group: CommittedOffsets,
    pub committed: CommittedOffsets,
    pub plan_end: i64,
    pub active: Option<ActiveManifest>,
    /// The active manifest, or what an earlier release left.
    pub recorded: Manifest,
    pub suspects: Vec<MisplacedRecord>,
    /// An earlier release has made the commit record obsolete, and its own offsets are gone.
    pub was_rolled_back: bool,
    /// `state.version` has changed, and `committed` has the offsets at which its replay ends.
    pub has_new_version: bool,
    /// The sinks of tables that were deleted since the manifest was recorded.
    pub deleted_sinks: Vec<String>,
}

impl ObservedState {
    pub fn inputs(&self) -> impl Iterator<Item = &TopicPartitionOffset> + Clone {
        self.committed.values().filter(|o| self.counts.contains_key(&*o.topic))
    }

    pub fn has_state(&self) -> bool {
        self.has_new_version
            || self
                .inputs()
                .any(|o| !consumed(o).is_empty() || checkpoint(o).get(HISTORY_LOST).is_some())
    }

    /// Whether a partition of a source table can be restored from its changelog.
    pub fn logs(&self, table: &SourceTable, partition: i32) -> bool {
        self.topics.contains_key(&*table.changelog)
            && !self.is_compacted(&table.changelog)
            && !self.was_restored_empty(&table.changelog)
            && table.is_logged(&self.committed, partition)
    }

    /// Whether a restore has found that compaction may have passed a changelog's committed offset.
    fn is_compacted(&self, changelog: &str) -> bool {
        self.suspects.iter().any(|(topic, partition, offset)| {
            let committed = self.committed.get(&TopicPartition::new(changelog, *partition));
            topic == changelog && committed.is_some_and(|o| o.offset == *offset)
        })
    }

    /// The metadata of a recorded store's last commit.
    pub fn store_checkpoint(&self, application: &str, store: &str, partition: i32) -> Checkpoint {
        let changelog = self.recorded.options(application).changelog_topic(store);
        let commit = self.committed.get(&TopicPartition::new(changelog, partition));
        commit.map_or_default(checkpoint)
    }

    fn was_deleted(&self, changelog: &str) -> bool {
        let mut offsets = self.committed.values().filter(|o| *o.topic == *changelog);
        !self.topics.contains_key(changelog)
            || offsets.any(|o| checkpoint(o).get(RECREATED).is_some())
    }

    /// Whether a cluster's restore has found none of a changelog's records in the bucket.
    fn was_restored_empty(&self, changelog: &str) -> bool {
        self.committed.values().any(|o| *o.topic == *changelog && is_not_restored(o))
    }

    /// Whether an offset was committed by something else than this application.
    pub fn is_foreign(&self, offset: &TopicPartitionOffset) -> bool {
        self.active.is_some() && checkpoint(offset).get(GENERATION).is_none()
    }

    /// Whether release 0.3, which leaves the manifest as it is, made the last commit of an input.
    fn ran_on_earlier_release(&self) -> bool {
        let mut read = self.inputs().filter(|o| !consumed(o).is_empty());
        read.any(|o| checkpoint(o).get(GENERATION).is_some() && version_of(o).is_none())
    }

    fn layouts(&self) -> Vec<StoreLayout> {
        self.recorded.stores.values().map(|store| store.layout.clone()).collect()
    }

    /// The recorded store whose state continues in `name`.
    fn predecessor(&self, name: &str, change: &StoreChange) -> Option<&InternalTopic<StoreLayout>> {
        match change {
            StoreChange::Unchanged => self.recorded.stores.get(name),
            StoreChange::Migrate(migration) => self.recorded.stores.get(migration.from()),
            StoreChange::Rebuild(_) => None,
        }
    }
}

pub struct TargetState {
    pub plan: Checked,
    pub manifest: Manifest,
    /// By store.
    pub migrations: BTreeMap<String, Migration>,
    /// By store, with the reason.
    pub rebuilds: BTreeMap<String, String>,
    /// The rebuilt stores that were right, and have only lost their changelogs' records.
    pub recovered: BTreeSet<String>,
    /// The replay includes rows of a repartition topic that have not reached the sinks.
    pub has_rows_in_flight: bool,
    /// The replay also covers the tables that have no store.
    pub replays_all: bool,
    /// The topics to reconcile with their tables, besides those of the rebuilt stores.
    pub outdated_sinks: BTreeSet<String>,
    /// Sources of which records were processed in the wrong partition.
    pub misplaced: Vec<String>,
    rules: MatchRules,
    /// Rebuilt stores may start from the rows of kept tables.
    may_seed: bool,
}

pub type Sampler<'a> = dyn FnMut(&KeyGroup, usize) -> Result<Vec<SampledKey>> + 'a;

fn repartition_name(plan: &Checked, at: usize) -> Option<&String> {
    if let NodeKind::Move { topic, .. } = &plan.nodes[at].kind { Some(topic) } else { None }
}

/// The internal topics of a plan, in generation 0.
pub fn describe(
    plan: &Checked,
    partitions: &[i32],
    partitioners: &BTreeMap<String, Partitioner>,
) -> Manifest {
    let groups = key_groups(plan);
    let spread = |at: usize| {
        let group = groups.iter().find(|group| group.nodes.contains(&at));
        let name = group.and_then(|group| repartition_name(plan, *group.repartitions.first()?));
        let partitioner = |name| partitioners.get(name).unwrap_or(&Partitioner::ConsistentRandom);
        Partitioning {
            partitions: partitions[plan.nodes[at].subtopology],
            partitioner: name.map(|name| partitioner(name).name().to_owned()),
            key_encoding: group.map_or_default(|group| group.encoding.fingerprint()),
        }
    };
    let stores = evolve::describe(plan).into_iter().map(|layout| {
        let spread = spread(store_node(plan, &layout.name));
        (layout.name.clone(), InternalTopic { generation: 0, spread, layout })
    });
    let repartitions = plan.nodes.iter().enumerate().filter_map(|(at, node)| {
        let (name, layout) = (repartition_name(plan, at)?.clone(), node.schema.to_string());
        Some((name, InternalTopic { generation: 0, spread: spread(at), layout }))
    });
    Manifest {
        topology: plan.describe(),
        stores: stores.collect_btree(),
        repartitions: repartitions.collect_btree(),
        ..Manifest::default()
    }
}

impl TargetState {
    pub fn new(
        program: &Checked,
        config: &Config,
        node: Option<&Supervision>,
        observed: &ObservedState,
        sample: &mut Sampler<'_>,
    ) -> Result<TargetState> {
        let rules = MatchRules::default()
            .exact(node.is_some_and(|node| node.is_pipeline && node.backfills))
            .adding_aggregates(node.is_some() && config.rebuild == Rebuild::Partial);
        let mut target = TargetState::placed(program, observed, rules, sample)?;
        target.may_seed = node.is_some_and(|node| node.is_pipeline) || rules.adds_aggregates;
        // Only now, because a table that has to be repartitioned is an ordinary store.
        node.map_or(Ok(()), |node| table_columns::prune(&mut target.plan, &node.table_columns))?;

        let application = &config.application;
        target.manifest.sinks = definitions(program, config.has_exclusive_sinks());
        target.manifest.partial_state.clone_from(&observed.recorded.partial_state);
        target.manifest.sink_ids.clone_from(&observed.recorded.sink_ids);
        target.manifest.source_tables.clone_from(&observed.recorded.source_tables);
        target.manifest.state_version = Settings::parse(&config.client)?.state_version;
        target.compare(application, observed);
        if target.replays_all {
            target.rebuild_all("state.version has changed");
            target.outdated_sinks.extend(target.manifest.sinks.keys().cloned());
        }
        for table in SourceTable::all(&target.plan, &target.manifest, application, &observed.counts)
        {
            // A conversion leaves the offset of an unused changelog in the group.
            let mut inputs = observed.inputs().filter(|o| o.topic == table.source);
            if observed.is_compacted(&table.changelog)
                && inputs.any(|o| table.is_logged(&observed.committed, o.partition))
            {
                target.recompute_from_table(&table.source, &compacted_reason(&table.changelog));
            }
        }
        let suspects = observed.suspects.iter().filter(|suspect| suspect.1 == WHOLE_SINK);
        target.outdated_sinks.extend(suspects.map(|suspect| suspect.0.clone()));
        target.include_related(observed);
        Ok(target)
    }

    /// Places the keys of each group. Existing state keeps its partitions and its partitioner, and
    /// sources that do not fit them are repartitioned.
    fn placed(
        program: &Checked,
        observed: &ObservedState,
        rules: MatchRules,
        sample: &mut Sampler<'_>,
    ) -> Result<TargetState> {
        let (changes, has_state) =
            (evolve::compare_with(&observed.layouts(), program, rules), observed.has_state());
        let (mut partitioners, mut pinned) = (BTreeMap::new(), BTreeMap::new());
        let (mut sources, mut misplaced) = (BTreeMap::new(), Vec::new());
        for group in key_groups(program) {
            let topics = || group.sources.iter().map(|at| &placement::source(program, *at).topic);
            let mut names: Vec<String> = topics().map(|t| placement::repartition_name(t)).collect();
            names.extend(
                group.repartitions.iter().filter_map(|at| repartition_name(program, *at)).cloned(),
            );
            let stores =
                changes.iter().filter(|(name, _)| group.nodes.contains(&store_node(program, name)));
            let stores = stores
                .filter_map(|(name, change)| Some(&observed.predecessor(name, change)?.spread));
            let repartitions = names
                .iter()
                .filter_map(|name| Some(&observed.recorded.repartitions.get(name)?.spread));
            let current = stores.chain(repartitions).next().filter(|_| has_state);
            let recorded =
                topics().find_map(|t| observed.recorded.sources.get(t)).filter(|_| has_state);
            let subtopology = &program.subtopologies[program.nodes[group.nodes[0]].subtopology];
            let partitions = current
                .map(|spread| spread.partitions)
                .or(recorded.map(|placement| placement.partitions))
                .or(subtopology.sources.iter().map(|topic| observed.counts[topic]).max());
            let needs = PlacementConstraints {
                partitions: partitions.unwrap_or(1),
                partitioner: current.and_then(|s| Partitioner::parse(s.partitioner.as_deref()?)),
                has_state,
                joined: !subtopology.copartitioned.is_empty(),
            };

            // Otherwise the placement is checked at run time, which makes startup faster.
            let new_repartitions = names[group.sources.len()..]
                .iter()
                .any(|name| !observed.recorded.repartitions.contains_key(name));
            let in_doubt = new_repartitions
                || topics().any(|topic| {
                    observed.suspects.iter().any(|suspect| suspect.0 == *topic)
                        || observed.recorded.sources.get(topic).map_or(has_state, |p| {
                            !p.repartitioned && observed.counts[topic] != needs.partitions
                        })
                });
            let mut evidence = Vec::new();
            for (&at, topic) in group.sources.iter().zip(topics()) {
                let (partitions, recorded) =
                    (observed.counts[topic], observed.recorded.sources.get(topic));
                let wanted = in_doubt && partitions.max(needs.partitions) > 1;
                let keys = if wanted { sample(&group, at)? } else { Vec::new() };
                let inputs = observed.inputs().filter(|o| *o.topic == **topic);
                evidence.push(SourceSample {
                    source: placement::source(program, at),
                    partitions,
                    recorded,
                    keys,
                    consumed: inputs.map(|o| consumed(o).count()).sum(),
                });
            }

            let decision = placement::decide(&group, &evidence, &needs);
            for (topic, repartitioned) in topics().zip(decision.repartitioned) {
                let partitioner = decision.partitioner.map(|p| p.name().to_owned());
                let placement =
                    Placement { partitions: needs.partitions, partitioner, repartitioned };
                sources.insert(topic.clone(), placement);
                misplaced.extend((repartitioned && decision.misplaced).then(|| topic.clone()));
            }
            for name in names {
                partitioners.extend(decision.partitioner.map(|p| (name.clone(), p)));
                pinned.extend(partitions.map(|n| (name, n)));
            }
        }

        let mut plan = placement::repartitioned(program, |topic| sources[topic].repartitioned);
        for node in &mut plan.nodes {
            if let NodeKind::Move { topic, partitions, .. } = &mut node.kind {
                *partitions = partitions.or(pinned.get(topic).copied());
            }
        }
        let manifest = Manifest {
            sources,
            ..describe(&plan, &plan.partitions(&observed.counts)?, &partitioners)
        };
        Ok(TargetState {
            plan,
            manifest,
            migrations: BTreeMap::new(),
            rebuilds: BTreeMap::new(),
            recovered: BTreeSet::new(),
            has_rows_in_flight: false,
            replays_all: observed.has_new_version,
            outdated_sinks: BTreeSet::new(),
            misplaced,
            rules,
            may_seed: false,
        })
    }

    /// Finds the topics that continue.
    fn compare(&mut self, application: &str, observed: &ObservedState) {
        let (recorded, options) = (&observed.recorded, observed.recorded.options(application));
        // The first start of an application has nothing to replace.
        let first = observed.active.is_none() && observed.committed.is_empty();
        for (name, new) in &mut self.manifest.repartitions {
            new.generation = match recorded.repartitions.get(name) {
                Some(old) if (&old.spread, &old.layout) == (&new.spread, &new.layout) => {
                    old.generation
                }
                None if first => 0,
                _ => NEW_GENERATION,
            };
        }

        let groups = key_groups(&self.plan);
        for (name, change) in evolve::compare_with(&observed.layouts(), &self.plan, self.rules) {
            let Some(old) = observed.predecessor(&name, &change) else {
                if let StoreChange::Rebuild(reason) = change
                    && !first
                {
                    self.rebuild(&name, &reason);
                }
                continue;
            };

            let (at, new) = (store_node(&self.plan, &name), &self.manifest.stores[&name].spread);
            let follows_source = groups.iter().filter(|g| g.nodes.contains(&at)).all(|g| {
                let mut inputs = g.repartitions.iter().map(|m| self.plan.nodes[*m].inputs[0].node);
                !g.sources.is_empty()
                    || inputs.any(|input| self.plan.nodes[input].inputs.is_empty())
            });
            let same_hash = old.spread.partitioner.as_ref().map_or(follows_source, |partitioner| {
                old.spread.key_encoding == new.key_encoding
                    && new.partitioner.as_ref().is_none_or(|p| p == partitioner)
            });

            let changelog = options.changelog_topic(&old.layout.name);
            if old.spread.partitions != new.partitions || new.partitions > 1 && !same_hash {
                self.rebuild(&name, "its keys belong to other partitions now");
            } else if observed.was_restored_empty(&changelog) {
                self.recover(&name, &format!("the cluster was restored without {changelog}"));
            } else if observed.was_deleted(&changelog) && observed.has_state() {
                self.recover(&name, &format!("its changelog {changelog} was deleted"));
            } else if observed.is_compacted(&changelog) {
                self.recover(&name, &compacted_reason(&changelog));
            } else {
                let generation = if let StoreChange::Migrate(migration) = change {
                    self.migrations.insert(name.clone(), migration);
                    NEW_GENERATION
                } else {
                    old.generation
                };
                self.manifest.stores.entry(name).and_modify(|store| {
                    store.generation = generation;
                    if observed.has_state()
                        && !observed.has_new_version
                        && (!old.layout.null_group || observed.ran_on_earlier_release())
                    {
                        store.layout.continue_without_null_group(application);
                    }
                });
            }
        }
    }

    /// Extends rebuilds to the stores and repartitions that must stay consistent with them.
    pub fn include_related(&mut self, observed: &ObservedState) {
        // Equal branches are told apart by a number, which shifts when one of them is removed.
        let shifted = self
            .migrations
            .iter()
            .filter(|(name, m)| m.from() != *name && observed.recorded.stores.contains_key(*name));
        shifted
            .map(|(name, _)| name.clone())
            .collect::<Vec<_>>()
            .iter()
            .for_each(|store| self.renew_repartitions(store));
        for store in self.rebuilds.keys().cloned().collect::<Vec<_>>() {
            let (plan, at) = (&self.plan, store_node(&self.plan, &store));
            let above = &self.replay_plan().ancestors([at]) - &self.seeds();
            let sources =
                plan.sources().filter(|(at, s)| above.contains(at) && s.kind != SourceKind::Global);
            let (mut old, mut new) = (false, false);
            for (at, source) in sources {
                let known = observed.inputs().any(|o| *o.topic == source.topic);
                (old, new) = (old || known, new || !known && !self.is_added_table(observed, at));
            }
            // An operator that retracts rows must have seen the very rows that its input holds.
            let retracts = plan.nodes[plan.nodes[at].inputs[0].node].shape == Kind::Table;
            let kept = |name: &String| {
                !self.rebuilds.contains_key(name)
                    && !self.is_source_table(name)
                    && above.contains(&store_node(plan, name))
            };
            if old && new || retracts && self.manifest.stores.keys().any(kept) {
                self.extend_rebuild(&format!("it must agree with {store}, which is rebuilt"));
            }
        }
    }

    /// Whether a store holds the rows of a repartitioned table source.
    pub fn is_source_table(&self, store: &str) -> bool {
        let origin = self.plan.nodes[store_node(&self.plan, store)].origin;
        matches!(self.plan.plan.nodes[origin].op, NodeOp::Source(_))
    }

    /// Whether the store of a repartitioned table source is rebuilt.
    pub fn rebuilds_table(&self, source: usize) -> bool {
        let origin = |at: usize| self.plan.nodes[at].origin;
        self.rebuilds.keys().any(|store| origin(store_node(&self.plan, store)) == origin(source))
    }

    /// Whether a source is a table that an edit has added, and whose changes become no events. A
    /// rebuild reads it to its end, so that the replayed rows find it.
    pub fn is_added_table(&self, observed: &ObservedState, at: usize) -> bool {
        let (plan, source) = (&self.plan, placement::source(&self.plan, at));
        let mut tables = BTreeSet::from([at]);
        for (reader, node) in plan.nodes.iter().enumerate() {
            if !node.inputs.iter().any(|edge| tables.contains(&edge.node)) {
                continue;
            }
            if let NodeKind::Plan(
                NodeOp::ToStream | NodeOp::Foreach { .. } | NodeOp::Sink(_) | NodeOp::DeadLetters,
            ) = node.kind
            {
                return false;
            }
            let lookup = node.shape == Kind::Stream && matches!(node.kind, NodeKind::Plan(_));
            tables.extend((!lookup).then_some(reader));
        }
        source.kind == SourceKind::Table
            && observed.has_state()
            && observed.inputs().all(|o| *o.topic != source.topic)
    }

    /// Sources whose offsets were all moved back to 0 from outside.
    pub fn rewound(&self, observed: &ObservedState) -> Vec<String> {
        let at_start = |topic: &str| {
            let mut offsets = observed.inputs().filter(|o| *o.topic == *topic);
            offsets.clone().any(|o| observed.is_foreign(o)) && offsets.all(|o| o.offset == 0)
        };
        let sources = self.plan.sources().filter(|(_, s)| s.kind != SourceKind::Global);
        sources.filter(|(_, s)| at_start(&s.topic)).map(|(_, s)| s.topic.clone()).collect()
    }

    /// The stores that rows of these topics reach.
    pub fn downstream_stores(&self, topics: &[String]) -> Vec<String> {
        let reached = |name: &&String| {
            let above = self.plan.ancestors([store_node(&self.plan, name)]);
            self.plan.sources().any(|(at, s)| above.contains(&at) && topics.contains(&s.topic))
        };
        self.manifest.stores.keys().filter(reached).cloned().collect()
    }

    /// A store is rebuilt, with new topics for it and for the repartitions before it.
    pub fn rebuild(&mut self, store: &str, reason: &str) {
        self.migrations.remove(store);
        self.recovered.remove(store);
        self.rebuilds.entry(store.to_owned()).or_insert_with(|| reason.to_owned());
        self.manifest.stores.entry(store.to_owned()).and_modify(|entry| {
            entry.generation = NEW_GENERATION;
            entry.layout.start_over(&self.plan, store_node(&self.plan, store));
        });
        self.renew_repartitions(store);
    }

    /// Rebuilds a store whose output so far was right.
    pub fn recover(&mut self, store: &str, reason: &str) {
        self.rebuild(store, reason);
        self.recovered.insert(store.to_owned());
    }

    /// Corrects the stores and sinks that have missed changes of a source table.
    pub fn recompute_from_table(&mut self, source: &str, reason: &str) {
        for store in self.downstream_stores(&[source.to_owned()]) {
            // A store that is computed from a stream retracts no rows of the table.
            if history_sources(&self.plan, &store).next().is_none() {
                self.rebuild(&store, reason);
            }
        }
        self.outdated_sinks.extend(self.downstream_sinks(source));
    }

    /// The topics of the tables that rows of this source reach.
    pub fn downstream_sinks(&self, source: &str) -> Vec<String> {
        let reached = table_sinks(&self.plan).filter(|(sink, _)| {
            let above = self.plan.ancestors([*sink]);
            self.plan.sources().any(|(at, s)| above.contains(&at) && s.topic == source)
        });
        reached.map(|(_, sink)| sink.topic.clone()).collect()
    }

    /// The topics whose rows were written with another definition. Earlier releases recorded only
    /// the topology's description.
    pub fn edited_sinks(&self, observed: &ObservedState) -> Vec<String> {
        let Manifest { sinks, topology, .. } = &observed.recorded;
        let is_edited = !topology.is_empty() && *topology != self.manifest.topology;
        let edited = self.manifest.sinks.iter().filter(|(topic, definition)| {
            observed.has_state() && sinks.get(*topic).map_or(is_edited, |old| old != *definition)
        });
        edited.map(|(topic, _)| topic.clone()).collect()
    }

    fn renew_repartitions(&mut self, store: &str) {
        let above = self.plan.ancestors([store_node(&self.plan, store)]);
        for name in above.into_iter().filter_map(|at| repartition_name(&self.plan, at)) {
            self.manifest
                .repartitions
                .entry(name.clone())
                .and_modify(|m| m.generation = NEW_GENERATION);
        }
    }

    pub fn rebuild_all(&mut self, reason: &str) {
        self.manifest.repartitions.values_mut().for_each(|m| m.generation = NEW_GENERATION);
        for store in self.manifest.stores.keys().cloned().collect::<Vec<_>>() {
            self.rebuild(&store, reason);
        }
    }

    /// Rebuilds the other stores too, although their output was right. A recovery stays one.
    pub fn extend_rebuild(&mut self, reason: &str) {
        let mut recovered = std::mem::take(&mut self.recovered);
        if !recovered.is_empty() && recovered.len() == self.rebuilds.len() {
            recovered.extend(self.manifest.stores.keys().cloned());
        }
        self.rebuild_all(reason);
        self.recovered = recovered;
    }

    /// The rebuilt stores whose rows reach these nodes.
    pub fn rebuilt_above(&self, nodes: &[usize]) -> Vec<&String> {
        let above = self.plan.ancestors(nodes.iter().copied());
        self.rebuilds
            .keys()
            .filter(|store| above.contains(&store_node(&self.plan, store)))
            .collect()
    }

    /// Whether all that depends on a table source is a rebuilt table or one of these sinks.
    pub fn replaces_all_below(&self, source: usize, sinks: &BTreeSet<&str>) -> bool {
        let is_below = |at: usize| self.plan.ancestors([at]).contains(&source);
        let nodes = self.plan.nodes.iter().enumerate();
        let mut below = nodes
            .filter(|(at, node)| is_below(*at) && node.origin != self.plan.nodes[source].origin);
        let mut stores =
            self.manifest.stores.keys().filter(|store| is_below(store_node(&self.plan, store)));
        stores.all(|store| self.rebuilds.contains_key(store))
            && self.plan.plan.nodes.iter().all(|node| !matches!(node.op, NodeOp::DeadLetters))
            && !self.plan.history_of(self.plan.leaves()).contains(&source)
            && below.all(|(_, node)| match &node.kind {
                NodeKind::Plan(NodeOp::Sink(sink)) => {
                    node.shape == Kind::Table && sinks.contains(sink.topic.as_str())
                }
                NodeKind::Plan(NodeOp::Foreach { .. }) => false,
                _ => true,
            })
    }

    /// The nodes that a rebuild has to run.
    pub fn replayed(&self) -> BTreeSet<usize> {
        if self.replays_all {
            return (0..self.plan.nodes.len()).collect_btree();
        }
        &self.replay_plan().ancestors(self.rebuilt_nodes()) - &self.seeds()
    }

    /// The kept tables from whose rows the rebuilt stores start.
    pub fn seeds(&self) -> BTreeSet<usize> {
        if self.may_seed && !self.replays_all && !self.rebuilds.is_empty() {
            evolve::seeds(&self.plan, &self.rebuilt_nodes())
        } else {
            BTreeSet::new()
        }
    }

    /// The plan without the inputs of the seeds, which a rebuild does not need.
    pub fn replay_plan(&self) -> Cow<'_, Checked> {
        match self.seeds() {
            seeds if seeds.is_empty() => Cow::Borrowed(&self.plan),
            seeds => Cow::Owned(evolve::cut_at(&self.plan, &seeds)),
        }
    }

    /// Whether a rebuilt store needs no source topic.
    pub fn is_seeded(&self, store: &str) -> bool {
        let above = self.replay_plan().ancestors([store_node(&self.plan, store)]);
        self.plan.sources().all(|(at, _)| !above.contains(&at))
    }

    fn rebuilt_nodes(&self) -> BTreeSet<usize> {
        self.rebuilds.keys().map(|store| store_node(&self.plan, store)).collect_btree()
    }

    /// Whether processes that run the recorded manifest could not work beside this one.
    pub fn needs_new_generation(&self, recorded: &Manifest) -> bool {
        let new = self.manifest.options("").generations;
        new.values().any(|generation| *generation == NEW_GENERATION)
            || self.replays_all
            || !self.outdated_sinks.is_empty()
            || recorded.options("").generations.keys().any(|name| !new.contains_key(name))
    }
}

pub fn compacted_reason(topic: &str) -> String {
    format!("compaction of {topic} may have passed its committed offset")
}
