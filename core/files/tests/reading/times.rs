//! Dates and times that a reader may change, and must report.

use crate::common::{of, refusal};
use arrow_array::types::TimestampMicrosecondType;
use arrow_array::{ArrayRef, ListArray, RecordBatch, TimestampNanosecondArray};
use std::io::Cursor;
use std::sync::Arc;
use wellhead_files::{Options, ReadOptions, Reader, Target};

const TRUNCATED: &str = "a timestamp drops its digits below a millisecond";

/// The columns that are reported as truncated once all rows are read.
fn truncated(mut reader: Reader) -> Vec<String> {
    while reader.next_batch().unwrap().is_some() {}
    let warnings = reader.found_while_reading().iter().filter(|f| !f.sure);
    warnings.filter(|f| f.found.starts_with(TRUNCATED)).map(|f| f.what.clone()).collect()
}

fn strict_reader(name: &str, bytes: impl Into<Vec<u8>>) -> Reader {
    let options = Options { rows: 2, ..Options::default() };
    wellhead_files::read(name, Cursor::new(bytes.into()), &options).unwrap()
}

#[test]
fn truncated_text_is_reported_once_per_column() {
    let (whole, precise) = ("2024-01-01 10:00:00.123000", "2024-01-01 10:00:00.000123");
    let times = [whole, whole, whole, precise, precise];

    let rows = times.map(|time| format!("{time},{whole},at {precise}\n")).concat();
    let csv = format!("a,b,note\n{rows}");
    assert_eq!(truncated(strict_reader("t.csv", csv.clone())), ["a"]);
    let (_, kept, messages) = of("t.csv", csv, "type=a=string");
    assert!(kept[4].starts_with(precise) && !messages.contains(TRUNCATED), "{messages}");

    let json = times.map(|a| format!(r#"{{"a":"{a}","b":"{whole}","note":"at {precise}"}}"#));
    let mut reader = strict_reader("t.jsonl", json.join("\n"));
    // A load parses only the key and the time.
    reader.project(&[]).unwrap();
    assert_eq!(truncated(reader), ["a"]);

    for (micros, is_reported) in [("1700000000123000", false), ("1700000000123456", true)] {
        let messages = of("t.csv", format!("a,n\n{micros},1\n"), "type=a=timestamp").2;
        assert_eq!(messages.contains(TRUNCATED), is_reported, "{messages}");
    }
}

#[test]
fn truncated_frames_are_reported_by_their_values() {
    let nanos = |last: i64| Arc::new(TimestampNanosecondArray::from(vec![0, last])) as ArrayRef;
    let lists = [Some(vec![Some(1_000_i64)]), Some(vec![Some(1_001_i64)])];
    let lists = ListArray::from_iter_primitive::<TimestampMicrosecondType, _, _>(lists);
    let columns = [("a", nanos(1)), ("b", nanos(1_000_000)), ("c", Arc::new(lists) as ArrayRef)];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let (schema, batches) = (batch.schema(), Box::new(std::iter::once(Ok(batch))));
    let reader = wellhead_files::table("frame", &schema, batches, &Options::default()).unwrap();
    assert_eq!(truncated(reader), ["a", "c"]);
}

#[test]
fn truncated_parquet_and_avro_are_reported_by_their_values() {
    let parquet = include_bytes!("../../vectors/pyarrow.parquet");
    assert_eq!(truncated(strict_reader("t.parquet", &parquet[..])), ["at"]);

    let schema = r#"{"type":"record","name":"r","fields":[
        {"name":"a","type":{"type":"long","logicalType":"timestamp-micros"}},
        {"name":"b","type":{"type":"long","logicalType":"timestamp-micros"}}]}"#;
    // The zigzag varint of a number below 8,192, in two bytes.
    let long = |n: usize| [((2 * n) % 128 + 128) as u8, (2 * n / 128) as u8];
    let sync = [7_u8; 16];
    let mut avro = b"Obj\x01\x02\x16avro.schema".to_vec();
    avro.extend(long(schema.len()));
    avro.extend(schema.bytes().chain([0]).chain(sync));
    for a in [1_000, 1_001, 1_002] {
        // One record of four bytes.
        avro.extend([2_u8, 8].into_iter().chain(long(a)).chain(long(1_000)).chain(sync));
    }
    assert_eq!(truncated(strict_reader("t.avro", avro.clone())), ["a"]);

    let mut options = ReadOptions::default();
    options.target = Target::JsonRecords;
    let mut reader = Reader::from_reader("t.avro", Cursor::new(avro), &options).unwrap();
    for digits in [&[][..], &[1_000], &[2_000]] {
        reader.next_batch().unwrap();
        assert_eq!(reader.nanoseconds(0), digits);
    }
}

#[test]
fn a_year_that_may_be_first_leaves_its_column_text() {
    let spark = "day,n\n17/06/09,1\n17/06/10,2\n";
    for (text, options, first_row) in [
        (spark, "", "17/06/09|1"),
        (spark, "dates=dmy", "2009-06-17T00:00:00|1"),
        (spark, "dates=ymd", "2017-06-09T00:00:00|1"),
        ("day,n\n17/06/09,1\n17/06/99,2\n", "", "2009-06-17T00:00:00|1"),
        ("day,n\n17/06/2009,1\n01/02/2009,2\n", "", "2009-06-17T00:00:00|1"),
        ("day,n\n06/17/2009,1\n01/02/2009,2\n", "dates=ymd", "2009-06-17T00:00:00|1"),
    ] {
        let (_, rows, messages) = of("t.csv", text, options);
        assert_eq!(rows[0], first_row, "{text} {options}");
        let is_reported = messages.contains("may begin or end with the year");
        assert_eq!(is_reported, first_row.contains('/'), "{text} {options}");
    }
    assert!(refusal("t.csv", spark, "type=day=timestamp").contains("set the order (dates)"));
}
