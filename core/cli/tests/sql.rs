//! End-to-end tests of `wellhead shell`, including shutdown by signal.

mod common;
mod sql_connection;

use common::{BIN, Server, serving};
use rustix::net;
use std::io::{BufRead, BufReader, Read};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

fn serve(data: &Path) -> Server {
    let s = Server::start(&mut serving(
        data,
        &["-c", "wellhead.durability=page-cache", "-c", "group.initial.rebalance.delay.ms=0"],
    ));
    assert!(s.ready_line.contains("durability page-cache"), "{}", s.ready_line);
    s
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
    fn sql(&self, text: &str) -> Output {
        self.command(&["shell", "-c", text]).output().expect("it ends")
    }
    /// Runs statements that must succeed, and returns their output.
    fn ok(&self, text: &str) -> String {
        let o = self.sql(text);
        assert_eq!(
            o.status.code(),
            Some(0),
            "{text}\n{}\n{}",
            String::from_utf8_lossy(&o.stdout),
            String::from_utf8_lossy(&o.stderr)
        );
        String::from_utf8(o.stdout).expect("text")
    }
    /// Runs statements of which one must fail, and returns the error output.
    fn fails(&self, text: &str) -> String {
        let o = self.sql(text);
        let output = String::from_utf8_lossy(&o.stderr).into_owned();
        assert!(o.status.code() == Some(1) && !output.contains("panicked"), "{text}: {output}");
        output
    }
}
fn signal(child: &Child, name: &str) {
    assert!(
        Command::new("kill")
            .args([name, &child.id().to_string()])
            .status()
            .expect("kill is there")
            .success()
    );
}

const ORDERS: &str = "CREATE STREAM orders (customer text KEY, amount int, at timestamptz) \
                      WITH (timestamp = 'at', partitions = 2);";

#[test]
fn a_script_prints_the_rows_of_its_queries_and_later_ones_find_its_views() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    let script = format!(
        "-- A comment comes first.\n{ORDERS}
         INSERT INTO orders VALUES ('ann', 10, '2024-01-01 00:00:01'), ('bob', 7, '2024-01-02');
         SELECT * FROM orders WHERE amount > 7;
         CREATE MATERIALIZED VIEW totals AS SELECT customer, sum(amount) AS total FROM orders
             GROUP BY customer;
         SELECT * FROM totals ORDER BY customer;
         CREATE TABLE people (id text PRIMARY KEY, born date);
         INSERT INTO people VALUES ('ann', '1990-03-31') RETURNING *;
         SELECT ARRAY[born] AS days, ARRAY[at] AS times FROM orders JOIN people ON customer = id"
    );
    assert_eq!(
        s.ok(&script).lines().collect::<Vec<_>>(),
        [
            r#"{"customer":"ann","amount":10,"at":"2024-01-01T00:00:01.000000Z"}"#,
            r#"{"customer":"ann","total":10}"#,
            r#"{"customer":"bob","total":7}"#,
            r#"{"id":"ann","born":"1990-03-31"}"#,
            r#"{"days":["1990-03-31"],"times":["2024-01-01T00:00:01.000Z"]}"#,
        ]
    );

    let later = "INSERT INTO orders VALUES ('bob', 2, '2024-01-03');
                 SELECT total FROM totals WHERE customer = 'bob'";
    assert_eq!(s.ok(later), "{\"total\":9}\n");
    let listings = s.ok("SHOW QUERIES; SHOW TABLES; SHOW TOPICS; DESCRIBE totals");
    for row in [
        r#"{"name":"totals","state":"running""#,
        r#"{"name":"totals","what":"materialized view"}"#,
        r#"{"topic":"orders","partitions":2}"#,
        r#"{"column":"total","type":"bigint"}"#,
    ] {
        assert!(listings.contains(row), "{row}: {listings}");
    }

    // Only the view has a group.
    let groups = s.command(&["group", "list", "--json"]).output().expect("it runs");
    assert_eq!(groups.stdout.lines().count(), 1, "{groups:?}");
}

#[test]
fn errors_have_positions_and_suggestions() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok(ORDERS);
    for (text, part, column) in [
        ("SELECT amount FROM ordes", "did you mean orders?", 20),
        ("SELECT amout FROM orders", "did you mean \"amount\"?", 8),
        ("SELEC amount FROM orders", "did you mean SELECT?", 1),
        ("SELECT 1 / 0", "division by zero", 1),
        ("DESCRIBE nothing", "there is no stream or table nothing", 1),
        ("TERMINATE nothing", "no stream, table, query or sink nothing", 1),
        ("INSERT INTO orders VALUES ('a', 'many')", "column amount: 'many' is not a valid", 1),
        ("CREATE MATERIALIZED VIEW v AS SELECT x FROM orders", "there is no column \"x\"", 38),
        ("CREATE STREAM t AS SELECT amount FROM orders; DROP STREAM orders", "DROP STREAM t", 47),
        ("SELECT at AT TIME ZONE 'Europe/Bern' FROM orders EMIT CHANGES", "time zone", 8),
        ("SELECT (SELECT 1, 2) AS x FROM orders EMIT CHANGES", "expected 1 column", 8),
        ("SELECT customer FROM orders WHERE random() > 0.5 EMIT CHANGES", "use hash()", 35),
    ] {
        let (output, position) =
            (s.fails(&format!("\n{text}")), format!("line 2, column {column}"));
        assert!(output.contains(part) && output.contains(&position), "{text}: {output}");
    }
    // A syntax error keeps the earlier statements from running.
    let output = s.fails("CREATE STREAM later (n int) WITH (partitions = 1); SELECT n FORM later");
    assert!(output.contains("line 1, column 66"), "{output}");
    assert!(!s.ok("SHOW TOPICS").contains("later"));
}

#[test]
fn rows_stream_until_stopped() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok(&format!("{ORDERS} INSERT INTO orders VALUES ('ann', 1, '2024-01-01')"));
    assert_eq!(s.ok("SELECT amount FROM orders EMIT CHANGES LIMIT 1"), "{\"amount\":1}\n");

    // A closed terminal sends SIGHUP twice, and systemd sends it after SIGTERM.
    let query = "SELECT customer, sum(amount) AS total FROM orders GROUP BY customer EMIT CHANGES";
    let all = [&["-INT"][..], &["-HUP", "-HUP"], &["-TERM", "-HUP"]];
    for (signals, total) in all.into_iter().zip(2..) {
        let mut reader = s.command(&["shell", "-c", query]).spawn().expect("it runs");
        let mut lines = BufReader::new(reader.stdout.take().expect("piped")).lines();
        assert!(lines.next().is_some());
        s.ok("INSERT INTO orders VALUES ('ann', 1, '2024-01-01')");
        let row = format!(r#"{{"customer":"ann","total":{total}}}"#);
        assert!(lines.any(|line| line.expect("text") == row));
        signals.iter().for_each(|name| signal(&reader, name));
        assert_eq!(reader.wait().expect("it ends").code(), Some(0), "{signals:?}");
    }
}

#[test]
fn a_signal_that_cuts_a_result_or_a_script_short_is_a_failure() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok(&format!("{ORDERS} INSERT INTO orders VALUES ('ann', 1, '2024-01-01')"));
    let rest = "before this statement (line 2, column 1)";
    for (script, name, code, message) in [
        ("SELECT * FROM range(1000000000000)", "-INT", 130, "its result is incomplete"),
        ("SELECT * FROM orders EMIT CHANGES;\nCREATE TABLE later (n int)", "-TERM", 143, rest),
    ] {
        let mut shell = s.command(&["shell", "-c", script]).spawn().expect("it runs");
        shell.stdout.as_mut().expect("piped").read_exact(&mut [0]).expect("a row");
        signal(&shell, name);
        let output = shell.wait_with_output().expect("it ends");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(code) && errors.contains(message), "{errors}");
    }
    assert!(!s.ok("SHOW TOPICS").contains("later"));
}

#[test]
fn a_dry_run_changes_nothing_and_a_view_follows_the_edit_of_its_stream() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok(&format!(
        "{ORDERS} INSERT INTO orders VALUES ('ann', 10, '2024-01-01'), ('bob', 2, '2024-01-01')"
    ));
    let script = |least: i32| {
        format!(
            "CREATE OR REPLACE STREAM big AS SELECT * FROM orders WHERE amount > {least};
             CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT sum(amount) AS n FROM big;
             SELECT n FROM total"
        )
    };
    let dry_run = |least| {
        let output = s.command(&["shell", "--dry-run", "-c", &script(least)]).output();
        String::from_utf8(output.expect("it ends").stdout).expect("text")
    };

    let topics = s.ok("SHOW TOPICS");
    assert!(dry_run(0).contains("Created materialized view total"));
    assert_eq!(s.ok("SHOW TOPICS"), topics);
    assert_eq!(s.ok(&script(0)), "{\"n\":12}\n");
    let report = dry_run(5);
    assert!(report.contains("rebuilt"), "{report}");
    assert_eq!(s.ok("SELECT n FROM total"), "{\"n\":12}\n");
    assert_eq!(s.ok(&script(5)), "{\"n\":10}\n");
}

#[test]
fn a_script_on_a_directory_ends_when_its_queries_have_caught_up() {
    let dir = tempfile::tempdir().expect("a directory");
    let run = |args: &[&str]| {
        let mut command = Command::new(BIN);
        let o = command.args(args).current_dir(dir.path()).output().expect("it ends");
        assert!(o.status.success(), "{o:?}");
        [o.stdout, o.stderr].map(|bytes| String::from_utf8(bytes).expect("text"))
    };
    let script = "CREATE STREAM texts (n text) WITH (format = 'text', topic = 'mixed');
        CREATE STREAM mixed (n int); CREATE STREAM good AS SELECT n FROM mixed;
        -- A comment; with a semicolon.
        INSERT INTO texts VALUES ('{\"n\":1}'), ('no');";
    std::fs::write(dir.path().join("q.sql"), script).expect("a file");
    run(&["shell", "./data", "-f", "q.sql"]);
    assert_eq!(run(&["consume", "good", "-e", "-b", "embedded://data"])[0], "{\"n\":1}\n");

    let [rows, warnings] =
        run(&["shell", "./data", "-c", "SELECT n FROM good -- all", "-e", "EXPLAIN SELECT 1"]);
    assert!(warnings.contains("good") && warnings.contains("dropped"), "{warnings}");
    assert!(rows.starts_with("{\"n\":1}\n{\"plan\":\""), "{rows}");
}

/// A file query needs no broker; a statement that needs one fails immediately.
#[test]
fn files_without_a_broker() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("a.csv"), "id,name\n1,ann\n").expect("a file");
    // Reserve a port on which nothing listens.
    let held =
        net::socket(net::AddressFamily::INET, net::SocketType::STREAM, None).expect("a socket");
    net::bind(&held, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let closed = SocketAddrV4::try_from(net::getsockname(&held).expect("an address"))
        .expect("of IPv4")
        .to_string();
    let sql = |text: &str| {
        let mut c = Command::new(BIN);
        c.args(["shell", "-c", text])
            .env("WELLHEAD_BOOTSTRAP", &closed)
            .current_dir(dir.path())
            .stdin(Stdio::null());
        let o = c.output().expect("it ends");
        (
            o.status.code(),
            String::from_utf8_lossy(&o.stdout).into_owned(),
            String::from_utf8_lossy(&o.stderr).into_owned(),
        )
    };
    assert_eq!(sql("SELECT name FROM a.csv").1, "{\"name\":\"ann\"}\n");
    assert_eq!(
        sql("DESCRIBE 'a.csv'").1,
        "{\"column\":\"id\",\"type\":\"bigint\"}\n{\"column\":\"name\",\"type\":\"text\"}\n"
    );
    let (code, _, output) = sql("SHOW TOPICS");
    assert!(code == Some(1) && output.contains("Cannot reach a broker"), "{output}");
    let (code, _, output) = sql("SELECT * FROM 'b.csv'");
    assert!(code == Some(1) && output.contains("There is no file b.csv"), "{output}");
}

#[test]
fn registry_credentials_without_a_url_get_a_warning() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(BIN);
    command.args(["shell", "-c", "SELECT 1", "-X", "basic.auth.user.info=ann:secret"]);
    let output = command.arg(dir.path()).env_remove("WELLHEAD_REGISTRY").output().expect("it ends");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !stderr.contains("secret"), "{stderr}");
    assert!(stderr.contains("basic.auth.user.info has no effect"), "{stderr}");
}

#[test]
fn a_grace_period_admits_future_rows_into_any_view() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    assert!(s.command(&["topic", "create", "limited"]).status().expect("it ends").success());
    s.ok("CREATE STREAM written (k text KEY, at bigint) WITH (topic = 'due');
          INSERT INTO written VALUES ('a', 1000), ('a', 4000000000000);
          CREATE STREAM due (k text KEY, at timestamptz)
              WITH (timestamp = 'at', grace = '36000 days')");
    for view in ["limited", "created"] {
        let select = "SELECT count(*) AS n FROM due GROUP BY k, TUMBLE('1 day')";
        let script = format!("CREATE MATERIALIZED VIEW {view} AS {select}; SELECT n FROM {view}");
        assert_eq!(s.ok(&script).lines().count(), 2, "{view}");
    }
}

#[test]
fn the_bound_on_future_timestamps_can_be_raised() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    let windows = "SELECT count(*) AS n FROM orders GROUP BY customer, TUMBLE('1 day')";
    let script = format!(
        "CREATE STREAM written (customer text KEY, at bigint) WITH (topic = 'orders', partitions = 2);
         INSERT INTO written VALUES ('ann', 1000), ('ann', 9000000000000); {ORDERS}
         CREATE MATERIALIZED VIEW days WITH (max_ahead = '100000 days') AS {windows};
         SELECT n FROM days; {windows} EMIT CHANGES LIMIT 2"
    );
    let args = ["shell", "-X", "max.timestamp.ahead.ms=9000000000000", "-c", &script];
    let o = s.command(&args).output().expect("it ends");
    assert_eq!(o.stdout.lines().count(), 4, "{}", String::from_utf8_lossy(&o.stderr));
}

#[test]
fn a_query_takes_parameters() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok("CREATE TABLE visits (zip text, day date);
          INSERT INTO visits VALUES ('10115', '2024-03-31')");
    let query = "SELECT day - $since AS days FROM visits WHERE zip = $zip LIMIT $1";
    let parameters = ["--param=zip:string=10115", "--param=since:date=2024-03-01", "--param=1=5"];
    let out = s.command(&["shell", "-c", query]).args(parameters).output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&out.stdout), "{\"days\":30}\n", "{out:?}");
}
