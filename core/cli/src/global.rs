//! What may be typed with every command.

use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug, Clone, Default)]
pub struct Global {
    /// The broker to ask, or several with commas between [default: $WELLHEAD_BOOTSTRAP, or
    /// localhost:9092]
    #[arg(short = 'b', long, global = true, value_name = "HOST:PORT", help_heading = "Everywhere")]
    pub bootstrap: Option<String>,
    /// Print JSON for programs
    #[arg(long, global = true, help_heading = "Everywhere")]
    pub json: bool,
    /// Set a client property, named as in librdkafka; may be repeated
    #[arg(
        short = 'X',
        global = true,
        value_name = "PROPERTY=VALUE",
        value_parser = pair,
        help_heading = "Everywhere"
    )]
    pub property: Vec<(String, String)>,
    /// Read client properties from a file, as Kafka's client.properties; -X goes before it
    /// [default: $WELLHEAD_CLIENT_CONFIG]
    #[arg(short = 'F', long, global = true, value_name = "FILE", help_heading = "Everywhere")]
    pub client_config: Option<PathBuf>,
    /// Seconds to wait for an answer
    #[arg(
        long,
        global = true,
        value_name = "SECONDS",
        default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=86_400),
        help_heading = "Everywhere"
    )]
    pub timeout: u64,
}

/// `name=value`; the value may hold further `=`.
pub fn pair(s: &str) -> Result<(String, String), String> {
    match s.split_once('=') {
        Some((k, v)) if !k.trim().is_empty() => Ok((k.trim().to_owned(), v.to_owned())),
        _ => Err("expected PROPERTY=VALUE".to_owned()),
    }
}
