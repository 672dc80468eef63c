//! Routes requests, timers, append results and replayed records to the groups of one partition
//! (Kafka's `GroupMetadataManager`).

use super::classic::{self, ClassicGroup, GroupState, JoinContext};
use super::codec::GroupRecord;
use super::config::{GroupConfig, ID_SHOWN_LEN_MAX};
use super::effects::{AfterAppend, Append, Effects, Now, Reply, Token};
use super::entry::Group;
use super::offsets::{OffsetAndMetadata, OffsetCommit};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};
use wellhead_wire::messages::describe_groups_response::DescribedGroup;
use wellhead_wire::messages::leave_group_request::MemberIdentity;
use wellhead_wire::messages::leave_group_response::MemberResponse;
use wellhead_wire::messages::{
    HeartbeatRequest, LeaveGroupRequest, LeaveGroupResponse, SyncGroupRequest,
};

/// These groups never expire: a stored query that lost its offsets during a long pause would repeat
/// its output. Dropping the query deletes its group.
const STORED_QUERY_PREFIX: &str = "wellhead-query-";

/// One row of ListGroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    pub group: Arc<str>,
    pub protocol_type: String,
    pub state: GroupState,
}

/// The groups of one offsets partition.
#[derive(Debug)]
pub struct GroupMetadataManager {
    config: GroupConfig,
    /// Ordered for determinism.
    groups: BTreeMap<Arc<str>, Group>,
    /// Groups whose tombstones are being appended, by incarnation.
    deleting: BTreeMap<u64, Group>,
    incarnations: u64,
    /// The groups that may have offsets awaiting a marker, by producer id.
    open_transactions: BTreeMap<i64, BTreeSet<String>>,
}

impl GroupMetadataManager {
    pub fn new(config: GroupConfig) -> Self {
        Self {
            config,
            groups: BTreeMap::new(),
            deleting: BTreeMap::new(),
            incarnations: 0,
            open_transactions: BTreeMap::new(),
        }
    }
    pub fn get(&self, group: &str) -> Option<&Group> {
        self.groups.get(group)
    }
    pub fn len(&self) -> usize {
        self.groups.len()
    }
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }
    pub fn iter(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    fn get_or_create(&mut self, id: &str, now: Now) -> &mut Group {
        if !self.groups.contains_key(id) {
            self.incarnations += 1;
            let id: Arc<str> = id.into();
            self.groups.insert(id.clone(), Group::new(id.clone(), self.incarnations, now.wall_ms));
        }
        self.groups.get_mut(id).expect("it was inserted just now")
    }

    /// JoinGroup. Responds through `fx`, at once or later. `rng` makes member ids.
    pub fn join(&mut self, now: Now, joining: &JoinContext<'_>, rng: &mut Rng, fx: &mut Effects) {
        let JoinContext { token, request, .. } = *joining;
        let refuse = |code: Code, fx: &mut Effects| {
            fx.reply(token, Reply::Join(classic::join_error(&request.member_id, code)));
        };
        if request.group_id.is_empty() {
            return refuse(Code::INVALID_GROUP_ID, fx);
        }
        if request.session_timeout_ms < self.config.session_min_ms
            || request.session_timeout_ms > self.config.session_max_ms
        {
            return refuse(Code::INVALID_SESSION_TIMEOUT, fx);
        }
        let config = self.config.clone();
        if !request.member_id.is_empty() && !self.groups.contains_key(request.group_id.as_str()) {
            return refuse(Code::UNKNOWN_MEMBER_ID, fx);
        }
        let group = self.get_or_create(&request.group_id, now);
        group.update_classic(|c| c.join(now, joining, &config, rng, fx));
        self.forget_if_blank(&request.group_id);
    }

    /// SyncGroup. Responds through `fx`, at once or when the assignment is durable.
    pub fn sync(&mut self, now: Now, token: Token, request: &SyncGroupRequest, fx: &mut Effects) {
        let refuse =
            |code: Code, fx: &mut Effects| fx.reply(token, Reply::Sync(classic::sync_error(code)));
        if request.group_id.is_empty() {
            return refuse(Code::INVALID_GROUP_ID, fx);
        }
        match self.groups.get_mut(request.group_id.as_str()) {
            Some(group) => group.update_classic(|c| c.sync(now, token, request, fx)),
            None => refuse(Code::UNKNOWN_MEMBER_ID, fx),
        }
    }

    /// Heartbeat: keeps the member's session and tells whether it must rejoin.
    pub fn heartbeat(&mut self, now: Now, request: &HeartbeatRequest) -> Code {
        if request.group_id.is_empty() {
            return Code::INVALID_GROUP_ID;
        }
        self.groups.get_mut(request.group_id.as_str()).map_or(Code::UNKNOWN_MEMBER_ID, |group| {
            group.update_classic(|c| c.heartbeat(now, request))
        })
    }

    /// LeaveGroup, in the form of version 3 and later (one or several members).
    pub fn leave(&mut self, now: Now, token: Token, request: &LeaveGroupRequest, fx: &mut Effects) {
        let refuse = |code: Code, fx: &mut Effects| {
            fx.reply(
                token,
                Reply::Leave(LeaveGroupResponse {
                    error_code: code.get(),
                    ..LeaveGroupResponse::default()
                }),
            );
        };
        if request.group_id.is_empty() {
            return refuse(Code::INVALID_GROUP_ID, fx);
        }
        match self.groups.get_mut(request.group_id.as_str()) {
            Some(group) => group.update_classic(|c| c.leave(now, token, request, fx)),
            // Only per-member errors, so that a consumer can close after its group was deleted.
            None => {
                let gone = |m: &MemberIdentity| MemberResponse {
                    member_id: m.member_id.clone(),
                    group_instance_id: m.group_instance_id.clone(),
                    error_code: Code::UNKNOWN_MEMBER_ID.get(),
                };
                let members = request.members.iter().map(gone).collect();
                fx.reply(
                    token,
                    Reply::Leave(LeaveGroupResponse { members, ..LeaveGroupResponse::default() }),
                );
            }
        }
        self.forget_if_blank(&request.group_id);
    }

    /// OffsetCommit and TxnOffsetCommit. The caller has already rejected unknown topics.
    pub fn commit(&mut self, now: Now, token: Token, request: &OffsetCommit<'_>, fx: &mut Effects) {
        let metadata_bytes_max = self.config.metadata_bytes_max;
        if request.generation < 0 {
            // A commit outside of any membership makes the group when there is none.
            self.get_or_create(request.group, now);
        }
        match self.groups.get_mut(request.group) {
            Some(group) => group.commit(now, token, request, metadata_bytes_max, fx),
            None => {
                let code = if request.version >= 9 {
                    Code::GROUP_ID_NOT_FOUND
                } else {
                    Code::ILLEGAL_GENERATION
                };
                fx.reply(token, Reply::Commit(vec![code; request.offsets.len()]));
            }
        }
        self.forget_if_blank(request.group);
    }

    /// The committed and durable offset of one partition. `topic_id` is the present id of the
    /// topic, or zero: an offset that was committed to an earlier topic of the same name does not
    /// count.
    pub fn fetch(
        &self,
        group: &str,
        topic: &str,
        topic_id: TopicId,
        partition: i32,
    ) -> Option<&OffsetAndMetadata> {
        self.groups.get(group)?.offsets.get(topic, topic_id, partition)
    }

    /// Whether an open transaction has an offset for the partition (UNSTABLE_OFFSET_COMMIT).
    pub fn is_unstable(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.groups.get(group).is_some_and(|g| g.offsets.is_unstable(topic, partition))
    }

    /// Applies a durable marker. Must be called in log order with the other records.
    pub fn end_transaction(&mut self, producer_id: i64, commit: bool) {
        for id in self.open_transactions.remove(&producer_id).unwrap_or_default() {
            self.incarnations_of(&id).for_each(|g| g.offsets.end_transaction(producer_id, commit));
            self.forget_if_blank(&id);
        }
    }

    /// Discards the offsets of all open transactions, and returns the number of transactions.
    pub fn abort_open_transactions(&mut self) -> usize {
        let producer_ids: Vec<i64> = self.open_transactions.keys().copied().collect();
        producer_ids.iter().for_each(|id| self.end_transaction(*id, false));
        producer_ids.len()
    }

    fn track_transaction(&mut self, producer_id: Option<i64>, group: &str) {
        if let Some(id) = producer_id {
            self.open_transactions.entry(id).or_default().insert(group.to_owned());
        }
    }

    /// Includes those being deleted, which a failed append would restore.
    fn incarnations_of(&mut self, id: &str) -> impl Iterator<Item = &mut Group> {
        let deleting = self.deleting.values_mut().filter(move |g| &*g.id == id);
        self.groups.get_mut(id).into_iter().chain(deleting)
    }

    /// OffsetDelete: one code per partition, or one for all. The reply `Done` follows under `token`
    /// when there was something to delete, which the returned flag says.
    pub fn delete_offsets(
        &mut self,
        token: Token,
        group: &str,
        partitions: &[(&str, i32)],
        fx: &mut Effects,
    ) -> Result<(Vec<Code>, bool), Code> {
        self.groups
            .get_mut(group)
            .ok_or(Code::GROUP_ID_NOT_FOUND)?
            .delete_offsets(token, partitions, fx)
    }

    /// Deletes an empty group with its offsets. The reply `Done` follows under `token` when the
    /// code is NONE.
    pub fn delete_group(&mut self, token: Token, group: &str, fx: &mut Effects) -> Code {
        let Some(found) = self.groups.get(group) else { return Code::GROUP_ID_NOT_FOUND };
        if found.state() != GroupState::Empty {
            return Code::NON_EMPTY_GROUP;
        }
        self.remove(group, Some(token), fx);
        Code::NONE
    }

    /// Removes a group and appends its tombstones. A failed append restores it.
    fn remove(&mut self, id: &str, token: Option<Token>, fx: &mut Effects) {
        let Some(mut group) = self.groups.remove(id) else { return };
        let records = group.tombstones();
        group.update_classic(ClassicGroup::mark_dead);
        fx.appends.push(Append {
            group: group.id.clone(),
            records,
            after: AfterAppend::Deleted { incarnation: group.incarnation, token },
        });
        self.deleting.insert(group.incarnation, group);
    }

    /// An empty group that never was written and holds nothing is dropped without a trace.
    fn forget_if_blank(&mut self, id: &str) {
        if self.groups.get(id).is_some_and(Group::is_blank) {
            self.groups.remove(id);
        }
    }

    /// DescribeGroups for one group. From version 6 on an unknown group is an error, before it is a
    /// dead one.
    pub fn describe(&self, group: &str, version: i16) -> DescribedGroup {
        match self.groups.get(group) {
            Some(g) => g.classic().describe(),
            None => {
                let mut out = DescribedGroup {
                    group_id: group.to_owned(),
                    group_state: GroupState::Dead.name().to_owned(),
                    ..DescribedGroup::default()
                };
                if version >= 6 {
                    out.error_code = Code::GROUP_ID_NOT_FOUND.get();
                    // An id of the greatest length would leave the message no room.
                    let shown = crate::clip(group, ID_SHOWN_LEN_MAX);
                    out.error_message = Some(format!("Group {shown} not found."));
                }
                out
            }
        }
    }

    /// All groups.
    pub fn list(&self) -> impl Iterator<Item = GroupOverview> + '_ {
        self.groups.values().map(|g| GroupOverview {
            group: g.id.clone(),
            protocol_type: g.protocol_type().to_owned(),
            state: g.state(),
        })
    }

    /// Deletes every group's offsets for deleted topics.
    pub fn topics_deleted(&mut self, topics: &[&str], fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.drop_topics(topics, fx);
        }
    }

    /// Drops offsets that are past their retention, and empty groups that hold none.
    pub fn expire(&mut self, now: Now, fx: &mut Effects) {
        let mut gone = Vec::new();
        for group in self.groups.values_mut().filter(|g| !g.id.starts_with(STORED_QUERY_PREFIX)) {
            if group.expire(now, self.config.retention_ms, fx) {
                gone.push(group.id.clone());
            }
        }
        for id in gone {
            self.remove(&id, None, fx);
        }
    }

    /// When the group next needs [`Self::on_time`], in monotonic milliseconds. May be early,
    /// never late.
    pub fn wake_at(&self, group: &str) -> Option<i64> {
        self.groups.get(group)?.classic().wake_at()
    }

    /// Handles a group's expired session, join and sync timeouts.
    pub fn on_time(&mut self, now: Now, group: &str, fx: &mut Effects) {
        if let Some(g) = self.groups.get_mut(group) {
            g.update_classic(|c| c.on_time(now, fx));
        }
        self.forget_if_blank(group);
    }

    /// Completes an append that is durable or has failed. Must be called in append order.
    pub fn on_appended(
        &mut self,
        now: Now,
        group: &str,
        stored: AfterAppend,
        result: Result<(), Code>,
        fx: &mut Effects,
    ) {
        let code = result.err().unwrap_or(Code::NONE);
        match stored {
            AfterAppend::Nothing => {}
            AfterAppend::Reply { token, reply } => {
                fx.reply(token, if code.is_ok() { reply } else { failed_reply(reply, code) });
            }
            AfterAppend::Deleted { incarnation, token } => {
                let deleted = self.deleting.remove(&incarnation);
                debug_assert!(deleted.is_some(), "no deletion of {group} is pending");
                if let Some(mut deleted) = deleted
                    && !code.is_ok()
                    && !self.groups.contains_key(&deleted.id)
                {
                    deleted.update_classic(ClassicGroup::revive);
                    self.groups.insert(deleted.id.clone(), deleted);
                }
                if let Some(token) = token {
                    fx.reply(token, Reply::Done(code));
                }
            }
            AfterAppend::Offsets { incarnation, offsets, producer_id, token, codes } => {
                let is_commit = !codes.is_empty();
                if let Some(g) = self.incarnations_of(group).find(|g| g.incarnation == incarnation)
                {
                    g.offsets.on_appended(offsets, producer_id, code.is_ok());
                }
                self.track_transaction(producer_id.filter(|_| code.is_ok()), group);
                if let Some(token) = token {
                    let codes = if code.is_ok() {
                        codes
                    } else {
                        codes.into_iter().map(|c| if c.is_ok() { code } else { c }).collect()
                    };
                    fx.reply(
                        token,
                        if is_commit { Reply::Commit(codes) } else { Reply::Done(code) },
                    );
                }
                self.forget_if_blank(group);
            }
            AfterAppend::Assignment { generation, assignments } => {
                if let Some(g) = self.groups.get_mut(group) {
                    g.update_classic(|c| {
                        c.assignment_stored(now, generation, assignments, code, fx);
                    });
                }
            }
            AfterAppend::StaticJoin { member, generation, leader_before, skip } => {
                if let Some(g) = self.groups.get_mut(group) {
                    g.update_classic(|c| {
                        c.static_join_stored(&member, generation, &leader_before, skip, code, fx);
                    });
                }
            }
        }
    }

    /// Applies one record of the log while loading. `producer_id` is set if it is transactional.
    pub fn replay(&mut self, now: Now, entry: GroupRecord, producer_id: Option<i64>) {
        match entry {
            GroupRecord::Offset { group, topic, partition, value: Some(value) } => {
                let change = (topic.into(), partition, Some(value));
                self.get_or_create(&group, now).offsets.apply(change, producer_id);
                self.track_transaction(producer_id, &group);
            }
            GroupRecord::Offset { group, topic, partition, value: None } => {
                if let Some(g) = self.groups.get_mut(group.as_str()) {
                    g.offsets.apply((topic.into(), partition, None), None);
                }
                self.forget_if_blank(&group);
            }
            GroupRecord::Group { group, value } => {
                let entry = self.get_or_create(&group, now);
                let mut classic = ClassicGroup::new(entry.id.clone(), now.wall_ms);
                if let Some(value) = value {
                    classic.replay_metadata(value);
                }
                entry.set_classic(classic);
                self.forget_if_blank(&group);
            }
            GroupRecord::Other => {}
        }
    }

    /// Restarts the members' sessions after the log is replayed.
    pub fn loaded(&mut self, now: Now, fx: &mut Effects) {
        let config = self.config.clone();
        for group in self.groups.values_mut() {
            group.update_classic(|c| c.loaded(now, &config, fx));
        }
    }

    /// Evicts all members on `host`, which are known to be dead, and rebalances their groups. This
    /// includes static members, which must rejoin anyway.
    pub fn evict_host(&mut self, host: &str, now: Now, fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.update_classic(|c| c.evict_host(host, now, fx));
        }
    }

    /// Fails all pending joins and syncs when the coordinator stops.
    pub fn fail_pending(&mut self, code: Code, fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.update_classic(|c| c.fail_pending(code, fx));
        }
    }
}

fn failed_reply(reply: Reply, code: Code) -> Reply {
    match reply {
        Reply::Join(r) => Reply::Join(classic::join_error(&r.member_id, code)),
        Reply::Sync(_) => Reply::Sync(classic::sync_error(code)),
        Reply::Leave(_) => Reply::Leave(LeaveGroupResponse {
            error_code: code.get(),
            ..LeaveGroupResponse::default()
        }),
        Reply::Commit(codes) => Reply::Commit(vec![code; codes.len()]),
        Reply::Done(_) => Reply::Done(code),
    }
}
