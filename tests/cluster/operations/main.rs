//! Clusters of real processes, handled as an operator would: deployed, damaged, restored, scaled.

mod groups;
mod harness;
mod monitoring;
mod recovery;
mod replicas;
mod scaling;
mod startup;
