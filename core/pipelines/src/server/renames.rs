//! Keeps new readers from the records that a stream has from before an edit without a refill.

use super::node::Node;
use super::session::Session;
use super::sink;
use crate::catalog::{Object, Work};
use crate::edit::RenamedColumns;
use crate::edit::impact::{Action, Impact, checked_plan};
use wellhead_base::{Error, Result};
use wellhead_broker::extension::Identity;
use wellhead_client::admin::OffsetSpec;
use wellhead_streams_engine::evolve::edit::reads_column;

/// Records the columns that an edit renames in a stream which keeps its records.
pub fn record(node: &Node, job: &mut Impact) -> Result<()> {
    let keeps_records = job.action == Action::Continue && job.object.kind() != "table";
    if let Some(topic) = &job.topic
        && keeps_records
        && !job.output.renamed.is_empty()
    {
        let renamed = job.object.edit.renamed.get_or_insert_default();
        renamed.names.extend(job.output.renamed.clone());
        renamed.end_offsets = offsets(node, topic, OffsetSpec::Latest)?;
    }
    Ok(())
}

/// Refuses a reader for which a renamed column would be null. Returns warnings about other edits.
pub fn check_reader(session: &Session<'_>, new: &Object) -> Result<Vec<String>> {
    let (old, mut warnings) = (session.catalog.get(new.id), Vec::new());
    let writers = session.catalog.live().filter(|o| o.edit.has_stale_rows && o.kind() != "table");
    for writer in writers.filter(|writer| session.is_visible(writer)) {
        let Some(topic) = writer.output_topic().filter(|topic| reads(new, topic)) else { continue };
        let remedy = format!("Define {} WITH (backfill = true) to compute them again", writer.name);
        let uses = |reader: &Object, column| uses_column(session.node, reader, topic, column);
        if let Some(RenamedColumns { names, end_offsets }) = &writer.edit.renamed
            && let Some(column) =
                names.iter().find(|c| uses(new, c) && old.is_none_or(|old| !uses(old, c)))
            && !accepts_old_rows(new)
            && let starts = offsets(session.node, topic, OffsetSpec::Earliest)?
            && starts.iter().zip(end_offsets).any(|(start, end)| start < end)
        {
            let option = if new.is_sink() { "from = 'earliest'" } else { "backfill = false" };
            return Err(Error::invalid_arg(format!(
                "the column {column} was renamed, and is null in the earlier rows of {topic}. \
                 {remedy}, or {} WITH ({option}) to read them as they are",
                new.name
            )));
        } else if old.is_none_or(|old| !reads(old, topic)) {
            warnings.push(format!(
                "{topic} has rows of an earlier definition, in which new columns are \
                 null. {remedy}"
            ));
        }
    }
    Ok(warnings)
}

fn reads(reader: &Object, topic: &str) -> bool {
    reader.job.as_ref().is_some_and(|job| job.reads.contains(topic))
}

fn uses_column(node: &Node, reader: &Object, topic: &str, column: &str) -> bool {
    reads(reader, topic) && sink::stores_rows(node, reader)
        || checked_plan(reader).is_some_and(|plan| reads_column(&plan, topic, column))
}

fn accepts_old_rows(reader: &Object) -> bool {
    match reader.job.as_ref().map(|job| &job.work) {
        Some(Work::Sink { options, .. }) => options.iter().any(|(name, _)| name == "from"),
        _ => reader.edit.backfill == Some(false),
    }
}

fn offsets(node: &Node, topic: &str, which: OffsetSpec) -> Result<Vec<i64>> {
    let client = node.admin(&Identity::node())?;
    client.topic(topic)?.map_or(Ok(Vec::new()), |found| client.offsets(&found, which))
}
