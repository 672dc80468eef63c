//! `wellhead topic restore`, `cluster restore` and `cluster claim`, with a folder as the bucket.

mod common;

use common::{BIN, Server, serving};
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use wellhead::{Admin, Producer, ProducerRecord, ShareConsumer, ShareEvent};

const TIERED: &str = "-c remote.storage.enable=true";
const WAIT: Duration = Duration::from_secs(60);

/// Data directories and a bucket.
struct World(tempfile::TempDir);

impl World {
    fn new() -> World {
        let world = World(tempfile::tempdir().unwrap());
        fs::create_dir(world.path("bucket")).unwrap();
        let properties = format!(
            "wellhead.connection.b.url=file://{}\nwellhead.tier.connection=b\n\
             log.remote.storage.enable=false\n\
             wellhead.tier.chunk.bytes=200\noffsets.topic.num.partitions=2\n\
             share.coordinator.state.topic.num.partitions=2\n\
             transaction.state.log.num.partitions=2\ngroup.initial.rebalance.delay.ms=0\n",
            world.path("bucket").display()
        );
        fs::write(world.path("properties"), properties).unwrap();
        world
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn serve(&self, name: &str, more: &[&str]) -> Server {
        let mut command = serving(&self.path(name), more);
        Server::start(command.arg("--config").arg(self.path("properties")))
    }

    /// A command on a broker that it starts itself.
    fn embedded(&self, name: &str, line: &str) -> Result<String, String> {
        let (data, config) = (self.path(name), self.path("properties"));
        let line = format!("{line} --broker-config {}", config.display());
        command(&format!("embedded://{}", data.display()), &line, "")
    }
}

/// Standard output, or all output after a failure. `line` is split at spaces.
fn command(servers: &str, line: &str, input: &str) -> Result<String, String> {
    let mut command = Command::new(BIN);
    command.args(["-b", servers]).args(line.split_whitespace());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let done = child.wait_with_output().unwrap();
    let [stdout, stderr] = [done.stdout, done.stderr].map(|text| String::from_utf8(text).unwrap());
    if done.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
}

impl Server {
    fn feed(&self, line: &str, input: &str) -> String {
        command(&self.address, line, input).unwrap_or_else(|output| panic!("{line}: {output}"))
    }

    fn run(&self, line: &str) -> String {
        self.feed(line, "")
    }

    fn fails(&self, line: &str, expected: &str) -> String {
        let output = command(&self.address, line, "").expect_err(line);
        assert!(output.contains(expected), "{line}: {output}");
        output
    }

    /// `OFFSET=VALUE` of each committed record.
    fn read(&self, topic: &str) -> String {
        self.run(&format!("consume {topic} -o beginning -e -f %o=%s, -X enable.auto.commit=false"))
    }

    /// Waits until the bucket has the topic's first partition up to this offset.
    fn await_upload(&self, topic: &str, end: i64) {
        wait_for("the upload", || {
            let plan = command(&self.address, &format!("--json topic restore {topic} --as x"), "");
            let plan: Value = serde_json::from_str(&plan.unwrap_or_default()).unwrap_or_default();
            plan["topics"][0]["partitions"][0]["end_offset"] == end
        });
    }

    /// A clean shutdown uploads everything.
    fn stop(mut self) {
        assert!(self.ready_line.contains(wellhead::VERSION));
        let pid = rustix::process::Pid::from_child(&self.process);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        assert!(self.process.wait().unwrap().success());
    }

    /// Each `(timestamp, value)` is a batch, whose key is the value's first letter.
    fn transaction(&self, topic: &str, records: &[(i64, &str)], commits: bool) {
        let properties = [("bootstrap.servers", &*self.address), ("transactional.id", "t")];
        let producer = Producer::new(properties).unwrap();
        producer.init_transactions(WAIT).unwrap();
        producer.begin_transaction().unwrap();
        for (timestamp, value) in records {
            let value = value.as_bytes();
            let record = ProducerRecord::to(topic).key(&value[..1]).value(value);
            producer.send(&ProducerRecord { timestamp_ms: *timestamp, ..record }).unwrap();
            assert_eq!(producer.flush(WAIT), 0);
        }
        if commits { producer.commit_transaction(WAIT) } else { producer.abort_transaction(WAIT) }
            .unwrap();
    }
}

fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    let started = Instant::now();
    while !holds() {
        assert!(started.elapsed() < WAIT, "{what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> =
        entries.flat_map(|p| if p.is_dir() { files(&p) } else { vec![p] }).collect();
    all.sort();
    all
}

fn contents(folder: &Path) -> Vec<(Vec<u8>, PathBuf)> {
    files(folder).into_iter().map(|path| (fs::read(&path).unwrap(), path)).collect()
}

/// The record timestamps of these tests count from here: 2020-01-01.
const T: i64 = 1_577_836_800_000;

#[test]
fn a_topic_is_restored_with_its_offsets_and_without_unfinished_transactions() {
    let world = World::new();
    let source = world.serve("source", &[]);
    source.run(&format!("topic create t {TIERED} -c retention.ms=-1 -c wellhead.key.index=true"));
    let keyed = "-c cleanup.policy=compact -c wellhead.key.partitioner=murmur2";
    source.run(&format!("topic create c {TIERED} {keyed}"));
    for topic in ["t", "c"] {
        source.transaction(topic, &[(T, "a0"), (T + 1, "b1")], true);
        source.transaction(topic, &[(T + 2, "a3")], false);
        source.transaction(topic, &[(T + 3, "c5"), (T + 4, "d6")], true);
    }
    wait_for("the last marker", || source.read("c").contains("d6"));
    source.stop();
    let folder = fs::read_dir(world.path("bucket")).unwrap().next().unwrap().unwrap().path();
    let before = contents(&folder);

    let target = world.serve("target", &[]);
    let plan = target.run("topic restore t -c retention.ms=1000");
    let row = plan.lines().nth(2).unwrap().split_whitespace().take(5).collect::<Vec<_>>();
    assert_eq!(row, ["t", "0", "1", "0", "8"], "{plan}");
    for expected in ["2020-01-01T00:00:00.004Z", "will soon delete", "add --execute"] {
        assert!(plan.contains(expected), "{plan}");
    }
    assert_eq!(target.run("topic list"), "");
    let topics = ["t", "c", "t-cut", "c-cut"];
    for topic in ["t", "c"] {
        let cut = format!("topic restore {topic} --as {topic}-cut --until {} --execute", T + 3);
        assert!(target.run(&cut).contains("Restored 1 topic(s)"));
        target.run(&format!("topic restore {topic} --from b --execute"));
    }
    target.fails("topic restore t-cut", "the topic t-cut exists");
    target.fails("topic restore other", "no archive of a topic other");
    target.fails("topic restore t --from other", "there is no connection other");
    target.fails("topic restore c-cut --as x -c wellhead.key.partitioner=none", "cannot change");
    target.fails("topic alter c -p 2", "has wellhead.key.partitioner");
    assert_eq!(contents(&folder), before);

    // The node is killed before any append, and after one with a producer id of the source.
    drop(target);
    let target = world.serve("target", &[]);
    topics.iter().for_each(|topic| target.transaction(topic, &[(T + 9, "new")], true));
    wait_for("the last marker", || target.read("c-cut").contains("new"));
    drop(target);
    let target = world.serve("target", &[]);
    let (whole, cut) = ("0=a0,1=b1,5=c5,6=d6,8=new,", "0=a0,1=b1,6=new,");
    assert_eq!(topics.map(|topic| target.read(topic)), [whole, whole, cut, cut]);
    let by_key = |topic, key| target.run(&format!("consume {topic} --key {key} -e -f %o,"));
    assert_eq!([by_key("t", "a"), by_key("t", "c"), by_key("t-cut", "c")], ["0,", "5,", ""]);
    // The uploads continue the restored archives.
    target.stop();
    for topic in ["t-cut", "c-cut"] {
        world.embedded("third", &format!("topic restore {topic} --execute")).unwrap();
    }
    let third = world.serve("third", &["-c", "log.retention.check.interval.ms=100"]);
    assert_eq!([third.read("t-cut"), third.read("c-cut")], [cut, cut]);
    // Retention also applies to a partition that has no files yet.
    third.run("topic alter t-cut -c retention.ms=1");
    wait_for("the expiry", || third.read("t-cut").is_empty());
}

#[test]
fn deleted_topics_of_one_name_are_listed_and_a_damaged_object_is_named() {
    let world = World::new();
    let server = world.serve("data", &["-c", "wellhead.tier.interval.ms=1"]);
    server.run(&format!("topic create t {TIERED}"));
    server.feed("produce t", "first\n");
    server.await_upload("t", 1);
    server.run("topic delete t");
    server.run(&format!("topic create t -p 2 {TIERED}"));
    wait_for("the second archive", || {
        command(&server.address, "topic restore t --as u", "").is_err()
    });
    let listed = server.fails("topic restore t --as u", "Choose one with --archive ID");
    let deleted: Vec<&str> =
        listed.lines().find(|l| l.ends_with("yes")).unwrap().split_whitespace().collect();
    let (cluster, archive) = (deleted[0], deleted[3]);
    let restore = format!("topic restore t --as u --archive {archive} --execute");

    let chunk = files(&world.path("bucket").join(cluster).join(archive).join("0/data")).remove(0);
    let (intact, name) = (fs::read(&chunk).unwrap(), chunk.file_name().unwrap().to_str().unwrap());
    fs::write(&chunk, [&[1], &intact[1..]].concat()).unwrap();
    server.fails(&restore, &format!("{name} is damaged"));
    fs::remove_file(&chunk).unwrap();
    server.fails(&restore, &format!("{name} with the offsets from 0 to 1 is missing"));
    assert_eq!(server.run("topic list"), "t\n");
    fs::write(&chunk, intact).unwrap();
    server.run(&restore);
    assert_eq!(server.read("u"), "0=first,");
}

#[test]
fn a_cluster_is_restored_with_its_groups_queues_and_paused_queries() {
    let world = World::new();
    let source = world.serve("source", &[]);
    source.run(&format!("topic create t {TIERED} -c retention.ms=-1"));
    source.run("topic create local -c max.message.bytes=12345");
    source.run("group create-queue jobs --topic t");
    source.feed("user add ann", "a password\n");
    for n in 0..4 {
        source.transaction("t", &[(T + n, &format!(r#"{{"k":"a","n":{n}}}"#))], true);
    }
    source.feed("produce local", "lost\n");
    source.run("consume t local -G readers -o beginning -c 5");
    source.run("consume t -G jobs --share -c 4");
    let total = |server: &Server| {
        command(&server.address, "--json shell", "SELECT n FROM totals WHERE k = 'a';")
    };
    source.feed(
        "shell",
        "CREATE STREAM t (k text, n int); \
         CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n FROM t GROUP BY k;",
    );
    wait_for("the total", || total(&source).as_deref() == Ok("{\"n\":6}\n"));
    source.stop();

    let restore = format!("cluster restore --until {} --execute", T + 2);
    let plan = world.embedded("target", &restore).unwrap();
    for expected in
        ["from the bucket: dlq.t, local, totals.", "2 password verifier(s)", "are paused"]
    {
        assert!(plan.contains(expected), "{plan}");
    }
    let target = world.serve("target", &[]);
    let listed = target.fails("cluster restore", "Choose one with --cluster ID");
    let cluster = listed.lines().nth(1).unwrap().split(' ').next().unwrap();
    target.fails(&format!("cluster restore --cluster {cluster}"), "must be empty");
    assert!(target.run("user list").contains("ann"));
    assert!(target.run("topic describe local").contains("12345"));
    assert!(target.feed("shell", "SHOW QUERIES;").contains("paused"));
    // These records reuse the offsets that the groups had passed.
    target.feed("produce t", "{\"k\":\"a\",\"n\":10}\n{\"k\":\"a\",\"n\":20}\n");
    target.feed("produce local", "new\n");
    let read = target.run("consume t local -G readers -e -f %t:%o,");
    let mut read: Vec<&str> = read.split_terminator(',').collect();
    read.sort_unstable();
    assert_eq!(read, ["local:0", "t:6", "t:7"]);
    assert_eq!(target.run("consume t -G jobs --share -c 2 -f %o,"), "6,7,");
    target.feed("shell", "RESUME totals;");
    wait_for("the rebuilt total", || total(&target).as_deref() == Ok("{\"n\":33}\n"));
}

#[test]
fn a_queue_keeps_its_state_at_the_point_after_pruning_or_the_plan_says_otherwise() {
    let world = World::new();
    let fast = "-c share.coordinator.state.topic.prune.interval.ms=20 \
                -c wellhead.tier.interval.ms=20 -c log.retention.check.interval.ms=20";
    let fast: Vec<&str> = fast.split_whitespace().collect();
    // Each state record has the name, so a long one makes pruning due sooner.
    let group = "q".repeat(2000);
    let source = world.serve("source", &fast);
    source.run(&format!("topic create t {TIERED}"));
    source.run(&format!("topic create held {TIERED}"));
    source.run(&format!("group create-queue {group} --topic t"));
    source.feed("produce t", &"job\n".repeat(400));
    source.run(&format!("consume t -G {group} --share -c 2"));
    source.stop();

    // A record behind an open transaction holds back all later points.
    let source = world.serve("source", &fast);
    let servers = ("bootstrap.servers", &*source.address);
    let holder = [servers, ("transactional.id", "t"), ("transaction.timeout.ms", "600000")];
    let holder = Producer::new(holder).unwrap();
    holder.init_transactions(WAIT).unwrap();
    holder.begin_transaction().unwrap();
    holder.send(&ProducerRecord::to("held").value(b"open")).unwrap();
    assert_eq!(holder.flush(WAIT), 0);
    source.feed("produce held", "behind\n");

    let worker = [servers, ("group.id", &group), ("share.acknowledgement.mode", "explicit")];
    let (worker, mut finished) = (ShareConsumer::new(worker).unwrap(), 2);
    worker.subscribe(&["t"]).unwrap();
    while finished < 400 {
        let Some(ShareEvent::Records(jobs)) = worker.poll(1, WAIT).unwrap().pop() else {
            panic!("no job after {finished}");
        };
        jobs.iter().for_each(|job| worker.accept(&job).unwrap());
        worker.commit_all(WAIT).unwrap();
        finished += jobs.iter().count();
    }
    drop(worker);
    wait_for("the upload of the pruned state", || {
        let plan = source.run("--json topic restore __share_group_state --as x");
        let plan: Value = serde_json::from_str(&plan).unwrap();
        let partitions = plan["topics"][0]["partitions"].as_array().unwrap();
        partitions.iter().any(|partition| partition["start_offset"] != 0)
    });

    let target = world.serve("target", &[]);
    let plan = target.run("--json cluster restore");
    assert!(!plan.contains("repeat finished jobs"), "{plan}");
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let (cluster, point_ms) = (plan["cluster"].as_str().unwrap(), &plan["restore_point_ms"]);
    target.run("cluster restore --execute");
    assert_eq!(target.run(&format!("consume t -G {group} --share -c 1 -f %o")), "2");

    // A later point releases the earlier one's manifest.
    holder.commit_transaction(WAIT).unwrap();
    drop(holder);
    source.stop();
    let restore = format!("cluster restore --cluster {cluster}");
    let plan = world.embedded("third", &format!("{restore} --until {point_ms}")).unwrap();
    assert!(plan.contains("has been pruned since the restore point"), "{plan}");
    let plan = world.embedded("third", &restore).unwrap();
    assert!(!plan.contains("repeat finished jobs"), "{plan}");
}

#[test]
fn a_cluster_without_tiered_topics_is_restored_with_its_metadata() {
    let world = World::new();
    let source = world.serve("source", &[]);
    source.run("topic create local -c max.message.bytes=12345");
    source.stop();
    let target = world.serve("target", &[]);
    target.run("cluster restore --execute");
    assert!(target.run("topic describe local").contains("12345"));
}

#[test]
fn a_restore_needs_alter_on_the_cluster_and_the_connection() {
    const ANN: &str = "-X security.protocol=sasl_plaintext -X sasl.mechanism=SCRAM-SHA-512 \
                       -X sasl.username=ann -X sasl.password=long-enough-password";
    let world = World::new();
    let owner = |name| format!("--data {}", world.path(name).display());
    let restore = format!("topic restore t --as u {ANN}");
    let source = world.serve("source", &["--sasl"]);
    source.feed(&format!("user add ann {}", owner("source")), "long-enough-password\n");
    source.run(&format!("acl grant ann all t {}", owner("source")));
    source.run(&format!("topic create t {TIERED} {ANN}"));
    source.fails(&restore, "User:ann needs the permission Alter");
    source.fails(&format!("cluster claim {ANN}"), "needs the permission Alter");
    source.stop();

    // The command learns the result although the restored ACLs lock it out.
    let target = world.serve("target", &[]);
    assert!(target.run("cluster restore --execute").contains("Restored 1 topic(s)"));
    target.fails("cluster claim", "User:ANONYMOUS needs the permission Alter");
    target.stop();
    let target = world.serve("target", &["--sasl"]);
    target.run(&format!("acl grant ann alter cluster {}", owner("target")));
    target.fails(&restore, "add it to wellhead.connection.b.principals");
    target.fails(&format!("cluster verify --from b {ANN}"), "connection.b.principals");
    target.run(&format!("cluster verify {ANN}"));
    target.fails(&format!("topic restore t --as u {}", owner("target")), "Choose one");
    target.stop();
    let listed = ["--sasl", "-c", "wellhead.connection.b.principals=User:bob;User:ann"];
    world.serve("target", &listed).fails(&restore, "Choose one");
}

#[test]
fn a_moved_directory_uploads_only_after_a_claim() {
    let world = World::new();
    let server = world.serve("old", &[]);
    server.run(&format!("topic create t {TIERED} -c wellhead.tier.interval.ms=1"));
    server.stop();
    fs::rename(world.path("old"), world.path("new")).unwrap();
    let (before, server) = (contents(&world.path("bucket")), world.serve("new", &[]));
    server.feed("produce t", "one\n");
    server.run("topic create u");
    server.fails("topic restore t --as v", "run `wellhead cluster claim` first");
    assert!(server.run("cluster status").contains("Tiered storage is read-only"));
    assert!(server.run("cluster claim").contains("add --execute"));
    server.stop();
    assert_eq!(contents(&world.path("bucket")), before);

    assert!(world.embedded("new", "cluster claim --execute").unwrap().contains("Claimed"));
    let server = world.serve("new", &[]);
    assert!(server.run("cluster claim").contains("nothing to claim"));
    server.await_upload("t", 1);
    // An unchanged cluster uploads no metadata, also after a restart.
    let snapshots = || {
        let mut all = files(&world.path("bucket"));
        all.retain(|path| path.parent().unwrap().ends_with("metadata"));
        all
    };
    server.stop();
    let before = snapshots();
    world.serve("new", &[]).stop();
    assert_eq!((before.len(), snapshots()), (2, before));
}

fn await_row(server: &Server, table: &str, expected: i64) {
    let (query, row) = (format!("SELECT n FROM {table} WHERE k = 'a';"), json!({ "n": expected }));
    wait_for(table, || command(&server.address, "--json shell", &query) == Ok(format!("{row}\n")));
}

/// A node whose topic `t` had one record, and is deleted.
fn with_deleted_source(world: &World, queries: &str, tables: &[&str]) -> Server {
    let server = world.serve("node", &[]);
    server.run(&format!("topic create t {TIERED} -c wellhead.tier.interval.ms=1"));
    server.feed("produce t", "{\"k\":\"a\",\"n\":100}\n");
    server.feed("shell", &format!("CREATE STREAM t (k text, n int); {queries}"));
    tables.iter().for_each(|table| await_row(&server, table, 100));
    server.await_upload("t", 1);
    server.run("topic delete t");
    server
}

const TOTALS: &str = "CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n FROM t GROUP BY k;";

#[test]
fn the_queries_of_a_restored_topic_count_its_records_once_wherever_the_command_ends() {
    let (world, tables) = (World::new(), ["totals", "chained", "paused"]);
    let queries = format!(
        "{TOTALS} CREATE STREAM big AS SELECT k, n FROM t WHERE n > 0; \
         CREATE MATERIALIZED VIEW chained AS SELECT k, sum(n) AS n FROM big GROUP BY k; \
         CREATE MATERIALIZED VIEW paused AS SELECT k, sum(n) AS n FROM t GROUP BY k;"
    );
    let server = with_deleted_source(&world, &queries, &tables);
    server.feed("shell", "PAUSE paused;");
    let plan = server.run("topic restore t");
    assert!(plan.contains("are rebuilt") && tables.iter().all(|t| plan.contains(t)), "{plan}");

    // The requests of a command that is killed after the copy, and after its next step.
    let admin = Admin::new([("bootstrap.servers", &*server.address)]).unwrap();
    let send = |request: Value| -> Value {
        let response = admin.restore_request(request.to_string().as_bytes(), WAIT).unwrap();
        serde_json::from_slice(&response).unwrap()
    };
    let job = send(json!({ "Start": { "topic": "t", "execute": true } }));
    let poll = json!({ "Poll": { "job": job, "needs_plan": false } });
    wait_for("the copy", || send(poll.clone())["is_copied"] == true);
    let queries = wellhead::pipelines::Client::from_admin(admin.clone());
    queries.prepare_restore("t", false, WAIT).unwrap();
    assert!(!server.run("topic list").lines().any(|topic| topic == "t"));
    admin.close();
    drop(server);

    let server = world.serve("node", &[]);
    server.run("topic restore t --execute");
    server.feed("produce t", "{\"k\":\"a\",\"n\":1}\n");
    server.feed("shell", "RESUME paused;");
    for table in tables {
        await_row(&server, table, 101);
        let versions = server.run(&format!("consume {table} -e"));
        assert!(!versions.contains("20"), "{table}: {versions}");
    }
}

#[test]
fn the_deleted_sources_of_one_query_are_restored_one_after_another() {
    let world = World::new();
    let server = world.serve("node", &["-c", "wellhead.tier.interval.ms=1"]);
    let topics = ["t", "u"];
    for topic in topics {
        server.run(&format!("topic create {topic} {TIERED}"));
        server.feed(&format!("produce {topic}"), "{\"k\":\"a\",\"n\":100}\n");
        server.feed("shell", &format!("CREATE STREAM {topic} (k text, n int);"));
        server.await_upload(topic, 1);
    }
    server.feed(
        "shell",
        "CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n \
         FROM (SELECT k, n FROM t UNION ALL SELECT k, n FROM u) AS two GROUP BY k;",
    );
    await_row(&server, "totals", 200);
    server.run("topic delete t u");
    for topic in topics {
        server.run(&format!("topic restore {topic} --execute"));
    }
    server.feed("produce t", "{\"k\":\"a\",\"n\":1}\n");
    await_row(&server, "totals", 201);
}

#[test]
fn a_topic_is_not_restored_while_a_query_would_count_it_twice() {
    let world = World::new();
    let query = TOTALS.replace("totals AS", "totals WITH (backfill = false) AS");
    let server = with_deleted_source(&world, &query, &["totals"]);
    server.fails("topic restore t --execute", "the table totals has backfill = false");
    server.run("topic restore t --as u --execute");
    server.feed("shell", "DROP MATERIALIZED VIEW totals;");
    server.run("topic restore t --execute");
}

#[test]
fn a_chain_with_an_untiered_stream_survives_one_restore_after_another() {
    let world = World::new();
    let mut server = world.serve("0", &[]);
    server.run(&format!("topic create t {TIERED}"));
    server.feed(
        "shell",
        "CREATE STREAM t (k text, n int); \
         CREATE STREAM big AS SELECT k, n FROM t WHERE n > 0; \
         CREATE MATERIALIZED VIEW direct AS SELECT k, sum(n) AS n FROM t GROUP BY k; \
         CREATE MATERIALIZED VIEW chained AS SELECT k, sum(n) AS n FROM big GROUP BY k;",
    );
    for round in 1..=3 {
        server.feed("produce t", "{\"k\":\"a\",\"n\":10}\n");
        await_row(&server, "direct", 10 * round);
        await_row(&server, "chained", 10 * round);
        server.stop();
        if round == 3 {
            break;
        }
        let source = fs::read_dir(world.path("bucket")).unwrap().next().unwrap().unwrap().path();
        server = world.serve(&round.to_string(), &[]);
        server.run("cluster restore --execute");
        fs::remove_dir_all(source).unwrap();
        server.feed("shell", "RESUME big; RESUME direct; RESUME chained;");
    }
}

#[test]
fn the_commands_work_on_local_records_while_the_bucket_is_away() {
    let world = World::new();
    let fast = ["-c", "log.retention.check.interval.ms=20", "-c", "wellhead.tier.interval.ms=1"];
    let server = world.serve("node", &fast);
    server.run(&format!("topic create t {TIERED} -c local.retention.ms=0"));
    server.feed("produce t", "old\n");
    let segment = world.path("node/t-0/00000000000000000000.log");
    wait_for("local deletion", || !segment.exists());
    assert!(server.run("topic describe t").contains("All records are in the bucket"));
    assert!(server.run("cluster status").contains("Tiered storage works"));
    server.stop();

    fs::rename(world.path("bucket"), world.path("away")).unwrap();
    let server = world.serve("node", &fast);
    server.feed("produce t", "new\n");
    assert_eq!(server.run("consume t -o 1 -e"), "new\n");
    assert!(server.run("topic describe t").contains("1 offset(s) are not in the bucket"));
    wait_for("the status", || server.run("cluster status").contains("cannot use its bucket"));
    server
        .fails(&format!("doctor --data {}", world.path("node").display()), "cannot use its bucket");
}

#[test]
fn a_bounded_read_does_not_wait_for_ever_for_a_missing_chunk() {
    let world = World::new();
    let fast = ["-c", "log.retention.check.interval.ms=20", "-c", "wellhead.tier.interval.ms=1"];
    let server = world.serve("node", &fast);
    server.run(&format!("topic create t {TIERED} -c local.retention.ms=0"));
    server.run("group config jobs -c share.auto.offset.reset=earliest");
    server.feed("produce t", "old\n");
    let segment = world.path("node/t-0/00000000000000000000.log");
    wait_for("local deletion", || !segment.exists());
    server.stop();
    let is_chunk = |file: &PathBuf| file.parent().unwrap().ends_with("data");
    files(&world.path("bucket"))
        .into_iter()
        .filter(is_chunk)
        .for_each(|f| fs::remove_file(f).unwrap());

    let server = world.serve("node", &fast);
    std::thread::scope(|scope| {
        for options in ["-e", "-c 1", "-e -G readers", "-e -G jobs --share"] {
            let (address, line) = (&server.address, format!("--timeout 2 consume t {options}"));
            // On a busy machine, an earlier step may time out.
            scope.spawn(move || {
                wait_for(options, || {
                    command(address, &line, "").unwrap_err().contains("unable to read the bucket")
                });
            });
        }
    });
    let status: Value = serde_json::from_str(&server.run("--json cluster status")).unwrap();
    assert_eq!(status["tiered_storage"]["failing_nodes"], json!([status["controller"]]));
}
