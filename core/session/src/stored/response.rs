//! The errors of the extension API, with their typed causes.
//!
//! An error in the API's own framing has only a code and a message. So a client says in its request
//! that it accepts an error as the body of a successful response, `{"error": ...}`. A client up to
//! release 0.4 does not say that.

use super::protocol::{ClientRequest, decode_json, to_json};
use serde::{Deserialize, Serialize};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result};

#[derive(Serialize, Deserialize)]
struct Request<T> {
    v1: T,
    #[serde(default)]
    accepts_error_body: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ErrorBody {
    Error {
        code: i16,
        message: String,
        has_position: bool,
        names_plan_node: bool,
        /// See `Cause::TableLoading`.
        offsets_left: Option<u64>,
    },
}

pub(super) fn encode_request(request: &ClientRequest) -> Vec<u8> {
    to_json(&Request { v1: request, accepts_error_body: true }).into_bytes()
}

/// Answers an encoded request with the result of `handle`.
pub fn serve(request: &[u8], handle: &dyn Fn(ClientRequest) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    let Request { v1, accepts_error_body } = decode_json(request)?;
    match handle(v1) {
        Err(e) if accepts_error_body => Ok(encode_error(&e)),
        result => result,
    }
}

fn encode_error(e: &Error) -> Vec<u8> {
    let offsets_left = match e.typed_cause() {
        Some(Cause::TableLoading { offsets_left }) => Some(offsets_left),
        _ => None,
    };
    let body = ErrorBody::Error {
        code: e.code.get(),
        message: e.message().to_owned(),
        has_position: e.has_position(),
        names_plan_node: e.names_plan_node(),
        offsets_left,
    };
    to_json(&body).into_bytes()
}

/// The body of a response, or its error in either form.
pub(super) fn decode(response: Result<Vec<u8>>) -> Result<Vec<u8>> {
    let body = response?;
    // Any other body fails to parse at its first key.
    let Ok(ErrorBody::Error { code, message, has_position, names_plan_node, offsets_left }) =
        serde_json::from_slice(&body)
    else {
        return Ok(body);
    };

    let mut e = Error::new(Code(code), message).naming_plan_node(names_plan_node);
    if let Some(offsets_left) = offsets_left {
        e = e.with_cause(Cause::TableLoading { offsets_left });
    }
    Err(if has_position { e.into_positioned() } else { e })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::protocol::{self, encode, try_again};

    fn round_trip(request: &[u8], e: &Error) -> Error {
        // The API's framing keeps only the code and the message.
        let response = serve(request, &|_| Err(e.clone()));
        decode(response.map_err(|e| Error::new(e.code, e.message()))).unwrap_err()
    }

    #[test]
    fn a_cause_does_not_depend_on_the_text() {
        let request = encode_request(&ClientRequest::Definitions);
        let cause = Cause::TableLoading { offsets_left: 7 };
        let loading = round_trip(&request, &try_again("wait").with_cause(cause));
        assert_eq!((loading.typed_cause(), loading), (Some(cause), try_again("wait")));

        let quoting = Error::invalid_arg("no table \"a (line 7)\"");
        assert!(!round_trip(&request, &quoting).has_position());
        assert!(round_trip(&request, &quoting.into_positioned()).has_position());
    }

    #[test]
    fn a_client_that_accepts_no_error_body_gets_a_plain_error() {
        let request = encode_request(&ClientRequest::Definitions);
        assert!(matches!(protocol::decode(&request), Ok(ClientRequest::Definitions)));
        assert_eq!(decode(Ok(encode(&"error"))), Ok(encode(&"error")));

        let (released, e) = (encode(&ClientRequest::Definitions), try_again("t: 9 offsets left"));
        assert_eq!(serve(&released, &|_| Err(e.clone())), Err(e.clone()));
    }
}
