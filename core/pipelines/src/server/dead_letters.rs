//! The dead letters of stored queries: the option `dead_letter_topic`, SKIP, REPLAY and the counts.

use super::node::{Node, REQUEST_TIMEOUT};
use super::session::Session;
use crate::catalog::{DesiredState, Object, to_json};
use crate::protocol::Executed;
use crate::protocol::Status;
use std::collections::BTreeMap;
use wellhead_base::ids::topic_name_valid;
use wellhead_base::{Error, Result, SqlState};
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_client::admin::{ConfigResource, ResourceType};
use wellhead_formats::format::{Format, InputCheck};
use wellhead_sql::syntax::RecoveryAction;
use wellhead_streams::run::{App, EXCLUSION_PREFIX};
use wellhead_streams_plan::{Checked, NodeKind, NodeOp, Plan, Sink, SourceKind};

/// Warnings travel in every heartbeat.
const TEXT_CHARS_MAX: usize = 700;
const NAME_BYTES_MAX: usize = 512;
const SKIPPED_MAX: usize = 1_000;
const EARLIER_LOSSES: &str = "an earlier run or a rebuild has had failed values or dropped rows, \
                              which the node's log names. Once their cause is gone, replace the \
                              query WITH (backfill = true)";

/// Stores the topic as a sink for each source's unreadable records.
pub fn attach_topic(plan: &mut Plan, topic: &str) -> Result<()> {
    if plan.nodes.iter().any(|n| matches!(&n.op, NodeOp::Sink(sink) if sink.topic == topic)) {
        return Err(Error::invalid_arg("dead_letter_topic must differ from the query's own topic"));
    }
    let is_source = |at: &usize| match &plan.nodes[*at].op {
        NodeOp::Source(source) => source.kind != SourceKind::Global,
        _ => false,
    };
    for source in (0..plan.nodes.len()).filter(is_source).collect::<Vec<_>>() {
        let letters = plan.push(NodeOp::DeadLetters, vec![source]);
        let sink = Sink {
            topic: topic.to_owned(),
            format: Format::Json,
            key_format: None,
            columns: None,
            key: None,
            partitions: Some(1),
        };
        plan.push(NodeOp::Sink(sink), vec![letters]);
    }
    Ok(())
}

/// Undoes `attach_topic`, because the dead-letter queue writes that topic.
fn detach_topic(plan: &mut Plan) -> Option<String> {
    let mut topic = None;
    while let [.., letters, last] = &plan.nodes[..]
        && let (NodeOp::DeadLetters, NodeOp::Sink(sink)) = (&letters.op, &last.op)
    {
        topic = Some(sink.topic.clone());
        plan.nodes.truncate(plan.nodes.len() - 2);
    }
    topic
}

/// The streams properties of a query's dead-letter queue.
pub fn properties(node: &Node, object: &Object, plan: &mut Plan) -> Result<[(String, String); 4]> {
    let replay = Some(object.recovery.replay).filter(|id| *id != 0).map(|id| id.to_string());
    let all = [
        ("dead.letter.topic", detach_topic(plan).unwrap_or_default()),
        ("dead.letter.skip", object.recovery.skipped.join(",")),
        ("dead.letter.replay", replay.unwrap_or_default()),
        ("sink.configs", sink_configs(node, object)?),
    ];
    Ok(all.map(|(name, value)| (name.to_owned(), value)))
}

/// The owner needs only Write on the outputs, so the node describes them.
fn sink_configs(node: &Node, object: &Object) -> Result<String> {
    let is_hidden = |topic: &&String| {
        !node.host.permits(&object.owner, Operation::DescribeConfigs, Kind::Topic, topic)
    };
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for name in object.job.iter().flat_map(|job| &job.writes).filter(is_hidden) {
        let topic = ConfigResource { kind: ResourceType::Topic, name: name.clone() };
        let found =
            node.admin(&Identity::node())?.admin.describe_configs(&[topic], REQUEST_TIMEOUT)?;
        let entries = found.into_iter().filter_map(|(_, entries)| entries.ok()).flatten();
        all.insert(name, entries.filter_map(|entry| Some((entry.name, entry.value?))).collect());
    }
    Ok(to_json(&all))
}

/// Records a SKIP or REPLAY in the object, and returns the statement's result.
pub fn apply(
    session: &Session<'_>,
    object: &mut Object,
    action: RecoveryAction,
    request_id: u64,
) -> Result<Executed> {
    let (prefix, is_sink) = (object.topic_prefix(), object.is_sink());
    let error = session.status(object).error.unwrap_or_default();
    let Object { name, job, recovery, desired, .. } = object;
    if job.is_none() {
        return Err(Error::sql(
            SqlState::WrongObjectType,
            format!("{name} has no query: see SHOW QUERIES"),
        ));
    }

    let when = if *desired == DesiredState::Running { "" } else { " after RESUME" };
    let RecoveryAction::Skip(record) = action else {
        recovery.replay = request_id.max(1);
        return Ok(Executed::message(format!("{name} replays its dead letters{when}")));
    };

    let input = record.strip_prefix(EXCLUSION_PREFIX).filter(|input| input.contains('@'));
    let position = input.unwrap_or(&record);
    if !is_record_name(position) {
        return Err(Error::invalid_arg(format!(
            "SKIP takes a record such as 'orders-0@17': copy it from the error of {name}"
        )));
    }
    if let Some((topic, _)) = position.split_once('@').and_then(|(at, _)| at.rsplit_once('-'))
        && !topic.starts_with(&prefix)
        && job.iter().all(|job| !job.reads.contains(topic))
    {
        return Err(Error::invalid_arg(format!(
            "{name} does not read the topic {topic}: copy the record from its error"
        )));
    }

    let is_awaited = error.contains(&format!("'{}'", record.replace('\'', "''")));
    let warn =
        |message, warning: &str| Executed::message(message).with_warnings(vec![warning.into()]);
    let executed = if is_sink && (input.is_some() || !position.contains('@') && !is_awaited) {
        let why = "nothing is skipped, because a sink names a record like 'orders-0@17', or the \
                   loss at which it waits: copy it from the sink's error";
        return Ok(warn(format!("{name} is unchanged"), why));
    } else if input.is_some() || is_awaited {
        Executed::message(format!("{name} skips {record}{when}"))
    } else {
        let why = "the record is skipped only if it fails from now on";
        warn(format!("{name} has not stopped at {record}"), why)
    };
    recovery.skipped.retain(|other| *other != record);
    if recovery.skipped.len() >= SKIPPED_MAX {
        return Err(Error::invalid_arg(format!(
            "{name} already skips {SKIPPED_MAX} records: remove the option strict instead"
        )));
    }
    recovery.skipped.push(record);
    Ok(executed)
}

/// `TOPIC-PARTITION@OFFSET`, or `SCOPE/CONTENT`.
fn is_record_name(name: &str) -> bool {
    let by_offset = || {
        let (partition, offset) = name.split_once('@')?;
        let (topic, partition) = partition.rsplit_once('-')?;
        let (partition, offset): (u32, u64) = (partition.parse().ok()?, offset.parse().ok()?);
        (format!("{topic}-{partition}@{offset}") == name).then_some(topic)
    };
    let by_content =
        name.split_once('/').filter(|_| name.len() <= NAME_BYTES_MAX && !name.contains([',', '@']));
    by_content.map(|(of, _)| of).or_else(by_offset).is_some_and(topic_name_valid)
}

/// Only committed work counts, because a restart repeats the rest.
pub fn report(app: &App, dropped_before: u64, status: &mut Status) {
    let (counts, has_error) = (app.dead_letter_counts(), status.error.is_some());
    // Every instance reads the global tables.
    let at_start = if status.instance == 0 { counts.dropped_at_start } else { 0 };
    status.dropped = status.dropped.max(dropped_before + counts.dropped + at_start);
    status.dead_letters = counts.stored.or(status.dead_letters);
    status.has_losses |= counts.has_losses;

    let checks = input_checks(app.plan());
    let warnings = checks.iter().flat_map(InputCheck::all_warnings).chain(app.timing_warnings());
    // The error already has the cause of a record that this run has lost.
    let cause = counts.cause.filter(|_| !has_error).map(|cause| format!("dead letter: {cause}"));
    let earlier = (status.has_losses && status.dropped == 0).then(|| EARLIER_LOSSES.to_owned());
    status.warnings = summary(&warnings.chain(cause).chain(earlier).collect::<Vec<_>>());
}

fn input_checks(plan: &Checked) -> Vec<InputCheck> {
    let mut checks = Vec::new();
    for (_, source) in plan.sources() {
        checks.push(InputCheck::logged(source));
        for node in &plan.nodes {
            if let NodeKind::Plan(NodeOp::Sink(sink)) = &node.kind {
                checks.push(InputCheck::logged_for_output(source, &sink.topic));
            }
        }
    }
    checks
}

pub fn summary(warnings: &[String]) -> Option<String> {
    (!warnings.is_empty()).then(|| warnings.join("\n").chars().take(TEXT_CHARS_MAX).collect())
}
