//! One node on a faulty machine: its incarnations, connections, disk and virtual time.
//!
//! The seed determines everything. There is one thread, the clock advances only when the simulation
//! sleeps, and this module runs the commit thread's work itself.

mod months;

use crate::clients::Marks;
use crate::oracle::Checked;
use crate::plan::Plan;
use crate::trace::Trace;
use crate::transactions::{Host, Workload};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use wellhead_base::env::{Clock, Rng};
use wellhead_broker::cluster::TcpDialer;
use wellhead_broker::config::Config;
use wellhead_broker::node::NodeService;
use wellhead_broker::{Blocking, Env, Node};
use wellhead_log::CommitMode;
use wellhead_log::sim::{Chaos, SimDisk};
use wellhead_net::task::Task;
use wellhead_net::{Endpoint, Peer, Server, ServerOptions, Service, ServiceReply, in_process};
use wellhead_record::Batches;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};

/// Why a step did not come to its end.
#[derive(Debug)]
pub enum Stop {
    /// The machine is off, or the process is to die now.
    Crash,
    /// An invariant is broken.
    Broken(String),
}
pub type Step<T = ()> = Result<T, Stop>;

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Stop::Broken(why)
    }
}
pub fn broken<T>(why: impl Into<String>) -> Step<T> {
    Err(Stop::Broken(why.into()))
}

/// What became of a request.
#[derive(Debug)]
pub enum Outcome {
    Answer(Bytes),
    /// The node closed the connection.
    Closed(String),
}

/// Wall time at the beginning of every run.
const WALL_MS: i64 = 1_700_000_000_000;
/// A request that waits for longer than this in a machine that works is stuck.
const STUCK_MS: i64 = 60_000;
/// Attempts of a node to come up before something is wrong with it.
const STARTS_MAX: usize = 40;

#[derive(Debug)]
struct SimClock {
    life_ms: i64,
    start: tokio::time::Instant,
    offset_ms: Arc<AtomicI64>,
    runtime: tokio::runtime::Handle,
}
impl Clock for SimClock {
    fn wall_ms(&self) -> i64 {
        WALL_MS + self.mono_ms() + self.offset_ms.load(Ordering::Relaxed)
    }
    fn mono_ms(&self) -> i64 {
        // Outside its runtime, this would be the real time.
        let _context = self.runtime.enter();
        self.life_ms + self.start.elapsed().as_millis() as i64
    }
}

type Inbox = Arc<Mutex<VecDeque<(u64, Outcome)>>>;
/// What is asked while a commit waits for the disk.
type RequestsDuringCommit = Arc<Mutex<VecDeque<(u64, usize, Bytes)>>>;

struct Connection {
    peer: Arc<Peer>,
    answers: mpsc::UnboundedSender<(u64, ServiceReply)>,
}

/// One incarnation of the node.
struct Incarnation {
    node: Arc<Node>,
    tasks: Vec<Task<()>>,
    connections: Vec<Connection>,
    clock: Arc<SimClock>,
    /// The server of the transactional clients, and its listener's name.
    server: Option<(Server, String)>,
    // Last, so that it goes after everything that lives on it.
    runtime: Runtime,
}

pub struct World {
    pub disk: SimDisk,
    pub rng: Rng,
    pub plan: Plan,
    pub trace: Trace,
    incarnation: Option<Incarnation>,
    inbox: Inbox,
    requests_during_commit: RequestsDuringCommit,
    in_commit: Arc<AtomicBool>,
    next_tag: u64,
    /// Monotonic time at which the current life began, or the last one ended.
    now_ms: i64,
    /// How far the wall clock has leapt.
    clock_offset_ms: Arc<AtomicI64>,
    /// A fault was injected in this incarnation, so error responses are allowed.
    pub tainted: bool,
    /// A bit of some log has flipped: an end is not clean once that was noticed.
    rotten: bool,
    /// The commit thread is stuck in a slow disk until then.
    slow_until: i64,
    pub starts: u64,
    /// The number of group commits, including empty ones.
    pub commits: u64,
    transactions: Option<Workload>,
    pub transaction_marks: Marks,
}

impl World {
    pub fn new(seed: u64, plan: Plan, trace: Trace) -> Self {
        let disk = SimDisk::new();
        if plan.ignores_case {
            disk.ignore_case();
        }
        if plan.drive_cache {
            disk.set_drive_cache(wellhead_log::sim::DriveCache::Flushable);
        }
        Self {
            disk,
            rng: Rng::seeded(seed),
            transactions: plan.transactions.clone().map(|options| Workload::new(seed, 1, options)),
            transaction_marks: Marks::default(),
            plan,
            trace,
            incarnation: None,
            inbox: Inbox::default(),
            requests_during_commit: RequestsDuringCommit::default(),
            in_commit: Arc::default(),
            next_tag: 1,
            now_ms: 0,
            clock_offset_ms: Arc::default(),
            tainted: false,
            rotten: false,
            slow_until: 0,
            starts: 0,
            commits: 0,
        }
    }

    fn incarnation(&self) -> &Incarnation {
        self.incarnation.as_ref().expect("the node is up")
    }
    pub fn node(&self) -> &Arc<Node> {
        &self.incarnation().node
    }
    pub fn now_ms(&self) -> i64 {
        match &self.incarnation {
            Some(l) => {
                let _context = l.runtime.enter();
                l.clock.mono_ms()
            }
            None => self.now_ms,
        }
    }
    pub fn wall_ms(&self) -> i64 {
        WALL_MS + self.now_ms()
    }
    pub fn chance(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    // ---- lives ----

    /// Opens the directory and starts the node. `Err(Crash)`: the power went while it came up.
    fn start(&mut self) -> Step {
        self.starts += 1;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(|e| Stop::Broken(format!("no runtime: {e}")))?;
        let context = runtime.enter();

        let clock = Arc::new(SimClock {
            life_ms: self.now_ms,
            start: tokio::time::Instant::now(),
            offset_ms: self.clock_offset_ms.clone(),
            runtime: runtime.handle().clone(),
        });
        let env = Env {
            process: None,
            disk: self.disk.disk(),
            clock: clock.clone(),
            rng: Rng::seeded(self.rng.next_u64()),
            runtime: runtime.handle().clone(),
            blocking: Blocking::Inline,
            commit: CommitMode::Manual,
            open_files: 256,
            dial: Arc::new(TcpDialer),
            tier: None,
        };

        let config = Config::read(self.plan.properties.iter().map(|(k, v)| (k, v)))
            .map_err(|e| Stop::Broken(e.to_string()))?;
        let opened = Node::open(Path::new("/data"), config, env);
        let node = match opened {
            Ok(n) if !self.disk.is_off() => n,
            _ if self.disk.is_off() => return Err(Stop::Crash),
            Err(_) if self.disk.chaos_errors() > 0 => return Err(Stop::Crash),
            Err(e) => return broken(format!("the node does not start: {e}")),
            Ok(_) => return Err(Stop::Crash),
        };

        let tasks = node.start();
        let server =
            (self.transactions.is_some() || self.plan.months).then(|| serve(&node, &runtime));
        drop(context);
        self.incarnation =
            Some(Incarnation { node, tasks, connections: Vec::new(), clock, server, runtime });
        for n in 0..self.plan.connections {
            self.connect(n);
        }

        self.tainted = false;
        self.slow_until = 0;
        self.step_transactions()?;
        self.check_on()
    }

    fn connect(&mut self, n: usize) {
        let inbox = self.inbox.clone();
        let name = Endpoint::Embedded("sim".into());
        let peer = Arc::new(Peer::new(self.starts * 100 + n as u64, name.clone(), name, 0));
        let (answers, mut waiting) = mpsc::unbounded_channel::<(u64, ServiceReply)>();
        let life = self.incarnation.as_mut().expect("the node is up");
        // As `net`'s server does it: an answer for later is polled once those before it were sent.
        life.runtime.spawn(async move {
            while let Some((tag, mut answer)) = waiting.recv().await {
                let outcome = loop {
                    match answer {
                        ServiceReply::Now(frame) | ServiceReply::Last(frame, _) => {
                            match frame.into_bytes() {
                                Ok(bytes) => break Some(Outcome::Answer(bytes)),
                                Err(e) => break Some(Outcome::Closed(e.to_string())),
                            }
                        }
                        ServiceReply::Later(later) | ServiceReply::Exclusive(later) => {
                            answer = later.await;
                        }
                        ServiceReply::NoResponse => break None,
                        ServiceReply::Close(why) => break Some(Outcome::Closed(why.into_owned())),
                    }
                };
                if let Some(outcome) = outcome {
                    inbox.lock().expect("one thread").push_back((tag, outcome));
                }
            }
        });
        let connection = Connection { peer, answers };
        if n < life.connections.len() {
            life.connections[n] = connection;
        } else {
            life.connections.push(connection);
        }
    }

    /// Stops the node as a kill or power loss would, without notifying clients.
    fn die(&mut self) {
        self.now_ms = self.now_ms();
        self.requests_during_commit.lock().expect("one thread").clear();
        if let Some(Incarnation { node, tasks, connections, clock, server, runtime }) =
            self.incarnation.take()
        {
            let context = runtime.enter();
            drop((connections, tasks, server));
            drop(context);
            runtime.shutdown_background();
            drop((node, clock));
        }
        self.inbox.lock().expect("one thread").clear();
    }

    /// The machine or the process goes and comes back, if need be several times. Says whether the
    /// power was cut.
    pub fn restart(&mut self) -> Step<bool> {
        let mut cut = false;
        for attempt in 0..STARTS_MAX {
            self.die();
            self.step_transactions()?;
            let mut power =
                if self.plan.kills && self.plan.cuts { self.chance(50) } else { self.plan.cuts };
            if self.disk.chaos_errors() > 0
                && !self.disk.files().iter().any(|f| f.ends_with(".wellhead-sync-failed"))
            {
                // A sync may have failed and the mark that says so too; then the machine has to be
                // restarted.
                power = true;
            }

            if power {
                let seed = self.rng.next_u64();
                self.disk.power_cut(seed);
                cut = true;
            } else {
                self.disk.kill();
            }
            self.trace.line(|| {
                format!(
                    "-- {} with {:x}",
                    if power { "power cut" } else { "kill" },
                    self.disk.digest()
                )
            });

            self.now_ms += 1 + self.rng.below(200) as i64;
            if self.plan.rot && self.chance(40) {
                self.rot();
            }
            if let Some(workload) = &self.transactions {
                workload.damage_indexes(&self.disk);
            }
            if self.plan.short_reads {
                let seed = self.rng.next_u64();
                self.disk.set_chaos(Chaos { short_reads: 200_000, ..Chaos::default() }, seed);
            }
            if self.plan.crash_in_recovery && attempt < 6 && self.chance(50) {
                let n = self.disk.changes() + self.rng.below(40);
                self.disk.power_off_at(n);
            }

            match self.start() {
                Err(Stop::Crash) => {}
                Err(e) => return Err(e),
                Ok(()) => return Ok(cut),
            }
        }
        broken("the node does not come up")
    }

    /// Shuts down gracefully and restarts.
    pub fn restart_cleanly(&mut self) -> Step {
        let life = self.incarnation.take().expect("the node is up");
        self.trace.line(|| "-- clean close".to_owned());
        let node = life.node.clone();
        // Outside its runtime, the node's clock would be the real one.
        life.runtime.block_on(async { node.begin_stop() });
        let mut closing = life.runtime.spawn(async move { node.close(&life.tasks).await });
        let closed = life.runtime.block_on(async {
            loop {
                let wait = tokio::time::sleep(Duration::from_millis(1));
                tokio::select! {
                    biased;
                    done = &mut closing => return done,
                    () = wait => drop(life.node.dirs.commit_now()),
                }
            }
        });

        self.now_ms = {
            let _context = life.runtime.enter();
            life.clock.mono_ms()
        };
        drop((life.connections, life.server));
        life.runtime.shutdown_background();
        drop(life.node);
        self.step_transactions()?;
        self.requests_during_commit.lock().expect("one thread").clear();
        self.inbox.lock().expect("one thread").clear();

        if self.disk.is_off() {
            return Err(Stop::Crash);
        }
        match closed {
            Ok(Ok(())) => {}
            _ if self.tainted || self.rotten || self.disk.chaos_errors() > 0 => {
                return Err(Stop::Crash);
            }
            Ok(Err(e)) => return broken(format!("the node does not close cleanly: {e}")),
            Err(e) => return broken(format!("closing the node: {e}")),
        }

        self.disk.kill();
        self.now_ms += 1;
        self.start()
    }

    /// Flips a bit of what a CRC covers, in a batch of a closed segment of this partition's. False:
    /// it has none.
    pub fn rot_log(&mut self, dir: &str) -> bool {
        // What no CRC covers (as in Kafka) is the beginning of a batch: its offset, its length, its
        // leader epoch.
        const COVERED_FROM: u64 = 16;
        let mut files: Vec<PathBuf> = self
            .disk
            .files()
            .into_iter()
            .filter(|p| {
                p.extension().is_some_and(|e| e == "log")
                    && p.parent().is_some_and(|d| d.ends_with(dir))
            })
            .collect();
        files.sort();
        files.pop();
        if files.is_empty() {
            return false;
        }
        let path = &files[self.rng.below(files.len() as u64) as usize];
        let bytes = self.disk.content(path).unwrap_or_default();
        let mut spans = Vec::new();
        let mut at = 0;
        for b in Batches::new(&bytes).map_while(Result::ok) {
            spans.push((at, b.len() as u64));
            at += b.len() as u64;
        }
        if spans.is_empty() {
            return false;
        }
        let (begin, len) = spans[self.rng.below(spans.len() as u64) as usize];
        let at = begin + COVERED_FROM + self.rng.below(len - COVERED_FROM);
        let bit = self.rng.below(8);
        self.trace.line(|| format!("-- bit {bit} of byte {at} of {} flips", path.display()));
        self.disk.damage(path, |b| b[at as usize] ^= 1 << bit);
        self.rotten = true;
        true
    }

    /// Corrupts derived files, which the node must rebuild.
    fn rot(&mut self) {
        let derived = |p: &PathBuf| {
            let name = p.file_name().and_then(|n| n.to_str()).unwrap_or_default();
            [".index", ".timeindex"].iter().any(|s| name.ends_with(s))
                || name == "leader-epoch-checkpoint"
        };
        let files: Vec<PathBuf> = self.disk.files().into_iter().filter(derived).collect();
        for path in files {
            if !self.chance(25) {
                continue;
            }
            let (how, a, b) = (self.rng.below(4), self.rng.next_u64(), self.rng.next_u64());
            self.trace.line(|| format!("-- rot {how} of {}", path.display()));
            self.disk.damage(&path, |bytes| match how {
                0 => bytes.clear(),
                1 => bytes.truncate((a % (bytes.len() as u64 + 1)) as usize),
                2 => bytes.extend_from_slice(&a.to_be_bytes()[..=(b % 8) as usize]),
                _ if bytes.is_empty() => {}
                _ => {
                    let at = (a % bytes.len() as u64) as usize;
                    bytes[at] ^= 1 << (b % 8);
                }
            });
        }
    }

    /// The power is on.
    pub fn check_on(&mut self) -> Step {
        if self.disk.chaos_errors() > 0 {
            self.tainted = true;
        }
        if self.disk.is_off() { Err(Stop::Crash) } else { Ok(()) }
    }
    /// No append is taken any more: a failed disk.
    pub fn is_offline(&self) -> bool {
        self.incarnation().node.dirs.offline().is_some()
    }

    // ---- requests ----

    /// Sends a request; its answer comes by `answers` under the tag.
    pub fn send<R: Request>(&mut self, connection: usize, version: i16, request: &R) -> Step<u64> {
        let tag = self.next_tag;
        self.next_tag += 1;
        let frame = encode_request(request, version, tag as i32, Some("sim"))
            .map_err(|e| Stop::Broken(format!("a request: {e}")))?;
        let behind = self
            .requests_during_commit
            .lock()
            .expect("one thread")
            .iter()
            .any(|m| m.1 == connection);
        if behind || (self.plan.meanwhile && self.chance(30)) {
            // It comes while a commit waits for the disk, or a moment later.
            self.requests_during_commit
                .lock()
                .expect("one thread")
                .push_back((tag, connection, frame));
            return Ok(tag);
        }
        let life = self.incarnation();
        let _context = life.runtime.enter();
        arrive(&life.node, &life.connections[connection], tag, &frame);
        self.check_on()?;
        Ok(tag)
    }

    /// Lets time pass: tasks run, timers fire, and unless the disk is slow what was appended
    /// becomes durable.
    pub fn tick(&mut self, ms: u64) -> Step {
        let life = self.incarnation();
        life.runtime.block_on(async { tokio::time::sleep(Duration::from_millis(ms)).await });
        if self.disk.is_off() {
            return Err(Stop::Crash);
        }
        self.step_transactions()?;
        if self.now_ms() >= self.slow_until {
            self.commit();
            self.step_transactions()?;
        }
        // What came for the disk's sake and found none.
        let late: Vec<_> =
            self.requests_during_commit.lock().expect("one thread").drain(..).collect();
        let life = self.incarnation();
        {
            let _context = life.runtime.enter();
            for (tag, connection, frame) in late {
                arrive(&life.node, &life.connections[connection], tag, &frame);
            }
        }
        life.runtime.block_on(async { tokio::time::sleep(Duration::from_millis(1)).await });
        self.step_transactions()?;
        self.check_on()
    }

    fn step_transactions(&mut self) -> Step {
        let Some(mut workload) = self.transactions.take() else { return Ok(()) };
        let _context = self.incarnation.as_ref().map(|life| life.runtime.enter());
        let host = self.incarnation.as_ref().and_then(|life| {
            let listener = &life.server.as_ref()?.1;
            Some(Host { node: &life.node, disk: &self.disk, listener, damaged: false })
        });
        let events = workload.step(self.now_ms(), &[host])?;
        events.lines.into_iter().for_each(|line| self.trace.line(|| line));
        events.marks.into_iter().for_each(|mark| self.transaction_marks.hit(mark));
        self.transactions = Some(workload);
        Ok(())
    }

    /// Lets time pass until the transactional workload has nothing `pending`.
    pub fn wait_for_transactions(&mut self, pending: fn(&Workload) -> Option<String>) -> Step {
        let deadline = self.now_ms() + STUCK_MS;
        while let Some(what) = self.transactions.as_ref().and_then(pending) {
            if self.now_ms() > deadline {
                return broken(format!("T-LIVE still waiting for {what}"));
            }
            self.tick(5)?;
        }
        self.check_on()
    }

    /// Ends the transactional workload, if there is one, and checks its history.
    pub fn finish_transactions(&mut self) -> Step {
        let Some(workload) = &self.transactions else { return Ok(()) };
        workload.drain();
        self.wait_for_transactions(Workload::pending)?;
        Ok(self.transactions.take().map_or(Ok(()), |workload| workload.check())?)
    }

    fn commit(&mut self) {
        self.commits += 1;
        let life = self.incarnation();
        let _context = life.runtime.enter();
        if self.plan.meanwhile {
            let (node, meanwhile, in_commit) =
                (life.node.clone(), self.requests_during_commit.clone(), self.in_commit.clone());
            let senders: Vec<_> =
                life.connections.iter().map(|c| (c.peer.clone(), c.answers.clone())).collect();
            self.disk.set_on_sync(Some(Arc::new(move |_| {
                // Only under the commit itself, which holds no lock while it syncs.
                if in_commit.swap(false, Ordering::SeqCst) {
                    let next = meanwhile.lock().expect("one thread").pop_front();
                    if let Some((tag, connection, frame)) = next {
                        let (peer, answers) = &senders[connection];
                        let answer =
                            NodeService(node.clone()).call(peer, BytesMut::from(&frame[..]));
                        let _ = answers.send((tag, answer));
                    }
                    in_commit.store(true, Ordering::SeqCst);
                }
            })));
            self.in_commit.store(true, Ordering::SeqCst);
        }
        // A failure takes the directory offline, and pending requests get the error.
        let _ = life.node.dirs.commit_now();
        self.in_commit.store(false, Ordering::SeqCst);
        self.disk.set_on_sync(None);
    }

    /// The disk takes this long for the next sync.
    pub fn slow_disk(&mut self, ms: i64) {
        self.slow_until = self.now_ms() + ms;
    }

    /// Requests sent from now on have this tag or a higher one.
    pub fn tag(&self) -> u64 {
        self.next_tag
    }

    /// Returns the responses since the last call, and reopens connections that the node closed.
    pub fn answers(&mut self) -> Vec<(u64, Outcome)> {
        self.inbox.lock().expect("one thread").drain(..).collect()
    }
    pub fn put_back(&mut self, answers: Vec<(u64, Outcome)>) {
        let mut inbox = self.inbox.lock().expect("one thread");
        for a in answers.into_iter().rev() {
            inbox.push_front(a);
        }
    }

    /// Sends a request and waits for its answer while everything else goes on.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> Step<R::Response> {
        let connection = self.plan.connections - 1;
        let tag = self.send(connection, version, request)?;
        let end = self.now_ms() + STUCK_MS;
        loop {
            self.incarnation().runtime.block_on(async { tokio::task::yield_now().await });
            self.check_on()?;
            let mut answers = self.answers();
            let found = answers.iter().position(|a| a.0 == tag).map(|at| answers.remove(at).1);
            self.put_back(answers);
            match found {
                Some(Outcome::Answer(bytes)) => return Ok(decode::<R>(&bytes, version)?),
                Some(Outcome::Closed(_)) if self.tainted || self.disk.chaos_errors() > 0 => {
                    return Err(Stop::Crash);
                }
                Some(Outcome::Closed(why)) => {
                    return broken(format!("the connection was closed: {why}"));
                }
                None => {}
            }
            if self.now_ms() > end {
                return broken("a request is not answered");
            }
            let ms = 1 + self.rng.below(4);
            self.tick(ms)?;
        }
    }
}

pub fn decode<R: Request>(bytes: &Bytes, version: i16) -> Checked<R::Response> {
    decode_response::<R::Response>(bytes, version)
        .map(|r| r.1)
        .map_err(|e| format!("a response cannot be read: {e}"))
}

/// Starts an in-process server under a name that no other seed uses.
fn serve(node: &Arc<Node>, runtime: &Runtime) -> (Server, String) {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let name = format!("sim-{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let service = Arc::new(NodeService(node.clone()));
    let server = Server::new(service, ServerOptions::default(), runtime.handle().clone());
    server.listen_in_process(in_process::listen(&name).expect("the name is unused"));
    (server, name)
}

/// A request reaches the node.
fn arrive(node: &Arc<Node>, connection: &Connection, tag: u64, frame: &Bytes) {
    let answer = NodeService(node.clone()).call(&connection.peer, BytesMut::from(&frame[..]));
    let _ = connection.answers.send((tag, answer));
}
