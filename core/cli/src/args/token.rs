//! The arguments of `wellhead cluster token`.

use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub struct Token {
    /// The node's data directory [default: ./wellhead-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Make the token of a new cluster, before any of its nodes has started
    #[arg(long, conflicts_with = "data")]
    pub new: bool,
}
