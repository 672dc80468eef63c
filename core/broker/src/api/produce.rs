//! Produce. Batches are appended on arrival, without copying the frame. Only the wait for acks=all
//! and the verification of a transaction are asynchronous.
//!
//! A request is read into one buffer and decoded as borrowed views. Its batches are validated and
//! assigned offsets in place, then appended with one write.

use super::request::{RequestBody, RequestContext};
use super::txn_verification::{TxnProducer, TxnProtocol, append_when_verified, verify};
use crate::node::Node;
use crate::partition::Partition;
use crate::partition::replica::LeaderHint;
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::{Quota, QuotaType};
use bytes::BytesMut;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, TopicId};
use wellhead_log::{AppendError, AppendOrigin, AppendResult, RecordError};
use wellhead_net::{Frame, ServiceReply};
use wellhead_record::{BatchError, BatchRef, Codec};
use wellhead_state::image::{CATALOG_TOPIC, is_internal};
use wellhead_wire::headers::encode_response;
use wellhead_wire::messages::ProduceResponse;
use wellhead_wire::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use wellhead_wire::views::{ProduceRequestView, ProduceResponseWriter, ProducedPartition};
use wellhead_wire::{DecodeError, EncodeError, Reader};

/// The client id of Kafka's own admin client, which may write to Kafka's internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";
/// From this version on batches may be compressed with zstd.
const ZSTD_VERSION: i16 = 7;
/// The first version with leader hints (KIP-951).
const LEADER_VERSION: i16 = 10;
/// The offset of a batch's magic byte. Anything shorter cannot be a batch.
const MAGIC_OFFSET: usize = 16;

/// How often a request that waits for the ISR checks whether this node has fenced itself.
const FENCING_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A parsed request.
struct Request {
    frame: BytesMut,
    acks: i16,
    timeout: Duration,
    topics: Vec<Topic>,
    /// The error for all partitions, if nothing may be appended.
    rejection: Option<Rejection>,
    /// The sender of the transactional batches, if there are any.
    producer: Option<TxnProducer>,
}

type Rejection = (Code, &'static str);

/// One topic of the request.
struct Topic {
    name: String,
    id: TopicId,
    partitions: Vec<PartitionAppend>,
}

/// One partition of the request: its byte range in the frame, and the result.
struct PartitionAppend {
    index: i32,
    records: Range<usize>,
    /// None if the batch is already rejected.
    origin: Option<AppendOrigin>,
    outcome: Result<AppendResult, AppendError>,
    /// Set after a successful append.
    partition: Option<Arc<Partition>>,
    leader_hint: Option<LeaderHint>,
}

fn rejected<T>(code: Code, message: impl Into<String>) -> Result<T, AppendError> {
    Err(AppendError { code, message: message.into(), record_errors: Vec::new() })
}

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let (frame, start) = body.into_parts();
    let version = context.version();
    let mut reader = Reader::from_slice(&frame).of_request();
    reader.skip(start)?;
    let view = ProduceRequestView::parse(&mut reader, version)?;
    let (acks, timeout_ms) = (view.acks, view.timeout_ms);
    let topics: Vec<Topic> = view
        .topics()
        .map(|t| Topic {
            name: t.name.to_owned(),
            id: t.id,
            partitions: t
                .partitions()
                .map(|p| PartitionAppend {
                    index: p.index,
                    records: p.range,
                    origin: Some(AppendOrigin::Client),
                    outcome: rejected(Code::UNKNOWN_SERVER_ERROR, ""),
                    partition: None,
                    leader_hint: None,
                })
                .collect(),
        })
        .collect();

    let (producer, rejection) =
        match transactional_producer(node, &context, view.transactional_id, &topics, &frame) {
            _ if !matches!(acks, -1..=1) => {
                (None, Some((Code::INVALID_REQUIRED_ACKS, "acks must be -1, 0 or 1")))
            }
            Ok(producer) => (producer, None),
            Err(rejection) => (None, Some(rejection)),
        };
    let timeout = Duration::from_millis(timeout_ms.max(0) as u64);
    let request = Request { frame, acks, timeout, topics, rejection, producer };
    Ok(match context.quota(node, QuotaType::Produce) {
        Some(quota) => produce_with_quota(quota, node, context, request),
        None => produce(node, context, request, 0),
    })
}

fn transactional_batch(records: &[u8]) -> Option<BatchRef<'_>> {
    BatchRef::parse(records).ok().filter(BatchRef::is_transactional)
}

/// The batches decide whether a request is transactional: some clients set a transactional id
/// without using transactions.
fn transactional_producer(
    node: &Node,
    context: &RequestContext,
    transactional_id: Option<&str>,
    topics: &[Topic],
    frame: &[u8],
) -> Result<Option<TxnProducer>, Rejection> {
    let mut producers = topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .filter_map(|partition| transactional_batch(&frame[partition.records.clone()]))
        .map(|batch| (batch.producer_id(), batch.producer_epoch()));
    let Some((id, epoch)) = producers.next() else { return Ok(None) };
    let denied = |reason| Err((Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, reason));
    let Some(transactional_id) = transactional_id else {
        return denied("a transactional batch needs a transactional id; set transactional.id");
    };
    if context.authorizer(node).transactional_id(Operation::Write, transactional_id).is_err() {
        return denied("the producer needs an ACL that allows Write on its transactional id");
    }
    if producers.any(|other| other != (id, epoch)) {
        let reason = "a request's transactional batches must share one producer id and epoch";
        return Err((Code::INVALID_PRODUCER_ID_MAPPING, reason));
    }
    let protocol = match context.version() {
        ..=10 => TxnProtocol::Legacy,
        11 => TxnProtocol::V1,
        _ => TxnProtocol::V2,
    };
    Ok(Some(TxnProducer { transactional_id: transactional_id.to_owned(), id, epoch, protocol }))
}

/// Delays the append until the entity's earlier requests, on any connection, are paid for.
fn produce_with_quota(
    quota: Quota,
    node: &Arc<Node>,
    context: RequestContext,
    mut request: Request,
) -> ServiceReply {
    // A client that times out sends the records again, and both copies would be charged and
    // appended. So a long wait becomes a retriable error, where there is a response to carry it.
    let wait_max = if request.acks == 0 { Duration::MAX } else { request.timeout / 2 };
    let wait = quota.reserve(request.frame.len() as f64, wait_max).unwrap_or_else(|| {
        let reason = "the producer_byte_rate quota is exhausted; nothing was appended";
        request.rejection.get_or_insert((Code::REQUEST_TIMED_OUT, reason));
        Duration::ZERO
    });
    let node = node.clone();
    let run = move || {
        let throttle_ms = quota.throttle(&context.peer);
        produce(&node, context, request, throttle_ms)
    };
    if wait.is_zero() {
        return run();
    }
    let admitted_at = Instant::now() + wait;
    ServiceReply::Exclusive(Box::pin(async move {
        tokio::time::sleep_until(admitted_at).await;
        run()
    }))
}

/// Verifies the request's transactional batches, if it has any, and then appends.
fn produce(
    node: &Arc<Node>,
    context: RequestContext,
    mut request: Request,
    throttle_ms: i32,
) -> ServiceReply {
    let Some(producer) = request.producer.take().filter(|_| request.rejection.is_none()) else {
        return append_all(node, context, request, throttle_ms);
    };

    let authorizer = context.authorizer(node);
    let (mut writes, mut positions) = (Vec::new(), Vec::new());
    for (t, topic) in request.topics.iter_mut().enumerate() {
        for (p, target) in topic.partitions.iter_mut().enumerate() {
            let Some(batch) = transactional_batch(&request.frame[target.records.clone()]) else {
                continue;
            };
            target.origin = None;
            let name = (&*topic.name, topic.id);
            match writable_partition(node, &context, &authorizer, request.acks, name, target.index)
            {
                Ok(partition) => {
                    writes.push((partition, batch.base_sequence()));
                    positions.push((t, p));
                }
                Err(e) => target.outcome = Err(e),
            }
        }
    }

    let (verification, v2) =
        (verify(node, &producer, &writes), producer.protocol == TxnProtocol::V2);
    let (connection, bytes, owned) = (context.peer.id, request.frame.len(), node.clone());
    append_when_verified(node, connection, bytes, verification, move |results| {
        for ((t, p), result) in positions.into_iter().zip(results) {
            let target = &mut request.topics[t].partitions[p];
            match result {
                Ok(guard) => target.origin = Some(AppendOrigin::TransactionalClient { guard, v2 }),
                Err(code) => target.outcome = verification_failed(code),
            }
        }
        append_all(&owned, context, request, throttle_ms)
    })
}

fn verification_failed<T>(code: Code) -> Result<T, AppendError> {
    let message = match code {
        // Every producer retries this code, and without refreshing its metadata.
        Code::COORDINATOR_LOAD_IN_PROGRESS => {
            let reason = "the transaction coordinator cannot verify the partition yet; retry";
            return rejected(Code::NOT_ENOUGH_REPLICAS, reason);
        }
        Code::INVALID_TXN_STATE | Code::TRANSACTION_ABORTABLE => {
            "the partition is not part of an ongoing transaction; abort the transaction"
        }
        Code::INVALID_PRODUCER_EPOCH => {
            "the transaction timed out, or a newer producer has the same transactional.id; abort \
             the transaction, and close the producer if that fails"
        }
        Code::INVALID_PRODUCER_ID_MAPPING => {
            "the transactional id has expired or has another producer id; create a new producer"
        }
        _ => code.description(),
    };
    rejected(code, message)
}

fn append_all(
    node: &Arc<Node>,
    context: RequestContext,
    request: Request,
    throttle_ms: i32,
) -> ServiceReply {
    let Request { mut frame, acks, timeout, mut topics, rejection, .. } = request;
    let authorizer = context.authorizer(node);
    for topic in &mut topics {
        let name = (&*topic.name, topic.id);
        for target in &mut topic.partitions {
            let Some(origin) = target.origin else { continue };
            target.outcome = match rejection {
                Some((code, message)) => rejected(code, message),
                None => writable_partition(node, &context, &authorizer, acks, name, target.index)
                    .and_then(|found| append(node, &context, found, origin, target, &mut frame)),
            };
        }
    }
    drop(frame);

    if acks == 0 {
        // There is no response. As in Kafka, closing the connection makes the client refresh its
        // metadata.
        return match topics
            .iter()
            .flat_map(|t| &t.partitions)
            .find_map(|p| p.outcome.as_ref().err())
        {
            Some(e) => {
                ServiceReply::Close(format!("a produce request with acks=0 failed: {e}").into())
            }
            None => ServiceReply::NoResponse,
        };
    }
    let visible = |t: &PartitionAppend| match (&t.outcome, &t.partition) {
        (Ok(a), Some(p)) => p.acknowledged(a.last_offset, a.leader_epoch) == Some(Ok(())),
        _ => true,
    };
    if acks == 1 || topics.iter().flat_map(|t| &t.partitions).all(visible) {
        find_leaders(node, &context, &mut topics);
        return respond(&context, &topics, throttle_ms);
    }
    let node = node.clone();
    let deadline = Instant::now() + timeout;
    ServiceReply::Later(Box::pin(async move {
        for target in topics.iter_mut().flat_map(|t| &mut t.partitions) {
            if let (Ok(a), Some(p)) = (&target.outcome, &target.partition)
                && let Err(code) =
                    wait_for_acks(&node, p, a.last_offset, a.leader_epoch, deadline).await
            {
                target.outcome = rejected(code, code.description());
            }
        }
        find_leaders(&node, &context, &mut topics);
        respond(&context, &topics, throttle_ms)
    }))
}

/// Waits until the append is committed. A self-fenced leader times out early: the records may still
/// commit, and the retry is sent to find the new leader.
pub(super) async fn wait_for_acks(
    node: &Node,
    partition: &Partition,
    offset: i64,
    leader_epoch: i32,
    deadline: Instant,
) -> Result<(), Code> {
    loop {
        let until = deadline.min(Instant::now() + FENCING_CHECK_INTERVAL);
        match partition.wait_committed_in(offset, leader_epoch, until).await {
            Err(Code::REQUEST_TIMED_OUT) if until < deadline && !node.is_self_fenced(partition) => {
            }
            done => return done,
        }
    }
}

/// Adds leader hints for partitions that this node does not lead.
fn find_leaders(node: &Node, context: &RequestContext, topics: &mut [Topic]) {
    if context.version() < LEADER_VERSION {
        return;
    }
    for topic in topics {
        for p in topic
            .partitions
            .iter_mut()
            .filter(|p| p.outcome.as_ref().is_err_and(|e| LeaderHint::applies_to(e.code)))
        {
            p.leader_hint = LeaderHint::of(
                &node.metadata.image(),
                &context.peer,
                &topic.name,
                topic.id,
                p.index,
            )
            .filter(|e| {
                p.outcome.as_ref().is_err_and(|reason| e.is_consistent(reason.code, node.node_id()))
            });
        }
    }
}

/// Responds with MESSAGE_TOO_LARGE. None for acks=0, or if the request has further partitions,
/// whose names were not read.
pub(super) fn reject_oversized(
    context: &RequestContext,
    head: &mut Reader<'_>,
    reason: &str,
) -> Option<ServiceReply> {
    let version = context.version();
    let flexible = version >= 9;
    head.opt_str(flexible).ok()?;
    let acks = head.i16().ok()?;
    head.i32().ok()?;
    let one = |n: Option<usize>| n.filter(|n| *n == 1);
    one(head.opt_count(flexible, 1).ok()?)?;
    let (name, id) = if version >= 13 {
        (String::new(), head.uuid().ok()?)
    } else {
        (head.string(flexible).ok()?, TopicId::ZERO)
    };
    one(head.opt_count(flexible, 1).ok()?)?;
    let index = head.i32().ok()?;
    if acks == 0 {
        return None;
    }
    tracing::warn!(topic = name, partition = index, "rejected a batch: {reason}");
    let target = PartitionAppend {
        index,
        records: 0..0,
        origin: None,
        outcome: rejected(Code::MESSAGE_TOO_LARGE, reason),
        partition: None,
        leader_hint: None,
    };
    Some(respond(context, &[Topic { name, id, partitions: vec![target] }], 0))
}

fn writable_partition(
    node: &Node,
    context: &RequestContext,
    authorizer: &RequestAuthorizer,
    acks: i16,
    (name, id): (&str, TopicId),
    index: i32,
) -> Result<Arc<Partition>, AppendError> {
    let by_id = context.version() >= 13;
    if !by_id && let Err(code) = authorizer.topic(Operation::Write, name) {
        return rejected(code, code.description());
    }
    let found = if by_id { node.partition_by_id(id, index) } else { node.partition(name, index) };
    let found = match found {
        Ok(p) => p,
        Err(code) => return rejected(code, code.description()),
    };
    if by_id && let Err(code) = authorizer.topic(Operation::Write, found.log.topic()) {
        return rejected(code, code.description());
    }
    if is_internal(found.log.topic())
        && (context.client_id() != ADMIN_CLIENT_ID || found.log.topic() == CATALOG_TOPIC)
    {
        return rejected(
            Code::INVALID_TOPIC_EXCEPTION,
            format!("Cannot append to internal topic {}", found.log.topic()),
        );
    }
    check_writable(node, &found, acks)?;
    Ok(found)
}

/// Fails if this leader is isolated, or has too few replicas for `acks`.
#[inline]
pub(super) fn check_writable(node: &Node, found: &Partition, acks: i16) -> Result<(), AppendError> {
    if node.is_self_fenced(found) {
        return rejected(
            Code::NOT_LEADER_OR_FOLLOWER,
            "this broker is isolated from the cluster and may no longer be the leader",
        );
    }
    let leader_state = found.leader_state();
    if acks == -1 && leader_state.is_leader() && !leader_state.has_min_isr() {
        if found.is_blocked_by_full_disks(node.clock.mono_ms()) {
            return rejected(
                Code::POLICY_VIOLATION,
                "the disk is full on so many of the partition's brokers that fewer than \
                 min.insync.replicas can store records; free space there",
            );
        }
        return rejected(
            Code::NOT_ENOUGH_REPLICAS,
            "the partition has fewer in-sync replicas than min.insync.replicas",
        );
    }
    Ok(())
}

fn append(
    node: &Node,
    context: &RequestContext,
    found: Arc<Partition>,
    origin: AppendOrigin,
    target: &mut PartitionAppend,
    frame: &mut [u8],
) -> Result<AppendResult, AppendError> {
    let (index, records) = (target.index, &mut frame[target.records.clone()]);
    let batch = 0..check_batch(context.version(), records)?;
    let appended = match found.append(&mut records[batch], origin, &*node.clock) {
        Ok(a) => a,
        Err(e) => {
            if e.code == Code::KAFKA_STORAGE_ERROR {
                log_storage_error_once(found.log.topic(), index, &e);
            }
            return Err(e);
        }
    };
    target.partition = Some(found);
    Ok(appended)
}

/// Kafka's `ProduceRequest.validateRecords`. Returns the length of the single batch; trailing bytes
/// that are too short for another batch are ignored.
fn check_batch(version: i16, records: &[u8]) -> Result<usize, AppendError> {
    let batch = match BatchRef::parse(records) {
        _ if records.is_empty() => {
            return rejected(
                Code::INVALID_RECORD,
                format!(
                    "Produce requests with version {version} must have at least one record batch"
                ),
            );
        }
        Ok(b) => b,
        // Their usual codes are retriable, but a retry cannot succeed.
        Err(e @ (BatchError::Incomplete { .. } | BatchError::BadMagic(_))) => {
            return rejected(Code::INVALID_RECORD, e.to_string());
        }
        Err(e) => return rejected(e.code(), e.to_string()),
    };
    if records.len() - batch.len() > MAGIC_OFFSET {
        return rejected(
            Code::INVALID_RECORD,
            format!(
                "Produce requests with version {version} are only allowed to contain exactly one \
                 record batch"
            ),
        );
    }
    if batch.codec() == Codec::Zstd && version < ZSTD_VERSION {
        return rejected(
            Code::UNSUPPORTED_COMPRESSION_TYPE,
            format!(
                "Produce requests with version {version} are not allowed to use ZStandard \
                 compression"
            ),
        );
    }
    Ok(batch.len())
}

/// A failed disk fails every request until a restart.
fn log_storage_error_once(topic: &str, partition: i32, e: &AppendError) {
    static LOGGED: AtomicBool = AtomicBool::new(false);
    if !LOGGED.swap(true, Ordering::Relaxed) {
        tracing::error!(topic, partition, "an append failed: {e} (logged once)");
    }
}

fn respond(context: &RequestContext, topics: &[Topic], throttle_ms: i32) -> ServiceReply {
    let blamed = |p: &PartitionAppend| {
        p.leader_hint.is_some() || p.outcome.as_ref().is_err_and(|e| !e.record_errors.is_empty())
    };
    let long = context.version() >= 8 && topics.iter().flat_map(|t| &t.partitions).any(blamed);
    let encoded = if long {
        encode_detailed(context, topics, throttle_ms)
    } else {
        encode(context, topics, throttle_ms)
    };
    match encoded {
        Ok(frame) => ServiceReply::Now(frame),
        Err(e) => ServiceReply::Close(
            format!("the response of Produce v{} cannot be encoded: {e}", context.version()).into(),
        ),
    }
}

/// The common case, without intermediate structs.
fn encode(
    context: &RequestContext,
    topics: &[Topic],
    throttle_ms: i32,
) -> Result<Frame, EncodeError> {
    let mut w =
        ProduceResponseWriter::new(context.version(), context.header.correlation_id, topics.len())?;
    for topic in topics {
        w.topic(&topic.name, topic.id, topic.partitions.len())?;
        for p in &topic.partitions {
            w.partition(&match &p.outcome {
                Ok(a) => ProducedPartition {
                    index: p.index,
                    error_code: 0,
                    base_offset: a.base_offset,
                    log_append_time_ms: a.log_append_time,
                    log_start_offset: a.log_start_offset,
                    error_message: None,
                },
                Err(e) => ProducedPartition {
                    index: p.index,
                    error_code: e.code.get(),
                    base_offset: -1,
                    log_append_time_ms: -1,
                    log_start_offset: -1,
                    error_message: Some(truncate_message(&e.message)),
                },
            })?;
        }
    }
    Ok(Frame::from(w.finish(throttle_ms)))
}

/// With record errors and leader hints.
fn encode_detailed(
    context: &RequestContext,
    topics: &[Topic],
    throttle_time_ms: i32,
) -> Result<Frame, EncodeError> {
    let blame = |e: &RecordError| BatchIndexAndErrorMessage {
        batch_index: e.batch_index,
        batch_index_error_message: Some(truncate_message(&e.message).to_owned()),
    };

    let partition = |p: &PartitionAppend| match &p.outcome {
        Ok(a) => PartitionProduceResponse {
            index: p.index,
            base_offset: a.base_offset,
            log_append_time_ms: a.log_append_time,
            log_start_offset: a.log_start_offset,
            ..PartitionProduceResponse::default()
        },
        Err(e) => PartitionProduceResponse {
            index: p.index,
            error_code: e.code.get(),
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            record_errors: e.record_errors.iter().map(blame).collect(),
            error_message: Some(truncate_message(&e.message).to_owned()),
            current_leader: p.leader_hint.as_ref().map_or_else(LeaderIdAndEpoch::default, |l| {
                LeaderIdAndEpoch { leader_id: l.leader, leader_epoch: l.leader_epoch }
            }),
        },
    };

    let responses = topics
        .iter()
        .map(|t| TopicProduceResponse {
            name: t.name.clone(),
            topic_id: t.id,
            partition_responses: t.partitions.iter().map(partition).collect(),
        })
        .collect();

    let mut node_endpoints: Vec<NodeEndpoint> = Vec::new();
    for l in topics.iter().flat_map(|t| &t.partitions).filter_map(|p| p.leader_hint.as_ref()) {
        if node_endpoints.iter().all(|known| known.node_id != l.leader) {
            node_endpoints.push(NodeEndpoint {
                node_id: l.leader,
                host: l.host.clone(),
                port: l.port,
                rack: l.rack.clone(),
            });
        }
    }

    let response = ProduceResponse { responses, node_endpoints, throttle_time_ms };
    Ok(Frame::from(encode_response(&response, context.version(), context.header.correlation_id)?))
}

/// Bounds a message that may contain client input.
pub(super) fn truncate_message(message: &str) -> &str {
    &message[..message.floor_char_boundary(1000)]
}
