//! The task that reads for a follower.
//!
//! A follower of one key catches up through the key index. From then on, and for a whole store,
//! each leader gets long polls with `read_committed`. They use a connection of their own, because
//! a broker responds in order, and a pending poll would delay the store's other calls.
//!
//! Any failure restarts the polls of all leaders. Each restart first fetches the batch before each
//! position, to detect a restored log as a version does. A position moves only when its chunk is
//! handed over, so cancelling a poll loses nothing.

use super::follow::Change;
use super::position::FollowPosition;
use super::read::{RecordedEvent, is_erasure};
use super::routing::{Call, KeyIndex, Layout, Leader, Router};
use super::{EventStore, fetch, key_page};
use crate::cluster::RequestClass;
use crate::consumer::RecordSet;
use crate::consumer::records::FetchedBatches;
use crate::offset_requests::{EARLIEST, LATEST};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use wellhead_base::{Code, Error, Result};
use wellhead_record::{StoredBatches, partitioner::crc32};
use wellhead_wire::event_store::{KeyVersion, ReadKeyRequest};

/// Consecutive changes of one partition, each with the position after it.
pub(super) struct Chunk {
    pub changes: VecDeque<(Change, KeyVersion)>,
    /// It also covers the skipped records that follow the last change.
    pub end: KeyVersion,
}

pub(super) struct Tail {
    router: Arc<Router>,
    timeout: Duration,
    key: Option<Bytes>,
    /// The position after the chunks that were sent.
    position: Mutex<FollowPosition>,
    chunks: mpsc::Sender<Chunk>,
    /// It has waited for the application, which must not count toward an outage.
    was_blocked: AtomicBool,
}

/// One partition of a leader's polls.
struct Partition {
    index: i32,
    /// The log is known to have the position's history.
    is_validated: bool,
}

struct Failure {
    error: Error,
    /// The failed leader has responded since the last restart, so this begins a new outage.
    was_working: bool,
}

impl Tail {
    pub fn new(
        store: &EventStore,
        key: Option<Bytes>,
        position: FollowPosition,
        chunks: mpsc::Sender<Chunk>,
    ) -> Self {
        let (router, timeout) = (store.shared.router.clone(), store.timeout);
        let (position, was_blocked) = (Mutex::new(position), AtomicBool::new(false));
        Self { router, timeout, key, position, chunks, was_blocked }
    }

    /// Ends with a permanent error, or when an outage has lasted for the store's timeout.
    pub async fn run(self) -> Result<()> {
        let mut call = self.call()?;
        loop {
            let result = match call.current_layout().await {
                Ok(layout) => self.follow(&layout).await,
                Err(error) => Err(Failure { error, was_working: false }),
            };
            let was_blocked = self.was_blocked.swap(false, Ordering::Relaxed);
            if was_blocked || result.as_ref().err().is_none_or(|failure| failure.was_working) {
                call = self.call()?;
            }
            if let Err(failure) = result {
                call.retry_after(failure.error).await?;
            }
        }
    }

    fn call(&self) -> Result<Call> {
        Call::new(self.router.clone(), "following the store", self.timeout)
    }

    /// Returns when it is time to look for new partitions.
    async fn follow(&self, layout: &Layout) -> Result<(), Failure> {
        let owned = self.position.lock().check_topic(&layout.topic.name, layout.topic.id);
        owned.map_err(|error| Failure { error, was_working: false })?;

        let only = self.key.as_ref().and_then(|key| layout.fixed_partition(key));
        let mut leaders = BTreeMap::<_, Vec<_>>::new();
        for (index, info) in (0..).zip(&layout.topic.partitions) {
            if only.is_none_or(|only| only == index) {
                let partition = Partition { index, is_validated: false };
                leaders.entry(info.leader).or_default().push(partition);
            }
        }
        let mut polls = FuturesUnordered::new();
        for partitions in leaders.into_values() {
            polls.push(async move {
                let mut was_working = false;
                let result = self.follow_leader(layout, partitions, &mut was_working).await;
                result.map_err(|error| Failure { error, was_working })
            });
        }

        let may_grow = !matches!(layout.index, KeyIndex::Partitioned(_));
        let refresh = self.router.cluster.cfg.metadata_refresh.filter(|_| may_grow);
        let ended = tokio::time::timeout(refresh.unwrap_or(Duration::MAX), polls.next()).await;
        ended.ok().flatten().unwrap_or(Ok(()))
    }

    /// Ends only with an error.
    async fn follow_leader(
        &self,
        layout: &Layout,
        mut partitions: Vec<Partition>,
        was_working: &mut bool,
    ) -> Result<()> {
        if let Some(key) = self.key.as_ref().filter(|_| layout.is_indexed()) {
            for partition in &partitions {
                self.catch_up(layout, partition.index, key, was_working).await?;
            }
        }

        let call = self.call()?;
        let shared = call.connect(layout, partitions[0].index, RequestClass::Fetch).await?;
        let leader = call.connect_exclusively(shared).await?;
        loop {
            let call = self.call()?;
            call.reauthenticate_if_due(&leader).await?;
            let offsets: Vec<_> = partitions.iter().map(|p| (p.index, self.offset(p))).collect();
            let results = fetch::fetch(&call, layout, &leader, &offsets).await?;
            for (partition, result) in partitions.iter_mut().zip(results) {
                match result {
                    Some(Ok(fetched)) => self.deliver(layout, partition, fetched).await?,
                    Some(Err(e)) if e.code == Code::OFFSET_OUT_OF_RANGE => {
                        self.locate(layout, &leader, partition).await?;
                    }
                    Some(Err(e)) => return Err(e),
                    None => {}
                }
            }
            *was_working = true;
            // The first partitions can fill a response.
            partitions.rotate_left(1);
        }
    }

    /// Sends the key's events up to the end of the index.
    async fn catch_up(
        &self,
        layout: &Layout,
        partition: i32,
        key: &Bytes,
        was_working: &mut bool,
    ) -> Result<()> {
        loop {
            let after = self.position.lock().get(partition);
            let start_offset = after.map_or(0, |position| position.offset);
            let key = key.clone();
            let query =
                ReadKeyRequest { partition, key, after, start_offset, ..Default::default() };
            let (page, sets) = match key_page::request(&self.call()?, layout, query).await {
                // Only Fetch shows an erasure. It also waits for a transaction without a timeout.
                Err(e) if matches!(e.code, Code::STALE_VERSION | Code::CONCURRENT_TRANSACTIONS) => {
                    return Ok(());
                }
                result => result?,
            };
            if page.version.topic_id != layout.topic.id {
                return Err(Error::code(Code::INCONSISTENT_TOPIC_ID));
            }
            // A page does not have the original batches.
            let changes = self.changes(&sets, &|set, offset| KeyVersion {
                offset,
                leader_epoch: set.leader_epoch,
                batch_crc: 0,
                ..page.version
            });
            if after.is_none() || page.version.offset > start_offset {
                self.send(Chunk { changes, end: page.version }).await?;
            }
            if page.resume_offset.is_none() {
                return Ok(());
            }
            *was_working = true;
        }
    }

    fn offset(&self, partition: &Partition) -> i64 {
        let offset = self.position.lock().get(partition.index).map_or(0, |p| p.offset);
        if partition.is_validated { offset } else { (offset - 1).max(0) }
    }

    /// A position without a preceding batch.
    fn position_at(&self, layout: &Layout, partition: i32, offset: i64) -> KeyVersion {
        let (topic_id, key_crc) = (layout.topic.id, self.key.as_deref().map_or(0, crc32));
        KeyVersion { topic_id, partition, key_crc, offset, leader_epoch: -1, batch_crc: 0 }
    }

    /// Handles a fetch offset that was outside the log.
    async fn locate(&self, layout: &Layout, leader: &Leader, at: &mut Partition) -> Result<()> {
        let call = self.call()?;
        let start = fetch::list_offset(&call, leader, at.index, EARLIEST).await?;
        let end = fetch::list_offset(&call, leader, at.index, LATEST).await?;
        let position = self.position.lock().get(at.index);
        match position {
            None => {
                let end = self.position_at(layout, at.index, start);
                self.send(Chunk { changes: VecDeque::new(), end }).await?;
            }
            Some(position) if position.offset < start => {
                return Err(stale(layout, at.index, "records after it were deleted"));
            }
            Some(position) if position.offset > end => {
                return Err(stale(layout, at.index, "the log has been restored or truncated"));
            }
            Some(position) if position.offset == start && !at.is_validated => {}
            Some(_) => return Err(Error::code(Code::OFFSET_OUT_OF_RANGE)),
        }
        at.is_validated = true;
        Ok(())
    }

    async fn deliver(
        &self,
        layout: &Layout,
        partition: &mut Partition,
        mut fetched: FetchedBatches,
    ) -> Result<()> {
        let known = self.position.lock().get(partition.index);
        let from = known.unwrap_or_else(|| self.position_at(layout, partition.index, 0));
        if fetched.extent().map_err(|corruption| corruption.error)?.is_none() {
            if known.is_none() {
                self.send(Chunk { changes: VecDeque::new(), end: from }).await?;
            }
            return Ok(());
        }

        let mut batch_ends = Vec::new();
        for batch in StoredBatches::new(&fetched.records).map_while(Result::ok) {
            let (offset, leader_epoch) = (batch.last_offset() + 1, batch.leader_epoch());
            let batch_crc = fetch::identifying_crc(&batch);
            let differs = from.batch_crc != 0 && from.batch_crc != batch_crc
                || from.leader_epoch >= 0 && from.leader_epoch != leader_epoch;
            let is_comparable = (batch.base_offset()..offset).contains(&(from.offset - 1));
            if is_comparable && batch_crc != 0 && differs {
                let cause = "the log has been restored or truncated";
                return Err(stale(layout, partition.index, cause));
            }
            batch_ends.push(KeyVersion { offset, leader_epoch, batch_crc, ..from });
        }
        partition.is_validated = true;
        let Some(&last) = batch_ends.last().filter(|last| last.offset > from.offset) else {
            return Ok(());
        };

        fetched.offset = from.offset;
        let mut undecoded = Some(fetched);
        while let Some(decoded) = undecoded.map(FetchedBatches::decode) {
            let changes = self.changes(&decoded.sets, &|_, offset| {
                let batch = batch_ends.get(batch_ends.partition_point(|end| end.offset < offset));
                KeyVersion { offset, ..*batch.unwrap_or(&last) }
            });
            let is_complete = decoded.rest.is_none() && decoded.corruption.is_none();
            let end = if is_complete { Some(last) } else { changes.back().map(|change| change.1) };
            if let Some(end) = end {
                self.send(Chunk { changes, end }).await?;
            }
            if let Some(corruption) = decoded.corruption {
                return Err(corruption.error);
            }
            undecoded = decoded.rest;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// `position` gets the offset after a record.
    fn changes(
        &self,
        sets: &[RecordSet],
        position: &dyn Fn(&RecordSet, i64) -> KeyVersion,
    ) -> VecDeque<(Change, KeyVersion)> {
        let mut changes = VecDeque::new();
        for set in sets {
            for record in set.iter().filter(|r| self.key.is_none() || r.key == self.key.as_deref())
            {
                let change = match record.key.map(Vec::from) {
                    Some(key) if is_erasure(&record) => Change::Erased { key },
                    key => Change::Appended {
                        key,
                        event: RecordedEvent::new(set, &record).into_binary_mode(),
                    },
                };
                changes.push_back((change, position(set, record.offset + 1)));
            }
        }
        changes
    }

    async fn send(&self, chunk: Chunk) -> Result<()> {
        self.was_blocked.fetch_or(self.chunks.capacity() == 0, Ordering::Relaxed);
        let slot = self.chunks.reserve().await.map_err(|_| Error::code(Code::DESTROY))?;
        self.position.lock().set(chunk.end);
        slot.send(chunk);
        Ok(())
    }
}

fn stale(layout: &Layout, partition: i32, cause: &str) -> Error {
    let reason = format!(
        "the position in {} [{partition}] is stale: {cause}. Discard it with what you have \
         derived, and follow from the start",
        layout.topic.name
    );
    Error::new(Code::STALE_VERSION, reason)
}
