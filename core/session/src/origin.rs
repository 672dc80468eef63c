//! Where a relation's schema comes from.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    Declared,
    Cluster,
    Stored,
    Registry,
    Inferred { records: u64, is_complete: bool },
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Declared => f.write_str("temporary"),
            Origin::Cluster => f.write_str("defined in the cluster's catalog"),
            Origin::Stored => f.write_str("stored with the topic"),
            Origin::Registry => f.write_str("taken from the schema registry"),
            Origin::Inferred { records, is_complete: true } => {
                write!(f, "inferred from all of its records ({records})")
            }
            Origin::Inferred { records, .. } => {
                write!(f, "inferred from {records} of its oldest and newest records")
            }
        }
    }
}
