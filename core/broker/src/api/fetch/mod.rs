//! Fetch: reads partitions, and waits for an append when there is too little. Records are answered
//! as ranges of segment files and are not read here, but for short ones, which cost less copied
//! than named.
//!
//! The wait: register with every partition, look, sleep until one of them moves or the time is
//! over, look again.
//!
//! Consumers may ask any replica. The leader names one in their rack, if `replica.selector.class`
//! says so, and a follower shows what is below the watermark that it knows: who is ahead of that
//! waits, and hears OFFSET_NOT_AVAILABLE in the end.
//!
//! A follower's fetch says first of all what it holds, which may move the watermark; it then reads
//! to the log's end. The watermark alone is news for it, too, which waits a moment for records to
//! go with.

use super::codes::check_leader_epoch;
use super::metadata_log;
use super::offset_for_leader_epoch::epoch_end;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::Partition;
use crate::partition::fetch_session::{
    CachedPartition, EPOCH_FINAL, FetchContext, SessionRequest, TopicKey,
};
use crate::partition::replica::{LeaderHint, LeaderState};
use crate::partition::throttle::{self, ThrottleSide};
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::{Quota, QuotaType};
use crate::task::waiters::Wait;
use bytes::{Bytes, BytesMut};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, TopicId};
use wellhead_log::{LogError, ReadError, ReadSlice, ReadUpTo};
use wellhead_net::{Frame, Part, ServiceReply};
use wellhead_state::replica;
use wellhead_wire::messages::fetch_response::NodeEndpoint;
use wellhead_wire::views::{FetchPartitionHeader, FetchRequestView, FetchResponseWriter};
use wellhead_wire::{DecodeError, EncodeError, Reader};

/// Records up to this many bytes are copied into the response.
const INLINE_BYTES: u64 = 16 * 1024;
/// The first version in which consumers can fetch from followers (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;
/// How often per `replica.lag.time.max.ms` all partitions of a follower's session are updated.
const FULL_UPDATES_PER_LAG_TIME: i64 = 3;
/// How long a new high watermark waits for records to accompany it to a follower.
const WATERMARK_WAIT: Duration = Duration::from_millis(5);

/// The parameters that apply to all partitions of a fetch.
struct FetchParams {
    min_bytes: i64,
    max_bytes: i64,
    read_committed: bool,
    /// The follower's broker id and epoch; None for consumers.
    follower: Option<(i32, i64)>,
    /// The consumer supports fetching from followers.
    any_replica: bool,
    /// The consumer's rack, if rack-aware replica selection is enabled.
    rack: Option<Arc<str>>,
    rights: RequestAuthorizer,
    /// A consumer's `consumer_byte_rate`.
    quota: Option<Quota>,
    /// The connection's session expired or was revoked while the fetch waited.
    unauthenticated: bool,
}

impl FetchParams {
    fn of(node: &Arc<Node>, context: &RequestContext, view: &FetchRequestView<'_>) -> FetchParams {
        FetchParams {
            min_bytes: i64::from(view.min_bytes),
            max_bytes: i64::from(view.max_bytes.min(node.config.fetch_max_bytes)),
            read_committed: view.isolation_level == 1,
            follower: (view.replica_id >= 0).then_some((view.replica_id, view.replica_epoch)),
            any_replica: view.replica_id < 0 && context.version() >= ANY_REPLICA_FROM,
            rack: Some(view.rack_id)
                .filter(|rack| !rack.is_empty() && node.config.rack_aware)
                .map(Into::into),
            rights: context.authorizer(node),
            quota: (view.replica_id < 0).then(|| context.quota(node, QuotaType::Fetch)).flatten(),
            unauthenticated: false,
        }
    }

    /// Access can end while a fetch waits, and the client chooses how long that is.
    fn reauthorize(&mut self, node: &Node, context: &RequestContext) {
        let peer = &context.peer;
        self.rights = context.authorizer(node);
        self.unauthenticated =
            peer.close_reason().is_some() || !peer.is_session_valid(|| node.clock.mono_ms());
    }

    /// The bytes of records that a consumer may get now; None means not even one batch.
    fn allowance(&self) -> Option<i64> {
        match &self.quota {
            _ if self.unauthenticated => None,
            Some(quota) => quota.allowance().map(|bytes| self.max_bytes.min(bytes as i64)),
            None => Some(self.max_bytes),
        }
    }
}

/// The result of reading one partition.
struct PartitionRead {
    /// The partition's slot in a follower's session.
    slot: u64,
    topic: TopicKey,
    header: PartitionHeader,
    records: Vec<Part>,
    len: usize,
    /// A size limit held back further records.
    more: bool,
    /// The high watermark or log start offset is new to the follower.
    offsets_changed: bool,
    /// The error is delayed until the fetch times out: this follower may catch up with the
    /// consumer, or the consumer would retry a self-fenced leader at once.
    defer_error: bool,
    /// Set if there are records.
    partition: Option<Arc<Partition>>,
}

#[derive(Debug, Clone, Copy)]
struct PartitionHeader {
    partition: i32,
    code: Code,
    high_watermark: i64,
    log_start: i64,
    /// The last epoch that both logs share, and its end offset.
    diverging: Option<(i32, i64)>,
    /// The replica to fetch from instead, or -1.
    preferred_replica: i32,
}

impl PartitionHeader {
    /// Without offsets.
    fn of(e: &CachedPartition, code: Code) -> PartitionHeader {
        PartitionHeader {
            partition: e.partition,
            code,
            high_watermark: -1,
            log_start: -1,
            diverging: None,
            preferred_replica: -1,
        }
    }

    /// With the log's offsets, which followers and redirected consumers need even without records.
    fn with_offsets(
        e: &CachedPartition,
        code: Code,
        partition: &Partition,
        follower: bool,
    ) -> PartitionHeader {
        let header = PartitionHeader::of(e, code);
        let offsets = partition.log.offsets().ok().filter(|_| follower || code.is_ok());
        offsets.map_or(header, |o| PartitionHeader {
            high_watermark: o.high_watermark,
            log_start: o.log_start,
            ..header
        })
    }
}

impl PartitionRead {
    fn empty(e: &CachedPartition, header: PartitionHeader) -> PartitionRead {
        PartitionRead {
            topic: e.topic.clone(),
            slot: 0,
            header,
            records: Vec::new(),
            len: 0,
            more: false,
            offsets_changed: false,
            defer_error: false,
            partition: None,
        }
    }

    fn failed(e: &CachedPartition, code: Code) -> PartitionRead {
        PartitionRead::empty(e, PartitionHeader::of(e, code))
    }

    fn of(
        e: &CachedPartition,
        slice: ReadSlice,
        partition: Arc<Partition>,
        follower: bool,
    ) -> PartitionRead {
        let (len, high_watermark, log_start) = (slice.len(), slice.high_watermark, slice.log_start);
        let ranges = slice.parts.into_iter();
        PartitionRead {
            topic: e.topic.clone(),
            slot: 0,
            header: PartitionHeader {
                high_watermark,
                log_start,
                ..PartitionHeader::of(e, Code::NONE)
            },
            records: ranges
                .map(|r| Part::File { file: r.file, offset: r.position, len: r.len })
                .collect(),
            len: len as usize,
            more: slice.more,
            offsets_changed: follower
                && (high_watermark, log_start) != (e.high_watermark, e.log_start),
            defer_error: false,
            partition: (len > 0).then_some(partition),
        }
    }
}

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let (frame, start) = body.into_parts();
    let mut reader = Reader::from_slice(&frame).of_request();
    reader.skip(start)?;
    let view = FetchRequestView::parse(&mut reader, context.version())?;
    let params = FetchParams::of(node, &context, &view);
    if view.replica_id >= 0 && !node.is_broker(&context.peer, view.replica_id) {
        tracing::warn!(
            peer = %context.peer,
            replica = view.replica_id,
            "rejected a replica fetch: the peer is not authenticated as that broker"
        );
        return Ok(respond(node, &context, Code::CLUSTER_AUTHORIZATION_FAILED, 0, &params, &[]));
    }
    if params.follower.is_some() && view.topics().any(|t| t.id == TopicId::METADATA) {
        // Only Apache Kafka brokers fetch the metadata log; Wellhead nodes replicate it with Raft.
        let request = RequestBody::of(frame.freeze(), start).decode(&context)?;
        return Ok(metadata_log::fetch(node, context, request));
    }
    let requested = session_request(&view, context.version());
    let deadline = Instant::now() + Duration::from_millis(view.max_wait_ms.max(0) as u64);
    let immediate = view.max_wait_ms <= 0;
    drop(frame);
    let fetch_context =
        node.sessions.lock().request(requested, node.clock.mono_ms(), &mut node.rng.lock());
    let fetch_context = match fetch_context {
        Ok(g) => g,
        Err(code) => return Ok(respond(node, &context, code, 0, &params, &[])),
    };
    if let Some((from, broker_epoch)) = params.follower {
        update_follower_state(node, &fetch_context, from, broker_epoch);
    }

    let fetched = read_session(node, &fetch_context, &params);
    if immediate || is_satisfied(&fetched, &params, fetch_context.session.lock().is_empty()) {
        return Ok(finish(node, &context, &fetch_context, &params, fetched, immediate));
    }
    Ok(ServiceReply::Later(Box::pin(delayed_fetch(
        node.clone(),
        context,
        fetch_context,
        params,
        deadline,
    ))))
}

fn session_request(view: &FetchRequestView<'_>, version: i16) -> SessionRequest {
    let key = |name: &str, id: TopicId| TopicKey { name: name.into(), id };
    let mut entries = Vec::new();
    for t in view.topics() {
        let topic = key(t.name, t.id);
        for p in t.partitions() {
            let entry = CachedPartition::new(
                topic.clone(),
                p.partition,
                p.fetch_offset,
                p.partition_max_bytes,
                p.current_leader_epoch,
            );
            entries.push(CachedPartition {
                last_epoch: p.last_fetched_epoch,
                follower_log_start: p.log_start_offset,
                ..entry
            });
        }
    }
    let mut forgotten = Vec::new();
    for t in view.forgotten() {
        let topic = key(t.name, t.id);
        forgotten.extend(t.partitions().map(|p| (topic.clone(), p)));
    }
    // Fetch sessions exist from version 7.
    let (session_id, epoch) =
        if version < 7 { (0, EPOCH_FINAL) } else { (view.session_id, view.session_epoch) };
    let (by_id, from_follower) = (version >= 13, view.replica_id >= 0);
    SessionRequest { session_id, epoch, by_id, from_follower, entries, forgotten }
}

/// Kafka's `DelayedFetch`: reads again whenever a partition changes, until the fetch is satisfied
/// or times out.
async fn delayed_fetch(
    node: Arc<Node>,
    context: RequestContext,
    fetch_context: FetchContext,
    mut params: FetchParams,
    deadline: Instant,
) -> ServiceReply {
    let mut wait = Wait::new();
    wait.on(node.stop_waiters());
    if params.follower.is_some() {
        wait.on(&fetch_context.session.lock().changes.waiters);
    } else {
        let mut session = fetch_context.session.lock();
        let handles: Vec<Arc<Partition>> =
            session.entries().filter_map(|e| e.handle.upgrade()).collect();
        drop(session);
        for p in &handles {
            wait.on(&p.waiters);
        }
    }
    let mut until = deadline;
    loop {
        // The follower's next request has arrived and supersedes this one.
        if params.follower.is_some() && fetch_context.session.lock().epoch() != fetch_context.epoch
        {
            return respond(&node, &context, Code::NONE, fetch_context.id, &params, &[]);
        }
        params.reauthorize(&node, &context);
        let fetched = read_session(&node, &fetch_context, &params);
        if is_satisfied(&fetched, &params, false) || node.stopping() {
            return finish(&node, &context, &fetch_context, &params, fetched, false);
        }
        if until == deadline && fetched.iter().any(|f| f.offsets_changed) {
            until = deadline.min(Instant::now() + WATERMARK_WAIT);
        }
        drop(fetched);
        if !wait.woken(until).await {
            params.reauthorize(&node, &context);
            let fetched = read_session(&node, &fetch_context, &params);
            return finish(&node, &context, &fetch_context, &params, fetched, true);
        }
    }
}

/// Whether to respond now. `min_bytes` does not apply when a size limit holds back records: waiting
/// would add nothing, and each fetch of a backlog would take `max_wait_ms`.
fn is_satisfied(fetched: &[PartitionRead], params: &FetchParams, no_partitions: bool) -> bool {
    let bytes: i64 = fetched.iter().map(|f| f.len as i64).sum();
    let immediate = |f: &PartitionRead| {
        f.more
            || (f.header.code != Code::NONE && !f.defer_error)
            || f.header.diverging.is_some()
            || f.header.preferred_replica >= 0
    };
    no_partitions || bytes >= params.min_bytes || fetched.iter().any(immediate)
}

/// A follower's fetch offsets acknowledge all earlier records. Called once per request.
fn update_follower_state(node: &Node, fetch_context: &FetchContext, from: i32, broker_epoch: i64) {
    let now_ms = node.clock.mono_ms();
    if let Some(cluster) = node.cluster() {
        cluster.fetched_by(from, now_ms);
    }
    let mut session = fetch_context.session.lock();
    for slot in session.slots_to_update(
        now_ms,
        (node.config.int("replica.lag.time.max.ms") / FULL_UPDATES_PER_LAG_TIME).max(1),
    ) {
        let Some(e) = session.entry(slot) else { continue };
        let (leader_epoch, offset, last_epoch, log_start) =
            (e.current_leader_epoch, e.fetch_offset, e.last_epoch, e.follower_log_start);
        let fetch = replica::ReplicaFetch {
            from,
            broker_epoch,
            leader_epoch,
            offset,
            last_epoch,
            log_start,
        };
        let result = resolve_partition(node, e).and_then(|p| p.on_follower_fetch(now_ms, &fetch));
        if std::mem::replace(&mut e.follower_result, result) != result {
            session.mark_pending(slot);
        }
    }
}

fn read_session(
    node: &Node,
    fetch_context: &FetchContext,
    params: &FetchParams,
) -> Vec<PartitionRead> {
    if params.follower.is_some() {
        read_changed(node, fetch_context, params)
    } else {
        read_all(node, fetch_context, params)
    }
}

/// Reads only the partitions that have changed.
fn read_changed(
    node: &Node,
    fetch_context: &FetchContext,
    params: &FetchParams,
) -> Vec<PartitionRead> {
    let mut session = fetch_context.session.lock();
    let mut out = Vec::new();
    let mut left = params.max_bytes;
    for slot in session.pending() {
        let Some(e) = session.entry(slot) else {
            session.clear_pending(slot);
            continue;
        };
        let Some(allowance) = throttle_allowance(node, params, e) else { continue };
        let f = read_partition(
            node,
            e,
            params,
            left.min(allowance),
            left == params.max_bytes || allowance < i64::MAX,
        );
        if allowance < i64::MAX {
            node.config.throttles.record(ThrottleSide::Leader, f.len);
        }
        if f.len == 0
            && !f.more
            && !f.offsets_changed
            && f.header.code == Code::NONE
            && f.header.diverging.is_none()
        {
            // A later change marks it as pending again.
            session.clear_pending(slot);
            continue;
        }
        left -= f.len as i64;
        out.push(PartitionRead { slot, ..f });
        if left <= 0 {
            session.resume_at(slot + 1);
            break;
        }
    }
    out
}

/// The bytes that the replication throttle allows. With None, the partition stays pending.
fn throttle_allowance(node: &Node, params: &FetchParams, e: &CachedPartition) -> Option<i64> {
    let throttles = &node.config.throttles;
    let follower = params.follower.filter(|_| throttles.is_limited(ThrottleSide::Leader));
    let counts = |(id, _): (i32, i64)| {
        throttle::is_throttled(
            &node.metadata.image(),
            ThrottleSide::Leader,
            (e.topic.id, e.partition),
            node.node_id(),
            id,
        )
    };
    if follower.is_some_and(counts) {
        throttles.available(ThrottleSide::Leader, node.clock.mono_ms()).ok()
    } else {
        Some(i64::MAX)
    }
}

/// Reads every partition of the session. The first batch is returned even if it exceeds the size
/// limits, so that consumers always make progress (KIP-74).
fn read_all(node: &Node, fetch_context: &FetchContext, params: &FetchParams) -> Vec<PartitionRead> {
    let mut session = fetch_context.session.lock();
    let mut out = Vec::with_capacity(session.len());
    let allowance = params.allowance();
    let (mut left, mut min_one) = (allowance.unwrap_or(0), allowance.is_some());
    for e in session.entries() {
        let f = read_partition(node, e, params, left, min_one);
        if f.len > 0 {
            min_one = false;
            left -= f.len as i64;
        }
        out.push(f);
    }
    out
}

/// Looks up the partition and caches it in the session.
fn resolve_partition(node: &Node, e: &mut CachedPartition) -> Result<Arc<Partition>, Code> {
    // A repair replaces a damaged partition.
    if let Some(handle) =
        e.handle.upgrade().filter(|p| p.check_leader().is_ok() || p.log.defect().is_none())
    {
        return Ok(handle);
    }
    let found = if e.topic.id.is_zero() {
        node.partition(&e.topic.name, e.partition)
    } else {
        node.partition_by_id(e.topic.id, e.partition)
    };
    match found {
        Ok(handle) => {
            if let Some((changed, slot)) = &e.changes {
                handle.followers.add(changed, *slot);
            }
            (e.handle, e.found) = (Arc::downgrade(&handle), true);
            Ok(handle)
        }
        // As in Kafka, a topic that was deleted during the session is an unknown partition.
        Err(Code::UNKNOWN_TOPIC_ID) if e.found => Err(Code::UNKNOWN_TOPIC_OR_PARTITION),
        Err(code) => Err(code),
    }
}

fn read_partition(
    node: &Node,
    e: &mut CachedPartition,
    params: &FetchParams,
    left: i64,
    min_one: bool,
) -> PartitionRead {
    let follower = params.follower.is_some();
    if !follower
        && !e.topic.name.is_empty()
        && let Err(code) = params.rights.topic(Operation::Read, &e.topic.name)
    {
        return PartitionRead::failed(e, code);
    }
    // Retries once if the topic was deleted, because it may have been recreated.
    for again in [true, false] {
        let handle = match resolve_partition(node, e) {
            Ok(h) => h,
            Err(code) => return PartitionRead::failed(e, code),
        };
        if !follower
            && e.topic.name.is_empty()
            && let Err(code) = params.rights.topic(Operation::Read, handle.log.topic())
        {
            return PartitionRead::failed(e, code);
        }
        let leader_state = handle.leader_state();
        if let Err(code) = check_readable(&handle, leader_state, e, params) {
            return PartitionRead {
                defer_error: code == Code::OFFSET_NOT_AVAILABLE,
                ..PartitionRead::failed(e, code)
            };
        }
        if let Some(header) = redirect_or_divergence(node, &handle, leader_state, e, params) {
            return PartitionRead::empty(e, header);
        }
        let max = i64::from(e.bytes_max).min(left).max(0) as usize;
        let up_to = if follower { ReadUpTo::LogEnd } else { ReadUpTo::HighWatermark };
        match handle.log.read(e.fetch_offset, max, up_to, min_one) {
            // A new leader may have more records.
            Ok(slice)
                if !follower
                    && e.fetch_offset >= slice.high_watermark
                    && node.is_self_fenced(&handle) =>
            {
                return PartitionRead {
                    defer_error: true,
                    ..PartitionRead::failed(e, Code::NOT_LEADER_OR_FOLLOWER)
                };
            }
            Ok(mut slice) => {
                if follower {
                    slice.log_start = handle.start_for_followers(slice.log_start);
                }
                return PartitionRead::of(e, slice, handle, follower);
            }
            Err(ReadError::Log(LogError::Gone)) if again => e.handle = Weak::new(),
            Err(ReadError::Log(LogError::Gone)) => break,
            Err(error) => {
                return PartitionRead::empty(
                    e,
                    read_error_header(node, &handle, e, follower, &error),
                );
            }
        }
    }
    PartitionRead::failed(e, Code::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Checks that this replica can serve the fetch's leader epoch and offset.
fn check_readable(
    partition: &Partition,
    leader_state: LeaderState,
    e: &CachedPartition,
    params: &FetchParams,
) -> Result<(), Code> {
    let end = if leader_state.is_leader() || !params.any_replica {
        partition.check_leader().map(|()| i64::MAX)
    } else {
        partition.readable_offset()
    };
    check_leader_epoch(e.current_leader_epoch, leader_state.leader_epoch())?;
    if e.fetch_offset > end? { Err(Code::OFFSET_NOT_AVAILABLE) } else { Ok(()) }
}

/// A response that replaces records: a preferred read replica, a diverging epoch, or the error of a
/// follower's update.
fn redirect_or_divergence(
    node: &Node,
    partition: &Partition,
    leader_state: LeaderState,
    e: &CachedPartition,
    params: &FetchParams,
) -> Option<PartitionHeader> {
    let follower = params.follower.is_some();
    let with_offsets = |code: Code| PartitionHeader::with_offsets(e, code, partition, follower);
    if let Some(rack) = params.rack.as_deref().filter(|_| leader_state.is_leader() && !follower) {
        let slot = (&*e.topic.name, e.topic.id, e.partition);
        let preferred =
            partition.preferred_read_replica(&node.metadata.image(), slot, rack, e.fetch_offset);
        if let Some(preferred) = preferred {
            return Some(PartitionHeader {
                preferred_replica: preferred,
                ..with_offsets(Code::NONE)
            });
        }
    }
    let diverging = match e.follower_result {
        _ if !follower => diverging_epoch(partition, e)?,
        Ok(replica::LogMatch::Matches) => return None,
        Ok(replica::LogMatch::Diverges(at)) => (at.epoch, at.end),
        Err(code) => return Some(with_offsets(code)),
    };
    Some(PartitionHeader { diverging: Some(diverging), ..with_offsets(Code::NONE) })
}

fn read_error_header(
    node: &Node,
    partition: &Partition,
    e: &CachedPartition,
    follower: bool,
    error: &ReadError,
) -> PartitionHeader {
    // A new leader may have this offset, and OFFSET_OUT_OF_RANGE would reset the consumer's
    // position.
    if let ReadError::OffsetOutOfRange { offset, log_end, .. } = error
        && !follower
        && offset > log_end
        && node.cluster().is_some_and(|c| c.lease_expired())
    {
        return PartitionHeader::of(e, Code::NOT_LEADER_OR_FOLLOWER);
    }
    if let ReadError::Log(error) = error {
        partition.log.report(error);
        // An intact replica will take over (`cluster::replica_repair`), so the consumer retries.
        let replaceable = partition.others_in_sync() || partition.check_leader().is_err();
        if replaceable
            && partition.log.defect().is_some()
            && node.metadata.image().feature_level() > 0
        {
            return PartitionHeader::of(e, Code::NOT_LEADER_OR_FOLLOWER);
        }
    }
    // Consumers report CORRUPT_MESSAGE to the application, but would retry a storage error forever.
    let damaged = matches!(error, ReadError::Log(LogError::Corrupt { .. }));
    PartitionHeader::with_offsets(
        e,
        if damaged { Code::CORRUPT_MESSAGE } else { error.code() },
        partition,
        follower,
    )
}

/// Detects truncation for a consumer that sends its last fetched epoch.
fn diverging_epoch(partition: &Partition, e: &CachedPartition) -> Option<(i32, i64)> {
    if e.last_epoch < 0 {
        return None;
    }
    let ours = epoch_end(partition, e.last_epoch).ok()?;
    (ours.epoch < e.last_epoch || ours.end_offset < e.fetch_offset)
        .then_some((ours.epoch, ours.end_offset))
}

/// Updates the session and responds. Deferred errors are sent only if the fetch has `waited` until
/// its timeout.
fn finish(
    node: &Node,
    context: &RequestContext,
    fetch_context: &FetchContext,
    params: &FetchParams,
    mut fetched: Vec<PartitionRead>,
    waited: bool,
) -> ServiceReply {
    if params.follower.is_some() {
        let mut session = fetch_context.session.lock();
        // A superseded request must not update the session.
        let newest = session.epoch() == fetch_context.epoch;
        for f in &fetched {
            if newest && !f.more {
                session.clear_pending(f.slot);
            }
            // At worst, the offsets are sent twice.
            if let Some(e) = session.entry(f.slot).filter(|_| newest) {
                (e.high_watermark, e.log_start) = (f.header.high_watermark, f.header.log_start);
            }
        }
    } else if fetch_context.id != 0 {
        let mut session = fetch_context.session.lock();
        // The entries are in read order, unless the session has changed since.
        let mut changed = Vec::with_capacity(fetched.len());
        let mut at = 0;
        for e in session.entries() {
            let Some(f) =
                fetched.get(at).filter(|f| f.header.partition == e.partition && f.topic == e.topic)
            else {
                continue;
            };
            at += 1;
            let h = &f.header;
            let notable = h.code != Code::NONE || h.diverging.is_some() || h.preferred_replica >= 0;
            let new = f.len > 0
                || notable
                || h.high_watermark != e.high_watermark
                || h.log_start != e.log_start;
            (e.high_watermark, e.log_start) = (h.high_watermark, h.log_start);
            changed.push(new);
        }
        for f in fetched.iter().filter(|f| f.len > 0) {
            session.move_to_end(&f.topic, f.header.partition);
        }
        drop(session);
        if fetch_context.incremental && changed.len() == fetched.len() {
            let mut changed = changed.into_iter();
            fetched.retain(|f| changed.next().unwrap_or(true) && (waited || !f.defer_error));
        }
    }
    for f in fetched.iter_mut().filter(|f| f.len > 0 && f.len as u64 <= INLINE_BYTES) {
        match inline(&f.records, f.len) {
            Ok(bytes) => f.records = vec![Part::Bytes(bytes)],
            Err(e) => {
                if let Some(p) = &f.partition {
                    p.log.report(&LogError::Io {
                        what: "reading".into(),
                        path: p.log.path().to_owned(),
                        source: Arc::new(e),
                    });
                }
                (f.records, f.len) = (Vec::new(), 0);
                f.header = PartitionHeader {
                    code: Code::KAFKA_STORAGE_ERROR,
                    high_watermark: -1,
                    log_start: -1,
                    ..f.header
                };
            }
        }
    }
    for f in fetched.iter().filter(|_| params.follower.is_none()) {
        if let Some(p) = &f.partition {
            p.bytes_out.add(f.len as u64);
        }
    }
    respond(node, context, Code::NONE, fetch_context.id, params, &fetched)
}

fn inline(parts: &[Part], len: usize) -> std::io::Result<Bytes> {
    let mut out = BytesMut::zeroed(len);
    let mut at = 0;
    for p in parts {
        let n = p.len() as usize;
        match p {
            Part::File { file, offset, .. } => file.read_exact_at(&mut out[at..at + n], *offset)?,
            Part::Bytes(b) => out[at..at + n].copy_from_slice(b),
        }
        at += n;
    }
    Ok(out.freeze())
}

fn respond(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    params: &FetchParams,
    fetched: &[PartitionRead],
) -> ServiceReply {
    let bytes: usize = fetched.iter().map(|f| f.len).sum();
    let throttle_ms = params.quota.as_ref().map_or(0, |quota| {
        quota.charge(bytes as f64);
        quota.throttle(&context.peer)
    });
    match encode(node, context, code, session_id, (params.read_committed, throttle_ms), fetched) {
        Ok(parts) => ServiceReply::Now(Frame(parts)),
        Err(e) => ServiceReply::Close(
            format!("the response of Fetch v{} cannot be encoded: {e}", context.version()).into(),
        ),
    }
}

fn encode(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    (read_committed, throttle_ms): (bool, i32),
    fetched: &[PartitionRead],
) -> Result<Vec<Part>, EncodeError> {
    // Kafka returns an empty list of aborted transactions for unknown partitions.
    let unknown =
        |code: Code| matches!(code, Code::UNKNOWN_TOPIC_OR_PARTITION | Code::UNKNOWN_TOPIC_ID);
    let runs = || fetched.chunk_by(|a, b| a.topic == b.topic);
    let mut w = FetchResponseWriter::<Part>::new(
        context.version(),
        context.header.correlation_id,
        throttle_ms,
        code.get(),
        session_id,
        runs().count(),
    )?;
    let mut leaders: Vec<NodeEndpoint> = Vec::new();
    for run in runs() {
        w.topic(&run[0].topic.name, run[0].topic.id, run.len())?;
        for f in run {
            let h = &f.header;
            let leader_hint = if LeaderHint::applies_to(h.code) {
                LeaderHint::of(
                    &node.metadata.image(),
                    &context.peer,
                    &f.topic.name,
                    f.topic.id,
                    h.partition,
                )
                .filter(|e| e.is_consistent(h.code, node.node_id()))
            } else {
                None
            };
            let header = FetchPartitionHeader {
                partition: h.partition,
                error_code: h.code.get(),
                high_watermark: h.high_watermark,
                // Without transactions, the last stable offset is the high watermark.
                last_stable_offset: h.high_watermark,
                log_start_offset: h.log_start,
                aborted: (read_committed || unknown(h.code)).then_some(&[]),
                diverging_epoch: h.diverging,
                preferred_read_replica: h.preferred_replica,
                current_leader: leader_hint.as_ref().map(|l| (l.leader, l.leader_epoch)),
            };
            if let Some(l) =
                leader_hint.filter(|l| leaders.iter().all(|known| known.node_id != l.leader))
            {
                leaders.push(NodeEndpoint {
                    node_id: l.leader,
                    host: l.host,
                    port: l.port,
                    rack: l.rack,
                });
            }
            w.partition(&header, f.len, f.records.iter().cloned())?;
        }
    }
    w.finish(&leaders)
}
