//! Reconciles the sinks of tables with the result of a new generation, tombstones included.
//!
//! The result comes from the replay if that covers all sources of a sink, and else from the new
//! generation's state. Only what differs is written, before or with the generation's commit.
//!
//! Without a rebuild, the rows that no store has stay as they are: evicted or final windows, and
//! rows of a table that is not queryable or uses record metadata such as `_offset`. A rebuild that
//! only replaces a lost changelog leaves the closed windows in the sink as they are. After a
//! rolling restart, sinks are reconciled as soon as one process runs alone.

use super::sink_diff::{Changes, SinkDiff, SinkRow, SinkRows};
use super::target::{ObservedState, TargetState};
use super::{Deployer, store_node};
use crate::run::manifest::{CommittedOffsets, Manifest, PartialState, checkpoint};
use crate::run::restore::{StateRestorer, StoreToRestore};
use crate::run::sink_audit::writer_ids;
use crate::run::source_table::SourceTable;
use crate::run::table_sinks::{evicts_rows, sink_nodes, table_sinks};
use crate::run::{Rebuild, topics};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Result};
use wellhead_streams_engine::dead_letters::SinkRules;
use wellhead_streams_engine::engine::{Engine, RepartitionMode};
use wellhead_streams_plan::properties::is_final;
use wellhead_streams_plan::{NodeKind, NodeOp, Window};

pub struct Reconciler<'a> {
    deployer: &'a Deployer<'a>,
    observed: &'a ObservedState,
    target: &'a TargetState,
    replayed: &'a BTreeSet<usize>,
    /// The topics to reconcile, each with the sink nodes of its tables.
    sinks: BTreeMap<&'a String, Vec<usize>>,
}

impl<'a> Reconciler<'a> {
    pub fn new(
        deployer: &'a Deployer<'a>,
        observed: &'a ObservedState,
        target: &'a TargetState,
        replayed: &'a BTreeSet<usize>,
    ) -> Reconciler<'a> {
        let (plan, mut sinks) = (&target.plan, BTreeMap::<_, Vec<_>>::new());
        table_sinks(plan).for_each(|(at, sink)| sinks.entry(&sink.topic).or_default().push(at));
        sinks.retain(|topic, nodes| {
            let rebuilt = target.rebuilt_above(nodes);
            if !rebuilt.is_empty() {
                // Results from a part of the input must not replace those from all of it.
                return deployer.config.rebuild != Rebuild::Partial
                    || rebuilt.iter().all(|store| target.is_seeded(store))
                    || deployer.is_pipeline() && !observed.recorded.sinks.contains_key(*topic)
                    || nodes.iter().all(|at| deployer.mirrors_state(plan, *at));
            }
            target.outdated_sinks.contains(*topic)
        });
        sinks.retain(|_, _| observed.has_state());
        Reconciler { deployer, observed, target, replayed, sinks }
    }

    /// The topics whose result is the output of the replay.
    pub fn replayed_topics(&self) -> BTreeSet<&'a str> {
        let plan = self.target.replay_plan();
        let is_replayed = |sink: &usize| {
            let above = plan.ancestors([*sink]);
            (self.target.replays_all || !self.target.rebuilt_above(&[*sink]).is_empty())
                && plan.sources().all(|(at, _)| !above.contains(&at) || self.replayed.contains(&at))
        };
        let topics = self.sinks.iter().filter(|(_, nodes)| nodes.iter().all(is_replayed));
        topics.map(|(topic, _)| topic.as_str()).collect_btree()
    }

    /// Adds a tombstone for each key of state that has missed changes of a table. They identify
    /// the rows that an earlier release wrote without a tag. The new result overwrites the others.
    pub fn add_former_keys(&self, result: &mut SinkRows) -> Result<()> {
        let Reconciler { observed, target, .. } = self;
        let edited = target.edited_sinks(observed);
        for (topic, nodes) in &self.sinks {
            if !target.outdated_sinks.contains(*topic)
                || target.replays_all
                || edited.contains(*topic)
                || !self.replayed_topics().contains(topic.as_str())
                || !self.has_all_input(topic, nodes)
            {
                continue;
            }
            self.scan_state(&observed.recorded, &observed.committed, nodes, &mut |mut row| {
                row.value = None;
                result.put(row)
            })?;
        }
        Ok(())
    }

    /// Returns the records to write. `result` has the replay's output, and `offsets` are those
    /// that the new generation will commit.
    pub fn changes(
        &self,
        engine: &Engine,
        mut result: SinkRows,
        offsets: &CommittedOffsets,
    ) -> Result<SinkRows> {
        let Deployer { connection, config, .. } = self.deployer;
        let names = self.sinks.keys().map(|topic| (*topic).clone()).collect_btree();
        let ids = topics::ids(connection.cluster, names)?;
        let writers = writer_ids(&self.target.plan, &config.application, &ids);
        let mut out = SinkRows::new(engine);
        for (&topic, nodes) in &self.sinks {
            let Some(changes) = self.complete_result(topic, nodes, &mut result, offsets)? else {
                continue;
            };
            let diff = SinkDiff {
                topic,
                result: &result,
                contents: None,
                changes,
                writer_id: writers.get(topic).map(String::as_bytes),
                is_exclusive: config.has_exclusive_sinks(),
            };
            let contents = self.read_sink(engine, topic)?;
            let kept = SinkDiff { contents: contents.as_ref(), ..diff }.collect(&mut out)?;
            self.report_kept(topic, kept, changes);
        }
        engine.check_state().map(|()| out)
    }

    /// Adds the rows of tables that were not replayed. None: the sink stays as it is.
    fn complete_result(
        &self,
        topic: &String,
        nodes: &[usize],
        result: &mut SinkRows,
        offsets: &CommittedOffsets,
    ) -> Result<Option<Changes>> {
        let (target, plan) = (self.target, &self.target.plan);
        let evicts = nodes.iter().any(|at| evicts_rows(plan, plan.sink_input(*at)));
        let (rebuilt, is_outdated) =
            (target.rebuilt_above(nodes), target.outdated_sinks.contains(topic));
        // A replay may decide differently which rows are late, but closed windows are final.
        if evicts && !is_outdated && rebuilt.iter().all(|store| target.recovered.contains(*store)) {
            if target.has_rows_in_flight
                && !nodes.iter().all(|at| is_final(&plan.nodes, plan.sink_input(*at)))
            {
                let open_from_ms =
                    rebuilt.iter().filter_map(|store| self.open_from_ms(store)).min();
                return Ok(Some(Changes::UpsertFrom(open_from_ms.unwrap_or(i64::MIN))));
            }
            let closes_windows = rebuilt.iter().any(|store| self.has_advanced(store, offsets));
            return Ok(closes_windows.then_some(Changes::Insert));
        }
        let has_all_rows = self.replayed_topics().contains(topic.as_str())
            || self.scan_state(&target.manifest, offsets, nodes, &mut |r| result.put_latest(r))?
                && !evicts;
        if target.manifest.partial_state.get(topic) == Some(&PartialState::Values)
            && target.edited_sinks(self.observed).contains(topic)
        {
            return Ok(Some(Changes::Preserve));
        }
        let has_events = sink_nodes(plan).any(|(at, s)| s.topic == *topic && !nodes.contains(&at));
        let is_complete = has_all_rows && !has_events && self.has_all_input(topic, nodes);
        Ok(Some(if is_complete { Changes::Replace } else { Changes::Upsert }))
    }

    /// Whether a rebuilt store has a later stream time than at its last commit.
    fn has_advanced(&self, store: &str, offsets: &CommittedOffsets) -> bool {
        let application = &self.deployer.config.application;
        let changelog = self.target.manifest.options(application).changelog_topic(store);
        offsets.values().filter(|o| *o.topic == changelog).any(|o| {
            let old = self.observed.store_checkpoint(application, store, o.partition);
            checkpoint(o).get("time") > old.get("time")
        })
    }

    /// An event time before which all windows of a store were closed at its last commit.
    fn open_from_ms(&self, store: &str) -> Option<i64> {
        let Reconciler { deployer, observed, target, .. } = self;
        let node = &target.plan.nodes[store_node(&target.plan, store)];
        let NodeKind::Plan(NodeOp::Aggregate(aggregate)) = &node.kind else { return None };
        let (size_ms, advance_ms) = match aggregate.window? {
            Window::Sliding { size_ms: ms } | Window::Session { gap_ms: ms } => {
                (ms.saturating_add(1), 1)
            }
            window => window.grid()?,
        };
        let times = (0..target.manifest.stores[store].spread.partitions).map(|partition| {
            let commit = observed.store_checkpoint(&deployer.config.application, store, partition);
            commit.get("time")
        });
        let closed_ms =
            times.flatten().min()?.saturating_sub(aggregate.grace_ms).saturating_sub(size_ms);
        Some(closed_ms.saturating_add(advance_ms - closed_ms.rem_euclid(advance_ms)))
    }

    /// Whether the state covers all input of the sink's rows.
    fn has_all_input(&self, topic: &str, nodes: &[usize]) -> bool {
        let (plan, rewound) = (&self.target.plan, self.target.rewound(self.observed));
        let above = plan.ancestors(nodes.iter().copied());
        !self.target.manifest.partial_state.contains_key(topic)
            && !plan.sources().any(|(at, s)| above.contains(&at) && rewound.contains(&s.topic))
    }

    /// Restores a generation's state, and visits the rows that it has for these sinks. Returns
    /// false if some could not be listed.
    fn scan_state(
        &self,
        manifest: &Manifest,
        offsets: &CommittedOffsets,
        nodes: &[usize],
        each: &mut dyn FnMut(SinkRow<'_>) -> Result<()>,
    ) -> Result<bool> {
        let plan = &self.target.plan;
        let (mut engine, mut is_complete) = self.restore(manifest, offsets, nodes)?;
        for &at in nodes {
            for partition in 0..engine.partitions()[plan.nodes[at].subtopology] {
                // The state of final results has open windows, which must not be emitted.
                is_complete &= !is_final(&plan.nodes, plan.sink_input(at))
                    && engine.scan_sink(at, partition, &mut |batch| {
                        (0..batch.len()).try_for_each(|i| each(SinkRow::of(batch, i)))
                    })?;
            }
        }
        Ok(is_complete)
    }

    /// Restores the stores above `nodes` that have the target's layout. Also returns whether
    /// their changelogs are intact.
    pub fn restore(
        &self,
        manifest: &Manifest,
        offsets: &CommittedOffsets,
        nodes: &[usize],
    ) -> Result<(Engine, bool)> {
        let Reconciler { deployer, observed, target, .. } = self;
        let (connection, application) = (deployer.connection, &deployer.config.application);
        let (mut plan, mut options) = (target.plan.clone(), deployer.options(manifest));
        let tables = SourceTable::all(&plan, manifest, application, &observed.counts);
        tables.iter().for_each(|table| table.attach(&mut plan, &mut options));
        let (functions, mode) = (deployer.functions.clone(), RepartitionMode::Local);
        let mut engine =
            Engine::new(Arc::new(plan), functions, options.clone(), &observed.counts, mode)?;
        engine.open_all()?;
        let (above, existing) =
            (target.plan.ancestors(nodes.iter().copied()), topics::existing(connection.cluster)?);
        let mut stores = StoreToRestore::all(&engine, &options, &tables, &mut engine.tasks());
        stores.retain_mut(|store| {
            store.locate(&engine, offsets);
            let [found, wanted] = [manifest, &target.manifest].map(|manifest| {
                let mut layout = manifest.stores.get(&store.spec.name)?.layout.clone();
                // It does not change the encoding.
                layout.null_group = false;
                Some(layout)
            });
            // A changelog that this conversion has created may not be in the metadata yet.
            let exists = existing.get(&*store.topic).is_some_and(|n| store.task.partition < *n)
                || !observed.committed.contains_key(&store.changelog());
            above.contains(&store_node(&target.plan, &store.spec.name))
                && found == wanted
                && store.committed > Some(0)
                && exists
        });
        let restorer =
            StateRestorer { connection, application, state_dir: None, topic_ids: &BTreeMap::new() };
        let outcome = restorer.run(&mut engine, &stores)?;
        Ok((engine, outcome.compacted.is_empty() && !outcome.is_trimmed))
    }

    fn read_sink(&self, engine: &Engine, topic: &String) -> Result<Option<SinkRows>> {
        let mut contents = SinkRows::new(engine);
        let rules = SinkRules::by_topic(&self.target.plan).remove(topic).unwrap_or_default();
        match contents.read(self.deployer.connection, topic, rules.is_single_row) {
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => {
                tracing::warn!(
                    "{}: {topic} may keep rows that its table no longer has. Allow READ on it",
                    self.deployer.config.application
                );
                Ok(None)
            }
            read => read.map(|()| Some(contents)),
        }
    }

    fn report_kept(&self, topic: &str, rows: u64, changes: Changes) {
        let application = &self.deployer.config.application;
        if rows > 0 && changes == Changes::Replace {
            tracing::warn!(
                "{application}: {topic} keeps {rows} rows of an unknown writer that its table does \
                 not have. If nothing else writes to it, start with sink.exclusive=true"
            );
        } else if rows > 0 {
            tracing::warn!(
                "{application}: {topic} keeps {rows} rows, such as closed windows, that could not \
                 be computed again. To replace them, delete the topic and run `wellhead streams \
                 reset {application}`"
            );
        }
    }
}
