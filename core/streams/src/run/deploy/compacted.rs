//! Rebuilds the stores whose committed state compaction or retention may have destroyed.
//!
//! That happens if an unfinished commit is compacted before the restart, or if retention deletes
//! open windows that no snapshot has. A table without its own changelog, as after an edit of its
//! columns, is restored from its source. If compaction has passed the commit there, or a recreated
//! source needs a repartition, the stores computed from tables alone are rebuilt, and the others
//! get a warning.

use super::target::{ObservedState, TargetState, compacted_reason};
use super::{Deployer, history_sources};
use crate::run::commit_log::RECREATED;
use crate::run::commit_metadata::{CONVERTED, consumed};
use crate::run::compaction::COMPACTION_LAG_MS;
use crate::run::manifest::{checkpoint, stall_ms};
use crate::run::ranges::{OffsetRanges, partitions_of};
use crate::run::source_table::{SYNCED, SourceTable};
use crate::run::{Rebuild, snapshot};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_plan::SourceKind;

impl Deployer<'_> {
    pub(super) fn check_compaction(
        &self,
        observed: &ObservedState,
        target: &mut TargetState,
    ) -> Result<()> {
        let (application, planned) = (&self.config.application, target.rebuilds.len());
        let partitions =
            |topic: &str| partitions_of(topic, observed.topics.get(topic).copied().unwrap_or(0));
        let old = observed.recorded.options(application);
        for store in target.migrations.keys().cloned().collect::<Vec<_>>() {
            let topic = old.changelog_topic(target.migrations[&store].from());
            if !self.are_intact(observed, partitions(&topic).collect(), true)? {
                target.recover(&store, &compacted_reason(&topic));
            }
        }
        self.check_open_windows(observed, target)?;
        self.check_trimmed_changelogs(observed, target)?;
        if target.rebuilds.len() > planned {
            target.include_related(observed);
        }

        self.check_source_tables(observed, target)
    }

    /// Recomputes what depends on a table whose committed rows cannot be restored.
    pub(super) fn check_source_tables(
        &self,
        observed: &ObservedState,
        target: &mut TargetState,
    ) -> Result<()> {
        let (application, replayed) = (&self.config.application, target.replayed());
        let partitions = |topic: &str| partitions_of(topic, observed.counts[topic]);
        let logged =
            SourceTable::all(&target.plan, &target.manifest, application, &observed.counts);
        let sources = target.plan.sources().filter(|(_, s)| s.kind == SourceKind::Table);

        for (at, topic) in sources.map(|(at, s)| (at, s.topic.clone())).collect::<Vec<_>>() {
            let mut stores = target.downstream_stores(std::slice::from_ref(&topic));
            stores.retain(|store| !target.rebuilds.contains_key(store));
            let (table, is_replayed) =
                (logged.iter().find(|t| *t.source == topic), target.replayed().contains(&at));
            let from_source = partitions(&topic).filter(|tp| {
                let is_unchecked = observed.committed.get(tp).is_some_and(|o| {
                    !observed.is_foreign(o) && checkpoint(o).get(CONVERTED).is_none()
                });
                is_replayed
                    || is_unchecked && table.is_some_and(|t| !observed.logs(t, tp.partition))
            });
            let from_source: Vec<_> = from_source.collect();

            // Only a table that is restored from its own changelog retracts a deleted topic's rows.
            let is_recreated = partitions(&topic).any(|tp| {
                let commit = observed.committed.get(&tp).map_or_default(checkpoint);
                commit.get(RECREATED).is_some()
                    && commit.get(CONVERTED) != Some(1)
                    && (is_replayed || table.is_none_or(|t| !observed.logs(t, tp.partition)))
            });
            let reason = if is_recreated {
                format!("{topic} was deleted and created again")
            } else if !target.rebuilds_table(at) && self.has_missed_tombstones(observed, &topic)? {
                format!("tombstones of {topic} may have expired before they were read")
            } else if stores.is_empty() && target.downstream_sinks(&topic).is_empty()
                || from_source.is_empty()
                // Running members of an earlier release keep up with the source.
                || !self.connection.cluster.members(application)?.is_empty()
                || self.are_intact(observed, from_source, false)?
            {
                continue;
            } else {
                compacted_reason(&topic)
            };

            if self.may_recompute() {
                target.recompute_from_table(&topic, &reason);
            }
            for store in stores.iter().filter(|store| !target.rebuilds.contains_key(*store)) {
                tracing::warn!(
                    "{application}: the store {store} may miss changes, because {reason}. \
                     `wellhead streams reset {application}` computes it again"
                );
            }
        }

        // A rebuilt join replays its other table too.
        if target.replayed() == replayed {
            Ok(())
        } else {
            self.check_source_tables(observed, target)
        }
    }

    fn may_recompute(&self) -> bool {
        self.commits.borrow().is_writable() && self.config.rebuild != Rebuild::Never
    }

    /// Whether a replayed table may lack rows that a continuing store has seen, because the cleaner
    /// ran after `check_compaction`. The next attempt rebuilds that store too.
    pub(super) fn was_compacted_during_replay(
        &self,
        observed: &ObservedState,
        target: &TargetState,
    ) -> Result<bool> {
        let (plan, replayed) = (&target.plan, target.replayed());
        let continues = |store: &String| {
            !target.rebuilds.contains_key(store) && history_sources(plan, store).next().is_none()
        };
        let tables = plan.sources().filter(|(at, source)| {
            source.kind == SourceKind::Table
                && replayed.contains(at)
                && target
                    .downstream_stores(std::slice::from_ref(&source.topic))
                    .iter()
                    .any(continues)
        });
        let partitions =
            tables.flat_map(|(_, s)| partitions_of(&s.topic, observed.counts[&s.topic]));
        Ok(self.may_recompute() && !self.are_intact(observed, partitions.collect(), false)?)
    }

    /// What follows these ranges of tables, where it may have replaced records before their read.
    pub(super) fn superseding_tails(&self, read: &OffsetRanges) -> Result<OffsetRanges> {
        let mut tails = OffsetRanges::new();
        for (tp, extent) in self.connection.extents(read.keys().cloned())? {
            let (start, boundary) = (read[&tp].start.max(extent.start), read[&tp].end);
            if !self.connection.is_prefix_intact(&tp, start..extent.end, boundary, false)? {
                tails.insert(tp, boundary..extent.end);
            }
        }
        Ok(tails)
    }

    /// Whether a repartitioned source table needs a rebuild, which must not lose expired rows.
    fn has_missed_tombstones(&self, observed: &ObservedState, topic: &str) -> Result<bool> {
        if !observed.recorded.sources.get(topic).is_some_and(|source| source.repartitioned) {
            return Ok(false);
        }
        let (connection, mut has_missed) = (self.connection, false);
        for (tp, extent) in connection.extents(partitions_of(topic, observed.counts[topic]))? {
            let Some(commit) = observed.committed.get(&tp) else { continue };
            if extent.start > consumed(commit).start {
                return Ok(false);
            }
            if let Some(synced_ms) = checkpoint(commit).get(SYNCED).filter(|_| !has_missed) {
                has_missed = connection.may_lack_tombstones(&tp, commit.offset, synced_ms)?;
            }
        }
        Ok(has_missed && self.is_alone()?)
    }

    /// Finds changelogs that have lost committed records to a deletion or a truncation.
    fn check_trimmed_changelogs(
        &self,
        observed: &ObservedState,
        target: &mut TargetState,
    ) -> Result<()> {
        let options = observed.recorded.options(&self.config.application);
        let mut stores = BTreeMap::new();
        for store in target.plan.nodes.iter().filter_map(|n| n.store.as_ref()) {
            let old = target.migrations.get(&store.name).map_or(&*store.name, |m| m.from());
            if observed.recorded.stores.contains_key(old)
                && !target.rebuilds.contains_key(&store.name)
            {
                stores.insert(options.changelog_topic(old), store.clone());
            }
        }
        let written = observed.committed.values().filter(|o| {
            o.offset > 0
                && stores.contains_key(&*o.topic)
                && observed.topics.get(&*o.topic).is_some_and(|count| o.partition < *count)
        });
        for (tp, extent) in self.connection.log_extents(written.map(TopicPartitionOffset::tp))? {
            let store = &stores[&*tp.topic];
            let is_trimmed = extent.start > 0 && store.retention_ms.is_none();
            if (is_trimmed || extent.end < observed.committed[&tp].offset)
                && self.can_recover(observed, target, &store.name)?
                && self.is_alone()?
            {
                target.recover(&store.name, &format!("its changelog {tp} has lost records"));
            }
        }
        Ok(())
    }

    fn can_recover(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        store: &str,
    ) -> Result<bool> {
        Ok(self.config.rebuild != Rebuild::Never
            && observed.active.is_some()
            && self.missing_history(observed, &target.plan, store)?.is_none())
    }

    /// Retention deletes open windows while no process renews them.
    fn check_open_windows(&self, observed: &ObservedState, target: &mut TargetState) -> Result<()> {
        let (connection, application) = (self.connection, &self.config.application);
        let options = observed.recorded.options(application);
        for store in target.plan.nodes.iter().filter_map(|n| n.store.clone()).collect::<Vec<_>>() {
            let old = target.migrations.get(&store.name).map_or(&*store.name, |m| m.from());
            let topic = options.changelog_topic(old);
            let Some((needed_ms, &count)) = store.retention_ms.zip(observed.topics.get(&topic))
            else {
                continue;
            };

            let retention_ms = connection.cleanup_policy(&topic)?.retention_ms;
            let margin_ms = retention_ms.map_or(COMPACTION_LAG_MS, |ms| ms - needed_ms);
            let has_snapshot = |partition, offset| {
                let dir = self.config.state_dir.as_ref().filter(|_| target.migrations.is_empty());
                let path = dir.map(|dir| snapshot::path(dir, application, old, partition));
                let found = path.and_then(|path| snapshot::read(&path).ok()?);
                found.is_some_and(|s| s.header.topic == topic && s.header.offset == offset)
            };
            let stalled = partitions_of(&topic, count).filter(|tp| {
                observed.committed.get(tp).is_some_and(|o| {
                    stall_ms(o, connection.clock.wall_ms()) > Some(margin_ms)
                        && !has_snapshot(o.partition, o.offset)
                })
            });
            if target.rebuilds.contains_key(&store.name)
                || connection.log_extents(stalled)?.values().all(|extent| extent.start == 0)
                || !self.is_alone()?
            {
                continue;
            }

            let reason = format!("the retention of {topic} may have deleted open windows");
            if self.can_recover(observed, target, &store.name)? {
                target.recover(&store.name, &reason);
            } else {
                tracing::warn!(
                    "{application}: {reason}, and they cannot be rebuilt. Set state.dir, or raise \
                     that topic's retention.ms above the time between two runs"
                );
            }
        }
        Ok(())
    }

    fn are_intact(
        &self,
        observed: &ObservedState,
        partitions: Vec<TopicPartition>,
        is_changelog: bool,
    ) -> Result<bool> {
        for (tp, extent) in self.connection.log_extents(partitions)? {
            let boundary = observed.committed.get(&tp).map_or(0, |o| o.offset);
            if !self.connection.is_prefix_intact(&tp, extent, boundary, is_changelog)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
