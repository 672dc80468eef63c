//! Extends the binder's catalog with files.

use crate::Request;
use crate::input::Table;
use crate::warnings::QueryWarnings;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use wellhead_base::{Error, Result};
use wellhead_sql::plan::{Scan, TableOptions};
use wellhead_sql::{Catalog, Relation, RelationKind};
use wellhead_streams_sql::WINDOWS;

type Tables = HashMap<(String, TableOptions), Table>;

pub struct QueryCatalog<'a> {
    pub request: &'a Request<'a>,
    pub warnings: QueryWarnings,
    /// SQL has a type for all digits of a time, but a window cannot use it.
    uses_microseconds: bool,
    resolved: Mutex<Tables>,
}

impl<'a> QueryCatalog<'a> {
    pub fn new(request: &'a Request<'a>) -> QueryCatalog<'a> {
        let mut words = WINDOWS.into_iter().chain(["WITHIN", "ASOF"]);
        let uses_microseconds = words.all(|word| request.query.mentions(word) == 0);
        QueryCatalog {
            request,
            warnings: QueryWarnings::default(),
            uses_microseconds,
            resolved: Mutex::default(),
        }
    }

    pub fn table(&self, scan: &Scan) -> Result<Table> {
        let found = self.resolved().get(&(scan.name.clone(), scan.options.clone())).cloned();
        found.ok_or_else(|| Error::invalid_arg(format!("{} is not a readable topic", scan.name)))
    }

    fn resolved(&self) -> MutexGuard<'_, Tables> {
        self.resolved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Only a name among the query's own relations can be a file, because the console checks those.
    fn is_file(&self, name: &str) -> bool {
        self.request.catalog.name_of(name).is_none()
            && name.contains(['.', '/'])
            && self.request.query.relations().iter().any(|relation| relation.name == name)
    }

    fn declared(&self, name: &str, options: &TableOptions) -> Result<Relation> {
        let relation = Catalog::relation(self.request.catalog, name, options)?;
        if relation.kind != RelationKind::View
            && let Some(source) = &self.request.catalog.find(&relation.name)?.0.source
        {
            let table = Table::topic(source.clone(), relation.columns.clone());
            self.resolved().insert((relation.name.clone(), options.clone()), table);
        }
        Ok(relation)
    }
}

impl Catalog for QueryCatalog<'_> {
    fn relation(&self, name: &str, options: &TableOptions) -> Result<Relation> {
        if !self.is_file(name) {
            return self.declared(name, options);
        }
        let key = (name.to_owned(), options.clone());
        let (open, is_in_utc) =
            (self.resolved().get(&key).cloned(), self.request.query.is_in_utc());
        let table =
            open.map_or_else(|| Table::open(name, options, is_in_utc, &self.warnings), Ok)?;
        let table = if self.uses_microseconds { table.with_microseconds() } else { table };
        let relation = table.relation(name);
        self.resolved().insert(key, table);
        Ok(relation)
    }

    fn evaluates_rows_once(&self) -> bool {
        true
    }
}
