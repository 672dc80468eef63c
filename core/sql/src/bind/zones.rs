//! AT TIME ZONE, whose direction depends on whether its operand is a `timestamptz`.
//!
//! There is one timestamp type, so the binder follows which values are instants beside their types.

use super::Binder;
use crate::SqlType;
use crate::typing::{self, Typed};
use sqlparser::ast::{self, Expr as E, TimezoneInfo};
use wellhead_base::Result;
use wellhead_expr::expr::functions;

impl Binder<'_> {
    /// As in PostgreSQL, an instant becomes a local time, and a local time an instant.
    pub fn at_time_zone(&mut self, time: &E, zone: &E) -> Result<Typed> {
        let (value, zone) = (self.expr(time)?, self.expr(zone)?);
        if value.is_instant {
            return self.call("from_utc_timestamp", vec![value, zone]);
        }

        let is_text = value.ty == SqlType::String;
        let value = if is_text { typing::cast(value, &SqlType::Timestamp)? } else { value };
        self.call("to_utc_timestamp", vec![value, zone])
    }
}

/// Whether a type is spelled as one of instants.
pub(crate) fn has_time_zone(ty: &ast::DataType) -> bool {
    matches!(ty, ast::DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone))
        || ty.to_string().to_ascii_lowercase().starts_with("timestamp_ltz")
}

/// Whether the result of a call is an instant, if it is a timestamp.
pub(super) fn returns_instant(name: &str, args: &[Typed]) -> bool {
    match functions::canonical(name) {
        "from_utc_timestamp" | "convert_tz" | "localtimestamp" => false,
        "to_utc_timestamp" | "to_timestamp_ltz" | "now" | "current_timestamp" => true,
        "to_timestamp" | "to_timestamp_seconds" | "to_timestamp_millis" => {
            args.first().is_some_and(|arg| arg.is_instant || arg.ty.is_numeric())
        }
        _ => args.iter().any(|arg| arg.is_instant),
    }
}
