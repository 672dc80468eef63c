//! Decides what the queries below an edit must do to equal a fresh run.
//!
//! A table can correct its rows in place, and a reader of its current rows just follows. The
//! records of a stream, or the earlier rows of a table, can only be deleted and written again.

use crate::catalog::{Catalog, Job, Object, ObjectId, Work, from_stored};
use std::collections::BTreeSet;
use wellhead_base::{Error, Result};
use wellhead_streams::edit::{InputChanges, OutputChange, StateChange, reads_history};
use wellhead_streams::plan::{Checked, Plan};

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// It keeps its offsets. Its state changes only as far as its plan requires.
    Continue,
    /// It replays its sources and reconciles its table, for this reason.
    Rebuild(String),
    /// Its topic is emptied, and a new query fills it.
    Refill,
}

/// A query or sink that is edited, or that reads the output of one.
pub struct Impact {
    pub object: Object,
    pub action: Action,
    /// None for a sink, and for a plan that this node cannot read.
    pub plan: Option<Checked>,
    pub state: StateChange,
    pub output: OutputChange,
    /// Whether the rows that it has written must follow the edit.
    pub backfills: bool,
}

/// Returns the affected jobs, each after its inputs. `after` is `before` with the new definitions.
/// Without a `version`, which identifies the edit, they all continue. The streams in `feeding`
/// are about to get a table as a reader.
pub fn assess(
    before: &Catalog,
    after: &Catalog,
    version: Option<u64>,
    feeding: &[ObjectId],
) -> Result<Vec<Impact>> {
    let mut all = downstream(before, after);
    if version.is_some() {
        choose_backfills(&mut all, feeding);
    }
    compare_plans(before, &mut all);
    let Some(version) = version else { return Ok(all) };
    choose_refills(&mut all);
    let mut refilled = BTreeSet::new();
    for impact in &mut all {
        impact.follow_inputs(&refilled, version)?;
        if let Some(topic) = impact.object.topic().filter(|_| impact.action == Action::Refill) {
            impact.check_refill(after, topic)?;
            refilled.insert(topic.to_owned());
        }
    }
    Ok(all)
}

/// Whether a query that backfills reads the topic of `writer`.
pub fn feeds_backfill(catalog: &Catalog, writer: &Object) -> bool {
    let mut open: Vec<&str> = writer.topic().into_iter().collect();
    let mut unvisited: Vec<_> = catalog.jobs().collect();
    while let Some(topic) = open.pop() {
        for (reader, _) in unvisited.extract_if(.., |(_, job)| job.reads.contains(topic)) {
            if reader.edit.backfill.unwrap_or(reader.kind() == "table") {
                return true;
            }
            open.extend(reader.topic().filter(|_| reader.edit.backfill.is_none()));
        }
    }
    false
}

pub fn checked_plan(object: &Object) -> Option<Checked> {
    let Work::Query { plan } = &object.job.as_ref()?.work else { return None };
    from_stored::<Plan>(plan, None).and_then(|plan| plan.check()).ok()
}

/// The error for an edit that cannot be applied to the earlier rows of a query.
pub fn cannot_backfill(name: &str, why: &str) -> Error {
    Error::invalid_arg(format!(
        "the edit needs {name} to be computed again, but {why}. To apply it to new rows only, \
         define {name} WITH (backfill = false). To start over, drop {name} with DELETE TOPIC"
    ))
}

impl Impact {
    pub fn new(object: &Object) -> Impact {
        Impact {
            object: object.clone(),
            action: Action::Continue,
            plan: checked_plan(object),
            state: StateChange::default(),
            output: OutputChange::default(),
            backfills: false,
        }
    }

    pub fn job(&self) -> &Job {
        self.object.job.as_ref().expect("only jobs are assessed")
    }

    pub fn reads(&self, writer: &Impact) -> bool {
        writer.object.topic().is_some_and(|topic| self.job().reads.contains(topic))
    }

    /// Why it reads its sources again.
    pub fn replay_reason(&self) -> Option<&str> {
        match &self.action {
            Action::Continue => self.state.incompatibility.as_deref(),
            Action::Rebuild(reason) => Some(reason),
            Action::Refill => Some("its earlier records change"),
        }
    }

    fn is_table(&self) -> bool {
        self.object.kind() == "table"
    }

    fn is_corrected(&self) -> bool {
        self.backfills && !self.output.is_empty()
    }

    /// Settles the action, given the topics that are refilled before it, and records it.
    fn follow_inputs(&mut self, refilled: &BTreeSet<String>, version: u64) -> Result<()> {
        let inputs: Vec<String> = self.job().reads.intersection(refilled).cloned().collect();
        let mut reason = self.state.replay_reason.clone().filter(|_| self.backfills);
        if let Some(topic) = inputs.first() {
            if self.object.relation.is_none() || self.object.edit.backfill == Some(false) {
                let (kind, name) = (self.object.kind(), &self.object.name);
                let remedy = if self.object.is_sink() {
                    "drop the sink first, and create it again with a new table or path"
                } else {
                    "remove that first, and the rows that it has written"
                };
                let why = format!("the {kind} {name} would get its rows twice: {remedy}");
                return Err(cannot_backfill(topic, &why));
            } else if !self.is_table() {
                self.action = Action::Refill;
            }
            reason = Some(format!("{topic} is refilled"));
        }
        if let Some(reason) = reason.filter(|_| self.is_table() && self.action != Action::Refill) {
            self.action = Action::Rebuild(reason);
        }
        let edit = &mut self.object.edit;
        if self.action != Action::Continue {
            let reread = inputs.into_iter().chain(self.state.new_sources.clone());
            edit.source_versions.extend(reread.map(|topic| (topic, version)));
            (edit.version, edit.has_stale_rows, edit.is_partial) = (Some(version), false, false);
        }
        Ok(())
    }

    fn check_refill(&self, catalog: &Catalog, topic: &str) -> Result<()> {
        let mut others = catalog.jobs().filter(|(other, _)| other.id != self.object.id);
        let why = if let Some((other, _)) = others.find(|(_, job)| job.writes.contains(topic)) {
            format!("that would delete the rows that {} has written to it", other.name)
        } else if self.plan.iter().flat_map(Checked::sources).any(|(_, s)| s.from_latest) {
            "it reads a source with from = 'latest'".to_owned()
        } else {
            return Ok(());
        };
        Err(cannot_backfill(&self.object.name, &why))
    }
}

fn downstream(before: &Catalog, after: &Catalog) -> Vec<Impact> {
    let written = after.jobs().flat_map(|(_, job)| job.writes.clone()).collect();
    let mut ordered = after.upstream(&written);
    ordered.extend(after.jobs().filter(|(_, job)| job.writes.is_empty()));
    let (mut reached, mut all) = (BTreeSet::new(), Vec::new());
    for (object, job) in ordered {
        if before.get(object.id) != Some(object) || !job.reads.is_disjoint(&reached) {
            reached.extend(object.topic().map(str::to_owned));
            all.push(Impact::new(object));
        }
    }
    all
}

/// By default a table backfills, and a stream does so for the tables that are computed from it.
fn choose_backfills(all: &mut [Impact], feeding: &[ObjectId]) {
    for at in (0..all.len()).rev() {
        let writer = &all[at];
        let default = writer.is_table()
            || feeding.contains(&writer.object.id)
            || all.iter().any(|r| r.backfills && r.reads(writer));
        all[at].backfills = writer.object.edit.backfill.unwrap_or(default);
    }
}

fn compare_plans(before: &Catalog, all: &mut [Impact]) {
    let mut changes = InputChanges::new();
    for impact in all {
        let Some(old) = before.get(impact.object.id) else { continue };
        if let Some((old, new)) = checked_plan(old).zip(impact.plan.as_ref()) {
            impact.state = StateChange::between(&old, new);
            impact.output = OutputChange::between(&old, new, &changes);
            // Other records are readable now, also if the result does not use that column.
            if let Some(column) = retyped_column(&old, new) {
                impact.output.rows = true;
                impact.state.replay_reason = Some(format!("{column} has another type"));
            }
        }
        let is_edited = **old != impact.object;
        let leaves_rows = !impact.is_table() || impact.state.replay_reason.is_some();
        let edit = &mut impact.object.edit;
        if is_edited && !impact.backfills {
            edit.has_stale_rows |= leaves_rows && !impact.output.is_empty();
            // This withdraws a rebuild that cannot finish.
            edit.version.take_if(|_| edit.backfill == Some(false));
        } else if is_edited && edit.has_stale_rows {
            impact.output.rows = true;
            impact.state.replay_reason = Some("it has rows of an earlier definition".to_owned());
        }
        if let Some(topic) = impact.object.topic().filter(|_| impact.backfills) {
            changes.insert(topic.to_owned(), impact.output.clone());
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
        let Some(topic) = writer.object.topic().filter(|_| writer.is_corrected()) else { continue };
        let needs_history = |reader: &Impact| {
            reader.action == Action::Refill
                || reader.plan.as_ref().is_some_and(|plan| reads_history(plan, topic))
        };
        let mut readers = all.iter().filter(|reader| reader.is_corrected() && reader.reads(writer));
        if !writer.is_table() || readers.any(needs_history) {
            all[at].action = Action::Refill;
        }
    }
}
