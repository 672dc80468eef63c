//! Parquet and Avro files from pyarrow, DuckDB and fastavro: row groups, nulls, decimals, time
//! zones and nested types.

use crate::common::of;

const PYARROW: &[u8] = include_bytes!("../../vectors/pyarrow.parquet");
const DUCKDB: &[u8] = include_bytes!("../../vectors/duckdb.parquet");
const FASTAVRO: &[u8] = include_bytes!("../../vectors/fastavro.avro");

#[test]
fn parquet_of_pyarrow() {
    let got = of("t.parquet", PYARROW, "");
    assert_eq!(
        got.0,
        "id int, price decimal(12,2), kind string, at timestamp, day timestamp, clock string, tags \
         list<string>, inner json, counts json, nothing json"
    );
    assert_eq!(
        got.1,
        [
            r#"1|12.50|a|2024-03-01T10:00:00.123|2024-03-01T00:00:00|10:30:00|[x, -]|{"a":1,"b":["1.10"]}|{"k":1}|-"#,
            "2|-|-|-|-|-|-|-|-|-",
            r#"-|-0.01|a|1969-12-31T23:59:59.999|-|-|[]|{"a":null,"b":null}|{}|-"#,
        ]
    );
    assert!(got.2.contains("at: a timestamp drops its digits"), "{}", got.2);
    assert_eq!(
        of("t.parquet", PYARROW, "type=at=string").1[0].split('|').nth(3),
        Some("2024-03-01T11:00:00.123456+01:00"),
        "all its digits"
    );
}

/// UUIDs are stored as 16 bytes, but users expect text.
#[test]
fn parquet_of_duckdb() {
    let got = of("t.parquet", DUCKDB, "");
    assert_eq!(got.0, "id string, others json, of json");
    let id = "12345678-9abc-def0-1234-56789abcdef0";
    assert_eq!(got.1, [format!(r#"{id}|["{id}",null]|{{"id":"{id}","n":1}}"#), "-|-|-".to_owned()]);
}

#[test]
fn avro_of_fastavro() {
    let got = of("t.avro", FASTAVRO, "");
    assert_eq!(
        got.0,
        "id int, price decimal(12,2), at timestamp, kind string, tags list<string>, inner json"
    );
    assert_eq!(
        got.1,
        [
            "0|-|2024-03-01T10:00:00.123|A|[]|-",
            r#"1|12.50|2024-03-01T10:00:00.123|B|[x]|{"a":1}"#,
            r#"2|12.50|2024-03-01T10:00:00.123|A|[x, x]|{"a":2}"#
        ]
    );
    assert_eq!(
        of("t.avro", FASTAVRO, "type=at=string").1[0].split('|').nth(2),
        Some("2024-03-01T10:00:00.123000Z"),
        "all its digits"
    );
}
