//! The calls with a `numeric` whose values have their own scales. Other exact numbers are converted
//! to it, and it is converted to a float beside one.

use super::super::Typed;
use super::super::literals::int;
use super::coercion::is_untyped;
use super::kernel;
use crate::Postgres;
use SqlType::{Float, Int, Numeric};
use wellhead_base::Result;
use wellhead_expr::expr::functions;
use wellhead_expr::logical::SqlType;

/// They take floats, and PostgreSQL has no exact variants that we compute.
#[rustfmt::skip]
const OF_FLOATS: &[&str] = &[
    "acos", "asin", "atan", "atan2", "cbrt", "cos", "cosh", "cot", "degrees", "exp", "ln", "log10",
    "radians", "sin", "sinh", "sqrt", "tan", "tanh",
];

/// A value that is equal and sorts as this one does, whatever its scale.
pub(in crate::typing) fn key(value: Typed) -> Typed {
    kernel("_pg_numeric_key", [value.expr], SqlType::Bytes)
}

fn is_exact(value: &Typed) -> bool {
    is_untyped(value) || value.ty.is_numeric() && !value.ty.is_float()
}

fn whole_constant(value: &Typed) -> Option<i64> {
    let text = super::arithmetic::constant_text(value)?;
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    if fraction.bytes().all(|digit| digit == b'0') { whole.parse().ok() } else { None }
}

impl Postgres {
    /// None leaves the call to the rules for other types.
    pub(super) fn numeric_call(&self, name: &str, args: &[Typed]) -> Option<Result<Typed>> {
        let name = functions::canonical(name);
        let has_numeric = args.iter().any(|arg| arg.ty == Numeric);
        let is_decimal = |value: &Typed| matches!(value.ty, Numeric | SqlType::Decimal { .. });
        let is_whole = |value: &Typed| value.ty == Int || is_untyped(value);

        let (function, ty, types): (_, _, &[SqlType]) = match (name, args) {
            ("pow" | "^", [base, exponent]) if is_decimal(base) && exponent.ty == Int => {
                ("numeric_power", Numeric, &[Numeric, Int])
            }
            ("pow" | "^", [base, exponent])
                if base.ty.is_numeric()
                    && is_exact(base)
                    && is_decimal(exponent)
                    && let Some(whole) = whole_constant(exponent) =>
            {
                let base = self.convert(base.clone(), &Numeric);
                return Some(base.and_then(|base| self.call(name, vec![base, int(whole)])));
            }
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
        Some(converted.collect::<Result<_>>().map(|args| Typed::new(call(args), ty)))
    }

    fn of_floats(&self, name: &str, args: &[Typed]) -> Result<Typed> {
        let convert = |arg: &Typed| match arg.ty {
            Numeric => self.convert(arg.clone(), &Float),
            _ => Ok(arg.clone()),
        };
        self.call(name, args.iter().map(convert).collect::<Result<_>>()?)
    }
}
