//! Tests of the single-column formats and of behaviour common to all formats.

use super::*;
use arrow_array::StringArray;
use arrow_array::cast::AsArray;

/// One value of a column as JSON, so that columns can be compared with what serde_json reads. Bytes
/// are base64, and json is read again.
pub(super) fn cell(ty: &Type, column: &ArrayRef, row: usize) -> serde_json::Value {
    if column.is_null(row) {
        return serde_json::Value::Null;
    }
    match ty {
        Type::Bool => column.as_boolean().value(row).into(),
        Type::Int | Type::Timestamp | Type::Micros { .. } => integers(column)[row].into(),
        Type::Numeric => unreachable!("no test has it"),
        Type::Float => column.as_primitive::<arrow_array::types::Float64Type>().value(row).into(),
        Type::Decimal { scale, .. } => {
            let units = column.as_primitive::<arrow_array::types::Decimal128Type>().value(row);
            wellhead_expr::Decimal::new(units, *scale)
                .expect("a column holds no more digits")
                .to_string()
                .into()
        }
        Type::String => column.as_string::<i32>().value(row).into(),
        Type::Json => serde_json::from_str(column.as_string::<i32>().value(row))
            .expect("a json column holds JSON"),
        Type::Bytes => BASE64.encode(column.as_binary::<i32>().value(row)).into(),
        Type::List(of) => {
            let items = column.as_list::<i32>().value(row);
            (0..items.len()).map(|i| cell(of, &items, i)).collect()
        }
        Type::Struct(_) | Type::Map(..) => {
            let mut text = Vec::new();
            write_json(ty, column, row, &mut text);
            serde_json::from_slice(&text).expect("JSON")
        }
    }
}

fn decode(format: &Format, ty: Type, payloads: &[Option<&[u8]>]) -> Decoded {
    format.decoder(&[Field::new("x", ty)]).expect("the format holds that type").decode(payloads)
}

#[test]
fn one_column_formats_return_what_they_wrote() {
    let ints: ArrayRef = Arc::new(arrow_array::Int64Array::from(vec![
        Some(1),
        None,
        Some(-5),
        Some(i64::from(i32::MAX)),
    ]));
    let floats: ArrayRef =
        Arc::new(arrow_array::Float64Array::from(vec![Some(1.5), None, Some(-0.0), Some(1e300)]));
    let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("é"), None, Some(""), Some("x")]));
    let bytes: ArrayRef = Arc::new(arrow_array::BinaryArray::from(vec![
        Some(&b"\xff"[..]),
        None,
        Some(b""),
        Some(b"x"),
    ]));
    let bools: ArrayRef =
        Arc::new(arrow_array::BooleanArray::from(vec![Some(true), None, Some(false), Some(true)]));
    let times: ArrayRef = Arc::new(arrow_array::TimestampMillisecondArray::from(vec![
        Some(1),
        None,
        Some(-5),
        Some(1_700_000_000_123),
    ]));

    for (format, ty, column, first) in [
        (Format::Raw, Type::Bytes, &bytes, &b"\xff"[..]),
        (Format::Text, Type::String, &texts, "é".as_bytes()),
        (Format::Text, Type::Int, &ints, b"1"),
        (Format::Text, Type::Float, &floats, b"1.5"),
        (Format::Text, Type::Bool, &bools, b"true"),
        (Format::Text, Type::Timestamp, &times, b"1970-01-01T00:00:00.001Z"),
        (Format::Int64, Type::Int, &ints, b"\0\0\0\0\0\0\0\x01"),
        (Format::Int64, Type::Timestamp, &times, b"\0\0\0\0\0\0\0\x01"),
        (Format::Int32, Type::Int, &ints, b"\0\0\0\x01"),
        (Format::Double, Type::Float, &floats, b"\x3f\xf8\0\0\0\0\0\0"),
    ] {
        let (mut out, mut ends) = (Vec::new(), Vec::new());
        let field = [Field::new("x", ty.clone())];
        let mut encoder = format.encoder(&field).expect("an encoder");
        encoder.encode(std::slice::from_ref(column), &mut out, &mut ends).expect("encoded");
        assert_eq!(&out[..ends[0]], first, "{format:?} {ty}");
        assert!(ends[1] == ends[0] && encoder.null_is_none(), "a null has no bytes");

        let mut from = 0;
        let payloads: Vec<Option<&[u8]>> = ends
            .iter()
            .enumerate()
            .map(|(row, end)| {
                let p = column.is_valid(row).then(|| &out[from..*end]);
                from = *end;
                p
            })
            .collect();
        let d = decode(&format, ty.clone(), &payloads);
        assert_eq!(d.bad, vec![], "{format:?} {ty}");
        assert_eq!(&d.columns[0], column, "{format:?} {ty}");

        // Releases before wrote a null as no bytes.
        let d = decode(&format, ty.clone(), &[Some(b"")]);
        assert_eq!(
            (d.bad.len(), d.columns[0].is_null(0)),
            (0, !matches!(ty, Type::String | Type::Bytes)),
            "{format:?} {ty}"
        );
    }
}

/// Consoles and editors of Windows put one before the first line, which becomes a record.
#[test]
fn a_byte_order_mark_is_no_part_of_a_value() {
    for (format, ty, payload) in [
        (Format::Text, Type::String, "\u{feff}12"),
        (Format::Text, Type::Int, "\u{feff}12"),
        (Format::Csv { delimiter: ',' }, Type::Int, "\u{feff}\"12\",x"),
        (Format::Json, Type::Int, "\u{feff}{\"x\":12}"),
    ] {
        let d = decode(
            &format,
            ty.clone(),
            &[Some(payload.as_bytes()), Some(payload.trim_start_matches('\u{feff}').as_bytes())],
        );
        assert_eq!(d.bad, vec![], "{format:?} {ty}");
        let want = if ty == Type::Int { serde_json::Value::from(12) } else { "12".into() };
        assert_eq!(
            [cell(&ty, &d.columns[0], 0), cell(&ty, &d.columns[0], 1)],
            [want.clone(), want],
            "{format:?} {ty}"
        );
    }
}

#[test]
fn unreadable_records_have_reasons() {
    for (format, ty, payload, why) in [
        (Format::Int64, Type::Int, &b"1234"[..], "found 4 bytes, expected 8 for an integer"),
        (Format::Int32, Type::Int, b"123", "found 3 bytes, expected 4 for an integer of 32 bits"),
        (Format::Double, Type::Float, b"123456789", "found 9 bytes, expected 8 for a double"),
        (Format::Text, Type::String, b"ab\xff", "not UTF-8 at byte 2"),
        (Format::Text, Type::Int, b"12a", "\"12a\" is not an integer of 64 bits"),
        (Format::Text, Type::Int, b" ", "\" \" is not an integer of 64 bits"),
        (
            Format::Text,
            Type::Int,
            b"9223372036854775808",
            "\"9223372036854775808\" is not an integer of 64 bits",
        ),
        (Format::Text, Type::Float, b"1,5", "\"1,5\" is not a number"),
        (Format::Text, Type::Bool, b"yes", "\"yes\" is not true or false"),
        (
            Format::Text,
            Type::Timestamp,
            b"noon",
            "\"noon\" is not a timestamp (ISO 8601, or milliseconds)",
        ),
        (Format::Text, Type::Json, b"{", "not JSON: ends too early at byte 1"),
    ] {
        let d = decode(&format, ty, &[Some(payload), None]);
        assert_eq!(d.bad, [(0, why.to_owned())], "{format:?}");
        assert!(d.columns[0].is_null(0) && d.columns[0].is_null(1));
    }
}

#[test]
fn a_format_refuses_columns_it_cannot_hold() {
    let message = |f: Format, fields: &[Field]| {
        f.decoder(fields).err().expect("an error").message().to_owned()
    };
    let x = |ty| Field::new("x", ty);
    assert_eq!(
        message(Format::Int64, &[x(Type::String)]),
        "the format int64 holds int or timestamp, and column \"x\" is string"
    );
    assert_eq!(
        message(Format::Raw, &[x(Type::Bytes), Field::new("y", Type::Bytes)]),
        "the format raw holds one column, not 2: x, y"
    );
    let big: ArrayRef = Arc::new(arrow_array::Int64Array::from(vec![1 << 40]));
    let e = Format::Int32.encoder(&[x(Type::Int)]).expect("an encoder").encode(
        &[big],
        &mut Vec::new(),
        &mut Vec::new(),
    );
    assert_eq!(
        e.expect_err("too big").message(),
        "1099511627776 of column \"x\" does not fit the 32 bits of the format int32"
    );
    let text: ArrayRef = Arc::new(StringArray::from(vec!["a"]));
    let e = Format::Json.encoder(&[x(Type::Int)]).expect("an encoder").encode(
        &[text],
        &mut Vec::new(),
        &mut Vec::new(),
    );
    assert_eq!(
        e.expect_err("another type").message(),
        "column \"x\" is Utf8, but the encoder writes int"
    );
}

#[test]
fn an_inferred_format_keeps_its_stored_form() {
    let layer = |of| serde_json::json!({"time_units": {"of": of, "units": {}}});
    let inferred = layer(layer("json".into()));
    let with_outliers = (Format::Json.inferred().with_outliers(), layer(inferred.clone()));
    for (format, stored) in [(Format::Json.inferred(), inferred), with_outliers] {
        assert_eq!(serde_json::to_value(&format).unwrap(), stored);
        assert_eq!(serde_json::from_value::<Format>(stored).unwrap(), format);
    }
}
