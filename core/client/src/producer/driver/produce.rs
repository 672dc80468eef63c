//! Encodes Produce requests, and maps their responses to accumulators.

use crate::cluster::BrokerConnection;
use crate::producer::sender::{PartitionResponse, Sender};
use crate::producer::shared::ProducerCore;
use bytes::Bytes;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_record::{BatchError, BatchRef, Codec};
use wellhead_wire::Response;
use wellhead_wire::messages::{ProduceRequest, ProduceResponse};
use wellhead_wire::views::ProduceRequestWriter;

/// The first version of Produce whose brokers know zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;

/// How a response identifies a topic.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum TopicKey {
    Name(Arc<str>),
    Id(TopicId),
}

/// The accumulator index of each partition in a request.
type AccumulatorIndexes = HashMap<(TopicKey, i32), usize>;
/// An accumulator, its partition, and its batch.
type PartitionBatch = (usize, i32, Bytes);

#[derive(Default)]
pub(super) struct ProduceOutcome {
    pub responses: HashMap<usize, PartitionResponse>,
    /// Leader hints (KIP-951): accumulator index, leader and epoch.
    pub leaders: Vec<(usize, i32, i32)>,
}

/// Returns the request's version, its frame, and the indexes for `decode`.
pub(super) fn encode(
    core: &ProducerCore,
    sender: &Sender,
    connection: &BrokerConnection,
    timeout_ms: i32,
    batches: Vec<(usize, Bytes)>,
) -> Result<(i16, Vec<Bytes>, AccumulatorIndexes)> {
    let mut topics: Vec<(Arc<str>, TopicId, Vec<PartitionBatch>)> = Vec::new();
    for (i, bytes) in batches {
        let acc = sender.accumulator(i);
        match topics.iter_mut().rev().find(|t| t.0 == acc.topic) {
            Some(t) => t.2.push((i, acc.partition, bytes)),
            None => {
                let id = core.cluster.topic(&acc.topic).map_or(TopicId::ZERO, |t| t.id);
                topics.push((acc.topic.clone(), id, vec![(i, acc.partition, bytes)]));
            }
        }
    }

    let by_id = topics.iter().all(|t| !t.1.is_zero());
    let version_max = sender.produce_version_max().min(if by_id { i16::MAX } else { 12 });
    let version = connection.versions.newest::<ProduceRequest>(version_max)?;

    let refused = |e: wellhead_wire::EncodeError| Error::new(Code::INVALID_ARG, e.to_string());
    let cluster = &core.cluster;
    let acks = core.cfg.acks;
    let mut w = ProduceRequestWriter::new(
        version,
        cluster.correlation_id(),
        Some(&cluster.cfg.client_id),
        core.cfg.transaction.as_ref().map(|t| &*t.id),
        acks,
        timeout_ms,
        topics.len(),
    )
    .map_err(refused)?;

    let mut indexes = HashMap::new();
    for (name, id, partitions) in topics {
        w.topic(&name, id, partitions.len()).map_err(refused)?;
        let key = if version >= 13 { TopicKey::Id(id) } else { TopicKey::Name(name) };
        for (i, partition, bytes) in partitions {
            w.partition(partition, if version < ZSTD_SINCE { without_zstd(bytes)? } else { bytes })
                .map_err(refused)?;
            indexes.insert((key.clone(), partition), i);
        }
    }
    Ok((version, w.finish(), indexes))
}

/// Recompresses zstd as lz4 for brokers before Kafka 2.1.
fn without_zstd(bytes: Bytes) -> Result<Bytes> {
    let unreadable = |e: BatchError| {
        Error::new(
            Code::BAD_COMPRESSION,
            format!("a batch cannot be encoded for an old broker: {e}"),
        )
    };
    let batch = BatchRef::parse(&bytes).map_err(unreadable)?;
    if batch.codec() != Codec::Zstd {
        return Ok(bytes);
    }
    // This producer built the batch, so its size is already bounded.
    batch
        .rewritten(Codec::Lz4, wellhead_record::LEVEL_DEFAULT, i32::MAX as usize)
        .map(Bytes::from)
        .map_err(unreadable)
}

pub(super) fn decode(
    connection: &BrokerConnection,
    bytes: &Bytes,
    version: i16,
    indexes: AccumulatorIndexes,
) -> Result<ProduceOutcome> {
    let (_, r) = wellhead_wire::headers::decode_response::<ProduceResponse>(bytes, version)
        .map_err(|e| connection.decode_failed("Produce", &e))?;
    connection.throttled(ProduceRequest::API_KEY, version, r.throttle_ms());
    let mut out = ProduceOutcome::default();
    for t in r.responses {
        let key = if version >= 13 {
            TopicKey::Id(t.topic_id)
        } else {
            TopicKey::Name(t.name.as_str().into())
        };
        for p in t.partition_responses {
            let Some(&i) = indexes.get(&(key.clone(), p.index)) else { continue };
            if p.current_leader.leader_id >= 0 {
                out.leaders.push((i, p.current_leader.leader_id, p.current_leader.leader_epoch));
            }
            let response = PartitionResponse {
                code: Code(p.error_code),
                message: p.error_message,
                base_offset: p.base_offset,
                log_append_time_ms: p.log_append_time_ms,
            };
            out.responses.insert(i, response);
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};

    #[test]
    fn an_old_broker_gets_no_zstd() {
        let encode = |codec| {
            let mut b = BatchBuilder::new(BuilderOptions {
                codec,
                producer_id: 5,
                producer_epoch: 1,
                base_sequence: 9,
                ..Default::default()
            });
            for ms in 0..3 {
                b.append(ms, None, Some(b"value"), NO_HEADERS).expect("a small record");
            }
            Bytes::from(b.finish().expect("a batch"))
        };
        let (gzip, new) =
            (encode(Codec::Gzip), without_zstd(encode(Codec::Zstd)).expect("a batch"));
        assert_eq!(without_zstd(gzip.clone()).expect("a batch"), gzip);
        let b = BatchRef::parse(&new).expect("a batch");
        b.verify_crc().expect("its own sum");
        assert_eq!(
            (b.codec(), b.producer_id(), b.producer_epoch(), b.base_sequence(), b.record_count()),
            (Codec::Lz4, 5, 1, 9, 3)
        );
        assert_eq!(
            b.records(&mut Vec::new(), 1000)
                .expect("records")
                .map(|r| r.expect("a record").timestamp)
                .collect::<Vec<_>>(),
            [0, 1, 2]
        );
    }
}
