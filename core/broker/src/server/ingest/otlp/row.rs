//! Writes the columns of an OTLP message as the members of a JSON object.

use super::columns::{Column, Columns, Kind, OUT_OF_RANGE};
use super::message::{Decoded, Message};
use data_encoding::{BASE64, Encoding, HEXLOWER};
use serde::Serialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use wellhead_base::fnv;
use wellhead_registry::protobuf_wire::unzigzag;

/// The nesting of arrays and maps in an attribute or a body.
pub const DEPTH_MAX: u32 = 32;
const NANOS_PER_MS: u64 = 1_000_000;

/// The columns that one message contributes to a row.
#[derive(Default)]
pub struct RowPart {
    /// Each member ends with a comma. It is incomplete once it exceeds `bytes_max`.
    pub json: Vec<u8>,
    /// The hash of the identifying columns. It is stored in records, so it must not change.
    pub identity: u64,
    pub is_too_deep: bool,
    pub has_invalid_utf8: bool,
    /// Whether the current column has a number that SQL cannot read from JSON.
    is_out_of_range: bool,
    out_of_range_members: Vec<u8>,
    bytes_max: usize,
    arrival_ms: i64,
}

impl RowPart {
    /// Reuses the allocation of `json`.
    pub fn new(
        message: &Message<'_>,
        columns: Columns,
        bytes_max: usize,
        arrival_ms: i64,
        mut json: Vec<u8>,
    ) -> Decoded<RowPart> {
        json.clear();
        let mut part = RowPart { json, bytes_max, arrival_ms, ..RowPart::default() };
        part.columns(message, columns)?;
        if !part.out_of_range_members.is_empty() {
            part.name(OUT_OF_RANGE);
            part.json.push(b'{');
            part.json.append(&mut part.out_of_range_members);
            part.close(b'}');
        }
        Ok(part)
    }

    pub fn add_id(&mut self, name: &str, id: &[u8]) {
        self.name(name);
        self.encoded(&HEXLOWER, id);
    }

    fn columns(&mut self, message: &Message<'_>, columns: Columns) -> Decoded<()> {
        for column in columns {
            if let Kind::Inline(inner) = column.kind {
                self.columns(&message.message(column.field)?, inner)?;
                continue;
            }
            let start = self.json.len();
            self.member(message, column)?;
            if column.is_identifying {
                self.identity = fnv::hash(&[&self.identity.to_le_bytes(), &self.json[start..]]);
            }
            // In its own column, the number would make the whole record unreadable.
            if std::mem::take(&mut self.is_out_of_range)
                && !matches!(column.kind.sql_type(), "json" | "string")
            {
                self.out_of_range_members.extend(self.json.drain(start..));
            }
        }
        Ok(())
    }

    fn member(&mut self, message: &Message<'_>, column: &Column) -> Decoded<()> {
        let start = self.json.len();
        self.name(column.name);
        let value_start = self.json.len();
        self.value(message, column).map_err(|reason| format!("{}: {reason}", column.name))?;
        if matches!(&self.json[value_start..], b"" | b"\"\"," | b"[]," | b"{},") {
            self.json.truncate(start);
        }
        Ok(())
    }

    /// Writes nothing for a value that is omitted.
    fn value(
        &mut self,
        message: &Message<'_>,
        &Column { field, kind, .. }: &Column,
    ) -> Decoded<()> {
        match kind {
            Kind::Text => self.text(message.bytes(field)?),
            Kind::Id => self.encoded(&HEXLOWER, message.bytes(field)?),
            Kind::Constant(text) => self.scalar(text),
            Kind::Enum(names) => {
                let number = message.varint(field)? as i32;
                match names.get(number as usize) {
                    Some(name) => self.scalar(*name),
                    None => self.scalar(number.to_string().as_str()),
                }
            }

            Kind::Bool => self.scalar(message.varint(field)? != 0),
            Kind::Uint32 => self.unless_zero((message.varint(field)? as u32).into()),
            Kind::Fixed32 => self.unless_zero(message.fixed32(field)?.into()),
            Kind::Sint32 => self.scalar(unzigzag((message.varint(field)? as u32).into())),
            Kind::Fixed64 => self.unsigned(message.fixed64(field)?),
            Kind::OptionalSfixed64 | Kind::OptionalDouble if !message.has(field) => {}
            Kind::OptionalSfixed64 => self.scalar(message.fixed64(field)? as i64),
            Kind::Double | Kind::OptionalDouble => self.double(message.fixed64(field)?),
            Kind::DoubleOrInt { int } => match message.one_of(&[field, int])? {
                Some(set) if set == int => self.scalar(message.fixed64(int)? as i64 as f64),
                Some(_) => self.double(message.fixed64(field)?),
                None => {}
            },
            Kind::Time => self.unless_zero(message.fixed64(field)? / NANOS_PER_MS),
            Kind::Nanos => self.unless_zero(message.fixed64(field)?),
            Kind::EventTime { fallback } => {
                match (message.fixed64(field)?, message.fixed64(fallback.unwrap_or(field))?) {
                    (0, 0) => self.scalar(self.arrival_ms),
                    (0, nanos) | (nanos, _) => self.scalar(nanos / NANOS_PER_MS),
                }
            }
            Kind::Elapsed { since } => {
                self.elapsed(message.fixed64(since)?, message.fixed64(field)?);
            }

            Kind::Body => self.any_as_string(&message.message(field)?)?,
            Kind::Attributes => self.attributes(message, field, 0)?,
            Kind::Attribute(key) => {
                if let Some(value) = self.sorted_attributes(message, field)?.get(key) {
                    self.any_as_string(&Message::parse(value)?)?;
                }
            }
            Kind::Texts | Kind::Fixed64s | Kind::Uint64s | Kind::Doubles | Kind::Objects(_) => {
                self.list(message, field, kind)?;
            }
            Kind::Inline(_) => unreachable!("only rows have inline messages"),
        }
        Ok(())
    }

    fn list(&mut self, message: &Message<'_>, field: u32, kind: Kind) -> Decoded<()> {
        self.json.push(b'[');
        match kind {
            Kind::Objects(columns) => {
                for object in message.messages(field) {
                    self.object(&object?, columns)?;
                }
            }
            Kind::Texts => {
                for text in message.strings(field) {
                    self.text(text?);
                }
            }
            Kind::Doubles => message.numbers(field, false, &mut |bits| self.double(bits))?,
            _ => {
                message.numbers(field, matches!(kind, Kind::Uint64s), &mut |n| self.unsigned(n))?;
            }
        }
        self.close(b']');
        Ok(())
    }

    /// Two bytes of Protobuf can make a whole object, so this stops at the size limit.
    fn object(&mut self, message: &Message<'_>, columns: Columns) -> Decoded<()> {
        if self.json.len() <= self.bytes_max {
            self.json.push(b'{');
            columns.iter().try_for_each(|column| self.member(message, column))?;
            self.close(b'}');
        }
        Ok(())
    }

    /// Each key's last encoded value. Sorting gives equal attributes the same text.
    fn sorted_attributes<'a>(
        &mut self,
        message: &Message<'a>,
        field: u32,
    ) -> Decoded<BTreeMap<Cow<'a, str>, &'a [u8]>> {
        const MEMBER_BYTES_MIN: usize = r#""":0,"#.len();
        let mut sorted = BTreeMap::new();
        for pair in message.messages(field) {
            let pair = pair?;
            sorted.insert(self.repair(pair.bytes(1)?), pair.embedded(2)?);
            if sorted.len() * MEMBER_BYTES_MIN > self.bytes_max {
                break; // the row is too large already
            }
        }
        Ok(sorted)
    }

    fn attributes(&mut self, message: &Message<'_>, field: u32, depth: u32) -> Decoded<()> {
        self.json.push(b'{');
        for (key, value) in self.sorted_attributes(message, field)? {
            self.scalar(&*key);
            self.json.pop();
            self.json.push(b':');
            self.any(&Message::parse(value)?, depth)?;
        }
        self.close(b'}');
        Ok(())
    }

    /// Writes an `AnyValue`.
    fn any(&mut self, value: &Message<'_>, depth: u32) -> Decoded<()> {
        const STRING: u32 = 1;
        const BOOL: u32 = 2;
        const INT: u32 = 3;
        const DOUBLE: u32 = 4;
        const ARRAY: u32 = 5;
        const MAP: u32 = 6;
        const BYTES: u32 = 7;
        match value.one_of(&[STRING, BOOL, INT, DOUBLE, ARRAY, MAP, BYTES])? {
            Some(STRING) => self.text(value.bytes(STRING)?),
            Some(BOOL) => self.scalar(value.varint(BOOL)? != 0),
            Some(INT) => self.scalar(value.varint(INT)? as i64),
            Some(DOUBLE) => self.double(value.fixed64(DOUBLE)?),
            Some(ARRAY | MAP) if depth == DEPTH_MAX => self.is_too_deep = true,
            Some(ARRAY) => {
                self.json.push(b'[');
                for element in value.message(ARRAY)?.messages(1) {
                    self.any(&element?, depth + 1)?;
                }
                self.close(b']');
            }
            Some(MAP) => self.attributes(&value.message(MAP)?, 1, depth + 1)?,
            Some(BYTES) => self.encoded(&BASE64, value.bytes(BYTES)?),
            _ => self.json.extend_from_slice(b"null,"),
        }
        Ok(())
    }

    fn any_as_string(&mut self, value: &Message<'_>) -> Decoded<()> {
        let start = self.json.len();
        self.any(value, 0)?;
        if self.json[start] != b'"' {
            self.json.pop();
            let text = self.json.split_off(start);
            if text != b"null" {
                self.text(&text);
            }
        }
        Ok(())
    }

    fn elapsed(&mut self, start_ns: u64, end_ns: u64) {
        if start_ns != 0 && end_ns != 0 {
            let elapsed_ns = i128::from(end_ns) - i128::from(start_ns);
            self.is_out_of_range |= i64::try_from(elapsed_ns).is_err();
            self.scalar(elapsed_ns);
        }
    }

    fn unless_zero(&mut self, n: u64) {
        if n != 0 {
            self.unsigned(n);
        }
    }

    fn unsigned(&mut self, n: u64) {
        self.is_out_of_range |= i64::try_from(n).is_err();
        self.scalar(n);
    }

    fn double(&mut self, bits: u64) {
        let x = f64::from_bits(bits);
        self.is_out_of_range |= !x.is_finite();
        match x {
            f64::INFINITY => self.scalar("Infinity"),
            f64::NEG_INFINITY => self.scalar("-Infinity"),
            _ if x.is_nan() => self.scalar("NaN"),
            _ => self.scalar(x),
        }
    }

    /// A longer text is cut, and still makes the row too large.
    fn text(&mut self, bytes: &[u8]) {
        let room = self.bytes_max.saturating_sub(self.json.len());
        let text = self.repair(&bytes[..bytes.len().min(room + 1)]);
        self.scalar(&*text);
    }

    fn repair<'a>(&mut self, bytes: &'a [u8]) -> Cow<'a, str> {
        let text = String::from_utf8_lossy(bytes);
        self.has_invalid_utf8 |= matches!(text, Cow::Owned(_));
        text
    }

    fn encoded(&mut self, encoding: &Encoding, bytes: &[u8]) {
        self.json.push(b'"');
        let start = self.json.len();
        self.json.resize(start + encoding.encode_len(bytes.len()), 0);
        encoding.encode_mut(bytes, &mut self.json[start..]);
        self.json.extend_from_slice(b"\",");
    }

    fn scalar(&mut self, value: impl Serialize) {
        serde_json::to_writer(&mut self.json, &value).expect("a scalar is written to memory");
        self.json.push(b',');
    }

    /// A column's name needs no escaping.
    fn name(&mut self, name: &str) {
        self.json.push(b'"');
        self.json.extend_from_slice(name.as_bytes());
        self.json.extend_from_slice(b"\":");
    }

    fn close(&mut self, bracket: u8) {
        self.json.pop_if(|last| *last == b',');
        self.json.extend([bracket, b',']);
    }
}
