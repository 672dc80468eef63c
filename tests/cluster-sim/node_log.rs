//! The nodes' log. A follower that refuses to truncate loses nothing, and so would hide a leader's
//! mistake from the other checks.
use std::cell::Cell;
use std::io::{self, Write};
use tracing_subscriber::EnvFilter;

thread_local! {
    /// Of the seed that this thread runs.
    static REFUSAL: Cell<Option<String>> = const { Cell::new(None) };
}

struct Watcher {
    print: bool,
}

impl Write for Watcher {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes);
        if line.contains("the leader lacks") {
            REFUSAL.set(Some(line.trim().to_owned()));
        }
        if self.print {
            print!("{line}");
        }
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub fn install(print: bool) {
    let filter = if print {
        "info,openraft=off,wellhead_broker=debug"
    } else {
        "wellhead_broker::replication=error"
    };
    tracing_subscriber::fmt()
        .without_time()
        .with_ansi(false)
        .with_env_filter(EnvFilter::new(filter))
        .with_writer(move || Watcher { print })
        .init();
}

/// Fails if a follower has refused to truncate since the last call.
pub fn no_refusal() -> Result<(), String> {
    REFUSAL.take().map_or(Ok(()), Err)
}
