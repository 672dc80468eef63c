//! This node as a broker under Apache Kafka's controllers: it follows their metadata log as an
//! observer. Owns: which controller is asked, how far the log was read, what counts of it. Does not
//! own: what a record means (`state::image`), what follows from it for this node's partitions
//! (`voter`).
//!
//! Only what is below the leader's watermark is taken on, so that nothing is ever taken back.
//! Nothing is kept on the disk: a start reads the newest snapshot and the log behind it from the
//! controllers, as a broker can do nothing without them anyway.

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
use wellhead_quorum::{Address as Reach, Member, QuorumStatus, ReplicatedState as _};
use wellhead_record::{BatchRef, Batches};
use wellhead_state::image::{METADATA_TOPIC, Record};
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use wellhead_wire::messages::fetch_response::{NodeEndpoint, PartitionData};
use wellhead_wire::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use wellhead_wire::messages::{FetchRequest, FetchSnapshotRequest};

/// The versions that all of Kafka 4 speak: both tell the leader's address.
const FETCH: i16 = 17;
const FETCH_SNAPSHOT: i16 = 1;
const WAIT_MS: i32 = 500;
/// A controller that is silent for longer is given up, and another one asked (Kafka:
/// `controller.quorum.fetch.timeout.ms`).
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two tries after a failure.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// What was read is not committed yet: that takes the controllers a round trip.
const COMMIT_WAIT: Duration = Duration::from_millis(3);
const BYTES_MAX: i32 = 8 * 1024 * 1024;
/// A start waits so long for the controllers.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

impl Observer {
    /// Reads all that the controllers have by now, and follows them from there on.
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
        Ok(Observer::of(status, local.runtime.spawn(reading.run())))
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
    /// Everything that was committed at the answer is here.
    CaughtUp,
    More,
}

enum FetchError {
    /// Another try may help.
    Retriable(String),
    /// This cluster cannot be served here.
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
    /// Which of them is asked while no leader is known.
    next_controller: usize,
    status: watch::Sender<QuorumStatus>,
    /// Of the next record.
    offset: i64,
    /// Of the last record before it.
    last_epoch: i32,
    /// The records of a transaction of metadata that has begun.
    pending: Option<Vec<Record>>,
}

impl MetadataFetcher {
    async fn run(mut self) {
        let mut logged = false;
        loop {
            match self.step().await {
                Ok(_) => logged = false,
                Err(FetchError::Retriable(reason)) => {
                    tracing::debug!("Apache Kafka's controllers: {reason}");
                    sleep(RETRY_BACKOFF).await;
                }
                Err(FetchError::Fatal(reason)) => {
                    // Its image stands still from here on, and it must not be taken for one that
                    // follows.
                    if !std::mem::replace(&mut logged, true) {
                        tracing::error!(
                            "this node cannot follow Apache Kafka's metadata any more, and takes \
                             no part until it is started again: {reason}"
                        );
                    }
                    self.status.send_modify(|s| (s.leader, s.failed) = (None, Some(reason)));
                    return;
                }
            }
            if self.publisher.0.strong_count() == 0 {
                return;
            }
        }
    }

    /// Who is asked next.
    fn target(&self) -> NodeAddress {
        match &self.status.borrow().leader {
            Some(leader) => NodeAddress::of_member(leader),
            None => {
                let at = self.next_controller % self.controllers.len().max(1);
                // No node has such an id.
                NodeAddress {
                    node: -2 - at as i32,
                    addresses: self.controllers.get(at).cloned().into_iter().collect(),
                }
            }
        }
    }
    /// Asks another one the next time.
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
            let reason = format!("they answer {code}");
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
            return Err(FetchError::Retriable("an answer without the metadata log".into()));
        };
        if !self.update_leader(&found, &response.node_endpoints, epoch) {
            self.forget_leader();
            return Err(FetchError::Retriable("a controller that knows less than others".into()));
        }
        match Code(found.error_code) {
            Code::NO_ERROR => {}
            Code::FENCED_LEADER_EPOCH
            | Code::NOT_LEADER_FOR_PARTITION
            | Code::UNKNOWN_LEADER_EPOCH => {
                if self.status.borrow().leader.is_none() {
                    self.forget_leader();
                    return Err(FetchError::Retriable("no controller leads".into()));
                }
                return Ok(Step::More);
            }
            code => {
                self.forget_leader();
                return Err(FetchError::Retriable(format!("they answer {code}")));
            }
        }
        if found.snapshot_id.end_offset >= 0 {
            self.restore(found.snapshot_id.end_offset, found.snapshot_id.epoch).await?;
            return Ok(Step::More);
        }
        if found.diverging_epoch.end_offset >= 0 {
            return Err(FetchError::Fatal("they have another log than before".into()));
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

    /// Takes on who leads; false where the answer is older than what is known.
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

    /// Takes on the batches below the watermark.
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
                    "a snapshot ended before its end ({})",
                    Code(response.error_code)
                )));
            };
            if chunk.size.max(0) as u64 > METADATA_SNAPSHOT_BYTES_MAX {
                return Err(FetchError::Fatal(format!("their snapshot has {} bytes", chunk.size)));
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
