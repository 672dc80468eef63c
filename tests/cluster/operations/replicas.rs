//! Damaged replicas.
