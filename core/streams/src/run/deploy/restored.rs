//! Protects the restored rows of tables whose input the bucket did not have.
//!
//! The restore marks the offsets of such an input. State that was restored too continues. A replay
//! would find none of the input, and its reconciliation would then delete the rows.

use super::Deployer;
use super::target::{ObservedState, TargetState};
use crate::run::Rebuild;
use crate::run::commit_log::is_not_restored;
use crate::run::ranges::partitions_of;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_plan::SourceKind;

impl Deployer<'_> {
    /// Refuses a new generation that would compute such rows again.
    pub(super) fn check_restored_rows(
        &self,
        observed: &ObservedState,
        target: &TargetState,
    ) -> Result<()> {
        // Without a recorded plan, this setting is left from an edit before the restore.
        if self.config.rebuild == Rebuild::Partial && observed.active.is_some() {
            return Ok(());
        }
        for (at, source) in target.plan.sources() {
            if !observed.inputs().any(|o| *o.topic == source.topic && is_not_restored(o)) {
                continue;
            }
            for sink in target.downstream_sinks(&source.topic) {
                let is_computed = target.replayed().contains(&at)
                    || source.kind == SourceKind::Table && target.outdated_sinks.contains(&sink);
                let count = observed.topics.get(&sink).copied().unwrap_or(0);
                let extents = self.connection.log_extents(partitions_of(&sink, count))?;
                if is_computed && extents.values().any(|extent| !extent.is_empty()) {
                    return Err(self.restored_rows_error(&sink, &source.topic));
                }
            }
        }
        Ok(())
    }

    fn restored_rows_error(&self, sink: &str, source: &str) -> Error {
        let remedy = self.connection.cluster.front_end().choose(
            &format!(
                "To keep them, use another application.id and output topic. To start over, run \
                 `wellhead streams reset {}`",
                self.config.application
            ),
            "To keep them, DROP the query with KEEP TOPIC, and create it again under another name. \
             To start over, DROP it with DELETE TOPIC, and create it again",
        );
        let text = format!(
            "the rows of {sink} cannot be computed again, because the cluster was restored without \
             the records of {source}. They are unchanged. {remedy}"
        );
        Error::new(Code::STATE, text)
    }
}
