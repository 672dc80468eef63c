//! A connection runs every statement. What it creates is stored, unless it is TEMPORARY.
//!
//! A front end has three calls: `prepare` parses a script, `describe` gives the types of its
//! placeholders and columns, and `execute` runs it with values. One that presents each statement
//! itself calls `bind`, and then `read` or `statement`.
//!
//! A one-off query first waits for the stored queries that feed it, and fails if one is stopped. A
//! lookup by key waits only if this process has changed something since that table's last lookup.
//! Otherwise each lookup beside a busy producer would force a commit.

use crate::change::{Execution, Tables};
use crate::collector::{Collector, EachPart};
use crate::information_schema;
use crate::lookup::KeyLookup;
use crate::namespace::Namespace;
use crate::origin::Origin;
use crate::prepared::{Prepared, PreparedCache};
use crate::push::PushQuery;
use crate::scope::Scope;
use crate::session::{Session, SessionOptions};
use crate::sink::{Output, RowSink};
use crate::stored::StatementResult;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_client::Admin;
use wellhead_expr::notice::{Notice, NoticeKind};
use wellhead_sql::parse::{self, Grammar};
use wellhead_sql::syntax::{Parsed, Show, Statement};
use wellhead_sql::{BoundScript, Describer, Mode, Parameters, Postgres, Script, with_large_stack};
use wellhead_streams_sql::Catalog;

/// Counts the changes of the whole process, because a pool may read on another connection than it
/// has written on.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// Makes the next lookups of all connections wait for what this process has written.
pub fn note_change() {
    CHANGES.fetch_add(1, SeqCst);
}

pub struct Connection {
    pub(crate) session: Session,
    /// By table: the count of changes that its rows were last known to include.
    current_tables: HashMap<String, u64>,
    prepared: PreparedCache,
    pub(crate) dialect: Postgres,
    /// Counts the statements that have changed its [`Settings`].
    revision: u64,
    pub(crate) tables: Tables,
}

/// What SET and CREATE TEMPORARY have left on a connection.
#[derive(Clone)]
pub struct Settings {
    /// It is higher in the later settings of a connection.
    pub revision: u64,
    dialect: Postgres,
    declared: Catalog,
}

impl Connection {
    /// Takes the properties of a client and of a schema registry. `timeout` limits each request.
    /// Results have physical values. `max.timestamp.ahead.ms` applies to queries with EMIT.
    pub fn new(properties: &[(String, String)], timeout: Duration) -> Result<Connection> {
        let (streams_properties, client): (Vec<_>, Vec<_>) =
            properties.iter().cloned().partition(|(name, _)| name == "max.timestamp.ahead.ms");
        let options =
            SessionOptions { keeps_physical: true, streams_properties, ..Default::default() };
        Ok(Connection::with_options(Namespace::new(&client, timeout)?, options))
    }

    pub fn with_options(names: Namespace, options: SessionOptions) -> Connection {
        Connection {
            session: Session::new(names, options),
            current_tables: HashMap::new(),
            prepared: PreparedCache::default(),
            dialect: Postgres::default(),
            revision: 0,
            tables: Tables::default(),
        }
    }

    /// A connection with the same clients and settings, whose statements do not wait for this one.
    #[must_use]
    pub fn duplicate(&self) -> Connection {
        let copy = Connection::with_options(self.names().clone(), self.session.options.clone());
        Connection { dialect: self.dialect.clone(), ..copy }
    }

    pub fn settings(&self) -> Settings {
        let (dialect, declared) = (self.dialect.clone(), self.names().declared.clone());
        Settings { revision: self.revision, dialect, declared }
    }

    /// Continues with the settings of another connection to the same cluster.
    pub fn restore(&mut self, Settings { revision, dialect, mut declared }: Settings) {
        declared.registry.clone_from(&self.names().declared.registry);
        (self.revision, self.dialect) = (revision, dialect);
        self.names_mut().declared = declared;
    }

    /// A text with the same meaning for any reader.
    pub fn with_dialect(&self, script: &str) -> String {
        script.to_owned() + &self.dialect.clause()
    }

    /// Parses a script, unless the connection has done so before. It sends no request.
    pub fn prepare(&mut self, text: &str) -> Result<Arc<Prepared>> {
        if let Some(known) = self.prepared_before(text) {
            return Ok(known.clone());
        }
        let prepared = Arc::new(Prepared::new(self.parse(text, self.grammar())?));
        self.prepared.add(&prepared);
        Ok(prepared)
    }

    /// What [`Connection::prepare`] would return without parsing.
    #[doc(hidden)]
    pub fn prepared_before(&self, text: &str) -> Option<&Arc<Prepared>> {
        self.prepared.get(text).filter(|known| *known.script.dialect() == self.dialect)
    }

    fn grammar(&self) -> Grammar {
        if self.session.options.login.is_some() { Grammar::Protocol } else { Grammar::Connection }
    }

    fn parse(&self, text: &str, grammar: Grammar) -> Result<Script> {
        let SessionOptions { planning_limit, memory_limit, .. } = self.session.options;
        if let Some(limit) = planning_limit.or(memory_limit)
            && Script::memory_bytes(text) > limit.bytes()
        {
            let why = format!(
                "the statement is too long for the memory limit of {} MiB: pass a list as one \
                 parameter, or send fewer rows at once",
                limit.bytes() >> 20
            );
            return Err(Error::sql(SqlState::ProgramLimitExceeded, why));
        }
        Script::parse(text, &self.dialect, grammar)
    }

    /// The statements with their values, in the connection's current time zone.
    pub fn bind(&self, prepared: &Prepared, values: &Parameters) -> Result<BoundScript> {
        if *prepared.script.dialect() == self.dialect {
            return prepared.script.bind(values);
        }
        self.parse(prepared.script.text(), self.grammar())?.bind(values)
    }

    /// Prepares a script and executes it.
    pub fn run(
        &mut self,
        script: &str,
        values: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        let prepared = self.prepare(script)?;
        self.execute(&prepared, values, keep_waiting)
    }

    /// Runs the statements of a script until one fails. The result has the rows or the row count
    /// of the last one, and the messages and warnings of all. If `keep_waiting` returns false, the
    /// call fails with `INTR`.
    pub fn execute(
        &mut self,
        prepared: &Prepared,
        values: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        if prepared.is_query() {
            if !keep_waiting() {
                return Err(interrupted());
            }
            let mut collector = Collector::new(&self.session, keep_waiting);
            return self.query(prepared, values, &mut collector).and_then(|()| collector.finish());
        }
        let bound = self.bind(prepared, values)?;
        self.statements(&bound.statements, keep_waiting).map_err(|e| bound.relocate(&e))
    }

    fn statements(
        &mut self,
        script: &[Parsed],
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        check_all_end(script)?;
        let mut result = Output::default();
        for at in 0..script.len() {
            result = followed_by(result, self.statement(script, at, keep_waiting)?);
        }
        Ok(result)
    }

    /// Runs one query, and passes each batch of its rows on instead of keeping it. The first may be
    /// empty. The result has the row count and the warnings.
    pub fn stream(
        &mut self,
        query: &Prepared,
        values: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
        each: &mut EachPart<'_>,
    ) -> Result<Output> {
        let each = &mut |part| each(part);
        let mut collector = Collector::new(&self.session, keep_waiting).passing_to(each);
        self.query(query, values, &mut collector).and_then(|()| collector.finish())
    }

    /// Runs a script of one query that ends.
    pub fn query(
        &mut self,
        prepared: &Prepared,
        values: &Parameters,
        sink: &mut dyn RowSink,
    ) -> Result<()> {
        if let Some(outcome) = self.planned_lookup(prepared, values, self.timeout(), sink) {
            return outcome;
        }

        let bound = self.bind(prepared, values)?;
        let outcome = check_all_end(&bound.statements).and_then(|()| match &bound.statements[..] {
            [query] if query.statement.is_read() => self.read_as(query, Some(prepared), sink),
            _ => Err(Error::invalid_arg("only a single query can be streamed")),
        });
        outcome.map_err(|e| bound.relocate(&e))
    }

    /// Runs a script that ends with a query with EMIT, and returns that query. It runs nothing of
    /// any other script.
    pub fn follow(
        &mut self,
        prepared: &Prepared,
        values: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Option<PushQuery>> {
        let bound = self.bind(prepared, values)?;
        let [earlier @ .., last @ Parsed { statement: Statement::Select(select), .. }] =
            &bound.statements[..]
        else {
            return Ok(None);
        };
        let mut follow = || {
            let warnings = self.statements(earlier, keep_waiting)?.warnings;
            let scope = self.session.resolve(last)?;
            let opened = self.session.open(select, &scope.catalog);
            let mut opened = opened.map_err(|e| last.position.annotate(&e))?;
            opened.add_warnings(&[warnings, scope.warnings].concat());
            Ok(Some(opened))
        };
        follow().map_err(|e| bound.relocate(&e))
    }

    #[doc(hidden)]
    pub fn options_mut(&mut self) -> &mut SessionOptions {
        &mut self.session.options
    }

    /// Answers a lookup that has a plan, if it need not wait for a view. It binds nothing, so it
    /// needs no large stack. None leaves the statement to [`Connection::execute`].
    #[doc(hidden)]
    pub fn try_lookup(
        &self,
        prepared: &Prepared,
        values: &Parameters,
        timeout: Duration,
    ) -> Option<Output> {
        let keep_waiting = &mut || true;
        let mut collector = Collector::new(&self.session, keep_waiting);
        self.planned_lookup(prepared, values, timeout, &mut collector)?.ok()?;
        collector.finish().ok()
    }

    fn planned_lookup(
        &self,
        prepared: &Prepared,
        values: &Parameters,
        timeout: Duration,
        sink: &mut dyn RowSink,
    ) -> Option<Result<()>> {
        let lookup = prepared.lookup.lock().clone()?;
        let is_valid = *prepared.script.dialect() == self.dialect
            && self.is_current(&lookup)
            && prepared.script.check(values).is_ok();
        is_valid.then(|| self.look_up(&lookup, values, false, timeout, sink))?
    }

    fn is_current(&self, lookup: &KeyLookup) -> bool {
        self.current_tables.get(&lookup.table) == Some(&CHANGES.load(SeqCst))
    }

    /// None leaves the query to a scan.
    fn look_up(
        &self,
        lookup: &KeyLookup,
        values: &Parameters,
        fresh: bool,
        timeout: Duration,
        sink: &mut dyn RowSink,
    ) -> Option<Result<()>> {
        let client = &self.names().client;
        let (rows, warnings) = lookup.run(client, (values, &self.dialect), fresh, timeout)?;
        sink.warnings(warnings);
        Some(self.session.deliver(rows, &lookup.types, sink))
    }

    /// Fails if `load` would write rows to this name that INSERT would have checked or completed.
    #[doc(hidden)]
    pub fn check_load_target(&self, name: &str) -> Result<()> {
        crate::change::check_load_target(self.names(), name)
    }

    /// The columns of a stored table or stream. There are none for any other name.
    #[doc(hidden)]
    pub fn stored_columns(&self, name: &str) -> Result<Vec<(String, wellhead_sql::SqlType)>> {
        let catalog = self.names().cluster_catalog_of(Some([name.to_owned()].into()))?;
        Ok(catalog.columns(name).unwrap_or_default())
    }

    /// Runs an INSERT, UPDATE or DELETE for each set of values. The rows of INSERT ... VALUES
    /// travel together, unless DO UPDATE has parameters.
    pub fn execute_many(
        &mut self,
        prepared: &Prepared,
        sets: &[Parameters],
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        for (values, number) in sets.iter().zip(1..) {
            prepared.script.check(values).map_err(|e| in_row(number, &e))?;
        }

        let mut total = Output { row_count: Some(0), ..Output::default() };
        for (values, number) in sets.iter().zip(1..) {
            let bound = self.bind(prepared, values).map_err(|e| in_row(number, &e))?;
            let [parsed @ Parsed { statement: Statement::Change(change), .. }] =
                &bound.statements[..]
            else {
                let why = "only one INSERT, UPDATE or DELETE can take many sets of parameters";
                return Err(Error::invalid_arg(why));
            };

            if sets.len() > 1 && prepared.script.statements().is_some() && change.inserts_alike() {
                let checked = self.names().check_only_reads_temporaries(&parsed.statement);
                let inserted = checked
                    .and_then(|()| Execution::new(self, change, keep_waiting).insert_all(sets));
                return inserted.map_err(|e| parsed.position.annotate(&e));
            }

            let output = self.statement(&bound.statements, 0, keep_waiting);
            let output = output.map_err(|e| in_row(number, &bound.relocate(&e)))?;
            total.row_count = total.row_count.zip(output.row_count).map(|(a, b)| a + b);
            total.warnings.extend(output.warnings);
        }
        Ok(total)
    }

    /// Starts a continuous query. It needs no EMIT.
    pub fn subscribe(&self, query: &str, values: &Parameters) -> Result<PushQuery> {
        let bound = self.parse(query, Grammar::Application)?.bind(values)?;
        let [parsed @ Parsed { statement: Statement::Select(select), .. }] = &bound.statements[..]
        else {
            return Err(Error::invalid_arg("a subscription takes one SELECT"));
        };
        let open = || {
            // A view that is only behind delivers its changes later.
            let mut scope = self.session.resolve(parsed)?;
            if scope.warnings.extract_if(.., |notice| notice.is_stale()).count() > 0 {
                self.names().client.check_running(&scope.topics(), self.timeout())?;
            }

            let opened = self.session.open(select, &scope.catalog);
            let mut opened = opened.map_err(|e| parsed.position.annotate(&e))?;
            opened.add_warnings(&scope.warnings);
            opened.require_sources();
            Ok(opened)
        };
        open().map_err(|e| bound.relocate(&e))
    }

    /// Runs a statement that [`Statement::is_read`].
    pub fn read(&mut self, parsed: &Parsed, sink: &mut dyn RowSink) -> Result<()> {
        self.read_as(parsed, None, sink)
    }

    /// `prepared` is the script of this statement alone, which then keeps the plan of a lookup.
    fn read_as(
        &mut self,
        parsed: &Parsed,
        prepared: Option<&Prepared>,
        sink: &mut dyn RowSink,
    ) -> Result<()> {
        self.names().check_only_reads_temporaries(&parsed.statement)?;
        if matches!(parsed.statement, Statement::Show(Show::Tables)) {
            return sink.listing(["name", "what"], information_schema::tables(self.names())?);
        }

        let changes = CHANGES.load(SeqCst);
        let timeout = self.timeout();
        let with_system = self.session.with_system(parsed)?;
        let parsed = with_system.as_ref().unwrap_or(parsed);
        let scope = self.session.resolve_names(parsed)?;
        let adapted = with_adapted_values(parsed, &scope)?;
        let parsed = adapted.as_ref().unwrap_or(parsed);

        // The plan has the values as constants.
        let lookup = self.plan_lookup(parsed, prepared, &scope);
        let none = &Parameters::new();
        if let Some(lookup) = lookup.as_ref().filter(|lookup| self.is_current(lookup))
            && let Some(outcome) = self.look_up(lookup, none, false, timeout, sink)
        {
            return outcome;
        }

        let client = &self.names().client;
        let mut await_writers = |topics: &BTreeSet<String>| {
            client.await_current(topics, timeout, &mut || sink.wants_more())
        };
        let scope = self.session.admit(parsed, scope, &mut await_writers)?;

        let is_current = scope.warnings.iter().all(|notice| notice.kind == NoticeKind::Incomplete);
        if let Some(lookup) = lookup.filter(|_| is_current)
            && let Some(outcome) = self.look_up(&lookup, none, true, timeout, sink)
        {
            self.current_tables.insert(lookup.table, changes);
            return outcome;
        }

        if let Statement::Describe(name) = &parsed.statement {
            let provenance = scope.provenance(name).map(Notice::from);
            sink.warnings(scope.warnings.iter().cloned().chain(provenance).collect());
            // An undeclared topic has the types with which a query reads it.
            let select =
                crate::parse_script(&format!("DESCRIBE SELECT * FROM {}", parse::quoted(name)))?;
            let catalog = self.session.resolve(&select[0])?.catalog;
            let columns = information_schema::describe(&catalog, name);
            return sink
                .listing(["column", "type"], columns.map_err(|e| parsed.position.annotate(&e))?);
        }
        self.session.read(parsed, &scope, sink)
    }

    /// Plans a lookup for the statement's values. If there is a plan for any values, `prepared`
    /// keeps it.
    fn plan_lookup(
        &self,
        parsed: &Parsed,
        prepared: Option<&Prepared>,
        scope: &Scope,
    ) -> Option<KeyLookup> {
        let Statement::OneOff { query, describes: false } = &parsed.statement else { return None };
        // A topic or a temporary declaration may hide the cluster's table.
        let [relation] = &scope.relations[..] else { return None };
        if relation.origin != Origin::Cluster || !query.may_be_lookup() {
            return None;
        }

        let catalog = &scope.catalog;
        let prepared = prepared.filter(|known| *known.script.dialect() == self.dialect);
        let plan = || {
            let lookup = KeyLookup::of(&wellhead_sql::bind(query, catalog, Mode::OneOff)?, catalog);
            if let Some((lookup, prepared)) = lookup.as_ref().zip(prepared) {
                prepared.plan_lookup(lookup.revision, catalog);
            }
            Ok(lookup)
        };
        with_large_stack(plan).ok()?
    }

    fn timeout(&self) -> Duration {
        self.names().topics.timeout
    }

    #[doc(hidden)]
    pub fn is_in_utc(&self) -> bool {
        self.dialect.is_utc()
    }

    /// What SET has chosen.
    #[doc(hidden)]
    pub fn dialect_mut(&mut self) -> &mut Postgres {
        &mut self.dialect
    }

    pub fn admin(&self) -> &Admin {
        &self.session.names.topics.admin
    }

    #[doc(hidden)]
    pub fn names(&self) -> &Namespace {
        &self.session.names
    }

    /// For changes to the temporary declarations.
    #[doc(hidden)]
    pub fn names_mut(&mut self) -> &mut Namespace {
        // A lookup must not pass a declaration that hides its table.
        self.current_tables.clear();
        self.revision += 1;
        &mut self.session.names
    }

    /// Runs `script[at]`. An edit takes the new definitions of its dependents from the script.
    pub fn statement(
        &mut self,
        script: &[Parsed],
        at: usize,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        if !keep_waiting() {
            return Err(interrupted());
        }
        let (parsed, names) = (&script[at], &self.session.names);
        let positioned = |e: Error| parsed.position.annotate(&e);
        names.check_only_reads_temporaries(&parsed.statement).map_err(positioned)?;

        match &parsed.statement {
            Statement::Set(dialect) => {
                self.dialect.clone_from(dialect);
                self.revision += 1;
                Ok(Output::default())
            }
            Statement::Temporary(create) => self.names_mut().declare(create).map_err(positioned),
            Statement::Drop { kind, name, delete_topic, .. }
            | Statement::DropWithData { kind, name, delete_topic, .. }
                if names.is_temporary(name) =>
            {
                self.names_mut().drop_temporary(*kind, name, *delete_topic).map_err(positioned)
            }
            Statement::Change(change) => {
                let adapted = self.adapted_change(change).map_err(positioned)?;
                let change = adapted.as_ref().unwrap_or(change);
                Execution::new(self, change, keep_waiting).run().map_err(positioned)
            }
            read if read.is_read() => self.collect(parsed, keep_waiting),
            _ => Ok(of_change(names.execute_stored(script, at, names.topics.timeout)?)),
        }
    }

    pub(crate) fn collect(
        &mut self,
        parsed: &Parsed,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        let mut collector = Collector::new(&self.session, keep_waiting);
        self.read(parsed, &mut collector)?;
        let mut output = collector.finish()?;
        if let Statement::Describe(_) = parsed.statement {
            // Its last note says where the schema comes from, which is no reason for a warning.
            output.message = output.warnings.pop().map_or_default(|note| note.text);
        }
        Ok(output)
    }
}

pub(crate) fn interrupted() -> Error {
    Error::new(Code::INTR, "the statement was interrupted")
}

fn check_all_end(script: &[Parsed]) -> Result<()> {
    let live = script.iter().find(|parsed| matches!(parsed.statement, Statement::Select(_)));
    live.map_or(Ok(()), |live| {
        let why = "a query with EMIT does not end: remove EMIT, or subscribe to the query";
        Err(live.position.annotate(&Error::invalid_arg(why)))
    })
}

pub(crate) fn in_row(number: usize, e: &Error) -> Error {
    e.reworded(format!("with the parameters of row {number}: {}", e.message()))
}

/// None unless the query has values that take the types of their places.
fn with_adapted_values(parsed: &Parsed, scope: &Scope) -> Result<Option<Parsed>> {
    let Statement::OneOff { query, .. } = &parsed.statement else { return Ok(None) };
    let values = &query.annotations.parameters;
    let Some(describer) = Describer::adapting(values).filter(|_| scope.missing.is_empty()) else {
        return Ok(None);
    };
    let adapted = with_large_stack(move || {
        describer.query(query, &scope.catalog, &|_, _| None)?;
        describer.into_adapted(values)
    });
    Ok(Some(parsed.with_values(&adapted?)))
}

fn of_change(result: StatementResult) -> Output {
    let StatementResult { message, warnings, is_notable, .. } = result;
    Output { message, warnings, is_notable, ..Output::default() }
}

fn followed_by(earlier: Output, last: Output) -> Output {
    let messages = [earlier.message, last.message];
    let messages: Vec<_> = messages.into_iter().filter(|text| !text.is_empty()).collect();
    let warnings = [earlier.warnings, last.warnings].concat();
    Output { message: messages.join("\n"), warnings, ..last }
}
