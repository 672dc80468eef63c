//! Clusters of real processes, handled as an operator would: deployed, damaged, restored, scaled.

mod consumers;
mod groups;
mod harness;
mod log_dirs;
mod metrics_reference;
mod monitoring;
mod queues;
mod recovery;
mod replicas;
mod restore;
mod scaling;
mod startup;
mod voters;
