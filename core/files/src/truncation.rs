//! Detects the values that lose digits as timestamps, which have milliseconds.
//!
//! It checks values and not types, since most writers store all times in micro- or nanoseconds.

use crate::findings::{Finding, short};
use arrow_array::cast::AsArray;
use arrow_array::types::{TimestampMicrosecondType, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::{DataType, TimeUnit};
use std::collections::BTreeMap;
use wellhead_expr::Type;
use wellhead_expr::calendar::has_sub_millisecond_digits;

const REMEDY: &str = "the type string keeps them";
/// No option sets the type of a nested value before it is converted.
const NESTED_REMEDY: &str = "convert the nested timestamps to strings in the source to keep them";

/// The columns in which a value was truncated, each with its remedy.
#[derive(Default)]
pub struct TruncatedColumns(BTreeMap<String, &'static str>);

impl TruncatedColumns {
    pub fn contains(&self, column: &str) -> bool {
        self.0.contains_key(column)
    }

    pub fn add(&mut self, column: &str) {
        if !self.contains(column) {
            self.0.insert(column.to_owned(), REMEDY);
        }
    }

    /// Checks values that are converted to the type of their column.
    pub fn observe(&mut self, column: &str, ty: &Type, values: &ArrayRef) {
        let remedy = match ty {
            _ if self.contains(column) => return,
            Type::Timestamp if has_precise_times(values) || has_precise_texts(values) => REMEDY,
            Type::List(of) if **of == Type::String => return,
            Type::Json | Type::List(_) | Type::Struct(_) | Type::Map(..)
                if has_precise_times(values) =>
            {
                NESTED_REMEDY
            }
            _ => return,
        };
        self.0.insert(column.to_owned(), remedy);
    }

    pub fn findings(&self) -> Vec<Finding> {
        let findings = self.0.iter().map(|(column, remedy)| {
            let text = format!("a timestamp drops its digits below a millisecond; {remedy}");
            Finding::open(short(column), text, "type")
        });
        findings.collect()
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
