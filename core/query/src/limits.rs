//! What a question may take.

/// The stack of a thread that plans: virtual memory, of which a plain question touches little.
pub const STACK_BYTES: usize = 64 * 1024 * 1024;
/// Where the machine does not say what it has.
const MEMORY_BYTES_UNKNOWN: usize = 4_000_000_000;

/// What sorts, groups, joins and tables of one question hold in memory at most: half of what the
/// machine has. Sorts and groups go on with files from there.
pub fn question_bytes_max() -> usize {
    let told = std::fs::read_to_string("/proc/meminfo").ok();
    let total = told.as_deref().and_then(|t| {
        t.lines().find_map(|l| {
            l.strip_prefix("MemTotal:")?.trim().strip_suffix("kB")?.trim().parse::<usize>().ok()
        })
    });
    total.map_or(MEMORY_BYTES_UNKNOWN, |kb| kb.saturating_mul(1024)) / 2
}
