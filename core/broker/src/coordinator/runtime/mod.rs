//! The groups that this node has: `state`'s group machines over those partitions of the offsets
//! topic that it leads, a [`shard`] for each.
//!
//! Owns: loading a partition, the order of decisions and appends, the requests that wait, the
//! timers. Does not own: which partition a group lives in and the making of the topic
//! (`coordinator`), the protocol (`state::group`), the log (`log`).
//!
//! Operations run in the order they arrive: at once when the shard is loaded, else as soon as it
//! is. Whatever an operation wants in the log is appended under the shard's lock, so the log has
//! the order of the decisions; its answers go out when the high watermark has passed it. One task,
//! the driver, completes appends, lets timers fire and drops expired offsets.
//!
//! In a cluster a group is where its partition's leader is. A shard lasts as long as this node
//! leads in one epoch: an election begins a new one, which reads the log anew, and its end closes
//! it ([`Shards::led`], [`Shards::left`]).
//!
//! Invariants: no answer that depends on a record is given before the record is durable; nothing is
//! appended after `close`; a partition's earlier shard is closed before its next one reads the log.

mod list;
mod loader;
mod shard;

#[cfg(test)]
mod tests;

pub use shard::CoordinatorResult;
pub(crate) use shard::{EMBEDDED_HOST, Op};

use crate::local::LocalNode;
use crate::task::waiters::Wait;
use parking_lot::Mutex;
use shard::{Shard, Shared};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use wellhead_base::Code;
use wellhead_record::Codec;
use wellhead_state::group::{GroupConfig, GroupMetadataManager, Now};
use wellhead_state::image::OFFSETS_TOPIC;

/// Threads that load partitions when the node starts.
const LOAD_THREADS: usize = 4;
/// How long `close` waits for appends that are under way.
const STOP_WAIT: Duration = Duration::from_secs(5);
/// The driver looks at least this often, so that a shard that is stuck in loading is noticed.
const DRIVE_AT_LEAST_MS: i64 = 60_000;

/// See the module.
pub(crate) struct Shards {
    local: Weak<LocalNode>,
    config: OnceLock<Config>,
    /// By partition; made when first needed. Lock order: this one before a shard's.
    shards: Mutex<BTreeMap<i32, Arc<Shard>>>,
    shared: Shared,
    stopping: AtomicBool,
    /// By partition. Taken after `shards`.
    handovers: Mutex<BTreeMap<i32, list::Handover>>,
    /// Turns that the driver took, for a test that it sleeps between them.
    #[cfg(test)]
    pub turns: std::sync::atomic::AtomicU64,
}

struct Config {
    group: GroupConfig,
    expiry_interval_ms: i64,
    load_bytes: usize,
    commit_timeout: Duration,
}

impl Shards {
    pub fn new(local: Weak<LocalNode>) -> Shards {
        Shards {
            local,
            config: OnceLock::new(),
            shards: Mutex::default(),
            shared: Shared::new(),
            handovers: Mutex::default(),
            stopping: AtomicBool::new(false),
            #[cfg(test)]
            turns: 0.into(),
        }
    }

    pub fn count(&self) -> usize {
        self.shards.lock().len()
    }

    /// No client that shared a process with an earlier broker of this directory is alive.
    pub fn outlives_its_clients(&self) {
        self.shared.outlived.store(true, Ordering::Release);
    }

    /// Starts the driver. A node that is no `member` loads what is on disk, in the background.
    pub fn start(self: &Arc<Self>, local: &LocalNode, member: bool) {
        self.config(local);
        local.runtime.spawn(drive(Arc::downgrade(self), local.clock.mono_ms()));
        if member {
            // What this node leads it is told when it takes part again; the image may be of before.
            // The groups are of many processes.
            self.shared.outlived.store(false, Ordering::Release);
            return;
        }
        // All of them are there before the first request, so that a list of groups waits for every
        // one. A shard whose folder is missing fails to load, and so does a list of groups.
        let mut stored = local.dirs.partitions_on_disk();
        stored.extend(local.dirs.partitions_missing(&local.metadata.image()));
        let shards: Vec<_> = stored
            .into_iter()
            .filter(|(t, _)| t == OFFSETS_TOPIC)
            .filter_map(|(_, p)| self.shard(local, p).ok())
            .filter(|s| s.begin_load(&self.shared))
            .collect();
        for some in shards.chunks(shards.len().div_ceil(LOAD_THREADS).max(1)) {
            let (shards, some, bytes) =
                (self.clone(), some.to_vec(), self.config(local).load_bytes);
            local.spawn_blocking(move || {
                some.iter().for_each(|shard| shard.load(&shards.shared, bytes));
            });
        }
    }

    /// This node leads a partition of the offsets topic from now on, as the partition itself knows
    /// already: its groups are loaded in the background. Does nothing where they are here in this
    /// epoch. Not to be called under the image's lock.
    pub fn led(self: &Arc<Self>, partition: i32) {
        let Some(local) = self.local.upgrade().filter(|_| !self.stopping.load(Ordering::SeqCst))
        else {
            return;
        };
        // The members that its log has may share their process with a broker that lives.
        self.shared.outlived.store(false, Ordering::Release);
        if let Ok(shard) = self.shard(&local, partition) {
            self.load(&local, &shard);
        }
    }

    /// Another node leads a partition of the offsets topic, as the partition itself knows already,
    /// or nobody does: those who wait here are sent there.
    pub fn left(&self, partition: i32) {
        let mut shards = self.shards.lock();
        if let Some(shard) = shards.remove(&partition) {
            self.record_handover(partition, &shard);
            shard.abandon(&self.shared, Code::NOT_COORDINATOR);
            shard.close();
        }
    }

    /// Topics were deleted: their committed offsets go.
    pub fn topics_deleted(&self, names: &[String]) {
        let shards = self.all();
        if names.iter().any(|n| n == OFFSETS_TOPIC) {
            self.shards.lock().clear();
            for shard in shards {
                shard.abandon(&self.shared, Code::NOT_COORDINATOR);
                shard.close();
            }
            return;
        }
        for shard in shards {
            let names = names.to_vec();
            shard.submit(
                &self.shared,
                Box::new(move |r| {
                    if let Ok(ready) = r {
                        let names: Vec<&str> = names.iter().map(String::as_str).collect();
                        ready.with_groups(|groups, _, _, fx| groups.topics_deleted(&names, fx));
                    }
                }),
            );
        }
    }

    /// No shard is begun from now on, and the driver ends once all are closed.
    pub fn set_stopping(&self) {
        self.stopping.store(true, Ordering::SeqCst);
    }
    pub fn stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Answers those who wait for other members.
    pub fn abandon(&self) {
        for shard in self.all() {
            shard.abandon(&self.shared, Code::COORDINATOR_NOT_AVAILABLE);
        }
    }

    /// Waits for the appends that are under way; there are none afterwards.
    pub async fn close(&self) {
        let shards = self.all();
        let deadline = Instant::now() + STOP_WAIT;
        for shard in shards {
            while !shard.is_idle(&self.shared) {
                let mut wait = Wait::new();
                shard.wait_on(&mut wait);
                if shard.is_idle(&self.shared) || !wait.woken(deadline).await {
                    break;
                }
            }
            shard.close();
        }
        self.shared.poke.wake();
    }

    /// Brings an operation to the shard of this partition, which is loaded for it if need be.
    pub fn submit(self: &Arc<Self>, local: &LocalNode, partition: i32, op: Op) {
        match self.shard(local, partition) {
            Ok(shard) => {
                self.load(local, &shard);
                shard.submit(&self.shared, op);
            }
            Err(code) => op(Err(code)),
        }
    }

    /// Brings an operation to every shard there is.
    pub fn submit_each(&self, mut op: impl FnMut() -> Op) {
        for shard in self.all() {
            shard.submit(&self.shared, op());
        }
    }

    /// Runs an operation where there is no offsets topic: it sees no groups.
    pub fn on_nothing(&self, local: &LocalNode, op: Op) {
        shard::on_nothing(&local.clock, &self.config(local).group, op);
    }

    /// `offsets.commit.timeout.ms`
    pub fn commit_timeout(&self) -> Duration {
        self.config.get().map_or(Duration::from_secs(5), |c| c.commit_timeout)
    }

    fn config(&self, local: &LocalNode) -> &Config {
        self.config.get_or_init(|| {
            let c = &local.config;
            let small = |name: &str| c.int(name).clamp(0, i64::from(i32::MAX)) as i32;
            Config {
                group: GroupConfig {
                    session_min_ms: small("group.min.session.timeout.ms"),
                    session_max_ms: small("group.max.session.timeout.ms"),
                    size_max: small("group.max.size") as usize,
                    initial_delay_ms: small("group.initial.rebalance.delay.ms"),
                    gather_ms: small("wellhead.group.gather.ms"),
                    metadata_bytes_max: small("offset.metadata.max.bytes") as usize,
                    retention_ms: c.int("offsets.retention.minutes").saturating_mul(60_000),
                    ..GroupConfig::default()
                },
                expiry_interval_ms: c.int("offsets.retention.check.interval.ms").max(1),
                load_bytes: small("offsets.load.buffer.size").max(1) as usize,
                commit_timeout: Duration::from_millis(
                    c.int("offsets.commit.timeout.ms").max(1) as u64
                ),
            }
        })
    }

    fn all(&self) -> Vec<Arc<Shard>> {
        self.shards.lock().values().cloned().collect()
    }

    /// The shard of a partition that exists and that this node leads.
    fn shard(&self, local: &LocalNode, partition: i32) -> CoordinatorResult<Arc<Shard>> {
        if let Some(s) = self.shards.lock().get(&partition).filter(|s| s.leads()) {
            return Ok(s.clone());
        }
        // Outside of the lock: opening looks at the metadata, whose lock a deletion of topics holds
        // when it comes here.
        let log = local.partition(OFFSETS_TOPIC, partition).map_err(|code| match code {
            Code::NOT_LEADER_OR_FOLLOWER => Code::NOT_COORDINATOR,
            _ => Code::COORDINATOR_NOT_AVAILABLE,
        })?;
        log.check_leader().map_err(|_| Code::NOT_COORDINATOR)?;
        let seed = local.rng.lock().next_u64();
        let codec = u8::try_from(local.config.int("offsets.topic.compression.codec"))
            .ok()
            .and_then(Codec::from_bits)
            .unwrap_or_default();
        let new = Arc::new(
            Shard::new(log, local.clock.clone(), self.config(local).group.clone(), seed)
                .compressed(codec),
        );
        let shard = {
            let mut shards = self.shards.lock();
            match shards.get(&partition).filter(|s| s.leads()) {
                Some(made_meanwhile) => made_meanwhile.clone(),
                None => {
                    // Under the lock, so that it appends nothing behind what the new one reads.
                    if let Some(old) = shards.insert(partition, new.clone()) {
                        old.abandon(&self.shared, Code::NOT_COORDINATOR);
                        old.close();
                    }
                    new
                }
            }
        };
        // The driver registers with the new shard's log.
        self.shared.poke.wake();
        Ok(shard)
    }

    /// Has it loaded in the background, unless it is or was.
    fn load(self: &Arc<Self>, local: &LocalNode, shard: &Arc<Shard>) {
        if shard.begin_load(&self.shared) {
            let (shards, shard, bytes) =
                (self.clone(), shard.clone(), self.config(local).load_bytes);
            local.spawn_blocking(move || shard.load(&shards.shared, bytes));
        }
    }
}

/// An operation that is answered at once, with what `f` gives.
pub(crate) fn read_op<T: Send + 'static>(
    sender: oneshot::Sender<CoordinatorResult<T>>,
    f: impl FnOnce(&mut GroupMetadataManager, Now) -> T + Send + 'static,
) -> Op {
    Box::new(move |r| match r {
        Ok(ready) => {
            let mut out = None;
            ready.with_groups(|groups, now, _, _| out = Some(f(groups, now)));
            if let Some(out) = out {
                drop(sender.send(Ok(out)));
            }
        }
        Err(code) => drop(sender.send(Err(code))),
    })
}

/// Completes appends, fires timers and expires offsets until the node is gone or stops.
async fn drive(weak: Weak<Shards>, started_ms: i64) {
    let mut known: Vec<Weak<Shard>> = Vec::new();
    let mut wait = Wait::new();
    let mut expire_at = None;
    let mut first = true;
    loop {
        let deadline = {
            let Some(this) = weak.upgrade() else { return };
            let Some(local) = this.local.upgrade() else { return };
            if std::mem::take(&mut first) {
                wait.on(&this.shared.poke);
            }
            #[cfg(test)]
            this.turns.fetch_add(1, Ordering::Relaxed);
            let interval = this.config(&local).expiry_interval_ms;
            let now = local.clock.mono_ms();
            let expire_at = expire_at.get_or_insert(started_ms + interval);
            this.shared.wake_at.store(i64::MAX, Ordering::SeqCst);
            let shards = this.all();
            if !shards.iter().map(Arc::as_ptr).eq(known.iter().map(Weak::as_ptr)) {
                // Register with every log anew; a wake that comes between is not lost, as
                // everything is looked at below.
                let mut again = Wait::new();
                again.on(&this.shared.poke);
                for s in &shards {
                    s.wait_on(&mut again);
                }
                wait = again;
                known = shards.iter().map(Arc::downgrade).collect();
            }
            let due = *expire_at <= now;
            if due {
                *expire_at = now + interval;
            }
            let next = shards
                .iter()
                .filter_map(|shard| shard.drive(&this.shared, due))
                .min()
                .unwrap_or(i64::MAX);
            if this.stopping.load(Ordering::SeqCst) && shards.iter().all(|s| s.is_closed()) {
                return;
            }
            let at = next.min(*expire_at).min(now + DRIVE_AT_LEAST_MS);
            // A timer that was set since is nearer than this only if it says so, or has already
            // poked.
            let at = at.min(this.shared.wake_at.fetch_min(at, Ordering::SeqCst));
            Instant::now() + Duration::from_millis((at - local.clock.mono_ms()).max(0) as u64)
        };
        wait.woken(deadline).await;
    }
}
