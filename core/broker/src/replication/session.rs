//! The follower's side of an incremental fetch session (KIP-227). No I/O.
//!
//! Requests are numbered and pipelined, so a response may refer to an outdated position.
//! [`FetchSessionHandler::requested`] detects that.

use super::Key;
use crate::partition::replica::FetchPosition;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Code;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};

/// Requests a new session; later epochs count from 1.
const EPOCH_INITIAL: i32 = 0;

/// The fetch parameters of one partition. The leader remembers which high watermark it last sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PartitionFetch {
    pub leader_epoch: i32,
    pub offset: i64,
    pub last_epoch: i32,
    pub log_start: i64,
    pub bytes_max: i32,
}

impl PartitionFetch {
    pub fn new(position: &FetchPosition, bytes_max: i32) -> PartitionFetch {
        PartitionFetch {
            leader_epoch: position.leader_epoch,
            offset: position.offset,
            last_epoch: position.last_epoch,
            log_start: position.log_start,
            bytes_max,
        }
    }
}

#[derive(Debug)]
struct SessionPartition {
    fetch: PartitionFetch,
    /// The first request with these parameters; None until it is sent.
    since: Option<u64>,
    /// The first request in this leader epoch. All later appends came from this leader.
    epoch_since: Option<u64>,
}

/// Builds incremental Fetch requests, like Kafka's class of this name.
#[derive(Debug, Default)]
pub(super) struct FetchSessionHandler {
    /// 0 without a session.
    session_id: i32,
    /// The epoch of the next request.
    epoch: i32,
    /// The request for a new session is in flight.
    opening: bool,
    /// The leader's session cache is full, so every request is a full fetch.
    sessionless: bool,
    partitions: BTreeMap<Key, SessionPartition>,
    /// The partitions of the next request. Those that are not in `partitions` are forgotten.
    changed: BTreeSet<Key>,
    requests: u64,
}

impl FetchSessionHandler {
    /// Adds or updates a partition.
    pub fn set(&mut self, key: Key, fetch: PartitionFetch) {
        let before = self.partitions.get(&key);
        if before.is_some_and(|k| k.fetch == fetch) {
            return;
        }
        let epoch_since = before
            .filter(|k| k.fetch.leader_epoch == fetch.leader_epoch)
            .and_then(|k| k.epoch_since);
        self.partitions.insert(key, SessionPartition { fetch, since: None, epoch_since });
        self.changed.insert(key);
    }
    pub fn remove(&mut self, key: Key) {
        if self.partitions.remove(&key).is_some() {
            self.changed.insert(key);
        }
    }
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }
    pub fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }
    /// Only an established session allows pipelining.
    pub fn is_established(&self) -> bool {
        self.session_id != 0 && self.epoch != EPOCH_INITIAL
    }

    /// The next request and its number. A session's first request does not wait at the leader,
    /// because no partition could be added meanwhile.
    pub fn request(&mut self, max_wait_ms: i32) -> (u64, FetchRequest) {
        let full = self.epoch == EPOCH_INITIAL;
        if full {
            self.changed = self.partitions.keys().copied().collect();
        }
        self.requests += 1;
        let number = self.requests;

        let mut topics: Vec<FetchTopic> = Vec::new();
        let mut forgotten: Vec<ForgottenTopic> = Vec::new();
        for _ in 0..CLIENT_REQUEST_ELEMENTS_MAX {
            let Some(key) = self.changed.pop_first() else { break };
            let (topic_id, partition) = key;
            if let Some(known) = self.partitions.get_mut(&key) {
                known.since.get_or_insert(number);
                known.epoch_since.get_or_insert(number);
                let p = partition_of(partition, known.fetch);
                match topics.last_mut().filter(|t| t.topic_id == topic_id) {
                    Some(t) => t.partitions.push(p),
                    None => topics.push(FetchTopic {
                        topic_id,
                        partitions: vec![p],
                        ..FetchTopic::default()
                    }),
                }
            } else {
                match forgotten.last_mut().filter(|t| t.topic_id == topic_id) {
                    Some(t) => t.partitions.push(partition),
                    None => forgotten.push(ForgottenTopic {
                        topic_id,
                        partitions: vec![partition],
                        ..ForgottenTopic::default()
                    }),
                }
            }
        }

        let request = FetchRequest {
            max_wait_ms: if full && !self.sessionless { 0 } else { max_wait_ms },
            session_id: self.session_id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: forgotten,
            ..FetchRequest::default()
        };

        if full {
            self.opening = true;
        } else {
            self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
        }
        (number, request)
    }

    /// Handles the top-level fields of a response. An error restarts the session.
    pub fn on_response(&mut self, code: Code, session_id: i32) -> Result<(), Code> {
        if !code.is_ok() {
            self.restart();
            return Err(code);
        }
        if self.opening {
            self.opening = false;
            self.sessionless = session_id == 0;
            (self.session_id, self.epoch) = (session_id, i32::from(!self.sessionless));
        } else if session_id == 0 {
            // The session closed with its last partition.
            self.restart();
        }
        Ok(())
    }

    /// The partition's parameters, or None if they have changed since that request.
    pub fn requested(&self, key: Key, request: u64) -> Option<PartitionFetch> {
        self.partitions
            .get(&key)
            .filter(|k| k.since.is_some_and(|since| since <= request))
            .map(|k| k.fetch)
    }

    /// The leader epoch, or None if it has changed since that request. The high watermark of an
    /// otherwise outdated response still counts, because the leader sends it only once.
    pub fn requested_epoch(&self, key: Key, request: u64) -> Option<i32> {
        self.partitions
            .get(&key)
            .filter(|k| k.epoch_since.is_some_and(|since| since <= request))
            .map(|k| k.fetch.leader_epoch)
    }

    /// The next request replaces the session, whose state on the leader is unknown.
    pub fn restart(&mut self) {
        (self.epoch, self.opening) = (EPOCH_INITIAL, false);
        self.changed.clear();
        self.partitions.values_mut().for_each(|k| (k.since, k.epoch_since) = (None, None));
    }
}

fn partition_of(partition: i32, fetch: PartitionFetch) -> FetchPartition {
    FetchPartition {
        partition,
        current_leader_epoch: fetch.leader_epoch,
        fetch_offset: fetch.offset,
        last_fetched_epoch: fetch.last_epoch,
        log_start_offset: fetch.log_start,
        partition_max_bytes: fetch.bytes_max,
        ..FetchPartition::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;

    const A: Key = (TopicId([1; 16]), 0);
    const B: Key = (TopicId([1; 16]), 1);
    const C: Key = (TopicId([2; 16]), 0);

    fn fetch(offset: i64) -> PartitionFetch {
        PartitionFetch { leader_epoch: 3, offset, last_epoch: 2, log_start: 0, bytes_max: 100 }
    }
    fn named(r: &FetchRequest) -> Vec<(Key, i64)> {
        let of = |t: &FetchTopic| {
            t.partitions
                .iter()
                .map(|p| ((t.topic_id, p.partition), p.fetch_offset))
                .collect::<Vec<_>>()
        };
        r.topics.iter().flat_map(of).collect()
    }
    fn forgotten(r: &FetchRequest) -> Vec<Key> {
        let of =
            |t: &ForgottenTopic| t.partitions.iter().map(|p| (t.topic_id, *p)).collect::<Vec<_>>();
        r.forgotten_topics_data.iter().flat_map(of).collect()
    }
    fn opened() -> FetchSessionHandler {
        let mut a = FetchSessionHandler::default();
        for (key, offset) in [(A, 10), (B, 20), (C, 30)] {
            a.set(key, fetch(offset));
        }
        let (_, r) = a.request(500);
        assert_eq!((r.session_id, r.session_epoch, r.max_wait_ms), (0, 0, 0));
        assert_eq!((named(&r), r.topics.len()), (vec![(A, 10), (B, 20), (C, 30)], 2));
        assert!(!a.is_established(), "nothing can be added before the session has its id");
        a.on_response(Code::NONE, 7).unwrap();
        a
    }

    #[test]
    fn a_request_names_what_changed() {
        let mut a = opened();
        let (_, r) = a.request(500);
        assert_eq!((r.session_id, r.session_epoch, r.max_wait_ms, named(&r)), (7, 1, 500, vec![]));
        a.set(A, fetch(10));
        assert!(!a.has_changes());
        a.set(B, fetch(21));
        a.remove(C);
        let (_, r) = a.request(500);
        assert_eq!((r.session_epoch, named(&r), forgotten(&r)), (2, vec![(B, 21)], vec![C]));
        a.set(C, fetch(30));
        assert_eq!(named(&a.request(500).1), [(C, 30)]);
    }

    #[test]
    fn a_response_applies_only_to_the_requested_position() {
        let mut a = opened();
        let (first, _) = a.request(500);
        a.set(A, fetch(11));
        assert_eq!(a.requested(A, first), None, "not sent yet");
        let (second, _) = a.request(500);
        assert_eq!((a.requested(A, first), a.requested(A, second)), (None, Some(fetch(11))));
        assert_eq!(
            (a.requested(B, first), a.requested(B, second)),
            (Some(fetch(20)), Some(fetch(20)))
        );
        // Its watermark counts as long as the same leader is followed.
        assert_eq!((a.requested_epoch(A, first), a.requested_epoch(A, second)), (Some(3), Some(3)));
        a.set(A, PartitionFetch { leader_epoch: 4, ..fetch(11) });
        assert_eq!(a.requested_epoch(A, second), None);
        let (third, _) = a.request(500);
        assert_eq!((a.requested_epoch(A, second), a.requested_epoch(A, third)), (None, Some(4)));
        a.remove(B);
        a.set(B, fetch(20));
        assert_eq!(a.requested_epoch(B, third), None);
    }

    #[test]
    fn a_lost_session_is_replaced() {
        let mut a = opened();
        a.remove(B);
        assert_eq!(
            a.on_response(Code::FETCH_SESSION_ID_NOT_FOUND, 0),
            Err(Code::FETCH_SESSION_ID_NOT_FOUND)
        );
        let (_, r) = a.request(500);
        assert_eq!(
            (r.session_id, r.session_epoch, named(&r), forgotten(&r)),
            (7, 0, vec![(A, 10), (C, 30)], vec![])
        );
    }

    #[test]
    fn without_a_session_everything_is_named_each_time() {
        let mut a = FetchSessionHandler::default();
        a.set(A, fetch(1));
        a.set(B, fetch(2));
        assert_eq!(a.request(500).1.max_wait_ms, 0);
        a.on_response(Code::NONE, 0).unwrap();
        for _ in 0..2 {
            let (_, r) = a.request(500);
            assert_eq!(
                (r.session_epoch, r.max_wait_ms, named(&r).len(), a.is_established()),
                (0, 500, 2, false)
            );
            a.on_response(Code::NONE, 0).unwrap();
        }
    }

    #[test]
    fn a_session_ends_with_its_last_partition() {
        let mut a = opened();
        [A, B, C].into_iter().for_each(|k| a.remove(k));
        let (_, r) = a.request(0);
        assert_eq!((r.session_id, r.session_epoch, forgotten(&r)), (7, 1, vec![A, B, C]));
        a.on_response(Code::NONE, 0).unwrap();
        assert!(a.is_empty() && !a.is_established());
    }
}
