//! Describes and runs the statements of the engine, as the connection's user.

use crate::catalog::{self, Table, Translation};
use crate::error::{SqlError, SqlResult};
use crate::limits::Slots;
use crate::rows::{Field, RowWriter};
use crate::server::Server;
use crate::settings::{ALLOW_INCOMPLETE, READ_ONLY, Settings};
use crate::tables::{self, pg_type, target};
use crate::transaction::Transaction;
use crate::types::PgType;
use std::any::Any;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Error, Result, SqlState};
use wellhead_broker::extension::{ClientAccess, Identity};
use wellhead_session::{
    Connection, Namespace, Parameters, RowSink, Scope, SessionOptions, sandbox,
};
use wellhead_sql::syntax::{Action, NewRows, Parsed, Statement};

/// For each request to the cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const COLUMNS_MAX: usize = i16::MAX as usize;
const UNNAMED: &str = "?column?";

pub struct Backend {
    connection: Connection,
    _access: ClientAccess,
    bulk_writes: Slots,
    pub settings: Settings,
    pub transaction: Transaction,
    pub user: String,
    pub database: String,
    pub id: i32,
    /// `set_config` has run since the caller last cleared this.
    pub has_new_settings: bool,
    /// Likewise, a statement has changed the cluster.
    pub has_changed: bool,
}

pub struct Described {
    /// None for a placeholder that nothing gives a type.
    pub parameters: Vec<Option<PgType>>,
    /// Empty if the statement returns no rows.
    pub fields: Vec<Field>,
}

/// What a statement has done.
#[derive(Default)]
pub struct Effect {
    /// Replaces the statement's first words in the command tag.
    pub verb: Option<&'static str>,
    /// The rows that it has written. Those of a query are counted as they are sent.
    pub count: Option<u64>,
    pub notice: Option<String>,
}

impl Backend {
    pub fn new(server: &Arc<Server>, identity: &Identity, settings: Settings) -> Result<Backend> {
        let access = server.host.client_access(identity, "")?;
        let mut names = Namespace::new(&access.properties(), REQUEST_TIMEOUT)?;
        // Its URL would be asked without the user's credentials.
        names.uses_cluster_registry = server.host.is_super_user(identity);
        let (host, user) = (server.host.clone(), identity.clone());
        names.client.set_local_node(Box::new(move |body| host.try_call_as(&user, body)));

        let bulk_writes = server.limits.bulk_writes.clone();
        let (memory, server) = (server.limits.query_memory, server.clone());
        let admit = move |scope: &Scope, keep_waiting: &mut dyn FnMut() -> bool| {
            let (limits, is_scan) = (&server.limits, !scope.topics().is_empty());
            let slots = if is_scan { &limits.scans } else { &limits.computations };
            slots.acquire(keep_waiting).map(|slot| Box::new(slot) as Box<dyn Any>)
        };
        let mut options = SessionOptions::default();
        options.guard = Some(sandbox::check_query);
        options.admission = Some(Arc::new(admit));
        // The users share the broker's disk, so their data is never cached.
        (options.memory_limit, options.cache) = (Some(memory), Some(false));
        options.streams_properties = vec![("state.max.bytes".into(), memory.bytes().to_string())];
        options.keeps_physical = true;

        Ok(Backend {
            connection: Connection::with_options(names, options),
            _access: access,
            bulk_writes,
            settings,
            transaction: Transaction::default(),
            user: String::new(),
            database: String::new(),
            id: 0,
            has_new_settings: false,
            has_changed: false,
        })
    }

    pub fn discard_temporaries(&mut self) {
        let declared = &mut self.connection.names_mut().declared;
        let names: Vec<_> = declared.entries().map(|entry| entry.name.clone()).collect();
        names.iter().for_each(|name| declared.forget(name));
    }

    pub fn apply_settings(&mut self) {
        *self.connection.dialect_mut() = self.settings.dialect();
        self.connection.options_mut().refuses_unreadable = !self.settings.is_on(ALLOW_INCOMPLETE);
    }

    /// Fails for a syntax error, without a request to the cluster.
    pub fn check_syntax(&self, text: &str) -> SqlResult<()> {
        let Err(e) = self.connection.parse(text) else { return Ok(()) };
        // A query of the catalog may have syntax that only its translation knows.
        let is_translated = catalog::translate(text, self).map_or(true, |found| found.is_some());
        if is_translated { Ok(()) } else { Err(e.into()) }
    }

    /// `declared` has an entry for each placeholder.
    pub fn describe(&mut self, text: &str, declared: &[Option<PgType>]) -> SqlResult<Described> {
        let (parsed, translation) = self.parse(text)?;
        let mut parameters = declared.to_vec();
        for (at, ty) in translation.parameters {
            parameters.get_mut(at).into_iter().for_each(|known| _ = known.get_or_insert(ty));
        }
        let targets = parameters.iter().map(|ty| ty.map(target)).collect();
        let described = self.connection.describe(&parsed, targets);
        let described = described.map_err(|e| of_written_text(e, translation.sql.is_empty()))?;
        for (known, inferred) in parameters.iter_mut().zip(&described.parameters) {
            *known = known.or(inferred.as_ref().map(|ty| PgType { modifier: -1, ..pg_type(ty) }));
        }

        if described.columns.len() > COLUMNS_MAX {
            let why = format!("a result can have at most {COLUMNS_MAX} columns");
            return Err(SqlError::new(SqlState::TooManyColumns, why));
        }
        // The engine renames repeated names, and names a placeholder after its value.
        let names: HashSet<_> = described.columns.iter().map(|(name, _)| name).collect();
        let has_stable_names = names.len() == described.columns.len() && translation.sql.is_empty();
        let may_have_wildcard = has_stable_names && text.contains('*');

        let mut hints = translation.columns.into_iter();
        let fields = described.columns.into_iter().map(|(name, ty)| {
            let (hint, ty) = (hints.next().unwrap_or_default(), pg_type(&ty));
            let ty = hint.ty.filter(|hinted| hinted.widest() == ty.widest()).unwrap_or(ty);
            let checks_name = may_have_wildcard && name != UNNAMED && !name.contains('\0');
            let name = hint.name.unwrap_or(name).replace('\0', "");
            Field { name, ty, is_binary: false, checks_name }
        });
        Ok(Described { parameters, fields: fields.collect() })
    }

    /// `following` are the next statements of its script, from which an edit takes its dependents.
    pub fn run(
        &mut self,
        text: &str,
        parameters: Option<&Parameters>,
        following: &[&str],
        writer: &mut RowWriter<'_>,
    ) -> SqlResult<Effect> {
        let Some(parameters) = parameters else {
            return self.run_bound(text, following, writer).map(|(effect, _)| effect);
        };
        if let Some(mut found) = self.connection.repeat_lookup(text, parameters, REQUEST_TIMEOUT) {
            writer.warnings(std::mem::take(&mut found.warnings));
            writer.replay(found)?;
            return Ok(Effect { verb: Some("SELECT"), ..Effect::default() });
        }

        let bound = parameters.bind(text)?;
        let (effect, parsed) =
            self.run_bound(&bound.text, following, writer).map_err(|mut e| {
                e.error = bound.relocate(&e.error);
                e
            })?;
        self.connection.remember_lookup(text, parameters, &parsed);
        Ok(effect)
    }

    fn run_bound(
        &mut self,
        text: &str,
        following: &[&str],
        writer: &mut RowWriter<'_>,
    ) -> SqlResult<(Effect, Parsed)> {
        let (parsed, translation) = self.parse(text)?;
        if !parsed.statement.is_read() {
            return Ok((self.change(&parsed, following, writer)?, parsed));
        }

        self.connection.read(&parsed, writer)?;
        for (name, value, is_local) in &translation.settings {
            self.settings.set(name, Some(value), *is_local)?;
            self.has_new_settings = true;
        }
        let is_query =
            matches!(&parsed.statement, Statement::OneOff { query, .. } if !query.explains());
        Ok((Effect { verb: is_query.then_some("SELECT"), ..Effect::default() }, parsed))
    }

    fn change(
        &mut self,
        parsed: &Parsed,
        following: &[&str],
        writer: &mut RowWriter<'_>,
    ) -> SqlResult<Effect> {
        if !matches!(parsed.statement, Statement::Temporary(_)) || self.transaction.is_open() {
            self.check_may_write()?;
        }
        let (mut script, is_edit) =
            (vec![parsed.clone()], matches!(parsed.statement, Statement::Replace(_)));
        for text in following.iter().take_while(|_| is_edit) {
            let Ok(statements) = self.connection.parse(text) else { break };
            sandbox::check_script(&statements)?;
            script.extend(statements);
        }

        let keep_waiting = &mut || writer.watch.goes_on();
        let slot = is_bulk_write(parsed).then(|| self.bulk_writes.acquire(keep_waiting));
        let _slot = slot.transpose()?;
        let mut output = self.connection.statement(&script, 0, keep_waiting)?;
        self.has_changed = true;
        // It is done, even if a cancel request came meanwhile.
        writer.watch.stop.take_if(|stop| !stop.is_fatal);
        let verb = match &parsed.statement {
            Statement::Change(change) => match &change.action {
                Action::Insert { .. } => Some("INSERT 0"),
                Action::Update(update) if update.assignments.is_empty() => Some("DELETE"),
                Action::Update(_) => Some("UPDATE"),
                Action::Create { .. } => Some("SELECT"),
            },
            _ => None,
        };
        let count = Some(output.row_count.unwrap_or(0));
        let notice = (is_edit || output.message.contains('\n')).then(|| output.message.clone());
        writer.note(std::mem::take(&mut output.warnings));
        writer.replay(output)?;
        Ok(Effect { verb, count, notice })
    }

    fn check_may_write(&self) -> SqlResult<()> {
        let why = if self.transaction.is_open() {
            "a transaction can only read, because ROLLBACK could not undo a change: turn on the \
             driver's autocommit, or run the statement without BEGIN"
        } else if self.settings.is_on(READ_ONLY) {
            "this session is read-only: SET default_transaction_read_only = off"
        } else {
            return Ok(());
        };
        Err(SqlError::new(SqlState::ReadOnlySqlTransaction, why))
    }

    fn parse(&self, text: &str) -> SqlResult<(Parsed, Translation)> {
        let translation = catalog::translate(text, self)?;
        let sql = translation.as_ref().map_or(text, |translation| &translation.sql);
        let statements = self.connection.parse(sql).map_err(|e| of_written_text(e, sql == text))?;
        sandbox::check_script(&statements)?;

        match <[Parsed; 1]>::try_from(statements) {
            Ok([Parsed { statement: Statement::Select(_), .. }]) => Err(SqlError::new(
                SqlState::FeatureNotSupported,
                "a query with EMIT does not end: remove EMIT, or store it as a materialized view",
            )),
            Ok([Parsed { statement: Statement::Set(_), .. }]) | Err(_) => {
                Err(SqlError::new(SqlState::SyntaxError, "expected one statement"))
            }
            Ok([parsed]) => Ok((parsed, translation.unwrap_or_default())),
        }
    }
}

/// A position in a translated query means nothing to the client.
fn of_written_text(e: Error, is_as_written: bool) -> Error {
    if is_as_written { e } else { e.without_position() }
}

fn is_bulk_write(parsed: &Parsed) -> bool {
    let Statement::Change(change) = &parsed.statement else { return false };
    matches!(change.action, Action::Create { .. } | Action::Insert { rows: NewRows::Query(_), .. })
}

impl catalog::Context for Backend {
    fn tables(&self) -> Result<Vec<Table>> {
        tables::list(self.connection.names())
    }

    fn setting(&self, name: &str) -> Result<String> {
        let found = self.settings.get(name).map_err(|e| e.error);
        found.map(|(_, value)| value.to_owned())
    }

    fn user(&self) -> &str {
        &self.user
    }

    fn database(&self) -> &str {
        &self.database
    }

    fn connection_id(&self) -> i32 {
        self.id
    }
}
