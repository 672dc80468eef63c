//! Delivers the markers of decided transactions to the partitions' leaders (Kafka's
//! `TransactionMarkerChannelManager`).
//!
//! A marker is retried as long as its shard leads, also while its partition is offline
//! (KAFKA-5610). The result goes only to the shard that made the decision (KAFKA-16352).
//!
//! Markers for this node are appended before EndTxn returns, and the others travel on their own
//! connection. They carry the coordinator's leader epoch, which fences its predecessor.

use super::machine::{Decisions, TransactionMachine, respond};
use super::marker_gate::Ticket;
use crate::cluster::Membership;
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::markers::write_markers;
use crate::coordinator::runtime::{CoordinatorRuntime, Shard};
use crate::inter_broker::links::Lane;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use wellhead_base::Code;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_net::task::TaskSet;
use wellhead_state::txn::{Markers, TopicPartition, by_topic};
use wellhead_wire::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use wellhead_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

const REQUEST_VERSION: i16 = 2;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Doubles with each attempt.
const BACKOFF_MIN: Duration = Duration::from_millis(5);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// A marker that has failed this often is logged, once.
const WARN_AFTER_ATTEMPTS: u32 = 50;

/// A prepared transaction.
struct Transaction {
    shard: Weak<Shard<TransactionMachine>>,
    coordinator_epoch: i32,
    markers: Markers,
    /// The number of partitions without a durable marker.
    remaining: AtomicUsize,
    _ticket: Arc<Ticket>,
}

/// Some partitions of a transaction. Each remaining partition is in exactly one delivery.
struct Delivery {
    transaction: Arc<Transaction>,
    partitions: Vec<TopicPartition>,
    attempts: u32,
}

/// Each request yields the deliveries to retry.
type InFlight = TaskSet<Vec<Delivery>>;

/// Runs until it is aborted. Requests are pipelined, and each has all that is due at its node.
pub(super) async fn run(
    membership: Arc<Membership>,
    runtime: Arc<CoordinatorRuntime<TransactionMachine>>,
    groups: GroupCoordinator,
    mut decided: UnboundedReceiver<Decisions>,
) {
    let (mut in_flight, mut waiting) = (InFlight::default(), Vec::new());
    loop {
        let (mut due, mut replies, is_delayed) = (Vec::new(), Vec::new(), !waiting.is_empty());
        tokio::select! {
            biased;
            Some(retries) = in_flight.join_next() => due = retries.unwrap_or_default(),
            () = runtime.context().gate.changed(), if is_delayed => {}
            _ = decided.recv_many(&mut waiting, usize::MAX) => {}
        }
        for decisions in waiting.extract_if(.., |decisions| !decisions.ticket.is_delayed()) {
            replies.extend(decisions.replies);
            let shard = runtime.with_shards(|shards| shards.get(&decisions.partition).cloned());
            if let Some(shard) =
                shard.filter(|s| s.inspect(|m| m.incarnation) == decisions.incarnation)
            {
                let delivery = |markers| Delivery::new(&shard, markers, decisions.ticket.clone());
                due.extend(decisions.markers.into_iter().map(delivery));
            }
        }
        for (leader, deliveries) in by_leader(&membership, due) {
            send(&membership, &groups, leader, deliveries, &mut in_flight);
        }
        respond(replies);
    }
}

/// A partition that is not in the metadata was deleted: it was there when it was enrolled.
fn by_leader(membership: &Membership, due: Vec<Delivery>) -> BTreeMap<i32, Vec<Delivery>> {
    let mut deliveries: BTreeMap<i32, Vec<Delivery>> = BTreeMap::new();
    for Delivery { transaction, partitions, attempts } in due {
        if !transaction.shard.upgrade().is_some_and(|shard| shard.is_leader()) {
            continue;
        }
        let (mut leaders, mut deleted) = (BTreeMap::<i32, Vec<_>>::new(), 0);
        let image = membership.local.metadata.image();
        for partition in partitions {
            match image.partition(&partition.0, partition.1) {
                Some(state) => leaders.entry(state.leader).or_default().push(partition),
                None => deleted += 1,
            }
        }
        drop(image);
        transaction.acknowledge(deleted);
        for (leader, partitions) in leaders {
            let delivery = |chunk: &[_]| Delivery {
                transaction: transaction.clone(),
                partitions: chunk.to_vec(),
                attempts,
            };
            let chunks = partitions.chunks(CLIENT_REQUEST_ELEMENTS_MAX);
            deliveries.entry(leader).or_default().extend(chunks.map(delivery));
        }
    }
    deliveries
}

fn send(
    membership: &Membership,
    groups: &GroupCoordinator,
    leader: i32,
    mut deliveries: Vec<Delivery>,
    in_flight: &mut InFlight,
) {
    let is_local = leader == membership.local.node_id();
    // Local calls are separate, so that a slow partition delays only its own transactions.
    let partitions_max = if is_local { 0 } else { CLIENT_REQUEST_ELEMENTS_MAX };

    while !deliveries.is_empty() {
        let mut partitions = 0;
        let fitting = deliveries.iter().rev().take_while(|delivery| {
            partitions += delivery.partitions.len();
            partitions <= partitions_max
        });
        let batch = deliveries.split_off(deliveries.len() - fitting.count().max(1));
        let request =
            WriteTxnMarkersRequest { markers: batch.iter().map(Delivery::marker).collect() };

        if is_local {
            let written = write_markers(&membership.local, groups, request);
            in_flight.spawn(async move { on_response(batch, written.await).await });
            continue;
        }

        let cluster = membership.cluster().cloned();
        let response = async move {
            let cluster = cluster?;
            let to = cluster.address_of(leader)?;
            let sent = cluster.links.request(
                &to,
                Lane::Markers,
                &request,
                REQUEST_VERSION,
                REQUEST_TIMEOUT,
            );
            let sent = cluster.unless_fenced(leader, sent);
            sent.await.inspect_err(|e| tracing::debug!("WriteTxnMarkers failed: {e}")).ok()
        };
        in_flight
            .spawn(async move { on_response(batch, response.await.unwrap_or_default()).await });
    }
}

/// Returns the failed deliveries, after a backoff.
async fn on_response(mut batch: Vec<Delivery>, response: WriteTxnMarkersResponse) -> Vec<Delivery> {
    let mut codes = HashMap::new();
    for marker in &response.markers {
        for topic in &marker.topics {
            for p in &topic.partitions {
                codes.insert(
                    (marker.producer_id, &*topic.name, p.partition_index),
                    Code(p.error_code),
                );
            }
        }
    }

    batch.retain_mut(|Delivery { transaction, partitions, attempts }| {
        let (sent, markers) = (partitions.len(), &transaction.markers);
        let transactional_id = &*markers.transactional_id;
        *attempts = attempts.saturating_add(1);
        let mut warn = *attempts == WARN_AFTER_ATTEMPTS;

        partitions.retain(|(topic, index)| {
            let code = codes.get(&(markers.producer.id, &**topic, *index)).copied();
            match code.unwrap_or(Code::LEADER_NOT_AVAILABLE) {
                Code::NONE => false,
                // No retry can succeed. If a newer coordinator has ended the transaction, this one
                // cannot commit its completion record.
                Code::INVALID_PRODUCER_EPOCH => {
                    tracing::warn!(
                        transactional_id,
                        "{topic}-{index} gets no marker, because it has a later producer epoch"
                    );
                    false
                }
                code => {
                    if std::mem::take(&mut warn) {
                        tracing::warn!(
                            transactional_id,
                            "a transaction stays open until {topic}-{index} is writable: {code}"
                        );
                    }
                    true
                }
            }
        });

        transaction.acknowledge(sent - partitions.len());
        !partitions.is_empty()
    });

    if let Some(attempts) = batch.iter().map(|delivery| delivery.attempts).min() {
        let backoff = BACKOFF_MIN.saturating_mul(2u32.saturating_pow(attempts - 1));
        tokio::time::sleep(backoff.min(BACKOFF_MAX)).await;
    }
    batch
}

impl Transaction {
    fn acknowledge(self: &Arc<Self>, partitions: usize) {
        let remaining = self.remaining.fetch_sub(partitions, Ordering::AcqRel);
        debug_assert!(partitions <= remaining, "a marker was counted twice");
        let Some(shard) = self.shard.upgrade().filter(|_| remaining == partitions) else { return };
        let this = self.clone();
        shard.submit(Box::new(move |shard| {
            if let Ok((machine, now)) = shard {
                machine.transactions.on_markers_written(now, &this.markers);
            }
        }));
    }
}

impl Delivery {
    fn new(
        shard: &Arc<Shard<TransactionMachine>>,
        mut markers: Markers,
        ticket: Arc<Ticket>,
    ) -> Self {
        let partitions = std::mem::take(&mut markers.partitions);
        let transaction = Arc::new(Transaction {
            shard: Arc::downgrade(shard),
            coordinator_epoch: shard.epoch,
            markers,
            remaining: partitions.len().into(),
            _ticket: ticket,
        });
        Self { transaction, partitions, attempts: 0 }
    }

    fn marker(&self) -> WritableTxnMarker {
        let Transaction { markers, coordinator_epoch, .. } = &*self.transaction;
        WritableTxnMarker {
            producer_id: markers.producer.id,
            producer_epoch: markers.producer.epoch,
            transaction_result: markers.commit,
            topics: by_topic(&self.partitions, |name, partition_indexes| WritableTxnMarkerTopic {
                name,
                partition_indexes,
            }),
            coordinator_epoch: *coordinator_epoch,
            transaction_version: if markers.v2 { 2 } else { 0 },
            timestamp: markers.decided_ms,
        }
    }
}
