//! Fetch: reads the partitions of a fetch session, and waits if there are too few records.
//!
//! A response is a list of buffers and file ranges, which are sent by `sendfile`. They are read and
//! copied instead for TLS, on macOS, or where SIGPIPE would terminate the host process. In process
//! they are shared buffers. Appends wake waiting fetches; there is no polling.

mod follower;
mod params;
mod read;
mod response;
mod session;

pub(super) use read::read_error_code;

use crate::api::metadata_log;
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::Partition;
use crate::partition::fetch_session::FetchContext;
use crate::task::waiters::Wait;
use follower::{mark_sent, read_changed, update_follower_state};
use params::FetchParams;
use read::PartitionRead;
use response::{inline_short_reads, respond};
use session::{read_all, retain_changed, session_request};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_wire::views::FetchRequestView;
use wellhead_wire::{DecodeError, Reader};

/// How long a new high watermark waits for records to accompany it to a follower.
const WATERMARK_WAIT: Duration = Duration::from_millis(5);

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
        mark_sent(fetch_context, &fetched);
    } else if fetch_context.id != 0 {
        retain_changed(fetch_context, &mut fetched, waited);
    }
    inline_short_reads(&mut fetched);
    for f in fetched.iter().filter(|_| params.follower.is_none()) {
        if let Some(p) = &f.partition {
            p.bytes_out.add(f.len as u64);
        }
    }
    respond(node, context, Code::NONE, fetch_context.id, params, &fetched)
}
