//! The arguments of `wellhead cluster token`.

use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub struct Token {
    /// The node's data directory [default: ./wellhead-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}
