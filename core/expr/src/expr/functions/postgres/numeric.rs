//! The operators and functions of a `numeric` without a declared scale.

use super::super::Function;
use super::{INVALID, Missing, NULL, Row, function};
use crate::decimal::Decimal;
use crate::failures::FailureKind;
use crate::numeric::{self, KEY_BYTES, Rounding, powers};

const OVERFLOW: Missing = Missing::Failure(FailureKind::Overflow);
const BY_ZERO: Missing = Missing::Failure(FailureKind::DivisionByZero);

pub(super) const TABLE: &[Function] = &[
    // Equal values have equal keys, and keys sort by value.
    function!("_pg_numeric_key"(Numeric), NULL, |r| Some(r.bytes(0).get(..KEY_BYTES)?.to_vec())),
    function!("_pg_trim_scale"(Numeric), NULL, |r| r.numeric(0).map(numeric::trim)),
    function!("_pg_scale"(Numeric), NULL, |r| Some(i64::from(r.numeric(0)?.scale()))),
    function!("_pg_numeric_add"(Numeric, Numeric), OVERFLOW, |r| {
        numeric::add(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_sub"(Numeric, Numeric), OVERFLOW, |r| {
        numeric::add(r.numeric(0)?, numeric::negate(r.numeric(1)?)?)
    }),
    function!("_pg_numeric_mul"(Numeric, Numeric), OVERFLOW, |r| {
        numeric::multiply(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_div"(Numeric, Numeric), BY_ZERO, |r| {
        numeric::divide(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_div_trunc"(Numeric, Numeric), BY_ZERO, |r| {
        numeric::whole_quotient(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_mod"(Numeric, Numeric), BY_ZERO, |r| {
        numeric::remainder(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_power"(Numeric, Numeric), INVALID, |r| {
        powers::power(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_sqrt"(Numeric), INVALID, |r| powers::sqrt(r.numeric(0)?)),
    function!("_pg_numeric_exp"(Numeric), OVERFLOW, |r| powers::exp(r.numeric(0)?)),
    function!("_pg_numeric_ln"(Numeric), INVALID, |r| powers::ln(r.numeric(0)?)),
    function!("_pg_numeric_log"(Numeric, Numeric), INVALID, |r| {
        powers::log(r.numeric(0)?, r.numeric(1)?)
    }),
    function!("_pg_numeric_variance"(Int, Int, Numeric, Numeric), OVERFLOW, variance),
    function!("_pg_numeric_stddev"(Int, Int, Numeric, Numeric), OVERFLOW, |r| {
        variance(r).and_then(|variance| powers::root(variance, variance.scale()))
    }),
    // Each element is the text of a number.
    function!("_pg_numeric_series"(Numeric, Numeric, Numeric), INVALID, |r| {
        let (mut next, last) = (r.numeric(0)?, r.numeric(1)?);
        let step = r.numeric(2).filter(|step| step.units() != 0)?;
        let mut all = Vec::new();
        while numeric::add(next, numeric::negate(last)?)?.units().signum() != step.units().signum()
        {
            all.push(Some(next.to_string()));
            next = numeric::add(next, step).filter(|_| all.len() <= super::SERIES_MAX)?;
        }
        Some(all)
    }),
    function!("_pg_numeric_neg"(Numeric), NULL, |r| numeric::negate(r.numeric(0)?)),
    function!("_pg_numeric_abs"(Numeric), NULL, |r| {
        r.numeric(0).and_then(|value| Decimal::new(value.units().abs(), value.scale()))
    }),
    function!("_pg_numeric_sign"(Numeric), NULL, |r| Decimal::new(
        r.numeric(0)?.units().signum(),
        0
    )),
    function!("_pg_numeric_round"(Numeric, Int), OVERFLOW, |r| {
        numeric::round(r.numeric(0)?, r.int(1), Rounding::Nearest)
    }),
    function!("_pg_numeric_trunc"(Numeric, Int), OVERFLOW, |r| {
        numeric::round(r.numeric(0)?, r.int(1), Rounding::TowardZero)
    }),
    function!("_pg_numeric_floor"(Numeric), OVERFLOW, |r| {
        numeric::round(r.numeric(0)?, 0, Rounding::Down)
    }),
    function!("_pg_numeric_ceil"(Numeric), OVERFLOW, |r| {
        numeric::round(r.numeric(0)?, 0, Rounding::Up)
    }),
];

fn variance(r: Row<'_>) -> Option<Decimal> {
    powers::variance(r.int(0), r.int(1), r.numeric(2)?, r.numeric(3)?)
}
