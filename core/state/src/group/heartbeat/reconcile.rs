//! Moves a member towards its target (Kafka's `CurrentAssignmentBuilder`). It first revokes what it
//! loses, then enters the target's epoch, and gets each new resource once that has been released.
//!
//! A heartbeat cannot distinguish a partition that is not started yet from one that was revoked. If
//! the response that withdraws it is lost, the member may read it until its next heartbeat.

use super::{Context, CurrentAssignment, Heartbeat, HeartbeatGroup, Member, MemberState, Protocol};
use crate::bugs::{self, Bug};
use std::collections::BTreeMap;

impl<P: Protocol> HeartbeatGroup<P> {
    /// Renews an admitted member's session and advances its assignment. Returns whether the
    /// response must have the assignment: it has changed, or the member may have missed it.
    pub fn reconcile(&mut self, cx: &Context<'_>, heartbeat: &Heartbeat<'_, P::Resource>) -> bool {
        let id = heartbeat.member_id;
        self.renew_session(cx, id);
        let Some(member) = self.members.get(id) else { return false };
        let missed = heartbeat.member_epoch == 0 || heartbeat.member_epoch != member.current.epoch;
        let Some(next) = self.next_assignment(member, heartbeat) else { return missed };
        let changed = next.assigned.keys().ne(member.current.assigned.keys());
        self.cancel_rebalance_timeout(id);
        if next.state == MemberState::Unrevoked {
            self.start_rebalance_timeout(cx.now, id);
        }
        self.set_current(id, next);
        missed || changed
    }

    pub(super) fn is_reconciled(&self, member: &Member<P>) -> bool {
        member.current.state == MemberState::Stable && member.current.epoch == self.target_epoch
    }

    /// None if nothing changes.
    fn next_assignment(
        &self,
        member: &Member<P>,
        heartbeat: &Heartbeat<'_, P::Resource>,
    ) -> Option<CurrentAssignment<P::Resource>> {
        let Member { current, target, .. } = member;
        let may_own = |r| heartbeat.owned.as_ref().is_none_or(|owned| owned.contains(r));
        if self.is_reconciled(member) || current.revoking.keys().any(may_own) {
            return None;
        }
        let previous_epoch = heartbeat.member_epoch;
        let (mut assigned, revoking): (BTreeMap<_, _>, BTreeMap<_, _>) =
            current.assigned.clone().into_iter().partition(|(r, _)| target.contains(r));
        if P::EXCLUSIVE && revoking.keys().any(may_own) {
            // Completing a revocation always starts a new epoch, which fences delayed commits.
            let completed = i32::from(!current.revoking.is_empty());
            let epoch = current.epoch.saturating_add(completed).clamp(1, self.target_epoch);
            let state = MemberState::Unrevoked;
            return Some(CurrentAssignment { epoch, previous_epoch, state, assigned, revoking });
        }
        let (epoch, mut state) = (self.target_epoch, MemberState::Stable);
        for resource in target.iter().filter(|r| !current.assigned.contains_key(r)) {
            if P::is_available(self, heartbeat.member_id, resource)
                || bugs::on(Bug::AssignedBeforeRevoked)
            {
                assigned.insert(resource.clone(), epoch);
            } else {
                state = MemberState::Unreleased;
            }
        }
        let changed =
            (epoch, state, &assigned) != (current.epoch, current.state, &current.assigned);
        let revoking = BTreeMap::new();
        changed.then_some(CurrentAssignment { epoch, previous_epoch, state, assigned, revoking })
    }
}
