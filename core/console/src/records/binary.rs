//! Binary identifiers: signed big-endian integers, as Kafka's serializers write them, and UUIDs.

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

pub const INTEGER_WIDTHS: [usize; 4] = [1, 2, 4, 8];
/// Shorter integers are indistinguishable from text or flags.
pub const GUESSED_WIDTHS: [usize; 2] = [4, 8];

pub fn integer(bytes: &[u8], widths: &[usize]) -> Option<String> {
    let (first, rest) = bytes.split_first().filter(|_| widths.contains(&bytes.len()))?;
    let append = |n: i64, byte: &u8| n << 8 | i64::from(*byte);
    Some(rest.iter().fold(first.cast_signed().into(), append).to_string())
}

pub fn uuid(bytes: &[u8]) -> Option<String> {
    let hex = (bytes.len() == 16).then(|| HEXLOWER.encode(bytes))?;
    Some([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
}

/// The bytes that the text denotes as an integer, a UUID, or hexadecimal after `0x`.
pub fn parse(text: &str, widths: &[usize]) -> Vec<Vec<u8>> {
    if let Ok(number) = text.parse::<i64>() {
        let all = widths.iter().map(|width| number.to_be_bytes()[8 - width..].to_vec());
        return all.filter(|bytes| integer(bytes, widths).as_deref() == Some(text)).collect();
    }
    let hex = |digits: &str| HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok();
    let bytes = match text.strip_prefix("0x") {
        Some(digits) => hex(digits),
        None => hex(&text.replace('-', "")).filter(|bytes| bytes.len() == 16),
    };
    bytes.into_iter().collect()
}
