//! Stores a checkpoint in a compacted topic, under a fixed `transactional.id`.
//!
//! Only a write fences, so that an old instance can find its successor without disturbing it. A new
//! producer reads the checkpoint again after it has fenced, which makes the write a
//! compare-and-set.

use super::delivery::CheckpointStore;
use crate::source::{REQUEST_TIMEOUT, committed_consumer, with_properties};
use crate::target::{Checkpoint, Environment, conflict};
use std::ops::Range;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::NewTopic;
use wellhead_client::bounded_read::{EarlyEof, RangeReader};
use wellhead_client::{Admin, Producer, ProducerRecord, TopicPartition};

/// How many offsets at the end of the topic are searched first.
const TAIL_OFFSETS: i64 = 64;

pub struct OffsetsTopic {
    environment: Environment,
    topic: String,
    /// The sink's topic. A sink that is replaced to read another topic discards these offsets.
    key: String,
    exists: bool,
    /// Dropped at any error.
    producer: Option<Producer>,
    /// The record that was last loaded or stored.
    stored: Option<Vec<u8>>,
}

impl OffsetsTopic {
    pub fn new(environment: &Environment, source_topic: &str) -> OffsetsTopic {
        OffsetsTopic {
            environment: environment.clone(),
            topic: format!("{}-offsets", environment.prefix),
            key: source_topic.to_owned(),
            exists: false,
            producer: None,
            stored: None,
        }
    }

    fn create(&self) -> Result<()> {
        let configs = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];
        let topic = NewTopic {
            name: self.topic.clone(),
            partitions: 1,
            replication: -1,
            configs: with_properties(&[], &configs),
            ..NewTopic::default()
        };
        let admin = Admin::new(self.environment.client.clone())?;
        match admin.create_topics(&[topic], REQUEST_TIMEOUT, false)?.pop() {
            Some((_, Err(e))) if e.code != Code::TOPIC_ALREADY_EXISTS => Err(e),
            _ => Ok(()),
        }
    }

    fn read(&mut self) -> Result<Option<Vec<u8>>> {
        if !std::mem::take(&mut self.exists) {
            self.create()?;
        }
        let consumer = committed_consumer(&self.environment.client)?;
        let partition = TopicPartition::new(self.topic.as_str(), 0);
        let (start, end) = consumer.query_watermarks(&partition, REQUEST_TIMEOUT)?;
        let tail = start.max(end - TAIL_OFFSETS);
        self.exists = true;
        let mut reader = RangeReader::new(consumer, EarlyEof::Wait, REQUEST_TIMEOUT);
        match self.last_in(&mut reader, tail..end)? {
            None => self.last_in(&mut reader, start..tail),
            found => Ok(found),
        }
    }

    fn last_in(&self, reader: &mut RangeReader, offsets: Range<i64>) -> Result<Option<Vec<u8>>> {
        let mut last = None;
        reader.read([(TopicPartition::new(&*self.topic, 0), offsets)].into(), &mut |set| {
            let own = set.iter().filter(|r| r.key == Some(self.key.as_bytes()));
            if let Some(value) = own.last().and_then(|r| r.value) {
                last = Some(value.to_vec());
            }
        })?;
        Ok(last)
    }

    fn fence(&mut self) -> Result<Producer> {
        let overrides = [("transactional.id", &*self.environment.prefix), ("linger.ms", "0")];
        let producer = Producer::new(with_properties(&self.environment.client, &overrides))?;
        // The commit reports a record that failed.
        producer.set_reports(false);
        producer.init_transactions(REQUEST_TIMEOUT)?;
        if self.read()? == self.stored { Ok(producer) } else { Err(conflict()) }
    }

    fn write(&mut self, value: Vec<u8>) -> Result<()> {
        let producer = self.producer.take().map_or_else(|| self.fence(), Ok)?;
        let record = ProducerRecord::to(&self.topic).partition(0).key(self.key.as_bytes());
        producer.transaction(REQUEST_TIMEOUT, |p| p.send(&record.value(&value)))?;
        (self.producer, self.stored) = (Some(producer), Some(value));
        Ok(())
    }

    /// A producer is also fenced when its id expires, so only the next load may end the sink.
    fn failure(&self, verb: &str, reason: &str) -> Error {
        Error::new(Code::FAIL, format!("cannot {verb} the offsets in {}: {reason}", self.topic))
    }
}

impl CheckpointStore for OffsetsTopic {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        let found = self.read().map_err(|e| self.failure("read", e.message()))?;
        let parse = |value: &Option<Vec<u8>>| {
            let parsed = value.as_deref().map(serde_json::from_slice::<Checkpoint>);
            parsed.transpose().map_err(|e| self.failure("parse", &e.to_string()))
        };
        let (own, loaded) = (parse(&self.stored)?, parse(&found)?);
        // A commit returns before its marker makes it visible.
        let version = |checkpoint: &Option<Checkpoint>| checkpoint.as_ref().map(|c| c.version);
        if self.producer.is_some() && version(&loaded) < version(&own) {
            return Ok(own);
        }
        self.stored = found;
        Ok(loaded)
    }

    fn store(&mut self, next: &Checkpoint) -> Result<()> {
        let value = serde_json::to_vec(next).expect("plain data");
        let had_producer = self.producer.is_some();
        // A new producer replaces one that expired in a long silence, so that no row is repeated.
        let written = self.write(value.clone()).or_else(|e| {
            if had_producer && self.read()? == self.stored { self.write(value) } else { Err(e) }
        });
        written.map_err(|e| self.failure("store", e.message()))
    }
}
