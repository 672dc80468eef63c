//! UnregisterBroker: removes a stopped broker from the cluster.

use super::codes::{code_and_message, default_message};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: UnregisterBrokerRequest = body.decode(&context)?;
    let id = request.broker_id;
    if let Err(code) = context.authorizer(node).cluster(Operation::Alter) {
        return Ok(context.respond(&response(&Err(Error::new(code, default_message(code))))));
    }
    if let Some(cluster) = node.cluster().cloned() {
        let node = node.clone();
        return Ok(context.respond_exclusive(async move {
            response(&node.unregister_node(&cluster, id).await)
        }));
    }
    let (code, reason) = if id == node.node_id() {
        (Code::INVALID_REQUEST, format!("Broker {id} is the only one, and it is running."))
    } else {
        (Code::BROKER_ID_NOT_REGISTERED, format!("There is no broker {id}."))
    };
    Ok(context.respond(&response(&Err(Error::new(code, reason)))))
}

fn response(done: &Result<(), Error>) -> UnregisterBrokerResponse {
    let (error_code, error_message) = code_and_message(done);
    UnregisterBrokerResponse { throttle_time_ms: 0, error_code, error_message }
}
