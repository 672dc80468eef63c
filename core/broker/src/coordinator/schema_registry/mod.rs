//! The schema registry as a coordinator over the topic `_schemas`. `wellhead_registry` makes the
//! decisions, and `server::registry` serves HTTP.
//!
//! The state changes only by replaying committed records, so it also follows other writers of the
//! topic. The topic's leader handles all requests, even without an HTTP listener of its own, and
//! other nodes forward to it. Writes are serialized; reads do not wait for them.
//!
//! A request first runs with a small budget. One that exceeds it runs again with the full budget,
//! under a concurrency limit and on another connection between nodes, so it delays no small one.

mod leader;
mod machine;
mod message;

pub(crate) use message::RegistryRequest;

use super::runtime::{CoordinatorRuntime, RuntimeConfig, Shard};
use crate::cluster::{Cluster, Membership};
use crate::inter_broker::links::{Lane, LinkError, RpcKind};
use crate::local::LocalNode;
use bytes::Bytes;
use machine::SchemaMachine;
use message::{Budget, Outcome};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use wellhead_base::Code;
use wellhead_log::AppendOrigin;
use wellhead_registry::{Decision, RegistryError, Request, RestResponse, TOPIC, store_error};

/// Longer than the failover of a hung leader.
const LEADER_WAIT: Duration = Duration::from_secs(10);
/// Applies while the leader is unchanged.
const FORWARD_TIMEOUT: Duration = leader::WRITE_TIMEOUT.saturating_add(Duration::from_secs(5));
/// Also the interval of leader checks.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// How long an isolated node waits for the leader before it looks up an id locally.
const BY_ID_TIMEOUT: Duration = Duration::from_secs(1);
const FORBIDDEN: u16 = 403;
/// Well below the default `max.message.bytes`.
const BATCH_BYTES: usize = 256 << 10;
/// Requests that run with the full budget at once, besides the change that holds the write lock.
const LARGE_REQUESTS_MAX: usize = 2;
const LARGE_REQUEST_WAIT: Duration = Duration::from_secs(20);

/// A node's schema registry.
pub(crate) struct SchemaRegistry {
    membership: Arc<Membership>,
    runtime: Arc<Runtime>,
    /// Held from a change's decision until its commit.
    write_lock: tokio::sync::Mutex<()>,
    large_requests: Arc<Semaphore>,
}

type Runtime = CoordinatorRuntime<SchemaMachine>;
/// This node's replica of the topic, in one leader epoch.
type Replica = Arc<Shard<SchemaMachine>>;

/// An error without a registry-specific code.
pub(crate) fn error_response(status: u16, message: impl Into<String>) -> RestResponse {
    RegistryError { status, code: u32::from(status), message: message.into() }.into()
}
pub(crate) fn forbidden(to: &str) -> RestResponse {
    error_response(
        FORBIDDEN,
        format!("not authorized to {to} the topic {TOPIC}, which stores the schemas"),
    )
}
/// The response if a task was cancelled or panicked.
pub(crate) fn interrupted() -> RestResponse {
    store_error("the node is stopping, or an internal error occurred; see its log").into()
}
/// A non-retriable error.
fn failed(reason: String) -> Outcome {
    Outcome::Response(store_error(reason).into())
}

impl SchemaRegistry {
    pub(crate) fn new(membership: &Arc<Membership>) -> Arc<SchemaRegistry> {
        let config = RuntimeConfig {
            batch_bytes: BATCH_BYTES,
            origin: AppendOrigin::Client,
            ..RuntimeConfig::default()
        };
        Arc::new(SchemaRegistry {
            membership: membership.clone(),
            runtime: Runtime::new(membership, (), config),
            write_lock: tokio::sync::Mutex::default(),
            large_requests: Arc::new(Semaphore::new(LARGE_REQUESTS_MAX)),
        })
    }

    fn local(&self) -> &LocalNode {
        &self.membership.local
    }

    /// Handles a client's request, retrying across leader changes.
    pub(crate) async fn handle(self: Arc<Self>, request: RegistryRequest) -> RestResponse {
        let end = Instant::now() + LEADER_WAIT;
        let mut maybe_applied = false;
        let mut budget = Budget::Small;
        loop {
            let reason = match self.attempt(&request, budget).await {
                Ok(response) | Err(Outcome::Response(response)) => return response,
                Err(Outcome::NotApplied(reason)) => reason,
                Err(Outcome::Large) if budget == Budget::Small => {
                    budget = Budget::Full;
                    continue;
                }
                Err(Outcome::Large) => "the leader did not grant the full budget".to_owned(),
                Err(Outcome::Unknown(reason)) => {
                    maybe_applied = true;
                    reason
                }
            };
            if request.is_by_id()
                && let Ok(copy) = self.read_local_replica(&request, budget).await
                && copy.response.status == 200
            {
                return copy.response;
            }
            let over = Instant::now() >= end || self.local().stopping();
            if maybe_applied && (over || !request.is_idempotent()) {
                return store_error(format!("the requested change may still be applied: {reason}"))
                    .into();
            }
            if over {
                return store_error(reason).into();
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    pub(crate) async fn handle_forwarded(self: Arc<Self>, message: Bytes) -> Bytes {
        let outcome = match RegistryRequest::read(&message) {
            Ok((request, budget)) => {
                self.handle_as_leader(&request, budget).await.map_or_else(|o| o, Outcome::Response)
            }
            Err(e) => failed(format!("the forwarded request is malformed: {e}")),
        };
        outcome.write()
    }

    /// Tries the request read-only first. Most requests change nothing, and need neither the write
    /// lock nor the topic.
    async fn attempt(
        self: &Arc<Self>,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<RestResponse, Outcome> {
        let read_only =
            self.route(&RegistryRequest { may_write: false, ..request.clone() }, budget).await;
        match read_only {
            Ok(response) if response.status == FORBIDDEN && request.may_write => {}
            Err(Outcome::Unknown(reason)) => return Err(Outcome::NotApplied(reason)),
            done => return done,
        }
        if self.local().topic(TOPIC).is_none() {
            self.create_topic().await?;
        }
        self.route(request, Budget::Full).await
    }

    async fn route(
        self: &Arc<Self>,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<RestResponse, Outcome> {
        let leader = self.leader()?;
        match self.membership.cluster().filter(|c| c.node_id != leader) {
            None => self.handle_as_leader(request, budget).await,
            Some(c) if c.quorum.is_kafka() || self.local().config.kafka.contains(leader) => {
                self.handle_without_forwarding(leader, request, budget).await
            }
            Some(cluster) => match self.forward(cluster, leader, request, budget).await {
                Outcome::Response(response) => Ok(response),
                other => Err(other),
            },
        }
    }

    /// The topic's leader, or the controller, since only it knows for certain that there is no
    /// topic.
    fn leader(&self) -> Result<i32, Outcome> {
        let no_leader = |reason: &str| Outcome::NotApplied(reason.into());
        if self.membership.starting() {
            return Err(no_leader("this node is still starting"));
        }
        match (self.membership.cluster(), self.local().topic(TOPIC)) {
            (Some(_), Some(topic)) => {
                let leader = topic.partitions.first().map(|p| p.leader).filter(|id| *id >= 0);
                leader.ok_or_else(|| no_leader("the schemas topic has no leader"))
            }
            (Some(cluster), None) if !cluster.quorum.is_kafka() => {
                // This node may have been elected and not be ready yet.
                let ready = |id: &i32| *id != cluster.node_id || cluster.is_controller();
                let controller = cluster.controller().map(|address| address.node).filter(ready);
                controller.ok_or_else(|| no_leader("the cluster has no active controller"))
            }
            _ => Ok(self.local().node_id()),
        }
    }

    async fn create_topic(&self) -> Result<(), Outcome> {
        let Err(e) = Runtime::create_topic(&self.membership).await else { return Ok(()) };
        let reason = format!("cannot create the topic {TOPIC}: {e}");
        match e.code {
            Code::LEADER_NOT_AVAILABLE | Code::NOT_CONTROLLER => Err(Outcome::NotApplied(reason)),
            _ => Err(failed(reason)),
        }
    }

    /// Stops waiting when the leader changes.
    async fn forward(
        &self,
        cluster: &Cluster,
        leader: i32,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Outcome {
        let Some(address) = cluster.address_of(leader) else {
            return Outcome::NotApplied(format!("the leader, node {leader}, has no known address"));
        };
        let message = match request.write(budget) {
            Ok(message) => message,
            Err(e) => return failed(format!("cannot forward the request to node {leader}: {e}")),
        };

        let lane = Lane::Schemas { changes: request.may_write, large: budget == Budget::Full };
        let sent =
            cluster.links.send_internal(RpcKind::Schemas, &address, lane, message, FORWARD_TIMEOUT);
        let replaced = async {
            while self.leader() == Ok(leader) && !self.local().stopping() {
                // An isolated node would never learn of a new leader.
                if cluster.is_isolated() && request.is_by_id() {
                    sleep(BY_ID_TIMEOUT).await;
                    break;
                }
                sleep(RETRY_BACKOFF).await;
            }
        };

        tokio::select! {
            biased;
            result = sent => match result {
                Ok(message) => Outcome::read(&message),
                Err(LinkError::Refused(reason) | LinkError::Authentication(reason)) => {
                    Outcome::NotApplied(format!("cannot reach the leader: {reason}"))
                }
                Err(LinkError::Lost(reason)) => {
                    Outcome::Unknown(format!("the leader did not respond: {reason}"))
                }
            },
            () = replaced => Outcome::Unknown(format!("leader {leader} did not respond")),
        }
    }

    /// Requests cannot be forwarded to a Kafka broker, or under Kafka's controllers, where nodes
    /// share no secret. The local replica serves reads.
    async fn handle_without_forwarding(
        self: &Arc<Self>,
        leader: i32,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<RestResponse, Outcome> {
        match self.read_local_replica(request, budget).await {
            Ok(copy) if copy.records.is_empty() => Ok(copy.response),
            Err(failed @ (Outcome::Response(_) | Outcome::Large)) => Err(failed),
            _ => Err(failed(format!(
                "broker {leader} leads the topic {TOPIC}, and requests are not forwarded in a \
                 cluster with Apache Kafka: use that broker's registry, or make this node the \
                 leader"
            ))),
        }
    }

    /// The local replica may lag behind the leader.
    async fn read_local_replica(
        self: &Arc<Self>,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<Decision, Outcome> {
        let request = &RegistryRequest { may_write: false, ..request.clone() };
        self.decide(Some(&self.replica()?), request, budget).await
    }

    fn replica(&self) -> Result<Replica, Outcome> {
        let local = self.local();
        let unread = |code: Code| format!("the topic {TOPIC} cannot be read: {code}");
        let Some(topic) = local.topic(TOPIC) else {
            return Err(Outcome::NotApplied(unread(Code::UNKNOWN_TOPIC_OR_PARTITION)));
        };
        if topic.partitions.len() != 1 {
            return Err(failed(format!(
                "the topic {TOPIC} has {} partitions, but the registry needs exactly one to \
                 order its schemas",
                topic.partitions.len()
            )));
        }
        match local.partition_by_id(topic.id, 0) {
            Ok(partition) => Ok(self.runtime.replica_shard(&partition)),
            Err(code) if self.membership.is_member() => Err(Outcome::NotApplied(unread(code))),
            Err(code) => Err(failed(unread(code))),
        }
    }

    /// Evaluates a request on the replica's committed state, or on an empty registry. Parsing
    /// schemas may be slow, so it runs on the blocking pool.
    async fn decide(
        self: &Arc<Self>,
        replica: Option<&Replica>,
        request: &RegistryRequest,
        budget: Budget,
    ) -> Result<Decision, Outcome> {
        let permit = if budget == Budget::Full && !request.may_write {
            let permit = timeout(LARGE_REQUEST_WAIT, self.large_requests.clone().acquire_owned());
            Some(permit.await.map_err(|_| {
                failed(format!(
                    "the registry handles at most {LARGE_REQUESTS_MAX} requests with large schemas \
                     at once, and this one waited {} s; try again",
                    LARGE_REQUEST_WAIT.as_secs()
                ))
            })?)
        } else {
            None
        };
        let (schemas, replica, request) = (self.clone(), replica.cloned(), request.clone());
        let decided = self.local().spawn_blocking(move || {
            let _permit = permit;
            let cluster = schemas.local().metadata.image().cluster_id().to_owned();
            let RegistryRequest { method, target, body, .. } = &request;
            let request = Request { method, target, body };
            let state = replica.map(|shard| shard.read_committed(SchemaMachine::snapshot));
            let state = state
                .transpose()
                .map_err(|reason| {
                    let reason = format!("the topic {TOPIC} cannot be read: {reason}");
                    tracing::error!("the schema registry is unavailable: {reason}");
                    failed(reason)
                })?
                .unwrap_or_default();
            match budget {
                Budget::Small => state.decide_if_small(request, &cluster).ok_or(Outcome::Large),
                Budget::Full => Ok(state.decide(request, &cluster)),
            }
        });
        decided.await.unwrap_or_else(|_| Err(Outcome::Response(interrupted())))
    }
}
