//! The views `information_schema.tables` and `information_schema.columns`, and a connection's SHOW
//! TABLES and DESCRIBE.
//!
//! They list the cluster's catalog and the topics that have a stored schema, in the schema
//! `public`.

use crate::namespace::Namespace;
use crate::topics::Topics;
use wellhead_base::Result;
use wellhead_sql::Postgres;
use wellhead_sql::parse::parse_constraints;
use wellhead_sql::syntax::Constraints;
use wellhead_sql::typing::postgres::{Modifier, Target, type_name};
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::{Catalog, Kind};
use wellhead_streams::{Scalar, topic_schema};

/// A name that a query can read by a known schema.
pub struct Listed {
    pub name: String,
    /// `table`, `stream`, `topic`, `view` or `materialized view`.
    pub what: &'static str,
    pub columns: Vec<ListedColumn>,
    /// The columns of a declared primary key.
    pub key: Vec<String>,
    /// The condition of each CHECK.
    pub checks: Vec<String>,
}

pub struct ListedColumn {
    pub name: String,
    pub target: Target,
    pub is_nullable: bool,
    pub default: Option<String>,
}

/// The query of such a view, with the rows that it has now. None for any other name.
pub(crate) fn definition(name: &str, catalog: &Catalog, topics: &Topics) -> Result<Option<String>> {
    let text = |text: &str| Scalar::from(text).to_string();
    let (header, rows): (&str, Vec<String>) = match name.to_ascii_lowercase().as_str() {
        "information_schema.tables" => {
            let row = |table: Listed| {
                format!(
                    "{}, {}",
                    text(&table.name),
                    text(if table.what.ends_with("view") { "VIEW" } else { "BASE TABLE" })
                )
            };
            ("table_name, table_type", list(catalog, topics)?.into_iter().map(row).collect())
        }
        "information_schema.columns" => {
            let mut rows = Vec::new();
            for table in list(catalog, topics)? {
                for (column, position) in table.columns.iter().zip(1..) {
                    let ty = declared_type_name(&column.target);
                    let ty = if ty.ends_with("[]") { "ARRAY" } else { &ty };
                    let nullable = if column.is_nullable { "YES" } else { "NO" };
                    let [table, column, nullable, ty] =
                        [table.name.as_str(), &column.name, nullable, ty].map(text);
                    rows.push(format!("{table}, {column}, {position}, {nullable}, {ty}"));
                }
            }
            ("table_name, column_name, ordinal_position, is_nullable, data_type", rows)
        }
        _ => return Ok(None),
    };

    // VALUES needs a row, which also gives the columns their types.
    let blank = header.split(", ").map(|name| if name == "ordinal_position" { "0" } else { "''" });
    let rows = [vec![blank.collect::<Vec<_>>().join(", ")], rows].concat().join("), (");
    Ok(Some(format!(
        "SELECT 'wellhead' AS table_catalog, 'public' AS table_schema, * \
         FROM (VALUES ({rows})) AS listed ({header}) WHERE table_name <> ''{}",
        Postgres::default().clause()
    )))
}

/// The rows of SHOW TABLES: everything that a query can read by a known schema.
pub(crate) fn tables(names: &Namespace) -> Result<Vec<(String, String)>> {
    let mut all = list(&names.cluster_catalog()?, &names.topics)?;
    all.retain(|table| !names.is_temporary(&table.name));
    let mut rows: Vec<_> = all.into_iter().map(|t| (t.name, t.what.to_owned())).collect();
    for name in names.declared.entries().map(|entry| &entry.name) {
        rows.push((name.clone(), format!("temporary {}", kind_of(&names.declared, name)?)));
    }
    rows.sort();
    Ok(rows)
}

/// The rows of DESCRIBE.
pub(crate) fn describe(catalog: &Catalog, name: &str) -> Result<Vec<(String, String)>> {
    let (_, kind, schema) = catalog.find(name)?;
    let declared = constraints(catalog, name)?;
    let is_view = catalog.definition_of(name).is_some_and(|d| d.is_view);
    let describe = |(column, ty): (String, SqlType)| {
        let rules = declared.columns.iter().find(|rules| rules.name == column);
        let mut text = described_type(&declared_target(&declared, &column, ty));
        if !is_view && schema.key_fields().iter().any(|field| field.name == column) {
            text += if kind == Kind::Stream { " KEY" } else { " PRIMARY KEY" };
        } else if rules.is_some_and(|rules| rules.is_required) {
            text += " NOT NULL";
        }
        let default = rules.and_then(|rules| rules.default.as_ref());
        (column, text + &default.map_or(String::new(), |value| format!(" DEFAULT {value}")))
    };
    Ok(catalog.columns(name)?.into_iter().map(describe).collect())
}

/// A type as DESCRIBE names it.
pub(crate) fn described_type(target: &Target) -> String {
    match target.ty {
        SqlType::Decimal { precision, scale } => format!("numeric({precision}, {scale})"),
        SqlType::Timestamp => "timestamp(3) with time zone".to_owned(),
        _ => declared_type_name(target),
    }
}

fn declared_type_name(target: &Target) -> String {
    target.narrow_name().map_or_else(|| type_name(&target.ty), str::to_owned)
}

fn declared_target(declared: &Constraints, column: &str, ty: SqlType) -> Target {
    let rules = declared.columns.iter().find(|rules| rules.name == column);
    let modifier = rules.map_or(Modifier::None, |rules| rules.target.modifier);
    Target { ty, modifier }
}

fn constraints(catalog: &Catalog, name: &str) -> Result<Constraints> {
    Ok(catalog.declaration(name).map(parse_constraints).transpose()?.unwrap_or_default())
}

fn primary_key(catalog: &Catalog, name: &str) -> Result<Vec<String>> {
    let (_, kind, schema) = catalog.find(name)?;
    let is_declared = kind != Kind::Stream && !catalog.is_query_result(name);
    Ok(schema.key_fields().iter().filter(|_| is_declared).map(|f| f.name.clone()).collect())
}

/// The columns of `SELECT *`, with what their declaration says.
pub(crate) fn declared_columns(catalog: &Catalog, name: &str) -> Result<Vec<ListedColumn>> {
    let (declared, key) = (constraints(catalog, name)?, primary_key(catalog, name)?);
    let listed = |(name, ty): (String, SqlType)| {
        let rules = declared.columns.iter().find(|rules| rules.name == name);
        ListedColumn {
            target: declared_target(&declared, &name, ty),
            is_nullable: !rules.is_some_and(|rules| rules.is_required) && !key.contains(&name),
            default: rules.and_then(|rules| Some(rules.default.as_ref()?.to_string())),
            name,
        }
    };
    // A view of a topic that nothing declares has no columns without that topic.
    Ok(catalog.columns(name).unwrap_or_default().into_iter().map(listed).collect())
}

/// The cluster's catalog, and the topics that have a stored schema.
pub fn list(catalog: &Catalog, topics: &Topics) -> Result<Vec<Listed>> {
    let mut all = Vec::new();
    for name in catalog.entries().map(|entry| &entry.name) {
        let what = kind_of(catalog, name)?;
        let (columns, key) = (declared_columns(catalog, name)?, primary_key(catalog, name)?);
        let checks = constraints(catalog, name)?.checks.into_iter().map(|(text, _)| text).collect();
        all.push(Listed { name: name.clone(), what, columns, key, checks });
    }

    for (name, _) in topics.list()?.into_iter().filter(|(name, _)| !catalog.contains(name)) {
        if let Some(schema) = topic_schema::fetch(&topics.admin, &name, topics.timeout)? {
            let columns = schema.columns().into_iter().map(|column| ListedColumn {
                name: column.name.clone(),
                target: column.ty.clone().into(),
                is_nullable: true,
                default: None,
            });
            let (columns, key, checks) = (columns.collect(), Vec::new(), Vec::new());
            all.push(Listed { name, what: "topic", columns, key, checks });
        }
    }
    Ok(all)
}

fn kind_of(catalog: &Catalog, name: &str) -> Result<&'static str> {
    Ok(match catalog.find(name)?.1 {
        _ if catalog.definition_of(name).is_some_and(|d| d.is_view) => "view",
        _ if catalog.is_query_result(name) => "materialized view",
        Kind::Stream if !catalog.is_materialized_view(name) => "stream",
        _ => "table",
    })
}
