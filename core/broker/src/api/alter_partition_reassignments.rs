//! AlterPartitionReassignments (KIP-455). A standalone node accepts only the current assignment.

use super::codes::{code_and_message, default_message, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::controller::PartitionReassignment;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wellhead_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use wellhead_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterPartitionReassignmentsRequest = body.decode(&context)?;
    let factor_may_change = request.allow_replication_factor_change;

    if let Err(code) = context.authorizer(node).cluster(Operation::Alter) {
        return Ok(context.respond(&AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: factor_may_change,
            error_code: code.get(),
            error_message: Some(default_message(code)),
            ..AlterPartitionReassignmentsResponse::default()
        }));
    }

    let Some(cluster) = node.cluster().cloned() else {
        let image = node.metadata.image();
        let results = reassignments(&request.topics)
            .iter()
            .map(|m| image.reassign(&m.topic, m.partition, m.replicas.as_deref()))
            .collect();
        drop(image);
        return Ok(context.respond(&response(request, results)));
    };

    Ok(context.respond_exclusive(async move {
        let moves = reassignments(&request.topics);
        match cluster
            .decide(move |controller, _, image, _| {
                controller.reassign(image, &moves, !factor_may_change)
            })
            .await
        {
            Ok(results) => response(request, results),
            Err(e) => AlterPartitionReassignmentsResponse {
                allow_replication_factor_change: factor_may_change,
                error_code: wire_code(&e).get(),
                error_message: Some(e.message().to_owned()),
                ..AlterPartitionReassignmentsResponse::default()
            },
        }
    }))
}

fn reassignments(topics: &[ReassignableTopic]) -> Vec<PartitionReassignment> {
    let of = |t: &ReassignableTopic| {
        let one = |p: &ReassignablePartition| PartitionReassignment {
            topic: t.name.clone(),
            partition: p.partition_index,
            replicas: p.replicas.clone(),
        };
        t.partitions.iter().map(one).collect::<Vec<_>>()
    };
    topics.iter().flat_map(of).collect()
}

/// `results` are those of the request's partitions, in order.
fn response(
    request: AlterPartitionReassignmentsRequest,
    results: Vec<Result<(), Error>>,
) -> AlterPartitionReassignmentsResponse {
    let mut results = results.iter();
    let mut one = |(p, result): (&ReassignablePartition, &Result<(), Error>)| {
        let (error_code, error_message) = code_and_message(result);
        ReassignablePartitionResponse {
            partition_index: p.partition_index,
            error_code,
            error_message,
        }
    };
    let of = |t: ReassignableTopic| {
        let partitions = t.partitions.iter().zip(results.by_ref()).map(&mut one).collect();
        ReassignableTopicResponse { name: t.name, partitions }
    };
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: request.allow_replication_factor_change,
        error_message: None,
        responses: request.topics.into_iter().map(of).collect(),
        ..AlterPartitionReassignmentsResponse::default()
    }
}
