//! The `wellhead` command: the subcommands of `wellhead-commands`, with DataFusion as the engine of
//! one-off queries.

pub use wellhead_commands::{console, load};

use std::ffi::OsString;

/// Runs one command line, program name included, and returns its exit code.
pub fn run<I, T>(args: I) -> i32
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    #[cfg(feature = "sql")]
    wellhead_datafusion::session::register();
    #[cfg(feature = "postgres")]
    wellhead_postgres::register();
    wellhead_commands::run(args)
}
