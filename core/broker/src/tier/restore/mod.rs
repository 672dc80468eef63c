//! Restores topics and clusters from a bucket.
//!
//! The controller runs each restore as a job. It copies the archives, and then creates all topics
//! with one metadata command, so an interruption leaves only objects. The same restore continues
//! with those, or else the controller removes them later.
//!
//! | module | purpose |
//! |---|---|
//! | `backup` | uploads and reads metadata snapshots |
//! | `source` | finds clusters and archives |
//! | `select` | chooses the restore point, the topics and their records |
//! | `queries` | decides which stored queries continue, and which are rebuilt |
//! | `plan` | decides what is created |
//! | `notes` | describes what a restore cannot bring back |
//! | `verify` | checks a backup, and has its leaders repair it |
//! | `state` | adapts offsets, share groups and stored queries |
//! | `execute` | copies, commits, and abandons unfinished copies |
//! | `download` | fills the replicas of compacted topics |

mod backup;
mod download;
mod execute;
mod notes;
mod plan;
pub mod protocol;
mod queries;
mod select;
mod source;
mod state;
mod verify;

use super::fence::{CLAIM_WARNING, FenceAction, clear_read_only, takeover};
use super::settings::{CONNECTION, HOME, READ_ONLY, is_read_only};
use super::{MAY_HAVE_BUCKET, Tier};
use crate::cluster::commands;
use crate::inter_broker::links::{Lane, RpcKind};
use parking_lot::Mutex;
use protocol::{Options, Request, Status};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_bucket::connection;
use wellhead_net::task::Task;
use wellhead_state::image::{Decision, Record};

/// A job ends if its command has been silent for this long.
const JOB_LEASE: Duration = Duration::from_secs(60);
const LEASE_CHECK: Duration = Duration::from_millis(250);
/// How long a command waits to learn whether another copy has taken the bucket.
const FENCE_TIMEOUT: Duration = Duration::from_secs(2);
const JOBS_MAX: usize = 16;
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct State {
    jobs: Mutex<BTreeMap<u64, Arc<Job>>>,
    backup: Mutex<backup::Uploaded>,
    /// The next round reads the snapshot back.
    checks_snapshot: AtomicBool,
    /// When each unfinished archive was first seen without a job.
    orphans: Mutex<BTreeMap<TopicId, Instant>>,
}

/// An authorized request.
#[derive(Serialize, Deserialize)]
pub(crate) struct Call {
    pub principal: String,
    pub request: Request,
}

struct Job {
    principal: String,
    options: Options,
    polled_at: Mutex<Instant>,
    is_replaced: AtomicBool,
    copied_bytes: AtomicU64,
    may_create: Notify,
    /// The archives that it is writing.
    archives: Mutex<Vec<TopicId>>,
    status: Mutex<Status>,
    result: Mutex<Option<Result<()>>>,
}

impl Call {
    fn needs_controller(&self) -> bool {
        !matches!(self.request, Request::Health)
    }
}

impl Options {
    /// Such a job restores nothing, and reads only what the cluster itself has uploaded.
    pub(crate) fn verifies_own_backup(&self) -> bool {
        self.verify && self.connection.is_none() && self.cluster.is_none()
    }

    fn target(&self) -> Option<&str> {
        self.new_name.as_deref().or(self.topic.as_deref())
    }
}

impl Tier {
    /// Fails unless the source's `principals` include this one.
    pub fn check_restore_source(&self, options: &Options, principal: &str) -> Result<()> {
        let config = &self.local.config;
        let Some(name) = options.connection.as_deref().or(config.given(CONNECTION)) else {
            return Ok(());
        };
        let connections = connection::by_name(&config.connections)?;
        let listed = connections.get(name).and_then(|keys| keys.get("principals"));
        let mut listed = listed.iter().flat_map(|list| list.split(';'));
        if listed.any(|entry| ["*", "User:*", principal].contains(&entry.trim())) {
            return Ok(());
        }
        let reason = format!(
            "{principal} may not use connection {name}: the operator must add it to \
             {}{name}.principals",
            connection::PREFIX
        );
        Err(Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, reason))
    }

    /// The controller's encoded result, unless this node should handle the call itself.
    pub async fn forward_restore(&self, call: &Call) -> Result<Option<bytes::Bytes>> {
        let cluster = self.membership.cluster().filter(|_| call.needs_controller());
        let Some(cluster) = cluster.filter(|c| !c.is_controller()) else { return Ok(None) };
        self.local.metadata.image().check_no_kafka_broker("Tiered topics")?;
        let Some(controller) = cluster.controller().filter(|c| c.node != cluster.node_id) else {
            return Ok(None);
        };
        let (links, message) = (&cluster.links, to_json(call).into());
        let sent = links.send_internal(
            RpcKind::Restore,
            &controller,
            Lane::Forwarding,
            message,
            FORWARD_TIMEOUT,
        );
        sent.await.map(Some).map_err(|e| Error::new(Code::NOT_CONTROLLER, e.to_string()))
    }

    /// Handles a call that is not forwarded any further.
    pub async fn handle_restore(self: &Arc<Self>, call: Call) -> Result<Vec<u8>> {
        if call.needs_controller() && !self.is_controller() {
            return Err(Error::new(Code::NOT_CONTROLLER, "the cluster has no active controller"));
        }
        if matches!(call.request, Request::Health | Request::Claim { .. } | Request::Start(_)) {
            // The controller's round reports a failure.
            let _ = timeout(FENCE_TIMEOUT, self.update_fence(FenceAction::Check)).await;
        }
        Ok(match call.request {
            Request::Start(options) => to_json(&self.start_job(call.principal, *options)?),
            Request::Poll { job, needs_plan } => {
                to_json(&self.poll_job(&call.principal, job, needs_plan)?)
            }
            Request::Create { job } => {
                self.job(&call.principal, job)?.may_create.notify_one();
                Vec::new()
            }
            Request::Health => to_json(&self.health()),
            Request::Untiered => to_json(&self.describe_untiered().await?),
            Request::Claim { execute } => to_json(&self.claim(execute).await?),
        })
    }

    fn start_job(self: &Arc<Self>, principal: String, options: Options) -> Result<u64> {
        let (id, mut jobs) = (self.local.rng.lock().next_u64(), self.restore.jobs.lock());
        jobs.retain(|_, job| job.is_running() || job.polled_at.lock().elapsed() < JOB_LEASE);
        if jobs.values().filter(|job| job.is_running()).count() >= JOBS_MAX {
            let reason = format!("{JOBS_MAX} restores are running: wait until one has finished");
            return Err(Error::new(Code::POLICY_VIOLATION, reason));
        }
        for job in jobs.values().filter(|job| job.options.target() == options.target()) {
            job.is_replaced.fetch_or(options.execute && !job.options.verify, Relaxed);
        }
        let (is_replaced, copied_bytes, may_create, archives, status, result) = Default::default();
        let polled_at = Mutex::new(Instant::now());
        let job = Arc::new(Job {
            principal,
            options,
            polled_at,
            is_replaced,
            copied_bytes,
            may_create,
            archives,
            status,
            result,
        });
        jobs.insert(id, job.clone());
        if MAY_HAVE_BUCKET {
            Task::spawn_on(&self.local.runtime, self.clone().run_job(job));
        } else {
            *job.result.lock() = Some(self.check_restore_target());
        }
        Ok(id)
    }

    async fn run_job(self: Arc<Self>, job: Arc<Job>) {
        let result = tokio::select! {
            biased;
            result = self.plan_and_execute(&job) => result,
            reason = self.interruption(&job) => Err(interrupted(reason)),
        };
        let result = result.map_err(|error| match error.code {
            Code::NOT_CONTROLLER => interrupted("the controller has changed"),
            _ => error,
        });
        if let Err(error) = &result
            && job.options.execute
        {
            tracing::warn!("a restore has failed: {}", error.message());
        }
        job.archives.lock().clear();
        *job.result.lock() = Some(result);
    }

    async fn plan_and_execute(&self, job: &Job) -> Result<()> {
        if job.options.verify {
            return self.verify_backup(job).await;
        }
        self.check_restore_target()?;
        let source = match self.find_source(&job.options).await? {
            Ok(source) => source,
            Err(candidates) => {
                job.status.lock().candidates = candidates;
                return Ok(());
            }
        };
        let (restore, plan) = self.plan_restore(source, job).await?;
        job.status.lock().plan = Some(plan);
        if job.options.execute { self.execute_restore(restore, job).await } else { Ok(()) }
    }

    fn check_restore_target(&self) -> Result<()> {
        let image = self.local.metadata.image();
        image.check_no_kafka_broker("Tiered topics")?;
        let reason = if !self.has_connection {
            format!("a restored topic is tiered, so this node needs {CONNECTION}")
        } else if is_read_only(&self.local, &image) {
            format!(
                "{READ_ONLY} is true, and a restore writes. Only if the original will never run \
                 again, run `wellhead cluster claim` first. {CLAIM_WARNING}"
            )
        } else {
            return Ok(());
        };
        Err(Error::new(Code::INVALID_CONFIG, reason))
    }

    /// Waits until the job must end, and returns why.
    async fn interruption(&self, job: &Job) -> &'static str {
        loop {
            tokio::time::sleep(LEASE_CHECK).await;
            if self.local.stopping() || !self.is_controller() {
                return "the controller has stopped or changed";
            } else if job.is_replaced.load(Relaxed) {
                return "another command has started it again";
            } else if job.polled_at.lock().elapsed() >= JOB_LEASE {
                return "its command has not responded for a minute";
            }
        }
    }

    /// Also renews its lease.
    fn job(&self, principal: &str, id: u64) -> Result<Arc<Job>> {
        let job = self.restore.jobs.lock().get(&id).cloned();
        let job = job
            .filter(|job| job.principal == principal)
            .ok_or_else(|| interrupted("the controller has restarted or changed"))?;
        *job.polled_at.lock() = Instant::now();
        Ok(job)
    }

    fn poll_job(&self, principal: &str, id: u64, needs_plan: bool) -> Result<Status> {
        let job = self.job(principal, id)?;
        let (result, status) = (job.result.lock().clone(), job.status.lock());
        let plan = status.plan.as_ref().filter(|_| needs_plan).cloned();
        // The plan precedes an error.
        let is_finished = plan.is_none() && result.transpose()?.is_some();
        let (copied_bytes, candidates) =
            (job.copied_bytes.load(Relaxed), status.candidates.clone());
        Ok(Status { plan, copied_bytes, is_copied: status.is_copied, is_finished, candidates })
    }

    async fn claim(&self, execute: bool) -> Result<bool> {
        let local = self.local.clone();
        if local.config.bool(READ_ONLY) {
            let reason = format!(
                "the properties of node {} set {READ_ONLY}: remove it there, and restart the node",
                local.node_id()
            );
            return Err(Error::new(Code::INVALID_CONFIG, reason));
        }
        let claim = commands::run(&self.membership, move |image, _| {
            let (was_read_only, mut records) = (is_read_only(&local, image), Vec::new());
            if execute && was_read_only {
                records = clear_read_only(&local, image);
                records.push(takeover());
                // Otherwise a move that the controller has yet to record would undo the claim.
                let home = Some(local.embedded_name().to_owned());
                records.extend(image.is_standalone().then(|| Record::controller_state(HOME, home)));
            }
            Decision { records, response: was_read_only }
        });
        let terms = self.refresh_terms();
        let was_read_only = claim.await?;

        // Otherwise the first write after the command could precede the catch-up.
        if execute && was_read_only && self.has_connection {
            for (term, ..) in &terms {
                let end = term.partition.log.log_end_offset();
                if !self.membership.is_member()
                    || term.archive.manifest().is_some_and(|m| m.end > end)
                {
                    self.hold(&term.partition);
                }
            }
            self.wait_for_catch_ups().await;
        }
        Ok(was_read_only)
    }
}

impl Job {
    fn is_running(&self) -> bool {
        self.result.lock().is_none()
    }
}

fn interrupted(reason: &str) -> Error {
    let message = format!(
        "the restore was interrupted, because {reason}. It creates all of its topics or none: \
         unless they exist, run the command again, which continues the copy"
    );
    Error::new(Code::FAIL, message)
}

pub(super) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the messages are plain data")
}
