//! What this node's queries use of its cores, memory and disks, and the limits that their last runs
//! met.

use super::disk_account::DiskAccount;
use super::memory::{self, MemoryLimit};
use super::overcommit::RunningQueries;
use crate::catalog::{Catalog, Object, ObjectId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::lock::Mutex;
use wellhead_base::{Error, Result};
use wellhead_broker::extension::Host;
use wellhead_sql::is_postgres;
use wellhead_sql::parse::parse_stored;
use wellhead_sql::syntax::Statement;
use wellhead_streams::run::{MemoryPool, Supervision, ThreadAllowance};

pub const QUERY_MEMORY: &str = "wellhead.queries.memory.bytes";

pub struct NodeResources {
    queries: Mutex<BTreeMap<ObjectId, Arc<QueryResources>>>,
    /// With these, one busy query can use every core. They inherit its low priority.
    extra_threads: Arc<ThreadAllowance>,
    pub memory_pool: Arc<MemoryPool>,
    pub running: Arc<RunningQueries>,
}

impl NodeResources {
    pub fn new(limit: MemoryLimit) -> NodeResources {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        NodeResources {
            queries: Mutex::default(),
            extra_threads: ThreadAllowance::new(cores - 1),
            memory_pool: MemoryPool::new(memory::available_bytes),
            running: RunningQueries::new(limit),
        }
    }

    pub fn of(&self, host: &Host, object: &Object) -> Arc<QueryResources> {
        let mut all = self.queries.lock();
        let known = all.remove(&object.id).filter(|query| query.revision == object.revision);
        let query = known.unwrap_or_else(|| Arc::new(QueryResources::new(host, object, self)));
        all.entry(object.id).or_insert(query).clone()
    }

    /// The budget and the state of each of the node's queries, in bytes.
    pub fn memory_use(&self, catalog: &Catalog, node: i32) -> Vec<(u64, u64)> {
        let all = self.queries.lock();
        let of = |object: &Arc<Object>| {
            let used = all.get(&object.id).map_or(0, |q| q.supervision.memory_bytes.load(Relaxed));
            (object.reserved_bytes(), used as u64)
        };
        catalog.assigned_to(node).filter(|object| !object.is_sink()).map(of).collect()
    }

    pub fn forget_dropped(&self, catalog: &Catalog) {
        self.queries.lock().retain(|id, _| catalog.get(*id).is_some());
    }
}

/// It lasts for one revision of a query, so RESUME and a replacement start over.
pub struct QueryResources {
    revision: u64,
    name: String,
    pub disk: Arc<DiskAccount>,
    pub supervision: Arc<Supervision>,
    /// A limit that even the smallest steps exceed.
    exceeded: Mutex<Option<Error>>,
}

impl QueryResources {
    fn new(host: &Host, object: &Object, node: &NodeResources) -> QueryResources {
        let disk = Arc::new(DiskAccount::new(host.clone(), object));
        let mut supervision =
            Supervision::new(&object.name, object.edit.refill.is_some(), disk.clone());
        supervision.is_pipeline = object.pipeline.is_some();
        supervision.backfills = object.edit.backfill != Some(false);
        supervision.remembers_losses = is_postgres(&object.statement);
        supervision.extra_threads = Some(node.extra_threads.clone());
        object.job.iter().for_each(|job| supervision.table_columns.clone_from(&job.table_columns));
        if !host.is_configured(QUERY_MEMORY) && has_default_budget(object) {
            supervision.memory_pool = Some(node.memory_pool.clone());
        }
        let topics = host.clone();
        supervision.topic_names = Some(Box::new(move |wanted| topics.topic_names(wanted)));
        let (running, id) = (node.running.clone(), object.id);
        supervision.growth_guard = Some(Arc::new(move |bytes| running.await_room(id, bytes)));
        QueryResources {
            revision: object.revision,
            name: object.name.clone(),
            supervision: Arc::new(supervision),
            disk,
            exceeded: Mutex::default(),
        }
    }

    /// Fails if a new run would only repeat the last one.
    pub fn begin_run(&self) -> Result<()> {
        self.exceeded.lock().clone().map_or(Ok(()), Err)?;
        self.disk.begin_run(self.disk.has_refused_spill() && self.shrink_steps())
    }

    /// Records the error that ended a run. Returns it, and says if no retry will follow. It keeps
    /// its `exceeded_budget` only if the next run gets further.
    pub fn end_run(&self, e: &Error) -> Error {
        let text = e.message();
        if self.supervision.prepare_retry(e) {
            return e.reworded(text.to_owned());
        }
        // The text may end with a statement to copy.
        let text = format!("stopped until a replacement or RESUME {}: {text}", self.name);
        self.exceeded.lock().insert(Error::new(e.code, text)).clone()
    }

    /// Returns false if they are the smallest already.
    fn shrink_steps(&self) -> bool {
        !self.supervision.has_minimal_steps.swap(true, Relaxed)
    }
}

/// Whether its statement lacks the option `memory`. The catalog has only the resulting size.
fn has_default_budget(object: &Object) -> bool {
    parse_stored(&object.statement).is_ok_and(|parsed| {
        let options = match &parsed.statement {
            Statement::NamedInsert(query, _) => &query.with,
            Statement::CreatePipeline(pipeline) => &pipeline.with,
            other => other.relation_options(),
        };
        options.iter().all(|(name, _)| name != "memory")
    })
}
