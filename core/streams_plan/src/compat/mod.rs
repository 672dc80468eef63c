//! The released forms of plans, which programs, bindings and stored data have for ever.
//!
//! - `released`: the frozen types.
//! - `convert`: conversions between them and the private types, as `From`.
//! - `encoding`: how the frozen types carry what they have no field for.
//! - `methods`: their released methods.
//! - `json`: their stored text.
//!
//! Invariant: a released plan that Wellhead made converts to the private form and back without a
//! change. The names of applications and the identity of a topology are hashes of its JSON.

mod convert;
mod encoding;
mod json;
mod methods;
pub mod released;
#[cfg(test)]
mod tests;

pub use json::JsonText;
