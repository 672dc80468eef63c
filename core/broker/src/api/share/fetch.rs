//! ShareFetch: applies the piggybacked acknowledgements, and acquires records from the session's
//! partitions. Without records it waits (Kafka's `DelayedShareFetch`).

use super::member_request::{MemberRequest, acknowledgements, lock_scope};
use super::{error_fields, fetch_response};
use crate::api::fetch::read_error_code;
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::{Quota, QuotaType};
use crate::share::{FINAL_EPOCH, PartitionId, SessionPartition, ShareFetch, ShareLeader};
use crate::task::waiters::Wait;
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::share::{Acquisition, SuspectMode, WriteTicket};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{ShareFetchRequest, ShareFetchResponse};

const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;
/// By their number in a request.
const SUSPECT_MODES: [SuspectMode; 3] = [SuspectMode::Run, SuspectMode::Confirm, SuspectMode::Skip];
const SESSION_PARTITIONS_MAX: usize = 10_000;
/// Clients retry SHARE_SESSION_LIMIT_REACHED at once, so it is delayed by up to this long.
const SESSION_LIMIT_DELAY: Duration = Duration::from_millis(500);

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ShareFetchRequest = body.decode(&context)?;
    let max_wait = Duration::from_millis(request.max_wait_ms.max(0) as u64);
    let session =
        (request.group_id.as_deref(), request.member_id.as_deref(), request.share_session_epoch);
    let scope = lock_scope(node, &context, session.0, request.queue_protocol);
    let acknowledgements = acknowledgements!(request, scope);
    let validity = validate(&request);
    Ok(match MemberRequest::begin(node, &context, session, scope, validity, acknowledgements) {
        Ok(mut member) => {
            update_session(&mut member, &request);
            let fetch = PendingFetch::new(member, &request);
            ServiceReply::Later(Box::pin(fetch.run(Instant::now() + max_wait)))
        }
        Err(error) => context.respond_later(async move {
            if error.code == Code::SHARE_SESSION_LIMIT_REACHED {
                tokio::time::sleep(max_wait.min(SESSION_LIMIT_DELAY)).await;
            }
            let (error_code, error_message) = error_fields(Some(&error));
            ShareFetchResponse { error_code, error_message, ..Default::default() }
        }),
    })
}

fn validate(r: &ShareFetchRequest) -> Result<()> {
    let mut partitions = r.topics.iter().flat_map(|topic| &topic.partitions);
    let has_acknowledgements = partitions.any(|p| !p.acknowledgement_batches.is_empty());
    let problem = if r.share_session_epoch == 0 && has_acknowledgements {
        "The first request of a share session cannot have acknowledgements."
    } else if r.is_renew_ack && [r.max_wait_ms, r.min_bytes, r.max_bytes, r.max_records] != [0; 4] {
        "With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0."
    } else if !matches!(r.share_acquire_mode, BATCH_OPTIMIZED | RECORD_LIMIT) {
        "The ShareAcquireMode is unknown."
    } else if SUSPECT_MODES.get(r.suspect_mode as usize).is_none() {
        "The SuspectMode is unknown."
    } else {
        return Ok(());
    };
    Err(Error::new(Code::INVALID_REQUEST, problem))
}

/// A partition that is both listed and forgotten was sent only for its acknowledgements.
fn update_session(member: &mut MemberRequest, request: &ShareFetchRequest) {
    let session = member.session.clone();
    let partitions = &mut session.state.lock().partitions;
    for topic in &request.topics {
        for id in topic.partitions.iter().map(|p| (topic.topic_id, p.partition_index)) {
            let result = member.result(id);
            if partitions.len() < SESSION_PARTITIONS_MAX || partitions.contains_key(&id) {
                partitions.entry(id).or_default();
            } else {
                let message =
                    format!("A share session has at most {SESSION_PARTITIONS_MAX} partitions.");
                result.fetch_error = Some(Error::new(Code::INVALID_REQUEST, message));
            }
        }
    }
    for topic in &request.forgotten_topics_data {
        for partition in &topic.partitions {
            partitions.remove(&(topic.topic_id, *partition));
        }
    }
}

struct PendingFetch {
    request: MemberRequest,
    fetch: ShareFetch,
    min_bytes: usize,
    /// As in Kafka, a fetch with MaxBytes of 0 waits without acquiring anything.
    wants_bytes: bool,
    quota: Option<Quota>,
    response_bytes: u64,
    /// The share-partitions in whose queues this fetch has waited.
    queued: BTreeMap<PartitionId, Arc<ShareLeader>>,
}

impl PendingFetch {
    fn new(member: MemberRequest, request: &ShareFetchRequest) -> Self {
        let MemberRequest { node, context, session, .. } = &member;
        let quota = context.quota(node, QuotaType::Fetch);
        let allowance = quota.as_ref().map_or(Some(f64::MAX), Quota::allowance);
        let max_bytes = request.max_bytes.min(node.config.fetch_max_bytes);
        let may_acquire = allowance.is_some() && member.epoch != FINAL_EPOCH;
        let fetch = ShareFetch {
            id: node.shares.next_fetch_id(),
            waiters: session.waiters.clone(),
            acquisition: Acquisition {
                holder: member.holder.clone(),
                suspects: SUSPECT_MODES[request.suspect_mode as usize],
                records_left: if may_acquire { request.max_records.into() } else { 0 },
                strict: request.share_acquire_mode == RECORD_LIMIT,
                batch_size: request.batch_size.into(),
                // A record may have crashed this consumer, and the embedded broker with it.
                store_counts: !node.dirs.was_clean() && context.peer.in_this_process(),
                ..Acquisition::default()
            },
            bytes_left: i64::from(max_bytes).min(allowance.unwrap_or_default() as i64),
            batches: Vec::new(),
        };
        let min_bytes = request.min_bytes.min(max_bytes).max(0) as usize;
        Self {
            request: member,
            fetch,
            min_bytes,
            wants_bytes: max_bytes > 0,
            quota,
            response_bytes: 0,
            queued: BTreeMap::new(),
        }
    }

    async fn run(mut self, deadline: Instant) -> ServiceReply {
        self.request.wait_loaded().await;
        let mut complete = false;
        // Acquires during the sync, unless that would take the freed locks from waiting members.
        if self.request.has_writes() && !self.request.contended {
            // Lets the write start first, unless it must also store the new locks.
            if !self.request.uses_queue_protocol() {
                tokio::task::yield_now().await;
            }
            complete = self.attempt(&mut Wait::new());
            self.dequeue();
        }

        self.request.wait_durable().await;
        while !complete {
            let mut wait = Wait::new();
            wait.on(&self.fetch.waiters);
            wait.on(self.request.node.stop_waiters());
            let timed_out = Instant::now() >= deadline;
            if timed_out {
                self.min_bytes = 0;
            }
            complete = self.attempt(&mut wait) || timed_out;
            if !complete {
                wait.woken(deadline).await;
                // A long scan for due records wakes its own fetch.
                tokio::task::consume_budget().await;
            }
        }

        self.dequeue();
        self.request.wait_durable().await;
        let throttle_ms = self.quota.as_ref().map_or(0, |quota| {
            quota.charge(self.response_bytes as f64);
            quota.throttle(&self.request.context.peer)
        });

        match fetch_response::encode(&self.request, throttle_ms) {
            Ok(frame) => ServiceReply::Now(frame),
            Err(e) => {
                ServiceReply::Close(format!("cannot encode a ShareFetch response: {e}").into())
            }
        }
    }

    /// Visits the session's partitions, and returns whether to respond now.
    fn attempt(&mut self, wait: &mut Wait) -> bool {
        let session = self.request.session.clone();
        // Held throughout, so that nothing is acquired after the session's locks were released.
        let state = &mut *session.state.lock();
        if state.epoch != self.request.epoch || self.fetch.is_full() || !self.reauthorize() {
            return true;
        }
        let acquires = self.wants_bytes
            && (self.min_bytes <= 1 || self.has_min_bytes(&mut state.partitions, wait));
        // New locks share the write of the acknowledgements only within one partition.
        let prefers_same = self.request.uses_queue_protocol() && self.request.has_writes();
        let mut has_new_error = false;
        for ids in state.fetch_order(prefers_same) {
            for (&id, entry) in state.partitions.range_mut(ids) {
                if self.fetch.is_full() && entry.leader.is_some() {
                    continue;
                }
                let had_records = self.fetch.acquisition.has_records;
                let result = self.attach(id, entry).and_then(|(leader, attached)| {
                    if acquires { self.acquire(id, leader, attached, wait) } else { Ok(()) }
                });
                if self.fetch.acquisition.has_records && !had_records {
                    state.last_served = id;
                }
                // A repeated error waits for the timeout, or the client would spin.
                let code = result.as_ref().err().map(|error| error.code);
                let previous = std::mem::replace(&mut entry.reported_error, code);
                has_new_error |= code.is_some() && code != previous;
                if code.or(previous).is_some() {
                    self.request.result(id).fetch_error = result.err();
                }
            }
        }
        self.fetch.acquisition.has_records || has_new_error || state.partitions.is_empty()
    }

    /// Access can end while a fetch waits. The client's next request gets the error.
    fn reauthorize(&mut self) -> bool {
        let MemberRequest { node, context, authorizer, session, .. } = &mut self.request;
        *authorizer = context.authorizer(node);
        !node.stopping()
            && context.peer.close_reason().is_none()
            && context.peer.is_session_valid(|| node.clock.mono_ms())
            && authorizer.group(Operation::Read, &session.group).is_ok()
    }

    fn attach(
        &self,
        id: PartitionId,
        entry: &mut SessionPartition,
    ) -> Result<(Arc<ShareLeader>, WriteTicket)> {
        let MemberRequest { node, session, .. } = &self.request;
        entry.leader.take_if(|(leader, _)| !leader.is_open());
        self.request.authorize(id.0)?;
        let attached = match &entry.leader {
            Some(attached) => attached.clone(),
            None => entry.leader.insert(node.shares.attach(&session.key(id))?).clone(),
        };
        // A new leader may be delivering the same records.
        if node.is_self_fenced(&attached.0.partition) {
            return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
        }
        Ok(attached)
    }

    /// A fetch that has too few bytes leaves the queues, where it would take the turns of others.
    fn has_min_bytes(
        &mut self,
        partitions: &mut BTreeMap<PartitionId, SessionPartition>,
        wait: &mut Wait,
    ) -> bool {
        let mut bytes = 0;
        for (leader, _) in partitions.iter_mut().flat_map(|(id, entry)| self.attach(*id, entry)) {
            wait.on(&leader.progress);
            wait.on(&leader.partition.waiters);
            bytes += leader.available_bytes(self.min_bytes);
            if bytes >= self.min_bytes {
                return true;
            }
        }
        self.dequeue();
        false
    }

    fn acquire(
        &mut self,
        id: PartitionId,
        leader: Arc<ShareLeader>,
        attached: WriteTicket,
        wait: &mut Wait,
    ) -> Result<()> {
        let queued = leader.fetch(&self.request.node, attached, &mut self.fetch, wait);
        // Acquired records must be sent. The next fetch meets any error after them again.
        if !self.fetch.batches.is_empty() {
            let bytes = self.fetch.batches.iter().map(|batches| batches.stored().len).sum();
            leader.partition.bytes_out.add(bytes);
            self.response_bytes += bytes;
            self.queued.remove(&id);
            let result = self.request.result(id);
            result.batches = take(&mut self.fetch.batches);
            result.acquired = take(&mut self.fetch.acquisition.acquired);
            self.request.counted.extend(self.fetch.acquisition.write.take().map(|w| (leader, w)));
        } else if queued.map_err(|e| read_error_code(&self.request.node, &leader.partition, &e))? {
            self.queued.insert(id, leader);
        }
        Ok(())
    }

    fn dequeue(&mut self) {
        take(&mut self.queued).values().for_each(|leader| leader.dequeue(self.fetch.id));
    }
}

impl Drop for PendingFetch {
    fn drop(&mut self) {
        self.dequeue();
    }
}
