//! The schema of a topic that nothing declares: the stored one, the registry's, or an inferred one.

use crate::origin::Origin;
use crate::sample;
use serde::Deserialize;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, TopicMetadata};
use wellhead_expr::Field;
use wellhead_expr::logical::SqlType;
use wellhead_formats::format::{Format, Registered};
use wellhead_formats::topic_schema::{Column, Inference, TopicSchema};
use wellhead_formats::{format, topic_schema};
use wellhead_sql::parse::Mentions;
use wellhead_streams_plan::{Source, SourceKind};

/// A smaller topic is read whole to infer its schema.
const INFERENCE_BYTES: usize = 32 << 20;
/// The same for a stored schema, which only the records of other producers can widen.
const WIDENING_BYTES: usize = 4 << 20;
const KEY: &str = "key";
const VALUE: &str = "value";
/// The column of a log file.
const LINE: &str = "line";

/// A cluster's topics, as one principal sees them.
#[derive(Clone)]
pub struct Topics {
    pub admin: Admin,
    /// Without those of the schema registry.
    pub properties: Vec<(String, String)>,
    pub timeout: Duration,
}

/// What a statement asks of the topics that it reads.
#[derive(Default)]
pub struct Usage {
    pub is_continuous: bool,
    /// A query does. A sink keeps the milliseconds that its destination has been given.
    pub reads_microseconds: bool,
    /// A continuous join, and a table that a query writes, depend on the key columns of a table.
    pub needs_key_columns: bool,
    pub names: Mentions,
}

pub(crate) struct Discovered {
    pub schema: TopicSchema,
    pub origin: Origin,
    warning: Option<String>,
    /// By column.
    column_warnings: Vec<(String, &'static str)>,
    has_outliers: bool,
    is_sample_complete: bool,
}

impl Topics {
    /// None if the topic does not exist, or the principal may not know that it does.
    pub fn find(&self, name: &str) -> Result<Option<TopicMetadata>> {
        let Some(topic) = self.admin.describe_topics(&[name], self.timeout)?.pop() else {
            return Ok(None);
        };
        match topic.error.as_ref().filter(|_| topic.partitions.is_empty()) {
            None => Ok(Some(topic)),
            Some(e) => match e.code {
                Code::UNKNOWN_TOPIC_OR_PART | Code::TOPIC_AUTHORIZATION_FAILED => Ok(None),
                code => Err(Error::new(code, format!("the topic {name}: {}", e.message()))),
            },
        }
    }

    /// The names and partition counts, sorted, without internal topics and those of queries.
    pub fn list(&self) -> Result<Vec<(String, usize)>> {
        // The command of releases up to 0.5 ran queries itself, and their topics remain.
        let prefixes = ["wellhead-sql-", crate::stored::protocol::PREFIX];
        let mut topics = self.admin.metadata(None, self.timeout)?.topics;
        topics.retain(|t| !t.internal && !prefixes.iter().any(|p| t.name.starts_with(p)));
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics.iter().map(|t| (t.name.to_string(), t.partitions.len())).collect())
    }

    /// Fails at once where a consumer would keep retrying.
    pub fn check_readable(&self, topic: &str) -> Result<()> {
        const READ: i32 = 1 << 3;
        // Old brokers do not report the operations.
        let found = self.admin.topic_operations(&[topic], self.timeout).unwrap_or_default();
        if found.iter().any(|(_, bits)| *bits >= 0 && bits & READ == 0) {
            let why = format!("you need the Read permission on the topic {topic}");
            return Err(Error::new(Code::TOPIC_AUTHORIZATION_FAILED, why));
        }
        Ok(())
    }

    /// Also fails for a missing topic. The broker would deny each fetch, but a consumer retries
    /// that forever.
    #[doc(hidden)]
    pub fn check_exists_readable(&self, name: &str) -> Result<()> {
        let topics = self.admin.describe_topics(&[name], self.timeout)?;
        match topics.iter().find_map(|topic| topic.error.as_ref()) {
            Some(e) => Err(Error::new(e.code, format!("topic {name}: {}", e.message()))),
            None => self.check_readable(name),
        }
    }

    pub(crate) fn discover(
        &self,
        topic: &TopicMetadata,
        registry: Option<&str>,
    ) -> Result<Discovered> {
        let name = &*topic.name;
        self.check_readable(name)?;
        let stored = topic_schema::fetch(&self.admin, name, self.timeout)?;
        if let Some(schema) = stored.filter(|s| registry.is_some() || !s.needs_registry()) {
            return self.widen(topic, schema, registry);
        }
        let mut inference = Inference::new();
        let is_complete =
            sample::observe(self, topic, INFERENCE_BYTES, &mut |set| _ = inference.observe(set))?;
        let origin = Origin::Inferred { records: inference.records(), is_complete };
        let mut found = Discovered::new(&inference, origin, is_complete);

        let (key_id, value_id) = inference.schema_ids();
        let undecoded = |why: &str| {
            value_id.map(|_| format!("{name}: the records appear to start with a schema ID{why}"))
        };
        // The subject may precede the first record.
        let Some(url) = registry.filter(|_| value_id.is_some() || inference.records() == 0) else {
            let remedy =
                ". To decode them, set schema.registry.url (schema_registry_url= in Python)";
            return Ok(Discovered { warning: undecoded(remedy), ..found });
        };
        let Discovered { schema, origin, warning, .. } = &mut found;
        match registered(Registered::value(url, name), "value", value_id) {
            Ok(value) => ((schema.format, schema.value), *origin) = (value, Origin::Registry),
            Err(e) if e.code != Code::INVALID_ARG && value_id.is_some() => return Err(e),
            // Other binary values can start with a zero too.
            Err(e) => *warning = undecoded(&format!(", but {}", e.message())),
        }
        if *origin == Origin::Registry && key_id.is_some() {
            match registered(Registered::key(url, name), KEY, key_id) {
                Ok(key) => (schema.key_format, schema.key) = key,
                Err(e) if e.code != Code::INVALID_ARG => return Err(e),
                Err(_) => {}
            }
        }
        Ok(found)
    }

    fn widen(
        &self,
        topic: &TopicMetadata,
        stored: TopicSchema,
        registry: Option<&str>,
    ) -> Result<Discovered> {
        let is_json = stored.format == Format::Json;
        let mut inference = Inference::widening(stored);
        let is_complete = is_json
            && sample::observe(self, topic, WIDENING_BYTES, &mut |set| _ = inference.observe(set))?;
        let found = Discovered::new(&inference, Origin::Stored, is_complete);
        let mut schema = found.schema;
        if let Some(url) = registry.filter(|_| schema.needs_registry()) {
            schema = schema.with_registry(url);
            schema.format = schema.format.for_source(true)?;
            schema.key_format = schema.key_format.for_source(true)?;
        }
        Ok(Discovered { schema, ..found })
    }
}

/// The format and columns of a subject, or else of the schema with this id.
fn registered(subject: Registered, name: &str, id: Option<u32>) -> Result<(Format, Vec<Column>)> {
    #[derive(Deserialize)]
    struct Found {
        format: Format,
        fields: Vec<Field>,
    }
    let why = format!("the schema of {} defines no columns: declare them", subject.subject);
    let format = crate::stored::protocol::to_json(&Format::Registered(subject));
    let found = format::read_json(&format, false, name, id.as_slice())?;
    let Found { format, fields } =
        serde_json::from_str(&found).map_err(|_| Error::invalid_arg(why))?;
    let columns = format.sql_types(&fields).into_iter().zip(fields);
    Ok((format, columns.map(|(ty, field)| Column::new(&field.name, ty)).collect()))
}

impl Discovered {
    fn new(inference: &Inference, origin: Origin, is_sample_complete: bool) -> Discovered {
        Discovered {
            schema: inference.schema(),
            has_outliers: false,
            origin,
            warning: None,
            column_warnings: inference.warnings(),
            is_sample_complete,
        }
    }

    /// Gives the columns with outliers their usual types, except those that a running query of the
    /// same statement reads by the wider type. Its results already have that type.
    pub fn narrow(&mut self, topic: &str, running: &[Source]) {
        for source in running.iter().filter(|source| source.topic == topic) {
            let wide = self.schema.value.iter_mut().filter(|c| source.fields.contains(&c.field()));
            wide.for_each(|column| column.usual_type = None);
        }
        self.has_outliers = self.schema.narrow();
    }

    /// A query reads all digits of a time, unless a window needs it as event time.
    pub fn use_microseconds(&mut self, usage: &Usage) {
        let is_windowed = |name: &str| usage.names.is_in_window(name);
        if usage.reads_microseconds {
            self.schema.use_microseconds(&is_windowed);
        }
    }

    /// The warnings about the topic, and about the columns that the statement reads.
    pub fn warnings(&self, topic: &str, usage: &Usage) -> Vec<String> {
        let is_read =
            |name: &str| usage.names.may_read(name) && has_column(&self.schema.value, name);
        let columns = self.column_warnings.iter().filter(|(name, _)| is_read(name));
        let columns = columns.map(|(name, text)| format!("topic {topic}: column {name:?} {text}"));
        self.warning.iter().cloned().chain(columns).collect()
    }

    fn value_format(&self, usage: &Usage) -> Format {
        let format = self.schema.format.clone();
        if self.origin == Origin::Registry {
            return format;
        }
        // Running a one-off query again would not add the records in the middle to the sample.
        if self.has_outliers || !(self.is_sample_complete || usage.is_continuous) {
            return format.inferred().with_outliers();
        }
        format.inferred()
    }

    /// A key or value of one column also has the name that inference gives it, so that storing a
    /// schema breaks no query.
    pub fn apply_inferred_names(&mut self, usage: &Usage) {
        let (all, schema) = (self.schema.columns(), &mut self.schema);
        if self.origin != Origin::Stored {
            return;
        }
        let rename = |column: &mut Column, name: &str| {
            if !usage.names.has(&column.name) && !has_column(&all, name) {
                name.clone_into(&mut column.name);
            }
        };
        if let [key] = &mut schema.key[..]
            && usage.names.may_read(KEY)
            && is_unnamed(&schema.key_format)
            && !has_column(&schema.value, &key.name)
        {
            rename(key, KEY);
        }
        if let [value] = &mut schema.value[..]
            && (usage.names.may_read(VALUE) || value.name == LINE)
            && is_unnamed(&schema.format)
            && schema.time.is_none()
        {
            rename(value, VALUE);
        }
    }

    /// The columns of `*`.
    pub fn listed(&self, usage: &Usage) -> Vec<(String, SqlType)> {
        let key = self.record_key(usage).map(|(key, _)| (key.name, key.ty));
        key.into_iter().chain(self.own_columns()).collect()
    }

    /// The whole key as inference gives it, if the value repeats its columns.
    fn record_key(&self, usage: &Usage) -> Option<(Column, Format)> {
        let schema = &self.schema;
        let is_redundant = !schema.key.is_empty()
            && (schema.source_columns().0.is_empty()
                || !usage.needs_key_columns && self.origin == Origin::Stored)
            && self.own_columns().iter().all(|(name, _)| has_column(&schema.value, name));
        let name = if has_column(&schema.value, KEY) { "_key" } else { KEY };
        let is_read =
            usage.names.has(name) || usage.names.has_wildcard && self.origin == Origin::Stored;
        let (ty, format) = if has_text_key(schema) {
            (SqlType::String, Format::Text)
        } else {
            (SqlType::Bytes, Format::Raw)
        };
        (is_read && is_redundant && !has_column(&schema.value, name))
            .then(|| (Column::new(name, ty), format))
    }

    /// The schema's columns, without a query's internal key columns such as `_row_id`.
    fn own_columns(&self) -> Vec<(String, SqlType)> {
        let is_internal = |name: &str| {
            self.origin == Origin::Stored
                && name.starts_with('_')
                && name != "_key"
                && !has_column(&self.schema.value, name)
        };
        let columns = self.schema.columns().into_iter().filter(|column| !is_internal(&column.name));
        columns.map(|column| (column.name, column.ty)).collect()
    }

    pub fn source(&self, topic: &str, usage: &Usage) -> Source {
        let schema = &self.schema;
        let fields = |columns: &[Column]| columns.iter().map(Column::field).collect::<Vec<_>>();
        let ((mut key, mut value), mut key_format) =
            (schema.source_columns(), schema.key_format.clone());
        if let Some((column, format)) = self.record_key(usage) {
            (key, key_format, value) = (vec![column], format, schema.value.clone());
        }
        let windowed = value.iter().filter(|_| !schema.is_table).find(|column| {
            matches!(column.ty.widened(), SqlType::Timestamp | SqlType::Date | SqlType::Int)
                && usage.names.is_in_window(&column.name)
        });
        let time = windowed.map(|column| column.name.clone()).or(schema.time.clone());
        Source {
            topic: topic.to_owned(),
            kind: if schema.is_table { SourceKind::Table } else { SourceKind::Stream },
            key: fields(&key),
            key_format,
            fields: fields(&value),
            format: self.value_format(usage),
            time: time.filter(|_| usage.is_continuous),
            idle_after_ms: None,
            from_latest: false,
            strict: false,
            defaults: Vec::new(),
        }
    }
}

fn has_column(columns: &[Column], name: &str) -> bool {
    columns.iter().any(|column| column.name.eq_ignore_ascii_case(name))
}

fn has_text_key(schema: &TopicSchema) -> bool {
    match schema.key_format {
        Format::Json | Format::Csv { .. } => true,
        Format::Text | Format::Raw => schema.key.iter().all(|column| column.ty != SqlType::Bytes),
        _ => false,
    }
}

/// Whether a payload is one value without a field name.
fn is_unnamed(format: &Format) -> bool {
    matches!(format, Format::Raw | Format::Text | Format::Int64 | Format::Int32 | Format::Double)
}
