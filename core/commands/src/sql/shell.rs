//! `wellhead shell`: the prompt and scripts of `wellhead sql`, on a connection.

use super::Reads;
use crate::args::Sql;
use crate::fail::CommandResult;
use crate::global::Global;
use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub struct Shell {
    /// A data directory such as ./data, which is created if missing, or brokers as HOST:PORT
    /// [default: --bootstrap]
    #[arg(value_name = "DIR|HOST:PORT", conflicts_with = "bootstrap")]
    address: Option<String>,
    /// Run these statements and exit; may be repeated
    #[arg(
        short = 'c',
        short_alias = 'e',
        long,
        value_name = "STATEMENTS",
        conflicts_with = "file"
    )]
    command: Vec<String>,
    /// Run the statements of a file; "-" reads standard input, as does a pipe
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The value of $NAME, or of the first ? if NAME is 1; may be repeated. It is text unless it is
    /// JSON or has a type, as in zip:string=10115 or day:date=2024-03-31
    #[arg(long, value_name = "NAME[:TYPE]=VALUE")]
    param: Vec<String>,
    /// Show what the script would create, keep, migrate or rebuild, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The schema registry [default: $WELLHEAD_REGISTRY; for a directory, the embedded one]
    #[arg(short = 'r', long, value_name = "URL")]
    registry: Option<String>,
}

pub fn run(mut global: Global, shell: Shell) -> CommandResult {
    if let Some(address) = &shell.address {
        global.bootstrap = Some(wellhead_session::bootstrap_servers(address)?);
    }
    let data = global.bootstrap.as_ref().and_then(|servers| servers.strip_prefix("embedded://"));
    let data = data.map(PathBuf::from);
    global.bootstrap.take_if(|_| data.is_some());

    let Shell { command: execute, file, param, dry_run, registry, .. } = shell;
    let args =
        Sql { execute, file, param, dry_run, registry, data, server: true, ..Sql::default() };
    super::run(&global, &args, Reads::Connection)
}
