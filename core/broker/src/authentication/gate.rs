//! Authenticates a client of PostgreSQL's protocol with the broker's credentials: SCRAM-SHA-256 or
//! a client certificate.

use super::exchange::{scram_final, scram_first};
use super::{AuthError, Identity, by_certificate, failed, record_success};
use crate::network::listeners::SecurityProtocol;
use crate::node::{Node, StaleMetadata, extension};
use crate::security::ListenerSecurity;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use wellhead_auth::scram::{self, Mechanism};
use wellhead_auth::{Principal, host};
use wellhead_net::stream::Stream;
use wellhead_net::tls;

pub(crate) const MECHANISM: Mechanism = Mechanism::Sha256;

/// The checks that one connection must pass.
pub struct Gate {
    node: Weak<Node>,
    protocol: SecurityProtocol,
    from: IpAddr,
    /// That of the client's verified certificate.
    subject: Option<String>,
}

/// An exchange that awaits the client's proof.
pub struct ScramExchange(scram::Server);

/// Each has the message for the client.
pub enum Denial {
    Credentials(String),
    /// The client may try again.
    Unavailable(String),
}

impl Gate {
    pub(crate) fn new(node: Weak<Node>, protocol: SecurityProtocol, from: IpAddr) -> Gate {
        Gate { node, protocol, from: from.to_canonical(), subject: None }
    }

    pub fn requires_tls(&self) -> bool {
        self.protocol.tls
    }

    pub fn requires_password(&self) -> bool {
        self.protocol.sasl
    }

    /// Uses the certificate of the first TLS listener. The error is for the log.
    pub async fn accept_tls(&mut self, stream: Stream) -> Result<Stream, String> {
        let node = self.node.upgrade().ok_or("the broker is closed")?;
        let certificate = node.config.listener_security.iter().find_map(ListenerSecurity::tls);
        let certificate = certificate.ok_or("there is no certificate")?;
        drop(node);
        let stream = tls::accept(&certificate, stream).await;
        stream.map(|(stream, subject)| {
            self.subject = subject;
            stream
        })
    }

    /// The user of the client's certificate, or else the anonymous one.
    pub async fn admit_without_password(&self) -> Result<extension::Identity, Denial> {
        assert!(!self.requires_password(), "the caller must run SCRAM");
        let node = self.node()?;
        let security = node.config.listener_security.iter().find(|s| s.tls().is_some());
        let identity = match security.zip(self.subject.as_deref()) {
            Some((security, subject)) => {
                by_certificate(security, subject).map(Some).map_err(AuthError::explained)
            }
            None => Ok(None),
        };
        self.admit(&node, identity).await
    }

    /// Takes the `client-first-message`, and returns the server's.
    pub async fn begin_scram(
        &self,
        user: &str,
        message: &[u8],
    ) -> Result<(ScramExchange, Vec<u8>), Denial> {
        let node = self.node()?;
        let listeners = node.config.listener_security.iter().filter(|security| security.sasl);
        let has_scram = |s: &&ListenerSecurity| s.mechanisms.iter().any(|m| m == MECHANISM.name());
        let security = listeners.max_by_key(has_scram).expect("a Kafka listener has SASL");
        let begun = match scram::ClientFirst::read_for(user, message) {
            Ok(first) => scram_first(&node, security, MECHANISM, first).await,
            Err(reason) => Err(AuthError::invalid(MECHANISM.name(), reason)),
        };
        match begun {
            Ok((server, reply)) => Ok((ScramExchange(server), reply)),
            Err(error) => Err(self.deny(&node, error).await),
        }
    }

    /// Takes the `client-final-message`, and returns the server's.
    pub async fn finish_scram(
        &self,
        exchange: ScramExchange,
        message: &[u8],
    ) -> Result<(extension::Identity, Vec<u8>), Denial> {
        let node = self.node()?;
        match scram_final(&node, &exchange.0, message) {
            Ok(step) => {
                let identity = step.identity.expect("the exchange is complete");
                Ok((self.admit(&node, Ok(Some(identity))).await?, step.reply))
            }
            Err(error) => Err(self.deny(&node, error).await),
        }
    }

    async fn admit(
        &self,
        node: &Node,
        identity: Result<Option<Identity>, AuthError>,
    ) -> Result<extension::Identity, Denial> {
        let from = Some(self.from);
        let (principal, mechanism) = match identity {
            Ok(Some(identity)) => {
                record_success(node, from, &identity);
                (identity.principal, Some(identity.mechanism))
            }
            Ok(None) => (Principal::anonymous(), None),
            Err(error) => return Err(self.deny(node, error).await),
        };
        Ok(extension::Identity::authenticated(&principal, mechanism, from))
    }

    async fn deny(&self, node: &Node, error: AuthError) -> Denial {
        let AuthError::Rejected { message, reason } = error else {
            return Denial::Unavailable(StaleMetadata::MESSAGE.to_owned());
        };
        let host = host::text(self.from);
        let audit = &node.config.authorizer.audit;
        audit.warn(&format!("PostgreSQL authentication from {host} failed: {reason}"));
        failed(node, Some(self.from), &reason).await;
        Denial::Credentials(message)
    }

    fn node(&self) -> Result<Arc<Node>, Denial> {
        self.node.upgrade().ok_or_else(|| Denial::Unavailable("the broker is closed".to_owned()))
    }
}
