//! Registers the functions of a program as UDFs.

use crate::errors::external;
use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{Field, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    ColumnarValue, PartitionEvaluator, Signature, SimpleScalarUDF, Volatility, WindowUDFImpl,
};
use datafusion::prelude::SessionContext;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;
use wellhead_query::function::Function;
use wellhead_query::warnings::QueryWarnings;

pub fn register(context: &SessionContext, function: Arc<Function>, warnings: QueryWarnings) {
    let signature = Signature::any(function.arguments.len(), Volatility::Immutable);
    if function.is_window {
        return context
            .register_udwf(FrameFunction { function, warnings, signature, last: None }.into());
    }
    let (name, returns) = (function.name.clone(), function.returns.clone());
    let call = move |args: &[ColumnarValue]| {
        let columns = ColumnarValue::values_to_arrays(args)?;
        let result = function.call(&columns, &warnings).map_err(external)?;
        if args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_))) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?));
        }
        Ok(ColumnarValue::Array(result))
    };
    let udf = SimpleScalarUDF::new_with_signature(name, signature, returns, Arc::new(call));
    context.register_udf(udf.into());
}

/// A window function. Each partition is evaluated by a copy of it.
#[derive(Clone, Debug)]
struct FrameFunction {
    function: Arc<Function>,
    warnings: QueryWarnings,
    signature: Signature,
    /// Consecutive rows often have the same frame.
    last: Option<(Range<usize>, ScalarValue)>,
}

impl WindowUDFImpl for FrameFunction {
    fn name(&self) -> &str {
        &self.function.name
    }
    fn signature(&self) -> &Signature {
        &self.signature
    }
    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(self.clone()))
    }
    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), self.function.returns.clone(), true)))
    }
}

impl PartitionEvaluator for FrameFunction {
    fn uses_window_frame(&self) -> bool {
        true
    }
    fn evaluate(&mut self, columns: &[ArrayRef], frame: &Range<usize>) -> Result<ScalarValue> {
        if let Some((_, value)) = self.last.as_ref().filter(|(last, _)| last == frame) {
            return Ok(value.clone());
        }
        let value =
            self.function.call_on_frame(columns, frame, &self.warnings).map_err(external)?;
        let value = ScalarValue::try_from_array(&value, 0)?;
        self.last = Some((frame.clone(), value.clone()));
        Ok(value)
    }
}

impl PartialEq for FrameFunction {
    fn eq(&self, other: &FrameFunction) -> bool {
        Arc::ptr_eq(&self.function, &other.function)
    }
}

impl Eq for FrameFunction {}

impl Hash for FrameFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.function.name.hash(state);
    }
}
