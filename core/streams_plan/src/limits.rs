//! Limits of windows in the streams engine.

pub use wellhead_sql::plan::{WINDOW_MS_MAX, WINDOWS_PER_ROW_MAX};
/// How long closed windows stay available to interactive queries, in event time. A longer window is
/// retained for its own size.
pub const PAST_MS: i64 = 86_400_000;
/// The maximum number of closed-window results per table and process. The oldest are evicted first.
pub const PAST_RESULTS_MAX: usize = 100_000;
