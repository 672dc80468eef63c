//! Assembles a decoded batch row by row, and nulls out unreadable rows.

use super::Column;
use arrow_array::{ArrayRef, BooleanArray};
use wellhead_expr::types::Field;

/// The column builders of a row-oriented decoder, with its unreadable rows.
pub(crate) struct RowBuilder {
    pub columns: Vec<Column>,
    bad: Vec<(usize, String)>,
    row: usize,
}

impl RowBuilder {
    pub fn new(fields: &[Field], rows: usize) -> RowBuilder {
        RowBuilder {
            columns: fields.iter().map(|f| Column::new(&f.ty, rows)).collect(),
            bad: Vec::new(),
            row: 0,
        }
    }
    /// Ends a row. Columns without a value are null, and on an error all of them are.
    pub fn end(&mut self, outcome: Result<(), String>) {
        if let Err(why) = outcome {
            self.columns.iter_mut().for_each(|c| c.truncate(self.row));
            self.bad.push((self.row, why));
        }
        self.row += 1;
        for c in &mut self.columns {
            if c.len() < self.row {
                c.null();
            }
            debug_assert_eq!(c.len(), self.row, "one value for each column and row");
        }
    }
    pub fn finish(self) -> super::Decoded {
        super::Decoded {
            columns: self.columns.into_iter().map(Column::finish).collect(),
            bad: self.bad,
            stop: None,
        }
    }
}

/// Makes these rows null in all columns.
pub(super) fn null_rows<'a>(
    columns: Vec<ArrayRef>,
    rows: impl ExactSizeIterator<Item = &'a usize>,
) -> Vec<ArrayRef> {
    let Some(first) = columns.first().filter(|_| rows.len() > 0) else { return columns };
    let mut mask = vec![false; first.len()];
    rows.for_each(|row| mask[*row] = true);
    let mask = BooleanArray::from(mask);
    let nulled = |c| arrow_select::nullif::nullif(c, &mask).expect("the lengths are equal");
    columns.iter().map(|c| nulled(c.as_ref())).collect()
}
