//! What is done and may be committed. Pure.
//!
//! A record is handed out, then done (`Done` says when), then stored, and a commit takes what is
//! stored.

use super::ConsumerState;
use super::faults::Fault;
use crate::consumer::cursor::{Cursor, StoredOffset};
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::BTreeSet;
use wellhead_base::Result;

/// When records that were handed out count as done, so that they may be committed (with
/// enable.auto.offset.store).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Done {
    /// At once, as with `poll`.
    Given,
    /// When the application comes back: it asks for more, commits, gives the partitions back,
    /// closes. A kill in between leaves them to be read again.
    Back,
    /// When it asks for more or commits. An end does not count: an exception may have led there.
    Asked,
}

/// Behind what the application works on.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProcessingOffset {
    offset: i64,
    leader_epoch: i32,
    done: Done,
}

/// What is to be committed of a partition that went.
#[derive(Clone, Debug)]
pub(super) struct UnassignedOffset {
    pub stored: StoredOffset,
    /// A commit of it was begun and has no outcome yet.
    pub commit_in_flight: bool,
}

impl ConsumerState {
    /// Notes that the position of `tp` is done with, or will be.
    pub(super) fn store_position(&mut self, tp: &TopicPartition, done: Done) {
        let held_is_done = self.has(Fault::HeldIsDone);
        let Some(c) = self.cursors.get_mut(tp) else { return };
        if done == Done::Given || held_is_done {
            c.stored = Some((c.position, c.leader_epoch, None));
            self.processing.remove(tp);
        } else {
            self.processing.insert(
                tp.clone(),
                ProcessingOffset { offset: c.position, leader_epoch: c.leader_epoch, done },
            );
        }
    }

    /// The application has come back: what it held is done.
    pub fn mark_processed(&mut self) {
        if !self.processing.is_empty() {
            self.store_processed(|_, _| true);
        }
    }
    /// It gives up what it reads, in order.
    pub fn on_graceful_end(&mut self) {
        self.store_processed(|_, h| h.done == Done::Back);
    }
    /// An error ended its work in the middle: what it held is read again.
    pub fn processing_failed(&mut self) {
        self.processing.clear();
    }
    /// These go without its being asked.
    pub(super) fn on_revoked(&mut self, partitions: &[TopicPartition]) {
        let all: BTreeSet<&TopicPartition> = partitions.iter().collect();
        self.store_processed(|tp, h| h.done == Done::Back && all.contains(tp));
    }
    fn store_processed(&mut self, is_done: impl Fn(&TopicPartition, &ProcessingOffset) -> bool) {
        let cursors = &mut self.cursors;
        self.processing.retain(|tp, h| {
            let done = is_done(tp, h);
            if done && let Some(c) = cursors.get_mut(tp) {
                c.stored = Some((h.offset, h.leader_epoch, None));
            }
            !done
        });
    }

    /// The application gave this partition back, or reads it anew.
    pub(super) fn retire_cursor(&mut self, tp: TopicPartition, cursor: Cursor) {
        let held = self
            .processing
            .remove(&tp)
            .filter(|h| h.done == Done::Back)
            .map(|h| (h.offset, h.leader_epoch, None));
        let owes = self.auto_commit
            && !self.has(Fault::UnassignForgets)
            && (held.is_some() || cursor.needs_commit());
        if let Some(stored) = held.or(cursor.stored).filter(|_| owes) {
            // A second commit of the same could reach the group when the partition is another's.
            let in_flight = cursor.commits_in_flight > 0 && cursor.last_commit_offset == stored.0;
            self.unassigned.insert(tp, UnassignedOffset { stored, commit_in_flight: in_flight });
        }
    }

    /// A commit is begun. The ticket says which assignment it is of.
    pub fn commit_begins(&mut self, offsets: &[TopicPartitionOffset]) -> u64 {
        self.commits_begun += 1;
        for o in offsets {
            if let Some(c) = self.cursors.get_mut(&o.tp()) {
                (c.commits_in_flight, c.last_commit_offset) = (c.commits_in_flight + 1, o.offset);
            }
            if let Some(l) = self.unassigned.get_mut(&o.tp()).filter(|l| l.stored.0 == o.offset) {
                l.commit_in_flight = true;
            }
        }
        self.losses
    }
    /// Whether it may still go out. What it is of may have been lost and given to others, while
    /// this member joined again, or before it does: a group whose members have all left takes
    /// commits of anybody, and this one could set it back.
    pub fn may_commit(&self, ticket: u64) -> bool {
        ticket == self.losses && !self.is_expelled()
    }
    /// Whether it is no member of the group that it wants to be in. Who has unsubscribed commits as
    /// anybody may.
    pub fn is_expelled(&self) -> bool {
        self.expelled && !self.subscription.topics.is_empty()
    }
    pub fn commit_ends(&mut self, offsets: &[TopicPartitionOffset]) {
        self.commits_ended += 1;
        for o in offsets {
            if let Some(c) = self.cursors.get_mut(&o.tp()) {
                c.commits_in_flight = c.commits_in_flight.saturating_sub(1);
            }
        }
    }
    /// How many commits were begun so far, for `awaits`.
    pub fn begun(&self) -> u64 {
        self.commits_begun
    }
    /// Whether one of the first `begun` commits has no outcome yet. One that came later would set
    /// back what the next owner commits.
    pub fn has_pending_commits(&self, begun: u64) -> bool {
        self.commits_ended < begun && !self.has(Fault::CommitsNotAwaited)
    }

    /// Stored offsets that were not committed yet.
    pub fn uncommitted(&mut self) -> Vec<TopicPartitionOffset> {
        self.end_leases();
        let changed = self
            .cursors
            .iter()
            .filter(|(_, c)| c.needs_commit())
            .filter_map(|(tp, c)| Some((tp, c.stored.as_ref()?)));
        changed
            .chain(
                self.unassigned
                    .iter()
                    .filter(|(_, l)| !l.commit_in_flight)
                    .map(|(tp, l)| (tp, &l.stored))
                    .filter(|(tp, _)| self.cursors.get(*tp).is_none_or(|c| c.stored.is_none())),
            )
            .map(|(tp, stored)| offset_of(tp, stored))
            .collect()
    }
    /// A commit has its outcome.
    pub fn committed(&mut self, offsets: &[TopicPartitionOffset]) {
        for o in offsets {
            let tp = o.tp();
            if let Some(c) = self.cursors.get_mut(&tp).filter(|_| o.error.is_none()) {
                c.committed = o.offset;
            }
            // Who gave it back cannot do more about a commit that was refused.
            if self.unassigned.get(&tp).is_some_and(|l| l.stored.0 == o.offset) {
                self.unassigned.remove(&tp);
            }
        }
    }
    /// A commit came to nothing as a whole; the next takes these again.
    pub fn not_committed(&mut self, offsets: &[TopicPartitionOffset]) {
        for o in offsets {
            if let Some(l) = self.unassigned.get_mut(&o.tp()) {
                l.commit_in_flight = false;
            }
        }
    }

    /// The application says itself what is done.
    pub fn store(&mut self, o: &TopicPartitionOffset) -> Result<()> {
        // What was taken is stored by itself, and must not be stored later over what is stored now.
        if self.leases.iter().any(|l| l.auto_store) {
            self.end_leases();
        }
        let tp = o.tp();
        let cursor = self.cursor(&tp)?;
        if o.offset >= 0 {
            cursor.stored = Some((o.offset, o.leader_epoch, o.metadata.clone()));
            self.processing.remove(&tp);
        }
        Ok(())
    }
}

/// What a commit says of a partition.
pub(super) fn offset_of(
    tp: &TopicPartition,
    (offset, epoch, metadata): &StoredOffset,
) -> TopicPartitionOffset {
    TopicPartitionOffset { leader_epoch: *epoch, metadata: metadata.clone(), ..tp.at(*offset) }
}
