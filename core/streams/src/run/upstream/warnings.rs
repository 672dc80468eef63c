//! Warns where results depend on timing: writers that cannot be followed, and lookups.
//!
//! A reader cannot always tell that it lacks a permission. A stored query does not know whose
//! commit topic it may not read, and a program does not see one that it may not describe. So the
//! warning suggests the permission only after late rows or another warning about timing, and in a
//! program only if that connects with TLS or SASL.
//!
//! The warnings survive restarts and may be false alarms: transaction markers in a table's backlog
//! look like compaction. A lookup also warns if several processes repartition its table.

use super::discovery::WriterGraph;
use crate::run::topics::COMMITS_SUFFIX;
use wellhead_streams_engine::engine::{Engine, MISSED_LOOKUPS, Warnings};

/// The current warnings. Each is logged when it appears.
#[derive(Default)]
pub struct WarningLog(Warnings);

impl WarningLog {
    pub fn update(&mut self, prefix: &dyn std::fmt::Display, current: Warnings) {
        for text in current.keys().filter(|text| !self.0.contains_key(*text)) {
            tracing::warn!("{prefix}{text}");
        }
        self.0 = current;
    }

    pub fn has_missed_lookups(&self) -> bool {
        self.0.keys().any(|text| text.starts_with(MISSED_LOOKUPS))
    }

    pub fn lines(&self) -> Vec<String> {
        let lines = self.0.iter().map(|(text, detail)| match detail {
            Some(detail) => format!("{text} ({detail})"),
            None => text.clone(),
        });
        lines.collect()
    }
}

/// `is_stored`: the reader sees all commit topics, whose names its owner must not learn.
pub(super) fn collect(
    graph: &WriterGraph,
    engine: &Engine,
    is_stored: bool,
    has_credentials: bool,
) -> Warnings {
    let mut warnings = engine.join_warnings();
    warnings.append(&mut engine.disorder_warnings());
    let mut causes = unfollowed_writers(graph);
    let bound = if is_stored { "max_ahead" } else { "max.timestamp.ahead.ms" };
    causes.extend(engine.sources_with_skewed_writers().map(|topic| {
        format!("{topic}, which is in the future: set {bound} on the upstream queries too")
    }));
    let forbidden = graph.forbidden().next().filter(|_| engine.waits_for_writers());
    // Metadata omits the topics that a program may not describe.
    let may_miss_writer = forbidden.is_some() || has_credentials && !is_stored;
    if let Some(application) = forbidden.filter(|_| !is_stored) {
        causes.push(format!(
            "{application}, in case it writes a source: allow Read on {application}{COMMITS_SUFFIX}"
        ));
    } else if may_miss_writer && (!warnings.is_empty() || engine.counters().late > 0) {
        causes.push(format!(
            "a program, in case it writes a source: allow Read on its topic APP{COMMITS_SUFFIX}"
        ));
    }
    let texts = causes.iter().map(|c| format!("rows may be late without the watermark of {c}"));
    warnings.extend(texts.map(|text| (text, None)));
    if is_stored && engine.waits_for_writers() {
        warnings.extend(engine.skew_warnings().map(|text| (text, None)));
    }
    warnings
}

fn unfollowed_writers(graph: &WriterGraph) -> Vec<String> {
    let mut causes = Vec::new();
    for application in &graph.cyclic {
        let stored = graph.stored.iter().find(|query| query.application == *application);
        let name = stored.map_or(application.clone(), |query| format!("the query {}", query.name));
        causes.push(format!("{name}, which is in a cycle with this reader"));
    }
    for (application, writer) in graph.followed().filter(|(_, writer)| writer.stored.is_none()) {
        if writer.is_gone {
            causes.push(format!("{application}, which has not committed within writer.timeout.ms"));
        } else if writer.has_hidden_source {
            causes.push(format!("{application} while it is idle: allow Describe on its sources"));
        }
    }
    causes
}
