//! Reads messages, maps and repeated fields into struct, map and list columns.

use super::{Column, FieldDef, Fields, Kind, ProtobufDecoder, Type, Value, occurrences, zero};

impl ProtobufDecoder {
    pub(super) fn append_struct(
        &self,
        message: usize,
        bytes: &[u8],
        column: &mut Column,
    ) -> Result<(), String> {
        let message = &self.set.messages[message];
        let seen = occurrences(message, bytes)?;
        for f in &message.fields {
            let Some(member) = column.struct_field(f.name.as_bytes()) else { continue };
            match seen.get(&f.number) {
                None if f.presence && !f.repeated && !message.map_entry => member.null(),
                values => self
                    .append_field(f, values.map_or(&[], Vec::as_slice), member)
                    .map_err(|e| format!("field \"{}\": {e}", f.name))?,
            }
        }
        column.end_struct();
        Ok(())
    }

    /// Appends one value, made of all occurrences of a field.
    pub(super) fn append_field(
        &self,
        f: &FieldDef,
        values: &[Value],
        column: &mut Column,
    ) -> Result<(), String> {
        let expected = f.kind.wire_type();
        let packable = f.repeated && expected != 3;
        let mut wire_types = values.iter().map(|v| v.wire_type());
        if let Some(found) = wire_types.find(|t| *t != expected && !(packable && *t == 2)) {
            return Err(format!("found wire type {found}, expected {expected}"));
        }
        if self.set.is_map(f) && *column.ty() == Type::Json {
            return column.bytes_with(|to| self.member(f, values, to, 0));
        }
        if f.repeated {
            // A map is a repeated message of key and value, on the wire and in its column.
            values.iter().try_for_each(|v| self.elements(f.kind, *v, column.elements()))?;
            return Ok(column.list()?);
        }
        if f.kind.message().is_some() && values.len() > 1 {
            let mut merged = Vec::new();
            for value in values {
                if let Value::Bytes(part) | Value::Group(part) = value {
                    merged.extend_from_slice(part);
                }
            }
            return self.append(f.kind, Value::Bytes(&merged), column);
        }
        self.append(f.kind, values.last().copied().unwrap_or(zero(f.kind)), column)
    }

    /// Appends one occurrence of a repeated field: an element, or many packed ones.
    pub(super) fn elements(
        &self,
        kind: Kind,
        value: Value,
        column: &mut Column,
    ) -> Result<(), String> {
        let (Value::Bytes(packed), 0 | 1 | 5) = (value, kind.wire_type()) else {
            return self.append(kind, value, column);
        };
        let mut numbers = Fields::new(packed);
        while !numbers.is_empty() {
            let number = match kind.wire_type() {
                0 => Value::Varint(numbers.varint()?),
                1 => Value::Fixed64(u64::from_le_bytes(numbers.fixed()?)),
                _ => Value::Fixed32(u32::from_le_bytes(numbers.fixed()?)),
            };
            self.append(kind, number, column)?;
        }
        Ok(())
    }
}
