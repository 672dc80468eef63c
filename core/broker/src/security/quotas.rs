//! What clients may take of this node in a second, as `state::image` has it. Owns: what each has
//! taken, and for how long he is held back. Nothing is refused or dropped: the client is told how
//! long it is, and until then no further request of that connection is begun.

use super::rights::is_operator;
use crate::metadata::Metadata;
use parking_lot::Mutex;
use std::collections::HashMap;
use wellhead_base::env::Clock;
use wellhead_net::{Endpoint, Peer};

/// Who shares an allowance; more are forgotten when they owe nothing.
const SHARES_MAX: usize = 10_000;

/// What is counted, under Kafka's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Taken {
    /// Bytes of produce requests.
    Produced,
    /// Bytes of answers to fetches.
    Fetched,
    /// Microseconds that this node worked on requests.
    Worked,
    /// Partitions made and deleted.
    Changed,
    /// Connections of one address.
    Connected,
}

impl Taken {
    fn name(self) -> &'static str {
        match self {
            Taken::Produced => "producer_byte_rate",
            Taken::Fetched => "consumer_byte_rate",
            Taken::Worked => "request_percentage",
            Taken::Changed => "controller_mutation_rate",
            Taken::Connected => "connection_creation_rate",
        }
    }
}

/// An allowance that comes back with time. One second of it may be taken at once, and more on
/// credit.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    left: f64,
    at_ms: i64,
}

impl Bucket {
    /// Takes so much, and gives the milliseconds until nothing is owed any more.
    fn take(&mut self, amount: f64, per_second: f64, now_ms: i64) -> i64 {
        let earned = (now_ms - self.at_ms).max(0) as f64 / 1000.0 * per_second;
        self.left = (self.left + earned).min(per_second) - amount;
        self.at_ms = now_ms;
        if self.left >= 0.0 { 0 } else { (-self.left / per_second * 1000.0).ceil() as i64 }
    }
}

type Share = (Taken, Vec<Option<String>>);

#[derive(Debug, Default)]
pub struct Quotas(Mutex<HashMap<Share, Bucket>>);

impl Quotas {
    fn take(&self, share: Share, amount: f64, per_second: f64, now_ms: i64) -> i64 {
        let mut all = self.0.lock();
        if all.len() >= SHARES_MAX {
            all.retain(|_, b| now_ms - b.at_ms < 1000 || b.left < 0.0);
        }
        all.entry(share)
            .or_insert(Bucket { left: per_second, at_ms: now_ms })
            .take(amount, per_second, now_ms)
    }

    /// Notes what a client has taken, and holds him back if that is too much: the milliseconds to
    /// tell him. Costs one atomic load where there are no quotas.
    pub(crate) fn took(
        &self,
        metadata: &Metadata,
        clock: &dyn Clock,
        peer: &Peer,
        client: &str,
        what: Taken,
        amount: f64,
    ) -> i32 {
        if !metadata.limited() {
            return 0;
        }
        let who = peer.principal();
        if is_operator(&who) {
            return 0;
        }
        let found = match (what, &peer.remote) {
            (Taken::Connected, Endpoint::Tcp(at)) => {
                let ip = at.ip().to_string();
                metadata.image().quota_of_address(&ip).map(|rate| (vec![Some(ip)], rate))
            }
            (Taken::Connected, Endpoint::Embedded(_)) => None,
            _ => metadata.image().quota_of(what.name(), who.name(), client),
        };
        let Some((shared, rate)) = found else { return 0 };
        // A hundred percent is one processor.
        let per_second = if what == Taken::Worked { rate * 10_000.0 } else { rate };
        let now_ms = clock.mono_ms();
        let ms = self.take((what, shared), amount, per_second, now_ms);
        if ms > 0 {
            peer.hold_until(now_ms.saturating_add(ms));
        }
        i32::try_from(ms).unwrap_or(i32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_took_too_much_waits_until_it_is_earned() {
        let quotas = Quotas::default();
        let take = |amount: f64, now_ms: i64| {
            quotas.take((Taken::Produced, vec![Some("ann".into())]), amount, 1000.0, now_ms)
        };
        assert_eq!(take(1000.0, 0), 0, "a second at once");
        assert_eq!(take(500.0, 0), 500);
        assert_eq!(take(500.0, 500), 500, "what is owed comes first");
        assert_eq!(take(1000.0, 10_000), 0, "no more than a second is saved up");
        assert_eq!(take(1.0, 10_000), 1);
        assert_eq!(quotas.take((Taken::Produced, vec![Some("bob".into())]), 10.0, 1000.0, 0), 0);
    }
}
