//! Tests that the output of `map`, `process` and timer callbacks is validated.

use super::*;
use crate::build::{Builder, Source};
use crate::driver::TestDriver;
use crate::types::Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use std::sync::Arc;

struct Gives(RecordBatch, bool);
impl Processor for Gives {
    fn process(
        &mut self,
        _batch: &RecordBatch,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        state.set_timer(0, Clock::Event, 0);
        Ok(self.1.then(|| self.0.clone()))
    }
    fn timers(
        &mut self,
        _due: &RecordBatch,
        _clock: Clock,
        _state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        Ok((!self.1).then(|| self.0.clone()))
    }
}

/// The output or error for a function that returns this row, from `map`, `process` and a timer.
fn give(row: &RecordBatch) -> [Result<String>; 3] {
    let f = row.clone();
    let functions = Functions::default().with_map("map", move |_| Ok(f.clone()));
    let (now, due) = (Gives(row.clone(), true), Gives(row.clone(), false));
    let (now, due) = (parking_lot::Mutex::new(Some(now)), parking_lot::Mutex::new(Some(due)));
    let once =
        |p: parking_lot::Mutex<Option<Gives>>| move || p.lock().take().expect("there is one task");
    let functions = functions.with_process("process", once(now)).with_process("timers", once(due));
    ["map", "process", "timers"].map(|name| {
        let b = Builder::new();
        let rows = b.stream(Source::json("in", &[("v", Type::Int)]).key("k", Type::String));
        let columns = [("tag", Type::Json)];
        if name == "map" { rows.map(name, &columns) } else { rows.process(name, &columns) }
            .to("out");
        let mut d = TestDriver::new(&b.plan()?, functions.clone())?;
        d.pipe("in", Some(b"a"), Some(br#"{"v":1}"#), 5)?;
        let r = d.read("out").expect("a row");
        Ok(format!(
            "{} at {}",
            String::from_utf8(r.value.expect("a value")).expect("a text"),
            r.timestamp
        ))
    })
}
fn row(tag: &str, time: Option<ArrayRef>) -> RecordBatch {
    let tag: ArrayRef = Arc::new(StringArray::from(vec![tag]));
    let mut columns = vec![("tag", tag)];
    columns.extend(time.map(|t| ("_timestamp", t)));
    RecordBatch::try_from_iter_with_nullable(columns.into_iter().map(|(n, c)| (n, c, true)))
        .expect("columns of one length")
}

#[test]
fn invalid_json_and_timestamps_fail_the_application() {
    let int = |t: Option<i64>| -> Option<ArrayRef> { Some(Arc::new(Int64Array::from(vec![t]))) };
    for got in give(&row(r#"{"a": 1}"#, int(Some(7)))) {
        assert_eq!(got.expect("it is right"), r#"{"k":"a","tag":{"a": 1}} at 7"#);
    }
    for (row, why) in [
        (row("hello", None), "returned \"tag\" with \"hello\" in row 0, which is not JSON"),
        (row(r#""a", "admin": true"#, None), "in row 0, which is not JSON"),
        (row("1", int(None)), "returned _timestamp without a value in row 0"),
        (row("1", int(Some(-1))), "returned _timestamp with -1 ms in row 0, which is before 1970"),
        (row("1", Some(Arc::new(StringArray::from(vec!["noon"])))), "returned _timestamp as Utf8"),
    ] {
        for (got, name) in give(&row).into_iter().zip(["map", "process", "timers"]) {
            let e = got.expect_err(why);
            assert!(
                e.message().contains(why) && e.message().contains(&format!("\"{name}\"")),
                "{}",
                e.message()
            );
        }
    }
}
