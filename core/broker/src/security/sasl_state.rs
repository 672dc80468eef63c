//! SASL exchanges in progress, and the per-address backoff after failed authentication.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;
use wellhead_auth::scram;
use wellhead_net::{Endpoint, Peer};

/// Addresses whose failures are counted.
const ADDRESSES_MAX: usize = 10_000;
const DOUBLINGS_MAX: u32 = 3;
const FAILURE_EXPIRY_MS: i64 = 60_000;

/// The state of one connection's SASL exchange.
pub(crate) enum SaslState {
    Chosen {
        mechanism: String,
        raw: bool,
    },
    Scram {
        server: Box<scram::Server>,
        raw: bool,
    },
    /// The token was refused, and the client has yet to end the exchange.
    Rejected(String),
}

pub struct SaslExchanges {
    open: Mutex<HashMap<u64, SaslState>>,
    failures: Mutex<HashMap<IpAddr, (u32, i64)>>,
    /// The key for decoy credentials on a node without a cluster secret.
    pub(crate) secret: [u8; 32],
}

impl SaslExchanges {
    pub fn new(secret: [u8; 32]) -> SaslExchanges {
        SaslExchanges { open: Mutex::default(), failures: Mutex::default(), secret }
    }

    /// `raw` messages have no Kafka framing (SaslHandshake version 0).
    pub(crate) fn begin(&self, peer: &Peer, mechanism: &str, raw: bool) {
        self.open
            .lock()
            .insert(peer.id, SaslState::Chosen { mechanism: mechanism.to_owned(), raw });
    }
    /// Ends the exchange unless [`Self::resume`] follows.
    pub(crate) fn take(&self, peer: &Peer) -> Option<SaslState> {
        self.open.lock().remove(&peer.id)
    }
    pub(crate) fn resume(&self, peer: &Peer, state: SaslState) {
        self.open.lock().insert(peer.id, state);
    }
    pub(crate) fn in_progress(&self, peer: &Peer) -> bool {
        self.open.lock().contains_key(&peer.id)
    }
    pub(crate) fn raw(&self, peer: &Peer) -> bool {
        matches!(
            self.open.lock().get(&peer.id),
            Some(SaslState::Chosen { raw: true, .. } | SaslState::Scram { raw: true, .. })
        )
    }
    pub(crate) fn forget(&self, peer: &Peer) {
        self.open.lock().remove(&peer.id);
    }

    /// The delay of a failure response, which doubles with each failure from an address.
    pub(crate) fn delay(&self, from: Option<IpAddr>, first: Duration, now_ms: i64) -> Duration {
        let Some(from) = from else { return first };
        let mut failures = self.failures.lock();
        if failures.len() >= ADDRESSES_MAX {
            failures.retain(|_, (_, at)| now_ms - *at < FAILURE_EXPIRY_MS);
        }
        if failures.len() >= ADDRESSES_MAX {
            return first * (1 << DOUBLINGS_MAX);
        }
        let (count, last) = failures.entry(from).or_insert((0, now_ms));
        if now_ms - *last >= FAILURE_EXPIRY_MS {
            *count = 0;
        }
        let delay = first * (1 << (*count).min(DOUBLINGS_MAX));
        (*count, *last) = (*count + 1, now_ms);
        delay
    }
    pub(crate) fn succeeded(&self, from: Option<IpAddr>) {
        if let Some(from) = from {
            self.failures.lock().remove(&from);
        }
    }
}

/// None for an in-process client. A stored query has the address of its creator.
pub(crate) fn address(peer: &Peer) -> Option<IpAddr> {
    if let Some(impersonation) = peer.impersonation.get() {
        return Some(impersonation.host);
    }
    match &peer.remote {
        Endpoint::Tcp(at) => Some(at.ip()),
        Endpoint::Embedded(_) => None,
    }
}
