//! Orders an edit: changed readers stop, then their input is rewritten, then they start.
//!
//! So no query reads rows of one definition with another. The order is in the catalog, and the
//! coordinator advances it, so an edit continues after any crash.
//!
//! If the definitions that directly follow in the script replace a dependent, their text is used,
//! up to 128 KiB. An edit and its dependents are committed together, and only if a dry run of those
//! following definitions succeeds.
//!
//! Each object lists those that it waits for. A writer waits until its changed readers are fenced,
//! and a reader until its writer runs or, in a refill, has caught up. A statement that is only
//! repeated does not backfill, even if its plan has changed.

use super::EditState;
use super::impact::{Action, Impact};
use crate::catalog::{Catalog, DesiredState, Object, ObjectId};
use std::collections::BTreeSet;
use wellhead_base::Result;

/// Adds to the jobs what each has to wait for. Returns the predecessors of those that refill.
pub fn order(
    before: &Catalog,
    jobs: &mut [Impact],
    new_id: &dyn Fn() -> Result<u64>,
) -> Result<Vec<Object>> {
    let mut predecessors = Vec::new();
    let refills = jobs.iter().filter(|job| job.action == Action::Refill);
    let refills: Vec<_> = refills.map(|job| (job.topic.clone(), job.object.id)).collect();

    for at in 0..jobs.len() {
        let Impact { object, topic, action, .. } = &mut jobs[at];
        // An unfinished edit may have left it waiting for a query that it no longer reads.
        let reads = object.job.as_ref().map_or_default(|job| job.reads.clone());
        object.edit.awaits_ready.retain(|id| {
            before.get(*id).is_some_and(|writer| writer.output_topics().any(|t| reads.contains(t)))
        });

        if let Some(old) = before.get(object.id).filter(|_| *action == Action::Refill) {
            // With a new id, a late step of the clean-up cannot touch the successor's state.
            object.id = ObjectId(new_id()?);
            // Each predecessor empties the topic after it is fenced, so the last leaves no record.
            let writers = refills.iter().filter(|(written, _)| written == topic);
            object.edit.awaits_ready.extend(writers.map(|(_, id)| id));
            predecessors.push(Object {
                desired: DesiredState::Dropped { delete_topic_id: None },
                edit: EditState { truncates: true, ..EditState::default() },
                ..Object::clone(old)
            });
        }

        let (earlier, [reader, ..]) = jobs.split_at_mut(at) else { continue };
        for writer in earlier {
            let rewrites = writer.action != Action::Continue || !writer.output.is_empty();
            if rewrites && reader.reads(writer) {
                reader.object.edit.awaits_ready.insert(writer.object.id);
                writer.object.edit.awaits_stop.insert(reader.object.id);
                if writer.action == Action::Refill
                    && writer.is_table()
                    && writer.topic.as_ref().is_some_and(|topic| reader.needs_history(topic))
                {
                    let pause = writer.object.edit.compaction_pause.get_or_insert_default();
                    pause.readers.insert(reader.object.id);
                }
            }
        }
    }
    Ok(predecessors)
}

/// The object with fewer others to wait for, if any of them has done its part or is gone.
pub fn advance(
    catalog: &Catalog,
    object: &Object,
    is_ready: &dyn Fn(&Object) -> bool,
    has_stopped: &dyn Fn(&Object) -> bool,
) -> Option<Object> {
    let EditState { awaits_ready, awaits_stop, compaction_pause, .. } = &object.edit;
    if awaits_ready.is_empty() && awaits_stop.is_empty() && compaction_pause.is_none() {
        return None;
    }

    let open =
        |ids: &BTreeSet<ObjectId>, is_done: &dyn Fn(&Object) -> bool| -> BTreeSet<ObjectId> {
            ids.iter().copied().filter(|id| catalog.get(*id).is_some_and(|o| !is_done(o))).collect()
        };
    let awaits_ready = open(&object.edit.awaits_ready, is_ready);
    let awaits_stop = open(&object.edit.awaits_stop, has_stopped);
    let mut edit = EditState { awaits_ready, awaits_stop, ..object.edit.clone() };
    if let Some(pause) = &mut edit.compaction_pause {
        pause.readers = open(&pause.readers, is_ready);
    }
    (edit != object.edit).then(|| Object { edit, ..object.clone() })
}
