//! GROUP BY, with its grouping sets and its time window.

use super::Translator;
use super::aggregate::Calls;
use super::rows::{Rows, clause};
use super::scalar::ascending;
use super::time_windows::{plus, timestamp};
use super::value::{Value, list};
use arrow_schema::DataType;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::{call, col};
use wellhead_sql::SqlType;
use wellhead_sql::aggregate::family;
use wellhead_sql::plan::{AggregateCall, ColumnId, GroupBy, GroupWindow, TimeWindow};

impl Translator<'_> {
    pub fn group(&mut self, mut rows: Rows, group_by: &GroupBy) -> Result<Rows> {
        let (ids, keys): (Vec<_>, Vec<_>) =
            group_by.keys.iter().map(|key| (key.id, key.expr.clone())).unzip();
        let keys = self.scalars(&keys)?;
        let written = self.materialize(&mut rows, &keys);
        let mut keys = self.canonical(&written, &ids)?;
        for (key, own) in keys.iter_mut().zip(&written) {
            if key.sql != own.sql {
                *key = self.add_column(&mut rows, key.clone());
            }
        }
        let mut calls = Calls::default();
        let mut start = None;
        if let Some(window) = &group_by.window {
            let assigned = self.group_window(&mut rows, window, &keys, &mut calls);
            start = Some(assigned.map_err(|e| window.position.annotate(&e))?);
        }
        for aggregate in &group_by.aggregates {
            let call = self.in_record_order(aggregate.call.clone(), &rows);
            let value = self.aggregate(&call, aggregate.id, &mut calls);
            self.values.insert(aggregate.id, value.map_err(|e| aggregate.position.annotate(&e))?);
        }
        let pick = |set: &[usize]| set.iter().map(|at| keys[*at].clone()).collect::<Vec<_>>();
        for (id, set) in &group_by.groupings {
            let bits = Value::new(format!("grouping({})", list(&pick(set))), DataType::Int32);
            let bits = self.alias(&mut calls.list, &bits);
            self.values.insert(*id, bits);
        }
        let with_start = |keys: &[Value]| list(&[keys, start.as_slice()].concat());
        let groups = match &group_by.sets {
            Some(sets) => {
                let sets = sets.iter().map(|set| format!("({})", with_start(&pick(set))));
                format!("GROUPING SETS ({})", sets.collect::<Vec<_>>().join(", "))
            }
            None => with_start(&keys),
        };
        // A group shows one of its own values, unless a grouping set may make it null.
        let mut shown = keys.clone();
        for (key, own) in shown.iter_mut().zip(&written) {
            if key.sql != own.sql && group_by.sets.is_none() {
                *key = self.alias(&mut calls.list, &own.with_sql(format!("min({})", own.sql)));
            }
        }
        if calls.list.is_empty() && keys.is_empty() {
            self.alias(&mut calls.list, &Value::int("count(*)"));
        }
        calls.list.extend(keys.iter().chain(&start).map(|key| key.sql.clone()));
        rows.wrap(&calls.list.join(", "), &clause("GROUP BY", &groups));
        self.bind(&ids, shown);
        (self.event_time, self.headers) = (None, None);
        Ok(Rows::new(rows.from))
    }

    /// The values of these columns in a form that equal ones have in common.
    pub fn canonical(&mut self, values: &[Value], ids: &[ColumnId]) -> Result<Vec<Value>> {
        let mut forms = values.to_vec();
        for (value, id) in forms.iter_mut().zip(ids) {
            if self.columns[*id].ty == SqlType::Numeric {
                let own = self.define(value.clone(), SqlType::Numeric);
                *value = self.scalar(&call("_pg_trim_scale", [own]))?;
            }
        }
        Ok(forms)
    }

    /// Defines the bounds, and returns the column to group by.
    fn group_window(
        &mut self,
        rows: &mut Rows,
        window: &GroupWindow,
        keys: &[Value],
        calls: &mut Calls,
    ) -> Result<Value> {
        if window.time.is_none() && self.event_time.is_none() {
            let why = "the window needs a time: name its column, as TUMBLE(at, '10 seconds')";
            return Err(Error::invalid_arg(why));
        }
        let time = self.millis(window.time.as_ref().unwrap_or(&col("_timestamp")))?;
        let start = self.window_start(rows, window.window, &time, keys)?;
        let end = match window.window {
            TimeWindow::Tumbling { size_ms }
            | TimeWindow::Hopping { size_ms, .. }
            | TimeWindow::Sliding { size_ms } => plus(&start, size_ms),
            TimeWindow::Session { .. } => {
                self.alias(&mut calls.list, &Value::int(format!("max({})", time.sql)))
            }
        };
        self.bind(&[window.start, window.end], vec![timestamp(&start), timestamp(&end)]);
        Ok(start)
    }

    /// Without ORDER BY, a stream's rows count by event time, and then as they were written.
    fn in_record_order(&mut self, mut call: AggregateCall, rows: &Rows) -> AggregateCall {
        let ordered = ["first", "last", "collect", "collect_set", "string_agg"];
        if ordered.contains(&family(&call.function))
            && (rows.is_stream && call.order_by.is_empty() && !call.distinct)
            && let Some(offset) = rows.metadata.get("_offset")
        {
            let offset = self.define(offset.clone(), SqlType::Int);
            call.order_by = vec![ascending(col("_timestamp")), ascending(offset)];
            if call.function.ends_with("_by_offset") {
                call.order_by.reverse();
            }
        }
        call
    }
}
