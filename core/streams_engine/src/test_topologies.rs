//! One topology per kind of store, over the topics `a` and `b`.

use crate::build::*;
use crate::engine::EngineOptions;
use crate::ops::{Clock, Functions, Processor, State};
use crate::plan::Plan;
use crate::plan::{Emit, How};
use crate::state::spill::MemoryBudget;
use crate::{Result, TestDriver, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub const NAMES: [&str; 22] = [
    "table",
    "filter",
    "count",
    "journal",
    "regroup",
    "tumbling",
    "hopping",
    "changes",
    "session",
    "session-every",
    "session-journal",
    "sliding",
    "lookup",
    "global",
    "temporal",
    "streams",
    "tables",
    "foreign",
    "process",
    "rank",
    "over",
    "ttl-join",
];

pub struct Topology {
    pub plan: Plan,
    /// The node to query.
    pub table: Option<usize>,
    /// Its output does not depend on batch boundaries.
    pub exact_output: bool,
    window_ms: i64,
}

impl Topology {
    pub fn new(name: &str, window_ms: i64) -> Topology {
        let (b, size) = (Builder::new(), Duration::from_millis(window_ms as u64));
        let source = |topic: &str, columns: [&str; 2]| {
            Source::json(topic, &columns.map(|c| (c, Type::String))).key("k", Type::String)
        };
        let (left, right) = (|| source("a", ["g", "v"]), || source("b", ["h", "w"]));
        let (small, large) = ([count("n"), last("v", "v")], [count("n"), collect("v", "v")]);
        let groups = || b.stream(left()).group_by(&["k"]);
        let windows = |window, emit| groups().window(window).grace(size / 4).emit(emit);

        let table = |t: Table, exact| {
            t.to("out");
            (Some(t.node()), exact)
        };
        let stream = |s: Stream| {
            s.to("out");
            (None, true)
        };

        let (table, exact_output) = match name {
            "table" => table(b.stream(left()).to_table(), true),
            "filter" => table(b.table(left()).filter("g > 'k2'"), true),
            "count" => table(groups().agg(&small), false),
            "journal" => table(groups().agg(&large), false),
            "regroup" => {
                table(groups().agg(&[last("g", "g")]).group_by(&["g"]).agg(&[count("n")]), false)
            }
            "tumbling" => table(windows(tumbling(size), Emit::Final).agg(&large), true),
            "hopping" => table(windows(hop(size, size / 2), Emit::Final).agg(&small), true),
            "changes" => table(windows(tumbling(size), Emit::Changes).agg(&small), false),
            "session" => table(windows(session(size), Emit::Final).agg(&small), true),
            "session-every" => table(windows(session(size), Emit::Every).agg(&small), true),
            "session-journal" => table(windows(session(size), Emit::Changes).agg(&large), false),
            // Its closed windows are not state, so queries differ.
            "sliding" => stream(windows(sliding(size), Emit::Final).agg(&small).to_stream()),

            "lookup" => stream(b.stream(left()).join_table(&b.table(right()), How::Left)),
            "global" => {
                stream(b.stream(left()).join_global(&b.global_table(right()), How::Left, ["g"]))
            }
            "temporal" => {
                stream(b.stream(left()).join_table_after(&b.table(right()), How::Left, size))
            }
            "streams" => stream(b.stream(left()).join_stream(
                &b.stream(right()),
                How::Outer,
                within(size).grace(size / 4),
            )),
            "tables" => table(b.table(left()).join(&b.table(right()), How::Outer), true),
            "foreign" => table(b.table(left()).join_on(&b.table(right()), How::Inner, ["g"]), true),

            "process" => stream(b.stream(left()).process("timers", &[("n", Type::Int)])),
            "rank" => table(b.stream(left()).rank(&["k"], [desc("v")]).ttl(size).top(2), true),
            "over" => stream(
                b.stream(left()).over(&["k"]).rows(2).grace(size).ttl(size).agg(&[count("n")]),
            ),
            "ttl-join" => table(
                b.stream(left()).outer_join_unbounded(&b.stream(right()), How::Outer, Some(size)),
                true,
            ),
            "sliding-collect" => table(windows(sliding(size), Emit::Final).agg(&large), true),
            "rekeyed-pairs" => table(
                b.stream(left())
                    .join_stream(&b.stream(right()), How::Inner, within(size))
                    .group_by(&["v"])
                    .agg(&[count("n")]),
                false,
            ),
            "long-max" => table(groups().agg(&[max("v", "repeat(v, 30000)")]), false),
            _ => unreachable!("{name}"),
        };

        Topology { plan: b.plan().unwrap(), table, exact_output, window_ms }
    }

    pub fn functions(&self) -> Functions {
        let delay_ms = self.window_ms;
        Functions::default().with_process("timers", move || Timers { delay_ms })
    }

    pub fn driver(&self, budget: Option<&Arc<MemoryBudget>>) -> TestDriver {
        let options = EngineOptions { budget: budget.cloned(), ..EngineOptions::new("test") };
        TestDriver::open(&self.plan, self.functions(), &BTreeMap::new(), options).unwrap()
    }

    pub fn topics(&self) -> Vec<String> {
        self.plan.check().unwrap().sources().map(|(_, source)| source.topic.clone()).collect()
    }
}

/// A value for either topic.
pub fn value(group: u64, text: &str) -> String {
    format!(r#"{{"g":"k{group}","h":"k{group}","v":"{text}","w":"{text}"}}"#)
}

/// Appends each row to its key's state, and emits the state's size after a delay.
struct Timers {
    delay_ms: i64,
}

impl Processor for Timers {
    fn process(
        &mut self,
        rows: &RecordBatch,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        let times = rows["_timestamp"].as_primitive::<TimestampMillisecondType>();
        for (row, text) in rows["v"].as_string::<i32>().iter().enumerate() {
            match text {
                Some(text) => {
                    state.put(row, &[state.get(row).unwrap_or_default(), text.as_bytes()].concat());
                }
                None => state.delete(row),
            }
            state.set_timer(row, Clock::Event, times.value(row) + self.delay_ms);
        }
        Ok(None)
    }
    fn timers(
        &mut self,
        _: &RecordBatch,
        _: Clock,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        let sizes: Int64Array =
            (0..state.len()).map(|row| Some(state.get(row)?.len() as i64)).collect();
        Ok(RecordBatch::try_from_iter([("n", Arc::new(sizes) as ArrayRef)]).ok())
    }
}
