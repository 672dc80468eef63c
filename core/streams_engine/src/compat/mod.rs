//! The formats that earlier releases wrote.
//!
//! Where a current format extends an earlier one, its reader handles both:
//!
//! - `agg::distinct` and `agg::percentile` continue the sketches of releases 0.1 and 0.2.
//! - `Store::set_retained_since` allows for a shorter retention of closed windows.
//! - `Checkpoint` has a default for each entry that a commit may lack.

pub(crate) mod layouts;
pub(crate) mod repartition;
