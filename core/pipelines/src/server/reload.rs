//! Rebuilds the queries that read a topic after `load --replace` or `topic restore`, as an edit of
//! each would.

use super::cascade::Cascade;
use super::node::REQUEST_TIMEOUT;
use super::session::Session;
use super::statements::on_planner_thread;
use super::{readers, replace};
use crate::catalog::Object;
use crate::edit::impact::{Action, Impact, checked_plan};
use crate::edit::obstacle::Refusal;
use crate::protocol::{Execute, Executed, Files, NodeRequest, try_again};
use wellhead_base::ids::LOAD_PREFIX;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{Kind, Operation};
use wellhead_session::stored::protocol::Rebuild;
use wellhead_sql::parse::parse_stored;

/// Returns what the user must know about the topic's readers.
pub fn rebuild(session: &Session<'_>, request: &Rebuild) -> Result<Vec<String>> {
    let topic = &request.topic;
    session.authorize_topic(Operation::Delete, topic)?;
    if request.is_dry_run {
        check_no_writer(session, topic)?;
    }
    let readers = session.catalog.jobs().filter(|(_, job)| job.reads.contains(topic));
    let (kept, queries): (Vec<&Object>, Vec<_>) = readers
        .map(|(object, _)| &**object)
        .partition(|object| object.is_sink() || object.edit.backfill == Some(false));
    let mut lines = Vec::new();
    let is_retry = session.catalog.all().any(|object| object.revision == request.request_id);
    if !queries.is_empty() && !is_retry {
        let report =
            on_planner_thread(session, &|| rebuild_queries(session, request, &queries, false))?;
        lines.extend(report.report().lines().map(str::to_owned));
    }
    for reader in kept.iter().filter(|reader| session.may_manage(reader)) {
        let (kind, name) = (reader.kind(), &reader.name);
        lines.push(format!("the {kind} {name} keeps the earlier rows of {topic} too"));
    }
    if !request.is_dry_run {
        lines.extend(groups_notice(session, topic));
    }
    Ok(lines)
}

/// Commits the rebuild while the topic is missing, and succeeds once the earlier instances have
/// stopped. No query can start without its source, so none adds restored records to its old state.
pub fn prepare_restore(session: &Session<'_>, request: &Rebuild) -> Result<Vec<String>> {
    let (topic, revision) = (&request.topic, request.request_id);
    let changed: Vec<_> = session.catalog.all().filter(|o| o.revision == revision).collect();
    if let Some(running) = changed.iter().find(|object| {
        session.catalog.node_of(object.id).is_some() && session.status(object).revision != revision
    }) {
        return Err(try_again(format!("{} has not stopped yet", running.name)));
    } else if !changed.is_empty() {
        return Ok(Vec::new());
    }
    let readers = session.catalog.jobs().filter(|(_, job)| job.reads.contains(topic));
    let (sinks, queries): (Vec<&Object>, Vec<_>) =
        readers.map(|(object, _)| &**object).partition(|object| object.is_sink());
    let mut lines = Vec::new();
    if !queries.is_empty() {
        session.authorize_topic(Operation::Delete, topic)?;
        if session.node.host.has_topic(topic) {
            return Err(try_again(format!("the topic {topic} exists")));
        }
        queries.iter().try_for_each(|query| check_rereads(session, query, topic))?;
        let report =
            on_planner_thread(session, &|| rebuild_queries(session, request, &queries, true))?;
        if !request.is_dry_run {
            return Err(try_again("the queries have not stopped yet"));
        }
        lines.extend(report.report().lines().map(str::to_owned));
    }
    let sinks = sinks.iter().filter(|sink| session.may_manage(sink));
    lines.extend(sinks.map(|sink| format!("the sink {} writes the records again", sink.name)));
    Ok(lines)
}

/// Fails unless reading the topic from its beginning gives the query's results again.
fn check_rereads(session: &Session<'_>, query: &Object, topic: &str) -> Result<()> {
    session.check_may_manage(query)?;
    let from_latest = checked_plan(query)
        .is_some_and(|plan| plan.sources().any(|(_, s)| s.topic == topic && s.from_latest));
    let why = if query.edit.backfill == Some(false) {
        "has backfill = false, so it would count the records twice"
    } else if from_latest {
        "reads it with from = 'latest', so it would count records that it has skipped"
    } else {
        return Ok(());
    };
    Err(Error::invalid_arg(format!("the {} {} {why}", query.kind(), query.name)))
}

/// A query would never write its deleted results again.
fn check_no_writer(session: &Session<'_>, topic: &str) -> Result<()> {
    let mut jobs = session.catalog.jobs().map(|(object, _)| object);
    let writer = jobs.find(|object| object.output_topics().any(|output| output == topic));
    let Some(writer) = writer else { return Ok(()) };
    let name = if session.may_manage(writer) { &writer.name } else { "of another user" };
    Err(Error::invalid_arg(format!(
        "it holds the results of the stored query {name}. Remove that query, or load into \
         another topic"
    )))
}

fn rebuild_queries(
    session: &Session<'_>,
    request: &Rebuild,
    queries: &[&Object],
    is_restore: bool,
) -> Result<Executed> {
    let mut cascade = Cascade {
        before: session,
        after: session.clone(),
        request: &Execute { request_id: request.request_id, ..Execute::default() },
        is_edited: true,
    };
    let mut warnings = Vec::new();
    for query in queries.iter().filter(|_| !is_restore) {
        session.check_may_manage(query)?;
        warnings.extend(recompile(&mut cascade, query)?);
    }

    for query in queries {
        let mut stale = cascade.after.catalog.get(query.id).map_or(*query, AsRef::as_ref).clone();
        stale.edit.has_stale_rows = true;
        // Its other missing sources cannot be checked, and will be read from their beginning too.
        let reads = query.job.iter().flat_map(|job| &job.reads);
        let missing = reads.filter(|topic| is_restore && !session.node.host.has_topic(topic));
        let topics = missing.chain([&request.topic]);
        stale.edit.source_versions.extend(topics.map(|topic| (topic.clone(), request.request_id)));
        cascade.after.stage(&stale);
    }

    let all: Vec<_> = session.catalog.jobs().map(|(object, _)| object.id).collect();
    let (jobs, report) = replace::assess(&cascade, &all).map_err(to_error)?;
    let message = summary(&jobs, if is_restore { "restored" } else { "new" });
    warnings.extend(report.warnings);
    if !request.is_dry_run {
        let objects = replace::changed_objects(&cascade, jobs, &queries[0].name)?;
        commit(session, objects, request.request_id)?;
    }
    Ok(Executed::message(message).with_warnings(warnings))
}

/// Stages a query and its dependents with the topic's new schema. Returns warnings. A classic one
/// keeps its plan.
fn recompile(cascade: &mut Cascade<'_>, query: &Object) -> Result<Vec<String>> {
    if query.has_classic_query() {
        return Ok(Vec::new());
    }
    let (statement, staged) = (parse_stored(&query.statement)?, cascade.after.clone());
    match cascade.compile(query, &statement, &Files::new(), false).and_then(|new| cascade.run(&new))
    {
        Err(e) if e.code == Code::INVALID_ARG => {
            cascade.after = staged;
            let (name, why) = (&query.name, e.message());
            Ok(vec![format!("{name} does not fit the new columns, and must be replaced: {why}")])
        }
        // The server cannot read the files of the statement again, so the query keeps its plan.
        Err(e) if e.code == Code::POLICY_VIOLATION => Ok(Vec::new()),
        result => result,
    }
}

fn commit(session: &Session<'_>, mut objects: Vec<Object>, revision: u64) -> Result<()> {
    objects.iter_mut().for_each(|object| object.revision = revision);
    let (node, object) = (session.node, Box::new(objects.remove(0)));
    let request = NodeRequest::Commit { base: session.version, object, dependents: objects };
    node.call::<()>(node.leader()?, &request, REQUEST_TIMEOUT)?;
    node.heartbeat.set();
    Ok(())
}

fn summary(jobs: &[Impact], which: &str) -> String {
    let rebuilt = jobs.iter().filter(|job| job.action != Action::Continue);
    let names: Vec<_> = rebuilt.map(|job| job.object.name.as_str()).collect();
    format!("these stored queries are rebuilt from the {which} records: {}", names.join(", "))
}

fn to_error(refusal: Refusal) -> Error {
    match refusal {
        Refusal::Other(e) => e,
        Refusal::Obstacle(obstacle) => Error::invalid_arg(format!(
            "the {} {} must be computed again, but {}",
            obstacle.kind, obstacle.name, obstacle.why
        )),
    }
}

fn groups_notice(session: &Session<'_>, topic: &str) -> Option<String> {
    let groups = match readers::groups_of(session.node, topic) {
        Ok(groups) => groups.into_iter().filter(|group| !group.starts_with(LOAD_PREFIX)),
        Err(e) => return Some(e.message().to_owned()),
    };
    let is_visible = |group: &String| {
        session.node.host.permits(session.caller, Operation::Describe, Kind::Group, group)
    };
    let names = groups.filter(is_visible).collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "the groups that read {topic} ({names}) get the new records after the earlier ones: \
             reset an application that keeps totals, with reset() or `wellhead streams reset`"
        )
    })
}
