//! The objects behind the handles of a connection and of a prepared statement.

use crate::result_handle::QueryResult;
use parking_lot::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead::sql::{Parameters, Prepared, SessionConnection};
use wellhead_base::{Code, Error, Result};

/// That of a main thread, since planning is recursive.
const STACK_BYTES: usize = 8 << 20;

pub struct Connection {
    session: Mutex<Option<SessionConnection>>,
    timeout: Duration,
    is_closed: AtomicBool,
    /// The result of the latest query, which holds the session until it has all its rows.
    streamed: Mutex<Weak<QueryResult>>,
}

#[derive(Clone)]
pub struct Statement {
    connection: Arc<Connection>,
    prepared: Arc<Prepared>,
}

impl Connection {
    pub(crate) fn new(properties: &[(String, String)], timeout: Duration) -> Result<Connection> {
        let session = wellhead::sql::Connection::with_properties(properties, timeout)?;
        Ok(Connection {
            session: Mutex::new(Some(session.into_session())),
            timeout,
            is_closed: false.into(),
            streamed: Mutex::default(),
        })
    }

    pub(crate) fn ping(&self) -> Result<()> {
        self.call(|session| session.admin().describe_cluster(self.timeout).map(drop))
    }

    pub(crate) fn prepare(self: Arc<Self>, script: &str) -> Result<Statement> {
        let prepared = self.call(|session| session.prepare(script))?;
        Ok(Statement { connection: self, prepared })
    }

    /// Interrupts a statement that runs, which then ends the session.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, SeqCst);
        if let Some(result) = self.streamed.lock().upgrade() {
            result.interrupt();
        }
        self.end_if_closed();
    }

    fn end_if_closed(&self) {
        if !self.is_open()
            && let Some(mut session) = self.session.try_lock()
        {
            *session = None;
        }
    }

    fn is_open(&self) -> bool {
        !self.is_closed.load(SeqCst)
    }

    /// Runs after the latest query, whose unread rows it leaves in memory.
    fn call<T>(&self, body: impl FnOnce(&mut SessionConnection) -> Result<T>) -> Result<T> {
        if let Some(result) = self.streamed.lock().upgrade() {
            result.buffer_all();
        }
        self.with_session(body)
    }

    fn with_session<T>(&self, body: impl FnOnce(&mut SessionConnection) -> Result<T>) -> Result<T> {
        let outcome = match self.session.lock().as_mut() {
            Some(session) if self.is_open() => body(session),
            _ => Err(Error::new(Code::STATE, "the connection is closed")),
        };
        self.end_if_closed();
        outcome
    }
}

impl Statement {
    /// Returns once the script has ended, or a query has more rows than its result holds.
    pub(crate) fn execute(self, values: Parameters, is_plain: bool) -> Result<Arc<QueryResult>> {
        let connection = &self.connection;
        let finished = connection.call(|session| {
            if self.prepared.is_query() {
                // A thread would take longer than a lookup.
                return Ok(session.try_lookup(&self.prepared, &values, connection.timeout));
            }
            session.execute(&self.prepared, &values, &mut || connection.is_open()).map(Some)
        })?;

        let result = Arc::new(QueryResult::new(is_plain));
        match finished {
            Some(output) => result.finish(Ok(output)),
            None => self.stream(values, result.clone())?,
        }
        result.wait_for_start()?;
        Ok(result)
    }

    fn stream(self, values: Parameters, result: Arc<QueryResult>) -> Result<()> {
        let Statement { connection, prepared } = self;
        let earlier = std::mem::replace(&mut *connection.streamed.lock(), Arc::downgrade(&result));
        if let Some(earlier) = earlier.upgrade() {
            earlier.buffer_all();
        }

        let run = move || {
            let is_wanted = &mut || connection.is_open() && result.is_wanted();
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                connection.with_session(|session| {
                    session.stream(&prepared, &values, is_wanted, &mut |part| result.add(part))
                })
            }));
            let failed = |_| Err(Error::new(Code::FAIL, "internal error: the query has panicked"));
            result.finish(outcome.unwrap_or_else(failed));
        };
        std::thread::Builder::new()
            .name("wellhead-query".into())
            .stack_size(STACK_BYTES)
            .spawn(run)
            .map(drop)
            .map_err(|e| Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a thread: {e}")))
    }
}
