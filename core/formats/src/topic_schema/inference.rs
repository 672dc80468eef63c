//! Infers a topic's schema from its records, or widens a stored one by them.

use super::outliers::is_foreign;
use super::schema::find;
use super::widen::common_type;
use super::{Column, JsonField, JsonFields, SqlType, TopicSchema};
use crate::Format;
use wellhead_client::RecordSet;

/// An incremental inference. Its schema reads every observed record, except malformed ones in a
/// topic of mostly JSON objects.
#[derive(Clone, Debug, Default)]
pub struct Inference {
    stored: Option<TopicSchema>,
    records: u64,
    keys: Payloads,
    values: Payloads,
    objects: u64,
    fields: JsonFields,
}

/// What the non-null keys or values have in common.
#[derive(Clone, Debug, Default)]
struct Payloads {
    count: u64,
    is_binary: bool,
    /// The first schema id, while all payloads are in Confluent's wire format.
    schema_id: Option<u32>,
}

impl Inference {
    pub fn new() -> Inference {
        Inference::default()
    }

    /// Starts from a stored schema. Only plain JSON values can widen it.
    pub fn widening(stored: TopicSchema) -> Inference {
        let fields = JsonFields::widening(&stored.value);
        Inference { stored: Some(stored), fields, ..Inference::default() }
    }

    /// Returns whether the schema may have changed.
    pub fn observe(&mut self, records: &RecordSet) -> bool {
        let state = |s: &Inference| {
            (s.fields.revision, s.is_json(), s.keys.count > 0, s.keys.is_binary, s.values.is_binary)
        };
        let before = state(self);
        records.keys().zip(records.values()).for_each(|(k, v)| self.observe_record(k, v));
        state(self) != before
    }

    pub fn observe_record(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        self.records += 1;
        if self.stored.as_ref().is_some_and(|stored| stored.format != Format::Json) {
            return;
        }
        if let Some(key) = key {
            self.keys.observe(key);
        }
        if let Some(value) = value {
            self.values.observe(value);
            self.objects += u64::from(self.fields.observe(value, self.records));
        }
    }

    pub fn records(&self) -> u64 {
        self.records
    }

    /// The first schema id of the keys and of the values, if all of them have one.
    pub fn schema_ids(&self) -> (Option<u32>, Option<u32>) {
        (self.keys.schema_id, self.values.schema_id)
    }

    pub fn schema(&self) -> TopicSchema {
        if let Some(stored) = &self.stored {
            return self.widened(stored.clone());
        }
        let (format, value) = if self.is_json() {
            (Format::Json, self.fields.fields.iter().map(new_column).collect())
        } else {
            self.values.as_column("value")
        };
        let mut schema = TopicSchema::new(format, value);
        if self.keys.count > 0 {
            let mut name = "key".to_owned();
            while find(&schema.value, &name).is_some() {
                name.insert(0, '_');
            }
            (schema.key_format, schema.key) = self.keys.as_column(&name);
        }
        schema
    }

    /// The names of the columns with mixed values, each with the rest of a sentence about it.
    #[doc(hidden)]
    pub fn warnings(&self) -> Vec<(String, &'static str)> {
        let stored = self.stored.as_ref().map_or(&[][..], |stored| &stored.value);
        let is_disputed = |c: &Column| c.ty == SqlType::Json && c.usual_type == Some(SqlType::Null);
        let warnings = self.fields.fields.iter().enumerate().filter_map(|(at, field)| {
            let warning = field.warning(stored.get(at).is_some_and(is_disputed))?;
            Some((field.name.clone(), warning))
        });
        warnings.collect()
    }

    fn is_json(&self) -> bool {
        !self.fields.fields.is_empty() && 2 * self.objects >= self.values.count
    }

    fn widened(&self, mut schema: TopicSchema) -> TopicSchema {
        let (known, added) = self.fields.fields.split_at(schema.value.len());
        for (column, field) in schema.value.iter_mut().zip(known) {
            widen_column(column, field);
            let ty = column.usual_type.as_ref().unwrap_or(&column.ty);
            if !matches!(ty, SqlType::Timestamp | SqlType::Date | SqlType::Int) {
                column.zone = None;
                schema.time.take_if(|time| *time == column.name);
            }
        }
        // A table's superseded records may have the columns of an earlier query.
        if !schema.is_table {
            let is_new = |name: &str| {
                let reads_inside =
                    |c: &str| c.split_once('.').is_some_and(|(head, _)| head == name);
                find(&schema.key, name).is_none() && !known.iter().any(|f| reads_inside(&f.name))
            };
            let added = added.iter().filter(|f| is_new(&f.name));
            schema.value.extend(added.map(new_column));
        }
        schema
    }
}

fn new_column(field: &JsonField) -> Column {
    let (usual_type, has_microseconds) = (field.usual_type(), field.has_microseconds(false));
    Column { usual_type, has_microseconds, ..Column::new(&field.name, field.ty()) }
}

fn widen_column(column: &mut Column, field: &JsonField) {
    let sampled = field.ty();
    column.has_microseconds = field.has_microseconds(column.has_microseconds);
    match std::mem::replace(&mut column.usual_type, field.usual_type()) {
        None if column.ty == SqlType::Null && field.has_only_nulls() => column.ty = SqlType::String,
        None => column.ty = sampled,
        Some(SqlType::Null) if field.has_only_nulls() => {}
        Some(usual) => {
            column.ty = common_type(&column.ty, &sampled);
            // The writer has seen outliers, although the sample may have none.
            if usual != SqlType::Null && !is_foreign(&sampled, &usual) {
                column.usual_type = Some(sampled);
            }
        }
    }
}

impl Payloads {
    fn observe(&mut self, payload: &[u8]) {
        self.schema_id = match *payload {
            [0, a, b, c, d, ..] if self.count == 0 => Some(u32::from_be_bytes([a, b, c, d])),
            [0, _, _, _, _, ..] => self.schema_id,
            _ => None,
        };
        self.count += 1;
        self.is_binary = self.is_binary || payload.contains(&0) || str::from_utf8(payload).is_err();
    }

    fn as_column(&self, name: &str) -> (Format, Vec<Column>) {
        if self.is_binary {
            (Format::Raw, vec![Column::new(name, SqlType::Bytes)])
        } else {
            (Format::Text, vec![Column::new(name, SqlType::String)])
        }
    }
}
