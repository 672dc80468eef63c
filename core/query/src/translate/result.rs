//! The outermost SELECT: its row order and its column names.

use super::Translator;
use super::scalar::ascending;
use super::scan::ROW_NUMBER;
use super::value::identifier;
use wellhead_base::Result;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{Body, BoundQuery, Item, Naming, Query, Source};

/// Subqueries become joins, which reorder rows. This restores the order of the scan, unless the
/// sort would keep a LIMIT from ending it.
pub fn keep_scan_order(bound: &mut BoundQuery) {
    if let Query { body: Body::Select(select), order_by, limit: None, .. } = &mut bound.query
        && (order_by.is_empty() && !select.subqueries.is_empty() && select.unnests.is_empty())
        && let Some(item) = &mut select.from
        && let Source::Scan(_) = item.source
    {
        let [number, id] = [(); 2].map(|()| bound.columns.add(ROW_NUMBER, SqlType::Int));
        item.metadata.push((ROW_NUMBER, number));
        let position = select.position;
        select.items.push(Item { id, expr: number.expr(), naming: Naming::Hidden, position });
        order_by.push(ascending(id.expr()));
    }
}

impl Translator<'_> {
    pub fn result(&mut self, query: &Query, output: &[(String, SqlType)]) -> Result<String> {
        let block = self.query(query, Vec::new())?;
        let named = block.output.iter().zip(output);
        let list = named.map(|(value, (name, _))| format!("{} AS {}", value.sql, identifier(name)));
        Ok(block.rows.select(&list.collect::<Vec<_>>().join(", "), &block.tail))
    }
}
