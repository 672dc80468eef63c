//! The whole node from the inside: an embedded broker and our clients in one process.

mod admin;
mod consumer_protocol;
mod dirs;
mod embedded;
mod event_store;
mod event_store_following;
mod event_store_retries;
mod event_store_types;
mod foreign;
mod group_fixture;
mod groups;
mod kafka_dir;
mod long_poll;
mod mutated_input;
mod recreated_topics;
mod share_consumer;
mod shared_group;
mod streams;
mod tier;
mod topic_schemas;
mod transactions;
