//! Every kind of store under a memory budget. `run::sim::spilling` adds crashes and disk faults.

mod disk_faults;
mod equivalence;
mod fan_out;
mod hot_keys;
mod large_groups;
pub(crate) mod memory;
