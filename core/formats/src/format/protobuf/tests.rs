//! Tests against the output of Google's protobuf (`vectors/make.py`) and malformed input.

use super::*;
use crate::format::tests::cell;
use crate::format::{BASE64, Decoded, Format};
use arrow_array::{Array, ArrayRef};
use base64::Engine;
use proptest::prelude::*;
use serde_json::{Value, json};
use wellhead_expr::types::{Field, Type};

struct Vectors {
    format: Format,
    payloads: Vec<Vec<u8>>,
    rows: Vec<Value>,
}
fn vectors() -> Vec<Vectors> {
    let v: Value = serde_json::from_str(include_str!("../../../vectors/protobuf.json"))
        .expect("the vectors are JSON");
    let descriptors = BASE64.decode(v["descriptors"].as_str().expect("a text")).expect("base64");
    let messages = v["messages"].as_array().expect("messages").iter();
    messages
        .map(|m| {
            let rows = m["rows"].as_array().expect("rows");
            Vectors {
                format: Format::Protobuf {
                    descriptors: descriptors.clone(),
                    message: m["message"].as_str().expect("a name").to_owned(),
                },
                payloads: rows.iter().map(|r| hex(r["hex"].as_str().expect("hex"))).collect(),
                rows: rows.iter().map(|r| r["columns"].clone()).collect(),
            }
        })
        .collect()
}
fn hex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|i| u8::from_str_radix(&text[i..i + 2], 16).expect("hex"))
        .collect()
}
fn decode(format: &Format, fields: &[Field], payloads: &[&[u8]]) -> Decoded {
    let payloads: Vec<Option<&[u8]>> = payloads.iter().map(|p| Some(*p)).collect();
    format.decoder(fields).expect("a decoder").decode(&payloads)
}
fn row(fields: &[Field], d: &Decoded, i: usize) -> Value {
    fields
        .iter()
        .zip(&d.columns)
        .map(|(f, c)| (f.name.clone(), cell(&f.ty, c, i)))
        .collect::<serde_json::Map<_, _>>()
        .into()
}

#[test]
fn matches_google_protobuf() {
    for v in vectors() {
        let mut fields = v.format.fields("value").expect("descriptors").expect("fields");
        // The group of proto2 has no place in the vectors' columns.
        fields.retain(|f| !f.name.starts_with("extra"));
        let slices: Vec<&[u8]> = v.payloads.iter().map(Vec::as_slice).collect();
        let d = decode(&v.format, &fields, &slices);
        assert_eq!(d.bad, []);
        for (i, want) in v.rows.iter().enumerate() {
            assert_eq!(row(&fields, &d, i), *want, "row {i} of {:?}", v.payloads[i]);
        }
        // Values round-trip, except nulls in fields without presence tracking.
        let (mut out, mut ends) = (Vec::new(), Vec::new());
        v.format
            .encoder(&fields)
            .expect("an encoder")
            .encode(&d.columns, &mut out, &mut ends)
            .expect("encoded");
        let mut from = 0;
        let written: Vec<&[u8]> =
            ends.iter().map(|e| &out[std::mem::replace(&mut from, *e)..*e]).collect();
        let again = decode(&v.format, &fields, &written);
        assert_eq!(again.bad, []);
        assert_eq!(again.columns, d.columns);
    }
}

#[test]
fn messages_and_maps_as_nested_types() {
    use crate::format::nested_tests::{encode, fields};
    let v = &vectors()[0];
    let columns = fields(
        "buyer struct<age: int, address: struct<city: string>>, labels map<string, int>, \
         stops list<struct<city: string>>",
    );
    let d = decode(&v.format, &columns, &v.payloads.iter().map(Vec::as_slice).collect::<Vec<_>>());
    assert_eq!(d.bad, []);
    assert_eq!(row(&columns, &d, 0)["buyer"], json!({"age": 40, "address": {"city": "Bonn"}}));
    for (i, want) in v.rows.iter().enumerate() {
        let got = row(&columns, &d, i);
        let cities =
            want["stops"].as_array().expect("a list").iter().map(|s| json!({"city": s["city"]}));
        assert_eq!((&got["labels"], &got["stops"]), (&want["labels"], &cities.collect()));
    }
    let written = encode(&v.format, &columns, &d.columns);
    assert_eq!(
        decode(&v.format, &columns, &written.iter().map(Vec::as_slice).collect::<Vec<_>>()).columns,
        d.columns
    );
    let refused = v.format.decoder(&fields("buyer struct<aeg: int>")).err().expect("no such field");
    assert!(refused.message().contains("age: int"), "{refused}");
}

#[test]
fn some_columns_and_other_types() {
    let v = &vectors()[0];
    let fields = [
        Field::new("buyer.address.city", Type::String),
        Field::new("state", Type::Int),
        Field::new("buyer", Type::Json),
        Field::new("i32", Type::Float),
        Field::new("s", Type::Bytes),
        Field::new("packed", Type::List(Box::new(Type::Float))),
        Field::new("left", Type::String),
    ];
    let d = decode(&v.format, &fields, &[&v.payloads[0]]);
    assert_eq!(d.bad, []);
    let buyer = json!({
        "name": "Ann", "age": 40, "address": {"city": "Bonn", "zip": ""},
        "friend": {"name": "Bo", "age": 0},
    });
    assert_eq!(
        row(&fields, &d, 0),
        json!({
            "buyer.address.city": "Bonn", "state": 5, "buyer": buyer, "i32": -6.0, "s": "cGzDpG5l",
            "packed": [1.0, -1.0, 300.0], "left": null,
        })
    );
    // The group of proto2, whole and in parts.
    let v = &vectors()[1];
    let fields = [Field::new("extra", Type::Json), Field::new("extra.x", Type::Int)];
    let d = decode(&v.format, &fields, &[&v.payloads[0], &v.payloads[1]]);
    assert_eq!(
        [row(&fields, &d, 0), row(&fields, &d, 1)],
        [json!({"extra": {"x": 5}, "extra.x": 5}), json!({"extra": null, "extra.x": null})]
    );
}

/// Valid encodings: reordered or duplicate fields, unpacked or split lists, a oneof set twice, and
/// unknown fields.
#[test]
fn non_canonical_encodings() {
    let v = &vectors()[0];
    let list = Type::List(Box::new(Type::Int));
    let fields = [
        Field::new("i64", Type::Int),
        Field::new("packed", list.clone()),
        Field::new("loose", list),
        Field::new("left", Type::String),
        Field::new("right", Type::Int),
        Field::new("states", Type::List(Box::new(Type::String))),
    ];
    for (bytes, want) in [
        (&b"\x08\x01\x08\x02"[..], json!([2, [], [], null, null, []])),
        (
            b"\xb0\x01\x05\xb2\x01\x02\x06\x07\xb0\x01\x08",
            json!([0, [5, 6, 7, 8], [], null, null, []]),
        ),
        (b"\xba\x01\x02\x01\x02", json!([0, [], [-1, 1], null, null, []])),
        (b"\x92\x01\x01a\x98\x01\x07", json!([0, [], [], null, 7, []])),
        (b"\x98\x01\x07\x92\x01\x01a", json!([0, [], [], "a", null, []])),
        (b"\xca\x01\x02\x01\x63", json!([0, [], [], null, null, ["PAID", "99"]])),
        // Unknown: a varint, 8 bytes, a text, a group within a group, 4 bytes.
        (
            b"\xc0\x3e\x01\xc1\x3e12345678\xc2\x3e\x01x\xc3\x3e\
              \xcb\x3e\x08\x01\xcc\x3e\xc4\x3e\xc5\x3e1234\x08\x03",
            json!([3, [], [], null, null, []]),
        ),
    ] {
        let d = decode(&v.format, &fields, &[bytes]);
        assert_eq!(d.bad, [], "{bytes:x?}");
        let got: Value = fields.iter().zip(&d.columns).map(|(f, c)| cell(&f.ty, c, 0)).collect();
        assert_eq!(got, want, "{bytes:x?}");
    }
}

#[test]
fn unreadable_records_have_reasons() {
    let v = &vectors()[0];
    let mut fields = v.format.fields("").expect("descriptors").expect("fields");
    for (bytes, why) in [
        (&b"\x08"[..], "ends too early: expected 1 bytes at byte 1, but 0 remain"),
        (
            b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            "a varint of more than ten bytes before byte 11",
        ),
        (b"\x0d1234", "field \"i64\": found wire type 5, expected 0"),
        (
            b"\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            "field \"u64\": 18446744073709551615 does not fit a signed integer of 64 bits",
        ),
        (
            b"\x72\xff\xff\xff\xff\x0f",
            "ends too early: expected 4294967295 bytes at byte 6, but 0 remain",
        ),
        (b"\x72\x01\xff", "field \"s\": not UTF-8 at byte 0"),
        (
            b"\xa2\x01\x02\x0a\x05",
            "field \"buyer\": ends too early: expected 5 bytes at byte 2, but 0 remain",
        ),
        (
            b"\xb2\x01\x02\x01\x80",
            "field \"packed\": ends too early: expected 1 bytes at byte 2, but 0 remain",
        ),
        (b"\x00", "invalid field number 0 at byte 0"),
        (b"\x0c", "unmatched end-group tag before byte 1"),
        (b"\x0f", "invalid wire type 7 before byte 1"),
        (b"\xc3\x3e\x08\x01", "ends within a group"),
        (b"\xc3\x3e\xcc\x3e", "unmatched end-group tag before byte 4"),
    ] {
        let d = decode(&v.format, &fields, &[bytes]);
        assert_eq!(d.bad, [(0, why.to_owned())], "{bytes:x?}");
        assert!(d.columns.iter().all(|c| c.is_null(0)));
    }

    // Friends of friends, as deep as the bytes go.
    let mut deep = Vec::new();
    for _ in 0..2000 {
        let mut out = vec![0x22];
        wire::put_varint(deep.len() as u64, &mut out);
        out.extend(deep);
        deep = out;
    }
    let mut order = vec![0xa2, 0x01];
    wire::put_varint(deep.len() as u64, &mut order);
    order.extend(deep);

    fields.retain(|f| f.name == "buyer.friend");
    let d = decode(&v.format, &fields, &[&order, &[0xc3, 0x3e].repeat(50_000)]);
    assert!(d.bad[0].1.ends_with("messages are nested more than 64 deep"), "{}", d.bad[0].1);
    assert_eq!(d.bad[1].1, "groups are nested more than 64 deep");
}

#[test]
fn truncated_messages() {
    let v = &vectors()[0];
    let fields = v.format.fields("").expect("descriptors").expect("fields");
    let whole = &v.payloads[0];
    // A message has no end of its own: a cut between two fields is a message without the later
    // ones.
    let mut ends = vec![0];
    let mut at = wire::Fields::new(whole);
    while at.next().expect("a good message").is_some() {
        ends.push(whole.len() - at.rest().len());
    }
    for n in 0..whole.len() {
        let bad = !decode(&v.format, &fields, &[&whole[..n]]).bad.is_empty();
        assert_eq!(bad, !ends.contains(&n), "{n}");
    }
}

#[test]
fn descriptors_and_columns_that_do_not_fit() {
    let v = &vectors()[0];
    let Format::Protobuf { descriptors, .. } = &v.format else { unreachable!("a Protobuf format") };
    let of = |message: &str| Format::Protobuf {
        descriptors: descriptors.clone(),
        message: message.to_owned(),
    };
    assert!(of("Order").fields("").is_ok(), "a name that is unique needs no package");
    let message = |e: Option<wellhead_base::Error>| e.expect("an error").message().to_owned();
    assert!(
        message(of("shop.v1.Ordre").fields("").err()).ends_with("did you mean \"shop.v1.Order\"?")
    );

    for cut in [1, 10, descriptors.len() / 2, descriptors.len() - 1] {
        let f = Format::Protobuf {
            descriptors: descriptors[..cut].to_vec(),
            message: "shop.v1.Order".into(),
        };
        assert!(f.fields("").is_err(), "{cut}");
    }

    let read = |name: &str, ty| message(v.format.decoder(&[Field::new(name, ty)]).err());
    assert!(read("buyer.nam", Type::String).ends_with("did you mean \"buyer.name\"?"));
    assert_eq!(read("b", Type::Int), "column \"b\" is int, but the Protobuf field is bool");

    for (column, text, why) in [
        ("labels", r#"{"x": "a"}"#, "\"x\": \"a\" does not fit the field"),
        ("labels", r#"{"x": null}"#, "a Protobuf map cannot hold a null (key \"x\")"),
        ("labels", "[]", "found [], expected a map"),
        ("buyer", r#"{"nam": "x"}"#, "shop.v1.Person has no field \"nam\""),
        ("buyer", r#"{"address": {"city": 5}}"#, "\"address\": \"city\": 5 does not fit the field"),
        ("buyer", "5", "5 does not fit the field"),
    ] {
        let texts: ArrayRef = std::sync::Arc::new(arrow_array::StringArray::from(vec![text]));
        let e = v.format.encoder(&[Field::new(column, Type::Json)]).expect("an encoder").encode(
            &[texts],
            &mut Vec::new(),
            &mut Vec::new(),
        );
        assert_eq!(message(e.err()), format!("column \"{column}\", row 0: {why}"));
    }

    let numbers: ArrayRef = std::sync::Arc::new(arrow_array::Int64Array::from(vec![1i64 << 40]));
    let e = v.format.encoder(&[Field::new("i32", Type::Int)]).expect("an encoder").encode(
        &[numbers],
        &mut Vec::new(),
        &mut Vec::new(),
    );
    assert_eq!(message(e.err()), "column \"i32\", row 0: 1099511627776 does not fit the field");

    let old = &vectors()[1].format;
    assert_eq!(
        message(old.encoder(&[Field::new("name", Type::String)]).err()),
        "the required field \"id\" has no column"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn any_bytes(
        start in 0..4usize,
        edits in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        noise in proptest::collection::vec(any::<u8>(), 0..60),
    ) {
        let v = &vectors()[0];
        let fields = v.format.fields("value")?.expect("fields");
        let mut edited = [&v.payloads[start][..], &v.payloads[0]].concat();
        for (i, b) in edits {
            let at = i.index(edited.len());
            edited[at] = b;
        }
        for fields in [&fields[..], &fields[..3], &[Field::new("buyer", Type::Json)]] {
            let d = decode(&v.format, fields, &[&edited, &noise]);
            for (row, _) in &d.bad {
                prop_assert!(d.columns.iter().all(|c| c.is_null(*row)));
            }
            prop_assert!(d.columns.iter().all(|c| c.len() == 2));
        }
        // Descriptors are the user's, and may be broken all the same.
        let Format::Protobuf { descriptors, message } = &v.format else {
            unreachable!("a Protobuf format")
        };
        let mut broken = descriptors.clone();
        let at = start * 97 + noise.len();
        broken[at] ^= noise.first().copied().unwrap_or(1);
        if let Ok(set) = DescriptorSet::parse(&broken, message) {
            let _ = set.fields();
        }
    }
}

/// Wrapper types, which proto3 used for nullable values before `optional`.
#[test]
fn wrappers_are_their_values() {
    // message M { google.protobuf.StringValue s = 1; google.protobuf.Int64Value n = 2; }, both
    // wrappers with `value = 1`.
    let text = |number: u32, s: &str| {
        let mut out = Vec::new();
        wire::put_tag(number, 2, &mut out);
        wire::put_varint(s.len() as u64, &mut out);
        [out, s.as_bytes().to_vec()].concat()
    };
    let part = |number: u32, inner: Vec<u8>| {
        let mut out = Vec::new();
        wire::put_tag(number, 2, &mut out);
        wire::put_varint(inner.len() as u64, &mut out);
        [out, inner].concat()
    };
    let field = |name: &str, number: u8, kind: u8, of: &str| {
        let mut f = [text(1, name), vec![0x18, number, 0x20, 1, 0x28, kind]].concat();
        if !of.is_empty() {
            f.extend(text(6, of));
        }
        part(2, f)
    };
    let message = |name: &str, fields: Vec<u8>| part(4, [text(1, name), fields].concat());

    let wrappers = [
        text(2, "google.protobuf"),
        message("StringValue", field("value", 1, 9, "")),
        message("Int64Value", field("value", 1, 3, "")),
        text(12, "proto3"),
    ];
    let fields = [
        field("s", 1, 11, ".google.protobuf.StringValue"),
        field("n", 2, 11, ".google.protobuf.Int64Value"),
    ]
    .concat();
    let descriptors =
        [part(1, wrappers.concat()), part(1, [message("M", fields), text(12, "proto3")].concat())]
            .concat();

    let f = Format::Protobuf { descriptors, message: "M".to_owned() };
    let names: Vec<String> =
        f.fields("").expect("a message").expect("fields").into_iter().map(|f| f.name).collect();
    assert_eq!(names, ["s.value", "n.value"]);

    let fields = [Field::new("s", Type::String), Field::new("n", Type::Int)];
    let rows: [&[u8]; 3] = [b"\x0a\x03\x0a\x01a\x12\x02\x08\x05", b"\x0a\x00\x12\x00", b""];
    let d = decode(&f, &fields, &rows);
    assert_eq!(d.bad, []);
    assert_eq!(
        [0, 1, 2].map(|i| row(&fields, &d, i)),
        [json!({"s": "a", "n": 5}), json!({"s": "", "n": 0}), json!({"s": null, "n": null})]
    );

    let (mut out, mut ends) = (Vec::new(), Vec::new());
    f.encoder(&fields)
        .expect("an encoder")
        .encode(&d.columns, &mut out, &mut ends)
        .expect("encoded");
    assert_eq!((out, ends), (rows.concat(), vec![9, 13, 13]));
    assert!(f.decoder(&[Field::new("s", Type::Int)]).is_err());

    // Money as text, every digit of it.
    let money = [Field::new("s", Type::Decimal { precision: 5, scale: 2 })];
    let d = decode(&f, &money, &[b"\x0a\x06\x0a\x0412.5", b"\x0a\x03\x0a\x01x"]);
    assert_eq!((row(&money, &d, 0), d.bad.len()), (json!({"s": "12.50"}), 1));
    let mut out = Vec::new();
    f.encoder(&money)
        .expect("an encoder")
        .encode(&[d.columns[0].slice(0, 1)], &mut out, &mut Vec::new())
        .expect("encoded");
    assert_eq!(out, b"\x0a\x07\x0a\x0512.50");
}
