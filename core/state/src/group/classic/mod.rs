//! Membership under the classic group protocol (Kafka's `ClassicGroup`).
//!
//! | from | to | when |
//! |---|---|---|
//! | Empty | PreparingRebalance | the first member joins |
//! | Empty | Dead | the group is deleted or expires |
//! | PreparingRebalance | CompletingRebalance | all have joined, or the rebalance times out |
//! | PreparingRebalance | Empty | all have left |
//! | CompletingRebalance | Stable | the leader's assignment is durable |
//! | CompletingRebalance | PreparingRebalance | a member rejoins, leaves or fails to sync |
//! | Stable | PreparingRebalance | a member joins, changes its metadata, leaves or expires |
//!
//! The generation increases with each rebalance. [`ClassicGroup::violated_invariant`] lists the
//! other invariants.

mod conversion;
mod metadata;
mod offset_rules;
mod rebalance;
mod sessions;

pub(super) use conversion::ConvertedMember;
pub(super) use rebalance::{MEMBER_ID_REQUIRED_FROM, member_id, rebalance_timeout};

use super::effects::Token;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_wire::messages::join_group_request::JoinGroupRequestProtocol;
use wellhead_wire::messages::{JoinGroupRequest, JoinGroupResponse, SyncGroupResponse};

/// The protocol type of consumers; their subscriptions can be read.
pub(super) const CONSUMER: &str = "consumer";
/// A deadline that is not set.
const NEVER: i64 = i64::MAX;

/// The client id and host of a member.
#[derive(Debug, Clone, Default)]
pub struct MemberClient {
    pub id: String,
    /// Kafka prints it with a leading slash: `/127.0.0.1`.
    pub host: String,
}

/// A JoinGroup request and its sender.
#[derive(Debug, Clone, Copy)]
pub struct JoinContext<'a> {
    pub token: Token,
    pub request: &'a JoinGroupRequest,
    pub version: i16,
    pub client: &'a MemberClient,
    /// Other clients seem to be starting beside this one.
    pub others_starting: bool,
}

/// The state of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum GroupState {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Stable,
    Dead,
}

impl GroupState {
    /// Kafka's name of it in responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
    fn can_transition_to(self, next: Self) -> bool {
        matches!(
            (self, next),
            (Self::Empty | Self::CompletingRebalance | Self::Stable, Self::PreparingRebalance)
                | (Self::PreparingRebalance, Self::CompletingRebalance | Self::Empty)
                | (Self::CompletingRebalance, Self::Stable)
                | (Self::Empty, Self::Dead)
        )
    }
}

#[derive(Debug)]
struct Member {
    instance_id: Option<String>,
    client: MemberClient,
    session_ms: i32,
    rebalance_ms: i32,
    /// In the member's order of preference.
    protocols: Vec<(String, Bytes)>,
    assignment: Bytes,
    /// When its session ends; NEVER while it waits in a join or sync.
    deadline: i64,
    /// In its first join: it has no session yet, and its join is given up at the deadline.
    is_new: bool,
    join: Option<Token>,
    sync: Option<Token>,
    /// The order of arrival.
    seq: u64,
}

impl Member {
    fn supports(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(n, _)| n == protocol)
    }
    fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols.iter().find(|(n, _)| n == protocol).map_or_default(|(_, m)| m.clone())
    }
    fn matches(&self, protocols: &[JoinGroupRequestProtocol]) -> bool {
        self.protocols.len() == protocols.len()
            && self
                .protocols
                .iter()
                .zip(protocols)
                .all(|((n, m), p)| *n == p.name && *m == p.metadata)
    }
}

/// The remaining delay of a first rebalance, which is extended while members keep joining.
#[derive(Debug)]
struct InitialDelay {
    step_ms: i32,
    left_ms: i32,
    member_added: bool,
}

/// The members and rebalance state of a classic group.
#[derive(Debug)]
pub struct ClassicGroup {
    id: Arc<str>,
    state: GroupState,
    /// The wall-clock time of the last transition; negative in an old or converted record.
    state_since_ms: i64,
    protocol_type: Option<String>,
    protocol: Option<String>,
    generation: i32,
    leader: Option<String>,
    members: BTreeMap<String, Member>,
    /// Instance id to member id.
    static_members: BTreeMap<String, String>,
    /// Members that received an id and have not rejoined, with their deadlines.
    pending: BTreeMap<String, i64>,
    /// Members of this generation that have not synced.
    unsynced: BTreeSet<String>,
    join_deadline: i64,
    sync_deadline: i64,
    initial: Option<InitialDelay>,
    /// An assignment of this generation is on its way to the log.
    storing: bool,
    /// Topics that the members read; None where that cannot be known.
    subscribed: Option<BTreeSet<String>>,
    seq_next: u64,
    /// A metadata record of this group is in the log, or on its way.
    persisted: bool,
    /// Not later than any deadline above; NEVER when there is none.
    wake_at: i64,
}

pub(super) fn join_error(member_id: &str, code: Code) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: code.get(),
        member_id: member_id.to_owned(),
        protocol_name: None,
        ..JoinGroupResponse::default()
    }
}

pub(super) fn sync_error(code: Code) -> SyncGroupResponse {
    SyncGroupResponse { error_code: code.get(), ..SyncGroupResponse::default() }
}

/// A copy that does not keep the request's whole frame in memory.
fn detach(b: &Bytes) -> Bytes {
    Bytes::copy_from_slice(b)
}

impl ClassicGroup {
    pub(super) fn new(id: Arc<str>, wall_ms: i64) -> Self {
        Self {
            id,
            state: GroupState::Empty,
            state_since_ms: wall_ms,
            protocol_type: None,
            protocol: None,
            generation: 0,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending: BTreeMap::new(),
            unsynced: BTreeSet::new(),
            join_deadline: NEVER,
            sync_deadline: NEVER,
            initial: None,
            storing: false,
            subscribed: None,
            seq_next: 0,
            persisted: false,
            wake_at: NEVER,
        }
    }

    pub(super) fn id(&self) -> &Arc<str> {
        &self.id
    }
    pub(super) fn state(&self) -> GroupState {
        self.state
    }
    pub(super) fn generation(&self) -> i32 {
        self.generation
    }
    /// "" for a group that only commits offsets.
    pub(super) fn protocol_type(&self) -> &str {
        self.protocol_type.as_deref().unwrap_or_default()
    }
    fn leader(&self) -> Option<&str> {
        self.leader.as_deref()
    }
    #[cfg(test)]
    pub(super) fn member_ids(&self) -> impl Iterator<Item = &str> {
        self.members.keys().map(String::as_str)
    }
    fn is_consumer_group(&self) -> bool {
        self.protocol_type() == CONSUMER
    }
    pub(super) fn has_pending_members(&self) -> bool {
        !self.pending.is_empty()
    }
    /// Called when the group's tombstones are appended.
    pub(super) fn mark_dead(&mut self) {
        self.transition_to(GroupState::Dead, self.state_since_ms);
        self.pending.clear();
        self.wake_at = NEVER;
    }
    /// Undoes `mark_dead` after a failed append.
    pub(super) fn revive(&mut self) {
        self.state = GroupState::Empty;
    }

    fn transition_to(&mut self, next: GroupState, wall_ms: i64) {
        assert!(
            self.state.can_transition_to(next),
            "group {} from {:?} to {next:?}",
            self.id,
            self.state
        );
        self.state = next;
        self.state_since_ms = wall_ms;
    }
    fn wake_by(&mut self, at: i64) {
        self.wake_at = self.wake_at.min(at);
    }
    fn rebalance_ms(&self) -> i64 {
        self.members.values().map(|m| i64::from(m.rebalance_ms)).max().unwrap_or(0)
    }

    /// Runs a step of the protocol, which must preserve the invariants. They are not required
    /// beforehand, because a record in the log can describe any state.
    pub(super) fn checked<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> T {
        let was_valid = cfg!(debug_assertions) && self.violated_invariant().is_none();
        let result = step(self);
        if was_valid {
            debug_assert_eq!(self.violated_invariant(), None, "{self:?}");
        }
        result
    }

    /// The first invariant that does not hold between two steps, if any.
    pub(super) fn violated_invariant(&self) -> Option<&'static str> {
        use GroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
        let members = || self.members.values();
        let instances =
            self.members.iter().filter_map(|(id, m)| Some((m.instance_id.as_ref()?, id)));
        let mut deadlines = members()
            .map(|m| m.deadline)
            .chain(self.pending.values().copied())
            .chain([self.join_deadline, self.sync_deadline]);
        let has_protocol = self.protocol.as_ref().is_some_and(|p| members().all(|m| m.supports(p)));

        let invariants = [
            (
                "an empty or dead group has no members",
                !matches!(self.state, Empty | Dead) || self.members.is_empty(),
            ),
            (
                "a generation has members, and a protocol that all of them support",
                !matches!(self.state, CompletingRebalance | Stable)
                    || !self.members.is_empty() && has_protocol,
            ),
            (
                "one of the members is the leader",
                self.leader().map_or(self.members.is_empty(), |id| self.members.contains_key(id)),
            ),
            (
                "instance ids and static members map one to one",
                instances.clone().count() == self.static_members.len()
                    && instances.clone().all(|(i, id)| self.static_members.get(i) == Some(id)),
            ),
            (
                "only members are expected to sync",
                self.unsynced.iter().all(|id| self.members.contains_key(id)),
            ),
            (
                "syncs wait only while a rebalance completes",
                self.state == CompletingRebalance
                    || !self.storing && members().all(|m| m.sync.is_none()),
            ),
            (
                "the join phase, and no other, has a join deadline",
                (self.state == PreparingRebalance) == (self.join_deadline != NEVER),
            ),
            ("the timer is due by the earliest deadline", deadlines.all(|at| self.wake_at <= at)),
        ];
        invariants.into_iter().find(|(_, holds)| !holds).map(|(name, _)| name)
    }
}
