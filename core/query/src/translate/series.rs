//! Series of integers. DataFusion generates them, since our function stops at a million elements.

use super::Translator;
use super::value::{Definition, Value, list};
use crate::function::Kernel;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::expr::Expr;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{Source, arguments};

/// A longer series in FROM is streamed, and never exists as a list.
const LIST_ELEMENTS_MAX: i128 = 8192;

impl Translator<'_> {
    /// The bounds and the step, if it is a series of integers.
    pub fn series_arguments<'e>(&self, e: &'e Expr) -> Option<&'e [Expr]> {
        let is_int = |arg: &Expr| self.type_of(arg).is_ok_and(|ty| ty == Type::Int);
        arguments(e, "generate_series").filter(|args| args.iter().all(is_int))
    }

    /// The lists of one batch may take a quarter of the memory limit, since DataFusion allocates
    /// them outside its pool, and copies them.
    pub fn series_list(&mut self, args: &[Expr]) -> Result<Value> {
        let memory = self.catalog.request.memory;
        let check: Kernel = Box::new(move |args| {
            let steps = args.get(2).map(|steps| steps.as_primitive::<Int64Type>());
            if steps.is_some_and(|steps| steps.iter().any(|step| step == Some(0))) {
                let why = "the step of a series cannot be 0";
                return Err(Error::sql(SqlState::InvalidParameterValue, why));
            }

            let elements: i128 = (0..args[0].len()).map(|row| length(args, row)).sum();
            if elements * 8 > memory.bytes() as i128 / 4 {
                return Err(Error::sql(
                    SqlState::OutOfMemory,
                    memory.exceeded("the list of a series"),
                ));
            }
            Ok(args[0].clone())
        });

        let mut args = self.integers(args)?;
        args[0] = self.apply(Definition::new("limit a series", DataType::Int64, check), &args)?;
        let ty = DataType::new_list(DataType::Int64, true);
        Ok(Value::new(format!("generate_series({})", list(&args)), ty))
    }

    /// The call for FROM, if the source is one long series with constant bounds.
    pub fn streamed_series(&mut self, source: &Source) -> Result<Option<String>> {
        let Source::Unnest { lists, ordinality: false, .. } = source else { return Ok(None) };
        let [only] = &lists[..] else { return Ok(None) };
        let Some(args) = self.series_arguments(only) else { return Ok(None) };

        let args = self.integers(args)?;
        let constants: Option<Vec<_>> = args.iter().map(|arg| arg.constant.clone()).collect();
        let is_long = constants.is_some_and(|args| length(&args, 0) > LIST_ELEMENTS_MAX);
        Ok(is_long.then(|| format!("generate_series({})", list(&args))))
    }

    fn integers(&mut self, args: &[Expr]) -> Result<Vec<Value>> {
        let values = self.scalars(args)?;
        values.iter().map(|value| self.physical(value, &SqlType::Int)).collect()
    }
}

/// The number of elements. It is 0 if an argument is null or the step is 0.
fn length(args: &[ArrayRef], row: usize) -> i128 {
    if args.iter().any(|arg| arg.is_null(row)) {
        return 0;
    }
    let value = |arg: &ArrayRef| i128::from(arg.as_primitive::<Int64Type>().value(row));
    let [first, last, step] = [0, 1, 2].map(|nth| args.get(nth).map_or(1, value));
    (last - first + step).checked_div(step).unwrap_or(0).max(0)
}
