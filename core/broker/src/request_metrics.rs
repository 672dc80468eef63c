//! What was asked of a node and how long its answers took. Owns: the measuring of a request. Does
//! not own: names on a page (`admin`).

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use wellhead_base::env::Clock;
use wellhead_base::meter::{Histogram, HistogramSnapshot};
use wellhead_net::ServiceReply;
use wellhead_wire::ApiKey;

/// APIs by key, up to the largest that Kafka has.
const KEYS: usize = 96;

/// Of each API, from a request's arrival until its answer is ready to be sent. What waits by its
/// client's wish (a fetch for records, a join for other members) waits in there too.
#[derive(Debug)]
pub struct RequestMetrics {
    by_api: Box<[Histogram]>,
    /// Logins that were refused.
    pub failed_authentications: AtomicU64,
}
impl Default for RequestMetrics {
    fn default() -> Self {
        RequestMetrics {
            by_api: (0..KEYS).map(|_| Histogram::default()).collect(),
            failed_authentications: AtomicU64::new(0),
        }
    }
}

impl RequestMetrics {
    /// The APIs that were asked for.
    pub fn read(&self) -> Vec<(ApiKey, HistogramSnapshot)> {
        let each = self
            .by_api
            .iter()
            .enumerate()
            .filter_map(|(key, h)| Some((ApiKey::from_i16(key as i16)?, h.read())));
        each.filter(|(_, d)| d.count > 0).collect()
    }
    pub(crate) fn record(&self, key: i16, us: i64) {
        if let Some(h) = usize::try_from(key).ok().and_then(|k| self.by_api.get(k)) {
            h.observe(us);
        }
    }
}

/// Something that has meters and a clock.
pub(crate) trait Metered: Send + Sync + 'static {
    fn meters(&self) -> &RequestMetrics;
    fn clock(&self) -> &dyn Clock;
}

/// `answer`, which notes its time when it is ready.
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
