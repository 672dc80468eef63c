//! Numbers and booleans.

use super::super::{CHECK_FLOAT, CHECK_INTEGER, CHECK_SMALLINT, arith::floats2};
use super::{Function, INVALID, Kernel, Missing::Cast, NULL, Parameter, checked, function};
use crate::Type;
use crate::expr::checked::Fallible;
use crate::expr::functions::row;
use crate::expr::typed::{Args, BoundCall};
use crate::failures::FailureKind;
use crate::postgres::{number_template, text};
use arrow_array::Float64Array;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use wellhead_base::env::{Clock, Rng, SystemClock};
use wellhead_base::{Error, Result};

pub(super) const TABLE: &[Function] = &[
    function!("_pg_int"(Text), Cast("integer"), |r| r.text(0).trim().parse::<i64>().ok()),
    function!("_pg_bool"(Text), Cast("boolean"), |r| text::parse_bool(r.text(0))),
    function!("_pg_store_float"(Text, Float), INVALID, |r| {
        Some(r.float(1)).filter(|x| x.is_finite())
    }),
    function!("_pg_float"(Text), Cast("double precision"), |r| text::parse_float::<f64>(r.text(0))),
    function!("_pg_parse_real"(Text), Cast("real"), |r| text::parse_float(r.text(0))
        .map(text::real)),
    function!("_pg_real"(Float), Cast("real"), |r| {
        let (x, rounded) = (r.float(0), r.float(0) as f32);
        let fits = rounded.is_finite() == x.is_finite() && (rounded == 0.0) == (x == 0.0);
        fits.then(|| text::real(rounded))
    }),
    function!("_pg_real_value"(Float), NULL, |r| Some(f64::from(r.float(0) as f32))),
    function!("_pg_real_text"(Float), NULL, |r| Some(text::of_real(r.float(0)))),
    // A numeric takes 6 digits of a real.
    function!("_pg_real_digits"(Float), NULL, |r| Some(format!("{:.5e}", r.float(0) as f32))),
    function!("_pg_to_number"(Text, Text), Cast("numeric"), |r| {
        number_template::parse(r.text(0), r.text(1))
    }),
    function!("_pg_power"(Float, Float), INVALID, |r| {
        let (base, exponent) = (r.float(0), r.float(1));
        let has_infinite = !base.is_finite() || !exponent.is_finite();
        let is_undefined =
            base == 0.0 && exponent < 0.0 || base < 0.0 && exponent.floor() < exponent;
        Some(base.powf(exponent)).filter(|x| !is_undefined && (x.is_finite() || has_infinite))
    }),
    row("_pg_int2", &[], (1, 1), "_pg_int2", |args| within(args, "smallint", 16)),
    row("_pg_int4", &[], (1, 1), "_pg_int4", |args| within(args, "integer", 32)),
    row(CHECK_SMALLINT, &[], (1, 1), CHECK_SMALLINT, |args| within(args, "smallint", 16)),
    row(CHECK_INTEGER, &[], (1, 1), CHECK_INTEGER, |args| within(args, "integer", 32)),
    row(CHECK_FLOAT, &[], (3, 3), CHECK_FLOAT, without_overflow),
    function!("_pg_asinh"(Float), NULL, |r| Some(r.float(0).asinh())),
    function!("_pg_acosh"(Float), INVALID, |r| {
        (r.float(0) >= 1.0 || r.float(0).is_nan()).then(|| r.float(0).acosh())
    }),
    function!("_pg_atanh"(Float), INVALID, |r| {
        (r.float(0).abs() <= 1.0 || r.float(0).is_nan()).then(|| r.float(0).atanh())
    }),
    function!("_pg_round"(Float), NULL, |r| Some(r.float(0).round_ties_even())),
    function!("_pg_float_text"(Float), NULL, |r| Some(text::of_float(r.float(0)))),
    // A numeric takes 15 digits of a float.
    function!("_pg_float_digits"(Float), NULL, |r| Some(format!("{:.14e}", r.float(0)))),
    function!("_pg_to_char"(Text, Text), INVALID, |r| number_template::format(
        r.text(0),
        r.text(1)
    )),
    // The digits of a negative number depend on a width that our integers do not have.
    function!("_pg_to_hex"(Int), INVALID, |r| (r.int(0) >= 0).then(|| format!("{:x}", r.int(0)))),
    function!("_pg_bits"(Text, Int, Int), INVALID, |r| {
        let (a, b) = (r.int(1), r.int(2));
        match r.text(0) {
            "&" => Some(a & b),
            "|" => Some(a | b),
            "#" => Some(a ^ b),
            "<<" => a.checked_shl(b.try_into().ok()?),
            _ => a.checked_shr(b.try_into().ok()?),
        }
    }),
    function!("_pg_width_bucket"(Float, Float, Float, Int), INVALID, |r| {
        let ([x, low, high], count) = ([0, 1, 2].map(|i| r.float(i)), r.int(3));
        let bucket = ((x - low) * count as f64 / (high - low)).floor();
        let is_valid = count > 0 && (high - low).is_normal() && !x.is_nan();
        is_valid.then(|| (bucket.clamp(-1.0, count as f64) as i64).saturating_add(1))
    }),
    volatile(row("_pg_random", &[], (0, 0), "_pg_random", |_| Ok(uniform()))),
    volatile(function!("_pg_random_uuid"(), NULL, |_| {
        let bits = u128::from(random()) << 64 | u128::from(random());
        let version_4 = bits & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62;
        Some(text::of_uuid(version_4))
    })),
];

/// Its argument, which fails unless it fits a type of this many bits.
fn within(args: &mut Args<'_>, ty: &'static str, bits: u32) -> Result<BoundCall> {
    let fits = move |n: i64| n >> (bits - 1) == n >> 63;
    let kernel: Kernel = Arc::new(move |args, _| {
        let ints = args[0].array().as_primitive::<Int64Type>();
        if ints.values().iter().fold(true, |all, n| all & fits(*n)) {
            return Ok(args[0].array().clone());
        }
        Ok(Arc::new(ints.unary_opt::<_, Int64Type>(|n| fits(n).then_some(n))))
    });
    Ok(BoundCall::Kernel(Type::Int, checked(args, &[Parameter::Int], Cast(ty), kernel)?))
}

/// Takes an operator and two floats.
fn without_overflow(args: &mut Args<'_>) -> Result<BoundCall> {
    let finite = |x: f64, a: f64, b: f64| (x, x.is_finite() || !a.is_finite() || !b.is_finite());
    let (operator, kernel) = match args.constant_text(0) {
        Some("+") => ("+", floats2(move |a, b| finite(a + b, a, b))),
        Some("-") => ("-", floats2(move |a, b| finite(a - b, a, b))),
        Some("*") => ("*", floats2(move |a, b| finite(a * b, a, b))),
        Some("/") => {
            ("/", floats2(move |a, b| (a / b, b != 0.0 && finite(a / b, a, b).1 || a.is_nan())))
        }
        _ => return Err(Error::invalid_arg("a check needs an operator")),
    };
    (1..3).try_for_each(|at| args.coerce(at, &Type::Float))?;

    let kind = if operator == "/" { FailureKind::DivisionByZero } else { FailureKind::Overflow };
    let kernel = Fallible::Function(operator, kind).check(kernel, vec![Type::Float; 2]);
    Ok(BoundCall::Kernel(Type::Float, Arc::new(move |args, rows| kernel(&args[1..], rows))))
}

/// It takes a number that tells its calls apart, which its kernel does not get.
const fn volatile(function: Function) -> Function {
    Function { deterministic: false, args: (1, 1), ..function }
}

/// Floats from 0 to below 1. Each batch has its own seed.
fn uniform() -> BoundCall {
    let kernel: Kernel = Arc::new(|_, rows| {
        let mut rng = Rng::seeded(random());
        let values = (0..rows).map(|_| (rng.next_u64() >> 11) as f64 / 2f64.powi(53));
        Ok(Arc::new(Float64Array::from_iter_values(values)))
    });
    BoundCall::Kernel(Type::Float, kernel)
}

/// Each `RandomState` has new keys, which derive from the system's entropy. A forked child would
/// continue its parent's, so the process id and the time are hashed.
fn random() -> u64 {
    RandomState::new().hash_one((std::process::id(), SystemClock::default().wall_ms()))
}
