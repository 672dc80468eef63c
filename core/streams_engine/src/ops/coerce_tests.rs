//! Tests of coercion from each Arrow representation, and of its error messages.

use super::*;
use arrow_array::builder::{ListViewBuilder, MapBuilder, StringBuilder, UInt32Builder};
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::*;

fn texts(c: &ArrayRef) -> Vec<Option<&str>> {
    c.as_string::<i32>().iter().collect()
}
fn ints(c: &ArrayRef) -> Vec<Option<i64>> {
    c.as_primitive::<Int64Type>().iter().collect()
}
fn list(of: Type) -> Type {
    Type::List(Box::new(of))
}
fn arc(a: impl Array + 'static) -> ArrayRef {
    Arc::new(a)
}

#[test]
fn a_column_without_a_value_is_of_any_type() {
    for ty in [
        "bool",
        "int",
        "float",
        "string",
        "bytes",
        "timestamp",
        "json",
        "list<int>",
        "list<list<json>>",
    ] {
        let ty = Type::parse(ty).unwrap();
        let made = column(&arc(NullArray::new(2)), &ty).unwrap();
        assert_eq!((made.data_type(), made.null_count()), (&ty.arrow(), 2));
    }
    let of = Arc::new(Field::new("x", DataType::Null, true));
    let nulls =
        ListArray::new(of, OffsetBuffer::from_lengths([2, 0]), arc(NullArray::new(2)), None);
    let made = column(&arc(nulls), &list(Type::String)).unwrap();
    assert_eq!(
        (made.as_list::<i32>().value(0).null_count(), made.as_list::<i32>().value_length(1)),
        (2, 0)
    );
}

#[test]
fn numbers_fit_or_are_errors() {
    let one = |c: ArrayRef, ty: &Type| column(&c, ty).map(|c| ints(&c));
    assert_eq!(
        one(arc(UInt64Array::from(vec![Some(7), None])), &Type::Int),
        Ok(vec![Some(7), None])
    );
    let e = one(arc(UInt64Array::from(vec![1, u64::MAX])), &Type::Int);
    assert_eq!(e, Err("with 18446744073709551615 in row 1, which is not a 64-bit int".to_owned()));
    // pandas makes floats of integers as soon as one is missing.
    assert_eq!(
        one(arc(Float64Array::from(vec![Some(2.0), None, Some(-0.0)])), &Type::Int),
        Ok(vec![Some(2), None, Some(0)])
    );
    let e = one(arc(Float64Array::from(vec![2.0, 2.5])), &Type::Int);
    assert_eq!(e, Err("with 2.5 in row 1, which is not a 64-bit int".to_owned()));
    // DuckDB's sum() of integers is a decimal without a fraction.
    let sum = |v: Vec<i128>, scale| {
        arc(Decimal128Array::from(v).with_precision_and_scale(38, scale).unwrap())
    };
    assert_eq!(one(sum(vec![5, -6], 0), &Type::Int), Ok(vec![Some(5), Some(-6)]));
    assert_eq!(one(sum(vec![500], 2), &Type::Int), Ok(vec![Some(5)]));
    assert_eq!(
        one(sum(vec![500, 501], 2), &Type::Int),
        Err("with 5.01 in row 1, which is not a 64-bit int".to_owned())
    );
    assert!(one(sum(vec![1 << 70], 0), &Type::Int).is_err());
    let seconds = arc(TimestampSecondArray::from(vec![i64::MAX / 10]));
    assert!(
        column(&seconds, &Type::Timestamp)
            .unwrap_err()
            .ends_with("in row 0, which is not a timestamp")
    );
}

#[test]
fn the_same_values_laid_out_otherwise() {
    let words: DictionaryArray<Int32Type> = vec!["a", "b", "a"].into_iter().collect();
    assert_eq!(
        texts(&column(&arc(words), &Type::String).unwrap()),
        [Some("a"), Some("b"), Some("a")]
    );
    let runs = RunArray::<Int32Type>::try_new(
        &Int32Array::from(vec![2, 3]),
        &UInt32Array::from(vec![7, 8]),
    )
    .unwrap();
    assert_eq!(ints(&column(&arc(runs), &Type::Int).unwrap()), [Some(7), Some(7), Some(8)]);

    let fixed = FixedSizeListArray::from_iter_primitive::<Int32Type, _, _>(
        [Some([Some(1), Some(2)]), None, Some([None, Some(3)])],
        2,
    );
    let mut view = ListViewBuilder::new(UInt32Builder::new());
    view.append_value([Some(1), Some(2)]);
    view.append_null();
    view.append_value([None, Some(3)]);
    for c in
        [arc(fixed.clone()), arc(view.finish()), column(&arc(fixed), &list(Type::Int)).unwrap()]
    {
        let made = column(&c, &list(Type::Int)).unwrap();
        let made = made.as_list::<i32>();
        assert_eq!(
            (ints(&made.value(0)), made.is_null(1), ints(&made.value(2))),
            (vec![Some(1), Some(2)], true, vec![None, Some(3)])
        );
        // Of a part only its own elements are looked at.
        let part = column(&c.slice(2, 1), &list(Type::Int)).unwrap();
        assert_eq!(ints(&part.as_list::<i32>().value(0)), [None, Some(3)]);
    }
    let e = column(&arc(Time32SecondArray::from(vec![1])), &Type::Int).unwrap_err();
    assert_eq!(e, "as Time32(s), but it is declared as int");
}

#[test]
fn json_is_checked_or_made() {
    let json = |c: ArrayRef| column(&c, &Type::Json);
    let good = arc(LargeStringArray::from(vec![
        Some(r#"{"a": [1, "x"]}"#),
        None,
        Some("null"),
        Some(" 5"),
    ]));
    assert_eq!(
        texts(&json(good).unwrap()),
        [Some(r#"{"a": [1, "x"]}"#), None, Some("null"), Some(" 5")]
    );

    for bad in ["hello", r#""a", "admin": true"#, "", "{\"a\":1", "NaN"] {
        let e = json(arc(StringArray::from(vec!["1", bad]))).unwrap_err();
        assert!(e.contains("in row 1, which is not JSON"), "{e}");
    }
    let e = column(
        &arc(ListArray::from_iter_primitive::<Int32Type, _, _>([Some([Some(1)])])),
        &Type::String,
    )
    .unwrap_err();
    assert!(e.contains("but it is declared as string"), "{e}");

    let mut map = MapBuilder::new(None, UInt32Builder::new(), StringBuilder::new());
    map.keys().append_value(7);
    map.values().append_value("q\"");
    map.append(true).unwrap();
    map.append(true).unwrap();
    let nested = StructArray::from(vec![
        (
            Arc::new(Field::new("n\"", DataType::Int32, true)),
            arc(Int32Array::from(vec![Some(1), None])),
        ),
        (
            Arc::new(Field::new("m", map.finish_cloned().data_type().clone(), true)),
            arc(map.finish()),
        ),
        (Arc::new(Field::new("none", DataType::Null, true)), arc(NullArray::new(2))),
    ]);
    assert_eq!(
        texts(&json(arc(nested.clone())).unwrap()),
        [
            Some(r#"{"n\"":1,"m":{"7":"q\""},"none":null}"#),
            Some(r#"{"n\"":null,"m":{},"none":null}"#)
        ]
    );

    assert_eq!(
        texts(&json(arc(nested).slice(1, 1)).unwrap()),
        [Some(r#"{"n\"":null,"m":{},"none":null}"#)]
    );
    assert_eq!(
        texts(&json(arc(BooleanArray::from(vec![Some(true), None]))).unwrap()),
        [Some("true"), None]
    );
    assert!(
        json(arc(DurationSecondArray::from(vec![1])))
            .unwrap_err()
            .ends_with("but it is declared as json")
    );
}
