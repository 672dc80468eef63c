//! Decoding by an inferred or stored schema. A well-formed record that does not fit proves the
//! schema wrong, so it fails the query unless the caller can keep it as a dead letter. In a
//! source that is marked as having outliers, those are reported and their rows are kept.

use super::json::{self, JsonDecoder, Members};
use super::{Decoded, Decoder, Format, InputCheck, SourceSchema, excerpt, strip_bom};
use crate::topic_schema::{EXACT_INT_MAX, is_outlier};
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use wellhead_base::{Code, Error};
use wellhead_expr::{Field, Type};

const UNKNOWN_FIELDS_REPORTED_MAX: usize = 10;

impl Format {
    /// Marks a source's value format as inferred or stored. Formats with a schema of their own
    /// stay as they are.
    #[doc(hidden)]
    pub fn inferred(self) -> Format {
        match self {
            Format::Json | Format::Text | Format::Raw => {
                Format::Inferred { of: Box::new(self), has_outliers: false }
            }
            other => other,
        }
    }

    #[doc(hidden)]
    pub fn is_inferred(&self) -> bool {
        matches!(self, Format::Inferred { .. })
    }

    /// Marks inferred JSON as having outliers.
    #[doc(hidden)]
    pub fn with_outliers(self) -> Format {
        if self != Format::Json.inferred() {
            return self;
        }
        Format::Inferred { of: Box::new(Format::Json), has_outliers: true }
    }

    /// For a strict source, which must fail at an outlier.
    #[doc(hidden)]
    pub fn without_outliers(self) -> Format {
        if self.has_outliers() { Format::Json.inferred() } else { self }
    }

    pub(super) fn has_outliers(&self) -> bool {
        matches!(self, Format::Inferred { has_outliers: true, .. })
    }

    /// The format without those marks.
    #[doc(hidden)]
    pub fn declared(&self) -> &Format {
        if let Format::Inferred { of, .. } = self { of } else { self }
    }
}

/// A JSON decoder that accepts the outliers of these columns. The caller reports them.
pub fn outlier_decoder(fields: &[Field], columns: Vec<String>) -> Box<dyn Decoder> {
    let filter = move |field: &Field, value: &[u8]| {
        is_outlier(value, &(&field.ty).into()) && columns.contains(&field.name)
    };
    Box::new(JsonDecoder::new(fields).accepting_outliers(Box::new(filter)))
}

/// A decoder that warns of outliers, and of fields that a stream's schema lacks.
pub(super) fn json_decoder(
    source: &SourceSchema,
    fields: &[Field],
    members: Arc<Members>,
    check: &InputCheck,
) -> JsonDecoder {
    let mut decoder = JsonDecoder::new(fields).with_members(&members).allowing_non_finite();
    if source.format.has_outliers() {
        let (topic, check) = (source.topic.clone(), check.clone());
        decoder = decoder.accepting_outliers(Box::new(move |field, value| {
            if !is_outlier(value, &(&field.ty).into()) {
                return false;
            }
            check.report_outlier(&topic, field, &|| describe_outlier(field, value));
            true
        }));
    }
    if !source.is_stream {
        return decoder;
    }

    let names = source.key.iter().chain(&source.fields).map(|f| f.name.as_str());
    let names = names.flat_map(|name| name.split('.').take(1).chain([name]));
    let mut known: HashSet<String> = names.map(str::to_owned).collect();
    let known_max = known.len() + UNKNOWN_FIELDS_REPORTED_MAX;
    let (topic, check) = (source.topic.clone(), check.clone());
    decoder.on_new_shape(Box::new(move |object| {
        visit_members(object, &mut |name, _| {
            if known.len() < known_max
                && !known.contains(name)
                && members.similar(name, &mut String::new()).is_none()
            {
                known.insert(name.to_owned());
                check.report_unknown_field(&topic, name);
            }
        });
    }))
}

fn describe_outlier(field: &Field, value: &[u8]) -> String {
    format!(
        "has values of another type, such as {}, which are read as {}; declare the column as json \
         to read them unchanged",
        excerpt(value),
        if field.ty == Type::String { "text" } else { "null" }
    )
}

/// Finds the records that do not fit.
pub(super) struct MisfitGuard {
    topic: String,
    format: Format,
    fields: Vec<Field>,
    /// The first misfit of a batch becomes `Decoded::stop`.
    pub stops: bool,
    /// The rows of the last batch, in order.
    pub misfits: Vec<usize>,
}

impl MisfitGuard {
    /// For the keys or values in `format`. None if the source's schema is declared.
    pub fn new(source: &SourceSchema, format: &Format, fields: &[Field]) -> Option<MisfitGuard> {
        source.format.is_inferred().then(|| MisfitGuard {
            topic: source.topic.clone(),
            format: format.declared().clone(),
            fields: fields.to_vec(),
            stops: true,
            misfits: Vec::new(),
        })
    }

    /// After a stop, `bad` has only the misfit's row, for callers that know the offsets.
    pub fn check(&mut self, payloads: &[Option<&[u8]>], decoded: &mut Decoded) {
        let mut bad = self.rounded_ints(payloads, decoded);
        bad.extend(std::mem::take(&mut decoded.bad));
        self.misfits.clear();
        for (row, mut why) in bad {
            if !self.is_malformed(payloads[row]) {
                let text = self.describe(payloads[row].unwrap_or_default(), &why);
                if self.stops {
                    let stop = Some(Error::new(Code::BAD_MSG, text));
                    *decoded = Decoded { columns: Vec::new(), bad: vec![(row, why)], stop };
                    return;
                }
                self.misfits.push(row);
                why = text;
            }
            decoded.bad.push((row, why));
        }
    }

    /// Whether it is JSON that no schema could read, not even one without columns.
    fn is_malformed(&self, payload: Option<&[u8]>) -> bool {
        let fails = |mut decoder: Box<dyn Decoder>| !decoder.decode(&[payload]).bad.is_empty();
        self.format.is_json() && self.format.decoder(&[]).is_ok_and(fails)
    }

    fn describe(&self, record: &[u8], why: &str) -> String {
        let excerpt = excerpt(record);
        format!(
            "the record {excerpt} does not fit the inferred schema of topic {}: {}. Declare the \
             schema",
            self.topic,
            why.replace("was declared", "was expected")
        )
    }

    /// Finds the 64-bit integers that were read as floats, by row.
    fn rounded_ints(
        &self,
        payloads: &[Option<&[u8]>],
        decoded: &Decoded,
    ) -> BTreeMap<usize, String> {
        let mut found = BTreeMap::new();
        if self.format != Format::Json {
            return found;
        }

        for (field, column) in self.fields.iter().zip(&decoded.columns) {
            let Some(floats) = column.as_primitive_opt::<Float64Type>() else { continue };
            let is_wide = |x: &f64| x.abs() >= EXACT_INT_MAX as f64;
            for (row, _) in floats.values().iter().enumerate().filter(|(_, x)| is_wide(x)) {
                let mut int = None;
                visit_members(payloads[row].unwrap_or_default(), &mut |name, value| {
                    if name == field.name {
                        int = str::from_utf8(value).ok().and_then(|v| v.parse::<i64>().ok());
                    }
                });
                if let Some(n) = int.filter(|n| i128::from(*n) != *n as f64 as i128) {
                    found.insert(row, format!("field {:?}: a float would round {n}", field.name));
                }
            }
        }
        found
    }
}

/// Visits the members of a well-formed object, up to a name that is not valid Unicode.
fn visit_members(object: &[u8], visit: &mut dyn FnMut(&str, &[u8])) {
    let _ = json::children(strip_bom(object).trim_ascii_start(), |name, value| {
        visit(name, value);
        Ok(())
    });
}
