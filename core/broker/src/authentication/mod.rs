//! Authenticates users with SASL, mTLS or HTTP credentials. The mechanisms are in `wellhead_auth`.
//!
//! A client gets the same message for every kind of bad credential; the log has the reason.

mod exchange;
pub(crate) mod gate;
pub(crate) mod http_request;
pub mod owner;
pub(crate) mod session;
pub(crate) mod tokens;

pub(crate) use exchange::{OWNER_MECHANISM, SaslStep, step};

use crate::inter_broker::handshake::NodeCredentials;
use crate::metadata::revocation::StoredCredential;
use crate::node::{Node, StaleMetadata};
use crate::security::ListenerSecurity;
use crate::security::audit::clip;
use crate::security::authorizer::operator;
use owner::OWNER;
use serde_json::json;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wellhead_auth::scram::{Credential, Mechanism};
use wellhead_auth::{Principal, Secret, constant_time_eq, host, plain};

/// The result of a successful authentication.
pub(crate) struct Identity {
    pub principal: Principal,
    mechanism: &'static str,
    /// When the credential expires, by the wall clock.
    expires_ms: Option<i64>,
    stored: Option<StoredCredential>,
}

impl Identity {
    fn new(principal: Principal, mechanism: &'static str) -> Identity {
        Identity { principal, mechanism, expires_ms: None, stored: None }
    }
}

pub(crate) enum AuthError {
    /// `message` is for the client, `reason` for the log.
    Rejected { message: String, reason: String },
    /// Must not be reported as a failed authentication, which Java clients treat as fatal.
    Stale,
}

impl AuthError {
    /// With Kafka's message.
    fn invalid(mechanism: &str, reason: impl Into<String>) -> AuthError {
        let message = match mechanism {
            "PLAIN" => "Authentication failed: Invalid username or password".to_owned(),
            _ => format!(
                "Authentication failed during authentication due to invalid credentials with SASL \
                 mechanism {mechanism}"
            ),
        };
        AuthError::Rejected { message, reason: reason.into() }
    }

    /// For a reason that the client may know.
    fn explained(reason: String) -> AuthError {
        AuthError::Rejected { message: reason.clone(), reason }
    }
}

impl From<StaleMetadata> for AuthError {
    fn from(_: StaleMetadata) -> AuthError {
        AuthError::Stale
    }
}

/// Records a failed authentication, and delays its response.
pub(crate) async fn failed(node: &Node, from: Option<IpAddr>, reason: &str) {
    record_failure(node, from, reason);
    let first = node.config.millis("connection.failed.authentication.delay.ms");
    tokio::time::sleep(node.sasl_exchanges.delay(from, first, node.clock.mono_ms())).await;
}

fn record_failure(node: &Node, from: Option<IpAddr>, reason: &str) {
    node.meters.failed_authentications.fetch_add(1, Ordering::Relaxed);
    let fields = || json!({ "host": from.map(host::text), "reason": clip(reason) });
    node.config.authorizer.audit.client_event("authentication_failed", fields);
}

fn record_success(node: &Node, from: Option<IpAddr>, identity: &Identity) {
    node.sasl_exchanges.succeeded(from);
    node.config.authorizer.audit.client_event("authenticated", || {
        json!({
            "principal": clip(identity.principal.as_str()),
            "host": from.map(host::text),
            "mechanism": identity.mechanism,
        })
    });
}

/// The key for the decoy credentials of unknown users; the same on all nodes of a cluster.
async fn decoy_key(node: &Arc<Node>) -> [u8; 32] {
    match NodeCredentials::of(node).await {
        Ok(Some(me)) => me.secret.key("nobody"),
        _ => node.sasl_exchanges.secret,
    }
}

/// None if the directory has no secret yet.
async fn owner_password(node: &Arc<Node>) -> Option<String> {
    NodeCredentials::of(node).await.ok()?.map(|me| owner::password(&me.secret))
}

/// Checks a password against the owner's, these listeners' JAAS users and the SCRAM users.
async fn by_password(
    node: &Arc<Node>,
    listener_security: &[ListenerSecurity],
    given: plain::PlainCredentials,
) -> Result<Identity, AuthError> {
    let plain::PlainCredentials { user, password } = given;
    let rejected =
        |reason| Err(AuthError::invalid("PLAIN", format!("user {:?}: {reason}", clip(&user))));
    let matches = |known: &str| constant_time_eq(known.as_bytes(), password.0.as_bytes());
    if user == OWNER {
        return match owner_password(node).await {
            Some(known) if matches(&known) => Ok(Identity::new(operator(), "PLAIN")),
            _ => rejected("the password is wrong"),
        };
    }
    let identity = Identity::new(Principal::user(&user), "PLAIN");
    let configured: Vec<_> =
        listener_security.iter().filter_map(|security| security.plain_users.get(&user)).collect();
    if configured.iter().any(|known| matches(&known.0)) {
        return Ok(identity);
    }
    node.catch_up().await?;
    let lookup = |m| Some((m, node.metadata.image().credential(m, &user)?.clone()));
    let stored = Mechanism::ALL.into_iter().rev().find_map(lookup);
    let exists = stored.is_some() || !configured.is_empty();
    // An unknown user takes as long as a wrong password.
    let decoy = Credential::decoy(Mechanism::Sha512, &user, &decoy_key(node).await);
    let (mechanism, credential) = stored.unwrap_or((Mechanism::Sha512, decoy));
    let verify = move || credential.verify_password(mechanism, &password.0).then_some(credential);
    let Ok(Some(credential)) = node.spawn_blocking(verify).await else {
        return rejected(if exists { "the password is wrong" } else { "there is no such user" });
    };
    let stored = Some(StoredCredential::Password { user, mechanism, credential });
    Ok(Identity { stored, ..identity })
}

/// Checks an OAuth token. The error is for the log.
async fn by_bearer_token(
    node: &Node,
    security: &ListenerSecurity,
    token: &Secret,
) -> Result<Identity, String> {
    let provider = security.bearer.as_ref().ok_or("OAUTHBEARER is not enabled")?;
    let now_s = node.clock.wall_ms() / 1000;
    let claims = provider.verify(token, now_s).await?;
    // A token that only the clock skew admits lasts for the rest of the skew.
    let grace_s = if claims.expires_s > now_s { 0 } else { security.clock_skew_s };
    let expires_ms = Some(claims.expires_s.saturating_add(grace_s).saturating_mul(1000));
    Ok(Identity { expires_ms, ..Identity::new(Principal::user(&claims.subject), "OAUTHBEARER") })
}

/// Maps the subject of a verified client certificate to a user.
fn by_certificate(security: &ListenerSecurity, subject: &str) -> Result<Identity, String> {
    let user = security.rules.apply(subject).ok_or_else(|| {
        format!(
            "no rule in ssl.principal.mapping.rules matches the certificate subject {:?}; end the \
             rules with DEFAULT to accept every subject",
            clip(subject)
        )
    })?;
    Ok(Identity::new(Principal::user(&user), "SSL"))
}
