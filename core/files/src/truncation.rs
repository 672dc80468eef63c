//! Detects the values that lose digits as timestamps, which have milliseconds.
//!
//! It checks values and not types, since most writers store all times in micro- or nanoseconds.
//! A load of JSON records can keep the microseconds of a top-level column: such a value reaches the
//! encoder as a [`Misfit`].

use crate::findings::{Finding, short};
use crate::rows::Misfit;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMicrosecondType, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::{DataType, TimeUnit};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_expr::calendar::{self, has_sub_millisecond_digits};
use wellhead_expr::{Field, Type};

const REMEDY: &str = "the type string keeps them";
/// No option sets the type of a nested value before it is converted.
const NESTED_REMEDY: &str = "convert the nested timestamps to strings in the source to keep them";

/// The columns in which a value was truncated, each with its remedy.
#[derive(Default)]
pub struct TruncatedColumns {
    remedies: BTreeMap<String, &'static str>,
    pub keeps_microseconds: bool,
    /// The columns whose microseconds the records have.
    pub kept: BTreeSet<String>,
}

impl TruncatedColumns {
    pub fn contains(&self, column: &str) -> bool {
        self.remedies.contains_key(column)
    }

    pub fn add(&mut self, column: &str) {
        if !self.contains(column) {
            self.remedies.insert(column.to_owned(), REMEDY);
        }
    }

    /// Like `add`, for a value whose digits the caller can keep. Returns whether it must.
    pub fn keep(&mut self, column: &str) -> bool {
        if !self.keeps_microseconds {
            self.add(column);
        } else if !self.kept.contains(column) {
            self.kept.insert(column.to_owned());
        }
        self.keeps_microseconds
    }

    /// The values to keep of a batch, whose columns are converted to these fields.
    pub fn precise_values(&mut self, columns: &[(&Field, ArrayRef)]) -> Vec<Misfit> {
        let mut precise = Vec::new();
        for (column, (field, values)) in columns.iter().enumerate() {
            let (true, Some(per_us)) = (self.keeps(&field.ty, values), units_per_us(values)) else {
                continue;
            };
            let units = arrow_cast::cast(values, &DataType::Int64).expect("a time is an integer");
            for (row, time) in units.as_primitive::<Int64Type>().iter().enumerate() {
                if let Some(us) = time.map(|time| time.div_euclid(per_us))
                    && us % 1000 != 0
                    && self.keep(&field.name)
                {
                    precise.push(precise_value(row, column, us));
                }
            }
        }
        precise.sort_by_key(|value| value.row);
        precise
    }

    fn keeps(&self, ty: &Type, values: &ArrayRef) -> bool {
        self.keeps_microseconds && *ty == Type::Timestamp && units_per_us(values).is_some()
    }

    /// Checks values that are converted to the type of their column.
    pub fn observe(&mut self, column: &str, ty: &Type, values: &ArrayRef) {
        let remedy = match ty {
            _ if self.contains(column) || self.keeps(ty, values) => return,
            Type::Timestamp if has_precise_times(values) || has_precise_texts(values) => REMEDY,
            Type::List(of) if **of == Type::String => return,
            Type::Json | Type::List(_) | Type::Struct(_) | Type::Map(..)
                if has_precise_times(values) =>
            {
                NESTED_REMEDY
            }
            _ => return,
        };
        self.remedies.insert(column.to_owned(), remedy);
    }

    pub fn findings(&self) -> Vec<Finding> {
        let findings = self.remedies.iter().map(|(column, remedy)| {
            let text = format!("a timestamp drops its digits below a millisecond; {remedy}");
            Finding::open(short(column), text, "type")
        });
        findings.collect()
    }
}

/// A time in microseconds, as ISO 8601.
pub fn precise_value(row: usize, column: usize, us: i64) -> Misfit {
    let mut text = Vec::new();
    calendar::write(us.div_euclid(1000), &mut text);
    let text = String::from_utf8_lossy(&text);
    let json = match text.strip_suffix('Z') {
        Some(millis) => format!("\"{millis}{:03}Z\"", us.rem_euclid(1000)),
        None => format!("\"{text}\""),
    };
    Misfit { row, column, json }
}

fn units_per_us(values: &ArrayRef) -> Option<i64> {
    match values.data_type() {
        DataType::Timestamp(TimeUnit::Microsecond, _) => Some(1),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => Some(1000),
        _ => None,
    }
}

/// Whether a timestamp, at any depth, is no whole millisecond.
fn has_precise_times(values: &ArrayRef) -> bool {
    match values.data_type() {
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            let times = values.as_primitive::<TimestampMicrosecondType>();
            times.iter().flatten().any(|us| us % 1_000 != 0)
        }
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            let times = values.as_primitive::<TimestampNanosecondType>();
            times.iter().flatten().any(|ns| ns % 1_000_000 != 0)
        }
        _ => {
            let data = values.to_data();
            data.child_data().iter().any(|child| has_precise_times(&make_array(child.clone())))
        }
    }
}

fn has_precise_texts(values: &ArrayRef) -> bool {
    let is_precise = |text: &str| has_sub_millisecond_digits(text.as_bytes());
    match values.data_type() {
        DataType::Utf8 => values.as_string::<i32>().iter().flatten().any(is_precise),
        DataType::LargeUtf8 => values.as_string::<i64>().iter().flatten().any(is_precise),
        DataType::Utf8View => values.as_string_view().iter().flatten().any(is_precise),
        _ => false,
    }
}
