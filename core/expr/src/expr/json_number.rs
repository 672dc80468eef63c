//! Keeps the integers of JSON exact where a JSON value is implicitly converted to a number.
//!
//! The type of such a number is float, since it may have a fraction. Within an expression it is a
//! [`Number`], which also has the digits that a float lacks. It is rounded only when something else
//! than a comparison, a conditional, integer arithmetic or an exact cast needs it, and a rounded
//! 64-bit integer is counted.

use super::checked::Fallible;
use super::eval::{BoundNode, Kernel, NumberArg, Role, Value, strict};
use super::typed::{TypedNode, convert, node, node_as};
use super::{cast, json};
use crate::decimal;
use crate::failures::{self, FailureKind};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, BooleanArray, Decimal128Array};
use arrow_buffer::NullBuffer;
use std::sync::Arc;
use wellhead_base::Result;

/// The column type that carries a [`Number`], so that the kernels of decimals compare them.
pub(super) const CARRIER: Type = Type::Decimal { precision: decimal::DIGITS_MAX, scale: 0 };
/// 2^53. A float holds every smaller integer.
const FLOAT_EXACT_MAX: f64 = 9_007_199_254_740_992.0;
/// The rounding error of a smaller integer fits 64 bits.
const EXACT_MAX: f64 = 1e34;

/// The nearest float in the upper half, plus an integer's difference from it. It orders by value.
#[derive(Clone, Copy)]
struct Number(i128);

impl Number {
    fn of_float(x: f64) -> Number {
        let magnitude = i128::from(if x.is_nan() { f64::NAN } else { x }.abs().to_bits());
        Number(if x < 0.0 { -magnitude } else { magnitude } << 64)
    }

    /// `integer` is called only if `nearest` may lack digits.
    fn new(nearest: f64, integer: impl FnOnce() -> Option<i128>) -> Number {
        match (FLOAT_EXACT_MAX..EXACT_MAX).contains(&nearest.abs()).then(integer) {
            Some(Some(n)) => Number::of_integer(n),
            _ => Number::of_float(nearest),
        }
    }

    fn of_integer(n: i128) -> Number {
        let nearest = n as f64;
        let error = if nearest.abs() < EXACT_MAX { n - nearest as i128 } else { 0 };
        Number(Number::of_float(nearest).0 + error)
    }

    fn parse(value: &str) -> Option<Number> {
        let text = json::text(value)?;
        let integer = || Some(decimal::read(text.trim().as_bytes(), 0).ok()?.0);
        Some(Number::new(cast::text_to_float(&text)?, integer))
    }

    fn error(self) -> i128 {
        i128::from(self.0 as i64)
    }

    fn float(self) -> f64 {
        let bits = ((self.0 - self.error()) >> 64) as i64;
        f64::from_bits(bits.unsigned_abs()).copysign(bits as f64)
    }

    fn integer(self) -> Option<i128> {
        let x = self.float();
        (x.fract() == 0.0 && x.abs() < EXACT_MAX).then(|| x as i128 + self.error())
    }
}

/// Whether the common type of these operands is float only because one of them is JSON.
pub(super) fn is_common_type(operands: &[TypedNode]) -> bool {
    let is_exact = |a: &TypedNode| matches!(a.ty, Some(Type::Int | Type::Decimal { .. }));
    is_numeric_json(operands) && operands.iter().any(|a| is_exact(a) || unrounded(a).is_some())
}

fn is_numeric_json(operands: &[TypedNode]) -> bool {
    operands.iter().any(|a| a.ty == Some(Type::Json) || unrounded(a).is_some())
        && operands.iter().flat_map(|a| &a.ty).all(|ty| ty.numeric() || *ty == Type::Json)
}

/// The input of a node that [`round`] made.
pub(super) fn unrounded(operand: &TypedNode) -> Option<&BoundNode> {
    match &operand.node {
        BoundNode::Call { args, role: Role::Rounding, .. } => args.first(),
        _ => None,
    }
}

/// Converts numbers, JSON values and nulls to [`CARRIER`].
pub(super) fn widen(operands: &mut [TypedNode]) -> Result<()> {
    for operand in operands {
        *operand = match (unrounded(operand), &operand.ty) {
            (Some(exact), _) => TypedNode { node: exact.clone(), ty: Some(CARRIER) },
            (None, Some(ty)) => node(vec![operand.clone()], CARRIER, widening(ty), true)?,
            (None, None) => convert(operand.clone(), &CARRIER)?,
        };
    }
    Ok(())
}

pub(super) fn widening(from: &Type) -> Kernel {
    let ty = from.clone();
    let kernel: Kernel = Arc::new(move |args, _| {
        let a = args[0].array();
        Ok(column(match ty {
            Type::Json => a.as_string::<i32>().iter().map(|v| Some(Number::parse(v?)?.0)).collect(),
            Type::Int => {
                a.as_primitive::<Int64Type>().unary(|n| Number::new(n as f64, || Some(n.into())).0)
            }
            Type::Decimal { scale, .. } => a.as_primitive::<Decimal128Type>().unary(|n| {
                Number::new(decimal::to_float(n, scale), || decimal::rescale(n, scale, 0)).0
            }),
            _ => a.as_primitive::<Float64Type>().unary(|x| Number::of_float(x).0),
        }))
    });
    Fallible::Cast(Type::Float.to_string()).check(kernel, vec![from.clone()])
}

fn column(numbers: Decimal128Array) -> ArrayRef {
    Arc::new(numbers.with_data_type(CARRIER.arrow()))
}

fn floats(numbers: &Decimal128Array) -> ArrayRef {
    Arc::new(numbers.unary::<_, Float64Type>(|n| Number(n).float()))
}

/// Converts [`CARRIER`] to float. The result of a comparison is unchanged.
pub(super) fn round(exact: TypedNode) -> Result<TypedNode> {
    if exact.ty != Some(CARRIER) {
        return Ok(exact);
    }
    let kernel: Kernel = Arc::new(|args, rows| {
        let numbers = args[0].array().as_primitive::<Decimal128Type>().clone();
        let loses = |n: Number| n.error() != 0 && n.float().abs() <= u64::MAX as f64;
        let rounded: Vec<_> = (0..rows)
            .filter(|i| loses(Number(numbers.value(*i))) && numbers.is_valid(*i))
            .collect();
        let result = floats(&numbers);
        let example = move |i| Number(numbers.value(i)).integer().unwrap_or_default().to_string();
        let first = move |row| (example(row), FailureKind::Rounded.state());
        failures::record(FailureKind::Rounded, &rounded, Box::new(first));
        Ok(result)
    });
    node_as(Role::Rounding, vec![exact], Type::Float, kernel, true)
}

/// Casts [`CARRIER`] to int or decimal.
pub(super) fn cast_kernel(to: &Type) -> Result<Kernel> {
    let (from_integer, from_float) = (cast::kernel(&CARRIER, to)?, cast::kernel(&Type::Float, to)?);
    Ok(Arc::new(move |args, rows| {
        let numbers = args[0].array().as_primitive::<Decimal128Type>();
        let integers = column(numbers.unary_opt(|n| Number(n).integer()));
        let is_integer: BooleanArray = (0..rows).map(|i| Some(integers.is_valid(i))).collect();
        let others = floats(&numbers.unary_opt(|n| Number(n).integer().is_none().then_some(n)));
        let integers = from_integer(&[Value::Array(integers)], rows)?;
        let others = from_float(&[Value::Array(others)], rows)?;
        arrow_select::zip::zip(&is_integer, &integers, &others).map_err(crate::chunk::kernel)
    }))
}

/// Binds a function that maps integers to an integer. None: it is another one, or has no JSON.
pub(super) fn arithmetic(function: &str, operands: &[TypedNode]) -> Result<Option<TypedNode>> {
    let is_float = |a: &TypedNode| a.ty == Some(Type::Float) && unrounded(a).is_none();
    if !is_numeric_json(operands) || operands.iter().any(is_float) {
        return Ok(None);
    }
    let kernel = match (function, operands.len()) {
        ("+", _) => operator(|a, b| a + b, i128::checked_add),
        ("-", _) => operator(|a, b| a - b, i128::checked_sub),
        ("*", _) => operator(|a, b| a * b, i128::checked_mul),
        ("%", _) => remainder(),
        ("neg", _) => operator(|a, _| -a, |a, _| Some(-a)),
        ("abs", _) => operator(|a, _| a.abs(), |a, _| Some(a.abs())),
        ("floor", _) => operator(|a, _| a.floor(), |a, _| Some(a)),
        ("ceil", _) => operator(|a, _| a.ceil(), |a, _| Some(a)),
        ("round", 1) => operator(|a, _| a.round(), |a, _| Some(a)),
        ("trunc", 1) => operator(|a, _| a.trunc(), |a, _| Some(a)),
        _ => return Ok(None),
    };
    let mut operands = operands.to_vec();
    widen(&mut operands)?;
    round(node(operands, CARRIER, kernel, true)?).map(Some)
}

/// A function of one argument gets it twice.
fn operator(float: fn(f64, f64) -> f64, integer: fn(i128, i128) -> Option<i128>) -> Kernel {
    strict(CARRIER, move |args, rows, nulls| {
        let [a, b] = [0, args.len() - 1].map(|i| NumberArg::of::<Decimal128Type>(&args[i]));
        let one = |row| {
            let (a, b) = (Number(a.get(row)), Number(b.get(row)));
            let nearest = float(a.float(), b.float());
            let exact = || integer(a.integer()?, b.integer()?);
            if a.error() == 0 && b.error() == 0 {
                return Number::new(nearest, exact).0;
            }
            exact().map_or(Number::of_float(nearest), Number::of_integer).0
        };
        Ok(column(Decimal128Array::new((0..rows).map(one).collect(), nulls)))
    })
}

fn remainder() -> Kernel {
    let unchecked = operator(|a, b| a % b, i128::checked_rem);
    strict(CARRIER, move |args, rows, nulls| {
        let result = unchecked(args, rows)?;
        let divisor = NumberArg::of::<Decimal128Type>(&args[1]);
        let failed: Vec<_> =
            (0..rows).filter(|i| divisor.get(*i) == 0 && result.is_valid(*i)).collect();
        if failed.is_empty() {
            return Ok(result);
        }
        let dividend = args[0].clone();
        let example = move |row| {
            format!("{} % 0", Number(NumberArg::of::<Decimal128Type>(&dividend).get(row)).float())
        };
        let first = move |row| (example(row), FailureKind::DivisionByZero.state());
        failures::record(FailureKind::DivisionByZero, &failed, Box::new(first));
        let defined: NullBuffer = (0..rows).map(|i| divisor.get(i) != 0).collect();
        let values = result.as_primitive::<Decimal128Type>().values().clone();
        Ok(column(Decimal128Array::new(values, NullBuffer::union(nulls.as_ref(), Some(&defined)))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn integers_keep_their_digits_and_order(a: i64, step in -2000..2000i128, x: f64) {
            let (a, b) = (i128::from(a), i128::from(a) + step);
            let [first, second] = [a, b].map(|n| Number::parse(&n.to_string()).unwrap());
            assert_eq!((first.integer(), second.integer()), (Some(a), Some(b)));
            assert_eq!(first.0.cmp(&second.0), a.cmp(&b));
            assert_eq!(first.0 < Number::of_float(x).0, (a as f64) < x);
            assert_eq!(Number::of_float(x).float().to_bits(), (x + 0.0).to_bits());
        }
    }
}
