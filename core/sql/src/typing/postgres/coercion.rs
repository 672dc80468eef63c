//! Implicit conversions: of arguments, and of values that are compared or chosen among.

use super::super::{self as engine, Typed, decimals, literal, physical};
use super::integers::Width;
use super::time::{interval_length, is_timestamp, micros};
use super::{constant_int, each, kernel, list_of, mismatch, number, real, type_name};
use crate::Postgres;
use SqlType::{
    Date, Float, Int, Json, List, Null, Numeric, PgInterval, PgJson, PgTimestamp, PgTimestampTz,
    PgUuid, Real, Timestamp,
};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, call};
use wellhead_expr::logical::SqlType;

/// Whether it takes the type that its place needs.
pub(super) fn is_untyped(value: &Typed) -> bool {
    value.ty == Null || value.text().is_some()
}

/// A `real` as a `double precision`, and a `json` as a `jsonb`. Any other value is unchanged.
pub(super) fn plain(value: Typed) -> Typed {
    if value.ty == PgJson { value.with_type(Json) } else { real::as_double(value) }
}

/// One of the values that equal this one, and the same for all of them. None if the engines find
/// equal values of its type by themselves.
pub fn canonical(value: &Typed) -> Option<Typed> {
    match &value.ty {
        Json | PgJson => Some(kernel("_pg_json_canonical", [value.expr.clone()], value.ty.clone())),
        PgInterval => {
            let interval = super::packed(value.clone());
            Some(super::of_packed(call("_pg_justify", [interval, true.into(), true.into()])))
        }
        List(of) if matches!(**of, Json | PgJson | PgInterval) => {
            each(value.clone(), &|element| Ok(canonical(&element).unwrap_or(element))).ok()
        }
        _ => None,
    }
}

/// What a group is found by, if users would not recognize the [`canonical`] value.
pub fn group_key(value: &Typed) -> Option<Typed> {
    (value.ty == PgInterval).then(|| interval_length(value.clone()))
}

/// A text that sorts as a `jsonb` does. The engines compare two arrays by their elements first.
pub fn json_order(value: Typed) -> Typed {
    kernel("_pg_json_order", [value.expr], SqlType::String)
}

/// Whether the engine's functions and coercions would misread a value of this type.
pub(super) fn is_opaque_to_engine(ty: &SqlType) -> bool {
    !ty.is_physical() || matches!(ty, PgTimestamp | PgTimestampTz)
}

impl Postgres {
    /// Converts an argument to the type of its parameter.
    pub(super) fn coerce(&self, value: Typed, to: &SqlType) -> Result<Typed> {
        let widens = match (&value.ty, to) {
            (Int, SqlType::Decimal { .. })
            | (Int | SqlType::Decimal { .. } | Numeric | Real, Float) => true,
            (Date, PgTimestamp) | (Date | PgTimestamp | Timestamp, PgTimestampTz) => true,
            (List(of), List(_)) if **of == Null => true,
            (PgUuid, SqlType::String) => true,
            // A loaded column is JSON if its values have several types.
            (Json | PgJson, SqlType::String | Int | Float) => return engine::cast(value, to),
            (PgJson, Json) => return Ok(value),
            (from, _) => from == to,
        };
        if widens || is_untyped(&value) {
            return self.convert(value, to);
        }
        Err(mismatch(&value, &type_name(to)))
    }

    /// Gives the values one type, as far as the engine does not.
    fn align(&self, values: Vec<Typed>) -> Result<Vec<Typed>> {
        let typed: Vec<&SqlType> =
            values.iter().filter(|v| !is_untyped(v)).map(|v| &v.ty).collect();
        let (has, all) =
            (|ty| typed.contains(&ty), |is: fn(&SqlType) -> bool| typed.iter().all(|ty| is(ty)));
        let has_literal = values.iter().any(|value| value.text().is_some());

        let common = match typed.first() {
            None => return Ok(values),
            Some(_) if all(SqlType::is_numeric) && has(&Float) => Float,
            Some(_) if all(SqlType::is_numeric) && has(&Real) => Real,
            Some(_) if has(&PgJson) && !all(|ty| *ty == PgJson) => {
                return self.align(values.into_iter().map(plain).collect());
            }
            Some(_) if all(SqlType::is_numeric) && has(&Numeric) => Numeric,
            Some(_) if all(SqlType::is_numeric) => {
                return values.into_iter().map(read_number).collect();
            }
            Some(Timestamp) if has_literal => PgTimestampTz,
            Some(Json | PgJson) if !values.iter().filter_map(Typed::text).all(is_json) => {
                return Ok(values.into_iter().map(plain).collect());
            }
            Some(_) if has(&Real) && has(&Json) => {
                return Ok(values.into_iter().map(plain).collect());
            }
            Some(&first) if typed.iter().all(|ty| *ty == first) => first.clone(),
            Some(_) if all(|ty| matches!(ty, Date | PgTimestamp)) => PgTimestamp,
            Some(_) if all(is_timestamp) => PgTimestampTz,
            // A loaded column of UUIDs is text, and so is a list of parameters.
            Some(_) if all(|ty| matches!(ty, PgUuid | SqlType::String)) => PgUuid,
            Some(_) if all(|ty| matches!(ty, List(_))) => {
                let element = |ty: &&SqlType| match ty {
                    List(of) => Typed::new(wellhead_expr::expr::col("element"), (**of).clone()),
                    _ => unreachable!("all are lists"),
                };
                list_of(self.common_type(&typed.iter().map(element).collect::<Vec<_>>())?)
            }
            Some(first) => match typed.iter().find(|ty| is_opaque_to_engine(ty)) {
                Some(time) => {
                    let other = typed.iter().find(|ty| ty != &time).unwrap_or(first);
                    let (a, b) = (type_name(time), type_name(other));
                    let why = format!("{a} and {b} have no type in common: cast one of them");
                    return Err(Error::sql(SqlState::DatatypeMismatch, why));
                }
                None => return Ok(values),
            },
        };
        values.into_iter().map(|value| self.convert(value, &common)).collect()
    }

    /// The type of a column with these values.
    pub fn common_type(&self, values: &[Typed]) -> Result<SqlType> {
        let wide = values.iter().cloned().map(Typed::with_bigints).collect();
        Ok(Width::of_values(values).of_type(engine::common_type(&self.align(wide)?)?))
    }

    /// Types a function that returns one of its arguments, or a list of them.
    pub(super) fn choose(&self, function: &str, values: Vec<Typed>) -> Result<Typed> {
        let values = self.align(values)?;
        match (function, values.first().map(|value| &value.ty)) {
            ("greatest" | "least", Some(PgInterval)) => {
                Ok(super::of_packed(call(function, values.into_iter().map(super::packed))))
            }
            ("nullif", Some(PgInterval | Json | PgJson | Numeric)) if values.len() == 2 => {
                let first = values[0].clone();
                self.case(vec![(self.compare("=", values)?, literal(Scalar::Null))], Some(first))
            }
            _ => engine::call(function, values),
        }
    }

    pub fn case(&self, when: Vec<(Typed, Typed)>, otherwise: Option<Typed>) -> Result<Typed> {
        let (conditions, mut values): (Vec<_>, Vec<_>) = when.into_iter().unzip();
        values.extend(otherwise);
        let width = Width::of_values(&values);
        let mut values =
            self.align(values.into_iter().map(Typed::with_bigints).collect())?.into_iter();
        let when = conditions.into_iter().zip(&mut values).collect();
        Ok(width.apply(engine::case(when, values.next())?))
    }

    pub(super) fn compare(&self, function: &str, values: Vec<Typed>) -> Result<Typed> {
        let are_reals = values.iter().all(|value| value.ty == Real || is_untyped(value));
        let values = if are_reals { values } else { values.into_iter().map(plain).collect() };
        let has_millis = values.iter().any(|value| value.ty == Timestamp);
        let (written, values) = (values.clone(), self.align(values)?);
        let is_equality = matches!(function, "=" | "!=" | "is_distinct" | "in");
        let key = |value: Typed| match value.ty {
            Json if is_equality => kernel("_pg_json_key", [value.expr], SqlType::String),
            Json => json_order(value),
            _ => comparison_key(value),
        };

        if has_millis
            && let Some(all) = written.into_iter().zip(&values).map(|v| self.in_millis(v)).collect()
        {
            return physical::call(function, all);
        }
        if values.iter().all(|value| value.ty == values[0].ty) {
            return physical::call(function, values.into_iter().map(key).collect());
        }
        physical::call(function, decimals::comparable(values)?)
    }

    /// Whether a row is among others. Each field has its value, and then those of the other rows.
    /// None unless those are constants.
    pub fn rows_in(&self, fields: &[Vec<Typed>]) -> Result<Option<Typed>> {
        let mut others = fields.iter().flat_map(|field| &field[1..]);
        if !others.all(|value| physical::is_constant(&value.expr)) {
            return Ok(None);
        }

        let mut args = vec![Expr::Lit(Scalar::Int(fields.len() as i64))];
        for field in fields {
            match self.call("in", field.clone())?.expr {
                Expr::Call { name, args: operands } if name == "in" => args.extend(operands),
                _ => return Ok(None),
            }
        }
        Ok(Some(Typed::new(call("_rows_in", args), SqlType::Bool)))
    }

    /// A time in the type of event times, if it evidently has whole milliseconds.
    fn in_millis(&self, (written, aligned): (Typed, &Typed)) -> Option<Typed> {
        match written.ty {
            Timestamp => Some(written),
            Date if self.is_utc() => Some(written.with_type(Timestamp)),
            _ if aligned.ty != PgTimestampTz => None,
            _ => {
                let time =
                    constant_int(&micros(aligned.clone())).filter(|time| time % 1000 == 0)?;
                Some(Typed::new(Expr::Lit(Scalar::Timestamp(time / 1000)), Timestamp))
            }
        }
    }
}

/// A value of one of the engine's types that compares as this one does.
pub(super) fn comparison_key(value: Typed) -> Typed {
    match value.ty {
        PgTimestamp | PgTimestampTz => Typed::new(micros(value), Int),
        PgInterval => interval_length(value),
        Numeric => super::numeric::key(value),
        PgUuid => value.with_type(SqlType::String),
        Date => value.with_type(Timestamp),
        _ => value,
    }
}

/// Reads a string literal that stands beside a number.
pub(super) fn read_number(value: Typed) -> Result<Typed> {
    let Some(text) = value.text() else { return Ok(value) };
    number(text.trim()).map(Typed::with_bigints).map_err(|_| {
        Error::sql(SqlState::InvalidTextRepresentation, format!("'{text}' is not a number"))
    })
}

fn is_json(text: &str) -> bool {
    super::evaluate(&call("_pg_json", [text.into()])).is_some_and(|value| value.is_some())
}
