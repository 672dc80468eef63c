//! The node-local part of IncrementalAlterConfigs: log levels, and the validation of listener
//! certificates before the controller stores them.

use super::alter_configs::authorize_alter;
use super::request::{RequestBody, RequestContext};
use super::{ApiHandler, handle, route};
use crate::node::Node;
use crate::security;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_base::props::broker::parse_dynamic_listener_property;
use wellhead_net::ServiceReply;
use wellhead_state::image::AlterOp;
use wellhead_wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use wellhead_wire::{ApiKey, Reader};

const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;

pub(super) enum LocalChange {
    LogLevels,
    /// This broker's resulting configs, and all resources of the request.
    Certificates(BTreeMap<String, String>, Vec<(i8, String)>),
}

/// None if the request has no local part, or is unauthorized, which its handler reports.
pub(super) fn find(
    node: &Node,
    row: &ApiHandler,
    context: &RequestContext,
    body: &RequestBody,
) -> Option<LocalChange> {
    if row.key != ApiKey::IncrementalAlterConfigs {
        return None;
    }

    let request = IncrementalAlterConfigsRequest::decode(
        &mut Reader::from_slice(&body.frame[body.start..]).of_request(),
        context.version(),
    )
    .ok()?;
    let resources = request.resources;
    if !resources.is_empty() && resources.iter().all(|r| r.resource_type == BROKER_LOGGER) {
        return Some(LocalChange::LogLevels);
    }

    let me = node.node_id();
    let mine =
        |r: &&AlterConfigsResource| r.resource_type == BROKER && r.resource_name.parse() == Ok(me);
    let changes = &resources.iter().find(mine)?.configs;
    if !changes.iter().any(|c| parse_dynamic_listener_property(&c.name).is_some())
        || authorize_alter(&context.authorizer(node), BROKER, &me.to_string()).is_err()
    {
        return None;
    }

    let mut settings = node.metadata.image().broker_configs(Some(me)).cloned().unwrap_or_default();
    for c in changes {
        match (AlterOp::from_id(c.config_operation), &c.value) {
            (Some(AlterOp::Set), Some(value)) => {
                drop(settings.insert(c.name.clone(), value.clone()));
            }
            _ => drop(settings.remove(&c.name)),
        }
    }

    Some(LocalChange::Certificates(
        settings,
        resources.into_iter().map(|r| (r.resource_type, r.resource_name)).collect(),
    ))
}

impl LocalChange {
    /// Applies log levels locally. Certificates are validated, and the request is then forwarded.
    pub(super) fn apply_or_forward(
        self,
        node: &Arc<Node>,
        row: &'static ApiHandler,
        context: RequestContext,
        body: RequestBody,
    ) -> ServiceReply {
        let LocalChange::Certificates(settings, resources) = self else {
            return handle(node, row, context, body);
        };

        let node = node.clone();
        ServiceReply::Exclusive(Box::pin(async move {
            let trying = node.clone();
            let tried = node
                .spawn_blocking(move || {
                    security::validate_certificates(
                        &trying.config.listener_security,
                        &trying.config.listeners,
                        &settings,
                    )
                })
                .await;
            let Err(reason) = tried.unwrap_or_else(|e| Err(e.to_string())) else {
                return route(&node, row, context, body);
            };

            let message = format!(
                "Nothing was changed, because broker {} cannot use the new configuration: {reason}",
                node.node_id()
            );
            let refused = |(resource_type, resource_name)| AlterConfigsResourceResponse {
                error_code: Code::INVALID_REQUEST.get(),
                error_message: Some(message.clone()),
                resource_type,
                resource_name,
            };
            context.respond(&IncrementalAlterConfigsResponse {
                throttle_time_ms: 0,
                responses: resources.into_iter().map(refused).collect(),
            })
        }))
    }
}
