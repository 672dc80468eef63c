//! The two forms that all of Avro's binary encoding is written in: a number, and bytes behind one.

/// Zigzag, then seven bits in a byte.
pub(super) fn long(x: i64, out: &mut Vec<u8>) {
    let mut z = ((x << 1) ^ (x >> 63)) as u64;
    while z >= 0x80 {
        out.push(z as u8 | 0x80);
        z >>= 7;
    }
    out.push(z as u8);
}

/// Bytes behind their length.
pub(super) fn prefixed(bytes: &[u8], out: &mut Vec<u8>) {
    long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}
