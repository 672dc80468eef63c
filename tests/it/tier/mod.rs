//! Tiered storage on an embedded broker, with a folder as its bucket.

mod erasure;
mod event_store;
mod fixture;
mod log;
mod operations;
mod readers;
mod share_groups;
