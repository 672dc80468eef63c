//! Deprecated names of the items in [`crate::dropped`].

use crate::dropped::DroppedRecords;
pub use crate::dropped::{Entry, Example};

// A re-export, because `use Fate::*` does not work through a type alias.
pub use crate::dropped::DropReason as Fate;

#[deprecated(since = "0.3.0", note = "use `DroppedRecords`")]
pub type Told = DroppedRecords;
