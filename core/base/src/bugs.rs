//! Deliberate bugs, which show that the seeded simulation would find such ones. They exist only in
//! builds with the feature `bugs`, which nothing but the simulation (`tests/sim`) asks for; there
//! one of them is switched on by name while the program runs. In every other build [`on`] is the
//! constant `false` and the code behind it goes.

/// Where and what, one for each kind of mistake that costs a log its promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Bug {
    /// A group commit says "durable" and has not synced the files.
    AckBeforeSync = 1,
    /// A group commit syncs files and not the directory entries that lead to them.
    NoDirectorySync,
    /// Under class `fsync` an append is visible before it is durable.
    HighWatermarkAhead,
    /// A failed sync is tried again, and its second answer believed.
    FailedSyncRetried,
    /// Recovery leaves the torn tail in the file behind the last good batch.
    TornTailKept,
    /// Recovery does not look at checksums.
    RecoverySkipsCrc,
    /// Recovery cuts one batch more than it must.
    CutsOneBatchMore,
    /// After a start nothing is known of idempotent producers.
    ProducersForgotten,
    /// Compaction drops a key's newest value when it stands last in its batch.
    CompactionDropsNewest,
    /// Compaction removes the old segments before the new one has its name.
    SwapOutOfOrder,
    /// DeleteRecords does not write down the new log start.
    LogStartNotKept,
    /// A checkpoint says that everything written is durable.
    RecoveryPointAhead,
    /// The clean-shutdown marker stays when the directory is opened.
    MarkerKept,
    /// An index entry is followed without a look at what it points to.
    IndexTrusted,
    /// An offset commit is answered when it is appended.
    CommitBeforeDurable,
    /// A metadata command is answered when it is appended.
    MetadataBeforeDurable,
    /// The commit journal is written and not synced.
    JournalNotSynced,
    /// A file of the journal is used again though partitions with entries in it are not synced in
    /// their own place.
    JournalReusedEarly,
    /// A voter answers before its vote is synced.
    VoteNotSynced,
    /// A voter says that it has an entry before that is synced.
    EntryBeforeDurable,
    /// What a snapshot replaces is dropped before the snapshot is there.
    LogClearedBeforeSnapshot,
    /// A voter whose disk was wiped votes under its old number.
    VoterKeepsNumber,
    /// A leader decides before everything committed is in its image, and in whatever term that was.
    LeadsTooEarly,
    /// The watermark does not wait for one member of the ISR.
    WatermarkWithoutFollower,
    /// A follower's fetch says that it has what it has not synced.
    FetchBeforeSync,
    /// The watermark moves although the ISR is smaller than `min.insync.replicas`.
    WatermarkBelowMinIsr,
    /// The watermark does not wait for those who were proposed for the ISR.
    ProposedForgotten,
    /// A follower cuts its log at its own watermark and not where the epochs part (KIP-101).
    CutAtWatermark,
    /// The leader does not look where the follower's last epoch ended.
    DivergenceIgnored,
    /// A follower gets into the ISR that has the watermark and not the beginning of the leader's
    /// epoch (KAFKA-7128).
    JoinsBeforeEpoch,
    /// An AlterPartition may name an earlier life of a broker (KIP-903).
    OldBrokerEpoch,
    /// An AlterPartition may name a broker that is fenced or stopping (KIP-841).
    FencedInIsr,
    /// Who may have lost pages stays eligible.
    EligibleAfterLoss,
    /// A move ends without its new replicas in the ISR.
    MoveDropsCopies,
    /// Who has a partition in a directory that failed may still lead it.
    FailedDirectoryLeads,
    /// A leader whose log is deleted says that all epochs ended at its start.
    GoneLogAnswers,
    /// A replica fills the offsets that its log has lost with an empty batch.
    ReplicaFillsGap,
    /// An election trusts eligibility alone, and followers truncate to match the winner.
    ElectionIgnoresLogs,
    /// A damaged replica is not reported to the controller.
    DamageNotReported,
    /// Replication ignores the topic defaults in the nodes' properties.
    NodeDefaultsIgnored,
    /// The quorum's leader does not resend entries that a restored voter had acknowledged.
    RestoredVoterIgnored,
    /// A node that crashed during its first join begins the quorum with empty metadata.
    FirstJoinForgetsTopics,
    /// A controller that no majority reaches keeps its role.
    UnreachableControllerStays,
}

/// Those of one node, by the name that switches them on.
pub const ALL: &[(&str, Bug)] = &[
    ("ack-before-sync", Bug::AckBeforeSync),
    ("no-directory-sync", Bug::NoDirectorySync),
    ("high-watermark-ahead", Bug::HighWatermarkAhead),
    ("failed-sync-retried", Bug::FailedSyncRetried),
    ("torn-tail-kept", Bug::TornTailKept),
    ("recovery-skips-crc", Bug::RecoverySkipsCrc),
    ("cuts-one-batch-more", Bug::CutsOneBatchMore),
    ("producers-forgotten", Bug::ProducersForgotten),
    ("compaction-drops-newest", Bug::CompactionDropsNewest),
    ("swap-out-of-order", Bug::SwapOutOfOrder),
    ("log-start-not-kept", Bug::LogStartNotKept),
    ("recovery-point-ahead", Bug::RecoveryPointAhead),
    ("marker-kept", Bug::MarkerKept),
    ("index-trusted", Bug::IndexTrusted),
    ("commit-before-durable", Bug::CommitBeforeDurable),
    ("metadata-before-durable", Bug::MetadataBeforeDurable),
    ("journal-not-synced", Bug::JournalNotSynced),
    ("journal-reused-early", Bug::JournalReusedEarly),
];

/// Those of the voters, which the simulation of a quorum finds (`tests/quorum`).
pub const QUORUM: &[(&str, Bug)] = &[
    ("vote-not-synced", Bug::VoteNotSynced),
    ("entry-before-durable", Bug::EntryBeforeDurable),
    ("log-cleared-before-snapshot", Bug::LogClearedBeforeSnapshot),
    ("voter-keeps-number", Bug::VoterKeepsNumber),
    ("leads-too-early", Bug::LeadsTooEarly),
];

/// Those of a partition's replicas and of the controller, which the simulation of their machines
/// finds (in `state`).
pub const CLUSTER: &[(&str, Bug)] = &[
    ("watermark-without-follower", Bug::WatermarkWithoutFollower),
    ("fetch-before-sync", Bug::FetchBeforeSync),
    ("watermark-below-min-isr", Bug::WatermarkBelowMinIsr),
    ("proposed-forgotten", Bug::ProposedForgotten),
    ("cut-at-watermark", Bug::CutAtWatermark),
    ("divergence-ignored", Bug::DivergenceIgnored),
    ("joins-before-epoch", Bug::JoinsBeforeEpoch),
    ("old-broker-epoch", Bug::OldBrokerEpoch),
    ("fenced-in-isr", Bug::FencedInIsr),
    ("eligible-after-loss", Bug::EligibleAfterLoss),
    ("move-drops-copies", Bug::MoveDropsCopies),
    ("failed-directory-leads", Bug::FailedDirectoryLeads),
];

/// Those that the simulation of whole nodes finds (`tests/cluster-sim`).
pub const NODES: &[(&str, Bug)] = &[
    ("watermark-without-follower", Bug::WatermarkWithoutFollower),
    ("fetch-before-sync", Bug::FetchBeforeSync),
    ("watermark-below-min-isr", Bug::WatermarkBelowMinIsr),
    ("divergence-ignored", Bug::DivergenceIgnored),
    ("move-drops-copies", Bug::MoveDropsCopies),
    ("gone-log-answers", Bug::GoneLogAnswers),
    ("replica-fills-gap", Bug::ReplicaFillsGap),
    ("election-ignores-logs", Bug::ElectionIgnoresLogs),
    ("damage-not-reported", Bug::DamageNotReported),
    ("node-defaults-ignored", Bug::NodeDefaultsIgnored),
    ("restored-voter-ignored", Bug::RestoredVoterIgnored),
    ("first-join-forgets-topics", Bug::FirstJoinForgetsTopics),
    ("unreachable-controller-stays", Bug::UnreachableControllerStays),
];

#[cfg(feature = "bugs")]
mod switch {
    use std::sync::atomic::AtomicU8;
    pub(super) static ON: AtomicU8 = AtomicU8::new(0);
}

/// Whether the bug is switched on.
#[cfg(feature = "bugs")]
pub fn on(bug: Bug) -> bool {
    switch::ON.load(std::sync::atomic::Ordering::Relaxed) == bug as u8
}
#[cfg(not(feature = "bugs"))]
#[inline]
pub const fn on(_bug: Bug) -> bool {
    false
}

/// Switches one on for the whole process, or all off.
#[cfg(feature = "bugs")]
pub fn switch_on(bug: Option<Bug>) {
    switch::ON.store(bug.map_or(0, |b| b as u8), std::sync::atomic::Ordering::Relaxed);
}
