//! The two directions in which schemas are compared, as messages name them.

/// What messages call the two schemas that are compared.
#[derive(Debug, Clone, Copy)]
pub struct Sides {
    /// The one that reads.
    pub update: &'static str,
    /// The one that wrote.
    pub original: &'static str,
}

pub const NEW_READS: Sides = Sides { update: "new", original: "old" };
pub const OLD_READS: Sides = Sides { update: "old", original: "new" };
