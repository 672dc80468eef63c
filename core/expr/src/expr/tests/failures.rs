//! Which failures are counted, and the integers of JSON.

use super::*;
use crate::failures::FailureScope;

fn evaluate(text: &str, chunk: &Chunk) -> (String, String) {
    let scope = FailureScope::enter();
    let (rows, _) = run(&Expr::parse(text).unwrap(), chunk).expect(text);
    let failures = scope.take();
    let counted = failures.iter().map(|f| format!("{} {:?} {}", f.count, f.kind, f.example));
    (rows, counted.collect::<Vec<_>>().join("; "))
}

#[test]
fn a_failure_is_counted_unless_its_row_is_discarded() {
    for (text, want) in [
        ("a + b + 1", "1 Overflow 9223372036854775807 + 3"),
        ("a / b", "1 DivisionByZero -7.0 / 0.0"),
        ("div(-a - 1, -1)", "1 Overflow div(-9223372036854775808, -1)"),
        ("t::int", "2 Conversion CAST('ell' AS int)"),
        ("sqrt(a)", "1 InvalidArgument sqrt(-7.0)"),
        ("j.s > 1", "1 Conversion CAST('\"hi\"' AS float)"),
        ("l::int[]", "3 Conversion CAST('u' AS int)"),
        ("transform(l, v -> v::int)", "3 Conversion CAST('u' AS int)"),
        ("1 % 0 + 1", "4 DivisionByZero 1 % 0"),
        ("coalesce(1 % 0, 5)", "4 DivisionByZero 1 % 0"),
        ("coalesce(a % b, 0) > 0 AND a < 0", "1 DivisionByZero -7 % 0"),
        ("coalesce(a, 1 % 0)", "1 DivisionByZero 1 % 0"),
        ("if(b = 3, t::int, 0)", "1 Conversion CAST(' true ' AS int)"),
        ("if(b = 3, l::int[], NULL)", "1 Conversion CAST('w' AS int)"),
        ("if(b = 3, transform(l, v -> v::int), NULL)", "1 Conversion CAST('w' AS int)"),
        ("CASE WHEN b = 0 THEN 0 WHEN a % b > 0 THEN a % b ELSE 1 % b END", ""),
        ("b != 0 AND a / b > 1", ""),
        ("a / b > 1 OR b = 0", ""),
        ("a / nullif(b, 0) + NULL", ""),
        ("j.n::int + j.n + j.missing", ""),
        ("_try(t::int) + _try('x'::int)", ""),
    ] {
        assert_eq!(evaluate(text, &chunk()).1, want, "{text}");
    }
}

#[test]
fn integers_of_json_are_exact_or_counted() {
    let ids = StringArray::from(vec!["1712238412889623559", "1712238412889623560", "2.5"]);
    let schema = Schema::new(vec![Field::new("j", Type::Json)], 0).unwrap();
    let chunk = Chunk::new(schema, vec![Arc::new(ids)], vec![0; 3]);
    for (text, want) in [
        ("j = ID", "true | false | false"),
        ("j > DECIMAL 'ID.0'", "false | true | false"),
        ("j IN (ID, 2.5, 3, 4, 5)", "true | false | true"),
        ("j BETWEEN 3 AND ID", "true | false | false"),
        ("j IS DISTINCT FROM ID", "false | true | true"),
        ("nullif(j, ID)", "null | 1712238412889623560 | 2.5"),
        ("j % 10", "9.0 | 0.0 | 2.5"),
        ("j - 1 = ID", "false | true | false"),
        ("coalesce(j, 0) = ID", "true | false | false"),
        ("greatest(j, ID) - ID", "0.0 | 1.0 | 0.0"),
        ("if(j > 0, abs(-j), 0)::int", "1712238412889623559 | 1712238412889623560 | 2"),
    ] {
        let text = text.replace("ID", "1712238412889623559");
        assert_eq!(evaluate(&text, &chunk), (want.into(), String::new()), "{text}");
    }
    for text in ["j + 0", "coalesce(j, 0)", "[j, 1]"] {
        assert_eq!(evaluate(text, &chunk).1, "2 Rounded 1712238412889623559", "{text}");
    }
    assert_eq!(evaluate("j % 0", &chunk).0, "null | null | null");
}
