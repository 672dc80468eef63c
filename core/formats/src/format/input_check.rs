//! Warnings about records that are readable but do not match their declaration: a column that no
//! record has, a timestamp in the wrong unit, Debezium's placeholder for an unchanged value, a
//! table's key with more digits than its type, keys that are not where they are declared.
//!
//! A check ends at the first value that refutes it, and then costs nothing.

mod keys;
#[cfg(test)]
mod tests;

pub use keys::KeyCheck;

use super::SourceSchema;
use super::logical::UNAVAILABLE;
use super::{Decoded, Decoder, Format, debezium, integers, strip_bom};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};
use wellhead_expr::calendar;
use wellhead_expr::notice::{Notice, NoticeKind};
use wellhead_expr::types::{Field, Type, nearest};

/// How many records a decoder parses a second time to look for columns that are always null.
const SAMPLE_RECORDS: usize = 200;
/// How many logged warnings are kept.
const LOGGED_MAX: usize = 16;
const LISTED_MEMBERS_MAX: usize = 12;
/// The years 1989 to 2286 in each unit. Days (1983 to 2106) are suspected only of Debezium.
const UNITS: [(Range<i64>, &str, &str); 4] = [
    (600_000_000..10_000_000_000, "seconds", "s"),
    (600_000_000_000_000..10_000_000_000_000_000, "microseconds", "us"),
    (600_000_000_000_000_000..i64::MAX, "nanoseconds", "ns"),
    (5000..50_000, "days", "d"),
];

/// The findings of all decoders of a query, or of a program's source.
#[derive(Clone, Debug, Default)]
pub struct InputCheck(Arc<Mutex<Findings>>);

#[derive(Debug, Default)]
struct Findings {
    /// None: refuted or already logged.
    warnings: BTreeMap<FindingKey, Option<String>>,
    logs: bool,
    logged: Vec<(FindingKey, String)>,
    /// Cloned by each `InputCheck::defer`.
    deferrals: Arc<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CheckKind {
    Missing,
    Unit,
    Placeholder,
    /// A field that an inferred schema lacks. Nothing refutes it.
    Unknown,
    /// A table's key has digits beyond milliseconds. Nothing refutes it.
    Precision,
    /// A value of another kind than its inferred column, read as text. Nothing refutes it.
    Outlier,
    /// The records' keys are not the declared ones. Nothing refutes it.
    Key,
    /// An outlier that is read as null.
    LostOutlier,
}

/// The topic, column and kind of check.
type FindingKey = (String, String, CheckKind);
type SourceAndOutput = (SourceSchema, Option<String>);

enum Evidence {
    None,
    Refuted,
    /// Logged at the end, unless it is refuted first.
    Weak(String),
    Strong(String),
}

impl InputCheck {
    /// A check that logs each warning once for all tasks that read this source in this process.
    #[doc(hidden)]
    pub fn logged(source: impl Into<SourceSchema>) -> InputCheck {
        InputCheck::shared((source.into(), None))
    }

    /// Like `logged`, for what concerns only the tasks that pass the records on to this topic.
    #[doc(hidden)]
    pub fn logged_for_output(source: impl Into<SourceSchema>, output: &str) -> InputCheck {
        InputCheck::shared((source.into(), Some(output.to_owned())))
    }

    fn shared(source: SourceAndOutput) -> InputCheck {
        static LIVE: Mutex<Vec<(SourceAndOutput, Weak<Mutex<Findings>>)>> = Mutex::new(Vec::new());
        let mut live = LIVE.lock();
        live.retain(|(_, findings)| findings.strong_count() > 0);
        let shared = live.iter().find(|(s, _)| *s == source).and_then(|(_, f)| f.upgrade());
        InputCheck(shared.unwrap_or_else(|| {
            let findings = Arc::new(Mutex::new(Findings {
                warnings: BTreeMap::new(),
                logs: true,
                logged: Vec::new(),
                deferrals: Arc::default(),
            }));
            live.push((source, Arc::downgrade(&findings)));
            findings
        }))
    }

    /// Logs nothing until the result is dropped. A bounded scan waits for its end, because any of
    /// its records may refute a warning.
    #[doc(hidden)]
    pub fn defer(self) -> Box<dyn Send + Sync> {
        let deferral = self.0.lock().deferrals.clone();
        Box::new((deferral, self))
    }

    /// The warnings that no record has refuted so far.
    pub fn warnings(&self) -> Vec<String> {
        self.0.lock().warnings.values().flatten().cloned().collect()
    }

    /// Like `warnings`, with their kinds.
    #[doc(hidden)]
    pub fn notices(&self) -> Vec<Notice> {
        let notice = |((.., check), text): (&FindingKey, &Option<String>)| {
            let is_lost = *check == CheckKind::LostOutlier;
            let kind = if is_lost { NoticeKind::LostValues } else { NoticeKind::Other };
            Some(Notice { kind, text: text.clone()? })
        };
        self.0.lock().warnings.iter().filter_map(notice).collect()
    }

    /// Like `warnings`, with those that were logged.
    #[doc(hidden)]
    pub fn all_warnings(&self) -> Vec<String> {
        let logged = self.0.lock().logged.iter().map(|(_, text)| text.clone()).collect();
        [logged, self.warnings()].concat()
    }

    /// The column, kind and warning of each finding, for `SourceDecoder::replay_findings`.
    #[doc(hidden)]
    pub fn export(&self) -> Vec<(String, u8, Option<String>)> {
        let findings = self.0.lock();
        let all = findings.warnings.iter();
        all.map(|((_, column, kind), text)| (column.clone(), *kind as u8, text.clone())).collect()
    }

    pub(super) fn report_unknown_field(&self, topic: &str, name: &str) {
        let name = name.escape_debug().take(100).collect();
        let check = PendingCheck { kind: CheckKind::Unknown, name, indices: Vec::new() };
        let text =
            "is not in the inferred schema, so it is left out; declare the schema to read it";
        self.record(topic, &check, Evidence::Strong(text.to_owned()));
    }

    /// Reports the first outlier of a column.
    pub(super) fn report_outlier(&self, topic: &str, column: &Field, text: &dyn Fn() -> String) {
        let is_kept = column.ty == Type::String;
        let kind = if is_kept { CheckKind::Outlier } else { CheckKind::LostOutlier };
        self.report_first(topic, &column.name, kind, text);
    }

    fn report_first(&self, topic: &str, column: &str, kind: CheckKind, text: &dyn Fn() -> String) {
        let name = column.escape_debug().take(100).collect();
        let key = (topic.to_owned(), name, kind);
        if !self.0.lock().warnings.contains_key(&key) {
            let check = PendingCheck { kind: key.2, name: key.1, indices: Vec::new() };
            self.record(topic, &check, Evidence::Strong(text()));
        }
    }

    /// Returns whether the check is still pending.
    fn record(&self, topic: &str, watch: &PendingCheck, evidence: Evidence) -> bool {
        let strong = matches!(evidence, Evidence::Strong(_));
        let warning = match evidence {
            Evidence::None => return true,
            Evidence::Refuted => None,
            Evidence::Weak(text) | Evidence::Strong(text) if watch.name.is_empty() => {
                Some(format!("topic {topic}: {text}"))
            }
            Evidence::Weak(text) | Evidence::Strong(text) => {
                Some(format!("topic {topic}: column \"{}\" {text}", watch.name))
            }
        };
        let Findings { warnings, logs, logged, deferrals } = &mut *self.0.lock();
        let key = (topic.to_owned(), watch.name.clone(), watch.kind);
        // A column that an edit has added appears after the earlier records.
        let is_refutable = watch.kind == CheckKind::Missing;
        logged.retain(|(of, _)| !(is_refutable && warning.is_none() && *of == key));
        let known = warnings.entry(key.clone()).or_insert_with(|| warning.clone());
        if known.is_some() && (strong || warning.is_none()) {
            *known = warning;
        }
        if let Some(warning) =
            known.take_if(|_| strong && *logs && Arc::strong_count(deferrals) == 1)
        {
            let caveat = if is_refutable { " (later records may differ)" } else { "" };
            tracing::warn!("{warning}{caveat}");
            if logged.len() < LOGGED_MAX {
                logged.push((key.clone(), warning + caveat));
            }
        }
        known.is_some() || is_refutable && logged.iter().any(|(of, _)| *of == key)
    }
}

impl Drop for Findings {
    fn drop(&mut self) {
        for warning in self.warnings.values().flatten().filter(|_| self.logs) {
            tracing::warn!("{warning}");
        }
    }
}

/// One decoder's pending checks.
pub(super) struct Probe {
    check: InputCheck,
    topic: String,
    format: Format,
    declared: Vec<String>,
    open: Vec<PendingCheck>,
    sampled: usize,
    /// Reads the timestamps of a table's key as text, for this many more records.
    key_texts: Option<(Box<dyn Decoder>, usize)>,
    /// The source has Debezium's format.
    is_captured: bool,
    pub is_paused: bool,
}

struct PendingCheck {
    kind: CheckKind,
    /// A column, or the dotted name of a struct field.
    name: String,
    /// The index of the column, then those of the fields.
    indices: Vec<usize>,
}

impl Probe {
    pub fn new(
        check: &InputCheck,
        source: &SourceSchema,
        format: &Format,
        fields: &[Field],
    ) -> Probe {
        let format = format.without_time_units().clone();
        let mut open = Vec::new();
        for (name, indices, ty) in flatten(fields) {
            let is_time =
                *ty == Type::Timestamp || *ty == Type::Int && source.time.as_ref() == Some(&name);
            let is_text = matches!(ty, Type::String | Type::Json);
            for (kind, applies) in [
                // Formats with a schema refuse an unknown column.
                (CheckKind::Missing, format.is_json() && !source.format.is_inferred()),
                (CheckKind::Unit, is_time && !source.format.is_inferred()),
                (CheckKind::Placeholder, is_text && matches!(format, Format::Debezium(_))),
            ] {
                open.extend(applies.then(|| PendingCheck {
                    kind,
                    name: name.clone(),
                    indices: indices.clone(),
                }));
            }
        }
        let declared = flatten(&source.fields).into_iter().chain(flatten(&source.key));
        let declared =
            declared.filter_map(|(name, ..)| Some(name.rsplit('.').next()?.to_owned())).collect();
        Probe {
            check: check.clone(),
            topic: source.topic.clone(),
            format,
            declared,
            open,
            sampled: 0,
            key_texts: None,
            is_captured: source.format.is_debezium(),
            is_paused: false,
        }
    }

    /// Checks the timestamps of a table's key. `open` makes a decoder for other column types.
    pub fn check_key_precision(
        &mut self,
        fields: &[Field],
        open: impl FnOnce(&[Field]) -> Option<Box<dyn Decoder>>,
    ) {
        let (mut texts, mut checks) = (fields.to_vec(), Vec::new());
        for (at, field) in texts.iter_mut().enumerate().filter(|(_, f)| f.ty == Type::Timestamp) {
            field.ty = Type::String;
            let name = field.name.clone();
            checks.push(PendingCheck { kind: CheckKind::Precision, name, indices: vec![at] });
        }
        if let Some(decoder) = (!checks.is_empty()).then(|| open(&texts)).flatten() {
            // A database's snapshot may begin with any number of rows that have whole seconds.
            let records = if self.is_captured { usize::MAX } else { SAMPLE_RECORDS };
            self.key_texts = Some((decoder, records));
            self.open.append(&mut checks);
        }
    }

    pub fn observe(&mut self, payloads: &[Option<&[u8]>], decoded: &Decoded) {
        let mut sample = None;
        let texts = self.key_texts.as_mut().filter(|(_, left)| *left > 0).map(|(decoder, left)| {
            let records = &payloads[..payloads.len().min(*left)];
            *left -= records.len();
            decoder.decode(records).columns
        });
        let mut open = std::mem::take(&mut self.open);
        open.retain(|watch| {
            let column = &decoded.columns[watch.indices[0]];
            let values = watch.indices[1..].iter().fold(column, |c, i| c.as_struct().column(*i));
            let evidence = match watch.kind {
                CheckKind::Missing if values.null_count() < values.len() => Evidence::Refuted,
                CheckKind::Missing => {
                    let sample = sample.get_or_insert_with(|| self.sample(payloads));
                    self.missing(watch, sample)
                }
                CheckKind::Unit => self.unit(watch, values),
                CheckKind::Placeholder => placeholder(values),
                CheckKind::Unknown
                | CheckKind::Outlier
                | CheckKind::LostOutlier
                | CheckKind::Key => Evidence::None,
                CheckKind::Precision => match &texts {
                    Some(texts) => texts.get(watch.indices[0]).map_or(Evidence::None, precision),
                    None => return false,
                },
            };
            self.check.record(&self.topic, watch, evidence)
        });
        if !open.iter().any(|watch| watch.kind == CheckKind::Precision) {
            self.key_texts = None;
        }
        self.open = open;
    }

    pub fn replay(&self, findings: &[(String, u8, Option<String>)]) {
        let warnings = &mut self.check.0.lock().warnings;
        for (name, kind, warning) in findings {
            let open = self.open.iter().filter(|w| w.name == *name).map(|w| w.kind);
            let mut kinds = open.chain([
                CheckKind::Unknown,
                CheckKind::Outlier,
                CheckKind::LostOutlier,
                CheckKind::Key,
            ]);
            if let Some(kind) = kinds.find(|k| *k as u8 == *kind) {
                let key = (self.topic.clone(), name.clone(), kind);
                let known = warnings.entry(key).or_insert_with(|| warning.clone());
                if warning.is_none() {
                    *known = None;
                }
            }
        }
    }

    fn sample(&mut self, payloads: &[Option<&[u8]>]) -> Vec<Value> {
        let unwraps = matches!(self.format, Format::ConnectJson | Format::Debezium(_));
        let parse = |bytes: &&[u8]| {
            let json = super::frame::open(bytes).map_or(*bytes, |(_, json)| json);
            let mut record: Value = serde_json::from_slice(strip_bom(json)).ok()?;
            Some(if unwraps && has_schema(&record) { record["payload"].take() } else { record })
        };
        let records = payloads.iter().flatten().take(SAMPLE_RECORDS - self.sampled);
        self.sampled += records.clone().count();
        records.filter_map(parse).filter(Value::is_object).collect()
    }

    fn missing(&self, watch: &PendingCheck, sample: &[Value]) -> Evidence {
        let path = match self.format {
            Format::Debezium(_) => debezium::path("after", &watch.name),
            _ => watch.name.clone(),
        };
        let mut evidence = Evidence::None;
        for record in sample {
            let Some((parent, rest)) = first_missing(record, &path) else {
                return Evidence::Refuted;
            };
            // A missing struct is reported without its fields.
            let inherited = watch.indices.len() > 1 && rest.contains('.');
            let is_empty = parent.is_null() || parent.as_object().is_some_and(|o| o.is_empty());
            if is_empty || inherited || matches!(evidence, Evidence::Strong(_)) {
                continue;
            }
            let names: Vec<&str> =
                parent.as_object().into_iter().flat_map(|o| o.keys()).map(String::as_str).collect();
            let undeclared: Vec<&str> =
                names.iter().copied().filter(|n| self.declared.iter().all(|d| d != n)).collect();
            let cause = cause(parent, rest, &undeclared);
            let strong = cause.is_some()
                || undeclared.len() == names.len()
                || self.sampled == SAMPLE_RECORDS;
            let cause = cause.unwrap_or_else(|| {
                format!("a record has {:?}", &names[..names.len().min(LISTED_MEMBERS_MAX)])
            });
            let text = format!("is in none of the records read, so it is null; {cause}");
            evidence = if strong { Evidence::Strong(text) } else { Evidence::Weak(text) };
        }
        evidence
    }

    fn unit(&self, watch: &PendingCheck, column: &ArrayRef) -> Evidence {
        let rows = integers(column).iter().enumerate();
        let values = rows.filter(|(row, x)| column.is_valid(*row) && **x > 0).map(|(_, x)| *x);
        let mut values = values.filter(|x| !calendar::is_infinite(*x));
        let Some(first) = values.next() else { return Evidence::None };
        let units =
            if matches!(self.format, Format::Debezium(_)) { &UNITS[..] } else { &UNITS[..3] };
        let suspect = units
            .iter()
            .find(|(range, ..)| range.contains(&first) && values.all(|x| range.contains(&x)));
        let Some((_, unit, symbol)) = suspect else { return Evidence::Refuted };
        let (year, ..) = calendar::date_of(first / 86_400_000);
        let remedy = match &watch.indices[..] {
            [_] => {
                format!("declare it as timestamp with timestamp_unit = '{}={symbol}'", watch.name)
            }
            _ => "declare it as int and convert it in the query".to_owned(),
        };
        Evidence::Strong(format!(
            "seems to be in {unit}: {first} is read as milliseconds, which is in the year {year}; \
             {remedy}"
        ))
    }
}

/// All columns and struct fields, with their dotted names and indices.
fn flatten(fields: &[Field]) -> Vec<(String, Vec<usize>, &Type)> {
    let mut all = Vec::new();
    for (i, Field { name, ty }) in fields.iter().enumerate() {
        all.push((name.clone(), vec![i], ty));
        let Type::Struct(members) = ty else { continue };
        for (member, indices, ty) in flatten(members) {
            all.push((format!("{name}.{member}"), [vec![i], indices].concat(), ty));
        }
    }
    all
}

/// Where a dotted path ends early, and the rest of the path. None if the value has it.
fn first_missing<'a>(value: &'a Value, path: &'a str) -> Option<(&'a Value, &'a str)> {
    if value.get(path).is_some() {
        return None;
    }
    let step = path.match_indices('.').find_map(|(dot, _)| Some((value.get(&path[..dot])?, dot)));
    step.map_or(Some((value, path)), |(inner, dot)| first_missing(inner, &path[dot + 1..]))
}

fn has_schema(record: &Value) -> bool {
    record.get("schema").is_some() && record.get("payload").is_some()
}

/// Why `parent` does not have `path`, if the record shows it.
fn cause(parent: &Value, path: &str, undeclared: &[&str]) -> Option<String> {
    let is_event = |v: &Value| v.get("op").is_some() && v.get("after").is_some();
    if is_event(parent) || is_event(&parent["payload"]) {
        return Some(
            "the row is in \"after\" of a Debezium envelope: use format debezium_json".into(),
        );
    }
    if has_schema(parent) {
        return Some(
            "the row is in \"payload\" of a Connect envelope: use format connect_json".into(),
        );
    }
    if let Some(found) = undeclared.iter().find_map(|name| find_below(name, &parent[name], path)) {
        return Some(format!("it is inside an envelope: declare it as {found:?}"));
    }
    let name = path.split('.').next()?;
    // Any two names of one letter are near each other.
    let near =
        nearest(name, undeclared).filter(|n| name.len() > 2 || n.eq_ignore_ascii_case(name))?;
    Some(format!("did you mean {near:?}?"))
}

/// The full dotted name of `path` anywhere inside the field `name`.
fn find_below(name: &str, value: &Value, path: &str) -> Option<String> {
    let below = match first_missing(value, path) {
        None => path.to_owned(),
        Some(_) => value.as_object()?.iter().find_map(|(name, v)| find_below(name, v, path))?,
    };
    Some(format!("{name}.{below}"))
}

fn precision(texts: &ArrayRef) -> Evidence {
    let is_finer = |text: &&str| calendar::has_sub_millisecond_digits(text.as_bytes());
    texts.as_string::<i32>().iter().flatten().find(is_finer).map_or(Evidence::None, |text| {
        Evidence::Strong(format!(
            "is a key with digits beyond milliseconds ({text}), so keys that differ only in \
             them become one row; declare it as string"
        ))
    })
}

fn placeholder(column: &ArrayRef) -> Evidence {
    if !column.as_string::<i32>().iter().flatten().any(|v| v.trim_matches('"') == UNAVAILABLE) {
        return Evidence::None;
    }
    Evidence::Strong(format!(
        "holds {UNAVAILABLE} instead of a large value that an update left unchanged; set REPLICA \
         IDENTITY FULL on the source table"
    ))
}
