//! The groups of one partition (Kafka's `GroupMetadataManager`): their offsets, deletion, timers
//! and append results.

use super::barrier::AppendBarrier;
use super::classic::{ClassicGroup, GroupState};
use super::config::{GroupConfig, shown};
use super::effects::{AfterAppend, Append, Effects, Now, Reply, Token};
use super::entry::{Group, LoadingGroup};
use super::image_snapshot::ImageSnapshot;
use super::membership::{GroupType, Membership};
use super::offsets::{DeletedTopics, OffsetAndMetadata, OffsetCommit};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::ids::{LOAD_PREFIX, QUERY_PREFIX};
use wellhead_base::{Code, Error, TopicId};
use wellhead_wire::messages::describe_groups_response::DescribedGroup;

/// These groups never expire. A stored query that lost its offsets during a long pause would repeat
/// its output, and a file whose checkpoint was lost would be loaded twice. Dropping the query, or
/// deleting the loaded topic, deletes the group.
const PERMANENT_PREFIXES: [&str; 2] = [QUERY_PREFIX, LOAD_PREFIX];

/// One row of ListGroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    pub group: Arc<str>,
    pub protocol_type: String,
    pub group_type: GroupType,
    pub state: &'static str,
}

impl GroupOverview {
    /// A queue that no worker has joined yet.
    pub fn of_new_queue(group: &str) -> Self {
        Self {
            group: group.into(),
            protocol_type: GroupType::Share.name().to_owned(),
            group_type: GroupType::Share,
            state: GroupState::Empty.name(),
        }
    }
}

/// The groups of one offsets partition.
#[derive(Debug)]
pub struct GroupMetadataManager {
    pub(super) config: GroupConfig,
    pub(super) snapshot: ImageSnapshot,
    pub(super) barrier: AppendBarrier,
    /// Empty after the load.
    pub(super) loading: BTreeMap<String, LoadingGroup>,
    /// Ordered for determinism.
    pub(super) groups: BTreeMap<Arc<str>, Group>,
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
            snapshot: ImageSnapshot::default(),
            barrier: AppendBarrier::default(),
            loading: BTreeMap::new(),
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

    pub(super) fn get_or_create(&mut self, id: &str, now: Now) -> &mut Group {
        if !self.groups.contains_key(id) {
            self.incarnations += 1;
            let id: Arc<str> = id.into();
            self.groups.insert(id.clone(), Group::new(id.clone(), self.incarnations, now.wall_ms));
        }
        self.groups.get_mut(id).expect("it was inserted just now")
    }

    /// The membership of a group of the given type, or GROUP_ID_NOT_FOUND.
    pub(super) fn find<M: Membership>(&self, id: &str, expected: GroupType) -> Result<&M, Error> {
        let group = self.groups.get(id).ok_or_else(|| {
            Error::new(Code::GROUP_ID_NOT_FOUND, format!("Group {} not found.", shown(id)))
        })?;
        group.downcast().ok_or_else(|| expected.mismatch(id))
    }

    /// OffsetCommit and TxnOffsetCommit. The caller has already rejected unknown topics.
    pub fn commit(&mut self, now: Now, token: Token, request: &OffsetCommit<'_>, fx: &mut Effects) {
        let (metadata_bytes_max, first_reply) = (self.config.metadata_bytes_max, fx.replies.len());
        if request.generation < 0 && !self.is_reserved_by_queue(request.group) {
            // A commit outside of any membership makes the group when there is none.
            self.get_or_create(request.group, now);
        }
        match self.groups.get_mut(request.group) {
            Some(group) => {
                group.commit(now, token, request, &self.snapshot.image, metadata_bytes_max, fx);
            }
            None => {
                let code = if request.version >= 9 || self.is_reserved_by_queue(request.group) {
                    Code::GROUP_ID_NOT_FOUND
                } else {
                    Code::ILLEGAL_GENERATION
                };
                fx.reply(token, Reply::Commit(vec![code; request.offsets.len()]));
            }
        }
        self.barrier.hold(request.group, first_reply, fx);
        self.forget_if_blank(request.group);
    }

    /// Checks the member id and epoch of an OffsetFetch.
    pub fn validate_fetch(
        &self,
        group: &str,
        member: Option<&str>,
        epoch: i32,
    ) -> Result<(), Code> {
        self.groups.get(group).map_or(Ok(()), |g| g.membership.validate_offset_fetch(member, epoch))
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

    pub(super) fn track_transaction(&mut self, producer_id: Option<i64>, group: &str) {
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
        if found.summary().state != GroupState::Empty.name() {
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
    pub(super) fn forget_if_blank(&mut self, id: &str) {
        if self.groups.get(id).is_some_and(Group::is_blank) {
            self.groups.remove(id);
        }
    }

    /// DescribeGroups, which covers only classic groups. Any other id is an error from version 6,
    /// and a dead group before.
    pub fn describe(&self, group: &str, version: i16) -> DescribedGroup {
        match self.find::<ClassicGroup>(group, GroupType::Classic) {
            Ok(classic) => classic.describe(),
            Err(e) => {
                let mut out = DescribedGroup {
                    group_id: group.to_owned(),
                    group_state: GroupState::Dead.name().to_owned(),
                    ..DescribedGroup::default()
                };
                if version >= 6 {
                    out.error_code = e.code.get();
                    out.error_message = Some(e.message().to_owned());
                }
                out
            }
        }
    }

    /// All groups.
    pub fn list(&self) -> impl Iterator<Item = GroupOverview> + '_ {
        self.groups.values().map(|g| GroupOverview {
            group: g.id.clone(),
            protocol_type: g.summary().protocol_type.to_owned(),
            group_type: g.group_type(),
            state: g.summary().state,
        })
    }

    /// Deletes every group's offsets for deleted topics.
    pub fn topics_deleted(&mut self, topics: &DeletedTopics, fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.drop_topics(topics, fx);
        }
    }

    /// Drops offsets that are past their retention, and empty groups that hold none.
    pub fn expire(&mut self, now: Now, fx: &mut Effects) {
        let mut gone = Vec::new();
        let is_permanent = |id: &str| PERMANENT_PREFIXES.iter().any(|p| id.starts_with(p));
        for group in self.groups.values_mut().filter(|g| !is_permanent(&g.id)) {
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
        self.groups.get(group)?.membership.next_deadline()
    }

    /// Handles a group's expired session, join and sync timeouts.
    pub fn on_time(&mut self, now: Now, group: &str, fx: &mut Effects) {
        if let Some(g) = self.groups.get_mut(group) {
            g.membership.on_deadline(now, fx);
        }
        self.append_changes(now, group, fx);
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
            AfterAppend::Membership => self.barrier.on_appended(group, result, fx),
            AfterAppend::Reply { token, reply } => {
                fx.reply(token, if code.is_ok() { reply } else { reply.failed(code) });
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

    /// Evicts all members whose host is known to be dead, and rebalances their groups. This
    /// includes static members, which must rejoin anyway.
    pub fn evict_hosts(&mut self, is_dead: &dyn Fn(&str) -> bool, now: Now, fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.membership.remove_hosts(is_dead, now, fx);
            self.barrier.append(&group.id, group.membership.take_records(), fx);
        }
    }

    /// Fails all pending joins and syncs when the coordinator stops.
    pub fn fail_pending(&mut self, code: Code, fx: &mut Effects) {
        for group in self.groups.values_mut() {
            group.update_classic(|c| c.fail_pending(code, fx));
        }
    }
}
