//! The table that a statement changes: its columns, their rules, and its records.

use super::columns::Columns;
use super::store::Current;
use crate::namespace::Namespace;
use crate::topics::Topics;
use sqlparser::ast;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_client::EventStore;
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::event_store::StoreOptions;
use wellhead_expr::expr::Expr;
use wellhead_expr::logical::SqlType;
use wellhead_sql::parse::{parse_constraints, with_earlier_scalars};
use wellhead_sql::syntax::{ColumnRules, Constraints, OnConflict, Value};
use wellhead_sql::typing::{self, Typed};
use wellhead_sql::{RowScope, with_large_stack};
use wellhead_streams_sql::{Catalog, EncodedRecord, Kind, names};

/// What a connection keeps of the tables that it has changed.
#[derive(Default)]
pub struct Tables {
    /// By name, until the table is redefined.
    opened: HashMap<String, Arc<Table>>,
    /// By topic.
    stores: HashMap<String, EventStore>,
}

impl Tables {
    pub fn open(&mut self, names: &Namespace, name: &str) -> Result<Arc<Table>> {
        let catalog = names.client.catalog_with_target(name, names.topics.timeout)?;
        let revision = catalog.revision(name);
        let is_current = |known: &&Arc<Table>| known.catalog.revision(name) == revision;
        if let Some(known) = self.opened.get(name).filter(is_current) {
            return Ok(known.clone());
        }

        let table = Arc::new(Table::new(catalog, name)?);
        if revision.is_some() {
            self.opened.insert(name.to_owned(), table.clone());
        }
        Ok(table)
    }

    pub fn store(&mut self, topics: &Topics, topic: &str) -> Result<EventStore> {
        if !self.stores.contains_key(topic) {
            let options = StoreOptions::of_table().timeout(topics.timeout);
            let store = EventStore::from_admin(topics.admin.clone(), topic, options)?;
            self.stores.insert(topic.to_owned(), store);
        }
        Ok(self.stores[topic].clone())
    }
}

pub struct Table {
    catalog: Catalog,
    pub name: String,
    topic: String,
    /// The stored columns, in the order of their declaration.
    pub columns: Vec<(String, SqlType)>,
    /// For each field of a record, key first, its index in `columns`.
    fields: Vec<usize>,
    /// 0 if it only appends.
    key_len: usize,
    /// None for a topic without a declaration, or with a stored classic one.
    pub constraints: Option<Constraints>,
    /// By column.
    pub defaults: Vec<Option<Typed>>,
    /// The text of each CHECK, and its condition over the columns.
    pub checks: Vec<(String, Expr)>,
}

impl Table {
    fn new(catalog: Catalog, name: &str) -> Result<Table> {
        let (entry, kind, schema) = catalog.find(name)?;
        let (Some(sink), false) = (&entry.sink, catalog.is_query_result(name)) else {
            let why =
                format!("{} is computed by a query: change the tables that it reads", entry.name);
            return Err(Error::sql(SqlState::WrongObjectType, why));
        };

        let mut columns = catalog.columns(name)?;
        columns.retain(|(name, _)| schema.index(name).is_some());
        let index =
            |field: &wellhead_expr::Field| columns.iter().position(|(name, _)| *name == field.name);
        let fields = schema.fields().iter().map(index).collect::<Option<_>>();
        let fields = fields.expect("a declaration lists all of its fields");
        let key_len = if kind == Kind::Stream { 0 } else { schema.key_len() };
        let constraints = catalog.declaration(name).map(parse_constraints).transpose()?;
        let (name, topic) = (entry.name.clone(), sink.topic.clone());
        let (defaults, checks) = (vec![None; columns.len()], Vec::new());
        let table =
            Table { catalog, name, topic, columns, fields, key_len, constraints, defaults, checks };
        with_large_stack(|| table.with_bound_rules())
    }

    fn with_bound_rules(mut self) -> Result<Table> {
        // A table of release 0.5.0 has neither `real` nor `json`.
        for rules in self.constraints.iter_mut().flat_map(|declared| &mut declared.columns) {
            let stored = self.columns.iter().find(|(name, _)| *name == rules.name);
            if let Some((_, ty)) =
                stored.filter(|(_, ty)| *ty == with_earlier_scalars(&rules.target.ty))
            {
                rules.target.ty = ty.clone();
            }
        }

        let Some(declared) = &self.constraints else { return Ok(self) };
        for column in 0..self.columns.len() {
            let default = self.rules(column).and_then(|rules| rules.default.as_ref());
            let default = default.map(|e| RowScope::default().bind(e, &declared.text));
            self.defaults[column] = default.transpose()?;
        }

        let row = RowScope::default().with(&self.name, &self.columns);
        for (text, condition) in &declared.checks {
            let holds = typing::condition(row.bind(condition, &declared.text)?)?;
            self.checks.push((text.clone(), holds.expr));
        }
        Ok(self)
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Whether its rows are written conditionally.
    pub fn is_guarded(&self) -> bool {
        self.key_len > 0 && self.constraints.is_some()
    }

    /// The indexes of the key's columns.
    pub fn key(&self) -> &[usize] {
        &self.fields[..self.key_len]
    }

    pub fn index(&self, column: &str) -> Result<usize> {
        names::find(column, self.columns.iter().map(|(name, _)| name.as_str())).ok_or_else(|| {
            Error::sql(
                SqlState::UndefinedColumn,
                format!("{} has no column \"{column}\"", self.name),
            )
        })
    }

    pub fn rules(&self, column: usize) -> Option<&ColumnRules> {
        self.constraints.as_ref()?.columns.iter().find(|rules| rules.name == self.columns[column].0)
    }

    pub fn check_update(&self, assignments: &[(String, Value)]) -> Result<()> {
        if self.key_len == 0 {
            let why = format!(
                "{} has no primary key, so it only appends: declare it with one",
                self.name
            );
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let mut assigned = Vec::new();
        for (column, _) in assignments {
            let index = self.index(column)?;
            if self.key().contains(&index) {
                let why =
                    format!("{column} is part of the key: DELETE the row, and INSERT another");
                return Err(Error::sql(SqlState::FeatureNotSupported, why));
            } else if assigned.contains(&index) {
                return Err(Error::sql(
                    SqlState::SyntaxError,
                    format!("the column {column} is assigned twice"),
                ));
            }
            assigned.push(index);
        }
        Ok(())
    }

    pub fn check_conflict_clause(&self, clause: Option<&OnConflict>) -> Result<()> {
        let Some(OnConflict { columns, assignments, .. }) = clause else { return Ok(()) };
        if !self.is_guarded() {
            let why = "ON CONFLICT needs a table that a connection has created with a PRIMARY KEY";
            return Err(Error::sql(SqlState::InvalidColumnReference, why));
        }
        let given = columns.iter().map(|name| self.index(name)).collect::<Result<Vec<_>>>()?;
        let is_key = given.len() == self.key_len && self.key().iter().all(|at| given.contains(at));
        if !given.is_empty() && !is_key {
            return Err(Error::sql(
                SqlState::InvalidColumnReference,
                "the columns after ON CONFLICT must be the primary key",
            ));
        }

        // The proposed row has the same key, so this changes nothing.
        let keeps_key = |(column, value): &(String, Value)| {
            let is_same = |e: &ast::Expr| {
                matches!(e, ast::Expr::CompoundIdentifier(parts) if matches!(&parts[..], [of, name]
                    if of.value.eq_ignore_ascii_case("excluded") && name.value == *column))
            };
            value.as_ref().is_some_and(is_same)
                && self.index(column).is_ok_and(|index| self.key().contains(&index))
        };
        let changing: Vec<_> = assignments.iter().filter(|a| !keeps_key(a)).cloned().collect();
        self.check_update(&changing)
    }

    pub fn duplicate(&self, rows: &Columns, row: u32) -> Error {
        let values: Vec<_> =
            self.key().iter().map(|column| rows.text(*column, row as usize)).collect();
        let (name, key) = (&self.name, values.join(", "));
        let why = format!("{name} would have two rows with the key ({key}): add ON CONFLICT");
        let mut e = self.violation(SqlState::UniqueViolation, why);
        e.sql_details_mut().constraint = Some(format!("{name}_pkey"));
        e
    }

    /// The error of a row that breaks a constraint.
    pub fn violation(&self, state: SqlState, why: String) -> Error {
        let mut e = Error::new(wellhead_base::Code::INVALID_RECORD, why).with_state(state);
        e.sql_details_mut().table = Some(self.name.clone());
        e
    }

    /// With `deletes`, each record is a tombstone.
    pub fn encode(&self, rows: &Columns, deletes: bool) -> Result<Vec<EncodedRecord>> {
        let fields: Vec<_> =
            self.fields.iter().map(|column| rows.arrays[*column].clone()).collect();
        self.catalog.encode_columns(&self.name, &fields, deletes)
    }

    pub fn keys(&self, rows: &Columns) -> Result<Vec<Vec<u8>>> {
        let records = self.encode(rows, true)?.into_iter();
        Ok(records.map(|record| record.key.expect("a table's record has a key")).collect())
    }

    /// The current rows of these keys, which exist.
    pub fn decode(&self, keys: &[Vec<u8>], current: &Current) -> Result<Columns> {
        let values: Vec<_> = keys.iter().map(|key| current.value(key)).collect();
        let keys: Vec<_> = keys.iter().map(|key| Some(&key[..])).collect();
        let mut arrays: Vec<_> = self
            .fields
            .iter()
            .zip(self.catalog.decode_records(&self.name, &keys, &values)?)
            .collect();
        arrays.sort_by_key(|(column, _)| **column);
        Ok(Columns::new(
            self.columns.clone(),
            arrays.into_iter().map(|(_, array)| array).collect(),
            keys.len(),
        ))
    }

    /// By partition.
    pub fn end_offsets(&self, names: &Namespace) -> Result<HashMap<i32, i64>> {
        let partitions = names.topics.find(&self.topic)?.map_or_default(|topic| topic.partitions);
        let spec = |id| (TopicPartition::new(self.topic.as_str(), id), OffsetSpec::Latest);
        let specs: Vec<_> = partitions.iter().map(|partition| spec(partition.id)).collect();
        let found = names.topics.admin.list_offsets(&specs, true, names.topics.timeout)?;
        found.into_iter().map(|(of, end)| Ok((of.partition, end?.offset))).collect()
    }
}

/// Fails for a query's result, and for a table with a key, a default or a constraint.
pub fn check_load_target(names: &Namespace, name: &str) -> Result<()> {
    if !names.is_stored(name)? {
        return Ok(());
    }
    let table = Tables::default().open(names, name)?;
    if table.is_guarded() || table.constraints.as_ref().is_some_and(Constraints::has_rules) {
        return Err(Error::invalid_arg(format!(
            "a load would bypass the key, defaults and constraints of {0}: load the rows under \
             another name, and run INSERT INTO {0} SELECT * FROM that name",
            table.name
        )));
    }
    Ok(())
}
