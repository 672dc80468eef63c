//! Share sessions (Kafka's `ShareSessionCache`): the partitions that a member fetches from this
//! node, and the epoch that orders its requests.

use super::ShareLeader;
use crate::task::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::share::{SharePartitionKey, WriteTicket};

/// The epoch of a request that closes its session.
pub(crate) const FINAL_EPOCH: i32 = -1;
const TURN_FETCHES_MAX: u8 = 16;

pub(crate) type PartitionId = (TopicId, i32);
type PartitionRange = (Bound<PartitionId>, Bound<PartitionId>);
/// The group id and the member id.
type SessionKey = (Arc<str>, Arc<str>);

pub(crate) struct ShareSession {
    pub group: Arc<str>,
    pub member: Arc<str>,
    /// The session ends with the connection that opened it.
    connection: u64,
    /// Woken by available records, and by the session's next request.
    pub waiters: Arc<Waiters>,
    pub state: Mutex<SessionState>,
}

#[derive(Default)]
pub(crate) struct SessionState {
    /// Of the latest request, which alone may acquire records.
    pub epoch: i32,
    pub partitions: BTreeMap<PartitionId, SessionPartition>,
    pub last_served: PartitionId,
    /// How many fetches in a row have started at `last_served`.
    repeats: u8,
}

#[derive(Default)]
pub(crate) struct SessionPartition {
    /// The session acquires nothing until the write is durable. The group's offsets may have been
    /// reset since the leader was loaded, and only a write reveals that.
    pub leader: Option<(Arc<ShareLeader>, WriteTicket)>,
    pub reported_error: Option<Code>,
}

pub(crate) struct ShareSessions {
    sessions: Mutex<BTreeMap<SessionKey, Arc<ShareSession>>>,
    capacity: usize,
}

impl ShareSession {
    pub fn key(&self, (topic, partition): PartitionId) -> SharePartitionKey {
        SharePartitionKey { group: self.group.clone(), topic, partition }
    }

    fn end(&self) {
        self.state.lock().epoch = FINAL_EPOCH;
        self.waiters.wake();
    }
}

impl SessionState {
    /// The partitions in the order of the next fetch. They take turns, so that none starves. A
    /// fetch that `prefers_same` may extend the current turn.
    pub fn fetch_order(&mut self, prefers_same: bool) -> [PartitionRange; 2] {
        let pivot = self.last_served;
        if prefers_same && self.repeats + 1 < TURN_FETCHES_MAX {
            self.repeats += 1;
            return [(Included(pivot), Unbounded), (Unbounded, Excluded(pivot))];
        }
        self.repeats = 0;
        [(Excluded(pivot), Unbounded), (Unbounded, Included(pivot))]
    }
}

impl ShareSessions {
    pub fn new(capacity: usize) -> Self {
        Self { sessions: Mutex::default(), capacity }
    }

    pub fn len(&self) -> usize {
        self.sessions.lock().len()
    }

    /// Opens, continues or closes a session. A member that reopens its session keeps its locks.
    pub fn request(
        &self,
        key: SessionKey,
        epoch: i32,
        connection: u64,
    ) -> Result<Arc<ShareSession>> {
        if epoch == 0 {
            return self.open(key, connection);
        }
        if epoch == FINAL_EPOCH {
            let session = self.sessions.lock().remove(&key).ok_or(Code::SHARE_SESSION_NOT_FOUND)?;
            session.end();
            return Ok(session);
        }
        let session =
            self.sessions.lock().get(&key).cloned().ok_or(Code::SHARE_SESSION_NOT_FOUND)?;
        {
            let mut state = session.state.lock();
            if epoch != state.epoch.checked_add(1).unwrap_or(1) {
                return Err(Code::INVALID_SHARE_SESSION_EPOCH.into());
            }
            state.epoch = epoch;
        }
        session.waiters.wake();
        Ok(session)
    }

    pub(super) fn close_connection(&self, connection: u64) -> Vec<Arc<ShareSession>> {
        let mut closed = Vec::new();
        self.sessions.lock().retain(|_, session| {
            closed.extend((session.connection == connection).then(|| session.clone()));
            session.connection != connection
        });
        closed.iter().for_each(|session| session.end());
        closed
    }

    fn open(&self, key: SessionKey, connection: u64) -> Result<Arc<ShareSession>> {
        let mut sessions = self.sessions.lock();
        if let Some(previous) = sessions.remove(&key) {
            previous.end();
        } else if sessions.len() >= self.capacity {
            let message =
                format!("The broker's group.share.max.share.sessions is {}.", self.capacity);
            return Err(Error::new(Code::SHARE_SESSION_LIMIT_REACHED, message));
        }
        let ((group, member), (waiters, state)) = (key.clone(), Default::default());
        let session = Arc::new(ShareSession { group, member, connection, waiters, state });
        sessions.insert(key, session.clone());
        Ok(session)
    }
}
