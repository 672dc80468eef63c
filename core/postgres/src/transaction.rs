//! A transaction block. It only reads, at the level read committed, so all that ROLLBACK has to
//! undo is SET. Drivers open one before their first query unless they are told not to.

use crate::error::{SqlError, SqlResult};
use crate::settings::Settings;
use pgwire::messages::response::TransactionStatus;
use wellhead_base::SqlState;
use wellhead_sql::syntax::{Command, Statement};

const SAVEPOINTS_MAX: usize = 64;

#[derive(Default)]
pub struct Transaction {
    /// The settings at BEGIN. None outside a block.
    begun: Option<Settings>,
    savepoints: Vec<(String, Settings)>,
    has_failed: bool,
}

impl Transaction {
    pub fn is_open(&self) -> bool {
        self.begun.is_some()
    }

    pub fn status(&self) -> TransactionStatus {
        match self.begun {
            None => TransactionStatus::Idle,
            Some(_) if self.has_failed => TransactionStatus::Error,
            Some(_) => TransactionStatus::Transaction,
        }
    }

    pub fn note_failure(&mut self) {
        self.has_failed = self.is_open();
    }

    /// After a failure, only the end of the block or a return to a savepoint may follow.
    pub fn check_accepts(&self, statement: Option<&Statement>) -> SqlResult<()> {
        use Command::{Commit, Rollback, RollbackTo};
        let is_exit =
            matches!(statement, Some(Statement::Session(Commit | Rollback | RollbackTo(_))));
        if self.has_failed && !is_exit {
            let why = "the transaction is aborted by an earlier error: end it with ROLLBACK";
            return Err(SqlError::new(SqlState::InFailedSqlTransaction, why));
        }
        Ok(())
    }

    pub fn begin(&mut self, settings: &Settings) {
        self.begun.get_or_insert_with(|| settings.clone());
    }

    /// Returns the command tag. COMMIT after a failure rolls back.
    pub fn end(&mut self, commits: bool, settings: &mut Settings) -> &'static str {
        let Transaction { begun, has_failed, .. } = std::mem::take(self);
        let commits = commits && !has_failed;
        if let Some(before) = begun.filter(|_| !commits) {
            *settings = before;
        }
        settings.end_transaction();
        if commits { "COMMIT" } else { "ROLLBACK" }
    }

    pub fn add_savepoint(&mut self, name: &str, settings: &Settings) -> SqlResult<()> {
        self.check_open()?;
        // Some drivers set the same one before each statement, and never release it.
        if self.savepoints.len() == SAVEPOINTS_MAX {
            let Some(hidden) = self.savepoints.iter().position(|(other, _)| other == name) else {
                let why = format!("a transaction can have at most {SAVEPOINTS_MAX} savepoints");
                return Err(SqlError::new(SqlState::ProgramLimitExceeded, why));
            };
            self.savepoints.remove(hidden);
        }
        self.savepoints.push((name.chars().take(63).collect(), settings.clone()));
        Ok(())
    }

    pub fn release(&mut self, name: &str) -> SqlResult<()> {
        self.find(name).map(|at| self.savepoints.truncate(at))
    }

    pub fn roll_back_to(&mut self, name: &str, settings: &mut Settings) -> SqlResult<()> {
        let at = self.find(name)?;
        self.savepoints.truncate(at + 1);
        (*settings, self.has_failed) = (self.savepoints[at].1.clone(), false);
        Ok(())
    }

    fn find(&self, name: &str) -> SqlResult<usize> {
        self.check_open()?;
        let found =
            self.savepoints.iter().rposition(|(other, _)| name.chars().take(63).eq(other.chars()));
        found.ok_or_else(|| {
            SqlError::new(
                SqlState::InvalidSavepointSpecification,
                format!("there is no savepoint {name}"),
            )
        })
    }

    fn check_open(&self) -> SqlResult<()> {
        let closed = || {
            SqlError::new(
                SqlState::NoActiveSqlTransaction,
                "a savepoint needs a transaction: run BEGIN first",
            )
        };
        self.begun.as_ref().map(drop).ok_or_else(closed)
    }
}
