//! Decodes framed records, fetching the schema of each new id from the registry.

use super::{Registered, descriptors};
use crate::format::avro::{AvroHeader, AvroOptions, WriterSchema};
use crate::format::rows::RowBuilder;
use crate::format::{Decoded, Decoder, avro, frame, json, protobuf};
use crate::registry::{Registry, SchemaKind};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::types::Field;

/// Bounds the negative cache of schema ids.
const REJECTED_IDS_MAX: usize = 10_000;

pub(in crate::format) struct RegistryDecoder {
    format: Registered,
    fields: Vec<Field>,
    members: Arc<json::Members>,
    /// None: no schema is known yet.
    inner: Option<Box<dyn Decoder>>,
    /// For each id seen so far, its schema or the reason that it is unusable.
    ids: HashMap<u32, Result<KnownSchema, String>>,
    last: Option<u32>,
}

/// A usable writer schema.
struct KnownSchema {
    /// For Protobuf: the descriptors against which message indexes are checked.
    set: Option<protobuf::DescriptorSet>,
}

/// The reason that a payload was not decoded.
enum Rejection {
    BadRecord(String),
    /// The registry failed. The record may be valid, so it must not be dropped.
    Fatal(Error),
}

impl RegistryDecoder {
    pub fn new(
        of: &Registered,
        fields: &[Field],
        members: Arc<json::Members>,
    ) -> Result<RegistryDecoder> {
        let mut r = RegistryDecoder {
            format: of.clone(),
            fields: fields.to_vec(),
            members,
            inner: None,
            ids: HashMap::new(),
            last: None,
        };
        if !of.schemas.is_empty() {
            r.inner = Some(r.build()?);
            r.index_schemas();
        }
        Ok(r)
    }
    fn build(&self) -> Result<Box<dyn Decoder>> {
        Ok(match self.format.kind() {
            SchemaKind::Avro => {
                let writers = self
                    .format
                    .schemas
                    .iter()
                    .map(|s| WriterSchema { id: Some(s.id), schema: s.schema.clone() })
                    .collect();
                let options = AvroOptions {
                    schema: self.format.union()?,
                    head: AvroHeader::Confluent,
                    schema_id: None,
                    writers,
                };
                Box::new(avro::AvroDecoder::new(&options, &self.fields)?)
            }
            SchemaKind::Protobuf => Box::new(protobuf::ProtobufDecoder::new(
                self.format.descriptor_set()?,
                &self.fields,
            )?),
            SchemaKind::Json => {
                Box::new(json::JsonDecoder::new(&self.fields).with_members(&self.members))
            }
        })
    }
    /// Adds all loaded schemas to `ids`.
    fn index_schemas(&mut self) {
        let protobuf = if self.format.kind() == SchemaKind::Protobuf {
            self.format.descriptor_set().ok()
        } else {
            None
        };
        for s in &self.format.schemas {
            let known = match &protobuf {
                None => Ok(KnownSchema { set: None }),
                Some(all) => {
                    let own =
                        descriptors(s).and_then(|d| protobuf::DescriptorSet::parse(&d, all.name()));
                    own.map(|set| KnownSchema { set: Some(set) })
                        .map_err(|e| format!("written with schema {}: {}", s.id, e.message()))
                }
            };
            self.ids.insert(s.id, known);
        }
    }
    /// Fetches the schema of a new id and rebuilds the decoder.
    fn fetch_schema(&mut self, id: u32) -> Result<()> {
        let registry = Registry::at(&self.format.registry)?;
        if self.format.schemas.is_empty()
            && let Some(all) = registry.subject_versions(&self.format.subject)?
        {
            self.format.set_schemas(&all);
        }

        let before = self.format.clone();
        let refused = if self.format.schemas.iter().any(|s| s.id == id) {
            None
        } else {
            match registry.by_id(&self.format.subject, id)? {
                None => Some(format!(
                    "written with schema {id}, which is not in the registry at {}",
                    registry.redacted_url()
                )),
                Some(s) if self.format.kind.is_some_and(|kind| kind != s.kind) => Some(format!(
                    "written with schema {id}, which is {} instead of {}",
                    s.kind,
                    self.format.kind()
                )),
                Some(s) => {
                    self.format.kind = Some(s.kind);
                    // A lower id belongs to an old, deleted version.
                    let newest = self.format.schemas.last().is_none_or(|last| last.id < id);
                    let at = if newest { self.format.schemas.len() } else { 0 };
                    self.format.schemas.insert(at, (*s).clone());
                    None
                }
            }
        };

        let refused = refused.or_else(|| match self.build() {
            Ok(inner) => {
                self.inner = Some(inner);
                None
            }
            Err(e) => {
                self.format = before;
                Some(format!("written with schema {id}: {}", e.message()))
            }
        });

        match refused {
            None => self.index_schemas(),
            Some(why) => {
                if self.ids.len() > REJECTED_IDS_MAX {
                    self.ids.retain(|_, known| known.is_ok());
                }
                self.ids.insert(id, Err(why));
            }
        }
        Ok(())
    }
    /// Returns the part of the payload that the inner decoder expects.
    fn open<'a>(&mut self, payload: &'a [u8]) -> Result<&'a [u8], Rejection> {
        let (id, rest) = frame::open(payload).map_err(Rejection::BadRecord)?;
        if self.last == Some(id) {
            return Ok(if self.format.kind() == SchemaKind::Json { rest } else { payload });
        }
        // JSON is self-describing, so a new id needs no lookup.
        let known = self.format.kind() == SchemaKind::Json && self.inner.is_some();
        if !known && !self.ids.contains_key(&id) {
            self.fetch_schema(id).map_err(Rejection::Fatal)?;
        }
        match self.ids.get(&id) {
            Some(Err(why)) => return Err(Rejection::BadRecord(why.clone())),
            Some(Ok(KnownSchema { set: Some(set) })) => {
                return set.skip_indexes(rest).map_err(Rejection::BadRecord);
            }
            _ => {}
        }
        self.last = Some(id);
        Ok(if self.format.kind() == SchemaKind::Json { rest } else { payload })
    }
}

impl Decoder for RegistryDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut bad = Vec::new();
        let mut records = Vec::with_capacity(payloads.len());
        for (row, payload) in payloads.iter().enumerate() {
            records.push(match payload.map(|p| self.open(p)) {
                None => None,
                Some(Ok(record)) => Some(record),
                Some(Err(Rejection::BadRecord(why))) => {
                    bad.push((row, why));
                    None
                }
                Some(Err(Rejection::Fatal(e))) => {
                    return Decoded { stop: Some(e), ..Decoded::default() };
                }
            });
        }
        let mut all = match &mut self.inner {
            Some(inner) => inner.decode(&records),
            None => {
                let mut rows = RowBuilder::new(&self.fields, payloads.len());
                payloads.iter().for_each(|_| rows.end(Ok(())));
                rows.finish()
            }
        };
        all.bad.extend(bad);
        all.bad.sort_by_key(|(row, _)| *row);
        all
    }
}
