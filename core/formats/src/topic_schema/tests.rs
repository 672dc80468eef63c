//! Inference, widening and the stored text, without a broker.

use super::store::{parse, update};
use super::*;
use crate::format::{Decoder, Format, InputCheck, Registered, SourceDecoder, SourceSchema};

fn stream(format: Format, columns: &str) -> TopicSchema {
    let column = |text: &str| {
        let (name, ty) = text.split_once(' ').unwrap();
        Column::new(name, if ty == "null" { SqlType::Null } else { SqlType::parse(ty).unwrap() })
    };
    TopicSchema::new(format, columns.split("; ").map(column).collect())
}

/// The type of a field with these values, after checking that it decodes them in either order.
fn field_type(start: &Inference, values: &str) -> String {
    let records: Vec<String> = values.split(' ').map(|v| format!(r#"{{"x":{v}}}"#)).collect();
    let payloads: Vec<_> = records.iter().map(|r| Some(r.as_bytes())).collect();
    let (mut forward, mut backward) = (start.clone(), start.clone());
    payloads.iter().for_each(|p| forward.observe_record(None, *p));
    payloads.iter().rev().for_each(|p| backward.observe_record(None, *p));
    assert_eq!(forward.schema(), backward.schema(), "{values}");
    let column = forward.schema().value.remove(0);
    assert_eq!(Format::Json.decoder(&[column.field()]).unwrap().decode(&payloads).bad, []);
    column.ty.to_string()
}

#[test]
fn types_widen_until_all_values_fit() {
    for (values, want) in [
        ("10 9.5", "float"),
        ("10.0", "float"),
        ("1 -1712238412889623559", "int"),
        ("1712238412889623559 9.5", "json"),
        ("1 18446744073709551615", "json"),
        ("1.5 1e999", "json"),
        ("null", "json"),
        (r#"null "SAVE""#, "string"),
        (r#""a" "\ud800""#, "json"),
        (r#"1 "n/a""#, "json"),
        (r#""2024-01-31""#, "date"),
        (r#""2024-01-31" "2024-01-31T10:00:00\u002b01:00""#, "timestamp"),
        (r#""2024-01-31" "2024-02-31""#, "string"),
        (r#""2024-01-31" 5"#, "json"),
        ("[] [1,null] [2.5]", "list<float>"),
        ("[1712238412889623559] [2.5]", "list<json>"),
        ("[[1]]", "json"),
        ("{} true", "json"),
    ] {
        assert_eq!(field_type(&Inference::new(), values), want, "{values}");
    }
}

#[test]
fn a_stored_type_holds_until_a_record_does_not_fit() {
    for (stored, values, want) in [
        ("decimal(4,2)", r#"1.25 "2.5" 3 null"#, "decimal(4,2)"),
        ("decimal(4,2)", "1.25 1.255", "float"),
        ("decimal(4,2)", "100", "decimal(21,2)"),
        ("bytes", r#""AHg=""#, "bytes"),
        ("bytes", r#""AHg=" "?""#, "string"),
        ("string", r#""2024-01-31""#, "string"),
        ("date", r#"86400000 "2024-01-31""#, "date"),
        ("date", r#""2024-01-31T10:00:00Z""#, "timestamp"),
        ("timestamp", r#"5 "soon""#, "json"),
        ("float", "1712238412889623559", "json"),
        ("struct<a: int>", r#"{"a":1}"#, "struct<a: int>"),
        ("struct<a: int>", r#"{"a":"x"}"#, "json"),
        ("null", "null 1", "int"),
    ] {
        let start = Inference::widening(stream(Format::Json, &format!("x {stored}")));
        assert_eq!(field_type(&start, values), want, "{stored}: {values}");
    }
}

/// Inference and the decoder must agree on what an outlier is, or a sampled record fails a query.
#[test]
fn a_narrowed_schema_reads_every_sampled_record() {
    let values = r#"null 1 2.5 9007199254740993 18446744073709551615 1e999 true "a" "2024-01-31"
        "2024-01-31T10:00:00Z" {} [] [1] [2.5] [9007199254740993] ["a"] [1,"a"] [[1]]"#;
    let records: Vec<_> = values.split_whitespace().map(|v| format!(r#"{{"x":{v}}}"#)).collect();
    let pairs = || records.iter().flat_map(|a| records.iter().map(move |b| [a, b]));
    for usual in &records {
        let mut start = Inference::new();
        (0..200).for_each(|_| start.observe_record(None, Some(usual.as_bytes())));
        for [a, b] in pairs() {
            let (mut inference, payloads) =
                (start.clone(), [usual, a, b].map(|r| Some(r.as_bytes())));
            payloads.iter().for_each(|payload| inference.observe_record(None, *payload));
            let mut schema = inference.schema();
            let narrowed = if schema.narrow() { vec!["x".to_owned()] } else { Vec::new() };
            let mut decoder = crate::format::outlier_decoder(&[schema.value[0].field()], narrowed);
            assert_eq!(decoder.decode(&payloads).bad, [], "{a} and {b} among {usual}");
        }
    }
}

#[test]
fn formats_keys_and_late_fields() {
    let infer = |key: &[u8], values: &[&[u8]]| {
        let mut inference = Inference::new();
        values.iter().for_each(|value| inference.observe_record(Some(key), Some(value)));
        let columns = inference.schema().columns();
        let columns: Vec<_> = columns.iter().map(|c| format!("{} {}", c.name, c.ty)).collect();
        (columns.join(", "), inference.schema_ids().1)
    };
    let objects: [&[u8]; 3] = [br#"{"key":1}"#, br#"{"cut":1,"#, br#" { "b" : true } "#];
    assert_eq!(infer(b"k", &objects), ("_key string, key int, b bool".into(), None));
    assert_eq!(infer(b"\xff", &[objects[0], b"a", b"b"]), ("key bytes, value string".into(), None));
    assert_eq!(infer(b"", &[b"\0\0\0\0\x07a"]), ("key string, value bytes".into(), Some(7)));
}

fn after(writes: &[(&TopicSchema, Types)]) -> (Option<TopicSchema>, Vec<String>) {
    let (mut text, mut notices) = Default::default();
    for (schema, types) in writes {
        (text, notices) = update(String::as_str(&text), (*schema).clone(), *types).unwrap();
    }
    assert!(!text.contains("secret"), "{text}");
    (parse(&text), notices)
}

#[test]
fn a_stream_widens_the_stored_schema_and_a_table_replaces_it() {
    let first = stream(Format::Json, "a int; d date; e null; m decimal(4,2); s struct<p: int>");
    let second = stream(Format::Json, "z bool; a float; e int; m decimal(4,1); s struct<q: date>");
    let both = "a float; d date; e int; m decimal(5,2); s struct<p: int, q: date>; z bool";
    let (schema, notices) = after(&[(&first, Types::Logical), (&second, Types::Logical)]);
    assert_eq!((schema, notices.len()), (Some(stream(Format::Json, both)), 4));

    let (sink, writer) = (table(Some("a"), "d timestamp; e string"), Some("a".to_owned()));
    let first = TopicSchema { writer, ..first };
    let (schema, _) = after(&[(&first, Types::Logical), (&sink, Types::Physical)]);
    assert_eq!(schema, Some(table(Some("a"), "d date; e string")));
}

fn table(writer: Option<&str>, columns: &str) -> TopicSchema {
    TopicSchema {
        is_table: true,
        writer: writer.map(str::to_owned),
        ..stream(Format::Json, columns)
    }
}

#[test]
fn a_shared_table_keeps_the_columns_and_records_of_every_writer() {
    let (a, b) = (table(Some("a"), "x int"), table(Some("b"), "y int"));
    let stored = |writes: [&TopicSchema; 3]| after(&writes.map(|s| (s, Types::Physical))).0;
    for restarted in [&a, &b] {
        assert_eq!(stored([&a, &b, restarted]), Some(table(None, "x int; y int")));
    }
    let csv = TopicSchema { format: Format::Csv { delimiter: ',' }, ..b };
    assert_eq!(stored([&a, &csv, &a]), None);
    let events = stream(Format::Json, "x int");
    assert_eq!(stored([&events, &a, &a]), Some(events));
}

#[test]
fn records_that_no_schema_covers_leave_none() {
    let csv = |columns| stream(Format::Csv { delimiter: ',' }, columns);
    let first = csv("a int; b int");
    let keyed = TopicSchema { key: csv("k int").value, ..first.clone() };
    for (other, what) in [
        (csv("b int; a int"), "columns"),
        (stream(Format::Json, "a int"), "formats"),
        (keyed, "keys"),
    ] {
        let writes = [&first, &other, &first].map(|schema| (schema, Types::Logical));
        assert!(after(&writes[..2]).1[0].contains(&format!("different {what}")));
        assert_eq!(after(&writes).0, None);
    }
}

#[test]
fn the_stored_text_is_stable_and_has_no_registry_url() {
    let text = concat!(
        r#"{"v1":{"is_table":false,"key":[],"key_format":"text","#,
        r#""value":[{"name":"d","type":"date"}],"format":"json","time":null,"index":[]}}"#
    );
    assert_eq!(update("", stream(Format::Json, "d date"), Types::Logical).unwrap().0, text);
    let avro = stream(Format::Registered(Registered::value("http://u:secret@r", "t")), "a int");
    assert!(after(&[(&avro, Types::Logical)]).0.unwrap().needs_registry());
}

#[test]
fn an_unseen_misfit_fails_and_an_unseen_field_is_reported() {
    let fields: Vec<_> =
        stream(Format::Json, "n int; x float").value.iter().map(Column::field).collect();
    let source = SourceSchema {
        topic: "t".into(),
        is_stream: true,
        key: Vec::new(),
        key_format: Format::Text,
        fields: fields.clone(),
        format: Format::Json.inferred(),
        time: None,
        defaults: Vec::new(),
    };
    let check = InputCheck::default();
    let mut decoder = SourceDecoder::value(source, &fields, &check).unwrap();
    let mut decode =
        |record: &str| decoder.decode(&[Some(br#"{"n":1,"x":1e300}"#), Some(record.as_bytes())]);
    for misfit in [r#"{"n":9.5}"#, r#"{"x":9007199254740993}"#] {
        let decoded = decode(misfit);
        assert!(decoded.stop.unwrap().message().contains(&format!("{misfit} does not fit")));
        assert_eq!(decoded.bad[0].0, 1);
    }
    let malformed = decode(r#"{"n"#);
    assert!(malformed.stop.is_none() && malformed.bad.len() == 1 && check.warnings().is_empty());
    assert!(decode(r#"{"late":1}"#).stop.is_none());
    assert!(check.warnings()[0].contains("\"late\" is not in the inferred schema"));

    let records = [r#"{"x":9007199254740993}"#, "{", r#"{"n":9.5}"#, "{}"];
    let mut decoder = decoder.passing_misfits();
    let decoded = decoder.decode(&records.map(|record| Some(record.as_bytes())));
    assert_eq!((decoded.stop, decoded.bad.len(), decoder.misfits()), (None, 3, &[0, 2][..]));
}
