//! Arithmetic operators and rounding. Overflow and division by zero give null, so that one row
//! cannot fail its chunk. For ints, `/` gives a float, and `div` and `%` give ints. `decimal_arith`
//! handles decimals.

use super::{Args, BoundCall, Function, decimal_arith, row};
use crate::expr::eval::{Kernel, NumberArg, Value, int_column, strict};
use crate::types::Type;
use arrow_array::types::Float64Type;
use arrow_array::{ArrayRef, Float64Array};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, NullBuffer};
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "+",
        &["add"],
        (2, 2),
        "a + b: the sum, or a timestamp plus milliseconds; null on integer overflow",
        |a| bind_add_sub(a, i64::overflowing_add, |a, b| a + b),
    ),
    row(
        "-",
        &["sub", "subtract"],
        (2, 2),
        "a - b: the difference, in milliseconds for two timestamps; null on integer overflow",
        |a| bind_add_sub(a, i64::overflowing_sub, |a, b| a - b),
    ),
    row("*", &["mul", "multiply"], (2, 2), "a * b: the product; null on integer overflow", |a| {
        bind_binary(a, |a, b| null_on_overflow(a.overflowing_mul(b)), |a, b| (a * b, true))
    }),
    row(
        "/",
        &["divide"],
        (2, 2),
        "a / b: the quotient as a float, or as a decimal for decimals; null if b is zero",
        |a| {
            if let Some(exact) = decimal_arith::binary(a)? {
                return Ok(exact);
            }
            for i in 0..2 {
                a.coerce_number(i)?;
                a.coerce(i, &Type::Float)?;
            }
            Ok(BoundCall::Kernel(Type::Float, floats2(|a, b| (a / b, b != 0.0))))
        },
    ),
    row(
        "div",
        &["//"],
        (2, 2),
        "div(a, b): integer division, truncated toward zero; null if b is zero",
        |a| {
            for i in 0..2 {
                a.coerce(i, &Type::Int)?;
            }
            Ok(BoundCall::Kernel(
                Type::Int,
                ints2(Type::Int, |a, b| a.checked_div(b).map_or((0, false), |x| (x, true))),
            ))
        },
    ),
    row(
        "%",
        &["mod", "rem"],
        (2, 2),
        "a % b: the remainder, with the sign of a; null if b is zero",
        |a| {
            bind_binary(
                a,
                |a, b| if b == 0 { (0, false) } else { (a.wrapping_rem(b), true) },
                |a, b| (a % b, b != 0.0),
            )
        },
    ),
    row("neg", &["negate"], (1, 1), "-a: negation", |a| {
        bind_unary(a, |a| null_on_overflow(a.overflowing_neg()), |a| (-a, true))
    }),
    row("abs", &[], (1, 1), "abs(a): the absolute value", |a| {
        bind_unary(a, |a| null_on_overflow(a.overflowing_abs()), |a| (a.abs(), true))
    }),
    row("sign", &["signum"], (1, 1), "sign(a): -1, 0 or 1", |a| {
        if let Some(exact) = decimal_arith::unary(a)? {
            return Ok(exact);
        }
        Ok(match a.coerce_number(0)? {
            Type::Int => BoundCall::Kernel(Type::Int, ints1(|a| (a.signum(), true))),
            // NaN has no sign.
            _ => BoundCall::Kernel(
                Type::Int,
                float_to_int(|x| (i64::from(x > 0.0) - i64::from(x < 0.0), !x.is_nan())),
            ),
        })
    }),
    row("floor", &[], (1, 1), "floor(a): rounds down to a whole number", |a| {
        bind_unary(a, |a| (a, true), |a| (a.floor(), true))
    }),
    row("ceil", &["ceiling"], (1, 1), "ceil(a): rounds up to a whole number", |a| {
        bind_unary(a, |a| (a, true), |a| (a.ceil(), true))
    }),
    row(
        "trunc",
        &[],
        (1, 2),
        "trunc(a[, digits]): truncates toward zero, keeping that many decimal places (default 0)",
        |a| bind_rounding(a, |a, unit| a / unit * unit, f64::trunc),
    ),
    row(
        "round",
        &[],
        (1, 2),
        "round(a[, digits]): rounds half away from zero; negative digits round to tens, \
         hundreds and so on",
        |a| bind_rounding(a, |a, unit| (a.abs() + unit / 2) / unit * unit * a.signum(), f64::round),
    ),
];

fn null_on_overflow((value, overflowed): (i64, bool)) -> (i64, bool) {
    (value, !overflowed)
}

/// Binds addition or subtraction of numbers and timestamps.
fn bind_add_sub(
    args: &mut Args<'_>,
    int: fn(i64, i64) -> (i64, bool),
    float: fn(f64, f64) -> f64,
) -> Result<BoundCall> {
    let minus = args.function == "-";
    let is = |args: &Args<'_>, i: usize| args.ty(i) == Some(&Type::Timestamp);
    if is(args, 0) || is(args, 1) {
        // A string literal in a subtraction with a timestamp can only be a timestamp.
        let text = |args: &Args<'_>, i: usize| {
            args.ty(i) == Some(&Type::String) && args.constant_text(i).is_some()
        };
        for i in 0..2 {
            if minus && is(args, 1 - i) && text(args, i) {
                args.coerce(i, &Type::Timestamp)?;
            }
        }

        let result = match (is(args, 0), is(args, 1)) {
            (true, true) if minus => Type::Int,
            (true, false) => {
                args.coerce(1, &Type::Int)?;
                Type::Timestamp
            }
            (false, true) if !minus => {
                args.coerce(0, &Type::Int)?;
                Type::Timestamp
            }
            _ => {
                return Err(args.error(format!(
                    "cannot be applied to {} and {}",
                    args.describe(0),
                    args.describe(1)
                )));
            }
        };
        return Ok(BoundCall::Kernel(
            result.clone(),
            ints2(result, move |a, b| null_on_overflow(int(a, b))),
        ));
    }

    bind_binary(args, move |a, b| null_on_overflow(int(a, b)), move |a, b| (float(a, b), true))
}

/// Binds a binary function with int and float variants. Each returns a value and its validity.
fn bind_binary(
    args: &mut Args<'_>,
    int: impl Fn(i64, i64) -> (i64, bool) + Send + Sync + 'static,
    float: impl Fn(f64, f64) -> (f64, bool) + Send + Sync + 'static,
) -> Result<BoundCall> {
    if let Some(exact) = decimal_arith::binary(args)? {
        return Ok(exact);
    }
    for i in 0..2 {
        args.coerce_number(i)?;
    }
    Ok(match args.unify(&[0, 1])? {
        Type::Int => BoundCall::Kernel(Type::Int, ints2(Type::Int, int)),
        _ => BoundCall::Kernel(Type::Float, floats2(float)),
    })
}
fn bind_unary(
    args: &mut Args<'_>,
    int: impl Fn(i64) -> (i64, bool) + Send + Sync + 'static,
    float: impl Fn(f64) -> (f64, bool) + Send + Sync + 'static,
) -> Result<BoundCall> {
    if let Some(exact) = decimal_arith::unary(args)? {
        return Ok(exact);
    }
    Ok(match args.coerce_number(0)? {
        Type::Int => BoundCall::Kernel(Type::Int, ints1(int)),
        _ => BoundCall::Kernel(Type::Float, floats1(float)),
    })
}
pub(super) fn float(
    args: &mut Args<'_>,
    f: impl Fn(f64) -> (f64, bool) + Send + Sync + 'static,
) -> Result<BoundCall> {
    args.coerce_number(0)?;
    args.coerce(0, &Type::Float)?;
    Ok(BoundCall::Kernel(Type::Float, floats1(f)))
}

/// Binds `round` or `trunc`. `int` rounds to a multiple of a power of ten, and `float` to a whole
/// number.
fn bind_rounding(
    args: &mut Args<'_>,
    int: fn(i128, i128) -> i128,
    float: fn(f64) -> f64,
) -> Result<BoundCall> {
    if args.len() == 1 {
        return bind_unary(args, |a| (a, true), move |a| (float(a), true));
    }

    args.coerce(1, &Type::Int)?;
    if let Some(exact) = decimal_arith::unary(args)? {
        return Ok(exact);
    }

    if args.coerce_number(0)? == Type::Int {
        let one = move |a: i64, digits: i64| {
            if digits >= 0 {
                return (a, true);
            }
            let Some(unit) =
                u32::try_from(-digits.max(-40)).ok().and_then(|d| 10i128.checked_pow(d))
            else {
                return (0, true);
            };
            i64::try_from(int(a.into(), unit)).map_or((0, false), |r| (r, true))
        };
        return Ok(BoundCall::Kernel(Type::Int, ints2(Type::Int, one)));
    }

    Ok(BoundCall::Kernel(
        Type::Float,
        strict(Type::Float, move |args, rows, nulls| {
            let (x, digits) = (NumberArg::of::<Float64Type>(&args[0]), NumberArg::ints(&args[1]));
            let one = |i: usize| {
                let (x, d) = (x.get(i), digits.get(i).clamp(-400, 400) as i32);
                let scale = 10f64.powi(d);
                let r = float(x * scale) / scale;
                if r.is_finite() {
                    r
                } else if d < 0 {
                    0.0
                } else {
                    x
                }
            };
            Ok(Arc::new(Float64Array::new((0..rows).map(one).collect::<Vec<_>>().into(), nulls)))
        }),
    ))
}

/// Applies `f`, which returns a value and its validity, to each row. Only a chunk with an invalid
/// result needs a second pass for the null buffer.
fn map_binary<N: ArrowNativeType, O>(
    a: NumberArg<'_, N>,
    b: NumberArg<'_, N>,
    rows: usize,
    nulls: Option<NullBuffer>,
    f: impl Fn(N, N) -> (O, bool),
) -> (Vec<O>, Option<NullBuffer>) {
    let mut good = true;
    let mut run = |x, y| {
        let (v, ok) = f(x, y);
        good &= ok;
        v
    };
    let out: Vec<O> = match (a.scalar(), b.scalar()) {
        (false, false) => a.values.iter().zip(b.values).map(|(x, y)| run(*x, *y)).collect(),
        (false, true) => {
            let y = b.get(0);
            a.values.iter().map(|x| run(*x, y)).collect()
        }
        (true, _) => {
            let x = a.get(0);
            (0..rows).map(|i| run(x, b.get(i))).collect()
        }
    };
    let nulls = if good {
        nulls
    } else {
        NullBuffer::union(
            nulls.as_ref(),
            Some(&BooleanBuffer::collect_bool(rows, |i| f(a.get(i), b.get(i)).1).into()),
        )
    };
    (out, nulls)
}
fn map_unary<N: ArrowNativeType, O>(
    a: NumberArg<'_, N>,
    nulls: Option<NullBuffer>,
    f: impl Fn(N) -> (O, bool),
) -> (Vec<O>, Option<NullBuffer>) {
    let mut good = true;
    let out: Vec<O> = a
        .values
        .iter()
        .map(|x| {
            let (v, ok) = f(*x);
            good &= ok;
            v
        })
        .collect();
    let nulls = if good {
        nulls
    } else {
        NullBuffer::union(
            nulls.as_ref(),
            Some(&BooleanBuffer::collect_bool(a.values.len(), |i| f(a.values[i]).1).into()),
        )
    };
    (out, nulls)
}
fn float_column((values, nulls): (Vec<f64>, Option<NullBuffer>)) -> ArrayRef {
    Arc::new(Float64Array::new(values.into(), nulls))
}
fn ints2(ty: Type, f: impl Fn(i64, i64) -> (i64, bool) + Send + Sync + 'static) -> Kernel {
    strict(ty.clone(), move |args: &[Value], rows, nulls| {
        let (values, nulls) =
            map_binary(NumberArg::ints(&args[0]), NumberArg::ints(&args[1]), rows, nulls, &f);
        Ok(int_column(values, nulls, &ty))
    })
}
pub(super) fn floats2(f: impl Fn(f64, f64) -> (f64, bool) + Send + Sync + 'static) -> Kernel {
    strict(Type::Float, move |args, rows, nulls| {
        Ok(float_column(map_binary(
            NumberArg::of::<Float64Type>(&args[0]),
            NumberArg::of::<Float64Type>(&args[1]),
            rows,
            nulls,
            &f,
        )))
    })
}
fn ints1(f: impl Fn(i64) -> (i64, bool) + Send + Sync + 'static) -> Kernel {
    strict(Type::Int, move |args, _, nulls| {
        let (values, nulls) = map_unary(NumberArg::ints(&args[0]), nulls, &f);
        Ok(int_column(values, nulls, &Type::Int))
    })
}
fn floats1(f: impl Fn(f64) -> (f64, bool) + Send + Sync + 'static) -> Kernel {
    strict(Type::Float, move |args, _, nulls| {
        Ok(float_column(map_unary(NumberArg::of::<Float64Type>(&args[0]), nulls, &f)))
    })
}
fn float_to_int(f: impl Fn(f64) -> (i64, bool) + Send + Sync + 'static) -> Kernel {
    strict(Type::Int, move |args, _, nulls| {
        let (values, nulls) = map_unary(NumberArg::of::<Float64Type>(&args[0]), nulls, &f);
        Ok(int_column(values, nulls, &Type::Int))
    })
}
