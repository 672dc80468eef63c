//! The core of consumer, share and streams groups (KIP-848): sessions, the group epoch, the target
//! assignment, and each member's reconciliation with it.
//!
//! A [`Protocol`] serves a heartbeat inside `GroupMetadataManager::update_group`, in these steps:
//!
//! 1. [`HeartbeatGroup::leave`] if the epoch is negative, and otherwise [`HeartbeatGroup::admit`].
//! 2. [`HeartbeatGroup::set_metadata`], and [`HeartbeatGroup::bump_epoch`] if an input of the
//!    assignor has changed.
//! 3. [`HeartbeatGroup::set_target`] if [`HeartbeatGroup::is_assignment_due`].
//! 4. [`HeartbeatGroup::reconcile`].
//!
//! A request must be validated before step 1, because nothing is rolled back. The core tracks what
//! has changed, and the manager appends those records as one batch.
//!
//! After each run, the assignor pauses in proportion to the group's size, which batches a burst of
//! joins. A member learns of a change only from a heartbeat response, so the interval shrinks from
//! the configured one, though not below `group.*.min.heartbeat.interval.ms`:
//!
//! | situation | interval |
//! |---|---|
//! | the member waits for a partition or for the assignor | 50 ms, or 0.25 ms per member if that is more |
//! | the group rebalanced in the last 30 s (not share groups) | 100 ms, or 5 ms per member if that is more |

mod offset_rules;
mod protocol;
mod reconcile;
mod records;
mod sessions;

pub use protocol::{Context, MemberInfo, Protocol};
pub use records::{RecordTypes, StoredRecords};
pub use sessions::{Heartbeat, require};

use super::effects::Now;
use records::Changes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A deadline that is not set.
const NEVER: i64 = i64::MAX;
/// The assignor pauses for a millisecond per this many members and resources. That batches a burst
/// of joins in a large group, and does not delay a small one.
const ASSIGNED_PER_PAUSE_MS: usize = 100;

/// How far a member has converged to its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberState {
    Stable,
    /// It must give up resources before it moves to the target's epoch.
    Unrevoked,
    /// It waits for resources that other members still own.
    Unreleased,
}

/// What a member owns. Each resource has the member epoch in which it was assigned (KIP-1251).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CurrentAssignment<R> {
    pub epoch: i32,
    /// The epoch that the member still has if the responses with later ones were lost.
    pub previous_epoch: i32,
    pub state: MemberState,
    pub assigned: BTreeMap<R, i32>,
    pub revoking: BTreeMap<R, i32>,
}

impl<R> Default for CurrentAssignment<R> {
    fn default() -> Self {
        let (assigned, revoking) = Default::default();
        Self { epoch: 0, previous_epoch: 0, state: MemberState::Stable, assigned, revoking }
    }
}

impl<R: Ord> CurrentAssignment<R> {
    /// Includes what the member is still revoking.
    pub fn owned(&self) -> impl Iterator<Item = &R> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    pub fn assignment_epoch(&self, resource: &R) -> Option<i32> {
        self.assigned.get(resource).or_else(|| self.revoking.get(resource)).copied()
    }
}

/// A member. Protocols change it only through its group.
#[derive(Debug)]
pub struct Member<P: Protocol> {
    pub metadata: P::Metadata,
    pub current: CurrentAssignment<P::Resource>,
    pub target: BTreeSet<P::Resource>,
    session_deadline: i64,
    /// For a revocation, or for a classic member's next JoinGroup or SyncGroup.
    rebalance_deadline: i64,
}

impl<P: Protocol> Member<P> {
    pub fn new(
        metadata: P::Metadata,
        current: CurrentAssignment<P::Resource>,
        target: BTreeSet<P::Resource>,
    ) -> Self {
        Self { metadata, current, target, session_deadline: NEVER, rebalance_deadline: NEVER }
    }

    pub fn info(&self) -> MemberInfo<'_> {
        P::member_info(&self.metadata)
    }

    pub fn is_classic(&self) -> bool {
        self.info().classic_session_ms.is_some()
    }
}

/// The members and assignments of a group (Kafka's `ModernGroup`).
#[derive(Debug)]
pub struct HeartbeatGroup<P: Protocol> {
    pub id: Arc<str>,
    pub protocol: P,
    epoch: i32,
    /// The group epoch for which the target was computed.
    target_epoch: i32,
    /// When the target was computed or the last member left.
    target_wall_ms: i64,
    /// None until this coordinator has run the assignor.
    target_mono_ms: Option<i64>,
    assignor_pause_ms: i64,
    members: BTreeMap<Arc<str>, Member<P>>,
    /// Instance id to member id.
    static_members: BTreeMap<String, Arc<str>>,
    /// Derived from the members' current assignments. No list is empty.
    owners: BTreeMap<P::Resource, Vec<Arc<str>>>,
    /// Not later than any member's deadline.
    wake_at: i64,
    changes: Changes,
}

impl<P: Protocol> HeartbeatGroup<P> {
    /// An empty group. Its epoch is positive, because a member's epoch 0 means that it is joining.
    pub fn new(id: Arc<str>, epoch: i32, now: Now) -> Self {
        Self {
            id,
            protocol: P::default(),
            epoch: epoch.max(1),
            target_epoch: epoch.max(1),
            target_wall_ms: now.wall_ms,
            target_mono_ms: None,
            assignor_pause_ms: 0,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            owners: BTreeMap::new(),
            wake_at: NEVER,
            changes: Changes { group: true, target_epoch: true, ..Changes::default() },
        }
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn target_epoch(&self) -> i32 {
        self.target_epoch
    }

    pub fn members(&self) -> &BTreeMap<Arc<str>, Member<P>> {
        &self.members
    }

    pub fn static_member_id(&self, instance_id: &str) -> Option<&Arc<str>> {
        self.static_members.get(instance_id)
    }

    /// The members that have `resource` assigned or are still revoking it.
    pub fn owners(&self, resource: &P::Resource) -> impl Iterator<Item = (&str, &Member<P>)> {
        self.owners.get(resource).into_iter().flatten().map(|id| (&**id, &self.members[id]))
    }

    /// Kafka's name of the group's state.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if !self.protocol.is_ready() {
            "NotReady"
        } else if P::EXCLUSIVE && self.epoch > self.target_epoch {
            "Assigning"
        } else if P::EXCLUSIVE && !self.members.values().all(|m| self.is_reconciled(m)) {
            "Reconciling"
        } else {
            "Stable"
        }
    }

    /// Invalidates the target. The epoch increases once per batch of records.
    pub fn bump_epoch(&mut self) {
        if !self.changes.group || self.epoch == self.target_epoch {
            self.epoch = self.epoch.saturating_add(1);
        }
        self.changes.group = true;
    }

    /// Rewrites the record of [`Protocol::encode_group`] without a new epoch.
    pub fn mark_changed(&mut self) {
        self.changes.group = true;
    }

    /// Returns whether the metadata has changed.
    pub fn set_metadata(&mut self, member_id: &str, metadata: P::Metadata) -> bool {
        let changed = self.members.get(member_id).is_some_and(|m| m.metadata != metadata);
        if changed && let Some((id, member)) = self.detach(member_id) {
            self.changes.metadata.insert(id.clone());
            self.attach(id, Member { metadata, ..member });
        }
        changed
    }

    /// Whether the target is stale, and the assignor has not run too recently (KIP-1263).
    pub fn is_assignment_due(&self, cx: &Context<'_>) -> bool {
        let pause_ms = self.assignor_pause_ms.max(cx.config.assignment_interval_ms.into());
        self.epoch > self.target_epoch
            && self.target_mono_ms.is_none_or(|at| cx.now.mono_ms - at >= pause_ms)
    }

    /// Installs the target for the group epoch: one set per member, in the order of
    /// [`Self::members`].
    pub fn set_target(&mut self, now: Now, targets: Vec<BTreeSet<P::Resource>>) {
        debug_assert_eq!(targets.len(), self.members.len());
        let size: usize = targets.iter().map(|target| target.len() + 1).sum();
        for ((id, member), target) in self.members.iter_mut().zip(targets) {
            if member.target != target {
                member.target = target;
                self.changes.targets.insert(id.clone());
            }
        }
        self.target_epoch = self.epoch;
        self.target_wall_ms = now.wall_ms;
        self.target_mono_ms = (size > 0).then_some(now.mono_ms);
        self.assignor_pause_ms = (size / ASSIGNED_PER_PAUSE_MS) as i64;
        self.changes.target_epoch = true;
    }

    /// Adds a member, with all its records.
    pub fn insert(&mut self, id: Arc<str>, member: Member<P>) {
        self.changes.metadata.insert(id.clone());
        self.changes.targets.insert(id.clone());
        self.changes.current.insert(id.clone());
        self.attach(id, member);
    }

    /// Removes a member, which releases its resources.
    pub fn remove(&mut self, now: Now, member_id: &str) {
        let Some((id, _)) = self.detach(member_id) else { return };
        self.changes.removed.insert(id);
        self.bump_epoch();
        // Nobody consumes the released partitions until the assignor runs.
        self.assignor_pause_ms = 0;
        if self.members.is_empty() {
            self.set_target(now, Vec::new());
        }
        P::on_member_removed(self, member_id);
    }

    fn set_current(&mut self, member_id: &str, current: CurrentAssignment<P::Resource>) {
        if let Some((id, member)) = self.detach(member_id) {
            self.changes.current.insert(id.clone());
            self.attach(id, Member { current, ..member });
        }
    }

    /// Adds a member to `members` and the indexes.
    fn attach(&mut self, id: Arc<str>, member: Member<P>) {
        for resource in member.current.owned() {
            self.owners.entry(resource.clone()).or_default().push(id.clone());
        }
        if let Some(instance_id) = member.info().instance_id {
            self.static_members.insert(instance_id.to_owned(), id.clone());
        }
        let replaced = self.members.insert(id, member);
        debug_assert!(replaced.is_none(), "a member was added twice");
    }

    fn detach(&mut self, member_id: &str) -> Option<(Arc<str>, Member<P>)> {
        let (id, member) = self.members.remove_entry(member_id)?;
        for resource in member.current.owned() {
            if let Some(owners) = self.owners.get_mut(resource) {
                owners.retain(|owner| *owner != id);
                if owners.is_empty() {
                    self.owners.remove(resource);
                }
            }
        }
        if let Some(instance_id) = member.info().instance_id
            && self.static_members.get(instance_id) == Some(&id)
        {
            self.static_members.remove(instance_id);
        }
        Some((id, member))
    }
}
