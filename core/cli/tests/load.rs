//! `wellhead load` and `wellhead produce` from outside: files as Windows, spreadsheets and other
//! systems save them, into a topic and back by SQL.

mod common;

use common::{BIN, Server, serving};
use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

struct Desk {
    server: Server,
    dir: tempfile::TempDir,
}
impl Desk {
    fn new() -> Desk {
        let dir = tempfile::tempdir().expect("a directory");
        let args = [
            "-c",
            "wellhead.durability=page-cache",
            "-c",
            "group.initial.rebalance.delay.ms=0",
            "-c",
            "num.partitions=2",
        ];
        let server = Server::start(&mut serving(&dir.path().join("data"), &args));
        assert!(server.ready_line.contains("durability page-cache"), "{}", server.ready_line);
        Desk { server, dir }
    }
    fn file(&self, name: &str, bytes: &[u8]) -> String {
        let path = self.dir.path().join(name);
        std::fs::write(&path, bytes).expect("a file");
        path.display().to_string()
    }
    fn command(&self, args: &[&str]) -> Command {
        let mut c = Command::new(BIN);
        c.args(args)
            .env("WELLHEAD_BOOTSTRAP", &self.server.address)
            .env("WELLHEAD_SQL_CACHE_DIR", self.dir.path().join("cache"))
            .current_dir(self.dir.path())
            .stdin(Stdio::null());
        c
    }
    fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("it ends")
    }
    /// Returns stdout and stderr.
    fn ok(&self, args: &[&str]) -> (String, String) {
        let o = self.run(args);
        let (out, output) = (
            String::from_utf8_lossy(&o.stdout).into_owned(),
            String::from_utf8_lossy(&o.stderr).into_owned(),
        );
        assert_eq!(o.status.code(), Some(0), "{args:?}\n{out}\n{output}");
        (out, output)
    }
    /// Returns stderr.
    fn refused(&self, args: &[&str]) -> String {
        let o = self.run(args);
        let output = String::from_utf8_lossy(&o.stderr).into_owned();
        assert_eq!(o.status.code(), Some(1), "{args:?}\n{output}");
        output
    }
    fn select(&self, query: &str) -> String {
        self.ok(&["shell", "-c", query]).0.replace('\n', "")
    }
    fn values(&self, topic: &str) -> Vec<String> {
        let mut all: Vec<String> =
            self.ok(&["consume", topic, "-e"]).0.lines().map(str::to_owned).collect();
        all.sort();
        all
    }
}

const CITIES: &str =
    "city;people;since\r\nTromsø;77.544;31.12.1794\r\nOslo;717.710,0;01.01.1048\r\n";

#[test]
fn a_file_becomes_a_topic_that_sql_reads() {
    let desk = Desk::new();
    let file = desk.file("cities.csv", CITIES.as_bytes());
    let (shown, output) = desk.ok(&["load", "--dry-run", &file]);
    assert!(
        shown.contains("city")
            && shown.contains("Oslo")
            && output.contains("separator: semicolon")
            && output.contains("--separator"),
        "{shown}{output}"
    );
    assert!(!desk.ok(&["topic", "list"]).0.contains("cities"), "a dry run makes nothing");

    let (statement, output) = desk.ok(&["load", &file, "--key", "city"]);
    assert!(output.contains("cities has 2 rows of"), "{output}");
    assert_eq!(
        desk.values("cities"),
        [
            r#"{"city":"Oslo","people":717710.0,"since":"1048-01-01"}"#,
            r#"{"city":"Tromsø","people":77544.0,"since":"1794-12-31"}"#
        ]
    );
    let asked = desk
        .ok(&[
            "shell",
            "-c",
            &format!("{statement} SELECT city, people FROM cities WHERE people > 100000"),
        ])
        .0;
    assert!(
        asked.contains("Oslo") && asked.contains("717710") && !asked.contains("Troms"),
        "{asked}"
    );
    // A second load adds no duplicates unless requested.
    assert!(desk.ok(&["load", &file, "--key", "city"]).1.contains("--again"));
    assert_eq!(desk.values("cities").len(), 2);
    desk.ok(&["load", &file, "--key", "city", "--again"]);
    assert_eq!(desk.values("cities").len(), 4);
}

#[test]
fn rows_that_cannot_be_read_are_named() {
    let desk = Desk::new();
    let mut text = String::from("id,amount\n");
    (0..3_000).for_each(|i| writeln!(text, "{i},{}", i % 7).expect("a text takes it"));
    let file = desk.file("sales.csv", text.replace("\n1999,4\n", "\n1999,about 4\n").as_bytes());
    let o = desk.run(&["load", &file]);
    let output = String::from_utf8_lossy(&o.stderr).into_owned();
    assert!(
        o.status.code() == Some(1) && output.contains("line 2001") && output.contains("about 4"),
        "{output}"
    );
    assert!(!desk.ok(&["topic", "list"]).0.contains("sales"), "a load that fails makes nothing");
    let output = desk.ok(&["load", &file, "--type", "amount=int", "--strict=false"]).1;
    assert!(output.contains("Line 2,001") && output.contains("2,999 rows"), "{output}");
    assert_eq!(desk.values("sales").len(), 2_999);
    let output = desk.ok(&["load", &file, "-t", "inferred", "--strict=false"]).1;
    assert!(output.contains("json, since line 2001") && output.contains("3,000 rows"), "{output}");
}

/// Records delivered by a killed load are not sent again.
#[test]
fn an_interrupted_load_resumes() {
    let desk = Desk::new();
    let rows = 250_000;
    let text: String = std::iter::once("id,name\n".to_owned())
        .chain((0..rows).map(|i| format!("{i},n{}\n", i % 10)))
        .collect();
    let file = desk.file("many.csv", text.as_bytes());
    let mut c = Command::new(BIN);
    c.args(["load", &file])
        .env("WELLHEAD_BOOTSTRAP", &desk.server.address)
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .stdout(Stdio::null());
    let mut child = c.spawn().expect("it starts");
    while !Path::new(&desk.dir.path().join("data").join("many-0")).exists() {
        assert!(child.try_wait().expect("a child").is_none(), "it ended before it made its topic");
        std::thread::yield_now();
    }
    while desk.run(&["consume", "many", "-c", "1", "-e"]).stdout.is_empty() {}
    child.kill().expect("it runs or has ended");
    child.wait().expect("a child");
    desk.ok(&["load", &file]);
    let mut ids: Vec<String> = desk.values("many");
    assert_eq!(ids.len(), rows);
    ids.dedup();
    assert_eq!(ids.len(), rows);
}

/// Lines of a file that Windows saved are the lines, whatever stands at their ends and before the
/// first.
#[test]
fn produce_takes_lines_of_other_systems() {
    let desk = Desk::new();
    let utf16: Vec<u8> =
        "\u{feff}Tromsø,1\r\nOslo,2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (topic, bytes) in [
        ("plain", "Tromsø,1\nOslo,2\n".as_bytes().to_vec()),
        ("windows", "\u{feff}Tromsø,1\r\nOslo,2\r\n".into()),
        ("wide", utf16),
    ] {
        let file = desk.file(topic, &bytes);
        desk.ok(&["topic", "create", topic, "-p", "1"]);
        desk.ok(&["produce", topic, &file]);
        assert_eq!(desk.values(topic), ["Oslo,2", "Tromsø,1"], "{topic}");
        let asked = format!(
            "CREATE STREAM {topic} (city text, n int) WITH (format = 'csv'); SELECT n FROM \
             {topic} WHERE city = 'Tromsø'"
        );
        assert_eq!(desk.ok(&["shell", "-c", &asked]).0, "{\"n\":1}\n", "{topic}");
    }
    // With another delimiter the bytes are taken as they are.
    let file = desk.file("raw", b"a\r\n;b\r\n;");
    desk.ok(&["topic", "create", "raw", "-p", "1"]);
    desk.ok(&["produce", "raw", &file, "-D", ";"]);
    assert_eq!(desk.ok(&["consume", "raw", "-e", "-D", ";"]).0, "a\r\n;b\r\n;");
}

#[test]
fn a_grown_file_adds_its_new_rows_and_a_changed_file_is_refused() {
    let desk = Desk::new();
    let mut original = String::from("id,amount,padding\n");
    (0..1_000).for_each(|i| writeln!(original, "{i},10,{}", "x".repeat(200)).expect("memory"));
    let grown = format!("{original}1000,10,x\n");
    let corrected = grown.replace("\n500,10,", "\n500,99,");
    for (name, text, option, message, records) in [
        ("a.csv", &original, "--strict", "1,000 rows", 1_000),
        ("a.csv", &grown, "--strict", "1,000 were there", 1_001),
        ("copy.csv", &grown, "--strict", "already", 1_001),
        ("a.csv", &corrected, "--strict", "has changed", 1_001),
        ("a.csv", &corrected, "--strict=false", "has changed", 1_001),
        ("a.csv", &corrected, "--again", "1,001 rows", 2_002),
        ("a.csv", &corrected, "--strict", "already", 2_002),
        ("a.csv", &grown, "--strict", "has changed", 2_002),
        ("a.csv", &grown, "--replace", "1,001 rows", 1_001),
        ("a.csv", &grown, "--strict", "already", 1_001),
    ] {
        desk.file(name, text.as_bytes());
        let args = ["load", name, "-t", "prices", "--key", "id", option];
        let output = if message == "has changed" { desk.refused(&args) } else { desk.ok(&args).1 };
        assert!(output.contains(message), "{message}: {output}");
        assert_eq!(desk.values("prices").len(), records, "{output}");
    }
}

/// The first load stores the checkpoint that release 0.5 stored for the same guess.
#[test]
fn a_file_is_recognized_with_other_options_and_partitions() {
    let desk = Desk::new();
    desk.file("t.csv", b"Sales\na,b\n1,2\n");
    desk.file("copy.csv", b"Sales\na,b\n1,2\n");
    desk.ok(&["load", "t.csv", "copy.csv", "--strict=false"]);
    desk.ok(&["topic", "alter", "t", "--partitions", "3"]);
    desk.file("t.csv", b"Sales\na,b\n1,2\n3,4\n");
    let confirmed = ["load", "t.csv", "--skip", "1", "--encoding", "latin1"];
    assert!(desk.ok(&confirmed).1.contains("1 were there"));
    let keyed = desk.refused(&["load", "t.csv", "--skip", "1", "--key", "a"]);
    assert!(keyed.contains("was loaded with other options"), "{keyed}");
    assert_eq!(desk.values("t"), [r#"{"a":1,"b":2}"#, r#"{"a":3,"b":4}"#]);
}

#[test]
fn a_lossy_guess_is_refused_by_every_command() {
    let desk = Desk::new();
    desk.file("t.csv", b"Sales\na,b\n1,2\n3,4\n");
    for args in [
        &["load", "t.csv"][..],
        &["load", "t.csv", "--dry-run"],
        &["shell", "-c", "SELECT * FROM 't.csv'"],
    ] {
        assert!(desk.refused(args).contains("with the option skip"), "{args:?}");
    }
    for args in [
        &["load", "t.csv", "--strict=false"][..],
        &["load", "t.csv", "--json", "--strict=false"],
        &["shell", "-c", "SELECT * FROM 't.csv' WITH (strict = false)"],
    ] {
        assert!(desk.ok(args).1.contains("above the table"), "{args:?}");
    }
    assert_eq!(desk.ok(&["shell", "-c", "SELECT * FROM 't.csv' WITH (skip = 1)"]).1, "");

    desk.file("gaps.csv", b"id,ts\n1,1700000000\n2,\n");
    let output = desk.ok(&["load", "gaps.csv", "--time", "ts", "--strict=false"]).1;
    assert!(output.contains("row 2; they get the time of loading"), "{output}");
}

#[test]
fn a_fault_in_the_last_file_keeps_the_first_from_loading() {
    let desk = Desk::new();
    desk.ok(&["topic", "create", "t", "-c", "max.message.bytes=5000"]);
    desk.file("good.csv", b"at,x,s\n2024-01-01,1.5,a\n");
    let long = |bytes: usize| format!("2024-01-01,1,{}", "x".repeat(bytes));
    for (row, message) in [
        ("2024-01-01,1,a,b", "line 4: 4 fields"),
        (",1,a", "empty or 0 in 1 of the rows"),
        ("2024-01-01,inf,a", "an infinite number"),
        ("2924-01-01,1,a", "message.timestamp.after.max.ms"),
        (&long(6_000), "max.message.bytes is 5000"),
        (&long(2_000_000), "row 3 needs"),
    ] {
        desk.file("bad.csv", format!("at,x,s\n{}{row}\n", "2024-01-01,2,b\n".repeat(2)).as_bytes());
        let output = desk.refused(&["load", "good.csv", "bad.csv", "-t", "t", "--time", "at"]);
        assert!(output.contains(message) && output.contains("Nothing was loaded"), "{output}");
        assert_eq!(desk.values("t"), [""; 0], "{message}");
    }
}

#[test]
fn parquet_with_int96_or_a_faulty_footer() {
    let desk = Desk::new();
    desk.file("spark.parquet", include_bytes!("../../files/vectors/int96.parquet"));
    for time in ["at", "s.t", "l[1]", "m['k']"] {
        let years =
            desk.select(&format!("SELECT extract(year FROM {time}) AS y FROM 'spark.parquet'"));
        assert_eq!(years, r#"{"y":2024}{"y":9999}{"y":1}"#, "{time}");
    }
    let texts = desk.select("SELECT at FROM 'spark.parquet' WITH (type = 'at=string')");
    assert!(texts.contains("9999-12-31"), "{texts}");
    desk.ok(&["load", "spark.parquet"]);
    let last = desk.values("spark").pop().expect("three rows");
    assert_eq!(last.replace("253402214400000", "9999-12-31").matches("9999-12-31").count(), 4);

    for bytes in [
        &include_bytes!("../../files/vectors/no-row-count.parquet")[..],
        include_bytes!("../../files/vectors/dictionary-offset-zero.parquet"),
    ] {
        desk.file("old.parquet", bytes);
        assert_eq!(desk.select("SELECT * FROM 'old.parquet'"), r#"{"id":1}{"id":2}{"id":3}"#);
        assert!(desk.ok(&["load", "--dry-run", "old.parquet"]).1.contains("3 rows"));
    }

    // Its writer used a field id that the format later assigned.
    desk.file("private.parquet", include_bytes!("../../files/vectors/private-field.parquet"));
    let error = desk.refused(&["load", "private.parquet"]);
    assert!(error.contains("damaged Parquet file"), "{error}");
}

#[test]
fn the_printed_statement_reads_each_inferred_type() {
    let desk = Desk::new();
    let csv = "id,ok,x,Big Name,select,day,at,price,none\n\
        9007199254740993,true,0.1,Tromsø,007,2024-03-31,2024-01-01 10:00:00.123,1.5,\n";
    let row = concat!(
        r#"{"id":9007199254740993,"ok":true,"x":0.1,"Big Name":"Tromsø","select":"007","#,
        r#""day":"2024-03-31","at":"2024-01-01T10:00:00.123000Z","price":1.50,"none":null}"#
    );
    desk.file("t.csv", csv.as_bytes());
    // These are printed as they are written.
    let json = concat!(
        r#"{"at":"2024-01-01T10:00:00.000123Z","ints":[9007199254740993],"floats":[0.5],"#,
        r#""texts":["a"],"times":["2024-01-01T10:00:00.123Z"],"lists":[[1],[2]],"#,
        r#""object":{"B c":9007199254740993},"objects":[{"a":1}],"mixed":[1,"a"],"empty":[]}"#
    );
    desk.file("t.json", json.as_bytes());
    let columns = r"SELECT '\x01ff'::bytea AS bytes, 1.50::numeric(6,2) AS price,
        ARRAY[1.50::numeric(6,2)] AS prices, ARRAY['\x01'::bytea] AS parts";
    desk.select(&format!("COPY ({columns}) TO 't.parquet'"));
    let parquet = r#"{"bytes":"Af8=","price":1.50,"prices":[1.50],"parts":["AQ=="]}"#;

    let cases = [
        ("t.csv --type price=decimal(6,2)", row),
        ("t.csv --type price=decimal(6,2) --format csv --key x", row),
        ("t.csv --type price=decimal(6,2) --key id --time at", row),
        ("t.csv --type price=decimal(6,2) --key day --time day", row),
        ("t.json", json),
        ("t.parquet", parquet),
    ];
    for (n, (options, expected)) in cases.into_iter().enumerate() {
        let load = format!("load -t t{n} {options}");
        let (create, _) = desk.ok(&load.split(' ').collect::<Vec<_>>());
        let (rows, warnings) = desk.ok(&["shell", "-c", &format!("{create} SELECT * FROM t{n}")]);
        assert_eq!((rows.trim(), &*warnings), (expected, ""), "{create}");
    }
}

#[test]
fn the_printed_statement_gives_rows_the_times_of_the_load() {
    let desk = Desk::new();
    for (topic, first, second, unit) in [
        ("s", "", "", "seconds"),
        ("ms", "000", "000", "milliseconds"),
        ("ns", "000000000", "000000000", "nanoseconds"),
        ("mixed", "", "000000", "read as seconds or microseconds"),
    ] {
        desk.file("t.csv", format!("ts\n1700000000{first}\n1700000001{second}\n").as_bytes());
        let strict = if topic == "mixed" { "--strict=false" } else { "--strict" };
        let load = ["load", "t.csv", "-t", topic, "--time", "ts", strict];
        let (create, output) = desk.ok(&load);
        assert!(output.contains(&format!("ts: {unit} since 1970")), "{output}");
        assert_eq!(desk.ok(&load).0, create, "also for a file that is loaded already");
        let sql = format!("{create} SELECT count(*) AS n FROM {topic} GROUP BY TUMBLE('10s')");
        let rows = desk.ok(&["shell", "-c", &sql]).0;
        assert!(
            rows.contains("2023-11-14T22:13:30") && rows.contains(r#""n":2"#),
            "{create}{rows}"
        );
    }
}

#[test]
fn a_loaded_topic_needs_no_declaration_and_its_deletion_purges_the_scan_cache() {
    let desk = Desk::new();
    desk.file("t.csv", format!("day\n{}", "2024-03-31\n".repeat(1100)).as_bytes());
    let cached_files = || std::fs::read_dir(desk.dir.path().join("cache")).unwrap().count();
    let query = "SELECT max(extract(month FROM day)) AS n FROM t";
    for deletion in [
        &["load", "t.csv", "--replace"][..],
        &["topic", "delete", "t"],
        &["shell", "-c", "CREATE STREAM t (day date); DROP STREAM t DELETE TOPIC"],
    ] {
        desk.ok(&["load", "t.csv", "-p", "1"]);
        let cached = desk.command(&["shell", "-c", query]).env("WELLHEAD_SQL_CACHE", "on").output();
        assert_eq!(cached.expect("it ends").stdout, b"{\"n\":3}\n");
        assert_eq!(cached_files(), 1);
        desk.ok(deletion);
        assert_eq!(cached_files(), 0, "{deletion:?}");
    }
}

#[test]
fn an_append_is_reported_and_a_failed_replacement_changes_nothing() {
    let desk = Desk::new();
    desk.file("t.csv", b"n\n1\n");
    desk.file("cut.parquet", b"PAR1");
    let count = || desk.ok(&["shell", "-c", "SELECT count(*) AS n FROM t"]).0;
    assert!(!desk.ok(&["load", "t.csv"]).1.contains("appended"));
    desk.file("more.csv", b"n\n2\n");
    assert!(desk.ok(&["load", "more.csv", "-t", "t"]).1.contains("appended"));
    let failed = desk.run(&["load", "t.csv", "cut.parquet", "--replace"]);
    assert!(String::from_utf8_lossy(&failed.stderr).contains("Nothing was loaded"));
    assert_eq!((failed.status.code(), count().trim()), (Some(1), r#"{"n":2}"#));
    desk.ok(&["load", "t.csv", "--replace"]);
    assert_eq!(count().trim(), r#"{"n":1}"#);
}

#[test]
fn a_missing_file_fails_the_load_before_it_writes() {
    let desk = Desk::new();
    desk.file("sales.csv", b"n\n1\n");
    for (name, reason) in [("foo", "no such file"), ("data", "it is a folder")] {
        let failed = desk.run(&["load", "sales.csv", name]);
        let output = String::from_utf8_lossy(&failed.stderr);
        assert!(failed.status.code() == Some(1) && output.contains(reason), "{output}");
        assert!(!desk.ok(&["topic", "list"]).0.contains("sales"), "{name}");
    }
}

#[test]
fn times_keep_their_digits_or_are_refused() {
    let desk = Desk::new();
    desk.file("t.csv", b"at,n\n2024-01-01 10:00:00.000123,1\n1969-12-31 23:59:59.999999999,2\n");
    desk.ok(&["load", "t.csv"]);
    assert_eq!(
        desk.values("t"),
        [
            r#"{"at":"1969-12-31T23:59:59.999999999Z","n":2}"#,
            r#"{"at":"2024-01-01T10:00:00.000123Z","n":1}"#
        ]
    );
    // These are the records and the checkpoint of release 0.5, which cut the digits.
    desk.file("log.csv", b"at,n\n2024-01-01 10:00:00.123,1\n");
    desk.ok(&["load", "log.csv"]);
    desk.file("log.csv", b"at,n\n2024-01-01 10:00:00.123456,1\n2024-01-01 10:00:01.000001,2\n");
    assert!(desk.ok(&["load", "log.csv"]).1.contains("1 were there"));
    let output = desk.refused(&["load", "t.csv", "-t", "c", "--format", "csv"]);
    assert!(output.contains("below a millisecond"), "{output}");

    desk.ok(&["shell", "-c", "COPY (SELECT * FROM 't.csv') TO 't.parquet'"]);
    desk.file("t.json", b"{\"at\":\"2024-01-01T10:00:00.000123Z\",\"n\":1}");
    let script =
        "CREATE TABLE kept (at timestamptz, n int); INSERT INTO kept SELECT * FROM 't.csv';
        SELECT at FROM kept WHERE n = 1; SELECT at FROM 't.json';
        SELECT count(*) AS n FROM TUMBLE('t.json', at, INTERVAL '1 hour') GROUP BY window_start";
    let at = r#"{"at":"2024-01-01T10:00:00.000123Z"}"#;
    assert_eq!(desk.ok(&["shell", "--json", "-c", script]).0, format!("{at}\n{at}\n{{\"n\":1}}\n"));
    for file in ["'t.csv'", "'t.json'", "'t.parquet'", "'t.parquet' WITH (type = 'n=int')"] {
        let query = format!("SELECT n FROM {file} WHERE at > '2024-01-01 10:00:00.000122'");
        assert_eq!(desk.select(&query), r#"{"n":1}"#, "{file}");
    }
}

#[test]
fn a_load_uses_the_types_of_its_topic() {
    let desk = Desk::new();
    desk.file("1.csv", b"sku,price\nA7,1.5\n100,2.5\n");
    desk.ok(&["load", "1.csv", "-t", "stock", "--type", "price=decimal(6,2)"]);
    desk.file("2.csv", b"sku,price\n100,0.1\n");
    desk.ok(&["load", "2.csv", "-t", "stock"]);
    for (name, text, message) in [
        ("3.json", r#"{"sku":100}"#, r#""sku" is int, but string"#),
        ("4.csv", "sku,price\n100,free\n", r#""price" is string, but decimal(6,2)"#),
        ("5.csv", "sku,price\n100,0.125\n", "more than 2 decimal places"),
    ] {
        desk.file(name, text.as_bytes());
        let output = desk.refused(&["load", name, "-t", "stock"]);
        assert!(output.contains(message), "{output}");
    }
    assert_eq!(
        desk.select("SELECT sku, sum(price) AS p FROM stock GROUP BY sku ORDER BY sku"),
        r#"{"sku":"100","p":2.60}{"sku":"A7","p":1.50}"#
    );
}

#[test]
fn a_script_with_carriage_returns_runs() {
    let desk = Desk::new();
    desk.file("mac.sql", b"-- first\rSELECT 1 AS n;\r-- second\rSELECT 2 AS n;\r");
    assert_eq!(desk.ok(&["shell", "-f", "mac.sql"]).0, "{\"n\":1}\n{\"n\":2}\n");
}

#[test]
fn the_files_of_a_load_share_their_types_and_keep_them() {
    let desk = Desk::new();
    desk.file("sales-1.csv", b"zip,amount\n01234,1\n12345,2\n");
    desk.file("sales-2.csv", b"zip,amount\n12345,4\n");
    desk.ok(&["load", "sales-*.csv", "-t", "sales"]);

    // Alone, this file's zip is an int.
    assert!(desk.ok(&["load", "sales-2.csv", "-t", "sales"]).1.contains("already"));
    desk.file("sales-2.csv", b"zip,amount\n12345,4\n12345,8\n");
    assert!(desk.ok(&["load", "sales-2.csv", "-t", "sales"]).1.contains("1 were there"));
    desk.file("sales-3.csv", b"zip,amount\n12345,16\n");
    let output = desk.ok(&["load", "sales-*.csv", "-t", "sales"]).1;
    assert!(!output.contains("widened") && !output.contains("mixed types"), "{output}");

    let query = "SELECT zip, sum(amount) AS total FROM sales GROUP BY zip ORDER BY total";
    let totals = desk.ok(&["shell", "-c", query]).0.replace('\n', "");
    assert_eq!(totals, r#"{"zip":"01234","total":1}{"zip":"12345","total":30}"#);
}

/// Its checkpoint is also the one that releases up to 0.4 store for a file of a set.
#[test]
fn a_file_that_was_loaded_alone_is_not_loaded_again_with_others() {
    let desk = Desk::new();
    desk.file("sales-2.csv", b"zip,amount\n12345,4\n");
    desk.ok(&["load", "sales-*.csv", "-t", "sales"]);
    desk.file("sales-1.csv", b"zip,amount\n01234,1\n");
    let output = desk.refused(&["load", "sales-*.csv", "-t", "sales"]);
    assert!(
        output.contains("\"zip\" is string, but int") && output.contains("replace"),
        "{output}"
    );
    for (rows, records) in [("12345,4\n", 2), ("12345,4\n12345,8\n", 3)] {
        desk.file("sales-2.csv", format!("zip,amount\n{rows}").as_bytes());
        let output = desk.ok(&["load", "sales-*.csv", "-t", "sales", "--strict=false"]).1;
        assert_eq!(desk.values("sales").len(), records, "{output}");
    }

    desk.ok(&["load", "sales-*.csv", "-t", "sales", "--replace"]);
    let query = "SELECT count(*) AS n FROM sales WHERE zip = '12345'";
    assert_eq!(desk.ok(&["shell", "-c", query]).0, "{\"n\":2}\n");
    assert!(!desk.ok(&["load", "sales-*.csv", "-t", "sales"]).1.contains("mixed types"));
}
