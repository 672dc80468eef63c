//! Access control lists (ACLs), with the semantics of Kafka's `StandardAuthorizer`.
//!
//! An ACL allows or denies a principal an operation on one resource, or on all resources with a
//! name prefix. DENY overrides ALLOW. Without a matching ALLOW, access is denied, unless the
//! resource has no ACL and `allow.everyone.if.no.acl.found` is set.

mod filter_index;
mod index;

use crate::host::canonical;
pub use filter_index::FilterIndex;
pub use index::Acls;

/// The wildcard for resource names, user names and hosts.
pub const ANY: &str = "*";
/// Kafka's name for the cluster resource.
pub const CLUSTER: &str = "kafka-cluster";
const WILDCARD_PRINCIPAL: &str = "User:*";

/// Defines an enum with Kafka's wire ids and display names.
macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $n:literal $text:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name { $($variant = $n),+ }
        impl $name {
            pub const ALL: &'static [$name] = &[$($name::$variant),+];
            pub fn of_id(id: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|x| *x as i8 == id)
            }
            pub fn name(self) -> &'static str {
                match self { $($name::$variant => $text),+ }
            }
        }
    };
}

numbered! {
    /// The resource type.
    Kind {
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}
numbered! {
    /// The pattern type: whether a resource name is literal or a prefix.
    Pattern { Literal = 3 "LITERAL", Prefixed = 4 "PREFIXED" }
}
numbered! {
    Operation {
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}
numbered! {
    Permission { Deny = 2 "DENY", Allow = 3 "ALLOW" }
}

impl Operation {
    /// Whether allowing this operation also allows `other`.
    fn implies(self, other: Operation) -> bool {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        match other {
            _ if self == other || self == All => true,
            Describe => matches!(self, Read | Write | Delete | Alter),
            DescribeConfigs => self == AlterConfigs,
            _ => false,
        }
    }
}

/// One ACL (Kafka's `AclBinding`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub kind: Kind,
    pub name: String,
    pub pattern: Pattern,
    /// `User:NAME`, or `User:*` for all users.
    pub principal: String,
    /// An address, or `*`.
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

impl Acl {
    /// The permission for `operation`, if this ACL applies to it.
    fn permission_for(&self, operation: Operation) -> Option<Permission> {
        let applies = match self.permission {
            Permission::Deny => self.operation == Operation::All || self.operation == operation,
            Permission::Allow => self.operation.implies(operation),
        };
        applies.then_some(self.permission)
    }
}

/// The pattern types that a filter selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatternFilter {
    Any,
    /// All patterns that match the filter's resource name.
    Match,
    Only(Pattern),
}

/// Selects ACLs to describe or delete. None matches any value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    pub kind: Option<Kind>,
    pub name: Option<String>,
    pub patterns: PatternFilter,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl Filter {
    pub fn matches(&self, a: &Acl) -> bool {
        let same = |wanted: &Option<String>, is: &str| wanted.as_deref().is_none_or(|w| w == is);
        let named = self.name.as_deref().is_none_or(|name| match (self.patterns, a.pattern) {
            (PatternFilter::Match, Pattern::Literal) => a.name == name || a.name == ANY,
            (PatternFilter::Match, Pattern::Prefixed) => name.starts_with(&a.name),
            _ => a.name == name,
        });
        let pattern = !matches!(self.patterns, PatternFilter::Only(p) if p != a.pattern);
        named
            && pattern
            && self.kind.is_none_or(|k| k == a.kind)
            && same(&self.principal, &a.principal)
            && self.host.as_deref().is_none_or(|host| canonical(host) == canonical(&a.host))
            && self.operation.is_none_or(|o| o == a.operation)
            && self.permission.is_none_or(|p| p == a.permission)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Principal;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use wellhead_base::TopicId;

    fn acl(text: &str) -> Acl {
        let w: Vec<&str> = text.split(' ').collect();
        let (pattern, name) =
            w[4].strip_suffix("..").map_or((Pattern::Literal, w[4]), |p| (Pattern::Prefixed, p));
        Acl {
            permission: *Permission::ALL.iter().find(|p| p.name() == w[0]).unwrap(),
            principal: format!("User:{}", w[1]),
            operation: *Operation::ALL.iter().find(|o| o.name() == w[2]).unwrap(),
            kind: *Kind::ALL.iter().find(|k| k.name() == w[3]).unwrap(),
            pattern,
            name: name.to_owned(),
            host: (*w.get(5).unwrap_or(&ANY)).to_owned(),
        }
    }
    fn acls(lines: &[&str]) -> Acls {
        let mut all = Acls::default();
        lines
            .iter()
            .enumerate()
            .for_each(|(i, l)| assert!(all.add(TopicId([i as u8; 16]), acl(l))));
        all
    }

    #[test]
    fn deny_overrides_allow() {
        let all = acls(&[
            "ALLOW ann READ TOPIC orders",
            "ALLOW ann WRITE TOPIC ord..",
            "DENY ann WRITE TOPIC orders-old",
            "ALLOW * DESCRIBE TOPIC * 10.0.0.1",
            "DENY eve ALL TOPIC *",
            "ALLOW eve READ TOPIC orders",
            "ALLOW bob ALTER_CONFIGS CLUSTER kafka-cluster",
        ]);

        use Operation::*;
        let may = |user: &str, host: &str, o, name: &str| {
            all.authorize(&Principal::user(user), host, o, Kind::Topic, name, false)
        };

        for (user, host, operation, name, want) in [
            ("ann", "h", Read, "orders", true),
            ("ann", "h", Describe, "orders", true),
            ("ann", "h", Read, "orders-new", false),
            ("ann", "h", Write, "orders-new", true),
            ("ann", "h", Write, "orders-old", false),
            ("ann", "h", Describe, "orders-old", true),
            ("ann", "h", Write, "or", false),
            ("bob", "h", Describe, "orders", false),
            ("bob", "10.0.0.1", Describe, "orders", true),
            ("eve", "10.0.0.1", Describe, "orders", false),
            ("eve", "h", Read, "orders", false),
        ] {
            assert_eq!(may(user, host, operation, name), want, "{user} {operation:?} {name}");
        }

        let bob = Principal::user("bob");
        assert!(all.authorize(&bob, "h", DescribeConfigs, Kind::Cluster, CLUSTER, false));
        assert!(!all.authorize(&bob, "h", Describe, Kind::Cluster, CLUSTER, false));
        assert!(
            !all.authorize(&bob, "h", Read, Kind::Group, "g", false)
                && all.authorize(&bob, "h", Read, Kind::Group, "g", true)
        );
        assert!(
            !all.authorize(&bob, "h", Read, Kind::Topic, "orders", true),
            "the resource has an ACL"
        );
    }

    #[test]
    fn authorization_by_resource_type() {
        let may = |lines: &[&str]| {
            acls(lines).authorize_by_resource_type(
                &Principal::user("ann"),
                "h",
                Operation::Write,
                Kind::Topic,
                false,
            )
        };
        assert!(
            !may(&[]) && !may(&["ALLOW ann READ TOPIC a"]) && !may(&["ALLOW bob WRITE TOPIC a"])
        );
        assert!(
            may(&["ALLOW ann WRITE TOPIC a"])
                && may(&["ALLOW ann WRITE TOPIC a..", "DENY ann WRITE TOPIC a"])
        );
        assert!(!may(&["ALLOW ann WRITE TOPIC ab", "DENY ann WRITE TOPIC a.."]));
        assert!(!may(&["ALLOW ann WRITE TOPIC *", "DENY ann ALL TOPIC *"]));
    }

    #[test]
    fn a_filter_selects_matching_acls() {
        let a = acl("ALLOW ann READ TOPIC ord..");
        let any = Filter {
            kind: None,
            name: None,
            patterns: PatternFilter::Any,
            principal: None,
            host: None,
            operation: None,
            permission: None,
        };
        assert!(any.matches(&a));
        let named =
            |name: &str, patterns| Filter { name: Some(name.into()), patterns, ..any.clone() };
        assert!(
            named("orders", PatternFilter::Match).matches(&a)
                && !named("orders", PatternFilter::Any).matches(&a)
        );
        assert!(
            named("ord", PatternFilter::Only(Pattern::Prefixed)).matches(&a)
                && !named("ord", PatternFilter::Only(Pattern::Literal)).matches(&a)
        );
        assert!(named("x", PatternFilter::Match).matches(&acl("ALLOW ann READ TOPIC *")));
        assert!(!Filter { principal: Some("User:bob".into()), ..any.clone() }.matches(&a));
        assert!(!Filter { operation: Some(Operation::Write), ..any }.matches(&a));
    }

    /// A minimal model of the authorizer's documented behaviour.
    fn model(all: &[Acl], user: &Principal, operation: Operation, name: &str) -> bool {
        let about = |a: &&Acl| match a.pattern {
            Pattern::Literal => a.name == ANY || a.name == name,
            Pattern::Prefixed => name.starts_with(&a.name),
        };
        let applies =
            |a: &&Acl| [WILDCARD_PRINCIPAL, user.as_str()].contains(&a.principal.as_str());
        let mine = || all.iter().filter(about).filter(applies);
        let denied = mine().any(|a| {
            a.permission == Permission::Deny && [Operation::All, operation].contains(&a.operation)
        });
        !denied
            && mine().any(|a| a.permission == Permission::Allow && a.operation.implies(operation))
    }

    proptest! {
        /// Removing one entry took others of the resource with it, in another broker
        /// (CVE-2024-27309).
        #[test]
        fn acls_are_added_and_removed_individually(steps in proptest::collection::vec((0u8..12, 0usize..6, 0usize..3, 0usize..4, any::<bool>(), any::<bool>()), 1..60)) {
            let (mut all, mut list) = (Acls::default(), BTreeMap::new());
            for (id, name, user, operation, prefixed, deny) in steps {
                let id = TopicId([id; 16]);
                if list.remove(&id).is_some() {
                    prop_assert!(all.remove(id) && !all.remove(id));
                } else {
                    let a = Acl {
                        kind: Kind::Topic,
                        name: ["a", "ab", "abc", "b", "*", "ä"][name].into(),
                        pattern: if prefixed { Pattern::Prefixed } else { Pattern::Literal },
                        principal: ["User:ann", "User:bob", "User:*"][user].into(),
                        host: ANY.into(),
                        operation: [Operation::Read, Operation::Write, Operation::Describe, Operation::All][operation],
                        permission: if deny { Permission::Deny } else { Permission::Allow },
                    };
                    prop_assert!(all.add(id, a.clone()));
                    list.insert(id, a);
                }
                let now: Vec<Acl> = list.values().cloned().collect();
                for name in ["a", "ab", "abcd", "b", "c", "äb", "*"] {
                    for user in ["ann", "bob"].map(Principal::user) {
                        for operation in [Operation::Read, Operation::Describe] {
                            prop_assert_eq!(all.authorize(&user, "h", operation, Kind::Topic, name, false), model(&now, &user, operation, name));
                        }
                    }
                }
            }
        }
    }
}
