//! Arithmetic, and the functions of numbers.

use super::super::literals::int;
use super::super::{self as engine, Typed, decimals, physical};
use super::coercion::{is_untyped, plain, read_number};
use super::functions::Definition;
use super::functions::Parameter::{Any, Array, Exact, Float, Int, More, Numeric, Text};
use super::time::is_temporal;
use super::types::WHOLE_NUMERIC;
use super::{constant_int, each, kernel, list_of, null, real};
use crate::Postgres;
use wellhead_base::{Result, SqlState};
use wellhead_expr::decimal::DIGITS_MAX;
use wellhead_expr::expr::functions::CHECK_FLOAT;
use wellhead_expr::expr::{Scalar, call, lit};
use wellhead_expr::logical::SqlType;

/// The scale of a quotient that has at most 18 digits before the point, and of any other.
const QUOTIENT_SCALES: (u8, u8) = (20, 16);
const SMALL_DIVISOR_DIGITS_MAX: u8 = 7;

/// The square of a decimal with this scale has 30 digits before the point.
const SQUARED_SCALE_MAX: u8 = 4;

pub(super) const DEFINITIONS: &[Definition] = &[
    (&["round"], &[Numeric], |_, a| physical::call("round", a)),
    (&["round"], &[Float], |_, mut a| Ok(kernel("_pg_round", [a.remove(0).expr], SqlType::Float))),
    (&["round"], &[Exact, Int], |_, a| with_scale("round", a)),
    (&["round"], &[Float, Int], |_, a| physical::call("round", a)),
    (&["trunc"], &[Exact, Int], |_, a| with_scale("trunc", a)),
    (&["trunc"], &[Float, Int], |_, a| physical::call("trunc", a)),
    (&["trunc"], &[Numeric], |_, a| physical::call("trunc", a)),
    (&["trunc"], &[Float], |_, a| physical::call("trunc", a)),
    (&["floor"], &[Numeric], |_, a| physical::call("floor", a)),
    (&["floor"], &[Float], |_, a| physical::call("floor", a)),
    (&["ceil", "ceiling"], &[Numeric], |_, a| physical::call("ceil", a)),
    (&["ceil", "ceiling"], &[Float], |_, a| physical::call("ceil", a)),
    (&["sign"], &[Numeric], |pg, a| pg.convert(physical::call("sign", a)?, &WHOLE_NUMERIC)),
    (&["sign"], &[Float], |pg, a| pg.convert(physical::call("sign", a)?, &SqlType::Float)),
    (&["div"], &[Exact, Exact], |_, mut a| {
        a.push(int(scale_of(&a[0]).into()));
        physical::call("trunc", vec![physical::call("_divide", a)?])
    }),
    (&["mod"], &[Any, Any], |pg, mut a| pg.arithmetic("%", a.remove(0), a.remove(0))),
    (&["^", "power", "pow"], &[Float, Float], |_, a| physical::call("_pg_power", a)),
    (&["log"], &[Float], |_, a| physical::call("log10", a)),
    (&["log"], &[Float, Float], |_, a| physical::call("log", a)),
    (&["asinh"], &[Float], |_, a| physical::call("_pg_asinh", a)),
    (&["acosh"], &[Float], |_, a| physical::call("_pg_acosh", a)),
    (&["atanh"], &[Float], |_, a| physical::call("_pg_atanh", a)),
    (&["min_scale"], &[Exact], |pg, a| pg.call("scale", vec![pg.call("trim_scale", a)?])),
    (&["num_nulls"], &[Any, More], |_, a| count_where("is_null", a)),
    (&["num_nonnulls"], &[Any, More], |_, a| count_where("is_not_null", a)),
    (&["width_bucket"], &[Float, Float, Float, Int], |_, a| physical::call("_pg_width_bucket", a)),
    (&["width_bucket"], &[Any, Array], |pg, a| {
        let passed = each(a[1].clone(), &|bound| pg.compare("<=", vec![bound, a[0].clone()]))?;
        let passed =
            physical::call("array_remove_all", vec![passed, engine::literal(false.into())])?;
        let is_given = physical::call("is_not_null", vec![a[0].clone()])?;
        let count = physical::call("cardinality", vec![passed])?;
        engine::case(vec![(is_given, count)], None)
    }),
    (&["_generate_series"], &[Numeric, Exact], |pg, a| series(pg, [a, vec![int(1)]].concat())),
    (&["_generate_series"], &[Exact, Numeric], |pg, a| series(pg, [a, vec![int(1)]].concat())),
    (&["_generate_series"], &[Exact, Exact, Exact], series),
    (&["to_number"], &[Text, Text], |_, a| {
        check_template(&a[1])?;
        physical::call("_pg_to_number", a)
    }),
    (&["to_hex"], &[Int], |_, a| physical::call("_pg_to_hex", a)),
    (&["to_char"], &[Exact, Text], number_text),
    (&["to_char"], &[Float, Text], number_text),
    (&["&"], &[Int, Int], |_, a| bits("&", a)),
    (&["|"], &[Int, Int], |_, a| bits("|", a)),
    (&["#"], &[Int, Int], |_, a| bits("#", a)),
    (&["<<"], &[Int, Int], |_, a| bits("<<", a)),
    (&[">>"], &[Int, Int], |_, a| bits(">>", a)),
    (&["~"], &[Int], |_, mut a| Ok(kernel("-", [lit(-1), a.remove(0).expr], SqlType::Int))),
    (&["factorial"], &[Int], |pg, a| pg.convert(physical::call("factorial", a)?, &WHOLE_NUMERIC)),
    (&["_variance_of_sums"], &[Int, Int, Exact, Exact], |pg, a| of_sums(pg, "variance", a)),
    (&["_stddev_of_sums"], &[Int, Int, Exact, Exact], |pg, a| of_sums(pg, "stddev", a)),
    (&["_exact_square"], &[Exact], square),
    // The mean of integers is a numeric.
    (&["_exact"], &[Exact], |_, mut a| Ok(a.remove(0))),
    (&["_exact"], &[Any], |_, mut a| Ok(plain(a.remove(0)))),
];

impl Postgres {
    /// Types `+`, `-`, `*`, `/` or `%`.
    pub(super) fn arithmetic(&self, operator: &str, a: Typed, b: Typed) -> Result<Typed> {
        if is_temporal(&a.ty) || is_temporal(&b.ty) {
            return self.time_arithmetic(operator, a, b);
        }
        let is_real = |value: &Typed| value.ty == SqlType::Real || is_untyped(value);
        if is_real(&a) && is_real(&b) && [&a, &b].iter().any(|value| value.ty == SqlType::Real) {
            let [a, b] = [a, b].map(|value| self.convert(value, &SqlType::Real).map(plain));
            return self.arithmetic(operator, a?, b?).map(real::rounded);
        }

        let (a, b) = (plain(a), plain(b));
        if a.ty == SqlType::Json && operator == "-" && b.ty != SqlType::Json {
            return self.call("_json_delete", vec![a, b]);
        }

        let types = [a.ty.clone(), b.ty.clone()];
        let beside = |value: Typed, other: &SqlType| match value.ty {
            _ if *other == SqlType::Float && (is_untyped(&value) || value.ty.is_numeric()) => {
                self.convert(value, other)
            }
            SqlType::Null => Ok(null(if other.is_numeric() { other } else { &SqlType::Int })),
            _ => read_number(value),
        };
        let args = vec![beside(a, &types[1])?, beside(b, &types[0])?];
        let is_exact = |value: &Typed| value.ty.is_numeric() && value.ty != SqlType::Float;
        match operator {
            "/" if args.iter().all(|value| value.ty == SqlType::Int) => physical::call("div", args),
            "/" if args.iter().all(is_exact) => quotient(args),
            "*" if args.iter().all(is_exact) => decimals::multiplicative(operator, args),
            "+" | "-" | "*" | "/" if args.iter().all(|value| value.ty == SqlType::Float) => {
                let operands = args.into_iter().map(|value| value.expr);
                Ok(Typed::new(
                    call(CHECK_FLOAT, [lit(operator)].into_iter().chain(operands)),
                    SqlType::Float,
                ))
            }
            _ => physical::call(operator, args),
        }
    }
}

pub(super) fn negate(value: Typed) -> Result<Typed> {
    match value.ty {
        SqlType::PgInterval => Ok(super::of_packed(call("neg", [super::packed(value)]))),
        SqlType::Real => Ok(kernel("neg", [value.expr], SqlType::Real)),
        _ => engine::call("neg", vec![read_number(plain(value))?]),
    }
}

/// A long decimal has its own scale, so that its square can give up decimal places.
fn square(pg: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    let mut value = args.remove(0);
    if scale_of(&value) > SQUARED_SCALE_MAX {
        value = pg.convert(value, &SqlType::Numeric)?;
    }
    pg.call("*", vec![value.clone(), value])
}

/// Takes a count, the divisor for it, a sum and a sum of squares.
fn of_sums(pg: &Postgres, statistic: &str, mut args: Vec<Typed>) -> Result<Typed> {
    for sum in &mut args[2..] {
        *sum = pg.convert(sum.clone(), &SqlType::Numeric)?;
    }
    physical::call(&format!("_pg_numeric_{statistic}"), args)
}

fn count_where(test: &str, values: Vec<Typed>) -> Result<Typed> {
    values.into_iter().try_fold(int(0), |sum, value| {
        let one = engine::cast(engine::call(test, vec![value])?, &SqlType::Int)?;
        physical::call("+", vec![sum, one])
    })
}

fn scale_of(value: &Typed) -> u8 {
    if let SqlType::Decimal { scale, .. } = value.ty { scale } else { 0 }
}

fn quotient(mut args: Vec<Typed>) -> Result<Typed> {
    let digits = match (&args[0].ty, constant_int(&args[0].expr)) {
        (SqlType::Decimal { precision, scale }, _) => precision - scale,
        (_, Some(n)) => n.unsigned_abs().to_string().len() as u8,
        _ => 19,
    };
    let (longer, shorter) = QUOTIENT_SCALES;
    let scale = if digits + scale_of(&args[1]) <= DIGITS_MAX - longer { longer } else { shorter };
    // A large divisor, such as 1e18, would leave few digits or none.
    let shift = whole_digits(&args[1]).filter(|digits| *digits > SMALL_DIVISOR_DIGITS_MAX);
    let scale = shift.map_or(scale, |digits| (shorter + digits - 1).clamp(scale, DIGITS_MAX - 1));
    args.push(int(scale.max(scale_of(&args[0])).into()));
    physical::call("_quotient", args)
}

/// The digits before the point of an exact constant.
fn whole_digits(value: &Typed) -> Option<u8> {
    let whole = constant_text(value)?.split('.').next()?.trim_start_matches('-').len();
    whole.try_into().ok()
}

/// The digits of an exact constant.
fn constant_text(value: &Typed) -> Option<String> {
    if !value.expr.columns().is_empty() {
        return None;
    }
    match super::evaluate(&value.expr.clone().cast(wellhead_expr::Type::String))?? {
        Scalar::String(text) => Some(text),
        _ => None,
    }
}

/// `round` or `trunc` to a constant number of places gives that many, also if it adds zeros.
fn with_scale(function: &str, args: Vec<Typed>) -> Result<Typed> {
    let places = constant_int(&args[1].expr).and_then(|n| u8::try_from(n).ok());
    let result = physical::call(function, args)?;
    match places.filter(|places| (scale_of(&result) + 1..=QUOTIENT_SCALES.0).contains(places)) {
        Some(scale) => engine::cast(result, &SqlType::Decimal { precision: DIGITS_MAX, scale }),
        None => Ok(result),
    }
}

fn series(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    let bounds = args.into_iter().map(|bound| pg.convert(bound, &SqlType::Numeric));
    let texts = physical::call("_pg_numeric_series", bounds.collect::<Result<_>>()?)?;
    pg.convert(texts, &list_of(SqlType::Numeric))
}

fn number_text(_: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    check_template(&args[1])?;
    let text = engine::cast(args.remove(0), &SqlType::String)?.expr;
    Ok(kernel("_pg_to_char", [text, args.remove(0).expr], SqlType::String))
}

fn check_template(template: &Typed) -> Result<()> {
    let sample = call("_pg_to_char", [lit("0"), template.expr.clone()]);
    if template.text().is_some() && super::evaluate(&sample) == Some(None) {
        let why = format!(
            "the template {} is not supported: use 9, 0, a comma, a point, FM, TH, quoted text \
             and one sign",
            template.expr
        );
        return Err(wellhead_base::Error::sql(SqlState::FeatureNotSupported, why));
    }
    Ok(())
}

fn bits(operator: &str, mut args: Vec<Typed>) -> Result<Typed> {
    args.insert(0, engine::literal(operator.into()));
    physical::call("_pg_bits", args)
}
