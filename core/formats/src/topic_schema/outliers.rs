//! Outliers: rare values of another kind, such as a word among numbers. A type that holds them
//! would turn the other values into text, so queries read the column by its usual type instead.

use super::widen::common_type;
use super::{Column, SqlType, TopicSchema};
use crate::format::excerpt;
use std::cmp::Reverse;

/// A column has at most one outlier in this many values.
const VALUES_PER_OUTLIER: u64 = 100;
/// A shorter column may still have a single one, from this length.
const VALUES_MIN: u64 = 20;

/// The number of a field's values of each type. JSON values have fewer than twenty types.
#[derive(Clone, Debug, Default)]
pub(super) struct TypeCounts(Vec<TypeCount>);

#[derive(Clone, Debug)]
pub(super) struct TypeCount {
    ty: SqlType,
    count: u64,
    pub first_position: u64,
    pub first_excerpt: String,
}

impl TypeCounts {
    pub fn add(&mut self, ty: &SqlType, value: &[u8], position: u64) {
        match self.0.iter_mut().find(|known| known.ty == *ty) {
            Some(known) => known.count += 1,
            None if *ty == SqlType::Null => {}
            None => self.0.push(TypeCount {
                ty: ty.clone(),
                count: 1,
                first_position: position,
                first_excerpt: excerpt(value),
            }),
        }
    }

    pub fn contains(&self, ty: &SqlType) -> bool {
        self.0.iter().any(|known| known.ty == *ty)
    }

    pub fn first_outlier(&self, usual: &SqlType) -> Option<&TypeCount> {
        self.0.iter().find(|known| is_foreign(&known.ty, usual))
    }

    /// Widens a type for all values except the outliers.
    pub fn usual_type(&self, mut usual: SqlType) -> SqlType {
        let values: u64 = self.0.iter().map(|known| known.count).sum();
        let mut outliers_left = (values / VALUES_PER_OUTLIER).max(u64::from(values >= VALUES_MIN));
        let mut counts: Vec<_> = self.0.iter().collect();
        counts.sort_by_cached_key(|known| (Reverse(known.count), known.ty.to_string()));

        for TypeCount { ty, count, .. } in counts {
            if is_foreign(ty, &usual) && *count <= outliers_left {
                outliers_left -= count;
            } else {
                usual = common_type(&usual, ty);
            }
        }
        usual
    }
}

/// Whether widening a column for this value would turn the column's other values into text.
pub(super) fn is_foreign(value: &SqlType, column: &SqlType) -> bool {
    match (value, column) {
        (_, SqlType::Null) => false,
        (SqlType::List(value), SqlType::List(column)) => is_foreign(value, column),
        _ => {
            let common = common_type(column, value);
            common != *column && matches!(common, SqlType::Json | SqlType::String)
        }
    }
}

/// The [`Column::usual_type`] of a column that has the values of both.
pub(super) fn common_usual_type(a: &Column, b: &Column) -> Option<SqlType> {
    let has_outliers = a.usual_type.is_some() || b.usual_type.is_some();
    let [a, b] = [a, b].map(|column| column.usual_type.as_ref().unwrap_or(&column.ty));
    if [a, b].contains(&&SqlType::Null) || is_foreign(a, b) || is_foreign(b, a) {
        return Some(SqlType::Null);
    }
    has_outliers.then(|| common_type(a, b))
}

impl TopicSchema {
    /// Gives the columns with outliers their usual types, and returns whether there are any. The
    /// source then needs `Format::with_outliers`.
    #[doc(hidden)]
    pub fn narrow(&mut self) -> bool {
        let mut has_outliers = false;
        for column in &mut self.value {
            if let Some(usual) = column.usual_type.take().filter(|ty| *ty != SqlType::Null) {
                (column.ty, has_outliers) = (usual, true);
            }
        }
        has_outliers
    }
}
