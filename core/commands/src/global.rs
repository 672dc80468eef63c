//! The options that every command accepts.

use clap::{Arg, ArgMatches, Args, Command};
use std::ffi::OsString;
use std::path::PathBuf;

#[derive(Args, Debug, Clone, Default)]
pub struct Global {
    /// The bootstrap brokers, separated by commas, or embedded://DIR for a data directory
    /// [default: $WELLHEAD_BOOTSTRAP, or localhost:9092]
    #[arg(
        short = 'b',
        long,
        global = true,
        value_name = "HOST:PORT",
        help_heading = "Global options"
    )]
    pub bootstrap: Option<String>,
    /// Print machine-readable JSON
    #[arg(long, global = true, help_heading = "Global options")]
    pub json: bool,
    /// Set a client property, named as in librdkafka; may be repeated
    #[arg(
        short = 'X',
        global = true,
        value_name = "PROPERTY=VALUE",
        value_parser = pair,
        help_heading = "Global options"
    )]
    pub property: Vec<(String, String)>,
    /// Read client properties from a file; -X overrides its values [default:
    /// $WELLHEAD_CLIENT_CONFIG]
    #[arg(short = 'F', long, global = true, value_name = "FILE", help_heading = "Global options")]
    pub client_config: Option<PathBuf>,
    /// The request timeout
    #[arg(
        long,
        global = true,
        value_name = "SECONDS",
        default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=86_400),
        help_heading = "Global options"
    )]
    pub timeout: u64,
}

/// Every `-X` of a valid command line, in order. Of a global argument, clap keeps only the values
/// after the last subcommand that has any, so this parses the line with one `-X` per subcommand.
pub fn all_properties(
    command: Command,
    args: &[OsString],
) -> Result<Vec<(String, String)>, clap::Error> {
    const ID: &str = "property";
    fn add_to_subcommands(command: Command, arg: &Arg) -> Command {
        command.mut_subcommands(|sub| {
            // `serve -c` has the same id.
            let has_own = sub.get_arguments().any(|own| own.get_id() == ID);
            add_to_subcommands(if has_own { sub } else { sub.arg(arg) }, arg)
        })
    }
    let command = command.mut_arg(ID, |arg| arg.global(false));
    let arg = command.get_arguments().find(|arg| arg.get_id() == ID).expect("-X exists").clone();
    let matches = add_to_subcommands(command, &arg).try_get_matches_from(args)?;
    let levels = std::iter::successors(Some(&matches), |m| m.subcommand().map(|(_, sub)| sub));
    Ok(levels.filter_map(|m: &ArgMatches| m.get_many(ID)).flatten().cloned().collect())
}

/// `name=value`; the value may hold further `=`.
pub fn pair(s: &str) -> Result<(String, String), String> {
    match s.split_once('=') {
        Some((k, v)) if !k.trim().is_empty() => Ok((k.trim().to_owned(), v.to_owned())),
        _ => Err("expected PROPERTY=VALUE".to_owned()),
    }
}
