//! CREATE STREAM or TABLE with columns: declares how a topic is read and written.

use super::object::{defined, sink_of};
use super::{CatalogObject, Entry, EntryDetails};
use crate::format::Format;
use crate::logical_types;
use crate::options::{OptionReader, with_time_units};
use crate::plan::{NodeOp, Plan, Sink, Source, SourceKind};
use crate::types::Field;
use crate::{Kind, Options, Position};
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_sql::syntax::{Column, option};

pub(super) fn source(
    kind: Kind,
    name: &str,
    columns: &[Column],
    with: &Options,
    registry: Option<&str>,
) -> Result<CatalogObject> {
    let declared = |key: bool| columns.iter().any(|c| c.key == key);
    let mut o = OptionReader::new(with, registry);
    let topic = o.text("topic")?.unwrap_or_else(|| name.to_owned());
    let format = o.value_format(&topic)?.unwrap_or(Format::Json).for_source(declared(false))?;
    let key_format = o.key_format(&topic)?.map(|f| f.for_source(declared(true))).transpose()?;
    let (definition, _) = (o.text(option::QUERY)?, o.text(option::COLUMNS)?);
    let declaration = o.text(option::DECLARATION)?;
    let materialized = o.bool(option::MATERIALIZED)?.unwrap_or(false);
    let mut types = logical_types::of_columns(columns);

    let (time, delay_ms) = (o.text("timestamp")?, o.int(option::WATERMARK_DELAY_MS)?);
    let grace_ms = o.duration("grace")?;
    if delay_ms.is_some() && (time.is_some() || grace_ms.is_some()) {
        return Err(Error::invalid_arg("WATERMARK FOR replaces the options timestamp and grace"));
    }
    let time = time.or(o.text(option::EVENT_TIME)?.filter(|time| time != "_timestamp"));
    let time_units = o.text("timestamp_unit")?;
    let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
    let grace_ms = grace_ms.or(delay_ms).unwrap_or(0);
    let idle_after_ms = o.duration("idle_after")?;

    let from_latest = starts_at_latest(o.text("from")?.as_deref())?;
    let strict = o.bool("strict")?.unwrap_or(false);
    o.history_ms(kind)?;
    o.finish()?;

    let part = |key: bool| {
        columns
            .iter()
            .filter(|c| c.key == key)
            .map(|c| Field::new(&c.name, c.ty.physical()))
            .collect::<Vec<_>>()
    };
    let (mut key, mut fields) = (part(true), part(false));
    if let (true, Some(of @ Format::Registered(_))) = (key.is_empty(), &key_format) {
        key = of.fields("key")?.unwrap_or_default();
        types.extend(key.iter().map(|f| f.name.clone()).zip(of.sql_types(&key)));
    }
    if fields.is_empty() {
        let known = format.fields("value")?.unwrap_or_default();
        fields = known.into_iter().filter(|f| !key.iter().any(|k| k.name == f.name)).collect();
        types.extend(fields.iter().map(|f| f.name.clone()).zip(format.sql_types(&fields)));
        if fields.is_empty() && key.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{name} needs its columns, in parentheses after the name"
            )));
        }
    }

    if kind != Kind::Stream && key.is_empty() {
        return Err(Error::invalid_arg(format!(
            "a table needs a key: write {name} (column type KEY, ...)"
        )));
    }

    let key_format = key_format.unwrap_or(if key.len() > 1 { Format::Json } else { Format::Text });
    let format = with_time_units(format, time_units.as_deref(), &fields, time.as_deref())?;
    let source_kind = match kind {
        Kind::Stream => SourceKind::Stream,
        Kind::Table => SourceKind::Table,
        Kind::GlobalTable => SourceKind::Global,
    };
    let source = Source {
        topic,
        kind: source_kind,
        key,
        key_format,
        fields,
        format,
        time,
        idle_after_ms,
        from_latest,
        strict,
        defaults: Vec::new(),
    };

    // Validate the source now instead of at its first use.
    let mut alone = Plan::default();
    alone.push(NodeOp::Source(source.clone()), vec![]);
    alone.check().map_err(|e| {
        e.wrapped(Code::INVALID_ARG, format!("{name}: {}", Position::default().annotate(&e)))
    })?;

    let sink = Sink { partitions, ..sink_of(&source) };
    let entry = Entry {
        name: name.to_owned(),
        node: None,
        source: Some(source),
        sink: Some(sink),
        grace_ms,
    };
    types.retain(|_, ty| !ty.is_physical());
    let instants = logical_types::instants(columns);
    // The schema has the key first, and `*` has the declared order.
    let is_reordered =
        declaration.is_some() && definition.is_none() && !columns.is_sorted_by_key(|c| !c.key);
    let listed = is_reordered.then(|| columns.iter().map(|c| c.name.clone()).collect());
    let details = EntryDetails {
        definition,
        types,
        instants,
        listed,
        materialized,
        declaration,
        is_new: false,
    };
    defined(&alone, None, entry, details)
}

fn starts_at_latest(from: Option<&str>) -> Result<bool> {
    match from {
        None | Some("earliest") => Ok(false),
        Some("latest") => Ok(true),
        Some(other) => Err(Error::sql(
            SqlState::InvalidParameterValue,
            format!("the option from must be 'earliest' or 'latest', not '{other}'"),
        )),
    }
}
