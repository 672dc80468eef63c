//! Tiered storage: a simulated bucket, clients of tiered topics, and the checks.
//!
//! [`history`] copies every committed batch. [`readers`] compares responses with it, and
//! [`archives`] the bucket's objects. `world/tier` has the course of a seed.
//!
//! Producers write to a plain, a transactional, an expiring and a compacted topic, whose chunks,
//! blocks and pages are tiny. Consumers read from random offsets at both isolation levels, and look
//! up times. Meanwhile records are deleted, replicas move, a partition is added, a topic becomes
//! tiered, and uploads are paused. Every third seed has a single node, and every fifth lasts for
//! months. During the faults, a copy of the bucket is restored into a new node. Clock jumps, share
//! groups and reads by key are omitted.
//!
//! | check | requirement |
//! |---|---|
//! | R-READ | a fetch returns exactly the committed batches and their aborts, and all stay readable |
//! | R-TIME | a lookup by time agrees with a scan |
//! | R-RANGE | only an offset that retention or DeleteRecords may have removed is out of range |
//! | R-GONE | the records of an acknowledged DeleteRecords never return |
//! | R-LOCAL | writes and fetches of local records succeed during an outage, also on a new leader |
//! | R-DURABLE | a chunk is sent only after its records are synced |
//! | R-STABLE | a transaction is uploaded only with its outcome |
//! | R-FENCE | the leader epochs of the manifests never decrease |
//! | R-ARCHIVE | the chunks are contiguous, and have exactly the committed batches |
//! | R-TABLE | a compacted topic's archive has the last record of each key |
//! | R-KEEP | a replica deletes only what is uploaded, and the archive only what has expired |
//! | R-LISTED | no listed or diverged object is deleted, until a week after its topic |
//! | R-POINT | each transaction is whole at each restore point |
//! | R-PINNED | the newest point's manifests and their objects exist |
//! | R-RESTORE | a restore has whole transactions, the right records and tables, and later uploads |
//! | R-LIVE | within 45 virtual seconds of the last fault, everything is uploaded |
//! | R-EXPIRE, R-SPACE | by then both kinds of retention have applied, and have freed full disks |
//! | R-LEAK | by then every object is listed, unless it has diverged or arrived after the last sweep |
//! | R-IDLE | idle partitions make no request |
//! | R-PURGE | a week after a topic's deletion, its objects are gone |

mod admin;
pub mod archives;
pub mod bucket;
pub mod history;
pub mod options;
pub mod points;
pub mod readers;
mod settled;
mod writers;

use crate::trace::Trace;
use crate::transactions::{Client, TopicPartition};
use crate::world::Step;
use archives::{Archives, Scene};
use bucket::{Bucket, Event, Operation};
use history::{History, Partition};
use options::Options;
use std::cell::{Cell, RefCell, RefMut};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_broker::{Node, TierEnv};

/// Uncommitted batches that `retention.bytes` may count.
const UNCOMMITTED_BYTES: u64 = 600;

pub struct Tier {
    pub bucket: Bucket,
    pub archives: Archives,
    pub clients: Rc<Clients>,
}

/// What the client tasks share. They run until the seed ends, and the flags say what they do.
pub struct Clients {
    pub client: Rc<Client>,
    pub options: Options,
    pub history: RefCell<History>,
    pub is_writing: Cell<bool>,
    pub is_reading: Cell<bool>,
    pub is_disturbing: Cell<bool>,
    /// The plain producers skip this topic.
    pub idle_topic: Cell<Option<&'static str>>,
    pub damaged_slot: Cell<Option<usize>>,
}

/// A partition in one generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    pub name: TopicPartition,
    pub topic_id: TopicId,
    generation: u32,
}

impl Tier {
    pub fn new(seed: u64, options: Options, client: Rc<Client>) -> Self {
        let size_tolerance_bytes = UNCOMMITTED_BYTES + options.chunk_bytes;
        let bucket = Bucket::new(seed, client.nodes, options.bucket_delay_ms);
        let clients = Rc::new(Clients {
            client: client.clone(),
            options,
            history: RefCell::new(History { size_tolerance_bytes, ..History::default() }),
            is_writing: Cell::new(false),
            is_reading: Cell::new(false),
            is_disturbing: Cell::new(false),
            idle_topic: Cell::new(None),
            damaged_slot: Cell::new(None),
        });
        for id in ['a', 'b'] {
            client.spawn("producer", writers::run_plain(clients.clone()));
            client.spawn("transactions", writers::run_transactional(clients.clone(), id));
            client.spawn("consumer", readers::run_consumer(clients.clone()));
        }
        client.spawn("lookups", readers::run_lookups(clients.clone()));
        client.spawn("admin", admin::run(clients.clone()));
        Self { bucket, archives: Archives::default(), clients }
    }

    pub fn env(&self, slot: usize) -> TierEnv {
        TierEnv { bucket: self.bucket.connect(slot), limits: self.clients.options.limits }
    }

    /// Observes the nodes, and runs the bucket.
    pub fn step(
        &mut self,
        (now_ms, wall_ms): (i64, i64),
        nodes: &[Option<&Arc<Node>>],
        trace: &mut Trace,
    ) -> Step {
        let history = &mut *self.clients.history.borrow_mut();
        history.wall_ms = wall_ms;
        history.observe(nodes)?;
        let (scene, archives) = (Scene { history, nodes, now_ms }, &mut self.archives);
        self.bucket.step(now_ms, &mut |objects, event| {
            if let Event::Applied(call) = &event {
                let verb = match call.operation {
                    Operation::Create(_) => "creates",
                    Operation::Get(_) => "reads",
                    Operation::List => "lists",
                    Operation::Delete => "deletes",
                };
                trace.line(|| format!("{now_ms} machine {} {verb} {}", call.slot, call.name));
            }
            archives.on_event(&scene, objects, &event)
        })?;
        for mark in self.bucket.marks.drain(..).chain(self.archives.marks.drain(..)) {
            self.clients.client.mark(mark);
        }
        history.partitions.values().try_for_each(|p| self.check_local_starts(p, nodes))
    }

    /// A replica deletes only what the archive has, or what has expired.
    fn check_local_starts(&self, partition: &Partition, nodes: &[Option<&Arc<Node>>]) -> Step {
        let uploaded = || {
            let archive = self.archives.of(partition).filter(|_| !partition.policy.is_compacted);
            archive.map_or(0, |archive| archive.manifest.end)
        };
        let starts = nodes.iter().enumerate().filter(|(slot, _)| partition.counts(*slot));
        let starts = starts.filter_map(|(slot, node)| {
            let replica = (*node)?.partitions.get(partition.topic_id, partition.name.1)?;
            let start = replica.log.offsets().ok()?.log_start;
            // One that has noticed the loss of its files neither leads nor passes its start on.
            replica.log.defect().is_none().then_some((start, slot))
        });
        match starts.max() {
            Some((start, slot)) if start > partition.deletable && start > uploaded() => {
                Err(format!(
                    "R-KEEP {} starts at {start} on machine {slot}, but its archive ends at {}",
                    partition.name,
                    uploaded()
                ))
            }
            _ => Ok(()),
        }
    }
}

impl Target {
    pub fn of(partition: &Partition) -> Self {
        Self {
            name: partition.name,
            topic_id: partition.topic_id,
            generation: partition.generation,
        }
    }
}

impl Clients {
    /// None if the topic was deleted, or the partition is closed or has lost records.
    pub fn partition(&self, target: Target) -> Option<RefMut<'_, Partition>> {
        RefMut::filter_map(self.history.borrow_mut(), |history| {
            let partition = history.partitions.get_mut(&target.name);
            partition.filter(|partition| !partition.is_closed && Target::of(partition) == target)
        })
        .ok()
    }

    pub fn targets(&self, is_wanted: impl Fn(&Partition) -> bool) -> Vec<Target> {
        let history = self.history.borrow();
        history
            .partitions
            .values()
            .filter(|p| !p.is_closed && is_wanted(p))
            .map(Target::of)
            .collect()
    }

    fn pick(&self, is_wanted: impl Fn(&Partition) -> bool) -> Option<Target> {
        let targets = self.targets(is_wanted);
        (!targets.is_empty()).then(|| self.client.pick(&targets))
    }

    /// The running nodes.
    fn nodes(&self) -> impl Iterator<Item = Arc<Node>> {
        (0..self.client.nodes).filter_map(|slot| self.client.node(slot))
    }
}
