//! Sends the transaction state machine's requests to their coordinators. Each gets one attempt.

use crate::cluster::{BrokerConnection, Cluster, CoordinatorType, RequestClass, Target, error_of};
use crate::config::TransactionConfig;
use crate::consumer::transactional;
use crate::offset_requests::{by_topic, coordinator_moved};
use crate::producer::transaction::{GroupOffsets, Request, Session};
use crate::topic_ids;
use crate::types::{GroupMetadata, OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::HashMap;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use wellhead_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wellhead_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    InitProducerIdRequest, TxnOffsetCommitRequest,
};

/// The first InitProducerId version that can bump a given epoch (KIP-360, Kafka 2.5).
const EPOCH_BUMP_SINCE: i16 = 3;
/// Later versions of AddPartitionsToTxn are for brokers.
const ADD_PARTITIONS_VERSION_MAX: i16 = 3;
/// The version of EndTxn and TxnOffsetCommit that selects protocol v2.
const V2_SINCE: i16 = 5;

/// Returns the new session, if the response has one.
pub(super) async fn send(
    cluster: &Cluster,
    cfg: &TransactionConfig,
    session: Session,
    request: &Request,
) -> Result<Option<Session>> {
    let (kind, key) = match request {
        Request::CommitOffsets(sent) => (CoordinatorType::Group, sent.group.group_id.as_str()),
        _ => (CoordinatorType::Transaction, &*cfg.id),
    };
    let node = cluster.coordinator(kind, key, cluster.cfg.request_timeout).await?;
    let response = async {
        let connection = cluster.connection(Target::Node(node), RequestClass::Group).await?;
        Coordinator { cluster, connection: &connection, cfg, session }.send(request).await
    };
    cluster.while_coordinator(kind, key, node, response).await.inspect_err(|e| {
        if coordinator_moved(e.code) {
            cluster.forget_coordinator(key);
        }
    })
}

struct Coordinator<'a> {
    cluster: &'a Cluster,
    connection: &'a BrokerConnection,
    cfg: &'a TransactionConfig,
    session: Session,
}

impl Coordinator<'_> {
    async fn send(&self, request: &Request) -> Result<Option<Session>> {
        match request {
            Request::InitProducerId => return self.init_producer_id().await.map(Some),
            Request::RecoverEpoch => return self.recover_epoch().await.map(Some),
            Request::EndTxn { commit } => return self.end(*commit).await,
            Request::AddPartitions(partitions) => self.add_partitions(partitions).await?,
            Request::AddOffsets(sent) => self.add_offsets(&sent.group).await?,
            Request::CommitOffsets(sent) => self.commit_offsets(sent).await?,
        }
        Ok(None)
    }

    async fn init_producer_id(&self) -> Result<Session> {
        let versions = &self.connection.versions;
        if versions.newest::<InitProducerIdRequest>(i16::MAX)? < EPOCH_BUMP_SINCE {
            let message = "the broker is too old for transactions, which need Kafka 2.5 or later";
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, message));
        }
        let v2 = versions.newest::<EndTxnRequest>(V2_SINCE)? == V2_SINCE
            && versions.transaction_version.min(self.cfg.version_max) >= 2;
        let request = InitProducerIdRequest {
            transactional_id: Some(self.cfg.id.to_string()),
            transaction_timeout_ms: self.cfg.timeout_ms,
            producer_id: self.session.producer_id,
            producer_epoch: self.session.epoch,
            host_process: wellhead_net::in_process::host_process().unwrap_or(0) as i64,
            ..Default::default()
        };
        let r = self.call(i16::MAX, &request).await?;
        check(r.error_code)?;
        session(r.producer_id, r.producer_epoch, v2)
            .ok_or_else(|| Error::new(Code::BAD_MSG, "the coordinator returned no producer id"))
    }

    /// Asks for the epoch only if the coordinator's last action was to abort this session's
    /// transaction. On an InitProducerId with an old epoch, Kafka would abort that of a successor.
    async fn recover_epoch(&self) -> Result<Session> {
        let request =
            DescribeTransactionsRequest { transactional_ids: vec![self.cfg.id.to_string()] };
        let t =
            self.call(i16::MAX, &request).await?.transaction_states.pop().ok_or(Code::BAD_MSG)?;
        check(t.error_code)?;
        let aborted = t.producer_id == self.session.producer_id
            && Some(t.producer_epoch) == self.session.epoch.checked_add(1)
            && matches!(&*t.transaction_state, "PrepareAbort" | "CompleteAbort");
        if aborted { self.init_producer_id().await } else { Err(Code::PRODUCER_FENCED.into()) }
    }

    async fn add_partitions(&self, partitions: &[(TopicPartition, usize)]) -> Result<()> {
        let topics = by_topic(partitions.iter().cloned()).into_iter().map(|(name, rows)| {
            let partitions = rows.into_iter().map(|(partition, _)| partition).collect();
            AddPartitionsToTxnTopic { name: name.to_string(), partitions }
        });
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.cfg.id.to_string(),
            v3_and_below_producer_id: self.session.producer_id,
            v3_and_below_producer_epoch: self.session.epoch,
            v3_and_below_topics: topics.collect(),
            ..Default::default()
        };
        let r = self.call(ADD_PARTITIONS_VERSION_MAX, &request).await?;
        let codes = r.results_by_topic_v3_and_below.iter().flat_map(|t| {
            let rows = t.results_by_partition.iter();
            rows.map(|p| ((t.name.as_str(), p.partition_index), p.partition_error_code))
        });
        check_partitions(partitions.iter().map(|(tp, _)| (&*tp.topic, tp.partition)), codes)
    }

    async fn add_offsets(&self, group: &GroupMetadata) -> Result<()> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.cfg.id.to_string(),
            producer_id: self.session.producer_id,
            producer_epoch: self.session.epoch,
            group_id: group.group_id.clone(),
        };
        check(self.call(i16::MAX, &request).await?.error_code)
    }

    /// TxnOffsetCommit has no topic ids. A topic that still has its id afterwards also had it then.
    async fn commit_offsets(&self, sent: &GroupOffsets) -> Result<()> {
        let ids = transactional::topic_ids(self.cluster, &sent.group, &sent.offsets);
        for chunk in sent.offsets.chunks(CLIENT_REQUEST_ELEMENTS_MAX) {
            self.commit_chunk(&sent.group, chunk).await?;
        }
        let deleted = topic_ids::find_deleted(self.cluster, self.connection, &ids).await?;
        deleted
            .keys()
            .next()
            .map_or(Ok(()), |tp| Err(topic_ids::deleted_topic_error(tp).into_abortable()))
    }

    async fn commit_chunk(
        &self,
        group: &GroupMetadata,
        offsets: &[TopicPartitionOffset],
    ) -> Result<()> {
        let mut request = TxnOffsetCommitRequest {
            transactional_id: self.cfg.id.to_string(),
            group_id: group.group_id.clone(),
            producer_id: self.session.producer_id,
            producer_epoch: self.session.epoch,
            generation_id: group.generation_id,
            member_id: group.member_id.clone(),
            group_instance_id: group.group_instance_id.clone(),
            topics: Vec::new(),
        };
        for (name, rows) in by_topic(offsets.iter().map(|o| (o.tp(), o))) {
            let rows =
                rows.into_iter().map(|(partition_index, o)| TxnOffsetCommitRequestPartition {
                    partition_index,
                    committed_offset: o.offset,
                    committed_leader_epoch: o.leader_epoch,
                    committed_metadata: Some(o.metadata.clone().unwrap_or_default()),
                });
            let (name, partitions) = (name.to_string(), rows.collect());
            request.topics.push(TxnOffsetCommitRequestTopic { name, partitions });
        }
        let r = self.call(self.protocol_version_max(), &request).await?;
        let codes = r.topics.iter().flat_map(|t| {
            t.partitions.iter().map(|p| ((t.name.as_str(), p.partition_index), p.error_code))
        });
        check_partitions(offsets.iter().map(|o| (&*o.topic, o.partition)), codes)
    }

    async fn end(&self, committed: bool) -> Result<Option<Session>> {
        let request = EndTxnRequest {
            transactional_id: self.cfg.id.to_string(),
            producer_id: self.session.producer_id,
            producer_epoch: self.session.epoch,
            committed,
        };
        let r = self.call(self.protocol_version_max(), &request).await?;
        check(r.error_code)?;
        Ok(session(r.producer_id, r.producer_epoch, true).filter(|_| self.session.v2))
    }

    fn protocol_version_max(&self) -> i16 {
        if self.session.v2 { V2_SINCE } else { V2_SINCE - 1 }
    }

    async fn call<R: wellhead_wire::Request>(
        &self,
        version_max: i16,
        request: &R,
    ) -> Result<R::Response> {
        let version = self.connection.versions.newest::<R>(version_max)?;
        let timeout = self.cluster.cfg.request_timeout;
        Ok(self.cluster.call_on(self.connection, version, timeout, request).await?.1)
    }
}

fn session(producer_id: i64, epoch: i16, v2: bool) -> Option<Session> {
    (producer_id >= 0 && epoch >= 0).then_some(Session { producer_id, epoch, v2 })
}

fn check(code: i16) -> Result<()> {
    if Code(code) == Code::KAFKA_STORAGE_ERROR {
        return Err(Error::new(Code(code), "the coordinator's disk is full or has failed"));
    }
    error_of(code).map_or(Ok(()), Err)
}

/// Succeeds if every requested partition did. Otherwise returns a permanent error before a
/// retriable one, and either before OPERATION_NOT_ATTEMPTED, which is only their consequence.
fn check_partitions<'a>(
    requested: impl Iterator<Item = (&'a str, i32)>,
    codes: impl Iterator<Item = ((&'a str, i32), i16)>,
) -> Result<()> {
    let codes: HashMap<_, _> = codes.collect();
    requested
        .map(|key| (key, codes.get(&key).map_or(Code::BAD_MSG, |code| Code(*code))))
        .filter(|(_, code)| !code.is_ok())
        .min_by_key(|(_, code)| (*code == Code::OPERATION_NOT_ATTEMPTED, code.retriable()))
        .map_or(Ok(()), |((topic, partition), code)| {
            Err(Error::code(code).at(topic, partition, OFFSET_INVALID))
        })
}
