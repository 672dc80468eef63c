//! Renders framed records of any registered schema as JSON, for display.

use super::{Registered, descriptors};
use crate::format::{Decoded, Decoder, Format, frame, protobuf, to_base64};
use crate::registry::{RegisteredSchema, Registry, SchemaKind};
use arrow_array::{Array, cast::AsArray};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::logical::SqlType;
use wellhead_expr::types::{Field, Type};

/// Converts records in Confluent's wire format to JSON, with a cached decoder per schema id.
pub struct JsonRenderer {
    registry: Arc<Registry>,
    ids: HashMap<u32, Rendering>,
}

enum Rendering {
    /// Decoded as one json column.
    Column(Box<dyn Decoder>),
    /// Decoded as a string column, then quoted.
    Text(Box<dyn Decoder>),
    /// One decoder per Protobuf message type.
    Messages(Vec<(protobuf::DescriptorSet, Box<dyn Decoder>)>),
    Verbatim,
    /// A plain `bytes` schema, shown as base64.
    Bytes,
    Unreadable(String),
}

impl JsonRenderer {
    pub fn new(registry: &str) -> Result<JsonRenderer> {
        Ok(JsonRenderer { registry: Registry::at(registry)?, ids: HashMap::new() })
    }
    /// The columns of a schema, with dots in the names of nested fields. Empty if it has none.
    #[doc(hidden)]
    pub fn columns(&self, subject: &str, id: u32) -> Result<Vec<(String, SqlType)>> {
        let mut registered = Registered::value("", "");
        registered.set_schemas(self.registry.by_id(subject, id)?.as_slice());
        let fields = registered.fields("value").ok().flatten().unwrap_or_default();
        let types = Format::Registered(registered).sql_types(&fields);
        Ok(fields.into_iter().map(|field| field.name).zip(types).collect())
    }
    /// Returns `None` if the payload is not in Confluent's wire format. The inner error is an
    /// unreadable record, and the outer one a registry failure.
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
                    self.registry.redacted_url()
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
                None => Err("its message type is not in its schema".to_owned()),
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
            // A wrapper record has the same encoding and yields a single column.
            let schema = format!(
                "{{\"type\":\"record\",\"name\":\"_\",\
                 \"fields\":[{{\"name\":\"value\",\"type\":{}}}]}}",
                s.schema
            );
            let format = Format::Avro { schema, framed: false, schema_id: None };
            // A json column would require the string to contain JSON.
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
