//! Fetch sessions (KIP-227): what a consumer fetches is remembered, so that a request names only
//! changes and a response only news. Owns: the cache of sessions, their ids and epochs, the order
//! in which their partitions are read. Does not own: reading (`api/fetch`). Pure: time and
//! randomness come in.
//!
//! Invariants: a session's id is never 0; its epoch goes 0 (asked for), 1, 2 ... `i32::MAX`, 1; a
//! request with another epoch than the next one changes nothing. A partition that had records goes
//! to the end, so that a full response does not starve the others.
//!
//! A follower's session may have thousands of partitions, and each append ends its wait: it looks
//! at those alone that moved, that its request named, or that it was not told all of.

use crate::news::News;
use crate::partitions::Partition;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};
use wellhead_state::replica::Fetched;

/// A session unused for this long may make room for a new one, in milliseconds
/// (`min.incremental.fetch.session.eviction.ms`).
const EVICTION_MS: i64 = 120_000;
/// So often those partitions of a follower's session count as asked for again that were refused:
/// their roles may have come meanwhile.
const HEAR_REFUSED_MS: i64 = 500;
/// The epoch of a request that asks for a session.
pub const EPOCH_INITIAL: i32 = 0;
/// The epoch of a request that wants none.
pub const EPOCH_FINAL: i32 = -1;

/// A topic as a session knows it: by name up to version 12 (id zero), by id from 13 on (name
/// empty).
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicKey {
    pub name: Arc<str>,
    pub id: TopicId,
}

/// One partition of a fetch.
#[derive(Clone)]
pub struct Entry {
    pub topic: TopicKey,
    pub partition: i32,
    pub fetch_offset: i64,
    pub bytes_max: i32,
    pub current_leader_epoch: i32,
    /// Of the last record before the offset; -1 where the request does not say it.
    pub last_epoch: i32,
    /// Where a follower's own log starts.
    pub held_from: i64,
    /// What this follower's last request came to.
    pub heard: Result<Fetched, Code>,
    /// Of a follower: where its partition says that it moved, and as what.
    pub news: Option<(Arc<News>, u64)>,
    /// What the last response said; -1 before, and after an error.
    pub high_watermark: i64,
    pub log_start: i64,
    /// The partition once it was found. Not an owner: a session outlives its consumer, and the
    /// files of a topic that was deleted meanwhile must not.
    pub handle: Weak<Partition>,
    /// Whether there was such a partition.
    pub found: bool,
}

impl Entry {
    pub fn new(
        topic: TopicKey,
        partition: i32,
        fetch_offset: i64,
        bytes_max: i32,
        current_leader_epoch: i32,
    ) -> Entry {
        Entry {
            topic,
            partition,
            fetch_offset,
            bytes_max,
            current_leader_epoch,
            last_epoch: -1,
            held_from: -1,
            heard: Ok(Fetched::Matches),
            news: None,
            high_watermark: -1,
            log_start: -1,
            handle: Weak::new(),
            found: false,
        }
    }
}

/// The partitions of one fetch, in the order in which they are read; also of a fetch without a
/// session.
#[derive(Default)]
pub struct Session {
    by_turn: BTreeMap<u64, Entry>,
    turns: HashMap<(TopicKey, i32), u64>,
    next_turn: u64,
    /// The epoch of the next request.
    epoch: i32,
    /// Whether topics go by id.
    by_id: bool,
    /// Of a follower's session: what moved since it looked.
    pub news: Arc<News>,
    /// Places of those that it was not told all of, as far as is known.
    owed: BTreeSet<u64>,
    /// Where it goes on, so that a full response does not starve the others.
    turn: u64,
    /// Places of those that the last request named.
    named: Vec<u64>,
    /// When those were heard that had been refused, and when all of them.
    heard_refused_ms: i64,
    heard_all_ms: i64,
}

impl Session {
    /// The epoch of the next request: a request that waits and finds another one is not the newest
    /// any more.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }
    /// Adds the partition, or changes what is asked of it.
    pub fn put(&mut self, e: Entry) -> u64 {
        let key = (e.topic.clone(), e.partition);
        if let Some(turn) = self.turns.get(&key)
            && let Some(known) = self.by_turn.get_mut(turn)
        {
            known.fetch_offset = e.fetch_offset;
            known.bytes_max = e.bytes_max;
            if known.current_leader_epoch != e.current_leader_epoch {
                // What a follower was told in the old one it may not have taken on, and nothing
                // moves it to ask again.
                (known.high_watermark, known.log_start) = (-1, -1);
            }
            known.current_leader_epoch = e.current_leader_epoch;
            (known.last_epoch, known.held_from) = (e.last_epoch, e.held_from);
            return *turn;
        }
        self.turns.insert(key, self.next_turn);
        self.by_turn.insert(self.next_turn, e);
        self.next_turn += 1;
        self.next_turn - 1
    }
    /// What a request names.
    fn take(&mut self, entries: Vec<Entry>, of_node: bool) {
        for e in entries {
            let place = self.put(e);
            if of_node {
                if let Some(e) = self.by_turn.get_mut(&place) {
                    e.news.get_or_insert((self.news.clone(), place));
                }
                self.named.push(place);
                self.owed.insert(place);
            }
        }
    }
    pub fn forget(&mut self, topic: &TopicKey, partition: i32) {
        let Some(turn) = self.turns.remove(&(topic.clone(), partition)) else { return };
        self.owed.remove(&turn);
        if let Some(e) = self.by_turn.remove(&turn)
            && let (Some((news, place)), Some(p)) = (e.news, e.handle.upgrade())
        {
            p.followers.remove(&news, place);
        }
    }

    /// The places of those that a follower's request speaks of. Every `all_ms` these are all of
    /// them: those that it does not name stand where they stood, which keeps them in sync.
    pub fn to_hear(&mut self, now_ms: i64, all_ms: i64) -> Vec<u64> {
        let mut places = std::mem::take(&mut self.named);
        if now_ms - self.heard_all_ms >= all_ms {
            (self.heard_all_ms, self.heard_refused_ms) = (now_ms, now_ms);
            return self.by_turn.keys().copied().collect();
        }
        if now_ms - self.heard_refused_ms >= HEAR_REFUSED_MS {
            self.heard_refused_ms = now_ms;
            places.extend(
                self.by_turn
                    .iter()
                    .filter(|(_, e)| e.heard != Ok(Fetched::Matches))
                    .map(|(place, _)| *place),
            );
        }
        places
    }
    /// The places of those that a follower may have to be told of.
    pub fn owed(&mut self) -> Vec<u64> {
        self.owed.append(&mut self.news.take());
        self.owed.range(self.turn..).chain(self.owed.range(..self.turn)).copied().collect()
    }
    pub fn owe(&mut self, place: u64) {
        self.owed.insert(place);
    }
    /// It was told all of this one, up to now.
    pub fn settle(&mut self, place: u64) {
        self.owed.remove(&place);
    }
    /// Begins with this one the next time.
    pub fn go_on_at(&mut self, place: u64) {
        self.turn = place;
    }
    pub fn entry(&mut self, place: u64) -> Option<&mut Entry> {
        self.by_turn.get_mut(&place)
    }
    /// Puts the partition at the end of the order.
    pub fn to_end(&mut self, topic: &TopicKey, partition: i32) {
        if let Some(turn) = self.turns.get_mut(&(topic.clone(), partition))
            && let Some(e) = self.by_turn.remove(turn)
        {
            *turn = self.next_turn;
            self.by_turn.insert(self.next_turn, e);
            self.next_turn += 1;
        }
    }
    pub fn entries(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.by_turn.values_mut()
    }
    pub fn len(&self) -> usize {
        self.by_turn.len()
    }
    pub fn is_empty(&self) -> bool {
        self.by_turn.is_empty()
    }
}

/// A session that requests share; the lock is held while a response is put together and never
/// across a wait.
pub type Shared = Arc<Mutex<Session>>;

/// What a request asks of the sessions.
pub struct Asked {
    pub session_id: i32,
    pub epoch: i32,
    pub by_id: bool,
    /// Asked by a node for its replicas, which would pay for each fetch without a session.
    pub of_node: bool,
    pub entries: Vec<Entry>,
    pub forgotten: Vec<(TopicKey, i32)>,
}

/// What is to be read.
pub struct Granted {
    pub session: Shared,
    /// The id to answer with; 0: no session.
    pub id: i32,
    /// The session's epoch since this request.
    pub epoch: i32,
    /// Only partitions with news belong into the response.
    pub incremental: bool,
}

/// The cache.
pub struct Sessions {
    max: usize,
    cached: HashMap<i32, Cached>,
}
struct Cached {
    session: Shared,
    used_ms: i64,
    of_node: bool,
}

impl Sessions {
    pub fn new(max: usize) -> Sessions {
        Sessions { max, cached: HashMap::new() }
    }
    pub fn len(&self) -> usize {
        self.cached.len()
    }
    pub fn is_empty(&self) -> bool {
        self.cached.is_empty()
    }

    /// Finds, makes, changes or ends a session as the request asks.
    pub fn request(&mut self, asked: Asked, now_ms: i64, rng: &mut Rng) -> Result<Granted, Code> {
        if asked.epoch == EPOCH_INITIAL || asked.epoch == EPOCH_FINAL {
            if let Some(old) = self.cached.remove(&asked.session_id) {
                let mut old = old.session.lock();
                old.epoch = EPOCH_FINAL;
                old.news.waiters.wake();
            }
            let mut session = Session { by_id: asked.by_id, epoch: 1, ..Session::default() };
            session.take(asked.entries, asked.of_node);
            let wanted = asked.epoch == EPOCH_INITIAL && !session.is_empty();
            let session = Arc::new(Mutex::new(session));
            let id = if wanted { self.keep(&session, asked.of_node, now_ms, rng) } else { 0 };
            return Ok(Granted { session, id, epoch: 1, incremental: false });
        }
        let Some(cached) = self.cached.get_mut(&asked.session_id) else {
            return Err(Code::FETCH_SESSION_ID_NOT_FOUND);
        };
        let shared = cached.session.clone();
        let mut session = shared.lock();
        if session.epoch != asked.epoch {
            return Err(Code::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.by_id != asked.by_id {
            return Err(Code::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        cached.used_ms = now_ms;
        session.epoch = if session.epoch == i32::MAX { 1 } else { session.epoch + 1 };
        session.take(asked.entries, asked.of_node);
        asked.forgotten.iter().for_each(|(topic, partition)| session.forget(topic, *partition));
        session.news.waiters.wake();
        let epoch = session.epoch;
        let id = if session.is_empty() {
            // Nothing is left to read: as Kafka, the session ends here.
            self.cached.remove(&asked.session_id);
            0
        } else {
            asked.session_id
        };
        drop(session);
        Ok(Granted { session: shared, id, epoch, incremental: id != 0 })
    }

    /// Gives the session a place and an id; 0 when there is no room.
    fn keep(&mut self, session: &Shared, of_node: bool, now_ms: i64, rng: &mut Rng) -> i32 {
        if self.cached.len() >= self.max {
            let oldest = self
                .cached
                .iter()
                .filter(|(_, c)| !c.of_node)
                .min_by_key(|(_, c)| c.used_ms)
                .map(|(id, c)| (*id, c.used_ms));
            match oldest {
                Some((id, used_ms)) if of_node || now_ms - used_ms >= EVICTION_MS => {
                    self.cached.remove(&id)
                }
                None if of_node => None,
                _ => return 0,
            };
        }
        let id = loop {
            let id = rng.below(i32::MAX as u64) as i32 + 1;
            if !self.cached.contains_key(&id) {
                break id;
            }
        };
        self.cached.insert(id, Cached { session: session.clone(), used_ms: now_ms, of_node });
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
    ) -> Asked {
        Asked {
            session_id,
            epoch,
            by_id: false,
            of_node: false,
            entries: entries.iter().map(|(t, p)| Entry::new(key(t), *p, 0, 1000, -1)).collect(),
            forgotten: forgotten.iter().map(|(t, p)| (key(t), *p)).collect(),
        }
    }
    fn order(g: &Granted) -> Vec<(String, i32)> {
        g.session.lock().entries().map(|e| (e.topic.name.to_string(), e.partition)).collect()
    }

    #[test]
    fn a_session_lives_through_its_epochs() {
        let (mut s, mut rng) = (Sessions::new(10), Rng::seeded(1));
        let full = s.request(ask(0, 0, &[("a", 0), ("a", 1), ("b", 0)], &[]), 0, &mut rng).unwrap();
        assert!(full.id > 0 && !full.incremental);
        let next = s.request(ask(full.id, 1, &[("c", 0)], &[("a", 1)]), 0, &mut rng).unwrap();
        assert!(next.incremental && next.id == full.id);
        assert_eq!(order(&next), [("a".into(), 0), ("b".into(), 0), ("c".into(), 0)]);
        next.session.lock().to_end(&key("a"), 0);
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
            s.request(Asked { by_id: true, ..ask(full.id, 2, &[], &[]) }, 0, &mut rng).err(),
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

    /// A leader told the watermark while the role changed. The follower did not take it on, and
    /// heard it no more until the next record.
    #[test]
    fn what_was_told_in_another_leader_epoch_is_told_again() {
        let mut session = Session::default();
        let mut told = |leader_epoch| {
            let place = session.put(Entry::new(key("a"), 0, 7, 1000, leader_epoch));
            let entry = session.entry(place).unwrap();
            std::mem::replace(&mut entry.high_watermark, 7)
        };
        assert_eq!([told(1), told(1), told(2), told(2)], [-1, 7, -1, 7]);
    }

    #[test]
    fn the_epoch_wraps_past_0() {
        let (mut s, mut rng) = (Sessions::new(1), Rng::seeded(2));
        let g = s.request(ask(0, 0, &[("a", 0)], &[]), 0, &mut rng).unwrap();
        g.session.lock().epoch = i32::MAX;
        assert!(s.request(ask(g.id, i32::MAX, &[], &[]), 0, &mut rng).is_ok());
        assert!(s.request(ask(g.id, 1, &[], &[]), 0, &mut rng).is_ok());
    }

    #[test]
    fn a_followers_session_looks_at_what_it_was_not_told() {
        let (mut s, mut rng) = (Sessions::new(1), Rng::seeded(4));
        assert!(s.request(ask(0, 0, &[("a", 0)], &[]), 0, &mut rng).unwrap().id > 0);
        let of_node = |asked: Asked| Asked { of_node: true, ..asked };
        let full = s
            .request(of_node(ask(0, 0, &[("a", 0), ("a", 1), ("b", 0)], &[])), 0, &mut rng)
            .unwrap();
        assert!(full.id > 0, "a consumer makes room");
        {
            let mut session = full.session.lock();
            assert_eq!(
                (session.to_hear(0, 4_000), session.to_hear(1, 4_000)),
                (vec![0, 1, 2], vec![])
            );
            session.entry(1).unwrap().heard = Err(Code::NOT_LEADER_FOR_PARTITION);
            assert_eq!(
                (
                    session.to_hear(HEAR_REFUSED_MS, 4_000),
                    session.to_hear(HEAR_REFUSED_MS + 1, 4_000)
                ),
                (vec![1], vec![])
            );
            assert_eq!(session.to_hear(4_000, 4_000), [0, 1, 2]);
            session.go_on_at(1);
            assert_eq!(session.owed(), [1, 2, 0]);
            (0..3).for_each(|place| session.settle(place));
        }
        let next =
            s.request(of_node(ask(full.id, 1, &[("a", 1)], &[("b", 0)])), 600, &mut rng).unwrap();
        let mut session = next.session.lock();
        assert_eq!((session.owed(), session.to_hear(4_001, 4_000)), (vec![1], vec![1]));
        assert!(
            full.epoch != session.epoch() && next.epoch == session.epoch(),
            "who still waits for the first sees that there is another"
        );
    }

    #[test]
    fn a_full_cache_gives_up_only_what_is_stale() {
        let (mut s, mut rng) = (Sessions::new(2), Rng::seeded(3));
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
