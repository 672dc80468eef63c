//! The functions that generated SQL calls. An executor registers each as a UDF.

use crate::Cancellation;
use crate::output::cast_exact;
use crate::scan::normal;
use crate::warnings::QueryWarnings;
use arrow_array::ArrayRef;
use arrow_schema::DataType;
use std::fmt;
use std::ops::Range;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::failures::{FailureKind, FailureScope};

/// Computes a column from one or more columns of equal length.
pub(crate) type Kernel = Box<dyn Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync>;

pub struct Function {
    /// Unique in its program.
    pub name: String,
    pub arguments: Vec<DataType>,
    pub returns: DataType,
    /// A window function gets the rows of one frame, and returns one value.
    pub is_window: bool,
    pub(crate) description: String,
    pub(crate) kernel: Kernel,
    pub(crate) cancellation: Cancellation,
}

impl Function {
    /// Evaluates the function, and counts its overflows and failed conversions in `warnings`.
    pub fn call(&self, arguments: &[ArrayRef], warnings: &QueryWarnings) -> Result<ArrayRef> {
        self.cancellation.check()?;
        let typed = arguments.iter().zip(&self.arguments).map(|(a, ty)| cast_exact(a, ty));
        let scope = FailureScope::enter();
        let result = (self.kernel)(&typed.collect::<Result<Vec<_>>>()?)?;
        let failures = scope.take();
        if let Some(f) = failures.iter().find(|f| f.kind == FailureKind::Cardinality) {
            return Err(Error::sql(
                SqlState::CardinalityViolation,
                format!("the query has {}: {}", f.example, f.kind.advice()),
            ));
        }
        warnings.add_failures(failures);
        cast_exact(&normal(&result), &self.returns)
    }

    /// Evaluates a window function. DataFusion appends the sort keys to its arguments.
    pub fn call_on_frame(
        &self,
        partition: &[ArrayRef],
        frame: &Range<usize>,
        warnings: &QueryWarnings,
    ) -> Result<ArrayRef> {
        let rows = |column: &ArrayRef| column.slice(frame.start.min(column.len()), frame.len());
        self.call(&partition.iter().map(rows).collect::<Vec<_>>(), warnings)
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.description)
    }
}
