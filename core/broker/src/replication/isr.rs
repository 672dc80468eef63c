//! Shrink ISR and expand ISR: collects the leaders' proposals and sends them to the controller, one
//! request at a time (Kafka's `AlterPartitionManager`).
//!
//! The leader state machine in `wellhead_state::replica` decides on the ISR; see
//! `Partition::propose_isr`. Accepted changes come back through the metadata log.

use super::{Key, ReplicationContext};
use crate::task::waiters::{Wait, Waiters};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::Code;
use wellhead_state::replica::IsrProposal;
use wellhead_wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use wellhead_wire::messages::{AlterPartitionRequest, AlterPartitionResponse};

const EXPAND_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Checks per `replica.lag.time.max.ms`.
const SHRINK_CHECKS_PER_LAG_TIME: i64 = 4;
const SHRINK_CHECK_INTERVAL_MAX_MS: i64 = 10_000;
const PARTITIONS_PER_REQUEST: usize = 1_000;
/// Doubles with each retry.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);
/// After this, the proposals are computed again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1);

/// The replicated partitions that this node leads.
#[derive(Default)]
pub(super) struct LedPartitions {
    /// True if under-replicated, so that the ISR may expand at any time.
    partitions: Mutex<BTreeMap<Key, bool>>,
    waiters: Arc<Waiters>,
}

impl LedPartitions {
    /// None removes the partition.
    pub fn set(&self, key: Key, under_replicated: Option<bool>) {
        let mut partitions = self.partitions.lock();
        match under_replicated {
            Some(under_replicated) => partitions.insert(key, under_replicated),
            None => partitions.remove(&key),
        };
    }
    pub fn wake(&self) {
        self.waiters.wake();
    }
    fn due(&self, all: bool) -> Vec<Key> {
        self.partitions
            .lock()
            .iter()
            .filter(|(_, under_replicated)| all || **under_replicated)
            .map(|(key, _)| *key)
            .collect()
    }
}

pub(super) async fn run(context: Arc<ReplicationContext>, led: Arc<LedPartitions>) {
    let every = Duration::from_millis(
        (context.config.lag_ms / SHRINK_CHECKS_PER_LAG_TIME).clamp(1, SHRINK_CHECK_INTERVAL_MAX_MS)
            as u64,
    );
    let mut wait = Wait::new();
    wait.on(&led.waiters);
    let mut next = Instant::now() + every;
    loop {
        let all = Instant::now() >= next;
        if all {
            next = Instant::now() + every;
        }
        let due = led.due(all);
        let proposals = proposals(&context, &led, &due);
        if !proposals.is_empty() {
            submit(&context, &proposals).await;
        }
        // Waits even after a response, because the new ISR arrives through the metadata log.
        let soon =
            if due.is_empty() { next } else { next.min(Instant::now() + EXPAND_CHECK_INTERVAL) };
        wait.woken(soon).await;
    }
}

fn proposals(
    context: &ReplicationContext,
    led: &LedPartitions,
    keys: &[Key],
) -> Vec<(Key, IsrProposal)> {
    let now = context.clock.mono_ms();
    let propose = |key: &Key| match context.open(*key) {
        Ok(partition) => Some((*key, partition.propose_isr(now, context.config.lag_ms)?)),
        Err(_) => {
            // It was deleted, or has moved to other nodes.
            led.set(*key, None);
            None
        }
    };
    keys.iter().filter_map(propose).take(PARTITIONS_PER_REQUEST).collect()
}

async fn submit(context: &ReplicationContext, proposals: &[(Key, IsrProposal)]) {
    let (begun, mut pause) = (Instant::now(), RETRY_BACKOFF);
    let request = request(proposals);
    loop {
        match context.alter_partition(request.clone()).await {
            Ok(response) if response.error_code == 0 => {
                return apply_response(context, proposals, &response);
            }
            Ok(response) => tracing::debug!(
                partitions = proposals.len(),
                "AlterPartition failed: {}",
                Code(response.error_code)
            ),
            Err(e) => tracing::debug!(
                partitions = proposals.len(),
                "cannot send an ISR change to the controller: {e}"
            ),
        }
        if begun.elapsed() + pause > RETRY_TIMEOUT {
            return;
        }
        tokio::time::sleep(pause).await;
        pause *= 2;
    }
}

fn request(proposals: &[(Key, IsrProposal)]) -> AlterPartitionRequest {
    let mut topics: Vec<TopicData> = Vec::new();
    for ((topic_id, partition_index), p) in proposals {
        let member = |(broker_id, broker_epoch): &(i32, i64)| BrokerState {
            broker_id: *broker_id,
            broker_epoch: *broker_epoch,
        };
        let data = PartitionData {
            partition_index: *partition_index,
            leader_epoch: p.leader_epoch,
            partition_epoch: p.partition_epoch,
            new_isr_with_epochs: p.isr.iter().map(member).collect(),
            ..PartitionData::default()
        };
        match topics.last_mut().filter(|t| t.topic_id == *topic_id) {
            Some(t) => t.partitions.push(data),
            None => topics.push(TopicData { topic_id: *topic_id, partitions: vec![data] }),
        }
    }
    AlterPartitionRequest { topics, ..AlterPartitionRequest::default() }
}

fn apply_response(
    context: &ReplicationContext,
    proposals: &[(Key, IsrProposal)],
    response: &AlterPartitionResponse,
) {
    let now = context.clock.mono_ms();
    let answers: BTreeMap<Key, Code> = response
        .topics
        .iter()
        .flat_map(|t| {
            t.partitions.iter().map(|p| ((t.topic_id, p.partition_index), Code(p.error_code)))
        })
        .collect();
    for (key, proposal) in proposals {
        let (Some(code), Ok(partition)) = (answers.get(key), context.open(*key)) else { continue };
        if !code.is_ok() {
            tracing::debug!(
                topic = partition.log.topic(),
                partition = key.1,
                "the controller rejected an ISR change: {code}"
            );
        }
        partition.on_isr_response(
            now,
            proposal.partition_epoch,
            if code.is_ok() { Ok(()) } else { Err(*code) },
        );
    }
}
