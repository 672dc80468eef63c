//! The statements of PostgreSQL's protocol that concern a session, and not its data.

use super::Parsed;

#[derive(Clone, Debug)]
pub enum Command {
    /// `COPY ... TO STDOUT`, with the statement whose rows it sends.
    Copy(Box<Parsed>, CopyOptions),
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// Without a value, it restores the default.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    ResetAll,
    Show(String),
    /// Without a name, all prepared statements.
    Deallocate(Option<String>),
    CloseAll,
    DiscardAll,
    /// It has nothing to do here.
    Ignored,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyFormat {
    #[default]
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    pub format: CopyFormat,
    pub has_header: bool,
    pub delimiter: Option<u8>,
    pub null: Option<String>,
}
