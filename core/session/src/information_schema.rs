//! The views `information_schema.tables` and `information_schema.columns`.
//!
//! They list the cluster's catalog and the topics that have a stored schema, in the schema
//! `public`.

use crate::topics::Topics;
use wellhead_base::Result;
use wellhead_sql::Postgres;
use wellhead_sql::parse::parse_constraints;
use wellhead_sql::typing::postgres::type_name;
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::{Catalog, Kind};
use wellhead_streams::{Scalar, topic_schema};

struct Listed {
    name: String,
    is_view: bool,
    /// Each with whether it can be null.
    columns: Vec<(String, SqlType, bool)>,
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
                    text(if table.is_view { "VIEW" } else { "BASE TABLE" })
                )
            };
            ("table_name, table_type", list(catalog, topics)?.into_iter().map(row).collect())
        }
        "information_schema.columns" => {
            let mut rows = Vec::new();
            for table in list(catalog, topics)? {
                for ((column, ty, is_nullable), position) in table.columns.iter().zip(1..) {
                    let ty = if matches!(ty, SqlType::List(_)) {
                        "ARRAY".to_owned()
                    } else {
                        type_name(ty)
                    };
                    let [table, column, nullable, ty] =
                        [table.name.as_str(), column, if *is_nullable { "YES" } else { "NO" }, &ty]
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

fn list(catalog: &Catalog, topics: &Topics) -> Result<Vec<Listed>> {
    let mut all = Vec::new();
    for name in catalog.entries().map(|entry| &entry.name) {
        let (_, kind, schema) = catalog.find(name)?;
        let declared =
            catalog.declaration(name).map(parse_constraints).transpose()?.unwrap_or_default();
        let is_required = |column: &str| {
            declared.columns.iter().any(|rules| rules.name == column && rules.is_required)
                || kind != Kind::Stream
                    && !catalog.is_query_result(name)
                    && schema.key_fields().iter().any(|f| f.name == column)
        };
        // A view of a topic that nothing declares has no columns without that topic.
        let columns = catalog.columns(name).unwrap_or_default().into_iter();
        let columns = columns.map(|(column, ty)| (!is_required(&column), column, ty));
        let columns = columns.map(|(is_nullable, column, ty)| (column, ty, is_nullable)).collect();
        let is_view =
            catalog.is_query_result(name) || catalog.definition_of(name).is_some_and(|d| d.is_view);
        all.push(Listed { name: name.clone(), is_view, columns });
    }

    for (name, _) in topics.list()?.into_iter().filter(|(name, _)| !catalog.contains(name)) {
        if let Some(schema) = topic_schema::fetch(&topics.admin, &name, topics.timeout)? {
            let columns =
                schema.columns().into_iter().map(|c| (c.name.clone(), c.ty.clone(), true));
            all.push(Listed { name, is_view: false, columns: columns.collect() });
        }
    }
    Ok(all)
}
