//! Answers interactive queries from the tasks of this process. It never waits: the response names
//! the partitions that it lacks, and `lookup` asks another process or asks again.

use super::phase::Phase;
use super::replicas::REFRESH_INTERVAL_MS;
use super::{Worker, WorkerState};
use crate::run::WorkerRequest;
use crate::run::lookup::{Ownership, PartialRows, Scope};
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_streams_engine::engine::TaskId;
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_plan::Kind;

/// A standby answers if it has everything that was committed this long before the query.
const STALENESS_MAX_MS: i64 = 2 * REFRESH_INTERVAL_MS;
/// Up to this long after a query, a commit waits in slices and serves queries between them.
const RECENT_QUERY_MS: i64 = 2_000;
const WAIT_SLICE: Duration = Duration::from_micros(250);

impl Worker {
    pub fn find(
        &self,
        r: &mut WorkerState,
        node: usize,
        keys: &Keys,
        scope: Scope,
    ) -> Result<PartialRows> {
        let table = self.plan.of_plan.get(node).map(|at| &self.plan.nodes[*at]);
        let Some(table) = table.filter(|table| table.shape == Kind::Table) else {
            return r.engine.find(node, keys).map(PartialRows::complete);
        };
        let task =
            |partition: &i32| TaskId { subtopology: table.subtopology, partition: *partition };
        let now = self.clock.mono_ms();
        let (rows, mut missing) = match scope {
            Scope::Local => (
                r.engine.find(node, keys)?,
                (0..r.engine.partitions()[table.subtopology]).collect(),
            ),
            Scope::Active(partitions) => {
                (r.engine.find_in(node, keys, |p| partitions.contains(&p))?, partitions)
            }
            Scope::Standby { partitions, waited_ms } => {
                let tasks = partitions.iter().map(task).collect();
                let as_of_ms = (now - waited_ms - STALENESS_MAX_MS).max(r.caught_up_ms + 1);
                let ready = self.prepare_standbys(r, &tasks, as_of_ms)?;
                if let Some(standbys) = r.replicas.tasks.as_mut().filter(|_| ready) {
                    let rows = standbys.engine.with_globals_of(&mut r.engine, |engine| {
                        engine.find_in(node, keys, |p| partitions.contains(&p))
                    });
                    return rows.map(PartialRows::complete);
                }
                let rows = r.engine.find_in(node, keys, |_| false)?;
                return Ok(PartialRows { missing: partitions, ..PartialRows::complete(rows) });
            }
        };
        missing.retain(|p| !r.engine.has_task(task(p)));
        let replicated =
            missing.iter().copied().filter(|p| r.replicas.is_caught_up(task(p), now)).collect();
        let ownership = match r.engine.tasks().next() {
            Some(_) => Ownership::Tasks,
            None if r.phase == Phase::Idle => Ownership::Idle,
            None => Ownership::Joining,
        };
        Ok(PartialRows { rows, missing, replicated, ownership })
    }

    /// Serves queries while a commit waits for the brokers, which would otherwise set their tail
    /// latency. It may return before `is_done`, which waits for at most the given time.
    pub(super) fn serve_queries_until(
        &mut self,
        r: &mut WorkerState,
        is_done: impl Fn(&WorkerState, Duration) -> bool,
    ) {
        let until_ms = self.queried_ms.map_or(i64::MIN, |ms| ms + RECENT_QUERY_MS);
        while self.clock.mono_ms() < until_ms
            && Some(self.deferred.len()) < self.inbox.capacity()
            && !is_done(r, WAIT_SLICE)
        {
            for request in self.inbox.try_iter().take(self.inbox.len()) {
                match request {
                    WorkerRequest::Find(node, keys, scope, reply) => {
                        let _ = reply.send(self.find(r, node, &keys, scope));
                    }
                    other => self.deferred.push_back(other),
                }
            }
        }
    }

    /// Keeps standbys of these tasks. Returns whether all are at a commit, and not behind the one
    /// that was the latest at `as_of_ms`.
    fn prepare_standbys(
        &self,
        r: &mut WorkerState,
        ids: &BTreeSet<TaskId>,
        as_of_ms: i64,
    ) -> Result<bool> {
        let (state, now) = (&mut r.replicas, self.clock.mono_ms());
        let mut urgent = state.refreshed_ms < as_of_ms;
        for id in ids.iter().filter(|id| !r.engine.has_task(**id)) {
            urgent |= state.queried.insert(*id, now).is_none();
        }
        if state.failure.is_none() {
            state.refresh_due_ms =
                if urgent { now } else { state.refreshed_ms + REFRESH_INTERVAL_MS };
        }
        if urgent {
            self.update_standbys(r);
        }
        r.replicas.failure.clone().map_or(Ok(()), Err)?;
        Ok(r.replicas.tasks.as_ref().is_some_and(|tasks| {
            ids.iter().all(|id| tasks.is_at_commit(*id) && tasks.has_reached(*id, as_of_ms))
        }))
    }

    /// Reports a changed assignment to the assignor and to the query router.
    pub(super) fn publish_ownership(&self, r: &WorkerState) {
        self.report_state(r);
        if let Some(peers) = &self.peers {
            // With standbys, the owner of all partitions also serves the members that warm up.
            let shared = r.replicas.assignor.is_some() || r.assigned != r.all_partitions;
            peers.set_owned(r.assigned.iter().filter(|_| shared).map(|tp| tp.partition).collect());
        }
    }
}
