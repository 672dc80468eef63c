//! Which fetcher carries which partition. Owns: the fetchers' tasks and what they are told. Does
//! not own: how they fetch (`fetcher`).
//!
//! The two name each other, as a supervisor and its workers do: a fetcher is started here, and it
//! alone sees that a partition is far behind or gone, which moves the partition here.

use super::fetcher::Fetcher;
use super::{Key, Rim};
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
pub(super) enum Class {
    Fsync,
    PageCache,
    /// Far behind, whatever their class.
    Newcomers,
}

/// One fetcher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub leader: i32,
    pub class: Class,
}

/// What a fetcher is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Word {
    /// Fetch it; it may be known already, and its role another.
    Follow(Key),
    Leave(Key),
}

#[derive(Default)]
pub(super) struct Inbox {
    words: Mutex<Vec<Word>>,
    pub waiters: Arc<Waiters>,
}

impl Inbox {
    fn say(&self, word: Word) {
        self.words.lock().push(word);
        self.waiters.wake();
    }
    pub fn take(&self) -> Vec<Word> {
        std::mem::take(&mut *self.words.lock())
    }
}

#[derive(Debug, Clone, Copy)]
struct Spot {
    /// Where it belongs when it has caught up.
    home: Source,
    newcomer: bool,
}

impl Spot {
    fn source(self) -> Source {
        if self.newcomer { Source { class: Class::Newcomers, ..self.home } } else { self.home }
    }
}

/// See the module.
pub(super) struct Sources {
    rim: Arc<Rim>,
    runtime: Handle,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    spots: BTreeMap<Key, Spot>,
    /// At most three for each broker that ever led something here.
    inboxes: BTreeMap<Source, Arc<Inbox>>,
    tasks: Vec<JoinHandle<()>>,
    stopped: bool,
}

impl Sources {
    pub fn new(rim: Arc<Rim>, runtime: Handle) -> Sources {
        Sources { rim, runtime, state: Mutex::default() }
    }

    /// The partition is fetched there from now on, or by nobody.
    pub fn place(self: &Arc<Self>, key: Key, home: Option<Source>) {
        let mut state = self.state.lock();
        let old = state.spots.get(&key).copied();
        let stays = |home: Source| old.is_some_and(|o| o.newcomer && o.home.leader == home.leader);
        self.move_to(&mut state, key, home.map(|home| Spot { home, newcomer: stays(home) }));
    }

    /// Its fetcher finds it far behind, or no longer. Nothing happens if it was placed elsewhere
    /// meanwhile.
    pub fn shift(self: &Arc<Self>, key: Key, from: Source, newcomer: bool) {
        let mut state = self.state.lock();
        if let Some(spot) = state.spots.get(&key).copied().filter(|s| s.source() == from) {
            self.move_to(&mut state, key, Some(Spot { newcomer, ..spot }));
        }
    }

    /// Its fetcher finds that this node does not have it any more.
    pub fn gone(self: &Arc<Self>, key: Key, from: Source) {
        let mut state = self.state.lock();
        if state.spots.get(&key).is_some_and(|s| s.source() == from) {
            self.move_to(&mut state, key, None);
        }
    }

    fn move_to(self: &Arc<Self>, state: &mut State, key: Key, new: Option<Spot>) {
        if state.stopped {
            return;
        }
        let old = match new {
            Some(spot) => state.spots.insert(key, spot),
            None => state.spots.remove(&key),
        };
        let (old, new) = (old.map(Spot::source), new.map(Spot::source));
        if let Some(old) = old.filter(|o| Some(*o) != new) {
            self.inbox(state, old).say(Word::Leave(key));
        }
        if let Some(new) = new {
            self.inbox(state, new).say(Word::Follow(key));
        }
    }

    fn inbox(self: &Arc<Self>, state: &mut State, source: Source) -> Arc<Inbox> {
        if let Some(inbox) = state.inboxes.get(&source) {
            return inbox.clone();
        }
        let inbox = Arc::new(Inbox::default());
        state.inboxes.insert(source, inbox.clone());
        state.tasks.push(
            self.runtime
                .spawn(Fetcher::new(source, self.rim.clone(), self.clone(), inbox.clone()).run()),
        );
        inbox
    }

    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        state.tasks.drain(..).for_each(|t| t.abort());
    }
}
