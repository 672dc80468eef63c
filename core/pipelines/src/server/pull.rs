//! Pull queries: turns equalities on a table's key into a range of encoded keys, and reads it from
//! this node's view of the table.

use super::freshness::LookupFreshness;
use super::node::Node;
use super::session::Session;
use super::shadowing;
use super::view::{ViewColumns, Views};
use crate::catalog::{Object, plain_source};
use crate::protocol::{Condition, FoundRows, Lookup, needs_local_engine};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::ops::Range;
use wellhead_base::Result;
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_streams::expr::parse_millis;
use wellhead_streams::logical::SqlType;
use wellhead_streams::plan::Source;
use wellhead_streams::sql::{Catalog, names};
use wellhead_streams::{Field, Keys, Schema, Type};

const RESULT_ROWS_MAX: usize = 10_000;
const RESULT_BYTES_MAX: usize = 4 << 20;
/// After a key prefix, this byte sorts after every key with that prefix.
const AFTER_PREFIX: u8 = 0xff;

pub fn execute(
    node: &Node,
    views: &Views,
    freshness: &LookupFreshness,
    caller: &Identity,
    lookup: &Lookup,
) -> Result<FoundRows> {
    let may_describe = |topic| node.host.permits(caller, Operation::Describe, Kind::Topic, topic);
    let cached = node.cached_catalog();
    let table = match cached.named(&lookup.table) {
        Some(table) if !lookup.fresh && table.topic().is_some_and(may_describe) => table.clone(),
        _ => Session::open(node, caller)?.find(&lookup.table)?.clone(),
    };
    shadowing::check_use(node, caller, &table)?;
    let Some(topic) = table.topic().filter(|_| table.kind() == "table") else {
        let (name, kind) = (&table.name, table.kind());
        return Err(needs_local_engine(format!("a pull query reads a table; {name} is a {kind}")));
    };
    node.host.authorize(caller, Operation::Read, Kind::Topic, topic)?;
    let view = match views.get(&table) {
        Some(view) => view,
        None => {
            // An invalid query must not load the table.
            let (source, columns) = source_of(node, caller, &table)?;
            key_range(&source.key, lookup)?;
            views.open(node, caller, &table, source, columns)?
        }
    };
    let (fields, types) = (view.columns.fields.clone(), view.columns.types.clone());
    let projection = projection(&view.columns, lookup)?;
    check_key_is_comparable(&view.columns, lookup)?;
    let range = key_range(&view.source.key, lookup)?;

    let mut warnings = freshness.check(node, caller, topic, lookup.fresh);
    let unreadable = view.await_current(node.now_ms(), lookup.fresh)?;
    warnings.extend((!unreadable.is_empty()).then(|| unreadable.into()));

    let (mut rows, mut bytes) = (Vec::new(), 0);
    view.scan(range, lookup.limit.unwrap_or(usize::MAX), |row| {
        bytes += row.len();
        if rows.len() == RESULT_ROWS_MAX || bytes > RESULT_BYTES_MAX {
            return Err(needs_local_engine(format!(
                "a pull query returns at most {RESULT_ROWS_MAX} rows and {RESULT_BYTES_MAX} bytes: \
                 add LIMIT or a condition on the key"
            )));
        }
        rows.push(BASE64_STANDARD.encode(row));
        Ok(())
    })?;
    Ok(FoundRows { fields, types, projection, rows, warnings })
}

fn source_of(node: &Node, caller: &Identity, table: &Object) -> Result<(Source, ViewColumns)> {
    let mut catalog = Catalog::new();
    let definition = table.relation.as_ref().map_or("", |relation| &relation.definition);
    catalog.import(node.resolve(caller, definition)?)?;
    let source =
        plain_source(&catalog, &table.name).map_err(|e| needs_local_engine(e.message()))?;
    let fields = [&source.key[..], &source.fields[..]].concat();
    let types = fields.iter().map(|f| catalog.field_type(&table.name, f)).collect::<Result<_>>()?;
    let columns = catalog.columns(&table.name)?;
    let listed = columns.iter().filter_map(|(name, _)| index_of(&fields, name)).collect();
    Ok((source, ViewColumns { fields, types, listed }))
}

/// A literal time depends on the session's zone, and an interval has many spellings.
fn check_key_is_comparable(columns: &ViewColumns, lookup: &Lookup) -> Result<()> {
    let mut compared =
        lookup.conditions.iter().filter_map(|c| index_of(&columns.fields, &c.column));
    let is_text = |at: &usize| {
        matches!(
            columns.types.get(*at),
            Some(SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval)
        )
    };
    match compared.find(is_text).map(|at| &columns.fields[at].name) {
        Some(name) => {
            Err(needs_local_engine(format!("a pull query cannot compare the time {name}")))
        }
        None => Ok(()),
    }
}

fn index_of(fields: &[Field], name: &str) -> Option<usize> {
    names::find(name, fields.iter().map(|field| field.name.as_str()))
}

fn projection(
    ViewColumns { fields, listed, .. }: &ViewColumns,
    lookup: &Lookup,
) -> Result<Vec<usize>> {
    if lookup.columns.is_empty() {
        return Ok(listed.clone());
    }
    let missing = |name| needs_local_engine(format!("{} stores no column {name}", lookup.table));
    lookup.columns.iter().map(|name| index_of(fields, name).ok_or_else(|| missing(name))).collect()
}

/// The keys whose leading columns have the lookup's values.
fn key_range(key: &[Field], lookup: &Lookup) -> Result<Range<Vec<u8>>> {
    let (mut prefix, mut unused) = (Vec::new(), lookup.conditions.len());
    // A string literal is not base64, so SQL cannot give a key of bytes here.
    for (at, field) in key.iter().enumerate().take_while(|(_, field)| field.ty != Type::Bytes) {
        let compares = |c: &&Condition| index_of(key, &c.column) == Some(at);
        let Some(Condition { value, .. }) = lookup.conditions.iter().find(compares) else { break };
        prefix.extend(encode(field, value).map_err(|e| needs_local_engine(e.message()))?);
        unused -= 1;
    }

    if unused > 0 {
        let names: Vec<_> = key.iter().map(|field| field.name.as_str()).collect();
        return Err(needs_local_engine(format!(
            "a pull query takes only equalities on the leading columns of the key ({})",
            names.join(", ")
        )));
    }
    let end = [&prefix[..], &[AFTER_PREFIX]].concat();
    Ok(prefix..end)
}

fn encode(field: &Field, value: &Value) -> Result<Vec<u8>> {
    let time = value.as_str().filter(|_| field.ty == Type::Timestamp).and_then(parse_millis);
    let value = time.map_or_else(|| value.clone(), Value::from);
    let bound = Keys::of([value]).bind(&*Schema::new(vec![field.clone()], 1)?)?;
    Ok(bound.prefix(1).expect("both bounds are this value").to_vec())
}
