//! Which fetcher carries which partition. Owns: the fetchers' tasks and what they are told. Does
//! not own: how they fetch (`fetcher`).
//!
//! The two name each other, as a supervisor and its workers do: a fetcher is started here, and it
//! alone sees that a partition is far behind or gone, which moves the partition here.

use super::fetcher::ReplicaFetcher;
use super::{Key, ReplicationContext};
use crate::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Partitions that do not wait for each other's disk or history: each class has a connection and a
/// session of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(super) enum FetcherClass {
    Fsync,
    PageCache,
    /// Far behind, whatever their class.
    CatchUp,
}

/// One fetcher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FetcherId {
    pub leader: i32,
    pub class: FetcherClass,
}

/// What a fetcher is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FetcherCommand {
    /// Fetch it; it may be known already, and its role another.
    Add(Key),
    Remove(Key),
}

#[derive(Default)]
pub(super) struct Inbox {
    commands: Mutex<Vec<FetcherCommand>>,
    pub waiters: Arc<Waiters>,
}

impl Inbox {
    fn send(&self, command: FetcherCommand) {
        self.commands.lock().push(command);
        self.waiters.wake();
    }
    pub fn take(&self) -> Vec<FetcherCommand> {
        std::mem::take(&mut *self.commands.lock())
    }
}

#[derive(Debug, Clone, Copy)]
struct Assignment {
    /// Where it belongs when it has caught up.
    home: FetcherId,
    catching_up: bool,
}

impl Assignment {
    fn source(self) -> FetcherId {
        if self.catching_up {
            FetcherId { class: FetcherClass::CatchUp, ..self.home }
        } else {
            self.home
        }
    }
}

/// See the module.
pub(super) struct FetcherManager {
    context: Arc<ReplicationContext>,
    runtime: Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    assignments: BTreeMap<Key, Assignment>,
    /// At most three for each broker that ever led something here.
    inboxes: BTreeMap<FetcherId, Arc<Inbox>>,
    tasks: Vec<JoinHandle<()>>,
    stopped: bool,
}

impl FetcherManager {
    pub fn new(context: Arc<ReplicationContext>, runtime: Handle) -> FetcherManager {
        FetcherManager { context, runtime, state: Mutex::default() }
    }

    /// The partition is fetched there from now on, or by nobody.
    pub fn assign(self: &Arc<Self>, key: Key, home: Option<FetcherId>) {
        let mut state = self.state.lock();
        let old = state.assignments.get(&key).copied();
        let stays =
            |home: FetcherId| old.is_some_and(|o| o.catching_up && o.home.leader == home.leader);
        self.move_to(
            &mut state,
            key,
            home.map(|home| Assignment { home, catching_up: stays(home) }),
        );
    }

    /// Its fetcher finds it far behind, or no longer. Nothing happens if it was placed elsewhere
    /// meanwhile.
    pub fn set_catching_up(self: &Arc<Self>, key: Key, from: FetcherId, catching_up: bool) {
        let mut state = self.state.lock();
        if let Some(assignment) =
            state.assignments.get(&key).copied().filter(|s| s.source() == from)
        {
            self.move_to(&mut state, key, Some(Assignment { catching_up, ..assignment }));
        }
    }

    /// Its fetcher finds that this node does not have it any more.
    pub fn remove(self: &Arc<Self>, key: Key, from: FetcherId) {
        let mut state = self.state.lock();
        if state.assignments.get(&key).is_some_and(|s| s.source() == from) {
            self.move_to(&mut state, key, None);
        }
    }

    fn move_to(self: &Arc<Self>, state: &mut State, key: Key, new: Option<Assignment>) {
        if state.stopped {
            return;
        }
        let old = match new {
            Some(assignment) => state.assignments.insert(key, assignment),
            None => state.assignments.remove(&key),
        };
        let (old, new) = (old.map(Assignment::source), new.map(Assignment::source));
        if let Some(old) = old.filter(|o| Some(*o) != new) {
            self.inbox(state, old).send(FetcherCommand::Remove(key));
        }
        if let Some(new) = new {
            self.inbox(state, new).send(FetcherCommand::Add(key));
        }
    }

    fn inbox(self: &Arc<Self>, state: &mut State, source: FetcherId) -> Arc<Inbox> {
        if let Some(inbox) = state.inboxes.get(&source) {
            return inbox.clone();
        }
        let inbox = Arc::new(Inbox::default());
        state.inboxes.insert(source, inbox.clone());
        state.tasks.push(self.runtime.spawn(
            ReplicaFetcher::new(source, self.context.clone(), self.clone(), inbox.clone()).run(),
        ));
        inbox
    }

    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        state.tasks.drain(..).for_each(|t| t.abort());
    }
}
