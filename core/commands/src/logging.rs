//! Sets up logging to standard error, with levels that an admin client can change at runtime.

use crate::args::LogFormat;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::sync::{Mutex, PoisonError};
use tracing_subscriber::EnvFilter;
use wellhead_base::loggers;

/// Silences openraft on unreachable voters, which the broker logs once itself. A requested shutdown
/// is no warning, but the log must explain it.
const DEFAULT: &str = "warn,openraft=off,wellhead_cli::shutdown=info";

/// Writes log lines to standard error: those that `wanted` names (WELLHEAD_LOG), else warnings.
pub fn start(format: LogFormat, wanted: Option<&str>) {
    let first = wanted.unwrap_or(DEFAULT).to_owned();
    let lines = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(&first))
        // It would report a closed standard error there, and panic.
        .log_internal_errors(false)
        .with_writer(std::io::stderr);
    // A host that has set up its own log keeps it, and its levels.
    match format {
        LogFormat::Text => {
            let lines = lines
                .with_ansi(
                    std::io::stderr().is_terminal() && coloured(|name| std::env::var_os(name)),
                )
                .with_filter_reloading();
            let filter = lines.reload_handle();
            if lines.try_init().is_ok() {
                changeable(first, move |new| drop(filter.reload(new)));
            }
        }
        LogFormat::Json => {
            let lines = lines.json().with_filter_reloading();
            let filter = lines.reload_handle();
            if lines.try_init().is_ok() {
                changeable(first, move |new| drop(filter.reload(new)));
            }
        }
    }
}

/// Whether to use colour: not if NO_COLOR is non-empty or the terminal lacks support.
fn coloured(variable: impl Fn(&str) -> Option<OsString>) -> bool {
    variable("NO_COLOR").is_none_or(|v| v.is_empty())
        && variable("TERM").is_none_or(|v| v != "dumb")
}

/// Lets a broker's clients change levels, on top of what was there first.
fn changeable(first: String, reload: impl Fn(EnvFilter) + Send + Sync + 'static) {
    let set: Mutex<BTreeMap<String, String>> = Mutex::default();
    loggers::install_level_setter(move |name, level| {
        let mut set = set.lock().unwrap_or_else(PoisonError::into_inner);
        match level {
            Some(level) => drop(set.insert(name.to_owned(), level.to_owned())),
            None => drop(set.remove(name)),
        }
        reload(EnvFilter::new(directives(&first, &set)));
    });
}

fn directives(first: &str, set: &BTreeMap<String, String>) -> String {
    let mut out = first.to_owned();
    for (name, level) in set {
        // The log has no FATAL.
        let level = if level == "FATAL" { "error".to_owned() } else { level.to_ascii_lowercase() };
        out.push(',');
        if name != "root" {
            out.push_str(name);
            out.push('=');
        }
        out.push_str(&level);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_color_is_honoured() {
        for (name, value, want) in [
            ("NO_COLOR", "1", false),
            ("NO_COLOR", "0", false),
            ("NO_COLOR", "", true),
            ("TERM", "dumb", false),
            ("TERM", "xterm", true),
        ] {
            assert_eq!(coloured(|n| (n == name).then(|| value.into())), want, "{name}={value}");
        }
    }

    #[test]
    fn new_settings_override_existing_ones() {
        let set = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
        };
        assert_eq!(
            directives("warn", &set(&[("wellhead_log", "DEBUG"), ("root", "FATAL")])),
            "warn,error,wellhead_log=debug"
        );
        let filter = EnvFilter::new(directives(
            "warn,wellhead_log=info",
            &set(&[("wellhead_log", "DEBUG"), ("root", "INFO")]),
        ));
        assert_eq!(filter.max_level_hint(), Some(tracing_subscriber::filter::LevelFilter::DEBUG));
        assert_eq!(filter.to_string(), "wellhead_log=debug,info");
    }
}
