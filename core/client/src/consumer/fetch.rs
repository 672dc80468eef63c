//! Sources: one task per broker that assigned partitions are read from. It asks for what the state
//! wants, in a fetch session, and hands the answers back. While a fetch waits for data, partitions
//! that were added or moved meanwhile are fetched beside it.
//!
//! A broker that keeps silent may have been replaced without being able to say so: others are asked
//! who leads, and what they name is read there, while this one is still waited for.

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
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::views::{FetchResponseView, FetchedPartitionView};
use wellhead_wire::{Reader, headers};

/// Fetch identifies topics by id from version 13 on.
const NAMED_VERSION_MAX: i16 = 12;

/// What makes a task look again: a change of the state, or of the metadata.
struct ChangeWatcher {
    tick: watch::Receiver<u64>,
    metadata: watch::Receiver<u64>,
}

impl ChangeWatcher {
    fn of(inner: &Inner) -> ChangeWatcher {
        ChangeWatcher { tick: inner.tick.subscribe(), metadata: inner.cluster.watch() }
    }
    /// Called before a look: what happened until now is no news.
    fn mark_seen(&mut self) {
        self.tick.borrow_and_update();
        self.metadata.borrow_and_update();
    }
    /// Waits for news; false when none can come any more.
    async fn changed(&mut self) -> bool {
        tokio::select! {
            r = self.tick.changed() => r.is_ok(),
            r = self.metadata.changed() => r.is_ok(),
        }
    }
}

/// Starts a source for every broker that leads something, and ends when the consumer closes.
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

/// The brokers that something is read from.
fn nodes(inner: &Inner) -> BTreeSet<i32> {
    let now = inner.cluster.now_ms();
    let state = lock(inner);
    inner.cluster.with_cache(|c| state.fetch_nodes(c, now))
}

/// What is wanted of `node`, which first proves that it has what was read before (KIP-320).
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
                    "a leader does not say yet whether it has what was read"
                );
                state.retry_validation(tp, *validation, retry_at_ms);
                refresh = true;
            }
            // What it refuses for good the fetch will be told, too.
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

/// Waits for a broker that may take `patience` to answer. When it is silent for longer, others are
/// asked who leads: None once nothing is read from it any more.
async fn until_replaced<T>(
    inner: &Inner,
    node: i32,
    max_wait: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let mut metadata = inner.cluster.watch();
    let (mut silent, mut look) =
        (false, tokio::time::Instant::now() + max_wait + UNRESPONSIVE_AFTER);
    tokio::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return Some(done),
            r = metadata.changed(), if silent => if r.is_err() || !nodes(inner).contains(&node) {
                tracing::info!(node, "a broker that does not answer is not waited for: others lead \
                                      what was read from it");
                return None;
            },
            () = tokio::time::sleep_until(look) => {
                (silent, look) = (true, look + UNRESPONSIVE_AFTER);
                inner.cluster.mark_unresponsive(node);
                drop_preferred_replica(inner, node);
                inner.request_metadata();
            }
        }
    }
}

/// What is read from this broker because it is nearer is asked of the leaders.
fn drop_preferred_replica(inner: &Inner, node: i32) {
    if lock(inner).on_unreachable(node, &inner.cfg, inner.cluster.now_ms()) {
        inner.notify_tasks();
    }
}

fn fetch_targets(inner: &Inner, node: i32) -> BTreeMap<TopicPartition, FetchTarget> {
    let now = inner.cluster.now_ms();
    let mut state = lock(inner);
    inner.cluster.with_cache(|c| state.fetch_targets(node, c, &inner.cfg, now))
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
        let outcome = loop {
            tokio::select! {
                outcome = &mut exchange => break outcome,
                came = changes.changed() => {
                    if !came || lock(&inner).closed {
                        return;
                    }
                    changes.mark_seen();
                    fetch_immediately(&inner, node, &mut requested).await;
                }
            }
        };
        let Some(outcome) = outcome else {
            // What it may still say would hold up what is asked of it later.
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

/// Waits until something may be wanted again; false when the consumer has closed.
async fn wait_idle(inner: &Inner, changes: &mut ChangeWatcher) -> bool {
    let now = inner.cluster.now_ms();
    let (closed, retry) = {
        let s = lock(inner);
        (s.closed, s.next_retry(now))
    };
    let pause = retry.map_or(Duration::from_secs(60), |t| Duration::from_millis((t - now) as u64));
    !closed && tokio::time::timeout(pause, changes.changed()).await.unwrap_or(true)
}

/// Fetches, without waiting and outside of the session, what is wanted now and was not when the
/// waiting fetch was sent.
async fn fetch_immediately(
    inner: &Arc<Inner>,
    node: i32,
    requested: &mut BTreeMap<TopicPartition, FetchTarget>,
) {
    let mut new = validated_targets(inner, node).await;
    // A partition that merely went on is what the waiting fetch will answer for, or already did.
    new.retain(|tp, w| {
        requested.get(tp).is_none_or(|a| a.offset != w.offset || a.topic_id != w.topic_id)
    });
    if new.is_empty() {
        return;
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
    // Meanwhile nobody hears what the waiting fetch brings.
    if let Ok(Some(frame)) = tokio::time::timeout(UNRESPONSIVE_AFTER, fetch).await {
        // An error here is told again by the fetch that follows.
        let _ = handle_response(inner, node, &frame, &new, None);
    }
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

/// What one fetch may bring: an answer stays in memory until the last of its records is given out,
/// however few are left of it, so that several must fit into queued.max.messages.kbytes.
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

/// Hands each partition's share to the state.
fn handle_response(
    inner: &Inner,
    node: i32,
    frame: &Frame,
    targets: &BTreeMap<TopicPartition, FetchTarget>,
    mut session: Option<&mut FetchSession>,
) -> Result<()> {
    let unreadable = |e: wellhead_wire::DecodeError| {
        Error::new(Code::BAD_MSG, format!("unreadable answer to Fetch: {e}"))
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
    // An answer may tell of thousands of topics by their ids.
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
    // A consumer that goes to the end of a partition which the session knows gets no answer about
    // it; that is the answer.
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

/// One partition's share of a frame; its records stay where they are.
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

/// What it means that a session's answer leaves a partition out.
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

/// After a failure: new metadata, and a pause that grows.
async fn back_off(inner: &Inner, e: &Error, failures: u32) {
    tracing::debug!(error = %e, "fetch failed");
    inner.request_metadata();
    let pause = inner.cluster.retry_backoff().after(failures);
    tokio::time::sleep(Duration::from_millis(pause)).await;
}
