//! The encoding of a result in the response to one of Wellhead's own requests.

use bytes::Bytes;
use wellhead_base::{Code, Error, Result};

/// The error code, followed by the response or the error message.
pub(crate) fn encode_result(result: &Result<Vec<u8>>) -> Bytes {
    let (code, payload) = match result {
        Ok(response) => (Code::NONE, &response[..]),
        Err(e) => (e.code, e.message().as_bytes()),
    };
    [&code.get().to_be_bytes(), payload].concat().into()
}

pub(crate) fn decode_result(bytes: &[u8]) -> Result<Vec<u8>> {
    match bytes.split_first_chunk().map(|(code, rest)| (Code(i16::from_be_bytes(*code)), rest)) {
        Some((Code::NONE, response)) => Ok(response.to_vec()),
        Some((code, message)) => {
            Err(Error::new(code, String::from_utf8_lossy(message).into_owned()))
        }
        None => Err(Error::new(Code::BAD_MSG, "another node sent a truncated response")),
    }
}
