//! How a partition leader enrols its partitions in a transaction, or verifies that the producer has
//! (KIP-890; Kafka's `AddPartitionsToTxnManager`).

use super::TransactionCoordinator;
use crate::coordinator::runtime::{CoordinatorResult, partition_of};
use crate::inter_broker::links::Lane;
use futures_core::future::BoxFuture;
use std::collections::HashMap;
use std::time::Duration;
use wellhead_base::Code;
use wellhead_state::image::TRANSACTIONS_TOPIC;
use wellhead_state::txn::{ProducerEpoch, Reply, Request, TopicPartition, by_topic};
use wellhead_wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use wellhead_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

const REQUEST_VERSION: i16 = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

impl TransactionCoordinator {
    /// Asks the id's coordinator, on any node. Returns AddPartitionsToTxn's code per partition.
    pub fn add_partitions(
        &self,
        id: &str,
        producer_id: i64,
        producer_epoch: i16,
        partitions: Vec<TopicPartition>,
        verify_only: bool,
    ) -> BoxFuture<'static, Vec<Code>> {
        let local = &self.membership.local;
        let remote = self.coordinator_of(id).filter(|node| *node != local.node_id());
        let Some((cluster, coordinator)) = self.membership.cluster().cloned().zip(remote) else {
            let producer = ProducerEpoch { id: producer_id, epoch: producer_epoch };
            return self.add_locally(id, producer, partitions, verify_only, true);
        };
        let transactions = vec![AddPartitionsToTxnTransaction {
            transactional_id: id.to_owned(),
            producer_id,
            producer_epoch,
            verify_only,
            topics: by_topic(&partitions, |name, partitions| AddPartitionsToTxnTopic {
                name,
                partitions,
            }),
        }];
        let request = AddPartitionsToTxnRequest { transactions, ..Default::default() };
        let response = async move {
            let (to, lane) = (cluster.address_of(coordinator)?, Lane::Enrolment { verify_only });
            let sent = cluster.links.request(&to, lane, &request, REQUEST_VERSION, REQUEST_TIMEOUT);
            let sent = cluster.unless_fenced(coordinator, sent);
            sent.await.inspect_err(|e| tracing::debug!("AddPartitionsToTxn failed: {e}")).ok()
        };
        Box::pin(async move { remote_codes(&response.await.unwrap_or_default(), &partitions) })
    }

    /// The same for an id that this node coordinates. The partitions must be in its metadata, or
    /// the marker sender would take them for deleted.
    pub fn add_locally(
        &self,
        id: &str,
        producer: ProducerEpoch,
        partitions: Vec<TopicPartition>,
        verify_only: bool,
        v2: bool,
    ) -> BoxFuture<'static, Vec<Code>> {
        let count = partitions.len();
        let request = if verify_only {
            Request::Verify { producer, partitions }
        } else {
            Request::Add { producer, partitions, v2 }
        };
        let reply = self.submit(id, request);
        Box::pin(async move { local_codes(reply.await, count) })
    }

    /// None without the topic; -1 during an election.
    pub(super) fn coordinator_of(&self, id: &str) -> Option<i32> {
        let image = self.membership.local.metadata.image();
        let partitions = &image.topic(TRANSACTIONS_TOPIC)?.partitions;
        Some(partitions.get(partition_of(id, partitions.len() as i32) as usize)?.leader)
    }
}

fn local_codes(reply: CoordinatorResult<Reply>, count: usize) -> Vec<Code> {
    let code = |enrolled| if enrolled { Code::NONE } else { Code::TRANSACTION_ABORTABLE };
    match reply {
        Ok(Reply::Enrolled(enrolled)) => enrolled.into_iter().map(code).collect(),
        other => vec![other.err().unwrap_or(Code::UNKNOWN_SERVER_ERROR); count],
    }
}

/// Kafka does not keep the order of the request.
fn remote_codes(response: &AddPartitionsToTxnResponse, partitions: &[TopicPartition]) -> Vec<Code> {
    let mut codes = HashMap::new();
    for topic in response.results_by_transaction.iter().flat_map(|t| &t.topic_results) {
        for p in &topic.results_by_partition {
            codes.insert((&*topic.name, p.partition_index), Code(p.partition_error_code));
        }
    }
    let missing = match Code(response.error_code) {
        Code::NONE => Code::COORDINATOR_NOT_AVAILABLE,
        code => code,
    };
    partitions
        .iter()
        .map(|(topic, index)| *codes.get(&(&**topic, *index)).unwrap_or(&missing))
        .collect()
}
