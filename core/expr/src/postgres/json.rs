//! JSON values as PostgreSQL's `jsonb` has them: keys are unique and sorted, and numbers exact.

use crate::Decimal;
use crate::expr::json::{quote, text};
use crate::expr::json_order;
use std::cmp::Ordering;
use std::fmt::Write;

const DEPTH_MAX: usize = 128;

#[derive(Clone, Debug)]
pub enum Json {
    Null,
    Bool(bool),
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Vec<(String, Json)>),
}

/// How [`Json::write`] lays out a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Line,
    /// Equal values have equal texts.
    Key,
    /// With this many spaces before the closing bracket.
    Indented(usize),
}

impl Json {
    pub fn parse(text: &str) -> Option<Json> {
        serde_json::from_str::<serde::de::IgnoredAny>(text).ok()?;
        Json::read(&mut { text }, 0)
    }

    /// Takes a value from valid JSON.
    fn read(rest: &mut &str, depth: usize) -> Option<Json> {
        *rest = rest.trim_ascii_start();
        let Some(inner) = rest.strip_prefix(['[', '{']) else { return Json::read_scalar(rest) };
        let (is_object, mut items) = (rest.starts_with('{'), Vec::new());
        *rest = (depth < DEPTH_MAX).then_some(inner)?;
        loop {
            *rest = rest.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
            if let Some(after) = rest.strip_prefix([']', '}']) {
                *rest = after;
                return if is_object { Json::of_pairs(items) } else { Some(Json::Array(items)) };
            }
            items.push(Json::read(rest, depth + 1)?);
        }
    }

    fn read_scalar(rest: &mut &str) -> Option<Json> {
        let token;
        (token, *rest) = rest.split_at_checked(crate::expr::json::skip(rest.as_bytes(), 0)?)?;
        Some(match token {
            "" => return None,
            "null" => Json::Null,
            "true" | "false" => Json::Bool(token == "true"),
            _ if token.starts_with('"') => Json::String(text(token)?.into_owned()),
            _ => Json::Number(Decimal::parse(token).map_or(token.to_owned(), |n| n.to_string())),
        })
    }

    /// An object of alternating keys and values. A key is any scalar but null.
    pub fn of_pairs(items: Vec<Json>) -> Option<Json> {
        let (mut items, mut members) = (items.into_iter(), Vec::new());
        while let Some(key) = items.next() {
            let key = key.to_text().filter(|_| !key.is_container())?;
            members.push((key, items.next()?));
        }
        Some(Json::object(members))
    }

    /// Shorter keys come first, and the last of equal keys wins.
    pub fn object(mut members: Vec<(String, Json)>) -> Json {
        members.reverse();
        members.sort_by(|a, b| key_order(&a.0, &b.0));
        members.dedup_by(|later, first| later.0 == first.0);
        Json::Object(members)
    }

    pub fn is_container(&self) -> bool {
        matches!(self, Json::Array(_) | Json::Object(_))
    }

    pub fn type_name(&self) -> &'static str {
        match self {
            Json::Null => "null",
            Json::Bool(_) => "boolean",
            Json::Number(_) => "number",
            Json::String(_) => "string",
            Json::Array(_) => "array",
            Json::Object(_) => "object",
        }
    }

    /// The result of `->>`.
    pub fn to_text(&self) -> Option<String> {
        match self {
            Json::Null => None,
            Json::String(text) => Some(text.clone()),
            other => Some(other.to_json(Layout::Line)),
        }
    }

    pub fn to_json(&self, layout: Layout) -> String {
        let mut out = String::new();
        self.write(layout, &mut out);
        out
    }

    fn write(&self, layout: Layout, out: &mut String) {
        let (brackets, items): (_, Vec<_>) = match self {
            Json::Null => return out.push_str("null"),
            Json::Bool(value) => return out.push_str(if *value { "true" } else { "false" }),
            Json::Number(n) if layout == Layout::Key => return out.push_str(without_zeros(n)),
            Json::Number(n) => return out.push_str(n),
            Json::String(text) => return write_string(text, out),
            Json::Array(all) => (['[', ']'], all.iter().map(|value| (None, value)).collect()),
            Json::Object(all) => (['{', '}'], all.iter().map(|(k, v)| (Some(k), v)).collect()),
        };

        let line = |spaces| format!("\n{:spaces$}", "");
        let inner = if let Layout::Indented(n) = layout { Layout::Indented(n + 4) } else { layout };
        out.push(brackets[0]);
        for (at, (key, value)) in items.into_iter().enumerate() {
            out.push_str(if at > 0 { "," } else { "" });
            match inner {
                Layout::Indented(spaces) => out.push_str(&line(spaces)),
                _ => out.push_str(if at > 0 { " " } else { "" }),
            }
            if let Some(key) = key {
                write_string(key, out);
                out.push_str(": ");
            }
            value.write(inner, out);
        }
        if let Layout::Indented(spaces) = layout {
            out.push_str(&line(spaces));
        }
        out.push(brackets[1]);
    }

    /// A text that sorts as the value does: a longer array or object after a shorter one.
    pub fn order_key(&self) -> String {
        let mut key = String::new();
        // PostgreSQL stores a scalar as an array of one element, which follows the empty array.
        if !matches!(self, Json::Array(all) if all.is_empty()) {
            self.write_order_key(&mut key);
        }
        key
    }

    fn write_order_key(&self, key: &mut String) {
        match self {
            Json::Array(all) => {
                let _ = write!(key, "h{:010}", all.len());
                all.iter().for_each(|element| element.write_order_key(key));
            }
            Json::Object(all) => {
                let _ = write!(key, "i{:010}", all.len());
                for (name, value) in all {
                    json_order::write_string(name, key);
                    value.write_order_key(key);
                }
            }
            scalar => json_order::write_key(&scalar.to_json(Layout::Line), key),
        }
    }

    /// The member or element that a step of a path names.
    pub fn child(&mut self, step: &str) -> Option<&mut Json> {
        match self {
            Json::Object(all) => {
                all.iter_mut().find(|(key, _)| key == step).map(|(_, value)| value)
            }
            Json::Array(all) => index(all.len(), step.parse().ok()?).map(|at| &mut all[at]),
            _ => None,
        }
    }

    pub fn descendant(&mut self, path: &[&str]) -> Option<&mut Json> {
        path.iter().try_fold(self, |value, step| value.child(step))
    }

    /// `@>`. At the top, an array also contains a scalar.
    pub fn contains(&self, other: &Json, is_top: bool) -> bool {
        match (self, other) {
            (Json::Object(own), Json::Object(wanted)) => wanted.iter().all(|(key, value)| {
                let found = own.binary_search_by(|member| key_order(&member.0, key));
                found.is_ok_and(|at| own[at].1.contains(value, false))
            }),
            (Json::Array(own), Json::Array(wanted)) => {
                wanted.iter().all(|value| own.iter().any(|item| item.contains(value, false)))
            }
            (Json::Array(own), _) if is_top && !other.is_container() => {
                own.iter().any(|item| item.contains(other, false))
            }
            (Json::Number(a), Json::Number(b)) => without_zeros(a) == without_zeros(b),
            (Json::String(a), Json::String(b)) => a == b,
            (Json::Bool(a), Json::Bool(b)) => a == b,
            (a, b) => matches!((a, b), (Json::Null, Json::Null)),
        }
    }

    /// `?`: whether it has this key, or this string as an element.
    pub fn has(&self, name: &str) -> bool {
        let is_name = |value: &Json| matches!(value, Json::String(text) if text == name);
        match self {
            Json::Object(all) => all.iter().any(|(key, _)| key == name),
            Json::Array(all) => all.iter().any(is_name),
            scalar => is_name(scalar),
        }
    }

    /// `||`.
    pub fn concat(self, other: Json) -> Json {
        let items = |value| if let Json::Array(all) = value { all } else { vec![value] };
        match (self, other) {
            (Json::Object(a), Json::Object(b)) => Json::object([a, b].concat()),
            (a, b) => Json::Array([items(a), items(b)].concat()),
        }
    }

    /// `-`: removes this key, or the elements that are this string.
    pub fn remove(&mut self, name: &str) -> Option<()> {
        match self {
            Json::Object(all) => all.retain(|(key, _)| key != name),
            Json::Array(all) => all.retain(|item| !matches!(item, Json::String(s) if s == name)),
            _ => return None,
        }
        Some(())
    }

    /// Replaces the child that a step names, or with None removes it. A missing one is only added
    /// if `creates` is set.
    pub fn set(&mut self, step: &str, value: Option<Json>, creates: bool) -> Option<()> {
        let exists = self.child(step).is_some();
        match (&mut *self, value) {
            _ if !exists && !creates => {}
            (Json::Object(all), Some(value)) => {
                all.push((step.to_owned(), value));
                *self = Json::object(std::mem::take(all));
            }
            (Json::Object(_), None) => self.remove(step)?,
            (Json::Array(all), value) => {
                let n: i64 = step.parse().ok()?;
                let end = if n < 0 { 0 } else { all.len() };
                all.splice(index(all.len(), n).map_or(end..end, |at| at..at + 1), value);
            }
            _ => {}
        }
        Some(())
    }

    /// `jsonb_insert`, which fails for a key that exists.
    pub fn insert(&mut self, step: &str, value: Json, is_after: bool) -> Option<()> {
        let exists = self.child(step).is_some();
        match self {
            Json::Array(all) if exists => {
                let at = index(all.len(), step.parse().ok()?)?;
                all.insert(at + usize::from(is_after), value);
                Some(())
            }
            _ if exists => None,
            _ => self.set(step, Some(value), true),
        }
    }

    pub fn strip_nulls(&mut self) {
        match self {
            Json::Object(all) => all.retain_mut(|(_, value)| {
                value.strip_nulls();
                !matches!(value, Json::Null)
            }),
            Json::Array(all) => all.iter_mut().for_each(Json::strip_nulls),
            _ => {}
        }
    }
}

fn key_order(a: &str, b: &str) -> Ordering {
    (a.len(), a).cmp(&(b.len(), b))
}

/// A negative index counts from the end.
pub(crate) fn index(len: usize, n: i64) -> Option<usize> {
    usize::try_from(if n < 0 { n + len as i64 } else { n }).ok().filter(|at| *at < len)
}

fn without_zeros(number: &str) -> &str {
    let has_fraction = number.contains('.') && !number.contains(['e', 'E']);
    if has_fraction { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

fn write_string(text: &str, out: &mut String) {
    if !text.contains(['\u{8}', '\u{c}']) {
        return quote(text, out);
    }
    out.push_str(&serde_json::Value::from(text).to_string());
}
