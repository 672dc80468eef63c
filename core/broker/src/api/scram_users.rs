//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554). Responses reveal only a
//! credential's mechanism and iteration count.

use super::audited;
use super::codes::{code_and_message, default_message};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::{BTreeMap, HashSet, btree_map};
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_state::image::{AlterUser, NewPassword};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use wellhead_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use wellhead_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeUserScramCredentialsRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::Describe) {
        let error_message = Some(default_message(code));
        return Ok(context.respond(&DescribeUserScramCredentialsResponse {
            error_code: code.get(),
            error_message,
            ..Default::default()
        }));
    }

    let image = node.metadata.image();
    let known: BTreeMap<&str, Vec<CredentialInfo>> = image
        .users()
        .map(|(name, all)| {
            (
                name,
                all.map(|(m, c)| CredentialInfo {
                    mechanism: m.id(),
                    iterations: c.iterations as i32,
                })
                .collect(),
            )
        })
        .collect_btree();

    let mut requested = BTreeMap::new();
    match request.users.filter(|u| !u.is_empty()) {
        None => requested.extend(known.keys().map(|name| ((*name).to_owned(), Code::NONE))),
        Some(users) => {
            for user in users {
                let exists = known.contains_key(user.name.as_str());
                match requested.entry(user.name) {
                    btree_map::Entry::Vacant(e) => {
                        e.insert(if exists { Code::NONE } else { Code::RESOURCE_NOT_FOUND });
                    }
                    btree_map::Entry::Occupied(mut e) => drop(e.insert(Code::DUPLICATE_RESOURCE)),
                }
            }
        }
    }

    let results = requested
        .into_iter()
        .map(|(user, code)| {
            let error_message = match code {
                Code::NONE => None,
                Code::DUPLICATE_RESOURCE => {
                    Some(format!("The user '{user}' is named more than once."))
                }
                _ => Some(format!("The user '{user}' has no SCRAM credentials.")),
            };
            let credential_infos = if code.is_ok() {
                known.get(user.as_str()).cloned().unwrap_or_default()
            } else {
                Vec::new()
            };
            DescribeUserScramCredentialsResult {
                user,
                error_code: code.get(),
                error_message,
                credential_infos,
            }
        })
        .collect();

    Ok(context.respond(&DescribeUserScramCredentialsResponse {
        error_message: None,
        results,
        ..DescribeUserScramCredentialsResponse::default()
    }))
}

pub(super) fn alter(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterUserScramCredentialsRequest = body.decode(&context)?;
    let deletions = request.deletions.into_iter().map(|d| AlterUser {
        name: d.name,
        mechanism: d.mechanism,
        new: None,
    });
    let upsertions = request.upsertions.into_iter().map(|u| AlterUser {
        name: u.name,
        mechanism: u.mechanism,
        new: Some(NewPassword {
            salt: u.salt.to_vec(),
            salted: u.salted_password.to_vec(),
            iterations: u.iterations,
        }),
    });
    let requested: Vec<AlterUser> = deletions.chain(upsertions).collect();

    let result = |(user, r): (String, Result<(), Error>)| {
        let (error_code, error_message) = code_and_message(&r);
        AlterUserScramCredentialsResult { user, error_code, error_message }
    };
    let mut seen = HashSet::new();
    let names: Vec<String> =
        requested.iter().filter(|a| seen.insert(a.name.as_str())).map(|a| a.name.clone()).collect();
    let all = move |e: &Error| names.into_iter().map(|n| result((n, Err(e.clone())))).collect();

    if let Err(code) = context.authorizer(node).cluster(Operation::Alter) {
        let results = all(&Error::new(code, default_message(code)));
        return Ok(
            context.respond(&AlterUserScramCredentialsResponse { throttle_time_ms: 0, results })
        );
    }

    let node = node.clone();
    let peer = context.peer.clone();
    Ok(context.respond_exclusive(async move {
        let altered = async {
            disown_namesakes(&node, &requested).await?;
            audited::command(&node, &peer, move |image, _| image.alter_users(&requested)).await
        };
        let results = match altered.await {
            Ok(results) => results.into_iter().map(result).collect(),
            Err(e) => all(&e),
        };
        AlterUserScramCredentialsResponse { throttle_time_ms: 0, results }
    }))
}

/// Keeps new users from inheriting the stored queries of deleted ones. This happens before their
/// creation, because a deletion must succeed even while the catalog is unavailable.
async fn disown_namesakes(node: &Arc<Node>, requested: &[AlterUser]) -> Result<(), Error> {
    let is_new = |a: &AlterUser| a.new.is_some() && !node.has_password(&a.name);
    if !requested.iter().any(is_new) || node.metadata.image().catalog().is_none() {
        return Ok(());
    }
    let owned = node.clone();
    let disown = move || owned.extension.get().map_or(Ok(()), |e| e.hooks.disown_deleted_users());
    let outcome = node.spawn_blocking(disown).await;
    outcome.unwrap_or_else(|_| Err(Code::UNKNOWN_SERVER_ERROR.into())).map_err(|e| {
        let why = "cannot check whether an earlier user of this name has left stored queries";
        Error::new(Code::COORDINATOR_NOT_AVAILABLE, format!("{why}: {}. Try again", e.message()))
    })
}
