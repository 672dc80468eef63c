//! Changes the owners of objects: by ALTER ... OWNER TO, and when their users have been deleted.

use super::instance::check_rights;
use super::node::{Node, REQUEST_TIMEOUT};
use super::session::Session;
use super::{shadowing, sink};
use crate::catalog::Object;
use crate::protocol::NodeRequest;
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_broker::extension::Operation;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The object with its new owner, who is the caller unless `user` names one.
///
/// A query runs with its owner's rights, so owning it is not enough to give it away. Alter on the
/// cluster is, since it also allows setting that user's password.
pub fn transfer(session: &Session<'_>, object: &Object, user: Option<&str>) -> Result<Object> {
    let Session { node, caller, .. } = session;
    let owner = match user {
        Some(user) if caller.principal().strip_prefix("User:") != Some(user) => {
            session.authorize_cluster(Operation::Alter)?;
            node.host.user(user, caller)?
        }
        _ => (*caller).clone(),
    };
    let new = Object { owner, ..object.clone() };
    let check = || {
        node.host.check_owner(&new.owner)?;
        check_rights(node, &new)?;
        sink::check_connection(node, &new)?;
        let members = new.members().iter().map(|member| new.member_object(member));
        members.chain([new.clone()]).try_for_each(|each| shadowing::check_owner(node, &each))
    };
    check().map_err(|e: Error| {
        e.reworded(format!("{} keeps its owner, because {}", object.name, e.message()))
    })?;
    Ok(new)
}

/// Whether ALTER with this keyword may name the object. As in PostgreSQL, TABLE names any relation.
pub fn is_kind(object: &Object, keyword: &str) -> bool {
    match keyword {
        "table" => object.relation.is_some(),
        "materialized view" => object.relation.is_some() && object.job.is_some(),
        "query" => object.job.is_some(),
        kind => object.kind() == kind,
    }
}

/// Gives the objects of deleted users to their tombstones.
pub fn disown_deleted_users(node: &Node) -> Result<()> {
    let deadline_ms = node.now_ms() + REQUEST_TIMEOUT.as_millis() as i64;
    loop {
        match try_disown(node) {
            // The catalog has changed meanwhile, or is between two leaders.
            Err(_) if node.now_ms() < deadline_ms => std::thread::sleep(RETRY_INTERVAL),
            outcome => return outcome,
        }
    }
}

fn try_disown(node: &Node) -> Result<()> {
    let synced = node.sync(None)?;
    let stored = synced.catalog.live().filter(|object| object.member_of.is_none());
    let orphans =
        stored.filter(|o| node.host.is_deleted(&o.owner) && o.owner != o.owner.tombstone());
    let mut dependents: Vec<_> = orphans.map(|o| o.given_to(o.owner.tombstone())).collect();
    let Some(object) = dependents.pop().map(Box::new) else { return Ok(()) };
    let request = NodeRequest::Commit { base: synced.version, object, dependents };
    node.call(node.leader()?, &request, REQUEST_TIMEOUT)
}
