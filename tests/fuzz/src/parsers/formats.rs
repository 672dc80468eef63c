//! Records, files and schemas in JSON, CSV, Avro and Protobuf.

use serde_json::{Value, json};
use wellhead::streams::topic_schema::JsonFields;
use wellhead::streams::{Field, Format, Type};
use wellhead_registry::{Request, State};

/// Separates a schema from its records. Unlike a length prefix, it survives insertions.
pub const SEPARATOR: u8 = 0xf5;

/// Lines of JSON: as records with declared and with inferred types, and as a file.
pub fn json(data: &[u8]) {
    let records = split(data, b'\n');
    for format in [Format::Json, Format::ConnectJson, Format::Debezium(Box::new(Format::Json))] {
        check_records(&format, &all_types(), &records);
    }
    let (mut inferred, mut objects) = (JsonFields::default(), Vec::new());
    for record in records.iter().flatten() {
        let is_object = inferred.observe(record, 0);
        let decoded = Format::Json.decoder(&[]).unwrap().decode(&[Some(record)]);
        assert_eq!(is_object, decoded.bad.is_empty(), "inference and the decoder disagree");
        if let Ok(value) = serde_json::from_slice::<Value>(record) {
            assert_eq!(is_object, value.is_object(), "serde_json disagrees");
        }
        objects.extend(is_object.then_some(Some(*record)));
    }
    // A dotted name also reads nested objects, which inference does not enter.
    let plain = inferred.fields.iter().filter(|f| !f.name.contains('.'));
    let fields: Vec<_> = plain.map(|f| Field::new(&f.name, f.ty().physical())).collect();
    assert_eq!(Format::Json.decoder(&fields).unwrap().decode(&objects).bad, []);
    read_file("a.json", data);
}

/// Lines of CSV: as records, and as a file of an unknown dialect.
pub fn csv(data: &[u8]) {
    for fields in [&all_types()[..], &all_types()[..2]] {
        check_records(&Format::Csv { delimiter: ',' }, fields, &split(data, b'\n'));
    }
    read_file("a.csv", data);
}

/// A container file, or a schema and its records.
pub fn avro(data: &[u8]) {
    if data.starts_with(b"Obj\x01") {
        return read_file("a.avro", data);
    }
    let parts = split(data, SEPARATOR);
    let schema = String::from_utf8_lossy(parts[0].unwrap()).into_owned();
    check_with_schema(&Format::Avro { schema, framed: false, schema_id: None }, &parts[1..]);
}

/// A .proto text or a descriptor set, and records of its message `shop.v1.Order`.
pub fn protobuf(data: &[u8]) {
    let parts = split(data, SEPARATOR);
    let schema = parts[0].unwrap();
    let compiled = wellhead_registry::descriptor_set(&String::from_utf8_lossy(schema), &[]);
    let descriptors = compiled.unwrap_or_else(|_| schema.to_vec());
    let format = Format::Protobuf { descriptors, message: "shop.v1.Order".into() };
    check_with_schema(&format, &parts[1..]);
}

/// Versions of a subject. The registry replays what it accepts, and finds it again.
pub fn registry_schema(data: &[u8]) {
    for kind in ["AVRO", "JSON", "PROTOBUF"] {
        let mut state = State::default();
        for schema in data.split(|b| *b == SEPARATOR).take(3).map(String::from_utf8_lossy) {
            let post = |state: &State, target, schema: &str| {
                let body = json!({ "schemaType": kind, "schema": schema }).to_string();
                state.decide(Request { method: "POST", target, body: body.as_bytes() }, "fuzz")
            };
            let decision = post(&state, "/subjects/s/versions", &schema);
            for r in decision.records {
                state.replay(r.key.as_bytes(), r.value.as_deref().map(str::as_bytes), 0).unwrap();
            }
            if decision.response.status == 200 {
                // As in Confluent's registry, a blank schema stands for the latest one.
                let registered: Value = decision.response.body.parse().unwrap();
                let latest = registered["schema"].as_str().unwrap();
                let text = if schema.trim().is_empty() { latest } else { &schema };
                let found = post(&state, "/subjects/s", text).response;
                assert_eq!(found.status, 200, "{}", found.body);
            }
        }
    }
}

fn split(data: &[u8], separator: u8) -> Vec<Option<&[u8]>> {
    data.split(|b| *b == separator).take(100).map(Some).collect()
}

/// The columns `a` to `k`.
pub(super) fn all_types() -> Vec<Field> {
    let types = "int string float bool decimal(9,2) timestamp bytes json list<int> \
                 struct<a:int,b:list<string>> map<string,float>";
    ('a'..).zip(types.split(' ')).map(|(n, ty)| Field::new(n, Type::parse(ty).unwrap())).collect()
}

fn check_with_schema(format: &Format, records: &[Option<&[u8]>]) {
    if let Ok(Some(fields)) = format.fields("value") {
        check_records(format, &fields, records);
    }
}

/// The columns are valid, no record affects another's row, and what is written can be read.
fn check_records(format: &Format, fields: &[Field], records: &[Option<&[u8]>]) {
    let Ok(mut decoder) = format.decoder(fields) else { return };
    let batch = decoder.decode(records);
    if batch.stop.is_some() {
        return;
    }
    for column in &batch.columns {
        assert_eq!(column.len(), records.len());
        column.to_data().validate_full().unwrap();
        assert!(batch.bad.iter().all(|(row, _)| column.is_null(*row)));
    }
    let mut encoder = format.encoder(fields).ok();
    for (row, record) in records.iter().enumerate() {
        let alone = decoder.decode(&[*record]);
        assert_eq!(alone.bad.is_empty(), batch.bad.iter().all(|(bad, _)| *bad != row));
        for (alone, column) in alone.columns.iter().zip(&batch.columns) {
            assert_eq!(alone, &column.slice(row, 1));
        }
        let (mut written, mut ends) = (Vec::new(), Vec::new());
        if let Some(encoder) = encoder.as_mut().filter(|_| alone.bad.is_empty())
            && encoder.encode(&alone.columns, &mut written, &mut ends).is_ok()
            && !written.is_empty()
        {
            assert_eq!(decoder.decode(&[Some(&written)]).bad, [], "{}", written.escape_ascii());
        }
    }
}

/// The whole file is sampled, so every value fits its inferred type.
fn read_file(name: &str, data: &[u8]) {
    let from = std::io::Cursor::new(data.to_vec());
    let options = wellhead_files::Options { strict: false, ..Default::default() };
    // Parquet's parser is not ours.
    if data.starts_with(b"PAR1") {
        return;
    }
    let Ok(reader) = wellhead_files::read(name, from, &options) else { return };
    let is_dotted = reader.columns().iter().any(|c| c.field.name.contains('.'));
    for batch in reader.take(4) {
        match batch {
            Ok(batch) => batch.columns().iter().for_each(|c| c.to_data().validate_full().unwrap()),
            Err(e) => return assert!(is_dotted || !e.message().contains("was inferred"), "{e}"),
        }
    }
}
