//! Casts, assignments to columns, and the text of values.

use super::super::{self as engine, Typed, literal};
use super::integers::narrowed;
use super::time::{self, is_timestamp, micros, of_micros};
use super::types::{Modifier, WHOLE_NUMERIC};
use super::{Target, each, evaluate, kernel, list_of, null, real, type_name};
use crate::Postgres;
use crate::system::types::{SystemType, pg_type};
use SqlType::{
    Bool, Bytes, Date, Float, Int, Integer, Json, List, Null, PgInterval, PgJson, PgUuid, Real,
    SmallInt, Time,
};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::postgres::timestamp::DAY;

const TEXT: SqlType = SqlType::String;

impl Postgres {
    /// `CAST(value AS target)`.
    pub fn cast(&self, value: Typed, target: &Target) -> Result<Typed> {
        self.convert_to(value, target, false)
    }

    /// Converts a value for a column. Unlike a cast, it fails for a text that is too long.
    pub fn assign(&self, value: Typed, target: &Target) -> Result<Typed> {
        // The second step gives a numeric the scale of its column.
        self.convert(self.convert_to(value, target, true)?, &target.ty)
    }

    /// Converts a value to the type in which a column stores it, which may be the engine's.
    pub fn store(&self, value: Typed, ty: &SqlType) -> Result<Typed> {
        match ty {
            SqlType::Duration | SqlType::FractionalDuration | SqlType::Interval => {
                engine::cast(time::to_engine(self.convert(value, &PgInterval)?), ty)
            }
            _ => self.convert(value, ty),
        }
    }

    /// A cast whose failures are null.
    pub fn try_cast(&self, value: Typed, target: &Target) -> Result<Typed> {
        match self.cast(value.clone(), target) {
            Err(_) if value.text().is_some() => Ok(null(&target.ty)),
            cast => cast.map(engine::casts::uncounted),
        }
    }

    fn convert_to(&self, value: Typed, target: &Target, is_assignment: bool) -> Result<Typed> {
        let (to, modifier) = (&target.ty, target.modifier);
        if let (List(of), false) = (to, matches!(modifier, Modifier::None | Modifier::Named(_))) {
            let is_array = matches!(value.ty, List(_));
            let list = if is_array { value } else { self.convert(value, &list_of(TEXT))? };
            let element = Target { ty: (**of).clone(), modifier };
            return each(list, &|value| self.convert_to(value, &element, is_assignment));
        }

        if modifier == Modifier::AnyScale {
            let exact = value.text().and_then(Decimal::parse).map(Scalar::Decimal).map(literal);
            return match (exact, &value.ty) {
                (Some(exact), _) => Ok(exact),
                (None, SqlType::Decimal { .. }) => Ok(value),
                (None, from) if from.is_integer() => self.convert(value, &WHOLE_NUMERIC),
                _ => self.convert(value, to),
            };
        }

        let Typed { expr, ty, .. } = self.convert(value, to)?;
        let unit = |digits: u32| lit(10i64.pow(6 - digits));
        Ok(match modifier {
            Modifier::None | Modifier::AnyScale | Modifier::Composite => Typed::new(expr, ty),
            Modifier::Named(_) => {
                Typed::new(expr, ty).with_system_type(Some(SystemType::Plain(pg_type(target))))
            }
            Modifier::Length(n) if is_assignment => kernel("_pg_varchar", [expr, lit(n)], ty),
            Modifier::Length(n) => kernel("left", [expr, lit(n)], ty),
            Modifier::Precision(digits) if ty == Time => {
                let half = call("div", [unit(digits), lit(2)]);
                let units =
                    call("div", [call("+", [Typed::new(expr, ty).micros(), half]), unit(digits)]);
                Typed::of_micros(call("*", [units, unit(digits)]))
            }
            Modifier::Precision(digits) if ty == PgInterval => {
                let interval = time::packed(Typed::new(expr, ty));
                time::of_packed(call("_pg_round_interval", [interval, unit(digits)]))
            }
            Modifier::Precision(digits) => {
                let time = micros(Typed::new(expr, ty.clone()));
                of_micros(call("_pg_round_time", [time, unit(digits)]), &ty)
            }
        })
    }

    /// A cast to a type without a modifier.
    pub fn convert(&self, value: Typed, to: &SqlType) -> Result<Typed> {
        match (&value.ty, to) {
            (from, _) if from == to => Ok(value),
            (Null, _) => Ok(null(to)),
            (SmallInt, Integer) => Ok(value.with_type(Integer)),
            (_, SmallInt | Integer) => Ok(narrowed(self.convert(value, &Int)?, to)),
            (SmallInt | Integer, _) => self.convert(value.with_bigints(), to),
            (_, &TEXT) => self.text(value),
            (&TEXT, _) => self.parse(value, to),
            (Real, SqlType::Decimal { .. } | SqlType::Numeric) => {
                let digits = call("_pg_real_digits", [value.expr]).cast(Float.physical());
                self.convert(Typed::new(digits, Float), to)
            }
            (Real, _) if !to.is_json() => self.convert(real::as_double(value), to),
            (_, Real) => self.convert(value, &Float).map(real::rounded),
            (PgJson, Json) => self.parse(self.text(value)?, to),
            (PgJson, _) => self.convert(value.widened(), to),
            (List(_), List(of))
                if evaluate(&call("cardinality", [value.expr.clone()])) == Some(Some(0.into())) =>
            {
                Ok(Typed::new(call("make_array", []).cast(to.physical()), list_of((**of).clone())))
            }
            // PostgreSQL's type of an array does not say how many dimensions it has.
            (List(from), List(of))
                if matches!(**from, List(_)) && !of.physical().is_nested() && !of.is_json() =>
            {
                each(value, &|element| self.convert(element, to))
            }
            (List(_), List(of)) => each(value, &|element| self.convert(element, of)),
            (Float, SqlType::Decimal { .. }) => Ok(Typed::new(
                call("_pg_float_digits", [value.expr]).cast(to.physical()),
                to.clone(),
            )),
            (SqlType::Decimal { .. }, Float) => match value.expr {
                Expr::Lit(Scalar::Decimal(exact)) => Ok(literal(
                    wellhead_expr::decimal::to_float(exact.units(), exact.scale()).into(),
                )),
                expr => Ok(Typed::new(expr.cast(to.physical()), Float)),
            },
            (from, _) if is_timestamp(from) && (is_timestamp(to) || *to == Time) => {
                Ok(self.convert_time(value, to))
            }
            (Time, PgInterval) => Ok(time::interval(lit(0), lit(0), value.micros())),
            (PgInterval, Time) => {
                let fields =
                    ["hour", "minute", "second"].map(|unit| time::field(unit, value.clone()));
                let [hours, minutes, rest] = fields;
                let minutes = call("+", [call("*", [hours, lit(60)]), minutes]);
                Ok(Typed::of_micros(call("+", [call("*", [minutes, lit(60_000_000)]), rest])))
            }
            (Json, _) if is_timestamp(to) || matches!(to, PgInterval | PgUuid) => {
                self.parse(kernel("_pg_json_text", [value.expr], TEXT), to)
            }
            (_, Json | PgJson) => self.to_json(value, to),
            (from, _)
                if [from, to]
                    .iter()
                    .any(|ty| is_timestamp(ty) || matches!(ty, PgInterval | PgUuid)) =>
            {
                let (from, to) = (type_name(from), type_name(to));
                Err(Error::sql(
                    SqlState::CannotCoerce,
                    format!("there is no cast from {from} to {to}"),
                ))
            }
            _ => Ok(Typed::new(
                engine::physical::node(vec![value], &|mut args| {
                    args.remove(0).cast(to.physical())
                })?
                .expr,
                to.clone(),
            )),
        }
    }

    /// Reads a text. A literal is read at once, so that an invalid one fails the statement.
    fn parse(&self, text: Typed, to: &SqlType) -> Result<Typed> {
        let (written, e) = (text.text().map(str::to_owned), text.expr);
        let parsed = match to {
            Int => kernel("_pg_int", [e], Int),
            Bool => kernel("_pg_bool", [e], Bool),
            Bytes => kernel("_pg_bytes", [e], Bytes),
            Json => kernel("_pg_json", [e], Json),
            PgJson => kernel("_pg_raw_json", [e], PgJson),
            Real => kernel("_pg_parse_real", [e], Real),
            PgUuid => kernel("_pg_uuid", [e], PgUuid),
            Time => Typed::of_micros(call("_pg_parse_time", [e])),
            PgInterval => time::of_packed(call("_pg_interval", [e])),
            List(of)
                if matches!(**of, List(_)) || written.as_deref().is_some_and(has_inner_array) =>
            {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "write an array of arrays as ARRAY[ARRAY[...], ...]",
                ));
            }
            List(_) => self.convert(kernel("_pg_array", [e], list_of(TEXT)), to)?,
            _ if is_timestamp(to) => {
                let is_local = matches!(to, Date | SqlType::PgTimestamp);
                let (zone, ty) = if is_local {
                    ("", SqlType::PgTimestamp)
                } else {
                    (self.zone(), SqlType::PgTimestampTz)
                };
                self.convert(of_micros(call("_pg_parse_timestamp", [e, lit(zone)]), &ty), to)?
            }
            _ => Typed::new(engine::cast(Typed::new(e, TEXT), to)?.expr, to.clone()),
        };

        let Some(written) = written else { return Ok(parsed) };
        let is_time = to.physical() == wellhead_expr::Type::Timestamp;
        // These have no literals, and are casts of their text.
        let is_cast =
            matches!(to, SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::Numeric);
        let probe = match to {
            Float => call("_pg_float", [lit(written.as_str())]),
            _ if is_cast => parsed.expr.clone().cast(wellhead_expr::Type::String),
            _ if is_time => parsed.expr.clone().cast(wellhead_expr::Type::Int),
            _ => parsed.expr.clone(),
        };
        match evaluate(&probe) {
            Some(None) => {
                check_supported(&written, to)?;
                let name = type_name(to);
                let state = wellhead_expr::expr::invalid_text_state(&name, &written);
                Err(Error::sql(state, format!("'{written}' is not a valid {name}")))
            }
            Some(Some(Scalar::Int(ms))) if is_time => {
                Ok(Typed::new(lit(Scalar::Timestamp(ms)), to.clone()))
            }
            Some(Some(text)) if is_cast => {
                Ok(Typed::new(lit(text).cast(to.physical()), to.clone()))
            }
            Some(Some(value)) if !to.is_json() => Ok(Typed::new(lit(value), to.clone())),
            _ => Ok(parsed),
        }
    }

    fn convert_time(&self, value: Typed, to: &SqlType) -> Typed {
        let is_instant = |ty: &SqlType| matches!(ty, SqlType::Timestamp | SqlType::PgTimestampTz);
        if (&value.ty, to) == (&SqlType::Timestamp, &Date) && self.is_utc() {
            return kernel("date_trunc", [lit("day"), value.expr], Date);
        }

        let time = if is_instant(to) { self.instant(value) } else { self.local(value) };
        match to {
            Time => Typed::of_micros(call("%", [time, lit(DAY)])),
            SqlType::Timestamp => of_micros(call("_pg_round_time", [time, lit(1000)]), to),
            _ => of_micros(time, to),
        }
    }

    /// The cast to text.
    pub(super) fn text(&self, value: Typed) -> Result<Typed> {
        let value = value.with_bigints();
        let text = |name, value: Typed| Ok(kernel(name, [value.expr], TEXT));
        match &value.ty {
            Null => Ok(null(&TEXT)),
            &TEXT | Time | PgInterval | PgUuid => Ok(value.with_type(TEXT)),
            Float => text("_pg_float_text", value),
            Real => text("_pg_real_text", value),
            Json => text("_pg_json_print", value),
            PgJson => text("_pg_raw_json_print", value),
            // Its zeros are those of the type, and not of the value.
            &super::types::FIXED_NUMERIC => {
                let trimmed = call("rtrim", [engine::cast(value, &TEXT)?.expr, lit("0")]);
                Ok(kernel("rtrim", [trimmed, lit(".")], TEXT))
            }
            Bytes => Ok(kernel("||", [lit("\\x"), call("hex", [value.expr])], TEXT)),
            List(of) if matches!(**of, List(_)) => {
                text("_pg_arrays_text", each(value, &|element| self.text(element))?)
            }
            List(_) => text("_pg_array_text", each(value, &|element| self.output(element))?),
            SqlType::Struct(_) => self.of_fields(value, &|fields| {
                let texts = fields.into_iter().map(|(_, field)| Ok(self.output(field)?.expr));
                let texts = call("make_array", texts.collect::<Result<Vec<_>>>()?);
                Ok(kernel("_pg_row_text", [texts], TEXT))
            }),
            ty if is_timestamp(ty) && *ty != Date => Ok(self.print_timestamp(value, false)),
            _ => engine::cast(value, &TEXT),
        }
    }

    /// Computes a value from the names and values of a row's fields. It is null if the row is.
    pub(super) fn of_fields(
        &self,
        row: Typed,
        compute: &dyn Fn(Vec<(Typed, Typed)>) -> Result<Typed>,
    ) -> Result<Typed> {
        let SqlType::Struct(members) = &row.ty else { unreachable!("it is a row") };
        row.check_copies("a function of a row", members.len() + 1)?;
        let mut fields = Vec::new();
        for (name, _) in members {
            let name = literal(name.as_str().into());
            fields.push((name.clone(), self.subscript(row.clone(), name)?));
        }
        let is_given = engine::physical::call("is_not_null", vec![row])?;
        engine::case(vec![(is_given, compute(fields)?)], None)
    }

    /// The text that `concat`, `format` and arrays have. It differs only for a boolean.
    pub(super) fn output(&self, value: Typed) -> Result<Typed> {
        let is_bool = value.ty == Bool;
        let text = self.text(value)?;
        Ok(if is_bool { kernel("left", [text.expr, lit(1)], TEXT) } else { text })
    }

    pub(super) fn print_timestamp(&self, value: Typed, is_json: bool) -> Typed {
        let zone = lit(self.zone_of(&value.ty));
        kernel("_pg_print_timestamp", [micros(value), zone, lit(is_json)], TEXT)
    }
}

fn has_inner_array(literal: &str) -> bool {
    literal.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('{'))
}

/// Refuses the values of PostgreSQL that our types do not have, and names the alternative.
fn check_supported(written: &str, to: &SqlType) -> Result<()> {
    let word = written.trim().trim_prefix(['+', '-']).to_ascii_lowercase();
    let advice = match word.as_str() {
        "nan" | "inf" | "infinity" if matches!(to, SqlType::Numeric | SqlType::Decimal { .. }) => {
            "use double precision"
        }
        _ if !is_timestamp(to) => return Ok(()),
        "infinity" => "use null, or a time in the year 1 or 9999",
        "now" | "today" | "tomorrow" | "yesterday" => "compute it from now() or current_date",
        _ if word.ends_with(" bc") => "years range from 1 to 9999",
        _ => return Ok(()),
    };
    let why = format!("'{written}' is not supported as a {}: {advice}", type_name(to));
    Err(Error::sql(SqlState::FeatureNotSupported, why))
}
