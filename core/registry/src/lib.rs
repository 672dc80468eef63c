//! A schema registry as a replayable machine: a request and the state come to records and an
//! answer, the records go to the topic `_schemas`, and what is read back from it is the state.
//!
//! Pure: no clock, no sockets, no threads. Whoever runs it gives an answer only when its records
//! are durable, and reads them back before the next request (`wellhead-broker`).

mod association;
mod association_record;
pub mod avro;
mod budget;
mod compat;
mod direction;
mod error;
mod format;
mod json;
mod json_schema;
mod lookup;
mod model;
mod mutation;
mod protobuf;
mod query;
mod record;
mod response;
mod rest;
mod session;
mod settings;
mod spellings;
mod state;
mod subject;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;

pub use error::{RegistryError, store_error, too_large};
pub use json::Json;
pub use mutation::Decision;
pub use record::Record;
pub use response::RestResponse;
pub use rest::Request;
pub use state::State;

/// A schema in Protocol Buffers as a `FileDescriptorSet` in which its own file is the last.
/// `references` are the files that it imports, by the names under which it does.
pub fn descriptor_set(text: &str, references: &[(String, String)]) -> Result<Vec<u8>, String> {
    let budget = &budget::Budget::default();
    protobuf::Proto::read(text, references, budget)?.descriptor_set(budget)
}

/// Where the schemas are kept: the original's topic, in its format.
pub const TOPIC: &str = "_schemas";
