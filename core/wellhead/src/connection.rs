//! The connection, which runs every SQL statement.

use crate::Result;
use crate::event_store::Version;
use crate::sql::{Output, Parameters, Prepared};
use crate::streams::Chunk;
use std::sync::Arc;
use std::time::Duration;
use wellhead_session::PushQuery;
use wellhead_session::stored::Client;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Runs SQL on a data directory or a cluster, which stores what the statements create.
///
/// A query sees this process's earlier statements, also through materialized views. Calls block.
/// See docs/reference/connections.md.
pub struct Connection(wellhead_session::Connection);

impl Connection {
    /// Opens a data directory such as `./data`, which other processes may share, or connects to
    /// brokers as `HOST:PORT,...`. A directory needs the feature `pipelines`.
    pub fn open(address: &str) -> Result<Connection> {
        let servers = wellhead_session::bootstrap_servers(address)?;
        Connection::with_properties(&[("bootstrap.servers".to_owned(), servers)], TIMEOUT)
    }

    /// Takes the properties of a client and of a schema registry. `timeout` limits each request.
    pub fn with_properties(properties: &[(String, String)], timeout: Duration) -> Result<Self> {
        #[cfg(feature = "pipelines")]
        crate::SharedBroker::register_scheme();
        #[cfg(feature = "sql")]
        wellhead_datafusion::session::register();
        wellhead_session::Connection::new(properties, timeout).map(Connection)
    }

    /// Runs the statements of a script until one fails, and returns the result of the last. Its
    /// columns have physical values, which `Output::types` can export as Arrow's dates and times.
    pub fn execute(&mut self, script: &str, parameters: &Parameters) -> Result<Output> {
        self.execute_while(script, parameters, &mut || true)
    }

    /// Like [`Connection::execute`], but fails with `INTR` once `keep_waiting` returns false.
    pub fn execute_while(
        &mut self,
        script: &str,
        parameters: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        self.0.run(script, parameters, keep_waiting)
    }

    /// Parses a script, which can then run any number of times. A connection does that itself for
    /// the short scripts that it has run lately.
    pub fn prepare(&mut self, script: &str) -> Result<Arc<Prepared>> {
        self.0.prepare(script)
    }

    /// Like [`Connection::execute`], for a prepared script.
    pub fn execute_prepared(
        &mut self,
        script: &Prepared,
        parameters: &Parameters,
    ) -> Result<Output> {
        self.0.execute(script, parameters, &mut || true)
    }

    /// Runs one query without keeping its rows in memory. `each` gets one batch at a time, of which
    /// the first may be empty, and its error ends the query. The result has the row count and the
    /// warnings.
    pub fn stream(
        &mut self,
        query: &str,
        parameters: &Parameters,
        mut each: impl FnMut(Output) -> Result<()>,
    ) -> Result<Output> {
        let query = self.0.prepare(query)?;
        self.0.stream(&query, parameters, &mut || true, &mut each)
    }

    /// Runs one INSERT, UPDATE or DELETE for each set of values. If a row of an INSERT ... VALUES
    /// without DO UPDATE is invalid, none is written.
    pub fn execute_many(&mut self, statement: &str, sets: &[Parameters]) -> Result<Output> {
        let statement = self.0.prepare(statement)?;
        self.0.execute_many(&statement, sets, &mut || true)
    }

    /// Waits until a stored view or query has committed the results of an event store's version.
    ///
    /// Fails with `STATE` if a query on the way is paused or has failed, with `FOREIGN_VERSION` if
    /// none reads the version's topic, and with `TIMED_OUT`.
    pub fn wait_for(&self, name: &str, version: &Version, timeout: Duration) -> Result<()> {
        Client::from_admin(self.0.admin().clone()).wait_for(name, version, timeout)
    }

    /// Follows the result of a SELECT, from the first records of its topics on.
    pub fn subscribe(&self, query: &str, parameters: &Parameters) -> Result<Subscription> {
        self.0.subscribe(query, parameters).map(Subscription)
    }

    #[doc(hidden)]
    pub fn into_session(self) -> wellhead_session::Connection {
        self.0
    }
}

/// The changes of a query's result. The query runs on the caller's thread until it is dropped.
pub struct Subscription(PushQuery);

impl Subscription {
    /// Waits up to `wait` for changes. Returns None once the query has reached its LIMIT.
    ///
    /// A row of a table replaces the earlier one with its key, unless `Chunk::op` says that it is
    /// a deletion or an earlier version.
    pub fn poll(&mut self, wait: Duration) -> Result<Option<Vec<Chunk>>> {
        self.0.next(wait, &mut || true)
    }

    /// The warnings so far, including those about dropped records.
    pub fn warnings(&self) -> Vec<String> {
        self.0.all_warnings()
    }
}
