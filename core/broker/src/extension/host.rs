//! The node's services for its extension.

use super::impersonation::ClientAccess;
use crate::authentication::gate;
use crate::cluster::join::block_on;
use crate::inter_broker::links::{LinkError, RpcKind};
use crate::inter_broker::result::decode_result;
use crate::node::extension::{Caller, CredentialKind, Identity, no_extension};
use crate::node::{Node, StaleMetadata};
use crate::security::authorizer::{ANY_PERMISSION, RequestAuthorizer};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_auth::Principal;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::props::purpose::{self, Purpose};
use wellhead_base::{Code, Error, Result};
use wellhead_state::image::is_internal;

const DIRECTORY: &str = "stored-queries";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AclState {
    /// Anonymous clients have full access: the node is not secured, or they are super users.
    Disabled,
    /// ACLs are enforced, but none exists.
    Empty,
    InUse,
}

/// A weak handle to the node. Its methods may block, so async tasks must not call them.
#[derive(Clone)]
pub struct Host {
    node: Weak<Node>,
    node_id: i32,
    directory: PathBuf,
    connections: Arc<[(String, String)]>,
}

impl Host {
    pub(super) fn new(node: &Arc<Node>) -> Host {
        Host {
            node: Arc::downgrade(node),
            node_id: node.node_id(),
            directory: node.dirs.metadata().0.path().join(DIRECTORY),
            connections: node.config.connections.as_slice().into(),
        }
    }

    pub fn node_id(&self) -> i32 {
        self.node_id
    }

    /// Whether the node belongs to a cluster.
    pub fn is_member(&self) -> bool {
        self.node().is_ok_and(|node| node.member())
    }

    /// Fails during a rolling upgrade, in which this node must neither run nor store a query.
    pub fn check_sql_enabled(&self) -> Result<()> {
        self.node()?.metadata.image().check_sql_enabled()
    }

    /// Whether this node's metadata has the topic.
    pub fn has_topic(&self, name: &str) -> bool {
        self.node().is_ok_and(|node| node.metadata.image().topic(name).is_some())
    }

    pub fn topic_names(&self, is_wanted: &dyn Fn(&str) -> bool) -> Vec<Arc<str>> {
        let Ok(node) = self.node() else { return Vec::new() };
        let image = node.metadata.image();
        image.topics().map(|topic| &topic.name).filter(|name| is_wanted(name)).cloned().collect()
    }

    /// The topics that have this name if case is ignored.
    pub fn topics_named(&self, name: &str) -> Vec<Arc<str>> {
        let name = name.to_lowercase();
        self.topic_names(&|topic| topic.eq_ignore_ascii_case(&name))
    }

    pub fn topics_with_prefix(&self, prefix: &str) -> Vec<Arc<str>> {
        self.topic_names(&|topic| topic.starts_with(prefix))
    }

    /// The nodes that are neither fenced nor shutting down.
    pub fn live_nodes(&self) -> Vec<i32> {
        let Ok(node) = self.node() else { return Vec::new() };
        if !node.member() {
            return vec![self.node_id];
        }
        node.metadata.image().nodes().filter(|b| b.active()).map(|b| b.id).collect()
    }

    /// Whether the topic lacks this purpose, and a declaration by the client would add it.
    pub fn can_add_purpose(&self, identity: &Identity, topic: &str, purpose: Purpose) -> bool {
        let is_missing = self.node().is_ok_and(|node| {
            let image = node.metadata.image();
            image.topic(topic).is_some_and(|topic| {
                !topic.configs.contains_key(purpose::PROPERTY) && !image.has_purpose(topic, purpose)
            })
        });
        is_missing
            && !is_internal(topic)
            && self.authorizer(identity).is_ok_and(|a| a.permits_purpose(topic, purpose))
    }

    /// The nodes with a replica of the selected topics.
    pub fn replica_nodes(&self, is_selected: &dyn Fn(&str) -> bool) -> BTreeSet<i32> {
        let Ok(node) = self.node() else { return BTreeSet::new() };
        let (image, mut nodes) = (node.metadata.image(), BTreeSet::new());
        for topic in image.topics().filter(|topic| is_selected(&topic.name)) {
            nodes.extend(topic.partitions.iter().flat_map(|p| p.replicas.iter().copied()));
        }
        nodes
    }

    /// The log directories that are online.
    pub fn log_directories(&self) -> Vec<PathBuf> {
        let Ok(node) = self.node() else { return Vec::new() };
        node.dirs.all().iter().filter(|dir| dir.is_online()).map(|dir| dir.path.clone()).collect()
    }

    /// A folder for the extension's files, which it creates itself.
    pub fn directory(&self) -> PathBuf {
        self.directory.clone()
    }

    /// The node's own schema registry, once it listens.
    pub fn registry_url(&self) -> Option<String> {
        self.node().ok()?.registry_url()
    }

    /// The value or default of a property in the broker's table.
    pub fn property(&self, name: &str) -> String {
        self.node().map_or_default(|node| node.config.text(name))
    }

    /// Whether the node was started with a value for the property.
    pub fn is_configured(&self, name: &str) -> bool {
        self.node().is_ok_and(|node| node.config.given(name).is_some())
    }

    /// The `wellhead.connection.*` properties, which hold secrets.
    pub fn connections(&self) -> &[(String, String)] {
        &self.connections
    }

    /// Whether ACLs restrict anonymous clients, and whether any exist.
    pub fn acl_state(&self) -> Result<AclState> {
        let node = self.node()?;
        let is_exempt = node.config.authorizer.is_exempt(&Principal::anonymous());
        Ok(match (node.enforces_acls() && !is_exempt, node.metadata.has_acls()) {
            (false, _) => AclState::Disabled,
            (true, false) => AclState::Empty,
            (true, true) => AclState::InUse,
        })
    }

    /// The user `name` as a client at the address of `client`. Users with a certificate or an OAuth
    /// token are not recorded, so any name is accepted where a listener admits those.
    pub fn user(&self, name: &str, client: &Identity) -> Result<Identity> {
        let node = self.node()?;
        let has_password = node.has_password(name);
        let mut listeners = node.config.listener_security.iter();
        if !has_password && !listeners.any(|l| l.bearer.is_some() || l.authenticates() && !l.sasl) {
            let why = format!("there is no user {name}: create it with `wellhead user add`");
            return Err(Error::invalid_arg(why));
        }
        let mechanism = has_password.then_some("SCRAM");
        Ok(Identity::authenticated(&Principal::user(name), mechanism, Some(client.host)))
    }

    /// Checks the ACLs, and logs a denial.
    pub fn authorize(
        &self,
        identity: &Identity,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> Result<()> {
        if self.authorizer(identity)?.authorize(operation, kind, name) {
            return Ok(());
        }
        let code = match kind {
            Kind::Topic => Code::TOPIC_AUTHORIZATION_FAILED,
            Kind::Group => Code::GROUP_AUTHORIZATION_FAILED,
            Kind::TransactionalId => Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            _ => Code::CLUSTER_AUTHORIZATION_FAILED,
        };
        let (user, operation, kind) = (identity.principal(), operation.name(), kind.name());
        Err(Error::new(
            code,
            format!("{user} needs an ACL that allows {operation} on {kind} {name}"),
        ))
    }

    /// Checks the ACLs without logging.
    pub fn permits(
        &self,
        identity: &Identity,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> bool {
        self.authorizer(identity).is_ok_and(|a| a.permits(operation, kind, name))
    }

    /// Whether no ACL restricts the client. That is always so while ACLs are not enforced.
    pub fn is_super_user(&self, identity: &Identity) -> bool {
        self.authorizer(identity).is_ok_and(|a| a.is_unrestricted())
    }

    /// Fails with SASL_AUTHENTICATION_FAILED if a query may not run as this client.
    pub fn check_owner(&self, identity: &Identity) -> Result<()> {
        let principal = identity.principal();
        let reason = match identity.credential {
            CredentialKind::DelegationToken => {
                "authenticated with a delegation token, which a \
                stored query would outlive: use the user's own credentials"
            }
            _ if self.is_deleted(identity) => {
                "was deleted: give its queries to another user with ALTER ... OWNER TO"
            }
            _ => return Ok(()),
        };
        Err(Error::new(Code::SASL_AUTHENTICATION_FAILED, format!("{principal} {reason}")))
    }

    /// Whether the client has authenticated with the password of a user that was deleted since.
    pub fn is_deleted(&self, identity: &Identity) -> bool {
        let is_gone = |node: Arc<Node>| !node.has_password(identity.to_principal().name());
        identity.credential == CredentialKind::Password
            && (identity.is_tombstone() || self.node.upgrade().is_some_and(is_gone))
    }

    /// Grows whenever the password of this client of PostgreSQL's protocol is deleted. Its
    /// connection must then end, even if the name has a new user by its next message.
    pub fn password_deletions(&self, identity: &Identity) -> u64 {
        let node = self.node.upgrade().filter(|_| identity.credential == CredentialKind::Password);
        node.map_or(0, |node| {
            node.metadata.revocation.deletions(gate::MECHANISM, identity.to_principal().name())
        })
    }

    /// Lets clients in this process act as `identity`, with additional full access to the topics,
    /// groups and transactional ids that start with a non-empty `prefix`.
    pub fn client_access(&self, identity: &Identity, prefix: &str) -> Result<ClientAccess> {
        Ok(ClientAccess::new(&self.node()?, identity, prefix))
    }

    /// Handles a client's request on this thread, which saves several thread switches. None if it
    /// may have to wait for its admission: the caller then sends it through a connection.
    pub fn try_call_as(&self, identity: &Identity, body: &[u8]) -> Option<Result<Vec<u8>>> {
        let node = self.node.upgrade()?;
        if node.stopping() || node.metadata.has_quotas() || !node.can_decide_access() {
            return None;
        }
        let extension = node.extension.get()?;
        let _permit = extension.client_requests.try_acquire().ok()?;
        Some(extension.hooks.handle(&Caller::Client(identity.clone()), body))
    }

    /// Calls the extension on a node. BROKER_NOT_AVAILABLE means that the request was not
    /// delivered, and NETWORK_EXCEPTION that its outcome is unknown.
    pub fn call(&self, to: i32, body: &[u8], timeout: Duration) -> Result<Vec<u8>> {
        let node = self.node()?;
        if to == self.node_id {
            let extension = node.extension.get().ok_or_else(no_extension)?;
            return extension.hooks.handle(&Caller::Node(to), body);
        }
        node.catalog.check_supported()?;
        block_on(
            &node.runtime,
            call_remote(node.clone(), to, Bytes::copy_from_slice(body), timeout),
        )
    }

    pub fn catalog_exists(&self) -> bool {
        self.node().is_ok_and(|node| node.metadata.image().catalog().is_some())
    }

    /// Creates the catalog topic if it is missing. Fails with UNSUPPORTED_VERSION while any node
    /// would not protect it.
    pub fn create_catalog(&self) -> Result<()> {
        self.node()?.catalog.create()
    }

    /// The catalog's leader and leader epoch.
    pub fn catalog_leader(&self) -> Option<(i32, i32)> {
        let node = self.node().ok()?;
        let image = node.metadata.image();
        let partition = image.catalog()?.partitions.first()?;
        (partition.leader >= 0).then_some((partition.leader, partition.leader_epoch))
    }

    /// The leader epoch and all entries, once the whole log is committed. Fails with
    /// NOT_COORDINATOR unless this node is the leader.
    pub fn load_catalog(&self, timeout: Duration) -> Result<(i32, BTreeMap<String, Vec<u8>>)> {
        self.node()?.catalog.load(timeout)
    }

    /// Commits changes atomically in the epoch of a load; None deletes a key. After
    /// REQUEST_TIMED_OUT they may still commit, so the caller must load again.
    pub fn write_catalog(
        &self,
        epoch: i32,
        changes: &[(String, Option<Vec<u8>>)],
        timeout: Duration,
    ) -> Result<()> {
        let records =
            changes.iter().cloned().map(|(key, value)| (key.into(), value.map(Into::into)));
        self.node()?.catalog.write(epoch, records.collect(), timeout)
    }

    fn node(&self) -> Result<Arc<Node>> {
        let closed = || Error::new(Code::BROKER_NOT_AVAILABLE, "the broker is closed");
        self.node.upgrade().ok_or_else(closed)
    }

    fn authorizer(&self, identity: &Identity) -> Result<RequestAuthorizer> {
        let (node, principal) = (self.node()?, identity.to_principal());
        let authorizer = &node.config.authorizer;
        if !node.can_decide_access() && !authorizer.is_exempt(&principal) {
            return Err(Error::new(Code::BROKER_NOT_AVAILABLE, StaleMetadata::MESSAGE));
        }
        Ok(authorizer.for_principal(&node.metadata, principal, Some(identity.host), ANY_PERMISSION))
    }
}

async fn call_remote(node: Arc<Node>, to: i32, body: Bytes, timeout: Duration) -> Result<Vec<u8>> {
    let is_up = || node.metadata.image().node(to).is_some_and(|b| !b.fenced);
    let route = node.cluster().and_then(|c| Some((c, c.address_of(to)?)));
    let Some((cluster, address)) = route.filter(|_| is_up()) else {
        return Err(Error::new(Code::BROKER_NOT_AVAILABLE, format!("node {to} is down")));
    };
    let sent = cluster.links.send_exclusive(RpcKind::Extension, &address, body, timeout);
    match cluster.unless_fenced(to, sent).await {
        Ok(response) => decode_result(&response),
        Err(LinkError::Lost(reason)) => Err(Error::new(Code::NETWORK_EXCEPTION, reason)),
        Err(e) => Err(Error::new(Code::BROKER_NOT_AVAILABLE, e.to_string())),
    }
}
