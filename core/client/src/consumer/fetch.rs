//! Fetcher tasks (Kafka's `Fetcher`), one per broker, each with a fetch session. During a long
//! poll, newly assigned or repositioned partitions are fetched on a second connection.
//!
//! If a broker is unresponsive, the fetcher refreshes metadata from other brokers to detect a
//! failover, while it keeps waiting.

use super::inner::{Inner, lock};
use super::records::{AbortedTransactions, FetchedBatches, TransactionState};
use super::session::{FetchSession, FetchTarget, Watermarks};
use super::state::{PartitionResponse, PositionValidation};
use crate::cluster::{BrokerConnection, RequestClass, Target, UNRESPONSIVE_AFTER};
use crate::config::ConsumerConfig;
use crate::offset_requests;
use crate::types::TopicPartition;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::views::{FetchResponseView, FetchedPartitionView};
use wellhead_wire::{Reader, headers};

/// Fetch identifies topics by id from version 13 on.
const NAMED_VERSION_MAX: i16 = 12;
/// How long a long poll may delay the new records of a partition that it does not include.
const OUTDATED_POLL_MAX: Duration = Duration::from_millis(500);

/// Wakes a task when the consumer state or the metadata changes.
pub(super) struct ChangeWatcher {
    tick: watch::Receiver<u64>,
    metadata: watch::Receiver<u64>,
}

impl ChangeWatcher {
    pub fn of(inner: &Inner) -> ChangeWatcher {
        ChangeWatcher { tick: inner.tick.subscribe(), metadata: inner.cluster.watch() }
    }
    /// Call before reading the state.
    pub fn mark_seen(&mut self) {
        self.tick.borrow_and_update();
        self.metadata.borrow_and_update();
    }
    /// Waits for a change. Returns false if the channels are closed.
    pub async fn changed(&mut self) -> bool {
        tokio::select! {
            r = self.tick.changed() => r.is_ok(),
            r = self.metadata.changed() => r.is_ok(),
        }
    }
}

/// Starts a fetcher for each broker in use, until the consumer closes.
pub(super) async fn run(inner: Arc<Inner>) {
    let mut changes = ChangeWatcher::of(&inner);
    let mut fetchers: BTreeMap<i32, tokio::task::JoinHandle<()>> = BTreeMap::new();
    loop {
        changes.mark_seen();
        if lock(&inner).closed {
            break;
        }
        for node in nodes(&inner) {
            if fetchers.get(&node).is_none_or(tokio::task::JoinHandle::is_finished) {
                fetchers.insert(node, tokio::spawn(fetcher(inner.clone(), node)));
            }
        }
        if !changes.changed().await {
            break;
        }
    }
    for s in fetchers.into_values() {
        s.abort();
    }
}

/// The brokers to fetch from.
fn nodes(inner: &Inner) -> BTreeSet<i32> {
    let now = inner.cluster.now_ms();
    let state = lock(inner);
    inner.cluster.with_cache(|c| state.fetch_nodes(c, now))
}

/// The partitions to fetch from `node`, after checking for log truncation (KIP-320).
async fn validated_targets(inner: &Inner, node: i32) -> BTreeMap<TopicPartition, FetchTarget> {
    let now = inner.cluster.now_ms();
    let validations = {
        let mut state = lock(inner);
        inner.cluster.with_cache(|c| state.pending_validations(node, c, now))
    };
    if !validations.is_empty() {
        validate_positions(inner, node, &validations).await;
    }
    fetch_targets(inner, node)
}

async fn validate_positions(
    inner: &Inner,
    node: i32,
    validations: &[(TopicPartition, PositionValidation)],
) {
    let requested: Vec<_> =
        validations.iter().map(|(tp, d)| (tp.clone(), d.epoch, d.leader_epoch)).collect();
    let request = offset_requests::epoch_ends(
        &inner.cluster,
        node,
        &requested,
        inner.cluster.cfg.request_timeout,
    );
    let mut results = tokio::time::timeout(UNRESPONSIVE_AFTER, request)
        .await
        .unwrap_or_else(|_| Err(Error::code(Code::TIMED_OUT)));

    let retry_at_ms = inner.cluster.now_ms() + inner.cluster.retry_backoff().after(1) as i64;
    let (mut wake, mut refresh) = (false, false);
    for (tp, validation) in validations {
        let response = match &mut results {
            Ok(rows) => rows.remove(tp).unwrap_or_else(|| Err(Error::code(Code::BAD_MSG))),
            Err(e) => Err(e.clone()),
        };
        let mut state = lock(inner);
        match response {
            Ok(end) => wake |= state.complete_validation(tp, *validation, end, &inner.cfg),
            Err(e) if e.retriable() || e.code == Code::TIMED_OUT => {
                tracing::debug!(
                    %tp,
                    error = %e,
                    "position validation failed; retrying"
                );
                state.retry_validation(tp, *validation, retry_at_ms);
                refresh = true;
            }
            // The fetch will report a permanent error too.
            Err(_) => state.skip_validation(tp, *validation),
        }
    }

    if refresh {
        inner.request_metadata();
    }
    if wake {
        inner.wake_application();
    }
    inner.notify_tasks();
}

/// Awaits `work`, and refreshes metadata once it is overdue. Returns None if all partitions have
/// failed over to other brokers.
async fn until_replaced<T>(
    inner: &Inner,
    node: i32,
    max_wait: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let mut metadata = inner.cluster.watch();
    let (mut silent, mut look) = (false, Instant::now() + max_wait + UNRESPONSIVE_AFTER);
    tokio::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return Some(done),
            r = metadata.changed(), if silent => if r.is_err() || !nodes(inner).contains(&node) {
                tracing::info!(node, "failing over from an unresponsive broker to the new leaders");
                return None;
            },
            () = sleep_until(look) => {
                (silent, look) = (true, look + UNRESPONSIVE_AFTER);
                inner.cluster.mark_unresponsive(node);
                drop_preferred_replica(inner, node);
                inner.request_metadata();
            }
        }
    }
}

/// Falls back to the leaders of partitions that use `node` as their preferred replica.
fn drop_preferred_replica(inner: &Inner, node: i32) {
    if lock(inner).on_unreachable(node, &inner.cfg, inner.cluster.now_ms()) {
        inner.notify_tasks();
    }
}

fn fetch_targets(inner: &Inner, node: i32) -> BTreeMap<TopicPartition, FetchTarget> {
    let now = inner.cluster.now_ms();
    let mut state = lock(inner);
    let targets = inner.cluster.with_cache(|c| state.fetch_targets(node, c, &inner.cfg, now));
    if std::mem::take(&mut state.lookups_added) {
        inner.notify_tasks();
    }
    targets
}

async fn fetcher(inner: Arc<Inner>, node: i32) {
    let mut session = FetchSession::default();
    let mut changes = ChangeWatcher::of(&inner);
    let mut connection: Option<Arc<BrokerConnection>> = None;
    let mut failures = 0;

    loop {
        changes.mark_seen();
        let targets = validated_targets(&inner, node).await;
        if targets.is_empty() {
            if !wait_idle(&inner, &mut changes).await {
                return;
            }
            continue;
        }

        let link = match until_replaced(
            &inner,
            node,
            Duration::ZERO,
            inner.cluster.connection(Target::Node(node), RequestClass::Fetch),
        )
        .await
        {
            None => continue,
            Some(Ok(l)) => l,
            Some(Err(e)) => {
                failures += 1;
                drop_preferred_replica(&inner, node);
                back_off(&inner, &e, failures).await;
                continue;
            }
        };
        if connection.as_ref().is_none_or(|c| !Arc::ptr_eq(c, &link)) {
            session.reset();
            connection = Some(link.clone());
        }

        let mut requested = targets.clone();
        let mut request = request(&inner, &targets, inner.cfg.fetch_wait_ms);
        session.next(&targets, &mut request);
        let max_wait = Duration::from_millis(request.max_wait_ms.max(0) as u64);
        let exchange =
            until_replaced(&inner, node, max_wait, exchange(&inner, &link, &targets, request));
        tokio::pin!(exchange);

        let mut abandon_at = None;
        let outcome = loop {
            let outdated = sleep_until(abandon_at.unwrap_or_else(Instant::now));
            tokio::select! {
                biased;
                outcome = &mut exchange => break outcome,
                () = outdated, if abandon_at.is_some() => break None,
                came = changes.changed() => {
                    if !came || lock(&inner).closed {
                        return;
                    }
                    changes.mark_seen();
                    let is_outdated = fetch_immediately(&inner, node, &mut requested).await;
                    if is_outdated && max_wait > OUTDATED_POLL_MAX {
                        abandon_at.get_or_insert(Instant::now() + OUTDATED_POLL_MAX);
                    }
                }
            }
        };

        let Some(outcome) = outcome else {
            // A late response would block later requests.
            link.conn.close();
            session.reset();
            continue;
        };

        match outcome {
            Ok(frame) => {
                failures = 0;
                if let Err(e) = handle_response(&inner, node, &frame, &targets, Some(&mut session))
                {
                    session.reset();
                    back_off(&inner, &e, 1).await;
                }
            }
            Err(e) => {
                session.reset();
                failures += 1;
                drop_preferred_replica(&inner, node);
                back_off(&inner, &e, failures).await;
            }
        }
    }
}

/// Waits until there may be something to fetch. Returns false once the consumer is closed.
async fn wait_idle(inner: &Inner, changes: &mut ChangeWatcher) -> bool {
    let now = inner.cluster.now_ms();
    let (closed, retry) = {
        let s = lock(inner);
        (s.closed, s.next_retry(now))
    };
    let pause = retry.map_or(Duration::from_secs(60), |t| Duration::from_millis((t - now) as u64));
    !closed && tokio::time::timeout(pause, changes.changed()).await.unwrap_or(true)
}

/// Fetches partitions that changed since the pending long poll was sent, without a session or a
/// wait. Returns whether there were any.
async fn fetch_immediately(
    inner: &Arc<Inner>,
    node: i32,
    requested: &mut BTreeMap<TopicPartition, FetchTarget>,
) -> bool {
    let mut new = validated_targets(inner, node).await;
    // The pending fetch covers the unchanged partitions.
    new.retain(|tp, w| {
        requested.get(tp).is_none_or(|a| a.offset != w.offset || a.topic_id != w.topic_id)
    });
    if new.is_empty() {
        return false;
    }
    requested.extend(new.iter().map(|(tp, w)| (tp.clone(), *w)));
    let fetch = async {
        let connection = inner
            .cluster
            .connection(Target::Node(node), RequestClass::ImmediateFetch)
            .await
            .ok()?;
        let mut request = request(inner, &new, 0);
        FetchSession::default().next(&new, &mut request);
        request.session_epoch = -1;
        exchange(inner, &connection, &new, request).await.ok()
    };
    // Bounded, because the long poll's response is not handled meanwhile.
    if let Ok(Some(frame)) = tokio::time::timeout(UNRESPONSIVE_AFTER, fetch).await {
        // The next regular fetch reports any error.
        let _ = handle_response(inner, node, &frame, &new, None);
    }
    true
}

fn request(
    inner: &Inner,
    targets: &BTreeMap<TopicPartition, FetchTarget>,
    wait_ms: i32,
) -> FetchRequest {
    let hides = lock(inner).hides_rack(targets.keys(), inner.cluster.now_ms());
    FetchRequest {
        max_wait_ms: wait_ms,
        min_bytes: inner.cfg.fetch_min_bytes,
        max_bytes: inner.cfg.fetch_bytes.min(fetch_bytes_max(&inner.cfg)),
        isolation_level: i8::from(inner.cfg.read_committed),
        rack_id: if hides { String::new() } else { inner.cluster.cfg.rack.clone() },
        ..FetchRequest::default()
    }
}

/// A response stays in memory until its last record is delivered, so several must fit into
/// `queued.max.messages.kbytes`.
fn fetch_bytes_max(cfg: &ConsumerConfig) -> i32 {
    i32::try_from(cfg.queued_bytes_max / 4).unwrap_or(i32::MAX).max(cfg.partition_bytes)
}

struct Frame {
    bytes: bytes::Bytes,
    version: i16,
}

async fn exchange(
    inner: &Inner,
    connection: &BrokerConnection,
    targets: &BTreeMap<TopicPartition, FetchTarget>,
    mut request: FetchRequest,
) -> Result<Frame> {
    let max =
        if targets.values().any(|w| w.topic_id.is_zero()) { NAMED_VERSION_MAX } else { i16::MAX };
    let version = connection.versions.newest::<FetchRequest>(max)?;
    if version < 11 {
        request.rack_id.clear();
    }
    let cluster = &inner.cluster;
    let frame = headers::encode_request(
        &request,
        version,
        cluster.correlation_id(),
        Some(&cluster.cfg.client_id),
    )
    .map_err(|e| Error::new(Code::UNSUPPORTED_FEATURE, format!("Fetch: {e}")))?;
    let timeout =
        cluster.cfg.request_timeout + Duration::from_millis(request.max_wait_ms.max(0) as u64);
    connection.wait_unthrottled().await;
    let bytes = connection.await_response(timeout, connection.call(vec![frame])).await?;
    let mut start = Reader::new(&bytes);
    if let Ok(ms) = headers::decode_response_header(&mut start, FetchRequest::API_KEY, version)
        .and_then(|_| start.i32())
    {
        connection.throttled(FetchRequest::API_KEY, version, ms);
    }
    Ok(Frame { bytes, version })
}

/// Passes each partition of a response to the state machine.
fn handle_response(
    inner: &Inner,
    node: i32,
    frame: &Frame,
    targets: &BTreeMap<TopicPartition, FetchTarget>,
    mut session: Option<&mut FetchSession>,
) -> Result<()> {
    let unreadable = |e: wellhead_wire::DecodeError| {
        Error::new(Code::BAD_MSG, format!("malformed response to Fetch: {e}"))
    };

    let mut reader = Reader::new(&frame.bytes);
    headers::decode_response_header(&mut reader, FetchRequest::API_KEY, frame.version)
        .map_err(unreadable)?;
    let view = FetchResponseView::parse(&mut reader, frame.version).map_err(unreadable)?;
    let code = Code(view.error_code);
    if let Some(s) = session.as_deref_mut()
        && !s.on_response(code, view.session_id)
    {
        return Ok(());
    }
    if !code.is_ok() {
        return Err(Error::code(code));
    }

    let now = inner.cluster.now_ms();
    let (mut wake, mut refresh, mut moved) = (false, false, false);
    let mut named = BTreeSet::new();
    // A response may have thousands of topic ids.
    let names = LazyCell::new(|| {
        targets.iter().map(|(tp, w)| (w.topic_id, tp.topic.clone())).collect::<HashMap<_, _>>()
    });

    for topic in view.topics() {
        let name = if topic.name.is_empty() {
            names.get(&topic.id).cloned()
        } else {
            Some(topic.name.into())
        };
        let Some(name) = name else { continue };
        for p in topic.partitions() {
            let tp = TopicPartition::new(name.clone(), p.partition);
            let Some(target) = targets.get(&tp) else { continue };
            if let Some(s) = session.as_deref_mut()
                && p.error_code == 0
            {
                s.watermarks(
                    &tp,
                    Watermarks {
                        high: p.high_watermark,
                        last_stable: p.last_stable_offset,
                        low: p.log_start_offset,
                    },
                );
            }
            if inner.cfg.eof {
                named.insert(tp.clone());
            }

            let leader_named = p.current_leader.is_some_and(|(leader, epoch)| {
                inner.cluster.update_leader(&tp.topic, tp.partition, leader, epoch)
            });
            let response = partition_response(&inner.cfg, node, frame, &tp, target, &p);
            let mut state = lock(inner);
            if state.is_other_topic(&tp, target.topic_id) {
                continue;
            }
            let actions = state.fetched(&tp, target.offset, response, &inner.cfg, now);
            if leader_named {
                state.on_leader_hint(&tp);
            }
            drop(state);
            wake |= actions.wake;
            refresh |= actions.refresh_metadata;
            moved |= actions.moved;
        }
    }

    // After a seek to the end, an incremental response omits the partition. That implies EOF.
    if let Some(s) = session.filter(|_| inner.cfg.eof) {
        for (tp, offset, ends) in s.unchanged(&named) {
            let leader_epoch = targets.get(tp).map_or(-1, |w| w.leader_epoch);
            let response = unchanged_response(node, tp, offset, leader_epoch, ends);
            wake |= lock(inner).fetched(tp, offset, response, &inner.cfg, now).wake;
        }
    }

    if refresh {
        inner.request_metadata();
    }
    if wake {
        inner.wake_application();
    }
    if wake || moved {
        inner.notify_tasks();
    }
    Ok(())
}

/// Extracts one partition's response without copying its records.
fn partition_response(
    cfg: &ConsumerConfig,
    node: i32,
    frame: &Frame,
    tp: &TopicPartition,
    target: &FetchTarget,
    p: &FetchedPartitionView<'_>,
) -> PartitionResponse {
    let fetched = FetchedBatches {
        topic: tp.topic.clone(),
        partition: tp.partition,
        offset: target.offset,
        records: if p.range.is_empty() {
            bytes::Bytes::new()
        } else {
            frame.bytes.slice(p.range.clone())
        },
        aborted: AbortedTransactions::new(p.aborted().filter(|_| cfg.read_committed)),
        check_crcs: cfg.check_crcs,
        transactions: TransactionState::default(),
    };
    PartitionResponse {
        code: Code(p.error_code),
        high: p.high_watermark,
        last_stable: p.last_stable_offset,
        low: p.log_start_offset,
        node,
        leader_epoch: target.leader_epoch,
        preferred_read_replica: p.preferred_read_replica,
        fetched,
    }
}

/// The implied response for a partition that an incremental fetch omits.
fn unchanged_response(
    node: i32,
    tp: &TopicPartition,
    offset: i64,
    leader_epoch: i32,
    ends: Watermarks,
) -> PartitionResponse {
    let fetched = FetchedBatches {
        topic: tp.topic.clone(),
        partition: tp.partition,
        offset,
        records: bytes::Bytes::new(),
        aborted: AbortedTransactions::default(),
        check_crcs: false,
        transactions: TransactionState::default(),
    };
    let Watermarks { high, last_stable, low } = ends;
    PartitionResponse {
        code: Code::NO_ERROR,
        high,
        last_stable,
        low,
        node,
        leader_epoch,
        preferred_read_replica: -1,
        fetched,
    }
}

/// Requests a metadata refresh and sleeps.
async fn back_off(inner: &Inner, e: &Error, failures: u32) {
    tracing::debug!(error = %e, "fetch failed");
    inner.request_metadata();
    let pause = inner.cluster.retry_backoff().after(failures);
    tokio::time::sleep(Duration::from_millis(pause)).await;
}
