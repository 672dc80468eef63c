//! SaslHandshake and SaslAuthenticate, for users (`authentication`) and for nodes
//! (`inter_broker::handshake`). On a listener without SASL, clients get Kafka's error.

use super::request::{RequestBody, RequestContext};
use crate::authentication::{self, AuthError, OWNER_MECHANISM, SaslStep, session};
use crate::inter_broker::handshake::{self, MECHANISM, NodeCredentials};
use crate::node::{Node, StaleMetadata};
use crate::security::ListenerSecurity;
use crate::security::authorizer::operator;
use crate::security::sasl_state::address;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use wellhead_base::{Code, TopicId};
use wellhead_net::{ClientSoftware, Endpoint, Frame, Peer, ServiceReply};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

/// The client's listener, if it uses SASL.
fn sasl_listener<'n>(node: &'n Node, peer: &Peer) -> Option<&'n ListenerSecurity> {
    let tcp = matches!(peer.local, Endpoint::Tcp(_));
    node.config.listener_security.get(peer.listener).filter(|d| tcp && d.sasl)
}

pub(super) fn handshake(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: SaslHandshakeRequest = body.decode(&context)?;
    let unsupported = SaslHandshakeResponse {
        error_code: Code::ILLEGAL_SASL_STATE.get(),
        mechanisms: Vec::new(),
    };

    if request.mechanism != MECHANISM {
        let Some(security) = sasl_listener(node, &context.peer) else {
            return Ok(context.respond(&unsupported));
        };

        // Only our own client authenticates as the owner; other clients get Kafka's error.
        let may_be_owner = request.mechanism == OWNER_MECHANISM.name()
            && context.peer.software.get() == Some(&ClientSoftware::Wellhead);
        let known = may_be_owner || security.mechanisms.contains(&request.mechanism);
        let code = if known { Code::NONE } else { Code::UNSUPPORTED_SASL_MECHANISM };
        let response = context.respond(&SaslHandshakeResponse {
            error_code: code.get(),
            mechanisms: security.mechanisms.clone(),
        });

        return Ok(match response {
            ServiceReply::Now(_) if known => {
                node.sasl_exchanges.begin(
                    &context.peer,
                    &request.mechanism,
                    context.version() == 0,
                );
                response
            }
            ServiceReply::Now(frame) => {
                let requested: String =
                    request.mechanism.chars().filter(|c| !c.is_control()).take(40).collect();
                ServiceReply::Last(
                    frame,
                    format!(
                        "the client requested the SASL mechanism {requested}, but \
                         sasl.enabled.mechanisms has {}",
                        security.mechanisms.join(", ")
                    )
                    .into(),
                )
            }
            other => other,
        });
    }

    let peer = context.peer.clone();
    Ok(context.respond_exclusive(async move {
        match handshake::nonce() {
            Ok(nonce) => {
                peer.nonce.get_or_init(|| nonce);
                SaslHandshakeResponse { error_code: 0, mechanisms: vec![MECHANISM.into()] }
            }
            Err(reason) => {
                tracing::warn!(%peer, "cannot authenticate a node: {reason}");
                unsupported
            }
        }
    }))
}

pub(super) fn authenticate(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: SaslAuthenticateRequest = body.decode(&context)?;
    let refused = |code: Code, why: String| SaslAuthenticateResponse {
        error_code: code.get(),
        error_message: Some(why),
        ..Default::default()
    };

    let (node, peer) = (node.clone(), context.peer.clone());
    if node.sasl_exchanges.in_progress(&peer) {
        return Ok(ServiceReply::Exclusive(Box::pin(async move {
            match authenticate_user(&node, &peer, &request.auth_bytes).await {
                Ok((reply, session_lifetime_ms)) => context.respond(&SaslAuthenticateResponse {
                    error_message: None,
                    auth_bytes: reply.into(),
                    session_lifetime_ms,
                    ..Default::default()
                }),
                Err(AuthError::Rejected { message, reason }) => {
                    let response = refused(Code::SASL_AUTHENTICATION_FAILED, message);
                    close_after(context.respond(&response), Some(reason))
                }
                Err(AuthError::Stale) => ServiceReply::Close(StaleMetadata::MESSAGE.into()),
            }
        })));
    }

    let proven = peer.node.get().is_some() || peer.joining_directory.get().is_some();
    let Some(nonce) = peer.nonce.get().copied().filter(|_| !proven) else {
        let why = "Unexpected SaslAuthenticate: the listener has no SASL, or authentication is \
             already complete.";
        return Ok(context.respond(&refused(Code::ILLEGAL_SASL_STATE, why.into())));
    };

    Ok(ServiceReply::Exclusive(Box::pin(async move {
        match authenticate_node(&node, &peer, nonce, &request.auth_bytes).await {
            Ok(auth_bytes) => context.respond(&SaslAuthenticateResponse {
                error_message: None,
                auth_bytes,
                ..Default::default()
            }),
            // One attempt and one log line per connection.
            Err(why) => close_after(
                context.respond(&refused(Code::SASL_AUTHENTICATION_FAILED, why.clone())),
                Some(format!("node authentication failed: {why}")),
            ),
        }
    })))
}

/// Closes the connection after the response.
fn close_after(response: ServiceReply, reason: Option<String>) -> ServiceReply {
    match (response, reason) {
        (ServiceReply::Now(frame), Some(reason)) => ServiceReply::Last(frame, reason.into()),
        (response, _) => response,
    }
}

/// Handles a SASL message without Kafka framing (SaslHandshake version 0).
pub(super) fn raw(node: &Arc<Node>, peer: &Arc<Peer>, message: BytesMut) -> ServiceReply {
    let (node, peer) = (node.clone(), peer.clone());
    ServiceReply::Exclusive(Box::pin(async move {
        match authenticate_user(&node, &peer, &message).await {
            Ok((reply, _)) => ServiceReply::Now(Frame::from(reply)),
            Err(AuthError::Rejected { reason, .. }) => ServiceReply::Close(reason.into()),
            Err(AuthError::Stale) => ServiceReply::Close(StaleMetadata::MESSAGE.into()),
        }
    }))
}

/// Returns the reply to a user's SASL message, and the session lifetime in milliseconds.
async fn authenticate_user(
    node: &Arc<Node>,
    peer: &Arc<Peer>,
    message: &[u8],
) -> Result<(Vec<u8>, i64), AuthError> {
    let security = sasl_listener(node, peer).expect("an exchange begins only on a SASL listener");
    let mut result = authentication::step(node, security, peer, message).await.and_then(|step| {
        let SaslStep { reply, identity } = step;
        Ok((
            reply,
            identity.map_or(Ok(0), |identity| session::start(node, security, peer, identity))?,
        ))
    });
    if let Err(AuthError::Rejected { reason, .. }) = &mut result {
        authentication::failed(node, address(peer), reason).await;
        reason.insert_str(0, "authentication failed: ");
    }
    result
}

/// Returns the reply to a node's handshake message, or the reason for rejecting it.
async fn authenticate_node(
    node: &Arc<Node>,
    peer: &Peer,
    nonce: [u8; 32],
    message: &[u8],
) -> Result<Bytes, String> {
    let me = NodeCredentials::of(node).await.map_err(|e| {
        tracing::warn!(%peer, "a node cannot be authenticated: {e}");
        "the remote node cannot read its cluster.secret; see its log"
    })?;

    if let Some(other) =
        handshake::claimed_membership(message).filter(|c| c != node.dirs.cluster_id())
    {
        node.called_by_other_cluster(&format!("a node of cluster {other} at {}", peer.host()));
    }

    let me = me.ok_or(handshake::NO_SECRET)?;
    let (response, identity) = handshake::respond(&me, nonce, message)?;
    match identity {
        Some(identity) if identity.node < 0 => {
            peer.joining_directory.get_or_init(|| TopicId::ZERO);
            peer.set_principal(operator());
        }
        Some(identity) => {
            if let Some(cluster) = node.cluster()
                && let Err(reason) = handshake::check_directory(cluster, identity)
            {
                // Only the controller is sure of the members: see `Node::has_unknown_directory`.
                if cluster.quorum.has_majority() {
                    return Err(reason);
                }
                peer.joining_directory.get_or_init(|| identity.directory);
                peer.set_principal(operator());
                return Ok(response);
            }
            peer.node.get_or_init(|| identity.node);
            peer.set_principal(operator());
        }
        None => {}
    }

    Ok(response)
}
