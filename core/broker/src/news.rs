//! Which partitions have something to say to a follower's session. A node fetches thousands of
//! partitions in one session, and an append to one of them must not cost a look at all.
//!
//! Owns: who is told of a partition's appends and watermarks, and what each session has not looked
//! at since. Does not own: sessions (`sessions`), what is said (`api::fetch`).

use crate::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// One session's: the partitions that moved, by their places in it.
#[derive(Debug, Default)]
pub struct News {
    moved: Mutex<BTreeSet<u64>>,
    /// Woken when there are some, and when the session's next request has come.
    pub waiters: Arc<Waiters>,
}

impl News {
    fn add(&self, place: u64) {
        if self.moved.lock().insert(place) {
            self.waiters.wake();
        }
    }
    /// Those that moved since the last call.
    pub fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut *self.moved.lock())
    }
}

/// A partition's place in a session; dropping it ends the news of it.
#[derive(Debug, Default)]
pub struct Followers {
    sessions: Mutex<Vec<(Weak<News>, u64)>>,
}

impl Followers {
    pub fn add(&self, news: &Arc<News>, place: u64) {
        let mut sessions = self.sessions.lock();
        if !sessions.iter().any(|(n, p)| *p == place && n.as_ptr() == Arc::as_ptr(news)) {
            sessions.push((Arc::downgrade(news), place));
        }
    }
    pub fn remove(&self, news: &Arc<News>, place: u64) {
        self.sessions.lock().retain(|(n, p)| *p != place || n.as_ptr() != Arc::as_ptr(news));
    }
    /// Records came, or a new watermark, or another leader.
    pub fn wake(&self) {
        self.sessions
            .lock()
            .retain(|(news, place)| news.upgrade().inspect(|n| n.add(*place)).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_hears_of_its_own_partitions_once() {
        let (a, b) = (Followers::default(), Followers::default());
        let (one, two) = (Arc::new(News::default()), Arc::new(News::default()));
        a.add(&one, 3);
        a.add(&one, 3);
        b.add(&one, 4);
        a.add(&two, 3);
        a.wake();
        a.wake();
        assert_eq!((one.take().into_iter().collect::<Vec<_>>(), one.take().len()), (vec![3], 0));
        a.remove(&one, 3);
        a.wake();
        b.wake();
        assert_eq!((one.take().into_iter().collect::<Vec<_>>(), two.take().len()), (vec![4], 1));
        drop(two);
        a.wake();
        assert!(a.sessions.lock().is_empty(), "a session that is gone is forgotten");
    }
}
