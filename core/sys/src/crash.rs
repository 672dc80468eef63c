//! Evidence that a process has crashed. A library cannot conclude that from a missing shutdown,
//! because programs also end by `_exit`, or by a SIGTERM that they do not handle.
#![allow(unsafe_code)]

use crate::signal::disposition;
use libc::c_int;
use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Once, OnceLock};
use std::{io, mem, ptr};

/// Rust aborts when an allocation fails.
const SIGNALS: [c_int; 4] = [libc::SIGABRT, libc::SIGSEGV, libc::SIGBUS, libc::SIGILL];

static EXITS_CLEANLY: AtomicBool = AtomicBool::new(false);
static PREVIOUS_ACTIONS: [OnceLock<libc::sigaction>; 4] = [const { OnceLock::new() }; 4];
/// A list that only grows, so that the handler can read it without a lock.
static FILES: OnceLock<Box<CrashFile>> = OnceLock::new();

struct CrashFile {
    /// A forked child inherits the list.
    pid: u32,
    path: CString,
    next: OnceLock<Box<CrashFile>>,
}

/// Declares that this process shuts down in order unless it crashes, as a server does.
pub fn promise_clean_exit() {
    EXITS_CLEANLY.store(true, Ordering::Relaxed);
}

/// Whether [`promise_clean_exit`] was called.
pub fn exits_cleanly() -> bool {
    EXITS_CLEANLY.load(Ordering::Relaxed)
}

/// Creates an empty file if this process aborts or faults. The signal then has its usual effect.
pub fn create_file_on_crash(path: &Path) -> io::Result<()> {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(install_handler);

    let (pid, path) = (std::process::id(), CString::new(path.as_os_str().as_bytes())?);
    let new = || Box::new(CrashFile { pid, path: path.clone(), next: OnceLock::new() });
    let mut file = FILES.get_or_init(new);
    while file.pid != pid || file.path != path {
        file = file.next.get_or_init(new);
    }
    Ok(())
}

fn install_handler() {
    for (signal, previous) in SIGNALS.into_iter().zip(&PREVIOUS_ACTIONS) {
        // Runtimes such as Go's recover from faults, so their handlers must stay.
        if signal != libc::SIGABRT && disposition(signal) != libc::SIG_DFL {
            continue;
        }
        // SAFETY: zeros are a valid action, and the handler has the signature for an action without
        // SA_SIGINFO (tested: only_a_crash_creates_the_file).
        unsafe {
            let mut action: libc::sigaction = mem::zeroed();
            libc::sigaction(signal, ptr::null(), &raw mut action);
            previous.get_or_init(|| action);
            action.sa_sigaction = on_crash as extern "C" fn(c_int) as libc::sighandler_t;
            action.sa_flags = libc::SA_ONSTACK;
            libc::sigaction(signal, &raw const action, ptr::null_mut());
        }
    }
}

extern "C" fn on_crash(signal: c_int) {
    let files = std::iter::successors(FILES.get(), |file| file.next.get());
    let at = SIGNALS.iter().position(|known| *known == signal);
    // SAFETY: these calls are async-signal-safe, and their arguments are never changed or freed
    // (tested: only_a_crash_creates_the_file).
    unsafe {
        for file in files.filter(|file| file.pid == std::process::id()) {
            libc::close(libc::creat(file.path.as_ptr(), 0o600));
        }
        if let Some(previous) = at.and_then(|at| PREVIOUS_ACTIONS[at].get()) {
            libc::sigaction(signal, previous, ptr::null_mut());
            libc::raise(signal);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    #[test]
    fn only_a_crash_creates_the_file() {
        if let Ok(path) = std::env::var("CRASH_FILE") {
            crate::disable_core_dumps().unwrap();
            super::create_file_on_crash(path.as_ref()).unwrap();
            if path.ends_with("abort") {
                std::process::abort();
            }
            return;
        }

        let directory = tempfile::tempdir().unwrap();
        for (name, signal) in [("exit", None), ("abort", Some(libc::SIGABRT))] {
            let path = directory.path().join(name);
            let mut child = Command::new("env");
            child.args(std::env::var_os("WELLHEAD_TEST_RUNNER")); // the emulator, if there is one
            child.arg(std::env::current_exe().unwrap());
            child.arg("only_a_crash_creates_the_file").env("CRASH_FILE", &path);
            assert_eq!(child.output().unwrap().status.signal(), signal);
            assert_eq!(path.exists(), signal.is_some());
        }
    }
}
