//! The arguments of `wellhead shell`.

use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub struct Shell {
    /// A data directory such as ./data, which is created if missing, or brokers as HOST:PORT
    /// [default: --bootstrap]
    #[arg(value_name = "DIR|HOST:PORT", conflicts_with = "bootstrap")]
    pub address: Option<String>,
    /// Run these statements and exit; may be repeated
    #[arg(
        short = 'c',
        short_alias = 'e',
        long,
        value_name = "STATEMENTS",
        conflicts_with = "file"
    )]
    pub command: Vec<String>,
    /// Run the statements of a file; "-" reads standard input, as does a pipe
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// The value of $NAME, or of the first ? if NAME is 1; may be repeated. It is text unless it is
    /// JSON or has a type, as in zip:string=10115 or day:date=2024-03-31
    #[arg(long, value_name = "NAME[:TYPE]=VALUE")]
    pub param: Vec<String>,
    /// Show what the script would create, keep, migrate or rebuild, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Memory for the sorts, groups and joins of a one-off query, such as 500MB or 2GiB [default:
    /// $WELLHEAD_SQL_MEMORY_LIMIT, or part of what the machine or container allows]
    #[arg(long, value_name = "SIZE")]
    pub memory_limit: Option<String>,
    /// The schema registry [default: $WELLHEAD_REGISTRY; for a directory, the embedded one]
    #[arg(short = 'r', long, value_name = "URL")]
    pub registry: Option<String>,
}
