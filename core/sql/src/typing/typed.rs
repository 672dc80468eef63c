//! A physical expression with its logical type, and the forms in which times and intervals are
//! computed.

use crate::system::types::SystemType;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::{Interval, SqlType};

/// The type of [`Interval::pack`].
pub(super) const PACKED: SqlType = SqlType::Decimal { precision: 38, scale: 0 };

/// Copies of copies grow exponentially.
const COPIED_NODES_MAX: usize = 2000;

/// An expression that gives the physical form of `ty`.
#[derive(Clone, Debug, PartialEq)]
pub struct Typed {
    pub expr: Expr,
    pub ty: SqlType,
    /// It is known to be a `timestamptz`, or a list of them. Any other timestamp may be an instant
    /// or a local time.
    pub is_instant: bool,
    /// Its type in PostgreSQL's catalog, such as `oid`. An operator's result has none.
    pub system_type: Option<SystemType>,
}

impl Typed {
    pub fn new(expr: Expr, ty: SqlType) -> Typed {
        Typed { expr, ty, is_instant: false, system_type: None }
    }

    /// Only a timestamp can be an instant.
    pub(crate) fn with_instant(self, is_instant: bool) -> Typed {
        let element = if let SqlType::List(element) = &self.ty { element } else { &self.ty };
        Typed { is_instant: is_instant && *element == SqlType::Timestamp, ..self }
    }

    pub(crate) fn with_system_type(self, system_type: Option<SystemType>) -> Typed {
        Typed { system_type, ..self }
    }

    pub(super) fn with_type(self, ty: SqlType) -> Typed {
        Typed { ty, ..self }
    }

    /// The same physical value, with the type of [`SqlType::widened`].
    pub(crate) fn widened(self) -> Typed {
        Typed { ty: self.ty.widened(), ..self }
    }

    /// Fails unless `function` may use the expression this many times.
    pub(super) fn check_copies(&self, function: &str, copies: usize) -> Result<()> {
        let mut nodes = 0;
        self.expr.walk(&mut |_| nodes += copies - 1);
        if nodes > COPIED_NODES_MAX {
            let why = format!("an argument of {function} is too large: compute it in a subquery");
            return Err(Error::sql(SqlState::StatementTooComplex, why));
        }
        Ok(())
    }

    /// The text of a string literal.
    pub(super) fn text(&self) -> Option<&str> {
        match (&self.expr, &self.ty) {
            (Expr::Lit(Scalar::String(text)), SqlType::String) => Some(text),
            _ => None,
        }
    }

    pub(super) fn is_duration(&self) -> bool {
        matches!(self.ty, SqlType::Duration | SqlType::FractionalDuration)
    }

    pub(super) fn is_postgres_time(&self) -> bool {
        matches!(self.ty, SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval)
    }

    pub(super) fn is_interval(&self) -> bool {
        self.is_duration() || self.ty == SqlType::Interval
    }

    /// An interval literal, which is a duration unless it has months.
    pub(super) fn of_interval(interval: Interval) -> Typed {
        match interval.months {
            0 => Typed::new(lit(interval.ms), SqlType::Duration),
            _ => Typed::new(lit(interval.to_string()), SqlType::Interval),
        }
    }

    pub(super) fn interval_literal(&self) -> Option<Interval> {
        match (&self.expr, &self.ty) {
            (Expr::Lit(Scalar::Int(ms)), SqlType::Duration) => Some(Interval::from_millis(*ms)),
            (Expr::Lit(Scalar::String(text)), SqlType::Interval) => Interval::parse(text).ok(),
            _ => None,
        }
    }

    pub(super) fn of_packed(packed: Expr) -> Typed {
        Typed::new(call("_interval_text", [packed]), SqlType::Interval)
    }

    /// An interval of any kind, or its text, as [`PACKED`].
    pub(super) fn packed(self) -> Expr {
        if self.is_duration() {
            let unit = Decimal::new(Interval::PACKED_MS, 0).expect("it has 11 digits");
            return call("*", [self.millis(), unit.into()]);
        }
        match self.expr {
            Expr::Call { name, mut args } if name == "_interval_text" => args.remove(0),
            text => call("_interval", [text]),
        }
    }

    /// The length of an interval, or a number, as an int of milliseconds.
    pub(super) fn millis(self) -> Expr {
        match self.ty {
            SqlType::Duration | SqlType::Int => self.expr,
            SqlType::Interval => call("_interval_part", [lit("length"), self.packed()]),
            _ => self.expr.cast(Type::Int),
        }
    }

    pub(super) fn of_micros(micros: Expr) -> Typed {
        Typed::new(call("_time_text", [micros]), SqlType::Time)
    }

    /// A time, or its text, as microseconds since midnight.
    pub(super) fn micros(self) -> Expr {
        call("_time_micros", [self.expr])
    }

    pub(super) fn since_midnight(self) -> Typed {
        Typed::new(call("div", [self.micros(), lit(1000)]), SqlType::Duration)
    }
}
