//! The scales of decimal results, and exact arithmetic on literals.
//!
//! The engine's rules add up scales until no digit is left before the point. As in SQL Server and
//! Spark, a result that would exceed 38 digits gives up decimal places instead.

use super::literals::int;
use super::{Typed, cast, literal, physical};
use wellhead_base::Result;
use wellhead_expr::decimal::{self, DIGITS_MAX, Decimal};
use wellhead_expr::expr::{DEPTH_MAX, Expr, Scalar};
use wellhead_expr::logical::SqlType;

/// The largest scale that is never reduced. Another scale means other state.
const KEPT_SCALE_MAX: u8 = 24;
/// The digits before the point that a reduced scale leaves, if the result may need them.
const INTEGER_DIGITS_MIN: u8 = 18;
/// The least scale of a quotient or a mean.
pub(super) const QUOTIENT_SCALE_MIN: u8 = 6;
/// The places that the engine adds for a quotient or a mean.
pub(super) const QUOTIENT_EXTRA_SCALE: u8 = 4;

/// The digits of an exact number before and after the point.
#[derive(Clone, Copy)]
struct Digits {
    integer: u8,
    scale: u8,
}

impl Digits {
    fn of(value: &Typed) -> Option<Digits> {
        let (precision, scale) = match (&value.ty, evaluate(&value.expr, 0)) {
            (&SqlType::Decimal { precision, scale }, _) => (precision, scale),
            (SqlType::Int | SqlType::Float, Some((d, _))) => (d.precision(), d.scale()),
            (SqlType::Int, None) => (20, 0),
            _ => return None,
        };
        Some(Digits { integer: precision - scale, scale })
    }

    /// The largest scale up to this one that leaves room before the point.
    fn fitted_scale(self) -> u8 {
        if self.scale <= KEPT_SCALE_MAX {
            return self.scale;
        }
        self.scale.min(DIGITS_MAX - self.integer.min(INTEGER_DIGITS_MIN))
    }
}

/// None unless one value is a decimal, and the others are exact or null.
fn digits(values: &[Typed]) -> Option<Vec<Digits>> {
    values.iter().find(|v| matches!(v.ty, SqlType::Decimal { .. }))?;
    values.iter().filter(|v| v.ty != SqlType::Null).map(Digits::of).collect()
}

/// Types `a * b` or `a / b`.
pub(super) fn multiplicative(operator: &str, mut args: Vec<Typed>) -> Result<Typed> {
    let Some(&[a, b]) = digits(&args).as_deref() else { return physical::call(operator, args) };
    // Only a declaration gives an operand a scale beyond the kept ones, so it needs those places.
    let declared = |of: Digits| if of.scale > KEPT_SCALE_MAX { of.scale } else { 0 };
    let (function, engine_scale, scale) = if operator == "*" {
        let exact = Digits { integer: a.integer + b.integer, scale: a.scale + b.scale };
        ("_multiply", exact.scale, exact.fitted_scale().max(declared(a)).max(declared(b)))
    } else {
        let engine_scale = (a.scale + QUOTIENT_EXTRA_SCALE).min(DIGITS_MAX);
        let scale = match engine_scale {
            QUOTIENT_SCALE_MIN.. => engine_scale,
            _ => QUOTIENT_SCALE_MIN.max(b.scale + QUOTIENT_EXTRA_SCALE),
        };
        let wanted = Digits { integer: a.integer + b.scale, scale };
        ("_divide", engine_scale, wanted.fitted_scale().max(declared(a)))
    };
    if scale == engine_scale {
        return physical::call(operator, args);
    }
    args.push(int(scale.into()));
    physical::call(function, args)
}

/// The digits that hold all values, if they are too many.
fn excessive_digits(values: &[Typed]) -> Option<Digits> {
    let widest = |a: Digits, b: Digits| Digits {
        integer: a.integer.max(b.integer),
        scale: a.scale.max(b.scale),
    };
    let all = digits(values)?.into_iter().reduce(widest)?;
    // Where only a literal is in the way, the engine computes in floats.
    let columns = values.iter().filter(|v| !physical::is_constant(&v.expr));
    (all.integer + all.scale > DIGITS_MAX && columns.count() > 1).then_some(all)
}

/// Gives decimals that no type holds together one scale, without changing their order.
pub(super) fn comparable(values: Vec<Typed>) -> Result<Vec<Typed>> {
    let Some(Digits { scale, .. }) = excessive_digits(&values) else { return Ok(values) };
    values.into_iter().map(|v| physical::call("_saturate", vec![v, int(scale.into())])).collect()
}

/// Makes a string literal such as `'99.5'` a number where it is compared with an int. The engine
/// would round it.
pub(super) fn quoted_fractions(values: Vec<Typed>) -> Vec<Typed> {
    if values.iter().all(|v| v.ty != SqlType::Int) {
        return values;
    }
    let is_fraction = |d: &Decimal| d.units() % 10i128.pow(d.scale().into()) != 0;
    let convert = |value: Typed| {
        let fraction = value.text().and_then(|text| Decimal::parse(text.trim()));
        fraction.filter(is_fraction).map_or(value, |d| literal(Scalar::Decimal(d)))
    };
    values.into_iter().map(convert).collect()
}

/// Makes fractions decimals where an int is also compared with a literal that a float would round.
pub(super) fn beside_long_integers(values: Vec<Typed>) -> Vec<Typed> {
    let is_long =
        |v: &Typed| matches!(v.expr, Expr::Lit(Scalar::Int(n)) if n.unsigned_abs() >= 1 << 53);
    if values.first().is_none_or(|v| v.ty != SqlType::Int) || !values.iter().any(is_long) {
        return values;
    }
    let convert = |value: Typed| match evaluate(&value.expr, 0) {
        Some((exact, _)) if value.ty == SqlType::Float => literal(Scalar::Decimal(exact)),
        _ => value,
    };
    values.into_iter().map(convert).collect()
}

/// Casts decimals that no type holds together to the nearest one.
pub(super) fn unified(values: Vec<Typed>) -> Result<Vec<Typed>> {
    let Some(digits) = excessive_digits(&values) else { return Ok(values) };
    let ty = SqlType::Decimal { precision: DIGITS_MAX, scale: digits.fitted_scale() };
    values.into_iter().map(|v| cast(v, &ty)).collect()
}

/// Makes arithmetic on literals exact where it meets any other value.
pub(super) fn exact_literals(values: Vec<Typed>) -> Vec<Typed> {
    if values.iter().all(|v| evaluate(&v.expr, 0).is_some()) {
        return values;
    }
    values.into_iter().map(exact).collect()
}

/// Replaces arithmetic such as `0.06 + 0.01` by its result, if floats give another one.
pub(super) fn exact(value: Typed) -> Typed {
    match evaluate(&value.expr, 0) {
        Some((exact, rounded)) if value.ty == SqlType::Float => {
            let nearest = decimal::to_float(exact.units(), exact.scale());
            if nearest - rounded == 0.0 { value } else { literal(Scalar::Float(nearest)) }
        }
        _ => value,
    }
}

/// The exact result of arithmetic on literals, and its result in floats.
fn evaluate(expr: &Expr, depth: usize) -> Option<(Decimal, f64)> {
    let (name, args) = match expr {
        Expr::Lit(Scalar::Int(n)) => return Some((Decimal::new((*n).into(), 0)?, *n as f64)),
        Expr::Lit(Scalar::Float(x)) => return Some((Decimal::from_exact_float(*x)?, *x)),
        Expr::Call { name, args } if depth < DEPTH_MAX => (name.as_str(), args),
        _ => return None,
    };
    let (a, x) = evaluate(args.first()?, depth + 1)?;
    if name == "neg" {
        return Some((Decimal::new(-a.units(), a.scale())?, -x));
    }
    let (b, y) = evaluate(args.get(1)?, depth + 1)?;
    let common = a.scale().max(b.scale());
    let aligned = |d: Decimal| d.at(DIGITS_MAX, common);
    let (units, scale, rounded) = match name {
        "+" => (aligned(a)?.checked_add(aligned(b)?)?, common, x + y),
        "-" => (aligned(a)?.checked_sub(aligned(b)?)?, common, x - y),
        "*" => (a.units().checked_mul(b.units())?, a.scale() + b.scale(), x * y),
        "/" => return Some((Decimal::from_exact_float(x / y)?, x / y)),
        _ => return None,
    };
    // Like a literal, the result has no trailing zeros and at most 15 digits.
    Some((Decimal::from_exact_float(decimal::to_float(units, scale))?, rounded))
}
