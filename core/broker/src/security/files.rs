//! Files of keys and certificates, which may change while the node runs.

use std::path::Path;
use std::time::SystemTime;

/// A file of keys is never larger.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The error names the property that is at fault, and says why.
pub(super) type PropertyResult<T> = Result<T, (&'static str, String)>;

/// Reads a file of keys or certificates; the error names it.
pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let named = |e: String| format!("{}: {e}", path.display());
    let len = std::fs::metadata(path).map_err(|e| named(e.to_string()))?.len();
    if len > FILE_BYTES_MAX {
        return Err(named(format!(
            "it has {len} bytes, and no file of keys has more than {FILE_BYTES_MAX}"
        )));
    }
    std::fs::read(path).map_err(|e| named(e.to_string()))
}

/// When a file was written last; None: nobody can tell.
pub(super) fn modified(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|m| m.modified()).ok()
}
