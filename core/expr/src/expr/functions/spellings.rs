//! The spellings of a builder's string that have PostgreSQL's meaning since release 0.6.0.
//!
//! A string is parsed before its types are known, so each spelling is a function that chooses by
//! them. Stored plans keep the earlier meaning, because they name the engine's functions.

use super::{Args, BoundCall, Function, find, nested, row};
use crate::types::Type;
use wellhead_base::Result;

pub const DIVIDE: &str = "_sql_divide";
pub const SUBSCRIPT: &str = "_sql_subscript";
pub const TO_TIMESTAMP: &str = "_sql_to_timestamp";
pub const TO_HEX: &str = "_sql_to_hex";

/// Each function with its spelling, and the call that has the meaning and the state of 0.5.0.
pub const CHANGED: [(&str, &str, &str); 4] = [
    (DIVIDE, "a / b", "divide(a, b)"),
    (SUBSCRIPT, "list[n]", "list_get(list, n), or json_get(column, '$.path[n]') in a longer path,"),
    (TO_TIMESTAMP, "to_timestamp(n)", "timestamp(n)"),
    (TO_HEX, "to_hex(x)", "hex(x)"),
];

pub(super) const TABLE: &[Function] = &[
    row(DIVIDE, &[], (2, 2), "_sql_divide(a, b): a / b, which truncates integers", |args| {
        let are_ints = (0..2).all(|at| args.ty(at) == Some(&Type::Int));
        bind_as(if are_ints { "div" } else { "/" }, args)
    }),
    row(SUBSCRIPT, &[], (2, 2), "_sql_subscript(a, n): a[n], where a list starts at 1", |args| {
        nested::element(args, true)
    }),
    row(TO_TIMESTAMP, &[], (1, 1), "_sql_to_timestamp(a): a number is seconds", |args| {
        bind_as("to_timestamp_seconds", args)
    }),
    row(TO_HEX, &[], (1, 1), "_sql_to_hex(n): an int in base 16", |args| {
        bind_as("_pg_to_hex", args)
    }),
];

fn bind_as(name: &str, args: &mut Args<'_>) -> Result<BoundCall> {
    (find(name)?.bind)(args)
}

#[cfg(test)]
mod tests {
    use crate::Schema;
    use crate::chunk::Chunk;
    use crate::expr::{Bound, Expr};

    fn value(e: &Expr) -> String {
        let row = Chunk::new(Schema::new(Vec::new(), 0).unwrap(), Vec::new(), vec![0]);
        let value = Bound::new(e, &row.schema).unwrap().eval(&row).unwrap();
        arrow_cast::display::array_value_to_string(&value, 0).unwrap()
    }

    #[test]
    fn a_builders_string_has_the_meaning_of_postgres() {
        for (text, same) in [
            ("7 / 2", "3"),
            ("-7 / 2", "-3"),
            ("7 / CAST(2 AS float)", "3.5"),
            ("divide(7, 2)", "3.5"),
            ("[5, 6][1]", "5"),
            ("[5, 6][0] IS NULL AND [5, 6][-1] IS NULL AND [5, 6][3] IS NULL", "true"),
            ("[{'a': [5, 6]}][1].a[2]", "6"),
            ("CAST('{\"a\": [5, 6]}' AS json)['a'][0]", "5"),
            ("map_of(0, 'x')[0]", "'x'"),
            ("array_transform([7], x -> x / 2)[1]", "3"),
            ("to_timestamp(1.5)", "to_timestamp_millis(1500)"),
            ("to_timestamp('2024-01-31')", "TIMESTAMP '2024-01-31'"),
            ("to_hex(255)", "'ff'"),
        ] {
            let written = Expr::parse_sql(text).unwrap();
            assert_eq!(value(&written), value(&Expr::parse(same).unwrap()), "{text}");
            assert_eq!(Expr::parse(&written.to_string()).unwrap(), written, "{text}");
        }
    }

    #[test]
    fn the_other_spellings_keep_their_plans() {
        for (text, earlier) in [
            ("divide(a, b)", "a / b"),
            ("a / 2.0", "a / 2.0"),
            ("list_get(l, 0)", "l[0]"),
            ("json_get(j, '$.a[0].b')", "j.a[0].b"),
            ("j['a'].b -> 0", "j['a'].b -> 0"),
            ("to_timestamp(s, '%Y')", "to_timestamp(s, '%Y')"),
            ("timestamp(n)", "to_timestamp(n)"),
            ("hex(s)", "to_hex(s)"),
        ] {
            assert_eq!(Expr::parse_sql(text).unwrap(), Expr::parse(earlier).unwrap(), "{text}");
        }
    }
}
