//! The errors and warnings of HTTP ingest.

use hyper::StatusCode;
use serde_json::{Value, json};
use wellhead_base::{Code, Error};

pub(super) type IngestResult<T> = Result<T, IngestError>;

#[derive(Debug)]
pub(super) struct IngestError {
    pub status: StatusCode,
    pub code: Code,
    pub message: String,
    /// Counted from 1.
    pub line: Option<usize>,
}

impl IngestError {
    pub fn new(code: Code, message: impl Into<String>) -> IngestError {
        let status = match code {
            Code::INVALID_REQUEST | Code::INVALID_RECORD | Code::INVALID_TOPIC_EXCEPTION => {
                StatusCode::BAD_REQUEST
            }
            Code::SASL_AUTHENTICATION_FAILED => StatusCode::UNAUTHORIZED,
            Code::TOPIC_AUTHORIZATION_FAILED => StatusCode::FORBIDDEN,
            Code::UNKNOWN_TOPIC_OR_PARTITION => StatusCode::NOT_FOUND,
            Code::MESSAGE_TOO_LARGE => StatusCode::PAYLOAD_TOO_LARGE,
            Code::THROTTLING_QUOTA_EXCEEDED => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        IngestError { status, code, message: message.into(), line: None }
    }

    pub fn invalid(message: impl Into<String>) -> IngestError {
        IngestError::new(Code::INVALID_REQUEST, message)
    }

    pub fn denied(permission: &str) -> IngestError {
        let reason = format!("the user needs an ACL that allows {permission}");
        IngestError::new(Code::TOPIC_AUTHORIZATION_FAILED, reason)
    }

    pub fn unavailable(reason: &str) -> IngestError {
        IngestError::new(Code::BROKER_NOT_AVAILABLE, reason)
    }

    pub fn body_too_large(bytes_max: usize) -> IngestError {
        let reason = format!(
            "the body exceeds {bytes_max} bytes (wellhead.ingest.max.bytes): send fewer records"
        );
        IngestError::new(Code::MESSAGE_TOO_LARGE, reason)
    }

    pub fn with_status(self, status: StatusCode) -> IngestError {
        IngestError { status, ..self }
    }

    pub fn at_line(self, line: usize) -> IngestError {
        let message = format!("line {line}: {}. Nothing was written", self.message);
        IngestError { line: Some(line), message, ..self }
    }

    pub fn to_json(&self) -> Value {
        let mut body = json!({ "error": self.code.name(), "message": self.message });
        if let Some(line) = self.line {
            body["line"] = line.into();
        }
        body
    }
}

impl From<Error> for IngestError {
    fn from(error: Error) -> IngestError {
        IngestError::new(error.code, error.message())
    }
}

/// The records of a successful request that were not written as they were sent.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    pub rejected: u64,
    /// Records whose invalid UTF-8 was replaced.
    pub repaired: u64,
    first_rejection: Option<String>,
}

impl Warnings {
    pub fn reject(&mut self, reason: &dyn std::fmt::Display) {
        self.rejected += 1;
        self.first_rejection.get_or_insert_with(|| reason.to_string());
    }

    pub fn message(&self) -> Option<String> {
        let Warnings { rejected, repaired, first_rejection } = self;
        let mut parts = Vec::new();
        if let Some(reason) = first_rejection {
            parts.push(format!("rejected {rejected} record(s), first: {reason}"));
        }
        if *repaired > 0 {
            parts.push(format!("replaced invalid UTF-8 with U+FFFD in {repaired} record(s)"));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}
