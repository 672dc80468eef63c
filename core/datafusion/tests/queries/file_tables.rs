//! Files as tables, and exported results.

use crate::common::Session;
use std::fs;

#[test]
fn files_are_read_by_their_names() {
    let mut s = Session::open();
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    fs::write(
        at("orders.csv"),
        "customer;amount;at\r\nann;1,50;2024-01-31\r\nbob;7;2024-02-01\r\n",
    )
    .unwrap();
    fs::write(
        at("people.json"),
        "{\"id\":\"ann\",\"name\":\"Ann\"}\n{\"id\":\"bob\",\"name\":\"Bob\"}\n",
    )
    .unwrap();
    s.is(
        &format!("SELECT customer, amount FROM '{}' ORDER BY amount", at("orders.csv")),
        &[r#"{"customer":"ann","amount":1.5}"#, r#"{"customer":"bob","amount":7.0}"#],
    );
    s.is(
        &format!(
            "SELECT name, sum(amount) AS total FROM '{}' o JOIN '{}' p ON o.customer = p.id GROUP \
             BY name",
            at("orders.csv"),
            at("people.json")
        ),
        &[r#"{"name":"Ann","total":1.5}"#, r#"{"name":"Bob","total":7.0}"#],
    );
    // Beside a topic, and a file that is not there.
    s.is("CREATE STREAM t (id string) WITH (partitions = 1)", &[]);
    s.insert("t", &["bob"]);
    s.is(
        &format!("SELECT name FROM t JOIN '{}' p ON t.id = p.id", at("people.json")),
        &[r#"{"name":"Bob"}"#],
    );
    let e = s.run(&format!("SELECT * FROM '{}'", at("ordrs.csv"))).unwrap_err();
    assert!(e.contains("ordrs.csv"), "{e}");
}

#[test]
fn results_are_written_to_files() {
    let mut s = Session::open();
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    s.is("CREATE STREAM t (name string, n int, price decimal(10,2)) WITH (partitions = 1)", &[]);
    s.insert("t", &["ann,1,1.50", r#""b,ob",2,20.25"#, "cyd,,"]);
    let rows = [
        r#"{"name":"ann","n":1,"price":1.50}"#,
        r#"{"name":"b,ob","n":2,"price":20.25}"#,
        r#"{"name":"cyd","n":null,"price":null}"#,
    ];
    s.is("SELECT * FROM t", &rows);
    for name in ["out.parquet", "out.csv", "out.tsv", "out.json"] {
        s.is(
            &format!("COPY (SELECT * FROM t ORDER BY name) TO '{}'", at(name)),
            &[r#"{"count":3}"#],
        );
        assert!(fs::metadata(at(name)).unwrap().is_file(), "{name}");
        s.is(
            &format!("SELECT name, n FROM '{}' ORDER BY name", at(name)),
            &[r#"{"name":"ann","n":1}"#, r#"{"name":"b,ob","n":2}"#, r#"{"name":"cyd","n":null}"#],
        );
    }
    s.is(&format!("SELECT * FROM '{}' ORDER BY name", at("out.parquet")), &rows);
    assert!(
        fs::read_to_string(at("out.csv"))
            .unwrap()
            .starts_with("name,n,price\nann,1,1.50\n\"b,ob\"")
    );
    let e = s.run(&format!("COPY (SELECT 1) TO '{}'", at("out.xls"))).unwrap_err();
    assert!(e.contains("csv, tsv, json or parquet"), "{e}");
}
