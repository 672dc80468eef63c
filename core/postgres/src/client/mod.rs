//! One connection after its login: the loop over its messages, and the simple query protocol.
//!
//! PostgreSQL runs a script, or the messages up to a Sync, as one transaction. Here each statement
//! commits by itself, so an error says how many changes before it stay in effect.

mod execute;
mod extended;

use crate::backend::Backend;
use crate::error::{SqlError, SqlResult};
use crate::server::{CancelKey, Server};
use crate::settings::Settings;
use crate::wire::{Frame, Socket, violation};
use execute::{Execution, is_copy};
use extended::{Portal, Prepared};
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery};
use pgwire::messages::startup::{BackendKeyData, ParameterStatus, SecretKey};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use wellhead_base::SqlState;
use wellhead_broker::extension::Identity;
use wellhead_expr::postgres::zone::Zone;
use wellhead_session::Parameters;
use wellhead_sql::system::Login;

/// A suspended portal holds memory and disk that all connections share.
const SUSPENDED_IDLE_TIMEOUT: Duration = Duration::from_secs(600);
const ANONYMOUS: &str = "User:ANONYMOUS";

struct Client<'a> {
    server: &'a Server,
    socket: &'a mut Socket,
    identity: Identity,
    /// As of the login.
    password_deletions: u64,
    key: CancelKey<'a>,
    backend: Backend,
    /// What the settings mean for each statement.
    options: Options,
    /// The settings that the client was last told.
    reported: BTreeMap<&'static str, String>,
    statements: HashMap<String, Rc<Prepared>>,
    portals: HashMap<String, Portal>,
    /// The changes since the last ReadyForQuery.
    changes: usize,
    /// After an error in the extended protocol, the messages up to Sync are ignored.
    awaits_sync: bool,
}

#[derive(Clone, Copy)]
struct Options {
    zone: Zone,
    timeout: Option<Duration>,
    allows_incomplete: bool,
}

/// Serves a connection until the client ends it. The error is for the client.
pub fn run(
    server: &Arc<Server>,
    socket: &mut Socket,
    identity: Identity,
    mut parameters: BTreeMap<String, String>,
) -> SqlResult<()> {
    let (named, database) = (parameters.remove("user"), parameters.remove("database"));
    let settings = Settings::new(parameters, server.allows_incomplete)?;
    let key = server.register()?;
    let user = match (identity.principal(), named) {
        (ANONYMOUS, Some(named)) => named,
        (principal, _) => principal.trim_start_matches("User:").to_owned(),
    };
    let database = database.filter(|name| !name.is_empty()).unwrap_or(user.clone());
    let login = Login { user, database, id: key.id, ..Login::default() };
    let backend = Backend::new(server, &identity, settings, login)?;

    let mut client = Client {
        server,
        socket,
        password_deletions: server.host.password_deletions(&identity),
        identity,
        key,
        backend,
        options: Options { zone: Zone::UTC, timeout: None, allows_incomplete: false },
        reported: BTreeMap::new(),
        statements: HashMap::new(),
        portals: HashMap::new(),
        changes: 0,
        awaits_sync: false,
    };
    client.apply_settings();
    client.socket.send(&BackendKeyData::new(client.key.id, SecretKey::I32(client.key.secret)));
    client.ready()?;
    client.serve()
}

impl Client<'_> {
    fn serve(&mut self) -> SqlResult<()> {
        loop {
            let is_suspended = self.portals.values().any(Portal::is_suspended);
            let limit = if is_suspended { SUSPENDED_IDLE_TIMEOUT } else { Duration::MAX };
            let (idle, limits) = (self.server.idle_timeout.min(limit), &self.server.limits);
            let frame = self.socket.read(idle, &limits.buffers)?;

            let kind = frame.kind();
            match kind {
                b'X' => return Ok(()),
                b'S' => self.awaits_sync = false,
                _ if self.awaits_sync => continue,
                _ => {}
            }
            if let Err(e) = self.handle(frame) {
                self.report(e)?;
                self.awaits_sync = kind != b'Q';
            }
            // An error is sent at once, since the client may be waiting without a Sync.
            match kind {
                b'Q' | b'S' => self.ready()?,
                _ if kind == b'H' || self.awaits_sync => self.socket.flush()?,
                _ => self.socket.flush_if_full()?,
            }
        }
    }

    fn handle(&mut self, mut frame: Frame) -> SqlResult<()> {
        let (host, identity) = (&self.server.host, &self.identity);
        if host.is_deleted(identity) || host.password_deletions(identity) > self.password_deletions
        {
            let why = format!("{} was deleted", self.identity.principal());
            return Err(SqlError::fatal(SqlState::InvalidAuthorizationSpecification, why));
        }
        // A request to cancel concerns only the statement that runs when it arrives.
        self.key.is_canceled.store(false, Relaxed);
        let _slot = frame.is_large().then(|| self.await_large_slot()).transpose()?;

        match frame.decode()? {
            Message::Query(query) => {
                self.run_script(&query.query).map_err(|e| e.located(&query.query))
            }
            Message::Parse(parse) => self.parse(parse),
            Message::Bind(bind) => self.bind(bind),
            Message::Describe(describe) => self.describe(describe),
            Message::Execute(execute) => self.execute_portal(execute),
            Message::Close(close) => self.close(close),
            // A client may still be sending the data of a COPY that was refused.
            Message::CopyData(_) | Message::CopyDone(_) | Message::CopyFail(_) => Ok(()),
            Message::Sync(_) | Message::Flush(_) => Ok(()),
            _ => Err(violation("the message is not valid after the login")),
        }
    }

    fn await_large_slot(&mut self) -> SqlResult<tokio::sync::OwnedSemaphorePermit> {
        let slots = &self.server.limits.large_messages;
        let mut watch = self.watch();
        let slot = slots.acquire(&mut || watch.goes_on());
        slot.map_err(|e| watch.stop.unwrap_or_else(|| e.into()))
    }

    /// A syntax error anywhere runs none of the statements.
    fn run_script(&mut self, script: &str) -> SqlResult<()> {
        self.statements.remove("");
        self.portals.remove("");
        let prepared = self.backend.prepare(script)?;
        let values = &Parameters::new();
        let mut bound = self.backend.bind(&prepared, values)?;
        let count = bound.statements.len();
        if count == 0 {
            self.socket.send(&EmptyQueryResponse::new());
        }

        let mut dialect = self.backend.settings.dialect();
        for at in 0..count {
            // An earlier statement may have set another time zone.
            if std::mem::replace(&mut dialect, self.backend.settings.dialect()) != dialect {
                bound = self.backend.bind(&prepared, values)?;
            }
            let script = &bound.statements[..];
            let fields = self.describe_statement(&script[at], &[])?.fields;
            if !fields.is_empty() && !is_copy(&script[at]) {
                self.send_fields(&fields);
            }

            let prepared = (count == 1).then_some((&*prepared, values));
            let execution = Execution { script, at, prepared, fields: &fields, is_limited: false };
            let mut result = self.execute(execution)?;
            self.send_rows(&mut result, u64::MAX)?;
        }
        Ok(())
    }

    /// Fails if the error ends the connection.
    fn report(&mut self, mut error: SqlError) -> SqlResult<()> {
        if self.changes > 0 {
            error = error.with_detail(format!(
                "The {} change(s) before it in this batch stay in effect: each commits by itself.",
                self.changes
            ));
        }
        if error.is_fatal {
            return Err(error);
        }
        self.backend.transaction.note_failure();
        self.socket.send(&error.response());
        Ok(())
    }

    fn ready(&mut self) -> SqlResult<()> {
        if !self.backend.transaction.is_open() {
            self.portals.clear();
            if self.backend.settings.end_transaction() {
                self.apply_settings();
            }
        }
        self.changes = 0;
        self.socket.send(&ReadyForQuery::new(self.backend.transaction.status()));
        self.socket.flush()
    }

    fn apply_settings(&mut self) {
        self.backend.apply_settings();
        let settings = &self.backend.settings;
        self.options = Options {
            zone: Zone::parse(settings.dialect().zone()).expect("the zone was checked"),
            timeout: settings.statement_timeout(),
            allows_incomplete: settings.is_on(crate::settings::ALLOW_INCOMPLETE),
        };
        for (name, value) in settings.reported() {
            if self.reported.insert(name, value.to_owned()).is_none_or(|old| old != value) {
                self.socket.send(&ParameterStatus::new(name.to_owned(), value.to_owned()));
            }
        }
    }
}
