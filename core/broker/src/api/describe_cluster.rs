//! DescribeCluster: the nodes and the cluster's id.

use super::broker_view::{BrokerInfo, BrokerView};
use super::operations;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{CLUSTER, Kind};
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_cluster_response::DescribeClusterBroker;
use wellhead_wire::messages::{DescribeClusterRequest, DescribeClusterResponse};

/// The endpoint type of brokers; controllers are 2.
const BROKERS: i8 = 1;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeClusterRequest = body.decode(&context)?;
    if request.endpoint_type != BROKERS {
        let (code, message) = match request.endpoint_type {
            2 => (
                Code::MISMATCHED_ENDPOINT_TYPE,
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of \
                 type CONTROLLER",
            ),
            _ => (Code::UNSUPPORTED_ENDPOINT_TYPE, "Unsupported endpoint type"),
        };
        return Ok(context.respond(&DescribeClusterResponse {
            error_code: code.get(),
            error_message: Some(message.to_owned()),
            ..DescribeClusterResponse::default()
        }));
    }
    Ok(context.respond_when_settled(node, move |node, context| response(node, context, &request)))
}

fn response(
    node: &Arc<Node>,
    context: &RequestContext,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    let image = node.metadata.image();
    let brokers = BrokerView::for_client(node, &image, &context.peer);
    let broker = |b: BrokerInfo| DescribeClusterBroker {
        broker_id: b.id,
        host: b.host,
        port: b.port,
        rack: b.rack,
        is_fenced: b.fenced,
    };
    DescribeClusterResponse {
        cluster_id: image.cluster_id().to_owned(),
        controller_id: brokers.controller,
        brokers: if request.include_fenced_brokers {
            brokers.all().map(broker).collect()
        } else {
            brokers.active().map(broker).collect()
        },
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            context.authorizer(node).operations(Kind::Cluster, CLUSTER, operations::CLUSTER)
        } else {
            operations::OMITTED
        },
        ..DescribeClusterResponse::default()
    }
}
