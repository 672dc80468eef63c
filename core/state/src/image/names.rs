//! Topic name validation, with Kafka's messages, and name collisions.

use super::api_error;
use wellhead_base::ids::topic_name_valid;
use wellhead_base::limits::TOPIC_NAME_LEN_MAX;
use wellhead_base::{Code, Error};

pub(super) fn has_collision_chars(name: &str) -> bool {
    name.bytes().any(|b| b == b'.' || b == b'_')
}

/// Metrics names read `.` as `_`, so two topics may not differ only there.
pub(super) fn unify(name: &str) -> String {
    name.replace('.', "_")
}

pub(super) fn name_error(name: &str) -> Option<Error> {
    if topic_name_valid(name) {
        return None;
    }
    let why = match name {
        "" => "the empty string is not allowed".to_owned(),
        "." | ".." => "'.' or '..' is not allowed".to_owned(),
        _ if name.len() > TOPIC_NAME_LEN_MAX => format!(
            "the length of '{name}' is longer than the max allowed length {TOPIC_NAME_LEN_MAX}"
        ),
        _ => format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and \
             '-'"
        ),
    };
    Some(api_error(Code::INVALID_TOPIC_EXCEPTION, format!("Topic name is invalid: {why}")))
}
