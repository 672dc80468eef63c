//! Request routing for all client types (Kafka's `NetworkClient` and `Metadata`): bootstrap, the
//! metadata cache and coordinator lookup. `pool` holds the connections, and `rotation` picks a
//! broker when any will do. Callers decide what to retry.
//!
//! Invariants:
//! - Requests use the highest version that both sides support.
//! - For one topic id, leader epochs and the partition count never decrease.
//! - A response that `may_be_stale` removes no broker or topic, and replaces no topic.

mod cache;
mod cluster_id;
mod connection;
mod pool;
mod rotation;
mod statistics;

pub(crate) use cache::{MetadataCache, PartitionInfo, TopicInfo};
#[cfg(test)]
pub(crate) use connection::BrokerApiVersions;
pub(crate) use connection::BrokerConnection;
pub(crate) use pool::UNRESPONSIVE_AFTER;

use crate::config::{Backoff, ClusterConfig};
use crate::security::Token;
use crate::stats::BrokerCounters;
use crate::types::{BrokerMetadata, Metadata, PartitionMetadata, TopicMetadata};
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use pool::ConnectionPool;
use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::error::Cause;
use wellhead_base::limits::{CLIENT_REQUEST_ELEMENTS_MAX, CLUSTER_BROKERS_MAX};
use wellhead_base::log_context::LogContext;
use wellhead_base::process::ForkGeneration;
use wellhead_base::{Code, Error, Result};
use wellhead_net::attach::{self, Lease};
use wellhead_net::task::{AnyFuture, AnyValue, Task};
use wellhead_net::{Address, NetError};
use wellhead_wire::messages::metadata_request::MetadataRequestTopic;
use wellhead_wire::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use wellhead_wire::{Request, Response};

/// The destination of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// Any broker; bootstrap addresses while none is known.
    Any,
    Node(i32),
    Controller,
}

/// FindCoordinator's key type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CoordinatorType {
    Group = 0,
    Transaction = 1,
}

/// After this long without a response, the client checks whether the coordinator has changed.
const COORDINATOR_RECHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Each class has its own connection to a broker, which avoids head-of-line blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RequestClass {
    Control,
    Produce,
    Fetch,
    /// Fetches that must not wait for a pending long poll.
    ImmediateFetch,
    /// Heartbeat, OffsetCommit, OffsetFetch, LeaveGroup, and a producer's transaction requests.
    Group,
    /// JoinGroup and SyncGroup wait for other members, and must not block commits or LeaveGroup.
    Join,
}

pub(crate) const NO_BOOTSTRAP: &str =
    "bootstrap.servers is not set: there is no broker to connect to";

/// A boxed future.
pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub(crate) struct Cluster {
    pub cfg: ClusterConfig,
    pub handle: Handle,
    pub clock: Arc<dyn Clock>,
    cache: Mutex<MetadataCache>,
    pool: ConnectionPool,
    counters: Mutex<HashMap<Address, Arc<BrokerCounters>>>,
    coordinators: Mutex<HashMap<(CoordinatorType, String), i32>>,
    /// The id of the other cluster that was last warned about.
    foreign_cluster: Mutex<Option<String>>,
    correlation: AtomicI32,
    /// Counts changes of the cache.
    changed: watch::Sender<u64>,
    closed: watch::Sender<bool>,
    fork_generation: ForkGeneration,
    pub log_context: LogContext,
    /// The directories of `embedded://DIR` addresses.
    leases: Mutex<Vec<Box<dyn Lease>>>,
}

impl Cluster {
    /// Starts the runtime if needed, and opens any `embedded://DIR`. Does not connect.
    pub fn new(mut cfg: ClusterConfig) -> Result<Arc<Cluster>> {
        let handle = wellhead_net::runtime()?;
        Ok(Arc::new(Cluster {
            leases: Mutex::new(attach::open_directories(&mut cfg.bootstrap)?),
            cfg,
            handle,
            clock: Arc::new(SystemClock::default()),
            cache: Mutex::default(),
            pool: ConnectionPool::default(),
            counters: Mutex::default(),
            coordinators: Mutex::default(),
            foreign_cluster: Mutex::default(),
            correlation: AtomicI32::new(0),
            changed: watch::channel(0).0,
            closed: watch::channel(false).0,
            fork_generation: ForkGeneration::current(),
            log_context: LogContext::new(),
        }))
    }

    /// Fails in a forked child, where this client's tasks do not run. Costs one atomic load.
    pub fn check_not_forked(&self) -> Result<()> {
        Ok(wellhead_net::check_not_forked(self.fork_generation)?)
    }

    /// Spawns a task in this client's log context.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Task<T> {
        Task::spawn_on(&self.handle, self.log_context.scope(work))
    }

    /// Runs `work` on the runtime and blocks until it completes, or fails with `TIMED_OUT`. Closing
    /// the client interrupts it with `DESTROY`. Must not be called from a task of that runtime.
    pub fn block_on<T: Send + 'static>(
        &self,
        timeout: Duration,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        self.block_on_any(timeout, AnyFuture::new(work))?.downcast()
    }

    /// Not generic, so that it is compiled once.
    fn block_on_any(&self, timeout: Duration, work: AnyFuture<'static>) -> Result<AnyValue> {
        self.check_not_forked()?;
        let mut closed = self.closed.subscribe();
        let bounded = self.log_context.scope(async move {
            let timeout = timeout.min(Duration::from_hours(24));
            tokio::select! {
                biased;
                r = tokio::time::timeout(timeout, work) => {
                    r.map_err(|_| Error::code(Code::TIMED_OUT))
                }
                _ = closed.wait_for(|c| *c) => {
                    Err(Error::new(Code::DESTROY, "the client was closed"))
                }
            }
        });
        wellhead_net::task::block_on(&self.handle, bounded)
            .unwrap_or_else(|| Err(Error::new(Code::DESTROY, "the runtime has stopped")))
    }

    /// Runs a blocking call on the thread pool. Dropping the future does not stop it.
    pub async fn spawn_blocking<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.check_not_forked()?;
        wellhead_net::runtime::spawn_blocking_on(&self.handle, call).await
    }

    /// Closes all connections. In-flight requests fail with `TRANSPORT`.
    pub fn close(&self) {
        self.closed.send_replace(true);
        self.pool.close();
        drop(self.take_leases());
    }

    /// Dropping a directory's last lease blocks until its broker has closed.
    pub fn take_leases(&self) -> Vec<Box<dyn Lease>> {
        std::mem::take(&mut *self.leases.lock())
    }

    pub fn is_closed(&self) -> bool {
        *self.closed.borrow()
    }
    pub fn now_ms(&self) -> i64 {
        self.clock.mono_ms()
    }
    pub fn correlation_id(&self) -> i32 {
        self.correlation.fetch_add(1, Ordering::Relaxed) & i32::MAX
    }
    /// Sees a new value after each change of the metadata cache.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }
    pub fn topic(&self, name: &str) -> Option<Arc<TopicInfo>> {
        self.cache.lock().topics.get(name).cloned()
    }
    pub fn with_cache<T>(&self, f: impl FnOnce(&MetadataCache) -> T) -> T {
        f(&self.cache.lock())
    }
    pub fn retry_backoff(&self) -> Backoff {
        self.cfg.retry_backoff
    }

    // --- requests ---

    /// Sends one request, without retries. Fails with `TRANSPORT`, `RESOLVE`, `TIMED_OUT`, or
    /// `UNSUPPORTED_FEATURE` if the broker lacks the API.
    pub async fn call<R: Request>(
        &self,
        target: Target,
        class: RequestClass,
        timeout: Duration,
        request: &R,
    ) -> Result<R::Response> {
        let connection = self.connection(target, class).await?;
        let version = connection.versions.newest::<R>(i16::MAX)?;
        self.call_on(&connection, version, timeout, request).await.map(|(_, r)| r)
    }

    /// Like `call`, for requests whose fields depend on the version, which is at most
    /// `version_max`. Also gives the version.
    pub async fn call_with<R: Request>(
        &self,
        target: Target,
        class: RequestClass,
        timeout: Duration,
        version_max: i16,
        make: impl FnOnce(i16) -> R,
    ) -> Result<(i16, R::Response)> {
        let connection = self.connection(target, class).await?;
        let version = connection.versions.newest::<R>(version_max)?;
        self.call_on(&connection, version, timeout, &make(version)).await
    }

    /// Sends a request to any broker. If that one is unresponsive, a hedged request goes to the
    /// next.
    pub async fn call_any<R: Request>(
        &self,
        timeout: Duration,
        make: impl Fn(i16) -> R + Sync,
    ) -> Result<(Arc<BrokerConnection>, R::Response)> {
        let make = &make;
        let request = |connection: Arc<BrokerConnection>| async move {
            let version = connection.versions.newest::<R>(i16::MAX)?;
            let (_, response) = self.call_on(&connection, version, timeout, &make(version)).await?;
            Ok::<_, Error>((connection, response))
        };
        let first = self.connection(Target::Any, RequestClass::Control).await?;
        let mut requested = vec![first.address.clone()];
        let mut waits = FuturesUnordered::new();
        waits.push(request(first));
        let mut others = true;
        loop {
            tokio::select! {
                Some(outcome) = waits.next() => {
                    if let Ok((connection, _)) = &outcome {
                        self.pool.mark_responsive(&connection.address);
                    }
                    if outcome.is_ok() || waits.is_empty() {
                        return outcome;
                    }
                }
                next = self.hedge_connection(&requested), if others => match next {
                    Some(connection) => {
                        requested.push(connection.address.clone());
                        waits.push(request(connection));
                    }
                    None => others = false,
                }
            }
        }
    }

    /// Like `call`, on a connection and in a version already chosen.
    pub async fn call_on<R: Request>(
        &self,
        connection: &BrokerConnection,
        version: i16,
        timeout: Duration,
        request: &R,
    ) -> Result<(i16, R::Response)> {
        let id = self.correlation_id();
        let frame =
            wellhead_wire::headers::encode_request(request, version, id, Some(&self.cfg.client_id))
                .map_err(|e| Error::new(Code::UNSUPPORTED_FEATURE, format!("{}: {e}", R::NAME)))?;
        connection.wait_unthrottled().await;
        let bytes = connection.await_response(timeout, connection.call(vec![frame])).await?;
        let (_, response) = wellhead_wire::headers::decode_response::<R::Response>(&bytes, version)
            .map_err(|e| connection.decode_failed(R::NAME, &e))?;
        connection.throttled(R::API_KEY, version, response.throttle_ms());
        Ok((version, response))
    }

    /// Completes with an error once `node` has left the cluster. Race it with a request: a frozen
    /// or partitioned broker does not close its connections.
    pub fn broker_departed(&self, node: i32) -> BoxFuture<'_, Error> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(UNRESPONSIVE_AFTER).await;
                let response = self.metadata_once(Some(&[]), false, self.cfg.request_timeout).await;
                if response.is_ok() && self.broker(node).is_none() {
                    let reason = format!("broker {node} did not respond and has left the cluster");
                    return Error::new(Code::TRANSPORT, reason);
                }
            }
        })
    }

    // --- metadata ---

    /// Fetches metadata for `topics` (None: all) and updates the cache. Retries until `timeout`.
    /// `create` allows automatic topic creation.
    pub async fn metadata(
        &self,
        topics: Option<&[&str]>,
        create: bool,
        timeout: Duration,
    ) -> Result<Metadata> {
        let deadline = self.now_ms() + timeout.as_millis().min(86_400_000) as i64;
        let mut failures = 0;
        let mut refused = None;

        loop {
            let left = deadline - self.now_ms();
            let once =
                self.metadata_once(topics, create, Duration::from_millis(left.max(1) as u64));
            let outcome =
                match tokio::time::timeout(Duration::from_millis(left.max(1) as u64), once).await {
                    Ok(r) => r,
                    Err(_) => Err(Error::code(Code::TIMED_OUT)),
                };

            match outcome {
                Ok(m) => return Ok(m),
                Err(e) => {
                    failures += 1;
                    // An earlier security error is more useful than the last attempt's timeout.
                    let e =
                        if e.code == Code::TIMED_OUT { refused.clone().unwrap_or(e) } else { e };
                    refused = Some(e.clone())
                        .filter(|e| matches!(e.code, Code::AUTHENTICATION | Code::SSL));

                    let pause = self.cfg.retry_backoff.after(failures) as i64;
                    // Retry security errors briefly: a new user may not have propagated yet, and a
                    // starting broker may abort a handshake.
                    let misconfigured = match e.code {
                        Code::AUTHENTICATION => failures > 1,
                        _ => failures > 3 && e.typed_cause() == Some(Cause::SecurityProtocol),
                    };
                    if misconfigured
                        || matches!(e.code, Code::INVALID_ARG | Code::UNSUPPORTED_FEATURE)
                        || self.now_ms() + pause >= deadline
                        || self.is_closed()
                    {
                        return Err(e);
                    }
                    tokio::time::sleep(Duration::from_millis(pause as u64)).await;
                }
            }
        }
    }

    /// Without bootstrap.servers a call fails at once. This gives it librdkafka's error code, for
    /// compatibility.
    pub fn without_bootstrap(&self, e: Error, code: Code) -> Error {
        if e.code == Code::INVALID_ARG && self.cfg.bootstrap.is_empty() {
            Error::new(code, e.message())
        } else {
            e
        }
    }

    /// Turns a timeout without any broker connection into `TRANSPORT`, as librdkafka does.
    pub fn map_unreachable(&self, e: Error) -> Error {
        let reached = e.code != Code::TIMED_OUT || !self.pool.connected_addresses().is_empty();
        if reached { e } else { Error::new(Code::TRANSPORT, "no broker responded in time") }
    }

    fn counters(&self, address: &Address) -> Arc<BrokerCounters> {
        self.counters.lock().entry(address.clone()).or_default().clone()
    }

    /// One attempt of `metadata`, in as many requests as the names need.
    pub async fn metadata_once(
        &self,
        topics: Option<&[&str]>,
        create: bool,
        timeout: Duration,
    ) -> Result<Metadata> {
        let Some(names) = topics.filter(|names| names.len() > CLIENT_REQUEST_ELEMENTS_MAX) else {
            return self.metadata_chunk(topics, create, timeout).await;
        };
        let mut chunks = names.chunks(CLIENT_REQUEST_ELEMENTS_MAX);
        let mut all = self.metadata_chunk(chunks.next(), create, timeout).await?;
        for chunk in chunks {
            let next = self.metadata_chunk(Some(chunk), create, timeout).await?;
            all.topics.extend(next.topics);
        }
        Ok(all)
    }
    async fn metadata_chunk(
        &self,
        topics: Option<&[&str]>,
        create: bool,
        timeout: Duration,
    ) -> Result<Metadata> {
        let named = |names: &[&str]| {
            names
                .iter()
                .map(|n| MetadataRequestTopic { name: Some((*n).to_owned()), ..Default::default() })
                .collect()
        };
        let request = |version| MetadataRequest {
            topics: match topics {
                Some(names) => Some(named(names)),
                None if version == 0 => Some(Vec::new()),
                None => None,
            },
            allow_auto_topic_creation: create || version < 4,
            ..Default::default()
        };

        let (began_ms, timeout) = (self.now_ms(), timeout.min(self.cfg.request_timeout));
        let (connection, response) = self.call_any(timeout, request).await?;
        if response.brokers.len() > CLUSTER_BROKERS_MAX {
            let message = format!(
                "{}: the metadata lists {} brokers; the limit is {CLUSTER_BROKERS_MAX}",
                connection.address,
                response.brokers.len()
            );
            return Err(Error::new(Code::BAD_MSG, message));
        }

        let own = self.replace_foreign_metadata(&connection, &response, request);
        let (connection, response) = own.await.unwrap_or((connection, response));
        let taken = Duration::from_millis((self.now_ms() - began_ms).max(0) as u64);
        let other = self.replace_stale_metadata(
            &connection,
            &response,
            timeout.saturating_sub(taken),
            request,
        );
        let (connection, response) = other.await.unwrap_or((connection, response));
        Ok(self.apply_metadata(&connection, topics, response))
    }

    /// If `first` may be stale, tries other brokers for a current response. Leaves enough of `left`
    /// to fall back to `first`.
    async fn replace_stale_metadata(
        &self,
        from: &BrokerConnection,
        first: &MetadataResponse,
        left: Duration,
        make: impl Fn(i16) -> MetadataRequest + Sync,
    ) -> Option<(Arc<BrokerConnection>, MetadataResponse)> {
        if !may_be_stale(first.controller_id, first.brokers.len()) {
            return None;
        }
        let named = first.brokers.iter();
        let others = named
            .filter_map(|b| MetadataCache::address_of(&from.address, &b.host, b.port, false))
            .filter(|address| *address != from.address);
        let make = &make;
        let request = |connection: Arc<BrokerConnection>| async move {
            let version = connection.versions.newest::<MetadataRequest>(i16::MAX).ok()?;
            let timeout = self.cfg.request_timeout;
            let (_, r) = self.call_on(&connection, version, timeout, &make(version)).await.ok()?;
            let sure = r.controller_id >= 0 && r.cluster_id == first.cluster_id;
            (sure && r.brokers.len() <= CLUSTER_BROKERS_MAX).then_some((connection, r))
        };
        let found = self.first_among(others.collect(), request);
        tokio::time::timeout(UNRESPONSIVE_AFTER.min(left / 2), found).await.ok()?
    }

    /// Updates the cache from a response.
    fn apply_metadata(
        &self,
        connection: &BrokerConnection,
        requested: Option<&[&str]>,
        r: MetadataResponse,
    ) -> Metadata {
        let brokers: Vec<BrokerMetadata> = r
            .brokers
            .into_iter()
            .map(|b| BrokerMetadata { id: b.node_id, host: b.host, port: b.port, rack: b.rack })
            .collect();

        let topics: Vec<TopicMetadata> = r
            .topics
            .into_iter()
            .filter_map(|t| {
                let mut partitions: Vec<PartitionMetadata> = t
                    .partitions
                    .into_iter()
                    .map(|p| PartitionMetadata {
                        id: p.partition_index,
                        leader: p.leader_id,
                        leader_epoch: p.leader_epoch,
                        replicas: p.replica_nodes,
                        isr: p.isr_nodes,
                        error: error_of(p.error_code),
                    })
                    .collect();
                partitions.sort_by_key(|p| p.id);
                Some(TopicMetadata {
                    name: t.name?.into(),
                    id: t.topic_id,
                    internal: t.is_internal,
                    partitions,
                    error: error_of(t.error_code),
                })
            })
            .collect();

        let stale = may_be_stale(r.controller_id, brokers.len());
        let (changed, new) = {
            let mut cache = self.cache.lock();
            let before = cache.addresses();
            if stale {
                cache.merge_stale_brokers(&connection.address, &brokers, r.cluster_id.clone());
                cache.merge_stale_topics(&topics, self.now_ms());
            } else {
                cache.update_brokers(
                    &connection.address,
                    &brokers,
                    r.controller_id,
                    r.cluster_id.clone(),
                );
                cache.update_topics(requested, &topics, self.now_ms());
            }
            (
                cache.version,
                cache.addresses().into_iter().filter(|a| !before.contains(a)).collect::<Vec<_>>(),
            )
        };
        self.pool.clear_backoff(&new);
        self.changed.send_replace(changed);

        let me = brokers
            .iter()
            .find(|b| self.cache.lock().address(b.id).as_ref() == Some(&connection.address))
            .cloned()
            .unwrap_or_default();
        Metadata {
            cluster_id: r.cluster_id,
            controller_id: r.controller_id,
            brokers,
            topics,
            originating_broker: me,
        }
    }

    /// Applies a leader hint. Returns whether it was new.
    pub fn update_leader(&self, topic: &str, partition: i32, leader: i32, epoch: i32) -> bool {
        let mut cache = self.cache.lock();
        let changed = cache.update_leader(topic, partition, leader, epoch);
        let version = cache.version;
        drop(cache);
        if changed {
            self.changed.send_replace(version);
        }
        changed
    }

    // --- coordinators ---

    /// The coordinator of a group or transactional id, from the cache or from one lookup.
    pub async fn coordinator(
        &self,
        kind: CoordinatorType,
        key: &str,
        timeout: Duration,
    ) -> Result<i32> {
        if let Some(&n) = self.coordinators.lock().get(&(kind, key.to_owned())) {
            return Ok(n);
        }
        self.find_coordinator(kind, key, timeout).await
    }
    async fn find_coordinator(
        &self,
        kind: CoordinatorType,
        key: &str,
        timeout: Duration,
    ) -> Result<i32> {
        if self.cache.lock().addresses().is_empty() {
            // Fetch the broker list first, so that the coordinator's address suits the transport in
            // use.
            self.metadata_once(Some(&[]), false, timeout).await?;
        }
        let request = |version| {
            if version >= 4 {
                FindCoordinatorRequest {
                    key_type: kind as i8,
                    coordinator_keys: vec![key.to_owned()],
                    ..Default::default()
                }
            } else {
                FindCoordinatorRequest {
                    key: key.to_owned(),
                    key_type: kind as i8,
                    ..Default::default()
                }
            }
        };
        let (connection, r) = self.call_any(timeout.min(self.cfg.request_timeout), request).await?;
        let (error, message, node, host, port) = match r.coordinators.into_iter().next() {
            Some(c) => (c.error_code, c.error_message, c.node_id, c.host, c.port),
            None => (r.error_code, r.error_message, r.node_id, r.host, r.port),
        };
        check_response(error, message)?;
        self.cache.lock().add_node(&connection.address, node, &host, port);
        self.coordinators.lock().insert((kind, key.to_owned()), node);
        Ok(node)
    }
    /// Awaits a response while `node` remains the coordinator. A frozen or partitioned
    /// coordinator cannot report its own failover.
    pub async fn while_coordinator<T: Send + 'static>(
        &self,
        kind: CoordinatorType,
        key: &str,
        node: i32,
        answer: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        self.while_coordinator_any(kind, key, node, AnyFuture::new(answer)).await?.downcast()
    }
    /// Not generic, so that it is compiled once.
    async fn while_coordinator_any(
        &self,
        kind: CoordinatorType,
        key: &str,
        node: i32,
        mut answer: AnyFuture<'_>,
    ) -> Result<AnyValue> {
        loop {
            if let Ok(outcome) =
                tokio::time::timeout(COORDINATOR_RECHECK_INTERVAL, &mut answer).await
            {
                return Ok(outcome);
            }
            let timeout = self.cfg.request_timeout;
            tokio::select! {
                outcome = &mut answer => return Ok(outcome),
                found = self.find_coordinator(kind, key, timeout) => if found.is_ok_and(|n| n != node) {
                    tracing::debug!(key, node, "the coordinator has changed");
                    return Err(Error::code(Code::NOT_COORDINATOR));
                }
            }
        }
    }
    /// After NOT_COORDINATOR, or when the coordinator cannot be reached.
    pub fn forget_coordinator(&self, key: &str) {
        for kind in [CoordinatorType::Group, CoordinatorType::Transaction] {
            self.coordinators.lock().remove(&(kind, key.to_owned()));
        }
    }
    /// The broker with this id, as the metadata named it.
    pub fn broker(&self, node: i32) -> Option<BrokerMetadata> {
        self.cache.lock().broker(node)
    }
}

/// A cluster member that reports no controller is either partitioned, or the cluster has none. Only
/// another broker can show which.
pub(crate) fn may_be_stale(controller: i32, brokers: usize) -> bool {
    controller < 0 && brokers > 1
}

/// An error for a code from the wire; None for 0.
pub(crate) fn error_of(code: i16) -> Option<Error> {
    (code != 0).then(|| Error::code(Code(code)))
}

/// Fails with a response's error code and message, if it has a code.
pub(crate) fn check_response(code: i16, message: Option<String>) -> Result<()> {
    match message.filter(|m| !m.is_empty()) {
        _ if code == 0 => Ok(()),
        Some(message) => Err(Error::new(Code(code), message)),
        None => Err(Error::code(Code(code))),
    }
}

/// Maps network errors to `TRANSPORT`, except those that the user can fix.
pub(crate) fn transport_error(address: &Address, e: &NetError) -> Error {
    let is_transport = matches!(e, NetError::Timeout | NetError::BadFrame(_));
    let code = if is_transport { Code::TRANSPORT } else { e.code() };
    Error::from(e.clone()).wrapped(code, format!("{address}: {e}"))
}

impl Cluster {
    /// Sets the SASL PLAIN or SCRAM credentials for future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        if let Some(login) = &self.cfg.sasl {
            login.set_credentials(user, password);
        }
    }
    pub fn set_token(&self, token: Token) -> Result<()> {
        let no =
            || Error::new(Code::STATE, "cannot set a token: sasl.mechanisms is not OAUTHBEARER");
        self.cfg.sasl.as_ref().ok_or_else(no)?.set_token(token)?.then_some(()).ok_or_else(no)
    }
}

#[cfg(test)]
pub(crate) mod tests;
