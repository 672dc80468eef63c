//! A blocking PostgreSQL session. It keeps no settings or prepared statements between transactions.

use super::tls::{Stream, Tls, TlsSettings};
use crate::io::Io;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Connection, Socket};
use wellhead_base::{Code, Error, Result};
use wellhead_bucket::options::Options;
use wellhead_bucket::with_causes;

/// Longer than `statement_timeout`, whose error is more precise.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(70);
/// The idle timeout releases the locks of a node that froze in a transaction.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = '60s';
    SET LOCAL lock_timeout = '5s';
    SET LOCAL idle_in_transaction_session_timeout = '15s';
    SET CONSTRAINTS ALL IMMEDIATE";

const TLS_HINT: &str = "; check the url's sslmode and sslrootcert. Unlike psql, a sink requires a \
    verified certificate by default, unless its connection has sslmode.libpq=true";

/// The code of errors that the values of a row cause, and that a retry would repeat.
pub const ROW_REJECTED: Code = Code::INVALID_RECORD;
/// The row needs a partition or a parent, or has children.
pub const ROW_DEPENDS: Code = Code::NOENT;
/// The row violates a unique or exclusion constraint.
pub const ROW_CONFLICTS: Code = Code::DUPLICATE_RESOURCE;
/// The row or the setup is at fault, as with a row-level security policy or a trigger's own error.
pub const ROW_SUSPECTED: Code = Code::POLICY_VIOLATION;
pub const ROW_ERRORS: [Code; 4] = [ROW_REJECTED, ROW_DEPENDS, ROW_CONFLICTS, ROW_SUSPECTED];
/// How the messages of [`ROW_CONFLICTS`] end, as a regular expression.
pub const CONFLICT_PATTERN: &str = "SQLSTATE 23(505|P01).$";
/// A view depends on a column, or its values have no cast to another type.
pub const NOT_ALTERABLE: Code = Code::UNSUPPORTED_FEATURE;

/// The address and credentials of a database.
#[derive(Clone)]
pub struct Server {
    config: Config,
    tls: TlsSettings,
}

impl Server {
    pub fn parse(url: &str, options: &mut Options<'_>) -> Result<Server> {
        super::url::parse(url, options).map(|(config, tls)| Server { config, tls })
    }

    pub fn connect(&self, io: &Io) -> Result<Session> {
        let tls = match self.config.get_ssl_mode() {
            SslMode::Disable => Tls(None),
            _ => Tls(Some(self.tls.connector()?)),
        };
        let (client, connection) =
            io.run(REQUEST_TIMEOUT, self.config.connect(tls))?.map_err(to_error)?;
        Ok(Session { io: io.clone(), client, connection })
    }
}

/// Dropping it closes the socket at once, which rolls back an open transaction.
pub struct Session {
    io: Io,
    client: Client,
    connection: Connection<Socket, Stream>,
}

impl Session {
    pub fn begin(&mut self) -> Result<()> {
        self.script(BEGIN)
    }

    pub fn script(&mut self, sql: &str) -> Result<()> {
        self.run(async |client| client.batch_execute(sql).await)
    }

    /// Runs one statement whose parameters are text, and returns its first column, also text.
    pub fn query(&mut self, sql: &str, parameters: &[&str]) -> Result<Vec<String>> {
        let typed: Vec<_> =
            parameters.iter().map(|p| (p as &(dyn ToSql + Sync), Type::TEXT)).collect();
        self.run(async |client| {
            client.query_typed(sql, &typed).await?.iter().map(|row| row.try_get(0)).collect()
        })
    }

    pub fn holds(&mut self, condition: &str, parameters: &[&str]) -> Result<bool> {
        Ok(!self.query(&format!("SELECT ''::text WHERE {condition}"), parameters)?.is_empty())
    }

    /// The rows of a statement, by the names of their columns.
    pub fn rows<T: DeserializeOwned>(&mut self, sql: &str, parameters: &[&str]) -> Result<Vec<T>> {
        let sql = format!("WITH result AS ({sql}) SELECT to_json(result)::text FROM result");
        let invalid =
            |e| Error::new(Code::BAD_MSG, format!("a wellhead_sink_ table is corrupt: {e}"));
        self.query(&sql, parameters)?
            .iter()
            .map(|row| serde_json::from_str(row).map_err(invalid))
            .collect()
    }

    /// Rolls `body` back if it fails. The outer error means that the transaction has failed too.
    pub fn savepoint<T>(&mut self, body: impl FnOnce(&mut Self) -> Result<T>) -> Result<Result<T>> {
        self.script("SAVEPOINT attempt")?;
        match body(self) {
            Ok(value) => self.script("RELEASE attempt").map(|()| Ok(value)),
            Err(e) if [Code::TRANSPORT, Code::TIMED_OUT, Code::DESTROY].contains(&e.code) => Err(e),
            Err(e) => match self.script("ROLLBACK TO attempt; RELEASE attempt") {
                Ok(()) => Ok(Err(e)),
                Err(_) => Err(e),
            },
        }
    }

    fn run<T>(
        &mut self,
        request: impl AsyncFnOnce(&Client) -> Result<T, tokio_postgres::Error>,
    ) -> Result<T> {
        self.io.run(REQUEST_TIMEOUT, async {
            tokio::select! {
                biased;
                result = request(&self.client) => result.map_err(to_error),
                closed = &mut self.connection => {
                    closed.map_err(to_error)?;
                    Err(Error::new(Code::TRANSPORT, "PostgreSQL closed the connection"))
                }
            }
        })?
    }
}

fn to_error(error: tokio_postgres::Error) -> Error {
    let Some(error) = error.as_db_error() else {
        let cause = with_causes(&error);
        let hint = if cause.contains("TLS") { TLS_HINT } else { "" };
        return Error::new(Code::TRANSPORT, format!("PostgreSQL: {cause}{hint}"));
    };
    let state = error.code().code();
    // Cardinality, data, constraints, limits such as an index entry's size, and a trigger's RAISE.
    let is_rejection = ["21", "22", "23", "54", "P0001"].iter().any(|c| state.starts_with(c));
    // The connection, the transaction, the statement's text, or the server's resources and state.
    let is_outage = ["08", "25", "28", "3D", "3F", "40", "42", "53", "55", "57", "58", "F0", "XX"]
        .iter()
        .any(|class| state.starts_with(class));
    let hint = match *error.code() {
        SqlState::INVALID_COLUMN_REFERENCE => "; add a primary key on the sink's key columns",
        _ => "",
    };
    let code = match *error.code() {
        SqlState::FOREIGN_KEY_VIOLATION | SqlState::RESTRICT_VIOLATION => ROW_DEPENDS,
        // No partition was found.
        SqlState::CHECK_VIOLATION if error.constraint().is_none() => ROW_DEPENDS,
        SqlState::UNIQUE_VIOLATION | SqlState::EXCLUSION_VIOLATION => ROW_CONFLICTS,
        SqlState::DEPENDENT_OBJECTS_STILL_EXIST
        | SqlState::FEATURE_NOT_SUPPORTED
        | SqlState::CANNOT_COERCE => NOT_ALTERABLE,
        _ if is_rejection => ROW_REJECTED,
        SqlState::INSUFFICIENT_PRIVILEGE => ROW_SUSPECTED,
        _ if is_outage => Code::FAIL,
        _ => ROW_SUSPECTED,
    };
    Error::new(code, format!("PostgreSQL: {} (SQLSTATE {state}){hint}", error.message()))
}
