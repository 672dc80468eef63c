//! Why another node gives no answer.

use std::fmt;
use wellhead_base::{Code, Error};

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkError {
    /// Nobody listens there: its process has ended, or never began.
    Refused(String),
    /// It proves nothing, or does not take our proof.
    Authentication(String),
    /// The connection ended, or nothing came in time.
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
