//! Typed access to struct fields, list elements and map values: `order.items[0].price`.
//!
//! The parser does not know types and writes every path as `json_get`. Binding resolves it here.

use super::nested::{at_path, list_get};
use crate::chunk::kernel as arrow_error;
use crate::expr::Scalar;
use crate::expr::eval::{Kernel, Value, strict};
use crate::expr::json::{PathStep, path_text};
use crate::expr::typed::{Args, BoundCall, TypedNode, constant, node};
use crate::types::{Field, Type, nearest, nested};
use arrow_array::UInt32Array;
use arrow_array::cast::AsArray;
use arrow_schema::SortOptions;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

pub(super) fn path(mut value: TypedNode, steps: &[PathStep]) -> Result<TypedNode> {
    for (i, step) in steps.iter().enumerate() {
        value = match (value.ty.clone().unwrap_or(Type::Json), step) {
            (Type::Struct(members), PathStep::Key(name)) => member(value, &members, name)?,
            (Type::Map(..), PathStep::Key(key)) => {
                call(list_get, value, &Scalar::String(key.clone()))?
            }
            (Type::List(_) | Type::Map(..), PathStep::Index(n)) => {
                call(list_get, value, &Scalar::Int(*n))?
            }
            (Type::Json | Type::String, _) => {
                let rest = Scalar::String(path_text(&steps[i..]));
                return call(|args| at_path(args, false), value, &rest);
            }
            (ty, _) => {
                let (whole, parent) = (path_text(steps), path_text(&steps[..i]));
                return Err(Error::sql(
                    SqlState::UndefinedColumn,
                    format!("there is no {whole}: {parent} is {ty}"),
                ));
            }
        };
    }
    Ok(value)
}

fn call(
    bind: fn(&mut Args<'_>) -> Result<BoundCall>,
    value: TypedNode,
    argument: &Scalar,
) -> Result<TypedNode> {
    let source = [crate::expr::col("value"), crate::expr::Expr::Lit(argument.clone())];
    let mut args = Args { function: "[]", list: vec![value, constant(argument)], source: &source };
    let BoundCall::Kernel(ty, kernel) = bind(&mut args)? else {
        unreachable!("a step is a kernel")
    };
    node(args.list, ty, kernel, true)
}

fn member(value: TypedNode, members: &[Field], name: &str) -> Result<TypedNode> {
    let names: Vec<&str> = members.iter().map(|m| m.name.as_str()).collect();
    let Some(index) = names.iter().position(|n| *n == name) else {
        let hint = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
        let names = names.join(", ");
        return Err(Error::sql(
            SqlState::UndefinedColumn,
            format!("there is no field \"{name}\" among {names}{hint}"),
        ));
    };
    let kernel: Kernel =
        Arc::new(move |args, _| Ok(nested::member(args[0].array().as_struct(), index)));
    node(vec![value], members[index].ty.clone(), kernel, true)
}

/// `map[key]`, which is null for a missing key.
pub(super) fn map_lookup(value: Type) -> Kernel {
    strict(value, |args, rows, nulls| {
        let map = args[0].array().as_map();
        let compare =
            arrow_ord::ord::make_comparator(map.keys(), args[1].array(), SortOptions::default())
                .map_err(arrow_error)?;
        let position = |row: usize| {
            if nulls.as_ref().is_some_and(|n| n.is_null(row)) {
                return None;
            }
            let at = |arg: &Value| if arg.is_scalar() { 0 } else { row };
            let mut entries = nested::range(map.value_offsets(), at(&args[0]));
            entries.rfind(|i| compare(*i, at(&args[1])).is_eq()).map(|i| i as u32)
        };
        let positions: UInt32Array = (0..rows).map(position).collect();
        arrow_select::take::take(map.values(), &positions, None).map_err(arrow_error)
    })
}
