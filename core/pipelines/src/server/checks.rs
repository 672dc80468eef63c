//! Checks a compiled object against the cluster's topics and its other objects.

use super::drops::pipeline_topics;
use super::node::SCHEMAS_TOPIC;
use super::refill::emptied_topic;
use super::session::Session;
use crate::catalog::{DesiredState, Job, Object, PREFIX};
use crate::edit::impact::checked_plan;
use crate::protocol::try_again;
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Operation;
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_streams::run::default_topic_config;

/// An unfinished DROP may still write or delete its topic.
pub fn await_drops(session: &Session<'_>, new: &Object) -> Result<()> {
    let conflicts = |old: &Object| {
        let mut topics = emptied_topic(old).into_iter().chain(pipeline_topics(old));
        topics.any(|topic| uses_topic(new, topic)) || old.name == new.name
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
        replication: -1,
        configs: default_topic_config(object.kind() == "table"),
        ..NewTopic::default()
    }))
}

/// A warning for a replacement whose option `partitions` differs from its topic.
pub fn partitions_warning(
    session: &Session<'_>,
    object: &Object,
    partitions: Option<i32>,
) -> Result<Option<String>> {
    let is_replacement = session.catalog.get(object.id).is_some();
    if let Some((topic, wanted)) = object.topic().zip(partitions).filter(|_| is_replacement)
        && let Some(found) = session.node.admin(session.caller)?.topic(topic)?
        && found.partitions.len() as i32 != wanted
    {
        return Ok(Some(format!(
            "{topic} keeps its {} partition(s), because the option partitions applies \
             only to a new topic. `wellhead topic alter` adds partitions",
            found.partitions.len()
        )));
    }
    Ok(None)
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
    super::adoption::check_rights(session.node, object)?;
    super::scale_out::check(&client, object)?;

    let upstream = session.catalog.upstream(&job.reads);
    for topic in &job.writes {
        check_is_user_topic(topic)?;
        session.authorize_topic(Operation::Write, topic)?;
        if job.reads.contains(topic) || upstream.iter().any(|(_, j)| j.reads.contains(topic)) {
            return Err(Error::invalid_arg(format!(
                "{name} would read its own output through the topic {topic}, without end"
            )));
        }
        let computes = |o: &Object| o.pipeline.is_some() && o.output_topics().any(|t| t == topic);
        if let Some((pipeline, _)) = others().find(|(other, _)| computes(other)) {
            let why = format!("only the pipeline {} can write the topic {topic}", pipeline.name);
            return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, why));
        }
    }

    let old = session.catalog.get(object.id);
    let is_own = |topic: &str| {
        let is_created = object.created_topics.contains(topic) && writer_of(topic).is_none();
        is_created && (old.is_some() || object.adopted().is_some())
            || old.is_some_and(|old| old.output_topics().any(|own| own == topic))
    };
    for topic in object.output_topics().filter(|t| object.kind() != "query" && !is_own(t)) {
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

/// A line for a new table that combines two results of one topic, which are committed separately.
/// Windows and lookups wait for their inputs' writers instead.
pub fn diamond_warning(session: &Session<'_>, object: &Object) -> Option<String> {
    let is_new = session.catalog.get(object.id).is_none();
    let job = object.job.as_ref().filter(|job| is_new && job.reads.len() > 1)?;
    let is_exposed = checked_plan(object).is_some_and(|plan| {
        matches!(object.kind(), "table" | "pipeline")
            && plan.nodes.iter().all(|n| n.window.is_none())
    });

    let inputs = job.reads.iter().filter(|_| is_exposed).map(|topic| {
        let mut upstream = session.catalog.upstream(&[topic.clone()].into());
        upstream.retain(|(query, _)| session.is_visible(query));
        let origins = upstream.iter().flat_map(|(_, job)| &job.reads).chain([topic]);
        (topic, upstream.last().map(|(writer, _)| writer.id), origins.collect::<BTreeSet<_>>())
    });
    let inputs: Vec<_> = inputs.collect();
    for (at, (a, writer, origins)) in inputs.iter().enumerate() {
        for (b, _, others) in inputs[at + 1..].iter().filter(|(_, other, _)| other != writer) {
            if let Some(common) = origins.intersection(others).next() {
                return Some(format!(
                    "the changes of {common} reach {} through {a} and {b} in separate \
                     commits, so it can briefly show a result that was never true. CREATE \
                     PIPELINE commits such statements together",
                    object.name
                ));
            }
        }
    }
    None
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
    let mut dropped = session.catalog.all().filter(|object| object.is_dropped());
    owners.any(|o| matches!(o.desired, DesiredState::Dropped { delete_topic_id: Some(_) }))
        || dropped.any(|object| pipeline_topics(object).any(|deleted| deleted == topic))
}
