//! Runs the tasks of a step on several threads (`num.stream.threads`).
//!
//! Tasks share no mutable state. Each collects its outputs and repartitioned rows, which the engine
//! then merges in task order. The results are therefore the same for any number of threads, and
//! commits, queries and rebalances happen between steps, where only one thread exists.

use super::io::{DecodedBatch, SourceReader};
use super::outputs::Outputs;
use super::task::{Task, TaskContext};
use super::{Engine, TaskId, fork_join};
use std::collections::BTreeMap;
use wellhead_base::Result;

/// Fewer rows take less time than starting a thread. The simulation has small batches.
const ROWS_PER_THREAD_MIN: usize = if cfg!(test) { 2 } else { 2048 };

impl Engine {
    /// Sets the maximum number of threads, including the caller's. With a memory budget it stays 1,
    /// because the budget's shares allow for one running operator.
    pub(crate) fn set_threads(&mut self, threads: usize) {
        self.threads = if self.shared.budget.is_some() { 1 } else { threads };
    }

    pub(crate) fn threads(&self) -> usize {
        self.threads
    }

    /// How many threads pay off for jobs with these numbers of rows.
    fn threads_for(&self, jobs: impl Iterator<Item = usize>) -> usize {
        if self.threads == 1 {
            return 1;
        }
        let (total, largest) = jobs.fold((0, 0), |(sum, max), rows| (sum + rows, rows.max(max)));
        self.threads.min(1 + (total - largest) / ROWS_PER_THREAD_MIN)
    }

    /// Decodes batches in parallel, for `feed_decoded`. Each has a topic, a partition and a row
    /// count, and `read` gets its index. The result is None for a batch that is left to `feed`.
    pub(crate) fn decode_ahead(
        &mut self,
        batches: &[(&str, i32, usize)],
        read: impl Fn(&mut SourceReader, usize) -> Result<DecodedBatch> + Sync,
    ) -> Vec<Option<Result<DecodedBatch>>> {
        let mut results: Vec<_> = batches.iter().map(|_| None).collect();
        let mut by_task = BTreeMap::<TaskId, Vec<_>>::new();
        for (index, result) in results.iter_mut().enumerate().take_while(|_| self.threads > 1) {
            let (topic, partition, _) = batches[index];
            if let Some(id) = self.task_of(topic, partition) {
                by_task.entry(id).or_default().push((index, self.node_by_topic[topic], result));
            }
        }
        let rows = by_task.values().map(|own| own.iter().map(|(i, ..)| batches[*i].2).sum());
        let threads = self.threads_for(rows);
        if threads > 1 {
            let jobs = self.tasks.iter_mut().filter_map(|(id, t)| Some((t, by_task.remove(id)?)));
            fork_join::map(threads, jobs.collect(), |(task, own)| {
                let _limits = self.shared.apply_limits();
                for (index, node, result) in own {
                    let Some(reader) = task.readers.get_mut(&node) else { continue };
                    reader.future = None;
                    let Ok(batch) = result.insert(read(reader, index)) else { break };
                    if !task.calls_user_functions {
                        // An error recurs when the batch is fed.
                        batch.prefiltered =
                            task.prefilter(&self.shared, node, batch.rows.clone()).ok();
                    }
                }
            });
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
        let threads = self.threads_for(ids.iter().map(|id| rows(&self.tasks[id])));
        if threads == 1 || !self.is_independent(&self.tasks[&ids[0]]) {
            for &id in ids {
                let result = self.with_task(id, &act)?;
                finish(self, id, result);
            }
            return Ok(());
        }
        let tasks = self.tasks.range_mut(TaskId::all(ids[0].subtopology));
        let tasks = tasks.filter(|(id, _)| ids.binary_search(id).is_ok()).collect();
        let results = fork_join::map(threads, tasks, |(_, task)| {
            let _limits = self.shared.apply_limits();
            // A task only raises the clocks and watermarks; it does not depend on them.
            let (mut outputs, mut clocks, mut reached) =
                (Outputs::default(), self.clocks.clone(), self.max_watermarks.clone());
            let mut env = TaskContext {
                shared: &self.shared,
                globals: &self.globals,
                outputs: &mut outputs,
                clocks: &mut clocks,
                reached: &mut reached,
                now_ms: self.now_ms,
            };
            act(task, &mut env).map(|result| (result, outputs, clocks, reached))
        });
        for (&id, result) in ids.iter().zip(results) {
            let (result, outputs, clocks, reached) = result?;
            self.outputs.append(outputs);
            for (clock, raised) in self.clocks.iter_mut().zip(clocks) {
                clock.latest = clock.latest.max(raised.latest);
            }
            for (watermark, raised) in self.max_watermarks.iter_mut().zip(reached) {
                *watermark = raised.max(*watermark);
            }
            self.deliver(id)?;
            finish(self, id, result);
        }
        Ok(())
    }

    /// Whether a task may run concurrently with the others of its subtopology. User functions may
    /// rely on one calling thread, and rows sent to a sibling task must arrive before that runs.
    fn is_independent(&self, task: &Task) -> bool {
        let nodes = &self.shared.plan.nodes;
        !task.calls_user_functions
            && task.senders.keys().all(|node| nodes[*node].subtopology != task.id.subtopology)
    }
}
