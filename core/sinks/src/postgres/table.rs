//! A sink's table: its validated name, columns and key, and the SQL that creates and changes it.

use super::values::Syntax;
use crate::relation::{Column, Relation};
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};
use wellhead_bucket::options::Options;
use wellhead_expr::logical::SqlType;
use wellhead_expr::sql::names;
use wellhead_formats::format::SourceSchema;

/// PostgreSQL silently truncates longer identifiers.
const NAME_BYTES_MAX: usize = 63;
const COLUMNS_MAX: usize = 1_600;
const KEY_COLUMNS_MAX: usize = 32;
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];
/// The prefix of the sinks' own tables.
const RESERVED_PREFIX: &str = "wellhead_sink_";
pub const HIDDEN_RANK: &str = "_window0";
pub const RANK: &str = "rank";

#[derive(Clone)]
pub struct Table {
    pub name: String,
    pub topic: String,
    pub columns: Vec<Column>,
    /// The indexes of the primary key's columns. Without any, rows are appended.
    pub key: Vec<usize>,
    pub is_stream: bool,
    /// The columns with the partition and the offset of each appended row, if it has both.
    pub position_columns: Option<[String; 2]>,
    /// A column that the source loses is dropped, with its values.
    pub drops_columns: bool,
    /// The quoted, schema-qualified name.
    pub qualified: String,
    schema: String,
    /// The key column that a Top-N query adds if it does not select its rank.
    pub hidden_rank: Option<usize>,
}

/// Statements whose one parameter is a JSON array of rows.
pub struct Statements {
    pub upsert: String,
    /// An upsert that takes the missing columns from the stored row.
    pub patch: String,
    pub delete: String,
    /// A key with a null equals no row and conflicts with none, so its row is deleted first.
    pub delete_null_keys: String,
}

impl Table {
    pub fn new(schema: &str, options: &mut Options<'_>, relation: &Relation) -> Result<Table> {
        let source = &relation.schema;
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
        let columns = relation.columns()?;
        let key = primary_key(options.get("key"), &columns, source)?;
        check_columns(&columns, &key)?;
        let drops_columns = options.flag("drop_columns")?.unwrap_or(false);
        if drops_columns && source.is_stream {
            return Err(Error::invalid_arg(
                "the option drop_columns needs a table as the source, because PostgreSQL may have \
                 the only copy of a stream's rows: remove it, and drop the columns in PostgreSQL",
            ));
        }

        let position =
            relation.metadata_column("_partition").zip(relation.metadata_column("_offset"));
        Ok(Table {
            name: name.to_owned(),
            topic: source.topic.clone(),
            is_stream: source.is_stream,
            position_columns: position
                .filter(|_| key.is_empty())
                .map(|(p, o)| [p.into(), o.into()]),
            drops_columns,
            key,
            hidden_rank: (source.key.iter().position(|field| field.name == HIDDEN_RANK))
                .filter(|_| columns.iter().all(|column| column.name != RANK)),
            columns,
            qualified: format!("{}.{}", quote(schema), quote(name)),
            schema: schema.to_owned(),
        })
    }

    /// The qualified name of one of the sinks' own tables.
    pub fn sibling(&self, suffix: &str) -> String {
        format!("{}.{RESERVED_PREFIX}{suffix}", quote(&self.schema))
    }

    /// The columns `target` and `topic` of this sink's rows in those tables.
    pub fn id(&self) -> [&str; 2] {
        [&self.name, &self.topic]
    }

    pub fn value_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|i| !self.key.contains(i)).collect()
    }

    /// The columns and constraints of CREATE TABLE.
    pub fn definition(&self) -> String {
        let columns = list(self.columns.iter().map(column_definition));
        if self.key.is_empty() {
            return columns;
        }
        format!("{columns}, PRIMARY KEY ({})", self.names(&self.key, ""))
    }

    /// Replaces a primary key, whose name is quoted, by a constraint that admits nulls.
    pub fn allow_null_keys(&self, primary_key: &str) -> [String; 2] {
        let (table, key) = (&self.qualified, self.names(&self.key, ""));
        let nullable = self
            .key
            .iter()
            .map(|i| format!("ALTER {} DROP NOT NULL", quote(&self.columns[*i].name)));
        [
            format!("ALTER TABLE {table} DROP CONSTRAINT {primary_key}, ADD UNIQUE ({key})"),
            format!("ALTER TABLE {table} {}, REPLICA IDENTITY FULL", list(nullable)),
        ]
    }

    /// `types` has the type of each column in the database. Values are parsed as those types and
    /// not cast to them, because a cast to `varchar(n)` truncates silently.
    pub fn statements(&self, types: &Attributes) -> Result<Statements> {
        let table = &self.qualified;
        if let Some(field) = self.columns.iter().find(|f| !types.contains_key(&f.name)) {
            return Err(Error::invalid_arg(format!(
                "table {} has no column {}: run ALTER TABLE {table} ADD {}",
                self.name,
                field.name,
                column_definition(field)
            )));
        }

        let attribute = |i: &usize| &types[&self.columns[*i].name];
        let typed = |columns: &[usize]| self.typed_names(columns, types);
        let input = |columns| format!("json_to_recordset($1::json) AS r({})", typed(columns));
        let all: Vec<_> = (0..self.columns.len()).filter(|i| !attribute(i).is_generated).collect();
        let mut values = self.value_columns();
        values.retain(|i| all.contains(i) && !attribute(i).is_identity);

        let insert =
            format!("INSERT INTO {table} AS t ({}) OVERRIDING SYSTEM VALUE", self.names(&all, ""));
        let key = self.names(&self.key, "");
        let on_conflict = match (self.key.is_empty(), values.is_empty()) {
            (true, _) => String::new(),
            (false, true) => format!("ON CONFLICT ({key}) DO NOTHING"),
            (false, false) => format!(
                "ON CONFLICT ({key}) DO UPDATE SET ({}) = ROW({})",
                self.names(&values, ""),
                self.names(&values, "excluded.")
            ),
        };

        let [stored, given] = ["t.", "r."].map(|prefix| self.names(&self.key, prefix));
        Ok(Statements {
            delete_null_keys: format!(
                "DELETE FROM {table} AS t USING {} \
                 WHERE NOT (ROW({stored}) IS NOT NULL) \
                 AND ROW({stored})::text = ROW({given})::text",
                input(&self.key)
            ),
            upsert: format!("{insert} SELECT * FROM {} {on_conflict}", input(&all)),
            patch: format!(
                "{insert} SELECT {} FROM json_array_elements($1::json) AS e(patch) \
                 CROSS JOIN json_to_record(e.patch) AS r({}) \
                 LEFT JOIN {table} AS t ON ({stored}) = ({given}) \
                 CROSS JOIN json_populate_record(t.*, e.patch) AS p {on_conflict}",
                self.names(&all, "p."),
                typed(&self.key)
            ),
            delete: format!(
                "DELETE FROM {table} AS t USING {} WHERE ({stored}) = ({given})",
                input(&self.key)
            ),
        })
    }

    /// A column definition list. `types` must have these columns.
    pub fn typed_names(&self, indexes: &[usize], types: &Attributes) -> String {
        let names = indexes.iter().map(|i| &self.columns[*i].name);
        list(names.map(|name| format!("{} {}", quote(name), types[name].ty)))
    }

    pub fn names(&self, indexes: &[usize], prefix: &str) -> String {
        list(indexes.iter().map(|i| format!("{prefix}{}", quote(&self.columns[*i].name))))
    }
}

/// Refuses what no table can have.
fn check_columns(columns: &[Column], key: &[usize]) -> Result<()> {
    if columns.len() > COLUMNS_MAX || key.len() > KEY_COLUMNS_MAX {
        return Err(Error::invalid_arg(format!(
            "a PostgreSQL table has at most {COLUMNS_MAX} columns, and {KEY_COLUMNS_MAX} in its \
             key: select fewer in a query"
        )));
    }
    for Column { name, .. } in columns {
        let problem = if name.len() > NAME_BYTES_MAX {
            &format!("exceeds PostgreSQL's {NAME_BYTES_MAX} bytes")
        } else if SYSTEM_COLUMNS.contains(&name.as_str()) {
            "belongs to a system column of PostgreSQL"
        } else if name.is_empty() || name.contains('\0') {
            "is not valid in PostgreSQL"
        } else {
            continue;
        };
        let text = format!("the column name {name:?} {problem}: rename it in a query");
        return Err(Error::invalid_arg(text));
    }
    Ok(())
}

fn primary_key(
    option: Option<&str>,
    fields: &[Column],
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
        // See `Relation::with_constant_key`.
        (false, None, 0) => Ok(vec![fields.len() - 1]),
        (false, None, columns) => Ok((0..columns).collect()),
        (false, Some(_), _) => {
            Err(Error::invalid_arg("a table is upserted by its own key: remove the option key"))
        }
    }
}

fn column_definition(column: &Column) -> String {
    format!("{} {}", quote(&column.name), column_type(&column.ty))
}

pub fn column_type(ty: &SqlType) -> String {
    let name = match ty {
        SqlType::Bool => "boolean",
        SqlType::SmallInt => "smallint",
        SqlType::Integer => "integer",
        SqlType::Int | SqlType::Duration => "bigint",
        SqlType::PgUuid => "uuid",
        SqlType::Real => "real",
        SqlType::PgJson => "json",
        SqlType::Float | SqlType::FractionalDuration => "double precision",
        SqlType::Decimal { precision, scale } => &format!("numeric({precision},{scale})"),
        SqlType::Numeric => "numeric",
        SqlType::Bytes => "bytea",
        SqlType::Timestamp | SqlType::PgTimestampTz => "timestamptz",
        SqlType::PgTimestamp => "timestamp",
        SqlType::Date => "date",
        SqlType::Time => "time",
        SqlType::Interval | SqlType::PgInterval => "interval",
        SqlType::Json | SqlType::List(_) | SqlType::Struct(_) | SqlType::Map(..) => "jsonb",
        _ => "text",
    };
    name.to_owned()
}

pub fn quote(identifier: &str) -> String {
    format!("\"{}\"", identifier.replace('"', "\"\""))
}

pub fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

pub type Attributes = BTreeMap<String, Attribute>;

/// A column in the database.
#[derive(PartialEq, Eq)]
pub struct Attribute {
    pub ty: String,
    pub syntax: Syntax,
    /// GENERATED ALWAYS AS IDENTITY, which can be inserted but not updated.
    pub is_identity: bool,
    pub is_generated: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_that_no_table_can_have_are_refused() {
        let check = |name: &str, columns, keys| {
            let column = Column { name: name.to_owned(), ty: SqlType::Int };
            check_columns(&vec![column; columns], &vec![0; keys]).map_err(|e| e.to_string())
        };
        for name in ["xmin", "ctid", "a\0", &"x".repeat(64)] {
            assert!(check(name, 1, 0).unwrap_err().ends_with("rename it in a query"));
        }
        for (columns, keys) in [(1_601, 0), (33, 33)] {
            assert!(check("a", columns, keys).unwrap_err().contains("select fewer"));
        }
        assert_eq!(check("xMin", 1_600, 32), Ok(()));
    }
}
