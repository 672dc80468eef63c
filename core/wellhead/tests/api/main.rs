//! The public Rust API against embedded brokers.
#![cfg(feature = "broker")]

mod admin;
mod aio;
mod consume;
mod produce;
#[cfg(feature = "pipelines")]
mod projection;
mod security;
mod shared;
#[cfg(feature = "pipelines")]
mod stream;
mod topics_come_and_go;
