//! Logical types of Kafka Connect, Debezium and Avro: what an integer, bytes or a string stand for.
//!
//! The column's declared type selects the conversion. A column of the underlying type (`int` for a
//! date, `bytes` for a decimal) gets the raw value.

use super::{Column, text};
use data_encoding::HEXLOWER;
use wellhead_expr::calendar::{self, DAY_MS, INFINITY_MS, NEGATIVE_INFINITY_MS};
use wellhead_expr::postgres::interval::Interval;
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::Type;

/// The prefixes of the names of Connect's logical types.
pub(crate) const LOGICAL_PACKAGES: [&str; 3] =
    ["org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."];
/// What Debezium sends for a large (TOAST) value that an update did not change.
pub(super) const UNAVAILABLE: &str = "__debezium_unavailable_value";
/// PostgreSQL's last date. Debezium writes its infinities as dates that are further from the epoch.
const DAYS_MAX: i64 = 2_145_042_905;
/// The date `infinity` of older Debezium versions, where it has overflowed.
const WRAPPED_INFINITY_DAYS: i64 = -2_147_472_692;
/// Bounds the quadratic conversion to digits. PostgreSQL's largest declared precision needs 416.
const DECIMAL_BYTES_MAX: usize = 1024;
/// PostgreSQL's largest scale.
const SCALE_MAX: u64 = 16_383;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogicalType {
    /// Days since the epoch.
    Date,
    Timestamp {
        per_ms: i64,
    },
    /// Time since midnight. MySQL's may be negative or exceed a day.
    Time {
        per_ms: i64,
    },
    /// A date or timestamp in ISO 8601.
    IsoTimestamp,
    /// An unscaled big-endian two's complement integer of any width.
    Decimal {
        scale: i64,
    },
    /// A decimal with the scale in each value. The decoder turns it into `Decimal`.
    VariableDecimal,
    Json,
    /// A little-endian bit string.
    Bits,
    /// 16 bytes.
    Uuid,
    /// Avro's months, days and milliseconds.
    Duration,
    /// Debezium's interval: a number of microseconds, in which a month has an average length.
    MicroDuration,
}

/// A value of the underlying type.
#[derive(Clone, Copy)]
pub(super) enum RawValue<'a> {
    Int(i64),
    Bytes(&'a [u8]),
    Text(&'a str),
}

impl LogicalType {
    /// By the name of a Connect schema. Types that need no conversion (Uuid, Enum, Year,
    /// geometries and others) have none.
    pub fn from_connect(name: &str, parameters: &serde_json::Value) -> Option<LogicalType> {
        Some(match LOGICAL_PACKAGES.iter().find_map(|p| name.strip_prefix(p))? {
            "Date" => LogicalType::Date,
            "Timestamp" => LogicalType::Timestamp { per_ms: 1 },
            "MicroTimestamp" => LogicalType::Timestamp { per_ms: 1000 },
            "NanoTimestamp" => LogicalType::Timestamp { per_ms: 1_000_000 },
            "Time" => LogicalType::Time { per_ms: 1 },
            "MicroTime" => LogicalType::Time { per_ms: 1000 },
            "NanoTime" => LogicalType::Time { per_ms: 1_000_000 },
            "MicroDuration" => LogicalType::MicroDuration,
            "ZonedTimestamp" | "IsoTimestamp" | "IsoDate" => LogicalType::IsoTimestamp,
            "Decimal" => {
                let scale = &parameters["scale"];
                LogicalType::Decimal {
                    scale: scale.as_i64().or_else(|| scale.as_str()?.parse().ok())?,
                }
            }
            "VariableScaleDecimal" => LogicalType::VariableDecimal,
            "Json" => LogicalType::Json,
            "Bits" => LogicalType::Bits,
            _ => return None,
        })
    }

    /// The column type when none is declared.
    pub fn column(self) -> Type {
        match self {
            LogicalType::Date | LogicalType::Timestamp { .. } | LogicalType::IsoTimestamp => {
                Type::Timestamp
            }
            LogicalType::Json => Type::Json,
            LogicalType::Bits => Type::Bytes,
            LogicalType::MicroDuration => Type::Int,
            _ => Type::String,
        }
    }

    /// Whether `append` converts to this type.
    pub fn converts_to(self, ty: &Type) -> bool {
        match self {
            LogicalType::Date | LogicalType::Timestamp { .. } | LogicalType::Time { .. } => {
                matches!(ty, Type::Timestamp | Type::Micros { .. } | Type::String)
            }
            LogicalType::IsoTimestamp => matches!(ty, Type::Timestamp | Type::Micros { .. }),
            LogicalType::Decimal { .. } | LogicalType::VariableDecimal => {
                ty.numeric() || *ty == Type::String
            }
            LogicalType::Json => *ty == Type::Json || ty.is_nested(),
            LogicalType::Bits => *ty == Type::Int,
            LogicalType::Uuid | LogicalType::Duration | LogicalType::MicroDuration => {
                *ty == Type::String
            }
        }
    }

    pub fn append(self, raw: RawValue<'_>, column: &mut Column) -> Result<(), String> {
        match column.ty() {
            Type::Timestamp => {
                column.int(self.millis(raw).ok_or("the value is not a valid time")?);
                Ok(())
            }
            Type::Micros { .. } => match (self, raw) {
                (
                    LogicalType::Timestamp { per_ms } | LogicalType::Time { per_ms },
                    RawValue::Int(units),
                ) => column.time(units, per_ms),
                (_, RawValue::Text(text)) if let Some(time) = timestamp::parse_stored(text) => {
                    column.time(time, 1000)
                }
                _ => column.time(self.millis(raw).ok_or("the value is not a valid time")?, 1),
            },
            Type::Int => {
                let digits = self.text(raw)?;
                let whole = digits.split_once('.').filter(|(_, f)| f.bytes().all(|d| d == b'0'));
                text::read(whole.map_or(&digits, |(whole, _)| whole), column)
            }
            // The placeholder is not JSON, but the rest of its row is valid.
            Type::Json if matches!(raw, RawValue::Text(UNAVAILABLE)) => {
                text::read(&format!("\"{UNAVAILABLE}\""), column)
            }
            _ => text::read(&self.text(raw)?, column),
        }
    }

    fn millis(self, raw: RawValue<'_>) -> Option<i64> {
        match (self, raw) {
            (LogicalType::Date, RawValue::Int(days)) => match i32::try_from(days) {
                Ok(_) if days > DAYS_MAX || days == WRAPPED_INFINITY_DAYS => Some(INFINITY_MS),
                Ok(_) if days < -DAYS_MAX => Some(NEGATIVE_INFINITY_MS),
                _ => days.checked_mul(DAY_MS),
            },
            (
                LogicalType::Timestamp { per_ms } | LogicalType::Time { per_ms },
                RawValue::Int(x),
            ) => Some(x.div_euclid(per_ms)),
            (LogicalType::IsoTimestamp, RawValue::Text("infinity")) => Some(INFINITY_MS),
            (LogicalType::IsoTimestamp, RawValue::Text("-infinity")) => Some(NEGATIVE_INFINITY_MS),
            (LogicalType::IsoTimestamp, RawValue::Text(text)) => calendar::parse_lenient(text),
            _ => None,
        }
    }

    /// The value as text, with all its digits.
    pub fn text(self, raw: RawValue<'_>) -> Result<String, String> {
        Ok(match (self, raw) {
            (LogicalType::Date, RawValue::Int(days)) if i32::try_from(days).is_ok() => date(days),
            (LogicalType::Timestamp { per_ms }, RawValue::Int(x)) => {
                let day = DAY_MS * per_ms;
                format!("{}T{}Z", date(x.div_euclid(day)), clock(x.rem_euclid(day), per_ms))
            }
            (LogicalType::Time { per_ms }, RawValue::Int(x)) => clock(x, per_ms),
            (LogicalType::Decimal { scale }, RawValue::Bytes(bytes)) => decimal(bytes, scale)?,
            // JsonConverter with decimal.format=NUMERIC writes the digits.
            (
                LogicalType::Decimal { .. } | LogicalType::Json | LogicalType::IsoTimestamp,
                RawValue::Text(text),
            ) => text.to_owned(),
            (LogicalType::Bits, RawValue::Bytes(bytes)) => {
                decimal(&bytes.iter().chain(&[0]).rev().copied().collect::<Vec<_>>(), 0)?
            }
            (LogicalType::Uuid, RawValue::Bytes(b)) if b.len() == 16 => {
                [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| HEXLOWER.encode(&b[part])).join("-")
            }
            (LogicalType::Duration, RawValue::Bytes(b)) if b.len() == 12 => {
                let [months, days, ms] =
                    [0, 4, 8].map(|i| u32::from_le_bytes([b[i], b[i + 1], b[i + 2], b[i + 3]]));
                format!("P{months}M{days}DT{}.{:03}S", ms / 1000, ms % 1000)
            }
            (LogicalType::MicroDuration, RawValue::Int(micros)) => {
                let interval = Interval::new(0, micros / timestamp::DAY, micros % timestamp::DAY);
                interval.ok_or("the interval is out of range")?.to_string()
            }
            _ => return Err(format!("the value does not match its logical type {self:?}")),
        })
    }
}

fn date(days: i64) -> String {
    let (year, month, day) = calendar::date_of(days);
    format!("{year:04}-{month:02}-{day:02}")
}

fn clock(time: i64, per_ms: i64) -> String {
    let per_second = per_ms.unsigned_abs() * 1000;
    let (seconds, fraction) = (time.unsigned_abs() / per_second, time.unsigned_abs() % per_second);
    let (sign, width) = (if time < 0 { "-" } else { "" }, per_second.ilog10() as usize);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    format!("{sign}{hour:02}:{minute:02}:{second:02}.{fraction:0width$}")
}

fn decimal(bytes: &[u8], scale: i64) -> Result<String, String> {
    if bytes.is_empty() || bytes.len() > DECIMAL_BYTES_MAX || scale.unsigned_abs() > SCALE_MAX {
        return Err(format!(
            "a decimal of {} bytes with scale {scale} is out of range",
            bytes.len()
        ));
    }
    let negative = bytes[0] >= 0x80;
    // Least significant first. The magnitude of a negative number is its complement plus one.
    let mut digits: Vec<u8> = Vec::new();
    for (i, byte) in bytes.iter().enumerate() {
        let mut carry = if negative {
            u32::from(!byte) + u32::from(i + 1 == bytes.len())
        } else {
            u32::from(*byte)
        };
        for digit in &mut digits {
            carry += u32::from(*digit) * 256;
            (*digit, carry) = ((carry % 10) as u8, carry / 10);
        }
        while carry > 0 {
            digits.push((carry % 10) as u8);
            carry /= 10;
        }
    }
    let zeros = if digits.is_empty() { 0 } else { (-scale).max(0) as usize };
    let places = scale.max(0) as usize;
    digits.resize(digits.len().max(places + 1), 0);
    let mut text = String::from(if negative { "-" } else { "" });
    text.extend(digits.iter().rev().map(|d| char::from(b'0' + d)));
    if places > 0 {
        text.insert(text.len() - places, '.');
    }
    Ok(text + &"0".repeat(zeros))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn wide_decimals_agree_with_narrow_ones(units: i128, shift in 2..128, scale in 0..38u8) {
            let (units, mut want) = (units >> shift, String::new());
            wellhead_expr::decimal::write(units, scale, &mut want);
            assert_eq!(decimal(&units.to_be_bytes(), scale.into()).unwrap(), want);
        }
    }

    #[test]
    fn every_form_of_an_infinity_is_recognized() {
        let micros = LogicalType::Timestamp { per_ms: 1000 };
        for (logical, value, sign) in [
            (LogicalType::Date, 2_146_033_979, 1),
            (LogicalType::Date, WRAPPED_INFINITY_DAYS, 1),
            (LogicalType::Date, WRAPPED_INFINITY_DAYS + 1, -1),
            (micros, INFINITY_MS * 1000, 1),
            (micros, i64::MAX, 1),
            (micros, i64::MIN, -1),
        ] {
            let ms = logical.millis(RawValue::Int(value)).unwrap();
            assert!(calendar::is_infinite(ms) && ms.signum() == sign, "{value}");
        }
        assert!(!calendar::is_infinite(1_700_000_000_000_000_000));
    }

    #[test]
    fn negative_values_and_scales() {
        assert_eq!(decimal(&[0xff, 0], -2).unwrap(), "-25600");
        assert!(decimal(&[1], i64::MIN).is_err());
        assert!(LogicalType::IsoTimestamp.millis(RawValue::Text("-infinity")).unwrap() < 0);
        assert_eq!(clock(-90_000_001, 1), "-25:00:00.001");
        let before_epoch = LogicalType::Timestamp { per_ms: 1000 }.text(RawValue::Int(-1));
        assert_eq!(before_epoch.unwrap(), "1969-12-31T23:59:59.999999Z");
    }
}
