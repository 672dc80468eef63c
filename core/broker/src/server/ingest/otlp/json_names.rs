//! The JSON name, number and type of each field of OTLP's messages, from
//! `opentelemetry/proto/*/v1/*.proto`.

use super::Signal;
use FieldType::{
    AnyValue, Bool, Bytes, Double, Enum, Fixed32, Fixed64, Id, Int64, Message, OtherSignal,
    Repeated, Sfixed64, Sint32, Text, Uint32, Uint64,
};

pub type Field = (&'static str, u32, FieldType);
pub type Fields = &'static [Field];

#[derive(Clone, Copy)]
pub enum FieldType {
    Text,
    /// Bytes as base64.
    Bytes,
    /// Bytes as hex.
    Id,
    Bool,
    Enum,
    Uint32,
    Sint32,
    Fixed32,
    Int64,
    Uint64,
    Fixed64,
    Sfixed64,
    Double,
    Message(Fields),
    /// The message [`ANY_VALUE`], which contains itself.
    AnyValue,
    Repeated(&'static FieldType),
    /// Ignoring it as unknown would drop a whole request that was sent to the wrong path.
    OtherSignal,
}

pub fn request(signal: Signal) -> Fields {
    match signal {
        Signal::Logs => &[
            ("resourceLogs", 1, Repeated(&Message(RESOURCE_LOGS))),
            ("resourceMetrics", 1, OtherSignal),
            ("resourceSpans", 1, OtherSignal),
        ],
        Signal::Metrics => &[
            ("resourceLogs", 1, OtherSignal),
            ("resourceMetrics", 1, Repeated(&Message(RESOURCE_METRICS))),
            ("resourceSpans", 1, OtherSignal),
        ],
        Signal::Traces => &[
            ("resourceLogs", 1, OtherSignal),
            ("resourceMetrics", 1, OtherSignal),
            ("resourceSpans", 1, Repeated(&Message(RESOURCE_SPANS))),
        ],
    }
}

pub const ANY_VALUE: Fields = &[
    ("stringValue", 1, Text),
    ("boolValue", 2, Bool),
    ("intValue", 3, Int64),
    ("doubleValue", 4, Double),
    ("arrayValue", 5, Message(&[("values", 1, Repeated(&AnyValue))])),
    ("kvlistValue", 6, Message(&[("values", 1, KEY_VALUES)])),
    ("bytesValue", 7, Bytes),
];
const KEY_VALUES: FieldType = Repeated(&Message(&[("key", 1, Text), ("value", 2, AnyValue)]));

const SCHEMA_URL: Field = ("schemaUrl", 3, Text);
const RESOURCE: Fields = &[
    ("attributes", 1, KEY_VALUES),
    ("droppedAttributesCount", 2, Uint32),
    ("entityRefs", 3, Repeated(&Message(ENTITY_REF))),
];
const ENTITY_REF: Fields = &[
    ("schemaUrl", 1, Text),
    ("type", 2, Text),
    ("idKeys", 3, Repeated(&Text)),
    ("descriptionKeys", 4, Repeated(&Text)),
];
const SCOPE: Fields = &[
    ("name", 1, Text),
    ("version", 2, Text),
    ("attributes", 3, KEY_VALUES),
    ("droppedAttributesCount", 4, Uint32),
];

const RESOURCE_LOGS: Fields = &[
    ("resource", 1, Message(RESOURCE)),
    ("scopeLogs", 2, Repeated(&Message(SCOPE_LOGS))),
    SCHEMA_URL,
];
const SCOPE_LOGS: Fields =
    &[("scope", 1, Message(SCOPE)), ("logRecords", 2, Repeated(&Message(LOG_RECORD))), SCHEMA_URL];
const LOG_RECORD: Fields = &[
    ("timeUnixNano", 1, Fixed64),
    ("severityNumber", 2, Enum),
    ("severityText", 3, Text),
    ("body", 5, AnyValue),
    ("attributes", 6, KEY_VALUES),
    ("droppedAttributesCount", 7, Uint32),
    ("flags", 8, Fixed32),
    ("traceId", 9, Id),
    ("spanId", 10, Id),
    ("observedTimeUnixNano", 11, Fixed64),
    ("eventName", 12, Text),
];

const RESOURCE_SPANS: Fields = &[
    ("resource", 1, Message(RESOURCE)),
    ("scopeSpans", 2, Repeated(&Message(SCOPE_SPANS))),
    SCHEMA_URL,
];
const SCOPE_SPANS: Fields =
    &[("scope", 1, Message(SCOPE)), ("spans", 2, Repeated(&Message(SPAN))), SCHEMA_URL];
const SPAN: Fields = &[
    ("traceId", 1, Id),
    ("spanId", 2, Id),
    ("traceState", 3, Text),
    ("parentSpanId", 4, Id),
    ("name", 5, Text),
    ("kind", 6, Enum),
    ("startTimeUnixNano", 7, Fixed64),
    ("endTimeUnixNano", 8, Fixed64),
    ("attributes", 9, KEY_VALUES),
    ("droppedAttributesCount", 10, Uint32),
    ("events", 11, Repeated(&Message(EVENT))),
    ("droppedEventsCount", 12, Uint32),
    ("links", 13, Repeated(&Message(LINK))),
    ("droppedLinksCount", 14, Uint32),
    ("status", 15, Message(&[("message", 2, Text), ("code", 3, Enum)])),
    ("flags", 16, Fixed32),
];
const EVENT: Fields = &[
    ("timeUnixNano", 1, Fixed64),
    ("name", 2, Text),
    ("attributes", 3, KEY_VALUES),
    ("droppedAttributesCount", 4, Uint32),
];
const LINK: Fields = &[
    ("traceId", 1, Id),
    ("spanId", 2, Id),
    ("traceState", 3, Text),
    ("attributes", 4, KEY_VALUES),
    ("droppedAttributesCount", 5, Uint32),
    ("flags", 6, Fixed32),
];

const RESOURCE_METRICS: Fields = &[
    ("resource", 1, Message(RESOURCE)),
    ("scopeMetrics", 2, Repeated(&Message(SCOPE_METRICS))),
    SCHEMA_URL,
];
const SCOPE_METRICS: Fields =
    &[("scope", 1, Message(SCOPE)), ("metrics", 2, Repeated(&Message(METRIC))), SCHEMA_URL];
const METRIC: Fields = &[
    ("name", 1, Text),
    ("description", 2, Text),
    ("unit", 3, Text),
    ("gauge", 5, Message(&[NUMBER_POINTS])),
    ("sum", 7, Message(&[NUMBER_POINTS, TEMPORALITY, ("isMonotonic", 3, Bool)])),
    ("histogram", 9, Message(&[HISTOGRAM_POINTS, TEMPORALITY])),
    ("exponentialHistogram", 10, Message(&[EXPONENTIAL_POINTS, TEMPORALITY])),
    ("summary", 11, Message(&[SUMMARY_POINTS])),
    ("metadata", 12, KEY_VALUES),
];
const NUMBER_POINTS: Field = ("dataPoints", 1, Repeated(&Message(NUMBER_POINT)));
const HISTOGRAM_POINTS: Field = ("dataPoints", 1, Repeated(&Message(HISTOGRAM_POINT)));
const EXPONENTIAL_POINTS: Field = ("dataPoints", 1, Repeated(&Message(EXPONENTIAL_POINT)));
const SUMMARY_POINTS: Field = ("dataPoints", 1, Repeated(&Message(SUMMARY_POINT)));
const TEMPORALITY: Field = ("aggregationTemporality", 2, Enum);
const START_TIME: Field = ("startTimeUnixNano", 2, Fixed64);
const POINT_TIME: Field = ("timeUnixNano", 3, Fixed64);

const NUMBER_POINT: Fields = &[
    START_TIME,
    POINT_TIME,
    ("asDouble", 4, Double),
    ("exemplars", 5, EXEMPLARS),
    ("asInt", 6, Sfixed64),
    ("attributes", 7, KEY_VALUES),
    ("flags", 8, Uint32),
];
const HISTOGRAM_POINT: Fields = &[
    START_TIME,
    POINT_TIME,
    ("count", 4, Fixed64),
    ("sum", 5, Double),
    ("bucketCounts", 6, Repeated(&Fixed64)),
    ("explicitBounds", 7, Repeated(&Double)),
    ("exemplars", 8, EXEMPLARS),
    ("attributes", 9, KEY_VALUES),
    ("flags", 10, Uint32),
    ("min", 11, Double),
    ("max", 12, Double),
];
const EXPONENTIAL_POINT: Fields = &[
    ("attributes", 1, KEY_VALUES),
    START_TIME,
    POINT_TIME,
    ("count", 4, Fixed64),
    ("sum", 5, Double),
    ("scale", 6, Sint32),
    ("zeroCount", 7, Fixed64),
    ("positive", 8, BUCKETS),
    ("negative", 9, BUCKETS),
    ("flags", 10, Uint32),
    ("exemplars", 11, EXEMPLARS),
    ("min", 12, Double),
    ("max", 13, Double),
    ("zeroThreshold", 14, Double),
];
const BUCKETS: FieldType =
    Message(&[("offset", 1, Sint32), ("bucketCounts", 2, Repeated(&Uint64))]);
const SUMMARY_POINT: Fields = &[
    START_TIME,
    POINT_TIME,
    ("count", 4, Fixed64),
    ("sum", 5, Double),
    ("quantileValues", 6, Repeated(&Message(&[("quantile", 1, Double), ("value", 2, Double)]))),
    ("attributes", 7, KEY_VALUES),
    ("flags", 8, Uint32),
];
const EXEMPLARS: FieldType = Repeated(&Message(&[
    ("timeUnixNano", 2, Fixed64),
    ("asDouble", 3, Double),
    ("spanId", 4, Id),
    ("traceId", 5, Id),
    ("asInt", 6, Sfixed64),
    ("filteredAttributes", 7, KEY_VALUES),
]));
