//! Decides what DROP removes: the object, its topic, and with CASCADE its dependents.

use super::checks::{check_is_user_topic, uses_topic};
use super::session::Session;
use crate::catalog::{DesiredState, Object, ObjectId};
use wellhead_base::{Error, Result};
use wellhead_broker::extension::Operation;
use wellhead_session::parse_script;

/// The object after DROP. Fails if one that is not in `others` still needs it.
pub fn dropped(
    session: &Session<'_>,
    object: &Object,
    delete: bool,
    others: &[ObjectId],
) -> Result<Object> {
    let (name, topic) = (&object.name, object.topic().filter(|_| delete));
    let remaining =
        || session.catalog.live().filter(|o| o.id != object.id && !others.contains(&o.id));
    let user = remaining().find(|o| o.uses.contains(name));
    if let Some(user) =
        user.or_else(|| remaining().find(|o| topic.is_some_and(|t| uses_topic(o, t))))
    {
        let why = format!("{} uses {name} or its topic: {} first", user.name, removal(user));
        return Err(Error::invalid_arg(why));
    }

    let mut delete_topic_id = None;
    if let Some(topic) = topic {
        check_is_user_topic(topic)?;
        session.authorize_topic(Operation::Delete, topic)?;
        let found = session.node.admin(session.caller)?.topic(topic)?;
        delete_topic_id = found.map(|topic| topic.id.to_string());
    }
    Ok(Object { desired: DesiredState::Dropped { delete_topic_id }, ..object.clone() })
}

/// DROP in the dialect `postgres`. Returns the objects, its own first, and the message.
pub fn with_data(
    session: &Session<'_>,
    object: &Object,
    delete: bool,
    cascade: bool,
) -> Result<(Vec<Object>, String)> {
    let mut all = vec![object];
    let is_next = |all: &[&Object], o: &Object| {
        all.iter().all(|known| known.id != o.id)
            && all.iter().any(|known| o.uses.contains(&known.name))
    };
    while let Some(next) = session.catalog.live().find(|o| cascade && is_next(&all, o)) {
        session.check_may_manage(next)?;
        all.push(next);
    }

    let ids: Vec<_> = all.iter().map(|o| o.id).collect();
    let (mut objects, mut lines) = (Vec::new(), Vec::new());
    for each in all {
        let deletes = delete && each.id == object.id || owns_topic(each);
        objects.push(dropped(session, each, deletes, &ids)?);
        let kept =
            each.topic().filter(|_| !deletes).map(|topic| format!(". Its topic {topic} remains"));
        lines.push(format!("Dropped {}{}", each.name, kept.unwrap_or_default()));
    }
    Ok((objects, lines.join("\n")))
}

/// The message of DROP IF EXISTS for a name that is not in the catalog.
pub fn not_declared(session: &Session<'_>, name: &str) -> String {
    let topic = session.node.admin(session.caller).and_then(|admin| admin.topic(name));
    match topic {
        Ok(Some(_)) => format!(
            "{name} is not declared\nWarning: the topic {name} keeps its rows: delete it with \
             `wellhead topic delete {name}`"
        ),
        _ => format!("{name} does not exist"),
    }
}

/// A classic declaration counts a topic as created if it only might have been.
fn owns_topic(object: &Object) -> bool {
    let is_postgres = || {
        parse_script(&object.statement)
            .is_ok_and(|all| all.iter().any(|s| s.statement.declaration().is_some()))
    };
    object.topic().is_some_and(|topic| object.created_topics.contains(topic))
        && (object.job.is_some() || is_postgres())
}

/// The statement that removes an object.
pub fn removal(object: &Object) -> String {
    match object.kind() {
        "query" => format!("TERMINATE {}", object.name),
        kind => format!("DROP {} {}", kind.to_uppercase(), object.name),
    }
}
