//! Reads Connect's JSON, converting each value by the schema in its record.
//!
//! The schema is most of a record and rarely changes. It is parsed once, and then recognised by
//! comparing bytes.

use crate::format::Column;
use crate::format::logical::{LogicalType, RawValue};
use crate::format::rows::RowBuilder;
use crate::format::{Decoded, Decoder, from_base64, json, not_utf8, strip_bom, text};
use arrow_array::Array;
use arrow_array::cast::AsArray;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use wellhead_expr::types::{Field, Type};

const CACHED_SCHEMAS_MAX: usize = 16;

/// Which records are valid.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::format) enum Accept {
    WithSchema,
    /// Also a bare payload (`schemas.enable=false`).
    Any,
    /// Also a scalar for a single column, as the ExtractField transformation leaves of a key.
    Key,
}

pub(in crate::format) struct ConnectDecoder {
    fields: Vec<Field>,
    accept: Accept,
    /// Extracts each field's JSON text from a payload.
    members: json::JsonDecoder,
    /// Newest first.
    schemas: VecDeque<Arc<Schema>>,
}

struct Schema {
    text: Vec<u8>,
    root: Node,
    /// The node of each field.
    columns: Vec<Option<Node>>,
}

/// The logical types in a schema.
#[derive(Clone)]
struct Node {
    logical: Option<LogicalType>,
    /// A struct's fields, or `items`, `keys` and `values`.
    children: HashMap<String, Node>,
}

struct Record<'a> {
    schema: Option<Arc<Schema>>,
    payload: &'a [u8],
}

impl ConnectDecoder {
    pub fn new(fields: &[Field], accept: Accept) -> ConnectDecoder {
        let texts: Vec<Field> = fields.iter().map(|f| Field::new(&f.name, Type::Json)).collect();
        ConnectDecoder {
            fields: fields.to_vec(),
            accept,
            members: json::JsonDecoder::new(&texts),
            schemas: VecDeque::new(),
        }
    }

    /// Splits a record that has the converter's own layout and a cached schema.
    fn split_known<'a>(&self, bytes: &'a [u8]) -> Option<Record<'a>> {
        let rest = bytes.strip_prefix(b"{\"schema\":")?;
        let schema = self.schemas.iter().find(|s| rest.starts_with(&s.text))?;
        let payload =
            rest[schema.text.len()..].strip_prefix(b",\"payload\":")?.strip_suffix(b"}")?;
        json::check(payload).ok()?;
        Some(Record { schema: Some(schema.clone()), payload: payload.trim_ascii() })
    }

    fn split<'a>(&mut self, bytes: &'a [u8]) -> Result<Record<'a>, String> {
        if let Some(record) = self.split_known(bytes) {
            return Ok(record);
        }
        let object = strip_bom(bytes).trim_ascii();
        let (mut schema, mut payload) = (None, None);
        if object.starts_with(b"{") {
            json::check(object).map_err(|e| format!("not a JSON object: {e}"))?;
            json::children(object, |name, value| {
                match name {
                    "schema" => schema = Some(value),
                    "payload" => payload = Some(value),
                    _ => {}
                }
                Ok(())
            })?;
        }
        match schema.zip(payload) {
            Some((schema, payload)) => Ok(Record { schema: Some(self.schema(schema)?), payload }),
            None if self.accept == Accept::WithSchema => Err(NO_SCHEMA.to_owned()),
            None => Ok(Record { schema: None, payload: bytes }),
        }
    }

    fn schema(&mut self, text: &[u8]) -> Result<Arc<Schema>, String> {
        if let Some(known) = self.schemas.iter().find(|s| s.text == text) {
            return Ok(known.clone());
        }
        let root = Node::new(&serde_json::from_slice(text).map_err(|e| format!("schema: {e}"))?);
        let columns = self.fields.iter().map(|f| root.find(&f.name).cloned()).collect();
        self.schemas.truncate(CACHED_SCHEMAS_MAX - 1);
        self.schemas.push_front(Arc::new(Schema { text: text.to_vec(), root, columns }));
        Ok(self.schemas[0].clone())
    }

    fn row(
        &self,
        record: &Record<'_>,
        members: &Decoded,
        row: usize,
        columns: &mut [Column],
    ) -> Result<(), String> {
        let Record { schema, payload } = record;
        if let Ok(bad) = members.bad.binary_search_by_key(&row, |(row, _)| *row) {
            let (Accept::Key, [column]) = (self.accept, columns) else {
                return Err(members.bad[bad].1.clone());
            };
            if schema.is_some() || payload.starts_with(b"\"") && json::check(payload).is_ok() {
                return append(schema.as_ref().map(|s| &s.root), payload.trim_ascii(), column);
            }
            return text::read(std::str::from_utf8(payload).map_err(|e| not_utf8(&e))?, column);
        }
        for (i, (texts, column)) in members.columns.iter().zip(columns).enumerate() {
            let texts = texts.as_string::<i32>();
            if texts.is_null(row) {
                continue;
            }
            let node = schema.as_ref().and_then(|s| s.columns[i].as_ref());
            append(node, texts.value(row).as_bytes(), column).map_err(|e| {
                let needs_scale = schema.is_none() && matches!(column.ty(), Type::Decimal { .. });
                let hint = if needs_scale { NO_SCALE } else { "" };
                format!("field \"{}\": {e}{hint}", self.fields[i].name)
            })?;
        }
        Ok(())
    }
}

const NO_SCHEMA: &str = "it has no \"schema\" and \"payload\", which Kafka Connect's JsonConverter \
                         writes with schemas.enable=true";
const NO_SCALE: &str = " (a decimal needs schemas.enable=true or decimal.handling.mode=string)";

impl Decoder for ConnectDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let records: Vec<_> = payloads.iter().map(|p| p.map(|p| self.split(p))).collect();
        let objects: Vec<_> =
            records.iter().map(|r| Some(r.as_ref()?.as_ref().ok()?.payload)).collect();
        let members = self.members.decode(&objects);
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for (row, record) in records.into_iter().enumerate() {
            let outcome =
                record.map_or(Ok(()), |r| self.row(&r?, &members, row, &mut rows.columns));
            rows.end(outcome);
        }
        rows.finish()
    }
}

impl Node {
    fn new(schema: &Value) -> Node {
        let fields = schema["fields"].as_array().into_iter().flatten();
        let fields = fields.filter_map(|f| Some((f["field"].as_str()?, f)));
        let parts =
            ["items", "keys", "values"].into_iter().filter_map(|p| Some((p, schema.get(p)?)));
        Node {
            logical: schema["name"]
                .as_str()
                .and_then(|name| LogicalType::from_connect(name, &schema["parameters"])),
            children: fields
                .chain(parts)
                .map(|(name, s)| (name.to_owned(), Node::new(s)))
                .collect(),
        }
    }

    /// The node of a dotted column name.
    fn find(&self, path: &str) -> Option<&Node> {
        self.children.get(path).or_else(|| {
            path.match_indices('.')
                .find_map(|(dot, _)| self.children.get(&path[..dot])?.find(&path[dot + 1..]))
        })
    }
}

fn append(node: Option<&Node>, value: &[u8], column: &mut Column) -> Result<(), String> {
    if let Some(logical) = node.and_then(|n| n.logical)
        && value != b"null"
        && logical.converts_to(column.ty())
    {
        return append_logical(logical, value, column);
    }

    let child = |name: &str| node?.children.get(name);
    match (column.ty(), value[0]) {
        (Type::Struct(_), b'{') => {
            json::children(value, |name, value| {
                column
                    .struct_field(name.as_bytes())
                    .map_or(Ok(()), |m| append(child(name), value, m))
            })?;
            column.end_struct();
            return Ok(());
        }
        (Type::List(_), b'[') => {
            json::children(value, |_, item| append(child("items"), item, column.elements()))?;
        }
        (Type::Map(..), b'{') => json::children(value, |name, value| {
            column.entry(|keys, values| {
                text::read(name, keys)?;
                append(child("values"), value, values)
            })
        })?,
        // A map with other keys than strings is an array of pairs.
        (Type::Map(..), b'[') => json::children(value, |_, entry| {
            let mut pair = Vec::new();
            if entry[0] == b'[' {
                json::children(entry, |_, part| {
                    pair.push(part);
                    Ok(())
                })?;
            }
            let [key, value] = pair[..] else {
                return Err("a map entry is not a pair of key and value".to_owned());
            };
            column.entry(|keys, values| {
                append(child("keys"), key, keys)?;
                append(child("values"), value, values)
            })
        })?,
        // "NaN", "Infinity", and decimal.handling.mode=string.
        (Type::Float, b'"') => return text::read(&parse::<String>(value)?, column),
        _ => return json::append(value, column),
    }
    Ok(column.list()?)
}

fn append_logical(logical: LogicalType, value: &[u8], column: &mut Column) -> Result<(), String> {
    #[derive(Deserialize)]
    struct VariableScaleDecimal {
        scale: i64,
        value: String,
    }
    match (logical, value[0]) {
        (LogicalType::VariableDecimal, _) => {
            let VariableScaleDecimal { scale, value } = parse(value)?;
            LogicalType::Decimal { scale }.append(RawValue::Bytes(&from_base64(&value)?), column)
        }
        (LogicalType::Decimal { .. } | LogicalType::Bits, b'"') => {
            logical.append(RawValue::Bytes(&from_base64(&parse::<String>(value)?)?), column)
        }
        (LogicalType::Decimal { .. }, _) => {
            logical.append(RawValue::Text(&String::from_utf8_lossy(value)), column)
        }
        (_, b'"') => logical.append(RawValue::Text(&parse::<String>(value)?), column),
        _ => logical.append(RawValue::Int(parse(value)?), column),
    }
}

fn parse<T: serde::de::DeserializeOwned>(value: &[u8]) -> Result<T, String> {
    serde_json::from_slice(value).map_err(|e| format!("the value does not match its schema: {e}"))
}
