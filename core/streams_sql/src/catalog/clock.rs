//! Decides what `now()` means in a continuous query: the time at which each row arrives, or the
//! time of the whole result, whose rows then change as time passes.
//!
//! A written result follows the clock only in a stored query. With at-least-once processing, a row
//! that was written before a crash and has expired since would never be deleted.

use super::Catalog;
use crate::Kind;
use crate::backend::{self, Context, Relation, clock};
use crate::plan::Plan;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::BoundQuery;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClockUse {
    Sampled,
    /// A subscription follows the clock if it can.
    Preferred,
    Required,
}

impl Catalog {
    /// Lets the next statement's result follow the clock. Its query must be exactly-once.
    #[doc(hidden)]
    pub fn allow_clock_filters(&mut self) {
        self.allows_clock_filters = true;
    }

    pub(super) fn clock_use(&self, bound: &BoundQuery, cx: Context) -> ClockUse {
        match cx.target {
            _ if !bound.reads_clock || cx.bounded || cx.describes => ClockUse::Sampled,
            Some(Kind::Table) => ClockUse::Required,
            None if !self.is_application => ClockUse::Preferred,
            _ => ClockUse::Sampled,
        }
    }

    pub(super) fn plan_with_clock(
        &mut self,
        plan: &mut Plan,
        bound: &BoundQuery,
        cx: Context,
        clock: ClockUse,
    ) -> Result<Relation> {
        let follows = match clock {
            ClockUse::Sampled => false,
            ClockUse::Preferred => true,
            ClockUse::Required if self.allows_clock_filters => true,
            ClockUse::Required => {
                return Err(bound.position.annotate(&Error::invalid_arg(
                    "only a stored view can compare with now(): create it through a connection",
                )));
            }
        };
        if follows && let Ok(rows) = backend::query(plan, self, &clock::follow(bound), cx) {
            return Ok(rows);
        } else if clock != ClockUse::Required {
            return backend::query(plan, self, bound, cx);
        }

        // Any other error comes first.
        backend::query(&mut plan.clone(), &mut self.clone(), &clock::freeze(bound), cx)?;
        Err(bound.position.annotate(&Error::sql(
            SqlState::FeatureNotSupported,
            "a materialized view can use the clock only to compare it with a row's value in WHERE, \
             ON or HAVING, outside any window, as in at > now() - interval '1 hour': move other \
             uses to a plain view",
        )))
    }
}
