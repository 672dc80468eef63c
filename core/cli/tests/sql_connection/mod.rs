//! The Rust connection, with the features of the command.

use std::time::Duration;
use wellhead::sql::{Connection, Output, Parameters};
use wellhead::streams::arrow::arrow_array::cast::AsArray;
use wellhead::streams::arrow::arrow_array::types::Int64Type;
use wellhead::streams::{Chunk, logical::SqlType};
use wellhead::{Broker, Code};

fn last_column(chunks: &[Chunk]) -> Vec<i64> {
    let columns = chunks.iter().map(|chunk| chunk.columns.last().unwrap());
    columns.flat_map(|column| column.as_primitive::<Int64Type>().values().to_vec()).collect()
}

#[test]
fn a_connection_reads_its_writes_and_releases_its_directory() {
    let (dir, none) = (tempfile::tempdir().unwrap(), Parameters::new());
    let mut db = Connection::open(dir.path().to_str().unwrap()).unwrap();
    let script = "CREATE STREAM sales (city text, amount int) WITH (partitions = 1);
        CREATE MATERIALIZED VIEW totals AS SELECT city, sum(amount) AS n FROM sales GROUP BY city";
    db.execute(script, &none).unwrap();
    let sets = [2, 5].map(|amount| Parameters::new().with("Oslo").with(amount));
    let inserted = db.execute_many("INSERT INTO sales VALUES (?, ?)", &sets).unwrap();
    assert_eq!(inserted.row_count, Some(2));

    let Output { chunks, types, .. } = db.execute("SELECT * FROM totals", &none).unwrap();
    assert_eq!((last_column(&chunks), types), (vec![7], vec![SqlType::String, SqlType::Int]));

    let mut changes = db.subscribe("SELECT amount FROM sales LIMIT 2", &none).unwrap();
    let polled = std::iter::from_fn(|| changes.poll(Duration::from_secs(1)).unwrap());
    assert_eq!(last_column(&polled.flatten().collect::<Vec<_>>()), [2, 5]);

    drop((changes, db));
    Broker::open(dir.path(), &[]).unwrap();
}

#[test]
fn an_interrupted_query_is_an_error_and_not_a_short_result() {
    let dir = tempfile::tempdir().unwrap();
    let mut db = Connection::open(dir.path().to_str().unwrap()).unwrap();
    let mut answers = [true].into_iter();
    let keep_waiting = &mut || answers.next().unwrap_or(false);
    let error = db.execute_while("SELECT 1", &Parameters::new(), keep_waiting).unwrap_err();
    assert_eq!(error.code, Code::INTR);
}
