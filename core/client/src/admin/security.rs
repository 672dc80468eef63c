//! Admin calls for ACLs, SCRAM credentials and leader elections.
//!
//! Resource types, operations and permissions are Kafka's numeric ids, because a broker may know
//! more of them than this client.

use super::call::{AdminCall, match_results, outcome};
use super::{Admin, Outcomes, reject_duplicates};
use crate::cluster::Target;
use crate::types::TopicPartition;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::scram::Mechanism;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use wellhead_wire::messages::create_acls_request::AclCreation;
use wellhead_wire::messages::delete_acls_request::DeleteAclsFilter;
use wellhead_wire::messages::describe_user_scram_credentials_request::UserName;
use wellhead_wire::messages::elect_leaders_request::TopicPartitions;
use wellhead_wire::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest,
};

/// The PBKDF2 iteration count for new passwords (Kafka allows 4096 to 16384).
const ITERATIONS: u32 = 8192;

/// An ACL, which allows or denies a principal an operation on a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acl {
    /// 2 topic, 3 group, 4 cluster, 5 transactional id, ...
    pub resource_type: i8,
    pub name: String,
    /// 3 literal, 4 prefixed.
    pub pattern: i8,
    /// `User:ann`.
    pub principal: String,
    /// `*`: any.
    pub host: String,
    /// 2 all, 3 read, 4 write, ...
    pub operation: i8,
    /// 2 deny, 3 allow.
    pub permission: i8,
}

/// Selects ACLs. The id 1 and None match any value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: i8,
    pub name: Option<String>,
    /// 2 (MATCH) selects all literal, wildcard and prefixed patterns that apply to `name`.
    pub pattern: i8,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: i8,
    pub permission: i8,
}
impl Default for AclFilter {
    fn default() -> Self {
        Self {
            resource_type: 1,
            name: None,
            pattern: 1,
            principal: None,
            host: None,
            operation: 1,
            permission: 1,
        }
    }
}

/// The ACLs that one filter deleted. `error` is set if the deletion failed in whole or in part.
#[derive(Clone, Debug, Default)]
pub struct DeletedAcls {
    pub acls: Vec<Acl>,
    pub error: Option<Error>,
}

/// One of a user's credentials, without its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScramCredential {
    /// 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
    pub mechanism: i8,
    pub iterations: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScramChange {
    /// Sets a credential. `salted` is the PBKDF2 hash, so the password itself is never sent.
    Set {
        credential: ScramCredential,
        salt: Vec<u8>,
        salted: Vec<u8>,
    },
    Delete {
        mechanism: i8,
    },
}

impl Admin {
    /// Creates ACLs. Results are in request order.
    pub fn create_acls(&self, acls: &[Acl], timeout: Duration) -> Result<Vec<Result<()>>> {
        let acls: Arc<[Acl]> = acls.into();
        self.run("creating ACLs", timeout, |call| create(call, acls))
    }
    /// Lists the matching ACLs.
    pub fn describe_acls(&self, filter: &AclFilter, timeout: Duration) -> Result<Vec<Acl>> {
        let filter = filter.clone();
        self.run("describing ACLs", timeout, |call| describe(call, filter))
    }
    /// Deletes the ACLs that match any filter. Results are in request order.
    pub fn delete_acls(
        &self,
        filters: &[AclFilter],
        timeout: Duration,
    ) -> Result<Vec<DeletedAcls>> {
        let filters: Arc<[AclFilter]> = filters.into();
        self.run("deleting ACLs", timeout, |call| delete(call, filters))
    }
    /// Describes the SCRAM credentials of these users, or of all with None.
    pub fn describe_scram(
        &self,
        users: Option<&[&str]>,
        timeout: Duration,
    ) -> Result<Outcomes<Vec<ScramCredential>>> {
        reject_duplicates("user", users.unwrap_or_default())?;
        let users: Option<Vec<String>> = users.map(|u| u.iter().map(|u| (*u).to_owned()).collect());
        self.run("describing credentials", timeout, |call| describe_scram(call, users))
    }
    /// Sets or deletes SCRAM credentials. Returns one result per user.
    pub fn alter_scram(
        &self,
        changes: &[(String, ScramChange)],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        let changes: Arc<[_]> = changes.into();
        self.run("altering credentials", timeout, |call| alter_scram(call, changes))
    }
    /// Creates a user or changes a password, for both SCRAM mechanisms. The password itself is not
    /// sent.
    pub fn set_password(&self, user: &str, password: &str, timeout: Duration) -> Result<()> {
        let mut changes = Vec::new();
        for m in Mechanism::ALL {
            let mut salt = [0; 20];
            getrandom::fill(&mut salt).map_err(|e| {
                Error::new(
                    Code::FAIL,
                    format!("cannot get random bytes from the operating system: {e}"),
                )
            })?;
            let salted = m.salted(password, &salt, ITERATIONS);
            let credential = ScramCredential { mechanism: m.id(), iterations: ITERATIONS as i32 };
            changes.push((
                user.to_owned(),
                ScramChange::Set { credential, salt: salt.to_vec(), salted },
            ));
        }
        self.alter_scram(&changes, timeout)?.into_iter().try_for_each(|(_, done)| done)
    }
    /// Elects the preferred leaders of these partitions, or with None of all that need it.
    /// `unclean` instead elects any live replica if no in-sync replica is left, which can lose
    /// records. A partition's result may be `ELECTION_NOT_NEEDED`.
    pub fn elect_leaders(
        &self,
        unclean: bool,
        partitions: Option<&[TopicPartition]>,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        reject_duplicates("partition", partitions.unwrap_or_default())?;
        let partitions = partitions.map(<[_]>::to_vec);
        self.run("electing leaders", timeout, move |call| elect(call, unclean, partitions))
    }
}

async fn create(mut call: AdminCall, acls: Arc<[Acl]>) -> Result<Vec<Result<()>>> {
    let creation = |a: &Acl| AclCreation {
        resource_type: a.resource_type,
        resource_name: a.name.clone(),
        resource_pattern_type: a.pattern,
        principal: a.principal.clone(),
        host: a.host.clone(),
        operation: a.operation,
        permission_type: a.permission,
    };
    call.retry_items(acls.len(), |call, pending| {
        let creations = pending.iter().map(|&i| creation(&acls[i])).collect();
        async move {
            call.ensure_brokers().await?;
            let r = call.request(Target::Controller, |_| CreateAclsRequest { creations }).await?;
            Ok(match_results(
                &pending,
                |i| i,
                pending
                    .iter()
                    .copied()
                    .zip(r.results.into_iter().map(|r| outcome(r.error_code, r.error_message))),
            ))
        }
    })
    .await
}

async fn describe(mut call: AdminCall, filter: AclFilter) -> Result<Vec<Acl>> {
    call.retry(|call| {
        let f = filter.clone();
        async move {
            let request = |_| DescribeAclsRequest {
                resource_type_filter: f.resource_type,
                resource_name_filter: f.name,
                pattern_type_filter: f.pattern,
                principal_filter: f.principal,
                host_filter: f.host,
                operation: f.operation,
                permission_type: f.permission,
            };
            let r = call.request(Target::Any, request).await?;
            outcome(r.error_code, r.error_message)?;
            let mut acls = Vec::new();
            for of in r.resources {
                acls.extend(of.acls.into_iter().map(|a| Acl {
                    resource_type: of.resource_type,
                    name: of.resource_name.clone(),
                    pattern: of.pattern_type,
                    principal: a.principal,
                    host: a.host,
                    operation: a.operation,
                    permission: a.permission_type,
                }));
            }
            Ok(acls)
        }
    })
    .await
}

async fn delete(mut call: AdminCall, filters: Arc<[AclFilter]>) -> Result<Vec<DeletedAcls>> {
    let filter = |f: &AclFilter| DeleteAclsFilter {
        resource_type_filter: f.resource_type,
        resource_name_filter: f.name.clone(),
        pattern_type_filter: f.pattern,
        principal_filter: f.principal.clone(),
        host_filter: f.host.clone(),
        operation: f.operation,
        permission_type: f.permission,
    };

    let done = call
        .retry_items(filters.len(), |call, pending| {
            let filters = pending.iter().map(|&i| filter(&filters[i])).collect();
            async move {
                call.ensure_brokers().await?;
                let r = call.request(Target::Controller, |_| DeleteAclsRequest { filters }).await?;

                let row =
                    |r: wellhead_wire::messages::delete_acls_response::DeleteAclsFilterResult| {
                        outcome(r.error_code, r.error_message)?;
                        let mut row = DeletedAcls::default();
                        for m in r.matching_acls {
                            match outcome(m.error_code, m.error_message) {
                                Ok(()) => row.acls.push(Acl {
                                    resource_type: m.resource_type,
                                    name: m.resource_name,
                                    pattern: m.pattern_type,
                                    principal: m.principal,
                                    host: m.host,
                                    operation: m.operation,
                                    permission: m.permission_type,
                                }),
                                Err(e) => row.error = Some(e),
                            }
                        }
                        Ok(row)
                    };

                Ok(match_results(
                    &pending,
                    |i| i,
                    pending.iter().copied().zip(r.filter_results.into_iter().map(row)),
                ))
            }
        })
        .await?;

    Ok(done
        .into_iter()
        .map(|r| r.unwrap_or_else(|e| DeletedAcls { acls: Vec::new(), error: Some(e) }))
        .collect())
}

async fn describe_scram(
    mut call: AdminCall,
    users: Option<Vec<String>>,
) -> Result<Outcomes<Vec<ScramCredential>>> {
    call.retry(|call| {
        let users =
            users.as_ref().map(|u| u.iter().map(|name| UserName { name: name.clone() }).collect());
        async move {
            call.ensure_brokers().await?;
            let r = call
                .request(Target::Controller, |_| DescribeUserScramCredentialsRequest { users })
                .await?;
            outcome(r.error_code, r.error_message)?;
            let response = r.results.into_iter().map(|u| {
                let all = u
                    .credential_infos
                    .into_iter()
                    .map(|c| ScramCredential { mechanism: c.mechanism, iterations: c.iterations });
                (u.user, outcome(u.error_code, u.error_message).map(|()| all.collect()))
            });
            Ok(response.collect())
        }
    })
    .await
}

async fn alter_scram(
    mut call: AdminCall,
    changes: Arc<[(String, ScramChange)]>,
) -> Result<Outcomes<()>> {
    call.retry(|call| {
        let mut request = AlterUserScramCredentialsRequest::default();
        for (name, change) in changes.iter() {
            let name = name.clone();
            match change {
                ScramChange::Set { credential: c, salt, salted } => {
                    request.upsertions.push(ScramCredentialUpsertion {
                        name,
                        mechanism: c.mechanism,
                        iterations: c.iterations,
                        salt: salt.clone().into(),
                        salted_password: salted.clone().into(),
                    });
                }
                ScramChange::Delete { mechanism } => {
                    request.deletions.push(ScramCredentialDeletion { name, mechanism: *mechanism });
                }
            }
        }
        async move {
            call.ensure_brokers().await?;
            let r = call.request(Target::Controller, |_| request).await?;
            Ok(r.results
                .into_iter()
                .map(|u| (u.user, outcome(u.error_code, u.error_message)))
                .collect())
        }
    })
    .await
}

/// The first ElectLeaders version that supports unclean elections.
const WITH_ELECTION_TYPE: i16 = 1;

async fn elect(
    mut call: AdminCall,
    unclean: bool,
    partitions: Option<Vec<TopicPartition>>,
) -> Result<Vec<(TopicPartition, Result<()>)>> {
    call.retry(|call| {
        let by_topic = partitions.as_ref().map(|all| {
            let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
            for p in all {
                topics.entry(&p.topic).or_default().push(p.partition);
            }
            topics
                .into_iter()
                .map(|(topic, partitions)| TopicPartitions { topic: topic.to_owned(), partitions })
                .collect::<Vec<_>>()
        });

        async move {
            call.ensure_brokers().await?;
            let mut too_old = false;
            let timeout_ms = call.remaining_ms();
            let request = |version| {
                too_old = unclean && version < WITH_ELECTION_TYPE;
                // Send no partitions to a broker that would run a preferred election instead.
                let topic_partitions = if too_old { Some(Vec::new()) } else { by_topic };
                ElectLeadersRequest {
                    election_type: i8::from(unclean && !too_old),
                    topic_partitions,
                    timeout_ms,
                }
            };

            let r = call.request(Target::Controller, request).await?;
            if too_old {
                return Err(Error::new(
                    Code::UNSUPPORTED_FEATURE,
                    "the broker does not support unclean elections: it has only version 0 of \
                     ElectLeaders",
                ));
            }
            outcome(r.error_code, None)?;

            let rows = r.replica_election_results.into_iter().flat_map(|t| {
                let topic: Arc<str> = t.topic.into();
                t.partition_result.into_iter().map(move |p| {
                    (
                        TopicPartition::new(topic.clone(), p.partition_id),
                        outcome(p.error_code, p.error_message),
                    )
                })
            });
            Ok(rows.collect())
        }
    })
    .await
}
