//! Evaluates a SQL condition on a batch of records.
//!
//! `_key`, `_value` and `_headers` are the decoded parts of a record. Any other column, apart from
//! record metadata such as `_offset`, is a field of the value's JSON. A field has the type that the
//! record's registered schema gives it, so the condition is bound once for each schema.

use super::decode::{self, Format, Payload};
use arrow_array::{Array, StringArray};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_client::RecordSet;
use wellhead_expr::chunk::{Chunk, Origin};
use wellhead_expr::expr::{Bound, Expr, PROCTIME, PSEUDO, Scalar, lit};
use wellhead_expr::failures::{FailureScope, Failures};
use wellhead_expr::types::nested::DEPTH_MAX;
use wellhead_expr::{Field, Schema, Type};
use wellhead_formats::format::Decoder;
use wellhead_sql::plan::rewrite;
use wellhead_sql::{SqlType, bind_expression, typing, with_large_stack};

const PARTS: [(&str, Type); 3] =
    [("_key", Type::String), ("_value", Type::String), ("_headers", Type::Json)];

pub struct Filter {
    text: String,
    /// The value of `now()`.
    started_ms: i64,
    /// By schema id. None is for records without a schema, or with one that the filter misfits.
    conditions: BTreeMap<Option<u32>, Result<Condition>>,
    /// Whether a record has had each field, also nested ones. If not, that suggests a typo.
    seen: BTreeMap<String, bool>,
    /// Why the filter did not apply to some records.
    misfit: Option<Error>,
    failures: Failures,
}

impl Filter {
    pub fn new(text: &str, started_ms: i64) -> Filter {
        let conditions = [(None, Condition::new(text, &[], started_ms))].into();
        let (seen, misfit, failures) = Default::default();
        Filter { text: text.to_owned(), started_ms, conditions, seen, misfit, failures }
    }

    /// Fails if the filter is valid neither for plain JSON nor for a schema that was met.
    pub fn check(&self) -> Result<()> {
        let errors: Option<Vec<_>> = self.conditions.values().map(|c| c.as_ref().err()).collect();
        errors.and_then(|mut all| all.pop()).cloned().map_or(Ok(()), Err)
    }

    /// Whether each record matches. `decoder` has decoded the values.
    pub fn evaluate(
        &mut self,
        records: &RecordSet,
        keys: &[Option<Payload<'_>>],
        values: &[Option<Payload<'_>>],
        decoder: &decode::Decoder,
    ) -> Result<Vec<bool>> {
        let mut groups = BTreeMap::<_, Vec<u32>>::new();
        for (value, row) in values.iter().zip(0..) {
            let schema_id = value.as_ref().and_then(|v| v.schema_id);
            groups.entry(schema_id.filter(|id| self.fits(*id, decoder))).or_default().push(row);
        }
        self.check()?;
        let mut matches = vec![false; values.len()];
        for (schema_id, condition) in &mut self.conditions {
            let Some(rows) = groups.get(schema_id) else { continue };
            let Ok(condition) = condition.as_mut().map_err(|e| self.misfit = Some(e.clone()))
            else {
                continue;
            };
            let all = condition.chunk(records, keys, values)?;
            let chunk = if rows.len() == all.len() { all } else { all.take(rows)? };
            for (path, field) in &condition.paths {
                let seen = self.seen.entry(path.clone()).or_default();
                *seen = *seen || field.eval(&chunk)?.null_count() < chunk.len();
            }
            let scope = FailureScope::enter();
            for (row, verdict) in rows.iter().zip(&condition.bound.filter(&chunk)?) {
                matches[*row as usize] = verdict == Some(true);
            }
            self.failures.merge(scope.take());
        }
        Ok(matches)
    }

    pub fn unseen_fields(&self) -> impl Iterator<Item = &String> {
        self.seen.iter().filter(|(_, seen)| !**seen).map(|(path, _)| path)
    }

    /// Why records may have been missed.
    pub fn warnings(&self) -> Vec<String> {
        let misfits = self
            .misfit
            .iter()
            .map(|e| format!("The filter does not fit the types of some records: {}", e.message()));
        let failures = self.failures.iter().map(|failure| {
            format!(
                "The filter has no value for some records: {} in {}",
                failure.kind.name(),
                failure.example
            )
        });
        misfits.chain(failures).collect()
    }

    /// Whether the filter is valid with the types of a schema.
    fn fits(&mut self, schema_id: u32, decoder: &decode::Decoder) -> bool {
        let bind = || {
            let columns = decoder.columns(schema_id);
            let condition = columns.and_then(|c| Condition::new(&self.text, &c, self.started_ms));
            condition.inspect_err(|e| self.misfit = Some(e.clone()))
        };
        self.conditions.entry(Some(schema_id)).or_insert_with(bind).is_ok()
    }
}

/// The filter, bound to the types of one schema.
struct Condition {
    bound: Bound,
    /// The JSON fields that the condition uses, then the parts that it uses.
    schema: Arc<Schema>,
    fields: Option<Box<dyn Decoder>>,
    /// Reads each field that it names.
    paths: BTreeMap<String, Bound>,
}

impl Condition {
    fn new(text: &str, types: &[(String, SqlType)], now_ms: i64) -> Result<Condition> {
        let expr = condition(text, types, now_ms)?;
        let mut names = expr.columns();
        let parts: Vec<_> = PARTS.into_iter().filter(|(name, _)| names.remove(name)).collect();
        names.retain(|name| built_in(name).is_none());
        let mut columns: Vec<_> = names.iter().map(|name| Field::new(*name, Type::Json)).collect();
        let decoder = || wellhead_formats::format::Format::Json.decoder(&columns);
        let fields = (!columns.is_empty()).then(decoder).transpose()?;
        columns.extend(parts.into_iter().map(|(name, ty)| Field::new(name, ty)));
        let schema = Schema::new(columns, 0)?;
        let mut paths = BTreeMap::new();
        expr.walk(&mut |e| {
            paths.extend(field_path(e).and_then(|path| Some((path, Bound::new(e, &schema).ok()?))));
        });
        Ok(Condition { bound: Bound::condition(&expr, &schema)?, schema, fields, paths })
    }

    fn chunk(
        &mut self,
        records: &RecordSet,
        keys: &[Option<Payload<'_>>],
        values: &[Option<Payload<'_>>],
    ) -> Result<Chunk> {
        let mut columns = Vec::new();
        if let Some(decoder) = &mut self.fields {
            let payloads: Vec<_> = texts(values).map(|text| text.map(str::as_bytes)).collect();
            let decoded = decoder.decode(&payloads);
            columns = decoded.stop.map_or(Ok(decoded.columns), Err)?;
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
        Ok(chunk)
    }
}

/// Binds the filter to json fields, each of which is cast to its type among `columns`.
fn condition(text: &str, columns: &[(String, SqlType)], now_ms: i64) -> Result<Expr> {
    let type_of = |name: &str| built_in(name).unwrap_or_else(|| field_type(columns, name));
    let mut expr = with_large_stack(|| typing::condition(bind_expression(text, &type_of)?))?.expr;
    rewrite(&mut expr, &mut |e| match e {
        Expr::Col(name) if !columns.is_empty() => Some(e.clone().cast(type_of(name).physical())),
        Expr::Call { name, .. } if name == PROCTIME => Some(lit(Scalar::Timestamp(now_ms))),
        _ => None,
    });
    Ok(expr)
}

fn built_in(name: &str) -> Option<SqlType> {
    PARTS.iter().chain(&PSEUDO).find(|(known, _)| *known == name).map(|(_, ty)| ty.into())
}

/// The columns whose dotted names continue `path` form a struct.
fn field_type(columns: &[(String, SqlType)], path: &str) -> SqlType {
    let rests = columns.iter().filter_map(|(name, _)| name.strip_prefix(path)?.strip_prefix('.'));
    let members: BTreeSet<_> = rests.filter_map(|rest| rest.split('.').next()).collect();
    let member = |name: &str| (name.to_owned(), field_type(columns, &format!("{path}.{name}")));
    match columns.iter().find(|(name, _)| name == path) {
        // Bytes are displayed, and so filtered, as base64.
        Some((_, SqlType::Bytes)) => SqlType::String,
        Some((_, ty)) => ty.clone(),
        None if members.is_empty() || path.split('.').count() >= DEPTH_MAX => SqlType::Json,
        None => SqlType::Struct(members.into_iter().map(member).collect()),
    }
}

/// The name of the field that the expression reads, such as `customer.name`.
fn field_path(e: &Expr) -> Option<String> {
    match e {
        Expr::Col(name) if built_in(name).is_none() => Some(name.clone()),
        Expr::Cast { expr, to } if to.has_members() || *to == Type::Json => field_path(expr),
        Expr::Call { name, args } if name == "json_get" => {
            let [of, Expr::Lit(Scalar::String(path))] = &args[..] else { return None };
            Some(field_path(of)? + path.strip_prefix('$')?)
        }
        _ => None,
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
