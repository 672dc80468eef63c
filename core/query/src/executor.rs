//! DataFusion's settings, and how its errors are worded.

use wellhead_base::{Code, Error, SqlState};
use wellhead_streams_sql::OneOffQuery;
use wellhead_streams_sql::memory::MemoryLimit;

/// The settings with which an executor reads generated SQL.
pub(crate) const SETTINGS: [(&str, &str); 5] = [
    ("datafusion.sql_parser.enable_ident_normalization", "false"),
    ("datafusion.sql_parser.map_string_types_to_utf8view", "false"),
    // The binder limits the nesting.
    ("datafusion.sql_parser.recursion_limit", "100000"),
    ("datafusion.execution.parquet.schema_force_view_types", "false"),
    // Nanoseconds overflow before 1677 and after 2262.
    ("datafusion.execution.parquet.coerce_int96", "us"),
];

/// DataFusion's message, without the prefixes of the layers that it has passed.
fn plain_error(message: &str) -> Error {
    const PREFIXES: [&str; 8] = [
        "DataFusion error: ",
        "Error during planning: ",
        "This feature is not implemented: ",
        "Schema error: ",
        "Execution error: ",
        "External error: ",
        "SQL error: ",
        "caused by\n",
    ];
    let cause = PREFIXES
        .iter()
        .fold(message, |text, prefix| text.rsplit_once(prefix).map_or(text, |(_, rest)| rest));
    Error::invalid_arg(cause.replace('\n', " "))
}

/// The error of a query that has started. `ours` is its cause, if a scan or function failed.
pub fn execution_error(
    ours: Option<Error>,
    message: &str,
    query: &OneOffQuery,
    limit: MemoryLimit,
) -> Error {
    let (None, Some((_, why))) = (&ours, message.split_once("Resources exhausted: ")) else {
        let error = ours.unwrap_or_else(|| plain_error(message));
        return if error.code == Code::INVALID_ARG { query.place.annotate(&error) } else { error };
    };
    if why.contains("disk space") {
        return Error::new(Code::FAIL, format!("the query cannot spill more to disk: {why}"))
            .with_state(SqlState::DiskFull);
    }
    tracing::debug!("{why}");
    let consumer = if why.contains("Join") { "a join" } else { "the query" };
    Error::new(Code::FAIL, limit.exceeded(consumer)).with_state(SqlState::OutOfMemory)
}
