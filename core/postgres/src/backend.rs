//! Describes and runs the statements of the engine, as the connection's user.

use crate::error::{SqlError, SqlResult};
use crate::limits::Slots;
use crate::rows::{Field, RowWriter};
use crate::server::Server;
use crate::settings::{ALLOW_INCOMPLETE, READ_ONLY, Settings};
use crate::transaction::Transaction;
use std::any::Any;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Result, SqlState};
use wellhead_broker::extension::{ClientAccess, Identity};
use wellhead_session::{
    Connection, Namespace, Parameters, Prepared, Scope, SessionOptions, sandbox,
};
use wellhead_sql::syntax::{Action, NewRows, Parsed, Statement};
use wellhead_sql::system::Login;
use wellhead_sql::system::types::{PgType, pg_type, target};
use wellhead_sql::{BoundScript, setting_changes, with_large_stack_while};

/// For each request to the cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const COLUMNS_MAX: usize = i16::MAX as usize;
/// A shorter statement is described too soon for a cancel request to matter.
const LONG_STATEMENT_BYTES: usize = 4096;
const UNNAMED: &str = "?column?";

pub struct Backend {
    connection: Connection,
    _access: ClientAccess,
    bulk_writes: Slots,
    pub settings: Settings,
    pub transaction: Transaction,
    login: Login,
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
    pub fn new(
        server: &Arc<Server>,
        identity: &Identity,
        settings: Settings,
        login: Login,
    ) -> Result<Backend> {
        let access = server.host.client_access(identity, "")?;
        let mut names = Namespace::new(&access.properties(), REQUEST_TIMEOUT)?;
        // Its URL would be asked without the user's credentials.
        names.uses_cluster_registry = server.host.is_super_user(identity);
        let (host, user) = (server.host.clone(), identity.clone());
        names.client.set_local_node(Box::new(move |body| host.try_call_as(&user, body)));

        let bulk_writes = server.limits.bulk_writes.clone();
        let planning_limit = Some(server.limits.planning_memory);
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
        options.planning_limit = planning_limit;

        Ok(Backend {
            connection: Connection::with_options(names, options),
            _access: access,
            bulk_writes,
            settings,
            transaction: Transaction::default(),
            login,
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
        let options = self.connection.options_mut();
        options.refuses_unreadable = !self.settings.is_on(ALLOW_INCOMPLETE);
        options.login =
            Some(Arc::new(Login { settings: self.settings.all(), ..self.login.clone() }));
    }

    /// Fails for a syntax error, without a request to the cluster.
    pub fn prepare(&mut self, text: &str) -> SqlResult<Arc<Prepared>> {
        Ok(self.connection.prepare(text)?)
    }

    pub fn bind(&self, prepared: &Prepared, values: &Parameters) -> SqlResult<BoundScript> {
        let bound = self.connection.bind(prepared, values)?;
        sandbox::check_script(&bound.statements).map_err(|e| bound.relocate(&e))?;
        Ok(bound)
    }

    /// `declared` has an entry for each placeholder.
    pub fn describe(
        &mut self,
        parsed: &Parsed,
        declared: &[Option<PgType>],
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> SqlResult<Described> {
        check_ends(parsed)?;
        let mut parameters = declared.to_vec();
        let targets = parameters.iter().map(|ty| ty.map(target)).collect();
        let connection = &mut self.connection;
        let describe = move || connection.describe(parsed, targets);
        let described = match parsed.text.len() {
            ..LONG_STATEMENT_BYTES => describe(),
            _ => with_large_stack_while(keep_waiting, describe),
        }?;
        for (known, inferred) in parameters.iter_mut().zip(&described.parameters) {
            *known = known.or(inferred.as_ref().map(|ty| PgType { modifier: -1, ..pg_type(ty) }));
        }

        if described.columns.len() > COLUMNS_MAX {
            let why = format!("a result can have at most {COLUMNS_MAX} columns");
            return Err(SqlError::new(SqlState::TooManyColumns, why));
        }
        // The engine renames repeated names, and names a placeholder after its value.
        let names: HashSet<_> = described.columns.iter().map(|(name, _)| name).collect();
        let may_have_wildcard = names.len() == described.columns.len() && parsed.text.contains('*');

        let fields = described.columns.into_iter().map(|(name, ty)| {
            let checks_name = may_have_wildcard && name != UNNAMED && !name.contains('\0');
            let (name, ty) = (name.replace('\0', ""), pg_type(&ty));
            Field { name, ty, is_binary: false, checks_name }
        });
        Ok(Described { parameters, fields: fields.collect() })
    }

    /// Runs `script[at]`. A script of one statement has its `prepared` form, which keeps its plan.
    pub fn run(
        &mut self,
        script: &[Parsed],
        at: usize,
        prepared: Option<(&Prepared, &Parameters)>,
        writer: &mut RowWriter<'_>,
    ) -> SqlResult<Effect> {
        let parsed = &script[at];
        check_ends(parsed)?;
        if !parsed.statement.is_read() {
            return self.change(script, at, writer);
        }

        let query = parsed.statement.query();
        let settings = query.map(setting_changes).transpose()?.unwrap_or_default();
        match prepared {
            Some((prepared, values)) => self.connection.query(prepared, values, writer)?,
            None => self.connection.read(parsed, writer)?,
        }
        for (name, value, is_local) in &settings {
            self.settings.set(name, Some(value), *is_local)?;
            self.has_new_settings = true;
        }

        let is_query =
            matches!(&parsed.statement, Statement::OneOff { query, .. } if !query.explains());
        Ok(Effect { verb: is_query.then_some("SELECT"), ..Effect::default() })
    }

    fn change(
        &mut self,
        script: &[Parsed],
        at: usize,
        writer: &mut RowWriter<'_>,
    ) -> SqlResult<Effect> {
        let parsed = &script[at];
        if !matches!(parsed.statement, Statement::Temporary(_)) || self.transaction.is_open() {
            self.check_may_write()?;
        }

        let is_edit = matches!(parsed.statement, Statement::Replace(_));
        let keep_waiting = &mut || writer.watch.goes_on();
        let slot = is_bulk_write(parsed).then(|| self.bulk_writes.acquire(keep_waiting));
        let _slot = slot.transpose()?;
        let mut output = self.connection.statement(script, at, keep_waiting)?;
        self.has_changed = true;
        // It is done, even if a cancel request came meanwhile.
        writer.watch.stop.take_if(|stop| !stop.is_fatal);
        let verb = match &parsed.statement {
            Statement::Change(change) => match &*change.action {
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
}

fn check_ends(parsed: &Parsed) -> SqlResult<()> {
    if let Statement::Select(_) = parsed.statement {
        let why = "a query with EMIT does not end: remove EMIT, or store it as a materialized view";
        return Err(SqlError::new(SqlState::FeatureNotSupported, why));
    }
    Ok(())
}

fn is_bulk_write(parsed: &Parsed) -> bool {
    let Statement::Change(change) = &parsed.statement else { return false };
    matches!(*change.action, Action::Create { .. } | Action::Insert { rows: NewRows::Query(_), .. })
}
