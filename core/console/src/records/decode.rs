//! Turns keys and values into text. JSON stays text too, since JavaScript rounds 64-bit integers.

use super::binary::{self, GUESSED_WIDTHS, INTEGER_WIDTHS};
use super::escapes::unescape;
use crate::session::Session;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::borrow::Cow;
use wellhead_base::Result;
use wellhead_formats::format::{JsonRenderer, check_json};
use wellhead_sql::SqlType;

/// Binary data can look like Confluent's wire format, with another schema id in each record.
const UNKNOWN_IDS_MAX: usize = 100;

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// The schema registry, then text, then hexadecimal.
    #[default]
    Auto,
    Text,
    Hex,
    /// This and `Uuid` show a payload of another length as text or hexadecimal.
    Integer,
    Uuid,
}

#[derive(Deserialize)]
pub struct Formats {
    /// For headers, and the default of the other two.
    #[serde(default)]
    pub format: Format,
    key_format: Option<Format>,
    value_format: Option<Format>,
}

impl Formats {
    /// For keys and for values.
    pub fn decoders(&self, session: &Session, topic: &str) -> Result<(Decoder, Decoder)> {
        let decoder = |part, format: Option<Format>| {
            Decoder::new(session, format!("{topic}-{part}"), format.unwrap_or(self.format))
        };
        Ok((decoder("key", self.key_format)?, decoder("value", self.value_format)?))
    }
}

/// Decodes either the keys or the values of one topic.
pub struct Decoder {
    format: Format,
    subject: String,
    renderer: Option<JsonRenderer>,
    decoded_ids: Vec<u32>,
    unknown_ids: Vec<u32>,
    /// Why some payload could not be decoded with the registry.
    pub problem: Option<String>,
}

#[derive(Serialize)]
pub struct Payload<'a> {
    pub text: Cow<'a, str>,
    #[serde(skip)]
    pub raw: &'a [u8],
    pub format: &'static str,
    pub schema_id: Option<u32>,
    bytes: usize,
    truncated: bool,
}

impl Decoder {
    fn new(session: &Session, subject: String, format: Format) -> Result<Decoder> {
        let registry = session.registry.as_ref().filter(|_| format == Format::Auto);
        let renderer = registry.map(|r| JsonRenderer::new(r.alias())).transpose()?;
        let (decoded_ids, unknown_ids, problem) = Default::default();
        Ok(Decoder { format, subject, renderer, decoded_ids, unknown_ids, problem })
    }

    pub fn decode<'a>(&mut self, bytes: &'a [u8]) -> Payload<'a> {
        match self.by_registry(bytes) {
            Some((id, json)) => Payload {
                schema_id: Some(id),
                ..Payload::new(bytes, readable(json.into()), "json")
            },
            None => Payload::plain(bytes, self.format),
        }
    }

    /// A payload for the browser.
    pub fn display(&mut self, bytes: Option<&[u8]>, chars_max: usize) -> Value {
        let Some(payload) = bytes.map(|bytes| self.decode(bytes)) else { return Value::Null };
        let mut shown = json!(payload.display(chars_max));
        if let Some(guess) = payload.guess().filter(|_| self.format == Format::Auto) {
            shown["guess"] = guess.into();
        }
        shown
    }

    /// The payloads that a user can mean by this text.
    pub fn parse(&self, text: &str) -> Vec<Vec<u8>> {
        let mut all = match self.format {
            Format::Text => Vec::new(),
            Format::Auto => binary::parse(text, &GUESSED_WIDTHS),
            Format::Integer => binary::parse(text, &INTEGER_WIDTHS),
            Format::Hex | Format::Uuid => binary::parse(text, &[]),
        };
        all.extend((self.format != Format::Hex).then(|| text.into()));
        all
    }

    /// Those, and the payloads that may be displayed as the text. None if they cannot be listed.
    pub fn encodings(&self, text: &str) -> Option<Vec<Vec<u8>>> {
        let is_ambiguous =
            (self.renderer.is_some() || !text.is_ascii()) && check_json(text).is_ok();
        let binary = HEXLOWER.decode(text.as_bytes()).ok();
        (!is_ambiguous && !text.contains(char::REPLACEMENT_CHARACTER))
            .then(|| binary.into_iter().chain(self.parse(text)).collect())
    }

    /// The columns of a schema that decoded a payload.
    pub fn columns(&self, schema_id: u32) -> Result<Vec<(String, SqlType)>> {
        self.renderer.as_ref().map_or(Ok(Vec::new()), |r| r.columns(&self.subject, schema_id))
    }

    fn by_registry(&mut self, bytes: &[u8]) -> Option<(u32, String)> {
        let renderer = self.renderer.as_mut()?;
        let id = u32::from_be_bytes(*bytes.strip_prefix(&[0])?.first_chunk()?);
        let is_known = self.decoded_ids.contains(&id);
        // Small big-endian integers begin with an id of 0, which no registry assigns.
        if id == 0 || !is_known && self.unknown_ids.len() >= UNKNOWN_IDS_MAX {
            return None;
        }
        let why = match renderer.json(&self.subject, bytes).transpose()? {
            Ok(Ok(json)) => {
                self.decoded_ids.extend((!is_known).then_some(id));
                return Some((id, json));
            }
            Ok(Err(why)) => why,
            Err(e) => {
                // Otherwise every record would wait for the registry.
                self.renderer = None;
                e.message().to_owned()
            }
        };
        if !is_known && !self.unknown_ids.contains(&id) {
            self.unknown_ids.push(id);
        }
        self.problem.get_or_insert_with(|| format!("Some records are not decoded: {why}"));
        None
    }
}

impl<'a> Payload<'a> {
    fn new(raw: &'a [u8], text: Cow<'a, str>, format: &'static str) -> Self {
        Payload { text, raw, format, schema_id: None, bytes: raw.len(), truncated: false }
    }

    /// Decodes without a registry.
    pub fn plain(bytes: &'a [u8], format: Format) -> Self {
        // Control characters below the tab mark binary data. Logs contain others, such as ESC.
        let is_text = |_: &&str| bytes.iter().fold(u8::MAX, |least, b| least.min(*b)) >= b'\t';
        let text = || Some((readable(str::from_utf8(bytes).ok().filter(is_text)?.into()), "text"));
        let or_text = |id: Option<String>, name| id.map(|id| (id.into(), name)).or_else(text);
        let decoded = match format {
            Format::Auto => text(),
            Format::Text => Some((String::from_utf8_lossy(bytes), "text")),
            Format::Hex => None,
            Format::Integer => or_text(binary::integer(bytes, &INTEGER_WIDTHS), "integer"),
            Format::Uuid => or_text(binary::uuid(bytes), "uuid"),
        };
        let (text, format) = decoded.unwrap_or_else(|| (HEXLOWER.encode(bytes).into(), "hex"));
        Payload::new(bytes, text, format)
    }

    pub fn is_binary(&self) -> bool {
        self.format == "hex"
    }

    /// Binary data as the integer or UUID that its length suggests.
    pub fn guess(&self) -> Option<String> {
        let bytes = self.is_binary().then_some(self.raw)?;
        binary::integer(bytes, &GUESSED_WIDTHS).or_else(|| binary::uuid(bytes))
    }

    /// Recognizes JSON, and truncates the text.
    pub fn display(&self, chars_max: usize) -> Payload<'_> {
        let is_json =
            self.text.trim_start().starts_with(['{', '[']) && check_json(&self.text).is_ok();
        let end = self.text.char_indices().nth(chars_max).map(|(at, _)| at);
        Payload {
            text: self.text[..end.unwrap_or(self.text.len())].into(),
            format: if is_json { "json" } else { self.format },
            truncated: end.is_some(),
            ..*self
        }
    }
}

/// Unescapes the characters beyond ASCII, which leaves JSON valid.
fn readable(text: Cow<'_, str>) -> Cow<'_, str> {
    let resolve = || unescape(&text, |c| !c.is_ascii() && !c.is_control());
    text.contains("\\u").then(resolve).flatten().map_or(text, Cow::from)
}
