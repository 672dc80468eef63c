//! One run of a query or sink, as an ordinary client with its owner's ACLs and quotas; and fencing
//! and cleaning up after the last run.
//!
//! No successor fences a retired sibling that was frozen while it started. So an instance waits for
//! a new heartbeat before it deploys its plan, and again after it has initialized a producer. A
//! later retirement fences that producer, and an earlier one shows in the response. A fenced
//! sibling may still join the group again, and a new coordinator may load it from the stored group.
//! So the first instance looks for such members after each rebalance or metadata change, and while
//! it starts.
//!
//! A rebalance waits for each member's commit, so a rejected commit means that the instance was
//! replaced.

use super::node::{Node, REQUEST_TIMEOUT, SCHEMAS_TOPIC, check_free_space, check_outcomes};
use super::overcommit::Registration;
use super::resources::QueryResources;
use super::volume::Volume;
use super::{adoption, dead_letters};
use crate::catalog::{DesiredState, Object, Work, sql_catalog, to_stored, uses_registry};
use crate::protocol::QueryState;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{CLUSTER, ClientAccess, Identity, Kind, Operation};
use wellhead_client::Admin;
use wellhead_formats::topic_schema;
use wellhead_sinks::{self as sinks, RunningSink};
use wellhead_streams::run::{App, Config, Confirmation, State};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_plan::{NodeOp, Plan};

/// A query's thread answers a probe between two batches, which shows that it makes progress.
const PROBE_INTERVAL_MS: i64 = 1_000;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const UNRESPONSIVE_MS: i64 = 10_000;
/// How long a query that is stopped may take to finish its batch.
const BATCH_GRACE: Duration = Duration::from_secs(1);
/// The client's maximum. The catalog decides when another instance takes over, not the group.
const POLL_INTERVAL_MAX_MS: i64 = 86_400_000;

pub struct Instance {
    process: Process,
    dropped: u64,
    warning: Option<String>,
    /// When the query last answered a probe, or wrote within a long step.
    probed_ms: Option<i64>,
    resources: Arc<QueryResources>,
    /// None for a sink.
    registration: Option<Registration>,
    /// Siblings and edits may start once it runs, so it must first finish what it does alone.
    must_settle: bool,
    _access: ClientAccess,
}

enum Process {
    Query(Arc<App>),
    Sink(RunningSink),
}

pub struct Observation {
    pub state: QueryState,
    /// Whether it has just been seen past its start.
    pub has_started: bool,
    pub newly_dropped: u64,
    pub warning: Option<String>,
}

impl Instance {
    pub fn start(
        node: &Arc<Node>,
        object: &Object,
        instance: u16,
        confirmation: Option<Confirmation>,
    ) -> Result<Instance> {
        let (owner, job) = (&object.owner, object.job.as_ref().expect("only a job is started"));
        check_may_run(node, object)?;
        let resources = node.resources.of(&node.host, object);
        resources.begin_run()?;
        let access = node.host.client_access(owner, &object.id.application())?;

        let registration = (!object.is_sink()).then(|| {
            let supervision = resources.supervision.clone();
            node.resources.running.register(object.id, job.memory_bytes, supervision)
        });
        let process = match &job.work {
            Work::Query { plan } => {
                let mut config =
                    config(node, object, instance, access.properties(), job.memory_bytes)?;
                let mut plan = load_plan(node, owner, plan)?;
                config.client.extend(dead_letters::properties(node, object, &mut plan)?);

                let shared = &resources.supervision;
                shared.counts_shared_letters.store(instance == 0, Relaxed);
                shared.has_settled.store(false, Relaxed);
                shared.is_behind.store(true, Relaxed);
                *shared.confirmation.lock() = confirmation;

                let supervision = Some(resources.supervision.clone());
                let writers = Some(super::writers::for_reader(node.clone(), owner.clone()));
                let app =
                    App::start_among(&plan, Functions::default(), config, writers, supervision)?;
                Process::Query(Arc::new(app))
            }
            Work::Sink { .. } => {
                Process::Sink(super::sink::start(node, object, access.properties())?)
            }
        };

        Ok(Instance {
            process,
            dropped: 0,
            warning: None,
            probed_ms: None,
            resources,
            registration,
            must_settle: !object.instances().was_always_one(),
            _access: access,
        })
    }

    pub fn app(&self) -> Option<Arc<App>> {
        if let Process::Query(app) = &self.process { Some(app.clone()) } else { None }
    }

    pub fn sink_status(&self) -> Option<sinks::Status> {
        if let Process::Sink(sink) = &self.process { Some(sink.status()) } else { None }
    }

    pub fn is_behind(&self) -> bool {
        matches!(self.process, Process::Query(_))
            && self.resources.supervision.is_behind.load(Relaxed)
    }

    pub fn rebalances(&self) -> usize {
        self.resources.supervision.rebalances.load(Relaxed)
    }

    /// The time without probes does not count as time without progress.
    pub fn suspend_probes(&mut self) {
        self.probed_ms = None;
    }

    /// Returns the error of an instance that has failed.
    pub fn observe(&mut self, now_ms: i64) -> Result<Observation> {
        let (before, mut has_started) = (self.dropped, false);
        let mut awaited = None;
        let is_settling = self.must_settle && !self.resources.supervision.has_settled.load(Relaxed);

        let state = match &self.process {
            Process::Query(app) => match app.state() {
                State::Starting => QueryState::Starting,
                State::Restoring => QueryState::Restoring,
                State::Running if is_settling => QueryState::Restoring,
                State::Stopped => return Err(Error::new(Code::STATE, "it stopped by itself")),
                State::Failed(e) => return Err(self.resources.end_run(&e)),
                State::Running => {
                    let is_first = self.probed_ms.is_none();
                    let probed_ms = self.probed_ms.get_or_insert(now_ms);
                    if (is_first || now_ms - *probed_ms >= PROBE_INTERVAL_MS)
                        && let Ok(report) = app.dropped_records(PROBE_TIMEOUT)
                    {
                        self.warning = report.lost().next().map(ToString::to_string);
                        (*probed_ms, has_started) = (now_ms, true);
                    }
                    if self.resources.supervision.has_written.swap(false, Relaxed) {
                        *probed_ms = (now_ms - PROBE_INTERVAL_MS).max(*probed_ms);
                    }
                    if now_ms - *probed_ms < UNRESPONSIVE_MS {
                        awaited = app.awaited_writer();
                        if awaited.is_some() { QueryState::Waiting } else { QueryState::Running }
                    } else {
                        let seconds = (now_ms - *probed_ms) / 1000;
                        let cause = match &self.registration {
                            Some(run) if run.is_waiting() => {
                                ", because the node's queries exceed its memory"
                            }
                            _ => "",
                        };
                        self.warning =
                            Some(format!("it has made no progress for {seconds} s{cause}"));
                        QueryState::Waiting
                    }
                }
            },
            Process::Sink(sink) => {
                let status = sink.status();
                (self.dropped, self.warning) = (status.dropped, status.warning);
                has_started = !matches!(status.state, sinks::State::Starting);
                match status.state {
                    sinks::State::Starting => QueryState::Starting,
                    sinks::State::Running => QueryState::Running,
                    sinks::State::Failed(e) => return Err(e),
                    sinks::State::Waiting(e) => {
                        self.warning = Some(e.message().to_owned());
                        QueryState::Waiting
                    }
                }
            }
        };

        let newly_dropped = self.dropped.saturating_sub(before);
        Ok(Observation {
            state,
            has_started,
            newly_dropped,
            warning: awaited.or(self.warning.clone()),
        })
    }

    pub fn stop(self) {
        self.registration.iter().for_each(Registration::begin_stop);
        match self.process {
            // If the final commit fails, the next instance resumes from the previous one.
            Process::Query(app) => {
                if app.stop(BATCH_GRACE).is_err() {
                    app.abandon();
                    drop(app.stop(REQUEST_TIMEOUT));
                }
            }
            Process::Sink(sink) => sink.stop(),
        }
    }
}

/// Every request is authorized too, but an idle query sends few, and to its clients a topic without
/// Describe just seems to be missing.
pub fn check_may_run(node: &Node, object: &Object) -> Result<()> {
    check_rights(node, object)?;
    let has_state = object.job.is_some() && !object.is_sink();
    if has_state { check_free_space(&node.host.directory()) } else { Ok(()) }
}

/// Fails if the owner lacks an ACL that its query or sink needs.
pub fn check_rights(node: &Node, object: &Object) -> Result<()> {
    let Object { owner, job: Some(job), .. } = object else { return Ok(()) };
    node.host.check_owner(owner)?;
    // One ACL revokes all queries of a principal whose certificate or token the nodes never see.
    node.host.authorize(owner, Operation::Create, Kind::Cluster, CLUSTER).map_err(|e| {
        e.reworded(format!("{}: grant it, or choose a user with ALTER ... OWNER TO", e.message()))
    })?;
    for (operation, topics) in [(Operation::Read, &job.reads), (Operation::Write, &job.writes)] {
        topics.iter().try_for_each(|t| node.host.authorize(owner, operation, Kind::Topic, t))?;
    }
    adoption::check_rights(node, object)
}

/// A consumer just waits for a deleted topic, so the query would seem to be healthy.
pub fn check_sources_exist(node: &Node, object: &Object) -> Result<()> {
    let mut topics = object.job.iter().flat_map(|job| &job.reads);
    if topics.clone().all(|topic| node.host.has_topic(topic)) {
        return Ok(());
    }
    let client = node.admin(&Identity::node())?;
    match topics.find(|topic| matches!(client.topic(topic), Ok(None))) {
        Some(topic) => Err(Error::new(
            Code::UNKNOWN_TOPIC_OR_PART,
            format!("the source topic {topic} was deleted"),
        )),
        None => Ok(()),
    }
}

/// Reads a stored plan, and checks that its owner may use the schema registry as the plan does.
pub fn load_plan(node: &Node, owner: &Identity, stored: &str) -> Result<Plan> {
    let plan: Plan = node.resolve(owner, stored)?;
    let registry = node.registry_for(owner).ok();
    let mut sinks = plan.nodes.iter().filter(|n| matches!(n.op, NodeOp::Sink(_)));
    if sinks.any(|sink| uses_registry(&to_stored(&sink.op, registry.as_deref()))) {
        node.host.authorize(owner, Operation::Write, Kind::Topic, SCHEMAS_TOPIC)?;
    }
    Ok(plan)
}

fn config(
    node: &Node,
    object: &Object,
    instance: u16,
    client: Vec<(String, String)>,
    memory_bytes: u64,
) -> Result<Config> {
    let id = object.instance_id(instance);
    // Heartbeats and empty fetches serve to detect the failure of another node. A rebalance waits
    // for both.
    let (heartbeat_ms, fetch_wait_ms) = match (object.instances().wanted, node.is_alone()) {
        (1, true) => ("15000", "50000"),
        (1, false) => ("3000", "5000"),
        _ => ("500", "500"),
    };

    // A successor aborts the transaction, so a short timeout would only limit the size of a step.
    let timeout_ms = node.host.property("transaction.max.timeout.ms").parse().unwrap_or(0);
    let timeout_ms = timeout_ms.clamp(1_000, POLL_INTERVAL_MAX_MS);
    let half_volume = Volume::of(&node.host.directory()).map_or(0, |v| v.total_bytes / 2);
    let disk_bytes = object.job.as_ref().and_then(|job| job.disk_bytes).unwrap_or(half_volume);

    let own = [
        ("application.id", object.application()),
        ("group.instance.id", id.clone()),
        ("transactional.id", id),
        ("processing.guarantee", "exactly_once_v2".to_owned()),
        ("transaction.timeout.ms", timeout_ms.to_string()),
        ("max.poll.interval.ms", POLL_INTERVAL_MAX_MS.to_string()),
        ("state.disk.max.bytes", disk_bytes.to_string()),
        ("heartbeat.interval.ms", heartbeat_ms.to_owned()),
        // A failover moves coordinators and leaders too, and each step of a start may meet one.
        ("retry.backoff.ms", "20".to_owned()),
        ("retry.backoff.max.ms", "200".to_owned()),
        ("fetch.error.backoff.ms", "100".to_owned()),
        ("fetch.wait.max.ms", fetch_wait_ms.to_owned()),
        ("sink.exclusive", matches!(object.kind(), "table" | "pipeline").to_string()),
        ("state.version", object.edit.state_version()),
        ("state.rebuild", if object.edit.is_partial { "partial" } else { "auto" }.to_owned()),
        ("state.max.bytes", memory_bytes.max(1 << 20).to_string()),
    ];

    let own = own.map(|(name, value)| (name.to_owned(), value));
    let config = Config::from_pairs(client.into_iter().chain(own))?;
    let max_ahead_ms = object.job.as_ref().and_then(|job| job.max_ahead_ms);
    let timestamp_ahead_ms = max_ahead_ms.unwrap_or(config.timestamp_ahead_ms);
    Ok(Config { timestamp_ahead_ms, state_dir: Some(node.directory_of(object.id)), ..config })
}

/// Whether the object may have a group and a transactional id. A sink has neither. A query without
/// a job is a record that could not be read.
fn has_application(object: &Object) -> bool {
    !object.is_sink() && (object.job.is_some() || object.relation.is_none())
}

/// Fences all instances that the query has ever had.
pub fn fence(node: &Node, object: &Object) -> Result<()> {
    if !has_application(object) {
        return Ok(());
    }
    super::scale_out::fence(&node.admin(&Identity::node())?, &object.instance_ids())
}

/// Finishes a DROP. Every step can be repeated, so another node can take over after a crash. It has
/// the node's rights, because the statement was authorized and the owner may no longer exist.
pub fn clean_up(node: &Node, object: &Object) -> Result<()> {
    fence(node, object)?;
    let (client, group) = (node.admin(&Identity::node())?, object.application());
    super::refill::truncate(node, &client, object)?;
    let admin = &client.admin;
    if has_application(object) {
        let found = admin.describe_groups(&[&group], REQUEST_TIMEOUT)?.into_iter();
        for member in found.filter_map(|(_, group)| group.ok()).flat_map(|group| group.members) {
            let removed = admin.remove_members(&group, &[&member.member_id], REQUEST_TIMEOUT)?;
            check_outcomes(removed, Code::UNKNOWN_MEMBER_ID)?;
        }
        check_outcomes(admin.delete_groups(&[&group], REQUEST_TIMEOUT)?, Code::GROUP_ID_NOT_FOUND)?;
    }
    for topic in admin.metadata(None, REQUEST_TIMEOUT)?.topics {
        let id = topic.id.to_string();
        let is_deleted = object.pipeline.iter().any(|p| p.deleted_topic_ids.contains(&id))
            || object.desired == DesiredState::Dropped { delete_topic_id: Some(id) };
        if is_deleted && object.job.is_none() {
            // The deletion must not depend on it.
            let _ = store_declaration(admin, object, &topic.name);
        }
        if topic.name.starts_with(&object.topic_prefix()) || is_deleted {
            let deleted = admin.delete_topics(&[&topic.name], REQUEST_TIMEOUT)?;
            check_outcomes(deleted, Code::UNKNOWN_TOPIC_OR_PART)?;
        }
    }
    Ok(())
}

/// Gives a topic its declared schema, with which tiered storage can bring it back after its DROP.
fn store_declaration(admin: &Admin, object: &Object, topic: &str) -> Result<()> {
    let catalog = sql_catalog(object.relation.iter().map(|r| r.definition.as_str()), None);
    let schema = catalog.declared_schema(&object.name)?;
    schema.map_or(Ok(()), |schema| topic_schema::replace(admin, topic, &schema, REQUEST_TIMEOUT))
}
