//! Runs INSERT, UPDATE, DELETE and CREATE TABLE ... AS.
//!
//! A statement computes and checks all of its rows before it writes one. In a table with a
//! primary key, each row is then written on the condition that its key is as the statement read it,
//! so no concurrent write is lost. If none of its rows is written, the statement starts over.

mod columns;
mod rows;
mod store;
mod table;

pub(crate) use table::{Tables, check_load_target};

use crate::Connection;
use crate::connection::interrupted;
use crate::sink::Output;
use columns::Columns;
use rows::Evaluator;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use store::{Current, Written};
use table::Table;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_client::EventStore;
use wellhead_expr::expr::Expr;
use wellhead_expr::notice::Notice;
use wellhead_sql::Parameters;
use wellhead_sql::parse::quoted;
use wellhead_sql::plan::{arguments, conjuncts};
use wellhead_sql::syntax::{Action, Change, NewRows, OnConflict, Parsed, Query, Statement, Update};

/// The rows that a statement writes, or those that it deletes.
struct Planned {
    rows: Columns,
    deletes: bool,
    /// What is known of their keys, if the writes are conditional.
    current: Option<Current>,
}

pub(crate) struct Execution<'a> {
    connection: &'a mut Connection,
    change: &'a Change,
    keep_waiting: &'a mut dyn FnMut() -> bool,
    warnings: Vec<Notice>,
}

impl<'a> Execution<'a> {
    pub fn new(
        connection: &'a mut Connection,
        change: &'a Change,
        keep_waiting: &'a mut dyn FnMut() -> bool,
    ) -> Execution<'a> {
        Execution { connection, change, keep_waiting, warnings: Vec::new() }
    }

    pub fn run(mut self) -> Result<Output> {
        let change = self.change;
        if let Action::Create { if_not_exists, rows } = &*change.action {
            return self.create(*if_not_exists, rows);
        }

        let table = self.table()?;
        self.until_written(&table, &mut |execution, evaluator| match &*change.action {
            Action::Insert { columns, rows, on_conflict } => {
                let new = execution.new_rows(evaluator, columns.as_deref(), rows)?;
                execution.insert(evaluator, new, on_conflict.as_ref())
            }
            Action::Update(update) => execution.update(evaluator, update),
            Action::Create { .. } => unreachable!("it was handled above"),
        })
    }

    /// Inserts the rows of all sets of values, for a change that [`Change::inserts_alike`].
    pub fn insert_all(mut self, sets: &[Parameters]) -> Result<Output> {
        let Action::Insert { columns, rows: NewRows::Values(rows), on_conflict } =
            &*self.change.action
        else {
            unreachable!("the statement is an INSERT ... VALUES")
        };
        let table = self.table()?;
        let evaluator = Evaluator::new(&table, self.change);
        let all = evaluator.of_values(columns.as_deref(), rows, sets)?;
        evaluator.check(&all)?;
        table.check_conflict_clause(on_conflict.as_ref())?;

        let updates = on_conflict.as_ref().is_some_and(|clause| !clause.assignments.is_empty());
        let parts = if updates { without_repeated_keys(&table, &all)? } else { vec![all.clone()] };
        let mut count = 0;
        for part in parts {
            let written = self.until_written(&table, &mut |execution, evaluator| {
                execution.insert(evaluator, part.clone(), on_conflict.as_ref())
            });
            let output = written.map_err(|e| match count {
                0 => e,
                _ => e.reworded(format!(
                    "{}. {count} of {} rows were written before, and need not be the first ones",
                    e.message(),
                    all.len()
                )),
            })?;
            count += output.row_count.unwrap_or(0);
        }
        Ok(Output { row_count: Some(count), ..Output::default() })
    }

    fn table(&mut self) -> Result<Arc<Table>> {
        let Connection { tables, session, .. } = self.connection;
        tables.open(&session.names, &self.change.table)
    }

    fn store(&mut self, table: &Table) -> Result<EventStore> {
        let Connection { tables, session, .. } = self.connection;
        tables.store(&session.names.topics, table.topic())
    }

    /// Starts over while other writers come first. `plan` returns None if it has noticed that.
    fn until_written(
        &mut self,
        table: &Table,
        plan: &mut dyn FnMut(&mut Self, &Evaluator<'_>) -> Result<Option<Planned>>,
    ) -> Result<Output> {
        let timeout = self.connection.names().topics.timeout;
        let clock = SystemClock::default();
        loop {
            let evaluator = Evaluator::new(table, self.change);
            let planned = plan(self, &evaluator)?;
            if let Some(planned) = planned {
                let output = self.output(&evaluator, &planned)?;
                if self.write(table, planned)? == Written::All {
                    return Ok(output);
                }
            }
            if clock.mono_ms() as u128 > timeout.as_millis() {
                let why = format!(
                    "other writers kept changing these rows of {}: nothing is written",
                    table.name
                );
                return Err(Error::new(Code::VERSION_CONFLICT, why));
            }
        }
    }

    fn query(&mut self, query: &Query) -> Result<Columns> {
        let statement =
            Statement::OneOff { query: self.change.with_values(query), describes: false };
        let parsed = Parsed { statement, text: String::new(), position: query.position };
        let mut output = self.connection.collect(&parsed, self.keep_waiting)?;
        self.warnings.append(&mut output.warnings);
        Columns::of_result(&output)
    }

    /// The rows of INSERT, with their defaults.
    fn new_rows(
        &mut self,
        evaluator: &Evaluator<'_>,
        names: Option<&[String]>,
        rows: &NewRows,
    ) -> Result<Columns> {
        match rows {
            NewRows::Values(rows) => {
                evaluator.of_values(names, rows, std::slice::from_ref(&self.change.text.parameters))
            }
            NewRows::Query(query) if query.copies_text_file() => {
                self.file_rows(evaluator, names, query)
            }
            NewRows::Query(query) => evaluator.of_query(names, &self.query(query)?),
        }
    }

    /// Reads a text file with the types of the table.
    fn file_rows(
        &mut self,
        evaluator: &Evaluator<'_>,
        names: Option<&[String]>,
        query: &Query,
    ) -> Result<Columns> {
        // The second query repeats the warnings of the first.
        let warnings = self.warnings.len();
        let inferred = self.query(&query.without_rows()?)?;
        self.warnings.truncate(warnings);

        let members: Vec<_> = inferred.names.iter().map(|(name, _)| name.clone()).collect();
        let is_by_name = query.copies_json_objects()
            && match names {
                Some(listed) => members.iter().all(|name| listed.contains(name)),
                None => members.iter().any(|name| evaluator.table.index(name).is_ok()),
            };
        let names = if is_by_name { Some(&members[..]) } else { names };

        let query = query.with_file_types(&evaluator.file_types(names, &inferred)?)?;
        evaluator.of_query(names, &self.query(&query)?)
    }

    fn insert(
        &mut self,
        evaluator: &Evaluator<'_>,
        new: Columns,
        on_conflict: Option<&OnConflict>,
    ) -> Result<Option<Planned>> {
        let table = evaluator.table;
        evaluator.check(&new)?;
        table.check_conflict_clause(on_conflict)?;
        if !table.is_guarded() {
            return Ok(Some(Planned { rows: new, deletes: false, current: None }));
        }

        let keys = table.keys(&new)?;
        let current = self.read_keys(table, &keys)?;
        let (mut seen, mut absent, mut taken) = (HashSet::new(), Vec::new(), Vec::new());
        for (key, row) in keys.iter().zip(0u32..) {
            let (is_repeated, exists) = (!seen.insert(key), current.value(key).is_some());
            match on_conflict {
                _ if !is_repeated && !exists => absent.push(row),
                None => return Err(table.duplicate(&new, row)),
                Some(clause) if clause.assignments.is_empty() => {}
                Some(_) if !is_repeated => taken.push(row),
                Some(_) => {
                    let why = "DO UPDATE cannot change a row twice: remove the duplicate keys";
                    return Err(Error::sql(SqlState::CardinalityViolation, why));
                }
            }
        }

        let mut rows = new.take(&absent)?;
        if let Some(clause) = on_conflict.filter(|clause| !clause.assignments.is_empty()) {
            let keys: Vec<_> = taken.iter().map(|row| keys[*row as usize].clone()).collect();
            let updated = evaluator.on_conflict(
                clause,
                &table.decode(&keys, &current)?,
                &new.take(&taken)?,
            )?;
            evaluator.check(&updated)?;
            rows = rows.followed_by(&updated)?;
        }
        Ok(Some(Planned { rows, deletes: false, current: Some(current) }))
    }

    /// None if a row has changed since the statement read it.
    fn update(&mut self, evaluator: &Evaluator<'_>, update: &Update) -> Result<Option<Planned>> {
        let (table, deletes) = (evaluator.table, update.assignments.is_empty());
        table.check_update(&update.assignments)?;
        // Only a query can compute a value from a subquery or another table.
        let values = evaluator.bind_assignments(&evaluator.scope(), &update.assignments);
        let values = values.ok().filter(|_| !update.reads_others);

        let by_key = if values.is_some() { self.by_key(evaluator, update)? } else { None };
        let (found, current) = match by_key {
            Some((found, current)) => (found, Some(current)),
            None => {
                let query = if values.is_some() { &update.old_rows } else { &update.rows };
                let Some(scanned) = self.by_query(evaluator, query)? else { return Ok(None) };
                scanned
            }
        };

        let old = evaluator.stored_part(&found)?;
        let rows = match values {
            Some(values) => evaluator.assign(&old, &old, &values)?,
            None => {
                evaluator.assign(&old, &found, &evaluator.selected(&found, &update.assignments)?)?
            }
        };
        if !deletes {
            evaluator.check(&rows)?;
        }
        Ok(Some(Planned { rows, deletes, current }))
    }

    /// The row that matches, without a query, if the condition gives the whole key.
    fn by_key(
        &mut self,
        evaluator: &Evaluator<'_>,
        update: &Update,
    ) -> Result<Option<(Columns, Current)>> {
        let table = evaluator.table;
        let filter = update.filter.as_ref().filter(|_| table.is_guarded());
        let Some(Ok(filter)) = filter.map(|e| evaluator.bind_condition(&evaluator.scope(), e))
        else {
            return Ok(None);
        };
        let value_of = |column: usize| {
            conjuncts(&filter).into_iter().find_map(|e| match arguments(e, "=")? {
                [Expr::Col(name), value]
                    if *name == column.to_string() && value.columns().is_empty() =>
                {
                    Some(value)
                }
                _ => None,
            })
        };
        let Some(wanted) = evaluator.of_key(&value_of) else { return Ok(None) };

        let mut keys = table.keys(&wanted)?;
        let current = self.read_keys(table, &keys)?;
        keys.retain(|key| current.value(key).is_some());
        Ok(Some((table.decode(&keys, &current)?.filter(&filter)?, current)))
    }

    /// None if one of the rows has changed since the query began.
    fn by_query(
        &mut self,
        evaluator: &Evaluator<'_>,
        query: &Query,
    ) -> Result<Option<(Columns, Option<Current>)>> {
        let table = evaluator.table;
        let ends =
            table.is_guarded().then(|| table.end_offsets(self.connection.names())).transpose()?;
        let found = self.query(query)?;
        let keys = table.keys(&evaluator.stored_part(&found)?)?;
        let found = found.take(&first_of_each(&keys))?;

        let Some(ends) = ends else { return Ok(Some((found, None))) };
        let current = self.read_keys(table, &keys)?;
        Ok((!current.has_changed_since(&ends)).then_some((found, Some(current))))
    }

    fn read_keys(&mut self, table: &Table, keys: &[Vec<u8>]) -> Result<Current> {
        store::read(&self.store(table)?, keys, self.keep_waiting)
    }

    fn output(&self, evaluator: &Evaluator<'_>, planned: &Planned) -> Result<Output> {
        let (count, table) = (planned.rows.len(), &evaluator.table.name);
        let (rows, verb) = (
            if count == 1 { "row" } else { "rows" },
            match &*self.change.action {
                Action::Update(_) if planned.deletes => "deleted from",
                Action::Update(_) => "updated in",
                _ => "into",
            },
        );
        let mut output = evaluator.returning(&planned.rows, &self.change.returning)?;
        output.message = format!("{count} {rows} {verb} {table}");
        (output.row_count, output.warnings) = (Some(count as u64), self.warnings.clone());
        Ok(output)
    }

    fn write(
        &mut self,
        table: &Table,
        Planned { rows, deletes, current }: Planned,
    ) -> Result<Written> {
        let records = table.encode(&rows, deletes)?;
        if !(self.keep_waiting)() {
            return Err(interrupted());
        }
        let written = match current {
            Some(current) => {
                let store = self.store(table)?;
                store::write(&store, &records, &current, self.keep_waiting)
            }
            None => {
                let names = self.connection.names();
                names
                    .client
                    .write_records(table.topic(), records, names.topics.timeout)
                    .map(|_| Written::All)
            }
        };
        crate::note_change();
        written
    }

    /// The table has no key, as in PostgreSQL.
    fn create(&mut self, if_not_exists: bool, query: &Query) -> Result<Output> {
        let (names, name) = (self.connection.names().clone(), &self.change.table);
        if names.is_stored(name)? || names.topics.find(name)?.is_some() {
            let message = format!("{name} already exists");
            let unchanged = Output { message: message.clone(), ..Output::default() };
            return if if_not_exists {
                Ok(unchanged)
            } else {
                Err(Error::sql(SqlState::DuplicateTable, message))
            };
        }

        let found = self.query(query)?;
        let columns = found.definitions().join(", ");
        let create = crate::parse_script(&format!("CREATE TABLE {} ({columns})", quoted(name)))?;
        names.execute_stored(&create, 0, names.topics.timeout)?;

        let table = self.table()?;
        let evaluator = Evaluator::new(&table, self.change);
        let planned =
            Planned { rows: evaluator.of_query(None, &found)?, deletes: false, current: None };
        let output = self.output(&evaluator, &planned)?;
        self.write(&table, planned).map(|_| output)
    }
}

/// Divides rows into parts that have no key twice. The rows of each key keep their order.
fn without_repeated_keys(table: &Table, rows: &Columns) -> Result<Vec<Columns>> {
    let mut parts: Vec<Vec<u32>> = Vec::new();
    let mut occurrences = HashMap::new();
    for (key, row) in table.keys(rows)?.into_iter().zip(0..) {
        let nth: &mut usize = occurrences.entry(key).or_default();
        if *nth == parts.len() {
            parts.push(Vec::new());
        }
        parts[*nth].push(row);
        *nth += 1;
    }
    parts.iter().map(|part| rows.take(part)).collect()
}

/// A join may match a row more than once.
fn first_of_each(keys: &[Vec<u8>]) -> Vec<u32> {
    let mut seen = HashSet::new();
    keys.iter().zip(0..).filter(|(key, _)| seen.insert(*key)).map(|(_, row)| row).collect()
}
