//! A connection runs every statement. What it creates is stored, unless it is TEMPORARY.
//!
//! A one-off query first waits for the stored queries that feed it, and fails if one is stopped. A
//! lookup by key waits only if this process has changed something since that table's last lookup.
//! Otherwise each lookup beside a busy producer would force a commit.

use crate::change::{Execution, KeyedStores, without_repeated_keys};
use crate::guard::RowBudget;
use crate::information_schema;
use crate::lookups::PreparedLookups;
use crate::namespace::Namespace;
use crate::origin::Origin;
use crate::parameters::{Adaptation, Parameters, Template};
use crate::push::PushQuery;
use crate::session::{Session, SessionOptions};
use crate::sink::{Output, RowSink};
use crate::stored::StatementResult;
use crate::stored::protocol::Lookup;
use crate::stored::pull::key_lookup;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, EventStore};
use wellhead_expr::notice::{Notice, NoticeKind};
use wellhead_sql::Postgres;
use wellhead_sql::parse::{self, Grammar};
use wellhead_sql::syntax::{Action, NewRows, Parsed, Show, Statement};
use wellhead_streams::expr::{Bound, col};
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::Catalog;
use wellhead_streams::{Chunk, Schema, Type};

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
    lookups: PreparedLookups,
    dialect: Postgres,
    /// Counts the statements that have changed its [`Settings`].
    revision: u64,
    stores: KeyedStores,
}

/// What SET and CREATE TEMPORARY have left on a connection.
#[derive(Clone)]
pub struct Settings {
    /// It is higher in the later settings of a connection.
    pub revision: u64,
    dialect: Postgres,
    declared: Catalog,
}

/// Receives one batch of a result, with its types.
type EachPart<'a> = dyn FnMut(Output) -> Result<()> + 'a;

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
        let (session, dialect) = (Session::new(names, options), Postgres::default());
        let (current_tables, lookups, revision, stores) = Default::default();
        Connection { session, current_tables, lookups, dialect, revision, stores }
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

    pub fn parse(&self, script: &str) -> Result<Vec<Parsed>> {
        parse::parse_connection_script(script, &self.dialect)
    }

    /// A text with the same meaning for any reader.
    pub fn with_dialect(&self, script: &str) -> String {
        script.to_owned() + &self.dialect.clause()
    }

    /// Runs the statements of a script until one fails. The result has the rows or the row count
    /// of the last one, and the messages and warnings of all. If `keep_waiting` returns false, the
    /// call fails with `INTR`.
    pub fn execute(
        &mut self,
        script: &str,
        parameters: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        if let Some(found) = self.repeat_lookup(script, parameters, self.names().topics.timeout) {
            return Ok(found);
        }
        if let Some(adaptation) = Adaptation::of(self, script, parameters) {
            return self.adapted_statements(script, &adaptation, keep_waiting);
        }
        parameters.apply(script, |bound| {
            let statements = self.parse(bound)?;
            let result = self.statements(&statements, keep_waiting)?;
            if let [one] = &statements[..] {
                self.remember_lookup(script, parameters, one);
            }
            Ok(result)
        })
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

    fn adapted_statements(
        &mut self,
        script: &str,
        adaptation: &Adaptation<'_>,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        // A SET in the script must not apply to the statements before it.
        let dialect = self.dialect.clone();
        let mut result = Output::default();
        for at in 0..adaptation.statement_count() {
            let output = adaptation.values(self, at)?.apply(script, |bound| {
                let statements = parse::parse_connection_script(bound, &dialect)?;
                check_all_end(&statements)?;
                self.statement(&statements, at, keep_waiting)
            })?;
            result = followed_by(result, output);
        }
        Ok(result)
    }

    /// Runs one query, and passes each batch of its rows on instead of keeping it. The first may be
    /// empty. The result has the row count and the warnings.
    pub fn stream(
        &mut self,
        query: &str,
        parameters: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
        each: &mut EachPart<'_>,
    ) -> Result<Output> {
        parameters.apply(query, |bound| {
            let statements = self.parse(bound)?;
            check_all_end(&statements)?;
            match &statements[..] {
                [query] if query.statement.is_read() => {
                    let collector = Collector::new(&self.session, keep_waiting);
                    let each = &mut |part| each(part);
                    self.collect_in(query, Collector { each: Some(each), ..collector })
                }
                _ => Err(Error::invalid_arg("only a single query can be streamed")),
            }
        })
    }

    /// Runs a script that ends with a query with EMIT, and returns that query. It runs nothing of
    /// any other script.
    pub fn follow(
        &mut self,
        script: &str,
        parameters: &Parameters,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Option<PushQuery>> {
        parameters.apply(script, |bound| {
            let statements = self.parse(bound)?;
            let [earlier @ .., last @ Parsed { statement: Statement::Select(select), .. }] =
                &statements[..]
            else {
                return Ok(None);
            };
            let warnings = self.statements(earlier, keep_waiting)?.warnings;

            let scope = self.session.resolve(last)?;
            let opened = self.session.open(select, &scope.catalog);
            let mut opened = opened.map_err(|e| last.position.annotate(&e))?;
            opened.add_warnings(&[warnings, scope.warnings].concat());
            Ok(Some(opened))
        })
    }

    /// Enables [`Connection::repeat_lookup`] for a script that has run as `parsed`, if it is one.
    #[doc(hidden)]
    pub fn remember_lookup(&mut self, script: &str, parameters: &Parameters, parsed: &Parsed) {
        if key_lookup(parsed).is_some() {
            self.lookups.add(script, parameters);
        }
    }

    /// Whether a script may be a lookup by its placeholders, if their values are bare literals.
    #[doc(hidden)]
    pub fn may_be_lookup(script: &str) -> bool {
        crate::lookups::with_marks(script).is_some()
    }

    #[doc(hidden)]
    pub fn options_mut(&mut self) -> &mut SessionOptions {
        &mut self.session.options
    }

    /// Answers a lookup that has run before, if it need not wait for a view. It parses nothing, so
    /// it needs no large stack. None leaves the statement to [`Connection::execute`].
    #[doc(hidden)]
    pub fn repeat_lookup(
        &self,
        script: &str,
        parameters: &Parameters,
        timeout: Duration,
    ) -> Option<Output> {
        let found = self.current_lookup(&self.lookups.bind(script, parameters)?, timeout)?;
        let mut keep_waiting = || true;
        let mut collector = Collector::new(&self.session, &mut keep_waiting);
        self.session.deliver(found, &mut collector).ok()?;
        with_physical_rows(collector.output).ok()
    }

    fn current_lookup(&self, lookup: &Lookup, timeout: Duration) -> Option<StatementResult> {
        let is_current = self.current_tables.get(&lookup.table) == Some(&CHANGES.load(SeqCst));
        is_current.then(|| self.session.names.client.try_lookup(lookup, false, timeout))?
    }

    /// Fails if `load` would write rows to this name that INSERT would have checked or completed.
    #[doc(hidden)]
    pub fn check_load_target(&self, name: &str) -> Result<()> {
        crate::change::check_load_target(self.names(), name)
    }

    /// Runs a statement for each set of values. The rows of INSERT ... VALUES travel together,
    /// unless DO UPDATE has parameters.
    pub fn execute_many(
        &mut self,
        statement: &str,
        sets: &[Parameters],
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        let in_row = |number: usize, e: Error| {
            e.reworded(format!("with the parameters of row {number}: {}", e.message()))
        };
        let (template, mut statements) = (Template::new(statement)?, Vec::<Parsed>::new());
        for (parameters, number) in sets.iter().zip(1..) {
            let parsed = template.apply(parameters, |text| one_change(self.parse(text)?));
            let parsed = parsed.map_err(|e| in_row(number, e))?;
            let apart = match statements.last_mut() {
                Some(last) => merge_rows(last, parsed),
                None => Some(parsed),
            };
            statements.extend(apart);
        }

        let (mut total, is_merged) = (Output::default(), statements.len() < sets.len());
        if is_merged {
            let split = statements.into_iter().map(|s| without_repeated_keys(self.names(), s));
            statements = split.collect::<Result<Vec<_>>>()?.into_iter().flatten().collect();
        }
        let mut count = 0;
        for at in 0..statements.len() {
            let output = self.statement(&statements[at..=at], 0, keep_waiting);
            let output = output.map_err(|e| match (is_merged, count) {
                (false, _) => in_row(at + 1, e),
                (true, 0) => e,
                (true, _) => e.reworded(format!(
                    "{}. {count} of {} rows were written before, and need not be the first ones",
                    e.message(),
                    sets.len()
                )),
            })?;
            count += output.row_count.unwrap_or(0);
            total.warnings.extend(output.warnings);
        }
        Ok(Output { row_count: Some(count), ..total })
    }

    /// Starts a continuous query. It needs no EMIT.
    pub fn subscribe(&self, query: &str, parameters: &Parameters) -> Result<PushQuery> {
        parameters.apply(query, |query| {
            let statements = parse::parse_script(&self.with_dialect(query), Grammar::Application)?;
            let [parsed @ Parsed { statement: Statement::Select(select), .. }] = &statements[..]
            else {
                return Err(Error::invalid_arg("a subscription takes one SELECT"));
            };

            // A view that is only behind delivers its changes later.
            let (mut scope, names) = (self.session.resolve(parsed)?, &self.session.names);
            if scope.warnings.extract_if(.., |notice| notice.is_stale()).count() > 0 {
                names.client.check_running(&scope.topics(), names.topics.timeout)?;
            }

            let opened = self.session.open(select, &scope.catalog);
            let mut opened = opened.map_err(|e| parsed.position.annotate(&e))?;
            opened.add_warnings(&scope.warnings);
            opened.require_sources();
            Ok(opened)
        })
    }

    /// Runs a statement that [`Statement::is_read`].
    pub fn read(&mut self, parsed: &Parsed, sink: &mut dyn RowSink) -> Result<()> {
        self.names().check_only_reads_temporaries(&parsed.statement)?;
        let (client, timeout) = (&self.session.names.client, self.session.names.topics.timeout);
        let (lookup, changes) = (key_lookup(parsed), CHANGES.load(SeqCst));
        if let Some(found) = lookup.as_ref().and_then(|l| self.current_lookup(l, timeout)) {
            return self.session.deliver(found, sink);
        } else if matches!(parsed.statement, Statement::Show(Show::Tables)) {
            return sink.listing(["name", "what"], information_schema::tables(self.names())?);
        }

        let mut await_writers = |topics: &BTreeSet<String>| {
            client.await_current(topics, timeout, &mut || sink.wants_more())
        };
        let scope = self.session.resolve_with(parsed, &mut await_writers)?;

        // A topic or a temporary declaration may hide the cluster's table.
        let is_stored = scope.relations.iter().all(|relation| relation.origin == Origin::Cluster);
        let is_current = scope.warnings.iter().all(|notice| notice.kind == NoticeKind::Incomplete);
        if let Some(lookup) = lookup.filter(|_| is_stored && is_current)
            && let Some(found) = client.try_lookup(&lookup, true, timeout)
        {
            self.current_tables.insert(lookup.table, changes);
            return self.session.deliver(found, sink);
        }
        if let Statement::Describe(name) = &parsed.statement {
            let provenance = scope.provenance(name).map(Notice::from);
            sink.warnings(scope.warnings.iter().cloned().chain(provenance).collect());
            // An undeclared topic has the types with which a query reads it.
            let select = self.parse(&format!("DESCRIBE SELECT * FROM {}", parse::quoted(name)))?;
            let catalog = self.session.resolve(&select[0])?.catalog;
            let columns = information_schema::describe(&catalog, name);
            return sink
                .listing(["column", "type"], columns.map_err(|e| parsed.position.annotate(&e))?);
        }
        self.session.read(parsed, &scope, sink)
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

    pub(crate) fn keyed_store(&mut self, topic: &str) -> Result<EventStore> {
        let topics = &self.session.names.topics;
        self.stores.get(&topics.admin, topic, topics.timeout)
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
                let execution =
                    Execution { connection: self, change, keep_waiting, warnings: Vec::new() };
                execution.run().map_err(positioned)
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
        self.collect_in(parsed, Collector::new(&self.session, keep_waiting))
    }

    fn collect_in(&mut self, parsed: &Parsed, mut collector: Collector<'_, '_>) -> Result<Output> {
        self.read(parsed, &mut collector)?;
        let Collector { mut output, is_cut: false, .. } = collector else {
            return Err(interrupted());
        };
        if let Statement::Describe(_) = parsed.statement {
            // Its last note says where the schema comes from, which is no reason for a warning.
            output.message = output.warnings.pop().map_or_default(|note| note.text);
        }
        with_physical_rows(output)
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

fn one_change(statements: Vec<Parsed>) -> Result<Parsed> {
    match <[Parsed; 1]>::try_from(statements) {
        Ok([one @ Parsed { statement: Statement::Change(_), .. }]) => Ok(one),
        _ => Err(Error::invalid_arg(
            "only one INSERT, UPDATE or DELETE can take many sets of parameters",
        )),
    }
}

/// Adds the rows of INSERT ... VALUES to those of the first. Returns a statement that differs
/// in more than its rows.
fn merge_rows(first: &mut Parsed, mut next: Parsed) -> Option<Parsed> {
    let (Statement::Change(first), Statement::Change(change)) =
        (&mut first.statement, &mut next.statement)
    else {
        return Some(next);
    };
    match (&mut first.action, &mut change.action) {
        (
            Action::Insert { rows: NewRows::Values(rows), on_conflict, .. },
            Action::Insert { rows: NewRows::Values(more), on_conflict: other, .. },
        ) if on_conflict == other => rows.append(more),
        _ => return Some(next),
    }
    None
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

/// Gives each column a type whose physical values it has. DataFusion returns some dates as text.
fn with_physical_rows(mut output: Output) -> Result<Output> {
    let Some(schema) = output.chunks.first().map(|chunk| chunk.schema.clone()) else {
        return Ok(output);
    };
    let mut fields = schema.fields().to_vec();
    if output.types.is_empty() {
        output.types = fields.iter().map(|field| SqlType::from(&field.ty)).collect();
    }
    debug_assert_eq!(output.types.len(), fields.len());

    let mut dates = Vec::new();
    for (at, (field, ty)) in fields.iter_mut().zip(&mut output.types).enumerate() {
        if *ty == SqlType::Date && field.ty == Type::String {
            dates.push((at, Bound::new(&col(&field.name).cast(Type::Timestamp), &schema)?));
            field.ty = Type::Timestamp;
        } else if field.ty != ty.physical() || matches!(ty, SqlType::Null | SqlType::Opaque(_)) {
            *ty = SqlType::from(&field.ty);
        }
    }

    let physical = Schema::new(fields, 0)?;
    for chunk in &mut output.chunks {
        let mut columns = chunk.columns.clone();
        for (at, parse) in &dates {
            columns[*at] = parse.eval(chunk)?;
        }
        *chunk = chunk.replace(physical.clone(), columns);
    }
    output.row_count = Some(output.chunks.iter().map(|chunk| chunk.len() as u64).sum());
    Ok(output)
}

/// Collects a result, and remembers whether the caller has cut it short.
struct Collector<'a, 'e> {
    output: Output,
    /// Gets the rows, which the output then only counts.
    each: Option<&'e mut EachPart<'e>>,
    keep_waiting: &'a mut dyn FnMut() -> bool,
    is_cut: bool,
    budget: RowBudget,
}

impl<'a> Collector<'a, '_> {
    fn new(session: &Session, keep_waiting: &'a mut dyn FnMut() -> bool) -> Self {
        let budget = RowBudget::new(session.options.memory_limit);
        Collector { output: Output::default(), each: None, keep_waiting, is_cut: false, budget }
    }
}

impl RowSink for Collector<'_, '_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let Some(each) = &mut self.each else {
            self.budget.charge(chunk)?;
            return self.output.rows(chunk);
        };
        *self.output.row_count.get_or_insert(0) += chunk.len() as u64;
        let (chunks, types) = (vec![chunk.clone()], self.output.types.clone());
        each(with_physical_rows(Output { chunks, types, ..Output::default() })?)
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.output.message(text)
    }

    fn warnings(&mut self, warnings: Vec<Notice>) {
        self.output.warnings(warnings);
    }

    fn wants_more(&mut self) -> bool {
        self.is_cut |= !(self.keep_waiting)();
        !self.is_cut
    }

    fn set_types(&mut self, types: &[SqlType]) {
        self.output.types = types.to_vec();
    }
}
