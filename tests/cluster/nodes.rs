//! A cluster of three nodes, embedded or as `wellhead serve` processes.

use crate::artifact::artifact;
use crate::until;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::LazyLock;
use wellhead_broker::Broker;

/// How many there are; they are numbered from 0, and their ids from 1.
pub const NODES: usize = 3;

/// One incarnation of a node.
pub trait RunningNode: Sized {
    /// Opens `dir` and listens on `listen`; `join` is the address of a node of the cluster.
    fn begin(dir: &Path, id: usize, listen: &str, join: Option<&str>, secret: Option<&str>)
    -> Self;
    /// `HOST:PORT`
    fn address(&self) -> String;
    /// The token that other nodes need to join.
    fn secret(&self, dir: &Path) -> String;
    /// Shuts down gracefully.
    fn stop(self);
}

/// See the module.
pub struct Nodes<L> {
    // They end before their directories go.
    lives: Vec<Option<L>>,
    addresses: Vec<String>,
    secret: String,
    dir: tempfile::TempDir,
}

impl<L: RunningNode> Nodes<L> {
    /// The first begins alone; the others join it.
    pub fn start() -> Self {
        crate::log();
        let dir = tempfile::tempdir().expect("a directory");
        let first = L::begin(&dir.path().join("0"), 1, "127.0.0.1:0", None, None);
        let secret = first.secret(&dir.path().join("0"));
        let mut nodes =
            Nodes { addresses: vec![first.address()], lives: vec![Some(first)], secret, dir };
        (1..NODES).for_each(|_| nodes.add());
        nodes
    }
    /// One more, which joins the others.
    pub fn add(&mut self) {
        let life = self.begin(self.lives.len(), "127.0.0.1:0");
        self.addresses.push(life.address());
        self.lives.push(Some(life));
    }
    fn begin(&self, i: usize, listen: &str) -> L {
        let join = self
            .addresses
            .iter()
            .enumerate()
            .find(|(other, _)| *other != i)
            .map(|(_, a)| a.as_str());
        L::begin(&self.dir.path().join(i.to_string()), i + 1, listen, join, Some(&self.secret))
    }

    /// What a client's configuration takes.
    pub fn bootstrap(&self) -> String {
        self.addresses.join(",")
    }
    /// Its data directory.
    pub fn dir(&self, i: usize) -> PathBuf {
        self.dir.path().join(i.to_string())
    }
    pub fn life(&self, i: usize) -> &L {
        self.lives[i].as_ref().expect("it runs")
    }
    /// Removes the node so that the caller can stop it.
    pub fn take(&mut self, i: usize) -> L {
        self.lives[i].take().expect("it runs")
    }
    /// Restarts the node with the same directory and a new address.
    pub fn elsewhere(&mut self, i: usize) {
        let life = self.begin(i, "127.0.0.1:0");
        self.addresses[i] = life.address();
        self.lives[i] = Some(life);
    }
    /// Restarts the node with the same directory and address.
    pub fn again(&mut self, i: usize) {
        let life = self.begin(i, &self.addresses[i]);
        self.lives[i] = Some(life);
    }
}

impl RunningNode for Broker {
    fn begin(
        dir: &Path,
        id: usize,
        listen: &str,
        join: Option<&str>,
        secret: Option<&str>,
    ) -> Self {
        let id = id.to_string();
        let mut properties = vec![
            ("node.id", id.as_str()),
            ("listeners", listen),
            ("offsets.topic.num.partitions", "6"),
            ("registry.listeners", "127.0.0.1:0"),
        ];
        // Matters where there are more than three.
        properties.push(("wellhead.voter.absence.max.ms", "500"));
        properties.extend(join.map(|j| ("wellhead.join", j)));
        properties.extend(secret.map(|s| ("wellhead.cluster.token", s)));
        Broker::start(dir, properties).expect("a node")
    }
    fn address(&self) -> String {
        self.listen_addrs()[0].to_string()
    }
    fn secret(&self, dir: &Path) -> String {
        secret_of(dir)
    }
    fn stop(self) {
        self.close().expect("a clean end");
    }
}

/// A process of the command, which ends with the test.
pub struct Process {
    child: Child,
    address: String,
    /// Where its schema registry answers; empty without one.
    pub registry: String,
}

/// How a process is begun.
#[derive(Default)]
pub struct Command {
    /// What the command line begins with.
    pub within: Vec<String>,
    /// More arguments of `wellhead serve`.
    pub more: Vec<String>,
}

/// The path of the command.
pub fn program() -> PathBuf {
    static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
        artifact("WELLHEAD_BIN", "wellhead", &["--bin", "wellhead", "--test", "processes"])
    });
    PROGRAM.clone()
}

impl RunningNode for Process {
    fn begin(
        dir: &Path,
        id: usize,
        listen: &str,
        join: Option<&str>,
        secret: Option<&str>,
    ) -> Self {
        let more = ["--registry", "127.0.0.1:0"].map(String::from).into();
        Process::serve(&Command { more, ..Command::default() }, dir, id, listen, join, secret)
    }
    fn address(&self) -> String {
        self.address.clone()
    }
    fn secret(&self, dir: &Path) -> String {
        secret_of(dir)
    }
    fn stop(mut self) {
        self.signal("TERM");
        let status = until("the process ends", || self.child.try_wait().expect("its state"));
        assert!(status.success(), "{status}");
    }
}

impl Process {
    pub fn serve(
        how: &Command,
        dir: &Path,
        id: usize,
        listen: &str,
        join: Option<&str>,
        secret: Option<&str>,
    ) -> Self {
        let mut line = how.within.iter().map(Into::into).chain([program().into_os_string()]);
        let mut command = std::process::Command::new(line.next().expect("the program at least"));
        command.args(line);
        command.arg("serve").arg("--data").arg(dir).args(["--listen", listen]).args(&how.more);
        // Some tests give each node a network namespace with its own address.
        command.arg("--allow-unauthenticated");
        command.args([
            "-c",
            &format!("node.id={id}"),
            "-c",
            "offsets.topic.num.partitions=6",
            "-c",
            "wellhead.voters=5",
        ]);
        if let Some(join) = join {
            command.args(["--join", join]);
        }
        if let Some(secret) = secret {
            command.env("WELLHEAD_TOKEN", secret);
        }

        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("a process");
        let mut lines = BufReader::new(child.stdout.take().expect("its output")).lines();
        // "wellhead 0.1.0 listens on 127.0.0.1:41234, data in ..."
        let reply = lines.next().and_then(Result::ok).unwrap_or_default();
        let address = reply
            .split(" listens on ")
            .nth(1)
            .and_then(|rest| rest.split(',').next())
            .map(str::to_owned);

        let mut registry = String::new();
        if how.more.iter().any(|a| a == "--registry") {
            let url = |line: String| Some(line.strip_suffix(" is a schema registry")?.to_owned());
            registry = lines.by_ref().map_while(Result::ok).find_map(url).unwrap_or_default();
        }
        std::thread::spawn(move || lines.for_each(drop));

        let mut process = Process { child, address: String::new(), registry };
        process.address =
            address.unwrap_or_else(|| panic!("it says where it listens, and not {reply:?}"));
        process
    }
    /// kill -9
    pub fn kill(mut self) {
        self.child.kill().expect("killing our own child");
        self.child.wait().expect("its end");
    }
    /// Sends the signal to this process alone.
    pub fn signal(&self, name: &str) {
        let done = std::process::Command::new("kill")
            .args([&format!("-{name}"), &self.child.id().to_string()])
            .status();
        assert!(done.is_ok_and(|s| s.success()), "kill -{name}");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// What `wellhead cluster token` would print for the directory.
pub fn secret_of(dir: &Path) -> String {
    Broker::cluster_token(dir).expect("the first node's directory")
}
