//! What the functions promise on every system.

use super::*;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, IoSlice, Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

fn is_readable(wake: &WakeFd) -> bool {
    poll(&mut [PollFd::new(wake, PollFlags::IN)], Some(&Timespec::default())) == Ok(1)
}

/// Whether this is a process that runs only `test`. If not, runs the test in one, after `setup` in
/// a shell. WELLHEAD_TEST_RUNNER names the emulator, if there is one.
fn is_alone(test: &str, setup: &str) -> bool {
    const ALONE: &str = "WELLHEAD_TEST_CHILD";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &format!("{setup}; exec $WELLHEAD_TEST_RUNNER \"$0\" --exact tests::{test}")]);
    let out = shell.arg(std::env::current_exe().unwrap()).env(ALONE, "1").output().unwrap();
    let printed = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success() && printed.contains(" 1 passed"), "{printed}");
    false
}

#[test]
fn a_wake_descriptor_is_readable_from_raise_until_clear() {
    let wake = WakeFd::new().unwrap();
    // The last count exceeds a socket's buffer.
    for raises in [0, 1, 256, 20_000] {
        (0..raises).for_each(|_| wake.raise());
        assert_eq!(is_readable(&wake), raises > 0);
        wake.clear();
        assert!(!is_readable(&wake), "after {raises}");
    }
}

#[test]
fn buffers_and_files_are_sent() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let socket = listener.accept().unwrap().0;
    prevent_sigpipe(&socket).unwrap();
    set_retransmission_timeout(&socket, Duration::MAX).unwrap();
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(b"..de.").unwrap();
    assert_eq!(send_vectored(&socket, &[b"ab", &b"c"[..]].map(IoSlice::new), true).unwrap(), 3);
    assert_eq!(send_file(&socket, &file, 2, 2).unwrap(), (!cfg!(portable)).then_some(2));
    drop(socket);
    let mut received = String::new();
    peer.read_to_string(&mut received).unwrap();
    assert_eq!(received, if cfg!(portable) { "abc" } else { "abcde" });
}

#[test]
fn a_link_is_not_opened() {
    let dir = tempfile::tempdir().unwrap();
    let (path, link) = (dir.path().join("file"), dir.path().join("link"));
    let file = open_no_follow(OpenOptions::new().write(true).create(true), &path).unwrap();
    write_back(&file).and_then(|()| sync_data(&file)).unwrap();
    sync_all(&File::open(dir.path()).unwrap()).unwrap();
    std::os::unix::fs::symlink(&path, &link).unwrap();
    let refused = open_no_follow(OpenOptions::new().read(true), &link).unwrap_err();
    assert_eq!(refused.raw_os_error(), Some(libc::ELOOP));
}

#[test]
fn a_directory_has_space() {
    let dir = tempfile::tempdir().unwrap();
    let space = disk_space(dir.path()).unwrap();
    assert!(0 < space.free_bytes && space.free_bytes <= space.total_bytes, "{space:?}");
    assert_eq!(disk_space(&dir.path().join("none")).unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
fn the_loopback_address_is_among_the_machines() {
    let addresses = ip_addresses();
    assert!(addresses.contains(&Ipv4Addr::LOCALHOST.into()), "{addresses:?}");
    assert!(addresses.is_sorted_by_key(IpAddr::is_ipv6), "{addresses:?}");
}

#[test]
fn the_machine_has_memory() {
    let (total, available) = (memory_bytes().unwrap(), available_memory_bytes().unwrap());
    assert!(total > 100 << 20 && 0 < available && available <= total, "{available} of {total}");
}

#[test]
fn the_process_has_metrics() {
    assert!(cpu_time().unwrap() > Duration::ZERO);
    release_free_memory();
    assert!((100 << 10..1 << 30).contains(&resident_bytes().unwrap()));
    let files: Vec<File> = (0..50).map(|_| open_null().unwrap()).collect();
    assert!(open_files().unwrap() > files.len() as u64);
}

#[test]
fn a_process_has_a_start_time_until_it_ends() {
    assert!(!machine_id().unwrap().contains('-'));
    let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let started = process_start_time(child.id()).unwrap().unwrap();
    assert!(started >= process_start_time(std::process::id()).unwrap().unwrap());
    child.kill().unwrap();
    // A zombie counts as ended.
    while let Some(time) = process_start_time(child.id()).unwrap() {
        assert_eq!(time, started);
        std::thread::yield_now();
    }
    child.wait().unwrap();
    assert_eq!(process_start_time(child.id()).unwrap(), None);
}

#[test]
fn a_thread_can_lower_its_priority() {
    let nice = || rustix::process::getpriority_process(None).unwrap();
    let before = nice();
    let lowered = std::thread::spawn(move || lower_thread_priority().map(|()| nice()));
    let lowered = lowered.join().unwrap().unwrap();
    assert!(cfg!(target_os = "macos") || lowered == (before + 10).min(19), "{lowered}");
    assert_eq!(nice(), before, "other threads keep theirs");
}

#[test]
fn nohup_is_detected() {
    if is_alone("nohup_is_detected", "trap '' HUP") {
        assert!(is_sighup_ignored());
        assert_eq!(signal::disposition(libc::SIGTERM), libc::SIG_DFL);
    }
}

#[test]
fn the_limit_on_open_files_is_raised() {
    if is_alone("the_limit_on_open_files_is_raised", "ulimit -S -n 64") {
        assert_eq!(open_files_limit(), 64);
        let files: Vec<File> = std::iter::from_fn(|| open_null().ok()).collect();
        assert!(is_out_of_resources(&open_null().unwrap_err()), "with {} files", files.len());
        raise_open_files_limit();
        assert!(open_files_limit() >= open_files_limit_max().min(10_240));
        open_null().unwrap();
    }
}
