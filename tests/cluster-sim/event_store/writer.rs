//! A command handler: it reads an account, and appends a withdrawal unless the account has changed.

use super::history::{Call, EventId, History, Outcome};
use super::{ACCOUNTS, TOPIC, partition_of};
use crate::transactions::{Client, Record, batch, requests};
use crate::world::Step;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_record::BuilderOptions;
use wellhead_wire::event_store::{
    AppendIfRequest, Condition, KeyVersion, ReadKeyRequest, ReadKeyResponse, Status,
};

const TIMEOUT_MS: i32 = 500;
/// Above the ids that the cluster assigns.
const FIRST_PRODUCER_ID: i64 = 1 << 40;

pub struct Writer<'a> {
    client: &'a Rc<Client>,
    history: &'a RefCell<History>,
    snapshots: BTreeMap<u8, Snapshot>,
    /// The id and next sequence number of each account's producer, while it is not in use.
    producers: BTreeMap<u8, (i64, i32)>,
}

/// What a writer knows of an account.
#[derive(Clone, Copy, Default)]
struct Snapshot {
    last_event: Option<EventId>,
    version: Option<KeyVersion>,
    /// The version follows the account's own batch, which no erasure rewrites.
    is_from_append: bool,
}

impl<'a> Writer<'a> {
    pub fn new(client: &'a Rc<Client>, history: &'a RefCell<History>) -> Self {
        Self { client, history, snapshots: BTreeMap::new(), producers: BTreeMap::new() }
    }

    /// Ends with a withdrawal that succeeds after the faults.
    pub async fn run(mut self, is_tiered: bool) -> Step {
        let client = self.client;
        loop {
            let (account, is_last) = (client.pick(&ACCOUNTS), client.draining.get());
            if client.chance(5) {
                self.snapshots.remove(&account);
            }
            // Without its chunk, the CRC of the batch before a log's start is unknown.
            if client.chance(10) && !is_tiered {
                self.append_to_restored_version(account).await?;
            }
            if client.chance(85) {
                self.read(account).await?;
            }
            match self.withdraw(account).await? {
                Outcome::Acknowledged if is_last => return Ok(()),
                Outcome::Conflict if client.chance(50) => self.read(account).await?,
                _ => {}
            }
            client.sleep_up_to(client.pick(&[20, 600])).await;
        }
    }

    /// Only reads, so that a stalled append does not keep it away from a deposed leader.
    pub async fn watch(mut self, account: u8) -> Step {
        while !self.client.draining.get() {
            self.read(account).await?;
            self.client.sleep_up_to(100).await;
        }
        Ok(())
    }

    fn tick(&self) -> u64 {
        self.history.borrow_mut().tick()
    }

    fn snapshot(&self, account: u8) -> Snapshot {
        self.snapshots.get(&account).copied().unwrap_or_default()
    }

    /// Updates the account's snapshot.
    async fn read(&mut self, account: u8) -> Step {
        let count = self.client.pick(&[0, 0, 0, 1, 3]);
        let known = if count == 0 { self.snapshot(account) } else { Snapshot::default() };
        let mut request = ReadKeyRequest {
            topic: TOPIC.into(),
            partition: partition_of(account).1,
            key: vec![account].into(),
            after: known.version,
            last: count as i32,
            max_bytes: self.client.pick(&[if count == 0 { 500 } else { 1 }, 1 << 20]),
            timeout_ms: TIMEOUT_MS,
            ..ReadKeyRequest::default()
        };

        let (invoked, mut events, mut version) = (self.tick(), Vec::new(), None);
        loop {
            let Some(page) = self.read_page(account, &request).await? else { return Ok(()) };
            let batches = batch::decode(partition_of(account), &page.records)?;
            let ids = batches.iter().flat_map(|b| &b.records).map(|record| record.id);
            if count == 0 {
                events.extend(ids);
                (request.after, version) = (Some(page.version), Some(page.version));
            } else {
                events.splice(..0, ids);
                version.get_or_insert(page.version);
                request.last = count as i32 - events.len() as i32;
                request.end_offset = page.resume_offset.unwrap_or_default();
            }
            if page.resume_offset.is_none() {
                break;
            }
        }

        let last_event = events.last().copied().or(known.last_event);
        self.snapshots.insert(account, Snapshot { last_event, version, is_from_append: false });
        self.client.mark("reads by key");
        let call = match count {
            0 => Call::ReadAfter { known: known.last_event, events },
            _ => Call::ReadLast { count, events },
        };
        self.record(account, invoked, call);
        Ok(())
    }

    /// None if a few attempts fail.
    async fn read_page(
        &self,
        account: u8,
        request: &ReadKeyRequest,
    ) -> Step<Option<ReadKeyResponse>> {
        for _ in 0..3 {
            let leader = self.client.leader(partition_of(account));
            match self.client.call(leader, (0, request.clone())).await? {
                Some(page) if page.status.error_code.is_ok() => return Ok(Some(page)),
                Some(page) => self.check_retriable(&page.status)?,
                None => {}
            }
            self.client.sleep_up_to(200).await;
        }
        Ok(None)
    }

    async fn withdraw(&mut self, account: u8) -> Step<Outcome> {
        let Snapshot { last_event: predecessor, version, .. } = self.snapshot(account);
        let events: Vec<_> = (0..=self.client.below(2)).map(|_| self.tick() as EventId).collect();
        let (id, sequence) = self.producers.remove(&account).unwrap_or_else(|| self.new_producer());
        let condition = version.map_or(Condition::New, Condition::Unchanged);
        let request = append_request(account, (id, sequence), &events, condition);
        let invoked = self.tick();
        let (outcome, version) = self.send_append(account, request).await?;
        if outcome == Outcome::Acknowledged {
            self.producers.insert(account, (id, sequence + events.len() as i32));
            self.snapshots.insert(
                account,
                Snapshot { last_event: events.last().copied(), version, is_from_append: true },
            );
        } else if outcome != Outcome::Unknown || bugs::on(Bug::InDoubtProducerReused) {
            self.producers.insert(account, (id, sequence));
        }
        self.client.mark(match outcome {
            Outcome::Acknowledged => "conditional appends acknowledged",
            Outcome::Conflict => "conditional appends in conflict",
            Outcome::Rejected => "conditional appends rejected",
            Outcome::Unknown => "conditional appends with an unknown outcome",
        });
        self.record(account, invoked, Call::Append { predecessor, events, outcome });
        Ok(outcome)
    }

    /// Repeats the request until it is decided, or the writer gives up.
    async fn send_append(
        &self,
        account: u8,
        request: AppendIfRequest,
    ) -> Step<(Outcome, Option<KeyVersion>)> {
        let (client, partition) = (self.client, partition_of(account));
        let mut in_doubt = client.fault(5);
        if in_doubt {
            client.send_late(partition, &[(0, request.clone())]);
        }
        loop {
            let response = client.call(client.leader(partition), (0, request.clone())).await?;
            let is_lost = client.fault(10);
            match response.filter(|_| !is_lost).map(|r| (r.status.error_code, r)) {
                Some((Code::NONE, r)) => return Ok((Outcome::Acknowledged, Some(r.version))),
                Some((Code::VERSION_CONFLICT, _)) => return Ok((Outcome::Conflict, None)),
                Some((_, response)) => {
                    self.check_retriable(&response.status)?;
                    in_doubt |= response.in_doubt;
                }
                None => in_doubt = true,
            }
            if client.fault(20) {
                return Ok((if in_doubt { Outcome::Unknown } else { Outcome::Rejected }, None));
            }
            client.sleep_up_to(200).await;
        }
    }

    /// Sends a version as if a restore had put another batch at its epoch and offset.
    async fn append_to_restored_version(&self, account: u8) -> Step {
        let Snapshot { version, is_from_append, .. } = self.snapshot(account);
        let Some(version) = version.filter(|v| v.batch_crc > 1 && is_from_append) else {
            return Ok(());
        };
        let stale =
            Condition::Unchanged(KeyVersion { batch_crc: version.batch_crc ^ 1, ..version });
        let request = append_request(account, self.new_producer(), &[0], stale);
        match self.client.call(self.client.leader(partition_of(account)), (0, request)).await? {
            Some(r) if r.status.error_code != Code::STALE_VERSION => {
                self.check_retriable(&r.status)
            }
            _ => Ok(()),
        }
    }

    fn new_producer(&self) -> (i64, i32) {
        (FIRST_PRODUCER_ID + self.tick() as i64, 0)
    }

    fn check_retriable(&self, status: &Status) -> Step {
        self.client.trace(format_args!("{status:?}"));
        if status.error_code == Code::CONCURRENT_TRANSACTIONS {
            self.client.mark("conditional appends behind a transaction");
        } else if !status.error_code.retriable() {
            return Err(format!("E-CODE an unexpected response: {status:?}"));
        }
        Ok(())
    }

    fn record(&self, account: u8, invoked: u64, call: Call) {
        self.client.trace(format_args!("{} since {invoked}: {call:?}", char::from(account)));
        self.history.borrow_mut().record(account, invoked, call);
    }
}

fn append_request(
    key: u8,
    (producer_id, base_sequence): (i64, i32),
    events: &[EventId],
    condition: Condition,
) -> AppendIfRequest {
    let options =
        BuilderOptions { producer_id, producer_epoch: 0, base_sequence, ..Default::default() };
    let records: Vec<_> =
        events.iter().map(|&id| Record { id, key, ..Record::default() }).collect();
    AppendIfRequest {
        topic: TOPIC.into(),
        partition: partition_of(key).1,
        key: vec![key].into(),
        condition,
        timeout_ms: TIMEOUT_MS,
        records: requests::encode_batch(options, &records),
    }
}
