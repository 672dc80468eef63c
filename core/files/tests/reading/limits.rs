//! Batches are bounded in bytes, and a refusal names its limit.

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use std::io::{Cursor, Read};
use std::sync::Arc;
use wellhead_files::{Options, Reader};

fn read(name: &str, bytes: impl Into<Vec<u8>>) -> wellhead_base::Result<Reader> {
    let lenient = Options { strict: false, ..Options::default() };
    wellhead_files::read(name, Cursor::new(bytes.into()), &lenient)
}

fn pages(rows: usize, bytes: usize) -> RecordBatch {
    let pages = StringArray::from_iter_values(std::iter::repeat_n("x".repeat(bytes), rows));
    RecordBatch::try_from_iter([("page", Arc::new(pages) as ArrayRef)]).expect("a batch")
}

fn assert_bounded(reader: Reader, rows: usize) {
    let mut read = 0;
    for batch in reader.map(|batch| batch.expect("a batch")) {
        let bytes: usize = batch.column(0).as_string::<i32>().iter().flatten().map(str::len).sum();
        assert!(bytes <= 8 << 20, "a batch has {bytes} bytes");
        read += batch.num_rows();
    }
    assert_eq!(read, rows);
}

#[test]
fn batches_of_documents_are_bounded_in_bytes() {
    let (narrow, wide) = (pages(1_000, 1), pages(100, 120_000));
    for (dictionary, statistics) in [
        (false, EnabledStatistics::None),
        (true, EnabledStatistics::None),
        (true, EnabledStatistics::Page),
    ] {
        let properties = WriterProperties::builder()
            .set_dictionary_enabled(dictionary)
            .set_statistics_enabled(statistics);
        let mut file =
            ArrowWriter::try_new(Vec::new(), wide.schema(), Some(properties.build())).unwrap();
        for group in [&narrow, &wide] {
            file.write(group).unwrap();
            file.flush().unwrap();
        }
        assert_bounded(read("a.parquet", file.into_inner().unwrap()).unwrap(), 1_100);
    }
    let (schema, batches) = (wide.schema(), Box::new(std::iter::once(Ok(wide))));
    assert_bounded(wellhead_files::table("t", &schema, batches, &Options::default()).unwrap(), 100);
}

#[test]
fn deep_json_is_an_unreadable_row() {
    let nested = |depth| format!("{}[{{}}]{}", r#"{"data":"#.repeat(depth), "}".repeat(depth));
    for (text, rows) in
        [(nested(50_000), 0), (format!(r#"{{"rows":[{{"a":1}},{},{{"a":2}}]}}"#, nested(500)), 2)]
    {
        let mut reader = read("a.json", text).unwrap();
        while reader.next_batch().unwrap().is_some() {}
        assert_eq!((reader.rows(), reader.unreadable().count), (rows, 1));
        let why = &reader.unreadable().first[0].why;
        assert!(why.contains("128"), "{why}");
    }
}

#[test]
fn a_wide_table_names_the_column_limit() {
    let table =
        |columns| format!("{}\n{}\n", vec!["a"; columns].join(","), vec!["1"; columns].join(","));
    assert_eq!(read("a.csv", table(16_384)).unwrap().columns()[16_383].field.name, "a_16384");
    let refusal = read("a.csv", table(16_385)).err().unwrap();
    assert_eq!(refusal.message(), "a.csv: the table exceeds the limit of 16384 columns");
}

#[test]
fn a_long_row_names_the_size_limit() {
    let long = b"{\"a\":1}\n".chain(std::io::repeat(b'1').take(65 << 20));
    let refusal = wellhead_files::read("a.json", long, &Options::default()).err().unwrap();
    assert!(refusal.message().ends_with("line 2 exceeds the limit of 64 MiB per row"), "{refusal}");
}

#[test]
fn an_avro_block_with_a_wrong_record_count_is_reported() {
    for (schema, count, rows, why) in [
        (r#""long""#, &b"\x02"[..], 1, "1 bytes follow"),
        (r#""null""#, b"\xfe\xff\xff\xff\x0f", 0, "empty records"),
    ] {
        let header = [b"Obj\x01\x02\x16avro.schema\x0c", schema.as_bytes(), &[0; 17]].concat();
        let mut reader =
            read("a.avro", [&header, count, b"\x04\x02\x02", &[0; 16]].concat()).unwrap();
        while reader.next_batch().unwrap().is_some() {}
        assert_eq!(reader.rows(), rows);
        assert!(reader.unreadable().first[0].why.contains(why), "{:?}", reader.unreadable());
    }
}
