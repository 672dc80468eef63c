//! Reads `NaN` and `Infinity`, which Python and JavaScript write although JSON lacks them, as null.

use wellhead_expr::decode::scan::non_finite;

/// The value with null in their place, and how many of them were infinite. None: it has none.
pub fn replace_with_null(json: &[u8]) -> Option<(Vec<u8>, u64)> {
    let (mut out, mut infinite) = (Vec::new(), 0);
    let (mut text, mut escape, mut from, mut at) = (false, false, 0, 0);
    while let Some(b) = json.get(at) {
        if text {
            text = escape || *b != b'"';
            escape = !escape && *b == b'\\';
        } else if *b == b'"' {
            text = true;
        } else if let Some((word, value)) = non_finite(&json[at..]) {
            out.extend_from_slice(&json[from..at]);
            out.extend_from_slice(b"null");
            infinite += u64::from(value.is_infinite());
            at += word.len();
            from = at;
            continue;
        }
        at += 1;
    }
    out.extend_from_slice(&json[from..]);
    (from > 0).then_some((out, infinite))
}

#[cfg(test)]
mod tests {
    use super::replace_with_null;

    #[test]
    fn non_finite_numbers_are_null() {
        for (json, want, infinite) in [
            (r#"{"a":NaN,"b":"NaN"}"#, r#"{"a":null,"b":"NaN"}"#, 0),
            (r#"{"\"NaN":[-Infinity, Infinity]}"#, r#"{"\"NaN":[null, null]}"#, 2),
            ("NaN", "null", 0),
        ] {
            assert_eq!(
                replace_with_null(json.as_bytes()),
                Some((want.as_bytes().to_vec(), infinite)),
                "{json}"
            );
        }
        assert_eq!(replace_with_null(br#"{"a":"Infinity\\","b":1}"#), None);
    }
}
