//! Assigns rows to time windows, in milliseconds. A row is repeated for each of its windows. The
//! input is bounded, so no row is late.

use super::Translator;
use super::rows::{Rows, clause};
use super::value::{Definition, Value, list};
use crate::function::Kernel;
use crate::window_bounds::{check_hop, hops, slides, within};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, ListArray};
use arrow_schema::DataType;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::expr::Expr;
use wellhead_sql::plan::{TimeWindow, WindowTable, WindowTableKind as Kind};

impl Translator<'_> {
    pub fn window_table(&mut self, rows: &mut Rows, table: &WindowTable) -> Result<()> {
        let WindowTable { size_ms, step_ms, .. } = *table;
        let window = match table.kind {
            Kind::Tumble | Kind::Cumulate => TimeWindow::Tumbling { size_ms },
            Kind::Hop => TimeWindow::Hopping { size_ms, advance_ms: step_ms },
            Kind::Session => TimeWindow::Session { gap_ms: size_ms },
        };
        let (time, mut keys) =
            (self.millis(&table.time.expr())?, self.lookup(&table.partition_by)?);
        rows.filter.push(format!("{} IS NOT NULL", time.sql));
        let start = self.window_start(rows, window, &time, &keys)?;
        let end = match table.kind {
            Kind::Tumble | Kind::Hop => plus(&start, size_ms),
            Kind::Cumulate => {
                check_hop(size_ms, step_ms)?;
                let (first, last) = (plus(&floor(&time, step_ms), step_ms), plus(&start, size_ms));
                let ends = format!("generate_series({}, {}, {step_ms})", first.sql, last.sql);
                self.unnest(rows, &[Value::new(ends, int_list())])?.remove(0)
            }
            Kind::Session => {
                keys.push(start.clone());
                let last = format!("max({}) OVER (PARTITION BY {})", time.sql, list(&keys));
                plus(&self.add_column(rows, Value::int(last)), size_ms)
            }
        };
        let bounds = self.extend(rows, &[&start, &end, &plus(&end, -1)].map(timestamp));
        self.bind(&table.bounds, bounds);
        Ok(())
    }

    pub fn millis(&mut self, time: &Expr) -> Result<Value> {
        let time = self.coerced(std::slice::from_ref(time), &Type::Timestamp, 0)?;
        Ok(timestamp(&time[0]).cast(&DataType::Int64))
    }

    /// Sessions and sliding windows depend on the other rows with the same `keys`.
    pub fn window_start(
        &mut self,
        rows: &mut Rows,
        window: TimeWindow,
        time: &Value,
        keys: &[Value],
    ) -> Result<Value> {
        if let TimeWindow::Tumbling { size_ms } = window {
            return Ok(self.add_column(rows, floor(time, size_ms)));
        }
        let time = self.add_column(rows, time.clone());
        let t = time.sql.clone();
        rows.filter.push(format!("{t} IS NOT NULL"));
        let over = format!("{} ORDER BY {t}", clause("PARTITION BY", &list(keys)));
        let define = |kernel| Definition::new(&format!("{window:?}"), int_list(), kernel);
        let starts = match window {
            TimeWindow::Tumbling { .. } => unreachable!("it was assigned above"),
            TimeWindow::Session { gap_ms } => {
                let last = self.add_column(rows, Value::int(format!("lag({t}) OVER ({over})"))).sql;
                let start =
                    format!("CASE WHEN {last} IS NULL OR {t} - {last} > {gap_ms} THEN {t} END");
                return Ok(self.add_column(rows, Value::int(format!("max({start}) OVER ({over})"))));
            }
            TimeWindow::Hopping { size_ms, advance_ms } => {
                check_hop(size_ms, advance_ms)?;
                self.apply(define(hopping(size_ms, advance_ms)), &[time])?
            }
            TimeWindow::Sliding { size_ms } => {
                let before_ms = size_ms.saturating_add(1);
                let frame = format!("RANGE BETWEEN {before_ms} PRECEDING AND {size_ms} FOLLOWING");
                let (near, containing) = sliding(size_ms);
                let near = self.register(define(near), std::slice::from_ref(&time), true);
                let near = near.with_sql(format!("{} OVER ({over} {frame})", near.sql));
                let near = self.add_column(rows, near);
                self.apply(define(containing), &[near, time])?
            }
        };
        Ok(self.unnest(rows, &[starts])?.remove(0))
    }
}

fn hopping(size_ms: i64, advance_ms: i64) -> Kernel {
    Box::new(move |args| {
        let starts = ints(&args[0]).iter().map(|t| Some(hops(*t, size_ms, advance_ms).map(Some)));
        Ok(Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(starts)))
    })
}

/// The windows that the rows of a frame define, and those of them that contain a row.
fn sliding(size_ms: i64) -> (Kernel, Kernel) {
    let near: Kernel = Box::new(move |frame| {
        let starts = [Some(slides(ints(&frame[0]), size_ms).into_iter().map(Some))];
        Ok(Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(starts)))
    });
    let containing: Kernel = Box::new(move |args| {
        let starts = args[0].as_list::<i32>().iter().zip(ints(&args[1])).map(|(near, t)| {
            Some(within(ints(&near?), *t, size_ms).iter().copied().map(Some).collect::<Vec<_>>())
        });
        Ok(Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(starts)))
    });
    (near, containing)
}

fn ints(column: &ArrayRef) -> &[i64] {
    column.as_primitive::<Int64Type>().values()
}

fn int_list() -> DataType {
    DataType::new_list(DataType::Int64, true)
}

fn floor(time: &Value, unit: i64) -> Value {
    Value::int(format!("({0} - ({0} % {unit} + {unit}) % {unit})", time.sql))
}

pub fn plus(time: &Value, ms: i64) -> Value {
    Value::int(format!("({} + {ms})", time.sql))
}

pub fn timestamp(time: &Value) -> Value {
    time.cast(&Type::Timestamp.arrow())
}
