//! Errors of inter-broker requests.

use std::fmt;
use wellhead_base::{Code, Error};

/// Why another node did not respond.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkError {
    /// Connection refused: the process is not running.
    Refused(String),
    /// Authentication failed in either direction, or the response is malformed.
    Authentication(String),
    /// The connection closed or timed out.
    Lost(String),
}
impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (LinkError::Refused(reason)
        | LinkError::Authentication(reason)
        | LinkError::Lost(reason)) = self;
        f.write_str(reason)
    }
}
impl std::error::Error for LinkError {}
impl From<LinkError> for Error {
    fn from(e: LinkError) -> Error {
        let code = match e {
            LinkError::Authentication(_) => Code::CLUSTER_AUTHORIZATION_FAILED,
            LinkError::Refused(_) | LinkError::Lost(_) => Code::TRANSPORT,
        };
        Error::new(code, e.to_string())
    }
}
