//! A simulated bucket. Nodes queue their calls, and [`Bucket::step`] decides what becomes of each.
//! A call that has been sent takes effect whether or not its caller still exists.
//!
//! The bucket delays, fails or never answers a call, and is down for one node or for all. It
//! applies a write and reports an error, or applies it seconds after its caller has given up or
//! died. It corrupts uploads, and damages or hides objects for a while. It never hides a manifest.

use crate::seeds::lock;
use crate::world::Step;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_bucket::BoxFuture;

/// The longest delay of a late write, and the longest time for which an object is unreadable.
const LATE_MS: u64 = 2_500;
const OUTAGE_MS: u64 = 4_000;

/// Rates in thousandths: of the calls, unless noted.
#[derive(Debug, Clone, Copy, Default)]
pub struct Faults {
    pub failures: u64,
    /// No response ever arrives. Half of these writes are applied.
    pub stalls: u64,
    /// A write is applied, but reports an error or an existing name.
    pub false_failures: u64,
    /// A write reports an error, and is applied later.
    pub late_writes: u64,
    /// A chunk or a page is stored with a flipped bit, for good.
    pub corrupt_uploads: u64,
    /// An object is damaged for a while, or missing unless it is a manifest.
    pub unreadable_objects: u64,
    /// Per second. The bucket is down for all nodes or for one.
    pub outages: u64,
}

#[derive(Debug, Clone)]
pub enum Operation {
    Create(Bytes),
    Get(Option<Range<u64>>),
    List,
    Delete,
}

#[derive(Default)]
struct Reply {
    is_new: bool,
    content: Option<Bytes>,
    names: Vec<String>,
}

type Caller = oneshot::Sender<Result<Reply>>;

#[derive(Debug, Clone)]
pub struct Call {
    pub slot: usize,
    pub name: String,
    pub operation: Operation,
}

/// An event that the bucket reports to the checks.
pub enum Event<'a> {
    Sent(&'a Call),
    /// The objects show its effect.
    Applied(&'a Call),
}

pub struct Object {
    /// As it was sent.
    pub content: Bytes,
    pub slot: usize,
    pub created_ms: i64,
    /// Its caller had stopped waiting.
    pub is_late: bool,
    defect: Option<Defect>,
}

#[derive(Clone, Copy)]
struct Defect {
    until_ms: i64,
    /// None if the object is missing.
    flipped_byte: Option<usize>,
}

pub type Objects = BTreeMap<String, Object>;

#[derive(Clone, Copy, Default)]
struct Outage {
    until_ms: i64,
    stalls: bool,
}

enum Pending {
    Call(Call, Option<Caller>),
    Reply(Caller, Result<Reply>),
}

pub struct Bucket {
    pub objects: Objects,
    pub faults: Faults,
    /// When the last call was sent.
    pub called_ms: i64,
    pub marks: Vec<&'static str>,
    delay_ms: u64,
    sent: Arc<Mutex<Vec<(Call, Caller)>>>,
    /// By due time, and then in order.
    pending: BTreeMap<(i64, u64), Pending>,
    scheduled: u64,
    stalled: Vec<Caller>,
    outages: Vec<Outage>,
    now_ms: i64,
    rng: Rng,
}

impl Bucket {
    pub fn new(seed: u64, nodes: usize, delay_ms: u64) -> Self {
        Self {
            objects: Objects::new(),
            faults: Faults::default(),
            called_ms: 0,
            marks: Vec::new(),
            delay_ms,
            sent: Arc::default(),
            pending: BTreeMap::new(),
            scheduled: 0,
            stalled: Vec::new(),
            outages: vec![Outage::default(); nodes],
            now_ms: 0,
            rng: Rng::seeded(seed ^ 0x6275_636b),
        }
    }

    pub fn connect(&self, slot: usize) -> Arc<dyn wellhead_bucket::Bucket> {
        Arc::new(Connection { slot, sent: self.sent.clone() })
    }

    /// What a restore would find if all nodes died now, without the defects.
    pub fn copy(&self, seed: u64) -> Bucket {
        let intact = |(name, object): (&String, &Object)| {
            (name.clone(), Object { content: object.content.clone(), defect: None, ..*object })
        };
        Bucket { objects: self.objects.iter().map(intact).collect(), ..Bucket::new(seed, 1, 1) }
    }

    /// The bucket is down for one node, or else for all.
    pub fn take_down(&mut self, slot: Option<usize>, until_ms: i64) {
        self.marks.push("bucket outages");
        let outage = Outage { until_ms, stalls: self.rng.below(2) == 0 };
        let slots = slot.map_or(0..self.outages.len(), |slot| slot..slot + 1);
        self.outages[slots].fill(outage);
    }

    /// Ends the faults. Late writes still arrive, and corrupt uploads stay corrupt.
    pub fn heal(&mut self) {
        self.faults = Faults::default();
        self.outages.fill(Outage::default());
        for object in self.objects.values_mut() {
            object.defect.take_if(|defect| defect.until_ms < i64::MAX);
        }
    }

    pub fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.stalled.is_empty()
    }

    pub fn step(&mut self, now_ms: i64, check: &mut dyn FnMut(&Objects, Event) -> Step) -> Step {
        let elapsed_ms = (now_ms - std::mem::replace(&mut self.now_ms, now_ms)) as u64;
        if self.rng.below(1_000_000) < self.faults.outages * elapsed_ms {
            let slot = self.rng.below(2 * self.outages.len() as u64) as usize;
            let until_ms = now_ms + self.rng.below(OUTAGE_MS) as i64;
            self.take_down((slot < self.outages.len()).then_some(slot), until_ms);
        }
        self.stalled.retain(|caller| !caller.is_closed());
        let sent = std::mem::take(&mut *lock(&self.sent));
        for (call, caller) in sent {
            self.called_ms = now_ms;
            check(&self.objects, Event::Sent(&call))?;
            self.receive(call, caller);
        }
        while let Some(next) = self.pending.first_entry().filter(|next| next.key().0 <= now_ms) {
            match next.remove() {
                Pending::Reply(caller, reply) => drop(caller.send(reply)),
                Pending::Call(call, caller) => {
                    let caller = caller.filter(|caller| !caller.is_closed());
                    let reply = self.apply(&call, caller.is_none());
                    if reply.is_new || !matches!(call.operation, Operation::Create(_)) {
                        check(&self.objects, Event::Applied(&call))?;
                    }
                    if let Some(caller) = caller {
                        let reply = self.falsify(&call, reply);
                        self.schedule(self.delay_ms, Pending::Reply(caller, reply));
                    }
                }
            }
        }
        Ok(())
    }

    fn receive(&mut self, call: Call, caller: Caller) {
        let outage = Some(self.outages[call.slot]).filter(|outage| self.now_ms < outage.until_ms);
        if outage.is_some_and(|outage| outage.stalls) {
            self.stalled.push(caller);
        } else if outage.is_some() || self.happens(self.faults.failures, "failed bucket calls") {
            self.schedule(self.delay_ms, Pending::Reply(caller, Err(failure())));
        } else if self.happens(self.faults.stalls, "stalled bucket calls") {
            self.stalled.push(caller);
            if call.is_write() && self.rng.below(2) == 0 {
                self.schedule(LATE_MS, Pending::Call(call, None));
            }
        } else if call.is_write() && self.happens(self.faults.late_writes, "late bucket writes") {
            self.schedule(self.delay_ms, Pending::Reply(caller, Err(failure())));
            self.schedule(LATE_MS, Pending::Call(call, None));
        } else {
            self.schedule(self.delay_ms, Pending::Call(call, Some(caller)));
        }
    }

    fn falsify(&mut self, call: &Call, reply: Reply) -> Result<Reply> {
        if !call.is_write() || !self.happens(self.faults.false_failures, "applied writes that fail")
        {
            Ok(reply)
        } else if self.rng.below(3) == 0 {
            // The HTTP client has repeated the request.
            Ok(Reply::default())
        } else {
            Err(failure())
        }
    }

    fn apply(&mut self, call: &Call, is_late: bool) -> Reply {
        let mut reply = Reply::default();
        match &call.operation {
            Operation::Create(_) if self.objects.contains_key(&call.name) => {}
            Operation::Create(content) => {
                let is_corrupt = call.name.contains("/data/")
                    && self.happens(self.faults.corrupt_uploads, "corrupt uploads");
                let defect = is_corrupt.then(|| Defect {
                    until_ms: i64::MAX,
                    flipped_byte: Some(self.rng.below(content.len() as u64) as usize),
                });
                let (content, slot, created_ms) = (content.clone(), call.slot, self.now_ms);
                let object = Object { content, slot, created_ms, is_late, defect };
                self.objects.insert(call.name.clone(), object);
                reply.is_new = true;
            }
            Operation::Get(range) => {
                reply.content = self.read(&call.name).map(|content| {
                    let Range { start, end } = range.clone().unwrap_or(0..u64::MAX);
                    let within = |position: u64| position.min(content.len() as u64) as usize;
                    content.slice(within(start)..within(end))
                });
            }
            Operation::List => {
                let prefix =
                    if call.name.is_empty() { String::new() } else { format!("{}/", call.name) };
                let below = self.objects.range(prefix.clone()..);
                let below = below.map_while(|(name, _)| name.strip_prefix(&prefix));
                let names: BTreeSet<_> = below.filter_map(|name| name.split('/').next()).collect();
                reply.names = names.into_iter().rev().map(str::to_owned).collect();
            }
            Operation::Delete => drop(self.objects.remove(&call.name)),
        }
        reply
    }

    fn read(&mut self, name: &str) -> Option<Bytes> {
        let strikes = self.happens(self.faults.unreadable_objects, "unreadable objects");
        let object = self.objects.get_mut(name)?;
        object.defect.take_if(|defect| defect.until_ms <= self.now_ms);
        if strikes && object.defect.is_none() {
            let is_damaged = name.contains("/manifests/") || self.rng.below(2) == 0;
            let position = self.rng.below(object.content.len() as u64) as usize;
            object.defect = Some(Defect {
                until_ms: self.now_ms + self.rng.below(LATE_MS) as i64,
                flipped_byte: is_damaged.then_some(position),
            });
        }
        let Some(defect) = object.defect else { return Some(object.content.clone()) };
        let mut content = object.content.to_vec();
        content[defect.flipped_byte?] ^= 1;
        Some(content.into())
    }

    fn schedule(&mut self, within_ms: u64, pending: Pending) {
        self.scheduled += 1;
        let due_ms = self.now_ms + self.rng.below(within_ms) as i64;
        self.pending.insert((due_ms, self.scheduled), pending);
    }

    fn happens(&mut self, rate: u64, mark: &'static str) -> bool {
        let happens = self.rng.below(1_000) < rate;
        self.marks.extend(happens.then_some(mark));
        happens
    }
}

impl Call {
    fn is_write(&self) -> bool {
        matches!(self.operation, Operation::Create(_) | Operation::Delete)
    }

    /// The content, if this uploads a chunk.
    pub fn chunk(&self) -> Option<&Bytes> {
        match &self.operation {
            Operation::Create(content) if !content.starts_with(b"wellhead-tier") => Some(content),
            _ => None,
        }
    }
}

fn failure() -> Error {
    Error::new(Code::KAFKA_STORAGE_ERROR, "the simulated bucket failed")
}

/// One node's access to the bucket.
struct Connection {
    slot: usize,
    sent: Arc<Mutex<Vec<(Call, Caller)>>>,
}

impl Connection {
    async fn call(&self, name: &str, operation: Operation) -> Result<Reply> {
        let (caller, reply) = oneshot::channel();
        lock(&self.sent).push((Call { slot: self.slot, name: name.into(), operation }, caller));
        reply.await.unwrap_or_else(|_| Err(failure()))
    }
}

impl wellhead_bucket::Bucket for Connection {
    fn create<'a>(&'a self, name: &'a str, content: Bytes) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async { Ok(self.call(name, Operation::Create(content)).await?.is_new) })
    }
    fn get<'a>(
        &'a self,
        name: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async { Ok(self.call(name, Operation::Get(range)).await?.content) })
    }
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async { Ok(self.call(folder, Operation::List).await?.names) })
    }
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { self.call(name, Operation::Delete).await.map(drop) })
    }
}
