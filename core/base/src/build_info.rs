//! The git commit of the running build, for crates below the facade. The facade finds it when it is
//! compiled; compiling it in here would rebuild every crate after each commit.

use std::sync::OnceLock;

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Called by the command, the C library and the Python module.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// "unknown" until [`set_commit`].
pub fn commit() -> &'static str {
    COMMIT.get().unwrap_or(&"unknown")
}
