//! Mathematical functions, named as in PostgreSQL, DuckDB and DataFusion. An argument outside a
//! function's domain gives null.

use super::arith::{float, floats2};
use super::{Args, BoundCall, Function, row};
use crate::expr::eval::{Kernel, NumberArg, Value, int_column, per_row, strict};
use crate::types::Type;
use arrow_array::types::Float64Type;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row("sqrt", &[], (1, 1), "sqrt(a): the square root; null if a is negative", |a| {
        float(a, |x| (x.sqrt(), x >= 0.0 || x.is_nan()))
    }),
    row("cbrt", &[], (1, 1), "cbrt(a): the cube root", |a| float(a, |x| (x.cbrt(), true))),
    row("exp", &[], (1, 1), "exp(a): e to the power of a", |a| float(a, |x| (x.exp(), true))),
    row("ln", &[], (1, 1), "ln(a): the natural logarithm; null unless a is positive", |a| {
        float(a, |x| (x.ln(), positive(x)))
    }),
    row(
        "log",
        &[],
        (1, 2),
        "log([base, ]a): the logarithm, by default to base 10; null unless both are positive",
        |a| {
            if a.len() == 1 {
                return float(a, |x| (x.log10(), positive(x)));
            }
            bind_float_pair(a, |base, x| {
                (x.log2() / base.log2(), positive(x) && positive(base) && base.log2() != 0.0)
            })
        },
    ),
    row("log10", &[], (1, 1), "log10(a): the base-10 logarithm; null unless a is positive", |a| {
        float(a, |x| (x.log10(), positive(x)))
    }),
    row("log2", &[], (1, 1), "log2(a): the base-2 logarithm; null unless a is positive", |a| {
        float(a, |x| (x.log2(), positive(x)))
    }),
    row("pow", &["power"], (2, 2), "pow(a, b): a to the power of b, as a float", |a| {
        bind_float_pair(a, |a, b| (a.powf(b), true))
    }),
    row(
        "geo_distance",
        &[],
        (4, 4),
        "geo_distance(lat1, lon1, lat2, lon2): the great-circle distance in kilometers; null for \
         invalid degrees",
        haversine,
    ),
    row("pi", &[], (0, 0), "pi(): the constant pi", |_| {
        Ok(BoundCall::Done(crate::expr::typed::constant(&crate::expr::Scalar::Float(
            std::f64::consts::PI,
        ))))
    }),
    row("degrees", &[], (1, 1), "degrees(a): converts radians to degrees", |a| {
        float(a, |x| (x.to_degrees(), true))
    }),
    row("radians", &[], (1, 1), "radians(a): converts degrees to radians", |a| {
        float(a, |x| (x.to_radians(), true))
    }),
    row("sin", &[], (1, 1), "sin(a): the sine of a radians", |a| float(a, |x| finite(x, x.sin()))),
    row("cos", &[], (1, 1), "cos(a): the cosine of a radians", |a| {
        float(a, |x| finite(x, x.cos()))
    }),
    row("tan", &[], (1, 1), "tan(a): the tangent of a radians", |a| {
        float(a, |x| finite(x, x.tan()))
    }),
    row("cot", &[], (1, 1), "cot(a): the cotangent of a radians; null for zero", |a| {
        float(a, |x| (x.tan().recip(), x != 0.0 && !x.is_infinite()))
    }),
    row("asin", &[], (1, 1), "asin(a): the arcsine in radians; null outside -1 to 1", |a| {
        float(a, |x| (x.asin(), x.is_nan() || x.abs() <= 1.0))
    }),
    row("acos", &[], (1, 1), "acos(a): the arccosine in radians; null outside -1 to 1", |a| {
        float(a, |x| (x.acos(), x.is_nan() || x.abs() <= 1.0))
    }),
    row("atan", &[], (1, 1), "atan(a): the arctangent in radians", |a| {
        float(a, |x| (x.atan(), true))
    }),
    row("atan2", &[], (2, 2), "atan2(y, x): the angle of the point (x, y) in radians", |a| {
        bind_float_pair(a, |y, x| (y.atan2(x), true))
    }),
    row("sinh", &[], (1, 1), "sinh(a): the hyperbolic sine", |a| float(a, |x| (x.sinh(), true))),
    row("cosh", &[], (1, 1), "cosh(a): the hyperbolic cosine", |a| float(a, |x| (x.cosh(), true))),
    row("tanh", &[], (1, 1), "tanh(a): the hyperbolic tangent", |a| float(a, |x| (x.tanh(), true))),
    row("gcd", &[], (2, 2), "gcd(a, b): the greatest common divisor", |a| {
        bind_int_pair(a, |a, b| i64::try_from(gcd(a, b)).ok())
    }),
    row("lcm", &[], (2, 2), "lcm(a, b): the least common multiple; null on overflow", |a| {
        bind_int_pair(a, |a, b| {
            let by = gcd(a, b);
            a.unsigned_abs().checked_div(by).map_or(Some(0), |x| {
                x.checked_mul(b.unsigned_abs()).and_then(|x| x.try_into().ok())
            })
        })
    }),
    row("factorial", &[], (1, 1), "factorial(a): the factorial; null outside 0 to 20", |a| {
        a.coerce(0, &Type::Int)?;
        Ok(BoundCall::Kernel(
            Type::Int,
            ints(|a, _| if (0..=20).contains(&a) { Some((1..=a).product()) } else { None }),
        ))
    }),
];

/// Accepts NaN, so that it propagates.
fn positive(x: f64) -> bool {
    x > 0.0 || x.is_nan()
}
/// An infinite angle has no sine.
fn finite(x: f64, result: f64) -> (f64, bool) {
    (result, !x.is_infinite())
}
fn gcd(a: i64, b: i64) -> u64 {
    let (mut a, mut b) = (a.unsigned_abs(), b.unsigned_abs());
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

fn bind_float_pair(
    args: &mut Args<'_>,
    f: impl Fn(f64, f64) -> (f64, bool) + Send + Sync + 'static,
) -> Result<BoundCall> {
    for i in 0..2 {
        args.coerce_number(i)?;
        args.coerce(i, &Type::Float)?;
    }
    Ok(BoundCall::Kernel(Type::Float, floats2(f)))
}
fn bind_int_pair(args: &mut Args<'_>, f: fn(i64, i64) -> Option<i64>) -> Result<BoundCall> {
    for i in 0..2 {
        args.coerce(i, &Type::Int)?;
    }
    Ok(BoundCall::Kernel(Type::Int, ints(f)))
}
fn ints(f: fn(i64, i64) -> Option<i64>) -> Kernel {
    strict(Type::Int, move |args, rows, nulls| {
        let (a, b) = (NumberArg::ints(&args[0]), args.get(1).map(NumberArg::ints));
        let values: Vec<Option<i64>> =
            (0..rows).map(|i| f(a.get(i), b.map_or(0, |b| b.get(i)))).collect();
        let good = arrow_buffer::BooleanBuffer::collect_bool(rows, |i| values[i].is_some());
        let nulls = arrow_buffer::NullBuffer::union(nulls.as_ref(), Some(&good.into()));
        Ok(int_column(
            values.into_iter().map(Option::unwrap_or_default).collect(),
            nulls,
            &Type::Int,
        ))
    })
}

fn haversine(args: &mut Args<'_>) -> Result<BoundCall> {
    const EARTH_RADIUS_KM: f64 = 6371.0;
    (0..4).try_for_each(|i| args.coerce(i, &Type::Float))?;
    let one = |args: &[Value], row| {
        let angle = |i: usize, max: f64| {
            let degrees = NumberArg::of::<Float64Type>(&args[i]).get(row);
            (degrees.abs() <= max).then_some(degrees.to_radians())
        };
        let (from, to) = (angle(0, 90.0)?, angle(2, 90.0)?);
        let hav = |angle: f64| (angle / 2.0).sin().powi(2);
        let h = hav(to - from) + from.cos() * to.cos() * hav(angle(3, 180.0)? - angle(1, 180.0)?);
        Some(2.0 * EARTH_RADIUS_KM * h.sqrt().min(1.0).asin())
    };
    Ok(BoundCall::Kernel(Type::Float, per_row::<arrow_array::Float64Array, _>(one)))
}
