//! The requests of clients, and their errors with typed causes.
//!
//! An error in the API's own framing has only a code and a message. So an error travels as the body
//! of a successful response, `{"error": ...}`.

use super::protocol::{ClientRequest, decode_json, to_json};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result, SqlState};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request<T> {
    V2(T),
}

/// Releases up to 0.5 send this version, and would misread the definitions and results of today.
#[derive(Deserialize)]
struct EarlierRequest {
    #[serde(rename = "v1")]
    _body: IgnoredAny,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ErrorBody {
    Error {
        code: i16,
        message: String,
        state: String,
        position: Option<(u64, u64)>,
        /// See `Cause::TableLoading`.
        offsets_left: Option<u64>,
    },
}

pub fn encode_request(request: &ClientRequest) -> Vec<u8> {
    to_json(&Request::V2(request)).into_bytes()
}

/// Answers an encoded request with the result of `handle`.
pub fn serve(request: &[u8], handle: &dyn Fn(ClientRequest) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    match decode_json(request) {
        Ok(Request::V2(request)) => Ok(handle(request).unwrap_or_else(|e| encode_error(&e))),
        Err(_) if decode_json::<EarlierRequest>(request).is_ok() => Err(other_release(
            "the node runs Wellhead 0.6 or later, and this client an earlier release",
        )),
        Err(e) => Err(e),
    }
}

fn other_release(what: &str) -> Error {
    let why = format!(
        "SQL is unavailable, because {what}. Upgrade all nodes and clients, and then run `wellhead \
         cluster finalize`"
    );
    Error::new(Code::STATE, why).with_state(SqlState::CannotConnectNow)
}

fn encode_error(e: &Error) -> Vec<u8> {
    let e = e.without_plan_node();
    let offsets_left = match e.typed_cause() {
        Some(Cause::TableLoading { offsets_left }) => Some(offsets_left),
        _ => None,
    };
    let body = ErrorBody::Error {
        code: e.code.get(),
        message: e.message().to_owned(),
        state: e.sql_state().code().to_owned(),
        position: e.position(),
        offsets_left,
    };
    to_json(&body).into_bytes()
}

/// The body of a response, or its error in either form.
pub fn decode(response: Result<Vec<u8>>) -> Result<Vec<u8>> {
    // A node of release 0.5 finds today's requests malformed.
    let body = response.map_err(|e| match e.code {
        Code::INVALID_REQUEST => other_release("the node runs another release than this client"),
        _ => e,
    })?;

    // Any other body fails to parse at its first key.
    let Ok(ErrorBody::Error { code, message, state, position, offsets_left }) =
        serde_json::from_slice(&body)
    else {
        return Ok(body);
    };

    let mut e = Error::new(Code(code), message);
    let details = e.sql_details_mut();
    details.state = SqlState::from_code(&state);
    details.position = position;
    if let Some(offsets_left) = offsets_left {
        e = e.with_cause(Cause::TableLoading { offsets_left });
    }
    Err(e)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::protocol::{encode, try_again};

    fn round_trip(request: &[u8], e: &Error) -> Error {
        // The API's framing keeps only the code and the message.
        let response = serve(request, &|_| Err(e.clone()));
        decode(response.map_err(|e| Error::new(e.code, e.message()))).unwrap_err()
    }

    #[test]
    fn a_cause_does_not_depend_on_the_text() {
        let request = encode_request(&ClientRequest::Definitions(None));
        let cause = Cause::TableLoading { offsets_left: 7 };
        let loading = round_trip(&request, &try_again("wait").with_cause(cause));
        assert_eq!((loading.typed_cause(), loading), (Some(cause), try_again("wait")));

        let quoting = Error::sql(SqlState::UndefinedTable, "no table \"a (line 7, column 1)\"");
        assert_eq!(round_trip(&request, &quoting).position(), None);
        let positioned = round_trip(&request, &quoting.at_position(2, 3, ""));
        assert_eq!((positioned.sql_state().code(), positioned.position()), ("42P01", Some((2, 3))));
    }

    #[test]
    fn a_client_of_release_0_5_is_told_to_upgrade() {
        let request = br#"{"v1":"definitions","accepts_error_body":true}"#;
        let refused = serve(request, &|_| unreachable!("it is refused")).unwrap_err();
        assert!(refused.message().contains("Wellhead 0.6 or later"), "{refused}");
        assert_eq!(serve(b"{}", &|_| Ok(Vec::new())).unwrap_err().code, Code::INVALID_REQUEST);
    }

    #[test]
    fn the_refusal_of_a_node_of_release_0_5_names_the_upgrade() {
        let refused = decode(Err(Error::new(Code::INVALID_REQUEST, "missing field"))).unwrap_err();
        assert_eq!((refused.code, refused.sql_state().code()), (Code::STATE, "57P03"));
    }

    #[test]
    fn only_an_error_body_is_an_error() {
        assert_eq!(decode(Ok(encode(&"error"))), Ok(encode(&"error")));
    }
}
