//! A model of two brokers, with or without the queue protocol of `wellhead_state::share`.

use crate::share::AcknowledgeType::{self, Accept, Release, Renew};
use crate::share::acknowledgements::AckRange;
use crate::share::session::{ShareRequest, SuspectMode};
use crate::share::state::tests::{LOCK_MS, batch, response};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Result};
use wellhead_wire::messages::ShareFetchResponse;
use wellhead_wire::messages::share_fetch_response::{AcquiredRecords, LostRecords, PartitionData};

pub const PARTITIONS: usize = 2;
pub const ATTEMPTS: u32 = 3;
const JOBS: i64 = 20;
const DISCONNECT_GRACE_MS: i64 = 3_000;
const FAILOVER_GRACE_MS: i64 = 10_000;

/// A partition and offset.
pub type RecordId = (i32, i64);
pub type Response = Result<(i16, ShareFetchResponse)>;

#[derive(Debug, Default)]
pub struct Record {
    /// The member and the expiry.
    lock: Option<(u64, i64)>,
    /// The member whose lock has expired, until the next delivery.
    expired: Option<u64>,
    pub finished: bool,
    pub attempts: u32,
    pub suspect: bool,
    pub isolated: bool,
    pub runs: u32,
    pub succeeded: bool,
}

impl Record {
    pub fn is_locked_by(&self, member: u64) -> bool {
        self.lock.is_some_and(|lock| lock.0 == member)
    }
    fn unlock(&mut self, charged: bool) {
        (self.lock, self.expired, self.isolated) = (None, None, false);
        self.attempts += u32::from(charged);
        self.finished |= self.attempts == ATTEMPTS;
    }
    /// Returns whether the acknowledgement applies.
    fn acknowledge(&mut self, member: u64, ack: &AckRange, now: i64) -> bool {
        if self.finished || !(self.is_locked_by(member) || self.expired == Some(member)) {
            return false;
        }
        match ack.kind {
            Some(Renew) => {
                self.suspect &= self.expired.take().is_none();
                self.lock = Some((member, now + LOCK_MS));
                self.isolated |= ack.isolated;
            }
            Some(Release) => {
                self.suspect &= ack.unprocessed;
                self.unlock(!ack.unprocessed);
            }
            kind => {
                assert!(kind == Some(Accept) && self.succeeded);
                (self.lock, self.finished) = (None, true);
            }
        }
        true
    }
}

pub struct Brokers {
    pub now: i64,
    pub leaders: [i32; PARTITIONS],
    pub records: BTreeMap<RecordId, Record>,
    is_queue: bool,
    log: Bytes,
    /// The next epoch and the partitions, by member and broker.
    sessions: BTreeMap<(u64, i32), (i32, BTreeSet<i32>)>,
}

impl Brokers {
    pub fn new(is_queue: bool) -> Brokers {
        let ids = (0..PARTITIONS as i32).flat_map(|p| (0..JOBS).map(move |offset| (p, offset)));
        let records = ids.map(|id| (id, Record::default())).collect();
        let log = batch(&(0..JOBS).collect::<Vec<_>>()).into();
        Brokers { now: 0, leaders: [0, 1], records, is_queue, log, sessions: BTreeMap::new() }
    }
    pub fn record(&mut self, id: RecordId) -> &mut Record {
        self.records.get_mut(&id).unwrap()
    }
    fn partition(&mut self, p: i32) -> impl Iterator<Item = (i64, &mut Record)> {
        self.records.range_mut((p, 0)..(p, JOBS)).map(|(id, record)| (id.1, record))
    }

    pub fn advance(&mut self, ms: i64) {
        self.now += ms;
        for record in self.records.values_mut() {
            if let Some((member, _)) = record.lock.filter(|lock| lock.1 <= self.now) {
                record.unlock(record.isolated);
                (record.suspect, record.expired) = (self.is_queue, self.is_queue.then_some(member));
            }
        }
    }
    pub fn move_leader(&mut self, p: i32) {
        self.leaders[p as usize] ^= 1;
        self.expire(p, None, FAILOVER_GRACE_MS);
    }
    pub fn disconnect(&mut self, member: u64, node: i32) {
        if self.sessions.remove(&(member, node)).is_some() {
            self.end_session(member, node, DISCONNECT_GRACE_MS);
        }
    }
    fn end_session(&mut self, member: u64, node: i32, grace_ms: i64) {
        for (p, _) in (0..).zip(self.leaders).filter(|(_, leader)| *leader == node) {
            self.expire(p, Some(member), grace_ms);
        }
    }
    fn expire(&mut self, p: i32, member: Option<u64>, grace_ms: i64) {
        let until = self.now + if self.is_queue { grace_ms } else { 0 };
        let locks = self.partition(p).filter_map(|(_, record)| record.lock.as_mut());
        locks.filter(|lock| member.is_none_or(|m| m == lock.0)).for_each(|lock| lock.1 = until);
        self.advance(0);
    }

    pub fn handle(&mut self, member: u64, node: i32, request: &ShareRequest) -> Response {
        let (epoch, listed) = acknowledgements(request);
        let session = self.sessions.entry((member, node)).or_default();
        assert!(epoch == session.0 || epoch == -1);
        assert!(epoch != 0 || listed.values().all(|(_, acks)| acks.is_empty()));
        session.0 += 1;
        let (mut wanted, mut takes_suspect) = (0, false);
        if let ShareRequest::Fetch(r) = request {
            session.1.extend(listed.keys());
            for p in r.forgotten_topics_data.iter().flat_map(|t| &t.partitions) {
                assert!(session.1.remove(p) && !listed.contains_key(p));
            }
            (wanted, takes_suspect) = (r.max_records, r.suspect_mode != SuspectMode::Decline as i8);
        }
        let (fetched, mut partitions) = (session.1.clone(), Vec::new());
        for (p, leader) in (0..).zip(self.leaders) {
            let mut data = PartitionData { partition_index: p, ..Default::default() };
            let error = if leader == node { 0 } else { Code::NOT_LEADER_FOR_PARTITION.0 };
            match listed.get(&p).filter(|(reclaim, acks)| *reclaim || !acks.is_empty()) {
                Some(_) if error != 0 => data.acknowledge_error_code = error,
                Some((reclaim, acks)) => self.acknowledge(member, *reclaim, acks, &mut data),
                None => {}
            }
            if wanted > 0 && fetched.contains(&p) {
                data.error_code = error;
                if error == 0 {
                    self.acquire(member, &mut wanted, &mut takes_suspect, &mut data);
                }
            }
            partitions.push(data);
        }
        if epoch == -1 {
            self.sessions.remove(&(member, node));
            self.end_session(member, node, 0);
        }
        let (version, response) = response(partitions)?;
        Ok((version, ShareFetchResponse { queue_protocol: self.is_queue, ..response }))
    }

    fn acquire(
        &mut self,
        member: u64,
        wanted: &mut i32,
        takes_suspect: &mut bool,
        data: &mut PartitionData,
    ) {
        data.records = self.log.clone();
        let until = self.now + LOCK_MS;
        for (offset, r) in self.partition(data.partition_index) {
            if *wanted > 0 && !r.finished && r.lock.is_none() && (!r.suspect || *takes_suspect) {
                (r.lock, r.expired) = (Some((member, until)), None);
                (*wanted, *takes_suspect) = (if r.suspect { 0 } else { *wanted - 1 }, false);
                data.acquired_records.push(AcquiredRecords {
                    first_offset: offset,
                    last_offset: offset,
                    delivery_count: r.runs as i16 + 1,
                    suspect: r.suspect,
                });
            }
        }
    }

    fn acknowledge(
        &mut self,
        member: u64,
        reclaim: bool,
        acks: &[AckRange],
        data: &mut PartitionData,
    ) {
        assert!(acks.is_sorted_by(|a, b| a.last < b.first), "{acks:?}");
        let now = self.now;
        for (offset, record) in self.partition(data.partition_index) {
            match acks.iter().find(|ack| (ack.first..=ack.last).contains(&offset)) {
                Some(ack) if !record.acknowledge(member, ack, now) => {
                    let finished = record.finished;
                    data.lost_records.push(LostRecords {
                        first_offset: offset,
                        last_offset: offset,
                        finished,
                    });
                }
                None if reclaim && record.is_locked_by(member) => record.unlock(false),
                _ => {}
            }
        }
        if !self.is_queue && !std::mem::take(&mut data.lost_records).is_empty() {
            data.acknowledge_error_code = Code::INVALID_RECORD_STATE.0;
        }
    }
}

/// A request's epoch, and each listed partition's `reclaim` flag and acknowledgements.
fn acknowledgements(request: &ShareRequest) -> (i32, BTreeMap<i32, (bool, Vec<AckRange>)>) {
    macro_rules! read {
        ($request:expr) => {{
            let partitions = $request.topics.iter().flat_map(|t| &t.partitions).map(|p| {
                let acks = p.acknowledgement_batches.iter().map(|b| {
                    let kind = AcknowledgeType::from_id(b.acknowledge_types[0]);
                    let range = AckRange::internal(b.first_offset, b.last_offset, kind);
                    AckRange { unprocessed: b.unprocessed, isolated: b.isolated, ..range }
                });
                (p.partition_index, (p.reclaim, acks.collect()))
            });
            ($request.share_session_epoch, partitions.collect())
        }};
    }
    match request {
        ShareRequest::Fetch(r) => read!(r),
        ShareRequest::Acknowledge(r) => read!(r),
    }
}
