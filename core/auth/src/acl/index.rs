//! The set of ACLs, indexed by resource, principal and host.

use super::{ANY, Acl, Kind, Operation, Pattern, Permission, WILDCARD_PRINCIPAL};
use crate::{Principal, host};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use wellhead_base::TopicId;

/// All ACLs, by Kafka's id. A decision looks up the resource's name, `*`, and one prefix for each
/// prefix length in use. It never visits the ACLs of other principals or hosts.
#[derive(Debug, Clone, Default)]
pub struct Acls {
    by_id: BTreeMap<TopicId, Entry>,
    /// The hash of each entry's keys, with its id. Storing hashes lets lookups borrow their keys.
    index: BTreeSet<(u64, TopicId)>,
    /// The number of prefixed ACLs for each prefix length.
    prefix_lengths: BTreeMap<usize, usize>,
}

#[derive(Debug, Clone, PartialEq)]
struct Entry {
    acl: Acl,
    canonical_host: String,
}

type Resource<'a> = (Kind, Pattern, &'a str);
/// A principal and a canonical host.
type Client<'a> = (&'a str, &'a str);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Key<'a> {
    Resource(Resource<'a>),
    Client(Kind, Client<'a>),
    Both(Resource<'a>, Client<'a>),
}

impl Acls {
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }
    pub fn iter(&self) -> impl Iterator<Item = (TopicId, &Acl)> {
        self.by_id.iter().map(|(id, entry)| (*id, &entry.acl))
    }
    pub fn get(&self, id: TopicId) -> Option<&Acl> {
        self.by_id.get(&id).map(|entry| &entry.acl)
    }
    pub fn has(&self, id: TopicId) -> bool {
        self.by_id.contains_key(&id)
    }
    pub fn contains(&self, acl: &Acl) -> bool {
        let host = host::canonical(&acl.host);
        let key = Key::Both((acl.kind, acl.pattern, &acl.name), (&acl.principal, &host));
        self.find(key).any(|found| found == acl)
    }

    /// Returns false if the id is in use.
    pub fn add(&mut self, id: TopicId, acl: Acl) -> bool {
        if self.has(id) {
            return false;
        }
        if acl.pattern == Pattern::Prefixed {
            *self.prefix_lengths.entry(acl.name.len()).or_default() += 1;
        }
        let entry = Entry { canonical_host: host::canonical(&acl.host).into_owned(), acl };
        self.index.extend(entry.keys().map(|key| (hash(key), id)));
        self.by_id.insert(id, entry);
        true
    }

    /// Returns false if the id is unknown.
    pub fn remove(&mut self, id: TopicId) -> bool {
        let Some(entry) = self.by_id.remove(&id) else { return false };
        if entry.acl.pattern == Pattern::Prefixed
            && let Some(count) = self.prefix_lengths.get_mut(&entry.acl.name.len())
        {
            *count -= 1;
            if *count == 0 {
                self.prefix_lengths.remove(&entry.acl.name.len());
            }
        }
        for key in entry.keys() {
            self.index.remove(&(hash(key), id));
        }
        true
    }

    /// Whether the operation is allowed. `host` is spelled as by [`host::text`].
    pub fn authorize(
        &self,
        principal: &Principal,
        host: &str,
        operation: Operation,
        kind: Kind,
        name: &str,
        allow_if_no_acl: bool,
    ) -> bool {
        let (mut has_acls, mut allowed) = (false, false);
        for resource in self.patterns_matching(kind, name) {
            has_acls = true;
            for acl in self.applying(resource, principal, host) {
                match acl.permission_for(operation) {
                    Some(Permission::Deny) => return false,
                    Some(Permission::Allow) => allowed = true,
                    None => {}
                }
            }
        }
        allowed || !has_acls && allow_if_no_acl
    }

    /// Whether the operation is allowed on at least one resource of this kind.
    pub fn authorize_by_resource_type(
        &self,
        principal: &Principal,
        host: &str,
        operation: Operation,
        kind: Kind,
        allow_if_no_acl: bool,
    ) -> bool {
        // A literal DENY does not cover a prefix of the same text.
        let denied = |name: &str, pattern: Pattern| {
            self.patterns_matching(kind, name)
                .filter(|(_, p, n)| *p == Pattern::Prefixed || *p == pattern || *n == ANY)
                .flat_map(|resource| self.applying(resource, principal, host))
                .any(|acl| acl.permission_for(operation) == Some(Permission::Deny))
        };
        if denied(ANY, Pattern::Literal) {
            return false;
        }
        allow_if_no_acl
            || clients(principal, host)
                .flat_map(|client| self.find(Key::Client(kind, client)))
                .filter(|acl| acl.permission_for(operation) == Some(Permission::Allow))
                .any(|acl| acl.name == ANY || !denied(&acl.name, acl.pattern))
    }

    /// The resource patterns that match this name and have ACLs.
    fn patterns_matching<'a>(
        &'a self,
        kind: Kind,
        name: &'a str,
    ) -> impl Iterator<Item = Resource<'a>> {
        let literals = [name, ANY].map(|name| (kind, Pattern::Literal, name));
        let lengths = self.prefix_lengths.range(..=name.len()).map(|(length, _)| *length);
        let prefixes = lengths.filter_map(move |n| Some((kind, Pattern::Prefixed, name.get(..n)?)));
        let all = literals.into_iter().chain(prefixes);
        all.filter(|resource| self.find(Key::Resource(*resource)).next().is_some())
    }

    fn applying<'a>(
        &'a self,
        resource: Resource<'a>,
        principal: &'a Principal,
        host: &'a str,
    ) -> impl Iterator<Item = &'a Acl> {
        clients(principal, host).flat_map(move |client| self.find(Key::Both(resource, client)))
    }

    fn find<'a>(&'a self, key: Key<'a>) -> impl Iterator<Item = &'a Acl> {
        let wanted = hash(key);
        let candidates = self.index.range((wanted, TopicId::ZERO)..);
        let ids = candidates.take_while(move |(hash, _)| *hash == wanted);
        let entries = ids.map(|(_, id)| &self.by_id[id]);
        entries.filter(move |entry| entry.keys().contains(&key)).map(|entry| &entry.acl)
    }
}

impl PartialEq for Acls {
    fn eq(&self, other: &Self) -> bool {
        self.by_id == other.by_id
    }
}

impl Entry {
    fn keys(&self) -> [Key<'_>; 3] {
        let resource = (self.acl.kind, self.acl.pattern, self.acl.name.as_str());
        let client = (self.acl.principal.as_str(), self.canonical_host.as_str());
        [Key::Resource(resource), Key::Client(self.acl.kind, client), Key::Both(resource, client)]
    }
}

/// The ways in which an ACL can name this client.
fn clients<'a>(principal: &'a Principal, host: &'a str) -> impl Iterator<Item = Client<'a>> {
    let principal = principal.as_str();
    [(principal, host), (principal, ANY), (WILDCARD_PRINCIPAL, host), (WILDCARD_PRINCIPAL, ANY)]
        .into_iter()
}

fn hash(key: Key<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decision_visits_only_the_clients_own_acls() {
        let mut acls = Acls::default();
        let ids = (0..2_000u128).map(|i| TopicId(i.to_be_bytes()));
        for (i, id) in ids.clone().enumerate() {
            let acl = Acl {
                kind: Kind::Topic,
                name: ANY.into(),
                pattern: Pattern::Literal,
                principal: format!("User:u{}", i / 10),
                host: format!("::{}", i % 10),
                operation: Operation::Read,
                permission: Permission::Allow,
            };
            assert!(!acls.contains(&acl) && acls.add(id, acl.clone()) && acls.contains(&acl));
        }
        let (user, host) = (Principal::user("u7"), "0:0:0:0:0:0:0:3");
        let key = Key::Both((Kind::Topic, Pattern::Literal, ANY), (user.as_str(), host));
        assert_eq!(acls.index.iter().filter(|(h, _)| *h == hash(key)).count(), 1);
        assert!(acls.authorize(&user, host, Operation::Read, Kind::Topic, "t", false));
        assert!(!acls.authorize(&user, "10.0.0.3", Operation::Read, Kind::Topic, "t", true));
        ids.for_each(|id| assert!(acls.remove(id)));
        assert!(acls.index.is_empty());
    }
}
