//! Sends this node's heartbeats to the catalog's leader, and keeps a [`JobThread`] for each object
//! that the responses assign to it. Running queries continue while there is no leader.
//!
//! All queries of a node share one extra thread for each core after the first. `PAUSE` and `DROP`
//! interrupt a batch after one second. On Linux the queries' threads have a lower priority than the
//! broker's.
//!
//! One step may compute for the node's `transaction.max.timeout.ms`, but at least 15 minutes. A
//! query that exceeds this time or a budget restarts with one record at a time. If that fails too,
//! it stays `failed` and does no work until it is replaced, resumed or moved, or its node restarts.
//!
//! A heartbeat has the states of the node's queries that have changed, or all after a failure. Its
//! response has the catalog's changes, or the whole catalog if the leader is new or the node has
//! missed too many. So a sink on a node that cannot reach the leader learns of PAUSE or DROP only
//! later.

use super::job::JobThread;
use super::node::{Node, spawn};
use super::purposes::PurposeReconciler;
use super::view::Views;
use crate::catalog::{Catalog, DesiredState, Object, ObjectId};
use crate::protocol::{QueryState, Report, Status, Version, try_again};
use crate::supervisor::Assignment;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Metric;
use wellhead_streams::run::HeldResults;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);
const HEARTBEAT_RETRY: Duration = Duration::from_millis(50);
/// The interval while the catalog has no queries, or a single node only dormant ones.
const IDLE_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// All instances must succeed in the same attempt, so it outlasts their wait for final windows.
const INSTANCES_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(9);

pub struct Runner {
    node: Arc<Node>,
    views: Arc<Views>,
    jobs: Mutex<BTreeMap<ObjectId, JobThread>>,
    /// As of the last heartbeat that the leader has answered.
    reported_losses: Mutex<BTreeMap<ObjectId, Losses>>,
    thread: Mutex<Option<JoinHandle<()>>>,
    is_stopping: AtomicBool,
}

/// Why reads of a query's result get a warning.
#[derive(Clone, Copy, Default, PartialEq)]
struct Losses {
    has_dropped: bool,
    has_missed_lookups: bool,
}

impl Losses {
    fn of(status: &Status) -> Losses {
        Losses {
            has_dropped: status.is_incomplete(),
            has_missed_lookups: status.has_missed_lookups,
        }
    }
}

impl Runner {
    pub fn new(node: Arc<Node>, views: Arc<Views>) -> Runner {
        let (jobs, reported_losses, thread, is_stopping) = Default::default();
        Runner { node, views, jobs, reported_losses, thread, is_stopping }
    }

    /// Sends a heartbeat soon. The first call starts the thread.
    pub fn wake(self: &Arc<Self>) {
        let mut thread = self.thread.lock();
        if thread.is_none() && !self.is_stopping.load(Ordering::SeqCst) {
            let runner = self.clone();
            let spawned = spawn("wellhead-runner", move || runner.run());
            *thread = spawned.inspect_err(|e| tracing::error!("stored queries: {e}")).ok();
        }
        self.node.heartbeat.set();
    }

    /// Waits until the queries have committed and stopped.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        self.node.heartbeat.set();
        let thread = self.thread.lock().take();
        let _ = thread.map(JoinHandle::join);
        let jobs = std::mem::take(&mut *self.jobs.lock());
        jobs.values().for_each(JobThread::revoke);
        jobs.into_values().for_each(JobThread::join);
    }

    pub fn catch_up(&self, id: ObjectId) -> Result<()> {
        let is_single = self.node.cached_catalog().siblings(id).is_none();
        let timeout = if is_single { CATCH_UP_TIMEOUT } else { INSTANCES_CATCH_UP_TIMEOUT };
        self.await_query(id, HeldResults::Await, timeout)?;

        // The reader takes its warnings from the leader next.
        let losses = self.jobs.lock().get(&id).map(|job| Losses::of(&job.current_status()));
        let is_unreported = |losses| self.reported_losses.lock().get(&id) != Some(&losses);
        if losses.filter(|losses| *losses != Losses::default()).is_some_and(is_unreported) {
            self.node.heartbeat.set();
            return Err(try_again("its status is not reported yet"));
        }
        Ok(())
    }

    pub fn await_input(&self, id: ObjectId, timeout: Duration) -> Result<()> {
        self.await_query(id, HeldResults::Ignore, timeout.min(CATCH_UP_TIMEOUT))
    }

    fn await_query(&self, id: ObjectId, held: HeldResults, timeout: Duration) -> Result<()> {
        let job = self.jobs.lock().get(&id).map(|job| (job.status(), job.app()));
        let (status, app) = job.unwrap_or_default();
        match (app, status.error) {
            (Some(app), _) => {
                app.catch_up_with(held, timeout, &mut || false).map_err(|e| try_again(e.message()))
            }
            // One failure is normal during a failover.
            (None, Some(why)) if status.restarts > 1 => Err(Error::new(Code::STATE, why)),
            (None, _) => Err(try_again("it is not running yet")),
        }
    }

    pub fn metrics(&self) -> Vec<Metric> {
        let (catalog, statuses) = (self.node.cached_catalog(), self.statuses());
        let optional = |name, help, counter, value: &dyn Fn(&Status) -> Option<f64>| {
            let samples = catalog.jobs().filter_map(|(query, _)| {
                Some((vec![("query", query.name.clone())], value(statuses.get(&query.id)?)?))
            });
            Metric { name, help, counter, samples: samples.collect() }
        };
        let metric = |name, help, counter, value: fn(&Status) -> f64| {
            optional(name, help, counter, &|status| Some(value(status)))
        };

        // The catalog's leader reports for the queries that have no node.
        let is_leader = self.node.leader() == Ok(self.node.host.node_id());
        let unplaced = Status::default();
        let alarm = |name, help, is_raised: fn(&Object, &Status) -> bool| {
            let samples = catalog.jobs().filter_map(|(query, _)| {
                let is_unplaced = is_leader && catalog.node_of(query.id).is_none();
                let status = statuses.get(&query.id).or(is_unplaced.then_some(&unplaced))?;
                Some((vec![("query", query.name.clone())], f64::from(is_raised(query, status))))
            });
            Metric { name, help, counter: false, samples: samples.collect() }
        };

        vec![
            alarm("query_failed", "1 while a stored query or sink has failed", has_failed),
            alarm(
                "query_stalled",
                "1 while a stored query or sink starts, waits or is behind its input",
                is_stalled,
            ),
            optional("sink_written_records", "Records that a sink has committed", true, &|s| {
                s.written.map(|records| records as f64)
            }),
            optional("sink_lag", "Offsets that a sink has yet to commit", false, &|status| {
                status.lag.map(|offsets| offsets as f64)
            }),
            metric("query_running", "1 if a stored query of this node runs", false, |status| {
                f64::from(status.state == QueryState::Running)
            }),
            metric("query_restarts", "Restarts of a stored query after errors", true, |status| {
                f64::from(status.restarts)
            }),
            metric("query_dropped_records", "Records that a stored query left out", true, |s| {
                s.dropped as f64
            }),
            Metric {
                name: "query_borrowed_memory_bytes",
                help: "Memory that stored queries have borrowed beyond their budgets",
                counter: false,
                samples: vec![(Vec::new(), self.node.resources.memory_pool.lent_bytes() as f64)],
            },
        ]
    }

    fn statuses(&self) -> BTreeMap<ObjectId, Status> {
        self.jobs.lock().iter().map(|(id, job)| (*id, job.current_status())).collect()
    }

    fn run(&self) {
        let (node, mut swept) = (&self.node, (Version::default(), 0));
        let mut purposes = PurposeReconciler::default();
        let mut number = 0;
        let mut accepted = None;
        // The node's capacity depends on its queries, so a report without them would evict some.
        while !self.is_stopping.load(Ordering::SeqCst) && node.sync(None).is_err() {
            node.heartbeat.wait(HEARTBEAT_RETRY);
        }
        while !self.is_stopping.load(Ordering::SeqCst) {
            let awake = self.jobs.lock().values().filter(|job| !job.poll_dormant(node)).count();
            let capacity_bytes = node.capacity_bytes();
            number += 1;
            let report =
                Report { capacity_bytes, statuses: self.statuses(), number, is_delta: false };
            let losses = report.statuses.iter().map(|(id, s)| (*id, Losses::of(s))).collect();
            let sent_ms = node.now_ms();
            let sent = node.send_heartbeat(report.after(accepted.take().as_ref()));
            let Ok(synced) = sent.inspect_err(|e| tracing::debug!("{e}")) else {
                node.heartbeat.wait(HEARTBEAT_RETRY);
                continue;
            };
            accepted = Some(report);
            *self.reported_losses.lock() = losses;
            if node.capacity_bytes() > capacity_bytes.saturating_add(node.query_memory_bytes / 2) {
                node.heartbeat.set();
            }
            node.update_memory_pool(&synced.catalog);
            self.assign(&synced.catalog, sent_ms);
            self.views.evict(&synced.catalog, sent_ms);
            purposes.poll(node, &synced.catalog);
            let current = (synced.version, self.jobs.lock().len());
            if std::mem::replace(&mut swept, current) != current {
                self.delete_unused_directories(&synced.catalog);
                node.resources.forget_dropped(&synced.catalog);
            }
            let is_idle = !synced.catalog.all().any(|object| object.needs_node())
                || awake == 0 && node.is_alone();
            node.heartbeat.wait(if is_idle { IDLE_HEARTBEAT_INTERVAL } else { HEARTBEAT_INTERVAL });
        }
    }

    fn assign(&self, catalog: &Catalog, confirmed_ms: i64) {
        let mut jobs = self.jobs.lock();
        let assigned = Assignment::all(catalog, self.node.host.node_id(), confirmed_ms);
        let assigned: BTreeMap<_, _> = assigned.into_iter().map(|a| (a.object.id, a)).collect();
        // A revoked job stays until its thread has ended, so that no two threads share its files.
        jobs.retain(|_, job| !job.is_finished());
        jobs.iter().filter(|(id, _)| !assigned.contains_key(id)).for_each(|(_, job)| job.revoke());
        for (id, assignment) in assigned {
            match jobs.entry(id) {
                Entry::Occupied(job) => job.get().confirm(assignment),
                Entry::Vacant(slot) => match JobThread::spawn(self.node.clone(), assignment) {
                    Ok(job) => drop(slot.insert(job)),
                    Err(e) => tracing::error!("cannot run {}: {e}", id.application()),
                },
            }
        }
    }

    /// A query that has moved keeps its snapshots here, in case it returns.
    fn delete_unused_directories(&self, catalog: &Catalog) {
        for entry in std::fs::read_dir(self.node.host.directory()).into_iter().flatten().flatten() {
            let id = entry.file_name().to_str().and_then(ObjectId::parse);
            if id.is_some_and(|id| catalog.get(id).is_none() && !self.jobs.lock().contains_key(&id))
                && let Err(e) = std::fs::remove_dir_all(entry.path())
            {
                tracing::warn!("cannot delete {}: {e}", entry.path().display());
            }
        }
    }
}

fn has_failed(query: &Object, status: &Status) -> bool {
    query.desired == DesiredState::Parked || status.state == QueryState::Failed
}

fn is_stalled(query: &Object, status: &Status) -> bool {
    query.desired == DesiredState::Running
        && !has_failed(query, status)
        && (status.state != QueryState::Running || status.is_behind)
}
