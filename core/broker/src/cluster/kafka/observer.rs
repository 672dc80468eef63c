//! Follows the metadata log of Apache Kafka's controllers as a KRaft observer (KIP-595).
//!
//! Only records below the high watermark are applied, so nothing is ever truncated. Nothing is
//! stored: a broker cannot work without the controllers, so each start fetches their snapshot and
//! log.

use crate::cluster::Membership;
use crate::cluster::publisher::MetadataPublisher;
use crate::inter_broker::links::{ConnectionPool, Lane, LinkError, NodeAddress};
use crate::inter_broker::quorum::Observer;
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use wellhead_base::limits::METADATA_SNAPSHOT_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::Address;
use wellhead_net::task::Task;
use wellhead_quorum::{Address as Reach, Member, QuorumStatus, ReplicatedState as _};
use wellhead_record::{BatchRef, Batches};
use wellhead_state::image::{METADATA_TOPIC, Record};
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use wellhead_wire::messages::fetch_response::{NodeEndpoint, PartitionData};
use wellhead_wire::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use wellhead_wire::messages::{FetchRequest, FetchSnapshotRequest};

/// Versions that every Kafka 4 supports and that return the leader's address.
const FETCH: i16 = 17;
const FETCH_SNAPSHOT: i16 = 1;
const WAIT_MS: i32 = 500;
/// Kafka's `controller.quorum.fetch.timeout.ms`; the next controller is tried afterwards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Uncommitted records need one round trip among the controllers.
const COMMIT_WAIT: Duration = Duration::from_millis(3);
const BYTES_MAX: i32 = 8 * 1024 * 1024;
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

impl Observer {
    /// Catches up with the controllers, then follows them in the background.
    pub(crate) async fn open(
        membership: &Arc<Membership>,
        links: ConnectionPool,
    ) -> Result<Observer> {
        let local = &membership.local;
        let (sender, status) = watch::channel(initial_status());
        let mut reading = MetadataFetcher {
            publisher: MetadataPublisher(Arc::downgrade(membership)),
            links,
            me: local.node_id(),
            cluster: local.dirs.cluster_id().to_owned(),
            controllers: local.config.kafka_controllers.clone(),
            next_controller: 0,
            status: sender,
            offset: 0,
            last_epoch: 0,
            pending: None,
        };
        reading.publisher.restore(0, &[]).map_err(|e| Error::new(Code::FAIL, e))?;
        let until = Instant::now() + STARTUP_TIMEOUT;
        loop {
            match reading.step().await {
                Ok(Step::CaughtUp) => break,
                Ok(Step::More) => {}
                Err(FetchError::Fatal(reason)) => return Err(Error::invalid_arg(reason)),
                Err(FetchError::Retriable(reason)) if Instant::now() >= until => {
                    return Err(Error::new(
                        Code::TRANSPORT,
                        format!("Apache Kafka's controllers do not answer: {reason}"),
                    ));
                }
                Err(FetchError::Retriable(reason)) => {
                    tracing::debug!("Apache Kafka's controllers: {reason}");
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
        Ok(Observer::of(status, Task::spawn_on(&local.runtime, reading.run())))
    }
}

fn initial_status() -> QuorumStatus {
    QuorumStatus {
        term: 0,
        leader: None,
        is_leader: false,
        voters: Vec::new(),
        pending_voters: Vec::new(),
        learners: Vec::new(),
        changing: false,
        last: None,
        applied: None,
        matched: BTreeMap::new(),
        failed: None,
    }
}

enum Step {
    /// All records below the response's high watermark are applied.
    CaughtUp,
    More,
}

enum FetchError {
    Retriable(String),
    /// This node cannot work in this cluster.
    Fatal(String),
}

impl From<LinkError> for FetchError {
    fn from(e: LinkError) -> FetchError {
        FetchError::Retriable(e.to_string())
    }
}

struct MetadataFetcher {
    publisher: MetadataPublisher,
    links: ConnectionPool,
    me: i32,
    cluster: String,
    controllers: Vec<Address>,
    /// The controller to try while the leader is unknown.
    next_controller: usize,
    status: watch::Sender<QuorumStatus>,
    /// The next offset to fetch.
    offset: i64,
    /// The epoch of the last applied record.
    last_epoch: i32,
    /// The records of an open metadata transaction (KIP-868).
    pending: Option<Vec<Record>>,
}

impl MetadataFetcher {
    async fn run(mut self) {
        loop {
            match self.step().await {
                Ok(_) => {}
                Err(FetchError::Retriable(reason)) => {
                    tracing::debug!("Apache Kafka's controllers: {reason}");
                    sleep(RETRY_BACKOFF).await;
                }
                Err(FetchError::Fatal(reason)) => {
                    // The image is frozen from now on, so the node must stop acting as a broker.
                    tracing::error!(
                        "this node can no longer follow Apache Kafka's metadata, and is \
                             inactive until it is restarted: {reason}"
                    );
                    self.status.send_modify(|s| (s.leader, s.failed) = (None, Some(reason)));
                    return;
                }
            }
            if self.publisher.0.strong_count() == 0 {
                return;
            }
        }
    }

    fn target(&self) -> NodeAddress {
        match &self.status.borrow().leader {
            Some(leader) => NodeAddress::of_member(leader),
            None => {
                let at = self.next_controller % self.controllers.len().max(1);
                // A placeholder id.
                NodeAddress {
                    node: -2 - at as i32,
                    addresses: self.controllers.get(at).cloned().into_iter().collect(),
                }
            }
        }
    }
    fn forget_leader(&mut self) {
        self.next_controller += 1;
        self.status.send_modify(|s| s.leader = None);
    }

    async fn step(&mut self) -> Result<Step, FetchError> {
        let epoch = i32::try_from(self.status.borrow().term).unwrap_or(i32::MAX);
        let partition = FetchPartition {
            partition: 0,
            current_leader_epoch: epoch,
            fetch_offset: self.offset,
            last_fetched_epoch: self.last_epoch,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            cluster_id: Some(self.cluster.clone()),
            replica_state: ReplicaState { replica_id: self.me, replica_epoch: -1 },
            max_wait_ms: WAIT_MS,
            max_bytes: BYTES_MAX,
            topics: vec![FetchTopic {
                topic_id: TopicId::METADATA,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };

        let response = match self
            .links
            .request(&self.target(), Lane::Entries, &request, FETCH, REQUEST_TIMEOUT)
            .await
        {
            Ok(response) => response,
            Err(e) => {
                self.forget_leader();
                return Err(e.into());
            }
        };

        if response.error_code != 0 {
            self.forget_leader();
            let code = Code(response.error_code);
            let reason = format!("the controller returned {code}");
            return Err(if code == Code::INCONSISTENT_CLUSTER_ID {
                FetchError::Fatal(reason)
            } else {
                FetchError::Retriable(reason)
            });
        }

        let Some(found) =
            response.responses.into_iter().next().and_then(|t| t.partitions.into_iter().next())
        else {
            self.forget_leader();
            return Err(FetchError::Retriable("the response lacks the metadata partition".into()));
        };
        if !self.update_leader(&found, &response.node_endpoints, epoch) {
            self.forget_leader();
            return Err(FetchError::Retriable("the controller has a stale epoch".into()));
        }

        match Code(found.error_code) {
            Code::NONE => {}
            Code::FENCED_LEADER_EPOCH
            | Code::NOT_LEADER_OR_FOLLOWER
            | Code::UNKNOWN_LEADER_EPOCH => {
                if self.status.borrow().leader.is_none() {
                    self.forget_leader();
                    return Err(FetchError::Retriable("there is no active controller".into()));
                }
                return Ok(Step::More);
            }
            code => {
                self.forget_leader();
                return Err(FetchError::Retriable(format!("the controller returned {code}")));
            }
        }

        if found.snapshot_id.end_offset >= 0 {
            self.restore(found.snapshot_id.end_offset, found.snapshot_id.epoch).await?;
            return Ok(Step::More);
        }
        if found.diverging_epoch.end_offset >= 0 {
            return Err(FetchError::Fatal(
                "the controllers' log has diverged from the applied metadata".into(),
            ));
        }

        let records = found.records.unwrap_or_default();
        self.apply_committed(&records, found.high_watermark)?;
        if self.offset >= found.high_watermark && found.high_watermark >= 0 {
            return Ok(Step::CaughtUp);
        }
        if !records.is_empty() {
            sleep(COMMIT_WAIT).await;
        }
        Ok(Step::More)
    }

    /// Returns false if the response has a stale epoch.
    fn update_leader(
        &mut self,
        found: &PartitionData,
        endpoints: &[NodeEndpoint],
        epoch: i32,
    ) -> bool {
        let (id, theirs) = (found.current_leader.leader_id, found.current_leader.leader_epoch);
        if theirs < epoch {
            return false;
        }
        let at = endpoints.iter().find(|e| e.node_id == id);
        let address = |e: &NodeEndpoint| Reach {
            listener: "CONTROLLER".into(),
            host: e.host.clone(),
            port: u16::try_from(e.port).unwrap_or(0),
        };
        let leader = at.map(|e| Member {
            node_id: id,
            directory_id: TopicId::ZERO,
            addresses: vec![address(e)],
        });
        self.status.send_if_modified(|s| {
            let new = (
                theirs.max(0) as u64,
                if leader.is_some() || theirs > epoch || id < 0 {
                    leader
                } else {
                    s.leader.clone()
                },
            );
            let changed = (s.term, &s.leader) != (new.0, &new.1);
            (s.term, s.leader) = new;
            changed
        });
        true
    }

    fn apply_committed(&mut self, records: &[u8], watermark: i64) -> Result<(), FetchError> {
        for batch in Batches::new(records) {
            let Ok(batch) = batch else { break };
            if batch.last_offset() < self.offset {
                continue;
            }
            if batch.last_offset() >= watermark {
                break;
            }
            batch.verify_crc().map_err(|e| FetchError::Retriable(e.to_string()))?;
            self.replay(&batch).map_err(FetchError::Fatal)?;
            (self.offset, self.last_epoch) = (batch.last_offset() + 1, batch.leader_epoch());
        }
        Ok(())
    }

    fn replay(&mut self, batch: &BatchRef<'_>) -> Result<(), String> {
        let records = crate::cluster::publisher::committed_records(batch, &mut self.pending)?;
        self.publisher.publish(records, batch.last_offset())
    }

    async fn restore(&mut self, end: i64, epoch: i32) -> Result<(), FetchError> {
        let mut bytes = BytesMut::new();
        loop {
            let partition = PartitionSnapshot {
                partition: 0,
                current_leader_epoch: i32::try_from(self.status.borrow().term).unwrap_or(i32::MAX),
                snapshot_id: SnapshotId { end_offset: end, epoch },
                position: bytes.len() as i64,
                ..PartitionSnapshot::default()
            };
            let request = FetchSnapshotRequest {
                cluster_id: Some(self.cluster.clone()),
                replica_id: self.me,
                max_bytes: BYTES_MAX,
                topics: vec![TopicSnapshot {
                    name: METADATA_TOPIC.into(),
                    partitions: vec![partition],
                }],
            };

            let response = self
                .links
                .request(&self.target(), Lane::Entries, &request, FETCH_SNAPSHOT, REQUEST_TIMEOUT)
                .await?;
            let chunk =
                response.topics.into_iter().next().and_then(|t| t.partitions.into_iter().next());
            let chunk = chunk.filter(|p| {
                p.error_code == 0
                    && p.position == bytes.len() as i64
                    && !p.unaligned_records.is_empty()
            });
            let Some(chunk) = chunk else {
                return Err(FetchError::Retriable(format!(
                    "the snapshot is incomplete ({})",
                    Code(response.error_code)
                )));
            };
            if chunk.size.max(0) as u64 > METADATA_SNAPSHOT_BYTES_MAX {
                return Err(FetchError::Fatal(format!(
                    "the snapshot is too large: {} bytes",
                    chunk.size
                )));
            }

            bytes.extend_from_slice(&chunk.unaligned_records);
            if bytes.len() as i64 >= chunk.size {
                break;
            }
        }

        let bytes: Bytes = bytes.freeze();
        self.publisher.restore(end, &bytes).map_err(FetchError::Fatal)?;
        (self.offset, self.last_epoch, self.pending) = (end, epoch, None);
        Ok(())
    }
}
