//! Compares the logs that `local::held` keeps from leading with their archives, and downloads what
//! they lack.
//!
//! A replica is held after a start or an unclean election, until its manifest is loaded or the
//! bucket has failed or been silent for 3 seconds. A failover within the ISR holds nothing. A
//! leader that later finds its log short is held again.

use super::Tier;
use super::settings::TopicSettings;
use crate::partition::Partition;
use crate::partition::replica_state::{LeaderState, set_high_watermark};
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::PartitionLog;
use wellhead_net::task::Task;
use wellhead_state::replica::Replica;
use wellhead_tier::restore::CatchUp;
use wellhead_tier::{Archive, Manifest};

/// A bucket that has delivered nothing for this long is not waited for.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long a single node's start, or a claim, waits. Clients retry the remaining partitions.
const WAIT_MAX: Duration = Duration::from_secs(10);
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A log whose archive may exceed the disk downloads only this many chunks' worth of records.
const TAIL_CHUNKS: u64 = 2;

type Key = (TopicId, i32);

#[derive(Default)]
pub(super) struct State {
    /// [`Tier::run_catch_ups`], from [`Tier::open`] until the node's other tasks start.
    pub early_task: Mutex<Option<Task<()>>>,
    /// The next term begins with that manifest.
    pub loaded: Mutex<BTreeMap<Key, LoadedManifest>>,
    /// The partitions that stay held after an error.
    pub failing: Mutex<BTreeSet<Key>>,
    /// Some log has been shorter than its archive.
    pub was_behind: AtomicBool,
}

pub(super) struct LoadedManifest {
    pub archive: TopicId,
    pub leader_epoch: i32,
    pub manifest: Arc<Manifest>,
    /// Set if the last run has saved it, so that it needs no claim.
    pub audited_ms: Option<i64>,
}

impl Tier {
    /// Precedes the opening of any partition. A member holds its replicas as they get their roles.
    pub(super) fn hold_at_start(&self) {
        let (held, image) = (&self.local.held_leaders, self.local.metadata.image());
        held.enable();
        for (topic, archive) in image.archives().filter(|_| !self.membership.is_member()) {
            (0..archive.partitions).for_each(|index| held.insert((topic, index)));
        }
    }

    /// Suspends a leader whose log has turned out to be short.
    pub(super) fn hold(&self, partition: &Partition) {
        let key = (partition.log.topic_id(), partition.log.partition());
        self.local.blocking.in_place(|| {
            self.local.held_leaders.insert(key);
            self.apply_hold(key);
        });
    }

    pub(super) async fn wait_for_catch_ups(&self) {
        let held = &self.local.held_leaders;
        let emptied = held.emptied.notified();
        if !held.all().is_empty() {
            let _ = timeout(WAIT_MAX, emptied).await;
        }
    }

    pub(super) async fn run_catch_ups(self: Arc<Self>) {
        let (mut running, mut started) = (FuturesUnordered::new(), BTreeSet::new());
        let held = &self.local.held_leaders;
        loop {
            tokio::select! {
                biased;
                Some(key) = running.next() => {
                    started.remove(&key);
                    if held.contains(key) {
                        held.added.notify_one();
                    } else if started.is_empty() && held.all().is_empty() {
                        held.emptied.notify_waiters();
                    }
                }
                () = held.added.notified() => {
                    let new = held.all().into_iter().filter(|key| started.insert(*key));
                    running.extend(new.map(|key| self.catch_up(key)));
                }
            }
        }
    }

    /// An outage of the bucket keeps a partition unavailable only if it is likely to lack records.
    async fn catch_up(&self, key: Key) -> Key {
        let (mut backoff, mut lacks_records) = (BACKOFF_MIN, false);
        let compared_in = loop {
            let Some((partition, epoch)) = self.designated_leader(key) else { break None };
            let result = self.try_catch_up(&partition, epoch, &mut lacks_records).await;
            let Some(error) = result.err().filter(|_| lacks_records) else { break Some(epoch) };
            if self.catch_ups.failing.lock().insert(key) {
                tracing::error!(
                    "{}-{} is unavailable until it has its records from the bucket: {}. To serve \
                     it without them, set remote.log.copy.disable=true on the topic, or start the \
                     node with wellhead.tier.read.only=true",
                    partition.log.topic(),
                    key.1,
                    error.message()
                );
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        };

        self.catch_ups.failing.lock().remove(&key);
        self.terms.lock().remove(&key).inspect(|term| term.end());
        self.local.held_leaders.remove(key, compared_in);
        self.local.blocking.in_place(|| self.apply_hold(key));
        self.has_work.notify_one();
        key
    }

    /// The replica and the leader epoch, if the metadata makes this node the leader.
    fn designated_leader(&self, (topic, index): Key) -> Option<(Arc<Partition>, i32)> {
        let epoch = {
            let image = self.local.metadata.image();
            let state = image.topic_by_id(topic)?.partitions.get(index as usize)?;
            (state.leader == self.local.node_id()).then_some(state.leader_epoch)?
        };
        Some((self.local.partition_by_id(topic, index).ok()?, epoch))
    }

    async fn try_catch_up(
        &self,
        partition: &Arc<Partition>,
        epoch: i32,
        lacks_records: &mut bool,
    ) -> Result<()> {
        let log = &partition.log;
        // A node that was read-only from its start shows the state in which it was copied.
        let is_wanted = |s: &TopicSettings| {
            s.has_manifest && !s.is_copy_disabled && (!s.is_read_only || self.fence.is_demoted())
        };
        let Some(settings) = self.settings(partition).filter(is_wanted) else { return Ok(()) };
        // This is how a replaced disk looks.
        *lacks_records |=
            settings.writer.unclean_epoch >= 0 && log.load().is_ok() && !log.has_segments();
        // Its first write would take an archived offset, and the archive's tail would be lost.
        *lacks_records |= self.replaces_longer_log(log, &settings);

        let archive = Archive::unobserved(&self.store, settings.archive.id, log.partition());
        let saved = self.take_saved(settings.archive.id, log).await;
        let (manifest, audited_ms) = match saved.filter(|(saved, _)| saved.leader_epoch == epoch) {
            Some((manifest, audited_ms)) => (manifest, Some(audited_ms)),
            None => (self.unless_silent(archive.load()).await?, None),
        };
        let loaded = LoadedManifest {
            archive: settings.archive.id,
            leader_epoch: epoch,
            manifest: manifest.clone(),
            audited_ms,
        };
        self.catch_ups.loaded.lock().insert((log.topic_id(), log.partition()), loaded);
        // Epochs must not fall within a log. The term reports this one.
        if manifest.epoch_of(manifest.end - 1) > epoch || audited_ms.is_some() {
            return Ok(());
        }
        *lacks_records |= log.ends_below(manifest.end);
        let Some(plan) = CatchUp::plan(&archive, &manifest, log).await? else { return Ok(()) };
        *lacks_records = true;
        self.catch_ups.was_behind.store(true, Relaxed);

        let (topic, index, missing) = (log.topic(), log.partition(), plan.missing());
        // The copy may have been started to save exactly those records.
        if plan.discards_records() && !self.confirm_fence().await? {
            tracing::warn!(
                "{topic}-{index} ends at offset {}, before its archive starts. It keeps its \
                 records, and continues from the archive only after `wellhead cluster claim`",
                missing.start
            );
            return Ok(());
        }
        let restarts = plan.discards_records() || log.log_start_offset() == missing.start;
        let is_partial = !settings.archive.keeps_local
            && (restarts || settings.has_local_retention() && plan.is_redundant());
        let tail_bytes = TAIL_CHUNKS * settings.writer.chunk_bytes;
        plan.run(epoch, if is_partial { tail_bytes } else { u64::MAX }).await?;

        commit_up_to(partition, epoch, missing.end);
        if restarts {
            let (log, start) = (log.clone(), manifest.start);
            let raise = move || Ok(PartitionLog::raise_starts(&[(&log, start)]).remove(0)?);
            self.store.blocking(raise).await?;
        }
        tracing::warn!(
            "{topic}-{index} ended at offset {}, and continues at its archive's end, {}",
            missing.start,
            missing.end
        );
        Ok(())
    }

    /// Whether an unclean election has just chosen this log, although another may be longer.
    fn replaces_longer_log(&self, log: &PartitionLog, settings: &TopicSettings) -> bool {
        let image = self.local.metadata.image();
        let Some(state) = image.partition(log.topic(), log.partition()) else { return false };
        let is_down = |id: &i32| image.node(*id).is_none_or(|node| node.fenced);
        // After a power failure of all nodes, the election has compared all logs.
        let has_compared_all =
            !settings.writer.allows_unclean && !state.replicas.iter().any(is_down);
        state.recovering && state.replicas.len() > 1 && !has_compared_all
    }

    /// It keeps waiting while the manifests of other partitions arrive.
    pub(super) async fn unless_silent<T>(
        &self,
        load: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let (mut load, metrics) = (std::pin::pin!(load), &self.store.metrics);
        loop {
            let before = metrics.responses.get();
            if let Ok(result) = timeout(SILENCE_MAX, &mut load).await {
                return result;
            }
            if metrics.responses.get() == before {
                let reason = format!("no response within {} s", SILENCE_MAX.as_secs());
                return Err(Error::new(Code::KAFKA_STORAGE_ERROR, reason));
            }
        }
    }

    /// Makes the replica lead, or stop leading. Blocks on the disk.
    fn apply_hold(&self, key @ (topic, index): Key) {
        let assigning = self.local.assigning.lock();
        if self.membership.cluster().is_some() {
            drop(assigning);
            return self.membership.open_replica(topic, index);
        }
        let Ok(partition) = self.local.partition_by_id(topic, index) else { return };
        let leads = !self.local.held_leaders.contains(key);
        let state = LeaderState::new(partition.leader_epoch(), leads, leads);
        partition.replica_state.set_leader_state(state);
        partition.replica_state.wake();
        // The coordinators load their partitions when they start.
        if self.catch_ups.early_task.lock().is_none() {
            self.membership.leadership_changed(partition.log.topic(), index, leads);
        }
    }
}

/// Archived records were committed, whatever the ISR is now. A single node's log needs no help.
fn commit_up_to(partition: &Partition, epoch: i32, end: i64) {
    let shared = &partition.replica_state;
    if let Replica::Idle { watermark } = &mut shared.state.lock().replica
        && shared.replicated.load(Relaxed)
        && partition.leader_epoch() == epoch
    {
        *watermark = end;
        set_high_watermark(&partition.log, end);
    }
}
