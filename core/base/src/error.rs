//! The error type of all public APIs. Crates convert their internal errors to it at their boundary.

use crate::codes::Code;
use std::fmt;
use std::sync::Arc;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error with a Kafka or librdkafka error code and a message.
#[derive(Clone, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    message: Option<String>,
    /// The client or broker that reported the error is unusable and must be closed.
    pub fatal: bool,
    recovery: Recovery,
    budget: Option<Budget>,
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

/// A budget of a stream processor. Its errors share their codes with other failures.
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
        let recovery = Recovery::ByCode;
        Self { code, message: None, fatal: false, recovery, budget: None, location: None }
    }
    pub fn new(code: Code, message: impl Into<String>) -> Self {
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
        Self { budget: Some(budget), ..Self::new(Code::CRIT_SYS_RESOURCE, message) }
    }
    #[doc(hidden)]
    pub fn exceeded_budget(&self) -> Option<Budget> {
        self.budget
    }
    /// A new error with the code and the exceeded budget of this one.
    #[doc(hidden)]
    #[must_use]
    pub fn reworded(&self, message: String) -> Self {
        Self { budget: self.budget, ..Self::new(self.code, message) }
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
    #[deprecated(since = "0.3.0", note = "use `location`")]
    pub fn place(&self) -> Option<&ErrorLocation> {
        self.location()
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
