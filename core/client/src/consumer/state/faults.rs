//! Faults that this machine, or what stood in its place, had once. They are planted again for the
//! simulation, which must find each of them; in every build but that of the tests `has` is false
//! and the code behind it goes.

use super::ConsumerState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// `unassign` drops what is stored.
    UnassignForgets,
    /// Nobody waits for commits that were begun.
    CommitsNotAwaited,
    /// What the application works on counts as done.
    HeldIsDone,
    /// A batch that was gathered is given out though its partition went.
    GivesWhatWent,
    /// A pause ends with the assignment.
    PauseForgotten,
    /// Records of a former subscription still come.
    FormerTopics,
    /// An assignment of what is assigned goes on where it was.
    AssignmentKeepsPlace,
    /// A pause goes on behind what was fetched, not behind what was given.
    PauseSkips,
    /// What is queued counts as read.
    StoresWhatIsQueued,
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
