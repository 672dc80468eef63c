//! Wellhead's ReadKey and AppendIf APIs. They pass the same admission checks as Fetch and Produce.
//!
//! ReadKey returns one key's records and a version, and AppendIf appends only if the key is
//! unchanged since a version. Together they are linearizable per key, unless an unclean election
//! loses committed events. The invariants are:
//!
//! 1. Of all appends with one key and version, at most one commits. The check ends under the lock
//!    of the write, and reaches the log end.
//! 2. Only a leader checks, and it scans whatever it has not indexed.
//! 3. Unknown is never absent. A missing or damaged index, table or object causes a scan or a
//!    retriable error, and a corrupt batch is an error.
//! 4. A retry returns the first result, also after a failover. A client that gives up reports
//!    `APPEND_OUTCOME_UNKNOWN` and retires the producer id.
//! 5. A conflict is reported only for a committed record, so the next read shows it.
//! 6. A foreign or stale version fails. Offset 0 is a condition like any other.
//! 7. Truncation, compaction and repair replace a segment and its index together.
//! 8. An erasure is an append. It conflicts with every earlier version, and leaves the key new.

mod append_if;
mod archive;
mod read_key;
mod target;

pub(super) use append_if::reject_oversized;

use super::request::RequestContext;
use super::{ApiHandler, any};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Kind::Topic;
use wellhead_auth::acl::Operation::{Delete, Describe, Read, Write};
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_net::task::TaskSet;
use wellhead_wire::event_store::{APPEND_IF_API_KEY, ERASURE_VERSION, READ_KEY_API_KEY, Status};
use wellhead_wire::{Api, ApiKey};

pub(super) const API_KEYS: [i16; 2] = [READ_KEY_API_KEY, APPEND_IF_API_KEY];

static READ_KEY: (Api, ApiHandler) = (
    api("ReadKey", ApiKey::Fetch),
    any(ApiKey::Fetch, &[(Read, Topic), (Describe, Topic)], read_key::handle),
);
static APPEND_IF: (Api, ApiHandler) = (
    api("AppendIf", ApiKey::Produce),
    any(ApiKey::Produce, &[(Write, Topic), (Delete, Topic)], append_if::handle),
);

const fn api(name: &'static str, admitted_as: ApiKey) -> Api {
    Api {
        key: admitted_as,
        name,
        min: 0,
        max: ERASURE_VERSION,
        request_flexible: i16::MAX,
        response_flexible: i16::MAX,
        broker: true,
        clients_from: 0,
    }
}

pub(super) fn find(key: i16) -> Option<&'static (Api, ApiHandler)> {
    match key {
        READ_KEY_API_KEY => Some(&READ_KEY),
        APPEND_IF_API_KEY => Some(&APPEND_IF),
        _ => None,
    }
}

fn timeout(timeout_ms: i32) -> Duration {
    Duration::from_millis(timeout_ms.max(0) as u64)
}

/// When a search of the bucket stops, so that the rest of its request still has time.
fn archive_deadline(deadline: Instant) -> Instant {
    deadline - deadline.saturating_duration_since(Instant::now()) / 4
}

fn open_transaction(offset: i64) -> Error {
    let reason = format!("the key's record at offset {offset} is in an open transaction; retry");
    Error::new(Code::CONCURRENT_TRANSACTIONS, reason)
}

fn error_status(node: &Node, topic: &str, error: &Error) -> Status {
    let topic = node.topic(topic).filter(|_| error.code == Code::KEY_IN_WRONG_PARTITION);
    Status {
        throttle_time_ms: 0,
        error_code: error.code,
        error_message: Some(super::produce::truncate_message(error.message()).to_owned()),
        partitioner: topic.and_then(|topic| topic.key_partitioner().map(str::to_owned)),
    }
}

/// Starts `work` without waiting for the connection's earlier requests. A disconnect cancels it.
fn run_concurrently(
    node: &Node,
    work: impl Future<Output = ServiceReply> + Send + 'static,
) -> ServiceReply {
    let mut task = TaskSet::default();
    task.spawn_on(&node.runtime, work);
    ServiceReply::Later(Box::pin(async move {
        let reply = task.join_next().await.and_then(Result::ok);
        reply.unwrap_or_else(|| ServiceReply::Close("a request for a key has failed".into()))
    }))
}

/// Runs a lookup on the blocking pool, and charges its time to the client. After
/// REQUEST_TIMED_OUT, it has not started.
async fn run_lookup<T: Send + 'static>(
    node: &Node,
    context: &RequestContext,
    deadline: Instant,
    lookup: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    let permit = tokio::time::timeout_at(deadline, node.key_lookups.clone().acquire_owned()).await;
    let permit = permit.map_err(|_| {
        Error::new(Code::REQUEST_TIMED_OUT, "the broker is busy with other key lookups")
    })?;
    let (quota, clock) = (context.quota(node, QuotaType::Request), node.clock.clone());
    let task = node.spawn_blocking(move || {
        let (_permit, start_us) = (permit, clock.mono_us());
        let output = lookup();
        if let Some(quota) = quota {
            quota.charge((clock.mono_us() - start_us) as f64);
        }
        output
    });
    task.await.map_err(|e| Error::new(Code::UNKNOWN_SERVER_ERROR, e.to_string()))
}
