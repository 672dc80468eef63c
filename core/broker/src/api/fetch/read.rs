//! Reads one partition (Kafka's `ReplicaManager.readFromLog`).
//!
//! A leader may redirect a consumer to a replica in its rack (KIP-392). A follower serves up to
//! its own high watermark; a consumer beyond that waits, and then gets OFFSET_NOT_AVAILABLE.

use super::params::FetchParams;
use crate::api::codes::check_leader_epoch;
use crate::api::offset_for_leader_epoch::epoch_end_for_clients;
use crate::node::Node;
use crate::partition::Partition;
use crate::partition::fetch_session::{CachedPartition, TopicKey};
use crate::partition::replica::LeaderState;
use crate::tier::History;
use std::sync::{Arc, Weak};
use std::task::Poll;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_log::{LogError, ReadError, ReadSlice, ReadUpTo};
use wellhead_net::Part;
use wellhead_state::replica;
use wellhead_tier::ArchivedBatches;

/// The result of reading one partition.
pub(super) struct PartitionRead {
    /// The partition's slot in a follower's session.
    pub slot: u64,
    pub topic: TopicKey,
    pub header: PartitionHeader,
    pub records: Vec<Part>,
    pub len: usize,
    /// The producer id and first offset of the aborted transactions among the records.
    pub aborted: Vec<(i64, i64)>,
    /// A size limit held back further records.
    pub more: bool,
    /// The high watermark or log start offset is new to the follower.
    pub offsets_changed: bool,
    /// The error is delayed until the fetch times out: this follower may catch up with the
    /// consumer, or the consumer would retry a self-fenced leader at once.
    pub defer_error: bool,
    /// Set if there are records.
    pub partition: Option<Arc<Partition>>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct PartitionHeader {
    pub partition: i32,
    pub code: Code,
    pub high_watermark: i64,
    pub last_stable: i64,
    pub log_start: i64,
    /// The last epoch that both logs share, and its end offset.
    pub diverging: Option<(i32, i64)>,
    /// The replica to fetch from instead, or -1.
    pub preferred_replica: i32,
}

impl PartitionHeader {
    /// Without offsets.
    fn of(e: &CachedPartition, code: Code) -> PartitionHeader {
        PartitionHeader {
            partition: e.partition,
            code,
            high_watermark: -1,
            last_stable: -1,
            log_start: -1,
            diverging: None,
            preferred_replica: -1,
        }
    }

    /// With the log's offsets, which followers and redirected consumers need even without records.
    fn with_offsets(
        e: &CachedPartition,
        code: Code,
        partition: &Partition,
        follower: bool,
    ) -> PartitionHeader {
        let header = PartitionHeader::of(e, code);
        let offsets = partition.log.offsets().ok().filter(|_| follower || code.is_ok());
        offsets.map_or(header, |o| PartitionHeader {
            high_watermark: o.high_watermark,
            last_stable: o.last_stable,
            log_start: o.log_start,
            ..header
        })
    }
}

impl PartitionRead {
    fn empty(e: &CachedPartition, header: PartitionHeader) -> PartitionRead {
        PartitionRead {
            topic: e.topic.clone(),
            slot: 0,
            header,
            records: Vec::new(),
            len: 0,
            aborted: Vec::new(),
            more: false,
            offsets_changed: false,
            defer_error: false,
            partition: None,
        }
    }

    fn failed(e: &CachedPartition, code: Code) -> PartitionRead {
        PartitionRead::empty(e, PartitionHeader::of(e, code))
    }

    fn of(
        e: &CachedPartition,
        slice: ReadSlice,
        partition: Arc<Partition>,
        follower: bool,
    ) -> PartitionRead {
        let (len, high_watermark, log_start) = (slice.len(), slice.high_watermark, slice.log_start);
        let ranges = slice.parts.into_iter();
        PartitionRead {
            topic: e.topic.clone(),
            slot: 0,
            header: PartitionHeader {
                high_watermark,
                last_stable: slice.last_stable,
                log_start,
                ..PartitionHeader::of(e, Code::NONE)
            },
            records: ranges
                .map(|r| Part::File { file: r.file, offset: r.position, len: r.len })
                .collect(),
            len: len as usize,
            aborted: slice.aborted,
            more: slice.more,
            offsets_changed: follower
                && (high_watermark, log_start) != (e.high_watermark, e.log_start),
            defer_error: false,
            partition: (len > 0).then_some(partition),
        }
    }
}

/// Looks up the partition and caches it in the session.
pub(super) fn resolve_partition(
    node: &Node,
    e: &mut CachedPartition,
) -> Result<Arc<Partition>, Code> {
    // A repair or a move between log directories replaces the partition.
    let is_usable = |p: &Partition| p.log.defect().is_none() && p.log.failed().is_none();
    if let Some(handle) = e.handle.upgrade().filter(|p| p.check_leader().is_ok() || is_usable(p)) {
        return Ok(handle);
    }
    let found = if e.topic.id.is_zero() {
        node.partition(&e.topic.name, e.partition)
    } else {
        node.partition_by_id(e.topic.id, e.partition)
    };
    match found {
        Ok(handle) => {
            if let Some((changed, slot)) = &e.changes {
                handle.followers.add(changed, *slot);
            }
            (e.handle, e.found) = (Arc::downgrade(&handle), true);
            Ok(handle)
        }
        // As in Kafka, a topic that was deleted during the session is an unknown partition.
        Err(Code::UNKNOWN_TOPIC_ID) if e.found => Err(Code::UNKNOWN_TOPIC_OR_PARTITION),
        Err(code) => Err(code),
    }
}

pub(super) fn read_partition(
    node: &Node,
    e: &mut CachedPartition,
    params: &FetchParams,
    left: i64,
    min_one: bool,
) -> PartitionRead {
    let mut read = read_records(node, e, params, left, min_one);
    if read.header.log_start > 0
        && params.follower.is_none()
        && let Some(partition) = e.handle.upgrade()
    {
        match node.tier.start_offset(&partition, read.header.log_start) {
            Err(code) if bugs::on(Bug::LocalFetchNeedsBucket) => {
                return PartitionRead::failed(e, code);
            }
            start => read.header.log_start = start.unwrap_or(-1),
        }
    }
    read
}

fn read_records(
    node: &Node,
    e: &mut CachedPartition,
    params: &FetchParams,
    left: i64,
    min_one: bool,
) -> PartitionRead {
    let follower = params.follower.is_some();
    if !follower
        && !e.topic.name.is_empty()
        && let Err(code) = params.rights.topic(Operation::Read, &e.topic.name)
    {
        return PartitionRead::failed(e, code);
    }

    // Retries once if the topic was deleted, because it may have been recreated.
    for again in [true, false] {
        let handle = match resolve_partition(node, e) {
            Ok(h) => h,
            Err(code) => return PartitionRead::failed(e, code),
        };
        if !follower
            && e.topic.name.is_empty()
            && let Err(code) = params.rights.topic(Operation::Read, handle.log.topic())
        {
            return PartitionRead::failed(e, code);
        }

        let leader_state = handle.leader_state();
        if let Err(code) = check_readable(&handle, leader_state, e, params) {
            return PartitionRead {
                defer_error: code == Code::OFFSET_NOT_AVAILABLE,
                ..PartitionRead::failed(e, code)
            };
        }
        if let Some(header) = redirect_or_divergence(node, &handle, leader_state, e, params) {
            return PartitionRead::empty(e, header);
        }

        let max = i64::from(e.bytes_max).min(left).max(0) as usize;
        match handle.log.read(e.fetch_offset, max, params.read_up_to(), min_one) {
            // A new leader may have more records.
            Ok(slice)
                if !follower && slice.is_empty() && !slice.more && node.is_self_fenced(&handle) =>
            {
                return PartitionRead {
                    defer_error: true,
                    ..PartitionRead::failed(e, Code::NOT_LEADER_OR_FOLLOWER)
                };
            }
            Ok(mut slice) => {
                if follower {
                    slice.log_start = handle.start_for_followers(slice.log_start);
                }
                return PartitionRead::of(e, slice, handle, follower);
            }
            Err(ReadError::Log(LogError::Gone)) if again => e.handle = Weak::new(),
            Err(ReadError::Log(LogError::Gone)) => break,
            Err(error) => {
                if let ReadError::OffsetOutOfRange { offset, log_start, .. } = error
                    && !follower
                    && (0..log_start).contains(&offset)
                    && let Some(read) =
                        read_archive(node, &handle, e, params, log_start, max, min_one)
                {
                    return read;
                }
                return PartitionRead::empty(
                    e,
                    read_error_header(node, &handle, e, follower, &error),
                );
            }
        }
    }

    PartitionRead::failed(e, Code::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Reads below the log's start. None if those records do not exist.
fn read_archive(
    node: &Node,
    partition: &Arc<Partition>,
    e: &CachedPartition,
    params: &FetchParams,
    local_start: i64,
    max_bytes: usize,
    min_one: bool,
) -> Option<PartitionRead> {
    // A follower sends the consumer back to the leader at once.
    let failed = |code| PartitionRead {
        defer_error: code != Code::NOT_LEADER_OR_FOLLOWER,
        ..PartitionRead::failed(e, code)
    };
    let reader = match node.tier.history(partition, local_start) {
        History::Archived(reader) if e.fetch_offset >= reader.manifest.start => reader,
        History::Archived(_) | History::Local => return None,
        History::Unknown(code) => return Some(failed(code)),
    };
    let empty =
        PartitionRead::empty(e, PartitionHeader::with_offsets(e, Code::NONE, partition, false));
    Some(match reader.poll_read(e.fetch_offset, max_bytes, min_one) {
        Poll::Pending => empty,
        Poll::Ready(Err(_)) if bugs::on(Bug::MissingChunkOutOfRange) => return None,
        Poll::Ready(Err(error)) => failed(error.code),
        Poll::Ready(Ok(ArchivedBatches { bytes, aborted, .. })) => PartitionRead {
            len: bytes.len(),
            aborted: if params.read_up_to() == ReadUpTo::LastStable { aborted } else { Vec::new() },
            more: true,
            partition: (!bytes.is_empty()).then(|| partition.clone()),
            records: Vec::from_iter((!bytes.is_empty()).then_some(Part::Bytes(bytes))),
            ..empty
        },
    })
}

/// Checks that this replica can serve the fetch's leader epoch and offset.
fn check_readable(
    partition: &Partition,
    leader_state: LeaderState,
    e: &CachedPartition,
    params: &FetchParams,
) -> Result<(), Code> {
    let end = if leader_state.is_leader() || !params.any_replica {
        partition.check_leader().map(|()| i64::MAX)
    } else {
        partition.readable_offset()
    };
    check_leader_epoch(e.current_leader_epoch, leader_state.leader_epoch())?;
    if e.fetch_offset > end? { Err(Code::OFFSET_NOT_AVAILABLE) } else { Ok(()) }
}

/// A response that replaces records: a preferred read replica, a diverging epoch, or the error of a
/// follower's update.
fn redirect_or_divergence(
    node: &Node,
    partition: &Arc<Partition>,
    leader_state: LeaderState,
    e: &CachedPartition,
    params: &FetchParams,
) -> Option<PartitionHeader> {
    let follower = params.follower.is_some();
    let with_offsets = |code: Code| PartitionHeader::with_offsets(e, code, partition, follower);
    // Only the leader reads the bucket.
    let can_redirect = || {
        leader_state.is_leader() && !follower && e.fetch_offset >= partition.log.log_start_offset()
    };
    if let Some(rack) = params.rack.as_deref().filter(|_| can_redirect()) {
        let slot = (&*e.topic.name, e.topic.id, e.partition);
        let preferred =
            partition.preferred_read_replica(&node.metadata.image(), slot, rack, e.fetch_offset);
        if let Some(preferred) = preferred {
            return Some(PartitionHeader {
                preferred_replica: preferred,
                ..with_offsets(Code::NONE)
            });
        }
    }
    let diverging = match e.follower_result {
        _ if !follower => diverging_epoch(node, partition, e)?,
        Ok(replica::LogMatch::Matches) => return None,
        Ok(replica::LogMatch::Diverges(at)) => (at.epoch, at.end),
        Err(code) => {
            let header = with_offsets(code);
            let log_start = partition.start_for_followers(header.log_start);
            return Some(PartitionHeader { log_start, ..header });
        }
    };
    Some(PartitionHeader { diverging: Some(diverging), ..with_offsets(Code::NONE) })
}

fn read_error_header(
    node: &Node,
    partition: &Partition,
    e: &CachedPartition,
    follower: bool,
    error: &ReadError,
) -> PartitionHeader {
    // A new leader may have this offset, and OFFSET_OUT_OF_RANGE would reset the consumer's
    // position.
    if let ReadError::OffsetOutOfRange { offset, log_end, .. } = error
        && !follower
        && offset > log_end
        && node.cluster().is_some_and(|c| c.lease_expired())
    {
        return PartitionHeader::of(e, Code::NOT_LEADER_OR_FOLLOWER);
    }
    match read_error_code(node, partition, error) {
        code @ Code::NOT_LEADER_OR_FOLLOWER => PartitionHeader::of(e, code),
        code => PartitionHeader::with_offsets(e, code, partition, follower),
    }
}

/// Reports a failed read to the operator, and returns the client's error.
pub(crate) fn read_error_code(node: &Node, partition: &Partition, error: &ReadError) -> Code {
    if let ReadError::Log(error) = error {
        partition.log.report(error);
        // An intact replica will take over (`cluster::replica_repair`), so the consumer retries.
        let replaceable = partition.others_in_sync() || partition.check_leader().is_err();
        if replaceable
            && partition.log.defect().is_some()
            && node.metadata.image().feature_level() > 0
        {
            return Code::NOT_LEADER_OR_FOLLOWER;
        }
    }
    // Consumers report CORRUPT_MESSAGE to the application, but would retry a storage error forever.
    let damaged = matches!(error, ReadError::Log(LogError::Corrupt { .. }));
    if damaged { Code::CORRUPT_MESSAGE } else { error.code() }
}

/// Detects truncation for a consumer that sends its last fetched epoch.
fn diverging_epoch(
    node: &Node,
    partition: &Arc<Partition>,
    e: &CachedPartition,
) -> Option<(i32, i64)> {
    if e.last_epoch < 0 {
        return None;
    }
    let ours = epoch_end_for_clients(node, partition, e.last_epoch).ok()?;
    (ours.epoch < e.last_epoch || ours.end_offset < e.fetch_offset)
        .then_some((ours.epoch, ours.end_offset))
}
