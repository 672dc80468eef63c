//! Interactive queries and `catch_up` on a member without partitions.
//!
//! Such a member restores the group's committed state into a second engine, which never processes
//! input. The first query creates this standby copy, and later queries refresh it.

use super::{Worker, WorkerState};
use crate::chunk::Chunk;
use crate::engine::{Engine, RepartitionMode, TaskId};
use crate::keys::Keys;
use crate::plan::Kind;
use crate::run::restore::{StateRestorer, StoreToRestore};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;

/// The minimum time between fetches of the group's offsets.
const REFRESH_INTERVAL_MS: i64 = 100;

pub struct StandbyState {
    engine: Engine,
    /// The committed offset up to which each changelog was restored.
    read: BTreeMap<TopicPartition, i64>,
    refreshed_ms: i64,
}

impl Worker {
    /// Queries the local tasks or, on an idle member, the committed state of all tasks.
    pub fn find(&self, r: &mut WorkerState, node: usize, keys: &Keys) -> Result<Chunk> {
        let of_tasks =
            self.plan.of_plan.get(node).is_some_and(|at| self.plan.nodes[*at].shape == Kind::Table);
        if !r.is_idle_member || !of_tasks {
            let rows = r.engine.find(node, keys)?;
            let partial = of_tasks && !r.assigned.is_empty() && r.assigned != r.all_partitions;
            if partial
                && rows.is_empty()
                && !std::mem::replace(&mut r.warned_of_partial_table, true)
            {
                tracing::warn!(
                    "{}: a query found no row, but this process holds only some of the \
                     table's partitions. Query each process, or read the table's sink topic",
                    self.config.application
                );
            }
            return Ok(rows);
        }
        let mut o = match r.standby.take() {
            Some(o) => o,
            None => {
                let (plan, functions, options) =
                    (self.plan.clone(), self.functions.clone(), self.options.clone());
                let engine = Engine::new(
                    plan,
                    functions,
                    options,
                    &r.deployment.counts,
                    RepartitionMode::Topics,
                )?;
                StandbyState { engine, read: BTreeMap::new(), refreshed_ms: i64::MIN }
            }
        };
        if self.clock.mono_ms().saturating_sub(o.refreshed_ms) >= REFRESH_INTERVAL_MS {
            self.refresh_standby(r, &mut o)?;
        }
        let found = o.engine.find(node, keys);
        r.standby = Some(o);
        found
    }

    /// Restores every task whose committed changelog offsets have changed.
    fn refresh_standby(&self, r: &WorkerState, o: &mut StandbyState) -> Result<()> {
        let all = o.engine.partitions().iter().enumerate();
        let tasks: Vec<TaskId> = all
            .flat_map(|(subtopology, n)| {
                (0..*n).map(move |partition| TaskId { subtopology, partition })
            })
            .collect();
        let mut stores = self.stores_to_restore(&o.engine, &tasks);
        let committed = self.connection().group_offsets(&self.config.application)?;
        Self::locate_stores(r, &mut stores, &committed);
        let is = |w: &StoreToRestore| committed.get(&w.changelog()).map_or(-1, |c| c.offset);
        let same = |id: &TaskId| {
            stores
                .iter()
                .filter(|w| w.task == *id)
                .all(|w| o.read.get(&w.changelog()) == Some(&is(w)))
        };
        let mut changed: Vec<TaskId> = tasks.iter().filter(|id| !same(id)).copied().collect();
        changed.sort_unstable();
        o.read = stores.iter().map(|w| (w.changelog(), is(w))).collect();
        for id in &changed {
            o.engine.close(*id);
        }
        tasks.iter().try_for_each(|id| o.engine.open(*id))?;
        stores.retain(|w| changed.binary_search(&w.task).is_ok());
        let restore = StateRestorer {
            state_dir: None,
            repair_uncommitted: false,
            ..self.restorer(&r.topic_ids)
        };
        let read = restore.run(&mut o.engine, &stores);
        if read.is_err() {
            o.read.clear();
        }
        o.refreshed_ms = self.clock.mono_ms();
        read.map(drop)
    }

    /// Replies to the `catch_up` calls whose end offsets the group has committed.
    pub(super) fn complete_idle_catch_ups(&mut self, r: &mut WorkerState) -> Result<()> {
        let now = self.clock.mono_ms();
        if now - r.offsets_fetched_ms < REFRESH_INTERVAL_MS {
            return Ok(());
        }
        r.offsets_fetched_ms = now;
        let all: Vec<TopicPartition> = r.all_partitions.iter().cloned().collect();
        if r.catch_up_waiters.iter().any(|b| b.ends.is_none()) {
            let found = self.end_offsets(&all)?;
            r.catch_up_waiters
                .iter_mut()
                .filter(|b| b.ends.is_none())
                .for_each(|b| b.ends = Some(found.clone()));
        }
        let starts = self.cluster.list_offsets(&all, OffsetSpec::Earliest, true)?;
        let mut reached: BTreeMap<TopicPartition, i64> = all.iter().cloned().zip(starts).collect();
        for o in self.cluster.group_offsets(&self.config.application)? {
            reached.entry(o.tp()).and_modify(|at| *at = o.offset.max(*at));
        }
        let mut waits = Vec::new();
        for b in std::mem::take(&mut r.catch_up_waiters) {
            if b.ends.iter().flatten().any(|(tp, end)| reached.get(tp).is_some_and(|at| at < end)) {
                waits.push(b);
            } else {
                r.standby.iter_mut().for_each(|o| o.refreshed_ms = i64::MIN);
                let _ = b.reply.send(Ok(()));
            }
        }
        r.catch_up_waiters = waits;
        Ok(())
    }
}
