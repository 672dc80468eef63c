//! Errors as PostgreSQL reports them, with a SQLSTATE.

use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use std::io;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error};

pub type SqlResult<T> = Result<T, SqlError>;

pub const PROTOCOL_VIOLATION: &str = "08P01";
pub const NOT_SUPPORTED: &str = "0A000";
pub const DATA_EXCEPTION: &str = "22000";
pub const OUT_OF_RANGE: &str = "22003";
pub const INVALID_ENCODING: &str = "22021";
pub const INVALID_VALUE: &str = "22023";
pub const INVALID_TEXT: &str = "22P02";
pub const INVALID_AUTHORIZATION: &str = "28000";
pub const SYNTAX_ERROR: &str = "42601";
pub const UNDEFINED_COLUMN: &str = "42703";
pub const UNDEFINED_OBJECT: &str = "42704";
pub const UNDEFINED_TABLE: &str = "42P01";
pub const OUT_OF_MEMORY: &str = "53200";
pub const LIMIT_EXCEEDED: &str = "54000";
pub const CANCELED: &str = "57014";
pub const CANNOT_CONNECT: &str = "57P03";
const CONNECTION_FAILURE: &str = "08006";
const INTERNAL: &str = "XX000";

const INCOMPLETE_HINT: &str = "To get the other rows with a warning, SET wellhead.allow_incomplete \
                               = on, or set wellhead.postgres.allow.incomplete on the broker.";

#[derive(Clone, Debug)]
pub struct SqlError {
    pub state: &'static str,
    pub message: String,
    /// It ends the connection.
    pub is_fatal: bool,
    /// Further fields, by the protocol's letters.
    fields: Vec<(u8, String)>,
}

impl SqlError {
    pub fn new(state: &'static str, message: impl Into<String>) -> SqlError {
        SqlError { state, message: message.into(), is_fatal: false, fields: Vec::new() }
    }

    pub fn fatal(state: &'static str, message: impl Into<String>) -> SqlError {
        SqlError::new(state, message).into_fatal()
    }

    pub fn into_fatal(self) -> SqlError {
        SqlError { is_fatal: true, ..self }
    }

    pub fn with_detail(self, detail: String) -> SqlError {
        self.with(b'D', detail)
    }

    pub fn incomplete(why: &str) -> SqlError {
        SqlError::new(DATA_EXCEPTION, why).with(b'H', INCOMPLETE_HINT.to_owned())
    }

    /// Drivers prepare the statement again if the error names this routine of PostgreSQL.
    pub fn changed_result() -> SqlError {
        let why = "cached plan must not change result type: prepare the statement again";
        SqlError::new(NOT_SUPPORTED, why).with(b'R', "RevalidateCachedQuery".to_owned())
    }

    /// An error of the parser.
    pub fn of_syntax(e: Error) -> SqlError {
        SqlError::new(state_in_text(e.message()).unwrap_or(SYNTAX_ERROR), e.message())
    }

    fn with(mut self, field: u8, text: String) -> SqlError {
        self.fields.push((field, text));
        self
    }

    pub fn response(self) -> ErrorResponse {
        let severity = if self.is_fatal { "FATAL" } else { "ERROR" };
        ErrorResponse::new([fields(severity, self.state, &self.message), self.fields].concat())
    }
}

pub fn warning(message: &str) -> NoticeResponse {
    NoticeResponse::new(fields("WARNING", "01000", message))
}

pub fn notice(message: &str) -> NoticeResponse {
    NoticeResponse::new(fields("NOTICE", "00000", message))
}

fn fields(severity: &str, state: &str, message: &str) -> Vec<(u8, String)> {
    let all = [(b'S', severity), (b'V', severity), (b'C', state), (b'M', message)];
    // A NUL would end the field.
    all.map(|(field, text)| (field, text.replace('\0', "\\0"))).to_vec()
}

impl From<io::Error> for SqlError {
    fn from(e: io::Error) -> SqlError {
        SqlError::fatal(CONNECTION_FAILURE, e.to_string())
    }
}

impl From<Error> for SqlError {
    fn from(e: Error) -> SqlError {
        let state = match (e.code, e.typed_cause()) {
            _ if e.sql_state() == wellhead_base::SqlState::CannotConnectNow => CANNOT_CONNECT,
            (Code::BAD_MSG, _) => return SqlError::incomplete(e.message()),
            (_, Some(Cause::OverBudget(_))) => OUT_OF_MEMORY,
            (_, Some(Cause::UnknownFunction)) => "42883",
            (_, Some(Cause::AmbiguousColumn)) => "42702",
            (Code::INTR, _) => CANCELED,
            (Code::VERSION_CONFLICT, _) => "40001",
            (Code::APPEND_OUTCOME_UNKNOWN, _) => "40003",
            (Code::STATE, _) => "55000",
            (Code::UNKNOWN_TOPIC_OR_PARTITION, _) => UNDEFINED_TABLE,
            (
                Code::TOPIC_AUTHORIZATION_FAILED
                | Code::CLUSTER_AUTHORIZATION_FAILED
                | Code::GROUP_AUTHORIZATION_FAILED
                | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                _,
            ) => "42501",
            (Code::TIMED_OUT | Code::TRANSPORT | Code::BROKER_NOT_AVAILABLE, _) => "58000",
            (code, cause) => state_in_text(e.message()).unwrap_or(match code {
                _ if cause == Some(Cause::InvalidArguments) => "42883",
                Code::INVALID_RECORD => "23000",
                Code::INVALID_ARG | Code::INVALID_REQUEST => "42000",
                _ => INTERNAL,
            }),
        };

        let error = SqlError::new(state, e.message());
        match state {
            OUT_OF_MEMORY => error
                .with(b'H', "Here the limit is a share of wellhead.postgres.memory.bytes.".into()),
            _ => error,
        }
    }
}

/// The engine's errors cross the wire between nodes, where only their code and text remain.
fn state_in_text(message: &str) -> Option<&'static str> {
    /// The first entry applies whose phrases all occur.
    const STATES: [(&[&str], &str); 36] = [
        (&["would have two rows with the key"], "23505"),
        (&["the column ", " cannot be null"], "23502"),
        (&["would break CHECK"], "23514"),
        (&["there is no stream or table"], UNDEFINED_TABLE),
        (&["there is no table"], UNDEFINED_TABLE),
        (&["the cluster has no stream, table"], UNDEFINED_TABLE),
        (&["which is not a stream, table or topic"], UNDEFINED_TABLE),
        (&["opens no files or URLs"], "42501"),
        (&["there is no column"], UNDEFINED_COLUMN),
        (&[" has no column "], UNDEFINED_COLUMN),
        (&["there is no setting"], UNDEFINED_OBJECT),
        (&["there is no parameter"], "42P02"),
        (&[" already exists"], "42P07"),
        (&[" is not a type"], UNDEFINED_OBJECT),
        (&["division by zero"], "22012"),
        (&["failed conversion: varchar("], "22001"),
        (&["failed conversion: CAST('"], INVALID_TEXT),
        (&["failed conversion"], OUT_OF_RANGE),
        (&["datetime overflow"], "22008"),
        (&["string overflow"], LIMIT_EXCEEDED),
        (&["overflow: "], OUT_OF_RANGE),
        (&["' is not a valid date"], "22007"),
        (&["' is not a valid time"], "22007"),
        (&["' is not a valid interval"], "22007"),
        (&["' is not a "], INVALID_TEXT),
        (&["invalid argument: "], INVALID_VALUE),
        (&["subquery with more than one row"], "21000"),
        (&["cannot change a row twice"], "21000"),
        (&["neither grouped by nor inside an aggregate"], "42803"),
        (&["have no type in common"], "42883"),
        (&[" takes ", " arguments"], "42883"),
        (&["needs a condition"], "42804"),
        (&["INSERT has ", " value(s)"], SYNTAX_ERROR),
        (&["the memory limit"], OUT_OF_MEMORY),
        (&["not supported"], NOT_SUPPORTED),
        (&["needs DataFusion"], NOT_SUPPORTED),
    ];
    let has_all = |phrases: &[&str]| phrases.iter().all(|phrase| message.contains(phrase));
    STATES.iter().find(|(phrases, _)| has_all(phrases)).map(|(_, state)| *state)
}
