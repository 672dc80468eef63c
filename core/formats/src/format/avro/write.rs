//! Encodes each row as an Avro record.
//!
//! Every field must have a column or be nullable. A nested record is written from its dotted
//! columns or from a json column; a nullable one is null if all its columns are. Values that
//! violate the schema (a null, an int overflow, an unknown symbol) are errors that name the column.

use super::binary::{long, prefixed};
use super::schema::{Id, Node, Schema};
use super::{AvroHeader, AvroOptions, single_object};
use crate::format::logical::LogicalType;
use crate::format::{BASE64, Encoder, check_columns, frame, integers, text};
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, cast::AsArray};
use base64::Engine;
use serde_json::Value;
use wellhead_base::{Error, Result};
use wellhead_expr::decimal;
use wellhead_expr::types::{Field, Type, nested};

enum WritePlan {
    /// A pre-encoded null.
    Null(Vec<u8>),
    Column(usize, Id),
    /// A record built from dotted columns. If nullable: the branch indexes of null and of the
    /// record, and its columns.
    Record(Option<(usize, usize, Vec<usize>)>, Vec<WritePlan>),
}

pub(crate) struct AvroEncoder {
    schema: Schema,
    plan: Vec<WritePlan>,
    fields: Vec<Field>,
    header: Vec<u8>,
    /// The schema is not a record, so a null value is a null payload.
    single_value: bool,
}

impl AvroEncoder {
    pub fn new(options: &AvroOptions, fields: &[Field]) -> Result<AvroEncoder> {
        let mut schema = Schema::parse(&options.schema)?;
        schema.apply_framing(options.head);
        let header = match (options.head, options.schema_id) {
            (AvroHeader::None, _) => Vec::new(),
            (AvroHeader::SingleObject, _) => {
                [&single_object::MAGIC[..], &schema.fingerprint.to_le_bytes()].concat()
            }
            (AvroHeader::Confluent, Some(id)) => frame::header(id),
            (AvroHeader::Confluent, None) => {
                return Err(Error::invalid_arg("writing framed Avro requires schema_id"));
            }
        };
        if schema.record(schema.root).is_none() {
            let [f] = fields else { return Err(super::single_value_error(fields)) };
            if !can_write(&schema, schema.root, &f.ty) {
                return Err(schema.type_mismatch(schema.root, f));
            }
            return Ok(AvroEncoder {
                plan: vec![WritePlan::Column(0, schema.root)],
                schema,
                fields: fields.to_vec(),
                header,
                single_value: true,
            });
        }
        let mut used = vec![false; fields.len()];
        let mut plan = plan(&schema, schema.root, "", fields, &mut used)?;
        if let Some(i) = used.iter().position(|u| !u) {
            return Err(schema.unknown_field(&fields[i].name)?);
        }
        if let (inner, Some(null)) = schema.nullable(schema.root) {
            debug_assert_ne!(inner, schema.root);
            plan =
                vec![WritePlan::Record(Some((null, 1 - null, (0..fields.len()).collect())), plan)];
        }
        Ok(AvroEncoder { schema, plan, fields: fields.to_vec(), header, single_value: false })
    }
    fn record(
        &self,
        plan: &[WritePlan],
        columns: &[ArrayRef],
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        for p in plan {
            match p {
                WritePlan::Null(bytes) => out.extend_from_slice(bytes),
                WritePlan::Column(i, id) => {
                    self.value(*id, &self.fields[*i].ty, &columns[*i], row, out).map_err(|e| {
                        Error::invalid_arg(format!(
                            "column \"{}\", row {row}: {e}",
                            self.fields[*i].name
                        ))
                    })?;
                }
                WritePlan::Record(None, inner) => self.record(inner, columns, row, out)?,
                WritePlan::Record(Some((null, _, within)), _)
                    if within.iter().all(|i| columns[*i].is_null(row)) =>
                {
                    long(*null as i64, out);
                }
                WritePlan::Record(Some((_, branch, _)), inner) => {
                    long(*branch as i64, out);
                    self.record(inner, columns, row, out)?;
                }
            }
        }
        Ok(())
    }
    /// Appends a value whose type `can_write` has accepted.
    fn value(
        &self,
        id: Id,
        ty: &Type,
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let schema = &self.schema;
        let (inner, null) = schema.nullable(id);
        if let Some(null) = null {
            if column.is_null(row) {
                long(null as i64, out);
                return Ok(());
            }
            long(1 - null as i64, out);
        } else if inner != id {
            long(0, out);
        }

        let node = schema.node(inner);
        if column.is_null(row) && *ty != Type::Json && *node != Node::Null {
            return Err("the schema does not allow null".into());
        }

        match (node, ty) {
            (Node::Null, _) if column.is_null(row) => {}
            (Node::Null, _) => return Err("the schema allows only null".into()),
            (Node::String, Type::Json) if column.is_valid(row) => {
                prefixed(column.as_string::<i32>().value(row).as_bytes(), out);
            }
            (_, Type::Json) => {
                let v = if column.is_null(row) {
                    Value::Null
                } else {
                    serde_json::from_str(column.as_string::<i32>().value(row))
                        .map_err(|e| format!("not JSON: {e}"))?
                };
                self.json(inner, &v, out)?;
            }

            (Node::Bool, _) => out.push(u8::from(column.as_boolean().value(row))),
            (Node::Int | Node::Long | Node::Date | Node::Time(_), Type::Float) => {
                let x = column.as_primitive::<Float64Type>().value(row);
                if x.fract() != 0.0 || x.abs() > 9e15 {
                    return Err(format!("{x} is not a whole number"));
                }
                integer(node, x as i64, out)?;
            }
            (Node::String, Type::Micros { .. }) => {
                let mut iso = Vec::new();
                text::write(ty, column, row, &mut iso);
                long(iso.len() as i64, out);
                out.extend(iso);
            }
            (_, Type::Micros { .. }) => {
                let unit = time_node(schema, inner);
                write_micros(unit.as_ref().unwrap_or(node), integers(column)[row], out)?;
            }
            (Node::Int | Node::Long | Node::Date | Node::Time(_), _) => {
                let unit = time_node(schema, inner).filter(|_| *ty == Type::Timestamp);
                integer(unit.as_ref().unwrap_or(node), integers(column)[row], out)?;
            }

            (Node::Float | Node::Double, Type::Int) => {
                let x = integers(column)[row] as f64;
                if *node == Node::Float {
                    out.extend_from_slice(&(x as f32).to_le_bytes());
                } else {
                    out.extend_from_slice(&x.to_le_bytes());
                }
            }
            (Node::Float, _) => out.extend_from_slice(
                &(column.as_primitive::<Float64Type>().value(row) as f32).to_le_bytes(),
            ),
            (Node::Double, _) => out
                .extend_from_slice(&column.as_primitive::<Float64Type>().value(row).to_le_bytes()),
            (Node::Decimal { precision, scale, size }, Type::Decimal { scale: from, .. }) => {
                let units = column.as_primitive::<Decimal128Type>().value(row);
                let target = decimal::rescale(units, *from, *scale);
                if *from > *scale
                    && target.and_then(|u| decimal::rescale(u, *scale, *from)) != Some(units)
                {
                    return Err(format!("the number has more than {scale} decimal places"));
                }
                write_decimal(target, *precision, *size, out)?;
            }
            (Node::Decimal { precision, scale, size }, Type::Int) => {
                write_decimal(
                    decimal::rescale(integers(column)[row].into(), 0, *scale),
                    *precision,
                    *size,
                    out,
                )?;
            }
            (Node::Decimal { .. }, Type::Float) => {
                let text = format!("{}", column.as_primitive::<Float64Type>().value(row));
                self.json(inner, &Value::from(text), out)?;
            }
            (Node::Decimal { .. }, Type::String) => {
                self.json(inner, &Value::from(column.as_string::<i32>().value(row)), out)?;
            }

            _ if ty.is_nested() => self.nested(node, ty, column, row, out)?,
            (_, Type::Bytes) => bytes(node, column.as_binary::<i32>().value(row), out)?,
            (_, Type::String) => bytes(node, column.as_string::<i32>().value(row).as_bytes(), out)?,
            _ => unreachable!("{ty} for {node:?}; the encoder was not made"),
        }
        Ok(())
    }
    /// Appends a list, map or struct that is not null.
    fn nested(
        &self,
        node: &Node,
        ty: &Type,
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let (of, ty, offsets, keys, values) = match (node, ty) {
            (Node::Array(of), Type::List(ty)) => {
                let list = column.as_list::<i32>();
                (of, ty, list.value_offsets(), None, list.values())
            }
            (Node::Map(of), Type::Map(key, ty)) => {
                let map = column.as_map();
                (of, ty, map.value_offsets(), Some((key, map.keys())), map.values())
            }
            (Node::Record(fields), Type::Struct(members)) => {
                for (name, id) in fields {
                    match members.iter().position(|m| m.name == *name) {
                        Some(i) => self
                            .value(*id, &members[i].ty, column.as_struct().column(i), row, out)
                            .map_err(|e| format!("field \"{name}\": {e}"))?,
                        None => out.extend(self.schema.null(*id).expect("`can_write` checked it")),
                    }
                }
                return Ok(());
            }
            _ => unreachable!("`can_write` rejects {ty} for {node:?}"),
        };

        let (entries, mut name) = (nested::range(offsets, row), Vec::new());
        if !entries.is_empty() {
            long(entries.len() as i64, out);
        }
        for i in entries {
            if let Some((key, keys)) = keys {
                name.clear();
                text::write(key, keys, i, &mut name);
                prefixed(&name, out);
            }
            self.value(*of, ty, values, i, out).map_err(|e| format!("an element: {e}"))?;
        }
        out.push(0);
        Ok(())
    }
    /// Encodes a JSON value. A union uses the first branch that fits.
    fn json(&self, id: Id, v: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        let node = self.schema.node(id);
        match (node, v) {
            (Node::Null, Value::Null) => {}
            (Node::Bool, Value::Bool(b)) => out.push(u8::from(*b)),
            (Node::Int | Node::Long | Node::Date | Node::Time(_), Value::Number(n))
                if n.is_i64() =>
            {
                integer(node, n.as_i64().unwrap_or_default(), out)?;
            }
            (Node::Float, Value::Number(n)) => {
                out.extend_from_slice(&(n.as_f64().unwrap_or_default() as f32).to_le_bytes());
            }
            (Node::Double, Value::Number(n)) => {
                out.extend_from_slice(&n.as_f64().unwrap_or_default().to_le_bytes());
            }

            (Node::Decimal { precision, scale, size }, Value::String(_) | Value::Number(_)) => {
                let text = v.as_str().map_or_else(|| v.to_string(), str::to_owned);
                // A JSON number was parsed as a double, which only preserves 15 digits.
                if v.is_f64() && text.bytes().filter(u8::is_ascii_digit).count() > 15 {
                    return Err(format!(
                        "{text} has too many digits for a JSON number: write it as a string"
                    ));
                }
                match decimal::read(text.trim().as_bytes(), *scale) {
                    Ok((units, true)) => write_decimal(Some(units), *precision, *size, out)?,
                    _ => return Err(format!("{text} is not a valid decimal({precision},{scale})")),
                }
            }

            (Node::String | Node::Enum(_), Value::String(s)) => bytes(node, s.as_bytes(), out)?,
            (Node::Bytes | Node::Fixed(_) | Node::Rest, Value::String(s)) => {
                let content = BASE64.decode(s).map_err(|e| format!("not base64: {e}"))?;
                bytes(node, &content, out)?;
            }

            (Node::Array(of), Value::Array(items)) => {
                if !items.is_empty() {
                    long(items.len() as i64, out);
                    for i in items {
                        self.json(*of, i, out)?;
                    }
                }
                out.push(0);
            }
            (Node::Map(of), Value::Object(members)) => {
                if !members.is_empty() {
                    long(members.len() as i64, out);
                    for (name, m) in members {
                        prefixed(name.as_bytes(), out);
                        self.json(*of, m, out)?;
                    }
                }
                out.push(0);
            }

            (Node::Record(fields), Value::Object(members)) => {
                if let Some(other) = members.keys().find(|k| !fields.iter().any(|(n, _)| n == *k)) {
                    return Err(format!("the schema's record has no field \"{other}\""));
                }
                for (name, f) in fields {
                    self.json(*f, members.get(name).unwrap_or(&Value::Null), out)
                        .map_err(|e| format!("\"{name}\": {e}"))?;
                }
            }

            (Node::Union(branches), _) => {
                let start = out.len();
                for (i, b) in branches.iter().enumerate() {
                    long(i as i64, out);
                    if self.json(*b, v, out).is_ok() {
                        return Ok(());
                    }
                    out.truncate(start);
                }
                return Err(format!("{v} fits no branch of the union"));
            }
            _ => return Err(format!("{v} does not fit the schema")),
        }
        Ok(())
    }
}

/// Appends an unscaled value in the fewest bytes, or in the schema's fixed size.
fn write_decimal(
    units: Option<i128>,
    precision: u8,
    size: Option<usize>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let Some(units) = units.filter(|u| decimal::fits(*u, precision)) else {
        return Err(format!(
            "the number has more digits than the schema's precision of {precision}"
        ));
    };
    let all = units.to_be_bytes();
    let sign = if units < 0 { 0xff } else { 0 };
    // Drop redundant sign-extension bytes.
    let short = (0..15).find(|i| all[*i] != sign || (all[*i + 1] ^ sign) & 0x80 != 0).unwrap_or(15);
    match size {
        None => prefixed(&all[short..], out),
        Some(n) if n >= 16 - short => {
            out.extend(std::iter::repeat_n(sign, n.saturating_sub(16)));
            out.extend_from_slice(&all[16usize.saturating_sub(n)..]);
        }
        Some(n) => {
            return Err(format!("the number does not fit the schema's {n} bytes"));
        }
    }
    Ok(())
}
fn integer(node: &Node, x: i64, out: &mut Vec<u8>) -> Result<(), String> {
    let int = |x: i64| {
        i32::try_from(x).map(i64::from).map_err(|_| format!("{x} does not fit an int of 32 bits"))
    };
    let x = match node {
        Node::Int => int(x)?,
        Node::Date => int(x.div_euclid(86_400_000))?,
        Node::Time(per_ms) => x
            .checked_mul(*per_ms)
            .ok_or_else(|| format!("{x} ms is out of range for the schema's timestamp type"))?,
        _ => x,
    };
    long(x, out);
    Ok(())
}
fn bytes(node: &Node, x: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
    match node {
        Node::String => {
            std::str::from_utf8(x).map_err(|e| crate::format::not_utf8(&e))?;
            prefixed(x, out);
        }
        Node::Bytes | Node::Decimal { size: None, .. } => prefixed(x, out),
        Node::Rest => out.extend_from_slice(x),
        Node::Fixed(n) | Node::Decimal { size: Some(n), .. } if *n == x.len() => {
            out.extend_from_slice(x);
        }
        Node::Fixed(n) | Node::Decimal { size: Some(n), .. } => {
            return Err(format!("found {} bytes, but the schema requires {n}", x.len()));
        }
        Node::Enum(symbols) => {
            let i = symbols.iter().position(|s| s.as_bytes() == x);
            long(
                i.ok_or_else(|| {
                    format!("{:?} is not one of {}", String::from_utf8_lossy(x), symbols.join(", "))
                })? as i64,
                out,
            );
        }
        _ => unreachable!("bytes for {node:?}; the encoder was not made"),
    }
    Ok(())
}

/// A node in milliseconds or days gets the time that precedes the value.
fn write_micros(node: &Node, micros: i64, out: &mut Vec<u8>) -> Result<(), String> {
    let Node::Time(per_ms @ 1000..) = node else {
        return integer(node, micros.div_euclid(1000), out);
    };
    let units = micros.checked_mul(per_ms / 1000);
    long(units.ok_or("the time is out of range for the schema's timestamp type")?, out);
    Ok(())
}

/// The Avro time with the same unit as a node's Connect logical type.
fn time_node(schema: &Schema, id: Id) -> Option<Node> {
    match schema.logical.get(&id)? {
        LogicalType::Date => Some(Node::Date),
        LogicalType::Timestamp { per_ms } | LogicalType::Time { per_ms } => {
            Some(Node::Time(*per_ms))
        }
        _ => None,
    }
}

/// Whether a column of type `ty` can be encoded. An int may also become a double or a decimal.
fn can_write(schema: &Schema, id: Id, ty: &Type) -> bool {
    let inner = schema.nullable(id).0;
    match (schema.node(inner), ty) {
        (Node::Array(of), Type::List(ty)) if ty.is_nested() => return can_write(schema, *of, ty),
        (Node::Map(of), Type::Map(_, ty)) => return can_write(schema, *of, ty),
        (Node::Record(fields), Type::Struct(members)) => {
            let written = |(name, id): &(String, Id)| match members.iter().find(|m| m.name == *name)
            {
                Some(member) => can_write(schema, *id, &member.ty),
                None => schema.null(*id).is_some(),
            };
            return fields.iter().all(written)
                && members.iter().all(|m| fields.iter().any(|(name, _)| *name == m.name));
        }
        // The text of a wide decimal, UUID or duration is not its bytes.
        (Node::Bytes | Node::Fixed(_), Type::String) if schema.logical.contains_key(&inner) => {
            return false;
        }
        _ => {}
    }
    match (ty, &schema.column(id)) {
        (Type::Int, Type::Float | Type::Decimal { .. }) => true,
        // Rounding a float or a wider decimal requires an explicit cast.
        (Type::Float | Type::Decimal { .. }, target @ Type::Decimal { .. }) => ty.fits(target),
        // A timestamp that was read as a string may have digits that encoding would lose.
        (Type::String, Type::Timestamp) => false,
        _ => schema.fits(id, ty),
    }
}

fn plan(
    schema: &Schema,
    record: Id,
    prefix: &str,
    fields: &[Field],
    used: &mut [bool],
) -> Result<Vec<WritePlan>> {
    let mut out = Vec::new();
    for (name, id) in schema.record(record).unwrap_or_default() {
        let name = format!("{prefix}{name}");
        let inner = format!("{name}.");
        let within: Vec<usize> =
            (0..fields.len()).filter(|i| fields[*i].name.starts_with(&inner)).collect();
        let (_, null) = schema.nullable(*id);
        out.push(if let Some(i) = fields.iter().position(|f| f.name == name) {
            if !can_write(schema, *id, &fields[i].ty) {
                return Err(schema.type_mismatch(*id, &fields[i]));
            }
            used[i] = true;
            WritePlan::Column(i, *id)
        } else if schema.record(*id).is_some() && !within.is_empty() {
            let inner = plan(schema, *id, &inner, fields, used)?;
            WritePlan::Record(null.map(|n| (n, 1 - n, within)), inner)
        } else if let Some(null) = schema.null(*id) {
            WritePlan::Null(null)
        } else {
            return Err(Error::invalid_arg(format!(
                "the Avro schema's field \"{name}\" has no column, and it cannot be null"
            )));
        });
    }
    Ok(out)
}

impl Encoder for AvroEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        for row in 0..check_columns(&self.fields, columns)? {
            if !self.single_value || columns[0].is_valid(row) {
                out.extend_from_slice(&self.header);
                self.record(&self.plan, columns, row, out)?;
            }
            ends.push(out.len());
        }
        Ok(())
    }
    fn null_is_none(&self) -> bool {
        self.single_value
    }
}
