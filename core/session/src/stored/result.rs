//! The result of a statement, as columns or as JSON.

use super::protocol::{Executed, to_json};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Schema;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::notice::Notice;
use wellhead_formats::format::Format;

/// What the cluster returns for a statement.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StatementResult {
    /// A status line, or the text of EXPLAIN. With rows it is empty.
    pub message: String,
    pub warnings: Vec<Notice>,
    pub rows: Option<Chunk>,
    /// It reports an edit, a warning or a query that does not run. Even a quiet script prints it.
    #[doc(hidden)]
    pub is_notable: bool,
}

impl StatementResult {
    pub(super) fn from_statement(executed: Executed) -> Result<StatementResult> {
        let Executed { message, warnings, columns: fields, rows, .. } = executed;
        let warnings = warnings.into_iter().map(Notice::from).collect();
        let result = StatementResult { message, warnings, ..StatementResult::default() };
        if fields.is_empty() {
            return Ok(result);
        }

        let rows: Vec<String> = rows.iter().map(to_json).collect();
        let payloads: Vec<_> = rows.iter().map(|row| Some(row.as_bytes())).collect();
        let decoded = Format::Json.decoder(&fields)?.decode(&payloads);
        if decoded.stop.is_some() || !decoded.bad.is_empty() {
            return Err(malformed());
        }
        let chunk = Chunk::new(Schema::new(fields, 0)?, decoded.columns, vec![0; rows.len()]);
        Ok(StatementResult { rows: Some(chunk), ..result })
    }
}

fn malformed() -> Error {
    Error::new(Code::BAD_MSG, "the rows in the server's response do not match their columns")
}
