//! Rotation of real files, with a follower that is restarted from its committed state.

mod schemes;

use super::open_files::IDLE_POLLS_MAX;
use super::position::LINE_BYTES_MAX;
use super::{Batch, Follower};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;
use wellhead_base::env::Rng;

struct Logs {
    dir: tempfile::TempDir,
    pattern: &'static str,
    /// None while it is stopped.
    follower: Option<Follower>,
    state: BTreeMap<String, String>,
    warnings: Vec<String>,
}

impl Logs {
    fn new(pattern: &'static str) -> Logs {
        let (follower, state, warnings) = Default::default();
        Logs { dir: tempfile::tempdir().unwrap(), pattern, follower, state, warnings }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn append(&self, name: &str, text: &str) -> File {
        let mut file = File::options().create(true).append(true).open(self.path(name)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn gzipped(&self, name: &str) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&fs::read(self.path(name)).unwrap()).unwrap();
        encoder.finish().unwrap()
    }

    fn compress(&self, from: &str, to: &str) {
        self.write(to, self.gzipped(from));
        fs::remove_file(self.path(from)).unwrap();
    }

    /// Makes every file an hour older.
    fn age_files(&self) {
        for entry in fs::read_dir(&self.dir).unwrap() {
            let file = File::open(entry.unwrap().path()).unwrap();
            let modified = file.metadata().unwrap().modified().unwrap();
            file.set_modified(modified - Duration::from_secs(3600)).unwrap();
        }
    }

    fn commit(&mut self, batch: &Batch) {
        self.warnings.extend_from_slice(&batch.warnings);
        for (key, value) in &batch.state {
            self.state.remove(key);
            self.state.extend(value.clone().map(|value| (key.clone(), value)));
        }
    }

    fn start(&mut self) -> Follower {
        let mut follower = Follower::new(&[self.path(self.pattern)]).unwrap();
        follower.restore(&self.state).unwrap();
        self.commit(&follower.baseline());
        follower
    }

    /// Commits everything that is new, and returns the lines, each followed by a space.
    fn poll(&mut self) -> String {
        let mut follower = self.follower.take().unwrap_or_else(|| self.start());
        let mut lines = String::new();
        loop {
            let batch = follower.poll();
            lines.extend(batch.lines().flat_map(|(_, line)| [str::from_utf8(line).unwrap(), " "]));
            self.commit(&batch);
            if !batch.has_more {
                self.follower = Some(follower);
                return lines;
            }
        }
    }

    fn restart(&mut self) -> String {
        self.follower = None;
        self.poll()
    }

    #[track_caller]
    fn assert_warned(&mut self, text: &str) {
        let warnings = std::mem::take(&mut self.warnings);
        assert!(matches!(&warnings[..], [only] if only.contains(text)), "{warnings:?}");
    }
}

#[test]
fn only_whole_lines_are_read_and_long_ones_are_reported() {
    let mut logs = Logs::new("app.log");
    assert_eq!(logs.poll() + &logs.poll(), "");
    logs.assert_warned("matches no file yet");
    logs.append("app.log", "a\r\n\nb");
    assert_eq!(logs.poll(), "a  ");
    logs.append("app.log", &format!("c\n{}", "x".repeat(LINE_BYTES_MAX + 9)));
    assert_eq!(logs.restart(), "bc ");
    logs.assert_warned("skipped the line at byte 7");
    logs.append("app.log", "x\nd\ne");
    logs.rename("app.log", "app.log.old");
    assert_eq!(logs.restart(), "d ");
    logs.assert_warned("no line feed");
}

#[test]
fn the_end_of_a_compressed_archive_ends_its_last_line() {
    let mut logs = Logs::new("app.log");
    logs.append("app.log", "a\nb");
    assert_eq!(logs.poll(), "a ");
    logs.rename("app.log", "app.log.1");
    logs.append("app.log", "c\n");
    assert_eq!(logs.poll(), "c ");
    logs.compress("app.log.1", "app.log.2.gz");
    // The deleted file stays open for a while, in case its writer finishes the line.
    assert_eq!((0..2 * IDLE_POLLS_MAX).map(|_| logs.poll()).collect::<String>(), "b ");
    logs.rename("app.log.2.gz", "app.log.3.gz");
    assert_eq!(logs.restart(), "");
}

#[test]
fn the_metadata_files_of_macos_are_not_logs() {
    let mut logs = Logs::new("*");
    logs.append("app.log", "a\n");
    logs.append("._app.log", "attributes\n");
    logs.append(".DS_Store", "icons\n");
    assert_eq!(logs.poll(), "a ");
}

#[test]
fn old_archives_and_other_logs_are_left_alone() {
    let mut logs = Logs::new("web.log");
    logs.append("web.log.1", "old\n");
    logs.append("web.log", "a\n");
    assert_eq!(logs.poll(), "a ");
    logs.compress("web.log.1", "web.log.2.gz");
    logs.append("web-1.log", "other\n");
    assert_eq!(logs.restart(), "");
    logs.pattern = "*.log";
    assert_eq!(logs.restart(), "other ");
}

#[test]
fn a_log_that_is_rotated_before_its_first_commit_is_read() {
    for mode in 0..16 {
        let [exists, copies, compresses, restarts] = [1, 2, 4, 8].map(|bit| mode & bit != 0);
        let mut logs = Logs::new("app.log");
        logs.append("app.log.9", "old\n");
        if exists {
            logs.write("app.log", "a\n");
        }
        let mut follower = logs.start();
        logs.write("app.log", "a\n");
        assert_eq!(follower.poll().lines().count(), 1);
        // That batch is lost, in a crash or in a failed transaction.
        follower.restore(&logs.state).unwrap();
        logs.follower = (!restarts).then_some(follower);
        if copies {
            logs.write("app.log.1", "a\n");
        } else {
            logs.rename("app.log", "app.log.1");
        }
        if compresses {
            logs.compress("app.log.1", "app.log.1.gz");
        }
        logs.write("app.log", "b\n");
        assert_eq!(logs.poll(), "a b ", "mode {mode}");
    }
}

/// Vector #2701 and #25079: small files were skipped, and files with one header were confused.
#[test]
fn new_files_with_equal_content_are_each_read() {
    let mut logs = Logs::new("**/*.log");
    fs::create_dir(logs.path("sub")).unwrap();
    for name in ["a.log", "b.log", "job-20260101.log", "job-20260102.log", "sub/a.log"] {
        logs.append(name, "ok\n");
        assert_eq!(logs.poll(), "ok ", "{name}");
    }
    std::os::unix::fs::symlink("a.log", logs.path("current.log")).unwrap();
    assert_eq!(logs.restart(), "");
}

/// OpenTelemetry Collector #10481 and #43693: a generation that began like its predecessor was
/// skipped.
#[test]
fn identical_generations_are_each_read() {
    for mode in 0..16 {
        let [copies, compresses, restarts, lags] = [1, 2, 4, 8].map(|bit| mode & bit != 0);
        let mut logs = Logs::new("app.log");
        logs.append("app.log", "ok\n");
        let mut read = logs.poll();
        let archive = |n: i32| format!("app.log.{n}{}", if compresses { ".gz" } else { "" });
        for generation in 1..=8 {
            let plain = format!("app.log.{generation}");
            if copies {
                logs.write(&plain, "ok\n");
            } else {
                logs.rename("app.log", &plain);
            }
            if compresses {
                logs.age_files();
                logs.compress(&plain, &archive(generation));
            }
            logs.age_files();
            logs.write("app.log", "ok\n");
            if generation > 3 {
                fs::remove_file(logs.path(&archive(generation - 3))).unwrap();
            }
            if restarts {
                logs.follower = None;
            }
            if !lags || generation % 2 == 0 {
                (0..IDLE_POLLS_MAX + 2).for_each(|_| read += &logs.poll());
            }
        }
        assert_eq!((read, logs.warnings), ("ok ".repeat(9), vec![]), "mode {mode}");
    }
}

#[test]
fn an_archive_that_may_be_a_copy_is_reported() {
    let mut logs = Logs::new("app.log");
    logs.append("app.log", "a\n");
    logs.poll();
    logs.write("app.log.1", "a\n");
    let live = logs.append("app.log", "b\n");
    let modified = live.metadata().unwrap().modified().unwrap();
    live.set_modified(modified + Duration::from_secs(60)).unwrap();
    assert_eq!(logs.poll() + &logs.poll(), "b ");
    logs.assert_warned("taken for a copy");
}

/// Vector #18342: new content in a known inode was read from the old offset.
#[test]
fn a_rewritten_file_is_read_from_its_start() {
    let (mut logs, banner) = (Logs::new("app.log"), "#".repeat(2000));
    logs.write("app.log", format!("{banner}\na\n"));
    logs.poll();
    logs.write("app.log", format!("{banner}\nb\nc\n"));
    assert_eq!(logs.restart(), format!("{banner} b c "));
    logs.assert_warned("after its byte 2003 are not loaded");
}

/// Filebeat #45300: two rotations with copytruncate and gzip, while it was stopped, lost lines.
#[test]
fn generations_that_were_rotated_while_stopped_are_read_in_order() {
    let mut logs = Logs::new("app.log");
    logs.append("app.log", "a\n");
    assert_eq!(logs.poll(), "a ");
    let backlog = format!("{}\n", "b".repeat(999)).repeat(1000);
    logs.append("app.log", &backlog);
    logs.write("app.log.2.gz", logs.gzipped("app.log"));
    logs.write("app.log.1", "c\n");
    logs.write("app.log", "d\n");
    assert_eq!(logs.restart(), backlog.replace('\n', " ") + "c d ");
    assert_eq!((logs.restart(), logs.warnings), (String::new(), vec![]));
}

#[test]
fn an_empty_file_that_is_copied_and_later_renamed_keeps_its_order() {
    let mut logs = Logs::new("app.log");
    logs.append("app.log", "");
    logs.poll();
    logs.write("app.log.2", "a\n");
    logs.append("app.log", "b\n");
    logs.rename("app.log", "app.log.1");
    assert_eq!(logs.poll(), "a b ");
}

#[test]
fn copytruncate_with_a_late_line_and_a_writer_that_keeps_its_offset() {
    let mut logs = Logs::new("app.log");
    let mut writer = File::create(logs.path("app.log")).unwrap();
    writer.write_all(b"a\nlate\n").unwrap();
    assert_eq!(logs.poll(), "a late ");
    logs.write("app.log.1", "a\n");
    logs.write("app.log", "");
    writer.write_all(b"b\n").unwrap();
    assert_eq!(logs.poll(), "b ");
}

#[test]
fn a_deleted_file_is_drained_and_then_forgotten() {
    let mut logs = Logs::new("app.log");
    let mut writer = logs.append("app.log", "a\n");
    logs.poll();
    fs::remove_file(logs.path("app.log")).unwrap();
    writer.write_all(b"b\n").unwrap();
    logs.append("app.log", "c\n");
    assert_eq!((0..=IDLE_POLLS_MAX + 1).map(|_| logs.poll()).collect::<String>(), "b c ");
    assert_eq!((logs.state.len(), logs.warnings), (2, vec![]), "one pattern and one position");
}

#[test]
fn a_restored_directory_is_not_read_again() {
    let mut logs = Logs::new("volume/app.log");
    fs::create_dir(logs.path("volume")).unwrap();
    logs.append("volume/app.log", "a\n");
    logs.poll();
    logs.rename("volume", "away");
    assert_eq!(logs.restart(), "");
    fs::create_dir(logs.path("volume")).unwrap();
    logs.append("volume/app.log", "a\nb\n");
    logs.warnings.clear();
    assert_eq!(logs.poll(), "b ");
    logs.assert_warned("not loaded again");
}

#[test]
fn a_corrupt_archive_is_reported_and_blocks_nothing() {
    let mut logs = Logs::new("app.log");
    logs.append("app.log", "a\n");
    logs.poll();
    logs.write("app.log.1.gz", "not gzip at all");
    logs.append("app.log", "b\n");
    assert_eq!(logs.poll() + &logs.poll(), "b ");
    logs.assert_warned("cannot be decompressed");
}

/// Between any two steps of a rotation, the follower may poll, stop, or fail to commit.
#[test]
fn random_rotations_deliver_each_line_once() {
    for seed in wellhead_base::testing::seeds(0..36) {
        let mut logs = Logs::new(["app.log", "app*", "*.log"][seed as usize % 3]);
        let (mut rng, mut choices) = (Rng::seeded(seed), Rng::seeded(!seed));
        let (mut written, mut read) = (Vec::new(), String::new());

        let mut interleave = |logs: &mut Logs| match (choices.below(8), &mut logs.follower) {
            (0 | 1, _) => read += &logs.poll(),
            (2, follower) => *follower = None,
            (3, Some(follower)) => {
                follower.poll();
                follower.restore(&logs.state).unwrap();
            }
            _ => {}
        };

        let mut write = |logs: &Logs, name: &str, lines: u64| {
            for _ in 0..lines {
                let line = format!("{:04}{}", written.len(), "x".repeat(seed as usize % 4 * 200));
                logs.append(name, &format!("{line}\n"));
                written.push(line);
            }
        };

        logs.append("app.log", "");
        logs.poll();
        for generation in 0..8 {
            for _ in 0..2 {
                write(&logs, "app.log", rng.below(3));
                interleave(&mut logs);
            }

            let archive = match rng.below(2) {
                0 => format!("app.log.{generation}"),
                _ => format!("app-2026-01-0{generation}.log"),
            };
            if rng.below(2) == 0 {
                logs.rename("app.log", &archive);
                interleave(&mut logs);
                write(&logs, &archive, rng.below(2));
            } else {
                let content = fs::read_to_string(logs.path("app.log")).unwrap();
                for half in <[&str; 2]>::from(content.split_at(content.len() / 2)) {
                    logs.append(&archive, half);
                    interleave(&mut logs);
                }
            }
            logs.write("app.log", "");
            interleave(&mut logs);

            if rng.below(2) == 0 {
                logs.write(&format!("{archive}.gz"), &logs.gzipped(&archive)[..15]);
                interleave(&mut logs);
                logs.compress(&archive, &format!("{archive}.gz"));
            }
        }

        read += &(logs.poll() + &logs.restart());
        let mut read: Vec<&str> = read.split_whitespace().collect();
        read.sort_unstable();
        assert!(read == written, "seed {seed}: {} lines of {}", read.len(), written.len());
        assert_eq!(logs.warnings, [""; 0], "seed {seed}");
    }
}
