//! The calls with a `numeric` whose values have their own scales. Other exact numbers are converted
//! to it, and it is converted to a float beside one.

use super::super::Typed;
use super::super::literals::int;
use super::coercion::is_untyped;
use super::kernel;
use crate::Postgres;
use SqlType::{Float, Int, Numeric};
use wellhead_base::Result;
use wellhead_expr::decimal::DIGITS_MAX;
use wellhead_expr::expr::functions;
use wellhead_expr::logical::SqlType;

/// They take only floats.
#[rustfmt::skip]
const OF_FLOATS: &[&str] = &[
    "acos", "asin", "atan", "atan2", "cbrt", "cos", "cosh", "cot", "degrees", "radians", "sin",
    "sinh", "tan", "tanh",
];

/// The scale of their result depends on the values of their arguments.
const OF_ANY_SCALE: [&str; 8] = ["/", "^", "exp", "ln", "log", "log10", "pow", "sqrt"];

/// A result that is rounded to at most this many places has that scale in its type. Data frames and
/// Parquet files then have it too.
const TYPED_PLACES_MAX: u8 = 6;

/// A value that is equal and sorts as this one does, whatever its scale.
pub(in crate::typing) fn key(value: Typed) -> Typed {
    kernel("_pg_numeric_key", [value.expr], SqlType::Bytes)
}

fn is_exact(value: &Typed) -> bool {
    is_untyped(value) || value.ty.is_numeric() && !value.ty.is_float()
}

/// The decimal places of each result of a call, if it is known to have few.
fn typed_places(name: &str, args: &[Typed]) -> Option<u8> {
    let places = match (name, args) {
        ("floor" | "ceil", _) => 0,
        ("round" | "trunc", [_, places]) => super::constant_int(&places.expr)?.max(0),
        _ => return None,
    };
    u8::try_from(places).ok().filter(|places| *places <= TYPED_PLACES_MAX)
}

impl Postgres {
    /// Converts the decimals of a quotient, a root or the like, so that it has PostgreSQL's digits.
    /// Without that, a quotient has one scale in all rows, and the others are floats.
    pub fn with_own_scales(&self, name: &str, args: Vec<Typed>) -> Result<Vec<Typed>> {
        let name = functions::canonical(name);
        if !OF_ANY_SCALE.contains(&name) || !args.iter().all(is_exact) {
            return Ok(args);
        }

        let has_base = name == "log" && args.len() == 2;
        let convert = |arg: Typed| match arg.ty {
            SqlType::Decimal { .. } => self.convert(arg, &Numeric),
            _ if has_base => self.convert(arg, &Numeric),
            _ => Ok(arg),
        };
        args.into_iter().map(convert).collect()
    }

    /// None leaves the call to the rules for other types.
    pub(super) fn numeric_call(&self, name: &str, args: &[Typed]) -> Option<Result<Typed>> {
        let name = functions::canonical(name);
        let has_numeric = args.iter().any(|arg| arg.ty == Numeric);

        let is_whole = |value: &Typed| value.ty == Int || is_untyped(value);

        let (function, ty, types): (_, _, &[SqlType]) = match (name, args) {
            ("trim_scale", [value]) if is_exact(value) => (name, Numeric, &[Numeric]),
            ("scale", [value]) if is_exact(value) => (name, SqlType::Integer, &[Numeric]),
            _ if !has_numeric => return None,

            _ if OF_FLOATS.contains(&name) => return Some(self.of_floats(name, args)),
            ("+" | "-" | "*" | "/" | "%", [a, b]) if a.ty.is_float() || b.ty.is_float() => {
                return Some(self.of_floats(name, args));
            }
            _ if !args.iter().all(is_exact) => return None,

            ("+", [_, _]) => ("numeric_add", Numeric, &[Numeric, Numeric]),
            ("-", [_, _]) => ("numeric_sub", Numeric, &[Numeric, Numeric]),
            ("*", [_, _]) => ("numeric_mul", Numeric, &[Numeric, Numeric]),
            ("/", [_, _]) => ("numeric_div", Numeric, &[Numeric, Numeric]),
            ("%", [_, _]) => ("numeric_mod", Numeric, &[Numeric, Numeric]),
            ("div", [_, _]) => ("numeric_div_trunc", Numeric, &[Numeric, Numeric]),
            ("pow" | "^", [_, _]) => ("numeric_power", Numeric, &[Numeric, Numeric]),
            ("sqrt", [_]) => ("numeric_sqrt", Numeric, &[Numeric]),
            ("exp", [_]) => ("numeric_exp", Numeric, &[Numeric]),
            ("ln", [_]) => ("numeric_ln", Numeric, &[Numeric]),
            ("log" | "log10", [value]) => {
                return self.numeric_call("log", &[int(10), value.clone()]);
            }
            ("log", [_, _]) => ("numeric_log", Numeric, &[Numeric, Numeric]),
            ("neg", [_]) => ("numeric_neg", Numeric, &[Numeric]),
            ("abs", [_]) => ("numeric_abs", Numeric, &[Numeric]),
            ("sign", [_]) => ("numeric_sign", Numeric, &[Numeric]),
            ("floor", [_]) => ("numeric_floor", Numeric, &[Numeric]),
            ("ceil", [_]) => ("numeric_ceil", Numeric, &[Numeric]),
            ("round" | "trunc", [value]) => {
                return self.numeric_call(name, &[value.clone(), int(0)]);
            }
            ("round", [_, places]) if is_whole(places) => {
                ("numeric_round", Numeric, &[Numeric, Int])
            }
            ("trunc", [_, places]) if is_whole(places) => {
                ("numeric_trunc", Numeric, &[Numeric, Int])
            }
            _ => return None,
        };

        let converted =
            args.iter().zip(types).map(|(arg, ty)| Ok(self.convert(arg.clone(), ty)?.expr));
        let call = |args: Vec<_>| wellhead_expr::expr::call(format!("_pg_{function}"), args);
        let value = converted.collect::<Result<_>>().map(|args| Typed::new(call(args), ty));

        let Some(scale) = typed_places(name, args) else { return Some(value) };
        let fixed = SqlType::Decimal { precision: DIGITS_MAX, scale };
        Some(value.and_then(|value| self.convert(value, &fixed)))
    }

    fn of_floats(&self, name: &str, args: &[Typed]) -> Result<Typed> {
        let convert = |arg: &Typed| match arg.ty {
            Numeric => self.convert(arg.clone(), &Float),
            _ => Ok(arg.clone()),
        };
        self.call(name, args.iter().map(convert).collect::<Result<_>>()?)
    }
}
