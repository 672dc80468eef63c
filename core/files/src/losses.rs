//! Detects the values that would change on their way from a file to its [`Target`].
//!
//! A batch's timestamps have milliseconds. Where the target can hold further digits, they travel
//! beside the batch. This checks values and not types, since most writers store all times in micro-
//! or nanoseconds.

use crate::findings::{Finding, short};
use crate::read_options::Target;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::{DataType, TimeUnit};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_expr::calendar;
use wellhead_expr::{Field, Type};

pub const NANOS_PER_MILLI: i64 = 1_000_000;

/// The columns that lose something, and the digits that the last batch's timestamps lack.
#[derive(Default)]
pub struct Losses {
    pub target: Target,
    found: BTreeMap<String, Finding>,
    /// The columns whose digits below a millisecond the target has.
    pub precise_columns: BTreeSet<String>,
    /// By column and row of the last batch. Zeros at the end are omitted.
    nanoseconds: Vec<Vec<u32>>,
}

impl Losses {
    pub fn begin_batch(&mut self) {
        self.nanoseconds.clear();
    }

    pub fn nanoseconds(&self, column: usize) -> &[u32] {
        self.nanoseconds.get(column).map_or(&[], Vec::as_slice)
    }

    pub fn findings(&self) -> Vec<Finding> {
        self.found.values().cloned().collect()
    }

    /// Records the nanoseconds of a timestamp beyond its last whole millisecond.
    pub fn add_nanoseconds(&mut self, name: &str, column: usize, row: usize, nanoseconds: u32) {
        if !matches!(self.target, Target::Query | Target::JsonRecords) {
            return self.truncate(name, "string");
        }
        if self.nanoseconds.len() <= column {
            self.nanoseconds.resize(column + 1, Vec::new());
        }
        let rows = &mut self.nanoseconds[column];
        if rows.is_empty() {
            self.precise_columns.insert(name.to_owned());
        }
        rows.resize(row, 0);
        rows.push(nanoseconds);
    }

    /// Records a column whose timestamps lose digits, which the type `remedy` would keep.
    pub fn truncate(&mut self, name: &str, remedy: &str) {
        // Batches promise only milliseconds.
        let option = if self.target == Target::Batches { "type" } else { "strict" };
        self.add(name, option, &|| {
            format!(
                "a timestamp drops its digits below a millisecond; the type {remedy} keeps them"
            )
        });
    }

    /// Records an infinite number on its way into JSON.
    pub fn infinite(&mut self, name: &str, remedy: &str) {
        self.add(name, "strict", &|| {
            format!("an infinite number becomes null, since JSON has none; {remedy}")
        });
    }

    fn add(&mut self, name: &str, option: &'static str, text: &dyn Fn() -> String) {
        if !self.found.contains_key(name) {
            self.found.insert(name.to_owned(), Finding::open(short(name), text(), option));
        }
    }

    /// Checks a batch's column number `column`, before it is converted to the type of `field`.
    pub fn observe(&mut self, field: &Field, column: usize, values: &ArrayRef) {
        match &field.ty {
            Type::Timestamp => sub_milliseconds(values, &mut |row, nanoseconds| {
                self.add_nanoseconds(&field.name, column, row, nanoseconds);
            }),
            Type::List(of) if **of == Type::String => {}
            Type::List(_) | Type::Struct(_) | Type::Map(..) if has_precise_times(values) => {
                self.truncate(&field.name, "json");
            }
            ty if (*ty == Type::Json || ty.has_members()) && has_infinity(values) => {
                self.infinite(&field.name, "convert it to text in the source");
            }
            _ => {}
        }
    }
}

/// The nanoseconds beyond the last whole millisecond of a time in a text. None if there are none.
pub fn text_nanoseconds(text: &[u8]) -> Option<u32> {
    let digits = calendar::sub_millisecond_digits(text)?.iter().chain(b"00000").take(6);
    Some(digits.fold(0, |n, digit| 10 * n + u32::from(digit - b'0')))
}

/// Appends a time as ISO 8601, with 3, 6 or 9 digits of its second.
pub fn write_time(ms: i64, nanoseconds: u32, out: &mut Vec<u8>) {
    calendar::write(ms, out);
    let digits = match nanoseconds {
        0 => return,
        _ if nanoseconds.is_multiple_of(1000) => format!("{:03}Z", nanoseconds / 1000),
        _ => format!("{nanoseconds:06}Z"),
    };
    out.pop();
    out.extend_from_slice(digits.as_bytes());
}

/// The nanoseconds in one unit of a timestamp that is finer than a millisecond.
pub fn nanos_per_unit(ty: &DataType) -> Option<i64> {
    match ty {
        DataType::Timestamp(TimeUnit::Microsecond, _) => Some(1000),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => Some(1),
        _ => None,
    }
}

/// Splits a count of units into milliseconds and the nanoseconds beyond them.
pub fn split_time(units: i64, nanos_per_unit: i64) -> (i64, u32) {
    let per_ms = NANOS_PER_MILLI / nanos_per_unit;
    (units.div_euclid(per_ms), (units.rem_euclid(per_ms) * nanos_per_unit) as u32)
}

/// Visits the rows whose timestamp or text is no whole millisecond.
fn sub_milliseconds(values: &ArrayRef, visit: &mut dyn FnMut(usize, u32)) {
    if let Some(scale) = nanos_per_unit(values.data_type()) {
        let units = arrow_cast::cast(values, &DataType::Int64).expect("a time is an integer");
        for (row, time) in units.as_primitive::<Int64Type>().iter().enumerate() {
            if let Some((_, nanoseconds @ 1..)) = time.map(|time| split_time(time, scale)) {
                visit(row, nanoseconds);
            }
        }
    } else if values.data_type().is_string()
        && let Ok(texts) = arrow_cast::cast(values, &DataType::Utf8)
    {
        for (row, text) in texts.as_string::<i32>().iter().enumerate() {
            if let Some(nanoseconds) = text.and_then(|text| text_nanoseconds(text.as_bytes())) {
                visit(row, nanoseconds);
            }
        }
    }
}

fn any_child(values: &ArrayRef, test: fn(&ArrayRef) -> bool) -> bool {
    values.to_data().child_data().iter().any(|child| test(&make_array(child.clone())))
}

/// Whether a timestamp, at any depth, is no whole millisecond.
fn has_precise_times(values: &ArrayRef) -> bool {
    let mut is_precise = false;
    if nanos_per_unit(values.data_type()).is_some() {
        sub_milliseconds(values, &mut |_, _| is_precise = true);
    }
    is_precise || any_child(values, has_precise_times)
}

/// Whether a float, at any depth, is infinite.
pub fn has_infinity(values: &ArrayRef) -> bool {
    match values.data_type() {
        DataType::Float64 => {
            values.as_primitive::<Float64Type>().iter().flatten().any(f64::is_infinite)
        }
        DataType::Float32 => {
            values.as_primitive::<Float32Type>().iter().flatten().any(f32::is_infinite)
        }
        _ => any_child(values, has_infinity),
    }
}
