//! The defaults that depend on the process's memory limit.

use super::Config;
use std::path::Path;
use wellhead_sys::procfs;

const TIER_CACHE: &str = "wellhead.tier.cache.bytes";
/// A buffer's largest share of the memory limit.
const MEMORY_DIVISOR: usize = 8;
pub(crate) const BUFFER_BYTES_MIN: usize = 16 << 20;

/// The lowest of the machine's memory, the cgroup's limit and the resource limits.
pub(crate) fn limit_bytes() -> usize {
    let root = Path::new("/");
    let limits =
        [wellhead_sys::memory_bytes(), procfs::cgroup_bytes(root), procfs::rlimit_bytes(root)];
    limits.into_iter().flatten().min().unwrap_or(usize::MAX)
}

/// How much of `wanted_bytes` one buffer gets.
pub(crate) fn buffer_bytes(wanted_bytes: usize, limit_bytes: usize) -> usize {
    wanted_bytes.min(limit_bytes / MEMORY_DIVISOR).max(BUFFER_BYTES_MIN)
}

pub(crate) fn tier_cache_bytes(config: &Config, limit_bytes: usize) -> u64 {
    let bytes = config.int(TIER_CACHE) as u64;
    match config.given(TIER_CACHE) {
        Some(_) => bytes,
        None => buffer_bytes(bytes as usize, limit_bytes) as u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_tier_cache_follows_the_memory_limit() {
        let sizes_mib = |value: Option<&str>| {
            let config = Config::read(value.map(|bytes| (TIER_CACHE, bytes))).unwrap();
            [64, 512, 4096].map(|limit_mib| tier_cache_bytes(&config, limit_mib << 20) >> 20)
        };
        assert_eq!(sizes_mib(None), [16, 64, 256]);
        assert_eq!(sizes_mib(Some("268435456")), [256; 3]);
    }
}
