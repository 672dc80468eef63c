//! The streams properties that have no field in `Config`, whose fields are fixed by its releases.
//! They travel in `Config::client`, and no client receives them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use wellhead_base::{Error, Result};

/// The simulations use budgets that hold a few keys.
const STATE_BYTES_MIN: usize = if cfg!(test) { 1 } else { 1 << 20 };
pub const NAMES: &[&str] =
    &["num.standby.replicas", "query.listener", "state.max.bytes", "thread.nice"];

#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub standby_replicas: usize,
    pub query_listener: QueryListener,

    /// The nice value of the processing thread, on Linux. 0 leaves it unchanged.
    pub thread_nice: i32,
    /// `transactional.id` is set. A successor with the same ids replaces this process, which must
    /// therefore fail where others recover: initializing again would fence that successor.
    pub fixed_identity: bool,
    /// The memory budget of all state stores.
    pub state_max_bytes: Option<usize>,
}

impl Settings {
    pub fn parse(properties: &[(String, String)]) -> Result<Settings> {
        let mut settings = Settings::default();
        for (name, value) in properties {
            match name.as_str() {
                "num.standby.replicas" => settings.standby_replicas = number(name, value, 0..=100)?,
                "query.listener" => settings.query_listener = QueryListener::parse(value)?,
                "thread.nice" => settings.thread_nice = number(name, value, 0..=19)?,
                "transactional.id" => settings.fixed_identity = !value.is_empty(),
                "state.max.bytes" => {
                    settings.state_max_bytes = (value != "0")
                        .then(|| number(name, value, STATE_BYTES_MIN..=usize::MAX / 2))
                        .transpose()?;
                }
                _ => {}
            }
        }
        Ok(settings)
    }
}

/// Where a process serves the queries of the application's other processes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum QueryListener {
    /// A free port on the interface that leads to the brokers.
    #[default]
    Auto,
    None,
    Address(String, u16),
}

impl QueryListener {
    fn parse(value: &str) -> Result<QueryListener> {
        let address = || {
            let (host, port) = value.rsplit_once(':')?;
            let host = host.trim_matches(['[', ']']);
            let reachable = !matches!(host, "" | "0.0.0.0" | "::");
            reachable.then_some(QueryListener::Address(host.to_owned(), port.parse().ok()?))
        };
        match value {
            "auto" => Ok(QueryListener::Auto),
            "none" => Ok(QueryListener::None),
            _ => address().ok_or_else(|| {
                Error::invalid_arg(format!(
                    "query.listener={value}: use auto, none, or the HOST:PORT at which the other \
                     processes reach this one"
                ))
            }),
        }
    }
}

fn number<T: FromStr + PartialOrd + Display>(
    name: &str,
    value: &str,
    range: RangeInclusive<T>,
) -> Result<T> {
    value.parse().ok().filter(|n| range.contains(n)).ok_or_else(|| {
        let (min, max) = (range.start(), range.end());
        Error::invalid_arg(format!("{name}={value}: expected an integer from {min} to {max}"))
    })
}
