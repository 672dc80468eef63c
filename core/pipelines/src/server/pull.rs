//! Pull queries: reads the rows whose keys have a prefix from this node's view of a table.

use super::freshness::LookupFreshness;
use super::node::Node;
use super::session::Session;
use super::shadowing;
use super::view::Views;
use crate::catalog::{Object, plain_source, revision};
use crate::protocol::{FoundRows, Lookup, needs_local_engine};
use base64::prelude::{BASE64_STANDARD, Engine};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_streams_plan::Source;
use wellhead_streams_sql::Catalog;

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
        _ => Session::without_statuses(node, caller)?.find(&lookup.table)?.clone(),
    };
    shadowing::check_use(node, caller, &table)?;
    let Some(topic) = table.topic().filter(|_| table.kind() == "table") else {
        let (name, kind) = (&table.name, table.kind());
        return Err(needs_local_engine(format!("a pull query reads a table; {name} is a {kind}")));
    };
    node.host.authorize(caller, Operation::Read, Kind::Topic, topic)?;
    if revision(definition(&table)) != lookup.revision {
        return Err(needs_local_engine(format!("{} has been redefined", table.name)));
    }
    let prefix = BASE64_STANDARD.decode(&lookup.key);
    let prefix =
        prefix.map_err(|e| Error::new(Code::INVALID_REQUEST, format!("invalid key: {e}")))?;
    let range = prefix.clone()..[&prefix[..], &[AFTER_PREFIX]].concat();

    let view = match views.get(&table) {
        Some(view) => view,
        None => views.open(node, caller, &table, source_of(node, caller, &table)?)?,
    };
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
    Ok(FoundRows { rows, warnings })
}

fn definition(table: &Object) -> &str {
    table.relation.as_ref().map_or("", |relation| &relation.definition)
}

fn source_of(node: &Node, caller: &Identity, table: &Object) -> Result<Source> {
    let mut catalog = Catalog::new();
    catalog.import(node.resolve(caller, definition(table))?)?;
    plain_source(&catalog, &table.name).map_err(|e| needs_local_engine(e.message()))
}
