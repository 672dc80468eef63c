//! Describes what an edit does to a query or sink.

use super::impact::{Action, Impact};

/// The lines about an edit. The warnings are printed last.
#[derive(Default)]
pub struct Report {
    pub fates: Vec<String>,
    pub warnings: Vec<String>,
}

/// Adds one job. `is_replaced`: its definition changes.
pub fn describe(report: &mut Report, impact: &Impact, is_replaced: bool) {
    let Impact { object, state, .. } = impact;
    let (name, kind) = (&object.name, object.kind());
    let fate = match impact.replay_reason() {
        _ if impact.action == Action::Refill => {
            "rebuilt; the records of its topic are deleted and written again".to_owned()
        }
        Some(reason) => format!("rebuilt from its sources ({reason})"),
        None if !is_replaced => "kept; it follows its input".to_owned(),
        None if object.is_sink() => {
            "kept; rows that it upserts get the new columns, and appended or posted ones stay"
                .to_owned()
        }
        None if object.pipeline.is_some() => "edited".to_owned(),
        None if state.migrates => "migrated".to_owned(),
        None if kind == "table" && state.replay_reason.is_none() && !impact.output.is_empty() => {
            "kept; its rows are rewritten from its state".to_owned()
        }
        None => "kept; it continues with the new definition".to_owned(),
    };
    report.fates.push(format!("  {kind} {name}: {fate}"));
    report.fates.extend(impact.details.iter().map(|line| format!("    {line}")));
    report.warnings.extend(warning(impact, is_replaced));
}

fn warning(impact: &Impact, is_replaced: bool) -> Option<String> {
    let (name, edit) = (&impact.object.name, &impact.object.edit);
    if edit.is_partial && impact.replay_reason().is_some() {
        return Some(format!("{name} continues from only the records that its sources still have"));
    }
    let is_stale = is_replaced && edit.has_stale_rows && !impact.output.is_empty();
    let remedy = "WITH (backfill = true) computes the earlier ones again while their input exists";
    is_stale.then(|| format!("the edit of {name} applies to new rows only. {remedy}"))
}
