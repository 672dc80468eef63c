//! The two directions in which schemas are compared, as messages name them.

/// What messages call the two schemas that are compared.
#[derive(Debug, Clone, Copy)]
pub struct Direction {
    /// The one that reads.
    pub reader: &'static str,
    /// The one that wrote.
    pub writer: &'static str,
}

pub const NEW_READS: Direction = Direction { reader: "new", writer: "old" };
pub const OLD_READS: Direction = Direction { reader: "old", writer: "new" };
