//! Checks whether a query has written the versions of its table that a read as of a time needs.
//!
//! A version's timestamp is the greatest of its input rows. If each version adds one row, the last
//! one up to a time is therefore exact, unless a later one adds a row that is not after that time.
//!
//! The header `wh.input.time` has the time of that row, and a read is refused from then until the
//! record's timestamp. A query's record without this header may merge several changes, and causes a
//! warning. A reconciliation writes backdated records with `rebuilt=TIME` in `wh.commit`, because
//! the topic mixes two results before that time.

use crate::run::writer::COMMIT_HEADER;
use wellhead_client::RecordRef;
use wellhead_streams_plan::INPUT_TIME_HEADER;

#[derive(Default)]
pub struct VersionCheck {
    /// A query writes the topic. Not all of its records show that.
    is_computed: bool,
    /// The greatest timestamp of the versions that add one input row.
    single_ms: Option<i64>,
    /// The same of those that may merge several.
    merged_ms: Option<i64>,
    /// The time of an input row that the answer lacks, and that of a row that overtook it.
    pub out_of_order: Option<(i64, i64)>,
}

impl VersionCheck {
    /// `is_wanted` tells whether the read needs the record's key.
    pub fn add(&mut self, record: &RecordRef<'_>, time_ms: i64, is_wanted: &dyn Fn() -> bool) {
        self.is_computed |= record.headers().any(|(name, _)| name == COMMIT_HEADER);
        let Some(input_ms) = input_time_ms(record) else {
            self.merged_ms = self.merged_ms.max(Some(record.timestamp));
            return;
        };
        self.single_ms = self.single_ms.max(Some(record.timestamp));
        if (input_ms..record.timestamp).contains(&time_ms) && is_wanted() {
            self.out_of_order = Some((input_ms, record.timestamp));
        }
    }

    /// A query that still merges may also have cancelled changes after its last record.
    pub fn may_lack_versions(&self, time_ms: i64) -> bool {
        self.is_computed && self.merged_ms > self.single_ms.min(Some(time_ms))
    }
}

fn input_time_ms(record: &RecordRef<'_>) -> Option<i64> {
    let (_, value) = record.headers().find(|(name, _)| *name == INPUT_TIME_HEADER)?;
    str::from_utf8(value?).ok()?.parse().ok()
}
