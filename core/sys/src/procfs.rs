//! Memory sizes from Linux's `proc` and `sys` below a root directory. macOS has neither these files
//! nor such limits.

use std::path::Path;

/// The machine's physical memory.
pub fn memory_bytes(root: &Path) -> Option<usize> {
    Some(number(&root.join("proc/meminfo"), "MemTotal:")?.saturating_mul(1024))
}

/// How many processes the kernel has killed for lack of memory since it booted, in any cgroup.
pub fn oom_kills(root: &Path) -> Option<usize> {
    number(&root.join("proc/vmstat"), "oom_kill ")
}

/// The lowest memory limit of the process's cgroup (v1 or v2) and its ancestors.
pub fn cgroup_bytes(root: &Path) -> Option<usize> {
    let memberships = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limit = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let files: &[&str] = match controllers {
            "" => &["memory.max", "memory.high"],
            _ if controllers.split(',').any(|c| c == "memory") => &["memory.limit_in_bytes"],
            _ => return None,
        };
        let mount = &root.join("sys/fs/cgroup").join(controllers);
        // A container may see its own cgroup at the mount point, which is the last ancestor.
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        groups
            .flat_map(|g| files.iter().filter_map(move |f| number(&mount.join(g).join(f), "")))
            .min()
    };
    memberships.lines().filter_map(limit).min()
}

/// The address space that `RLIMIT_DATA` and `RLIMIT_AS` still leave.
pub fn rlimit_bytes(root: &Path) -> Option<usize> {
    let left = |(limit, used)| {
        let limit = number(&root.join("proc/self/limits"), limit)?;
        let used_kib = number(&root.join("proc/self/status"), used).unwrap_or(0);
        Some(limit.saturating_sub(used_kib.saturating_mul(1024)))
    };
    [("Max data size", "VmData:"), ("Max address space", "VmSize:")]
        .into_iter()
        .filter_map(left)
        .min()
}

/// The number after `label` in a file. None for "max" and "unlimited".
pub(crate) fn number(file: &Path, label: &str) -> Option<usize> {
    let text = std::fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}
