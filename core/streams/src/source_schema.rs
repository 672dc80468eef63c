//! Describes a plan's source to the decoders of `wellhead-formats`, which do not know plans.

use crate::format::SourceSchema;
use crate::plan::{Source, SourceKind};

impl From<&Source> for SourceSchema {
    fn from(source: &Source) -> SourceSchema {
        let Source { topic, kind, key, key_format, fields, format, time, .. } = source.clone();
        let is_stream = kind == SourceKind::Stream;
        let format = if source.strict { format.without_outliers() } else { format };
        SourceSchema { topic, is_stream, key, key_format, fields, format, time }
    }
}
