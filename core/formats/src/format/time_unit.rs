//! Timestamp columns whose numbers are not milliseconds.
//!
//! The inner format reads and writes such a column as a carrier type that keeps all digits.

use super::Column;
use super::rows::null_rows;
use super::{Decoded, Decoder, Encoder, Format, check_columns, integers, quoted, text};
use arrow_array::{Array, ArrayRef};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};
use wellhead_expr::{calendar, decimal};

/// The unit of an epoch number in a timestamp column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "String")]
pub enum TimeUnit {
    Days,
    Seconds,
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

/// The number of significant decimal places.
const SCALE: u8 = 9;
/// A millisecond in nanoseconds, with `SCALE` decimal places.
const MILLISECOND: i128 = 1_000_000_000_000_000;

impl TimeUnit {
    fn nanos(self) -> i128 {
        match self {
            TimeUnit::Days => 86_400_000_000_000,
            TimeUnit::Seconds => 1_000_000_000,
            TimeUnit::Milliseconds => 1_000_000,
            TimeUnit::Microseconds => 1000,
            TimeUnit::Nanoseconds => 1,
        }
    }
    /// The milliseconds of a number in this unit, or of an ISO 8601 time.
    fn millis(self, text: &str) -> Option<i64> {
        let Ok((units, _)) = decimal::read(text.as_bytes(), SCALE) else {
            return calendar::parse(text);
        };
        i64::try_from(units.checked_mul(self.nanos())?.div_euclid(MILLISECOND)).ok()
    }
}

impl TryFrom<String> for TimeUnit {
    type Error = String;
    fn try_from(name: String) -> Result<TimeUnit, String> {
        Ok(match name.trim().to_ascii_lowercase().as_str() {
            "d" | "days" => TimeUnit::Days,
            "s" | "seconds" => TimeUnit::Seconds,
            "ms" | "milliseconds" => TimeUnit::Milliseconds,
            "us" | "microseconds" => TimeUnit::Microseconds,
            "ns" | "nanoseconds" => TimeUnit::Nanoseconds,
            _ => return Err(format!("'{name}' is not a timestamp unit: use d, s, ms, us or ns")),
        })
    }
}

type Units = BTreeMap<String, TimeUnit>;

/// Fails unless every unit belongs to a timestamp column among `fields`.
pub(super) fn check(units: &Units, fields: &[Field]) -> Result<()> {
    let is_timestamp =
        |name: &String| fields.iter().any(|f| f.name == *name && f.ty == Type::Timestamp);
    match units.keys().find(|name| !is_timestamp(name)) {
        None => Ok(()),
        Some(name) => Err(Error::invalid_arg(format!(
            "\"{name}\" has a timestamp unit, so it must be a value column of type timestamp"
        ))),
    }
}

pub(super) fn decoder(
    of: &Format,
    units: &Units,
    fields: &[Field],
    open: impl Fn(&[Field]) -> Result<Box<dyn Decoder>>,
) -> Result<Box<dyn Decoder>> {
    Ok(Box::new(Scaled::new(carrier(of), units, fields, open)?))
}

pub(super) fn encoder(of: &Format, units: &Units, fields: &[Field]) -> Result<Box<dyn Encoder>> {
    check(units, fields)?;
    let carrier = if *of == Format::ConnectJson { Type::Int } else { carrier(of) };
    Ok(Box::new(Scaled::new(carrier, units, fields, |fields| of.encoder(fields))?))
}

fn carrier(format: &Format) -> Type {
    match format {
        Format::Csv { .. } | Format::Text => Type::String,
        _ if format.is_json() => Type::Json,
        _ => Type::Int,
    }
}

struct Scaled<T> {
    inner: T,
    fields: Vec<Field>,
    carrier: Type,
    /// By column index.
    units: Vec<(usize, TimeUnit)>,
}

impl<T> Scaled<T> {
    fn new(
        carrier: Type,
        units: &Units,
        fields: &[Field],
        open: impl Fn(&[Field]) -> Result<T>,
    ) -> Result<Scaled<T>> {
        let timestamps = fields.iter().enumerate().filter(|(_, f)| f.ty == Type::Timestamp);
        let units: Vec<_> =
            timestamps.filter_map(|(i, f)| Some((i, *units.get(&f.name)?))).collect();
        let with = |carrier: Type| {
            let mut carried = fields.to_vec();
            units.iter().for_each(|(i, _)| carried[*i].ty = carrier.clone());
            open(&carried).map(|inner| (inner, carrier))
        };
        // A schema may have a double instead of an integer.
        let (inner, carrier) = with(carrier).or_else(|e| with(Type::Float).map_err(|_| e))?;
        Ok(Scaled { inner, fields: fields.to_vec(), carrier, units })
    }
}

impl Decoder for Scaled<Box<dyn Decoder>> {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut all = self.inner.decode(payloads);
        if all.stop.is_some() {
            return all;
        }
        let (mut bad, mut buffer) = (BTreeMap::new(), Vec::new());
        for (i, unit) in &self.units {
            let mut times = Column::new(&Type::Timestamp, payloads.len());
            for row in 0..payloads.len() {
                if all.columns[*i].is_null(row) {
                    times.null();
                    continue;
                }
                buffer.clear();
                text::write(&self.carrier, &all.columns[*i], row, &mut buffer);
                let value = String::from_utf8_lossy(&buffer);
                let value = value.trim_matches('"');
                if let Some(ms) = unit.millis(value) {
                    times.int(ms);
                } else {
                    let name = &self.fields[*i].name;
                    bad.insert(row, format!("column \"{name}\": {} is not a time", quoted(value)));
                    times.null();
                }
            }
            all.columns[*i] = times.finish();
        }
        let columns = null_rows(all.columns, bad.keys());
        bad.extend(all.bad);
        Decoded { columns, bad: bad.into_iter().collect(), stop: None }
    }
    fn deleted(&self) -> &[usize] {
        self.inner.deleted()
    }
}

impl Encoder for Scaled<Box<dyn Encoder>> {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let rows = check_columns(&self.fields, columns)?;
        let (mut columns, mut digits) = (columns.to_vec(), String::new());
        for (i, unit) in &self.units {
            let mut numbers = Column::new(&self.carrier, rows);
            for (row, ms) in integers(&columns[*i]).iter().enumerate() {
                if columns[*i].is_null(row) {
                    numbers.null();
                    continue;
                }
                // Rounded up, since reading rounds down.
                let units = -(-i128::from(*ms) * MILLISECOND).div_euclid(unit.nanos());
                digits.clear();
                decimal::write(units, SCALE, &mut digits);
                text::read(digits.trim_end_matches('0').trim_end_matches('.'), &mut numbers)
                    .map_err(|e| {
                        Error::invalid_arg(format!("column \"{}\": {e}", self.fields[*i].name))
                    })?;
            }
            columns[*i] = numbers.finish();
        }
        self.inner.encode(&columns, out, ends)
    }
    fn null_is_none(&self) -> bool {
        self.inner.null_is_none()
    }
}
