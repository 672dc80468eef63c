//! ListConfigResources (KIP-1142): the resources that can have configs.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::list_config_resources_response::ConfigResource;
use wellhead_wire::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListConfigResourcesRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::DescribeConfigs) {
        return Ok(context.respond(&ListConfigResourcesResponse {
            error_code: code.get(),
            ..ListConfigResourcesResponse::default()
        }));
    }

    // Version 0 lists only client metrics resources. From version 1, an empty list selects all
    // types.
    let types = match context.version() {
        0 => vec![CLIENT_METRICS],
        _ if request.resource_types.is_empty() => {
            vec![TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP]
        }
        _ => request.resource_types,
    };
    if types.iter().any(|t| !matches!(*t, TOPIC | BROKER | BROKER_LOGGER | CLIENT_METRICS | GROUP))
    {
        return Ok(context.respond(&ListConfigResourcesResponse {
            error_code: Code::UNSUPPORTED_VERSION.get(),
            ..ListConfigResourcesResponse::default()
        }));
    }

    let mut config_resources = Vec::new();
    let mut add = |resource_type, resource_name| {
        config_resources.push(ConfigResource { resource_name, resource_type });
    };
    if types.contains(&TOPIC) {
        node.metadata.image().topics().for_each(|t| add(TOPIC, t.name.to_string()));
    }
    if types.contains(&GROUP) {
        node.metadata.image().configured_groups().for_each(|(id, _)| add(GROUP, id.to_owned()));
    }
    for t in [BROKER, BROKER_LOGGER] {
        if types.contains(&t) {
            add(t, node.node_id().to_string());
        }
    }

    Ok(context.respond(&ListConfigResourcesResponse {
        throttle_time_ms: 0,
        error_code: 0,
        config_resources,
    }))
}
