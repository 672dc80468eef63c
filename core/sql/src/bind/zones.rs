//! AT TIME ZONE, whose direction depends on whether its operand is a `timestamptz`.
//!
//! There is one timestamp type, so the binder follows which values are instants beside their types.

use super::Binder;
use super::pitfalls::calls;
use crate::SqlType;
use crate::syntax::unnested;
use crate::typing::{self, Typed};
use sqlparser::ast::{self, Expr as E, TimezoneInfo};
use wellhead_base::Result;
use wellhead_expr::expr::{functions, lit};

impl Binder<'_> {
    /// As in PostgreSQL, an instant becomes a local time, and a local time an instant.
    pub fn at_time_zone(&mut self, time: &E, zone: &E) -> Result<Typed> {
        let (value, zone) = (self.expr(time)?, self.expr(zone)?);
        if value.is_instant {
            return self.call("from_utc_timestamp", vec![value, zone]);
        }

        if !is_evidently_local(time, &value)
            && ["UTC", "utc"].iter().all(|utc| zone.expr != lit(*utc))
        {
            self.pitfalls.warn(format!(
                "AT TIME ZONE converts {time} from that zone to UTC, because it is not known to \
                 be a timestamptz. For its local time, cast it to timestamptz first; to confirm \
                 this direction, cast it to timestamp"
            ));
        }
        let is_text = value.ty == SqlType::String;
        let value = if is_text { typing::cast(value, &SqlType::Timestamp)? } else { value };
        self.call("to_utc_timestamp", vec![value, zone])
    }
}

fn is_evidently_local(written: &E, value: &Typed) -> bool {
    match unnested(written) {
        E::Cast { .. } | E::AtTimeZone { .. } => value.ty != SqlType::Date,
        // A parameter is such a literal too, with the suffix Z.
        E::TypedString(literal) => {
            let text = literal.value.value.clone().into_string().unwrap_or_default();
            let time = text.split_once(':').map_or("", |(_, time)| time);
            value.ty != SqlType::Date && !time.contains(['Z', '+', '-'])
        }
        _ => calls(&value.expr, &["from_utc_timestamp", "convert_tz"]),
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
