//! The encoding of forwarded registry requests and their outcomes.

use bytes::Bytes;
use wellhead_registry::RestResponse;
use wellhead_wire::{DecodeError, EncodeError, Reader, Writer};

/// A client's request, already authorized by the node that received it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryRequest {
    pub method: String,
    /// Path and query.
    pub target: String,
    pub body: Bytes,
    pub may_write: bool,
}

/// How much work the leader may spend on a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    Small,
    Full,
}

/// The outcome of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Response(RestResponse),
    /// Nothing was changed, so the request can be retried.
    NotApplied(String),
    /// The change may have been applied, or may still be.
    Unknown(String),
    /// The request needs more than [`Budget::Small`].
    Large,
}

impl RegistryRequest {
    /// False for deletions, registrations with an explicit version, and associations.
    pub fn is_idempotent(&self) -> bool {
        const VERSION: &[u8] = b"\"version\"";
        self.method != "DELETE"
            && !self.target.trim_start_matches('/').starts_with("associations")
            && !self.body.windows(VERSION.len()).any(|w| w == VERSION)
    }

    /// Whether it looks up a schema by id, which is immutable.
    pub fn is_by_id(&self) -> bool {
        let path = self.target.split('?').next().unwrap_or_default();
        let steps: Vec<&str> = path.split('/').filter(|step| !step.is_empty()).collect();
        self.method == "GET"
            && matches!(
                steps[..],
                ["schemas", "ids" | "guids", _] | ["schemas", "ids", _, "schema"]
            )
    }

    /// The budget is an optional last byte, which older nodes ignore.
    pub fn write(&self, budget: Budget) -> Result<Bytes, EncodeError> {
        let mut w = Writer::with_capacity(32 + self.target.len() + self.body.len());
        w.bool(self.may_write);
        w.string(&self.method, true)?;
        w.string(&self.target, true)?;
        w.bytes(&self.body, true)?;
        if budget == Budget::Small {
            w.bool(true);
        }
        Ok(w.into_bytes())
    }

    pub fn read(message: &Bytes) -> Result<(RegistryRequest, Budget), DecodeError> {
        let mut r = Reader::new(message);
        let (may_write, method, target) = (r.bool()?, r.string(true)?, r.string(true)?);
        let request = RegistryRequest { method, target, body: r.bytes(true)?, may_write };
        Ok((request, if r.bool().unwrap_or(false) { Budget::Small } else { Budget::Full }))
    }
}

/// Sent instead of an HTTP status.
const NOT_APPLIED: i16 = -1;
const UNKNOWN: i16 = -2;
const LARGE: i16 = -3;

impl Outcome {
    pub fn write(&self) -> Bytes {
        let (status, text) = match self {
            Outcome::Response(response) => (response.status as i16, &response.body),
            Outcome::NotApplied(reason) => (NOT_APPLIED, reason),
            Outcome::Unknown(reason) => (UNKNOWN, reason),
            Outcome::Large => (LARGE, &String::new()),
        };
        [&status.to_be_bytes(), text.as_bytes()].concat().into()
    }

    pub fn read(message: &[u8]) -> Outcome {
        let read = message.split_first_chunk().map(|(status, text)| {
            (i16::from_be_bytes(*status), String::from_utf8_lossy(text).into_owned())
        });
        match read {
            Some((status @ 200..600, body)) => {
                Outcome::Response(RestResponse { status: status as u16, body })
            }
            Some((NOT_APPLIED, reason)) => Outcome::NotApplied(reason),
            Some((LARGE, _)) => Outcome::Large,
            Some((UNKNOWN, reason)) => Outcome::Unknown(reason),
            _ => Outcome::Unknown("the leader's response is malformed".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn question(method: &str, target: &str) -> RegistryRequest {
        let body = Bytes::from_static(b"{\xff");
        RegistryRequest { method: method.into(), target: target.into(), body, may_write: true }
    }

    #[test]
    fn messages_round_trip_and_truncated_ones_fail() {
        let requested = question("POST", "/subjects/ä/versions?normalize=true");
        let [message, small] = [Budget::Full, Budget::Small].map(|budget| {
            let message = requested.write(budget).unwrap();
            assert_eq!(RegistryRequest::read(&message).unwrap(), (requested.clone(), budget));
            message
        });
        assert!(small.starts_with(&message));
        assert!((0..message.len()).all(|n| RegistryRequest::read(&message.slice(..n)).is_err()));
        for outcome in [
            Outcome::Response(RestResponse { status: 404, body: "ö".repeat(40_000) }),
            Outcome::Response(RestResponse::empty()),
            Outcome::NotApplied("not now".into()),
            Outcome::Large,
            Outcome::Unknown("perhaps".into()),
        ] {
            assert_eq!(Outcome::read(&outcome.write()), outcome);
        }
        for damaged in [&[][..], &[0], &[0, 7, b'x']] {
            assert!(matches!(Outcome::read(damaged), Outcome::Unknown(_)));
        }
    }

    #[test]
    fn only_idempotent_requests_are_retried() {
        for (method, target, body, repeated) in [
            ("POST", "/subjects/a/versions", r#"{"schema":"{\"name\":\"version\"}"}"#, true),
            ("PUT", "/config", r#"{"compatibility":"FULL"}"#, true),
            ("POST", "/subjects/a/versions", r#"{"schema":"\"int\"","version":-1}"#, false),
            ("POST", "/associations", "{}", false),
            ("DELETE", "/subjects/a/versions/latest", "", false),
        ] {
            let requested = RegistryRequest { body: body.into(), ..question(method, target) };
            assert_eq!(requested.is_idempotent(), repeated, "{method} {target} {body}");
        }
    }

    #[test]
    fn only_the_schema_of_an_id_never_changes() {
        for (method, target, by_id) in [
            ("GET", "/schemas/ids/7", true),
            ("GET", "/schemas/ids/7/schema?subject=a/b", true),
            ("GET", "/schemas/guids/0b9f/", true),
            ("GET", "/schemas/ids/7/versions", false),
            ("GET", "/schemas", false),
            ("GET", "/subjects/a/versions/latest", false),
            ("DELETE", "/schemas/ids/7", false),
        ] {
            assert_eq!(question(method, target).is_by_id(), by_id, "{method} {target}");
        }
    }
}
