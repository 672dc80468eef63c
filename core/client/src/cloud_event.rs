//! Reads a CloudEvent in the structured mode of Kafka's protocol binding, in which the record's
//! value is a JSON envelope with the attributes and the data. Event stores and queries present it
//! in binary mode, where the attributes are headers and the value is the data.

use data_encoding::BASE64;
use serde_json::{Deserializer, Value};
use std::borrow::Cow;

pub(crate) const CONTENT_TYPE_HEADER: &str = "content-type";
const MEDIA_TYPE_PREFIX: &[u8] = b"application/cloudevents";

/// A header's name and value.
pub type OwnedHeader = (String, Option<Vec<u8>>);

/// An event in the JSON format of CloudEvents 1.0.
pub struct Envelope<'a> {
    members: Vec<Member<'a>>,
}

struct Member<'a> {
    name: String,
    value: Value,
    /// Unlike `value`, it has all digits of a number.
    text: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// None unless the content type announces an envelope, and the value is one.
    pub fn of<'h>(
        value: Option<&'a [u8]>,
        headers: impl Iterator<Item = (&'h str, Option<&'h [u8]>)>,
    ) -> Option<Envelope<'a>> {
        let content_type = headers.filter(|(name, _)| *name == CONTENT_TYPE_HEADER).last()?.1?;
        let prefix = content_type.get(..MEDIA_TYPE_PREFIX.len())?;
        Envelope::parse(value.filter(|_| prefix.eq_ignore_ascii_case(MEDIA_TYPE_PREFIX))?)
    }

    fn parse(json: &'a [u8]) -> Option<Envelope<'a>> {
        let (mut members, mut rest) = (Vec::new(), json.trim_ascii().strip_prefix(b"{")?);
        loop {
            let Value::String(name) = next_value(&mut rest)?.0 else { return None };
            rest = rest.strip_prefix(b":")?;
            let (value, text) = next_value(&mut rest)?;
            members.extend((!value.is_null()).then_some(Member { name, value, text }));
            let Some(more) = rest.strip_prefix(b",") else { break };
            rest = more;
        }
        Some(Envelope { members }).filter(|envelope| rest == b"}" && envelope.has("specversion"))
    }

    /// Whether it has this member with a value other than null.
    pub fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// The value in binary mode. An event without data has an empty one, since a null value would
    /// be a tombstone. None if its base64 is invalid.
    pub fn data(&self) -> Option<Cow<'a, [u8]>> {
        if let Some(encoded) = self.get("data_base64") {
            return BASE64.decode(encoded.value.as_str()?.as_bytes()).ok().map(Cow::Owned);
        }
        let media_type = self.content_type().split(';').next().unwrap_or_default();
        let is_json = media_type.trim().to_ascii_lowercase().ends_with("json");
        Some(match self.get("data") {
            Some(Member { value: Value::String(text), .. }) if !is_json => {
                Cow::Owned(text.clone().into_bytes())
            }
            Some(data) => Cow::Borrowed(data.text),
            None => Cow::Borrowed(if is_json { b"{}" } else { b"" }),
        })
    }

    /// The record's own headers, with a header for each attribute. The content type remains.
    pub fn with_attributes<'h>(
        &self,
        own: impl Iterator<Item = (&'h str, Option<&'h [u8]>)>,
    ) -> Vec<OwnedHeader> {
        let is_attribute =
            |m: &&Member<'_>| !matches!(&*m.name, "data" | "data_base64" | "datacontenttype");
        let header = |m: &Member<'_>| {
            let text = m.value.as_str().map_or(m.text, str::as_bytes);
            (format!("ce_{}", m.name), Some(text.to_vec()))
        };
        let attributes: Vec<_> = self.members.iter().filter(is_attribute).map(header).collect();
        let own = own.filter(|(name, _)| attributes.iter().all(|(copy, _)| copy != name));
        let mut all: Vec<_> =
            own.map(|(name, value)| (name.into(), value.map(Vec::from))).collect();
        all.extend(attributes);
        all
    }

    /// The headers in binary mode, whose content type is that of the data.
    pub fn binary_headers<'h>(
        &self,
        own: impl Iterator<Item = (&'h str, Option<&'h [u8]>)>,
    ) -> Vec<OwnedHeader> {
        let mut all = self.with_attributes(own.filter(|(name, _)| *name != CONTENT_TYPE_HEADER));
        all.push((CONTENT_TYPE_HEADER.to_owned(), Some(self.content_type().into())));
        all
    }

    fn content_type(&self) -> &str {
        self.get("datacontenttype").and_then(|m| m.value.as_str()).unwrap_or("application/json")
    }

    fn get(&self, name: &str) -> Option<&Member<'a>> {
        self.members.iter().rfind(|member| member.name == name)
    }
}

/// Takes a JSON value and the white space around it.
fn next_value<'a>(json: &mut &'a [u8]) -> Option<(Value, &'a [u8])> {
    let mut values = Deserializer::from_slice(json).into_iter();
    let value = values.next()?.ok()?;
    let (text, rest) = json.split_at(values.byte_offset());
    *json = rest.trim_ascii_start();
    Some((value, text.trim_ascii_start()))
}
