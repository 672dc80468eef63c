//! Keeps a stored name from hiding a topic on which its owner has no right.
//!
//! A stored name precedes a topic's, so it redirects that topic's readers and writers. Its owner
//! therefore needs Read and Write on the topic. Topics and ACLs change after a name is stored, so
//! each use checks that again, and the topic wins for the other users who can see it.
//!
//! A declaration under its topic's own name decides what everyone reads there, so its author needs
//! Write on that topic. It stays valid afterwards, like the records that the author has written.

use super::node::Node;
use super::session::Session;
use crate::catalog::Object;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_broker::extension::{Identity, Kind, Operation};

/// Refuses a declaration that redefines a topic, unless the caller may write that topic.
pub fn check_declaration(session: &Session<'_>, new: &Object) -> Result<()> {
    let old = session.catalog.get(new.id);
    let is_repeated = old.is_some_and(|old| old.relation == new.relation);
    let topic = new.topic().filter(|topic| topic.eq_ignore_ascii_case(&new.name));
    let Some(topic) = topic.filter(|_| new.job.is_none() && !is_repeated) else { return Ok(()) };
    session.authorize_topic(Operation::Write, topic).map_err(|e| {
        e.reworded(format!(
            "declaring {} would decide what all users read from that topic, so {}. A reader can \
             choose another name, WITH (topic = '{topic}')",
            new.name,
            e.message()
        ))
    })
}

/// Refuses a new name that would hide a topic.
pub fn check_new(session: &Session<'_>, new: &Object) -> Result<()> {
    let old = session.catalog.get(new.id);
    if old.is_some_and(|old| old.topic() == new.topic() && is_owner(&new.owner, old)) {
        return Ok(());
    }
    check_owner(session.node, new)
}

/// Fails if the object hides a topic on which its owner has no right.
pub fn check_owner(node: &Node, new: &Object) -> Result<()> {
    let Some(topic) = hidden_topics(node, new).pop() else { return Ok(()) };
    let (kind, name, user) = (new.kind(), &new.name, new.owner.principal());
    let why = format!(
        "the {kind} {name} would hide the topic {topic}, for which {user} needs Read and Write on \
         that topic: choose another name"
    );
    Err(Error::new(Code::TOPIC_AUTHORIZATION_FAILED, why))
}

/// Refuses the use of an object whose name means a topic to this caller.
pub fn check_use(node: &Node, caller: &Identity, object: &Object) -> Result<()> {
    if is_owner(caller, object) {
        return Ok(());
    }
    let mut hidden = hidden_topics(node, object).into_iter();
    let visible = hidden.find(|t| node.host.permits(caller, Operation::Describe, Kind::Topic, t));
    visible.map_or(Ok(()), |topic| Err(conflict(object, &topic)))
}

/// Refuses to let `old` satisfy an IF NOT EXISTS for a topic, which may not exist yet.
pub fn check_substitute(session: &Session<'_>, old: &Object, topic: &str) -> Result<()> {
    let Session { node, caller, .. } = session;
    let permits = |operation| node.host.permits(caller, operation, Kind::Topic, topic);
    if !is_owner(caller, old) && !may_stand_for(node, old, topic) && permits(Operation::Describe) {
        return Err(conflict(old, topic));
    }
    Ok(())
}

/// Whether the object's name, or one that it reads as a view, means a topic to the caller.
pub fn is_overridden(session: &Session<'_>, object: &Object) -> bool {
    let yields = |object: &Object| check_use(session.node, session.caller, object).is_err();
    let mut inputs = object.uses.iter().filter_map(|name| session.catalog.named(name));
    yields(object) || object.topic().is_none() && inputs.any(|input| yields(input))
}

/// For the reader of a topic, who may have meant the stored object of that name.
pub fn warning(session: &Session<'_>, topic: &str) -> Option<String> {
    let object = session.catalog.named(topic).filter(|object| session.is_visible(object))?;
    let conflict = check_use(session.node, session.caller, object).err()?;
    Some(format!("the query reads the topic {topic}, because {}", conflict.message()))
}

fn hidden_topics(node: &Node, object: &Object) -> Vec<Arc<str>> {
    if object.relation.is_none() || node.host.is_super_user(&object.owner) {
        return Vec::new();
    }
    let mut topics = node.host.topics_named(&object.name);
    topics.retain(|topic| !may_stand_for(node, object, topic));
    topics
}

fn may_stand_for(node: &Node, object: &Object, topic: &str) -> bool {
    let permits = |operation| node.host.permits(&object.owner, operation, Kind::Topic, topic);
    object.topic() == Some(topic) || permits(Operation::Read) && permits(Operation::Write)
}

fn is_owner(caller: &Identity, object: &Object) -> bool {
    object.owner.principal() == caller.principal()
}

fn conflict(object: &Object, topic: &str) -> Error {
    let (kind, name) = (object.kind(), &object.name);
    Error::sql(
        SqlState::InsufficientPrivilege,
        format!(
            "the {kind} {name} belongs to another user, who lacks Read or Write on the topic {topic}: \
         drop the {kind}, or declare the topic under another name"
        ),
    )
}
