//! AppendIf: a compare-and-append on one key. Like Produce, it appends on arrival and then waits
//! for the commit. Only a long lookup, the bucket, or an uncommitted record of the key moves it to
//! a task.
//!
//! Requests can then overtake each other, so each one in flight has its own idempotent producer.
//!
//! | The log has | Response |
//! |---|---|
//! | This batch, by producer id and sequence | Its first version, once it is committed |
//! | No later record of the key, or only aborted ones | The new version, once the batch is committed |
//! | A committed record | `VERSION_CONFLICT` |
//! | A record above the high watermark | Waits for its commit, and checks again |
//! | A record in an open transaction | `CONCURRENT_TRANSACTIONS`; the client retries, which keeps the connection free |
//! | Over 64 MiB to scan without an index | `KEY_INDEX_NOT_READY` or `KEY_INDEX_DAMAGED`; the client retries |
//!
//! With the condition `Erase`, the batch becomes an erasure marker. That also needs the ACL Delete.
//!
//! An error without the flag `in_doubt` means that this request wrote nothing and used no sequence
//! number. The leader confirms its leadership before it rejects a version, a sequence number or the
//! condition `New`.

use super::target::{KeyTarget, check_indexed, needs_current_leader};
use super::{
    archive, archive_deadline, error_status, open_transaction, run_concurrently, run_lookup,
    timeout,
};
use crate::api::produce::{check_writable, wait_for_acks};
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use crate::tier::History;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{AppendCondition, AppendError, AppendIfOutcome, Expected, StaleVersion};
use wellhead_net::ServiceReply;
use wellhead_record::BatchRef;
use wellhead_state::image::is_internal;
use wellhead_wire::DecodeError;
use wellhead_wire::event_store::{
    AppendIfRequest, AppendIfResponse, Condition, KeyVersion, Status,
};

/// How much of the log and its index a check may read on the connection's task.
const INLINE_EXAMINED_BYTES_MAX: u64 = 64 << 10;
/// The same on the blocking pool. Only a scan of unindexed segments exceeds it.
const EXAMINED_BYTES_MAX: u64 = 64 << 20;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let frame_bytes = body.frame.len();
    let request: AppendIfRequest = body.decode(&context)?;
    let timeout = timeout(request.timeout_ms);
    let quota = context.quota(node, QuotaType::Produce);
    let mut call = Call {
        node: node.clone(),
        context,
        request,
        deadline: Instant::now() + timeout,
        throttle_ms: 0,
    };
    let Some(quota) = quota else { return Ok(call.start()) };
    let wait = quota.reserve(frame_bytes as f64, timeout / 2);
    let run = move || {
        call.throttle_ms = quota.throttle(&call.context.peer);
        if wait.is_some() {
            return call.start();
        }
        let reason = "the producer_byte_rate quota is exhausted; nothing was appended";
        call.respond(Err(Error::new(Code::REQUEST_TIMED_OUT, reason).into()))
    };
    let Some(wait) = wait.filter(|wait| *wait > Duration::ZERO) else { return Ok(run()) };
    let admitted_at = Instant::now() + wait;
    Ok(ServiceReply::Exclusive(Box::pin(async move {
        tokio::time::sleep_until(admitted_at).await;
        run()
    })))
}

/// A response tells the client that nothing was appended, which a disconnect would not.
pub(in crate::api) fn reject_oversized(context: &RequestContext, reason: &str) -> ServiceReply {
    let (error_code, error_message) = (Code::MESSAGE_TOO_LARGE, Some(reason.to_owned()));
    let status = Status { error_code, error_message, ..Status::default() };
    context.respond(&AppendIfResponse { status, ..AppendIfResponse::default() })
}

/// A request in progress.
struct Call {
    node: Arc<Node>,
    context: RequestContext,
    request: AppendIfRequest,
    deadline: Instant,
    throttle_ms: i32,
}

/// A validated batch and its condition.
struct Append {
    target: KeyTarget,
    key: Bytes,
    condition: Condition,
    batch: Vec<u8>,
    /// The condition is known to hold below this offset, which was the log's start.
    holds_below: Option<i64>,
}

struct Failure {
    error: Error,
    /// The batch may be in the log.
    in_doubt: bool,
}

type Attempt = Result<AppendIfOutcome, Failure>;

impl Call {
    fn start(self) -> ServiceReply {
        let mut append = match self.validate() {
            Ok(append) => append,
            Err(error) => return self.respond(Err(error.into())),
        };
        let attempt = if append.condition == Condition::Erase {
            // The write of a marker may sync a file.
            Ok(AppendIfOutcome::Incomplete)
        } else {
            append.attempt(&self.node, INLINE_EXAMINED_BYTES_MAX)
        };
        let is_decided =
            matches!(attempt, Ok(AppendIfOutcome::Appended(..) | AppendIfOutcome::Conflict { .. }));
        let node = self.node.clone();
        let reply = async move { self.respond(self.complete(append, attempt).await) };
        if is_decided {
            ServiceReply::Later(Box::pin(reply))
        } else {
            run_concurrently(&node, reply)
        }
    }

    fn validate(&self) -> Result<Append> {
        let AppendIfRequest { topic: name, partition, key, condition, records, .. } = &self.request;
        self.context.authorizer(&self.node).topic(Operation::Write, name)?;
        if is_internal(name) {
            let reason = format!("Cannot append to internal topic {name}");
            return Err(Error::new(Code::INVALID_TOPIC_EXCEPTION, reason));
        }
        let topic = self.node.topic(name).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        if *condition != Condition::Any {
            check_indexed(&self.node, &topic)?;
            if topic.key_partitioner().is_none() {
                let reason = format!(
                    "a key of {name} may have records in several partitions: use a topic that was \
                     created with wellhead.key.partitioner, and has not gained partitions since"
                );
                return Err(Error::new(Code::KEY_PARTITIONER_REQUIRED, reason));
            }
        }
        let target = KeyTarget::resolve(&self.node, topic, *partition, key)?;
        if *condition == Condition::Erase {
            self.check_erasure(&target)?;
        }
        check_batch(records)?;
        let (key, condition, batch) = (key.clone(), *condition, records.to_vec());
        Ok(Append { target, key, condition, batch, holds_below: None })
    }

    fn check_erasure(&self, target: &KeyTarget) -> Result<()> {
        let (node, name) = (&self.node, &target.topic.name);
        self.context.authorizer(node).topic(Operation::Delete, name)?;
        let supported = node.metadata.image().check_no_kafka_broker("Erasures");
        supported.map_err(|e| Error::new(Code::POLICY_VIOLATION, e.message()))?;
        if let Some(setting) = node.tier.paused_by(&target.partition) {
            let reason = format!(
                "the bucket would keep the erased records of {name}, because {setting} is set: \
                 remove that setting first"
            );
            return Err(Error::new(Code::POLICY_VIOLATION, reason));
        }
        Ok(())
    }

    /// Repeats the attempt until it is decided, and waits for the commit.
    async fn complete(
        &self,
        mut append: Append,
        mut attempt: Attempt,
    ) -> Result<KeyVersion, Failure> {
        loop {
            if matches!(attempt, Ok(AppendIfOutcome::Incomplete)) {
                (append, attempt) = Box::pin(self.attempt_blocking(append)).await?;
            }

            if let Ok(AppendIfOutcome::Stale(StaleVersion::BelowLogStart { log_start })) = attempt {
                let checked = append.check_archive(&self.node, log_start, self.deadline);
                let Some(rejection) = Box::pin(checked).await? else {
                    append.holds_below = Some(log_start);
                    attempt = append.attempt(&self.node, INLINE_EXAMINED_BYTES_MAX);
                    continue;
                };
                attempt = Ok(rejection);
            }

            let target = &append.target;
            let committed = |offset, leader_epoch| {
                wait_for_acks(&self.node, &target.partition, offset, leader_epoch, self.deadline)
            };
            let failure = match attempt {
                Ok(AppendIfOutcome::Appended(appended, position)) => {
                    return match committed(appended.last_offset, appended.leader_epoch).await {
                        Ok(()) if appended.duplicate && position.leader_epoch < 0 => {
                            let (offset, limit) =
                                (position.offset, archive_deadline(self.deadline));
                            let first = archive::version_at(&self.node, target, offset, limit);
                            Ok(target.version_at(Box::pin(first).await.unwrap_or(position)))
                        }
                        Ok(()) => Ok(target.version_at(position)),
                        Err(code) => Err(Failure { error: code.into(), in_doubt: true }),
                    };
                }
                Ok(AppendIfOutcome::Pending { offset, in_transaction: false }) => {
                    committed(offset, target.leader_epoch).await.map_err(Error::code)?;
                    attempt = append.attempt(&self.node, INLINE_EXAMINED_BYTES_MAX);
                    continue;
                }
                // Waiting for it could hold up the connection's other responses for minutes.
                Ok(AppendIfOutcome::Pending { offset, .. }) => open_transaction(offset).into(),
                Ok(AppendIfOutcome::Conflict { offset }) => {
                    self.node.meters.append_conflicts.add(1);
                    conflict(target, offset).into()
                }
                Ok(AppendIfOutcome::Stale(cause)) => target.stale_version(&cause).into(),
                Ok(AppendIfOutcome::Incomplete) => index_unavailable(target).into(),
                Err(failure) => failure,
            };

            // A later leader may have erased the key.
            let denies_new =
                append.condition == Condition::New && failure.error.code == Code::VERSION_CONFLICT;
            if denies_new || needs_current_leader(&failure.error) {
                Box::pin(target.confirm_leadership(&self.node, self.deadline)).await?;
            }
            return Err(failure);
        }
    }

    async fn attempt_blocking(&self, mut append: Append) -> Result<(Append, Attempt), Failure> {
        let node = self.node.clone();
        let attempted = run_lookup(&self.node, &self.context, self.deadline, move || {
            let attempt = append.attempt(&node, EXAMINED_BYTES_MAX);
            (append, attempt)
        });
        let failed =
            |error: Error| Failure { in_doubt: error.code != Code::REQUEST_TIMED_OUT, error };
        attempted.await.map_err(failed)
    }

    fn respond(&self, result: Result<KeyVersion, Failure>) -> ServiceReply {
        let mut response = AppendIfResponse::default();
        match result {
            Ok(version) => response.version = version,
            Err(Failure { error, in_doubt }) => {
                response.status = error_status(&self.node, &self.request.topic, &error);
                response.in_doubt = in_doubt;
            }
        }
        response.status.throttle_time_ms = self.throttle_ms;
        self.context.respond(&response)
    }
}

impl Append {
    fn attempt(&mut self, node: &Node, max_examined_bytes: u64) -> Attempt {
        let KeyTarget { partition, leader_epoch, .. } = &self.target;
        check_writable(node, partition, -1)?;
        let expected = match (self.condition, self.holds_below) {
            (Condition::Any, _) => Expected::Any,
            (Condition::Erase, _) => Expected::Erase,
            (Condition::New, Some(offset)) => Expected::NewFrom(offset),
            (Condition::Unchanged(_), Some(offset)) => Expected::AbsentFrom(offset),
            (Condition::New, None) => {
                let start = partition.log.log_start_offset();
                let is_local = matches!(node.tier.history(partition, start), History::Local);
                Expected::NewFrom(if is_local { start } else { 0 })
            }
            (Condition::Unchanged(version), None) => {
                let version = self.target.position_of(version)?;
                if archive::has_diverged_at_log_start(node, &self.target, version) {
                    return Ok(AppendIfOutcome::Stale(StaleVersion::Diverged));
                }
                Expected::Version(version)
            }
        };
        let condition = AppendCondition { key: &self.key, expected, max_examined_bytes };
        Ok(partition.append_if(*leader_epoch, &mut self.batch, condition, &*node.clock)?)
    }

    /// Checks the condition below `log_start`. Returns None if it holds there.
    async fn check_archive(
        &self,
        node: &Node,
        log_start: i64,
        deadline: Instant,
    ) -> Result<Option<AppendIfOutcome>> {
        let (target, deadline) = (&self.target, archive_deadline(deadline));
        let stale = |cause| Ok(Some(AppendIfOutcome::Stale(cause)));
        let version = match self.condition {
            Condition::Unchanged(version) => Some(target.position_of(version)?),
            Condition::Any | Condition::New | Condition::Erase => None,
        };
        let Some(reader) = archive::open(node, target, deadline).await? else {
            return version.map_or(Ok(None), |_| stale(StaleVersion::BelowLogStart { log_start }));
        };
        if let Some(version) = version
            && let Some(cause) = archive::check_version(&reader, target, version, deadline).await?
        {
            return stale(cause);
        }
        let start = self.holds_below.or(version.map(|version| version.offset)).unwrap_or(0);
        let found = reader.first_record(&self.key, start..log_start, EXAMINED_BYTES_MAX, deadline);
        let (first, erased_at) = found.await?;
        if let Some(offset) = first.or(erased_at.filter(|_| version.is_some())) {
            return Ok(Some(AppendIfOutcome::Conflict { offset }));
        }
        // The topic was compacted before it was tiered, so a later tombstone may have expired.
        if version.is_some_and(|version| version.offset < target.partition.log.cleaner_offset()) {
            return stale(StaleVersion::Compacted);
        }
        Ok(None)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, in_doubt: false }
    }
}

impl From<AppendError> for Failure {
    fn from(AppendError { code, message, record_errors }: AppendError) -> Self {
        let message = record_errors.into_iter().next().map_or(message, |first| first.message);
        // Recovery may find the batch of a write that failed.
        Self { error: Error::new(code, message), in_doubt: code == Code::KAFKA_STORAGE_ERROR }
    }
}

/// Without a sequence number, a retry would conflict with its own first attempt.
fn check_batch(records: &[u8]) -> Result<()> {
    let batch =
        BatchRef::parse(records).map_err(|e| Error::new(Code::INVALID_RECORD, e.to_string()))?;
    if batch.len() != records.len() || batch.producer_id() < 0 || batch.is_transactional() {
        let reason = "AppendIf takes exactly one idempotent, non-transactional batch";
        return Err(Error::new(Code::INVALID_RECORD, reason));
    }
    Ok(())
}

fn conflict(target: &KeyTarget, offset: i64) -> Error {
    let reason = format!(
        "the key has an event or an erasure at offset {offset} of {}-{} that the expected version \
         does not cover: read the key again and retry",
        target.topic.name,
        target.partition.log.partition()
    );
    Error::new(Code::VERSION_CONFLICT, reason)
}

fn index_unavailable(target: &KeyTarget) -> Error {
    let log = &target.partition.log;
    let (code, state) = if log.key_index_is_damaged() {
        (Code::KEY_INDEX_DAMAGED, "is damaged and is being rebuilt")
    } else {
        (Code::KEY_INDEX_NOT_READY, "is still being built")
    };
    let (topic, partition, left) = (log.topic(), log.partition(), log.key_index_lag_bytes());
    let reason = format!("the key index of {topic}-{partition} {state}, with {left} bytes left");
    Error::new(code, reason + "; retry")
}
