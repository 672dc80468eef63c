//! Bugs that a test plants in the runtime, to show that the simulation finds them.

use std::cell::Cell;

/// Faults that the simulation must find when they are planted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bug {
    /// Only the group has the commit, and a missing position means an empty store.
    CommitsExpire,
    PositionsByTopicName,
    BlankKeysAreNotPlaced,
    /// Tables are restored from their sources, and no prefix of a log is checked.
    PrefixWithoutProof,
    /// Tombstones are assumed never to expire.
    SuffixWithoutProof,
    SnapshotsNeverAge,
    SinksAreNotRepaired,
    OutagesAreFatal,
    GrowthIsUnnoticed,
}

thread_local!(pub static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) });

impl Bug {
    pub fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}
