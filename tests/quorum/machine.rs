//! A simulated machine: a disk, a clock and at most one voter process. Each incarnation has a
//! single-threaded runtime whose clock is paused between steps.

use crate::history::{Model, Shared, lock, verify};
use crate::net::Wire;
use crate::plan::Plan;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, ManualClock, Rng};
use wellhead_log::sim::SimDisk;
use wellhead_log::{
    AppendInfo, AppendOrigin, CleanupPolicy, CommitMode, LogConfig, LogDir, LogDirOptions,
    PartitionLog,
};
use wellhead_quorum::{Address, Blocking, Member, Quorum, QuorumOptions};
use wellhead_record::{BatchBuilder, BatchRef, BuilderOptions, NO_HEADERS};

pub struct Machine {
    pub slot: usize,
    pub member: Member,
    /// How often it has moved.
    moved: u64,
    pub disk: SimDisk,
    pub clock: Arc<ManualClock>,
    pub incarnation: Option<Incarnation>,
    /// It stays down until then.
    pub down_until: i64,
    /// The process does not run until then, and owes so many milliseconds.
    pub paused_until: i64,
    pub owed_ms: i64,
    pub stuck_until: i64,
    /// Its files have been tampered with, so that a start may find damage.
    pub damaged: bool,
}

pub struct Incarnation {
    pub quorum: Arc<Quorum>,
    pub image: Arc<Model>,
    dir: LogDir,
    pub metadata: Arc<PartitionLog>,
    pub wire: Arc<Wire>,
    /// Held while deciding a proposal.
    pub turn: Arc<tokio::sync::Mutex<()>>,
    /// The disk does not sync.
    pub stuck: Arc<AtomicBool>,
    /// The disk has failed.
    pub failed: Arc<AtomicBool>,
    /// Declared last for drop order: tasks go before the resources that they use.
    pub runtime: Runtime,
}

/// A batch of some records, the first of which has the proposal's number, and where the image was
/// that it was decided on.
pub fn batch(value: u64, decided_at: Option<i64>, records: u64, now_ms: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    let mut bytes = value.to_be_bytes().to_vec();
    bytes.extend(decided_at.into_iter().flat_map(i64::to_be_bytes));
    for _ in 0..records {
        builder.append(now_ms, None, Some(&bytes), NO_HEADERS).expect("it is small");
    }
    builder.finish().expect("it has records")
}

impl Machine {
    pub fn new(slot: usize, rng: &mut Rng) -> Self {
        let mut machine = Self {
            slot,
            member: Member {
                node_id: slot as i32 + 1,
                directory_id: TopicId::ZERO,
                addresses: Vec::new(),
            },
            moved: 0,
            disk: SimDisk::new(),
            clock: Arc::new(ManualClock::at(1_000_000)),
            incarnation: None,
            down_until: 0,
            paused_until: 0,
            owed_ms: 0,
            stuck_until: 0,
            damaged: false,
        };
        machine.wipe(rng);
        machine
    }

    /// A new disk in the same place.
    pub fn wipe(&mut self, rng: &mut Rng) {
        self.disk = SimDisk::new();
        self.member.directory_id = TopicId::from_random(rng.bytes());
        self.move_on();
    }

    /// The next incarnation gets an address that its peers do not know yet.
    pub fn move_on(&mut self) {
        self.moved += 1;
        let host = format!("sim-{}-{}", self.slot, self.moved);
        self.member.addresses =
            vec![Address { listener: "CONTROLLER".into(), host, port: self.slot as u16 }];
    }
    pub fn host(&self) -> &str {
        &self.member.addresses[0].host
    }

    /// Starts the process. `begin`: it makes the quorum.
    pub fn start(
        &mut self,
        life: u64,
        begin: bool,
        plan: &Plan,
        history: &Shared,
        rng: &mut Rng,
    ) -> Result<(), String> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(|e| e.to_string())?;

        let options = LogDirOptions {
            commit: CommitMode::Manual,
            journal_key: rng.next_u64() | 1,
            journal_bytes: 1 << 20,
            replicated: true,
            ..LogDirOptions::default()
        };
        let text = |e: &dyn std::fmt::Display| e.to_string();
        let clock: Arc<dyn Clock> = self.clock.clone();
        let dir = LogDir::open(Path::new("/data"), self.disk.disk(), clock.clone(), options)
            .map_err(|e| text(&e))?;

        let config = LogConfig {
            segment_bytes: 4_000,
            segment_ms: i64::MAX,
            retention_ms: -1,
            cleanup: CleanupPolicy { delete: false, compact: false },
            ..LogConfig::default()
        };
        let open = || {
            dir.partition("__cluster_metadata", 0, TopicId::METADATA, config.clone())
                .map_err(|e| text(&e))
        };

        if let Some(damage) =
            Quorum::check(&self.disk.disk(), &dir, &*open()?, &verify).map_err(|e| text(&e))?
        {
            if !self.damaged {
                return Err(format!("nobody damaged its files, but {damage}"));
            }
            Quorum::quarantine(&self.disk.disk(), &dir, &*open()?, &damage)
                .map_err(|e| text(&e))?;
            lock(history).repairs += 1;
        }

        let metadata = open()?;
        let who = format!("machine {}", self.slot);
        let image = Arc::new(Model {
            who,
            history: history.clone(),
            snapshot_bytes: plan.snapshot_bytes,
            at: Mutex::default(),
        });
        let wire = Arc::new(Wire::new(self.slot, life));
        let o = QuorumOptions {
            me: self.member.clone(),
            disk: self.disk.disk(),
            clock: clock.clone(),
            blocking: Blocking::Inline,
            seed: rng.next_u64(),
            dir: dir.clone(),
            metadata: metadata.clone(),
            image: image.clone(),
            peers: wire.clone(),
            times: plan.times,
        };

        if begin {
            release(&metadata, &image, plan.released_records, clock.wall_ms())?;
            Quorum::begin(&o, None).map_err(|e| text(&e))?;
        }
        let quorum = Arc::new(runtime.block_on(Quorum::open(o)).map_err(|e| text(&e))?);

        let (stuck, failed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
        let committed = dir.clone();
        let (is_stuck, has_failed, mut rng, sync_ms) =
            (stuck.clone(), failed.clone(), Rng::seeded(rng.next_u64()), plan.sync_ms);
        runtime.spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(1 + rng.below(sync_ms))).await;
                if is_stuck.load(Ordering::Relaxed) {
                    continue;
                }
                let checkpointed =
                    if rng.below(200) == 0 { committed.checkpoint() } else { Ok(()) };
                if committed.commit_now().is_err() || checkpointed.is_err() {
                    has_failed.store(true, Ordering::Relaxed);
                    return;
                }
            }
        });

        self.incarnation = Some(Incarnation {
            quorum,
            image,
            dir,
            metadata,
            wire,
            turn: Arc::default(),
            stuck,
            failed,
            runtime,
        });
        Ok(())
    }

    /// Kills the process. A power loss also discards unsynced data.
    pub fn end(&mut self, power: Option<u64>) {
        if let Some(Incarnation { quorum, image, dir, metadata, runtime, .. }) =
            self.incarnation.take()
        {
            // What waits for a sync holds the directory. Nothing of it may reach the disk any more.
            self.disk.power_off_at(self.disk.changes());
            drop(dir.commit_now());
            let context = runtime.enter();
            drop((quorum, image));
            drop(context);
            runtime.shutdown_background();
            drop((metadata, dir));
        }
        match power {
            Some(seed) => self.disk.power_cut(seed),
            None => self.disk.kill(),
        }
        (self.paused_until, self.owed_ms, self.stuck_until) = (0, 0, 0);
    }

    /// Time goes on by `ms`, and the process does what is due.
    pub fn step(&mut self, ms: i64, now_ms: i64) {
        self.clock.advance(ms);
        let Some(life) = &self.incarnation else { return };
        self.owed_ms += ms;
        if now_ms < self.paused_until {
            return;
        }
        life.stuck.store(now_ms < self.stuck_until, Ordering::Relaxed);
        // After a pause all that was due is due at once.
        let jump = Duration::from_millis((self.owed_ms - ms) as u64);
        life.runtime.block_on(async {
            if !jump.is_zero() {
                tokio::time::advance(jump).await;
            }
            tokio::time::sleep(Duration::from_millis(ms as u64)).await;
        });
        self.owed_ms = 0;
    }

    pub fn runs(&self, now_ms: i64) -> bool {
        self.incarnation.is_some() && now_ms >= self.paused_until
    }
    pub fn image_at(&self) -> i64 {
        self.incarnation.as_ref().map_or(-1, |l| lock(&l.image.at).0)
    }
}

/// What the node had before it made a quorum.
fn release(
    metadata: &PartitionLog,
    image: &Model,
    records: u64,
    now_ms: i64,
) -> Result<(), String> {
    use wellhead_quorum::ReplicatedState;
    for n in 0..records {
        let mut bytes = batch((1 << 40) + n, None, 1, now_ms);
        let info = AppendInfo { leader_epoch: 3, origin: AppendOrigin::Coordinator, now_ms };
        metadata.append(&mut bytes, info).map_err(|e| e.to_string())?;
        image.replay(&BatchRef::parse(&bytes).map_err(|e| e.to_string())?)?;
    }
    Ok(())
}
