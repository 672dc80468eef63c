//! The encoding of manifests, pages and footers: a line with the format and a CRC-32C, then JSON.
//! The line is `wellhead-tier 1 CRC`.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wellhead_base::{Code, Error, Result};
use wellhead_record::crc32c;

const MAGIC: &str = "wellhead-tier";
const FORMAT: &str = "1";

/// What the bucket has answered: the content, or how the object is missing or damaged. A failed
/// request, which a retry may overcome, is the error of an enclosing `Result`.
pub(crate) type Intact<T> = Result<T>;

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(value).expect("all map keys are strings");
    [format!("{MAGIC} {FORMAT} {:08x}\n", crc32c(&json)).as_bytes(), &json].concat().into()
}

pub(crate) fn decode<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(verified_json(name, bytes)?).map_err(|e| damaged(name, &e.to_string()))
}

fn verified_json<'a>(name: &str, bytes: &'a [u8]) -> Result<&'a [u8]> {
    let (header, json) =
        bytes.split_at(bytes.iter().position(|b| *b == b'\n').map_or(0, |n| n + 1));
    let header = String::from_utf8_lossy(header);
    match header.split_whitespace().collect::<Vec<_>>()[..] {
        [MAGIC, FORMAT, crc] if u32::from_str_radix(crc, 16) == Ok(crc32c(json)) => Ok(json),
        [MAGIC, format, _] if format != FORMAT && format.parse::<u32>().is_ok() => {
            Err(unavailable(format!(
                "the object {name} has the format {format:.8}, which needs a later version of Wellhead"
            )))
        }
        _ => Err(damaged(name, "its checksum does not match")),
    }
}

/// The error of everything that the bucket cannot deliver. Clients retry it.
pub(crate) fn unavailable(message: String) -> Error {
    Error::new(Code::KAFKA_STORAGE_ERROR, message)
}

pub(crate) fn damaged(name: &str, reason: &str) -> Error {
    unavailable(format!(
        "the object {name} is damaged: {reason}. Put an intact copy of it into the bucket"
    ))
}
