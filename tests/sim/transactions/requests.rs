//! The requests of the transactional clients, each with its API version.

use super::{COMPACTED, DEAD_LETTERS, FSYNC, PAGE_CACHE, Protocol, Record, TopicPartition};
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};
use wellhead_wire::messages::*;

/// A record's timestamp is this plus its id, so that tombstones have an id too.
pub const BASE_TIMESTAMP_MS: i64 = 1_700_000_000_000;
const TIMEOUT_MS: i32 = 1_000;
const READ_COMMITTED: i8 = 1;

/// A transactional producer in one epoch.
#[derive(Debug, Clone, Copy)]
pub struct Session {
    /// The transactional id, and also the consumer group.
    pub id: char,
    pub protocol: Protocol,
    pub producer_id: i64,
    pub epoch: i16,
}

impl Session {
    pub fn new(id: char, protocol: Protocol) -> Self {
        Self { id, protocol, producer_id: -1, epoch: -1 }
    }

    fn version(self, v1: i16, v2: i16) -> i16 {
        if self.protocol == Protocol::V1 { v1 } else { v2 }
    }

    pub fn init(self, transaction_timeout_ms: i32) -> (i16, InitProducerIdRequest) {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.into()),
            transaction_timeout_ms,
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            ..Default::default()
        };
        (self.version(4, 5), request)
    }

    pub fn add_partition(self, partition: TopicPartition) -> (i16, AddPartitionsToTxnRequest) {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.into(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![add_partitions_to_txn_request::AddPartitionsToTxnTopic {
                name: partition.0.into(),
                partitions: vec![partition.1],
            }],
            ..Default::default()
        };
        (3, request)
    }

    pub fn add_offsets(self) -> (i16, AddOffsetsToTxnRequest) {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.id.into(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            group_id: self.id.into(),
        };
        (3, request)
    }

    pub fn produce(
        self,
        partition: TopicPartition,
        base_sequence: i32,
        records: &[Record],
    ) -> (i16, ProduceRequest) {
        let options = BuilderOptions {
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            base_sequence,
            transactional: true,
            ..Default::default()
        };
        let request = produce(partition, options, records).1;
        (self.version(10, 12), ProduceRequest { transactional_id: Some(self.id.into()), ..request })
    }

    pub fn commit_offset(self, committed_offset: i64) -> (i16, TxnOffsetCommitRequest) {
        let request = TxnOffsetCommitRequest {
            transactional_id: self.id.into(),
            group_id: self.id.into(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            topics: vec![txn_offset_commit_request::TxnOffsetCommitRequestTopic {
                name: FSYNC.0.into(),
                partitions: vec![txn_offset_commit_request::TxnOffsetCommitRequestPartition {
                    committed_offset,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        };
        (self.version(3, 5), request)
    }

    pub fn end(self, committed: bool) -> (i16, EndTxnRequest) {
        let request = EndTxnRequest {
            transactional_id: self.id.into(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed,
        };
        (self.version(1, 5), request)
    }
}

pub fn produce(
    partition: TopicPartition,
    options: BuilderOptions,
    records: &[Record],
) -> (i16, ProduceRequest) {
    let topic_data = vec![produce_request::TopicProduceData {
        name: partition.0.into(),
        partition_data: vec![produce_request::PartitionProduceData {
            index: partition.1,
            records: Some(encode_batch(options, records)),
        }],
        ..Default::default()
    }];
    (9, ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data })
}

pub fn encode_batch(options: BuilderOptions, records: &[Record]) -> bytes::Bytes {
    let mut batch = BatchBuilder::new(options);
    for record in records {
        let value = (!record.tombstone).then_some(&b"value"[..]);
        batch
            .append(BASE_TIMESTAMP_MS + record.id, Some(&[record.key]), value, NO_HEADERS)
            .expect("the record is small");
    }
    batch.finish().expect("the batch has records").into()
}

pub fn fetch(partition: TopicPartition, fetch_offset: i64, max_bytes: i32) -> (i16, FetchRequest) {
    let request = FetchRequest {
        max_wait_ms: 20,
        min_bytes: 1,
        max_bytes,
        isolation_level: READ_COMMITTED,
        session_epoch: -1,
        topics: vec![fetch_request::FetchTopic {
            topic: partition.0.into(),
            partitions: vec![fetch_request::FetchPartition {
                partition: partition.1,
                fetch_offset,
                partition_max_bytes: max_bytes,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    (12, request)
}

pub fn latest_offset(partition: TopicPartition) -> (i16, ListOffsetsRequest) {
    let topics = vec![list_offsets_request::ListOffsetsTopic {
        name: partition.0.into(),
        partitions: vec![list_offsets_request::ListOffsetsPartition {
            partition_index: partition.1,
            current_leader_epoch: -1,
            timestamp: -1,
        }],
    }];
    (
        7,
        ListOffsetsRequest {
            replica_id: -1,
            isolation_level: READ_COMMITTED,
            topics,
            timeout_ms: 0,
        },
    )
}

/// Creates the internal topic as a side effect. Key type 0 is a group, 1 a transactional id.
pub fn find_coordinator(key_type: i8) -> (i16, FindCoordinatorRequest) {
    (3, FindCoordinatorRequest { key: "a".into(), key_type, ..Default::default() })
}

pub fn create_topic(
    partition: TopicPartition,
    nodes: usize,
    segment_bytes: u64,
) -> (i16, CreateTopicsRequest) {
    let configs = [
        ("segment.bytes", &*segment_bytes.to_string()),
        ("min.insync.replicas", &*nodes.min(2).to_string()),
        ("wellhead.durability", if partition == PAGE_CACHE { "page-cache" } else { "fsync" }),
        ("cleanup.policy", if partition == COMPACTED { "compact" } else { "delete" }),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", "50"),
        ("errors.deadletterqueue.group.enable", &*(partition == DEAD_LETTERS).to_string()),
    ]
    .map(|(name, value)| create_topics_request::CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
    });
    let topics = vec![create_topics_request::CreatableTopic {
        name: partition.0.into(),
        num_partitions: 1,
        replication_factor: nodes.min(3) as i16,
        configs: configs.into(),
        ..Default::default()
    }];
    (7, CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false })
}
