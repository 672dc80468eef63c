//! The rows of `COPY ... TO STDOUT` in the formats text and CSV.

use wellhead_sql::syntax::{CopyFormat, CopyOptions};

pub fn delimiter(copy: &CopyOptions) -> u8 {
    copy.delimiter.unwrap_or(if copy.format == CopyFormat::Csv { b',' } else { b'\t' })
}

pub fn write_field(copy: &CopyOptions, text: Option<&[u8]>, out: &mut Vec<u8>) {
    let default = if copy.format == CopyFormat::Csv { "" } else { "\\N" };
    let null = copy.null.as_deref().unwrap_or(default).as_bytes();
    let Some(text) = text else { return out.extend(null) };
    let delimiter = delimiter(copy);
    if copy.format == CopyFormat::Text {
        for &byte in text {
            match b"\x08\x0c\n\r\t\x0b\\".iter().position(|special| *special == byte) {
                Some(at) => out.extend([b'\\', b"bfnrtv\\"[at]]),
                None if byte == delimiter => out.extend([b'\\', byte]),
                None => out.push(byte),
            }
        }
        return;
    }

    let is_special = |byte: &u8| *byte == delimiter || b"\"\r\n".contains(byte);
    if text != null && text != b"\\." && !text.iter().any(is_special) {
        return out.extend(text);
    }
    out.push(b'"');
    for &byte in text {
        out.extend(std::iter::repeat_n(byte, if byte == b'"' { 2 } else { 1 }));
    }
    out.push(b'"');
}
