//! The error type of all public APIs. Crates convert their internal errors to it at their boundary.

mod sql;

pub use sql::SqlDetails;

use crate::codes::Code;
use std::fmt;
use std::sync::Arc;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error with a Kafka or librdkafka error code and a message.
#[derive(Clone, Eq)]
pub struct Error {
    pub code: Code,
    message: Option<Box<str>>,
    /// The client or broker that reported the error is unusable and must be closed.
    pub fatal: bool,
    recovery: Recovery,
    cause: Option<Cause>,
    sql: Option<Box<SqlDetails>>,
    location: Option<Box<ErrorLocation>>,
}

/// How an application recovers from an error that is not fatal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recovery {
    /// The code says whether a retry may help.
    ByCode,
    Retry,
    AbortTransaction,
}

/// Why a call failed, where a caller needs more than the code. Kafka's protocol does not carry it.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    OverBudget(Budget),
    /// The listener seems to use another `security.protocol`.
    SecurityProtocol,
    /// The broker rejected a record of this size.
    RecordTooLarge {
        bytes: u32,
    },
    /// Another broker has the data directory open.
    DirectoryLocked,
    /// An operation on a file of the data directory failed.
    DirectoryIo(std::io::ErrorKind),
    /// A user-defined function failed, and the message has its name.
    UserFunction,
    UnknownFunction,
    /// A function does not accept its arguments. The message begins with its name and a colon.
    InvalidArguments,
    AmbiguousColumn,
    /// An element of GROUP BY is an aggregate, or a position outside the select list.
    InvalidGroupKey,
    /// A format has neither a schema nor a registry.
    MissingSchema,
    /// The message ends with this many bytes that say how to skip the record.
    Skippable {
        remedy_bytes: u32,
    },
    /// A node still loads the table of a pull query.
    TableLoading {
        offsets_left: u64,
    },
}

/// A budget of a stream processor.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Budget {
    /// The memory of one row or expression.
    Row,
    /// The memory of the state of one key.
    Key,
    /// The memory of all stores and queues.
    Memory,
    Disk,
}

/// The topic, partition and offset that an error refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorLocation {
    pub topic: Arc<str>,
    /// -1 for the whole topic.
    pub partition: i32,
    /// -1001 (`OFFSET_INVALID`) if no offset applies.
    pub offset: i64,
}

impl Error {
    /// An error with the code's default message.
    pub fn code(code: Code) -> Self {
        Self {
            code,
            message: None,
            fatal: false,
            recovery: Recovery::ByCode,
            cause: None,
            sql: None,
            location: None,
        }
    }
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self::with_message(code, message.into())
    }
    /// Not generic, so that its callers share one copy.
    fn with_message(code: Code, message: String) -> Self {
        Self { message: Some(message.into()), ..Self::code(code) }
    }
    pub fn fatal(code: Code, message: impl Into<String>) -> Self {
        Self { fatal: true, ..Self::new(code, message) }
    }
    /// An invalid argument or configuration.
    pub fn invalid_arg(message: impl Into<String>) -> Self {
        Self::new(Code::INVALID_ARG, message)
    }
    #[doc(hidden)]
    pub fn over_budget(budget: Budget, message: String) -> Self {
        Self::new(Code::CRIT_SYS_RESOURCE, message).with_cause(Cause::OverBudget(budget))
    }
    #[doc(hidden)]
    pub fn exceeded_budget(&self) -> Option<Budget> {
        if let Some(Cause::OverBudget(budget)) = self.cause { Some(budget) } else { None }
    }
    #[doc(hidden)]
    #[must_use]
    pub fn with_cause(self, cause: Cause) -> Self {
        Self { cause: Some(cause), ..self }
    }
    /// Not named `cause`, which would hide the method of [`std::error::Error`].
    #[doc(hidden)]
    pub fn typed_cause(&self) -> Option<Cause> {
        self.cause
    }
    /// A new error with the code, cause and SQL details of this one, for a message that includes
    /// its text.
    #[doc(hidden)]
    #[must_use]
    pub fn reworded(&self, message: String) -> Self {
        self.wrapped(self.code, message)
    }
    /// Like [`Self::reworded`], with another code.
    #[doc(hidden)]
    #[must_use]
    pub fn wrapped(&self, code: Code, message: String) -> Self {
        Self { cause: self.cause, sql: self.sql.clone(), ..Self::new(code, message) }
    }
    /// Attaches a location to the error.
    pub fn at(self, topic: impl Into<Arc<str>>, partition: i32, offset: i64) -> Self {
        Self {
            location: Some(Box::new(ErrorLocation { topic: topic.into(), partition, offset })),
            ..self
        }
    }
    /// The topic, partition and offset that the error refers to, if any.
    pub fn location(&self) -> Option<&ErrorLocation> {
        self.location.as_deref()
    }
    /// The human-readable message.
    pub fn message(&self) -> &str {
        self.message.as_deref().unwrap_or_else(|| self.code.description())
    }
    /// The same call may succeed later.
    pub fn retriable(&self) -> bool {
        match self.recovery {
            Recovery::ByCode => self.code.retriable() && !self.fatal,
            Recovery::Retry => !self.fatal,
            Recovery::AbortTransaction => false,
        }
    }
    /// The current transaction has failed. Abort it; the producer can then begin another.
    pub fn txn_requires_abort(&self) -> bool {
        self.recovery == Recovery::AbortTransaction && !self.fatal
    }
    /// Sets [`Self::retriable`], whatever the code.
    #[must_use]
    pub fn into_retriable(self) -> Self {
        Self { recovery: Recovery::Retry, ..self }
    }
    /// Sets [`Self::txn_requires_abort`].
    #[must_use]
    pub fn into_abortable(self) -> Self {
        Self { recovery: Recovery::AbortTransaction, ..self }
    }
}

/// Compares only what an application can set.
impl PartialEq for Error {
    fn eq(&self, other: &Self) -> bool {
        (self.code, &self.message, self.fatal, self.recovery, &self.location)
            == (other.code, &other.message, other.fatal, other.recovery, &other.location)
    }
}
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.name(), self.message())
    }
}
impl std::error::Error for Error {}
impl From<Code> for Error {
    fn from(code: Code) -> Self {
        Self::code(code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_survives_rewording_and_does_not_affect_equality() {
        let inner = Error::invalid_arg("a").with_cause(Cause::MissingSchema).at_position(1, 2, "");
        let outer = inner.wrapped(Code::FAIL, format!("b: {inner}"));
        assert_eq!(
            (outer.typed_cause(), outer.position()),
            (Some(Cause::MissingSchema), Some((1, 2)))
        );
        assert_eq!(outer, Error::new(Code::FAIL, "b: a (line 1, column 2)"));
        assert_ne!(outer, Error::fatal(Code::FAIL, "b: a (line 1, column 2)"));
    }
}
