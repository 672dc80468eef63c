//! Plans CREATE OR REPLACE: all objects that change with it, checked against the cluster.

use super::cascade::Cascade;
use super::checks::await_drops;
use super::compile::unreadable_column;
use super::node::REQUEST_TIMEOUT;
use super::renames;
use super::session::Session;
use super::{pipeline_edit, readers, refill, scale_out, sink};
use crate::catalog::{Object, ObjectId};
use crate::edit::impact::{self, Action, Edit, Impact, checked_plan};
use crate::edit::obstacle::Refusal;
use crate::edit::report::{Report, describe};
use crate::edit::sequence;
use crate::protocol::{Execute, Executed, random_id};
use wellhead_base::{Error, Result};
use wellhead_broker::extension::ClientAccess;
use wellhead_sql::parse::is_same_definition;
use wellhead_sql::parse::parse_stored;
use wellhead_streams::run::admin::Applications;
use wellhead_streams_engine::evolve::edit::{
    MatchRules, OutputEdit, differs_in_unused_columns, output_edits,
};
use wellhead_streams_plan::{Checked, SourceKind};

/// Whether the stored object already does what the new one would.
pub fn is_unchanged(old: &Object, new: &Object) -> bool {
    let mut same =
        Object { revision: old.revision, statement: old.statement.clone(), ..new.clone() };
    if let Some((was, is)) = old.job.as_ref().zip(same.job.as_mut())
        && was.work != is.work
        && let Some((old, new)) = checked_plan(old).zip(checked_plan(new))
        && differs_in_unused_columns(&old, &new)
    {
        is.work.clone_from(&was.work);
    }
    same == *old && is_same_definition(&old.statement, &new.statement)
}

pub fn is_edited(old: Option<&Object>, new: &Object) -> bool {
    let infers_columns =
        || parse_stored(&new.statement).is_ok_and(|parsed| parsed.statement.infers_columns());
    old.is_none_or(|old| {
        !is_same_definition(&old.statement, &new.statement)
            || old.relation != new.relation && infers_columns()
    })
}

/// Returns the objects to commit, beginning with the statement's own, and its report.
/// The rest of the script computes tables from the streams in `feeding`.
pub fn plan(
    session: &Session<'_>,
    request: &Execute,
    old: Option<&Object>,
    new: &Object,
    feeding: &[ObjectId],
) -> Result<(Vec<Object>, Executed)> {
    let mut new = new.clone();
    new.edit.has_stale_rows |= old.is_some_and(|old| recovers_rows(session, old, &new));
    let is_edited = is_edited(old, &new);
    let mut cascade = Cascade { before: session, after: session.clone(), request, is_edited };
    let warnings = cascade.run(&new)?;
    let (jobs, report) = assess(&cascade, feeding).map_err(|refusal| match refusal {
        Refusal::Obstacle(obstacle) => obstacle.to_error(),
        Refusal::Other(e) => e,
    })?;
    let verb = if old.is_some() { "Replaced" } else { "Created" };
    let title = format!("{verb} {} {}", new.kind(), new.name);
    let lines = [vec![title], report.fates].concat();
    let executed =
        Executed::message(lines.join("\n")).with_warnings([report.warnings, warnings].concat());
    Ok((changed_objects(&cascade, jobs, &new.name)?, executed))
}

/// Whether the edit asks for the rows that were dropped, or that the former budget has left out. No
/// replay brings back those of a table.
fn recovers_rows(session: &Session<'_>, old: &Object, new: &Object) -> bool {
    let [was, is] = [old, new].map(|object| object.job.as_ref().map(|job| job.memory_bytes));
    let status = session.status(old);
    let had_too_little = new.kind() == "table" && is > was && status.dead_letters != Some(0);
    new.edit.backfill == Some(true) && (had_too_little || status.has_losses)
}

/// Returns the affected jobs, and their report.
pub fn assess(
    cascade: &Cascade<'_>,
    feeding: &[ObjectId],
) -> Result<(Vec<Impact>, Report), Refusal> {
    let Cascade { before: session, after, request, is_edited } = cascade;
    // A script that is only repeated after an upgrade must neither fail nor delete records.
    let edit = Edit {
        version: is_edited.then_some(request.request_id),
        needs_rows: &|o| feeding.contains(&o.id) || sink::stores_rows(session.node, o),
        breaks_schema: &|o| {
            cascade.sources(&o.name).is_some_and(|(was, is)| {
                was.key != is.key || unreadable_column(&was, &is).is_some()
            })
        },
    };
    let mut jobs = impact::assess(&session.catalog, &after.catalog, &edit)?;

    // The caller can decline the backfill of the first job, but not that of another user's query.
    for job in jobs.iter().filter(|job| cascade.is_replaced(&job.object)) {
        session.check_may_manage(&job.object).map_err(|e| jobs[0].refusal(e.message()))?;
    }

    let mut report = Report::default();
    for job in jobs.iter_mut().filter(|job| cascade.is_replaced(&job.object)) {
        await_drops(session, &job.object)?;
        check_stream_columns(cascade, job)?;
        scale_out::check_edit(session, job)?;
        renames::record(session.node, job)?;
        if job.object.pipeline.is_some() {
            report.warnings.extend(pipeline_edit::check(cascade, job)?);
        }
        if *is_edited {
            report.warnings.extend(check_replay(session, job)?);
        }
    }

    // A topic's own query comes before the INSERTs.
    let mut refills: Vec<_> = jobs.iter().filter(|job| job.action == Action::Refill).collect();
    refills.sort_by_key(|job| (&job.topic, job.object.relation.is_none()));
    for writers in refills.chunk_by(|a, b| a.topic == b.topic) {
        report.warnings.extend(readers::check_refill(session, writers)?);
        refill::check(session, writers)?;
    }

    for at in 0..jobs.len() {
        let (reader, posts) = (&jobs[at], |o: &Object| o.is_sink() && !(edit.needs_rows)(o));
        let changes_rows = |w: &Impact| w.is_table() && w.backfills && w.output.rows;
        if jobs.iter().any(|w| reader.reads(w) && changes_rows(w)) && posts(&reader.object) {
            jobs[at].details.push("it posts the earlier rows that the edit changes".to_owned());
        }
    }

    for job in &jobs {
        let is_replaced = cascade.is_replaced(&job.object);
        if session.may_manage(&job.object) && (is_replaced || jobs.iter().any(|w| job.reads(w))) {
            describe(&mut report, job, is_replaced);
        }
    }
    Ok((jobs, report))
}

/// The objects to commit, beginning with `root`.
pub fn changed_objects(
    cascade: &Cascade<'_>,
    mut jobs: Vec<Impact>,
    root: &str,
) -> Result<Vec<Object>> {
    jobs.retain(|job| cascade.is_replaced(&job.object));
    let predecessors = sequence::order(&cascade.before.catalog, &mut jobs, &random_id)?;
    let declarations =
        cascade.after.catalog.live().filter(|o| !o.is_computed() && cascade.is_replaced(o));
    let mut objects: Vec<Object> = declarations.map(|o| Object::clone(o)).collect();
    objects.extend(jobs.into_iter().map(|job| job.object));
    objects.sort_by_key(|object| object.name != root);
    for mut predecessor in predecessors {
        let topic = predecessor.output_topic().unwrap_or_default();
        let mut spec = refill::topic_spec(cascade.before.node, topic)?;
        if let Some((spec, (was, is))) = spec.as_mut().zip(cascade.sources(&predecessor.name))
            && was.key.is_empty() != is.key.is_empty()
            && (is.key.is_empty() || predecessor.kind() == "table")
        {
            refill::set_compaction(spec, !is.key.is_empty());
        }
        let successor = objects.iter_mut().find(|object| object.name == predecessor.name);
        if let Some((successor, spec)) = successor.zip(spec.as_ref()) {
            let old = cascade.before.catalog.get(predecessor.id);
            let was_paused = old.is_some_and(|old| old.edit.compaction_pause.is_some());
            super::compaction::remember_configs(successor, spec, was_paused);
        }
        predecessor.edit.topic = spec;
        objects.push(predecessor);
    }
    Ok(objects)
}

/// Readers of a stream that continues may not have read its earlier records yet.
fn check_stream_columns(cascade: &Cascade<'_>, job: &Impact) -> Result<()> {
    if job.object.kind() == "stream"
        && job.action == Action::Continue
        && !job.output.columns.is_empty()
        && let Some(reader) = cascade.before.dependent_of(&job.object)
        && let Some(change) = cascade.breaking_change(&job.object.name)
    {
        return Err(Error::invalid_arg(format!(
            "CREATE OR REPLACE cannot {change}, because {} may still read its earlier records: add \
             the new column first, and remove the old one later",
            reader.name
        )));
    }
    Ok(())
}

/// Refuses a replay that cannot repeat the first run, unless the query accepts that. Returns a
/// warning about its lookups.
fn check_replay(session: &Session<'_>, job: &mut Impact) -> Result<Option<String>, Refusal> {
    let Some(plan) = job.plan.as_ref().filter(|_| job.replay_reason().is_some()) else {
        return Ok(None);
    };
    let (object, application) = (&job.object, job.object.application());
    // A stream may have the only copy of a table's earlier rows.
    let repeats_output = job.action == Action::Refill && object.edit.backfill.is_none();
    let (_access, applications) = applications_of(session, object)?;
    let version = object.edit.state_version();
    let lost = applications.lost_input(&application, plan, &version, repeats_output)?;
    let edits = if lost.is_some() { edits_without_backfill(session, job) } else { Vec::new() };
    let is_own_edit = job.refilled_for.is_none() && !job.breaks_schema;
    match lost {
        Some(why) if is_own_edit && edits.iter().any(|edit| edit.resets_totals) => {
            return Err(job.lost_totals(why));
        }
        Some(why) if object.edit.backfill != Some(false) => {
            return Err(job.refusal(why));
        }
        lost => job.object.edit.is_partial = lost.is_some(),
    }
    let keeps_totals = !edits.is_empty() && edits.iter().all(|e| e.replayed_topics.is_empty());
    if job.action == Action::Continue && keeps_totals {
        (job.state.incompatibility, job.state.migrates) = (None, true);
        return Ok(None);
    }
    check_lookups(&applications, job, plan)
}

/// What would become of each result, if new aggregates may start empty.
fn edits_without_backfill(session: &Session<'_>, job: &Impact) -> Vec<OutputEdit> {
    let old = session.catalog.get(job.object.id).and_then(|old| checked_plan(old));
    let rules = MatchRules::default().adding_aggregates(true);
    let plans = old.zip(job.plan.as_ref());
    plans.map_or_default(|(old, new)| output_edits(&old, new, rules).into_values().collect())
}

/// A client with the rights of the query's owner. It needs the access for as long as it is used.
pub fn applications_of(
    session: &Session<'_>,
    query: &Object,
) -> Result<(ClientAccess, Applications)> {
    let access = session.node.host.client_access(&query.owner, &query.id.application())?;
    Applications::new(&access.properties(), REQUEST_TIMEOUT).map(|client| (access, client))
}

pub fn check_lookups(
    applications: &Applications,
    job: &Impact,
    plan: &Checked,
) -> Result<Option<String>, Refusal> {
    let query = &job.object;
    let (name, version) = (&query.name, query.edit.state_version());
    let reordered = applications.reordered_table(&query.application(), plan, &version)?;
    if let Some(table) = reordered.as_ref().filter(|_| query.edit.backfill.is_none()) {
        let why = format!(
            "its rows may meet other versions of {table} than before, because they came out of \
             timestamp order or before its first record. To accept that, define {name} WITH \
             (backfill = true)"
        );
        return Err(job.refusal(why));
    }
    let global = plan.sources().find(|(_, source)| source.kind == SourceKind::Global);
    let table = reordered.or(global.map(|(_, source)| source.topic.clone()));
    let warning = match table {
        Some(table) => Some(format!("meet other versions of {table}")),
        None => applications
            .replay_caveat(&query.application(), plan)?
            .map(|cause| format!("change, because {cause}")),
    };
    Ok(warning.map(|text| format!("the earlier rows of {name} may {text}")))
}
