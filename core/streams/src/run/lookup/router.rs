//! Scatter-gather of one query, on the caller's thread.
//!
//! Invariant: a result covers every partition exactly once, unless the rows of a single key were
//! found. Otherwise the query is retried until it times out, so no row is silently absent. All
//! owners are asked, because a source topic may have been written with any partitioner.
//!
//! An owner that is silent for 1.5 s counts as down, and a local standby answers for it. After 3 s
//! the caller restores a standby, which it drops after 5 minutes without a query. A standby has
//! what was committed at least 200 ms before the query. A process without partitions uses only
//! standbys, unless `num.standby.replicas` is set.

use super::peers::Peers;
use super::protocol::{REQUEST_BYTES_MAX, Request, Response, topology_id};
use super::{Ownership, PartialRows, Scope};
use crate::chunk::Chunk;
use crate::run::client_config::ClientConfig;
use crate::run::handle::WorkerHandle;
use crate::run::settings::{QueryListener, QueryScope, Settings};
use crate::run::{Config, WorkerRequest};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_plan::{Checked, Kind};

/// How long a partition may lack a reachable owner before this process copies its state. It covers
/// discovery and a rebalance.
const OWNER_WAIT: Duration = Duration::from_secs(3);
const RETRY_BACKOFF_MIN: Duration = Duration::from_millis(1);
const RETRY_BACKOFF_MAX: Duration = Duration::from_millis(20);

pub struct Router {
    plan: Arc<Checked>,
    worker: WorkerHandle,
    pub peers: Option<Arc<Peers>>,
    /// Only with standbys does a member that owns every partition serve an idle member.
    routes_while_idle: bool,
    /// Since when no owner has answered for a partition.
    unserved: Mutex<BTreeMap<i32, Instant>>,
    warning: Once,
    scope: QueryScope,
    pub catch_ups: AtomicU64,
    pub remote_queries: AtomicU64,
    pub standby_queries: AtomicU64,
}

#[derive(Clone, Copy)]
struct Query<'a> {
    node: usize,
    keys: &'a Keys,
    started: Instant,
    timeout: Duration,
}

impl Query<'_> {
    fn remaining(&self) -> Duration {
        self.timeout.saturating_sub(self.started.elapsed())
    }
}

/// The result so far.
struct Gathered {
    /// The first is the local one.
    parts: Vec<Chunk>,
    missing: BTreeSet<i32>,
    /// The missing partitions whose owner is known but down.
    down: BTreeSet<i32>,
    /// All selected rows are in one partition.
    single_key: bool,
}

impl Gathered {
    fn is_complete(&self) -> bool {
        self.missing.is_empty() || self.single_key && self.parts.iter().any(|p| !p.is_empty())
    }
}

impl Router {
    pub fn new(
        plan: Arc<Checked>,
        config: &Config,
        settings: &Settings,
        clients: &ClientConfig,
        worker: WorkerHandle,
    ) -> Router {
        let listener = settings.query_listener.clone();
        let routes =
            listener != QueryListener::None && plan.nodes.iter().any(|n| n.shape == Kind::Table);
        let peers = routes.then(|| {
            Arc::new(Peers::new(
                topology_id(&plan),
                config,
                clients.clone(),
                listener,
                worker.clone(),
            ))
        });
        Router {
            plan,
            worker,
            peers,
            routes_while_idle: settings.standby_replicas > 0,
            unserved: Mutex::default(),
            warning: Once::new(),
            scope: settings.query_scope,
            catch_ups: AtomicU64::new(0),
            remote_queries: AtomicU64::new(0),
            standby_queries: AtomicU64::new(0),
        }
    }

    pub fn find(&self, node: usize, keys: &Keys, timeout: Duration) -> Result<Chunk> {
        let query = Query { node, keys, started: Instant::now(), timeout };
        loop {
            let missing = match self.attempt(query)? {
                Ok(rows) => return Ok(rows),
                Err(missing) => missing,
            };
            let backoff = (query.started.elapsed() / 4).clamp(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
            if query.remaining() <= 2 * backoff {
                let text = format!(
                    "the query timed out: the partitions {missing:?} of the table are being \
                     assigned or restored. Try again, or use a longer timeout"
                );
                return Err(Error::new(Code::TIMED_OUT, text));
            }
            std::thread::sleep(backoff);
        }
    }

    /// Returns the rows, or the partitions that are unavailable.
    fn attempt(&self, query: Query<'_>) -> Result<Result<Chunk, BTreeSet<i32>>> {
        let PartialRows { rows, missing, replicated, ownership } =
            self.ask_worker(query, Scope::Local)?;
        let [from, to] = [&query.keys.from, &query.keys.to].map(|key| key.as_ref()?.first());
        let is_scan = from.is_none() || from != to;
        if missing.is_empty() {
            return Ok(Ok(rows));
        }
        if is_scan && ownership != Ownership::Idle && self.scope == QueryScope::Local {
            return Ok(Ok(rows));
        }
        if ownership == Ownership::Joining {
            return Ok(Err(missing));
        }

        let range = query.keys.bind(&rows.schema)?;
        let located = self.plan.nodes[self.plan.of_plan[query.node]].located;
        let single_key = located.is_some_and(|n| n == 0 || range.prefix(n).is_some());
        let mut found = Gathered { parts: vec![rows], missing, down: BTreeSet::new(), single_key };
        let routes = ownership == Ownership::Tasks || self.routes_while_idle && !is_scan;
        if let Some(peers) = self.peers.as_ref().filter(|_| routes && !found.is_complete()) {
            self.ask_owners(peers, query, &mut found)?;
            if found.is_complete() {
                self.remote_queries.fetch_add(1, Relaxed);
            } else if query.remaining().is_zero() || self.waits_for_owner(&found, &replicated) {
                return Ok(Err(found.missing));
            }
        }

        if !found.is_complete() {
            let waited_ms = query.started.elapsed().as_millis() as i64;
            let standby =
                self.ask_worker(query, Scope::Standby { partitions: found.missing, waited_ms })?;
            if !standby.missing.is_empty() {
                return Ok(Err(standby.missing));
            }
            self.standby_queries.fetch_add(1, Relaxed);
            found.parts.push(standby.rows);
        }

        let all = Chunk::concat(&found.parts)?.unwrap_or_else(|| found.parts.swap_remove(0));
        range.cut(&all).map(Ok)
    }

    fn ask_worker(&self, query: Query<'_>, scope: Scope) -> Result<PartialRows> {
        let request = |to| WorkerRequest::Find(query.node, query.keys.clone(), scope, to);
        self.worker.request(request, query.remaining())?
    }

    /// Asks all owners in parallel. It stops waiting for a busy one once the result is complete.
    fn ask_owners(&self, peers: &Arc<Peers>, query: Query<'_>, found: &mut Gathered) -> Result<()> {
        let (owners, catch_ups) = (peers.owners_of(&found.missing), self.catch_ups.load(Relaxed));
        let (to, responses) = crossbeam_channel::unbounded();
        for (peer, partitions) in owners.iter().filter(|(peer, _)| !peer.is_down()) {
            let request = Request {
                topology: peers.topology,
                node: query.node,
                keys: query.keys.clone(),
                partitions: partitions.clone(),
                catch_up: peer.catch_ups.load(Relaxed) < catch_ups,
            };
            let request = serde_json::to_vec(&request).expect("a request is plain data");
            if request.len() > REQUEST_BYTES_MAX {
                return Err(Error::invalid_arg("the keys of a query must not exceed 1 MiB"));
            }
            peer.ask(request, query.remaining(), to.clone())?;
        }
        drop(to);
        for (peer, response) in responses {
            match Response::decode(&response, &found.parts[0].schema) {
                Ok(Response::Rows(partitions, rows)) => {
                    peer.catch_ups.fetch_max(catch_ups, Relaxed);
                    self.unserved.lock().retain(|p, _| !partitions.contains(p));
                    found.missing.retain(|p| !partitions.contains(p));
                    found.parts.push(rows);
                }
                Ok(Response::Failed(e)) => return Err(e),
                Ok(Response::Pending) if found.is_complete() => break,
                Ok(Response::Pending | Response::Unavailable) => {}
                Err(e) => peer.mark_down(&io::Error::other(e)),
            }
        }
        found.down.extend(owners.iter().filter(|(peer, _)| peer.is_down()).flat_map(|(_, p)| p));
        Ok(())
    }

    /// Whether it is too early to answer from standbys.
    fn waits_for_owner(&self, found: &Gathered, replicated: &BTreeSet<i32>) -> bool {
        let (mut unserved, mut waits) = (self.unserved.lock(), false);
        for p in &found.missing - &(&found.down & replicated) {
            waits |= unserved.entry(p).or_insert_with(Instant::now).elapsed() < OWNER_WAIT;
        }
        if !waits && !found.missing.is_subset(replicated) {
            self.warning.call_once(|| {
                tracing::warn!(
                    "no process answers queries for the partitions {:?}, so this one copies their \
                     committed state. If their owner is running, check its query.listener",
                    found.missing
                );
            });
        }
        waits
    }
}
