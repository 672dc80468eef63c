//! Bit sets of the operations that a client may do when nothing restricts it
//! (`AclEntry.supportedOperations`).

pub const TOPIC: i32 = 1 << 3 | 1 << 4 | 1 << 5 | 1 << 6 | 1 << 7 | 1 << 8 | 1 << 10 | 1 << 11;
pub const CLUSTER: i32 = 1 << 5 | 1 << 7 | 1 << 8 | 1 << 9 | 1 << 10 | 1 << 11 | 1 << 12;
/// The field when the client did not ask.
pub const OMITTED: i32 = i32::MIN;
