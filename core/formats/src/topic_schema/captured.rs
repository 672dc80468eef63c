//! Reads the columns of a captured table from the Connect schemas in Debezium's JSON.
//!
//! Where a natural type would reject or merge some of the database's values, the column is a
//! string: for a decimal without a scale or of over 38 digits, and for a key with nanoseconds.

use super::SqlType;
use crate::format::LOGICAL_PACKAGES;
use serde_json::Value;
use wellhead_client::RecordSet;

const PRECISION_MAX: u8 = 38;

/// Keeps a topic's newest change event, since the table may have gained columns.
#[derive(Default)]
pub struct CapturedTable {
    newest: Option<ChangeEvent>,
}

struct ChangeEvent {
    timestamp_ms: i64,
    key: Option<Vec<u8>>,
    value: Vec<u8>,
}

impl CapturedTable {
    pub fn observe(&mut self, records: &RecordSet) {
        let all = records.keys().zip(records.values()).zip(records.timestamps());
        for ((key, value), &timestamp_ms) in all {
            // The event of a TRUNCATE has no key.
            let rank = (key.is_some(), timestamp_ms);
            if let Some(value) = value
                && self.newest.as_ref().is_none_or(|e| rank >= (e.key.is_some(), e.timestamp_ms))
            {
                let (key, value) = (key.map(<[u8]>::to_vec), value.to_vec());
                self.newest = Some(ChangeEvent { timestamp_ms, key, value });
            }
        }
    }

    /// Each column's name and type, and whether it is part of the key. A stream has no key columns.
    /// An error says what the topic lacks.
    pub fn columns(&self, is_table: bool) -> Result<Vec<(String, SqlType, bool)>, &'static str> {
        let event = self.newest.as_ref().ok_or("it has no change event yet")?;
        let envelope = schema_of(&event.value);
        let after = fields(&envelope).find(|(name, _)| *name == "after");
        let (_, row) = after.ok_or("its newest record has no schema of a change event")?;

        let key = match &event.key {
            _ if !is_table => Value::Null,
            Some(key) => schema_of(key),
            None => return Err("its records have no key, so only a stream can read them"),
        };
        if is_table && fields(&key).next().is_none() {
            return Err("its newest record has no schema of a key's fields");
        }

        let is_in = |schema, name| fields(schema).any(|(other, _)| other == name);
        let all = fields(&key).filter(|(name, _)| !is_in(row, *name)).chain(fields(row));
        let columns = all.map(|(name, schema)| {
            let (ty, is_key) = (type_of(schema), is_in(&key, name));
            let is_finer = logical_name(schema) == "NanoTimestamp";
            (name.to_owned(), if is_key && is_finer { SqlType::String } else { ty }, is_key)
        });
        Ok(columns.collect())
    }
}

/// Null if the record has none.
fn schema_of(record: &[u8]) -> Value {
    let mut record: Value = serde_json::from_slice(record).unwrap_or_default();
    record.get_mut("schema").map_or_default(Value::take)
}

fn fields(schema: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = schema["fields"].as_array().into_iter().flatten();
    all.filter_map(|field| Some((field["field"].as_str()?, field)))
}

fn logical_name(schema: &Value) -> &str {
    let name = schema["name"].as_str().unwrap_or_default();
    LOGICAL_PACKAGES.iter().find_map(|package| name.strip_prefix(package)).unwrap_or_default()
}

fn type_of(schema: &Value) -> SqlType {
    match (logical_name(schema), schema["type"].as_str().unwrap_or_default()) {
        ("Date" | "IsoDate", _) => SqlType::Date,
        ("Timestamp" | "MicroTimestamp" | "NanoTimestamp" | "IsoTimestamp", _) => {
            SqlType::PgTimestamp
        }
        ("ZonedTimestamp", _) => SqlType::PgTimestampTz,
        ("Time" | "MicroTime", _) => SqlType::Time,
        ("Interval" | "MicroDuration", _) => SqlType::PgInterval,
        ("Uuid", _) => SqlType::PgUuid,
        ("Decimal", _) => decimal(&schema["parameters"]).unwrap_or(SqlType::String),
        ("Json", _) => SqlType::Json,
        ("VariableScaleDecimal" | "NanoTime", _) | (_, "string") => SqlType::String,
        (_, "boolean") => SqlType::Bool,
        (_, "int8" | "int16") => SqlType::SmallInt,
        (_, "int32") => SqlType::Integer,
        (_, "int64") => SqlType::Int,
        (_, "float") => SqlType::Real,
        (_, "double") => SqlType::Float,
        (_, "bytes") => SqlType::Bytes,
        (_, "array") => SqlType::List(Box::new(type_of(&schema["items"]))),
        (_, "map") if schema["keys"]["type"] == "string" => {
            SqlType::Map(Box::new(SqlType::String), Box::new(type_of(&schema["values"])))
        }
        (_, "struct") if fields(schema).next().is_some() => {
            SqlType::Struct(fields(schema).map(|(name, f)| (name.to_owned(), type_of(f))).collect())
        }
        _ => SqlType::Json,
    }
}

fn decimal(parameters: &Value) -> Option<SqlType> {
    let number = |name: &str| parameters[name].as_str()?.parse::<u8>().ok();
    let (precision, scale) = (number("connect.decimal.precision")?, number("scale")?);
    let fits = (scale.max(1)..=PRECISION_MAX).contains(&precision);
    fits.then_some(SqlType::Decimal { precision, scale })
}
