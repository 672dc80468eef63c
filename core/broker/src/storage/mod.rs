//! The data directories: their identity, partition placement and startup checks. The log itself is
//! in `wellhead_log`.

pub(crate) mod guarded_disk;
pub mod identity;
pub mod log_dirs;
pub(crate) mod moves;
pub mod preflight;
pub(crate) mod process_files;
pub(crate) mod schedule;
