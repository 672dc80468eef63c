//! DescribeClientQuotas and AlterClientQuotas (KIP-546). `security::quotas` enforces the quotas.

use super::audited;
use super::codes::{code_and_message, default_message};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_state::image::{AlterQuota, QuotaEntity, Rate};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_client_quotas_request::ComponentData;
use wellhead_wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use wellhead_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, alter_client_quotas_response,
};

/// An entity's types and names.
type EntityParts = Vec<(String, Option<String>)>;

/// How a component matches: one name, the default entity, any entity with a name.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeClientQuotasRequest = body.decode(&context)?;
    let allowed = context
        .authorizer(node)
        .cluster(Operation::DescribeConfigs)
        .map_err(|code| (code, default_message(code)));

    let response = match allowed.and_then(|()| check(&request.components)) {
        Ok(()) => {
            let image = node.metadata.image();
            let entries =
                image.quotas().iter().filter(|(e, _)| matches(e, &request)).map(|(e, rates)| {
                    EntryData {
                        entity: e
                            .iter()
                            .map(|(kind, name)| EntityData {
                                entity_type: kind.clone(),
                                entity_name: name.clone(),
                            })
                            .collect(),
                        values: rates
                            .iter()
                            .map(|(key, rate)| ValueData { key: key.clone(), value: rate.0 })
                            .collect(),
                    }
                });
            DescribeClientQuotasResponse {
                error_message: None,
                entries: Some(entries.collect()),
                ..DescribeClientQuotasResponse::default()
            }
        }
        Err((code, reason)) => DescribeClientQuotasResponse {
            error_code: code.get(),
            error_message: Some(reason),
            entries: None,
            ..DescribeClientQuotasResponse::default()
        },
    };

    Ok(context.respond(&response))
}

fn matches(entity: &QuotaEntity, requested: &DescribeClientQuotasRequest) -> bool {
    let one = |c: &ComponentData| match (entity.get(&c.entity_type), c.match_type) {
        (None, _) => false,
        (Some(name), EXACT) => *name == c.r#match,
        (Some(name), DEFAULT) => name.is_none(),
        (Some(_), _) => true,
    };
    requested.components.iter().all(one)
        && (!requested.strict || entity.len() == requested.components.len())
}

pub(super) fn alter(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterClientQuotasRequest = body.decode(&context)?;
    let entities: Vec<EntityParts> = request
        .entries
        .iter()
        .map(|e| e.entity.iter().map(|p| (p.entity_type.clone(), p.entity_name.clone())).collect())
        .collect();

    let respond = move |results: Vec<Result<(), Error>>| {
        let entry = |(entity, r): (EntityParts, Result<(), Error>)| {
            let (error_code, error_message) = code_and_message(&r);
            let part = |(entity_type, entity_name)| alter_client_quotas_response::EntityData {
                entity_type,
                entity_name,
            };
            alter_client_quotas_response::EntryData {
                error_code,
                error_message,
                entity: entity.into_iter().map(part).collect(),
            }
        };
        AlterClientQuotasResponse {
            throttle_time_ms: 0,
            entries: entities.into_iter().zip(results).map(entry).collect(),
        }
    };

    let count = request.entries.len();
    if let Err(code) = context.authorizer(node).cluster(Operation::AlterConfigs) {
        return Ok(
            context.respond(&respond(vec![Err(Error::new(code, default_message(code))); count]))
        );
    }

    let change = |o: &wellhead_wire::messages::alter_client_quotas_request::OpData| AlterQuota {
        key: o.key.clone(),
        value: (!o.remove).then_some(Rate(o.value)),
    };
    let requested: Vec<_> = request
        .entries
        .iter()
        .map(|e| {
            (
                e.entity
                    .iter()
                    .map(|p| (p.entity_type.clone(), p.entity_name.clone()))
                    .collect::<Vec<_>>(),
                e.ops.iter().map(change).collect(),
            )
        })
        .collect();

    let (node, validate_only) = (node.clone(), request.validate_only);
    let peer = context.peer.clone();
    Ok(context.respond_exclusive(async move {
        match audited::command(&node, &peer, move |image, _| {
            image.alter_quotas(&requested, validate_only)
        })
        .await
        {
            Ok(results) => respond(results),
            Err(e) => respond(vec![Err(e); count]),
        }
    }))
}

/// Kafka's rules for the components of a filter.
fn check(components: &[ComponentData]) -> Result<(), (Code, String)> {
    let bad = |reason: String| Err((Code::INVALID_REQUEST, reason));
    let mut types = HashSet::new();
    for c in components {
        let kind = c.entity_type.as_str();
        match kind {
            "user" | "client-id" | "ip" => {}
            "" => return bad("An entity type is empty.".to_owned()),
            _ => {
                return Err((
                    Code::UNSUPPORTED_VERSION,
                    format!("Unknown entity type '{kind}': expected user, client-id or ip."),
                ));
            }
        }
        match (c.match_type, &c.r#match) {
            (EXACT, Some(_)) | (DEFAULT | ANY, None) => {}
            (EXACT, None) => return bad(format!("The {kind} to match has no name.")),
            (DEFAULT | ANY, Some(name)) => {
                return bad(format!(
                    "The match type for {kind} takes no name, but '{name}' was given."
                ));
            }
            (other, _) => return bad(format!("Unknown match type {other}.")),
        }
        if !types.insert(kind) {
            return bad(format!("Duplicate entity type '{kind}'."));
        }
    }
    if types.contains("ip") && types.len() > 1 {
        return bad("An ip cannot be combined with a user or a client-id.".to_owned());
    }
    Ok(())
}
