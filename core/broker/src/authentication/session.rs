//! Binds an identity to a connection for as long as its credential is valid (KIP-368).

use super::{AuthError, Identity, by_certificate, record_failure, record_success};
use crate::node::Node;
use crate::security::ListenerSecurity;
use crate::security::sasl_state::address;
use std::sync::Arc;
use wellhead_net::Peer;

const CLOSE_INVALID: &str = "wellhead.auth.close.invalid.sessions";
/// Clients convert the lifetime to nanoseconds, which overflows for a token that "never" expires.
const LIFETIME_MAX_MS: i64 = 10 * 365 * 24 * 3_600_000;

/// Starts or renews a SASL session. Returns its lifetime in milliseconds, or 0 if it has no end.
pub(crate) fn start(
    node: &Node,
    security: &ListenerSecurity,
    peer: &Arc<Peer>,
    mut identity: Identity,
) -> Result<i64, AuthError> {
    let (old, new) = (peer.principal(), &identity.principal);
    if !peer.is_unauthenticated() && old != *new {
        let reason =
            format!("Cannot change principals during re-authentication from {old} to {new}");
        return Err(AuthError::explained(reason));
    }
    let close_invalid = node.config.bool(CLOSE_INVALID);
    if let Some(used) = identity.stored.take().filter(|_| close_invalid) {
        if !node.metadata.revocation.watch(&node.metadata.image(), peer, used) {
            let reason = "the credential changed during authentication";
            return Err(AuthError::invalid(identity.mechanism, reason));
        }
    } else {
        node.metadata.revocation.forget(peer);
    }
    let reauth_ms = Some(security.reauth_ms).filter(|ms| *ms > 0);
    let expires_ms = identity.expires_ms.filter(|_| close_invalid || reauth_ms.is_some());
    let lifetime_ms =
        expires_ms.map(|at| remaining_ms(node, at)).into_iter().chain(reauth_ms).min();
    bind(node, peer, identity, lifetime_ms);
    Ok(lifetime_ms.unwrap_or(0))
}

/// Starts the session of a client with a verified certificate, or closes its connection.
pub(crate) fn start_with_certificate(
    node: &Node,
    security: &ListenerSecurity,
    peer: &Peer,
    subject: &str,
) {
    match by_certificate(security, subject) {
        Ok(identity) => {
            let expires_s = peer.certificate_expires_s.filter(|_| node.config.bool(CLOSE_INVALID));
            bind(
                node,
                peer,
                identity,
                expires_s.map(|at| remaining_ms(node, at.saturating_mul(1000))),
            );
        }
        Err(reason) => {
            record_failure(node, address(peer), &reason);
            peer.close(reason);
        }
    }
}

/// Never 0, which clients read as "no end".
fn remaining_ms(node: &Node, expires_ms: i64) -> i64 {
    expires_ms.saturating_sub(node.clock.wall_ms()).clamp(1, LIFETIME_MAX_MS)
}

fn bind(node: &Node, peer: &Peer, identity: Identity, lifetime_ms: Option<i64>) {
    tracing::debug!(%peer, principal = identity.principal.as_str(), "authenticated");
    record_success(node, address(peer), &identity);
    peer.set_session_expiry(
        lifetime_ms.map_or(i64::MAX, |ms| node.clock.mono_ms().saturating_add(ms)),
    );
    peer.mechanism.get_or_init(|| identity.mechanism);
    peer.set_principal(identity.principal);
}
