//! Converges partitions on their wanted replicas and leaders.

#[derive(Debug, Default)]
pub(super) struct Reconciler {}
