//! Damaged metadata and disaster recovery.
