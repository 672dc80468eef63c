//! A command's error: a message, a hint and an exit code.

use crate::stderr::note;
use std::io;

/// Why a command ends early.
#[derive(Debug)]
pub struct Failure {
    message: String,
    hint: Option<String>,
    code: i32,
    /// There is no message, or it has already been printed.
    quiet: bool,
}
pub type Result<T> = std::result::Result<T, Failure>;
pub type CommandResult = Result<()>;

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None, code: 1, quiet: false }
    }
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
    pub fn with_exit_code(self, code: i32) -> Self {
        Self { code, ..self }
    }
    /// Replaces the message, unless `change` returns None.
    pub fn map_message(self, change: impl FnOnce(&str) -> Option<String>) -> Self {
        Self { message: change(&self.message).unwrap_or(self.message), ..self }
    }
    /// An exit code for an error that was printed earlier.
    pub fn already_reported(code: i32) -> Self {
        Self { message: String::new(), hint: None, code, quiet: true }
    }
    /// Prints it to stderr and gives the exit code.
    pub fn report(&self) -> i32 {
        if !self.quiet {
            note(self);
        }
        self.code
    }
    /// Prints all failures but the last, which is returned.
    pub fn each(mut failures: Vec<Failure>) -> CommandResult {
        let Some(last) = failures.pop() else { return Ok(()) };
        for f in &failures {
            f.report();
        }
        Err(last)
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Messages come with and without their full stop; a hint needs one between.
        let message = self.message.trim().trim_end_matches('.');
        write!(f, "{message}.")?;
        if let Some(hint) = &self.hint {
            write!(f, " {hint}")?;
        }
        Ok(())
    }
}

/// Converts output errors; errors on other files are reported with their path where they occur. A
/// closed pipe means that the reader is done.
impl From<io::Error> for Failure {
    fn from(e: io::Error) -> Self {
        match e.kind() {
            io::ErrorKind::BrokenPipe => Self::already_reported(0),
            _ => Self::new(format!("Cannot write the output: {e}")),
        }
    }
}
impl From<wellhead::Error> for Failure {
    fn from(e: wellhead::Error) -> Self {
        Self::new(e.message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_one_sentence_and_a_hint() {
        assert_eq!(Failure::new("It broke.").to_string(), "It broke.");
        assert_eq!(Failure::new("It broke").hint("Fix it.").to_string(), "It broke. Fix it.");
        assert_eq!(Failure::from(io::Error::from(io::ErrorKind::BrokenPipe)).report(), 0);
        assert!(Failure::each(Vec::new()).is_ok());
        assert_eq!(
            Failure::each(vec![Failure::new("a"), Failure::new("b")]).unwrap_err().to_string(),
            "b."
        );
    }
}
