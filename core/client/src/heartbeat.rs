//! A member's state machine in the heartbeat protocol of consumer groups (KIP-848) and share
//! groups (KIP-932). It decides when to send which fields, and interprets the responses.
//!
//! A member joins with epoch 0. Later requests omit unchanged fields, except after a failure, when
//! the coordinator's state is unknown.

use crate::cluster::{Cluster, CoordinatorType, RequestClass, Target};
use crate::config::Backoff;
use crate::offset_requests::coordinator_moved;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_wire::Request;

/// The epoch with which a member leaves.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The epoch with which a static member leaves and keeps its assignment.
pub(crate) const STATIC_LEAVE_EPOCH: i32 = -2;
/// Well below Kafka's session timeout of 45 s, so that a lost request can be repeated in time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The bounds on the interval that the coordinator requests.
const INTERVAL_MIN_MS: i64 = 10;
const INTERVAL_MAX_MS: i64 = 30_000;

/// A partition of a topic that is identified by id.
pub(crate) type PartitionId = (TopicId, i32);
pub(crate) type Assignment = BTreeSet<PartitionId>;

/// The varying fields of a request. None means unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    pub epoch: i32,
    /// The request must also have the member's fixed settings.
    pub full: bool,
    pub topics: Option<Vec<String>>,
    pub owned: Option<Assignment>,
}

/// A successful response.
#[derive(Clone, Debug)]
pub(crate) struct HeartbeatReply {
    pub epoch: i32,
    pub interval_ms: i32,
    pub assignment: Option<Assignment>,
}

/// What the driver does after a response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum HeartbeatOutcome {
    Unchanged,
    /// There is a new target assignment.
    Assigned,
    FindCoordinator,
    /// The partitions are lost. Give them up, then `reset` and join again.
    Fenced,
    /// Report the error. The request is retried.
    Report(Error),
    Fatal(Error),
}

#[derive(Debug)]
pub(crate) struct GroupMember {
    pub epoch: i32,
    /// The coordinator's latest assignment.
    pub target: Assignment,
    /// The partitions in use, from the start of their assignment to the end of their revocation.
    owned: Assignment,
    topics: Vec<String>,
    topics_changed: bool,
    /// The partitions last reported as owned.
    reported: Assignment,
    /// An assignment must be acknowledged even if it equals `reported`.
    acknowledge: bool,
    due_ms: i64,
    failures: u32,
    backoff: Backoff,
    /// A persistent error is reported once.
    reported_error: Option<Code>,
    /// The coordinator may have applied one of this member's requests.
    may_be_registered: bool,
}

impl GroupMember {
    pub fn new(backoff: Backoff) -> Self {
        Self {
            epoch: 0,
            target: Assignment::new(),
            owned: Assignment::new(),
            topics: Vec::new(),
            topics_changed: false,
            reported: Assignment::new(),
            acknowledge: false,
            due_ms: 0,
            failures: 0,
            backoff,
            reported_error: None,
            may_be_registered: false,
        }
    }

    /// Prepares to join again, after leaving or being fenced.
    pub fn reset(&mut self) {
        self.epoch = 0;
        self.target.clear();
        self.owned.clear();
    }

    pub fn set_topics(&mut self, topics: Vec<String>) {
        self.topics_changed |= topics != self.topics;
        self.topics = topics;
    }

    pub fn owned(&self) -> &Assignment {
        &self.owned
    }
    /// The owned partitions that the coordinator wants back.
    pub fn to_revoke(&self) -> Vec<PartitionId> {
        self.owned.difference(&self.target).copied().collect()
    }
    /// Gives up partitions. Call it after their offsets are committed.
    pub fn release(&mut self, revoked: impl Fn(&PartitionId) -> bool) {
        self.owned.retain(|p| !revoked(p));
    }
    /// Takes the target's new partitions that are `usable`, and returns them.
    pub fn acquire(&mut self, usable: impl Fn(&PartitionId) -> bool) -> Vec<PartitionId> {
        let new: Vec<_> = self.target.difference(&self.owned).copied().filter(usable).collect();
        self.owned.extend(&new);
        new
    }
    /// The partitions to report as owned. They include the whole target: the coordinator may
    /// reassign an omitted partition at once, and the member could acquire it before the response.
    fn claimed(&self) -> impl Iterator<Item = &PartitionId> {
        self.owned.union(&self.target)
    }

    /// The time until the next heartbeat. Changes are sent at once, except during a backoff.
    pub fn delay(&self, now_ms: i64) -> Duration {
        if self.epoch == 0 && self.topics.is_empty() {
            return Duration::from_millis(INTERVAL_MAX_MS as u64);
        }
        let changed = self.epoch == 0 || self.topics_changed || self.claimed().ne(&self.reported);
        let ms = if changed && self.failures == 0 { 0 } else { self.due_ms - now_ms };
        Duration::from_millis(ms.max(0) as u64)
    }

    pub fn next_request(&mut self) -> Heartbeat {
        let full = self.epoch == 0 || self.failures > 0;
        let topics =
            (std::mem::take(&mut self.topics_changed) || full).then(|| self.topics.clone());
        let changed = std::mem::take(&mut self.acknowledge) || self.claimed().ne(&self.reported);
        let owned = (changed || full).then(|| {
            self.reported = self.claimed().copied().collect_btree();
            self.reported.clone()
        });
        Heartbeat { epoch: self.epoch, full, topics, owned }
    }

    pub fn on_response(&mut self, reply: Result<HeartbeatReply>, now_ms: i64) -> HeartbeatOutcome {
        let reply = match reply {
            Ok(reply) if reply.epoch > 0 => reply,
            Ok(reply) => {
                let message = format!("the coordinator returned the member epoch {}", reply.epoch);
                return self.on_error(Error::new(Code::BAD_MSG, message), now_ms);
            }
            Err(e) => return self.on_error(e, now_ms),
        };
        let joined = std::mem::replace(&mut self.epoch, reply.epoch) == 0;
        (self.failures, self.reported_error, self.may_be_registered) = (0, None, true);
        self.due_ms = now_ms + i64::from(reply.interval_ms).clamp(INTERVAL_MIN_MS, INTERVAL_MAX_MS);
        self.acknowledge = reply.assignment.is_some();
        match reply.assignment.filter(|assignment| *assignment != self.target) {
            Some(assignment) => self.target = assignment,
            None if joined => {}
            None => return HeartbeatOutcome::Unchanged,
        }
        HeartbeatOutcome::Assigned
    }

    fn on_error(&mut self, e: Error, now_ms: i64) -> HeartbeatOutcome {
        self.failures += 1;
        self.due_ms = now_ms + self.backoff.after(self.failures) as i64;
        self.may_be_registered |= e.code.is_local();
        let fatal = |advice: &str| {
            let cause = e.message().trim_end_matches('.');
            let message = format!("cannot join the group: {cause}. {advice}");
            HeartbeatOutcome::Fatal(Error::fatal(e.code, message))
        };
        match e.code {
            code if coordinator_moved(code) || code.retriable() => {
                HeartbeatOutcome::FindCoordinator
            }
            Code::UNKNOWN_MEMBER_ID | Code::FENCED_MEMBER_EPOCH => HeartbeatOutcome::Fenced,
            // The group was deleted or converted after this member's session expired.
            Code::GROUP_ID_NOT_FOUND if self.epoch > 0 => HeartbeatOutcome::Fenced,
            Code::GROUP_ID_NOT_FOUND => fatal("A group of another type has this group.id"),
            Code::UNSUPPORTED_FEATURE | Code::UNSUPPORTED_VERSION => fatal(
                "Upgrade all brokers and enable the feature: group.protocol=consumer needs Kafka \
                 4.0 and share groups need Kafka 4.2, or a current Wellhead. A consumer with \
                 group.protocol=classic works with every broker",
            ),
            Code::UNSUPPORTED_ASSIGNOR => fatal("Check group.remote.assignor"),
            Code::INVALID_REQUEST | Code::INVALID_GROUP_ID => fatal("Check the group properties"),
            Code::FENCED_INSTANCE_ID => fatal("Another member uses this group.instance.id"),
            // Otherwise the holder may be this member's own earlier session, which will expire.
            Code::UNRELEASED_INSTANCE_ID if !self.may_be_registered => fatal(
                "Close the other member with this group.instance.id, or wait for its session to \
                 expire",
            ),
            code if self.reported_error.replace(code) == Some(code) => HeartbeatOutcome::Unchanged,
            code => HeartbeatOutcome::Report(Error::new(code, format!("group heartbeat: {e}"))),
        }
    }
}

/// Groups sorted rows by topic.
pub(crate) fn by_topic_id<T>(
    rows: impl IntoIterator<Item = (TopicId, T)>,
) -> impl Iterator<Item = (TopicId, Vec<T>)> {
    let mut topics: Vec<(TopicId, Vec<T>)> = Vec::new();
    for (id, row) in rows {
        match topics.last_mut().filter(|topic| topic.0 == id) {
            Some(topic) => topic.1.push(row),
            None => topics.push((id, vec![row])),
        }
    }
    topics.into_iter()
}

/// Flattens a response's assignment.
pub(crate) fn assignment_of(topics: impl Iterator<Item = (TopicId, Vec<i32>)>) -> Assignment {
    let all = topics.flat_map(|(id, partitions)| partitions.into_iter().map(move |p| (id, p)));
    all.filter(|p| p.1 >= 0).collect_btree()
}

pub(crate) async fn coordinator(cluster: &Cluster, group: &str) -> Result<i32> {
    cluster.coordinator(CoordinatorType::Group, group, cluster.cfg.request_timeout).await
}

/// Sends a heartbeat to the group's coordinator.
pub(crate) async fn send<R: Request>(
    cluster: &Cluster,
    group: &str,
    request: &R,
) -> Result<R::Response> {
    let node = coordinator(cluster, group).await?;
    let timeout = cluster.cfg.request_timeout.min(REQUEST_TIMEOUT);
    let call = cluster.call(Target::Node(node), RequestClass::Group, timeout, request);
    cluster.while_coordinator(CoordinatorType::Group, group, node, call).await
}

/// Sends the leaving heartbeat, and once more if the coordinator has moved. After a failure, the
/// session timeout removes the member.
pub(crate) async fn leave<F: Future<Output = Result<HeartbeatReply>>>(
    cluster: &Cluster,
    group: &str,
    epoch: i32,
    send: impl Fn(Heartbeat) -> F,
) {
    for _ in 0..2 {
        let request = Heartbeat { epoch, full: false, topics: None, owned: None };
        let Err(e) = send(request).await else { return };
        tracing::debug!(error = %e, "cannot leave the group");
        if !coordinator_moved(e.code) {
            return;
        }
        cluster.forget_coordinator(group);
    }
}

#[cfg(test)]
mod sim;
