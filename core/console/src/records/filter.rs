//! Evaluates a SQL condition on a batch of records.
//!
//! `_key`, `_value` and `_headers` are the decoded parts of a record. Any other column, apart from
//! record metadata such as `_offset`, is a field of the JSON value.

use super::decode::{Format, Payload};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_client::RecordSet;
use wellhead_streams::arrow::arrow_array::{Array, BooleanArray, StringArray};
use wellhead_streams::chunk::Origin;
use wellhead_streams::expr::{Bound, PSEUDO};
use wellhead_streams::format::Decoder;
use wellhead_streams::{Chunk, Expr, Field, Schema, Type};

const PARTS: [(&str, Type); 3] =
    [("_key", Type::String), ("_value", Type::String), ("_headers", Type::Json)];

pub struct Filter {
    condition: Bound,
    /// The JSON fields that the condition uses, then the parts that it uses.
    schema: Arc<Schema>,
    fields: Option<Box<dyn Decoder>>,
    /// The fields that were null in every record so far, which suggests a typo.
    pub unseen: BTreeSet<String>,
}

impl Filter {
    pub fn parse(text: &str) -> Result<Filter> {
        let expr = Expr::parse(text)?;
        let mut names = expr.columns();
        let parts: Vec<_> = PARTS.into_iter().filter(|(name, _)| names.remove(name)).collect();
        names.retain(|name| PSEUDO.iter().all(|(pseudo, _)| pseudo != name));
        let mut columns: Vec<_> = names.iter().map(|name| Field::new(*name, Type::Json)).collect();
        let decoder = || wellhead_streams::Format::Json.decoder(&columns);
        let fields = (!columns.is_empty()).then(decoder).transpose()?;
        columns.extend(parts.into_iter().map(|(name, ty)| Field::new(name, ty)));
        let schema = Schema::new(columns, 0)?;
        let unseen = names.into_iter().map(str::to_owned).collect();
        Ok(Filter { condition: Bound::condition(&expr, &schema)?, schema, fields, unseen })
    }

    pub fn evaluate(
        &mut self,
        records: &RecordSet,
        keys: &[Option<Payload<'_>>],
        values: &[Option<Payload<'_>>],
    ) -> Result<BooleanArray> {
        let mut columns = Vec::new();
        if let Some(decoder) = &mut self.fields {
            let payloads: Vec<_> = texts(values).map(|text| text.map(str::as_bytes)).collect();
            let decoded = decoder.decode(&payloads);
            columns = decoded.stop.map_or(Ok(decoded.columns), Err)?;
        }
        for (field, column) in self.schema.fields().iter().zip(&columns) {
            if column.null_count() < column.len() {
                self.unseen.remove(&field.name);
            }
        }
        for part in &self.schema.fields()[columns.len()..] {
            columns.push(Arc::new(match part.name.as_str() {
                "_key" => texts(keys).collect(),
                "_value" => texts(values).collect(),
                _ => headers(records),
            }));
        }
        let mut chunk = Chunk::new(self.schema.clone(), columns, records.timestamps().to_vec());
        chunk.origin = Some(Arc::new(Origin {
            topic: records.topic.clone(),
            partition: records.partition,
            offsets: records.offsets().to_vec().into(),
        }));
        self.condition.filter(&chunk)
    }
}

fn texts<'a>(payloads: &'a [Option<Payload<'_>>]) -> impl Iterator<Item = Option<&'a str>> {
    payloads.iter().map(|payload| payload.as_ref().map(|payload| &*payload.text))
}

/// A JSON object for each record. The last of equal names wins.
fn headers(records: &RecordSet) -> StringArray {
    let text = |value: Option<&[u8]>| json!(value.map(|v| Payload::plain(v, Format::Auto).text));
    let objects = records.iter().map(|record| {
        record.headers().map(|(name, value)| (name, text(value))).collect::<Value>().to_string()
    });
    StringArray::from_iter_values(objects)
}
