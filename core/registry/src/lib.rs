//! A Confluent-compatible schema registry as a deterministic state machine. A request produces
//! records and a response; the state is the replay of those records from the `_schemas` topic.
//!
//! The crate uses no clock, socket or thread. Its host (`wellhead-broker`) must send a response
//! only after its records are durable, and replay them before the next request.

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
#[doc(hidden)]
pub mod protobuf_wire;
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

/// Compiles a Protobuf schema to a `FileDescriptorSet` whose last file is the schema itself.
/// `references` has the import name and text of each imported file.
pub fn descriptor_set(text: &str, references: &[(String, String)]) -> Result<Vec<u8>, String> {
    let budget = &budget::Budget::default();
    protobuf::Proto::read(text, references, budget)?.descriptor_set(budget)
}

/// The topic that stores the schemas, in Confluent's record format.
pub const TOPIC: &str = "_schemas";
