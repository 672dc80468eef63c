//! `(a, b) IN ((1, 2), ...)` with constant rows, which are sorted once and then searched.
//!
//! The first argument is the number of fields. Each field follows with its value and then its
//! constants, as in `_rows_in(2, a, 1, 3, b, 2, 4)`.

use super::compare::comparator;
use super::{Args, BoundCall};
use crate::chunk::kernel;
use crate::expr::eval::Value;
use crate::expr::{Expr, Scalar};
use crate::types::Type;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_ord::ord::DynComparator;
use arrow_select::concat::concat;
use std::cmp::Ordering;
use std::sync::Arc;
use wellhead_base::Result;

struct RowSet {
    fields: Vec<(Type, ArrayRef)>,
    /// The indexes of the rows without a null, in the order of their values.
    sorted: Vec<usize>,
    with_nulls: Vec<usize>,
}

pub(super) fn bind(args: &mut Args<'_>) -> Result<BoundCall> {
    let count = args.len() - 1;
    let width = match args.source[0] {
        Expr::Lit(Scalar::Int(width)) => usize::try_from(width).unwrap_or(0),
        _ => 0,
    };
    if width == 0 || !count.is_multiple_of(width) || count / width < 2 {
        return Err(args.error("each field needs a value, and the same number of constants"));
    }

    let length = count / width;
    let mut fields = Vec::new();
    for start in (1..args.len()).step_by(length) {
        let ty = args.unify(&Vec::from_iter(start..start + length))?;
        let constants = args.list[start + 1..start + length].iter();
        let constants = constants.map(|arg| arg.constant().map(AsRef::as_ref));
        let Some(constants) = constants.collect::<Option<Vec<&dyn Array>>>() else {
            return Err(args.error("the rows must be constants"));
        };
        fields.push((ty, concat(&constants).map_err(kernel)?));
    }
    args.list = std::mem::take(&mut args.list).into_iter().skip(1).step_by(length).collect();

    let set = RowSet::new(fields, length - 1)?;
    Ok(BoundCall::Kernel(Type::Bool, Arc::new(move |values, rows| set.search(values, rows))))
}

impl RowSet {
    fn new(fields: Vec<(Type, ArrayRef)>, rows: usize) -> Result<RowSet> {
        let is_whole = |row: &usize| fields.iter().all(|(_, values)| values.is_valid(*row));
        let (mut sorted, with_nulls): (Vec<_>, Vec<_>) = (0..rows).partition(is_whole);

        let orders = fields.iter().map(|(ty, values)| comparator(values, values, ty));
        let orders = orders.collect::<Result<Vec<_>>>()?;
        sorted.sort_unstable_by(|a, b| first_difference(orders.iter().map(|order| order(*a, *b))));
        Ok(RowSet { fields, sorted, with_nulls })
    }

    /// Without an equal row, the result is null if a row differs only where a field is null.
    fn search(&self, values: &[Value], rows: usize) -> Result<ArrayRef> {
        let pairs = self.fields.iter().zip(values);
        let orders = pairs.map(|((ty, own), value)| comparator(own, value.array(), ty));
        let orders: Vec<DynComparator> = orders.collect::<Result<_>>()?;

        let contains = |row: usize| {
            let order = |field: usize, own: usize| orders[field](own, values[field].index(row));
            let is_null = |field: usize| values[field].array().is_null(values[field].index(row));
            let fields = 0..values.len();
            let may_equal = |own: &usize| {
                fields.clone().all(|field| {
                    is_null(field)
                        || self.fields[field].1.is_null(*own)
                        || order(field, *own).is_eq()
                })
            };

            let is_unknown = if fields.clone().any(is_null) {
                self.sorted.iter().chain(&self.with_nulls).any(may_equal)
            } else {
                let compare =
                    |own: &usize| first_difference(fields.clone().map(|f| order(f, *own)));
                if self.sorted.binary_search_by(compare).is_ok() {
                    return Some(true);
                }
                self.with_nulls.iter().any(may_equal)
            };
            (!is_unknown).then_some(false)
        };
        Ok(Arc::new((0..rows).map(contains).collect::<BooleanArray>()))
    }
}

fn first_difference(mut fields: impl Iterator<Item = Ordering>) -> Ordering {
    fields.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}
