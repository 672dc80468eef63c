//! Bit sets of the ACL operations per resource type (`AclEntry.supportedOperations`).

pub const TOPIC: i32 = 1 << 3 | 1 << 4 | 1 << 5 | 1 << 6 | 1 << 7 | 1 << 8 | 1 << 10 | 1 << 11;
pub const CLUSTER: i32 = 1 << 5 | 1 << 7 | 1 << 8 | 1 << 9 | 1 << 10 | 1 << 11 | 1 << 12;
/// The client did not request the authorized operations.
pub const OMITTED: i32 = i32::MIN;
