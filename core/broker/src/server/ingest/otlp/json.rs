//! Transcodes an OTLP/JSON request to Protobuf, so that both encodings share one mapping to rows.
//!
//! OTLP/JSON is proto3's JSON mapping, except that ids are hex and enums are integers. As in that
//! mapping, null is an absent field, and a name may also be in snake case.
//!
//! `serde_json` reads the scalars and skips unknown fields. Messages are walked here, because
//! its recursion limit is below the nesting that an attribute may have.

use super::Signal;
use super::json_names::{self, ANY_VALUE, FieldType, Fields};
use super::message::Decoded;
use super::row::DEPTH_MAX;
use crate::server::ingest::json::without_position;
use data_encoding::{BASE64_NOPAD, BASE64URL_NOPAD, HEXLOWER_PERMISSIVE};
use serde::Deserializer;
use serde::de::{IgnoredAny, Visitor};
use std::borrow::Cow;
use wellhead_registry::protobuf_wire::{Writer, put_tag, zigzag};

/// A level of an attribute takes up to three messages. A deeper message is left empty: it is part
/// of a value that exceeds `DEPTH_MAX`, for which `flatten` rejects the item.
const MESSAGE_DEPTH_MAX: u32 = 3 * (DEPTH_MAX + 4);
/// A message's length is a varint that is padded to this size, and filled in at the message's end.
const LENGTH_BYTES: usize = 5;

pub fn to_protobuf(signal: Signal, body: &[u8]) -> Decoded<Vec<u8>> {
    let mut transcoder = Transcoder { body, at: 0, field: "the request", out: Writer::default() };
    let outcome = transcoder.request(signal);
    let Transcoder { at, field, out, .. } = transcoder;
    outcome.map(|()| out.0).map_err(|reason| format!("{field}: {reason} near byte {at}"))
}

struct Transcoder<'a> {
    body: &'a [u8],
    at: usize,
    /// The innermost field that is being read, for errors.
    field: &'static str,
    out: Writer,
}

impl<'a> Transcoder<'a> {
    fn request(&mut self, signal: Signal) -> Decoded<()> {
        self.members(json_names::request(signal), 0)?;
        self.peek().map_or(Ok(()), |_| Err("expected the end of the body".to_owned()))
    }

    fn members(&mut self, fields: Fields, depth: u32) -> Decoded<()> {
        self.sequence(b'{', b'}', &mut |this| {
            let key = string(this.token()?)?;
            this.expect(b':')?;
            match fields.iter().find(|(name, ..)| is_name(&key, name)) {
                Some(&(name, number, ty)) if this.peek() != Some(b'n') => {
                    let outer = std::mem::replace(&mut this.field, name);
                    this.value(number, ty, depth)?;
                    this.field = outer;
                }
                _ => _ = this.token()?,
            }
            Ok(())
        })
    }

    fn value(&mut self, number: u32, ty: FieldType, depth: u32) -> Decoded<()> {
        match ty {
            FieldType::Message(fields) => self.message(number, fields, depth + 1)?,
            FieldType::AnyValue => self.message(number, ANY_VALUE, depth + 1)?,
            FieldType::Repeated(element) => {
                self.sequence(b'[', b']', &mut |this| this.value(number, *element, depth))?;
            }
            FieldType::OtherSignal => return Err("it belongs to another path".to_owned()),

            FieldType::Text => {
                let text = string(self.token()?)?;
                self.out.bytes(number, &text);
            }
            FieldType::Id => {
                let id = HEXLOWER_PERMISSIVE.decode(&string(self.token()?)?);
                self.out.bytes(number, &id.map_err(|_| "expected an id in hex")?);
            }
            FieldType::Bytes => {
                let bytes = from_base64(&string(self.token()?)?).ok_or("expected base64")?;
                self.out.bytes(number, &bytes);
            }
            FieldType::Bool => match self.token()? {
                b"true" => self.out.number(number, 1),
                b"false" => self.out.number(number, 0),
                _ => return Err("expected true or false".to_owned()),
            },
            _ => self.number(number, ty)?,
        }
        Ok(())
    }

    fn number(&mut self, number: u32, ty: FieldType) -> Decoded<()> {
        let token = self.token()?;
        let digits = if token.starts_with(b"\"") { string(token)? } else { token.into() };
        let (text, out) = (&*String::from_utf8_lossy(&digits), &mut self.out);
        match ty {
            FieldType::Enum => out.number(number, integer::<i32>(text)?.into()),
            FieldType::Uint32 => out.number(number, integer::<u32>(text)?.into()),
            FieldType::Sint32 => out.number(number, zigzag(integer::<i32>(text)?.into()) as i64),
            FieldType::Int64 => out.number(number, integer(text)?),
            FieldType::Uint64 => out.number(number, integer::<u64>(text)? as i64),
            FieldType::Fixed32 => put_fixed(number, &integer::<u32>(text)?.to_le_bytes(), out),
            FieldType::Fixed64 => put_fixed(number, &integer::<u64>(text)?.to_le_bytes(), out),
            FieldType::Sfixed64 => put_fixed(number, &integer::<i64>(text)?.to_le_bytes(), out),
            _ => put_fixed(number, &double(text)?.to_le_bytes(), out),
        }
        Ok(())
    }

    fn message(&mut self, number: u32, fields: Fields, depth: u32) -> Decoded<()> {
        put_tag(number, 2, &mut self.out.0);
        let start = self.out.0.len();
        self.out.0.extend([0; LENGTH_BYTES]);
        self.members(if depth > MESSAGE_DEPTH_MAX { &[] } else { fields }, depth)?;

        let mut length = self.out.0.len() - start - LENGTH_BYTES;
        for (at, byte) in self.out.0[start..][..LENGTH_BYTES].iter_mut().enumerate() {
            *byte = length as u8 & 0x7f | u8::from(at + 1 < LENGTH_BYTES) << 7;
            length >>= 7;
        }
        Ok(())
    }

    /// Reads the members of an object, or the elements of an array.
    fn sequence(
        &mut self,
        open: u8,
        close: u8,
        item: &mut dyn FnMut(&mut Self) -> Decoded<()>,
    ) -> Decoded<()> {
        self.expect(open)?;
        let mut has_more = self.peek() != Some(close);
        while has_more {
            item(self)?;
            has_more = self.take(b',');
        }
        self.expect(close)
    }

    /// The text of the next value, whose syntax is valid.
    fn token(&mut self) -> Decoded<&'a [u8]> {
        self.peek();
        let rest = &self.body[self.at..];
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next().ok_or("expected a value")?.map_err(|e| without_position(&e))?;
        self.at += values.byte_offset();
        Ok(&rest[..values.byte_offset()])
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

    fn expect(&mut self, delimiter: u8) -> Decoded<()> {
        let error = || format!("expected `{}`", char::from(delimiter));
        self.take(delimiter).then_some(()).ok_or_else(error)
    }
}

/// Whether a key is this lowerCamelCase name, or the same in snake case.
fn is_name(key: &[u8], name: &str) -> bool {
    let in_snake_case = name.bytes().flat_map(|letter| {
        letter.is_ascii_uppercase().then_some(b'_').into_iter().chain([letter.to_ascii_lowercase()])
    });
    key == name.as_bytes() || key.len() > name.len() && in_snake_case.eq(key.iter().copied())
}

/// Keeps invalid UTF-8 and unpaired surrogates, which `flatten` repairs and reports.
fn string(token: &[u8]) -> Decoded<Cow<'_, [u8]>> {
    struct Unescaped;
    impl Visitor<'_> for Unescaped {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a string")
        }
        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }
    }

    match token {
        [b'"', text @ .., b'"'] if !text.contains(&b'\\') => Ok(text.into()),
        [b'"', ..] => {
            let text = serde_json::Deserializer::from_slice(token).deserialize_bytes(Unescaped);
            text.map(Cow::Owned).map_err(|e| without_position(&e))
        }
        _ => Err("expected a string".to_owned()),
    }
}

/// Either alphabet, with or without padding.
fn from_base64(text: &[u8]) -> Option<Vec<u8>> {
    let text = text.strip_suffix(b"==").or(text.strip_suffix(b"=")).unwrap_or(text);
    BASE64_NOPAD.decode(text).or_else(|_| BASE64URL_NOPAD.decode(text)).ok()
}

/// Also a whole number with a fraction or an exponent, such as `1.7e18`.
fn integer<T: TryFrom<i128>>(text: &str) -> Decoded<T> {
    let whole = || text.parse::<f64>().ok().filter(|x| x.fract() == 0.0).map(|x| x as i128);
    let value = text.parse().ok().or_else(whole).ok_or("expected an integer")?;
    T::try_from(value).map_err(|_| "the integer is out of range".to_owned())
}

fn double(text: &str) -> Decoded<f64> {
    let is_valid = |x: &f64| x.is_finite() || matches!(text, "NaN" | "Infinity" | "-Infinity");
    text.parse().ok().filter(is_valid).ok_or_else(|| "expected a double".to_owned())
}

fn put_fixed(number: u32, bytes: &[u8], out: &mut Writer) {
    put_tag(number, if bytes.len() == 4 { 5 } else { 1 }, &mut out.0);
    out.0.extend(bytes);
}
