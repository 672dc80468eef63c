//! Sends a request's batches to their leaders with acks=all.
//!
//! Each request has an idempotent producer to itself, the client's or one from a pool, with one
//! batch in flight per partition. So the retries during a failover neither repeat nor reorder.

use super::batcher::{Batch, Batches};
use super::error::{IngestError, IngestResult};
use crate::inter_broker::links::Lane;
use crate::node::{Node, NodeService};
use crate::security::authorizer::operator;
use bytes::BytesMut;
use hyper::StatusCode;
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::task::TaskSet;
use wellhead_net::{Endpoint, Peer, Service, ServiceReply};
use wellhead_state::image::Topic;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::ProduceRequest;
use wellhead_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};

/// Longer than the failover of a frozen leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const PRODUCE_VERSION: i16 = 9;
/// Connections to each other node.
const LANES: u8 = 4;
const PARTITIONS_IN_FLIGHT_MAX: usize = 64;
/// A pooled producer is retired once it has written to this many partitions.
const SEQUENCES_MAX: usize = 4096;

/// The idle producers. There is at most one per concurrent request.
#[derive(Default)]
pub(super) struct Writer(Mutex<Vec<Producer>>);

struct Producer {
    id: i64,
    next_sequences: HashMap<(TopicId, i32), i32>,
}

/// A committed batch.
#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OffsetRange {
    partition: i32,
    offset: i64,
    pub records: i32,
}

impl Writer {
    /// `client` is the client's own producer id and sequence, for a single batch.
    pub async fn write(
        &self,
        node: &Arc<Node>,
        topic: &Arc<Topic>,
        batches: Batches,
        client: Option<(i64, i32)>,
    ) -> IngestResult<Vec<OffsetRange>> {
        if let Some((id, sequence)) = client {
            let next_sequences = batches.keys().map(|p| ((topic.id, *p), sequence)).collect();
            let written = Producer { id, next_sequences }.write(node, topic, batches).await;
            return written.map_err(|e| match e.code {
                Code::OUT_OF_ORDER_SEQUENCE_NUMBER => {
                    IngestError::from(e).with_status(StatusCode::CONFLICT)
                }
                _ => incomplete(&e),
            });
        }
        let idle = self.0.lock().pop();
        let mut producer = match idle {
            Some(producer) => producer,
            None => Producer {
                id: node.transactions.next_producer_id().await?,
                next_sequences: HashMap::new(),
            },
        };
        // After a failure its sequences are unknown, so the producer is dropped.
        let written = producer.write(node, topic, batches).await.map_err(|e| incomplete(&e))?;
        if producer.next_sequences.len() < SEQUENCES_MAX {
            self.0.lock().push(producer);
        }
        Ok(written)
    }
}

/// Never a 4xx status, which promises that nothing was written.
fn incomplete(error: &Error) -> IngestError {
    let reason = format!("{}. Some records may have been written; retry", error.message());
    IngestError::new(error.code, reason).with_status(StatusCode::SERVICE_UNAVAILABLE)
}

impl Producer {
    async fn write(
        &mut self,
        node: &Arc<Node>,
        topic: &Arc<Topic>,
        mut batches: Batches,
    ) -> Result<Vec<OffsetRange>> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let (mut in_flight, mut written) = (TaskSet::default(), Vec::new());
        loop {
            while in_flight.len() < PARTITIONS_IN_FLIGHT_MAX
                && let Some((partition, mut batches)) = batches.pop_first()
            {
                let sequence = self.next_sequences.entry((topic.id, partition)).or_default();
                for batch in &mut batches {
                    wellhead_record::set_producer(&mut batch.bytes, self.id, 0, *sequence);
                    *sequence = sequence.wrapping_add(batch.records) & i32::MAX;
                }
                let target = Target { node: node.clone(), topic: topic.clone(), partition };
                in_flight.spawn(target.write(batches, deadline));
            }
            let Some(ranges) = in_flight.join_next().await else { break };
            written.extend(ranges.map_err(unanswered)??);
        }
        written.sort();
        Ok(written)
    }
}

/// A partition to write to.
struct Target {
    node: Arc<Node>,
    topic: Arc<Topic>,
    partition: i32,
}

impl Target {
    async fn write(self, batches: Vec<Batch>, deadline: Instant) -> Result<Vec<OffsetRange>> {
        let (partition, mut written) = (self.partition, Vec::new());
        for Batch { bytes, records } in batches {
            let data = TopicProduceData {
                name: self.topic.name.to_string(),
                topic_id: TopicId::ZERO,
                partition_data: vec![PartitionProduceData {
                    index: partition,
                    records: Some(bytes.into()),
                }],
            };
            let timeout_ms = ATTEMPT_TIMEOUT.as_millis() as i32;
            let request = ProduceRequest {
                transactional_id: None,
                acks: -1,
                timeout_ms,
                topic_data: vec![data],
            };
            let offset = loop {
                let error = match self.attempt(&request).await {
                    Ok(offset) => break offset,
                    Err(error) => error,
                };
                let is_over =
                    Instant::now() >= deadline || self.node.stopping() || self.leader().is_none();
                if is_over || !error.code.retriable() {
                    let reason = format!("{}-{partition}: {}", self.topic.name, error.message());
                    return Err(Error::new(error.code, reason));
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
            };
            written.push(OffsetRange { partition, offset, records });
        }
        Ok(written)
    }

    /// None if the topic was deleted.
    fn leader(&self) -> Option<i32> {
        let image = self.node.metadata.image();
        Some(image.topic_by_id(self.topic.id)?.partitions.get(self.partition as usize)?.leader)
    }

    /// Returns the batch's base offset.
    async fn attempt(&self, request: &ProduceRequest) -> Result<i64> {
        let leader = self.leader().ok_or_else(|| Error::code(Code::UNKNOWN_TOPIC_OR_PARTITION))?;
        let response = match self.node.cluster().filter(|cluster| cluster.node_id != leader) {
            None => request_locally(&self.node, request, PRODUCE_VERSION).await?,
            Some(cluster) => {
                let address = cluster
                    .address_of(leader)
                    .ok_or_else(|| Error::code(Code::LEADER_NOT_AVAILABLE))?;
                let lane = Lane::Ingest(self.topic.id.0[0] % LANES);
                let sent = cluster.links.request(
                    &address,
                    lane,
                    request,
                    PRODUCE_VERSION,
                    2 * ATTEMPT_TIMEOUT,
                );
                tokio::select! {
                    biased;
                    response = sent => response.map_err(unanswered)?,
                    () = self.node.metadata.wait_until(|| self.leader() != Some(leader)) => {
                        return Err(Error::code(Code::NOT_LEADER_OR_FOLLOWER));
                    }
                }
            }
        };
        let result = response.responses.into_iter().flat_map(|t| t.partition_responses).next();
        let result = result.ok_or_else(|| unanswered("the leader sent an empty response"))?;
        match (Code(result.error_code), result.error_message) {
            (Code::NONE, _) => Ok(result.base_offset),
            (code, Some(message)) => Err(Error::new(code, message)),
            (code, None) => Err(Error::code(code)),
        }
    }
}

/// Sends a request to this node, with its own credentials.
pub(super) async fn request_locally<R: Request>(
    node: &Arc<Node>,
    request: &R,
    version: i16,
) -> Result<R::Response> {
    let endpoint = Endpoint::Embedded("ingest".into());
    let peer = Arc::new(Peer::new(0, endpoint.clone(), endpoint, 0));
    peer.set_principal(operator());
    let frame = encode_request(request, version, 0, None).map_err(unanswered)?;
    let mut reply = NodeService(node.clone()).call(&peer, BytesMut::from(frame));
    while let ServiceReply::Later(next) | ServiceReply::Exclusive(next) = reply {
        reply = next.await;
    }
    let ServiceReply::Now(frame) = reply else { return Err(unanswered("the node is stopping")) };
    let frame = frame.into_bytes().map_err(unanswered)?;
    Ok(decode_response(&frame, version).map_err(unanswered)?.1)
}

fn unanswered(reason: impl std::fmt::Display) -> Error {
    Error::new(Code::NETWORK_EXCEPTION, reason.to_string())
}
