//! Framed records to columns, each by the schema that its id names.

use super::{Registered, descriptors};
use crate::format::avro::{AvroHead, AvroOptions, WriterSchema};
use crate::format::column::Rows;
use crate::format::{Decoded, Decoder, avro, frame, json, protobuf};
use crate::registry::{Registry, SchemaKind};
use crate::types::Field;
use std::collections::HashMap;
use wellhead_base::{Error, Result};

/// Ids of which it is remembered that they cannot be read.
const REFUSED_MAX: usize = 10_000;

pub(in crate::format) struct Reader {
    of: Registered,
    fields: Vec<Field>,
    /// None: no schema is known yet.
    inner: Option<Box<dyn Decoder>>,
    /// What is known of an id: it is read, or why not.
    ids: HashMap<u32, Result<Known, String>>,
    last: Option<u32>,
}

/// A schema that records are read by.
struct Known {
    /// Of Protobuf: by which it is known which message a record is.
    set: Option<protobuf::Set>,
}

/// Why a payload gives no row.
enum Left {
    Out(String),
    /// It may not be left out: nobody knows yet whether it can be read.
    Stop(Error),
}

impl Reader {
    pub fn new(of: &Registered, fields: &[Field]) -> Result<Reader> {
        let mut r = Reader {
            of: of.clone(),
            fields: fields.to_vec(),
            inner: None,
            ids: HashMap::new(),
            last: None,
        };
        if !of.schemas.is_empty() {
            r.inner = Some(r.build()?);
            r.know();
        }
        Ok(r)
    }
    fn build(&self) -> Result<Box<dyn Decoder>> {
        Ok(match self.of.kind() {
            SchemaKind::Avro => {
                let writers = self
                    .of
                    .schemas
                    .iter()
                    .map(|s| WriterSchema { id: Some(s.id), schema: s.schema.clone() })
                    .collect();
                let options = AvroOptions {
                    schema: self.of.union()?,
                    head: AvroHead::Confluent,
                    schema_id: None,
                    writers,
                };
                Box::new(avro::Reader::new(&options, &self.fields)?)
            }
            SchemaKind::Protobuf => Box::new(protobuf::Reader::new(self.of.set()?, &self.fields)?),
            SchemaKind::Json => Box::new(json::Reader::new(&self.fields)),
        })
    }
    /// All schemas that there are can be read.
    fn know(&mut self) {
        let protobuf =
            if self.of.kind() == SchemaKind::Protobuf { self.of.set().ok() } else { None };
        for s in &self.of.schemas {
            let known = match &protobuf {
                None => Ok(Known { set: None }),
                Some(all) => {
                    let own = descriptors(s).and_then(|d| protobuf::Set::parse(&d, all.name()));
                    own.map(|set| Known { set: Some(set) })
                        .map_err(|e| format!("written under schema {}: {}", s.id, e.message()))
                }
            };
            self.ids.insert(s.id, known);
        }
    }
    /// Asks for the schema of an id that was not seen before.
    fn learn(&mut self, id: u32) -> Result<()> {
        let registry = Registry::at(&self.of.registry)?;
        if self.of.schemas.is_empty()
            && let Some(all) = registry.of_subject(&self.of.subject)?
        {
            self.of.take(&all);
        }
        let before = self.of.clone();
        let refused = if self.of.schemas.iter().any(|s| s.id == id) {
            None
        } else {
            match registry.by_id(&self.of.subject, id)? {
                None => Some(format!(
                    "written under schema {id}, which the registry at {} has not",
                    registry.shown()
                )),
                Some(s) if self.of.kind.is_some_and(|kind| kind != s.kind) => Some(format!(
                    "written under schema {id}, which is {} where {} is read",
                    s.kind,
                    self.of.kind()
                )),
                Some(s) => {
                    self.of.kind = Some(s.kind);
                    // An id below all others is an old one, which was deleted.
                    let newest = self.of.schemas.last().is_none_or(|last| last.id < id);
                    let at = if newest { self.of.schemas.len() } else { 0 };
                    self.of.schemas.insert(at, (*s).clone());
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
                self.of = before;
                Some(format!("written under schema {id}: {}", e.message()))
            }
        });
        match refused {
            None => self.know(),
            Some(why) => {
                if self.ids.len() > REFUSED_MAX {
                    self.ids.retain(|_, known| known.is_ok());
                }
                self.ids.insert(id, Err(why));
            }
        }
        Ok(())
    }
    /// What the inner decoder reads.
    fn open<'a>(&mut self, payload: &'a [u8]) -> Result<&'a [u8], Left> {
        let (id, rest) = frame::open(payload).map_err(Left::Out)?;
        if self.last == Some(id) {
            return Ok(if self.of.kind() == SchemaKind::Json { rest } else { payload });
        }
        // JSON says itself what it has.
        let known = self.of.kind() == SchemaKind::Json && self.inner.is_some();
        if !known && !self.ids.contains_key(&id) {
            self.learn(id).map_err(Left::Stop)?;
        }
        match self.ids.get(&id) {
            Some(Err(why)) => return Err(Left::Out(why.clone())),
            Some(Ok(Known { set: Some(set) })) => return set.pass(rest).map_err(Left::Out),
            _ => {}
        }
        self.last = Some(id);
        Ok(if self.of.kind() == SchemaKind::Json { rest } else { payload })
    }
}

impl Decoder for Reader {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut bad = Vec::new();
        let mut records = Vec::with_capacity(payloads.len());
        for (row, payload) in payloads.iter().enumerate() {
            records.push(match payload.map(|p| self.open(p)) {
                None => None,
                Some(Ok(record)) => Some(record),
                Some(Err(Left::Out(why))) => {
                    bad.push((row, why));
                    None
                }
                Some(Err(Left::Stop(e))) => return Decoded { stop: Some(e), ..Decoded::default() },
            });
        }
        let mut all = match &mut self.inner {
            Some(inner) => inner.decode(&records),
            None => {
                let mut rows = Rows::new(&self.fields, payloads.len());
                payloads.iter().for_each(|_| rows.end(Ok(())));
                rows.finish()
            }
        };
        all.bad.extend(bad);
        all.bad.sort_by_key(|(row, _)| *row);
        all
    }
}
