//! Checks a compiled object against the cluster's topics and its other objects.

use super::node::SCHEMAS_TOPIC;
use super::refill::emptied_topic;
use super::session::Session;
use crate::catalog::{DesiredState, Job, Object, PREFIX};
use crate::protocol::try_again;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Operation;
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_streams::run::default_topic_config;

/// An unfinished DROP may still write or delete its topic.
pub fn await_drops(session: &Session<'_>, new: &Object) -> Result<()> {
    let conflicts = |old: &Object| {
        emptied_topic(old).is_some_and(|topic| uses_topic(new, topic)) || old.name == new.name
    };
    match session.catalog.all().find(|old| old.is_dropped() && conflicts(old)) {
        Some(old) if !session.is_dry_run => {
            Err(try_again(format!("{} is still being dropped", old.name)))
        }
        _ => Ok(()),
    }
}

/// The topic that a declaration has to create.
pub fn missing_topic(
    session: &Session<'_>,
    object: &Object,
    partitions: Option<i32>,
) -> Result<Option<NewTopic>> {
    let Some(topic) = object.topic() else { return Ok(None) };
    session.authorize_topic(Operation::Describe, topic)?;
    if would_create(session, topic) || session.node.admin(session.caller)?.topic(topic)?.is_some() {
        return Ok(None);
    }
    let why = format!("the topic {topic} does not exist: WITH (partitions = 1) creates it");
    Ok(Some(NewTopic {
        name: topic.to_owned(),
        partitions: partitions.ok_or_else(|| Error::new(Code::UNKNOWN_TOPIC_OR_PART, why))?,
        replication: session.node.replication_factor(),
        configs: default_topic_config(object.kind() == "table"),
        ..NewTopic::default()
    }))
}

/// A line for a replacement whose option `partitions` differs from its topic.
pub fn partitions_warning(
    session: &Session<'_>,
    object: &Object,
    partitions: Option<i32>,
) -> Result<String> {
    let is_replacement = session.catalog.get(object.id).is_some();
    if let Some((topic, wanted)) = object.topic().zip(partitions).filter(|_| is_replacement)
        && let Some(found) = session.node.admin(session.caller)?.topic(topic)?
        && found.partitions.len() as i32 != wanted
    {
        return Ok(format!(
            "\nWarning: {topic} keeps its {} partition(s), because the option partitions applies \
             only to a new topic. `wellhead topic alter` adds partitions",
            found.partitions.len()
        ));
    }
    Ok(String::new())
}

/// Refuses a job that could only fail, or that would corrupt its output.
pub fn check_job(session: &Session<'_>, object: &Object, job: &Job) -> Result<()> {
    let name = &object.name;
    let client = session.node.admin(session.caller)?;
    let others = || session.catalog.jobs().filter(|(other, _)| other.id != object.id);
    let writer_of = |topic: &str| others().find(|(_, job)| job.writes.contains(topic));

    for topic in &job.reads {
        session.authorize_topic(Operation::Read, topic)?;
        if writer_of(topic).is_none()
            && !would_create(session, topic)
            && client.topic(topic)?.is_none()
        {
            let why = format!("{name} reads the topic {topic}, which does not exist");
            return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, why));
        }
    }
    super::scale_out::check(session.node, &client, object)?;

    let upstream = session.catalog.upstream(&job.reads);
    for topic in &job.writes {
        check_is_user_topic(topic)?;
        session.authorize_topic(Operation::Write, topic)?;
        if job.reads.contains(topic) || upstream.iter().any(|(_, j)| j.reads.contains(topic)) {
            return Err(Error::invalid_arg(format!(
                "{name} would read its own output through the topic {topic}, without end"
            )));
        }
    }

    if let Some(topic) = object.topic().filter(|_| session.catalog.get(object.id).is_none()) {
        let has_records = match client.topic(topic)? {
            Some(found) => {
                client.offsets(&found, OffsetSpec::Earliest)?
                    != client.offsets(&found, OffsetSpec::Latest)?
            }
            None => false,
        };
        if has_records && !would_delete(session, topic) || writer_of(topic).is_some() {
            let why = format!(
                "the topic {topic} has records or another writer: delete it, select another \
                 by WITH (topic = '...'), or declare a stream on it and use INSERT INTO"
            );
            return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, why));
        }
    }

    if let Some(destination) = job.destination()
        && let Some((other, _)) = others().find(|(_, job)| job.destination() == Some(destination))
    {
        let why = format!("the sink {} already writes to {destination}", other.name);
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}

pub fn uses_topic(object: &Object, topic: &str) -> bool {
    object.topic() == Some(topic)
        || object.job.as_ref().is_some_and(|j| j.reads.contains(topic) || j.writes.contains(topic))
}

pub fn check_is_user_topic(topic: &str) -> Result<()> {
    if topic == SCHEMAS_TOPIC || topic.starts_with("__") || topic.starts_with(PREFIX) {
        let why = format!("the topic {topic} is internal: a statement cannot write or delete it");
        return Err(Error::invalid_arg(why));
    } else if !wellhead_base::ids::topic_name_valid(topic) {
        let why = format!("\"{topic}\" is not a valid topic name: use a-z A-Z 0-9 . _ -");
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}

/// Whether an earlier statement of a dry run creates the topic.
fn would_create(session: &Session<'_>, topic: &str) -> bool {
    session.is_dry_run && session.catalog.live().any(|o| o.created_topics.contains(topic))
}

fn would_delete(session: &Session<'_>, topic: &str) -> bool {
    let mut owners = session.catalog.all().filter(|object| object.topic() == Some(topic));
    owners.any(|o| matches!(o.desired, DesiredState::Dropped { delete_topic_id: Some(_) }))
}
