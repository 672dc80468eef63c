//! Continuous queries and sinks that the cluster stores and runs.
