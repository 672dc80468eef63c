//! A connection: the session that runs every statement, with every name in the cluster's catalog.
//! Its dialect is `postgres`, until SET changes it.
//!
//! A one-off query first waits for the stored queries that feed it, and fails if one is stopped. A
//! lookup by key waits only if this process has changed something since that table's last lookup.
//! Otherwise each lookup beside a busy producer would force a commit.

use crate::change::{Execution, KeyedStores};
use crate::compat::server_text::{staleness_of, warning_of};
use crate::namespace::Namespace;
use crate::parameters::Parameters;
use crate::push::PushQuery;
use crate::session::{Session, SessionOptions};
use crate::sink::{Output, RowSink};
use crate::stored::StatementResult;
use crate::stored::pull::key_lookup;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, EventStore};
use wellhead_sql::parse::{self, Grammar};
use wellhead_sql::syntax::{Action, NewRows, Parsed, Statement};
use wellhead_sql::{Postgres, clause_of};
use wellhead_streams::expr::{Bound, col};
use wellhead_streams::logical::SqlType;
use wellhead_streams::{Chunk, Schema, Type};

/// Counts the changes of the whole process, because a pool may read on another connection than it
/// has written on.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// Makes the next lookups of all connections wait for what this process has written.
pub fn note_change() {
    CHANGES.fetch_add(1, SeqCst);
}

pub struct Connection {
    session: Session,
    /// By table: the count of changes that its rows were last known to include.
    current_tables: HashMap<String, u64>,
    /// None after `SET dialect = classic`.
    dialect: Option<Postgres>,
    stores: KeyedStores,
}

impl Connection {
    /// Takes the properties of a client and of a schema registry. `timeout` limits each request.
    /// Results have physical values.
    pub fn new(properties: &[(String, String)], timeout: Duration) -> Result<Connection> {
        let options = SessionOptions { keeps_physical: true, ..SessionOptions::default() };
        Ok(Connection::with_session(Session::new(Namespace::new(properties, timeout)?, options)))
    }

    pub fn with_session(session: Session) -> Connection {
        let (dialect, stores) = (Some(Postgres::default()), KeyedStores::default());
        Connection { session, current_tables: HashMap::new(), dialect, stores }
    }

    pub fn parse(&self, script: &str) -> Result<Vec<Parsed>> {
        parse::parse_connection_script(script, self.dialect.as_ref())
    }

    /// A text with the same meaning for any reader.
    pub fn with_dialect(&self, script: &str) -> String {
        script.to_owned() + &clause_of(self.dialect.as_ref())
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
        parameters.for_connection().apply(script, |script| {
            let statements = self.parse(script)?;
            if let Some(live) = statements.iter().find(|s| is_continuous(s)) {
                let why = "a query with EMIT does not end: remove EMIT, or subscribe to the query";
                return Err(live.position.annotate(&Error::invalid_arg(why)));
            }

            let mut result = Output::default();
            for at in 0..statements.len() {
                result = followed_by(result, self.statement(&statements, at, keep_waiting)?);
            }
            Ok(result)
        })
    }

    /// Runs a statement for each set of values. The rows of a plain INSERT ... VALUES are all
    /// checked before the first is written, and they travel together.
    pub fn execute_many(
        &mut self,
        statement: &str,
        sets: &[Parameters],
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        let in_row = |number: usize, e: Error| {
            e.reworded(format!("with the parameters of row {number}: {}", e.message()))
        };
        let mut statements: Vec<Parsed> = Vec::new();
        for (parameters, number) in sets.iter().zip(1..) {
            let parsed =
                parameters.for_connection().apply(statement, |text| one_change(self.parse(text)?));
            let parsed = parsed.map_err(|e| in_row(number, e))?;
            let apart = match statements.first_mut() {
                Some(first) => merge_rows(first, parsed),
                None => Some(parsed),
            };
            statements.extend(apart);
        }

        let (mut total, is_merged) = (Output::default(), statements.len() < sets.len());
        let mut count = 0;
        for at in 0..statements.len() {
            let output = self.statement(&statements[at..=at], 0, keep_waiting);
            let output = output.map_err(|e| if is_merged { e } else { in_row(at + 1, e) })?;
            count += output.row_count.unwrap_or(0);
            total.warnings.extend(output.warnings);
        }
        Ok(Output { row_count: Some(count), ..total })
    }

    /// Starts a continuous query. It needs no EMIT.
    pub fn subscribe(&self, query: &str, parameters: &Parameters) -> Result<PushQuery> {
        parameters.for_connection().apply(query, |query| {
            let statements = parse::parse_script(&self.with_dialect(query), Grammar::Application)?;
            let [parsed @ Parsed { statement: Statement::Select(select), .. }] = &statements[..]
            else {
                return Err(Error::invalid_arg("a subscription takes one SELECT"));
            };

            // A view that is only behind delivers its changes later.
            let (mut scope, names) = (self.session.resolve(parsed)?, &self.session.names);
            if scope.warnings.extract_if(.., |text| staleness_of(text).is_some()).count() > 0 {
                names.client.check_running(&scope.topics(), names.topics.timeout)?;
            }

            let opened = self.session.open(select, &scope.catalog);
            let mut opened = opened.map_err(|e| parsed.position.annotate(&e))?;
            opened.add_warnings(scope.warnings);
            Ok(opened)
        })
    }

    /// Runs a statement that [`Statement::is_read`].
    pub fn read(&mut self, parsed: &Parsed, sink: &mut dyn RowSink) -> Result<()> {
        let (client, timeout) = (&self.session.names.client, self.session.names.topics.timeout);
        let (lookup, changes) = (key_lookup(parsed), CHANGES.load(SeqCst));
        if let Some(lookup) = &lookup
            && self.current_tables.get(&lookup.table) == Some(&changes)
            && let Some(found) = client.try_lookup(lookup, false, timeout)
        {
            return self.session.deliver(found, sink);
        }

        let mut await_writers = |topics: &BTreeSet<String>| {
            client.await_current(topics, timeout, &mut || sink.wants_more())
        };
        let scope = self.session.resolve_with(parsed, &mut await_writers)?;

        // A topic of the same name may hide the cluster's table.
        let is_stored = scope.relations.iter().all(|relation| relation.schema.is_none());
        if let Some(lookup) = lookup.filter(|_| is_stored && scope.warnings.is_empty())
            && let Some(found) = client.try_lookup(&lookup, true, timeout)
        {
            self.current_tables.insert(lookup.table, changes);
            return self.session.deliver(found, sink);
        }
        self.session.read(parsed, &scope, sink)
    }

    pub fn admin(&self) -> &Admin {
        &self.session.names.topics.admin
    }

    pub(crate) fn names(&self) -> &Namespace {
        &self.session.names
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
        match &parsed.statement {
            Statement::Set(dialect) => {
                self.dialect.clone_from(dialect);
                Ok(Output::default())
            }
            Statement::Change(change) => {
                let execution =
                    Execution { connection: self, change, keep_waiting, warnings: Vec::new() };
                execution.run().map_err(|e| parsed.position.annotate(&e))
            }
            read if read.is_read() => self.collect(parsed, keep_waiting),
            stored => {
                Ok(of_change(stored, names.execute_stored(script, at, names.topics.timeout)?))
            }
        }
    }

    pub(crate) fn collect(
        &mut self,
        parsed: &Parsed,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Output> {
        let mut collector = Collector { output: Output::default(), keep_waiting, is_cut: false };
        self.read(parsed, &mut collector)?;
        let Collector { mut output, is_cut: false, .. } = collector else {
            return Err(interrupted());
        };
        if let Statement::Describe(_) = parsed.statement {
            // Its last note says where the schema comes from, which is no reason for a warning.
            output.message = output.warnings.pop().unwrap_or_default();
        }
        with_physical_rows(output)
    }
}

pub(crate) fn interrupted() -> Error {
    Error::new(Code::INTR, "the statement was interrupted")
}

fn is_continuous(parsed: &Parsed) -> bool {
    matches!(parsed.statement, Statement::Select(_))
}

fn one_change(statements: Vec<Parsed>) -> Result<Parsed> {
    match <[Parsed; 1]>::try_from(statements) {
        Ok([one @ Parsed { statement: Statement::Values { .. } | Statement::Change(_), .. }]) => {
            Ok(one)
        }
        _ => Err(Error::invalid_arg(
            "only one INSERT, UPDATE or DELETE can take many sets of parameters",
        )),
    }
}

/// Adds the rows of a plain INSERT ... VALUES to those of the first. Returns any other statement.
fn merge_rows(first: &mut Parsed, mut next: Parsed) -> Option<Parsed> {
    match (&mut first.statement, &mut next.statement) {
        (Statement::Values { rows, .. }, Statement::Values { rows: more, .. }) => rows.append(more),
        (Statement::Change(first), Statement::Change(change)) => {
            match (&mut first.action, &mut change.action) {
                (
                    Action::Insert { rows: NewRows::Values(rows), on_conflict, .. },
                    Action::Insert { rows: NewRows::Values(more), .. },
                ) if on_conflict.as_ref().is_none_or(|clause| clause.assignments.is_empty()) => {
                    rows.append(more);
                }
                _ => return Some(next),
            }
        }
        _ => return Some(next),
    }
    None
}

fn of_change(statement: &Statement, StatementResult { message, .. }: StatementResult) -> Output {
    let warnings = message.lines().filter_map(warning_of).map(str::to_owned).collect();
    let lines: Vec<_> = message.lines().filter(|line| warning_of(line).is_none()).collect();
    let row_count = match statement {
        Statement::Values { rows, .. } => Some(rows.len() as u64),
        _ => None,
    };
    Output { message: lines.join("\n"), warnings, row_count, ..Output::default() }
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
struct Collector<'a> {
    output: Output,
    keep_waiting: &'a mut dyn FnMut() -> bool,
    is_cut: bool,
}

impl RowSink for Collector<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        self.output.rows(chunk)
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.output.message(text)
    }

    fn warnings(&mut self, warnings: Vec<String>) {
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
