//! Binds a call with OVER: its function, its window and its frame.

use super::calls::CallResult;
use super::order_by::constant_int;
use super::scope::Clause;
use super::{Binder, Mode, clauses};
use crate::plan::{ColumnId, Frame, FrameBound, FrameUnits, WindowCall, WindowFunction};
use crate::syntax::{arguments_of, sort_key};
use crate::typing::{self, Typed, postgres};
use crate::{Position, SqlType};
use sqlparser::ast::{self, NamedWindowDefinition, NamedWindowExpr, WindowFrameBound, WindowSpec};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{DEPTH_MAX, Expr, Scalar};

const DAY_MS: i64 = 86_400_000;

/// Whether the function needs OVER.
pub(super) fn is_window(name: &str) -> bool {
    matches!(name, "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" | "ntile")
        || matches!(name, "lag" | "lead" | "nth_value")
}

impl Binder<'_> {
    pub fn window_call(
        &mut self,
        name: &str,
        f: &ast::Function,
        over: &ast::WindowType,
        position: Position,
    ) -> Result<Typed> {
        let block = self.block();
        if block.clause == Clause::Aggregate {
            return Err(Error::sql(
                SqlState::GroupingError,
                "OVER inside an aggregate is not supported: use a subquery",
            ));
        } else if block.clause != Clause::Select && block.clause < Clause::Qualify {
            return Err(Error::sql(
                SqlState::WindowingError,
                "OVER is only allowed in the select list, QUALIFY and ORDER BY",
            ));
        }

        let spec = match over {
            ast::WindowType::NamedWindow(name) => find_window(name, &block.named_windows)?,
            ast::WindowType::WindowSpec(spec) => extend_window(spec, &block.named_windows)?,
        };
        // A definition that uses its own window would never end.
        let named = std::mem::take(&mut block.named_windows);
        let bound = self.over(name, f, &spec, position);
        self.block().named_windows = named;
        let (mut call, result) = bound?;

        let read: Vec<_> =
            call.expressions_mut().iter().flat_map(|e| ColumnId::all_in(e)).collect();
        let select = &mut self.block().select;
        let mut later =
            select.windows.iter().map(|w| w.id).chain(select.unnests.iter().map(|u| u.id));
        if later.any(|id| read.contains(&id)) {
            return Err(Error::sql(
                SqlState::WindowingError,
                "window functions cannot be nested, or read unnest(): use a subquery",
            ));
        }

        let is_same = |w: &&WindowCall| {
            (&w.function, &w.partition_by, &w.order_by, &w.frame)
                == (&call.function, &call.partition_by, &call.order_by, &call.frame)
        };
        let id = select.windows.iter().find(is_same).map_or(call.id, |known| known.id);
        select.windows.extend((id == call.id).then_some(call));
        self.read_result(id, result)
    }

    fn over(
        &mut self,
        name: &str,
        f: &ast::Function,
        spec: &WindowSpec,
        position: Position,
    ) -> Result<(WindowCall, CallResult)> {
        self.check(clauses::sort_keys(&spec.order_by), position)?;
        let (function, result, is_instant) = if is_window(name) {
            let ignore_nulls = ignores_nulls(f)?;
            let args = self.exprs(&arguments_of(f)?)?;
            let (function, ty) = window_function(self, name, &args, ignore_nulls)?;
            (function, CallResult { ty, typing: None }, args.iter().any(|arg| arg.is_instant))
        } else {
            let (call, result) = self.aggregate_call(name, f)?;
            (WindowFunction::Aggregate(call), result, false)
        };
        let partition_by = spec.partition_by.iter().map(|e| {
            let value = self.expr(e)?;
            // The streams engine has one key for equal values, and DataFusion compares bytes.
            let has_forms = value.ty == SqlType::Numeric && self.mode == Mode::OneOff;
            Ok(if has_forms { typing::sort_key(value) } else { self.canonical(value) }.expr)
        });
        let partition_by = partition_by.collect::<Result<_>>()?;
        let (mut order_by, mut key_types) = (Vec::new(), Vec::new());
        for key in &spec.order_by {
            let value = self.expr(&key.expr)?;
            let mut value = self.sort_key(value);
            if matches!(value.ty, SqlType::PgTimestamp | SqlType::PgTimestampTz) {
                value.expr = postgres::micros(value.clone());
            }
            order_by.push(sort_key(value.expr, &key.options));
            key_types.push(value.ty);
        }
        let frame = self.frame(&spec.window_frame.clone().unwrap_or_default(), &key_types)?;
        let id = self.add_column(name, result.ty.clone(), is_instant);
        Ok((WindowCall { id, function, partition_by, order_by, frame, position }, result))
    }

    /// An offset in the engine's types. Beside a time with microseconds, it is a number of those.
    fn frame_value(&mut self, e: &ast::Expr, keys: &[SqlType]) -> Result<Typed> {
        let mut value = self.expr(e)?;
        let Some(pg) = self.postgres() else { return Ok(value) };
        match (keys, &value.ty) {
            (_, SqlType::String) => value = pg.convert(value, &SqlType::PgInterval)?,
            (_, SqlType::Decimal { .. } | SqlType::Numeric) => {
                return pg.convert(value, &SqlType::Float);
            }
            _ => {}
        }

        let is_instant = matches!(keys, [SqlType::Timestamp | SqlType::PgTimestampTz]);
        let fixed = postgres::fixed_micros(&value)
            .filter(|micros| pg.is_utc() || !is_instant || *micros < DAY_MS * 1000);
        match (keys, fixed) {
            ([SqlType::PgTimestamp | SqlType::PgTimestampTz], Some(micros)) => {
                Ok(typing::literal(micros.into()))
            }
            ([SqlType::PgTimestamp | SqlType::PgTimestampTz], None) => Err(no_fixed_length()),
            (_, None) if is_instant && !pg.is_utc() && value.ty == SqlType::PgInterval => {
                Err(no_fixed_length())
            }
            _ => Ok(postgres::to_engine(value)),
        }
    }

    fn frame(&mut self, frame: &ast::WindowFrame, keys: &[SqlType]) -> Result<Frame> {
        use WindowFrameBound::{CurrentRow, Following, Preceding};
        let units = match frame.units {
            ast::WindowFrameUnits::Rows => FrameUnits::Rows,
            ast::WindowFrameUnits::Range => FrameUnits::Range,
            ast::WindowFrameUnits::Groups => FrameUnits::Groups,
        };
        let (start, end) = (&frame.start_bound, frame.end_bound.as_ref().unwrap_or(&CurrentRow));
        let invalid = |why: &str| {
            let units = frame.units;
            Error::sql(
                SqlState::WindowingError,
                format!("the frame {units} BETWEEN {start} AND {end} is not supported: {why}"),
            )
        };
        if let (Following(None), _)
        | (_, Preceding(None))
        | (Following(_), CurrentRow)
        | (Following(_) | CurrentRow, Preceding(_)) = (start, end)
        {
            return Err(invalid("it ends before it starts"));
        }
        let mut bound = |bound: &WindowFrameBound| -> Result<FrameBound> {
            let keys = if units == FrameUnits::Range {
                keys
            } else {
                &[SqlType::Int][..keys.len().min(1)]
            };
            let mut offset = |e| {
                let value = self.frame_value(e, keys)?;
                let state = match constant_int(&value) {
                    Some(..0) => SqlState::InvalidPrecedingOrFollowingSize,
                    _ => SqlState::WindowingError,
                };
                frame_offset(value, units, keys).map_err(|why| invalid(why).with_state(state))
            };
            Ok(match bound {
                Preceding(Some(e)) => FrameBound::Preceding(offset(e)?),
                Following(Some(e)) => FrameBound::Following(offset(e)?),
                // Without an order, all rows are peers.
                CurrentRow if units == FrameUnits::Rows || !keys.is_empty() => {
                    FrameBound::CurrentRow
                }
                _ => FrameBound::Unbounded,
            })
        };
        Ok(Frame { units, start: bound(start)?, end: bound(end)? })
    }
}

fn window_function(
    binder: &Binder<'_>,
    name: &str,
    args: &[Typed],
    ignore_nulls: bool,
) -> Result<(WindowFunction, SqlType)> {
    let takes = |what: &str| {
        let state = match (name, args.last().and_then(constant_int), args.len()) {
            ("ntile", Some(_), 1) => SqlState::InvalidArgumentForNtileFunction,
            ("nth_value", Some(_), 2) => SqlState::InvalidArgumentForNthValueFunction,
            ("ntile", _, 1) | ("nth_value", _, 2) | ("lag" | "lead", _, 2 | 3) => {
                SqlState::FeatureNotSupported
            }
            _ => SqlState::UndefinedFunction,
        };
        Error::sql(state, format!("{name} takes {what}"))
    };
    Ok(match (name, args) {
        ("lag" | "lead", _) => lag(binder, args, name == "lead", ignore_nulls)?
            .ok_or_else(|| takes("a value, then optionally a constant offset and a default"))?,
        ("nth_value", _) => {
            let n = args.get(1).and_then(constant_int).filter(|n| *n != 0 && args.len() == 2);
            let n = n.ok_or_else(|| takes("a value and a constant position from 1"))?;
            let Typed { expr: value, ty, .. } = args[0].clone();
            (WindowFunction::NthValue { value, n, ignore_nulls }, ty)
        }
        ("ntile", _) => {
            let n = args.first().and_then(constant_int).filter(|n| *n > 0 && args.len() == 1);
            (WindowFunction::Ntile(n.ok_or_else(|| takes("a constant from 1"))?), SqlType::Integer)
        }
        ("row_number", []) => (WindowFunction::RowNumber, SqlType::Int),
        ("rank", []) => (WindowFunction::Rank, SqlType::Int),
        ("dense_rank", []) => (WindowFunction::DenseRank, SqlType::Int),
        ("percent_rank", []) => (WindowFunction::PercentRank, SqlType::Float),
        ("cume_dist", []) => (WindowFunction::CumeDist, SqlType::Float),
        _ => return Err(takes("no arguments")),
    })
}

fn no_fixed_length() -> Error {
    Error::sql(
        SqlState::FeatureNotSupported,
        "this offset needs a fixed length: use no months, and outside of UTC no days",
    )
}

fn frame_offset(value: Typed, units: FrameUnits, keys: &[SqlType]) -> Result<Scalar, &'static str> {
    use SqlType as T;
    let whole = constant_int(&value).filter(|n| *n >= 0);
    let offset = match (units, keys, &value.ty, value.expr) {
        (FrameUnits::Groups, [], ..) => return Err("GROUPS needs ORDER BY"),
        (FrameUnits::Rows | FrameUnits::Groups, _, T::Int, _) => whole.map(Scalar::Int),
        (FrameUnits::Rows | FrameUnits::Groups, ..) => None,
        (_, [T::Date], T::Int, _) => whole.map(|days| days.saturating_mul(DAY_MS).into()),
        (_, [T::Date | T::Timestamp], T::Interval, Expr::Lit(Scalar::String(text))) => {
            (!text.contains('-')).then_some(Scalar::String(text))
        }
        (_, [key], _, Expr::Lit(x @ Scalar::Float(0.0..))) if key.is_numeric() => Some(x),
        (_, [key], ..)
            if key.physical().numeric()
                || matches!(key, T::Date | T::Timestamp | T::PgTimestamp | T::PgTimestampTz) =>
        {
            whole.map(Scalar::Int)
        }
        _ => return Err("RANGE with an offset needs ORDER BY one number, date or timestamp"),
    };
    offset.ok_or("an offset must be a constant from 0, and only RANGE takes an interval")
}

/// None if the arguments are not those of `lag`.
fn lag(
    binder: &Binder<'_>,
    args: &[Typed],
    is_lead: bool,
    ignore_nulls: bool,
) -> Result<Option<(WindowFunction, SqlType)>> {
    let offset = args.get(1).map_or(Some(1), constant_int);
    let offset = offset.and_then(|n| if is_lead { n.checked_neg() } else { Some(n) });
    let (Some(offset), 1..=3) = (offset, args.len()) else { return Ok(None) };
    let values: Vec<Typed> = args.iter().step_by(2).cloned().collect();
    let ty = binder.common_type(&values)?;
    // The engines convert between physical types themselves, and released plans have no cast.
    let cast = |v: &Typed| {
        if ty.is_physical() { Ok(v.expr.clone()) } else { binder.convert(v.clone(), &ty) }
    };
    let (value, default) = (cast(&values[0])?, values.get(1).map(cast).transpose()?);
    Ok(Some((WindowFunction::Lag { value, offset, default, ignore_nulls }, ty)))
}

/// Reads IGNORE NULLS, and refuses the other clauses of aggregates.
fn ignores_nulls(f: &ast::Function) -> Result<bool> {
    let (mut nulls, mut is_plain) =
        (f.null_treatment, f.filter.is_none() && f.within_group.is_empty());
    if let ast::FunctionArguments::List(list) = &f.args {
        is_plain &= list.duplicate_treatment.is_none();
        for clause in &list.clauses {
            match clause {
                ast::FunctionArgumentClause::IgnoreOrRespectNulls(n) => nulls = Some(*n),
                _ => is_plain = false,
            }
        }
    }
    if is_plain {
        return Ok(nulls == Some(ast::NullTreatment::IgnoreNulls));
    }
    Err(Error::invalid_arg(format!("{} takes no DISTINCT, FILTER or other clause", f.name)))
}

/// A window may refer only to earlier ones, so there are no cycles.
fn find_window(name: &ast::Ident, named: &[NamedWindowDefinition]) -> Result<WindowSpec> {
    let is_wanted =
        |window: &NamedWindowDefinition| window.0.value.eq_ignore_ascii_case(&name.value);
    if named.iter().filter(|window| is_wanted(window)).count() > 1 {
        return Err(Error::sql(SqlState::WindowingError, format!("two windows are called {name}")));
    }

    let at = named.iter().position(is_wanted);
    let at = at.filter(|at| *at < DEPTH_MAX).ok_or_else(|| {
        Error::sql(
            SqlState::UndefinedObject,
            format!("there is no window {name}: add WINDOW {name} AS (...)"),
        )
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
        return Err(Error::sql(
            SqlState::WindowingError,
            format!(
                "a window based on {name} can only add the ORDER BY or the frame that {name} lacks"
            ),
        ));
    }
    base.order_by.extend_from_slice(&spec.order_by);
    base.window_frame = base.window_frame.or_else(|| spec.window_frame.clone());
    Ok(base)
}
