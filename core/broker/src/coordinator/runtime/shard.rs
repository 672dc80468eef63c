//! One partition of the offsets topic with its groups, for as long as this node leads it in one
//! epoch: its load, the operations on it, its appends under way, its timers.
//!
//! Invariant: what another leader appended is never taken for what was appended here. So whoever
//! looks at the watermark asks afterwards whether this node still leads.

use super::loader;
use crate::partition::Partition;
use crate::task::waiters::{Wait, Waiters};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::sync::oneshot;
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Rng};
use wellhead_log::AppendOrigin;
use wellhead_record::{BatchBuilder, BuilderOptions, Codec, NO_HEADERS};
use wellhead_state::group::{
    AfterAppend, Append, Effects, GroupConfig, GroupMetadataManager, GroupOverview, Now, Reply,
    Token,
};

/// A request does not wait longer for its partition to load: the client is told to ask again.
pub(super) const LOAD_WAIT_MS: i64 = 2_000;
/// How the log of the groups names the host of members that share the broker's process.
pub(crate) const EMBEDDED_HOST: &str = "/embedded";

/// What is answered to a request: by the machine, or why it could not be asked.
pub type CoordinatorResult<T> = Result<T, Code>;

/// What all shards share with their driver.
pub(super) struct Shared {
    /// When the driver wakes next; monotonic milliseconds.
    pub wake_at: AtomicI64,
    /// Wakes the driver: an append became durable, a timer is nearer than it knows.
    pub poke: Arc<Waiters>,
    /// The process that had the directory open before this one has ended, and its members with it.
    pub outlived: AtomicBool,
}

impl Shared {
    pub(super) fn new() -> Self {
        Self {
            wake_at: AtomicI64::new(i64::MAX),
            poke: Arc::default(),
            outlived: AtomicBool::new(false),
        }
    }

    /// A timer is due at `at`; the driver is woken when that is earlier than it knows.
    fn wake_by(&self, at: i64) {
        if self.wake_at.fetch_min(at, Ordering::SeqCst) > at {
            self.poke.wake();
        }
    }
}

/// One operation: on the loaded shard, or told why there is none. Called exactly once.
pub(crate) type Op = Box<dyn FnOnce(CoordinatorResult<&mut Ready>) + Send>;

/// One partition of the offsets topic.
pub(super) struct Shard {
    partition: Arc<Partition>,
    /// The leader epoch in which the groups are here.
    epoch: i32,
    clock: Arc<dyn Clock>,
    config: GroupConfig,
    codec: Codec,
    state: Mutex<State>,
}

struct State {
    load: Load,
    ready: Ready,
}

/// Cold → Loading → Loaded; Loading → Cold when it failed, to be tried again by the next request;
/// any → Closed.
enum Load {
    Cold,
    Loading(Loading),
    Loaded,
    Closed,
}

struct Loading {
    since_ms: i64,
    /// Who waits for it, in order of arrival.
    waiting: Vec<Op>,
    /// What the log has up to this offset. It counts once all of that is visible: the leader before
    /// may have acknowledged none of it, and an answer that rests on it must not be taken back.
    read: Option<(GroupMetadataManager, i64)>,
}

/// What operations work on.
pub(crate) struct Ready {
    groups: GroupMetadataManager,
    rng: Rng,
    now: Now,
    waiting: HashMap<Token, oneshot::Sender<CoordinatorResult<Reply>>>,
    /// Appends that are not durable yet, in the order of the log, and among them in their place
    /// those that failed.
    appended: VecDeque<Appending>,
    /// When which group wants to be woken; an entry that `armed` does not confirm is old.
    timers: BinaryHeap<Reverse<(i64, Arc<str>)>>,
    armed: HashMap<Arc<str>, i64>,
    /// Of the operation that runs: what it caused, and the groups whose timers may have changed.
    fx: Effects,
    touched: Vec<Arc<str>>,
}

/// An append's last offset, or why it failed, and what follows from it.
struct Appending {
    last: Result<i64, Code>,
    stored: Vec<(Arc<str>, AfterAppend)>,
}

impl Ready {
    fn new(config: GroupConfig, seed: u64) -> Self {
        Self {
            groups: GroupMetadataManager::new(config),
            rng: Rng::seeded(seed),
            now: Now { mono_ms: 0, wall_ms: 0 },
            waiting: HashMap::new(),
            appended: VecDeque::new(),
            timers: BinaryHeap::new(),
            armed: HashMap::new(),
            fx: Effects::default(),
            touched: Vec::new(),
        }
    }
    /// `sender` gets the machine's answer under `token`.
    pub(crate) fn wait_for(
        &mut self,
        token: Token,
        sender: oneshot::Sender<CoordinatorResult<Reply>>,
    ) {
        self.waiting.insert(token, sender);
    }
    pub(crate) fn with_groups(
        &mut self,
        f: impl FnOnce(&mut GroupMetadataManager, Now, &mut Rng, &mut Effects),
    ) {
        f(&mut self.groups, self.now, &mut self.rng, &mut self.fx);
    }
    /// The operation may have changed this group's timers.
    pub(crate) fn touch(&mut self, group: &str) {
        self.touched.push(group.into());
    }

    fn send_replies(&mut self) {
        for (token, reply) in self.fx.replies.drain(..) {
            if let Some(sender) = self.waiting.remove(&token) {
                // Nobody listens any more when the client went away.
                drop(sender.send(Ok(reply)));
            }
        }
    }
    fn arm(&mut self, group: &Arc<str>, shared: &Shared) {
        let Some(at) = self.groups.wake_at(group) else { return };
        let armed = self.armed.entry(group.clone()).or_insert(i64::MAX);
        if at < *armed {
            *armed = at;
            self.timers.push(Reverse((at, group.clone())));
            shared.wake_by(at);
        }
    }
}

/// Runs `op` where there is no offsets topic and so no group.
pub(super) fn on_nothing(clock: &Arc<dyn Clock>, config: &GroupConfig, op: Op) {
    let mut ready = Ready::new(config.clone(), 0);
    ready.now = Now { mono_ms: clock.mono_ms(), wall_ms: clock.wall_ms() };
    op(Ok(&mut ready));
    ready.send_replies();
}

impl Shard {
    pub(super) fn new(
        partition: Arc<Partition>,
        clock: Arc<dyn Clock>,
        config: GroupConfig,
        seed: u64,
    ) -> Self {
        let state = Mutex::new(State { load: Load::Cold, ready: Ready::new(config.clone(), seed) });
        Self {
            epoch: partition.leader_epoch(),
            partition,
            clock,
            config,
            codec: Codec::None,
            state,
        }
    }
    /// What it writes is compressed from now on.
    pub(super) fn compressed(self, codec: Codec) -> Self {
        Self { codec, ..self }
    }

    fn now(&self) -> Now {
        Now { mono_ms: self.clock.mono_ms(), wall_ms: self.clock.wall_ms() }
    }
    /// Whether the groups are still here.
    pub(super) fn leads(&self) -> bool {
        self.partition.is_leader_in(self.epoch)
    }

    /// The groups, also after the leadership has ended. Empty unless they are loaded.
    pub(super) fn list(&self) -> Vec<GroupOverview> {
        self.state.lock().ready.groups.list().collect()
    }

    /// Registers for the log's advance.
    pub(super) fn wait_on(&self, wait: &mut Wait) {
        wait.on(&self.partition.waiters);
    }

    /// True when the caller must now call `load`.
    pub(super) fn begin_load(&self, shared: &Shared) -> bool {
        let mut state = self.state.lock();
        if matches!(state.load, Load::Cold) {
            let now = self.clock.mono_ms();
            state.load = Load::Loading(Loading { since_ms: now, waiting: Vec::new(), read: None });
            shared.wake_by(now + LOAD_WAIT_MS);
            return true;
        }
        false
    }

    /// Runs `op` now, or when the load is done.
    pub(super) fn submit(&self, shared: &Shared, op: Op) {
        let mut state = self.state.lock();
        match &mut state.load {
            Load::Loading(_) | Load::Loaded if !self.leads() => {
                drop(state);
                op(Err(Code::NOT_COORDINATOR));
            }
            Load::Loaded => {
                state.ready.now = self.now();
                op(Ok(&mut state.ready));
                self.carry_out(shared, &mut state.ready);
            }
            Load::Loading(l) if self.clock.mono_ms() - l.since_ms >= LOAD_WAIT_MS => {
                drop(state);
                op(Err(Code::COORDINATOR_LOAD_IN_PROGRESS));
            }
            Load::Loading(l) => l.waiting.push(op),
            Load::Cold | Load::Closed => {
                drop(state);
                op(Err(Code::COORDINATOR_NOT_AVAILABLE));
            }
        }
    }

    /// Reads the partition's log from its start; those who waited run once all of it is visible.
    /// Blocks on the disk.
    pub(super) fn load(&self, shared: &Shared, bytes_at_once: usize) {
        let loaded =
            loader::read(&self.partition.log, self.config.clone(), self.now(), bytes_at_once);
        let mut state = self.state.lock();
        // Else it was closed meanwhile.
        let Load::Loading(loading) = &mut state.load else { return };
        match loaded {
            Err(reason) => {
                tracing::error!(
                    partition = self.partition.log.partition(),
                    "the groups of an offsets partition cannot be loaded: {reason}"
                );
                let waiting = std::mem::take(&mut loading.waiting);
                state.load = Load::Cold;
                drop(state);
                for op in waiting {
                    op(Err(Code::COORDINATOR_NOT_AVAILABLE));
                }
            }
            Ok(read) => {
                loading.read = Some(read);
                self.begin(shared, &mut state);
            }
        }
    }

    /// Begins to serve what was read, once all of it is visible.
    fn begin(&self, shared: &Shared, state: &mut State) {
        let Load::Loading(loading) = &mut state.load else { return };
        let high_watermark = self.partition.log.high_watermark();
        if loading.read.as_ref().is_none_or(|(_, end)| high_watermark < *end) || !self.leads() {
            return;
        }
        let waiting = std::mem::take(&mut loading.waiting);
        let Some((groups, _)) = loading.read.take() else { return };
        state.load = Load::Loaded;
        let ready = &mut state.ready;
        ready.groups = groups;
        ready.now = self.now();
        ready.with_groups(|groups, now, _, fx| {
            groups.loaded(now, fx);
            if shared.outlived.load(Ordering::Acquire) {
                groups.evict_host(EMBEDDED_HOST, now, fx);
            }
        });
        ready.touched = ready.groups.iter().map(|g| g.id.clone()).collect();
        self.carry_out(shared, ready);
        for op in waiting {
            op(Ok(&mut *ready));
            self.carry_out(shared, ready);
        }
    }

    /// Carries out what an operation caused: replies go out, records go to the log, timers are set.
    fn carry_out(&self, shared: &Shared, ready: &mut Ready) {
        loop {
            ready.send_replies();
            let appends = std::mem::take(&mut ready.fx.appends);
            if appends.is_empty() {
                break;
            }
            self.append(ready, appends);
            // Under class page-cache what is written is visible at once; and an append that failed
            // is answered.
            self.complete(ready);
        }
        for group in std::mem::take(&mut ready.touched) {
            ready.arm(&group, shared);
        }
    }

    fn append(&self, ready: &mut Ready, appends: Vec<Append>) {
        let mut builder =
            BatchBuilder::new(BuilderOptions { codec: self.codec, ..BuilderOptions::default() });
        let mut built = Ok(());
        for (key, value) in appends.iter().flat_map(|a| &a.records) {
            built = built.and_then(|()| {
                builder.append(ready.now.wall_ms, Some(key), value.as_deref(), NO_HEADERS).map(drop)
            });
        }
        let result =
            built.and_then(|()| builder.finish()).map_err(|e| e.code()).and_then(|mut batch| {
                self.partition.append(&mut batch, AppendOrigin::Coordinator, &*self.clock).map_err(
                    |e| {
                        if !self.leads() {
                            return Code::NOT_COORDINATOR;
                        }
                        tracing::error!(
                            partition = self.partition.log.partition(),
                            "an append to the offsets topic failed: {e}"
                        );
                        e.code
                    },
                )
            });
        let stored = appends.into_iter().map(|a| (a.group, a.after)).collect();
        ready.appended.push_back(Appending { last: result.map(|a| a.last_offset), stored });
    }

    /// Lets everything that is durable by now, or failed, have its consequences.
    fn complete(&self, ready: &mut Ready) {
        if ready.appended.is_empty() {
            return;
        }
        let high_watermark = self.partition.log.high_watermark();
        // Asked after the watermark was read: what it has passed under another leader is not what
        // was appended here.
        let (high_watermark, failed) = if self.leads() {
            (high_watermark, self.partition.log.failed().map(|e| e.code()))
        } else {
            (i64::MIN, Some(Code::NOT_COORDINATOR))
        };
        while let Some(front) = ready.appended.front() {
            let result = match (front.last, failed) {
                (Ok(last), _) if last < high_watermark || bugs::on(Bug::CommitBeforeDurable) => {
                    Ok(())
                }
                (Err(code), _) | (Ok(_), Some(code)) => Err(code),
                (Ok(_), None) => break,
            };
            let Some(done) = ready.appended.pop_front() else { break };
            for (group, s) in done.stored {
                ready.groups.on_appended(ready.now, &group, s, result, &mut ready.fx);
                ready.touched.push(group);
            }
        }
    }

    /// The driver's turn: appends, timers that are due, and with `expire` old offsets. Returns when
    /// the next turn is due, in monotonic milliseconds.
    pub(super) fn drive(&self, shared: &Shared, expire: bool) -> Option<i64> {
        let mut state = self.state.lock();
        self.begin(shared, &mut state);
        if let Load::Loading(loading) = &mut state.load {
            let due = loading.since_ms + LOAD_WAIT_MS;
            if due <= self.clock.mono_ms() {
                let waiting = std::mem::take(&mut loading.waiting);
                drop(state);
                for op in waiting {
                    op(Err(Code::COORDINATOR_LOAD_IN_PROGRESS));
                }
                return None;
            }
            return Some(due);
        }
        if !matches!(state.load, Load::Loaded) {
            return None;
        }
        let ready = &mut state.ready;
        ready.now = self.now();
        self.complete(ready);
        if expire {
            ready.with_groups(|groups, now, _, fx| groups.expire(now, fx));
        }
        self.carry_out(shared, ready);
        while let Some(Reverse((at, _))) = ready.timers.peek() {
            if *at > ready.now.mono_ms {
                return Some(*at);
            }
            let Some(Reverse((at, group))) = ready.timers.pop() else { break };
            if ready.armed.get(&group) == Some(&at) {
                ready.armed.remove(&group);
                ready.with_groups(|groups, now, _, fx| groups.on_time(now, &group, fx));
                ready.touched.push(group);
                self.carry_out(shared, ready);
            }
        }
        None
    }

    /// Answers everyone who waits for others; appends that are under way still complete.
    pub(super) fn abandon(&self, shared: &Shared, code: Code) {
        let mut state = self.state.lock();
        if let Load::Loading(loading) = &mut state.load {
            let waiting = std::mem::take(&mut loading.waiting);
            state.load = Load::Closed;
            drop(state);
            for op in waiting {
                op(Err(code));
            }
        } else if matches!(state.load, Load::Loaded) {
            let ready = &mut state.ready;
            ready.now = self.now();
            ready.with_groups(|groups, _, _, fx| groups.fail_pending(code, fx));
            self.carry_out(shared, ready);
        }
    }

    /// No append is under way. Completes what has become durable.
    pub(super) fn is_idle(&self, shared: &Shared) -> bool {
        let mut state = self.state.lock();
        if !matches!(state.load, Load::Loaded) {
            return true;
        }
        let ready = &mut state.ready;
        ready.now = self.now();
        self.complete(ready);
        self.carry_out(shared, ready);
        ready.appended.is_empty()
    }

    /// Nothing is appended from now on; whoever still waits is answered by being dropped.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.load = Load::Closed;
        state.ready.waiting.clear();
        state.ready.appended.clear();
    }
    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state.lock().load, Load::Closed)
    }
}
