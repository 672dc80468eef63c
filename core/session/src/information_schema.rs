//! The tables that PostgreSQL's catalog shows, and a connection's SHOW TABLES and DESCRIBE.
//!
//! They list the cluster's catalog and the topics that have a stored schema.

use crate::namespace::Namespace;
use wellhead_base::Result;
use wellhead_expr::logical::SqlType;
use wellhead_formats::topic_schema;
use wellhead_sql::parse::parse_constraints;
use wellhead_sql::syntax::{Constraints, Kind};
use wellhead_sql::system::{Column, Table, TableKind};
use wellhead_sql::typing::postgres::{Modifier, Target, type_name};
use wellhead_streams_sql::Catalog;

/// The rows of SHOW TABLES: everything that a query can read by a known schema.
pub(crate) fn tables(names: &Namespace) -> Result<Vec<(String, String)>> {
    let mut all = list(names)?;
    all.retain(|table| !names.is_temporary(&table.name));
    let mut rows: Vec<_> = all.into_iter().map(|t| (t.name, t.kind.name().to_owned())).collect();
    for name in names.declared.entries().map(|entry| &entry.name) {
        rows.push((name.clone(), format!("temporary {}", kind_of(&names.declared, name)?.name())));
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
pub(crate) fn declared_columns(catalog: &Catalog, name: &str) -> Result<Vec<Column>> {
    let (declared, key) = (constraints(catalog, name)?, primary_key(catalog, name)?);
    let listed = |(name, ty): (String, SqlType)| {
        let rules = declared.columns.iter().find(|rules| rules.name == name);
        Column {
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
pub(crate) fn list(names: &Namespace) -> Result<Vec<Table>> {
    let catalog = &names.cluster_catalog()?;
    let topics = &names.topics;
    let mut all = Vec::new();
    for name in catalog.entries().map(|entry| &entry.name) {
        let kind = kind_of(catalog, name)?;
        let (columns, key) = (declared_columns(catalog, name)?, primary_key(catalog, name)?);
        let checks = constraints(catalog, name)?.checks.into_iter().map(|(text, _)| text).collect();
        all.push(Table { name: name.clone(), kind, columns, key, checks });
    }

    for (name, _) in topics.list()?.into_iter().filter(|(name, _)| !catalog.contains(name)) {
        if let Some(schema) = topic_schema::fetch(&topics.admin, &name, topics.timeout)? {
            let columns = schema.columns().into_iter().map(|column| Column {
                name: column.name.clone(),
                target: column.ty.clone().into(),
                is_nullable: true,
                default: None,
            });
            let (columns, key, checks) = (columns.collect(), Vec::new(), Vec::new());
            all.push(Table { name, kind: TableKind::Topic, columns, key, checks });
        }
    }
    Ok(all)
}

fn kind_of(catalog: &Catalog, name: &str) -> Result<TableKind> {
    Ok(match catalog.find(name)?.1 {
        _ if catalog.definition_of(name).is_some_and(|d| d.is_view) => TableKind::View,
        _ if catalog.is_query_result(name) => TableKind::MaterializedView,
        Kind::Stream if !catalog.is_materialized_view(name) => TableKind::Stream,
        _ => TableKind::Table,
    })
}
