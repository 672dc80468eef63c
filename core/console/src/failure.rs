//! Errors as HTTP statuses and JSON.

use hyper::StatusCode;
use serde_json::{Value, json};
use wellhead_base::{Code, Error};

pub fn status(e: &Error) -> StatusCode {
    match e.code {
        Code::AUTHENTICATION | Code::SASL_AUTHENTICATION_FAILED => StatusCode::UNAUTHORIZED,
        Code::TOPIC_AUTHORIZATION_FAILED
        | Code::GROUP_AUTHORIZATION_FAILED
        | Code::CLUSTER_AUTHORIZATION_FAILED
        | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        | Code::POLICY_VIOLATION => StatusCode::FORBIDDEN,
        Code::UNKNOWN_TOPIC_OR_PART | Code::GROUP_ID_NOT_FOUND | Code::NOENT => {
            StatusCode::NOT_FOUND
        }
        Code::TRANSPORT | Code::ALL_BROKERS_DOWN | Code::RESOLVE | Code::TIMED_OUT => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        Code::DESTROY => StatusCode::GONE,
        Code::QUEUE_FULL => StatusCode::TOO_MANY_REQUESTS,
        Code::FAIL => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::BAD_REQUEST,
    }
}

pub fn to_json(e: &Error) -> Value {
    json!({ "error": e.message(), "status": status(e).as_u16() })
}
