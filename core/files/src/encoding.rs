//! Turns bytes into UTF-8: by a byte-order mark, or else by the declared encoding. Other input is
//! taken as UTF-8, and its reader reports an invalid byte with its line.

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use std::io::{self, BufRead, BufReader, Read};
use std::str::Utf8Error;

/// The text of `from` in UTF-8, without a byte-order mark.
pub fn decode<R: Read>(from: R, declared: Option<&'static Encoding>) -> impl Read + use<R> {
    let declared = declared.filter(|encoding| *encoding != UTF_8);
    DecodeReaderBytesBuilder::new()
        .encoding(declared)
        .bom_override(true)
        .strip_bom(true)
        .utf8_passthru(declared.is_none())
        .build(from)
}

/// Says which byte is not UTF-8, and what to do.
pub fn invalid_utf8(bytes: &[u8], error: &Utf8Error) -> String {
    format!(
        "the byte {:#04x} is not valid UTF-8: name the file's encoding, such as windows-1252, with \
         the option encoding",
        bytes[error.valid_up_to()]
    )
}

/// Strips a byte-order mark, and transcodes to UTF-8 if it indicates UTF-16. Other input is
/// unchanged. Blocks until the first bytes arrive.
pub fn strip_bom(mut from: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    // The decoder waits for three bytes, which would delay a short first line of a pipe.
    let has_mark = Encoding::for_bom(from.fill_buf()?).is_some();
    Ok(if has_mark { Box::new(BufReader::new(decode(from, None))) } else { from })
}
