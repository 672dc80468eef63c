//! Deliberate bugs that the consumer simulation must detect. Outside tests, `has` is the constant
//! false.

use super::ConsumerState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// `unassign` drops the stored offset.
    UnassignForgets,
    /// Pending commits are not awaited.
    CommitsNotAwaited,
    /// Offsets are stored before their records are processed.
    HeldIsDone,
    /// Records are delivered after their partition is revoked.
    GivesWhatWent,
    /// A pause ends with the assignment.
    PauseForgotten,
    /// Records of unsubscribed topics are delivered.
    FormerTopics,
    /// Assigning a partition again keeps its position.
    AssignmentKeepsPlace,
    /// `resume` continues after the fetched records instead of the delivered ones.
    PauseSkips,
    /// Offsets are stored when records are queued.
    StoresWhatIsQueued,
    /// An offset belongs to the topic that has its name now.
    OffsetsByTopicName,
}

impl ConsumerState {
    #[cfg(test)]
    pub(super) fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }
    #[cfg(not(test))]
    #[allow(clippy::unused_self)]
    pub(super) const fn has(&self, _fault: Fault) -> bool {
        false
    }
}
