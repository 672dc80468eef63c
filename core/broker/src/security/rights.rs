//! Whether somebody may do what he asks for. Owns: when access control entries count, and who needs
//! none. Does not own: the entries (`state::image`), how they are read (`auth::acl`), which right
//! an API needs (`api::TABLE`).
//!
//! Entries count as soon as there is one, or `authorizer.class.name` is set: a directory that Kafka
//! guarded is guarded here. The program that opened this broker, other nodes, and whoever has the
//! cluster's token may do everything.

use crate::metadata::Metadata;
use crate::security::Door;
use crate::security::logins::address;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_auth::acl::{Acls, CLUSTER, Kind, Operation};
use wellhead_base::{Code, Error, Result};
use wellhead_net::Peer;

/// An operation on a kind of resource.
pub type Need = (Operation, Kind);

/// The kind of principal that nobody can log in as.
const OPERATOR: &str = "Operator";

/// Who may do everything: the node itself, or who owns it.
pub(crate) fn operator() -> Principal {
    Principal::of(OPERATOR, "node")
}
pub(crate) fn is_operator(who: &Principal) -> bool {
    who.kind() == OPERATOR
}

/// What the properties say.
#[derive(Debug, Default)]
pub struct Authorizer {
    /// Also without any entry.
    pub always: bool,
    super_users: HashSet<String>,
    unguarded: bool,
}

impl Authorizer {
    pub fn read(class: &str, super_users: &str, unguarded: bool) -> Result<Authorizer> {
        let mut all = HashSet::new();
        for user in super_users.split(';').map(str::trim).filter(|u| !u.is_empty()) {
            let p = Principal::parse(user).ok_or_else(|| {
                Error::invalid_arg(format!(
                    "Invalid value \"{user}\" for configuration property \"super.users\": expected \
                     User:NAME, with semicolons between them"
                ))
            })?;
            all.insert(p.as_str().to_owned());
        }
        Ok(Authorizer { always: !class.is_empty(), super_users: all, unguarded })
    }

    /// Of who sent a request.
    pub(crate) fn rights(
        &self,
        metadata: &Metadata,
        peer: &Peer,
        needs: &'static [Need],
    ) -> Rights {
        // Next to nothing where nobody is restricted.
        if self.always || metadata.guarded() {
            return self.rights_of(metadata, peer.principal(), address(peer), needs);
        }
        Rights::all()
    }
    /// Without an address it is somebody in this process.
    pub(crate) fn rights_of(
        &self,
        metadata: &Metadata,
        who: Principal,
        from: Option<IpAddr>,
        needs: &'static [Need],
    ) -> Rights {
        let free = !self.always && !metadata.guarded()
            || is_operator(&who)
            || self.super_users.contains(who.as_str());
        let Some(host) = from.filter(|_| !free).map(|ip| ip.to_string()) else {
            return Rights::all();
        };
        let acls = metadata.image().acls().clone();
        Rights(Some(Arc::new(Limited { who, host, acls, unguarded: self.unguarded, needs })))
    }

    /// Why access control entries would mean nothing here: nobody says who he is.
    pub(crate) fn knows_nobody(&self, metadata: &Metadata, doors: &[Door]) -> bool {
        let known = doors.iter().any(Door::knows_its_guests);
        !known && !self.always && !metadata.guarded()
    }
}

/// What one client may do now.
#[derive(Clone, Debug)]
pub struct Rights(Option<Arc<Limited>>);

#[derive(Debug)]
struct Limited {
    who: Principal,
    host: String,
    acls: Arc<Acls>,
    unguarded: bool,
    /// What may be asked.
    needs: &'static [Need],
}

impl Limited {
    fn may(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        let yes = self.acls.allow(&self.who, &self.host, operation, kind, name, self.unguarded);
        if !yes {
            tracing::debug!(
                who = %self.who,
                host = self.host,
                "not allowed: {} on {} {name}",
                operation.name(),
                kind.name()
            );
        }
        yes
    }
}

impl Rights {
    pub(crate) fn all() -> Rights {
        Rights(None)
    }
    pub fn may(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        let Some(l) = &self.0 else { return true };
        debug_assert!(
            l.needs.contains(&(operation, kind)),
            "api::TABLE does not say that {} on {} is needed",
            operation.name(),
            kind.name()
        );
        l.may(operation, kind, name)
    }
    pub fn topic(&self, operation: Operation, name: &str) -> Result<(), Code> {
        if self.may(operation, Kind::Topic, name) {
            Ok(())
        } else {
            Err(Code::TOPIC_AUTHORIZATION_FAILED)
        }
    }
    pub fn group(&self, operation: Operation, name: &str) -> Result<(), Code> {
        if self.may(operation, Kind::Group, name) {
            Ok(())
        } else {
            Err(Code::GROUP_AUTHORIZATION_FAILED)
        }
    }
    pub fn cluster(&self, operation: Operation) -> Result<(), Code> {
        if self.may(operation, Kind::Cluster, CLUSTER) {
            Ok(())
        } else {
            Err(Code::CLUSTER_AUTHORIZATION_FAILED)
        }
    }
    /// Whether there is any topic with which this may be done.
    pub fn some_topic(&self, operation: Operation) -> bool {
        let Some(l) = &self.0 else { return true };
        l.acls.allow_some(&l.who, &l.host, operation, Kind::Topic, l.unguarded)
    }
    /// Those of `all`, a set of bits, that may be done.
    pub fn operations(&self, kind: Kind, name: &str, all: i32) -> i32 {
        if self.0.is_none() {
            return all;
        }
        let may = |o: &&Operation| {
            all & 1 << (**o as i8) != 0 && self.0.as_ref().is_some_and(|l| l.may(**o, kind, name))
        };
        Operation::ALL.iter().filter(may).fold(0, |set, o| set | 1 << (*o as i8))
    }
}
