//! Fetches one class of partitions from one leader (Kafka's `ReplicaFetcherThread`).
//!
//! A fetch acknowledges all earlier records, so it waits until the previous response is synced: one
//! round trip per group commit. After [`SYNC_WAIT`] it goes without the slow partitions. They, and
//! new ones, are added by a second request, which completes the one that waits at the leader.
//!
//! Each partition is in the session, waiting for a sync (`unsynced`, then `late`), or paused.

use super::fetcher_manager::{FetcherClass, FetcherCommand, FetcherId, FetcherManager, Inbox};
use super::in_flight::{FetchResult, InFlightRequests};
use super::session::{FetchSessionHandler, PartitionFetch};
use super::{FETCH, Key, ReplicationContext};
use crate::inter_broker::links::LinkError;
use crate::partition::Partition;
use crate::partition::replica::{FULL_DISK_OFFSET, LeaderResponse};
use crate::task::waiters::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::Code;
use wellhead_log::AppendError;
use wellhead_record::{BatchError, BatchRef};
use wellhead_state::replica::EpochEnd;
use wellhead_wire::views::FetchResponseView;
use wellhead_wire::{DecodeError, Reader};

/// How long an unsynced partition may delay the others.
const SYNC_WAIT: Duration = Duration::from_millis(100);
/// Doubles with each consecutive failure.
const BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// After a local disk error or a persistent failure.
const STORAGE_BACKOFF: Duration = Duration::from_secs(30);
/// Allows for corruption in transit.
const TRANSIENT_FAILURES_MAX: u32 = 3;
/// All partitions are refreshed periodically, since retention moves their log start offsets.
const REFRESH_INTERVAL: Duration = Duration::from_secs(15);
/// The fetch size until a partition has caught up, so that lagging partitions do not fill the first
/// responses.
const PROBE_BYTES: i32 = 64 * 1024;
const YIELD_BYTES: usize = 1024 * 1024;

#[derive(Default)]
struct FollowerState {
    /// Weak, so that a deleted topic's files are released.
    partition: Weak<Partition>,
    /// Has caught up at least once.
    caught_up: bool,
    /// Consecutive failures.
    failures: u32,
    /// Its key in `pauses`.
    paused_until: Option<Instant>,
}

impl FollowerState {
    fn note_error(&self, error: Arc<str>) {
        if let Some(partition) = self.partition.upgrade() {
            let (topic, number) = (partition.log.topic(), partition.log.partition());
            tracing::debug!(topic, partition = number, "a replica fetch failed: {error}");
            partition.replica_state.state.lock().fetch_error = Some(error);
        }
    }
}

/// The state of one fetcher task.
pub(super) struct ReplicaFetcher {
    source: FetcherId,
    context: Arc<ReplicationContext>,
    manager: Arc<FetcherManager>,
    inbox: Arc<Inbox>,
    followers: BTreeMap<Key, FollowerState>,
    session: FetchSessionHandler,
    in_flight: InFlightRequests,
    /// To be refreshed before the next request.
    due: BTreeSet<Key>,
    unsynced: BTreeSet<Key>,
    /// Left out of the session until they are synced.
    late: BTreeSet<Key>,
    /// This task is not yet registered with some log in `unsynced`.
    needs_register: bool,
    /// How long the next request waits for `unsynced`.
    sync_deadline: Instant,
    pauses: BTreeSet<(Instant, Key)>,
    next_refresh: Instant,
    /// Consecutive failures to reach the leader.
    failures: u32,
    backoff_until: Option<Instant>,
}

impl ReplicaFetcher {
    pub fn new(
        source: FetcherId,
        context: Arc<ReplicationContext>,
        manager: Arc<FetcherManager>,
        inbox: Arc<Inbox>,
    ) -> ReplicaFetcher {
        let now = Instant::now();
        ReplicaFetcher {
            source,
            context,
            manager,
            inbox,
            followers: BTreeMap::new(),
            session: FetchSessionHandler::default(),
            in_flight: InFlightRequests::default(),
            due: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            late: BTreeSet::new(),
            needs_register: false,
            sync_deadline: now,
            pauses: BTreeSet::new(),
            next_refresh: now + REFRESH_INTERVAL,
            failures: 0,
            backoff_until: None,
        }
    }

    pub async fn run(mut self) {
        let mut wait = self.register();
        loop {
            self.inbox.take().into_iter().for_each(|command| self.on_command(command));
            self.on_time(Instant::now());
            self.refresh_due();
            if self.needs_register {
                // Registers before checking, so that no sync is missed.
                wait = self.register();
                self.refresh_due();
            }
            self.send(Instant::now());
            let until = self.next_deadline();
            tokio::select! {
                biased;
                (number, result) = self.in_flight.next() => self.on_response(number, result).await,
                _ = wait.woken(until) => {}
            }
        }
    }

    /// Registers for commands and for pending syncs.
    fn register(&mut self) -> Wait {
        self.needs_register = false;
        let mut wait = Wait::new();
        wait.on(&self.inbox.waiters);
        for key in self.unsynced.iter().chain(&self.late) {
            if let Some(partition) = self.followers.get(key).and_then(|f| f.partition.upgrade()) {
                wait.on(&partition.waiters);
            }
        }
        wait
    }

    fn on_command(&mut self, command: FetcherCommand) {
        match command {
            FetcherCommand::Add(key) => {
                let follower = self.followers.entry(key).or_default();
                // A repair replaces the partition.
                follower.partition = Weak::new();
                follower.failures = 0;
                if let Some(until) = follower.paused_until.take() {
                    self.pauses.remove(&(until, key));
                }
                self.due.insert(key);
                self.backoff_until = None;
            }
            FetcherCommand::Remove(key) => {
                if let Some(until) = self.followers.remove(&key).and_then(|f| f.paused_until) {
                    self.pauses.remove(&(until, key));
                }
                for set in [&mut self.due, &mut self.unsynced, &mut self.late] {
                    set.remove(&key);
                }
                self.session.remove(key);
            }
        }
    }

    /// Ends expired pauses and schedules the periodic refresh.
    fn on_time(&mut self, now: Instant) {
        while let Some((until, key)) =
            self.pauses.first().copied().filter(|(until, _)| *until <= now)
        {
            self.pauses.remove(&(until, key));
            if let Some(follower) = self.followers.get_mut(&key) {
                follower.paused_until = None;
                self.due.insert(key);
            }
        }
        if now >= self.next_refresh {
            self.next_refresh = now + REFRESH_INTERVAL;
            self.due.extend(
                self.followers
                    .iter()
                    .filter(|(_, f)| f.paused_until.is_none())
                    .map(|(key, _)| *key),
            );
        }
    }

    fn next_deadline(&self) -> Instant {
        let sync_deadline = (!self.unsynced.is_empty()).then_some(self.sync_deadline);
        let pause = self.pauses.first().map(|(until, _)| *until);
        [sync_deadline, pause, self.backoff_until]
            .into_iter()
            .flatten()
            .fold(self.next_refresh, Instant::min)
    }

    fn refresh_due(&mut self) {
        let mut keys = std::mem::take(&mut self.due);
        keys.extend(self.unsynced.iter().chain(&self.late));
        keys.into_iter().for_each(|key| self.refresh(key));
    }

    /// Updates a partition's fetch position in the session.
    fn refresh(&mut self, key: Key) {
        let Some(follower) = self.followers.get_mut(&key) else { return };
        debug_assert!(follower.paused_until.is_none(), "a paused partition is being fetched");
        let partition = match follower.partition.upgrade() {
            Some(partition) => partition,
            None => match self.context.open(key) {
                Ok(partition) => {
                    follower.partition = Arc::downgrade(&partition);
                    partition
                }
                // It was deleted, or has moved to other nodes.
                Err(
                    Code::UNKNOWN_TOPIC_ID
                    | Code::UNKNOWN_TOPIC_OR_PARTITION
                    | Code::NOT_LEADER_OR_FOLLOWER,
                ) => {
                    return self.manager.remove(key, self.source);
                }
                Err(_) => return self.pause(key, STORAGE_BACKOFF),
            },
        };

        if partition.log.defect().is_some() {
            // Not fetching keeps the replica out of the ISR.
            return self.pause(key, BACKOFF_MAX);
        }
        if let Some(pause) = self.context.throttle(key, 0) {
            follower.note_error("follower.replication.throttled.rate delays it".into());
            return self.pause(key, pause);
        }

        let bytes_max = self.context.config.bytes_max;
        let probes = !follower.caught_up && self.source.class != FetcherClass::CatchUp;
        match partition.fetch_position() {
            None => {
                if !self.late.contains(&key) && self.unsynced.insert(key) {
                    self.needs_register = true;
                }
                return;
            }
            Some(mut position) if position.leader == self.source.leader => {
                if partition.log.full() {
                    (position.offset, position.last_epoch) = (FULL_DISK_OFFSET, -1);
                }
                self.session.set(
                    key,
                    PartitionFetch::new(
                        &position,
                        if probes { bytes_max.min(PROBE_BYTES) } else { bytes_max },
                    ),
                );
            }
            // The leader has changed, and the command for that will follow.
            Some(_) => self.session.remove(key),
        }

        self.unsynced.remove(&key);
        self.late.remove(&key);
    }

    fn send(&mut self, now: Instant) {
        debug_assert!(self.unsynced.is_disjoint(&self.late), "a partition is in two states");
        debug_assert!(self.in_flight.len() <= 2, "more than two fetches are in flight");
        self.backoff_until = self.backoff_until.filter(|until| now < *until);
        if !self.unsynced.is_empty() {
            if now < self.sync_deadline {
                return;
            }
            for key in std::mem::take(&mut self.unsynced) {
                self.session.remove(key);
                self.late.insert(key);
            }
        }
        if self.backoff_until.is_some() {
            return;
        }
        let wanted = match self.in_flight.len() {
            0 => {
                !self.session.is_empty()
                    || self.followers.is_empty()
                        && self.session.is_established()
                        && self.session.has_changes()
            }
            1 => self.session.is_established() && self.session.has_changes(),
            _ => false,
        };
        if wanted {
            let limits = &self.context.config;
            // A request that empties the session closes it.
            let wait_ms = if self.session.is_empty() { 0 } else { limits.wait_ms };
            let (number, mut request) = self.session.request(wait_ms);
            (request.min_bytes, request.max_bytes) = (limits.bytes_min, limits.response_bytes_max);
            let within = limits.socket_timeout + Duration::from_millis(wait_ms as u64);
            self.in_flight.add(number, self.context.fetch(self.source, request, within));
        }
    }

    async fn on_response(&mut self, number: u64, result: FetchResult) {
        let (mut frame, body) = match result {
            Ok(response) => response,
            Err(e) => return self.on_link_error(&e),
        };
        let (code, session_id, fetched) = match read(&frame[body..]) {
            Ok(read) => read,
            Err(e) => {
                return self.on_link_error(&LinkError::Authentication(format!(
                    "malformed Fetch response: {e}"
                )));
            }
        };

        if let Err(code) = self.session.on_response(code, session_id) {
            // The other requests in flight belong to the same session.
            self.in_flight.clear();
            let session = [
                Code::FETCH_SESSION_ID_NOT_FOUND,
                Code::INVALID_FETCH_SESSION_EPOCH,
                Code::FETCH_SESSION_TOPIC_ID_ERROR,
            ];
            if !session.contains(&code) {
                self.back_off(&format!("it returned {code}"));
            }
            return;
        }

        if std::mem::take(&mut self.failures) > 0 {
            tracing::info!(
                leader = self.source.leader,
                "replication from broker {} has resumed",
                self.source.leader
            );
        }

        let (mut bytes_since_yield, from_kafka) =
            (0, self.context.is_kafka_broker(self.source.leader));
        let mut new_starts = BTreeMap::new();
        for mut one in fetched {
            if from_kafka && one.code == Code::OFFSET_OUT_OF_RANGE {
                match self.context.leader_log_start(self.source, one.key).await {
                    // Only the offsets below the log start are known to be committed.
                    Ok(log_start) => (one.log_start, one.high_watermark) = (log_start, log_start),
                    Err(e) => {
                        self.fail(one.key, &format!("cannot get the leader's log start: {e}"));
                        continue;
                    }
                }
            }

            bytes_since_yield += one.records.len();
            let records = body + one.records.start..body + one.records.end;
            self.apply_partition(number, &one, &mut frame[records]);
            let partition = self.followers.get(&one.key).and_then(|f| f.partition.upgrade());
            new_starts.extend(partition.filter(|p| p.has_pending_start()).map(|p| (one.key, p)));
            if bytes_since_yield >= YIELD_BYTES {
                bytes_since_yield = 0;
                tokio::task::yield_now().await;
            }
        }

        self.adopt_starts(&new_starts);
        self.sync_deadline = Instant::now() + SYNC_WAIT;
    }

    /// Retention moves many log starts at once, so they share one write of the checkpoint. The next
    /// request acknowledges them.
    fn adopt_starts(&mut self, partitions: &BTreeMap<Key, Arc<Partition>>) {
        if partitions.is_empty() {
            return;
        }
        let Some(local) = self.context.local.upgrade() else { return };
        let all: Vec<&Partition> = partitions.values().map(Arc::as_ref).collect();
        let results = local.blocking.in_place(|| Partition::adopt_starts(&all));
        for ((key, partition), result) in partitions.iter().zip(results) {
            if let Err(e) = result {
                self.on_append_error(*key, partition, &e.into());
            } else if self
                .followers
                .get(key)
                .is_some_and(|follower| follower.paused_until.is_none())
            {
                self.due.insert(*key);
            }
        }
    }

    fn apply_partition(&mut self, number: u64, fetched: &PartitionResponse, records: &mut [u8]) {
        let key = fetched.key;
        let Some(requested) = self.session.requested(key, number) else {
            return self.apply_watermark(number, fetched);
        };
        if self.unsynced.contains(&key) {
            // A duplicate: the leader responded before the superseding request arrived.
            return self.apply_watermark(number, fetched);
        }
        let Some(partition) = self.followers.get(&key).and_then(|f| f.partition.upgrade()) else {
            self.due.insert(key);
            return;
        };

        // OFFSET_OUT_OF_RANGE carries the leader's log start offset and high watermark.
        if !fetched.code.is_ok() && fetched.code != Code::OFFSET_OUT_OF_RANGE {
            return self.fail(key, &format!("the leader returns {}", fetched.code));
        }

        self.context.throttle(key, records.len());
        let whole = appendable_range(records, requested.offset);
        let response = LeaderResponse {
            leader_epoch: requested.leader_epoch,
            diverges: fetched.diverges,
            high_watermark: fetched.high_watermark,
            log_start: fetched.log_start,
            records: &mut records[whole],
        };

        if requested.offset == FULL_DISK_OFFSET {
            return match partition.on_leader_offsets(&response) {
                Ok(()) => self.pause(key, BACKOFF_MAX),
                Err(e) => self.on_append_error(key, &partition, &e),
            };
        }
        if let Err(e) = partition.on_leader_response(self.context.clock.wall_ms(), response) {
            return self.on_append_error(key, &partition, &e);
        }

        // An ISR member is never below the high watermark.
        let behind = records.len() * 2 >= requested.bytes_max as usize
            && partition.log.log_end_offset() < fetched.high_watermark;
        if let Some(follower) = self.followers.get_mut(&key) {
            follower.caught_up |= !behind;
        }

        self.refresh(key);
        let stuck = !fetched.code.is_ok() || fetched.diverges.is_some();
        if stuck && !self.unsynced.contains(&key) && self.session.requested(key, number).is_some() {
            // Backs off instead of repeating the same fetch.
            return self.fail(key, "the leader's log does not continue this replica's");
        }

        if let Some(follower) = self.followers.get_mut(&key) {
            follower.failures = 0;
        }
        if behind != (self.source.class == FetcherClass::CatchUp) {
            self.manager.set_catching_up(key, self.source, behind);
        }
    }

    /// Takes the high watermark from an outdated response, because the leader sends it only when it
    /// changes.
    fn apply_watermark(&self, number: u64, fetched: &PartitionResponse) {
        let Some(leader_epoch) = self
            .session
            .requested_epoch(fetched.key, number)
            .filter(|_| fetched.code.is_ok() && fetched.diverges.is_none())
        else {
            return;
        };
        let Some(partition) = self.followers.get(&fetched.key).and_then(|f| f.partition.upgrade())
        else {
            return;
        };
        let response = LeaderResponse {
            leader_epoch,
            diverges: None,
            high_watermark: fetched.high_watermark,
            log_start: fetched.log_start,
            records: &mut [],
        };
        if let Err(e) = partition.on_leader_response(self.context.clock.wall_ms(), response) {
            // The next append reports the same error.
            tracing::debug!(
                topic = partition.log.topic(),
                partition = fetched.key.1,
                "cannot update the high watermark: {e}"
            );
        }
    }

    fn on_append_error(&mut self, key: Key, partition: &Partition, e: &AppendError) {
        // The log has changed since the request, or was deleted.
        if matches!(e.code, Code::OFFSET_OUT_OF_RANGE | Code::UNKNOWN_TOPIC_OR_PARTITION) {
            return self.fail(key, &e.message);
        }
        let failures = self.count_failure(key, &e.message);
        if failures == 1 || failures > TRANSIENT_FAILURES_MAX {
            let (topic, number) = (partition.log.topic(), key.1);
            tracing::error!(
                topic,
                partition = number,
                leader = self.source.leader,
                "a follower cannot append its leader's records: {e}"
            );
        }
        let lasting = e.code == Code::KAFKA_STORAGE_ERROR || failures > TRANSIENT_FAILURES_MAX;
        self.pause(
            key,
            if lasting && !partition.log.full() { STORAGE_BACKOFF } else { BACKOFF_MAX },
        );
    }

    fn fail(&mut self, key: Key, reason: &str) {
        let failures = self.count_failure(key, reason);
        self.pause(key, backoff(failures));
    }

    fn count_failure(&mut self, key: Key, reason: &str) -> u32 {
        let Some(follower) = self.followers.get_mut(&key) else { return 1 };
        follower.note_error(reason.into());
        follower.failures = follower.failures.saturating_add(1);
        follower.failures
    }

    /// A role change ends the pause early.
    fn pause(&mut self, key: Key, pause: Duration) {
        let until = Instant::now() + pause;
        if let Some(follower) = self.followers.get_mut(&key)
            && let Some(before) = follower.paused_until.replace(until)
        {
            self.pauses.remove(&(before, key));
        }
        self.pauses.insert((until, key));
        for set in [&mut self.due, &mut self.unsynced, &mut self.late] {
            set.remove(&key);
        }
        self.session.remove(key);
    }

    fn on_link_error(&mut self, e: &LinkError) {
        self.in_flight.clear();
        self.session.restart();
        self.back_off(&match e {
            LinkError::Refused(reason)
            | LinkError::Authentication(reason)
            | LinkError::Lost(reason) => reason.clone(),
        });
    }

    fn back_off(&mut self, reason: &str) {
        self.failures = self.failures.saturating_add(1);
        self.backoff_until = Some(Instant::now() + backoff(self.failures));
        let error: Arc<str> = format!("the leader cannot be reached: {reason}").into();
        self.followers.values().for_each(|follower| follower.note_error(error.clone()));
        if self.failures == 1 && !self.followers.is_empty() {
            let partitions = self.followers.len();
            tracing::warn!(
                leader = self.source.leader,
                partitions,
                "cannot fetch replicas from broker {}: {reason}",
                self.source.leader
            );
        }
    }
}

fn backoff(failures: u32) -> Duration {
    BACKOFF.saturating_mul(1 << failures.saturating_sub(1).min(10)).min(BACKOFF_MAX)
}

/// One partition of a Fetch response; `records` is a range of the body.
struct PartitionResponse {
    key: Key,
    code: Code,
    high_watermark: i64,
    log_start: i64,
    diverges: Option<EpochEnd>,
    records: Range<usize>,
}

/// Returns the error code, the session id and the partitions, without copying records.
fn read(body: &[u8]) -> Result<(Code, i32, Vec<PartitionResponse>), DecodeError> {
    let response = FetchResponseView::parse(&mut Reader::from_slice(body), FETCH)?;
    let mut fetched = Vec::new();
    for topic in response.topics() {
        fetched.extend(topic.partitions().map(|p| PartitionResponse {
            key: (topic.id, p.partition),
            code: Code(p.error_code),
            high_watermark: p.high_watermark,
            log_start: p.log_start_offset,
            diverges: p.diverging_epoch.map(|(epoch, end)| EpochEnd { epoch, end }),
            records: p.range.clone(),
        }));
    }
    Ok((Code(response.error_code), response.session_id, fetched))
}

/// The complete batches that end at or after `offset`. Corrupt bytes are included, so that the log
/// rejects them.
pub(super) fn appendable_range(records: &[u8], offset: i64) -> Range<usize> {
    let (mut from, mut to) = (0, 0);
    while to < records.len() {
        match BatchRef::parse(&records[to..]) {
            Ok(batch) => {
                let known = from == to && batch.last_offset() < offset;
                to += batch.len();
                from = if known { to } else { from };
            }
            Err(BatchError::Incomplete { .. }) => break,
            Err(_) => to = records.len(),
        }
    }
    from..to
}
