//! Client quotas (KIP-13, KIP-124, KIP-599) as token buckets. All connections of a quota entity
//! share one bucket on each node, and requests check its debt before they do any work.

use super::authorizer::is_operator;
use super::sasl_state::address;
use crate::metadata::MetadataStore;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::host;
use wellhead_base::env::{Clock, Rng};
use wellhead_net::Peer;

/// Full buckets are dropped when there are this many, or twice as many as the last sweep left.
const SWEEP_FROM: usize = 10_000;
/// Connections that wait for one bucket resume in random order, so that none starves. The bucket
/// keeps filling meanwhile, so this costs no throughput.
const JITTER_MS: u64 = 50;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum QuotaType {
    /// Bytes of produce requests.
    Produce,
    /// Bytes of fetched records.
    Fetch,
    /// Microseconds in request handlers.
    Request,
    /// Partitions created and deleted.
    Mutation,
    /// New connections from one address.
    Connection,
}

impl QuotaType {
    fn name(self) -> &'static str {
        match self {
            QuotaType::Produce => "producer_byte_rate",
            QuotaType::Fetch => "consumer_byte_rate",
            QuotaType::Request => "request_percentage",
            QuotaType::Mutation => "controller_mutation_rate",
            QuotaType::Connection => "connection_creation_rate",
        }
    }
}

/// The buckets of a node.
#[derive(Default)]
pub struct Quotas(Mutex<Entities>);

#[derive(Default)]
struct Entities {
    all: HashMap<(QuotaType, Vec<Option<String>>), Quota>,
    left_by_sweep: usize,
}

impl Quotas {
    /// Costs one atomic load while no quota is set.
    pub(crate) fn find(
        &self,
        metadata: &MetadataStore,
        clock: &Arc<dyn Clock>,
        peer: &Peer,
        client_id: &str,
        kind: QuotaType,
    ) -> Option<Quota> {
        let principal =
            metadata.has_quotas().then(|| peer.principal()).filter(|p| !is_operator(p))?;
        let (entity, rate) = match kind {
            QuotaType::Connection => {
                let ip = host::text(address(peer)?);
                let rate = metadata.image().quota_of_address(&ip)?;
                (vec![Some(ip)], rate)
            }
            // Clients that are still authenticating must not share the anonymous user's bucket.
            _ if peer.is_unauthenticated() => return None,
            _ => metadata.image().quota_of(kind.name(), principal.name(), client_id)?,
        };
        // A hundred percent is one processor.
        let per_second = if kind == QuotaType::Request { rate * 10_000.0 } else { rate };
        let mut entities = self.0.lock();
        if entities.all.len() >= SWEEP_FROM.max(2 * entities.left_by_sweep) {
            entities.all.retain(|_, quota| !quota.is_unused());
            entities.left_by_sweep = entities.all.len();
        }
        let quota = entities.all.entry((kind, entity)).or_insert_with(|| {
            let bucket = Mutex::new(Bucket::full(per_second, clock.mono_ms()));
            Quota(Arc::new(Shared {
                bucket,
                queue: tokio::sync::Mutex::new(()),
                clock: clock.clone(),
            }))
        });
        quota.with_bucket(|bucket| bucket.per_second = per_second);
        Some(quota.clone())
    }
}

/// A handle to one entity's bucket.
#[derive(Clone)]
pub(crate) struct Quota(Arc<Shared>);

struct Shared {
    bucket: Mutex<Bucket>,
    queue: tokio::sync::Mutex<()>,
    clock: Arc<dyn Clock>,
}

impl Quota {
    pub(crate) fn charge(&self, amount: f64) {
        self.with_bucket(|bucket| bucket.tokens -= amount);
    }

    /// Charges in advance, and returns how long the request must wait for earlier ones. Returns
    /// None, and charges nothing, if that is longer than `wait_max`.
    pub(crate) fn reserve(&self, amount: f64, wait_max: Duration) -> Option<Duration> {
        self.with_bucket(|bucket| bucket.reserve(amount, wait_max))
    }

    /// How much a request may use now: one second's worth, or None while the entity is in debt.
    pub(crate) fn allowance(&self) -> Option<f64> {
        self.with_bucket(|bucket| (bucket.tokens >= 0.0).then_some(bucket.per_second))
    }

    /// Raises the debt to a throttle time that the controller reported.
    pub(crate) fn owe_at_least(&self, ms: i32) {
        self.with_bucket(|b| b.tokens = b.tokens.min(-f64::from(ms) / 1000.0 * b.per_second));
    }

    /// Mutes the connection until the debt is paid, and returns that time in milliseconds.
    pub(crate) fn throttle(&self, peer: &Peer) -> i32 {
        let (debt_ms, now_ms) = self.with_bucket(|bucket| (bucket.debt_ms(), bucket.at_ms));
        if debt_ms == 0 {
            return 0;
        }
        let jitter_ms = Rng::seeded(peer.id << 32 ^ now_ms as u64).next_u64() % JITTER_MS;
        let ms = i32::try_from(debt_ms + jitter_ms).unwrap_or(i32::MAX);
        peer.throttle_until(now_ms + i64::from(ms));
        ms
    }

    /// Admits requests one at a time and only without debt, where the cost is known afterwards.
    pub(crate) async fn admit(&self) -> tokio::sync::MutexGuard<'_, ()> {
        let admitted = self.0.queue.lock().await;
        tokio::time::sleep(Duration::from_millis(self.with_bucket(|b| b.debt_ms()))).await;
        admitted
    }

    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1 && self.with_bucket(|b| b.tokens >= b.per_second)
    }

    fn with_bucket<R>(&self, f: impl FnOnce(&mut Bucket) -> R) -> R {
        let mut bucket = self.0.bucket.lock();
        bucket.refill(self.0.clock.mono_ms());
        f(&mut bucket)
    }
}

/// Holds at most one second's worth of tokens. A negative number is a debt.
struct Bucket {
    tokens: f64,
    per_second: f64,
    at_ms: i64,
}

impl Bucket {
    fn full(per_second: f64, now_ms: i64) -> Bucket {
        Bucket { tokens: per_second, per_second, at_ms: now_ms }
    }

    fn refill(&mut self, now_ms: i64) {
        let earned = (now_ms - self.at_ms).max(0) as f64 / 1000.0 * self.per_second;
        (self.tokens, self.at_ms) = ((self.tokens + earned).min(self.per_second), now_ms);
    }

    fn debt_ms(&self) -> u64 {
        (-self.tokens / self.per_second * 1000.0).ceil().clamp(0.0, f64::from(i32::MAX)) as u64
    }

    fn reserve(&mut self, amount: f64, wait_max: Duration) -> Option<Duration> {
        let wait = Some(Duration::from_millis(self.debt_ms())).filter(|wait| *wait <= wait_max)?;
        self.tokens -= amount;
        Some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_queue_behind_the_debt() {
        let mut bucket = Bucket::full(1000.0, 0);
        let mut reserve = |amount: f64, now_ms: i64| {
            bucket.refill(now_ms);
            let wait = bucket.reserve(amount, Duration::from_secs(1));
            (wait.map(|wait| wait.as_millis()), bucket.debt_ms())
        };
        assert_eq!(reserve(1000.0, 0), (Some(0), 0), "the burst is one second");
        assert_eq!(reserve(500.0, 0), (Some(0), 500));
        assert_eq!(reserve(1000.0, 0), (Some(500), 1500));
        assert_eq!(reserve(1000.0, 0), (None, 1500), "a rejected request is not charged");
        assert_eq!(reserve(500.0, 500), (Some(1000), 1500));
        assert_eq!(reserve(1001.0, 10_000), (Some(0), 1), "at most one second is saved up");
    }
}
