//! Reads the fields of an OTLP message by number, without copying. They may come in any order.

use wellhead_registry::protobuf_wire::{Fields, Value};

/// Higher field numbers are from a later version of OTLP, and are skipped.
const FIELD_NUMBER_MAX: usize = 16;

/// Fails with the reason why the message is malformed.
pub type Decoded<T> = Result<T, String>;

/// A message whose framing is valid. An absent field has its default value.
pub struct Message<'a> {
    bytes: &'a [u8],
    last_values: [Option<Value<'a>>; FIELD_NUMBER_MAX + 1],
    /// A bit for each field that occurs more than once.
    repeated: u32,
}

impl<'a> Message<'a> {
    pub fn parse(bytes: &'a [u8]) -> Decoded<Message<'a>> {
        let mut message = Message { bytes, last_values: Default::default(), repeated: 0 };
        let mut fields = Fields::new(bytes);
        while let Some((number, value)) = fields.next()? {
            if let Some(last) = message.last_values.get_mut(number as usize) {
                message.repeated |= u32::from(last.replace(value).is_some()) << number;
            }
        }
        Ok(message)
    }

    pub fn has(&self, number: u32) -> bool {
        self.last_values[number as usize].is_some()
    }

    /// The field of a `oneof` that is set.
    pub fn one_of(&self, numbers: &[u32]) -> Decoded<Option<u32>> {
        let mut set = numbers.iter().copied().filter(|number| self.has(*number));
        match (set.next(), set.next()) {
            (Some(a), Some(b)) => Err(format!("the fields {a} and {b} of a oneof are both set")),
            (only, _) => Ok(only),
        }
    }

    pub fn varint(&self, number: u32) -> Decoded<u64> {
        match self.last_values[number as usize] {
            None => Ok(0),
            Some(Value::Varint(n)) => Ok(n),
            Some(other) => Err(wrong_type(number, other)),
        }
    }

    pub fn fixed32(&self, number: u32) -> Decoded<u32> {
        match self.last_values[number as usize] {
            None => Ok(0),
            Some(Value::Fixed32(n)) => Ok(n),
            Some(other) => Err(wrong_type(number, other)),
        }
    }

    pub fn fixed64(&self, number: u32) -> Decoded<u64> {
        match self.last_values[number as usize] {
            None => Ok(0),
            Some(Value::Fixed64(n)) => Ok(n),
            Some(other) => Err(wrong_type(number, other)),
        }
    }

    pub fn bytes(&self, number: u32) -> Decoded<&'a [u8]> {
        self.last_values[number as usize].map_or(Ok(&[]), |value| as_bytes(number, value))
    }

    /// The encoding of a singular message. Protobuf would merge several, which no exporter sends.
    pub fn embedded(&self, number: u32) -> Decoded<&'a [u8]> {
        if self.repeated >> number & 1 == 1 {
            return Err(format!("the singular field {number} occurs more than once"));
        }
        self.bytes(number)
    }

    pub fn message(&self, number: u32) -> Decoded<Message<'a>> {
        Message::parse(self.embedded(number)?)
    }

    pub fn messages(&self, number: u32) -> impl Iterator<Item = Decoded<Message<'a>>> {
        self.strings(number).map(|bytes| Message::parse(bytes?))
    }

    pub fn strings(&self, number: u32) -> impl Iterator<Item = Decoded<&'a [u8]>> {
        self.values(number).map(move |value| as_bytes(number, value))
    }

    /// Visits repeated varints or 64-bit numbers, whether they are packed or not.
    pub fn numbers(&self, number: u32, is_varint: bool, visit: &mut dyn FnMut(u64)) -> Decoded<()> {
        for value in self.values(number) {
            let mut packed = match (value, is_varint) {
                (Value::Varint(n), true) | (Value::Fixed64(n), false) => {
                    visit(n);
                    continue;
                }
                _ => Fields::new(as_bytes(number, value)?),
            };
            while !packed.is_empty() {
                visit(if is_varint {
                    packed.varint()?
                } else {
                    u64::from_le_bytes(packed.fixed()?)
                });
            }
        }
        Ok(())
    }

    fn values(&self, number: u32) -> impl Iterator<Item = Value<'a>> {
        let mut fields = Fields::new(if self.has(number) { self.bytes } else { &[] });
        let all = std::iter::from_fn(move || fields.next().expect("`parse` checked the framing"));
        all.filter_map(move |(found, value)| (found == number).then_some(value))
    }
}

fn as_bytes(number: u32, value: Value<'_>) -> Decoded<&[u8]> {
    if let Value::Bytes(bytes) = value { Ok(bytes) } else { Err(wrong_type(number, value)) }
}

fn wrong_type(number: u32, value: Value<'_>) -> String {
    format!("the field {number} has the unexpected wire type {}", value.wire_type())
}
