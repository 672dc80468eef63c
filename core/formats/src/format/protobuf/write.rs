//! Encodes each row as a Protobuf message, in field number order.

use super::descriptor::{DescriptorSet, FieldDef, Kind};
use super::wire::{put_tag, put_varint, zigzag};
use crate::format::{Encoder, check_columns, integers, units_per_ms};
use arrow_array::{Array, ArrayRef, cast::AsArray, types::Float64Type};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type, nested};

enum WritePlan {
    Column(usize, FieldDef),
    /// A nested message and its columns. It is omitted if they are all null.
    Message(FieldDef, Vec<usize>, Vec<WritePlan>),
}

pub(crate) struct ProtobufEncoder {
    set: DescriptorSet,
    plan: Vec<WritePlan>,
    fields: Vec<Field>,
}

impl ProtobufEncoder {
    pub fn new(set: DescriptorSet, fields: &[Field]) -> Result<ProtobufEncoder> {
        let mut used = vec![false; fields.len()];
        let plan = plan(&set, set.root, "", fields, &mut used)?;
        if let Some(i) = used.iter().position(|u| !u) {
            return Err(set.unknown_field(&fields[i].name)?);
        }
        Ok(ProtobufEncoder { set, plan, fields: fields.to_vec() })
    }
    fn message(
        &self,
        plan: &[WritePlan],
        columns: &[ArrayRef],
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        for p in plan {
            match p {
                WritePlan::Column(i, f) => {
                    self.column(f, &self.fields[*i].ty, &columns[*i], row, out).map_err(|e| {
                        Error::invalid_arg(format!(
                            "column \"{}\", row {row}: {e}",
                            self.fields[*i].name
                        ))
                    })?;
                }
                WritePlan::Message(f, within, inner) => {
                    if within.iter().all(|i| columns[*i].is_null(row)) {
                        if f.required {
                            return Err(Error::invalid_arg(format!(
                                "row {row}: all columns of the required \"{}\" are null",
                                f.name
                            )));
                        }
                        continue;
                    }
                    put_tag(f.number, f.kind.wire_type(), out);
                    let start = out.len();
                    self.message(inner, columns, row, out)?;
                    if let Kind::Group(_) = f.kind {
                        put_tag(f.number, 4, out);
                    } else {
                        insert_length(start, out);
                    }
                }
            }
        }
        Ok(())
    }
    fn column(
        &self,
        f: &FieldDef,
        ty: &Type,
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        if column.is_null(row) {
            return if f.required { Err("a required field is null".to_owned()) } else { Ok(()) };
        }

        // A whole message or map in one json column.
        if *ty == Type::Json && f.kind.message().is_some() {
            let text = column.as_string::<i32>().value(row);
            return self.set.field_from_json(
                f,
                &serde_json::from_str(text).map_err(|e| format!("not JSON: {e}"))?,
                out,
            );
        }
        match ty {
            Type::Struct(members) => return self.structure(f, members, column, row, out),
            Type::Map(key, value) => return self.map(f, (key, value), column, row, out),
            _ => {}
        }

        let Type::List(of) = ty else {
            let start = out.len();
            put_tag(f.number, f.kind.wire_type(), out);
            let value = out.len();
            self.value(f.kind, ty, column, row, out)?;
            // Omit the default value. Its encoding is all zeros, also for an empty string.
            if !f.presence && out[value..].iter().all(|b| *b == 0) {
                out.truncate(start);
            }
            return Ok(());
        };

        let list = column.as_list::<i32>();
        let (from, to) =
            (list.value_offsets()[row] as usize, list.value_offsets()[row + 1] as usize);
        if from == to {
            return Ok(());
        }
        let items = list.values();
        if (from..to).any(|i| items.is_null(i)) {
            return Err("a repeated Protobuf field cannot hold a null".to_owned());
        }

        if let Type::Struct(members) = &**of {
            return (from..to).try_for_each(|i| self.structure(f, members, items, i, out));
        }
        if !f.packed {
            for i in from..to {
                put_tag(f.number, f.kind.wire_type(), out);
                if **of == Type::Json && f.kind.message().is_some() {
                    let v = serde_json::from_str(items.as_string::<i32>().value(i))
                        .map_err(|e| format!("not JSON: {e}"))?;
                    self.set.value_from_json(f, &v, out)?;
                } else {
                    self.value(f.kind, of, items, i, out)?;
                }
            }
            return Ok(());
        }

        put_tag(f.number, 2, out);
        let start = out.len();
        for i in from..to {
            self.value(f.kind, of, items, i, out)?;
        }
        insert_length(start, out);
        Ok(())
    }
    fn structure(
        &self,
        f: &FieldDef,
        members: &[Field],
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let message = &self.set.messages[f.kind.message().expect("only a message fits a struct")];
        put_tag(f.number, f.kind.wire_type(), out);
        DescriptorSet::delimited(f, out, |out| {
            message.fields.iter().try_for_each(|f| {
                match members.iter().position(|m| m.name == f.name) {
                    Some(i) => self
                        .column(f, &members[i].ty, column.as_struct().column(i), row, out)
                        .map_err(|e| format!("field \"{}\": {e}", f.name)),
                    None if f.required => {
                        Err(format!("the required field \"{}\" is missing", f.name))
                    }
                    None => Ok(()),
                }
            })
        })
    }
    fn map(
        &self,
        f: &FieldDef,
        (key, value): (&Type, &Type),
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let (key_field, value_field) = self.set.entry(f).expect("only a map field fits a map");
        let map = column.as_map();
        for i in nested::range(map.value_offsets(), row) {
            if map.values().is_null(i) {
                return Err("a Protobuf map cannot hold a null".to_owned());
            }
            put_tag(f.number, 2, out);
            let start = out.len();
            self.column(key_field, key, map.keys(), i, out)?;
            self.column(value_field, value, map.values(), i, out)?;
            insert_length(start, out);
        }
        Ok(())
    }
    fn value(
        &self,
        kind: Kind,
        ty: &Type,
        column: &ArrayRef,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match kind {
            Kind::Bool => out.push(u8::from(column.as_boolean().value(row))),
            Kind::Double | Kind::Float => {
                let x = if *ty == Type::Int {
                    integers(column)[row] as f64
                } else {
                    column.as_primitive::<Float64Type>().value(row)
                };
                if kind == Kind::Double {
                    out.extend_from_slice(&x.to_le_bytes());
                } else {
                    out.extend_from_slice(&(x as f32).to_le_bytes());
                }
            }

            Kind::String if matches!(ty, Type::Decimal { .. } | Type::Micros { .. }) => {
                let mut digits = Vec::new();
                crate::format::text::write(ty, column, row, &mut digits);
                put_varint(digits.len() as u64, out);
                out.extend_from_slice(&digits);
            }
            Kind::String | Kind::Bytes => {
                let bytes = if *ty == Type::Bytes {
                    column.as_binary::<i32>().value(row)
                } else {
                    column.as_string::<i32>().value(row).as_bytes()
                };
                if kind == Kind::String {
                    std::str::from_utf8(bytes).map_err(|e| crate::format::not_utf8(&e))?;
                }
                put_varint(bytes.len() as u64, out);
                out.extend_from_slice(bytes);
            }

            Kind::Enum(e) if *ty == Type::String => {
                let name = column.as_string::<i32>().value(row);
                let values = &self.set.enums[e];
                let number = values
                    .iter()
                    .find(|(_, n)| n == name)
                    .map(|(n, _)| *n)
                    .or_else(|| name.parse().ok());
                let names =
                    || values.iter().map(|(_, n)| n.as_str()).collect::<Vec<_>>().join(", ");
                put_varint(
                    i64::from(
                        number.ok_or_else(|| format!("\"{name}\" is not one of {}", names()))?,
                    ) as u64,
                    out,
                );
            }

            Kind::Message(_) if !self.set.is_timestamp(kind) => {
                let inner = self.set.wrapped(kind).ok_or("found a scalar, expected a message")?;
                let start = out.len();
                self.column(inner, ty, column, row, out)?;
                insert_length(start, out);
            }
            Kind::Message(_) | Kind::Group(_) => {
                let start = out.len();
                timestamp(integers(column)[row], units_per_ms(ty), out);
                insert_length(start, out);
            }

            _ => {
                let x = if *ty == Type::Float {
                    let x = column.as_primitive::<Float64Type>().value(row);
                    if x.fract() != 0.0 || x.abs() > 9e15 {
                        return Err(format!("{x} is not a whole number"));
                    }
                    x as i64
                } else {
                    integers(column)[row].div_euclid(units_per_ms(ty))
                };
                integer(kind, x, out).ok_or_else(|| format!("{x} does not fit the field"))?;
            }
        }
        Ok(())
    }
}

/// The fields of a google.protobuf.Timestamp, from units of which `per_ms` make a millisecond.
pub(super) fn timestamp(units: i64, per_ms: i64, out: &mut Vec<u8>) {
    let per_second = 1000 * per_ms;
    let nanos = units.rem_euclid(per_second) * (1_000_000 / per_ms);
    for (number, x) in [(1, units.div_euclid(per_second)), (2, nanos)] {
        if x != 0 {
            put_tag(number, 0, out);
            put_varint(x as u64, out);
        }
    }
}

/// Appends an integer. Returns `None` if it is out of range for `kind`.
pub(super) fn integer(kind: Kind, x: i64, out: &mut Vec<u8>) -> Option<()> {
    match kind {
        Kind::Int { signed: true, wide: true } => put_varint(x as u64, out),
        Kind::Int { signed: true, wide: false } | Kind::Enum(_) => {
            put_varint(i64::from(i32::try_from(x).ok()?) as u64, out);
        }
        Kind::Int { signed: false, wide: true } => put_varint(u64::try_from(x).ok()?, out),
        Kind::Int { signed: false, wide: false } => {
            put_varint(u64::from(u32::try_from(x).ok()?), out);
        }
        Kind::Zigzag { wide: true } => put_varint(zigzag(x), out),
        Kind::Zigzag { wide: false } => put_varint(zigzag(i64::from(i32::try_from(x).ok()?)), out),
        Kind::Fixed { signed: true, wide: true } => out.extend_from_slice(&x.to_le_bytes()),
        Kind::Fixed { signed: false, wide: true } => {
            out.extend_from_slice(&u64::try_from(x).ok()?.to_le_bytes());
        }
        Kind::Fixed { signed: true, wide: false } => {
            out.extend_from_slice(&i32::try_from(x).ok()?.to_le_bytes());
        }
        Kind::Fixed { signed: false, wide: false } => {
            out.extend_from_slice(&u32::try_from(x).ok()?.to_le_bytes());
        }
        _ => unreachable!("an integer for {kind:?}; the encoder was not made"),
    }
    Some(())
}

/// Inserts a length prefix for the bytes written since `start`.
pub(super) fn insert_length(start: usize, out: &mut Vec<u8>) {
    let mut length = Vec::with_capacity(5);
    put_varint((out.len() - start) as u64, &mut length);
    out.splice(start..start, length);
}

fn plan(
    set: &DescriptorSet,
    message: usize,
    prefix: &str,
    fields: &[Field],
    used: &mut [bool],
) -> Result<Vec<WritePlan>> {
    let mut out = Vec::new();
    for f in &set.messages[message].fields {
        let name = format!("{prefix}{}", f.name);
        let inner = format!("{name}.");
        let within: Vec<usize> =
            (0..fields.len()).filter(|i| fields[*i].name.starts_with(&inner)).collect();
        if let Some(i) = fields.iter().position(|c| c.name == name) {
            let ty = &fields[i].ty;
            let float =
                matches!(f.kind, Kind::Double | Kind::Float) && !f.repeated && *ty == Type::Int;
            if !set.fits(f, ty) && !float {
                let is = set.describe(f, ty);
                return Err(Error::invalid_arg(format!(
                    "column \"{name}\" is {ty}, but the Protobuf field is {is}"
                )));
            }
            used[i] = true;
            out.push(WritePlan::Column(i, f.clone()));
        } else if let (Some(m), false) = (set.nested_message(f), within.is_empty()) {
            let inner = plan(set, m, &inner, fields, used)?;
            out.push(WritePlan::Message(f.clone(), within, inner));
        } else if f.required {
            return Err(Error::invalid_arg(format!("the required field \"{name}\" has no column")));
        }
    }
    Ok(out)
}

impl Encoder for ProtobufEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        for row in 0..check_columns(&self.fields, columns)? {
            self.message(&self.plan, columns, row, out)?;
            ends.push(out.len());
        }
        Ok(())
    }
}
