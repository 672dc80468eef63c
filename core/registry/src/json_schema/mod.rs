//! JSON Schema, modelled as a graph of simple constraints that are compared pairwise.

mod array;
mod check;
mod load;
mod matching;
mod messages;
mod object;
mod pattern;
mod resolve;
mod validate;

use crate::json::{FloatFormat, Json};
use crate::model::Fingerprint;
use pattern::Pattern;
use std::collections::{BTreeMap, BTreeSet};

/// A JSON Schema with its references resolved.
#[derive(Debug)]
pub struct JsonSchema {
    json: Json,
    nodes: Vec<Node>,
    root: NodeId,
}

/// An index into `JsonSchema::nodes`.
type NodeId = usize;

/// A subschema.
#[derive(Debug, Default)]
struct Node {
    shape: Shape,
    has_default: bool,
    /// `connect.type` is `bytes`: Confluent's converters mark numbers that they write as bytes.
    connect_bytes: bool,
    /// The hash of a branch's text. An unchanged branch is the first candidate for a match.
    fingerprint: Option<Fingerprint>,
}

#[derive(Debug, Default)]
enum Shape {
    /// Accepts every value.
    #[default]
    Any,
    /// Accepts no value.
    Nothing,
    Null,
    Boolean,
    Text(Text),
    Number(Number),
    Const(Fingerprint),
    Enum(BTreeSet<Fingerprint>),
    Combined(Combinator, Vec<NodeId>),
    Not(NodeId),
    Object(Box<Object>),
    Array(Box<Array>),
    /// `if`, `then` and `else`, which are not compared.
    Conditional,
    /// A `$ref`, which is followed before comparing.
    Reference(NodeId),
}

/// `allOf`, `anyOf` or `oneOf`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Combinator {
    All,
    Any,
    One,
}
impl Combinator {
    fn name(self) -> &'static str {
        match self {
            Combinator::All => "allOf",
            Combinator::Any => "anyOf",
            Combinator::One => "oneOf",
        }
    }
}

#[derive(Debug, Default)]
struct Text {
    length: [Option<Decimal>; 2],
    pattern: Option<String>,
}

#[derive(Debug, Default)]
struct Number {
    integer: bool,
    /// `minimum`, `maximum`, `exclusiveMinimum` and `exclusiveMaximum`.
    limits: [Option<Decimal>; 4],
    multiple_of: Option<String>,
}

#[derive(Debug, Default)]
struct Object {
    properties: BTreeMap<String, NodeId>,
    required: BTreeSet<String>,
    patterns: Vec<(Pattern, NodeId)>,
    additional: Additional,
    unevaluated: Option<NodeId>,
    size: [Option<Decimal>; 2],
    /// This and the next field include the older `dependencies` keyword.
    dependent_required: BTreeMap<String, BTreeSet<String>>,
    dependent_schemas: BTreeMap<String, NodeId>,
}

#[derive(Debug, Default)]
struct Array {
    items: Option<NodeId>,
    prefix_items: Vec<NodeId>,
    additional: Additional,
    unevaluated: Option<NodeId>,
    size: [Option<Decimal>; 2],
    unique: bool,
    contains: [Option<Decimal>; 2],
}

/// A number that compares exactly up to 38 significant digits. Every field carries the sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Decimal {
    sign: i8,
    magnitude: i64,
    digits: i128,
}

impl Decimal {
    fn of(json: &Json) -> Option<Decimal> {
        let Json::Number(text) = json else { return None };
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = format!("{whole}{fraction}");
        let digits = digits.trim_start_matches(['-', '0']);
        let sign = i8::from(!digits.is_empty()) * if text.starts_with('-') { -1 } else { 1 };
        // The cast saturates.
        let exponent = exponent.parse::<f64>().ok()? as i32;
        let magnitude = i64::from(exponent) + digits.len() as i64 - fraction.len() as i64;
        let digits: i128 = format!("{digits:0<38.38}").parse().ok()?;
        Some(Decimal {
            sign,
            magnitude: magnitude * i64::from(sign),
            digits: digits * i128::from(sign),
        })
    }
}

/// The value of `additionalProperties` or `additionalItems`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Additional {
    #[default]
    Open,
    Closed,
    Of(NodeId),
}

impl JsonSchema {
    pub fn canonical(&self) -> String {
        self.json.to_text(FloatFormat::Exact)
    }
    pub fn normalized(&self) -> String {
        self.json.sorted().to_text(FloatFormat::Exact)
    }
    pub fn field_names(&self) -> Vec<&str> {
        self.json.get("properties").into_iter().flat_map(Json::members).map(|(n, _)| &**n).collect()
    }
}
