//! Change notifications from partitions to followers' fetch sessions. A session may have thousands
//! of partitions, so an append must not trigger a scan of all of them.

use crate::task::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// The slots of one session's changed partitions.
#[derive(Debug, Default)]
pub struct ChangedPartitions {
    slots: Mutex<BTreeSet<u64>>,
    /// Woken by a change, and by the session's next request.
    pub waiters: Arc<Waiters>,
}

impl ChangedPartitions {
    fn add(&self, slot: u64) {
        if self.slots.lock().insert(slot) {
            self.waiters.wake();
        }
    }
    /// Returns and clears the changes.
    pub fn take(&self) -> BTreeSet<u64> {
        std::mem::take(&mut *self.slots.lock())
    }
}

/// The sessions that follow a partition, each with the partition's slot.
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
    /// Signals new records, a new high watermark or a new leader.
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
    fn a_session_is_notified_once_per_partition() {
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
