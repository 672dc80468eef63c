//! The kernels that the dialect `postgres` generates. Plans store their names.
//!
//! Each computes one row at a time, from arguments that the dialect's typing has converted.

mod json;
mod json_text;
mod numbers;
mod numeric;
mod text;
mod time;

use super::{Args, BoundCall, Function};
use crate::decimal::{DIGITS_MAX, Decimal};
use crate::expr::checked::Fallible;
use crate::expr::eval::{BytesArg, Kernel, NumberArg, StringArg, Value, decimal_column};
use crate::failures::FailureKind;
use crate::limits::check_size;
use crate::postgres::interval::Interval;
use crate::postgres::json::{Json, Layout};
use crate::types::Type;
use arrow_array::builder::{ListBuilder, StringBuilder};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Float64Array, Int64Array, ListArray, StringArray,
};
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLES: [&[Function]; 6] =
    [numbers::TABLE, numeric::TABLE, text::TABLE, time::TABLE, json::TABLE, json_text::TABLE];

/// As for a series of integers.
const SERIES_MAX: usize = 1_000_000;

/// The pairs of which the first undoes the second. Typing keeps both, so that a group's expression
/// stays recognizable inside others.
pub(in crate::expr) const INVERSES: [(&str, &str); 3] = [
    ("_pg_micros", "_pg_timestamp_text"),
    ("_pg_micros", "_pg_instant_text"),
    ("_pg_interval", "_pg_interval_text"),
];

/// The type of a parameter.
#[derive(Clone, Copy)]
enum Parameter {
    Bool,
    Int,
    Float,
    Numeric,
    Text,
    Bytes,
    Json,
    /// [`Interval::pack`].
    Packed,
    Texts,
    Jsons,
}

impl Parameter {
    fn ty(self) -> Type {
        match self {
            Parameter::Bool => Type::Bool,
            Parameter::Int => Type::Int,
            Parameter::Float => Type::Float,
            Parameter::Numeric => Type::Numeric,
            Parameter::Text => Type::String,
            Parameter::Bytes => Type::Bytes,
            Parameter::Json => Type::Json,
            Parameter::Packed => Type::Decimal { precision: DIGITS_MAX, scale: 0 },
            Parameter::Texts => Type::List(Box::new(Type::String)),
            Parameter::Jsons => Type::List(Box::new(Type::Json)),
        }
    }
}

/// What it means if a row has no result.
#[derive(Clone, Copy)]
enum Missing {
    Null,
    Failure(FailureKind),
    /// A cast to this type has failed.
    Cast(&'static str),
}

const NULL: Missing = Missing::Null;
const INVALID: Missing = Missing::Failure(FailureKind::InvalidArgument);
const OUT_OF_CALENDAR: Missing = Missing::Failure(FailureKind::DatetimeOverflow);

/// The arguments of one row, none of which is null.
#[derive(Clone, Copy)]
struct Row<'a> {
    args: &'a [Value],
    row: usize,
}

impl<'a> Row<'a> {
    fn bool(self, i: usize) -> bool {
        self.args[i].array().as_boolean().value(self.args[i].index(self.row))
    }

    fn int(self, i: usize) -> i64 {
        NumberArg::ints(&self.args[i]).get(self.row)
    }

    fn float(self, i: usize) -> f64 {
        NumberArg::of::<Float64Type>(&self.args[i]).get(self.row)
    }

    fn numeric(self, i: usize) -> Option<Decimal> {
        crate::numeric::decode(self.bytes(i))
    }

    fn text(self, i: usize) -> &'a str {
        StringArg::of(&self.args[i]).at(self.row)
    }

    fn bytes(self, i: usize) -> &'a [u8] {
        BytesArg::of(&self.args[i]).get(self.row).unwrap_or_default()
    }

    fn interval(self, i: usize) -> Option<Interval> {
        Interval::unpack(NumberArg::of::<Decimal128Type>(&self.args[i]).get(self.row))
    }

    fn json(self, i: usize) -> Option<Json> {
        Json::parse(self.text(i))
    }

    /// The elements of a list of strings or of JSON values.
    fn texts(self, i: usize) -> Vec<Option<&'a str>> {
        let all = self.args[i].array().as_list::<i32>().values().as_string::<i32>();
        let positions = self.args[i].elements(self.row).unwrap_or_default();
        positions.map(|at| all.is_valid(at).then(|| all.value(at))).collect()
    }
}

/// A result, which makes a column with those of the other rows.
trait Output: Sized {
    const TYPE: Parameter;

    fn column(values: Vec<Option<Self>>) -> ArrayRef;

    fn bytes(&self) -> usize {
        0
    }
}

impl Output for bool {
    const TYPE: Parameter = Parameter::Bool;

    fn column(values: Vec<Option<bool>>) -> ArrayRef {
        Arc::new(BooleanArray::from(values))
    }
}

impl Output for i64 {
    const TYPE: Parameter = Parameter::Int;

    fn column(values: Vec<Option<i64>>) -> ArrayRef {
        Arc::new(Int64Array::from(values))
    }
}

impl Output for f64 {
    const TYPE: Parameter = Parameter::Float;

    fn column(values: Vec<Option<f64>>) -> ArrayRef {
        Arc::new(Float64Array::from(values))
    }
}

impl Output for Decimal {
    const TYPE: Parameter = Parameter::Numeric;

    fn column(values: Vec<Option<Decimal>>) -> ArrayRef {
        crate::numeric::column(values.into_iter())
    }
}

impl Output for Interval {
    const TYPE: Parameter = Parameter::Packed;

    fn column(values: Vec<Option<Interval>>) -> ArrayRef {
        let packed = values.into_iter().map(|value| value.map(Interval::pack));
        decimal_column(packed.collect(), None, &Self::TYPE.ty())
    }
}

impl Output for String {
    const TYPE: Parameter = Parameter::Text;

    fn column(values: Vec<Option<String>>) -> ArrayRef {
        Arc::new(StringArray::from(values))
    }

    fn bytes(&self) -> usize {
        self.len()
    }
}

impl Output for Vec<u8> {
    const TYPE: Parameter = Parameter::Bytes;

    fn column(values: Vec<Option<Vec<u8>>>) -> ArrayRef {
        Arc::new(BinaryArray::from_iter(values))
    }
}

impl Output for Vec<Option<String>> {
    const TYPE: Parameter = Parameter::Texts;

    fn column(values: Vec<Option<Self>>) -> ArrayRef {
        let mut lists = ListBuilder::new(StringBuilder::new());
        lists.extend(values);
        Arc::new(lists.finish())
    }

    fn bytes(&self) -> usize {
        self.iter().map(|element| 4 + element.as_ref().map_or(0, String::len)).sum()
    }
}

/// The text of a JSON value.
struct JsonText(String);

impl From<Json> for JsonText {
    fn from(value: Json) -> JsonText {
        JsonText(value.to_json(Layout::Line))
    }
}

impl Output for JsonText {
    const TYPE: Parameter = Parameter::Json;

    fn column(values: Vec<Option<JsonText>>) -> ArrayRef {
        Arc::new(values.into_iter().map(|value| Some(value?.0)).collect::<StringArray>())
    }

    fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl Output for Vec<JsonText> {
    const TYPE: Parameter = Parameter::Jsons;

    fn column(values: Vec<Option<Self>>) -> ArrayRef {
        let texts = |list: Self| list.into_iter().map(|json| Some(json.0)).collect::<Vec<_>>();
        let lists = Output::column(values.into_iter().map(|list| list.map(texts)).collect());
        let (_, offsets, values, nulls) = lists.as_list::<i32>().clone().into_parts();
        let arrow_schema::DataType::List(field) = Self::TYPE.ty().arrow() else {
            unreachable!("it is a list")
        };
        Arc::new(ListArray::new(field, offsets, values, nulls))
    }

    fn bytes(&self) -> usize {
        self.iter().map(|element| 4 + element.0.len()).sum()
    }
}

/// Binds a function whose result is null if an argument is.
fn bind<T: Output + 'static>(
    args: &mut Args<'_>,
    parameters: &[Parameter],
    missing: Missing,
    compute: fn(Row<'_>) -> Option<T>,
) -> Result<BoundCall> {
    let kernel: Kernel = Arc::new(move |args, rows| {
        let (mut values, mut bytes) = (Vec::with_capacity(rows), 0);
        for row in 0..rows {
            let is_given = args.iter().all(|arg| arg.is_valid(row));
            let value = if is_given { compute(Row { args, row }) } else { None };
            bytes += value.as_ref().map_or(0, T::bytes);
            check_size("a function", bytes)?;
            values.push(value);
        }
        Ok(T::column(values))
    });
    checked(args, parameters, missing, kernel).map(|kernel| BoundCall::Kernel(T::TYPE.ty(), kernel))
}

fn checked(
    args: &mut Args<'_>,
    parameters: &[Parameter],
    missing: Missing,
    kernel: Kernel,
) -> Result<Kernel> {
    debug_assert_eq!(args.len(), parameters.len(), "{}", args.function);
    let types: Vec<Type> = parameters.iter().map(|parameter| parameter.ty()).collect();
    types.iter().enumerate().try_for_each(|(i, ty)| args.coerce(i, ty))?;
    let fallible = match missing {
        Missing::Null => return Ok(kernel),
        Missing::Failure(kind) => {
            Fallible::Function(args.function.trim_prefix("_pg_").trim_prefix("numeric_"), kind)
        }
        Missing::Cast(to) => Fallible::Cast(to.to_owned()),
    };
    Ok(fallible.check(kernel, types))
}

/// An entry of a table: its name and parameters, what a missing result means, and its code.
macro_rules! function {
    ($name:literal($($parameter:ident),*), $missing:expr, $compute:expr) => {{
        const PARAMETERS: &[super::Parameter] = &[$(super::Parameter::$parameter),*];
        let count = PARAMETERS.len();
        super::super::row($name, &[], (count, count), $name, |args| {
            super::bind(args, PARAMETERS, $missing, $compute)
        })
    }};
}
use function;
