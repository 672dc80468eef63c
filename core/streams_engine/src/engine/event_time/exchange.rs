//! The protocol between tasks of different processes, over repartition topics.
//!
//! Rows carry the id of their sender's next commit. After that commit the sender writes a marker to
//! every partition, with its watermark. A receiver processes rows only once their marker arrives,
//! so rows that a crashed or fenced sender repeats are counted once. A task's new owner repeats the
//! marker of the last commit, then commits a higher epoch, whose marker aborts what is left.
//!
//! While rows flow, processes commit at least every 100 ms. Each repartition adds about that much
//! latency, and twice as much if a sender is idle. Processes compare their wall clocks, to the
//! millisecond, to decide that a sender is idle. Clock skew can let a row pass such a sender that
//! much sooner.
//!
//! Backpressure bounds memory. A partition pauses when 100,000 of its rows wait. A sender that is
//! 200,000 rows ahead of the others is throttled to one step every 5 seconds.

use super::EventTime;
use super::exchange_state::{OutboundRows, RepartitionSender};
use super::hold::{Hold, NEVER, NO_HOLD};
use crate::chunk::Chunk;
use crate::compat::repartition::{LEGACY_SENDER, is_legacy};
use crate::engine::inbox::{QueueId, QueueItem};
use crate::engine::outputs::Outputs;
use crate::engine::repartition::{CommitId, ROWS_PER_RECORD, RepartitionHeader};
use crate::engine::task::Task;
use crate::engine::task_set::TaskSet;
use crate::engine::{ExecutionPlan, InputBatch, RepartitionMode, TaskId};
use wellhead_base::Result;

/// The requested stamp of rows with `QueueItem::resumes`. As a request it has no effect.
const RESUMES: i64 = NEVER + 1;
/// A sender pauses when this many of its rows wait for slower senders.
const AHEAD_ROWS_MAX: usize = 200_000;
/// A paused sender still runs this often, because it sees only some of its receivers.
const PAUSE_MS_MAX: i64 = 5_000;

impl Task {
    /// The marker that a sender would write now, if anything has changed.
    fn next_marker(
        &self,
        shared: &ExecutionPlan,
        node: usize,
        requested: i64,
    ) -> Option<RepartitionHeader> {
        let (sender, timing) = (&self.time.senders[&node], &shared.timing);
        let from = &timing.nodes[shared.plan.nodes[node].inputs[0].node];
        let level = Some(timing.nodes[node].level).filter(|l| *l > 0).unwrap_or(usize::MAX);
        let marker = RepartitionHeader {
            watermark: if timing.nodes[node].timed { self.watermark(from.domain) } else { NEVER },
            read_at: self.time.read_at,
            complete: self.complete(|input| timing.nodes[input].level < level),
            requested,
            hold: sender.hold,
            ..RepartitionHeader::new(self.id.partition, sender.next_commit())
        };
        let changed = sender.marker.is_none_or(|last| {
            marker.watermark > last.watermark
                || marker.hold != last.hold
                || requested > last.requested
                || last.complete < requested.min(marker.complete)
        });
        (changed || sender.uncommitted_rows > 0).then_some(marker)
    }

    /// Divides the rows of `node` among the partitions of a repartition, for `deliver`.
    pub fn send(
        &mut self,
        shared: &ExecutionPlan,
        node: usize,
        repartition: usize,
        rows: &Chunk,
    ) -> Result<()> {
        let watermark = self.watermark(shared.timing.nodes[node].domain);
        for (partition, part) in shared.repartitions[&repartition].split(rows)? {
            let (rows, resumes) = (shared.queue(part), self.time.is_resuming);
            self.time.outbox.push(OutboundRows {
                node: repartition,
                partition,
                rows,
                watermark,
                resumes,
            });
        }
        Ok(())
    }

    pub fn has_full_sender(&self) -> bool {
        self.time.senders.values().any(|sender| sender.uncommitted_rows >= AHEAD_ROWS_MAX / 2)
    }
}

impl EventTime {
    /// Changes how rows are repartitioned. Every row that was written must be committed.
    pub fn set_repartition_mode(&mut self, tasks: &mut TaskSet, mode: RepartitionMode) {
        self.repartition_mode = mode;
        let shared = &self.shared;
        for task in tasks.values_mut() {
            task.time.uncommitted.clear();
            task.inbox.queues.values_mut().for_each(|q| q.remote = false);
            let nodes = &shared.plan.subtopologies[task.id.subtopology].nodes;
            for node in nodes.iter().filter(|n| shared.repartitions.contains_key(n)) {
                let from = shared.plan.nodes[shared.plan.nodes[*node].inputs[0].node].subtopology;
                for sender in
                    (0..shared.partitions[from]).filter(|_| mode == RepartitionMode::Topics)
                {
                    task.inbox.queue(QueueId::new(&shared.timing, *node, sender)).remote = true;
                }
            }
        }
    }

    /// Hands the rows that a task repartitioned to their tasks, or to the outputs.
    pub fn deliver(&self, tasks: &mut TaskSet, outputs: &mut Outputs, from: TaskId) -> Result<()> {
        let shared = &self.shared;
        let task = tasks.assigned(from)?;
        let read_at = task.time.read_at;
        for OutboundRows { node, partition, rows, watermark, resumes } in
            std::mem::take(&mut task.time.outbox)
        {
            if self.repartition_mode == RepartitionMode::Local {
                let (id, port) = (
                    shared.task_of(node, partition),
                    QueueId::new(&shared.timing, node, from.partition),
                );
                let item = QueueItem::new(Some(rows), watermark, read_at);
                tasks.push_volatile(id, port, QueueItem { resumes, ..item })?;
                continue;
            }
            let (repartition, mut rest) = (&shared.repartitions[&node], Some(rows));
            while let Some(mut rows) = rest {
                (rows, rest) = rows.load()?;
                let sender = tasks.assigned(from)?.time.senders.entry(node).or_default();
                sender.uncommitted_rows += rows.len();
                if shared.timing.nodes[node].timed {
                    sender.ahead.push_back((watermark, read_at, rows.len()));
                }
                let header = RepartitionHeader::new(from.partition, sender.next_commit());
                let requested = if resumes { RESUMES } else { NEVER };
                let header = RepartitionHeader { watermark, read_at, requested, ..header };
                repartition.write(&header, partition, rows.loaded(), outputs);
            }
        }
        Ok(())
    }

    /// Queues records from a repartition topic.
    pub fn receive(
        &mut self,
        tasks: &mut TaskSet,
        id: TaskId,
        node: usize,
        input: &InputBatch<'_>,
        on_rows: &mut dyn FnMut(&Chunk),
    ) -> Result<()> {
        let shared = self.shared.clone();
        let repartition = &shared.repartitions[&node];
        let position = |record: usize| input.offsets[record].saturating_mul(ROWS_PER_RECORD as i64);

        let mut end = 0;
        for values in input.values.chunk_by(|a, b| is_legacy(*a) && is_legacy(*b)) {
            let start = end;
            end += values.len();
            let unreadable = |_| repartition.unreadable(input.offsets[start], shared.front_end());
            if is_legacy(values[0]) {
                let task = tasks.assigned(id)?;
                let queue = task.inbox.queue(QueueId::new(&shared.timing, node, LEGACY_SENDER));
                let start = (start..end).find(|r| position(*r) >= queue.processed).unwrap_or(end);
                let rows = repartition
                    .read_legacy(&input.values[start..end], &input.times[start..end])
                    .map_err(unreadable)?
                    .with_headers(input.headers.and_then(|h| h.slice(start, end - start)));
                task.counters.records_in += rows.len() as u64;
                queue.processed = queue.processed.max(position(end - 1) + 1);
                queue.push(QueueItem {
                    volatile: true,
                    ..QueueItem::new(Some(shared.queue(rows)), NEVER, NEVER)
                });
            } else if self.repartition_mode != RepartitionMode::Local {
                // Otherwise all committed rows were read, and this is from a fenced process.
                let (header, rows) =
                    repartition.read(values[0].unwrap_or_default()).map_err(unreadable)?;
                if let Some(rows) = &rows {
                    on_rows(rows);
                }

                self.stamps.observe(header.requested.max(header.read_at), header.complete);
                let released = &mut self.released_times[shared.holds.group_of[node]];
                *released = header.hold.released.max(*released);
                let port = QueueId::new(&shared.timing, node, header.sender);
                if header.hold.live != NO_HOLD
                    && header.watermark > tasks.assigned(id)?.inbox.queue(port).frontier
                {
                    self.observe_live_peer(tasks, node);
                }
                tasks.assigned(id)?.accept(&shared, port, &header, rows, position(start));
            }
        }

        Ok(())
    }

    /// Whether a task is so far ahead of other senders that it should pause.
    pub fn is_throttled(&self, tasks: &mut TaskSet, id: TaskId) -> bool {
        let (mut rows, now_ms) = (0, self.now_ms);
        let Ok(mut senders) = tasks.assigned(id).map(|t| std::mem::take(&mut t.time.senders))
        else {
            return false;
        };
        for (node, sender) in &mut senders {
            let receiver = tasks.range(self.shared.tasks_of(*node)).next().map(|(_, t)| t);
            let passed = |(watermark, read_at, _): &(i64, i64, usize)| {
                let mut queues = receiver.iter().flat_map(|task| &task.inbox.queues);
                let nodes = &self.shared.timing.nodes;
                queues.all(|(port, q)| {
                    !q.remote
                        || nodes[port.node].level > nodes[*node].level
                        || q.frontier >= *watermark
                        || q.promised >= *read_at
                })
            };
            while sender.ahead.front().is_some_and(passed) {
                sender.ahead.pop_front();
            }
            rows = sender.ahead.iter().map(|chunk| chunk.2).sum::<usize>().max(rows);
        }
        let task = tasks.get_mut(id).expect("it was found above");
        task.time.senders = senders;
        rows > AHEAD_ROWS_MAX
            && (0..PAUSE_MS_MAX).contains(&now_ms.saturating_sub(task.time.active_ms))
    }

    /// Repeats the markers of the last commits and starts new epochs. The caller writes the markers
    /// and then commits, before any row is processed.
    pub fn take_over(&mut self, tasks: &mut TaskSet, outputs: &mut Outputs, now_ms: i64) {
        let stamp = self.request_progress(now_ms);
        // The hold of the last commit is unknown, and the present one may not cover its rows.
        let delays_results = self.delays_results(tasks);
        let is_derived = self.sources.values().any(|source| source.writers_max > 0);
        for task in tasks.values_mut() {
            task.time.read_at = stamp;
            for (node, sender) in &mut task.time.senders {
                let from = &self.shared.timing.nodes[self.shared.plan.nodes[*node].inputs[0].node];
                let mut hold = Hold::default();
                if let Some(inputs) = self.shared.holds.repartitions.get(node) {
                    let is_held = is_derived || delays_results && !inputs.buffers.is_empty();
                    hold.upstream = if is_held { NEVER } else { sender.dip.unwrap_or(NO_HOLD) };
                    hold.released =
                        task.time.watermarks.get(&from.domain).copied().unwrap_or(NEVER);
                }
                if sender.commit.epoch > 0 {
                    let marker = RepartitionHeader::new(task.id.partition, sender.commit);
                    let marker = RepartitionHeader { hold, ..marker };
                    self.shared.repartitions[node].write_marker(&marker, outputs);
                }
                // The clock keeps epochs rising when the group's offsets are replaced.
                let epoch = sender.commit.epoch.saturating_add(1).max(now_ms);
                *sender = RepartitionSender {
                    commit: CommitId { epoch, sequence: 0 },
                    hold,
                    ..RepartitionSender::default()
                };
            }
        }
    }

    /// Whether other tasks wait for this process to commit.
    pub fn has_pending_markers(&self, tasks: &TaskSet) -> bool {
        let changed = |task: &Task| {
            task.time.senders.iter().any(|(node, sender)| {
                sender.marker_due
                    || task.next_marker(&self.shared, *node, self.stamps.requested).is_some()
            })
        };
        self.repartition_mode == RepartitionMode::Topics && tasks.values().any(changed)
    }

    /// Assigns the rows that were written to the commit that begins now.
    pub fn prepare_commit(&mut self, tasks: &mut TaskSet) {
        debug_assert!(
            tasks.values().all(|t| t.inbox.first_key().is_none() || tasks.queued().contains(&t.id)),
            "the scheduler knows every task whose rows hold an offset back"
        );
        for task in tasks.values_mut().filter(|_| self.repartition_mode == RepartitionMode::Topics)
        {
            for node in task.time.senders.keys().copied().collect::<Vec<_>>() {
                if let Some(marker) = task.next_marker(&self.shared, node, self.stamps.requested) {
                    task.time.senders.entry(node).or_default().prepare(marker);
                }
            }
        }
    }

    /// Outputs the markers of a commit that succeeded.
    pub fn finish_commit(&mut self, tasks: &mut TaskSet, outputs: &mut Outputs) {
        for (node, sender) in tasks.values_mut().flat_map(|task| &mut task.time.senders) {
            if let Some(marker) = sender.marker.filter(|_| std::mem::take(&mut sender.marker_due)) {
                let dip = sender.dip.map(|upstream| Hold { upstream, ..marker.hold });
                for hold in dip.into_iter().chain([marker.hold]) {
                    let marker = RepartitionHeader { hold, ..marker };
                    self.shared.repartitions[node].write_marker(&marker, outputs);
                }
            }
        }
    }

    /// Whether a repartition has no partition in this process, so that requests may not reach it.
    pub fn misses_requests(&self, tasks: &TaskSet) -> bool {
        let unread = |node: &usize| tasks.range(self.shared.tasks_of(*node)).next().is_none();
        self.repartition_mode == RepartitionMode::Topics
            && !tasks.is_empty()
            && self.shared.repartitions.keys().any(unread)
    }
}

impl Task {
    fn accept(
        &mut self,
        shared: &ExecutionPlan,
        port: QueueId,
        header: &RepartitionHeader,
        rows: Option<Chunk>,
        position: i64,
    ) {
        let RepartitionHeader { commit, watermark, read_at, complete, .. } = *header;
        let mut item = QueueItem { complete, ..QueueItem::new(None, watermark, read_at) };
        let (open, queue) =
            (self.time.uncommitted.entry(port).or_default(), self.inbox.queue(port));
        if commit.epoch < open.epoch {
            return;
        }
        if let Some(rows) = rows {
            // A restart reads again from the first row that any sender had waiting.
            let skip = (queue.processed - position).clamp(0, rows.len() as i64) as usize;
            if skip < rows.len() {
                item.rows = Some(shared.queue(rows.slice(skip, rows.len() - skip)));
                item.resumes = header.requested == RESUMES;
                item.position = Some(position + skip as i64);
                open.items.push((commit, item));
            }
            return;
        }
        open.epoch = commit.epoch;
        queue.hold.push(position, header.hold);
        open.items.retain(|(of, _)| of.epoch >= commit.epoch);
        let covered = |of: &CommitId| of.epoch == commit.epoch && of.sequence <= commit.sequence;
        for (_, rows) in open.items.extract_if(.., |(of, _)| covered(of)) {
            self.counters.records_in += rows.rows.as_ref().map_or(0, |rows| rows.len() as u64);
            queue.push(rows);
        }
        queue.push(item);
    }
}
