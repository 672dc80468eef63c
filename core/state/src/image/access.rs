//! The commands that change SCRAM credentials and ACLs. `wellhead_auth` implements authentication
//! and authorization.

use super::{Decision, MetadataImage, Record, ReplayError, api_error};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_auth::acl::{Acl, Acls, Filter, FilterIndex, Kind};
use wellhead_auth::scram::{Credential, ITERATIONS_MIN, Mechanism};
use wellhead_base::env::Rng;
use wellhead_base::limits::METADATA_RECORDS_PER_REQUEST_MAX;
use wellhead_base::{Code, Error, TopicId};

/// The user name with which the data directory's owner authenticates.
pub const OWNER: &str = "wellhead-owner";
/// More iterations only cost the clients' time (Kafka's bound).
const ITERATIONS_MAX: u32 = 16_384;

/// A change of one user's credentials of one mechanism.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterUser {
    pub name: String,
    /// Kafka's number.
    pub mechanism: i8,
    /// None deletes it.
    pub new: Option<NewPassword>,
}

/// A salted password, computed by the client.
#[derive(Clone, PartialEq, Eq)]
pub struct NewPassword {
    pub salt: Vec<u8>,
    pub salted: Vec<u8>,
    pub iterations: i32,
}
impl std::fmt::Debug for NewPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "NewPassword({} iterations)", self.iterations)
    }
}

impl MetadataImage {
    pub fn acls(&self) -> &Acls {
        &self.acls
    }
    /// A user's stored SCRAM credential.
    pub fn credential(&self, mechanism: Mechanism, user: &str) -> Option<&Credential> {
        self.users.get(user)?.get(&mechanism)
    }
    /// Users with the mechanisms that they have credentials of.
    pub fn users(
        &self,
    ) -> impl Iterator<Item = (&str, impl Iterator<Item = (Mechanism, &Credential)>)> {
        self.users.iter().map(|(name, all)| (name.as_str(), all.iter().map(|(m, c)| (*m, c))))
    }

    /// Creates ACLs, ignoring duplicates. Errors in the input are passed through.
    pub fn create_acls(
        &self,
        requests: Vec<Result<Acl, Error>>,
        rng: &mut Rng,
    ) -> Decision<Vec<Result<(), Error>>> {
        let mut added: BTreeSet<&Acl> = BTreeSet::new();
        let mut records = Vec::new();
        let mut response = Vec::with_capacity(requests.len());
        for one in &requests {
            let checked = one.as_ref().map_err(Clone::clone).and_then(|a| check(a).map(|()| a));
            if let Ok(acl) = &checked
                && !self.acls.contains(acl)
                && added.insert(acl)
            {
                records.push(Record::Acl { id: self.new_acl_id(rng), acl: (*acl).clone() });
            }
            response.push(checked.map(|_| ()));
        }
        if records.len() > METADATA_RECORDS_PER_REQUEST_MAX {
            let why = || {
                api_error(
                    Code::POLICY_VIOLATION,
                    format!("more than {METADATA_RECORDS_PER_REQUEST_MAX} ACLs in one request"),
                )
            };
            return Decision {
                records: Vec::new(),
                response: requests.iter().map(|_| Err(why())).collect(),
            };
        }
        Decision { records, response }
    }

    fn new_acl_id(&self, rng: &mut Rng) -> TopicId {
        loop {
            let id = TopicId::from_random(rng.bytes());
            if !self.acls.has(id) {
                return id;
            }
        }
    }

    /// Deletes and returns the ACLs that each filter matches, or nothing if they are too many.
    pub fn delete_acls(&self, filters: &[Filter]) -> Decision<Result<Vec<Vec<Acl>>, Error>> {
        let too_many = |what: &str| {
            let why = format!(
                "more than {METADATA_RECORDS_PER_REQUEST_MAX} {what} in one DeleteAcls request; \
                 nothing was deleted. Use several requests with narrower filters"
            );
            Decision { records: Vec::new(), response: Err(api_error(Code::POLICY_VIOLATION, why)) }
        };
        if filters.len() > METADATA_RECORDS_PER_REQUEST_MAX {
            return too_many("filters");
        }
        let (mut ids, mut matches) = (BTreeSet::new(), 0);
        let mut deleted = vec![Vec::new(); filters.len()];
        let index = FilterIndex::new(&self.acls);
        for (filter, deleted) in filters.iter().zip(&mut deleted) {
            for (id, acl) in index.matching(filter) {
                matches += 1;
                if matches > METADATA_RECORDS_PER_REQUEST_MAX {
                    return too_many("matching ACLs");
                }
                ids.insert(id);
                deleted.push(acl.clone());
            }
        }
        let records = ids.into_iter().map(|id| Record::RemoveAcl { id }).collect();
        Decision { records, response: Ok(deleted) }
    }

    /// Returns one result per user, in order of first appearance. A deleted user's delegation
    /// tokens and, unlike in Kafka, its ACLs go with it, so that no namesake inherits them.
    pub fn alter_users(
        &self,
        requests: &[AlterUser],
    ) -> Decision<Vec<(String, Result<(), Error>)>> {
        let mut response: Vec<(String, Result<(), Error>)> = Vec::new();
        let mut records = Vec::new();
        let mut named: BTreeMap<(&str, i8), usize> = BTreeMap::new();
        requests.iter().for_each(|a| *named.entry((&a.name, a.mechanism)).or_default() += 1);
        let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
        for one in requests {
            let outcome = if named[&(one.name.as_str(), one.mechanism)] > 1 {
                Err(api_error(
                    Code::DUPLICATE_RESOURCE,
                    "A user credential cannot be altered twice in the same request",
                ))
            } else {
                self.alter_user(one)
            };
            let position = *positions.entry(&one.name).or_insert(response.len());
            match (response.get_mut(position), outcome) {
                (None, Ok(record)) => {
                    records.push(record);
                    response.push((one.name.clone(), Ok(())));
                }
                (None, Err(e)) => response.push((one.name.clone(), Err(e))),
                (Some((_, Ok(()))), Ok(record)) => records.push(record),
                (Some((_, result @ Ok(()))), Err(e)) => *result = Err(e),
                (Some(_), _) => {}
            }
        }
        // A user's changes are applied together or not at all.
        records.retain(|r| {
            let (Record::User { name, .. } | Record::RemoveUser { name, .. }) = r else {
                return true;
            };
            positions.get(name.as_str()).is_some_and(|position| response[*position].1.is_ok())
        });
        let deleted = self.deleted_principals(&records);
        let acls = self.acls.iter().filter(|(_, acl)| deleted.contains(&acl.principal));
        let acls: Vec<_> = acls.map(|(id, _)| Record::RemoveAcl { id }).collect();
        if acls.len() > METADATA_RECORDS_PER_REQUEST_MAX {
            let why = format!(
                "the deleted users have more than {METADATA_RECORDS_PER_REQUEST_MAX} ACLs; nothing \
                 was changed. Delete their ACLs first"
            );
            let refused = |(name, _)| (name, Err(api_error(Code::POLICY_VIOLATION, why.clone())));
            let response = response.into_iter().map(refused).collect();
            return Decision { records: Vec::new(), response };
        }
        let tokens = (self.tokens.iter())
            .filter(|(_, t)| deleted.contains(&t.owner) || deleted.contains(&t.requester));
        records.extend(tokens.map(|(id, _)| Record::RemoveToken { id: id.clone() }).chain(acls));
        Decision { records, response }
    }

    /// The principals of the users who lose their last credential.
    fn deleted_principals(&self, changes: &[Record]) -> BTreeSet<String> {
        let (mut removals, mut kept) = (BTreeMap::<&str, usize>::new(), BTreeSet::new());
        for change in changes {
            match change {
                Record::RemoveUser { name, .. } => *removals.entry(name).or_default() += 1,
                Record::User { name, .. } => drop(kept.insert(name.as_str())),
                _ => {}
            }
        }
        removals.retain(|name, count| self.users[*name].len() == *count && !kept.contains(name));
        // The ACLs of `User:*` are everyone's.
        removals.remove(wellhead_auth::acl::ANY);
        let mut principals = BTreeSet::new();
        principals.extend(removals.keys().map(|name| Principal::user(name).to_string()));
        principals
    }

    fn alter_user(&self, one: &AlterUser) -> Result<Record, Error> {
        let bad = |why: &str| Err(api_error(Code::UNACCEPTABLE_CREDENTIAL, why));
        if one.name.is_empty() {
            return bad("Username must not be empty");
        }
        if one.name == OWNER {
            return bad("This name is reserved for the owner of the data directory");
        }
        let Some(mechanism) = Mechanism::from_id(one.mechanism) else {
            return Err(api_error(Code::UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"));
        };
        let name = one.name.clone();
        let Some(new) = &one.new else {
            return match self.credential(mechanism, &name) {
                Some(_) => Ok(Record::RemoveUser { name, mechanism }),
                None => Err(api_error(
                    Code::RESOURCE_NOT_FOUND,
                    "Attempt to delete a user credential that does not exist",
                )),
            };
        };
        let iterations = u32::try_from(new.iterations).unwrap_or(0);
        if iterations < ITERATIONS_MIN {
            return bad("Too few iterations");
        }
        if iterations > ITERATIONS_MAX {
            return bad("Too many iterations");
        }
        if new.salt.is_empty() || new.salted.is_empty() {
            return bad("The salt and the salted password must not be empty");
        }
        let credential =
            Credential::from_salted_password(mechanism, &new.salted, &new.salt, iterations);
        Ok(Record::User { name, mechanism, credential })
    }

    pub(super) fn replay_access(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::Acl { id, acl } => {
                let new = Arc::make_mut(&mut self.acls).add(*id, acl.clone());
                return if new {
                    Ok(())
                } else {
                    Err(ReplayError(format!("duplicate ACL id {id}")))
                };
            }
            Record::RemoveAcl { id } => {
                let gone = Arc::make_mut(&mut self.acls).remove(*id);
                return if gone {
                    Ok(())
                } else {
                    Err(ReplayError(format!("no access control entry {id} to remove")))
                };
            }
            Record::User { name, mechanism, credential } => {
                self.users.entry(name.clone()).or_default().insert(*mechanism, credential.clone());
            }
            Record::RemoveUser { name, mechanism } => {
                let Some(all) = self.users.get_mut(name) else {
                    return Err(ReplayError(format!("no user {name} to remove")));
                };
                all.remove(mechanism);
                if all.is_empty() {
                    self.users.remove(name);
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn access_records(&self) -> impl Iterator<Item = Record> {
        let users = self.users.iter().flat_map(|(name, all)| {
            all.iter().map(|(mechanism, credential)| Record::User {
                name: name.clone(),
                mechanism: *mechanism,
                credential: credential.clone(),
            })
        });
        users.chain(self.acls.iter().map(|(id, acl)| Record::Acl { id, acl: acl.clone() }))
    }
}

/// Kafka's validation of an ACL's resource name and principal.
fn check(a: &Acl) -> Result<(), Error> {
    let bad = |why: String| Err(api_error(Code::INVALID_REQUEST, why));
    if a.name.is_empty() {
        return bad("Resource name should not be empty".into());
    }
    if a.kind == Kind::Cluster && a.name != wellhead_auth::acl::CLUSTER {
        return bad(format!(
            "The only valid name for the CLUSTER resource is {}",
            wellhead_auth::acl::CLUSTER
        ));
    }
    if Principal::parse(&a.principal).is_none() {
        return bad(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal \
             type from the principal name)",
            a.principal
        ));
    }
    Ok(())
}
