//! `WELLHEAD_COMPAT`, which restores an earlier release's behaviour for unedited programs, as Go's
//! GODEBUG does. [`Case`] lists everything that it changes. It applies to a program's own calls:
//! code that runs for a server's clients, such as a stored query, must not depend on it.
//!
//! `properties` has the property values that stay accepted without that variable.

pub(crate) mod properties;

use crate::{Error, Result};

pub const VARIABLE: &str = "WELLHEAD_COMPAT";

macro_rules! cases {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A behaviour of release 0.3 that release 0.4 changed. Each has a row in
        /// docs/reference/compatibility.md.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Case {
            $($(#[$doc])* $name,)*
        }

        /// Every case with its name, by which the bindings and the manual refer to it.
        pub const CASES: &[(&str, Case)] = &[$((stringify!($name), Case::$name),)*];
    };
}

cases! {
    /// In an undeclared topic, ISO dates are timestamps, and arrays and objects are JSON text.
    InferredTypes,
    /// A loaded frame is read with inferred columns instead of its stored schema.
    LoadedFrames,
    /// A stored declaration neither hides a topic's other columns nor overrides `latest=False`.
    DeclaredReads,
    /// A record that the producer rejects fails its transaction.
    RejectedSends,
    /// In Go, the end of `Run`'s context does not cancel the running handlers.
    WorkerShutdown,
    /// A handler that has timed out counts towards the pool's size until it returns.
    TimedOutHandlers,
    /// The lock of a polled job is not renewed.
    PolledJobs,
    /// Opening a queue does not add partitions to its topic.
    QueuePartitions,
    /// An application whose group was deleted starts over.
    DeletedGroups,
    /// A row that cannot be written fails its application.
    UnwritableRows,
    /// An INSERT whose values are all null, except for the key, deletes that key from a table.
    NullInserts,
    /// The query ids of `wellhead sql` begin with `made_` instead of `create_`.
    QueryIds,
}

impl Case {
    pub fn named(name: &str) -> Option<Self> {
        CASES.iter().find(|case| case.0 == name).map(|case| case.1)
    }

    /// Whether the program asks for the behaviour of release 0.3. This reads the environment, so
    /// call it once for an object or a statement. [`check`] reports an invalid value.
    pub fn is_restored(self) -> bool {
        asks_for_release_3().unwrap_or(false)
    }
}

/// Fails if the variable has an invalid value.
pub fn check() -> Result<()> {
    asks_for_release_3().map(drop)
}

fn asks_for_release_3() -> Result<bool> {
    match &*std::env::var_os(VARIABLE).unwrap_or_default().to_string_lossy() {
        "0.3" | "0.3.0" => Ok(true),
        "" | "0.4" | "0.4.0" => Ok(false),
        value => Err(Error::invalid_arg(format!(
            "the environment variable {VARIABLE} has the invalid value {value:?}. Set it to 0.3 \
             for the behaviour of that release, or unset it for the default, which is 0.4"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_case() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/compatibility.md");
        let page = std::fs::read_to_string(path).unwrap();
        let cells = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        let listed: Vec<_> = cells.filter(|cell| !cell.contains('=')).collect();
        assert_eq!(listed, CASES.iter().map(|case| case.0).collect::<Vec<_>>());
    }
}
