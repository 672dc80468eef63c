//! The registry's leader: decides changes and writes them to `_schemas`.
//!
//! A change is decided on the whole log, including records from an earlier leader or a timed-out
//! write, and is appended in the same leader epoch. Otherwise two schemas could get the same id.

use super::message::{Budget, Outcome, RegistryRequest};
use super::{Replica, SchemaRegistry, failed, forbidden};
use crate::partition::Partition;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_base::Code;
use wellhead_log::AppendOrigin;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};
use wellhead_registry::{Record, RestResponse, TOPIC, too_large};

/// From waiting for the write lock until the commit.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Well below the default `max.message.bytes`.
const BATCH_BYTES: usize = 256 << 10;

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
        let replica = if none { None } else { Some(self.led()?) };
        let decision = self.decide(replica.as_ref(), request, budget).await?;
        Ok(if decision.records.is_empty() { decision.response } else { forbidden("write to") })
    }

    /// Decides and writes a change under the write lock.
    async fn change(self: &Arc<Self>, request: &RegistryRequest) -> Result<RestResponse, Outcome> {
        let end = Instant::now() + WRITE_TIMEOUT;
        let Ok(_turn) = timeout_at(end, self.write_lock.lock()).await else {
            return Err(Outcome::NotApplied("earlier changes are not durable yet".into()));
        };
        let replica = self.led()?;
        let (partition, epoch) = (&replica.partition, replica.partition.leader_epoch());
        writable(partition, epoch, end).await?;
        let decision = self.decide(Some(&replica), request, Budget::Full).await?;
        if decision.records.is_empty() {
            return Ok(decision.response);
        }
        let last = self.append(partition, epoch, &decision.records)?;
        match partition.wait_committed_in(last, epoch, end).await {
            Ok(()) => Ok(decision.response),
            Err(Code::REQUEST_TIMED_OUT) => Err(Outcome::Unknown(format!(
                "it did not become durable within {} s",
                WRITE_TIMEOUT.as_secs()
            ))),
            Err(code) => {
                Err(Outcome::Unknown(format!("the write to {TOPIC} was not committed: {code}")))
            }
        }
    }

    /// Fails unless this node is the leader and its high watermark is current.
    fn led(&self) -> Result<Replica, Outcome> {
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

    /// Gives the offset of the last record.
    fn append(
        &self,
        partition: &Partition,
        epoch: i32,
        records: &[Record],
    ) -> Result<i64, Outcome> {
        let broken = |e: String| failed(format!("the topic {TOPIC} cannot be written: {e}"));
        let clock = &*self.local().clock;
        let now = clock.wall_ms();
        let mut last = -1;
        let mut rest = records;
        while !rest.is_empty() {
            let mut builder = BatchBuilder::new(BuilderOptions::default());
            let mut bytes = 0;
            while let [record, after @ ..] = rest
                && (bytes == 0 || bytes < BATCH_BYTES)
            {
                let value = record.value.as_ref().map(String::as_bytes);
                builder
                    .append(now, Some(record.key.as_bytes()), value, NO_HEADERS)
                    .map_err(|e| broken(e.to_string()))?;
                bytes += record.key.len() + value.map_or(0, <[u8]>::len);
                rest = after;
            }
            let mut batch = builder.finish().map_err(|e| broken(e.to_string()))?;
            let appended =
                partition.append_in_epoch(epoch, &mut batch, AppendOrigin::Client, clock);
            last = appended.map(|a| a.last_offset).map_err(|e| match e.code {
                Code::MESSAGE_TOO_LARGE => {
                    Outcome::Response(RestResponse::from(too_large(format!(
                        "the schema is too large for the topic {TOPIC}: {e}; raise its \
                     max.message.bytes"
                    ))))
                }
                _ if last >= 0 => {
                    Outcome::Unknown(format!("only part of the change was written to {TOPIC}: {e}"))
                }
                _ => unwritten(partition, epoch, &e),
            })?;
        }
        Ok(last)
    }
}

fn unwritten(partition: &Partition, epoch: i32, reason: &dyn std::fmt::Display) -> Outcome {
    let reason = format!("the topic {TOPIC} cannot be written: {reason}");
    // Retriable if another replica can take over.
    let passes = !partition.is_leader_in(epoch) || partition.others_in_sync();
    if passes { Outcome::NotApplied(reason) } else { failed(reason) }
}

/// Checks that the topic accepts writes, and waits until its whole log is committed.
async fn writable(partition: &Partition, epoch: i32, end: Instant) -> Result<(), Outcome> {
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
    let log_end = partition.log.offsets().map_err(|e| unwritten(partition, epoch, &e))?.log_end;
    partition
        .wait_committed_in(log_end - 1, epoch, end)
        .await
        .map_err(|code| unwritten(partition, epoch, &code))
}
