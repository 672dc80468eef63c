//! The classic group protocol (Kafka's `ConsumerCoordinator`): join, sync, heartbeats and
//! rebalances. `membership` interprets the responses, and `assignor` computes assignments.
//!
//! An eager rebalance commits, revokes all partitions, joins, syncs and assigns. A cooperative
//! rebalance (KIP-429) revokes only unsubscribed partitions before the join. It revokes reassigned
//! ones after the sync, and then rejoins.
//!
//! `consumer_protocol` drives KIP-848 with the same steps of assignment and revocation.
//!
//! JoinGroup blocks the responses behind it, so it and SyncGroup use a separate connection.

mod consumer_protocol;

use super::Event;
use super::inner::{Inner, lock};
use super::membership::{GroupAction, Membership};
use super::state::RevocationStep;
use crate::assignor::{self, Assignor, Partition};
use crate::cluster::{CoordinatorType, RequestClass, Target};
use crate::offset_requests;
use crate::types::TopicPartition;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::join_group_request::JoinGroupRequestProtocol;
use wellhead_wire::messages::join_group_response::JoinGroupResponseMember;
use wellhead_wire::messages::leave_group_request::MemberIdentity;
use wellhead_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use wellhead_wire::messages::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};

const PROTOCOL_TYPE: &str = "consumer";
/// Added to the rebalance timeout, for network latency.
const JOIN_GRACE: Duration = Duration::from_secs(5);
/// The timeout of the final commit and of LeaveGroup.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a waiting KIP-848 rebalance checks its deadlines.
const DEADLINE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs while the consumer lives.
pub(super) async fn run(inner: Arc<Inner>, group: String) {
    let mut driver = GroupDriver {
        inner,
        group,
        failures: 0,
        topics: Vec::new(),
        counts: BTreeMap::new(),
        subscription_version: 0,
        previous_assignment: Vec::new(),
        claims: BTreeSet::new(),
    };
    if let Some(protocol) = driver.inner.cfg.consumer_protocol.clone() {
        return consumer_protocol::run(driver, protocol.member_id).await;
    }
    let mut tick = driver.inner.tick.subscribe();
    loop {
        // Mark as seen before reading the state, so that no change is lost. All loops here do this.
        tick.borrow_and_update();
        let Some(subscribed) = driver.is_subscribed() else { return };
        if subscribed && !driver.poll_overdue() {
            driver.rebalance().await;
        } else {
            if driver.inner.membership().generation >= 0 {
                // After unsubscribing, the application may have assigned partitions manually.
                let taken = if subscribed {
                    lock(&driver.inner).assignment()
                } else {
                    lock(&driver.inner).unsubscribed()
                };
                driver.revoke(taken, false).await;
                driver.leave("the consumer unsubscribed").await;
            }
            let _ = tick.changed().await;
        }
    }
}

struct GroupDriver {
    inner: Arc<Inner>,
    group: String,
    failures: u32,
    /// The topics of the current subscription, patterns resolved.
    topics: Vec<String>,
    /// The partition counts used for the last assignment, if this member is the leader.
    counts: BTreeMap<String, i32>,
    subscription_version: u64,
    /// Lets `copartitioned` keep partitions with their previous owner.
    previous_assignment: Vec<Partition>,
    /// The owned partitions to report in JoinGroup, as of the last completed revocation. A
    /// partition unassigned since then may still have a commit in flight.
    claims: BTreeSet<TopicPartition>,
}

impl GroupDriver {
    /// None once the consumer has closed or failed.
    fn is_subscribed(&self) -> Option<bool> {
        let s = lock(&self.inner);
        (!s.closed && s.fatal.is_none()).then(|| !s.subscription.topics.is_empty())
    }
    fn poll_overdue(&self) -> bool {
        lock(&self.inner).overdue(self.inner.cluster.now_ms(), self.inner.cfg.max_poll_interval_ms)
    }
    fn cooperative(&self) -> bool {
        self.inner.cfg.assignors.iter().all(|a| a.cooperative())
    }
    async fn back_off(&mut self) {
        self.failures += 1;
        let ms = self.inner.cluster.retry_backoff().after(self.failures);
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }
    /// The current assignment. None after unsubscribing, when any assignment is manual.
    fn group_assignment(&self) -> Option<Vec<TopicPartition>> {
        let s = lock(&self.inner);
        (!s.subscription.topics.is_empty()).then(|| s.assignment())
    }
    fn report(&self, e: Error) {
        self.inner.push(Event::Error(e));
    }

    /// Joins and syncs, then sends heartbeats until the next rebalance.
    async fn rebalance(&mut self) {
        let version = lock(&self.inner).subscription.version;
        self.topics = match self.inner.subscribed_topics().await {
            Ok(t) => t,
            Err(e) => {
                tracing::debug!(error = %e, "cannot resolve the subscribed topics");
                return self.back_off().await;
            }
        };
        self.subscription_version = version;

        let Some(owned) = self.group_assignment() else { return };
        if self.cooperative() {
            let unsubscribed = lock(&self.inner).unsubscribed();
            self.revoke(unsubscribed, false).await;
        } else {
            if !owned.is_empty() {
                self.previous_assignment = self.owned();
            }
            self.revoke(owned, false).await;
        }

        if self.poll_overdue() {
            // The application did not handle the revocation. Rejoining would claim partitions that
            // it does not consume.
            return self.leave_on_poll_timeout().await;
        }

        let next = match self.join_and_sync().await {
            Ok(next) => next,
            Err(e) if offset_requests::coordinator_moved(e.code) || e.retriable() => {
                tracing::debug!(error = %e, "joining failed");
                GroupAction::FindCoordinator
            }
            Err(e) => GroupAction::Report(e),
        };
        match next {
            GroupAction::Proceed => {
                self.failures = 0;
                let next = self.stable().await;
                self.after(next).await;
            }
            other => self.after(other).await,
        }
    }

    async fn after(&mut self, next: GroupAction) {
        match next {
            GroupAction::Proceed | GroupAction::Join => {}
            GroupAction::FindCoordinator => {
                self.inner.cluster.forget_coordinator(&self.group);
                self.back_off().await;
            }
            GroupAction::Lost => self.lose().await,
            GroupAction::Report(e) => {
                self.report(e);
                self.back_off().await;
            }
            GroupAction::Fatal(e) => {
                self.lose().await;
                lock(&self.inner).fatal = Some(e.clone());
                self.report(e);
            }
        }
    }

    /// The partitions are gone without a chance to commit.
    async fn lose(&mut self) {
        *self.inner.member.lock() = Membership::default();
        self.previous_assignment.clear();
        {
            let mut s = lock(&self.inner);
            s.assignment_lost |= !s.cursors.is_empty();
            s.expelled = true;
        }
        self.revoke_all(true).await;
    }

    async fn coordinator(&self) -> Result<i32> {
        self.inner
            .cluster
            .coordinator(
                CoordinatorType::Group,
                &self.group,
                self.inner.cluster.cfg.request_timeout,
            )
            .await
    }

    /// Returns the membership to join with, or None once the consumer is closing.
    fn begin_join(&self) -> Option<Membership> {
        let (s, mut member) = (lock(&self.inner), self.inner.member.lock());
        (!s.closed).then(|| {
            member.joining = true;
            member.clone()
        })
    }

    fn join_request(&self, member: &Membership) -> JoinGroupRequest {
        let cfg = &self.inner.cfg;
        let owned: Vec<Partition> = match () {
            () if self.cooperative() => {
                self.claims.iter().map(|tp| (tp.topic.to_string(), tp.partition)).collect()
            }
            () if cfg.assignors.contains(&Assignor::Copartitioned) => {
                self.previous_assignment.clone()
            }
            () => Vec::new(),
        };
        let user_data = self.inner.custom_assignor.get().map(|custom| custom.subscription_data());
        let metadata =
            assignor::encode_subscription_with(&self.topics, &owned, member.generation, user_data);

        let protocols = cfg.assignors.iter().map(|a| JoinGroupRequestProtocol {
            name: a.name().into(),
            metadata: metadata.clone(),
        });
        JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: cfg.session_timeout_ms as i32,
            rebalance_timeout_ms: cfg.max_poll_interval_ms as i32,
            member_id: member.member_id.clone(),
            group_instance_id: cfg.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: protocols.collect(),
            ..JoinGroupRequest::default()
        }
    }

    /// A join continues while the consumer closes. The coordinator rejects the final commit from
    /// the moment it answers JoinGroup until the leader's SyncGroup, and then accepts it only with
    /// the new generation. Java and librdkafka do not retry that commit.
    async fn join_and_sync(&mut self) -> Result<GroupAction> {
        let node = self.coordinator().await?;
        let inner = self.inner.clone();
        let (cfg, cluster) = (&inner.cfg, &inner.cluster);
        let Some(mut member) = self.begin_join() else { return Ok(GroupAction::Join) };

        let request = self.join_request(&member);
        let timeout = Duration::from_millis(cfg.max_poll_interval_ms as u64) + JOIN_GRACE;
        let joined = cluster.while_coordinator(
            CoordinatorType::Group,
            &self.group,
            node,
            cluster.call(Target::Node(node), RequestClass::Join, timeout, &request),
        );
        let r = joined.await?;
        let next = member.joined(&r);
        {
            let mut current = inner.member.lock();
            if !current.joining {
                return Ok(GroupAction::Join); // `close` has left the group
            }
            current.clone_from(&member);
        }
        if next != GroupAction::Proceed {
            return Ok(next);
        }

        let strategy = cfg.assignors.iter().copied().find(|a| a.name() == member.protocol);
        let Some(strategy) = strategy else {
            return Ok(GroupAction::Report(Error::new(
                Code::UNKNOWN_PROTOCOL,
                format!(
                    "the group chose the strategy \"{}\", which this member did not offer",
                    member.protocol
                ),
            )));
        };
        let mut assignments = Vec::new();
        if member.leader {
            let members: Vec<_> = r.members.into_iter().map(|m| self.member(m)).collect();
            if !members.iter().any(|(m, _)| m.id == member.member_id) {
                // Otherwise this member would never get an assignment.
                return Err(Error::new(
                    Code::BAD_MSG,
                    "the group's leader is not among its members",
                ));
            }
            self.count_partitions(&members).await?;
            // A restarted static leader skips the assignment, but still watches partition counts.
            if !r.skip_assignment {
                assignments = self.compute_assignments(strategy, members);
            }
        }

        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: cfg.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(member.protocol.clone()),
            assignments,
        };
        let r = cluster
            .while_coordinator(
                CoordinatorType::Group,
                &self.group,
                node,
                cluster.call(Target::Node(node), RequestClass::Join, timeout, &request),
            )
            .await?;
        let next = member.synced(Code(r.error_code));
        *self.inner.member.lock() = member;
        if next != GroupAction::Proceed {
            return Ok(next);
        }
        if lock(&inner).closed {
            // The member keeps its partitions until it leaves, so that `close` can commit them.
            return Ok(GroupAction::Join);
        }

        cluster.cfg.identity.rebalanced();
        let (mine, user_data) = assignor::decode_assignment_with(&r.assignment)
            .map_err(|e| Error::new(Code::BAD_MSG, format!("cannot decode the assignment: {e}")))?;
        if let Some(custom) = inner.custom_assignor.get() {
            custom.on_assignment(user_data);
        }
        Ok(self.apply_assignment(strategy, mine).await)
    }

    /// Decodes a member's subscription. If it is malformed, the member gets no partitions; failing
    /// instead would block the whole group.
    fn member(&self, m: JoinGroupResponseMember) -> (assignor::Member, Bytes) {
        let (id, instance_id) = (m.member_id.clone(), m.group_instance_id.clone());
        assignor::decode_subscription_with(id, instance_id, &m.metadata).unwrap_or_else(|e| {
            tracing::warn!(
                group = %self.group,
                member = %m.member_id,
                "cannot decode a member's subscription, so it gets no partitions: {e}"
            );
            let member = assignor::Member {
                id: m.member_id,
                instance_id: m.group_instance_id,
                generation: -1,
                ..assignor::Member::default()
            };
            (member, Bytes::new())
        })
    }

    /// Fetches the partition counts of all members' topics.
    async fn count_partitions(&mut self, members: &[(assignor::Member, Bytes)]) -> Result<()> {
        let topics: BTreeSet<&str> =
            members.iter().flat_map(|(m, _)| m.topics.iter().map(String::as_str)).collect_btree();
        let topics: Vec<&str> = topics.into_iter().collect();
        self.inner
            .cluster
            .metadata(
                Some(&topics),
                self.inner.cfg.auto_create,
                self.inner.cluster.cfg.request_timeout,
            )
            .await?;
        self.counts = self.counts_of(topics.iter().copied());
        Ok(())
    }
    /// Runs the assignor, as the group leader.
    fn compute_assignments(
        &self,
        strategy: Assignor,
        members: Vec<(assignor::Member, Bytes)>,
    ) -> Vec<SyncGroupRequestAssignment> {
        if let Some(custom) = self.inner.custom_assignor.get() {
            let assigned = custom.assign(&members, &self.counts).into_iter().zip(members);
            return assigned
                .map(|((partitions, user_data), (member, _))| SyncGroupRequestAssignment {
                    member_id: member.id,
                    assignment: assignor::encode_assignment_with(&partitions, Some(user_data)),
                })
                .collect();
        }
        let members: Vec<_> = members.into_iter().map(|(member, _)| member).collect();
        let shared = strategy.assign(&members, &self.counts);
        tracing::debug!(
            group = %self.group,
            strategy = strategy.name(),
            members = members.len(),
            "computed the group assignment"
        );
        shared
            .into_iter()
            .map(|(member_id, ps)| SyncGroupRequestAssignment {
                member_id,
                assignment: assignor::encode_assignment(&ps),
            })
            .collect()
    }

    fn counts_of<'t>(&self, topics: impl Iterator<Item = &'t str>) -> BTreeMap<String, i32> {
        topics
            .filter_map(|t| {
                self.inner.cluster.topic(t).map(|i| (t.to_owned(), i.partitions.len() as i32))
            })
            .collect_btree()
    }

    fn owned(&self) -> Vec<Partition> {
        lock(&self.inner).cursors.keys().map(|tp| (tp.topic.to_string(), tp.partition)).collect()
    }

    async fn apply_assignment(&mut self, strategy: Assignor, mine: Vec<Partition>) -> GroupAction {
        let mine: BTreeSet<TopicPartition> =
            mine.into_iter().map(|(t, p)| TopicPartition::new(t, p)).collect_btree();
        {
            let mut s = lock(&self.inner);
            (s.assignment_lost, s.expelled) = (false, false);
            self.inner.set_protocol(strategy.cooperative());
            drop(s);
        }
        let topics: BTreeSet<Arc<str>> = mine.iter().map(|tp| tp.topic.clone()).collect_btree();
        let timeout = self.inner.cluster.cfg.request_timeout;
        if let Err(e) =
            offset_requests::ensure_topics(&self.inner.cluster, topics.iter(), timeout).await
        {
            tracing::debug!(error = %e, "cannot fetch metadata of the assigned topics");
            self.inner.request_metadata();
        }
        let Some(has) = self.group_assignment().map(BTreeSet::from_iter) else {
            return GroupAction::Join;
        };
        let gone: BTreeSet<TopicPartition> =
            has.union(&self.claims).filter(|tp| !mine.contains(tp)).cloned().collect_btree();
        let new: Vec<TopicPartition> = mine.difference(&has).cloned().collect();
        if strategy.cooperative() {
            let revoked = !gone.is_empty();
            if revoked {
                self.revoke(gone.intersection(&has).cloned().collect(), false).await;
            }
            self.assign(&new, true).await;
            if revoked { GroupAction::Join } else { GroupAction::Proceed }
        } else {
            self.assign(&mine.into_iter().collect::<Vec<_>>(), false).await;
            GroupAction::Proceed
        }
    }

    /// Assigns partitions, through a rebalance event if the application enabled those.
    async fn assign(&mut self, partitions: &[TopicPartition], incremental: bool) {
        let requested = lock(&self.inner).offer(partitions, incremental);
        self.inner.wake_application();
        let until = self.inner.cluster.now_ms() + self.inner.cfg.max_poll_interval_ms;
        let mut tick = self.inner.tick.subscribe();
        if requested {
            tick.borrow_and_update();
            while lock(&self.inner).awaits_application(
                until,
                self.inner.cluster.now_ms(),
                &self.inner.cfg,
            ) {
                self.wait_heartbeating(&mut tick).await;
                tick.borrow_and_update();
            }
        }
        self.inner.notify_tasks();
    }

    async fn revoke_all(&mut self, lost: bool) {
        let all = lock(&self.inner).assignment();
        self.revoke(all, lost).await;
    }

    /// Runs the steps of a revocation.
    async fn revoke(&mut self, partitions: Vec<TopicPartition>, lost: bool) {
        let mut tick = self.inner.tick.subscribe();
        lock(&self.inner).begin_revocation(
            partitions,
            lost,
            self.inner.cluster.now_ms(),
            &self.inner.cfg,
        );
        self.inner.wake_application();
        loop {
            tick.borrow_and_update();
            let step = {
                let mut s = lock(&self.inner);
                let step = s.next_step(self.inner.cluster.now_ms(), &self.inner.cfg);
                if step == RevocationStep::Done {
                    self.claims = s.assignment().into_iter().collect_btree();
                }
                step
            };
            match step {
                RevocationStep::Wait => self.wait_heartbeating(&mut tick).await,
                RevocationStep::Commit(offsets) => {
                    self.inner.commit_and_report(offsets, LEAVE_TIMEOUT).await;
                }
                RevocationStep::Done => break,
            }
        }
        self.inner.notify_tasks();
    }

    /// Waits for a state change, or sends a heartbeat when one is due, to keep the session alive.
    async fn wait_heartbeating(&mut self, tick: &mut tokio::sync::watch::Receiver<u64>) {
        if self.inner.cfg.consumer_protocol.is_some() {
            // That protocol has its own heartbeat loop.
            let _ = tokio::time::timeout(DEADLINE_CHECK_INTERVAL, tick.changed()).await;
            return;
        }
        tokio::select! {
            _ = tick.changed() => {}
            () = tokio::time::sleep(Duration::from_millis(self.inner.cfg.heartbeat_ms as u64)) => {
                // `REBALANCE_IN_PROGRESS` is returned again after this rebalance.
                if let Ok(GroupAction::Lost) = self.heartbeat().await {
                    lock(&self.inner).lost_meanwhile();
                }
            }
        }
    }

    async fn heartbeat(&mut self) -> Result<GroupAction> {
        let mut member = self.inner.membership();
        if member.outside_generation() {
            return Ok(GroupAction::Proceed);
        }
        let node = self.coordinator().await?;
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: self.inner.cfg.instance_id.clone(),
        };
        let timeout = Duration::from_millis(self.inner.cfg.session_timeout_ms as u64);
        let cluster = &self.inner.cluster;
        let r = cluster
            .while_coordinator(
                CoordinatorType::Group,
                &self.group,
                node,
                cluster.call(Target::Node(node), RequestClass::Group, timeout, &request),
            )
            .await?;
        let next = member.heartbeat(Code(r.error_code));
        if next == GroupAction::Lost {
            *self.inner.member.lock() = member;
        }
        Ok(next)
    }

    /// Reports `MAX_POLL_EXCEEDED` and leaves the group.
    async fn report_poll_timeout(&mut self) {
        let ms = self.inner.cfg.max_poll_interval_ms;
        self.report(Error::new(
            Code::MAX_POLL_EXCEEDED,
            format!(
                "the application did not poll for {ms} ms (max.poll.interval.ms): leaving the group"
            ),
        ));
        // Set before leaving, so that no commit can follow LeaveGroup.
        lock(&self.inner).expelled = true;
        self.leave("max.poll.interval.ms exceeded").await;
    }
    async fn leave_on_poll_timeout(&mut self) {
        self.report_poll_timeout().await;
        self.lose().await;
    }

    /// Sends heartbeats until a rebalance is needed.
    async fn stable(&mut self) -> GroupAction {
        let beat = Duration::from_millis(self.inner.cfg.heartbeat_ms as u64);
        let mut metadata = self.inner.cluster.watch();
        let mut tick = self.inner.tick.subscribe();
        let mut due = tokio::time::Instant::now() + beat;
        let mut answered_ms = self.inner.cluster.now_ms();

        loop {
            metadata.borrow_and_update();
            tick.borrow_and_update();
            {
                let s = lock(&self.inner);
                if s.closed || s.subscription.version != self.subscription_version {
                    return GroupAction::Join;
                }
            }
            if self.poll_overdue() {
                self.report_poll_timeout().await;
                return GroupAction::Lost;
            }
            if self.topics_changed() {
                return GroupAction::Join;
            }

            let until_overdue = lock(&self.inner)
                .until_overdue(self.inner.cluster.now_ms(), self.inner.cfg.max_poll_interval_ms);
            tokio::select! {
                _ = tick.changed() => continue,
                r = metadata.changed() => if r.is_ok() { continue },
                () = tokio::time::sleep(until_overdue) => continue,
                () = tokio::time::sleep_until(due) => {}
            }

            due = tokio::time::Instant::now() + beat;
            match self.heartbeat().await {
                Ok(GroupAction::Proceed) => answered_ms = self.inner.cluster.now_ms(),
                Ok(GroupAction::FindCoordinator) => {
                    self.inner.cluster.forget_coordinator(&self.group);
                }
                Ok(next) => return next,
                Err(e) => {
                    tracing::debug!(error = %e, "heartbeat failed");
                    self.inner.cluster.forget_coordinator(&self.group);
                    due = tokio::time::Instant::now()
                        + Duration::from_millis(self.inner.cluster.retry_backoff().after(2));
                }
            }

            if self.inner.cluster.now_ms() - answered_ms > self.inner.cfg.session_timeout_ms {
                self.report(Error::new(
                    Code::TIMED_OUT,
                    "no heartbeat succeeded within session.timeout.ms: the group has removed \
                     this member",
                ));
                return GroupAction::Lost;
            }
        }
    }

    /// Whether partitions were added (checked by the leader), or a pattern matches other topics
    /// (checked by every member).
    fn topics_changed(&self) -> bool {
        let leads = self.inner.membership().leader;
        (leads
            && self.counts_of(self.counts.keys().map(String::as_str)) != self.counts
            && !self.counts.is_empty())
            || self.has_new_topic(leads)
            || self.inner.resolve_now().is_some_and(|t| t != self.topics)
    }
    /// Whether a subscribed topic was created since the last assignment.
    fn has_new_topic(&self, leads: bool) -> bool {
        leads
            && self.topics.iter().any(|t| {
                !self.counts.contains_key(t)
                    && self.inner.cluster.topic(t).is_some_and(|i| !i.partitions.is_empty())
            })
    }

    async fn leave(&mut self, reason: &str) {
        leave(&self.inner, &self.group, reason).await;
    }
}

/// Sends LeaveGroup, so that the group need not wait for the session timeout. Static members do not
/// leave.
pub(super) async fn leave(inner: &Arc<Inner>, group: &str, why: &str) {
    if inner.cfg.consumer_protocol.is_some() {
        return consumer_protocol::leave(inner, group).await;
    }

    // Otherwise a close right after an unsubscribe would cancel the in-flight LeaveGroup.
    let _one_at_a_time = inner.leaving.lock().await;
    let member = std::mem::take(&mut *inner.member.lock());
    if member.member_id.is_empty() || inner.cfg.instance_id.is_some() {
        return;
    }

    let send = async {
        let node = inner.cluster.coordinator(CoordinatorType::Group, group, LEAVE_TIMEOUT).await?;
        let make = |version: i16| {
            if version >= 3 {
                let reason = (version >= 5).then(|| why.to_owned());
                let identity = MemberIdentity {
                    member_id: member.member_id.clone(),
                    group_instance_id: None,
                    reason,
                };
                LeaveGroupRequest {
                    group_id: group.to_owned(),
                    members: vec![identity],
                    ..LeaveGroupRequest::default()
                }
            } else {
                LeaveGroupRequest {
                    group_id: group.to_owned(),
                    member_id: member.member_id.clone(),
                    ..LeaveGroupRequest::default()
                }
            }
        };
        inner
            .cluster
            .call_with(Target::Node(node), RequestClass::Group, LEAVE_TIMEOUT, i16::MAX, make)
            .await
    };

    if let Ok(Err(e)) = tokio::time::timeout(LEAVE_TIMEOUT, send).await {
        tracing::debug!(error = %e, "LeaveGroup failed");
    }
}
