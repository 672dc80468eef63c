//! The result of a statement, as columns or as JSON.

use super::protocol::{Executed, FoundRows, to_json};
use base64::prelude::{BASE64_STANDARD, Engine};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::notice::Notice;
use wellhead_streams::logical::SqlType;
use wellhead_streams::state::rows::{self, Layout};
use wellhead_streams::{Chunk, Format, Schema};

/// What the cluster returns for a statement or a pull query.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StatementResult {
    /// A status line, or the text of EXPLAIN. With rows it is empty.
    pub message: String,
    pub warnings: Vec<Notice>,
    pub rows: Option<Chunk>,
    /// The SQL type of each column. Empty if only the physical types are known.
    #[doc(hidden)]
    pub types: Vec<SqlType>,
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

    pub(super) fn from_lookup(found: FoundRows) -> Result<StatementResult> {
        let encoded = found.rows.iter().map(|row| BASE64_STANDARD.decode(row).ok());
        let encoded: Vec<Vec<u8>> = encoded.collect::<Option<_>>().ok_or_else(malformed)?;
        let types: Vec<_> = found.fields.iter().map(|field| field.ty.clone()).collect();
        let all = rows::decode(&types, encoded.iter().map(|row| Some(&row[..])), Layout::Plain)?;
        let select = |at: &usize| Some((found.fields.get(*at)?.clone(), all.get(*at)?.clone()));
        let (fields, columns): (Vec<_>, Vec<_>) =
            found.projection.iter().map(select).collect::<Option<_>>().ok_or_else(malformed)?;
        let chunk = Chunk::new(Schema::new(fields, 0)?, columns, vec![0; encoded.len()]);
        let types =
            found.projection.iter().filter_map(|at| found.types.get(*at).cloned()).collect();
        let warnings = found.warnings;
        Ok(StatementResult { rows: Some(chunk), types, warnings, ..StatementResult::default() })
    }
}

fn malformed() -> Error {
    Error::new(Code::BAD_MSG, "the rows in the server's response do not match their columns")
}
