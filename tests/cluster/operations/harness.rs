//! Nodes as processes on loopback, driven through the command alone.

use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use wellhead_cluster_tests::nodes::{program, secret_of};
use wellhead_cluster_tests::until;

/// Waits until the condition holds.
pub fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    until(what, || {
        let holds = condition();
        if !holds {
            // Most conditions start a process, so they are polled slowly.
            std::thread::sleep(Duration::from_millis(90));
        }
        holds.then_some(())
    });
}

/// A free port on a loopback address of its own, so that it stays free across restarts.
pub fn free_address() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let n = NEXT.fetch_add(1, Ordering::Relaxed);
    let process = (std::process::id() % 250 + 1) as u8;
    let host = Ipv4Addr::new(127, process, (n / 250) as u8, (n % 250 + 1) as u8);
    TcpListener::bind((host, 0)).unwrap().local_addr().unwrap().to_string()
}

/// Replaces `to` with a copy of `from`.
pub fn copy_dir(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[derive(Debug)]
pub struct Output {
    pub ok: bool,
    pub stdout: String,
    pub stderr: String,
}

/// Runs the command against `servers`; `line` is split at spaces.
pub fn command(servers: &str, line: &str, input: &str) -> Output {
    let mut child = Command::new(program())
        .args(["-b", servers])
        .args(line.split_whitespace())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // A command that fails early closes its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let done = child.wait_with_output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Output { ok: done.status.success(), stdout: text(&done.stdout), stderr: text(&done.stderr) }
}

pub struct Node {
    pub data: PathBuf,
    /// The value of `--listen`; the flag is left out when this is empty.
    pub address: String,
    pub admin: String,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    child: Option<Child>,
}

impl Node {
    pub fn start(&mut self) {
        let log = File::options().create(true).append(true).open(self.data.with_extension("log"));
        let log = log.unwrap();
        let mut command = Command::new(program());
        command.arg("serve").arg("--data").arg(&self.data).args(["--admin", &self.admin]);
        if !self.address.is_empty() {
            command.args(["--listen", &self.address]);
        }
        command.args(&self.args).envs(self.env.clone());
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.child = Some(command.spawn().unwrap());
    }
    pub fn runs(&mut self) -> bool {
        self.child.take_if(|child| child.try_wait().unwrap().is_some());
        self.child.is_some()
    }
    pub fn signal(&self, name: &str) {
        let id = self.child.as_ref().expect("it runs").id().to_string();
        assert!(Command::new("kill").args([format!("-{name}"), id]).status().unwrap().success());
    }
    pub fn stop(&mut self) {
        self.signal("TERM");
        wait_for("the node stops", || !self.runs());
    }
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
    pub fn log(&self) -> String {
        fs::read_to_string(self.data.with_extension("log")).unwrap_or_default()
    }
    /// Status and body of an admin route; the status is 0 without an answer.
    pub fn get(&self, path: &str) -> (u16, String) {
        let fetch = || {
            let (mut stream, mut text) = (TcpStream::connect(&self.admin).ok()?, String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
            stream.read_to_string(&mut text).ok()?;
            Some((text.get(9..12)?.parse().ok()?, text.split_once("\r\n\r\n")?.1.to_owned()))
        };
        fetch().unwrap_or_default()
    }
    pub fn wait_ready(&self) {
        wait_for("the node is ready", || self.get("/readyz").0 == 200);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("---- {}\n{}", self.data.display(), self.log());
        }
    }
}

#[derive(Debug, PartialEq)]
pub struct Partition {
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub dir: tempfile::TempDir,
}

impl Cluster {
    pub fn empty() -> Self {
        Self { nodes: Vec::new(), dir: tempfile::tempdir().unwrap() }
    }
    /// Nodes 1 to `count`, each with these arguments of `serve`.
    pub fn start(count: usize, args: &str) -> Self {
        let mut cluster = Self::empty();
        (0..count).for_each(|_| cluster.join(args));
        if count >= 3 {
            wait_for("three nodes vote", || !cluster.status()["voters"][2].is_null());
        }
        cluster
    }
    /// A further node, which is not started yet.
    pub fn define(&mut self, args: &str) -> &mut Node {
        self.nodes.push(Node {
            data: self.dir.path().join(format!("d{}", self.nodes.len() + 1)),
            address: free_address(),
            admin: free_address(),
            args: args.split_whitespace().map(String::from).collect(),
            env: Vec::new(),
            child: None,
        });
        self.nodes.last_mut().unwrap()
    }
    /// Starts the first node, or one that joins the running nodes.
    pub fn join(&mut self, args: &str) {
        let token = self.nodes.iter().find(|n| n.child.is_some()).map(|n| secret_of(&n.data));
        let servers = self.servers();
        let node = self.define(args);
        if let Some(token) = token {
            node.args.extend(["--join".to_owned(), servers]);
            node.env.push(("WELLHEAD_TOKEN".to_owned(), token));
        }
        node.start();
        node.wait_ready();
    }
    /// Nodes count from 1, as their ids do when they join in turn.
    pub fn node(&mut self, id: i32) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }
    /// The addresses of the running nodes.
    pub fn servers(&self) -> String {
        let running = self.nodes.iter().filter(|n| n.child.is_some());
        running.map(|n| n.address.as_str()).collect::<Vec<_>>().join(",")
    }
    pub fn try_run(&self, line: &str) -> Output {
        command(&self.servers(), line, "")
    }
    pub fn run(&self, line: &str) -> String {
        let done = self.try_run(line);
        assert!(done.ok, "{line}: {done:?}");
        done.stdout
    }
    pub fn status(&self) -> Value {
        serde_json::from_str(&self.try_run("--json cluster status").stdout).unwrap_or_default()
    }
    pub fn partitions(&self, topic: &str) -> Vec<Partition> {
        let text = self.try_run(&format!("--json --timeout 3 topic describe {topic}")).stdout;
        let described: Value = serde_json::from_str(&text).unwrap_or_default();
        let ids = |list: &Value| serde_json::from_value(list.clone()).unwrap();
        let partition = |p: &Value| Partition {
            leader: p["leader"].as_i64().unwrap() as i32,
            replicas: ids(&p["replicas"]),
            isr: ids(&p["isr"]),
        };
        described["partitions"].as_array().into_iter().flatten().map(partition).collect()
    }
    /// Waits until each partition has a leader and exactly `copies` replicas, all in sync.
    pub fn wait_in_sync(&self, topic: &str, copies: usize) {
        wait_for("the replicas are in sync", || {
            let all = self.partitions(topic);
            let full = |p: &Partition| p.replicas.len() == copies && p.isr.len() == copies;
            !all.is_empty() && all.iter().all(|p| p.leader >= 0 && full(p))
        });
    }
    /// Writes `record-NNNNN` to partition 0 with acks=all, in batches of ten.
    pub fn write(&self, topic: &str, numbers: Range<u32>) {
        let lines: Vec<String> = numbers.map(|n| format!("record-{n:05}\n")).collect();
        let line = format!("produce {topic} -p 0 -X acks=all -X batch.num.messages=10");
        let done = command(&self.servers(), &line, &lines.concat());
        assert!(done.ok, "{done:?}");
    }
    /// The numbers of the records that a consumer gets.
    pub fn read(&self, topic: &str) -> Vec<u32> {
        let text = self.try_run(&format!("consume {topic} -o beginning -e")).stdout;
        text.lines().filter_map(|line| line.strip_prefix("record-")?.parse().ok()).collect()
    }
}
