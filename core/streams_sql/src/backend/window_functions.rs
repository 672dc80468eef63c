//! Translates the calls with OVER, and their frames, to the functions of the operators.

use super::scope::{Scope, try_rewrite};
use crate::expr::{Expr, Scalar, call, col, lit};
use crate::plan::agg::{Modifiers, aggregate_in};
use crate::plan::{Agg, Frame, FrameBound, OrderBy, OverFunction, WindowFrame};
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{self as bound, FrameUnits, Select, WindowFunction};
use wellhead_sql::typing::{self, Typed};

/// A window function over the fields of the current node.
#[derive(Clone)]
pub(super) struct WindowCall {
    /// The column that stands for its result until that has a field.
    pub placeholder: String,
    pub function: OverFunction,
    pub partition: Vec<Expr>,
    pub order: Vec<OrderBy>,
}

impl WindowCall {
    pub fn has_window_of(&self, other: &WindowCall) -> bool {
        (&self.partition, &self.order) == (&other.partition, &other.order)
    }

    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let (mut all, frame): (Vec<&mut Expr>, _) = match &mut self.function {
            OverFunction::Lag { expr, default, .. } => {
                ([expr].into_iter().chain(default).collect(), None)
            }
            OverFunction::Aggregate { agg, .. } => (agg.arg.iter_mut().collect(), None),
            OverFunction::Framed { agg, frame } => (agg.arg.iter_mut().collect(), Some(frame)),
            OverFunction::NthValue { expr, frame, .. } => (vec![expr], Some(frame)),
            _ => (Vec::new(), None),
        };
        for bound in frame.into_iter().flat_map(|frame| [&mut frame.start, &mut frame.end]) {
            if let FrameBound::Value(e) = bound {
                all.push(e);
            }
        }
        all.extend(self.partition.iter_mut().chain(self.order.iter_mut().map(|key| &mut key.expr)));
        all
    }

    /// Whether a row's result is known once all rows up to its peers have arrived.
    pub fn is_streamable(&self) -> bool {
        match &self.function {
            OverFunction::RowNumber | OverFunction::Rank | OverFunction::DenseRank => true,
            OverFunction::Lag { offset, .. } => *offset >= 0,
            OverFunction::Aggregate { frame, .. } => *frame != Frame::Partition,
            _ => false,
        }
    }

    /// The function for a `Rank` node, whose ranges are those of the sort key and not of time.
    pub fn for_ranking(&self) -> OverFunction {
        match (self.function.clone(), &self.order[..]) {
            (
                OverFunction::Aggregate { agg, frame: Frame::Range { preceding_ms: Some(n) } },
                [key],
            ) => {
                let value = key.expr.clone() + if key.descending { n } else { -n };
                let start = if n == 0 { FrameBound::Groups(0) } else { FrameBound::Value(value) };
                framed(agg, WindowFrame::between(start, FrameBound::Groups(0)))
            }
            (function, _) => function,
        }
    }
}

/// Returns the distinct calls, and defines their columns.
pub(super) fn define(select: &Select, scope: &mut Scope<'_>) -> Result<Vec<WindowCall>> {
    let mut calls: Vec<WindowCall> = Vec::new();
    for written in &select.windows {
        let mut add = |function| {
            let key = |key: &bound::SortKey| OrderBy {
                expr: key.expr.clone(),
                descending: key.descending,
                nulls_first: key.nulls_first,
            };
            let mut call = WindowCall {
                placeholder: format!("#window{}", calls.len()),
                function,
                partition: written.partition_by.clone(),
                order: written.order_by.iter().map(key).collect(),
            };
            for e in call.expressions_mut() {
                *e = scope.resolve(e)?;
            }
            let same =
                calls.iter().position(|c| c.function == call.function && c.has_window_of(&call));
            let at = same.unwrap_or(calls.len());
            calls.extend(same.is_none().then_some(call));
            Ok(col(&calls[at].placeholder))
        };
        let value = translate(written, &mut add).map_err(|e| written.position.annotate(&e))?;
        scope.computed.push((written.id, scope.resolve(&value)?));
    }
    Ok(calls)
}

/// The call's value. `add` returns the column of a function over the call's window.
fn translate(
    written: &bound::WindowCall,
    add: &mut dyn FnMut(OverFunction) -> Result<Expr>,
) -> Result<Expr> {
    match written.function.clone() {
        WindowFunction::RowNumber => add(OverFunction::RowNumber),
        // All rows are peers.
        WindowFunction::Rank | WindowFunction::DenseRank if written.order_by.is_empty() => {
            Ok(lit(1))
        }
        WindowFunction::Rank => add(OverFunction::Rank),
        WindowFunction::DenseRank => add(OverFunction::DenseRank),
        WindowFunction::PercentRank => add(OverFunction::PercentRank),
        WindowFunction::CumeDist => add(OverFunction::CumeDist),
        WindowFunction::Ntile(n) => {
            add(OverFunction::Ntile { buckets: n.try_into().unwrap_or(u32::MAX) })
        }

        WindowFunction::Lag { value: expr, offset, default, ignore_nulls: true } if offset != 0 => {
            let frame = if offset > 0 {
                WindowFrame::between(FrameBound::Unbounded, FrameBound::Rows(-1))
            } else {
                WindowFrame::between(FrameBound::Rows(1), FrameBound::Unbounded)
            };
            let found =
                add(OverFunction::NthValue { expr, n: -offset, ignore_nulls: true, frame })?;
            Ok(call("coalesce", [found, default.unwrap_or(lit(Scalar::Null))]))
        }
        WindowFunction::Lag { value: expr, offset, default, .. } => {
            add(OverFunction::Lag { expr, offset, default })
        }
        WindowFunction::NthValue { value: expr, n, ignore_nulls } => {
            add(OverFunction::NthValue { expr, n, ignore_nulls, frame: general_frame(written)? })
        }

        WindowFunction::Aggregate(aggregate) => try_rewrite(&aggregate.to_expr()?, &mut |e| {
            if aggregate_in(e) != Some(e) {
                return Ok(None);
            }
            add(match running_frame(written) {
                Some(frame) => OverFunction::Aggregate { agg: agg_of(e), frame },
                None => framed(agg_of(e), general_frame(written)?),
            })
            .map(Some)
        }),
    }
}

fn framed(agg: Agg, frame: WindowFrame) -> OverFunction {
    match (agg.function.as_str(), agg.arg.as_ref().map(Modifiers::split)) {
        (end @ ("first" | "last"), Some((value, modifiers))) if modifiers.order_by.is_empty() => {
            let (n, ignore_nulls) = (if end == "first" { 1 } else { -1 }, modifiers.ignore_nulls);
            OverFunction::NthValue { expr: value.clone(), n, ignore_nulls, frame }
        }
        _ => OverFunction::Framed { agg, frame },
    }
}

/// The frame, if it ends at the current row or is the whole partition.
fn running_frame(call: &bound::WindowCall) -> Option<Frame> {
    use bound::FrameBound::{CurrentRow, Preceding, Unbounded};
    let preceding = match (&call.frame.start, &call.frame.end) {
        (Unbounded, Unbounded) => return Some(Frame::Partition),
        (Unbounded, CurrentRow) => None,
        (CurrentRow, CurrentRow) => Some(0),
        (Preceding(Scalar::Int(n)), CurrentRow) => Some(*n),
        _ => return None,
    };
    match (call.frame.units, call.order_by.len(), preceding) {
        (FrameUnits::Rows, ..) => {
            Some(Frame::Rows { preceding: preceding.map(u32::try_from).transpose().ok()? })
        }
        (_, 0, None) => Some(Frame::Partition),
        (_, _, None) | (FrameUnits::Range, 1, _) => Some(Frame::Range { preceding_ms: preceding }),
        _ => None,
    }
}

fn general_frame(call: &bound::WindowCall) -> Result<WindowFrame> {
    Ok(WindowFrame::between(
        frame_bound(call, &call.frame.start)?,
        frame_bound(call, &call.frame.end)?,
    ))
}

fn frame_bound(window: &bound::WindowCall, bound: &bound::FrameBound) -> Result<FrameBound> {
    let (offset, sign) = match bound {
        bound::FrameBound::Unbounded => return Ok(FrameBound::Unbounded),
        bound::FrameBound::CurrentRow => (&Scalar::Int(0), 0),
        bound::FrameBound::Preceding(offset) => (offset, -1),
        bound::FrameBound::Following(offset) => (offset, 1),
    };
    match (window.frame.units, offset, &window.order_by[..]) {
        (FrameUnits::Rows, Scalar::Int(n), _) => Ok(FrameBound::Rows(n * sign)),
        (FrameUnits::Groups, Scalar::Int(n), _) | (_, Scalar::Int(n @ 0), _) => {
            Ok(FrameBound::Groups(n * sign))
        }
        (FrameUnits::Range, _, [key]) => {
            let operator = if (sign < 0) == key.descending { "+" } else { "-" };
            let Scalar::String(text) = offset else {
                return Ok(FrameBound::Value(call(
                    operator,
                    [key.expr.clone(), lit(offset.clone())],
                )));
            };
            let time = Typed::new(key.expr.clone(), SqlType::Timestamp);
            let interval = typing::typed_literal(&SqlType::Interval, text)?;
            Ok(FrameBound::Value(typing::call(operator, vec![time, interval])?.expr))
        }
        _ => Err(Error::sql(
            SqlState::WindowingError,
            "RANGE with an offset needs exactly one key in ORDER BY",
        )),
    }
}

/// An aggregate call, in OVER or in a query with GROUP BY.
pub(super) fn agg_of(call: &Expr) -> Agg {
    let Expr::Call { name, args } = call else { unreachable!("an aggregate is a call") };
    let (param, reduce) = match (name.as_str(), args.get(1)) {
        ("reduce" | "string_agg", second) => (None, second.cloned()),
        (_, Some(Expr::Lit(Scalar::Float(x)))) => (Some(*x), None),
        (_, Some(Expr::Lit(Scalar::Int(n)))) => (Some(*n as f64), None),
        _ => (None, None),
    };
    Agg { function: name.clone(), arg: args.first().cloned(), param, reduce }
}
