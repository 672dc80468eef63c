//! The message and exit code of every command when its output, input, terminal or broker fails.

mod common;

use common::{BIN, Server, serving};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Output, Stdio};

fn world() -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let s = Server::start(&mut serving(&dir.path().join("data"), &[]));
    assert!(s.ready_line.contains("listens on"), "{}", s.ready_line);
    (dir, s)
}

impl Server {
    fn command(&self, args: &[&str]) -> Command {
        let mut c = Command::new(BIN);
        c.args(args)
            .env("WELLHEAD_BOOTSTRAP", &self.address)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        c
    }
    fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("the binary was built for this test")
    }
    fn produce(&self, topic: &str, args: &[&str], input: &[u8]) -> Output {
        let mut child = self
            .command(&[&["produce", topic], args].concat())
            .stdin(Stdio::piped())
            .spawn()
            .expect("it runs");
        // A child that rejects the input may exit before all of it is written.
        let _ = child.stdin.take().expect("piped").write_all(input);
        child.wait_with_output().expect("it ends")
    }
    fn lines(&self, topic: &str) -> Vec<String> {
        let o = self.run(&["consume", topic, "-e"]);
        assert_eq!(o.status.code(), Some(0), "{}", stderr_text(&o));
        String::from_utf8_lossy(&o.stdout).lines().map(str::to_owned).collect()
    }
}
fn stderr_text(o: &Output) -> String {
    String::from_utf8_lossy(&o.stderr).into_owned()
}
/// One sentence that holds each of these, and nothing of a panic.
fn sentence(o: &Output, parts: &[&str]) {
    let stderr_text = stderr_text(o);
    assert!(stderr_text.lines().count() == 1 && !stderr_text.contains("panicked"), "{stderr_text}");
    assert!(parts.iter().all(|p| stderr_text.contains(p)), "{parts:?}: {stderr_text}");
}
fn signal(child: &Child, name: &str) {
    let status = Command::new("kill").args([name, &child.id().to_string()]).status();
    assert!(status.expect("kill is there").success());
}

/// Commands that print something, and need no more than a topic "t" with a record and a group "g".
const PRINTING: &[&[&str]] = &[
    &["topic", "list"],
    &["topic", "list", "--json"],
    &["topic", "describe", "t"],
    &["topic", "create", "t", "--if-not-exists"],
    &["topic", "alter", "t", "-c", "retention.ms=-1"],
    &["group", "list"],
    &["group", "describe", "g"],
    &["group", "reset", "g", "--to-earliest", "--json"],
    &["produce", "t", "--json"],
    &["consume", "t", "-e"],
    &["consume", "t", "-e", "--json"],
    &["consume", "t", "-G", "h", "-c", "1"],
    &["shell", "-c", "SHOW TOPICS"],
    &["bench", "produce", "-n", "10"],
    &["completions", "bash"],
    &["--help"],
    &["--version"],
];

fn with_a_record(s: &Server) {
    let o = s.produce("t", &[], b"a\n");
    assert_eq!(o.status.code(), Some(0), "{}", stderr_text(&o));
    assert_eq!(s.run(&["consume", "t", "-G", "g", "-c", "1"]).status.code(), Some(0));
}

#[test]
fn unwritable_output_is_reported() {
    let (_dir, s) = world();
    with_a_record(&s);
    for args in PRINTING {
        let full = File::options().write(true).open("/dev/full").expect("Linux has it");
        let o = s.command(args).stdout(full).output().expect("it runs");
        assert_eq!(o.status.code(), Some(1), "{args:?}: {}", stderr_text(&o));
        sentence(&o, &["No space left on device"]);
    }
}

#[test]
fn a_closed_pipe_ends_every_command_quietly() {
    let (_dir, s) = world();
    with_a_record(&s);
    for args in PRINTING {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let o = s.command(args).stdout(writer).output().expect("it runs");
        assert_eq!((o.status.code(), stderr_text(&o).as_str()), (Some(0), ""), "{args:?}");
    }
}

/// If the error cannot be printed, the exit code reports it. This must not panic.
#[test]
fn a_closed_standard_error_changes_no_exit_code() {
    let (_dir, s) = world();
    for args in [
        &["topic", "describe", "none"][..],
        &["topic", "delete", "none", "nor-this"],
        &["group", "delete", "none"],
        &["produce", "t", "/nowhere/at/all"],
        &["consume", "none", "-e"],
        &["shell", "-c", "SELECT * FROM none"],
    ] {
        let full = File::options().write(true).open("/dev/full").expect("Linux has it");
        let o = s.command(args).stderr(full).output().expect("it runs");
        assert_eq!(o.status.code(), Some(1), "{args:?}");
    }
}

const SIGNALS: [(&str, i32); 3] = [("-INT", 2), ("-TERM", 15), ("-HUP", 1)];

/// SIGINT, SIGTERM and SIGHUP: an unbounded consumer succeeds; a bounded one that has not finished
/// fails.
#[test]
fn consumer_exit_code_after_a_signal_shows_completion() {
    let (_dir, s) = world();
    with_a_record(&s);
    for (name, number) in SIGNALS {
        let (reads, counts) = (format!("reads{number}"), format!("counts{number}"));
        for (args, code) in [
            (&["consume", "t"][..], 0),
            (&["consume", "t", "-G", &reads], 0),
            (&["consume", "t", "-c", "2"], 128 + number),
            (&["consume", "t", "-G", &counts, "-c", "2"], 128 + number),
        ] {
            let mut child = s.command(args).spawn().expect("it runs");
            let mut line = String::new();
            BufReader::new(child.stdout.as_mut().expect("piped"))
                .read_line(&mut line)
                .expect("the record");
            assert_eq!(line, "a\n", "{args:?}");
            signal(&child, name);
            let o = child.wait_with_output().expect("it ends");
            assert_eq!(
                (o.status.code(), o.status.signal(), stderr_text(&o).as_str()),
                (Some(code), None, ""),
                "{args:?} {name}"
            );
        }
    }
}

/// Input read before the signal is delivered, regardless of the linger time.
#[test]
fn producer_flushes_on_a_signal() {
    let (_dir, s) = world();
    for (name, number) in SIGNALS {
        let topic = format!("t{number}");
        assert!(s.run(&["topic", "create", &topic]).status.success());
        let args = ["produce", &topic, "-X", "linger.ms=25000", "-X", "batch.num.messages=3"];
        let mut child = s.command(&args).stdin(Stdio::piped()).spawn().expect("it runs");
        let mut input = child.stdin.take().expect("piped");
        input.write_all(b"1\n2\n3\n4\n").expect("it reads");
        // Three are a batch, and the fourth one, which was read with them, lingers.
        let seen = s.run(&["consume", &topic, "-c", "3"]);
        assert_eq!(seen.stdout, b"1\n2\n3\n");
        signal(&child, name);
        let o = child.wait_with_output().expect("it ends although its input has not");
        assert_eq!(o.status.code(), Some(128 + number), "{name}: {}", stderr_text(&o));
        sentence(&o, &["4 records"]);
        drop(input);
        assert_eq!(s.lines(&topic), ["1", "2", "3", "4"], "{name}");
    }
}

/// Under `nohup`, closing the terminal must not end the command.
#[test]
fn a_closed_terminal_does_not_end_what_nohup_started() {
    let (_dir, s) = world();
    with_a_record(&s);
    let script = format!("trap '' HUP; exec {BIN} consume t -c 2");
    let mut c = Command::new("sh");
    c.args(["-c", &script])
        .env("WELLHEAD_BOOTSTRAP", &s.address)
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    let mut child = c.spawn().expect("a shell");
    let mut out = BufReader::new(child.stdout.take().expect("piped"));
    let mut line = String::new();
    out.read_line(&mut line).expect("the record");
    signal(&child, "-HUP");
    s.produce("t", &[], b"b\n");
    out.read_line(&mut line).expect("the next one");
    assert_eq!((line.as_str(), child.wait().expect("it ends").code()), ("a\nb\n", Some(0)));
}

#[test]
fn broker_loss_ends_bounded_commands() {
    let (_dir, mut s) = world();
    with_a_record(&s);
    let reads: Vec<Child> =
        [&["consume", "t", "-c", "2"][..], &["consume", "t", "-G", "x", "-c", "2"]]
            .iter()
            .map(|args| {
                let mut child = s.command(args).args(["--timeout", "1"]).spawn().expect("it runs");
                let mut line = String::new();
                BufReader::new(child.stdout.as_mut().expect("piped"))
                    .read_line(&mut line)
                    .expect("the record");
                child
            })
            .collect();

    let mut writes = s
        .command(&["produce", "t", "-X", "message.timeout.ms=1000"])
        .stdin(Stdio::piped())
        .spawn()
        .expect("it runs");
    let mut input = writes.stdin.take().expect("piped");
    input.write_all(b"b\n").expect("it reads");
    while s.lines("t").len() < 2 {}

    s.process.kill().expect("it runs");
    s.process.wait().expect("it ends");
    input.write_all(b"c\nd\n").expect("it reads");
    drop(input);

    let o = writes.wait_with_output().expect("it ends");
    assert_eq!(o.status.code(), Some(1));
    sentence(&o, &["2 of 3 records", "not delivered", &s.address]);
    for child in reads {
        let o = child.wait_with_output().expect("it ends");
        assert!(matches!(o.status.code(), Some(0 | 1)), "{}", stderr_text(&o));
        // It may have had the second record before the end.
        assert!(
            o.status.code() == Some(0) || stderr_text(&o).contains(&s.address),
            "{}",
            stderr_text(&o)
        );
    }
}

/// An invalid line or input is reported, and all others are delivered.
#[test]
fn invalid_input_does_not_affect_other_lines() {
    let (dir, s) = world();
    let file = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        std::fs::write(&path, bytes).expect("a file");
        path.to_str().expect("text").to_owned()
    };

    let (one, two) = (file("one", b"1\n2\n"), file("two", b"3\n"));
    let (none, folder) = (dir.path().join("none"), dir.path().to_str().expect("text").to_owned());
    let none = none.to_str().expect("text");
    let long = [b"1\n2\n".as_slice(), &vec![b'x'; 2_000_000], b"\n3\n"].concat();
    let large = [b"1\n2\n".as_slice(), &vec![b'x'; 20_000], b"\n3\n"].concat();

    type Case<'a> = (&'a str, Vec<&'a str>, &'a [u8], Vec<&'a str>);
    let cases: [Case; 7] = [
        ("a missing file", vec![&one, none, &two], b"", vec![none, "No such file"]),
        ("a folder", vec![&one, &folder, &two], b"", vec![&folder, "directory"]),
        (
            "a long line",
            vec![],
            &long,
            vec!["Line 3 of standard input", "message.max.bytes=1000000"],
        ),
        (
            "a line that has no end",
            vec!["-X", "message.max.bytes=1000"],
            &large[..20_004],
            vec!["Line 3 of", "message.max.bytes=1000"],
        ),
        (
            "a record above the topic's limit",
            vec![],
            &large,
            vec!["1 of 4 records", "max.message.bytes is 10000"],
        ),
        ("a partition that is not there", vec!["-p", "7"], b"1\n", vec!["no partition 7"]),
        ("bytes that are no text", vec![], b"\xff\xfd\n\0\n", vec![]),
    ];

    for (i, (what, args, input, parts)) in cases.into_iter().enumerate() {
        let topic = format!("t{i}");
        assert!(
            s.run(&["topic", "create", &topic, "-c", "max.message.bytes=10000"]).status.success()
        );
        let o = s.produce(&topic, &[&["-X", "linger.ms=200"], &args[..]].concat(), input);
        let there = s.run(&["consume", &topic, "-e"]).stdout;

        if parts.is_empty() {
            assert_eq!(
                (o.status.code(), there.as_slice()),
                (Some(0), input),
                "{what}: {}",
                stderr_text(&o)
            );
            continue;
        }

        assert_eq!(o.status.code(), Some(1), "{what}: {}", stderr_text(&o));
        sentence(&o, &parts);
        let lines: &[u8] = match what {
            "a partition that is not there" => b"",
            "a line that has no end" => b"1\n2\n",
            _ => b"1\n2\n3\n",
        };
        assert_eq!(there, lines, "{what}");
    }
}

/// Unbounded input must not exhaust memory.
#[test]
fn unbounded_input_uses_bounded_memory() {
    let (_dir, s) = world();
    let mut child = s
        .command(&["produce", "t"])
        .stdin(File::open("/dev/zero").expect("Linux has it"))
        .spawn()
        .expect("it runs");
    let mut line = String::new();
    BufReader::new(child.stderr.as_mut().expect("piped"))
        .read_line(&mut line)
        .expect("it says so at once");
    assert!(line.contains("Line 1") && line.contains("message.max.bytes"), "{line}");
    signal(&child, "-INT");
    assert_eq!(child.wait().expect("it ends").code(), Some(130));
    let o = s
        .command(&["shell"])
        .stdin(File::open("/dev/zero").expect("Linux has it"))
        .output()
        .expect("it runs");
    assert_eq!(o.status.code(), Some(1));
    sentence(&o, &["standard input", "16 MB"]);
}

#[test]
fn missing_offset_does_not_reset_the_position() {
    let (_dir, s) = world();
    assert!(s.run(&["topic", "create", "t", "-p", "2"]).status.success());
    s.produce("t", &["-p", "0"], b"0\n1\n2\n3\n4\n5\n6\n7\n");
    s.produce("t", &["-p", "1"], b"0\n1\n");
    let o = s.run(&["consume", "t", "-o", "5", "-e", "-f", "%p:%o "]);
    assert_eq!((o.status.code(), o.stdout.as_slice()), (Some(0), &b"0:5 0:6 0:7 "[..]));
    sentence(&o, &["Offset 5 is not there yet", "t [1] ends at 2"]);
    // Without an end it waits for that offset, and prints nothing that comes before it.
    let mut child = s
        .command(&["consume", "t", "-p", "1", "-o", "5", "-c", "1", "-f", "%o"])
        .spawn()
        .expect("it runs");
    let mut line = String::new();
    BufReader::new(child.stderr.as_mut().expect("piped"))
        .read_line(&mut line)
        .expect("it says what it waits for");
    s.produce("t", &["-p", "1"], b"2\n3\n4\n5\n");
    let mut printed = String::new();
    child.stdout.take().expect("piped").read_to_string(&mut printed).expect("text");
    assert_eq!((printed.as_str(), child.wait().expect("it ends").code()), ("5", Some(0)));
}

#[test]
fn each_missing_name_is_reported() {
    let (_dir, s) = world();
    assert!(s.run(&["topic", "create", "gone-0x"]).status.success());
    let gone: Vec<String> = (0..20).map(|i| format!("gone-{i}")).collect();
    for what in ["topic", "group"] {
        let args: Vec<&str> =
            [what, "delete"].into_iter().chain(gone.iter().map(String::as_str)).collect();
        let o = s.run(&args);
        assert_eq!(
            (o.status.code(), stderr_text(&o).lines().count()),
            (Some(1), 20),
            "{}",
            stderr_text(&o)
        );
        assert!(gone.iter().all(|g| stderr_text(&o).contains(&format!("\"{g}\""))));
    }
}

#[test]
fn non_utf8_arguments_are_usage_errors() {
    use std::os::unix::ffi::OsStrExt;
    let bad = std::ffi::OsStr::from_bytes(b"\xff");
    for args in [
        &["topic", "create"][..],
        &["produce"],
        &["consume"],
        &["group", "delete"],
        &["shell", "-c"],
    ] {
        let o =
            Command::new(BIN).args(args).arg(bad).stdin(Stdio::null()).output().expect("it runs");
        assert!(
            o.status.code() == Some(2) && stderr_text(&o).contains("UTF-8"),
            "{args:?}: {}",
            stderr_text(&o)
        );
    }
}
