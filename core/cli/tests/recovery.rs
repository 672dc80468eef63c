//! `wellhead serve` on a data directory after a crash or a loss.

mod common;

use common::{BIN, Server, serving};
use std::io::Write;
use std::process::{Command, Output, Stdio};

fn wellhead(server: &Server, args: &[&str], input: &str) -> Output {
    let mut command = Command::new(BIN);
    command.args(args).args(["-b", &server.address]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

fn succeeds(server: &Server, args: &[&str], input: &str) -> String {
    let output = wellhead(server, args, input);
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn stop(mut server: Server) {
    assert!(server.ready_line.contains(wellhead::VERSION_AND_COMMIT), "{}", server.ready_line);
    let pid = rustix::process::Pid::from_child(&server.process);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    server.process.wait().unwrap();
}

#[test]
fn a_missing_folder_of_the_offsets_topic_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let (data, log) = (dir.path().join("data"), dir.path().join("log"));
    let server = Server::start(&mut serving(&data, &[]));
    succeeds(&server, &["produce", "t"], "one\n");
    succeeds(&server, &["consume", "t", "-G", "g", "-o", "beginning", "-e"], "");
    stop(server);
    let names = std::fs::read_dir(&data).unwrap().map(|e| e.unwrap().file_name());
    let lost = names.map(|n| n.into_string().unwrap()).find(|n| n.starts_with("__consumer_"));
    let lost = lost.expect("the group has a partition");
    std::fs::remove_dir_all(data.join(&lost)).unwrap();

    let server = Server::start(serving(&data, &[]).stderr(std::fs::File::create(&log).unwrap()));
    let listed = wellhead(&server, &["group", "list", "--timeout", "2"], "");
    let warning = String::from_utf8_lossy(&listed.stderr);
    assert!(warning.contains("not all brokers answered"), "the list is incomplete: {listed:?}");
    stop(server);
    let logged = std::fs::read_to_string(log).unwrap();
    assert!(logged.contains(&format!("the folder {lost} is missing")), "{logged}");
}

/// 256 is the default limit on macOS.
#[test]
fn crash_recovery_of_400_partitions_stays_within_256_open_files() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(dir.path(), &[]));
    succeeds(&server, &["topic", "create", "t", "--partitions", "400"], "");
    let records: Vec<String> = (0..4000).map(|i| format!("key{i}:value\n")).collect();
    succeeds(&server, &["produce", "t", "-K", ":"], &records.concat());
    drop(server); // SIGKILL

    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 256 && exec \"$@\"", "sh", BIN]);
    let server = Server::start(limited.args(serving(dir.path(), &[]).get_args()));
    succeeds(&server, &["produce", "t", "-K", ":"], &records.concat());
    let read = succeeds(&server, &["consume", "t", "-o", "beginning", "-e"], "");
    assert_eq!(read.lines().count(), 8000);
}
