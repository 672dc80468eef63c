//! Reads key and certificate files.

use std::path::Path;
use std::time::SystemTime;

const FILE_BYTES_MAX: u64 = 16 << 20;

/// The error is the offending property and the reason.
pub(super) type PropertyResult<T> = Result<T, (&'static str, String)>;

/// The error includes the path.
pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let named = |e: String| format!("{}: {e}", path.display());
    let len = std::fs::metadata(path).map_err(|e| named(e.to_string()))?.len();
    if len > FILE_BYTES_MAX {
        return Err(named(format!(
            "it has {len} bytes, and the limit for key files is {FILE_BYTES_MAX}"
        )));
    }
    std::fs::read(path).map_err(|e| named(e.to_string()))
}

pub(super) fn modified(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|m| m.modified()).ok()
}
