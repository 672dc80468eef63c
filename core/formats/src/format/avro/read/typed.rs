//! Reads records, maps and logical types into typed columns.

use super::{Column, Cursor, Id, Node};
use crate::format::logical::{LogicalType, RawValue};
use crate::format::text;

impl<'a> Cursor<'a> {
    pub(super) fn read_struct(
        &mut self,
        fields: &[(String, Id)],
        column: &mut Column,
        depth: u32,
    ) -> Result<(), String> {
        for (name, id) in fields {
            match column.struct_field(name.as_bytes()) {
                Some(member) => {
                    self.read(*id, member, depth).map_err(|e| format!("field \"{name}\": {e}"))?;
                }
                None => self.skip(*id, depth)?,
            }
        }
        column.end_struct();
        Ok(())
    }

    pub(super) fn read_map(
        &mut self,
        of: Id,
        column: &mut Column,
        depth: u32,
    ) -> Result<(), String> {
        while let entries @ 1.. = self.block()? {
            for _ in 0..entries {
                column.entry(|key, value| {
                    text::read(self.text()?, key)?;
                    self.read(of, value, depth)
                })?;
            }
        }
        Ok(column.list()?)
    }

    /// The logical type of a node that holds a value itself.
    pub(super) fn logical(&self, id: Id) -> Option<LogicalType> {
        let logical = *self.schema.logical.get(&id)?;
        (!matches!(self.schema.node(id), Node::Union(_) | Node::Never(_))).then_some(logical)
    }

    pub(super) fn raw(
        &mut self,
        logical: LogicalType,
        node: &Node,
    ) -> Result<(LogicalType, RawValue<'a>), String> {
        let schema = self.schema;
        Ok(match (logical, node) {
            // Debezium's VariableScaleDecimal.
            (LogicalType::VariableDecimal, Node::Record(fields))
                if fields.iter().map(|(_, id)| schema.node(*id)).eq(&[Node::Int, Node::Bytes]) =>
            {
                (LogicalType::Decimal { scale: self.int()? }, RawValue::Bytes(self.prefixed()?))
            }
            // Avro's big-decimal.
            (LogicalType::VariableDecimal, Node::Bytes) => {
                let mut inner = Cursor::new(schema, self.prefixed()?);
                let unscaled = inner.prefixed()?;
                (LogicalType::Decimal { scale: inner.int()? }, RawValue::Bytes(unscaled))
            }
            (_, Node::Int | Node::Long) => (logical, RawValue::Int(self.long()?)),
            (_, Node::String) => (logical, RawValue::Text(self.text()?)),
            (_, Node::Bytes | Node::Fixed(_) | Node::Rest) => {
                (logical, RawValue::Bytes(self.content(node)?))
            }
            _ => return Err(format!("the schema does not match its logical type {logical:?}")),
        })
    }
}
