//! The transactional workload and its checker, shared by the single-node and cluster simulations.
//!
//! The clients are futures that [`Workload::step`] polls. They speak Kafka's protocol and record a
//! [`history`], while [`logs`] copies every committed batch from the nodes. After the run,
//! [`checker`] compares the two.
//!
//! Producers of protocols v1 and v2 write to an `fsync`, a `page-cache` and a compacted topic, and
//! commit group offsets. They abort, time out, crash, fence each other and exhaust their epochs.
//! Their requests arrive late or twice, also in a later transaction. Plain records lie between
//! theirs, and `read_committed` consumers fetch from random offsets of leaders and followers.
//! Meanwhile replicas and coordinators move, records are deleted, single connections between nodes
//! stall, and transaction indexes are lost or corrupted.
//!
//! These seeds omit read errors, and their groups have no members. A v1 producer bumps its epoch
//! when a request may still be in the network, because v1 cannot reject that request (KAFKA-17754).

mod admin;
pub mod batch;
mod checker;
mod client;
mod consumer;
mod history;
mod logs;
mod producer;
mod queue;
pub mod requests;

pub use batch::Record;
pub use client::Client;
use client::Task;
use logs::Logs;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Rng;
use wellhead_broker::Node;
use wellhead_log::sim::SimDisk;

/// `Err` describes a violation.
type Checked<T = ()> = Result<T, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition(pub &'static str, pub i32);

impl std::fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

pub const FSYNC: TopicPartition = TopicPartition("txn-fsync", 0);
pub const PAGE_CACHE: TopicPartition = TopicPartition("txn-page-cache", 0);
pub const COMPACTED: TopicPartition = TopicPartition("txn-compacted", 0);
pub const DATA: [TopicPartition; 3] = [FSYNC, PAGE_CACHE, COMPACTED];
pub const DEAD_LETTERS: TopicPartition = TopicPartition("dlq.queue", 0);
pub const STATE_TOPIC: &str = "__transaction_state";
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The transaction protocol: before KIP-890, or with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    V1,
    V2,
}

/// What the clients of one seed do. The default has no client faults.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// `None`: each producer incarnation draws its own.
    pub protocol: Option<Protocol>,
    pub producers: u8,
    pub abort_percent: u64,
    /// Transactions whose producer pauses beyond the timeout, or crashes.
    pub stall_percent: u64,
    /// Requests that arrive late or twice.
    pub delay_percent: u64,
    /// A second producer uses the first one's transactional id.
    pub zombie: bool,
    /// One transactional id starts just below the highest epoch.
    pub epoch_overflow: bool,
    pub delete_records: bool,
    pub reassignments: bool,
    pub lost_indexes: bool,
    pub share_group: bool,
    /// The share group is a job queue.
    pub is_queue: bool,
}

impl Options {
    /// Also adds the node properties of a seed with transactions.
    pub fn draw(seed: u64, rng: &mut Rng, properties: &mut Vec<(String, String)>) -> Self {
        let mut pick = |values: &[u64]| values[rng.below(values.len() as u64) as usize];
        for (name, value) in [
            ("transaction.state.log.num.partitions", pick(&[1, 2])),
            ("transaction.state.log.segment.bytes", pick(&[4_000, 1 << 20])),
            ("transaction.max.timeout.ms", pick(&[1_500, 900_000])),
            ("transaction.abort.timed.out.transaction.cleanup.interval.ms", pick(&[200, 10_000])),
            ("offsets.topic.segment.bytes", pick(&[4_000, 1 << 20])),
            ("share.coordinator.state.topic.num.partitions", 1),
            ("log.cleaner.backoff.ms", pick(&[100, 400])),
        ] {
            if properties.iter().all(|p| p.0 != name) {
                properties.push((name.into(), value.to_string()));
            }
        }
        Self {
            protocol: [None, Some(Protocol::V1), Some(Protocol::V2)][pick(&[0, 1, 2]) as usize],
            producers: pick(&[2, 3]) as u8,
            abort_percent: pick(&[15, 50]),
            stall_percent: pick(&[0, 2, 8]),
            delay_percent: pick(&[0, 3, 15]),
            zombie: rng.below(3) == 0,
            epoch_overflow: rng.below(2) == 0,
            delete_records: rng.below(4) == 0,
            reassignments: rng.below(2) == 0,
            lost_indexes: rng.below(2) == 0,
            share_group: seed % 3 == 1,
            is_queue: seed % 9 == 7,
        }
    }
}

/// The injected bugs that need a failover to show, or all the others.
pub fn injected_bugs(failover: bool) -> Vec<(&'static str, Bug)> {
    let needs_failover =
        |bug| matches!(bug, Bug::StaleMarkerAccepted | Bug::LsoKeptAfterTruncation);
    bugs::TRANSACTIONS.iter().copied().filter(|b| needs_failover(b.1) == failover).collect()
}

/// A running node.
pub struct Host<'a> {
    pub node: &'a Arc<Node>,
    pub disk: &'a SimDisk,
    /// The name of its in-process listener.
    pub listener: &'a str,
    /// Its disk may have lost synced data.
    pub damaged: bool,
}

/// What happened in one step, for the trace and the event counts.
#[derive(Default)]
pub struct Events {
    pub lines: Vec<String>,
    pub marks: Vec<&'static str>,
}

pub struct Workload {
    client: Rc<Client>,
    tasks: Vec<Task>,
}

impl Workload {
    pub fn new(seed: u64, nodes: usize, options: Options) -> Self {
        Self::of(seed, nodes, options, start_clients)
    }

    /// A workload whose first task is `start`.
    pub fn of<F: Future<Output = Checked> + 'static>(
        seed: u64,
        nodes: usize,
        options: Options,
        start: impl FnOnce(Rc<Client>) -> F,
    ) -> Self {
        let logs = Arc::new(Mutex::new(Logs::default()));
        let client = Rc::new(Client::new(seed, nodes, options, logs));
        client.spawn("producers", start(client.clone()));
        Self { client, tasks: Vec::new() }
    }

    /// Observes the nodes and runs the clients. Must also be called before a node that has run
    /// since the last call is dropped.
    pub fn step(&mut self, now_ms: i64, hosts: &[Option<Host<'_>>]) -> Checked<Events> {
        self.client.observe(now_ms, hosts)?;
        let mut context = Context::from_waker(Waker::noop());
        let mut due = std::mem::take(&mut self.tasks);
        loop {
            for mut task in due {
                match task.future.as_mut().poll(&mut context) {
                    Poll::Ready(result) => result?,
                    Poll::Pending => self.tasks.push(task),
                }
            }
            due = self.client.spawned.take();
            if due.is_empty() {
                return Ok(self.client.events.take());
            }
        }
    }

    /// Whether the topics exist.
    pub fn is_ready(&self) -> bool {
        self.client.ready.get()
    }

    /// Ends the client faults. Each producer must now commit once more.
    pub fn drain(&self) {
        self.client.draining.set(true);
    }

    /// What the end of the run still waits for.
    pub fn pending(&self) -> Option<String> {
        let task = self.tasks.iter().map(|t| t.name).collect::<Vec<_>>().join(", ");
        let unstable = self.client.logs().unstable();
        (!task.is_empty() || unstable.is_some()).then(|| format!("tasks [{task}], {unstable:?}"))
    }

    /// Checks the whole run, once nothing is pending.
    pub fn check(&self) -> Checked {
        checker::check(&self.client.history.borrow(), &self.client.logs())
    }

    /// Deletes or corrupts aborted-transaction indexes and key indexes of a stopped node.
    pub fn damage_indexes(&self, disk: &SimDisk) {
        let client = &self.client;
        if !client.options.lost_indexes || client.chance(50) {
            return;
        }
        for path in disk.files() {
            let is_index = [".txn", ".keyindex"].iter().any(|s| path.to_string_lossy().contains(s));
            if !is_index || client.chance(60) {
                continue;
            }
            let len = disk.content(&path).map_or(0, |bytes| bytes.len());
            let (kind, at) = (client.below(3), client.below(len.max(1) as u64) as usize);
            match kind {
                0 if len > 0 => disk.damage(&path, |bytes| bytes[at] ^= 1),
                1 => disk.damage(&path, |bytes| bytes.truncate(at)),
                _ => drop(disk.disk().remove_file(&path)),
            }
            client.mark("transaction and key indexes damaged");
            client.trace(format_args!("damage {kind} to {}", path.display()));
        }
    }
}

async fn start_clients(client: Rc<Client>) -> Checked {
    admin::create_topics(&client).await?;
    client.ready.set(true);
    let mut producers = Vec::new();
    for id in (b'a'..).take(client.options.producers.into()) {
        producers.push(producer::run(&client, id.into()));
    }
    if client.options.zombie {
        client.spawn("zombie", producer::run_zombie(client.clone(), 'a'));
    }
    if client.options.epoch_overflow {
        client.spawn("epoch overflow", producer::run_near_overflow(client.clone(), 'z'));
    }
    if client.options.share_group {
        client.spawn("share group", queue::run(client.clone()));
    }
    client.spawn("plain producer", producer::run_plain(client.clone()));
    client.spawn("consumer", consumer::run(client.clone()));
    client.spawn("offset reader", consumer::run_offset_reader(client.clone()));
    client.spawn("admin", admin::run(client.clone()));
    futures::future::try_join_all(producers).await?;
    client.spawn("final read", consumer::read_all_replicas(client.clone()));
    Ok(())
}
