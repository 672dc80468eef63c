//! ReadKey: one page of a key's committed records. A page that ends the key's history is
//! linearizable.
//!
//! A page examines a bounded number of bytes, so it may be empty. It ends at the high watermark, or
//! at this key's first record in an open transaction. Ending at the last stable offset would let an
//! unrelated transaction hide the caller's own append. If a committed record of the key follows the
//! open one, the read fails with `CONCURRENT_TRANSACTIONS`, and the client retries it.
//!
//! The last page claims that no later event exists. A new leader cannot know that until its high
//! watermark reaches its own epoch (KIP-207), and `cluster::leadership` rules out a deposed one.
//! Below `min.insync.replicas`, replicas outside the ISR are electable too, so the read fails. A
//! read up to a given, committed offset needs no check.

use super::target::{KeyTarget, check_indexed, needs_current_leader};
use super::{
    archive, archive_deadline, error_status, open_transaction, run_concurrently, run_lookup,
    timeout,
};
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use wellhead_auth::acl::Operation;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{KeyPage, KeyRead, LogError, StaleVersion};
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
    if page.as_ref().map_or_else(needs_current_leader, |page| claims_present(request, page))
        && !bugs::on(Bug::DeposedLeaderReadsKey)
    {
        target.confirm_leadership(node, deadline).await?;
    }
    page
}

/// Whether the page implies that the key has no later record, or that its records are not erased.
/// Any other page is a part of a read up to a given, committed offset.
fn claims_present(request: &ReadKeyRequest, page: &ReadKeyResponse) -> bool {
    let is_last = request.last > 0 || page.resume_offset.is_none();
    page.version.offset < request.end_offset && (is_last || request.end_offset == i64::MAX)
}

async fn read_within_quota(
    node: &Node,
    context: &RequestContext,
    target: &KeyTarget,
    request: &Arc<ReadKeyRequest>,
    deadline: Instant,
) -> Result<ReadKeyResponse> {
    let read = read_page(node, context, target, request, deadline);
    let Some(quota) = context.quota(node, QuotaType::Fetch) else { return read.await };
    let _admitted = timeout_at(deadline, quota.admit()).await.map_err(|_| {
        Error::new(Code::REQUEST_TIMED_OUT, "the consumer_byte_rate quota is exhausted")
    })?;
    let mut page = read.await?;
    quota.charge(page.records.len() as f64);
    page.status.throttle_time_ms = quota.throttle(&context.peer);
    Ok(page)
}

/// A page comes either from the log or from the archive.
async fn read_page(
    node: &Node,
    context: &RequestContext,
    target: &KeyTarget,
    request: &Arc<ReadKeyRequest>,
    deadline: Instant,
) -> Result<ReadKeyResponse> {
    let (partition, log) = (&target.partition, &target.partition.log);
    let after = request.after.map(|version| target.position_of(version)).transpose()?;
    let start = request.start_offset.max(after.map_or(0, |after| after.offset));
    let backwards = request.last > 0;

    let page = loop {
        let (log_start, mut unchecked) = (log.offsets()?.log_start, after);
        let archived_version = after.filter(|after| after.offset < log_start);
        let reads_archive = start < log_start && (!backwards || request.end_offset <= log_start);
        let limit = archive_deadline(deadline);
        if (reads_archive || archived_version.is_some())
            && let Some(reader) = archive::open(node, target, limit).await?
        {
            if let Some(version) = archived_version {
                if let Some(cause) = archive::check_version(&reader, target, version, limit).await?
                {
                    return Err(target.stale_version(&cause));
                }
                unchecked = None;
            }

            if reads_archive {
                let read = key_read(request, start, request.end_offset.min(log_start));
                let mut page = reader.read_key(&read, limit).await?;
                if page.remaining.is_none() && request.end_offset > log_start {
                    page.remaining = Some(page.version.offset..request.end_offset);
                }
                break page;
            }
        }

        if after.is_some_and(|after| archive::has_diverged_at_log_start(node, target, after)) {
            return Err(target.stale_version(&StaleVersion::Diverged));
        }

        let (owned, query) = (target.clone(), request.clone());
        let read = move || read_log(&owned, &query, start, unchecked);
        let page = run_lookup(node, context, deadline, read).await?;
        // The log may have left some of these offsets to the archive meanwhile.
        let (needed, moved_to) = (after.map_or(start, |a| a.offset), log.log_start_offset());
        if log_start.max(needed) >= moved_to
            || node.tier.start_offset(partition, moved_to) == Ok(moved_to)
        {
            break continue_in_archive(node, target, request, start, page?);
        } else if Instant::now() >= deadline {
            return Err(Code::REQUEST_TIMED_OUT.into());
        }
    };

    if let Some(offset) = page.blocked_at {
        return Err(open_transaction(offset));
    }
    if after.is_some_and(|after| page.erased_at >= Some(after.offset)) {
        return Err(target.stale_version(&StaleVersion::Erased));
    }

    partition.bytes_out.add(page.batches.len() as u64);
    Ok(ReadKeyResponse {
        status: success(&target.topic),
        log_start_offset: page.log_start,
        compacted: log.config().cleanup.compact || log.cleaner_offset() > start,
        version: target.version_at(page.version),
        resume_offset: page.remaining.map(|rest| if backwards { rest.end } else { rest.start }),
        erased_at: page.erased_at,
        records: page.batches.into(),
    })
}

fn key_read(request: &ReadKeyRequest, start: i64, end: i64) -> KeyRead<'_> {
    KeyRead {
        key: &request.key,
        offsets: start.min(end)..end,
        last: (request.last > 0).then_some(request.last as usize),
        max_bytes: request.max_bytes.clamp(1, PAGE_BYTES_MAX) as usize,
        max_examined_bytes: EXAMINED_BYTES_MAX,
    }
}

/// Blocks on the disk.
fn read_log(
    target: &KeyTarget,
    request: &ReadKeyRequest,
    start: i64,
    after: Option<wellhead_log::KeyVersion>,
) -> Result<KeyPage> {
    let log = &target.partition.log;
    let failed = |e: LogError| {
        log.report(&e);
        Error::new(e.code(), e.to_string())
    };
    if let Some(after) = after
        && let Some(cause) = log.check_version(after).map_err(failed)?
    {
        return Err(target.stale_version(&cause));
    }
    let page = log.read_key(&key_read(request, start, request.end_offset)).map_err(failed)?;
    // Retention may have passed the version since it was checked.
    if after.is_some_and(|after| after.offset < page.log_start) {
        let cause = StaleVersion::BelowLogStart { log_start: page.log_start };
        return Err(target.stale_version(&cause));
    }
    Ok(page)
}

/// Adds what precedes the log to one of its pages, without waiting for the bucket.
fn continue_in_archive(
    node: &Node,
    target: &KeyTarget,
    request: &ReadKeyRequest,
    start: i64,
    mut page: KeyPage,
) -> KeyPage {
    let local_start = page.log_start;
    page.log_start = node.tier.start_offset(&target.partition, local_start).unwrap_or(-1);
    let wants_more = page.records < request.last as usize && page.erased_at.is_none();
    if wants_more && start.max(page.log_start) < local_start {
        page.remaining.get_or_insert(start..local_start);
    }
    if page.version.leader_epoch < 0 {
        let known = archive::version_at_log_start(node, target, page.version.offset);
        page.version = known.unwrap_or(page.version);
    }
    page
}

fn success(topic: &Topic) -> Status {
    Status { partitioner: topic.key_partitioner().map(str::to_owned), ..Status::default() }
}
