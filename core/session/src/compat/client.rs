//! The client's methods that take the released syntax tree.

use crate::stored::{Client, StatementResult};
use std::time::Duration;
use wellhead_base::Result;
use wellhead_sql::syntax::Parsed;
use wellhead_streams_sql::compat::stored::ScriptStatement;

impl Client {
    /// A statement that changes a query returns when its node has acted on it, or has failed to.
    /// One that needs a local engine, such as a SELECT that is no pull query, fails with
    /// `NOT_IMPLEMENTED`: run it on [`Client::catalog`].
    pub fn execute_statement(
        &self,
        statement: &ScriptStatement,
        timeout: Duration,
    ) -> Result<StatementResult> {
        self.execute_in_script(std::slice::from_ref(statement), 0, timeout)
    }

    /// Executes `script[at]`. An edit takes the new definitions of its dependents from the script.
    #[doc(hidden)]
    pub fn execute_in_script(
        &self,
        script: &[ScriptStatement],
        at: usize,
        timeout: Duration,
    ) -> Result<StatementResult> {
        let script = script.iter().map(Parsed::try_from).collect::<Result<Vec<_>>>()?;
        self.execute_parsed(&script, at, timeout)
    }
}
