//! The simulated network. Connections deliver in order, with delays, and stall during a partition.
//! A process exit closes its connections; a power loss does not.

use crate::plan::Plan;
use crate::seeds::lock;
use crate::trace::Trace;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc::error::{TryRecvError, TrySendError};
use tokio::sync::{mpsc, oneshot};
use wellhead_base::env::Rng;
use wellhead_broker::cluster::Dialer;
use wellhead_net::in_process::{ClientEnd, QUEUE_MAX};
use wellhead_net::{Address, Connection, Frame, NetError, tls};

/// Where machine `slot` is.
pub fn host(slot: usize) -> String {
    format!("10.0.0.{}", slot + 1)
}
pub const PORT: u16 = 9092;
const STALL_MS: u64 = 200;

/// A connection attempt.
pub struct Dialing {
    pub from: usize,
    pub to: Address,
    /// Dropped if the peer is unreachable.
    pub answer: oneshot::Sender<Result<ClientEnd, NetError>>,
}

/// One node's way into the network.
pub struct Wire {
    pub me: usize,
    pub dialings: Arc<Mutex<Vec<Dialing>>>,
}

impl Dialer for Wire {
    fn dial(
        &self,
        to: &Address,
        _: Option<tls::Client>,
    ) -> BoxFuture<'static, Result<Connection, NetError>> {
        let (answer, answered) = oneshot::channel();
        let name = to.to_string();
        lock(&self.dialings).push(Dialing { from: self.me, to: to.clone(), answer });
        Box::pin(async move {
            match answered.await {
                Ok(Ok(end)) => Ok(Connection::in_process(end, &name)),
                Ok(Err(e)) => Err(e),
                Err(_) => std::future::pending().await,
            }
        })
    }
}

pub fn refused() -> NetError {
    NetError::Io { kind: ErrorKind::ConnectionRefused, reason: "nobody listens there".into() }
}

/// In-flight data in one direction, with arrival times.
#[derive(Default)]
struct DeliveryQueue {
    queue: VecDeque<(i64, Bytes)>,
    last: i64,
}

impl DeliveryQueue {
    fn send(&mut self, bytes: Bytes, now_ms: i64, (delay_ms, stalls): (u64, u64), rng: &mut Rng) {
        let delay_ms = if stalls > 0 && rng.below(1_000) < stalls { STALL_MS } else { delay_ms };
        self.last = self.last.max(now_ms + rng.below(delay_ms) as i64);
        self.queue.push_back((self.last, bytes));
    }
    /// Delivers due data. Returns false if the receiver is closed.
    fn arrive(
        &mut self,
        now_ms: i64,
        mut take: impl FnMut(Bytes) -> Result<(), TrySendError<Bytes>>,
    ) -> bool {
        while let Some((_, bytes)) = self.queue.pop_front_if(|(at, _)| *at <= now_ms) {
            match take(bytes) {
                Ok(()) => {}
                Err(TrySendError::Full(bytes)) => {
                    self.queue.push_front((now_ms, bytes));
                    break;
                }
                Err(TrySendError::Closed(_)) => return false,
            }
        }
        true
    }
}

struct Pipe {
    from: usize,
    to: usize,
    asks: mpsc::Receiver<Bytes>,
    tells: mpsc::Sender<Frame>,
    /// The listening side's end of the server.
    server: ClientEnd,
    there: DeliveryQueue,
    back: DeliveryQueue,
    /// One of the two machines lost its power: the other one hears nothing more.
    silent: bool,
}

/// See the module.
#[derive(Default)]
pub struct Net {
    pipes: Vec<Pipe>,
    /// From, to.
    pub cut: BTreeSet<(usize, usize)>,
    /// Connections to this machine stall, while those that it opens work.
    pub firewalled: Option<usize>,
}

impl Net {
    /// Connects a node with the server of another one; gives the first one's end.
    pub fn connect(&mut self, from: usize, to: usize, server: ClientEnd) -> ClientEnd {
        let (requests, asks) = mpsc::channel(QUEUE_MAX);
        let (tells, responses) = mpsc::channel(QUEUE_MAX);
        self.pipes.push(Pipe {
            from,
            to,
            asks,
            tells,
            server,
            there: DeliveryQueue::default(),
            back: DeliveryQueue::default(),
            silent: false,
        });
        ClientEnd { requests, responses }
    }

    pub fn open(&self, from: usize, to: usize) -> bool {
        !self.cut.contains(&(from, to))
    }

    /// Carries what was sent and what has arrived.
    pub fn carry(&mut self, now_ms: i64, plan: &Plan, rng: &mut Rng, trace: &mut Trace) {
        let cut = &self.cut;
        self.pipes.retain_mut(|p| {
            let own = p.from == p.to;
            let latency = if own { (1, 0) } else { (plan.delay_ms, plan.stalls) };
            let asks_end = loop {
                match p.asks.try_recv() {
                    Ok(bytes) => {
                        trace.line(|| format!("{now_ms} {}>{} asks {}", p.from, p.to, bytes.len()));
                        p.there.send(bytes, now_ms, latency, rng);
                    }
                    Err(e) => break e == TryRecvError::Disconnected,
                }
            };

            let answers_end = loop {
                match p.server.responses.try_recv() {
                    Ok(frame) => match frame.into_bytes() {
                        Ok(bytes) => {
                            trace.line(|| {
                                format!("{now_ms} {}>{} answers {}", p.to, p.from, bytes.len())
                            });
                            p.back.send(bytes, now_ms, latency, rng);
                        }
                        // The file was on a disk that is off by now.
                        Err(_) => break true,
                    },
                    Err(e) => break e == TryRecvError::Disconnected,
                }
            };

            if p.silent || !own && self.firewalled == Some(p.to) {
                return true;
            }
            let (there, back) = (!cut.contains(&(p.from, p.to)), !cut.contains(&(p.to, p.from)));
            let served =
                !there || p.there.arrive(now_ms, |bytes| p.server.requests.try_send(bytes));
            let delivered = !back
                || p.back.arrive(now_ms, |bytes| {
                    p.tells.try_send(Frame::from(bytes)).map_err(|e| match e {
                        // A frame of one piece comes back as it was.
                        TrySendError::Full(frame) => {
                            TrySendError::Full(frame.into_bytes().unwrap_or_default())
                        }
                        TrySendError::Closed(_) => TrySendError::Closed(Bytes::new()),
                    })
                });

            // The end of a connection travels behind what was sent on it.
            let left = asks_end && there && p.there.queue.is_empty();
            let closed = answers_end && back && p.back.queue.is_empty();
            served && delivered && !left && !closed
        });
    }

    /// Simulates power loss: drops the machine's in-flight data without notifying its peers.
    pub fn silence(&mut self, slot: usize) {
        self.pipes
            .iter_mut()
            .filter(|p| p.from == slot || p.to == slot)
            .for_each(|p| p.silent = true);
    }
    /// The machine is back, and knows nothing of its connections: they end.
    pub fn reset(&mut self, slot: usize) {
        self.pipes.retain(|p| !p.silent || p.from != slot && p.to != slot);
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
    /// Cuts the link between two machines.
    pub fn part(&mut self, a: usize, b: usize) {
        self.cut.extend([(a, b), (b, a)]);
    }
}
