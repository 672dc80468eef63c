//! Framed records as people read them: all of a record as JSON, whatever its schema is.

use super::descriptors;
use crate::format::{Decoded, Decoder, Format, frame, protobuf, to_base64};
use crate::registry::{RegisteredSchema, Registry, SchemaKind};
use crate::types::{Field, Type};
use arrow_array::{Array, cast::AsArray};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::Result;

/// Makes JSON of records; it remembers how for each id.
pub struct Whole {
    registry: Arc<Registry>,
    ids: HashMap<u32, Rendering>,
}

enum Rendering {
    /// As one column.
    Column(Box<dyn Decoder>),
    /// As a column of text, which is put in quotes.
    Text(Box<dyn Decoder>),
    /// As one column for each message of the schema.
    Messages(Vec<(protobuf::DescriptorSet, Box<dyn Decoder>)>),
    Verbatim,
    /// A schema of nothing but bytes.
    Bytes,
    Unreadable(String),
}

impl Whole {
    pub fn new(registry: &str) -> Result<Whole> {
        Ok(Whole { registry: Registry::at(registry)?, ids: HashMap::new() })
    }
    /// None: it does not begin as a framed record does, so it is something else. An inner error is
    /// what is wrong with the record; the outer one is the registry's.
    pub fn json(
        &mut self,
        subject: &str,
        payload: &[u8],
    ) -> Result<Option<Result<String, String>>> {
        let Ok((id, rest)) = frame::open(payload) else { return Ok(None) };
        if !self.ids.contains_key(&id) {
            let rendering = match self.registry.by_id(subject, id)? {
                None => Rendering::Unreadable(format!(
                    "the registry at {} has no schema {id}",
                    self.registry.shown()
                )),
                Some(s) => rendering_for(&s)
                    .unwrap_or_else(|e| Rendering::Unreadable(e.message().to_owned())),
            };
            self.ids.insert(id, rendering);
        }
        let text = |d: Decoded| match d.bad.into_iter().next() {
            Some((_, why)) => Err(why),
            None => Ok(d
                .columns
                .first()
                .filter(|c| c.is_valid(0))
                .map(|c| c.as_string::<i32>().value(0).to_owned())),
        };
        let one = |d: Decoded| text(d).map(|json| json.unwrap_or_else(|| "null".to_owned()));
        Ok(Some(match self.ids.get_mut(&id).expect("it was just looked up") {
            Rendering::Unreadable(why) => Err(why.clone()),
            Rendering::Verbatim => {
                String::from_utf8(rest.to_vec()).map_err(|_| "it is not UTF-8".to_owned())
            }
            Rendering::Bytes => Ok(format!("\"{}\"", to_base64(rest))),
            Rendering::Column(decoder) => one(decoder.decode(&[Some(rest)])),
            Rendering::Text(decoder) => {
                text(decoder.decode(&[Some(rest)])).map(|t| serde_json::Value::from(t).to_string())
            }
            Rendering::Messages(all) => match all
                .iter_mut()
                .find_map(|(set, decoder)| Some((set.skip_indexes(rest).ok()?, decoder)))
            {
                None => Err("its message is none of its schema".to_owned()),
                Some((message, decoder)) => {
                    one(decoder.decode(&[Some(&protobuf::wrapped(message))]))
                }
            },
        }))
    }
}

fn rendering_for(s: &RegisteredSchema) -> Result<Rendering> {
    let field = [Field::new("value", Type::Json)];
    Ok(match s.kind {
        SchemaKind::Json => Rendering::Verbatim,
        SchemaKind::Avro if matches!(s.schema.trim(), "\"bytes\"" | "{\"type\":\"bytes\"}") => {
            Rendering::Bytes
        }
        SchemaKind::Avro => {
            // A record around it adds no byte, and makes one column of it.
            let schema = format!(
                "{{\"type\":\"record\",\"name\":\"_\",\
                 \"fields\":[{{\"name\":\"value\",\"type\":{}}}]}}",
                s.schema
            );
            let format = Format::Avro { schema, framed: false, schema_id: None };
            // As a column of JSON a string would have to hold JSON.
            let text = [Field::new("value", Type::String)];
            if format.fields("value").is_ok_and(|own| own.is_some_and(|own| own == text)) {
                Rendering::Text(format.decoder(&text)?)
            } else {
                Rendering::Column(format.decoder(&field)?)
            }
        }
        SchemaKind::Protobuf => {
            let one = |set: protobuf::DescriptorSet| {
                let decoder: Box<dyn Decoder> =
                    Box::new(protobuf::ProtobufDecoder::new(set.clone().into_wrapper(), &field)?);
                Ok((set, decoder))
            };
            Rendering::Messages(
                protobuf::DescriptorSet::all_messages(&descriptors(s)?)?
                    .into_iter()
                    .map(one)
                    .collect::<Result<_>>()?,
            )
        }
    })
}
