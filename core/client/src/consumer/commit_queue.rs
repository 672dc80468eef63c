//! The queue of pending offset commits.
//!
//! Commits are sent in order. Consecutive asynchronous commits are coalesced, with the last offset
//! of each partition, and each still gets its own result. Otherwise an application that commits
//! every record would wait for one round trip per record when it closes.
//!
//! The caller enqueues each commit itself, because tasks do not acquire a lock in spawn order.

use crate::topic_ids::TopicIds;
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::{HashMap, VecDeque};
use wellhead_base::{Error, Result};

pub(super) type CommitResult = Result<Vec<TopicPartitionOffset>>;

pub(super) struct PendingCommit {
    pub offsets: Vec<TopicPartitionOffset>,
    pub topic_ids: TopicIds,
    pub deadline: tokio::time::Instant,
    /// None for an asynchronous commit, whose result is an event.
    pub reply: Option<tokio::sync::oneshot::Sender<CommitResult>>,
    /// From `ConsumerState::commit_begins`.
    pub ticket: u64,
}

#[derive(Default)]
pub(super) struct CommitQueue(VecDeque<PendingCommit>);

impl CommitQueue {
    pub fn push(&mut self, pending: PendingCommit) {
        self.0.push_back(pending);
    }
    /// Removes the commits for the next request.
    pub fn next(&mut self) -> Vec<PendingCommit> {
        let Some(first) = self.0.pop_front() else { return Vec::new() };
        let ticket = first.ticket;
        let joins = |a: &&PendingCommit| a.reply.is_none() && a.ticket == ticket;
        let more = if first.reply.is_none() { self.0.iter().take_while(joins).count() } else { 0 };
        std::iter::once(first).chain(self.0.drain(..more)).collect()
    }
}

/// Merges commits, keeping the last offset of each partition.
pub(super) fn coalesce(pending: &[PendingCommit]) -> Vec<TopicPartitionOffset> {
    let mut indexes: HashMap<TopicPartition, usize> = HashMap::new();
    let mut out: Vec<TopicPartitionOffset> = Vec::new();
    for o in pending.iter().flat_map(|a| &a.offsets) {
        match indexes.entry(o.tp()) {
            std::collections::hash_map::Entry::Occupied(at) => out[*at.get()] = o.clone(),
            std::collections::hash_map::Entry::Vacant(at) => {
                at.insert(out.len());
                out.push(o.clone());
            }
        }
    }
    out
}

/// The per-partition errors of a coalesced commit.
pub(super) fn partition_errors(outcome: &CommitResult) -> HashMap<TopicPartition, Error> {
    let rows = outcome.iter().flatten();
    rows.filter_map(|r| Some((r.tp(), r.error.clone()?))).collect()
}

/// One commit's part of the coalesced result.
pub(super) fn result_for(
    outcome: &CommitResult,
    refused: &HashMap<TopicPartition, Error>,
    offsets: &[TopicPartitionOffset],
) -> CommitResult {
    match outcome {
        Ok(_) => Ok(offsets
            .iter()
            .map(|o| TopicPartitionOffset { error: refused.get(&o.tp()).cloned(), ..o.clone() })
            .collect()),
        Err(e) => Err(e.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::Code;

    fn asked(offsets: &[(i32, i64)], waits: bool, ticket: u64) -> PendingCommit {
        let offsets = offsets.iter().map(|(p, o)| TopicPartitionOffset::new("t", *p, *o)).collect();
        let reply = waits.then(|| tokio::sync::oneshot::channel().0);
        PendingCommit {
            offsets,
            topic_ids: TopicIds::new(),
            deadline: tokio::time::Instant::now(),
            reply,
            ticket,
        }
    }

    #[test]
    fn async_commits_are_coalesced_in_order() {
        let mut q = CommitQueue::default();
        for a in [
            asked(&[(0, 5)], false, 0),
            asked(&[(0, 6), (1, 9)], false, 0),
            asked(&[(0, 2)], false, 0),
            asked(&[(0, 7)], true, 0),
            asked(&[(0, 8)], false, 0),
            asked(&[(0, 9)], false, 1),
        ] {
            q.push(a);
        }
        let mut turns = Vec::new();
        loop {
            let run = q.next();
            if run.is_empty() {
                break;
            }
            turns.push((
                run.len(),
                coalesce(&run).iter().map(|o| (o.partition, o.offset)).collect::<Vec<_>>(),
            ));
        }
        let alone = |offset| (1, vec![(0, offset)]);
        assert_eq!(turns, [(3, vec![(0, 2), (1, 9)]), alone(7), alone(8), alone(9)]);
    }

    #[test]
    fn each_has_its_own_outcome() {
        let run = [asked(&[(0, 5)], false, 0), asked(&[(0, 6), (1, 9)], false, 0)];
        let mut rows = coalesce(&run);
        rows[1].error = Some(Error::code(Code::ILLEGAL_GENERATION));
        let outcome = Ok(rows);
        let refused = partition_errors(&outcome);
        let response = |a: &PendingCommit| {
            let rows = result_for(&outcome, &refused, &a.offsets).expect("a share");
            rows.iter().map(|r| (r.partition, r.offset, r.error.is_some())).collect::<Vec<_>>()
        };
        assert_eq!(response(&run[0]), [(0, 5, false)]);
        assert_eq!(response(&run[1]), [(0, 6, false), (1, 9, true)]);
        let failed = Err(Error::code(Code::TIMED_OUT));
        assert_eq!(
            result_for(&failed, &partition_errors(&failed), &run[0].offsets)
                .expect_err("all failed")
                .code,
            Code::TIMED_OUT
        );
    }
}
