//! Three-valued (Kleene) logic: `null AND false` is false, and `null OR true` is true.

use super::{Args, BoundCall, Function, VARIADIC, row};
use crate::chunk::kernel as arrow_error;
use crate::types::Type;
use arrow_arith::boolean::{and_kleene, not, or_kleene};
use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray};
use arrow_schema::ArrowError;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "and",
        &[],
        (1, VARIADIC),
        "a AND b: true if all operands are true; false if any is false, even if another is null",
        |a| fold(a, false),
    ),
    row(
        "or",
        &[],
        (1, VARIADIC),
        "a OR b: true if any operand is true, even if another is null; false if all are false",
        |a| fold(a, true),
    ),
    row("not", &[], (1, 1), "NOT a: logical negation", |a| {
        a.coerce(0, &Type::Bool)?;
        Ok(BoundCall::Kernel(
            Type::Bool,
            Arc::new(|args, _| {
                Ok(Arc::new(not(args[0].array().as_boolean()).map_err(arrow_error)?))
            }),
        ))
    }),
];

/// `absorbing` is the operand value that determines the result by itself.
fn fold(args: &mut Args<'_>, absorbing: bool) -> Result<BoundCall> {
    for i in 0..args.len() {
        args.coerce(i, &Type::Bool)?;
    }
    // A non-null constant either determines the result or can be dropped.
    let value = |a: &BooleanArray| a.is_valid(0).then(|| a.value(0));
    let known =
        |a: &super::super::typed::TypedNode| a.constant().and_then(|c| value(c.as_boolean()));
    if let Some(i) = args.list.iter().position(|a| known(a) == Some(absorbing)) {
        return Ok(BoundCall::Done(args.list.swap_remove(i)));
    }
    if args.list.iter().any(|a| known(a).is_none()) {
        args.list.retain(|a| known(a).is_none());
    }
    if args.len() == 1 {
        return Ok(BoundCall::Done(args.list.swap_remove(0)));
    }
    let f: fn(&BooleanArray, &BooleanArray) -> Result<BooleanArray, ArrowError> =
        if absorbing { or_kleene } else { and_kleene };
    Ok(BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, rows| {
            let first = args[0].clone().into_array(rows)?;
            let mut result = first.as_boolean().clone();
            for a in &args[1..] {
                let next = a.clone().into_array(rows)?;
                result = f(&result, next.as_boolean()).map_err(arrow_error)?;
            }
            Ok(Arc::new(result))
        }),
    ))
}
