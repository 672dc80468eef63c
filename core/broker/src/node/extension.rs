//! What request handlers know of the node's extension. `crate::extension` is its public side.

use crate::security::authorizer::operator;
use crate::security::sasl_state::address;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use tokio::sync::Semaphore;
use wellhead_auth::Principal;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Peer;

/// An installed extension.
pub(crate) struct ExtensionHandle {
    pub hooks: Box<dyn Hooks>,
    /// Bounds the threads that clients' requests occupy.
    pub client_requests: Arc<Semaphore>,
}

/// The dyn-compatible part of `Extension`.
pub(crate) trait Hooks: Send + Sync {
    fn handle(&self, caller: &Caller, body: &[u8]) -> Result<Vec<u8>>;
    fn metadata_changed(&self);
    fn disown_deleted_users(&self) -> Result<()>;
    fn stop(&self);
    fn metrics(&self) -> Vec<Metric>;
    fn unread(&self, offsets: &mut FirstUnread) -> Result<()>;
}

/// The first offset that a stored query or sink has yet to read, by topic and partition.
pub type FirstUnread = BTreeMap<String, BTreeMap<i32, i64>>;

/// The sender of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    Client(Identity),
    /// The extension on this node of the cluster.
    Node(i32),
}

/// An authenticated client. The catalog stores its serialized form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    principal: String,
    /// The address that ACLs are matched against.
    pub(crate) host: IpAddr,
    pub(crate) credential: CredentialKind,
}

/// What the client authenticated with, as far as the brokers can revoke it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CredentialKind {
    Password,
    DelegationToken,
    Other,
}

/// A principal type that no client can authenticate as.
const DELETED: &str = "Deleted";

impl Identity {
    /// The nodes' own identity, which has all rights.
    pub fn node() -> Identity {
        let (principal, host) = (operator().to_string(), Ipv4Addr::LOCALHOST.into());
        Identity { principal, host, credential: CredentialKind::Other }
    }

    /// For example `User:ann`.
    pub fn principal(&self) -> &str {
        &self.principal
    }

    pub fn is_anonymous(&self) -> bool {
        self.to_principal() == Principal::anonymous()
    }

    /// What remains of a deleted user. It differs from every later user of that name.
    pub fn tombstone(&self) -> Identity {
        let principal = Principal::of(DELETED, self.to_principal().name()).to_string();
        Identity { principal, ..self.clone() }
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.to_principal().kind() == DELETED
    }

    pub(crate) fn of(peer: &Peer) -> Identity {
        let mechanism = match peer.impersonation.get() {
            Some(terms) => terms.needs_password.then_some("SCRAM"),
            None => peer.mechanism.get().copied(),
        };
        Identity::authenticated(&peer.principal(), mechanism, address(peer))
    }

    pub(crate) fn authenticated(
        principal: &Principal,
        mechanism: Option<&str>,
        from: Option<IpAddr>,
    ) -> Identity {
        let credential = match mechanism {
            _ if *principal == operator() => CredentialKind::Other,
            _ if principal.token_authenticated => CredentialKind::DelegationToken,
            Some(m) if m == "PLAIN" || m.starts_with("SCRAM") => CredentialKind::Password,
            _ => CredentialKind::Other,
        };
        let host = from.unwrap_or(Ipv4Addr::LOCALHOST.into());
        Identity { principal: principal.to_string(), host, credential }
    }

    pub(crate) fn to_principal(&self) -> Principal {
        Principal::parse(&self.principal).unwrap_or_else(Principal::anonymous)
    }
}

/// A metric family for `/metrics`.
#[derive(Debug, Clone)]
pub struct Metric {
    /// Without `wellhead_` and `_total`.
    pub name: &'static str,
    pub help: &'static str,
    /// Otherwise it is a gauge.
    pub counter: bool,
    /// Labels and value.
    pub samples: Vec<(Vec<(&'static str, String)>, f64)>,
}

pub(crate) fn no_extension() -> Error {
    let reason = "this node was built without stored queries (the feature `pipelines`)";
    Error::new(Code::UNSUPPORTED_VERSION, reason)
}
