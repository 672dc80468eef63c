//! JSON for the parts of a plan that other crates store. serde's generic functions would compile
//! the serializers and deserializers of the whole plan again in each of those crates.

use super::encoding::{with_guard, without_guard};
use super::released::{Node, Plan};
use crate::Source;

/// Non-generic conversions to and from JSON text, without validation.
pub trait JsonText: Sized {
    fn from_json_text(text: &str) -> serde_json::Result<Self>;
    fn to_json_text(&self) -> String;
}

macro_rules! json_text {
    ($($name:ty),*) => {$(
        impl JsonText for $name {
            fn from_json_text(text: &str) -> serde_json::Result<Self> {
                serde_json::from_str(text)
            }
            fn to_json_text(&self) -> String {
                serde_json::to_string(self).expect("a plan is plain data")
            }
        }
    )*};
}

json_text!(Source, Node, serde_json::Value);

impl JsonText for Plan {
    fn from_json_text(text: &str) -> serde_json::Result<Plan> {
        serde_json::from_str(text).map(without_guard)
    }
    fn to_json_text(&self) -> String {
        with_guard(self).to_json()
    }
}
