//! The views of metadata, and their changes.

pub mod cluster;
pub mod configs;
mod consumers;
pub mod groups;
mod lag;
pub mod queries;
pub mod queues;
pub mod schemas;
pub mod security;
pub mod topics;
pub mod transactions;
