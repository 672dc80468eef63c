//! The server's side of a SASL exchange, one client message at a time.

use super::owner::OWNER;
use super::{AuthError, Identity, by_bearer_token, by_password, decoy_key, owner_password, tokens};
use crate::metadata::revocation::StoredCredential;
use crate::node::Node;
use crate::security::ListenerSecurity;
use crate::security::audit::clip;
use crate::security::authorizer::operator;
use crate::security::sasl_state::SaslState;
use std::sync::Arc;
use wellhead_auth::scram::{self, Credential, Mechanism};
use wellhead_auth::{Principal, bearer, plain};
use wellhead_net::Peer;

/// The data directory's owner may use this mechanism even where it is not enabled.
pub(crate) const OWNER_MECHANISM: Mechanism = Mechanism::Sha512;

/// The server's next message, and the client's identity if the exchange is complete.
pub(crate) struct SaslStep {
    pub reply: Vec<u8>,
    pub identity: Option<Identity>,
}

pub(crate) async fn step(
    node: &Arc<Node>,
    security: &ListenerSecurity,
    peer: &Peer,
    message: &[u8],
) -> Result<SaslStep, AuthError> {
    let (mechanism, raw) = match node.sasl_exchanges.take(peer) {
        None => return Err(AuthError::invalid("SASL", "there was no SaslHandshake")),
        Some(SaslState::Rejected(reason)) => return Err(AuthError::invalid("OAUTHBEARER", reason)),
        Some(SaslState::Scram { server, .. }) => return scram_final(node, &server, message),
        Some(SaslState::Chosen { mechanism, raw }) => (mechanism, raw),
    };
    let complete = |identity| SaslStep { reply: Vec::new(), identity: Some(identity) };
    let (next, reply) = if let Some(mechanism) = Mechanism::from_name(&mechanism) {
        let first = scram::ClientFirst::read(message)
            .map_err(|reason| AuthError::invalid(mechanism.name(), reason))?;
        let (server, reply) = scram_first(node, security, mechanism, first).await?;
        (SaslState::Scram { server: Box::new(server), raw }, reply)
    } else if mechanism == "PLAIN" {
        let given = plain::read(message).map_err(|reason| AuthError::invalid("PLAIN", reason))?;
        return by_password(node, std::slice::from_ref(security), given).await.map(complete);
    } else {
        let verified = async { by_bearer_token(node, security, &bearer::read(message)?).await };
        match verified.await {
            Ok(identity) => return Ok(complete(identity)),
            Err(reason) => (SaslState::Rejected(reason), bearer::INVALID_TOKEN_CHALLENGE.to_vec()),
        }
    };
    node.sasl_exchanges.resume(peer, next);
    Ok(SaslStep { reply, identity: None })
}

pub(super) async fn scram_first(
    node: &Arc<Node>,
    security: &ListenerSecurity,
    mechanism: Mechanism,
    first: scram::ClientFirst,
) -> Result<(scram::Server, Vec<u8>), AuthError> {
    let name = mechanism.name();
    let is_owner = first.user == OWNER && !first.by_token;
    if !is_owner {
        if !security.mechanisms.iter().any(|enabled| enabled == name) {
            let enabled = security.mechanisms.join(", ");
            let reason = format!("{name} is not enabled; sasl.enabled.mechanisms has {enabled}");
            return Err(AuthError::explained(reason));
        }
        node.catch_up().await?;
    }
    // Tokens and users have separate decoys, as they have separate credentials.
    let decoy_name = format!("{}{}", if first.by_token { "token " } else { "" }, first.user);
    let decoy = Credential::decoy(mechanism, &decoy_name, &decoy_key(node).await);
    let credential = if is_owner {
        derive(node, mechanism, owner_password(node).await, decoy.salt.clone()).await
    } else if first.by_token {
        derive(node, mechanism, tokens::password(node, &first.user).await, decoy.salt.clone()).await
    } else {
        node.metadata.image().credential(mechanism, &first.user).cloned()
    };
    let mut random = [0; 24];
    getrandom::fill(&mut random)
        .map_err(|e| AuthError::invalid(name, format!("cannot generate a nonce: {e}")))?;
    Ok(scram::Server::begin(mechanism, first, credential.unwrap_or(decoy), &random))
}

/// The credential for a password that the node computes instead of storing it.
async fn derive(
    node: &Node,
    mechanism: Mechanism,
    password: Option<String>,
    salt: Vec<u8>,
) -> Option<Credential> {
    let password = password?;
    let hash =
        move || Credential::from_password(mechanism, &password, &salt, scram::ITERATIONS_MIN);
    node.spawn_blocking(hash).await.ok()
}

pub(super) fn scram_final(
    node: &Node,
    server: &scram::Server,
    message: &[u8],
) -> Result<SaslStep, AuthError> {
    let (mechanism, user) = (server.mechanism(), server.user());
    let rejected = |reason: &str| {
        let kind = if server.by_token() { "delegation token" } else { "user" };
        AuthError::invalid(mechanism.name(), format!("{kind} {:?}: {reason}", clip(user)))
    };
    let identity = if server.by_token() {
        let identity = tokens::identity(node, mechanism, user);
        identity.ok_or("the token is unknown, expired or revoked")
    } else if user == OWNER {
        Ok(Identity::new(operator(), mechanism.name()))
    } else if node.metadata.image().credential(mechanism, user).is_some() {
        let credential = server.credential().clone();
        let stored = Some(StoredCredential::Password { user: user.into(), mechanism, credential });
        Ok(Identity { stored, ..Identity::new(Principal::user(user), mechanism.name()) })
    } else {
        Err("there is no such user, or not with this mechanism")
    };
    // The proof is checked in every case, so that an unknown user takes as long.
    match (identity, server.finish(message)) {
        (Ok(identity), Ok(reply)) => Ok(SaslStep { reply, identity: Some(identity) }),
        (Ok(_), Err(reason)) if server.by_token() => {
            Err(rejected(&format!("{reason}, or the token was issued with another secret key")))
        }
        (Err(reason), _) | (_, Err(reason)) => Err(rejected(reason)),
    }
}
