//! Limits of windows in the streams engine.

/// The maximum number of hopping windows that contain one row: size divided by advance.
pub const WINDOWS_PER_ROW_MAX: i64 = 10_000;
/// The maximum window size and grace period: a hundred years.
pub const WINDOW_MS_MAX: i64 = 100 * 365 * 86_400_000;
/// How long closed windows stay available to interactive queries, in event time. A longer window is
/// retained for its own size.
pub const PAST_MS: i64 = 86_400_000;
/// The maximum number of closed-window results per table and process. The oldest are evicted first.
pub const PAST_RESULTS_MAX: usize = 100_000;
