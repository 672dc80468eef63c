//! What a plan declares about a source, for its decoders and checks.

use super::Format;
use serde::{Deserialize, Serialize};
use wellhead_expr::types::Field;

/// The declared columns and formats of a source topic.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceSchema {
    pub topic: String,
    /// False for a table or global table.
    pub is_stream: bool,
    pub key: Vec<Field>,
    pub key_format: Format,
    /// The value columns.
    pub fields: Vec<Field>,
    pub format: Format,
    /// The event time column.
    pub time: Option<String>,
    pub defaults: Vec<FieldDefault>,
}

/// The value of a field that a JSON record omits. An explicit null stays null.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldDefault {
    /// A value column, and then fields of its structs, which may lie inside lists and maps.
    pub path: Vec<String>,
    /// The value as JSON text.
    pub json: String,
}
