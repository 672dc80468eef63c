//! `wellhead doctor` must agree with `wellhead serve` about every kind of damaged directory.

use std::fs::{self, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;

const BIN: &str = env!("CARGO_BIN_EXE_wellhead");
/// Not so many that a machine with two cores is busy with nothing but processes.
const AT_ONCE: usize = 4;
/// In `t-0`, over several segments.
const RECORDS: usize = 60;

/// The expected verdict of doctor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Says {
    /// Nothing, and all of it is served.
    Whole,
    /// That something is wrong, and not all of it is served.
    Wrong,
    /// That something is worth knowing, though all of it is served.
    Worth,
}
use Says::{Whole, Worth, Wrong};

fn wellhead(address: &str, args: &[&str], input: &str) -> Output {
    // A server that hangs counts as not serving.
    let mut child = Command::new("timeout")
        .args(["30", BIN])
        .args(args)
        .args(["-b", address, "--timeout", "5"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary was built for this test");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it ends")
}

/// Runs `f` with the address of a server on `data`; None: the server refuses.
fn with_server<T>(data: &Path, f: impl FnOnce(&str) -> T) -> Option<T> {
    let mut serve = Command::new(BIN);
    serve
        .args(["serve", "--listen", "127.0.0.1:0", "-c", "log.segment.bytes=1048576", "--data"])
        .arg(data);
    let mut server = serve.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let mut output = String::new();
    BufReader::new(server.stdout.take().expect("piped"))
        .read_line(&mut output)
        .expect("one line or none");
    let address = output
        .split_whitespace()
        .find(|w| w.starts_with("127.0.0.1:"))
        .map(|a| a.trim_end_matches(',').to_owned());
    let got = address.map(|a| f(&a));
    let pid = server.id().to_string();
    let _ = Command::new("kill").args(["-TERM", &pid]).status();
    server.wait().expect("it ends");
    got
}

/// All that clients were promised: records and committed offsets.
fn read(address: &str) -> Vec<String> {
    let run = |args: &[&str]| {
        let o = wellhead(address, args, "");
        format!("{} {}", o.status.success(), String::from_utf8_lossy(&o.stdout))
    };
    vec![
        run(&["consume", "t", "-e", "-f", "%p %o %s\n"]),
        run(&["consume", "other", "-e"]),
        run(&["group", "describe", "g", "--json"]),
    ]
}

fn make(data: &Path) -> Vec<String> {
    let made = with_server(data, |address| {
        for topic in ["t", "other"] {
            assert!(
                wellhead(address, &["topic", "create", topic, "-c", "retention.ms=-1"], "")
                    .status
                    .success()
            );
        }
        // A segment takes some of them; each in a batch of its own.
        for i in 0..RECORDS / 10 {
            let lines: Vec<String> =
                (0..10).map(|j| format!("{} {}\n", i * 10 + j, "x".repeat(40_000))).collect();
            assert!(
                wellhead(address, &["produce", "t", "-X", "batch.size=50000"], &lines.concat())
                    .status
                    .success()
            );
        }
        assert!(wellhead(address, &["produce", "other"], "one\ntwo\n").status.success());
        assert!(wellhead(address, &["consume", "t", "-G", "g", "-c", "7"], "").status.success());
        read(address)
    });
    made.expect("a new directory is served")
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (at, name) = (entry.as_ref().unwrap().path(), entry.as_ref().unwrap().file_name());
        if at.is_dir() {
            copy(&at, &to.join(name));
        } else {
            fs::copy(&at, to.join(name)).map(drop).unwrap();
        }
    }
}

/// The files of a folder with this ending, in order.
fn files(dir: &Path, ending: &str) -> Vec<PathBuf> {
    let mut all: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|e| e.unwrap().path())
        .filter(|p| p.to_string_lossy().ends_with(ending))
        .collect();
    all.sort();
    all
}
fn first(dir: &Path, ending: &str) -> PathBuf {
    files(dir, ending)
        .first()
        .unwrap_or_else(|| panic!("{} has no {ending}", dir.display()))
        .clone()
}
fn last(dir: &Path, ending: &str) -> PathBuf {
    files(dir, ending).last().unwrap_or_else(|| panic!("{} has no {ending}", dir.display())).clone()
}
fn cut(file: &Path, bytes: u64) {
    let f = OpenOptions::new().write(true).open(file).unwrap();
    f.set_len(f.metadata().unwrap().len() - bytes).unwrap();
}
fn flip(file: &Path, at: u64) {
    let f = OpenOptions::new().read(true).write(true).open(file).unwrap();
    let mut byte = [0];
    f.read_exact_at(&mut byte, at).unwrap();
    f.write_all_at(&[byte[0] ^ 1], at).unwrap();
}
fn edit(file: &Path, f: impl FnOnce(String) -> String) {
    fs::write(file, f(fs::read_to_string(file).unwrap())).unwrap();
}
fn append(file: &Path, bytes: &[u8]) {
    OpenOptions::new().append(true).open(file).unwrap().write_all(bytes).unwrap();
}
fn unclean(data: &Path) {
    fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
}
fn groups(data: &Path) -> PathBuf {
    let all = fs::read_dir(data).unwrap().map(|e| e.unwrap().path());
    all.filter(|p| p.to_string_lossy().contains("__consumer_offsets-"))
        .find(|p| first(p, ".log").metadata().unwrap().len() > 0)
        .unwrap()
}

type Fault = (&'static str, Says, fn(&Path));

const FAULTS: &[Fault] = &[
    ("none", Whole, |_| {}),
    ("not closed cleanly", Whole, unclean),
    ("garbage behind the log after a crash", Whole, |d| {
        unclean(d);
        append(&last(&d.join("t-0"), ".log"), &[7; 300]);
    }),
    ("index missing", Whole, |d| fs::remove_file(first(&d.join("t-0"), ".index")).unwrap()),
    ("index damaged", Whole, |d| fs::write(last(&d.join("t-0"), ".index"), [0xff; 64]).unwrap()),
    ("time index damaged", Whole, |d| {
        fs::write(first(&d.join("t-0"), ".timeindex"), [0xff; 24]).unwrap();
    }),
    ("epochs damaged", Whole, |d| {
        fs::write(d.join("t-0/leader-epoch-checkpoint"), "0\nx").unwrap();
    }),
    ("producers' snapshot damaged", Whole, |d| flip(&last(&d.join("t-0"), ".snapshot"), 3)),
    ("partition on another disk", Whole, |d| {
        let elsewhere = d.with_extension("disk2");
        fs::rename(d.join("t-0"), &elsewhere).unwrap();
        symlink(&elsewhere, d.join("t-0")).unwrap();
    }),
    ("link to nowhere", Wrong, |d| {
        fs::rename(d.join("t-0"), d.with_extension("away")).unwrap();
        symlink(d.with_extension("gone"), d.join("t-0")).unwrap();
    }),
    ("partition missing", Wrong, |d| fs::remove_dir_all(d.join("t-0")).unwrap()),
    ("file in the place of a partition", Wrong, |d| {
        fs::remove_dir_all(d.join("t-0")).unwrap();
        fs::write(d.join("t-0"), "").unwrap();
    }),
    ("first segment missing", Wrong, |d| fs::remove_file(first(&d.join("t-0"), ".log")).unwrap()),
    ("segment in the middle missing", Wrong, |d| {
        fs::remove_file(&files(&d.join("t-0"), ".log")[1]).unwrap();
    }),
    ("last segment missing", Wrong, |d| fs::remove_file(last(&d.join("t-0"), ".log")).unwrap()),
    ("last segment cut", Wrong, |d| cut(&last(&d.join("t-0"), ".log"), 10)),
    ("last segment cut, not closed cleanly", Wrong, |d| {
        unclean(d);
        cut(&last(&d.join("t-0"), ".log"), 10);
    }),
    ("first segment cut", Wrong, |d| cut(&first(&d.join("t-0"), ".log"), 10)),
    ("segment of a small topic cut", Wrong, |d| cut(&first(&d.join("other-0"), ".log"), 10)),
    ("segment empty", Wrong, |d| fs::write(first(&d.join("other-0"), ".log"), "").unwrap()),
    ("bit flipped in a record", Wrong, |d| flip(&first(&d.join("t-0"), ".log"), 5_000)),
    ("bit flipped in the last record", Wrong, |d| flip(&last(&d.join("t-0"), ".log"), 5_000)),
    ("bit flipped in a header", Wrong, |d| flip(&first(&d.join("t-0"), ".log"), 10)),
    ("bit flipped in a group's offsets", Wrong, |d| {
        let log = last(&groups(d), ".log");
        flip(&log, log.metadata().unwrap().len() - 3);
    }),
    ("metadata missing", Wrong, |d| fs::remove_dir_all(d.join("__cluster_metadata-0")).unwrap()),
    ("metadata cut", Wrong, |d| cut(&last(&d.join("__cluster_metadata-0"), ".log"), 10)),
    ("bit flipped in the metadata", Wrong, |d| {
        flip(&first(&d.join("__cluster_metadata-0"), ".log"), 80);
    }),
    ("another node's", Wrong, |d| {
        edit(&d.join("meta.properties"), |s| s.replace("node.id=1", "node.id=2"));
    }),
    ("of a later version", Wrong, |d| {
        edit(&d.join("meta.properties"), |s| s + "wellhead.format=99\n");
    }),
    ("meta.properties missing", Worth, |d| fs::remove_file(d.join("meta.properties")).unwrap()),
    ("recovery points of a later moment", Worth, |d| {
        edit(&d.join("recovery-point-offset-checkpoint"), |s| s.replace("other 0 2", "other 0 9"));
    }),
    ("recovery points damaged", Whole, |d| {
        fs::write(d.join("recovery-point-offset-checkpoint"), "0\n9\nx").unwrap();
    }),
    ("recovery points missing", Whole, |d| {
        fs::remove_file(d.join("recovery-point-offset-checkpoint")).unwrap();
    }),
];

/// Whether doctor finds the directory healthy, and its output.
fn doctor(data: &Path) -> (bool, String) {
    let o = Command::new(BIN)
        .args(["doctor", "--json", "-b", "127.0.0.1:1", "--timeout", "1", "--data"])
        .arg(data)
        .output()
        .expect("it runs");
    let output: serde_json::Value = serde_json::from_slice(&o.stdout)
        .unwrap_or_else(|e| panic!("{e}: {}", String::from_utf8_lossy(&o.stderr)));
    // No broker is running, and the host may be short of resources.
    let others = ["broker", "free space", "file system", "sync", "memory", "open files", "clock"];
    let about_data = output
        .as_array()
        .expect("a list")
        .iter()
        .filter(|f| !others.contains(&f["about"].as_str().unwrap_or_default()));
    let wrong: Vec<String> =
        about_data.filter(|f| f["level"] != "ok").map(|f| f["seen"].to_string()).collect();
    (wrong.is_empty(), wrong.join("; "))
}

fn check(
    dir: &Path,
    good: &Path,
    promised: &[String],
    (name, says, fault): Fault,
) -> Result<(), String> {
    let data = dir.join(name.replace(' ', "-"));
    copy(good, &data);
    fault(&data);
    let (ok, reported) = doctor(&data);
    let got = with_server(&data, read);
    let whole = got.as_deref() == Some(promised);
    let served = if got.is_none() {
        "refused"
    } else if whole {
        "whole"
    } else {
        "in part"
    };
    let reported = if ok { "nothing" } else { &reported };
    if (ok, whole) == (says == Whole, says != Wrong) {
        Ok(())
    } else {
        Err(format!("{name}: doctor says {reported}; it is served: {served}"))
    }
}

#[test]
fn doctor_agrees_with_serve() {
    let dir = tempfile::tempdir().unwrap();
    let good = dir.path().join("good");
    let promised = make(&good);
    assert!(
        promised.iter().all(|p| p.starts_with("true"))
            && files(&good.join("t-0"), ".log").len() > 2,
        "{promised:?}"
    );
    let (todo, wrong) = (Mutex::new(FAULTS.iter()), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(fault) = { todo.lock().unwrap().next() } {
                    wrong.lock().unwrap().extend(check(dir.path(), &good, &promised, *fault).err());
                }
            });
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{} of {}:\n{}", wrong.len(), FAULTS.len(), wrong.join("\n"));
}

/// Skipping a corrupt record: a dry run first, then the repair, which backs up the removed data.
#[test]
fn corrupt_records_are_skipped_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let promised = make(&data);
    flip(&first(&data.join("t-0"), ".log"), 5_000);
    let before = fs::read(first(&data.join("t-0"), ".log")).unwrap();
    let give_up = |more: &[&str]| {
        let o = Command::new(BIN)
            .args(["doctor", "--skip-corrupt", "t-0", "--data"])
            .arg(&data)
            .args(more)
            .output()
            .expect("it runs");
        assert!(o.status.success(), "{}", String::from_utf8_lossy(&o.stderr));
        String::from_utf8(o.stdout).unwrap()
    };
    let reported = give_up(&[]);
    assert!(
        reported.starts_with("t-0 would lose offset 0; its damaged bytes are kept in "),
        "{reported}"
    );
    assert!(
        fs::read(first(&data.join("t-0"), ".log")).unwrap() == before && !doctor(&data).0,
        "nothing was changed"
    );
    let done = give_up(&["--execute"]);
    assert_eq!(done.replace("has lost", "would lose"), reported);
    let kept = done.trim().rsplit(' ').next().unwrap();
    assert!(before.starts_with(&fs::read(kept).unwrap()), "a copy stays");
    assert_eq!(doctor(&data), (true, String::new()));
    let read = with_server(&data, read).expect("it is served");
    let but_the_first = promised[0].split_once('\n').unwrap().1;
    assert_eq!(
        read[0].split_once(' ').unwrap().1,
        but_the_first,
        "all the others are there, under their offsets"
    );
}
