//! Binds the scalar functions that expressions call to their registered implementations.

use super::coerce;
use super::functions::Functions;
use super::udf::invoke;
use crate::expr::udf::{self, Implementation, Signature};
use crate::types::{Field, Schema};
use arrow_array::{Array, RecordBatch, RecordBatchOptions};
use std::any::Any;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The scope of `link`.
pub struct LinkedFunctions {
    _scope: Box<dyn Any>,
    used: Rc<Cell<bool>>,
}

impl LinkedFunctions {
    /// Whether an expression has bound one of the functions.
    pub fn is_used(&self) -> bool {
        self.used.get()
    }
}

/// Until the result is dropped, expressions that this thread binds call these scalar functions.
pub fn link(functions: &Functions) -> LinkedFunctions {
    let (registered, used) = (functions.map.clone(), Rc::new(Cell::new(false)));
    let bound = used.clone();
    let scope = udf::link(Box::new(move |signature| -> Result<Implementation> {
        bound.set(true);
        let Signature { name, args, returns, .. } = signature.clone();
        let f = registered.get(&name).cloned().ok_or_else(|| {
            Error::invalid_arg(format!(
                "the function \"{name}\" is declared, but has no implementation: register one"
            ))
        })?;
        let fields = args.into_iter().enumerate().map(|(i, ty)| Field::new(format!("arg{i}"), ty));
        let schema = Schema::new(fields.collect(), 0)?.arrow();
        Ok(Arc::new(move |columns, rows| {
            if rows == 0 {
                return Ok(arrow_array::new_empty_array(&returns.arrow()));
            }
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            let input = RecordBatch::try_new_with_options(schema.clone(), columns, &options)
                .map_err(crate::chunk::kernel)?;
            let result = match invoke(&name, || f(&input))?.columns() {
                [one] if one.len() == rows => {
                    coerce::column(one, &returns).map_err(|wrong| format!("a column {wrong}"))
                }
                [one] => Err(format!("{} values for {rows} rows", one.len())),
                all => Err(format!("{} columns instead of one", all.len())),
            };
            result.map_err(|what| {
                Error::invalid_arg(format!("the function \"{name}\" returned {what}"))
            })
        }))
    }));
    LinkedFunctions { _scope: Box::new(scope), used }
}
