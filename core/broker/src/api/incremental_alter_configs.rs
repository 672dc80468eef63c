//! IncrementalAlterConfigs: sets, deletes, appends to or subtracts from single configs.

use super::alter_configs::{apply_changes, authorize_alter};
use super::codes::code_and_message;
use super::describe_configs::check_broker;
use super::request::{RequestBody, RequestContext};
use super::{topic_purposes, topic_schemas};
use crate::node::Node;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_base::props::purpose;
use wellhead_base::{Code, Error, loggers};
use wellhead_net::ServiceReply;
use wellhead_state::image::{AlterConfig, AlterOp, AlterResource, Resource};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

const BROKER_LOGGER: i8 = 8;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: IncrementalAlterConfigsRequest = body.decode(&context)?;
    if let [resource] = &request.resources[..]
        && !request.validate_only
    {
        if resource.resource_type == topic_schemas::RESOURCE_TYPE {
            let change = topic_schemas::alter(node.clone(), &context, resource);
            return Ok(respond_after(context, resource, change));
        }
        if resource.resource_type == purpose::RESOURCE_TYPE {
            let change = topic_purposes::declare(node.clone(), &context, resource);
            return Ok(respond_after(context, resource, change));
        }
    }

    let authorizer = context.authorizer(node);
    let (allowed, forbidden): (Vec<_>, Vec<_>) = request
        .resources
        .into_iter()
        .partition(|r| authorize_alter(&authorizer, r.resource_type, &r.resource_name).is_ok());

    let (of_log, others): (Vec<_>, Vec<_>) =
        allowed.into_iter().partition(|r| r.resource_type == BROKER_LOGGER);
    let mut leveled: Vec<_> = of_log
        .into_iter()
        .map(|r| (BROKER_LOGGER, alter_levels(node, &r, request.validate_only), r.resource_name))
        .collect();
    leveled.extend(forbidden.into_iter().map(|r| {
        (
            r.resource_type,
            authorize_alter(&authorizer, r.resource_type, &r.resource_name),
            r.resource_name,
        )
    }));

    let requested: Vec<(i8, String)> =
        others.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
    let (mut resources, mut refused) = (Vec::new(), HashSet::new());
    for r in others {
        let Some(resource) = Resource::from_type(r.resource_type, r.resource_name.clone()) else {
            continue;
        };
        let configs: Option<Vec<AlterConfig>> = r
            .configs
            .into_iter()
            .map(|c| {
                Some(AlterConfig {
                    name: c.name,
                    op: AlterOp::from_id(c.config_operation)?,
                    value: c.value,
                })
            })
            .collect();
        match configs {
            Some(configs) => resources.push(AlterResource { resource, configs }),
            None => drop(refused.insert((r.resource_type, r.resource_name))),
        }
    }

    let (node, validate_only) = (node.clone(), request.validate_only);
    Ok(context.respond_exclusive(async move {
        let decided = if requested.is_empty() {
            Vec::new()
        } else {
            apply_changes(&node, authorizer, requested, validate_only, move |image| {
                image.incremental_alter_configs(&resources, false)
            })
            .await
        };

        let responses = decided
            .into_iter()
            .chain(
                leveled
                    .into_iter()
                    .map(|(resource_type, result, name)| (resource_type, name, result)),
            )
            .map(|(resource_type, resource_name, result)| {
                let unknown = refused.contains(&(resource_type, resource_name.clone()));
                let result = if unknown {
                    Err(Error::new(Code::INVALID_REQUEST, "Unknown operation on a config."))
                } else {
                    result
                };
                resource_response(resource_type, resource_name, &result)
            })
            .collect();
        IncrementalAlterConfigsResponse { throttle_time_ms: 0, responses }
    }))
}

/// Responds with the outcome of a request's only change.
fn respond_after(
    context: RequestContext,
    resource: &AlterConfigsResource,
    change: impl Future<Output = Result<(), Error>> + Send + 'static,
) -> ServiceReply {
    let (resource_type, name) = (resource.resource_type, resource.resource_name.clone());
    context.respond_exclusive(async move {
        let responses = vec![resource_response(resource_type, name, &change.await)];
        IncrementalAlterConfigsResponse { throttle_time_ms: 0, responses }
    })
}

fn resource_response(
    resource_type: i8,
    resource_name: String,
    result: &Result<(), Error>,
) -> AlterConfigsResourceResponse {
    let (error_code, error_message) = code_and_message(result);
    AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
}

/// Changes this process's log levels: all or none.
fn alter_levels(
    node: &Node,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Error> {
    check_broker(node, &resource.resource_name)?;
    for try_only in [true, false] {
        for c in &resource.configs {
            let level = match AlterOp::from_id(c.config_operation) {
                Some(AlterOp::Set) => Some(c.value.as_deref().unwrap_or_default()),
                Some(AlterOp::Delete) => None,
                _ => {
                    return Err(Error::new(
                        Code::INVALID_REQUEST,
                        format!("The level of {} can be set or deleted only.", c.name),
                    ));
                }
            };
            let wrong = |e: Error| Error::new(Code::INVALID_CONFIG, e.message().to_owned());
            loggers::set_level(&c.name, level, try_only || validate_only).map_err(wrong)?;
        }
    }
    Ok(())
}
