//! Customers who sign up, are erased, and sign up again, between the accounts' records.
//!
//! Each event has a text that occurs nowhere else, so a search of all bytes can find its copies.

use super::{PARTITIONS, TOPIC};
use crate::transactions::{Client, TopicPartition, requests};
use crate::world::Step;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_record::partitioner::crc32;
use wellhead_record::{BatchBuilder, Batches, BuilderOptions, ERASURE_HEADER};
use wellhead_wire::event_store::{
    AppendIfRequest, Condition, ERASURE_VERSION, KeyVersion, ReadKeyRequest, Status,
};

/// Begins each event. Ten digits follow.
const SECRET: &[u8] = b"secret-";
const SECRET_BYTES: usize = SECRET.len() + 10;
const TIMEOUT_MS: i32 = 500;
/// Above the ids of the cluster and of the accounts' writers.
const FIRST_PRODUCER_ID: i64 = 1 << 41;

/// The events whose erasure was acknowledged.
#[derive(Default)]
pub struct Erased(RefCell<BTreeSet<Vec<u8>>>);

pub struct Customer<'a> {
    client: &'a Rc<Client>,
    erased: &'a Erased,
    number: u8,
    key: Bytes,
    /// All that were acknowledged since the last erasure.
    events: Vec<Vec<u8>>,
    version: Option<KeyVersion>,
    appends: i64,
}

impl Erased {
    pub fn count(&self) -> usize {
        self.0.borrow().len()
    }

    /// The first erased event in these bytes.
    pub fn find(&self, bytes: &[u8]) -> Option<String> {
        let mut candidates = bytes.windows(SECRET_BYTES).filter(|text| text.starts_with(SECRET));
        let found = candidates.find(|text| self.0.borrow().contains(*text));
        found.map(|text| String::from_utf8_lossy(text).into_owned())
    }
}

impl<'a> Customer<'a> {
    pub fn new(client: &'a Rc<Client>, erased: &'a Erased, number: u8) -> Self {
        let key = Bytes::from(vec![b'#', number]);
        Self { client, erased, number, key, events: Vec::new(), version: None, appends: 0 }
    }

    /// Ends with a read after the faults.
    pub async fn run(mut self) -> Step {
        while !self.client.draining.get() {
            self.client.sleep_up_to(self.client.pick(&[30, 300])).await;
            if self.client.chance(30) {
                self.erase().await?;
            } else {
                self.add_event().await?;
            }
            if self.client.chance(30) {
                self.check_read().await?;
            }
        }
        self.check_read().await
    }

    async fn add_event(&mut self) -> Step {
        let event = [SECRET, format!("{:02}{:08}", self.number, self.appends).as_bytes()].concat();
        let condition = self.version.map_or(Condition::New, Condition::Unchanged);
        let version = self.append(Some(&event), condition).await?;
        self.version = Some(version.map_err(|code| format!("E-ERASE {condition:?} got {code:?}"))?);
        self.events.push(event);
        Ok(())
    }

    async fn erase(&mut self) -> Step {
        let erased = self.append(None, Condition::Erase).await?;
        erased.map_err(|code| format!("E-ERASE an erasure got {code:?}"))?;
        self.erased.0.borrow_mut().extend(self.events.drain(..));
        self.client.mark("erasures");

        let Some(earlier) = self.version.take().filter(|_| self.client.chance(30)) else {
            return Ok(());
        };
        match self.append(Some(b"from before the erasure"), Condition::Unchanged(earlier)).await? {
            Err(Code::VERSION_CONFLICT) => Ok(()),
            other => Err(format!("E-ERASE a version from before an erasure got {other:?}")),
        }
    }

    /// Repeats the request until it is decided. A copy may arrive much later.
    async fn append(
        &mut self,
        value: Option<&[u8]>,
        condition: Condition,
    ) -> Step<Result<KeyVersion, Code>> {
        self.appends += 1;
        let producer_id = FIRST_PRODUCER_ID + (i64::from(self.number) << 20) + self.appends;
        let options = BuilderOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..Default::default()
        };
        let header = value.is_none().then_some((ERASURE_HEADER.as_bytes(), None));
        let mut batch = BatchBuilder::new(options);
        let timestamp = requests::BASE_TIMESTAMP_MS + self.appends;
        batch.append(timestamp, Some(&self.key), value, header.into_iter()).expect("it is small");
        let request = AppendIfRequest {
            topic: TOPIC.into(),
            partition: self.partition().1,
            key: self.key.clone(),
            condition,
            timeout_ms: TIMEOUT_MS,
            records: batch.finish().expect("it has a record").into(),
        };

        let (client, request) = (self.client, (ERASURE_VERSION, request));
        if client.fault(10) {
            client.send_late(self.partition(), std::slice::from_ref(&request));
        }
        loop {
            let response = client.call(client.leader(self.partition()), request.clone()).await?;
            match response.filter(|_| !client.fault(10)) {
                Some(r) if r.status.error_code.is_ok() => return Ok(Ok(r.version)),
                Some(r) if !is_retriable(&r.status) => return Ok(Err(r.status.error_code)),
                _ => client.sleep_up_to(200).await,
            }
        }
    }

    async fn check_read(&self) -> Step {
        let mut request = ReadKeyRequest {
            topic: TOPIC.into(),
            partition: self.partition().1,
            key: self.key.clone(),
            max_bytes: self.client.pick(&[1, 1 << 20]),
            timeout_ms: TIMEOUT_MS,
            ..ReadKeyRequest::default()
        };
        let mut events = Vec::new();
        loop {
            let leader = self.client.leader(self.partition());
            match self.client.call(leader, (ERASURE_VERSION, request.clone())).await? {
                Some(page) if page.status.error_code.is_ok() => {
                    events.extend(values_of(&page.records)?);
                    let Some(offset) = page.resume_offset else { break };
                    request.start_offset = offset;
                }
                Some(page) if !is_retriable(&page.status) => {
                    return Err(format!("E-CODE an unexpected response: {:?}", page.status));
                }
                _ => self.client.sleep_up_to(200).await,
            }
        }

        let texts = |events: &[Vec<u8>]| String::from_utf8_lossy(&events.join(&b' ')).into_owned();
        if events == self.events {
            return Ok(());
        }
        Err(format!("E-ERASE a read has [{}], not [{}]", texts(&events), texts(&self.events)))
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition(TOPIC, (crc32(&self.key) % PARTITIONS) as i32)
    }
}

fn is_retriable(status: &Status) -> bool {
    status.error_code.retriable()
}

fn values_of(batches: &[u8]) -> Step<Vec<Vec<u8>>> {
    let (mut values, mut scratch) = (Vec::new(), Vec::new());
    for batch in Batches::new(batches) {
        let batch = batch.map_err(|e| e.to_string())?;
        for record in batch.records(&mut scratch, 1 << 20).map_err(|e| e.to_string())? {
            values.push(record.map_err(|e| e.to_string())?.value.unwrap_or_default().to_vec());
        }
    }
    Ok(values)
}
