//! How partitions come from the group and go back to it: who is asked, and what is finished first.
//! Pure: the driver asks for the next step and takes it.
//!
//! Order of a farewell: nothing more is fetched or given out; the application is told and answers;
//! what is stored is committed; every commit that was begun has its outcome; the partitions are
//! forgotten. It is gone through before each join, also when the group takes nothing: the
//! application may have given something back by itself. An assignment that is lost belongs to
//! others already: nothing is committed of it.

use super::ConsumerState;
use super::commits::{UnassignedOffset, offset_of};
use super::faults::Fault;
use crate::config::ConsumerConfig;
use crate::consumer::Event;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};

/// How long commits that were begun, and the last one, may keep partitions from others.
pub(crate) const COMMITS_MS: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The application has been told.
    Notified,
    /// Waits until so many commits have their outcome.
    Commits(u64),
    Last(u64),
}

#[derive(Debug)]
pub(super) struct Revocation {
    partitions: Vec<TopicPartition>,
    lost: bool,
    stage: Stage,
    /// When the stage is over whatever happens.
    until_ms: i64,
}

/// What comes next until partitions are gone.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RevocationStep {
    /// Look again when the state changed, or in a while.
    Wait,
    /// This is committed before anything else.
    Commit(Vec<TopicPartitionOffset>),
    Done,
}

impl ConsumerState {
    /// The group wants these back, or (`lost`) has given them to others.
    pub fn begin_revocation(
        &mut self,
        partitions: Vec<TopicPartition>,
        lost: bool,
        now_ms: i64,
        cfg: &ConsumerConfig,
    ) {
        self.withdraw();
        // What the application did not get yet is the next owner's.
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

    /// What the application was given and has not answered by now is others' from here on.
    fn withdraw(&mut self) {
        let offered = std::mem::take(&mut self.offered);
        let events = self.queue.events.len();
        self.queue.events.retain(|e| !matches!(e, Event::Assign(_)));
        if self.queue.events.len() == events && !offered.is_empty() {
            // It was told, and may still answer.
            self.withdrawn = offered;
        }
    }

    /// The session ended before the partitions were given back.
    pub fn lost_meanwhile(&mut self) {
        if let Some(l) = self.revocation.as_mut().filter(|l| !l.lost) {
            l.lost = true;
            self.losses += 1;
        }
    }

    /// What the driver does next.
    pub fn next_step(&mut self, now_ms: i64, cfg: &ConsumerConfig) -> RevocationStep {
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
                // With those that the application began meanwhile.
                l.stage = Stage::Last(self.begun());
                self.revocation = Some(l);
                return RevocationStep::Commit(last);
            }
        }
        self.forget(&l.partitions, l.lost);
        RevocationStep::Done
    }

    /// The group gives these. Whether the application is asked; else they are assigned.
    pub fn offer(&mut self, partitions: &[TopicPartition], incremental: bool) -> bool {
        if self.subscription.topics.is_empty() {
            // What it has assigned by itself since it unsubscribed stays.
            return false;
        }
        // The application may have subscribed to others meanwhile; then the group shares anew.
        let subscribed = self.subscribed_among(partitions.iter());
        let mut offers: Vec<_> = partitions
            .iter()
            .filter(|p| subscribed.contains(&p.topic))
            .map(|p| p.at(OFFSET_INVALID))
            .collect();
        self.rebalance_pending = self.rebalance_events;
        if self.rebalance_events {
            self.offered = offers.iter().map(TopicPartitionOffset::tp).collect();
            self.queue.events.push_back(Event::Assign(offers));
            return true;
        }
        // Nobody was told, so nobody answers late.
        self.withdrawn.clear();
        if incremental {
            offers.retain(|o| !self.cursors.contains_key(&o.tp()));
            self.add(&offers).expect("those that are there were left out");
        } else {
            self.assign(&offers);
        }
        false
    }

    /// The application has changed its assignment, which answers a rebalance. What is to be
    /// committed of partitions that went.
    pub fn acknowledge_rebalance(&mut self) -> Vec<TopicPartitionOffset> {
        // What it has not heard of yet it cannot have answered: this was about a former one.
        if !self.queue.events.iter().any(|e| matches!(e, Event::Assign(_) | Event::Revoke { .. })) {
            self.rebalance_pending = false;
            self.offered.clear();
        }
        let new = |(tp, l): (&TopicPartition, &mut UnassignedOffset)| {
            (!std::mem::replace(&mut l.commit_in_flight, true)).then(|| offset_of(tp, &l.stored))
        };
        self.unassigned.iter_mut().filter_map(new).collect()
    }

    /// Whether the application has still to answer a rebalance: at most as long as it may go
    /// without polling.
    pub fn awaits_application(&mut self, until_ms: i64, now_ms: i64, cfg: &ConsumerConfig) -> bool {
        self.rebalance_pending &=
            !self.closed && now_ms < until_ms && !self.overdue(now_ms, cfg.max_poll_interval_ms);
        self.rebalance_pending
    }

    /// Events for the application, which has answered what it was told before.
    pub fn on_event_delivered(&mut self, event: Event) -> Event {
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

    /// A program that has unsubscribed assigned it by itself, while the group was taking it.
    fn assigned_since(&self, p: &TopicPartition) -> bool {
        self.subscription.topics.is_empty() && self.cursors.get(p).is_some_and(|c| !c.revoking)
    }

    /// These are others' now. `lost`: and nothing is committed any more of what this member had.
    fn forget(&mut self, partitions: &[TopicPartition], lost: bool) {
        self.end_leases();
        for p in partitions {
            if !self.assigned_since(p) {
                self.cursors.remove(p);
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
