//! Turns the commit records of a reader's writers into holds on its watermark.

use super::StoredWriters;
use super::barrier::Barrier;
use super::discovery::WriterGraph;
use super::gate::LookupGate;
use super::log_reader::{RecordBuffer, application_of, log_of};
use super::writer::{Writer, event_time};
use crate::run::port::Consumer;
use crate::run::ranges::Connection;
use crate::run::settings::Settings;
use crate::run::{Config, sink_ownership};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::{Event, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Engine, NO_HOLD, SourceDemand, Warnings, WriterProgress};

/// The default of `writer.timeout.ms`. It exceeds the default session timeout.
const WRITER_TIMEOUT_MS: i64 = 60_000;
/// How often a reader looks for new writers while it has input or waits.
const SCAN_INTERVAL_MS: i64 = 10_000;
const RESCAN_MS: i64 = 200;
/// A periodic scan waits at least this multiple of the time that the last one took.
const SCAN_BACKOFF_FACTOR: i64 = 20;
/// Writers that start within this time of each other count as started together.
const STARTUP_MS: i64 = 5_000;
const BARRIER_INTERVAL_MS: i64 = 100;
/// A writer that is behind for this long without a commit is reported.
const REPORT_AFTER_MS: i64 = 2_000;
/// After this long without a record or a commit, the reader polls and scans rarely.
const QUIET_AFTER_MS: i64 = 12_000;

/// The writers of one reader. It is valid for one assignment, whose offsets only rise.
#[derive(Default)]
pub struct Upstream {
    graph: WriterGraph,
    catalog: Option<StoredWriters>,
    timeout_ms: i64,
    is_bounded: bool,
    /// ACLs may hide commit topics from it.
    has_credentials: bool,
    gate: LookupGate,
    /// By application and topic.
    checks: BTreeMap<(String, String), IdleCheck>,
    buffers: BTreeMap<String, RecordBuffer>,
    /// The graph's version at the last `take_assignment`.
    assigned_version: u64,
    /// The writers that hold something back.
    awaited: BTreeSet<String>,
    /// The rest is in wall-clock time. By topic: when it last had records.
    fetched_ms: BTreeMap<Arc<str>, i64>,
    scanned_ms: i64,
    scan_backoff_ms: i64,
    listed_ms: i64,
    checked_ms: i64,
    caught_up_ms: i64,
    /// Since when scans have been partial.
    partial_ms: Option<i64>,
}

/// A barrier that lets the watermark pass an idle writer, with the demand at its start.
struct IdleCheck {
    barrier: Barrier,
    watermark: i64,
    complete: i64,
}

impl Upstream {
    pub fn new(engine: &Engine, config: &Config, catalog: Option<StoredWriters>) -> Upstream {
        let configured = Settings::parse(&config.client).ok().and_then(|s| s.writer_timeout_ms);
        let timeout_ms = configured.unwrap_or(WRITER_TIMEOUT_MS);
        let topics = if timeout_ms > 0 { engine.followed_topics() } else { Vec::new() };
        let sinks = sink_ownership::sinks(engine.plan()).into_iter().map(str::to_owned).collect();
        let graph = WriterGraph::new(&config.application, topics, sinks);
        let mut upstream = Upstream { graph, catalog, timeout_ms, ..Upstream::default() };
        let protocol = config.client.iter().rfind(|(name, _)| name == "security.protocol");
        upstream.has_credentials =
            protocol.is_some_and(|(_, value)| !value.eq_ignore_ascii_case("plaintext"));
        upstream.gate.topics = engine.lookup_topics();
        upstream
    }

    /// Looks for writers, and holds the engine at their watermarks.
    pub fn scan(&mut self, connection: Connection<'_>, engine: &mut Engine) -> Result<()> {
        if self.graph.topics.is_empty() {
            return Ok(());
        }
        let now_ms = connection.clock.wall_ms();
        self.list_stored(now_ms);
        self.graph.scan(connection)?;
        self.scanned_ms = now_ms;
        self.scan_backoff_ms = (connection.clock.wall_ms() - now_ms) * SCAN_BACKOFF_FACTOR;
        self.partial_ms = self.graph.is_partial.then(|| self.partial_ms.unwrap_or(now_ms));
        self.expire_writers(connection);
        self.update(connection, engine, false);
        let mut topics = engine.lookup_topics();
        self.gate.topics.streams.append(&mut topics.streams);
        self.gate.topics.tables.append(&mut topics.tables);
        Ok(())
    }

    /// Call it before records are fed. The first ones after a silence may be from a new writer.
    pub fn observe(
        &mut self,
        connection: Connection<'_>,
        engine: &mut Engine,
        event: &Event,
    ) -> Result<()> {
        let Event::Records(set) = event else { return Ok(()) };
        if !self.graph.topics.iter().any(|topic| *topic == *set.topic) {
            return Ok(());
        }
        let now_ms = connection.clock.wall_ms();
        let last_ms = self.fetched_ms.insert(set.topic.clone(), now_ms).unwrap_or(0);
        if now_ms - last_ms >= STARTUP_MS { self.scan(connection, engine) } else { Ok(()) }
    }

    /// Returns the event, unless it has to wait for the table of a lookup.
    pub fn admit(&mut self, event: Event, consumer: &dyn Consumer) -> Result<Option<Event>> {
        self.gate.admit(event, consumer)
    }

    /// The commit topics to follow, if they have changed.
    pub fn take_assignment(&mut self) -> Option<Vec<TopicPartitionOffset>> {
        let version = std::mem::replace(&mut self.assigned_version, self.graph.version);
        let logs = self.graph.followed().map(|(a, writer)| log_of(a).at(writer.next_offset));
        (version != self.graph.version).then(|| logs.collect())
    }

    /// Reads new commits from the consumer of `take_assignment`, and updates the engine's holds.
    pub fn poll(
        &mut self,
        connection: Connection<'_>,
        engine: &mut Engine,
        logs: Option<&dyn Consumer>,
    ) -> Result<()> {
        let now_ms = connection.clock.wall_ms();
        for event in logs.map_or(Ok(Vec::new()), |logs| logs.poll(10_000, Duration::ZERO))? {
            self.graph.is_stale |= matches!(event, Event::Error(_));
            let Event::Records(set) = event else { continue };
            let application = application_of(&set.topic);
            let Some(writer) = self.graph.writers.get(application) else { continue };
            let buffer = self.buffers.entry(application.to_owned()).or_default();
            buffer.push(&set, &(writer.next_offset..i64::MAX))?;
            self.graph.apply(application, buffer, set.last_offset() + 1, now_ms);
        }
        let has_changed = (now_ms - self.listed_ms).abs() >= RESCAN_MS && self.list_stored(now_ms);
        if has_changed || self.is_scan_due(now_ms) {
            return self.scan(connection, engine);
        }
        if !self.graph.writers.is_empty() {
            self.update(connection, engine, false);
        }
        Ok(())
    }

    /// Finds the writers for a bounded read, which waits for none of them.
    pub fn for_history(
        connection: Connection<'_>,
        engine: &mut Engine,
        config: &Config,
    ) -> Result<Upstream> {
        let mut upstream = Upstream {
            caught_up_ms: i64::MAX,
            is_bounded: true,
            ..Upstream::new(engine, config, None)
        };
        upstream.scan(connection, engine)?;
        Ok(upstream)
    }

    /// Lets the watermark pass each writer that has no unread input, without waiting for idleness.
    pub fn catch_up(&mut self, connection: Connection<'_>, engine: &mut Engine) -> Result<()> {
        if !self.graph.writers.is_empty() {
            self.scan(connection, engine)?;
            self.caught_up_ms = connection.clock.wall_ms();
            self.checks.clear();
            self.update(connection, engine, true);
        }
        Ok(())
    }

    /// Reads the latest commits of the known writers.
    pub fn refresh(&mut self, connection: Connection<'_>, engine: &mut Engine) -> Result<()> {
        if self.graph.writers.is_empty() { Ok(()) } else { self.scan(connection, engine) }
    }

    /// Whether the writers' watermark may rise without further input.
    pub fn may_advance(&self, now_ms: i64) -> bool {
        !self.awaited.is_empty() || self.graph.writers.values().any(|w| w.is_live(now_ms))
    }

    /// Tells the engine how far the writers' event time has got, at the end of a bounded read.
    pub fn announce(&mut self, connection: Connection<'_>, engine: &mut Engine) {
        self.is_bounded = false;
        self.update(connection, engine, true);
    }

    /// Removes all holds of writers, at the end of a bounded read.
    pub fn finish(&self, engine: &mut Engine) {
        for topic in &self.graph.topics {
            engine.set_writer_progress(topic, WriterProgress::default());
        }
    }

    /// The partitions that the gate has paused.
    pub fn paused(&self) -> &BTreeSet<TopicPartition> {
        &self.gate.paused
    }

    /// The events that have passed the gate. The caller has paused the partitions in `paused`.
    pub fn release(
        &mut self,
        connection: Connection<'_>,
        engine: &Engine,
        consumer: &dyn Consumer,
        paused: &BTreeSet<TopicPartition>,
    ) -> Result<Vec<Event>> {
        if self.gate.is_waiting()
            && !self.may_lack_writers()
            && self.gate.poll(connection, &mut self.graph, engine, self.is_bounded)
        {
            return self.gate.release(consumer, paused);
        }
        Ok(Vec::new())
    }

    /// How long the reader may sleep, because a writer's commit does not end its poll.
    pub fn poll_timeout(&self, now_ms: i64) -> Duration {
        let is_waiting = self.is_waiting() || self.graph.is_stale;
        Duration::from_millis(match (is_waiting, self.is_quiet(now_ms)) {
            (true, false) if self.gate.is_waiting() => 10,
            (true, false) => 50,
            (false, false) if !self.graph.writers.is_empty() => 500,
            (true, true) => 1_000,
            (false, _) => u64::MAX,
        })
    }

    /// Why results are delayed, if a writer is paused or makes no progress.
    pub fn status(&self, engine: &Engine, now_ms: i64) -> Option<String> {
        let writers = self.graph.writers.iter().filter(|_| engine.waits_for_writers());
        writers.filter(|(_, writer)| !writer.is_gone).find_map(|(application, writer)| {
            let cause = if writer.stored.as_ref().is_some_and(|stored| stored.is_paused) {
                "is paused"
            } else if self.is_waiting() && now_ms - writer.behind_ms? >= REPORT_AFTER_MS {
                "has unprocessed input"
            } else {
                return None;
            };
            let recorded = writer.progress.as_ref().and_then(|progress| progress.query.as_ref());
            Some(match writer.stored.as_ref().map(|stored| &stored.name).or(recorded) {
                Some(name) => format!("waiting for the upstream query {name}, which {cause}"),
                None => {
                    format!("waiting for the upstream application {application}, which {cause}")
                }
            })
        })
    }

    pub fn warnings(&self, engine: &Engine) -> Warnings {
        super::warnings::collect(&self.graph, engine, self.catalog.is_some(), self.has_credentials)
    }

    /// The reader's name, if it is a stored query.
    pub fn own_name(&self) -> Option<String> {
        let own = self.graph.stored.iter().find(|s| s.application == self.graph.application);
        own.map(|stored| stored.name.clone())
    }

    fn is_waiting(&self) -> bool {
        self.gate.is_waiting() || !self.awaited.is_empty()
    }

    fn is_quiet(&self, now_ms: i64) -> bool {
        let heard = self.graph.writers.values().map(|writer| &writer.heard_ms);
        heard.chain(self.fetched_ms.values()).all(|ms| now_ms - ms >= QUIET_AFTER_MS)
    }

    /// Whether everything waits for a scan that can examine all applications.
    pub fn may_lack_writers(&self) -> bool {
        self.partial_ms.is_some_and(|since_ms| self.scanned_ms - since_ms < STARTUP_MS)
    }

    /// Whether others may have started with the writer that no scan has found yet.
    fn is_starting(&self, writer: &Writer) -> bool {
        writer.started_ms > self.caught_up_ms && (self.scanned_ms - writer.started_ms) < STARTUP_MS
    }

    /// Returns whether a query has changed that writes a source, or that is a known writer.
    fn list_stored(&mut self, now_ms: i64) -> bool {
        let Some(list) = &self.catalog else { return false };
        let (old, graph) = (std::mem::replace(&mut self.graph.stored, list()), &self.graph);
        self.listed_ms = now_ms;
        let matters = |query: &&super::StoredWriter| {
            graph.topics.iter().chain(graph.partitions.keys()).any(|t| query.writes.contains(t))
        };
        !Arc::ptr_eq(&old, &graph.stored)
            && !old.iter().filter(matters).eq(graph.stored.iter().filter(matters))
    }

    fn is_scan_due(&self, now_ms: i64) -> bool {
        let elapsed_ms = (now_ms - self.scanned_ms).abs();
        let has_started = |w: &Writer| self.is_starting(w) && now_ms - w.started_ms >= STARTUP_MS;
        if self.graph.writers.values().any(has_started) {
            true
        } else if self.graph.is_stale && !self.is_quiet(now_ms) {
            let backoff_ms = self.scan_backoff_ms;
            let is_urgent = !self.graph.is_partial || self.may_lack_writers();
            elapsed_ms >= RESCAN_MS.max(if is_urgent { backoff_ms / 10 } else { backoff_ms })
        } else {
            let has_input = self.fetched_ms.values().any(|ms| *ms > self.scanned_ms);
            (has_input && !self.is_quiet(now_ms) || self.is_waiting() || self.graph.is_stale)
                && elapsed_ms >= SCAN_INTERVAL_MS.min(self.timeout_ms).max(self.scan_backoff_ms)
        }
    }

    /// Gives up on programs that have ended or make no progress. A commit brings them back.
    fn expire_writers(&mut self, connection: Connection<'_>) {
        let is_overdue = |since_ms: i64| self.scanned_ms - since_ms >= self.timeout_ms;
        for (application, writer) in &mut self.graph.writers {
            let is_awaited = writer.behind_ms.is_some() || self.awaited.contains(application);
            if !is_awaited
                || writer.is_gone
                || writer.is_supervised()
                || !is_overdue(writer.heard_ms)
            {
                continue;
            }
            writer.is_gone = writer.behind_ms.is_some_and(is_overdue)
                || connection.cluster.members(application).unwrap_or_default().is_empty();
        }
    }

    /// `is_catching_up`: a writer whose input is live holds nothing back.
    pub fn update(
        &mut self,
        connection: Connection<'_>,
        engine: &mut Engine,
        is_catching_up: bool,
    ) {
        let now_ms = connection.clock.wall_ms();
        let may_check = is_catching_up || (now_ms - self.checked_ms).abs() >= BARRIER_INTERVAL_MS;
        self.awaited.clear();
        for topic in self.graph.topics.clone() {
            let mut demand = engine.source_demand(&topic, now_ms);
            let writers = self.graph.writers.iter().filter(|(_, w)| w.outputs.contains_key(&topic));
            let applications: Vec<String> = writers.map(|(a, _)| a.clone()).collect();
            // A writer may have discarded its latest rows, which still close windows.
            let times =
                applications.iter().filter_map(|a| self.graph.writers[a].exact_time(&topic));
            let plausible = 0..=now_ms + engine.announced_ahead_ms();
            let announced = times.filter(|t| demand.skew_ms == Some(0) && plausible.contains(t));
            let announced = announced.filter(|_| !self.is_bounded).fold(i64::MIN, i64::max);
            demand.watermark = demand.watermark.max(announced);
            demand.is_resuming &= applications.len() > 1 && !is_catching_up;
            let mut progress = WriterProgress::default();
            for application in applications {
                let key = (application, topic.clone());
                self.check_idle(connection, &key, &demand, (may_check, is_catching_up));
                self.add_writer(&key, &demand, &mut progress);
            }
            if self.may_lack_writers() {
                progress.watermark = i64::MIN;
            }
            progress.announced = announced.min(progress.watermark);
            engine.set_writer_progress(&topic, progress);
        }
    }

    /// Starts or continues the barrier of a writer that holds a topic back, but seems to be idle.
    fn check_idle(
        &mut self,
        connection: Connection<'_>,
        key @ (application, topic): &(String, String),
        demand: &SourceDemand,
        (may_start, ignores_live): (bool, bool),
    ) {
        let now_ms = connection.clock.wall_ms();
        let limit = |w: &Writer| event_time(w.busy_time(topic, now_ms, ignores_live), demand);
        let watermark = if demand.is_resuming { i64::MIN } else { demand.watermark };
        let attainable = watermark.min(limit(&self.graph.writers[application]));
        let output = self.graph.output(application, topic);
        let is_useful = attainable > output.advance(demand)
            || demand.complete > output.complete.unwrap_or(i64::MIN);
        if is_useful && may_start && output.caught_up.is_none() && !self.checks.contains_key(key) {
            let barrier = Barrier::new(self.graph.with_upstream(application));
            let check = IdleCheck { barrier, watermark, complete: demand.complete };
            self.checks.insert(key.clone(), check);
            self.checked_ms = now_ms;
        }
        let Some(check) = self.checks.get_mut(key) else { return };
        if check.barrier.poll(connection, &mut self.graph) {
            let writer = &self.graph.writers[application];
            let claim = writer.claim(topic, check.watermark.min(limit(writer)));
            self.graph.output(application, topic).caught_up = Some((claim, check.complete));
            self.checks.remove(key);
        }
    }

    fn add_writer(
        &mut self,
        (application, topic): &(String, String),
        demand: &SourceDemand,
        progress: &mut WriterProgress,
    ) {
        let is_starting = self.is_starting(&self.graph.writers[application]);
        let output = self.graph.output(application, topic);
        let watermark = Some(output.advance(demand)).filter(|t| !is_starting || *t == NO_HOLD);
        let [watermark, complete] = [watermark, output.complete].map(|t| t.unwrap_or(i64::MIN));
        if watermark < demand.watermark || complete < demand.complete {
            self.awaited.insert(application.clone());
        }
        progress.watermark = progress.watermark.min(watermark);
        progress.complete = progress.complete.min(complete);
        let disorder_ms = self.graph.writers[application].disorder_ms(topic);
        progress.disorder_ms = progress.disorder_ms.max(disorder_ms);
        progress.count += 1;
        progress.coalesces |= self.graph.coalesces(application);
    }
}
