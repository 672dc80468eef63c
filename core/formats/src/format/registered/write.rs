//! Encodes framed records, and registers their schema with the first batch.

use super::{Registered, descriptors, generate};
use crate::format::{Encoder, Format};
use crate::registry::{Registry, SchemaKind};
use arrow_array::ArrayRef;
use wellhead_base::Result;
use wellhead_expr::types::Field;

pub(in crate::format) struct RegistryEncoder {
    format: Registered,
    fields: Vec<Field>,
    /// The encoder without the wire format header.
    unframed: Box<dyn Encoder>,
    /// The schema, until it has been registered.
    schema: Option<String>,
    framed: Option<Box<dyn Encoder>>,
}

impl RegistryEncoder {
    pub fn new(of: &Registered, fields: &[Field]) -> Result<RegistryEncoder> {
        let kind = of.kind();
        let known = of.schemas.last();
        let schema = match known {
            Some(_) => None,
            None => {
                let name = of.subject.trim_end_matches("-value").trim_end_matches("-key");
                let name = name.rsplit(':').next().unwrap_or(name);
                Some(generate::schema(kind, name, fields, of.is_single_value(fields))?)
            }
        };

        let message = if kind == SchemaKind::Protobuf {
            of.descriptor_set()?.name().to_owned()
        } else {
            String::new()
        };
        let format = |schema: &str, id: Option<u32>| -> Result<Format> {
            Ok(match (kind, id) {
                (SchemaKind::Avro, id) => {
                    Format::Avro { schema: schema.to_owned(), framed: id.is_some(), schema_id: id }
                }
                (SchemaKind::Json, None) => Format::Json,
                (SchemaKind::Json, schema_id) => Format::FramedJson { schema_id },
                (SchemaKind::Protobuf, schema_id) => {
                    let descriptors = known.map(descriptors).transpose()?.unwrap_or_default();
                    Format::FramedProtobuf { descriptors, message: message.clone(), schema_id }
                }
            })
        };

        let (unframed, framed) = match (&schema, known) {
            (None, Some(s)) => (
                format(&s.schema, Some(s.id))?.encoder(fields)?,
                Some(format(&s.schema, Some(s.id))?.encoder(fields)?),
            ),
            (text, _) => {
                (format(text.as_deref().unwrap_or_default(), None)?.encoder(fields)?, None)
            }
        };

        Ok(RegistryEncoder {
            format: of.clone(),
            fields: fields.to_vec(),
            unframed,
            schema,
            framed,
        })
    }
}

impl Encoder for RegistryEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        if let Some(schema) = &self.schema {
            let kind = self.format.kind();
            let id = Registry::at(&self.format.registry)?.register(
                &self.format.subject,
                kind,
                schema,
            )?;
            let format = match kind {
                SchemaKind::Json => Format::FramedJson { schema_id: Some(id) },
                _ => Format::Avro { schema: schema.clone(), framed: true, schema_id: Some(id) },
            };
            self.framed = Some(format.encoder(&self.fields)?);
            self.schema = None;
        }
        let framed = self.framed.as_mut().expect("it is there once the schema is registered");
        framed.encode(columns, out, ends)
    }
    fn null_is_none(&self) -> bool {
        self.unframed.null_is_none()
    }
}
