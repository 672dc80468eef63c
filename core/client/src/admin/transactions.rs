//! Admin calls that inspect and end transactions (KIP-664), and fence their producers (KIP-618).

use super::call::{AdminCall, all_failed, match_results, outcome};
use super::groups::by_coordinator;
use super::topics::{by_leader, leader, leader_error};
use super::{Admin, Outcomes, owned, reject_duplicates};
use crate::cluster::{CoordinatorType, Target};
use crate::offset_requests::by_topic;
use crate::types::TopicPartition;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::describe_producers_request::TopicRequest;
use wellhead_wire::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use wellhead_wire::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest,
    ListTransactionsRequest, WriteTxnMarkersRequest,
};

/// Fencing opens no transaction, so its timeout only needs to be valid on every broker.
const FENCE_TRANSACTION_TIMEOUT_MS: i32 = 1;

/// A transactional id that a coordinator knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListing {
    pub transactional_id: String,
    pub producer_id: i64,
    /// Kafka's state name, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    pub coordinator_id: i32,
}

/// The current or last transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// Kafka's state name, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub timeout_ms: i32,
    /// Milliseconds since the Unix epoch.
    pub start_time_ms: Option<i64>,
    pub coordinator_id: i32,
    /// Sorted. While a transaction ends, only those that still lack their marker.
    pub partitions: Vec<TopicPartition>,
}

/// A partition leader's state of an idempotent or transactional producer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerState {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub last_sequence: i32,
    /// Milliseconds since the Unix epoch.
    pub last_timestamp_ms: i64,
    /// The coordinator epoch of the last marker; -1 before the first.
    pub coordinator_epoch: i32,
    /// The first offset of the producer's open transaction.
    pub transaction_start_offset: Option<i64>,
}

impl Admin {
    /// Lists the transactional ids of all brokers, sorted. Non-empty `states` (such as `Ongoing`)
    /// and `producer_ids` filter them, and `min_duration` selects transactions that started longer
    /// ago. The second list has the errors of brokers that failed.
    pub fn list_transactions(
        &self,
        states: &[&str],
        producer_ids: &[i64],
        min_duration: Option<Duration>,
        timeout: Duration,
    ) -> Result<(Vec<TransactionListing>, Vec<Error>)> {
        let request = ListTransactionsRequest {
            state_filters: owned(states).to_vec(),
            producer_id_filters: producer_ids.to_vec(),
            duration_filter: min_duration
                .map_or(-1, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX)),
            transactional_id_pattern: None,
        };
        self.run("listing transactions", timeout, |call| list(call, request))
    }

    /// Describes transactional ids. An unknown one fails with `TRANSACTIONAL_ID_NOT_FOUND`.
    pub fn describe_transactions(
        &self,
        ids: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<TransactionDescription>> {
        reject_duplicates("transactional id", ids)?;
        let ids = owned(ids);
        self.run("describing transactions", timeout, |mut call| async move {
            let results = by_coordinator(&mut call, CoordinatorType::Transaction, &ids, describe);
            let results = results.await?;
            Ok(ids.iter().cloned().zip(results).collect())
        })
    }

    /// Fences the current producer of each transactional id, and aborts its open transaction.
    pub fn fence_producers(&self, ids: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        reject_duplicates("transactional id", ids)?;
        let ids = owned(ids);
        self.run("fencing producers", timeout, |mut call| async move {
            let results =
                by_coordinator(&mut call, CoordinatorType::Transaction, &ids, fence).await?;
            Ok(ids.iter().cloned().zip(results).collect())
        })
    }

    /// Lists the producers that each partition's leader knows, in request order.
    pub fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<Vec<ProducerState>>)>> {
        reject_duplicates("partition", partitions)?;
        let partitions: Arc<[_]> = partitions.into();
        self.run("describing producers", timeout, |mut call| async move {
            let request = |call, node, items| producers(call, node, partitions.clone(), items);
            let results = by_leader(&mut call, &partitions, request).await?;
            Ok(partitions.iter().cloned().zip(results).collect())
        })
    }

    /// Writes an abort marker to one partition, with values from [`Self::describe_producers`].
    ///
    /// Use it only for a hanging transaction, which no coordinator knows. Any other could still
    /// commit on its remaining partitions; [`Self::fence_producers`] aborts it everywhere.
    pub fn abort_transaction(
        &self,
        partition: &TopicPartition,
        producer_id: i64,
        producer_epoch: i16,
        coordinator_epoch: i32,
        timeout: Duration,
    ) -> Result<()> {
        let tp = partition.clone();
        let marker = WritableTxnMarker {
            producer_id,
            producer_epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: tp.topic.to_string(),
                partition_indexes: vec![tp.partition],
            }],
            coordinator_epoch,
            ..Default::default()
        };
        self.run("aborting a transaction", timeout, |mut call| async move {
            call.retry(|call| write_marker(call, tp.clone(), marker.clone())).await
        })
    }
}

async fn list(
    mut call: AdminCall,
    request: ListTransactionsRequest,
) -> Result<(Vec<TransactionListing>, Vec<Error>)> {
    let (responses, errors) = call.broadcast(request, |r| r.error_code).await?;
    let mut listings = Vec::new();
    for (coordinator_id, response) in responses {
        if let Some(state) = response.unknown_state_filters.first() {
            return Err(Error::invalid_arg(format!(
                "unknown transaction state \"{state}\": use Empty, Ongoing, PrepareCommit, \
                 PrepareAbort, CompleteCommit or CompleteAbort"
            )));
        }
        listings.extend(response.transaction_states.into_iter().map(|t| TransactionListing {
            transactional_id: t.transactional_id,
            producer_id: t.producer_id,
            state: t.transaction_state,
            coordinator_id,
        }));
    }
    listings.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    // An id whose coordinator is changing may be listed twice.
    listings.dedup_by(|a, b| a.transactional_id == b.transactional_id);
    Ok((listings, errors))
}

async fn describe(
    call: AdminCall,
    node: i32,
    ids: Arc<[String]>,
    items: Vec<usize>,
) -> Vec<(usize, Result<TransactionDescription>)> {
    let transactional_ids = items.iter().map(|&i| ids[i].clone()).collect();
    let request = DescribeTransactionsRequest { transactional_ids };
    let response = match call.request(Target::Node(node), |_| request).await {
        Ok(response) => response,
        Err(e) => return all_failed(&items, &e),
    };
    let results = response.transaction_states.into_iter().map(|t| {
        let mut partitions: Vec<_> = t
            .topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(|p| TopicPartition::new(t.topic.as_str(), *p)))
            .collect();
        partitions.sort();
        let description = TransactionDescription {
            state: t.transaction_state,
            producer_id: t.producer_id,
            producer_epoch: t.producer_epoch,
            timeout_ms: t.transaction_timeout_ms,
            start_time_ms: Some(t.transaction_start_time_ms).filter(|ms| *ms >= 0),
            coordinator_id: node,
            partitions,
        };
        (t.transactional_id, outcome(t.error_code, None).map(|()| description))
    });
    match_results(&items, |i| ids[i].clone(), results)
}

async fn fence(
    call: AdminCall,
    node: i32,
    ids: Arc<[String]>,
    items: Vec<usize>,
) -> Vec<(usize, Result<()>)> {
    let mut results = Vec::new();
    for i in items {
        let request = InitProducerIdRequest {
            transactional_id: Some(ids[i].clone()),
            transaction_timeout_ms: FENCE_TRANSACTION_TIMEOUT_MS,
            ..Default::default()
        };
        let response = call.request(Target::Node(node), |_| request).await;
        results.push((i, response.and_then(|r| outcome(r.error_code, None))));
    }
    results
}

async fn producers(
    call: AdminCall,
    node: i32,
    partitions: Arc<[TopicPartition]>,
    items: Vec<usize>,
) -> Vec<(usize, Result<Vec<ProducerState>>)> {
    let topics = by_topic(items.iter().map(|&i| (partitions[i].clone(), ())))
        .into_iter()
        .map(|(name, rows)| TopicRequest {
            name: name.to_string(),
            partition_indexes: rows.into_iter().map(|(partition, ())| partition).collect(),
        })
        .collect();
    let request = DescribeProducersRequest { topics };
    let response = match call.request(Target::Node(node), |_| request).await {
        Ok(response) => response,
        Err(e) => return all_failed(&items, &leader_error(e)),
    };
    let mut results = Vec::new();
    for topic in response.topics {
        for p in topic.partitions {
            let states = p.active_producers.iter().map(|s| ProducerState {
                producer_id: s.producer_id,
                producer_epoch: i16::try_from(s.producer_epoch).unwrap_or(-1),
                last_sequence: s.last_sequence,
                last_timestamp_ms: s.last_timestamp,
                coordinator_epoch: s.coordinator_epoch,
                transaction_start_offset: Some(s.current_txn_start_offset).filter(|o| *o >= 0),
            });
            let result = outcome(p.error_code, p.error_message).map(|()| states.collect());
            results.push((TopicPartition::new(topic.name.as_str(), p.partition_index), result));
        }
    }
    match_results(&items, |i| partitions[i].clone(), results)
}

async fn write_marker(
    call: AdminCall,
    tp: TopicPartition,
    marker: WritableTxnMarker,
) -> Result<()> {
    call.refresh_metadata(&[&tp.topic]).await?;
    let node = leader(&call, &tp.topic, tp.partition)?;
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let response = call.request(Target::Node(node), |_| request).await.map_err(leader_error)?;
    let mut results = response.markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions);
    let code = results.next().map_or(Code::BAD_MSG, |p| Code(p.error_code));
    outcome(code.get(), Some(format!("{tp}: {}", code.description())))
}
