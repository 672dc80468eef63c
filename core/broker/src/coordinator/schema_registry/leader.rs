//! The registry's leader: decides changes and writes them to `_schemas`.
//!
//! A change is decided on the whole log, including records from an earlier leader or a timed-out
//! write, and is appended in the same leader epoch. Otherwise two schemas could get the same id.

use super::message::{Budget, Outcome, RegistryRequest};
use super::{Replica, SchemaRegistry, failed, forbidden};
use crate::coordinator::runtime::WriteError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_base::Code;
use wellhead_registry::{RestResponse, TOPIC, too_large};

/// From waiting for the write lock until the commit.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

impl SchemaRegistry {
    pub(super) async fn handle_as_leader(
        self: &Arc<Self>,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<RestResponse, Outcome> {
        if request.may_write {
            return self.change(request).await;
        }
        let none = self.leader()? == self.local().node_id() && self.local().topic(TOPIC).is_none();
        let replica = if none { None } else { Some(self.leader_replica()?) };
        let decision = self.decide(replica.as_ref(), request, budget).await?;
        Ok(if decision.records.is_empty() { decision.response } else { forbidden("write to") })
    }

    /// Decides and writes a change under the write lock.
    async fn change(self: &Arc<Self>, request: &RegistryRequest) -> Result<RestResponse, Outcome> {
        let end = Instant::now() + WRITE_TIMEOUT;
        let Ok(_guard) = timeout_at(end, self.write_lock.lock()).await else {
            return Err(Outcome::NotApplied("earlier changes are not durable yet".into()));
        };
        let replica = self.leader_replica()?;
        wait_writable(&replica, end).await?;
        let decision = self.decide(Some(&replica), request, Budget::Full).await?;
        if decision.records.is_empty() {
            return Ok(decision.response);
        }
        let records: Vec<_> =
            decision.records.into_iter().map(|r| (r.key.into(), r.value.map(Into::into))).collect();
        replica.write(&records, end).await.map_err(|e| write_outcome(&replica, e))?;
        Ok(decision.response)
    }

    /// Fails unless this node is the leader and its high watermark is current.
    fn leader_replica(&self) -> Result<Replica, Outcome> {
        let replica = self.replica()?;
        let not_now =
            |reason: &str| Outcome::NotApplied(format!("node {} {reason}", self.local().node_id()));
        let replaced =
            self.membership.cluster().is_some_and(|c| c.may_have_lost_leadership(TOPIC, 0));
        if replaced || replica.partition.check_leader().is_err() {
            return Err(not_now(&format!(
                "does not lead {TOPIC}, or is isolated from the cluster"
            )));
        }
        if replica.partition.latest_offset() == Err(Code::OFFSET_NOT_AVAILABLE) {
            return Err(not_now(&format!("waits for the other replicas of {TOPIC}")));
        }
        Ok(replica)
    }
}

fn write_outcome(replica: &Replica, error: WriteError) -> Outcome {
    match error {
        WriteError::Rejected(e) | WriteError::Partial(e) if e.code == Code::MESSAGE_TOO_LARGE => {
            Outcome::Response(RestResponse::from(too_large(format!(
                "the schema is too large for the topic {TOPIC}: {e}; raise its max.message.bytes"
            ))))
        }
        WriteError::Rejected(e) if e.code == Code::NOT_COORDINATOR => {
            Outcome::NotApplied(e.message)
        }
        WriteError::Rejected(e) => not_written(replica, &e),
        WriteError::Partial(e) => {
            Outcome::Unknown(format!("only part of the change was written to {TOPIC}: {e}"))
        }
        WriteError::Uncommitted(Code::REQUEST_TIMED_OUT) => Outcome::Unknown(format!(
            "it did not become durable within {} s",
            WRITE_TIMEOUT.as_secs()
        )),
        WriteError::Uncommitted(code) => {
            Outcome::Unknown(format!("the write to {TOPIC} was not committed: {code}"))
        }
    }
}

/// Retriable if another replica can take over.
fn not_written(replica: &Replica, reason: &dyn std::fmt::Display) -> Outcome {
    let reason = format!("the topic {TOPIC} cannot be written: {reason}");
    let retriable = !replica.is_leader() || replica.partition.others_in_sync();
    if retriable { Outcome::NotApplied(reason) } else { failed(reason) }
}

/// Checks that the topic accepts writes, and waits until its whole log is committed.
async fn wait_writable(replica: &Replica, end: Instant) -> Result<(), Outcome> {
    let partition = &replica.partition;
    if partition.log.config().cleanup.delete {
        return Err(failed(format!(
            "the topic {TOPIC} deletes old records, and schemas with them; set its cleanup.policy \
             to compact before anything is registered"
        )));
    }
    if !partition.leader_state().has_min_isr() {
        return Err(Outcome::NotApplied(format!(
            "the topic {TOPIC} has fewer in-sync replicas than its min.insync.replicas"
        )));
    }
    replica.barrier(end).await.map_err(|code| not_written(replica, &code))
}
