//! The system calls of all other crates, for Linux and macOS.
//!
//! | File | Contents |
//! |---|---|
//! | `unix`, `signal`, `terminal`, `fork`, `process`, `wake` | what is the same on both systems |
//! | `linux_fast` or `portable` | Linux's own calls, or the POSIX equivalents that macOS uses |
//! | `linux` or `macos` | what has no POSIX equivalent |
//! | `crash` | evidence that a process has crashed |
//! | `procfs` | Linux's memory limits, below any root directory |
//!
//! The files of a pair define the same functions; `linux_fast` and `linux` document them. Building
//! with `WELLHEAD_PORTABLE=1` selects `portable` on Linux, so that the tests can run it there.

pub mod crash;
mod fork;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(portable))]
mod linux_fast;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(portable)]
mod portable;
pub mod process;
pub mod procfs;
mod signal;
mod terminal;
#[cfg(test)]
mod tests;
mod unix;
mod wake;

// Only `portable` calls it, and a manifest cannot test what build.rs selects.
#[cfg(not(portable))]
use if_addrs as _;
#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(portable))]
use linux_fast as calls;
#[cfg(target_os = "macos")]
use macos as system;
#[cfg(portable)]
use portable as calls;

pub use calls::{
    NEEDS_DRIVE_FLUSH, can_sync_file_system, disable_core_dumps, ip_addresses, may_dump_core,
    memory_bytes, open_files, open_no_follow, preallocate, send_file, send_vectored,
    sync_file_system,
};
pub use fork::install_fork_handler;
pub use signal::{block_sigpipe, is_sighup_ignored, is_sigpipe_blocked};
pub use system::{
    available_memory_bytes, disk_space, file_system_kind, lower_thread_priority, machine_id,
    prevent_sigpipe, process_start_time, resident_bytes, set_retransmission_timeout,
    set_thread_nice, sync_all, sync_data,
};
pub use terminal::TerminalMode;
pub use unix::{
    DiskSpace, FileSystemKind, cpu_time, host_name, is_out_of_resources, open_files_limit,
    open_files_limit_max, open_null, raise_open_files_limit, release_free_memory,
    too_many_open_files, user_id, write_back,
};
pub use wake::WakeFd;

/// The Unix extensions of `std` that Wellhead uses. They behave alike on Linux and macOS.
pub mod ext {
    pub use std::os::fd::AsRawFd;
    pub use std::os::unix::fs::{
        DirBuilderExt, DirEntryExt, FileExt, FileTypeExt, MetadataExt, OpenOptionsExt,
        PermissionsExt, fchown,
    };
    pub use std::os::unix::net::{SocketAddr as UnixSocketAddr, UnixDatagram, UnixStream};
}
