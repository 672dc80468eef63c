//! Continues after the log has lost records: to retention, an unclean election or a restore.
//!
//! After a truncation, the target has rows of records that the topic no longer has. A mirror is
//! refilled, which gives each key its remaining value, and repaired, which deletes the other keys.
//! Any other sink rewinds to the divergence. A strict sink first waits for a SKIP.

use super::Task;
use crate::bugs::{self, Bug};
use crate::target::{Checkpoint, RepairCause};
use wellhead_base::Result;

const REFILLS: &str = "the log was truncated: the sink writes what the topic still has again";

impl Task {
    /// Moves a position to `offset`, or to the log start offset if that is higher.
    pub(super) fn reset_offset(
        &mut self,
        next: &mut Checkpoint,
        partition: i32,
        offset: i64,
    ) -> Result<()> {
        let to = offset.max(self.source.bounds(partition)?.start);
        let from = next.offsets.insert(partition, to).unwrap_or_default();
        let change = match to.cmp(&from) {
            std::cmp::Ordering::Equal if offset == from => return Ok(()),
            std::cmp::Ordering::Greater => format!(
                "offsets {from} to {} were deleted before the sink wrote them; raise the topic's \
                 retention",
                to - 1
            ),
            _ if self.policy.is_mirror() => REFILLS.to_owned(),
            _ => format!(
                "the log was truncated to offset {to}. If the sink continues there, the rows of \
                 the lost records stay in the target, and repeat if they are produced again"
            ),
        };
        let cause = format!("{} [{partition}]: {change}", self.policy.topic);
        if offset < from {
            self.check_may_rewind(next, partition, &cause)?;
        } else {
            self.policy.check_may_lose(next, partition, &cause)?;
        }
        next.dead_letters.truncate(partition, to);
        next.record_dropped((to - from).max(0) as u64, &cause);

        if offset < from && self.policy.is_mirror() {
            request_refill(next);
        } else if to < from {
            self.target.truncate(partition, to);
        }
        Ok(())
    }

    /// Notices a truncation that lies beyond a mirror's position, and within what it has read.
    pub(super) fn check_history_ahead(
        &mut self,
        next: &mut Checkpoint,
        partition: i32,
        fetched_epoch: Option<i32>,
    ) -> Result<()> {
        if let Some(ahead) = next.histories_ahead.get(&partition)
            && !bugs::on(Bug::TruncationAheadMissed)
            && ahead
                .divergence(fetched_epoch, |e| self.source.end_of_epoch(partition, e))?
                .is_some()
        {
            let cause = format!("{} [{partition}]: {REFILLS}", self.policy.topic);
            self.check_may_rewind(next, partition, &cause)?;
            next.warn(&cause);
            request_refill(next);
        }
        Ok(())
    }

    fn check_may_rewind(&mut self, next: &Checkpoint, partition: i32, cause: &str) -> Result<()> {
        let checked = self.policy.check_may_lose(next, partition, cause);
        self.diverged.extend(checked.is_err().then_some(partition));
        checked
    }
}

fn request_refill(next: &mut Checkpoint) {
    (next.needs_refill, next.pending_repair) = (true, Some(RepairCause::Truncation));
}
