//! Malformed input: requests (`decoders`, `server`), responses (`responses`), compressed batches
//! (`bombs`) and data directories (`files`). Each must give a result or an error, without a panic,
//! in memory proportional to its size. The allocator counts for the whole process, so tests run one
//! at a time.

// What wire's own tests have of the messages; not all of it is used here.
#[allow(dead_code)]
#[path = "../../core/wire/tests/messages/convert.rs"]
mod convert;
#[allow(dead_code)]
#[path = "../../core/wire/tests/messages/json.rs"]
#[expect(clippy::too_many_lines, reason = "a generated table of all messages")]
#[rustfmt::skip]
mod json;
#[allow(dead_code)]
#[path = "../../core/wire/generator/schema.rs"]
mod schema;

mod bombs;
mod brokers;
mod decoders;
mod event_store;
mod files;
mod log;
mod memory;
mod proxy;
mod responses;
mod server;
mod walk;

#[global_allocator]
static MEMORY: peak_alloc::PeakAlloc = peak_alloc::PeakAlloc;
