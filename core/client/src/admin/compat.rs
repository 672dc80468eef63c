//! Recognizes the responses of brokers of earlier releases, and of Apache Kafka.

use super::call::outcome;
use wellhead_base::{Code, Error, Result};

/// An earlier release checks a cluster ACL for an unknown resource type, and then rejects it.
pub(super) fn schema_outcome(code: i16, message: Option<String>) -> Result<()> {
    match Code(code) {
        Code::INVALID_REQUEST | Code::CLUSTER_AUTHORIZATION_FAILED | Code::UNSUPPORTED_VERSION => {
            Err(schemas_unsupported())
        }
        _ => outcome(code, message),
    }
}

pub(super) fn schemas_unsupported() -> Error {
    let reason = "Apache Kafka and Wellhead up to 0.3 do not store schemas";
    Error::new(Code::UNSUPPORTED_FEATURE, reason)
}
