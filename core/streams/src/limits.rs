//! Every bound of the streams engine.

/// A hopping window's size over its advance: in so many windows one row is at most.
pub const WINDOWS_PER_ROW_MAX: i64 = 10_000;
/// The longest window and the longest grace: a hundred years.
pub const WINDOW_MS_MAX: i64 = 100 * 365 * 86_400_000;
/// Closed windows can be asked for so much longer (milliseconds of event time), or for as long
/// again as they last.
pub const PAST_MS: i64 = 86_400_000;
/// That many results of closed windows a table keeps at most in a process; beyond it the earliest
/// windows go first.
pub const PAST_RESULTS_MAX: usize = 100_000;
