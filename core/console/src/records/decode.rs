//! Turns keys and values into text. JSON stays text too, since JavaScript rounds 64-bit integers.

use crate::session::Session;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use wellhead_base::Result;
use wellhead_sql::SqlType;
use wellhead_streams::format::{JsonRenderer, check_json};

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
    format: &'static str,
    pub schema_id: Option<u32>,
    bytes: usize,
    truncated: bool,
}

impl Decoder {
    pub fn new(session: &Session, subject: String, format: Format) -> Result<Decoder> {
        let registry = session.registry.as_ref().filter(|_| format == Format::Auto);
        let renderer = registry.map(|r| JsonRenderer::new(r.alias())).transpose()?;
        let (decoded_ids, unknown_ids, problem) = Default::default();
        Ok(Decoder { format, subject, renderer, decoded_ids, unknown_ids, problem })
    }

    pub fn decode<'a>(&mut self, bytes: &'a [u8]) -> Payload<'a> {
        match self.by_registry(bytes) {
            Some((id, json)) => {
                Payload { schema_id: Some(id), ..Payload::new(bytes, json.into(), "json") }
            }
            None => Payload::plain(bytes, self.format),
        }
    }

    /// The payloads that may be displayed as this text. None if they cannot be listed.
    pub fn encodings(&self, text: &str) -> Option<Vec<Vec<u8>>> {
        let may_have_schema = self.renderer.is_some() && check_json(text).is_ok();
        let binary = HEXLOWER.decode(text.as_bytes()).ok();
        (!may_have_schema && !text.contains(char::REPLACEMENT_CHARACTER))
            .then(|| binary.into_iter().chain([text.into()]).collect())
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
    fn new(bytes: &[u8], text: Cow<'a, str>, format: &'static str) -> Self {
        Payload { text, format, schema_id: None, bytes: bytes.len(), truncated: false }
    }

    /// Decodes without a registry.
    pub fn plain(bytes: &'a [u8], format: Format) -> Self {
        // Control characters below the tab mark binary data. Logs contain others, such as ESC.
        let is_text = |_: &&str| bytes.iter().fold(u8::MAX, |least, b| least.min(*b)) >= b'\t';
        let text = match format {
            Format::Auto => str::from_utf8(bytes).ok().filter(is_text).map(Cow::from),
            Format::Text => Some(String::from_utf8_lossy(bytes)),
            Format::Hex => None,
        };
        match text {
            Some(text) => Payload::new(bytes, text, "text"),
            None => Payload::new(bytes, HEXLOWER.encode(bytes).into(), "hex"),
        }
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
