//! Request latency histograms (Kafka's `RequestMetrics`).

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use wellhead_base::env::Clock;
use wellhead_base::meter::{Counter, Histogram, HistogramSnapshot};
use wellhead_net::ServiceReply;
use wellhead_wire::ApiKey;
use wellhead_wire::event_store::{APPEND_IF_API_KEY, READ_KEY_API_KEY};

/// Above Kafka's highest API key.
const KEYS: usize = 96;

/// The time per API from a request's arrival until its response is ready, including fetch and
/// rebalance waits.
#[derive(Debug)]
pub struct RequestMetrics {
    by_api: Box<[Histogram]>,
    read_key: Histogram,
    append_if: Histogram,
    pub(crate) append_conflicts: Counter,
    pub failed_authentications: AtomicU64,
    /// HTTP ingest's responses, by status.
    pub(crate) ingest_responses: Mutex<BTreeMap<String, u64>>,
    /// The records that HTTP ingest has written, repaired and rejected.
    pub(crate) ingest_records: Mutex<BTreeMap<&'static str, u64>>,
}
impl Default for RequestMetrics {
    fn default() -> Self {
        RequestMetrics {
            by_api: (0..KEYS).map(|_| Histogram::default()).collect(),
            read_key: Histogram::default(),
            append_if: Histogram::default(),
            append_conflicts: Counter::default(),
            failed_authentications: AtomicU64::new(0),
            ingest_responses: Mutex::default(),
            ingest_records: Mutex::default(),
        }
    }
}

impl RequestMetrics {
    /// Omits APIs without requests.
    pub fn read(&self) -> Vec<(&'static str, HistogramSnapshot)> {
        let each = self
            .by_api
            .iter()
            .enumerate()
            .filter_map(|(key, h)| Some((ApiKey::from_i16(key as i16)?.name(), h.read())));
        let own = [("ReadKey", self.read_key.read()), ("AppendIf", self.append_if.read())];
        each.chain(own).filter(|(_, d)| d.count > 0).collect()
    }
    pub(crate) fn record(&self, key: i16, us: i64) {
        if let Some(h) = usize::try_from(key).ok().and_then(|k| self.by_api.get(k)) {
            h.observe(us);
        } else if key == READ_KEY_API_KEY {
            self.read_key.observe(us);
        } else if key == APPEND_IF_API_KEY {
            self.append_if.observe(us);
        }
    }
}

/// The owner of the metrics and the clock.
pub(crate) trait Metered: Send + Sync + 'static {
    fn meters(&self) -> &RequestMetrics;
    fn clock(&self) -> &dyn Clock;
}

/// Records the latency when the response is ready.
pub(crate) fn metered<M: Metered>(
    owner: &Arc<M>,
    key: i16,
    start_us: i64,
    response: ServiceReply,
) -> ServiceReply {
    let timed = |mut waiting: Pin<Box<dyn Future<Output = ServiceReply> + Send>>| {
        let owner = owner.clone();
        Box::pin(async move {
            loop {
                match waiting.await {
                    ServiceReply::Later(more) | ServiceReply::Exclusive(more) => waiting = more,
                    ready => {
                        owner.meters().record(key, owner.clock().mono_us() - start_us);
                        return ready;
                    }
                }
            }
        })
    };
    match response {
        ServiceReply::Later(waiting) => ServiceReply::Later(timed(waiting)),
        ServiceReply::Exclusive(waiting) => ServiceReply::Exclusive(timed(waiting)),
        ready => {
            owner.meters().record(key, owner.clock().mono_us() - start_us);
            ready
        }
    }
}
