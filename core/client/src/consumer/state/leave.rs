//! How partitions come from the group and go back to it: who is asked, and what is finished first.
//! Pure: the driver asks for the next step and takes it.
//!
//! Order of a farewell: nothing more is fetched or given out; the application is told and answers;
//! what is stored is committed; every commit that was begun has its outcome; the partitions are
//! forgotten. It is gone through before each join, also when the group takes nothing: the
//! application may have given something back by itself. An assignment that is lost belongs to
//! others already: nothing is committed of it.

use super::State;
use super::commits::{Left, offset_of};
use super::faults::Fault;
use crate::config::ConsumerConfig;
use crate::consumer::Event;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};

/// How long commits that were begun, and the last one, may keep partitions from others.
pub(crate) const COMMITS_MS: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The application has been told.
    Told,
    /// Waits until so many commits have their outcome.
    Commits(u64),
    Last(u64),
}

#[derive(Debug)]
pub(super) struct Leaving {
    partitions: Vec<TopicPartition>,
    lost: bool,
    stage: Stage,
    /// When the stage is over whatever happens.
    until_ms: i64,
}

/// What comes next until partitions are gone.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Look again when the state changed, or in a while.
    Wait,
    /// This is committed before anything else.
    Commit(Vec<TopicPartitionOffset>),
    Done,
}

impl State {
    /// The group wants these back, or (`lost`) has given them to others.
    pub fn begin_leaving(
        &mut self,
        partitions: Vec<TopicPartition>,
        lost: bool,
        now_ms: i64,
        cfg: &ConsumerConfig,
    ) {
        self.withdraw();
        // What the application did not get yet is the next owner's.
        if !self.has(Fault::GivesWhatWent) {
            self.stop_or_go(&partitions, |_, c| c.leaving = true);
        }
        let asks = self.rebalance_events && !self.closed && !partitions.is_empty();
        if asks {
            let offers: Vec<_> = partitions.iter().map(|p| p.at(self.position(p))).collect();
            self.queue.events.push_back(Event::Revoke { partitions: offers, lost });
        } else if !lost {
            self.given_back(&partitions);
        }
        self.rebalance_pending = asks;
        self.losses += u64::from(lost);
        let until_ms = now_ms + cfg.max_poll_interval_ms;
        self.leaving = Some(Leaving { partitions, lost, stage: Stage::Told, until_ms });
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
        if let Some(l) = self.leaving.as_mut().filter(|l| !l.lost) {
            l.lost = true;
            self.losses += 1;
        }
    }

    /// What the driver does next.
    pub fn next_step(&mut self, now_ms: i64, cfg: &ConsumerConfig) -> Step {
        let Some(mut l) = self.leaving.take() else { return Step::Done };
        if l.stage == Stage::Told {
            let waits = self.rebalance_pending;
            if self.unanswered(l.until_ms, now_ms, cfg) {
                self.leaving = Some(l);
                return Step::Wait;
            }
            if waits {
                self.gone.extend(l.partitions.iter().cloned());
            }
            (l.stage, l.until_ms) = (Stage::Commits(self.begun()), now_ms + COMMITS_MS);
        }
        if let Stage::Commits(begun) | Stage::Last(begun) = l.stage
            && !l.lost
            && now_ms < l.until_ms
            && (self.awaits(begun) || self.left.values().any(|l| l.asked))
        {
            self.leaving = Some(l);
            return Step::Wait;
        }
        if let Stage::Commits(_) = l.stage {
            let nothing =
                l.lost || !self.commits || l.partitions.is_empty() && self.left.is_empty();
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
                        c.settled = true;
                    }
                }
                // With those that the application began meanwhile.
                l.stage = Stage::Last(self.begun());
                self.leaving = Some(l);
                return Step::Commit(last);
            }
        }
        self.forget(&l.partitions, l.lost);
        Step::Done
    }

    /// The group gives these. Whether the application is asked; else they are assigned.
    pub fn offer(&mut self, partitions: &[TopicPartition], incremental: bool) -> bool {
        if self.subscription.topics.is_empty() {
            // What it has assigned by itself since it unsubscribed stays.
            return false;
        }
        // The application may have subscribed to others meanwhile; then the group shares anew.
        let meant = self.meant(partitions.iter());
        let mut offers: Vec<_> = partitions
            .iter()
            .filter(|p| meant.contains(&p.topic))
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
    pub fn answered(&mut self) -> Vec<TopicPartitionOffset> {
        // What it has not heard of yet it cannot have answered: this was about a former one.
        if !self.queue.events.iter().any(|e| matches!(e, Event::Assign(_) | Event::Revoke { .. })) {
            self.rebalance_pending = false;
            self.offered.clear();
        }
        let new = |(tp, l): (&TopicPartition, &mut Left)| {
            (!std::mem::replace(&mut l.asked, true)).then(|| offset_of(tp, &l.stored))
        };
        self.left.iter_mut().filter_map(new).collect()
    }

    /// Whether the application has still to answer a rebalance: at most as long as it may go
    /// without polling.
    pub fn unanswered(&mut self, until_ms: i64, now_ms: i64, cfg: &ConsumerConfig) -> bool {
        self.rebalance_pending &=
            !self.closed && now_ms < until_ms && !self.overdue(now_ms, cfg.max_poll_interval_ms);
        self.rebalance_pending
    }

    /// Events for the application, which has answered what it was told before.
    pub fn told(&mut self, event: Event) -> Event {
        if let Event::Assign(offers) = &event {
            for o in offers {
                self.gone.remove(&o.tp());
            }
        }
        if matches!(event, Event::Assign(_) | Event::Revoke { .. }) {
            self.withdrawn.clear();
        }
        event
    }

    /// A program that has unsubscribed assigned it by itself, while the group was taking it.
    fn assigned_since(&self, p: &TopicPartition) -> bool {
        self.subscription.topics.is_empty() && self.cursors.get(p).is_some_and(|c| !c.leaving)
    }

    /// These are others' now. `lost`: and nothing is committed any more of what this member had.
    fn forget(&mut self, partitions: &[TopicPartition], lost: bool) {
        self.recall();
        for p in partitions {
            if !self.assigned_since(p) {
                self.cursors.remove(p);
                self.held.remove(p);
                self.left.remove(p);
            }
        }
        if lost {
            self.left.clear();
            self.held.clear();
        }
        self.purge_orphans();
    }
}
