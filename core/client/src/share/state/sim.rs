//! A seeded simulation of share consumers against a model of two brokers, with lost requests and
//! responses, leader changes, expired locks, failing workers and restarts.
//!
//! Requests follow the session protocol; only processed records are accepted; each acknowledgement
//! gets a result, which is a success only if the broker applied it; and the queue drains.

use super::tests::{LOCK_MS, WireAcks, assign, batch, consumer, contents, response};
use super::*;
use crate::share::AcknowledgeType::{self, Accept, Release, Renew};
use crate::share::session::ShareRequest;
use bytes::Bytes;
use std::collections::BTreeSet;
use wellhead_base::env::Rng;
use wellhead_wire::messages::ShareFetchResponse;
use wellhead_wire::messages::share_fetch_response::{AcquiredRecords, PartitionData};

const PARTITIONS: usize = 3;
const OFFSETS: i64 = 30;
const FAULTY_STEPS: i64 = 600;

/// A partition and offset.
type RecordId = (i32, i64);
/// A client and broker.
type SessionId = (usize, i32);
type Response = Result<(i16, ShareFetchResponse)>;

fn is_gap(offset: i64) -> bool {
    offset % 7 == 3
}

#[derive(Default)]
struct Brokers {
    now: i64,
    log: Bytes,
    leaders: [i32; PARTITIONS],
    /// The next epoch and the partitions.
    sessions: BTreeMap<SessionId, (i32, BTreeSet<i32>)>,
    /// The owner and the expiry.
    locks: BTreeMap<RecordId, (SessionId, i64)>,
    finished: BTreeSet<RecordId>,
    processed: BTreeSet<RecordId>,
    /// The acknowledgements that were applied and not yet reported, by client.
    applied: Vec<(usize, RecordId)>,
}

impl Brokers {
    fn disconnect(&mut self, id: SessionId) {
        self.sessions.remove(&id);
        self.locks.retain(|_, lock| lock.0 != id);
    }

    fn handle(&mut self, id: SessionId, request: &ShareRequest) -> Response {
        self.locks.retain(|_, lock| lock.1 > self.now);
        let (epoch, listed) = contents(request);
        let renews = listed.values().flatten().any(|r| r.2 == Renew as i8);
        assert_eq!(renews, matches!(request, ShareRequest::Acknowledge(r) if r.is_renew_ack));

        if epoch == 0 {
            assert!(
                matches!(request, ShareRequest::Fetch(_)) && listed.values().all(Vec::is_empty)
            );
            self.sessions.insert(id, Default::default());
        }
        let session = self.sessions.get_mut(&id).ok_or(Code::SHARE_SESSION_NOT_FOUND)?;
        assert!(epoch == session.0 || epoch == -1);
        session.0 += 1;

        let mut wanted = 0;
        if let ShareRequest::Fetch(r) = request {
            session.1.extend(listed.keys());
            for p in r.forgotten_topics_data.iter().flat_map(|t| &t.partitions) {
                assert!(session.1.remove(p) && !listed.contains_key(p));
            }
            wanted = r.max_records as usize;
        }

        let (fetched, mut partitions) = (session.1.clone(), Vec::new());
        for p in 0..PARTITIONS as i32 {
            let mut data = PartitionData {
                partition_index: p,
                records: self.log.clone(),
                ..Default::default()
            };
            if listed.get(&p).is_some_and(|acks| !self.acknowledge(id, p, acks)) {
                data.acknowledge_error_code = Code::INVALID_RECORD_STATE.0;
            }
            let fetches = wanted > 0 && fetched.contains(&p);
            if fetches && self.leaders[p as usize] != id.1 {
                data.error_code = Code::NOT_LEADER_FOR_PARTITION.0;
            } else if fetches {
                data.acquired_records = self.acquire(id, p, wanted);
                wanted -= data.acquired_records.len();
            }
            partitions.push(data);
        }

        if epoch == -1 {
            self.disconnect(id);
        }
        response(partitions)
    }

    fn acquire(&mut self, id: SessionId, partition: i32, max: usize) -> Vec<AcquiredRecords> {
        let available = |r: &RecordId| !self.finished.contains(r) && !self.locks.contains_key(r);
        let records: Vec<_> =
            (0..OFFSETS).map(|o| (partition, o)).filter(available).take(max).collect();
        self.locks.extend(records.iter().map(|r| (*r, (id, self.now + LOCK_MS))));
        records
            .iter()
            .map(|r| AcquiredRecords {
                first_offset: r.1,
                last_offset: r.1,
                delivery_count: 1,
                suspect: false,
            })
            .collect()
    }

    /// Applies all acknowledgements or none.
    fn acknowledge(&mut self, id: SessionId, partition: i32, acks: &WireAcks) -> bool {
        assert!(acks.is_sorted_by(|a, b| a.1 < b.0), "{acks:?}");
        let records = || {
            acks.iter().flat_map(|&(first, last, kind)| {
                (first..=last).map(move |o| ((partition, o), kind))
            })
        };
        if !records().all(|(r, _)| self.locks.get(&r).is_some_and(|lock| lock.0 == id)) {
            return false;
        }
        for (record, kind) in records() {
            self.locks.remove(&record);
            self.applied.push((id.0, record));
            match AcknowledgeType::from_id(kind) {
                Some(Renew) => drop(self.locks.insert(record, (id, self.now + LOCK_MS))),
                Some(Release) => {}
                Some(_) => {
                    assert!(self.processed.contains(&record) && self.finished.insert(record));
                }
                None => assert!(is_gap(record.1) && self.finished.insert(record)),
            }
        }
        true
    }
}

struct Client {
    id: usize,
    state: ShareState,
    requests: BTreeMap<i32, ShareRequest>,
    responses: BTreeMap<i32, Response>,
    /// Polled records with their batch ids.
    work: Vec<(u64, RecordId)>,
    /// Acknowledgements without a result.
    awaited: BTreeSet<RecordId>,
}

impl Client {
    fn new(id: usize, brokers: &Brokers, rng: &mut Rng) -> Client {
        let mut state = consumer(["implicit", "explicit"][rng.below(2) as usize], &brokers.leaders);
        state.reports.include_successes = true;
        let (requests, responses, work, awaited) = Default::default();
        Client { id, state, requests, responses, work, awaited }
    }

    /// Moves the session with one broker a step forward.
    fn exchange(&mut self, node: i32, brokers: &mut Brokers, lost: bool) {
        if let Some(response) = self.responses.remove(&node) {
            let response = if lost { Err(Code::TRANSPORT.into()) } else { response };
            if !self.state.on_response(node, response, brokers.now) {
                brokers.disconnect((self.id, node));
            }
        } else if let Some(request) = self.requests.remove(&node) {
            if lost {
                brokers.disconnect((self.id, node));
            }
            self.responses.insert(node, brokers.handle((self.id, node), &request));
        } else {
            self.requests.extend(self.state.next_request(node, brokers.now).map(|r| (node, r)));
        }
    }

    fn poll(&mut self, max: usize, brokers: &mut Brokers) {
        self.state.acknowledge_implicitly(brokers.now);
        let (events, before) = (self.state.poll(max, brokers.now).unwrap(), self.work.len());
        self.handle(events, brokers);
        assert!(self.work.len() - before <= max);
    }

    fn handle(&mut self, events: Vec<ShareEvent>, brokers: &mut Brokers) {
        for event in events {
            match event {
                ShareEvent::Records(b) => {
                    self.work.extend(b.iter().map(|r| (b.id, (r.partition(), r.offset))));
                }
                ShareEvent::Acknowledged(result) => {
                    for record in
                        result.offsets.into_iter().flatten().map(|o| (result.partition, o))
                    {
                        self.awaited.remove(&record);
                        if result.error.is_none() {
                            let applied =
                                brokers.applied.iter().rposition(|a| *a == (self.id, record));
                            brokers.applied.swap_remove(applied.expect("a success was applied"));
                        }
                    }
                }
                ShareEvent::Error(e) => panic!("{e}"),
            }
        }
    }

    fn process(&mut self, brokers: &mut Brokers, rng: &mut Rng) {
        let (batch, record) = self.work.swap_remove(rng.below(self.work.len() as u64) as usize);
        let kind = [Accept, Accept, Accept, Release, Renew][rng.below(5) as usize];
        match kind {
            Accept => drop(brokers.processed.insert(record)),
            Renew => self.work.push((batch, record)),
            _ => {}
        }
        if kind != Accept || self.state.cfg.explicit {
            self.state.acknowledge(batch, record.1, kind, None, brokers.now).unwrap();
            self.awaited.extend((kind != Renew).then_some(record));
        }
    }

    /// Closes in the middle of the work. With few steps, the close times out.
    fn close(&mut self, brokers: &mut Brokers, steps: u64) {
        self.state.begin_close(brokers.now);
        for node in 0..2 {
            (0..steps).for_each(|_| self.exchange(node, brokers, false));
            assert!(steps < 9 || !brokers.sessions.contains_key(&(self.id, node)));
            brokers.disconnect((self.id, node));
        }
        self.state.finish_close();
        let events = self.state.take_events();
        self.handle(events, brokers);
        assert!(self.awaited.is_empty(), "no result for {:?}", self.awaited);
    }
}

fn run(seed: u64, log: &Bytes) {
    let mut rng = Rng::seeded(seed);
    let mut brokers = Brokers { log: log.clone(), leaders: [0, 1, 0], ..Default::default() };
    let mut clients = [0, 1].map(|id| Client::new(id, &brokers, &mut rng));
    for step in 0..20_000 {
        let (faulty, c) = (step < FAULTY_STEPS, &mut clients[rng.below(2) as usize]);
        brokers.now += 3;
        match rng.below(200) {
            0 if faulty => {
                let partition = rng.below(PARTITIONS as u64) as i32;
                brokers.leaders[partition as usize] ^= 1;
                brokers.locks.retain(|record, _| record.0 != partition);
            }
            1 if faulty => {
                c.close(&mut brokers, rng.below(18));
                *c = Client::new(c.id, &brokers, &mut rng);
            }
            2 if faulty => {
                c.work.clear();
                c.state.release_delivered(brokers.now);
            }
            3..6 if faulty => brokers.now += rng.below(LOCK_MS as u64) as i64,
            6 if faulty => assign(&mut c.state, &brokers.leaders[..rng.below(3) as usize]),
            0..14 => assign(&mut c.state, &brokers.leaders),
            14..22 => c.state.on_tick(brokers.now),
            22..50 if c.work.is_empty() || c.state.cfg.explicit && c.work.len() < 8 => {
                c.poll(1 + rng.below(12) as usize, &mut brokers);
            }
            22..100 if !c.work.is_empty() => c.process(&mut brokers, &mut rng),
            _ => c.exchange(rng.below(2) as i32, &mut brokers, faulty && rng.below(30) == 0),
        }
        if brokers.finished.len() == PARTITIONS * OFFSETS as usize {
            return clients.iter_mut().for_each(|c| c.close(&mut brokers, 9));
        }
    }
    panic!("the queue does not drain");
}

#[test]
fn only_processed_records_are_accepted_and_the_queue_drains() {
    let offsets: Vec<i64> = (0..OFFSETS).filter(|o| !is_gap(*o)).collect();
    let log: Bytes = offsets.chunks(9).flat_map(batch).collect();
    for seed in wellhead_base::testing::seeds(0..100) {
        println!("seed {seed}");
        run(seed, &log);
    }
}
