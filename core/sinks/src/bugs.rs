//! Deliberate bugs, which prove that the simulation detects such defects. Outside this crate's
//! tests, [`on`] is the constant `false`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Recovery assumes that a commit which reported an error had no effect.
    ErrorMeansNotApplied,
    /// A superseded instance claims the target again.
    ZombieReclaims,
    /// A commit does not check that the topic is still the same.
    TopicIdUnchecked,
    /// A position is not validated against the leader's epochs.
    LeaderEpochUnchecked,
    /// Any record at the last record's offset is taken for that record.
    ChecksumUnchecked,
    /// A manifest overwrites another one of the same version.
    NoCompareAndSet,
    /// A file is visible before its offsets are committed.
    PublishedBeforeCommit,
    /// Recovery does not publish the file of an interrupted commit.
    CommitNotFinished,
    /// A manifest counts as committed although a later one exists.
    StaleManifestTrusted,
    /// All attempts at a version stage their file under the same name.
    StagedNameReused,
    /// A response to an upload or a copy is taken as proof that the file exists.
    ResponseTrusted,
    /// A dead letter stays after its replay has succeeded.
    ReplayedLetterKept,
    /// The offsets of a request that failed are committed.
    UnsentRowsCommitted,
    /// Any error status of a webhook rejects the rows.
    OutageRejectsRows,
    /// A record after a restore gets the webhook id of the lost record at its offset.
    IdsReused,
    /// A refill does not notice a truncation beyond its position.
    TruncationAheadMissed,
}

#[cfg(not(test))]
pub const fn on(_: Bug) -> bool {
    false
}

#[cfg(test)]
thread_local! {
    pub static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub fn on(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}
