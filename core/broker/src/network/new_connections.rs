//! A heuristic that detects several clients starting at once, so that a new group can delay its
//! first rebalance by a few milliseconds. Nothing else depends on it.
//!
//! It counts recent connections, open or closed, that have sent only ApiVersions, Metadata or
//! FindCoordinator. A joining client accounts for up to [`OWN_CONNECTIONS`] of them; any more
//! belong to other clients. A connection that turns out to be a producer's or an admin client's
//! also removes that client's bootstrap connection.

use std::collections::VecDeque;
use wellhead_wire::ApiKey;

/// How long a connection counts. librdkafka, the slowest client, takes 50 to 120 ms from
/// ApiVersions to JoinGroup on an idle machine.
const FRESH_MS: i64 = 1_000;
/// A client's bootstrap and broker connections, besides the one to its coordinator.
const OWN_CONNECTIONS: usize = 2;
const TRACKED_MAX: usize = 64;

/// Client ids are truncated to this length.
const CLIENT_ID_BYTES: usize = 64;

#[derive(Debug)]
struct NewConnection {
    connection: u64,
    /// Not unique.
    client_id: String,
    /// Monotonic milliseconds.
    since_ms: i64,
}

/// Unclassified connections, oldest first.
#[derive(Debug, Default)]
pub struct NewConnections {
    fresh: VecDeque<NewConnection>,
}

impl NewConnections {
    pub fn on_request(&mut self, connection: u64, client_id: &str, api: ApiKey, now_ms: i64) {
        match api {
            ApiKey::ApiVersions => {
                self.expire(now_ms);
                if self.fresh.len() < TRACKED_MAX
                    && !self.fresh.iter().any(|f| f.connection == connection)
                {
                    let client_id = client_id.chars().take(CLIENT_ID_BYTES).collect();
                    self.fresh.push_back(NewConnection { connection, client_id, since_ms: now_ms });
                }
            }
            // The client is still bootstrapping.
            ApiKey::Metadata | ApiKey::DescribeTopicPartitions | ApiKey::FindCoordinator => {}
            _ => self.classify(connection, api),
        }
    }

    /// The request shows the connection's purpose.
    fn classify(&mut self, connection: u64, api: ApiKey) {
        let Some(at) = self.fresh.iter().position(|f| f.connection == connection) else { return };
        let Some(known) = self.fresh.remove(at) else { return };
        if api != ApiKey::JoinGroup
            && let Some(bootstrap) =
                self.fresh.iter().take(at).position(|f| f.client_id == known.client_id)
        {
            self.fresh.remove(bootstrap);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.fresh.is_empty()
    }

    /// Whether other clients seem to be starting besides the one that is joining.
    pub fn others_starting(&mut self, now_ms: i64) -> bool {
        self.expire(now_ms);
        self.fresh.len() > OWN_CONNECTIONS
    }

    fn expire(&mut self, now_ms: i64) {
        while self.fresh.front().is_some_and(|f| now_ms - f.since_ms > FRESH_MS) {
            self.fresh.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// (connection, api) at one millisecond after the other.
    fn after(requests: &[(u64, ApiKey)]) -> NewConnections {
        let mut n = NewConnections::default();
        for (i, (connection, api)) in requests.iter().enumerate() {
            n.on_request(*connection, "c", *api, i as i64);
        }
        n
    }

    #[test]
    fn a_single_client_does_not_delay_a_rebalance() {
        use ApiKey::{ApiVersions, FindCoordinator, JoinGroup, Metadata};
        let mut n = after(&[
            (1, ApiVersions),
            (1, Metadata),
            (2, ApiVersions),
            (2, Metadata),
            (2, FindCoordinator),
            (3, ApiVersions),
            (3, JoinGroup),
        ]);
        assert!(!n.others_starting(10));
    }

    #[test]
    fn bootstrapping_clients_count_briefly() {
        use ApiKey::{ApiVersions, Fetch, JoinGroup, Metadata, Produce};
        let hello = [
            (1, ApiVersions),
            (2, ApiVersions),
            (3, ApiVersions),
            (3, JoinGroup),
            (4, ApiVersions),
            (4, Metadata),
        ];
        assert!(after(&hello).others_starting(10));
        assert!(!after(&hello).others_starting(1_100), "they are not new any more");
        for known in [Produce, Fetch] {
            let mut n = after(&hello);
            n.on_request(4, "c", known, 8);
            assert!(!n.others_starting(10), "{known:?} says what a connection is for");
        }
    }

    #[test]
    fn a_producers_connections_do_not_count() {
        use ApiKey::{ApiVersions, JoinGroup, Metadata, Produce};
        let producer =
            [(1, ApiVersions), (1, Metadata), (2, ApiVersions), (2, Metadata), (2, Produce)];
        let consumer = [(3, ApiVersions), (4, ApiVersions), (5, ApiVersions), (5, JoinGroup)];
        assert!(!after(&[&producer[..], &consumer].concat()).others_starting(20));
        // Another consumer is, also beside a producer.
        let another = [(6, ApiVersions)];
        assert!(after(&[&producer[..], &another, &consumer].concat()).others_starting(20));
    }

    #[test]
    fn tracked_connections_are_bounded() {
        let mut n = NewConnections::default();
        for c in 0..10_000 {
            n.on_request(c, "c", ApiKey::ApiVersions, 0);
        }
        assert_eq!(n.fresh.len(), TRACKED_MAX);
        n.on_request(10_000, "c", ApiKey::ApiVersions, 1_001);
        assert_eq!(n.fresh.len(), 1);
    }
}
