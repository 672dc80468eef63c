//! DescribeAcls, CreateAcls and DeleteAcls. Without authentication or an authorizer, they fail with
//! SECURITY_DISABLED, as in Kafka.

use super::audited;
use super::codes::{code_and_message, default_message, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::audit::clip;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_auth::acl::{Acl, Filter, Kind, Operation, Pattern, PatternFilter, Permission};
use wellhead_auth::host;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::create_acls_request::AclCreation;
use wellhead_wire::messages::create_acls_response::AclCreationResult;
use wellhead_wire::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use wellhead_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use wellhead_wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};

/// Kafka's filter values ANY and MATCH.
const ANY: i8 = 1;
const MATCH: i8 = 2;

fn authorize(node: &Node, context: &RequestContext, operation: Operation) -> Result<(), Error> {
    if !node.enforces_acls() {
        let reason = "No Authorizer is configured and no listener authenticates clients. Enable \
                      SASL or mTLS on a listener, or set authorizer.class.name.";
        return Err(Error::new(Code::SECURITY_DISABLED, reason));
    }
    context
        .authorizer(node)
        .cluster(operation)
        .map_err(|code| Error::new(code, default_message(code)))
}

/// Parses an enum field of a filter; None means ANY.
fn filter_field<T>(id: i8, of: impl Fn(i8) -> Option<T>, what: &str) -> Result<Option<T>, Error> {
    match id {
        ANY => Ok(None),
        id => of(id).map(Some).ok_or_else(|| {
            Error::new(Code::INVALID_REQUEST, format!("The filter has an unknown {what}: {id}"))
        }),
    }
}

#[allow(clippy::too_many_arguments)]
fn filter(
    kind: i8,
    name: Option<String>,
    pattern: i8,
    principal: Option<String>,
    host: Option<String>,
    operation: i8,
    permission: i8,
) -> Result<Filter, Error> {
    let patterns = match pattern {
        MATCH => PatternFilter::Match,
        id => filter_field(id, Pattern::of_id, "pattern type")?
            .map_or(PatternFilter::Any, PatternFilter::Only),
    };
    Ok(Filter {
        kind: filter_field(kind, Kind::of_id, "resource type")?,
        name,
        patterns,
        principal,
        host,
        operation: filter_field(operation, Operation::of_id, "operation")?,
        permission: filter_field(permission, Permission::of_id, "permission type")?,
    })
}

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let r: DescribeAclsRequest = body.decode(&context)?;

    // Version 0 has only literal patterns.
    let pattern =
        if context.version() == 0 { Pattern::Literal as i8 } else { r.pattern_type_filter };
    let wanted = authorize(node, &context, Operation::Describe).and_then(|()| {
        filter(
            r.resource_type_filter,
            r.resource_name_filter,
            pattern,
            r.principal_filter,
            r.host_filter,
            r.operation,
            r.permission_type,
        )
    });

    let wanted = match wanted {
        Ok(wanted) => wanted,
        Err(e) => {
            let (error_code, error_message) = code_and_message(&Err(e));
            return Ok(context.respond(&DescribeAclsResponse {
                error_code,
                error_message,
                ..DescribeAclsResponse::default()
            }));
        }
    };

    let mut resources: BTreeMap<(Kind, String, Pattern), Vec<AclDescription>> = BTreeMap::new();
    for (_, a) in node.metadata.image().acls().iter().filter(|(_, a)| wanted.matches(a)) {
        let description = AclDescription {
            principal: a.principal.clone(),
            host: a.host.clone(),
            operation: a.operation as i8,
            permission_type: a.permission as i8,
        };
        resources.entry((a.kind, a.name.clone(), a.pattern)).or_default().push(description);
    }

    let resources =
        resources.into_iter().map(|((kind, resource_name, pattern), acls)| DescribeAclsResource {
            resource_type: kind as i8,
            resource_name,
            pattern_type: pattern as i8,
            acls,
        });
    Ok(context.respond(&DescribeAclsResponse {
        error_message: None,
        resources: resources.collect(),
        ..DescribeAclsResponse::default()
    }))
}

fn parse_acl(c: AclCreation, version: i16) -> Result<Acl, Error> {
    let bad =
        |what: &str, id: i8| Error::new(Code::INVALID_REQUEST, format!("Invalid {what} {id}"));
    let pattern = if version == 0 { Pattern::Literal as i8 } else { c.resource_pattern_type };
    Ok(Acl {
        kind: Kind::of_id(c.resource_type).ok_or_else(|| bad("resourceType", c.resource_type))?,
        name: c.resource_name,
        pattern: Pattern::of_id(pattern).ok_or_else(|| bad("patternType", pattern))?,
        principal: c.principal,
        host: c.host,
        operation: Operation::of_id(c.operation).ok_or_else(|| bad("operation", c.operation))?,
        permission: Permission::of_id(c.permission_type)
            .ok_or_else(|| bad("permissionType", c.permission_type))?,
    })
}

pub(super) fn create(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: CreateAclsRequest = body.decode(&context)?;
    let result = |r: &Result<(), Error>| {
        let (error_code, error_message) = code_and_message(r);
        AclCreationResult { error_code, error_message }
    };
    let count = request.creations.len();
    let all = move |e: &Error| vec![result(&Err(e.clone())); count];
    if let Err(e) = authorize(node, &context, Operation::Alter) {
        return Ok(context.respond(&CreateAclsResponse { throttle_time_ms: 0, results: all(&e) }));
    }
    let (node, version) = (node.clone(), context.version());
    let requested: Vec<_> = request.creations.into_iter().map(|c| parse_acl(c, version)).collect();
    requested.iter().flatten().for_each(|acl| warn_if_unmatchable(&node, acl));
    let peer = context.peer.clone();
    Ok(context.respond_exclusive(async move {
        let results = match audited::command(&node, &peer, move |image, rng| {
            image.create_acls(requested, rng)
        })
        .await
        {
            Ok(results) => results.iter().map(result).collect(),
            Err(e) => all(&e),
        };
        CreateAclsResponse { throttle_time_ms: 0, results }
    }))
}

/// Kafka accepts such ACLs too, so tools that copy ACLs must not get an error.
fn warn_if_unmatchable(node: &Node, acl: &Acl) {
    let reason = if !acl.principal.starts_with("User:") {
        "the principal must be User:NAME"
    } else if acl.host != "*" && host::canonical(&acl.host).parse::<IpAddr>().is_err() {
        "the host must be one IP address or *"
    } else {
        return;
    };
    let (principal, host) = (clip(&acl.principal), clip(&acl.host));
    let message = format!("the ACL for {principal:?} from {host:?} matches no client: {reason}");
    node.config.authorizer.audit.warn(&message);
}

pub(super) fn delete(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DeleteAclsRequest = body.decode(&context)?;

    let refused = |e: &Error| DeleteAclsFilterResult {
        error_code: wire_code(e).get(),
        error_message: Some(e.message().to_owned()),
        ..DeleteAclsFilterResult::default()
    };
    if let Err(e) = authorize(node, &context, Operation::Alter) {
        let filter_results = request.filters.iter().map(|_| refused(&e)).collect();
        return Ok(context.respond(&DeleteAclsResponse { throttle_time_ms: 0, filter_results }));
    }

    let literal = context.version() == 0;
    let filters: Vec<Result<Filter, Error>> = request
        .filters
        .into_iter()
        .map(|f| {
            let pattern = if literal { Pattern::Literal as i8 } else { f.pattern_type_filter };
            filter(
                f.resource_type_filter,
                f.resource_name_filter,
                pattern,
                f.principal_filter,
                f.host_filter,
                f.operation,
                f.permission_type,
            )
        })
        .collect();

    let node = node.clone();
    let peer = context.peer.clone();
    Ok(context.respond_exclusive(async move {
        let known: Vec<Filter> = filters.iter().filter_map(|f| f.clone().ok()).collect();
        let deleted_acls =
            audited::command(&node, &peer, move |image, _| image.delete_acls(&known)).await;
        let mut deleted_acls = deleted_acls.and_then(|deleted| deleted).map(Vec::into_iter);

        let filter_results = filters
            .iter()
            .map(|f| match (f, &mut deleted_acls) {
                (Err(e), _) => refused(e),
                (_, Err(e)) => refused(e),
                (Ok(_), Ok(deleted_acls)) => DeleteAclsFilterResult {
                    error_message: None,
                    matching_acls: deleted_acls
                        .next()
                        .unwrap_or_default()
                        .into_iter()
                        .map(matching_acl)
                        .collect(),
                    ..DeleteAclsFilterResult::default()
                },
            })
            .collect();
        DeleteAclsResponse { throttle_time_ms: 0, filter_results }
    }))
}

fn matching_acl(a: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: 0,
        error_message: None,
        resource_type: a.kind as i8,
        resource_name: a.name,
        pattern_type: a.pattern as i8,
        principal: a.principal,
        host: a.host,
        operation: a.operation as i8,
        permission_type: a.permission as i8,
    }
}
