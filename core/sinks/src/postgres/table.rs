//! A sink's table: its validated name, columns and key, and the SQL that creates and changes it.

use crate::options::Options;
use crate::rows;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};
use wellhead_expr::sql::names;
use wellhead_expr::{Field, Type};
use wellhead_formats::format::SourceSchema;

/// PostgreSQL silently truncates longer identifiers.
const NAME_BYTES_MAX: usize = 63;
/// The prefix of the sinks' own tables.
const RESERVED_PREFIX: &str = "wellhead_sink_";

#[derive(Clone)]
pub struct Table {
    pub name: String,
    pub topic: String,
    pub fields: Vec<Field>,
    /// The indexes of the primary key's fields. Without any, rows are appended.
    pub key: Vec<usize>,
    pub is_stream: bool,
    /// The quoted, schema-qualified names of this table and of the sinks' own tables.
    pub qualified: String,
    pub offsets_table: String,
    pub rejected_table: String,
}

/// Statements whose one parameter is a JSON array of rows.
pub struct Statements {
    pub upsert: String,
    pub delete: String,
    /// A key with a null equals no row and conflicts with none, so its row is deleted first.
    pub delete_null_keys: String,
}

impl Table {
    pub fn new(schema: &str, options: &mut Options<'_>, source: &SourceSchema) -> Result<Table> {
        let name = options.get("table").unwrap_or(&source.topic);
        if !(1..=NAME_BYTES_MAX).contains(&name.len())
            || !name.chars().all(|c| c.is_alphanumeric() || "_-".contains(c))
            || name.starts_with(RESERVED_PREFIX)
        {
            return Err(Error::invalid_arg(format!(
                "'{name}' is not a valid table: set table to up to {NAME_BYTES_MAX} letters, \
                 digits, _ and -, not starting with {RESERVED_PREFIX}; the connection sets the \
                 schema"
            )));
        }
        let fields = rows::fields(source);
        if let Some(Field { name, .. }) = fields.iter().find(|f| f.name.len() > NAME_BYTES_MAX) {
            return Err(Error::invalid_arg(format!(
                "the column name {name} exceeds PostgreSQL's {NAME_BYTES_MAX} bytes: rename it in \
                 a query"
            )));
        }
        let qualify = |name: &str| format!("{}.{}", quote(schema), quote(name));
        Ok(Table {
            name: name.to_owned(),
            topic: source.topic.clone(),
            is_stream: source.is_stream,
            key: primary_key(options.get("key"), &fields, source)?,
            fields,
            qualified: qualify(name),
            offsets_table: qualify(&format!("{RESERVED_PREFIX}offsets")),
            rejected_table: qualify(&format!("{RESERVED_PREFIX}rejected")),
        })
    }

    /// The columns and constraints of CREATE TABLE.
    pub fn definition(&self) -> String {
        let columns = list(self.fields.iter().map(column_definition));
        if self.key.is_empty() {
            return columns;
        }
        format!("{columns}, PRIMARY KEY ({})", self.columns(&self.key, ""))
    }

    /// Replaces a primary key, whose name is quoted, by a constraint that admits nulls.
    pub fn allow_null_keys(&self, primary_key: &str) -> [String; 2] {
        let (table, key) = (&self.qualified, self.columns(&self.key, ""));
        let nullable = self
            .key
            .iter()
            .map(|i| format!("ALTER {} DROP NOT NULL", quote(&self.fields[*i].name)));
        [
            format!("ALTER TABLE {table} DROP CONSTRAINT {primary_key}, ADD UNIQUE ({key})"),
            format!("ALTER TABLE {table} {}, REPLICA IDENTITY FULL", list(nullable)),
        ]
    }

    /// `types` has the type of each column in the database. Values are parsed as those types and
    /// not cast to them, because a cast to `varchar(n)` truncates silently.
    pub fn statements(&self, types: &BTreeMap<String, String>) -> Result<Statements> {
        let table = &self.qualified;
        if let Some(field) = self.fields.iter().find(|f| !types.contains_key(&f.name)) {
            return Err(Error::invalid_arg(format!(
                "table {} has no column {}: run ALTER TABLE {table} ADD {}",
                self.name,
                field.name,
                column_definition(field)
            )));
        }
        let input = |columns: &[usize]| {
            let names = columns.iter().map(|i| &self.fields[*i].name);
            let typed = list(names.map(|name| format!("{} {}", quote(name), types[name])));
            format!("json_to_recordset($1::json) AS r({typed})")
        };
        let all: Vec<usize> = (0..self.fields.len()).collect();
        let values: Vec<usize> = all.iter().copied().filter(|i| !self.key.contains(i)).collect();
        let key = self.columns(&self.key, "");
        let on_conflict = match (self.key.is_empty(), values.is_empty()) {
            (true, _) => String::new(),
            (false, true) => format!("ON CONFLICT ({key}) DO NOTHING"),
            (false, false) => format!(
                "ON CONFLICT ({key}) DO UPDATE SET ({}) = ROW({})",
                self.columns(&values, ""),
                self.columns(&values, "excluded.")
            ),
        };
        let [stored, given] = ["t.", "r."].map(|prefix| self.columns(&self.key, prefix));
        Ok(Statements {
            delete_null_keys: format!(
                "DELETE FROM {table} AS t USING {} \
                 WHERE NOT (ROW({stored}) IS NOT NULL) \
                 AND ROW({stored})::text = ROW({given})::text",
                input(&self.key)
            ),
            upsert: format!(
                "INSERT INTO {table} AS t ({}) SELECT * FROM {} {on_conflict}",
                self.columns(&all, ""),
                input(&all)
            ),
            delete: format!(
                "DELETE FROM {table} AS t USING {} WHERE ({stored}) = ({given})",
                input(&self.key)
            ),
        })
    }

    fn columns(&self, indexes: &[usize], prefix: &str) -> String {
        list(indexes.iter().map(|i| format!("{prefix}{}", quote(&self.fields[*i].name))))
    }
}

fn primary_key(
    option: Option<&str>,
    fields: &[Field],
    source: &SourceSchema,
) -> Result<Vec<usize>> {
    let mut key = Vec::new();
    for name in option.iter().flat_map(|text| text.split(',')).map(str::trim) {
        let index = names::find(name, fields.iter().map(|f| f.name.as_str()));
        key.push(index.filter(|i| !key.contains(i)).ok_or_else(|| {
            let columns = list(fields.iter().map(|f| f.name.clone()));
            Error::invalid_arg(format!(
                "the key column '{name}' is unknown or repeated: the columns are {columns}"
            ))
        })?);
    }
    match (source.is_stream, option, source.key.len()) {
        (true, ..) => Ok(key),
        (false, _, 0) => Err(Error::invalid_arg("the table has no key to upsert by: add GROUP BY")),
        (false, None, columns) => Ok((0..columns).collect()),
        (false, Some(_), _) => {
            Err(Error::invalid_arg("a table is upserted by its own key: remove the option key"))
        }
    }
}

fn column_definition(field: &Field) -> String {
    let ty = match field.ty {
        Type::Bool => "boolean",
        Type::Int => "bigint",
        Type::Float => "double precision",
        Type::Decimal { precision, scale } => &format!("numeric({precision},{scale})"),
        Type::String => "text",
        Type::Bytes => "bytea",
        Type::Timestamp => "timestamptz",
        Type::Json | Type::List(_) | Type::Struct(_) | Type::Map(..) => "jsonb",
    };
    format!("{} {ty}", quote(&field.name))
}

fn quote(identifier: &str) -> String {
    format!("\"{}\"", identifier.replace('"', "\"\""))
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
