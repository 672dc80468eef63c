//! Querying files, and exporting results.

use crate::common::one_off;
use datafusion::arrow::array::{
    ArrayRef, Date32Array, RecordBatch, Time64MicrosecondArray, UInt64Array,
};
use datafusion::parquet::arrow::ArrowWriter;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wellhead_broker::Broker;
use wellhead_datafusion::Engine;
use wellhead_streams::sql::Catalog;
use wellhead_streams::{Chunk, Format};

struct Desk {
    engine: Engine,
    _broker: Broker,
    dir: tempfile::TempDir,
}

impl Desk {
    fn new(files: &[(&str, &str)]) -> Desk {
        let dir = tempfile::tempdir().expect("a directory");
        let broker = Broker::open(
            &dir.path().join("data"),
            &[("listeners".to_owned(), "127.0.0.1:0".to_owned())],
        )
        .expect("a broker");
        for (name, text) in files {
            std::fs::write(dir.path().join(name), text).expect("a file");
        }
        let client = [("bootstrap.servers".to_owned(), broker.bootstrap_servers())];
        Desk {
            engine: Engine::new(&client, Duration::from_secs(30)).expect("an engine"),
            _broker: broker,
            dir,
        }
    }
    /// The rows as JSON lines, and the warnings. `@` stands for the directory.
    fn ask(&self, text: &str) -> Result<(Vec<String>, Vec<String>), String> {
        let text = text.replace('@', &self.dir.path().display().to_string());
        let catalog = Catalog::new();
        let q = one_off(&text).map_err(|e| e.message().to_owned())?;
        let mut answer = self.engine.execute(&q, &catalog).map_err(|e| e.message().to_owned())?;
        let schema = answer.schema().clone();
        let mut lines = Vec::new();
        while let Some(columns) = answer.next(&q, || true).map_err(|e| e.message().to_owned())? {
            let rows = columns.first().map_or(0, |c| c.len());
            let chunk = Chunk::new(schema.clone(), columns, vec![0; rows]);
            let (mut out, mut ends) = (Vec::new(), Vec::new());
            Format::Json
                .encoder(schema.fields())
                .expect("JSON")
                .encode(&chunk.columns, &mut out, &mut ends)
                .expect("encoded");
            let mut from = 0;
            lines.extend(ends.iter().map(|e| {
                String::from_utf8_lossy(&out[std::mem::replace(&mut from, *e)..*e]).into_owned()
            }));
        }
        Ok((lines, answer.warnings().lines()))
    }
    fn rows(&self, text: &str) -> Vec<String> {
        self.ask(text).unwrap_or_else(|e| panic!("{text}: {e}")).0
    }
}

#[test]
fn files_are_tables() {
    let desk = Desk::new(&[
        ("orders.csv", "id;shop;amount\n1;Troms\u{f8};12,50\n2;Oslo;3,25\n3;Oslo;n/a\n"),
        ("a1.csv", "id,x,zip\n1,1,0047\n"),
        ("a2.csv", "zip,id,x,more\n12,2,2.5,y\n"),
        ("days.csv", "id,day\n1,01/02/2024\n"),
        ("broken.csv", "a,b\n1,2\n3\n5,6\n"),
        ("events.jsonl", "{\"a\":{\"b\":1}}\n"),
        ("really_csv.parquet", "a,b\n1,2\n"),
    ]);

    assert_eq!(
        desk.rows("SELECT shop, sum(amount) AS s FROM '@/orders.csv' GROUP BY shop ORDER BY s"),
        ["{\"shop\":\"Oslo\",\"s\":3.25}", "{\"shop\":\"Troms\u{f8}\",\"s\":12.5}"]
    );
    assert_eq!(desk.rows("SELECT count(*) AS n FROM '@/orders.csv'"), [r#"{"n":3}"#]);

    // Several files are one table by the names of their columns, and no value changes for it.
    assert_eq!(
        desk.rows("SELECT id, x, zip, more FROM '@/a*.csv' ORDER BY id"),
        [
            r#"{"id":1,"x":1.0,"zip":"0047","more":null}"#,
            r#"{"id":2,"x":2.5,"zip":"12","more":"y"}"#
        ]
    );

    // An ambiguity is reported, and an option resolves it.
    let (rows, warnings) = desk.ask("SELECT day FROM '@/days.csv'").expect("rows");
    assert!(
        rows == [r#"{"day":"01/02/2024"}"#]
            && warnings[0].contains("the day or with the month")
            && warnings[0].contains("WITH (dates = "),
        "{warnings:?}"
    );
    let (rows, warnings) = desk
        .ask("SELECT extract(month FROM day) AS m FROM '@/days.csv' WITH (dates = 'dmy')")
        .expect("rows");
    assert!(rows == [r#"{"m":2}"#] && warnings.is_empty(), "{rows:?} {warnings:?}");
    assert!(
        desk.ask("SELECT 1 FROM '@/days.csv' WITH (date = 'dmy')")
            .expect_err("no option")
            .contains("did you mean \"dates\"?")
    );

    let refusal = desk.ask("SELECT count(*) FROM '@/broken.csv'").expect_err("an invalid row");
    assert!(refusal.contains("line 3: 1 field where there are 2 columns"), "{refusal}");
    let (rows, warnings) =
        desk.ask("SELECT a FROM '@/broken.csv' WITH (strict = false)").expect("rows");
    assert!(rows.len() == 2 && warnings[0].contains("line 3"), "{rows:?} {warnings:?}");
    assert_eq!(desk.rows("SELECT a FROM '@/really_csv.parquet'"), [r#"{"a":1}"#]);
    assert!(
        desk.ask("SELECT * FROM '@/none.csv'")
            .expect_err("no file")
            .contains("there is no such file")
    );
}

/// Nested values are JSON and UUIDs are text, even if the engine reads the file directly.
#[test]
fn columns_that_streams_have_no_type_for() {
    let desk = Desk::new(&[("mixed.jsonl", "{\"a\":1}\n{\"a\":{\"b\":2}}\n")]);
    assert_eq!(desk.rows("SELECT a FROM '@/mixed.jsonl'"), [r#"{"a":1}"#, r#"{"a":{"b":2}}"#]);
    std::fs::write(
        desk.dir.path().join("ids.parquet"),
        include_bytes!("../../../files/vectors/duckdb.parquet"),
    )
    .expect("a file");
    let id = "12345678-9abc-def0-1234-56789abcdef0";
    assert_eq!(
        desk.rows(&format!("SELECT id, of.n AS n FROM '@/ids.parquet' WHERE id = '{id}'")),
        [format!(r#"{{"id":"{id}","n":1}}"#)]
    );
    assert_eq!(
        desk.rows("SELECT {'x': 1, 'y': NULL} AS s, NULL AS none"),
        [r#"{"s":{"x":1,"y":null},"none":null}"#]
    );
}

#[test]
fn results_are_written_to_files() {
    let desk = Desk::new(&[("in.csv", "id,name,at\n1,\"a;b\",2024-01-02\n2,,2024-01-03\n")]);
    let all = desk.rows("SELECT * FROM '@/in.csv'");
    for name in ["out.parquet", "out.csv", "out.tsv", "out.jsonl", "again.parquet"] {
        desk.rows(&format!("COPY (SELECT * FROM '@/in.csv') TO '@/{name}'"));
        assert_eq!(desk.rows(&format!("SELECT * FROM '@/{name}'")), all, "{name}");
    }
    desk.rows(
        "COPY (SELECT id, name FROM '@/in.csv') TO '@/semicolons.csv' (DELIMITER ';', HEADER \
         false)",
    );
    let text =
        std::fs::read_to_string(Path::new(desk.dir.path()).join("semicolons.csv")).expect("a file");
    assert_eq!(text, "1;\"a;b\"\n2;\n");
    assert!(
        desk.ask("COPY (SELECT 1) TO '@/out.xlsx'")
            .expect_err("no format")
            .contains("csv, tsv, json or parquet")
    );
}

/// Values round-trip, even if the format lacks their type.
#[test]
fn nested_columns_in_files_that_are_written() {
    let desk =
        Desk::new(&[("in.json", "[\n {\"id\": 1,\n  \"u\": {\n   \"a\": \"x\\ny\"\n  }}\n]")]);
    let all = [r#"{"id":1,"u":{"a":"x\ny"}}"#];
    assert_eq!(desk.rows("SELECT * FROM '@/in.json'"), all, "a row is one line");
    for name in ["out.json", "out.jsonl.gz", "out.ndjson.zst"] {
        desk.rows(&format!("COPY '@/in.json' TO '@/{name}'"));
        assert_eq!(desk.rows(&format!("SELECT * FROM '@/{name}'")), all, "{name}");
    }
    desk.rows(
        "COPY (SELECT [1, 2] AS l, TIMESTAMP '2024-01-02 03:04:05' AS at, NULL AS n) TO '@/l.csv' \
         (NULL '-')",
    );
    assert_eq!(
        std::fs::read_to_string(desk.dir.path().join("l.csv")).expect("a file"),
        "l,at,n\n\"[1,2]\",2024-01-02T03:04:05.000000,-\n"
    );
    // A failed write keeps the old file.
    assert!(
        desk.ask(
            "COPY (SELECT CAST(name AS int) FROM (VALUES ('x')) t(name)) TO '@/l.csv' (FORMAT xls)"
        )
        .is_err()
    );
    assert!(
        std::fs::read_to_string(desk.dir.path().join("l.csv"))
            .expect("a file")
            .starts_with("l,at,n")
    );
}

/// Files of one table need not agree on the types of their columns, nor on which there are.
#[test]
fn parquet_files_with_other_columns_are_one_table() {
    let desk = Desk::new(&[]);
    std::fs::create_dir_all(desk.dir.path().join("sales/year=2024/land=at")).expect("a folder");
    std::fs::create_dir_all(
        desk.dir.path().join("sales/year=2023/land=__HIVE_DEFAULT_PARTITION__"),
    )
    .expect("a folder");
    desk.rows("COPY (SELECT 1 AS a, 'x' AS b) TO '@/part-1.parquet'");
    desk.rows("COPY (SELECT 2.5 AS a, true AS c) TO '@/part-2.parquet'");
    assert_eq!(
        desk.rows("SELECT a, b, c FROM '@/part-*.parquet' ORDER BY a"),
        [r#"{"a":1.0,"b":"x","c":null}"#, r#"{"a":2.5,"b":null,"c":true}"#]
    );
    // Names of folders are columns, whatever the files are.
    for ending in ["parquet", "csv"] {
        desk.rows(&format!("COPY (SELECT 1 AS n) TO '@/sales/year=2024/land=at/p.{ending}'"));
        desk.rows(&format!(
            "COPY (SELECT 2 AS n) TO '@/sales/year=2023/land=__HIVE_DEFAULT_PARTITION__/p.{ending}'"
        ));
        let all = format!("SELECT n, year, land FROM '@/sales/**/*.{ending}'");
        let rows = [r#"{"n":1,"year":2024,"land":"at"}"#, r#"{"n":2,"year":2023,"land":null}"#];
        assert_eq!(desk.rows(&format!("{all} ORDER BY n")), rows, "{ending}");
        assert_eq!(desk.rows(&format!("{all} WHERE year = 2023")), rows[1..], "{ending}");
        assert_eq!(
            desk.rows(&format!("SELECT n, year FROM '@/sales/year=2024/*/*.{ending}'")),
            [r#"{"n":1,"year":2024}"#],
            "{ending}"
        );
        // A file that is named is read alone, whatever lies beside it.
        desk.rows(&format!("COPY (SELECT 3 AS n) TO '@/sales/year=2024/land=at/q.{ending}'"));
        assert_eq!(
            desk.rows(&format!("SELECT n, year FROM '@/sales/year=2024/land=at/q.{ending}'")),
            [r#"{"n":3,"year":2024}"#],
            "{ending}"
        );
    }
}

/// Whole numbers beyond 64 bits with a sign, days, and times of day, as other programs write them.
#[test]
fn parquet_types_that_streams_lack() {
    let desk = Desk::new(&[]);
    let write = |name: &str, columns: &[(&str, ArrayRef)]| {
        let batch = RecordBatch::try_from_iter(columns.iter().cloned()).expect("a batch");
        let file = std::fs::File::create(desk.dir.path().join(name)).expect("a file");
        let mut writer = ArrowWriter::try_new(file, batch.schema(), None).expect("a writer");
        writer.write(&batch).and_then(|()| writer.close()).expect("it is written");
    };
    write("beyond.parquet", &[("u", Arc::new(UInt64Array::from(vec![(1 << 63) + 5])))]);
    assert_eq!(
        desk.rows("SELECT u, u + 1 AS v FROM '@/beyond.parquet'"),
        [r#"{"u":9223372036854775813,"v":9223372036854775814}"#]
    );
    write("small.parquet", &[("u", Arc::new(UInt64Array::from(vec![5])))]);
    assert_eq!(desk.rows("SELECT u FROM '@/small.parquet'"), [r#"{"u":5}"#]);
    // 2024-01-02 and 10:30.
    let (day, time) =
        (Date32Array::from(vec![19_724]), Time64MicrosecondArray::from(vec![37_800_000_000]));
    write("days.parquet", &[("d", Arc::new(day)), ("t", Arc::new(time))]);
    assert_eq!(
        desk.rows(
            "SELECT d, CAST(d AS string) AS s, d + 1 AS next, d - 1 AS last, d - d AS n FROM \
             '@/days.parquet'"
        ),
        [r#"{"d":1704153600000,"s":"2024-01-02","next":1704240000000,"last":1704067200000,"n":0}"#]
    );
    assert_eq!(
        desk.rows("SELECT 1 AS n FROM '@/days.parquet' WHERE t > time '10:00'"),
        [r#"{"n":1}"#]
    );
}

/// Where the engine's own plan would change the answer, or fail.
#[test]
fn plans_that_would_be_wrong() {
    let desk = Desk::new(&[
        ("a.csv", "k,w\n1,\n2,3\n"),
        ("b.csv", "k,v\n1,\n2,3\n"),
        ("o.csv", "id,who,price\n0,a,2\n1,a,3\n"),
    ]);
    // Two keys that are both null are equal by this join; what WHERE compares is not.
    let join = "SELECT a.k FROM '@/a.csv' a JOIN '@/b.csv' b ON a.k IS NOT DISTINCT FROM b.k";
    assert_eq!(desk.rows(&format!("{join} WHERE b.v = a.w")), [r#"{"k":2}"#]);
    assert_eq!(desk.rows(&format!("{join} ORDER BY a.k")).len(), 2);
    // The column of USING has a value where either side has one; each side's own is null where it
    // has no row.
    let full = |what: &str| {
        desk.rows(&format!(
            "SELECT {what} FROM '@/a.csv' a FULL JOIN '@/o.csv' o USING (id) ORDER BY 1"
        ))
    };
    std::fs::write(desk.dir.path().join("a.csv"), "id,w\n1,5\n7,6\n").expect("a file");
    assert_eq!(
        full("id, o.id AS other"),
        [r#"{"id":0,"other":0}"#, r#"{"id":1,"other":1}"#, r#"{"id":7,"other":null}"#]
    );
    let unseen =
        "SELECT o.id AS other FROM '@/a.csv' a FULL JOIN '@/o.csv' o USING (id) ORDER BY id";
    assert_eq!(desk.rows(unseen), [r#"{"other":0}"#, r#"{"other":1}"#, r#"{"other":null}"#]);
    assert_eq!(full("*")[0], r#"{"id":0,"w":null,"who":"a","price":2}"#);
    assert_eq!(
        desk.rows(
            "SELECT id, count(*) AS n FROM '@/a.csv' a RIGHT JOIN '@/o.csv' o USING (id) GROUP BY \
             id ORDER BY id"
        )
        .len(),
        2
    );
    let ranked = "SELECT row_number() OVER (PARTITION BY who ORDER BY price, id) AS n FROM \
                  '@/o.csv' WHERE price + id = price";
    assert_eq!(desk.rows(ranked), [r#"{"n":1}"#]);
}

#[test]
fn names_as_people_write_them() {
    let desk = Desk::new(&[("e.jsonl", "{\"user\":{\"name\":\"ann\"}}\n")]);
    assert_eq!(desk.rows("SELECT user.name AS name FROM '@/e.jsonl'"), [r#"{"name":"ann"}"#]);
    let e = desk.ask("SELECT\n  nofunction(1)").expect_err("there is none");
    assert!(e.contains("nofunction") && e.contains("line 2, column 3"), "{e}");
}
