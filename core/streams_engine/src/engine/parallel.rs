//! Runs the tasks of a step on several threads (`num.stream.threads`).
//!
//! Tasks share no mutable state. Each collects its outputs and repartitioned rows, which the engine
//! then merges in task order. The results are therefore the same for any number of threads, and
//! commits, queries and rebalances happen between steps, where only one thread exists.
//!
//! Under a memory budget the threads divide its batches and steps, and only one at a time exceeds
//! its share (`MemoryPermit`). The size of a batch and the moment of the first spill may then
//! differ from one thread's. Like any division of the input, that affects no final result.
//!
//! The limits on a row stay those of one thread, because they decide what becomes a dead letter. A
//! stored query leases extra threads from its node for one fork, and continues on its own thread if
//! it gets none.
//!
//! Additional threads exist only during a batch, and each needs 2,048 rows. The first thread also
//! polls, decompresses, produces, commits and restores. In a subtopology that calls a user's
//! function or repartitions into itself, only decoding is parallel.

use super::fork_join::{self, ThreadAllowance, ThreadLease};
use super::io::{DecodedBatch, SourceReader};
use super::task::TaskContext;
use super::{Engine, ExecutionPlan, Task, TaskId};
use std::collections::BTreeMap;
use std::mem::{replace, take};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;
use wellhead_expr::limits::{MemoryPermit, ShareScope};

/// Fewer rows take less time than starting a thread. The simulation has small batches.
fn rows_per_thread_min() -> usize {
    crate::test_limits::choose(2048, 2)
}

/// The threads that an engine may use.
pub(super) struct Threads {
    /// It includes the caller's.
    max: usize,
    allowance: Option<Arc<ThreadAllowance>>,
}

impl Threads {
    pub const ONE: Threads = Threads { max: 1, allowance: None };

    fn usable(&self, shared: &ExecutionPlan) -> usize {
        shared.budget.as_ref().map_or(self.max, |budget| self.max.min(budget.threads_max()))
    }

    /// Takes as many threads as pay off for jobs with these numbers of rows.
    fn lease(&self, shared: &ExecutionPlan, jobs: impl Iterator<Item = usize>) -> ThreadLease {
        let mut threads = self.usable(shared);
        if threads > 1 {
            let (count, total, largest) =
                jobs.fold((0, 0, 0), |(n, sum, max), rows| (n + 1, sum + rows, rows.max(max)));
            threads = threads.min(1 + (total - largest) / rows_per_thread_min()).min(count.max(1));
        }
        ThreadLease::take(threads, self.allowance.as_ref())
    }
}

impl Engine {
    /// Sets the maximum number of threads, including the caller's, and where the others come from.
    pub fn set_threads(&mut self, threads: usize, allowance: Option<Arc<ThreadAllowance>>) {
        self.threads = Threads { max: threads, allowance };
    }

    /// How many threads the next step may use.
    pub fn threads(&self) -> usize {
        self.threads.usable(&self.shared)
    }

    /// Decodes batches in parallel, for `feed_decoded`. Each has a topic, a partition and a row
    /// count, and `read` gets its index. The result is None for a batch that is left to `feed`.
    pub fn decode_ahead(
        &mut self,
        batches: &[(&str, i32, usize)],
        read: impl Fn(&mut SourceReader, usize) -> Result<DecodedBatch> + Sync,
    ) -> Vec<Option<Result<DecodedBatch>>> {
        let mut results: Vec<_> = batches.iter().map(|_| None).collect();
        let mut by_task = BTreeMap::<TaskId, Vec<_>>::new();
        for (index, result) in results.iter_mut().enumerate().take_while(|_| self.threads.max > 1) {
            let (topic, partition, _) = batches[index];
            if let Some(id) = self.task_of(topic, partition) {
                by_task.entry(id).or_default().push((
                    index,
                    self.shared.node_by_topic[topic],
                    result,
                ));
            }
        }

        let rows = by_task.values().map(|own| own.iter().map(|(i, ..)| batches[*i].2).sum());
        let lease = self.threads.lease(&self.shared, rows);
        if lease.threads > 1 {
            // A budget can end an UNNEST between two steps, from where it cannot start again.
            let filters =
                self.shared.budget.is_none() || self.feed_records_max(false) == usize::MAX;
            let jobs =
                self.tasks.range_mut(..).filter_map(|(id, t)| Some((t, by_task.remove(id)?)));
            self.shared.rejections.is_speculating.store(true, Relaxed);
            self.shared.fork(lease, jobs.collect(), |(task, own)| {
                for (index, node, result) in own {
                    let Some(reader) = task.readers.get_mut(&node) else { continue };
                    reader.future = None;
                    let Ok(batch) = result.insert(read(reader, index)) else { break };
                    if filters && !task.calls_user_functions {
                        // The batch may never be fed. If it is, an error recurs.
                        let before = take(&mut task.dropped_records);
                        let passed = task.prefilter(&self.shared, node, batch.rows.clone());
                        let dropped = replace(&mut task.dropped_records, before);
                        batch.prefiltered = passed.ok().map(|rows| (rows, dropped));
                    }
                }
            });
            self.shared.rejections.is_speculating.store(false, Relaxed);
        }
        results
    }

    /// Like `with_task` and then `finish` for each of these sorted tasks of one subtopology. `rows`
    /// estimates a task's work.
    pub(super) fn with_tasks<T: Send>(
        &mut self,
        ids: &[TaskId],
        rows: impl Fn(&Task) -> usize,
        act: impl Fn(&mut Task, &mut TaskContext<'_>) -> Result<T> + Sync,
        mut finish: impl FnMut(&mut Engine, TaskId, T),
    ) -> Result<()> {
        let lease =
            Some(self.threads.lease(&self.shared, ids.iter().map(|id| rows(&self.tasks[id]))))
                .filter(|lease| lease.threads > 1 && self.is_independent(&self.tasks[&ids[0]]));
        let Some(lease) = lease else {
            for &id in ids {
                let result = self.with_task(id, &act)?;
                finish(self, id, result);
            }
            return Ok(());
        };

        let tasks = self.tasks.range_mut(TaskId::all(ids[0].subtopology));
        let tasks = tasks.filter(|(id, _)| ids.binary_search(id).is_ok()).collect();
        let globals = self.globals.tables();
        let results = self.shared.fork(lease, tasks, |(_, task)| {
            let (mut outputs, mut maxima) = (self.outputs.fork(), self.time.maxima().clone());
            let mut env = TaskContext {
                shared: &self.shared,
                globals,
                outputs: &mut outputs,
                maxima: &mut maxima,
                now_ms: self.time.now_ms(),
            };
            let result = act(task, &mut env);
            outputs.make_room(0);
            (result, outputs, maxima)
        });

        for (&id, (result, outputs, maxima)) in ids.iter().zip(results) {
            self.outputs.append(outputs);
            let result = result?;
            self.check_state()?;
            self.time.maxima_mut().merge(&maxima);
            self.time.deliver(&mut self.tasks, &mut self.outputs, id)?;
            finish(self, id, result);
        }
        Ok(())
    }

    /// Whether a task may run concurrently with the others of its subtopology. User functions may
    /// rely on one calling thread, and rows sent to a sibling task must arrive before that runs.
    /// A lookahead under a budget may wait for the permit while it is locked.
    fn is_independent(&self, task: &Task) -> bool {
        let (nodes, own) = (&self.shared.plan.nodes, task.id.subtopology);
        let mut lookups = self.shared.lookups.iter().filter(|l| nodes[l.join].subtopology == own);
        !task.calls_user_functions
            && task.time.written_repartitions().all(|node| nodes[node].subtopology != own)
            && (self.shared.budget.is_none() || lookups.all(|l| l.lookahead.lock().is_empty()))
    }
}

impl ExecutionPlan {
    /// Like `fork_join::map`, with each job under the limits of the budget.
    fn fork<J: Send, T: Send>(
        &self,
        lease: ThreadLease,
        jobs: Vec<J>,
        work: impl Fn(J) -> T + Sync,
    ) -> Vec<T> {
        let (budget, permit) = (self.budget.as_deref(), Arc::new(MemoryPermit::default()));
        budget.inspect(|budget| budget.set_running_threads(lease.threads));
        let results = fork_join::map(lease.threads, jobs, |job| {
            let _limits = self.apply_limits();
            let share_bytes = budget.map(|b| b.thread_share(b.result_bytes_max() / 2));
            let _share = share_bytes.map(|bytes| ShareScope::enter(bytes, &permit));
            work(job)
        });
        budget.inspect(|budget| budget.set_running_threads(1));
        // Until here, no other engine may take these threads.
        drop(lease);
        results
    }
}
