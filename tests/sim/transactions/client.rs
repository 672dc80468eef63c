//! What all client tasks share: virtual time, randomness, routing and connections.

use super::history::History;
use super::logs::{Logs, Tick};
use super::{Checked, Events, Host, Options, TopicPartition};
use bytes::Bytes;
use futures::future::LocalBoxFuture;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Poll;
use tokio::sync::mpsc::error::TryRecvError;
use wellhead_base::env::Rng;
use wellhead_broker::Node;
use wellhead_net::in_process;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};

const REQUEST_TIMEOUT_MS: i64 = 700;

pub struct Task {
    pub name: &'static str,
    pub future: LocalBoxFuture<'static, Checked>,
}

pub struct Client {
    pub options: Options,
    pub nodes: usize,
    pub history: RefCell<History>,
    pub events: RefCell<Events>,
    pub spawned: RefCell<Vec<Task>>,
    pub ready: Cell<bool>,
    pub draining: Cell<bool>,
    logs: Arc<Mutex<Logs>>,
    /// Each slot's latest node and its listener.
    hosts: RefCell<Vec<(Weak<Node>, String)>>,
    now_ms: Cell<i64>,
    rng: RefCell<Rng>,
}

impl Client {
    pub fn new(seed: u64, nodes: usize, options: Options, logs: Arc<Mutex<Logs>>) -> Self {
        Self {
            options,
            nodes,
            history: RefCell::default(),
            events: RefCell::default(),
            spawned: RefCell::default(),
            ready: Cell::new(false),
            draining: Cell::new(false),
            logs,
            hosts: RefCell::new(vec![Default::default(); nodes]),
            now_ms: Cell::new(0),
            rng: RefCell::new(Rng::seeded(seed ^ 0x7a6e_5ac7)),
        }
    }

    pub fn observe(&self, now_ms: i64, hosts: &[Option<Host<'_>>]) -> Checked {
        self.now_ms.set(now_ms);
        for (known, host) in self.hosts.borrow_mut().iter_mut().zip(hosts) {
            *known = Default::default();
            let Some(host) = host else { continue };
            *known = (Arc::downgrade(host.node), host.listener.into());
            // A batch can be committed and compacted within one step.
            let logs = Arc::downgrade(&self.logs);
            host.disk.set_on_sync(Some(Arc::new(move |path| {
                if path.ends_with(".log.cleaned")
                    && let Some(logs) = logs.upgrade()
                {
                    logs.lock().unwrap_or_else(PoisonError::into_inner).copy_committed();
                }
            })));
        }
        self.logs().observe(hosts)
    }

    pub fn logs(&self) -> MutexGuard<'_, Logs> {
        self.logs.lock().unwrap_or_else(PoisonError::into_inner)
    }
    pub fn tick(&self) -> Tick {
        self.logs().tick
    }
    pub fn below(&self, bound: u64) -> u64 {
        self.rng.borrow_mut().below(bound)
    }
    pub fn chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }
    /// Like [`Self::chance`], but false once the faults have ended.
    pub fn fault(&self, percent: u64) -> bool {
        !self.draining.get() && self.chance(percent)
    }
    pub fn pick<T: Copy>(&self, values: &[T]) -> T {
        values[self.below(values.len() as u64) as usize]
    }
    pub fn mark(&self, event: &'static str) {
        self.events.borrow_mut().marks.push(event);
    }
    pub fn trace(&self, text: std::fmt::Arguments<'_>) {
        let line = format!("{} tick {}: {text}", self.now_ms.get(), self.tick());
        self.events.borrow_mut().lines.push(line);
    }

    pub fn spawn(&self, name: &'static str, future: impl Future<Output = Checked> + 'static) {
        self.spawned.borrow_mut().push(Task { name, future: Box::pin(future) });
    }

    /// Sleeps for a random time of at least 1 ms.
    pub async fn sleep_up_to(&self, ms: u64) {
        let end = self.now_ms.get() + self.below(ms) as i64;
        poll_fn(|_| if self.now_ms.get() > end { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    pub fn any_slot(&self) -> usize {
        self.below(self.nodes as u64) as usize
    }
    pub fn node(&self, slot: usize) -> Option<Arc<Node>> {
        self.hosts.borrow()[slot].0.upgrade()
    }

    /// The leader's slot according to a random node, whose metadata may be stale.
    pub fn leader(&self, partition: TopicPartition) -> usize {
        let asked = self.any_slot();
        let node = self.node(asked);
        let id =
            node.and_then(|n| Some(n.metadata.image().partition(partition.0, partition.1)?.leader));
        (0..self.nodes)
            .find(|slot| self.node(*slot).is_some_and(|node| Some(node.node_id()) == id))
            .unwrap_or(asked)
    }

    /// The partition of an internal topic for a key. Java's hash of one character is its code.
    pub async fn coordinator(&self, topic: &'static str, key: char) -> TopicPartition {
        loop {
            let count = |n: Arc<Node>| Some(n.metadata.image().topic(topic)?.partitions.len());
            if let Some(count) = self.node(self.any_slot()).and_then(count) {
                return TopicPartition(topic, (key as usize % count) as i32);
            }
            self.sleep_up_to(10).await;
        }
    }

    /// `None`: the connection failed or the request timed out.
    pub async fn call<R: Request>(
        &self,
        slot: usize,
        request: (i16, R),
    ) -> Checked<Option<R::Response>> {
        Ok(self.pipeline(slot, &[request]).await?.pop())
    }

    /// Sends the requests on one new connection. Returns the responses that arrive in time.
    pub async fn pipeline<R: Request>(
        &self,
        slot: usize,
        requests: &[(i16, R)],
    ) -> Checked<Vec<R::Response>> {
        let responses = self.exchange(slot, encode(requests)).await;
        let decoded = responses.iter().zip(requests).map(|(r, sent)| decode_response(r, sent.0));
        decoded.map(|r| r.map(|r| r.1).map_err(|e| format!("invalid response: {e}"))).collect()
    }

    /// Delivers the requests to the partition's leader later, and ignores the responses.
    pub fn send_late<R: Request>(self: &Rc<Self>, to: TopicPartition, requests: &[(i16, R)]) {
        let (client, frames) = (self.clone(), encode(requests));
        self.mark("transactional requests delayed");
        self.spawn("delayed request", async move {
            client.sleep_up_to(client.pick(&[5, 60, 500])).await;
            let slot = client.leader(to);
            client.trace(format_args!("late {} for {to} to machine {slot}", name::<R>()));
            client.exchange(slot, frames).await;
            Ok(())
        });
    }

    pub fn connect(&self, slot: usize) -> Option<in_process::ClientEnd> {
        in_process::connect(&self.hosts.borrow()[slot].1).ok()
    }

    /// Like [`Self::call`], on a connection that stays open.
    pub async fn call_on<R: Request>(
        &self,
        connection: &mut in_process::ClientEnd,
        request: (i16, R),
    ) -> Checked<Option<R::Response>> {
        let version = request.0;
        let response = self.exchange_on(connection, encode(&[request])).await.pop();
        let decoded = response.map(|bytes| decode_response(&bytes, version).map(|r| r.1));
        decoded.transpose().map_err(|e| format!("invalid response: {e}"))
    }

    async fn exchange(&self, slot: usize, frames: Vec<Bytes>) -> Vec<Bytes> {
        let Some(mut connection) = self.connect(slot) else { return Vec::new() };
        self.exchange_on(&mut connection, frames).await
    }

    async fn exchange_on(
        &self,
        connection: &mut in_process::ClientEnd,
        frames: Vec<Bytes>,
    ) -> Vec<Bytes> {
        let mut responses = Vec::new();
        let sent = frames.into_iter().map_while(|f| connection.requests.try_send(f).ok()).count();
        let deadline = self.now_ms.get() + REQUEST_TIMEOUT_MS;
        poll_fn(|_| {
            while responses.len() < sent {
                match connection.responses.try_recv().map(wellhead_net::Frame::into_bytes) {
                    Ok(Ok(bytes)) => responses.push(bytes),
                    Err(TryRecvError::Empty) if self.now_ms.get() < deadline => {
                        return Poll::Pending;
                    }
                    _ => break,
                }
            }
            Poll::Ready(())
        })
        .await;
        responses
    }
}

/// A request's name, for the trace.
pub fn name<R>() -> &'static str {
    std::any::type_name::<R>().rsplit(':').next().unwrap_or_default()
}

fn encode<R: Request>(requests: &[(i16, R)]) -> Vec<Bytes> {
    let frame = |(version, request): &(i16, R)| encode_request(request, *version, 0, Some("txn"));
    requests.iter().map(|request| frame(request).expect("the request is valid")).collect()
}
