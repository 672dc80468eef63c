//! The interface to the coordinator runtime: the time goes in, and replies and appends come out.

use super::offsets::OffsetChange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_wire::messages::{JoinGroupResponse, LeaveGroupResponse, SyncGroupResponse};

/// The current monotonic and wall-clock time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// For sessions and timeouts; never goes back. Milliseconds.
    pub mono_ms: i64,
    /// For commit timestamps and retention. Milliseconds since the epoch.
    pub wall_ms: i64,
}

/// The caller's id for a pending request.
pub type Token = u64;

/// The response to a pending request.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    Join(JoinGroupResponse),
    Sync(SyncGroupResponse),
    Leave(LeaveGroupResponse),
    /// One code per offset of the request, in its order.
    Commit(Vec<Code>),
    /// Whether a deletion or a membership change is durable.
    Done(Code),
}

/// A key and its value in the log; a value of None is a tombstone.
pub type KeyValue = (Bytes, Option<Bytes>);

/// Records to append atomically, and their completion.
#[derive(Debug)]
pub struct Append {
    pub group: Arc<str>,
    pub records: Vec<KeyValue>,
    pub after: AfterAppend,
}

/// The action that completes an append.
#[derive(Debug)]
pub enum AfterAppend {
    Nothing,
    /// Records of a change that is already applied in memory. If they cannot be appended, the
    /// caller must append nothing more, and must load the partition again.
    Membership,
    Reply {
        token: Token,
        reply: Reply,
    },
    Assignment {
        generation: i32,
        assignments: BTreeMap<String, Bytes>,
    },
    StaticJoin {
        member: String,
        generation: i32,
        leader_before: String,
        skip: bool,
    },
    /// Commits, or tombstones if `codes` is empty.
    Offsets {
        incarnation: u64,
        offsets: Vec<OffsetChange>,
        producer_id: Option<i64>,
        token: Option<Token>,
        codes: Vec<Code>,
    },
    Deleted {
        incarnation: u64,
        token: Option<Token>,
    },
}

/// The replies that the caller must send and the records that it must append.
#[derive(Debug, Default)]
pub struct Effects {
    pub replies: Vec<(Token, Reply)>,
    pub appends: Vec<Append>,
}
impl Effects {
    pub(super) fn reply(&mut self, token: Token, reply: Reply) {
        self.replies.push((token, reply));
    }
}

/// Maps an append error to a response code (Kafka's `appendGroupMetadataErrorToResponseError`).
pub fn append_failure(code: Code) -> Code {
    match code {
        Code::UNKNOWN_TOPIC_OR_PARTITION
        | Code::NOT_ENOUGH_REPLICAS
        | Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | Code::REQUEST_TIMED_OUT => Code::COORDINATOR_NOT_AVAILABLE,
        Code::NOT_LEADER_OR_FOLLOWER | Code::KAFKA_STORAGE_ERROR => Code::NOT_COORDINATOR,
        Code::RECORD_LIST_TOO_LARGE | Code::MESSAGE_TOO_LARGE | Code::INVALID_FETCH_SIZE => {
            Code::UNKNOWN_SERVER_ERROR
        }
        other => other,
    }
}
