//! What a plan declares about a source, for its decoders and checks.

use super::Format;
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
}
