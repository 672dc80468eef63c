//! The consumer's offset API: commit, store, positions and watermarks.

use super::inner::{expelled, lock};
use super::{Consumer, Event, background};
use crate::offset_requests;
use crate::types::{Metadata, OFFSET_END, OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

impl Consumer {
    /// Commits `offsets`, or the stored offsets with None, and waits. Check each partition's
    /// `error`. Fails with `NO_OFFSET` if there is nothing to commit.
    pub fn commit(
        &self,
        offsets: Option<&[TopicPartitionOffset]>,
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let offsets = self.to_commit(offsets)?;
        let inner = self.inner().clone();
        self.inner().cluster.block_on(timeout, async move { inner.commit(offsets, timeout).await })
    }
    /// Like [`Self::commit`], but fails if any partition fails.
    pub fn commit_all(
        &self,
        offsets: Option<&[TopicPartitionOffset]>,
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let rows = self.commit(offsets, timeout)?;
        match rows.iter().find_map(|r| r.error.as_ref().map(|e| (r.tp(), e))) {
            Some((tp, e)) => Err(Error::new(e.code, format!("{tp}: {}", e.message()))),
            None => Ok(rows),
        }
    }
    /// Commits without blocking. The result arrives as `Event::Committed`. `close` and revocations
    /// wait for it.
    pub fn commit_async(&self, offsets: Option<&[TopicPartitionOffset]>) -> Result<()> {
        let offsets = self.to_commit(offsets)?;
        self.inner().begin_commit(offsets);
        Ok(())
    }
    /// Like [`Self::commit_async`], but also reports `NO_OFFSET` and `UNKNOWN_MEMBER_ID` as events,
    /// for applications that expect one event per call.
    pub fn commit_async_with_event(&self, offsets: Option<&[TopicPartitionOffset]>) -> Result<()> {
        match self.commit_async(offsets) {
            Err(e) if e.code == Code::NO_OFFSET || e.code == Code::UNKNOWN_MEMBER_ID => {
                let assigned =
                    || self.assignment().iter().map(|tp| tp.at(OFFSET_INVALID)).collect();
                let offsets = offsets.map_or_else(assigned, <[_]>::to_vec);
                self.inner().push(Event::Committed { error: Some(e), offsets });
                Ok(())
            }
            outcome => outcome,
        }
    }
    fn to_commit(
        &self,
        offsets: Option<&[TopicPartitionOffset]>,
    ) -> Result<Vec<TopicPartitionOffset>> {
        self.inner().committer()?;
        let mut s = self.lock_member()?;
        let offsets: Vec<_> = match offsets {
            Some(given) => given.iter().filter(|o| o.offset >= 0).cloned().collect(),
            None => {
                // A manual commit implies that processing has finished.
                s.mark_processed();
                match s.uncommitted() {
                    // The partitions were lost with their offsets uncommitted.
                    none if none.is_empty() && s.is_expelled() => return Err(expelled()),
                    offsets => offsets,
                }
            }
        };
        if offsets.is_empty() { Err(Error::code(Code::NO_OFFSET)) } else { Ok(offsets) }
    }
    /// Stores offsets for the next commit. Each is the offset of the next record to read; negative
    /// ones are ignored. Unassigned partitions are skipped, and the call fails if all are
    /// unassigned.
    pub fn store_offsets(&self, offsets: &[TopicPartitionOffset]) -> Result<()> {
        let mut s = self.lock_open()?;
        let known = |o: &TopicPartitionOffset| {
            self.inner().cluster.with_cache(|c| c.leader(&o.topic, o.partition)).is_some()
        };
        let mut stored = |o: &TopicPartitionOffset| match s.store(o) {
            // Like librdkafka, distinguish an unknown partition from an unassigned one.
            Err(e) if e.code == Code::STATE && !known(o) => {
                Err(Error::new(Code::UNKNOWN_PARTITION, e.message()))
            }
            r => r,
        };
        let (mut some, mut last) = (false, Ok(()));
        for o in offsets {
            match stored(o) {
                Ok(()) => some = true,
                refused => last = refused,
            }
        }
        if some { Ok(()) } else { last }
    }
    /// Fetches the group's committed offsets. A partition without one has `OFFSET_INVALID`. With
    /// `read_committed`, waits for open transactions that have offsets for these partitions.
    pub fn committed(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let group = self.inner().committer()?.group;
        drop(self.lock_open()?);

        let (cluster, requested) = (self.inner().cluster.clone(), Arc::new(partitions.to_vec()));
        let stable = self.inner().cfg.read_committed;
        let rows = self.inner().cluster.block_on(timeout, async move {
            background::with_retries(&cluster, timeout, |left| {
                let (cluster, requested, group) =
                    (cluster.clone(), requested.clone(), group.clone());
                async move {
                    let moved = |e: Error| {
                        cluster.forget_coordinator(&group);
                        let again = offset_requests::coordinator_moved(e.code) || e.retriable();
                        (e, again)
                    };
                    let rows = offset_requests::fetch_committed(
                        &cluster,
                        &group,
                        Some(&requested),
                        stable,
                        left,
                    )
                    .await
                    .map_err(moved)?;
                    check_stable(rows).map_err(|e| (e, true))
                }
            })
            .await
            .map_err(|e| cluster.without_bootstrap(e, Code::TIMED_OUT))
        })?;

        let rows: HashMap<TopicPartition, TopicPartitionOffset> =
            rows.into_iter().map(|r| (r.tp(), r)).collect();
        Ok(partitions
            .iter()
            .map(|tp| rows.get(tp).cloned().unwrap_or_else(|| tp.at(OFFSET_INVALID)))
            .collect())
    }
    /// One past the last record that `poll` returned, and past any transaction markers and aborted
    /// records that it skipped; OFFSET_INVALID before the first.
    pub fn position(&self, partitions: &[TopicPartition]) -> Vec<TopicPartitionOffset> {
        let mut s = lock(self.inner());
        partitions.iter().map(|tp| tp.at(s.position(tp))).collect()
    }
    /// Sends ListOffsets, with retries until `timeout`.
    fn list(
        &self,
        requested: Vec<(TopicPartition, i64)>,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<offset_requests::Listed>)>> {
        drop(self.lock_open()?);
        let (cluster, read_committed, requested) =
            (self.inner().cluster.clone(), self.inner().cfg.read_committed, Arc::new(requested));
        self.inner().cluster.block_on(timeout, async move {
            background::with_retries(&cluster, timeout, |left| {
                let (cluster, requested) = (cluster.clone(), requested.clone());
                async move {
                    let rows = offset_requests::list(&cluster, &requested, read_committed, left)
                        .await
                        .map_err(|e| (e.clone(), e.retriable()))?;
                    match rows.iter().find_map(|(_, r)| {
                        r.as_ref()
                            .err()
                            .filter(|e| e.retriable() && e.code != Code::UNKNOWN_TOPIC_OR_PART)
                    }) {
                        Some(e) => Err((e.clone(), true)),
                        None => Ok(rows),
                    }
                }
            })
            .await
            .map_err(|e| cluster.without_bootstrap(e, Code::ALL_BROKERS_DOWN))
        })
    }
    /// Fetches the low and high watermark from the leader. With `read_committed`, the latter is
    /// the last stable offset.
    pub fn query_watermarks(
        &self,
        partition: &TopicPartition,
        timeout: Duration,
    ) -> Result<(i64, i64)> {
        let mut ends = [0; 2];
        for (end, timestamp) in
            ends.iter_mut().zip([offset_requests::EARLIEST, offset_requests::LATEST])
        {
            *end = self
                .list(vec![(partition.clone(), timestamp)], timeout)?
                .pop()
                .ok_or(Code::BAD_MSG)?
                .1
                .map_err(unknown)?
                .offset;
        }
        Ok((ends[0], ends[1]))
    }
    /// Sends one OffsetForLeaderEpoch for an assigned partition. Returns the leader's latest epoch
    /// up to `epoch` and its end offset, or None unless the leader has a later one.
    #[doc(hidden)]
    pub fn end_of_epoch(
        &self,
        partition: &TopicPartition,
        epoch: i32,
        timeout: Duration,
    ) -> Result<Option<(i32, i64)>> {
        drop(self.lock_open()?);
        let cluster = self.inner().cluster.clone();
        let current = cluster.with_cache(|c| c.leader(&partition.topic, partition.partition));
        let current = current.filter(|p| p.leader >= 0).ok_or(Code::LEADER_NOT_AVAILABLE)?;
        if current.leader_epoch <= epoch {
            return Ok(None);
        }
        let requested = [(partition.clone(), epoch, current.leader_epoch)];
        let mut ends = self.inner().cluster.block_on(timeout, async move {
            offset_requests::epoch_ends(&cluster, current.leader, &requested, timeout).await
        })?;
        let (epoch, end) = ends.remove(partition).ok_or(Code::BAD_MSG)??;
        Ok((epoch >= 0 && end >= 0).then_some((epoch, end)))
    }
    /// The low and high watermark from the last fetch; `OFFSET_INVALID` if unknown.
    pub fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64) {
        lock(self.inner())
            .cursors
            .get(partition)
            .map_or((OFFSET_INVALID, OFFSET_INVALID), |c| (c.low, c.high))
    }
    /// Finds each partition's first offset at or after a timestamp, which is passed in `offset` as
    /// milliseconds. The result is `OFFSET_END` if there is none. Check each partition's `error`;
    /// the call fails with `UNKNOWN_PARTITION` if no partition exists.
    pub fn offsets_for_times(
        &self,
        times: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let rows = self.list(times.iter().map(|t| (t.tp(), t.offset)).collect(), timeout)?;
        let is_unknown = |e: &Error| e.code == Code::UNKNOWN_PARTITION;
        let mut responses: HashMap<TopicPartition, VecDeque<Result<offset_requests::Listed>>> =
            HashMap::with_capacity(rows.len());
        for (tp, r) in rows {
            responses.entry(tp).or_default().push_back(r.map_err(unknown));
        }
        if responses.values().flatten().all(|r| r.as_ref().is_err_and(is_unknown))
            && let Some(Err(e)) =
                times.first().and_then(|t| responses.get_mut(&t.tp())?.pop_front())
        {
            return Err(e);
        }
        let response = |t: &TopicPartitionOffset| match responses
            .get_mut(&t.tp())
            .and_then(VecDeque::pop_front)
        {
            Some(Ok(l)) => TopicPartitionOffset {
                leader_epoch: l.leader_epoch,
                ..t.tp().at(if l.offset < 0 { OFFSET_END } else { l.offset })
            },
            Some(Err(e)) => TopicPartitionOffset { error: Some(e), ..t.tp().at(OFFSET_INVALID) },
            None => t.tp().at(OFFSET_INVALID),
        };
        Ok(times.iter().map(response).collect())
    }
    /// Fetches metadata for one topic or all. Blocks up to `timeout`.
    pub fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        drop(self.lock_open()?);
        let (cluster, topic, create) =
            (self.inner().cluster.clone(), topic.map(str::to_owned), self.inner().cfg.auto_create);
        let requested = self.inner().cluster.block_on(timeout, async move {
            let names: Option<Vec<&str>> = topic.as_deref().map(|t| vec![t]);
            cluster
                .metadata(names.as_deref(), create, timeout)
                .await
                .map_err(|e| cluster.without_bootstrap(e, Code::TRANSPORT))
        });
        requested.map_err(|e| self.inner().cluster.map_unreachable(e))
    }
}

/// Fails with the error for a timeout if a transaction has pending offsets (KIP-447).
fn check_stable(rows: Vec<TopicPartitionOffset>) -> Result<Vec<TopicPartitionOffset>> {
    let unstable = |e: &Error| e.code == Code::UNSTABLE_OFFSET_COMMIT;
    let Some(row) = rows.iter().find(|r| r.error.as_ref().is_some_and(unstable)) else {
        return Ok(rows);
    };
    let message = format!(
        "{}: an open transaction has a pending offset (UNSTABLE_OFFSET_COMMIT); retry when it ends",
        row.tp()
    );
    Err(Error::new(Code::TIMED_OUT, message))
}

/// librdkafka uses one code for a missing partition and a missing topic.
fn unknown(e: Error) -> Error {
    if e.code == Code::UNKNOWN_TOPIC_OR_PART {
        Error::new(Code::UNKNOWN_PARTITION, e.message())
    } else {
        e
    }
}
