//! Network namespaces and small disks for three nodes. They belong to the test's PID namespace, so
//! the kernel removes them however the test ends.
//!
//! Node 1 is at 10.77.0.1, and so on; clients are at [`CLIENTS`]. All share one bridge. A link is
//! cut in one direction by a wrong hardware address: packets vanish as with a broken switch, and
//! connections stay open until they time out.

use crate::nodes::{Command, Process, RunningNode, secret_of};
use crate::until;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::OnceLock;

/// The last octet of the clients' address.
pub const CLIENTS: usize = 254;
const INSIDE: &str = "WELLHEAD_FAULTS_INSIDE";
/// The node whose data directory is a file system of its own, and how large that is.
pub const SMALL_DISK: usize = 3;
const SMALL_DISK_SIZE: &str = "64m";

fn address(id: usize) -> String {
    format!("10.77.0.{id}")
}
fn hardware(id: usize) -> String {
    format!("02:00:00:00:00:{id:02x}")
}

fn run(program: &str, args: &[&str]) {
    let done = std::process::Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .output()
        .expect("a program of the system");
    assert!(
        done.status.success(),
        "{program} {}: {}",
        args.join(" "),
        String::from_utf8_lossy(&done.stderr)
    );
}

/// Reruns the named test inside namespaces. Returns true inside, and false outside once the inner
/// run has passed. Reports a skip if namespaces cannot be created.
///
/// # Panics
/// When the test fails.
pub fn within_namespaces(test: &str) -> bool {
    if std::env::var_os(INSIDE).is_some() {
        return true;
    }
    let unshare = || {
        let mut command = std::process::Command::new("unshare");
        command
            .args(["--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc"])
            .stdin(Stdio::null());
        command
    };
    let possible = unshare()
        .args([
            "sh",
            "-c",
            "ip link add name one type veth peer name other && mount -t tmpfs none /mnt",
        ])
        .output();
    if !possible.is_ok_and(|o| o.status.success()) {
        skip("cluster faults: they need root, `unshare` and `ip`");
        return false;
    }
    // What is mounted below it goes with the namespaces.
    let scratch = tempfile::tempdir().expect("a directory");
    let this = std::env::current_exe().expect("this test's own program");
    let done = unshare()
        .arg(this)
        .args([test, "--exact", "--nocapture"])
        .env(INSIDE, "1")
        .env("TMPDIR", scratch.path())
        .status();
    assert!(done.is_ok_and(|s| s.success()), "{test} failed within its namespaces");
    false
}

/// For `make skips`.
fn skip(why: &str) {
    eprintln!("skipped: {why}");
    let build = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../build");
    let noted = std::fs::create_dir_all(&build)
        .and_then(|()| {
            std::fs::OpenOptions::new().create(true).append(true).open(build.join("skipped"))
        })
        .and_then(|mut f| writeln!(f, "{why}"));
    noted.expect("a line in build/skipped");
}

/// The nodes' networks. There is one in a process.
pub struct Net {
    /// One process for each node, which keeps its network while the node is down.
    holders: Vec<Child>,
}

impl Net {
    /// To be used within [`within_namespaces`].
    pub fn get() -> &'static Net {
        static NET: OnceLock<Net> = OnceLock::new();
        NET.get_or_init(|| Net::new(crate::nodes::NODES))
    }

    fn new(nodes: usize) -> Net {
        assert!(std::env::var_os(INSIDE).is_some(), "the machine's own network is not touched");
        run("ip", &["link", "set", "lo", "up"]);
        run(
            "ip",
            &[
                "link",
                "add",
                "bridge",
                "address",
                &hardware(CLIENTS),
                "type",
                "bridge",
                "forward_delay",
                "0",
            ],
        );
        run("ip", &["addr", "add", &format!("{}/24", address(CLIENTS)), "dev", "bridge"]);
        run("ip", &["link", "set", "bridge", "up"]);

        let mut net = Net { holders: Vec::new() };
        for id in 1..=nodes {
            let mut holder = std::process::Command::new("unshare");
            let holder = holder
                .args(["--net", "sleep", "infinity"])
                .stdin(Stdio::null())
                .spawn()
                .expect("a process that waits");
            let pid = holder.id().to_string();
            net.holders.push(holder);
            let own = std::fs::read_link("/proc/self/ns/net").expect("this process's network");
            until("a network of its own", || {
                std::fs::read_link(format!("/proc/{pid}/ns/net")).ok().filter(|n| *n != own)
            });

            let port = format!("node{id}");
            run(
                "ip",
                &[
                    "link",
                    "add",
                    &port,
                    "type",
                    "veth",
                    "peer",
                    "name",
                    "eth0",
                    "address",
                    &hardware(id),
                    "netns",
                    &pid,
                ],
            );

            run("ip", &["link", "set", &port, "master", "bridge", "up"]);
            net.ip(id, &["addr", "add", &format!("{}/24", address(id)), "dev", "eth0"]);
            net.ip(id, &["link", "set", "eth0", "up"]);
            net.ip(id, &["link", "set", "lo", "up"]);
        }
        net
    }

    /// The command prefix for running in this node's network namespace.
    fn within(&self, id: usize) -> Vec<String> {
        vec!["nsenter".into(), format!("--net=/proc/{}/ns/net", self.holders[id - 1].id())]
    }
    fn ip(&self, id: usize, args: &[&str]) {
        if id == CLIENTS {
            return run("ip", args);
        }
        let within = self.within(id);
        let all: Vec<&str> = within[1..]
            .iter()
            .map(String::as_str)
            .chain(["ip"])
            .chain(args.iter().copied())
            .collect();
        run(&within[0], &all);
    }
    fn neighbour(&self, from: usize, to: usize, at: &str) {
        let device = if from == CLIENTS { "bridge" } else { "eth0" };
        self.ip(
            from,
            &["neigh", "replace", &address(to), "lladdr", at, "dev", device, "nud", "permanent"],
        );
    }

    /// From now on nothing gets from the first to the second.
    pub fn cut(&self, from: usize, to: usize) {
        self.neighbour(from, to, &hardware(0xff));
    }
    pub fn heal(&self, from: usize, to: usize) {
        self.neighbour(from, to, &hardware(to));
    }
    /// Nothing is cut any more.
    pub fn heal_all(&self) {
        let all: Vec<usize> = (1..=self.holders.len()).chain([CLIENTS]).collect();
        for from in &all {
            all.iter().filter(|to| *to != from).for_each(|to| self.heal(*from, *to));
        }
    }
}

/// A node in its own network.
pub struct Isolated(pub Process);

impl RunningNode for Isolated {
    fn begin(dir: &Path, id: usize, _: &str, join: Option<&str>, secret: Option<&str>) -> Self {
        if id == SMALL_DISK && !dir.exists() {
            std::fs::create_dir(dir).expect("a directory");
            run(
                "mount",
                &[
                    "-t",
                    "tmpfs",
                    "-o",
                    &format!("size={SMALL_DISK_SIZE},mode=755"),
                    "none",
                    &dir.to_string_lossy(),
                ],
            );
        }
        let command = Command {
            within: Net::get().within(id),
            // A log is small here, so that a disk may be.
            more: vec!["-c".into(), "wellhead.journal.bytes=4194304".into()],
        };
        Isolated(Process::serve(&command, dir, id, &format!("{}:9092", address(id)), join, secret))
    }
    fn address(&self) -> String {
        self.0.address()
    }
    fn secret(&self, dir: &Path) -> String {
        secret_of(dir)
    }
    fn stop(self) {
        self.0.stop();
    }
}
