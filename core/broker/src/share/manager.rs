//! The share sessions and loaded share-partitions of a node (Kafka's `SharePartitionManager`).
//!
//! A share-partition is loaded by a fetch or a description, and unloaded after five idle minutes.
//! Its metrics exist, and its pending dead letters are written, only while it is loaded.

use super::leader::{ShareLeader, ShareReport};
use super::session::{ShareSession, ShareSessions};
use super::{dead_letters, driver};
use crate::cluster::Membership;
use crate::coordinator::share::ShareCoordinator;
use crate::partition::Partition;
use crate::tier::Tier;
use futures_core::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::ExcerptCache;
use wellhead_net::task::{Task, TaskSet};
use wellhead_state::share::{SessionEnd, SharePartitionKey, ShareStats, StateRequest, WriteTicket};

const SHARE_PARTITIONS_MAX: usize = 100_000;

pub(crate) struct ShareManager {
    pub coordinator: Arc<ShareCoordinator>,
    pub sessions: ShareSessions,
    pub excerpts: ExcerptCache,
    tier: Arc<Tier>,
    leaders: Mutex<BTreeMap<SharePartitionKey, Arc<ShareLeader>>>,
    /// One per leader.
    drivers: Mutex<TaskSet<()>>,
    fetches: AtomicU64,
}

impl ShareManager {
    pub fn new(membership: &Arc<Membership>, tier: Arc<Tier>) -> Arc<Self> {
        let capacity = membership.local.config.int("group.share.max.share.sessions");
        Arc::new(Self {
            coordinator: ShareCoordinator::new(membership),
            sessions: ShareSessions::new(capacity as usize),
            excerpts: ExcerptCache::default(),
            tier,
            leaders: Mutex::default(),
            drivers: Mutex::default(),
            fetches: AtomicU64::new(0),
        })
    }

    /// Returns the cleanup task, which the caller aborts at shutdown.
    pub fn start(self: &Arc<Self>) -> Task<()> {
        self.coordinator.runtime.start();
        let (local, this) = (&self.coordinator.membership.local, Arc::downgrade(self));
        let interval_ms = local.config.int("share.coordinator.state.topic.prune.interval.ms");
        Task::spawn_on(&local.runtime, async move {
            loop {
                tokio::time::sleep(Duration::from_millis(interval_ms as u64)).await;
                let Some(this) = this.upgrade() else { return };
                this.leaders.lock().retain(|_, leader| leader.is_open());
                while this.drivers.lock().try_join_next().is_some() {}
                this.prune().await;
            }
        })
    }

    /// Shortens the state topic. A pending restore point may end before the new snapshots, so the
    /// records stay until it has them.
    pub async fn prune(&self) {
        let may_delete = |partition: Arc<Partition>| -> BoxFuture<'_, bool> {
            Box::pin(async move { self.tier.wait_for_cut(&partition).await.is_ok() })
        };
        self.coordinator.prune(&may_delete).await;
    }

    pub async fn stop(&self) {
        let mut drivers = std::mem::take(&mut *self.drivers.lock());
        drivers.shutdown().await;
        self.coordinator.runtime.stop().await;
    }

    /// Waiting fetches are served in the order of these ids.
    pub fn next_fetch_id(&self) -> u64 {
        self.fetches.fetch_add(1, Ordering::Relaxed)
    }

    pub fn loaded(&self, key: &SharePartitionKey) -> Option<Arc<ShareLeader>> {
        self.leaders.lock().get(key).filter(|leader| leader.is_open()).cloned()
    }

    pub fn all_loaded(&self) -> Vec<Arc<ShareLeader>> {
        self.leaders.lock().values().filter(|leader| leader.is_open()).cloned().collect()
    }

    pub fn led_partition(&self, key: &SharePartitionKey) -> Result<Arc<Partition>, Code> {
        let partition =
            self.coordinator.membership.local.partition_by_id(key.topic, key.partition)?;
        partition.check_leader()?;
        partition.log.offsets().map_err(|e| e.code())?;
        Ok(partition)
    }

    /// Starts to load the share-partition if necessary. The write confirms that it is current.
    pub fn attach(&self, key: &SharePartitionKey) -> Result<(Arc<ShareLeader>, WriteTicket)> {
        let (partition, local) = (self.led_partition(key)?, &self.coordinator.membership.local);
        let mut leaders = self.leaders.lock();
        if let Some(leader) = leaders.get(key).filter(|leader| leader.is_open()).cloned() {
            drop(leaders);
            let write = leader.request_write(local);
            return Ok((leader, write));
        }
        if leaders.len() >= SHARE_PARTITIONS_MAX {
            let message =
                format!("The broker already leads {SHARE_PARTITIONS_MAX} share-partitions.");
            return Err(Error::new(Code::UNKNOWN_SERVER_ERROR, message));
        }
        let (tier, now_ms) = (self.tier.clone(), local.clock.mono_ms());
        let leader = Arc::new(ShareLeader::new(key.clone(), partition, tier, now_ms));
        leaders.insert(key.clone(), leader.clone());
        let driver = driver::run(self.coordinator.clone(), leader.clone());
        self.drivers.lock().spawn_on(&local.runtime, driver);
        Ok((leader, WriteTicket::FIRST))
    }

    /// Releases the locks of a closed session, also in the partitions that it has forgotten.
    pub fn release(
        &self,
        session: &ShareSession,
        end: SessionEnd,
    ) -> Vec<(Arc<ShareLeader>, WriteTicket)> {
        let of_group =
            session.key((TopicId::ZERO, 0))..=session.key((TopicId([0xff; 16]), i32::MAX));
        let leaders: Vec<_> = self.leaders.lock().range(of_group).map(|(_, l)| l.clone()).collect();
        let local = &self.coordinator.membership.local;
        let release = |leader: Arc<ShareLeader>| {
            let write =
                leader.update(local, |m, _, now| m.release_member(now, &session.member, end))?;
            Some((leader, write))
        };
        leaders.into_iter().filter_map(release).collect()
    }

    pub fn on_disconnect(&self, connection: u64) {
        // A shutdown is no failed delivery.
        if !self.coordinator.membership.local.stopping() {
            for session in self.sessions.close_connection(connection) {
                self.release(&session, SessionEnd::Disconnected);
            }
        }
    }

    /// Describes a partition that this node leads. Only for a queue does this apply the offset
    /// reset.
    pub async fn describe(&self, key: &SharePartitionKey) -> Result<ShareReport> {
        let deadline = Instant::now() + self.coordinator.write_timeout;
        let local = &self.coordinator.membership.local;
        let is_queue = local.metadata.image().is_queue_topic(&key.group, key.topic);
        loop {
            let partition = self.led_partition(key)?;
            if self.loaded(key).is_none() && !is_queue {
                let state =
                    self.coordinator.call(key, &StateRequest::Read { leader_epoch: -1 }).await?;
                if state.start_offset < 0 || state.leader_epoch < 0 {
                    let (start_offset, end) = (state.start_offset, partition.log.high_watermark());
                    let lag = if start_offset < 0 { -1 } else { (end - start_offset).max(0) };
                    let stats = ShareStats { start_offset, lag, ..ShareStats::default() };
                    return Ok(ShareReport { stats, warnings: Vec::new() });
                }
            }
            let (leader, write) = self.attach(key)?;
            if leader.wait_durable(write, deadline).await.is_ok()
                && let Some(mut report) = leader.report(local)
            {
                if is_queue {
                    report.warnings.extend(dead_letters::check_topic(local, &leader));
                }
                return Ok(report);
            }
            if Instant::now() >= deadline {
                return Err(Code::COORDINATOR_NOT_AVAILABLE.into());
            }
        }
    }
}
