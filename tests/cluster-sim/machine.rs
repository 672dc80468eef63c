//! A simulated machine: a disk, two clocks and at most one node process. Each incarnation has a
//! single-threaded runtime whose clock is paused between steps. Identity checks, startup and
//! shutdown follow the same order as in `wellhead serve`.

use crate::net::{Dialing, PORT, Wire, host};
use crate::plan::Plan;
use crate::seeds::lock;
use crate::transactions::Host;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use wellhead_base::env::{Clock, OpenMode, Rng};
use wellhead_broker::cluster::AdvertisedEndpoint;
use wellhead_broker::config::Config;
use wellhead_broker::node::NodeService;
use wellhead_broker::{Blocking, Env, Node, TierEnv};
use wellhead_log::sim::SimDisk;
use wellhead_log::{CommitMode, preflight};
use wellhead_net::in_process::{self, ClientEnd};
use wellhead_net::task::Task;
use wellhead_net::{Address, Server, ServerOptions};

pub const DATA: &str = "/data";
/// At the beginning of every run.
pub const WALL_MS: i64 = 1_700_000_000_000;
/// The time allowed for in-flight requests during a graceful shutdown.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct SimClock {
    mono_ms: AtomicI64,
    /// The wall clock skew.
    skew_ms: AtomicI64,
}
impl Clock for SimClock {
    fn wall_ms(&self) -> i64 {
        WALL_MS + self.mono_ms() + self.skew_ms.load(Ordering::Relaxed)
    }
    fn mono_ms(&self) -> i64 {
        self.mono_ms.load(Ordering::Relaxed)
    }
}

/// State shared between an incarnation's tasks and the simulation.
#[derive(Default)]
struct Shared {
    /// The disk does not sync.
    stuck: AtomicBool,
    /// The results of startup and graceful shutdown.
    started: Mutex<Option<Result<Vec<Task<()>>, String>>>,
    ended: Mutex<Option<Result<(), String>>>,
}

struct Incarnation {
    node: Arc<Node>,
    name: String,
    server: Arc<Server>,
    shared: Arc<Shared>,
    up: bool,
    stopping: bool,
    /// Declared last for drop order: tasks go before the resources that they use.
    runtime: Runtime,
}

pub struct Machine {
    pub slot: usize,
    pub disk: SimDisk,
    clock: Arc<SimClock>,
    incarnation: Option<Incarnation>,
    /// It stays down until then.
    pub down_until: i64,
    /// It is down for want of power.
    pub dark: bool,
    /// The process does not run until then, and owes so many milliseconds.
    pub paused_until: i64,
    owed_ms: i64,
    pub stuck_until: i64,
    pub tier: Option<TierEnv>,
}

impl Machine {
    pub fn new(slot: usize) -> Self {
        let clock = Arc::new(SimClock::default());
        clock.mono_ms.store(1_000_000, Ordering::Relaxed);
        let disk = SimDisk::new();
        Self {
            slot,
            disk,
            clock,
            incarnation: None,
            down_until: 0,
            dark: false,
            paused_until: 0,
            owed_ms: 0,
            stuck_until: 0,
            tier: None,
        }
    }

    /// Notes the cluster's secret on the disk, as `--join` with a token does it.
    pub fn trust(&self) -> Result<(), String> {
        let disk = self.disk.disk();
        let write = || {
            disk.create_dir_all(Path::new(DATA))?;
            let file = disk.open(&Path::new(DATA).join("cluster.secret"), OpenMode::Create)?;
            file.write_all_at("5e".repeat(32).as_bytes(), 0)?;
            file.sync_data()?;
            disk.sync_dir(Path::new(DATA))?;
            disk.sync_dir(Path::new("/"))
        };
        write().map_err(|e: std::io::Error| format!("the secret: {e}"))
    }

    /// Starts the process, which is ready some steps later. A node without an identity joins
    /// `cluster`.
    pub fn start(
        &mut self,
        seed: u64,
        life: u64,
        cluster: Option<&str>,
        plan: &Plan,
        dialings: &Arc<Mutex<Vec<Dialing>>>,
        rng: &mut Rng,
    ) -> Result<(), String> {
        let text = |e: &dyn std::fmt::Display| e.to_string();
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(|e| text(&e))?;
        let context = runtime.enter();

        let id = (self.slot + 1).to_string();
        let own = [
            ("node.id".to_owned(), id),
            ("listeners".to_owned(), format!("{}:{PORT}", host(self.slot))),
        ];
        let mut config =
            Config::read(plan.properties.iter().cloned().chain(own)).map_err(|e| text(&e))?;
        if let Some(cluster) = cluster {
            let others = (0..plan.nodes).filter(|o| *o != self.slot);
            config.seeds = others.map(|o| Address::Tcp { host: host(o), port: PORT }).collect();
            let known = preflight::meta_properties(&*self.disk.disk(), Path::new(DATA))
                .map_err(|e| text(&e))?;
            if !known.contains_key("cluster.id") {
                config.joining_cluster_id = Some(cluster.to_owned());
            }
        }

        let env = Env {
            process: None,
            disk: self.disk.disk(),
            clock: self.clock.clone(),
            rng: Rng::seeded(rng.next_u64()),
            runtime: runtime.handle().clone(),
            blocking: Blocking::Inline,
            commit: CommitMode::Manual,
            open_files: 256,
            dial: Arc::new(Wire { me: self.slot, dialings: dialings.clone() }),
            tier: self.tier.clone(),
        };
        let node = Node::open(Path::new(DATA), config, env).map_err(|e| text(&e))?;

        let server = Arc::new(Server::new(
            Arc::new(NodeService(node.clone())),
            ServerOptions::default(),
            runtime.handle().clone(),
        ));
        // The process may run several seeds at once.
        let name = format!("sim-{seed}-{:?}-{life}", std::thread::current().id());
        server.listen_in_process(in_process::listen(&name).map_err(|e| text(&e))?);

        let shared = Arc::new(Shared::default());
        runtime.spawn(commits(
            node.clone(),
            shared.clone(),
            Rng::seeded(rng.next_u64()),
            plan.sync_ms,
        ));

        // A single node takes a new home for a copy of its data directory, and stops its uploads.
        let home = if self.tier.is_some() { DATA.to_owned() } else { name.clone() };
        let (starting, progress) = (node.clone(), shared.clone());
        let spot = AdvertisedEndpoint {
            listener: "PLAINTEXT".into(),
            host: Some(host(self.slot)),
            port: PORT,
            protocol: 0,
        };
        runtime.spawn(async move {
            let listening = starting.listens(&home, vec![spot]).await;
            *lock(&progress.started) =
                Some(listening.map(|()| starting.start()).map_err(|e| e.to_string()));
        });

        drop(context);
        self.incarnation =
            Some(Incarnation { node, name, server, shared, up: false, stopping: false, runtime });
        Ok(())
    }

    /// Kills the process. A power loss also discards unsynced data.
    pub fn end(&mut self, power: Option<u64>) {
        if let Some(Incarnation { node, server, shared, runtime, .. }) = self.incarnation.take() {
            // Nothing of what it was doing may reach the disk any more.
            self.disk.power_off_at(self.disk.changes());
            drop(node.dirs.commit_now());
            let context = runtime.enter();
            drop((server, shared));
            drop(context);
            runtime.shutdown_background();
            drop(node);
        }
        match power {
            Some(seed) => self.disk.power_cut(seed),
            None => self.disk.kill(),
        }
        self.dark = power.is_some();
        (self.paused_until, self.owed_ms, self.stuck_until) = (0, 0, 0);
    }

    /// Begins a graceful shutdown; [`Self::ended`] reports its completion.
    pub fn stop(&mut self) {
        let Some(life) = self.incarnation.as_mut().filter(|l| l.up && !l.stopping) else { return };
        life.stopping = true;
        let (node, server, shared) = (life.node.clone(), life.server.clone(), life.shared.clone());
        life.runtime.spawn(async move {
            let tasks = lock(&shared.started).take().and_then(Result::ok).unwrap_or_default();
            node.hand_over().await;
            node.begin_stop();
            server.stop(CLOSE_GRACE).await;
            let closed = node.close(&tasks).await;
            *lock(&shared.ended) = Some(closed.map_err(|e| e.to_string()));
        });
    }
    pub fn ended(&self) -> Option<Result<(), String>> {
        self.incarnation.as_ref().and_then(|l| lock(&l.shared.ended).take())
    }

    /// Advances time by `ms` and runs due tasks. Returns any startup error.
    pub fn step(&mut self, ms: i64, now_ms: i64) -> Result<(), String> {
        self.clock.mono_ms.fetch_add(ms, Ordering::Relaxed);
        let Some(life) = &mut self.incarnation else { return Ok(()) };
        self.owed_ms += ms;
        if now_ms < self.paused_until {
            return Ok(());
        }
        life.shared.stuck.store(now_ms < self.stuck_until, Ordering::Relaxed);
        // After a pause all that was due is due at once.
        let jump = Duration::from_millis((self.owed_ms - ms) as u64);
        life.runtime.block_on(async {
            if !jump.is_zero() {
                tokio::time::advance(jump).await;
            }
            tokio::time::sleep(Duration::from_millis(ms as u64)).await;
        });
        self.owed_ms = 0;
        if !life.up
            && let Some(started) = &*lock(&life.shared.started)
        {
            started.as_ref().map_err(Clone::clone)?;
            life.up = true;
        }
        Ok(())
    }

    /// The wall clock jumps: it is off by so much from now on.
    pub fn jump(&self, by_ms: i64) {
        self.clock.skew_ms.store(by_ms, Ordering::Relaxed);
    }

    /// The wall clock moves ahead by so much.
    pub fn leap(&self, ms: i64) {
        self.clock.skew_ms.fetch_add(ms, Ordering::Relaxed);
    }
    pub fn wall_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    /// Runs a task in the node's process.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(life) = &self.incarnation {
            life.runtime.spawn(task);
        }
    }

    /// The node, once it is up.
    pub fn node(&self) -> Option<&Arc<Node>> {
        self.incarnation.as_ref().filter(|l| l.up).map(|l| &l.node)
    }
    /// The node of a process that runs, whether it is up or not.
    pub fn any_node(&self) -> Option<&Arc<Node>> {
        self.incarnation.as_ref().map(|l| &l.node)
    }
    pub fn host(&self, damaged: bool) -> Option<Host<'_>> {
        let life = self.incarnation.as_ref().filter(|l| l.up)?;
        Some(Host { node: &life.node, disk: &self.disk, listener: &life.name, damaged })
    }
    pub fn alive(&self) -> bool {
        self.incarnation.is_some()
    }
    pub fn runs(&self, now_ms: i64) -> bool {
        self.incarnation.as_ref().is_some_and(|l| l.up && !l.stopping)
            && now_ms >= self.paused_until
    }
    /// Connects to the node. Returns `None` if it is not listening.
    pub fn connect(&self) -> Option<ClientEnd> {
        self.incarnation.as_ref().and_then(|l| in_process::connect(&l.name).ok())
    }
}

/// The commit thread's work, in the time that the disk takes.
async fn commits(node: Arc<Node>, shared: Arc<Shared>, mut rng: Rng, sync_ms: u64) {
    loop {
        tokio::time::sleep(Duration::from_millis(1 + rng.below(sync_ms))).await;
        if shared.stuck.load(Ordering::Relaxed) {
            continue;
        }
        let checkpointed = if rng.below(200) == 0 { node.dirs.checkpoint() } else { Ok(()) };
        if node.dirs.commit_now().is_err() || checkpointed.is_err() {
            return;
        }
    }
}
