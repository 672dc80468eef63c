//! Backpressure for the state of a node's queries.
//!
//! The scheduler takes queries away from a node that they have outgrown, but only after the next
//! heartbeat. Until then, many queries with a backlog could fill their overcommitted budgets at
//! once. So a growing store waits while the running queries exceed the node's capacity. The
//! scheduler applies the same measure, and thereby ends the wait.

use super::memory::MemoryLimit;
use crate::catalog::ObjectId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_streams::run::Supervision;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The queries that occupy memory, including those that are stopping.
pub struct RunningQueries {
    limit: MemoryLimit,
    runs: Mutex<BTreeMap<ObjectId, Run>>,
}

struct Run {
    budget_bytes: u64,
    supervision: Arc<Supervision>,
    is_stopping: bool,
    is_waiting: bool,
}

/// A query counts as running until this is dropped.
pub struct Registration {
    queries: Arc<RunningQueries>,
    id: ObjectId,
}

impl RunningQueries {
    pub fn new(limit: MemoryLimit) -> Arc<RunningQueries> {
        Arc::new(RunningQueries { limit, runs: Mutex::default() })
    }

    pub fn register(
        self: &Arc<Self>,
        id: ObjectId,
        budget_bytes: u64,
        supervision: Arc<Supervision>,
    ) -> Registration {
        let run = Run { budget_bytes, supervision, is_stopping: false, is_waiting: false };
        self.runs.lock().insert(id, run);
        Registration { queries: self.clone(), id }
    }

    /// Records the size of a query's state, and waits until it may grow further.
    pub fn await_room(&self, id: ObjectId, state_bytes: usize) -> Result<()> {
        while !self.has_room(id, state_bytes)? {
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Fails for a query that would have to wait although it is stopping.
    fn has_room(&self, id: ObjectId, state_bytes: usize) -> Result<bool> {
        let mut runs = self.runs.lock();
        runs.get(&id).inspect(|run| run.supervision.memory_bytes.store(state_bytes, Relaxed));

        let usage =
            |run: &Run| (run.budget_bytes, run.supervision.memory_bytes.load(Relaxed) as u64);
        let queries: Vec<_> = runs.values().map(usage).collect();
        let budgets = queries.iter().map(|(budget, _)| *budget).fold(0, u64::saturating_add);
        let has_room = budgets <= self.limit.capacity_bytes(&queries);
        if let Some(run) = runs.get_mut(&id) {
            run.is_waiting = !has_room;
        }

        if !has_room && runs.get(&id).is_none_or(|run| run.is_stopping) {
            let text = "the query was stopped while it waited for its node's memory";
            return Err(Error::new(Code::STATE, text));
        }
        Ok(has_room)
    }
}

impl Registration {
    /// Whether the query's state waits for room.
    pub fn is_waiting(&self) -> bool {
        self.queries.runs.lock().get(&self.id).is_some_and(|run| run.is_waiting)
    }

    /// Ends the query's wait for memory with an error.
    pub fn begin_stop(&self) {
        if let Some(run) = self.queries.runs.lock().get_mut(&self.id) {
            run.is_stopping = true;
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.queries.runs.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_streams::run::{DiskGuard, DiskWrite};

    const MIB: usize = 1 << 20;

    struct UnlimitedDisk;

    impl DiskGuard for UnlimitedDisk {
        fn admit(&self, _: DiskWrite, _: u64) -> Result<()> {
            Ok(())
        }
    }

    #[test]
    fn state_waits_from_the_capacity_on_until_a_query_has_stopped() {
        let queries = RunningQueries::new(MemoryLimit::Overcommitted(128 << 20));
        let register = |id| {
            let supervision = Supervision::new("q", false, Arc::new(UnlimitedDisk));
            queries.register(ObjectId(id), 64 << 20, Arc::new(supervision))
        };
        let [first, second, _third] = [1, 2, 3].map(register);
        let has_room = |id, mib| queries.has_room(ObjectId(id), mib * MIB);

        // Each counts with twice its state, and 4 MiB for buffers.
        assert_eq!([has_room(1, 20), has_room(2, 20), has_room(3, 18)], [const { Ok(true) }; 3]);
        assert_eq!([has_room(3, 19), has_room(1, 20)], [Ok(false), Ok(false)]);
        assert_eq!([first.is_waiting(), second.is_waiting()], [true, false]);

        second.begin_stop();
        assert_eq!(has_room(2, 20).unwrap_err().code, Code::STATE);
        assert_eq!(has_room(1, 20), Ok(false));
        drop(second);
        assert_eq!([has_room(1, 64), has_room(3, 64)], [Ok(true), Ok(true)]);
        assert!(!first.is_waiting());
    }
}
