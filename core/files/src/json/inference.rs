//! Infers the types of JSON fields from a sample of objects.

use super::non_finite;
use crate::time::{self, Order};
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::collections::HashMap;
use std::fmt;
use wellhead_expr::{Type, calendar};

/// The most columns that are found; objects with more keys than that are a table by themselves.
const COLUMNS_MAX: usize = 4_096;

/// The type of a JSON value, or the common type of several.
#[derive(Clone, Debug, PartialEq)]
pub enum JsonKind {
    Null,
    Bool,
    Int,
    Float,
    /// With a point, and nothing behind it.
    Whole,
    /// A text that is a date, but not in ISO 8601.
    Date,
    /// A text that is a time in ISO 8601; whether it has no time of day.
    Time(bool),
    Text,
    List(Box<JsonKind>),
    Object,
    /// Several that have no type of their own together.
    Mixed,
}
impl JsonKind {
    fn and(self, other: JsonKind) -> JsonKind {
        use JsonKind::{Date, Float, Int, List, Mixed, Null, Text, Time, Whole};
        match (self, other) {
            (a, b) if a == b => a,
            (Null, x) | (x, Null) => x,
            (Int, Whole) | (Whole, Int) => Whole,
            (Int | Whole, Float) | (Float, Int | Whole) => Float,
            (Time(a), Time(b)) => Time(a && b),
            (Time(_) | Date | Text, Time(_) | Date | Text) => Text,
            (List(a), List(b)) => List(Box::new(a.and(*b))),
            _ => Mixed,
        }
    }
    pub fn ty(&self) -> Type {
        match self {
            JsonKind::Bool => Type::Bool,
            JsonKind::Int => Type::Int,
            JsonKind::Float | JsonKind::Whole => Type::Float,
            JsonKind::Time(_) => Type::Timestamp,
            JsonKind::Text | JsonKind::Date => Type::String,
            JsonKind::List(of) if !matches!(**of, JsonKind::List(_)) => {
                Type::List(Box::new(of.ty()))
            }
            // Whatever comes later fits.
            JsonKind::Null | JsonKind::List(_) | JsonKind::Object | JsonKind::Mixed => Type::Json,
        }
    }
    /// How people call it.
    pub fn name(&self) -> &'static str {
        match self {
            JsonKind::Null => "null",
            JsonKind::Bool => "true or false",
            JsonKind::Int | JsonKind::Float | JsonKind::Whole => "a number",
            JsonKind::Time(_) | JsonKind::Text | JsonKind::Date => "a string",
            JsonKind::List(_) => "an array",
            JsonKind::Object => "an object",
            JsonKind::Mixed => "mixed types",
        }
    }
}

impl<'de> Deserialize<'de> for JsonKind {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<JsonKind, D::Error> {
        struct KindVisitor;
        impl<'de> Visitor<'de> for KindVisitor {
            type Value = JsonKind;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value")
            }
            fn visit_unit<E>(self) -> Result<JsonKind, E> {
                Ok(JsonKind::Null)
            }
            fn visit_bool<E>(self, _: bool) -> Result<JsonKind, E> {
                Ok(JsonKind::Bool)
            }
            fn visit_i64<E>(self, _: i64) -> Result<JsonKind, E> {
                Ok(JsonKind::Int)
            }
            fn visit_u64<E>(self, x: u64) -> Result<JsonKind, E> {
                Ok(if i64::try_from(x).is_ok() { JsonKind::Int } else { JsonKind::Mixed })
            }
            fn visit_f64<E>(self, x: f64) -> Result<JsonKind, E> {
                Ok(if x.fract() == 0.0 { JsonKind::Whole } else { JsonKind::Float })
            }
            fn visit_str<E>(self, text: &str) -> Result<JsonKind, E> {
                let iso = text.len() >= 10
                    && text.as_bytes()[0].is_ascii_digit()
                    && calendar::parse(text).is_some();
                let date = || {
                    [Order::DayFirst, Order::MonthFirst]
                        .into_iter()
                        .any(|o| time::parse(text, o).is_some())
                };
                Ok(if iso {
                    JsonKind::Time(text.trim().len() == 10)
                } else if date() {
                    JsonKind::Date
                } else {
                    JsonKind::Text
                })
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut a: A) -> Result<JsonKind, A::Error> {
                let mut of = JsonKind::Null;
                while let Some(next) = a.next_element::<JsonKind>()? {
                    of = of.and(next);
                }
                Ok(JsonKind::List(Box::new(of)))
            }
            fn visit_map<A: MapAccess<'de>>(self, mut a: A) -> Result<JsonKind, A::Error> {
                while a.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
                Ok(JsonKind::Object)
            }
        }
        d.deserialize_any(KindVisitor)
    }
}

/// Parses a value, accepting numbers that standard JSON lacks.
pub fn read<T: serde::de::DeserializeOwned>(json: &[u8]) -> Option<T> {
    serde_json::from_slice(json)
        .ok()
        .or_else(|| serde_json::from_slice(&non_finite::replace_with_null(json)?.0).ok())
}

/// The members of one object, in their order.
struct ObjectFields(Vec<(String, JsonKind)>);
impl<'de> Deserialize<'de> for ObjectFields {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<ObjectFields, D::Error> {
        struct KindVisitor;
        impl<'de> Visitor<'de> for KindVisitor {
            type Value = ObjectFields;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut a: A) -> Result<ObjectFields, A::Error> {
                let mut out = Vec::new();
                while let Some(entry) = a.next_entry()? {
                    out.push(entry);
                }
                Ok(ObjectFields(out))
            }
        }
        d.deserialize_map(KindVisitor)
    }
}

/// The columns that a sample of objects has.
#[derive(Default)]
pub struct InferredColumns {
    pub columns: Vec<(String, JsonKind)>,
    indexes: HashMap<String, usize>,
    /// The line in which a column was first of another kind, and that kind.
    pub mixed: HashMap<usize, (u64, &'static str)>,
    /// Objects have more members than are looked at.
    pub more: bool,
}
impl InferredColumns {
    /// Looks at an object; a text that is none is passed over.
    pub fn observe(&mut self, object: &[u8], line: u64) {
        let Some(ObjectFields(members)) = read(object) else { return };
        for (name, kind) in members {
            let Some(i) = self.indexes.get(&name).copied() else {
                if self.columns.len() == COLUMNS_MAX {
                    self.more = true;
                    continue;
                }
                self.indexes.insert(name.clone(), self.columns.len());
                self.columns.push((name, kind));
                continue;
            };
            let before = std::mem::replace(&mut self.columns[i].1, JsonKind::Null);
            let (was, word) = (before.clone(), kind.name());
            let after = before.and(kind);
            if after == JsonKind::Mixed && was != JsonKind::Mixed {
                self.mixed.insert(i, (line, word));
            }
            self.columns[i].1 = after;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_become_columns() {
        let mut c = InferredColumns::default();
        for (i, line) in [
            r#"{"id":1,"at":"2024-01-01","x":1,"tags":["a"],"o":{"p":1},"m":1}"#,
            r#"{"id":2,"at":"2024-01-01T10:00:00Z","x":1.5,"tags":[],"new":null,"m":"n/a"}"#,
            "broken",
            r#"{"id":null,"at":null,"x":2}"#,
        ]
        .iter()
        .enumerate()
        {
            c.observe(line.as_bytes(), i as u64 + 1);
        }
        let list = Type::List(Box::new(Type::String));
        let want = [
            ("id", Type::Int),
            ("at", Type::Timestamp),
            ("x", Type::Float),
            ("tags", list),
            ("o", Type::Json),
            ("m", Type::Json),
            ("new", Type::Json),
        ];
        let got: Vec<(&str, Type)> = c.columns.iter().map(|(n, k)| (n.as_str(), k.ty())).collect();
        assert_eq!(got, want);
        assert_eq!(c.mixed, HashMap::from([(5, (2, "a string"))]));
    }
}
