//! Decimal arithmetic. Result types match Arrow's kernels, and therefore DataFusion: a sum gains
//! one digit, a product adds the scales, and a quotient is truncated at the dividend's scale plus
//! four. A result with more than 38 digits is null.

use super::{Args, BoundCall};
use crate::decimal::{self, DIGITS_MAX, pow10};
use crate::expr::eval::{Kernel, NumberArg, decimal_column, int_column, strict};
use crate::expr::{Expr, Scalar};
use crate::types::Type;
use arrow_array::types::Decimal128Type;
use wellhead_base::Result;

/// Binds an operator over a decimal and a decimal, int or literal. Returns `None` for other
/// operands, including a decimal and a float column, whose result is a float.
pub(super) fn binary(args: &mut Args<'_>) -> Result<Option<BoundCall>> {
    let decimal = |args: &Args<'_>, i: usize| matches!(args.ty(i), Some(Type::Decimal { .. }));
    if !decimal(args, 0) && !decimal(args, 1) {
        return Ok(None);
    }

    for i in 0..2 {
        match args.ty(i) {
            Some(Type::Int) => args.cast(i, &Type::Decimal { precision: 20, scale: 0 })?,
            Some(Type::Float) => args.literal_to_decimal(i),
            _ => {}
        }
    }

    let (
        Some(Type::Decimal { precision: p1, scale: s1 }),
        Some(Type::Decimal { precision: p2, scale: s2 }),
    ) = (args.ty(0), args.ty(1))
    else {
        return Ok(None);
    };
    let (p1, s1, p2, s2) = (*p1, *s1, *p2, *s2);
    let places = s1.max(s2);
    let (up1, up2) = (places - s1, places - s2);
    let at = |x: i128, up: u8| x.checked_mul(pow10(up));
    let whole = (p1 - s1).max(p2 - s2);

    Ok(Some(match args.function {
        "+" => binary_kernel(whole + places + 1, places, move |a, b| {
            at(a, up1)?.checked_add(at(b, up2)?)
        }),
        "-" => binary_kernel(whole + places + 1, places, move |a, b| {
            at(a, up1)?.checked_sub(at(b, up2)?)
        }),
        "*" if s1 + s2 > DIGITS_MAX => {
            return Err(args.error(format!(
                "{} and {} give {} decimal places, and the maximum is {DIGITS_MAX}: cast one \
                 of them to a smaller scale, or to float",
                args.describe(0),
                args.describe(1),
                s1 + s2
            )));
        }
        "*" => binary_kernel(p1 + p2 + 1, s1 + s2, i128::checked_mul),
        "/" => {
            let scale = (s1 + 4).min(DIGITS_MAX);
            let up = scale - s1 + s2;
            binary_kernel(p1.saturating_add(up).max(scale), scale, move |a, b| {
                decimal::ratio(a, up, b)
            })
        }
        _ => binary_kernel((p1 - s1).min(p2 - s2) + places, places, move |a, b| {
            decimal::remainder(a, up1, b, up2)
        }),
    }))
}

/// Binds a product or quotient whose scale is the last argument.
pub(super) fn at_scale(args: &mut Args<'_>) -> Result<BoundCall> {
    let (s1, s2) = (operand_scale(args, 0)?, operand_scale(args, 1)?);
    if args.function == "_multiply" {
        let scale = take_scale(args, 0..=s1 + s2)?;
        return Ok(binary_kernel(DIGITS_MAX, scale, move |a, b| {
            decimal::product(a, b, s1 + s2 - scale)
        }));
    }
    let scale = take_scale(args, s1.saturating_sub(s2)..=DIGITS_MAX)?;
    let more = u8::from(args.function == "_quotient");
    Ok(binary_kernel(DIGITS_MAX, scale, move |a, b| {
        decimal::rescale(decimal::ratio(a, scale + more + s2 - s1, b)?, more, 0)
    }))
}

/// Raises the scale for a comparison. A value that does not fit becomes the largest one that does.
pub(super) fn saturate(args: &mut Args<'_>) -> Result<BoundCall> {
    let from = operand_scale(args, 0)?;
    let scale = take_scale(args, from..=DIGITS_MAX)?;
    let (unit, max) = (pow10(scale - from), pow10(DIGITS_MAX) - 1);
    Ok(unary_kernel(DIGITS_MAX, scale, move |x| Some(x.saturating_mul(unit).clamp(-max, max))))
}

/// Converts an int or a literal to a decimal, and returns the argument's scale.
fn operand_scale(args: &mut Args<'_>, i: usize) -> Result<u8> {
    args.literal_to_decimal(i);
    match args.ty(i) {
        Some(Type::Decimal { scale, .. }) => Ok(*scale),
        _ => args.coerce(i, &Type::Decimal { precision: 20, scale: 0 }).map(|()| 0),
    }
}

fn take_scale(args: &mut Args<'_>, valid: std::ops::RangeInclusive<u8>) -> Result<u8> {
    args.list.pop();
    match args.source.last() {
        Some(Expr::Lit(Scalar::Int(n @ 0..=38))) if valid.contains(&(*n as u8)) => Ok(*n as u8),
        _ => Err(args.error("the scale is out of range")),
    }
}

/// Binds a function of one decimal. Returns `None` for another argument type.
pub(super) fn unary(args: &mut Args<'_>) -> Result<Option<BoundCall>> {
    let Some(Type::Decimal { precision, scale }) = args.ty(0).cloned() else { return Ok(None) };
    let unit = pow10(scale);
    // Rounding can carry into a new digit: 9.5 becomes 10.
    let up = if scale == 0 { precision } else { precision - scale + 1 };

    Ok(Some(match args.function {
        "neg" => unary_kernel(precision, scale, |x| Some(-x)),
        "abs" => unary_kernel(precision, scale, |x| Some(x.abs())),
        "floor" => unary_kernel(up, 0, move |x| Some(x.div_euclid(unit))),
        "ceil" => unary_kernel(up, 0, move |x| Some(-(-x).div_euclid(unit))),
        "sign" => BoundCall::Kernel(
            Type::Int,
            strict(Type::Int, |args, _, nulls| {
                let signs = NumberArg::of::<Decimal128Type>(&args[0])
                    .values
                    .iter()
                    .map(|x| x.signum() as i64)
                    .collect();
                Ok(int_column(signs, nulls, &Type::Int))
            }),
        ),
        "round" | "trunc" => {
            let to = if args.function == "round" { round } else { truncate };
            let constant = args.list.get(1).map(|d| {
                d.constant()
                    .map(|d| NumberArg::ints(&super::super::Value::Scalar(d.clone())).get(0))
            });
            match constant {
                // A constant digit count becomes the result's scale.
                None | Some(Some(_)) => {
                    let digits = constant.flatten().unwrap_or(0);
                    let left = u8::try_from(digits.max(0)).map_or(scale, |d| d.min(scale));
                    let carry = u8::from(scale == 0 && digits < 0);
                    unary_kernel(precision + carry, left, move |x| {
                        decimal::rescale(to(x, scale, digits)?, scale, left)
                    })
                }
                Some(None) => {
                    let ty = result_type(precision + 1, scale);
                    let kernel = strict(ty.clone(), move |args, rows, nulls| {
                        let (x, digits) =
                            (NumberArg::of::<Decimal128Type>(&args[0]), NumberArg::ints(&args[1]));
                        Ok(decimal_column(
                            (0..rows).map(|i| to(x.get(i), scale, digits.get(i))).collect(),
                            nulls,
                            &ty,
                        ))
                    });
                    BoundCall::Kernel(result_type(precision + 1, scale), kernel)
                }
            }
        }
        _ => return Ok(None),
    }))
}

/// Rounds to `digits` decimal places, which may be negative, without changing the scale.
fn round(x: i128, scale: u8, digits: i64) -> Option<i128> {
    let off = i64::from(scale).saturating_sub(digits);
    if off <= 0 {
        return Some(x);
    }
    let Some(off) = u8::try_from(off).ok().filter(|o| *o <= DIGITS_MAX) else { return Some(0) };
    decimal::rescale(decimal::rescale(x, off, 0)?, 0, off)
}

fn truncate(x: i128, scale: u8, digits: i64) -> Option<i128> {
    let off = i64::from(scale).saturating_sub(digits).max(0);
    let unit = u8::try_from(off).ok().filter(|o| *o <= DIGITS_MAX).map(pow10);
    Some(unit.map_or(0, |u| x / u * u))
}

fn result_type(precision: u8, scale: u8) -> Type {
    Type::Decimal { precision: precision.clamp(scale.max(1), DIGITS_MAX), scale }
}
fn binary_kernel(
    precision: u8,
    scale: u8,
    f: impl Fn(i128, i128) -> Option<i128> + Send + Sync + 'static,
) -> BoundCall {
    let ty = result_type(precision, scale);
    let kernel: Kernel = strict(ty.clone(), move |args, rows, nulls| {
        let (a, b) =
            (NumberArg::of::<Decimal128Type>(&args[0]), NumberArg::of::<Decimal128Type>(&args[1]));
        Ok(decimal_column((0..rows).map(|i| f(a.get(i), b.get(i))).collect(), nulls, &ty))
    });
    BoundCall::Kernel(result_type(precision, scale), kernel)
}
fn unary_kernel(
    precision: u8,
    scale: u8,
    f: impl Fn(i128) -> Option<i128> + Send + Sync + 'static,
) -> BoundCall {
    let ty = result_type(precision, scale);
    let kernel: Kernel = strict(ty.clone(), move |args, _, nulls| {
        let a = NumberArg::of::<Decimal128Type>(&args[0]);
        Ok(decimal_column(a.values.iter().map(|x| f(*x)).collect(), nulls, &ty))
    });
    BoundCall::Kernel(result_type(precision, scale), kernel)
}
