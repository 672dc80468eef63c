//! Answers interactive queries from the tasks of this process. It never waits: the response names
//! the partitions that it lacks, and `lookup` asks another process or asks again.

use super::phase::Phase;
use super::replicas::REFRESH_INTERVAL_MS;
use super::{Worker, WorkerState};
use crate::run::WorkerRequest;
use crate::run::lookup::{Ownership, PartialRows, Scope};
use std::time::Duration;
use wellhead_base::Result;
use wellhead_streams_engine::engine::TaskId;
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_plan::Kind;

/// A standby answers if it has everything that was committed this long before the query.
const STALENESS_MAX_MS: i64 = 2 * REFRESH_INTERVAL_MS;
const WAIT_SLICE: Duration = Duration::from_micros(250);

impl Worker {
    pub fn find(
        &self,
        r: &mut WorkerState,
        node: usize,
        keys: &Keys,
        scope: Scope,
    ) -> Result<PartialRows> {
        let table = self.cx.plan.of_plan.get(node).map(|at| &self.cx.plan.nodes[*at]);
        let Some(table) = table.filter(|table| table.shape == Kind::Table) else {
            return r.active.engine.find(node, keys).map(PartialRows::complete);
        };

        let task =
            |partition: &i32| TaskId { subtopology: table.subtopology, partition: *partition };
        let now = self.cx.clock.mono_ms();
        let (rows, mut missing) = match scope {
            Scope::Local => (
                r.active.engine.find(node, keys)?,
                (0..r.active.engine.partitions()[table.subtopology]).collect(),
            ),
            Scope::Active(partitions) => {
                (r.active.engine.find_in(node, keys, |p| partitions.contains(&p))?, partitions)
            }
            Scope::Standby { partitions, waited_ms } => {
                let tasks = partitions.iter().map(task).collect();
                let as_of_ms =
                    (now - waited_ms - STALENESS_MAX_MS).max(r.catch_ups.caught_up_ms() + 1);
                if let Some(standbys) =
                    r.replicas.prepare_query(&self.cx, &mut r.active, &tasks, as_of_ms)?
                {
                    let rows = standbys.with_globals_of(&mut r.active.engine, |engine| {
                        engine.find_in(node, keys, |p| partitions.contains(&p))
                    });
                    return rows.map(PartialRows::complete);
                }
                let rows = r.active.engine.find_in(node, keys, |_| false)?;
                return Ok(PartialRows { missing: partitions, ..PartialRows::complete(rows) });
            }
        };

        missing.retain(|p| !r.active.engine.has_task(task(p)));
        let replicated =
            missing.iter().copied().filter(|p| r.replicas.is_caught_up(task(p), now)).collect();
        let ownership = match r.active.engine.tasks().next() {
            Some(_) => Ownership::Tasks,
            None if *r.active.assignment.phase() == Phase::Idle => Ownership::Idle,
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
        while self.requests.expects_queries(self.cx.clock.mono_ms()) && !is_done(r, WAIT_SLICE) {
            for request in self.requests.take_queries() {
                if let WorkerRequest::Find(node, keys, scope, reply) = request {
                    let _ = reply.send(self.find(r, node, &keys, scope));
                }
            }
        }
    }

    /// Reports a changed assignment to the assignor and to the query router.
    pub(super) fn publish_ownership(&self, r: &WorkerState) {
        r.replicas.report_state(&self.cx, &r.active);
        if let Some(peers) = &self.peers {
            // With standbys, the owner of all partitions also serves the members that warm up.
            let shared = r.replicas.assignor().is_some() || !r.active.assignment.is_whole();
            peers.set_owned(
                r.active.assignment.iter().filter(|_| shared).map(|tp| tp.partition).collect(),
            );
        }
    }
}
