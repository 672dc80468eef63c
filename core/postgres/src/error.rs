//! Errors as PostgreSQL reports them, with a SQLSTATE.

use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use std::io;
use wellhead_base::error::SqlDetails;
use wellhead_base::{Code, Error, SqlState};

pub type SqlResult<T> = Result<T, SqlError>;

const INCOMPLETE_HINT: &str = "To get the other rows with a warning, SET wellhead.allow_incomplete \
                               = on, or set wellhead.postgres.allow.incomplete on the broker.";
const MEMORY_HINT: &str = "Here the limit is a share of wellhead.postgres.memory.bytes.";

#[derive(Clone, Debug)]
pub struct SqlError {
    pub error: Error,
    /// It ends the connection.
    pub is_fatal: bool,
    /// Further fields, by the protocol's letters.
    fields: Vec<(u8, String)>,
}

impl SqlError {
    pub fn new(state: SqlState, message: impl Into<String>) -> SqlError {
        SqlError { error: Error::sql(state, message), is_fatal: false, fields: Vec::new() }
    }

    pub fn fatal(state: SqlState, message: impl Into<String>) -> SqlError {
        SqlError::new(state, message).into_fatal()
    }

    pub fn into_fatal(self) -> SqlError {
        SqlError { is_fatal: true, ..self }
    }

    pub fn with_detail(self, detail: String) -> SqlError {
        self.with(b'D', detail)
    }

    pub fn incomplete(why: &str) -> SqlError {
        SqlError::new(SqlState::DataException, why).with(b'H', INCOMPLETE_HINT.to_owned())
    }

    /// Drivers prepare the statement again if the error names this routine of PostgreSQL.
    pub fn changed_result() -> SqlError {
        let why = "cached plan must not change result type: prepare the statement again";
        SqlError::new(SqlState::FeatureNotSupported, why)
            .with(b'R', "RevalidateCachedQuery".to_owned())
    }

    /// Begins the message with what the error is about.
    pub fn about(self, subject: &str) -> SqlError {
        SqlError { error: self.error.reworded(format!("{subject}: {}", self.error)), ..self }
    }

    /// Adds the position in characters, for an error of this script.
    pub fn located(self, script: &str) -> SqlError {
        let Some((line, column)) = self.error.position() else { return self };
        let lines = script.split_inclusive('\n').take((line as usize).saturating_sub(1));
        let before: usize = lines.map(|text| text.chars().count()).sum();
        self.with(b'P', (before as u64 + column).to_string())
    }

    fn with(mut self, field: u8, text: String) -> SqlError {
        self.fields.push((field, text));
        self
    }

    pub fn response(self) -> ErrorResponse {
        let severity = if self.is_fatal { "FATAL" } else { "ERROR" };
        let mut all = fields(severity, self.error.sql_state().code(), self.error.message());
        let SqlDetails { table, column, constraint, .. } = self.error.sql_details().clone();
        for (field, name) in [(b't', table), (b'c', column), (b'n', constraint)] {
            all.extend(name.map(|name| (field, name.replace('\0', "\\0"))));
        }
        ErrorResponse::new([all, self.fields].concat())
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
        SqlError::fatal(SqlState::ConnectionFailure, e.to_string())
    }
}

impl From<Error> for SqlError {
    fn from(error: Error) -> SqlError {
        let hint = match error.sql_state() {
            _ if error.code == Code::BAD_MSG => Some(INCOMPLETE_HINT),
            SqlState::OutOfMemory => Some(MEMORY_HINT),
            _ => None,
        };
        let fields = hint.map(|hint| (b'H', hint.to_owned())).into_iter().collect();
        SqlError { error, is_fatal: false, fields }
    }
}
