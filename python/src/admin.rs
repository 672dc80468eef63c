//! The native base of `wellhead.AdminClient`. Each call blocks up to its timeout and returns plain
//! tuples, lists and `KafkaError`s, from which the Python layer builds its result classes.

mod security;

use crate::errors::{self, KafkaError};
use crate::exit;
use crate::types::{self, TopicPartition};
use crate::wait::{self, ForkGuard};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyList;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver};
use wellhead::admin::{
    AlterOp, ConfigChange, ConfigEntry, ConfigResource, NewQueue, NewTopic, OffsetSpec,
    RedriveOptions, ResourceType,
};
use wellhead::{BrokerMetadata, Metadata, OFFSET_INVALID, TopicMetadata, TopicPartitionOffset};
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Error, Result};

/// The name of one item of a request, with its error or its value.
type ItemResult<T> = (String, Option<Py<KafkaError>>, Option<T>);
type NodeTuple = (i32, String, i32, Option<String>);
type ResourceTuple = (i8, String);
type ConfigEntryTuple =
    (String, Option<String>, i8, bool, bool, bool, Vec<(String, Option<String>, i8)>);
type MemberTuple = (String, Option<String>, String, String, Py<PyList>, Option<Py<PyList>>);
type GroupTuple = (String, String, String, String, Vec<MemberTuple>, NodeTuple, i32, &'static str);

fn error(py: Python<'_>, e: Option<&Error>) -> PyResult<Option<Py<KafkaError>>> {
    e.map(|e| errors::to_kafka_error(py, e)).transpose()
}

fn node(b: &BrokerMetadata) -> NodeTuple {
    (b.id, b.host.clone(), b.port, b.rack.clone())
}

fn topic_to_py(py: Python<'_>, t: &TopicMetadata) -> PyResult<Py<PyAny>> {
    let mut partitions = Vec::with_capacity(t.partitions.len());
    for p in &t.partitions {
        partitions.push((
            p.id,
            p.leader,
            p.leader_epoch,
            p.replicas.clone(),
            p.isr.clone(),
            error(py, p.error.as_ref())?,
        ));
    }
    let id: [u8; 16] = t.id.0;
    let (high, low) = (
        i64::from_be_bytes(id[..8].try_into().unwrap_or_default()),
        i64::from_be_bytes(id[8..].try_into().unwrap_or_default()),
    );
    Ok((&*t.name, (high, low), t.internal, error(py, t.error.as_ref())?, partitions)
        .into_pyobject(py)?
        .into_any()
        .unbind())
}

/// (cluster id, controller, brokers, topics, the broker that answered).
pub fn metadata_to_py(py: Python<'_>, m: &Metadata) -> PyResult<Py<PyAny>> {
    let brokers: Vec<NodeTuple> = m.brokers.iter().map(node).collect();
    let topics: Vec<Py<PyAny>> =
        m.topics.iter().map(|t| topic_to_py(py, t)).collect::<PyResult<_>>()?;
    Ok((m.cluster_id.clone(), m.controller_id, brokers, topics, node(&m.originating_broker))
        .into_pyobject(py)?
        .into_any()
        .unbind())
}

fn item_results<T, U>(
    py: Python<'_>,
    list: Vec<(String, Result<T>)>,
    value: impl Fn(T) -> PyResult<U>,
) -> PyResult<Vec<ItemResult<U>>> {
    list.into_iter()
        .map(|(name, r)| match r {
            Ok(v) => Ok((name, None, Some(value(v)?))),
            Err(e) => Ok((name, Some(errors::to_kafka_error(py, &e)?), None)),
        })
        .collect()
}

fn resource(r: &ResourceTuple) -> PyResult<ConfigResource> {
    let kind = match r.0 {
        2 => ResourceType::Topic,
        4 => ResourceType::Broker,
        8 => ResourceType::BrokerLogger,
        16 => ResourceType::ClientMetrics,
        32 => ResourceType::Group,
        other => {
            return Err(PyValueError::new_err(format!(
                "resources of type {other} have no configuration"
            )));
        }
    };
    Ok(ConfigResource { kind, name: r.1.clone() })
}

fn resource_results<T, U>(
    py: Python<'_>,
    list: Vec<(ConfigResource, Result<T>)>,
    value: impl Fn(T) -> U,
) -> PyResult<Vec<(ResourceTuple, Option<Py<KafkaError>>, Option<U>)>> {
    list.into_iter()
        .map(|(r, outcome)| {
            let r = (r.kind as i8, r.name);
            match outcome {
                Ok(v) => Ok((r, None, Some(value(v)))),
                Err(e) => Ok((r, Some(errors::to_kafka_error(py, &e)?), None)),
            }
        })
        .collect()
}

fn entry(e: ConfigEntry) -> ConfigEntryTuple {
    let synonyms = e.synonyms.into_iter().map(|s| (s.name, s.value, s.source)).collect();
    (e.name, e.value, e.source, e.read_only, e.is_default, e.sensitive, synonyms)
}

#[pyclass(name = "_Admin", module = "wellhead._wellhead", frozen)]
pub struct Admin {
    pub engine: ForkGuard<wellhead::Admin>,
    /// Errors for `error_cb` that belong to no call; `None` without a callback. Errors are dropped
    /// while the channel is full.
    background_errors: Option<Mutex<Receiver<Error>>>,
    closed: AtomicBool,
}

/// The most errors that may wait for `error_cb`.
const BACKGROUND_ERRORS_MAX: usize = 100;

impl Admin {
    pub fn from_engine(py: Python<'_>, engine: Result<wellhead::Admin>) -> PyResult<Py<Self>> {
        let engine = ForkGuard::new(engine.map_err(|e| errors::raise(&e))?);
        Py::new(py, Self { engine, background_errors: None, closed: AtomicBool::new(false) })
    }
    /// Runs `work` on the admin client, checking for signals while it waits.
    fn run<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&wellhead::Admin) -> Result<T> + Send + 'static,
    ) -> PyResult<T> {
        self.engine.check("AdminClient")?;
        let engine = self.engine.get().clone();
        wait::run_result(py, "", move || work(&engine))
    }
}

fn strs(v: &[String]) -> Vec<&str> {
    v.iter().map(String::as_str).collect()
}

#[pymethods]
impl Admin {
    #[new]
    #[pyo3(signature = (pairs, troubles = false))]
    fn new(py: Python<'_>, pairs: Vec<(String, String)>, troubles: bool) -> PyResult<Self> {
        crate::log::install_subscriber();
        let engine = py.detach(|| wellhead::Admin::new(pairs)).map_err(|e| errors::raise(&e))?;
        let troubles = troubles.then(|| {
            let (tx, rx) = mpsc::sync_channel(BACKGROUND_ERRORS_MAX);
            engine.watch_connection_errors(move |e| {
                let _ = tx.try_send(e);
            });
            Mutex::new(rx)
        });
        Ok(Self {
            engine: ForkGuard::new(engine),
            background_errors: troubles,
            closed: AtomicBool::new(false),
        })
    }
    /// Waits briefly for background errors. Returns `None` once the client is closed or the
    /// interpreter is shutting down.
    fn next_troubles(&self, py: Python<'_>) -> PyResult<Option<Vec<Py<KafkaError>>>> {
        let Some(troubles) = &self.background_errors else { return Ok(None) };
        if !self.engine.in_owning_process()
            || self.closed.load(Ordering::Relaxed)
            || exit::is_finalizing()
        {
            return Ok(None);
        }
        let found: Vec<Error> = py.detach(|| {
            let rx = wait::lock(troubles);
            let first = rx.recv_timeout(wait::SIGNAL_CHECK_INTERVAL).ok();
            first.into_iter().chain(rx.try_iter()).collect()
        });
        found.iter().map(|e| errors::to_kafka_error(py, e)).collect::<PyResult<_>>().map(Some)
    }
    /// Statistics in librdkafka's JSON format, which reports an admin client as a producer.
    fn stats(&self) -> PyResult<String> {
        self.engine.check("AdminClient")?;
        Ok(self.engine.get().stats().json("producer", SystemClock::default().wall_ms()))
    }
    /// Throttle times since the last call, as (broker, broker id, seconds).
    fn quotas(&self) -> PyResult<Vec<(String, i32, f64)>> {
        self.engine.check("AdminClient")?;
        Ok(self
            .engine
            .get()
            .take_throttled()
            .into_iter()
            .map(|q| (q.broker, q.node, f64::from(q.ms) / 1000.0))
            .collect())
    }
    /// Sets the SASL credentials for new connections.
    fn _set_credentials(&self, user: &str, password: &str) -> PyResult<()> {
        self.engine.check("AdminClient")?;
        self.engine.get().set_credentials(user, password);
        Ok(())
    }
    /// Sets the OAuth token for new connections. `expires` is in Unix seconds.
    fn _set_token(
        &self,
        value: String,
        expires: f64,
        extensions: Vec<(String, String)>,
    ) -> PyResult<()> {
        self.engine.check("AdminClient")?;
        let token = wellhead::Token { value, expires_ms: (expires * 1000.0) as i64, extensions };
        self.engine.get().set_token(token).map_err(|e| errors::raise(&e))
    }
    fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
        if self.engine.in_owning_process() {
            self.engine.get().close();
        }
    }
    fn metadata(&self, py: Python<'_>, topic: Option<String>, timeout: f64) -> PyResult<Py<PyAny>> {
        let timeout = wait::seconds(Some(timeout));
        let m = self.run(py, move |a| a.list_topics(topic.as_deref(), timeout))?;
        metadata_to_py(py, &m)
    }
    /// Topics as (name, partitions, replication, assignment, configs).
    fn create_topics(
        &self,
        py: Python<'_>,
        topics: Vec<(String, i32, i32, Vec<Vec<i32>>, Vec<(String, String)>)>,
        validate_only: bool,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let topics: Vec<NewTopic> = topics
            .into_iter()
            .map(|(name, partitions, replication, assignment, configs)| NewTopic {
                name,
                partitions,
                replication,
                assignment,
                configs,
            })
            .collect();
        let timeout = wait::seconds(Some(timeout));
        item_results(
            py,
            self.run(py, move |a| a.create_topics(&topics, timeout, validate_only))?,
            Ok,
        )
    }
    fn delete_topics(
        &self,
        py: Python<'_>,
        topics: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let timeout = wait::seconds(Some(timeout));
        item_results(py, self.run(py, move |a| a.delete_topics(&strs(&topics), timeout))?, Ok)
    }
    fn create_partitions(
        &self,
        py: Python<'_>,
        topics: Vec<(String, i32, Vec<Vec<i32>>)>,
        validate_only: bool,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let timeout = wait::seconds(Some(timeout));
        let work = move |a: &wellhead::Admin| {
            let wanted: Vec<(&str, i32, Vec<Vec<i32>>)> =
                topics.iter().map(|(t, n, r)| (t.as_str(), *n, r.clone())).collect();
            a.create_partitions(&wanted, timeout, validate_only)
        };
        item_results(py, self.run(py, work)?, Ok)
    }
    fn delete_records<'py>(
        &self,
        py: Python<'py>,
        before: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (before, timeout) = (types::extract_offsets(before)?, wait::seconds(Some(timeout)));
        let done = self.run(py, move |a| a.delete_records(&before, timeout))?;
        types::list(py, &done)
    }
    /// Returns each partition with its election error, if any.
    fn elect_leaders<'py>(
        &self,
        py: Python<'py>,
        unclean: bool,
        partitions: Option<&Bound<'py, PyAny>>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (partitions, timeout) =
            (partitions.map(types::partitions).transpose()?, wait::seconds(Some(timeout)));
        let done =
            self.run(py, move |a| a.elect_leaders(unclean, partitions.as_deref(), timeout))?;
        let row = |(tp, r): (wellhead::TopicPartition, Result<()>)| TopicPartitionOffset {
            error: r.err(),
            ..tp.at(OFFSET_INVALID)
        };
        types::list(py, &done.into_iter().map(row).collect::<Vec<_>>())
    }
    fn describe_topics(
        &self,
        py: Python<'_>,
        topics: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<Py<PyAny>>> {
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| a.describe_topics(&strs(&topics), timeout))?;
        list.iter().map(|t| topic_to_py(py, t)).collect()
    }
    /// The authorized operations for each topic, as a bit set.
    fn topic_operations(
        &self,
        py: Python<'_>,
        topics: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<(String, i32)>> {
        let timeout = wait::seconds(Some(timeout));
        self.run(py, move |a| a.topic_operations(&strs(&topics), timeout))
    }
    /// (cluster id, controller, nodes, authorized operations).
    fn describe_cluster(
        &self,
        py: Python<'_>,
        timeout: f64,
    ) -> PyResult<(String, i32, Vec<NodeTuple>, i32)> {
        let timeout = wait::seconds(Some(timeout));
        let d = self.run(py, move |a| a.describe_cluster(timeout))?;
        Ok((
            d.cluster_id,
            d.controller_id,
            d.brokers.iter().map(node).collect(),
            d.authorized_operations,
        ))
    }
    fn describe_configs(
        &self,
        py: Python<'_>,
        resources: Vec<ResourceTuple>,
        timeout: f64,
    ) -> PyResult<Vec<(ResourceTuple, Option<Py<KafkaError>>, Option<Vec<ConfigEntryTuple>>)>> {
        let resources: Vec<ConfigResource> =
            resources.iter().map(resource).collect::<PyResult<_>>()?;
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| a.describe_configs(&resources, timeout))?;
        resource_results(py, list, |entries| entries.into_iter().map(entry).collect())
    }
    fn alter_configs(
        &self,
        py: Python<'_>,
        changes: Vec<(ResourceTuple, Vec<(String, Option<String>)>)>,
        validate_only: bool,
        timeout: f64,
    ) -> PyResult<Vec<(ResourceTuple, Option<Py<KafkaError>>, Option<()>)>> {
        let changes: Vec<(ConfigResource, Vec<(String, Option<String>)>)> =
            changes.into_iter().map(|(r, c)| Ok((resource(&r)?, c))).collect::<PyResult<_>>()?;
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| a.alter_configs(&changes, timeout, validate_only))?;
        resource_results(py, list, |()| ())
    }
    /// Changes as (name, operation, value); operations are Kafka's numbers: 0 set, 1 delete, 2
    /// append, 3 subtract.
    fn incremental_alter_configs(
        &self,
        py: Python<'_>,
        changes: Vec<(ResourceTuple, Vec<(String, i8, Option<String>)>)>,
        validate_only: bool,
        timeout: f64,
    ) -> PyResult<Vec<(ResourceTuple, Option<Py<KafkaError>>, Option<()>)>> {
        let op = |n: i8| match n {
            0 => Ok(AlterOp::Set),
            1 => Ok(AlterOp::Delete),
            2 => Ok(AlterOp::Append),
            3 => Ok(AlterOp::Subtract),
            _ => Err(PyValueError::new_err("unknown operation")),
        };
        let mut wanted = Vec::with_capacity(changes.len());
        for (r, list) in changes {
            let list: Vec<ConfigChange> = list
                .into_iter()
                .map(|(name, n, value)| Ok(ConfigChange { name, op: op(n)?, value }))
                .collect::<PyResult<_>>()?;
            wanted.push((resource(&r)?, list));
        }
        let timeout = wait::seconds(Some(timeout));
        let list =
            self.run(py, move |a| a.incremental_alter_configs(&wanted, timeout, validate_only))?;
        resource_results(py, list, |()| ())
    }
    /// Groups as (id, protocol type, state, type), and the errors of brokers that did not answer.
    fn list_groups(
        &self,
        py: Python<'_>,
        states: Vec<String>,
        types: Vec<String>,
        timeout: f64,
    ) -> PyResult<(Vec<(String, String, String, String)>, Vec<Py<KafkaError>>)> {
        let timeout = wait::seconds(Some(timeout));
        let (groups, errs) =
            self.run(py, move |a| a.list_groups(&strs(&states), &strs(&types), timeout))?;
        let errs = errs.iter().map(|e| errors::to_kafka_error(py, e)).collect::<PyResult<_>>()?;
        Ok((
            groups
                .into_iter()
                .map(|g| (g.group_id, g.protocol_type, g.state, g.group_type))
                .collect(),
            errs,
        ))
    }
    fn describe_groups(
        &self,
        py: Python<'_>,
        groups: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<GroupTuple>>> {
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| a.describe_group_details(&strs(&groups), timeout))?;
        let partitions = |list: Vec<wellhead::TopicPartition>| {
            let list: Vec<TopicPartitionOffset> =
                list.iter().map(|t| t.at(OFFSET_INVALID)).collect();
            types::list(py, &list).map(Bound::unbind)
        };
        item_results(py, list, |details| {
            let g = details.description;
            let mut members = Vec::with_capacity(g.members.len());
            for (m, more) in g.members.into_iter().zip(details.members) {
                members.push((
                    m.member_id,
                    m.group_instance_id,
                    m.client_id,
                    m.client_host,
                    partitions(m.assignment)?,
                    more.target_assignment.map(partitions).transpose()?,
                ));
            }
            Ok((
                g.group_id,
                g.state,
                g.protocol_type,
                g.protocol,
                members,
                node(&g.coordinator),
                g.authorized_operations,
                details.group_type.name(),
            ))
        })
    }
    fn group_configs(
        &self,
        py: Python<'_>,
        group: String,
        timeout: f64,
    ) -> PyResult<Vec<(String, Option<String>)>> {
        let configs =
            self.run(py, move |a| a.group_configs(&group, wait::seconds(Some(timeout))))?;
        Ok(configs.into_iter().map(|c| (c.name, c.value)).collect())
    }
    fn create_queue(
        &self,
        py: Python<'_>,
        topic: String,
        group: String,
        partitions: i32,
        configs: Vec<(String, String)>,
        timeout: f64,
    ) -> PyResult<()> {
        let mut queue = NewQueue::new(&topic);
        (queue.group, queue.partitions, queue.configs) = (group, partitions, configs);
        self.run(py, move |a| a.create_queue(&queue, wait::seconds(Some(timeout))))
    }
    /// The delay header, and the seconds after which a job expires.
    fn describe_queue(
        &self,
        py: Python<'_>,
        group: String,
        topic: String,
        timeout: f64,
    ) -> PyResult<(Option<String>, Option<f64>)> {
        let timeout = wait::seconds(Some(timeout));
        let queue = self.run(py, move |a| a.describe_queue(&group, &topic, timeout))?;
        Ok((queue.delay_header, queue.job_expiry.map(|expiry| expiry.as_secs_f64())))
    }
    fn list_share_group_offsets<'py>(
        &self,
        py: Python<'py>,
        group: String,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (rows, timeout) = (PyList::empty(py), wait::seconds(Some(timeout)));
        for p in self.run(py, move |a| a.list_share_group_offsets(&group, timeout))? {
            rows.append((
                &*p.partition.topic,
                p.partition.partition,
                p.start_offset,
                p.lag,
                p.in_flight,
                p.waiting,
                p.dead_letter_pending,
                p.dead_lettered,
                p.discarded,
                p.lost,
                p.warnings,
                error(py, p.error.as_ref())?,
            ))?;
        }
        Ok(rows)
    }
    fn alter_share_group_offsets<'py>(
        &self,
        py: Python<'py>,
        group: String,
        offsets: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (starts, timeout) = (types::extract_offsets(offsets)?, wait::seconds(Some(timeout)));
        let list = self.run(py, move |a| a.alter_share_group_offsets(&group, &starts, timeout))?;
        types::list(py, &list)
    }
    fn delete_share_group_offsets(
        &self,
        py: Python<'_>,
        group: String,
        topics: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let timeout = wait::seconds(Some(timeout));
        let list =
            self.run(py, move |a| a.delete_share_group_offsets(&group, &strs(&topics), timeout))?;
        item_results(py, list, Ok)
    }
    fn redrive(
        &self,
        py: Python<'_>,
        group: String,
        max_records: Option<u64>,
        source_and_target: (Option<String>, Option<String>),
        dry_run: bool,
        timeout: f64,
    ) -> PyResult<(String, u64, u64, u64)> {
        let mut options = RedriveOptions::default();
        (options.max_records, options.dry_run) = (max_records, dry_run);
        (options.topic, options.to_topic) = source_and_target;
        let r = self.run(py, move |a| a.redrive(&group, &options, wait::seconds(Some(timeout))))?;
        Ok((r.dead_letter_topic, r.redriven, r.duplicates, r.unrecoverable))
    }
    fn delete_groups(
        &self,
        py: Python<'_>,
        groups: Vec<String>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let timeout = wait::seconds(Some(timeout));
        item_results(py, self.run(py, move |a| a.delete_groups(&strs(&groups), timeout))?, Ok)
    }
    #[pyo3(signature = (group, partitions, require_stable, timeout))]
    fn list_group_offsets<'py>(
        &self,
        py: Python<'py>,
        group: String,
        partitions: Option<Bound<'py, PyAny>>,
        require_stable: bool,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let partitions = partitions.map(|p| types::partitions(&p)).transpose()?;
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| {
            a.list_group_offsets(&group, partitions.as_deref(), require_stable, timeout)
        })?;
        types::list(py, &list)
    }
    fn alter_group_offsets<'py>(
        &self,
        py: Python<'py>,
        group: String,
        offsets: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (offsets, timeout) = (types::extract_offsets(offsets)?, wait::seconds(Some(timeout)));
        let list = self.run(py, move |a| a.alter_group_offsets(&group, &offsets, timeout))?;
        types::list(py, &list)
    }
    fn delete_group_offsets<'py>(
        &self,
        py: Python<'py>,
        group: String,
        partitions: &Bound<'py, PyAny>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyList>> {
        let (partitions, timeout) = (types::partitions(partitions)?, wait::seconds(Some(timeout)));
        let list = self.run(py, move |a| a.delete_group_offsets(&group, &partitions, timeout))?;
        types::list(py, &list)
    }
    /// Specs as (TopicPartition, number): -1 latest, -2 earliest, -3 the largest timestamp, else
    /// milliseconds. Answers as (TopicPartition, error, (offset, timestamp, leader epoch)).
    fn list_offsets(
        &self,
        py: Python<'_>,
        specs: Vec<(Bound<'_, PyAny>, i64)>,
        read_committed: bool,
        timeout: f64,
    ) -> PyResult<Vec<(TopicPartition, Option<Py<KafkaError>>, Option<(i64, i64, i32)>)>> {
        let specs: Vec<(wellhead::TopicPartition, OffsetSpec)> = specs
            .iter()
            .map(|(t, n)| {
                let spec = match n {
                    -1 => OffsetSpec::Latest,
                    -2 => OffsetSpec::Earliest,
                    -3 => OffsetSpec::MaxTimestamp,
                    -4 => OffsetSpec::EarliestLocal,
                    -5 => OffsetSpec::LatestTiered,
                    ms => OffsetSpec::Timestamp(*ms),
                };
                Ok((types::extract_offset(t)?.tp(), spec))
            })
            .collect::<PyResult<_>>()?;
        let timeout = wait::seconds(Some(timeout));
        let list = self.run(py, move |a| a.list_offsets(&specs, read_committed, timeout))?;
        list.into_iter()
            .map(|(tp, r)| {
                let t = TopicPartition::from_engine(py, &tp.at(OFFSET_INVALID))?;
                match r {
                    Ok(o) => Ok((t, None, Some((o.offset, o.timestamp, o.leader_epoch)))),
                    Err(e) => Ok((t, Some(errors::to_kafka_error(py, &e)?), None)),
                }
            })
            .collect()
    }
    /// An error or None for each binding, in their order.
    fn create_acls(
        &self,
        py: Python<'_>,
        acls: Vec<security::AclBindingTuple>,
        timeout: f64,
    ) -> PyResult<Vec<Option<Py<KafkaError>>>> {
        let acls: Vec<_> = acls.into_iter().map(security::acl).collect();
        let timeout = wait::seconds(Some(timeout));
        security::created(py, &self.run(py, move |a| a.create_acls(&acls, timeout))?)
    }
    fn describe_acls(
        &self,
        py: Python<'_>,
        filter: security::AclFilterTuple,
        timeout: f64,
    ) -> PyResult<Vec<security::AclBindingTuple>> {
        let (filter, timeout) = (security::filter(filter), wait::seconds(Some(timeout)));
        Ok(self
            .run(py, move |a| a.describe_acls(&filter, timeout))?
            .into_iter()
            .map(security::binding)
            .collect())
    }
    /// Returns (error, deleted bindings) for each filter, in order.
    fn delete_acls(
        &self,
        py: Python<'_>,
        filters: Vec<security::AclFilterTuple>,
        timeout: f64,
    ) -> PyResult<Vec<(Option<Py<KafkaError>>, Vec<security::AclBindingTuple>)>> {
        let filters: Vec<_> = filters.into_iter().map(security::filter).collect();
        let timeout = wait::seconds(Some(timeout));
        security::deleted(py, self.run(py, move |a| a.delete_acls(&filters, timeout))?)
    }
    /// Returns (mechanism, iterations) pairs per user. `None` selects all users.
    fn describe_scram(
        &self,
        py: Python<'_>,
        users: Option<Vec<String>>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<Vec<(i8, i32)>>>> {
        let timeout = wait::seconds(Some(timeout));
        let list = self
            .run(py, move |a| a.describe_scram(users.as_deref().map(strs).as_deref(), timeout))?;
        security::credentials(py, list)
    }
    fn alter_scram(
        &self,
        py: Python<'_>,
        changes: Vec<security::ScramChangeTuple>,
        timeout: f64,
    ) -> PyResult<Vec<ItemResult<()>>> {
        let changes: Vec<_> = changes.into_iter().map(security::change).collect();
        let timeout = wait::seconds(Some(timeout));
        item_results(py, self.run(py, move |a| a.alter_scram(&changes, timeout))?, Ok)
    }
}
