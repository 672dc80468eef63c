//! The metadata of a committed offset: entries of the form `name=1,2,3`, separated by spaces.

use super::EventTime;
use super::hold::NEVER;
use super::source_progress::ReadRecords;
use crate::compat::repartition::LEGACY_SENDER;
use crate::engine::inbox::{QueueId, QueueItem};
use crate::engine::repartition::{CommitId, ROWS_PER_RECORD};
use crate::engine::task::Task;
use crate::engine::task_set::TaskSet;
use crate::engine::{ExecutionPlan, RepartitionMode, short_name};
use crate::ops::AuditSummary;
use crate::plan::CheckedNode;
use std::collections::BTreeMap;
use std::fmt;
use wellhead_base::btree::CollectBTree;

/// Per clock: the task's watermark, and the greatest event time that its process knew.
const WATERMARK: &str = "wm.";
/// Per repartition that the task writes: epoch and sequence of the commit.
const SENT: &str = "sent.";
/// Per such repartition: `RepartitionSender::dip`.
const DIP: &str = "dip.";
/// Per sender of a repartition partition: how far its rows are processed beyond the offset.
const PROCESSED: &str = "skip";
/// Of a source partition: its greatest processed event time, and 1 if it is live.
const SEEN: &str = "seen";
/// Of a source partition: the stream time at which its operators are held, if they are.
const HOLD: &str = "hold";
/// Of a repartition: see `EventTime::has_held_sender`.
const HELD: &str = "held";
/// Of a source: `SourceState::writers_max`.
const WRITERS: &str = "writers";
/// Of a derived source: `SourceState::skew_ms`.
const SKEW: &str = "skew";
/// Of a derived source: its `ColumnDisorder`.
const SKEWS: &str = "skews";
/// Of a source partition: `SourceState::skewed_time`, and 1 if its last row is skewed.
const AHEAD: &str = "ahead";
/// Per store that is held: `OperatorHold::deferred`.
const DEFERRED: &str = "deferred.";
/// Of a table that is looked up: `Lookahead::first_time`.
const FIRST_TIME: &str = "oldest";
/// Of a joined table's partition: its `ReadRecords`.
const READ: &str = "read";
/// Of a table that is looked up: the `AuditSummary` of the process.
const LOOKUPS: &str = "lookups";
/// Of its partition: the entry of `LookupAudit::applied_times`.
const APPLIED: &str = "applied";
/// Of a joined table: `JoinedTable::lacks_versions` and `JoinedTable::is_unaudited`.
const COMPACTED: &str = "compacted";
const UNAUDITED: &str = "unaudited";
/// Of a source: `SourceState::disorder_ms`. Per temporal join: `OperatorHold::disorder_ms`.
const DISORDER: &str = "disorder";
const JOIN_DISORDER: &str = "disorder.";
/// See `Checkpoint::had_late_rows`.
const LATE: &str = "late";
/// Of the repartition of a merged table: its `AppliedRecords`.
const VERSIONS: &str = "versions";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint(BTreeMap<String, Vec<i64>>);

impl Checkpoint {
    /// The number of the commit.
    pub const SEQUENCE: &str = "seq";
    /// Of a changelog: see `Engine::emitted_results`.
    pub const EMITTED: &str = "emitted";

    /// Ignores malformed entries, because other tools may commit any metadata.
    pub fn parse(metadata: Option<&str>) -> Checkpoint {
        let entry = |part: &str| {
            let (name, values) = part.split_once('=')?;
            let values = values.split(',').map(|v| v.parse().ok()).collect::<Option<_>>()?;
            Some((name.to_owned(), values))
        };
        Checkpoint(metadata.unwrap_or_default().split(' ').filter_map(entry).collect_btree())
    }

    pub fn get(&self, name: &str) -> Option<i64> {
        self.list(name).first().copied()
    }

    pub fn with(mut self, name: &str, value: Option<i64>) -> Checkpoint {
        self.0.extend(value.map(|value| (name.to_owned(), vec![value])));
        self
    }

    /// Without what refers to the records at the committed offset.
    pub fn rewound(mut self) -> Checkpoint {
        self.0.remove(PROCESSED);
        self.0.remove(SEEN);
        self.0.remove(READ);
        self
    }

    /// `offset` is the committed one. Release 0.3 has counted nothing before it.
    pub fn read_records(&self, offset: i64) -> ReadRecords {
        match *self.list(READ) {
            [start, end, count] => ReadRecords { start, end, count },
            _ => ReadRecords { start: offset, end: offset, count: 0 },
        }
    }

    pub fn with_read_records(mut self, read: ReadRecords) -> Checkpoint {
        self.0.insert(READ.to_owned(), vec![read.start, read.end, read.count]);
        self
    }

    pub fn lookup_audit(&self) -> AuditSummary {
        self.list(LOOKUPS).try_into().map_or_default(AuditSummary::from_values)
    }

    /// Of a joined table: whether `lookup_audit` is incomplete. Release 0.3 has no audit, and does
    /// not number its commits.
    pub fn is_unaudited(&self) -> bool {
        self.get(UNAUDITED).is_some() || self.get(READ).or(self.get(Self::SEQUENCE)).is_none()
    }

    /// Whether rows have come after a grace period.
    pub fn had_late_rows(&self) -> bool {
        self.get(LATE).is_some()
    }

    pub(crate) fn applied_records(&self) -> &[i64] {
        self.list(VERSIONS)
    }

    /// What a conversion keeps of a commit. It numbers the result, and may refill the tables.
    pub fn converted(mut self, is_joined_table: bool) -> Checkpoint {
        let is_unaudited = is_joined_table && self.is_unaudited();
        self.0.remove(VERSIONS);
        self.with(UNAUDITED, is_unaudited.then_some(1))
    }

    /// The lowest watermark of the task.
    pub fn watermark(&self) -> Option<i64> {
        let all = self.0.iter().filter(|(name, _)| name.starts_with(WATERMARK));
        all.map(|(_, values)| values[0]).filter(|time| *time >= 0).min()
    }

    pub fn replace_watermarks(&mut self, from: Checkpoint) {
        self.0.retain(|name, _| {
            ![WATERMARK, HOLD, DEFERRED, AHEAD, UNAUDITED, SKEWS]
                .iter()
                .any(|p| name.starts_with(p))
        });
        self.0.extend(from.0);
    }

    fn list(&self, name: &str) -> &[i64] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (name, values)) in self.0.iter().enumerate() {
            let values: Vec<String> = values.iter().map(i64::to_string).collect();
            write!(f, "{}{name}={}", if i == 0 { "" } else { " " }, values.join(","))?;
        }
        Ok(())
    }
}

impl Task {
    /// See `EventTime::first_waiting`.
    pub fn first_waiting(&self, shared: &ExecutionPlan, node: usize) -> Option<i64> {
        let queued = self.inbox.queues_of(node).flat_map(|(_, q)| &q.items);
        if self.time.sources.contains_key(&node) {
            return self.first_waiting_rows(shared, node)?.first_offset();
        }
        let open = self.time.uncommitted.iter().filter(|(port, _)| port.node == node);
        let items = open.flat_map(|(_, open)| &open.items).map(|(_, item)| item).chain(queued);
        Some(items.filter_map(|item| item.position).min()? / ROWS_PER_RECORD as i64)
    }
}

impl EventTime {
    /// The offset of the first record of a partition that was fed and is not fully processed.
    pub fn first_waiting(&self, tasks: &TaskSet, topic: &str, partition: i32) -> Option<i64> {
        let node = *self.shared.node_by_topic.get(topic)?;
        let task = tasks.get(self.shared.task_of(node, partition))?;
        task.first_waiting(&self.shared, node)
    }

    /// What to commit with `offset` of an input partition.
    pub fn checkpoint(
        &self,
        tasks: &TaskSet,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Checkpoint {
        debug_assert!(
            self.first_waiting(tasks, topic, partition).is_none_or(|first| offset <= first.max(0)),
            "the offset {offset} of {topic}-{partition} passes an unprocessed record"
        );

        let (timing, mut out) = (&self.shared.timing, Checkpoint::default());
        let Some(task) = self.shared.reader_of(topic, partition).and_then(|id| tasks.get(id))
        else {
            return out;
        };

        for (domain, watermark) in &task.time.watermarks {
            let clock = timing.nodes[*domain].clock;
            let latest = self.maxima.clocks[clock].latest;
            if latest != NEVER {
                let name = format!("{WATERMARK}{}", timing.clocks[&clock].name);
                let entry = out.0.entry(name).or_insert(vec![i64::MAX, latest]);
                entry[0] = entry[0].min(*watermark).max(-1);
            }
        }

        for (node, sender) in task.time.senders.iter().filter(|(_, sender)| sender.commit.epoch > 0)
        {
            let name = short_name(&self.shared.repartitions[node].topic);
            out.0
                .insert(format!("{SENT}{name}"), vec![sender.commit.epoch, sender.commit.sequence]);
            out = out.with(&format!("{DIP}{name}"), sender.dip);
        }

        let base = offset.saturating_mul(ROWS_PER_RECORD as i64);
        for (port, queue) in task
            .inbox
            .queues_of(self.shared.node_by_topic[topic])
            .filter(|(_, q)| q.processed > base)
        {
            let list = out.0.entry(PROCESSED.to_owned()).or_default();
            list.resize((port.sender - LEGACY_SENDER) as usize, 0);
            list.push(queue.processed - base);
        }

        let input = self.shared.node_by_topic[topic];
        let applied = self.shared.applied_records(input, partition);
        out.0.extend(applied.map(|values| (VERSIONS.to_owned(), values)));
        out = out.with(HELD, self.has_held_sender(tasks, task, input).then_some(1));
        let is_late = self.had_late_rows || task.counters.late > 0 || self.exceeds_grace(task);
        self.with_holds(tasks, out.with(LATE, is_late.then_some(1)), task, input)
    }

    fn with_holds(
        &self,
        tasks: &TaskSet,
        mut out: Checkpoint,
        task: &Task,
        input: usize,
    ) -> Checkpoint {
        for (node, hold) in &task.time.holds {
            let name = |prefix| operator_entry(prefix, &self.shared.plan.nodes[*node]);
            let disorder_ms = Some(hold.disorder_ms).filter(|ms| *ms > 0);
            out = out.with(&name(DEFERRED), hold.deferred).with(&name(JOIN_DISORDER), disorder_ms);
        }

        let Some(partition) = task.time.sources.get(&input) else { return out };
        let waiting = task.inbox.queues_of(input).find_map(|(_, queue)| queue.items.front());
        let seen = partition.max_time.min(waiting.map_or(i64::MAX, QueueItem::key));
        if seen != NEVER || partition.idle_at_ms.is_some() {
            out.0
                .insert(SEEN.to_owned(), vec![seen.max(-1), partition.idle_at_ms.is_some().into()]);
        }

        if let Some(table) = &self.sources[&input].joined {
            let audits = self.audited_lookups(input).map(|l| l.lookahead.lock().audit.summary);
            let values = audits.reduce(AuditSummary::merge).map(AuditSummary::values);
            out.0.extend(values.map(|values| (LOOKUPS.to_owned(), values.into())));
            let applied = self.audited_lookups(input).find_map(|lookup| {
                lookup.lookahead.lock().audit.applied_times.get(&task.id.partition).copied()
            });
            out = out
                .with_read_records(partition.read)
                .with(APPLIED, applied)
                .with(COMPACTED, self.lacks_versions(table).then_some(1))
                .with(UNAUDITED, self.is_unaudited(input).then_some(1));
        }

        let source = &self.sources[&input];
        out.0.extend(source.column_disorder.checkpoint().map(|values| (SKEWS.to_owned(), values)));
        let ahead = source.skewed_time.map(|time| vec![time, partition.ends_skewed.into()]);
        out.0.extend(ahead.map(|values| (AHEAD.to_owned(), values)));
        let mut lookups = self.shared.lookups.iter().filter(|lookup| lookup.previews(input));
        out.with(HOLD, self.held_stream_time(tasks, input, task.id))
            .with(WRITERS, Some(self.sources[&input].writers_max).filter(|count| *count > 0))
            .with(DISORDER, Some(source.disorder_ms).filter(|ms| *ms > 0))
            .with(SKEW, source.skew_ms().filter(|_| source.writers_max > 0))
            .with(FIRST_TIME, lookups.find_map(|lookup| lookup.lookahead.lock().first_time))
    }

    fn resume_writers(&mut self, input: usize, from: &Checkpoint) {
        if let Some((source, count)) = self.sources.get_mut(&input).zip(from.get(WRITERS)) {
            source.writers_max = source.writers_max.max(count);
        }
    }

    fn resume_holds(
        &mut self,
        tasks: &mut TaskSet,
        input: usize,
        partition: i32,
        offset: i64,
        from: &Checkpoint,
    ) {
        self.resume_writers(input, from);
        self.had_late_rows |= from.had_late_rows();
        let Some(task) = tasks.get_mut(self.shared.task_of(input, partition)) else { return };
        for (node, hold) in &mut task.time.holds {
            let get = |prefix| from.get(&operator_entry(prefix, &self.shared.plan.nodes[*node]));
            hold.deferred = hold.deferred.max(get(DEFERRED));
            hold.disorder_ms = hold.disorder_ms.max(get(JOIN_DISORDER).unwrap_or(0));
        }

        if from.get(HELD).is_some() && self.shared.repartitions.contains_key(&input) {
            let nodes = &self.shared.plan.nodes;
            for sender in 0..self.shared.partitions[nodes[nodes[input].inputs[0].node].subtopology]
            {
                task.inbox
                    .queue(QueueId::new(&self.shared.timing, input, sender))
                    .hold
                    .await_marker();
            }
        }

        task.time.sources.entry(input).and_modify(|source| source.read = from.read_records(offset));
        if let (Some(partition), &[seen, is_live]) =
            (task.time.sources.get_mut(&input), from.list(SEEN))
        {
            partition.max_time = if seen < 0 { NEVER } else { seen };
            partition.idle_at_ms = (is_live == 1).then_some(i64::MAX);
            self.sources
                .entry(input)
                .and_modify(|s| s.max_time = s.max_time.max(partition.max_time));
        }

        if let Some((source, partition)) =
            self.sources.get_mut(&input).zip(task.time.sources.get_mut(&input))
        {
            if let Some(table) = &mut source.joined {
                table.lacks_versions |= from.get(COMPACTED).is_some();
                table.is_unaudited |= from.is_unaudited();
            }
            source.disorder_ms = source.disorder_ms.max(from.get(DISORDER).unwrap_or(0));
            source.column_disorder.restore(from.list(SKEWS));
            source.restore_skew(from.get(SKEW));
            source.skewed_time = source.skewed_time.max(from.get(AHEAD));
            partition.ends_skewed = matches!(from.list(AHEAD), [_, 1]);
        }

        // Without the entry, the table may be of any age.
        if let Some(time) = from.get(FIRST_TIME).or((offset > 0).then_some(0)) {
            let lookups = self.shared.lookups.iter().filter(|lookup| lookup.previews(input));
            lookups.for_each(|lookup| lookup.lookahead.lock().note_time(time));
            self.audited_lookups(input).for_each(|l| l.lookahead.lock().audit.note_time(time));
        }
        for lookup in self.audited_lookups(input) {
            let audit = &mut lookup.lookahead.lock().audit;
            audit.restore(from.lookup_audit());
            audit.applied_times.extend(from.get(APPLIED).map(|time| (partition, time)));
        }
    }

    /// Keeps a replay from closing the windows that were held open at a commit. Their rows would be
    /// lost, because a replay emits no events.
    pub fn hold_replay(
        &mut self,
        tasks: &mut TaskSet,
        topic: &str,
        partition: i32,
        commit: &Checkpoint,
    ) {
        let node = self.shared.node_by_topic[topic];
        self.resume_writers(node, commit);
        let task = tasks.get_mut(self.shared.task_of(node, partition));
        let Some(source) = task.and_then(|task| task.time.sources.get_mut(&node)) else { return };
        source.replay_hold = commit.get(HOLD).unwrap_or(source.replay_hold);
        if commit.get(AHEAD).is_some() {
            source.skewed_after = commit.get(SEEN).unwrap_or(NEVER);
        }
    }

    /// At the end of a replay, lets the next step close the windows that were closed without a row:
    /// by a writer's watermark, a sibling partition or `idle_after`. A refilled source has no
    /// committed watermark, so its writer's counts.
    pub fn advance_replay(
        &mut self,
        tasks: &mut TaskSet,
        topic: &str,
        partition: i32,
        commit: &Checkpoint,
    ) {
        let (shared, node) = (self.shared.clone(), self.shared.node_by_topic[topic]);
        let (id, timing) = (shared.task_of(node, partition), &shared.timing.nodes[node]);
        let Some(clock) = shared.timing.clocks.get(&timing.clock).filter(|c| c.waits) else {
            return;
        };
        let committed = commit.get(&format!("{WATERMARK}{}", clock.name));
        let time = committed.map_or(self.sources[&node].writers.announced, |committed| {
            // The committed watermark may stem from a row that is skewed, or is rejected now.
            let passes_rows = clock.idle_after_ms.is_some() || self.sources[&node].writers_max > 0;
            let wall_ms = if passes_rows { self.now_ms } else { NEVER };
            committed.min(self.maxima.clocks[timing.clock].latest.max(wall_ms))
        });
        if let Some(task) = tasks.get_mut(id)
            && time > task.watermark(timing.domain).max(0)
        {
            let queue = task.inbox.queue(QueueId::new(&shared.timing, node, partition));
            queue.push(QueueItem::new(None, time, NEVER));
            tasks.update_run_queues(id);
        }
    }

    /// Continues an input partition from a committed offset.
    pub fn resume(
        &mut self,
        tasks: &mut TaskSet,
        topic: &str,
        partition: i32,
        offset: i64,
        from: &Checkpoint,
    ) {
        let shared = self.shared.clone();
        if let Some(&input) = self.shared.node_by_topic.get(topic) {
            self.resume_holds(tasks, input, partition, offset, from);
        }

        // An edit may have moved a sender to another task of the same partition number.
        for (node, repartition) in &shared.repartitions {
            let id = shared.task_of(shared.plan.nodes[*node].inputs[0].node, partition);
            let sender = tasks.get_mut(id).and_then(|task| task.time.senders.get_mut(node));
            let name = short_name(&repartition.topic);
            if let Some(sender) = sender
                && let &[epoch, sequence] = from.list(&format!("{SENT}{name}"))
                && (epoch, sequence) > (sender.commit.epoch, sender.commit.sequence)
            {
                sender.commit = CommitId { epoch, sequence };
                sender.dip = from.get(&format!("{DIP}{name}"));
            }
        }

        let Some(task) = self.shared.reader_of(topic, partition).and_then(|id| tasks.get_mut(id))
        else {
            return;
        };
        for (domain, watermark) in &mut task.time.watermarks {
            let clock = &shared.timing.clocks[&shared.timing.nodes[*domain].clock];
            let committed = from.get(&format!("{WATERMARK}{}", clock.name)).filter(|t| *t >= 0);
            *watermark = committed.unwrap_or(NEVER).max(*watermark);
            self.maxima.watermarks[*domain] = self.maxima.watermarks[*domain].max(*watermark);
        }

        let base = offset.saturating_mul(ROWS_PER_RECORD as i64);
        for (sender, ahead) in (LEGACY_SENDER..).zip(from.list(PROCESSED)) {
            let port = QueueId::new(&shared.timing, self.shared.node_by_topic[topic], sender);
            task.inbox.queue(port).processed = base.saturating_add(*ahead);
        }
    }

    /// Learns the greatest event times from a commit of any process.
    pub fn observe(&mut self, tasks: &mut TaskSet, commit: &Checkpoint, now_ms: i64) {
        for (id, clock) in &self.shared.clone().timing.clocks {
            let state = &mut self.maxima.clocks[*id];
            if let &[_, latest] = commit.list(&format!("{WATERMARK}{}", clock.name))
                && latest > state.latest
            {
                (state.latest, state.active_ms) = (latest, now_ms);
                if clock.eager
                    && self.repartition_mode == RepartitionMode::Topics
                    && matches!(commit.list(SEEN), [_, 1])
                {
                    self.now_ms = now_ms;
                    clock.sources.iter().for_each(|source| self.observe_live_peer(tasks, *source));
                }
            }
        }
    }
}

fn operator_entry(prefix: &str, operator: &CheckedNode) -> String {
    format!("{prefix}{}", short_name(operator.store.as_ref().map_or("", |store| &store.name)))
}
