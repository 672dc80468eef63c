//! JoinGroup and the rebalance: admits members, starts generations, and selects the leader and
//! the protocol.

use super::{
    ClassicGroup, GroupState, InitialDelay, JoinContext, Member, NEVER, detach, join_error,
    sync_error,
};
use crate::group::codec::decode_embedded;
use crate::group::config::{GroupConfig, ID_SHOWN_LEN_MAX, JoinDelay};
use crate::group::effects::{AfterAppend, Append, Effects, Now, Reply, append_failure};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Code;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::Rng;
use wellhead_wire::messages::join_group_request::JoinGroupRequestProtocol;
use wellhead_wire::messages::join_group_response::JoinGroupResponseMember;
use wellhead_wire::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, JoinGroupRequest, JoinGroupResponse,
};

/// From this version of JoinGroup on a new dynamic member first gets its id and comes again with it
/// (KIP-394).
pub(crate) const MEMBER_ID_REQUIRED_FROM: i16 = 4;
/// From this version on a static member's return may skip the assignment (KIP-814).
const SKIP_ASSIGNMENT_FROM: i16 = 9;
impl ClassicGroup {
    pub(crate) fn join(
        &mut self,
        now: Now,
        j: &JoinContext<'_>,
        config: &GroupConfig,
        rng: &mut Rng,
        fx: &mut Effects,
    ) {
        let JoinContext { token, request, version, client, .. } = *j;
        let id = request.member_id.as_str();
        let instance = request.group_instance_id.as_deref();
        let refuse = |code: Code, member: &str, fx: &mut Effects| {
            fx.reply(token, Reply::Join(join_error(member, code)));
        };

        if !self.has_capacity_for(id, config.size_max) {
            self.remove(id);
            return refuse(Code::GROUP_MAX_SIZE_REACHED, "", fx);
        }
        if !self.supports(&request.protocol_type, &request.protocols) {
            return refuse(Code::INCONSISTENT_GROUP_PROTOCOL, id, fx);
        }

        if id.is_empty() {
            let new_id = member_id(instance.unwrap_or(&client.id), rng);
            let old = instance.and_then(|i| self.static_members.get(i).cloned());
            return match (instance, old) {
                (Some(_), Some(old)) => self.replace_static_member(now, j, &old, &new_id, fx),
                (None, _) if version >= MEMBER_ID_REQUIRED_FROM => {
                    let deadline = now.mono_ms + i64::from(request.session_timeout_ms);
                    self.pending.insert(new_id.clone(), deadline);
                    self.wake_by(deadline);
                    refuse(Code::MEMBER_ID_REQUIRED, &new_id, fx);
                }
                _ => self.add(now, j, new_id, config, fx),
            };
        }

        if instance.is_none() && self.pending.contains_key(id) {
            return self.add(now, j, id.to_owned(), config, fx);
        }
        if let Err(code) = self.check_member(id, instance) {
            return refuse(code, id, fx);
        }

        let same = self.members.get(id).is_some_and(|m| m.matches(&request.protocols));
        match self.state {
            GroupState::PreparingRebalance => self.rejoin(now, j, config, fx),
            // A retry after a lost response, or a follower that asks for the current generation.
            GroupState::CompletingRebalance if same => {
                let r = self.join_response(id);
                fx.reply(token, Reply::Join(r));
            }
            GroupState::Stable if same && self.leader() != Some(id) => {
                let r = self.join_response(id);
                fx.reply(token, Reply::Join(r));
            }
            // Changed metadata, or any join by the leader, triggers a rebalance.
            GroupState::CompletingRebalance | GroupState::Stable => self.rejoin(now, j, config, fx),
            GroupState::Empty | GroupState::Dead => refuse(Code::UNKNOWN_MEMBER_ID, id, fx),
        }
    }

    /// During a rebalance only joined members count, so the last to arrive are rejected.
    fn has_capacity_for(&self, id: &str, size_max: usize) -> bool {
        match self.state {
            GroupState::Empty | GroupState::Dead => true,
            GroupState::PreparingRebalance => {
                self.members.get(id).is_some_and(|m| m.join.is_some())
                    || self.members.values().filter(|m| m.join.is_some()).count() < size_max
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.members.contains_key(id) || self.members.len() < size_max
            }
        }
    }

    /// A joiner must share the group's type and have a protocol that every member has.
    fn supports(&self, protocol_type: &str, protocols: &[JoinGroupRequestProtocol]) -> bool {
        if self.members.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type() == protocol_type
            && protocols.iter().any(|p| self.members.values().all(|m| m.supports(&p.name)))
    }

    /// The member exists, and its instance id is its own.
    pub(super) fn check_member(&self, id: &str, instance: Option<&str>) -> Result<(), Code> {
        match instance {
            None if self.members.contains_key(id) => Ok(()),
            None => Err(Code::UNKNOWN_MEMBER_ID),
            Some(i) => match self.static_members.get(i) {
                None => Err(Code::UNKNOWN_MEMBER_ID),
                Some(owner) if owner != id => Err(Code::FENCED_INSTANCE_ID),
                Some(_) => Ok(()),
            },
        }
    }

    fn add(
        &mut self,
        now: Now,
        j: &JoinContext<'_>,
        id: String,
        config: &GroupConfig,
        fx: &mut Effects,
    ) {
        let request = j.request;
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        if let Some(initial) = &mut self.initial {
            initial.member_added = true;
        }
        self.pending.remove(&id);
        if let Some(instance) = &request.group_instance_id {
            self.static_members.insert(instance.clone(), id.clone());
        }
        if self.leader.is_none() {
            self.leader = Some(id.clone());
        }

        let deadline = now.mono_ms + i64::from(config.new_member_join_ms);
        self.seq_next += 1;
        let member = Member {
            instance_id: request.group_instance_id.clone(),
            client: j.client.clone(),
            session_ms: request.session_timeout_ms,
            rebalance_ms: rebalance_timeout(request, j.version),
            protocols: request
                .protocols
                .iter()
                .map(|p| (p.name.clone(), detach(&p.metadata)))
                .collect(),
            assignment: Bytes::new(),
            deadline,
            is_new: true,
            join: Some(j.token),
            sync: None,
            seq: self.seq_next,
        };
        self.members.insert(id, member);

        self.wake_by(deadline);
        let delay = config.join_delay(j.others_starting, self.rebalance_ms());
        self.rebalance_or_complete(now, delay, fx);
    }

    /// A known member joins the next generation, perhaps with other protocols.
    fn rejoin(&mut self, now: Now, j: &JoinContext<'_>, config: &GroupConfig, fx: &mut Effects) {
        if let Some(m) = self.members.get_mut(&j.request.member_id) {
            update(m, j, fx);
        }
        let delay = config.join_delay(j.others_starting, self.rebalance_ms());
        self.rebalance_or_complete(now, delay, fx);
    }

    /// Gives a returning static member its predecessor's assignment, and fences the old member id
    /// (KIP-345). A stable group does not rebalance, unless that assignment is outdated.
    fn replace_static_member(
        &mut self,
        now: Now,
        j: &JoinContext<'_>,
        old_id: &str,
        new_id: &str,
        fx: &mut Effects,
    ) {
        let request = j.request;
        let Some(mut member) = self.members.remove(old_id) else {
            return fx.reply(j.token, Reply::Join(join_error("", Code::UNKNOWN_MEMBER_ID)));
        };
        let leader_before = self.leader.clone().unwrap_or_default();
        if let Some(t) = member.join.take() {
            fx.reply(t, Reply::Join(join_error(old_id, Code::FENCED_INSTANCE_ID)));
        }
        if let Some(t) = member.sync.take() {
            fx.reply(t, Reply::Sync(sync_error(Code::FENCED_INSTANCE_ID)));
        }
        if let Some(i) = &member.instance_id {
            self.static_members.insert(i.clone(), new_id.to_owned());
        }
        if self.leader.as_deref() == Some(old_id) {
            self.leader = Some(new_id.to_owned());
        }
        if self.unsynced.remove(old_id) {
            self.unsynced.insert(new_id.to_owned());
        }
        member.client = j.client.clone();
        member.deadline = now.mono_ms + i64::from(request.session_timeout_ms);
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let previous = member.metadata(protocol);
        update(&mut member, j, fx);
        let is_outdated = self.is_consumer_group()
            && is_assignment_outdated(
                protocol,
                &previous,
                &member.metadata(protocol),
                &member.assignment,
            );
        self.wake_by(member.deadline);
        self.members.insert(new_id.to_owned(), member);

        match self.state {
            GroupState::Stable if !is_outdated && self.protocol == self.select_protocol() => {
                let assignments = self
                    .members
                    .iter()
                    .map(|(id, m)| (id.clone(), m.assignment.clone()))
                    .collect_btree();
                let records = vec![self.metadata_record(&assignments)];
                let after = AfterAppend::StaticJoin {
                    member: new_id.to_owned(),
                    generation: self.generation,
                    leader_before,
                    skip: j.version >= SKIP_ASSIGNMENT_FROM,
                };
                fx.appends.push(Append { group: self.id.clone(), records, after });
            }
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.rebalance_or_complete(now, JoinDelay::default(), fx);
            }
            GroupState::PreparingRebalance => self.complete_if_all_joined(now, fx),
            GroupState::Empty | GroupState::Dead => {
                unreachable!("a group with a member is neither empty nor dead")
            }
        }
    }

    pub(crate) fn static_join_stored(
        &mut self,
        id: &str,
        generation: i32,
        leader_before: &str,
        skip: bool,
        code: Code,
        fx: &mut Effects,
    ) {
        let stable = self.state == GroupState::Stable && self.generation == generation;
        let Some(member) = self.members.get_mut(id) else { return };
        if !code.is_ok() {
            if let Some(t) = member.join.take() {
                fx.reply(t, Reply::Join(join_error("", append_failure(code))));
            }
            return;
        }
        if !stable {
            // A rebalance began meanwhile; the join is part of it and is answered at its end.
            return;
        }
        let Some(token) = member.join.take() else { return };
        let mut r = self.join_response(id);
        if skip {
            r.skip_assignment = self.leader() == Some(id);
        } else {
            // An old client would reassign if it saw itself as the leader, so report the previous
            // id.
            r.members = Vec::new();
            leader_before.clone_into(&mut r.leader);
        }
        fx.reply(token, Reply::Join(r));
    }

    /// This member's JoinGroup response for the current generation.
    fn join_response(&self, id: &str) -> JoinGroupResponse {
        let is_leader = self.leader() == Some(id);
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            member_id: id.to_owned(),
            members: if is_leader { self.member_list() } else { Vec::new() },
            ..JoinGroupResponse::default()
        }
    }

    /// The members with their metadata, in the order they came.
    fn member_list(&self) -> Vec<JoinGroupResponseMember> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let mut list: Vec<_> = self.members.iter().collect();
        list.sort_by_key(|(_, m)| m.seq);
        list.into_iter()
            .map(|(id, m)| JoinGroupResponseMember {
                member_id: id.clone(),
                group_instance_id: m.instance_id.clone(),
                metadata: m.metadata(protocol),
            })
            .collect()
    }

    // ---- rebalancing

    fn rebalance_or_complete(&mut self, now: Now, delay: JoinDelay, fx: &mut Effects) {
        if self.state.can_transition_to(GroupState::PreparingRebalance) {
            self.prepare_rebalance(now, delay, fx);
        } else {
            self.complete_if_all_joined(now, fx);
        }
    }

    pub(super) fn prepare_rebalance(&mut self, now: Now, delay: JoinDelay, fx: &mut Effects) {
        if self.state == GroupState::CompletingRebalance {
            self.reset_assignment(now, Code::REBALANCE_IN_PROGRESS, fx);
        }
        self.sync_deadline = NEVER;
        self.unsynced.clear();
        self.storing = false;
        let is_initial = self.state == GroupState::Empty;
        self.transition_to(GroupState::PreparingRebalance, now.wall_ms);
        if is_initial {
            if delay.step_ms > 0 {
                let left_ms = (delay.max_ms - delay.step_ms).max(0);
                self.initial =
                    Some(InitialDelay { step_ms: delay.step_ms, left_ms, member_added: false });
                self.set_join_deadline(now.mono_ms + i64::from(delay.step_ms));
            } else {
                // The first member does not wait for pending members.
                self.complete_join(now, fx);
            }
            return;
        }
        self.set_join_deadline(now.mono_ms + self.rebalance_ms());
        self.complete_if_all_joined(now, fx);
    }

    pub(super) fn set_join_deadline(&mut self, at: i64) {
        self.join_deadline = at;
        self.wake_by(at);
    }

    pub(super) fn complete_if_all_joined(&mut self, now: Now, fx: &mut Effects) {
        let all = self.pending.is_empty() && self.members.values().all(|m| m.join.is_some());
        if self.state == GroupState::PreparingRebalance && self.initial.is_none() && all {
            self.complete_join(now, fx);
        }
    }

    /// Ends the join phase: removes dynamic members that did not rejoin and starts the next
    /// generation.
    pub(super) fn complete_join(&mut self, now: Now, fx: &mut Effects) {
        self.join_deadline = NEVER;
        self.initial = None;
        let late: Vec<String> = self
            .members
            .iter()
            .filter(|(_, m)| m.join.is_none() && m.instance_id.is_none())
            .map(|(id, _)| id.clone())
            .collect();
        for id in late {
            self.remove(&id);
        }

        if !self.members.is_empty() && !self.elect_joined_leader() {
            // Only static members remain and none has rejoined. Wait for their sessions to expire.
            // The deadline must lie in the future, or the timer would fire again without end.
            self.set_join_deadline(now.mono_ms + self.rebalance_ms().max(1));
            return;
        }

        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.unsynced.clear();
        if self.members.is_empty() {
            self.protocol = None;
            self.leader = None;
            self.subscribed = self.is_consumer_group().then(BTreeSet::new);
            self.transition_to(GroupState::Empty, now.wall_ms);
            let records = vec![self.metadata_record(&BTreeMap::new())];
            fx.appends.push(Append {
                group: self.id.clone(),
                records,
                after: AfterAppend::Nothing,
            });
            return;
        }

        self.protocol = self.select_protocol();
        self.subscribed = self.read_subscriptions();
        self.transition_to(GroupState::CompletingRebalance, now.wall_ms);

        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let r = self.join_response(&id);
            let m = self.members.get_mut(&id).expect("the ids are those of the members");
            m.is_new = false;
            m.deadline = now.mono_ms + i64::from(m.session_ms);
            let deadline = m.deadline;
            if let Some(token) = m.join.take() {
                fx.reply(token, Reply::Join(r));
            }
            self.wake_by(deadline);
            self.unsynced.insert(id);
        }

        self.sync_deadline = now.mono_ms + self.rebalance_ms();
        self.wake_by(self.sync_deadline);
    }

    /// Keeps the leader if it has joined, or picks the oldest joined member. Returns false if there
    /// is none.
    fn elect_joined_leader(&mut self) -> bool {
        let joined = |id: &String| self.members.get(id).is_some_and(|m| m.join.is_some());
        if self.leader.as_ref().is_some_and(joined) {
            return true;
        }
        match self.members.iter().filter(|(_, m)| m.join.is_some()).min_by_key(|(_, m)| m.seq) {
            Some((id, _)) => {
                self.leader = Some(id.clone());
                true
            }
            None => false,
        }
    }

    /// Every member votes for the first of its protocols that all support; most votes win, and of
    /// equals the one the longest-standing member likes better.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let eldest = self.members.values().min_by_key(|m| m.seq)?;
        let common: Vec<&str> = eldest
            .protocols
            .iter()
            .map(|(n, _)| n.as_str())
            .filter(|n| self.members.values().all(|m| m.supports(n)))
            .collect();
        let mut votes = vec![0usize; common.len()];
        for m in self.members.values() {
            if let Some(i) =
                m.protocols.iter().find_map(|(n, _)| common.iter().position(|c| c == n))
            {
                votes[i] += 1;
            }
        }
        let best = *votes.iter().max()?;
        votes.iter().position(|v| *v == best).map(|i| common[i].to_owned())
    }

    /// The topics that the members of a consumer group subscribe to; None when one of them cannot
    /// be read.
    pub(super) fn read_subscriptions(&self) -> Option<BTreeSet<String>> {
        if !self.is_consumer_group() {
            return None;
        }
        let protocol = self.protocol.as_deref()?;
        let mut topics = BTreeSet::new();
        for m in self.members.values() {
            let metadata = m.metadata(protocol);
            topics.extend(decode_embedded::<ConsumerProtocolSubscription>(&metadata)?.topics);
        }
        Some(topics)
    }

    /// Removes a member without responding to its requests, and replaces it as the leader.
    fn remove(&mut self, id: &str) -> Option<Member> {
        self.pending.remove(id);
        self.unsynced.remove(id);
        let member = self.members.remove(id)?;
        if let Some(i) = &member.instance_id
            && self.static_members.get(i).is_some_and(|owner| owner == id)
        {
            self.static_members.remove(i);
        }
        if self.leader() == Some(id) {
            self.leader = self.members.iter().min_by_key(|(_, m)| m.seq).map(|(id, _)| id.clone());
        }
        Some(member)
    }

    /// Removes a member and fails its pending requests.
    pub(super) fn evict(&mut self, id: &str, fx: &mut Effects) {
        if let Some(m) = self.remove(id) {
            if let Some(t) = m.join {
                fx.reply(t, Reply::Join(join_error("", Code::UNKNOWN_MEMBER_ID)));
            }
            if let Some(t) = m.sync {
                fx.reply(t, Reply::Sync(sync_error(Code::UNKNOWN_MEMBER_ID)));
            }
        }
    }

    pub(super) fn after_departure(&mut self, now: Now, fx: &mut Effects) {
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.prepare_rebalance(now, JoinDelay::default(), fx);
            }
            GroupState::PreparingRebalance => self.complete_if_all_joined(now, fx),
            GroupState::Empty | GroupState::Dead => {}
        }
    }
}

pub(crate) fn rebalance_timeout(request: &JoinGroupRequest, version: i16) -> i32 {
    if version == 0 || request.rebalance_timeout_ms < 0 {
        request.session_timeout_ms
    } else {
        request.rebalance_timeout_ms
    }
}

/// Whether a static consumer returns with other topics, or its predecessor stopped between the two
/// rounds of a cooperative rebalance. Without a rebalance, some partitions would have no consumer.
fn is_assignment_outdated(
    protocol: &str,
    previous: &Bytes,
    current: &Bytes,
    assignment: &Bytes,
) -> bool {
    let subscriptions = [previous, current].map(decode_embedded::<ConsumerProtocolSubscription>);
    let assignment = decode_embedded::<ConsumerProtocolAssignment>(assignment);
    let ([Some(previous), Some(current)], Some(assignment)) = (subscriptions, assignment) else {
        return false;
    };
    let assigned = assignment.assigned_partitions.iter();
    let assigned: BTreeSet<_> =
        assigned.flat_map(|t| t.partitions.iter().map(|p| (&t.topic, p))).collect_btree();
    let mut owned = previous.owned_partitions.iter();
    // Some eager consumers also report their previous partitions.
    protocol == "cooperative-sticky"
        && owned.any(|t| t.partitions.iter().any(|p| !assigned.contains(&(&t.topic, p))))
        || BTreeSet::from_iter(previous.topics) != BTreeSet::from_iter(current.topics)
}

fn update(m: &mut Member, j: &JoinContext<'_>, fx: &mut Effects) {
    let request = j.request;
    m.protocols = request.protocols.iter().map(|p| (p.name.clone(), detach(&p.metadata))).collect();
    m.session_ms = request.session_timeout_ms;
    m.rebalance_ms = rebalance_timeout(request, j.version);
    if let Some(earlier) = m.join.replace(j.token) {
        // A retry supersedes the earlier request.
        fx.reply(earlier, Reply::Join(join_error(&request.member_id, Code::REBALANCE_IN_PROGRESS)));
    }
}

/// The client's id and a random UUID, as Kafka makes them.
pub(crate) fn member_id(prefix: &str, rng: &mut Rng) -> String {
    let mut b: [u8; 16] = rng.bytes();
    b[6] = b[6] & 0x0f | 0x40;
    b[8] = b[8] & 0x3f | 0x80;
    let n = u128::from_be_bytes(b);
    // The whole must fit the protocol's and the log's strings, however long the client's name is.
    let prefix = crate::clip(prefix, ID_SHOWN_LEN_MAX);
    format!(
        "{prefix}-{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        n >> 96,
        n >> 80 & 0xffff,
        n >> 64 & 0xffff,
        n >> 48 & 0xffff,
        n & 0xffff_ffff_ffff
    )
}
