//! The client of the cluster's SQL catalog.

use super::definitions::DecodedDefinitions;
use super::protocol::{
    self, ClientRequest, Definitions, Effect, Execute, Executed, FoundRows, Lookup, ObjectId,
    Projection, QueryState, ReadWarnings, Rebuild, Status,
};
use super::script::{self, parse_script, read_files};
use super::{StatementResult, response};
use crate::connection::{interrupted, note_change};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_client::Admin;
use wellhead_client::event_store::Version;
use wellhead_expr::notice::Notice;
use wellhead_formats::registry;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql as sql;

const RETRY_BACKOFF: Duration = Duration::from_millis(20);
const RETRY_BACKOFF_MAX: Duration = Duration::from_millis(250);
/// A longer timeout could overflow the clock.
const TIMEOUT_MAX: Duration = Duration::from_secs(1_000_000);
/// How long a read waits for the status of its queries, which travels in heartbeats.
const STATUS_WAIT: Duration = Duration::from_secs(2);
/// Longer than a node waits for a query to catch up.
const CATCH_UP_WAIT: Duration = Duration::from_secs(10);
const REGISTRY_URL: &str = "schema.registry.url";

/// Answers an encoded request in this process, or declines it.
type LocalNode = Box<dyn Fn(&[u8]) -> Option<Result<Vec<u8>>> + Send + Sync>;

/// Executes SQL in the cluster, which stores the streams, tables and sinks and runs their queries.
///
/// Calls block, and retry during a failover. Threads may share a client, but its requests are
/// answered in order. After `TIMED_OUT`, a statement may or may not have taken effect.
pub struct Client {
    pub(super) admin: Admin,
    registry_properties: Vec<(String, String)>,
    /// The index of the last submitted statement, and the dependents that its script has changed.
    updated: Mutex<(usize, Vec<String>)>,
    local_node: OnceLock<LocalNode>,
    decoded: Mutex<DecodedDefinitions>,
}

#[derive(Clone, Copy)]
struct Deadline(Instant);

impl Deadline {
    fn after(timeout: Duration) -> Deadline {
        Deadline(Instant::now() + timeout.min(TIMEOUT_MAX))
    }
    fn remaining(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

impl Client {
    /// Takes client properties, and those of a schema registry.
    pub fn new(properties: &[(String, String)]) -> Result<Client> {
        let admin =
            Admin::new(properties.iter().filter(|p| !registry::is_property(&p.0)).cloned())?;
        let registry_properties = wellhead_client::resolve_paths(properties.iter().cloned());
        Ok(Client::with_registry(admin, registry_properties))
    }

    #[doc(hidden)]
    pub fn with_registry(admin: Admin, registry_properties: Vec<(String, String)>) -> Client {
        Client {
            admin,
            registry_properties,
            updated: Mutex::default(),
            local_node: OnceLock::new(),
            decoded: Mutex::default(),
        }
    }

    /// For a client inside a node. Its requests for definitions and keys then try that node first.
    #[doc(hidden)]
    pub fn set_local_node(&self, node: LocalNode) {
        let _ = self.local_node.set(node);
    }

    /// Shares an admin client's connections and credentials.
    pub fn from_admin(admin: Admin) -> Client {
        Client::with_registry(admin, Vec::new())
    }

    /// Executes one statement of the cluster's catalog, such as PAUSE. A connection runs any other.
    pub fn execute(&self, statement: &str, timeout: Duration) -> Result<StatementResult> {
        match &parse_script(statement)?[..] {
            one @ [_] => self.execute_parsed(one, 0, timeout),
            _ => Err(Error::sql(SqlState::SyntaxError, "expected one statement")),
        }
    }

    /// Rebuilds the queries that read a topic whose records were replaced. Returns a report.
    #[doc(hidden)]
    pub fn rebuild_readers(
        &self,
        topic: &str,
        is_dry_run: bool,
        timeout: Duration,
    ) -> Result<Vec<String>> {
        let (topic, request_id) = (topic.to_owned(), protocol::random_id()?);
        let request = ClientRequest::Rebuild(Rebuild { topic, request_id, is_dry_run });
        self.call(request, Deadline::after(timeout))
    }

    /// Makes the queries that read a deleted topic rebuild their results once it is restored.
    #[doc(hidden)]
    pub fn prepare_restore(
        &self,
        topic: &str,
        is_dry_run: bool,
        timeout: Duration,
    ) -> Result<Vec<String>> {
        let (topic, request_id) = (topic.to_owned(), protocol::random_id()?);
        let request = ClientRequest::PrepareRestore(Rebuild { topic, request_id, is_dry_run });
        self.call(request, Deadline::after(timeout))
    }

    /// Reports what a script would create, keep, migrate or rebuild, like EXPLAIN SCRIPT. It must
    /// end with the clause of its dialect.
    pub fn dry_run(&self, script: &str, timeout: Duration) -> Result<StatementResult> {
        let statements = parse_script(script)?;
        let files = statements.iter().map(|s| read_files(&s.statement)).collect::<Result<_>>()?;
        let request = ClientRequest::DryRun { script: script.to_owned(), files };
        StatementResult::from_statement(self.call(request, Deadline::after(timeout))?)
    }

    /// Executes `script[at]`. An edit takes the new definitions of its dependents from the script.
    pub(crate) fn execute_parsed(
        &self,
        script: &[Parsed],
        at: usize,
        timeout: Duration,
    ) -> Result<StatementResult> {
        let Parsed { statement, position, .. } = &script[at];
        let deadline = Deadline::after(timeout);
        let result = match statement {
            Statement::ExplainScript(explained) => return self.dry_run(explained, timeout),
            _ => script::request(script, at, &|i| read_files(&script[i].statement))
                .and_then(|request| self.submit(request, at, deadline)),
        };
        if !statement.is_read() {
            note_change();
        }
        result.map_err(|e| position.annotate(&e))
    }

    /// The stored streams and tables that the caller may describe, for local queries. `registry`
    /// defaults to `schema.registry.url`, and then to the cluster's registry.
    pub fn catalog(&self, registry: Option<&str>, timeout: Duration) -> Result<sql::Catalog> {
        self.catalog_of(None, registry, timeout)
    }

    /// The same with only these names and what their views read, so that its cost does not depend
    /// on the size of the catalog.
    pub(crate) fn catalog_of(
        &self,
        names: Option<BTreeSet<String>>,
        registry: Option<&str>,
        timeout: Duration,
    ) -> Result<sql::Catalog> {
        let found: Definitions = self.call_nearest(ClientRequest::Definitions(names), timeout)?;
        let configured = self.registry_properties.iter().rfind(|(name, _)| name == REGISTRY_URL);
        let default = configured.map(|(_, url)| url.as_str()).or(found.registry.as_deref());
        if let (None, Some(url)) = (registry, default) {
            registry::configure(url, &self.registry_properties)?;
        }
        let definitions = found.relations.iter().map(String::as_str);
        Ok(self.decoded.lock().catalog(definitions, registry.or(default)))
    }

    /// The rows of SHOW QUERIES, with each query's topics, group and destination.
    #[doc(hidden)]
    pub fn describe_queries(&self, timeout: Duration) -> Result<Vec<serde_json::Value>> {
        self.call(ClientRequest::DescribeQueries, Deadline::after(timeout))
    }

    /// Waits until the caller's queries have committed the results of their current input. It skips
    /// sinks, returns a warning for each paused or parked query, and the error of one that has
    /// failed. Final windows wait for their partitions to become idle, which takes 5 seconds.
    pub fn catch_up(&self, timeout: Duration) -> Result<Vec<String>> {
        let deadline = Deadline::after(timeout);
        self.catch_up_queries(None, deadline)?;
        Ok(Notice::lines(&self.fetch_warnings(None, deadline)?.notices))
    }

    /// Waits until a projection has committed the results of an event store's version. Later reads
    /// of this process's connections include them.
    ///
    /// `name` is a stored stream, table, view or query, which may read the store through others.
    /// Each query on the way commits its current input. Windows that are not final stay open.
    ///
    /// Fails with `STATE` if one of those queries is paused or has failed, with `FOREIGN_VERSION`
    /// if none reads the version's topic, and with `TIMED_OUT`.
    pub fn wait_for(&self, name: &str, version: &Version, timeout: Duration) -> Result<()> {
        let last_event = version.partition().zip(version.offset());
        let projection =
            Projection { name: name.into(), topic_id: version.topic_id().0, last_event };
        let outcome = self.await_projection(&projection, Deadline::after(timeout));
        note_change();
        outcome.map_err(|e| e.reworded(format!("cannot wait for {name}: {}", e.message())))
    }

    fn await_projection(&self, projection: &Projection, deadline: Deadline) -> Result<()> {
        'edited: loop {
            let request = ClientRequest::ProjectionQueries(projection.clone());
            for id in self.call::<Vec<ObjectId>>(request, deadline)? {
                // The node must answer in time to say what it is waiting for.
                let wait_ms = deadline.remaining().as_millis() as u64 / 2;
                let name = projection.name.clone();
                if !self
                    .call::<bool>(ClientRequest::AwaitProjection { name, id, wait_ms }, deadline)?
                {
                    continue 'edited;
                }
            }
            return Ok(());
        }
    }

    /// Waits for the queries that feed these topics. Returns the warnings for their reader.
    pub(crate) fn prepare_read(&self, topics: &BTreeSet<String>, timeout: Duration) -> Vec<Notice> {
        let warnings = self.await_writers(topics, Deadline::after(timeout));
        warnings.unwrap_or_else(|e| vec![Notice::stale(e.message())])
    }

    /// The warnings for a reader that does not wait for queries. It needs no catalog, so it gets
    /// none from a cluster that cannot tell.
    #[doc(hidden)]
    pub fn read_warnings(&self, topics: &BTreeSet<String>, timeout: Duration) -> Vec<Notice> {
        let deadline = Deadline::after(timeout.min(STATUS_WAIT));
        self.fetch_warnings(Some(topics), deadline).unwrap_or_default().notices
    }

    fn await_writers(&self, topics: &BTreeSet<String>, deadline: Deadline) -> Result<Vec<Notice>> {
        self.catch_up_queries(Some(topics.clone()), deadline)?;
        Ok(self.settled_warnings(topics, deadline)?.notices)
    }

    /// Like `prepare_read`, but waits for any backlog, and fails if a query is stopped.
    pub(crate) fn await_current(
        &self,
        topics: &BTreeSet<String>,
        timeout: Duration,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Vec<Notice>> {
        let upstream = ClientRequest::Upstream(Some(topics.clone()));
        for id in self.call::<Vec<ObjectId>>(upstream, Deadline::after(timeout))? {
            let catch_up = || self.call(ClientRequest::CatchUp(id), Deadline::after(CATCH_UP_WAIT));
            loop {
                match catch_up() {
                    Ok(()) => break,
                    Err(e) if e.code == Code::STATE => return Err(stale(e.message())),
                    Err(e) if e.code != Code::TIMED_OUT => return Err(e),
                    Err(_) if !keep_waiting() => return Err(interrupted()),
                    // This also ends the wait for a cluster that is gone.
                    Err(_) => self.check_running(topics, timeout)?,
                }
            }
        }

        unless_stopped(self.settled_warnings(topics, Deadline::after(timeout))?)
    }

    /// Fails if a query that feeds these topics is stopped.
    pub(crate) fn check_running(&self, topics: &BTreeSet<String>, timeout: Duration) -> Result<()> {
        unless_stopped(self.fetch_warnings(Some(topics), Deadline::after(timeout))?).map(drop)
    }

    /// A pull query whose failure leaves the statement to a scan, which also reports its errors.
    /// None as well if the rows may be out of date.
    pub(crate) fn try_lookup(&self, lookup: Lookup, timeout: Duration) -> Option<FoundRows> {
        let found: FoundRows = self.call_nearest(ClientRequest::Lookup(lookup), timeout).ok()?;
        (!found.warnings.iter().any(Notice::is_stale)).then_some(found)
    }

    /// For a request that changes nothing.
    fn call_nearest<T: DeserializeOwned>(
        &self,
        request: ClientRequest,
        timeout: Duration,
    ) -> Result<T> {
        let local =
            self.local_node.get().and_then(|node| node(&response::encode_request(&request)));
        match local.map(response::decode) {
            Some(Ok(body)) => protocol::decode(&body),
            _ => self.call(request, Deadline::after(timeout)),
        }
    }

    /// A query's status may still be that from before it caught up.
    fn settled_warnings(
        &self,
        topics: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ReadWarnings> {
        let patience = Deadline::after(STATUS_WAIT.min(deadline.remaining() / 2));
        loop {
            let warnings = self.fetch_warnings(Some(topics), deadline)?;
            if !warnings.is_transient || patience.remaining() <= RETRY_BACKOFF {
                return Ok(warnings);
            }
            std::thread::sleep(RETRY_BACKOFF);
        }
    }

    fn fetch_warnings(
        &self,
        topics: Option<&BTreeSet<String>>,
        deadline: Deadline,
    ) -> Result<ReadWarnings> {
        self.call(ClientRequest::ReadWarnings(topics.cloned()), deadline)
    }

    fn catch_up_queries(&self, topics: Option<BTreeSet<String>>, deadline: Deadline) -> Result<()> {
        let queries: Vec<ObjectId> = self.call(ClientRequest::Upstream(topics), deadline)?;
        let mut outcome = Ok(());
        for id in queries {
            outcome = outcome.and(self.call(ClientRequest::CatchUp(id), deadline));
        }
        outcome
    }

    fn submit(
        &self,
        mut request: Execute,
        at: usize,
        deadline: Deadline,
    ) -> Result<StatementResult> {
        let (last, mut updated) = std::mem::take(&mut *self.updated.lock());
        updated.retain(|_| last < at);
        request.updated.clone_from(&updated);
        let request_id = request.request_id;
        let mut executed: Executed = self.call(ClientRequest::Execute(request), deadline)?;
        updated.append(&mut executed.updated);
        *self.updated.lock() = (at, updated);
        let pending = executed.pending.and_then(|id| self.await_node(id, request_id, deadline));
        let has_details = executed.message.lines().count() > 1 || !executed.warnings.is_empty();
        let is_notable =
            pending.is_some() || has_details || executed.effect == Some(Effect::Replaced);
        if let Some(Status { state, error, .. }) = pending {
            let why = error.as_deref().unwrap_or("see SHOW QUERIES");
            // The other lines are about dependents.
            let line_end = executed.message.find('\n').unwrap_or(executed.message.len());
            executed.message.insert_str(line_end, &format!(" (state {}: {why})", state.name()));
        }
        Ok(StatementResult { is_notable, ..StatementResult::from_statement(executed)? })
    }

    /// Waits for a committed change to take effect. Returns the query's status if it has not.
    fn await_node(&self, id: ObjectId, revision: u64, deadline: Deadline) -> Option<Status> {
        let mut status = Status::default();
        while let Ok(found) = self.call::<Option<_>>(ClientRequest::Status(id, revision), deadline)
        {
            status = found?;
            if matches!(status.state, QueryState::Running | QueryState::Paused) {
                return None;
            } else if status.error.is_some() || deadline.remaining() <= RETRY_BACKOFF {
                break;
            }
            std::thread::sleep(RETRY_BACKOFF);
        }
        Some(status)
    }

    fn call<T: DeserializeOwned>(&self, request: ClientRequest, deadline: Deadline) -> Result<T> {
        protocol::decode(&self.send_with_retries(request, deadline)?)
    }

    fn send_with_retries(&self, mut request: ClientRequest, deadline: Deadline) -> Result<Vec<u8>> {
        let (mut backoff, mut cause) = (RETRY_BACKOFF, None);
        loop {
            let body = response::encode_request(&request);
            let received = self.admin.extension_request(&body, deadline.remaining());
            let error = match response::decode(received) {
                Ok(response) => return Ok(response),
                Err(e) => e,
            };
            let may_have_committed = match error.code {
                Code::COORDINATOR_LOAD_IN_PROGRESS
                | Code::COORDINATOR_NOT_AVAILABLE
                | Code::NOT_COORDINATOR
                | Code::BROKER_NOT_AVAILABLE => false,
                Code::NETWORK_EXCEPTION
                | Code::REQUEST_TIMED_OUT
                | Code::TRANSPORT
                | Code::TIMED_OUT => true,
                _ => return Err(error),
            };
            if let ClientRequest::Execute(execute) = &mut request {
                execute.is_retry |= may_have_committed;
            }
            // The deadline cuts the last attempt short, so the previous error says more.
            let error = cause.take().filter(|_| error.code == Code::TIMED_OUT).unwrap_or(error);
            if deadline.remaining() <= backoff {
                let outcome = match &request {
                    ClientRequest::Execute(execute) if execute.is_retry => {
                        ". The statement may still take effect: see SHOW QUERIES. CREATE OR \
                         REPLACE is safe to run again"
                    }
                    ClientRequest::Execute(_) => ". Run the statement again",
                    _ => "",
                };
                let text = format!("timed out: {}{outcome}", error.message());
                return Err(error.wrapped(Code::TIMED_OUT, text));
            }
            std::thread::sleep(backoff);
            (backoff, cause) = ((backoff * 2).min(RETRY_BACKOFF_MAX), Some(error));
        }
    }
}

fn unless_stopped(ReadWarnings { notices, is_transient }: ReadWarnings) -> Result<Vec<Notice>> {
    match notices.iter().find(|notice| notice.is_stale()) {
        Some(stopped) if !is_transient => Err(stale(&stopped.text)),
        _ => Ok(notices),
    }
}

fn stale(why: &str) -> Error {
    Error::new(Code::STATE, format!("the result would be out of date: {why}"))
}
