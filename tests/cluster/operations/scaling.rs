//! Placement and decommissioning.
