//! Compares a source's declared key with its records. KEY means the record's key, and many expect
//! it to mean a field of the value.

use super::{CheckKind, InputCheck};
use crate::format::{Format, NULL_KEY, SourceSchema, strip_bom};
use serde_json::Value;
use wellhead_expr::types::{Field, Type};

/// How many values are parsed a second time.
const SAMPLE_RECORDS: usize = 20;

#[doc(hidden)]
pub struct KeyCheck {
    check: InputCheck,
    topic: String,
    key: Vec<Field>,
    /// The key is the text of its only column.
    is_text: bool,
    /// The values that remain to be sampled.
    remaining: usize,
    /// The topic that gets the records without their undeclared keys, and its check.
    keyless_output: Option<(String, InputCheck)>,
    has_seen_key: bool,
}

impl KeyCheck {
    pub fn new(source: impl Into<SourceSchema>, check: &InputCheck) -> KeyCheck {
        let SourceSchema { topic, key, key_format, format, .. } = source.into();
        let is_declared_json =
            *format.without_time_units() == Format::Json && !format.is_inferred();
        KeyCheck {
            check: check.clone(),
            topic,
            is_text: key.len() == 1 && key_format == Format::Text,
            remaining: if is_declared_json && !key.is_empty() { SAMPLE_RECORDS } else { 0 },
            key,
            keyless_output: None,
            has_seen_key: false,
        }
    }

    /// Reports a record with a key, because it reaches this topic without one.
    pub fn watch_undeclared_keys(&mut self, source: impl Into<SourceSchema>, output: &str) {
        let check = InputCheck::logged_for_output(source, output);
        self.keyless_output = Some((output.to_owned(), check));
    }

    /// Takes the key and the value of each record.
    pub fn observe<'a>(
        &mut self,
        records: &mut dyn Iterator<Item = (Option<&'a [u8]>, Option<&'a [u8]>)>,
    ) {
        for (key, value) in records.take(self.remaining) {
            self.remaining -= 1;
            let value = value.and_then(|bytes| serde_json::from_slice(strip_bom(bytes)).ok());
            value.inspect(|value| self.compare(key, value));
        }
    }

    /// Takes the keys of a source that declares none.
    pub fn observe_undeclared(&mut self, keys: &[Option<&[u8]>]) {
        if let Some((output, check)) = &self.keyless_output
            && !self.has_seen_key
            && keys.iter().any(Option::is_some)
        {
            self.has_seen_key = true;
            check.report_first(&self.topic, "", CheckKind::Key, &|| {
                format!(
                    "its records have keys, but no key column is declared. So they reach {output} \
                     without keys, and may be reordered; declare the key to keep it"
                )
            });
        }
    }

    /// Reports that a table lacks a record, because that has no key.
    pub fn report_keyless_row(&self) {
        let Some(column) = self.key.first() else { return };
        self.report(&column.name, &|| {
            "is the table's key, so the records without a key are left out; declare a stream to \
             read them"
                .to_owned()
        });
    }

    fn compare(&self, key: Option<&[u8]>, value: &Value) {
        let key = key.filter(|key| *key != NULL_KEY).map(String::from_utf8_lossy);
        for column in &self.key {
            let Some(field) = value.get(&column.name).filter(|field| !field.is_null()) else {
                continue;
            };
            let found = match &key {
                None => "has no key".to_owned(),
                Some(key) if self.is_text && differs(key, field, &column.ty) => {
                    format!("has the key \"{}\"", key.escape_debug().take(40).collect::<String>())
                }
                Some(_) => continue,
            };
            self.report(&column.name, &|| {
                let field: String = field.to_string().chars().take(40).collect();
                format!(
                    "is read from the record's key, not from the value's field. A record with \
                     {field} in that field {found}; declare a stream without KEY to read the field"
                )
            });
        }
    }

    fn report(&self, column: &str, text: &dyn Fn() -> String) {
        self.check.report_first(&self.topic, column, CheckKind::Key, text);
    }
}

/// Other types have several spellings of one value.
fn differs(key: &str, field: &Value, ty: &Type) -> bool {
    match (ty, field) {
        (Type::String, Value::String(text)) => key != text && key.trim_matches('"') != text,
        (Type::String | Type::Int, Value::Number(n)) if n.is_i64() => {
            key.trim().parse().ok() != n.as_i64()
        }
        _ => false,
    }
}
