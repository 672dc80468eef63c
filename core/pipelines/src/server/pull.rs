//! Pull queries: turns conditions on a table's key into a range of encoded keys, and reads it from
//! this node's view of the table.

use super::freshness::LookupFreshness;
use super::node::Node;
use super::session::Session;
use super::shadowing;
use super::view::{ViewColumns, Views};
use crate::catalog::{Object, plain_source};
use crate::protocol::{Condition, FoundRows, Lookup, ReadWarnings, needs_local_engine};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::ops::Range;
use wellhead_base::{Error, Result};
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_streams::expr::parse_millis;
use wellhead_streams::logical::SqlType;
use wellhead_streams::plan::Source;
use wellhead_streams::sql::{Catalog, names};
use wellhead_streams::{Field, Keys, Schema, Type};

const RESULT_ROWS_MAX: usize = 10_000;
const RESULT_BYTES_MAX: usize = 4 << 20;
/// An encoded column begins with 0 if it is null, and otherwise with this byte.
const NOT_NULL: u8 = 1;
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
    check_key_is_visible(&view.columns, view.source.key.len(), lookup)?;
    check_key_is_comparable(&view.columns, lookup)?;
    let range = key_range(&view.source.key, lookup)?;

    let ReadWarnings { mut lines, is_transient } = freshness.check(node, caller, topic, lookup);
    let unreadable = view.await_current(node.now_ms(), lookup.fresh)?;
    lines.extend((!unreadable.is_empty()).then_some(unreadable));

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
    Ok(FoundRows { fields, types, projection, rows, warning: lines.join("\n"), is_transient })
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

/// A caller cannot know a generated key such as `_row_id`, so its lookup would miss every row.
fn check_key_is_visible(columns: &ViewColumns, key_len: usize, lookup: &Lookup) -> Result<()> {
    let given = columns.fields[..key_len.min(lookup.key.len())].iter().enumerate();
    let mut hidden = given.filter(|(at, _)| !columns.listed.contains(at)).map(|(_, f)| &f.name);
    let is_derived = |name: &str| ["_key", "_by", "_window"].iter().any(|p| name.starts_with(p));
    match hidden.find(|name| name.starts_with('_') && !is_derived(name)) {
        None => Ok(()),
        Some(name) => Err(Error::invalid_arg(format!(
            "the key of {} has the generated column {name}: filter it in a one-off query, or end \
             its query with GROUP BY the columns to look up",
            lookup.table
        ))),
    }
}

/// The times of the dialect `postgres` are stored as text, which a value need not spell alike.
fn check_key_is_comparable(columns: &ViewColumns, lookup: &Lookup) -> Result<()> {
    let compared = lookup.conditions.iter().filter_map(|c| index_of(&columns.fields, &c.column));
    let is_text = |at: &usize| {
        matches!(
            columns.types.get(*at),
            Some(SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval)
        )
    };
    match compared.chain(0..lookup.key.len()).find(is_text).map(|at| &columns.fields[at].name) {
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

/// Equalities select a prefix of the key, and the next column may have bounds.
fn key_range(key: &[Field], lookup: &Lookup) -> Result<Range<Vec<u8>>> {
    let columns = || key.iter().map(|field| field.name.as_str()).collect::<Vec<_>>().join(", ");
    if lookup.key.len() > key.len() {
        let (table, given) = (&lookup.table, lookup.key.len());
        let why = format!("the key of {table} is ({}), but {given} values were given", columns());
        return Err(Error::invalid_arg(why));
    }

    let given = key.iter().zip(&lookup.key).map(|(field, value)| encode(field, value));
    let mut prefix = given.collect::<Result<Vec<_>>>()?.concat();
    let followed_by = |bytes: &[u8], last: u8| [bytes, &[last]].concat();
    let mut range = prefix.clone()..followed_by(&prefix, AFTER_PREFIX);

    let mut unused = lookup.conditions.len();
    // A string literal is not base64, so SQL cannot give a key of bytes here.
    let rest = key.iter().enumerate().skip(lookup.key.len()).take_while(|c| c.1.ty != Type::Bytes);
    for (at, field) in rest {
        let mut equal = None;
        let conditions = lookup.conditions.iter().filter(|c| index_of(key, &c.column) == Some(at));
        for Condition { operator, value, .. } in conditions {
            let value = encode(field, value).map_err(|e| needs_local_engine(e.message()))?;
            let first = [&prefix[..], &value[..]].concat();
            let after = followed_by(&first, AFTER_PREFIX);
            let matching = match operator.as_str() {
                "=" => equal.insert(first).clone()..after,
                "<" => followed_by(&prefix, NOT_NULL)..first,
                "<=" => followed_by(&prefix, NOT_NULL)..after,
                ">" => after..range.end.clone(),
                ">=" => first..range.end.clone(),
                _ => continue,
            };
            range = range.start.max(matching.start)..range.end.min(matching.end);
            unused -= 1;
        }
        let Some(longer) = equal else { break };
        prefix = longer;
    }

    if unused > 0 {
        return Err(needs_local_engine(format!(
            "a pull query can only compare the leading columns of the key ({})",
            columns()
        )));
    }
    Ok(range)
}

fn encode(field: &Field, value: &Value) -> Result<Vec<u8>> {
    let time = value.as_str().filter(|_| field.ty == Type::Timestamp).and_then(parse_millis);
    let value = time.map_or_else(|| value.clone(), Value::from);
    let bound = Keys::of([value]).bind(&*Schema::new(vec![field.clone()], 1)?)?;
    Ok(bound.prefix(1).expect("both bounds are this value").to_vec())
}
