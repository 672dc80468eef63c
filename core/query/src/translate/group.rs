//! GROUP BY, with its grouping sets and its time window.

use super::Translator;
use super::aggregate::Calls;
use super::rows::{Rows, clause};
use super::scalar::ascending;
use super::time_windows::{plus, timestamp};
use super::value::{Value, list};
use arrow_schema::DataType;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::col;
use wellhead_sql::SqlType;
use wellhead_sql::aggregate::family;
use wellhead_sql::plan::{AggregateCall, GroupBy, GroupWindow, TimeWindow};

impl Translator<'_> {
    pub fn group(&mut self, mut rows: Rows, group_by: &GroupBy) -> Result<Rows> {
        let (ids, keys): (Vec<_>, Vec<_>) =
            group_by.keys.iter().map(|key| (key.id, key.expr.clone())).unzip();
        let keys = self.scalars(&keys)?;
        let keys = self.materialize(&mut rows, &keys);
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
        if calls.list.is_empty() && keys.is_empty() {
            self.alias(&mut calls.list, &Value::int("count(*)"));
        }
        calls.list.extend(keys.iter().chain(&start).map(|key| key.sql.clone()));
        rows.wrap(&calls.list.join(", "), &clause("GROUP BY", &groups));
        self.bind(&ids, keys);
        (self.event_time, self.headers) = (None, None);
        Ok(Rows::new(rows.from))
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
