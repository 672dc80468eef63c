//! Checks the edit of a pipeline against the records that its sources still have, and describes
//! what becomes of each statement.
//!
//! The deployment keeps the stores that the edit does not change, and rebuilds the others from kept
//! tables where it can. So an edit needs old records only for a changed statement that reads them.

use super::cascade::Cascade;
use super::replace::{applications_of, check_lookups};
use crate::catalog::Member;
use crate::edit::impact::{Action, Impact, checked_plan};
use crate::edit::obstacle::Refusal;
use std::collections::BTreeMap;
use wellhead_base::Error;
use wellhead_sql::parse::is_same_definition;
use wellhead_streams_engine::evolve::edit::{MatchRules, OutputEdit, output_edits};

type Edits = BTreeMap<String, OutputEdit>;

/// Returns warnings.
pub fn check(cascade: &Cascade<'_>, job: &mut Impact) -> Result<Vec<String>, Refusal> {
    let Some(old) = cascade.before.catalog.get(job.object.id) else { return Ok(Vec::new()) };
    let (Some(was), Some(plan)) = (checked_plan(old), job.plan.clone()) else {
        return Ok(Vec::new());
    };
    let members = job.object.members().to_vec();
    let results = || members.iter().filter_map(|m| Some((m, m.relation.topic.as_ref()?)));
    if job.object.edit.source_versions != old.edit.source_versions
        && let Some((stream, _)) = results().find(|(member, _)| member.relation.is_stream)
    {
        return Err(job.refusal(format!("its stream {} would get its rows twice", stream.name)));
    }

    let (_access, applications) = applications_of(cascade.before, &job.object)?;
    let (application, version) = (job.object.id.application(), job.object.edit.state_version());
    let lost = |is_chosen: &dyn Fn(&str) -> bool| {
        applications.lost_input_of(&application, &plan, &version, false, is_chosen)
    };
    let declines = job.object.edit.backfill == Some(false);
    let rules = MatchRules::default().exact(!declines);
    let mut edits = output_edits(&was, &plan, rules);

    // Only a replay of everything gives a table the rows that no store has, such as closed windows.
    let stale =
        results().filter(|(m, topic)| !m.relation.is_stream && edits[*topic].leaves_old_rows);
    let stale = stale.max_by_key(|(_, topic)| edits[*topic].change.is_some());
    if let Some((table, topic)) = stale.filter(|_| !declines && job.action == Action::Continue) {
        match lost(&|_| true)? {
            None => {
                let reason = format!("its state does not have all rows of {}", table.name);
                job.rebuild(reason, cascade.request.request_id);
            }
            Some(why) if edits[topic].change.is_some() => return Err(job.refusal(why)),
            Some(_) => {}
        }
    }

    let mut warnings = Vec::new();
    if job.action == Action::Continue {
        let is_replayed = |topic: &str| edits.values().any(|e| e.replayed_topics.contains(topic));
        let (missing, replays) =
            (lost(&is_replayed)?, plan.sources().any(|s| is_replayed(&s.1.topic)));
        job.object.edit.is_partial = missing.is_some();
        job.object.edit.has_stale_rows |= declines && !job.output.is_empty();
        if let Some(why) = missing {
            edits = output_edits(&was, &plan, rules.adding_aggregates(declines));
            check_totals(job, &edits, why)?;
        } else if replays {
            warnings.extend(check_lookups(&applications, job, &plan)?);
        }
    }

    // A new column of a source reaches `SELECT *`, and its earlier records lack that anyway.
    let is_edited = !is_same_definition(&old.statement, &job.object.statement);
    let demands = job.object.edit.backfill == Some(true);
    for (member, topic) in results() {
        let (name, edit) = (&member.name, &edits[topic]);
        let only_widens = edit.change.as_ref().is_some_and(|c| !c.rows && c.columns == c.added);
        if member.relation.is_stream
            && edit.leaves_old_rows
            && (demands || !declines && cascade.after.sql_catalog(name).is_materialized_view(name))
            && (is_edited || !only_widens)
        {
            let pipeline = &job.object.name;
            return Err(Refusal::Other(Error::invalid_arg(format!(
                "{name} only appends, so the edit cannot compute its earlier rows: create it outside \
                 {pipeline}, or define {pipeline} WITH (backfill = false)"
            ))));
        }
        warnings.extend(warning(job, member, edit).map(|text| format!("{name} {text}")));
        let fate = fate(job, member, edit);
        job.details.push(format!("{name}: {fate}"));
    }
    for removed in old.members().iter().filter(|was| members.iter().all(|is| is.name != was.name)) {
        let topic =
            removed.relation.topic.as_ref().map(|topic| format!("; its topic {topic} remains"));
        job.details.push(format!("{}: removed{}", removed.name, topic.unwrap_or_default()));
    }
    Ok(warnings)
}

/// Refuses to compute an existing result from part of its input, unless the edit asks for that.
fn check_totals(job: &Impact, edits: &Edits, why: String) -> Result<(), Refusal> {
    let mut reset =
        edits.iter().filter(|(_, e)| e.change.is_some() && !e.replayed_topics.is_empty());
    if let Some((topic, _)) = reset.clone().find(|(_, edit)| edit.is_collateral) {
        return Err(Refusal::Other(Error::invalid_arg(format!(
            "the edit would also compute {topic} again, but {why}. Store the new or changed \
             statement as a query of its own, under a new name"
        ))));
    }
    match reset.next() {
        Some(_) if job.object.edit.backfill != Some(false) => Err(job.refusal(why)),
        _ if edits.values().any(|edit| edit.resets_totals) => Err(job.lost_totals(why)),
        _ => Ok(()),
    }
}

fn fate(job: &Impact, member: &Member, edit: &OutputEdit) -> &'static str {
    let is_unchanged = edit.change.as_ref().is_some_and(|change| change.is_empty());
    let replays = job.action != Action::Continue || !edit.replayed_topics.is_empty();
    match (edit.change.is_some(), member.relation.is_stream) {
        (false, true) => "new",
        (true, true) => "kept",
        (false, _) if replays => "new; it starts from the records of its sources",
        (false, _) => "new; it starts from the current rows of its inputs",
        _ if replays => "rebuilt from its sources",
        _ if edit.rebuilds => "rebuilt from the current rows of its inputs",
        _ if edit.adds_aggregates => "migrated; its other aggregates keep their totals",
        _ if is_unchanged || edit.leaves_old_rows => "kept",
        _ => "kept; its rows are rewritten from its state",
    }
}

fn warning(job: &Impact, member: &Member, edit: &OutputEdit) -> Option<&'static str> {
    if member.relation.is_stream {
        edit.leaves_old_rows.then_some("has its new definition for new rows only")
    } else if job.action != Action::Continue {
        None
    } else if job.object.edit.is_partial && !edit.replayed_topics.is_empty() {
        Some("has only the records that its sources still have")
    } else {
        edit.leaves_old_rows
            .then_some("lacks the edit in rows that no state has, such as closed windows")
    }
}
