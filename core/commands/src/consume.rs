//! `wellhead consume`: prints records, by assignment or as a group member.
//!
//! An unreadable partition is reported and sets the exit code, while the others continue. A bounded
//! read (-e, -c, e@TIME) terminates even if the broker is gone.

mod key;
mod share;

use crate::args::Consume;
use crate::connect::{Cluster, ProbeResult};
use crate::fail::{CommandResult, Failure, Result};
use crate::format::{Format, record_json};
use crate::global::Global;
use crate::offsets::{self, Range, Start};
use crate::output::Out;
use crate::schemas::Schemas;
use crate::stderr::note;
use crate::{stop, topic};
use std::collections::{BTreeSet, HashMap};
use std::io::Write;
use std::time::{Duration, Instant};
use wellhead::admin::OffsetSpec;
use wellhead::{
    Admin, Code, Consumer, Error, Event, OFFSET_INVALID, RecordSet, TopicPartition,
    TopicPartitionOffset,
};

const POLL: Duration = Duration::from_millis(200);
const RECORDS_PER_POLL: usize = 10_000;

pub fn run(global: &Global, args: &Consume) -> CommandResult {
    let cluster = Cluster::new(global);
    let range = offsets::parse(&args.offset)?;
    let null = if args.null { "NULL" } else { "" };
    let format = match &args.format {
        Some(f) => Format::parse(f, null)?,
        None => Format::plain(args.key_delimiter.as_deref(), &args.delimiter, null),
    };
    let schemas =
        cluster.registry(args.registry.as_ref())?.map(|url| Schemas::at(&url)).transpose()?;
    let printer = Printer {
        out: Out::stdout(global.json),
        format,
        key: args.key.clone().map(std::ffi::OsString::into_encoded_bytes),
        schemas,
        buf: Vec::new(),
        left: args.count.unwrap_or(u64::MAX),
    };
    if printer.left == 0 {
        return Ok(());
    }
    cluster.check_reachable()?;
    match &args.group {
        Some(group) if args.share => share::run(&cluster, args, group, printer),
        Some(group) => in_group(&cluster, args, group, range, printer),
        None => by_assignment(&cluster, args, range, printer),
    }
}

/// Prints until its count is reached.
struct Printer {
    out: Out,
    format: Format,
    /// Decodes records that begin with a schema id.
    schemas: Option<Schemas>,
    /// Records with another key are skipped.
    key: Option<Vec<u8>>,
    buf: Vec<u8>,
    left: u64,
}
impl Printer {
    /// Prints the records from `begin` up to `end`; they are flushed, since the next poll may wait.
    fn records(&mut self, set: &RecordSet, begin: i64, end: i64) -> CommandResult {
        self.buf.clear();
        let key = self.key.as_deref();
        for r in set.iter().filter(|r| r.offset >= begin && (key.is_none() || r.key == key)) {
            if self.left == 0 || r.offset >= end {
                break;
            }
            self.left -= 1;
            let shown = self
                .schemas
                .as_mut()
                .map(|s| s.show(&set.topic, &r))
                .transpose()?
                .unwrap_or_default();
            let r = shown.on(r);
            if self.out.json {
                let mut record = record_json(&set.topic, set.partition, &r);
                for (name, text) in [("key", &shown.key), ("value", &shown.value)] {
                    if let Some(value) = text.as_ref().and_then(|t| serde_json::from_str(t).ok()) {
                        record[name] = value;
                    }
                }
                let _ = writeln!(self.buf, "{record}");
            } else {
                self.format.print(&mut self.buf, &set.topic, set.partition, &r);
            }
        }
        self.out.raw(&self.buf)
    }
    fn poll_max(&self) -> usize {
        let left = usize::try_from(self.left).ok().filter(|_| self.key.is_none());
        left.unwrap_or(usize::MAX).min(RECORDS_PER_POLL)
    }
}

/// The offsets to print from a partition: `begin..end` (`i64::MAX`: unbounded).
#[derive(Clone, Copy)]
struct Span {
    begin: i64,
    end: i64,
}

/// The partitions to read, with the offset to read from.
fn plan(
    cluster: &Cluster,
    args: &Consume,
    range: Range,
) -> Result<Vec<(TopicPartition, i64, Span)>> {
    let admin = cluster.admin()?;
    let start = range.start.unwrap_or(Start::Beginning);
    if start == Start::Stored {
        return Err(Failure::new("Stored offsets belong to a group").hint("Name it with -G GROUP."));
    }

    let mut partitions = Vec::new();
    for name in &args.topics {
        let t = topic::one(cluster, &admin, name)?;
        for &p in &args.partition {
            if !t.partitions.iter().any(|q| q.id == p) {
                let n = t.partitions.len();
                return Err(Failure::new(format!("Topic {name} has no partition {p}"))
                    .hint(format!("It has {n}, from 0 to {}.", n.saturating_sub(1))));
            }
        }
        let wanted = t
            .partitions
            .iter()
            .filter(|p| args.partition.is_empty() || args.partition.contains(&p.id));
        partitions.extend(wanted.map(|p| TopicPartition::new(t.name.clone(), p.id)));
    }

    let mut bounds = if matches!(start, Start::Beginning | Start::Stored) {
        topic::bounds(cluster, &admin, &partitions)?
    } else {
        let bounds = topic::available_bounds(cluster, &admin, &partitions)?.into_iter();
        bounds.map(|(first, next)| (first.unwrap_or(0), next)).collect()
    };
    let blocked = limit_to_stable(cluster, &admin, &partitions, &mut bounds)?;
    if let Some(tp) = blocked.filter(|_| args.exit) {
        note(format_args!(
            "The newest records of {tp} are behind an open transaction, and are not printed. \
             `wellhead txn list --topic {}` shows it.",
            tp.topic
        ));
    }

    let read_committed = is_read_committed(cluster);
    let at_time = |ms| {
        topic::list_offsets(cluster, &admin, &partitions, OffsetSpec::Timestamp(ms), read_committed)
    };
    let starts =
        if let Start::Time(ms) = start { at_time(ms)? } else { vec![-1; partitions.len()] };
    let ends = range.end_time.map(at_time).transpose()?;

    if (args.exit || ends.is_some())
        && ProbeResult::probe(&admin, cluster.timeout) == ProbeResult::NoController
    {
        note(
            "The broker knows no controller. If it is isolated, other nodes may have newer \
             records than those printed.",
        );
    }
    if let Start::At(n) = start {
        warn_out_of_range(n, partitions.iter().zip(&bounds));
    }

    Ok(partitions
        .into_iter()
        .enumerate()
        .map(|(i, tp)| {
            let (first, next) = bounds[i];
            let found = |o: i64| (o >= 0).then_some(o);
            let begin = offsets::resolve(start, first, next, found(starts[i]));
            // A time that no record has reached yet ends at what is there now.
            let end = match (&ends, args.exit) {
                (Some(ends), _) => found(ends[i]).map_or(next, |end| end.min(next)),
                (None, true) => next,
                (None, false) => i64::MAX,
            };
            // A partition that has not come so far yet is waited for at its end.
            (tp, begin.min(next), Span { begin, end })
        })
        .collect())
}

fn is_read_committed(cluster: &Cluster) -> bool {
    let level = cluster.properties(&[]).into_iter().rfind(|(name, _)| name == "isolation.level");
    !level.is_some_and(|(_, level)| level.trim().eq_ignore_ascii_case("read_uncommitted"))
}

/// Lowers the end offsets to the last stable offsets, unless the consumer reads uncommitted
/// records. Returns a partition where they differ.
fn limit_to_stable<'a>(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &'a [TopicPartition],
    bounds: &mut [(i64, i64)],
) -> Result<Option<&'a TopicPartition>> {
    if !is_read_committed(cluster) {
        return Ok(None);
    }
    let mut blocked = None;
    let stable = topic::last_stable_offsets(cluster, admin, partitions)?;
    for ((tp, (_, end)), stable) in partitions.iter().zip(bounds).zip(stable) {
        if stable < *end {
            *end = stable;
            blocked.get_or_insert(tp);
        }
    }
    Ok(blocked)
}

/// With several partitions, an out-of-range offset is a warning, not an error.
fn warn_out_of_range<'a>(
    asked: i64,
    partitions: impl Iterator<Item = (&'a TopicPartition, &'a (i64, i64))>,
) {
    let (mut before, mut behind) = (Vec::new(), Vec::new());
    for (tp, &(first, next)) in partitions {
        if asked < first {
            before.push(format!("{tp} begins at {first}"));
        } else if asked > next {
            behind.push(format!("{tp} ends at {next}"));
        }
    }
    for (which, what) in [(before, "is not there any more"), (behind, "is not there yet")] {
        if let Some(one) = which.first() {
            let more = if which.len() > 1 {
                format!(", and likewise for {} more", which.len() - 1)
            } else {
                String::new()
            };
            note(format_args!("Offset {asked} {what}: {one}{more}."));
        }
    }
}

/// Reports a consumer's errors, and decides when a bounded read fails.
struct ErrorTracker<'a> {
    cluster: &'a Cluster,
    /// Whether the consumer is expected to exit on its own.
    bounded: bool,
    /// Since when no broker has answered.
    unreachable_since: Option<(Instant, Error)>,
    /// Partitions that can no longer be consumed.
    halted: BTreeSet<TopicPartition>,
    /// Since when the unfinished partitions have been at these positions.
    stalled_since: Option<(Instant, Vec<TopicPartitionOffset>)>,
}
impl<'a> ErrorTracker<'a> {
    fn new(cluster: &'a Cluster, args: &Consume) -> Self {
        let bounded =
            args.exit || args.count.is_some() || args.offset.iter().any(|o| o.starts_with("e@"));
        Self {
            cluster,
            bounded,
            unreachable_since: None,
            halted: BTreeSet::new(),
            stalled_since: None,
        }
    }
    /// Records that a broker responded.
    fn on_response(&mut self) {
        self.unreachable_since = None;
        self.stalled_since = None;
    }
    /// Reports transient errors, which the client retries. Returns the newly halted partitions.
    /// `past` gives the command that resumes after an offset.
    fn error(
        &mut self,
        consumer: &Consumer,
        e: &Error,
        past: impl Fn(&TopicPartition, i64) -> String,
    ) -> Result<Vec<TopicPartition>> {
        if e.code == Code::BAD_MSG {
            let mut new: Vec<_> = consumer.halted();
            new.retain(|o| self.halted.insert(o.tp()));
            let ways: Vec<String> =
                new.iter().filter(|o| o.offset >= 0).map(|o| past(&o.tp(), o.offset)).collect();
            let failure = Failure::new(e.message());
            note(if ways.is_empty() { failure } else { failure.hint(ways.join(" ")) });
            return Ok(new.iter().map(TopicPartitionOffset::tp).collect());
        }
        self.tolerate(e).map(|()| Vec::new())
    }
    /// Reports a transient error, and fails for any other.
    fn tolerate(&mut self, e: &Error) -> CommandResult {
        let away = matches!(e.code, Code::TRANSPORT | Code::RESOLVE | Code::ALL_BROKERS_DOWN);
        // A topic that was deleted meanwhile has no end to come to.
        let deleted = e.code == Code::UNKNOWN_TOPIC_OR_PART && self.bounded;
        if e.fatal || deleted || !(away || e.retriable()) {
            return Err(self.cluster.failure(e));
        }
        if e.code == Code::ALL_BROKERS_DOWN {
            self.unreachable_since.get_or_insert_with(|| (Instant::now(), e.clone()));
        }
        note(format_args!("{} (trying again)", e.message()));
        Ok(())
    }
    /// Fails if the consumer is bounded and no broker has responded for --timeout.
    fn check(&self) -> CommandResult {
        match &self.unreachable_since {
            Some((since, e)) if self.bounded && since.elapsed() >= self.cluster.timeout => {
                Err(self.cluster.failure(e))
            }
            _ => Ok(()),
        }
    }
    /// Fails if the consumer is bounded, and a tiered partition has delivered none of its records
    /// for --timeout. The client would wait for the bucket for ever. Call it after an empty poll,
    /// with the positions in the partitions that have more records.
    fn check_bucket(&mut self, mut positions: Vec<TopicPartitionOffset>) -> CommandResult {
        positions.sort_by_key(TopicPartitionOffset::tp);
        self.stalled_since.take_if(|(_, earlier)| *earlier != positions);
        let (cluster, timeout) = (self.cluster, self.cluster.timeout);
        self.stalled_since.get_or_insert_with(|| (Instant::now(), positions));
        let stalled = self.stalled_since.take_if(|(since, _)| since.elapsed() >= timeout);
        let Some((_, stalled)) = stalled.filter(|(_, all)| self.bounded && !all.is_empty()) else {
            return Ok(());
        };
        let partitions: Vec<_> = stalled.iter().map(TopicPartitionOffset::tp).collect();
        let tiered = cluster.admin()?.upload_backlogs(&partitions, timeout).unwrap_or_default();
        let Some((tp, ..)) = tiered.first() else { return Ok(()) };
        Err(Failure::new(format!(
            "No record of {tp} has arrived within {} s: its leader may be unable to read the bucket",
            timeout.as_secs()
        ))
        .hint("The leader's log names the cause. --timeout SECONDS waits longer."))
    }
    /// The command's result if nothing else failed.
    fn outcome(&self) -> CommandResult {
        if self.halted.is_empty() { Ok(()) } else { Err(Failure::already_reported(1)) }
    }
}

/// Resumes at a valid offset after retention overtook the consumer or the log was truncated.
fn catch_up(
    cluster: &Cluster,
    consumer: &Consumer,
    open: &HashMap<TopicPartition, Span>,
) -> CommandResult {
    for o in consumer.halted().into_iter().filter(|o| open.contains_key(&o.tp())) {
        let tp = o.tp();
        let (first, next) =
            consumer.query_watermarks(&tp, cluster.timeout).map_err(|e| cluster.failure(&e))?;
        let position =
            consumer.position(std::slice::from_ref(&tp)).first().map_or(-1, |p| p.offset);
        if position > next {
            note(format_args!(
                "{tp} was truncated to offset {next}, below the consumer's position {position}."
            ));
        } else {
            note(format_args!(
                "Records of {tp} below offset {first} were deleted before they were read."
            ));
        }
        consumer.seek(&tp, if position > next { next } else { first }, cluster.timeout)?;
    }
    Ok(())
}

fn by_assignment(
    cluster: &Cluster,
    args: &Consume,
    range: Range,
    mut printer: Printer,
) -> CommandResult {
    let mut open: HashMap<TopicPartition, Span> = HashMap::new();
    let mut assignment = Vec::new();
    let mut partitions = plan(cluster, args, range)?;
    let stop = stop::listen(|_| {})?;
    key::print_indexed(cluster, &mut partitions, &mut printer, &|| !stop.requested())?;

    for (tp, from, span) in partitions {
        if from < span.end {
            assignment.push(tp.at(from));
            open.insert(tp, span);
        }
    }
    if open.is_empty() {
        return Ok(());
    }

    let consumer = Consumer::new(cluster.properties(&[
        ("enable.partition.eof", "true"),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", "error"),
    ]))?;
    let mut watch = ErrorTracker::new(cluster, args);
    consumer.assign(&assignment)?;

    let mut caught_up = BTreeSet::new();
    while !open.is_empty() && printer.left > 0 && !stop.requested() {
        watch.check()?;
        let events = consumer.poll(printer.poll_max(), POLL).map_err(|e| cluster.failure(&e))?;
        if events.is_empty() {
            let behind: Vec<_> =
                open.keys().filter(|tp| !caught_up.contains(*tp)).cloned().collect();
            watch.check_bucket(consumer.position(&behind))?;
        }

        for event in events {
            match event {
                Event::Records(set) => {
                    watch.on_response();
                    let tp = TopicPartition::new(set.topic.clone(), set.partition);
                    let Some(&Span { begin, end }) = open.get(&tp) else { continue };
                    printer.records(&set, begin, end)?;
                    if !set.is_empty() && set.last_offset() + 1 >= end {
                        open.remove(&tp);
                        consumer.incremental_unassign(&[tp])?;
                    }
                }

                // Transaction markers and compaction leave gaps, so the last offset may have no
                // record.
                Event::PartitionEof { topic, partition, offset } => {
                    watch.on_response();
                    let tp = TopicPartition::new(topic, partition);
                    if open.get(&tp).is_some_and(|span| offset >= span.end) {
                        open.remove(&tp);
                    }
                    caught_up.insert(tp);
                }

                Event::Error(e) if e.code == Code::AUTO_OFFSET_RESET => {
                    catch_up(cluster, &consumer, &open)?;
                }
                Event::Error(e) => {
                    let past = |tp: &TopicPartition, o| {
                        format!(
                            "`wellhead consume {} -p {} -o {o}` resumes after it.",
                            tp.topic, tp.partition
                        )
                    };
                    for tp in watch.error(&consumer, &e, past)? {
                        if open.remove(&tp).is_some() {
                            consumer.incremental_unassign(&[tp])?;
                        }
                    }
                }
                Event::Assign(_) | Event::Revoke { .. } | Event::Committed { .. } => {}
            }
        }
        printer.out.flush()?;
    }

    printer.out.flush()?;
    let _ = consumer.close(Duration::from_secs(1));
    if watch.bounded && printer.left > 0 && !open.is_empty() {
        stop.early()?;
    }
    watch.outcome()
}

fn in_group(
    cluster: &Cluster,
    args: &Consume,
    group: &str,
    range: Range,
    mut printer: Printer,
) -> CommandResult {
    let consumer = group_consumer(cluster, args, group, range)?;
    let stop = stop::listen(|_| {})?;
    consumer.set_rebalance_events(true);
    let topics: Vec<&str> = args.topics.iter().map(String::as_str).collect();
    consumer.subscribe(&topics)?;

    let mut member = Member {
        consumer: &consumer,
        group,
        errors: ErrorTracker::new(cluster, args),
        assigned: HashMap::new(),
        printed: BTreeSet::new(),
        joined: false,
    };
    let done = |member: &Member| args.exit && member.at_end();

    // A rebalance can block a new member for minutes while it waits for an unresponsive one.
    let give_up = Instant::now() + cluster.timeout;
    while printer.left > 0 && !stop.requested() && !done(&member) {
        if args.exit && !member.joined && Instant::now() > give_up {
            consumer.set_rebalance_events(false);
            let _ = consumer.close(Duration::from_secs(1));
            return Err(Failure::new(format!(
                "The group {group} gave this consumer no partitions within {} s",
                cluster.timeout.as_secs()
            ))
            .hint(format!(
                "A member may be unresponsive: `wellhead group describe {group}` lists them. \
                 --timeout waits longer."
            )));
        }

        member.errors.check()?;
        let events = consumer.poll(printer.poll_max(), POLL).map_err(|e| cluster.failure(&e))?;
        if events.is_empty() {
            let behind = member.assigned.iter().filter(|(_, at_end)| !**at_end);
            let behind: Vec<_> = behind.map(|(tp, _)| tp.clone()).collect();
            member.errors.check_bucket(consumer.position(&behind))?;
        }

        for event in events {
            member.event(event, &mut printer)?;
        }
        printer.out.flush()?;
        if member.is_halted() {
            break;
        }
    }

    printer.out.flush()?;
    // Otherwise closing would wait for this loop to handle the revocation.
    consumer.set_rebalance_events(false);
    consumer.close(cluster.timeout).map_err(|e| cluster.failure(&e))?;
    if member.errors.bounded && printer.left > 0 && !done(&member) {
        stop.early()?;
    }
    member.errors.outcome()
}

/// Creates a group consumer after checking that the options suit a group and the topics exist.
fn group_consumer(
    cluster: &Cluster,
    args: &Consume,
    group: &str,
    range: Range,
) -> Result<Consumer> {
    let reset = match range.start {
        None | Some(Start::Stored | Start::Beginning) => "earliest",
        Some(Start::End) => "latest",
        Some(_) => {
            return Err(Failure::new("A group starts at its committed offsets").hint(format!(
                "Change them with `wellhead group reset {group}`; -o beginning and -o end \
                 apply only without committed offsets."
            )));
        }
    };
    if range.end_time.is_some() {
        return Err(Failure::new("A group cannot end at a time")
            .hint("Leave out -G to read by assignment."));
    }
    let consumer = Consumer::new(cluster.properties(&[
        ("group.id", group),
        ("enable.partition.eof", "true"),
        ("enable.auto.offset.store", "false"),
        ("auto.offset.reset", reset),
    ]))?;
    if args.topics.iter().any(|t| !t.starts_with('^')) {
        // A name that is mistyped would wait for ever.
        let admin = cluster.admin()?;
        for name in args.topics.iter().filter(|t| !t.starts_with('^')) {
            topic::one(cluster, &admin, name)?;
        }
    }
    Ok(consumer)
}

/// This reader as a member of its group.
struct Member<'a> {
    consumer: &'a Consumer,
    group: &'a str,
    errors: ErrorTracker<'a>,
    /// The assigned partitions, and whether each has reached its end.
    assigned: HashMap<TopicPartition, bool>,
    /// The partitions from which records were printed.
    printed: BTreeSet<TopicPartition>,
    joined: bool,
}
impl Member<'_> {
    fn at_end(&self) -> bool {
        self.joined && self.assigned.values().all(|&at_end| at_end)
    }
    /// Nothing more can come.
    fn is_halted(&self) -> bool {
        !self.assigned.is_empty() && self.assigned.keys().all(|tp| self.errors.halted.contains(tp))
    }
    fn event(&mut self, event: Event, printer: &mut Printer) -> CommandResult {
        let (consumer, group) = (self.consumer, self.group);
        match event {
            Event::Records(set) => {
                self.errors.on_response();
                printer.records(&set, 0, i64::MAX)?;
                let tp = TopicPartition::new(set.topic.clone(), set.partition);
                if let Some(at_end) = self.assigned.get_mut(&tp) {
                    *at_end = false;
                }
                // Commit only flushed records, so that those lost to a broken pipe are consumed
                // again.
                printer.out.flush()?;
                if !set.is_empty() {
                    let _ = consumer.store_offsets(&[tp.at(set.last_offset() + 1)]);
                    self.printed.insert(tp);
                }
            }

            Event::PartitionEof { topic, partition, offset } => {
                self.errors.on_response();
                let tp = TopicPartition::new(topic, partition);
                // Commits past trailing markers, which would otherwise count as lag.
                if self.printed.contains(&tp) && printer.left > 0 {
                    let _ = consumer.store_offsets(&[tp.at(offset)]);
                }
                self.assigned.insert(tp, true);
            }

            Event::Assign(partitions) => {
                self.joined = true;
                self.assigned.extend(partitions.iter().map(|p| (p.tp(), false)));
                if consumer.rebalance_protocol() == "COOPERATIVE" {
                    consumer.incremental_assign(&partitions)?;
                } else {
                    consumer.assign(&partitions)?;
                }
            }

            Event::Revoke { partitions, lost } => {
                let gone: Vec<TopicPartition> =
                    partitions.iter().map(TopicPartitionOffset::tp).collect();
                self.assigned.retain(|tp, _| !gone.contains(tp));
                if !lost {
                    let _ = consumer.commit(None, self.errors.cluster.timeout);
                }
                if consumer.rebalance_protocol() == "COOPERATIVE" {
                    consumer.incremental_unassign(&gone)?;
                } else {
                    consumer.unassign()?;
                }
            }

            Event::Committed { error: Some(e), offsets }
                if offsets.iter().any(|o| o.offset != OFFSET_INVALID) =>
            {
                note(format_args!("offsets were not committed: {}", e.message()));
            }
            Event::Committed { .. } => {}

            Event::Error(e) => {
                let past = |tp: &TopicPartition, offset| {
                    let to = format!("--topic {}:{} --to-offset {offset}", tp.topic, tp.partition);
                    format!(
                        "`wellhead group reset {group} {to} --execute` moves the group past it."
                    )
                };
                self.assigned.extend(
                    self.errors.error(consumer, &e, past)?.into_iter().map(|tp| (tp, true)),
                );
            }
        }
        Ok(())
    }
}
