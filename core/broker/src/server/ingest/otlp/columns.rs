//! Maps the fields of OTLP's messages to columns. Both the records and the topics' stored schemas
//! derive from these tables. The field numbers are those of `opentelemetry/proto/*/v1/*.proto`.

use super::Signal;
use Kind::{
    Attribute, Attributes, Body, Bool, Constant, Double, DoubleOrInt, Doubles, Elapsed, Enum,
    EventTime, Fixed32, Fixed64, Fixed64s, Id, Inline, Nanos, Objects, OptionalDouble,
    OptionalSfixed64, Sint32, Text, Texts, Time, Uint32, Uint64s,
};

/// The hash of a data point's identifying columns.
pub const SERIES: &str = "series";
/// An object with the values that their columns' types cannot hold, such as NaN.
pub const OUT_OF_RANGE: &str = "out_of_range";

pub type Columns = &'static [Column];

pub struct Column {
    pub field: u32,
    pub name: &'static str,
    pub kind: Kind,
    /// Whether it distinguishes one resource or metric series from another.
    pub is_identifying: bool,
}

/// A field's Protobuf type and its conversion.
#[derive(Clone, Copy)]
pub enum Kind {
    /// Omitted if empty.
    Text,
    /// Bytes as hex. Omitted if empty.
    Id,
    Constant(&'static str),
    /// The names by number. A later version's number is written as text.
    Enum(&'static [&'static str]),
    Bool,
    /// Omitted if zero.
    Uint32,
    /// Omitted if zero.
    Fixed32,
    Sint32,
    Fixed64,
    OptionalSfixed64,
    Double,
    OptionalDouble,
    /// A `oneof` of this double and an integer, as a float.
    DoubleOrInt {
        int: u32,
    },
    /// Nanoseconds as a timestamp. Omitted if zero.
    Time,
    /// Nanoseconds unchanged. Omitted if zero.
    Nanos,
    /// Zero means the fallback field, and then the time of arrival.
    EventTime {
        fallback: Option<u32>,
    },
    /// The nanoseconds since another field, if both are set.
    Elapsed {
        since: u32,
    },
    /// An `AnyValue` as a string: itself if it is one, otherwise its JSON text.
    Body,
    /// `KeyValue`s as an object. Omitted if empty, as are all lists.
    Attributes,
    /// One of those values, converted like a body.
    Attribute(&'static str),
    Texts,
    Fixed64s,
    Uint64s,
    Doubles,
    /// Repeated messages as an array of objects.
    Objects(Columns),
    /// A message whose columns belong to the enclosing row.
    Inline(Columns),
}

impl Kind {
    pub fn sql_type(self) -> &'static str {
        match self {
            Text | Id | Constant(_) | Enum(_) | Body | Attribute(_) => "string",
            Bool => "bool",
            Uint32 | Fixed32 | Sint32 | Fixed64 | OptionalSfixed64 | Nanos | Elapsed { .. } => {
                "int"
            }
            Double | OptionalDouble | DoubleOrInt { .. } => "float",
            Time | EventTime { .. } => "timestamp",
            Fixed64s | Uint64s => "list<int>",
            Doubles => "list<float>",
            Attributes | Texts | Objects(_) | Inline(_) => "json",
        }
    }
}

/// The names and SQL types of a signal's columns.
pub fn of(signal: Signal) -> Vec<(&'static str, &'static str)> {
    let mut all = vec![("time", "timestamp"), ("service", "string")];
    match signal {
        Signal::Logs => collect(LOG_RECORD, &mut all),
        Signal::Traces => collect(SPAN, &mut all),
        Signal::Metrics => {
            all.extend([("name", "string"), ("value", "float"), (SERIES, "string")]);
            for kind in &METRIC_KINDS {
                collect(kind.data, &mut all);
                collect(kind.point, &mut all);
            }
            collect(METRIC, &mut all);
        }
    }
    collect(RESOURCE_GROUP, &mut all);
    collect(SCOPE_GROUP, &mut all);
    all.push((OUT_OF_RANGE, "json"));
    all
}

fn collect(columns: Columns, all: &mut Vec<(&'static str, &'static str)>) {
    for Column { name, kind, .. } in columns {
        if let Inline(inner) = kind {
            collect(inner, all);
        } else if !all.contains(&(name, kind.sql_type())) {
            all.push((name, kind.sql_type()));
        }
    }
}

const fn column(field: u32, name: &'static str, kind: Kind) -> Column {
    Column { field, name, kind, is_identifying: false }
}

const fn identifying(field: u32, name: &'static str, kind: Kind) -> Column {
    Column { field, name, kind, is_identifying: true }
}

const fn inline(field: u32, columns: Columns) -> Column {
    column(field, "", Inline(columns))
}

/// `ResourceLogs`, `ResourceMetrics` or `ResourceSpans`.
pub const RESOURCE_GROUP: Columns = &[inline(1, RESOURCE), column(3, "resource_schema_url", Text)];
const RESOURCE: Columns = &[
    column(1, "service", Attribute("service.name")),
    identifying(1, "resource", Attributes),
    column(2, "resource_dropped_attributes_count", Uint32),
    column(3, "resource_entity_refs", Objects(ENTITY_REF)),
];
const ENTITY_REF: Columns = &[
    column(1, "schema_url", Text),
    column(2, "type", Text),
    column(3, "id_keys", Texts),
    column(4, "description_keys", Texts),
];

/// `ScopeLogs`, `ScopeMetrics` or `ScopeSpans`.
pub const SCOPE_GROUP: Columns = &[inline(1, SCOPE), column(3, "scope_schema_url", Text)];
const SCOPE: Columns = &[
    identifying(1, "scope", Text),
    identifying(2, "scope_version", Text),
    identifying(3, "scope_attributes", Attributes),
    column(4, "scope_dropped_attributes_count", Uint32),
];

pub const LOG_RECORD: Columns = &[
    column(1, "time", EventTime { fallback: Some(11) }),
    column(3, "severity_text", Text),
    column(5, "body", Body),
    column(6, "attributes", Attributes),
    column(2, "severity_number", Uint32),
    column(12, "event_name", Text),
    column(9, "trace_id", Id),
    column(10, "span_id", Id),
    column(1, "time_unix_nano", Nanos),
    column(11, "observed_time", Time),
    column(8, "flags", Fixed32),
    column(7, "dropped_attributes_count", Uint32),
];

pub const SPAN_TRACE_ID: u32 = 1;
pub const SPAN: Columns = &[
    column(7, "time", EventTime { fallback: Some(8) }),
    column(5, "name", Text),
    column(8, "duration_ns", Elapsed { since: 7 }),
    column(6, "kind", Enum(&["", "internal", "server", "client", "producer", "consumer"])),
    inline(15, STATUS),
    column(9, "attributes", Attributes),
    column(SPAN_TRACE_ID, "trace_id", Id),
    column(2, "span_id", Id),
    column(4, "parent_span_id", Id),
    column(3, "trace_state", Text),
    column(7, "time_unix_nano", Nanos),
    column(8, "end_time", Time),
    column(11, "events", Objects(EVENT)),
    column(13, "links", Objects(LINK)),
    column(16, "flags", Fixed32),
    column(10, "dropped_attributes_count", Uint32),
    column(12, "dropped_events_count", Uint32),
    column(14, "dropped_links_count", Uint32),
];
const STATUS: Columns =
    &[column(3, "status_code", Enum(&["unset", "ok", "error"])), column(2, "status_message", Text)];
const EVENT: Columns = &[
    column(1, "time_unix_nano", Nanos),
    column(2, "name", Text),
    column(3, "attributes", Attributes),
    column(4, "dropped_attributes_count", Uint32),
];
const LINK: Columns = &[
    column(1, "trace_id", Id),
    column(2, "span_id", Id),
    column(3, "trace_state", Text),
    column(4, "attributes", Attributes),
    column(5, "dropped_attributes_count", Uint32),
    column(6, "flags", Fixed32),
];

pub const METRIC: Columns = &[
    identifying(1, "name", Text),
    identifying(3, "unit", Text),
    column(2, "description", Text),
    column(12, "metadata", Attributes),
];

/// An alternative of the `oneof` in `Metric`.
pub struct MetricKind {
    pub field: u32,
    pub data: Columns,
    pub point: Columns,
}

pub const METRIC_KINDS: [MetricKind; 5] = [
    MetricKind { field: 5, data: &[kind("gauge")], point: NUMBER_POINT },
    MetricKind { field: 7, data: &[kind("sum"), TEMPORALITY, IS_MONOTONIC], point: NUMBER_POINT },
    MetricKind { field: 9, data: &[kind("histogram"), TEMPORALITY], point: HISTOGRAM_POINT },
    MetricKind {
        field: 10,
        data: &[kind("exponential_histogram"), TEMPORALITY],
        point: EXPONENTIAL_POINT,
    },
    MetricKind { field: 11, data: &[kind("summary")], point: SUMMARY_POINT },
];

const fn kind(name: &'static str) -> Column {
    identifying(0, "kind", Constant(name))
}

const TEMPORALITY: Column = identifying(2, "temporality", Enum(&["", "delta", "cumulative"]));
const IS_MONOTONIC: Column = identifying(3, "is_monotonic", Bool);
const POINT_TIME: Column = column(3, "time", EventTime { fallback: None });
const POINT_NANOS: Column = column(3, "time_unix_nano", Nanos);
const START_TIME: Column = column(2, "start_time", Time);

const NUMBER_POINT: Columns = &[
    POINT_TIME,
    column(4, "value", DoubleOrInt { int: 6 }),
    identifying(7, "attributes", Attributes),
    column(6, "value_int", OptionalSfixed64),
    START_TIME,
    POINT_NANOS,
    column(5, "exemplars", Objects(EXEMPLAR)),
    column(8, "flags", Uint32),
];
const HISTOGRAM_POINT: Columns = &[
    POINT_TIME,
    column(4, "count", Fixed64),
    column(5, "sum", OptionalDouble),
    column(11, "min", OptionalDouble),
    column(12, "max", OptionalDouble),
    column(6, "bucket_counts", Fixed64s),
    column(7, "explicit_bounds", Doubles),
    identifying(9, "attributes", Attributes),
    START_TIME,
    POINT_NANOS,
    column(8, "exemplars", Objects(EXEMPLAR)),
    column(10, "flags", Uint32),
];
const EXPONENTIAL_POINT: Columns = &[
    POINT_TIME,
    column(4, "count", Fixed64),
    column(5, "sum", OptionalDouble),
    column(12, "min", OptionalDouble),
    column(13, "max", OptionalDouble),
    column(6, "scale", Sint32),
    column(7, "zero_count", Fixed64),
    column(14, "zero_threshold", Double),
    inline(
        8,
        &[column(1, "positive_offset", Sint32), column(2, "positive_bucket_counts", Uint64s)],
    ),
    inline(
        9,
        &[column(1, "negative_offset", Sint32), column(2, "negative_bucket_counts", Uint64s)],
    ),
    identifying(1, "attributes", Attributes),
    START_TIME,
    POINT_NANOS,
    column(11, "exemplars", Objects(EXEMPLAR)),
    column(10, "flags", Uint32),
];
const SUMMARY_POINT: Columns = &[
    POINT_TIME,
    column(4, "count", Fixed64),
    column(5, "sum", Double),
    column(6, "quantiles", Objects(&[column(1, "quantile", Double), column(2, "value", Double)])),
    identifying(7, "attributes", Attributes),
    START_TIME,
    POINT_NANOS,
    column(8, "flags", Uint32),
];
const EXEMPLAR: Columns = &[
    column(2, "time_unix_nano", Nanos),
    column(3, "value", DoubleOrInt { int: 6 }),
    column(6, "value_int", OptionalSfixed64),
    column(5, "trace_id", Id),
    column(4, "span_id", Id),
    column(7, "filtered_attributes", Attributes),
];
