//! Conditional appends and their retries.
//!
//! An attempt is in doubt if its batch may be in the log, or may still reach it. Every later
//! attempt then sends the same bytes to the same partition, and only two results are definite:
//! - Success. The broker recognizes a duplicate, and returns the first result.
//! - A conflict. The batch was no duplicate, and a delayed copy would meet the same conflict.

use super::producers::IdempotentProducer;
use super::repeat::IdentifiedEvents;
use super::routing::{Call, KeyIndex, Layout, Leader, check_status};
use super::version::{EventId, Position, Version};
use super::{Shared, erase};
use crate::cluster::{RequestClass, check_response};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_record::{BatchBuilder, BuilderOptions, ERASURE_HEADER, partitioner::crc32};
use wellhead_wire::event_store::{AppendIfRequest, Condition, ERASURE_VERSION, KeyVersion};
use wellhead_wire::messages::ProduceRequest;
use wellhead_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};

/// As seconds, these are the years 2001 to 2286. As milliseconds, they are early in 1970.
const LIKELY_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

/// The condition of an append.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expected {
    /// The key has no events.
    New,
    /// The append is unconditional.
    Any,
    /// The key has no events after this version.
    Version(Version),
}

impl From<Version> for Expected {
    fn from(version: Version) -> Self {
        Self::Version(version)
    }
}

impl From<&Version> for Expected {
    fn from(version: &Version) -> Self {
        Self::Version(version.clone())
    }
}

/// An event to append. The default is a tombstone.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct NewEvent<'a> {
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
    /// Milliseconds since the Unix epoch, or 0 for the current time.
    pub timestamp_ms: i64,
    /// Makes the event a CloudEvent, with the header `ce_type`. Without an id it gets a random one.
    pub event_type: Option<&'a str>,
    /// The header `ce_id`, by which the store recognizes a repeated append.
    pub id: Option<&'a str>,
    /// The header `content-type`, such as `application/json`.
    pub content_type: Option<&'a str>,
}

impl<'a> NewEvent<'a> {
    pub fn new(value: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { value: Some(value.as_ref()), ..Self::default() }
    }
    pub fn headers(self, headers: &'a [(&'a str, Option<&'a [u8]>)]) -> Self {
        Self { headers, ..self }
    }
    pub fn timestamp_ms(self, timestamp_ms: i64) -> Self {
        Self { timestamp_ms, ..self }
    }
    pub fn event_type(self, event_type: impl Into<Option<&'a str>>) -> Self {
        Self { event_type: event_type.into(), ..self }
    }
    pub fn id(self, id: impl Into<Option<&'a str>>) -> Self {
        Self { id: id.into(), ..self }
    }
    pub fn content_type(self, content_type: impl Into<Option<&'a str>>) -> Self {
        Self { content_type: content_type.into(), ..self }
    }
}

pub(super) struct Append {
    store: Arc<Shared>,
    key: Bytes,
    /// None for an erasure.
    expected: Option<Expected>,
    batch: Bytes,
    event_count: i32,
    /// Its offset is assigned at the commit.
    last_event: EventId,
    /// The producer and partition of the attempts in doubt. Unless one succeeds, the producer is
    /// retired: its next batch could be taken for a duplicate of this one.
    in_doubt: Option<(IdempotentProducer, i32)>,
    identified: Option<IdentifiedEvents>,
}

/// The result of one request.
enum Outcome {
    Committed(KeyVersion),
    Rejected(Error),
    InDoubt(Error),
}

impl Append {
    pub fn new(
        store: Arc<Shared>,
        key: &[u8],
        events: &[NewEvent<'_>],
        expected: Expected,
    ) -> Result<Self> {
        let batch = encode(&store, key, events)?;
        let (key, event_count) = (Bytes::copy_from_slice(key), events.len() as i32);
        let last_event = EventId::new(-1, events.last().and_then(|event| event.value));
        let identified = IdentifiedEvents::of(events)?;
        Ok(Self {
            store,
            key,
            expected: Some(expected),
            batch,
            event_count,
            last_event,
            in_doubt: None,
            identified,
        })
    }

    pub fn erasure(store: Arc<Shared>, key: &[u8]) -> Result<Self> {
        let marker = NewEvent::default().headers(&[(ERASURE_HEADER, Some(b""))]);
        Ok(Self { expected: None, ..Self::new(store, key, &[marker], Expected::Any)? })
    }

    pub async fn run(mut self, mut call: Call) -> Result<Version> {
        let store = self.store.clone();
        let _slot = call.acquire(&store.appends).await?;
        match self.retry(&mut call).await {
            Ok(searched) => {
                let offset = searched.offset.saturating_sub(1);
                let last_event = Some(EventId { offset, ..self.last_event });
                Ok(Version::new([Position { searched, last_event }].into()))
            }
            Err(e) if self.in_doubt.is_some() && self.expected.is_none() => {
                let topic = &store.router.topic;
                let reason = format!("the key of topic {topic} may not be erased; repeat it: {e}");
                Err(Error::new(Code::APPEND_OUTCOME_UNKNOWN, reason))
            }
            Err(e) if is_denial(e.code) && self.expected.is_none() => {
                Err(erase::denial(&store.router.topic))
            }
            Err(e) if e.code == Code::VERSION_CONFLICT => {
                match self.identified.zip(self.expected) {
                    Some((events, expected)) => {
                        Box::pin(events.resolve_conflict(self.store, call, self.key, expected, e))
                            .await
                    }
                    None => Err(e),
                }
            }
            Err(e) if self.in_doubt.is_some() => {
                let reason = format!(
                    "the events may or may not be appended to topic {}; read the key before you \
                     repeat the command: {e}",
                    store.router.topic
                );
                Err(Error::new(Code::APPEND_OUTCOME_UNKNOWN, reason))
            }
            Err(e) if is_denial(e.code) => {
                let topic = &store.router.topic;
                let reason = format!(
                    "cannot append to topic {topic}: the user needs the ACL Write on that topic"
                );
                Err(Error::new(Code::TOPIC_AUTHORIZATION_FAILED, reason))
            }
            Err(e) => Err(e),
        }
    }

    async fn retry(&mut self, call: &mut Call) -> Result<KeyVersion> {
        loop {
            let result = match self.layout(call).await {
                Ok(layout) => self.attempt(call, &layout, self.condition(&layout)?).await,
                Err(e) => Err(e),
            };
            match result {
                Ok(version) => return Ok(version),
                Err(e) => call.retry_after(e).await?,
            }
        }
    }

    /// The topic may have been replaced, so a cached layout never causes a refusal. One without a
    /// fixed partitioner also expires, because partitions may be added.
    async fn layout(&self, call: &mut Call) -> Result<Layout> {
        let (layout, cluster) = (call.layout().await?, &self.store.router.cluster);
        let is_expired = !matches!(layout.index, KeyIndex::Partitioned(_))
            && cluster.cfg.metadata_refresh.is_some_and(|interval| {
                cluster.now_ms() - layout.topic.updated_ms > interval.as_millis() as i64
            });
        if is_expired || self.condition(&layout).is_err() {
            return call.current_layout().await;
        }
        Ok(layout)
    }

    fn condition(&self, layout: &Layout) -> Result<Condition> {
        let topic = &layout.topic;
        let Some(expected) = &self.expected else {
            // Without an index, the marker would be produced as a plain tombstone.
            return layout
                .is_indexed()
                .then_some(Condition::Erase)
                .ok_or(Code::KEY_INDEX_DISABLED.into());
        };
        let (code, reason) = match (expected, layout.index) {
            (Expected::Any, _) => return Ok(Condition::Any),
            (Expected::New, KeyIndex::Partitioned(_)) => return Ok(Condition::New),
            (Expected::Version(version), KeyIndex::Partitioned(_)) => {
                version.check_owner(&topic.name, topic.id, &self.key)?;
                // A read without the index has a position in every partition.
                let own = layout.fixed_partition(&self.key).and_then(|p| version.position(p));
                return Ok(Condition::Unchanged(own.map_or(version.latest(), |p| p.searched)));
            }
            (_, KeyIndex::Unsupported) => {
                (Code::UNSUPPORTED_FEATURE, "the broker is Apache Kafka or an earlier Wellhead")
            }
            (_, KeyIndex::Disabled) => {
                (Code::KEY_INDEX_DISABLED, "it has no key index (wellhead.key.index=false)")
            }
            (_, KeyIndex::Unpartitioned) => {
                (Code::KEY_PARTITIONER_REQUIRED, "a key may be in any of its partitions")
            }
        };
        let message = format!(
            "cannot append conditionally to topic {}: {reason}. Expect ANY, or use a topic that \
             was created with wellhead.key.index and wellhead.key.partitioner. On a topic with one \
             partition, `wellhead topic alter` can set them to true and consistent",
            topic.name
        );
        Err(Error::new(code, message))
    }

    async fn attempt(
        &mut self,
        call: &Call,
        layout: &Layout,
        condition: Condition,
    ) -> Result<KeyVersion> {
        let partition = (self.in_doubt.as_ref().map(|(_, partition)| *partition))
            .or_else(|| layout.fixed_partition(&self.key))
            .unwrap_or_else(|| layout.partition_by(self.store.config.partitioner, &self.key));
        let leader = call.connect(layout, partition, RequestClass::Produce).await?;

        let (was_in_doubt, pool) = (self.in_doubt.is_some(), &self.store.producers);
        let mut producer = match self.in_doubt.take() {
            Some((producer, _)) => producer,
            None => {
                let producer = pool.acquire(call, &leader).await?;
                let mut batch = Vec::from(std::mem::take(&mut self.batch));
                producer.assign_sequence(&mut batch, partition);
                self.batch = batch.into();
                producer
            }
        };

        let response = if layout.is_indexed() {
            self.append_if(call, &leader, condition).await
        } else {
            self.produce(call, &leader, layout).await
        };
        match response.unwrap_or_else(Outcome::InDoubt) {
            Outcome::Committed(version) => {
                producer.advance(partition, self.event_count);
                pool.release(producer);
                Ok(version)
            }
            Outcome::Rejected(e) if !was_in_doubt && is_producer_expired(e.code) => {
                pool.clear();
                Err(Error::new(Code::RETRY, e.message()))
            }
            Outcome::Rejected(e) if !was_in_doubt => {
                pool.release(producer);
                Err(e)
            }
            Outcome::Rejected(e) | Outcome::InDoubt(e) => {
                self.in_doubt = Some((producer, partition));
                Err(e)
            }
        }
    }

    async fn append_if(&self, call: &Call, to: &Leader, condition: Condition) -> Result<Outcome> {
        let version = match to.connection.versions.newest::<AppendIfRequest>(ERASURE_VERSION) {
            Ok(version) if version < ERASURE_VERSION && condition == Condition::Erase => {
                let reason = "erasing a key needs Wellhead 0.5 or later: upgrade the cluster";
                return Ok(Outcome::Rejected(Error::new(Code::UNSUPPORTED_FEATURE, reason)));
            }
            Ok(version) => version,
            Err(e) => return Ok(Outcome::Rejected(e)),
        };
        let request = AppendIfRequest {
            topic: call.router.topic.clone(),
            partition: to.partition,
            key: self.key.clone(),
            condition,
            timeout_ms: call.broker_timeout_ms(),
            records: self.batch.clone(),
        };
        let response = call.request(to, version, &request).await?;
        Ok(match check_status(&response.status) {
            Ok(()) => Outcome::Committed(response.version),
            Err(e) if response.in_doubt => Outcome::InDoubt(e),
            Err(e) => Outcome::Rejected(e),
        })
    }

    async fn produce(&self, call: &Call, to: &Leader, layout: &Layout) -> Result<Outcome> {
        let (topic_id, partition) = (layout.topic.id, to.partition);
        let records = Some(self.batch.clone());
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: call.broker_timeout_ms(),
            topic_data: vec![TopicProduceData {
                name: call.router.topic.clone(),
                topic_id,
                partition_data: vec![PartitionProduceData { index: partition, records }],
            }],
        };
        let version = to.connection.versions.newest::<ProduceRequest>(layout.api_version_max())?;
        let response = call.request(to, version, &request).await?;
        let result = response.responses.into_iter().flat_map(|t| t.partition_responses).next();
        let result = result.ok_or_else(|| Error::new(Code::BAD_MSG, "an empty response"))?;
        Ok(match check_response(result.error_code, result.error_message) {
            Ok(()) => Outcome::Committed(KeyVersion {
                topic_id,
                partition,
                key_crc: crc32(&self.key),
                offset: result.base_offset.saturating_add(self.event_count.into()),
                leader_epoch: -1,
                batch_crc: 0,
            }),
            Err(e) if precedes_write(e.code) => Outcome::Rejected(e),
            Err(e) => Outcome::InDoubt(e),
        })
    }
}

fn encode(store: &Shared, key: &[u8], events: &[NewEvent<'_>]) -> Result<Bytes> {
    if events.is_empty() {
        return Err(Error::invalid_arg("an append needs at least one event"));
    }
    let (config, now_ms) = (&store.config, store.router.cluster.clock.wall_ms());
    let options = BuilderOptions { codec: config.codec, level: config.level, ..Default::default() };
    let mut builder = BatchBuilder::new(options);
    let invalid = |e| Error::invalid_arg(format!("cannot encode the events: {e}"));
    for event in events {
        let timestamp_ms = match event.timestamp_ms {
            ..0 => return Err(Error::invalid_arg("an event's timestamp is negative")),
            0 => now_ms,
            given if LIKELY_SECONDS.contains(&given) => {
                store.seconds_warning.call_once(|| {
                    tracing::warn!(
                        "an event of topic {} has the timestamp {given}, which is in 1970: \
                         timestamps are in milliseconds, not seconds",
                        store.router.topic
                    );
                });
                given
            }
            given => given,
        };
        let headers = event.headers.iter().map(|(name, value)| (name.as_bytes(), *value));
        let appended = if event.has_attributes() {
            let attributes = event.attribute_headers(&store.router.topic, timestamp_ms)?;
            let more =
                attributes.iter().map(|(name, text)| (name.as_bytes(), Some(text.as_bytes())));
            let headers: Vec<_> = headers.chain(more).collect();
            builder.append(timestamp_ms, Some(key), event.value, headers.into_iter())
        } else {
            builder.append(timestamp_ms, Some(key), event.value, headers)
        };
        appended.map_err(invalid)?;
        if builder.size_estimate() > config.message_bytes_max {
            let reason = format!(
                "the events of one append exceed message.max.bytes={}; raise it and the topic's \
                 max.message.bytes, or append fewer",
                config.message_bytes_max
            );
            return Err(Error::new(Code::MSG_SIZE_TOO_LARGE, reason));
        }
    }
    Ok(builder.finish().map_err(invalid)?.into())
}

/// Whether the broker has lost the producer's state, as after `producer.id.expiration.ms`.
fn is_producer_expired(code: Code) -> bool {
    matches!(
        code,
        Code::UNKNOWN_PRODUCER_ID
            | Code::OUT_OF_ORDER_SEQUENCE_NUMBER
            | Code::INVALID_PRODUCER_EPOCH
    )
}

/// InitProducerId answers with the cluster's error if the user has Write on no topic at all.
fn is_denial(code: Code) -> bool {
    matches!(code, Code::TOPIC_AUTHORIZATION_FAILED | Code::CLUSTER_AUTHORIZATION_FAILED)
}

/// Whether this error of Produce means that the batch is not in the topic.
fn precedes_write(code: Code) -> bool {
    is_producer_expired(code)
        || matches!(
            code,
            Code::TOPIC_AUTHORIZATION_FAILED
                | Code::TOPIC_EXCEPTION
                | Code::UNKNOWN_TOPIC_ID
                | Code::MSG_SIZE_TOO_LARGE
                | Code::RECORD_LIST_TOO_LARGE
                | Code::INVALID_RECORD
                | Code::INVALID_TIMESTAMP
                | Code::NOT_ENOUGH_REPLICAS
        )
}
