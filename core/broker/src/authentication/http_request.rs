//! Authenticates HTTP requests with the broker's credentials: a password (Basic), an OAuth token
//! (Bearer) or a client certificate.

use super::owner::OWNER;
use super::{
    AuthError, Identity, by_bearer_token, by_certificate, by_password, failed, record_success,
};
use crate::network::listeners::Listener;
use crate::node::Node;
use crate::security::ListenerSecurity;
use crate::security::authorizer::{ANY_PERMISSION, RequestAuthorizer};
use hyper::Request;
use hyper::header::{AUTHORIZATION, HeaderMap, WWW_AUTHENTICATE};
use std::sync::Arc;

use wellhead_auth::{Principal, Secret, basic, host};
use wellhead_net::http::server::{HttpPeer, TlsProvider};

impl Node {
    /// HTTPS uses the certificate of the first TLS listener. None for plain HTTP.
    pub(crate) fn certificate_of(self: &Arc<Self>, listener: &Listener) -> Option<TlsProvider> {
        let node = self.clone();
        listener.protocol.tls.then(|| -> TlsProvider {
            Box::new(move || node.config.listener_security.iter().find_map(ListenerSecurity::tls))
        })
    }
}

/// Returns the client's principal and authorizer. Unless credentials are `required`, a request
/// without any is anonymous.
pub(crate) async fn authenticate<B>(
    node: &Arc<Node>,
    request: &Request<B>,
    required: bool,
) -> Result<(Principal, RequestAuthorizer), AuthError> {
    let client = request.extensions().get::<HttpPeer>();
    let (from, subject) = (client.map(|c| c.address), client.and_then(|c| c.subject.as_deref()));
    let header = request.headers().get(AUTHORIZATION).map(|h| h.to_str().unwrap_or_default());
    // Without SASL only the owner has a password. Other credentials may be meant for a proxy.
    let header = header.filter(|h| required || basic::read(h).is_some_and(|b| b.user == OWNER));
    let authorizer = &node.config.authorizer;
    let principal = match identify(node, header, subject).await {
        Ok(Some(identity)) => {
            record_success(node, from, &identity);
            identity.principal
        }
        // Not a failed attempt: many clients send credentials only after a challenge.
        Ok(None) if required => return Err(no_credentials()),
        Ok(None) => Principal::anonymous(),
        Err(error) => {
            if let AuthError::Rejected { reason, .. } = &error {
                let host = from.map_or_default(host::text);
                authorizer.audit.warn(&format!("HTTP authentication from {host} failed: {reason}"));
                failed(node, from, reason).await;
            }
            return Err(error);
        }
    };
    if !authorizer.is_exempt(&principal) {
        node.catch_up().await?;
    }
    Ok((
        principal.clone(),
        authorizer.for_principal(&node.metadata, principal, from, ANY_PERMISSION),
    ))
}

/// Adds the challenges of a 401 response.
pub(crate) fn challenge(node: &Node, realm: &str, headers: &mut HeaderMap) {
    let mut schemes = vec![format!("Basic realm=\"{realm}\", charset=\"UTF-8\"")];
    if node.config.listener_security.iter().any(|security| security.bearer.is_some()) {
        schemes.push(format!("Bearer realm=\"{realm}\""));
    }
    headers.extend(schemes.iter().filter_map(|s| Some((WWW_AUTHENTICATE, s.parse().ok()?))));
}

async fn identify(
    node: &Arc<Node>,
    header: Option<&str>,
    subject: Option<&str>,
) -> Result<Option<Identity>, AuthError> {
    let listener_security = &node.config.listener_security;
    let Some(header) = header else {
        // This listener's truststore verified the certificate. With SASL it identifies no user.
        let security = listener_security
            .iter()
            .find(|security| security.tls().is_some())
            .filter(|security| !security.sasl);
        let identity =
            security.zip(subject).map(|(security, subject)| by_certificate(security, subject));
        return identity.transpose().map_err(AuthError::explained);
    };
    if let Some(given) = basic::read(header) {
        return by_password(node, listener_security, given).await.map(Some);
    }
    let token = match header.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
            Secret(token.trim().into())
        }
        _ => return Err(no_credentials()),
    };
    let mut reason = "OAUTHBEARER is not enabled".to_owned();
    for security in listener_security.iter().filter(|security| security.bearer.is_some()) {
        match by_bearer_token(node, security, &token).await {
            Ok(identity) => return Ok(Some(identity)),
            Err(why) => reason = why,
        }
    }
    Err(AuthError::Rejected {
        message: "Authentication failed: Invalid bearer token".into(),
        reason,
    })
}

fn no_credentials() -> AuthError {
    let reason = "authenticate with a broker user's password (Basic) or an OAuth token (Bearer)";
    AuthError::explained(reason.into())
}
