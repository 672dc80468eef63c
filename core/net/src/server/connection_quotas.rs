//! Who may connect. Owns: the counts of connections over all and by address, and the rate at which
//! they are accepted. Does not own: the bounds, which the service may change at any time
//! (`Admission`).

use super::Shared;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::limits::{CONNECTIONS_MAX, CONNECTIONS_PER_IP_MAX};

/// The bounds of connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionQuotas {
    /// Over all listeners (`max.connections`).
    pub connections_max: usize,
    /// From one IPv4 address or one IPv6 network of 64 bits (`max.connections.per.ip`).
    pub per_ip_max: usize,
    /// Other bounds for some of them (`max.connections.per.ip.overrides`); of an IPv6 address, for
    /// its network.
    pub per_ip_overrides: Vec<(IpAddr, usize)>,
    /// Accepted in a second, over all listeners (`max.connection.creation.rate`); those above it
    /// wait.
    pub per_second: u32,
}

impl Default for ConnectionQuotas {
    fn default() -> Self {
        Self {
            connections_max: CONNECTIONS_MAX,
            per_ip_max: CONNECTIONS_PER_IP_MAX,
            per_ip_overrides: Vec::new(),
            per_second: u32::MAX,
        }
    }
}

/// Holds a connection's place in the counts.
pub(super) struct ConnectionPermit {
    shared: Arc<Shared>,
    /// As `network` gives it.
    ip: Option<IpAddr>,
}

/// What one peer is counted by: an IPv4 address, or the first 64 bits of an IPv6 one, since whoever
/// has one of those has them all.
fn network(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
        v4 @ IpAddr::V4(_) => v4,
    }
}

impl ConnectionPermit {
    /// An error, which says the reason, when a limit is reached.
    pub(super) fn acquire(
        shared: &Arc<Shared>,
        ip: Option<IpAddr>,
    ) -> Result<ConnectionPermit, &'static str> {
        let admission = shared.admission();
        if *shared.open.borrow() >= shared.options.connections_max.min(admission.connections_max) {
            return Err("max.connections is reached");
        }
        let ip = ip.map(network);
        if let Some(ip) = ip {
            let mut per_ip = shared.per_ip.lock();
            let n = per_ip.entry(ip).or_insert(0);
            let own = admission.per_ip_overrides.iter().rev().find(|(a, _)| network(*a) == ip);
            if *n >= own.map_or(admission.per_ip_max, |(_, n)| *n) {
                return Err("max.connections.per.ip is reached");
            }
            *n += 1;
        }
        shared.open.send_modify(|n| *n += 1);
        Ok(ConnectionPermit { shared: shared.clone(), ip })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        if let Some(ip) = self.ip {
            let mut per_ip = self.shared.per_ip.lock();
            if let Some(n) = per_ip.get_mut(&ip) {
                *n -= 1;
                if *n == 0 {
                    per_ip.remove(&ip);
                }
            }
        }
        self.shared.open.send_modify(|n| *n -= 1);
    }
}

/// When connections came. A second's worth may come at once.
#[derive(Default)]
pub(super) struct AcceptRateLimiter {
    /// When the next one would come if all came evenly.
    next: Option<Instant>,
    /// When it was last said that connections wait.
    warned_at: Option<Instant>,
}

const BURST: Duration = Duration::from_secs(1);
const WARN_INTERVAL: Duration = Duration::from_secs(60);

impl AcceptRateLimiter {
    /// Takes a place in time, or says how long until there is one.
    fn take(&mut self, now: Instant, per_second: u32) -> Result<(), Duration> {
        let next = self.next.map_or(now, |n| n.max(now));
        let wait = next.saturating_duration_since(now + BURST);
        if !wait.is_zero() {
            if self.warned_at.is_none_or(|t| now >= t + WARN_INTERVAL) {
                self.warned_at = Some(now);
                tracing::warn!(
                    per_second,
                    "max.connection.creation.rate is reached: new connections wait"
                );
            }
            return Err(wait);
        }
        self.next = Some(next + Duration::from_secs(1) / per_second.max(1));
        Ok(())
    }
}

/// Waits until one more connection may be accepted.
pub(super) async fn wait_to_accept(shared: &Shared) {
    loop {
        let per_second = shared.admission().per_second;
        // Nothing comes at such a rate.
        if per_second >= 1_000_000 {
            return;
        }
        let taken = shared.accept_rate.lock().take(Instant::now(), per_second);
        match taken {
            Ok(()) => return,
            // A new rate holds soon.
            Err(wait) => {
                tokio::time::sleep(wait.clamp(Duration::from_millis(1), Duration::from_secs(1)))
                    .await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_lets_a_second_through_at_once_and_then_one_by_one() {
        let (mut arrivals, start) = (AcceptRateLimiter::default(), Instant::now());
        let at = |ms: u64| start + Duration::from_millis(ms);
        let count = |arrivals: &mut AcceptRateLimiter, ms: u64| {
            (0..100).take_while(|_| arrivals.take(at(ms), 10).is_ok()).count()
        };
        assert_eq!(count(&mut arrivals, 0), 11);
        assert_eq!(arrivals.take(at(0), 10), Err(Duration::from_millis(100)));
        assert_eq!(
            (count(&mut arrivals, 99), count(&mut arrivals, 100), count(&mut arrivals, 400)),
            (0, 1, 3)
        );
        // Who was away for long has no more than that second.
        assert_eq!(count(&mut arrivals, 60_000), 11);
    }
}
