//! Where work that blocks on the disk runs.

/// Where disk I/O runs. It must not delay Raft timers, but simulations need a deterministic order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blocking {
    /// On the runtime's blocking threads.
    Threads,
    /// On the calling task.
    Inline,
}
