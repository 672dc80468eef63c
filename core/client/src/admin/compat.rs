//! Recognizes the responses of brokers of earlier releases, and of Apache Kafka.

use super::call::outcome;
use super::group_configs::QUEUE_TOPICS;
use wellhead_base::{Code, Error, Result};

/// A controller that does not know a property names it only in its message.
pub(super) fn rejects_queue_topics(error: &Error) -> bool {
    error.message().ends_with(QUEUE_TOPICS)
}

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
