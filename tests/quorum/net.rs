//! The simulated network: lost, duplicated, delayed and reordered messages, and one-way or two-way
//! partitions.

use crate::history::lock;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use wellhead_base::env::Rng;
use wellhead_quorum::{Member, Peers};

#[derive(Debug, Clone)]
pub struct Packet {
    pub from: usize,
    pub to: usize,
    /// The request id, unique across incarnations.
    pub id: u64,
    pub payload: Payload,
}

#[derive(Debug, Clone)]
pub enum Payload {
    /// With the host that the sender looks for it on.
    Request(Bytes, String),
    Response(Bytes),
    /// Connection refused.
    Refused,
}

/// One incarnation's network endpoint.
pub struct Wire {
    pub me: usize,
    pub out: Mutex<Vec<Packet>>,
    waiting: Mutex<BTreeMap<u64, oneshot::Sender<io::Result<Bytes>>>>,
    next: AtomicU64,
}

impl Wire {
    pub fn new(me: usize, life: u64) -> Self {
        Self {
            me,
            out: Mutex::default(),
            waiting: Mutex::default(),
            next: AtomicU64::new(life << 32),
        }
    }
    /// Responses to abandoned requests are dropped.
    pub fn answered(&self, id: u64, answer: io::Result<Bytes>) {
        if let Some(to) = lock(&self.waiting).remove(&id) {
            let _ = to.send(answer);
        }
    }
}

impl Peers for Wire {
    fn send(
        &self,
        to: &Member,
        request: Bytes,
        _waits: bool,
        within: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        lock(&self.waiting).insert(id, sender);
        let address = &to.addresses[0];
        let payload = Payload::Request(request, address.host.clone());
        lock(&self.out).push(Packet { from: self.me, to: usize::from(address.port), id, payload });
        Box::pin(async move {
            match tokio::time::timeout(within, answer).await {
                Ok(Ok(answer)) => answer,
                _ => Err(io::ErrorKind::TimedOut.into()),
            }
        })
    }
}

/// The in-flight messages.
#[derive(Default)]
pub struct Net {
    under_way: BTreeMap<(i64, u64), Packet>,
    sent: u64,
    /// From, to.
    pub cut: BTreeSet<(usize, usize)>,
}

impl Net {
    pub fn send(&mut self, mail: Packet, now_ms: i64, delay_ms: u64, rng: &mut Rng) {
        self.sent += 1;
        self.under_way.insert((now_ms + 1 + rng.below(delay_ms) as i64, self.sent), mail);
    }
    /// The next message that has arrived by now; those over a cut link are lost.
    pub fn arrived(&mut self, now_ms: i64) -> Option<Packet> {
        loop {
            let first = self.under_way.first_entry().filter(|m| m.key().0 <= now_ms)?;
            let mail = first.remove();
            if !self.cut.contains(&(mail.from, mail.to)) {
                return Some(mail);
            }
        }
    }
    /// Cuts one machine off: both ways, or only what it sends or gets.
    pub fn isolate(&mut self, who: usize, machines: usize, rng: &mut Rng) {
        let how = rng.below(4);
        for other in (0..machines).filter(|o| *o != who) {
            if how != 0 {
                self.cut.insert((who, other));
            }
            if how != 1 {
                self.cut.insert((other, who));
            }
        }
    }
}
