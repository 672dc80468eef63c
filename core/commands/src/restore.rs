//! `wellhead topic restore`, `cluster restore`, `verify` and `claim`. The controller does the work.

use crate::args::OwnerArgs;
use crate::args::restore::{Claim, ClusterRestore, Restore, Source, Target, TopicRestore, Verify};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::{Out, grouped};
use crate::owner::connect_as_owner;
use crate::stderr::{note, print_status, progress};
use crate::{properties, time};
use indicatif::ProgressBar;
use serde_json::json;
use std::time::{Duration, Instant};
use wellhead::admin::OffsetSpec;
use wellhead::streams::calendar;
use wellhead::{Admin, Code, TopicPartition};
use wellhead_broker::restore::{Candidate, Options, Plan, Request, Status};
use wellhead_session::stored::Client;
use wellhead_session::stored::protocol::PREFIX;

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// How often progress is printed where there is no terminal.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const DAMAGE_LINES_MAX: usize = 20;
const DRY_RUN: &str = "Nothing was changed; add --execute to do it.";
const DAMAGED: &str = "The restore fails without those objects. Put them back, or add --salvage.";
const SALVAGED: &str = "Their records are left out, and the others keep their offsets.";
const TRIMMED: &str = "The topic's first records were deleted, so the rebuilt results lack them. To \
                       keep today's results, copy them first, or add --as NEW.";

pub fn topic(global: &Global, args: TopicRestore) -> CommandResult {
    let TopicRestore { name, new_name, archive, restore } = args;
    run(global, restore, Options { topic: Some(name), new_name, archive, ..Options::default() })
}

pub fn cluster(global: &Global, args: ClusterRestore) -> CommandResult {
    let ClusterRestore { without, resume, restore } = args;
    run(global, restore, Options { without, resume, ..Options::default() })
}

pub fn verify(global: &Global, Verify { source, target }: Verify) -> CommandResult {
    let Source { from, cluster } = source;
    let options = Options { connection: from, cluster, verify: true, ..Options::default() };
    let (connection, mut out) = (Connection::open(global, target)?, Out::stdout(global.json));
    let (_, status) = connection.plan(&options)?;
    let Some(plan) = status.plan else { return list(&mut out, &status.candidates) };

    let (topics, bytes) =
        (plan.topics.iter().filter(|t| t.archive.is_some()).count(), bytes(&plan));
    if out.json {
        let Plan { cluster, notes, point_ms, damage, .. } = &plan;
        out.value(&json!({
            "cluster": cluster, "topics": topics, "bytes": bytes,
            "restore_point_ms": point_ms, "damage": damage, "notes": notes,
        }))?;
    } else {
        let (cluster, bytes) = (&plan.cluster, grouped(bytes));
        out.line(&format!("Read {topics} topic(s) of cluster {cluster}, with {bytes} bytes."))?;
        describe_notes(&mut out, &plan)?;
        if plan.damage.is_empty() {
            out.line("All objects are intact.")?;
        }
    }
    out.flush()?;

    if !plan.damage.is_empty() {
        return Err(Failure::new(format!(
            "{} object(s) are missing or damaged",
            plan.damage.len()
        ))
        .hint("A restore with --salvage brings back the other records."));
    }
    if plan.lacks_topics {
        return Err(Failure::new("The backup lacks topics that applications need")
            .hint("Set remote.storage.enable=true on them."));
    }
    Ok(())
}

pub fn claim(global: &Global, Claim { execute, target }: Claim) -> CommandResult {
    let (connection, mut out) = (Connection::open(global, target)?, Out::stdout(global.json));
    let response = connection.request(&Request::Claim { execute })?;
    let was_read_only: bool = serde_json::from_slice(&response).map_err(|e| unexpected(&e))?;
    if out.json {
        out.value(&json!({ "executed": execute, "was_read_only": was_read_only }))?;
    } else if was_read_only {
        out.line(
            "A claim makes this cluster the writer of its archives: it uploads to them, and \
             deletes from them by retention. The cluster that it was copied or recovered from must \
             never use them again. This cluster's topics, users and settings replace those in the \
             bucket: if those are newer, run `wellhead cluster restore` on an empty node instead.",
        )?;
        out.line(if execute { "Claimed. Uploads resume." } else { DRY_RUN })?;
    } else {
        out.line("The cluster is not read-only, so there is nothing to claim.")?;
    }
    out.flush()
}

fn run(global: &Global, args: Restore, options: Options) -> CommandResult {
    let Restore { source, until, replication_factor, configs, download, salvage, execute, target } =
        args;
    let Source { from, cluster } = source;
    let until_ms = until.as_deref().map(time::given).transpose()?;
    let options = Options {
        connection: from,
        cluster,
        until_ms,
        replication_factor,
        configs,
        download,
        salvage,
        execute,
        ..options
    };

    let (connection, mut out) = (Connection::open(global, target)?, Out::stdout(global.json));
    let (job, status) = connection.plan(&options)?;
    let Some(mut plan) = status.plan else { return list(&mut out, &status.candidates) };

    let topic = options.new_name.as_ref().or(options.topic.as_ref());
    if let Some(topic) = topic {
        let lines = connection.prepare_readers(topic, true)?;
        plan.notes.extend(lines.iter().map(|line| sentence(line)));
        let is_trimmed = plan.topics.iter().flat_map(|t| &t.partitions).any(|p| p.start_offset > 0);
        if is_trimmed && lines.iter().any(|line| line.contains("rebuilt")) {
            plan.notes.push(TRIMMED.to_owned());
        }
    }

    if !plan.damage.is_empty() {
        plan.notes.push(if salvage { SALVAGED } else { DAMAGED }.to_owned());
    }

    if !out.json {
        describe(&mut out, &plan, &options)?;
        out.flush()?;
    }

    let bytes = bytes(&plan);
    if execute {
        let mut copied = Progress::new("bytes copied", bytes);
        connection.poll(job, false, &mut |status| {
            copied.set(status.copied_bytes);
            status.is_copied
        })?;
        drop(copied);
        topic.map(|topic| connection.prepare_readers(topic, false)).transpose()?;
        connection.request(&Request::Create { job })?;
        connection.poll(job, false, &mut |_| false)?;
        connection.await_leaders(&plan);
    }

    if out.json {
        let Plan { cluster, topics, notes, point_ms, damage, .. } = plan;
        out.value(&json!({
            "executed": execute, "cluster": cluster, "topics": topics,
            "restore_point_ms": point_ms, "damage": damage, "notes": notes,
        }))?;
    } else if execute {
        let (topics, bytes) = (plan.topics.len(), grouped(bytes));
        out.line(&format!("Restored {topics} topic(s) with {bytes} bytes."))?;
    } else {
        out.line(DRY_RUN)?;
    }
    out.flush()
}

struct Connection {
    /// Closes before an embedded broker does.
    admin: Admin,
    cluster: Cluster,
}

impl Connection {
    fn open(global: &Global, target: Target) -> Result<Connection> {
        let Target { data, broker_config, broker_property } = target;
        if data.is_some() {
            let (cluster, admin) = connect_as_owner(global, &OwnerArgs { data })?;
            return Ok(Connection { admin, cluster });
        }
        let file = broker_config.as_deref().map(properties::read).transpose()?;
        let properties = [file.unwrap_or_default(), broker_property].concat();
        let cluster = Cluster::with_broker(global, &properties);
        if !properties.is_empty() && !cluster.is_embedded() {
            return Err(Failure::new(
                "--broker-config and --broker-property need -b embedded://DIR",
            )
            .hint("A running node has its own properties."));
        }
        Ok(Connection { admin: cluster.admin()?, cluster })
    }

    fn request(&self, request: &Request) -> Result<Vec<u8>> {
        let body = serde_json::to_vec(request).map_err(|e| unexpected(&e))?;
        let response = self.admin.restore_request(&body, self.cluster.timeout);
        response.map_err(|error| match error.code {
            Code::CLUSTER_AUTHORIZATION_FAILED => error.into(),
            _ => self.cluster.failure(&error),
        })
    }

    /// Starts a job, and waits for its plan or its candidates.
    fn plan(&self, options: &Options) -> Result<(u64, Status)> {
        let job = self.request(&Request::Start(Box::new(options.clone())))?;
        let job = serde_json::from_slice(&job).map_err(|e| unexpected(&e))?;
        let mut reported_at = Instant::now();
        let status = self.poll(job, true, &mut |status| {
            if status.copied_bytes > 0 && reported_at.elapsed() >= REPORT_INTERVAL {
                reported_at = Instant::now();
                print_status(format_args!("{} bytes verified", grouped(status.copied_bytes)));
            }
            status.plan.is_some()
        })?;
        Ok((job, status))
    }

    /// Waits until the job has ended, or has the awaited status.
    fn poll(
        &self,
        job: u64,
        needs_plan: bool,
        is_awaited: &mut dyn FnMut(&Status) -> bool,
    ) -> Result<Status> {
        let mut pause = POLL_INTERVAL_MIN;
        loop {
            let response = self.request(&Request::Poll { job, needs_plan })?;
            let status: Status = serde_json::from_slice(&response).map_err(|e| unexpected(&e))?;
            if is_awaited(&status) || status.is_finished {
                return Ok(status);
            }
            std::thread::sleep(pause);
            pause = (pause + pause / 2).min(POLL_INTERVAL_MAX);
        }
    }

    /// Stored queries would take the restored records for new ones, so their rebuild is committed
    /// before the topic exists. A dry run returns what would happen to them.
    fn prepare_readers(&self, topic: &str, is_dry_run: bool) -> Result<Vec<String>> {
        let client = Client::from_admin(self.admin.clone());
        match client.prepare_restore(topic, is_dry_run, self.cluster.timeout) {
            // This broker has no stored queries.
            Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Ok(Vec::new()),
            Err(e) => Err(Failure::new(format!(
                "{topic} is not restored, since its stored queries cannot be rebuilt: {}",
                e.message()
            ))
            .hint(if e.code == Code::INVALID_ARG {
                "Drop the query and create it again after the restore, or add --as NEW."
            } else {
                "Correct that, and run the command again."
            })),
            Ok(lines) => Ok(lines),
        }
    }

    /// Waits until the partitions serve clients, since those of compacted topics are downloaded.
    fn await_leaders(&self, plan: &Plan) {
        let mut pending = Vec::new();
        for topic in &plan.topics {
            for (index, _) in (0..).zip(&topic.partitions).filter(|(_, p)| p.end_offset > 0) {
                pending.push((TopicPartition::new(topic.name.as_str(), index), OffsetSpec::Latest));
            }
        }
        let (total, started) = (pending.len(), Instant::now());
        let mut ready = Progress::new("partitions ready", total as u64);
        while !pending.is_empty() {
            let listed = self.admin.list_offsets(&pending, false, self.cluster.timeout);
            let errors = match listed {
                Ok(listed) => listed.into_iter().map(|(_, offset)| offset.err()).collect(),
                Err(error) => vec![Some(error); pending.len()],
            };
            // A node may not know the new topics yet.
            let may_pass = |code| {
                code == Code::TIMED_OUT
                    || started.elapsed() < self.cluster.timeout
                        && matches!(code, Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_PARTITION)
            };
            if let Some(error) = errors.iter().flatten().find(|error| !may_pass(error.code)) {
                return note(format_args!(
                    "The topics exist, but compacted ones may still be downloading: {}",
                    error.message()
                ));
            }
            let mut errors = errors.iter();
            pending.retain(|_| errors.next().is_some_and(Option::is_some));
            ready.set((total - pending.len()) as u64);
            if !pending.is_empty() {
                std::thread::sleep(POLL_INTERVAL_MAX);
            }
        }
    }
}

/// A bar on a terminal, and otherwise a line now and then.
struct Progress {
    bar: ProgressBar,
    what: &'static str,
    total: u64,
    reported_at: Instant,
}

impl Progress {
    fn new(what: &'static str, total: u64) -> Progress {
        Progress { bar: progress(what, Some(total)), what, total, reported_at: Instant::now() }
    }

    fn set(&mut self, done: u64) {
        let done = done.min(self.total);
        self.bar.set_position(done);
        if self.bar.is_hidden() && self.reported_at.elapsed() >= REPORT_INTERVAL {
            self.reported_at = Instant::now();
            print_status(format_args!(
                "{} of {} {}",
                grouped(done),
                grouped(self.total),
                self.what
            ));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn describe(out: &mut Out, plan: &Plan, options: &Options) -> CommandResult {
    let (cluster, mut rows) = (&plan.cluster, Vec::new());
    out.line(&match plan.topics.first().and_then(|topic| topic.archive.as_ref()) {
        Some(archive) if options.topic.is_some() => {
            format!("The source is archive {archive} of cluster {cluster}.")
        }
        _ => format!("The source is cluster {cluster}, with {} topic(s).", plan.topics.len()),
    })?;
    let is_listed = |name: &str| options.topic.is_some() || !name.starts_with(PREFIX);
    for topic in plan.topics.iter().filter(|topic| is_listed(&topic.name)) {
        for (index, partition) in topic.partitions.iter().enumerate() {
            // Most partitions of the internal topics are empty.
            if partition.end_offset > 0 || topic.archive.is_some() && !topic.name.starts_with("__")
            {
                rows.push(vec![
                    topic.name.clone(),
                    index.to_string(),
                    topic.replication_factor.to_string(),
                    partition.start_offset.to_string(),
                    partition.end_offset.to_string(),
                    partition.last_timestamp_ms.map_or_else(|| "-".to_owned(), time_text),
                    partition.bytes.to_string(),
                ]);
            }
        }
    }
    out.table(&["TOPIC", "PARTITION", "REPLICAS", "START", "END", "LAST RECORD", "BYTES"], &rows)?;
    describe_notes(out, plan)
}

fn describe_notes(out: &mut Out, plan: &Plan) -> CommandResult {
    if let Some(ms) = plan.point_ms {
        out.line(&format!("Applications continue from the restore point of {}.", time_text(ms)))?;
    }
    for line in plan.damage.iter().take(DAMAGE_LINES_MAX) {
        out.line(&format!("{line}."))?;
    }
    if let Some(more @ 1..) = plan.damage.len().checked_sub(DAMAGE_LINES_MAX) {
        out.line(&format!("So are {more} more objects, which --json lists."))?;
    }
    plan.notes.iter().try_for_each(|note| out.line(note))
}

fn bytes(plan: &Plan) -> u64 {
    plan.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.bytes).sum()
}

fn list(out: &mut Out, candidates: &[Candidate]) -> CommandResult {
    let is_topic = candidates.iter().any(|candidate| candidate.archive.is_some());
    if out.json {
        out.value(&json!({ "executed": false, "candidates": candidates }))?;
    } else {
        let row = |c: &Candidate| {
            let mut row =
                vec![c.cluster.clone(), c.partitions.to_string(), time_text(c.uploaded_ms)];
            if let Some(archive) = &c.archive {
                row.extend([archive.clone(), if c.is_deleted { "yes" } else { "no" }.to_owned()]);
            } else {
                row.push(c.restored_from.clone().unwrap_or_else(|| "-".to_owned()));
            }
            row
        };
        let last: &[_] = if is_topic { &["ARCHIVE", "DELETED"] } else { &["RESTORED FROM"] };
        let rows: Vec<_> = candidates.iter().map(row).collect();
        out.table(&[&["CLUSTER", "PARTITIONS", "UPLOADED"], last].concat(), &rows)?;
    }
    out.flush()?;
    let (what, flag) = if is_topic { ("archives", "--archive") } else { ("clusters", "--cluster") };
    Err(Failure::new(format!("The bucket has {} {what} that match", candidates.len()))
        .hint(format!("Choose one with {flag} ID.")))
}

fn sentence(clause: &str) -> String {
    let mut chars = clause.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).chain(['.']).collect()
}

fn time_text(ms: i64) -> String {
    let mut text = Vec::new();
    calendar::write(ms, &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

fn unexpected(error: &serde_json::Error) -> Failure {
    Failure::new(format!("The broker's response cannot be read: {error}"))
        .hint("Use the command of the broker's version.")
}
