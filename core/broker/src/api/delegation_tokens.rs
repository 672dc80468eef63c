//! The delegation token APIs (KIP-48). A user who authenticated without a token can create one,
//! which lets its holder act as that user until it expires.

use super::audited;
use super::request::{RequestBody, RequestContext};
use crate::authentication::tokens;
use crate::node::Node;
use crate::security::authorizer::is_operator;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_auth::scram::token_password;
use wellhead_base::Code;
use wellhead_net::{Peer, ServiceReply};
use wellhead_state::image::{NewToken, TokenRequest};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use wellhead_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

const RENEWERS_MAX: usize = 100;

/// The principal, if it may use these APIs: a user, or the owner of a node that has users.
fn token_principal(node: &Node, peer: &Peer) -> Result<Principal, Code> {
    let principal = peer.principal();
    let known = principal.kind() == "User"
        && principal != Principal::anonymous()
        && !principal.token_authenticated;
    if known || is_operator(&principal) && node.enforces_acls() {
        Ok(principal)
    } else {
        Err(Code::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    }
}

/// Splits `TYPE:NAME`.
fn split_principal(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    (kind.to_owned(), name.to_owned())
}

pub(super) fn create(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: CreateDelegationTokenRequest = body.decode(&context)?;
    let requester = context.peer.principal();
    let owner = match (
        request.owner_principal_type,
        request.owner_principal_name.filter(|n| !n.is_empty()),
    ) {
        (kind, Some(name)) => Principal::of(kind.as_deref().unwrap_or("User"), &name),
        (_, None) => requester.clone(),
    };

    let authorizer = context.authorizer(node);
    let renewers: Vec<_> =
        request.renewers.iter().map(|r| (r.principal_type.as_str(), &r.principal_name)).collect();
    let checked = token_principal(node, &context.peer).and_then(|_| {
        // The directory's owner is not a user, and can only create tokens for users.
        if is_operator(&owner) {
            return Err(Code::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
        }
        if owner != requester
            && !authorizer.authorize(Operation::CreateTokens, Kind::User, owner.as_str())
        {
            return Err(Code::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
        }
        if owner.kind() != "User" || renewers.iter().any(|(kind, _)| *kind != "User") {
            return Err(Code::INVALID_PRINCIPAL_TYPE);
        }
        if renewers.len() > RENEWERS_MAX { Err(Code::POLICY_VIOLATION) } else { Ok(()) }
    });

    let new = NewToken {
        owner: owner.as_str().to_owned(),
        requester: requester.as_str().to_owned(),
        renewers: renewers.iter().map(|(kind, name)| format!("{kind}:{name}")).collect(),
        lifetime_ms: request.max_lifetime_ms,
    };

    // The requester fields exist from version 3.
    let requester_fields =
        if context.version() >= 3 { (requester.kind(), requester.name()) } else { ("", "") };
    let empty = CreateDelegationTokenResponse {
        principal_type: owner.kind().to_owned(),
        principal_name: owner.name().to_owned(),
        token_requester_principal_type: requester_fields.0.to_owned(),
        token_requester_principal_name: requester_fields.1.to_owned(),
        issue_timestamp_ms: -1,
        expiry_timestamp_ms: -1,
        max_timestamp_ms: -1,
        ..CreateDelegationTokenResponse::default()
    };

    if let Err(code) = checked {
        return Ok(
            context.respond(&CreateDelegationTokenResponse { error_code: code.get(), ..empty })
        );
    }

    let (node, peer) = (node.clone(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let created = match tokens::secret(&node).await {
            None => Err(Code::DELEGATION_TOKEN_AUTH_DISABLED),
            Some(secret) => {
                let (lifetimes, now_ms) = (tokens::lifetimes(&node), node.clock.wall_ms());
                let created = audited::command(&node, &peer, move |image, rng| {
                    image.create_token(new, lifetimes, now_ms, rng)
                })
                .await;
                created
                    .map_err(|e| e.code)
                    .and_then(|r| r)
                    .map(|(id, token)| (token_password(&secret, &id), id, token))
            }
        };

        match created {
            Ok((password, token_id, token)) => CreateDelegationTokenResponse {
                issue_timestamp_ms: token.issued_ms,
                expiry_timestamp_ms: token.expires_ms,
                max_timestamp_ms: token.max_ms,
                token_id,
                hmac: password.into(),
                ..empty
            },
            Err(code) => CreateDelegationTokenResponse { error_code: code.get(), ..empty },
        }
    }))
}

/// Returns the token's new expiry time.
async fn renew_or_expire(
    node: &Arc<Node>,
    peer: &Peer,
    password: Vec<u8>,
    period_ms: i64,
    renew: bool,
) -> Result<i64, Code> {
    let principal = Some(token_principal(node, peer)?)
        .filter(|principal| !is_operator(principal))
        .map(|principal| principal.to_string());
    let secret = tokens::secret(node).await.ok_or(Code::DELEGATION_TOKEN_AUTH_DISABLED)?;
    let of = TokenRequest { secret, password, principal, period_ms };
    let (lifetimes, now_ms) = (tokens::lifetimes(node), node.clock.wall_ms());
    let done = audited::command(node, peer, move |image, _| {
        if renew {
            image.renew_token(&of, lifetimes, now_ms)
        } else {
            image.expire_token(&of, now_ms)
        }
    })
    .await;
    done.map_err(|e| e.code)?
}

fn outcome(done: Result<i64, Code>) -> (i16, i64) {
    done.map_or_else(|code| (code.get(), -1), |ms| (0, ms))
}

pub(super) fn renew(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: RenewDelegationTokenRequest = body.decode(&context)?;
    let (node, peer) = (node.clone(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let (error_code, expiry_timestamp_ms) = outcome(
            renew_or_expire(&node, &peer, request.hmac.to_vec(), request.renew_period_ms, true)
                .await,
        );
        RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, throttle_time_ms: 0 }
    }))
}

pub(super) fn expire(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ExpireDelegationTokenRequest = body.decode(&context)?;
    let (node, peer) = (node.clone(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let (error_code, expiry_timestamp_ms) = outcome(
            renew_or_expire(
                &node,
                &peer,
                request.hmac.to_vec(),
                request.expiry_time_period_ms,
                false,
            )
            .await,
        );
        ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, throttle_time_ms: 0 }
    }))
}

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeDelegationTokenRequest = body.decode(&context)?;
    let (node, principal, authorizer, has_requester_fields) = (
        node.clone(),
        token_principal(node, &context.peer),
        context.authorizer(node),
        context.version() >= 3,
    );

    Ok(context.respond_exclusive(async move {
        let refused = |code: Code| DescribeDelegationTokenResponse {
            error_code: code.get(),
            ..DescribeDelegationTokenResponse::default()
        };
        let principal = match principal {
            Ok(principal) => principal,
            Err(code) => return refused(code),
        };
        let Some(secret) = tokens::secret(&node).await else {
            return refused(Code::DELEGATION_TOKEN_AUTH_DISABLED);
        };

        let owners: Option<HashSet<String>> = request.owners.map(|all| {
            all.into_iter().map(|o| format!("{}:{}", o.principal_type, o.principal_name)).collect()
        });
        let image = node.metadata.image();
        let tokens = image.tokens(node.clock.wall_ms()).filter(|(id, t)| {
            owners.as_ref().is_none_or(|all| t.managers().any(|m| all.contains(m)))
                && (t.is_managed_by(principal.as_str())
                    || authorizer.permits(Operation::Describe, Kind::DelegationToken, id)
                    || authorizer.permits(Operation::DescribeTokens, Kind::User, &t.owner))
        });

        let described = tokens.map(|(id, t)| {
            let ((principal_type, principal_name), requester) =
                (split_principal(&t.owner), split_principal(&t.requester));
            let (token_requester_principal_type, token_requester_principal_name) =
                if has_requester_fields { requester } else { Default::default() };
            let renewer = |r: &String| {
                let (principal_type, principal_name) = split_principal(r);
                DescribedDelegationTokenRenewer { principal_type, principal_name }
            };
            DescribedDelegationToken {
                principal_type,
                principal_name,
                token_requester_principal_type,
                token_requester_principal_name,
                issue_timestamp: t.issued_ms,
                expiry_timestamp: t.expires_ms,
                max_timestamp: t.max_ms,
                token_id: id.to_owned(),
                hmac: token_password(&secret, id).into(),
                renewers: t.renewers.iter().map(renewer).collect(),
            }
        });

        DescribeDelegationTokenResponse {
            tokens: described.collect(),
            ..DescribeDelegationTokenResponse::default()
        }
    }))
}
