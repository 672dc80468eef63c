//! Dynamic log levels (KIP-412). The broker receives the requests, and the program that configured
//! logging installs a callback that applies them.

use crate::error::{Error, Result};
use std::sync::OnceLock;

/// The logger names: log targets, and `root` for all of them.
pub const NAMES: [&str; 7] = [
    "root",
    "wellhead_broker",
    "wellhead_client",
    "wellhead_log",
    "wellhead_net",
    "wellhead_state",
    "wellhead_streams",
];

/// Kafka's level names, least verbose first. FATAL is treated as ERROR.
pub const LEVELS: [&str; 6] = ["FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// Sets a logger's level. None inherits the level of `root`.
type LevelSetter = Box<dyn Fn(&str, Option<&str>) + Send + Sync>;

static LEVEL_SETTER: OnceLock<LevelSetter> = OnceLock::new();

/// Called once by the program that set up the log, if levels may be changed while it runs.
pub fn install_level_setter(change: impl Fn(&str, Option<&str>) + Send + Sync + 'static) {
    let _ = LEVEL_SETTER.set(Box::new(change));
}

/// Validates a level and applies it, unless `validate_only` is set.
pub fn set_level(name: &str, level: Option<&str>, validate_only: bool) -> Result<()> {
    if !NAMES.contains(&name) {
        return Err(Error::invalid_arg(format!(
            "unknown logger {name}: use one of {}",
            NAMES.join(", ")
        )));
    }
    if level.is_none() && name == NAMES[0] {
        return Err(Error::invalid_arg("the level of the root logger cannot be removed"));
    }
    if let Some(bad) = level.filter(|l| !LEVELS.contains(l)) {
        return Err(Error::invalid_arg(format!(
            "invalid level {bad} for {name}: use one of {}",
            LEVELS.join(", ")
        )));
    }
    let Some(change) = LEVEL_SETTER.get() else {
        return Err(Error::invalid_arg(
            "log levels are controlled by the program that embeds this broker; change them there",
        ));
    };
    if !validate_only {
        change(name, level);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};

    #[test]
    fn changes_are_checked_and_reach_the_log() {
        let response = |r: Result<()>| r.err().map_or(String::new(), |e| e.message().to_owned());
        assert!(
            response(set_level("root", Some("INFO"), false)).contains("controlled by the program")
        );
        let seen = Arc::new(Mutex::new(Vec::new()));
        let log = seen.clone();
        install_level_setter(move |name, level| {
            log.lock().unwrap().push((name.to_owned(), level.map(str::to_owned)));
        });
        assert!(
            response(set_level("kafka.server", Some("INFO"), false)).contains("wellhead_broker")
        );
        assert!(response(set_level("root", Some("LOUD"), false)).contains("TRACE"));
        assert!(response(set_level("root", None, false)).contains("not be removed"));
        assert_eq!(response(set_level("wellhead_log", Some("DEBUG"), true)), "");
        assert!(seen.lock().unwrap().is_empty());
        assert_eq!(
            response(set_level("wellhead_log", Some("DEBUG"), false))
                + &response(set_level("wellhead_log", None, false)),
            ""
        );
        assert_eq!(
            *seen.lock().unwrap(),
            [("wellhead_log".into(), Some("DEBUG".into())), ("wellhead_log".into(), None)]
        );
    }
}
