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
pub struct ChangedPartitions {
    slots: Mutex<BTreeSet<u64>>,
    /// Woken when there are some, and when the session's next request has come.
    pub waiters: Arc<Waiters>,
}

impl ChangedPartitions {
    fn add(&self, slot: u64) {
        if self.slots.lock().insert(slot) {
            self.waiters.wake();
        }
    }
    /// Those that moved since the last call.
    pub fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut *self.slots.lock())
    }
}

/// A partition's place in a session; dropping it ends the news of it.
#[derive(Debug, Default)]
pub struct FollowerSessions {
    sessions: Mutex<Vec<(Weak<ChangedPartitions>, u64)>>,
}

impl FollowerSessions {
    pub fn add(&self, changes: &Arc<ChangedPartitions>, slot: u64) {
        let mut sessions = self.sessions.lock();
        if !sessions.iter().any(|(n, p)| *p == slot && n.as_ptr() == Arc::as_ptr(changes)) {
            sessions.push((Arc::downgrade(changes), slot));
        }
    }
    pub fn remove(&self, changes: &Arc<ChangedPartitions>, slot: u64) {
        self.sessions.lock().retain(|(n, p)| *p != slot || n.as_ptr() != Arc::as_ptr(changes));
    }
    /// Records came, or a new watermark, or another leader.
    pub fn wake(&self) {
        self.sessions
            .lock()
            .retain(|(changes, slot)| changes.upgrade().inspect(|n| n.add(*slot)).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_hears_of_its_own_partitions_once() {
        let (a, b) = (FollowerSessions::default(), FollowerSessions::default());
        let (one, two) =
            (Arc::new(ChangedPartitions::default()), Arc::new(ChangedPartitions::default()));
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
