//! A blocking PostgreSQL session. It keeps no settings or prepared statements between transactions.

use super::tls::{Stream, Tls};
use crate::io::{Io, with_causes};
use crate::options::Options;
use crate::trust::tls_client;
use std::time::Duration;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Connection, Socket};
use wellhead_base::{Code, Error, Result};

/// For each host of the URL.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than `statement_timeout`, whose error is more precise.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(70);
/// The idle timeout releases the locks of a node that froze in a transaction.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = '60s';
    SET LOCAL lock_timeout = '5s';
    SET LOCAL idle_in_transaction_session_timeout = '15s';
    SET CONSTRAINTS ALL IMMEDIATE";

/// The code of errors that the values of a row cause, and that a retry would repeat.
pub const ROW_REJECTED: Code = Code::INVALID_RECORD;

/// The address and credentials of a database.
#[derive(Clone)]
pub struct Server {
    config: Config,
    ca_location: Option<String>,
}

impl Server {
    pub fn parse(url: &str, options: &mut Options<'_>) -> Result<Server> {
        // TLS always verifies the certificate and the host name here.
        let mut config = (url.replace("sslmode=verify-full", "sslmode=require").parse::<Config>())
            .ok()
            .filter(|config| config.get_user().is_some() && !config.get_hosts().is_empty())
            .ok_or_else(|| {
                Error::invalid_arg(
                    "the url must be postgresql://USER@HOST:PORT/DATABASE, optionally with \
                     ?sslmode=disable; a CA file belongs in ssl.ca.location",
                )
            })?;
        if config.get_ssl_mode() != SslMode::Disable {
            config.ssl_mode(SslMode::Require);
        }
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        if config.get_application_name().is_none() {
            config.application_name("wellhead");
        }
        if let Some(password) = options.get("password") {
            config.password(password);
        }
        Ok(Server { config, ca_location: options.get("ssl.ca.location").map(str::to_owned) })
    }

    pub fn connect(&self, io: &Io) -> Result<Session> {
        let tls = match self.config.get_ssl_mode() {
            SslMode::Disable => Tls(None),
            _ => Tls(Some(tls_client(self.ca_location.as_deref())?.connector())),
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
        return Error::new(Code::TRANSPORT, format!("PostgreSQL: {}", with_causes(&error)));
    };
    let state = error.code().code();
    // Cardinality, data, constraints, limits such as an index entry's size, and a trigger's RAISE.
    let is_rejection = ["21", "22", "23", "54", "P0001"].iter().any(|c| state.starts_with(c));
    let hint = match *error.code() {
        SqlState::INVALID_COLUMN_REFERENCE => "; add a primary key on the sink's key columns",
        _ => "",
    };
    Error::new(
        if is_rejection { ROW_REJECTED } else { Code::FAIL },
        format!("PostgreSQL: {} (SQLSTATE {state}){hint}", error.message()),
    )
}
