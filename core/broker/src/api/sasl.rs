//! SaslHandshake and SaslAuthenticate: how users log in (`login`), and how nodes of a cluster know
//! each other (`contact::hello`). Where a listener asks for no logins its clients are answered as
//! Kafka's broker without SASL does it.

use super::request::{Body, RequestContext};
use crate::contact::hello::{self, MECHANISM, Me};
use crate::login::{self, AuthError, OWNER_MECHANISM, Step, session};
use crate::node::{Node, StaleMetadata};
use crate::security::Door;
use crate::security::logins::address;
use crate::security::rights::operator;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use wellhead_base::{Code, TopicId};
use wellhead_net::{Answer, Endpoint, Frame, Peer, Software};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

/// The listener by which this client came, if clients log in there.
fn door<'n>(node: &'n Node, peer: &Peer) -> Option<&'n Door> {
    let tcp = matches!(peer.local, Endpoint::Tcp(_));
    node.config.doors.get(peer.listener).filter(|d| tcp && d.sasl)
}

pub(super) fn handshake(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: SaslHandshakeRequest = body.decode(&context)?;
    let without = SaslHandshakeResponse {
        error_code: Code::ILLEGAL_SASL_STATE.get(),
        mechanisms: Vec::new(),
    };
    if request.mechanism != MECHANISM {
        let Some(door) = door(node, &context.peer) else { return Ok(context.answer(&without)) };
        // Only our own client authenticates as the owner; other clients get Kafka's error.
        let may_be_owner = request.mechanism == OWNER_MECHANISM.name()
            && context.peer.software.get() == Some(&Software::Wellhead);
        let known = may_be_owner || door.mechanisms.contains(&request.mechanism);
        let code = if known { Code::NO_ERROR } else { Code::UNSUPPORTED_SASL_MECHANISM };
        let answer = context.answer(&SaslHandshakeResponse {
            error_code: code.get(),
            mechanisms: door.mechanisms.clone(),
        });
        return Ok(match answer {
            Answer::Now(_) if known => {
                node.logins.begin(&context.peer, &request.mechanism, context.version() == 0);
                answer
            }
            Answer::Now(frame) => {
                let asked: String =
                    request.mechanism.chars().filter(|c| !c.is_control()).take(40).collect();
                Answer::Last(
                    frame,
                    format!(
                        "it wants to log in by {asked}, and sasl.enabled.mechanisms has {}",
                        door.mechanisms.join(", ")
                    )
                    .into(),
                )
            }
            other => other,
        });
    }
    let peer = context.peer.clone();
    Ok(context.alone(async move {
        match hello::nonce() {
            Ok(nonce) => {
                peer.nonce.get_or_init(|| nonce);
                SaslHandshakeResponse { error_code: 0, mechanisms: vec![MECHANISM.into()] }
            }
            Err(why) => {
                tracing::warn!(%peer, "a node cannot be let in: {why}");
                without
            }
        }
    }))
}

pub(super) fn authenticate(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: SaslAuthenticateRequest = body.decode(&context)?;
    let refused = |code: Code, why: String| SaslAuthenticateResponse {
        error_code: code.get(),
        error_message: Some(why),
        ..Default::default()
    };
    let (node, peer) = (node.clone(), context.peer.clone());
    if node.logins.under_way(&peer) {
        return Ok(Answer::Alone(Box::pin(async move {
            match log_in(&node, &peer, &request.auth_bytes).await {
                Ok((reply, session_lifetime_ms)) => context.answer(&SaslAuthenticateResponse {
                    error_message: None,
                    auth_bytes: reply.into(),
                    session_lifetime_ms,
                    ..Default::default()
                }),
                Err(AuthError::Rejected { message, reason }) => {
                    let response = refused(Code::SASL_AUTHENTICATION_FAILED, message);
                    last(context.answer(&response), Some(reason))
                }
                Err(AuthError::Stale) => Answer::Close(StaleMetadata::MESSAGE.into()),
            }
        })));
    }
    let proven = peer.node.get().is_some() || peer.guest.get().is_some();
    let Some(nonce) = peer.nonce.get().copied().filter(|_| !proven) else {
        let why = "This connection needs no authentication: the broker has no SASL, or it is done \
                   already.";
        return Ok(context.answer(&refused(Code::ILLEGAL_SASL_STATE, why.into())));
    };
    Ok(Answer::Alone(Box::pin(async move {
        match heard(&node, &peer, nonce, &request.auth_bytes).await {
            Ok(auth_bytes) => context.answer(&SaslAuthenticateResponse {
                error_message: None,
                auth_bytes,
                ..Default::default()
            }),
            // One try for each connection, and one line of the log.
            Err(why) => last(
                context.answer(&refused(Code::SASL_AUTHENTICATION_FAILED, why.clone())),
                Some(format!("it was not let in as a node: {why}")),
            ),
        }
    })))
}

/// After a failure the connection ends.
fn last(answer: Answer, why: Option<String>) -> Answer {
    match (answer, why) {
        (Answer::Now(frame), Some(why)) => Answer::Last(frame, why.into()),
        (answer, _) => answer,
    }
}

/// The words of a login that come without a request around them.
pub(super) fn raw(node: &Arc<Node>, peer: &Arc<Peer>, words: BytesMut) -> Answer {
    let (node, peer) = (node.clone(), peer.clone());
    Answer::Alone(Box::pin(async move {
        match log_in(&node, &peer, &words).await {
            Ok((say, _)) => Answer::Now(Frame::from(say)),
            Err(AuthError::Rejected { reason, .. }) => Answer::Close(reason.into()),
            Err(AuthError::Stale) => Answer::Close(StaleMetadata::MESSAGE.into()),
        }
    }))
}

/// Returns the reply to a user's SASL message, and the session lifetime in milliseconds.
async fn log_in(
    node: &Arc<Node>,
    peer: &Arc<Peer>,
    message: &[u8],
) -> Result<(Vec<u8>, i64), AuthError> {
    let door = door(node, peer).expect("an exchange begins only on a SASL listener");
    let mut result = login::step(node, door, peer, message).await.and_then(|step| {
        let Step { reply, identity } = step;
        Ok((reply, identity.map_or(Ok(0), |identity| session::start(node, door, peer, identity))?))
    });
    if let Err(AuthError::Rejected { reason, .. }) = &mut result {
        login::failed(node, address(peer), reason).await;
        reason.insert_str(0, "authentication failed: ");
    }
    result
}

/// What to say to a node's words. Err: why it is not let in.
async fn heard(
    node: &Arc<Node>,
    peer: &Peer,
    nonce: [u8; 32],
    words: &[u8],
) -> Result<Bytes, String> {
    let me = Me::of(node).await.map_err(|e| {
        tracing::warn!(%peer, "a node cannot be authenticated: {e}");
        "the node there cannot read its cluster.secret; its log says why"
    })?;
    if let Some(other) = hello::claimed_membership(words).filter(|c| c != node.dirs.cluster_id()) {
        node.called_by_other_cluster(&format!("a node of cluster {other} at {}", peer.host()));
    }
    let me = me.ok_or(hello::NO_SECRET)?;
    let (answer, who) = hello::answer(&me, nonce, words)?;
    match who {
        Some(who) if who.node < 0 => {
            peer.guest.get_or_init(|| TopicId::ZERO);
            peer.is(operator());
        }
        Some(who) => {
            if let Some(cluster) = node.cluster()
                && let Err(why) = hello::acquainted(cluster, who)
            {
                // Only the controller is sure of the members: see `Node::has_unknown_directory`.
                if cluster.quorum.followed() {
                    return Err(why);
                }
                peer.guest.get_or_init(|| who.directory);
                peer.is(operator());
                return Ok(answer);
            }
            peer.node.get_or_init(|| who.node);
            peer.is(operator());
        }
        None => {}
    }
    Ok(answer)
}
