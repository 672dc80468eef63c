//! Limits on connection counts and the accept rate (Kafka's `ConnectionQuotas`). The service may
//! change them at any time.

use super::Shared;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::limits::{CONNECTIONS_MAX, CONNECTIONS_PER_IP_MAX};

/// Connection limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionQuotas {
    /// Over all listeners (`max.connections`).
    pub connections_max: usize,
    /// Per IPv4 address or IPv6 /64 network (`max.connections.per.ip`).
    pub per_ip_max: usize,
    /// `max.connections.per.ip.overrides`. An IPv6 address stands for its /64 network.
    pub per_ip_overrides: Vec<(IpAddr, usize)>,
    /// The accept rate over all listeners (`max.connection.creation.rate`). Excess connections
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

impl ConnectionQuotas {
    /// The network whose connections count together with those of `ip`, and their limit.
    pub fn per_ip_limit(&self, ip: IpAddr) -> (IpAddr, usize) {
        let ip = network(ip);
        let own = self.per_ip_overrides.iter().rev().find(|(a, _)| network(*a) == ip);
        (ip, own.map_or(self.per_ip_max, |(_, n)| *n))
    }
}

/// Counts a connection against the limits until it is dropped.
pub(super) struct ConnectionPermit {
    shared: Arc<Shared>,
    /// The result of `network`.
    ip: Option<IpAddr>,
}

/// The key for per-IP limits: an IPv4 address, or an IPv6 /64 prefix, which one host usually
/// controls entirely.
fn network(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
        v4 @ IpAddr::V4(_) => v4,
    }
}

impl ConnectionPermit {
    /// Fails with the name of the exceeded limit.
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
            if *n >= admission.per_ip_limit(ip).1 {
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

/// Limits the accept rate, with a burst of one second (generic cell rate algorithm).
#[derive(Default)]
pub(super) struct AcceptRateLimiter {
    /// The theoretical arrival time of the next connection.
    next: Option<Instant>,
    warned_at: Option<Instant>,
}

const BURST: Duration = Duration::from_secs(1);
const WARN_INTERVAL: Duration = Duration::from_secs(60);

impl AcceptRateLimiter {
    /// Admits a connection, or returns how long to wait.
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
        // Effectively unlimited.
        if per_second >= 1_000_000 {
            return;
        }
        let taken = shared.accept_rate.lock().take(Instant::now(), per_second);
        match taken {
            Ok(()) => return,
            // Sleep at most a second, so that a changed rate applies soon.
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
        // A long idle period does not increase the burst.
        assert_eq!(count(&mut arrivals, 60_000), 11);
    }
}
