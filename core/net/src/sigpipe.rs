//! Blocks SIGPIPE on the runtime's threads. Writing to a closed connection raises it, which
//! terminates Go and C programs; Rust and Python ignore it by default.
#![allow(unsafe_code)]

use std::mem::MaybeUninit;
use std::ptr;

/// After this call, a write to a closed connection on this thread only returns an error.
pub(crate) fn block() {
    let mut set = MaybeUninit::uninit();
    // SAFETY: the first call makes the set, the others read it, and it lives until the end of this
    // function; nothing is written back where the last pointer is null (tested:
    // sigpipe_is_blocked_on_runtime_threads).
    unsafe {
        libc::sigemptyset(set.as_mut_ptr());
        libc::sigaddset(set.as_mut_ptr(), libc::SIGPIPE);
        libc::pthread_sigmask(libc::SIG_BLOCK, set.as_ptr(), ptr::null_mut());
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    /// Otherwise, killing a broker terminates the Go programs connected to it.
    #[test]
    fn sigpipe_is_blocked_on_runtime_threads() {
        let (done, wait) = std::sync::mpsc::channel();
        crate::runtime()
            .unwrap()
            .spawn(async move { done.send(std::fs::read_to_string("/proc/thread-self/status")) });
        let status = wait.recv().unwrap().unwrap();
        let blocked = status
            .lines()
            .find_map(|l| l.strip_prefix("SigBlk:"))
            .expect("the signals that are blocked");
        let blocked = u64::from_str_radix(blocked.trim(), 16).unwrap();
        assert_ne!(blocked & 1 << (libc::SIGPIPE - 1), 0, "{status}");
    }
}
