//! Events as serde enums. A variant's name is the event's type, and its content is the JSON value.

use super::{EventStore, Expected, History, NewEvent, RecordedEvent, Version};
use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, IgnoredAny, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use wellhead_base::{Code, Error, Result};

/// An enum's value, encoded for an append. `#[serde(rename)]` gives a variant its stored name.
#[derive(Clone, Debug)]
pub struct EncodedEvent {
    event_type: String,
    value: Vec<u8>,
}

impl EncodedEvent {
    /// Fails with `VALUE_SERIALIZATION` unless decoding gives an equal event. That refuses a NaN,
    /// a skipped field with a value, and anything but an enum in serde's default representation.
    pub fn new<E: Serialize + DeserializeOwned + PartialEq>(event: &E) -> Result<Self> {
        let refused = |why: &dyn std::fmt::Display| {
            let reason = format!("cannot store a {}: {why}", std::any::type_name::<E>());
            Error::new(Code::VALUE_SERIALIZATION, reason)
        };
        let json = serde_json::to_vec(event).map_err(|e| refused(&e))?;
        let encoded = Self::from_tagged(&json).ok_or_else(|| refused(&NOT_AN_ENUM))?;
        match E::deserialize(Variant { name: &encoded.event_type, json: &encoded.value }) {
            Ok(decoded) if decoded == *event => Ok(encoded),
            Ok(_) => Err(refused(&format_args!(
                "{} would be read back with other contents; look for a skipped field or a NaN",
                encoded.event_type
            ))),
            Err(e) => Err(refused(&format_args!("it could not be read back: {e}"))),
        }
    }

    /// The event to append, to which you can add an id, headers or a timestamp.
    pub fn event(&self) -> NewEvent<'_> {
        NewEvent::new(&self.value).event_type(&*self.event_type).content_type("application/json")
    }

    pub(crate) fn all<E: Serialize + DeserializeOwned + PartialEq>(all: &[E]) -> Result<Vec<Self>> {
        all.iter().map(Self::new).collect()
    }

    /// Splits `{"Name":CONTENT}`, or the `"Name"` of a unit variant.
    fn from_tagged(json: &[u8]) -> Option<Self> {
        let Some(member) = json.strip_prefix(b"{").and_then(|rest| rest.strip_suffix(b"}")) else {
            return Some(Self {
                event_type: serde_json::from_slice(json).ok()?,
                value: "{}".into(),
            });
        };
        let mut names = serde_json::Deserializer::from_slice(member).into_iter();
        let event_type = names.next()?.ok()?;
        Some(Self { event_type, value: member[names.byte_offset()..].strip_prefix(b":")?.into() })
    }
}

impl EventStore {
    /// Appends values of an enum, as [`EncodedEvent`]s without ids.
    pub fn append_typed<E: Serialize + DeserializeOwned + PartialEq>(
        &self,
        key: impl AsRef<[u8]>,
        events: &[E],
        expected: impl Into<Expected>,
    ) -> Result<Version> {
        let encoded = EncodedEvent::all(events)?;
        self.append(key, &encoded.iter().map(EncodedEvent::event).collect::<Vec<_>>(), expected)
    }
}

impl RecordedEvent {
    /// The variant that the event's type names. Fails with `VALUE_DESERIALIZATION` for a record
    /// without a type, an unknown type, or a value that does not fit.
    pub fn decode<E: DeserializeOwned>(&self) -> Result<E> {
        let (Some(name), Some(json)) = (self.event_type(), &self.value) else {
            let missing = if self.value.is_some() { "type (the header ce_type)" } else { "value" };
            return Err(self.undecodable(&format_args!("it has no {missing}")));
        };
        E::deserialize(Variant { name, json }).map_err(|e| self.undecodable(&e))
    }

    fn undecodable(&self, why: &dyn std::fmt::Display) -> Error {
        let reason = format!(
            "cannot decode the event at offset {} of partition {}: {why}. To read past it, call \
             `decode` on each event",
            self.offset, self.partition
        );
        Error::new(Code::VALUE_DESERIALIZATION, reason)
    }
}

impl History {
    /// Decodes all events. See [`RecordedEvent::decode`].
    pub fn decode<E: DeserializeOwned>(&self) -> Result<Vec<E>> {
        self.events.iter().map(RecordedEvent::decode).collect()
    }
}

impl Serialize for Version {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Version {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

const NOT_AN_ENUM: &str = "events must be an enum without #[serde(tag)] or #[serde(untagged)]";

type JsonResult<T> = Result<T, serde_json::Error>;
type JsonReader<'de> = serde_json::Deserializer<serde_json::de::SliceRead<'de>>;

/// Presents an event's type and value to serde as an enum.
#[derive(Clone, Copy)]
struct Variant<'de> {
    name: &'de str,
    json: &'de [u8],
}

impl<'de> Variant<'de> {
    fn content<T>(self, read: impl FnOnce(&mut JsonReader<'de>) -> JsonResult<T>) -> JsonResult<T> {
        let mut reader = JsonReader::from_slice(self.json);
        let content = read(&mut reader)?;
        reader.end().map(|()| content)
    }
}

impl<'de> Deserializer<'de> for Variant<'de> {
    type Error = serde_json::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> JsonResult<V::Value> {
        Err(de::Error::custom(NOT_AN_ENUM))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> JsonResult<V::Value> {
        visitor.visit_enum(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'de> {
    type Error = serde_json::Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> JsonResult<(S::Value, Self)> {
        Ok((seed.deserialize(StrDeserializer::<Self::Error>::new(self.name))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'de> {
    type Error = serde_json::Error;

    fn unit_variant(self) -> JsonResult<()> {
        self.content(|json| IgnoredAny::deserialize(json).map(drop))
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> JsonResult<S::Value> {
        self.content(|json| seed.deserialize(json))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> JsonResult<V::Value> {
        self.content(|json| json.deserialize_tuple(len, visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> JsonResult<V::Value> {
        self.content(|json| json.deserialize_struct("event", fields, visitor))
    }
}
