//! JSON values that preserve field order and the digits of numbers. Schemas are identified by their
//! text, so the output must match Jackson, which Confluent Schema Registry uses.
//!
//! `serde_json` parses; its own `Value` keeps neither the order nor the digits.

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::collections::HashMap;
use std::fmt::Write;

/// The recursion limit of `serde_json`, which also bounds every walk over a value.
const DEPTH_MAX: usize = 127;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    /// The original digits.
    Number(String),
    Text(String),
    List(Vec<Json>),
    /// A duplicate key keeps its first position and its last value.
    Object(Vec<(String, Json)>),
}

/// How numbers with a fraction or an exponent are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FloatFormat {
    /// Like Java's `double`; used for Avro.
    Double,
    /// Like Java's `BigDecimal`; used for JSON Schema.
    Exact,
}

impl Json {
    /// Parses a text that contains exactly one value.
    pub fn read(text: &str) -> Result<Json, String> {
        let (masked, numbers) = mask_numbers(text);
        let mut parser = serde_json::Deserializer::from_slice(&masked);
        let value = Builder(&mut numbers.into_iter()).deserialize(&mut parser);
        value.and_then(|value| parser.end().map(|()| value)).map_err(|e| {
            if e.to_string().starts_with("recursion limit") {
                format!("nested more than {DEPTH_MAX} levels deep, which is the limit for JSON")
            } else {
                format!("not JSON: {e}")
            }
        })
    }

    /// The same value with numbers rounded to 64 bits.
    pub fn to_value(&self) -> serde_json::Value {
        serde_json::from_str(&self.to_text(FloatFormat::Double)).unwrap_or_default()
    }

    pub fn text(text: impl Into<String>) -> Json {
        Json::Text(text.into())
    }
    pub fn int(n: impl Into<i64>) -> Json {
        Json::Number(n.into().to_string())
    }
    pub fn texts<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Json {
        Json::List(texts.into_iter().map(|t| Json::text(t.as_ref())).collect())
    }

    /// A field of an object.
    pub fn get(&self, name: &str) -> Option<&Json> {
        self.members().iter().find(|(n, _)| n == name).map(|(_, v)| v)
    }
    /// The fields of an object; empty for other values.
    pub fn members(&self) -> &[(String, Json)] {
        if let Json::Object(members) = self { members } else { &[] }
    }
    pub fn items(&self) -> &[Json] {
        if let Json::List(items) = self { items } else { &[] }
    }
    pub fn as_str(&self) -> Option<&str> {
        if let Json::Text(text) = self { Some(text) } else { None }
    }
    pub fn as_bool(&self) -> Option<bool> {
        if let Json::Bool(b) = self { Some(*b) } else { None }
    }
    /// The value, if it is an integer in range.
    pub fn as_int(&self) -> Option<i64> {
        if let Json::Number(n) = self { n.parse().ok() } else { None }
    }
    pub fn is_null(&self) -> bool {
        *self == Json::Null
    }

    /// A copy with the fields of every object sorted by name.
    pub fn sorted(&self) -> Json {
        match self {
            Json::List(items) => Json::List(items.iter().map(Json::sorted).collect()),
            Json::Object(members) => {
                let mut members: Vec<_> =
                    members.iter().map(|(n, v)| (n.clone(), v.sorted())).collect();
                members.sort_by(|a, b| a.0.cmp(&b.0));
                Json::Object(members)
            }
            other => other.clone(),
        }
    }

    /// Writes compact JSON.
    pub fn write(&self, out: &mut String, float_format: FloatFormat) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(b) => out.push_str(if *b { "true" } else { "false" }),
            Json::Number(n) => number(out, n, float_format),
            Json::Text(text) => quote(out, text),
            Json::List(items) => {
                out.push('[');
                for (i, item) in items.iter().enumerate() {
                    if i > 0 {
                        out.push(',');
                    }
                    item.write(out, float_format);
                }
                out.push(']');
            }
            Json::Object(members) => {
                out.push('{');
                for (i, (name, value)) in members.iter().enumerate() {
                    if i > 0 {
                        out.push(',');
                    }
                    quote(out, name);
                    out.push(':');
                    value.write(out, float_format);
                }
                out.push('}');
            }
        }
    }
    pub fn to_text(&self, float_format: FloatFormat) -> String {
        let mut out = String::new();
        self.write(&mut out, float_format);
        out
    }
}

/// Builds an object. Omits nulls, empty strings and empty lists, as most Confluent responses do.
#[derive(Debug, Default)]
pub struct ObjectBuilder(Vec<(String, Json)>);

impl ObjectBuilder {
    pub fn add(mut self, name: &str, value: impl Into<Option<Json>>) -> ObjectBuilder {
        let empty = |v: &Json| match v {
            Json::Null => true,
            Json::Text(t) => t.is_empty(),
            Json::List(l) => l.is_empty(),
            Json::Object(_) | Json::Bool(_) | Json::Number(_) => false,
        };
        if let Some(value) = value.into().filter(|v| !empty(v)) {
            self.0.push((name.to_owned(), value));
        }
        self
    }
    pub fn text<'a>(self, name: &str, value: impl Into<Option<&'a str>>) -> ObjectBuilder {
        self.add(name, value.into().map(Json::text))
    }
    pub fn int(self, name: &str, value: impl Into<i64>) -> ObjectBuilder {
        self.add(name, Json::int(value))
    }
    /// Adds a list even if it is empty.
    pub fn list(mut self, name: &str, items: &[String]) -> ObjectBuilder {
        self.0.push((name.to_owned(), Json::texts(items)));
        self
    }
    pub fn build(self) -> Json {
        Json::Object(self.0)
    }
}

/// Writes a JSON string with Jackson's minimal escaping.
pub fn quote(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            c if c < ' ' => drop(write!(out, "\\u{:04X}", c as u32)),
            c => out.push(c),
        }
    }
    out.push('"');
}

fn number(out: &mut String, text: &str, float_format: FloatFormat) {
    if !text.contains(['.', 'e', 'E']) {
        out.push_str(if text == "-0" { "0" } else { text });
    } else if float_format == FloatFormat::Double {
        double(out, text.parse().unwrap_or_default());
    } else {
        decimal(out, text);
    }
}

/// `Double.toString`
fn double(out: &mut String, value: f64) {
    if !value.is_finite() {
        out.push_str(if value > 0.0 { "\"Infinity\"" } else { "\"-Infinity\"" });
        return;
    }
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        let _ = write!(out, "{value:?}");
        return;
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let point = if digits.contains('.') { "" } else { ".0" };
    let _ = write!(out, "{digits}{point}E{exponent}");
}

/// `BigDecimal.toString` of a number that JSON allows.
fn decimal(out: &mut String, text: &str) {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent: i64 = exponent.trim_start_matches('+').parse().unwrap_or(0);
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |m| ("-", m));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let digits = all.trim_start_matches('0');
    let (digits, sign) = if digits.is_empty() { ("0", "") } else { (digits, sign) };
    let scale = (fraction.len() as i64).saturating_sub(exponent);
    let size = digits.len() as i64;
    let adjusted = (size - 1).saturating_sub(scale);
    out.push_str(sign);
    if scale >= 0 && adjusted >= -6 {
        // This adds at most six zeros.
        let point = (size - scale).max(0) as usize;
        let zeros = "0".repeat((scale - size).max(0) as usize);
        let (left, right) = digits.split_at(point);
        out.push_str(if left.is_empty() { "0" } else { left });
        if scale > 0 {
            let _ = write!(out, ".{zeros}{right}");
        }
        return;
    }
    out.push_str(&digits[..1]);
    if digits.len() > 1 {
        let _ = write!(out, ".{}", &digits[1..]);
    }
    if adjusted != 0 {
        let _ = write!(out, "E{adjusted:+}");
    }
}

/// Replaces each number with a padded `0`, and returns the numbers as written. The alternative,
/// `serde_json`'s `arbitrary_precision`, would change every other user of it in a program.
fn mask_numbers(text: &str) -> (Vec<u8>, Vec<&str>) {
    let (mut masked, mut numbers) = (text.as_bytes().to_vec(), Vec::new());
    let (mut at, mut in_string) = (0, false);
    while let Some(byte) = masked.get(at) {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => at += 1,
            b'-' | b'0'..=b'9' if !in_string => {
                let len =
                    masked[at..].iter().take_while(|b| b"0123456789+-.eE".contains(b)).count();
                let number = &text[at..at + len];
                // A malformed number stays, for the parser to report.
                if serde_json::from_str::<IgnoredAny>(number).is_ok() {
                    numbers.push(number);
                    masked[at..at + len].fill(b' ');
                    masked[at] = b'0';
                }
                at += len - 1;
            }
            _ => {}
        }
        at += 1;
    }
    (masked, numbers)
}

/// Builds a value, taking its numbers from [`mask_numbers`].
struct Builder<'a, 'text>(&'a mut std::vec::IntoIter<&'text str>);

impl<'de> DeserializeSeed<'de> for Builder<'_, '_> {
    type Value = Json;
    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Json, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_, '_> {
    type Value = Json;
    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a well-formed value")
    }
    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }
    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }
    fn visit_u64<E>(self, _: u64) -> Result<Json, E> {
        Ok(Json::Number(self.0.next().unwrap_or_default().to_owned()))
    }
    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(Json::text(value))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Json, A::Error> {
        let items = std::iter::from_fn(|| seq.next_element_seed(Builder(self.0)).transpose());
        items.collect::<Result<_, _>>().map(Json::List)
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        let (mut members, mut positions) = (Vec::new(), HashMap::new());
        while let Some(name) = map.next_key::<String>()? {
            let position = *positions.entry(name.clone()).or_insert(members.len());
            let member = (name, map.next_value_seed(Builder(self.0))?);
            match members.get_mut(position) {
                Some(earlier) => *earlier = member,
                None => members.push(member),
            }
        }
        Ok(Json::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(text: &str, float_format: FloatFormat) -> String {
        Json::read(text).map_or_else(|e| e, |v| v.to_text(float_format))
    }

    #[test]
    fn field_order_is_kept_and_the_last_duplicate_wins() {
        let text = r#" { "b" : 1 , "a" : [ true , null , "x" ] , "b" : 2.50 } "#;
        assert_eq!(round(text, FloatFormat::Exact), r#"{"b":2.50,"a":[true,null,"x"]}"#);
        assert_eq!(
            round(r#""\u00e9\/\u0001\ud83d\ude00\t""#, FloatFormat::Exact),
            "\"é/\\u0001😀\\t\""
        );
    }

    /// The right side is Java's output.
    #[test]
    fn numbers_are_written_as_java_does() {
        let mixed = r#"["1\"2\\",3.0,{"4é":-5}]"#;
        assert_eq!(round(mixed, FloatFormat::Exact), mixed);
        for (text, as_double, exact) in [
            ("1", "1", "1"),
            ("-0", "0", "0"),
            ("1.0", "1.0", "1.0"),
            ("1.10", "1.1", "1.10"),
            ("1e5", "100000.0", "1E+5"),
            ("1.5E7", "1.5E7", "1.5E+7"),
            ("12345678.9", "1.23456789E7", "12345678.9"),
            ("0.0001", "1.0E-4", "0.0001"),
            ("1.5e-8", "1.5E-8", "1.5E-8"),
            ("100e-2", "1.0", "1.00"),
            ("1e400", "\"Infinity\"", "1E+400"),
            ("99999999999999999999", "99999999999999999999", "99999999999999999999"),
        ] {
            assert_eq!(round(text, FloatFormat::Double), as_double, "{text}");
            assert_eq!(round(text, FloatFormat::Exact), exact, "{text}");
        }
    }

    #[test]
    fn syntax_errors_have_a_position() {
        for bad in [
            "",
            "{",
            "[1,]",
            "{\"a\" 1}",
            "01",
            "1.",
            "\"a",
            "nul",
            "1 2",
            "\"\\ud800x\"",
            "{a:1}",
            "1-2",
            "[1.5.5]",
            "-",
        ] {
            assert!(round(bad, FloatFormat::Exact).starts_with("not JSON"), "{bad}");
        }
        assert!(round("[\n1,\n x]", FloatFormat::Exact).ends_with("line 3 column 2"));
        let deep = "[".repeat(100_000);
        assert!(round(&deep, FloatFormat::Exact).contains("127 levels"));
    }
}
