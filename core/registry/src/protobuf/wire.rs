//! The subset of the Protobuf wire format that descriptors need.

/// An encoded field value.
#[derive(Debug, Clone, Copy)]
pub enum WireValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Splits a message into its fields. Every length is checked against the input.
pub fn fields(mut bytes: &[u8]) -> Result<Vec<(u32, WireValue<'_>)>, String> {
    let mut out = Vec::new();
    while !bytes.is_empty() {
        let key = number(&mut bytes)?;
        let wire = match key & 7 {
            0 => WireValue::Number(number(&mut bytes)?),
            1 => WireValue::Bytes(take(&mut bytes, 8)?),
            2 => {
                let len = number(&mut bytes)?;
                WireValue::Bytes(take(&mut bytes, len)?)
            }
            5 => WireValue::Bytes(take(&mut bytes, 4)?),
            other => {
                return Err(format!("the descriptor has a field of unknown wire type {other}"));
            }
        };
        out.push((
            u32::try_from(key >> 3).map_err(|_| "the descriptor has an invalid field number")?,
            wire,
        ));
    }
    Ok(out)
}

fn take<'a>(bytes: &mut &'a [u8], len: u64) -> Result<&'a [u8], String> {
    let len = usize::try_from(len)
        .ok()
        .filter(|l| *l <= bytes.len())
        .ok_or("the descriptor is truncated")?;
    let (taken, rest) = bytes.split_at(len);
    *bytes = rest;
    Ok(taken)
}

fn number(bytes: &mut &[u8]) -> Result<u64, String> {
    let mut out = 0u64;
    for shift in (0..64).step_by(7) {
        let byte = take(bytes, 1)?[0];
        out |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(out);
        }
    }
    Err("the descriptor has a varint of more than ten bytes".into())
}

/// A message encoder.
#[derive(Debug, Default)]
pub struct Writer(pub Vec<u8>);

impl Writer {
    fn varint(&mut self, mut n: u64) {
        while n >= 0x80 {
            self.0.push(n as u8 | 0x80);
            n >>= 7;
        }
        self.0.push(n as u8);
    }
    pub fn number(&mut self, field: u32, n: i64) {
        self.varint(u64::from(field) << 3);
        self.varint(n as u64);
    }
    pub fn bytes(&mut self, field: u32, bytes: &[u8]) {
        self.varint(u64::from(field) << 3 | 2);
        self.varint(bytes.len() as u64);
        self.0.extend(bytes);
    }
    pub fn text(&mut self, field: u32, text: &str) {
        self.bytes(field, text.as_bytes());
    }
    pub fn message_unless_empty(&mut self, field: u32, inner: &Writer) {
        if !inner.0.is_empty() {
            self.bytes(field, &inner.0);
        }
    }
}
