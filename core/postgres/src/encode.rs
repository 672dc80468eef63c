//! Writes the values of a result in PostgreSQL's text and binary formats.

use crate::error::{SqlError, SqlResult};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, TimeUnit};
use bytes::BufMut;
use std::io::Write;
use wellhead_base::SqlState;
use wellhead_expr::logical::{self, SqlType, time};
use wellhead_expr::postgres::interval::Interval;
use wellhead_expr::postgres::timestamp::{self, DAY};
use wellhead_expr::postgres::zone::Zone;
use wellhead_expr::postgres::{print_json, text};
use wellhead_expr::types::integers;
use wellhead_expr::{calendar, decimal, numeric};
use wellhead_sql::system::types::{Base, PgType, pg_type};
use wellhead_sql::typing::postgres::{Modifier, Target};

/// The start of the year 2000, from which the binary format counts, in microseconds.
pub const EPOCH: i64 = 10_957 * DAY;
pub const NEGATIVE: u16 = 0x4000;

pub enum Value<'a> {
    Bool(bool),
    Int(i64),
    Float(f64),
    /// As it is printed.
    Numeric(String),
    Text(&'a str),
    Bytes(&'a [u8]),
    /// Microseconds since 1970, or for a time since midnight.
    Micros(i64),
    Interval(Interval),
    List(Vec<Option<Value<'a>>>),
    /// The type and the value of each field.
    Row(Vec<(PgType, Option<Value<'a>>)>),
}

impl<'a> Value<'a> {
    /// Reads a column that has the physical form of `ty`. A date may also be text.
    pub fn read(column: &'a dyn Array, ty: &SqlType, row: usize) -> SqlResult<Option<Value<'a>>> {
        if column.is_null(row) {
            return Ok(None);
        }
        let duration = |micros: Option<i64>| Interval::new(0, 0, micros?).map(Value::Interval);
        let value = match (column.data_type(), ty) {
            (DataType::Boolean, _) => Some(Value::Bool(column.as_boolean().value(row))),
            (DataType::Int64, _) => match column.as_primitive::<Int64Type>().value(row) {
                ms if *ty == SqlType::Duration => duration(ms.checked_mul(1000)),
                n => Some(Value::Int(n)),
            },
            (DataType::Float64, _) => match column.as_primitive::<Float64Type>().value(row) {
                ms if *ty == SqlType::FractionalDuration => {
                    duration(Some((ms * 1e3).round() as i64))
                }
                x => Some(Value::Float(x)),
            },
            (&DataType::Decimal128(precision, scale), _) => {
                let units = column.as_primitive::<Decimal128Type>().value(row);
                Some(Value::Numeric(numeric_text(units, precision, scale as u8)))
            }
            (DataType::Timestamp(unit, _), _) => {
                let micros_per_unit = if *unit == TimeUnit::Microsecond { 1 } else { 1000 };
                integers::values(column)[row].checked_mul(micros_per_unit).map(Value::Micros)
            }
            (DataType::Binary, SqlType::Numeric) => {
                let value = numeric::decode(column.as_binary::<i32>().value(row));
                value.map(|value| Value::Numeric(value.to_string()))
            }
            (DataType::Binary, _) => Some(Value::Bytes(column.as_binary::<i32>().value(row))),
            (DataType::Utf8, _) => Value::parse(column.as_string::<i32>().value(row), ty),
            (DataType::List(_), SqlType::List(of)) => {
                let lists = column.as_list::<i32>();
                let [start, end] = [row, row + 1].map(|at| lists.value_offsets()[at] as usize);
                let elements = (start..end).map(|at| Value::read(lists.values(), of, at));
                Some(Value::List(elements.collect::<SqlResult<_>>()?))
            }
            (DataType::Struct(_), SqlType::Struct(members)) => {
                let field = |((_, ty), values): (&(String, SqlType), &'a ArrayRef)| {
                    let target = Target { ty: ty.clone(), modifier: Modifier::Composite };
                    Ok((pg_type(&target), Value::read(values, ty, row)?))
                };
                let fields = members.iter().zip(column.as_struct().columns()).map(field);
                Some(Value::Row(fields.collect::<SqlResult<_>>()?))
            }
            _ => None,
        };
        let invalid =
            || SqlError::new(SqlState::DataException, format!("a value is not a valid {ty}"));
        value.map(Some).ok_or_else(invalid)
    }

    fn parse(stored: &'a str, ty: &SqlType) -> Option<Value<'a>> {
        match ty {
            SqlType::Date => timestamp::parse_stored(stored).map(Value::Micros),
            SqlType::Time => time::parse(stored).map(Value::Micros),
            SqlType::PgInterval => Interval::parse(stored).map(Value::Interval),
            SqlType::Interval => {
                let logical::Interval { months, ms, .. } = logical::Interval::parse(stored).ok()?;
                Interval::new(months.into(), 0, ms.checked_mul(1000)?).map(Value::Interval)
            }
            _ => Some(Value::Text(stored)),
        }
    }

    /// `zone` is the session's.
    pub fn write_text(&self, base: Base, zone: Zone, out: &mut Vec<u8>) -> SqlResult<()> {
        match (self, base) {
            (Value::Bool(value), _) => out.push(if *value { b't' } else { b'f' }),
            (Value::Int(n), _) => write!(out, "{}", in_range(*n, base)?)?,
            (Value::Float(x), Base::Float4) => out.extend(text::of_real(*x).as_bytes()),
            (Value::Float(x), _) => out.extend(text::of_float(*x).as_bytes()),
            (Value::Numeric(digits), _) => out.extend(digits.as_bytes()),
            (Value::Text(json), Base::Jsonb) => {
                out.extend(print_json(json).ok_or_else(|| invalid(base))?.as_bytes());
            }
            (Value::Text(text), _) => out.extend(text.as_bytes()),
            (Value::Bytes(bytes), _) => write_hex(bytes, out),
            (Value::Micros(micros), Base::Time) => out.extend(time::format(*micros).as_bytes()),
            (Value::Micros(micros), Base::Date) => {
                let (year, month, day) = calendar::date_of(micros.div_euclid(DAY));
                write!(out, "{year:04}-{month:02}-{day:02}")?;
            }
            (Value::Micros(micros), _) => {
                let zone = (base == Base::TimestampTz).then_some(zone);
                let printed =
                    timestamp::print(*micros, zone, false).ok_or_else(|| invalid(base))?;
                out.extend(printed.as_bytes());
            }
            (Value::Interval(interval), _) => write!(out, "{interval}")?,
            (Value::List(elements), _) => {
                let is_nested = self.dimensions()?.len() > 1;
                let texts = texts(elements.iter().map(|value| (base, value)), zone)?;
                let texts: Vec<_> = texts.iter().map(Option::as_deref).collect();
                let array =
                    if is_nested { text::of_arrays(&texts) } else { Some(text::of_array(&texts)) };
                out.extend(array.ok_or_else(ragged)?.as_bytes());
            }
            (Value::Row(fields), _) => {
                let texts = texts(fields.iter().map(|(ty, value)| (ty.base, value)), zone)?;
                let texts: Vec<_> = texts.iter().map(Option::as_deref).collect();
                out.extend(text::of_row(&texts).as_bytes());
            }
        }
        Ok(())
    }

    /// The length of each dimension of an array. Any other value has none.
    fn dimensions(&self) -> SqlResult<Vec<usize>> {
        let Value::List(elements) = self else { return Ok(Vec::new()) };
        let of = |element: &Option<Value<'_>>| {
            element.as_ref().map_or(Ok(Vec::new()), Value::dimensions)
        };
        let inner = elements.first().map_or(Ok(Vec::new()), of)?;
        for element in elements {
            if of(element)? != inner || inner.contains(&0) {
                return Err(ragged());
            }
        }
        Ok([vec![elements.len()], inner].concat())
    }

    /// Appends the elements of all dimensions.
    fn flatten<'v>(elements: &'v [Option<Value<'a>>], out: &mut Vec<Option<&'v Value<'a>>>) {
        for element in elements {
            match element {
                Some(Value::List(inner)) => Value::flatten(inner, out),
                other => out.push(other.as_ref()),
            }
        }
    }

    pub fn write_binary(&self, base: Base, out: &mut Vec<u8>) -> SqlResult<()> {
        match (self, base) {
            (Value::Bool(value), _) => out.push((*value).into()),
            (Value::Int(n), _) => {
                out.put_int(in_range(*n, base)?, base.definition().bytes as usize);
            }
            (Value::Float(x), Base::Float4) => out.put_f32(*x as f32),
            (Value::Float(x), _) => out.put_f64(*x),
            (Value::Numeric(digits), _) => write_numeric(digits, out),
            (Value::Text(uuid), Base::Uuid) => {
                out.put_u128(text::parse_uuid(uuid).ok_or_else(|| invalid(base))?);
            }
            (Value::Text(_), _) => {
                out.extend((base == Base::Jsonb).then_some(1));
                self.write_text(base, Zone::UTC, out)?;
            }
            (Value::Bytes(bytes), _) => out.extend(*bytes),
            (Value::Micros(micros), Base::Time) => out.put_i64(*micros),
            (Value::Micros(micros), _) => {
                let since = micros.checked_sub(EPOCH).ok_or_else(|| invalid(base))?;
                match base {
                    Base::Date => out.put_i32(since.div_euclid(DAY) as i32),
                    _ => out.put_i64(since),
                }
            }
            (Value::Interval(Interval { months, days, micros }), _) => {
                out.put_i64(*micros);
                out.put_i32(*days as i32);
                out.put_i32(*months as i32);
            }
            (Value::List(nested), _) => {
                let mut elements = Vec::new();
                Value::flatten(nested, &mut elements);
                let dimensions = if nested.is_empty() { Vec::new() } else { self.dimensions()? };

                out.put_u32(dimensions.len() as u32);
                out.put_u32(elements.iter().any(Option::is_none).into());
                out.put_u32(PgType::from(base).oid());
                for length in dimensions {
                    out.put_u32(length as u32);
                    out.put_u32(1);
                }
                for element in elements {
                    write_field(element, out, &|value, out| value.write_binary(base, out))?;
                }
            }
            (Value::Row(fields), _) => {
                out.put_u32(fields.len() as u32);
                for (ty, value) in fields {
                    out.put_u32(ty.oid());
                    write_field(value.as_ref(), out, &|value, out| {
                        value.write_binary(ty.base, out)
                    })?;
                }
            }
        }
        Ok(())
    }
}

fn texts<'v, 'a: 'v>(
    values: impl Iterator<Item = (Base, &'v Option<Value<'a>>)>,
    zone: Zone,
) -> SqlResult<Vec<Option<String>>> {
    let print = |base, value: &Value<'_>| {
        let mut text = Vec::new();
        value.write_text(base, zone, &mut text)?;
        Ok(String::from_utf8(text).expect("the text format is UTF-8"))
    };
    values.map(|(base, value)| value.as_ref().map(|value| print(base, value)).transpose()).collect()
}

fn ragged() -> SqlError {
    let why = "the arrays in an array must have one length, and elements: select it with to_jsonb";
    SqlError::new(SqlState::ArraySubscriptError, why)
}

type WriteValue<'a> = &'a dyn Fn(&Value<'_>, &mut Vec<u8>) -> SqlResult<()>;

/// Writes a value after its length, which is -1 for null.
pub fn write_field(
    value: Option<&Value<'_>>,
    out: &mut Vec<u8>,
    write: WriteValue<'_>,
) -> SqlResult<()> {
    out.put_i32(-1);
    let Some(value) = value else { return Ok(()) };
    let start = out.len();
    write(value, out)?;
    let length = (out.len() - start) as u32;
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

pub fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend(b"\\x");
    out.extend(data_encoding::HEXLOWER.encode(bytes).as_bytes());
}

/// A producer can write a value that its column's declared type cannot hold.
pub fn in_range(n: i64, base: Base) -> SqlResult<i64> {
    let fits = match base {
        Base::Int2 => i16::try_from(n).is_ok(),
        Base::Int4 => i32::try_from(n).is_ok(),
        Base::Oid => u32::try_from(n).is_ok(),
        _ => true,
    };
    let name = base.definition().sql_name;
    let too_large = || {
        SqlError::new(
            SqlState::NumericValueOutOfRange,
            format!("{n} is out of range for the type {name}"),
        )
    };
    fits.then_some(n).ok_or_else(too_large)
}

fn invalid(base: Base) -> SqlError {
    SqlError::new(
        SqlState::DataException,
        format!("a value is not a valid {}", base.definition().sql_name),
    )
}

/// The zeros of a `numeric` without a declared scale are those of the type, and not of the value.
fn numeric_text(units: i128, precision: u8, scale: u8) -> String {
    let mut text = String::new();
    decimal::write(units, scale, &mut text);
    if (precision, scale) == (38, 16) {
        text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    }
    text
}

/// The digits have the base 10,000, and the weight is the exponent of the first.
fn write_numeric(text: &str, out: &mut Vec<u8>) {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let [before, after] = [whole, fraction].map(|part| part.len().next_multiple_of(4));
    let padded = format!("{whole:0>before$}{fraction:0<after$}");
    let group = |four: &[u8]| four.iter().fold(0, |n, digit| 10 * n + u16::from(digit - b'0'));
    let all: Vec<u16> = padded.as_bytes().chunks(4).map(group).collect();

    let first = all.iter().position(|digit| *digit != 0);
    let last = all.iter().rposition(|digit| *digit != 0);
    let digits = first.zip(last).map_or(&[][..], |(first, last)| &all[first..=last]);
    out.put_u16(digits.len() as u16);
    out.put_i16(first.map_or(0, |first| (before / 4) as i16 - 1 - first as i16));
    out.put_u16(if unsigned.len() < text.len() { NEGATIVE } else { 0 });
    out.put_u16(fraction.len() as u16);
    digits.iter().for_each(|digit| out.put_u16(*digit));
}
