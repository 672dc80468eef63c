//! AddPartitionsToTxn. A v1 producer enrols its partitions with versions 0 to 3. Partition leaders
//! use the later versions to verify that, or to enrol partitions for a v2 producer (KIP-890).

use super::codes::fencing_code;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::is_internal;
use wellhead_state::txn::{ProducerEpoch, TopicPartition};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use wellhead_wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use wellhead_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

const PRODUCER_FENCED_FROM: i16 = 2;
const BROKERS_FROM: i16 = 4;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AddPartitionsToTxnRequest = body.decode(&context)?;
    let (authorizer, version) = (context.authorizer(node), context.version());
    let mut response = AddPartitionsToTxnResponse::default();
    if version < BROKERS_FROM {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        let result = add(node, Some(&authorizer), transaction, version);
        return Ok(context.respond_later(async move {
            response.results_by_topic_v3_and_below = result.await.topic_results;
            response
        }));
    }
    if !node.is_cluster_peer(&context.peer)
        && let Err(code) = authorizer.cluster(Operation::ClusterAction)
    {
        response.error_code = code.get();
        return Ok(context.respond(&response));
    }
    let results: Vec<_> =
        request.transactions.into_iter().map(|t| add(node, None, t, version)).collect();
    Ok(context.respond_later(async move {
        for result in results {
            response.results_by_transaction.push(result.await);
        }
        response
    }))
}

/// `client` is None for a leader, which has authorized the producer itself.
fn add(
    node: &Node,
    client: Option<&RequestAuthorizer>,
    transaction: AddPartitionsToTxnTransaction,
    version: i16,
) -> impl Future<Output = AddPartitionsToTxnResult> + use<> {
    let partitions = validate(node, client, &transaction);
    let AddPartitionsToTxnTransaction {
        transactional_id,
        producer_id,
        producer_epoch,
        verify_only,
        topics,
    } = transaction;

    let (producer, v2) =
        (ProducerEpoch { id: producer_id, epoch: producer_epoch }, client.is_none());
    let added = partitions.map(|partitions| {
        node.transactions.add_locally(&transactional_id, producer, partitions, verify_only, v2)
    });

    async move {
        let codes = match added {
            Ok(added) => added.await,
            Err(codes) => codes,
        };
        let mut codes =
            codes.into_iter().map(|code| fencing_code(code, version >= PRODUCER_FENCED_FROM));
        let result = |(partition_index, code): (i32, Code)| AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: code.get(),
        };
        let topics = topics.into_iter().map(|topic| AddPartitionsToTxnTopicResult {
            name: topic.name,
            results_by_partition: topic
                .partitions
                .into_iter()
                .zip(&mut codes)
                .map(result)
                .collect(),
        });
        AddPartitionsToTxnResult { transactional_id, topic_results: topics.collect() }
    }
}

/// All partitions, or a code for each if any of them is denied or unknown.
fn validate(
    node: &Node,
    client: Option<&RequestAuthorizer>,
    transaction: &AddPartitionsToTxnTransaction,
) -> Result<Vec<TopicPartition>, Vec<Code>> {
    let id = &transaction.transactional_id;
    let id_authorized = client.map_or(Ok(()), |c| c.transactional_id(Operation::Write, id));
    let mut results = Vec::new();
    for requested in &transaction.topics {
        let authorized = id_authorized.and_then(|()| match client {
            Some(_) if is_internal(&requested.name) => Err(Code::TOPIC_AUTHORIZATION_FAILED),
            Some(client) => client.topic(Operation::Write, &requested.name),
            None => Ok(()),
        });
        let topic = node.topic(&requested.name);
        results.extend(requested.partitions.iter().map(|index| {
            authorized?;
            let topic = topic.as_ref().filter(|t| (0..t.partitions.len() as i32).contains(index));
            Ok((topic.ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?.name.clone(), *index))
        }));
    }
    if results.iter().all(Result::is_ok) {
        return Ok(results.into_iter().flatten().collect());
    }
    Err(results.into_iter().map(|r| r.err().unwrap_or(Code::OPERATION_NOT_ATTEMPTED)).collect())
}
