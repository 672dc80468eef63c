//! The two directions in which schemas are compared, as messages name them.

/// The words for the reader and writer schemas in incompatibility messages.
#[derive(Debug, Clone, Copy)]
pub struct Direction {
    pub reader: &'static str,
    pub writer: &'static str,
}

pub const NEW_READS: Direction = Direction { reader: "new", writer: "old" };
pub const OLD_READS: Direction = Direction { reader: "old", writer: "new" };
