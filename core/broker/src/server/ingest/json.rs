//! Splits a JSON body into objects and validates them. A record's value is its object's text.

use super::batcher::Batcher;
use super::error::{IngestError, IngestResult, Warnings};
use super::params::Params;
use serde::Deserializer;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use std::borrow::Cow;
use std::fmt;
use wellhead_base::Code;

pub(super) fn split(
    body: &[u8],
    params: &Params,
    batcher: &mut Batcher<'_>,
) -> IngestResult<Warnings> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let mut splitter = Splitter { body, at: 0, params, batcher, warnings: Warnings::default() };
    if params.is_one_event {
        splitter.event_data()?;
    } else if params.is_json_lines {
        splitter.lines()?;
    } else {
        splitter.values()?;
    }
    Ok(splitter.warnings)
}

struct Splitter<'a, 'p> {
    body: &'a [u8],
    /// The offset of the current record or delimiter.
    at: usize,
    params: &'a Params,
    batcher: &'a mut Batcher<'p>,
    warnings: Warnings,
}

impl Splitter<'_, '_> {
    /// The records of several objects would share one id.
    fn event_data(&mut self) -> IngestResult<()> {
        let is_object = self.peek() == Some(b'{');
        if is_object {
            self.value()?;
        }
        if !is_object || self.peek().is_some() {
            return Err(IngestError::invalid(
                "a request with ce- headers is one CloudEvent, so its body must be one JSON \
                 object. Send several events as application/cloudevents-batch+json",
            ));
        }
        Ok(())
    }

    /// One object per line.
    fn lines(&mut self) -> IngestResult<()> {
        for line in self.body.split(|byte| *byte == b'\n') {
            if !line.trim_ascii().is_empty() {
                self.record(line)?;
            }
            self.at += line.len() + 1;
        }
        Ok(())
    }

    /// Any sequence of objects and arrays of objects.
    fn values(&mut self) -> IngestResult<()> {
        while self.peek().is_some() {
            if self.take(b'[') { self.elements() } else { self.value() }?;
        }
        Ok(())
    }

    fn elements(&mut self) -> IngestResult<()> {
        let mut is_first = true;
        while !self.take(b']') {
            if !std::mem::take(&mut is_first) && !self.take(b',') {
                return Err(self.syntax_error("expected `,` or `]`", self.at));
            }
            self.value()?;
        }
        Ok(())
    }

    /// A syntax error always fails the request, because the next object cannot be found.
    fn value(&mut self) -> IngestResult<()> {
        self.peek();
        let rest = &self.body[self.at..];
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        match values.next() {
            Some(Ok(_)) => self.record(&rest[..values.byte_offset()])?,
            Some(Err(e)) => {
                let lines = rest.split_inclusive(|b| *b == b'\n').take(e.line().saturating_sub(1));
                let offset = lines.map(<[u8]>::len).sum::<usize>() + e.column().saturating_sub(1);
                return Err(self.syntax_error(&without_position(&e), self.at + offset));
            }
            None => return Err(self.syntax_error("the array is not closed", self.at)),
        }
        self.at += values.byte_offset();
        Ok(())
    }

    /// Skips whitespace.
    fn peek(&mut self) -> Option<u8> {
        self.at = self.body.len() - self.body[self.at..].trim_ascii_start().len();
        self.body.get(self.at).copied()
    }

    fn take(&mut self, delimiter: u8) -> bool {
        let is_next = self.peek() == Some(delimiter);
        self.at += usize::from(is_next);
        is_next
    }

    fn record(&mut self, bytes: &[u8]) -> IngestResult<()> {
        let Err(mut error) = self.append(bytes) else { return Ok(()) };
        if self.batcher.is_out_of_memory {
            return Err(error);
        }
        if self.warnings.rejected > 0 {
            // Only the first reason is reported, and finding a position scans the body.
            self.warnings.rejected += 1;
            return Ok(());
        }
        let (line, column) = self.position(self.at);
        if !self.params.is_json_lines {
            error.message = format!("{} (the value at column {column})", error.message);
        }
        if !self.params.skips_invalid {
            return Err(error.at_line(line));
        }
        self.warnings.reject(&format_args!("line {line}: {}", error.message));
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> IngestResult<()> {
        let mut text =
            str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::from);
        replace_unpaired_surrogates(&mut text);
        let is_repaired = matches!(text, Cow::Owned(_));
        let key = self.key_of(&text).map_err(|e| IngestError::new(Code::INVALID_RECORD, e))?;
        // Tools print one record per line. Valid JSON has line breaks only between its tokens.
        if !self.params.is_json_lines && text.contains('\n') {
            text = text.lines().map(str::trim_ascii).collect();
        }
        self.batcher.append(key.as_deref().map(str::as_bytes), text.trim_ascii().as_bytes())?;
        self.warnings.repaired += u64::from(is_repaired);
        Ok(())
    }

    /// Checks that the text is one JSON object, and returns its key.
    fn key_of(&self, text: &str) -> Result<Option<String>, String> {
        let (field, is_line) = (self.params.key.as_deref(), self.params.is_json_lines);
        match (text.trim_start().starts_with('{'), is_line) {
            (false, true) => {
                return Err(
                    "expected one JSON object per line; an array needs application/json".into()
                );
            }
            (false, false) => return Err("expected a JSON object".into()),
            // Its syntax was checked to find its end.
            (true, false) if field.is_none() => return Ok(None),
            (true, _) => {}
        }
        let mut parser = serde_json::Deserializer::from_str(text);
        let key =
            parser.deserialize_map(KeyFinder(field)).and_then(|key| parser.end().map(|()| key));
        match (key, field) {
            (Err(e), _) if is_line => {
                Err(format!("{} at column {}", without_position(&e), e.column()))
            }
            (Err(e), _) => Err(without_position(&e)),
            (Ok(None), Some(field)) => Err(format!("the key field {field:?} is missing")),
            (Ok(key), _) => Ok(key),
        }
    }

    fn syntax_error(&self, reason: &str, offset: usize) -> IngestError {
        let (line, column) = self.position(offset);
        IngestError::new(Code::INVALID_RECORD, format!("{reason} at column {column}")).at_line(line)
    }

    /// The line and column, counted from 1.
    fn position(&self, offset: usize) -> (usize, usize) {
        let lines = self.body[..offset.min(self.body.len())].split(|byte| *byte == b'\n');
        lines.fold((0, 0), |(number, _), line| (number + 1, line.len() + 1))
    }
}

/// JavaScript writes such an escape for a truncated emoji. No query could read its string.
fn replace_unpaired_surrogates(json: &mut Cow<'_, str>) {
    const ESCAPE_BYTES: usize = r"\ufffd".len();
    let mut from = 0;
    while let Some(at) = json.get(from..).and_then(|rest| Some(from + rest.find('\\')?)) {
        let unit = |at: usize| {
            u16::from_str_radix(json.get(at..at + ESCAPE_BYTES)?.strip_prefix(r"\u")?, 16).ok()
        };
        // The escaped character may be a backslash.
        from = at + 2;
        match unit(at) {
            Some(0xd800..0xdc00) if matches!(unit(at + ESCAPE_BYTES), Some(0xdc00..0xe000)) => {
                from += ESCAPE_BYTES;
            }
            Some(0xd800..0xe000) => json.to_mut().replace_range(at..at + ESCAPE_BYTES, r"\ufffd"),
            _ => {}
        }
    }
}

pub(super) fn without_position(error: &serde_json::Error) -> String {
    let mut text = error.to_string();
    text.truncate(text.rfind(" at line ").unwrap_or(text.len()));
    text
}

/// Skips all fields of an object but the named one.
struct KeyFinder<'a>(Option<&'a str>);

#[derive(serde::Deserialize)]
struct FieldName<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Visitor<'de> for KeyFinder<'_> {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut key = None;
        while let Some(FieldName(name)) = fields.next_key()? {
            if Some(&*name) == self.0 {
                key = Some(fields.next_value_seed(KeyText)?);
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(key)
    }
}

/// Reads a key. Rounding could merge distinct keys that are other numbers.
struct KeyText;

impl<'de> serde::de::DeserializeSeed<'de> for KeyText {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<String, D::Error> {
        value.deserialize_any(self)
    }
}

impl Visitor<'_> for KeyText {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a 64-bit integer as the key")
    }
    fn visit_str<E>(self, key: &str) -> Result<String, E> {
        Ok(key.to_owned())
    }
    fn visit_i64<E>(self, key: i64) -> Result<String, E> {
        Ok(key.to_string())
    }
    fn visit_u64<E>(self, key: u64) -> Result<String, E> {
        Ok(key.to_string())
    }
}
