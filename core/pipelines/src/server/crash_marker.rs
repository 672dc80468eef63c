//! Counts the consecutive starts of a query during which its process crashed.
//!
//! A server always shuts down in order, so every start that it leaves unfinished counts. A program
//! that embeds the broker may exit at any moment, so there a crash needs evidence: a fatal signal,
//! or a kill for lack of memory. The signals are watched only after a first unfinished start, which
//! therefore counts without evidence.
//!
//! The count is in `stored-queries/ID/starting`, and the third crash parks the query. A stack
//! overflow, or a fault that the program's runtime handles, may leave no evidence.

use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};
use wellhead_sys::{crash, procfs};

/// A query is parked if it was starting in this many consecutive crashes of one node.
pub const CRASHES_MAX: u32 = 3;
/// A start ends when the query has processed records, or waited for them, for this long.
const PROBATION_MS: i64 = 1_000;

/// A file that exists during a start. It has the revision, the number of the start and, unless a
/// server wrote it, the machine's count of OOM kills. It needs no fsync: a query can crash a
/// process, but cannot cut the power.
pub struct CrashMarker {
    path: PathBuf,
    running_ms: Option<i64>,
}

impl CrashMarker {
    /// None if the query must be parked.
    pub fn create(directory: &Path, revision: u64) -> Result<Option<CrashMarker>> {
        let (path, signal_path) = (directory.join("starting"), directory.join("crashed"));
        let oom_kills = procfs::oom_kills(Path::new("/")).unwrap_or(0);
        let (left, has_signal) = (std::fs::read_to_string(&path), signal_path.exists());
        let crashes = left.ok().and_then(|text| crashes(&text, revision, has_signal, oom_kills));
        let crashes = crashes.unwrap_or(0);
        if crashes >= CRASHES_MAX {
            return Ok(None);
        }

        let write = || {
            std::fs::create_dir_all(directory)?;
            if has_signal {
                std::fs::remove_file(&signal_path)?;
            }
            let start = crashes + 1;
            if crash::exits_cleanly() {
                return std::fs::write(&path, format!("{revision} {start}"));
            } else if crashes > 0 {
                crash::create_file_on_crash(&signal_path)?;
            }
            std::fs::write(&path, format!("{revision} {start} {oom_kills}"))
        };
        write()
            .map_err(|e| Error::new(Code::FS, format!("cannot write {}: {e}", path.display())))?;
        Ok(Some(CrashMarker { path, running_ms: None }))
    }

    /// Call it whenever the query is seen running.
    pub fn has_passed_probation(&mut self, now_ms: i64) -> bool {
        now_ms - *self.running_ms.get_or_insert(now_ms) >= PROBATION_MS
    }
}

impl Drop for CrashMarker {
    fn drop(&mut self) {
        // A file that stays counts one crash too many.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The crashes that a leftover marker stands for. None if it is of another revision, or damaged.
fn crashes(marker: &str, revision: u64, has_signal: bool, oom_kills: usize) -> Option<u32> {
    let mut fields = marker.strip_prefix(&format!("{revision} "))?.split(' ');
    let starts = fields.next()?.parse().ok()?;
    let has_crashed = match fields.next() {
        Some(earlier_kills) => has_signal || oom_kills > earlier_kills.parse::<usize>().ok()?,
        None => true,
    };
    Some(if has_crashed { starts } else { 1 })
}

#[cfg(test)]
mod tests {
    use super::crashes;

    #[test]
    fn the_end_of_a_program_counts_only_with_evidence() {
        assert_eq!(crashes("7 3", 7, false, 5), Some(3), "a server");
        assert_eq!(crashes("7 3 5", 7, true, 5), Some(3), "a fatal signal");
        assert_eq!(crashes("7 3 5", 7, false, 6), Some(3), "an OOM kill");
        assert_eq!(crashes("7 3 5", 7, false, 5), Some(1), "an ordinary exit");
        assert_eq!(crashes("7 3 5", 7, false, 0), Some(1), "a reboot");
        assert_eq!(crashes("7 3 5", 8, true, 6), None, "another revision");
    }
}
