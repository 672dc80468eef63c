//! Rotation to other names and folders, behind links, and during an outage.

use super::{Follower, IDLE_POLLS_MAX, Logs};
use crate::follow::open_files::UNLISTED_FILES_MAX;
use crate::follow::tracker::HELD_POLLS_MAX;
use std::fs;
use std::os::unix::fs::symlink;
use wellhead_base::env::Rng;

impl Logs {
    fn create_folder_of(&self, name: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }

    /// Polls until deleted files are closed and no file is held back.
    fn settle(&mut self) -> String {
        (0..IDLE_POLLS_MAX.max(HELD_POLLS_MAX) + 2).map(|_| self.poll()).collect()
    }

    /// Links `containers/web.log` to the file through a second link, as with Docker.
    fn link(&self, target: &str) {
        self.create_folder_of(target);
        self.create_folder_of("containers/web.log");
        symlink(target, self.path("link")).unwrap();
        symlink("../link", self.path("containers/web.log")).unwrap();
    }
}

/// The pattern, the live file, and its archives with `#` for a number.
const SCHEMES: [(&str, &str, &str); 14] = [
    ("app.log", "app.log", "app.log.#"),
    ("*.log", "app.log", "app-#.log"),
    ("*", "app.log", "app_#.log"),
    ("*.log", "app.log", "previous#.log"),
    ("**/*.log", "app.log", "old/app-#.log"),
    ("**/*.log", "app.log", "old/app.log.#"),
    ("**/*.log", "app.log", "2026/#/app.log"),
    ("*/*.log", "now/app.log", "archive/#-app.log"),
    ("containers/*.log", "pods/0.log", "pods/0.log.20260302-10000#"),
    ("**/*.log", "pods/0.log", "pods/0.log.#"),
    // Only the search finds these.
    ("app.log", "app.log", "app-#.log"),
    ("*.log", "app.log", "app.log.bak#"),
    ("*.log", "app.log", "old/app.log.#"),
    ("app.log", "app.log", "2026-0#/app-#.log"),
];

struct Simulation {
    logs: Logs,
    rng: Rng,
    line_bytes: usize,
    written: Vec<String>,
    read: String,
    /// Of 16 steps, in how many the follower polls.
    poll_rate: u64,
}

impl Simulation {
    fn write(&mut self, name: &str, lines: u64) {
        for _ in 0..lines {
            let line = format!("{:04}{}", self.written.len(), "x".repeat(self.line_bytes));
            self.logs.append(name, &format!("{line}\n"));
            self.written.push(line);
        }
    }

    /// The follower polls, stops, fails to commit or waits for the broker.
    fn interleave(&mut self) {
        match (self.rng.below(16), &mut self.logs.follower) {
            (n, _) if n < self.poll_rate => self.read += &self.logs.poll(),
            (10, follower) => *follower = None,
            (11, Some(follower)) => {
                follower.poll();
                follower.restore(&self.logs.state).unwrap();
            }
            (12.., Some(follower)) => assert_eq!(follower.watch(), [""; 0]),
            _ => {}
        }
    }

    fn copy(&mut self, content: &[u8], to: &str) {
        let split = self.rng.below(content.len() as u64 + 1) as usize;
        for end in [split, content.len()] {
            self.logs.write(to, &content[..end]);
            self.interleave();
        }
    }

    fn compress(&mut self, name: &str) {
        if self.logs.path(name).exists() {
            self.copy(&self.logs.gzipped(name), &format!("{name}.gz"));
            self.logs.remove(name);
            self.interleave();
        }
    }

    fn shift(&mut self, from: &str, to: &str) {
        let suffix = if self.logs.path(from).exists() { "" } else { ".gz" };
        self.logs.rename(&format!("{from}{suffix}"), &format!("{to}{suffix}"));
        self.interleave();
    }

    fn rotate(&mut self, live: &str, archive: &str, method: u64) {
        match method {
            0 | 1 => {
                self.logs.rename(live, archive);
                self.interleave();
                self.write(archive, method);
            }
            2 | 3 => self.copy(&fs::read(self.logs.path(live)).unwrap(), archive),
            _ => self.copy(&self.logs.gzipped(live), &format!("{archive}.gz")),
        }
        // The copy's original is deleted, or else truncated.
        if matches!(method, 3 | 4) {
            self.logs.remove(live);
        }
        self.logs.write(live, "");
        self.interleave();
    }
}

#[test]
fn random_schemes_deliver_each_line_once() {
    let seeds = wellhead_base::testing::seeds(0..56);
    let failures: Vec<String> = seeds.filter_map(|seed| simulate(seed).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn simulate(seed: u64) -> Result<(), String> {
    let (pattern, live, template) = SCHEMES[seed as usize % SCHEMES.len()];
    let archive = |number: u64| template.replace('#', &number.to_string());
    let (logs, mut rng) = (Logs::new(pattern), Rng::seeded(seed));
    let drawn @ [method, shifts, compression, size, poll_rate] =
        [6, 2, 3, 2, 8].map(|n| rng.below(n));
    let (line_bytes, written, read) = (64 + 500 * size as usize, Vec::new(), String::new());

    logs.create_folder_of(live);
    if live.starts_with("pods") {
        logs.link(live);
    }
    let mut sim = Simulation { logs, rng, line_bytes, written, read, poll_rate };
    sim.write(live, 1);
    sim.read += &sim.logs.poll();

    for generation in 1..=5 {
        for _ in 0..2 {
            let lines = sim.rng.below(3);
            sim.write(live, lines);
            sim.interleave();
        }

        sim.logs.create_folder_of(&archive(generation));
        let (newest, previous) = if shifts == 1 { (1, 2) } else { (generation, generation - 1) };
        (newest..generation).rev().for_each(|n| sim.shift(&archive(n), &archive(n + 1)));
        if compression == 1 {
            sim.compress(&archive(previous));
        }
        sim.rotate(live, &archive(newest), method);
        if compression == 2 {
            sim.compress(&archive(newest));
        }
        if sim.rng.below(10) == 0 {
            sim.read += &sim.logs.settle();
        }
    }

    sim.read += &(sim.logs.settle() + &sim.logs.restart());
    let mut read: Vec<&str> = sim.read.split_whitespace().collect();
    read.sort_unstable();
    // A poll may see half of a compressed file. An unrelated name is never certain.
    sim.logs.warnings.retain(|warning| {
        !(method >= 4 && warning.contains("cannot be decompressed fully")
            || template.starts_with("previous") && warning.contains("not loaded again"))
    });
    let (lines, expected, warnings) = (read.len(), sim.written.len(), &sim.logs.warnings);
    (read == sim.written && warnings.is_empty()).then_some(()).ok_or_else(|| {
        format!("seed {seed}, {pattern} {template} {drawn:?}: {lines} of {expected}, {warnings:?}")
    })
}

#[test]
fn a_log_that_only_resembles_a_copy_is_read() {
    let (mut logs, line) = (Logs::new("*.log"), "x".repeat(2000));
    let mut read = String::new();
    for _ in 0..=HELD_POLLS_MAX {
        logs.append("app.log", "a\n");
        logs.append("app-errors.log", "a\n");
        read += &logs.poll();
    }
    assert_eq!(read, "a a ".repeat(HELD_POLLS_MAX as usize + 1));
    for name in ["job-1.log", "job-2.log", "job-3.log"] {
        logs.append(name, &format!("{line}\n"));
        assert_eq!(logs.settle().trim(), line, "{name}");
        logs.remove(name);
    }
    assert_eq!(logs.warnings, [""; 0]);
}

#[test]
fn an_expired_archive_does_not_claim_a_generation_with_its_banner() {
    let mut logs = Logs::new("*.log");
    logs.poll();
    logs.write("app.log", "banner\n");
    logs.compress("app.log", "app-1.log.gz");
    assert_eq!(logs.poll(), "banner ");
    logs.write("app.log", "banner\na\n");
    logs.compress("app.log", "app-2.log.gz");
    logs.remove("app-1.log.gz");
    assert_eq!(logs.restart(), "banner a ");
}

#[test]
fn the_search_leaves_old_archives_and_other_logs_alone() {
    let mut logs = Logs::new("web1.log");
    logs.append("web1-1.log", "old\n");
    logs.age_files();
    logs.append("web1.log", "a\n");
    assert_eq!(logs.poll(), "a ");
    logs.append("web1.log", "b\n");
    logs.rename("web1.log", "web1-2.log");
    logs.append("web1-3.log", "c\n");
    for other in ["web2-3.log", "web11-3.log", "web1-audit.log"] {
        logs.append(other, "a\nother\n");
    }
    assert_eq!(logs.restart() + &logs.restart(), "b c ");
}

#[test]
fn a_position_of_release_0_3_continues_behind_a_link() {
    for rotates in [false, true] {
        let mut logs = Logs::new("containers/*.log");
        logs.link("pods/0.log");
        logs.append("pods/0.log", "a\n");
        logs.poll();
        let stored: serde_json::Value = serde_json::from_str(&logs.state["0"]).unwrap();
        let released = "directory log file stage read in_long_line is_drained is_closed".split(' ');
        let released: serde_json::Value =
            released.map(|name| (name, stored[name].clone())).collect();
        logs.state.insert("0".into(), released.to_string());
        logs.append("pods/0.log", "b\n");
        // That release loaded this generation as the live file, and then forgot it.
        logs.append("pods/0.log.20260301", "loaded\n");
        logs.compress("pods/0.log.20260301", "pods/0.log.20260301.gz");
        for day in 2..4 {
            if rotates {
                logs.rename("pods/0.log", &format!("pods/0.log.2026030{day}"));
            }
            logs.append("pods/0.log", &format!("{day}\n"));
        }
        assert_eq!(logs.restart() + &logs.restart(), "b 2 3 ");
    }
}

#[test]
fn files_that_come_and_go_during_an_outage_are_read() {
    let mut logs = Logs::new("*.log");
    logs.append("app.log.1", "old\n");
    logs.append("app.log", "a\n");
    // The broker is down from the start.
    let mut follower = Follower::new(&[logs.path("*.log")]).unwrap();
    let mut warnings = follower.watch();
    logs.compress("app.log.1", "app.log.2.gz");
    logs.compress("app.log", "app.log.1.gz");
    let jobs = || (2..=UNLISTED_FILES_MAX).map(|n| format!("job{n}.log"));
    jobs().for_each(|name| logs.write(&name, format!("{name}\n")));
    warnings.extend(follower.watch());
    jobs().for_each(|name| logs.remove(&name));
    warnings.extend(follower.watch());
    follower.restore(&logs.state).unwrap();
    logs.commit(&follower.baseline());
    logs.follower = Some(follower);

    let read = logs.poll() + &logs.restart();
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    let mut expected: Vec<_> =
        jobs().filter(|n| !warning.contains(n)).chain(["a".into()]).collect();
    let mut read: Vec<_> = read.split_whitespace().collect();
    expected.sort();
    read.sort_unstable();
    assert_eq!(read, expected);
}

#[test]
fn an_unreadable_folder_waits_alone() {
    let mut logs = Logs::new("*/*.log");
    let append = |logs: &Logs, number: u32| {
        for folder in ["a", "b"] {
            logs.create_folder_of(&format!("{folder}/app.log"));
            logs.append(&format!("{folder}/app.log"), &format!("{folder}{number}\n"));
        }
    };
    append(&logs, 1);
    logs.poll();
    symlink("loop.log", logs.path("a/loop.log")).unwrap();
    append(&logs, 2);
    assert_eq!(logs.settle(), "b2 ");
    logs.assert_warned("/a is not followed until it is readable");
    logs.remove("a/loop.log");
    assert_eq!(logs.poll(), "a2 ");
}
