//! Plans CREATE OR REPLACE: all objects that change with it, checked against the cluster.

use super::cascade::Cascade;
use super::checks::await_drops;
use super::node::REQUEST_TIMEOUT;
use super::session::Session;
use super::upgrade::is_same_definition;
use super::{readers, refill};
use crate::catalog::{Object, ObjectId};
use crate::edit::impact::{self, Action, Impact, cannot_backfill, checked_plan};
use crate::edit::{report, sequence};
use crate::protocol::{Execute, random_id};
use wellhead_base::{Error, Result};
use wellhead_broker::extension::Operation;
use wellhead_streams::edit::differs_in_unused_columns;
use wellhead_streams::plan::{Checked, SourceKind};
use wellhead_streams::run::admin::Applications;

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
    old.is_none_or(|old| !is_same_definition(&old.statement, &new.statement))
}

/// Returns the objects to commit, beginning with the statement's own, and its message.
/// The rest of the script computes tables from the streams in `feeding`.
pub fn plan(
    session: &Session<'_>,
    request: &Execute,
    old: Option<&Object>,
    new: &Object,
    feeding: &[ObjectId],
) -> Result<(Vec<Object>, String)> {
    let is_edited = is_edited(old, new);
    let mut cascade = Cascade { before: session, after: session.clone(), request, is_edited };
    let warnings = cascade.run(new)?;
    let (before, after) = (&session.catalog, &cascade.after.catalog);
    // A script that is only repeated after an upgrade must neither fail nor delete records.
    let backfills = is_edited && session.node.host.standard_sql_enabled()?;
    let mut jobs = impact::assess(before, after, backfills.then_some(request.request_id), feeding)?;
    let is_replaced = |object: &Object| before.get(object.id).is_none_or(|old| **old != *object);

    let verb = if old.is_some() { "Replaced" } else { "Created" };
    let mut lines = vec![format!("{verb} {} {}", new.kind(), new.name)];
    for job in &mut jobs {
        if is_replaced(&job.object) {
            session.check_may_manage(&job.object)?;
            await_drops(session, &job.object)?;
            if job.action == Action::Refill {
                lines.extend(readers::check_refill(session, &job.object)?);
            }
            check_stream_columns(&cascade, job)?;
            if is_edited {
                lines.extend(check_replay(session, job)?);
            }
        }
        if session.may_manage(&job.object) {
            lines.extend(report::describe(job, is_replaced(&job.object)));
        }
    }
    // Warnings come last.
    lines.extend(warnings);
    lines.sort_by_key(|line| line.starts_with("Warning: "));

    jobs.retain(|job| is_replaced(&job.object));
    let predecessors = sequence::order(before, &mut jobs, &random_id)?;
    let declarations = after.live().filter(|o| o.job.is_none() && is_replaced(o));
    let mut objects: Vec<Object> = declarations.map(|o| Object::clone(o)).collect();
    objects.extend(jobs.into_iter().map(|job| job.object));
    objects.sort_by_key(|object| object.name != new.name);
    for mut predecessor in predecessors {
        let topic = predecessor.topic().unwrap_or_default();
        predecessor.edit.topic = refill::topic_spec(session.node, topic)?;
        objects.push(predecessor);
    }
    Ok((objects, lines.join("\n")))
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
fn check_replay(session: &Session<'_>, job: &mut Impact) -> Result<Option<String>> {
    let Some(plan) = job.plan.as_ref().filter(|_| job.replay_reason().is_some()) else {
        return Ok(None);
    };
    let (object, application) = (&job.object, job.object.id.application());
    if let Some(topic) = object.topic().filter(|_| job.action == Action::Refill) {
        let refused = |e: Error| cannot_backfill(&object.name, e.message());
        session.authorize_topic(Operation::Delete, topic).map_err(refused)?;
        // In a dry run, an earlier statement may already have decided to empty the topic.
        let is_emptied = session.catalog.all().any(|o| o.is_dropped() && o.topic() == Some(topic));
        if object.edit.backfill.is_none() && !is_emptied {
            refill::check_owns_records(session.node, object, topic)?;
        }
    }
    let access = session.node.host.client_access(&object.owner, &application)?;
    let applications = Applications::new(&access.properties(), REQUEST_TIMEOUT)?;
    match applications.lost_input(&application, plan, &object.edit.state_version())? {
        Some(why) if object.edit.backfill != Some(false) => {
            return Err(cannot_backfill(&object.name, &why));
        }
        lost => job.object.edit.is_partial = lost.is_some(),
    }
    check_lookups(&applications, &job.object, plan)
}

fn check_lookups(
    applications: &Applications,
    query: &Object,
    plan: &Checked,
) -> Result<Option<String>> {
    let (name, version) = (&query.name, query.edit.state_version());
    let reordered = applications.reordered_table(&query.id.application(), plan, &version)?;
    if let Some(table) = reordered.as_ref().filter(|_| query.edit.backfill.is_none()) {
        let why = format!(
            "its rows may meet other versions of {table} than before, because they came out of \
             timestamp order or before its first record. To accept that, define {name} WITH \
             (backfill = true)"
        );
        return Err(cannot_backfill(name, &why));
    }
    let global = plan.sources().find(|(_, source)| source.kind == SourceKind::Global);
    let table = reordered.or(global.map(|(_, source)| source.topic.clone()));
    Ok(table.map(|t| format!("Warning: the earlier rows of {name} may meet other versions of {t}")))
}
