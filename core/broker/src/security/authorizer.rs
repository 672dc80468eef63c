//! Authorization: every ACL check goes through [`RequestAuthorizer`]. `wellhead_auth::acl`
//! evaluates the ACLs, and `api::TABLE` lists the permissions of each API.
//!
//! A node that authenticates clients or has `authorizer.class.name` denies whatever no ACL allows.
//! Any other node does so while its cluster has an ACL, so that it is no way around the others. The
//! embedding program, other nodes and the holder of the cluster secret are exempt.

use crate::metadata::MetadataStore;
use crate::security::audit::{AuditLog, clip};
use crate::security::sasl_state::address;
use parking_lot::RecursiveRwLock;
use serde_json::json;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_auth::acl::{Acls, CLUSTER, Kind, Operation};
use wellhead_auth::{Principal, host};
use wellhead_base::ids::QUERY_PREFIX;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Peer;
use wellhead_state::image::MetadataImage;

/// An operation on a kind of resource.
pub type RequiredPermission = (Operation, Kind);

/// For checks outside `api::TABLE`.
pub(crate) const ANY_PERMISSION: &[RequiredPermission] = &[(Operation::All, Kind::Cluster)];

/// A principal type that no user can authenticate as.
const OPERATOR: &str = "Operator";

/// The principal of nodes and of the data directory's owner.
pub(crate) fn operator() -> Principal {
    Principal::of(OPERATOR, "node")
}
pub(crate) fn is_operator(principal: &Principal) -> bool {
    principal.kind() == OPERATOR
}

/// The equivalent of Kafka's `StandardAuthorizer`.
pub struct Authorizer {
    /// ACLs are enforced even while there are none.
    pub always: bool,
    pub(crate) audit: Arc<AuditLog>,
    super_users: HashSet<String>,
    allow_if_no_acl: bool,
}

impl Authorizer {
    pub(crate) fn read(
        always: bool,
        super_users: &str,
        allow_if_no_acl: bool,
        audit: AuditLog,
    ) -> Result<Authorizer> {
        let mut all = HashSet::new();
        for user in super_users.split(';').map(str::trim).filter(|u| !u.is_empty()) {
            let principal = Principal::parse(user).ok_or_else(|| {
                Error::invalid_arg(format!(
                    "Invalid value \"{user}\" for configuration property \"super.users\": expected \
                     User:NAME, with semicolons between them"
                ))
            })?;
            if principal.kind() != "User" {
                tracing::warn!("super.users: {user} matches no client; write User:NAME");
            }
            all.insert(user.to_owned());
        }
        Ok(Authorizer { always, audit: Arc::new(audit), super_users: all, allow_if_no_acl })
    }

    /// Costs one atomic load while ACLs are not enforced.
    pub(crate) fn for_peer(
        &self,
        metadata: &MetadataStore,
        peer: &Peer,
        needs: &'static [RequiredPermission],
    ) -> RequestAuthorizer {
        if self.enforces(metadata) {
            let mut authorizer =
                self.for_principal(metadata, peer.principal(), address(peer), needs);
            if let Some(terms) = peer.impersonation.get().filter(|i| !i.resource_prefix.is_empty())
                && let Some(subject) = authorizer.0.as_mut().and_then(Arc::get_mut)
            {
                subject.owned_prefix = Some(terms.resource_prefix.clone());
            }
            return authorizer;
        }
        RequestAuthorizer(None)
    }

    /// A client without an address is in this process.
    pub(crate) fn for_principal(
        &self,
        metadata: &MetadataStore,
        principal: Principal,
        from: Option<IpAddr>,
        permissions: &'static [RequiredPermission],
    ) -> RequestAuthorizer {
        let restricted = self.enforces(metadata) && !self.is_exempt(&principal);
        RequestAuthorizer(from.filter(|_| restricted).map(|from| {
            Arc::new(AclSubject {
                principal,
                host: host::text(from),
                owned_prefix: None,
                image: metadata.shared_image(),
                audit: self.audit.clone(),
                always: self.always,
                allow_if_no_acl: self.allow_if_no_acl,
                permissions,
            })
        }))
    }

    pub(crate) fn is_exempt(&self, principal: &Principal) -> bool {
        is_operator(principal) || self.super_users.contains(principal.as_str())
    }

    pub(crate) fn enforces(&self, metadata: &MetadataStore) -> bool {
        self.always || metadata.has_acls()
    }

    /// Whether the node has users or topics, but only the owner can use them.
    pub(crate) fn locks_everyone_out(&self, image: &MetadataImage) -> bool {
        let is_in_use = image.users().next().is_some() || image.topics().next().is_some();
        let has_grants =
            self.allow_if_no_acl || !self.super_users.is_empty() || !image.acls().is_empty();
        self.always && is_in_use && !has_grants
    }
}

/// Of the applications that stored queries can adopt.
const ADOPTED_PREFIX: &str = "wellhead-sql-";
const COMMIT_TOPIC_SUFFIX: &str = "-streams-commits";

/// Authorizes the operations of one request.
#[derive(Clone)]
pub struct RequestAuthorizer(Option<Arc<AclSubject>>);

struct AclSubject {
    principal: Principal,
    host: String,
    /// A stored query needs no ACL for its own topics, groups and transactional ids.
    owned_prefix: Option<String>,
    /// Not a snapshot: holding one would make every ACL change copy all ACLs.
    image: Arc<RecursiveRwLock<MetadataImage>>,
    audit: Arc<AuditLog>,
    always: bool,
    allow_if_no_acl: bool,
    /// The operations that the request's API declares.
    permissions: &'static [RequiredPermission],
}

impl RequestAuthorizer {
    pub(crate) fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Checks without logging: for filtering a list, or for one of several sufficient permissions.
    pub fn permits(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        let Some(client) = &self.0 else { return true };
        debug_assert!(
            client.permissions.contains(&(operation, kind)) || client.permissions == ANY_PERMISSION,
            "api::TABLE does not say that {} on {} is needed",
            operation.name(),
            kind.name()
        );
        client.permits(operation, kind, name)
    }

    /// Checks an operation that the client requested, and logs a denial.
    pub fn authorize(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        let allowed = self.permits(operation, kind, name);
        if !allowed && let Some(client) = &self.0 {
            client.log_denial(operation.name(), kind.name(), clip(name));
        }
        allowed
    }
    pub fn topic(&self, operation: Operation, name: &str) -> Result<(), Code> {
        self.authorize(operation, Kind::Topic, name)
            .then_some(())
            .ok_or(Code::TOPIC_AUTHORIZATION_FAILED)
    }
    /// A purpose keeps records for longer. A mere reader may declare one only if it may create
    /// topics, and so could keep a copy anyway.
    pub fn permits_purpose(&self, topic: &str, purpose: Purpose) -> bool {
        let on_topic = |operation| self.permits(operation, Kind::Topic, topic);
        let on_cluster = |operation| self.permits(operation, Kind::Cluster, CLUSTER);
        if purpose == Purpose::Managed {
            return on_cluster(Operation::Alter);
        }
        on_topic(Operation::Write)
            || on_topic(Operation::AlterConfigs)
            || on_topic(Operation::Read) && on_cluster(Operation::Create)
    }

    pub fn group(&self, operation: Operation, name: &str) -> Result<(), Code> {
        self.authorize(operation, Kind::Group, name)
            .then_some(())
            .ok_or(Code::GROUP_AUTHORIZATION_FAILED)
    }
    pub fn transactional_id(&self, operation: Operation, id: &str) -> Result<(), Code> {
        self.authorize(operation, Kind::TransactionalId, id)
            .then_some(())
            .ok_or(Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    }
    pub fn cluster(&self, operation: Operation) -> Result<(), Code> {
        let allowed = self.authorize(operation, Kind::Cluster, CLUSTER);
        allowed.then_some(()).ok_or(Code::CLUSTER_AUTHORIZATION_FAILED)
    }

    /// Whether the operation is allowed on at least one topic. Logs nothing.
    pub fn permits_any_topic(&self, operation: Operation) -> bool {
        let Some(c) = self.0.as_ref().filter(|c| c.owned_prefix.is_none()) else { return true };
        c.check(|acls| {
            acls.authorize_by_resource_type(
                &c.principal,
                &c.host,
                operation,
                Kind::Topic,
                c.allow_if_no_acl,
            )
        })
    }

    /// The allowed operations among `all`, a bit set. Logs nothing.
    pub fn operations(&self, kind: Kind, name: &str, all: i32) -> i32 {
        let Some(client) = &self.0 else { return all };
        let allowed =
            |o: &&Operation| all & 1 << (**o as i8) != 0 && client.permits(**o, kind, name);
        Operation::ALL.iter().filter(allowed).fold(0, |set, o| set | 1 << (*o as i8))
    }
}

impl AclSubject {
    fn check(&self, allowed: impl FnOnce(&Acls) -> bool) -> bool {
        let image = self.image.read();
        !self.always && image.acls().is_empty() || allowed(image.acls())
    }

    fn permits(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        if matches!(kind, Kind::Topic | Kind::Group | Kind::TransactionalId)
            && self.owned_prefix.as_ref().is_some_and(|prefix| name.starts_with(prefix))
        {
            return true;
        }
        // A stored query compares the commit records of its upstream queries, which hold no rows,
        // with the end offsets of their sources. Its owner sees neither.
        let is_commit_topic = || {
            (name.starts_with(QUERY_PREFIX) || name.starts_with(ADOPTED_PREFIX))
                && name.ends_with(COMMIT_TOPIC_SUFFIX)
        };
        if self.owned_prefix.as_ref().is_some_and(|prefix| prefix.starts_with(QUERY_PREFIX))
            && kind == Kind::Topic
            && (operation == Operation::Describe
                || operation == Operation::Read && is_commit_topic())
        {
            return true;
        }
        self.check(|acls| {
            acls.authorize(&self.principal, &self.host, operation, kind, name, self.allow_if_no_acl)
        })
    }

    fn log_denial(&self, operation: &str, kind: &str, name: &str) {
        let (principal, host) = (clip(self.principal.as_str()), &self.host);
        self.audit
            .warn(&format!("denied {operation} on {kind} {name:?} to {principal:?} from {host}"));
        self.audit.client_event("denied", || {
            json!({
                "principal": principal,
                "host": host,
                "operation": operation,
                "resource_type": kind,
                "resource": name,
            })
        });
    }
}
