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
use wellhead_sql::typing::postgres::type_name;
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::{Catalog, Kind};
use wellhead_streams::{Scalar, topic_schema};

struct Listed {
    name: String,
    what: &'static str,
    /// Each with the name of its type, and whether it can be null.
    columns: Vec<(String, String, bool)>,
}

/// The query of such a view, with the rows that it has now. None for any other name.
pub fn definition(name: &str, catalog: &Catalog, topics: &Topics) -> Result<Option<String>> {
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
                for ((column, ty, is_nullable), position) in table.columns.iter().zip(1..) {
                    let ty = if ty.ends_with("[]") { "ARRAY" } else { ty };
                    let [table, column, nullable, ty] =
                        [table.name.as_str(), column, if *is_nullable { "YES" } else { "NO" }, ty]
                            .map(text);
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
pub fn tables(names: &Namespace) -> Result<Vec<(String, String)>> {
    let all = list(&names.cluster_catalog()?, &names.topics)?.into_iter();
    let mut rows: Vec<_> = all.map(|table| (table.name, table.what.to_owned())).collect();
    rows.sort();
    Ok(rows)
}

/// The rows of DESCRIBE.
pub fn describe(catalog: &Catalog, name: &str) -> Result<Vec<(String, String)>> {
    let (_, kind, schema) = catalog.find(name)?;
    let declared = constraints(catalog, name)?;
    let is_view = catalog.definition_of(name).is_some_and(|d| d.is_view);
    let describe = |(column, ty): (String, SqlType)| {
        let rules = declared.columns.iter().find(|rules| rules.name == column);
        let mut text = match ty {
            SqlType::Decimal { precision, scale } => format!("numeric({precision}, {scale})"),
            SqlType::Timestamp => "timestamp(3) with time zone".to_owned(),
            _ => declared_type_name(&declared, &column, &ty),
        };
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

fn declared_type_name(declared: &Constraints, column: &str, ty: &SqlType) -> String {
    let rules = declared.columns.iter().find(|rules| rules.name == column);
    let name = rules.and_then(|rules| rules.target.narrow_name());
    name.map_or_else(|| type_name(ty), str::to_owned)
}

fn constraints(catalog: &Catalog, name: &str) -> Result<Constraints> {
    Ok(catalog.declaration(name).map(parse_constraints).transpose()?.unwrap_or_default())
}

fn list(catalog: &Catalog, topics: &Topics) -> Result<Vec<Listed>> {
    let mut all = Vec::new();
    for name in catalog.entries().map(|entry| &entry.name) {
        let (_, kind, schema) = catalog.find(name)?;
        let declared = constraints(catalog, name)?;
        let is_required = |column: &str| {
            declared.columns.iter().any(|rules| rules.name == column && rules.is_required)
                || kind != Kind::Stream
                    && !catalog.is_query_result(name)
                    && schema.key_fields().iter().any(|f| f.name == column)
        };
        // A view of a topic that nothing declares has no columns without that topic.
        let columns = catalog.columns(name).unwrap_or_default().into_iter();
        let listed = |(column, ty): (String, SqlType)| {
            (column.clone(), declared_type_name(&declared, &column, &ty), !is_required(&column))
        };
        let columns = columns.map(listed).collect();
        let what = match kind {
            _ if catalog.definition_of(name).is_some_and(|d| d.is_view) => "view",
            _ if catalog.is_query_result(name) => "materialized view",
            Kind::Stream if !catalog.is_materialized_view(name) => "stream",
            _ => "table",
        };
        all.push(Listed { name: name.clone(), what, columns });
    }

    for (name, _) in topics.list()?.into_iter().filter(|(name, _)| !catalog.contains(name)) {
        if let Some(schema) = topic_schema::fetch(&topics.admin, &name, topics.timeout)? {
            let columns =
                schema.columns().into_iter().map(|c| (c.name.clone(), type_name(&c.ty), true));
            all.push(Listed { name, what: "topic", columns: columns.collect() });
        }
    }
    Ok(all)
}
