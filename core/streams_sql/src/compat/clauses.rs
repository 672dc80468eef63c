//! The clause checks of release 0.3.0, on top of the binder's. They refuse what no engine runs.

use crate::Position;
use sqlparser::ast::{Function, Query, Select, TableFactor};
use std::collections::BTreeMap;
use std::fmt;
use wellhead_base::Error;
use wellhead_sql::clauses;

/// The engine that runs a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    Continuous,
    OneOff,
}

/// An unsupported clause, and what to write instead.
#[derive(Debug)]
pub struct Refusal(String);

pub type Checked = Result<(), Refusal>;

impl Engine {
    pub fn query(self, query: &Query) -> Checked {
        clauses::query(query).map_err(Refusal)
    }
    pub fn subquery(self, query: &Query) -> Checked {
        self.query(query)
    }
    pub fn select(self, select: &Select) -> Checked {
        let mut joins = select.from.iter().flat_map(|tables| &tables.joins);
        clauses::select(select)
            .and(joins.try_for_each(|join| clauses::join(join).map(drop)))
            .map_err(Refusal)
    }
    pub fn table(self, table: &TableFactor) -> Checked {
        clauses::table(table).map_err(Refusal)
    }
    pub fn function(self, function: &Function) -> Checked {
        if wellhead_sql::typing::is_function(&function.name.to_string()) {
            scalar_function(function)?;
        }
        clauses::function(function).map_err(Refusal)
    }
}

/// Refuses the clauses of aggregates in a call of a scalar function.
pub fn scalar_function(f: &Function) -> Checked {
    clauses::scalar_function(f).map_err(Refusal)
}

/// Refuses `FROM name WITH (...)` for a stream or table.
pub fn topic_options(present: bool) -> Checked {
    clauses::topic_options(present).map_err(Refusal)
}

impl Refusal {
    /// `clause` starts with the keyword whose position the error reports.
    pub fn new(clause: impl fmt::Display, instead: &'static str) -> Refusal {
        Refusal(format!("{clause} is not supported: {instead}"))
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The first position of each keyword of a query, which sqlparser's tree does not keep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keywords(BTreeMap<String, Position>);

impl Keywords {
    pub fn record(&mut self, keyword: &str, place: Position) {
        self.0.entry(keyword.to_ascii_uppercase()).or_insert(place);
    }
    pub fn locate(&self, refusal: &Refusal) -> Error {
        let keyword = refusal.0.split(' ').next().unwrap_or_default();
        let place = self.0.get(keyword).copied().unwrap_or_default();
        place.annotate(&Error::invalid_arg(refusal.to_string()))
    }
}
