//! Delivers a scan's response in short requests. One long response fails in three ways: proxies
//! buffer it, they keep it open after the browser has left, and it takes one of the six connections
//! that all tabs share.
//!
//! A request with `Prefer: respond-async` (RFC 7240) gets the bytes that are ready. If more follow,
//! the status is 202 and a header has the id for `scan/poll` and `scan/cancel`. Each poll renews
//! the scan's lease.

use crate::output::Parts;
use crate::session::random_token;
use crate::slots::{Pool, Slot};
use serde::Deserialize;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::time::{Instant, timeout_at};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};

const LEASE: Duration = Duration::from_secs(30);
/// The lease while another scan waits for the slot. A hidden tab polls once a second.
const CONTENDED_LEASE: Duration = Duration::from_secs(3);
const POLL_WAIT: Duration = Duration::from_millis(50);
/// A response takes no further part once it has this size.
const RESPONSE_BYTES: usize = 1 << 20;

/// Removing a scan closes its output, which cancels it.
#[derive(Default)]
pub struct PolledScans(Mutex<HashMap<String, Scan>>);

struct Scan {
    session_token: String,
    /// None during a poll.
    parts: Option<Parts>,
    delivered_bytes: u64,
    polled: Instant,
    /// It is held until the last byte is delivered, which bounds the number of scans.
    slot: Arc<Slot>,
}

#[derive(Deserialize)]
pub struct PollArgs {
    id: String,
    /// The bytes received so far, so that a lost response cannot leave a gap in a download.
    #[serde(default)]
    offset: u64,
}

pub struct PollResponse {
    pub bytes: Vec<u8>,
    /// None after the last byte.
    pub id: Option<String>,
}

impl PolledScans {
    pub async fn start(&self, token: &str, parts: Parts, slot: Arc<Slot>) -> Result<PollResponse> {
        let (id, session_token, polled) = (random_token()?, token.to_owned(), Instant::now());
        let scan = Scan { session_token, parts: Some(parts), delivered_bytes: 0, polled, slot };
        self.0.lock().insert(id.clone(), scan);
        self.poll(token, PollArgs { id, offset: 0 }).await
    }

    pub async fn poll(&self, token: &str, args: PollArgs) -> Result<PollResponse> {
        let (mut parts, mut bytes) = (self.take_parts(token, &args)?, Vec::new());
        let deadline = Instant::now() + POLL_WAIT;
        while bytes.len() < RESPONSE_BYTES
            && let Ok(part) = timeout_at(deadline, parts.next()).await
        {
            let Ok(Some(part)) = &part else {
                self.cancel(token, &args);
                return part.map(|_| PollResponse { bytes, id: None });
            };
            bytes.extend_from_slice(part);
        }
        let mut scans = self.0.lock();
        let scan = scans.get_mut(&args.id).ok_or_else(expired)?;
        scan.parts = Some(parts);
        scan.delivered_bytes += bytes.len() as u64;
        Ok(PollResponse { bytes, id: Some(args.id) })
    }

    pub fn cancel(&self, token: &str, args: &PollArgs) {
        self.0.lock().retain(|id, scan| *id != args.id || !scan.belongs_to(token));
    }

    pub fn cancel_all(&self) {
        self.0.lock().clear();
    }

    pub fn expire(&self) {
        self.0.lock().retain(|_, scan| scan.polled.elapsed() < LEASE);
    }

    /// Frees the slots of a full pool that seem abandoned.
    pub fn reclaim(&self, pool: Pool) {
        let mut scans = self.0.lock();
        scans.retain(|_, scan| scan.slot.pool() != pool || scan.polled.elapsed() < CONTENDED_LEASE);
    }

    fn take_parts(&self, token: &str, args: &PollArgs) -> Result<Parts> {
        let mut scans = self.0.lock();
        let scan = (scans.get_mut(&args.id))
            .filter(|scan| scan.belongs_to(token) && scan.delivered_bytes == args.offset)
            .ok_or_else(expired)?;
        scan.polled = Instant::now();
        scan.parts.take().ok_or_else(expired)
    }
}

impl Scan {
    fn belongs_to(&self, token: &str) -> bool {
        self.session_token.as_bytes().ct_eq(token.as_bytes()).into()
    }
}

fn expired() -> Error {
    let why = "the console lost contact with this page and stopped its request: run it again";
    Error::new(Code::DESTROY, why)
}
