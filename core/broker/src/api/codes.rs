//! Converts errors to the codes and messages of responses.

use wellhead_base::{Code, Error};

/// A code's description without the client-side "Broker: " prefix.
pub(super) fn default_message(code: Code) -> String {
    let text = code.description();
    format!("{}.", text.trim_prefix("Broker: "))
}

/// An error as most responses carry it: code and message.
pub(super) fn code_and_message(result: &Result<(), Error>) -> (i16, Option<String>) {
    match result {
        Ok(()) => (0, None),
        Err(e) => (wire_code(e).get(), Some(e.message().to_owned())),
    }
}

/// The code that goes on the wire: a local code has no meaning to the peer.
pub(super) fn wire_code(e: &Error) -> Code {
    if e.code.is_local() { Code::UNKNOWN_SERVER_ERROR } else { e.code }
}

/// Request versions from before KIP-588 report fencing as INVALID_PRODUCER_EPOCH.
pub(super) fn fencing_code(code: Code, knows_producer_fenced: bool) -> Code {
    match code {
        Code::PRODUCER_FENCED if !knows_producer_fenced => Code::INVALID_PRODUCER_EPOCH,
        code => code,
    }
}

/// Validates a request's `current_leader_epoch` (KIP-320).
pub(super) fn check_leader_epoch(requested: i32, ours: i32) -> Result<(), Code> {
    match requested {
        a if a < 0 || a == ours => Ok(()),
        a if a < ours => Err(Code::FENCED_LEADER_EPOCH),
        _ => Err(Code::UNKNOWN_LEADER_EPOCH),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_epochs_are_checked_as_kafka_does() {
        assert_eq!(check_leader_epoch(-1, 5), Ok(()));
        assert_eq!(check_leader_epoch(5, 5), Ok(()));
        assert_eq!(check_leader_epoch(4, 5), Err(Code::FENCED_LEADER_EPOCH));
        assert_eq!(check_leader_epoch(6, 5), Err(Code::UNKNOWN_LEADER_EPOCH));
    }
}
