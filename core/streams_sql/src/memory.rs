//! The memory limit of one-off queries, and the sizes that follow from it. The built-in engine and
//! the Python package both use it.

use std::path::Path;
use wellhead_base::{Error, Result};
pub use wellhead_sys::procfs::{cgroup_bytes, rlimit_bytes};

const VARIABLE: &str = "WELLHEAD_SQL_MEMORY_LIMIT";
/// Assumed where the system does not say.
const UNKNOWN_MACHINE_BYTES: usize = 4_000_000_000;
const LIMIT_BYTES_MIN: usize = 16_000_000;
/// The share of the limit that each parallel partition needs in order to sort and merge.
const PARTITION_BYTES_MIN: usize = 128 << 20;
const BATCH_BYTES_MAX: usize = 8 << 20;
const BATCH_ROWS_MAX: usize = 8_192;

/// What the sorts, groups, joins and tables of a query may hold in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MemoryLimit(usize);

impl MemoryLimit {
    pub fn new(bytes: usize) -> Result<MemoryLimit> {
        if bytes < LIMIT_BYTES_MIN {
            let least = LIMIT_BYTES_MIN / 1_000_000;
            return Err(Error::invalid_arg(format!(
                "a memory limit of {bytes} bytes is below the minimum of {least}MB"
            )));
        }
        Ok(MemoryLimit(bytes))
    }

    /// Parses a size such as `500MB` or `1.5GiB`. `512m` is binary, as in Docker and Java.
    pub fn parse(text: &str) -> Result<MemoryLimit> {
        MemoryLimit::new(parse_size("the memory limit", text)?)
    }

    /// `WELLHEAD_SQL_MEMORY_LIMIT`, or else part of what the process may use.
    pub fn detect() -> Result<MemoryLimit> {
        match std::env::var(VARIABLE) {
            Ok(text) if !text.is_empty() => MemoryLimit::parse(&text)
                .map_err(|e| Error::invalid_arg(format!("{VARIABLE}: {}", e.message()))),
            _ => Ok(MemoryLimit::of_system(Path::new("/"))),
        }
    }

    /// The default of this machine if `root` is `/`, or else according to `proc` and `sys` in it.
    pub fn of_system(root: &Path) -> MemoryLimit {
        let machine = match root.to_str() {
            Some("/") => wellhead_sys::memory_bytes(),
            _ => wellhead_sys::procfs::memory_bytes(root),
        };
        let machine = machine.unwrap_or(UNKNOWN_MACHINE_BYTES);
        // A spilling sort takes about 1.5 times its limit, and exceeding a cgroup kills the
        // process. Rlimits also count stacks and allocator arenas that are never touched.
        let limits = [cgroup_bytes(root).map(|n| n / 3), rlimit_bytes(root).map(|n| n / 4)];
        MemoryLimit(limits.into_iter().flatten().fold(machine / 2, usize::min).max(LIMIT_BYTES_MIN))
    }

    pub fn bytes(self) -> usize {
        self.0
    }

    /// The parallelism of a query. A small container on a large host cannot use every core.
    pub fn partitions(self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        (self.0 / PARTITION_BYTES_MIN).clamp(1, cores)
    }

    /// DataFusion's settings for input rows of this size. Its own bounds count rows.
    pub fn settings(self, row_bytes: usize) -> [(&'static str, usize); 4] {
        let share = self.0 / self.partitions();
        let rows = |bytes: usize, most: usize| (bytes / row_bytes.max(1)).clamp(1, most);
        [
            ("datafusion.execution.target_partitions", self.partitions()),
            (
                "datafusion.execution.batch_size",
                rows(BATCH_BYTES_MAX.min(share / 64), BATCH_ROWS_MAX),
            ),
            ("datafusion.execution.sort_spill_reservation_bytes", (share / 8).min(10 << 20)),
            ("datafusion.execution.parquet.max_row_group_size", rows(self.0 / 8, 1 << 20)),
        ]
    }

    /// The error for `what`, which does not fit.
    pub fn exceeded(self, what: &str) -> String {
        format!(
            "{what} needs more than the memory limit of {} MB: select fewer rows or columns, or \
             raise the limit with --memory-limit or {VARIABLE}",
            self.0 / 1_000_000
        )
    }
}

/// Parses the size `text` of the setting `name`, as [`MemoryLimit::parse`] does.
#[doc(hidden)]
pub fn parse_size(name: &str, text: &str) -> Result<usize> {
    let invalid =
        || Error::invalid_arg(format!("{name} {text:?} is not a size such as 500MB or 2GiB"));
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.trim().to_ascii_lowercase();
    let power = (1..).zip("kmgt".chars()).find_map(|(n, c)| Some((n, unit.strip_prefix(c)?)));
    let factor = match power {
        Some((n, "b")) => 1000f64.powi(n),
        Some((n, "" | "i" | "ib")) => 1024f64.powi(n),
        None if unit.is_empty() || unit == "b" => 1.0,
        _ => return Err(invalid()),
    };
    let number = number.trim().parse::<f64>().ok().filter(|n| *n >= 0.0).ok_or_else(invalid)?;
    Ok((number * factor) as usize)
}
