//! The id of a task: its subtopology and partition.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    pub subtopology: usize,
    pub partition: i32,
}
impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

impl TaskId {
    /// The ids of one subtopology.
    pub(super) fn all(subtopology: usize) -> std::ops::RangeInclusive<TaskId> {
        TaskId { subtopology, partition: 0 }..=TaskId { subtopology, partition: i32::MAX }
    }
}
