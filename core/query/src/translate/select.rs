//! Queries, and the clauses of a SELECT in the order of their evaluation.

use super::rows::{Block, Rows, clause};
use super::scalar::order_by;
use super::value::{Value, list};
use super::{Translator, pushdown};
use wellhead_base::Result;
use wellhead_expr::expr::Expr;
use wellhead_sql::plan::{
    Body, ColumnId, Distinct, Located, Query, Select, UnnestCall, conjunction, conjuncts,
    is_volatile,
};

impl Translator<'_> {
    /// The reader discards the rows that fail one of the `pushed` conditions.
    pub fn query(&mut self, query: &Query, pushed: Vec<Expr>) -> Result<Block> {
        let outer = (self.event_time.take(), self.headers.take());
        let block = match &query.body {
            Body::Select(select) => self.select(query, select, pushed),
            Body::SetOperation(set) => self.set_operation(set, &query.output, &pushed),
            Body::Values(rows) => self.literal_rows(rows, &query.output),
        };
        (self.event_time, self.headers) = outer;
        block
    }

    pub fn bind(&mut self, ids: &[ColumnId], values: Vec<Value>) {
        self.values.extend(ids.iter().copied().zip(values));
    }

    pub fn lookup(&mut self, ids: &[ColumnId]) -> Result<Vec<Value>> {
        ids.iter().map(|id| self.scalar(&id.expr())).collect()
    }

    fn select(&mut self, query: &Query, select: &Select, pushed: Vec<Expr>) -> Result<Block> {
        let conditions = pushdown::conditions(query, select, pushed);
        let mut rows = self.from(select, &conditions)?;
        self.record_conditions(select, conditions);
        self.restrict(&mut rows, select.filter.as_ref())?;
        if let Some(group_by) = &select.group_by {
            rows = self.group(rows, group_by)?;
        }
        self.restrict(&mut rows, select.having.as_ref())?;
        self.window_calls(&mut rows, &select.windows)?;
        self.restrict(&mut rows, select.qualify.as_ref())?;
        self.unnest_calls(&mut rows, &select.unnests)?;
        // Aggregates take these rows in the order of their window or list.
        rows.is_stream &= select.windows.is_empty() && select.unnests.is_empty();

        let ids: Vec<_> = select.items.iter().map(|item| item.id).collect();
        let items = select.items.iter();
        let items =
            items.map(|item| self.scalar(&item.expr).map_err(|e| item.position.annotate(&e)));
        let mut items = items.collect::<Result<Vec<_>>>()?;
        if select.distinct == Distinct::Rows {
            let items_once = self.canonical(&items, &ids)?;
            let (list, columns) = self.select_list(&items_once);
            rows.wrap(&format!("DISTINCT {list}"), "");
            (rows, items) = (Rows::new(rows.from), columns);
        } else if !query.order_by.is_empty() || select.distinct != Distinct::No {
            items = self.materialize(&mut rows, &items);
            rows.is_stream = false;
        }
        self.bind(&ids, items);

        let keys = query.order_by.iter().map(|key| self.sort_value(key));
        let order = order_by(&query.order_by, &keys.collect::<Result<Vec<_>>>()?);
        if let Distinct::On(keys) = &select.distinct {
            let values = self.lookup(keys)?;
            let keys = self.canonical(&values, keys)?;
            let number = self.row_number(&mut rows, &keys, &order);
            rows.filter.push(format!("{} = 1", number.sql));
        }
        // DataFusion reads these as signed, and adds them.
        let count = |n: Option<u64>| n.map_or_default(|n| n.min(1 << 61).to_string());
        let offset = clause("OFFSET", &count(Some(query.offset).filter(|n| *n > 0)));
        let tail = format!("{order}{}{offset}", clause("LIMIT", &count(query.limit)));
        Ok(Block { rows, output: self.lookup(&query.output)?, tail })
    }

    pub fn row_number(&mut self, rows: &mut Rows, partition: &[Value], order: &str) -> Value {
        let sql =
            format!("row_number() OVER ({}{order})", clause("PARTITION BY", &list(partition)));
        self.add_column(rows, Value::new(sql, arrow_schema::DataType::UInt64))
    }

    fn restrict(&mut self, rows: &mut Rows, condition: Option<&Located>) -> Result<()> {
        let Some(Located { expr, position }) = condition else { return Ok(()) };
        let (volatile, stable): (Vec<_>, Vec<_>) =
            conjuncts(expr).into_iter().cloned().partition(is_volatile);
        if let Some(stable) = conjunction(stable) {
            rows.filter.extend(self.filter(&stable).map_err(|e| position.annotate(&e))?);
        }

        // DataFusion would push a volatile filter below a join or an UNNEST, but not such a column.
        if let Some(volatile) = conjunction(volatile) {
            let holds = self.condition(&volatile, 0).map_err(|e| position.annotate(&e))?;
            let column = self.add_column(rows, Value::bool(holds));
            rows.filter.push(column.sql);
        }
        Ok(())
    }

    /// A call that reads the element of another follows it.
    fn unnest_calls(&mut self, rows: &mut Rows, calls: &[UnnestCall]) -> Result<()> {
        if calls.is_empty() {
            return Ok(());
        }
        let is_element = |id: &ColumnId| calls.iter().any(|call| call.id == *id);
        let is_later = |call: &UnnestCall| ColumnId::all_in(&call.list).iter().any(is_element);
        let (later, now): (Vec<_>, Vec<_>) = calls.iter().cloned().partition(is_later);
        let (ids, lists): (Vec<_>, Vec<_>) = now.into_iter().map(|c| (c.id, c.list)).unzip();
        let lists = self.scalars(&lists)?;
        let elements = self.unnest(rows, &lists)?;
        self.bind(&ids, elements);
        self.unnest_calls(rows, &later)
    }
}
