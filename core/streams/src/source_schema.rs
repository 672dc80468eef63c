//! Describes a plan's source to the decoders of `wellhead-formats`, which do not know plans.

use crate::format::SourceSchema;
use crate::plan::{Source, SourceKind};

impl From<&Source> for SourceSchema {
    fn from(source: &Source) -> SourceSchema {
        let Source { topic, kind, key, key_format, fields, format, time, .. } = source.clone();
        let is_stream = kind == SourceKind::Stream;
        SourceSchema { topic, is_stream, key, key_format, fields, format, time }
    }
}
