//! A relation under construction, which grows by being wrapped in subqueries.

use super::Translator;
use super::value::{Value, balanced};
use arrow_schema::DataType;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result, SqlState};

/// A FROM clause and its WHERE. Column names are unique in the statement, so none is qualified.
#[derive(Clone, Default)]
pub struct Rows {
    pub from: String,
    pub filter: Vec<String>,
    /// The record metadata by name, if each row stems from one record or a join that begins with
    /// one. Joined streams have the latest of their times.
    pub metadata: BTreeMap<&'static str, Value>,
    /// They are a stream's, which aggregates take in the order of their event time.
    pub is_stream: bool,
}

impl Rows {
    pub fn new(from: String) -> Rows {
        Rows { from, ..Rows::default() }
    }

    /// `tail` follows WHERE.
    pub fn select(&self, list: &str, tail: &str) -> String {
        let filter = clause("WHERE", &balanced(&self.filter, "AND"));
        format!("SELECT {list} FROM {}{filter}{tail}", self.from)
    }

    pub fn wrap(&mut self, list: &str, tail: &str) {
        self.from = format!("({})", self.select(list, tail));
        self.filter.clear();
    }

    /// Moves WHERE into FROM.
    pub fn apply_filter(&mut self) {
        if !self.filter.is_empty() {
            self.wrap("*", "");
        }
    }
}

/// A query without its select list.
pub struct Block {
    pub rows: Rows,
    pub output: Vec<Value>,
    /// ORDER BY, LIMIT and OFFSET.
    pub tail: String,
}

impl Block {
    pub fn new(rows: Rows, output: Vec<Value>) -> Block {
        Block { rows, output, tail: String::new() }
    }
}

impl Translator<'_> {
    /// Adds a value to a select list, and returns its column. For EXPLAIN, the name begins like
    /// the value's SQL.
    pub fn alias(&mut self, list: &mut Vec<String>, value: &Value) -> Value {
        let stem = value.sql.trim_start_matches(['"', '(']).chars();
        let stem: String = stem.take_while(|c| c.is_alphabetic() || *c == '_').take(24).collect();
        self.names += 1;
        let name = format!("\"{stem}#{}\"", self.names);
        list.push(format!("{} AS {name}", value.sql));
        value.with_sql(name)
    }

    /// The select list of these values, and its columns.
    pub fn select_list(&mut self, values: &[Value]) -> (String, Vec<Value>) {
        let mut list = Vec::new();
        let columns = values.iter().map(|value| self.alias(&mut list, value)).collect();
        if list.is_empty() {
            self.alias(&mut list, &Value::bool("true"));
        }
        (list.join(", "), columns)
    }

    /// One row.
    pub fn unit(&mut self) -> Rows {
        Rows::new(format!("(SELECT {})", self.select_list(&[]).0))
    }

    /// Computes values as further columns.
    pub fn extend(&mut self, rows: &mut Rows, values: &[Value]) -> Vec<Value> {
        let (list, columns) = self.select_list(values);
        if !values.is_empty() {
            rows.wrap(&format!("*, {list}"), "");
        }
        columns
    }

    pub fn add_column(&mut self, rows: &mut Rows, value: Value) -> Value {
        self.extend(rows, &[value]).remove(0)
    }

    /// Like [`Self::extend`], unless the values are distinct columns already.
    pub fn materialize(&mut self, rows: &mut Rows, values: &[Value]) -> Vec<Value> {
        let mut seen = std::collections::HashSet::new();
        if values.iter().all(|value| value.sql.starts_with('"') && seen.insert(&value.sql)) {
            return values.to_vec();
        }
        self.extend(rows, values)
    }

    /// Completes a query as a subquery, which passes on its metadata.
    pub fn close(&mut self, block: Block) -> (Rows, Vec<Value>) {
        let Block { mut rows, mut output, tail } = block;
        let width = output.len();
        output.extend(rows.metadata.values().cloned());
        let (list, mut columns) = self.select_list(&output);
        rows.wrap(&list, &tail);
        rows.metadata.values_mut().zip(columns.drain(width..)).for_each(|(old, new)| *old = new);
        (rows, columns)
    }

    /// Repeats each row for the elements of its lists, which advance together.
    pub fn unnest(&mut self, rows: &mut Rows, lists: &[Value]) -> Result<Vec<Value>> {
        let element = |list: &Value| match &list.ty {
            DataType::List(of) | DataType::LargeList(of) | DataType::FixedSizeList(of, _) => {
                Ok(Value {
                    ty: of.data_type().clone(),
                    ..list.with_sql(format!("unnest({})", list.sql))
                })
            }
            other => Err(Error::sql(
                SqlState::DatatypeMismatch,
                format!("UNNEST takes a list, not {other}"),
            )),
        };
        let lists = self.materialize(rows, lists);
        Ok(self.extend(rows, &lists.iter().map(element).collect::<Result<Vec<_>>>()?))
    }
}

/// ` KEYWORD body`, or nothing if the body is empty.
pub fn clause(keyword: &str, body: &str) -> String {
    if body.is_empty() { String::new() } else { format!(" {keyword} {body}") }
}
