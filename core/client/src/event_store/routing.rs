//! Finds the leader of a key's partition, and follows it through failovers.

use crate::admin::call::{AdminCall, is_transient};
use crate::cluster::{
    BrokerConnection, Cluster, RequestClass, Target, TopicInfo, UNRESPONSIVE_AFTER, check_response,
    transport_error,
};
use crate::partitioner::Partitioner;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::Request;
use wellhead_wire::event_store::{ReadKeyRequest, Status};

/// A request is sent again on a new connection after this long, or a third of the remaining time.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// A broker may lack a topic that exists, if its metadata lags.
const MISSING_TOPIC_RETRIES: u32 = 4;

/// Caches the layout of one topic.
pub(super) struct Router {
    pub cluster: Arc<Cluster>,
    pub topic: String,
    /// With the number of the refresh that fetched it.
    cached: Mutex<Option<(u64, Layout)>>,
    refreshes_started: AtomicU64,
    /// Calls that fail together share one refresh.
    refreshing: tokio::sync::Mutex<()>,
}

/// A topic's partitions, of which there is at least one, and how a key is found in them.
#[derive(Clone)]
pub(super) struct Layout {
    pub topic: Arc<TopicInfo>,
    pub index: KeyIndex,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyIndex {
    /// Apache Kafka, or Wellhead up to 0.3.0.
    Unsupported,
    Disabled,
    /// A key may be in any partition.
    Unpartitioned,
    /// The brokers enforce this partitioner.
    Partitioned(Partitioner),
}

impl Layout {
    pub fn is_indexed(&self) -> bool {
        matches!(self.index, KeyIndex::Unpartitioned | KeyIndex::Partitioned(_))
    }

    /// The only partition that can have `key`, if the brokers enforce one.
    pub fn fixed_partition(&self, key: &[u8]) -> Option<i32> {
        let KeyIndex::Partitioned(partitioner) = self.index else { return None };
        Some(self.partition_by(partitioner, key))
    }

    /// Never random: a key that `partitioner` does not hash always gets the same partition.
    pub fn partition_by(&self, partitioner: Partitioner, key: &[u8]) -> i32 {
        let count = self.topic.partitions.len() as u32;
        partitioner.choose(Some(key), count, &mut Rng::seeded(0)).unwrap_or(0)
    }

    /// Produce and Fetch identify a topic by its id from version 13 on.
    pub fn api_version_max(&self) -> i16 {
        if self.topic.id.is_zero() { 12 } else { i16::MAX }
    }

    fn leader(&self, partition: i32) -> Result<i32> {
        let code = match self.topic.partitions.get(partition as usize) {
            Some(info) if info.leader >= 0 => return Ok(info.leader),
            Some(_) => Code::LEADER_NOT_AVAILABLE,
            None => Code::UNKNOWN_TOPIC_OR_PART,
        };
        Err(Error::new(code, format!("{} [{partition}]: {}", self.topic.name, code.description())))
    }
}

impl Router {
    pub fn new(cluster: Arc<Cluster>, topic: &str) -> Arc<Self> {
        Arc::new(Self {
            cluster,
            topic: topic.to_owned(),
            cached: Mutex::default(),
            refreshes_started: AtomicU64::new(0),
            refreshing: tokio::sync::Mutex::default(),
        })
    }

    pub fn check_open(&self) -> Result<()> {
        self.cluster.check_not_forked()?;
        if self.cluster.is_closed() {
            return Err(Error::new(Code::STATE, "the client is closed"));
        }
        Ok(())
    }

    /// Starts from the client's cached metadata, for a caller that handles a missing index.
    pub fn assume_index(&self) {
        let topic = self.cluster.topic(&self.topic).filter(|t| !t.partitions.is_empty());
        *self.cached.lock() =
            topic.map(|topic| (0, Layout { topic, index: KeyIndex::Unpartitioned }));
    }

    fn next_refresh(&self) -> u64 {
        self.refreshes_started.load(Ordering::SeqCst) + 1
    }

    fn cached(&self, refresh_min: u64) -> Option<Layout> {
        let (refresh, layout) = self.cached.lock().clone()?;
        (refresh >= refresh_min).then_some(layout)
    }

    async fn refresh(&self, refresh_min: u64) -> Result<Layout> {
        let _exclusive = self.refreshing.lock().await;
        if let Some(layout) = self.cached(refresh_min) {
            return Ok(layout);
        }
        let refresh = self.refreshes_started.fetch_add(1, Ordering::SeqCst) + 1;
        let topic = self.fetch_metadata().await?;
        let layout = Layout { index: self.probe(&topic).await?, topic };
        *self.cached.lock() = Some((refresh, layout.clone()));
        Ok(layout)
    }

    async fn fetch_metadata(&self) -> Result<Arc<TopicInfo>> {
        self.cluster.metadata_once(Some(&[&self.topic]), false, ATTEMPT_TIMEOUT_MIN).await?;
        let code = match self.cluster.topic(&self.topic) {
            Some(topic) if !topic.partitions.is_empty() => return Ok(topic),
            Some(topic) if !topic.error.is_ok() => topic.error,
            _ => Code::LEADER_NOT_AVAILABLE,
        };
        Err(Error::new(code, format!("topic {}: {}", self.topic, code.description())))
    }

    /// Unlike DescribeConfigs, this needs no ACL besides Read or Write.
    async fn probe(&self, topic: &TopicInfo) -> Result<KeyIndex> {
        let request =
            |_| ReadKeyRequest { topic: self.topic.clone(), partition: -1, ..Default::default() };
        let response = match self.cluster.call_any(ATTEMPT_TIMEOUT_MIN, request).await {
            Err(e) if e.code == Code::UNSUPPORTED_FEATURE => return Ok(KeyIndex::Unsupported),
            result => result?.1,
        };
        if response.status.error_code == Code::KEY_INDEX_DISABLED {
            return Ok(KeyIndex::Disabled);
        }
        check_status(&response.status)?;
        if response.version.topic_id != topic.id {
            return Err(Error::code(Code::INCONSISTENT_TOPIC_ID));
        }
        let partitioner = response.status.partitioner.as_deref().and_then(Partitioner::parse);
        Ok(partitioner.map_or(KeyIndex::Unpartitioned, KeyIndex::Partitioned))
    }
}

/// The deadline and retries of one call.
pub(super) struct Call {
    pub router: Arc<Router>,
    pub deadline: AdminCall,
    /// Layouts from earlier refreshes are too old for this call.
    refresh_min: u64,
    pub missing_topic_retries: u32,
    last_failure: Option<Error>,
}

/// A connection to a partition's leader.
pub(super) struct Leader {
    pub connection: Arc<BrokerConnection>,
    pub partition: i32,
    node: i32,
}

impl Call {
    pub fn new(router: Arc<Router>, operation: &'static str, timeout: Duration) -> Result<Self> {
        router.check_open()?;
        Ok(Self {
            deadline: AdminCall::new(router.cluster.clone(), operation, timeout),
            router,
            refresh_min: 0,
            missing_topic_retries: MISSING_TOPIC_RETRIES,
            last_failure: None,
        })
    }

    pub async fn acquire<'a>(&self, slots: &'a Semaphore) -> Result<SemaphorePermit<'a>> {
        let permit = tokio::time::timeout(self.deadline.remaining(), slots.acquire()).await;
        let reason = "the call timed out while it waited for the store's earlier calls";
        permit.ok().and_then(Result::ok).ok_or_else(|| Error::new(Code::TIMED_OUT, reason))
    }

    pub async fn layout(&self) -> Result<Layout> {
        match self.router.cached(self.refresh_min) {
            Some(layout) => Ok(layout),
            // Boxed, to keep the future of every call small.
            None => Box::pin(self.deadline.bounded(self.router.refresh(self.refresh_min))).await,
        }
    }

    /// A layout that was fetched after the call began.
    pub async fn current_layout(&mut self) -> Result<Layout> {
        if self.refresh_min == 0 {
            self.refresh_min = self.router.next_refresh();
        }
        self.layout().await
    }

    pub async fn connect(
        &self,
        layout: &Layout,
        partition: i32,
        class: RequestClass,
    ) -> Result<Leader> {
        let node = layout.leader(partition)?;
        let connect = async {
            let connection = self.router.cluster.connection(Target::Node(node), class).await?;
            connection.wait_unthrottled().await;
            Ok(Leader { connection, partition, node })
        };
        tokio::select! {
            biased;
            leader = connect => leader,
            reason = self.deadline_or_failover(partition, node) => Err(reason),
        }
    }

    /// Opens another connection to the same leader, outside the client's pool.
    pub async fn connect_exclusively(&self, shared: Leader) -> Result<Leader> {
        let (address, cluster) = (&shared.connection.address, &self.router.cluster);
        let connect = async {
            let connected = BrokerConnection::connect(address, cluster).await;
            connected.map_err(|e| transport_error(address, &e))
        };
        Ok(Leader { connection: Arc::new(self.deadline.bounded(connect).await?), ..shared })
    }

    /// The pool does this for its own connections.
    pub async fn reauthenticate_if_due(&self, Leader { connection, .. }: &Leader) -> Result<()> {
        let result = connection.reauthenticate_if_due(&self.router.cluster).await;
        result.map_err(|e| transport_error(&connection.address, &e))
    }

    pub async fn request<R: Request>(
        &self,
        leader: &Leader,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let (sent_at, timeout) = (Instant::now(), self.attempt_timeout());
        let (cluster, connection) = (&self.router.cluster, &leader.connection);
        tokio::select! {
            biased;
            response = cluster.call_on(connection, version, timeout, request) => Ok(response?.1),
            reason = self.deadline_or_failover(leader.partition, leader.node) => {
                // Otherwise calls with short timeouts would keep using a dead connection.
                if sent_at.elapsed() >= UNRESPONSIVE_AFTER {
                    connection.conn.close();
                }
                Err(reason)
            }
        }
    }

    /// A request's `timeout_ms`. It lets the broker respond before the client gives up.
    pub fn broker_timeout_ms(&self) -> i32 {
        (self.attempt_timeout().min(self.deadline.remaining()) / 2).as_millis().max(1) as i32
    }

    fn attempt_timeout(&self) -> Duration {
        let timeout = ATTEMPT_TIMEOUT_MIN.max(self.deadline.remaining() / 3);
        timeout.min(self.router.cluster.cfg.request_timeout)
    }

    /// A frozen or partitioned leader keeps its connections open, so other brokers are asked.
    async fn deadline_or_failover(&self, partition: i32, node: i32) -> Error {
        let router = &self.router;
        loop {
            sleep(self.deadline.remaining().min(UNRESPONSIVE_AFTER)).await;
            if self.deadline.remaining().is_zero() || router.cluster.is_closed() {
                return Error::new(Code::TIMED_OUT, format!("broker {node} did not respond"));
            }
            router.cluster.mark_unresponsive(node);
            let refresh = Box::pin(self.deadline.bounded(router.refresh(router.next_refresh())));
            if refresh.await.is_ok_and(|layout| layout.leader(partition) != Ok(node)) {
                return Error::code(Code::NOT_LEADER_OR_FOLLOWER);
            }
        }
    }

    /// Prepares another attempt with a new layout, or returns the call's error.
    pub async fn retry_after(&mut self, error: Error) -> Result<()> {
        // The cached layout may predate a rollback to a release without the key index.
        let may_be_rolled_back = error.code == Code::UNSUPPORTED_FEATURE && self.refresh_min == 0;
        if error.code == Code::UNKNOWN_TOPIC_OR_PART && self.missing_topic_retries > 0 {
            self.missing_topic_retries -= 1;
        } else if !is_retriable(error.code) && !may_be_rolled_back {
            return Err(error);
        }
        // The deadline interrupts the last attempt, so an earlier one has the cause.
        let earlier = self.last_failure.take().filter(|_| error.code == Code::TIMED_OUT);
        let cause = self.last_failure.insert(earlier.unwrap_or(error));
        self.deadline.back_off(cause.clone()).await.map_err(|timeout| match cause.code {
            Code::KEY_INDEX_DAMAGED
            | Code::KEY_INDEX_NOT_READY
            | Code::KEY_IN_WRONG_PARTITION
            | Code::UNKNOWN_TOPIC_OR_PART => Error::new(cause.code, timeout.message()),
            _ => timeout,
        })?;
        self.refresh_min = self.router.next_refresh();
        Ok(())
    }
}

fn is_retriable(code: Code) -> bool {
    let is_layout_outdated = matches!(
        code,
        Code::UNKNOWN_BROKER
            | Code::UNKNOWN_TOPIC_ID
            | Code::INCONSISTENT_TOPIC_ID
            | Code::KEY_IN_WRONG_PARTITION
            | Code::KEY_INDEX_DISABLED
            | Code::KEY_PARTITIONER_REQUIRED
            | Code::OFFSET_OUT_OF_RANGE
    );
    let is_permanent = matches!(code, Code::UNKNOWN_TOPIC_OR_PART | Code::CORRUPT_MESSAGE);
    is_layout_outdated || is_transient(code) || code.retriable() && !is_permanent
}

pub(super) fn check_status(status: &Status) -> Result<()> {
    check_response(status.error_code.get(), status.error_message.clone())
}
