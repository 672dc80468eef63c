//! A call with OVER in a continuous query: its function, its window and its frame.

use crate::agg::aggregate_in;
use crate::expr::text::ExprConverter;
use crate::expr::{Expr, Scalar, lit};
use crate::plan::{Frame, OrderBy};
use crate::sql::window_call::{WindowCall, replace};
use sqlparser::ast::{
    self, FunctionArg, FunctionArgExpr, NamedWindowDefinition, NamedWindowExpr, WindowFrameBound,
    WindowFrameUnits, WindowSpec,
};
use wellhead_base::{Error, Result};

/// Converts a call that has OVER. `named` is the query's WINDOW clause.
pub(super) fn over(
    reader: &ExprConverter<'_>,
    name: &str,
    f: &ast::Function,
    named: &[NamedWindowDefinition],
) -> Result<Expr> {
    let spec = match f.over.as_ref().expect("the call has OVER") {
        ast::WindowType::NamedWindow(name) => find_window(name, named)?,
        ast::WindowType::WindowSpec(spec) => extend_window(spec, named)?,
    };
    let mut window = WindowCall {
        function: name.to_ascii_lowercase(),
        args: Vec::new(),
        partition: spec.partition_by.iter().map(|e| reader.subexpr(e)).collect::<Result<_>>()?,
        order: spec.order_by.iter().map(|key| sort_key(reader, key)).collect::<Result<_>>()?,
        frame: Frame::Partition,
    };
    let f = ast::Function { over: None, ..f.clone() };
    match window.function.as_str() {
        "rank" | "dense_rank" if window.order.is_empty() => {
            return Err(Error::invalid_arg(format!("{f} needs ORDER BY in its window")));
        }
        "row_number" | "rank" | "dense_rank" => {
            if !plain_arguments(reader, &f)?.is_empty() {
                return Err(Error::invalid_arg(format!("{name} takes no arguments")));
            }
        }
        "lag" | "lead" => {
            let sign = if window.function == "lag" { 1 } else { -1 };
            (window.function, window.args) = ("lag".to_owned(), plain_arguments(reader, &f)?);
            match &mut window.args[..] {
                [_] => window.args.push(lit(sign)),
                [_, Expr::Lit(Scalar::Int(offset @ 0..)), default @ ..] if default.len() < 2 => {
                    *offset *= sign;
                }
                _ => {
                    return Err(Error::invalid_arg(format!(
                        "{name} takes a value, then optionally a constant offset from 0 and a \
                         default"
                    )));
                }
            }
        }
        "ntile" | "percent_rank" | "cume_dist" | "nth_value" => return Err(unknown_function(&f)),
        _ => return aggregate(reader, f, &WindowCall { frame: frame(reader, &spec)?, ..window }),
    }
    Ok(window.into_expr())
}

/// Converts the call as in GROUP BY, and puts each aggregate of the result over the window.
fn aggregate(
    reader: &ExprConverter<'_>,
    mut f: ast::Function,
    window: &WindowCall,
) -> Result<Expr> {
    // In `sum(count(*)) OVER ()` the inner aggregate belongs to GROUP BY, and is set aside.
    let mut grouped = Vec::new();
    if let ast::FunctionArguments::List(list) = &mut f.args {
        for argument in &mut list.args {
            let FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) = argument else { continue };
            let value = reader.subexpr(e)?;
            if aggregate_in(&value).is_some() {
                let placeholder = format!("\0{}", grouped.len());
                *e = ast::Expr::value(ast::Value::SingleQuotedString(placeholder.clone()));
                grouped.push((lit(placeholder), value));
            } else if !WindowCall::all_in(&value).is_empty() {
                return Err(Error::invalid_arg(
                    "window functions cannot be nested: use a subquery",
                ));
            }
        }
    }
    let mut e = reader.subexpr(&ast::Expr::Function(f.clone()))?;
    aggregate_in(&e).ok_or_else(|| unknown_function(&f))?;
    // So are the finished calls, whose windows may be ordered by such aggregates.
    while let Some(found @ Expr::Call { name, args }) = &aggregate_in(&e).cloned() {
        let placeholder = lit(format!("\0{}", grouped.len()));
        replace(&mut e, found, &placeholder);
        let call = WindowCall { function: name.clone(), args: args.clone(), ..window.clone() };
        grouped.push((placeholder, call.into_expr()));
    }
    for (placeholder, value) in grouped.iter().rev() {
        replace(&mut e, placeholder, value);
    }
    Ok(e)
}

fn plain_arguments(reader: &ExprConverter<'_>, f: &ast::Function) -> Result<Vec<Expr>> {
    let refusal = || {
        Error::invalid_arg(format!(
            "{f} is not supported: {} takes no IGNORE NULLS, FILTER or other clause",
            f.name
        ))
    };
    let ast::FunctionArguments::List(list) = &f.args else { return Err(refusal()) };
    let written: Vec<String> = list.args.iter().map(ToString::to_string).collect();
    if f.to_string() != format!("{}({})", f.name, written.join(", ")) {
        return Err(refusal());
    }
    let convert = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => reader.subexpr(e),
        _ => Err(refusal()),
    };
    list.args.iter().map(convert).collect()
}

fn unknown_function(f: &ast::Function) -> Error {
    Error::invalid_arg(format!(
        "{} is not supported with OVER in a continuous query: use an aggregate, row_number, rank, \
         dense_rank, lag or lead",
        f.name
    ))
}

/// A window may refer only to earlier ones, so there are no cycles.
fn find_window(name: &ast::Ident, named: &[NamedWindowDefinition]) -> Result<WindowSpec> {
    let at = named.iter().position(|window| window.0.value.eq_ignore_ascii_case(&name.value));
    let at = at.filter(|at| *at < crate::expr::DEPTH_MAX).ok_or_else(|| {
        Error::invalid_arg(format!("there is no window {name}: add WINDOW {name} AS (...)"))
    })?;
    match &named[at].1 {
        NamedWindowExpr::NamedWindow(other) => find_window(other, &named[..at]),
        NamedWindowExpr::WindowSpec(spec) => extend_window(spec, &named[..at]),
    }
}

/// Resolves `(base ORDER BY ... ROWS ...)`.
fn extend_window(spec: &WindowSpec, named: &[NamedWindowDefinition]) -> Result<WindowSpec> {
    let Some(name) = &spec.window_name else { return Ok(spec.clone()) };
    let mut base = find_window(name, named)?;
    if !spec.partition_by.is_empty()
        || !spec.order_by.is_empty() && !base.order_by.is_empty()
        || spec.window_frame.is_some() && base.window_frame.is_some()
    {
        return Err(Error::invalid_arg(format!(
            "a window based on {name} can only add the ORDER BY or the frame that {name} lacks"
        )));
    }
    base.order_by.extend_from_slice(&spec.order_by);
    base.window_frame = base.window_frame.or_else(|| spec.window_frame.clone());
    Ok(base)
}

fn sort_key(reader: &ExprConverter<'_>, key: &ast::OrderByExpr) -> Result<OrderBy> {
    let descending = match (&key.options.sort, &key.with_fill) {
        (None | Some(ast::OrderBySort::Asc), None) => false,
        (Some(ast::OrderBySort::Desc), None) => true,
        _ => return Err(Error::invalid_arg(format!("ORDER BY {key} is not supported"))),
    };
    let nulls_first = key.options.nulls_first.unwrap_or(descending);
    Ok(OrderBy { expr: reader.subexpr(&key.expr)?, descending, nulls_first })
}

fn frame(reader: &ExprConverter<'_>, spec: &WindowSpec) -> Result<Frame> {
    use WindowFrameBound::{CurrentRow, Following, Preceding};
    let frame = spec.window_frame.clone().unwrap_or_default();
    let (units, start) = (frame.units, &frame.start_bound);
    let end = frame.end_bound.as_ref().unwrap_or(&CurrentRow);
    let refusal = || {
        Error::invalid_arg(format!(
            "the frame {units} BETWEEN {start} AND {end} is not supported in a continuous query: \
             use ROWS or RANGE from a constant or UNBOUNDED PRECEDING to CURRENT ROW"
        ))
    };
    let preceding = match (start, end) {
        (Preceding(None), Following(None)) => return Ok(Frame::Partition),
        (Preceding(None), CurrentRow) => None,
        (CurrentRow, CurrentRow) => Some(0),
        (Preceding(Some(e)), CurrentRow)
            if units == WindowFrameUnits::Range || !matches!(**e, ast::Expr::Interval(_)) =>
        {
            let Expr::Lit(Scalar::Int(n @ 0..)) = reader.subexpr(e)? else { return Err(refusal()) };
            Some(n)
        }
        _ => return Err(refusal()),
    };
    Ok(match (units, spec.order_by.len(), preceding) {
        (WindowFrameUnits::Rows, ..) => Frame::Rows {
            preceding: preceding.map(u32::try_from).transpose().map_err(|_| refusal())?,
        },
        (_, 0, None) => Frame::Partition,
        (_, _, None) | (WindowFrameUnits::Range, 1, _) => Frame::Range { preceding_ms: preceding },
        _ => return Err(refusal()),
    })
}
