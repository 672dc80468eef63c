//! Decides what DROP removes: the object, its topic, and with CASCADE its dependents.

use super::checks::{check_is_user_topic, uses_topic};
use super::session::Session;
use crate::catalog::{Catalog, DesiredState, Object, ObjectId};
use crate::protocol::Executed;
use wellhead_base::{Error, Result, SqlState};
use wellhead_broker::extension::Operation;
use wellhead_sql::parse::parse_stored;

/// The object after DROP. Fails if one that is not in `others` still needs it.
pub fn dropped(
    session: &Session<'_>,
    object: &Object,
    delete: bool,
    others: &[ObjectId],
) -> Result<Object> {
    let remaining = || {
        let stored = session.catalog.live().filter(|o| o.member_of.is_none());
        stored.filter(|o| o.id != object.id && !others.contains(&o.id))
    };
    let mut dropped = object.clone();
    for (topic, id) in object.pipeline.iter().flat_map(|pipeline| &pipeline.former_topics) {
        let is_adopted = remaining().any(|o| uses_topic(o, topic));
        if !is_adopted && topic_id(session, topic)?.as_ref() == Some(id) {
            dropped.created_topics.insert(topic.clone());
        }
    }
    let mut topics = Vec::from_iter(object.topic().filter(|_| delete));
    topics.extend(pipeline_topics(&dropped));

    let user = remaining().find(|o| object.names().any(|name| o.uses.contains(name)));
    if let Some(user) =
        user.or_else(|| remaining().find(|o| topics.iter().any(|t| uses_topic(o, t))))
    {
        let name = object.names().find(|name| user.uses.contains(*name)).unwrap_or(&object.name);
        return Err(Error::sql(
            SqlState::DependentObjectsStillExist,
            if session.is_visible(user) {
                let removal = removal(&session.catalog, user);
                format!("{} uses {name} or its topic: {removal} first", user.name)
            } else {
                format!("another user's object uses {name} or its topic: have it dropped first")
            },
        ));
    }

    let mut ids = Vec::new();
    for topic in topics {
        check_is_user_topic(topic)?;
        session.authorize_topic(Operation::Delete, topic)?;
        ids.extend(topic_id(session, topic)?);
    }
    dropped
        .pipeline
        .iter_mut()
        .for_each(|pipeline| pipeline.deleted_topic_ids.extend(ids.drain(..)));
    Ok(Object { desired: DesiredState::Dropped { delete_topic_id: ids.pop() }, ..dropped })
}

pub fn topic_id(session: &Session<'_>, topic: &str) -> Result<Option<String>> {
    Ok(session.node.admin(session.caller)?.topic(topic)?.map(|found| found.id.to_string()))
}

/// The topics that DROP PIPELINE deletes: those that it has created, but not that of dead letters.
pub fn pipeline_topics(object: &Object) -> impl Iterator<Item = &str> {
    let has_letters = |topic: &str| {
        object.job.iter().any(|job| job.writes.contains(topic))
            && object.output_topics().all(|own| own != topic)
    };
    let created = object.created_topics.iter().map(String::as_str);
    created.filter(move |topic| object.pipeline.is_some() && !has_letters(topic))
}

/// DROP PIPELINE, and DROP without KEEP TOPIC. Returns the objects, its own first, and the message.
pub fn with_data(
    session: &Session<'_>,
    object: &Object,
    delete: bool,
    cascade: bool,
) -> Result<(Vec<Object>, String)> {
    let mut all = vec![object];
    let is_next = |all: &[&Object], o: &Object| {
        o.member_of.is_none()
            && all.iter().all(|known| known.id != o.id)
            && all.iter().flat_map(|known| known.names()).any(|name| o.uses.contains(name))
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
        let members = each.members().iter().filter_map(|member| member.relation.topic.as_deref());
        let foreign = members.filter(|topic| !each.created_topics.contains(*topic));
        let kept = each.topic().filter(|_| !deletes).into_iter().chain(foreign);
        let kept: Vec<_> = kept.map(|topic| format!(". Its topic {topic} remains")).collect();
        lines.push(format!("Dropped {}{}", each.name, kept.concat()));
    }
    Ok((objects, lines.join("\n")))
}

/// The result of DROP IF EXISTS for a name that is not in the catalog.
pub fn not_declared(session: &Session<'_>, name: &str) -> Executed {
    let topic = session.node.admin(session.caller).and_then(|admin| admin.topic(name));
    if !matches!(topic, Ok(Some(_))) {
        return Executed::message(format!("{name} does not exist"));
    }
    let warning =
        format!("the topic {name} keeps its rows: delete it with `wellhead topic delete {name}`");
    Executed::message(format!("{name} is not declared")).with_warnings(vec![warning])
}

/// A classic declaration counts a topic as created if it only might have been.
fn owns_topic(object: &Object) -> bool {
    let is_postgres =
        || parse_stored(&object.statement).is_ok_and(|s| s.statement.declaration().is_some());
    object.topic().is_some_and(|topic| object.created_topics.contains(topic))
        && (object.job.is_some() || is_postgres())
}

/// The statement that removes an object.
pub fn removal(catalog: &Catalog, object: &Object) -> String {
    let object = catalog.stored(object);
    match object.kind() {
        "query" => format!("TERMINATE {}", object.name),
        kind => format!("DROP {} {}", kind.to_uppercase(), object.name),
    }
}
