//! Deliberate bugs, which prove that the simulations detect such defects.
//!
//! They exist only with the feature `bugs`, where a simulation enables one by name at run time. In
//! other builds [`on`] is the constant `false`, and the code is optimized away.

/// A defect that breaks a durability, replication or transaction guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Bug {
    /// A group commit reports durability without syncing the files.
    AckBeforeSync = 1,
    /// A group commit syncs files but not their directory entries.
    NoDirectorySync,
    /// Under class `fsync` an append is visible before it is durable.
    HighWatermarkAhead,
    /// A failed sync is retried, and the second result is trusted.
    FailedSyncRetried,
    /// Recovery leaves a torn tail after the last valid batch.
    TornTailKept,
    /// Recovery does not verify checksums.
    RecoverySkipsCrc,
    /// Recovery truncates one batch too many.
    CutsOneBatchMore,
    /// Idempotent producer state is lost at a restart.
    ProducersForgotten,
    /// Compaction drops a key's newest value if it is the last in its batch.
    CompactionDropsNewest,
    /// Compaction deletes the old segments before it renames the new one.
    SwapOutOfOrder,
    /// DeleteRecords does not persist the new log start offset.
    LogStartNotKept,
    /// A checkpoint marks unsynced data as durable.
    RecoveryPointAhead,
    /// The clean-shutdown marker stays when the directory is opened.
    MarkerKept,
    /// An index entry is used without validating its target.
    IndexTrusted,
    /// An offset commit is acknowledged before it is durable.
    CommitBeforeDurable,
    /// A metadata command is acknowledged before it is durable.
    MetadataBeforeDurable,
    /// The commit journal is written and not synced.
    JournalNotSynced,
    /// A journal file is reused before the partitions with entries in it are synced.
    JournalReusedEarly,
    /// A voter responds before its vote is synced.
    VoteNotSynced,
    /// A voter acknowledges an entry before it is synced.
    EntryBeforeDurable,
    /// The log is deleted before the snapshot that replaces it exists.
    LogClearedBeforeSnapshot,
    /// A voter whose disk was wiped votes under its old id.
    VoterKeepsNumber,
    /// A leader makes decisions before it has applied all committed entries, regardless of the
    /// term.
    LeadsTooEarly,
    /// The watermark does not wait for one member of the ISR.
    WatermarkWithoutFollower,
    /// A follower's fetch offset covers unsynced records.
    FetchBeforeSync,
    /// The watermark moves although the ISR is smaller than `min.insync.replicas`.
    WatermarkBelowMinIsr,
    /// The high watermark ignores replicas that are proposed for the ISR.
    ProposedForgotten,
    /// A follower truncates to its high watermark instead of the epoch divergence point (KIP-101).
    CutAtWatermark,
    /// The leader does not check the end offset of the follower's last epoch.
    DivergenceIgnored,
    /// A follower joins the ISR before it reaches the start of the leader's epoch (KAFKA-7128).
    JoinsBeforeEpoch,
    /// AlterPartition accepts a stale broker epoch (KIP-903).
    OldBrokerEpoch,
    /// An AlterPartition may name a broker that is fenced or stopping (KIP-841).
    FencedInIsr,
    /// A replica that may have lost data remains an eligible leader.
    EligibleAfterLoss,
    /// A reassignment completes before its new replicas are in the ISR.
    MoveDropsCopies,
    /// A replica in a failed log directory can remain leader.
    FailedDirectoryLeads,
    /// A leader whose log was deleted reports that all epochs end at its start.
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
    /// Deleting a topic also closes the empty logs of a later topic with the same name.
    DeletionByName,
    /// A follower applies retention by its own clock.
    FollowerAppliesRetention,
    /// A clock that is ahead of the quorum's decides what expires.
    FastClockExpires,
    /// A clock that is behind the quorum's dates records and offsets, which then expire early.
    SlowClockDates,
    /// A marker cannot use the disk reserve, and retention on a full disk stops at the LSO.
    TransactionPinsFullDisk,
    /// A follower with a full disk does not learn its leader's log start.
    FullFollowerKeepsRecords,
    /// Transaction markers are sent before the decision is durable.
    MarkerBeforeDecision,
    /// A transaction is recorded as complete before its markers are durable.
    CompletionBeforeMarkers,
    /// Ending a transaction under protocol v2 keeps the producer epoch (KIP-890).
    EpochNotBumped,
    /// Under class `page-cache` a transactional batch is acknowledged without a sync.
    TransactionNotSynced,
    /// A plain append moves the high watermark past an unsynced transactional batch.
    PlainAppendPassesTransaction,
    /// The verification guard is not checked again under the append lock (KAFKA-14884).
    GuardNotRechecked,
    /// A marker from an earlier coordinator epoch is appended.
    StaleMarkerAccepted,
    /// The last stable offset is treated as an inclusive bound.
    LsoOffByOne,
    /// Truncating a marker does not reopen its transaction (KAFKA-12153).
    LsoKeptAfterTruncation,
    /// A missing `.txnindex` file is taken to mean that nothing was aborted.
    LostTxnIndexTrusted,
    /// Compaction lets an aborted value replace a committed one.
    AbortedKeyCompacts,
    /// Compaction removes a marker that is still needed.
    MarkerExpiresEarly,
    /// OffsetFetch returns the offsets of an open transaction.
    PendingOffsetsServed,
    /// A batch is acknowledged as the duplicate of one in an aborted transaction.
    DuplicateOfAborted,
    /// A stable OffsetFetch is answered without confirming the coordinator's leadership.
    DeposedCoordinatorAnswers,
    /// A share acknowledgement is confirmed before its state write is durable.
    ShareAckBeforeDurable,
    /// A share acknowledgement is accepted after its lock has expired.
    ExpiredLockAcknowledged,
    /// The share coordinator accepts a state write from an earlier leader epoch.
    StaleShareWriteAccepted,
    /// A share-partition's start offset passes a record that waits for its due time.
    StartPassesWaitingRecord,
    /// A record is stored as archived before its dead letter is durable.
    ArchivedBeforeDeadLetter,
    /// A new leader delivers the gaps in the stored state without reading their due times.
    DelayForgottenAtFailover,
    /// A member gets a partition that its previous owner has not revoked.
    AssignedBeforeRevoked,
    /// A heartbeat is answered before the group's records are durable (KAFKA-16973).
    HeartbeatBeforeDurable,
    /// A member that missed a heartbeat response is fenced (KAFKA-19233).
    LostResponseFences,
    /// A partition's previous owner can commit with its old member epoch.
    FormerOwnerCommits,
    /// A load drops assignments that precede their member's record, as they can after compaction.
    ReplayTrustsOrder,
    /// A conditional append ignores the records above the high watermark.
    ConditionStopsAtWatermark,
    /// A key lookup ignores the batches that are not indexed yet, as on a new leader.
    UnindexedTailIgnored,
    /// A missing or damaged run of the key index is taken to have no entry for the key.
    DamagedRunMeansAbsent,
    /// The condition is checked before the sequence number, so a retry conflicts with itself.
    ConditionBeforeDuplicate,
    /// A client reuses a producer id and sequence after an append whose outcome is unknown.
    InDoubtProducerReused,
    /// A conflict is reported before the conflicting record is committed.
    ConflictBeforeCommit,
    /// A key lookup treats an aborted record as committed.
    AbortedEventCounts,
    /// A version is accepted although the log no longer has the batch that it ends with.
    StaleVersionAccepted,
    /// A version with offset 0 is treated as no condition.
    OffsetZeroUnconditional,
    /// A segment keeps its key index when it is truncated or replaced.
    KeyIndexOutlivesSegment,
    /// ReadKey is answered without confirming the partition's leadership.
    DeposedLeaderReadsKey,
    /// A chunk includes records of an open transaction.
    UploadPassesLso,
    /// A chunk includes records that are not durable.
    UploadPassesDurable,
    /// A leader continues an archive that a later leader has claimed.
    DeposedLeaderUploads,
    /// A new leader does not compare the archive with its log.
    ArchiveNotCompared,
    /// Local retention deletes records that are not uploaded.
    DeletesBeforeUpload,
    /// A follower of a tiered partition applies local retention.
    TieredFollowerDeletes,
    /// Expired chunks are deleted before a manifest has unlisted them.
    DeletesBeforeManifest,
    /// DeleteRecords changes only the local log of a tiered partition.
    TierStartNotRaised,
    /// A fetch of local records fails while the manifest is not loaded.
    LocalFetchNeedsBucket,
    /// An unloaded manifest or a missing chunk gives OFFSET_OUT_OF_RANGE.
    MissingChunkOutOfRange,
    /// A chunk lists only the aborted transactions whose markers it contains.
    ChunkOmitsLaterAborts,
    /// A restore point is cut while markers are being written.
    PointSplitsTransactions,
    /// An erasure leaves the journal's obsolete groups in place.
    JournalKeepsErased,
    /// An erasure marker is uploaded without a rewrite of the earlier chunks.
    ArchiveKeepsErased,
}

/// Single-node bugs, by name.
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

/// Raft bugs, detected by the quorum simulation (`tests/quorum`).
pub const QUORUM: &[(&str, Bug)] = &[
    ("vote-not-synced", Bug::VoteNotSynced),
    ("entry-before-durable", Bug::EntryBeforeDurable),
    ("log-cleared-before-snapshot", Bug::LogClearedBeforeSnapshot),
    ("voter-keeps-number", Bug::VoterKeepsNumber),
    ("leads-too-early", Bug::LeadsTooEarly),
];

/// Replica and controller bugs, detected by the state machine simulation in `state`.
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

/// Group coordinator bugs, detected by the group simulation in `state`.
pub const GROUPS: &[(&str, Bug)] = &[
    ("assigned-before-revoked", Bug::AssignedBeforeRevoked),
    ("heartbeat-before-durable", Bug::HeartbeatBeforeDurable),
    ("lost-response-fences", Bug::LostResponseFences),
    ("former-owner-commits", Bug::FormerOwnerCommits),
    ("replay-trusts-order", Bug::ReplayTrustsOrder),
];

/// Bugs detected by the cluster simulation (`tests/cluster-sim`).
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

/// Bugs detected by the cluster simulation's seeds that last for months (`tests/sim/months`).
pub const MONTHS: &[(&str, Bug)] = &[
    ("deletion-by-name", Bug::DeletionByName),
    ("follower-applies-retention", Bug::FollowerAppliesRetention),
    ("fast-clock-expires", Bug::FastClockExpires),
    ("slow-clock-dates", Bug::SlowClockDates),
    ("transaction-pins-full-disk", Bug::TransactionPinsFullDisk),
    ("full-follower-keeps-records", Bug::FullFollowerKeepsRecords),
    ("duplicate-of-aborted", Bug::DuplicateOfAborted),
    ("deposed-coordinator-answers", Bug::DeposedCoordinatorAnswers),
];

/// Transaction bugs. Each is detected by the single-node or the cluster simulation.
pub const TRANSACTIONS: &[(&str, Bug)] = &[
    ("marker-before-decision", Bug::MarkerBeforeDecision),
    ("completion-before-markers", Bug::CompletionBeforeMarkers),
    ("epoch-not-bumped", Bug::EpochNotBumped),
    ("transaction-not-synced", Bug::TransactionNotSynced),
    ("plain-append-passes-transaction", Bug::PlainAppendPassesTransaction),
    ("guard-not-rechecked", Bug::GuardNotRechecked),
    ("stale-marker-accepted", Bug::StaleMarkerAccepted),
    ("lso-off-by-one", Bug::LsoOffByOne),
    ("lso-kept-after-truncation", Bug::LsoKeptAfterTruncation),
    ("lost-txn-index-trusted", Bug::LostTxnIndexTrusted),
    ("aborted-key-compacts", Bug::AbortedKeyCompacts),
    ("marker-expires-early", Bug::MarkerExpiresEarly),
    ("pending-offsets-served", Bug::PendingOffsetsServed),
];

/// Share group bugs, detected by the simulation in `state/src/share`.
pub const SHARE: &[(&str, Bug)] = &[
    ("share-ack-before-durable", Bug::ShareAckBeforeDurable),
    ("expired-lock-acknowledged", Bug::ExpiredLockAcknowledged),
    ("stale-share-write-accepted", Bug::StaleShareWriteAccepted),
    ("start-passes-waiting-record", Bug::StartPassesWaitingRecord),
    ("archived-before-dead-letter", Bug::ArchivedBeforeDeadLetter),
    ("delay-forgotten-at-failover", Bug::DelayForgottenAtFailover),
];

/// Bugs of the key index, ReadKey and AppendIf.
pub const EVENT_STORE: &[(&str, Bug)] = &[
    ("condition-stops-at-watermark", Bug::ConditionStopsAtWatermark),
    ("unindexed-tail-ignored", Bug::UnindexedTailIgnored),
    ("damaged-run-means-absent", Bug::DamagedRunMeansAbsent),
    ("condition-before-duplicate", Bug::ConditionBeforeDuplicate),
    ("in-doubt-producer-reused", Bug::InDoubtProducerReused),
    ("conflict-before-commit", Bug::ConflictBeforeCommit),
    ("aborted-event-counts", Bug::AbortedEventCounts),
    ("stale-version-accepted", Bug::StaleVersionAccepted),
    ("offset-zero-unconditional", Bug::OffsetZeroUnconditional),
    ("key-index-outlives-segment", Bug::KeyIndexOutlivesSegment),
    ("deposed-leader-reads-key", Bug::DeposedLeaderReadsKey),
    ("journal-keeps-erased", Bug::JournalKeepsErased),
    ("archive-keeps-erased", Bug::ArchiveKeepsErased),
];

/// Bugs of tiered storage, detected by the cluster simulation.
pub const TIER: &[(&str, Bug)] = &[
    ("upload-passes-lso", Bug::UploadPassesLso),
    ("upload-passes-durable", Bug::UploadPassesDurable),
    ("deposed-leader-uploads", Bug::DeposedLeaderUploads),
    ("archive-not-compared", Bug::ArchiveNotCompared),
    ("deletes-before-upload", Bug::DeletesBeforeUpload),
    ("tiered-follower-deletes", Bug::TieredFollowerDeletes),
    ("deletes-before-manifest", Bug::DeletesBeforeManifest),
    ("tier-start-not-raised", Bug::TierStartNotRaised),
    ("local-fetch-needs-bucket", Bug::LocalFetchNeedsBucket),
    ("missing-chunk-out-of-range", Bug::MissingChunkOutOfRange),
    ("chunk-omits-later-aborts", Bug::ChunkOmitsLaterAborts),
    ("point-splits-transactions", Bug::PointSplitsTransactions),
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
