//! Decides what the queries below an edit must do to equal a fresh run.
//!
//! A table can correct its rows in place, and a reader of its current rows just follows. The
//! records of a stream, or the earlier rows of a table, can only be deleted and written again.

use super::obstacle::{Obstacle, Refusal};
use crate::catalog::{Catalog, Job, Object, Work, from_stored};
use std::collections::BTreeSet;
use wellhead_streams_engine::evolve::edit::{
    InputChanges, OutputChange, StateChange, reads_history,
};
use wellhead_streams_plan::{Checked, Plan};

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// It keeps its offsets. Its state changes only as far as its plan requires.
    Continue,
    /// It replays its sources and reconciles its table, for this reason.
    Rebuild(String),
    /// Its topic is emptied, and a new query fills it.
    Refill,
}

/// A query or sink that is edited, or that reads or shares the output of one.
pub struct Impact {
    pub object: Object,
    /// See `Object::output_topic`.
    pub topic: Option<String>,
    pub action: Action,
    /// None for a sink, and for a plan that this node cannot read.
    pub plan: Option<Checked>,
    pub state: StateChange,
    pub output: OutputChange,
    /// Whether the rows that it has written must follow the edit.
    pub backfills: bool,
    /// Its new key or types cannot read the records that it has written.
    pub breaks_schema: bool,
    /// The query for whose sake it is refilled, if that is another one.
    pub refilled_for: Option<Obstacle>,
    /// What becomes of each statement of a pipeline, or what a webhook will post.
    pub details: Vec<String>,
}

/// What an assessment needs besides the plans.
pub struct Edit<'a> {
    /// Identifies the edit. Without it, all queries continue.
    pub version: Option<u64>,
    /// The sinks that store their rows, and the streams that are about to get a table as a reader.
    pub needs_rows: &'a dyn Fn(&Object) -> bool,
    pub breaks_schema: &'a dyn Fn(&Object) -> bool,
}

/// Returns the affected jobs, each after its inputs. `after` is `before` with the new definitions.
pub fn assess(before: &Catalog, after: &Catalog, edit: &Edit<'_>) -> Result<Vec<Impact>, Refusal> {
    let mut all = downstream(before, after);
    choose_backfills(before, &mut all, edit);
    compare_plans(before, &mut all);
    all.iter().try_for_each(Impact::check_old_rows)?;
    let Some(version) = edit.version else { return Ok(all) };
    choose_refills(&mut all);
    for at in 0..all.len() {
        follow_refills(before, &mut all, at)?;
        if all[at].action == Action::Refill {
            refill_other_writers(after, &mut all, at)?;
        }
    }
    let refills = all.iter().filter(|impact| impact.action == Action::Refill);
    let refilled = refills.filter_map(|impact| impact.topic.clone()).collect();
    all.iter_mut().for_each(|impact| impact.record(&refilled, version));
    Ok(all)
}

/// Whether a query that backfills reads the topic of `writer`.
pub fn feeds_backfill(catalog: &Catalog, writer: &Object) -> bool {
    let mut open: Vec<&str> = writer.output_topics().collect();
    let mut unvisited: Vec<_> = catalog.jobs().collect();
    while let Some(topic) = open.pop() {
        for (reader, _) in unvisited.extract_if(.., |(_, job)| job.reads.contains(topic)) {
            if reader.edit.backfill.unwrap_or(corrects_rows(reader)) {
                return true;
            }
            open.extend(reader.output_topic().filter(|_| reader.edit.backfill.is_none()));
        }
    }
    false
}

/// Whether an edit corrects its results in place. A pipeline's streams are left as they are.
fn corrects_rows(object: &Object) -> bool {
    matches!(object.kind(), "table" | "pipeline")
}

pub fn checked_plan(object: &Object) -> Option<Checked> {
    let Work::Query { plan } = &object.job.as_ref()?.work else { return None };
    from_stored::<Plan>(plan, None).and_then(|plan| plan.check()).ok()
}

impl Impact {
    pub fn new(object: &Object) -> Impact {
        Impact {
            object: object.clone(),
            topic: object.output_topic().map(str::to_owned),
            action: Action::Continue,
            plan: checked_plan(object),
            state: StateChange::default(),
            output: OutputChange::default(),
            backfills: false,
            breaks_schema: false,
            refilled_for: None,
            details: Vec::new(),
        }
    }

    pub fn job(&self) -> &Job {
        self.object.job.as_ref().expect("only jobs are assessed")
    }

    pub fn reads(&self, writer: &Impact) -> bool {
        let reads = &self.job().reads;
        let mut members = writer.object.members().iter().map(|member| &member.relation.topic);
        let is_read = |topic: &Option<String>| topic.as_ref().is_some_and(|t| reads.contains(t));
        is_read(&writer.topic) || members.any(is_read)
    }

    /// Why it reads its sources again.
    pub fn replay_reason(&self) -> Option<&str> {
        match &self.action {
            Action::Continue => self.state.incompatibility.as_deref(),
            Action::Rebuild(reason) => Some(reason),
            Action::Refill => Some("its earlier records change"),
        }
    }

    /// The refusal of its action. `why` is a clause.
    pub fn refusal(&self, why: impl Into<String>) -> Refusal {
        Refusal::Obstacle(Obstacle { why: why.into(), ..self.obstacle() })
    }

    /// The refusal of a replay from partial input that would reset its totals.
    pub fn lost_totals(&self, why: String) -> Refusal {
        Refusal::Other(Obstacle { why, ..self.obstacle() }.to_lost_totals_error())
    }

    fn obstacle(&self) -> Obstacle {
        self.refilled_for.clone().unwrap_or_else(|| Obstacle {
            name: self.object.name.clone(),
            kind: self.object.kind(),
            why: String::new(),
            breaks_schema: self.breaks_schema,
        })
    }

    /// Whether it must read every version of a table, and not only the current rows.
    pub fn needs_history(&self, topic: &str) -> bool {
        self.action == Action::Refill
            || self.plan.as_ref().is_some_and(|plan| reads_history(plan, topic))
    }

    pub fn is_table(&self) -> bool {
        corrects_rows(&self.object)
    }

    /// Makes it replay all of its sources.
    pub fn rebuild(&mut self, reason: String, version: u64) {
        self.action = Action::Rebuild(reason);
        self.record(&BTreeSet::new(), version);
    }

    fn is_corrected(&self) -> bool {
        self.backfills && !self.output.is_empty()
    }

    /// Refuses to keep rows that are unreadable.
    fn check_old_rows(&self) -> Result<(), Refusal> {
        if self.breaks_schema && !self.backfills {
            return Err(self.refusal(
                "that takes an edited statement without backfill = false, and a finalized upgrade",
            ));
        }
        Ok(())
    }

    /// Settles the action, given the topics that are refilled, and stores it in the object.
    fn record(&mut self, refilled: &BTreeSet<String>, version: u64) {
        let inputs: Vec<String> = self.job().reads.intersection(refilled).cloned().collect();
        let reason = (inputs.first().map(|topic| format!("{topic} is refilled"))).or(self
            .state
            .replay_reason
            .clone()
            .filter(|_| self.backfills));
        if let Some(reason) = reason.filter(|_| self.is_table() && self.action != Action::Refill) {
            self.action = Action::Rebuild(reason);
        }
        let edit = &mut self.object.edit;
        if self.action != Action::Continue {
            let reread = inputs.into_iter().chain(self.state.new_sources.clone());
            edit.source_versions.extend(reread.map(|topic| (topic, version)));
            (edit.version, edit.has_stale_rows, edit.is_partial) = (Some(version), false, false);
        }
        if self.action == Action::Refill {
            (edit.refill, edit.renamed) = (Some(version), None);
        }
    }
}

fn downstream(before: &Catalog, after: &Catalog) -> Vec<Impact> {
    let written = after.jobs().flat_map(|(_, job)| job.writes.clone()).collect();
    let mut ordered = after.upstream(&written);
    ordered.extend(after.jobs().filter(|(_, job)| job.writes.is_empty()));
    let is_affected = |object: &Object, job: &Job, reached: &BTreeSet<String>| {
        before.get(object.id).is_none_or(|old| **old != *object)
            || !job.reads.is_disjoint(reached)
            || object.output_topics().any(|topic| reached.contains(topic))
    };
    let mut reached = BTreeSet::new();
    for (object, job) in &ordered {
        if is_affected(object, job, &reached) {
            reached.extend(object.output_topics().map(str::to_owned));
        }
    }
    ordered.retain(|(object, job)| is_affected(object, job, &reached));
    ordered.into_iter().map(|(object, _)| Impact::new(object)).collect()
}

/// By default a table backfills. A stream does so for the tables and sinks that store its rows,
/// and if its records would not fit its new key, types or column names.
fn choose_backfills(before: &Catalog, all: &mut [Impact], edit: &Edit<'_>) {
    for at in (0..all.len()).rev() {
        let (writer, object) = (&all[at], &all[at].object);
        let old = before.get(object.id).filter(|old| old.job != object.job);
        let plans = old.and_then(|old| checked_plan(old)).zip(writer.plan.as_ref());
        let change = plans.map(|(old, new)| OutputChange::between(&old, new, &InputChanges::new()));
        let breaks_schema = (edit.breaks_schema)(object);
        let default = writer.is_table()
            || breaks_schema
            || change.is_some_and(|change| !change.renamed.is_empty())
            || (edit.needs_rows)(object)
            || all.iter().any(|reader| reader.backfills && reader.reads(writer));
        let backfills = edit.version.is_some() && object.edit.backfill.unwrap_or(default);
        (all[at].backfills, all[at].breaks_schema) = (backfills, breaks_schema);
    }
}

fn compare_plans(before: &Catalog, all: &mut [Impact]) {
    let mut changes = InputChanges::new();
    for impact in all {
        let Some(old) = before.get(impact.object.id) else { continue };
        let (is_pipeline, mut outputs) = (old.pipeline.is_some(), InputChanges::new());
        if let Some((old, new)) = checked_plan(old).zip(impact.plan.as_ref()) {
            // `pipeline_edit` judges the stores of a pipeline one by one.
            if !is_pipeline {
                impact.state = StateChange::between(&old, new);
            }
            outputs = OutputChange::by_topic(&old, new, &changes);
            outputs.values().for_each(|change| impact.output.merge(change));
            // Other records are readable now, also if the result does not use that column.
            if let Some(column) = retyped_column(&old, new) {
                impact.output.rows = true;
                impact.state.replay_reason = Some(format!("{column} has another type"));
            }
        }
        impact.output.rows |= impact.breaks_schema;
        let declines = impact.object.edit.backfill == Some(false);
        let is_edited = **old != impact.object;
        let leaves_rows = !impact.is_table() || impact.state.replay_reason.is_some();
        let edit = &mut impact.object.edit;
        if is_edited && !impact.backfills {
            edit.has_stale_rows |= leaves_rows && !impact.output.is_empty();
            // This withdraws a rebuild that cannot finish.
            edit.version.take_if(|_| declines);
        } else if is_edited
            && edit.has_stale_rows
            && (!is_pipeline
                || edit.backfill == Some(true)
                || edit.source_versions != old.edit.source_versions)
        {
            impact.output.rows = true;
            impact.state.replay_reason = Some("it has rows of an earlier definition".to_owned());
        }
        outputs.extend(impact.topic.clone().map(|topic| (topic, impact.output.clone())));
        for (topic, change) in outputs.into_iter().filter(|_| impact.backfills) {
            changes.entry(topic).or_default().merge(&change);
        }
    }
}

fn retyped_column(old: &Checked, new: &Checked) -> Option<String> {
    new.sources().find_map(|(_, is)| {
        let (_, was) = old.sources().find(|(_, was)| was.topic == is.topic)?;
        let mut fields = is.fields.iter();
        let field = fields.find(|f| was.fields.iter().any(|w| w.name == f.name && w.ty != f.ty))?;
        Some(format!("{}.{}", is.topic, field.name))
    })
}

fn choose_refills(all: &mut [Impact]) {
    for at in (0..all.len()).rev() {
        let writer = &all[at];
        let Some(topic) = writer.topic.as_ref().filter(|_| writer.is_corrected()) else { continue };
        let mut readers = all.iter().filter(|reader| reader.is_corrected() && reader.reads(writer));
        if !writer.is_table() || writer.breaks_schema {
            all[at].action = Action::Refill;
        } else if let Some(reader) = readers.find(|r| r.needs_history(topic)).map(Impact::obstacle)
        {
            (all[at].action, all[at].refilled_for) = (Action::Refill, Some(reader));
        }
    }
}

/// A reader of a refilled topic gets all rows again, so it must start over too.
fn follow_refills(before: &Catalog, all: &mut [Impact], at: usize) -> Result<(), Refusal> {
    let (reader, object) = (&all[at], &all[at].object);
    let Some(writer) = all.iter().find(|w| w.action == Action::Refill && reader.reads(w)) else {
        return Ok(());
    };
    let twice = format!("the {} {} would get its rows twice", object.kind(), object.name);
    if object.is_sink() {
        let old = before.get(object.id).and_then(|old| old.job.as_ref()?.destination());
        if !reader.backfills || old == reader.job().destination() {
            let target = if reader.backfills { "with a new table or path" } else { "afterwards" };
            let why = format!("{twice}: drop the sink first, and create it again {target}");
            return Err(writer.refusal(why));
        }
    } else if object.edit.backfill == Some(false) {
        return Err(writer.refusal(format!("{twice}, because it does not backfill")));
    } else if !reader.is_table() && reader.action != Action::Refill {
        (all[at].action, all[at].refilled_for) = (Action::Refill, Some(writer.obstacle()));
    }
    Ok(())
}

/// A refill empties the topic, so all queries that write it start over.
fn refill_other_writers(catalog: &Catalog, all: &mut [Impact], at: usize) -> Result<(), Refusal> {
    let Some(topic) = all[at].topic.clone() else { return Ok(()) };
    for (other, _) in catalog.jobs().filter(|(_, job)| job.writes.contains(&topic)) {
        let (name, is_writer) =
            (&other.name, |i: &Impact| i.object.id == other.id && i.topic == all[at].topic);
        let found = all.iter().position(is_writer);
        let Some(found) = found.filter(|_| other.edit.backfill != Some(false)) else {
            let why = format!("that would delete the rows that {name} has written to {topic}");
            return Err(all[at].refusal(why));
        };
        if all[found].plan.iter().flat_map(Checked::sources).any(|(_, s)| s.from_latest) {
            return Err(all[at].refusal(format!("{name} reads a source with from = 'latest'")));
        } else if all[found].action != Action::Refill {
            (all[found].action, all[found].refilled_for) =
                (Action::Refill, Some(all[at].obstacle()));
        }
    }
    Ok(())
}
