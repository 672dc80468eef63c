//! The cache of incremental fetch sessions (KIP-227). No I/O.
//!
//! A session id is never 0. Its epoch counts from 1 and wraps to 1, and a request with the wrong
//! epoch changes nothing. A partition that returned records moves to the end, so that none starves.
//! A follower's session reads only its pending partitions.

use crate::partition::Partition;
use crate::partition::changes::ChangedPartitions;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};
use wellhead_state::replica::LogMatch;

/// An idle session may be evicted after this time (`min.incremental.fetch.session.eviction.ms`).
const EVICTION_MS: i64 = 120_000;
/// How often a follower's rejected partitions are retried, since their roles may have changed.
const RETRY_REJECTED_MS: i64 = 500;
/// Requests a new session.
pub const EPOCH_INITIAL: i32 = 0;
/// Requests no session, or closes one.
pub const EPOCH_FINAL: i32 = -1;

/// A topic's name up to Fetch version 12, or its id from version 13. The other field is empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicKey {
    pub name: Arc<str>,
    pub id: TopicId,
}

/// One partition of a fetch.
#[derive(Clone)]
pub struct CachedPartition {
    pub topic: TopicKey,
    pub partition: i32,
    pub fetch_offset: i64,
    pub bytes_max: i32,
    pub current_leader_epoch: i32,
    /// The epoch of the last fetched record, or -1.
    pub last_epoch: i32,
    pub follower_log_start: i64,
    /// The result of the follower's last position update.
    pub follower_result: Result<LogMatch, Code>,
    /// For a follower: the session's change set, and this partition's slot.
    pub changes: Option<(Arc<ChangedPartitions>, u64)>,
    /// As of the last response; -1 initially and after an error.
    pub high_watermark: i64,
    pub log_start: i64,
    /// Weak, because a session outlives its consumer and must not keep a deleted topic's files
    /// open.
    pub handle: Weak<Partition>,
    /// Whether the partition has ever existed during the session.
    pub found: bool,
}

impl CachedPartition {
    pub fn new(
        topic: TopicKey,
        partition: i32,
        fetch_offset: i64,
        bytes_max: i32,
        current_leader_epoch: i32,
    ) -> CachedPartition {
        CachedPartition {
            topic,
            partition,
            fetch_offset,
            bytes_max,
            current_leader_epoch,
            last_epoch: -1,
            follower_log_start: -1,
            follower_result: Ok(LogMatch::Matches),
            changes: None,
            high_watermark: -1,
            log_start: -1,
            handle: Weak::new(),
            found: false,
        }
    }
}

/// The partitions of a fetch in read order. A sessionless fetch uses a temporary one.
#[derive(Default)]
pub struct FetchSession {
    by_slot: BTreeMap<u64, CachedPartition>,
    slots: HashMap<(TopicKey, i32), u64>,
    next_slot: u64,
    /// The epoch of the next request.
    epoch: i32,
    /// Whether topics are identified by id.
    by_id: bool,
    /// This and the following fields are used only for followers.
    pub changes: Arc<ChangedPartitions>,
    /// Slots that may have unsent data.
    pending: BTreeSet<u64>,
    /// Where the next read starts, so that no partition starves.
    resume_slot: u64,
    /// The slots in the last request.
    requested: Vec<u64>,
    retried_rejected_ms: i64,
    updated_all_ms: i64,
}

impl FetchSession {
    /// The epoch of the next request. If it changes, a waiting request has been superseded.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }
    /// Adds or updates a partition, and returns its slot.
    pub fn put(&mut self, e: CachedPartition) -> u64 {
        let key = (e.topic.clone(), e.partition);
        if let Some(slot) = self.slots.get(&key)
            && let Some(known) = self.by_slot.get_mut(slot)
        {
            known.fetch_offset = e.fetch_offset;
            known.bytes_max = e.bytes_max;
            if known.current_leader_epoch != e.current_leader_epoch {
                // Resends the offsets: the follower may have ignored a response from the old epoch.
                (known.high_watermark, known.log_start) = (-1, -1);
            }
            known.current_leader_epoch = e.current_leader_epoch;
            (known.last_epoch, known.follower_log_start) = (e.last_epoch, e.follower_log_start);
            return *slot;
        }
        self.slots.insert(key, self.next_slot);
        self.by_slot.insert(self.next_slot, e);
        self.next_slot += 1;
        self.next_slot - 1
    }
    fn add_all(&mut self, entries: Vec<CachedPartition>, from_follower: bool) {
        for e in entries {
            let slot = self.put(e);
            if from_follower {
                if let Some(e) = self.by_slot.get_mut(&slot) {
                    e.changes.get_or_insert((self.changes.clone(), slot));
                }
                self.requested.push(slot);
                self.pending.insert(slot);
            }
        }
    }
    pub fn forget(&mut self, topic: &TopicKey, partition: i32) {
        let Some(slot) = self.slots.remove(&(topic.clone(), partition)) else { return };
        self.pending.remove(&slot);
        if let Some(e) = self.by_slot.remove(&slot)
            && let (Some((changes, place)), Some(p)) = (e.changes, e.handle.upgrade())
        {
            p.followers.remove(&changes, place);
        }
    }

    /// The slots whose follower position to update. Every `all_ms` this is all of them, which keeps
    /// idle partitions in the ISR.
    pub fn slots_to_update(&mut self, now_ms: i64, all_ms: i64) -> Vec<u64> {
        let mut slots = std::mem::take(&mut self.requested);
        if now_ms - self.updated_all_ms >= all_ms {
            (self.updated_all_ms, self.retried_rejected_ms) = (now_ms, now_ms);
            return self.by_slot.keys().copied().collect();
        }
        if now_ms - self.retried_rejected_ms >= RETRY_REJECTED_MS {
            self.retried_rejected_ms = now_ms;
            slots.extend(
                self.by_slot
                    .iter()
                    .filter(|(_, e)| e.follower_result != Ok(LogMatch::Matches))
                    .map(|(slot, _)| *slot),
            );
        }
        slots
    }
    /// The slots to read, in order.
    pub fn pending(&mut self) -> Vec<u64> {
        self.pending.append(&mut self.changes.take());
        self.pending
            .range(self.resume_slot..)
            .chain(self.pending.range(..self.resume_slot))
            .copied()
            .collect()
    }
    pub fn mark_pending(&mut self, slot: u64) {
        self.pending.insert(slot);
    }
    pub fn clear_pending(&mut self, slot: u64) {
        self.pending.remove(&slot);
    }
    pub fn resume_at(&mut self, slot: u64) {
        self.resume_slot = slot;
    }
    pub fn entry(&mut self, slot: u64) -> Option<&mut CachedPartition> {
        self.by_slot.get_mut(&slot)
    }
    pub fn move_to_end(&mut self, topic: &TopicKey, partition: i32) {
        if let Some(slot) = self.slots.get_mut(&(topic.clone(), partition))
            && let Some(e) = self.by_slot.remove(slot)
        {
            *slot = self.next_slot;
            self.by_slot.insert(self.next_slot, e);
            self.next_slot += 1;
        }
    }
    pub fn entries(&mut self) -> impl Iterator<Item = &mut CachedPartition> {
        self.by_slot.values_mut()
    }
    pub fn len(&self) -> usize {
        self.by_slot.len()
    }
    pub fn is_empty(&self) -> bool {
        self.by_slot.is_empty()
    }
}

/// Locked while a response is built, but never across a wait.
pub type SharedSession = Arc<Mutex<FetchSession>>;

/// The session fields of a Fetch request.
pub struct SessionRequest {
    pub session_id: i32,
    pub epoch: i32,
    pub by_id: bool,
    /// Followers have priority in the cache.
    pub from_follower: bool,
    pub entries: Vec<CachedPartition>,
    pub forgotten: Vec<(TopicKey, i32)>,
}

/// The session of one request.
pub struct FetchContext {
    pub session: SharedSession,
    /// 0 without a session.
    pub id: i32,
    /// The session's epoch after this request.
    pub epoch: i32,
    /// The response omits unchanged partitions.
    pub incremental: bool,
}

/// A node's fetch sessions.
pub struct FetchSessionCache {
    max: usize,
    cached: HashMap<i32, CachedSession>,
}
struct CachedSession {
    session: SharedSession,
    used_ms: i64,
    from_follower: bool,
}

impl FetchSessionCache {
    pub fn new(max: usize) -> FetchSessionCache {
        FetchSessionCache { max, cached: HashMap::new() }
    }
    pub fn len(&self) -> usize {
        self.cached.len()
    }
    pub fn is_empty(&self) -> bool {
        self.cached.is_empty()
    }

    /// Creates, updates or closes a session.
    pub fn request(
        &mut self,
        requested: SessionRequest,
        now_ms: i64,
        rng: &mut Rng,
    ) -> Result<FetchContext, Code> {
        if requested.epoch == EPOCH_INITIAL || requested.epoch == EPOCH_FINAL {
            if let Some(old) = self.cached.remove(&requested.session_id) {
                let mut old = old.session.lock();
                old.epoch = EPOCH_FINAL;
                old.changes.waiters.wake();
            }

            let mut session =
                FetchSession { by_id: requested.by_id, epoch: 1, ..FetchSession::default() };
            session.add_all(requested.entries, requested.from_follower);
            let wanted = requested.epoch == EPOCH_INITIAL && !session.is_empty();
            let session = Arc::new(Mutex::new(session));
            let id = if wanted {
                self.insert(&session, requested.from_follower, now_ms, rng)
            } else {
                0
            };
            return Ok(FetchContext { session, id, epoch: 1, incremental: false });
        }

        let Some(cached) = self.cached.get_mut(&requested.session_id) else {
            return Err(Code::FETCH_SESSION_ID_NOT_FOUND);
        };
        let shared = cached.session.clone();
        let mut session = shared.lock();
        if session.epoch != requested.epoch {
            return Err(Code::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.by_id != requested.by_id {
            return Err(Code::FETCH_SESSION_TOPIC_ID_ERROR);
        }

        cached.used_ms = now_ms;
        session.epoch = if session.epoch == i32::MAX { 1 } else { session.epoch + 1 };
        session.add_all(requested.entries, requested.from_follower);
        requested.forgotten.iter().for_each(|(topic, partition)| session.forget(topic, *partition));
        session.changes.waiters.wake();
        debug_assert_eq!(session.slots.len(), session.by_slot.len(), "the slot index is stale");

        let epoch = session.epoch;
        let id = if session.is_empty() {
            // As in Kafka, an empty session is closed.
            self.cached.remove(&requested.session_id);
            0
        } else {
            requested.session_id
        };
        drop(session);
        Ok(FetchContext { session: shared, id, epoch, incremental: id != 0 })
    }

    /// Returns the new session id, or 0 if the cache is full.
    fn insert(
        &mut self,
        session: &SharedSession,
        from_follower: bool,
        now_ms: i64,
        rng: &mut Rng,
    ) -> i32 {
        if self.cached.len() >= self.max {
            let oldest = self
                .cached
                .iter()
                .filter(|(_, c)| !c.from_follower)
                .min_by_key(|(_, c)| c.used_ms)
                .map(|(id, c)| (*id, c.used_ms));
            match oldest {
                Some((id, used_ms)) if from_follower || now_ms - used_ms >= EVICTION_MS => {
                    self.cached.remove(&id)
                }
                None if from_follower => None,
                _ => return 0,
            };
        }
        let id = loop {
            let id = rng.below(i32::MAX as u64) as i32 + 1;
            if !self.cached.contains_key(&id) {
                break id;
            }
        };
        self.cached
            .insert(id, CachedSession { session: session.clone(), used_ms: now_ms, from_follower });
        id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: &str) -> TopicKey {
        TopicKey { name: n.into(), id: TopicId::ZERO }
    }
    fn ask(
        session_id: i32,
        epoch: i32,
        entries: &[(&str, i32)],
        forgotten: &[(&str, i32)],
    ) -> SessionRequest {
        SessionRequest {
            session_id,
            epoch,
            by_id: false,
            from_follower: false,
            entries: entries
                .iter()
                .map(|(t, p)| CachedPartition::new(key(t), *p, 0, 1000, -1))
                .collect(),
            forgotten: forgotten.iter().map(|(t, p)| (key(t), *p)).collect(),
        }
    }
    fn order(g: &FetchContext) -> Vec<(String, i32)> {
        g.session.lock().entries().map(|e| (e.topic.name.to_string(), e.partition)).collect()
    }

    #[test]
    fn a_session_lives_through_its_epochs() {
        let (mut s, mut rng) = (FetchSessionCache::new(10), Rng::seeded(1));
        let full = s.request(ask(0, 0, &[("a", 0), ("a", 1), ("b", 0)], &[]), 0, &mut rng).unwrap();
        assert!(full.id > 0 && !full.incremental);
        let next = s.request(ask(full.id, 1, &[("c", 0)], &[("a", 1)]), 0, &mut rng).unwrap();
        assert!(next.incremental && next.id == full.id);
        assert_eq!(order(&next), [("a".into(), 0), ("b".into(), 0), ("c".into(), 0)]);
        next.session.lock().move_to_end(&key("a"), 0);
        assert_eq!(order(&next), [("b".into(), 0), ("c".into(), 0), ("a".into(), 0)]);
        assert_eq!(
            s.request(ask(full.id, 1, &[], &[]), 0, &mut rng).err(),
            Some(Code::INVALID_FETCH_SESSION_EPOCH)
        );
        assert_eq!(
            s.request(ask(full.id ^ 1, 2, &[], &[]), 0, &mut rng).err(),
            Some(Code::FETCH_SESSION_ID_NOT_FOUND)
        );
        assert_eq!(
            s.request(SessionRequest { by_id: true, ..ask(full.id, 2, &[], &[]) }, 0, &mut rng)
                .err(),
            Some(Code::FETCH_SESSION_TOPIC_ID_ERROR)
        );
        assert!(
            s.request(ask(full.id, 2, &[], &[]), 0, &mut rng).is_ok(),
            "what was refused changed nothing"
        );
        let emptied =
            s.request(ask(full.id, 3, &[], &[("a", 0), ("b", 0), ("c", 0)]), 0, &mut rng).unwrap();
        assert_eq!((emptied.id, s.len()), (0, 0));
    }

    /// Regression: the follower ignored a watermark sent during a role change, and the leader did
    /// not resend it until the next record.
    #[test]
    fn offsets_are_resent_in_a_new_leader_epoch() {
        let mut session = FetchSession::default();
        let mut response = |leader_epoch| {
            let slot = session.put(CachedPartition::new(key("a"), 0, 7, 1000, leader_epoch));
            let entry = session.entry(slot).unwrap();
            std::mem::replace(&mut entry.high_watermark, 7)
        };
        assert_eq!([response(1), response(1), response(2), response(2)], [-1, 7, -1, 7]);
    }

    #[test]
    fn the_epoch_wraps_past_0() {
        let (mut s, mut rng) = (FetchSessionCache::new(1), Rng::seeded(2));
        let g = s.request(ask(0, 0, &[("a", 0)], &[]), 0, &mut rng).unwrap();
        g.session.lock().epoch = i32::MAX;
        assert!(s.request(ask(g.id, i32::MAX, &[], &[]), 0, &mut rng).is_ok());
        assert!(s.request(ask(g.id, 1, &[], &[]), 0, &mut rng).is_ok());
    }

    #[test]
    fn a_followers_session_reads_only_pending_partitions() {
        let (mut s, mut rng) = (FetchSessionCache::new(1), Rng::seeded(4));
        assert!(s.request(ask(0, 0, &[("a", 0)], &[]), 0, &mut rng).unwrap().id > 0);
        let from_follower =
            |requested: SessionRequest| SessionRequest { from_follower: true, ..requested };
        let full = s
            .request(from_follower(ask(0, 0, &[("a", 0), ("a", 1), ("b", 0)], &[])), 0, &mut rng)
            .unwrap();
        assert!(full.id > 0, "a consumer makes room");
        {
            let mut session = full.session.lock();
            assert_eq!(
                (session.slots_to_update(0, 4_000), session.slots_to_update(1, 4_000)),
                (vec![0, 1, 2], vec![])
            );
            session.entry(1).unwrap().follower_result = Err(Code::NOT_LEADER_OR_FOLLOWER);
            assert_eq!(
                (
                    session.slots_to_update(RETRY_REJECTED_MS, 4_000),
                    session.slots_to_update(RETRY_REJECTED_MS + 1, 4_000)
                ),
                (vec![1], vec![])
            );
            assert_eq!(session.slots_to_update(4_000, 4_000), [0, 1, 2]);
            session.resume_at(1);
            assert_eq!(session.pending(), [1, 2, 0]);
            (0..3).for_each(|slot| session.clear_pending(slot));
        }
        let next = s
            .request(from_follower(ask(full.id, 1, &[("a", 1)], &[("b", 0)])), 600, &mut rng)
            .unwrap();
        let mut session = next.session.lock();
        assert_eq!((session.pending(), session.slots_to_update(4_001, 4_000)), (vec![1], vec![1]));
        assert!(
            full.epoch != session.epoch() && next.epoch == session.epoch(),
            "who still waits for the first sees that there is another"
        );
    }

    #[test]
    fn a_full_cache_evicts_only_stale_sessions() {
        let (mut s, mut rng) = (FetchSessionCache::new(2), Rng::seeded(3));
        let a = s.request(ask(0, 0, &[("a", 0)], &[]), 0, &mut rng).unwrap();
        let b = s.request(ask(0, 0, &[("a", 0)], &[]), 5, &mut rng).unwrap();
        assert_eq!(
            s.request(ask(0, 0, &[("a", 0)], &[]), EVICTION_MS - 1, &mut rng).unwrap().id,
            0
        );
        let c = s.request(ask(0, 0, &[("a", 0)], &[]), EVICTION_MS, &mut rng).unwrap();
        assert!(c.id > 0 && c.id != a.id && c.id != b.id);
        assert_eq!(
            s.request(ask(a.id, 1, &[], &[]), 0, &mut rng).err(),
            Some(Code::FETCH_SESSION_ID_NOT_FOUND)
        );
        assert_eq!(s.request(ask(b.id, EPOCH_FINAL, &[("a", 0)], &[]), 0, &mut rng).unwrap().id, 0);
        assert_eq!(s.len(), 1, "a final request ends its session");
        assert_eq!(
            s.request(ask(0, 0, &[], &[]), 0, &mut rng).unwrap().id,
            0,
            "nothing to read needs no session"
        );
    }
}
