//! The broker extension. Any node compiles and authorizes a statement against a copy of the
//! catalog, and the catalog's leader stores the result by compare-and-set.
//!
//! | module | responsibility |
//! |---|---|
//! | `node` | settings, the catalog's copy and clients |
//! | `leader` | drives the coordinator over the catalog topic |
//! | `session`, `statements`, `compile`, `checks`, `show` | statements |
//! | `replace`, `cascade`, `refill`, `readers`, `renames` | edits |
//! | `reload` | rebuilding the readers of a topic whose records were replaced |
//! | `runner`, `job`, `instance` | heartbeats, and running this node's queries |
//! | `crash_marker` | parking a query that crashes its process |
//! | `scale_out` | queries with several instances |
//! | `sink` | compiling and starting sinks |
//! | `resources`, `memory`, `overcommit`, `disk_account`, `volume` | the queries' memory and disks |
//! | `purposes`, `unread` | what retention spares of the queries' topics |
//! | `pull`, `view`, `row_store` | pull queries |
//! | `freshness` | warnings for the readers of stopped or lagging queries |
//! | `projection` | waiting for a version of an event store |
//! | `owners` | OWNER TO, and the objects of deleted users |
//! | `shadowing` | stored names that are also the names of topics |

mod adoption;
mod cascade;
mod checks;
mod compaction;
mod compile;
mod crash_marker;
mod dead_letters;
mod derived;
mod disk_account;
mod drops;
mod freshness;
mod instance;
mod job;
mod leader;
mod memory;
mod node;
mod overcommit;
mod owners;
mod pipeline_edit;
mod projection;
mod pull;
mod purposes;
mod readers;
mod refill;
mod reload;
mod renames;
mod replace;
mod resources;
mod row_store;
mod runner;
mod scale_out;
mod session;
mod shadowing;
mod show;
mod sink;
mod statements;
mod unread;
mod view;
pub mod volume;
mod writers;

#[cfg(test)]
pub use {job::DORMANT, memory::MemoryLimit, node::FULL_DISK};

use crate::catalog::{Catalog, DesiredState, Object, ObjectId};
use crate::protocol::{
    ClientRequest, Definitions, InsertedRecord, NodeRequest, decode, encode, try_again,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use freshness::LookupFreshness;
use leader::Leader;
use node::{Node, REQUEST_TIMEOUT};
use runner::Runner;
use session::Session;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use view::Views;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{
    Caller, Extension, FirstUnread, Host, Identity, Kind, Metric, Operation,
};
use wellhead_client::event_store::Derived;
use wellhead_client::{Producer, ProducerRecord};
use wellhead_formats::registry::Registry;
use wellhead_session::stored::response;

/// Stores and runs queries in a broker. It starts no thread until the cluster has a catalog.
pub struct QueryServer {
    node: Arc<Node>,
    leader: Leader,
    runner: Arc<Runner>,
    views: Arc<Views>,
    freshness: LookupFreshness,
}

impl Extension for QueryServer {
    fn start(host: Host) -> Result<QueryServer> {
        let (node, views) = (Arc::new(Node::new(host)?), Arc::new(Views::default()));
        let runner = Arc::new(Runner::new(node.clone(), views.clone()));
        let freshness = LookupFreshness::new();
        Ok(QueryServer { node, leader: Leader::default(), runner, views, freshness })
    }

    fn handle(&self, caller: &Caller, body: &[u8]) -> Result<Vec<u8>> {
        match caller {
            Caller::Client(identity) => match Derived::requested_topic(body) {
                Some(topic) => {
                    Ok(derived::of_topic(&Session::open(&self.node, identity)?, topic)?.encode())
                }
                None => response::serve(body, &|request| self.serve_client(identity, request)),
            },
            Caller::Node(node) => self.serve_node(*node, decode(body)?),
        }
    }

    fn metadata_changed(&self) {
        self.node.metadata_changes.fetch_add(1, Ordering::Relaxed);
        if self.node.host.check_sql_enabled().is_ok() {
            self.runner.wake();
        }
    }

    fn disown_deleted_users(&self) -> Result<()> {
        owners::disown_deleted_users(&self.node)
    }

    fn stop(&self) {
        self.runner.stop();
        self.views.close();
    }

    fn metrics(&self) -> Vec<Metric> {
        self.runner.metrics()
    }

    fn unread(&self, offsets: &mut FirstUnread) -> Result<()> {
        unread::lower(&self.node, offsets)
    }
}

impl QueryServer {
    fn serve_client(&self, caller: &Identity, request: ClientRequest) -> Result<Vec<u8>> {
        self.node.host.check_sql_enabled()?;

        let session = || Session::open(&self.node, caller);
        let without_statuses = || Session::without_statuses(&self.node, caller);
        let session_of = |id| Session::open_for(&self.node, caller, |_| [id].into());
        Ok(match request {
            ClientRequest::Execute(request) => {
                encode(&statements::execute(&without_statuses()?, &request)?)
            }
            ClientRequest::DryRun { script, files } => {
                encode(&statements::dry_run(&session()?, &script, &files)?)
            }
            ClientRequest::Status(id, revision) => {
                let session = session_of(id)?;
                let object = session.catalog.get(id).filter(|object| object.revision == revision);
                encode(&object.filter(|o| session.may_manage(o)).map(|o| session.status(o)))
            }
            ClientRequest::Produce { topic, records } => {
                encode(&self.produce(caller, &topic, &records)?)
            }
            ClientRequest::Definitions(names) => {
                let session = without_statuses()?;
                let registry = self.node.registry_for(caller).and_then(|url| Registry::at(&url));
                encode(&Definitions {
                    relations: session
                        .definitions(names.as_ref())
                        .into_iter()
                        .map(str::to_owned)
                        .collect(),
                    registry: registry.ok().map(|registry| registry.redacted_url().to_owned()),
                })
            }
            ClientRequest::DescribeQueries => encode(&show::query_details(&session()?)),
            ClientRequest::Lookup(lookup) => {
                encode(&pull::execute(&self.node, &self.views, &self.freshness, caller, &lookup)?)
            }
            ClientRequest::Rebuild(request) => encode(&reload::rebuild(&session()?, &request)?),
            ClientRequest::PrepareRestore(request) => {
                encode(&reload::prepare_restore(&session()?, &request)?)
            }
            ClientRequest::Upstream(topics) => encode(&upstream(&without_statuses()?, topics)),
            ClientRequest::CatchUp(id) => encode(&catch_up(&session_of(id)?, id)?),
            ClientRequest::ProjectionQueries(request) => {
                encode(&projection::queries(&session()?, &request)?)
            }
            ClientRequest::AwaitProjection { name, id, wait_ms } => {
                encode(&projection::await_input(&session()?, &name, id, wait_ms)?)
            }
            ClientRequest::ReadWarnings(None) => encode(&freshness::warnings(&session()?, None)),
            ClientRequest::ReadWarnings(Some(topics)) => {
                let writers = |catalog: &Catalog| {
                    catalog.upstream(&topics).iter().map(|(query, _)| query.id).collect()
                };
                let session = Session::open_for(&self.node, caller, writers)?;
                encode(&freshness::warnings(&session, Some(topics)))
            }
        })
    }

    fn serve_node(&self, from: i32, request: NodeRequest) -> Result<Vec<u8>> {
        // Retention and erasures read the catalog throughout an upgrade.
        if !matches!(request, NodeRequest::Sync { report: None, .. }) {
            self.node.host.check_sql_enabled()?;
        }

        match request {
            NodeRequest::Sync { known, report, statuses } => {
                self.leader.run(&self.node, |machine, cx| {
                    report.map_or(Ok(()), |report| machine.heartbeat(cx, from, report))?;
                    Ok(encode(&machine.snapshot(cx.now_ms, known, statuses.as_ref())))
                })
            }
            NodeRequest::Commit { base, object, dependents } => {
                let all = [vec![*object], dependents].concat();
                self.leader
                    .run(&self.node, |machine, cx| Ok(encode(&machine.commit(cx, base, &all)?)))
            }
            NodeRequest::CatchUp(id) => Ok(encode(&self.runner.catch_up(id)?)),
            NodeRequest::AwaitInput { id, timeout_ms } => {
                Ok(encode(&self.runner.await_input(id, Duration::from_millis(timeout_ms))?))
            }
            NodeRequest::Volumes => {
                let directories = self.node.host.log_directories();
                let volumes = directories.iter().filter_map(|path| volume::Volume::of(path));
                Ok(encode(&volumes.collect::<Vec<_>>()))
            }
        }
    }

    /// Returns when all records are acknowledged.
    fn produce(&self, caller: &Identity, topic: &str, records: &[InsertedRecord]) -> Result<()> {
        self.node.host.authorize(caller, Operation::Write, Kind::Topic, topic)?;
        let access = self.node.host.client_access(caller, "")?;
        // The default sends an empty key to any partition, which makes its readers repartition.
        let is_keyed = records.iter().all(|record| record.key.is_some());
        let partitioner = is_keyed.then(|| ("partitioner".to_owned(), "consistent".to_owned()));
        let producer = Producer::new(access.properties().into_iter().chain(partitioner))?;
        let bytes = |text: &Option<String>| {
            let decoded = text.as_ref().map(|text| BASE64_STANDARD.decode(text)).transpose();
            decoded.map_err(|e| Error::new(Code::INVALID_REQUEST, format!("invalid record: {e}")))
        };
        for record in records {
            producer.send(&ProducerRecord {
                key: bytes(&record.key)?.as_deref(),
                value: bytes(&record.value)?.as_deref(),
                timestamp_ms: record.timestamp_ms.unwrap_or(0),
                ..ProducerRecord::to(topic)
            })?;
        }
        let unacknowledged = producer.flush(REQUEST_TIMEOUT);
        let reports = producer.poll_reports(records.len(), Duration::ZERO);
        producer.close(Duration::ZERO);
        if let Some(e) = reports.into_iter().find_map(|report| report.error) {
            return Err(Error::new(e.code, format!("inserting into {topic}: {}", e.message())));
        } else if unacknowledged > 0 {
            let why = format!("{unacknowledged} rows for {topic} were not acknowledged in time");
            return Err(Error::new(Code::REQUEST_TIMED_OUT, why));
        }
        Ok(())
    }
}

fn upstream(session: &Session<'_>, topics: Option<BTreeSet<String>>) -> Vec<ObjectId> {
    let all = || session.catalog.jobs().flat_map(|(_, job)| job.writes.clone()).collect();
    let queries = session.catalog.upstream(&topics.unwrap_or_else(all));
    queries.into_iter().filter(|(o, _)| session.may_manage(o)).map(|(o, _)| o.id).collect()
}

fn catch_up(session: &Session<'_>, id: ObjectId) -> Result<()> {
    let query = session.catalog.get(id).filter(|o| o.desired == DesiredState::Running);
    let Some(query) = query.filter(|o| session.may_manage(o)) else { return Ok(()) };
    await_query(session, query, &NodeRequest::CatchUp(id))
}

/// Sends `CatchUp` or `AwaitInput` to the nodes of a query that should be running.
fn await_query(session: &Session<'_>, query: &Object, request: &NodeRequest) -> Result<()> {
    let status = session.status(query);
    let outcome = match (session.catalog.node_of(query.id), status.error) {
        (None, Some(why)) => Err(Error::new(Code::STATE, why)),
        (_, Some(why)) if query.is_held() => Err(Error::new(Code::STATE, why)),
        (None, None) => Err(try_again("it has no node yet")),
        (Some(_), _) if status.revision != query.revision => {
            Err(try_again("it is not running yet"))
        }
        (Some(node), _) => scale_out::catch_up(session, query, node, request),
    };
    outcome.map_err(|e| e.reworded(format!("the query {}: {e}", query.name)))
}
