//! The loggers of this process and who may change their levels. Owns: their names and the seam
//! between a broker, which is asked over the wire, and the program that set up the log. Does not
//! own: the log.

use crate::error::{Error, Result};
use std::sync::OnceLock;

/// What may be told apart: the targets of log lines, and `root` for all of them.
pub const NAMES: [&str; 7] = [
    "root",
    "wellhead_broker",
    "wellhead_client",
    "wellhead_log",
    "wellhead_net",
    "wellhead_state",
    "wellhead_streams",
];

/// Levels as Kafka's tools name them, the quietest first; the log has no FATAL and takes it for
/// ERROR.
pub const LEVELS: [&str; 6] = ["FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// Gives a logger a level, or with None that of `root`.
type LevelSetter = Box<dyn Fn(&str, Option<&str>) + Send + Sync>;

static LEVEL_SETTER: OnceLock<LevelSetter> = OnceLock::new();

/// Called once by the program that set up the log, if levels may be changed while it runs.
pub fn install_level_setter(change: impl Fn(&str, Option<&str>) + Send + Sync + 'static) {
    let _ = LEVEL_SETTER.set(Box::new(change));
}

/// Checks a change and, unless it is only tried, makes it.
pub fn set_level(name: &str, level: Option<&str>, validate_only: bool) -> Result<()> {
    if !NAMES.contains(&name) {
        return Err(Error::invalid_arg(format!(
            "there is no logger {name}; there are {}",
            NAMES.join(", ")
        )));
    }
    if level.is_none() && name == NAMES[0] {
        return Err(Error::invalid_arg("the level of root can be set and not be removed"));
    }
    if let Some(bad) = level.filter(|l| !LEVELS.contains(l)) {
        return Err(Error::invalid_arg(format!(
            "{bad} is no level of {name}; there are {}",
            LEVELS.join(", ")
        )));
    }
    let Some(change) = LEVEL_SETTER.get() else {
        return Err(Error::invalid_arg(
            "the levels belong to the program that this broker runs in; change them there",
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
        assert!(response(set_level("root", Some("INFO"), false)).contains("belong to the program"));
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
