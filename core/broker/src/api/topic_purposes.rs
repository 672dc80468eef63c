//! Declares a topic's purpose, as a private resource type of IncrementalAlterConfigs. Nodes of
//! earlier releases thus forward it to the controller. docs/internals/format.md has the format.

use super::codes::code_and_message;
use super::request::RequestContext;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::props::purpose::{Purpose, RETENTION_CONFIGS};
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_wire::messages::IncrementalAlterConfigsResponse;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;

pub(super) fn declare(
    node: Arc<Node>,
    context: RequestContext,
    resource: AlterConfigsResource,
) -> ServiceReply {
    let purpose = authorized_purpose(&context.authorizer(&node), &resource);
    let AlterConfigsResource { resource_type, resource_name, .. } = resource;
    let topic = resource_name.clone();

    context.respond_exclusive(async move {
        let declared = async {
            let purpose = purpose?;
            node.command(move |image, _| image.declare_purpose(&topic, purpose)).await?
        };
        let (error_code, error_message) = code_and_message(&declared.await);
        let response = AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        };
        IncrementalAlterConfigsResponse { throttle_time_ms: 0, responses: vec![response] }
    })
}

/// Whether a reader or writer of the topic asks only how long it keeps its records.
pub(super) fn checks_retention(
    authorizer: &RequestAuthorizer,
    resource: &DescribeConfigsResource,
) -> bool {
    let permits = |operation| authorizer.permits(operation, Kind::Topic, &resource.resource_name);
    resource.configuration_keys.as_ref().is_some_and(|keys| *keys == RETENTION_CONFIGS)
        && (permits(Operation::Read) || permits(Operation::Write))
}

fn authorized_purpose(
    authorizer: &RequestAuthorizer,
    resource: &AlterConfigsResource,
) -> Result<Purpose> {
    let purpose = match &resource.configs[..] {
        [config] => config.value.as_deref().and_then(Purpose::parse),
        _ => None,
    };
    let Some(purpose) = purpose else {
        return Err(Error::new(Code::INVALID_REQUEST, "the request must name one known purpose"));
    };

    if !authorizer.permits_purpose(&resource.resource_name, purpose) {
        let reason = "that needs the ACL Write or AlterConfigs on the topic";
        return Err(Error::new(Code::TOPIC_AUTHORIZATION_FAILED, reason));
    }
    Ok(purpose)
}
