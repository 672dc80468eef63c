//! Vectorized evaluation of bound expressions. A value is an array or a scalar, and the argument
//! accessors let a kernel read either without expanding the scalar.

use crate::chunk::{Chunk, kernel};
use crate::decimal::fits;
use crate::failures::{self, Failure};
use crate::limits::{self, HeldBytes, check_size};
use crate::types::{Type, integers, nested};
use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, TimestampMillisecondType};
use arrow_array::{
    Array, ArrayRef, BinaryArray, Datum, Decimal128Array, Int64Array, StringArray, UInt32Array,
    new_null_array,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Result};

/// The work of a function call beside its arguments, as a number of bytes.
const CALL_WORK: usize = 256;
/// Large, because the attempts of nested lambdas multiply.
const SHRINK_FACTOR: usize = 32;
/// Tiny arrays take far more memory than their values, so this many are concatenated.
const BLOCKS_MAX: usize = 1024;

/// The result of evaluating an expression over a chunk.
#[derive(Clone, Debug)]
pub enum Value {
    /// One value per row.
    Array(ArrayRef),
    /// The same value for all rows, as a one-element array.
    Scalar(ArrayRef),
}

/// A vectorized function of arguments and a row count, which returns that many rows. Arguments are
/// never all scalars: `apply` passes those as one-row arrays and keeps the result a scalar.
pub(crate) type Kernel = Arc<dyn Fn(&[Value], usize) -> Result<ArrayRef> + Send + Sync>;

#[derive(Clone)]
pub(crate) enum BoundNode {
    Column(usize),
    Time,
    Topic,
    Partition,
    Offset,
    Headers,
    /// A one-element array.
    Const(ArrayRef),
    /// A constant whose computation failed, which counts for each row that uses it.
    Failed(ArrayRef, Arc<Failure>),
    Call {
        args: Vec<BoundNode>,
        kernel: Kernel,
        role: Role,
    },
    Case {
        when: Vec<(BoundNode, BoundNode)>,
        otherwise: Box<BoundNode>,
    },
}

impl BoundNode {
    pub fn constant(&self) -> Option<&ArrayRef> {
        if let BoundNode::Const(a) | BoundNode::Failed(a, _) = self { Some(a) } else { None }
    }
}

/// What a call means beyond its kernel.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Plain,
    /// AND or OR, with the operand value that decides the result.
    ShortCircuit(bool),
    Coalesce,
    Try,
    /// See [`super::json_number::round`].
    Rounding,
}

impl Role {
    /// Whether a failure of argument `i` matters in this row.
    fn uses(self, args: &[Value], i: usize, row: usize) -> bool {
        match self {
            Role::Plain | Role::Rounding => true,
            Role::ShortCircuit(decisive) => {
                let first = args.iter().position(|a| a.is(decisive, row));
                first.is_none_or(|first| first == i)
            }
            Role::Coalesce => !args[..i].iter().any(|a| a.is_valid(row)),
            Role::Try => false,
        }
    }
}

impl Value {
    pub fn array(&self) -> &ArrayRef {
        match self {
            Value::Array(a) | Value::Scalar(a) => a,
        }
    }
    pub fn is_scalar(&self) -> bool {
        matches!(self, Value::Scalar(_))
    }
    /// Converts to an array, repeating a scalar `rows` times.
    pub fn into_array(self, rows: usize) -> Result<ArrayRef> {
        match self {
            Value::Array(a) => Ok(a),
            Value::Scalar(a) if a.is_null(0) => Ok(new_null_array(a.data_type(), rows)),
            Value::Scalar(a) => {
                check_size("a constant", data_bytes(&a, 0..1) * rows)?;
                arrow_select::take::take(&a, &UInt32Array::from(vec![0; rows]), None)
                    .map_err(kernel)
            }
        }
    }
    /// The position of a row in the array.
    pub(crate) fn index(&self, row: usize) -> usize {
        row * self.step()
    }
    pub(crate) fn is_valid(&self, row: usize) -> bool {
        self.array().is_valid(self.index(row))
    }
    fn is(&self, truth: bool, row: usize) -> bool {
        self.is_valid(row) && self.array().as_boolean().value(self.index(row)) == truth
    }
    /// The positions of a row's list elements or map entries. None: the row is null.
    pub(crate) fn elements(&self, row: usize) -> Option<Range<usize>> {
        let offsets = match self.array().as_list_opt::<i32>() {
            Some(list) => list.value_offsets(),
            None => self.array().as_map().value_offsets(),
        };
        self.is_valid(row).then(|| nested::range(offsets, self.index(row)))
    }
    pub(crate) fn take(&self, rows: &[u32]) -> Result<ArrayRef> {
        if self.is_scalar() {
            self.clone().into_array(rows.len())
        } else {
            take(self.array(), rows)
        }
    }
    fn bytes(&self) -> usize {
        data_bytes(self.array(), 0..self.array().len())
    }
    fn step(&self) -> usize {
        usize::from(!self.is_scalar())
    }
}
impl Datum for Value {
    fn get(&self) -> (&dyn Array, bool) {
        (self.array().as_ref(), self.is_scalar())
    }
}

/// Evaluates a whole expression, in smaller batches if the chunk exceeds the budget.
pub(super) fn evaluate(node: &BoundNode, chunk: &Chunk) -> Result<Value> {
    let attempt = |rows: &Chunk| {
        limits::reset_work();
        let since = failures::mark();
        let mut result = value(node, rows);
        if result.is_ok() {
            failures::commit(since);
        } else {
            failures::discard(since);
        }
        if rows.len() <= 1 && limits::is_over_budget(&result) {
            // With this code, no caller tries again.
            result = result.map_err(|mut e| {
                e.code = Code::INVALID_ARG;
                e
            });
        }
        result
    };
    let whole = attempt(chunk);
    if !limits::is_over_budget(&whole) {
        return whole;
    }
    let block = |rows: Range<usize>| {
        let positions: Vec<u32> = rows.map(|row| row as u32).collect();
        attempt(&chunk.take(&positions)?)?.into_array(positions.len())
    };
    in_blocks("an expression", chunk.len(), chunk.len().div_ceil(SHRINK_FACTOR), block)
        .map(Value::Array)
}

/// Computes an array, which is not empty, in blocks that shrink until they fit the budget.
pub(super) fn in_blocks(
    what: &str,
    len: usize,
    mut block_len: usize,
    compute: impl Fn(Range<usize>) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let (mut blocks, mut held, mut from) = (Vec::new(), HeldBytes::default(), 0);
    while from < len {
        block_len = block_len.min(len - from);
        let block = compute(from..from + block_len);
        if block_len > 1 && limits::is_over_budget(&block) {
            block_len = block_len.div_ceil(SHRINK_FACTOR);
            continue;
        }
        let block = block?;
        held.add(what, data_bytes(&block, 0..block_len))?;
        blocks.push(block);
        if blocks.len() == BLOCKS_MAX {
            blocks = vec![concat(&blocks)?];
        }
        from += block_len;
    }
    concat(&blocks)
}

/// Evaluates a node over a chunk.
pub(super) fn value(node: &BoundNode, chunk: &Chunk) -> Result<Value> {
    let rows = chunk.len();
    // Computed operands are in memory together, so they share one limit.
    let mut held = HeldBytes::default();
    let mut failed = OperandFailures::default();
    let mut operand = |node: &BoundNode| -> Result<Value> {
        let operand = failed.evaluate(node, chunk)?;
        if matches!(node, BoundNode::Call { .. } | BoundNode::Case { .. })
            && *operand.array().data_type() != DataType::Boolean
        {
            held.add("an expression", operand.bytes())?;
        }
        Ok(operand)
    };

    Ok(match node {
        BoundNode::Column(i) => Value::Array(chunk.columns[*i].clone()),
        BoundNode::Const(a) => Value::Scalar(a.clone()),
        BoundNode::Failed(a, failure) => {
            let (kind, failure) = (failure.kind, failure.clone());
            failures::record(
                kind,
                &(0..rows).collect::<Vec<_>>(),
                Box::new(move |_| (failure.example.clone(), failure.state)),
            );
            Value::Scalar(a.clone())
        }

        BoundNode::Time => Value::Array(Arc::new(
            Int64Array::new(chunk.times.clone(), None)
                .reinterpret_cast::<TimestampMillisecondType>(),
        )),
        BoundNode::Topic => Value::Scalar(Arc::new(StringArray::from(vec![
            chunk.origin.as_ref().map(|o| o.topic.to_string()),
        ]))),
        BoundNode::Partition => Value::Scalar(Arc::new(Int64Array::from(vec![
            chunk.origin.as_ref().map(|o| i64::from(o.partition)),
        ]))),
        BoundNode::Offset => match &chunk.origin {
            Some(o) if o.offsets.len() == rows => {
                Value::Array(Arc::new(Int64Array::new(o.offsets.clone(), None)))
            }
            _ => Value::Scalar(Arc::new(Int64Array::from(vec![None]))),
        },
        BoundNode::Headers => match &chunk.headers {
            Some(h) => Value::Array(Arc::new(h.json())),
            None => Value::Scalar(Arc::new(StringArray::from(vec![None::<&str>]))),
        },
        BoundNode::Call { args, kernel, role } => {
            let args = args.iter().map(operand).collect::<Result<Vec<_>>>()?;
            failed.retain(&|i, row| role.uses(&args, i, row));
            let calls = if args.iter().all(Value::is_scalar) { 1 } else { rows };
            let work = |arg: &Value| arg.bytes() * if arg.is_scalar() { calls } else { 1 };
            limits::charge_work(|| CALL_WORK + args.iter().map(work).sum::<usize>())?;
            apply(kernel, args, rows)?
        }

        BoundNode::Case { when, otherwise } => {
            let when = when
                .iter()
                .map(|(c, t)| Ok((operand(c)?, operand(t)?)))
                .collect::<Result<Vec<_>>>()?;
            let otherwise = failed.evaluate(otherwise, chunk)?;
            // Conditions and values alternate, and ELSE has the place of a further condition.
            failed.retain(&|i, row| {
                let taken = when.iter().take_while(|(c, _)| !c.is(true, row)).count();
                if i % 2 == 0 { i / 2 <= taken } else { i / 2 == taken }
            });
            eval_case(when, otherwise, rows)?
        }
    })
}

/// The pending failures of a node's operands.
#[derive(Default)]
struct OperandFailures {
    evaluated: usize,
    marks: Vec<(usize, Range<usize>)>,
}

impl OperandFailures {
    /// Evaluates the next operand.
    fn evaluate(&mut self, node: &BoundNode, chunk: &Chunk) -> Result<Value> {
        let since = failures::mark();
        let operand = value(node, chunk)?;
        self.marks
            .extend(Some((self.evaluated, since..failures::mark())).filter(|m| !m.1.is_empty()));
        self.evaluated += 1;
        Ok(operand)
    }

    /// `is_used` takes an operand's position and a row.
    fn retain(self, is_used: &dyn Fn(usize, usize) -> bool) {
        for (operand, marks) in self.marks {
            failures::remap(marks, &|row| is_used(operand, row).then_some(row));
        }
    }
}

/// Calls a kernel, on a single row if all arguments are scalars.
pub(crate) fn apply(kernel: &Kernel, args: Vec<Value>, rows: usize) -> Result<Value> {
    if !args.is_empty() && args.iter().all(Value::is_scalar) {
        let args: Vec<Value> = args.into_iter().map(|a| Value::Array(a.array().clone())).collect();
        let since = failures::mark();
        let result = kernel(&args, 1)?;
        if rows == 0 {
            failures::discard(since);
        }
        return Ok(Value::Scalar(result));
    }
    Ok(Value::Array(kernel(&args, rows)?))
}

/// The value of the first condition that is true, per row.
pub(crate) fn eval_case(when: Vec<(Value, Value)>, otherwise: Value, rows: usize) -> Result<Value> {
    let mut result = otherwise;
    for (condition, then) in when.into_iter().rev() {
        let mask = condition.array().as_boolean();
        if condition.is_scalar() {
            if mask.is_valid(0) && mask.value(0) {
                result = then;
            }
            continue;
        }
        debug_assert_eq!(mask.len(), rows);
        for constant in [&then, &result].into_iter().filter(|value| value.is_scalar()) {
            limits::check_result("CASE", constant.bytes() * rows)?;
        }
        result = Value::Array(arrow_select::zip::zip(mask, &then, &result).map_err(kernel)?);
    }
    Ok(result)
}

/// Wraps a kernel whose result is null if any argument is. `f` never sees a null scalar, and may
/// skip the rows in its null buffer.
pub(crate) fn strict(
    ty: Type,
    f: impl Fn(&[Value], usize, Option<NullBuffer>) -> Result<ArrayRef> + Send + Sync + 'static,
) -> Kernel {
    Arc::new(move |args, rows| {
        if args.iter().any(|a| a.is_scalar() && a.array().is_null(0)) {
            return Ok(new_null_array(&ty.arrow(), rows));
        }
        f(args, rows, nulls(args))
    })
}
/// A strict kernel that computes an array of type `A` row by row.
pub(crate) fn per_row<A: Array + FromIterator<Option<T>> + 'static, T>(
    f: impl Fn(&[Value], usize) -> Option<T> + Send + Sync + 'static,
) -> Kernel {
    Arc::new(move |args, rows| {
        let one = |row| if args.iter().all(|a| a.is_valid(row)) { f(args, row) } else { None };
        Ok(Arc::new((0..rows).map(one).collect::<A>()))
    })
}
pub(crate) fn take(array: &ArrayRef, positions: &[u32]) -> Result<ArrayRef> {
    if !array.data_type().is_primitive() {
        let bytes = positions.iter().map(|i| data_bytes(array, *i as usize..*i as usize + 1));
        check_size("a list function", bytes.sum())?;
    }
    arrow_select::take::take(array, &UInt32Array::from(positions.to_vec()), None).map_err(kernel)
}
pub(crate) fn concat(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    check_size("a list function", arrays.iter().map(|a| data_bytes(a, 0..a.len())).sum())?;
    let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
    arrow_select::concat::concat(&arrays).map_err(kernel)
}
/// The approximate size of some rows, whatever the size of the buffers that they are part of.
pub fn data_bytes(array: &dyn Array, rows: Range<usize>) -> usize {
    let span = |offsets: &[i32]| offsets[rows.start] as usize..offsets[rows.end] as usize;
    let inner = match array.data_type() {
        DataType::Utf8 => span(array.as_string().value_offsets()).len(),
        DataType::Binary => span(array.as_binary().value_offsets()).len(),
        DataType::List(_) => {
            data_bytes(array.as_list::<i32>().values(), span(array.as_list().value_offsets()))
        }
        DataType::Map(..) => {
            data_bytes(array.as_map().entries(), span(array.as_map().value_offsets()))
        }
        DataType::Struct(_) => {
            array.as_struct().columns().iter().map(|c| data_bytes(c, rows.clone())).sum()
        }
        _ => 0,
    };
    inner + rows.len() * 8
}
/// Checks the size of a result that contains all arguments.
pub(crate) fn check_rows(function: &str, args: &[Value], rows: usize) -> Result<()> {
    let bytes = |value: &Value| match value {
        Value::Array(a) => data_bytes(a, 0..rows),
        Value::Scalar(a) => data_bytes(a, 0..1) * rows,
    };
    check_size(function, args.iter().map(bytes).sum())
}
/// The rows in which an argument is null.
pub(crate) fn nulls(args: &[Value]) -> Option<NullBuffer> {
    args.iter()
        .filter(|a| !a.is_scalar())
        .fold(None, |n, a| NullBuffer::union(n.as_ref(), a.array().nulls()))
}

/// Row access to a string argument.
#[derive(Clone, Copy)]
pub(crate) struct StringArg<'a> {
    pub array: &'a StringArray,
    step: usize,
}
impl<'a> StringArg<'a> {
    pub fn of(v: &'a Value) -> StringArg<'a> {
        StringArg { array: v.array().as_string(), step: v.step() }
    }
    pub fn get(&self, row: usize) -> Option<&'a str> {
        let i = row * self.step;
        self.array.is_valid(i).then(|| self.array.value(i))
    }
    /// The string in a row that is not null.
    pub fn at(&self, row: usize) -> &'a str {
        self.array.value(row * self.step)
    }
}
/// Row access to a bytes or string argument.
pub(crate) enum BytesArg<'a> {
    Text(StringArg<'a>),
    Bytes(&'a BinaryArray, usize),
}
impl<'a> BytesArg<'a> {
    pub fn of(v: &'a Value) -> BytesArg<'a> {
        match v.array().as_binary_opt::<i32>() {
            Some(a) => BytesArg::Bytes(a, v.step()),
            None => BytesArg::Text(StringArg::of(v)),
        }
    }
    pub fn get(&self, row: usize) -> Option<&'a [u8]> {
        match self {
            BytesArg::Text(t) => t.get(row).map(str::as_bytes),
            BytesArg::Bytes(a, step) => a.is_valid(row * step).then(|| a.value(row * step)),
        }
    }
}
/// Row access to a numeric argument, ignoring validity.
#[derive(Clone, Copy)]
pub(crate) struct NumberArg<'a, N> {
    pub values: &'a [N],
    step: usize,
}
impl<'a, N: ArrowNativeType> NumberArg<'a, N> {
    pub fn of<T: ArrowPrimitiveType<Native = N>>(v: &'a Value) -> NumberArg<'a, N> {
        NumberArg { values: v.array().as_primitive::<T>().values(), step: v.step() }
    }
    pub fn scalar(&self) -> bool {
        self.step == 0
    }
    pub fn get(&self, row: usize) -> N {
        self.values[row * self.step]
    }
}
impl<'a> NumberArg<'a, i64> {
    /// Integers, or the numbers of timestamps.
    pub fn ints(v: &'a Value) -> NumberArg<'a, i64> {
        NumberArg { values: integers::values(v.array()), step: v.step() }
    }
}

/// Builds an int or timestamp column.
pub(crate) fn int_column(values: Vec<i64>, nulls: Option<NullBuffer>, ty: &Type) -> ArrayRef {
    integers::typed(Int64Array::new(values.into(), nulls), ty)
}

/// Builds a decimal column from unscaled values. Values that exceed the precision become null.
pub fn decimal_column(values: Vec<Option<i128>>, nulls: Option<NullBuffer>, ty: &Type) -> ArrayRef {
    let Type::Decimal { precision, .. } = *ty else { unreachable!("a column of decimals is {ty}") };
    let good = BooleanBuffer::collect_bool(values.len(), |i| {
        values[i].is_some_and(|x| fits(x, precision))
    });
    let nulls = if good.count_set_bits() == values.len() {
        nulls
    } else {
        NullBuffer::union(nulls.as_ref(), Some(&good.into()))
    };
    let units: Vec<i128> = values.into_iter().map(Option::unwrap_or_default).collect();
    Arc::new(Decimal128Array::new(units.into(), nulls).with_data_type(ty.arrow()))
}
