//! Assignment and revocation during a rebalance.
//!
//! A revocation stops fetching and delivery, waits for the application, waits for pending commits,
//! commits the stored offsets, and removes the partitions. It runs before every join, even with no
//! partitions, because the application may have unassigned some. A lost assignment is never
//! committed.

use super::ConsumerState;
use super::commits::{UnassignedOffset, offset_of};
use super::faults::Fault;
use crate::config::ConsumerConfig;
use crate::consumer::Event;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use wellhead_base::btree::CollectBTree;

/// How long pending and final commits may delay a revocation.
pub(crate) const COMMITS_MS: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Waiting for the application to handle the `Revoke` event.
    Notified,
    /// Waiting until this many commits have completed.
    Commits(u64),
    Last(u64),
}

#[derive(Debug)]
pub(super) struct Revocation {
    partitions: Vec<TopicPartition>,
    lost: bool,
    stage: Stage,
    /// The deadline of the stage.
    until_ms: i64,
}

/// Keeps a transaction from committing the results of records whose partitions were revoked in the
/// background. Their next owner, which may be this consumer, reads those records again.
#[derive(Debug, Default)]
pub(super) struct TransactionFence {
    /// `ConsumerState::delivered` when the application last read its group metadata.
    delivered: u64,
    raised: bool,
    /// The application has seen the fence or the revocation.
    reported: bool,
}

/// The next step of a revocation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RevocationStep {
    /// Check again after a state change or a timeout.
    Wait,
    /// Commit these offsets first.
    Commit(Vec<TopicPartitionOffset>),
    Done,
}

impl ConsumerState {
    /// Starts revoking partitions. `lost` means that they are already reassigned.
    pub fn begin_revocation(
        &mut self,
        partitions: Vec<TopicPartition>,
        lost: bool,
        now_ms: i64,
        cfg: &ConsumerConfig,
    ) {
        self.withdraw();
        // Undelivered records are left to the next owner.
        if !self.has(Fault::GivesWhatWent) {
            self.update_fetchable(&partitions, |_, c| c.revoking = true);
        }
        let notify = self.rebalance_events && !self.closed && !partitions.is_empty();
        if notify {
            let offers: Vec<_> = partitions.iter().map(|p| p.at(self.position(p))).collect();
            self.queue.events.push_back(Event::Revoke { partitions: offers, lost });
        } else if !lost {
            self.on_revoked(&partitions);
        }
        self.rebalance_pending = notify;
        self.losses += u64::from(lost);
        let until_ms = now_ms + cfg.max_poll_interval_ms;
        self.revocation = Some(Revocation { partitions, lost, stage: Stage::Notified, until_ms });
    }

    /// Whether a transaction must not commit this consumer's offsets.
    pub fn check_stale(&mut self, outside_generation: bool) -> bool {
        self.end_leases();
        (self.fence.delivered, self.fence.reported) = (self.delivered, true);
        let removed = outside_generation
            && !self.subscription.topics.is_empty()
            && (self.expelled || !self.cursors.is_empty());
        !self.auto_commit && (self.fence.raised || removed)
    }
    /// Called at each poll.
    pub fn clear_reported_fence(&mut self) {
        self.fence.raised &= !self.fence.reported;
    }

    /// Cancels an `Assign` event that the application has not applied.
    fn withdraw(&mut self) {
        let offered = std::mem::take(&mut self.offered);
        let events = self.queue.events.len();
        self.queue.events.retain(|e| !matches!(e, Event::Assign(_)));
        if self.queue.events.len() == events && !offered.is_empty() {
            // The event was delivered, so a late `assign` may follow.
            self.withdrawn = offered;
        }
    }

    /// The session expired during the revocation.
    pub fn lost_meanwhile(&mut self) {
        if let Some(l) = self.revocation.as_mut().filter(|l| !l.lost) {
            l.lost = true;
            self.losses += 1;
        }
    }

    /// Whether a revocation has taken offsets to commit, which `uncommitted` no longer returns.
    pub fn is_committing_revocation(&self) -> bool {
        self.revocation.as_ref().is_some_and(|l| matches!(l.stage, Stage::Last(_)))
    }

    /// Advances the revocation.
    pub fn next_step(&mut self, now_ms: i64, cfg: &ConsumerConfig) -> RevocationStep {
        if self.closed
            && self.revocation.as_ref().is_some_and(|l| !l.lost)
            && !self.is_committing_revocation()
        {
            // The close decides whether to commit. A commit from here could follow its LeaveGroup.
            return RevocationStep::Wait;
        }

        let Some(mut l) = self.revocation.take() else { return RevocationStep::Done };
        if l.stage == Stage::Notified {
            let waits = self.rebalance_pending;
            if self.awaits_application(l.until_ms, now_ms, cfg) {
                self.revocation = Some(l);
                return RevocationStep::Wait;
            }
            if waits {
                self.revoked.extend(l.partitions.iter().cloned());
            }
            (l.stage, l.until_ms) = (Stage::Commits(self.begun()), now_ms + COMMITS_MS);
        }

        if let Stage::Commits(begun) | Stage::Last(begun) = l.stage
            && !l.lost
            && now_ms < l.until_ms
            && (self.has_pending_commits(begun)
                || self.unassigned.values().any(|l| l.commit_in_flight))
        {
            self.revocation = Some(l);
            return RevocationStep::Wait;
        }

        if let Stage::Commits(_) = l.stage {
            let nothing = l.lost
                || !self.auto_commit
                || l.partitions.is_empty() && self.unassigned.is_empty();
            let last = if nothing { Vec::new() } else { self.uncommitted() };
            if !last.is_empty() {
                for p in l
                    .partitions
                    .iter()
                    .filter(|p| !self.assigned_since(p))
                    .cloned()
                    .collect::<Vec<_>>()
                {
                    if let Some(c) = self.cursors.get_mut(&p) {
                        c.final_commit_sent = true;
                    }
                }
                // Includes commits that the application started meanwhile.
                l.stage = Stage::Last(self.begun());
                self.revocation = Some(l);
                return RevocationStep::Commit(last);
            }
        }

        self.forget(&l.partitions, l.lost);
        RevocationStep::Done
    }

    /// Queues an `Assign` event and returns true, or assigns directly if such events are disabled.
    pub fn offer(&mut self, partitions: &[TopicPartition], incremental: bool) -> bool {
        if self.subscription.topics.is_empty() {
            // Keep a manual assignment made after unsubscribing.
            return false;
        }
        // The subscription may have changed; another rebalance then follows.
        let subscribed = self.subscribed_among(partitions.iter());
        let mut offers: Vec<_> = partitions
            .iter()
            .filter(|p| subscribed.contains(&p.topic))
            .map(|p| p.at(OFFSET_INVALID))
            .collect();
        self.rebalance_pending = self.rebalance_events;
        if self.rebalance_events {
            self.offered = offers.iter().map(TopicPartitionOffset::tp).collect_btree();
            self.queue.events.push_back(Event::Assign(offers));
            return true;
        }
        // Without an event there can be no late `assign`.
        self.withdrawn.clear();
        if incremental {
            offers.retain(|o| !self.cursors.contains_key(&o.tp()));
            self.add(&offers).expect("assigned partitions were filtered out");
        } else {
            self.assign(&offers);
        }
        false
    }

    /// Called when the application changes its assignment. Returns the offsets to commit for
    /// unassigned partitions.
    pub fn acknowledge_rebalance(&mut self) -> Vec<TopicPartitionOffset> {
        // If an event is still queued, this call responds to an earlier one.
        if !self.queue.events.iter().any(|e| matches!(e, Event::Assign(_) | Event::Revoke { .. })) {
            self.rebalance_pending = false;
            self.offered.clear();
        }
        let new = |(tp, l): (&TopicPartition, &mut UnassignedOffset)| {
            (!std::mem::replace(&mut l.commit_in_flight, true)).then(|| offset_of(tp, &l.stored))
        };
        self.unassigned.iter_mut().filter_map(new).collect()
    }

    /// Whether a rebalance still waits for the application, up to `max.poll.interval.ms`.
    pub fn awaits_application(&mut self, until_ms: i64, now_ms: i64, cfg: &ConsumerConfig) -> bool {
        self.rebalance_pending &=
            !self.closed && now_ms < until_ms && !self.overdue(now_ms, cfg.max_poll_interval_ms);
        self.rebalance_pending
    }

    /// A new rebalance event implies that the application has handled the previous one.
    pub fn on_event_delivered(&mut self, event: Event) -> Event {
        self.fence.reported |= matches!(event, Event::Revoke { .. });
        if let Event::Assign(offers) = &event {
            for o in offers {
                self.revoked.remove(&o.tp());
            }
        }
        if matches!(event, Event::Assign(_) | Event::Revoke { .. }) {
            self.withdrawn.clear();
        }
        event
    }

    /// Whether the application unsubscribed and assigned `p` manually during its revocation.
    fn assigned_since(&self, p: &TopicPartition) -> bool {
        self.subscription.topics.is_empty() && self.cursors.get(p).is_some_and(|c| !c.revoking)
    }

    /// Removes revoked partitions. `lost` also discards all pending offsets.
    fn forget(&mut self, partitions: &[TopicPartition], lost: bool) {
        self.end_leases();
        for p in partitions {
            if !self.assigned_since(p) {
                let cursor =
                    self.cursors.remove(p).inspect(|c| self.history.record(p, c.progress()));
                let consumed = cursor.is_some_and(|c| c.delivered > 0);
                let acknowledged = self.rebalance_events && !self.revoked.contains(p);
                if consumed && !acknowledged && self.delivered > self.fence.delivered {
                    (self.fence.raised, self.fence.reported) = (true, false);
                }
                self.processing.remove(p);
                self.unassigned.remove(p);
            }
        }
        if lost {
            self.unassigned.clear();
            self.processing.clear();
        }
        self.purge_orphans();
    }
}
