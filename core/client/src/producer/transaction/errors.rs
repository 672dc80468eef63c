//! Classifies the errors of a transaction, and words them with the application's next step.
//!
//! | Event | Result |
//! |---|---|
//! | The transaction exceeds `transaction.timeout.ms` | It fails with an abortable `INVALID_PRODUCER_EPOCH`, and the producer continues. That also holds on Apache Kafka 4.4; an older one may fence the producer. Under protocol v1, a commit whose response was also lost is fatal, since its outcome is unknown. |
//! | The producer is idle for `transactional.id.expiration.ms` | Its next transaction gets a new producer ID, without an error. If the response with that ID is lost, the producer is fenced. |
//! | Another producer has initialized the ID | The fatal `_FENCED`, also after a timeout or an expiry. The broker forgets that successor when it expires too. |
//! | An input topic is recreated | Offsets of the old topic fail the transaction with an abortable error. |

use crate::config::TransactionConfig;
use wellhead_base::{Code, Error};

/// Whether a request is retried. Local codes are connection failures, except for a missing API.
pub(super) fn is_transient(code: Code) -> bool {
    code.retriable() || (code.is_local() && code != Code::UNSUPPORTED_FEATURE)
}

/// Whether an abort and a new epoch cure this error of EndTxn (KIP-360).
pub(super) fn new_epoch_recovers(code: Code) -> bool {
    matches!(
        code,
        Code::TRANSACTION_ABORTABLE | Code::INVALID_PRODUCER_ID_MAPPING | Code::UNKNOWN_PRODUCER_ID
    )
}

fn is_fenced(code: Code) -> bool {
    matches!(code, Code::PRODUCER_FENCED | Code::INVALID_PRODUCER_EPOCH)
}

/// Whether brokers return this code after they have aborted a transaction at its timeout.
pub(super) fn may_be_timeout(code: Code) -> bool {
    is_fenced(code) || code == Code::INVALID_TXN_STATE
}

/// Whether the error ends the producer, whichever request got it.
pub(super) fn is_fatal(code: Code) -> bool {
    is_fenced(code) || code == Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
}

pub(super) fn abortable(what: &str, cause: &Error) -> Error {
    let next = match cause.code {
        Code::ILLEGAL_GENERATION | Code::UNKNOWN_MEMBER_ID | Code::STALE_MEMBER_EPOCH => {
            "The group has rebalanced: abort the transaction, rewind the consumer to its committed \
             offsets and poll again"
        }
        Code::FENCED_INSTANCE_ID => {
            "Another consumer has the same group.instance.id: abort the transaction and close this \
             consumer"
        }
        Code::UNKNOWN_TOPIC_OR_PART if cause.txn_requires_abort() => {
            "Abort the transaction, rewind the consumer and poll again"
        }
        Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC_ID => {
            "Abort the transaction, and create the topic before you retry"
        }
        _ => "Abort the transaction; the producer can then begin another",
    };
    let topic = cause.location().map_or_default(|l| format!(" (topic \"{}\")", l.topic));
    let reason = cause.message().trim_end_matches('.');
    let message = format!("the transaction failed because {what}{topic}: {reason}. {next}");
    let error = cause.reworded(message).into_abortable();
    match cause.location() {
        Some(l) => error.at(l.topic.clone(), l.partition, l.offset),
        None => error,
    }
}

/// Has the code that Java's producer reports for a transaction timeout (KIP-588).
pub(super) fn timed_out(cfg: &TransactionConfig) -> Error {
    let reason = format!("it was open for longer than transaction.timeout.ms={}", cfg.timeout_ms);
    abortable("it timed out", &Error::new(Code::INVALID_PRODUCER_EPOCH, reason))
}

/// `expired`: the transaction is older than its timeout. Brokers use the same codes for that as for
/// a second producer, and some also INVALID_TXN_STATE (KAFKA-20785).
pub(super) fn fatal(cfg: &TransactionConfig, cause: &Error, expired: bool) -> Error {
    let (code, timeout_ms) = (cause.code, cfg.timeout_ms);
    let (code, reason) = match code {
        _ if expired && may_be_timeout(code) => (
            Code::FENCED,
            format!(
                "the transaction exceeded transaction.timeout.ms={timeout_ms}, and the producer \
                 was fenced ({code}). Unless a newer producer has the same id, create a new one, \
                 and commit sooner or raise the timeout"
            ),
        ),
        _ if is_fenced(code) => (
            Code::FENCED,
            format!(
                "the producer was fenced by a newer producer with the same id, or by a transaction \
                 timeout ({code}). Close it; producers that run at the same time need different ids"
            ),
        ),
        Code::INVALID_TRANSACTION_TIMEOUT => (
            code,
            format!(
                "transaction.timeout.ms={timeout_ms} exceeds the broker's \
                 transaction.max.timeout.ms. Create a producer with a lower timeout"
            ),
        ),
        Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => (
            code,
            "authorization failed. Allow this user to Write to the transactional id, then create a \
             new producer"
                .to_owned(),
        ),
        _ => (code, format!("{}. Close this producer", cause.message().trim_end_matches('.'))),
    };
    Error::fatal(code, format!("transactional.id \"{}\": {reason}", cfg.id))
}

pub(super) fn unknown_outcome(cause: &Error) -> Error {
    let message = format!(
        "{cause}. The last transaction may or may not be committed: check its offsets or records \
         before you repeat it"
    );
    Error::fatal(cause.code, message)
}

/// `operation` conflicts with an earlier call that has not returned its result.
pub(super) fn unfinished(operation: &str, earlier: &str) -> Error {
    let message = format!(
        "{operation} is not possible until {earlier} has returned its result: call {earlier} again \
         if it timed out"
    );
    Error::new(Code::CONFLICT, message).into_retriable()
}

pub(super) fn still_running(call: &str, last_error: Option<&Error>) -> Error {
    let cause = last_error.map_or_default(|e| format!(" (last error: {e})"));
    let message =
        format!("{call} timed out{cause} and continues in the background: call it again to resume");
    Error::new(Code::TIMED_OUT, message)
}
