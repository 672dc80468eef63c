//! End-to-end tests of `wellhead sql`, including shutdown by signal.

mod common;
mod sql_connection;
mod sql_identity;

use common::{BIN, Server, serving};
use rustix::net;
use std::io::{BufRead, BufReader, Write};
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
        self.command(&["sql", "-e", text]).output().expect("it ends")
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

const ORDERS: &str = "CREATE STREAM orders (customer string KEY, amount int, at timestamp) WITH \
                      (timestamp = 'at', partitions = 2);";

#[test]
fn a_session_from_the_command_line() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    run_one_off_queries(&s);
    run_continuous_queries(&s);

    // Queries by hand leave no group and no topic behind.
    let o = s.command(&["group", "list"]).output().expect("it runs");
    let groups = String::from_utf8_lossy(&o.stdout).into_owned();
    assert!(
        groups.lines().filter(|l| l.contains("wellhead-sql-")).count() <= 3
            && !groups.contains("query"),
        "{groups}"
    );
}

fn run_one_off_queries(s: &Server) {
    // Rows by hand, and the answers that are there: of a stream, a group, windows, a join.
    let script = format!(
        "{ORDERS}
         INSERT INTO orders VALUES ('ann', 10, 1000), ('bob', 7, 2000), ('ann', 5, 12000), \
             ('cyd', 1, 13000);
         SELECT * FROM orders WHERE amount > 5;
         SELECT customer, sum(amount) AS total FROM orders GROUP BY customer;
         SELECT customer, count(*) AS n FROM orders \
             GROUP BY customer, TUMBLE(at, '10s') HAVING count(*) > 0;
         CREATE TABLE people (id string KEY, name string, since timestamp) \
             WITH (timestamp = 'since', partitions = 2);
         INSERT INTO people VALUES ('ann', 'Ann', 1), ('bob', 'Bob', 2);
         SELECT o.customer, amount, name FROM orders o JOIN people p ON o.customer = p.id \
             WHERE amount < 10;
         SELECT * FROM people WHERE id = 'bob'"
    );

    let out = s.ok(&script);
    let mut lines: Vec<&str> = out.lines().collect();
    // A stream's rows come in the order of their partitions.
    lines[..2].sort_unstable();
    let joined = lines
        .iter()
        .position(|l| l.contains("\"name\"") && l.contains("\"amount\""))
        .expect("the join");
    lines[joined..joined + 2].sort_unstable();

    assert_eq!(
        lines,
        [
            r#"{"customer":"ann","amount":10,"at":1000}"#,
            r#"{"customer":"bob","amount":7,"at":2000}"#,
            r#"{"customer":"ann","total":15}"#,
            r#"{"customer":"bob","total":7}"#,
            r#"{"customer":"cyd","total":1}"#,
            r#"{"customer":"ann","window_start":0,"window_end":10000,"n":1}"#,
            r#"{"customer":"ann","window_start":10000,"window_end":20000,"n":1}"#,
            r#"{"customer":"bob","window_start":0,"window_end":10000,"n":1}"#,
            r#"{"customer":"cyd","window_start":10000,"window_end":20000,"n":1}"#,
            r#"{"customer":"ann","amount":5,"name":"Ann"}"#,
            r#"{"customer":"bob","amount":7,"name":"Bob"}"#,
            r#"{"id":"bob","name":"Bob","since":2}"#,
        ]
    );
}

fn run_continuous_queries(s: &Server) {
    let declared = "CREATE STREAM orders (customer string KEY, amount int, at timestamp) WITH \
                    (timestamp = 'at');";

    // Continuous queries: one fills a table and another reads it. Pull queries see all earlier
    // input.
    let queries = format!(
        "{declared} CREATE TABLE totals AS SELECT customer, sum(amount) AS total \
            FROM orders GROUP BY customer;
         CREATE STREAM large AS SELECT customer, total FROM totals WHERE total > 5;"
    );
    let out = s.ok(&format!(
        "{queries} SELECT * FROM totals; INSERT INTO orders VALUES ('cyd', 9, 14000); SELECT * \
         FROM totals WHERE customer = 'cyd'; SHOW QUERIES"
    ));

    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(
        lines[..4],
        [
            r#"{"customer":"ann","total":15}"#,
            r#"{"customer":"bob","total":7}"#,
            r#"{"customer":"cyd","total":1}"#,
            r#"{"customer":"cyd","total":10}"#
        ]
    );
    assert!(
        lines[4].contains(r#""query":"create_totals_1","state":"running""#)
            && lines[5].contains("create_large_1"),
        "{out}"
    );

    // A table without a key is one row, and its changes stay in order in a topic of several
    // partitions.
    let all = format!(
        "{declared} CREATE TABLE whole WITH (partitions = 3) AS SELECT count(*) AS n FROM orders; \
         SELECT * FROM whole;"
    );
    assert_eq!(
        s.ok(&format!("{all} INSERT INTO orders VALUES ('dan', 1, 15000); SELECT n FROM whole")),
        "{\"n\":5}\n{\"n\":6}\n"
    );

    // The same statements in another session go on: nothing is counted twice.
    assert_eq!(
        s.ok(&format!("{queries} SELECT total FROM totals WHERE customer = 'cyd'")).trim(),
        r#"{"total":10}"#
    );

    let out = s.ok(&format!(
        "{queries} TERMINATE create_large_1; DROP STREAM large DELETE TOPIC; SHOW TABLES; SHOW \
         STREAMS; SHOW TOPICS; DESCRIBE totals"
    ));
    assert!(
        out.contains(r#"{"name":"totals","what":"TABLE on topic totals"}"#)
            && !out.contains("large"),
        "{out}"
    );
    assert!(
        out.contains(r#"{"topic":"orders","partitions":2}"#)
            && out.contains(r#"{"column":"total","type":"int"}"#),
        "{out}"
    );
}

#[test]
fn errors_have_positions_and_suggestions() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok(ORDERS);
    let declared = "CREATE STREAM orders (customer string KEY, amount int);\n";
    for (text, part) in [
        ("SELECT amount FROM ordes", "did you mean orders? (line 2, column 20)"),
        ("SELECT amout FROM orders", "did you mean \"amount\"? (line 2, column 8)"),
        ("SELEC amount FROM orders", "did you mean SELECT?"),
        ("CREATE STREAM clicks (n int)", "WITH (partitions = 1) creates it"),
        ("CREATE STREAM o2 (n int) WITH (topic = 'ordrs')", "did you mean 'orders'?"),
        ("TERMINATE made_x_1", "there is no query made_x_1"),
        ("INSERT INTO orders VALUES ('a', 'many')", "not a valid value for the column amount"),
        ("CREATE TABLE t AS SELECT customer, amount FROM orders", "t would be a stream"),
        (
            "CREATE STREAM t AS SELECT amount FROM orders; DROP STREAM orders",
            "TERMINATE create_t_1 first",
        ),
        // Unsupported in a continuous query, in any position.
        (
            "SELECT _timestamp AT TIME ZONE 'Europe/Bern' AS x FROM orders EMIT CHANGES",
            "line 2, column 8",
        ),
        ("SELECT customer SIMILAR TO 'a%' AS x FROM orders EMIT CHANGES", "line 2, column 8"),
        ("SELECT (SELECT 1, 2) AS x FROM orders EMIT CHANGES", "line 2, column 8"),
        (
            "SELECT customer FROM orders WHERE random() > 0.5 EMIT CHANGES",
            "use hash() of the columns",
        ),
    ] {
        let output = s.fails(&format!("{declared}{text}"));
        assert!(output.contains(part), "{text}: \"{output}\" does not say \"{part}\"");
    }
    // A statement that cannot be read keeps those before it from being run.
    assert!(
        s.fails("CREATE STREAM later (n int) WITH (partitions = 1); SELECT n FORM later")
            .contains("line 1, column 66")
    );
    assert!(!s.ok("SHOW TOPICS").contains("later"));
}

#[test]
fn rows_stream_until_stopped() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok(&format!("{ORDERS} INSERT INTO orders VALUES ('ann', 1, 1000)"));
    let declared = "CREATE STREAM orders (customer string KEY, amount int, at timestamp) WITH \
                    (timestamp = 'at');";

    // LIMIT ends it.
    assert_eq!(
        s.ok(&format!("{declared} SELECT amount FROM orders EMIT CHANGES LIMIT 1")),
        "{\"customer\":\"ann\",\"amount\":1}\n"
    );

    // Rows that are written while it reads, and Ctrl-C, after which the script goes no further and
    // ends well.
    let query = format!(
        "{declared} SELECT customer, sum(amount) AS total FROM orders GROUP BY customer EMIT \
         CHANGES; SHOW TOPICS"
    );
    let mut reader = s.command(&["sql", "-e", &query]).spawn().expect("it runs");
    let mut lines = BufReader::new(reader.stdout.take().expect("piped")).lines();
    let mut next = || lines.next().map(|l| l.expect("text"));
    assert_eq!(next().as_deref(), Some(r#"{"customer":"ann","total":1}"#));
    s.ok(&format!("{declared} INSERT INTO orders VALUES ('ann', 2, 2000)"));
    assert_eq!(next().as_deref(), Some(r#"{"customer":"ann","total":3}"#));
    signal(&reader, "-INT");
    assert_eq!(next(), None);
    assert_eq!(reader.wait().expect("it ends").code(), Some(0));

    // A script from standard input whose query is to run on: its rows come, and SIGTERM ends it in
    // order.
    let mut running =
        s.command(&["sql", "--keep-running"]).stdin(Stdio::piped()).spawn().expect("it runs");
    let text =
        format!("{declared} CREATE STREAM doubled AS SELECT amount * 2 AS twice FROM orders;");
    running.stdin.take().expect("piped").write_all(text.as_bytes()).expect("it reads");

    let doubled = "CREATE STREAM doubled (customer string KEY, twice int)";
    loop {
        // The topic is there once the query has begun.
        let o = s.sql(&format!("{doubled}; SELECT twice FROM doubled EMIT CHANGES LIMIT 2"));
        if o.status.success() {
            assert_eq!(
                String::from_utf8_lossy(&o.stdout),
                "{\"customer\":\"ann\",\"twice\":2}\n{\"customer\":\"ann\",\"twice\":4}\n"
            );
            break;
        }
        assert!(
            String::from_utf8_lossy(&o.stderr).contains("does not exist"),
            "{}",
            String::from_utf8_lossy(&o.stderr)
        );
        assert_eq!(running.try_wait().expect("it is ours"), None, "it ended by itself");
    }

    signal(&running, "-TERM");
    assert_eq!(running.wait().expect("it ends").code(), Some(0));
}

/// A closed terminal sends SIGHUP from the shell and from the kernel at once, systemd one behind
/// each SIGTERM. The queries leave their groups nevertheless, so that the same statement goes on at
/// once elsewhere.
#[test]
fn a_closed_terminal_stops_queries_gracefully() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok(ORDERS);
    let query = "CREATE STREAM orders (customer string KEY, amount int); CREATE STREAM large AS \
                 SELECT amount FROM orders WHERE amount > 5";
    let groups = || {
        let o = s.command(&["group", "list", "--json"]).output().expect("it runs");
        String::from_utf8_lossy(&o.stdout).into_owned()
    };
    for signals in [&["-HUP", "-HUP"][..], &["-TERM", "-HUP"]] {
        let mut session = s.command(&["sql", "-k", "-e", query]).spawn().expect("it runs");
        while !groups().contains("Stable") {
            assert_eq!(session.try_wait().expect("it is ours"), None, "it ended by itself");
        }
        signals.iter().for_each(|name| signal(&session, name));
        assert_eq!(session.wait().expect("it ends").code(), Some(0), "{signals:?}");
        assert!(groups().contains("Empty"), "{signals:?}: {}", groups());
    }
}

#[test]
fn a_table_follows_the_edit_of_its_stream() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok(&format!("{ORDERS} INSERT INTO orders VALUES ('ann', 10, 1000), ('bob', 2, 2000)"));
    let script = |least: i32, create: &str| {
        format!(
            "{ORDERS} CREATE OR REPLACE STREAM big AS SELECT * FROM orders WHERE amount > {least};
             {create} TABLE total AS SELECT sum(amount) AS n FROM big; SELECT n FROM total"
        )
    };
    let run = |args: &[&str]| {
        let output = s.command(args).output().expect("it ends");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    let dry_run = |least| run(&["sql", "--dry-run", "-e", &script(least, "CREATE OR REPLACE")]);
    let topics = s.ok("SHOW TOPICS");
    assert!(dry_run(0).contains("total: reads its sources"));
    let stored = run(&["sql", "--server", "--dry-run", "-e", &script(0, "CREATE")]);
    assert!(stored.contains("Created table total"), "{stored}");
    assert_eq!(s.ok("SHOW TOPICS"), topics);
    assert_eq!(s.ok(&script(0, "CREATE")), "{\"n\":12}\n");
    assert!(dry_run(5).contains("total: rebuilt") && dry_run(0).contains("total: kept"));
    assert!(s.fails(&script(5, "CREATE")).contains("rows of the earlier big"));
    assert_eq!(s.ok(&script(5, "CREATE OR REPLACE")), "{\"n\":10}\n");
    let listed = run(&["streams", "list"]);
    let table = listed.split_whitespace().filter(|word| word.starts_with("wellhead-sql-"));
    let said: String = table.map(|name| run(&["streams", "reset", name])).collect();
    assert!(said.contains("total keeps the rows"), "{said}");
}

/// A statement is corrected and typed again, as everybody does: what the former one wrote is in no
/// answer of the new one.
#[test]
fn an_edited_statement_has_its_own_results() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok(&format!("{ORDERS} INSERT INTO orders VALUES ('ann', 10, 1000), ('bob', 2, 2000)"));
    let declared = "CREATE STREAM orders (customer string KEY, amount int, at timestamp) WITH \
                    (timestamp = 'at');";
    let best = "TABLE best AS SELECT customer, sum(amount) AS total FROM orders GROUP BY customer";
    s.ok(&format!("{declared} CREATE {best}"));
    let output = s.fails(&format!("{declared} CREATE {best} HAVING sum(amount) > 5"));
    assert!(output.contains("best") && output.contains("CREATE OR REPLACE"), "{output}");
    let out = s.ok(&format!(
        "{declared} CREATE OR REPLACE {best} HAVING sum(amount) > 5; SELECT * FROM best"
    ));
    assert_eq!(out, "{\"customer\":\"ann\",\"total\":10}\n");
    // Unreadable rows are reported by default.
    let o = s.sql(
        "CREATE STREAM texts (n string) \
            WITH (format = 'text', topic = 'mixed', partitions = 1); \
            INSERT INTO texts VALUES ('{\"n\":1}'), ('no');
         CREATE STREAM mixed (n int); CREATE STREAM good AS SELECT n FROM mixed",
    );
    let output = String::from_utf8_lossy(&o.stderr);
    assert!(
        o.status.success()
            && output.contains("create_good_1: 1 row of mixed was dropped as invalid"),
        "{output}"
    );
}

#[test]
fn a_thousand_rows_and_a_script_that_begins_with_a_remark() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    let rows: Vec<String> = (0..1000).map(|i| format!("({i}, 'x')")).collect();
    let script = format!(
        "-- what there is\nCREATE STREAM t (a int, b string) WITH (partitions = 1); INSERT INTO t \
         VALUES {};",
        rows.join(", ")
    );
    assert_eq!(s.ok(&format!("{script} SELECT a FROM t WHERE a = 999")), "{\"a\":999}\n");
    // Users of psql and duckdb expect -c.
    let o = s.command(&["sql", "-c", "SELECT 1 AS a"]).output().expect("it ends");
    assert_eq!(
        String::from_utf8_lossy(&o.stdout),
        "{\"a\":1}\n",
        "{}",
        String::from_utf8_lossy(&o.stderr)
    );
}

#[test]
fn without_a_server_and_as_tables() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let run = |text: &str| {
        let o = Command::new(BIN)
            .args(["sql", "--data"])
            .arg(&data)
            .args(["-e", text])
            .stdin(Stdio::null())
            .output()
            .expect("it ends");
        assert_eq!(o.status.code(), Some(0), "{}", String::from_utf8_lossy(&o.stderr));
        String::from_utf8(o.stdout).expect("text")
    };

    let out = run("CREATE STREAM s (n int) WITH (partitions = 1); INSERT INTO s VALUES (1), (2); \
                   SELECT sum(n) AS n FROM s GROUP BY n % 1; EXPLAIN SELECT n FROM s");
    assert!(out.starts_with("{\"n\":3}\n{\"plan\":\""), "{out}");
    assert_eq!(
        run("CREATE STREAM s (n int); SELECT n FROM s LIMIT 1"),
        "{\"n\":1}\n",
        "the directory keeps it"
    );

    // A file is a script too.
    let file = dir.path().join("q.sql");
    std::fs::write(
        &file,
        "CREATE STREAM s (n int);\n-- a remark; with a semicolon\nSELECT n FROM s WHERE n > 1;\n",
    )
    .expect("a file");
    let o = Command::new(BIN)
        .args(["sql", "--data"])
        .arg(&data)
        .arg("-f")
        .arg(&file)
        .stdin(Stdio::null())
        .output()
        .expect("it ends");
    assert_eq!(
        String::from_utf8_lossy(&o.stdout),
        "{\"n\":2}\n",
        "{}",
        String::from_utf8_lossy(&o.stderr)
    );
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
        c.args(["sql", "-e", text])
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
        "{\"column\":\"id\",\"type\":\"int\"}\n{\"column\":\"name\",\"type\":\"string\"}\n"
    );
    let (code, _, output) = sql("SHOW TOPICS");
    assert!(code == Some(1) && output.contains("Cannot reach a broker"), "{output}");
}

#[test]
fn log_without_a_base_gets_a_warning() {
    let dir = tempfile::tempdir().expect("a directory");
    let script = "CREATE STREAM s (n int) WITH (partitions = 1); INSERT INTO s VALUES (100); \
                  CREATE STREAM scaled AS SELECT log(n) AS l FROM s; \
                  SELECT l FROM scaled EMIT CHANGES LIMIT 1";
    let mut command = Command::new(BIN);
    command.args(["sql", "--json", "-e", script, "--data"]).arg(dir.path());
    let output = command.output().expect("it ends");
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "{\"l\":2.0}\n", "{warnings}");
    assert!(warnings.contains("log10(x) or ln(x)"), "{warnings}");
}

#[test]
fn registry_credentials_without_a_url_get_a_warning() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(BIN);
    command.args(["sql", "-e", "SELECT 1", "-X", "basic.auth.user.info=ann:secret", "--data"]);
    let output = command.arg(dir.path()).env_remove("WELLHEAD_REGISTRY").output().expect("it ends");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !stderr.contains("secret"), "{stderr}");
    assert!(stderr.contains("basic.auth.user.info has no effect"), "{stderr}");
}

#[test]
fn a_grace_period_admits_future_rows_into_any_table() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    assert!(s.command(&["topic", "create", "limited"]).status().expect("it ends").success());
    s.ok("CREATE STREAM due (k string KEY, at int) WITH (partitions = 1);
          INSERT INTO due VALUES ('a', 1000), ('a', 4000000000000)");
    for sink in ["limited", "created"] {
        let script = format!(
            "CREATE STREAM due (k string KEY, at timestamp)
                 WITH (timestamp = 'at', grace = '36000 days');
             CREATE TABLE {sink} AS SELECT count(*) AS n FROM due GROUP BY k, TUMBLE('1 day');
             SELECT n FROM {sink}"
        );
        let o = s.command(&["sql", "-e", &script]).output().expect("it ends");
        let warnings = String::from_utf8_lossy(&o.stderr);
        assert_eq!(o.stdout.lines().count(), 2, "{warnings}");
    }
}

#[test]
fn the_bound_on_future_timestamps_can_be_raised() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(dir.path());
    s.ok("CREATE STREAM orders (customer string KEY, amount int, at int) WITH (partitions = 1);
          INSERT INTO orders VALUES ('ann', 1, 1000), ('ann', 1, 9000000000000)");
    let windows = "SELECT count(*) AS n FROM orders GROUP BY customer, TUMBLE('1 day')";
    let script = format!(
        "{ORDERS} CREATE TABLE days AS {windows}; SELECT n FROM days;
         {windows} EMIT CHANGES LIMIT 2"
    );
    let args = ["sql", "-X", "max.timestamp.ahead.ms=9000000000000", "-e", &script];
    let o = s.command(&args).output().expect("it ends");
    assert_eq!(o.stdout.lines().count(), 4, "{}", String::from_utf8_lossy(&o.stderr));
}

#[test]
fn a_later_session_reads_topics_without_declarations_and_takes_parameters() {
    let dir = tempfile::tempdir().expect("a directory");
    let s = serve(&dir.path().join("data"));
    s.ok("CREATE STREAM visits (zip string, day date) WITH (partitions = 1);
          INSERT INTO visits VALUES ('10115', '2024-03-01'), ('10115', '2024-03-31');
          CREATE TABLE latest AS SELECT zip, max(day) AS day FROM visits GROUP BY zip");
    let query = "SELECT day - $since AS days FROM latest WHERE zip = $zip LIMIT $1";
    let parameters = ["--param=zip:string=10115", "--param=since:date=2024-03-01", "--param=1=5"];
    let out = s.command(&["sql", "-e", query]).args(parameters).output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&out.stdout), "{\"days\":30}\n", "{out:?}");
}
