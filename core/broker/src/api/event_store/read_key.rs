//! ReadKey: one page of a key's committed records. A page that ends the key's history is
//! linearizable.

use super::target::{KeyTarget, check_indexed, needs_current_leader};
use super::{error_status, run_concurrently, run_lookup, timeout};
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use wellhead_auth::acl::Operation;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{KeyRead, LogError, StaleVersion};
use wellhead_net::ServiceReply;
use wellhead_state::image::Topic;
use wellhead_wire::DecodeError;
use wellhead_wire::event_store::{KeyVersion, ReadKeyRequest, ReadKeyResponse, Status};

/// The partition of a request that asks only for the topic's id and partitioner.
const DESCRIBE_ONLY: i32 = -1;
const PAGE_BYTES_MAX: i32 = 1 << 20;
const EXAMINED_BYTES_MAX: u64 = 16 << 20;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: Arc<ReadKeyRequest> = Arc::new(body.decode(&context)?);
    let owned = node.clone();
    Ok(run_concurrently(node, async move {
        let response = respond(&owned, &context, &request).await.unwrap_or_else(|error| {
            let status = error_status(&owned, &request.topic, &error);
            ReadKeyResponse { status, ..ReadKeyResponse::default() }
        });
        context.respond(&response)
    }))
}

async fn respond(
    node: &Node,
    context: &RequestContext,
    request: &Arc<ReadKeyRequest>,
) -> Result<ReadKeyResponse> {
    let deadline = Instant::now() + timeout(request.timeout_ms);
    let describes = request.partition == DESCRIBE_ONLY;
    let operation = if describes { Operation::Describe } else { Operation::Read };
    context.authorizer(node).topic(operation, &request.topic)?;
    let topic = node.topic(&request.topic).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
    check_indexed(node, &topic)?;
    if describes {
        let version = KeyVersion { topic_id: topic.id, ..KeyVersion::default() };
        return Ok(ReadKeyResponse { status: success(&topic), version, ..Default::default() });
    }
    if request.last < 0 || !(0..=request.end_offset).contains(&request.start_offset) {
        let reason = "ReadKey needs 0 <= start_offset <= end_offset, and last >= 0";
        return Err(Error::new(Code::INVALID_REQUEST, reason));
    }
    let target = KeyTarget::resolve(node, topic, request.partition, &request.key)?;
    if node.is_self_fenced(&target.partition) {
        return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
    }
    // A new leader's high watermark may be below its predecessor's.
    target.partition.latest_offset()?;
    let page = read_within_quota(node, context, &target, request, deadline).await;
    if !target.partition.is_leader_in(target.leader_epoch) {
        return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
    }
    if page.as_ref().map_or_else(needs_current_leader, |page| ends_history(request, page))
        && !bugs::on(Bug::DeposedLeaderReadsKey)
    {
        target.confirm_leadership(node, deadline).await?;
    }
    page
}

/// Whether the page implies that the key has no later record. Any other page covers committed
/// offsets, which no later leader changes.
fn ends_history(request: &ReadKeyRequest, page: &ReadKeyResponse) -> bool {
    page.version.offset < request.end_offset && (request.last > 0 || page.resume_offset.is_none())
}

async fn read_within_quota(
    node: &Node,
    context: &RequestContext,
    target: &KeyTarget,
    request: &Arc<ReadKeyRequest>,
    deadline: Instant,
) -> Result<ReadKeyResponse> {
    let (target, request) = (target.clone(), request.clone());
    let read = run_lookup(node, context, deadline, move || read_page(&target, &request));
    let Some(quota) = context.quota(node, QuotaType::Fetch) else { return read.await? };
    let _admitted = timeout_at(deadline, quota.admit()).await.map_err(|_| {
        Error::new(Code::REQUEST_TIMED_OUT, "the consumer_byte_rate quota is exhausted")
    })?;
    let mut page = read.await??;
    quota.charge(page.records.len() as f64);
    page.status.throttle_time_ms = quota.throttle(&context.peer);
    Ok(page)
}

/// Blocks on the disk.
fn read_page(target: &KeyTarget, request: &ReadKeyRequest) -> Result<ReadKeyResponse> {
    let log = &target.partition.log;
    let failed = |e: LogError| {
        log.report(&e);
        Error::new(e.code(), e.to_string())
    };
    let after = request.after.map(|version| target.position_of(version)).transpose()?;
    if let Some(after) = after
        && let Some(cause) = log.check_version(after).map_err(failed)?
    {
        return Err(target.stale_version(&cause));
    }
    let start = request.start_offset.max(after.map_or(0, |after| after.offset));
    let backwards = request.last > 0;
    let read = KeyRead {
        key: &request.key,
        offsets: start.min(request.end_offset)..request.end_offset,
        last: backwards.then_some(request.last as usize),
        max_bytes: request.max_bytes.clamp(1, PAGE_BYTES_MAX) as usize,
        max_examined_bytes: EXAMINED_BYTES_MAX,
    };
    let page = log.read_key(&read).map_err(failed)?;
    // Retention may have passed the version since it was checked.
    if after.is_some_and(|after| after.offset < page.log_start) {
        let cause = StaleVersion::BelowLogStart { log_start: page.log_start };
        return Err(target.stale_version(&cause));
    }
    target.partition.bytes_out.add(page.batches.len() as u64);
    Ok(ReadKeyResponse {
        status: success(&target.topic),
        log_start_offset: page.log_start,
        compacted: log.config().cleanup.compact || log.cleaner_offset() > start,
        version: target.version_at(page.version),
        resume_offset: page.remaining.map(|rest| if backwards { rest.end } else { rest.start }),
        records: page.batches.into(),
    })
}

fn success(topic: &Topic) -> Status {
    Status { partitioner: topic.key_partitioner().map(str::to_owned), ..Status::default() }
}
