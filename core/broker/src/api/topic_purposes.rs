//! Declares a topic's purpose, as a private resource type of IncrementalAlterConfigs. Nodes of
//! earlier releases thus forward it to the controller.
//!
//! A request has a single resource of type 0x58, named as the topic, whose only entry has the
//! purpose as its value.

use super::request::RequestContext;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::props::purpose::{Purpose, RETENTION_CONFIGS};
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_request::AlterConfigsResource;

pub(super) fn declare(
    node: Arc<Node>,
    context: &RequestContext,
    resource: &AlterConfigsResource,
) -> impl Future<Output = Result<()>> + use<> {
    let purpose = authorized_purpose(&context.authorizer(&node), resource);
    let topic = resource.resource_name.clone();
    async move {
        let purpose = purpose?;
        node.command(move |image, _| image.declare_purpose(&topic, purpose)).await?
    }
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
