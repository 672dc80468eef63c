//! What an error of SQL has beside its message: a SQLSTATE, a position and the objects concerned.
//!
//! The message repeats the position for people. Code reads the fields, and never the message.

use super::{Budget, Cause, Error};
use crate::{Code, SqlState};

/// The fields that PostgreSQL's drivers know as an error's diagnostics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SqlDetails {
    /// None leaves it to the error's code. See [`Error::sql_state`].
    pub state: Option<SqlState>,
    /// The line and the column in the script, both from 1.
    pub position: Option<(u64, u64)>,
    /// The table, column and constraint of a violation.
    pub table: Option<String>,
    pub column: Option<String>,
    pub constraint: Option<String>,
    /// The words with which the message names a node of a plan.
    pub plan_node: Option<String>,
}

static NO_DETAILS: SqlDetails = SqlDetails {
    state: None,
    position: None,
    table: None,
    column: None,
    constraint: None,
    plan_node: None,
};

impl Error {
    /// An error in a SQL statement or in its values.
    #[doc(hidden)]
    pub fn sql(state: SqlState, message: impl Into<String>) -> Self {
        Self::invalid_arg(message).with_state(state)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_state(mut self, state: SqlState) -> Self {
        self.sql_details_mut().state = Some(state);
        self
    }

    /// Sets the SQLSTATE, unless its origin or its code gives a specific one.
    #[doc(hidden)]
    #[must_use]
    pub fn or_state(mut self, state: SqlState) -> Self {
        if self.sql_state() == SqlState::SyntaxErrorOrAccessRuleViolation {
            self.sql_details_mut().state = Some(state);
        }
        self
    }

    /// The SQLSTATE of an error that a statement has returned.
    pub fn sql_state(&self) -> SqlState {
        self.sql_details().state.unwrap_or(match (self.code, self.cause) {
            (_, Some(Cause::OverBudget(Budget::Disk))) => SqlState::DiskFull,
            (_, Some(Cause::OverBudget(_))) => SqlState::OutOfMemory,
            (_, Some(Cause::UnknownFunction | Cause::InvalidArguments)) => {
                SqlState::UndefinedFunction
            }
            (_, Some(Cause::AmbiguousColumn)) => SqlState::AmbiguousColumn,
            (Code::BAD_MSG, _) => SqlState::DataException,
            (Code::INTR, _) => SqlState::QueryCanceled,
            (Code::VERSION_CONFLICT, _) => SqlState::SerializationFailure,
            (Code::APPEND_OUTCOME_UNKNOWN, _) => SqlState::StatementCompletionUnknown,
            (Code::STATE, _) => SqlState::ObjectNotInPrerequisiteState,
            (Code::UNKNOWN_TOPIC_OR_PARTITION | Code::UNKNOWN_TOPIC, _) => SqlState::UndefinedTable,
            (
                Code::TOPIC_AUTHORIZATION_FAILED
                | Code::CLUSTER_AUTHORIZATION_FAILED
                | Code::GROUP_AUTHORIZATION_FAILED
                | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                _,
            ) => SqlState::InsufficientPrivilege,
            (Code::TIMED_OUT | Code::TRANSPORT | Code::BROKER_NOT_AVAILABLE, _) => {
                SqlState::SystemError
            }
            (Code::NOT_IMPLEMENTED | Code::UNSUPPORTED_FEATURE, _) => SqlState::FeatureNotSupported,
            (Code::INVALID_RECORD, _) => SqlState::IntegrityConstraintViolation,
            (Code::INVALID_ARG | Code::INVALID_REQUEST, _) => {
                SqlState::SyntaxErrorOrAccessRuleViolation
            }
            _ => SqlState::InternalError,
        })
    }

    /// The line and the column in a SQL script, both from 1.
    pub fn position(&self) -> Option<(u64, u64)> {
        self.sql_details().position
    }

    #[doc(hidden)]
    pub fn sql_details(&self) -> &SqlDetails {
        self.sql.as_deref().unwrap_or(&NO_DETAILS)
    }

    #[doc(hidden)]
    pub fn sql_details_mut(&mut self) -> &mut SqlDetails {
        self.sql.get_or_insert_default()
    }

    /// Sets the position, and appends it to the message. `remark` follows the column there.
    #[doc(hidden)]
    #[must_use]
    pub fn at_position(&self, line: u64, column: u64, remark: &str) -> Self {
        let mut e = self.reworded(format!("{self}{}{remark})", words((line, column))));
        e.sql_details_mut().position = Some((line, column));
        e
    }

    /// Replaces the position, if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn moved_to(&self, line: u64, column: u64) -> Self {
        let Some(old) = self.position() else { return self.clone() };
        let mut e = match self.message().rsplit_once(&words(old)) {
            Some((before, after)) => {
                self.reworded(format!("{before}{}{after}", words((line, column))))
            }
            None => self.clone(),
        };
        e.sql_details_mut().position = Some((line, column));
        e
    }

    /// For a text that the user has not written. The message ends before its position.
    #[doc(hidden)]
    #[must_use]
    pub fn without_position(&self) -> Self {
        let Some(old) = self.position() else { return self.clone() };
        let message = self.message().rsplit_once(&words(old)).map_or(self.message(), |at| at.0);
        let mut e = self.reworded(message.to_owned());
        e.sql_details_mut().position = None;
        e
    }

    /// Begins the message with a node of a plan: its label, its id and its operator.
    #[doc(hidden)]
    #[must_use]
    pub fn in_plan_node(&self, label: Option<&str>, id: usize, operator: &str) -> Self {
        let node = format!("{} (node {id}, {operator}): ", label.unwrap_or("-"));
        let mut e = self.reworded(format!("{node}{self}"));
        e.sql_details_mut().plan_node = Some(node);
        e
    }

    /// For users of SQL, who do not see nodes. The message begins after the node.
    #[doc(hidden)]
    #[must_use]
    pub fn without_plan_node(&self) -> Self {
        let Some(node) = &self.sql_details().plan_node else { return self.clone() };
        let message = self.message().split_once(node).map_or(self.message(), |at| at.1);
        let mut e = self.reworded(message.to_owned());
        e.sql_details_mut().plan_node = None;
        e
    }
}

/// A position in a message, without its closing parenthesis.
fn words((line, column): (u64, u64)) -> String {
    format!(" (line {line}, column {column}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_moved_and_removed_whatever_the_message_quotes() {
        let text = "no column \"a (line 2, column 3)\"";
        let e = Error::sql(SqlState::UndefinedColumn, text).at_position(2, 3, ", at \"a\"");

        let moved = e.moved_to(1, 10);
        assert_eq!(moved.message(), format!("{text} (line 1, column 10, at \"a\")"));
        assert_eq!(moved.position(), Some((1, 10)));

        let bare = moved.without_position();
        assert_eq!((bare.message(), bare.position()), (text, None));
        assert_eq!(bare.sql_state().code(), "42703");
    }

    #[test]
    fn only_a_plans_node_is_removed() {
        let text = "no column \"a (node 1): b\"";
        let e = Error::invalid_arg(text).in_plan_node(None, 2, "filter");
        assert_eq!(e.message(), format!("- (node 2, filter): {text}"));
        assert_eq!(e.without_plan_node().without_plan_node().message(), text);
    }
}
