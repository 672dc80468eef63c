//! JSON as its writer meant it: members in their order, numbers by their digits. Schemas are
//! compared and found again by their text, so what is read here is written as Jackson writes it,
//! which is what the original registry's text went through.
//!
//! Owns: reading with a bound on depth, writing. Does not own: what the members mean.

use std::collections::HashMap;
use std::fmt::Write;

/// Values within values. The reader and whoever walks a value recurse, and a peer chooses the text.
pub const DEPTH_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    /// As it was written.
    Number(String),
    Text(String),
    List(Vec<Json>),
    /// Each name once; of several the last value counts, in the first one's place.
    Object(Vec<(String, Json)>),
}

/// How numbers with a fraction or an exponent are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fractions {
    /// As Java writes a double: Avro's schemas.
    Double,
    /// As Java writes a BigDecimal: schemas in JSON Schema.
    Exact,
}

impl Json {
    /// Reads one value that is the whole text.
    pub fn read(text: &str) -> Result<Json, String> {
        let mut reader = Reader { text, at: 0 };
        let value = reader.value(0)?;
        reader.space();
        if reader.at < text.len() { Err(reader.wrong("the end")) } else { Ok(value) }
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

    /// The member of an object.
    pub fn get(&self, name: &str) -> Option<&Json> {
        self.members().iter().find(|(n, _)| n == name).map(|(_, v)| v)
    }
    /// The members of an object, none of anything else.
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
    /// A whole number that fits.
    pub fn as_int(&self) -> Option<i64> {
        if let Json::Number(n) = self { n.parse().ok() } else { None }
    }
    pub fn as_f64(&self) -> Option<f64> {
        if let Json::Number(n) = self { n.parse().ok() } else { None }
    }
    pub fn is_null(&self) -> bool {
        *self == Json::Null
    }

    /// The same with the members of each object by name.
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

    /// Without spaces.
    pub fn write(&self, out: &mut String, fractions: Fractions) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(b) => out.push_str(if *b { "true" } else { "false" }),
            Json::Number(n) => number(out, n, fractions),
            Json::Text(text) => quote(out, text),
            Json::List(items) => {
                out.push('[');
                for (i, item) in items.iter().enumerate() {
                    if i > 0 {
                        out.push(',');
                    }
                    item.write(out, fractions);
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
                    value.write(out, fractions);
                }
                out.push('}');
            }
        }
    }
    pub fn to_text(&self, fractions: Fractions) -> String {
        let mut out = String::new();
        self.write(&mut out, fractions);
        out
    }
}

/// An object of what is there; lists, objects and texts that are empty are left out, as the
/// original leaves them out everywhere.
#[derive(Debug, Default)]
pub struct Members(Vec<(String, Json)>);

impl Members {
    pub fn add(mut self, name: &str, value: impl Into<Option<Json>>) -> Members {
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
    pub fn text<'a>(self, name: &str, value: impl Into<Option<&'a str>>) -> Members {
        self.add(name, value.into().map(Json::text))
    }
    pub fn int(self, name: &str, value: impl Into<i64>) -> Members {
        self.add(name, Json::int(value))
    }
    pub fn done(self) -> Json {
        Json::Object(self.0)
    }
}

/// A text in quotation marks, escaped as Jackson does: what has to be, and no more.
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

fn number(out: &mut String, text: &str, fractions: Fractions) {
    if !text.contains(['.', 'e', 'E']) {
        out.push_str(if text == "-0" { "0" } else { text });
    } else if fractions == Fractions::Double {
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
        // No more than some zeros are written that were not there: six at most.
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

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Reader<'_> {
    fn peek(&self) -> u8 {
        self.text.as_bytes().get(self.at).copied().unwrap_or(0)
    }
    fn space(&mut self) {
        while matches!(self.peek(), b' ' | b'\t' | b'\n' | b'\r') {
            self.at += 1;
        }
    }
    fn wrong(&self, expected: &str) -> String {
        let before = &self.text.as_bytes()[..self.at.min(self.text.len())];
        let line = before.split(|b| *b == b'\n').count();
        let column = before.iter().rev().take_while(|b| **b != b'\n').count() + 1;
        let found = self.text.get(self.at..).and_then(|t| t.chars().next());
        let found = found.map_or("the end".to_owned(), |c| format!("{c:?}"));
        format!("not JSON: expected {expected}, found {found} at line {line}, column {column}")
    }
    fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == byte;
        self.at += usize::from(found);
        found
    }
    fn word(&mut self, word: &str, value: Json) -> Result<Json, String> {
        if !self.text[self.at..].starts_with(word) {
            return Err(self.wrong("a value"));
        }
        self.at += word.len();
        Ok(value)
    }

    fn value(&mut self, depth: usize) -> Result<Json, String> {
        if depth > DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} values within each other"));
        }
        self.space();
        match self.peek() {
            b'{' => self.object(depth),
            b'[' => self.list(depth),
            b'"' => self.string().map(Json::Text),
            b't' => self.word("true", Json::Bool(true)),
            b'f' => self.word("false", Json::Bool(false)),
            b'n' => self.word("null", Json::Null),
            b'-' | b'0'..=b'9' => self.number(),
            _ => Err(self.wrong("a value")),
        }
    }

    fn list(&mut self, depth: usize) -> Result<Json, String> {
        self.at += 1;
        let mut items = Vec::new();
        self.space();
        if self.take(b']') {
            return Ok(Json::List(items));
        }
        loop {
            items.push(self.value(depth + 1)?);
            self.space();
            if self.take(b']') {
                return Ok(Json::List(items));
            }
            if !self.take(b',') {
                return Err(self.wrong("a comma or ]"));
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, String> {
        self.at += 1;
        let mut members: Vec<(String, Json)> = Vec::new();
        let mut places: HashMap<String, usize> = HashMap::new();
        self.space();
        if self.take(b'}') {
            return Ok(Json::Object(members));
        }
        loop {
            self.space();
            if self.peek() != b'"' {
                return Err(self.wrong("a name in quotation marks"));
            }
            let name = self.string()?;
            self.space();
            if !self.take(b':') {
                return Err(self.wrong("a colon"));
            }
            let value = self.value(depth + 1)?;
            match places.get(&name) {
                Some(place) => members[*place].1 = value,
                None => {
                    places.insert(name.clone(), members.len());
                    members.push((name, value));
                }
            }
            self.space();
            if self.take(b'}') {
                return Ok(Json::Object(members));
            }
            if !self.take(b',') {
                return Err(self.wrong("a comma or }"));
            }
        }
    }

    fn digits(&mut self) -> Result<(), String> {
        let begin = self.at;
        while self.peek().is_ascii_digit() {
            self.at += 1;
        }
        if self.at == begin { Err(self.wrong("a digit")) } else { Ok(()) }
    }
    fn number(&mut self) -> Result<Json, String> {
        let begin = self.at;
        self.take(b'-');
        if !self.take(b'0') {
            self.digits()?;
        } else if self.peek().is_ascii_digit() {
            return Err(self.wrong("a number without zeros before it"));
        }
        if self.take(b'.') {
            self.digits()?;
        }
        if self.take(b'e') || self.take(b'E') {
            let _ = self.take(b'+') || self.take(b'-');
            self.digits()?;
        }
        Ok(Json::Number(self.text[begin..self.at].to_owned()))
    }

    fn string(&mut self) -> Result<String, String> {
        self.at += 1;
        let mut out = String::new();
        loop {
            let rest = &self.text[self.at..];
            let plain = rest.find(|c| c == '"' || c == '\\' || c < ' ').unwrap_or(rest.len());
            out.push_str(&rest[..plain]);
            self.at += plain;
            match self.peek() {
                b'"' => {
                    self.at += 1;
                    return Ok(out);
                }
                b'\\' => {
                    self.at += 1;
                    out.push(self.escaped()?);
                }
                _ => return Err(self.wrong("the text's end in quotation marks")),
            }
        }
    }
    fn escaped(&mut self) -> Result<char, String> {
        let c = match self.peek() {
            b'n' => '\n',
            b't' => '\t',
            b'r' => '\r',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            c @ (b'"' | b'\\' | b'/') => c as char,
            b'u' => {
                self.at += 1;
                let first = self.hex()?;
                let rest = self.text.as_bytes().get(self.at..self.at + 2);
                let code = if (0xd800..0xdc00).contains(&first) && rest == Some(b"\\u") {
                    self.at += 2;
                    match self.hex()? {
                        second @ 0xdc00..0xe000 => {
                            0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00)
                        }
                        _ => first,
                    }
                } else {
                    first
                };
                return char::from_u32(code).ok_or_else(|| self.wrong("whole characters"));
            }
            _ => return Err(self.wrong("an escape that JSON has")),
        };
        self.at += 1;
        Ok(c)
    }
    fn hex(&mut self) -> Result<u32, String> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = digits.and_then(|d| u32::from_str_radix(d, 16).ok());
        self.at += if code.is_some() { 4 } else { 0 };
        code.ok_or_else(|| self.wrong("four hexadecimal digits"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(text: &str, fractions: Fractions) -> String {
        Json::read(text).map_or_else(|e| e, |v| v.to_text(fractions))
    }

    #[test]
    fn members_keep_their_order_and_the_last_of_a_name_counts() {
        let text = r#" { "b" : 1 , "a" : [ true , null , "x" ] , "b" : 2.50 } "#;
        assert_eq!(round(text, Fractions::Exact), r#"{"b":2.50,"a":[true,null,"x"]}"#);
        assert_eq!(
            round(r#""\u00e9\/\u0001\ud83d\ude00\t""#, Fractions::Exact),
            "\"é/\\u0001😀\\t\""
        );
    }

    /// The right side is what Java says.
    #[test]
    fn numbers_are_written_as_java_does() {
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
            assert_eq!(round(text, Fractions::Double), as_double, "{text}");
            assert_eq!(round(text, Fractions::Exact), exact, "{text}");
        }
    }

    #[test]
    fn what_is_not_json_is_refused_with_its_place() {
        for bad in
            ["", "{", "[1,]", "{\"a\" 1}", "01", "1.", "\"a", "nul", "1 2", "\"\\ud800x\"", "{a:1}"]
        {
            assert!(round(bad, Fractions::Exact).starts_with("not JSON"), "{bad}");
        }
        assert!(round("[\n1,\n x]", Fractions::Exact).ends_with("line 3, column 2"));
        let deep = "[".repeat(100_000);
        assert!(round(&deep, Fractions::Exact).contains("100 values"));
    }
}
