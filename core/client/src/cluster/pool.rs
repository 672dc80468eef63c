//! The connection pool: one connection per address and request class, with reconnect backoff and
//! error reporting.
//!
//! Invariants:
//! - An address's backoff applies to all callers and request classes.
//! - A caller stops waiting when the broker changes address, another caller connects, or the
//!   address reappears in the metadata.

use super::rotation::BrokerRotation;
use super::{BrokerConnection, Cluster, NO_BOOTSTRAP, RequestClass, Target, transport_error};
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::{Code, Error, Result};
use wellhead_net::{Address, NetError};

/// Caps `reconnect.backoff.max.ms` while all brokers are down, so that a recovered cluster is found
/// within a second, at any of its addresses.
const OUTAGE_BACKOFF_MAX_MS: u64 = 1000;

/// A broker whose response is this late may be frozen or partitioned. The client then checks with
/// other brokers for a failover, while it keeps waiting.
pub(crate) const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(1);

/// The connection for one address and class. The async lock is held while connecting, so concurrent
/// callers share one attempt.
#[derive(Default)]
struct Slot(tokio::sync::Mutex<Option<Arc<BrokerConnection>>>);

impl Slot {
    /// False while connecting.
    fn is_connected(&self) -> bool {
        self.0
            .try_lock()
            .is_ok_and(|connection| connection.as_ref().is_some_and(|l| !l.conn.is_closed()))
    }
}

/// The backoff state of an unreachable address.
struct ReconnectBackoff {
    failures: u32,
    since_ms: i64,
    until_ms: i64,
    error: NetError,
}

#[derive(Default)]
pub(super) struct ConnectionPool {
    slots: Mutex<HashMap<(Address, RequestClass), Arc<Slot>>>,
    backoffs: Mutex<HashMap<Address, ReconnectBackoff>>,
    /// Wakes callers in backoff when a connection succeeds.
    connected: watch::Sender<u64>,
    rotation: Mutex<BrokerRotation>,
    errors: ErrorReporter,
}

/// Reports each unreachable broker, and `ALL_BROKERS_DOWN`, once per outage.
#[derive(Default)]
struct ErrorReporter {
    listener: OnceLock<Listener>,
    reported: Mutex<ReportedErrors>,
}
type Listener = Box<dyn Fn(Error) + Send + Sync>;
#[derive(Default)]
struct ReportedErrors {
    addresses: HashSet<Address>,
    all: bool,
}

impl ConnectionPool {
    pub fn close(&self) {
        let slots = std::mem::take(&mut *self.slots.lock());
        for slot in slots.into_values() {
            if let Ok(connection) = slot.0.try_lock()
                && let Some(connection) = &*connection
            {
                connection.conn.close();
            }
        }
    }
    pub fn connected_addresses(&self) -> HashSet<Address> {
        self.slots
            .lock()
            .iter()
            .filter(|(_, slot)| slot.is_connected())
            .map(|(key, _)| key.0.clone())
            .collect()
    }

    pub fn mark_responsive(&self, address: &Address) {
        self.rotation.lock().mark_responsive(address);
    }

    fn on_connected(&self, address: &Address) {
        // The outage is over, so retry the other addresses at once too.
        let mut backoffs = self.backoffs.lock();
        if backoffs.remove(address).is_some() {
            backoffs.clear();
        }
        drop(backoffs);
        self.connected.send_modify(|n| *n += 1);
        let mut reported = self.errors.reported.lock();
        reported.all = false;
        reported.addresses.remove(address);
    }
    /// Called for addresses that have reappeared in the metadata.
    pub fn clear_backoff(&self, addresses: &[Address]) {
        let mut backoffs = self.backoffs.lock();
        let before = backoffs.len();
        addresses.iter().for_each(|a| drop(backoffs.remove(a)));
        let fewer = backoffs.len() < before;
        drop(backoffs);
        if fewer {
            self.connected.send_modify(|n| *n += 1);
        }
    }
    fn failed(
        &self,
        address: &Address,
        reason: &NetError,
        now_ms: i64,
        after: impl FnOnce(u32) -> u64,
    ) {
        let mut backoffs = self.backoffs.lock();
        let failures = backoffs.get(address).map_or(0, |p| p.failures) + 1;
        let until_ms = now_ms + after(failures) as i64;
        let pause =
            ReconnectBackoff { failures, since_ms: now_ms, until_ms, error: reason.clone() };
        backoffs.insert(address.clone(), pause);
    }
    /// The remaining backoff in milliseconds, and its cause. A total outage also shortens earlier
    /// backoffs.
    fn remaining_backoff(&self, address: &Address, now_ms: i64) -> Option<(u64, NetError)> {
        let (since_ms, mut until_ms, reason) =
            self.backoffs.lock().get(address).map(|p| (p.since_ms, p.until_ms, p.error.clone()))?;
        if self.connected_addresses().is_empty() {
            until_ms = until_ms.min(since_ms + OUTAGE_BACKOFF_MAX_MS as i64);
        }
        let left = u64::try_from(until_ms - now_ms).ok().filter(|ms| *ms > 0)?;
        Some((left, reason))
    }
}

impl Cluster {
    /// Sets the listener for `TRANSPORT`, `RESOLVE` and `ALL_BROKERS_DOWN`. It runs on the runtime
    /// and must not block. Only the first listener is kept.
    pub fn on_connection_error(&self, listener: impl Fn(Error) + Send + Sync + 'static) {
        let _ = self.pool.errors.listener.set(Box::new(listener));
    }
    fn report_once(
        &self,
        changed: impl FnOnce(&mut ReportedErrors) -> bool,
        error: impl FnOnce() -> Error,
    ) {
        let Some(listener) = self.pool.errors.listener.get().filter(|_| !self.is_closed()) else {
            return;
        };
        let changed = changed(&mut self.pool.errors.reported.lock());
        if changed {
            listener(error());
        }
    }
    /// Keeps one connection open, so that even an idle client reports connection errors.
    pub fn probe(self: &Arc<Self>) {
        let cluster = self.clone();
        self.spawn(async move {
            let mut closed = cluster.closed.subscribe();
            tokio::select! {
                _ = closed.wait_for(|c| *c) => {}
                () = cluster.probe_loop() => {}
            }
        });
    }
    async fn probe_loop(&self) {
        loop {
            let mut failures = 0;
            while self.metadata_once(Some(&[]), false, self.cfg.request_timeout).await.is_err() {
                failures += 1;
                tokio::time::sleep(Duration::from_millis(
                    self.cfg.reconnect_backoff.after(failures),
                ))
                .await;
            }
            match self.connection(Target::Any, RequestClass::Control).await {
                Ok(connection) => {
                    let ended = connection.conn.ended();
                    drop(connection);
                    ended.await;
                }
                Err(e) => tracing::debug!(error = %e, "connection probe failed"),
            }
            tokio::time::sleep(Duration::from_millis(self.cfg.reconnect_backoff.after(1))).await;
        }
    }

    /// Completes once no broker has been connected for `long`, so that a closing client can stop
    /// waiting.
    pub async fn outage(&self, long: Duration) {
        const POLL_INTERVAL: Duration = Duration::from_millis(50);
        let mut missing = Duration::ZERO;
        while missing < long {
            tokio::time::sleep(POLL_INTERVAL).await;
            missing = if self.pool.connected_addresses().is_empty() {
                missing + POLL_INTERVAL
            } else {
                Duration::ZERO
            };
        }
    }

    /// Temporarily prefers other brokers.
    fn deprioritize(&self, address: &Address) {
        if self.pool.rotation.lock().mark_unresponsive(address, self.now_ms()) {
            tracing::debug!(
                broker = %address,
                "no response for {} ms: preferring other brokers",
                UNRESPONSIVE_AFTER.as_millis()
            );
        }
    }

    /// Called when a response is later than `UNRESPONSIVE_AFTER`.
    pub fn mark_unresponsive(&self, node: i32) {
        if let Some(address) = self.with_cache(|c| c.address(node)) {
            self.deprioritize(&address);
        }
    }

    /// Waits for `UNRESPONSIVE_AFTER`, then connects to a broker that was not tried yet, if there
    /// is one.
    pub async fn hedge_connection(&self, requested: &[Address]) -> Option<Arc<BrokerConnection>> {
        tokio::time::sleep(UNRESPONSIVE_AFTER).await;
        requested.iter().for_each(|a| self.deprioritize(a));
        self.any_connection(RequestClass::Control, requested).await.ok()
    }

    /// Queries the next few brokers concurrently and returns the first result. Skips those in
    /// backoff.
    pub(super) async fn first_among<T, F: Future<Output = Option<T>>>(
        &self,
        brokers: Vec<Address>,
        ask: impl Fn(Arc<BrokerConnection>) -> F,
    ) -> Option<T> {
        const AT_ONCE_MAX: usize = 4;
        let next = self.pool.rotation.lock().next(brokers, &[], self.now_ms());
        let one = async |a| ask(self.connect_to(a, RequestClass::Control, false).await.ok()?).await;
        let mut waits: FuturesUnordered<_> = next.iter().take(AT_ONCE_MAX).map(one).collect();
        while let Some(found) = waits.next().await {
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// Returns or opens a connection. During backoff it either waits or returns the last error.
    async fn connect_to(
        &self,
        address: &Address,
        class: RequestClass,
        wait_for_backoff: bool,
    ) -> Result<Arc<BrokerConnection>, (Address, NetError)> {
        let fail = |e: NetError| Err((address.clone(), e));
        if self.is_closed() {
            return fail(NetError::Closed);
        }

        let slot = self.pool.slots.lock().entry((address.clone(), class)).or_default().clone();
        let mut current = slot.0.lock().await;
        if let Some(connection) = current.as_ref().filter(|l| !l.conn.is_closed()) {
            match connection.reauthenticate_if_due(self).await {
                Ok(()) => return Ok(connection.clone()),
                Err(e) => {
                    tracing::debug!(
                        broker = %address,
                        ?class,
                        error = %e,
                        "re-authentication failed; reconnecting"
                    );
                }
            }
        }

        // A previously working connection has no backoff, so the first reconnect is immediate.
        *current = None;
        let mut made = self.pool.connected.subscribe();
        while let Some((left, reason)) = self.pool.remaining_backoff(address, self.now_ms()) {
            if !wait_for_backoff {
                return fail(reason);
            }
            // An outage may begin meanwhile.
            let step = Duration::from_millis(left.min(OUTAGE_BACKOFF_MAX_MS));
            tokio::select! {
                () = tokio::time::sleep(step) => {}
                _ = made.changed() => {}
            }
        }

        match BrokerConnection::connect(address, self).await {
            Ok(connection) => {
                let connection = Arc::new(connection);
                *current = Some(connection.clone());
                self.pool.on_connected(address);
                tracing::debug!(broker = %address, ?class, "connected");
                Ok(connection)
            }
            Err(e) => {
                self.pool.failed(address, &e, self.now_ms(), |failures| {
                    self.cfg.reconnect_backoff.after(failures)
                });
                tracing::debug!(broker = %address, error = %e, "cannot connect");
                self.report_once(
                    |t| t.addresses.insert(address.clone()),
                    || transport_error(address, &e),
                );
                fail(e)
            }
        }
    }

    /// Connects to node `n` and follows address changes. None if it is not in the metadata.
    async fn connect_to_node(
        &self,
        n: i32,
        class: RequestClass,
    ) -> Option<Result<Arc<BrokerConnection>, (Address, NetError)>> {
        let mut changed = self.watch();
        loop {
            let address = self.with_cache(|c| c.address(n))?;
            let moved = async {
                while self.with_cache(|c| c.address(n)).as_ref() == Some(&address) {
                    if changed.changed().await.is_err() {
                        std::future::pending::<()>().await;
                    }
                }
            };
            tokio::select! {
                biased;
                connection = self.connect_to(&address, class, true) => return Some(connection),
                () = moved => {}
            }
        }
    }

    /// Returns or opens a connection to `target`.
    pub async fn connection(
        &self,
        target: Target,
        class: RequestClass,
    ) -> Result<Arc<BrokerConnection>> {
        let to_error = |(a, e): (Address, NetError)| transport_error(&a, &e);
        let node = match target {
            Target::Any => None,
            Target::Node(n) => Some(n),
            Target::Controller => Some(self.with_cache(|c| c.controller)).filter(|&n| n >= 0),
        };
        if let Some(n) = node {
            if let Some(connection) = self.connect_to_node(n, class).await {
                return connection.map_err(to_error);
            }
            if target != Target::Controller {
                return Err(Error::new(
                    Code::UNKNOWN_BROKER,
                    format!("broker {n} is not in the cluster's metadata"),
                ));
            }
        }
        match self.any_connection(class, &[]).await {
            Ok(connection) => Ok(connection),
            Err(Some(e)) => {
                let e = to_error(e);
                self.report_once(
                    |t| !std::mem::replace(&mut t.all, true),
                    || e.wrapped(Code::ALL_BROKERS_DOWN, format!("no broker can be reached: {e}")),
                );
                Err(e)
            }
            Err(None) => Err(Error::new(Code::INVALID_ARG, NO_BOOTSTRAP)),
        }
    }

    /// Connects to any broker that is not excluded. Attempts are staggered, so that an address that
    /// drops packets does not delay the others.
    async fn any_connection(
        &self,
        class: RequestClass,
        excluded: &[Address],
    ) -> Result<Arc<BrokerConnection>, Option<(Address, NetError)>> {
        const HEAD_START: Duration = Duration::from_millis(300);
        let known = self.with_cache(|c| c.addresses());
        let mut candidates =
            self.pool.rotation.lock().next(known, &self.cfg.bootstrap, self.now_ms());
        candidates.retain(|a| !excluded.contains(a));
        let mut left = candidates.iter();
        let (mut tries, mut last) = (FuturesUnordered::new(), None);
        loop {
            if tries.is_empty() {
                let Some(a) = left.next() else { return Err(last) };
                tries.push(self.connect_to(a, class, false));
            }
            tokio::select! {
                Some(outcome) = tries.next() => match outcome {
                    Ok(connection) => return Ok(connection),
                    Err(e) => last = Some(e),
                },
                () = tokio::time::sleep(HEAD_START), if left.len() > 0 => {
                    if let Some(a) = left.next() {
                        tries.push(self.connect_to(a, class, false));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FakeBroker, unique_name};
    use super::*;
    use crate::config::Config;
    use crate::types::BrokerMetadata;

    const HOUR_MS: u64 = 3_600_000;

    fn address(name: &str) -> Address {
        Address::Embedded(name.into())
    }

    #[test]
    fn in_an_outage_addresses_are_tried_every_second_and_all_again_when_one_is_back() {
        let reach = ConnectionPool::default();
        let (a, b) = (address("a"), address("b"));
        for failures in 1..=3 {
            reach.failed(&a, &NetError::Timeout, 0, |n| u64::from(n) * HOUR_MS);
            assert_eq!(reach.backoffs.lock()[&a].failures, failures);
        }
        reach.failed(&b, &NetError::Timeout, 0, |_| 5);
        assert_eq!(reach.remaining_backoff(&a, 0).map(|p| p.0), Some(OUTAGE_BACKOFF_MAX_MS));
        assert_eq!(reach.remaining_backoff(&b, 0).map(|p| p.0), Some(5));
        assert!(reach.remaining_backoff(&a, OUTAGE_BACKOFF_MAX_MS as i64).is_none());
        reach.on_connected(&b);
        assert!(
            reach.remaining_backoff(&a, 0).is_none() && reach.remaining_backoff(&b, 0).is_none()
        );
    }

    /// A node that was killed and came back leads again, and its clients went on waiting.
    #[test]
    fn an_address_that_the_cluster_names_again_is_tried_at_once() {
        let reach = ConnectionPool::default();
        let (a, b) = (address("a"), address("b"));
        for gone in [&a, &b] {
            reach.failed(gone, &NetError::Timeout, 0, |_| 500);
        }
        let made = reach.connected.subscribe();
        reach.clear_backoff(&[address("c")]);
        assert!(!made.has_changed().unwrap());
        reach.clear_backoff(std::slice::from_ref(&a));
        assert!(
            made.has_changed().unwrap()
                && reach.remaining_backoff(&a, 0).is_none()
                && reach.remaining_backoff(&b, 0).is_some()
        );
    }

    #[test]
    fn an_outage_shortens_a_pause_that_began_before_it() {
        let (reach, a) = (ConnectionPool::default(), Address::Tcp { host: "a".into(), port: 1 });
        let long = ReconnectBackoff {
            failures: 1,
            since_ms: 0,
            until_ms: 60_000,
            error: NetError::Closed,
        };
        reach.backoffs.lock().insert(a.clone(), long);
        assert_eq!(reach.remaining_backoff(&a, 0).map(|p| p.0), Some(OUTAGE_BACKOFF_MAX_MS));
        assert!(reach.remaining_backoff(&a, OUTAGE_BACKOFF_MAX_MS as i64).is_none());
    }

    /// Its first address was waited for although metadata had named the new one.
    #[test]
    fn a_broker_that_moves_is_followed() {
        let (here, there) = (
            FakeBroker::start("here", 1, Arc::new(|_, _| None)),
            FakeBroker::start("there", 1, Arc::new(|_, _| None)),
        );
        let bootstrap = here.address();
        let hour = HOUR_MS.to_string();
        let pairs = [
            ("bootstrap.servers", bootstrap.as_str()),
            ("reconnect.backoff.ms", &hour),
            ("reconnect.backoff.max.ms", &hour),
        ];
        let c = Cluster::new(Config::read(pairs).unwrap().cluster().unwrap()).unwrap();

        let from = Address::Tcp { host: "outside".into(), port: 1 };
        let reported = move |c: &Cluster, at: &str| {
            let version = {
                let mut cache = c.cache.lock();
                cache.update_brokers(
                    &from,
                    &[BrokerMetadata { id: 7, host: at.into(), port: 0, rack: None }],
                    7,
                    None,
                );
                cache.version
            };
            c.changed.send_replace(version);
        };

        let d = c.clone();
        let connection = c.block_on(Duration::from_secs(60), async move {
            d.connection(Target::Any, RequestClass::Control).await?;
            reported(&d, &format!("embedded:{}", unique_name("nowhere")));
            assert!(d.connection(Target::Node(7), RequestClass::Produce).await.is_err());
            let e = d.clone();
            let waits =
                tokio::spawn(
                    async move { e.connection(Target::Node(7), RequestClass::Produce).await },
                );
            tokio::task::yield_now().await;
            reported(&d, &there.address());
            waits.await.unwrap().map(|connection| (connection.address.to_string(), there.address()))
        });

        let (reached, there) = connection.unwrap();
        assert_eq!(reached, there);
    }
}
