//! The command at its limits: memory, long queries, HTTP connections, and users' text.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use wellhead::Broker;
use wellhead::streams::sql::memory::MemoryLimit;

struct Fixture {
    broker: Broker,
    dir: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        let properties = [
            ("listeners", "127.0.0.1:0"),
            ("registry.listeners", "127.0.0.1:0"),
            ("wellhead.durability", "page-cache"),
        ];
        let broker = Broker::open(
            &dir.path().join("data"),
            &properties.map(|(k, v)| (k.to_owned(), v.to_owned())),
        );
        let fixture = Fixture { broker: broker.expect("a broker"), dir };
        fixture.write("t.csv", "n,x\n1,0.5\n2,\n");
        fixture
    }
    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.dir.path().join(name), text).expect("a file");
    }
    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.path().join(name)).expect("a file")
    }
    /// Standard output, or standard error after a failure. Neither may contain an escape code.
    fn run(&self, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_wellhead"));
        command.args(args).args(["-b", &self.broker.bootstrap_servers()]);
        let done =
            command.current_dir(self.dir.path()).stdin(Stdio::null()).output().expect("it ends");
        let [out, err] =
            [&done.stdout, &done.stderr].map(|b| String::from_utf8_lossy(b).trim().to_owned());
        assert!(!format!("{out}{err}").contains(['\x1b', '\x07', '\u{9b}']), "{out:?} {err:?}");
        if done.status.success() { Ok(out) } else { Err(err) }
    }
    fn sql(&self, text: &str) -> Result<String, String> {
        self.write("script.sql", text);
        self.run(&["shell", "--memory-limit", "16MB", "-f", "script.sql"])
    }
}

fn list(n: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..n).map(item).collect::<Vec<_>>().join(separator)
}

#[test]
fn the_default_memory_limit_follows_cgroups_and_rlimits() {
    let root = tempfile::tempdir().unwrap();
    for (file, text, megabytes) in [
        ("proc/meminfo", "MemTotal:   8000000 kB", 4096),
        ("proc/self/cgroup", "5:cpu:/\n4:memory:/docker/x\n0::/a/b", 4096),
        ("sys/fs/cgroup/a/b/memory.max", "max", 4096),
        ("sys/fs/cgroup/a/memory.max", "3000000000", 1000),
        ("sys/fs/cgroup/a/b/memory.high", "1500000000", 500),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712", 500),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1200000000", 400),
        ("proc/self/limits", "Max data size   unlimited\nMax address space   800000000", 200),
        ("proc/self/limits", "Max data size   400000000   unlimited   bytes", 100),
        ("proc/self/status", "VmData:   125000 kB", 68),
    ] {
        let path = root.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
        assert_eq!(MemoryLimit::of_system(root.path()).bytes(), megabytes * 1_000_000, "{file}");
    }
    for (text, bytes) in [("1.5 GiB", 3 << 29), ("512m", 1 << 29), ("20MB", 20_000_000)] {
        assert_eq!(MemoryLimit::parse(text).unwrap().bytes(), bytes);
    }
    for text in ["", "500", "-1GB", "80%", "1 parsec"] {
        assert!(MemoryLimit::parse(text).is_err(), "{text}");
    }
}

#[test]
fn wide_rows_are_sorted_within_the_memory_limit() {
    let f = Fixture::new();
    let rows = "SELECT value AS id, repeat(md5(CAST(value AS text)), 2000) AS page FROM range(400)";
    f.run(&["shell", "-c", &format!("COPY ({rows}) TO 'pages.parquet'")]).unwrap();
    f.run(&["load", "pages.parquet"]).unwrap();
    // The option `type` selects our own reader of files.
    for source in ["pages", "'pages.parquet'", "'pages.parquet' WITH (type = 'id=int')"] {
        let sort = format!("COPY (SELECT * FROM {source} ORDER BY id DESC) TO 'out.parquet'");
        assert_eq!(f.sql(&sort), Ok(r#"{"count":400}"#.to_owned()), "{source}");
    }
    let join = "SELECT a.page < b.page FROM 'pages.parquet' a JOIN 'pages.parquet' b USING (id)";
    let refusal = f.sql(join).unwrap_err();
    assert!(refusal.contains("a join needs more than the memory limit of 16 MB"), "{refusal}");
}

#[test]
fn long_queries_have_flat_plans() {
    let f = Fixture::new();
    let sum = |terms| list(terms, " + ", |_| "n".to_owned());
    let plan = f.sql(&format!("EXPLAIN SELECT {} FROM 't.csv'", sum(200))).unwrap();
    assert!(plan.matches('(').count() < 5, "{plan}");
    let ids = format!(
        "SELECT n AS v FROM 't.csv' WHERE n IN ({})",
        list(300, ",", |i| (i + 2).to_string())
    );
    let plan = f.sql(&format!("EXPLAIN {ids}")).unwrap();
    assert!(plan.contains("FilterExec: wellhead_0(n@0)"), "{plan}");
    let between = " BETWEEN false AND true";
    let (short, unions) = (sum(20), list(100, " UNION ALL ", |i| format!("SELECT {i} AS c{i}")));
    for (query, want) in [
        (ids, "2"),
        (format!("SELECT max({}) AS v FROM 't.csv'", sum(1000)), "2000"),
        (format!("SELECT ({short} - x * 3) / 2 || 'a' AS v FROM 't.csv' LIMIT 1"), "\"9.25a\""),
        (format!("SELECT count({short} + x) AS v FROM 't.csv'"), "1"),
        (format!("SELECT {short} + 1 AS v FROM 't.csv' GROUP BY {short} LIMIT 1"), "21"),
        (format!("SELECT ARRAY[1]{} AS v", " || ARRAY[]::bigint[]".repeat(16)), "[1]"),
        (format!("SELECT sum(c0) AS v FROM ({unions})"), "4950"),
        (format!("SELECT {}1{} AS v", "abs(".repeat(100), ")".repeat(100)), "1"),
        (format!("SELECT (n = 1){} AS v FROM 't.csv' LIMIT 1", between.repeat(40)), "true"),
        (format!("SELECT true{} AS v", " IS TRUE".repeat(300)), "true"),
        ("SELECT range(6, 0, -2) AS v".to_owned(), "[6,4,2]"),
    ] {
        assert_eq!(f.sql(&query), Ok(format!("{{\"v\":{want}}}")), "{query}");
    }
    // Regrouped terms would not overflow.
    let overflow = f.sql(&format!("SELECT {} + {short} - 40 FROM 't.csv'", i64::MAX - 30));
    assert!(overflow.unwrap_err().contains("overflow"));
}

#[test]
fn refusals_name_their_limit() {
    let f = Fixture::new();
    for (select, want) in [
        ("cardinality(range(0, 20000000))".to_owned(), "memory limit of 16 MB"),
        ("range(0, n * 10000000) FROM 't.csv'".to_owned(), "memory limit of 16 MB"),
        (
            format!("1 FROM 't.csv' GROUP BY CUBE({})", list(13, ",", |i| format!("n + {i}"))),
            "4096 grouping sets",
        ),
        (format!("1{}", " + 1".repeat(2000)), "4000 tokens: compute parts of it"),
        (format!("1{}", " UNION ALL SELECT 1".repeat(1100)), "4000 tokens: list rows with VALUES"),
        (format!("1, 2{}", " UNION ALL SELECT 1, 2".repeat(2001)), "at most 2000 UNION"),
    ] {
        let refusal = f.sql(&format!("SELECT {select}")).unwrap_err();
        assert!(refusal.contains(want), "{refusal}");
    }
}

#[test]
fn copy_escapes_formulas_on_request() {
    let f = Fixture::new();
    let rows = "VALUES (-1, '=1+1'), (-2, ' @x,=y'), (-3, '-1.5'), (-4, '-1+1'), (-5, 'a=b')";
    let copy = format!(r#"COPY (SELECT * FROM ({rows}) t(n, "+a")) TO 'out.csv'"#);
    let escaped = "n,'+a\n-1,'=1+1\n-2,\"' @x,=y\"\n-3,-1.5\n-4,'-1+1\n-5,a=b\n";
    let plain = escaped.replace('\'', "");
    for (options, want) in [
        ("", &*plain),
        ("(ESCAPE_FORMULAS)", escaped),
        ("(ESCAPE_FORMULAS false, HEADER)", &plain),
        ("WITH (FORMAT csv, escape_formulas true)", escaped),
    ] {
        f.sql(&format!("{copy} {options}")).unwrap();
        assert_eq!(f.read("out.csv"), want, "{options}");
    }
    assert!(
        f.sql(&format!("{copy} (FORMAT json, ESCAPE_FORMULAS)"))
            .unwrap_err()
            .contains("csv and tsv")
    );
}

#[test]
fn escape_codes_are_shown_as_text() {
    let f = Fixture::new();
    f.write("codes.json", r#"{"a\u001b\\\"":"\u001b[2J\u0007"}"#);
    let table = f.run(&["load", "codes.json", "--dry-run"]).unwrap();
    assert_eq!(table, "a\\u{1b}\\\"\n\\u{1b}[2J\\u{7}");
    let create = f.run(&["load", "codes.json"]).unwrap();
    assert_eq!(f.sql(&format!("{create} SELECT * FROM codes")), Ok(f.read("codes.json")));
    assert!(f.sql("SELECT missing FROM 'codes.json'").unwrap_err().contains(r"a\u{1b}"));
}

#[test]
fn deleting_the_registry_needs_force() {
    let f = Fixture::new();
    f.run(&["topic", "create", "other"]).unwrap();
    f.run(&["topic", "create", "_schemas", "-p", "1", "-c", "cleanup.policy=compact"]).unwrap();
    assert!(f.run(&["topic", "delete", "other", "_schemas"]).unwrap_err().contains("--force"));
    let drop = "CREATE STREAM s (a int) WITH (topic = '_schemas'); DROP STREAM s DELETE TOPIC";
    assert!(f.sql(drop).unwrap_err().contains("_schemas is internal"));
    f.run(&["topic", "delete", "other", "_schemas", "--force"]).unwrap();
}

#[test]
fn idle_http_connections_are_evicted_and_busy_ones_are_not() {
    wellhead_sys::raise_open_files_limit();
    let f = Fixture::new();
    let url = f.broker.registry_url().unwrap();
    let request = |head: &str, status: &str| {
        let mut socket = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        socket.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
        socket.write_all(format!("{head}\r\nhost: localhost\r\n\r\n").as_bytes()).unwrap();
        let line = BufReader::new(&socket).lines().next().unwrap().unwrap();
        assert!(line.contains(status), "{line}");
        socket
    };
    let get = "GET /config HTTP/1.1";
    let _idle: Vec<_> = (0..520).map(|_| request(get, "200")).collect();
    // "100 Continue" shows that the handler is waiting for the body.
    let put = "PUT /config HTTP/1.1\r\ncontent-length: 2\r\nexpect: 100-continue";
    let _busy: Vec<_> = (0..512).map(|_| request(put, "100")).collect();
    request(get, "503");
}
