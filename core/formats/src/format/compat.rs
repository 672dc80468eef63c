//! How a released [`Format`], which cannot grow, says where a source's schema comes from.
//!
//! The mark is layers of `TimeUnits` without units, which earlier releases ignore. Only this module
//! reads or writes them.

use super::Format;
use std::collections::BTreeMap;

/// A source's value format, with its mark as a field.
pub(super) struct SourceFormat<'a> {
    pub format: &'a Format,
    pub origin: SchemaOrigin,
}

/// The discriminant is the number of layers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SchemaOrigin {
    Declared = 0,
    /// Inferred from records, or stored with the topic.
    Inferred = 2,
    /// Some JSON values have another type than their column. Release 0.4 takes them for misfits.
    InferredWithOutliers = 3,
}

impl SourceFormat<'_> {
    pub fn decode(marked: &Format) -> SourceFormat<'_> {
        let layers = std::iter::successors(Some(marked), |format| match format {
            Format::TimeUnits { of, units } if units.is_empty() => Some(&**of),
            _ => None,
        });
        for origin in [SchemaOrigin::InferredWithOutliers, SchemaOrigin::Inferred] {
            if let Some(format) = layers.clone().nth(origin as usize) {
                return SourceFormat { format, origin };
            }
        }
        SourceFormat { format: marked, origin: SchemaOrigin::Declared }
    }

    pub fn encode(&self) -> Format {
        let wrap = |of, _| Format::TimeUnits { of: Box::new(of), units: BTreeMap::new() };
        (0..self.origin as usize).fold(self.format.clone(), wrap)
    }
}
