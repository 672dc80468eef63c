//! An incremental fetch session with one broker (KIP-227, Kafka's `FetchSessionHandler`).
//!
//! While `epoch` is above 0, `sent` mirrors the broker's session. Any uncertainty starts a new
//! session.

use crate::types::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, TopicId};
use wellhead_wire::messages::FetchRequest;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};

/// The fetch parameters of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchTarget {
    pub topic_id: TopicId,
    pub offset: i64,
    pub leader_epoch: i32,
    pub bytes_max: i32,
}

#[derive(Debug, Default)]
pub(crate) struct FetchSession {
    id: i32,
    epoch: i32,
    sent: BTreeMap<TopicPartition, FetchTarget>,
    /// The last reported watermarks. Responses omit unchanged partitions.
    watermarks: BTreeMap<TopicPartition, Watermarks>,
    /// Where the next request resumes, if the last one reached the partition limit.
    from: Option<TopicPartition>,
}

/// A partition's high watermark, last stable offset and log start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Watermarks {
    pub high: i64,
    pub last_stable: i64,
    pub low: i64,
}

impl FetchSession {
    /// Fills in the session and partitions of the next request. If the targets exceed the request
    /// limit, the wait is shortened and the next request has the rest.
    pub fn next(
        &mut self,
        targets: &BTreeMap<TopicPartition, FetchTarget>,
        request: &mut FetchRequest,
    ) {
        // A recreated topic has a new id, so the session with the old id must end.
        let renamed = targets
            .iter()
            .any(|(tp, w)| self.sent.get(tp).is_some_and(|s| s.topic_id != w.topic_id));
        if renamed {
            self.reset();
        }

        let full = self.epoch == 0;
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        request.topics.clear();
        request.forgotten_topics_data.clear();

        let first = self.from.take();
        let behind = first.iter().flat_map(|f| targets.range(f..));
        let before = targets.iter().take_while(|(tp, _)| first.as_ref().is_none_or(|f| *tp < f));
        let mut named = Vec::new();
        for (tp, w) in behind.chain(before) {
            if !full && self.sent.get(tp) == Some(w) {
                continue;
            }
            if named.len() == CLIENT_REQUEST_ELEMENTS_MAX {
                self.from = Some(tp.clone());
                request.max_wait_ms /= (targets.len() / CLIENT_REQUEST_ELEMENTS_MAX + 1) as i32;
                break;
            }

            named.push((tp, w));
            let partition = FetchPartition {
                partition: tp.partition,
                current_leader_epoch: w.leader_epoch,
                fetch_offset: w.offset,
                partition_max_bytes: w.bytes_max,
                ..FetchPartition::default()
            };
            match request.topics.last_mut().filter(|t| *t.topic == *tp.topic) {
                Some(t) => t.partitions.push(partition),
                None => request.topics.push(FetchTopic {
                    topic: tp.topic.to_string(),
                    topic_id: w.topic_id,
                    partitions: vec![partition],
                }),
            }
        }

        for (tp, s) in self.sent.iter().filter(|(tp, _)| !full && !targets.contains_key(tp)) {
            match request.forgotten_topics_data.last_mut().filter(|t| *t.topic == *tp.topic) {
                Some(t) => t.partitions.push(tp.partition),
                None => request.forgotten_topics_data.push(ForgottenTopic {
                    topic: tp.topic.to_string(),
                    topic_id: s.topic_id,
                    partitions: vec![tp.partition],
                }),
            }
        }

        if self.from.is_none() {
            self.sent.clone_from(targets);
        } else {
            self.sent.retain(|tp, _| !full && targets.contains_key(tp));
            self.sent.extend(named.into_iter().map(|(tp, w)| (tp.clone(), *w)));
        }
    }

    /// Advances the session. Returns false if it has ended and a full request is needed.
    pub fn on_response(&mut self, error: Code, session_id: i32) -> bool {
        match error {
            Code::FETCH_SESSION_ID_NOT_FOUND | Code::INVALID_FETCH_SESSION_EPOCH | Code(106) => {
                self.reset();
                false
            }
            _ if session_id == 0 => {
                // The broker created no session: its cache is full, or it is too old.
                self.reset();
                true
            }
            _ => {
                self.id = session_id;
                self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
                true
            }
        }
    }

    /// Records a partition's watermarks from a response.
    pub fn watermarks(&mut self, tp: &TopicPartition, watermarks: Watermarks) {
        self.watermarks.insert(tp.clone(), watermarks);
    }
    /// The session's partitions that a response omitted, with their last watermarks.
    pub fn unchanged<'a>(
        &'a self,
        named: &'a BTreeSet<TopicPartition>,
    ) -> impl Iterator<Item = (&'a TopicPartition, i64, Watermarks)> {
        let left_out = self.sent.iter().filter(|(tp, _)| self.epoch > 0 && !named.contains(tp));
        left_out.filter_map(|(tp, w)| self.watermarks.get(tp).map(|e| (tp, w.offset, *e)))
    }

    /// Starts a new session, as is needed after a lost connection or response.
    pub fn reset(&mut self) {
        *self = Self { from: self.from.take(), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Write;

    fn wants(rows: &[(&str, i32, i64)]) -> BTreeMap<TopicPartition, FetchTarget> {
        rows.iter()
            .map(|(t, p, offset)| {
                (
                    TopicPartition::new(*t, *p),
                    FetchTarget {
                        topic_id: TopicId([t.as_bytes()[0]; 16]),
                        offset: *offset,
                        leader_epoch: -1,
                        bytes_max: 9,
                    },
                )
            })
            .collect()
    }
    /// `id/epoch t0@5 u1@6 -t1`
    fn text(r: &FetchRequest) -> String {
        let mut out = format!("{}/{}", r.session_id, r.session_epoch);
        for t in &r.topics {
            for p in &t.partitions {
                write!(out, " {}{}@{}", t.topic, p.partition, p.fetch_offset)
                    .expect("a string takes all");
            }
        }
        for t in &r.forgotten_topics_data {
            for p in &t.partitions {
                write!(out, " -{}{p}", t.topic).expect("a string takes all");
            }
        }
        out
    }

    #[test]
    fn only_changes_are_sent_until_the_session_is_in_doubt() {
        let (mut s, mut r) = (FetchSession::default(), FetchRequest::default());
        let mut step = |rows: &[(&str, i32, i64)], code: Code, id: i32| {
            s.next(&wants(rows), &mut r);
            let message = text(&r);
            (message, s.on_response(code, id))
        };
        let ok = Code::NO_ERROR;
        assert_eq!(step(&[("t", 0, 5), ("t", 1, 5)], ok, 77), ("0/0 t0@5 t1@5".into(), true));
        assert_eq!(step(&[("t", 0, 8), ("t", 1, 5)], ok, 77), ("77/1 t0@8".into(), true));
        assert_eq!(step(&[("t", 0, 8), ("u", 0, 0)], ok, 77), ("77/2 u0@0 -t1".into(), true));
        assert_eq!(
            step(&[("t", 0, 8), ("u", 0, 0)], Code::FETCH_SESSION_ID_NOT_FOUND, 0),
            ("77/3".into(), false)
        );
        assert_eq!(step(&[("t", 0, 8), ("u", 0, 0)], ok, 0), ("0/0 t0@8 u0@0".into(), true));
        assert_eq!(step(&[("t", 0, 8)], ok, 0), ("0/0 t0@8".into(), true));
    }

    /// Each is asked for sooner or later, whether the broker keeps sessions or not, and no request
    /// is larger than a broker takes.
    #[test]
    fn many_partitions_are_asked_for_in_turns() {
        let rows: Vec<_> =
            (0..2 * CLIENT_REQUEST_ELEMENTS_MAX as i32 + 3).map(|p| ("t", p, 5)).collect();
        let targets = wants(&rows);
        for session in [0, 7] {
            let (mut s, mut asked) = (FetchSession::default(), BTreeSet::new());
            for turn in 0..3 {
                let mut r = FetchRequest { max_wait_ms: 500, ..FetchRequest::default() };
                s.next(&targets, &mut r);
                let named: Vec<i32> = r
                    .topics
                    .iter()
                    .flat_map(|t| t.partitions.iter().map(|p| p.partition))
                    .collect();
                assert!(
                    named.len() <= CLIENT_REQUEST_ELEMENTS_MAX && !named.is_empty(),
                    "turn {turn}"
                );
                assert!(r.forgotten_topics_data.is_empty());
                asked.extend(named);
                assert!(s.on_response(Code::NO_ERROR, session));
            }
            assert_eq!(asked.len(), targets.len(), "session {session}");
            let mut r = FetchRequest { max_wait_ms: 500, ..FetchRequest::default() };
            s.next(&targets, &mut r);
            // With a session there is nothing left to say, and the broker may wait for records.
            assert_eq!(
                (r.topics.is_empty(), r.max_wait_ms),
                if session == 7 { (true, 500) } else { (false, 500 / 3) }
            );
        }
    }

    #[test]
    fn a_recreated_topic_starts_a_new_session() {
        let (mut s, mut r) = (FetchSession::default(), FetchRequest::default());
        s.next(&wants(&[("t", 0, 5)]), &mut r);
        assert!(s.on_response(Code::NO_ERROR, 9));
        let mut again = wants(&[("t", 0, 0)]);
        for w in again.values_mut() {
            w.topic_id = TopicId([9; 16]);
        }
        s.next(&again, &mut r);
        assert_eq!(text(&r), "0/0 t0@0");
    }

    /// A consumer that sought to the end of a known partition must get an EOF event, although the
    /// broker omits the partition.
    #[test]
    fn partitions_omitted_from_a_response_are_unchanged() {
        let mut s = FetchSession::default();
        let mut r = FetchRequest::default();
        s.next(&wants(&[("t", 0, 5), ("t", 1, 6)]), &mut r);
        let watermarks = Watermarks { high: 5, last_stable: 5, low: 0 };
        let first = TopicPartition::new("t", 0);
        s.watermarks(&first, watermarks);
        assert_eq!(s.unchanged(&BTreeSet::new()).count(), 0, "there is no session yet");
        assert!(s.on_response(Code::NO_ERROR, 7));
        assert_eq!(
            s.unchanged(&BTreeSet::new()).collect::<Vec<_>>(),
            [(&first, 5, watermarks)],
            "of the other nothing was reported"
        );
        assert_eq!(s.unchanged(&BTreeSet::from([first.clone()])).count(), 0);
        s.reset();
        assert_eq!(s.unchanged(&BTreeSet::new()).count(), 0);
    }
}
