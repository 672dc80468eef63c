//! Checks a data directory's file system, free space and fsync latency.

use super::report::{Findings, Level};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};
use wellhead_sys::{FileSystemKind, disk_space, file_system_kind};

const FREE_MIN: u64 = 1 << 30;
const SYNCS: usize = 20;
/// A faster fsync did not reach a disk, or hit a battery-backed cache. A slow one delays every
/// acks=all write.
const SYNC_TOO_QUICK: Duration = Duration::from_micros(15);
const SYNC_SLOW: Duration = Duration::from_millis(20);

/// The risk of keeping data on such a file system: its level, its name and advice.
fn file_system(kind: FileSystemKind) -> Option<(Level, &'static str, &'static str)> {
    Some(match kind {
        FileSystemKind::Disk => return None,
        FileSystemKind::Memory => (
            Level::Problem,
            "in memory (tmpfs)",
            "Everything is gone when the machine restarts. Choose a directory on a disk.",
        ),
        FileSystemKind::Remote(protocol) => (
            Level::Warning,
            protocol,
            "The server of this file system decides whether fsync is durable. A local disk is \
             safer.",
        ),
        FileSystemKind::Overlay => (
            Level::Warning,
            "a container's own layer (overlayfs)",
            "The data is deleted with the container. Mount a volume there.",
        ),
    })
}

/// `place` is the data directory, or its nearest existing ancestor. The findings name it if there
/// are `several`.
pub fn check(found: &mut Findings, place: &Path, several: bool) {
    let label = |what: String| if several { format!("{}: {what}", place.display()) } else { what };
    if let (Ok(kind), Ok(space)) = (file_system_kind(place), disk_space(place)) {
        match file_system(kind) {
            Some((level, name, advice)) => {
                found.add(level, "file system", label(name.to_owned()), Some(advice.to_owned()));
            }
            None => found.ok("file system", label("on a disk".to_owned())),
        }

        let free = space.free_bytes;
        if free < FREE_MIN {
            let advice = "The broker rejects records while the disk is full. Free some space, or limit \
                 topics with retention.bytes.";
            found.warning("free space", label(format!("{} MB", free >> 20)), advice);
        } else {
            found.ok("free space", label(format!("{} GB", free >> 30)));
        }
    }

    match sync_speed(place) {
        Err(e) => {
            found.problem(
                "data directory",
                format!("{} cannot be written: {e}", place.display()),
                "Choose a directory that you may write, or change its owner.",
            );
        }
        Ok(median) if median < SYNC_TOO_QUICK => {
            let advice = "Only a battery-backed cache is this fast. A virtual machine's cache mode or \
                 a RAM disk may acknowledge fsync before the data is durable.";
            found.warning("sync", label(format!("{} us", median.as_micros())), advice);
        }
        Ok(median) if median > SYNC_SLOW => {
            let advice = "With fsync durability, every acks=all request waits this long, although \
                 producers share a sync. An SSD is about ten times faster.";
            found.warning("sync", label(format!("{} ms", median.as_millis())), advice);
        }
        Ok(median) => found.ok(
            "sync",
            label(format!(
                "{:.1} ms until a small record is on the disk",
                median.as_secs_f64() * 1e3
            )),
        ),
    }
}

/// The median of some small writes, each synced.
fn sync_speed(dir: &Path) -> std::io::Result<Duration> {
    let path = dir.join(format!(".wellhead-doctor-{}", std::process::id()));
    let timed = || {
        let mut f = OpenOptions::new().write(true).create_new(true).open(&path)?;
        let mut took = Vec::with_capacity(SYNCS);
        for _ in 0..SYNCS {
            let begun = Instant::now();
            f.write_all(&[0x55; 512])?;
            wellhead_sys::sync_data(&f)?;
            took.push(begun.elapsed());
        }
        took.sort_unstable();
        Ok(took[SYNCS / 2])
    };
    let done = timed();
    let _ = fs::remove_file(&path);
    done
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_and_network_file_systems_are_reported() {
        assert_eq!(file_system(FileSystemKind::Memory).map(|f| f.0), Some(Level::Problem));
        let remote = file_system(FileSystemKind::Remote("NFS"));
        assert_eq!(remote.map(|f| (f.0, f.1)), Some((Level::Warning, "NFS")));
        assert!(file_system(FileSystemKind::Disk).is_none());
    }
}
