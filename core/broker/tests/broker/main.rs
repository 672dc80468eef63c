//! Whole nodes, tested through their protocol.

mod authorization;
mod configs;
mod groups;
mod links;
mod node;
mod quotas;
