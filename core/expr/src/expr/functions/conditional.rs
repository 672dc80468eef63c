//! Conditional functions: `coalesce`, `nullif`, `if`, `greatest` and `least`.

use super::compare::{self, CompareOp};
use super::{Args, BoundCall, Function, VARIADIC, row};
use crate::chunk::kernel as arrow_error;
use crate::expr::eval::{BoundNode, Value, apply};
use crate::expr::json_number;
use crate::expr::typed::TypedNode;
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray};
use arrow_buffer::BooleanBuffer;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "coalesce",
        &["ifnull", "nvl"],
        (1, VARIADIC),
        "coalesce(a, b, ...): the first argument that is not null",
        coalesce,
    ),
    row(
        "as_value",
        &[],
        (1, 1),
        "as_value(key): the same value; with an alias, it copies a key column to the value",
        coalesce,
    ),
    row("nullif", &[], (2, 2), "nullif(a, b): null if a = b, otherwise a", nullif),
    row(
        "if",
        &["iif"],
        (3, 3),
        "if(condition, a, b): a if the condition is true, otherwise b",
        |args| {
            args.coerce(0, &Type::Bool)?;
            let condition = args.list.remove(0);
            args.source = &args.source[1..];
            Ok(BoundCall::Case(vec![condition]))
        },
    ),
    row(
        "greatest",
        &[],
        (1, VARIADIC),
        "greatest(a, b, ...): the largest argument, ignoring nulls",
        |a| extreme(a, CompareOp::Gt),
    ),
    row(
        "least",
        &[],
        (1, VARIADIC),
        "least(a, b, ...): the smallest argument, ignoring nulls",
        |a| extreme(a, CompareOp::Lt),
    ),
];

fn coalesce(args: &mut Args<'_>) -> Result<BoundCall> {
    let all: Vec<usize> = (0..args.len()).collect();
    let ty = args.unify(&all)?;
    // Drop null constants, and the unreachable arguments after any other constant.
    args.list.retain(|a| !matches!(&a.node, BoundNode::Const(c) if c.is_null(0)));
    if let Some(i) = args.list.iter().position(|a| a.constant().is_some_and(|c| c.is_valid(0))) {
        args.list.truncate(i + 1);
    }
    match args.len() {
        0 => {
            return Ok(BoundCall::Done(TypedNode {
                node: BoundNode::Const(arrow_array::new_null_array(&ty.arrow(), 1)),
                ty: Some(ty),
            }));
        }
        1 => return Ok(BoundCall::Done(args.list.swap_remove(0))),
        _ => {}
    }
    Ok(BoundCall::Kernel(
        ty,
        Arc::new(|args, rows| {
            let mut result = args[0].clone();
            for next in &args[1..] {
                if !result.is_scalar() && result.array().null_count() == 0 {
                    break;
                }
                let mask = arrow_arith::boolean::is_not_null(&result.clone().into_array(rows)?)
                    .map_err(arrow_error)?;
                result = Value::Array(
                    arrow_select::zip::zip(&mask, &result, next).map_err(arrow_error)?,
                );
            }
            result.into_array(rows)
        }),
    ))
}

fn nullif(args: &mut Args<'_>) -> Result<BoundCall> {
    let kept = args.list[0].clone();
    let has_json = kept.ty.is_some() && json_number::is_common_type(&args.list);
    if has_json {
        json_number::widen(&mut args.list)?;
    }
    let ty = args.unify(&[0, 1])?;
    let result = kept.ty.clone().unwrap_or_else(|| ty.clone());
    // a keeps its own type; only the comparison sees the common one.
    let widen = if has_json {
        Some(json_number::widening(&result))
    } else {
        (result != ty).then(|| crate::expr::cast::kernel(&result, &ty)).transpose()?
    };
    if kept.ty.is_some() {
        args.list[0] = kept;
    }
    let eq = compare::kernel(CompareOp::Eq, &ty);
    Ok(BoundCall::Kernel(
        result,
        Arc::new(move |args, rows| {
            let mut operands = args.to_vec();
            if let Some(widen) = &widen {
                operands[0] = apply(widen, vec![args[0].clone()], rows)?;
            }
            let same = apply(&eq, operands, rows)?.into_array(rows)?;
            arrow_select::nullif::nullif(&args[0].clone().into_array(rows)?, same.as_boolean())
                .map_err(arrow_error)
        }),
    ))
}

fn extreme(args: &mut Args<'_>, op: CompareOp) -> Result<BoundCall> {
    let all: Vec<usize> = (0..args.len()).collect();
    let ty = args.unify(&all)?;
    let is_json = ty == Type::Json;
    let better = compare::kernel(op, &ty);
    Ok(BoundCall::Kernel(
        ty,
        Arc::new(move |args, rows| {
            let mut best = args[0].clone().into_array(rows)?;
            for next in &args[1..] {
                let next = next.clone().into_array(rows)?;
                let wins = better(&[Value::Array(next.clone()), Value::Array(best.clone())], rows)?;
                let wins = wins.as_boolean();
                let absent = |i: usize| {
                    best.is_null(i) || is_json && best.as_string::<i32>().value(i).trim() == "null"
                };
                let take = |i: usize| if wins.is_null(i) { absent(i) } else { wins.value(i) };
                let mask = BooleanArray::new(BooleanBuffer::collect_bool(rows, take), None);
                best = arrow_select::zip::zip(&mask, &next, &best).map_err(arrow_error)?;
            }
            Ok(best)
        }),
    ))
}
