//! The transaction coordinator (Kafka's `TransactionCoordinator`): allocates producer ids, and
//! routes requests to the shard of the transactional id's `__transaction_state` partition.
//!
//! A partition with a corrupt record is not loaded, because a lost decision could abort half of a
//! committed transaction.
//!
//! A producer that runs in a broker's process sends that process's id in tagged field 10000 of
//! InitProducerId. The next standalone broker aborts its open transaction, and waits up to 2 s for
//! the markers before it opens. In a cluster, a coordinator aborts it once no registered node's
//! incarnation id ends with that id.

mod enrolment;
mod machine;
mod marker_gate;
mod marker_sender;
mod queries;

use super::group::GroupCoordinator;
use super::runtime::{
    CoordinatorResult, CoordinatorRuntime, Operation, RuntimeConfig, read_operation, response,
};
use crate::cluster::{Membership, commands, controller_client};
use futures_core::future::BoxFuture;
use machine::{Decisions, TransactionContext, TransactionMachine};
use marker_gate::MarkerGate;
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use wellhead_base::{Code, Result};
use wellhead_net::task::Task;
use wellhead_state::txn::{ProducerEpoch, Reply, Request};

/// A request whose record is not durable after this long gets a retriable error.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the start of a standalone node waits for markers.
const RECOVERY_WAIT: Duration = Duration::from_secs(2);

/// The transactional ids that this node coordinates. Each method submits its operation before it
/// returns, so requests keep their order no matter when the futures are polled.
pub(crate) struct TransactionCoordinator {
    pub runtime: Arc<CoordinatorRuntime<TransactionMachine>>,
    membership: Arc<Membership>,
    /// Taken by the marker sender.
    decided: Mutex<Option<mpsc::UnboundedReceiver<Decisions>>>,
    /// The rest of this node's block.
    producer_ids: Mutex<Range<i64>>,
}

impl TransactionCoordinator {
    pub fn new(membership: &Arc<Membership>) -> Arc<Self> {
        let config = &membership.local.config;
        let (decisions, decided) = mpsc::unbounded_channel();
        let context = TransactionContext {
            expiration_ms: config.int("transactional.id.expiration.ms"),
            processes: membership.processes.clone(),
            decisions,
            gate: Arc::default(),
        };
        let runtime_config = RuntimeConfig {
            read_bytes: config.int("transaction.state.log.load.buffer.size") as usize,
            expiry_interval_ms: config
                .int("transaction.remove.expired.transaction.cleanup.interval.ms"),
            ..RuntimeConfig::default()
        };
        Arc::new(Self {
            runtime: CoordinatorRuntime::new(membership, context, runtime_config),
            membership: membership.clone(),
            decided: Mutex::new(Some(decided)),
            producer_ids: Mutex::default(),
        })
    }

    /// Returns the marker sender's task, which the caller aborts at shutdown.
    pub fn start(&self, groups: &GroupCoordinator) -> Option<Task<()>> {
        let decided = self.decided.lock().take()?;
        self.runtime.start();
        let sender = marker_sender::run(
            self.membership.clone(),
            self.runtime.clone(),
            groups.clone(),
            decided,
        );
        Some(Task::spawn_on(&self.membership.local.runtime, sender))
    }

    pub fn marker_gate(&self) -> &MarkerGate {
        &self.runtime.context().gate
    }

    /// Waits until these partitions are loaded, so that the gate knows their decisions.
    pub async fn load(&self, partitions: &[i32]) -> CoordinatorResult<()> {
        for partition in partitions {
            let (operation, receiver) = read_operation(|_, _| ());
            self.runtime.submit_to(&self.membership.local, *partition, operation);
            response(receiver).await?;
        }
        Ok(())
    }

    /// Whether this process hosts a node of the cluster.
    pub fn is_node_process(&self, process: u64) -> bool {
        self.membership.processes.running().contains(&process)
    }

    /// Waits until a standalone node has ended the transactions that a crash interrupted, so that
    /// they hide no records from the program's first read.
    pub async fn wait_for_recovery(&self) {
        let deadline = Instant::now() + RECOVERY_WAIT;
        for shard in self.runtime.all() {
            while !self.membership.is_member() && Instant::now() < deadline {
                let (operation, receiver) =
                    read_operation(|m: &mut TransactionMachine, _| m.transactions.has_prepared());
                shard.submit(operation);
                if response(receiver).await != Ok(true) {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    }

    /// Ids are allocated in durable blocks, so a restart never reuses one.
    pub async fn next_producer_id(&self) -> Result<i64> {
        loop {
            if let Some(id) = self.producer_ids.lock().next() {
                return Ok(id);
            }
            let (first, count) = match self.membership.cluster() {
                Some(cluster) => controller_client::producer_ids(cluster).await?,
                None => {
                    commands::run(&self.membership, |image, _| image.allocate_producer_ids())
                        .await??
                }
            };
            let mut block = self.producer_ids.lock();
            if block.is_empty() {
                *block = first..first + count;
            }
        }
    }

    /// Creates the topic and loads the id's partition.
    pub fn ready(&self, id: &str) -> BoxFuture<'static, CoordinatorResult<()>> {
        let (operation, receiver) = read_operation(|_, _| ());
        self.route(id, true, operation);
        Box::pin(response(receiver))
    }

    /// Runs an InitProducerId or EndTxn. `request` gets an unused producer id if it needs one.
    pub fn update_producer(
        self: &Arc<Self>,
        id: String,
        request: impl Fn(Option<i64>) -> Request + Send + 'static,
    ) -> BoxFuture<'static, CoordinatorResult<ProducerEpoch>> {
        let (this, reply) = (self.clone(), self.submit(&id, request(None)));
        Box::pin(async move {
            let mut reply = reply.await?;
            if reply == Reply::NeedsProducerId {
                let unused_id = this.next_producer_id().await.map_err(|e| {
                    tracing::warn!(transactional_id = id, "cannot allocate a producer id: {e}");
                    Code::COORDINATOR_LOAD_IN_PROGRESS
                })?;
                let repeated = this.submit(&id, request(Some(unused_id)));
                reply = repeated.await?;
            }
            let Reply::Producer(producer) = reply else { return Err(Code::UNKNOWN_SERVER_ERROR) };
            Ok(producer)
        })
    }

    /// The topics of the id's current transaction.
    pub fn topics(&self, id: &str) -> BoxFuture<'static, CoordinatorResult<Vec<Arc<str>>>> {
        let key = id.to_owned();
        let (operation, receiver) = read_operation(move |machine: &mut TransactionMachine, _| {
            let partitions = machine.transactions.get(&key).into_iter().flat_map(|m| &m.partitions);
            let mut topics: Vec<_> = partitions.map(|(topic, _)| topic.clone()).collect();
            topics.dedup();
            topics
        });
        self.route(id, false, operation);
        Box::pin(response(receiver))
    }

    pub fn submit(
        &self,
        id: &str,
        request: Request,
    ) -> impl Future<Output = CoordinatorResult<Reply>> + Send + 'static + use<> {
        let ((sender, receiver), key) = (oneshot::channel(), Arc::from(id));
        let in_cluster = self.membership.is_member();
        let create = matches!(request, Request::Init { .. });
        let operation: Operation<TransactionMachine> = Box::new(move |shard| match shard {
            Ok((machine, now)) => {
                machine.transactions.in_cluster = in_cluster;
                machine.transactions.handle(now, &key, sender, request);
            }
            Err(code) => drop(sender.send(Err(code))),
        });
        if id.is_empty() {
            operation(Err(Code::INVALID_REQUEST));
        } else {
            self.route(id, create, operation);
        }
        let deadline = Instant::now() + WRITE_TIMEOUT;
        async move {
            let reply = timeout_at(deadline, response(receiver)).await;
            reply.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE))
        }
    }

    fn route(&self, id: &str, create: bool, operation: Operation<TransactionMachine>) {
        if !self.membership.local.metadata.image().transactions_enabled() {
            return operation(Err(Code::COORDINATOR_NOT_AVAILABLE));
        }
        // This member may lag behind the topic's creation, and must not call the id unknown.
        if !create && self.membership.is_member() && self.coordinator_of(id).is_none() {
            return operation(Err(Code::NOT_COORDINATOR));
        }
        self.runtime.submit(id, create, operation);
    }
}
