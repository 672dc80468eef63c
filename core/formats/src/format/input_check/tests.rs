//! Warnings about missing columns and wrong timestamp units.

use super::*;
use crate::format::nested_tests::fields;
use crate::format::{Decoder, SourceDecoder};
use serde_json::json;

fn source(format: &Format, columns: &str) -> SourceSchema {
    SourceSchema {
        topic: "t".to_owned(),
        is_stream: true,
        key: Vec::new(),
        key_format: Format::Text,
        fields: fields(columns),
        format: format.clone(),
        time: None,
        defaults: Vec::new(),
    }
}

/// Each record goes to a decoder of its own, as in separate partitions.
fn warnings(format: &Format, columns: &str, records: &[Value]) -> Vec<String> {
    let (source, check) = (source(format, columns), InputCheck::default());
    for record in records {
        let mut decoder = SourceDecoder::value(source.clone(), &source.fields, &check).unwrap();
        decoder.decode(&[Some(record.to_string().as_bytes()), None]);
    }
    check.warnings()
}

#[test]
fn a_logged_warning_is_withdrawn_when_its_column_appears() {
    let source = source(&Format::Json, "id int, added int");
    let check = InputCheck::logged(source.clone());
    let mut decoder = SourceDecoder::value(source.clone(), &source.fields, &check).unwrap();
    decoder.decode(&[Some(&br#"{"id":1}"#[..]); SAMPLE_RECORDS]);
    assert!(matches!(&check.all_warnings()[..], [one] if one.contains("\"added\" is in none")));

    decoder.decode(&[Some(br#"{"id":1,"added":2}"#)]);
    assert_eq!(check.all_warnings(), [""; 0]);
}

#[test]
fn a_warning_names_the_cause() {
    let (plain, cdc) = (&Format::Json, &Format::Debezium(Box::new(Format::Json)));
    let event = |row: Value| json!({"op": "c", "after": row});
    for (format, columns, record, cause) in [
        (plain, "usrid int, n int", json!({"userid": 1, "n": 1}), "mean \"userid\""),
        (plain, "u struct<usr_id int>", json!({"u": {"user_id": 1}}), "mean \"user_id\""),
        (plain, "usr struct<id int>", json!({"user": {"id": 1}}), "mean \"user\""),
        (plain, "id int", json!({"data": {"row": {"id": 1}}}), "\"data.row.id\""),
        (plain, "id int", json!({"schema": {}, "payload": {"id": 1}}), "connect_json"),
        (plain, "id int", event(json!({"id": 1})), "debezium_json"),
        (plain, "id int, n int", json!({"n": 1}), "a record has [\"n\"]"),
        (plain, "at timestamp", json!({"at": 1_700_000_000}), "timestamp_unit = 'at=s'"),
        (plain, "at timestamp", json!({"at": 17e14}), "microseconds"),
        (&Format::Text, "at timestamp", json!(1_700_000_000), "in seconds"),
        (cdc, "userid int", event(json!({"userId": 1})), "mean \"userId\""),
        (cdc, "day timestamp", event(json!({"day": 19675})), "in days"),
        (cdc, "note string", event(json!({"note": UNAVAILABLE})), "REPLICA IDENTITY"),
    ] {
        let found = warnings(format, columns, &[record.clone(), record]);
        assert!(matches!(&found[..], [one] if one.contains(cause)), "{columns}: {found:?}");
    }
}

#[test]
fn optional_columns_and_milliseconds_give_no_warning() {
    let records = [
        json!({"never": null, "s": null, "at": 1_700_000_000}),
        json!({"rare": 1, "at": 17e11}),
        json!({}),
    ];
    let columns = "never int, rare int, s struct<a int>, at timestamp";
    assert_eq!(warnings(&Format::Json, columns, &records), [""; 0]);
}

#[test]
fn an_empty_object_is_no_sign_of_a_missing_column() {
    let records = [json!({}), json!({"p": {}})];
    assert_eq!(warnings(&Format::Json, "p struct<a int>", &records), [""; 0]);
}

#[test]
fn a_key_with_microseconds_gives_a_warning_in_a_table() {
    let micros = json!({"type": "int64", "name": "io.debezium.time.MicroTimestamp", "field": "at"});
    let connect = |us: i64| json!({"schema": {"fields": [micros]}, "payload": {"at": us}});
    let cdc = Format::Debezium(Box::new(Format::Json));
    for (format, key, is_stream, warns) in [
        (&cdc, connect(1_700_000_000_000_100), false, true),
        (&cdc, connect(1_700_000_000_001_000), false, false),
        (&cdc, connect(i64::MAX), true, false),
        (&Format::Json, json!({"at": "2024-01-01T00:00:00.0001+01:00"}), false, true),
        (&Format::Json, json!({"at": 1_700_000_000_123_i64}), false, false),
    ] {
        let source = SourceSchema {
            topic: "t".to_owned(),
            is_stream,
            key: fields("at timestamp, n int"),
            key_format: Format::Json,
            fields: fields("v int"),
            format: format.clone(),
            time: None,
            defaults: Vec::new(),
        };
        let check = InputCheck::default();
        let mut decoder = SourceDecoder::key(source.clone(), &source.key[..1], &check).unwrap();
        if format.is_debezium() {
            let whole = connect(1_700_000_000_000_000).to_string();
            assert_eq!(decoder.decode(&[Some(whole.as_bytes()); 1000]).bad, []);
        }
        assert_eq!(decoder.decode(&[Some(key.to_string().as_bytes())]).bad, []);
        let found = check.warnings();
        assert_eq!(found.len(), usize::from(warns), "{key}: {found:?}");
        assert!(found.iter().all(|warning| warning.contains("declare it as string")));
    }
}

#[test]
fn a_key_that_differs_from_its_field_is_reported() {
    for (column, key, value, part) in [
        ("who string", None, json!({"who": "ann"}), "\"ann\" in that field has no key"),
        ("who string", Some("1"), json!({"who": "ann"}), "has the key \"1\""),
        ("id int", Some("8"), json!({"id": 7}), "has the key \"8\""),
        ("id int", Some("7"), json!({"id": 7}), ""),
        ("who string", Some("ann"), json!({"who": "ann"}), ""),
        ("who string", None, json!({"who": null}), ""),
        ("who string", Some("ann"), json!({"n": 1}), ""),
        ("at timestamp", Some("0"), json!({"at": "1970-01-01"}), ""),
    ] {
        let source = SourceSchema {
            topic: "t".to_owned(),
            is_stream: true,
            key: fields(column),
            key_format: Format::Text,
            fields: fields("n int"),
            format: Format::Json,
            time: None,
            defaults: Vec::new(),
        };
        let (check, text) = (InputCheck::default(), value.to_string());
        let record = (key.map(str::as_bytes), Some(text.as_bytes()));
        KeyCheck::new(source, &check).observe(&mut [record, record].into_iter());

        let found = check.warnings();
        assert_eq!(found.len(), usize::from(!part.is_empty()), "{value}: {found:?}");
        assert!(found.iter().all(|warning| warning.contains(part)), "{value}: {found:?}");
    }
}
